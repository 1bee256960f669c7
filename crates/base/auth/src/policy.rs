//! Queue and topic policies: which other accounts may use a resource, and which actions are denied even to the owner.
//!
//! The supported elements are `Effect`, `Principal`, `Action` and `Resource`. The last three support their `Not` forms,
//! and `Action` and `Resource` support the wildcards `*` and `?`. A `Condition` is supported if the server knows the
//! key's value, or knows that the key is always absent (see `condition.rs`).
//!
//! Evaluation fails closed. A statement cannot be fully evaluated if it has any other condition, or names a user or
//! role (principals here are whole accounts). If the result depends on such a part, an Allow does not apply and a Deny
//! does. A text that is not a valid policy allows nothing.

use serde::Deserialize;
use types::{TenantId, WallTime};

use crate::condition::{ConditionContext, ConditionElement, Conditions};
use crate::pattern::is_like;
use crate::requester::{Requester, TOPIC_SERVICE};

/// The `Sid` of the statement that `holdfast queue set --protect` writes.
pub const PROTECTION_SID: &str = "HoldfastProtect";

/// The result of evaluating a policy for one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// A statement denies the request, even if the requester is the owner.
    Denied,
    /// A statement allows the request.
    Allowed,
    /// No statement applies, so only the owner may make the request.
    Silent,
}

/// The compiled policy of one queue or topic.
///
/// Resources and actions are matched once, when the text is parsed. Evaluation is therefore fast, and the policy takes
/// about as much memory as the text.
#[derive(Debug, Clone, Default)]
pub struct Policy {
    /// The actions that the policy can be evaluated for. A rule's bit masks index into this list.
    actions: &'static [&'static str],
    rules: Box<[Rule]>,
    /// Whether any Allow statement applies to a service. If so, the policy is an allowlist of the services and topics
    /// that may send.
    lists_services: bool,
}

/// A compiled statement that applies to this resource.
#[derive(Debug, Clone)]
struct Rule {
    effect: Effect,
    /// Bit mask of the actions that the statement applies to.
    actions: u32,
    /// Bit mask of the actions that a Deny selects by full or partial name, and not merely through `*` or `NotAction`.
    named_actions: u32,
    /// Whether this is the statement that `holdfast queue set --protect` writes.
    is_protection: bool,
    /// Whether the statement uses `NotPrincipal`, and so applies to all except the named principals.
    is_excluding: bool,
    /// Whether the statement names the SNS service, which delivers from topics.
    names_topics: bool,
    /// The statement's conditions, or `None` if the statement is unconditional.
    conditions: Option<Box<Conditions>>,
    named: NamedAccounts,
}

/// The accounts that a statement names.
#[derive(Debug, Clone)]
enum NamedAccounts {
    Everybody,
    /// Sorted accounts. The flag is true if the whole account is named, and false if only users or roles of the account
    /// are named.
    Accounts(Box<[(TenantId, bool)]>),
}

/// Error for a text that is not a valid policy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not a policy: {0}")]
pub struct PolicyError(String);

