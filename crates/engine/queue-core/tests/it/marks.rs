//! The steps of a move on one partition: the steps that each state accepts, the requests served meanwhile,
//! and the resulting state.

use std::sync::Arc;

use queue_core::{
    Command, Delivery, EnqueueEntry, Entry, EntryEncoder, HostChange, MarkState, Outcome, Partition,
    PayloadId, PlacementChange, PlacementError, QueueError, Quota, Quotas, TopicChange, TopicStep,
    TransferStep,
};
use types::{LogIndex, QueueId, Slot, Timestamp, WallTime};

use crate::client::Client;
use crate::fixture::fixture;
use crate::host::{Host, account};
use crate::jobs::submission;

/// Returns an entry of each kind of change, for the golden files.
pub(crate) fn examples() -> Vec<(&'static str, Command)> {
    let account = account(1);
    let clock = Timestamp::from_millis(5_000);
    let transfer = |step| HostChange::Transfer {
        account,
        epoch: 9,
        step,
    };
    let offset = 512;
    let bytes = Arc::from(*b"piece");

    let changes = [
        ("host-found", HostChange::Found { id_space: 3, clock }),
        (
            "host-quotas",
            HostChange::Quotas {
                account,
                quotas: limit(4),
            },
        ),
        ("host-begin", transfer(TransferStep::Begin)),
        ("host-contents", transfer(two_contents())),
        ("host-state", transfer(TransferStep::State { offset, bytes })),
        ("host-adopt", transfer(TransferStep::Adopt { bytes: 517 })),
        ("host-freeze", transfer(TransferStep::Freeze)),
        ("host-open", transfer(TransferStep::Open)),
        ("host-drop", transfer(TransferStep::Drop)),
        ("host-open-copy", transfer(TransferStep::OpenCopy { since: 8 })),
    ];
    changes
        .map(|(name, change)| (name, Command::Host(Box::new(change))))
        .into()
}

/// Returns a state with an account that was adopted, one that has left and one that is arriving, for the golden file.
pub(crate) fn partition() -> Partition {
    let (mut source, mut target, client) = pair();
    send(&mut source, &client, 2, true);
    source.move_to(&mut target, client.account, 1);

    Client::new(&mut target, account(2), 0);
    target.step(account(2), 3, TransferStep::Drop).unwrap();

    let offset = 0;
    let bytes = Arc::from(*b"piece");
    for step in [
        TransferStep::Begin,
        two_contents(),
        TransferStep::State { offset, bytes },
    ] {
        target.step(account(3), 4, step).unwrap();
    }

    let account = client.account;
    let quotas = limit(4);
    target.change(HostChange::Quotas { account, quotas }).unwrap();
    target.partition
}

fn limit(messages: u64) -> Quotas {
    Quotas {
        messages_max: Some(messages),
        ..Quotas::default()
    }
}

fn two_contents() -> TransferStep {
    let index = LogIndex(77);
    let content = |ordinal, text: &str| (PayloadId { index, ordinal }, Arc::from(text.as_bytes()));
    TransferStep::Contents(vec![content(0, "one"), content((2 << 20) + 1, "another")])
}

/// Returns the first partition with an account, and an empty partition whose clock is behind.
fn pair() -> (Host, Host, Client) {
    let mut source = Host::new(0, 8_000_000);
    let client = Client::new(&mut source, account(1), 0);
    (source, Host::new(1, 2_000_000), client)
}

fn enqueue(queue: QueueId, count: u32, are_jobs: bool) -> Command {
    let entry = |number: u32| {
        let mut entry = submission(0, 0);
        entry.job.as_mut().unwrap().spec.id = number.to_string().parse().unwrap();
        let job = entry.job.take().filter(|_| are_jobs);
        EnqueueEntry { job, ..entry }
    };
    let entries = (0..count).map(entry).collect();
    Command::Enqueue { queue, entries }
}

fn send(host: &mut Host, client: &Client, count: u32, are_jobs: bool) -> QueueId {
    let queue = client.id(host, "work");
    host.ask(&enqueue(queue, count, are_jobs)).unwrap();
    queue
}

