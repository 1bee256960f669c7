//! Identifies the sender of a request on the data port, as far as possible before the signature is verified.
//!
//! A connection keeps its [`Client`] as long as its keys are accepted. A trusted proxy sends the requests of many
//! clients over one connection, so each proxied request starts with the forwarded address and without a key.

use std::net::IpAddr;
use std::time::Instant;

use admission::{Client, Proof, Rank};
use api_core::{ApiCore, Request};
use auth::{Headers, UNKNOWN_ADDRESS};
use types::TenantId;

use crate::net::http1::{Framing, Head};
use crate::net::{Addresses, Connection, CpuShares, FirstAttempts, Origin, is_forwarded, reports_plain_hop};

/// Maximum size of a request head that is treated as a health probe.
const PROBE_BYTES_MAX: usize = 512;

/// State for identifying the clients of the data port, and for sharing CPU time among them.
#[derive(Debug)]
pub(super) struct Clients {
    api: ApiCore,
    pub(super) addresses: Addresses,
    first_attempts: FirstAttempts,
    pub(super) cpu: CpuShares,
}

impl Clients {
    pub(super) fn new(api: ApiCore, addresses: Addresses) -> Self {
        Self {
            api,
            addresses,
            first_attempts: FirstAttempts::default(),
            cpu: CpuShares::new(),
        }
    }

    /// Returns whether access keys identify clients. A development server checks no keys, and a starting server has not
    /// loaded all keys yet.
    pub(super) fn requires_keys(&self) -> bool {
        !self.api.options().is_dev && self.api.broker().knows_keys().is_ok()
    }

    /// Records on the connection the client address that a trusted proxy forwarded, and returns the [`Origin`] that the
    /// proxy reports.
    pub(super) fn forward(&self, connection: &Connection, head: &Head<'_>) -> Option<Origin> {
        let proxies = &self.addresses.proxies;
        if !connection.is_proxy {
            // An untrusted proxy is detected on its first request, so skip the check once the client has presented a
            // key.
            if !connection.has_known_key() {
                proxies.note_untrusted(connection.peer, head.request().headers);
            }
            return None;
        }

        let origin = proxies.origin(head.request().headers);
        connection.forward_for(origin.as_ref().map(Origin::limited_as));
        origin
    }

    /// Returns the client's address, and whether the client used TLS, for a request that no trusted proxy forwarded.
    pub(super) fn without_origin(
        &self,
        connection: &Connection,
        headers: Headers<'_>,
    ) -> (IpAddr, Option<bool>) {
        // If trusted proxies are configured, a direct client's scheme is the listener's scheme, even if the public URL
        // is `https`.
        let is_direct = self.addresses.proxies.are_configured() && !connection.is_proxy;
        let is_https = is_direct.then_some(self.api.options().is_https);

        if !is_forwarded(headers) {
            (connection.peer, is_https)
        } else if reports_plain_hop(headers) {
            (UNKNOWN_ADDRESS, Some(false))
        } else {
            (UNKNOWN_ADDRESS, is_https)
        }
    }

    /// Classifies a connection's client by the rank (trust level) of its address alone, without an access key.
    pub(super) fn identify_by_address(&self, connection: &Connection) {
        let client = connection.client().with(Proof::Pending, None);
        let rank = self.addresses.rank(client.address);
        self.assign(connection, Client { rank, ..client });
    }

    /// Identifies a connection by the access key in a request head. [`FirstAttempts`] records the attempt if the key's
    /// account is not yet known at this address.
    pub(super) fn identify(&self, connection: &Connection, head: &Head<'_>) {
        // Ignore the query: parsing a long query is expensive, and no account can be charged for that work yet.
        let account = self.api.claimed_account(&Request {
            query: None,
            ..head.request()
        });

        // A request with a query is not a probe, because a query can carry a signature and a whole API call.
        let is_short = head.len <= PROBE_BYTES_MAX && head.request().query.is_none();
        if account.is_none() && is_short && head.framing == Framing::Length(0) {
            return self.identify_by_address(connection);
        }

        let client = connection.client();
        let is_first_try = |account| {
            self.first_attempts
                .is_first(account, client.address, Instant::now())
        };
        self.assign(connection, self.claiming(client, account, is_first_try));
    }

    /// Records that the client has sent a valid signature for `account`.
    pub(super) fn authenticate(&self, connection: &Connection, client: Client, account: TenantId) {
        let signed = client.with(Proof::Signed, Some(account));
        if client == signed {
            return;
        }

        for address in [client.address, connection.peer] {
            self.addresses.add_proved(address);
            if self.requires_keys() {
                self.addresses.accounts.add(account, address);
            }
        }
        self.assign(connection, signed);
    }

    /// Returns the client to charge for the bytes of a request, which may name a different key than earlier requests on
    /// the connection. This parses the credentials again, so callers use it only for large requests or when the pool is
    /// full.
    pub(super) fn sender(&self, client: Client, head: &Head<'_>) -> Client {
        let claimed = self.api.claimed_account(&head.request());
        let account = if self.requires_keys() { claimed } else { None };

        let has_shown = |proof| client == client.with(proof, account);
        if has_shown(Proof::Signed) {
            client
        } else {
            self.claiming(client, account, |_| has_shown(Proof::NewAddress))
        }
    }

    /// Returns the client to charge for an incomplete head, based only on the connection's earlier requests and the
    /// client's address.
    pub(super) fn sender_of_incomplete(&self, client: Client) -> Client {
        if !self.requires_keys() {
            client.with(Proof::NoKey, None)
        } else if client.proof == Proof::Signed {
            client
        } else {
            let is_known = self.addresses.rank(client.address) >= Rank::Proved;
            client.with(if is_known { Proof::Claimed } else { Proof::NoKey }, None)
        }
    }

    /// Returns the client to charge for the bytes of a response to `account`.
    pub(super) fn receiver(&self, client: Client, account: Option<TenantId>) -> Client {
        let account = if self.requires_keys() { account } else { None };
        client.with(account.map_or(Proof::NoKey, |_| Proof::Signed), account)
    }

    fn claiming(
        &self,
        client: Client,
        account: Option<TenantId>,
        is_first_try: impl FnOnce(TenantId) -> bool,
    ) -> Client {
        let proof = account.map_or(Proof::NoKey, |account| {
            if self.addresses.accounts.has(account, client.address) {
                Proof::KnownAddress
            } else if is_first_try(account) {
                Proof::NewAddress
            } else {
                Proof::Claimed
            }
        });
        client.with(proof, account)
    }

    fn assign(&self, connection: &Connection, client: Client) {
        connection.set_client(client);
        self.cpu.assign(connection.meter(), client);
    }
}
