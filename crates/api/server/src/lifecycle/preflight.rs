//! Checks that run before a server starts: loads the options, and predicts startup errors from the files that the
//! options name.
//!
//! Nothing here writes, locks or listens, so the checks are safe to run beside the server that is about to be replaced.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use config::{ConfigError, Flags, Options};
use journal::{Disk, JournalError, Layout, LocalJournal, OsDisk, Overlay};
use journal_redis::Marker;
use socket2::{Domain, Socket, Type};

use super::purpose;
use super::writable::{check_files, check_writable};
use crate::net::{CertificateWatch, Tls};
use crate::node::declared_schedules::{check_schedules, misleading_schedules, timing_error};
use crate::node::declared_topics::check_filters;
use crate::node::secrets::warn_of_weak_secrets;
use crate::node::{ServeError, cluster, redis};

/// Returns the options that a server started by this process would have.
pub fn load_options(flags: &Flags) -> Result<Options, ConfigError> {
    // Ignore a journal in a directory that a Redis instance has also used, so that `REDIS_ADDR` still selects Redis
    // there.
    let is_local = |disk: OsDisk| has_journal(&disk).unwrap_or(false) && !has_marker(&disk);
    config::load_from_process(flags, &|path| existing(path).is_some_and(is_local))
        .and_then(check_filters)
        .and_then(check_schedules)
        .map(warn_of_weak_secrets)
        .map(|options| fall_back_to_ipv4(options, has_ipv6))
}

/// Returns whether this process can open IPv6 sockets.
fn has_ipv6() -> bool {
    Socket::new(Domain::IPV6, Type::STREAM, None).is_ok()
}

/// Replaces the listen address `::` with `0.0.0.0` if the kernel has no IPv6, so that one configuration listens on all
/// addresses of any machine.
fn fall_back_to_ipv4(mut options: Options, has_ipv6: fn() -> bool) -> Options {
    let of_node = options.cluster.as_mut().map(|node| &mut node.listen);
    let of_instance = options
        .redis
        .as_mut()
        .and_then(|redis| redis.links.listen.as_mut());
    let links = of_node.or(of_instance).filter(|listen| listen.host == "::");
    let is_bound_to_all = options.server.bind == IpAddr::V6(Ipv6Addr::UNSPECIFIED);

    if (is_bound_to_all || links.is_some()) && !has_ipv6() {
        if is_bound_to_all {
            options.server.bind = Ipv4Addr::UNSPECIFIED.into();
        }
        if let Some(listen) = links {
            listen.host = Ipv4Addr::UNSPECIFIED.to_string();
        }

        let warning = "IPv6 is not available, so the server listens on 0.0.0.0 instead of ::";
        options.warnings.push(warning.to_owned());
    }
    options
}

/// Returns the error with which [`serve`](crate::serve) would reject the certificates, the addresses or the data
/// directory.
pub fn check_start(options: &Options) -> Result<(), ServeError> {
    let watch = &mut CertificateWatch::default();
    if let Some(files) = &options.server.tls {
        Tls::open(files, watch)?;
    }

    let of_node = options.cluster.as_ref().map(|node| &node.security);
    let of_instance = options
        .redis
        .as_ref()
        .and_then(|redis| redis.links.security.as_ref());
    if let Some(security) = of_node.or(of_instance) {
        cluster::security(security, watch)?;
    }

    if let Some(redis) = &options.redis {
        redis::endpoint(redis, watch)?;
    }

    check_addresses(options)?;
    check_schedules_of_new_store(options)?;
    check_data_dir(options)?;
    check_seal_key(options)
}

/// Rejects a single server that would create its store without a seal key. A cluster node or an instance over Redis
/// learns only from its peers or from Redis whether the store is new.
pub(crate) fn check_seal_key(options: &Options) -> Result<(), ServeError> {
    if options.store.may_create || options.cluster.is_some() || options.redis.is_some() {
        return Ok(());
    }

    // An unusable directory fails later, with its own cause.
    let path = &options.store.data_dir;
    let is_unused = |disk: OsDisk| matches!(has_journal(&disk), Ok(false)) && !has_marker(&disk);
    if matches!(path.try_exists(), Ok(false)) || existing(path).is_some_and(is_unused) {
        return Err(ServeError::NoSealKey);
    }
    Ok(())
}

/// Returns a warning for each unusable file or proxy of an issuer. These problems do not prevent a start, because the
/// server reads the files again for each fetch.
pub fn issuer_warnings(options: &Options) -> Vec<String> {
    let warnings = options.auth.issuers.iter().flat_map(|issuer| {
        let causes = identity::local_problems(issuer).into_iter();
        causes.map(move |cause| format!("the issuer {} will not work: {cause}", issuer.name))
    });
    warnings.collect()
}

/// Returns a warning for each declared schedule that a server accepts only if its store already has the schedule.
pub fn schedule_warnings(options: &Options) -> Vec<String> {
    let warnings = misleading_schedules(options).map(|(schedule, reason)| {
        format!(
            "the schedule \"{}\" ({}) is rejected unless it is already stored: {reason}",
            schedule.name, schedule.origin
        )
    });
    warnings.collect()
}

/// Rejects a schedule that would not tick as it seems to, unless an earlier start may have stored the schedule.
fn check_schedules_of_new_store(options: &Options) -> Result<(), ServeError> {
    let is_used = |disk: OsDisk| has_journal(&disk).unwrap_or(true) || has_marker(&disk);
    match misleading_schedules(options).next() {
        Some((schedule, reason)) if !existing(&options.store.data_dir).is_some_and(is_used) => {
            Err(timing_error(schedule, reason))
        }
        Some(_) | None => Ok(()),
    }
}

