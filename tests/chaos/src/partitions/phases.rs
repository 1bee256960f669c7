//! The faults, one after another. Each is arranged so that `docs/operations/redis.md` promises no loss.
//!
//! A phase ends when its move has switched. The source is dropped seconds later, so that happens during the next fault.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::Random;
use serde_json::json;

use super::deployment::Deployment;
use crate::clients::ACCOUNTS;
use crate::redis::{WORK, check_logs};
use crate::{NODES, Plan, Shared};

/// How long clients work between two faults of the first round, and at most in later ones.
const CALM: Duration = Duration::from_millis(300);
const CALM_MILLIS_MAX: u64 = 3_000;
/// How long after the start of a move its fault comes at most, in later rounds.
const MOVE_MILLIS_MAX: u64 = 400;
const PARTITIONS_MAX: usize = 6;

type Phase = (&'static str, fn(&mut Run<'_>) -> Result<()>);

const ROUND: [Phase; 12] = [
    ("partition added", add_partition),
    ("links slow and cut", bad_links),
    ("account moved", |run| run.move_during(|_, _, _| Ok(()))),
    ("slots migrated", migrate_slots),
    ("source's owner killed in a move", |run| {
        run.move_during(|run, from, _| run.kill_owner(from))
    }),
    ("planned failover of partition 0", planned_failover),
    ("target's owner suspended in a move", |run| {
        run.move_during(|run, _, to| run.suspend_owner(to))
    }),
    ("move cancelled", cancel_move),
    ("target's primary killed in a move", |run| {
        run.move_during(|run, _, to| run.kill_primary(run.deployment.primary(to)?))
    }),
    ("owner stopped", stop_owner),
    ("owner and primary killed", kill_owner_and_primary),
    ("all instances killed in a move", |run| {
        run.move_during(|run, _, _| run.kill_all())
    }),
];

struct Run<'a> {
    deployment: &'a mut Deployment,
    shared: &'a Shared,
    random: Random,
    round: u32,
    /// The account that was chosen last. They take turns, so that one can be moved while the move of another ends.
    account: usize,
    moved: u64,
    failovers: u64,
    slots_migrated: u64,
}

/// Returns what must be in the history: work of every kind, and every fault.
pub(crate) fn required() -> Vec<(&'static str, u64)> {
    ROUND.into_iter().map(|(name, _)| (name, 1)).chain(WORK).collect()
}

/// Goes through the phases until the time is over, each at least once. Returns their effects.
pub(crate) fn run(
    deployment: &mut Deployment,
    shared: &Shared,
    plan: Plan,
) -> Result<Vec<(&'static str, u64)>> {
    let began = Instant::now();
    deployment.wait_until_all_work()?;
    deployment.settle()?;
    let mut run = Run {
        deployment,
        shared,
        random: Random::new(plan.seed),
        round: 0,
        account: 0,
        moved: 0,
        failovers: 0,
        slots_migrated: 0,
    };
    loop {
        for (place, phase) in ROUND.into_iter().enumerate() {
            if run.round > 0 && began.elapsed() >= plan.time {
                (0..ACCOUNTS).try_for_each(|account| run.deployment.wait_until_at_rest(account))?;
                return Ok(vec![
                    ("accounts moved", run.moved),
                    ("failovers of a shard", run.failovers),
                    ("slots migrated", run.slots_migrated),
                ]);
            }
            // The last phase starts all instances, so a run of one round ends with wrong dates too.
            if plan.is_half_over(began) && (run.round > 0 || place + 1 == ROUND.len()) {
                run.deployment.nodes.start_at_any_date()?;
            }
            run.play(phase)?;
        }
        run.round += 1;
        run.deployment.nodes.use_small_files(run.round % 3 != 1);
    }
}

