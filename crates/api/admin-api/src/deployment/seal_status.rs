//! Progress of a seal key rotation.

use admin_model::deployment::seal::{NodeSealKeys, SealStatus, SecretCounts};
use broker::Broker;
use diagnosis::findings::Node;
use types::WallTime;

use crate::access::directory::Directory;
use crate::access::secret_box::KeyId;
use crate::deployment::sealed_secrets::{WebhookSecretsQuestion, count_sealed_keys};
use crate::fanout::Partitions;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;
use crate::protocol::request_context::RequestContext;

fn node_seal_keys(node: Node) -> NodeSealKeys {
    let reports = node.vitals.seal.is_some();
    let report = node.vitals.seal.unwrap_or_default();
    NodeSealKeys {
        address: node.address,
        reports,
        encrypts: node.vitals.encrypts,
        key: text(report.current),
        previous_key: text(report.previous),
        seals_with: text(report.sealing),
        rejected_keys: report.rejected,
        missing_keys: report.missing,
    }
}

/// Counts the stored secrets by seal key, and works out whether the previous key is still needed.
///
/// The caller must poll `nodes` before this call. Otherwise a node could encrypt a secret with the previous key after
/// the count, and switch keys before the poll.
pub(crate) async fn seal_status(
    partitions: &Partitions,
    broker: &Broker,
    directory: &Directory,
    context: &RequestContext,
    nodes: Vec<Node>,
) -> Result<SealStatus, AdminAnswer> {
    let keys = &directory.secrets;
    broker.current_topics().await.map_err(|error| refused(&error))?;
    let webhooks = partitions
        .gather(context, &WebhookSecretsQuestion { reseals: false }, None)
        .await?;

    let [access_keys, signing_keys, data_keys] = count_sealed_keys(broker, directory);
    let mut status = SealStatus {
        key: text(keys.current),
        previous_key: text(keys.previous),
        recorded_key: text(directory.records().sealing.seal_key.map(KeyId)),
        previous_key_needed: false,
        previous_sessions_expire: None,
        roles: directory.records().roles.values().map(|roles| roles.len()).sum(),
        encrypted_since: directory
            .records()
            .sealing
            .encrypted_since
            .map(WallTime::to_rfc3339),
        nodes: nodes.into_iter().map(node_seal_keys).collect(),
        access_keys,
        signing_keys,
        data_keys,
        webhook_secrets: SecretCounts::sum(webhooks.parts.into_iter().map(|(_, counts)| counts)),
        missing_partitions: webhooks.missing.iter().map(|partition| partition.0).collect(),
    };

    let is_rotating = status.nodes.iter().any(|node| node.previous_key.is_some());
    let have_switched = status
        .nodes
        .iter()
        .all(|node| node.key == status.key && node.seals_with == status.key);
    let is_certain = have_switched && status.missing_partitions.is_empty();
    status.previous_key_needed = status.total().previous > 0 || (is_rotating && !is_certain);

    if is_rotating && !status.previous_key_needed && status.roles > 0 {
        status.previous_sessions_expire =
            previous_sessions_expire(broker, directory).map(WallTime::to_rfc3339);
        status.previous_key_needed = status.previous_sessions_expire.is_some();
    }

    Ok(status)
}

/// Returns the latest time at which a role session signed before the rotation can expire. Returns `None` if that time
/// has passed or is unknown.
fn previous_sessions_expire(broker: &Broker, directory: &Directory) -> Option<WallTime> {
    let key = text(directory.secrets.current)?;
    let records = directory.records();
    let notes = &records.notes;

    // Find the first `seal.rotate` audit note for the current key, because repeating a rotation does not switch the key
    // again. If the audit log has dropped that note, the end of the gap or the oldest remaining note is an upper bound
    // for the time of the switch.
    let rotations = notes.iter().rev().filter(|note| &*note.action == "seal.rotate");
    let first = rotations.take_while(|note| *note.target == *key).last();
    let dropped_until = records.notes_dropped_until(|account| account.is_none());
    let bound = dropped_until.max(notes.front().map(|note| note.at));
    let rotated = first.map(|note| note.at).or(bound)?;

    // Use the longest possible session, because the roles' current maximum may have been lowered since the rotation.
    let end = WallTime::from_millis(rotated.as_millis() + 1_000 * u64::from(*auth::SESSION_SECONDS.end()));
    (end > broker.wall_now()).then_some(end)
}

fn text(id: Option<KeyId>) -> Option<String> {
    id.map(|id| id.to_string())
}
