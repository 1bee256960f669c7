//! Data keys, resealed secrets and backup reports: rules and stored bytes.

use std::collections::BTreeSet;

use job_core::{Extras, Output};
use queue_core::codec::{Decoder, postcard, put_postcard};
use queue_core::{
    Command, DATA_KEYS_MAX, DataKey, DeploymentKeys, OperatorChange, OperatorRole, QueueError,
    ResealedSecret, SealChange, SealedSecret, Texts, TopicChange, TopicStep, legacy,
};
use types::{Slot, TopicKey, WallTime};

use crate::fixture::fixture;
use crate::node::Node;
use crate::runner::restored;
use queue_model::steps::key;

fn operate(change: OperatorChange) -> Command {
    Command::Operate(Box::new(change))
}

fn seal(change: SealChange) -> Command {
    operate(OperatorChange::Seal(change))
}

fn add(id: u32, generation: u32) -> Command {
    let sealed = [0xd1].into();
    seal(SealChange::AddDataKey {
        id,
        generation,
        sealed,
    })
}

fn foreign(id: u32, revision: u8) -> DataKey {
    DataKey {
        id,
        generation: 0,
        revision: revision.into(),
        created: WallTime::from_millis(77),
        sealed: [revision].into(),
    }
}

fn merge(keys: impl IntoIterator<Item = DataKey>) -> Command {
    seal(SealChange::MergeDataKeys(keys.into_iter().collect()))
}

fn reseal(old: u8, new: u8) -> Command {
    let tenant = key(0).tenant;
    let id = "K".into();
    let secrets = [SealedSecret::AccessKey { tenant, id }, SealedSecret::SigningKey];
    let resealed = secrets.map(|secret| ResealedSecret {
        secret,
        old: [old].into(),
        new: [new].into(),
    });
    seal(SealChange::Reseal(resealed.into()))
}

/// Returns the commands that have golden files.
pub(crate) fn examples() -> [(&'static str, Command); 7] {
    let operator = OperatorChange::AddOperator {
        name: "nightly".into(),
        role: OperatorRole::Backup,
        reads_bodies: true,
        accounts: BTreeSet::new(),
        token_hash: [0xa7; 32],
    };
    let report = OperatorChange::ReportBackup { id: "b1".into() };

    [
        (
            "operate-use-seal-key",
            seal(SealChange::UseSealKey { id: [5; 8] }),
        ),
        ("operate-reseal", reseal(1, 2)),
        ("operate-add-data-key", add(0x0102_0304, 1)),
        ("operate-merge-data-keys", merge([foreign(9, 3)])),
        ("operate-encrypt", seal(SealChange::Encrypt { is_on: true })),
        ("operate-report-backup", operate(report)),
        ("operate-add-backup-operator", operate(operator)),
    ]
}

fn node_after(commands: impl IntoIterator<Item = Command>) -> Node {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_21,
    });
    for command in commands {
        node.apply(&command).outcome.unwrap();
    }
    node
}

fn sealing(node: &Node) -> &DeploymentKeys {
    &node.partition.operations().sealing
}

#[test]
fn every_command_is_rejected_below_its_feature_level() {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_15,
    });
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
    let partition = node_after(examples().map(|(_, command)| command)).partition;
    let mut bytes = Vec::new();
    partition.snapshot().write(&mut bytes).unwrap();
    assert_eq!(bytes, fixture("snapshot-5-sealing.hex", &bytes));
    assert_eq!(restored(&partition).operations(), partition.operations());
}

#[test]
fn an_encrypted_output_keeps_the_length_of_its_text() {
    let output = Some(Output {
        slot: Slot(2),
        bytes: 60,
        overhead_bytes: 53,
    });

    let mut bytes = Vec::new();
    put_postcard(
        &mut bytes,
        &Extras {
            output,
            ..Extras::default()
        },
    );
    assert_eq!(bytes, fixture("extras-encrypted-output.hex", &bytes));

    let read: Extras = postcard(&mut Decoder::new(&bytes)).unwrap();
    assert_eq!(read.output.map(Output::text_bytes), Some(7));
}

#[test]
fn the_first_key_of_the_latest_generation_encrypts() {
    assert_eq!(sealing(&node_after([merge([foreign(9, 0)])])).current(), None);
    let node = node_after([add(5, 1), add(6, 1), add(2, 2), add(7, 2), merge([foreign(9, 0)])]);
    assert!(sealing(&node).data_keys.keys().eq(&[2, 5, 9]));
    assert_eq!(sealing(&node).current().unwrap().id, 2);
}

#[test]
fn a_data_key_is_replaced_only_by_a_later_sealing_of_itself() {
    let mut node = node_after([1, 3, 2].map(|revision| merge([foreign(9, revision)])));
    assert_eq!(sealing(&node).data_keys[&9], foreign(9, 3));

    node.apply(&add(5, 1)).outcome.unwrap();
    let before = sealing(&node).clone();
    let many = (10..).take(DATA_KEYS_MAX - 1).map(|id| foreign(id, 0));

    for (command, refusal) in [
        (add(5, 2), QueueError::KeyExists),
        (merge([foreign(4, 0), foreign(5, 8)]), QueueError::KeyExists),
        (merge(many), QueueError::TooManyKeys),
    ] {
        assert_eq!(node.apply(&command).outcome, Err(refusal));
        assert_eq!(*sealing(&node), before);
    }
}

#[test]
fn a_secret_that_has_changed_is_not_sealed_anew() {
    let tenant = key(0).tenant;
    let topic = |step| {
        let key = TopicKey {
            tenant,
            name: "t".parse().unwrap(),
        };
        Command::Topic(Box::new(TopicChange { key, step }))
    };

    let node = node_after([
        operate(OperatorChange::CreateTenant {
            tenant,
            name: "acme".into(),
        }),
        operate(OperatorChange::AddKey {
            tenant,
            id: "K".into(),
            secret: [1].into(),
            scopes: Vec::new(),
            expires: None,
        }),
        topic(TopicStep::Create {
            seed: [0; 16],
            attributes: Texts::new(),
            tags: Texts::new(),
        }),
        topic(TopicStep::AddSigningKey {
            known: 0,
            key: [1].into(),
        }),
        reseal(1, 2),
        reseal(1, 3),
    ]);

    assert_eq!(
        *node.partition.operations().tenants[&tenant].keys["K"].secret,
        [2]
    );
    assert_eq!(*node.partition.signing_keys()[0], [2]);
}
