//! The definitions document: accounts with their quotas and roles, and queues, topics and schedules with their
//! settings.
//!
//! The document can be saved, compared and applied. It contains no messages and no keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use admin_model::accounts::quotas::AccountQuotas;
use admin_model::definitions::SCHEMA;
use api_core::permissions::keeping_protection;
use broker::{Broker, KnownTopic};
use queue_core::{JobLimits, QueueView, Schedule};
use rest_api::queue_limits;
use rest_model::limits::QueueLimits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sqs_api::SqsApi;
use types::limits::{QUEUE_NAME_BYTES_MAX, TOPIC_NAME_BYTES_MAX};
use types::{PartitionId, QueueKey, TenantId, TopicKey};

use crate::access::directory::Directory;
use crate::accounts::account::account_quotas;
use crate::definitions::defined_roles::DefinedRole;
use crate::definitions::defined_schedules::DefinedSchedule;
use crate::definitions::defined_topics::{DefinedTopic, export_warning};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{invalid_field, refused};

/// Queue attribute whose reduction deletes messages.
pub(crate) const RETENTION: &str = "MessageRetentionPeriod";
const POLICY: &str = "Policy";

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Definitions {
    /// holdfast.definitions/v1
    pub(crate) schema: String,
    #[serde(default)]
    pub(crate) tenants: Vec<DefinedAccount>,
    #[serde(default)]
    pub(crate) queues: Vec<DefinedQueue>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) topics: Vec<DefinedTopic>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) schedules: Vec<DefinedSchedule>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) roles: Vec<DefinedRole>,
    /// What an export leaves out; an import ignores this
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DefinedAccount {
    /// Account number, 12 digits
    pub(crate) account: String,
    pub(crate) name: String,
    /// Quotas to set; an import keeps those that are missing or null
    #[serde(default)]
    pub(crate) quotas: AccountQuotas,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DefinedQueue {
    pub(crate) account: String,
    pub(crate) name: String,
    /// Attributes as for SetQueueAttributes
    #[serde(default)]
    pub(crate) attributes: BTreeMap<String, String>,
    /// Tags of a new queue. Of an existing queue, an import sets only `holdfast:max-wait-seconds`, the acceptable wait
    #[serde(default)]
    pub(crate) tags: BTreeMap<String, String>,
    /// Limits as for PUT /limits/{queue}; without them an import leaves those of the queue as they are
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) limits: Option<QueueLimits>,
}

/// The parsed keys of the queues and topics in [`Definitions`], in document order.
pub(crate) struct Keys {
    pub(crate) queues: Vec<QueueKey>,
    pub(crate) topics: Vec<TopicKey>,
    /// The queue of each schedule.
    pub(crate) schedules: Vec<QueueKey>,
}

impl DefinedAccount {
    /// Returns the quotas that an import gives the account `old`. An import lifts no quota.
    pub(crate) fn quotas_over(&self, old: Option<&Self>) -> AccountQuotas {
        let new = self.quotas;
        let old = old.map(|old| old.quotas).unwrap_or_default();
        AccountQuotas {
            queues: new.queues.or(old.queues),
            messages: new.messages.or(old.messages),
            bytes: new.bytes.or(old.bytes),
            in_flight: new.in_flight.or(old.in_flight),
            requests_per_second: new.requests_per_second.or(old.requests_per_second),
        }
    }
}

impl DefinedQueue {
    /// Returns the attributes that an import gives the queue `old`. A protected queue stays protected.
    pub(crate) fn attributes_over(&self, old: Option<&Self>) -> BTreeMap<String, String> {
        let mut attributes = self.attributes.clone();
        let old_policy = old.and_then(|old| old.attributes.get(POLICY));

        // A policy that cannot be parsed stays as it is, so that the import reports the error.
        if let (Some(policy), Some(old_policy)) = (attributes.get_mut(POLICY), old_policy)
            && let Ok(protected) = keeping_protection(old_policy, policy)
        {
            *policy = protected;
        }
        attributes
    }
}

