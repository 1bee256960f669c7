//! Memory pools for request bodies and for responses that clients have not read yet. Bytes are charged as they arrive,
//! not as a head declares them.
//!
//! A transfer is an upload in progress or an unread response. Clients control how long a transfer lasts, so a full pool
//! evicts transfers instead of rejecting new ones, which `admission::Pool` cannot do. A large head counts as a transfer
//! until its request is answered. Complete bodies cannot be evicted, so an admission rule limits each client's share of
//! complete bodies.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use admission::{Client, EvictionKey, MeteredPool, Proof, Resource, Usage, counted_as, evicted_first};
use parking_lot::Mutex;
use telemetry::{Metrics, RefusalReason};
use tracing::debug;

use crate::net::Connection;

/// Size up to which a body is not tracked as a transfer. Most requests are smaller.
const SMALL_BYTES: u64 = 8 * 1024;
/// Size of one progress step. A transfer counts as making progress each time its size crosses a multiple of this value.
const STEP_BYTES: u64 = 64 * 1024;
/// Number of units into which the pool is divided when eviction compares the usage of clients. By default one unit
/// exceeds the largest body, so eviction picks a stalled upload rather than a single large upload.
const PARTS: u64 = 32;

/// Memory budget for the bodies of all connections in one direction.
#[derive(Debug)]
pub(super) struct BodyPool {
    resource: Resource,
    capacity: u64,
    /// Bytes in use. Kept outside the lock, so that small requests never lock.
    used: AtomicU64,
    state: Mutex<State>,
    metrics: Arc<Metrics>,
}

#[derive(Debug, Default)]
struct State {
    /// Counter that numbers the progress steps of all transfers, to order the transfers by their latest progress.
    last_step: u64,
    holders: HashMap<Client, HolderTransfers>,
    /// Bytes of complete bodies above [`SMALL_BYTES`], keyed by the holder's [`Client::share`].
    complete: Usage<u64>,
}

/// The transfers of one holder, which is an account or an address (see [`holder_of`]).
#[derive(Debug, Default)]
struct HolderTransfers {
    bytes: u64,
    /// Transfers keyed by the number of their latest progress step, so the most stalled transfer is first.
    transfers: BTreeMap<u64, Transfer>,
}

#[derive(Debug)]
struct Transfer {
    bytes: u64,
    connection: Arc<Connection>,
    on_eviction: fn(&Connection),
}

/// The key of a transfer: the client that it is charged to, and the number of its latest progress step.
type TransferKey = (Client, u64);

/// The pool space reserved for one body, head or response. Dropping the permit releases the space.
#[derive(Debug)]
pub(super) struct BodyPermit<'a> {
    pool: &'a BodyPool,
    held: PermitState,
}

#[derive(Debug)]
enum PermitState {
    /// Bytes that cannot be evicted, and are not charged to any client.
    Bytes(u64),
    /// A transfer in progress, which can be evicted. Boxed to keep the future of an idle connection small.
    Transfer(Box<TransferKey>),
    /// A fully received body, charged to its sender's share of the pool. A body has a few megabytes at most, and `u32`
    /// keeps the permit small.
    Complete { bytes: u32, share: u64 },
}

/// Eviction priority of a holder (an account or an address). Lower classes are evicted first, and a holder never evicts
/// transfers of a higher class.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Unauthenticated,
    /// An account that holds more than half of the pool, or any account while the transfers of all accounts together
    /// exceed three quarters. Evicting such accounts early leaves space for clients at new addresses.
    OverShare,
    Claimed,
    NewAddress,
    Account,
}

impl Class {
    const fn from_client(client: &Client) -> Self {
        match client.proof {
            Proof::Pending | Proof::NoKey => Self::Unauthenticated,
            Proof::Claimed => Self::Claimed,
            Proof::NewAddress => Self::NewAddress,
            Proof::KnownAddress | Proof::Signed => Self::Account,
        }
    }
}

impl BodyPool {
    pub(super) fn new(resource: Resource, capacity: u64, metrics: &Arc<Metrics>) -> Arc<Self> {
        let pool = Arc::new(Self {
            resource,
            capacity,
            used: AtomicU64::new(0),
            state: Mutex::default(),
            metrics: metrics.clone(),
        });
        metrics.resources.watch(resource, Arc::downgrade(&pool));
        pool
    }

