//! One entry in a key's list in a filter policy: a literal value or an operator. The error messages are the same as in
//! SNS.

use std::net::IpAddr;
use std::ops::{Bound, RangeBounds};

use serde_json::Value;

use super::candidate::Scalar;
use super::pattern::{Pattern, only_member, text};
use super::wildcard::Wildcard;

#[derive(Debug)]
pub(super) enum Operator {
    Equals(Scalar),
    Text(Pattern),
    AnythingBut(Box<[Scalar]>),
    AnythingButText(Box<[Pattern]>),
    Numeric(Bound<f64>, Bound<f64>),
    Exists(bool),
    Cidr(IpAddr, u32),
}

impl Operator {
    pub(super) fn parse(rule: &Value) -> Result<Self, String> {
        let Some(object) = rule.as_object() else {
            return Ok(Self::Equals(
                scalar(rule).ok_or("Match value must be String, number, true, false, or null")?,
            ));
        };

        let (name, value) = only_member(object)?;
        match name {
            _ if Pattern::NAMES.contains(&name) => Pattern::parse(name, value).map(Self::Text),
            "exactly" => Ok(Self::Equals(Scalar::Text(text("exact", value)?.into()))),
            "anything-but" => anything_but(value),
            "numeric" => numeric(value.as_array().ok_or("Value of numeric must be an array.")?),
            "exists" => Ok(Self::Exists(
                value
                    .as_bool()
                    .ok_or("exists match pattern must be either true or false.")?,
            )),
            "cidr" => cidr(text("prefix", value)?),
            _ => Err(format!("Unrecognized match type {name}")),
        }
    }

    pub(super) fn wildcards(&self) -> impl Iterator<Item = &Wildcard> {
        let patterns: &[Pattern] = match self {
            Self::Text(pattern) => std::slice::from_ref(pattern),
            Self::AnythingButText(patterns) => patterns,
            Self::Equals(_) | Self::AnythingBut(_) | Self::Numeric(..) | Self::Exists(_) | Self::Cidr(..) => {
                &[]
            }
        };
        patterns.iter().filter_map(Pattern::wildcard)
    }

    /// Returns the operator's contribution to the complexity of a key with wildcards, as SNS calculates it.
    pub(super) fn points(&self) -> usize {
        let is_negated = matches!(self, Self::AnythingBut(_) | Self::AnythingButText(_));
        let points: usize = self.wildcards().map(Wildcard::points).sum();
        points.max(is_negated.into())
    }

    /// Returns whether the operator matches a key with these values. A missing key has no values.
    pub(super) fn matches(&self, values: &[Scalar]) -> bool {
        let mut texts = values.iter().filter_map(Scalar::text);
        match self {
            Self::Equals(wanted) => values.contains(wanted),
            Self::Text(pattern) => texts.any(|text| pattern.matches(text)),
            Self::AnythingBut(unwanted) => values.iter().any(|value| !unwanted.contains(value)),
            Self::AnythingButText(unwanted) => values.iter().any(|value| {
                let text = value.text();
                text.is_none_or(|text| !unwanted.iter().any(|pattern| pattern.matches(text)))
            }),
            Self::Numeric(bottom, top) => values
                .iter()
                .any(|value| matches!(value, Scalar::Number(number, _) if (*bottom, *top).contains(number))),
            Self::Exists(exists) => values.is_empty() != *exists,
            Self::Cidr(network, bits) => texts.any(|text| {
                text.len() < 64 && text.parse().is_ok_and(|address| is_in(address, *network, *bits))
            }),
        }
    }
}

fn is_in(address: IpAddr, network: IpAddr, bits: u32) -> bool {
    match (address, network) {
        (IpAddr::V4(address), IpAddr::V4(network)) => {
            (address.to_bits() ^ network.to_bits()).leading_zeros() >= bits
        }
        (IpAddr::V6(address), IpAddr::V6(network)) => {
            (address.to_bits() ^ network.to_bits()).leading_zeros() >= bits
        }
        _ => false,
    }
}

fn scalar(value: &Value) -> Option<Scalar> {
    let text = value.to_string();
    value
        .as_f64()
        .map(|float| Scalar::number(float, &text))
        .or_else(|| Scalar::parse(&text))
}

fn anything_but(value: &Value) -> Result<Operator, String> {
    let Some(object) = value.as_object() else {
        let values: Option<_> = one_or_more(value)?.iter().map(scalar).collect();
        return Ok(Operator::AnythingBut(
            values.ok_or("Match value must be String, number, true, false, or null")?,
        ));
    };

    let (name, value) = only_member(object)?;
    if !Pattern::NAMES.contains(&name) {
        return Err(format!("Unsupported anything-but pattern: {name}"));
    }

    let patterns = one_or_more(value)?
        .iter()
        .map(|one| Pattern::from_text(name, one));
    patterns.collect::<Result<_, _>>().map(Operator::AnythingButText)
}

fn one_or_more(value: &Value) -> Result<&[Value], &'static str> {
    match value.as_array() {
        Some(values) if values.is_empty() => Err("Empty arrays are not allowed"),
        Some(values) => Ok(values),
        None => Ok(std::slice::from_ref(value)),
    }
}

fn numeric(terms: &[Value]) -> Result<Operator, String> {
    let first = terms.first().ok_or("Invalid member in numeric match: ]")?;
    let first = first
        .as_str()
        .ok_or_else(|| format!("Invalid member in numeric match: {first}"))?;

    let number = |at: usize, name: &str| {
        terms
            .get(at)
            .and_then(Value::as_f64)
            .ok_or_else(|| format!("Value of {name} must be numeric"))
    };
    let bound = |sign: &str, value| {
        if sign.ends_with('=') {
            Bound::Included(value)
        } else {
            Bound::Excluded(value)
        }
    };

    if !["=", "<", "<=", ">", ">="].contains(&first) {
        return Err(format!("Unrecognized numeric range operator: {first}"));
    }
    let value = number(1, if first == "=" { "equals" } else { first })?;

    let second = match (first, terms.get(2)) {
        (">" | ">=", Some(second)) => second
            .as_str()
            .ok_or_else(|| format!("Bad value in numeric range: {second}"))?,
        (_, Some(_)) => return Err("Too many elements in numeric expression".to_owned()),
        ("=", None) => return Ok(Operator::Equals(Scalar::number(value, &terms[1].to_string()))),
        (">" | ">=", None) => return Ok(Operator::Numeric(bound(first, value), Bound::Unbounded)),
        (_, None) => return Ok(Operator::Numeric(Bound::Unbounded, bound(first, value))),
    };

    if !["<", "<="].contains(&second) {
        return Err(format!("Bad numeric range operator: {second}"));
    }
    match number(3, second)? {
        top if top <= value => Err("Bottom must be less than top".to_owned()),
        _ if terms.len() > 4 => Err("Too many terms in numeric range expression".to_owned()),
        top => Ok(Operator::Numeric(bound(first, value), bound(second, top))),
    }
}

fn cidr(text: &str) -> Result<Operator, String> {
    let parts = text.split_once('/').filter(|(_, bits)| !bits.contains('/'));
    let (address, bits) = parts.ok_or("Malformed CIDR, one '/' required")?;
    let bits = bits
        .parse()
        .map_err(|_| "Malformed CIDR, mask bits must be an integer")?;
    let network: IpAddr = address
        .parse()
        .map_err(|_| format!("Nonstandard IP address: {address}"))?;

    if is_in(network, network, bits) {
        Ok(Operator::Cidr(network, bits))
    } else {
        Err("Malformed CIDR, the mask has more bits than the address".to_owned())
    }
}
