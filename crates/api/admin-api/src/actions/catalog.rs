//! The declaration of every action: its name in the audit log, its subject, and whether it destroys something.
//!
//! A test compares these lists with the tables of routes, so a new route that changes something needs a line here.

use serde_json::Value;

use super::subject::Subject;

/// The API whose table has a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Api {
    Admin,
    Rest,
    Sqs,
    Sns,
}

/// A route that changes something.
#[derive(Debug)]
pub(super) struct Action {
    /// The route's name in the table of its API.
    pub(super) route: &'static str,
    /// The action's name. The audit log shows the name only for a rejection, so only if the action destroys something.
    pub(super) name: &'static str,
    /// The object that a condition describes, or the reason that there is none.
    pub(super) subject: Result<Subject, &'static str>,
    /// Whether the action removes data or access, so that its rejection is noted in the audit log.
    pub(super) destroys: bool,
    /// Whether the action may be needed while nothing can be written, so that its id need not be recorded.
    pub(super) repairs: bool,
}

const CREATES: &str = "the action creates a new object";
const LEASE: &str = "the lease or receipt handle is the condition";
const CLAIM: &str = "the action takes whatever is due";
const RESTORE: &str = "the steps of a restore check each other";
const CLUSTER: &str = "the cluster checks its own membership";
const PLACEMENT: &str = "the request names the account and its partition";

static ADMIN: &[Action] = &[
    without_subject(
        "AcceptLoss",
        "redis.accept-loss",
        "the loss belongs to a partition's log, and the request names it",
    )
    .destroying()
    .repairing(),
    without_subject(
        "ActOnJobs",
        "jobs.act",
        "each selected job is skipped if it has changed",
    )
    .destroying(),
    without_subject("AddNode", "cluster.add", CLUSTER).repairing(),
    without_subject("AddPartitions", "partition.add", CREATES),
    without_subject("BeginRestore", "tenant.restore-begin", RESTORE),
    on("CancelMove", "operation.cancel", Subject::Move),
    on("CancelOperation", "operation.cancel", Subject::Operation),
    without_subject("CancelRestore", "tenant.restore-cancel", RESTORE),
    on("ChangeKey", "key.change", Subject::Key),
    on("ChangeQueue", "queue.set", Subject::Queue),
    on("ChangeTenant", "tenant.change", Subject::Account),
    without_subject("CreateJoinToken", "cluster.token", CREATES).repairing(),
    on("CreateKey", "key.create", Subject::Account),
    without_subject("CreateOperator", "operator.create", CREATES),
    without_subject("CreateQueue", "queue.create", CREATES),
    on("CreateRole", "role.create", Subject::Role),
    without_subject("CreateTenant", "tenant.create", CREATES),
    on("CreateWebhook", "webhook.create", Subject::Topic),
    on("DeleteMessages", "messages.delete", Subject::Queue).destroying(),
    on("DeleteRole", "role.delete", Subject::Role).destroying(),
    on("DeleteTenant", "tenant.delete", Subject::Account).destroying(),
    on("EditSchedule", "schedule.set", Subject::Schedule),
    without_subject("FinishRestore", "tenant.restore", RESTORE),
    without_subject(
        "ImportDefinitions",
        "definitions.import",
        "an import concerns many objects, and has a dry run",
    ),
    without_subject("KeepCopy", "partition.keep-copy", PLACEMENT)
        .destroying()
        .repairing(),
    on("MoveMessages", "messages.move", Subject::Queue).destroying(),
    on("PauseQueue", "queue.pause", Subject::Queue),
    on("ReleaseMessage", "messages.release", Subject::Message),
    without_subject("RemoveNode", "cluster.remove", CLUSTER)
        .destroying()
        .repairing(),
    on("RemoveOperator", "operator.remove", Subject::Operator).destroying(),
    without_subject("ReportBackup", "backup.report", "a report states a fact"),
    on("ResendConfirmation", "subscription.resend", Subject::Topic),
    on("ResendMessage", "messages.resend", Subject::Message),
    without_subject("RestoreRecord", "tenant.restore-record", RESTORE),
    on("ResumeQueue", "queue.resume", Subject::Queue),
    without_subject("ResumeRestore", "restore.resume", RESTORE),
    on("RevokeKey", "key.revoke", Subject::Key).destroying(),
    on("RotateKey", "key.rotate", Subject::Key),
    without_subject(
        "RotateSeal",
        "seal.rotate",
        "the seal key belongs to the whole deployment",
    ),
    on("SetProtection", "queue.protect", Subject::Queue),
    without_subject("StageRestore", "tenant.restore-piece", RESTORE),
    without_subject("StartMove", "partition.move", PLACEMENT),
    without_subject("TransferLeadership", "cluster.transfer", CLUSTER).repairing(),
];

