//! The rules of the placement table.

use queue_core::{
    Command, ENDED_MOVES_MAX, MovePhase, Outcome, PARTITIONS_MAX, Partition, Placement, PlacementChange,
    PlacementError, QueueError, legacy,
};
use types::PartitionId;

use crate::client::Client;
use crate::host::{Host, account};

/// Returns an entry of each kind of change, for the golden files.
pub(crate) fn examples() -> Vec<(&'static str, Command)> {
    let id = 7;
    let epoch = 9;
    let account = account(1);
    let to = PartitionId(2);
    let copied_bytes = 100;
    let total_bytes = 1_000;
    let pause_millis = Some(250);

    let changes = [
        ("place-add", add(1, vec![3, 300])),
        ("place-ready", ready(2, u128::MAX - 1)),
        (
            "place-account",
            PlacementChange::Place {
                account,
                avoid: vec![to],
            },
        ),
        ("place-start", PlacementChange::StartMove { account, to }),
        ("place-attempt", PlacementChange::Attempt { id }),
        (
            "place-progress",
            PlacementChange::Progress {
                id,
                epoch,
                copied_bytes,
                total_bytes,
            },
        ),
        ("place-switch", PlacementChange::Switch { id, epoch }),
        ("place-cancel", cancel(id)),
        ("place-revert", revert(id, epoch)),
        (
            "place-finish",
            PlacementChange::Finish {
                id,
                epoch,
                pause_millis,
            },
        ),
        ("place-recover", recover(id, 2, epoch)),
    ];
    changes
        .map(|(name, change)| (name, Command::Place(Box::new(change))))
        .into()
}

fn add(known: u32, tags: Vec<u32>) -> PlacementChange {
    PlacementChange::AddPartitions { known, tags }
}

fn ready(partition: u32, log: u128) -> PlacementChange {
    let partition = PartitionId(partition);
    PlacementChange::Ready { partition, log }
}

fn start(number: u64, to: u32) -> PlacementChange {
    let account = account(number);
    let to = PartitionId(to);
    PlacementChange::StartMove { account, to }
}

fn cancel(id: u64) -> PlacementChange {
    let reason = Some("full".into());
    PlacementChange::Cancel { id, reason }
}

fn revert(id: u64, epoch: u64) -> PlacementChange {
    let reason = "lost".into();
    PlacementChange::Revert { id, epoch, reason }
}

fn finish(id: u64, epoch: u64) -> PlacementChange {
    let pause_millis = Some(5);
    PlacementChange::Finish {
        id,
        epoch,
        pause_millis,
    }
}

fn recover(known: u64, home: u32, epoch: u64) -> PlacementChange {
    let account = account(1);
    let home = PartitionId(home);
    PlacementChange::Recover {
        account,
        known,
        home,
        epoch,
    }
}

impl Host {
    /// Applies a change, and returns the number in the outcome, or 0. A rejected change must leave the state
    /// unchanged.
    pub(crate) fn place(&mut self, change: PlacementChange) -> Result<u64, PlacementError> {
        let before = self.table().clone();
        match self.ask(&Command::Place(Box::new(change))) {
            Ok(Outcome::Done) => Ok(0),
            Ok(Outcome::Moved(number)) => Ok(number),
            Err(QueueError::Placement(error)) => {
                assert_eq!(*self.table(), before);
                Err(error)
            }
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn table(&self) -> &Placement {
        &self.partition.operations().placement
    }

    fn home_of(&mut self, number: u64, avoid: &[u32]) -> u64 {
        let account = account(number);
        let avoid = avoid.iter().copied().map(PartitionId).collect();
        self.place(PlacementChange::Place { account, avoid }).unwrap()
    }
}

/// Returns a first partition whose table lists three more partitions, two of which are ready.
fn first() -> Host {
    let mut first = Host::new(0, 1_000);
    for change in [add(1, vec![5, 6, 7]), ready(1, 11), ready(2, 22)] {
        first.place(change).unwrap();
    }
    first
}

/// Returns a state with a table, for the golden file.
pub(crate) fn partition() -> Partition {
    let mut first = first();
    for change in [start(1, 1), cancel(1), finish(1, 2), start(1, 2)] {
        first.place(change).unwrap();
    }
    first.partition
}

#[test]
fn the_table_needs_its_level_and_the_first_partition() {
    let command = Command::Place(Box::new(add(1, vec![5])));
    let mut old = Host::of(Partition::default(), 0, 0);
    old.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_11,
    });
    assert_eq!(old.ask(&command), Err(QueueError::LevelTooLow));
    assert_eq!(
        Host::new(1, 0).place(add(1, vec![5])),
        Err(PlacementError::NoSuchPartition)
    );
}

