//! `holdfast queue list`: uses the admin API for operators, and the SQS API for all other callers.

use admin_model::open_enum::OpenEnum;
use admin_model::queues::{Queue, QueueType, QueuesQuery};
use client::Action;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::connection::operator::Operator;
use crate::connection::queue_page::QueuePage;
use crate::connection::session::{Session, name_of};
use crate::connection::sqs::{ListQueuesOutput, QueueAttributes, RedrivePolicy};
use crate::display::output::{or_dash, text_or_json};
use crate::display::table::Table;
use crate::invocation::failure::{Failure, Kind};
use crate::queues::outlook::{oldest_due, outlook};

/// One queue in the list.
#[derive(Debug, Serialize)]
struct Item {
    name: String,
    url: String,
    #[serde(rename = "type")]
    kind: OpenEnum<QueueType>,
    visible: u64,
    in_flight: u64,
    delayed: u64,
    dlq: Option<String>,
    #[serde(flatten)]
    health: Map<String, Value>,
    /// Table cells for the age, state and outlook (health summary), which only the admin API reports.
    #[serde(skip)]
    health_cells: Option<[String; 3]>,
    /// The table's counts, which separate quarantined jobs from delayed messages if the admin API reports them.
    #[serde(skip)]
    delayed_without_quarantined: u64,
    #[serde(skip)]
    quarantined: u64,
    #[serde(skip)]
    dead_letters: Option<u64>,
}

impl Item {
    fn from_attributes(url: &str, attributes: &QueueAttributes) -> Self {
        let name = name_of(url);
        let kind = if name.ends_with(".fifo") {
            QueueType::Fifo
        } else {
            QueueType::Standard
        };

        let policy = attributes
            .redrive_policy
            .as_deref()
            .and_then(RedrivePolicy::parse);

        Self {
            name: name.to_owned(),
            url: url.to_owned(),
            kind: kind.into(),
            visible: attributes.visible.unwrap_or(0),
            in_flight: attributes.in_flight.unwrap_or(0),
            delayed: attributes.delayed.unwrap_or(0),
            dlq: policy.map(|policy| policy.dead_letter_queue().to_owned()),
            health: Map::new(),
            health_cells: None,
            delayed_without_quarantined: attributes.delayed.unwrap_or(0),
            quarantined: 0,
            dead_letters: None,
        }
    }

    /// Builds an item from an admin API row. `account_url` is the common prefix of the account's queue URLs.
    fn from_queue(account_url: &str, queue: &Queue, document: &Value) -> Self {
        let stats = &queue.stats;
        Self {
            name: stats.name.clone(),
            url: format!("{account_url}/{}", stats.name),
            kind: stats.kind.clone(),
            visible: stats.visible,
            in_flight: stats.in_flight,
            delayed: stats.delayed,
            dlq: stats.dead_letter_queue.clone(),
            health: health(document).collect(),
            health_cells: Some([oldest_due(queue), stats.state.to_string(), outlook(queue)]),
            delayed_without_quarantined: stats.delayed_without_quarantined(),
            quarantined: stats.quarantined(),
            dead_letters: queue.dead_letters,
        }
    }

    fn row(&self) -> [String; 11] {
        let cells = self.health_cells.clone();
        let [oldest, state, outlook] = cells.unwrap_or_else(|| ["-"; 3].map(str::to_owned));
        [
            self.name.clone(),
            self.kind.to_string(),
            self.visible.to_string(),
            self.in_flight.to_string(),
            self.delayed_without_quarantined.to_string(),
            self.quarantined.to_string(),
            oldest,
            or_dash(self.dlq.as_ref()),
            or_dash(self.dead_letters),
            state,
            outlook,
        ]
    }
}

