//! Accounts as the API returns them, with their quotas, usage and request rates on this node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use admin_model::accounts::activity::Activity;
use admin_model::accounts::quotas::{AccountQuotas, Limit};
use admin_model::accounts::tenants::{Account, AccountUsage};
use broker::Broker;
use diagnosis::samples::Sample;
use queue_core::{OperatorChange, Quotas, Tenant, Tenants, Usage};
use serde::{Deserialize, Serialize};
use telemetry::Metrics;
use types::{PartitionId, TenantId};

use crate::access::directory::Directory;
use crate::accounts::activity::activities_of;
use crate::fanout::{Partitions, Question};
use crate::protocol::answer::{AdminAnswer, encode};
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{broken, refused};
use crate::protocol::request_context::RequestContext;
use crate::protocol::rule::Rule;
use crate::sampler::Sampler;
use crate::state::archives::archives_in;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::lookups::{Lookups, Usages};
use crate::state::server_state::{FromState, ServerState};
use crate::state::usage::usage_in;

/// Fraction of a quota at which an account is reported as near the limit.
const NEAR: f64 = 0.95;

/// Usage and queue count of an account in its partition.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Load {
    pub(crate) usage: AccountUsage,
    /// Number of queues, not counting topics.
    pub(crate) queues: usize,
}

/// Usage and queue count of each of the caller's accounts that has queues or topics.
#[derive(Debug)]
pub(crate) struct Loads {
    pub(crate) accounts: BTreeMap<TenantId, Load>,
    pub(crate) missing: Vec<PartitionId>,
}

/// Query that asks a partition for the usage and queue count of all its accounts, or of a single account.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LoadsQuestion {
    only: Option<TenantId>,
    max_age: Option<u32>,
}

pub(crate) fn stored_quotas(fields: AccountQuotas) -> Quotas {
    Quotas {
        queues_max: fields.queues,
        messages_max: fields.messages,
        bytes_max: fields.bytes,
        in_flight_max: fields.in_flight,
        requests_per_second_max: fields.requests_per_second,
    }
}

pub(crate) fn account_quotas(quotas: Quotas) -> AccountQuotas {
    AccountQuotas {
        queues: quotas.queues_max,
        messages: quotas.messages_max,
        bytes: quotas.bytes_max,
        in_flight: quotas.in_flight_max,
        requests_per_second: quotas.requests_per_second_max,
    }
}

fn account_usage(usage: Usage, archived_bytes: u64) -> AccountUsage {
    AccountUsage {
        queues: usage.queues,
        messages: usage.messages,
        bytes: usage.bytes,
        in_flight: usage.in_flight,
        archived_bytes,
    }
}

impl Question for LoadsQuestion {
    const NAME: &'static str = "loads";
    type Part = Vec<(TenantId, Load)>;
    type Services = (Broker, Arc<Sampler>, Arc<Lookups>);

    async fn answer(
        &self,
        (broker, sampler, lookups): &Self::Services,
        context: &RequestContext,
    ) -> Result<Self::Part, AdminAnswer> {
        let sample = sampler.sample_within(self.max_age).await?;
        let usages = match self.only {
            Some(id) => Arc::new(Usages::from([(id, usage_in(broker, &sample, id))])),
            None => usages(broker, lookups, &sample),
        };

        let archives = archives_in(broker).await.map_err(|error| refused(&error))?;
        let mut archived = BTreeMap::<TenantId, u64>::new();
        for archive in archives {
            *archived.entry(archive.topic.tenant).or_default() += archive.bytes;
        }

        let own = usages.iter().filter(|(id, _)| context.caller.sees(**id));
        let loads = own.map(|(id, usage)| {
            let usage = account_usage(*usage, archived.get(id).copied().unwrap_or(0));
            let queues = sample.of_account(*id).len();
            (*id, Load { usage, queues })
        });
        Ok(loads.collect())
    }
}

impl Loads {
    pub(crate) fn usage(&self, account: TenantId) -> AccountUsage {
        self.accounts
            .get(&account)
            .map(|load| load.usage)
            .unwrap_or_default()
    }

    /// Returns the `missing_partitions` field for an account in partition `home`: a list with that partition if its
    /// result is missing, otherwise an empty list.
    pub(crate) fn missing_home(&self, home: PartitionId) -> Vec<u32> {
        self.missing
            .contains(&home)
            .then_some(home.0)
            .into_iter()
            .collect()
    }
}

