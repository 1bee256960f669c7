//! The parts and waits of an in-memory job, for the test kit. The clock is Tokio's, plus the jumps that the kit makes
//! to end waits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ::client::jobs::Refusal;
use jiff::Timestamp;
use job_core::limits::OTHER_PARTS_MAX;
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::time::Instant;

use crate::client::part::{
    Additions, NewChild, NewPart, Page, Part, PartError, PartType, ROLLBACK, Selection, UNDO, Wait, WaitKind,
    WaitResponse, Waits,
};
use crate::replay::step_state::UnfinishedStep;
use crate::values::error::{Error, whole_seconds};

#[derive(Debug, Default)]
pub(crate) struct MemoryParts {
    parts: BTreeMap<(PartType, String), Part>,
    last_sequence: u32,
    /// Each child as it was first submitted, by name.
    submissions: BTreeMap<String, Value>,
    /// The pending waits, each with the time at which it is due, the earliest first.
    waits: Vec<(Wait, Instant)>,
    /// Whether the last delivery ended because the job was suspended on `waits`.
    pub(crate) is_suspended: bool,
    pub(crate) woken_by: Option<String>,
    /// The unfinished steps by name, each with the time at which its retry is due.
    steps: BTreeMap<String, (UnfinishedStep, Option<Instant>)>,
    /// The unread messages with their channels, oldest first.
    pub(crate) inbox: Vec<(String, Box<RawValue>)>,
    /// Names of the steps whose undos are due.
    pub(crate) marks: BTreeSet<String>,
    pub(crate) is_cancelling: bool,
    /// Total time by which the clock has jumped.
    jumped: Duration,
    /// The part of `jumped` during which the job waited for more than retries.
    pub(crate) waited: Duration,
    /// Names of the steps at which a worker crash has already been simulated, by rejecting the first attempt to record
    /// the step. `None` if crashes are disabled.
    pub(crate) crashed: Option<Vec<String>>,
}

impl MemoryParts {
    pub(crate) fn count(&self) -> u32 {
        u32::try_from(self.parts.len()).unwrap_or(u32::MAX)
    }

    pub(crate) fn child_count(&self) -> u32 {
        u32::try_from(self.submissions.len()).unwrap_or(u32::MAX)
    }

    pub(crate) fn read(&self, selection: Selection<'_>) -> Vec<Part> {
        let selected = self.parts.values().filter(|part| selection.has(part));
        selected.cloned().collect()
    }

    pub(crate) fn add(&mut self, additions: Additions<'_>) -> Result<Page, Error> {
        let parts = additions.parts;
        self.crash_before(parts)?;
        for part in parts {
            if let NewPart::Child { child, .. } = part {
                self.check_child(child)?;
            }
        }

        let now = self.now();
        for retry in additions.retries {
            let (step, due) = self.steps.entry(retry.name.to_owned()).or_default();
            step.attempts = retry.attempt;
            *due = Some(now + Duration::from_secs(retry.seconds.into()));
        }
        for gather in additions.cancel_children {
            self.cancel_children(&format!("{gather}."));
        }

        self.marks.extend(additions.mark.iter().cloned());
        Ok(Page {
            parts: parts.iter().map(|part| self.insert(part)).collect(),
            marked: additions.mark.to_vec(),
            ..Page::default()
        })
    }

    pub(crate) fn unfinished_steps(&self) -> Vec<UnfinishedStep> {
        let claimed = |(name, (step, _)): (&String, &(UnfinishedStep, _))| UnfinishedStep {
            name: name.clone(),
            due: self.retry_due(name) <= self.now(),
            ..step.clone()
        };
        self.steps.iter().map(claimed).collect()
    }

    pub(crate) fn save_checkpoint(&mut self, step: &str, text: &str) {
        let (step, _) = self.steps.entry(step.to_owned()).or_default();
        step.checkpoint = Some(text.to_owned());
    }

    /// Cancels the job and its open children, and drops its waits.
    pub(crate) fn cancel(&mut self) {
        self.cancel_children("");
        self.waits.clear();
        self.is_cancelling = true;
        self.is_suspended = false;
        self.woken_by = None;
    }

    /// Cancels a quarantined job. If the job has marks, the record of the cancel's rollback keeps it from succeeding.
    pub(crate) fn cancel_in_quarantine(&mut self) {
        self.cancel();
        if !self.marks.is_empty() {
            self.put(PartType::Step, &format!("{ROLLBACK}:cancel"), "succeeded", None);
        }
    }

    /// Returns the names of the pending waits, and of the wait that woke the job.
    pub(crate) fn wait_names(&self) -> Vec<String> {
        let pending = self.waits.iter().map(|(wait, _)| &wait.name);
        pending.chain(&self.woken_by).cloned().collect()
    }

    pub(crate) fn pending_waits(&self) -> Vec<Wait> {
        self.waits.iter().map(|(wait, _)| wait.clone()).collect()
    }

