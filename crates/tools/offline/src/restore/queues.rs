//! `holdfast restore --account --queue`: extracts individual queues from the state of a backup.

use std::collections::BTreeSet;

use backup::{Part, StoredBackup};
use clap::{Arg, ArgAction, ArgMatches};
use cli::backup::SavedSubscription;
use queue_core::{ExportedAccount, Partition};
use topics::{FILTER_POLICY, FILTER_POLICY_SCOPE};
use types::{LogIndex, QueueKey, QueueName, TenantId};

use crate::backups::damage::check_queues;
use crate::failure::Failure;
use crate::restore::notices::Notices;

/// The tag that holds a topic's name in the REST API.
const REST_NAME_TAG: &str = "holdfast:name";

/// Returns the `--queue` option of `restore`.
pub(super) fn argument() -> Arg {
    Arg::new("queue")
        .long("queue")
        .value_name("NAME")
        .action(ArgAction::Append)
        .value_parser(|name: &str| name.parse::<QueueName>().map_err(|error| error.to_string()))
        .requires("account")
        .conflicts_with("record-only")
        .help("With --account: restores only this queue with its jobs; it must be empty or missing. Can be repeated")
}

/// Returns the queue names from `--queue`, without duplicates.
pub(super) fn named(matches: &ArgMatches) -> Vec<QueueName> {
    let names: BTreeSet<&QueueName> = matches.get_many("queue").into_iter().flatten().collect();
    names.into_iter().cloned().collect()
}

/// Returns the subscriptions of the named queues. A webhook is left out, because its queue can be restored only while
/// its subscription exists.
pub(super) fn subscriptions(
    state: &Partition,
    account: TenantId,
    names: &[QueueName],
) -> Vec<SavedSubscription> {
    let mut saved = Vec::new();
    for topic in state.topics().filter(|topic| topic.key.tenant == account) {
        for subscription in topic.subscriptions.values().filter(|one| !one.owns_queue) {
            let Some(queue) = subscription.queue.as_ref().filter(|queue| names.contains(queue)) else {
                continue;
            };

            let scope = subscription.attributes.get(FILTER_POLICY_SCOPE);
            saved.push(SavedSubscription {
                topic: topic.key.name.to_string(),
                rest_topic: topic.tags.get(REST_NAME_TAG).map(ToString::to_string),
                queue: queue.to_string(),
                is_raw: subscription.is_raw,
                filter: subscription
                    .attributes
                    .get(FILTER_POLICY)
                    .map(ToString::to_string),
                filters_body: scope.is_some_and(|scope| &**scope == "MessageBody"),
                dead_letter_queue: subscription.dead_letter_queue.as_ref().map(ToString::to_string),
            });
        }
    }
    saved
}

/// Exports the named queues of an account from one partition's state, after verifying their message bodies.
pub(super) fn export(
    (stored, part): (&StoredBackup, &Part),
    mut state: Partition,
    account: TenantId,
    matches: &ArgMatches,
    notices: &mut Notices,
) -> Result<ExportedAccount, Failure> {
    let mut ids = BTreeSet::new();
    for name in named(matches) {
        let key = QueueKey {
            tenant: account,
            name,
        };
        ids.insert(state.queue_id(&key).ok_or_else(|| absent(stored, &key))?);
    }

    // Replays are not restored with a queue, so the messages that wait behind them join the queue now.
    ids.iter().for_each(|id| state.release_all_withheld(*id));

    let slots = state.slots_of_queues(&ids);
    let is_needed = |slot, _: &QueueKey| slots.binary_search(&slot).is_ok();
    notices.dropped = check_queues(stored, part, &mut state, &is_needed, matches)?;
    drop(slots);

    notices.prepare_queues(&mut state, account, &ids)?;
    Ok(state.export_queues(&ids, LogIndex(part.entry)))
}

fn absent(stored: &StoredBackup, key: &QueueKey) -> Failure {
    Failure {
        code: Failure::NOT_FOUND,
        what: format!(
            "queue {} cannot be restored from backup {}",
            key.name,
            stored.manifest().id
        ),
        cause: format!("account {} has no such queue in it", key.tenant),
        place: stored.path().display().to_string(),
        hint: "check the name, or choose a backup from before the loss with --backup".to_owned(),
    }
}
