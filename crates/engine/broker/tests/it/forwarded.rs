//! The encoding of forwarded requests and replies: values round-trip, arbitrary bytes are harmless, and the format is
//! stable.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use admission::Resource;
use broker::{
    HeldContent, QueueDescription, QueuePage, ReadRequest, Receive, Reply, Request, TakenMessage, WaiterId,
    decode_reply, decode_request, encode_reply, encode_request,
};
use job_core::{EventRefusal, Word};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample;
use queue_core::attributes::{DeduplicationScope, FifoThroughputLimit};
use queue_core::{
    AttributeChange, AttributeName, Claim, Command, Counters, Deduplication, Delivery, EnqueueEntry,
    EnqueuedMessage, Handle, JobAnswer, JobCall, JobChange, PayloadId, QueueAttributes, QueueError,
    RedrivePolicy, WorkerReport,
};
use types::{
    LeaseToken, LogIndex, MessageId, QueueId, QueueKey, QueueName, Sequence, Slot, TenantId, WallTime,
};

use crate::jobs::{job, summary};
use crate::node::Node;
use crate::requests::{create, create_source, key};

fn text() -> impl Strategy<Value = Box<str>> {
    "[a-zA-Z0-9äß ]{0,20}".prop_map(Into::into)
}

fn name() -> impl Strategy<Value = QueueName> {
    "[a-zA-Z0-9_-]{1,75}(\\.fifo)?".prop_map(|name| name.parse().unwrap())
}

fn tenant() -> impl Strategy<Value = TenantId> {
    "[0-9]{12}".prop_map(|digits| digits.parse().unwrap())
}

fn queue_key() -> impl Strategy<Value = QueueKey> {
    (tenant(), name()).prop_map(|(tenant, name)| QueueKey { tenant, name })
}

fn message_id() -> impl Strategy<Value = MessageId> {
    any::<[u8; 16]>().prop_map(MessageId::from_bytes)
}

fn handle() -> impl Strategy<Value = Handle> {
    any::<(u64, u32, u64, u64)>().prop_map(|(queue, slot, sequence, token)| Handle {
        queue: QueueId(queue),
        slot: Slot(slot),
        sequence: Sequence(sequence),
        token: LeaseToken(token),
    })
}

fn duration() -> impl Strategy<Value = Duration> {
    (any::<u64>(), 0..1_000_000_000_u32).prop_map(|(seconds, nanos)| Duration::new(seconds, nanos))
}

fn tags() -> impl Strategy<Value = Vec<(Box<str>, Box<str>)>> {
    vec((text(), text()), 0..4)
}

fn change() -> impl Strategy<Value = AttributeChange> {
    prop_oneof![
        any::<u32>().prop_map(AttributeChange::VisibilityTimeout),
        any::<u32>().prop_map(AttributeChange::KmsDataKeyReusePeriodSeconds),
        option::of(text()).prop_map(AttributeChange::Policy),
        option::of((queue_key(), any::<u32>())).prop_map(|policy| {
            AttributeChange::RedrivePolicy(policy.map(|(dead_letter_queue, max_receive_count)| {
                RedrivePolicy {
                    dead_letter_queue,
                    max_receive_count,
                }
            }))
        }),
        any::<bool>().prop_map(AttributeChange::ContentBasedDeduplication),
        Just(AttributeChange::DeduplicationScope(
            DeduplicationScope::MessageGroup
        )),
        Just(AttributeChange::FifoThroughputLimit(
            FifoThroughputLimit::PerQueue
        )),
        (option::of(text()), option::of(text()))
            .prop_map(|(from, to)| AttributeChange::PolicyFrom { from, to }),
    ]
}

fn content() -> impl Strategy<Value = Arc<[u8]>> {
    vec(any::<u8>(), 0..200).prop_map(Into::into)
}