fn receive(host: &mut Host, queue: QueueId) -> Vec<Delivery> {
    let command = Command::Receive {
        queue,
        max: 10,
        visibility_timeout_seconds: Some(30),
        is_long_poll: false,
        attempt: None,
        name: 0,
        worker: None,
    };

    let Ok(Outcome::Received(taken)) = host.ask(&command) else {
        panic!("the receive was refused")
    };
    taken
}

fn state(host: &Host) -> Option<MarkState> {
    host.partition.marks().get(&account(1)).map(|mark| mark.state)
}

#[test]
fn each_transfer_step_is_accepted_only_in_its_states() {
    use MarkState::{Adopted, Arriving, Frozen, Gone, Serving};
    use PlacementError::{AlreadyServed, NotAdopted, Stale};

    let in_state = |wanted: MarkState| {
        let (mut source, mut target, client) = pair();
        source.copy_to(&mut target, client.account, 4);
        let (mut host, step) = match wanted {
            Serving => (target, TransferStep::Open),
            Frozen => (source, TransferStep::Freeze),
            Arriving => (Host::new(2, 0), TransferStep::Begin),
            Adopted => (target, TransferStep::Adopt { bytes: 0 }),
            Gone => (source, TransferStep::Drop),
            MarkState::Restoring { .. } => unreachable!("no move leads there"),
        };
        host.step(client.account, 4, step).unwrap();
        host
    };
    let no = Err(NotAdopted);
    // From Serving, Frozen, Arriving, Adopted and Gone, all at epoch 4.
    let table = [
        (
            TransferStep::Begin,
            4,
            [Err(Stale), Err(Stale), Ok(Arriving), Ok(Adopted), Err(Stale)],
        ),
        (
            TransferStep::Begin,
            5,
            [
                Err(AlreadyServed),
                Err(AlreadyServed),
                Ok(Arriving),
                Ok(Arriving),
                Ok(Arriving),
            ],
        ),
        (two_contents(), 4, [no, no, Ok(Arriving), Ok(Adopted), no]),
        (two_contents(), 5, [no; 5]),
        (TransferStep::Freeze, 4, [Ok(Frozen), Ok(Frozen), no, no, no]),
        (
            TransferStep::Open,
            5,
            [Ok(Serving), Ok(Serving), no, Ok(Serving), no],
        ),
        (
            TransferStep::OpenCopy { since: 4 },
            6,
            [Ok(Serving), Ok(Serving), no, Ok(Serving), no],
        ),
        (TransferStep::OpenCopy { since: 5 }, 6, [no; 5]),
        (TransferStep::Drop, 5, [Ok(Gone); 5]),
        (TransferStep::Drop, 3, [Err(Stale); 5]),
        (TransferStep::Open, 3, [Err(Stale); 5]),
    ];

    for (step, epoch, results) in table {
        for (before, expected) in [Serving, Frozen, Arriving, Adopted, Gone]
            .into_iter()
            .zip(results)
        {
            let mut host = in_state(before);
            let taken = host.step(account(1), epoch, step.clone());
            assert_eq!(
                taken,
                expected.map(drop).map_err(QueueError::from),
                "{step:?} at {epoch} on {before:?}"
            );

            let after = expected.unwrap_or(before);
            assert_eq!(state(&host), Some(after), "{step:?} at {epoch} on {before:?}");
            assert_eq!(host.partition.serves(account(1)), after == Serving);
            host.restart();
        }
    }
}

#[test]
fn a_target_that_has_lost_the_whole_move_does_not_open() {
    let (_, mut target, client) = pair();
    let refused = target.step(client.account, 2, TransferStep::Open);
    assert_eq!(
        (refused, state(&target)),
        (Err(PlacementError::NotAdopted.into()), None)
    );
}