static REST: &[Action] = &[
    without_subject("AddGroup", "group.create", CREATES),
    without_subject("AddParts", "job.add_parts", LEASE),
    on("CancelJob", "job.cancel", Subject::Job).destroying(),
    on("CancelJobs", "jobs.cancel", Subject::Queue).destroying(),
    on("CancelTopicReplay", "replay.cancel", Subject::Topic),
    without_subject("ClaimFromQueues", "job.claim", CLAIM),
    without_subject("ClaimJobs", "job.claim", CLAIM),
    on("DeleteSchedule", "schedule.delete", Subject::Schedule).destroying(),
    on("DiscardJob", "job.discard", Subject::Job).destroying(),
    on("DiscardJobs", "jobs.discard", Subject::Queue).destroying(),
    without_subject("FailJob", "job.fail", LEASE),
    without_subject("HeartbeatJob", "job.heartbeat", LEASE),
    on("PauseJobs", "queue.pause", Subject::Queue),
    on("PauseSchedule", "schedule.pause", Subject::Schedule),
    on("PutSchedule", "schedule.set", Subject::Schedule),
    on("RemoveArchive", "archive.delete", Subject::Topic).destroying(),
    on("RemoveGroup", "group.delete", Subject::Topic).destroying(),
    on("RemoveLimits", "limits.remove", Subject::Limits),
    on("ReplayJob", "job.replay", Subject::Job),
    on("ReplayTopic", "replay.start", Subject::Topic),
    without_subject("ReportJobs", "job.report", LEASE),
    on("ResumeJobs", "queue.resume", Subject::Queue),
    on("ResumeSchedule", "schedule.resume", Subject::Schedule),
    on("RunJob", "job.run", Subject::Job),
    on("RunJobs", "jobs.run", Subject::Queue),
    on("RunSchedule", "schedule.run", Subject::Schedule),
    on("SendToJob", "job.send", Subject::Job),
    on("SetArchive", "archive.set", Subject::Topic),
    without_subject("SetJobResult", "job.set_result", LEASE),
    on("SetLimits", "limits.set", Subject::Limits),
    on("SignalJob", "job.signal", Subject::Job),
    without_subject("SnoozeJob", "job.snooze", LEASE),
    on("StartReplay", "quarantine.replay", Subject::Queue),
    on("StopReplay", "quarantine.stop_replay", Subject::QuarantineReplay),
    without_subject("SubmitJob", "job.submit", CREATES),
    without_subject("SubmitJobs", "job.submit", CREATES),
    without_subject("SucceedJob", "job.succeed", LEASE),
    without_subject("SuspendJob", "job.wait", LEASE),
];

static SQS: &[Action] = &[
    on("AddPermission", "queue.set", Subject::Queue),
    without_subject(
        "CancelMessageMoveTask",
        "move.cancel",
        "the task's handle names one run of one task",
    ),
    without_subject("ChangeMessageVisibility", "messages.change_visibility", LEASE),
    without_subject(
        "ChangeMessageVisibilityBatch",
        "messages.change_visibility",
        LEASE,
    ),
    without_subject("CreateQueue", "queue.create", CREATES),
    without_subject("DeleteMessage", "messages.acknowledge", LEASE),
    without_subject("DeleteMessageBatch", "messages.acknowledge", LEASE),
    on("DeleteQueue", "queue.delete", Subject::Queue).destroying(),
    on("PurgeQueue", "queue.purge", Subject::Queue).destroying(),
    without_subject("ReceiveMessage", "messages.receive", CLAIM),
    on("RemovePermission", "queue.set", Subject::Queue),
    on("SendMessage", "messages.send", Subject::Queue),
    on("SendMessageBatch", "messages.send", Subject::Queue),
    on("SetQueueAttributes", "queue.set", Subject::Queue),
    on("StartMessageMoveTask", "move.start", Subject::Queue).destroying(),
    on("TagQueue", "queue.tag", Subject::Queue),
    on("UntagQueue", "queue.tag", Subject::Queue),
];

static SNS: &[Action] = &[
    on("AddPermission", "topic.set", Subject::Topic),
    on("ConfirmSubscription", "subscription.confirm", Subject::Topic),
    without_subject("CreateTopic", "topic.create", CREATES),
    on("DeleteTopic", "topic.delete", Subject::Topic).destroying(),
    on("Publish", "messages.send", Subject::Topic),
    on("PublishBatch", "messages.send", Subject::Topic),
    on("PutDataProtectionPolicy", "topic.set", Subject::Topic),
    on("RemovePermission", "topic.set", Subject::Topic),
    on(
        "SetSubscriptionAttributes",
        "subscription.set",
        Subject::Subscription,
    ),
    on("SetTopicAttributes", "topic.set", Subject::Topic),
    on("Subscribe", "subscription.create", Subject::Topic),
    on("TagResource", "topic.tag", Subject::Topic),
    on("Unsubscribe", "subscription.delete", Subject::Subscription).destroying(),
    on("UntagResource", "topic.tag", Subject::Topic),
];

impl Api {
    /// Returns the API's actions.
    pub(super) fn actions(self) -> &'static [Action] {
        match self {
            Self::Admin => ADMIN,
            Self::Rest => REST,
            Self::Sqs => SQS,
            Self::Sns => SNS,
        }
    }

    /// Returns the action of the route with this name, or `None` if the route changes nothing.
    pub(super) fn action(self, route: &str) -> Option<&'static Action> {
        self.actions().iter().find(|action| action.route == route)
    }
}

const fn on(route: &'static str, name: &'static str, subject: Subject) -> Action {
    Action::new(route, name, Ok(subject))
}

const fn without_subject(route: &'static str, name: &'static str, reason: &'static str) -> Action {
    Action::new(route, name, Err(reason))
}

impl Action {
    const fn new(route: &'static str, name: &'static str, subject: Result<Subject, &'static str>) -> Self {
        Self {
            route,
            name,
            subject,
            destroys: false,
            repairs: false,
        }
    }

    const fn destroying(mut self) -> Self {
        self.destroys = true;
        self
    }

    const fn repairing(mut self) -> Self {
        self.repairs = true;
        self
    }

    /// Returns the name under which a rejection is noted, or `None` if a request with this body destroys nothing.
    pub(super) fn rejection_name(&self, body: &Value) -> Option<&'static str> {
        if !self.destroys || body["dry_run"] == true {
            return None;
        }

        match (self.route, body["action"].as_str()) {
            ("ActOnJobs", Some("cancel")) => Some("jobs.cancel"),
            ("ActOnJobs", Some("discard")) => Some("jobs.discard"),
            ("ActOnJobs", _) => None,
            _ => Some(self.name),
        }
    }
}
