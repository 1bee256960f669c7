//! The routes by which jobs, schedules and limits are managed.

use serde::Serialize;
use serde_json::Value;

use crate::held_groups::{HeldGroupPage, HeldGroupsQuery};
use crate::job::{CancelInput, DiscardInput, JobPage, JobView, JobsQuery};
use crate::limits::{LimitsView, QueueLimits};
use crate::parts::{InboxInput, InboxReceipt, ListedParts, PartView, PartsQuery, SignalInput};
use crate::queue_control::{JobsActionInput, JobsActionOutcome, QueuePause};
use crate::replay::{BulkReplay, BulkReplayInput, Groups, QuarantineQuery, ReplayInput, ReplayedJob};
use crate::route::{Method, Nothing, Route};
use crate::rows::{RowsQuery, WorkflowRows};
use crate::schedule::{RunInput, SchedulePage, ScheduleQuery, ScheduleView, SchedulesQuery};
use crate::submission::{ScheduleInput, Submission};
use crate::timeline::{JobQuery, TimelineView};

macro_rules! routes {
    ($($name:ident: $method:ident $template:literal, $path:ty, $query:ty, $body:ty => $reply:ty;)+) => {$(
        #[doc = concat!("The route `", stringify!($method), " ", $template, "`.")]
        #[derive(Debug)]
        pub struct $name;

        impl $name {
            /// The method as text, for the server's routing table.
            pub const METHOD_NAME: &'static str = stringify!($method);
            /// The path with its placeholders.
            pub const TEMPLATE: &'static str = $template;
        }

        impl Route for $name {
            const METHOD: Method = Method::$method;
            const PATH: &'static str = Self::TEMPLATE;
            type Path = $path;
            type Query = $query;
            type Body = $body;
            type Reply = $reply;
        }
    )+};
}

routes! {
    // Columns: name, method, path, path parameters, query, body, response.
    SubmitJob: PUT "/jobs/{queue}/{id}", JobPath, Nothing, Submission<'static, u64> => Job;
    ShowJob: GET "/jobs/{queue}/{id}", JobPath, JobQuery, Nothing => JobWithTimeline;
    ListJobs: GET "/jobs/{queue}", QueuePath, JobsQuery, Nothing => JobPage<'static>;
    RunJob: POST "/jobs/{queue}/{id}/run", JobPath, Nothing, Nothing => Job;
    CancelJob: POST "/jobs/{queue}/{id}/cancel", JobPath, Nothing, CancelInput => Job;
    DiscardJob: POST "/jobs/{queue}/{id}/discard", JobPath, Nothing, DiscardInput<'static> => Job;
    ReplayJob: POST "/jobs/{queue}/{id}/replay", JobPath, Nothing, ReplayInput<'static> => ReplayedJob<'static>;
    RunJobs: POST "/jobs/{queue}/run", QueuePath, Nothing, JobsActionInput => JobsActionOutcome;
    CancelJobs: POST "/jobs/{queue}/cancel", QueuePath, Nothing, JobsActionInput => JobsActionOutcome;
    DiscardJobs: POST "/jobs/{queue}/discard", QueuePath, Nothing, JobsActionInput => JobsActionOutcome;
    PauseJobs: POST "/jobs/{queue}/pause", QueuePath, Nothing, Nothing => QueuePause<'static>;
    ResumeJobs: POST "/jobs/{queue}/resume", QueuePath, Nothing, Nothing => QueuePause<'static>;
    ListParts: GET "/jobs/{queue}/{id}/parts", JobPath, PartsQuery, Nothing => ListedParts<'static>;
    ListRows: GET "/jobs/{queue}/{id}/rows", JobPath, RowsQuery, Nothing => WorkflowRows;
    SignalJob: PUT "/jobs/{queue}/{id}/signals/{signal}", SignalPath, Nothing, SignalInput<Value> => Part;
    SendToJob: POST "/jobs/{queue}/{id}/inbox/{channel}", ChannelPath, Nothing, InboxInput<Value> => InboxReceipt<'static>;
    ShowQuarantine: GET "/quarantine/{queue}", QueuePath, QuarantineQuery, Nothing => Groups<'static>;
    StartReplay: POST "/quarantine/{queue}/replay", QueuePath, Nothing, BulkReplayInput => BulkReplay<'static>;
    ShowReplay: GET "/quarantine/{queue}/replay", QueuePath, Nothing, Nothing => BulkReplay<'static>;
    StopReplay: DELETE "/quarantine/{queue}/replay", QueuePath, Nothing, Nothing => BulkReplay<'static>;
    SetLimits: PUT "/limits/{queue}", QueuePath, Nothing, QueueLimits<u64> => LimitsView<'static>;
    ShowLimits: GET "/limits/{queue}", QueuePath, Nothing, Nothing => LimitsView<'static>;
    RemoveLimits: DELETE "/limits/{queue}", QueuePath, Nothing, Nothing => LimitsView<'static>;
    ListHeldGroups: GET "/limits/{queue}/groups", QueuePath, HeldGroupsQuery, Nothing => HeldGroupPage;
    PutSchedule: PUT "/schedules/{queue}/{name}", SchedulePath, Nothing, ScheduleInput<'static, u64> => Schedule;
    ShowSchedule: GET "/schedules/{queue}/{name}", SchedulePath, ScheduleQuery, Nothing => Schedule;
    ListSchedules: GET "/schedules/{queue}", QueuePath, SchedulesQuery, Nothing => SchedulePage<'static>;
    PauseSchedule: POST "/schedules/{queue}/{name}/pause", SchedulePath, Nothing, Nothing => Schedule;
    ResumeSchedule: POST "/schedules/{queue}/{name}/resume", SchedulePath, Nothing, Nothing => Schedule;
    RunSchedule: POST "/schedules/{queue}/{name}/run", SchedulePath, Nothing, RunInput => Job;
    DeleteSchedule: DELETE "/schedules/{queue}/{name}", SchedulePath, Nothing, Nothing => Schedule;
}

/// A job as a client reads it.
pub type Job = JobView<'static>;
/// A job with its history as a client reads it.
pub type JobWithTimeline = TimelineView<'static>;
/// A workflow part as a client reads it.
pub type Part = PartView<'static>;
/// A schedule as a client reads it.
pub type Schedule = ScheduleView<'static>;

/// Path parameters that identify a queue.
#[derive(Debug, Clone, Serialize)]
pub struct QueuePath {
    pub queue: String,
}

impl QueuePath {
    /// Creates the path parameters from a queue name.
    pub fn new(queue: impl Into<String>) -> Self {
        Self { queue: queue.into() }
    }
}

/// Path parameters that identify a job.
#[derive(Debug, Clone, Serialize)]
pub struct JobPath {
    pub queue: String,
    pub id: String,
}

/// Path parameters that identify a signal of a job.
#[derive(Debug, Clone, Serialize)]
pub struct SignalPath {
    pub queue: String,
    pub id: String,
    pub signal: String,
}

/// Path parameters that identify a channel of a job's inbox.
#[derive(Debug, Clone, Serialize)]
pub struct ChannelPath {
    pub queue: String,
    pub id: String,
    pub channel: String,
}

/// Path parameters that identify a schedule.
#[derive(Debug, Clone, Serialize)]
pub struct SchedulePath {
    pub queue: String,
    pub name: String,
}
