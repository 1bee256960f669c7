//! The creators of operators, keys and roles, and the expiry of operators: rules and stored bytes.

use queue_core::{
    AccessKey, Actor, ClaimRule, Command, Credential, Grant, NewCredential, ORIGIN_ACTORS_MAX, Operator,
    OperatorChange, OperatorRole, Origin, QueueError, Role, legacy,
};
use types::{TenantId, WallTime};

use crate::fixture::fixture;
use crate::node::Node;
use crate::runner::restored;

const ACCOUNT: TenantId = TenantId::DEV;
const EXPIRY: WallTime = WallTime::from_millis(77);

fn operate(change: OperatorChange) -> Command {
    Command::Operate(Box::new(change))
}

fn actor(name: &str) -> Actor {
    Actor {
        name: name.into(),
        operator: (name != "admin token").then(|| name.into()),
    }
}

fn grant(by: &str, credential: NewCredential, restored: Option<Origin>) -> Command {
    operate(OperatorChange::Grant(Box::new(Grant {
        credential,
        actor: actor(by),
        restored,
    })))
}

fn operator(name: &str) -> NewCredential {
    NewCredential::Operator {
        name: name.into(),
        operator: Operator {
            role: OperatorRole::Admin,
            reads_bodies: false,
            accounts: [].into(),
            token_hash: [7; 32],
            created: WallTime::default(),
        },
        rule: Some(ClaimRule {
            issuer: "corp".into(),
            claim: "groups".into(),
            value: name.into(),
        }),
        expires: Some(EXPIRY),
    }
}

fn key() -> NewCredential {
    NewCredential::Key {
        tenant: ACCOUNT,
        id: "K".into(),
        key: AccessKey {
            secret: [1].into(),
            scopes: Vec::new(),
            created: WallTime::from_millis(5),
            expires: None,
        },
    }
}

fn role(replaces: Option<u64>) -> NewCredential {
    NewCredential::Role {
        tenant: ACCOUNT,
        name: "worker".into(),
        role: Role {
            id: 9,
            issuer: "k8s".into(),
            subjects: vec!["worker".into()],
            scopes: Vec::new(),
            session_seconds_max: 3_600,
            created: WallTime::default(),
        },
        replaces,
    }
}

fn remove(name: &str) -> Command {
    operate(OperatorChange::RemoveOperator { name: name.into() })
}

/// Returns an entry of each kind of change, for the golden files.
pub(crate) fn examples() -> [(&'static str, Command); 3] {
    let saved = Origin {
        creator: Some("ana".into()),
        through: vec![actor("ana")],
    };
    [
        (
            "operate-grant-operator",
            grant("admin token", operator("sre"), None),
        ),
        ("operate-grant-key", grant("sre", key(), Some(saved))),
        ("operate-grant-role", grant("sre", role(None), None)),
    ]
}

fn node_after(level: u32, commands: impl IntoIterator<Item = Command>) -> Node {
    let account = operate(OperatorChange::CreateTenant {
        tenant: ACCOUNT,
        name: "acme".into(),
    });
    let mut node = Node::new();
    for command in [Command::RaiseLevel { level }, account]
        .into_iter()
        .chain(commands)
    {
        node.apply(&command).outcome.unwrap();
    }
    node
}

fn furnished() -> Node {
    node_after(legacy::LEVEL_23, examples().map(|(_, command)| command))
}

/// Returns the creator of a credential, and all names to which the credential is traced.
fn trace<'a>(node: &'a Node, credential: &NewCredential) -> (Option<&'a str>, Vec<&'a str>) {
    let origin = &node.partition.operations().origins[&credential.name()];
    let through = origin.through.iter().map(|actor| &*actor.name);
    (origin.creator.as_deref(), through.collect())
}

#[test]
fn a_grant_needs_its_level() {
    let mut node = node_after(legacy::LEVEL_21, []);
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
    let node = furnished();
    let mut bytes = Vec::new();
    node.partition.snapshot().write(&mut bytes).unwrap();
    assert_eq!(bytes, fixture("snapshot-5-origins.hex", &bytes));
    assert_eq!(
        restored(&node.partition).operations(),
        node.partition.operations()
    );
}

