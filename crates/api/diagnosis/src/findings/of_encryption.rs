//! Findings about data that is stored unencrypted although a node is set to encrypt.

use admin_model::findings::FindingCode;
use types::WallTime;

use super::finding::FindingLevel::Warning;
use super::finding::{Finding, FindingSubject, Numbers};
use super::nodes::Node;

/// Returns a finding for each node that is not set to encrypt, if another node is.
pub fn of_encryption(nodes: &[Node], now: WallTime) -> Vec<Finding> {
    if !nodes.iter().any(|node| node.vitals.encrypts == Some(true)) {
        return Vec::new();
    }

    let finding = |node: &Node| {
        let subject = FindingSubject {
            node: node.name.clone(),
            ..FindingSubject::default()
        };
        Finding::new(
            (FindingCode::EncryptionLapsed, Warning),
            subject,
            now,
            Numbers::default(),
        )
    };

    let differing = nodes.iter().filter(|node| node.vitals.encrypts == Some(false));
    differing.map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::Vitals;

    const SEALS: Option<bool> = Some(true);
    const PLAIN: Option<bool> = Some(false);

    /// Returns the node of each finding. A node's name is its position in `settings`.
    fn found(settings: &[Option<bool>]) -> Vec<String> {
        let nodes = settings.iter().enumerate().map(|(number, encrypts)| Node {
            name: Some(number.to_string()),
            vitals: Vitals {
                encrypts: *encrypts,
                ..Vitals::default()
            },
            ..Node::default()
        });

        let findings = of_encryption(&nodes.collect::<Vec<_>>(), WallTime::default());
        findings
            .into_iter()
            .filter_map(|finding| finding.subject.node)
            .collect()
    }

    #[test]
    fn equal_settings_are_no_finding() {
        assert!(found(&[SEALS, SEALS]).is_empty());
        assert!(found(&[PLAIN, PLAIN]).is_empty());
    }

    #[test]
    fn a_node_without_the_setting_is_named_but_a_silent_node_is_not() {
        assert_eq!(found(&[SEALS, PLAIN, None]), ["1"]);
    }
}
