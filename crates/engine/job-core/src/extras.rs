//! The optional fields that jobs have from feature level 15 on, and their stored form.
//!
//! The fields are stored as a list of tagged values, so an unset field takes no space, and a new field only needs a new
//! tag.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use types::{FreeText, Slot, Timestamp, WallTime};

use crate::workflow::{Arrival, CancelledGroup, Cleanup, EventSource, Inbox, Undos};
use crate::{
    Backoff, Carryover, EarlierError, ErrorDetail, Expiry, Failing, ForgetPhase, KeptChild, Lineage, Order,
    PartName, PathChange, RunState, Seniority, StepState, Word, Workflow,
};

/// The optional fields of a job or of its submission.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extras {
    /// Maximum duration of one attempt, measured from the delivery.
    pub timeout_seconds: Option<u32>,
    /// Backoff policy for failed attempts.
    pub backoff: Option<Backoff>,
    /// A key that at most one job in the queue can hold at a time.
    pub unique_key: Option<UniqueKey>,
    /// The worker's latest progress report.
    pub progress: Option<Progress>,
    /// The value that the job returned on success.
    pub output: Option<Output>,
    /// Name of the schedule that submitted the job.
    pub schedule: Option<Word>,
    /// Timeout specified by the handler of the last attempt. Applies only if the job has no timeout of its own.
    pub handler_timeout_seconds: Option<u32>,
    /// Digest of the JSON payload in canonical form, if that form differs from the bytes sent. Set only in a
    /// submission.
    pub value_digest: Option<[u8; 8]>,
    /// The point at which the job releases its unique key. This field and the fields below require feature level 21.
    pub unique_until: UniqueUntil,
    /// Error type, stack trace and step of the last failure. Cleared when the job ends.
    pub error_detail: Option<Box<ErrorDetail>>,
    /// State clock time of the first in the current series of reports that a worker has no handler for the job.
    pub unsupported_since: Option<Timestamp>,
    /// Number of submissions that the job's unique key has blocked since the job was last quarantined.
    pub blocked_submissions: u32,
    /// The failures before the last failure, oldest first. Cleared when the job ends.
    pub earlier_errors: Vec<EarlierError>,
    /// The job's workflow state, as a parent or as a part (step, child, signal or timer). This field and the next
    /// require feature level 21.
    pub workflow: Option<Box<Workflow>>,
    /// Whether a replay drops the job's workflow parts even though the payload is unchanged. Set only in a replay's
    /// submission.
    pub is_fresh: bool,
    /// Inputs of the job's idempotency keys, and the history of its continuations (restarts with a new payload). This
    /// field and the fields below require feature level 23.
    pub lineage: Option<Box<Lineage>>,
    /// The state that the job keeps when its payload is replaced. Set only in a submission that replaces the payload.
    pub carryover: Option<Box<Carryover>>,
    /// The identity of a succeeded child whose queue was purged or deleted. Set only in the workflow record that
    /// preserves that child's outcome.
    pub kept_child: Option<Box<KeptChild>>,
    /// The job's position on the wait list that applies when its account is out of capacity.
    pub seniority: Option<Box<Seniority>>,
    /// Whether the job is a child with a random id, which no client will submit again.
    pub has_random_id: bool,
    /// Progress of evicting the job's workflow parts (steps, children, signals and timers) to free capacity.
    pub forgetting: Option<ForgetPhase>,
    /// End of the message's delay, if the delay does not come from `run_at`. For display only: the message holds the
    /// actual timer.
    pub delayed_until: Option<WallTime>,
    /// The group of the job's message, kept for lists and filters. This field and the fields below require feature
    /// level 27.
    pub group: Option<Box<str>>,
    /// Time after which no attempt starts, counted from when the job is first due.
    pub expires_seconds: Option<u32>,
    /// The end of the lifetime that `expires_seconds` sets. Not set in a submission.
    pub expiry: Option<Expiry>,
    /// Whether the job's last worker, or before that its sender, has declared a failure hook for the job's kind.
    pub has_hook: bool,
    /// Set while only the failure hook is left to run.
    pub failing: Option<Failing>,
    /// State clock time at which the job was quarantined.
    pub quarantined_at: Option<Timestamp>,
    /// Set only in a submission that replaces the holder of its unique key.
    pub replacement: Option<Replacement>,
}

