//! The latest response of each Sentinel or Cluster node, and the conclusions drawn from the responses. This module does
//! no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::contract::store::Witnesses;
use crate::topology::map::{Map, Shard};

/// Time for which an address is still polled after the group has stopped listing the address.
const FORGET_AFTER: Duration = Duration::from_secs(30);
/// Maximum age of a response that is used to choose a primary, measured from the newest response.
const RESPONSE_AGE_MAX: Duration = Duration::from_millis(1_500);
/// Minimum number of Sentinels that the URL must name to be treated as the whole group, if the Sentinels do not list
/// their members.
const WHOLE_GROUP_MIN: usize = 3;

#[derive(Debug, Default)]
enum Answer {
    #[default]
    None,
    Member(Map),
    /// A response from a member of another group, or from a standalone server.
    Foreign(Option<Map>),
    Failed(String),
}

#[derive(Debug, Default)]
struct Node {
    /// Time at which a member of the group (the Sentinels or the Cluster) last listed this node.
    listed: Duration,
    /// Time at which the request for `answer` was sent.
    asked: Duration,
    answer: Answer,
}

/// A server that holds a log.
#[derive(Debug, Clone)]
pub(crate) struct Site {
    /// The server's identity: the run id of a Cluster node, or the address under which Sentinel knows the server.
    pub(crate) server: String,
    /// The slot that the server must own, or `None` if the server is importing the slot.
    pub(crate) slot: Option<u16>,
}

#[derive(Debug)]
pub(super) struct View {
    /// The hosts of the URL, which are never forgotten.
    seeds: Vec<String>,
    is_sentinel: bool,
    nodes: BTreeMap<String, Node>,
    /// The newest topology reported by a member of the group. Another server counts as a member if its topology
    /// matches.
    group: Option<Map>,
    /// The addresses of the Cluster primaries that count as voters. The set changes only when a majority of its
    /// previous members agree.
    ///
    /// `CLUSTER FAILOVER TAKEOVER` creates primaries without a vote, so both sides of a split could have a majority of
    /// the current primaries.
    electors: BTreeSet<String>,
}

impl View {
    pub(super) fn new(seeds: Vec<String>, is_sentinel: bool) -> Self {
        let nodes = seeds.iter().map(|seed| (seed.clone(), Node::default())).collect();
        Self {
            seeds,
            is_sentinel,
            nodes,
            group: None,
            electors: BTreeSet::new(),
        }
    }

    /// Returns whether the URL leads to Sentinels or to a Redis Cluster.
    pub(super) fn has_group(&self) -> bool {
        self.group.is_some()
    }

    /// Returns whether the URL leads to standalone servers.
    pub(super) fn is_plain(&self) -> bool {
        let answers = || self.nodes.values().map(|node| &node.answer);
        !self.has_group()
            && answers().any(|answer| matches!(answer, Answer::Foreign(None)))
            && !answers().any(|answer| matches!(answer, Answer::None))
    }

    /// Returns the addresses that have not been queried since `since`, least recently queried first.
    pub(super) fn unasked(&self, since: Duration) -> Vec<String> {
        let mut due: Vec<_> = self.nodes.iter().filter(|(_, node)| node.asked < since).collect();
        due.sort_by_key(|(_, node)| node.asked);
        due.into_iter().map(|(address, _)| address.clone()).collect()
    }

    /// Records a server's response. `Ok(None)` is the response of a standalone server.
    pub(super) fn record(&mut self, address: &str, asked: Duration, answer: Result<Option<Map>, String>) {
        if self.nodes.get(address).is_some_and(|node| node.asked > asked) {
            return;
        }

        let answer = match answer {
            Ok(Some(map)) if self.admits(&map) => {
                for listed in &map.nodes {
                    self.nodes.entry(listed.clone()).or_default().listed = asked;
                }
                self.nodes.retain(|address, node| {
                    asked < node.listed + FORGET_AFTER || self.seeds.contains(address)
                });
                self.group = Some(map.clone());
                Answer::Member(map)
            }
            Ok(map) => Answer::Foreign(map),
            Err(text) => Answer::Failed(text),
        };

        if let Some(node) = self.nodes.get_mut(address) {
            node.asked = asked;
            node.answer = answer;
        }

        self.choose_group();
        self.elect();
    }

