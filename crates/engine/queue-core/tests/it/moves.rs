//! An account that moves between partitions responds like an account that never moved. Also tests restores
//! into other partitions.

use std::collections::BTreeMap;

use queue_core::{
    Command, EnqueueEntry, HostChange, OperatorChange, Partition, PlacementChange, QueueError, Quotas,
    RegroupError, TransferStep, regroup,
};
use types::{LogIndex, PartitionId, Slot, WallTime};

use crate::client::Client;
use crate::host::{Host, WALL_MILLIS, account};
use crate::jobs::submission;
use crate::recovery::{begin_restore, upgraded};
use crate::runner::restored;
use queue_model::rng::Rng;

const SEEDS: u64 = 60;
const STEPS: u32 = 300;
/// Origins of the state clocks. The origins differ by whole seconds, because tasks and rate windows round to
/// seconds.
const ORIGINS: [u64; 3] = [5_000_000_000, 1_000_000_000, 9_000_000_000];

/// An account that stays alone in one partition, and a twin that moves among other accounts in three
/// partitions.
struct Run {
    seed: u64,
    rng: Rng,
    still: (Host, Client),
    hosts: Vec<Host>,
    neighbours: Vec<Client>,
    client: Client,
    home: usize,
    epoch: u64,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut still = Host::new(0, 3_000_000_000);
        let twin = Client::new(&mut still, account(1), seed);

        let mut hosts: Vec<_> = (0..)
            .zip(ORIGINS)
            .map(|(space, origin)| Host::new(space, origin))
            .collect();
        if !seed.is_multiple_of(3) {
            for host in hosts.iter_mut().chain([&mut still]) {
                host.apply(&Command::RaiseLevel {
                    level: queue_core::LEVEL,
                });
            }
        }

        // A move has to cope with a source whose log is much longer than the target's.
        hosts[0].index += 1_000_000;

        let mut neighbours = Vec::new();
        for (number, host) in (10..).zip(&mut hosts) {
            let neighbour = Client::new(host, account(number), seed ^ (number << 32));
            if seed.is_multiple_of(2) {
                fill(host, &neighbour);
            }
            neighbours.push(neighbour);
        }

        Self {
            seed,
            rng: Rng::new(!seed),
            still: (still, twin),
            client: Client::new(&mut hosts[0], account(1), seed),
            hosts,
            neighbours,
            home: 0,
            epoch: 0,
        }
    }

    /// Advances the clock, and lets every client make a call.
    fn step(&mut self) {
        let millis = self
            .rng
            .weighted(&[(40, 0), (40, 700), (18, 4_100), (2, 120_000)]);
        self.tick(millis);

        for (host, neighbour) in self.hosts.iter_mut().zip(&mut self.neighbours) {
            neighbour.act(host);
        }

        let expected = self.still.1.act(&mut self.still.0);
        assert_eq!(
            self.client.act(&mut self.hosts[self.home]),
            expected,
            "seed {}",
            self.seed
        );
    }

    fn tick(&mut self, millis: u64) {
        for host in self.hosts.iter_mut().chain([&mut self.still.0]) {
            host.now += millis;
            host.apply(&Command::Tick);
        }
    }

    fn compare(&mut self) {
        self.tick(0);
        let seen = self.client.look(&self.hosts[self.home]);
        let expected = self.still.1.look(&self.still.0);
        for (seen, expected) in seen.iter().zip(&expected) {
            assert_eq!(seen, expected, "seed {}", self.seed);
        }
        assert_eq!(seen.len(), expected.len(), "seed {}", self.seed);
    }

    /// Applies steps of a move. At random, a step is repeated or followed by a restart.
    fn take(&mut self, host: usize, steps: Vec<TransferStep>) {
        for step in steps {
            for _ in 0..=u8::from(self.rng.percent(10)) {
                let taken = self.hosts[host].step(self.client.account, self.epoch, step.clone());
                assert_eq!(taken, Ok(()), "seed {}, {step:?}", self.seed);
            }
            if self.rng.percent(10) {
                self.hosts[host].restart();
            }
        }
    }

    /// Copies the account while the clients keep calling, and then switches or cancels.
    fn move_account(&mut self) {
        let from = self.home;
        let to = (self.home + 1 + self.rng.index(2)) % 3;
        let account = self.client.account;
        self.epoch += 1;

        self.take(to, vec![TransferStep::Begin]);
        self.take(to, self.hosts[from].content_steps(account));
        (0..self.rng.below(6)).for_each(|_| self.step());

        if self.rng.percent(30) {
            // After a purge, the source is frozen with unreclaimed messages and jobs.
            let purge = self.client.purge(&self.hosts[from]);
            let same = self.still.1.purge(&self.still.0);
            self.tick(0);
            assert_eq!(self.hosts[from].ask(&purge), self.still.0.ask(&same));
        }

        self.take(from, vec![TransferStep::Freeze]);
        let create = self.client.create("other");
        self.take(to, self.hosts[from].content_steps(account));
        self.take(to, self.hosts[from].state_steps(account));
        self.hosts[to].check();

        for host in [from, to] {
            assert_eq!(self.hosts[host].ask(&create), Err(QueueError::Elsewhere));
        }

        let (home, spare) = if self.rng.percent(80) {
            (to, from)
        } else {
            (from, to)
        };
        self.home = home;
        self.epoch += 1;
        self.take(home, vec![TransferStep::Open]);
        self.take(spare, vec![TransferStep::Drop]);

        self.hosts[spare].check();
        self.compare();
    }

    /// Restores the account into another deployment, whose first account uses the same ids as the account in
    /// the backup.
    fn restore_account(&mut self) {
        self.tick(0);
        let mut target = upgraded(0, ORIGINS[self.rng.index(3)]);
        let account = self.client.account;

        // The twins respond identically only at the same feature level.
        let level = self.still.0.partition.level().max(target.partition.level());
        for host in [&mut self.still.0, &mut self.hosts[0], &mut target] {
            if level > host.partition.level() {
                host.apply(&Command::RaiseLevel { level });
            }
        }

        target.now = self.still.0.now;
        let mut neighbour = Client::new(&mut target, self.neighbours[0].account, self.rng.next());

        let (id, steps) = begin_restore(&self.hosts[0], &mut target, account);
        for step in steps {
            (0..5).for_each(|_| drop(neighbour.act(&mut target)));
            target.change(HostChange::Restore { account, id, step }).unwrap();
            if self.rng.percent(30) {
                target.restart();
            }
        }

        self.hosts[0] = target;
        self.neighbours[0] = neighbour;
        self.client.forget_handles();
        self.still.1.forget_handles();

        self.compare();
    }
}