/// The target of a submission with `replace`.
///
/// The message of a job contains the job's id, so a submission can replace only the job whose id it has. If another job
/// holds the key, the submission is rejected as a conflict, and is then made again with the id of that job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Replacement {
    /// The submission has the id that its sender chose, and adds a job if the key is free.
    OwnId,
    /// The submission has the id of the holder, and is rejected if that job no longer holds the key.
    HolderId,
}

/// The point at which a job releases its unique key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum UniqueUntil {
    /// The job holds the key until the job succeeds, is cancelled or is discarded. A job that stores no value has this
    /// one.
    #[default]
    Ended,
    /// The job releases the key at the latest when first delivered or quarantined, and never takes the key again.
    Started,
    /// The job holds the key until the job ends or is quarantined. A replay takes the key again.
    Failed,
}

impl UniqueUntil {
    /// All values, in the order of their numbers.
    pub const ALL: [Self; 3] = [Self::Ended, Self::Started, Self::Failed];

    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ended => "ended",
            Self::Started => "started",
            Self::Failed => "failed",
        }
    }
}

/// A key that at most one job in a queue can hold at a time. The key may contain payload data, so `Debug` shows only
/// its length.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UniqueKey(pub Box<str>);

/// A worker's progress report for an attempt. The text may contain payload data, so `Debug` omits the text.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Units of work that are done.
    pub done: Option<u64>,
    /// Total units of work.
    pub total: Option<u64>,
    /// A human-readable description of the progress.
    pub text: Option<FreeText>,
}

/// The location and size of a job's stored output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Output {
    /// The slot that holds the output's content.
    pub slot: Slot,
    /// Stored length of the output.
    pub bytes: u32,
    /// Number of bytes that encryption added, included in `bytes`. Stored as a separate field, from feature level 21
    /// on.
    #[serde(skip)]
    pub overhead_bytes: u8,
}

impl Output {
    /// Returns the length of the output's JSON text, without the encryption overhead.
    pub fn text_bytes(self) -> u32 {
        self.bytes.saturating_sub(self.overhead_bytes.into())
    }
}

/// The stored form of one field of [`Extras`]. Add new variants at the end.
#[derive(Serialize, Deserialize)]
enum ExtraField {
    Timeout(u32),
    Backoff(Backoff),
    UniqueKey(UniqueKey),
    Progress(Progress),
    Output(Output),
    Schedule(Word),
    HandlerTimeout(u32),
    ValueDigest([u8; 8]),
    OutputOverhead(u8),
    UniqueUntil(UniqueUntil),
    ErrorDetail(Box<ErrorDetail>),
    UnsupportedSince(Timestamp),
    BlockedSubmissions(u32),
    EarlierErrors(Vec<EarlierError>),
    Workflow(Box<Workflow>),
    Fresh,
    Run(RunState),
    Order(Order),
    Lineage(Box<Lineage>),
    Carryover(Box<Carryover>),
    KeptChild(Box<KeptChild>),
    Seniority(Box<Seniority>),
    RandomId,
    Forgetting(ForgetPhase),
    FailedStep(PartName),
    DelayedUntil(WallTime),
    Steps(Vec<StepState>),
    StepDeadline(Timestamp),
    Cleanup(Cleanup),
    Inbox(Box<Inbox>),
    PathChanges(Vec<PathChange>),
    CancelledGroups(Vec<CancelledGroup>),
    Undos(Box<Undos>),
    Arrival(Arrival),
    Selected(EventSource),
    Group(Box<str>),
    Expires(u32),
    Expiry(Expiry),
    Hook,
    Failing(Failing),
    QuarantinedAt(Timestamp),
    Replacement(Replacement),
}

/// Returns the stored form of the workflow fields that require feature level 26 or later.
fn newer_workflow_fields(workflow: &Workflow) -> [Option<ExtraField>; 9] {
    let Workflow {
        steps,
        path_changes,
        cancelled_groups,
        ..
    } = workflow;
    [
        (!steps.is_empty()).then(|| ExtraField::Steps(steps.clone())),
        workflow.step_deadline.map(ExtraField::StepDeadline),
        workflow.cleanup.map(ExtraField::Cleanup),
        workflow.inbox.clone().map(ExtraField::Inbox),
        (!path_changes.is_empty()).then(|| ExtraField::PathChanges(path_changes.clone())),
        (!cancelled_groups.is_empty()).then(|| ExtraField::CancelledGroups(cancelled_groups.clone())),
        workflow.undos.clone().map(ExtraField::Undos),
        workflow.arrival.map(ExtraField::Arrival),
        workflow.selected.clone().map(ExtraField::Selected),
    ]
}