#[test]
fn partitions_are_added_once_and_under_new_tags() {
    let mut first = first();

    for refused in [
        add(1, vec![5, 6, 7]),
        add(4, vec![8, 5]),
        add(4, vec![8, 8]),
        add(4, vec![0]),
    ] {
        assert_eq!(first.place(refused), Err(PlacementError::Changed));
    }

    let tags = |count: usize| (100..).take(count).collect();
    let too_many = add(4, tags(PARTITIONS_MAX - 3));
    assert_eq!(first.place(too_many), Err(PlacementError::TooManyPartitions));
    first.place(add(4, tags(PARTITIONS_MAX - 4))).unwrap();

    first.place(ready(1, 99)).unwrap();
    assert_eq!(first.place(ready(5_000, 1)), Err(PlacementError::NoSuchPartition));

    first.restart();
    let table = first.table();
    let entry = first.table().partitions[&PartitionId(1)];
    assert_eq!((entry.tag, entry.id_space, entry.log), (5, 1, Some(11)));
    assert_eq!((table.count(), table.id_spaces), (PARTITIONS_MAX, 1_023));
}

#[test]
fn an_account_goes_to_the_ready_partition_with_the_fewest_and_stays() {
    let mut first = first();
    let old = Client::new(&mut first, account(1), 0);
    let homes = [2, 3, 4, 5, 2, 1].map(|number| first.home_of(number, &[]));
    assert_eq!(homes, [1, 2, 0, 1, 1, 0]);
    assert_eq!(first.home_of(6, &[2]), 0);
    assert_eq!(first.home_of(7, &[0, 1, 2]), 0);
    assert!(first.ask(&old.create("more")).is_ok());
    let mut placed = old;
    placed.account = account(2);
    assert_eq!(first.ask(&placed.create("more")), Err(QueueError::Elsewhere));
    first.check();
}

#[test]
fn a_move_needs_a_ready_target_and_no_running_move() {
    let mut first = first();
    assert_eq!(first.place(start(1, 4)), Err(PlacementError::NoSuchPartition));
    assert_eq!(first.place(start(1, 3)), Err(PlacementError::NotReady));
    assert_eq!(first.place(start(1, 0)), Err(PlacementError::AlreadyThere));
    assert_eq!(first.place(start(1, 1)), Ok(1));
    assert_eq!(first.place(start(1, 2)), Err(PlacementError::MoveRunning));
    assert_eq!(first.home_of(1, &[0]), 0);
    assert_eq!(first.place(cancel(2)), Err(PlacementError::NoSuchMove));
}

