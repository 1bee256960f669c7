//! The options with which a partition is started.

use std::sync::Arc;
use std::time::Duration;

use admission::Meters;
use journal::{Journal, JournalError};

use crate::capacity::HeldLimits;
use crate::encryption::Encryption;
use crate::maintenance::{Peers, Process};
use crate::owner::{Limits, Observer};
use crate::partition::contents_pool::BudgetLimits;
use crate::partition::inbox::InboxLimits;
use crate::protocol::{Clock, Forwarder, Random};
use crate::store::RecoveredPartition;

/// A function that opens the journal and replays it into the state. It runs on the commit thread.
pub type JournalOpener =
    Box<dyn FnOnce(&mut RecoveredPartition) -> Result<Box<dyn Journal>, JournalError> + Send>;

/// The configuration of a broker and its partition.
#[derive(Debug, Clone)]
pub struct BrokerOptions {
    /// The waiting periods that SQS prescribes, such as after a purge.
    pub limits: Limits,
    /// Limits on the requests that wait for the commit thread.
    pub inbox: InboxLimits,
    /// Limits on the content bytes in flight inside the server.
    pub budget: BudgetLimits,
    /// Maximum number of in-flight messages in one queue.
    pub in_flight_max: u64,
    /// Time for which dropped messages are kept, in seconds.
    pub dropped_seconds: u32,
    /// Limits on the total that all accounts may store.
    pub held: HeldLimits,
    /// Whether each request wakes the commit thread. Otherwise the reactors start a commit when they become idle.
    pub kick_on_push: bool,
    /// Whether the single reactor of a small machine runs commit turns itself while the disk is fast. This saves two
    /// thread wake-ups per batch.
    pub inline: bool,
    /// Bytes of log written after which a snapshot is taken. The threshold rises if the last snapshot was larger than
    /// this.
    pub snapshot_log_bytes: u64,
    /// Time within which deleted contents are erased from storage. If `None`, deleted contents are erased only when
    /// their space is needed.
    pub erase_after: Option<Duration>,
    /// Size of the in-memory cache for contents that are also on disk.
    pub cache_bytes: usize,
    /// Disk space to keep free. If `None`, a fraction of the file system's size is kept free.
    pub reserve_bytes: Option<u64>,
    /// The encryption settings. The first partition's settings apply to the whole process.
    pub encryption: Encryption,
    /// The monotonic and wall clocks.
    pub clock: Arc<dyn Clock>,
    /// The source of random bytes.
    pub random: Arc<dyn Random>,
    /// The interface to the running process, for example to abort it.
    pub process: Arc<dyn Process>,
    /// The receiver of metrics and state changes.
    pub observer: Arc<dyn Observer>,
    /// The meters that record the use of shared resources.
    pub meters: Meters,
    /// The connection to the leader, or `None` on a single node.
    pub forwarder: Option<Arc<dyn Forwarder>>,
    /// The other nodes, or `None` on a single node.
    pub peers: Option<Arc<dyn Peers>>,
}
