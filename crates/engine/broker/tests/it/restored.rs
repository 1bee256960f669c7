//! Restoring a running broker's state into a data directory. The directory is either complete, or no server starts on
//! it.

use std::sync::Arc;

use broker::{IncompleteState, Restoration, StateInspection, inspect, recover};
use journal::{JournalError, LocalJournal, LocalOptions};
use queue_core::PayloadId;
use simulator::{Fault, SimDisk};
use types::LogIndex;

use crate::requests::{entry, fifo_entry, key};
use crate::served::{Driver, Settings, TestBroker};

const MESSAGES: usize = 40;

/// A serialized state, and the message contents that the state references.
struct TakenState {
    index: LogIndex,
    state: Vec<u8>,
    contents: Vec<(PayloadId, Arc<[u8]>)>,
}

async fn taken(driver: Driver) -> TakenState {
    let settings = Settings {
        segment_bytes: 64 << 10,
        snapshot_log_bytes: 64 << 10,
        ..Settings::of(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    let fifo = key("q.fifo");
    served
        .broker
        .create_queue(fifo.clone(), Vec::new(), Vec::new())
        .await
        .unwrap();

    for number in 0..MESSAGES / 2 {
        let text = format!("{number} {}", "x".repeat(20_000));
        served.broker.enqueue(key("q"), vec![entry(&text)]).await.unwrap();
        let ordered = fifo_entry("group", &format!("{number}"));
        served.broker.enqueue(fifo.clone(), vec![ordered]).await.unwrap();
    }

    let frozen = served.broker.freeze().await.unwrap();
    // Later changes are not part of the frozen state, and remove nothing from that state.
    served.broker.delete_queue(key("q")).await.unwrap();
    served
        .broker
        .create_queue(key("later"), Vec::new(), Vec::new())
        .await
        .unwrap();

    let mut state = Vec::new();
    frozen.write_state(&mut state).unwrap();
    let contents = frozen.contents().map(|content| {
        let content = content.unwrap();
        let bytes = frozen.read(&content).unwrap();
        assert_eq!(
            (bytes.len(), crc32c::crc32c(&bytes)),
            (content.bytes as usize, content.crc)
        );
        (content.id, bytes)
    });

    TakenState {
        index: frozen.index(),
        state,
        contents: contents.collect(),
    }
}

fn restore(disk: &SimDisk, taken: &TakenState) -> Result<StateInspection, JournalError> {
    let disk = Arc::new(disk.clone());
    let lock = LocalJournal::lock_to_restore(&*disk)?;
    let state = IncompleteState::read(taken.index, &taken.state[..])?;
    let mut restoration = Restoration::begin(disk, lock, state, 100_000)?;
    for (id, content) in &taken.contents {
        restoration.content(*id, content)?;
    }
    restoration.finish("the backup")
}

async fn a_restored_directory_has_everything_of_one_moment(driver: Driver) {
    let taken = taken(driver).await;
    let disk = SimDisk::new(2);

    let found = restore(&disk, &taken).unwrap();
    assert!(found.is_whole());
    assert_eq!((found.queues, found.messages), (2, MESSAGES as u64));

    let found = inspect(Arc::new(disk.crash(3)), true).unwrap();
    assert!(found.is_whole(), "{found:?}");
    assert_eq!(found.state.unwrap().messages, MESSAGES as u64);

    // The log continues after the restored state, and survives a restart.
    let served = TestBroker::start(&disk.kill(), &Settings::of(driver));
    let description = served.broker.describe_queue(key("q")).await.unwrap();
    assert_eq!(description.counters.visible, MESSAGES as u64 / 2);

    served.broker.enqueue(key("q"), vec![entry("new")]).await.unwrap();
    let disk = served.stop().kill();
    let served = TestBroker::start(&disk, &Settings::of(driver));
    let description = served.broker.describe_queue(key("q")).await.unwrap();
    assert_eq!(description.counters.visible, MESSAGES as u64 / 2 + 1);
}

by_both_drivers! {
    a_restored_directory_has_everything_of_one_moment,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_server_starts_on_a_part_of_a_backup() {
    let taken = taken(Driver::CommitThread).await;
    let start = |disk: SimDisk| {
        let mut recovered = recover();
        let opened = LocalJournal::open(Arc::new(disk), LocalOptions::default(), &mut recovered);
        opened.map(|_| recovered.index)
    };

    let mut refused = 0;
    for halt in 1.. {
        let disk = SimDisk::new(halt);
        disk.arm(Fault::Halt {
            at: halt,
            bytes: 50 * halt as usize,
        });
        if restore(&disk, &taken).is_ok() {
            break;
        }

        let disk = match halt % 3 {
            0 => disk.kill(),
            _ => disk.crash(halt),
        };
        let names = disk.names();

        match start(disk) {
            Ok(LogIndex(0)) => {
                assert!(
                    names.is_empty(),
                    "halted at {halt}: a server starts with nothing: {names:?}"
                );
            }
            Ok(index) => assert_eq!(index, taken.index, "halted at {halt}"),
            Err(_) => refused += 1,
        }
    }
    assert!(refused > 10, "{refused}");

    let mut short = taken;
    short.contents.pop();
    let disk = SimDisk::new(1);
    assert!(restore(&disk, &short).is_err(), "a content is missing");
    assert!(start(disk.kill()).is_err());
}
