//! The request context of an action, and the encoding of its response.

use std::fmt::Display;
use std::sync::Arc;

use api_core::{ApiCore, ApiError, Claim, RegionalNames};
use auth::{AuthError, ClaimedRegion, Principal};
use broker::{Actor, Broker, KnownTopic};
use bytes::Bytes;
use identity::Issuers;
use queue_core::{TopicError, TopicStep};
use serde::{Deserialize, Serialize};
use topics::{Arns, Resource};
use types::{Region, TenantId, TopicKey, TopicName};
use wire::{Dialect, Parameters, Protocol, Request, RequestId};

use crate::error::{SnsError, missing};

/// Parameter with which an operator confirms that a setting is stored although the setting has no effect.
pub const CONFIRMED: &str = "Confirmed";

/// Maximum number of attempts at a topic change that conflicts with concurrent changes.
const CHANGE_ATTEMPTS_MAX: usize = 100;

/// Body of a successful response, or the error.
pub(crate) type Reply = Result<Bytes, SnsError>;

/// The request and the shared services available to an action.
pub(crate) struct Context<'a> {
    pub(crate) api: &'a ApiCore,
    pub(crate) issuers: &'a Issuers,
    pub(crate) caller: Caller,
    pub(crate) action: &'static str,
    pub(crate) access: Access,
    pub(crate) parameters: Parameters<'a>,
    pub(crate) dialect: Dialect,
    pub(crate) protocol: Protocol,
    pub(crate) request_id: RequestId,
    /// The server address that the client sent the request to.
    pub(crate) host: &'a str,
    /// The HTTP request, or `None` if an operator runs the action.
    pub(crate) request: Option<&'a Request<'a>>,
    pub(crate) claimed_region: Option<ClaimedRegion<'a>>,
    /// Queue ARNs in the request that are aliases, each paired with the real ARN of the caller's queue.
    pub(crate) aliased_arns: Vec<(String, String)>,
}

/// Identity of the caller.
pub(crate) enum Caller {
    Key(Principal),
    Operator(TenantId),
    Anonymous,
}

