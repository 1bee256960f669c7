//! The configured issuers, each with its last successfully fetched keys and the task that refreshes them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use auth::IssuerSettings;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tracing::{info, warn};
use types::WallTime;

use crate::claims::Claims;
use crate::discovery::{Metadata, discover};
use crate::fetch::REQUEST_TIMEOUT;
use crate::keys::KeySet;
use crate::token::{self, ExpectedClaims, TokenError};

/// Interval between routine key fetches.
const FETCH_INTERVAL: Duration = Duration::from_secs(3_600);
/// Minimum interval between key fetches that are triggered by a token with an unknown key. The limit exists because any
/// client can send such a token.
const DEMAND_INTERVAL: Duration = Duration::from_secs(60);
/// Delay before the first retry of a failed fetch. The delay doubles up to [`DEMAND_INTERVAL`].
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// All issuers of a server.
#[derive(Debug, Default)]
pub struct Issuers(Vec<Arc<Issuer>>);

/// An OpenID Connect issuer whose tokens the server trusts.
#[derive(Debug)]
pub struct Issuer {
    pub(crate) settings: IssuerSettings,
    known: watch::Sender<FetchState>,
    demands: Mutex<Demands>,
    demanded: Notify,
}

/// The results of the key fetches so far.
#[derive(Debug, Clone, Default)]
struct FetchState {
    keys: Arc<KeySet>,
    metadata: Option<Arc<Metadata>>,
    fetched: Option<Instant>,
    failure: Option<String>,
    ended: u64,
}

#[derive(Debug, Default)]
struct Demands {
    begun: u64,
    /// The time at which a fetch was last requested, and the sequence number of that fetch.
    last: Option<(Instant, u64)>,
}

/// The state of this node's key fetches for one issuer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerStatus {
    /// Number of keys that the node has.
    pub keys: usize,
    /// Time since the last successful fetch.
    pub age: Option<Duration>,
    /// The error of the last fetch, if that fetch failed.
    pub failure: Option<String>,
}

impl Issuers {
    /// Creates the issuers. No keys are fetched until the [`tasks`](Self::tasks) run.
    pub fn new(settings: &[IssuerSettings]) -> Self {
        let issuer = |settings: &IssuerSettings| Issuer {
            settings: settings.clone(),
            known: watch::Sender::default(),
            demands: Mutex::default(),
            demanded: Notify::new(),
        };
        Self(settings.iter().map(issuer).map(Arc::new).collect())
    }

    /// Returns whether no issuer is configured.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the issuer of this name.
    pub fn get(&self, name: &str) -> Option<&Issuer> {
        self.iter().find(|issuer| issuer.name() == name)
    }

    /// Returns all issuers, in the order of the configuration.
    pub fn iter(&self) -> impl Iterator<Item = &Issuer> {
        self.0.iter().map(|issuer| &**issuer)
    }

    /// Returns one task per issuer. Each task runs forever and keeps the issuer's keys current.
    pub fn tasks(&self) -> impl Iterator<Item = impl Future<Output = ()> + Send + use<>> {
        self.0.iter().cloned().map(Issuer::refresh_keys)
    }
}

impl Issuer {
    /// Returns the configured name, by which roles and operators refer to the issuer.
    pub fn name(&self) -> &str {
        &self.settings.name
    }

    /// Returns the issuer's URL, as it appears in the `iss` claim of tokens.
    pub fn url(&self) -> &str {
        &self.settings.url
    }

    /// Returns the audience that the tokens of workloads must have.
    pub fn audience(&self) -> Option<&str> {
        self.settings.audience.as_deref()
    }

    /// Returns whether workloads can assume roles with this issuer's tokens.
    pub fn takes_workloads(&self) -> bool {
        self.settings.audience.is_some()
    }

    /// Returns whether people can sign in with this issuer.
    pub fn takes_people(&self) -> bool {
        self.settings.client.is_some()
    }

    /// Returns the status of the key fetches.
    pub fn status(&self) -> IssuerStatus {
        let known = self.known.borrow();
        IssuerStatus {
            keys: known.keys.len(),
            age: known.fetched.map(|fetched| fetched.elapsed()),
            failure: known.failure.clone(),
        }
    }

