//! `GET /api/v1/topics/{tenant}/{topic}/queues`: suggests queue names.
//!
//! SNS accepts a subscription for any queue name, so clients use this endpoint to detect typos.

use admin_model::topics::QueueSuggestions;
pub(crate) use admin_model::topics::SuggestQueues;
use queue_core::WEBHOOK_QUEUE_PREFIX;
use types::limits::QUEUE_NAME_BYTES_MAX;

use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::topics::subscriptions::TopicFinder;

const NAMES_MAX: usize = 20;

impl Endpoint for SuggestQueues {
    const SUMMARY: &'static str =
        "Suggests queues that can subscribe to a topic, for a partial or misspelt name";
    const ACCESS: Access = Access::Viewer;
    type Services = TopicFinder;

    async fn run(topic_finder: &Self::Services, call: Call<Self>) -> Result<QueueSuggestions, AdminAnswer> {
        let (topic, sample) = topic_finder.topic(&call.context.caller, &call.path, None).await?;
        let like = call.query.like;
        let wanted = like
            .chars()
            .take(QUEUE_NAME_BYTES_MAX)
            .collect::<String>()
            .to_ascii_lowercase();

        let names = sample
            .of_account(topic.key.tenant)
            .iter()
            .map(|queue| &queue.view.key().name);
        let exists = names.clone().any(|name| name.as_str() == like);
        let usable = names
            .filter(|name| topic.key.name.is_fifo() || !name.is_fifo())
            .map(|name| name.as_str())
            .filter(|name| !name.starts_with(WEBHOOK_QUEUE_PREFIX));

        let mut near: Vec<_> = usable
            .filter_map(|name| Some((distance(&wanted, name)?, name)))
            .collect();
        near.sort_unstable();

        Ok(QueueSuggestions {
            exists,
            total: near.len(),
            names: near
                .into_iter()
                .take(NAMES_MAX)
                .map(|(_, name)| name.to_owned())
                .collect(),
        })
    }
}

/// Returns the distance between `name` and `wanted`: 0 if they are equal, 1 if `name` contains `wanted`, and otherwise
/// the edit distance.
///
/// Returns `None` if more than one letter in three differs.
fn distance(wanted: &str, name: &str) -> Option<usize> {
    let name = name.to_ascii_lowercase();
    if name.contains(wanted) {
        return Some(usize::from(name != wanted));
    }
    Some(strsim::osa_distance(wanted, &name)).filter(|edits| *edits <= wanted.len() / 3)
}
