//! Finds and words the consequences of `queue delete`, apart from the lost messages and schedules.

use admin_model::paths::QueuePath;
use admin_model::queues::{Deletion, NameList, QueueQuery, QueueSubscription, ShowQueue, SubscriptionRole};
use rest_model::job::JobsQuery;
use rest_model::routes::{self, ListJobs};
use serde_json::{Value, json};

use crate::connection::operator::Operator;
use crate::connection::session::{Session, account_of, name_of};
use crate::display::output::{counted, name_list};
use crate::queues::subscribers::topics_of;

/// Maximum number of queues or topics that a clause names.
const NAMED_MAX: usize = 10;

/// Returns the consequences of deleting a queue. Errors are ignored, because other SQS servers lack these calls, and a
/// key that may delete a queue need not be allowed to make them.
pub(super) fn fetch(session: &mut Session, url: &str, arn: &str) -> Deletion {
    let is_aws = session.access.endpoint.aws_region().is_some();
    if !is_aws
        && !session.has_only_key()
        && let Some(deletion) = fetch_as_operator(session, url)
    {
        return deletion;
    }

    let mut deletion = Deletion::default();
    let sources = session.dead_letter_source_urls(url).unwrap_or_default();
    let others = sources.iter().map(|source| name_of(source));
    let others = others.filter(|source| *source != name_of(url));
    deletion.dead_letter_sources = NameList::new(others.map(str::to_owned).collect());
    if is_aws {
        return deletion;
    }

    let topics = NameList::new(topics_of(session, arn).unwrap_or_default());
    deletion.subscriptions_total = topics.total;
    for topic in topics.names {
        let role = SubscriptionRole::Subscriber.into();
        deletion.subscriptions.push(QueueSubscription { topic, role });
    }

    let query = JobsQuery {
        max: Some(0),
        ..JobsQuery::default()
    };
    if let Ok(page) = session.rest_fetch::<ListJobs>(&routes::QueuePath::new(name_of(url)), &query) {
        let counts = Deletion::UNFINISHED_STATES.into_iter();
        deletion.unfinished_jobs = counts.filter_map(|state| page.reply.counts.get(state)).sum();
    }
    deletion
}

fn fetch_as_operator(session: &Session, url: &str) -> Option<Deletion> {
    let path = QueuePath::new(account_of(url), name_of(url));
    let query = QueueQuery {
        deletion: true,
        ..QueueQuery::default()
    };

    let operator = Operator::find(&session.target, None).ok()?;
    operator.fetch::<ShowQueue>(&path, &query).ok()?.reply.deletion
}

/// Returns a clause for each consequence, each after a semicolon.
pub(super) fn clauses(deletion: &Deletion) -> String {
    let mut text = String::new();
    if deletion.unfinished_jobs > 0 {
        text += &format!(
            "; it loses {}",
            counted(deletion.unfinished_jobs, "unfinished job")
        );
    }

    let sources = &deletion.dead_letter_sources;
    if sources.total > 0 {
        let names = first_names(&sources.names, sources.total);
        text += &format!("; this removes the dead-letter queue of {names}");
    }

    let total = deletion.subscriptions_total;
    if total > 0 {
        let topics: Vec<_> = deletion.subscriptions.iter().map(subscription).collect();
        let names = first_names(&topics, total);
        text += &format!("; this breaks {} ({names})", counted(total, "subscription"));
    }
    text
}

/// Returns `document` with a field for each consequence.
pub(super) fn add_to(deletion: &Deletion, mut document: Value) -> Value {
    if deletion.unfinished_jobs > 0 {
        document["unfinished_jobs"] = deletion.unfinished_jobs.into();
    }
    if deletion.dead_letter_sources.total > 0 {
        document["dead_letter_sources"] = json!(deletion.dead_letter_sources);
    }
    if deletion.subscriptions_total > 0 {
        document["subscriptions"] = json!(deletion.subscriptions);
        document["subscriptions_total"] = deletion.subscriptions_total.into();
    }
    document
}

fn subscription(QueueSubscription { topic, role }: &QueueSubscription) -> String {
    match role.known() {
        Some(SubscriptionRole::Group) => format!("a consumer group of topic {topic}"),
        Some(SubscriptionRole::Webhook) => format!("a webhook of topic {topic}"),
        Some(SubscriptionRole::DeadLetters) => format!("dead letters of topic {topic}"),
        Some(SubscriptionRole::Subscriber) | None => format!("topic {topic}"),
    }
}

fn first_names(names: &[String], total: usize) -> String {
    name_list(&names[..names.len().min(NAMED_MAX)], total as u64)
}
