//! The model of one job and its message.

use job_core::{Backoff, EventRefusal, Extras, FailureClass, State, UniqueKey, UniqueUntil};
use queue_core::{Handle, JobChange, PayloadId, WorkerReport};

use super::MAX_ATTEMPTS;

/// The backoff of a handler: always two seconds.
pub(super) const HANDLER_BACKOFF: Backoff = Backoff {
    first_seconds: 2,
    factor_thousandths: 1_000,
    max_seconds: 60,
    jitter_thousandths: 0,
};

/// The state of the last delivery's lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lease {
    Running,
    Lapsed,
    TakenBack,
}

/// The queue state that all jobs of a run share.
#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) is_fifo: bool,
    pub(super) has_dead_letters: bool,
    /// Whether jobs and handlers have timeouts and backoffs.
    pub(super) has_timeouts: bool,
    pub(super) has_keys: bool,
    /// How long jobs with even and with odd ids hold a unique key.
    pub(super) unique_until: [UniqueUntil; 2],
    /// Attempt limit for jobs that specify no limit.
    pub(super) max_attempts: u16,
    pub(super) now: u64,
    pub(super) last_place: u64,
}

impl Queue {
    /// Returns the optional fields of a job. One job in four has no backoff, and therefore no timeout,
    /// because the delay after the timeout would be random.
    pub(super) fn extras(&self, id: u8) -> Extras {
        let backoff = Backoff {
            first_seconds: 1,
            factor_thousandths: 3_000,
            ..HANDLER_BACKOFF
        };
        Extras {
            timeout_seconds: (self.has_timeouts && id.is_multiple_of(2)).then_some(2),
            backoff: (self.has_timeouts && id % 4 != 3).then_some(backoff),
            unique_key: (self.has_keys && id % 4 != 2).then(|| UniqueKey((id / 4).to_string().into())),
            unique_until: self.unique_until[usize::from(id % 2)],
            ..Extras::default()
        }
    }

    /// Returns the attempt limit that a job's submission specifies.
    pub(super) fn own_max_attempts(id: u8) -> Option<u16> {
        (id % 3 != 1).then_some(MAX_ATTEMPTS)
    }

    fn next_place(&mut self) -> u64 {
        self.last_place += 1;
        self.last_place
    }

    fn after(&self, seconds: u32) -> Option<u64> {
        (seconds > 0).then(|| self.now + u64::from(seconds) * 1_000 + 1)
    }
}

#[derive(Debug, Clone)]
pub(super) struct KnownJob {
    /// The job's id, or `None` after a purge of the job's queue, which leaves a plain message.
    pub(super) id: Option<u8>,
    pub(super) payload: u8,
    pub(super) content: PayloadId,
    /// Position of the message in the queue's order.
    pub(super) place: u64,
    pub(super) hidden_until: Option<u64>,
    pub(super) state: State,
    pub(super) epoch: u32,
    pub(super) attempt: u32,
    pub(super) crashes: u8,
    /// Error code with which the job was quarantined or discarded.
    pub(super) code: Option<&'static str>,
    pub(super) is_cancel_requested: bool,
    /// Whether an SQS client holds the job in flight in the dead-letter queue.
    pub(super) is_being_moved: bool,
    /// Units of work that the worker last reported.
    pub(super) done: Option<u64>,
    /// Whether the last failure had a stack trace.
    pub(super) has_stack: bool,
    /// Number of submissions that the job has blocked since being quarantined.
    pub(super) blocked: u64,
    has_started: bool,
    max_attempts: u16,
    delivered_at: u64,
    handler_timeout: Option<u32>,
    failures: u16,
    /// Times of the latest consecutive reports that the job is unsupported.
    unsupported: Vec<u64>,
    checkpoint: Option<types::FreeText>,
    is_claimed: bool,
    is_confirmed: bool,
    /// The last delivery, while the worker may still use the lease.
    lease: Option<(Handle, Lease)>,
    /// The worker that ended the last attempt, and may repeat that call.
    settled_by: Option<Handle>,
}

