//! Authorization of queue actions: a queue is open to its owner, and to the accounts that its policy allows.
//!
//! An account without access gets the same error as for a missing queue, so that it cannot discover other accounts'
//! queues. The `auth` crate evaluates policies; this module decides which actions are checked against a policy.

use auth::{ConditionContext, Decision, PROTECTION_SID, Policy, PolicyError, Principal, Requester, Scope};
use broker::{BrokerError, ReceiveOptions, ReceivedBatch, ReceivedMessage, Right};
use queue_core::{AttributeChange, SourceSubscription};
use types::{QueueAddress, QueueKey, Reason, TenantId, TopicKey};
use wire::{LongPoll, Protocol, Text};

use crate::log_limits::may_warn;
use crate::{Access, ApiCore, ApiError, ApiOptions, Context, QUEUE_ACTIONS};

const EXPLICIT_DENY: &str = "with an explicit deny in a resource-based policy";
/// Actions that edit a policy. A policy cannot deny them to the owner, who needs them to remove a denial.
/// SetQueueAttributes checks denials itself when it sets more than the policy.
const POLICY_CHANGES: [&str; 3] = ["AddPermission", "RemovePermission", "SetQueueAttributes"];

impl Context<'_> {
    /// Returns the request's queue, if the caller is authorized for the action on that queue. The queue is named by
    /// `QueueUrl`, or else by the request path.
    pub async fn queue(&self, queue_url: Option<&Text<'_>>) -> Result<QueueKey, ApiError> {
        let named = queue_url.map_or("", Text::as_str);
        let text = if named.is_empty() { self.path } else { named };
        if text.trim_start_matches('/').is_empty() {
            return Err(ApiError::missing("QueueUrl"));
        }

        let address = QueueAddress::from_url(text).ok_or(ApiError::QueueDoesNotExist)?;
        if self.options.topics.regions.is_some() {
            let region = self.region_in(&address, named.is_empty());
            let key = self.queue_in(address.account, address.name).await?;
            // Boxed, so that servers without regional names do not reserve memory for this future.
            return self.authorise(Box::pin(self.stored_queue(key, region)).await?);
        }

        self.authorise(self.queue_in(address.account, address.name).await?)
    }

    /// Returns `key` if the caller is authorized for the request's action on that queue.
    #[inline]
    pub fn authorise(&self, key: QueueKey) -> Result<QueueKey, ApiError> {
        self.check(&self.principal, &key).map(|()| key)
    }

    /// Checks that the caller may also use a second action on a queue.
    pub fn authorise_for(&self, action: &'static str, key: &QueueKey) -> Result<(), ApiError> {
        let context = Self {
            access: Access::Policy(action),
            principal: self.principal.clone(),
            ..*self
        };
        context.check(&self.principal, key)
    }

    /// Waits until this node has caught up with the leader, and then checks the caller's rights again. Needed for
    /// responses served from local state, because a node that is cut off would otherwise accept a revoked key.
    pub async fn confirm(&self, key: &QueueKey) -> Result<(), ApiError> {
        self.broker.current_topics_of(key.tenant).await?;
        self.authorise_again(key)
    }

    /// Checks the caller's rights again, against this node's current state. Used after a request has waited.
    pub fn authorise_again(&self, key: &QueueKey) -> Result<(), ApiError> {
        let Some(entrance) = self.entrance else {
            return Ok(());
        };
        let principal = entrance
            .verifier
            .confirm(&self.principal, self.broker.wall_now())?;
        self.check(&principal, key)
    }

    /// Marks the request as a long poll, so that the request is cancelled if its client disconnects.
    pub fn begin_wait(&self) {
        if let Some(poll) = self.entrance.and_then(|entrance| entrance.request.poll) {
            poll.get_or_init(|| LongPoll::Requested);
        }
    }

    /// Returns the remaining seconds of a wait. A relayed request may have spent part of the wait on another instance.
    pub fn wait_left(&self, seconds: u32) -> u32 {
        let relayed = self.entrance.and_then(|entrance| entrance.request.relayed);
        let waited = relayed.map_or(0, |relayed| relayed.waited.as_secs());
        seconds.saturating_sub(u32::try_from(waited).unwrap_or(u32::MAX))
    }

    /// Returns the topic and the subscription number, if `queue` belongs to a consumer group.
    pub fn group_of(&self, queue: &QueueKey) -> Option<(TopicKey, u32)> {
        let name = queue.name.as_str();
        let suffix = if queue.name.is_fifo() { ".fifo" } else { "" };

        (1..name.len())
            .filter(|at| name[*at..].starts_with("--"))
            .find_map(|at| {
                let key = TopicKey {
                    tenant: queue.tenant,
                    name: [&name[..at], suffix].concat().parse().ok()?,
                };
                let topic = self.broker.topics_of(key.tenant).ok()?.get(&key)?;
                let (number, _) = topic
                    .subscriptions
                    .iter()
                    .find(|(_, one)| one.is_raw && one.queue.as_ref() == Some(&queue.name))?;
                Some((key, *number))
            })
    }

    /// Receives messages from a queue. A message that was published to a topic is wrapped in a notification envelope,
    /// unless it is delivered raw.
    pub fn receive(
        &self,
        key: &QueueKey,
        options: ReceiveOptions,
    ) -> impl Future<Output = Result<Result<ReceivedBatch, BrokerError>, ApiError>> {
        self.receive_from(key, &[], options)
    }

    /// Receives messages for a worker from the first queue that has any: `key`, and then `others`, which belong to the
    /// same account.
    pub async fn receive_from(
        &self,
        key: &QueueKey,
        others: &[QueueKey],
        options: ReceiveOptions,
    ) -> Result<Result<ReceivedBatch, BrokerError>, ApiError> {
        let mut received = self.receive_stored(key, others, options).await?;

        if let Ok(received) = &mut received
            && received
                .messages
                .iter()
                .any(|message| message.delivery.via != SourceSubscription::DIRECT)
        {
            let key = std::iter::once(key)
                .chain(others)
                .nth(received.rank())
                .unwrap_or(key);
            self.add_envelopes(key, &mut received.messages).await;
        }

        Ok(received)
    }

    /// Formats each published message as its subscription specifies: in an envelope, or raw.
    async fn add_envelopes(&self, key: &QueueKey, messages: &mut [ReceivedMessage]) {
        let base = self.base_url();
        let bytes = messages.iter().map(|message| message.content.len()).sum();

        let show = || self.options.topics.show_received(messages, &key.name, &base);
        self.long_work
            .run(|| Some(self.principal.tenant), bytes, show)
            .await;
    }

    /// Receives messages in their stored form, for as long as the caller is authorized for all the queues. A client's
    /// rights can end during the wait; an operator's rights cannot.
    fn receive_stored(
        &self,
        key: &QueueKey,
        others: &[QueueKey],
        mut options: ReceiveOptions,
    ) -> impl Future<Output = Result<Result<ReceivedBatch, BrokerError>, ApiError>> {
        let names = match others {
            [] => Box::default(),
            _ => others.iter().map(|other| other.name.clone()).collect(),
        };

        let request = self.entrance.map(|entrance| entrance.request);
        if request.is_some_and(|request| request.relayed.is_some()) {
            options.wait_seconds = match options.wait_seconds {
                Some(seconds) => Some(self.wait_left(seconds)),
                // The queue's default wait time is not known here, so stop waiting if a second has already passed. An
                // early empty response does less harm than a late one.
                None => (self.wait_left(1) == 0).then_some(0),
            };
        }

        if let Some(poll) = request.and_then(|request| request.poll)
            && options.wait_seconds != Some(0)
        {
            poll.get_or_init(|| match options.wait_seconds {
                Some(_) => LongPoll::Requested,
                None => LongPoll::QueueDefault(key.clone()),
            });
        }

        let right = Right {
            account: self.principal.tenant,
            seen: self
                .entrance
                .map_or_else(|| self.broker.rights_seen(), |entrance| entrance.rights_seen),
            ends: self.principal.expires,
            check: move || {
                let Some(entrance) = self.entrance else {
                    return Ok(None);
                };
                let now = self.broker.wall_now();
                let principal = entrance.verifier.confirm(&self.principal, now)?;
                others
                    .iter()
                    .try_for_each(|other| self.check(&principal, other))?;
                self.check(&principal, key).map(|()| principal.expires)
            },
        };

        self.broker.receive_while(key.clone(), names, options, right)
    }

    /// Logs a rate-limited warning if a new policy is unparsable, or has statements that this server cannot evaluate.
    /// Such statements can deny access, but never allow access.
    pub fn note_policy(&self, key: &QueueKey, changes: &[AttributeChange]) {
        let policies = changes.iter().filter_map(|change| {
            if let AttributeChange::Policy(policy) = change {
                policy.as_deref()
            } else {
                None
            }
        });

        for policy in policies {
            if !self
                .read_policy(policy, key)
                .is_ok_and(|policy| policy.is_decidable())
                && may_warn()
            {
                tracing::warn!(
                    queue = %key,
                    "the queue's policy has statements that this server cannot decide: they deny, and allow nobody"
                );
            }
        }
    }

    fn check(&self, principal: &Principal, key: &QueueKey) -> Result<(), ApiError> {
        // If this instance does not hold the queue's partition, the queue would appear to have no policy.
        self.broker.require_held(key.tenant)?;

        // Check the key's scopes before reading the queue, so that a scoped key learns nothing about other queues.
        let queue = || self.arns().queue(key);
        let action = self.access.policy_action();
        let covers_group = || {
            self.protocol == Protocol::Rest
                && self
                    .group_of(key)
                    .is_some_and(|(topic, _)| principal.may(action, topic.name.as_str()))
        };
        if !principal.may(action, key.name.as_str()) && !covers_group() {
            return Err(match self.protocol {
                Protocol::Rest => lacks_scope(&Scope::needed_for(action, key.name.as_str())),
                Protocol::Json | Protocol::QueryXml | Protocol::QueryJson => {
                    not_authorized(principal.tenant, action.unwrap_or(self.action), &queue())
                }
            });
        }

        let is_owner = key.tenant == principal.tenant;
        let decision = self.policy_decision(principal, key);
        match (is_owner, decision) {
            (true, Decision::Denied) => Err(self.denial(action.unwrap_or(self.action), key)),
            (true, _) if self.access == Access::Owner && !POLICY_CHANGES.contains(&self.action) => {
                self.check_denial(self.action, key)
            }
            (true, Decision::Allowed | Decision::Silent) | (false, Decision::Allowed) => Ok(()),
            (false, Decision::Denied | Decision::Silent) => Err(ApiError::QueueDoesNotExist),
        }
    }

    /// Evaluates the queue's policy for this caller and action. Returns [`Decision::Silent`] (neither allow nor deny)
    /// if the policy is missing, is unparsable, or does not apply.
    fn policy_decision(&self, principal: &Principal, key: &QueueKey) -> Decision {
        let is_owner = key.tenant == principal.tenant;
        let action = if !is_owner || self.access.binds_owner() {
            self.access.policy_action()
        } else {
            None
        };
        let Some(action) = action else {
            return Decision::Silent;
        };
        let Some(policy) = self.broker.policy(key) else {
            return Decision::Silent;
        };

        let read = |text: &str| self.read_policy(text, key).unwrap_or_default();
        policy
            .read(read)
            .decide(principal.tenant, action, &self.circumstances())
    }

    /// Rejects an action if a `Deny` statement in the queue's policy names that action and applies to the caller's
    /// account. For operators, only the statements that mark the queue as protected apply.
    pub fn check_denial(&self, action: &str, key: &QueueKey) -> Result<(), ApiError> {
        self.broker.require_held(key.tenant)?;
        let Some(policy) = self.broker.policy(key) else {
            return Ok(());
        };

        let policy = policy.read(|text: &str| self.read_policy(text, key).unwrap_or_default());
        let account = self.principal.tenant;
        let is_denied = match self.entrance {
            Some(_) => policy.denies_by_name(Requester::Account(account), action, &self.circumstances()),
            None => policy.protects_from(action),
        };

        if is_denied {
            Err(self.denial(action, key))
        } else {
            Ok(())
        }
    }

    /// Returns the error for an action that the policy denies to the queue's owner, and records a destructive action in
    /// the audit log. The error names the protection if the protection denies the action.
    #[cold]
    fn denial(&self, action: &str, key: &QueueKey) -> ApiError {
        let read = |text: &str| self.read_policy(text, key).unwrap_or_default();
        let policy = self.broker.policy(key);
        if policy.is_some_and(|policy| policy.read(read).protects_from(action)) {
            self.note_denial(action, key, "the queue is protected");
            let message = format!(
                "This queue is protected: {} cannot be purged or deleted while its policy has the statement \
                 {PROTECTION_SID}.",
                key.name
            );
            return ApiError::AccessDenied(message).because(Reason::Protected);
        }

        self.note_denial(action, key, "the queue's policy denies this action");
        let queue = self.arns().queue(key);
        denied(self.principal.tenant, action, &queue, EXPLICIT_DENY).because(Reason::PolicyDenied)
    }

    fn note_denial(&self, action: &str, key: &QueueKey, reason: &'static str) {
        let code = match action {
            "PurgeQueue" => "queue.purge",
            "DeleteQueue" => "queue.delete",
            _ => return,
        };
        self.broker.note_rejection(code, key, reason);
    }

    /// Rejects a new policy that would end the queue's protection as a side effect: a policy that lacks the protecting
    /// statement, or that the server would ignore as malformed.
    pub fn check_protection(&self, key: &QueueKey, changes: &[AttributeChange]) -> Result<(), ApiError> {
        let protects = |text: Option<&str>| {
            let policy = text.and_then(|text| self.read_policy(text, key).ok());
            policy.is_some_and(|policy| policy.protects_from("DeleteQueue"))
        };
        let is_unprotected = |change: &AttributeChange| matches!(change, AttributeChange::Policy(new) if !protects(new.as_deref()));
        if !changes.iter().any(is_unprotected) {
            return Ok(());
        }

        self.broker.require_held(key.tenant)?;
        let read = |text: &str| self.read_policy(text, key).unwrap_or_default();
        let old = self.broker.policy(key);
        if old.is_some_and(|old| old.read(read).protects_from("DeleteQueue")) {
            return Err(ApiError::InvalidAttributeValue(format!(
                "Invalid value for the parameter Policy. Reason: The queue is protected, so its policy must be valid and keep the \
                 statement {PROTECTION_SID}. To end the protection, use RemovePermission or --unprotect."
            )));
        }
        Ok(())
    }

    fn circumstances(&self) -> ConditionContext {
        ConditionContext {
            is_secure: self.options.is_secure(self.is_https),
            client: self.client,
            now: self.broker.wall_now(),
        }
    }

    fn read_policy(&self, text: &str, key: &QueueKey) -> Result<Policy, PolicyError> {
        read_policy(self.options, text, key)
    }
}