#[test]
fn a_credential_is_traced_through_operators_that_are_gone() {
    let commands = [
        grant("admin token", operator("sre"), None),
        grant("sre", operator("cli"), None),
        grant("cli", key(), None),
        remove("cli"),
        remove("sre"),
    ];
    let node = node_after(legacy::LEVEL_23, commands);
    assert_eq!(
        trace(&node, &key()),
        (Some("cli"), vec!["cli", "sre", "admin token"])
    );
}

#[test]
fn a_changed_or_restored_credential_keeps_its_creator_and_gains_the_actor() {
    let mut node = furnished();
    assert_eq!(
        trace(&node, &key()),
        (Some("ana"), vec!["sre", "admin token", "ana"])
    );
    assert_eq!(
        node.partition.operations().tenants[&ACCOUNT].keys["K"]
            .created
            .as_millis(),
        5
    );
    for command in [
        grant("admin token", operator("bo"), None),
        grant("bo", role(Some(9)), None),
    ] {
        node.apply(&command).outcome.unwrap();
    }
    assert_eq!(
        trace(&node, &role(None)),
        (Some("sre"), vec!["bo", "admin token", "sre"])
    );

    let node = node_after(
        legacy::LEVEL_23,
        [grant("admin token", key(), Some(Origin::default()))],
    );
    assert_eq!(trace(&node, &key()), (None, vec!["admin token"]));
}

#[test]
fn a_long_chain_keeps_both_ends() {
    let links =
        (1..100).map(|number| grant(&format!("t{}", number - 1), operator(&format!("t{number}")), None));
    let first = grant("admin token", operator("t0"), None);
    let node = node_after(legacy::LEVEL_23, [first].into_iter().chain(links));
    let (_, through) = trace(&node, &operator("t99"));
    assert_eq!(through.len(), ORIGIN_ACTORS_MAX);
    assert_eq!(through[..2], ["t98", "t97"]);
    assert_eq!(through[ORIGIN_ACTORS_MAX - 3..], ["t1", "t0", "admin token"]);
}

#[test]
fn a_refused_grant_changes_nothing() {
    let mut node = furnished();
    let before = node.partition.operations().clone();
    for (command, refusal) in [
        (grant("removed", operator("new"), None), QueueError::NoSuchKey),
        (grant("sre", operator("sre"), None), QueueError::KeyExists),
        (grant("admin token", key(), None), QueueError::KeyExists),
        (grant("admin token", role(Some(8)), None), QueueError::NoSuchKey),
    ] {
        assert_eq!(node.apply(&command).outcome, Err(refusal));
        assert_eq!(*node.partition.operations(), before);
    }
}

#[test]
fn an_operator_is_active_until_its_expiry() {
    let node = furnished();
    let is_active = |millis| {
        let operations = node.partition.operations();
        operations
            .active_operator("sre", WallTime::from_millis(millis))
            .is_some()
    };
    assert_eq!([76, 77].map(is_active), [true, false]);
}

#[test]
fn origins_and_expiries_go_with_their_credentials() {
    let one_by_one = vec![
        OperatorChange::RemoveKey {
            tenant: ACCOUNT,
            id: "K".into(),
        },
        OperatorChange::RemoveRole {
            tenant: ACCOUNT,
            name: "worker".into(),
        },
    ];

    for removals in [one_by_one, vec![OperatorChange::DeleteTenant { tenant: ACCOUNT }]] {
        let mut node = furnished();
        for removal in removals {
            node.apply(&operate(removal)).outcome.unwrap();
        }

        let left: Vec<_> = node.partition.operations().origins.keys().collect();
        assert_eq!(left, [&Credential::Operator("sre".into())]);

        node.apply(&remove("sre")).outcome.unwrap();
        let operations = node.partition.operations();
        assert!(operations.origins.is_empty() && operations.operator_expiries.is_empty());
    }
}