fn entry() -> impl Strategy<Value = EnqueueEntry> {
    let deduplication = prop_oneof![
        text().prop_map(Deduplication::Id),
        any::<[u8; 32]>().prop_map(Deduplication::BodyHash)
    ];
    (
        message_id(),
        content(),
        any::<u32>(),
        any::<Option<u32>>(),
        option::of(text()),
        option::of(deduplication),
    )
        .prop_map(
            |(message_id, content, size_bytes, delay_seconds, group, deduplication)| EnqueueEntry {
                message_id,
                content,
                size_bytes,
                delay_seconds,
                group,
                deduplication,
                job: None,
            },
        )
}

fn receive() -> impl Strategy<Value = Receive> {
    (
        queue_key(),
        any::<u32>(),
        any::<Option<u32>>(),
        option::of(duration()),
        any::<Option<[u8; 16]>>(),
        prop_oneof![Just(WaiterId::NONE), any::<u64>().prop_map(WaiterId)],
    )
        .prop_map(
            |(key, max, visibility_timeout_seconds, wait, attempt, sent_as)| Receive {
                waiter: WaiterId::NONE,
                sent_as,
                key,
                others: Box::default(),
                max,
                visibility_timeout_seconds,
                wait,
                attempt,
                worker: None,
            },
        )
}

fn handles() -> impl Strategy<Value = Vec<Handle>> {
    vec(handle(), 0..5)
}

fn change_request() -> impl Strategy<Value = Request> {
    prop_oneof![
        (queue_key(), vec(change(), 0..5), tags())
            .prop_map(|(key, attributes, tags)| { Request::create_queue(key, attributes, tags) }),
        queue_key().prop_map(|key| Request::write(key, |queue| Command::DeleteQueue { queue })),
        (queue_key(), vec(change(), 0..5)).prop_map(|(key, attributes)| Request::write(key, |queue| {
            Command::SetQueueAttributes { queue, attributes }
        })),
        queue_key().prop_map(Request::purge_queue),
        (queue_key(), tags())
            .prop_map(|(key, tags)| Request::write(key, |queue| Command::TagQueue { queue, tags })),
        (queue_key(), vec(text(), 0..4))
            .prop_map(|(key, keys)| Request::write(key, |queue| Command::UntagQueue { queue, keys })),
        (
            queue_key(),
            message_id(),
            option::of(queue_key()),
            any::<Option<u32>>()
        )
            .prop_map(
                |(source, task, destination, rate)| Request::write(source, |source| Command::StartMoveTask {
                    source,
                    task,
                    destination,
                    rate
                })
            ),
        (queue_key(), message_id()).prop_map(|(source, task)| Request::write(source, |source| {
            Command::CancelMoveTask { source, task }
        })),
        duration().prop_map(|by| Request::AdvanceClock { by }),
        Just(Request::Read(ReadRequest::LastEntry)),
    ]
}

fn message_request() -> impl Strategy<Value = Request> {
    prop_oneof![
        (queue_key(), vec(entry(), 0..5))
            .prop_map(|(key, entries)| Request::write(key, |queue| Command::Enqueue { queue, entries })),
        receive().prop_map(Request::Receive),
        any::<u64>().prop_map(|waiter| Request::Undelivered {
            waiter: WaiterId(waiter)
        }),
        Just(Request::Behind),
        any::<u64>().prop_map(|bytes| Request::MemoryLeft { bytes }),
        vec(any::<u64>().prop_map(WaiterId), 0..5).prop_map(|waiters| Request::Delivered { waiters }),
        (queue_key(), handles())
            .prop_map(|(key, handles)| Request::write(key, |queue| Command::Delete { queue, handles })),
        (queue_key(), vec((handle(), any::<u32>()), 0..5))
            .prop_map(
                |(key, entries)| Request::write(key, |queue| Command::ChangeVisibility { queue, entries })
            ),
        (any::<u64>().prop_map(QueueId), handles())
            .prop_map(|(queue, handles)| Request::Release(Command::GiveBack { queue, handles })),
        (any::<u64>().prop_map(QueueId), handles())
            .prop_map(|(queue, handles)| Request::Release(Command::Withhold { queue, handles })),
    ]
}