    /// Returns a permit that holds nothing yet.
    pub(super) const fn permit(&self) -> BodyPermit<'_> {
        BodyPermit {
            pool: self,
            held: PermitState::Bytes(0),
        }
    }

    /// Evicts transfers to free space for `holder`, until usage is within the capacity. Returns false if not enough
    /// transfers can be evicted.
    fn evict_for(&self, holder: &Client, state: &mut State) -> bool {
        while self.used.load(Ordering::Relaxed) > self.capacity {
            let first = state.first_evicted(Class::from_client(holder), self.capacity);
            let Some(transfer) = first.and_then(|key| state.remove(key)) else {
                return false;
            };

            self.used.fetch_sub(transfer.bytes, Ordering::Relaxed);
            self.count_refusal();
            (transfer.on_eviction)(&transfer.connection);
        }
        true
    }

    fn count_refusal(&self) {
        self.metrics.resources.count_refusal(self.resource);
        self.metrics
            .backpressure_refusals
            .increment(RefusalReason::RequestBytes);
        debug!("refused a request: too many bytes of request bodies in memory");
    }
}

impl MeteredPool for BodyPool {
    fn used_and_capacity(&self) -> (u64, u64) {
        (self.used.load(Ordering::Relaxed), self.capacity)
    }
}

impl State {
    fn remove(&mut self, (holder, step): TransferKey) -> Option<Transfer> {
        let holding = self.holders.get_mut(&holder)?;
        let transfer = holding.transfers.remove(&step)?;
        holding.bytes -= transfer.bytes;
        if holding.transfers.is_empty() {
            self.holders.remove(&holder);
        }
        Some(transfer)
    }

    fn has(&self, (holder, step): &TransferKey) -> bool {
        self.holders
            .get(holder)
            .is_some_and(|holding| holding.transfers.contains_key(step))
    }

    /// Returns the next transfer to evict, considering only classes up to `class_max`.
    fn first_evicted(&self, class_max: Class, capacity: u64) -> Option<TransferKey> {
        let accounts = self
            .holders
            .iter()
            .filter(|(holder, _)| Class::from_client(holder) == Class::Account);
        let are_accounts_over = accounts.map(|(_, holding)| holding.bytes).sum::<u64>() > capacity / 4 * 3;

        let first = evicted_first(&self.holders, 1, |(holder, holding)| {
            let mut class = Class::from_client(holder);
            let mut bytes = holding.bytes;
            if class == Class::Account {
                bytes += self.complete_of(holder);
                if are_accounts_over || bytes > capacity / 2 {
                    class = Class::OverShare;
                }
            }

            Some(EvictionKey {
                class: Some(class).filter(|class| *class <= class_max)?,
                size: Reverse(bytes / (capacity / PARTS).max(1)),
                progress: *holding.transfers.keys().next()?,
            })
        });

        let (holder, holding) = first.first()?;
        Some((**holder, *holding.transfers.keys().next()?))
    }

    /// Returns the bytes of complete bodies that count against `holder`. An unverified client at one of an account's
    /// known addresses is also charged for the account's signed bodies, but never the reverse.
    fn complete_of(&self, holder: &Client) -> u64 {
        let signed =
            (holder.proof == Proof::KnownAddress).then(|| holder.with(Proof::Signed, holder.account));
        self.complete.of(holder.share()) + signed.map_or(0, |signed| self.complete.of(signed.share()))
    }
}