#[test]
fn only_the_latest_attempt_of_a_move_can_switch_the_account() {
    let mut first = first();
    let id = first.place(start(1, 1)).unwrap();
    let [old, epoch] = [(); 2].map(|()| first.place(PlacementChange::Attempt { id }).unwrap());

    let progress = |epoch| PlacementChange::Progress {
        id,
        epoch,
        copied_bytes: 1,
        total_bytes: 2,
    };
    for late in [
        progress(old),
        PlacementChange::Switch { id, epoch: old },
        finish(id, epoch),
        revert(id, epoch),
    ] {
        assert_eq!(first.place(late), Err(PlacementError::Changed));
    }

    first.place(progress(epoch)).unwrap();
    let switched = first.place(PlacementChange::Switch { id, epoch }).unwrap();
    assert!(id < old && old < epoch && epoch < switched);
    assert_eq!(first.table().moves[&id].copy_epoch, epoch);
    assert_eq!(first.table().home(account(1)), PartitionId(1));
    assert!(!first.partition.serves(account(1)));

    assert_eq!(first.place(cancel(id)), Err(PlacementError::TooLate));
    for late in [PlacementChange::Attempt { id }, finish(id, epoch)] {
        assert_eq!(first.place(late), Err(PlacementError::Changed));
    }

    assert_eq!([(); 2].map(|()| first.place(finish(id, switched))), [Ok(0); 2]);
    first.restart();

    let done = &first.table().moves[&id];
    assert_eq!(
        (done.phase, done.copied_bytes, done.pause_millis),
        (MovePhase::Done, 1, Some(5))
    );
    assert_eq!(first.table().running_move(account(1)), None);
}

#[test]
fn a_cancelled_or_reverted_move_leaves_the_account_at_its_source() {
    let mut first = first();

    for is_switched in [false, true] {
        let id = first.place(start(1, 1)).unwrap();
        let epoch = if is_switched {
            let switched = first.place(PlacementChange::Switch { id, epoch: id }).unwrap();
            first.place(revert(id, switched)).unwrap()
        } else {
            first.place(cancel(id)).unwrap()
        };

        assert_eq!(first.place(cancel(id)), Ok(0));
        assert_eq!(
            first.place(PlacementChange::Switch { id, epoch }),
            Err(PlacementError::Changed)
        );
        first.check();

        first.place(finish(id, epoch)).unwrap();
        let ended = &first.table().moves[&id];
        let reason = if is_switched { "lost" } else { "full" };
        assert_eq!(
            (ended.phase, ended.reason.as_deref()),
            (MovePhase::Cancelled, Some(reason))
        );
        assert!(first.partition.serves(account(1)));
    }
}

#[test]
fn a_table_that_is_behind_follows_the_marks() {
    let mut first = first();
    let running = |first: &mut Host| {
        first.check();
        let one = first.table().running_move(account(1))?;
        Some((one.from.0, one.to.0, one.phase, one.epoch))
    };
    assert_eq!(first.place(recover(1, 1, 20)), Err(PlacementError::Changed));
    assert_eq!(first.place(recover(0, 1, u64::MAX)), Err(PlacementError::Changed));
    assert_eq!(
        first.place(recover(0, 3, 20)),
        Err(PlacementError::NoSuchPartition)
    );

    first.place(recover(0, 0, 20)).unwrap();
    assert_eq!((first.table().epoch, running(&mut first)), (21, None));
    let id = first.place(start(1, 1)).unwrap();
    first.place(recover(id, 0, 30)).unwrap();
    assert_eq!(running(&mut first), Some((0, 1, MovePhase::Copying, 32)));

    // The running move has really switched, regardless of its phase in the table.
    let cancelled = first.place(cancel(id)).unwrap();
    first.place(recover(cancelled, 1, 5)).unwrap();
    assert_eq!(running(&mut first), Some((0, 1, MovePhase::Switched, 35)));
    first.place(finish(id, 35)).unwrap();

    first.place(recover(35, 2, 50)).unwrap();
    assert_eq!(running(&mut first), Some((1, 2, MovePhase::Switched, 53)));
    assert_eq!(first.table().home(account(1)), PartitionId(2));
}

#[test]
fn the_oldest_ended_moves_are_forgotten() {
    let mut first = first();
    let mut kept = vec![first.place(start(2, 1)).unwrap()];
    for round in 0..ENDED_MOVES_MAX + 5 {
        let id = first.place(start(1, 1)).unwrap();
        let epoch = first.place(cancel(id)).unwrap();
        first.place(finish(id, epoch)).unwrap();
        kept.extend((round >= 5).then_some(id));
    }
    assert_eq!(first.table().moves.keys().copied().collect::<Vec<_>>(), kept);
}
