//! The encoding of fences. A fence is a request prefix with the sender's last applied entry. If rights have changed
//! since that entry, the leader rejects the request as outdated.

use types::LogIndex;

use crate::protocol::forward::fields::VERSION;
use crate::protocol::forward::reply::kind;

/// The two header bytes of a fence prefix: message kind and version.
const FENCED: [u8; 2] = [46, VERSION];
/// The two header bytes of the reply that rejects an outdated fence: message kind and version.
const OUTDATED: [u8; 2] = [kind::OUTDATED, VERSION];

/// Returns the fence prefix for a node whose last applied entry is `applied`.
pub(super) fn fence_prefix(applied: LogIndex) -> Vec<u8> {
    join(FENCED, applied)
}

/// Splits a request into the entry in its fence prefix, if any, and the request itself.
pub(crate) fn split_fence(request: &[u8]) -> (Option<LogIndex>, &[u8]) {
    split(FENCED, request).map_or((None, request), |(applied, rest)| (Some(applied), rest))
}

/// Encodes the reply that rejects a request because log entry `changed` has changed access rights.
pub(crate) fn encode_outdated(changed: LogIndex) -> Vec<u8> {
    join(OUTDATED, changed)
}

/// Returns the entry from a reply of [`encode_outdated`], or `None` for any other reply.
pub(crate) fn decode_outdated(reply: &[u8]) -> Option<LogIndex> {
    split(OUTDATED, reply).and_then(|(changed, rest)| rest.is_empty().then_some(changed))
}

fn join(kind: [u8; 2], entry: LogIndex) -> Vec<u8> {
    [&kind[..], &entry.0.to_le_bytes()].concat()
}

fn split(kind: [u8; 2], bytes: &[u8]) -> Option<(LogIndex, &[u8])> {
    let (entry, rest) = bytes.strip_prefix(&kind)?.split_first_chunk()?;
    Some((LogIndex(u64::from_le_bytes(*entry)), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fences_and_outdated_replies_keep_their_bytes() {
        let entry = LogIndex(258);
        let request = [46, 1, 2, 1, 0, 0, 0, 0, 0, 0, 21, 1];
        assert_eq!(fence_prefix(entry), request[..10]);
        assert_eq!(split_fence(&request), (Some(entry), &request[10..]));
        assert_eq!(split_fence(&request[..9]), (None, &request[..9]));
        let reply = [32, 1, 2, 1, 0, 0, 0, 0, 0, 0];
        assert_eq!(encode_outdated(entry), reply);
        assert_eq!(decode_outdated(&reply), Some(entry));
        assert_eq!(decode_outdated(&[&reply[..], &[0]].concat()), None);
    }
}
