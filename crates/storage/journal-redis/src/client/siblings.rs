//! Finds the logs of additional partitions (sibling logs) by probing their possible hash tags, without using the
//! placement table.

use std::collections::BTreeMap;

use tracing::debug;
use types::PartitionId;

use crate::client::archive::Archive;
use crate::client::connector::{CANDIDATES, Connector};
use crate::contract::store::{LogName, Sibling, StoreError};
use crate::protocol::address::redirect;
use crate::protocol::dialer::ServerConnection;
use crate::protocol::refusal::{is_transient, refusal};
use crate::protocol::resp::{Command, Reply};

#[derive(Debug, Default)]
pub(crate) struct Scan {
    pub(crate) found: Vec<Sibling>,
    /// The first error that prevented a shard from being searched.
    pub(crate) failure: Option<StoreError>,
}

impl Connector {
    /// Returns the sibling logs in all reachable shards, sorted by tag. This call blocks.
    pub fn siblings(&self) -> Result<Vec<Sibling>, String> {
        self.scan()
            .map(|scan| scan.found)
            .map_err(|error| error.to_string())
    }

    pub(crate) fn scan(&self) -> Result<Scan, StoreError> {
        let mut redis = self.open_primary()?;
        let mut scan = Scan::default();
        let batch = CANDIDATES.0 as u32;

        for end in (1..).map(|round| round * batch) {
            let tags: Vec<_> = (end - batch + 1..=end).collect();

            for (address, tags) in self.search(redis.route.at_head(), &tags, &mut scan)? {
                let dialled = self.topology.dial(&address);
                let moved = dialled.and_then(|(mut remote, _)| self.search(&mut remote, &tags, &mut scan));
                let unsettled = || StoreError::Unavailable(format!("the hash slots of {address} are moving"));
                let failure = moved.map_or_else(Some, |moved| (!moved.is_empty()).then(unsettled));
                scan.failure = scan.failure.or(failure);
            }

            // Stop after a long run of unused tags: each shard's lowest tags are assigned first, so no log can follow.
            if scan.found.iter().all(|sibling| sibling.tag <= end - batch / 2) {
                break;
            }
        }

        scan.found.sort_by_key(|sibling| sibling.tag);
        Ok(scan)
    }

    /// Adds the logs on one server to `scan`, and returns the redirected tags, grouped by target node.
    fn search(
        &self,
        remote: &mut ServerConnection,
        tags: &[u32],
        scan: &mut Scan,
    ) -> Result<BTreeMap<String, Vec<u32>>, StoreError> {
        let read = |tag: &u32| {
            Command::new("HMGET")
                .text(self.names(*tag).key("head"))
                .texts(["log", "deployment", "partition"])
        };

        let mut moved = BTreeMap::<_, Vec<_>>::new();
        for (tag, mut reply) in tags
            .iter()
            .zip(remote.pipeline(&tags.iter().map(read).collect::<Vec<_>>())?)
        {
            if let Some(importer) = redirect("ASK", &remote.address, &reply) {
                reply = self
                    .topology
                    .dial(&importer)?
                    .0
                    .pipeline(&[Command::new("ASKING"), read(tag)])?
                    .remove(1);
            }
            // An unassigned slot cannot hold a log, so "not served" is not an outage.
            let outage = reply
                .error()
                .filter(|text| is_transient(text) && !text.contains("not served"));
            match (redirect("MOVED", &remote.address, &reply), outage) {
                (Some(address), _) => moved.entry(address).or_default().push(*tag),
                (None, Some(text)) => return Err(refusal(&remote.address, text)),
                (None, None) => scan.found.extend(parse(*tag, reply)),
            }
        }

        Ok(moved)
    }

    /// Calls `visit` for each reachable archive (recovery data kept for logs in other shards). Only a Redis Cluster has
    /// archives: elsewhere all logs share one server and fail together.
    pub(crate) fn each_archive(
        &self,
        mut visit: impl FnMut(&mut Archive) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        if !self.has_archives() {
            return Ok(());
        }

        let has_archive = |sibling: &Sibling| {
            sibling
                .name
                .is_some_and(|name| Archive::is_beside(name.partition))
        };
        let further = self.scan()?.found.into_iter().filter(has_archive);

        for tag in std::iter::once(0).chain(further.map(|sibling| sibling.tag)) {
            if let Err(error) = Archive::open(self, tag).and_then(|mut archive| visit(&mut archive)) {
                debug!(tag, %error, "cannot read an archive");
            }
        }
        Ok(())
    }

    /// Returns whether logs can be in different shards, so that one shard can keep an [`Archive`] for the others.
    pub fn has_archives(&self) -> bool {
        self.topology.is_cluster()
    }
}

fn parse(tag: u32, reply: Reply) -> Option<Sibling> {
    let [log, deployment, partition] = <[String; 3]>::try_from(reply.into_texts()).ok()?;
    let id = |text: &str| u128::from_str_radix(text, 16).ok();
    let name = || {
        Some(LogName {
            deployment: id(&deployment)?,
            partition: PartitionId(partition.parse().ok()?),
        })
    };
    Some(Sibling {
        tag,
        log: id(&log)?,
        name: name(),
    })
}
