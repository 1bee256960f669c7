//! What the reactors, the commit thread and its helpers share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use journal::{Journal, JournalError};
use queue_core::{Command, Handle};
use tokio::runtime;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep_until};
use turns::Turns;
use types::QueueId;

use crate::capacity::room::Found;
use crate::deliveries::forwarded::{Arrived, ForwardedReceives};
use crate::deliveries::unconfirmed::Unconfirmed;
use crate::maintenance::process::Process;
use crate::owner::observer::Observer;
use crate::owner::state::{HeldLimits, Limits, Now};
use crate::owner::state_clock::SharedClock;
use crate::partition::budget::{Budget, BudgetLimits};
use crate::partition::driver::Drivers;
use crate::partition::inbox::{Inbox, InboxLimits};
use crate::partition::policies::Policies;
use crate::partition::rights::Rights;
use crate::partition::seal::Seals;
use crate::partition::stall::Stall;
use crate::partition::taps::Taps;
use crate::partition::topic_table::TopicTable;
use crate::partition::windows::Windows;
use crate::protocol::clock::Clock;
use crate::protocol::forward::encode_request;
use crate::protocol::leader::{Drain, Leader};
use crate::protocol::random::Random;
use crate::protocol::request::{Input, Reply, Request, WaiterId};
use crate::store::progress::Progress;
use crate::store::replay::Recovered;

/// How long the node that leads waits at most to hear of answers that have arrived.
const CONFIRMED_EVERY: Duration = Duration::from_millis(5);

/// Where a client waits for its answer.
pub(crate) type ReplyTo = oneshot::Sender<Reply>;

/// Opens the journal and replays it into the state; runs on the commit thread.
pub type JournalOpener = Box<dyn FnOnce(&mut Recovered) -> Result<Box<dyn Journal>, JournalError> + Send>;

/// How a broker runs.
#[derive(Debug, Clone)]
pub struct BrokerOptions {
    /// The waits of SQS.
    pub limits: Limits,
    /// How much may wait for the commit thread.
    pub inbox: InboxLimits,
    /// How many bytes of contents may be in flight inside the server.
    pub budget: BudgetLimits,
    /// Most messages of one queue that may be in flight.
    pub in_flight_max: u64,
    /// How much all accounts may hold together.
    pub held: HeldLimits,
    /// Whether each request wakes the commit thread. Otherwise the reactors do, when they run out of work.
    pub kick_on_push: bool,
    /// Whether the one reactor of a small machine commits by itself when it runs out of work, while the disk is quick:
    /// it saves two wake-ups a batch.
    pub inline: bool,
    /// Bytes of log after which a snapshot is taken, or more if the last snapshot was larger.
    pub snapshot_log_bytes: u64,
    /// Memory for contents of messages that also lie on the disk.
    pub cache_bytes: usize,
    /// Room that is kept free on the disk; a part of the file system if `None`.
    pub reserve_bytes: Option<u64>,
    /// The clocks.
    pub clock: Arc<dyn Clock>,
    /// Random bytes.
    pub random: Arc<dyn Random>,
    /// The process that this is.
    pub process: Arc<dyn Process>,
    /// Who counts.
    pub observer: Arc<dyn Observer>,
    /// The way to the node that leads; none if this one is alone.
    pub leader: Option<Arc<dyn Leader>>,
}

/// What a broker is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// It reads what the journal kept; no request is taken.
    Recovering,
    /// It serves.
    Serving,
    /// It finishes what it accepted; no receive waits any more.
    Stopping,
    /// It has ended, in order or because the journal failed.
    Stopped,
}

impl Status {
    const ALL: [Self; 4] = [Self::Recovering, Self::Serving, Self::Stopping, Self::Stopped];
}

/// What the reactors and the commit thread share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) inbox: Inbox<ReplyTo>,
    pub(crate) options: BrokerOptions,
    pub(crate) seals: Seals,
    pub(crate) drivers: Drivers,
    /// Hears when the service has ended, in order or not.
    pub(crate) ended: Notify,
    pub(crate) policies: Policies,
    pub(crate) topics: TopicTable,
    pub(crate) taps: Taps,
    pub(crate) scans: Turns,
    pub(crate) rights: Rights,
    pub(crate) windows: Windows,
    /// Calls that describe many queues.
    pub(crate) listings: Windows,
    pub(crate) progress: Arc<Progress>,
    pub(crate) budget: Arc<Budget>,
    pub(crate) room: Found,
    pub(crate) stall: Stall,
    /// Whether requests are this owner's to answer, as far as the commit thread knew last.
    leads: AtomicBool,
    /// Hears when `leads` has changed.
    pub(crate) roles: Notify,
    pub(crate) drain: Drain,
    pub(crate) forwarded: Arc<ForwardedReceives>,
    pub(crate) unconfirmed: Arc<Unconfirmed>,
    pub(crate) arrived: Arrived,
    /// The state clock as it was after the last turn.
    pub(crate) clock: SharedClock,
    /// The feature level of the cluster.
    pub(crate) level: AtomicU32,
    /// Whether this node has had everything that the leader had when it was started. Alone it has all that there is.
    pub(crate) has_caught_up: AtomicBool,
    /// Whether a follower has said since the last turn that it is behind.
    pub(crate) is_follower_behind: AtomicBool,
    /// The least memory that a follower has said it has left, since the commit thread last looked.
    pub(crate) follower_memory_left: AtomicU64,
    status: AtomicU8,
}

