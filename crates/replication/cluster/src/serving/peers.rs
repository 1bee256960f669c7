//! Implementations of the traits through which the broker and Raft reach the other nodes.

use std::time::Duration;

use broker::{Checkpoint, Fullness, Margin, NeededContents};
use bytes::Bytes;
use journal::Space;
use link::{LinkError, NodeId, Request, Target};
use tokio::time::Instant;
use types::LogIndex;

use crate::health::{agreement, disk_space};
use crate::protocol::messages::{self, Kind};
use crate::raft::peer::{CallError, CallFuture, FOLLOWS_WITHIN, Peers};
use crate::state::cluster::Cluster;

impl broker::Peers for Cluster {
    fn compare(&self, checkpoint: Checkpoint) {
        // The links do not exist until the log is read, so nothing is compared during startup.
        if self.0.links.get().is_some() {
            agreement::send_checkpoint(self, checkpoint);
        }
    }

    fn level(&self, unheard: u32) -> u32 {
        let Some(node) = self.started() else { return 0 };
        let view = node.view();
        let others = view.members.into_keys().filter(|id| *id != view.id);
        let lowest = self.0.levels.lowest(others, unheard);
        lowest.unwrap_or_else(broker::level_max)
    }

    fn quorum_margin(&self) -> Option<Margin> {
        self.free_space().quorum_margin()
    }

    fn disk_space(&self, space: Space, fullness: Fullness) -> bool {
        self.free_space().measured(space);
        // During startup there are no links, so only this node's disk is considered.
        self.0.links.get().map_or(fullness != Fullness::Short, |_| {
            disk_space::on_measurement(self, space, fullness)
        })
    }

    fn damaged(&self) {
        if let Some(node) = self.started() {
            node.damaged();
        }
    }

    fn raised(&self, level: u32) {
        self.0.levels.raised(level);
        if let Some(links) = self.0.links.get() {
            links.set_level_min(level);
        }
    }
}

impl Peers for Cluster {
    fn is_heard(&self, node: u64) -> bool {
        let heard = || self.0.links.get()?.last_heard(NodeId::new(node)?);
        heard().is_some_and(|at| at.elapsed() < FOLLOWS_WITHIN)
    }

    fn reverted(&self, node: u64, address: &str) {
        self.notify_reverted(node, address);
    }

    fn contradicted(&self, index: LogIndex) {
        self.halt_as_last_good_copy(index);
    }

    fn keep_only(&self, needed: &NeededContents, has_dead_copies: bool) {
        if let Some(broker) = self.broker() {
            broker.keep_only(needed, has_dead_copies);
        }
    }

    fn call<'a>(
        &'a self,
        node: u64,
        address: &'a str,
        kind: Kind,
        body: Bytes,
        within: Duration,
    ) -> CallFuture<'a> {
        Box::pin(async move {
            let (Some(id), Some(links)) = (NodeId::new(node), self.0.links.get()) else {
                let reason = "the links are not open yet".to_owned();
                return Err(CallError::NotSent { node, reason });
            };

            // Give priority to the requests that affect leadership: everything except large appends and large state
            // transfer parts.
            let has_priority = !matches!(kind, Kind::Append | Kind::SyncPart) || body.len() < 1_024;
            let mut request = Request::new(messages::number(kind), body);
            request.has_priority = has_priority;

            let target = Target::node(id, address);
            let answer = links.call(&target, request, Instant::now() + within).await;
            answer.map_err(|error| match error {
                LinkError::NotSent(cause) => CallError::NotSent {
                    node,
                    reason: cause.to_string(),
                },
                LinkError::Unknown(cause) => CallError::Unknown {
                    node,
                    reason: cause.to_string(),
                },
            })
        })
    }
}