impl Extras {
    /// Returns whether no field is set. Such a job or submission keeps the encoding used before feature level 15.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether any field that requires feature level 23 is set.
    pub fn needs_workflows_2(&self) -> bool {
        let is_ordered =
            |workflow: &Workflow| workflow.order.is_some() || workflow.run != RunState::default();

        self.lineage.is_some()
            || self.carryover.is_some()
            || self.kept_child.is_some()
            || self.seniority.is_some()
            || self.has_random_id
            || self.forgetting.is_some()
            || self.delayed_until.is_some()
            || self
                .error_detail
                .as_ref()
                .is_some_and(|detail| detail.step.is_some())
            || self.workflow.as_deref().is_some_and(is_ordered)
    }

    /// Returns whether any field or name requires feature level 26.
    pub fn needs_workflows_3(&self) -> bool {
        let step = self.error_detail.as_ref().and_then(|detail| detail.step());
        let has_read_wide_signal = matches!(
            self.carryover.as_deref(),
            Some(Carryover::UnreadSignals { read }) if read.iter().any(PartName::is_wide)
        );

        step.is_some_and(PartName::is_wide)
            || has_read_wide_signal
            || self.workflow.as_deref().is_some_and(Workflow::needs_workflows_3)
    }

    /// Returns whether a submission has an option that requires feature level 27.
    pub const fn needs_safe_defaults(&self) -> bool {
        self.expires_seconds.is_some() || self.has_hook || self.replacement.is_some()
    }

    fn workflow_mut(&mut self) -> &mut Workflow {
        self.workflow.get_or_insert_default()
    }

    /// Clears the fields that only an unfinished job needs, because an ended job stays in memory for days.
    pub(crate) fn trim_for_end(&mut self) {
        self.error_detail = None;
        self.unsupported_since = None;
        self.blocked_submissions = 0;
        self.earlier_errors.clear();
        self.delayed_until = None;
        self.has_hook = false;
        self.failing = None;
        self.quarantined_at = None;
    }
}

impl Serialize for Extras {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let overhead = self.output.map(|output| output.overhead_bytes);
        let workflow = self.workflow.as_deref();
        let run = workflow.map(|workflow| &workflow.run);
        let step = self.error_detail.as_ref().and_then(|detail| detail.step.clone());

        let fields = [
            self.timeout_seconds.map(ExtraField::Timeout),
            self.backoff.map(ExtraField::Backoff),
            self.unique_key.clone().map(ExtraField::UniqueKey),
            self.progress.clone().map(ExtraField::Progress),
            self.output.map(ExtraField::Output),
            self.schedule.clone().map(ExtraField::Schedule),
            self.handler_timeout_seconds.map(ExtraField::HandlerTimeout),
            self.value_digest.map(ExtraField::ValueDigest),
            overhead
                .filter(|bytes| *bytes > 0)
                .map(ExtraField::OutputOverhead),
            (self.unique_until != UniqueUntil::Ended).then_some(ExtraField::UniqueUntil(self.unique_until)),
            self.error_detail.clone().map(ExtraField::ErrorDetail),
            self.unsupported_since.map(ExtraField::UnsupportedSince),
            (self.blocked_submissions > 0)
                .then_some(ExtraField::BlockedSubmissions(self.blocked_submissions)),
            (!self.earlier_errors.is_empty()).then(|| ExtraField::EarlierErrors(self.earlier_errors.clone())),
            self.workflow.clone().map(ExtraField::Workflow),
            self.is_fresh.then_some(ExtraField::Fresh),
            run.filter(|run| **run != RunState::default())
                .cloned()
                .map(ExtraField::Run),
            workflow
                .and_then(|workflow| workflow.order)
                .map(ExtraField::Order),
            self.lineage.clone().map(ExtraField::Lineage),
            self.carryover.clone().map(ExtraField::Carryover),
            self.kept_child.clone().map(ExtraField::KeptChild),
            self.seniority.clone().map(ExtraField::Seniority),
            self.has_random_id.then_some(ExtraField::RandomId),
            self.forgetting.map(ExtraField::Forgetting),
            step.map(ExtraField::FailedStep),
            self.delayed_until.map(ExtraField::DelayedUntil),
        ];