impl ApiCore {
    /// Returns whether a queue is protected from purge and delete, by the policy that this node has applied.
    pub fn is_protected(&self, key: &QueueKey) -> bool {
        let read = |text: &str| read_policy(self.options(), text, key).unwrap_or_default();
        let policy = self.broker().policy(key);
        policy.is_some_and(|policy| policy.read(read).protects_from("DeleteQueue"))
    }

    /// Returns whether the policy `text` would protect a queue. A malformed policy protects nothing.
    pub fn would_protect(&self, text: &str, key: &QueueKey) -> bool {
        read_policy(self.options(), text, key).is_ok_and(|policy| policy.protects_from("DeleteQueue"))
    }
}

/// Parses a queue's policy. The result is cached for all callers, so it must not depend on a caller's region.
fn read_policy(options: &ApiOptions, text: &str, key: &QueueKey) -> Result<Policy, PolicyError> {
    let arn = options.own_arns().queue_in_policy(key);
    if options.is_dev {
        Policy::read_anywhere(text, &arn, QUEUE_ACTIONS)
    } else {
        Policy::read(text, &arn, QUEUE_ACTIONS)
    }
}

/// Returns the AWS access-denied error for an action that neither the account's key nor a policy allows.
pub(crate) fn not_authorized(account: TenantId, action: &str, resource: &str) -> ApiError {
    let action = action.to_ascii_lowercase();
    let why = format!("because no identity-based policy allows the sqs:{action} action");
    denied(account, &action, resource, &why)
}

