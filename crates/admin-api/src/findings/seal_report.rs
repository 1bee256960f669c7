//! What a node tells the others about its seal keys, as part of its vitals.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::access::secret_box::KeyId;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SealReport {
    pub(crate) current: Option<KeyId>,
    pub(crate) previous: Option<KeyId>,
    /// The key that seals new secrets.
    pub(crate) sealing: Option<KeyId>,
    /// All keys that it opens secrets with.
    pub(crate) held: BTreeSet<KeyId>,
    /// Those of them that some access key is sealed with.
    pub(crate) used: BTreeSet<KeyId>,
    /// How many sealed access keys it can open, and how many it cannot.
    pub(crate) opened: u64,
    pub(crate) rejected: u64,
    /// Whether it is not ready because it lacks a seal key.
    pub(crate) is_locked_out: bool,
}

impl SealReport {
    /// Whether this node can open what the other one seals.
    pub(crate) fn can_open_for(&self, other: &Self) -> bool {
        other.sealing.is_none_or(|key| self.held.contains(&key))
    }

    /// Whether most nodes in service can open what this one seals. Returns none if too few report, and all of those can.
    pub(crate) fn is_shared_by<'a>(&self, nodes: impl Iterator<Item = Option<&'a Self>>) -> Option<bool> {
        let in_service = nodes.filter(|node| node.is_none_or(|node| !node.is_locked_out));
        let answers = Vec::from_iter(in_service.map(|node| Some(node?.can_open_for(self))));
        let is_shared = answers.iter().filter(|can| **can == Some(true)).count() * 2 > answers.len();
        (is_shared || answers.contains(&Some(false))).then_some(is_shared)
    }

    /// Whether this node rejects access keys that the other one opens. If that holds both ways, only the node that opens fewer
    /// yields: otherwise one stray key would take all nodes out of service.
    pub(crate) fn yields_to(&self, other: &Self) -> bool {
        let lacks = |one: &Self, other: &Self| one.rejected > 0 && !other.used.is_subset(&one.held);
        lacks(self, other) && (self.opened, &self.used) < (other.opened, &other.used)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the report of a node with these seal keys, when access keys are sealed with `stored`.
    fn report(held: &str, stored: &str) -> SealReport {
        let id = |letter: u8| KeyId([letter; 8]);
        let opened = Vec::from_iter(stored.bytes().filter(|key| held.as_bytes().contains(key)));
        SealReport {
            held: held.bytes().map(id).collect(),
            opened: opened.len() as u64,
            rejected: (stored.len() - opened.len()) as u64,
            used: opened.into_iter().map(id).collect(),
            ..SealReport::default()
        }
    }

    #[test]
    fn at_most_one_of_two_nodes_yields() {
        for (stored, one, other, expected) in [
            ("a", "b", "a", true),
            ("a", "", "ab", true),
            ("ab", "a", "ab", true),
            ("aab", "b", "a", true),
            ("ab", "a", "b", true),
            ("a", "a", "ab", false),
            ("", "a", "b", false),
            // Nobody has the key c.
            ("ac", "a", "ab", false),
        ] {
            let (one, other) = (report(one, stored), report(other, stored));
            assert_eq!(
                (one.yields_to(&other), other.yields_to(&one)),
                (expected, false),
                "{one:?} {other:?}"
            );
        }
    }
}