fn read_request() -> impl Strategy<Value = Request> {
    prop_oneof![
        queue_key().prop_map(|key| Request::Read(ReadRequest::FindQueue { key })),
        queue_key().prop_map(|key| Request::Read(ReadRequest::DescribeQueue { key })),
        (tenant(), text(), option::of(name()), any::<usize>()).prop_map(|(tenant, prefix, after, max)| {
            Request::Read(ReadRequest::ListQueues {
                tenant,
                prefix: prefix.into(),
                after,
                max,
            })
        }),
        (queue_key(), any::<usize>())
            .prop_map(|(source, max)| Request::Read(ReadRequest::ListMoveTasks { source, max })),
        (queue_key(), option::of(name()), any::<usize>()).prop_map(|(key, after, max)| Request::Read(
            ReadRequest::ListDeadLetterSources { key, after, max }
        )),
    ]
}

fn refusal() -> impl Strategy<Value = QueueError> {
    prop_oneof![
        any::<u32>().prop_map(|max_bytes| QueueError::MessageTooLong { max_bytes }),
        any::<u32>().prop_map(|max_seconds| QueueError::VisibilityTooLong { max_seconds }),
        proptest::sample::select(refusals()),
    ]
}

/// Returns an example of each error.
fn refusals() -> Vec<QueueError> {
    vec![
        QueueError::NoSuchQueue,
        QueueError::QueueDeletedRecently,
        QueueError::AttributeDiffers(AttributeName::FifoThroughputLimit),
        QueueError::PurgeInProgress,
        QueueError::MessageTooLong { max_bytes: 1_024 },
        QueueError::MissingDeduplicationId,
        QueueError::WrongQueueType,
        QueueError::ForeignReceipt,
        QueueError::ReceiptExpired,
        QueueError::VisibilityNotChangeable,
        QueueError::VisibilityTooLong { max_seconds: 43_200 },
        QueueError::AttemptChanged,
        QueueError::NotADeadLetterQueue,
        QueueError::NoSuchDestination,
        QueueError::WrongDestinationType,
        QueueError::TaskRunning,
        QueueError::NoSuchTask,
        QueueError::PolicyChanged,
        QueueError::OverLimit,
    ]
}

fn enqueued() -> impl Strategy<Value = EnqueuedMessage> {
    (message_id(), any::<u64>(), any::<Option<u32>>()).prop_map(|(message_id, sequence, slot)| {
        EnqueuedMessage {
            message_id,
            sequence: Sequence(sequence),
            slot: slot.map(Slot),
        }
    })
}

fn taken() -> impl Strategy<Value = TakenMessage> {
    (
        (handle(), any::<u32>(), any::<u64>(), any::<u64>()),
        (option::of(queue_key()), any::<u64>(), any::<u32>(), any::<u32>()),
        option::of(message_id()),
        content(),
    )
        .prop_map(|(first, second, message_id, content)| {
            let (handle, receive_count, sent, first_received) = first;
            let (dead_letter_source, index, ordinal, content_bytes) = second;
            TakenMessage {
                delivery: Delivery {
                    attempts: 1,
                    handle,
                    receive_count,
                    sent: WallTime::from_millis(sent),
                    first_received: WallTime::from_millis(first_received),
                    dead_letter_source,
                    payload: PayloadId {
                        index: LogIndex(index),
                        ordinal,
                    },
                    content_bytes,
                    message_id,
                    via: queue_core::SourceSubscription::DIRECT,
                    claim: None,
                },
                content: HeldContent::Memory(content),
                file: None,
            }
        })
}