pub(super) fn list(session: &mut Session, prefix: &str, as_json: bool) -> Result<String, Failure> {
    let items = match list_at_once(session, prefix) {
        Some(items) => items,
        None => list_one_by_one(session, prefix)?,
    };

    let rows: Vec<_> = items.iter().map(Item::row).collect();
    let header = [
        "NAME",
        "TYPE",
        "VISIBLE",
        "IN-FLIGHT",
        "DELAYED",
        "QUARANTINED",
        "OLDEST",
        "DLQ",
        "DEAD",
        "STATE",
        "OUTLOOK",
    ];

    let document = json!({ "schema": "holdfast.queue.list/v1", "items": items });
    let optional = [
        "IN-FLIGHT",
        "OLDEST",
        "QUARANTINED",
        "DELAYED",
        "DEAD",
        "DLQ",
        "TYPE",
        "STATE",
    ];
    let unused = items
        .iter()
        .all(|item| item.quarantined == 0)
        .then_some("QUARANTINED");
    let has_dead_letters = items.iter().any(|item| item.dead_letters > Some(0));
    let table = Table::new(header, &rows)
        .optional(&optional)
        .unused(unused)
        .unused((!has_dead_letters).then_some("DEAD"));
    Ok(text_or_json(as_json, &document, table.text()))
}

/// Lists the queues in bulk through the admin API. Returns `None` if that fails, for example without an operator token
/// or if the server is not Holdfast.
fn list_at_once(session: &mut Session, prefix: &str) -> Option<Vec<Item>> {
    let input = json!({ "MaxResults": 1 });
    let output = session
        .call_as::<ListQueuesOutput>("cannot list queues", Action::ListQueues, &input)
        .ok()?;
    let Some(url) = output.queue_urls.iter().flatten().next() else {
        return Some(Vec::new());
    };

    let (account_url, _) = url.rsplit_once('/')?;
    let (_, account) = account_url.rsplit_once('/')?;

    let operator = Operator::find(&session.target, None).ok()?;
    let mut query = QueuesQuery {
        tenant: Some(account.to_owned()),
        prefix: prefix.to_owned(),
        max: Some(10_000),
        ..QueuesQuery::default()
    };

    let mut items = Vec::new();
    loop {
        let mut page = QueuePage::fetch(&operator, &query).ok()?;
        items.extend(
            page.rows()
                .map(|(queue, row)| Item::from_queue(account_url, queue, row)),
        );
        query.after = page.next;
        if query.after.is_none() {
            return Some(items);
        }
    }
}

/// Lists the queues through the SQS API, with one request per queue.
fn list_one_by_one(session: &mut Session, prefix: &str) -> Result<Vec<Item>, Failure> {
    let mut items = Vec::new();
    for url in session.queue_urls(prefix)? {
        let what = format!("cannot read the attributes of queue {}", name_of(&url));
        match session.queue_attributes(&what, &url, &["All"]) {
            Ok(attributes) => items.push(Item::from_attributes(&url, &attributes)),
            // The queue was deleted after it was listed.
            Err(failure) if failure.kind == Kind::NotFound => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(items)
}

/// Returns the health fields of a queue as raw JSON, for `--json`.
pub(super) fn health(queue: &Value) -> impl Iterator<Item = (String, Value)> {
    let fields = [
        "state",
        "protected",
        "oldest_age_seconds",
        "oldest_due_age_seconds",
        "outlook",
        "waiting_jobs",
        "workers",
        "workers_total",
        "dead_letters",
        "blocked_groups",
        "blocked_groups_total",
        "findings",
    ];
    fields
        .into_iter()
        .filter_map(|field| Some((field.to_owned(), queue.get(field)?.clone())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_of_a_list_says_what_waits_and_where_the_dead_go() {
        let attributes = json!({
            "ApproximateNumberOfMessages": "12", "ApproximateNumberOfMessagesNotVisible": "3",
            "RedrivePolicy": r#"{"deadLetterTargetArn":"arn:aws:sqs:r:000000000000:dead.fifo","maxReceiveCount":5}"#,
        });
        let attributes = serde_json::from_value(attributes).unwrap();
        let item = json!(Item::from_attributes("http://h/000000000000/a.fifo", &attributes));
        assert_eq!(
            (&item["visible"], &item["in_flight"], &item["delayed"]),
            (&json!(12), &json!(3), &json!(0))
        );
        assert_eq!(
            (&item["type"], &item["dlq"]),
            (&json!("fifo"), &json!("dead.fifo"))
        );
    }
}
