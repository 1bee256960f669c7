//! The access policies of queues and topics, and the test whether a later policy withdraws access.

use std::collections::BTreeMap;
use std::fmt;

use queue_core::{AttributeChange, Command, Partition, TopicChange, TopicStep};
use serde_json::Value;
use types::{QueueKey, TenantId, TopicKey, WallTime};

/// The attribute that holds a topic's policy.
const TOPIC_POLICY: &str = "Policy";

/// A queue or a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource {
    Queue(QueueKey),
    Topic(TopicKey),
}

/// The policy of one resource at one time.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Policy {
    text: Option<Box<str>>,
    /// Time at which the resource was created, which tells it from a successor of the same name.
    created: WallTime,
    /// Time at which a queue's attributes were last changed. For a topic, the time of its creation.
    modified: WallTime,
}

/// The policies of all queues and topics, including those without a text.
#[derive(Debug, Default)]
pub(super) struct Policies(pub(super) BTreeMap<Resource, Policy>);

/// The policies in the later backups. Each resource has its distinct versions, newest first.
#[derive(Debug, Default)]
pub(super) struct LaterPolicies(BTreeMap<Resource, Vec<PolicyVersion>>);

/// A policy, and the newest backup that has it.
#[derive(Debug)]
pub(super) struct PolicyVersion {
    pub(super) backup: String,
    pub(super) policy: Policy,
}

impl LaterPolicies {
    /// Adds the policies of a backup that is older than those added before.
    pub(super) fn add(&mut self, backup: &str, policies: Policies) {
        for (resource, policy) in policies.0 {
            let versions = self.0.entry(resource).or_default();
            if versions.last().is_none_or(|last| last.policy != policy) {
                let backup = backup.to_owned();
                versions.push(PolicyVersion { backup, policy });
            }
        }
    }

    /// Returns the last version of a restored policy, even if the resource was deleted afterwards. A successor of the
    /// same name counts only if it grants the restored access again, because a client may have created it after a
    /// mistaken deletion.
    pub(super) fn latest(&self, resource: &Resource, restored: &Policy) -> Option<&PolicyVersion> {
        let versions = self.0.get(resource)?;
        let newest = versions.first()?;
        if newest.policy.created > restored.created && !newest.policy.withdraws_from(restored) {
            return Some(newest);
        }

        let oldest_first = versions.iter().rev();
        oldest_first
            .filter(|version| version.policy.follows(restored))
            .max_by_key(|version| version.policy.modified)
    }
}

impl Policies {
    /// Adds the policies of the selected accounts.
    pub(super) fn add(&mut self, state: &Partition, is_selected: &dyn Fn(TenantId) -> bool) {
        for queue in state.queues().filter(|queue| is_selected(queue.key().tenant)) {
            let policy = Policy {
                text: queue.attributes().policy.clone(),
                created: queue.created(),
                modified: queue.modified(),
            };
            self.0.insert(Resource::Queue(queue.key().clone()), policy);
        }

        for topic in state.topics().filter(|topic| is_selected(topic.key.tenant)) {
            let policy = Policy {
                text: topic.attributes.get(TOPIC_POLICY).cloned(),
                created: topic.created,
                modified: topic.created,
            };
            self.0.insert(Resource::Topic(topic.key.clone()), policy);
        }
    }
}

impl Policy {
    pub(super) const fn is_set(&self) -> bool {
        self.text.is_some()
    }

    /// Returns whether this policy is a later version of `earlier`.
    fn follows(&self, earlier: &Self) -> bool {
        self.created == earlier.created && self.modified >= earlier.modified
    }

    /// Returns whether this policy lacks an `Allow` statement of `earlier`, or adds a `Deny` statement.
    pub(super) fn withdraws_from(&self, earlier: &Self) -> bool {
        if self.text == earlier.text {
            return false;
        }

        let before = earlier.statements();
        let after = self.statements();
        let denies = |statement: &Value| statement["Effect"] == "Deny";
        before.iter().any(|one| !denies(one) && !after.contains(one))
            || after.iter().any(|one| denies(one) && !before.contains(one))
    }

    /// Returns the command that gives this policy to a resource of `state`.
    pub(super) fn command(&self, state: &Partition, resource: &Resource) -> Option<Command> {
        Some(match resource {
            Resource::Queue(key) => Command::SetQueueAttributes {
                queue: state.queue_id(key)?,
                attributes: vec![AttributeChange::Policy(self.text.clone())],
            },
            Resource::Topic(key) => Command::Topic(Box::new(TopicChange {
                key: key.clone(),
                step: TopicStep::SetAttribute {
                    name: TOPIC_POLICY.into(),
                    value: self.text.clone(),
                    revision: None,
                },
            })),
        })
    }

    fn statements(&self) -> Vec<Value> {
        let document = self
            .text
            .as_deref()
            .and_then(|text| serde_json::from_str::<Value>(text).ok());
        match document.as_ref().and_then(|document| document.get("Statement")) {
            Some(Value::Array(statements)) => statements.clone(),
            Some(statement) => vec![statement.clone()],
            None => Vec::new(),
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Queue(key) => write!(f, "queue {} of account {}", key.name, key.tenant),
            Self::Topic(key) => write!(f, "topic {} of account {}", key.name, key.tenant),
        }
    }
}
