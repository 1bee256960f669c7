//! How topics deliver: which messages are signed, and which networks webhooks may reach.

use ipnet::IpNet;

use crate::error::ConfigError;
use crate::raw::Raw;
use crate::{networks, table};

/// How topics deliver their messages.
#[derive(Debug, Clone)]
pub struct DeliveryOptions {
    /// Whether envelopes in queues are signed too, not only those for webhooks.
    pub signs_all: bool,
    /// Networks that webhooks may reach although they are not public.
    pub webhook_allow: Vec<IpNet>,
}

pub(crate) fn check(raw: &Raw) -> Result<DeliveryOptions, ConfigError> {
    Ok(DeliveryOptions {
        signs_all: raw.choice(&table::TOPICS_SIGN, [false, true])?,
        webhook_allow: networks::check(raw, &table::WEBHOOK_ALLOW, usize::MAX)?,
    })
}
