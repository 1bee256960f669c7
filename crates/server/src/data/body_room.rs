//! Room for the bodies of requests, or for answers that their clients do not read, which all connections share. It is taken as bytes
//! come, never for what a head declares.
//!
//! The beginning of a body counts for nothing. From [`SMALL_BYTES`] on a body that is on its way is an upload, and
//! uploads end when room runs short: first those that name no key of this server, then those of an account that takes more than half
//! of the room (or of the largest, if accounts together take more than three quarters), then those from addresses that have never sent
//! a valid key of their account, their first tries last, then those of known addresses. Within each kind they end for whoever takes much
//! room, and then the slowest first. A long head counts like an upload until its request is answered. So does an answer that the kernel
//! does not take whole, in a second room, until its client has read it. If either ends, its connection closes.
//!
//! A whole body cannot be ended. So the whole bodies of one account take no more room than whole bodies leave free, and large senders
//! leave a quarter of it for what is on its way.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use api_core::Trust;
use telemetry::{Metrics, RefusalReason};
use tracing::debug;
use types::TenantId;

use crate::net::{Connection, counted_as};

/// Bytes of a body that may have come before it counts: those of most requests, which are whole then.
const SMALL_BYTES: u64 = 8 * 1024;
/// The last quarter of the room is kept from senders whose whole bodies take more than this.
const MODEST_BYTES: u64 = 2 << 20;
/// The others leave so many times what they hold of that quarter, or a dozen of them would take all of it.
const MODEST_LEAVES: u64 = 4;
/// An upload is as slow as it has waited for its next so many bytes.
const STEP_BYTES: u64 = 64 * 1024;
/// Senders are compared by how many of so many parts of the room they take. By default a part is more than the longest body, so
/// one upload never ends for its length while shorter ones stall.
const PARTS: u64 = 32;

/// Who sends a body, the one that is missed least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Standing {
    /// Somebody who names no key of this server.
    Stranger,
    /// Somebody who names one: its id is no secret.
    NamesKey,
    /// The same in one of the first tries of an address.
    NewAddress,
    /// Somebody who names one, from an address from which a key of the same account was accepted.
    Known(TenantId),
    /// The same on a connection that has not proved the account yet. Its bodies do not count against the account's other connections.
    Unproved(TenantId),
}

/// The rank of all accounts.
const KNOWN_RANK: u8 = 3;

impl Standing {
    /// Returns whose share a body takes, given what its connection has shown.
    pub(crate) fn with(self, trust: Trust) -> Self {
        match self {
            Self::Known(account) if trust != Trust::Proved(account) => Self::Unproved(account),
            Self::Stranger | Self::NamesKey | Self::NewAddress | Self::Known(_) | Self::Unproved(_) => self,
        }
    }

    const fn account(self) -> Option<TenantId> {
        match self {
            Self::Known(account) | Self::Unproved(account) => Some(account),
            Self::Stranger | Self::NamesKey | Self::NewAddress => None,
        }
    }

    const fn rank(self) -> u8 {
        match self {
            Self::Stranger => 0,
            Self::NamesKey => 1,
            Self::NewAddress => 2,
            Self::Known(_) | Self::Unproved(_) => KNOWN_RANK,
        }
    }
}

/// The room, and who is taking it.
#[derive(Debug)]
pub(crate) struct BodyRoom {
    bytes_max: u64,
    held_bytes: AtomicU64,
    uploads: Mutex<Uploads>,
    metrics: Arc<Metrics>,
}

#[derive(Debug, Default)]
struct Uploads {
    part_bytes: u64,
    last_id: u64,
    by_id: HashMap<u64, Arriving>,
    by_sender: HashMap<Sender, Sending>,
    /// In the order in which their uploads end: by standing, by the parts of the room that they take, by their slowest upload.
    order: BTreeSet<(u8, Reverse<u64>, Option<Instant>, Sender)>,
    /// Bytes of whole bodies that are not small: by standing, and in all.
    whole: HashMap<Standing, u64>,
    whole_bytes: u64,
    /// Bytes of the uploads of all accounts.
    known_bytes: u64,
}

