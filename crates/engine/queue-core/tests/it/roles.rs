//! Roles, and operators who sign in with a claim: rules and stored bytes.

use queue_core::{
    ClaimRule, Command, Operator, OperatorChange, OperatorRole, QueueError, ROLES_MAX, Role, legacy,
};
use types::{TenantId, WallTime};

use crate::fixture::fixture;
use crate::node::Node;
use crate::runner::restored;

const ACCOUNT: TenantId = TenantId::DEV;

fn operate(change: OperatorChange) -> Command {
    Command::Operate(Box::new(change))
}

fn put(name: &str, id: u64, replaces: Option<u64>) -> Command {
    let role = Role {
        id,
        issuer: "k8s".into(),
        subjects: vec!["system:serviceaccount:shop:*".into()],
        scopes: vec!["recv:orders".into()],
        session_seconds_max: 3_600,
        created: WallTime::default(),
    };

    operate(OperatorChange::PutRole {
        tenant: ACCOUNT,
        name: name.into(),
        role: Box::new(role),
        replaces,
    })
}

fn remove(name: &str) -> Command {
    operate(OperatorChange::RemoveRole {
        tenant: ACCOUNT,
        name: name.into(),
    })
}

fn add_operator() -> Command {
    operate(OperatorChange::AddClaimOperator {
        name: "on-call".into(),
        operator: Box::new(Operator {
            role: OperatorRole::Operator,
            reads_bodies: true,
            accounts: [ACCOUNT].into(),
            token_hash: [7; 32],
            created: WallTime::default(),
        }),
        rule: ClaimRule {
            issuer: "corp".into(),
            claim: "groups".into(),
            value: "sre".into(),
        },
    })
}

/// Returns an entry of each kind of change, for the golden files.
pub(crate) fn examples() -> [(&'static str, Command); 3] {
    [
        ("operate-put-role", put("worker", 0x0102_0304_0506_0708, Some(9))),
        ("operate-remove-role", remove("worker")),
        ("operate-add-claim-operator", add_operator()),
    ]
}

fn node_with_account(level: u32) -> Node {
    let mut node = Node::new();
    let create = operate(OperatorChange::CreateTenant {
        tenant: ACCOUNT,
        name: "acme".into(),
    });
    for command in [Command::RaiseLevel { level }, create] {
        node.apply(&command).outcome.unwrap();
    }
    node
}

fn refusal(node: &mut Node, command: &Command) -> Option<QueueError> {
    node.apply(command).outcome.err()
}

#[test]
fn all_changes_need_their_level() {
    let mut node = node_with_account(legacy::LEVEL_15);
    for (name, command) in examples() {
        assert_eq!(
            refusal(&mut node, &command),
            Some(QueueError::LevelTooLow),
            "{name}"
        );
    }
}

#[test]
fn a_snapshot_keeps_its_bytes() {
    let mut node = node_with_account(legacy::LEVEL_21);
    for command in [put("worker", 1, None), add_operator()] {
        node.apply(&command).outcome.unwrap();
    }
    let mut bytes = Vec::new();
    node.partition.snapshot().write(&mut bytes).unwrap();
    assert_eq!(bytes, fixture("snapshot-5-roles.hex", &bytes));
    assert_eq!(
        restored(&node.partition).operations(),
        node.partition.operations()
    );
}

#[test]
fn a_role_is_replaced_only_with_its_current_id() {
    let mut node = node_with_account(legacy::LEVEL_21);

    for (command, refused, id) in [
        (put("a", 1, Some(1)), Some(QueueError::NoSuchKey), None),
        (put("a", 1, None), None, Some(1)),
        (put("a", 2, None), Some(QueueError::KeyExists), Some(1)),
        (put("a", 2, Some(3)), Some(QueueError::NoSuchKey), Some(1)),
        (put("a", 2, Some(1)), None, Some(2)),
        (remove("b"), Some(QueueError::NoSuchKey), Some(2)),
        (remove("a"), None, None),
    ] {
        assert_eq!(refusal(&mut node, &command), refused, "{command:?}");
        let stored = node.partition.operations().role(ACCOUNT, "a");
        assert_eq!(stored.map(|role| role.id), id, "{command:?}");
    }

    assert!(node.partition.operations().roles.is_empty());
}

#[test]
fn an_account_has_a_limited_number_of_roles_which_go_with_it() {
    let mut node = node_with_account(legacy::LEVEL_21);
    for id in 0..ROLES_MAX as u64 {
        assert_eq!(refusal(&mut node, &put(&id.to_string(), id, None)), None);
    }

    assert_eq!(
        refusal(&mut node, &put("more", 777, None)),
        Some(QueueError::TooManyKeys)
    );
    assert_eq!(refusal(&mut node, &put("0", 0, Some(0))), None);

    let delete = operate(OperatorChange::DeleteTenant { tenant: ACCOUNT });
    assert_eq!(refusal(&mut node, &delete), None);
    assert!(node.partition.operations().roles.is_empty());
    assert_eq!(
        refusal(&mut node, &put("a", 1, None)),
        Some(QueueError::NoSuchTenant)
    );
}

#[test]
fn a_claim_goes_with_its_operator() {
    let mut node = node_with_account(legacy::LEVEL_21);
    assert_eq!(refusal(&mut node, &add_operator()), None);
    assert_eq!(refusal(&mut node, &add_operator()), Some(QueueError::KeyExists));
    assert_eq!(&*node.partition.operations().claim_rules["on-call"].value, "sre");
    let name = "on-call".into();
    assert_eq!(
        refusal(&mut node, &operate(OperatorChange::RemoveOperator { name })),
        None
    );
    assert!(node.partition.operations().claim_rules.is_empty());
}
