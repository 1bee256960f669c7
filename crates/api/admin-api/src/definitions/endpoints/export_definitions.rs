//! `GET /api/v1/definitions`. The response is streamed, because the JSON form of all tags and filters can be several
//! times larger than the server's memory.

use std::io;
use std::sync::Arc;

use admin_model::definitions::SCHEMA;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use broker::Broker;
use futures_util::StreamExt;
use futures_util::stream::{self, poll_fn};
use http::header;
use queue_core::Roles;
use schemars::{Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use sqs_api::SqsApi;
use tokio::sync::mpsc;
use tracing::warn;
use types::TenantId;

use crate::access::directory::Directory;
use crate::definitions::defined_roles::DefinedRole;
use crate::definitions::defined_schedules::DefinedSchedule;
use crate::definitions::defined_topics::DefinedTopic;
use crate::definitions::document::{
    Definitions, account_warnings, defined_accounts, defined_queue, schedules_of, take_inventory,
};
use crate::fanout::{Lines, Partitions, Question};
use crate::protocol::answer::{JSON, encode};
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint, Reply, StatusCode};

/// The lists that follow the accounts in the document. Empty lists other than `queues` are omitted.
/// Instances identify a list by its index, so a new list must go last.
const LISTS: [&str; 5] = ["queues", "topics", "schedules", "warnings", "roles"];
/// Length of the sort key at the start of each line: one digit for the list's index, and 12 for the account.
const KEY_BYTES: usize = 13;

pub(crate) type ExportDefinitions = admin_model::definitions::ExportDefinitions<DefinitionsStream>;

/// Query for the definitions of a partition. The result is a sorted stream of lines, each with a sort key followed by
/// one definition or warning in JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ExportQuestion {}

/// A streamed [`Definitions`] document. An error aborts the connection, so that a partial document is not mistaken for
/// a complete one.
pub(crate) struct DefinitionsStream(mpsc::Receiver<io::Result<String>>);

impl Endpoint for ExportDefinitions {
    const SUMMARY: &'static str = "Exports accounts, limits, roles, queues, topics and schedules with their settings, without messages and keys";
    type Services = (Partitions, Arc<Directory>);

    async fn run(
        (partitions, directory): &Self::Services,
        call: Call<Self>,
    ) -> Result<DefinitionsStream, AdminAnswer> {
        let gathered = partitions
            .gather(&call.context, &ExportQuestion {}, None)
            .await?
            .require_all()?;

        let tenants = encode(&defined_accounts(directory));
        let mut own = warning_lines(account_warnings(directory));
        own.extend(role_lines(&directory.records().roles));
        let mut parts = vec![Lines(stream::iter(own).map(Ok).boxed())];
        parts.extend(gathered.parts.into_iter().map(|(_, lines)| lines));

        let (to, from) = mpsc::channel(1);
        tokio::spawn(async move {
            if let Err(error) = write(&tenants, parts, &to).await {
                warn!(%error, "an export of definitions was not sent completely");
                // Ignore the result: the send fails only if the client has disconnected.
                drop(to.send(Err(error)).await);
            }
        });
        Ok(DefinitionsStream(from))
    }
}

impl Reply for DefinitionsStream {
    const CONTENT_TYPE: &'static str = JSON;

    fn schema(schemas: &mut SchemaGenerator) -> Schema {
        schemas.subschema_for::<Definitions>()
    }

    fn respond(mut self, _: StatusCode) -> Response {
        let body = Body::from_stream(poll_fn(move |context| self.0.poll_recv(context)));
        ([(header::CONTENT_TYPE, JSON)], body).into_response()
    }
}

impl Question for ExportQuestion {
    const NAME: &'static str = "export";
    type Part = Lines;
    type Services = (Broker, SqsApi);