fn description() -> impl Strategy<Value = QueueDescription> {
    (any::<[u64; 5]>(), tags(), any::<bool>(), option::of(text())).prop_map(
        |(numbers, tags, is_fifo, policy)| QueueDescription {
            attributes: QueueAttributes {
                policy,
                ..QueueAttributes::defaults(is_fifo)
            },
            tags,
            counters: Counters {
                visible: numbers[0],
                delayed: numbers[1],
                in_flight: numbers[2],
            },
            created: WallTime::from_millis(numbers[3]),
            modified: WallTime::from_millis(numbers[4]),
        },
    )
}

fn reply() -> impl Strategy<Value = Reply> {
    let enqueued = prop_oneof![enqueued().prop_map(Ok), refusal().prop_map(Err)];
    let result = prop_oneof![Just(Ok(())), refusal().prop_map(Err)];
    prop_oneof![
        Just(Reply::Done),
        vec(enqueued, 0..10).prop_map(Reply::Enqueued),
        vec(taken(), 0..10).prop_map(Reply::Received),
        (any::<u64>(), vec(taken(), 0..10)).prop_map(|(entry, taken)| Reply::ReceivedAfter {
            entry: LogIndex(entry),
            taken,
        }),
        vec(result, 0..10).prop_map(Reply::Entries),
        any::<u64>().prop_map(Reply::Moved),
        any::<u64>().prop_map(|index| Reply::LastEntry(LogIndex(index))),
        (vec(name(), 0..10), any::<bool>())
            .prop_map(|(names, has_more)| Reply::Page(QueuePage { names, has_more })),
        description().prop_map(|description| Reply::Description(Box::new(description))),
        refusal().prop_map(Reply::Refused),
        Just(Reply::Unknown),
        Just(Reply::NotTaken),
        Just(Reply::NoRoom),
        sample::select(vec![
            Resource::DeduplicationIds,
            Resource::LongPolls,
            Resource::InboxRequests,
            Resource::Contents,
            Resource::StateMemory
        ])
        .prop_map(Reply::Throttled),
        option::of(duration()).prop_map(|wait_left| Reply::NotLeader { wait_left }),
    ]
}

proptest! {
    #[test]
    fn requests_round_trip_and_truncation_is_rejected(
        request in prop_oneof![change_request(), message_request(), read_request()]
    ) {
        let bytes = encode_request(&request);
        prop_assert_eq!(decode_request(&bytes), Ok(request));
        for length in 0..bytes.len() {
            prop_assert!(decode_request(&bytes[..length]).is_err(), "cut at {}", length);
        }
        prop_assert!(decode_request(&[&bytes[..], &[0]].concat()).is_err());
    }

    #[test]
    fn replies_round_trip_and_truncation_is_rejected(reply in reply()) {
        let bytes = encode_reply(&reply);
        prop_assert_eq!(decode_reply(&bytes), Ok(reply));
        for length in 0..bytes.len() {
            prop_assert!(decode_reply(&bytes[..length]).is_err(), "cut at {}", length);
        }
        prop_assert!(decode_reply(&[&bytes[..], &[0]].concat()).is_err());
    }

    #[test]
    fn arbitrary_bytes_decode_to_a_value_or_an_error(kind in 0..24_u8, mut bytes in vec(any::<u8>(), 0..300)) {
        bytes.splice(0..0, [kind, 1]);

        // Any value that decodes must round-trip.
        if let Ok(request) = decode_request(&bytes) {
            prop_assert_eq!(decode_request(&encode_request(&request)), Ok(request));
        }
        if let Ok(reply) = decode_reply(&bytes) {
            prop_assert_eq!(decode_reply(&encode_reply(&reply)), Ok(reply));
        }
    }
}

#[test]
fn a_length_beyond_the_remaining_bytes_is_rejected() {
    for kind in 0..=u8::MAX {
        let bytes = [&[kind, 1][..], &[0xff; 60]].concat();
        assert!(decode_request(&bytes).is_err(), "{kind}");
        assert!(decode_reply(&bytes).is_err() || kind == 5, "{kind}");
    }
}

