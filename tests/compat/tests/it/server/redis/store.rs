//! The driver on real servers: it keeps the journal's contract, and its scripts do what the in-memory fake does.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Flavor, Redis, eventually, in_parallel};
use journal::conformance::{self, Driver};
use journal::{Journal, JournalError, LogLocation, Replay};
use journal_redis::StoreError::{Fenced, Length};
use journal_redis::fake::FakeRedis;
use journal_redis::{
    Append, Connect, Connector, Endpoint, Fence, Head, Identity, Key, LeaseOwner, Links, Marks, Options,
    OsMachine, Purpose, RedisLog, Safeguard, Store, StoreError,
};
use types::{LogIndex, Term};

use super::relay::relay;

const TTL: Duration = Duration::from_secs(600);
const FIRST: Fence = Fence {
    term: Term(1),
    nonce: u64::MAX,
};
const SAME_TERM: Fence = Fence { nonce: 7, ..FIRST };
const SECOND: Fence = Fence {
    term: Term(2),
    ..FIRST
};
const PIECES: [Key; 2] = [Key::Piece(u64::MAX, 0), Key::Piece(u64::MAX, 1)];
const RECORD: &[u8; 20] = b"\0\xff\r\n0123456789abcde\x80";

fn connector(address: SocketAddr, prefix: &str) -> Result<Arc<Connector>> {
    Ok(Connector::start(Endpoint {
        hosts: vec![address.to_string()],
        prefix: prefix.to_owned(),
        timeout: LIMIT,
        ..Endpoint::default()
    })?)
}

struct Log(Arc<Connector>);

impl Log {
    /// Creates the head beforehand. An instance would first wait for a part of its lease, which is too long here.
    fn create(redis: &Redis, prefix: &str) -> Result<Self> {
        let connector = connector(redis.address(), prefix)?;
        connector.connect()?.demand(&identity(1), 1, LogIndex(0))?;
        Ok(Self(connector))
    }
}

impl Driver for Log {
    fn open(&mut self, replay: &mut dyn Replay) -> Result<Box<dyn Journal>, JournalError> {
        let log = RedisLog::new(Options {
            segment_bytes: 16 << 10,
            tail_bytes: 32 << 10,
            // The suite fails on any change of term, so the lease must outlast every stall.
            ttl: TTL,
            timeout: LIMIT,
            ..Options::new(self.0.clone(), "only")
        });
        Ok(Box::new(log.open(replay)?))
    }
}

#[test]
fn a_log_in_redis_or_valkey_is_a_journal() -> Result<()> {
    in_parallel(&[Flavor::Redis, Flavor::Valkey], |flavor| {
        let redis = Redis::start_as(*flavor, &[])?;
        let mut count = 0;
        conformance::all(|| {
            count += 1;
            Log::create(&redis, &format!("log{count}")).expect("the log is created")
        });
        Ok(())
    })
}

/// A real store and a fake one, which get the same calls.
struct Pair([Box<dyn Store>; 2]);

impl Pair {
    /// Makes a call, and checks that its result and everything stored afterwards are the same in both.
    #[track_caller]
    fn call<T: Debug + PartialEq>(
        &mut self,
        call: impl Fn(&mut dyn Store) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let [real, fake] = self
            .0
            .each_mut()
            .map(|store| (call(&mut **store), store.look(), strings(&mut **store)));
        assert_eq!(real, fake, "the real store (left) differs from the fake");
        real.0
    }

    fn head(&mut self) -> Result<Head> {
        self.call(|store| store.look())?.context("no head")
    }

    #[track_caller]
    fn append(&mut self, fence: Fence, end: LogLocation, segment: u32) -> Result<u32, StoreError> {
        self.call(|store| {
            store.append(
                fence,
                Append {
                    end,
                    segment,
                    bytes: RECORD,
                },
                0,
            )
        })
    }
}

fn strings(store: &mut dyn Store) -> Result<Vec<(Key, Vec<u8>)>, StoreError> {
    let mut keys = store.keys()?;
    keys.sort();
    keys.into_iter()
        .map(|key| Ok((key, store.read(key, &[0..3, 3..1_000])?.concat())))
        .collect()
}

fn identity(log: u128) -> Identity {
    Identity {
        log,
        link_secret: RECORD.to_vec().into(),
    }
}

