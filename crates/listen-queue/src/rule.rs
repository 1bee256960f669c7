//! Whose new connections are let in during a flood.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

/// Most sources of a rule. The kernel compares each SYN with all of them, and older kernels allow a filter only 20 KiB.
pub(crate) const SOURCES_MAX: usize = 256;
/// Those who together made at most one of so many of the latest connections do not flood.
const QUIET: usize = 4;

/// The first word of an IPv4 source. No IPv6 client has it: it is a multicast prefix.
pub(crate) const IPV4: u32 = u32::MAX;

/// An IPv4 address, or the /64 of an IPv6 address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Source(pub(crate) [u32; 2]);

impl From<IpAddr> for Source {
    fn from(address: IpAddr) -> Self {
        Self(match address.to_canonical() {
            IpAddr::V4(address) => [IPV4, address.to_bits()],
            IpAddr::V6(address) => [96, 64].map(|shift| (address.to_bits() >> shift) as u32),
        })
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    AllBut(HashSet<Source>),
    /// A few of the others still pass, or known sources that flood in turn could keep them out for good.
    Only(HashSet<Source>),
}

impl Rule {
    /// Keeps out the fewest sources that leave the rest quiet, except those of quiet owners.
    pub(crate) fn all_but_busiest(latest: &[Source], known: Vec<Vec<IpAddr>>) -> Self {
        let spared: HashSet<_> = quiet_owners(latest, known).into_iter().flatten().collect();
        let mut counts = Vec::from_iter(counts(latest));
        counts.retain(|(source, _)| !spared.contains(source));
        counts.sort_unstable_by_key(|(_, count)| Reverse(*count));
        let busiest = counts.into_iter().scan(latest.len(), |rest, (source, count)| {
            let floods = *rest > latest.len() / QUIET;
            *rest -= count;
            floods.then_some(source)
        });
        Self::AllBut(busiest.take(SOURCES_MAX).collect())
    }

    /// Lets in the sources of quiet owners. If they are too many, each owner gets the same number, active owners first.
    pub(crate) fn known_only(latest: &[Source], known: Vec<Vec<IpAddr>>) -> Self {
        let owners = quiet_owners(latest, known);
        let in_turn =
            (0..SOURCES_MAX).flat_map(|nth| owners.iter().rev().filter_map(move |owner| owner.get(nth)));
        let mut seen = HashSet::new();
        Self::Only(
            in_turn
                .copied()
                .filter(|source| seen.insert(*source))
                .take(SOURCES_MAX)
                .collect(),
        )
    }
}

fn counts(latest: &[Source]) -> HashMap<Source, usize> {
    let mut counts = HashMap::new();
    for source in latest {
        *counts.entry(*source).or_default() += 1;
    }
    counts
}

/// Returns the sources of the owners that made the fewest connections, as many owners as are quiet together.
fn quiet_owners(latest: &[Source], known: Vec<Vec<IpAddr>>) -> Vec<Vec<Source>> {
    let mut counts = counts(latest);
    // An owner that shares one address with a flood keeps its others.
    let is_quiet = |source: &Source| {
        counts
            .get(source)
            .is_none_or(|count| *count <= latest.len() / QUIET)
    };
    let sources = |owner: Vec<IpAddr>| Vec::from_iter(owner.into_iter().map(Source::from).filter(is_quiet));
    let mut owners = Vec::from_iter(known.into_iter().map(sources));
    owners.sort_by_cached_key(|owner| {
        owner
            .iter()
            .filter_map(|source| counts.get(source))
            .sum::<usize>()
    });
    let quiet = owners.into_iter().scan(latest.len() / QUIET, |left, owner| {
        // A source that owners share counts once.
        *left = left.checked_sub(owner.iter().filter_map(|source| counts.remove(source)).sum())?;
        Some(owner)
    });
    quiet.collect()
}
