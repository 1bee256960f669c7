//! Closed console sessions: rules and stored bytes.

use queue_core::{Command, OperatorChange, QueueError, SAFE_DEFAULTS_LEVEL, SIGN_OUTS_MAX, SessionId};
use types::WallTime;

use crate::fixture::fixture;
use crate::node::Node;
use crate::runner::restored;

fn session(expires: u64) -> SessionId {
    SessionId {
        expires: WallTime::from_millis(expires),
        digest: [5; 8],
    }
}

fn sign_out(operator: &str, expires: u64) -> Command {
    Command::Operate(Box::new(OperatorChange::SignOut {
        operator: operator.into(),
        session: session(expires),
    }))
}

/// Returns the entry for the golden files.
pub(crate) fn examples() -> [(&'static str, Command); 1] {
    [("operate-sign-out", sign_out("ana", 77))]
}

fn node_at(level: u32) -> Node {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level }).outcome.unwrap();
    node
}

fn is_closed(node: &Node, operator: &str, expires: u64) -> bool {
    node.partition
        .operations()
        .sign_outs
        .contains(operator, session(expires))
}

#[test]
fn a_sign_out_needs_its_level() {
    let mut node = node_at(SAFE_DEFAULTS_LEVEL - 1);
    assert_eq!(
        node.apply(&sign_out("ana", 77)).outcome,
        Err(QueueError::LevelTooLow)
    );
}

#[test]
fn a_snapshot_keeps_its_bytes() {
    let mut node = node_at(SAFE_DEFAULTS_LEVEL);
    node.apply(&sign_out("ana", 77)).outcome.unwrap();

    let mut bytes = Vec::new();
    node.partition.snapshot().write(&mut bytes).unwrap();
    let section = fixture("section-28-sign-outs.hex", &[]);
    assert!(bytes.windows(section.len()).any(|found| found == section));
    assert_eq!(
        restored(&node.partition).operations(),
        node.partition.operations()
    );
}

#[test]
fn a_full_list_reopens_no_session_and_affects_no_other_operator() {
    let mut node = node_at(SAFE_DEFAULTS_LEVEL);
    let first = node.wall + 3_600_000;
    let expiries: Vec<u64> = (first..).step_by(2).take(2 * SIGN_OUTS_MAX).collect();
    for expires in &expiries {
        node.apply(&sign_out("ana", *expires)).outcome.unwrap();
    }

    assert!(expiries.iter().all(|expires| is_closed(&node, "ana", *expires)));
    assert!(is_closed(&node, "ana", first + 1));
    assert!(!is_closed(&node, "ana", expiries[SIGN_OUTS_MAX] + 1));
    assert!(!is_closed(&node, "bo", first));
}

#[test]
fn an_expired_session_is_forgotten() {
    let mut node = node_at(SAFE_DEFAULTS_LEVEL);
    let later = node.wall + 3_600_000;
    for expires in [77, later] {
        node.apply(&sign_out("ana", expires)).outcome.unwrap();
    }

    assert!(!is_closed(&node, "ana", 77));
    assert!(is_closed(&node, "ana", later));
}