/// Whose uploads end one after the other: those of one account, or else of one standing from one address.
type Sender = (Standing, Option<IpAddr>);

/// What comes from one sender.
#[derive(Debug, Default)]
struct Sending {
    bytes: u64,
    /// The slowest first.
    uploads: BTreeSet<(Instant, u64)>,
}

#[derive(Debug)]
struct Arriving {
    connection: Connection,
    sender: Sender,
    bytes: u64,
    /// When the last of its steps was done.
    stepped: Instant,
    /// Whether it can only be ended by closing its connection.
    closes: bool,
}

/// Room of a whole body, until its request is answered.
#[derive(Debug)]
pub(crate) struct Held<'a> {
    room: &'a BodyRoom,
    bytes: u64,
    /// Whose share it counts for.
    sender: Option<Standing>,
}

/// A body that is on its way. Dropped, it gives its room back.
#[derive(Debug)]
pub(crate) struct Upload<'a> {
    room: &'a BodyRoom,
    /// None while it is small.
    id: Option<u64>,
    closes: bool,
}

impl Uploads {
    fn add(&mut self, connection: &Connection, standing: Standing, closes: bool) -> u64 {
        self.last_id += 1;
        let (id, stepped) = (self.last_id, Instant::now());
        let address = connection.client().filter(|_| standing.rank() < KNOWN_RANK);
        let sender = (standing, address.map(counted_as));
        let upload = Arriving {
            connection: connection.clone(),
            sender,
            bytes: 0,
            stepped,
            closes,
        };
        self.by_id.insert(id, upload);
        self.change(sender, |sending| {
            sending.uploads.insert((stepped, id));
        });
        id
    }

    fn remove(&mut self, id: u64) -> Option<Arriving> {
        let upload = self.by_id.remove(&id)?;
        self.change(upload.sender, |sending| {
            sending.bytes -= upload.bytes;
            sending.uploads.remove(&(upload.stepped, id));
        });
        Some(upload)
    }

    /// Takes note of how much has come of an upload. Returns how much of it is new; none if it has ended.
    fn grow(&mut self, id: u64, bytes: u64) -> Option<u64> {
        let upload = self.by_id.get_mut(&id)?;
        let before = std::mem::replace(&mut upload.bytes, bytes);
        let (sender, stepped) = (upload.sender, upload.stepped);
        let has_stepped = bytes / STEP_BYTES > before / STEP_BYTES;
        if has_stepped {
            upload.stepped = Instant::now();
        }
        let now = upload.stepped;
        self.change(sender, |sending| {
            sending.bytes += bytes - before;
            if has_stepped {
                sending.uploads.remove(&(stepped, id));
                sending.uploads.insert((now, id));
            }
        });
        Some(bytes - before)
    }

    /// Changes what comes from a sender, and its place in the order.
    fn change(&mut self, sender: Sender, change: impl FnOnce(&mut Sending)) {
        let place = |sending: &Sending| {
            let slowest = sending.uploads.first().map(|(stepped, _)| *stepped);
            (
                sender.0.rank(),
                Reverse(sending.bytes / self.part_bytes),
                slowest,
                sender,
            )
        };
        let sending = self.by_sender.entry(sender).or_default();
        let before = place(sending);
        let bytes_before = sending.bytes;
        change(sending);
        if sender.0.rank() == KNOWN_RANK {
            self.known_bytes = self.known_bytes - bytes_before + sending.bytes;
        }
        let (now, is_over) = (place(sending), sending.uploads.is_empty());
        if is_over {
            self.by_sender.remove(&sender);
        }
        if is_over || now != before {
            self.order.remove(&before);
        }
        if !is_over {
            self.order.insert(now);
        }
    }

