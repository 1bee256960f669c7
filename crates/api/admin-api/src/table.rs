//! The table of all endpoints. The routes and the OpenAPI description come from it.

use std::sync::LazyLock;

use axum::Router;
use axum::body::Bytes;
use axum::middleware::from_fn_with_state;
use axum::response::Response;
use axum::routing::get;
use http::{Method, StatusCode, Uri};
use serde_json::Value;

use crate::actions::guard::{ActionGuard, guard_action};
use crate::actions::openapi::describe_actions;
use crate::fanout::{PendingAnswer, Question, answer_relayed};
use crate::protocol::answer::{AdminAnswer, AdminError, answer, json};
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{Entry, Nothing};
use crate::routing::parameters::check_query;
use crate::state::server_state::ServerState;

/// Defines `TABLE` from a list of endpoint types.
macro_rules! endpoints {
    ($($subject:ident::$file:ident::$endpoint:ident,)+) => {
        pub(crate) static TABLE: &[Entry] = &[$(Entry::new::<crate::$subject::endpoints::$file::$endpoint>(stringify!($endpoint)),)+];

        #[cfg(test)]
        static FILES: &[&str] = &[$(stringify!($file),)+];
    };
}

endpoints! {
    accounts::change_key::ChangeKey,
    accounts::change_tenant::ChangeTenant,
    accounts::create_key::CreateKey,
    accounts::create_operator::CreateOperator,
    accounts::create_tenant::CreateTenant,
    accounts::delete_tenant::DeleteTenant,
    accounts::list_activity::ListActivity,
    accounts::list_keys::ListKeys,
    accounts::list_notes::ListNotes,
    accounts::list_operators::ListOperators,
    accounts::list_credentials::ListCredentials,
    accounts::list_tenants::ListTenants,
    accounts::remove_operator::RemoveOperator,
    accounts::revoke_key::RevokeKey,
    accounts::rotate_key::RotateKey,
    accounts::show_tenant::ShowTenant,
    backups::begin_restore::BeginRestore,
    backups::cancel_restore::CancelRestore,
    backups::finish_restore::FinishRestore,
    backups::list_data_disks::ListDataDisks,
    backups::report_backup::ReportBackup,
    backups::restore_record::RestoreRecord,
    backups::resume_restore::ResumeRestore,
    backups::stage_restore::StageRestore,
    backups::take_backup::TakeBackup,
    definitions::export_definitions::ExportDefinitions,
    definitions::import_definitions::ImportDefinitions,
    deployment::accept_loss::AcceptLoss,
    deployment::add_node::AddNode,
    deployment::add_partitions::AddPartitions,
    deployment::create_join_token::CreateJoinToken,
    deployment::join_cluster::JoinCluster,
    deployment::list_findings::ListFindings,
    deployment::list_nodes::ListNodes,
    deployment::list_partitions::ListPartitions,
    deployment::list_placements::ListPlacements,
    deployment::remove_node::RemoveNode,
    deployment::rotate_seal::RotateSeal,
    deployment::show_config::ShowConfig,
    deployment::show_redis::ShowRedis,
    deployment::show_seal::ShowSeal,
    deployment::show_server::ShowServer,
    deployment::transfer_leadership::TransferLeadership,
    jobs::act_on_jobs::ActOnJobs,
    jobs::count_jobs::CountJobs,
    jobs::find::Find,
    jobs::list_jobs::ListJobs,
    jobs::list_quarantine::ListQuarantine,
    jobs::show_job::ShowJob,
    messages::count_messages::CountMessages,
    messages::delete_messages::DeleteMessages,
    messages::export_messages::ExportMessages,
    messages::list_sources::ListSources,
    messages::move_messages::MoveMessages,
    messages::peek_messages::PeekMessages,
    messages::release_message::ReleaseMessage,
    messages::resend_message::ResendMessage,
    messages::show_message::ShowMessage,
    operations::cancel_move::CancelMove,
    operations::cancel_operation::CancelOperation,
    operations::keep_copy::KeepCopy,
    operations::list_moves::ListMoves,
    operations::list_operations::ListOperations,
    operations::propose_moves::ProposeMoves,
    operations::show_move::ShowMove,
    operations::show_operation::ShowOperation,
    operations::start_move::StartMove,
    queues::change_queue::ChangeQueue,
    queues::create_queue::CreateQueue,
    queues::list_queues::ListQueues,
    queues::pause_queue::PauseQueue,
    queues::resume_queue::ResumeQueue,
    queues::set_protection::SetProtection,
    queues::show_history::ShowHistory,
    queues::show_queue::ShowQueue,
    queues::show_queue_history::ShowQueueHistory,
    queues::stream_events::StreamEvents,
    roles::create_role::CreateRole,
    roles::delete_role::DeleteRole,
    roles::list_issuers::ListIssuers,
    roles::list_roles::ListRoles,
    routing::call_sns::CallSns,
    routing::call_sqs::CallSqs,
    schedules::edit_schedule::EditSchedule,
    schedules::list_all_schedules::ListAllSchedules,
    schedules::show_schedule_detail::ShowScheduleDetail,
    sessions::begin_sign_in::BeginSignIn,
    sessions::close_session::CloseSession,
    sessions::finish_sign_in::FinishSignIn,
    sessions::list_sign_in_issuers::ListSignInIssuers,
    sessions::open_session::OpenSession,
    sessions::show_session::ShowSession,
    topics::create_webhook::CreateWebhook,
    topics::list_publishes::ListPublishes,
    topics::list_subscriptions::ListSubscriptions,
    topics::list_topics::ListTopics,
    topics::match_message::MatchMessage,
    topics::resend_confirmation::ResendConfirmation,
    topics::suggest_queues::SuggestQueues,
}