    pub(crate) fn wait(&mut self, call: &Waits) -> WaitResponse {
        if call
            .any
            .iter()
            .any(|wait| wait.awaited == WaitKind::CancelledChildren)
        {
            self.cancel_children("");
        }

        let now = self.now();
        let dated = |wait: &Wait| {
            let Some(seconds) = wait.seconds else {
                return (wait.clone(), self.retry_due(&wait.name));
            };
            let known = self.waits.iter().find(|(known, _)| known.name == wait.name);
            let due = known.map_or(now + Duration::from_secs(seconds.into()), |(_, due)| *due);
            (wait.clone(), due)
        };
        self.waits = call.any.iter().map(dated).collect();
        self.waits.sort_by_key(|(_, due)| *due);

        let over = self.end_waits();
        self.is_suspended = over.is_empty() && !call.stay;
        WaitResponse {
            state: if self.is_suspended { "waiting" } else { "running" }.to_owned(),
            over,
            cancel: false,
            cancelling: self.is_cancelling,
        }
    }

    /// Wakes a suspended job. If no wait is over yet, the clock jumps to the earliest deadline.
    pub(crate) fn wake(&mut self) {
        if !self.waits.iter().any(|(wait, _)| self.is_over(wait))
            && let Some((_, due)) = self.waits.first()
        {
            let left = due.saturating_duration_since(self.now());
            let jump = Duration::from_secs(whole_seconds(left).into());
            self.jumped += jump;
            if self.waits.iter().any(|(wait, _)| wait.awaited != WaitKind::Retry) {
                self.waited += jump;
            }
        }
        let timed: Vec<_> = self
            .pending_waits()
            .into_iter()
            .filter(|wait| wait.seconds.is_some())
            .collect();
        self.woken_by = self
            .end_waits()
            .into_iter()
            .find(|name| timed.iter().any(|wait| wait.name == *name));
        self.is_suspended = false;
    }

    pub(crate) fn signal(&mut self, name: &str, value: Box<RawValue>) {
        self.put(PartType::Signal, name, "succeeded", Some(value));
    }

    /// Returns the unfinished child jobs that `wait` is waiting for, each with its original submission.
    pub(crate) fn open_children(&self, wait: &Wait) -> Vec<(Part, Value)> {
        let prefix = format!("{}.", wait.name);
        let children = self.read(Selection::new(PartType::Child, &prefix)).into_iter();
        let is_covered = |child: &Part| child.is_open() && child.name[prefix.len()..].parse::<u32>().is_ok();
        let with_submission = |child: Part| {
            let submission = self.submissions[&child.name].clone();
            (child, submission)
        };
        children.filter(is_covered).map(with_submission).collect()
    }

    pub(crate) fn update_child(&mut self, child: Part) {
        self.parts.insert((PartType::Child, child.name.clone()), child);
    }

    fn now(&self) -> Instant {
        Instant::now() + self.jumped
    }

    /// Returns the time at which a step's retry is due. Without a retry, that time has come.
    fn retry_due(&self, step: &str) -> Instant {
        let due = self.steps.get(step).and_then(|(_, due)| *due);
        due.unwrap_or_else(Instant::now)
    }

    fn cancel_children(&mut self, prefix: &str) {
        let selection = Selection::new(PartType::Child, prefix);
        for child in self
            .parts
            .values_mut()
            .filter(|part| selection.has(part) && part.is_open())
        {
            "cancelled".clone_into(&mut child.state);
        }
    }

    /// Passes the oldest unread message, or else a signal that has not won yet, to a `receive` or `select`.
    fn bind_event(&mut self) {
        let wait = self.pending_waits().into_iter().find(Wait::takes_message);
        let Some(wait) = wait.filter(|_| !self.waits.iter().any(|(wait, _)| self.is_over(wait))) else {
            return;
        };

        let is_awaited =
            |(channel, _): &(String, _)| wait.of.as_ref() == Some(channel) || wait.channels.contains(channel);
        if let Some(position) = self.inbox.iter().position(is_awaited) {
            let (channel, message) = self.inbox.remove(position);
            self.put(PartType::Message, &wait.name, "succeeded", Some(message))
                .channel = Some(channel);
        } else if let Some(signal) = wait
            .signals
            .iter()
            .find(|signal| self.has(PartType::Signal, signal) && !self.has_won(signal))
        {
            self.put(PartType::Message, &wait.name, "succeeded", None).signal = Some(signal.clone());
        }
    }

    pub(crate) fn has_won(&self, signal: &str) -> bool {
        self.parts
            .values()
            .any(|part| part.signal.as_deref() == Some(signal))
    }

    fn has(&self, part_type: PartType, name: &str) -> bool {
        self.parts.contains_key(&(part_type, name.to_owned()))
    }