pub(crate) fn managed_account(
    broker: &Broker,
    id: TenantId,
    tenant: &Tenant,
    loads: &Loads,
    per_second: Activity,
) -> Account {
    let quotas = tenant.quotas;
    let usage = loads.usage(id);
    let home = broker.home(id);

    let limits = [
        (Limit::Queues, usage.queues as f64, quotas.queues_max),
        (Limit::Messages, usage.messages as f64, quotas.messages_max),
        (Limit::Bytes, usage.bytes as f64, quotas.bytes_max),
        (Limit::InFlight, usage.in_flight as f64, quotas.in_flight_max),
        (
            Limit::RequestsPerSecond,
            per_second.requests,
            quotas.requests_per_second_max,
        ),
    ];
    let near = limits
        .iter()
        .filter(|(_, used, max)| max.is_some_and(|max| *used >= NEAR * max as f64));

    Account {
        account: id.to_string(),
        name: tenant.name.to_string(),
        created: tenant.created.to_rfc3339(),
        suspended: tenant.is_suspended,
        keys: tenant.keys.len(),
        quotas: account_quotas(quotas),
        usage,
        per_second,
        missing_partitions: loads.missing_home(home),
        near_limits: near.map(|(limit, ..)| (*limit).into()).collect(),
    }
}

/// Returns the name of an account, or `None` if the account is unmanaged (has no stored record).
pub(crate) fn name_of(tenants: &Tenants, tenant: TenantId) -> Option<String> {
    tenants.get(&tenant).map(|managed| managed.name.to_string())
}

/// Parses an account number.
pub(crate) fn account_number(text: &str) -> Result<TenantId, AdminAnswer> {
    text.parse().map_err(|_| {
        broken(
            &Rule::new("account_number").with_value(text),
            "An account number has 12 digits.",
            format!("{text:?} is not an account number"),
            r#""account": "200000000001""#,
        )
    })
}

/// Service that reports accounts with their usage, and sets their quotas.
#[derive(Debug, Clone)]
pub(crate) struct AccountStore {
    audit: AuditLog,
    partitions: Partitions,
    broker: Broker,
    directory: Arc<Directory>,
    metrics: Arc<Metrics>,
}

impl FromState for AccountStore {
    fn from_state(state: &ServerState) -> Self {
        Self {
            audit: state.service(),
            partitions: state.service(),
            broker: state.service(),
            directory: state.service(),
            metrics: state.service(),
        }
    }
}

impl AccountStore {
    /// Returns the usage and queue count of the caller's accounts in all partitions. If `only` is set, returns only
    /// that account.
    pub(crate) async fn loads(
        &self,
        context: &RequestContext,
        only: Option<TenantId>,
        max_age: Option<u32>,
    ) -> Result<Loads, AdminAnswer> {
        let gathered = self
            .partitions
            .gather(context, &LoadsQuestion { only, max_age }, only)
            .await?;
        Ok(Loads {
            accounts: gathered.parts.into_iter().flat_map(|(_, loads)| loads).collect(),
            missing: gathered.missing,
        })
    }

    /// Returns a managed account (an account with a stored record), including its current usage and request rates.
    pub(crate) async fn account(
        &self,
        context: &RequestContext,
        id: TenantId,
    ) -> Result<Account, AdminAnswer> {
        let loads = self.loads(context, Some(id), None).await?;
        let tenants = self.directory.records().tenants;
        let tenant = tenants.get(&id).ok_or_else(|| {
            let error = broker::BrokerError::Queue(queue_core::QueueError::NoSuchTenant);
            refused(&error)
        })?;

        Ok(managed_account(
            &self.broker,
            id,
            tenant,
            &loads,
            activities_of(&self.metrics)(id),
        ))
    }

    pub(crate) async fn limit(
        &self,
        caller: &Caller,
        tenant: TenantId,
        quotas: Quotas,
    ) -> Result<(), AdminAnswer> {
        let old = self
            .directory
            .records()
            .tenants
            .get(&tenant)
            .map(|old| old.quotas);
        let from = encode(&account_quotas(old.unwrap_or_default()));
        let note = AuditNote {
            action: "tenant.set_quotas",
            target: &tenant.to_string(),
            detail: &format!("from {from} to {}", encode(&account_quotas(quotas))),
        };
        self.audit
            .change(caller, note, OperatorChange::SetQuotas { tenant, quotas })
            .await
    }
}

/// Returns the usage of all accounts that have queues or topics. The result is computed once per sample and cached.
fn usages(broker: &Broker, lookups: &Lookups, sample: &Arc<Sample>) -> Arc<Usages> {
    let mut last = lookups.usages.lock();
    if last.0.ptr_eq(&Arc::downgrade(sample)) {
        return Arc::clone(&last.1);
    }

    let mut accounts: BTreeSet<_> = sample
        .queues()
        .iter()
        .map(|queue| queue.view.key().tenant)
        .collect();
    accounts.extend(broker.topics().all().iter().map(|topic| topic.key.tenant));
    let usages = accounts.into_iter().map(|id| (id, usage_in(broker, sample, id)));
    let usages = Arc::new(usages.collect::<Usages>());

    *last = (Arc::downgrade(sample), Arc::clone(&usages));
    usages
}