impl KnownJob {
    pub(super) fn new(queue: &mut Queue, id: Option<u8>, payload: u8, content: PayloadId) -> Self {
        Self {
            id,
            payload,
            content,
            place: queue.next_place(),
            hidden_until: None,
            state: State::Queued,
            epoch: 0,
            attempt: 0,
            crashes: 0,
            code: None,
            is_cancel_requested: false,
            is_being_moved: false,
            done: None,
            has_stack: false,
            blocked: 0,
            has_started: false,
            max_attempts: id.and_then(Queue::own_max_attempts).unwrap_or(queue.max_attempts),
            delivered_at: 0,
            handler_timeout: None,
            failures: 0,
            unsupported: Vec::new(),
            checkpoint: None,
            is_claimed: false,
            is_confirmed: false,
            lease: None,
            settled_by: None,
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        matches!(self.state, State::Succeeded | State::Cancelled | State::Discarded)
    }

    /// Whether the job can run only while no other job holds the same unique key.
    pub(super) fn needs_key(&self, queue: &Queue) -> bool {
        !self.has_started || self.extras(queue).unique_until != UniqueUntil::Started
    }

    pub(super) fn holds_key(&self, queue: &Queue) -> bool {
        !self.has_ended()
            && match self.extras(queue).unique_until {
                UniqueUntil::Ended => true,
                UniqueUntil::Started => !self.has_started,
                UniqueUntil::Failed => self.state != State::Quarantined,
            }
    }

    fn limit_attempts(&mut self, of_handler: Option<u16>) {
        let own = self.id.and_then(Queue::own_max_attempts);
        self.max_attempts = own.or(of_handler).unwrap_or(self.max_attempts);
    }

    pub(super) fn is_dead(&self, queue: &Queue) -> bool {
        self.state == State::Quarantined && queue.has_dead_letters
    }

    pub(super) fn is_at_home(&self, queue: &Queue) -> bool {
        !self.has_ended() && !self.is_dead(queue)
    }

    pub(super) fn is_hidden(&self) -> bool {
        self.hidden_until.is_some() || self.state == State::Quarantined
    }

    pub(super) fn deliver(&mut self, queue: &Queue, handle: Handle, seconds: u32, is_claim: bool) {
        self.attempt += 1;
        self.has_started = true;
        self.state = State::Running;
        self.delivered_at = queue.now;
        self.handler_timeout = None;
        self.extend_lease(queue, seconds);
        self.lease = Some((handle, Lease::Running));
        self.settled_by = None;
        self.is_claimed = is_claim;
        self.is_confirmed = false;
    }

    fn extras(&self, queue: &Queue) -> Extras {
        self.id.map(|id| queue.extras(id)).unwrap_or_default()
    }

    /// Returns the time at which the last attempt times out. A job without a timeout never times out.
    fn deadline(&self, queue: &Queue) -> u64 {
        let timeout = self.extras(queue).timeout_seconds.or(self.handler_timeout);
        timeout.map_or(u64::MAX, |seconds| {
            self.delivered_at + u64::from(seconds) * 1_000 + 1
        })
    }

    fn extend_lease(&mut self, queue: &Queue, seconds: u32) {
        self.hidden_until = queue.after(seconds).map(|until| until.min(self.deadline(queue)));
    }

    /// Returns the delay after one more failure: 1 and then 3 seconds with the job's own backoff, else the
    /// handler's backoff.
    fn backoff(&self, queue: &Queue) -> u32 {
        let own = self.extras(queue).backoff;
        own.map_or(HANDLER_BACKOFF.first_seconds, |_| {
            3_u32.pow(self.failures.into()).min(60)
        })
    }

    /// Ends the period for which the job was hidden.
    pub(super) fn end_wait(&mut self, queue: &mut Queue) {
        if self.state == State::Running && self.hidden_until >= Some(self.deadline(queue)) {
            self.time_out(queue);
        } else {
            self.lapse(queue);
        }
    }

    fn time_out(&mut self, queue: &mut Queue) {
        let seconds = self.backoff(queue);
        if self.is_cancel_requested {
            self.leave(State::Cancelled, None);
        } else {
            self.fail(queue, FailureClass::Transient, seconds);
        }
    }

    /// Ends the job's lease or wait.
    pub(super) fn lapse(&mut self, queue: &mut Queue) {
        self.hidden_until = None;
        let Some((handle, Lease::Running)) = self.lease else {
            return;
        };

        if self.is_cancel_requested {
            return self.leave(State::Cancelled, None);
        }

        self.crashes += u8::from(self.is_claimed);
        self.failures += u16::from(!self.is_claimed);
        self.state = State::Queued;
        self.lease = Some((handle, Lease::Lapsed));

        if self.crashes == 3 {
            self.quarantine(queue, "worker_crashed");
        } else if self.failures >= self.max_attempts {
            self.quarantine(queue, "max_attempts");
        }
    }

    pub(super) fn give_back(&mut self, handle: Handle) {
        if self.is_confirmed || self.lease.is_none_or(|(own, _)| own != handle) {
            return;
        }
        self.undo_loss();
        self.attempt -= 1;
        self.state = State::Queued;
        self.hidden_until = None;
        self.lease = Some((handle, Lease::TakenBack));
        if self.is_cancel_requested {
            self.leave(State::Cancelled, None);
        }
    }

    pub(super) fn delete(&mut self, queue: &Queue, handle: Handle) {
        if self.accepts(queue, handle) {
            self.regain();
            self.leave(State::Succeeded, None);
        }
    }

    pub(super) fn change_visibility(&mut self, queue: &mut Queue, handle: Handle, seconds: u32) {
        if !self.accepts(queue, handle) {
            return;
        }
        self.is_confirmed |= seconds > 0 || self.state == State::Running;
        if seconds == 0 {
            return self.lapse(queue);
        }
        self.regain();
        self.extend_lease(queue, seconds);
    }

    pub(super) fn call(&mut self, queue: &mut Queue, step: &JobChange) -> Result<(), EventRefusal> {
        match step {
            JobChange::Work(handle, step) => return self.work(queue, *handle, step),
            JobChange::IfUnchanged { action, .. } => return self.call(queue, &JobChange::from(*action)),
            JobChange::IfAt { change, .. } => return self.call(queue, &JobChange::from(change)),
            JobChange::ReplayIfWanted { .. } | JobChange::ReplayAcceptingPath { .. } => {
                return self.call(queue, &JobChange::Replay);
            }
            JobChange::Wake | JobChange::ForgetParts | JobChange::Rewind { .. } => {}
            _ if self.has_ended() => return Err(EventRefusal::Ended),
            JobChange::Cancel { is_forced: false } if self.state == State::Running => {
                self.is_cancel_requested = true
            }
            JobChange::Cancel { .. } => self.leave(State::Cancelled, None),
            JobChange::Discard { .. } => self.leave(State::Discarded, Some("obsolete")),
            JobChange::Replay | JobChange::ReplayAfresh if self.state == State::Quarantined => {
                self.replay(queue)
            }
            JobChange::Replay | JobChange::ReplayAfresh => return Err(EventRefusal::NotQuarantined),
            JobChange::Run if self.state == State::Quarantined => return Err(EventRefusal::NotQueued),
            JobChange::Run if self.state != State::Running && self.is_hidden() => {
                self.leave(State::Queued, None)
            }
            JobChange::Run => {}
        }

        Ok(())
    }

    fn work(&mut self, queue: &mut Queue, handle: Handle, step: &WorkerReport) -> Result<(), EventRefusal> {
        let is_final = !matches!(step, WorkerReport::Heartbeat { .. } | WorkerReport::SetResult(_));
        if !self.accepts(queue, handle) {
            let fits = matches!(step, WorkerReport::Succeed(_)) == (self.state == State::Succeeded);
            // A cancel can overtake a success, so the repeat of any report may find the job cancelled.
            let fits = fits || self.state == State::Cancelled;
            let is_repeated = is_final && fits && self.settled_by == Some(handle);
            return is_repeated.then_some(()).ok_or(EventRefusal::LeaseLost);
        }

        if let WorkerReport::Fail {
            failure,
            max_attempts,
            ..
        } = step
            && self.state == State::Running
            && failure.class != FailureClass::Unsupported
        {
            self.limit_attempts(*max_attempts);
        }

        match step {
            WorkerReport::Succeed(_) => self.delete(queue, handle),
            WorkerReport::Heartbeat {
                seconds,
                checkpoint,
                progress,
                timeout_seconds,
                max_attempts,
                ..
            } => {
                self.limit_attempts(*max_attempts);
                self.change_visibility(queue, handle, seconds.unwrap());
                self.done = progress.as_ref().map_or(self.done, |progress| progress.done);
                self.handler_timeout = timeout_seconds.or(self.handler_timeout);
                self.extend_lease(queue, seconds.unwrap());

                if let Some(new) = checkpoint
                    && self.checkpoint.as_ref() != Some(&new.0)
                {
                    self.checkpoint = Some(new.0.clone());
                    self.crashes = 0;
                }

                if self.deadline(queue) <= queue.now {
                    self.time_out(queue);
                    return Err(EventRefusal::LeaseLost);
                }
            }
            _ if self.state != State::Running => return Err(EventRefusal::NotRunning),
            WorkerReport::SetResult(_) => self.is_confirmed = true,
            _ if self.is_cancel_requested => self.leave(State::Cancelled, None),
            WorkerReport::Fail {
                failure,
                retry_after_seconds,
                detail,
                ..
            } => {
                let seconds = retry_after_seconds.unwrap_or_else(|| self.backoff(queue));
                self.fail(queue, failure.class, seconds);
                self.has_stack = detail.is_some();
            }
            WorkerReport::Snooze { seconds, .. } => {
                self.attempt -= 1;
                self.unsupported = Vec::new();
                self.wait(queue, *seconds);
            }
        }

        self.settled_by = is_final.then_some(handle);
        Ok(())
    }

    fn fail(&mut self, queue: &mut Queue, class: FailureClass, seconds: u32) {
        self.has_stack = false;
        let (seconds, is_last, code) = match class {
            FailureClass::Permanent => (0, true, "boom"),
            FailureClass::Transient => {
                self.failures += 1;
                self.unsupported = Vec::new();
                (seconds, self.failures >= self.max_attempts, "max_attempts")
            }
            FailureClass::Unsupported => {
                self.attempt -= 1;
                self.unsupported.push(queue.now);
                let count = self.unsupported.len();
                let millis = queue.now - self.unsupported[0];
                let pause = [5, 10, 20, 40, 80, 160, 320, 640, 900][count.min(9) - 1];
                (pause, count >= 10 && millis >= 86_400_000, "unsupported")
            }
        };

        self.wait(queue, seconds);
        if is_last {
            self.quarantine(queue, code);
        }
    }

    /// Moves the job to the end of the queue, unless the job's message group has waited for the job.
    pub(super) fn replay(&mut self, queue: &mut Queue) {
        let place = self.place;
        self.replay_with(queue, self.payload, self.content);

        if queue.is_fifo && !queue.has_dead_letters {
            self.place = place;
        }
    }

    pub(super) fn replay_with(&mut self, queue: &mut Queue, payload: u8, content: PayloadId) {
        *self = Self {
            epoch: self.epoch + 1,
            has_started: self.has_started,
            max_attempts: self.max_attempts,
            has_stack: self.has_stack && payload == self.payload,
            settled_by: self.settled_by,
            checkpoint: self.checkpoint.take().filter(|_| payload == self.payload),
            ..Self::new(queue, self.id, payload, content)
        };
    }

    /// Moves the job to a state in which no lease is valid.
    pub(super) fn leave(&mut self, state: State, code: Option<&'static str>) {
        self.state = state;
        self.code = code;
        self.has_stack &= !self.has_ended();
        self.lease = None;
        self.hidden_until = None;
        self.is_being_moved = false;
    }

    fn wait(&mut self, queue: &Queue, seconds: u32) {
        self.leave(State::Waiting, None);
        self.crashes = 0;
        self.hidden_until = queue.after(seconds);
    }

    pub(super) fn quarantine(&mut self, queue: &mut Queue, code: &'static str) {
        self.leave(State::Quarantined, Some(code));
        if queue.has_dead_letters {
            self.place = queue.next_place();
        }
    }

    /// Whether a lease is valid. A lease is valid until another attempt begins or the job times out, and on a
    /// FIFO queue until the lease expires.
    fn accepts(&self, queue: &Queue, handle: Handle) -> bool {
        self.lease.is_some_and(|(own, _)| own == handle)
            && queue.now < self.deadline(queue)
            && (!queue.is_fifo || self.is_hidden())
    }

    /// Returns the job to a worker that came back before another worker claimed the job.
    fn regain(&mut self) {
        let was_lost = self.state != State::Running;
        self.undo_loss();
        if was_lost && self.is_claimed {
            self.crashes = 0;
        }
    }

    fn undo_loss(&mut self) {
        let (handle, lease) = self.lease.unwrap();
        match lease {
            Lease::Running => {}
            Lease::Lapsed if self.is_claimed => self.crashes -= 1,
            Lease::Lapsed => self.failures -= 1,
            Lease::TakenBack => self.attempt += 1,
        }
        self.state = State::Running;
        self.lease = Some((handle, Lease::Running));
    }
}
