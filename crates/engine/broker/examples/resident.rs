//! Measures the resident memory that a waiting message uses, in the state and in the content store.
//!
//! `cargo run -p broker --example resident [MESSAGES]` sends messages of 100 bytes into a partition, as the owner does,
//! and prints how much the process grew. The buffers of the journal and the server are not included.

use std::sync::Arc;
use std::time::Duration;

use broker::{ClockSample, Input, Limits, Owner, Request, Turn, recover};
use journal::LogLocation;
use queue_core::{Command, Content, EnqueueEntry};
use types::{LogIndex, MessageId, QueueKey, TenantId, WallTime};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const BODY_BYTES: usize = 100;
const BATCH: u64 = 64;
const NOW: ClockSample = ClockSample {
    monotonic: Duration::ZERO,
    wall: WallTime::from_millis(1_700_000_000_000),
};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let messages: u64 = std::env::args()
        .nth(1)
        .map_or(Ok(1_000_000), |text| text.parse())?;
    let content: Arc<[u8]> = content().into();
    println!(
        "{messages} waiting messages of {BODY_BYTES} bytes, {} as stored",
        content.len()
    );

    // In the first run all messages share one content, so only the state and the column of contents grow.
    let (shared, _kept) = fill(messages, || content.clone())?;
    let (own, _kept_too) = fill(messages, || content.to_vec().into())?;

    println!("state and column: {shared} bytes a message");
    println!("content: {} bytes a message", own - shared);
    println!("together: {own} bytes a message");
    Ok(())
}

/// Fills a queue. Returns the growth of the process in bytes per message, and the owner that holds the messages.
fn fill(
    messages: u64,
    mut content: impl FnMut() -> Arc<[u8]>,
) -> Result<(u64, Owner<()>), Box<dyn std::error::Error>> {
    let before = resident()?;

    let mut raise = Vec::new();
    let mut encoder = queue_core::EntryEncoder::begin(&mut raise, types::Timestamp::ZERO, NOW.wall);
    encoder.push(&queue_core::Command::RaiseLevel { level: broker::LEVEL });
    encoder.finish();
    let mut recovered = recover();
    recovered
        .apply(LogIndex(0), &raise, None)
        .map_err(|error| error.to_string())?;

    let mut owner = Owner::new(recovered, Limits::RELAXED, NOW);
    let key = QueueKey {
        tenant: TenantId::DEV,
        name: "q".parse()?,
    };
    let create = Request::create_queue(key.clone(), Vec::new(), Vec::new());

    let mut entry = Vec::new();
    let mut turn = Turn::default();
    let mut index = LogIndex(0);
    let mut play = |requests: &mut dyn Iterator<Item = Request>| {
        let mut inputs: Vec<_> = requests.map(|request| Input { request, reply: None }).collect();
        if owner.step(NOW, &mut inputs, &mut entry, &mut turn) {
            index = index.next();
            // Any position will do: only the memory that is kept for the entry is measured.
            let place = LogLocation {
                segment: 1,
                offset: 4096,
            };
            owner.commit(index, Some(place), NOW, &mut turn);
        }
    };

    play(&mut std::iter::once(create));
    for _ in 0..messages.div_ceil(BATCH) {
        play(&mut (0..BATCH).map(|_| send(&key, content())));
    }

    let grown = resident()?.saturating_sub(before);
    Ok((grown / messages, owner))
}

fn send(key: &QueueKey, content: Arc<[u8]>) -> Request {
    let entry = EnqueueEntry {
        message_id: MessageId::from_random([7; 16]),
        content,
        size_bytes: 100,
        delay_seconds: None,
        group: None,
        deduplication: None,
        job: None,
    };
    Request::write(key.clone(), |queue| Command::Enqueue {
        queue,
        entries: vec![entry],
    })
}

/// Returns a message as the SQS API stores it.
fn content() -> Vec<u8> {
    let body = "x".repeat(BODY_BYTES);
    let content = Content {
        message_id: MessageId::from_random([7; 16]),
        body_md5: [9; 16],
        sender: "000000000000",
        group: None,
        deduplication_id: None,
        trace_header: None,
        attributes: Vec::new(),
        body: &body,
    };
    content.encode()
}

fn resident() -> Result<u64, Box<dyn std::error::Error>> {
    let process = std::process::id().to_string();
    let ps = std::process::Command::new("ps")
        .args(["-o", "rss=", "-p", &process])
        .output()?;
    let kilobytes: u64 = String::from_utf8(ps.stdout)?.trim().parse()?;
    Ok(kilobytes * 1_024)
}
