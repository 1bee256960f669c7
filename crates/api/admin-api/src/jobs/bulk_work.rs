//! Step-by-step execution of a bulk action on the jobs that were selected when the action started.

use std::collections::{BTreeMap, VecDeque};

use broker::{Broker, BrokerError};
use futures_util::future::join_all;
use job_core::{Action, Home, Pick, SkipReason};
use queue_core::{JobAnswer, JobCall, JobChange, QueueError};
use types::QueueKey;

use crate::operations::bulk::{BulkWork, Step, Tally};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::refused;
use crate::state::audit_log::AuditLog;

/// The remaining work of a bulk action on jobs.
///
/// No snapshot of the job table is held between steps, because a snapshot would keep every changed row in memory twice.
pub(crate) struct JobWork {
    pub(crate) action: Action,
    /// Whether the action is a replay that must skip child jobs whose parents no longer need them.
    pub(crate) skips_unwanted: bool,
    /// Whether the action is a replay that lets workflows depart from their recorded paths.
    pub(crate) accepts_path: bool,
    pub(crate) queues: BTreeMap<Home, QueueKey>,
    /// The jobs that remain to be processed, oldest first.
    pub(crate) picks: VecDeque<Pick>,
    /// Number of skipped jobs that no step has reported yet.
    pub(crate) skipped: u64,
    /// The requested cancellations and the reasons for skips, since the start.
    pub(crate) tally: Tally,
}

impl BulkWork for JobWork {
    async fn step(
        &mut self,
        _: &AuditLog,
        broker: &Broker,
        _: &Caller,
        max: usize,
    ) -> Result<Step, AdminAnswer> {
        let calls = self.next_calls(broker, max).await?;
        let sent: Vec<_> = calls
            .iter()
            .map(|(_, key, call)| broker.update_job(key.clone(), call.clone()))
            .collect();
        let answers = join_all(sent).await;

        let mut done = 0;
        let mut failure = None;
        for ((pick, key, call), answer) in calls.into_iter().zip(answers).rev() {
            match answer {
                Ok(JobAnswer {
                    refused: Some(refusal),
                    ..
                }) => self.skip(refusal.into()),
                Ok(JobAnswer { job: Some(job), .. }) if self.action.is_only_requested(&job) => {
                    self.tally.requested += 1
                }
                Ok(_) => done += 1,
                Err(BrokerError::Queue(QueueError::NoSuchJob | QueueError::NoSuchQueue)) => {
                    self.skip(SkipReason::Gone)
                }
                Err(BrokerError::Queue(QueueError::JobConflict)) => {
                    let reason = conflict_reason(broker, self.action, (pick, key, call)).await;
                    self.skip(reason);
                }
                // Retrying is safe even if the outcome is unknown, because each call applies only if the job is
                // unchanged.
                Err(error) => {
                    self.picks.push_front(pick);
                    failure = Some(error);
                }
            }
        }

        if let Some(error) = failure
            && done == 0
        {
            return Err(refused(&error));
        }

        Ok(Step {
            done,
            skipped: std::mem::take(&mut self.skipped),
            is_last: self.picks.is_empty(),
        })
    }

    fn tally(&self) -> Tally {
        self.tally.clone()
    }
}

/// Returns the reason for a call's conflict. A replay conflicts with an unchanged job only over the job's unique key.
async fn conflict_reason(
    broker: &Broker,
    action: Action,
    (pick, key, call): (Pick, QueueKey, JobCall),
) -> SkipReason {
    if action != Action::Replay {
        return SkipReason::Changed;
    }

    let job = broker.job(key, call.id).await.ok().and_then(|answer| answer.job);
    if job.is_some_and(|job| pick.is_of(&job)) {
        SkipReason::KeyTaken
    } else {
        SkipReason::Changed
    }
}

impl JobWork {
    fn skip(&mut self, reason: SkipReason) {
        self.skipped += 1;
        self.tally.skip(reason.name(), 1);
    }

    /// Takes up to `max` of the remaining jobs, and returns calls for them that can be applied in any order.
    async fn next_calls(
        &mut self,
        broker: &Broker,
        max: usize,
    ) -> Result<Vec<(Pick, QueueKey, JobCall)>, AdminAnswer> {
        let snapshot = broker.jobs_snapshot().await.map_err(|error| refused(&error))?;

        let mut calls = Vec::new();
        for _ in 0..max {
            let Some(pick) = self.picks.pop_front() else { break };
            let found = snapshot
                .picked(pick)
                .and_then(|row| Some((self.queues.get(&row.home)?.clone(), row.job)));
            let Some((key, job)) = found else {
                self.skip(SkipReason::Changed);
                continue;
            };
            if let Some(reason) = self.action.skip_reason(&job) {
                self.skip(reason);
                continue;
            }

            let stamp = job.stamp();
            let action = self.action;
            let step = if self.accepts_path {
                JobChange::ReplayAcceptingPath {
                    stamp: Some(stamp),
                    is_if_wanted: self.skips_unwanted,
                }
            } else if self.skips_unwanted {
                JobChange::ReplayIfWanted { stamp: Some(stamp) }
            } else {
                JobChange::IfUnchanged { stamp, action }
            };
            calls.push((
                pick,
                key.clone(),
                JobCall {
                    id: job.spec.id,
                    step,
                },
            ));

            // Replayed jobs must return to their message group in their original order, so end the step after a job of
            // a FIFO queue.
            if self.action == Action::Replay && key.name.is_fifo() {
                break;
            }
        }

        Ok(calls)
    }
}
