//! Routes that list, show, pause and resume queues.

mod delivery;
mod details;
mod list;
mod outlook;
mod queue;
mod subscription_state;

pub use delivery::{Delivery, PauseQueue, ResumeQueue};
pub use details::{
    BlockedGroup, DeadLetterSource, JobLimits, JobRate, QueueDetails, QueueQuery, QueueTopic, QueueWorker,
    ShowQueue,
};
pub use list::{
    ListQueues, Order, QuarantineSums, QueueCounts, QueueList, QueueSums, QueuesQuery, Show, Sort,
};
pub use outlook::{OutlookLevel, OutlookState, QueueOutlook};
pub use queue::{Queue, QueueLine, QueueState, QueueStats, QueueType, SampleTime, Subscriber, WaitingJobs};
pub use subscription_state::SubscriptionState;
