//! The promise of delivery, against seeded faults: every acknowledged publish is, for each matching subscription,
//! delivered, waiting, dead-lettered or recoverable. Only a deleted queue or a lack of space loses a message, and the
//! server counts both. The check waits until nothing waits any more, and returns all dropped messages.
//!
//! Each seed plays two rounds on one node, three nodes or two instances over Redis. The first round also kills nodes. The
//! second does not, so the counts of `sub stats`, which start again with each leader, must add up exactly. A seed fixes
//! the steps, but not their timing. `HOLDFAST_SEEDS=N` plays more seeds, and with `HOLDFAST_SEED` that one seed N times.

mod receivers;

use std::collections::BTreeSet;
use std::env;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use harness::cluster::{Trio, patiently};
use harness::{Launch, Random, Redis, Server, Shell, eventually, in_parallel, list};
use serde_json::{Value, json};

use self::receivers::{Policy, Webhook};
use super::receiver::{advance_until, limit_account, subscriptions};
use crate::fixtures::diagnosis::{counted, kept};

const STEPS: usize = 24;
const GROUP_QUEUE: &str = "events--even";
/// The causes for which the faults of the model can drop a message.
const DROP_CAUSES: [&str; 3] = ["webhook_failed", "expired", "delivery_no_queue"];
/// Maximum number of returns in a round. An overloaded machine can make a returned message fail again.
const RETURNS_MAX: usize = 5;
/// A byte quota that every dropped message exceeds, and one that the model never reaches.
const FEW_BYTES: u64 = 1;
const MANY_BYTES: u64 = 1 << 30;

struct World {
    random: Random,
    nodes: Vec<Server>,
    _redis: Option<Redis>,
    webhooks: Vec<Webhook>,
    next_number: u64,
    /// The messages of this round whose publish was acknowledged.
    acknowledged: BTreeSet<u64>,
    /// The messages that the group has consumed.
    consumed: BTreeSet<u64>,
    has_deleted_group_queue: bool,
}

/// The server's counts at the end of a round.
#[derive(Default)]
struct Counts {
    listed: Value,
    dropped: u64,
    /// The messages that were deleted with their queue.
    deleted: u64,
    /// The dropped messages that were evicted for lack of space.
    evicted: u64,
}

impl World {
    fn new(seed: u64) -> Result<Self> {
        let (nodes, redis) = match seed % 3 {
            0 => (vec![Server::dev()?], None),
            1 => (Trio::form()?.nodes, None),
            _ => {
                let redis = Redis::start(&[])?;
                let launch = Launch::dev()
                    .variable("HOLDFAST_REDIS_URL", &redis.url())
                    .variable("HOLDFAST_LEADER_TTL", "1s")
                    .variable("HOLDFAST_LEADER_INTERVAL", "300ms");
                (
                    vec![Server::start(launch.clone())?, Server::start(launch)?],
                    Some(redis),
                )
            }
        };

        let policies = [
            Policy::Default,
            Policy::Default,
            Policy::Default,
            Policy::DeadLetters,
            Policy::OneRetry,
        ];
        let webhooks = policies
            .into_iter()
            .map(|policy| Webhook::start(&nodes[0], policy));
        let webhooks = webhooks.collect::<Result<_>>()?;
        limit_account(&nodes[0], json!({}))?;

        let world = Self {
            random: Random::new(seed),
            nodes,
            _redis: redis,
            webhooks,
            next_number: 0,
            acknowledged: BTreeSet::new(),
            consumed: BTreeSet::new(),
            has_deleted_group_queue: false,
        };
        world.create_group()?;
        Ok(world)
    }

    fn node(&self) -> &Server {
        &self.nodes[0]
    }

    fn create_group(&self) -> Result<()> {
        let group = json!({ "topic": "events", "group": "even", "filter_key": "even", "filter_val": "true" });
        self.node().rest().retrying().post("/api/groups", group).map(drop)
    }

    fn step(&mut self, may_kill: bool) -> Result<()> {
        let webhook = self.random.below(self.webhooks.len() as u64) as usize;

        match self.random.below(20) {
            0..8 => self.publish()?,
            8..12 => self.webhooks[webhook].toggle(),
            12..14 => {
                let seconds = [5, 70, 600, 3 * 3_600][self.random.below(4) as usize];
                // Ignore an error: the clock cannot be advanced while no node leads.
                drop(self.node().advance(Duration::from_secs(seconds)));
            }
            14 => {
                let quotas =
                    json!({ "messages": 10 + self.random.below(60), "in_flight": 5 + self.random.below(20) });
                self.set_quotas(&quotas)?;
            }
            15 => {
                self.has_deleted_group_queue = true;
                delete_queue(self.node(), GROUP_QUEUE);
            }
            16 => self.create_group()?,
            17 if self.random.below(3) == 0 => {
                self.webhooks[webhook].has_deleted_queue = true;
                delete_queue(self.node(), &self.webhooks[webhook].queue);
            }
            17 => {
                self.set_quotas(&json!({ "bytes": FEW_BYTES }))?;
                self.publish()?;
                self.set_quotas(&json!({ "bytes": MANY_BYTES }))?;
            }
            18 | 19 if may_kill => self.kill_a_node()?,
            _ => {}
        }
        Ok(())
    }