#[derive(Deserialize)]
struct Document {
    #[serde(rename = "Statement")]
    statement: OneOrMany<Statement>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Statement {
    /// Accepts any JSON type, so that a malformed `Sid` does not make a stored policy unreadable.
    sid: Option<serde_json::Value>,
    effect: Effect,
    principal: Option<Principals>,
    not_principal: Option<Principals>,
    action: Option<OneOrMany<String>>,
    not_action: Option<OneOrMany<String>>,
    resource: Option<OneOrMany<String>>,
    not_resource: Option<OneOrMany<String>>,
    condition: Option<ConditionElement>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
enum Effect {
    Allow,
    Deny,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Principals {
    Text(String),
    ByKind {
        #[serde(rename = "AWS", default)]
        aws: Option<OneOrMany<String>>,
        /// Accepts any JSON type, so that a malformed `Service` does not make a stored policy unreadable.
        #[serde(rename = "Service", default)]
        service: Option<serde_json::Value>,
    },
}

#[derive(Deserialize)]
#[serde(untagged)]
enum OneOrMany<T> {
    Many(Vec<T>),
    One(T),
}

impl<T> OneOrMany<T> {
    fn as_slice(&self) -> &[T] {
        match self {
            Self::Many(all) => all,
            Self::One(one) => std::slice::from_ref(one),
        }
    }
}

/// The result of matching a statement against a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Match {
    Yes,
    No,
    /// The statement cannot be evaluated, because it names a user or role, has an unsupported condition, or tests an
    /// address that the server cannot determine.
    Unknown,
}

impl Policy {
    /// Parses and compiles the policy of the resource with the ARN `resource`.
    ///
    /// `actions` lists the actions that the policy will be evaluated for, at most 32. SQS actions have no prefix, as in
    /// `SendMessage`. Actions of other services have a prefix, as in `sns:Publish`.
    pub fn read(text: &str, resource: &str, actions: &'static [&'static str]) -> Result<Self, PolicyError> {
        debug_assert!(actions.len() <= 32, "one bit for each action");
        let document: Document =
            serde_json::from_str(text).map_err(|error| PolicyError(error.to_string()))?;

        let lowercase: Vec<_> = actions
            .iter()
            .map(|action| action.to_ascii_lowercase())
            .map(|action| {
                if action.contains(':') {
                    action
                } else {
                    format!("sqs:{action}")
                }
            })
            .collect();

        let statements = document.statement.as_slice().iter();
        let statements: Vec<_> = statements
            .filter(|statement| statement.applies_to(resource))
            .collect();
        let rules = statements
            .iter()
            .filter_map(|statement| statement.rule(&lowercase));
        Ok(Self {
            actions,
            rules: rules.collect(),
            lists_services: statements.iter().any(|statement| statement.allows_a_service()),
        })
    }

    /// Parses a policy leniently, for a development server, which has one namespace for all regions and tolerates
    /// made-up accounts.
    ///
    /// All queue and topic ARNs are moved to the region of `resource`. If the policy names `resource` under another
    /// account, that account is replaced with the real account.
    pub fn read_anywhere(
        text: &str,
        resource: &str,
        actions: &'static [&'static str],
    ) -> Result<Self, PolicyError> {
        Self::read(
            &in_account_of(resource, in_region_of(resource, text)),
            resource,
            actions,
        )
    }

    /// Returns whether every statement can be evaluated: no statement names individual users or roles, or has an
    /// unsupported condition.
    pub fn is_decidable(&self) -> bool {
        self.rules.iter().all(|rule| {
            let is_whole = match &rule.named {
                NamedAccounts::Everybody => true,
                NamedAccounts::Accounts(accounts) => accounts.iter().all(|(_, is_whole)| *is_whole),
            };
            let conditions = rule.conditions.as_ref();
            is_whole && conditions.is_none_or(|conditions| conditions.are_known())
        })
    }

    /// Evaluates the policy for an action by an account.
    pub fn decide(&self, account: TenantId, action: &str, circumstances: &ConditionContext) -> Decision {
        self.decide_for(Requester::Account(account), action, circumstances)
    }

    /// Returns whether a topic of the queue's own account may deliver to the queue. The policy must have been parsed
    /// with the action `SendMessage`.
    ///
    /// AWS always requires an Allow. Holdfast requires an Allow only if the policy lists services, so that an unrelated
    /// policy does not make a queue lose messages.
    pub fn admits_topic(&self, arn: &str, owner: TenantId, now: WallTime) -> bool {
        let circumstances = ConditionContext {
            is_secure: true,
            client: None,
            now,
        };
        match self.decide_for(Requester::Topic { arn, owner }, "SendMessage", &circumstances) {
            Decision::Allowed => true,
            Decision::Denied => false,
            Decision::Silent => !self.lists_services,
        }
    }

    /// Evaluates the policy for an action by any kind of requester.
    pub fn decide_for(
        &self,
        requester: Requester<'_>,
        action: &str,
        circumstances: &ConditionContext,
    ) -> Decision {
        let bit = self.bit_of(action);
        let mut decision = Decision::Silent;
        for rule in self.rules.iter().filter(|rule| rule.actions & bit != 0) {
            match (rule.effect, rule.applies_to(requester, circumstances)) {
                (Effect::Deny, Match::Yes | Match::Unknown) => return Decision::Denied,
                (Effect::Allow, Match::Yes) => decision = Decision::Allowed,
                (Effect::Allow, Match::No | Match::Unknown) | (Effect::Deny, Match::No) => {}
            }
        }
        decision
    }