/// Access rule of an action, which decides the callers that may use the action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// The owner with an unscoped key, unless the topic's policy explicitly denies the action by name.
    Owner,
    /// The owner, and any other account that the topic's policy allows to use the named action.
    OwnerOrAllowed(&'static str),
    /// Like `OwnerOrAllowed`, but the policy can also deny the action to the owner.
    Policy(&'static str),
    /// Any valid key.
    AnyKey,
    /// Any caller that knows the token or the ARN, even without a signature.
    Bearer,
}

impl Context<'_> {
    pub(crate) fn broker(&self) -> &Broker {
        self.api.broker()
    }

    /// Returns whether an operator has confirmed that a setting without effect is stored, so that definitions can be
    /// imported whole.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.is_operator() && self.is_set(CONFIRMED)
    }

    /// Returns whether the caller may give a topic a KMS key. An operator always may, so that definitions can be
    /// imported whole.
    pub(crate) fn may_request_encryption(&self) -> bool {
        self.is_operator() || self.api.options().is_encrypted(self.broker())
    }

    /// Returns the caller's account.
    pub(crate) fn account(&self) -> Result<TenantId, SnsError> {
        match &self.caller {
            Caller::Key(principal) => Ok(principal.tenant),
            Caller::Operator(tenant) => Ok(*tenant),
            Caller::Anonymous => Err(ApiError::from(AuthError::MissingAuthenticationToken).into()),
        }
    }

    /// Returns the caller's name within its account: the access key id, `operator` or `anonymous`.
    pub(crate) fn user(&self) -> &str {
        match &self.caller {
            Caller::Key(principal) => &principal.access_key_id,
            Caller::Operator(_) => "operator",
            Caller::Anonymous => "anonymous",
        }
    }

    /// Returns the caller's identity for the audit log.
    pub(crate) fn actor(&self) -> Actor {
        Actor {
            action: self.action,
            key_id: match &self.caller {
                Caller::Key(principal) => principal.access_key_id.clone(),
                Caller::Operator(_) | Caller::Anonymous => self.user().into(),
            },
            is_operator: matches!(self.caller, Caller::Operator(_)),
            account: self.account().ok(),
            address: self.request.and_then(|request| request.address()),
        }
    }

    /// Returns the value of a required scalar parameter.
    pub(crate) fn required(&self, name: &str) -> Result<&str, SnsError> {
        self.parameters.get(name).ok_or_else(|| missing(name))
    }

    /// Returns whether a parameter is set to `true`.
    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.parameters
            .get(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Returns whether the response to a creation reports that the resource existed. AWS has no such member, so only
    /// operators and requests with `ReturnAlreadyExists` get it.
    pub(crate) fn reports_existing(&self) -> bool {
        self.is_operator() || self.is_set("ReturnAlreadyExists")
    }

    /// Deserializes the parameters of a request that has lists or maps.
    pub(crate) fn decode<'de, T: Deserialize<'de>>(&'de self) -> Result<T, SnsError> {
        Ok(self.parameters.to_request(self.dialect)?)
    }

    /// Returns the region used in ARNs that are shown to this client.
    pub(crate) fn region(&self) -> &Region {
        self.api.options().region_for(self.claimed_region.as_ref())
    }

    /// Returns the URL at which this client reaches the server.
    pub(crate) fn base_url(&self) -> String {
        let is_https = self.request.and_then(|request| request.is_https);
        self.api.options().base_url_for(self.host, is_https)
    }

    pub(crate) fn arn(&self, key: &TopicKey) -> String {
        let regions = self.regional_names().map(|names| names.regions);
        let region = self.region();
        Arns { region, regions }.topic(key)
    }

    /// Returns the mapping from the names that a client uses in its region to the stored names. Returns `None` if the
    /// caller uses stored names directly, as operators do.
    pub(crate) fn regional_names(&self) -> Option<RegionalNames<'_>> {
        self.request?;
        let regions = self.api.options().topics.regions.as_deref()?;
        Some(RegionalNames {
            broker: self.broker(),
            regions,
            caller: self.region(),
        })
    }

    /// Returns up to `max` topics of the caller's account and region, in name order, starting after the stored name
    /// `after`.
    pub(crate) async fn topics(
        &self,
        after: Option<&TopicName>,
        max: usize,
    ) -> Result<Vec<Arc<KnownTopic>>, SnsError> {
        let account = self.account()?;
        let table = self.broker().current_topics_of(account).await?;
        let Some(RegionalNames { regions, caller, .. }) = self.regional_names() else {
            return Ok(table.page(account, after, max));
        };

        let mut topics = table.page(account, after, usize::MAX);
        topics.retain(|topic| {
            regions
                .listed(Resource::Topic, topic.key.name.as_str(), caller)
                .is_some()
        });
        topics.truncate(max);
        Ok(topics)
    }

    /// Returns the current state of a topic, if the topic exists. Does not check permissions.
    pub(crate) async fn find(&self, key: &TopicKey) -> Result<Option<Arc<KnownTopic>>, SnsError> {
        Ok(self.broker().current_topics_of(key.tenant).await?.get(key))
    }

    /// Returns permission for an init script to overwrite the resource `name`, which an earlier run of the server may
    /// have stored. Returns `None` unless this is an HTTP request, init scripts are running, and no script has created
    /// `name` yet.
    pub(crate) fn claim(&self, name: impl Display) -> Option<Claim<'_>> {
        let takeover = &self.api.options().emulation.takeover;
        self.request.and_then(|_| takeover.claim(name))
    }

    /// Applies the change, if any, that `plan` derives from the current topic. Retries if a concurrent change commits
    /// first.
    pub(crate) async fn change(
        &self,
        key: &TopicKey,
        plan: impl Fn(&KnownTopic) -> Result<Option<TopicStep>, SnsError>,
    ) -> Result<(), SnsError> {
        for _ in 0..CHANGE_ATTEMPTS_MAX {
            let topics = self.broker().current_topics_of(key.tenant).await?;
            // Always schedule `plan` as CPU-heavy work (`usize::MAX` bytes), because even a short request may need a
            // long policy parsed. Look up the topic inside the closure, so that a waiting request keeps no old revision
            // in memory.
            let planned = self.api.long_work().run(
                || Some(key.tenant),
                usize::MAX,
                || plan(&*topics.get(key).ok_or(TopicError::NoSuchTopic)?),
            );
            let Some(step) = planned.await? else { return Ok(()) };

            let result = self.broker().change_topic(key, step).await;
            if result != Err(TopicError::Changed.into()) {
                return Ok(result?);
            }
        }
        Err(TopicError::Changed.into())
    }

    /// Encodes the response body. Pass `()` for an action without a result.
    pub(crate) fn reply(&self, answer: &impl Serialize) -> Reply {
        Ok(wire::result_body(
            self.dialect,
            self.protocol,
            self.action,
            self.request_id.as_str(),
            answer,
            0,
        ))
    }
}
