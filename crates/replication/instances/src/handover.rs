//! Handover of a partition's ownership lease to a chosen instance, either before a stop or to follow the plan (the
//! assignment of partitions to instances).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use journal_redis::Registration;
use partitions::Plan;
use tokio::time::{Instant, sleep_until};
use tracing::info;
use types::PartitionId;

use crate::instance::Instance;
use crate::local_partition::LocalPartition;
use crate::messages::{INVITE, request};
use crate::others::OtherInstance;
use crate::report::HeldPartition;

/// Maximum time that an owner waits for its successor to take the lease.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);
const HANDOVER_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Minimum interval between handover attempts for one partition, because each attempt delays the partition's requests.
const OFFER_EVERY: Duration = Duration::from_secs(5);
/// Maximum time that a stopping instance waits for other instances to load the partitions that only it holds.
const LOADING_TIMEOUT: Duration = Duration::from_secs(10);
const LOADING_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Instance {
    /// Finds a partition that this instance owns, but that the plan assigns to another instance that is ready to take
    /// over. Returns the partition and that instance.
    pub(crate) fn due_handover(&self, plan: &Plan) -> Option<(Arc<LocalPartition>, Registration)> {
        // Hand over the first partition last, because changes to accounts and keys are blocked during its handover.
        self.local_partitions().into_iter().rev().find_map(|local| {
            let planned = plan.assignments.get(&local.partition)?.owner;
            let is_recent = local.offered.lock().is_some_and(|at| at.elapsed() < OFFER_EVERY);
            if planned == self.id() || is_recent || !local.log.status().is_owner {
                return None;
            }

            let is_planned = |other: &OtherInstance, holding: &HeldPartition| {
                (other.registration.instance == planned && can_succeed(other, holding)).then_some(())
            };
            let successor = self.0.others.best(local.partition, is_planned)?;
            Some((local, successor))
        })
    }

    /// Invites the successor to take a partition. If the successor accepts, releases the lease and waits briefly for
    /// the takeover.
    pub(crate) async fn hand_over(self, local: Arc<LocalPartition>, successor: Registration) {
        *local.offered.lock() = Some(Instant::now());
        if self.invite(&local, &successor).await {
            local.log.give_way();
            await_successor(&local).await;
        }
    }

    async fn invite(&self, local: &LocalPartition, successor: &Registration) -> bool {
        let invitation = request(local.partition, INVITE, &[]);
        let is_accepted = self.0.others.ask(successor, invitation).await.is_some();
        if is_accepted {
            info!(partition = %local.partition, to = successor.name, "handing a partition over");
        }
        is_accepted
    }

    /// Hands over each log that another instance can take. From then on, this instance takes over a log only if no
    /// other instance does.
    pub async fn stop_leading(&self) {
        self.0.is_leaving.store(true, Ordering::Relaxed);
        if self.is_partitioned() {
            return Box::pin(self.leave_all()).await;
        }

        let was_owner = self.log().status().is_owner;
        if was_owner
            && !self
                .reports(PartitionId::FIRST)
                .await
                .iter()
                .any(|(_, report)| report.is_candidate)
        {
            return;
        }

        self.log().retire();
        if was_owner {
            await_successor(&self.0.first).await;
        }
    }

    async fn leave_all(&self) {
        let mut locals = self.local_partitions();
        let until = Instant::now() + LOADING_TIMEOUT;

        loop {
            self.survey(None).await;
            let kept = join_all(locals.into_iter().map(|local| self.leave(local))).await;
            locals = kept.into_iter().flatten().collect();

            let others = self.0.others.all();
            let has_successors = others
                .iter()
                .filter_map(OtherInstance::recent)
                .any(|summary| summary.is_fit);
            if locals.is_empty() || !has_successors || Instant::now() >= until {
                return;
            }

            sleep_until(Instant::now() + LOADING_POLL_INTERVAL).await;
        }
    }

    /// Gives up a partition's log, handing it over first if this instance is the owner. Returns the partition
    /// for a later retry if no successor is ready yet.
    async fn leave(&self, local: Arc<LocalPartition>) -> Option<Arc<LocalPartition>> {
        let is_owner = local.log.status().is_owner;
        if is_owner {
            let rank =
                |other: &OtherInstance, holding: &HeldPartition| can_succeed(other, holding).then_some(());
            let Some(successor) = self.0.others.best(local.partition, rank) else {
                return Some(local);
            };
            if !self.invite(&local, &successor).await {
                return Some(local);
            }
        }

        local.log.retire();
        if is_owner {
            await_successor(&local).await;
        }
        None
    }
}

fn can_succeed(other: &OtherInstance, holding: &HeldPartition) -> bool {
    other.fresh().is_some() && holding.is_caught_up && holding.report.is_candidate
}

async fn await_successor(local: &LocalPartition) {
    let until = Instant::now() + HANDOVER_TIMEOUT;
    while local.log.other_owner().is_none() && Instant::now() < until {
        sleep_until(Instant::now() + HANDOVER_POLL_INTERVAL).await;
    }
}
