//! Resolves the account and queue names in a request, limited to the accounts that the caller may see.

use std::sync::Arc;

use api_core::ApiCore;
use broker::{Broker, BrokerError};
use http::StatusCode;
use queue_core::{Operations, PeekOptions, QueueError};
use types::{QueueKey, QueueName, Sequence, TenantId};

use crate::access::directory::Directory;
use crate::protocol::answer::{AdminAnswer, AdminError};
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{nearest, not_found, refused};
use crate::protocol::request_context::RequestContext;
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

    /// Returns the queue that a path names, in the request's region.
    pub(crate) async fn queue_key(
        &self,
        context: &RequestContext,
        tenant: &str,
        queue: &str,
    ) -> Result<QueueKey, AdminAnswer> {
        let name: QueueName = queue.parse().map_err(|_| not_found("queue", queue, None))?;
        let tenant = self.own_account(&context.caller, tenant)?;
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
