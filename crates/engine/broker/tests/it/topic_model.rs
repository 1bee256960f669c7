//! Topics against a model: a topic is a list of queues, and a publish is a send to each.
//!
//! A twin partition receives each command through the stored entry, and is occasionally restored from a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use broker::{
    HeldContent, ReadRequest, RecoveredPartition, Reply, Request, TakenMessage, decode_reply, decode_request,
    encode_reply, encode_request, recover, write_snapshot,
};
use journal::{LogLocation, Replay};
use queue_core::{
    AttributeChange, Command, Content, Context, DeliveryResult, DeniedQueues, EntryEncoder, MessageView,
    Obstacle, OperatorChange, Outcome, Partition, PeekOptions, Publication, Publish, PublishEntry,
    QueueError, Quota, Quotas, SUBSCRIPTIONS_DELETED, SharedContent, Subscription, Texts, TopicChange,
    TopicError, TopicStep, TopicTotals, entry_hash, legacy,
};
use simulator::Random;
use types::{LogIndex, MessageId, Slot, TenantId, Timestamp, WallTime, limits};

use crate::forwarded::fixture;
use crate::node::text_of;
use crate::requests::key;
use crate::store::job_entry;
use crate::topics::{creation, message, subscription, topic};

const QUEUES: [&str; 5] = ["a", "b", "c", "small", "d.fifo"];
const TOPICS: [&str; 2] = ["t", "t.fifo"];
const SMALL_BYTES: u32 = 1_024;

/// A partition, its twin, and a log with one entry in each segment.
#[derive(Default)]
struct Twins {
    partition: Partition,
    twin: RecoveredPartition,
    log: Vec<Vec<u8>>,
    seconds: u64,
    /// The queues that reject the next publishes.
    denied: DeniedQueues,
}

impl Twins {
    fn new() -> Self {
        let mut twins = Self::default();
        twins
            .apply(&Command::RaiseLevel {
                level: legacy::LEVEL_11,
            })
            .unwrap();
        twins
    }

    /// Creates the topic `t`, whose subscriptions 1 and 2 deliver to the queues `a` and `b`.
    fn with_topic() -> Self {
        let mut twins = Self::new();
        twins.change("t", creation()).unwrap();
        for queue in ["a", "b"] {
            twins.create_queue(queue);
            twins.subscribe("t", subscription(queue), None).unwrap();
        }
        twins
    }

    fn apply(&mut self, command: &Command) -> Result<Outcome, QueueError> {
        let at = Timestamp::from_millis(self.seconds * 1_000);
        let wall = WallTime::from_millis(7);
        let mut entry = Vec::new();
        let mut encoder = EntryEncoder::begin(&mut entry, at, wall);
        encoder.push(command);
        encoder.finish();

        let segment = self.log.len() as u32 + 1;
        let index = LogIndex(segment.into());
        self.partition.begin_entry(entry_hash(&entry));
        let applied = self.partition.apply(
            Context {
                at,
                wall,
                index,
                ordinal: 0,
            },
            command,
        );

        self.twin
            .apply(index, &entry, Some(LogLocation { segment, offset: 0 }))
            .unwrap();
        self.log.push(entry);

        self.twin.partition.check_invariants();
        assert_eq!(self.partition.state_hash(), self.twin.partition.state_hash());
        applied.outcome
    }

    fn snapshot(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        write_snapshot(
            self.twin.last_wall,
            &self.twin.partition.snapshot(),
            &self.twin.contents.snapshot(),
            &mut bytes,
        )
        .unwrap();
        bytes
    }

    fn restart(&mut self) {
        self.twin
            .snapshot(self.twin.index, &mut &self.snapshot()[..])
            .unwrap();
    }

    fn create_queue(&mut self, name: &str) {
        let attributes: Vec<_> = (name == "small")
            .then_some(AttributeChange::MaximumMessageSize(SMALL_BYTES))
            .into_iter()
            .collect();
        self.apply(&Command::CreateQueue {
            key: key(name),
            attributes,
            tags: Vec::new(),
            deleted_name_wait_seconds: 0,
        })
        .unwrap();
    }