#[test]
fn node_local_requests_and_newer_versions_are_rejected() {
    let own = [
        Request::Internal(Command::AddSealKey { key: [1; 32] }),
        Request::Internal(Command::RaiseLevel { level: 1 }),
        Request::EndPolls,
        Request::Cancel { waiter: WaiterId(1) },
    ];
    for request in own {
        assert!(decode_request(&encode_request(&request)).is_err(), "{request:?}");
    }

    let mut bytes = encode_request(&Request::Read(ReadRequest::FindQueue { key: key("q") }));
    bytes[1] = 2;
    assert!(decode_request(&bytes).is_err());

    let mut bytes = encode_reply(&Reply::Done);
    bytes[1] = 2;
    assert!(decode_reply(&bytes).is_err());
}

/// Returns a list of move tasks, which only an owner can construct.
fn tasks() -> Reply {
    let mut node = Node::with(&[create("dead", &[]), create_source("q", "dead")]);
    let source = key("dead");
    let started = node.ask(Request::write(source.clone(), |source| Command::StartMoveTask {
        source,
        task: MessageId::from_random([7; 16]),
        destination: Some(key("q")),
        rate: Some(10),
    }));
    assert_eq!(started, Reply::Done);
    let tasks = node.ask(Request::Read(ReadRequest::ListMoveTasks { source, max: 10 }));
    assert!(matches!(&tasks, Reply::Tasks(tasks) if tasks.len() == 1));
    tasks
}

#[test]
fn move_tasks_and_every_error_round_trip() {
    let refused = refusals().into_iter().map(Reply::Refused);
    for reply in refused.chain([tasks()]) {
        assert_eq!(decode_reply(&encode_reply(&reply)), Ok(reply));
    }
}

pub(crate) fn example_handle() -> Handle {
    Handle {
        queue: QueueId(3),
        slot: Slot(9),
        sequence: Sequence(77),
        token: LeaseToken(1 << 40),
    }
}