impl BodyPermit<'_> {
    /// Updates the size of the transfer to `bytes`, evicting transfers if the pool overflows. Returns false if this
    /// transfer was evicted. Eviction also calls `on_eviction`.
    pub(super) fn grow(
        &mut self,
        bytes: usize,
        connection: &Arc<Connection>,
        on_eviction: fn(&Connection),
        sender: impl FnOnce() -> Client,
    ) -> bool {
        let pool = self.pool;
        let bytes = bytes as u64;
        if bytes <= SMALL_BYTES {
            return true;
        }

        let state = &mut *pool.state.lock();
        let (mut key, before) = match &self.held {
            PermitState::Transfer(key) => match state.remove(**key) {
                Some(transfer) => (**key, transfer.bytes),
                None => return false,
            },
            PermitState::Bytes(_) | PermitState::Complete { .. } => ((holder_of(sender()), 0), 0),
        };

        if before == 0 || bytes / STEP_BYTES > before / STEP_BYTES {
            state.last_step += 1;
            key.1 = state.last_step;
        }

        let holding = state.holders.entry(key.0).or_default();
        let connection = connection.clone();
        holding.bytes += bytes;
        holding.transfers.insert(
            key.1,
            Transfer {
                bytes,
                connection,
                on_eviction,
            },
        );
        self.held = PermitState::Transfer(Box::new(key));

        let is_alone = pool.used.fetch_add(bytes - before, Ordering::Relaxed) == 0;
        // A response is already in memory, so an empty pool admits a response of any size.
        if !(is_alone && pool.resource == Resource::UnreadResponses) {
            pool.evict_for(&key.0, state);
        }
        state.has(&key)
    }

    /// Returns whether the permit's transfer was evicted.
    pub(super) fn is_evicted(&self) -> bool {
        matches!(&self.held, PermitState::Transfer(key) if !self.pool.state.lock().has(key))
    }

    /// Converts the permit into one for a complete body. Returns `None` if the transfer was evicted, or if the body
    /// does not fit or exceeds the sender's share.
    pub(super) fn complete(mut self, bytes: usize, sender: impl FnOnce() -> Client) -> Option<Self> {
        let pool = self.pool;
        let bytes = bytes as u64;
        let more = match &self.held {
            PermitState::Transfer(key) => bytes - pool.state.lock().remove(**key)?.bytes,
            PermitState::Bytes(_) | PermitState::Complete { .. } => bytes,
        };
        self.held = PermitState::Bytes(bytes);

        let fits = more == 0 || pool.used.fetch_add(more, Ordering::Relaxed) + more <= pool.capacity;
        if fits && bytes <= SMALL_BYTES {
            return Some(self);
        }

        let holder = holder_of(sender());
        let rule = Resource::RequestBodies.rule(pool.capacity);
        let state = &mut *pool.state.lock();
        let is_admitted = (fits || pool.evict_for(&holder, state))
            && rule
                .admit(state.complete.all(), state.complete_of(&holder), bytes)
                .is_ok();
        if !is_admitted {
            pool.count_refusal();
            return None;
        }

        if bytes > SMALL_BYTES {
            let share = holder.share();
            state.complete.add(share, bytes);
            self.held = PermitState::Complete {
                bytes: bytes as u32,
                share,
            };
        }
        Some(self)
    }
}

