//! How topics deliver: which messages are signed, and which networks webhooks may reach.

use std::net::IpAddr;

use crate::error::ConfigError;
use crate::raw::Raw;
use crate::table;

/// How topics deliver their messages.
#[derive(Debug, Clone)]
pub struct DeliveryOptions {
    /// Whether envelopes in queues are signed too, not only those for webhooks.
    pub signs_all: bool,
    /// Networks that webhooks may reach although they are not public, each with the length of its prefix.
    pub webhook_allow: Vec<(IpAddr, u32)>,
}

pub(crate) fn check(raw: &Raw) -> Result<DeliveryOptions, ConfigError> {
    let networks = |text: &str| {
        text.split(',')
            .map(str::trim)
            .filter(|one| !one.is_empty())
            .map(network)
            .collect()
    };
    Ok(DeliveryOptions {
        signs_all: raw.choice(&table::TOPICS_SIGN, [false, true])?,
        webhook_allow: raw
            .parse_given(&table::WEBHOOK_ALLOW, networks)?
            .unwrap_or_default(),
    })
}

fn network(text: &str) -> Option<(IpAddr, u32)> {
    let (address, bits) = text.split_once('/').unzip();
    let address: IpAddr = address.unwrap_or(text).parse().ok()?;
    let bits_max = if address.is_ipv4() { 32 } else { 128 };
    let bits = bits.map_or(Ok(bits_max), str::parse).ok()?;
    (bits <= bits_max).then_some((address, bits))
}