/// Returns one request of each kind, with the kind's name.
fn requests() -> Vec<(&'static str, Request)> {
    let q = key("q");
    let handles = vec![example_handle()];
    let receive = Receive {
        waiter: WaiterId::NONE,
        sent_as: WaiterId::NONE,
        key: q.clone(),
        others: Box::default(),
        max: 10,
        visibility_timeout_seconds: Some(60),
        wait: Some(Duration::from_millis(1_500)),
        attempt: Some([3; 16]),
        worker: None,
    };

    let waiter = WaiterId(7);
    let named = Receive {
        sent_as: waiter,
        ..receive.clone()
    };
    let claim = Receive {
        worker: Some(Word::known("worker-7").into()),
        ..named.clone()
    };

    let message = EnqueueEntry {
        message_id: MessageId::from_random([1; 16]),
        content: b"content"[..].into(),
        size_bytes: 7,
        delay_seconds: Some(5),
        group: Some("g".into()),
        deduplication: Some(Deduplication::Id("d".into())),
        job: None,
    };

    let tags: Vec<(Box<str>, Box<str>)> = vec![("k".into(), "v".into())];
    let attributes = vec![AttributeChange::VisibilityTimeout(30)];
    let task = MessageId::from_random([2; 16]);
    vec![
        (
            "create-queue",
            Request::create_queue(q.clone(), attributes.clone(), tags.clone()),
        ),
        (
            "delete-queue",
            Request::write(q.clone(), |queue| Command::DeleteQueue { queue }),
        ),
        (
            "set-queue-attributes",
            Request::write(q.clone(), |queue| Command::SetQueueAttributes {
                queue,
                attributes,
            }),
        ),
        ("purge-queue", Request::purge_queue(q.clone())),
        (
            "enqueue",
            Request::write(q.clone(), |queue| Command::Enqueue {
                queue,
                entries: vec![message],
            }),
        ),
        ("receive", Request::Receive(receive)),
        (
            "delete",
            Request::write(q.clone(), |queue| Command::Delete {
                queue,
                handles: handles.clone(),
            }),
        ),
        (
            "change-visibility",
            Request::write(q.clone(), |queue| Command::ChangeVisibility {
                queue,
                entries: vec![(example_handle(), 5)],
            }),
        ),
        (
            "tag-queue",
            Request::write(q.clone(), |queue| Command::TagQueue { queue, tags }),
        ),
        (
            "untag-queue",
            Request::write(q.clone(), |queue| Command::UntagQueue {
                queue,
                keys: vec!["k".into()],
            }),
        ),
        (
            "start-move-task",
            Request::write(q.clone(), |source| Command::StartMoveTask {
                source,
                task,
                destination: Some(key("r")),
                rate: Some(5),
            }),
        ),
        (
            "cancel-move-task",
            Request::write(q.clone(), |source| Command::CancelMoveTask { source, task }),
        ),
        (
            "give-back",
            Request::Release(Command::GiveBack {
                queue: QueueId(3),
                handles: handles.clone(),
            }),
        ),
        (
            "withhold",
            Request::Release(Command::Withhold {
                queue: QueueId(3),
                handles,
            }),
        ),
        (
            "find-queue",
            Request::Read(ReadRequest::FindQueue { key: q.clone() }),
        ),
        (
            "list-queues",
            Request::Read(ReadRequest::ListQueues {
                tenant: TenantId::DEV,
                prefix: "p".into(),
                after: Some(key("a").name),
                max: 100,
            }),
        ),
        (
            "describe-queue",
            Request::Read(ReadRequest::DescribeQueue { key: q.clone() }),
        ),
        (
            "list-move-tasks",
            Request::Read(ReadRequest::ListMoveTasks {
                source: q.clone(),
                max: 10,
            }),
        ),
        (
            "list-dead-letter-sources",
            Request::Read(ReadRequest::ListDeadLetterSources {
                key: q,
                after: None,
                max: 100,
            }),
        ),
        (
            "advance-clock",
            Request::AdvanceClock {
                by: Duration::from_nanos(1_000_000_001),
            },
        ),
        ("last-entry", Request::Read(ReadRequest::LastEntry)),
        ("settle", Request::Read(ReadRequest::Settle)),
        ("receive-named", Request::Receive(named)),
        ("undelivered", Request::Undelivered { waiter }),
        (
            "delivered",
            Request::Delivered {
                waiters: vec![waiter, WaiterId(8)],
            },
        ),
        ("claim", Request::Receive(claim)),
        ("behind", Request::Behind),
        ("memory-left", Request::MemoryLeft { bytes: 1 << 20 }),
        ("count-jobs", Request::Read(ReadRequest::Jobs { key: key("q") })),
        (
            "find-job",
            Request::Read(ReadRequest::Job {
                key: key("q"),
                id: "job-1".parse().unwrap(),
            }),
        ),
        (
            "job",
            Request::write(key("q"), |queue| Command::Job {
                queue,
                call: Box::new(JobCall {
                    id: "job-1".parse().unwrap(),
                    step: JobChange::Work(example_handle(), WorkerReport::snooze(7)),
                }),
            }),
        ),
    ]
}

