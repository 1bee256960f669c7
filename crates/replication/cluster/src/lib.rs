//! The journal driver for a Raft cluster: nothing that a quorum of nodes has acknowledged is lost.
//!
//! openraft decides which entries are committed, and is not visible outside this crate. The Raft log and vote are
//! stored in the journal's segments, and Raft messages travel over [`link`] connections. The Raft state machine
//! delivers committed entries, in order, to the partition's owner, which alone responds to clients.
//!
//! [`Cluster`] is the handle of a running node, [`Node`] wraps its Raft instance, and [`ClusterJournal`] is the journal
//! that the owner uses. Start reading at `serving/open.rs`, then `raft/driver.rs`.

#![forbid(unsafe_code)]

mod health;
mod membership;
mod protocol;
mod raft;
mod serving;
mod state;

pub use health::peer_links::{LinkFailure, PeerLink};
pub use membership::changes::{Change, ChangeError};
pub use membership::former_cluster::{FormerCluster, Presence};
pub use membership::founding::{FirstNode, first_node, recovered_node};
pub use membership::quorum::{Absence, Member, Quorum};
pub use membership::survey::{Report, SurveyedNode};
pub use membership::token::{JoinAnswer, JoinQuestion, JoinToken, TOKEN_LIFE_MAX, TokenError};
pub use protocol::messages::Kind;
pub use raft::driver::ClusterJournal;
pub use raft::log::timings::{DiskHealth, SyncObserver};
pub use raft::node::{ENTRIES_KEPT, ElectionSilence, Node, NodeError, NodeOptions, Role, View};
pub use raft::peer::{CallError, CallFuture, Peers};
pub use serving::open::OpenError;
pub use state::cluster::{Cluster, Settings, World};
pub use state::conflicts::Conflict;
pub use state::counts::LinkCounts;
pub use state::halt::HaltCause;
