//! The state that all APIs of a server share, and the authentication of their requests.

use std::sync::Arc;

use admission::{Meters, Permit, Pool, Proof, Resource};
use auth::{AuthError, ClaimedRegion, Principal, SignedRequest, Verifier};
use broker::Broker;
use digests::Sha256;
use topics::Publisher;
use turns::LongWork;
use types::{PartitionId, TenantId};
use wire::{Dialect, Protocol, Request};

use crate::log_limits::{may_log_expired_key, may_log_refusal};
use crate::{ApiError, ApiOptions, Entrance, Exchange, forwarded_host};

/// The state shared by all APIs of one server. Clones share the limits, so an account has one quota for all APIs
/// together.
#[derive(Debug, Clone)]
pub struct ApiCore {
    broker: Broker,
    verifier: Arc<Verifier>,
    options: Arc<ApiOptions>,
    /// Requests in progress per account. The limit is on requests, not connections, because a proxy may send the
    /// requests of all accounts over the same connections.
    requests: Pool,
    long_work: Arc<LongWork>,
    publisher: Publisher,
}

impl ApiCore {
    /// Creates the shared state on top of a broker.
    pub fn new(broker: Broker, verifier: Arc<Verifier>, options: ApiOptions, meters: &Meters) -> Self {
        let rule = Resource::Requests.rule(options.requests_max.map_or(u64::MAX, u64::from));
        let rule = rule.with_account_max(options.requests_per_tenant_max.map_or(u64::MAX, u64::from));

        let long_work = Arc::new(LongWork::default());
        Self {
            publisher: Publisher::new(
                broker.clone(),
                long_work.clone(),
                options.region.clone(),
                options.topics.clone(),
            ),
            broker,
            verifier,
            requests: Pool::new(Resource::Requests, rule, meters),
            options: Arc::new(options),
            long_work,
        }
    }

    /// Returns the publisher for topics.
    pub fn publisher(&self) -> &Publisher {
        &self.publisher
    }

    /// Returns the broker.
    pub fn broker(&self) -> &Broker {
        &self.broker
    }

    /// Returns the scheduler for CPU-heavy work on large requests.
    pub fn long_work(&self) -> &LongWork {
        &self.long_work
    }

    /// Returns the API options.
    pub fn options(&self) -> &ApiOptions {
        &self.options
    }

    /// Returns the verifier of access keys and signatures.
    pub fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    /// Returns whether a request names an access key of this server. Nothing is verified, so this can be called before
    /// the body has arrived.
    pub fn knows_key_of(&self, request: &Request<'_>) -> bool {
        self.claimed_account(request).is_some()
    }

    /// Returns the account of the access key that a request names, without verifying the signature.
    pub fn claimed_account(&self, request: &Request<'_>) -> Option<TenantId> {
        self.verifier
            .claimed_account(request.headers, request.query, self.broker.wall_now())
    }

    /// Returns a copy for operators' calls, which do not run on a reactor.
    #[must_use]
    pub fn for_operators(&self) -> Self {
        Self {
            broker: self.broker.for_operators(),
            publisher: self.publisher.for_operators(),
            ..self.clone()
        }
    }