    fn change(&mut self, name: &str, step: TopicStep) -> Result<(), QueueError> {
        self.apply(&Command::Topic(Box::new(TopicChange {
            key: topic(name),
            step,
        })))
        .map(drop)
    }

    fn subscribe(
        &mut self,
        name: &str,
        subscription: Subscription,
        from: Option<&str>,
    ) -> Result<(), QueueError> {
        self.change(
            name,
            TopicStep::Subscribe {
                subscription,
                backfill_from: from.map(|from| key(from).name),
            },
        )
    }

    fn publish(
        &mut self,
        name: &str,
        revision: Option<u64>,
        messages: Vec<PublishEntry>,
    ) -> Result<Outcome, QueueError> {
        self.apply(&Command::Publish(Box::new(Publish {
            key: topic(name),
            revision,
            messages,
            denied: self.denied.clone(),
        })))
    }

    fn messages(&self, queue: &str) -> Vec<MessageView> {
        self.twin.partition.snapshot().messages(
            self.partition.queue_id(&key(queue)).unwrap(),
            PeekOptions::after(types::Sequence(0), 1_000),
        )
    }

    /// Returns the text and the subscription of each message.
    fn texts(&self, queue: &str) -> Vec<(String, u32)> {
        let read = |message: MessageView| {
            let HeldContent::Disk(stored) = self.twin.contents.get(message.slot, message.content_bytes)
            else {
                panic!("no content")
            };
            let bytes = &self.log[stored.place.segment as usize - 1][stored.place.offset as usize..]
                [..stored.bytes as usize];
            assert!(stored.fits(bytes));
            (text_of(bytes), message.via.number())
        };
        self.messages(queue).into_iter().map(read).collect()
    }

    fn check_live_bytes(&self) {
        let state = self.partition.snapshot();
        let distinct: BTreeSet<_> = (0..state.slots() as u32)
            .filter_map(|slot| state.content(Slot(slot)))
            .collect();
        let bytes = distinct.iter().map(|(_, bytes)| u64::from(*bytes)).sum();
        assert_eq!(self.twin.contents.stored_in_all(), (distinct.len() as u64, bytes));
    }
}

#[derive(Default)]
struct Model {
    queues: BTreeMap<&'static str, Vec<(String, u32)>>,
    topics: BTreeMap<&'static str, ModelTopic>,
    last_subscription: u32,
}

#[derive(Default)]
struct ModelTopic {
    /// The queue and the dead-letter queue of each subscription.
    subscriptions: BTreeMap<u32, [&'static str; 2]>,
    /// The arrival time and the sequence number of each deduplication id.
    ids: BTreeMap<[u8; 16], (u64, u64)>,
    last_sequence: u64,
    deleted: u64,
}

impl Model {
    fn step(&mut self, real: &mut Twins, random: &mut Random) {
        let [queue, other] = [0; 2].map(|_| QUEUES[random.below(5) as usize]);
        let name = TOPICS[random.below(2) as usize];
        let Some(known) = self.topics.get_mut(name) else {
            assert_eq!(
                real.publish(name, None, Vec::new()),
                Err(TopicError::NoSuchTopic.into())
            );
            self.topics.insert(name, ModelTopic::default());
            return real.change(name, creation()).unwrap();
        };

        match (random.below(40), real.partition.queue_id(&key(queue))) {
            (0, _) => {
                self.topics.remove(name);
                real.change(name, TopicStep::Delete).unwrap();
            }
            (1..8, None) => {
                self.queues.insert(queue, Vec::new());
                real.create_queue(queue);
            }
            (1..3, Some(id)) => {
                self.queues.remove(queue);
                real.apply(&Command::DeleteQueue { queue: id }).unwrap();
            }
            (3..7, Some(id)) => {
                self.queues.insert(queue, Vec::new());
                real.apply(&Command::PurgeQueue {
                    queue: id,
                    purge_wait_seconds: 0,
                })
                .unwrap();
            }
            (8..16, _) => {
                if !known.subscriptions.values().any(|[own, _]| *own == queue) {
                    self.last_subscription += 1;
                    known.subscriptions.insert(self.last_subscription, [queue, other]);
                }
                real.subscribe(
                    name,
                    Subscription {
                        dead_letter_queue: Some(key(other).name),
                        ..subscription(queue)
                    },
                    None,
                )
                .unwrap();
            }
            (16..18, _) => {
                let number = known.subscriptions.pop_first().map_or(0, |(number, _)| number);
                real.change(name, TopicStep::Unsubscribe { number }).unwrap();
                known.deleted += u64::from(number > 0 && real.partition.level() >= legacy::LEVEL_15);
                let attributes = &real.partition.topic(&topic(name)).unwrap().attributes;
                let counted = attributes
                    .get(SUBSCRIPTIONS_DELETED)
                    .map_or(0, |count| count.parse().unwrap());
                assert_eq!(known.deleted, counted);
            }
            (18..21, _) => real.restart(),
            (21..24, _) => real.seconds += [1, 149, 150][random.below(3) as usize],
            (24, _) => drop(real.apply(&Command::Tick).unwrap()),
            _ => self.publish(real, name, random),
        }
    }