impl Shared {
    pub(crate) fn new(options: BrokerOptions) -> Self {
        let inbox = Inbox::new(options.inbox, options.kick_on_push);
        Self {
            inbox,
            seals: Seals::default(),
            policies: Policies::default(),
            topics: TopicTable::default(),
            taps: Taps::new(options.budget.bytes_max),
            scans: Turns::new(1),
            rights: Rights::default(),
            windows: Windows::default(),
            listings: Windows::default(),
            progress: Arc::default(),
            budget: Arc::new(Budget::new(options.budget)),
            room: Found::default(),
            stall: Stall::default(),
            drivers: Drivers::new(options.inline),
            ended: Notify::new(),
            leads: AtomicBool::new(false),
            roles: Notify::new(),
            drain: Drain::default(),
            forwarded: Arc::default(),
            unconfirmed: Arc::default(),
            arrived: Arrived::default(),
            clock: SharedClock::default(),
            level: AtomicU32::new(0),
            has_caught_up: AtomicBool::new(options.leader.is_none()),
            is_follower_behind: AtomicBool::new(false),
            follower_memory_left: AtomicU64::new(u64::MAX),
            options,
            status: AtomicU8::new(0),
        }
    }

    pub(crate) fn status(&self) -> Status {
        Status::ALL[usize::from(self.status.load(Ordering::Acquire)).min(Status::ALL.len() - 1)]
    }

    /// Moves on to a later status; never back.
    pub(crate) fn advance(&self, to: Status) {
        let code = Status::ALL.iter().position(|status| *status == to).unwrap_or(0);
        self.status
            .fetch_max(u8::try_from(code).unwrap_or(0), Ordering::AcqRel);
    }

    /// Whether requests are this owner's to answer.
    pub(crate) fn leads(&self) -> bool {
        self.leads.load(Ordering::Acquire)
    }

    /// Says whose requests are.
    pub(crate) fn set_leads(&self, leads: bool) {
        if self.leads.swap(leads, Ordering::AcqRel) != leads {
            self.roles.notify_waiters();
        }
    }

    /// Ends the service: whoever waits for an answer learns that none will come.
    pub(crate) fn end(&self) {
        self.inbox.abandon();
        self.advance(Status::Stopped);
        self.drop_committer();
        self.ended.notify_one();
    }

    pub(crate) fn now(&self) -> Now {
        Now {
            monotonic: self.options.clock.monotonic(),
            wall: self.options.clock.wall(),
        }
    }

    /// Gives a request that has no answer to the owner that leads. It is lost only if there is none for a while, or after
    /// the end of this one: then leases run their time.
    pub(crate) fn tell(&self, request: Request) {
        match &self.options.leader {
            Some(leader) if !self.leads() => leader.tell(encode_request(&request).into()),
            _ => {
                if self.inbox.push(Input { request, reply: None }).is_ok() {
                    self.inbox.kick();
                }
            }
        }
    }

    /// Tells the node that leads that the answer of a receive has reached its client, together with those of the next moment.
    pub(crate) fn confirm(self: &Arc<Self>, waiter: WaiterId) {
        if !self.arrived.add(waiter) {
            return;
        }
        let shared = self.clone();
        let tell = move || {
            let waiters = shared.arrived.take();
            shared.tell(Request::Delivered { waiters });
        };
        match runtime::Handle::try_current() {
            Ok(runtime) => {
                runtime.spawn(async move {
                    sleep_until(Instant::now() + CONFIRMED_EVERY).await;
                    tell();
                });
            }
            Err(_) => tell(),
        }
    }

    /// Asks the owner to undo receives.
    pub(crate) fn give_back(&self, handles: impl Iterator<Item = Handle>) {
        self.release(handles.collect(), |queue, handles| Command::GiveBack {
            queue,
            handles,
        });
    }

    /// Asks the owner to keep messages hidden for the time of their lease, without counting the receive.
    pub(crate) fn withhold(&self, handles: Vec<Handle>) {
        self.release(handles, |queue, handles| Command::Withhold { queue, handles });
    }

    fn release(&self, handles: Vec<Handle>, command: impl FnOnce(QueueId, Vec<Handle>) -> Command) {
        if let Some(queue) = handles.first().map(|handle| handle.queue) {
            self.tell(Request::Release(command(queue, handles)));
        }
    }
}