#[test]
fn a_restored_account_answers_like_one_that_was_never_lost() {
    for seed in 0..SEEDS / 2 {
        let mut run = Run::new(seed);
        for _ in 0..4 {
            (0..STEPS / 4).for_each(|_| run.step());
            run.hosts[0].check();

            let host = &run.hosts[0];
            let mut by_id = BTreeMap::new();
            let state = host.partition.snapshot();
            for (slot, content) in &host.contents {
                let known = by_id.entry(state.content(*slot).unwrap().0).or_insert(content);
                assert_eq!(*known, content, "seed {seed}: two contents have one id");
            }

            run.restore_account();
        }
    }
}

/// Submits more jobs for a neighbour than one entry reclaims, so that purged data remains for a while.
fn fill(host: &mut Host, neighbour: &Client) {
    host.ask(&neighbour.create("full")).unwrap();
    let entry = |number: u32| -> EnqueueEntry {
        let mut entry = submission(0, 0);
        entry.job.as_mut().unwrap().spec.id = number.to_string().parse().unwrap();
        entry
    };
    let queue = neighbour.id(host, "full");
    let entries = (0..300).map(entry).collect();
    host.ask(&Command::Enqueue { queue, entries }).unwrap();
}

#[test]
fn an_account_that_moves_answers_like_one_that_never_moved() {
    let mut moved_lines = 0;
    for seed in 0..SEEDS {
        let mut run = Run::new(seed);

        for _ in 0..STEPS {
            run.step();
            if run.rng.percent(3) {
                run.move_account();
                moved_lines += run.client.look(&run.hosts[run.home]).len();
            }
        }

        run.compare();
        run.hosts.iter().for_each(Host::check);
    }

    assert!(
        moved_lines > 200 * SEEDS as usize,
        "only {moved_lines} things were moved"
    );
}

fn place(first: &mut Host, change: PlacementChange) {
    first.ask(&Command::Place(Box::new(change))).unwrap();
}

/// Returns a run whose first partition has a placement table. Each neighbour stays in its original partition,
/// and the first account is in partition 1.
fn placed_run(seed: u64) -> Run {
    let mut run = Run::new(seed);
    let known = 1;
    let tags = vec![7, 8];
    place(&mut run.hosts[0], PlacementChange::AddPartitions { known, tags });

    for (partition, number) in [(PartitionId(1), 11), (PartitionId(2), 12)] {
        place(&mut run.hosts[0], PlacementChange::Ready { partition, log: 1 });
        let account = account(number);
        let avoid = vec![PartitionId::FIRST];
        place(&mut run.hosts[0], PlacementChange::Place { account, avoid });
    }

    (0..100).for_each(|_| run.step());
    run.tick(0);

    let account = account(1);
    let to = PartitionId(1);
    place(&mut run.hosts[0], PlacementChange::StartMove { account, to });
    let [first, second, _] = &mut run.hosts[..] else {
        unreachable!()
    };
    first.copy_to(second, account, 1);
    place(first, PlacementChange::Switch { id: 1, epoch: 1 });

    // The source keeps its copy, which goes stale.
    second.step(account, 2, TransferStep::Open).unwrap();
    run.home = 1;

    (0..100).for_each(|_| run.step());
    run.tick(0);
    run
}

