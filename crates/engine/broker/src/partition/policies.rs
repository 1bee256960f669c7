//! The access policies of queues, published so that the reactors can read them without a request to the owner.
//!
//! The commit thread publishes a policy here before responding to the call that set the policy, so an acknowledged
//! policy is always in force.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use auth::Policy;
use parking_lot::RwLock;
use types::QueueKey;

/// The access policy of a queue: the text, and its lazily parsed forms.
#[derive(Debug)]
pub struct QueuePolicy {
    text: Arc<str>,
    read: OnceLock<Policy>,
    read_for_topics: OnceLock<Policy>,
}

impl QueuePolicy {
    /// Returns the parsed policy. Only the first call runs `read`, and the result is cached.
    pub fn read(&self, read: impl FnOnce(&str) -> Policy) -> &Policy {
        self.read.get_or_init(|| read(&self.text))
    }

    /// Returns the policy as parsed for deliveries from topics. Only the first call runs `read`, and the result is
    /// cached.
    pub fn read_for_topics(&self, read: impl FnOnce(&str) -> Policy) -> &Policy {
        self.read_for_topics.get_or_init(|| read(&self.text))
    }

    /// Returns the length of the text.
    pub fn text_bytes(&self) -> usize {
        self.text.len()
    }
}

/// Policies by queue. A lookup costs one atomic load while no queue has a policy.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    has_any: AtomicBool,
    by_queue: RwLock<HashMap<QueueKey, Arc<QueuePolicy>>>,
}

impl Policies {
    pub(crate) fn has_any(&self) -> bool {
        self.has_any.load(Ordering::Acquire)
    }

    pub(crate) fn get(&self, key: &QueueKey) -> Option<Arc<QueuePolicy>> {
        if !self.has_any() {
            return None;
        }
        let policies = self.by_queue.read();
        policies.get(key).cloned()
    }

    /// Copies a policy into a fresh allocation, to reduce memory fragmentation.
    pub(crate) fn relocate(&self, key: &QueueKey) {
        let mut policies = self.by_queue.write();
        if let Some(policy) = policies.get_mut(key) {
            *policy = Arc::new(QueuePolicy {
                text: Arc::from(&*policy.text),
                read: policy.read.clone(),
                read_for_topics: policy.read_for_topics.clone(),
            });
        }
    }

    pub(crate) fn set(&self, key: QueueKey, policy: Option<Arc<str>>) {
        let mut policies = self.by_queue.write();
        match policy {
            // The text is unchanged, so keep the parsed policy.
            Some(text) if policies.get(&key).is_some_and(|policy| policy.text == text) => {}
            Some(text) => {
                let policy = QueuePolicy {
                    text,
                    read: OnceLock::new(),
                    read_for_topics: OnceLock::new(),
                };
                policies.insert(key, Arc::new(policy));
            }
            None => {
                policies.remove(&key);
            }
        }

        self.has_any.store(!policies.is_empty(), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use types::TenantId;

    use super::*;

    #[test]
    fn a_policy_is_read_once_until_another_is_set() {
        let policies = Policies::default();
        let key = QueueKey {
            tenant: TenantId::DEV,
            name: "q".parse().unwrap(),
        };
        let mut texts = Vec::new();
        for text in ["one", "one", "two"] {
            policies.set(key.clone(), Some(text.into()));
            for _ in 0..3 {
                policies.get(&key).unwrap().read(|text| {
                    texts.push(text.to_owned());
                    Policy::default()
                });
            }
        }
        assert_eq!(texts, ["one", "two"]);
        policies.set(key.clone(), None);
        assert!(policies.get(&key).is_none());
    }
}