    fn set_quotas(&self, quotas: &Value) -> Result<()> {
        let admin = self.node().admin().retrying();
        admin.patch("/tenants/dev", json!({ "quotas": quotas })).map(drop)
    }

    fn publish(&mut self) -> Result<()> {
        let node = &self.nodes[self.random.below(self.nodes.len() as u64) as usize];

        for _ in 0..=self.random.below(5) {
            let number = self.next_number;
            self.next_number += 1;

            let message = json!({ "n": number, "even": number.is_multiple_of(2) });
            let (status, response) = node.rest().try_call("POST /publish/events", &message)?;
            ensure!([201, 429, 503].contains(&status), "{status}: {response}");
            self.acknowledged.extend((status == 201).then_some(number));
        }
        Ok(())
    }

    fn kill_a_node(&mut self) -> Result<()> {
        let index = self.random.below(self.nodes.len() as u64) as usize;
        self.nodes[index].kill()?;
        self.nodes[index].restart()?;
        self.nodes.iter_mut().try_for_each(Server::wait_until_ready)
    }

    /// Ends all faults, and waits until no message waits any more.
    fn settle(&mut self) -> Result<()> {
        self.set_quotas(&json!({ "messages": 1_000_000, "in_flight": 1_000_000 }))?;
        self.create_group()?;
        self.webhooks.iter().for_each(Webhook::recover);

        // The messages that a receiver keeps rejecting must not hold up the others. The clock moves seldom, because
        // a clock that jumps between any two requests makes every retry due again.
        let mut advanced: Option<Instant> = None;
        eventually(|| {
            if advanced.is_none_or(|at| at.elapsed() > Duration::from_secs(8))
                && self.node().advance(Duration::from_secs(120)).is_ok()
            {
                advanced = Some(Instant::now());
            }

            let mut waiting = self
                .webhooks
                .iter()
                .filter(|webhook| webhook.must_get_everything());
            waiting.try_for_each(|webhook| webhook.check_unrejected_arrived(&self.acknowledged))
        })?;

        self.webhooks.iter().for_each(Webhook::accept_everything);
        self.empty_queues()
    }

    /// Waits until the webhooks have taken their messages, and consumes the other queues.
    fn empty_queues(&mut self) -> Result<()> {
        advance_until(self.node(), 30, || {
            for webhook in &self.webhooks {
                ensure!(
                    self.node().sqs().counters(&webhook.queue)? == [0; 3],
                    "{webhook} has messages left"
                );
            }
            Ok(())
        })?;

        self.consumed.extend(drain(&self.nodes[0], GROUP_QUEUE)?);
        for webhook in self
            .webhooks
            .iter_mut()
            .filter(|one| one.policy == Policy::DeadLetters)
        {
            webhook.dead_letters.extend(drain(&self.nodes[0], "dead")?);
        }
        Ok(())
    }

    /// Returns every dropped message to its subscriber, and waits until the subscribers have taken them.
    fn return_dropped(&mut self) -> Result<()> {
        for _ in 0..RETURNS_MAX {
            let mut has_returned = false;
            for cause in DROP_CAUSES {
                eventually(|| {
                    if kept(self.node(), cause)? > 0 {
                        has_returned = true;
                        let line = format!("messages move holdfast.dropped --cause {cause} --wait --yes");
                        Shell::operator(self.node()).done(&line)?;
                    }
                    Ok(())
                })?;
            }

            if !has_returned {
                return Ok(());
            }
            self.empty_queues()?;
        }
        bail!("messages are still dropped after {RETURNS_MAX} returns")
    }

    /// Returns the number of acknowledged messages that reached neither a subscriber nor its dead-letter queue. Fails if
    /// a subscriber that no fault can excuse lacks one.
    fn missing(&self, has_evicted: bool) -> Result<u64> {
        let even = self.acknowledged.iter().filter(|number| number.is_multiple_of(2));
        let mut missing = even.filter(|number| !self.consumed.contains(number)).count();
        ensure!(
            missing == 0 || self.has_deleted_group_queue,
            "the group lacks {missing} messages"
        );
        ensure!(
            self.consumed.iter().all(|number| number.is_multiple_of(2)),
            "the group has lost its filter"
        );

        for webhook in &self.webhooks {
            let lacking = webhook.lacking(&self.acknowledged);
            let may_lose = webhook.has_deleted_queue || (has_evicted && webhook.policy == Policy::OneRetry);
            ensure!(lacking.is_empty() || may_lose, "{webhook} lacks {lacking:?}");
            missing += lacking.len();
        }
        Ok(missing as u64)
    }

