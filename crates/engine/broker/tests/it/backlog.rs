//! A standing backlog: maintenance writes little while the disk has spare capacity, and frees space when the disk runs
//! short.

use std::collections::VecDeque;
use std::time::Duration;

use crate::requests::{entry, key};
use crate::served::{Driver, Settings, TestBroker, until};
use crate::store::{consume, small};

const DEPTH: usize = 3_000;
const RESERVE_BYTES: u64 = 1 << 20;
const PLENTY_BYTES: u64 = 1 << 30;

struct Backlog {
    served: TestBroker,
    settings: Settings,
    waiting: VecDeque<String>,
    sent: usize,
}

impl Backlog {
    /// Creates a backlog. The bodies are short, so that commands fill most of each segment.
    async fn on_a_disk_of(capacity: Option<u64>) -> Self {
        let settings = Settings {
            reserve_bytes: Some(RESERVE_BYTES),
            ..small(Driver::CommitThread)
        };
        let served = TestBroker::with_queue(&settings).await;
        served.disk.set_capacity(capacity);

        let mut backlog = Self {
            served,
            settings,
            waiting: VecDeque::new(),
            sent: 0,
        };
        while backlog.sent < DEPTH {
            backlog.send_ten().await;
        }
        backlog
    }

    async fn send_ten(&mut self) {
        let texts: Vec<_> = (self.sent..self.sent + 10).map(|n| n.to_string()).collect();
        let entries = texts.iter().map(|text| entry(text)).collect();
        let queue = key("q");
        self.served.broker.enqueue(queue, entries).await.unwrap();

        self.waiting.extend(texts);
        self.sent += 10;
        self.served.clock.advance(Duration::from_millis(20));
    }

    async fn consume_ten(&mut self) {
        let expected: Vec<_> = self.waiting.drain(..10).collect();
        assert_eq!(consume(&self.served, "q", 10).await, expected);
    }

    /// Replaces every message of the backlog `times` times.
    async fn turn_over(&mut self, times: usize) {
        for _ in 0..times * DEPTH / 10 {
            self.send_ten().await;
            self.consume_ten().await;
        }
    }

    /// Returns the bytes in use, without the part of the reserve that is allocated in advance.
    fn bytes_used(&self) -> u64 {
        let disk = &self.served.disk;
        let allocated = journal::Disk::open(disk, "reserve").and_then(|file| file.len());
        disk.bytes_used().saturating_sub(allocated.unwrap_or(0))
    }

    async fn until_it_takes_at_most(&self, bytes: u64) {
        until("space is freed", || {
            self.served.clock.advance(Duration::from_millis(100));
            self.bytes_used() <= bytes
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_that_is_being_consumed_is_not_copied_and_survives_a_power_cut() {
    let mut without_slack = Backlog::on_a_disk_of(None).await;
    without_slack.turn_over(2).await;

    until("a copy", || {
        without_slack.served.clock.advance(Duration::from_millis(100));
        without_slack.served.counts.now().copied_bytes > 0
    })
    .await;
    without_slack.served.stop();

    let mut backlog = Backlog::on_a_disk_of(Some(PLENTY_BYTES)).await;
    backlog.turn_over(8).await;
    let counted = backlog.served.counts.now();
    assert!(counted.snapshots > 0);
    assert_eq!(counted.copied_bytes, 0);

    let cut = backlog.served.disk.fork().crash(5);
    std::mem::replace(&mut backlog.served, TestBroker::start(&cut, &backlog.settings)).stop();
    while !backlog.waiting.is_empty() {
        backlog.consume_ten().await;
    }
    assert!(consume(&backlog.served, "q", 10).await.is_empty());
    backlog.served.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drained_backlog_gives_its_space_back() {
    let mut backlog = Backlog::on_a_disk_of(Some(PLENTY_BYTES)).await;
    backlog.turn_over(4).await;

    while !backlog.waiting.is_empty() {
        backlog.consume_ten().await;
    }

    let Settings {
        segment_bytes,
        snapshot_log_bytes,
        ..
    } = backlog.settings;

    // Empty slots stay in the snapshot, and the log may grow to four times the snapshot's length.
    let snapshot_bytes = DEPTH as u64 * 24;
    backlog
        .until_it_takes_at_most(5 * snapshot_bytes + snapshot_log_bytes + 6 * segment_bytes)
        .await;
    backlog.served.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slack_is_given_back_when_something_else_fills_the_disk() {
    let mut backlog = Backlog::on_a_disk_of(Some(PLENTY_BYTES)).await;

    let mut peak_bytes = 0;
    for _ in 0..8 {
        backlog.turn_over(1).await;
        peak_bytes = peak_bytes.max(backlog.bytes_used());
    }

    backlog
        .served
        .disk
        .set_capacity(Some(peak_bytes + 2 * RESERVE_BYTES));
    backlog.turn_over(1).await;
    backlog.until_it_takes_at_most(peak_bytes * 2 / 3).await;
    backlog.served.stop();
}
