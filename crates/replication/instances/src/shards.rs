//! The status table of all Redis shards, from which durability descriptions, warnings and account placement are
//! derived.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use broker::{Broker, WriteScope};
use journal_redis::{Connect, Connector};
use queue_core::Sites;
use types::PartitionId;

use crate::instance::Instance;
use crate::shard::Shard;
use crate::status::PartitionStatus;

/// The shards that store partitions, ordered by their lowest partition number. Empty until Redis has responded.
#[derive(Debug, Clone, Default)]
pub struct Shards(Vec<Shard>);

impl Shards {
    /// Returns the status of each shard.
    pub fn all(&self) -> &[Shard] {
        &self.0
    }

    /// Returns the shard that can lose the most data.
    pub fn weakest(&self) -> Option<&Shard> {
        self.0.iter().min_by_key(|shard| Reverse(shard.grades))
    }

    /// Describes which data can be lost. If the shards differ, the text describes the weakest shard last, preceded by
    /// any shard that is worse for some kind of failure.
    pub fn promise(&self) -> Option<String> {
        let weakest = self.weakest()?;
        if self.0.iter().all(|shard| shard.promise == weakest.promise) {
            return Some(weakest.promise.clone());
        }

        let mut shards = self.0.iter().collect::<Vec<_>>();
        let mut clauses = Vec::new();
        let mut said = [0; 4];
        shards.sort_by_key(|shard| Reverse(shard.grades));
        for shard in shards {
            let worst: [u8; 4] = std::array::from_fn(|way| shard.grades[way].max(said[way]));
            if clauses.is_empty() || worst != said {
                let names = self.names(|other| other.promise == shard.promise);
                clauses.insert(0, format!("on {names}, {}", shard.promise));
            }
            said = worst;
        }

        Some(clauses.join("; "))
    }

    /// Returns the warnings of all shards, without duplicates.
    pub fn warnings(&self) -> Vec<String> {
        self.gather(|shard| &shard.warnings)
    }

    /// Returns the advice for all shards, without duplicates.
    pub fn advice(&self) -> Vec<String> {
        self.gather(|shard| &shard.advice)
    }

    /// Returns a message that names the shards on which sends are rejected for lack of memory, if any.
    pub fn shortage(&self) -> Option<String> {
        let full = self.names(|shard| shard.refuses_sends);
        let tight = self.names(|shard| shard.refuses_account);
        let (names, whose) = match (full.is_empty(), tight.is_empty()) {
            (false, _) => (full, "sends"),
            (true, false) => (tight, "the sends of an account"),
            (true, true) => return None,
        };
        Some(format!("Redis is almost full: {whose} are refused on {names}"))
    }

    /// Collects texts from all shards, without duplicates. If there are several shards, each text names the shards that
    /// it applies to.
    fn gather(&self, texts: fn(&Shard) -> &Vec<String>) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let named = |text: &String| match self.0.len() {
            1 => text.clone(),
            _ => format!("{text} (on {})", self.names(|shard| texts(shard).contains(text))),
        };
        self.0
            .iter()
            .flat_map(texts)
            .filter(|text| seen.insert(*text))
            .map(named)
            .collect()
    }

    fn names(&self, is_meant: impl Fn(&Shard) -> bool) -> String {
        const NAMED_MAX: usize = 3;
        let mut names: Vec<_> = self
            .0
            .iter()
            .filter(|shard| is_meant(shard))
            .map(Shard::name)
            .collect();
        if names.len() > NAMED_MAX {
            let more = names.split_off(NAMED_MAX).len();
            names.push(format!("{more} more"));
        }
        names.join(" and ")
    }

    fn add(&mut self, shard: Shard) {
        match self.0.iter_mut().find(|known| known.is_same(&shard)) {
            Some(known) => known.merge(shard),
            None => self.0.push(shard),
        }
    }

    /// Adds a partition whose shard no holder has described, because the shard is unreachable.
    fn add_unseen(&mut self, partition: &PartitionStatus) {
        let address = partition.shard.clone().unwrap_or_default();
        match self.0.iter_mut().find(|known| known.address == address) {
            Some(known) => known.partitions.extend([partition.id.0]),
            None => self.0.push(Shard {
                partitions: [partition.id.0].into(),
                is_up: partition.is_available,
                available_bytes: partition.free_bytes,
                ..Shard::unknown(address)
            }),
        }
    }

    fn sites(&self, is_available: impl Fn(&PartitionId) -> bool) -> Sites {
        let mut sites = Sites::default();
        for shard in &self.0 {
            let partitions = shard.partitions.iter().copied().map(PartitionId);
            sites.add_shard(shard.space(), partitions.filter(&is_available));
        }
        sites
    }
}

