//! Placement of accounts in partitions, and the capacity left for new accounts.

use std::collections::BTreeSet;

use broker::Broker;
use instances::Instance;
use partitions::AccountLoad;
use queue_core::{MovePhase, Sites};
use types::{PartitionId, TenantId};

use crate::accounts::account::{Load, Loads};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::conflict;
use crate::state::deployment::Deployment;
use crate::state::server_state::{FromState, ServerState};

/// An account, with its partition and its usage there.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Resident {
    pub(crate) account: TenantId,
    pub(crate) partition: PartitionId,
    /// The account's usage and queue count, or `None` if the partition returned no result.
    pub(crate) load: Option<Load>,
}

/// Service that reports which partition holds each account.
#[derive(Debug, Clone)]
pub(crate) struct Placements {
    broker: Broker,
    deployment: Deployment,
}

impl FromState for Placements {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            deployment: state.service(),
        }
    }
}

impl Placements {
    /// Returns the caller's accounts that have queues, topics or an entry in the placement table, sorted by account
    /// number.
    pub(crate) fn residents(&self, caller: &Caller, loads: &Loads) -> Vec<Resident> {
        let placement = self.broker.placement();
        let placed = placement.accounts.keys().filter(|account| caller.sees(**account));
        let accounts: BTreeSet<_> = placed.chain(loads.accounts.keys()).copied().collect();

        let resident = |account: TenantId| {
            let partition = placement.home(account);
            let load = loads.accounts.get(&account).copied();
            Resident {
                account,
                partition,
                load: (!loads.missing.contains(&partition)).then(|| load.unwrap_or_default()),
            }
        };
        accounts.into_iter().map(resident).collect()
    }

    /// Returns the available partitions with their current load, as input for choosing an account's partition. An
    /// account that a move is still copying is counted in the move's target partition.
    pub(crate) fn sites(&self, caller: &Caller, loads: &Loads) -> Sites {
        let mut sites = Sites::default();
        match self.deployment.instance() {
            Some(instance) => sites = instance.sites(&loads.missing),
            None => sites.add_shard(None, [PartitionId::FIRST]),
        }

        let placement = self.broker.placement();
        for AccountLoad {
            account,
            partition,
            bytes,
        } in self.account_loads(caller, loads)
        {
            match placement
                .running_move(account)
                .filter(|running| running.phase == MovePhase::Copying)
            {
                Some(copying) => sites.arrive(copying.to, bytes),
                None => sites.count(partition, bytes),
            }
        }

        sites
    }

    /// Returns the partition and the stored bytes of each of the caller's accounts.
    pub(crate) fn account_loads(&self, caller: &Caller, loads: &Loads) -> Vec<AccountLoad> {
        let load = |resident: Resident| AccountLoad {
            account: resident.account,
            partition: resident.partition,
            bytes: resident.load.unwrap_or_default().usage.stored_bytes(),
        };
        self.residents(caller, loads).into_iter().map(load).collect()
    }

    /// Returns this server's [`Instance`] if the deployment supports several partitions. Otherwise returns an error
    /// with the message `what`.
    pub(crate) fn partitionable(&self, what: &str) -> Result<&Instance, AdminAnswer> {
        let Some(instance) = self.deployment.instance() else {
            let cause = match self.deployment.cluster() {
                Some(_) => "a Raft cluster has one partition; several need Redis or Valkey",
                None => "the embedded mode has one partition; several need Redis or Valkey",
            };
            return Err(conflict(
                "precondition",
                what.to_owned(),
                cause.to_owned(),
                "restore a backup into Redis, and start instances with redis.url",
            ));
        };

        self.broker
            .knows_keys()
            .map_err(|error| crate::protocol::refusals::refused(&error))?;

        Ok(instance)
    }
}