    fn publish(&mut self, real: &mut Twins, name: &'static str, random: &mut Random) {
        let messages = [0; 2].map(|_| {
            let content = |parity| SharedContent {
                bytes: random.below(1 << 40).to_string().as_bytes().into(),
                size_bytes: SMALL_BYTES + random.below(2) as u32,
                // Includes deleted subscriptions, and subscriptions of the other topic.
                subscriptions: (0..=self.last_subscription)
                    .filter(|number| number % 2 == parity)
                    .collect(),
            };
            PublishEntry {
                contents: [0, 1].map(content).into(),
                deduplication: Some([random.below(12) as u8; 16]).filter(|id| id[0] < 8),
                group: Some("group".into()),
                ..PublishEntry::default()
            }
        });

        let has_new_rules = real.partition.level() >= legacy::LEVEL_15;
        let [queues, dead_letter_queues] = [0; 2].map(|_| {
            (0..=self.last_subscription)
                .filter(|_| has_new_rules && random.below(4) == 0)
                .collect::<BTreeSet<_>>()
        });
        real.denied = DeniedQueues {
            queues,
            dead_letter_queues,
        };

        let revision = real.partition.topic(&topic(name)).unwrap().revision;
        assert_eq!(
            real.publish(name, Some(revision - 1), messages.to_vec()),
            Err(TopicError::Changed.into())
        );

        let Ok(Outcome::Published(results)) = real.publish(name, Some(revision), messages.to_vec()) else {
            panic!("refused")
        };

        let known = self.topics.get_mut(name).unwrap();
        known.ids.retain(|_, (at, _)| real.seconds < *at + 300);

        for (message, result) in messages.iter().zip(results) {
            if let Some((_, first)) = message.deduplication.and_then(|id| known.ids.get(&id)) {
                assert!(result.is_repeated && result.sequence == *first);
                continue;
            }
            assert!(!result.is_repeated && result.sequence > known.last_sequence);

            known.last_sequence = result.sequence;
            let mut fates = [0; 3];
            for content in &message.contents {
                for (number, queues) in content
                    .subscriptions
                    .iter()
                    .filter_map(|number| known.subscriptions.get_key_value(number))
                {
                    let takes = |queue: &&str| {
                        self.queues.contains_key(queue)
                            && (*queue != "small" || content.size_bytes == SMALL_BYTES || has_new_rules)
                            && (*queue != "d.fifo" || name == "t.fifo")
                    };
                    let refusing = [&real.denied.queues, &real.denied.dead_letter_queues];
                    let fate = (0..2).find(|&at| takes(&queues[at]) && !refusing[at].contains(number));
                    let fate = fate.unwrap_or(2);
                    fates[fate] += 1;
                    if let Some(queue) = queues.get(fate) {
                        self.queues
                            .get_mut(queue)
                            .unwrap()
                            .push((text_of(&content.bytes), *number));
                    }
                }
            }

            assert_eq!(fates, [result.delivered, result.dead_lettered, result.dropped]);
            if fates[0] + fates[1] > 0 || fates[2] == 0 {
                known.ids.extend(
                    message
                        .deduplication
                        .map(|id| (id, (real.seconds, result.sequence))),
                );
            }
        }
    }
}

#[test]
fn a_publish_is_a_send_to_each_queue_and_its_content_counts_once() {
    for seed in 0..40 {
        println!("seed {seed}");
        let mut real = Twins::new();
        let mut model = Model::default();
        let mut random = Random::new(seed);

        for step in 0..300 {
            if step == 8 * seed {
                real.apply(&Command::RaiseLevel {
                    level: legacy::LEVEL_15,
                })
                .unwrap();
            }
            model.step(&mut real, &mut random);
            model
                .queues
                .iter()
                .for_each(|(queue, texts)| assert_eq!(real.texts(queue), *texts, "{queue}"));
            real.check_live_bytes();
        }

        real.seconds += 300;
        real.apply(&Command::Tick).unwrap();
        assert_eq!(real.partition.held_by_all().ids, 0);
    }
}

#[test]
fn a_topic_counts_as_a_queue_and_a_publish_beyond_a_quota_is_refused_whole() {
    let mut real = Twins::with_topic();
    let quotas = Quotas {
        queues_max: Some(3),
        messages_max: Some(3),
        ..Quotas::default()
    };
    let managed = OperatorChange::CreateTenant {
        tenant: TenantId::DEV,
        name: "dev".into(),
    };
    real.apply(&Command::Operate(Box::new(managed))).unwrap();
    real.apply(&Command::Operate(Box::new(OperatorChange::SetQuotas {
        tenant: TenantId::DEV,
        quotas,
    })))
    .unwrap();

    let too_many = Err(QueueError::QuotaExceeded(Quota::Queues));
    assert_eq!(real.change("u", creation()), too_many);
    assert_eq!(
        real.subscribe(
            "t",
            Subscription {
                owns_queue: true,
                ..Subscription::default()
            },
            None
        ),
        too_many
    );

    let first = PublishEntry {
        deduplication: Some([1; 16]),
        ..message("first", 2)
    };
    let command = Command::Publish(Box::new(Publish {
        key: topic("t"),
        revision: None,
        messages: vec![first],
        denied: DeniedQueues::default(),
    }));

    let mut expected = real.partition.held_by_all();
    expected += real.partition.addition(&command).unwrap().1;
    real.apply(&command).unwrap();
    real.apply(&command).expect("a repetition adds nothing");
    assert_eq!(
        real.publish("t", None, vec![message("second", 2)]),
        Err(QueueError::QuotaExceeded(Quota::Messages))
    );
    assert_eq!(real.partition.held_by_all(), expected);
}

#[test]
fn each_queue_gets_a_job_of_its_own_and_a_conflict_refuses_all() {
    let mut real = Twins::with_topic();
    let job = |digest, queues| {
        let mut job = job_entry(1).job.unwrap();
        job.spec.digest = [digest; 8];
        vec![PublishEntry {
            job: Some(job),
            ..message("work", queues)
        }]
    };

    real.publish("t", None, job(1, 1)).unwrap();
    assert_eq!(real.publish("t", None, job(2, 2)), Err(QueueError::JobConflict));
    assert_eq!(real.texts("b"), []);

    real.publish("t", None, job(1, 2)).unwrap();
    assert_eq!([real.texts("a").len(), real.texts("b").len()], [1, 1]);
    assert_eq!(real.partition.open_jobs(TenantId::DEV), 2);

    // A backfilled queue also gets its own job, unless the queue already has that job.
    for (number, queue, published_to) in [(3, "c", 2), (4, "d", 4)] {
        real.create_queue(queue);
        real.subscribe("t", subscription(queue), Some("a")).unwrap();
        real.publish("t", None, job(1, published_to)).unwrap();
        real.change(
            "t",
            TopicStep::Backfill {
                number,
                messages: vec![(types::Sequence(1), Slot(0))],
            },
        )
        .unwrap();
        assert_eq!(
            (real.texts(queue).len(), real.partition.open_jobs(TenantId::DEV)),
            (1, number.into())
        );
    }
}

#[test]
fn a_backfill_copies_each_older_message_once() {
    let mut real = Twins::with_topic();
    real.publish("t", None, vec![message("one", 2), message("two", 2)])
        .unwrap();

    real.create_queue("c");
    real.subscribe("t", subscription("c"), Some("a")).unwrap();
    real.publish("t", None, vec![message("later", 3)]).unwrap();

    let all: Vec<_> = real
        .messages("a")
        .iter()
        .map(|message| (message.sequence, message.slot))
        .collect();

    for messages in [&all[..1], &all, &all, &[], &all] {
        real.change(
            "t",
            TopicStep::Backfill {
                number: 3,
                messages: messages.into(),
            },
        )
        .unwrap();
        real.check_live_bytes();
        real.restart();
    }

    assert_eq!(
        real.texts("c"),
        ["later", "one", "two"].map(|text| (text.to_owned(), 3))
    );
    assert_eq!(
        real.partition.topic(&topic("t")).unwrap().subscriptions[&3].backfill,
        None
    );
}

#[test]
fn a_rejected_change_has_no_effect_and_deleting_a_webhook_deletes_its_queue() {
    let mut real = Twins::with_topic();
    let hook = |endpoint: String| Subscription {
        endpoint: endpoint.into(),
        owns_queue: true,
        ..Subscription::default()
    };

    let before = real.partition.held_by_all();
    let huge = hook("x".repeat(limits::TOPIC_TEXT_BYTES_MAX as usize));
    let tags = (0..=limits::TOPIC_TAGS_MAX)
        .map(|tag| (tag.to_string().into(), "".into()))
        .collect();

    for (step, error) in [
        (
            TopicStep::Subscribe {
                subscription: huge,
                backfill_from: None,
            },
            TopicError::TooLarge,
        ),
        (
            TopicStep::Tag {
                set: tags,
                remove: Vec::new(),
            },
            TopicError::TooManyTags,
        ),
        (
            TopicStep::Update {
                number: 1,
                subscription: subscription("a"),
            },
            TopicError::Changed,
        ),
        (
            TopicStep::Update {
                number: 9,
                subscription: subscription("a"),
            },
            TopicError::NoSuchSubscription,
        ),
        (
            TopicStep::SetAttribute {
                name: "a".into(),
                value: Some("b".into()),
                revision: Some(1),
            },
            TopicError::Changed,
        ),
    ] {
        assert_eq!(real.change("t", step), Err(error.into()));
        assert_eq!(real.partition.held_by_all(), before);
    }

    (1..=2).for_each(|number| real.subscribe("t", hook(number.to_string()), None).unwrap());
    real.change("t", TopicStep::Unsubscribe { number: 3 }).unwrap();
    assert_eq!(real.partition.queue_count(), 3);

    real.change("t", TopicStep::Delete).unwrap();
    assert_eq!(real.partition.queue_count(), 2);
}

fn published_content() -> Vec<u8> {
    let content = Content {
        message_id: MessageId::from_random([3; 16]),
        body_md5: [4; 16],
        sender: "sender",
        group: None,
        deduplication_id: None,
        trace_header: None,
        attributes: Vec::new(),
        body: "body",
    };

    let publication = Publication {
        topic_arn: "arn",
        seed: [5; 16],
        time: WallTime::from_millis(6),
        subject: Some("subject"),
        signature_version: 2,
        signature: &[7],
        certificate: "id",
    };

    let bytes = publication.encode(&content);
    assert_eq!(
        (Content::decode(&bytes), Publication::decode(&bytes)),
        (Ok(content), Ok(Some(publication)))
    );
    bytes
}

#[test]
fn entries_snapshots_and_replies_about_topics_keep_their_bytes() {
    let mut real = Twins::with_topic();
    let texts = Texts::from([("name".into(), "value".into())]);
    let mut full = PublishEntry {
        group: Some("g".into()),
        deduplication: Some([2; 16]),
        delay_seconds: Some(0),
        job: job_entry(1).job,
        ..message("body", 2)
    };
    full.contents[0].bytes = published_content().into();

    let Ok(Outcome::Published(results)) = real.publish("t", Some(3), vec![full]) else {
        panic!("refused")
    };

    real.create_queue("c");
    real.subscribe("t", subscription("c"), Some("a")).unwrap();

    let subscription = Subscription {
        revision: 2,
        is_pending: true,
        attributes: texts.clone(),
        secret: [1].into(),
        principal: "p".into(),
        address: "u".into(),
        dead_letter_queue: Some(key("d").name),
        ..subscription("a")
    };

    for step in [
        TopicStep::SetAttribute {
            name: "a".into(),
            value: Some("b".into()),
            revision: Some(4),
        },
        TopicStep::Tag {
            set: texts,
            remove: vec!["gone".into()],
        },
        TopicStep::Update {
            number: 1,
            subscription,
        },
        TopicStep::Unsubscribe { number: 2 },
        TopicStep::Backfill {
            number: 3,
            messages: vec![(types::Sequence(1), Slot(0))],
        },
        TopicStep::AddSigningKey {
            known: 0,
            key: [9].into(),
        },
    ] {
        real.change("t", step).unwrap();
    }

    let snapshot = real.snapshot();
    assert!((0..snapshot.len()).all(|cut| recover().snapshot(LogIndex(1), &mut &snapshot[..cut]).is_err()));

    real.restart();
    real.change("t", TopicStep::Delete).unwrap();

    let replies = [
        Reply::Published(results),
        Reply::Refused(TopicError::TooLarge.into()),
        received(&mut real),
    ]
    .map(|reply| {
        assert_eq!(decode_reply(&encode_reply(&reply)).as_ref(), Ok(&reply));
        encode_reply(&reply)
    });

    let written: String = real
        .log
        .iter()
        .chain([&snapshot])
        .chain(&replies)
        .map(|bytes| hex(bytes))
        .collect();
    assert_eq!(fixture("topics-1.txt", &written), written);
}

#[test]
fn a_publish_that_queues_refuse_and_the_count_of_deleted_subscriptions_keep_their_bytes() {
    let mut real = Twins::with_topic();
    real.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_15,
    })
    .unwrap();

    real.denied = DeniedQueues {
        queues: [1].into(),
        dead_letter_queues: [1, 2].into(),
    };

    let first = real.log.len();
    real.publish("t", None, vec![message("body", 2)]).unwrap();
    assert_eq!([real.texts("a").len(), real.texts("b").len()], [0, 1]);

    real.change("t", TopicStep::Unsubscribe { number: 1 }).unwrap();
    let snapshot = real.snapshot();
    let written: String = real.log[first..]
        .iter()
        .chain([&snapshot])
        .map(|bytes| hex(bytes))
        .collect();
    assert_eq!(fixture("topics-denied-1.txt", &written), written);
}

