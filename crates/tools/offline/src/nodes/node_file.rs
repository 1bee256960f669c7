//! Writes `cluster.toml`, the file in a data directory that holds the node's cluster settings.

use std::fs;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::Path;

use broker::Random;
use config::{NODE_FILE, NodeAddress, NodeFile};

use crate::failure::Failure;

/// Durably writes `cluster.toml`, readable only by its owner. An existing file is left unchanged.
pub(crate) fn write(directory: &Path, file: &NodeFile<'_>) -> Result<(), Failure> {
    if directory.join(NODE_FILE).exists() {
        Ok(())
    } else {
        replace(directory, &file.text())
    }
}

/// Atomically creates or replaces `cluster.toml`.
pub(crate) fn replace(directory: &Path, text: &str) -> Result<(), Failure> {
    let path = directory.join(NODE_FILE);
    let failed = |error: io::Error| Failure {
        code: Failure::FAILED,
        what: format!("cannot write {}", path.display()),
        cause: error.to_string(),
        place: directory.display().to_string(),
        hint: "run as the server's user, and check that the disk is not full".to_owned(),
    };

    let partial = directory.join(format!("{NODE_FILE}.partial"));
    let written = || -> io::Result<()> {
        let mut out = ownership::recreate_file(&partial, 0o600)?;
        out.write_all(text.as_bytes())?;
        out.sync_all()?;
        fs::rename(&partial, &path)?;
        fs::File::open(directory)?.sync_all()
    };
    written().map_err(failed)
}

/// Returns the advice to repeat `cluster.listen` outside the data directory. A server with that setting never starts as
/// a single server, even if `cluster.toml` is lost.
pub(crate) fn listen_advice(listen: &str) -> String {
    format!(
        "set HOLDFAST_CLUSTER_LISTEN={listen} in the server's environment, unless its configuration has cluster.listen. \
         Otherwise, if this directory is ever empty, it starts as a single server and accepts messages"
    )
}

/// Generates the shared secret for the nodes of a new cluster.
pub(crate) fn secret(random: &dyn Random) -> String {
    let mut bytes = [0; 32];
    random.fill(&mut bytes);
    hex::encode(bytes)
}

/// Rejects an address that has no valid host and port, or a wildcard address given as `--advertise`.
pub(crate) fn check_address(flag: &str, address: &str, place: &Path) -> Result<(), Failure> {
    let checked = port(address).and_then(|_| match NodeAddress::parse(address) {
        None => Err("its host is not a name or an IP address".to_owned()),
        Some(address) if flag == "--advertise" && address.is_unspecified() => {
            Err("it is a wildcard address, so other nodes would connect to themselves".to_owned())
        }
        Some(_) => Ok(()),
    });
    checked.map_err(|cause| Failure {
        code: Failure::USAGE,
        what: format!("{flag} {address} is not a valid address"),
        cause,
        place: place.display().to_string(),
        hint: "give a host and a port, such as 10.0.1.11:7901".to_owned(),
    })
}

/// Returns the default listen address: the advertised port on all interfaces, or the advertised address itself if that
/// is a loopback address.
pub(crate) fn listen_for(advertise: &str) -> String {
    match advertise.parse::<SocketAddr>() {
        Ok(address) if address.ip().to_canonical().is_loopback() => advertise.to_owned(),
        Ok(_) | Err(_) => format!("0.0.0.0:{}", port(advertise).unwrap_or(7901)),
    }
}

fn port(address: &str) -> Result<u16, String> {
    let (host, port) = address.rsplit_once(':').ok_or("it has no port")?;
    match port.parse::<u16>() {
        Ok(port) if port > 0 && !host.is_empty() => Ok(port),
        Ok(_) | Err(_) => Err("it needs a host, and a port from 1 to 65535".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_a_host_and_a_port() {
        for (address, is_one) in [
            ("10.0.0.1:7901", true),
            ("holdfast-0.holdfast:7901", true),
            ("[::1]:7901", true),
            ("7901", false),
            (":7901", false),
            ("host:0", false),
            ("host:65536", false),
            ("", false),
        ] {
            assert_eq!(port(address).is_ok(), is_one, "{address:?}");
        }
        assert_eq!(listen_for("10.0.0.1:7911"), "0.0.0.0:7911");
        assert_eq!(listen_for("127.0.0.1:7911"), "127.0.0.1:7911");
    }
}
