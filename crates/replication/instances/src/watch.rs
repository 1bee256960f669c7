//! The main loop of an instance. About four times a second, the loop polls the other instances, maintains each log, and
//! follows the plan (the assignment of partitions to instances).

use std::collections::BTreeMap;
use std::time::Duration;

use broker::Broker;
use bytes::Bytes;
use journal_redis::{Mode, Neighbours, Problem};
use tokio::task::{JoinHandle, block_in_place};
use tokio::time::{Instant, sleep_until};
use tracing::{debug, error, info, warn};
use types::{PartitionId, Term};

use crate::agreement::first_difference;
use crate::instance::Instance;
use crate::local_partition::LocalPartition;
use crate::others::OtherInstance;
use crate::planner::{Fitness, Planner, View};
use crate::report::{HeldPartition, Summary};

/// Interval at which the other instances' summaries are requested.
const SURVEY_EVERY: Duration = Duration::from_millis(250);
/// Minimum interval between the snapshots that an owner writes for an instance that cannot read the log.
const HELP_EVERY: Duration = Duration::from_secs(30);
/// Interval at which each log is told the number and size of the other logs that share its shard's memory.
const NEIGHBOURS_EVERY: Duration = Duration::from_secs(2);
/// Time for which cached access keys stay valid while this instance cannot follow the first partition. A key may have
/// been revoked meanwhile.
const KEYS_VALID_FOR: Duration = Duration::from_secs(600);

pub(crate) struct Watch {
    instance: Instance,
    broker: Broker,
    planner: Planner,
    handover: Option<JoinHandle<()>>,
    /// The partitions whose logs this instance cannot follow, although it reaches their owners.
    cut_off: Vec<PartitionId>,
    /// Time at which this instance was last following the first partition, and so had current access keys.
    keys_read: Instant,
    are_keys_stale: bool,
    neighbours_due: Instant,
}

impl Watch {
    pub(crate) fn new(instance: Instance, broker: Broker) -> Self {
        let inner = &instance.0;
        let now = Instant::now();
        // Reassign a silent instance's partitions only after one lease duration. By then its standbys have taken over,
        // so loading states does not delay the takeover.
        let planner = Planner::new(instance.id(), inner.settings.standbys, inner.options.ttl);
        Self {
            instance,
            broker,
            planner,
            handover: None,
            cut_off: Vec::new(),
            keys_read: now,
            are_keys_stale: false,
            neighbours_due: now,
        }
    }

    /// Runs the loop. Never returns.
    pub(crate) async fn run(mut self) {
        loop {
            self.instance.survey(None).await;

            let partitions = self.broker.placement().next_id().0;
            let others = self.instance.0.others.all();
            for local in self.instance.local_partitions() {
                self.check_agreement(&local, &others);
                self.maintain_log(&local, &others);
                self.leave_if_locked(&local, &others);
            }

            self.find_cut_off();
            self.age_keys();
            if partitions > 1 || self.instance.local_partitions().len() > 1 {
                self.follow_plan(&others, partitions);
                self.count_neighbours();
            }

            sleep_until(Instant::now() + SURVEY_EVERY).await;
        }
    }

    /// Reloads a partition if its state differs from the other instances' state, and halts this instance if that
    /// happens again.
    fn check_agreement(&self, local: &LocalPartition, others: &[OtherInstance]) {
        let reports = others
            .iter()
            .filter_map(|other| other.fresh()?.report(local.partition));
        let others: Vec<_> = reports
            .map(|report| (&report.hashes, report.clock.is_some()))
            .collect();

        let mut own = local.hashes.lock();
        let Some(index) = first_difference(&own, &others) else {
            return;
        };
        own.clear();
        drop(own);

        let partition = self.broker.is_partitioned().then_some(local.partition.0);
        if !local.differs_again() {
            error!(
                partition,
                index,
                "the state of this instance differs from that of the others: reading it from Redis again"
            );
            return local.log.reload();
        }

        let reason = self.instance.0.halted.get_or_init(|| {
            format!("the state of this instance differs from that of the others again, at entry {index}: check its binary and its memory, then restart it")
        });
        error!(partition, reason, "this instance has halted");
        self.instance
            .local_partitions()
            .iter()
            .for_each(|local| local.log.halt());
    }

    fn maintain_log(&self, local: &LocalPartition, others: &[OtherInstance]) {
        let status = local.log.status();
        let mut reports = others
            .iter()
            .filter_map(|other| other.fresh()?.report(local.partition));

        let may_help = local.helped.lock().is_none_or(|at| at.elapsed() >= HELP_EVERY);
        if status.is_owner && may_help && reports.any(|report| report.has_lost) {
            let partition = self.broker.is_partitioned().then_some(local.partition.0);
            warn!(
                partition,
                "another instance cannot read the log in Redis: writing a new snapshot"
            );
            local.log.request_snapshot();
            *local.helped.lock() = Some(Instant::now());
        }

        if status.marker.is_some_and(|marker| local.is_note_due(marker)) {
            block_in_place(|| local.note());
        }

        // Accept a loss automatically only without replicas. With replicas, the missing entries may just be on the
        // other side of a network split.
        if self.instance.0.settings.is_dev
            && status
                .server
                .as_ref()
                .is_some_and(|server| server.promotable == 0)
            && matches!(status.problem, Some(Problem::Lost(_)))
            && let Err(error) = block_in_place(|| self.instance.accept_loss_of(local.partition))
        {
            debug!(%error, "the loss was not accepted here");
        }
    }