    /// Returns whether a Deny statement that names the action, fully or partly, applies to the request. Only such a
    /// statement stops an owner from managing its own resource, because `sqs:*` and `NotAction` would lock the owner
    /// out by accident.
    pub fn denies_by_name(
        &self,
        requester: Requester<'_>,
        action: &str,
        circumstances: &ConditionContext,
    ) -> bool {
        self.denials_of(action)
            .any(|rule| rule.applies_to(requester, circumstances) != Match::No)
    }

    /// Returns whether the statement written by `holdfast queue set --protect` denies an action. Not even operators may
    /// perform such an action.
    pub fn protects_from(&self, action: &str) -> bool {
        self.denials_of(action).any(|rule| rule.is_protection)
    }

    fn denials_of(&self, action: &str) -> impl Iterator<Item = &Rule> {
        let bit = self.bit_of(action);
        self.rules
            .iter()
            .filter(move |rule| rule.effect == Effect::Deny && rule.named_actions & bit != 0)
    }

    /// Returns the bit of an action in the rules' masks, or 0 for an action that the policy was not parsed with.
    fn bit_of(&self, action: &str) -> u32 {
        self.actions
            .iter()
            .position(|known| *known == action)
            .map_or(0, |index| 1 << index)
    }
}

impl Statement {
    fn applies_to(&self, resource: &str) -> bool {
        any_or_none(self.resource.as_ref(), self.not_resource.as_ref(), |pattern| {
            is_like(pattern, resource)
        })
    }

    /// Returns whether this is an Allow statement for a service: the principal is a `Service`, or is `*` with a
    /// condition on the source, such as `aws:SourceArn`.
    fn allows_a_service(&self) -> bool {
        let tests_source = |written| Conditions::read(written).tests_source_key();
        let is_for_services = |principals: &Principals| {
            principals.services().next().is_some()
                || (matches!(principals.named(), NamedAccounts::Everybody)
                    && self.condition.as_ref().is_some_and(tests_source))
        };
        self.effect == Effect::Allow && self.principal.as_ref().is_some_and(is_for_services)
    }

    /// Compiles the statement for `actions`, which must be in lower case. Returns `None` if the statement has no
    /// principal, or applies to none of the actions.
    fn rule(&self, actions: &[String]) -> Option<Rule> {
        let is_about_action = |action: &String| {
            any_or_none(self.action.as_ref(), self.not_action.as_ref(), |pattern| {
                is_like(&pattern.to_ascii_lowercase(), action)
            })
        };

        let (principals, is_excluding) = match (&self.principal, &self.not_principal) {
            (Some(principals), _) => (principals, false),
            (None, Some(principals)) => (principals, true),
            (None, None) => return None,
        };

        let names_action = |action: &String| {
            let mut patterns = self.action.iter().flat_map(OneOrMany::as_slice);
            self.effect == Effect::Deny
                && patterns
                    .any(|pattern| has_a_name(pattern) && is_like(&pattern.to_ascii_lowercase(), action))
        };
        let bits_of = |is_meant: &dyn Fn(&String) -> bool| {
            let meant = actions.iter().enumerate().filter(|(_, action)| is_meant(action));
            meant.fold(0_u32, |bits, (index, _)| bits | 1 << index)
        };

        let bits = bits_of(&is_about_action);
        (bits != 0).then(|| Rule {
            effect: self.effect,
            actions: bits,
            named_actions: bits_of(&names_action),
            is_protection: self.sid.as_ref().is_some_and(|sid| sid == PROTECTION_SID),
            is_excluding,
            names_topics: principals.services().any(is_topic_service),
            conditions: self
                .condition
                .as_ref()
                .map(|written| Box::new(Conditions::read(written))),
            named: principals.named(),
        })
    }
}

impl Rule {
    fn applies_to(&self, requester: Requester<'_>, circumstances: &ConditionContext) -> Match {
        let is_named = match (&self.named, requester.account()) {
            (NamedAccounts::Everybody, _) => Match::Yes,
            (NamedAccounts::Accounts(_), None) if self.names_topics => Match::Yes,
            (NamedAccounts::Accounts(_), None) => Match::No,
            (NamedAccounts::Accounts(accounts), Some(account)) => {
                let found = accounts.binary_search_by_key(&account, |(named, _)| *named);
                match found.map(|at| accounts[at].1) {
                    Ok(true) => Match::Yes,
                    Ok(false) => Match::Unknown,
                    Err(_) => Match::No,
                }
            }
        };

        let who = match (is_named, self.is_excluding) {
            (Match::Yes, false) | (Match::No, true) => Match::Yes,
            (Match::No, false) | (Match::Yes, true) => Match::No,
            (Match::Unknown, _) => Match::Unknown,
        };

        let holds = self
            .conditions
            .as_ref()
            .map_or(Some(true), |conditions| conditions.hold(requester, circumstances));
        match (who, holds) {
            (Match::No, _) | (_, Some(false)) => Match::No,
            (Match::Yes, Some(true)) => Match::Yes,
            (Match::Unknown, _) | (_, None) => Match::Unknown,
        }
    }
}