    /// Records the messages and timeouts that are due, and removes and returns the waits that are over.
    fn end_waits(&mut self) -> Vec<String> {
        self.bind_event();

        let now = self.now();
        let mut over = Vec::new();
        for (wait, due) in std::mem::take(&mut self.waits) {
            if !self.is_over(&wait) && wait.seconds.is_some() && due <= now {
                self.put(timeout_type(&wait), &wait.name, "timed_out", None);
            }
            if self.is_over(&wait) {
                over.push(wait.name);
            } else {
                self.waits.push((wait, due));
            }
        }
        over
    }

    pub(crate) fn is_over(&self, wait: &Wait) -> bool {
        let has_event = match wait.awaited {
            WaitKind::Signal => self.has(PartType::Signal, wait.of.as_ref().unwrap_or(&wait.name)),
            WaitKind::Message | WaitKind::Select => self.has(PartType::Message, &wait.name),
            WaitKind::Gather => self.open_children(wait).is_empty(),
            WaitKind::CancelledChildren => self.parts.values().all(|part| part.state != "quarantined"),
            WaitKind::Retry => self.retry_due(&wait.name) <= self.now(),
            WaitKind::Time | WaitKind::Room => false,
        };
        has_event || self.has(timeout_type(wait), &wait.name)
    }

    fn crash_before(&mut self, parts: &[NewPart<'_>]) -> Result<(), Error> {
        // Limit the crashes, because a handler that generates a new step name in each delivery would crash forever.
        let has_room = |crashed: &&mut Vec<String>| crashed.len() < OTHER_PARTS_MAX as usize;
        let Some(crashed) = self.crashed.as_mut().filter(has_room) else {
            return Ok(());
        };

        let before = crashed.len();
        for part in parts {
            if let NewPart::Step(step) = part
                && !step.gather
                && !step.is_abandoned()
                && !step.name.starts_with(&format!("{ROLLBACK}:"))
                && !crashed.contains(&step.name)
            {
                crashed.push(step.name.clone());
            }
        }

        let first = crashed.get(before);
        first.map_or(Ok(()), |name| {
            Err(refusal(
                "lease_lost",
                format!("crashed before the record of {name}"),
            ))
        })
    }

    fn check_child(&self, NewChild { name, job, .. }: &NewChild) -> Result<(), Error> {
        let fields = ["kind", "payload_version", "body"];
        let differs = |first: &Value| fields.iter().any(|field| first[field] != job[field]);
        if self.submissions.get(name).is_some_and(differs) {
            let message = format!("the child {name} exists with another kind or payload");
            return Err(refusal("job_conflict", message));
        }
        Ok(())
    }

    fn insert(&mut self, part: &NewPart<'_>) -> Part {
        match part {
            NewPart::Step(step) => {
                self.steps.remove(&step.name);
                if let Some(name) = step
                    .name
                    .strip_prefix(UNDO)
                    .or(step.permanent.then_some(&step.name))
                {
                    self.marks.remove(name);
                }

                let state = if step.failed.is_some() {
                    "failed"
                } else {
                    "succeeded"
                };
                let part = self.put(PartType::Step, &step.name, state, Some(step.output.clone()));
                part.error = step.failed.clone().map(|code| PartError { code, message: None });
                if step.is_abandoned() {
                    // A later run gets as long to drop the call again.
                    let time =
                        |millis: u32| Some(Timestamp::from_millisecond(millis.into()).ok()?.to_string());
                    part.started = time(0);
                    part.ended = time(step.duration_ms);
                }
                part.clone()
            }

            NewPart::Child {
                child: NewChild { name, job, .. },
                ..
            } => {
                let first = self
                    .submissions
                    .entry(name.clone())
                    .or_insert_with(|| job.clone());
                let [queue, id] = ["queue", "id"].map(|field| first[field].as_str().map(str::to_owned));
                let child = self.put(PartType::Child, name, "queued", None);
                child.queue = queue;
                child.id = id;
                child.clone()
            }
        }
    }

    /// Inserts a part unless one with this type and name exists, and returns the stored part.
    fn put(
        &mut self,
        part_type: PartType,
        name: &str,
        state: &str,
        output: Option<Box<RawValue>>,
    ) -> &mut Part {
        let new = || Part {
            output,
            sequence: (part_type != PartType::Child).then(|| {
                self.last_sequence += 1;
                self.last_sequence
            }),
            ..Part::new(part_type, name, state)
        };
        self.parts.entry((part_type, name.to_owned())).or_insert_with(new)
    }
}

/// Returns the type of part (signal or timer) that is recorded when `wait` times out.
fn timeout_type(wait: &Wait) -> PartType {
    if wait.awaited == WaitKind::Signal && wait.of.is_none() {
        PartType::Signal
    } else {
        PartType::Timer
    }
}

fn refusal(code: &str, message: String) -> Error {
    Error::Refused(Box::new(Refusal {
        code: code.to_owned(),
        message,
        ..Refusal::default()
    }))
}