    /// Verifies a workload's token, and returns its claims.
    pub async fn verify_workload(&self, token: &str, now: WallTime) -> Result<Claims, TokenError> {
        let no_audience = || TokenError::Invalid("the issuer has no audience for workloads".to_owned());
        self.verify(token, self.audience().ok_or_else(no_audience)?, now)
            .await
    }

    pub(crate) async fn verify(
        &self,
        token: &str,
        audience: &str,
        now: WallTime,
    ) -> Result<Claims, TokenError> {
        let expected = ExpectedClaims {
            issuer: self.url(),
            audience,
            now,
        };

        let keys = Arc::clone(&self.known.borrow().keys);
        let verified = token::verify(token, &keys, expected);
        if !matches!(verified, Err(TokenError::UnknownKey(_))) {
            return verified;
        }

        // The issuer may have rotated its keys since the last fetch.
        let known = self.fetch_again().await;
        match (token::verify(token, &known.keys, expected), known.failure) {
            (Err(TokenError::UnknownKey(_)), Some(cause)) => Err(TokenError::Unavailable(cause)),
            (verified, _) => verified,
        }
    }

    /// Returns the issuer's endpoints, or the reason that they are unknown.
    pub(crate) async fn metadata(&self) -> Result<Arc<Metadata>, String> {
        if let Some(metadata) = self.known.borrow().metadata.clone() {
            return Ok(metadata);
        }
        let known = self.fetch_again().await;
        known.metadata.ok_or_else(|| known.failure.unwrap_or_default())
    }

    /// Requests a new fetch and waits for the result. If a fetch was requested within the last minute, waits for that
    /// fetch instead. The fetch continues even if the caller is cancelled.
    async fn fetch_again(&self) -> FetchState {
        let awaited = {
            let mut demands = self.demands.lock();
            match demands.last {
                _ if self.known.borrow().ended == 0 => 1,
                Some((at, number)) if at.elapsed() < DEMAND_INTERVAL => number,
                Some(_) | None => {
                    demands.last = Some((Instant::now(), demands.begun + 1));
                    self.demanded.notify_one();
                    demands.begun + 1
                }
            }
        };

        let mut fetches = self.known.subscribe();
        let has_ended = timeout(
            2 * REQUEST_TIMEOUT,
            fetches.wait_for(|known| known.ended >= awaited),
        )
        .await
        .is_ok();

        let mut known = self.known.borrow().clone();
        if !has_ended {
            known
                .failure
                .get_or_insert_with(|| "the issuer has not answered yet".to_owned());
        }
        known
    }

    async fn refresh_keys(self: Arc<Self>) {
        let mut retry_after = RETRY_AFTER;
        loop {
            self.demands.lock().begun += 1;
            let pause = if self.record(Box::pin(discover(&self.settings)).await) {
                retry_after = RETRY_AFTER;
                FETCH_INTERVAL
            } else {
                let doubled = DEMAND_INTERVAL.min(2 * retry_after);
                std::mem::replace(&mut retry_after, doubled)
            };

            // Fetch again when the pause ends or a fetch is requested, whichever comes first.
            timeout(pause, self.demanded.notified()).await.unwrap_or_default();
        }
    }

    /// Stores the result of a fetch, and returns whether the fetch succeeded. Only changes are logged.
    fn record(&self, fetched: Result<(KeySet, Option<Metadata>), String>) -> bool {
        let issuer = self.name();
        let mut known = self.known.borrow().clone();

        match fetched {
            Ok((keys, metadata)) => {
                if known.failure.take().is_some() || keys.len() != known.keys.len() {
                    info!(issuer, keys = keys.len(), "fetched the keys of an issuer");
                }
                known.keys = Arc::new(keys);
                known.metadata = metadata.map(Arc::new);
                known.fetched = Some(Instant::now());
            }
            Err(cause) => {
                if known.failure.as_ref() != Some(&cause) {
                    warn!(issuer, %cause, keys_kept = known.keys.len(), "cannot fetch the keys of an issuer");
                }
                known.failure = Some(cause);
            }
        }

        known.ended += 1;
        let is_good = known.failure.is_none();
        self.known.send_replace(known);
        is_good
    }
}
