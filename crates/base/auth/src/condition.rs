//! Parsing and evaluation of the `Condition` element of a policy statement, for the condition keys that this server
//! knows.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use serde::Deserialize;
use serde::de::IgnoredAny;
use types::{TenantId, WallTime};

use crate::pattern::is_like;
use crate::requester::{Requester, TOPIC_SERVICE};
use crate::sign_date::SignDate;

/// Stand-in for the address of a client that the server cannot determine, because a proxy is not trusted or reports no
/// address. No connection comes from this address.
pub const UNKNOWN_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The request context that conditions can test, besides the requester and the action.
#[derive(Debug, Clone, Copy)]
pub struct ConditionContext {
    /// Whether the request arrived over TLS, as far as the server can determine.
    pub is_secure: bool,
    /// Address of the client, which may be [`UNKNOWN_ADDRESS`]. `None` for a request by an operator or a delivery from a topic.
    pub client: Option<IpAddr>,
    /// Time of the request.
    pub now: WallTime,
}

/// The conditions of a statement.
#[derive(Debug, Clone, Default)]
pub(crate) struct Conditions {
    known: Box<[Condition]>,
    /// Whether the statement also has conditions that this server cannot evaluate.
    has_unknown: bool,
}

/// A single condition: one key under one operator.
#[derive(Debug, Clone)]
struct Condition {
    key: Key,
    test: Test,
    /// Whether the result of the test is inverted, as for `StringNotEquals`.
    is_negated: bool,
    /// Result of the condition if the request lacks the key.
    if_missing: bool,
    /// The policy's values, each followed by [`END`].
    values: Box<str>,
}

