//! `GET /api/v1/topics/{tenant}/{topic}/queues`: suggests queue names.
//!
//! SNS accepts a subscription for any queue name, so clients use this endpoint to detect typos.

use admin_model::topics::QueueSuggestions;
pub(crate) use admin_model::topics::SuggestQueues;
use queue_core::WEBHOOK_QUEUE_PREFIX;
use types::limits::QUEUE_NAME_BYTES_MAX;
use types::{QueueAddress, TenantId};

use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::resolver::Resolver;
use crate::topics::subscriptions::TopicFinder;

const NAMES_MAX: usize = 20;

impl Endpoint for SuggestQueues {
    const SUMMARY: &'static str =
        "Suggests queues that can subscribe to a topic, for a partial or misspelt name";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, TopicFinder);

    async fn run(
        (resolver, topic_finder): &Self::Services,
        call: Call<Self>,
    ) -> Result<QueueSuggestions, AdminAnswer> {
        let (topic, sample) = topic_finder.topic(&call.context.caller, &call.path, None).await?;
        if is_webhook(call.query.like.trim(), topic.key.tenant) {
            return Ok(QueueSuggestions {
                queue: None,
                exists: false,
                names: Vec::new(),
                total: 0,
            });
        }

        let like = resolver.name_in(&call.context.caller, topic.key.tenant, &call.query.like, None)?;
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
            queue: Some(like),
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

/// Returns whether `text` is a URL other than a queue's. The host of a queue's URL can be any address of the server, so
/// the path decides: it ends in the topic's account and a name, or it is just an account and a name.
fn is_webhook(text: &str, tenant: TenantId) -> bool {
    let Some((_, host_and_path)) = text.split_once("://") else {
        return false;
    };

    let has_no_prefix = host_and_path.trim_end_matches('/').split('/').count() == 3;
    let account = QueueAddress::from_url(text).and_then(|address| address.tenant());
    account.is_none_or(|account| account != tenant && !has_no_prefix)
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
