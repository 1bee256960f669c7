//! The endpoints, one file each, and the table of them all. Routes and description come from the table.

mod accept_loss;
mod add_node;
mod add_partitions;
mod begin_restore;
mod call_sns;
mod call_sqs;
mod cancel_move;
mod cancel_operation;
mod cancel_restore;
mod change_key;
mod change_tenant;
mod close_session;
mod create_join_token;
mod create_key;
mod create_operator;
mod create_tenant;
mod delete_messages;
mod delete_tenant;
mod export_definitions;
mod find;
mod finish_restore;
mod import_definitions;
mod join_cluster;
mod keep_copy;
mod list_activity;
mod list_findings;
mod list_jobs;
mod list_keys;
mod list_moves;
mod list_nodes;
mod list_notes;
mod list_operations;
mod list_operators;
mod list_partitions;
mod list_placements;
mod list_quarantine;
mod list_queues;
mod list_sources;
mod list_subscriptions;
mod list_tenants;
mod list_topics;
mod match_message;
mod move_messages;
mod open_session;
mod pause_queue;
mod peek_messages;
mod propose_moves;
mod remove_node;
mod remove_operator;
mod report_backup;
mod restore_record;
mod resume_queue;
mod revoke_key;
mod rotate_key;
mod rotate_seal;
mod show_config;
mod show_history;
mod show_job;
mod show_message;
mod show_move;
mod show_operation;
mod show_queue;
mod show_queue_history;
mod show_redis;
mod show_seal;
mod show_server;
mod show_session;
mod show_tenant;
mod stage_restore;
mod start_move;
mod stream_events;
mod take_backup;
mod transfer_leadership;

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::response::Response;
use axum::routing::get;
use http::{Method, StatusCode};
use serde_json::Value;

use crate::answer::{AdminAnswer, AdminError, answer, json};
use crate::api::AdminApi;
use crate::endpoint::Entry;
use crate::parts::{Answering, Question, answer_relayed};

/// Makes the table.
macro_rules! endpoints {
    ($($file:ident::$endpoint:ident,)+) => {
        static TABLE: &[Entry] = &[$(Entry::of::<$file::$endpoint>(stringify!($endpoint)),)+];

        #[cfg(test)]
        static FILES: &[&str] = &[$(stringify!($file),)+];
    };
}

endpoints! {
    accept_loss::AcceptLoss,
    add_node::AddNode,
    add_partitions::AddPartitions,
    begin_restore::BeginRestore,
    call_sns::CallSns,
    call_sqs::CallSqs,
    cancel_move::CancelMove,
    cancel_operation::CancelOperation,
    cancel_restore::CancelRestore,
    change_key::ChangeKey,
    change_tenant::ChangeTenant,
    close_session::CloseSession,
    create_join_token::CreateJoinToken,
    create_key::CreateKey,
    create_operator::CreateOperator,
    create_tenant::CreateTenant,
    delete_messages::DeleteMessages,
    delete_tenant::DeleteTenant,
    export_definitions::ExportDefinitions,
    find::Find,
    finish_restore::FinishRestore,
    import_definitions::ImportDefinitions,
    join_cluster::JoinCluster,
    keep_copy::KeepCopy,
    list_activity::ListActivity,
    list_findings::ListFindings,
    list_jobs::ListJobs,
    list_keys::ListKeys,
    list_moves::ListMoves,
    list_nodes::ListNodes,
    list_notes::ListNotes,
    list_operations::ListOperations,
    list_operators::ListOperators,
    list_partitions::ListPartitions,
    list_placements::ListPlacements,
    list_quarantine::ListQuarantine,
    list_queues::ListQueues,
    list_sources::ListSources,
    list_subscriptions::ListSubscriptions,
    list_tenants::ListTenants,
    list_topics::ListTopics,
    match_message::MatchMessage,
    move_messages::MoveMessages,
    open_session::OpenSession,
    pause_queue::PauseQueue,
    peek_messages::PeekMessages,
    propose_moves::ProposeMoves,
    remove_node::RemoveNode,
    remove_operator::RemoveOperator,
    report_backup::ReportBackup,
    restore_record::RestoreRecord,
    resume_queue::ResumeQueue,
    revoke_key::RevokeKey,
    rotate_key::RotateKey,
    rotate_seal::RotateSeal,
    show_config::ShowConfig,
    show_history::ShowHistory,
    show_job::ShowJob,
    show_message::ShowMessage,
    show_move::ShowMove,
    show_operation::ShowOperation,
    show_queue::ShowQueue,
    show_queue_history::ShowQueueHistory,
    show_redis::ShowRedis,
    show_seal::ShowSeal,
    show_server::ShowServer,
    show_session::ShowSession,
    show_tenant::ShowTenant,
    stage_restore::StageRestore,
    start_move::StartMove,
    stream_events::StreamEvents,
    take_backup::TakeBackup,
    transfer_leadership::TransferLeadership,
}

/// Reads a question, and answers it for the partition of an API.
type Answerer = fn(AdminApi, Bytes) -> Answering;

const fn question<Q: Question>() -> (&'static str, Answerer) {
    (Q::NAME, answer_relayed::<Q>)
}

