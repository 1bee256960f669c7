//! Routes that create, list, show, change, protect, pause and resume queues.

mod deletion;
mod delivery;
mod details;
mod list;
mod outlook;
pub mod protection;
mod queue;
mod settings;
pub mod setup;
mod subscription_state;

pub use deletion::{Deletion, NameList, QueueSubscription, SubscriptionRole};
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
pub use settings::{ChangeQueue, CreateQueue, NewQueue, QueueChange, QueueOutcome, SetupOutcome};
pub use subscription_state::SubscriptionState;
