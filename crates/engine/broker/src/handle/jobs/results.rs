//! Job results: reporting a success with its output and follow-ups, waiting on any node for a job to end, and reading
//! the output.

use std::time::Duration;

use job_core::{Job, JobId, State};
use queue_core::entry::put_command;
use queue_core::{COMMAND_BYTES_MAX, Command, EncryptedHead, JobAnswer, QueueError, Success};
use tokio::time::Instant;
use types::{QueueId, QueueKey};

use crate::handle::broker::Broker;
use crate::handle::jobs::JobContent;
use crate::handle::route::{FORWARD_TIMEOUT, Retries, Route};
use crate::partition::PartitionHandle;
use crate::protocol::{
    BrokerError, ForwardError, JobWait, Leader, LocalRead, ReadRequest, Reply, Request, WaiterId,
};

impl Broker {
    /// Ends a job successfully, stores the output and submits the follow-up jobs, in one command.
    pub async fn succeed_job(&self, key: QueueKey, success: Success) -> Result<JobAnswer, BrokerError> {
        let contents = success.contents().count();
        let command = Command::Succeed {
            queue: QueueId(0),
            success: Box::new(success),
        };

        self.check_length(&key, &command, contents)?;
        let answer: Box<_> = self.write(key, |_| command).await?;
        Ok(*answer)
    }

    /// Rejects a command that is too long. `contents` is the number of contents in the command, each of which grows
    /// when encrypted.
    ///
    /// The owner checks the length too, but an oversized command could not even be forwarded to the owner over the link
    /// between nodes.
    pub(super) fn check_length(
        &self,
        key: &QueueKey,
        command: &Command,
        contents: usize,
    ) -> Result<(), QueueError> {
        if command.free_bytes() <= COMMAND_BYTES_MAX / 2 {
            return Ok(());
        }

        let overhead_bytes = if self.resources().keyring.encrypts() {
            contents * EncryptedHead::OVERHEAD_BYTES
        } else {
            0
        };

        let mut bytes = Vec::new();
        put_command(&mut bytes, command, Some(key));
        if bytes.len() + overhead_bytes > COMMAND_BYTES_MAX {
            let max_bytes = u32::try_from(COMMAND_BYTES_MAX).unwrap_or(u32::MAX);
            return Err(QueueError::MessageTooLong { max_bytes });
        }
        Ok(())
    }

    /// Returns the output of a job, or `None` if the job has no output or the output is damaged.
    pub async fn job_output(&self, key: QueueKey, id: JobId) -> Result<Option<JobContent>, BrokerError> {
        self.content_of_job(key.clone(), LocalRead::JobOutput(key, id))
            .await
    }

    /// Waits until a job has ended or is quarantined, and returns the job. If `wait` expires or this node starts
    /// draining, returns the job's current state.
    ///
    /// The wait continues across leader changes and account moves.
    pub async fn await_job(&self, key: QueueKey, id: JobId, wait: Duration) -> Result<Box<Job>, BrokerError> {
        let drain = &self.resources().drain;
        let until = Instant::now() + wait;
        let mut tries = Retries::begin();

        loop {
            drain.require_open()?;
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() || drain.is_begun() {
                return self.job(key, id).await?.job.ok_or(BrokerError::Unknown);
            }

            let wait = JobWait {
                waiter: WaiterId::NONE,
                key: key.clone(),
                id: id.clone(),
                wait: left,
            };

            let home = self.held_home(key.tenant)?;
            let reply = self.route_in(&home).await_job_at_leader(wait).await;
            let mut reply = reply.map_err(|error| home.explain(error))?;
            self.route_in(&home).await_keys_of(&mut reply).await;
            self.decrypt_texts(&mut reply)?;

            if let Reply::Job(answer) = reply {
                let job = answer.job.ok_or(BrokerError::Unknown)?;
                let is_over = job.has_ended() || job.state == State::Quarantined;
                // The job has not necessarily ended: a leader that is shutting down responds early, and the wait then
                // continues at the next leader.
                if is_over || Instant::now() >= until || drain.is_begun() {
                    return Ok(job);
                }
                tries.extend_deadline();
            } else if let Reply::NotLeader { wait_left } = reply {
                if wait_left.is_some() {
                    tries.extend_deadline();
                }
            } else if matches!(reply, Reply::Refused(QueueError::Elsewhere)) {
                self.follow_move(key.tenant, home.id(), &mut tries).await?;
                continue;
            } else {
                return Err(reply.into());
            }

            tries.pause(&home).await.map_err(|error| home.explain(error))?;
        }
    }
}

impl Route<'_> {
    /// Waits for a job at the leader, which may be this node. An interrupted wait returns [`Reply::NotLeader`] with
    /// `wait_left` set.
    async fn await_job_at_leader(self, wait: JobWait) -> Result<Reply, BrokerError> {
        if self.partition.forwarder().is_none() || self.partition.leads() {
            return self.await_own_job(wait).await;
        }

        self.await_baseline().await?;

        let within = wait.wait + FORWARD_TIMEOUT;
        let wait_left = Some(wait.wait);
        let request = Request::Read(ReadRequest::JobEnd(wait));
        let answer = tokio::select! {
            answer = self.forward(&request, within) => answer?,
            () = self.partition.resources().drain.begun() => Err(ForwardError::Unknown),
            () = self.partition.released() => Err(ForwardError::Unknown),
        };

        Ok(answer.unwrap_or_else(|loss| Reply::NotLeader {
            wait_left: if loss == ForwardError::Unknown {
                wait_left
            } else {
                None
            },
        }))
    }

    /// Waits for a job at this node's owner. Dropping the future cancels the wait.
    pub(in crate::handle) async fn await_own_job(self, mut wait: JobWait) -> Result<Reply, BrokerError> {
        wait.waiter = self.partition.next_waiter();
        let waiter = Some(wait.waiter);
        let wait_left = Some(wait.wait);
        let reply = self.submit(Request::Read(ReadRequest::JobEnd(wait)))?;

        let mut pending = PendingWait {
            partition: self.partition,
            waiter,
        };

        let reply = tokio::select! {
            biased;
            reply = reply => reply,
            () = self.partition.departure(Leader::Own) => return Ok(Reply::NotLeader { wait_left }),
        };

        pending.waiter.take();
        reply.map_err(|_| BrokerError::Unknown)
    }
}

/// A guard that cancels a job wait if it is dropped before the reply arrives.
struct PendingWait<'a> {
    partition: &'a PartitionHandle,
    waiter: Option<WaiterId>,
}

impl Drop for PendingWait<'_> {
    fn drop(&mut self) {
        if let Some(waiter) = self.waiter {
            self.partition.notify_owner(Request::Cancel { waiter });
        }
    }
}
