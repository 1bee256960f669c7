//! Operators with personal tokens: rules and snapshot bytes.

use std::collections::BTreeSet;

use queue_core::{Command, OPERATORS_MAX, OperatorChange, OperatorRole, QueueError, legacy};

use crate::node::Node;
use crate::runner::restored;
use queue_model::steps::key;

fn operate(change: OperatorChange) -> Command {
    Command::Operate(Box::new(change))
}

pub(crate) fn add(name: &str) -> Command {
    operate(OperatorChange::AddOperator {
        name: name.into(),
        role: OperatorRole::Operator,
        reads_bodies: true,
        accounts: BTreeSet::from([key(0).tenant]),
        token_hash: [0xa7; 32],
    })
}

fn remove(name: &str) -> Command {
    operate(OperatorChange::RemoveOperator { name: name.into() })
}

/// Returns the commands that have golden files.
pub(crate) fn examples() -> [(&'static str, Command); 2] {
    [
        ("operate-add-operator", add("ana")),
        ("operate-remove-operator", remove("ana")),
    ]
}

#[test]
fn operators_have_distinct_names_and_a_limit_and_outlast_a_snapshot() {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_15,
    });
    for number in 0..OPERATORS_MAX {
        node.apply(&add(&number.to_string())).outcome.unwrap();
    }

    let before = node.partition.operations().clone();
    node.partition = restored(&node.partition);

    assert_eq!(node.apply(&add("0")).outcome, Err(QueueError::KeyExists));
    assert_eq!(node.apply(&add("ana")).outcome, Err(QueueError::TooManyKeys));
    assert_eq!(node.apply(&remove("ana")).outcome, Err(QueueError::NoSuchKey));
    assert_eq!(*node.partition.operations(), before);

    node.apply(&remove("0")).outcome.unwrap();
    node.apply(&add("ana")).outcome.unwrap();
}

#[test]
fn a_deleted_account_is_taken_from_its_operators() {
    let mut node = Node::new();
    let tenant = key(0).tenant;
    let name = "acme".into();

    for command in [
        Command::RaiseLevel {
            level: legacy::LEVEL_15,
        },
        operate(OperatorChange::CreateTenant { tenant, name }),
        add("ana"),
        operate(OperatorChange::DeleteTenant { tenant }),
    ] {
        node.apply(&command).outcome.unwrap();
    }

    assert!(node.partition.operations().operators["ana"].accounts.is_empty());
}