#[test]
fn a_home_that_has_lost_an_account_can_serve_it_empty() {
    let (mut home, _, client) = pair();
    home.step(client.account, 1, TransferStep::Drop).unwrap();
    for step in [
        TransferStep::Begin,
        two_contents(),
        TransferStep::Adopt { bytes: 0 },
        TransferStep::Open,
    ] {
        home.step(client.account, 2, step).unwrap();
    }
    assert!(home.ask(&client.create("work")).is_ok() && home.contents.is_empty());
    home.restart();
}

#[test]
fn an_account_that_has_left_never_looks_like_a_missing_queue() {
    let (mut source, mut target, mut client) = pair();
    let queue = send(&mut source, &client, 1, false);
    let other = Client::new(&mut source, account(2), 0);
    let commands = [
        enqueue(queue, 1, false),
        client.create("new"),
        client.publish(&source),
    ];

    for step in [TransferStep::Freeze, TransferStep::Drop] {
        source.step(client.account, 1, step).unwrap();
        source.restart();
        for command in &commands {
            assert_eq!(source.ask(command), Err(QueueError::Elsewhere), "{command:?}");
        }
        send(&mut source, &other, 1, false);
    }

    assert_eq!(
        source
            .partition
            .deleted_queues(client.account, source.partition.clock()),
        (0, 0)
    );
    assert_eq!(
        target.ask(&enqueue(queue, 1, false)),
        Err(QueueError::NoSuchQueue)
    );
}

#[test]
fn a_damaged_copy_is_rejected_whole_and_can_be_fixed() {
    let (mut source, mut target, client) = pair();
    let queue = send(&mut source, &client, 3, true);
    let account = client.account;
    source.step(account, 1, TransferStep::Freeze).unwrap();
    target.step(account, 1, TransferStep::Begin).unwrap();

    let mut pieces = source.state_steps(account);
    let adopt = pieces.pop().unwrap();
    let TransferStep::State { offset, bytes } = &pieces[1] else {
        unreachable!()
    };
    let flipped = TransferStep::State {
        offset: *offset,
        bytes: bytes.iter().map(|byte| byte ^ 1).collect(),
    };
    let contents = source.content_steps(account).remove(0);

    // The copy first lacks pieces, then lacks the contents, and then has a corrupt piece.
    for steps in [
        vec![pieces[2].clone(), two_contents()],
        pieces.clone(),
        vec![contents, flipped],
    ] {
        steps
            .into_iter()
            .for_each(|step| target.step(account, 1, step).unwrap());
        assert_eq!(
            target.step(account, 1, adopt.clone()),
            Err(PlacementError::Damaged.into())
        );
        assert_eq!(target.partition.queue_count(), 0);
        target.restart();
    }

    assert_eq!(target.partition.staged_account(Slot(0)), Some(account));
    assert!(target.partition.payload(Slot(0)).is_some() && target.partition.held_by_all().memory > 0);

    for step in [pieces[1].clone(), adopt, TransferStep::Open] {
        target.step(account, 1, step).unwrap();
    }
    assert_eq!((receive(&mut target, queue).len(), target.contents.len()), (3, 3));
    target.check();
}

#[test]
fn deleted_messages_do_not_return_when_an_account_moves_back() {
    let (mut source, mut target, client) = pair();
    let queue = send(&mut source, &client, 6_000, true);
    source.move_to(&mut target, client.account, 1);

    for delivery in receive(&mut target, queue) {
        let handles = vec![delivery.handle];
        target.ask(&Command::Delete { queue, handles }).unwrap();
    }

    target.move_to(&mut source, client.account, 3);
    assert!(!source.partition.has_garbage() && target.partition.has_garbage());

    source.restart();
    assert_eq!(source.partition.usage(client.account).messages, 5_990);
    assert_eq!(receive(&mut source, queue)[0].handle.sequence.0, 11);

    while target.partition.has_garbage() {
        target.apply(&Command::Tick);
    }
    assert!(target.contents.is_empty());
    assert_eq!(target.partition.held_by_all().bytes, 0);
}

