//! The specific cause of an error whose wire code has several causes.

/// A cause that distinguishes errors with the same code. The reason is sent in a response header, because response
/// bodies must match AWS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// An operator has suspended the account.
    Suspended,
    /// The policy of the queue or topic has a statement that denies the call.
    PolicyDenied,
    /// The queue is protected from purge and delete.
    Protected,
    /// Some node of the cluster is too old for the request.
    FeatureLevel,
    /// The server is still reading its journal.
    Starting,
    /// The account has used its share of a resource, as opposed to a quota.
    Share,
    /// A topic, subscription or policy statement exists with other settings.
    AlreadyExists,
    /// The queue has a running message move task.
    TaskRunning,
    /// The server has no such route, as opposed to no such resource.
    NoSuchPath,
}

impl Reason {
    /// The response header that carries the reason's name.
    pub const HEADER: &'static str = "x-holdfast-reason";

    const ALL: [Self; 9] = [
        Self::Suspended,
        Self::PolicyDenied,
        Self::Protected,
        Self::FeatureLevel,
        Self::Starting,
        Self::Share,
        Self::AlreadyExists,
        Self::TaskRunning,
        Self::NoSuchPath,
    ];

    /// Returns the reason with this name. A newer server may send names that this version does not know.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.name() == name)
    }

    /// Returns the value of the header.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Suspended => "suspended",
            Self::PolicyDenied => "policy_denied",
            Self::Protected => "protected",
            Self::FeatureLevel => "feature_level",
            Self::Starting => "starting",
            Self::Share => "share",
            Self::AlreadyExists => "already_exists",
            Self::TaskRunning => "task_running",
            Self::NoSuchPath => "no_such_path",
        }
    }
}