/// A function that decodes a query and runs it on the partition of a [`ServerState`].
type Answerer = fn(ServerState, RequestContext, Bytes) -> PendingAnswer;

const fn question<Q: Question>() -> (&'static str, Answerer) {
    (Q::NAME, answer_relayed::<Q>)
}

/// The queries that other instances can send to a partition, by name.
static QUESTIONS: &[(&str, Answerer)] = &[
    question::<crate::backups::endpoints::resume_restore::ResumeQuestion>(),
    question::<crate::definitions::endpoints::export_definitions::ExportQuestion>(),
    question::<crate::jobs::endpoints::find::FindQuestion>(),
    question::<crate::definitions::endpoints::import_definitions::ImportQuestion>(),
    question::<crate::deployment::endpoints::list_findings::FindingsQuestion>(),
    question::<admin_model::jobs::JobMatchesQuery>(),
    question::<admin_model::jobs::JobsQuery>(),
    question::<crate::jobs::endpoints::list_quarantine::QuarantineQuestion>(),
    question::<crate::queues::endpoints::list_queues::QueuesQuestion>(),
    question::<crate::schedules::endpoints::list_all_schedules::SchedulesQuestion>(),
    question::<crate::topics::endpoints::list_topics::TopicsQuestion>(),
    question::<crate::queues::endpoints::show_history::HistoryQuestion>(),
    question::<crate::queues::endpoints::stream_events::EventsQuestion>(),
    question::<crate::accounts::account::LoadsQuestion>(),
    question::<crate::operations::operation::TaskQuestion>(),
    question::<crate::operations::operation::TasksQuestion>(),
    question::<crate::queues::metrics::MetricsQuestion>(),
    question::<crate::deployment::sealed_secrets::WebhookSecretsQuestion>(),
];

/// Runs the query called `name`. Returns `None` if there is no such query.
pub(crate) fn answer_part(
    name: &str,
    state: ServerState,
    context: RequestContext,
    question: Bytes,
) -> Option<PendingAnswer> {
    let (_, answerer) = QUESTIONS.iter().find(|(known, _)| *known == name)?;
    Some(answerer(state, context, question))
}

/// Returns the OpenAPI description of the API, for client generators.
#[must_use]
pub fn description() -> Value {
    let mut description = crate::routing::description::openapi(TABLE);
    describe_actions(&mut description);
    description
}

/// Returns the description, which is built at its first use because generating the schemas would slow down every start.
fn cached_description() -> &'static Value {
    static DESCRIPTION: LazyLock<Value> = LazyLock::new(description);
    &DESCRIPTION
}

/// Returns the router of the API. Its fallback rejects any request that no other router matches.
pub(crate) fn router(state: ServerState) -> Router {
    let describe = |uri: Uri| async move {
        match check_query::<Nothing>(&uri) {
            Ok(()) => json((StatusCode::OK, cached_description().to_string())),
            Err(refused) => answer(refused),
        }
    };

    let routes = routes();
    let unguarded = routes.clone().with_state(state.clone());
    let guard = ActionGuard::new(state.clone(), TABLE, unguarded, cached_description);

    routes
        .route_layer(from_fn_with_state(guard, guard_action))
        .route("/api/v1/openapi.json", get(describe))
        .method_not_allowed_fallback(no_such_method)
        .fallback(no_such_path)
        .with_state(state)
}