    async fn answer(&self, (broker, sqs): &Self::Services, _: &RequestContext) -> Result<Lines, AdminAnswer> {
        let inventory = take_inventory(broker).await?;
        let mut schedules = schedules_of(broker, &inventory).await?;
        let mut warnings = inventory.warnings();

        if broker.lacks_data_keys() {
            let encrypted = schedules.extract_if(.., |(_, schedule)| schedule.definition.job.is_encrypted());
            warnings.extend(encrypted.map(|(key, schedule)| {
                let name = &schedule.name;
                format!("left out schedule {name} of queue {key} (this server cannot decrypt its payload)")
            }));
        }

        let sqs = sqs.clone();
        let broker = broker.clone();
        let queues = inventory
            .queues()
            .into_iter()
            .cloned()
            .collect::<Vec<_>>()
            .into_iter();
        let queues = queues.map(move |queue| line(0, queue.key().tenant, &defined_queue(&sqs, &queue)));

        let topics = inventory
            .topics
            .into_iter()
            .map(|topic| line(1, topic.key.tenant, &DefinedTopic::new(&topic)));

        let schedules = schedules
            .into_iter()
            .map(move |(key, schedule)| -> io::Result<String> {
                let mut schedule = Arc::unwrap_or_clone(schedule);
                broker.decrypt_texts(&mut schedule).map_err(io::Error::other)?;
                Ok(line(2, key.tenant, &DefinedSchedule::new(&key, &schedule)))
            });

        let warnings = warning_lines(warnings).into_iter().map(Ok);
        let lines = queues.chain(topics).map(Ok).chain(schedules).chain(warnings);
        Ok(Lines(stream::iter(lines).boxed()))
    }
}

fn line(list: usize, account: TenantId, item: &impl Serialize) -> String {
    format!("{list}{account}{}", encode(item))
}

fn warning_lines(warnings: Vec<String>) -> Vec<String> {
    warnings
        .into_iter()
        .map(|warning| line(3, TenantId::DEV, &warning))
        .collect()
}

fn role_lines(roles: &Roles) -> impl Iterator<Item = String> {
    roles.iter().flat_map(|(tenant, roles)| {
        let defined = roles
            .iter()
            .map(|(name, role)| DefinedRole::new(*tenant, name, role));
        defined.map(|role| line(4, *tenant, &role))
    })
}

/// Merge-sorts the partitions' results into one document, so that the output does not depend on which partition holds
/// each account.
async fn write(
    tenants: &str,
    mut parts: Vec<Lines>,
    to: &mpsc::Sender<io::Result<String>>,
) -> io::Result<()> {
    let put = |piece| async { to.send(Ok(piece)).await.map_err(io::Error::other) };
    put(format!(r#"{{"schema":"{SCHEMA}","tenants":{tenants},"queues":["#)).await?;

    let mut heads = Vec::new();
    for part in &mut parts {
        heads.push(part.0.next().await.transpose()?);
    }

    let mut open = LISTS[0];
    let mut comma = "";
    while let Some((place, line)) = take_first(&mut heads) {
        let (list, item) = list_and_item(&line).ok_or_else(|| io::Error::other("a part cannot be read"))?;
        put(if list == open {
            format!("{comma}{item}")
        } else {
            format!(r#"],"{list}":[{item}"#)
        })
        .await?;
        open = list;
        comma = ",";
        heads[place] = parts[place].0.next().await.transpose()?;
    }

    put("]}".to_owned()).await
}

/// Takes the line with the smallest sort key, and returns the line with its index in `heads`.
fn take_first(heads: &mut [Option<String>]) -> Option<(usize, String)> {
    let keys = heads
        .iter()
        .enumerate()
        .filter_map(|(place, head)| Some((head.as_ref()?.get(..KEY_BYTES), place)));
    let (_, place) = keys.min()?;
    Some((place, heads[place].take()?))
}

fn list_and_item(line: &str) -> Option<(&'static str, &str)> {
    let list: usize = line.get(..1)?.parse().ok()?;
    Some((*LISTS.get(list)?, line.get(KEY_BYTES..)?))
}
