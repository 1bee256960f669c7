//! Choice of the cluster that a node without a cluster joins. The choice matters because a stale DNS name can point a
//! seed at an unrelated cluster with the same secret.

use std::collections::BTreeSet;

use crate::protocol::messages::Description;
use crate::state::cluster::Settings;

/// A seed that belongs to a cluster.
#[derive(Debug)]
pub(super) struct MemberSeed<'a> {
    pub(super) seed: &'a str,
    pub(super) cluster: [u8; 16],
    pub(super) description: Description,
}

/// The settings by which a fresh node recognises its intended cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct WantedCluster<'a> {
    name: &'a str,
    advertise: &'a str,
    seeds: &'a [String],
}

impl<'a> WantedCluster<'a> {
    pub(super) fn from_settings(settings: &'a Settings) -> Self {
        Self {
            name: &settings.name,
            advertise: &settings.advertise,
            seeds: &settings.seeds,
        }
    }

    /// Chooses the seed to join through. `are_all` is true if all other seeds belong to a cluster, so that none is
    /// fresh or unreachable.
    pub(super) fn choose<'s>(
        self,
        found: &'s [MemberSeed<'s>],
        are_all: bool,
    ) -> Result<&'s MemberSeed<'s>, String> {
        let is_unanimous = are_all && clusters(found) == 1;
        let is_superseded = |one: &MemberSeed| {
            found
                .iter()
                .any(|other| other.description.former == Some(one.cluster))
        };

        // Accept a seed whose cluster lists one of the configured addresses. The seeds may also be mere aliases of the
        // members' addresses: then all seeds must lead to one cluster, whose name must not differ from the configured
        // name.
        let is_meant =
            |one: &MemberSeed| self.is_at_home(one) || is_unanimous && !self.is_named_otherwise(one);
        let mut left: Vec<_> = found
            .iter()
            .filter(|one| is_meant(one) && !is_superseded(one))
            .collect();

        prefer(&mut left, |one| !self.is_named_otherwise(one));
        prefer(&mut left, |one| one.description.has_leader);

        match left.first() {
            Some(first) if first.description.has_leader && clusters(left.iter().copied()) > 1 => Err(
                format!("the seeds lead to several clusters that serve ({})", list(found)),
            ),
            Some(first) => Ok(first),
            None => Err(format!(
                "the seeds lead to no cluster that has members at their addresses ({}): check where their names lead, or write \
                 cluster.seeds as the members advertise themselves",
                list(found)
            )),
        }
    }

    fn is_at_home(self, one: &MemberSeed) -> bool {
        let mut addresses = one.description.addresses.iter();
        addresses.any(|address| address == self.advertise || self.seeds.contains(address))
    }

    fn is_named_otherwise(self, one: &MemberSeed) -> bool {
        let name = &one.description.name;
        !name.is_empty() && !self.name.is_empty() && name != self.name
    }
}

/// Keeps only the preferred seeds, if there are any.
fn prefer(left: &mut Vec<&MemberSeed>, is_preferred: impl Fn(&MemberSeed) -> bool) {
    if left.iter().any(|one| is_preferred(one)) {
        left.retain(|one| is_preferred(one));
    }
}

fn clusters<'s>(seeds: impl IntoIterator<Item = &'s MemberSeed<'s>>) -> usize {
    let ids: BTreeSet<_> = seeds.into_iter().map(|one| one.cluster).collect();
    ids.len()
}

fn list(found: &[MemberSeed]) -> String {
    let line = |one: &MemberSeed| {
        format!(
            "{} leads to the cluster of {}",
            one.seed,
            one.description.addresses.join(", ")
        )
    };
    found.iter().map(line).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member<'a>(seed: &'a str, cluster: u8, addresses: &[&str]) -> MemberSeed<'a> {
        MemberSeed {
            seed,
            cluster: [cluster; 16],
            description: Description {
                has_leader: true,
                addresses: addresses.iter().map(|address| (*address).to_owned()).collect(),
                ..Description::default()
            },
        }
    }

    fn chosen(found: &[MemberSeed], are_all: bool) -> Option<u8> {
        let wanted = WantedCluster {
            name: "prod",
            advertise: "c",
            seeds: &["a", "b", "c"].map(str::to_owned),
        };
        wanted.choose(found, are_all).ok().map(|one| one.cluster[0])
    }

    #[test]
    fn a_cluster_at_other_addresses_is_joined_only_without_conflicting_evidence() {
        let foreign = |seed| member(seed, 2, &["x", "y"]);
        assert_eq!(
            chosen(&[foreign("a"), member("b", 1, &["a", "b"])], true),
            Some(1)
        );
        assert_eq!(chosen(&[foreign("a")], false), None);
        assert_eq!(chosen(&[foreign("a"), member("b", 3, &["z"])], true), None);
        assert_eq!(chosen(&[foreign("a"), foreign("b")], true), Some(2));
        let mut named = foreign("a");
        named.description.name = "staging".to_owned();
        assert_eq!(chosen(&[named], true), None);
    }

    #[test]
    fn a_cluster_at_the_seeds_addresses_is_joined_although_a_seed_is_silent() {
        assert_eq!(chosen(&[member("a", 1, &["a", "b"])], false), Some(1));
        assert_eq!(chosen(&[member("a", 1, &["x", "y", "c"])], false), Some(1));
    }

    #[test]
    fn of_two_clusters_at_the_seeds_addresses_the_recovered_or_the_serving_one_is_joined() {
        let both = || [member("a", 1, &["a", "b", "c"]), member("b", 2, &["b"])];
        assert_eq!(chosen(&both(), true), None);
        let mut recovered = both();
        recovered[1].description.former = Some([1; 16]);
        assert_eq!(chosen(&recovered, true), Some(2));
        let mut left_over = both();
        left_over[0].description.has_leader = false;
        assert_eq!(chosen(&left_over, true), Some(2));
    }
}
