//! Resolves the account and queue names in a request, limited to the accounts that the caller may see. A URL or ARN can
//! stand for any name, and spaces around a name are ignored.

use std::sync::Arc;

use api_core::ApiCore;
use broker::{Broker, BrokerError};
use http::StatusCode;
use queue_core::{Operations, PeekOptions, QueueError};
use types::{QueueKey, QueueName, Sequence, TenantId};

use crate::access::directory::Directory;
use crate::protocol::address::Address;
use crate::protocol::answer::{AdminAnswer, AdminError};
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{invalid, invalid_field, nearest, not_found, refused};
use crate::protocol::request_context::RequestContext;
use crate::protocol::rule::Rule;
use crate::state::server_state::{FromState, ServerState};

/// Service that resolves the names in a request to accounts and queues.
#[derive(Debug, Clone)]
pub(crate) struct Resolver {
    broker: Broker,
    directory: Arc<Directory>,
    core: ApiCore,
}

impl FromState for Resolver {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            directory: state.service(),
            core: state.service(),
        }
    }
}

impl Resolver {
    /// Resolves an account by its number or, for a managed account, by its name. An account that the caller may not see
    /// is reported as not found.
    pub(crate) fn own_account(&self, caller: &Caller, named: &str) -> Result<TenantId, AdminAnswer> {
        let found = match named.parse() {
            Ok(tenant) => Some(tenant),
            Err(_) => self.look_up(|records| {
                let mut tenants = records.tenants.iter();
                tenants.find_map(|(id, tenant)| (&*tenant.name == named).then_some(*id))
            })?,
        };

        // With the ElasticMQ compatibility preset, queue URLs can have a name in place of the account number.
        let found = found.or_else(|| {
            let regions = self.core.options().topics.regions.as_ref()?;
            let (tenant, word) = regions.account_name.as_ref()?;
            (word == named).then_some(*tenant)
        });

        found.filter(|tenant| caller.sees(*tenant)).ok_or_else(|| {
            let tenants = self.directory.records().tenants;
            let own = tenants.iter().filter(|(id, _)| caller.sees(**id));
            not_found(
                "account",
                named,
                nearest(named, own.map(|(_, tenant)| &*tenant.name)),
            )
        })
    }

    /// Returns the account that `?tenant=` names, if any.
    pub(crate) fn optional_account(
        &self,
        caller: &Caller,
        named: Option<&str>,
    ) -> Result<Option<TenantId>, AdminAnswer> {
        named.map(|named| self.own_account(caller, named)).transpose()
    }

    /// Returns the name in `text`, which is the name, URL or ARN of a queue of `tenant`. The name is not validated. The
    /// error for an address of another account points to the body field `field`, if any.
    pub(crate) fn name_in(
        &self,
        caller: &Caller,
        tenant: TenantId,
        text: &str,
        field: Option<&str>,
    ) -> Result<String, AdminAnswer> {
        let text = text.trim();
        let Some(address) = Address::from_queue(text) else {
            return Ok(text.to_owned());
        };

        match address.account {
            Some(account) if self.own_account(caller, account).ok() != Some(tenant) => {
                Err(other_account(tenant, account, field))
            }
            Some(_) | None => Ok(address.name),
        }
    }

    /// Rejects a webhook's URL, in the body field `field`, that is the URL of a queue of this server. A queue has other
    /// hosts behind a proxy, so the URL of an existing queue of `tenant` is rejected whatever its host is.
    pub(crate) async fn reject_queue_url(
        &self,
        context: &RequestContext,
        tenant: TenantId,
        url: &str,
        field: &str,
    ) -> Result<(), AdminAnswer> {
        let url = url.trim();
        let Some(address) = Address::from_queue(url) else {
            return Ok(());
        };

        let base = self.core.options().base_url(&context.host);
        let has_own_host = url.starts_with(&format!("{base}/"));
        let is_queue = match address.account.map(str::parse::<TenantId>) {
            None | Some(Ok(_)) if has_own_host => true,
            Some(Ok(account)) if account == tenant => match address.name.parse() {
                Ok(name) => self.broker.find_queue(QueueKey { tenant, name }).await.is_ok(),
                Err(_) => false,
            },
            None | Some(_) => false,
        };
        if !is_queue {
            return Ok(());
        }

        let name = address.name;
        Err(invalid_field(
            field,
            format!("a webhook cannot have the URL of a queue; subscribe the queue {name} instead"),
            "a queue's URL takes SQS actions, not the requests of a webhook",
            format!("holdfast sub create TOPIC {name}"),
        ))
    }

    /// Reads a filter by account together with a filter by queue. Returns both, with the account of the queue's URL or
    /// ARN in place of a missing account, and with only the queue's name.
    pub(crate) fn queue_filter(
        &self,
        caller: &Caller,
        tenant: Option<String>,
        queue: Option<String>,
    ) -> Result<(Option<String>, Option<String>), AdminAnswer> {
        let Some(text) = queue.as_deref().map(str::trim) else {
            return Ok((tenant, None));
        };

        match Address::from_queue(text) {
            Some(address) => Ok((self.narrow(caller, tenant, &address)?, Some(address.name))),
            None => Ok((tenant, Some(text.to_owned()))),
        }
    }

