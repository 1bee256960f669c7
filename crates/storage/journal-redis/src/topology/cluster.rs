//! Discovers a Redis Cluster's shard map from one server, with `CLUSTER SHARDS` or else from the redirects of sample
//! keys.

use std::collections::{BTreeMap, BTreeSet};

use crate::contract::store::StoreError;
use crate::format::key::Names;
use crate::protocol::address::{SLOTS, named_by, redirect, slot_of};
use crate::protocol::dialer::{Endpoint, ServerConnection};
use crate::protocol::refusal::{is_transient, refusal};
use crate::protocol::resp::{Command, Reply};
use crate::server::report::Report;
use crate::topology::map::{Map, Shard};

/// Number of hash tags sampled in addition to the tags in use. With 20 equal shards, this many samples rarely miss a
/// shard.
const SAMPLES: u32 = 128;

/// Queries a server for its Cluster's map, which covers the slots of all `tags`. Returns `None` if the server is not in
/// a Redis Cluster.
pub(super) fn ask(
    remote: &mut ServerConnection,
    endpoint: &Endpoint,
    tags: &BTreeSet<u32>,
    may_list: bool,
) -> Result<Option<Map>, StoreError> {
    let report = Report {
        info: optional(remote, &Command::new("INFO"))?.into_text(),
        ..Report::default()
    };
    let is_enabled = report.number("cluster_enabled").map(|flag| flag != 0);
    if is_enabled == Some(false) {
        return Ok(None);
    }

    let peer = remote.with(|connection| connection.peer_address())?;
    let mut map = Map {
        server: report.field("run_id").unwrap_or(&peer).to_owned(),
        ..Map::default()
    };
    if may_list && is_enabled.is_some() {
        for shard in optional(remote, &Command::new("CLUSTER").text("SHARDS"))?.into_list() {
            add_shard(&mut map, shard, &remote.address, endpoint.tls.is_some());
        }
    }

    // Fall back to sampling if slots are missing: after a failover, some versions list a shard with two primaries, or
    // without its slots.
    let ranges = map.shards.iter().flat_map(|shard| &shard.slots);
    if ranges.map(ExactSizeIterator::len).sum::<usize>() < usize::from(SLOTS) {
        // Use the resolved address for a host from the URL, because the name may resolve to another node next time.
        let own = if endpoint.hosts.contains(&remote.address) {
            peer
        } else {
            remote.address.clone()
        };

        let tags: BTreeSet<_> = (0..SAMPLES).chain(tags.iter().copied()).collect();
        let keys: Vec<_> = tags
            .into_iter()
            .map(|tag| Names::new(&endpoint.prefix, tag).lease)
            .collect();
        map.shards = sample(remote, &own, &keys)?;
        if is_enabled.is_none() && map.shards.iter().all(|shard| shard.primary == own) {
            return Ok(None);
        }

        let replicas = report.replicas().into_iter().flatten();
        map.nodes
            .extend(replicas.filter_map(|line| replica_address(&own, line)));
        map.nodes
            .extend(map.shards.iter().map(|shard| shard.primary.clone()).chain([own]));
    }

    map.voters = Some(map.serving().count());
    Ok(Some(map))
}

/// Sends a command that an ACL may reject. A rejection is returned as an error reply, which callers read as empty.
fn optional(remote: &mut ServerConnection, command: &Command) -> Result<Reply, StoreError> {
    let reply = remote.call(command)?;
    match reply.error().filter(|text| is_transient(text)) {
        Some(text) => Err(refusal(&remote.address, text)),
        None => Ok(reply),
    }
}

fn add_shard(map: &mut Map, shard: Reply, asked: &str, is_tls: bool) {
    let mut shard = shard.into_fields();
    let bounds = shard.take("slots").into_texts();
    let range = |[first, last]: &[String; 2]| Some(first.parse::<u16>().ok()?..=last.parse().ok()?);
    let slots: Vec<_> = bounds.as_chunks().0.iter().filter_map(range).collect();

    let nodes = shard.take("nodes").into_list();
    let mut primaries = Vec::new();
    let replicas = Some(nodes.len().saturating_sub(1) as u32);
    for mut node in nodes.into_iter().map(Reply::into_fields) {
        let has_tls_port = node.0.contains_key("tls-port") && (is_tls || !node.0.contains_key("port"));
        let port = node.text(if has_tls_port { "tls-port" } else { "port" });
        // Redis reports the endpoint as "?" if the Cluster prefers host names and the node has none, so fall back to
        // the IP address.
        let host = Some(node.text("endpoint"))
            .filter(|host| host != "?")
            .unwrap_or_else(|| node.text("ip"));
        let address = named_by(asked, &host, &port);

        if matches!(&*node.text("role"), "master" | "primary") {
            primaries.push((address.clone(), node.text("health").starts_with("fail")));
        }
        map.ids.insert(node.text("id"));
        map.nodes.insert(address);
    }

    if primaries.len() > 1 || slots.is_empty() {
        primaries.retain(|(_, has_failed)| !has_failed);
    }
    if let Ok([(primary, _)]) = <[_; 1]>::try_from(primaries) {
        map.shards.push(Shard {
            primary,
            slots,
            replicas,
        });
    }
}

/// Finds the primary of each key from redirects, and returns one shard per primary with the slots of its keys.
fn sample(remote: &mut ServerConnection, own: &str, keys: &[String]) -> Result<Vec<Shard>, StoreError> {
    let replies = remote.pipeline(
        &keys
            .iter()
            .map(|key| Command::new("EXISTS").text(key))
            .collect::<Vec<_>>(),
    )?;

    let mut found = BTreeMap::<String, Vec<_>>::new();
    let mut trouble = None;
    for (key, reply) in keys.iter().zip(&replies) {
        if let Some(text) = reply.error().filter(|text| is_transient(text)) {
            trouble = Some(text);
            continue;
        }
        let primary = redirect("MOVED", &remote.address, reply).unwrap_or_else(|| own.to_owned());
        let slot = slot_of(key);
        found.entry(primary).or_default().push(slot..=slot);
    }

    if let Some(text) = trouble
        && found.is_empty()
    {
        return Err(refusal(&remote.address, text));
    }

    Ok(found
        .into_iter()
        .map(|(primary, slots)| Shard {
            primary,
            slots,
            replicas: None,
        })
        .collect())
}

/// Parses a replica's address from its line in `INFO`.
fn replica_address(asked: &str, line: &str) -> Option<String> {
    let value = |name| line.split(',').find_map(|part| part.strip_prefix(name));
    Some(named_by(asked, value("ip=")?, value("port=")?))
}