fn holder(instance: u64) -> LeaseOwner {
    LeaseOwner {
        instance,
        name: format!("host-{instance}"),
        address: "[::1]:7".to_owned(),
        since_millis: 1_800_000_000_000,
    }
}

fn at(segment: u32, offset: u32) -> LogLocation {
    LogLocation { segment, offset }
}

#[test]
fn the_scripts_and_the_fake_agree() -> Result<()> {
    in_parallel(&[Flavor::Redis, Flavor::Valkey], |flavor| {
        let redis = Redis::start_as(*flavor, &[])?;
        let fake = FakeRedis::new(Arc::new(OsMachine));
        let mut pair = Pair([connector(redis.address(), "ssq")?.connect()?, fake.connect()?]);
        for part in [first_term, marks, appends, snapshots, second_term, registry] {
            part(&mut pair)?;
        }
        // A head that is created again continues in the segment that is still there.
        // The fake keeps the manifest in its head, so that goes too.
        redis.run("DEL {ssq:leader}:head {ssq:leader}:snap")?;
        fake.servers().primary.head = None;
        pair.call(|store| store.demand(&identity(1), 9, LogIndex(3)))?;
        ensure!(pair.head()?.end.place == at(9, 20));
        Ok(())
    })
}

#[test]
fn a_replica_that_has_come_and_gone_shows_in_the_links() -> Result<()> {
    in_parallel(&[Flavor::Redis, Flavor::Valkey], |flavor| {
        let redis = Redis::start_as(*flavor, &[])?;
        let connector = connector(redis.address(), "ssq")?;
        let shows = |connected, opened| {
            let links = connector.connect()?.links()?;
            ensure!(links == Some(Links { connected, opened }), "{links:?}");
            Ok(())
        };
        shows(0, 0)?;
        let mut replica = redis.replica(&[])?;
        shows(1, 1)?;
        replica.kill()?;
        eventually(|| shows(0, 1))
    })
}

fn check_fenced(pair: &mut Pair, fence: Fence, end: LogLocation) -> Result<()> {
    ensure!(pair.append(fence, end, end.segment) == Err(Fenced));
    ensure!(pair.append(fence, end, end.segment + 1) == Err(Fenced));
    ensure!(pair.call(|store| store.renew(fence, end, TTL)) == Err(Fenced));
    ensure!(pair.call(|store| store.truncate(fence, end)) == Err(Fenced));
    ensure!(pair.call(|store| store.release(fence)) == Err(Fenced));
    ensure!(pair.call(|store| store.put(fence, PIECES[0], b"late")) == Err(Fenced));
    ensure!(pair.call(|store| store.publish(fence, b"late", &[], end)) == Err(Fenced));
    ensure!(pair.call(|store| store.remove(fence, b"", &[Key::Segment(end.segment)])) == Err(Fenced));
    Ok(())
}

fn marks(pair: &mut Pair) -> Result<()> {
    let marks = |purpose, safeguard| Marks { purpose, safeguard };
    let development = marks(Some(Purpose::Development), None);
    let synced = marks(Some(Purpose::Production), Some(Safeguard::Sync));
    let replicated = marks(Some(Purpose::Production), Some(Safeguard::Replica));

    // The marks only rise, and only for the same log.
    for (log, written, expected) in [
        (2, replicated, Marks::default()),
        (1, development, development),
        (1, synced, synced),
        (1, development, synced),
        (1, replicated, replicated),
        (1, synced, replicated),
    ] {
        pair.call(|store| store.mark(log, written))?;
        ensure!(pair.head()?.marks == expected);
    }
    Ok(())
}