/// Returns the routes of all endpoints, without the guard of actions. A relayed request has passed that guard on the
/// instance that the client called.
pub(crate) fn routes() -> Router<ServerState> {
    let routes = TABLE
        .iter()
        .fold(crate::routing::rest_calls::routes(), |routes, entry| {
            routes.route(entry.path, entry.route())
        });
    routes.merge(crate::routing::dry_run::routes(TABLE))
}

async fn no_such_path() -> Response {
    let error = AdminError {
        code: "not_found",
        message: "there is no such path".to_owned(),
        cause: "the control port does not serve this path".to_owned(),
        hint: "see /api/v1/openapi.json".to_owned(),
        retryable: false,
    };
    let refused = AdminAnswer::refused(StatusCode::NOT_FOUND, &error);
    answer(refused.with(types::Reason::HEADER, types::Reason::NoSuchPath.name()))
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
Every endpoint rejects an unknown query parameter with 400.

An error has a `code`, a `message`, a `cause` and a `hint`. Where they are known, `field` points to the body field at fault, `rule` names the
broken rule, and `values` holds the rule's limits. For an SQS or SNS action, `cause` is the message that an SDK would get.

`GET /api/v1/queues` answers in pages of `?max=` queues. Pass `next` as `?after=` for the following page, even if that queue was deleted.
[Rates, outlooks and history](queue-samples.md) explains its numbers.

The [calls about jobs](jobs.md), and the [calls about groups, archives and replays](rest.md), are served here too, below `/api/v1/tenants/{tenant}`.

With several partitions, any instance answers for all of them. A list that lacks a partition names it in `missing_partitions`. A request
about nothing but unavailable partitions gets a 503, and so does an export of definitions that would be incomplete.

## Conditions and repeats

An *action* is a request that changes something. Every action takes two optional headers.

**`Holdfast-Expect`** makes the action depend on what you saw. Its value is a percent-encoded JSON object with some fields of the action's
*subject*, such as `{\"state\":\"quarantined\",\"epoch\":1}` for a job. `x-holdfast-subject` in the OpenAPI description names the `GET` that shows
each action's subject. A nested object is a subset too, a list must have the same length, a number can be `{\"at_most\":12}`, and an absent field
equals null. A field that the subject never has, or an action without a subject, gets 400. Use a condition whenever you replace a whole record,
such as a queue's limits, so that you erase nobody's change.

A job's condition still holds at the moment of the change. Other subjects are checked just before it, so clients of the data port can send
or receive in between. Actions with a condition, and every `PATCH`, take turns on their subject, also through different nodes. On a full disk and
during a rolling upgrade, they take turns only within each node.

**`Idempotency-Key`** gives the action an id of up to 128 ASCII characters. For an hour, a repeat by the same caller does not act again, on any
node. A repeat waits for the first attempt and gets its response, which the node keeps for 5 minutes. A rejection (4xx) frees the id.

| response | meaning |
|---|---|
| 412 `changed` | The subject differs. `error.current` has the present values of the fields that differ. |
| 409 `already_done` | The action has succeeded, but this node does not have its response. |
| 409 `outcome_unknown` | The first attempt has not finished, or has failed with 5xx. Check the result before you use a new id. |
| 409 `id_reused` | The id was used with another method, path, body or condition. |

An id stays in one node's memory if it cannot be stored: on a full disk, during a rolling upgrade, and for an action that works while partition 0
has no leader.

## Reading messages

Searches, counts and exports of messages come in pages, and a page may be empty. Pass `next` as `after` until it is null. For counts and
exports, also pass the first page's `until` and `incarnation`. A page of a search covers at most 10,000 messages or 200 ms. Counts, exports
and operations on a search hold 10,000 message headers and one batch of bodies in memory at a time, however many messages match.

With `max_age=SECONDS`, callers share results that need a scan of the server's messages: `/operations`, searches and filtered pages for
that long, and `/sources` for 10 s. A move, delete or cancel through the same node discards the shared result. Without `max_age`, every
answer is fresh.

A message has its exact text in `body`. The message inside an SNS envelope is in `published`, and the text of a base64 body or of a Celery
task is in `decoded`.

## Endpoints

| request | what it does |
|---|---|
";

    #[test]
    fn every_endpoint_has_its_file_and_its_line() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/src");
        let files = fs::read_dir(folder)
            .unwrap()
            .filter_map(|subject| fs::read_dir(subject.unwrap().path().join("endpoints")).ok())
            .flatten()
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
        let names: BTreeSet<_> = QUESTIONS.iter().map(|(name, _)| name).collect();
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
            let path = format!("{}/../../../docs/reference/{file}", env!("CARGO_MANIFEST_DIR"));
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