    fn counts(&self) -> Result<Counts> {
        let mut dropped = 0;
        for cause in DROP_CAUSES {
            dropped += counted(self.node(), cause)?;
        }

        let listed = subscriptions(self.node())?;
        ensure!(listed["totals"].is_object(), "the leader has not responded");

        Ok(Counts {
            listed,
            dropped,
            deleted: counted(self.node(), "queue_deleted")?,
            evicted: counted(self.node(), "dropped_evicted")?,
        })
    }

    /// Plays a round, until no message waits any more.
    fn play(&mut self, may_kill: bool) -> Result<()> {
        self.acknowledged.clear();
        self.has_deleted_group_queue = false;
        for webhook in &mut self.webhooks {
            webhook.begin_round(&mut self.random);
        }

        for _ in 0..STEPS {
            self.step(may_kill)?;
        }
        self.settle()
    }

    /// Returns the dropped messages, and checks that every message that is still missing was counted as lost.
    fn recover(&mut self, before: &Counts) -> Result<Counts> {
        self.return_dropped()?;

        eventually(|| {
            let counts = self.counts()?;
            let missing = self.missing(counts.evicted > before.evicted)?;
            let lost = (counts.deleted + counts.evicted).saturating_sub(before.deleted + before.evicted);
            ensure!(
                lost >= missing,
                "{missing} messages are missing, and {lost} were counted as lost"
            );
            Ok(counts)
        })
    }
}

/// Deletes a queue. An error means that the queue is missing already or that no node leads, and both are allowed.
fn delete_queue(node: &Server, queue: &str) {
    drop(node.sqs().call("DeleteQueue", json!({ "QueueUrl": queue })));
}

/// Receives and deletes all messages of a queue, and returns their numbers.
fn drain(node: &Server, queue: &str) -> Result<Vec<u64>> {
    let mut sqs = node.sqs();
    let mut numbers = Vec::new();

    loop {
        let output = patiently(
            &mut sqs,
            "ReceiveMessage",
            json!({ "QueueUrl": queue, "MaxNumberOfMessages": 10 }),
        )?;
        if list(&output["Messages"]).is_empty() {
            return Ok(numbers);
        }

        for message in list(&output["Messages"]) {
            let body: Value = serde_json::from_str(message["Body"].as_str().context("no body")?)?;
            numbers.extend(body["n"].as_u64());
            let delete = json!({ "QueueUrl": queue, "ReceiptHandle": message["ReceiptHandle"] });
            patiently(&mut sqs, "DeleteMessage", delete)?;
        }
    }
}

/// Checks that the counts of each subscription have grown by the number of publishes, and agree with the losses.
fn check_counts(before: &Counts, after: &Counts, acknowledged: usize) -> Result<()> {
    let growth = |before: &Value, after: &Value, name: &str| {
        let [before, after] = [before, after].map(|row| row["totals"][name].as_i64().unwrap_or_default());
        after - before
    };
    let published = growth(&before.listed, &after.listed, "published");
    ensure!(
        published >= acknowledged as i64,
        "{published} of {acknowledged} publishes were counted"
    );

    let mut dropped = 0;
    for (old, new) in list(&before.listed["subscriptions"])
        .iter()
        .zip(list(&after.listed["subscriptions"]))
    {
        let fates = ["delivered", "filtered", "dead_lettered", "dropped"].map(|name| growth(old, new, name));
        ensure!(
            fates.iter().sum::<i64>() == published,
            "{published} published, but {fates:?} in {new}"
        );
        dropped += fates[3];
    }

    // The messages that a group's queue held when it was deleted count as lost, but had been delivered to the group.
    let lost = (after.dropped + after.deleted) as i64 - (before.dropped + before.deleted) as i64;
    ensure!(dropped <= lost, "{dropped} dropped, but {lost} lost");
    ensure!(lost - dropped <= published, "{dropped} dropped, but {lost} lost");
    Ok(())
}

fn play(seed: u64) -> Result<()> {
    let mut world = World::new(seed)?;

    world.play(true).context("the round with kills")?;
    let first = world
        .recover(&Counts::default())
        .context("the recovery after kills")?;
    world.play(false).context("the round without kills")?;

    // The counts are compared before the recovery, because a returned message is counted as dropped and as delivered.
    eventually(|| {
        let second = world.counts()?;
        // An overloaded machine can cause an election, which starts the counts again.
        if first.listed["totals"]["since"] == second.listed["totals"]["since"] {
            check_counts(&first, &second, world.acknowledged.len())?;
        }
        Ok(())
    })?;

    world
        .recover(&first)
        .context("the recovery without kills")
        .map(drop)
}

#[test]
fn every_acknowledged_publish_is_delivered_dead_lettered_or_recoverable() -> Result<()> {
    let number = |name: &str| env::var(name).ok().map(|text| text.parse::<u64>()).transpose();
    let count = number("HOLDFAST_SEEDS")?.unwrap_or(3);
    let only = number("HOLDFAST_SEED")?;

    let seeds: Vec<_> = (0..count).map(|seed| only.unwrap_or(seed)).collect();
    seeds
        .chunks(6)
        .try_for_each(|seeds| in_parallel(seeds, |seed| play(*seed)))
}
