//! Options that list networks.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::declared::Declared;
use crate::error::ConfigError;
use crate::raw::Raw;

/// Most priority networks. The kernel compares each SYN of a flood with all of them.
pub const PRIORITY_NETWORKS_MAX: usize = 16;

pub(crate) fn check(raw: &Raw, option: &Declared, max: usize) -> Result<Vec<IpNet>, ConfigError> {
    let refuse = |cause: String, hint: &str| {
        ConfigError::new(format!("{} is invalid", option.name), cause, hint).at(raw.origin(option))
    };
    let parse = |text| {
        network(text).ok_or_else(|| {
            refuse(
                format!("{text:?} is not a network or an IP address"),
                "write it like 10.1.0.0/24, 192.168.0.7 or 2001:db8::/48",
            )
        })
    };
    let listed = raw.text(option).unwrap_or_default().split(',').map(str::trim);
    let networks: Vec<_> = listed
        .filter(|one| !one.is_empty())
        .map(parse)
        .collect::<Result<_, _>>()?;
    if networks.len() > max {
        let cause = format!("it lists {} networks, and the maximum is {max}", networks.len());
        return Err(refuse(cause, "merge some of them into a larger network"));
    }
    Ok(networks)
}

fn network(text: &str) -> Option<IpNet> {
    match text.split_once('/') {
        Some((address, bits)) => IpNet::new(address.parse().ok()?, bits.parse().ok()?).ok(),
        None => text.parse::<IpAddr>().ok().map(IpNet::from),
    }
}