    fn elect(&mut self) {
        if self.is_sentinel {
            return;
        }
        let Some(group) = &self.group else {
            return;
        };

        let primaries = |map: &Map| {
            map.serving()
                .map(|shard| shard.primary.clone())
                .collect::<BTreeSet<_>>()
        };
        let named = primaries(group);

        self.electors.retain(|address| group.nodes.contains(address));
        if self.electors_agree(Duration::ZERO, |map| primaries(map) == named) {
            self.electors = named;
        }
    }

    fn electors_agree(&self, since: Duration, test: impl Fn(&Map) -> bool) -> bool {
        let agreeing = self
            .members(since)
            .filter(|(address, _, map)| self.electors.contains(*address) && test(map));
        self.electors.is_empty() || 2 * agreeing.count() > self.electors.len()
    }

    /// Returns whether enough witnesses (Sentinels or Cluster primaries) queried since `since` name the server as the
    /// primary.
    pub(super) fn confirms(&self, site: &Site, since: Duration) -> bool {
        self.confirmations(site, since) >= self.quorum().0
            && self.electors_agree(since, |map| self.shard_at(map, site).is_some())
    }

    pub(super) fn admits(&self, map: &Map) -> bool {
        self.group.as_ref().is_some_and(|group| map.continues(group))
    }

    /// Adopts the group that most hosts of the URL belong to. A known group is replaced only if none of its members
    /// responds and a majority of the URL's hosts agree, as happens after a Cluster is recreated.
    fn choose_group(&mut self) {
        if self
            .nodes
            .values()
            .any(|node| matches!(node.answer, Answer::None | Answer::Member(_)))
        {
            return;
        }

        let foreign = |seed: &String| match &self.nodes[seed] {
            Node {
                answer: Answer::Foreign(Some(map)),
                asked,
                ..
            } => Some((seed.clone(), *asked, map.clone())),
            _ => None,
        };
        let answers: Vec<_> = self.seeds.iter().filter_map(foreign).collect();

        let support = |map: &Map| {
            answers
                .iter()
                .filter(|(_, _, other)| other.continues(map))
                .count()
        };
        let best = answers.iter().rev().max_by_key(|(_, _, map)| support(map));
        let Some(best) = best.filter(|(_, _, map)| !self.has_group() || 2 * support(map) > self.seeds.len())
        else {
            return;
        };

        self.group = Some(best.2.clone());
        for (seed, asked, map) in std::iter::once(best).chain(&answers) {
            self.record(seed, *asked, Ok(Some(map.clone())));
        }
    }

    fn members(&self, since: Duration) -> impl Iterator<Item = (&str, Duration, &Map)> {
        self.nodes
            .iter()
            .filter_map(move |(address, node)| match &node.answer {
                Answer::Member(map) => (node.asked >= since).then_some((&**address, node.asked, map)),
                Answer::None | Answer::Foreign(_) | Answer::Failed(_) => None,
            })
    }

    fn recent(&self) -> impl Iterator<Item = (&str, Duration, &Map)> {
        let newest = self.members(Duration::ZERO).map(|(_, asked, _)| asked).max();
        self.members(newest.unwrap_or_default().saturating_sub(RESPONSE_AGE_MAX))
    }

    pub(super) fn is_member(&self, address: &str) -> bool {
        self.map_at(address).is_some()
    }

    fn map_at(&self, address: &str) -> Option<&Map> {
        match &self.nodes.get(address)?.answer {
            Answer::Member(map) => Some(map),
            Answer::None | Answer::Foreign(_) | Answer::Failed(_) => None,
        }
    }

    fn is_primary_of(&self, server: &str, shard: &Shard) -> bool {
        self.map_at(&shard.primary)
            .map_or(&shard.primary, |map| &map.server)
            == server
    }