    /// Returns the upload that ends first for somebody of this standing. An account is protected up to half of the room,
    /// and all together up to three quarters: a client at a new address needs some too.
    fn first(&self, standing: Standing, bytes_max: u64) -> Option<u64> {
        let lowest = self.order.first().filter(|(rank, ..)| *rank <= standing.rank());
        let largest = self.largest();
        let lowest = lowest.and_then(|(rank, .., sender)| {
            if *rank == KNOWN_RANK {
                largest
            } else {
                Some(*sender)
            }
        });
        let is_greedy =
            |sender: &Sender| self.bytes_of(sender) > bytes_max / 2 || self.known_bytes > bytes_max / 4 * 3;
        let greedy = largest.filter(|sender| standing != Standing::Stranger && is_greedy(sender));
        let stranger = lowest.filter(|(of, _)| *of == Standing::Stranger);
        let sender = stranger.or(greedy).or(lowest)?;
        self.by_sender.get(&sender)?.uploads.first().map(|(_, id)| *id)
    }

    /// Returns the account with uploads that takes the most parts of the room, its whole bodies included.
    fn largest(&self) -> Option<Sender> {
        let known = (KNOWN_RANK, Reverse(u64::MAX), None, (Standing::Stranger, None))..;
        let (.., by_uploads) = self.order.range(known).next()?;
        let with_whole = self.whole.keys().filter_map(|standing| standing.account());
        let with_whole =
            with_whole.flat_map(|id| [(Standing::Known(id), None), (Standing::Unproved(id), None)]);
        // Of equals the last one counts.
        let senders = with_whole.filter(|sender| self.by_sender.contains_key(sender));
        senders
            .chain([*by_uploads])
            .max_by_key(|sender| self.bytes_of(sender) / self.part_bytes)
    }

    /// Returns what a sender takes.
    fn bytes_of(&self, sender: &Sender) -> u64 {
        self.by_sender[sender].bytes + self.whole_of(sender.0)
    }

    /// Returns the whole bodies that count against a sender. An account does not answer for what is only said to be its own.
    fn whole_of(&self, sender: Standing) -> u64 {
        let whole = |standing| self.whole.get(&standing).copied().unwrap_or(0);
        let proved = match sender {
            Standing::Unproved(account) => whole(Standing::Known(account)),
            Standing::Stranger | Standing::NamesKey | Standing::NewAddress | Standing::Known(_) => 0,
        };
        whole(sender) + proved
    }
}

impl BodyRoom {
    pub(crate) fn new(bytes_max: u64, metrics: Arc<Metrics>) -> Self {
        Self {
            bytes_max,
            held_bytes: AtomicU64::new(0),
            uploads: Mutex::new(Uploads {
                part_bytes: (bytes_max / PARTS).max(1),
                ..Uploads::default()
            }),
            metrics,
        }
    }