fn first_term(pair: &mut Pair) -> Result<()> {
    ensure!(pair.call(|store| store.look())?.is_none());
    check_fenced(pair, FIRST, at(1, 0))?;
    // The floor only rises, and only for the same log.
    for (log, floor, expected) in [(1, 2, 2), (1, 10, 10), (1, 9, 10), (2, 50, 10)] {
        pair.call(|store| store.demand(&identity(log), 4, LogIndex(floor)))?;
        ensure!(pair.head()?.floor == LogIndex(expected));
    }
    let head = pair.head()?;
    for stale in [
        Head {
            fence: SECOND,
            ..head.clone()
        },
        Head {
            beat: 1,
            ..head.clone()
        },
        Head {
            floor: LogIndex(2),
            ..head.clone()
        },
        Head {
            identity: identity(2),
            ..head.clone()
        },
    ] {
        ensure!(pair.call(|store| store.take(&stale, FIRST, &holder(1), TTL)) == Err(Fenced));
    }
    pair.call(|store| store.take(&head, FIRST, &holder(1), TTL))?;
    pair.call(|store| store.renew(FIRST, at(1, 0), TTL))?;
    let head = pair.head()?;
    ensure!((head.holder, head.beat, head.floor) == (Some(holder(1)), 1, LogIndex(0)));
    Ok(())
}

fn fill(pair: &mut Pair) -> Result<()> {
    for (end, segment) in [(at(1, 0), 1), (at(1, 20), 1), (at(1, 40), 2)] {
        pair.append(FIRST, end, segment)?;
    }
    Ok(())
}

fn appends(pair: &mut Pair) -> Result<()> {
    fill(pair)?;
    for wrong in [at(1, 40), at(2, 0), at(2, 19), at(2, 21), at(3, 0)] {
        ensure!(pair.append(FIRST, wrong, wrong.segment) == Err(Length));
        ensure!(pair.append(FIRST, wrong, wrong.segment + 1) == Err(Length));
        ensure!(pair.call(|store| store.renew(FIRST, wrong, TTL)) == Err(Length));
    }
    ensure!(pair.call(|store| store.truncate(FIRST, at(2, 21))) == Err(Length));
    for end in [at(1, 40), at(1, 20), at(1, 0)] {
        pair.call(|store| store.truncate(FIRST, end))?;
        ensure!(pair.head()?.end.place == end);
    }
    fill(pair)?;
    check_fenced(pair, SAME_TERM, at(2, 20))?;
    let keys = [1, 2, 3].map(Key::Segment);
    ensure!(pair.call(|store| store.lengths(&keys))? == [40, 20, 0]);
    for key in keys {
        pair.call(|store| store.read(key, &[0..0, 0..1, 5..5, 19..21, 20..21, 40..50, 90..99]))?;
    }
    ensure!(pair.call(|store| store.wait(0, Duration::from_millis(10)))? == 0);
    ensure!(pair.call(|store| store.wait(1, Duration::from_millis(10)))? == 0);
    Ok(())
}

fn snapshots(pair: &mut Pair) -> Result<()> {
    for piece in PIECES {
        ensure!(pair.call(|store| store.publish(FIRST, RECORD, &PIECES, at(2, 20))) == Err(Length));
        pair.call(|store| store.put(FIRST, piece, RECORD))?;
    }
    ensure!(pair.call(|store| store.publish(FIRST, RECORD, &PIECES, at(2, 21))) == Err(Length));
    pair.call(|store| store.publish(FIRST, RECORD, &PIECES, at(1, 40)))?;
    let old = [Key::Segment(1), PIECES[1], Key::Segment(5)];
    for (manifest, left) in [(&b"another"[..], [40, 20, 0]), (&RECORD[..], [0; 3])] {
        pair.call(|store| store.remove(FIRST, manifest, &old))?;
        ensure!(pair.call(|store| store.lengths(&old))? == left);
    }
    // A new segment replaces what was left under its name.
    pair.call(|store| store.put(FIRST, Key::Segment(3), b"left over"))?;
    pair.append(FIRST, at(2, 20), 3)?;
    ensure!(pair.head()?.end.place == at(3, 20));
    pair.call(|store| store.put(FIRST, Key::Segment(9), RECORD))?;
    pair.call(|store| store.publish(FIRST, b"after a loss", &[], at(9, 20)))?;
    ensure!(pair.head()?.end.place == at(9, 20));
    Ok(())
}

fn second_term(pair: &mut Pair) -> Result<()> {
    let head = pair.head()?;
    let end = at(9, 20);
    pair.call(|store| store.take(&head, SECOND, &holder(2), TTL))?;
    check_fenced(pair, FIRST, end)?;
    for store in &mut pair.0 {
        store.renew(SECOND, end, Duration::from_millis(1))?;
        eventually(|| {
            store
                .look()?
                .filter(|head| head.lease.is_none())
                .context("the lease does not expire")
        })?;
    }
    pair.call(|store| store.renew(SECOND, end, TTL))?;
    pair.call(|store| store.release(SECOND))?;
    ensure!(pair.call(|store| store.renew(SECOND, end, TTL)) == Err(Fenced));
    Ok(())
}