    /// Returns the primary of a slot: the primary named with the highest epoch, with ties decided by the number of
    /// members that name it.
    pub(super) fn primary(&self, slot: u16) -> Option<&str> {
        let mut ranks = BTreeMap::<&str, (u64, usize)>::new();
        for (_, _, map) in self.recent() {
            if let Some(primary) = map.primary(slot) {
                let (epoch, count) = ranks.entry(primary).or_default();
                *epoch = map.epoch.max(*epoch);
                *count += 1;
            }
        }

        ranks
            .into_iter()
            .max_by_key(|(_, rank)| *rank)
            .map(|(primary, _)| primary)
    }

    /// Returns whether enough members have responded since `since` to choose the primary of a slot.
    pub(super) fn is_informed(&self, slot: u16, since: Duration) -> bool {
        let primary = self.primary(slot).and_then(|primary| self.nodes.get(primary));
        self.voters(since, |_| true) >= self.quorum().0
            && !primary.is_some_and(|node| matches!(node.answer, Answer::None))
    }

    /// Returns the address to connect to for a slot: the slot's primary, or else a member that can redirect the
    /// connection. The fallback helps if a node is reachable only at the URL's address, not at its announced address.
    pub(super) fn entrance(&self, slot: u16) -> Result<String, String> {
        let primary = self.primary(slot);
        let direct = primary.filter(|primary| self.is_sentinel || self.is_member(primary));
        let agreeing = self.recent().filter(|(_, _, map)| map.primary(slot) == primary);
        let newest = agreeing
            .max_by_key(|(_, asked, _)| *asked)
            .map(|(address, ..)| address);
        direct
            .or(newest)
            .map(str::to_owned)
            .ok_or_else(|| self.failures())
    }

    fn failures(&self) -> String {
        let failure = |seed: &String| match &self.nodes[seed].answer {
            Answer::Failed(text) => text.clone(),
            Answer::Foreign(_) if self.has_group() => foreign(seed),
            Answer::None | Answer::Member(_) | Answer::Foreign(_) => {
                format!("waiting for an answer from {seed}")
            }
        };

        if self.seeds.is_empty() {
            "redis.url names no host".to_owned()
        } else {
            self.seeds
                .iter()
                .map(failure)
                .collect::<Vec<_>>()
                .join(". Also, ")
        }
    }

    /// Returns the number of witnesses (Sentinels or Cluster primaries) that must confirm a primary, and whether that
    /// number is a majority.
    pub(super) fn quorum(&self) -> (usize, Witnesses) {
        let maps = self
            .members(Duration::ZERO)
            .map(|(_, _, map)| map)
            .chain(&self.group);
        match maps.filter_map(|map| map.voters).max() {
            Some(voters) if self.is_sentinel || voters > 1 => (voters / 2 + 1, Witnesses::Majority),
            None if self.is_sentinel && self.seeds.len() >= WHOLE_GROUP_MIN => {
                (self.seeds.len() / 2 + 1, Witnesses::Majority)
            }
            None if self.is_sentinel => (1, Witnesses::Some),
            Some(_) | None => (1, Witnesses::None),
        }
    }

    /// Counts the Sentinels or primaries that were queried since `since`, and whose map passes `test`.
    fn voters(&self, since: Duration, test: impl Fn(&Map) -> bool) -> usize {
        let votes = |map: &&Map| {
            self.is_sentinel || map.serving().any(|shard| self.is_primary_of(&map.server, shard))
        };
        let maps = self.members(since).map(|(_, _, map)| map).filter(votes);
        maps.filter(|map| test(map))
            .map(|map| &map.server)
            .collect::<BTreeSet<_>>()
            .len()
    }

    fn shard_at<'a>(&self, map: &'a Map, site: &Site) -> Option<&'a Shard> {
        let fits = |shard: &&Shard| site.slot.is_none_or(|slot| shard.has(slot));
        map.shards
            .iter()
            .filter(fits)
            .find(|shard| self.is_primary_of(&site.server, shard))
    }

    /// Counts the witnesses (Sentinels or Cluster primaries) queried since `since` that name the server as the primary.
    fn confirmations(&self, site: &Site, since: Duration) -> usize {
        self.voters(since, |map| self.shard_at(map, site).is_some())
    }

    /// Returns the highest number of replicas that any member lists for a primary.
    pub(super) fn replicas(&self, site: &Site) -> Option<u32> {
        self.members(Duration::ZERO)
            .filter_map(|(_, _, map)| self.shard_at(map, site)?.replicas)
            .max()
    }
}

