//! Delivery results of published messages: `sub stats`, `topic recent`, and the summary of `topic publish`.

use std::collections::BTreeMap;

use admin_model::route::Nothing;
use admin_model::topics::{
    DeliveryVerdict, ListPublishes, ListSubscriptions, Match, MatchMessage, MatchResult, PublishRecord,
    PublishTotals, SubscriptionList, SubscriptionRow, SubscriptionState, SubscriptionsQuery, TestMessage,
    TopicPath,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::sns::name_in;
use crate::connection::operator::Operator;
use crate::connection::request::Answer;
use crate::connection::session::Session;
use crate::display::output::{complain, counted, or_dash};
use crate::display::shell::quote;
use crate::display::table::Table;
use crate::display::terminal::escape;
use crate::invocation::failure::{Failure, Kind};

/// Returns the path of a topic in the admin API.
pub(super) fn admin_path(arn: &str) -> TopicPath {
    TopicPath {
        tenant: arn.split(':').nth(4).unwrap_or_default().to_owned(),
        topic: name_in(arn).to_owned(),
    }
}

/// Shows the totals of each subscription of a topic.
pub(super) fn stats(session: &mut Session, topic: &str) -> Result<(Value, String), Failure> {
    let path = admin_path(&session.topic_arn(topic)?);
    let query = SubscriptionsQuery { max_age: None };
    let Answer { reply, document } =
        Operator::find(&session.target, None)?.fetch::<ListSubscriptions>(&path, &query)?;

    let Some(PublishTotals { since, published }) = reply.totals else {
        return Err(Failure::new(
            Kind::Precondition,
            format!("cannot show the totals of topic {topic}"),
            "the leader did not respond",
            "check the nodes: holdfast status",
        ));
    };

    let has_webhooks = reply.subscriptions.iter().any(|one| one.waiting.is_some());
    let mut rows = Vec::new();
    let mut causes = String::new();
    for one in reply.subscriptions {
        causes.extend(failure_line(&one));
        let target = one.subscriber.target;
        let totals = one.totals.unwrap_or_default();
        causes.extend(totals.failures.iter().map(|failure| {
            format!(
                "{}: {} {}\n",
                escape(&target),
                failure.messages,
                verdict_text(&failure.verdict)
            )
        }));

        if totals.evicted > 0 {
            let evicted = totals.evicted;
            causes += &format!(
                "{}: {evicted} evicted, because nobody reads this default queue\n",
                escape(&target)
            );
        }

        let [delivered, filtered, dead_lettered, dropped] = [
            totals.delivered,
            totals.filtered,
            totals.dead_lettered,
            totals.dropped,
        ]
        .map(|count| count.to_string());
        rows.push([
            target,
            delivered,
            filtered,
            dead_lettered,
            dropped,
            or_dash(one.waiting),
        ]);
    }

    let header = [
        "SUBSCRIBER",
        "DELIVERED",
        "FILTERED",
        "DEAD-LETTERED",
        "DROPPED",
        "WAITING",
    ];
    let listed = Table::new(header, &rows)
        .unused((!has_webhooks).then_some("WAITING"))
        .text();
    let published = counted(published, "message");
    Ok((
        document,
        format!("{published} published since {since}\n{listed}{causes}"),
    ))
}

/// Returns the line that describes a webhook that fails, or whose messages are held up. Returns `None` for any other
/// subscription.
pub(super) fn failure_line(subscription: &SubscriptionRow) -> Option<String> {
    let reason = match subscription.state.known() {
        Some(SubscriptionState::Paused) => "its queue is paused",
        Some(SubscriptionState::Suspended) => "the account is suspended",
        Some(SubscriptionState::SealKeyMissing) => "its secret cannot be decrypted",
        Some(_) | None => subscription.last_error.as_deref()?,
    };

    Some(format!(
        "{}: {}; {} waiting\n",
        escape(&subscription.subscriber.target),
        escape(reason),
        counted(subscription.waiting?, "message")
    ))
}

/// Returns the admin API's description of a topic's subscriptions, or `None` if the caller cannot use that API.
pub(super) fn described_subscriptions(session: &Session, topic_arn: &str) -> Option<SubscriptionList> {
    let query = SubscriptionsQuery { max_age: None };
    let answer = Operator::find(&session.target, None)
        .and_then(|operator| operator.fetch::<ListSubscriptions>(&admin_path(topic_arn), &query));
    answer.ok().map(|answer| answer.reply)
}

/// Warns if the server may not reach the address of a new webhook. Prints nothing if the caller cannot use the admin API.
pub(super) fn warn_of_blocked_address(session: &Session, topic_arn: &str, url: &str) {
    let message = TestMessage {
        body: String::new(),
        attributes: BTreeMap::new(),
    };
    let answer = Operator::find(&session.target, None).and_then(|operator| {
        operator.exchange::<MatchMessage>(&admin_path(topic_arn), &Nothing {}, &message)
    });

    for Match { subscriber, verdict } in answer.into_iter().flat_map(|answer| answer.reply.subscriptions) {
        let is_blocked = verdict.causes.iter().any(|cause| cause.code == "address_blocked");
        if is_blocked && subscriber.endpoint == url {
            complain(format_args!(
                "warning: {}",
                escape(&verdict.reason.unwrap_or_default())
            ));
        }
    }
}

/// Lists the latest publishes to a topic.
pub(super) fn recent(session: &mut Session, topic: &str) -> Result<(Value, String), Failure> {
    let path = admin_path(&session.topic_arn(topic)?);
    let Answer {
        reply: list,
        document,
    } = Operator::find(&session.target, None)?.fetch::<ListPublishes>(&path, &Nothing {})?;

    if !list.recorded {
        let account = session.tenant().map(|name| format!(" --tenant {}", quote(&name)));
        return Err(Failure::new(
            Kind::Precondition,
            format!("cannot list the recent publishes to topic {topic}"),
            "only a server that runs with --dev records them",
            format!("see the totals instead: holdfast sub stats {}", quote(topic))
                + &account.unwrap_or_default(),
        ));
    }

    let lines = if list.publishes.is_empty() {
        "no recent publishes\n".to_owned()
    } else {
        list.publishes.iter().map(described).collect()
    };
    Ok((document, lines))
}

fn described(publish: &PublishRecord) -> String {
    let summary = summary(
        publish.duplicate,
        publish.delivered.into(),
        publish.queued.into(),
        publish.subscriptions as u64,
    );
    let mut lines = format!(
        "{}  {}  {summary}  {}\n",
        publish.at,
        publish.message_id,
        escape(&publish.body)
    );

    for one in &publish.results {
        let result = if one.queued {
            "queued".to_owned()
        } else {
            verdict_text(&one.verdict)
        };
        lines += &format!("  {}: {result}\n", escape(&one.target));
    }

    let omitted = publish.subscriptions.saturating_sub(publish.results.len());
    if omitted > 0 && !publish.duplicate {
        lines += &format!("  and {omitted} more, whose results are not recorded\n");
    }
    lines
}

fn verdict_text(verdict: &DeliveryVerdict) -> String {
    let result = match verdict.result.known() {
        Some(MatchResult::Delivered) => "delivered",
        Some(MatchResult::Filtered) => "filtered out",
        Some(MatchResult::DeadLettered) => "dead-lettered",
        Some(MatchResult::Dropped) => "dropped",
        Some(MatchResult::Skipped) | None => "not delivered",
    };
    match &verdict.reason {
        Some(reason) => format!("{result} ({})", escape(reason)),
        None => result.to_owned(),
    }
}

fn summary(is_duplicate: bool, delivered: u64, queued: u64, subscriptions: u64) -> String {
    if is_duplicate {
        return "duplicate, not delivered again".to_owned();
    }

    let webhooks = counted(queued, "webhook");
    match (delivered.saturating_sub(queued), queued) {
        (in_queues, 0) => format!("delivered to {in_queues} of {subscriptions}"),
        (0, _) => format!("queued for {queued} of {subscriptions}"),
        (in_queues, _) => format!("delivered to {in_queues} of {subscriptions}, queued for {webhooks}"),
    }
}

/// Delivery counts for one message, as Publish reports them and `topic publish` prints them.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all(deserialize = "PascalCase"))]
pub(super) struct Deliveries {
    duplicate: bool,
    delivered: u64,
    /// The part of `delivered` that waits in the queues of webhooks.
    queued: u64,
    filtered: u64,
    dead_lettered: u64,
    pub(super) dropped: u64,
}

impl Deliveries {
    pub(super) fn text(&self) -> String {
        let others = [
            (self.filtered, "filtered out"),
            (self.dead_lettered, "dead-lettered"),
            (self.dropped, "dropped"),
        ];

        let subscriptions = self.delivered + self.filtered + self.dead_lettered + self.dropped;
        let mut text = summary(self.duplicate, self.delivered, self.queued, subscriptions);
        text.extend(
            others
                .iter()
                .filter(|(count, _)| *count > 0)
                .map(|(count, what)| format!(", {count} {what}")),
        );
        text
    }
}
