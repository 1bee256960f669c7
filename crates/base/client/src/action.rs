//! The SQS actions that the client calls.

use http::HeaderValue;

/// An operation of the SQS API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    CancelMessageMoveTask,
    ChangeMessageVisibility,
    ChangeMessageVisibilityBatch,
    CreateQueue,
    DeleteMessage,
    DeleteMessageBatch,
    DeleteQueue,
    /// Runs another action's checks without performing that action. A Holdfast extension.
    DryRun,
    GetQueueAttributes,
    GetQueueUrl,
    ListDeadLetterSourceQueues,
    ListMessageMoveTasks,
    ListQueueTags,
    ListQueues,
    PurgeQueue,
    ReceiveMessage,
    RemovePermission,
    SendMessage,
    SendMessageBatch,
    SetQueueAttributes,
    StartMessageMoveTask,
    TagQueue,
    UntagQueue,
}

impl Action {
    /// Returns the value of the `X-Amz-Target` header for the action.
    pub const fn target(self) -> &'static str {
        match self {
            Self::CancelMessageMoveTask => "AmazonSQS.CancelMessageMoveTask",
            Self::ChangeMessageVisibility => "AmazonSQS.ChangeMessageVisibility",
            Self::ChangeMessageVisibilityBatch => "AmazonSQS.ChangeMessageVisibilityBatch",
            Self::CreateQueue => "AmazonSQS.CreateQueue",
            Self::DeleteMessage => "AmazonSQS.DeleteMessage",
            Self::DeleteMessageBatch => "AmazonSQS.DeleteMessageBatch",
            Self::DeleteQueue => "AmazonSQS.DeleteQueue",
            Self::DryRun => "AmazonSQS.DryRun",
            Self::GetQueueAttributes => "AmazonSQS.GetQueueAttributes",
            Self::GetQueueUrl => "AmazonSQS.GetQueueUrl",
            Self::ListDeadLetterSourceQueues => "AmazonSQS.ListDeadLetterSourceQueues",
            Self::ListMessageMoveTasks => "AmazonSQS.ListMessageMoveTasks",
            Self::ListQueueTags => "AmazonSQS.ListQueueTags",
            Self::ListQueues => "AmazonSQS.ListQueues",
            Self::PurgeQueue => "AmazonSQS.PurgeQueue",
            Self::ReceiveMessage => "AmazonSQS.ReceiveMessage",
            Self::RemovePermission => "AmazonSQS.RemovePermission",
            Self::SendMessage => "AmazonSQS.SendMessage",
            Self::SendMessageBatch => "AmazonSQS.SendMessageBatch",
            Self::SetQueueAttributes => "AmazonSQS.SetQueueAttributes",
            Self::StartMessageMoveTask => "AmazonSQS.StartMessageMoveTask",
            Self::TagQueue => "AmazonSQS.TagQueue",
            Self::UntagQueue => "AmazonSQS.UntagQueue",
        }
    }

    /// Returns the name of the action.
    pub fn name(self) -> &'static str {
        self.target().trim_start_matches("AmazonSQS.")
    }

    /// Returns whether the action may change state. A receive counts as a change, because receiving hides messages and
    /// increases their receive count.
    pub const fn is_change(self) -> bool {
        match self {
            Self::DryRun
            | Self::GetQueueAttributes
            | Self::GetQueueUrl
            | Self::ListDeadLetterSourceQueues
            | Self::ListMessageMoveTasks
            | Self::ListQueueTags
            | Self::ListQueues => false,
            Self::CancelMessageMoveTask
            | Self::ChangeMessageVisibility
            | Self::ChangeMessageVisibilityBatch
            | Self::CreateQueue
            | Self::DeleteMessage
            | Self::DeleteMessageBatch
            | Self::DeleteQueue
            | Self::PurgeQueue
            | Self::ReceiveMessage
            | Self::RemovePermission
            | Self::SendMessage
            | Self::SendMessageBatch
            | Self::SetQueueAttributes
            | Self::StartMessageMoveTask
            | Self::TagQueue
            | Self::UntagQueue => true,
        }
    }

    pub const fn header(self) -> HeaderValue {
        HeaderValue::from_static(self.target())
    }
}
