//! Options that list networks.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::declared::Declared;
use crate::error::ConfigError;
use crate::raw::Raw;
use crate::table;

/// Most priority networks. The kernel compares each SYN of a flood with all of them.
pub(crate) const PRIORITY_MAX: usize = 16;

pub(crate) fn are_listed_by(option: &Declared) -> bool {
    [&table::WEBHOOK_ALLOW, &table::PRIORITY_NETWORKS].contains(&option)
}

pub(crate) fn check(raw: &Raw, option: &Declared, max: usize) -> Result<Vec<IpNet>, ConfigError> {
    let networks = |text: &str| {
        let listed = text.split(',').map(str::trim).filter(|one| !one.is_empty());
        let networks: Vec<_> = listed.map(network).collect::<Option<_>>()?;
        (networks.len() <= max).then_some(networks)
    };
    Ok(raw.parse_given(option, networks)?.unwrap_or_default())
}

fn network(text: &str) -> Option<IpNet> {
    match text.split_once('/') {
        Some((address, bits)) => IpNet::new(address.parse().ok()?, bits.parse().ok()?).ok(),
        None => text.parse::<IpAddr>().ok().map(IpNet::from),
    }
}
