//! Accounts as the API shows them: their limits, what they use, and what they ask of this node.

use queue_core::{OperatorChange, Quotas, Tenant, Tenants, Usage};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::TenantId;

use crate::activity::Activity;
use crate::answer::{AdminAnswer, encode};
use crate::api::{AdminApi, Said};
use crate::refusals::{invalid, refused};

/// The account that a path names.
#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct AccountPath {
    /// Account number (12 digits) or name
    pub(crate) tenant: String,
}

/// Limits of an account; a field that is missing or null means no limit
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AccountQuotas {
    /// Queues and topics
    queues: Option<u64>,
    /// Messages in all queues
    messages: Option<u64>,
    /// Bytes stored
    bytes: Option<u64>,
    /// Messages in flight
    in_flight: Option<u64>,
    /// Requests per second on each node
    requests_per_second: Option<u64>,
}

/// Usage of an account
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct AccountUsage {
    /// Queues and topics
    queues: u64,
    messages: u64,
    bytes: u64,
    in_flight: u64,
}

/// A managed account
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Account {
    /// Account number, 12 digits
    account: String,
    name: String,
    created: String,
    /// Whether its requests are refused
    suspended: bool,
    /// Number of access keys
    keys: usize,
    quotas: AccountQuotas,
    usage: AccountUsage,
    /// Its requests on this node
    per_second: Activity,
}

impl From<AccountQuotas> for Quotas {
    fn from(fields: AccountQuotas) -> Self {
        Self {
            queues_max: fields.queues,
            messages_max: fields.messages,
            bytes_max: fields.bytes,
            in_flight_max: fields.in_flight,
            requests_per_second_max: fields.requests_per_second,
        }
    }
}

impl From<Quotas> for AccountQuotas {
    fn from(quotas: Quotas) -> Self {
        Self {
            queues: quotas.queues_max,
            messages: quotas.messages_max,
            bytes: quotas.bytes_max,
            in_flight: quotas.in_flight_max,
            requests_per_second: quotas.requests_per_second_max,
        }
    }
}

impl From<Usage> for AccountUsage {
    fn from(usage: Usage) -> Self {
        Self {
            queues: usage.queues,
            messages: usage.messages,
            bytes: usage.bytes,
            in_flight: usage.in_flight,
        }
    }
}

impl Account {
    pub(crate) fn new(id: TenantId, tenant: &Tenant, usage: Usage, per_second: Activity) -> Self {
        Self {
            account: id.to_string(),
            name: tenant.name.to_string(),
            created: tenant.created.to_rfc3339(),
            suspended: tenant.is_suspended,
            keys: tenant.keys.len(),
            quotas: tenant.quotas.into(),
            usage: usage.into(),
            per_second,
        }
    }
}

/// Returns the name that a managed account has.
pub(crate) fn name_of(tenants: &Tenants, tenant: TenantId) -> Option<String> {
    tenants.get(&tenant).map(|managed| managed.name.to_string())
}

/// Reads the number of an account.
pub(crate) fn account_number(text: &str) -> Result<TenantId, AdminAnswer> {
    text.parse().map_err(|_| {
        invalid(
            format!("{text:?} is not an account number"),
            "an account number has 12 digits",
            r#""account": "200000000001""#,
        )
    })
}

impl AdminApi {
    /// Returns what each account uses.
    pub(crate) async fn usages(&self) -> Result<impl Fn(TenantId) -> Usage + use<>, AdminAnswer> {
        let queues = self.broker.queues().await.map_err(|error| refused(&error))?;
        let broker = self.broker.clone();
        Ok(move |tenant| {
            let topics = broker.topics().page(tenant, None, usize::MAX);
            let of_topics = Usage {
                queues: topics.len() as u64,
                bytes: topics.iter().map(|topic| topic.held_bytes()).sum(),
                ..Usage::default()
            };
            // In the order of accounts.
            let from = queues.partition_point(|queue| queue.key().tenant < tenant);
            let own = queues[from..]
                .iter()
                .take_while(|queue| queue.key().tenant == tenant);
            own.fold(of_topics, |sum, queue| Usage {
                queues: sum.queues + 1,
                messages: sum.messages + queue.counters.total(),
                bytes: sum.bytes + queue.held_bytes,
                in_flight: sum.in_flight + queue.counters.in_flight,
            })
        })
    }

    /// Returns a managed account as it is now.
    pub(crate) async fn account(&self, id: TenantId) -> Result<Account, AdminAnswer> {
        let usage = self.usages().await?(id);
        let tenants = self.directory.said().tenants;
        let tenant = tenants.get(&id).ok_or_else(|| {
            let error = broker::BrokerError::Queue(queue_core::QueueError::NoSuchTenant);
            refused(&error)
        })?;
        Ok(Account::new(id, tenant, usage, self.activities()(id)))
    }

    pub(crate) async fn limit(
        &self,
        actor: &str,
        tenant: TenantId,
        quotas: Quotas,
    ) -> Result<(), AdminAnswer> {
        let said = Said {
            action: "tenant.set_quotas",
            target: &tenant.to_string(),
            detail: &encode(&AccountQuotas::from(quotas)),
        };
        self.change(actor, said, OperatorChange::SetQuotas { tenant, quotas })
            .await
    }
}