impl Drop for BodyPermit<'_> {
    fn drop(&mut self) {
        let bytes = match &self.held {
            PermitState::Bytes(0) => return,
            PermitState::Bytes(bytes) => *bytes,
            PermitState::Transfer(key) => self
                .pool
                .state
                .lock()
                .remove(**key)
                .map_or(0, |transfer| transfer.bytes),
            PermitState::Complete { bytes, share } => {
                self.pool
                    .state
                    .lock()
                    .complete
                    .subtract(*share, u64::from(*bytes));
                u64::from(*bytes)
            }
        };
        self.pool.used.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// Returns the holder to which a sender's transfers are charged. The holder is the account if the sender has signed or
/// is at one of the account's known addresses. Otherwise the holder is the sender's address with its `Proof` (level of
/// authentication).
fn holder_of(sender: Client) -> Client {
    if Class::from_client(&sender) == Class::Account {
        Client::ANONYMOUS.with(sender.proof, sender.account)
    } else {
        Client {
            address: counted_as(sender.address),
            ..Client::ANONYMOUS.with(sender.proof, None)
        }
    }
}

#[cfg(test)]
mod tests {
    use types::TenantId;

    use super::*;
    use crate::net::{ConnectionTable, Order};

    const KIB: usize = 1024;
    const STRANGER: Client = Client::ANONYMOUS;
    const CLAIMED: Client = STRANGER.with(Proof::Claimed, Some(TenantId::DEV));
    const NEW: Client = STRANGER.with(Proof::NewAddress, Some(TenantId::DEV));
    const KNOWN: Client = STRANGER.with(Proof::Signed, Some(TenantId::DEV));

    fn account(last: u8) -> Client {
        STRANGER.with(Proof::Signed, format!("{last:012}").parse().ok())
    }

    fn unsigned(client: Client) -> Client {
        client.with(Proof::KnownAddress, client.account)
    }

    fn at(host: u8, client: Client) -> Client {
        Client {
            address: [10, 0, 0, host].into(),
            ..client
        }
    }

    fn pool(mib: u64) -> Arc<BodyPool> {
        BodyPool::new(Resource::RequestBodies, mib << 20, &Arc::new(Metrics::new(&[])))
    }

    fn connection() -> Arc<Connection> {
        ConnectionTable::with_max(1).connect([10, 0, 0, 1])
    }

    fn grow(permit: &mut BodyPermit<'_>, kib: usize, sender: Client) -> bool {
        permit.grow(kib * KIB, &connection(), Connection::hurry, || sender)
    }

    fn upload(pool: &BodyPool, kib: usize, sender: Client) -> BodyPermit<'_> {
        let mut permit = pool.permit();
        assert!(grow(&mut permit, kib, sender));
        permit
    }

    fn hold(pool: &BodyPool, kib: usize, sender: Client) -> Option<BodyPermit<'_>> {
        pool.permit().complete(kib * KIB, || sender)
    }

    fn hold_all(pool: &BodyPool, kib: usize, sender: Client) -> Vec<BodyPermit<'_>> {
        std::iter::from_fn(|| hold(pool, kib, sender)).collect()
    }

    fn used_kib(pool: &BodyPool) -> u64 {
        pool.metrics.resources.read(pool.resource).used / 1024
    }

    #[test]
    fn a_body_holds_what_has_arrived_of_it() {
        let pool = pool(1);
        let small = upload(&pool, 8, STRANGER);
        assert_eq!(used_kib(&pool), 0);
        let mut long = upload(&pool, 100, KNOWN);
        assert!(grow(&mut long, 200, KNOWN));
        assert_eq!(used_kib(&pool), 200);
        let whole = [
            small.complete(8 * KIB, || STRANGER),
            long.complete(200 * KIB, || KNOWN),
        ];
        assert!(whole.iter().all(Option::is_some));
        assert_eq!(used_kib(&pool), 208);
        drop((whole, upload(&pool, 300, STRANGER)));
        assert_eq!(used_kib(&pool), 0);
    }

    #[test]
    fn complete_bodies_of_one_account_leave_space_for_others() {
        let pool = pool(1);
        let bodies = [1, 2].map(|last| hold_all(&pool, 128, account(last)));
        assert_eq!(bodies.each_ref().map(Vec::len), [4, 2]);
        drop(bodies);
        assert_eq!((used_kib(&pool), pool.state.lock().complete.all()), (0, 0));
    }

    #[test]
    fn the_longest_bodies_leave_space_whatever_their_proof() {
        let pool = pool(1);
        let bodies = [KNOWN, unsigned(KNOWN), CLAIMED, NEW].map(|sender| hold_all(&pool, 200, sender));
        assert_eq!(bodies.each_ref().map(Vec::len), [2, 0, 1, 1]);
    }

    #[test]
    fn many_accounts_with_long_bodies_leave_a_quarter_of_the_pool() {
        let pool = pool(256);
        let _bodies: Vec<_> = (1..20)
            .map(|last| hold_all(&pool, 6 * KIB, account(last)))
            .collect();
        assert_eq!(used_kib(&pool), 192 << 10);
        assert!(hold(&pool, KIB, account(20)).is_some());
    }

    #[test]
    fn eight_accounts_leave_space_for_a_message_whichever_connections_they_use() {
        let pool = pool(32);
        let signed: Vec<_> = (1..=8).map(account).collect();
        let others: Vec<_> = signed.iter().copied().map(unsigned).collect();
        for flood in [[&signed, &others], [&others, &signed]] {
            for rounds in [1, 8] {
                let flood = flood.map(|senders| senders.repeat(rounds)).concat().repeat(20);
                let complete = |sender| pool.permit().complete(250_000, || sender);
                let _bodies: Vec<_> = flood.into_iter().map(complete).collect();
                let messages = [9, 10].map(|last| hold(&pool, KIB, account(last)));
                assert!(messages.iter().all(Option::is_some));
            }
        }
    }

    #[test]
    fn complete_bodies_count_when_uploads_are_evicted() {
        for hostile in [account(2), unsigned(account(2))] {
            let pool = pool(1);
            let _whole = hold(&pool, 500, account(2));
            let honest = upload(&pool, 320, account(1));
            let coming = upload(&pool, 200, hostile);
            assert!(hold(&pool, 10, KNOWN).is_some());
            assert!(coming.is_evicted() && !honest.is_evicted());
        }
    }

    #[test]
    fn unauthenticated_clients_are_evicted_first_and_then_the_slowest() {
        let pool = pool(1);
        let known = [(); 2].map(|()| upload(&pool, 300, KNOWN));
        let strangers = [(); 2].map(|()| upload(&pool, 200, STRANGER));
        let evicted = || [&known[0], &known[1], &strangers[0], &strangers[1]].map(BodyPermit::is_evicted);
        assert_eq!(evicted(), [false; 4]);
        let first = hold(&pool, 100, account(1)).unwrap();
        assert_eq!(evicted(), [false, false, true, false]);
        let second = hold(&pool, 300, account(2)).unwrap();
        assert_eq!(evicted(), [false, false, true, true]);
        assert!(hold(&pool, 100, STRANGER).is_none(), "it evicts no account");
        let third = hold(&pool, 100, account(3)).unwrap();
        assert_eq!(evicted(), [true, false, true, true]);
        assert_eq!(
            pool.metrics
                .backpressure_refusals
                .get(RefusalReason::RequestBytes),
            4
        );
        assert_eq!(pool.metrics.resources.read(Resource::RequestBodies).refusals, 4);
        drop((first, second, third));
        let [_, last] = known;
        assert!(last.complete(300 * KIB, || KNOWN).is_some());
        assert_eq!(used_kib(&pool), 0);
    }

    #[test]
    fn the_connection_of_an_unread_response_closes_when_others_need_the_space() {
        let pool = BodyPool::new(Resource::UnreadResponses, 1 << 20, &Arc::new(Metrics::new(&[])));
        let unread = |kib: usize| {
            let mut permit = pool.permit();
            let connection = connection();
            permit.grow(kib * KIB, &connection, Connection::close, || KNOWN);
            (permit, connection)
        };
        assert_eq!(unread(2_000).1.order(), Order::Serve, "it is alone");
        let first = unread(700);
        let second = unread(100);
        assert_eq!(used_kib(&pool), 800);
        let third = unread(300);
        assert_eq!(
            [&first, &second, &third].map(|(_, connection)| connection.order()),
            [Order::Close, Order::Serve, Order::Serve]
        );
        drop((first, second, third));
        assert_eq!(used_kib(&pool), 0);
    }

    #[test]
    fn the_id_of_a_key_alone_proves_little() {
        let pool = pool(1);
        let known = upload(&pool, 300, KNOWN);
        let claimed = upload(&pool, 700, CLAIMED);
        assert!(hold(&pool, 500, CLAIMED).is_some() && claimed.is_evicted() && !known.is_evicted());
    }

    #[test]
    fn the_largest_holder_is_evicted_first() {
        let pool = pool(1);
        let honest = upload(&pool, 200, account(1));
        let stalled: Vec<_> = (0..12)
            .map(|host| upload(&pool, 65, at(host, account(2))))
            .collect();
        let whole = hold(&pool, 200, CLAIMED);
        assert!(
            whole.is_some() && !honest.is_evicted(),
            "it is the slowest, and holds little"
        );
        assert!(stalled[0].is_evicted() && !stalled[11].is_evicted());
        drop((honest, stalled, whole));
        assert_eq!((used_kib(&pool), pool.state.lock().holders.len()), (0, 0));
    }

    #[test]
    fn a_new_client_gets_past_the_stalled_uploads_of_many_addresses() {
        let pool = pool(32);
        let stalled: Vec<_> = (0..128).map(|host| upload(&pool, 256, at(host, NEW))).collect();
        let mut permit = pool.permit();
        for kib in (100..=1_000).step_by(100) {
            assert!(grow(&mut permit, kib, at(128, NEW)), "{kib} KiB");
        }
        assert_eq!(stalled.iter().filter(|upload| upload.is_evicted()).count(), 4);
    }

    #[test]
    fn a_new_client_gets_past_the_stalled_uploads_of_a_few_accounts() {
        let pool = pool(1);
        let stalled = [1, 2, 3, 4].map(|last| upload(&pool, 256, account(last)));
        let first = hold(&pool, 200, NEW);
        assert!(first.is_some() && hold(&pool, 200, NEW).is_none());
        assert_eq!(
            stalled.each_ref().map(BodyPermit::is_evicted),
            [true, false, false, false]
        );
    }

    #[test]
    fn forgers_that_come_again_leave_space_for_the_first_try_of_a_client() {
        let pool = pool(1);
        let whole = hold_all(&pool, 128, CLAIMED);
        let coming = upload(&pool, 512, CLAIMED);
        assert!(whole.len() == 4 && hold(&pool, 128, NEW).is_some() && coming.is_evicted());
    }

    #[test]
    fn an_upload_that_trickles_is_slower_than_one_that_flows() {
        let pool = pool(1);
        let mut trickles = upload(&pool, 65, KNOWN);
        let mut flows = upload(&pool, 10, KNOWN);
        assert!(grow(&mut trickles, 66, KNOWN));
        for kib in (64..=1_000).step_by(64) {
            assert!(grow(&mut flows, kib, KNOWN));
        }
        assert!(trickles.is_evicted() && !flows.is_evicted());
        assert!(!grow(&mut trickles, 67, KNOWN));
        assert!(trickles.complete(67 * KIB, || KNOWN).is_none());
        // It needs more than there is, and nobody else is there.
        assert!(!grow(&mut flows, 1_025, KNOWN));
        assert_eq!(used_kib(&pool), 0);
    }
}