impl Context<'_> {
    /// Rejects a scoped key if the action requires a key without scopes.
    #[inline]
    pub(crate) fn admitted(self) -> Result<Self, ApiError> {
        if self.access != Access::Owner || self.principal.is_unrestricted() {
            return Ok(self);
        }
        if self.protocol == Protocol::Rest {
            return Err(lacks_scope(&Scope::Admin));
        }

        let region = self.region();
        let tenant = self.principal.tenant;
        let everything = format!("arn:{}:sqs:{region}:{tenant}:*", region.partition());
        Err(not_authorized(tenant, self.action, &everything))
    }
}

/// Returns the access-denied error for a plain HTTP call, which does not need to use the wording of AWS.
pub(crate) fn lacks_scope(needed: &Scope) -> ApiError {
    ApiError::AccessDenied(format!(
        "This call needs a key with the scope {needed}, or without scopes."
    ))
}

fn denied(account: TenantId, action: &str, resource: &str, why: &str) -> ApiError {
    ApiError::AccessDenied(format!(
        "User: {} is not authorized to perform: sqs:{} on resource: {resource} {why}",
        auth::root_of(account),
        action.to_ascii_lowercase()
    ))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use types::WallTime;

    use super::*;

    proptest! {
        #[test]
        fn no_policy_makes_a_decision_panic(
            policy in prop_oneof![
                any::<String>(),
                r#"\{"Statement":\[\{"Effect":"(Allow|Deny|X)",("Principal":("\*"|\{"AWS":(\[("[0-9]{12}",)?"\*"\]|"[0-9]{1,13}"|"arn:aws:iam::[0-9]{12}:(root|user/u)?")\})|"NotPrincipal":"\*"),"Action":"(sqs:)?[*?a-zA-Z]{0,9}","Resource":"[*?:a-z]{0,9}"(,"Condition":\{\})?\}\]\}"#,
            ],
            action in "[A-Za-z*]{0,12}",
        ) {
            let arn = "arn:aws:sqs:us-east-1:000000000000:q";
            if let Ok(policy) = Policy::read(&policy, arn, QUEUE_ACTIONS) {
                let here = ConditionContext { is_secure: true, client: None, now: WallTime::from_millis(0) };
                let decision = policy.decide(TenantId::DEV, &action, &here);
                prop_assert_eq!(policy.decide(TenantId::DEV, &action, &here), decision);
            }
        }
    }
}
