//! Findings about the nodes of a cluster.

use crate::findings::list::FindingLevel;
use crate::findings::numbers::LinkFault;
use crate::findings::phrases::{amount, clause};

declare_findings! {
    /// No leader has responded to this node for 3 seconds.
    NoLeader: "no_leader", rank 70, runbook "no-leader" {
        sentence: |_| "no leader, so requests are rejected",
        alert: "HoldfastNoLeader",
    }

    /// There were more than three elections in 15 minutes.
    FrequentElections: "frequent_elections", rank 340, runbook "no-leader" {
        sentence: |numbers| format!("{} in the last 15 min", amount(numbers.count, "leader election")?),
        alert: "HoldfastElections",
    }

    /// A node is unreachable, cut off, halted or drained. For an unreachable one, `link_fault` reports [what
    /// responds at its address](cluster-rules.md#why-a-node-is-unreachable).
    NodeDown: "node_down", rank 310, runbook "a-node-is-gone-or-behind" {
        sentence: |numbers, finding| if finding.level == FindingLevel::Held {
            "drained, not serving requests".to_owned()
        } else {
            format!("not serving requests{}", clause(": ", numbers.link_fault.map(LinkFault::words)))
        },
        alert: "HoldfastNodeGone",
    }

    /// A node is starting or catching up.
    NodeBehind: "node_behind", rank 320, runbook "a-node-is-gone-or-behind" {
        sentence: |_| "catching up",
        alert: "HoldfastNodeBehind",
    }

    /// This node was removed from its cluster, and still runs. The members do not report it.
    NodeRemoved: "node_removed", rank 300, runbook "a-node-was-removed" {
        sentence: |_| "was removed from its cluster; stop it, or start it with an empty data directory to \
            join again",
    }

    /// A node serves but has no vote, the cluster has two voters, or none of the other seeds has joined the
    /// only node.
    NoVote: "no_vote", rank 330, runbook "a-node-has-no-vote" {
        sentence: |_, finding| match finding.subject.node {
            Some(_) => "has no vote, so the cluster tolerates fewer failures",
            None => "a node is missing or has no vote, so the cluster tolerates fewer failures",
        },
        alert: "HoldfastNodeWithoutVote",
    }

    /// Round trips from a node to a majority exceed [the limit for a
    /// leader](cluster-rules.md#distance-between-nodes). Critical if the node has no leader, and half of the
    /// limit is then enough.
    SlowLink: "slow_link", rank 200, runbook "slow-links" {
        sentence: |numbers| format!(
            "round trips to a majority take {:.0} ms, so it cannot lead; raise {}",
            numbers.round_trip_millis?,
            numbers.option.as_ref()?
        ),
    }

    /// A node has halted, because it has acknowledged entries that the others have lost.
    LastGoodCopy: "last_good_copy", rank 10, runbook "last-good-copy" {
        sentence: |_| "halted with acknowledged messages that the other nodes have lost; keep its data \
            directory, and never start it empty",
    }

    /// A node rejects a process that has a member's id, but does not respond at that member's address. `peer`
    /// is the address that the process advertises.
    CloneRefused: "clone_refused", rank 40, runbook "cloned-nodes" {
        sentence: |numbers| format!(
            "refuses a copy of a member, which advertises {}; find and stop that copy",
            numbers.peer.as_ref()?
        ),
    }

    /// The cluster rejects this node, because its id belongs to the member at `peer`. This finding and
    /// `clone_refused` end about 10 seconds after the process has stopped.
    NodeIsClone: "node_is_clone", rank 30, runbook "cloned-nodes" {
        sentence: |numbers| format!(
            "refused by its cluster: it is a copy of the member at {}, or has moved from there",
            numbers.peer.as_ref()?
        ),
    }

    /// A node of another cluster responds at a seed or at a member's address, and both clusters have a
    /// leader. If their secrets differ, a cluster that has a leader reports the other by its rejected
    /// handshakes, and so does a lone node that the other keeps dialling. With TLS, they need a common CA.
    /// Critical.
    TwoClusters: "two_clusters", rank 20, runbook "two-clusters" {
        sentence: |numbers| format!(
            "two clusters serve at the same seeds, and {} belongs to the other one; stop one of them",
            numbers.peer.as_ref()?
        ),
    }

    /// The cluster runs without a secret or certificates (`held`).
    LinksInsecure: "links_insecure", rank 750, runbook "insecure-links" {
        sentence: |_| "traffic between nodes is neither authenticated nor encrypted; set cluster.secret",
        alert: "HoldfastLinksInsecure",
    }
}
