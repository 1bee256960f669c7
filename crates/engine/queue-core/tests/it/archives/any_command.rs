//! Arbitrary commands about archives, for the test of totality.

use queue_core::{
    ArchiveStep, Audience, Command, Partition, PublishEntry, ReplayBatch, ReplayMode, ReplayRequest,
    Subscription, TopicStep,
};
use queue_model::rng::Rng;
use types::{Sequence, TopicKey, WallTime};

use super::{change_of, configure, content, creation, publish_of, request, subscription};
use crate::host::account;

/// Returns a command about a topic. Most commands fit the state, so that replays get under way.
pub(crate) fn archive_command(rng: &mut Rng, partition: &Partition) -> Command {
    let key = TopicKey {
        tenant: account(1),
        name: rng.weighted(&[(1, "news"), (4, "news.fifo")]).parse().unwrap(),
    };
    let Some(topic) = partition.topic(&key) else {
        return change_of(&key, creation());
    };
    if topic.archive.is_none() && rng.percent(80) {
        return change_of(&key, configure(Some(3_600)));
    }

    let known: Vec<u32> = topic.subscriptions.keys().copied().collect();
    let number = if known.is_empty() || rng.percent(10) {
        rng.pick(&[0, 1, u32::MAX])
    } else {
        rng.pick(&known)
    };

    let step = match rng.below(40) {
        0..14 => return publish_of(&key, any_message(rng, known)),
        14..24 => TopicStep::Archive(ArchiveStep::Advance(any_batch(rng, partition, &key, number))),
        24..28 => TopicStep::Archive(ArchiveStep::Replay {
            number,
            request: any_request(rng),
        }),
        28..33 => TopicStep::SubscribeAndReplay {
            subscription: any_subscription(rng),
            request: Box::new(any_request(rng)),
        },
        33 => TopicStep::Archive(ArchiveStep::Cancel {
            number,
            id: any_request(rng).id,
        }),
        34 => TopicStep::Archive(ArchiveStep::Trim {
            messages: rng.pick(&[0, 1, u32::MAX]),
        }),
        35 | 36 => configure(rng.pick(&[None, Some(0), Some(u32::MAX)])),
        37 => TopicStep::Unsubscribe { number },
        38 => TopicStep::Update {
            number,
            subscription: Subscription {
                revision: topic.subscriptions.get(&number).map_or(0, |one| one.revision),
                ..any_subscription(rng)
            },
        },
        _ => TopicStep::Delete,
    };
    change_of(&key, step)
}

fn any_message(rng: &mut Rng, mut numbers: Vec<u32>) -> PublishEntry {
    let everyone = Audience::default().as_number();
    numbers.push(rng.weighted(&[(8, everyone), (1, everyone + 1), (1, u32::MAX)]));

    PublishEntry {
        group: rng
            .pick(&[None, Some(""), Some("a"), Some("a"), Some("b")])
            .map(Into::into),
        needs_envelope: rng.percent(20),
        contents: vec![content(0, numbers); rng.weighted(&[(1, 0), (8, 1), (1, 2)])],
        ..PublishEntry::default()
    }
}

fn any_subscription(rng: &mut Rng) -> Subscription {
    let queues = ["plain", "work", "plain.fifo", "plain.fifo", "missing"];

    Subscription {
        owns_queue: rng.percent(10),
        is_raw: rng.percent(50),
        is_pending: rng.percent(5),
        dead_letter_queue: rng.percent(50).then(|| rng.pick(&queues).parse().unwrap()),
        ..subscription(rng.pick(&queues))
    }
}

fn any_request(rng: &mut Rng) -> ReplayRequest {
    let times = [None, None, None, Some(0), Some(2), Some(u64::MAX)];

    ReplayRequest {
        from: rng.pick(&times).map(WallTime::from_millis),
        to: rng.pick(&times).map(WallTime::from_millis),
        mode: if rng.percent(50) {
            ReplayMode::Pause
        } else {
            ReplayMode::Continue
        },
        ..request(rng.pick(&[0, 1, 2]))
    }
}

fn any_batch(rng: &mut Rng, partition: &Partition, key: &TopicKey, number: u32) -> ReplayBatch {
    let archive = partition.archive_view(key, WallTime::default());
    let replay = archive.and_then(|mut archive| archive.replays.remove(&number));
    let (id, from) = replay.map_or((request(0).id, Sequence(0)), |view| {
        (view.replay.request.id, view.replay.next)
    });

    ReplayBatch {
        number,
        id,
        from,
        until: Sequence(rng.pick(&[0, from.0 + 1, u64::MAX, u64::MAX])),
        filtered: (0..rng.below(3)).map(|_| Sequence(rng.below(8))).collect(),
        is_denied: rng.percent(10),
        is_dead_letter_denied: rng.percent(20),
    }
}