    /// Takes room for a whole body. There is none only if no upload can end for it.
    pub(crate) fn hold(&self, bytes: u64, standing: impl FnOnce() -> Standing) -> Option<Held<'_>> {
        let before = self.held_bytes.fetch_add(bytes, Ordering::Relaxed);
        let held = Held {
            room: self,
            bytes,
            sender: None,
        };
        if bytes == 0 || before + bytes <= self.bytes_max {
            return Some(held);
        }
        if self.make_room(&mut self.uploads(), standing()) {
            return Some(held);
        }
        self.count_refusal();
        None
    }

    /// Begins with a body of which more will come.
    pub(crate) const fn begin(&self) -> Upload<'_> {
        Upload {
            room: self,
            id: None,
            closes: false,
        }
    }

    /// Begins with a head. If others need its room more, the connection closes.
    pub(crate) const fn begin_head(&self) -> Upload<'_> {
        Upload {
            room: self,
            id: None,
            closes: true,
        }
    }

    /// Takes room for an answer that its client has not read, until this is dropped. If others need the room more, the connection
    /// closes.
    pub(crate) fn keep_unread(&self, bytes: u64, connection: &Connection, standing: Standing) -> Upload<'_> {
        let mut uploads = self.uploads();
        let id = uploads.add(connection, standing, true);
        uploads.grow(id, bytes);
        let before = self.held_bytes.fetch_add(bytes, Ordering::Relaxed);
        // What is alone is never too much.
        if before + bytes > self.bytes_max && uploads.by_id.len() > 1 {
            self.make_room(&mut uploads, standing);
        }
        Upload {
            room: self,
            id: Some(id),
            closes: true,
        }
    }

    /// Ends uploads until everything fits, and returns whether it does.
    fn make_room(&self, uploads: &mut Uploads, standing: Standing) -> bool {
        while self.held_bytes.load(Ordering::Relaxed) > self.bytes_max {
            let Some(id) = uploads.first(standing, self.bytes_max) else {
                return false;
            };
            if let Some(ended) = uploads.remove(id) {
                self.give_back(ended.bytes);
                self.count_refusal();
                match ended.closes {
                    true => ended.connection.close(),
                    false => ended.connection.hurry(),
                }
            }
        }
        true
    }

    fn give_back(&self, bytes: u64) {
        self.held_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn count_refusal(&self) {
        self.metrics
            .backpressure_refusals
            .increment(RefusalReason::RequestBytes);
        debug!("refused a request: too many bytes of request bodies in memory");
    }

    fn uploads(&self) -> MutexGuard<'_, Uploads> {
        // Every change is whole: a panic elsewhere leaves nothing half done.
        self.uploads.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Held<'_> {
    /// Counts the body for its account; none if that has its share. Those who have proved no account have one share for each standing.
    pub(crate) fn within_share(mut self, standing: impl FnOnce() -> Standing) -> Option<Self> {
        if self.bytes <= SMALL_BYTES {
            return Some(self);
        }
        let sender = standing();
        let mut uploads = self.room.uploads();
        let free = self.room.bytes_max.saturating_sub(uploads.whole_bytes);
        let (before, quarter) = (uploads.whole_of(sender), self.room.bytes_max / 4);
        let own = before + self.bytes;
        let kept = match own > MODEST_BYTES {
            true => quarter,
            false => quarter.min(before * MODEST_LEAVES),
        };
        if uploads.whole_bytes > 0 && own.max(kept) + self.bytes > free {
            self.room.count_refusal();
            return None;
        }
        *uploads.whole.entry(sender).or_default() += self.bytes;
        uploads.whole_bytes += self.bytes;
        self.sender = Some(sender);
        Some(self)
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.room.give_back(self.bytes);
        let Some(sender) = self.sender else { return };
        let mut uploads = self.room.uploads();
        uploads.whole_bytes -= self.bytes;
        let own = uploads.whole.remove(&sender).unwrap_or(self.bytes) - self.bytes;
        uploads.whole.extend((own > 0).then_some((sender, own)));
    }
}

impl<'a> Upload<'a> {
    /// Takes note of how much has come. Returns whether it may go on.
    pub(crate) fn grow(
        &mut self,
        bytes: usize,
        connection: &Connection,
        standing: impl FnOnce() -> Standing,
    ) -> bool {
        let (room, bytes) = (self.room, bytes as u64);
        if self.id.is_none() && bytes <= SMALL_BYTES {
            return true;
        }
        let mut uploads = room.uploads();
        let uploads = &mut *uploads;
        let id = *self
            .id
            .get_or_insert_with(|| uploads.add(connection, standing(), self.closes));
        let Some(new) = uploads.grow(id, bytes) else {
            return false;
        };
        let all = room.held_bytes.fetch_add(new, Ordering::Relaxed) + new;
        if all > room.bytes_max
            && let Some((standing, _)) = uploads.by_id.get(&id).map(|upload| upload.sender)
        {
            room.make_room(uploads, standing);
        }
        uploads.by_id.contains_key(&id)
    }

    /// Whether others needed the room more. The connection's task is woken to ask.
    pub(crate) fn has_ended(&self) -> bool {
        self.id
            .is_some_and(|id| !self.room.uploads().by_id.contains_key(&id))
    }