#[test]
fn a_lease_is_paused_while_its_account_moves() {
    let (mut source, mut target, client) = pair();
    let queue = send(&mut source, &client, 1, false);
    let handle = receive(&mut source, queue)[0].handle;
    source.now = 10_000;
    target.now = 500_000;
    source.move_to(&mut target, client.account, 1);
    let left = target
        .partition
        .lease_end(&handle)
        .unwrap()
        .since(target.partition.clock());
    assert_eq!(left.as_millis(), 20_001);
}

#[test]
fn each_partition_has_its_own_id_space() {
    let mut host = Host::new(3, 0);
    let client = Client::new(&mut host, account(1), 0);

    let queue = send(&mut host, &client, 2, false);
    assert_eq!(queue, QueueId((3 << 40) + 2));
    let id = receive(&mut host, queue)[1].payload;
    assert_eq!(
        (id.ordinal, id.sequence()),
        ((3 << 20) + 1, (id.index.0 << 20) + 1)
    );

    let found = |id_space| HostChange::Found {
        id_space,
        clock: Timestamp::from_millis(9_000),
    };
    assert_eq!(host.change(found(3)), Ok(()));
    assert_eq!(host.change(found(4)), Err(PlacementError::Changed.into()));
    assert_eq!(host.partition.clock(), Timestamp::ZERO);

    let mut new = Host::new(0, 0);
    new.step(account(1), 1, TransferStep::Drop).unwrap();
    new.change(found(4)).unwrap();
    assert_eq!(new.partition.clock().as_millis(), 9_000);
}

#[test]
fn copied_quotas_bind_and_leave_with_their_account() {
    let (mut source, mut target, client) = pair();
    let queue = client.id(&source, "work");
    let account = client.account;
    let quotas = limit(1);
    let copy = HostChange::Quotas { account, quotas };

    assert_eq!(source.change(copy.clone()), Err(PlacementError::NotReady.into()));
    target.change(copy).unwrap();

    source.move_to(&mut target, account, 1);
    target.restart();
    let refused = target.ask(&enqueue(queue, 2, false));
    assert_eq!(refused, Err(QueueError::QuotaExceeded(Quota::Messages)));

    target.step(account, 3, TransferStep::Drop).unwrap();
    assert!(target.partition.operations().copied_quotas.is_empty());
}

#[test]
fn the_first_partition_keeps_the_signing_key_of_a_topic_elsewhere() {
    let (mut first, mut target, client) = pair();
    let known = 1;
    let tags = vec![5];
    first.apply(&Command::Place(Box::new(PlacementChange::AddPartitions {
        known,
        tags,
    })));
    first.move_to(&mut target, client.account, 1);

    let step = TopicStep::AddSigningKey {
        known: 0,
        key: Box::new([7_u8; 4]),
    };
    let add = Command::Topic(Box::new(TopicChange {
        key: client.topic(),
        step,
    }));
    assert_eq!(
        [first.ask(&add), first.ask(&add)],
        [Ok(Outcome::Done), Ok(Outcome::Done)]
    );

    first.restart();
    assert_eq!(first.partition.signing_keys().len(), 1);
}

#[test]
fn an_entry_records_the_positions_of_its_staged_contents() {
    let mut bytes = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut bytes, Timestamp::ZERO, WallTime::default());
    examples().iter().for_each(|(_, command)| encoder.push(command));
    let places = encoder.finish();
    assert_eq!(Entry::decode_with_places(&bytes).unwrap().1, places);
    let [one, another] = places[..] else {
        panic!("{places:?}")
    };
    assert!(bytes[one as usize..].starts_with(b"one") && bytes[another as usize..].starts_with(b"another"));
    assert!((0..bytes.len()).all(|length| Entry::decode(&bytes[..length]).is_err()));
}

#[test]
fn the_state_of_an_account_keeps_its_bytes() {
    let (mut source, _, mut client) = pair();
    let queue = send(&mut source, &client, 2, true);
    receive(&mut source, queue);
    let publish = client.publish(&source);
    source.ask(&publish).unwrap();
    source.step(client.account, 1, TransferStep::Freeze).unwrap();
    let bytes = source.partition.snapshot().write_account(client.account);
    assert_eq!(bytes, fixture("account-1.hex", &bytes));
}
