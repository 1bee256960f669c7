//! Labels and last uses of access keys: rules and stored bytes.

use queue_core::{Command, KeyUse, OperatorChange, QueueError, legacy};
use types::{TenantId, WallTime};

use crate::fixture::fixture;
use crate::node::Node;
use crate::runner::restored;

const ACCOUNT: TenantId = TenantId::DEV;

fn operate(change: OperatorChange) -> Command {
    Command::Operate(Box::new(change))
}

fn label() -> Command {
    operate(OperatorChange::LabelKey {
        tenant: ACCOUNT,
        id: "K".into(),
        label: Some("billing".into()),
    })
}

fn used_at(millis: u64) -> Command {
    let used = KeyUse {
        tenant: ACCOUNT,
        id: "K".into(),
        at: WallTime::from_millis(millis),
    };
    operate(OperatorChange::ReportKeyUses(vec![used]))
}

/// Returns an entry of each kind of change, for the golden files.
pub(crate) fn examples() -> [(&'static str, Command); 2] {
    [
        ("operate-label-key", label()),
        ("operate-report-key-uses", used_at(77)),
    ]
}

fn node_with_key(level: u32) -> Node {
    let mut node = Node::new();

    for command in [
        Command::RaiseLevel { level },
        operate(OperatorChange::CreateTenant {
            tenant: ACCOUNT,
            name: "acme".into(),
        }),
        operate(OperatorChange::AddKey {
            tenant: ACCOUNT,
            id: "K".into(),
            secret: [1].into(),
            scopes: Vec::new(),
            expires: None,
        }),
    ] {
        node.apply(&command).outcome.unwrap();
    }

    node
}

#[test]
fn both_changes_need_their_level() {
    let mut node = node_with_key(legacy::LEVEL_15);
    for (name, command) in examples() {
        assert_eq!(
            node.apply(&command).outcome,
            Err(QueueError::LevelTooLow),
            "{name}"
        );
    }
}

#[test]
fn a_snapshot_keeps_its_bytes() {
    let mut node = node_with_key(legacy::LEVEL_21);
    for (_, command) in examples() {
        node.apply(&command).outcome.unwrap();
    }
    let mut bytes = Vec::new();
    node.partition.snapshot().write(&mut bytes).unwrap();
    assert_eq!(bytes, fixture("snapshot-5-key-details.hex", &bytes));
    assert_eq!(
        restored(&node.partition).operations(),
        node.partition.operations()
    );
}

#[test]
fn the_latest_use_wins_but_is_never_in_the_future() {
    let mut node = node_with_key(legacy::LEVEL_21);
    let mut after_report = |millis| {
        node.apply(&used_at(millis)).outcome.unwrap();
        node.partition.operations().key_details["K"]
            .last_used
            .unwrap()
            .as_millis()
    };
    assert_eq!([7, 5, 9].map(&mut after_report), [7, 7, 9]);
    assert!(after_report(1 << 50) < 1 << 50);
}

#[test]
fn details_are_deleted_with_their_key_and_a_late_report_does_not_restore_them() {
    for removal in [
        OperatorChange::RemoveKey {
            tenant: ACCOUNT,
            id: "K".into(),
        },
        OperatorChange::DeleteTenant { tenant: ACCOUNT },
    ] {
        let mut node = node_with_key(legacy::LEVEL_21);
        for command in [label(), operate(removal), used_at(7)] {
            node.apply(&command).outcome.unwrap();
        }

        assert_eq!(node.apply(&label()).outcome, Err(QueueError::NoSuchKey));
        assert!(node.partition.operations().key_details.is_empty());
    }
}