    /// Keeps the room of a body that has come whole.
    pub(crate) fn complete(mut self, bytes: usize, standing: impl FnOnce() -> Standing) -> Option<Held<'a>> {
        let room = self.room;
        match self.id.take() {
            None => room.hold(bytes as u64, standing),
            Some(id) => {
                let upload = room.uploads().remove(id)?;
                Some(Held {
                    room,
                    bytes: upload.bytes,
                    sender: None,
                })
            }
        }
    }
}

impl Drop for Upload<'_> {
    fn drop(&mut self) {
        let Some(id) = self.id else { return };
        if let Some(upload) = self.room.uploads().remove(id) {
            self.room.give_back(upload.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::Admission;
    use crate::net::OpenFiles;
    use crate::net::{Connections, Order};

    const KIB: usize = 1024;
    const KNOWN: Standing = Standing::Known(TenantId::DEV);

    fn account(last: u8) -> Standing {
        Standing::Known(format!("{last:012}").parse().unwrap())
    }

    /// Has room for 1 MiB.
    fn room() -> BodyRoom {
        BodyRoom::new(1 << 20, Arc::new(Metrics::new(&[])))
    }

    fn upload(room: &BodyRoom, kib: usize, standing: Standing) -> Upload<'_> {
        let mut upload = room.begin();
        assert!(upload.grow(kib * KIB, &Connections::default().open(None), || standing));
        upload
    }

    fn held(room: &BodyRoom) -> u64 {
        room.held_bytes.load(Ordering::Relaxed)
    }

    #[test]
    fn a_body_takes_what_has_come_of_it() {
        let room = room();
        let small = upload(&room, 8, Standing::Stranger);
        assert_eq!(held(&room), 0);
        let mut long = upload(&room, 100, KNOWN);
        assert!(long.grow(200 * KIB, &Connections::default().open(None), || KNOWN));
        assert_eq!(held(&room), 200 * 1024);
        let whole = [
            small.complete(8 * KIB, || Standing::Stranger),
            long.complete(200 * KIB, || KNOWN),
        ];
        assert!(whole.iter().all(Option::is_some));
        assert_eq!(held(&room), 208 * 1024);
        drop((whole, upload(&room, 300, Standing::Stranger)));
        assert_eq!(held(&room), 0);
    }

    #[test]
    fn whole_bodies_of_one_account_leave_room_for_others() {
        let room = room();
        let hold = |last: u8| room.hold(128 * 1024, || KNOWN)?.within_share(|| account(last));
        let bodies = [1, 2].map(|last| std::iter::from_fn(|| hold(last)).collect::<Vec<_>>());
        assert_eq!(bodies.each_ref().map(Vec::len), [4, 2]);
        drop(bodies);
        assert_eq!((held(&room), room.uploads().whole.len()), (0, 0));
    }

    #[test]
    fn the_longest_bodies_leave_room_whatever_their_standing() {
        let room = room();
        let hold = |standing| room.hold(200 * 1024, || KNOWN)?.within_share(|| standing);
        let standings = [
            KNOWN,
            Standing::Unproved(TenantId::DEV),
            Standing::NamesKey,
            Standing::NewAddress,
        ];
        let bodies = standings.map(|standing| Vec::from_iter(std::iter::from_fn(|| hold(standing))));
        assert_eq!(bodies.each_ref().map(Vec::len), [2, 0, 1, 1]);
    }

    #[test]
    fn many_accounts_with_long_bodies_leave_a_quarter_of_the_room() {
        let room = BodyRoom::new(256 << 20, Arc::new(Metrics::new(&[])));
        let hold = |last, bytes| room.hold(bytes, || KNOWN)?.within_share(|| account(last));
        let all = |last| Vec::from_iter(std::iter::from_fn(|| hold(last, 6 << 20)));
        let _bodies = Vec::from_iter((1..20).map(all));
        assert_eq!(held(&room), 192 << 20);
        assert!(hold(20, 1 << 20).is_some());
    }

    #[test]
    fn eight_accounts_leave_room_for_a_message_whichever_connections_they_use() {
        let room = BodyRoom::new(32 << 20, Arc::new(Metrics::new(&[])));
        let hold = |standing, bytes| room.hold(bytes, || standing)?.within_share(|| standing);
        let proved = Vec::from_iter((1..=8).map(account));
        let unproved = Vec::from_iter(proved.iter().map(|standing| standing.with(Trust::None)));
        for flood in [[&proved, &unproved], [&unproved, &proved]] {
            for rounds in [1, 8] {
                let flood = flood.map(|senders| senders.repeat(rounds)).concat().repeat(20);
                let _bodies = Vec::from_iter(flood.into_iter().map(|standing| hold(standing, 250_000)));
                assert!(
                    [9, 10]
                        .map(|last| hold(account(last), 1 << 20))
                        .iter()
                        .all(Option::is_some)
                );
            }
        }
    }

    #[test]
    fn whole_bodies_count_when_uploads_have_to_end() {
        for hostile in [account(2), Standing::Unproved("000000000002".parse().unwrap())] {
            let room = room();
            let _whole = room
                .hold(500 * 1024, || KNOWN)
                .unwrap()
                .within_share(|| account(2));
            let (honest, coming) = (upload(&room, 320, account(1)), upload(&room, 200, hostile));
            assert!(room.hold(10 * 1024, || KNOWN).is_some());
            assert!(coming.has_ended() && !honest.has_ended());
        }
    }

    #[test]
    fn strangers_end_first_and_then_the_slowest() {
        let room = room();
        let known = [upload(&room, 300, KNOWN), upload(&room, 300, KNOWN)];
        let strangers = [
            upload(&room, 200, Standing::Stranger),
            upload(&room, 200, Standing::Stranger),
        ];
        let ended = || [&known[0], &known[1], &strangers[0], &strangers[1]].map(Upload::has_ended);
        assert_eq!(ended(), [false; 4]);
        let first = room.hold(100 * 1024, || KNOWN).unwrap();
        assert_eq!(ended(), [false, false, true, false]);
        let second = room.hold(300 * 1024, || KNOWN).unwrap();
        assert_eq!(ended(), [false, false, true, true]);
        assert!(
            room.hold(100 * 1024, || Standing::Stranger).is_none(),
            "a stranger ends no other"
        );
        let third = room.hold(100 * 1024, || KNOWN).unwrap();
        assert_eq!(ended(), [true, false, true, true]);
        let refused = room
            .metrics
            .backpressure_refusals
            .get(RefusalReason::RequestBytes);
        assert_eq!(refused, 4);
        drop((first, second, third));
        let [_, last] = known;
        assert!(last.complete(300 * KIB, || KNOWN).is_some());
        assert_eq!(held(&room), 0);
    }

    #[test]
    fn an_answer_that_nobody_reads_takes_room_and_its_connection_closes_when_others_need_it() {
        let room = room();
        let [first, second] = [(); 2].map(|()| Connections::default().open(None));
        let unread = room.keep_unread(700 * 1024, &first, KNOWN);
        let other = room.keep_unread(100 * 1024, &second, KNOWN);
        assert_eq!(held(&room), 800 * 1024);
        let whole = room.hold(300 * 1024, || KNOWN);
        assert!(whole.is_some());
        assert_eq!((first.order(), second.order()), (Order::Close, Order::Serve));
        drop((unread, other, whole));
        assert_eq!(held(&room), 0);
    }

    #[test]
    fn the_id_of_a_key_alone_proves_little() {
        let room = room();
        let known = upload(&room, 300, KNOWN);
        let names_key = upload(&room, 700, Standing::NamesKey);
        let held = room.hold(500 * 1024, || Standing::NamesKey);
        assert!(held.is_some() && names_key.has_ended() && !known.has_ended());
    }

    #[test]
    fn whoever_takes_the_most_room_loses_it_first() {
        let room = room();
        let metrics = Arc::new(Metrics::new(&[]));
        let admission = Admission::new(100, None, OpenFiles::raise(0, 0), metrics);
        let mut connections = Connections::default();
        let mut upload = |address: &str, standing, kib: usize| {
            let place = admission.admit(address.parse().unwrap(), &0).unwrap();
            let (connection, mut upload) = (connections.open(Some(place)), room.begin());
            assert!(upload.grow(kib * KIB, &connection, || standing));
            upload
        };
        let honest = upload("10.0.0.1", account(1), 200);
        let stalled: Vec<_> = (0..12)
            .map(|last| upload(&format!("10.0.1.{last}"), account(2), 65))
            .collect();
        let whole = room.hold(200 * 1024, || Standing::NamesKey);
        assert!(
            whole.is_some() && !honest.has_ended(),
            "it is the slowest, and takes little"
        );
        assert!(stalled[0].has_ended() && !stalled[11].has_ended());
        drop((honest, stalled, whole));
        assert_eq!(held(&room), 0);
        let uploads = room.uploads();
        assert!(uploads.by_sender.is_empty() && uploads.order.is_empty());
    }

    #[test]
    fn a_new_client_gets_past_the_stalled_uploads_of_many_addresses() {
        let room = BodyRoom::new(32 << 20, Arc::new(Metrics::new(&[])));
        let admission = Admission::new(1_000, None, OpenFiles::raise(0, 0), room.metrics.clone());
        let mut connections = Connections::default();
        let mut open =
            |last: u8| connections.open(Some(admission.admit([10, 0, 0, last].into(), &0).unwrap()));
        let mut stalled = Vec::new();
        for last in 0..128 {
            let mut upload = room.begin();
            assert!(upload.grow(256 * KIB, &open(last), || Standing::NewAddress));
            stalled.push(upload);
        }
        let (connection, mut upload) = (open(128), room.begin());
        for kib in (100..=1_000).step_by(100) {
            assert!(
                upload.grow(kib * KIB, &connection, || Standing::NewAddress),
                "{kib} KiB"
            );
        }
        assert_eq!(stalled.iter().filter(|upload| upload.has_ended()).count(), 4);
    }

    #[test]
    fn a_new_client_gets_past_the_stalled_uploads_of_a_few_accounts() {
        let room = room();
        let stalled = [1, 2, 3, 4].map(|last| upload(&room, 256, account(last)));
        let first = room.hold(200 * 1024, || Standing::NewAddress);
        assert!(first.is_some() && room.hold(200 * 1024, || Standing::NewAddress).is_none());
        assert_eq!(
            stalled.each_ref().map(Upload::has_ended),
            [true, false, false, false]
        );
    }

    #[test]
    fn forgers_that_come_again_leave_room_for_the_first_try_of_a_client() {
        let room = room();
        let hold = |standing| room.hold(128 * 1024, || standing)?.within_share(|| standing);
        let whole = Vec::from_iter(std::iter::from_fn(|| hold(Standing::NamesKey)));
        let coming = upload(&room, 512, Standing::NamesKey);
        assert!(whole.len() == 4 && hold(Standing::NewAddress).is_some() && coming.has_ended());
    }

    #[test]
    fn whoever_trickles_is_slower_than_whoever_sends() {
        let room = room();
        let connection = Connections::default().open(None);
        let (mut trickles, mut sends) = (upload(&room, 65, KNOWN), upload(&room, 10, KNOWN));
        assert!(trickles.grow(66 * KIB, &connection, || KNOWN));
        for kib in (64..=1_000).step_by(64) {
            assert!(sends.grow(kib * KIB, &connection, || KNOWN));
        }
        assert!(trickles.has_ended() && !sends.has_ended());
        assert!(!trickles.grow(67 * KIB, &connection, || KNOWN));
        assert!(trickles.complete(67 * KIB, || KNOWN).is_none());
        // It needs more than there is, and nobody else is there.
        assert!(!sends.grow(1_025 * KIB, &connection, || KNOWN));
        assert_eq!(held(&room), 0);
    }
}