        let newer = workflow.map(newer_workflow_fields);
        let newest = [
            self.group.clone().map(ExtraField::Group),
            self.expires_seconds.map(ExtraField::Expires),
            self.expiry.map(ExtraField::Expiry),
            self.has_hook.then_some(ExtraField::Hook),
            self.failing.map(ExtraField::Failing),
            self.quarantined_at.map(ExtraField::QuarantinedAt),
            self.replacement.map(ExtraField::Replacement),
        ];
        let fields = fields.iter().chain(newer.iter().flatten()).chain(&newest);
        fields.flatten().collect::<Vec<_>>().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Extras {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut extras = Self::default();
        for field in Vec::<ExtraField>::deserialize(deserializer)? {
            match field {
                ExtraField::Timeout(seconds) => extras.timeout_seconds = Some(seconds),
                ExtraField::Backoff(backoff) => extras.backoff = Some(backoff),
                ExtraField::UniqueKey(key) => extras.unique_key = Some(key),
                ExtraField::Progress(progress) => extras.progress = Some(progress),
                ExtraField::Output(output) => extras.output = Some(output),
                ExtraField::Schedule(name) => extras.schedule = Some(name),
                ExtraField::HandlerTimeout(seconds) => extras.handler_timeout_seconds = Some(seconds),
                ExtraField::ValueDigest(digest) => extras.value_digest = Some(digest),
                ExtraField::UniqueUntil(until) => extras.unique_until = until,
                ExtraField::ErrorDetail(detail) => extras.error_detail = Some(detail),
                ExtraField::UnsupportedSince(at) => extras.unsupported_since = Some(at),
                ExtraField::BlockedSubmissions(count) => extras.blocked_submissions = count,
                ExtraField::EarlierErrors(errors) => extras.earlier_errors = errors,
                ExtraField::Workflow(workflow) => extras.workflow = Some(workflow),
                ExtraField::Fresh => extras.is_fresh = true,
                ExtraField::Run(run) => extras.workflow_mut().run = run,
                ExtraField::Order(order) => extras.workflow_mut().order = Some(order),
                ExtraField::Lineage(lineage) => extras.lineage = Some(lineage),
                ExtraField::Carryover(carryover) => extras.carryover = Some(carryover),
                ExtraField::KeptChild(child) => extras.kept_child = Some(child),
                ExtraField::Seniority(seniority) => extras.seniority = Some(seniority),
                ExtraField::RandomId => extras.has_random_id = true,
                ExtraField::Forgetting(forgetting) => extras.forgetting = Some(forgetting),
                ExtraField::FailedStep(step) => {
                    extras.error_detail = Some(ErrorDetail::in_step(extras.error_detail.take(), step))
                }
                ExtraField::DelayedUntil(at) => extras.delayed_until = Some(at),
                ExtraField::Steps(steps) => extras.workflow_mut().steps = steps,
                ExtraField::StepDeadline(at) => extras.workflow_mut().step_deadline = Some(at),
                ExtraField::Cleanup(cleanup) => extras.workflow_mut().cleanup = Some(cleanup),
                ExtraField::Inbox(inbox) => extras.workflow_mut().inbox = Some(inbox),
                ExtraField::Undos(undos) => extras.workflow_mut().undos = Some(undos),
                ExtraField::Arrival(arrival) => extras.workflow_mut().arrival = Some(arrival),
                ExtraField::Selected(source) => extras.workflow_mut().selected = Some(source),
                ExtraField::PathChanges(changes) => extras.workflow_mut().path_changes = changes,
                ExtraField::CancelledGroups(groups) => extras.workflow_mut().cancelled_groups = groups,
                ExtraField::Group(group) => extras.group = Some(group),
                ExtraField::Expires(seconds) => extras.expires_seconds = Some(seconds),
                ExtraField::Expiry(expiry) => extras.expiry = Some(expiry),
                ExtraField::Hook => extras.has_hook = true,
                ExtraField::Failing(failing) => extras.failing = Some(failing),
                ExtraField::QuarantinedAt(at) => extras.quarantined_at = Some(at),
                ExtraField::Replacement(target) => extras.replacement = Some(target),
                ExtraField::OutputOverhead(overhead_bytes) => {
                    extras.output = extras.output.map(|output| Output {
                        overhead_bytes,
                        ..output
                    });
                }
            }
        }

        Ok(extras)
    }
}

impl fmt::Debug for UniqueKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "UniqueKey({} bytes)", self.0.len())
    }
}

impl fmt::Debug for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Progress({:?} of {:?})", self.done, self.total)
    }
}