    /// Captures the data for a later access check, including the current permission-change counter. Call this before
    /// [`admit`](Self::admit), so that a receive notices a key that is revoked between the two calls.
    #[inline]
    pub fn entrance<'a>(&'a self, request: &'a Request<'a>, region: &'a ClaimedRegion<'a>) -> Entrance<'a> {
        Entrance {
            verifier: &self.verifier,
            rights_seen: self.broker.rights_seen(),
            request,
            region,
        }
    }

    /// Authenticates a request to any service, and counts the request against its account's limits until the permit is
    /// dropped.
    ///
    /// Records the account in `exchange` as soon as the account is known, even if the request is then rejected.
    pub async fn admit(
        &self,
        dialect: Dialect,
        exchange: &mut Exchange,
        request: &Request<'_>,
        body: &[u8],
    ) -> Result<(Principal, Permit), ApiError> {
        if let Some(caller) = request.relayed.and_then(|relayed| relayed.caller.as_ref()) {
            return Box::pin(self.admit_verified(exchange, request, caller)).await;
        }

        if self.broker.is_cut_off() {
            // This instance is cut off from the first partition, so it may have missed new or revoked keys. Return
            // `NotHeld`, so that the request is relayed to an up-to-date instance for verification.
            return Err(ApiError::NotHeld(PartitionId::FIRST));
        }
        self.broker.require_fresh_keys()?;

        let line = || match request.requester.account {
            Some(_) => request.requester.share(),
            None => {
                // The access key may be in the query string.
                let account = self.claimed_account(request);
                let proof = account.map_or(Proof::NoKey, |_| Proof::Claimed);
                request.requester.with(proof, account).share()
            }
        };

        // Hash the body in advance only on a connection that has sent a valid signature before. An unknown client may
        // be rejected for its key, and a plain HTTP call may use a password: neither case needs a hash.
        let will_be_hashed = request.requester.proof == Proof::Signed
            && self.verifier.checks_signatures()
            && exchange.protocol != Protocol::Rest;
        let body_hash = if will_be_hashed && LongWork::is_worth_grouping::<Sha256>(body) {
            // Both the future and the hash are boxed, so that waiting requests do not reserve memory for them.
            Some(Box::new(Box::pin(self.long_work.sha256(line(), body)).await))
        } else {
            None
        };

        let verify = || {
            let signed = SignedRequest {
                method: request.method,
                path: request.path,
                query: request.query,
                headers: request.headers,
                body,
                body_hash: body_hash.as_deref().copied(),
            };
            self.verify(dialect, exchange.protocol, request, &signed)
        };

        let is_hashed_here = body_hash.is_none() && self.verifier.checks_signatures();
        let bytes = if is_hashed_here { body.len() } else { 0 };
        let mut verified = self.long_work.run_in(line, bytes, verify).await;

        if let (Some(account), Ok(principal)) = (self.options.emulation.account, &mut verified)
            && principal.tenant != account
        {
            // Replace the key id too, because a waiting receive looks up its account again by that id.
            principal.tenant = account;
            principal.access_key_id = account.to_string().into();
        }

        self.accept(exchange, request, verified)
    }

    /// Admits a relayed request. The instance that the client called has already verified the request and charged the
    /// account's rate limit.
    async fn admit_verified(
        &self,
        exchange: &mut Exchange,
        request: &Request<'_>,
        caller: &Principal,
    ) -> Result<(Principal, Permit), ApiError> {
        self.broker.require_fresh_keys()?;

        let confirm = || match self.verifier.confirm(caller, self.broker.wall_now()) {
            Ok(principal) if principal.tenant != caller.tenant => Err(AuthError::InvalidClientTokenId),
            confirmed => confirmed,
        };

        let mut confirmed = confirm();
        if confirmed.as_ref().is_err_and(AuthError::is_unknown_key) {
            // The key or the role may be so new that only the relaying instance knows it. Catch up, and check again.
            self.broker.current_topics().await?;
            confirmed = confirm();
        }

        self.accept(exchange, request, confirmed)
    }

    #[inline]
    fn accept(
        &self,
        exchange: &mut Exchange,
        request: &Request<'_>,
        verified: Result<Principal, AuthError>,
    ) -> Result<(Principal, Permit), ApiError> {
        exchange.tenant = match &verified {
            Ok(principal) => Some(principal.tenant),
            Err(AuthError::Throttled(tenant) | AuthError::Suspended(tenant)) => Some(*tenant),
            Err(_) => None,
        };
        let principal = verified.map_err(|error| self.refuse(error, request))?;

        if let Some(sender) = request.sender {
            sender.get_or_init(|| principal.tenant);
        }
        if self.broker.is_partitioned() {
            exchange.caller = Some(Box::new(principal.clone()));
        }

        let permit = self.count_request(principal.tenant)?;
        Ok((principal, permit))
    }

    #[cold]
    fn refuse(&self, error: AuthError, request: &Request<'_>) -> ApiError {
        // An unknown key may have been created while this node was behind the leader.
        if let Err(behind) = self.broker.knows_keys()
            && error.is_unknown_key()
        {
            return behind.into();
        }

        if let AuthError::InvalidSession(cause) = &error
            && may_log_refusal()
        {
            let address = request.address().map(tracing::field::display);
            tracing::warn!(%cause, address, "refused a role session");
        }
        if let AuthError::ExpiredKey(key) = &error
            && may_log_expired_key()
        {
            let address = request.address().map(tracing::field::display);
            tracing::warn!(%key, address, "refused an expired access key; `holdfast status` shows how to renew it");
        }

        error.into()
    }

    /// Counts a request against its account's limits until the permit is dropped.
    #[inline]
    pub fn count_request(&self, account: TenantId) -> Result<Permit, ApiError> {
        self.requests
            .try_acquire(account, 1)
            .map_err(|_| ApiError::TenantBusy)
    }

    /// Adds the cause of the outage to an error that reports the Redis log as unavailable. This leaks nothing, because
    /// `/ready` shows the same cause to every client.
    #[cold]
    pub fn explain(&self, error: ApiError, account: Option<TenantId>) -> ApiError {
        let inner = error.innermost();
        let home = || account.map_or(PartitionId::FIRST, |account| self.broker.home(account));

        let (partition, what) = if let ApiError::Unavailable(partition) = inner {
            (
                *partition,
                format!("This request needs partition {partition}, which is unavailable at the moment"),
            )
        } else if matches!(inner, ApiError::NoLeader | ApiError::Recovering) {
            (home(), "The log in Redis is unavailable at the moment".to_owned())
        } else if *inner == ApiError::OutcomeUnknown {
            (
                home(),
                "It is not known whether the request was carried out".to_owned(),
            )
        } else {
            return error;
        };

        match self.broker.outage(partition) {
            Some(cause) => {
                ApiError::Explained(format!("{what}: {cause}. Try again.").into(), Box::new(error))
            }
            None => error,
        }
    }

    /// Verifies a request and returns the caller. A plain HTTP call may send its key as user name and password, but
    /// only over HTTPS, over loopback, or under `--dev`.
    fn verify(
        &self,
        dialect: Dialect,
        protocol: Protocol,
        request: &Request<'_>,
        signed: &SignedRequest<'_>,
    ) -> Result<Principal, AuthError> {
        let now = self.broker.wall_now();
        let is_private = self.options.is_secure(request.is_https)
            || request
                .client
                .is_some_and(|client| client.to_canonical().is_loopback());

        let password = match protocol {
            Protocol::Rest => self.verifier.verify_password(request.headers, now),
            Protocol::Json | Protocol::QueryXml | Protocol::QueryJson => None,
        };

        match password {
            Some(_) if !is_private => {
                let text =
                    "A password needs HTTPS. Sign the request instead, or use the server's HTTPS address.";
                Err(AuthError::IncompleteSignature(text.to_owned()))
            }
            Some(verified) => verified,
            None => forwarded_host::verify(signed, request.forwarded_host, |signed| {
                self.verifier.verify_for(dialect.service(), signed, now)
            }),
        }
    }
}