    /// Gives up ownership of a log if this instance cannot decrypt the data keys and another instance can take over.
    fn leave_if_locked(&self, local: &LocalPartition, others: &[OtherInstance]) {
        let mut reports = others
            .iter()
            .filter_map(|other| other.fresh()?.report(local.partition));
        if self.broker.lacks_data_keys()
            && local.log.status().is_owner
            && reports.any(|report| report.is_candidate)
        {
            local.log.give_way();
        }
    }

    /// Makes the broker relay requests for the partitions that this instance cannot follow, if their owners are
    /// reachable.
    fn find_cut_off(&mut self) {
        let instance = &self.instance;
        // Without Redis, a development instance cannot know whether production has taken the log over.
        if instance.0.options.mode == Mode::Development {
            return;
        }

        let is_cut_off = |local: &LocalPartition| {
            let is_loaded = |broker: Broker| broker.status() != broker::Status::Recovering;
            // Require a caught-up owner: an owner that has also lost Redis keeps its lease for a moment.
            let writes = |_: &OtherInstance, holding: &HeldPartition| {
                if holding.is_caught_up { holding.term } else { None }
            };
            let owner = || instance.0.others.best(local.partition, writes);
            !local.log.has_recent_contact()
                && instance.broker_of(local.partition).is_some_and(is_loaded)
                && owner().is_some()
        };

        let now: Vec<_> = instance
            .local_partitions()
            .iter()
            .filter(|local| is_cut_off(local))
            .map(|local| local.partition)
            .collect();

        for partition in now.iter().filter(|partition| !self.cut_off.contains(partition)) {
            warn!(%partition, "this instance cannot follow the log in Redis: it passes requests to the owner");
            self.broker.set_cut_off(*partition, true);
        }
        for partition in self.cut_off.iter().filter(|partition| !now.contains(partition)) {
            info!(%partition, "this instance no longer passes requests to the owner for lack of Redis");
            self.broker.set_cut_off(*partition, false);
        }

        self.cut_off = now;
    }

    fn age_keys(&mut self) {
        if self.instance.log().has_recent_contact() {
            self.keys_read = Instant::now();
        }

        let are_stale = self.broker.is_partitioned() && self.keys_read.elapsed() >= KEYS_VALID_FOR;
        if std::mem::replace(&mut self.are_keys_stale, are_stale) != are_stale {
            self.broker.set_keys_stale(are_stale);
            if are_stale {
                error!(
                    "partition 0 has been away for 10 minutes, and keys may have been revoked since: this instance verifies no requests until it is back"
                );
            }
        }
    }

    fn follow_plan(&mut self, others: &[OtherInstance], partitions: u32) {
        let own = self.instance.summary();
        let summaries = others
            .iter()
            .map(|other| (other.registration.instance, other.is_silent(), other.recent()));

        let mut view = View {
            partitions,
            ..View::default()
        };
        let mut terms = BTreeMap::<PartitionId, Option<Term>>::new();
        for (id, is_silent, summary) in summaries.chain([(self.instance.id(), false, Some(&own))]) {
            let plan = summary.map_or_else(Bytes::new, |summary| summary.plan.clone());
            view.instances.insert(id, (fitness(is_silent, summary), plan));
            for (partition, holding) in summary.into_iter().flat_map(|summary| &summary.held) {
                if holding.term > terms.get(partition).copied().flatten() {
                    terms.insert(*partition, holding.term);
                    view.owners.insert(*partition, id);
                }
            }
        }

        self.planner.update(&view, Instant::now());
        *self.instance.0.plan.lock() = self.planner.encoded();
        self.instance.follow_plan(&self.broker, self.planner.plan());

        if self.handover.as_ref().is_none_or(JoinHandle::is_finished)
            && let Some((local, successor)) = self.instance.due_handover(self.planner.plan())
        {
            self.handover = Some(tokio::spawn(self.instance.clone().hand_over(local, successor)));
        }
    }

    /// Updates each log with the number and size of the other logs that share its shard's memory.
    fn count_neighbours(&mut self) {
        if Instant::now() < self.neighbours_due {
            return;
        }
        self.neighbours_due = Instant::now() + NEIGHBOURS_EVERY;

        let all = self.instance.partitions();
        for own in all.iter().filter(|own| own.is_held && own.shard.is_some()) {
            let mut neighbours = Neighbours::default();
            for other in all
                .iter()
                .filter(|other| other.shard == own.shard && other.id != own.id)
            {
                neighbours.logs += 1;
                neighbours.bytes += other.redis_bytes;
            }
            if let Some(log) = self.instance.log_of(own.id) {
                log.set_neighbours(neighbours);
            }
        }
    }
}

fn fitness(is_silent: bool, summary: Option<&Summary>) -> Fitness {
    match summary {
        _ if is_silent => Fitness::Silent,
        Some(summary) if summary.is_leaving => Fitness::Leaving,
        Some(summary) if summary.is_fit => Fitness::Fit(summary.first.is_candidate),
        Some(_) | None => Fitness::Unfit,
    }
}