fn registry(pair: &mut Pair) -> Result<()> {
    for (id, line, count) in [
        (u64::MAX, "a b", 1),
        (1, "c", 2),
        (1, "d", 2),
        (2, "", 2),
        (1, "", 1),
    ] {
        let lines = pair.call(|store| {
            let mut lines = store.register(&[(id, line.to_owned())])?;
            lines.sort();
            Ok(lines)
        })?;
        ensure!(lines.len() == count, "{lines:?}");
    }
    Ok(())
}

/// The fake has no other programs, so this refusal is checked on a real server only.
#[test]
fn the_scripts_leave_the_lease_of_another_program_alone() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut store = Log::create(&redis, "ssq")?.0.connect()?;
    let head = store.look()?.context("no head")?;
    store.take(&head, FIRST, &holder(1), TTL)?;
    let head = store.look()?.context("no head")?;
    redis.command(&["SET", "ssq:leader", "other-1"])?;
    ensure!(store.take(&head, SECOND, &holder(2), TTL) == Err(Fenced));
    ensure!(store.renew(FIRST, at(1, 0), TTL) == Err(Fenced));
    store.release(FIRST)?;
    ensure!(redis.command(&["GET", "ssq:leader"])? == "other-1");
    Ok(())
}

#[test]
fn a_finished_segment_keeps_no_spare_capacity() -> Result<()> {
    in_parallel(&[Flavor::Redis, Flavor::Valkey], |flavor| {
        let redis = Redis::start_as(*flavor, &[])?;
        let mut store = Log::create(&redis, "ssq")?.0.connect()?;
        let head = store.look()?.context("no head")?;
        store.take(&head, FIRST, &holder(1), TTL)?;
        let bytes = &vec![7; 500_000];
        for (offset, segment) in [(0, 1), (500_000, 1), (1_000_000, 2)] {
            let end = at(1, offset);
            store.append(FIRST, Append { end, segment, bytes }, 0)?;
        }
        let used = redis.command(&["MEMORY", "USAGE", "{ssq:leader}:log:1"])?;
        ensure!(
            used.as_u64()
                .is_some_and(|used| (1_000_000..1_100_000).contains(&used)),
            "{used}"
        );
        Ok(())
    })
}

#[test]
fn no_call_has_more_than_3999_arguments_however_large_the_snapshot() -> Result<()> {
    let redis = Redis::start(&[])?;
    let mut store = connector(relay(&redis, &[])?, "ssq")?.connect()?;
    store.demand(&identity(1), 1, LogIndex(0))?;
    let head = store.look()?.context("no head")?;
    store.take(&head, FIRST, &holder(1), TTL)?;
    let pieces: Vec<_> = (0..4_500).map(|number| Key::Piece(7, number)).collect();
    let names: Vec<_> = pieces
        .iter()
        .map(|piece| format!("{{ssq:leader}}:{piece}"))
        .collect();
    let pairs = names.iter().flat_map(|name| [name.as_str(), "piece"]);
    redis.command(&["MSET"].into_iter().chain(pairs).collect::<Vec<_>>())?;
    for missing in [0, 3_499, 3_500, 4_499] {
        redis.command(&["DEL", &names[missing]])?;
        ensure!(
            store.publish(FIRST, RECORD, &pieces, at(1, 0)) == Err(Length),
            "without piece {missing}"
        );
        store.put(FIRST, pieces[missing], RECORD)?;
    }
    ensure!(store.publish(SECOND, RECORD, &pieces, at(1, 0)) == Err(Fenced));
    ensure!(store.look()?.context("no head")?.manifest.is_empty());
    store.publish(FIRST, RECORD, &pieces, at(1, 0))?;
    ensure!(store.look()?.context("no head")?.manifest == RECORD);
    let lines: Vec<_> = (1..=2_500).map(|id| (id, "line".to_owned())).collect();
    ensure!(store.register(&lines)?.len() == 2_500);
    Ok(())
}