impl Instance {
    /// Returns the shard table, without sending requests. Data from other instances is about a second old.
    pub fn shards(&self) -> Shards {
        self.shards_of(&self.partitions())
    }

    /// Returns the partitions in which accounts can be placed, excluding `missing`. The result does not include the
    /// load of existing accounts yet.
    pub fn sites(&self, missing: &[PartitionId]) -> Sites {
        let mut partitions = self.partitions();
        partitions
            .iter_mut()
            .for_each(|partition| partition.is_available &= !missing.contains(&partition.id));
        self.sites_of(&partitions)
    }

    /// Returns the partitions in which a new account should not be placed.
    pub(crate) fn unsuitable(&self) -> Vec<PartitionId> {
        let partitions = self.partitions();
        let mut sites = self.sites_of(&partitions);
        // Use each partition's total size as its load. Per-account sizes are known only to the instances that hold the
        // partition, and a request cannot wait for all of those.
        partitions
            .iter()
            .for_each(|partition| sites.count(partition.id, partition.redis_bytes));
        let suitable: BTreeSet<_> = sites.for_new_account().into_iter().collect();
        partitions
            .iter()
            .map(|partition| partition.id)
            .filter(|id| !suitable.contains(id))
            .collect()
    }

    fn sites_of(&self, partitions: &[PartitionStatus]) -> Sites {
        let available = partitions.iter().filter(|partition| partition.is_available);
        let available: BTreeSet<_> = available.map(|partition| partition.id).collect();
        self.shards_of(partitions).sites(|id| available.contains(id))
    }

    fn shards_of(&self, partitions: &[PartitionStatus]) -> Shards {
        let mut unseen: BTreeSet<_> = partitions.iter().map(|partition| partition.id.0).collect();
        let mut views = self.views();
        let mut shards = Shards::default();

        // Prefer the owners' views, because only an owner knows how many replicas its writes wait for.
        views.sort_by_key(|view| Reverse((view.is_owner, view.shard.is_up)));
        for mut shard in views.into_iter().map(|view| view.shard) {
            shard.partitions.retain(|partition| unseen.remove(partition));
            if !shard.partitions.is_empty() {
                shards.add(shard);
            }
        }

        let placement = self.0.broker.get().map(Broker::placement).unwrap_or_default();
        // Skip partitions that are still being created, which have no data to lose.
        for partition in partitions
            .iter()
            .filter(|partition| placement.is_ready(partition.id))
        {
            if unseen.contains(&partition.id.0) && !shards.0.is_empty() {
                shards.add_unseen(partition);
            }
        }

        shards.0.sort_by_key(|shard| shard.partitions.first().copied());
        shards
    }
}

/// Returns the placement candidates (partitions and their shards' free space) that a restore is about to create with
/// these hash tags, starting with partition 0. Queries the shards, and blocks.
pub fn sites_for_restore(
    connector: &Connector,
    tags: &[u32],
    reserve_bytes: Option<u64>,
) -> Result<Sites, String> {
    let mut shards = Shards::default();
    for (partition, tag) in (0..).zip(tags) {
        let server = connector
            .for_tag(*tag)
            .connect()
            .and_then(|mut store| store.server());

        shards.add(Shard {
            partitions: [partition].into(),
            ..Shard::from_server(
                &server.map_err(|error| error.to_string())?,
                0,
                WriteScope::All,
                reserve_bytes,
            )
        });
    }
    Ok(shards.sites(|_| true))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(rows: &[(&str, &str, [u8; 4])]) -> Shards {
        let mut shards = Shards::default();
        for (address, promise, grades) in rows {
            shards.add(Shard {
                address: (*address).to_owned(),
                promise: (*promise).to_owned(),
                grades: *grades,
                ..Shard::default()
            });
        }
        shards
    }

    #[test]
    fn the_promise_leaves_out_no_way_to_lose_a_write() {
        let safe = ("a", "safe", [0; 4]);
        let cut = ("b", "cut", [0, 2, 0, 0]);
        let restart = ("c", "restart", [0, 9, 0, 0]);
        let split = ("d", "split", [0, 1, 2, 0]);
        for (rows, expected) in [
            (&[safe, ("b", "safe", [0; 4])][..], "safe"),
            (&[safe, restart, cut], "on shard c, restart"),
            (&[safe, restart, split], "on shard d, split; on shard c, restart"),
            (&[safe, ("a", "split", [0, 1, 2, 0])], "split"),
        ] {
            assert_eq!(table(rows).promise().unwrap(), expected);
        }
    }
}