#[test]
fn the_totals_of_a_topic_keep_their_bytes_between_nodes() {
    let fates = [
        DeliveryResult::Delivered,
        DeliveryResult::Filtered,
        DeliveryResult::DeadLettered(Obstacle::QueueMissing),
        DeliveryResult::DeadLettered(Obstacle::Denied),
        DeliveryResult::Dropped(Obstacle::QueueType),
        DeliveryResult::Dropped(Obstacle::NeedsEnvelope),
        DeliveryResult::GivenUp { is_dead_letter: true },
    ];

    let request = Request::Read(ReadRequest::TopicTotals { key: topic("t") });
    let reply = Reply::TopicTotals(Box::new(TopicTotals {
        since: WallTime::from_millis(1_000),
        published: 28,
        subscriptions: [(3, fates.into_iter().zip(1..).collect::<Vec<_>>())].into(),
    }));

    let asked = encode_request(&request);
    let answered = encode_reply(&reply);
    assert_eq!(
        (decode_request(&asked), decode_reply(&answered)),
        (Ok(request), Ok(reply))
    );

    let written = hex(&asked) + &hex(&answered);
    assert_eq!(fixture("forward-1-topic-totals.txt", &written), written);
}

fn received(real: &mut Twins) -> Reply {
    let receive = Command::Receive {
        queue: types::QueueId(1),
        max: 1,
        visibility_timeout_seconds: None,
        is_long_poll: false,
        attempt: None,
        name: 0,
        worker: None,
    };

    let Ok(Outcome::Received(mut deliveries)) = real.apply(&receive) else {
        panic!("refused")
    };
    Reply::Received(vec![TakenMessage {
        delivery: deliveries.remove(0),
        content: HeldContent::Memory([1].into()),
        file: None,
    }])
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n"
}