/// What other instances can ask of a partition.
static QUESTIONS: &[(&str, Answerer)] = &[
    question::<export_definitions::ExportQuestion>(),
    question::<find::FindQuestion>(),
    question::<import_definitions::ImportQuestion>(),
    question::<list_findings::FindingsQuestion>(),
    question::<list_jobs::JobsQuery>(),
    question::<list_quarantine::QuarantineQuestion>(),
    question::<list_queues::QueuesQuestion>(),
    question::<list_topics::TopicsQuestion>(),
    question::<show_history::HistoryQuestion>(),
    question::<stream_events::EventsQuestion>(),
    question::<crate::accounts::LoadsQuestion>(),
    question::<crate::operations::TaskQuestion>(),
    question::<crate::operations::TasksQuestion>(),
    question::<crate::queue_metrics::MetricsQuestion>(),
    question::<crate::sealed_secrets::WebhookSecretsQuestion>(),
];

/// Answers the question with this name, if there is one.
pub(crate) fn answer_part(name: &str, api: AdminApi, question: Bytes) -> Option<Answering> {
    let (_, answerer) = QUESTIONS.iter().find(|(known, _)| *known == name)?;
    Some(answerer(api, question))
}

/// Returns the description of the API, for programs that make clients out of it.
#[must_use]
pub fn description() -> Value {
    crate::description::of(TABLE)
}

/// Returns the routes of the API. What no other router knows is refused by this one.
pub fn router(api: AdminApi) -> Router {
    let description: Arc<str> = description().to_string().into();
    let describe = move || async move { json((StatusCode::OK, description.to_string())) };
    routes()
        .route("/api/v1/openapi.json", get(describe))
        .method_not_allowed_fallback(no_such_method)
        .fallback(no_such_path)
        .with_state(api)
}

/// Returns the routes of all endpoints.
pub(crate) fn routes() -> Router<AdminApi> {
    let routes = TABLE.iter().fold(crate::jobs::routes(), |routes, entry| {
        routes.route(entry.path, entry.route())
    });
    routes.merge(crate::dry_run::routes(TABLE))
}

async fn no_such_path() -> Response {
    let error = AdminError {
        code: "not_found",
        message: "there is no such path".to_owned(),
        cause: "the control port does not serve this path".to_owned(),
        hint: "see /api/v1/openapi.json".to_owned(),
        retryable: false,
    };
    answer(AdminAnswer::refused(StatusCode::NOT_FOUND, &error))
}

async fn no_such_method(method: Method) -> Response {
    let error = AdminError {
        code: "method_not_allowed",
        message: format!("{method} is not allowed here"),
        cause: "this path accepts other methods: see the allow header".to_owned(),
        hint: "see /api/v1/openapi.json".to_owned(),
        retryable: false,
    };
    answer(AdminAnswer::refused(StatusCode::METHOD_NOT_ALLOWED, &error))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Write;
    use std::fs;

    use super::*;

    const HEAD: &str = "\
# Admin API

<!-- Made from the table of endpoints; a test compares the two. UPDATE_REFERENCE=1 writes it anew. -->

The `holdfast` command line uses this API on the control port, and your programs can too. [openapi.json](openapi.json) describes every
field; a server sends its own at `/api/v1/openapi.json`. Send `Authorization: Bearer` with `admin.token`, and `X-Holdfast-Actor` with a
name for the audit log, or send a [personal token](../operations/operators.md). With `--dev`, no token is needed.

`GET /api/v1/queues` answers in pages of `?max=` queues. Pass `next` as `?after=` for the following page, even if that queue was deleted.
[Rates, outlooks and history](queue-samples.md) explains its numbers.

The [calls about jobs](jobs.md) and [`/api/groups`](rest.md) are served here too, below `/api/v1/tenants/{tenant}`.

With several partitions, any instance answers for all of them. A list that lacks a partition names it in `missing_partitions`. A request
about nothing but unavailable partitions gets a 503, and so does an export of definitions that would be incomplete.

| request | what it does |
|---|---|
";

    #[test]
    fn every_endpoint_has_its_file_and_its_line() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/src/endpoints");
        let files = fs::read_dir(folder)
            .unwrap()
            .map(|file| file.unwrap().file_name());
        let files: BTreeSet<_> = files
            .filter_map(|file| file.to_str()?.strip_suffix(".rs").map(str::to_owned))
            .filter(|stem| stem != "mod")
            .collect();
        let lines: BTreeSet<_> = FILES.iter().map(|&file| file.to_owned()).collect();
        assert_eq!(files, lines);
    }

    #[test]
    fn every_question_has_a_name_of_its_own() {
        let names = BTreeSet::from_iter(QUESTIONS.iter().map(|(name, _)| name));
        assert_eq!(names.len(), QUESTIONS.len());
    }

    #[test]
    fn the_reference_is_what_the_table_says() {
        let mut page = HEAD.to_owned();
        let mut lines: Vec<_> = TABLE
            .iter()
            .map(|entry| (entry.path, entry.method.as_str(), entry.summary))
            .collect();
        lines.sort_unstable();
        for (path, method, summary) in lines {
            writeln!(page, "| `{method} {path}` | {summary} |").unwrap();
        }
        let description = serde_json::to_string_pretty(&description()).unwrap() + "\n";
        for (file, made) in [("admin-api.md", page), ("openapi.json", description)] {
            let path = format!("{}/../../docs/reference/{file}", env!("CARGO_MANIFEST_DIR"));
            if std::env::var_os("UPDATE_REFERENCE").is_some() {
                fs::write(&path, &made).unwrap();
            }
            let written = fs::read_to_string(&path).unwrap_or_default();
            assert!(
                written == made,
                "docs/reference/{file} is out of date; run with UPDATE_REFERENCE=1"
            );
        }
    }
}