fn backup(run: &Run) -> BTreeMap<PartitionId, (LogIndex, Partition)> {
    let part = |host: &Host| (LogIndex(host.index), restored(&host.partition));
    (0..).map(PartitionId).zip(run.hosts.iter().map(part)).collect()
}

/// Returns a host at time `now` for a regrouped state, with each slot's content taken from the backup's
/// partitions.
pub(crate) fn with_contents(partition: Partition, last: LogIndex, sources: &[Host], now: u64) -> Host {
    let mut by_id = BTreeMap::new();
    for host in sources {
        let state = host.partition.snapshot();
        for (slot, content) in &host.contents {
            by_id.insert(state.content(*slot).unwrap().0, content.clone());
        }
    }

    let origin = partition.clock().as_millis() - now;
    let mut host = Host::of(partition, origin, last.0);
    host.now = now;

    for slot in (0..).map(Slot).take(host.partition.slots()) {
        let id = host.partition.payload(slot).unwrap().id;
        host.contents.insert(slot, by_id[&id].clone());
    }

    host.check();
    host
}

#[test]
fn a_backup_is_regrouped_into_any_number_of_partitions() {
    for (seed, count) in [(1, 0), (2, 1), (3, 3), (4, 5)] {
        let mut run = placed_run(seed);
        let tenant = account(1);
        let name = "first".into();
        let quotas = Quotas {
            queues_max: Some(50),
            ..Quotas::default()
        };
        for change in [
            OperatorChange::CreateTenant { tenant, name },
            OperatorChange::SetQuotas { tenant, quotas },
        ] {
            run.hosts[0].ask(&Command::Operate(Box::new(change))).unwrap();
        }

        let layout: Vec<_> = (1..=count).map(|tag: u32| (tag, u128::from(tag))).collect();
        let now = WallTime::from_millis(WALL_MILLIS + run.still.0.now);
        let (last, partitions) = regroup(backup(&run), &layout, None, now).unwrap();
        let host = |one| with_contents(one, last, &run.hosts, run.still.0.now);
        let mut hosts: Vec<_> = partitions.into_iter().map(host).collect();

        let table = hosts[0].partition.operations().placement.clone();
        assert_eq!((table.count(), hosts.len()), (layout.len() + 1, layout.len() + 1));
        assert!(table.moves.is_empty() && table.ids().all(|id| table.is_ready(id)));
        assert!(table.partitions.values().all(|entry| entry.id_space > 2));
        let used = hosts.iter().filter(|host| host.partition.queue_count() > 0);
        assert_eq!(used.count(), hosts.len().min(4), "accounts are spread");

        for (neighbour, before) in run.neighbours.iter().zip(&run.hosts) {
            let home = &hosts[table.home(neighbour.account).0 as usize];
            assert_eq!(neighbour.look(home), neighbour.look(before));
        }

        let home = hosts.swap_remove(table.home(tenant).0 as usize);
        assert_eq!(home.partition.queues_max(tenant), Some(50));

        run.hosts = vec![home];
        run.neighbours = Vec::new();
        run.home = 0;
        (0..100).for_each(|_| run.step());
        run.compare();
        run.hosts[0].check();
    }
}

#[test]
fn a_backup_that_lacks_an_account_is_refused() {
    let mut run = placed_run(1);
    let now = WallTime::default();
    let partition = PartitionId(1);

    let mut parts = backup(&run);
    parts.remove(&partition);
    assert_eq!(
        regroup(parts, &[], None, now).err(),
        Some(RegroupError::MissingPartition(partition))
    );

    let account = account(1);
    run.hosts[1].step(account, 9, TransferStep::Drop).unwrap();
    let missing = RegroupError::MissingAccount { account, partition };
    assert_eq!(regroup(backup(&run), &[], None, now).err(), Some(missing));
}

#[test]
fn a_state_that_was_never_partitioned_is_restored_as_it_is() {
    let run = Run::new(1);
    let partition = &run.still.0.partition;
    let parts = BTreeMap::from([(PartitionId::FIRST, (LogIndex(99), restored(partition)))]);
    let (last, partitions) = regroup(parts, &[], None, WallTime::default()).unwrap();
    assert_eq!(
        (last, partitions[0].state_hash()),
        (LogIndex(99), partition.state_hash())
    );
}