impl Definitions {
    pub(crate) fn empty() -> Self {
        Self {
            schema: SCHEMA.to_owned(),
            tenants: Vec::new(),
            queues: Vec::new(),
            topics: Vec::new(),
            schedules: Vec::new(),
            roles: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// Returns a document with only the retentions of queues, quarantines and archives, which are the settings that can
    /// delete messages.
    pub(crate) fn retentions(&self) -> Self {
        let queues = self.queues.iter().filter_map(|queue| {
            let retention = queue.attributes.get_key_value(RETENTION);
            let limits = queue.limits.filter(|limits| limits.quarantine_seconds.is_some());
            (retention.is_some() || limits.is_some()).then(|| DefinedQueue {
                account: queue.account.clone(),
                name: queue.name.clone(),
                attributes: retention
                    .map(|(name, value)| (name.clone(), value.clone()))
                    .into_iter()
                    .collect(),
                tags: BTreeMap::new(),
                limits,
            })
        });

        Self {
            queues: queues.collect(),
            topics: self
                .topics
                .iter()
                .filter_map(DefinedTopic::only_archive)
                .collect(),
            ..Self::empty()
        }
    }

    /// Removes the queues, topics and schedules from this document, and groups them by the partition of their account.
    pub(crate) fn take_parts(
        &mut self,
        keys: &Keys,
        home: impl Fn(TenantId) -> PartitionId,
    ) -> BTreeMap<PartitionId, Self> {
        let mut parts = BTreeMap::<PartitionId, Self>::new();

        for (queue, key) in self.queues.drain(..).zip(&keys.queues) {
            parts
                .entry(home(key.tenant))
                .or_insert_with(Self::empty)
                .queues
                .push(queue);
        }
        for (topic, key) in self.topics.drain(..).zip(&keys.topics) {
            parts
                .entry(home(key.tenant))
                .or_insert_with(Self::empty)
                .topics
                .push(topic);
        }
        for (schedule, key) in self.schedules.drain(..).zip(&keys.schedules) {
            parts
                .entry(home(key.tenant))
                .or_insert_with(Self::empty)
                .schedules
                .push(schedule);
        }

        parts
    }

    /// Checks the archive settings of every topic. A single error rejects the whole document.
    pub(crate) fn check_archives(&self) -> Result<(), AdminAnswer> {
        for (index, topic) in self.topics.iter().enumerate() {
            topic.archive().check().map_err(|cause| {
                let field = format!("/topics/{index}/archive");
                invalid_field(
                    &field,
                    "nothing was imported",
                    cause,
                    "correct the topic in the file",
                )
            })?;
        }
        Ok(())
    }

    /// Parses every name and account number. An export never contains an invalid name or number, so a single error
    /// rejects the whole document.
    pub(crate) fn keys(&self) -> Result<Keys, AdminAnswer> {
        for (index, tenant) in self.tenants.iter().enumerate() {
            account_at("tenants", index, &tenant.account)?;
        }

        let queue_key = |(list, index, field), account: &str, name: &str| {
            Ok(QueueKey {
                tenant: account_at(list, index, account)?,
                name: name.parse().map_err(|_| {
                    invalid_name(
                        &format!("/{list}/{index}/{field}"),
                        "queue",
                        name,
                        QUEUE_NAME_BYTES_MAX,
                    )
                })?,
            })
        };

        let queues = self.queues.iter().enumerate();
        let queues =
            queues.map(|(index, queue)| queue_key(("queues", index, "name"), &queue.account, &queue.name));
        let schedules = self.schedules.iter().enumerate();
        let schedules =
            schedules.map(|(index, one)| queue_key(("schedules", index, "queue"), &one.account, &one.queue));
        let topics = self
            .topics
            .iter()
            .enumerate()
            .map(|(index, DefinedTopic { account, name, .. })| {
                Ok(TopicKey {
                    tenant: account_at("topics", index, account)?,
                    name: name.parse().map_err(|_| {
                        invalid_name(
                            &format!("/topics/{index}/name"),
                            "topic",
                            name,
                            TOPIC_NAME_BYTES_MAX,
                        )
                    })?,
                })
            });

        Ok(Keys {
            queues: queues.collect::<Result<_, AdminAnswer>>()?,
            topics: topics.collect::<Result<_, AdminAnswer>>()?,
            schedules: schedules.collect::<Result<_, AdminAnswer>>()?,
        })
    }
}

/// Parses the account number of the item at `index` in the document's list `list`.
fn account_at(list: &str, index: usize, text: &str) -> Result<TenantId, AdminAnswer> {
    text.parse().map_err(|_| {
        let cause = format!("{text:?} is not an account number, which has 12 digits");
        invalid_field(
            &format!("/{list}/{index}/account"),
            "nothing was imported",
            cause,
            "correct the account in the file",
        )
    })
}

fn invalid_name(field: &str, kind: &str, name: &str, length: usize) -> AdminAnswer {
    let cause = format!(
        "{name:?} is not a {kind} name, which has 1 to {length} letters, digits, hyphens and underscores, and may end in .fifo"
    );
    invalid_field(
        field,
        "nothing was imported",
        cause,
        "correct the name in the file",
    )
}

/// A snapshot of all queues and topics of one partition. The settings are shared with the state, not copied.
pub(crate) struct Inventory {
    views: Arc<Vec<QueueView>>,
    pub(crate) topics: Vec<Arc<KnownTopic>>,
}

pub(crate) async fn take_inventory(broker: &Broker) -> Result<Inventory, AdminAnswer> {
    let topics = broker.current_topics().await;
    Ok(Inventory {
        topics: topics.map_err(|error| refused(&error))?.all(),
        views: broker.queues().await.map_err(|error| refused(&error))?,
    })
}

/// Returns the schedules of the inventory's queues, each paired with its queue's key, sorted by queue and name.
pub(crate) async fn schedules_of(
    broker: &Broker,
    inventory: &Inventory,
) -> Result<Vec<(QueueKey, Arc<Schedule>)>, AdminAnswer> {
    let state = broker.state().await.map_err(|error| refused(&error))?;
    let keys: BTreeMap<_, _> = inventory
        .queues()
        .into_iter()
        .map(|queue| (queue.id, queue.key()))
        .collect();

    let keyed =
        |schedule: &Arc<Schedule>| Some((QueueKey::clone(keys.get(&schedule.queue)?), schedule.clone()));
    let mut schedules: Vec<_> = state.schedules().filter_map(keyed).collect();
    schedules.sort_unstable_by(|one, other| (&one.0, &one.1.name).cmp(&(&other.0, &other.1.name)));
    Ok(schedules)
}

/// Returns the current definitions of the existing queues that `other` names.
pub(crate) fn existing_queues(inventory: &Inventory, sqs: &SqsApi, other: &Definitions) -> Definitions {
    let named: BTreeSet<_> = other
        .queues
        .iter()
        .map(|queue| (&*queue.account, &*queue.name))
        .collect();

    let mut queues = Vec::new();
    for queue in inventory.queues() {
        if named.contains(&(&*queue.key().tenant.to_string(), queue.key().name.as_str())) {
            queues.push(defined_queue(sqs, queue));
        }
    }

    Definitions {
        queues,
        ..Definitions::empty()
    }
}

/// Returns the definitions of the managed accounts.
pub(crate) fn defined_accounts(directory: &Directory) -> Vec<DefinedAccount> {
    let managed = directory.records().tenants;
    let tenants = managed.iter().map(|(id, tenant)| DefinedAccount {
        account: id.to_string(),
        name: tenant.name.to_string(),
        quotas: account_quotas(tenant.quotas),
    });
    tenants.collect()
}

/// Returns warnings about account state that an export omits.
pub(crate) fn account_warnings(directory: &Directory) -> Vec<String> {
    let managed = directory.records().tenants;
    let suspended = managed.iter().filter(|(_, tenant)| tenant.is_suspended);
    suspended
        .map(|(id, _)| format!("account {id} is suspended; an import does not suspend it"))
        .collect()
}

/// Builds a queue's definition from its view, without a broker request, which would wait behind the account's own
/// requests.
pub(crate) fn defined_queue(sqs: &SqsApi, queue: &QueueView) -> DefinedQueue {
    let key = queue.key();
    let attributes = sqs.shown_attributes(queue.attributes()).into_iter();
    // The `.fifo` suffix of the name already implies this attribute.
    let settable = attributes.filter(|(name, _)| *name != "FifoQueue");
    DefinedQueue {
        account: key.tenant.to_string(),
        name: key.name.to_string(),
        attributes: settable.map(|(name, value)| (name.to_owned(), value)).collect(),
        limits: (queue.limits != JobLimits::default()).then(|| queue_limits(queue.limits)),
        // An import must not mark a queue as unread again.
        tags: queue
            .tags()
            .filter(|(key, _)| *key != queue_core::UNREAD_TAG)
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect(),
    }
}

impl Inventory {
    /// Returns all queues except webhook queues, because subscribing a webhook again creates a new queue under a new
    /// name.
    pub(crate) fn queues(&self) -> Vec<&QueueView> {
        let of_webhooks: BTreeSet<_> = self
            .topics
            .iter()
            .flat_map(|topic| {
                let webhooks = topic.subscriptions.values().filter(|one| one.owns_queue);
                webhooks.filter_map(|one| Some(topic.key.queue(one.queue.as_ref()?)))
            })
            .collect();
        let views = self.views.iter();
        views.filter(|queue| !of_webhooks.contains(queue.key())).collect()
    }

    /// Returns the keys of the queues that have messages.
    pub(crate) fn filled_queues(&self) -> BTreeSet<QueueKey> {
        let filled = self
            .views
            .iter()
            .filter(|queue| queue.counters.total() + queue.withheld > 0);
        filled.map(|queue| QueueKey::clone(queue.key())).collect()
    }

    /// Returns the queues that have quarantined jobs.
    pub(crate) fn filled_quarantines(&self) -> BTreeSet<QueueKey> {
        let filled = self
            .views
            .iter()
            .filter(|queue| queue.job_backlog.quarantined > 0);
        filled.map(|queue| QueueKey::clone(queue.key())).collect()
    }

    /// Returns warnings about state that an export omits or that an import cannot recreate.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let keys: BTreeSet<_> = self.views.iter().map(|queue| queue.key()).collect();

        for queue in self.queues() {
            let key = queue.key();
            let attributes = queue.attributes();
            if queue.is_paused {
                warnings.push(format!("queue {key} is paused; an import does not pause it"));
            }

            let target = attributes
                .redrive_policy
                .as_ref()
                .map(|policy| &policy.dead_letter_queue);
            if let Some(missing) = target.filter(|target| !keys.contains(target)) {
                warnings.push(format!("the dead-letter queue {missing} of {key} does not exist; an import cannot set that redrive policy"));
            }
        }

        warnings.extend(self.topics.iter().filter_map(|topic| export_warning(topic)));
        warnings
    }
}