    /// Reads a filter by account together with a search text, as [`Self::queue_filter`] does. The text may also be a
    /// topic's ARN. An address of an account that the caller does not see stays a text, because a job's id can look like
    /// a URL.
    pub(crate) fn search(
        &self,
        caller: &Caller,
        tenant: Option<String>,
        text: &str,
    ) -> Result<(Option<String>, String), AdminAnswer> {
        let text = text.trim();
        let is_seen = |account: &str| self.own_account(caller, account).is_ok();

        match Address::from_queue(text).or_else(|| Address::from_topic(text)) {
            Some(address) if address.account.is_none_or(is_seen) => {
                Ok((self.narrow(caller, tenant, &address)?, address.name))
            }
            Some(_) | None => Ok((tenant, text.to_owned())),
        }
    }

    /// Returns the filter by account that agrees with `address`.
    fn narrow(
        &self,
        caller: &Caller,
        tenant: Option<String>,
        address: &Address<'_>,
    ) -> Result<Option<String>, AdminAnswer> {
        let Some(account) = address.account else {
            return Ok(tenant);
        };

        let named = tenant.as_deref().filter(|named| !named.is_empty());
        if let Some(wanted) = self.optional_account(caller, named)?
            && self.own_account(caller, account).ok() != Some(wanted)
        {
            return Err(other_account(wanted, account, None));
        }
        Ok(Some(account.to_owned()))
    }

    /// Returns the queue that a path or a field names, in the request's region.
    pub(crate) async fn queue_key(
        &self,
        context: &RequestContext,
        tenant: &str,
        queue: &str,
    ) -> Result<QueueKey, AdminAnswer> {
        let tenant = self.own_account(&context.caller, tenant)?;
        let queue = self.name_in(&context.caller, tenant, queue, None)?;
        let name: QueueName = queue.parse().map_err(|_| not_found("queue", &queue, None))?;

        let key = self
            .core
            .queue_in_region(QueueKey { tenant, name }, context.region.as_ref())
            .await;
        key.map_err(|error| refused(&error))
    }

    /// Returns the queue whose messages a path names. Unlike [`Self::queue_key`], also resolves [`QueueName::DROPPED`], so
    /// never use the result as a destination.
    pub(crate) async fn message_queue_key(
        &self,
        context: &RequestContext,
        tenant: &str,
        queue: &str,
    ) -> Result<QueueKey, AdminAnswer> {
        if queue != QueueName::DROPPED {
            return self.queue_key(context, tenant, queue).await;
        }

        let key = QueueKey {
            tenant: self.own_account(&context.caller, tenant)?,
            name: QueueName::dropped(),
        };

        // Use a local read, because a leader of the previous release cannot decode the name.
        let first = PeekOptions::after(Sequence(0), 1);
        match self.broker.list_messages(key.clone(), first).await {
            Ok(_) => Ok(key),
            Err(BrokerError::Queue(QueueError::NoSuchQueue)) => Err(no_dropped_messages(tenant)),
            Err(error) => Err(refused(&error)),
        }
    }

    /// Looks up a stored record, such as an account or a key. A node that has not caught up may lack the record, and
    /// then returns a 503 error instead of `None`.
    pub(crate) fn look_up<T>(
        &self,
        look: impl FnOnce(Operations) -> Option<T>,
    ) -> Result<Option<T>, AdminAnswer> {
        // Check whether the node has caught up before reading the records. In the reverse order, a lookup in stale
        // records could be taken as final.
        let knows_all = self.broker.knows_keys();
        match (look(self.directory.records()), knows_all) {
            (None, Err(error)) => Err(refused(&error)),
            (found, _) => Ok(found),
        }
    }
}

fn other_account(tenant: TenantId, account: &str, field: Option<&str>) -> AdminAnswer {
    let message = format!("the URL or ARN must be of account {tenant}, got one of account {account:?}");
    let cause = "a request is about the queues and topics of one account";
    let hint = "check the account, or give only the name";

    let error = match field {
        Some(field) => invalid_field(field, message, cause, hint),
        None => invalid(message, cause, hint),
    };
    error.with_rule(&Rule::new("other_account").with_value(account))
}

fn no_dropped_messages(account: &str) -> AdminAnswer {
    let error = AdminError {
        code: "no_dropped_messages",
        message: format!("account {account} has no dropped messages"),
        cause: "the server has dropped none, or broker.keep_dropped is 0".to_owned(),
        hint: "if you expected some, check the account".to_owned(),
        retryable: false,
    };
    AdminAnswer::refused(StatusCode::NOT_FOUND, &error)
}