impl Principals {
    fn services(&self) -> impl Iterator<Item = &str> {
        let names = match self {
            Self::ByKind {
                service: Some(names), ..
            } => names
                .as_array()
                .map_or(std::slice::from_ref(names), Vec::as_slice),
            Self::ByKind { service: None, .. } | Self::Text(_) => &[],
        };
        names.iter().filter_map(serde_json::Value::as_str)
    }

    fn named(&self) -> NamedAccounts {
        let names = match self {
            Self::Text(text) => std::slice::from_ref(text),
            Self::ByKind { aws: None, .. } => &[],
            Self::ByKind { aws: Some(names), .. } => names.as_slice(),
        };
        if names.iter().any(|name| name == "*") {
            return NamedAccounts::Everybody;
        }

        let mut accounts: Vec<_> = names.iter().filter_map(|name| named_account(name)).collect();
        // If an account is named twice, sort the entry for the whole account first, so that deduplication keeps that
        // entry.
        accounts.sort_unstable_by_key(|(account, is_whole)| (*account, !is_whole));
        accounts.dedup_by_key(|(account, _)| *account);
        NamedAccounts::Accounts(accounts.into())
    }
}

/// Returns whether a pattern contains at least part of an action's name, as `sqs:Delete*` does.
fn has_a_name(pattern: &str) -> bool {
    pattern
        .split_once(':')
        .is_some_and(|(_, name)| name.contains(char::is_alphabetic))
}

/// Returns whether a service name matches SNS. In some regions the name contains the region, and in China the name ends
/// with `.cn`.
fn is_topic_service(name: &str) -> bool {
    name == TOPIC_SERVICE || name == "*" || is_like("sns.*amazonaws.com*", name)
}

/// Rewrites all queue and topic ARNs in a text to the partition and the region of `resource`.
fn in_region_of(resource: &str, text: &str) -> String {
    let mut own = resource.split(':').skip(1).step_by(2);
    let own_partition = own.next().unwrap_or_default();
    let own_region = own.next().unwrap_or_default();

    let is_word = |part: &str| {
        part.bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };

    let mut pieces = text.split("arn:");
    let mut moved = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        moved += "arn:";
        match piece.splitn(4, ':').collect::<Vec<_>>()[..] {
            [partition, service @ ("sqs" | "sns"), region, rest] if is_word(partition) && is_word(region) => {
                moved += &[own_partition, service, own_region, rest].join(":");
            }
            _ => moved += piece,
        }
    }
    moved
}

/// If a text names `resource` only under a different account, replaces that account with the real account throughout
/// the text.
fn in_account_of(resource: &str, text: String) -> String {
    let mut parts = resource.rsplitn(3, ':');
    let (Some(name), Some(own), Some(start)) = (parts.next(), parts.next(), parts.next()) else {
        return text;
    };

    let assumed = text.split('"').find_map(|quoted| {
        let account = quoted.strip_prefix(start)?.strip_suffix(name)?.trim_matches(':');
        account.parse::<TenantId>().is_ok().then(|| account.to_owned())
    });
    match assumed {
        Some(assumed) if !text.contains(resource) => text.replace(&assumed, own),
        Some(_) | None => text,
    }
}

/// Returns the account that a principal names, and whether the principal is the whole account (twelve digits, or
/// `arn:aws:iam::<account>:root`) as opposed to a user or role.
fn named_account(name: &str) -> Option<(TenantId, bool)> {
    let Some(rest) = name.strip_prefix("arn:aws:iam::") else {
        return Some((name.parse().ok()?, true));
    };
    let (digits, who) = rest.split_once(':').unwrap_or((rest, ""));
    Some((digits.parse().ok()?, who == "root"))
}