/// Returns the error message for a server outside this instance's Redis Cluster or Sentinel group.
pub(super) fn foreign(address: &str) -> String {
    format!(
        "the server at {address} does not belong to the Redis Cluster or Sentinel group that this instance has been using: \
         bring that back, or correct redis.url and restart the instance"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: u64) -> Duration {
        Duration::from_secs(second)
    }

    /// Each letter is a node, and is the primary of the slot at its position. Digits are replicas.
    fn cluster(server: &str, nodes: &str) -> Map {
        let shard = |(slot, name): (u16, char)| Shard {
            primary: name.into(),
            slots: vec![std::ops::RangeInclusive::new(slot, slot)],
            replicas: Some(1),
        };
        let shards: Vec<_> = (0..)
            .zip(nodes.chars().filter(char::is_ascii_alphabetic))
            .map(shard)
            .collect();
        let nodes: BTreeSet<_> = nodes.chars().map(String::from).collect();
        Map {
            server: server.to_owned(),
            epoch: 0,
            ids: nodes.clone(),
            nodes,
            voters: Some(shards.len()),
            shards,
        }
    }

    fn hear(view: &mut View, second: u64, from: &str, nodes: &str) {
        for node in from.chars().map(String::from) {
            view.record(&node, at(second), Ok(Some(cluster(&node, nodes))));
        }
    }

    fn seeded(seeds: &str, is_sentinel: bool) -> View {
        View::new(seeds.chars().map(String::from).collect(), is_sentinel)
    }

    #[test]
    fn replaced_nodes_are_followed_and_forgotten_and_their_addresses_are_not_trusted() {
        let mut view = seeded("a", false);
        for (second, from, nodes) in [
            (1, "a", "abc"),
            (2, "b", "dbc"),
            (3, "d", "dec"),
            (60, "def", "def"),
        ] {
            hear(&mut view, second, from, nodes);
        }
        assert_eq!(view.unasked(at(99)), ["a", "d", "e", "f"]);
        for answer in [None, Some(cluster("a", "axy"))] {
            view.record("a", at(61), Ok(answer));
            assert!(!view.is_member("a") && !view.is_plain());
            assert_eq!(view.entrance(0).as_deref(), Ok("d"));
        }
    }

    #[test]
    fn a_start_takes_the_cluster_that_most_of_the_url_is_in() {
        for first in [None, Some(cluster("x", "xyz"))] {
            let mut view = seeded("xab", false);
            view.record("x", at(1), Ok(first));
            assert!(!view.is_plain() && view.entrance(0).is_err());
            hear(&mut view, 1, "ab", "abc");
            assert_eq!(view.entrance(0).as_deref(), Ok("a"));
        }
    }

    #[test]
    fn only_fresh_answers_of_distinct_primaries_confirm() {
        let mut view = seeded("a", false);
        let site = Site {
            server: "a".to_owned(),
            slot: Some(0),
        };
        hear(&mut view, 1, "abc12", "abc12");
        assert_eq!(
            (view.confirmations(&site, at(1)), view.quorum()),
            (3, (2, Witnesses::Majority))
        );
        hear(&mut view, 5, "a1", "abc12");
        view.record("2", at(5), Ok(Some(cluster("a", "abc12"))));
        hear(&mut view, 5, "b", "dbc12");
        assert_eq!(view.confirmations(&site, at(5)), 1);
    }

    #[test]
    fn the_sentinel_with_the_highest_epoch_names_the_primary() {
        let mut view = seeded("123", true);
        hear(&mut view, 1, "12", "a123");
        view.record(
            "3",
            at(1),
            Ok(Some(Map {
                epoch: 1,
                ..cluster("3", "b123")
            })),
        );
        assert_eq!(view.entrance(0).as_deref(), Ok("b"));
    }
}
