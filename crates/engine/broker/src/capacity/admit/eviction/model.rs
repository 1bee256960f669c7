//! A seeded model of four accounts that send, publish and consume on a small disk.

use std::collections::BTreeSet;
use std::ops::Range;

use simulator::Random;

use super::test_server::{Destination, EvictionRule, TestServer, Violation, account};

const SEEDS: Range<u64> = 0..8;
/// Number of actions in one run. Together they write about three times as much as the disk holds.
const ACTIONS: usize = 16;
/// Number of archived topics in each account.
const TOPICS: u64 = 3;

fn run(rule: EvictionRule, seed: u64) -> BTreeSet<Violation> {
    let mut random = Random::new(seed);
    let mut server = TestServer::new(rule);
    for tenant in (0..4).map(account) {
        for number in 1..TOPICS {
            server.create_topic(tenant, number, &[]);
        }
    }

    for _ in 0..ACTIONS {
        let tenant = account(random.below(4));
        let count = 5 + random.below(120);

        // Only topic 0 delivers to the queue. So the contents that an archive shares are always its newest.
        let destination = match random.below(8) {
            0 => {
                server.drain(tenant);
                continue;
            }
            1 | 2 => Destination::Queue,
            3 | 4 => Destination::ArchiveAndQueue(0),
            _ => Destination::Archive(1 + random.below(TOPICS - 1)),
        };
        server.write(tenant, destination, count);
    }
    server.violations
}

#[test]
fn the_largest_account_gives_way_and_every_eviction_frees_space() {
    for seed in SEEDS {
        assert_eq!(run(EvictionRule::Product, seed), BTreeSet::new(), "seed {seed}");
    }
}

#[test]
fn the_model_finds_a_rule_that_always_trims_the_largest_archive() {
    for violation in [Violation::SmallerAccountGaveWay, Violation::NothingFreed] {
        let mut seeds = SEEDS;
        let is_found = seeds.any(|seed| run(EvictionRule::LargestArchive, seed).contains(&violation));
        assert!(is_found, "{violation:?}");
    }
}