/// Returns whether any of `patterns` matches or, for the `Not` form, none of `excluded` matches. A statement with
/// neither list matches everything: for example, a queue's policy applies to that queue.
fn any_or_none(
    patterns: Option<&OneOrMany<String>>,
    excluded: Option<&OneOrMany<String>>,
    fits: impl Fn(&String) -> bool,
) -> bool {
    match (patterns, excluded) {
        (Some(patterns), _) => patterns.as_slice().iter().any(fits),
        (None, Some(excluded)) => !excluded.as_slice().iter().any(fits),
        (None, None) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ARN: &str = "arn:aws:sqs:us-east-1:111111111111:q";
    const HERE: ConditionContext = ConditionContext {
        is_secure: true,
        client: None,
        now: types::WallTime::from_millis(0),
    };
    const ACTIONS: &[&str] = &[
        "SendMessage",
        "ReceiveMessage",
        "DeleteMessage",
        "SendMessageBatch",
    ];

    fn check(statements: &str, account: &str, action: &str, expected: Decision) {
        let text = format!(r#"{{"Version":"2012-10-17","Statement":{statements}}}"#);
        let policy = Policy::read(&text, ARN, ACTIONS).unwrap();
        let decision = policy.decide(account.parse().unwrap(), action, &HERE);
        assert_eq!(decision, expected, "{statements} {account} {action}");
    }

    #[test]
    fn a_statement_allows_what_it_names_and_nothing_else() {
        let one = r#"{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::222222222222:root"},"Action":"SQS:SendMessage","Resource":"arn:aws:sqs:us-east-1:111111111111:q"}"#;
        check(one, "222222222222", "SendMessage", Decision::Allowed);
        check(one, "222222222222", "ReceiveMessage", Decision::Silent);
        check(one, "333333333333", "SendMessage", Decision::Silent);
        let many = r#"[{"Effect":"Allow","Principal":{"AWS":["222222222222","*"]},"Action":["sqs:Send*","sqs:?eceiveMessage"],"Resource":"*"}]"#;
        check(many, "333333333333", "SendMessageBatch", Decision::Allowed);
        check(many, "333333333333", "ReceiveMessage", Decision::Allowed);
        check(many, "333333333333", "DeleteMessage", Decision::Silent);
        let elsewhere = r#"{"Effect":"Allow","Principal":"*","Action":"*","Resource":"arn:aws:sqs:*:other"}"#;
        check(elsewhere, "222222222222", "SendMessage", Decision::Silent);
    }

    #[test]
    fn an_explicit_deny_wins_wherever_it_stands() {
        let deny = r#"{"Effect":"Deny","Principal":"*","Action":"sqs:DeleteMessage","Resource":"*"}"#;
        let allow = r#"{"Effect":"Allow","Principal":"*","Action":"sqs:*","Resource":"*"}"#;
        for statements in [format!("[{deny},{allow}]"), format!("[{allow},{deny}]")] {
            check(&statements, "222222222222", "DeleteMessage", Decision::Denied);
            check(&statements, "222222222222", "SendMessage", Decision::Allowed);
        }
        let others = r#"{"Effect":"Deny","NotPrincipal":{"AWS":"222222222222"},"NotAction":"sqs:SendMessage","Resource":"*"}"#;
        check(others, "222222222222", "DeleteMessage", Decision::Silent);
        check(others, "333333333333", "DeleteMessage", Decision::Denied);
        check(others, "333333333333", "SendMessage", Decision::Silent);
    }

    #[test]
    fn what_cannot_be_decided_never_allows_and_always_denies() {
        for who in [
            r#""Principal":{"AWS":"arn:aws:iam::222222222222:user/u"}"#,
            r#""Principal":"*","Condition":{"StringEquals":{"aws:PrincipalOrgID":"o"}}"#,
            r#""Principal":"*","Condition":7"#,
        ] {
            let statement =
                |effect: &str| format!(r#"{{"Effect":"{effect}",{who},"Action":"sqs:*","Resource":"*"}}"#);
            check(
                &statement("Allow"),
                "222222222222",
                "SendMessage",
                Decision::Silent,
            );
            check(
                &statement("Deny"),
                "222222222222",
                "SendMessage",
                Decision::Denied,
            );
        }
        let service = r#"{"Effect":"Allow","Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:*","Resource":"*"}"#;
        check(service, "222222222222", "SendMessage", Decision::Silent);
    }

    #[test]
    fn only_a_name_or_a_part_of_one_denies_by_name() {
        for (rest, expected) in [
            (r#""Action":"SQS:deletemessage""#, true),
            (r#""Action":["sqs:*","sqs:Delete*"],"Sid":7"#, true),
            (r#""Action":["*","sqs:*","sqs*","sqs:SendMessage"]"#, false),
            (r#""NotAction":"sqs:SendMessage""#, false),
            (r#""Action":"sqs:DeleteMessage","Resource":"other""#, false),
            (
                r#""Action":"sqs:DeleteMessage","Condition":{"Bool":{"aws:SecureTransport":"false"}}"#,
                false,
            ),
        ] {
            let text = format!(r#"{{"Statement":{{"Effect":"Deny","Principal":"*",{rest}}}}}"#);
            let policy = Policy::read(&text, ARN, ACTIONS).unwrap();
            let owner = Requester::Account(TenantId::DEV);
            assert_eq!(
                policy.denies_by_name(owner, "DeleteMessage", &HERE),
                expected,
                "{rest}"
            );
            assert!(!policy.protects_from("DeleteMessage"), "{rest}");
        }
    }

    #[test]
    fn conditions_are_asked() {
        // What tools add to every queue, so that nobody uses it without TLS.
        let deny = r#"{"Effect":"Deny","Principal":"*","Action":"sqs:*","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}"#;
        check(deny, "111111111111", "SendMessage", Decision::Silent);
        let text = format!(r#"{{"Statement":{deny}}}"#);
        let policy = Policy::read(&text, ARN, ACTIONS).unwrap();
        let plain = ConditionContext {
            is_secure: false,
            ..HERE
        };
        let account = "111111111111".parse().unwrap();
        assert_eq!(policy.decide(account, "SendMessage", &plain), Decision::Denied);
    }

    #[test]
    fn a_text_that_is_no_policy_is_an_error() {
        for text in [
            "",
            "{}",
            "[]",
            r#"{"Statement":"x"}"#,
            r#"{"Statement":[{"Effect":"Maybe"}]}"#,
            "{\"Statement\":",
        ] {
            assert!(Policy::read(text, ARN, ACTIONS).is_err(), "{text}");
        }
    }

    #[test]
    fn what_a_policy_is_read_as_takes_no_more_than_twice_its_text() {
        let everybody = r#"{"Effect":"Deny","Principal":"*"},"#.repeat(240);
        let services = r#"{"Effect":"Deny","NotPrincipal":{}},"#.repeat(220);
        let elsewhere = r#"{"Effect":"Deny","Principal":"*","Resource":""},"#.repeat(160);
        let accounts: Vec<_> = (0..530).map(|account| format!("\"{account:012}\"")).collect();
        let accounts = format!(
            r#"{{"Effect":"Allow","Principal":{{"AWS":[{}]}}}},"#,
            accounts.join(",")
        );
        let actions = format!(
            r#"{{"Effect":"Allow","Principal":"*","Action":[{}"*"]}},"#,
            r#""","#.repeat(2_600)
        );
        let conditions =
            r#"{"Effect":"Deny","Principal":"*","Condition":{"Bool":{"aws:SourceIp":""}}},"#.repeat(100);
        let values = format!(
            r#"{{"Effect":"Deny","Principal":"*","Condition":{{"Bool":{{"aws:SourceIp":[{}""]}}}}}},"#,
            r#""","#.repeat(2_600)
        );
        for statements in [
            everybody, services, elsewhere, accounts, actions, conditions, values,
        ] {
            let text = format!(r#"{{"Statement":[{}]}}"#, statements.trim_end_matches(','));
            assert!((7_000..=8_192).contains(&text.len()), "{} bytes", text.len());
            let policy = Policy::read(&text, ARN, ACTIONS).unwrap();
            let accounts = policy.rules.iter().map(|rule| match &rule.named {
                NamedAccounts::Everybody => 0,
                NamedAccounts::Accounts(accounts) => size_of_val::<[_]>(accounts),
            });
            let conditions = policy.rules.iter().filter_map(|rule| rule.conditions.as_ref());
            let conditions = conditions.map(|conditions| conditions.size() + size_of::<Conditions>());
            let bytes =
                size_of_val::<[_]>(&policy.rules) + accounts.sum::<usize>() + conditions.sum::<usize>();
            assert!(bytes <= 2 * text.len(), "{bytes} bytes for {}", text.len());
        }
    }
}