/// Returns one reply of each kind, with the kind's name.
fn replies() -> Vec<(&'static str, Reply)> {
    let enqueued = EnqueuedMessage {
        message_id: MessageId::from_random([1; 16]),
        sequence: Sequence(5),
        slot: Some(Slot(6)),
    };
    let taken = TakenMessage {
        delivery: Delivery {
            handle: example_handle(),
            receive_count: 2,
            attempts: 1,
            sent: WallTime::from_millis(1_000),
            first_received: WallTime::from_millis(2_000),
            dead_letter_source: Some(key("from")),
            payload: PayloadId {
                index: LogIndex(8),
                ordinal: 1,
            },
            content_bytes: 7,
            message_id: Some(MessageId::from_random([4; 16])),
            via: queue_core::SourceSubscription::DIRECT,
            claim: None,
        },
        content: HeldContent::Memory(b"content"[..].into()),
        file: None,
    };

    let mut claimed = taken.clone();
    claimed.delivery.claim = Some(Box::new(Claim {
        job: Some(job()),
        lease_until: WallTime::from_millis(9_000),
        rank: 0,
    }));

    let answer = JobAnswer {
        job: Some(Box::new(job())),
        refused: Some(EventRefusal::LeaseLost),
        lease_until: Some(WallTime::from_millis(3_000)),
    };
    let page = QueuePage {
        names: vec![key("a").name, key("b.fifo").name],
        has_more: true,
    };
    let description = QueueDescription {
        attributes: QueueAttributes::defaults(true),
        tags: vec![("k".into(), "v".into())],
        counters: Counters {
            visible: 1,
            delayed: 2,
            in_flight: 3,
        },
        created: WallTime::from_millis(4),
        modified: WallTime::from_millis(5),
    };

    vec![
        ("done", Reply::Done),
        (
            "enqueued",
            Reply::Enqueued(vec![
                Ok(enqueued),
                Err(QueueError::MessageTooLong { max_bytes: 9 }),
            ]),
        ),
        ("received", Reply::Received(vec![taken.clone()])),
        (
            "entries",
            Reply::Entries(vec![Ok(()), Err(QueueError::ReceiptExpired)]),
        ),
        ("moved", Reply::Moved(12)),
        ("tasks", tasks()),
        ("page", Reply::Page(page)),
        ("description", Reply::Description(Box::new(description))),
        (
            "refused",
            Reply::Refused(QueueError::AttributeDiffers(AttributeName::Policy)),
        ),
        ("unknown", Reply::Unknown),
        ("not-taken", Reply::NotTaken),
        ("no-room", Reply::NoRoom),
        (
            "not-leader",
            Reply::NotLeader {
                wait_left: Some(Duration::from_millis(2_500)),
            },
        ),
        ("last-entry", Reply::LastEntry(LogIndex(9))),
        (
            "received-after",
            Reply::ReceivedAfter {
                entry: LogIndex(9),
                taken: vec![taken.clone()],
            },
        ),
        ("throttled", Reply::Throttled(Resource::DeduplicationIds)),
        (
            "claimed",
            Reply::ReceivedAfter {
                entry: LogIndex(9),
                taken: vec![claimed, taken],
            },
        ),
        ("job", Reply::Job(Box::new(answer))),
        (
            "submitted",
            Reply::Submitted(vec![broker::SubmitOutcome {
                result: Ok(enqueued),
                job: Some(job()),
            }]),
        ),
        ("jobs", Reply::Jobs(Box::new((LogIndex(8), summary())))),
    ]
}

#[test]
fn every_kind_keeps_its_bytes() {
    let requests = requests();
    let replies = replies();

    let line = |prefix: &str, name: &str, bytes: &[u8]| {
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{prefix} {name} {hex}\n")
    };

    let written: String = requests
        .iter()
        .map(|(name, request)| line("request", name, &encode_request(request)))
        .chain(
            replies
                .iter()
                .map(|(name, reply)| line("reply", name, &encode_reply(reply))),
        )
        .collect();
    assert_eq!(written, fixture("forward-1.txt", &written));

    for (name, request) in requests {
        assert_eq!(decode_request(&encode_request(&request)), Ok(request), "{name}");
    }
    for (name, reply) in replies {
        assert_eq!(decode_reply(&encode_reply(&reply)), Ok(reply), "{name}");
    }
}

/// Reads a fixture. With `UPDATE_FIXTURES=1`, writes a missing fixture first.
pub(crate) fn fixture(name: &str, written: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/fixtures")
        .join(name);
    if !path.exists() && std::env::var_os("UPDATE_FIXTURES").is_some() {
        fs::write(&path, written).unwrap();
    }
    fs::read_to_string(&path).unwrap()
}