/// Rejects a listen address that does not belong to this machine. The port is not tested, because a running server may
/// hold the port.
fn check_addresses(options: &Options) -> Result<(), ServeError> {
    let of_node = options.cluster.as_ref().map(|node| &node.listen);
    let of_instance = options
        .redis
        .as_ref()
        .and_then(|redis| redis.links.listen.as_ref());
    let links = of_node.or(of_instance);
    let links = links.and_then(|listen| Some((listen.host.parse::<IpAddr>().ok()?, listen.port)));

    for address in [(options.server.bind, options.server.port)]
        .into_iter()
        .chain(links)
    {
        let address = SocketAddr::from(address);
        Socket::new(Domain::for_address(address), Type::STREAM, None)
            .and_then(|socket| socket.bind(&SocketAddr::new(address.ip(), 0).into()))
            .map_err(|source| ServeError::Bind { address, source })?;
    }
    Ok(())
}

fn check_data_dir(options: &Options) -> Result<(), ServeError> {
    let path = &options.store.data_dir;
    let is_needed = options.redis.as_ref().is_none_or(|redis| redis.needs_data_dir);
    if is_needed {
        let usable = check_writable(path).and_then(|()| check_files(path));
        usable.map_err(|source| ServeError::DataDirectory {
            path: path.display().to_string(),
            source,
        })?;
    }

    let Some(disk) = existing(path) else {
        return Ok(());
    };
    let disk = Arc::new(disk);
    if is_needed {
        // Lock an in-memory overlay of the disk: this writes nothing, but detects an interrupted restore just like the
        // real lock.
        LocalJournal::lock(&Overlay::new(disk.clone()))?;
    }

    check_directory(options, &*disk)?;
    if options.redis.is_some() {
        let marker = Marker::read(&*disk).map_err(|error| ServeError::Redis(error.to_string()));
        return marker.map(drop);
    }

    let directory = disk.describe("");
    let layout = match Layout::detect(&*disk) {
        Err(error @ JournalError::Unsupported { .. }) => return Err(error.into()),
        // A running server may remove a segment during the read, so other errors are ignored.
        layout => layout.ok().flatten(),
    };

    match (layout, &options.cluster) {
        (Some(Layout::Replicated), None) => Err(JournalError::IsReplicated { directory }.into()),
        (Some(Layout::Local), Some(_)) => Err(JournalError::IsLocal { directory }.into()),
        (Some(Layout::Replicated), Some(_)) | (Some(Layout::Local), None) | (None, _) => Ok(()),
    }
}

/// Rejects a start that would hide stored messages: using Redis although the directory holds a journal, or creating a
/// journal although the directory belongs to a Redis instance. Also rejects a directory with an interrupted repair,
/// and `--dev` on production's directory.
pub(crate) fn check_directory(options: &Options, disk: &dyn Disk) -> Result<(), ServeError> {
    purpose::check(options, disk)?;

    let directory = disk.describe("");
    match &options.redis {
        Some(redis) if !redis.is_explicit && has_journal(disk)? => Err(ServeError::Redis(format!(
            "{directory} holds a journal, whose messages would not be served: set store.kind to wal to serve them, or to redis to ignore them"
        ))),
        None if has_marker(disk) && !has_journal(disk)? => Err(ServeError::IsInstance { directory }),
        None if broker::has_pending_loss(disk)? => Err(ServeError::IsRepairing { directory }),
        Some(_) | None => Ok(()),
    }
}

fn has_journal(disk: &dyn Disk) -> io::Result<bool> {
    Ok(disk.list()?.iter().any(|name| journal::is_segment(name)))
}

fn has_marker(disk: &dyn Disk) -> bool {
    matches!(Marker::read(disk), Ok(Some(_)))
}

/// Opens a data directory without creating it.
fn existing(path: &Path) -> Option<OsDisk> {
    path.is_dir().then(|| OsDisk::open(path).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the options of a server that listens on `::` with all three ports.
    fn listening_on_all(redis_url: Option<&str>) -> Options {
        let environment = |name: &str| {
            let value = match name {
                "HOLDFAST_BIND" => Some("::"),
                "HOLDFAST_CLUSTER_LISTEN" => Some("[::]:7901"),
                "HOLDFAST_CLUSTER_ADVERTISE" => Some("holdfast-0:7901"),
                "HOLDFAST_CLUSTER_SECRET" => Some("a cluster secret that is long enough"),
                "HOLDFAST_ADMIN_TOKEN" => Some("an admin token that is long enough"),
                "HOLDFAST_REDIS_URL" => redis_url,
                _ => None,
            };
            value.map(str::to_owned)
        };
        let read_file = |_: &Path| Err(io::ErrorKind::NotFound.into());
        config::load(&Flags::default(), &environment, &read_file).unwrap()
    }

    #[test]
    fn a_node_listens_on_all_ipv4_addresses_only_if_the_kernel_has_no_ipv6() {
        let kept = fall_back_to_ipv4(listening_on_all(None), || true);
        assert_eq!(kept.server.bind.to_string(), "::");
        assert_eq!(kept.cluster.unwrap().listen.host, "::");

        let replaced = fall_back_to_ipv4(listening_on_all(None), || false);
        assert_eq!(replaced.server.bind.to_string(), "0.0.0.0");
        assert_eq!(replaced.cluster.unwrap().listen.host, "0.0.0.0");
    }

    #[test]
    fn the_links_of_an_instance_fall_back_to_ipv4_too() {
        let options = fall_back_to_ipv4(listening_on_all(Some("redis://redis")), || false);
        assert_eq!(options.redis.unwrap().links.listen.unwrap().host, "0.0.0.0");
    }
}
