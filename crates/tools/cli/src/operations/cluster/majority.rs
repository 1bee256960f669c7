//! Asks a node whether its cluster can commit without it.

use admin_model::deployment::cluster::{ListNodes, Node, NodeList};
use admin_model::route::Nothing;
use client::{Endpoint, Method};
use serde::Deserialize;

use super::routes::send;
use crate::connection::control::call;
use crate::connection::request::Answer;
use crate::invocation::failure::{Failure, Kind};

/// The answer for one node.
#[derive(Debug)]
pub(crate) struct Verdict {
    /// The node's address in the cluster.
    pub(crate) address: String,
    /// The reason that stopping the node ends the majority, or `None` if the node can be stopped.
    pub(crate) warning: Option<String>,
    pub(crate) voter_count: usize,
}

#[derive(Deserialize)]
struct OwnStatus {
    id: String,
    address: String,
}

impl Verdict {
    /// Fetches the verdict for the node with this control port. Returns `None` if the server is not a cluster node.
    pub(crate) fn fetch(control: &Endpoint, token: Option<&str>) -> Result<Option<Self>, Failure> {
        let list = match send::<ListNodes>(control, token, &Nothing {}, &Nothing {}) {
            Err(failure) if failure.kind == Kind::NotFound => return Ok(None),
            list => list?.reply,
        };

        let own = call(control, Method::Get, "/api/cluster/status", None)?;
        let OwnStatus { id, address } = Answer::read(own)?.reply;

        // A node that is not listed has not joined yet, so nothing depends on it.
        let node = list.nodes.iter().find(|node| node.id == id);

        Ok(Some(Self {
            address,
            warning: node.and_then(|node| node.stop_warning.clone()),
            voter_count: voters(&list).count(),
        }))
    }
}

/// Returns the voters. The role of an unreachable learner is unknown, so it is among them.
pub(super) fn voters(list: &NodeList) -> impl Iterator<Item = &Node> {
    list.nodes
        .iter()
        .filter(|node| node.role != "learner" && node.role != "removed")
}