impl Run<'_> {
    fn play(&mut self, (name, phase): Phase) -> Result<()> {
        let (began, shared) = (Instant::now(), self.shared);
        shared.fault(name, None, || {
            phase(self)?;
            self.deployment.settle()
        })?;
        check_logs(&self.deployment.nodes).context(name)?;
        eprintln!("    {name}: {:.1} s", began.elapsed().as_secs_f64());
        thread::sleep(CALM + self.later_millis(CALM_MILLIS_MAX));
        Ok(())
    }

    /// Returns no time in the first round, and one below `most` milliseconds later.
    fn later_millis(&mut self, most: u64) -> Duration {
        Duration::from_millis(self.random.below(most) * u64::from(self.round > 0))
    }

    /// Returns a number below `count` that is not `this`.
    fn another(&mut self, this: usize, count: usize) -> usize {
        (this + 1 + self.random.below(count as u64 - 1) as usize) % count
    }

    fn next_account(&mut self) -> usize {
        self.account = (self.account + 1) % ACCOUNTS;
        self.account
    }

    /// Returns a partition that clients work on.
    fn busy_partition(&mut self) -> Result<usize> {
        self.deployment.home(self.random.below(ACCOUNTS as u64) as usize)
    }

    /// Starts to move the next account. Returns the id of the move, its source and its target.
    fn start_move(&mut self) -> Result<(u64, usize, usize)> {
        let account = self.next_account();
        self.deployment.wait_until_at_rest(account)?;
        let (from, count) = (self.deployment.home(account)?, self.deployment.partitions()?);
        let to = self.another(from, count);
        let id = self.deployment.start_move(account, to)?;
        thread::sleep(self.later_millis(MOVE_MILLIS_MAX));
        Ok((id, from, to))
    }

    /// Moves an account in spite of a fault, which is given its source and its target.
    fn move_during(&mut self, fault: fn(&mut Run<'_>, usize, usize) -> Result<()>) -> Result<()> {
        let (id, from, to) = self.start_move()?;
        fault(self, from, to)?;
        let decided = self.deployment.wait_until_decided(id)?;
        ensure!(
            decided["state"] == "switched" || decided["state"] == "done",
            "the move was given up: {decided}"
        );
        self.moved += 1;
        Ok(())
    }

    fn kill_owner(&mut self, partition: usize) -> Result<()> {
        let owner = self.deployment.owner(partition)?;
        self.deployment.nodes.kill(owner)?;
        self.deployment.wait_until_served()?;
        self.deployment.nodes.restart(owner)
    }

    /// When it resumes, it goes on with steps that its successor has overtaken.
    fn suspend_owner(&mut self, partition: usize) -> Result<()> {
        let owner = self.deployment.owner(partition)?;
        self.deployment.nodes.suspend(owner)?;
        self.deployment.suspended = Some(owner);
        self.deployment.owner(partition)?;
        self.deployment.wait_until_served()?;
        self.deployment.suspended = None;
        self.deployment.nodes.resume(owner)
    }

    /// The primary comes back empty, as a replica of its successor.
    fn kill_primary(&mut self, primary: usize) -> Result<()> {
        self.deployment.cluster.nodes[primary].kill()?;
        // The cluster's own election begins only after its timeout.
        let command = self.round.is_multiple_of(2).then_some("CLUSTER FAILOVER FORCE");
        self.deployment.fail_over(primary, command)?;
        self.failovers += 1;
        self.deployment.wait_until_served()?;
        self.deployment.cluster.nodes[primary].restart()
    }

    /// Shows that the cluster alone has everything, after all the failovers and migrations.
    fn kill_all(&mut self) -> Result<()> {
        let nodes = &mut self.deployment.nodes;
        (0..NODES).try_for_each(|node| nodes.kill(node))?;
        (0..NODES).try_for_each(|node| nodes.restart_unready(node))?;
        (0..NODES).try_for_each(|node| nodes.is_back(node))
    }
}

fn add_partition(run: &mut Run<'_>) -> Result<()> {
    if run.deployment.partitions()? < PARTITIONS_MAX {
        run.deployment
            .nodes
            .server(run.round as usize % NODES)
            .add_partitions(1)?;
    }
    Ok(())
}

/// With the delay, a cut usually hits a relayed call in flight.
fn bad_links(run: &mut Run<'_>) -> Result<()> {
    let network = &run.shared.network;
    for _ in 0..3 {
        network.delay(Duration::from_millis(10));
        thread::sleep(CALM / 2);
        network.cut_all();
        network.heal();
        run.deployment.wait_until_served()?;
    }
    Ok(())
}

/// Moves the partitions of one shard to another, and back, so that every shard keeps its share.
fn migrate_slots(run: &mut Run<'_>) -> Result<()> {
    let partition = run.busy_partition()?;
    let (source, cluster) = (run.deployment.primary(partition)?, &run.deployment.cluster);
    let mut others = (1..cluster.nodes.len()).map(|step| (source + step) % cluster.nodes.len());
    let target = others
        .find(|node| cluster.is_primary(*node))
        .context("no other primary")?;
    let slots = run.deployment.slots(source)?;
    ensure!(!slots.is_empty(), "the shard of partition {partition} has no log");
    for (from, to) in [(source, target), (target, source)] {
        slots
            .iter()
            .try_for_each(|slot| cluster.migrate(*slot, from, to))?;
        run.deployment.wait_until_served()?;
    }
    run.slots_migrated += 2 * slots.len() as u64;
    Ok(())
}

fn planned_failover(run: &mut Run<'_>) -> Result<()> {
    run.failovers += 1;
    let primary = run.deployment.primary(0)?;
    run.deployment.fail_over(primary, Some("CLUSTER FAILOVER"))
}

/// The cancellation may come too late.
fn cancel_move(run: &mut Run<'_>) -> Result<()> {
    let (id, _, _) = run.start_move()?;
    let path = format!("/partitions/moves/{id}/cancel");
    let (status, answer) = run.deployment.operate("POST", &path, &json!({}))?;
    let decided = run.deployment.wait_until_decided(id)?;
    let is_cancelled = decided["state"] == "cancelling" || decided["state"] == "cancelled";
    ensure!(
        status == 503 || (status == 200) == is_cancelled,
        "{status} {answer}, and then {decided}"
    );
    run.moved += u64::from(!is_cancelled);
    Ok(())
}

fn stop_owner(run: &mut Run<'_>) -> Result<()> {
    let partition = run.busy_partition()?;
    let owner = run.deployment.owner(partition)?;
    run.deployment.nodes.stop(owner)?;
    run.deployment.wait_until_served()?;
    run.deployment.nodes.restart(owner)
}

fn kill_owner_and_primary(run: &mut Run<'_>) -> Result<()> {
    let partition = run.busy_partition()?;
    let (owner, primary) = (
        run.deployment.owner(partition)?,
        run.deployment.primary(partition)?,
    );
    run.deployment.nodes.kill(owner)?;
    // Writes do not wait for a replica that was silent for a second, so the primary lives a moment longer.
    let cluster = &run.deployment.cluster;
    cluster.nodes[cluster.partner(primary)].catch_up(&cluster.nodes[primary])?;
    run.kill_primary(primary)?;
    run.deployment.nodes.restart(owner)
}
