//! One entry in the list of a key: a value or an operator. The texts of errors are those of SNS.

use std::net::IpAddr;
use std::ops::{Bound, RangeBounds};

use serde_json::Value;

use super::candidate::Scalar;

#[derive(Debug)]
pub(super) enum Operator {
    Equals(Scalar),
    Prefix(Box<str>),
    Suffix(Box<str>),
    EqualsIgnoreCase(Box<str>),
    AnythingBut(Box<[Scalar]>),
    AnythingButPrefix(Box<str>),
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
        let only = object.iter().next().filter(|_| object.len() == 1);
        let (name, value) = only.ok_or("Only one key allowed in match expression")?;
        match name.as_str() {
            "prefix" => pattern(name, value).map(Self::Prefix),
            "suffix" => pattern(name, value).map(Self::Suffix),
            "equals-ignore-case" => pattern(name, value).map(Self::EqualsIgnoreCase),
            "anything-but" => anything_but(value),
            "numeric" => numeric(value.as_array().ok_or("Value of numeric must be an array.")?),
            "exists" => Ok(Self::Exists(
                value
                    .as_bool()
                    .ok_or("exists match pattern must be either true or false.")?,
            )),
            "cidr" => cidr(&pattern("prefix", value)?),
            _ => Err(format!("Unrecognized match type {name}")),
        }
    }

    /// Whether it matches a key with these values; a missing key has none.
    pub(super) fn matches(&self, values: &[Scalar]) -> bool {
        let mut texts = values.iter().filter_map(|value| {
            if let Scalar::Text(text) = value {
                Some(&**text)
            } else {
                None
            }
        });
        match self {
            Self::Equals(wanted) => values.contains(wanted),
            Self::Prefix(prefix) => texts.any(|text| text.starts_with(&**prefix)),
            Self::Suffix(suffix) => texts.any(|text| text.ends_with(&**suffix)),
            Self::EqualsIgnoreCase(wanted) => texts.any(|text| lowercase(text).eq(lowercase(wanted))),
            Self::AnythingBut(unwanted) => values.iter().any(|value| !unwanted.contains(value)),
            Self::AnythingButPrefix(prefix) => {
                texts.filter(|text| text.starts_with(&**prefix)).count() < values.len()
            }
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

fn lowercase(text: &str) -> impl Iterator<Item = char> {
    text.chars().flat_map(char::to_lowercase)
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

fn pattern(name: &str, value: &Value) -> Result<Box<str>, String> {
    value
        .as_str()
        .map(Box::from)
        .ok_or_else(|| format!("{name} match pattern must be a string"))
}

fn anything_but(value: &Value) -> Result<Operator, String> {
    if let Some(object) = value.as_object() {
        return match object.keys().find(|name| *name != "prefix") {
            Some(name) => Err(format!("Unsupported anything-but pattern: {name}")),
            None => pattern("prefix", &value["prefix"]).map(Operator::AnythingButPrefix),
        };
    }
    let values = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    if values.is_empty() {
        return Err("Empty arrays are not allowed".to_owned());
    }
    let values: Option<_> = values.iter().map(scalar).collect();
    Ok(Operator::AnythingBut(values.ok_or(
        "Match value must be String, number, true, false, or null",
    )?))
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
    match is_in(network, network, bits) {
        true => Ok(Operator::Cidr(network, bits)),
        false => Err("Malformed CIDR, the mask has more bits than the address".to_owned()),
    }
}