/// Terminator of each value in `Condition::values`. This character never occurs in a request's values.
const END: char = '\0';

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Key {
    SecureTransport,
    PrincipalAccount,
    PrincipalArn,
    SourceIp,
    CurrentTime,
    EpochTime,
    SourceArn,
    SourceAccount,
    SourceOwner,
    ServiceName,
    IsService,
    ViaService,
    Protocol,
    Endpoint,
    /// A condition key that is always missing here, because the key belongs to AWS organizations, users, roles or
    /// private networks.
    Absent,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Test {
    Equal,
    EqualIgnoringCase,
    Like,
    Address,
    Date(Order),
    Number(Order),
    /// Tests whether the key is missing.
    Null,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// The JSON value of a statement's `Condition` element.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub(crate) enum ConditionElement {
    /// A well-formed block: a map from operators to keys to values.
    Block(BTreeMap<String, BTreeMap<String, Values>>),
    /// Any other JSON, which is not a valid condition.
    Other(IgnoredAny),
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub(crate) enum Values {
    One(Value),
    Many(Vec<Value>),
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub(crate) enum Value {
    Text(String),
    Bool(bool),
    Number(serde_json::Number),
}

impl Key {
    fn parse(name: &str) -> Option<Self> {
        const ABSENT: [&str; 6] = [
            "aws:sourceorgid",
            "aws:sourcevpc",
            "aws:sourcevpce",
            "aws:vpcsourceip",
            "aws:tokenissuetime",
            "aws:multifactorauthage",
        ];

        Some(match name.to_ascii_lowercase().as_str() {
            "aws:securetransport" => Self::SecureTransport,
            "aws:principalaccount" => Self::PrincipalAccount,
            "aws:principalarn" => Self::PrincipalArn,
            "aws:sourceip" => Self::SourceIp,
            "aws:currenttime" => Self::CurrentTime,
            "aws:epochtime" => Self::EpochTime,
            "aws:sourcearn" => Self::SourceArn,
            "aws:sourceaccount" => Self::SourceAccount,
            "aws:sourceowner" => Self::SourceOwner,
            "aws:principalservicename" | "aws:principalservicenameslist" => Self::ServiceName,
            "aws:principalisawsservice" => Self::IsService,
            "aws:viaawsservice" => Self::ViaService,
            "sns:protocol" => Self::Protocol,
            "sns:endpoint" => Self::Endpoint,
            name if ABSENT.contains(&name) || name.starts_with("aws:principaltag/") => Self::Absent,
            _ => return None,
        })
    }

    /// Returns the value of this key for a request, or `None` if the request lacks the key.
    fn value<'a>(self, who: Requester<'a>, circumstances: &ConditionContext) -> Option<Cow<'a, str>> {
        let seconds = circumstances.now.as_millis() / 1_000;
        let (source, owner, subscription) = match who {
            Requester::Account(_) => (None, None, None),
            // Report the caller as the source owner, because a topic's default policy recognises the topic's owner by
            // `aws:SourceOwner`.
            Requester::TopicUser {
                account,
                subscription,
            } => (None, Some(account), subscription),
            Requester::Topic { arn, owner } => (Some(arn), Some(owner), None),
        };

        Some(match self {
            Self::SecureTransport => if circumstances.is_secure { "true" } else { "false" }.into(),
            Self::PrincipalAccount => who.account()?.to_string().into(),
            Self::PrincipalArn => root_of(who.account()?).into(),
            Self::SourceIp => circumstances.client?.to_canonical().to_string().into(),
            Self::CurrentTime | Self::EpochTime => seconds.to_string().into(),
            Self::SourceArn => source?.into(),
            Self::SourceAccount => source.and(owner)?.to_string().into(),
            Self::SourceOwner => owner?.to_string().into(),
            Self::ServiceName => source.map(|_| TOPIC_SERVICE)?.into(),
            Self::IsService => if source.is_some() { "true" } else { "false" }.into(),
            Self::ViaService => "false".into(),
            Self::Protocol => subscription?.0.into(),
            Self::Endpoint => subscription?.1.into(),
            Self::Absent => return None,
        })
    }
}

/// Returns the root ARN of an account, as used in policies and error messages.
pub fn root_of(account: TenantId) -> String {
    format!("arn:aws:iam::{account}:root")
}

impl Test {
    /// Parses an operator name from which the set prefix and `IfExists` have been removed. Returns the test, and
    /// whether the test is negated.
    fn parse(operator: &str) -> Option<(Self, bool)> {
        let order = |name: &str| {
            Some(match name {
                "Equals" => (Order::Equal, false),
                "NotEquals" => (Order::Equal, true),
                "LessThan" => (Order::Less, false),
                "LessThanEquals" => (Order::LessOrEqual, false),
                "GreaterThan" => (Order::Greater, false),
                "GreaterThanEquals" => (Order::GreaterOrEqual, false),
                _ => return None,
            })
        };

        Some(match operator {
            "StringEquals" => (Self::Equal, false),
            "StringNotEquals" => (Self::Equal, true),
            "Bool" | "StringEqualsIgnoreCase" => (Self::EqualIgnoringCase, false),
            "StringNotEqualsIgnoreCase" => (Self::EqualIgnoringCase, true),
            "StringLike" | "ArnEquals" | "ArnLike" => (Self::Like, false),
            "StringNotLike" | "ArnNotEquals" | "ArnNotLike" => (Self::Like, true),
            "IpAddress" => (Self::Address, false),
            "NotIpAddress" => (Self::Address, true),
            "Null" => (Self::Null, false),
            _ => {
                let (test, name): (fn(Order) -> Self, _) = match operator.strip_prefix("Date") {
                    Some(name) => (Self::Date, name),
                    None => (Self::Number, operator.strip_prefix("Numeric")?),
                };
                let (order, is_negated) = order(name)?;
                (test(order), is_negated)
            }
        })
    }

    /// Returns whether the request's value `given` matches the policy's value `wanted`.
    fn fits(self, given: &str, wanted: &str) -> bool {
        match self {
            Self::Equal => given == wanted,
            Self::EqualIgnoringCase => given.eq_ignore_ascii_case(wanted),
            Self::Like => is_like(wanted, given),
            Self::Address => given
                .parse()
                .is_ok_and(|address| is_in_network(address, wanted).unwrap_or(false)),
            Self::Date(order) => unix_seconds(wanted).is_some_and(|wanted| order.holds(given, wanted)),
            Self::Number(order) => wanted.parse().is_ok_and(|wanted| order.holds(given, wanted)),
            Self::Null => false,
        }
    }
}

impl Order {
    fn holds(self, given: &str, wanted: i64) -> bool {
        let Ok(given) = given.parse::<i64>() else {
            return false;
        };
        match self {
            Self::Equal => given == wanted,
            Self::Less => given < wanted,
            Self::LessOrEqual => given <= wanted,
            Self::Greater => given > wanted,
            Self::GreaterOrEqual => given >= wanted,
        }
    }
}

/// Parses a policy's date, either as `2026-01-31T12:00:00Z` or as seconds since 1970.
fn unix_seconds(text: &str) -> Option<i64> {
    if let Ok(seconds) = text.parse() {
        return Some(seconds);
    }
    let basic: String = text
        .chars()
        .filter(|character| !matches!(character, '-' | ':'))
        .collect();
    SignDate::parse_basic(basic.as_bytes())?
        .unix_seconds()
        .try_into()
        .ok()
}

/// Returns whether an address is in `network`, which is a CIDR block such as `10.0.0.0/8` or a single address. Returns
/// `None` if `network` is malformed.
fn is_in_network(address: IpAddr, network: &str) -> Option<bool> {
    let (start, bits) = match network.split_once('/') {
        Some((start, bits)) => (start, Some(bits.parse::<u32>().ok()?)),
        None => (network, None),
    };
    let (address, start, width) = match (address, start.parse().ok()?) {
        (IpAddr::V4(address), IpAddr::V4(start)) => (address.to_bits().into(), start.to_bits().into(), 32),
        (IpAddr::V6(address), IpAddr::V6(start)) => (address.to_bits(), start.to_bits(), 128),
        (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => return Some(false),
    };

    let differing: u128 = address ^ start;
    let free = width - bits.unwrap_or(width).min(width);
    Some(differing.checked_shr(free).unwrap_or(0) == 0)
}

impl Conditions {
    pub(crate) fn read(written: &ConditionElement) -> Self {
        let ConditionElement::Block(operators) = written else {
            return Self {
                has_unknown: true,
                ..Self::default()
            };
        };

        let all = operators
            .iter()
            .flat_map(|(operator, keys)| keys.iter().map(move |(key, values)| (operator, key, values)));
        let read: Vec<_> = all
            .map(|(operator, key, values)| Condition::read(operator, key, values))
            .collect();
        Self {
            has_unknown: read.iter().any(Option::is_none),
            known: read.into_iter().flatten().collect(),
        }
    }

    /// Returns whether this server can evaluate all conditions.
    pub(crate) const fn are_known(&self) -> bool {
        !self.has_unknown
    }

    /// Returns whether any condition tests `aws:SourceArn`, `aws:SourceAccount` or `aws:SourceOwner`.
    pub(crate) fn tests_source_key(&self) -> bool {
        let is_source = |key| matches!(key, Key::SourceArn | Key::SourceAccount | Key::SourceOwner);
        self.known.iter().any(|condition| is_source(condition.key))
    }

    /// Returns whether all conditions hold, or `None` if the result depends on a condition that this server cannot
    /// evaluate.
    pub(crate) fn hold(&self, who: Requester<'_>, circumstances: &ConditionContext) -> Option<bool> {
        let is_address_unknown = circumstances.client == Some(UNKNOWN_ADDRESS);
        let mut is_decided = !self.has_unknown;

        for condition in &self.known {
            if is_address_unknown && condition.key == Key::SourceIp {
                is_decided = false;
            } else if !condition.holds(who, circumstances) {
                return Some(false);
            }
        }
        is_decided.then_some(true)
    }

    /// Returns the heap size of the conditions in bytes.
    #[cfg(test)]
    pub(crate) fn size(&self) -> usize {
        let values: usize = self.known.iter().map(|condition| condition.values.len()).sum();
        size_of_val::<[_]>(&self.known) + values
    }
}

impl Condition {
    fn read(operator: &str, key: &str, values: &Values) -> Option<Self> {
        let (operator, is_optional) = match operator.strip_suffix("IfExists") {
            Some(operator) => (operator, true),
            None => (operator, false),
        };
        // A request has at most one value for each key, so the set prefixes matter only for a missing key:
        // `ForAllValues` then holds.
        let (operator, is_optional) = match operator.strip_prefix("ForAllValues:") {
            Some(operator) => (operator, true),
            None => (
                operator.strip_prefix("ForAnyValue:").unwrap_or(operator),
                is_optional,
            ),
        };
        let (test, is_negated) = Test::parse(operator)?;

        let values = match values {
            Values::One(value) => std::slice::from_ref(value),
            Values::Many(values) => values.as_slice(),
        };
        let mut joined = String::new();
        for value in values {
            match value {
                Value::Text(text) => joined.push_str(text),
                Value::Bool(value) => joined.push_str(if *value { "true" } else { "false" }),
                Value::Number(number) => joined.push_str(&number.to_string()),
            }
            joined.push(END);
        }

        Some(Self {
            key: Key::parse(key)?,
            test,
            is_negated,
            if_missing: is_negated || is_optional,
            values: joined.into(),
        })
    }

    fn holds(&self, who: Requester<'_>, circumstances: &ConditionContext) -> bool {
        let given = self.key.value(who, circumstances);
        let mut wanted = self.values.split_terminator(END);

        if self.test == Test::Null {
            return wanted.any(|wanted| wanted.eq_ignore_ascii_case("true") == given.is_none());
        }
        given.map_or(self.if_missing, |given| {
            wanted.any(|wanted| self.test.fits(&given, wanted)) != self.is_negated
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CIRCUMSTANCES: ConditionContext = ConditionContext {
        is_secure: false,
        client: Some(IpAddr::V4(Ipv4Addr::new(10, 1, 2, 3))),
        now: WallTime::from_millis(1_767_225_600_000),
    };

    fn check(written: &str, expected: Option<bool>) {
        let conditions = Conditions::read(&serde_json::from_str(written).unwrap());
        let account = Requester::Account("111111111111".parse().unwrap());
        assert_eq!(conditions.hold(account, &CIRCUMSTANCES), expected, "{written}");
    }

    #[test]
    fn operators_decide_by_what_is_known() {
        for (written, expected) in [
            (r#"{"Bool":{"aws:SecureTransport":"false"}}"#, true),
            (r#"{"Bool":{"AWS:securetransport":true}}"#, false),
            (
                r#"{"StringEquals":{"aws:PrincipalAccount":["222222222222","111111111111"]}}"#,
                true,
            ),
            (
                r#"{"StringNotEquals":{"aws:PrincipalAccount":"111111111111"}}"#,
                false,
            ),
            (
                r#"{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::1111*:root"}}"#,
                true,
            ),
            (
                r#"{"ArnNotEquals":{"aws:PrincipalArn":"arn:aws:iam::222222222222:root"}}"#,
                true,
            ),
            (
                r#"{"IpAddress":{"aws:SourceIp":["192.168.0.0/16","10.0.0.0/8"]}}"#,
                true,
            ),
            (r#"{"IpAddress":{"aws:SourceIp":"10.1.2.3"}}"#, true),
            (r#"{"NotIpAddress":{"aws:SourceIp":"10.1.2.0/24"}}"#, false),
            (r#"{"IpAddress":{"aws:SourceIp":"::/0"}}"#, false),
            (r#"{"IpAddress":{"aws:SourceIp":"0.0.0.0/0"}}"#, true),
            (
                r#"{"DateGreaterThan":{"aws:CurrentTime":"2025-12-31T23:59:59Z"}}"#,
                true,
            ),
            (
                r#"{"DateLessThanEquals":{"aws:CurrentTime":"2026-01-01T00:00:00Z"}}"#,
                true,
            ),
            (
                r#"{"DateLessThan":{"aws:CurrentTime":"2026-01-01T00:00:00Z"}}"#,
                false,
            ),
            (r#"{"NumericLessThan":{"aws:EpochTime":1767225601}}"#, true),
            (r#"{"NumericEquals":{"aws:EpochTime":"1767225601"}}"#, false),
            // One operator or key that does not hold is enough.
            (
                r#"{"Bool":{"aws:SecureTransport":"false"},"IpAddress":{"aws:SourceIp":"1.2.3.4"}}"#,
                false,
            ),
        ] {
            check(written, Some(expected));
        }
    }

    #[test]
    fn a_direct_call_has_no_source() {
        for (written, expected) in [
            (
                r#"{"ArnEquals":{"aws:SourceArn":"arn:aws:sns:us-east-1:111111111111:t"}}"#,
                false,
            ),
            (
                r#"{"ArnEqualsIfExists":{"aws:SourceArn":"arn:aws:sns:us-east-1:111111111111:t"}}"#,
                true,
            ),
            (r#"{"StringNotEquals":{"aws:SourceAccount":"1"}}"#, true),
            (
                r#"{"ForAllValues:StringEquals":{"aws:PrincipalTag/team":"a"}}"#,
                true,
            ),
            (
                r#"{"ForAnyValue:StringEquals":{"aws:PrincipalTag/team":"a"}}"#,
                false,
            ),
            (r#"{"Null":{"aws:SourceArn":"true"}}"#, true),
            (r#"{"Null":{"aws:SourceIp":"true"}}"#, false),
            (r#"{"Null":{"aws:SourceIp":false}}"#, true),
        ] {
            check(written, Some(expected));
        }
    }

    #[test]
    fn no_operator_can_be_decided_for_an_unknown_address() {
        let circumstances = ConditionContext {
            client: Some(UNKNOWN_ADDRESS),
            ..CIRCUMSTANCES
        };
        let hold = |written: &str| {
            let conditions = Conditions::read(&serde_json::from_str(written).unwrap());
            conditions.hold(Requester::Account(TenantId::DEV), &circumstances)
        };

        for (operator, value) in [
            ("IpAddress", "10.0.0.0/8"),
            ("IpAddress", "0.0.0.0/0"),
            ("NotIpAddress", "10.0.0.0/8"),
            ("IpAddressIfExists", "10.0.0.0/8"),
            ("NotIpAddressIfExists", "10.0.0.0/8"),
            ("ForAllValues:IpAddress", "10.0.0.0/8"),
            ("StringNotLike", "10.*"),
            ("Null", "true"),
        ] {
            let written = format!(r#"{{"{operator}":{{"aws:SourceIp":"{value}"}}}}"#);
            assert_eq!(hold(&written), None, "{written}");
        }

        let over_tls = r#"{"Bool":{"aws:SecureTransport":"true"},"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}"#;
        assert_eq!(hold(over_tls), Some(false));
    }

    #[test]
    fn what_cannot_be_known_is_said() {
        for unknown in [
            r#"{"StringEquals":{"aws:PrincipalOrgID":"o-1"}}"#,
            r#"{"BinaryEquals":{"aws:SourceIp":"AAAA"}}"#,
            r#""no conditions""#,
            r#"{"Bool":"true"}"#,
        ] {
            check(unknown, None);
        }
        // What does not hold in any case needs no more.
        check(
            r#"{"StringEquals":{"aws:PrincipalOrgID":"o-1","aws:PrincipalAccount":"2"}}"#,
            Some(false),
        );
    }
}
