//! Findings about the nodes of a cluster.

use crate::findings::list::{Finding, FindingLevel};
use crate::findings::numbers::{LinkFault, Numbers};
use crate::findings::phrases::{amount, clause};

declare_findings! {
    /// No leader answers the node
    NoLeader {
        code: "no_leader",
        rank: 70,
        runbook: "no-leader",
        condition: "No leader has responded to this node for 3 seconds.",
        sentence: |_| Some("no leader, so requests are rejected".into()),
        alert: Some("HoldfastNoLeader"),
    }

    /// The cluster held more than three elections within 15 minutes
    FrequentElections {
        code: "frequent_elections",
        rank: 340,
        runbook: "no-leader",
        condition: "There were more than three elections in 15 minutes.",
        sentence: |Finding { numbers, .. }| {
            Some(format!("{} in the last 15 min", amount(numbers.count, "leader election")?))
        },
        alert: Some("HoldfastElections"),
    }

    /// The node is unreachable, cut off, halted or drained
    NodeDown {
        code: "node_down",
        rank: 310,
        runbook: "a-node-is-gone-or-behind",
        condition: "A node is unreachable, cut off, halted or drained. For an unreachable one, \
            `link_fault` reports [what responds at its \
            address](cluster-rules.md#why-a-node-is-unreachable).",
        sentence: |finding| Some(node_down(finding.level, &finding.numbers)),
        alert: Some("HoldfastNodeGone"),
    }

    /// The node is starting or catching up
    NodeBehind {
        code: "node_behind",
        rank: 320,
        runbook: "a-node-is-gone-or-behind",
        condition: "A node is starting or catching up.",
        sentence: |_| Some("catching up".into()),
        alert: Some("HoldfastNodeBehind"),
    }

    /// The node was removed from its cluster, and is still running
    NodeRemoved {
        code: "node_removed",
        rank: 300,
        runbook: "a-node-was-removed",
        condition: "This node was removed from its cluster, and still runs. The members do not report it.",
        sentence: |_| {
            let text = "was removed from its cluster; stop it, or start it with an empty data directory to \
                join again";
            Some(text.into())
        },
    }

    /// The node is a member without a vote, or the cluster has too few voters to survive a failure
    NoVote {
        code: "no_vote",
        rank: 330,
        runbook: "a-node-has-no-vote",
        condition: "A node serves but has no vote, the cluster has two voters, or none of the other seeds \
            has joined the only node.",
        sentence: no_vote,
        alert: Some("HoldfastNodeWithoutVote"),
    }

    /// Round trips from the node to a majority are too long for it to lead
    SlowLink {
        code: "slow_link",
        rank: 200,
        runbook: "slow-links",
        condition: "Round trips from a node to a majority exceed [the limit for a \
            leader](cluster-rules.md#distance-between-nodes). Critical if the node has no leader, and half \
            of the limit is then enough.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "round trips to a majority take {:.0} ms, so it cannot lead; raise {}",
                numbers.round_trip_millis?,
                numbers.option.as_ref()?
            ))
        },
    }

    /// The node has halted because it has acknowledged entries that the other nodes have lost
    LastGoodCopy {
        code: "last_good_copy",
        rank: 10,
        runbook: "last-good-copy",
        condition: "A node has halted, because it has acknowledged entries that the others have lost.",
        sentence: |_| {
            let text = "halted with acknowledged messages that the other nodes have lost; keep its data \
                directory, and never start it empty";
            Some(text.into())
        },
    }

    /// A copy of a member dials the node, and is refused
    CloneRefused {
        code: "clone_refused",
        rank: 40,
        runbook: "cloned-nodes",
        condition: "A node rejects a process that has a member's id, but does not respond at that member's \
            address. `peer` is the address that the process advertises.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "refuses a copy of a member, which advertises {}; find and stop that copy",
                numbers.peer.as_ref()?
            ))
        },
    }

    /// The cluster refuses the node, because it has the id of a member at another address
    NodeIsClone {
        code: "node_is_clone",
        rank: 30,
        runbook: "cloned-nodes",
        condition: "The cluster rejects this node, because its id belongs to the member at `peer`. Both \
            findings end about 10 seconds after the process has stopped.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "refused by its cluster: it is a copy of the member at {}, or has moved from there",
                numbers.peer.as_ref()?
            ))
        },
    }

    /// Two clusters serve at one set of seeds
    TwoClusters {
        code: "two_clusters",
        rank: 20,
        runbook: "two-clusters",
        condition: "A node of another cluster responds at a seed or at a member's address, and both \
            clusters have a leader. If their secrets differ, a cluster that has a leader reports the other \
            by its rejected handshakes, and so does a lone node that the other keeps dialling. With TLS, \
            they need a common CA. Critical.",
        sentence: |Finding { numbers, .. }| {
            Some(format!(
                "two clusters serve at the same seeds, and {} belongs to the other one; stop one of them",
                numbers.peer.as_ref()?
            ))
        },
    }

    /// Links between nodes are neither authenticated nor encrypted
    LinksInsecure {
        code: "links_insecure",
        rank: 750,
        runbook: "insecure-links",
        condition: "The cluster runs without a secret or certificates (`held`).",
        sentence: |_| {
            let text = "traffic between nodes is neither authenticated nor encrypted; set cluster.secret";
            Some(text.into())
        },
        alert: Some("HoldfastLinksInsecure"),
    }
}

fn node_down(level: FindingLevel, numbers: &Numbers) -> String {
    if level == FindingLevel::Held {
        return "drained, not serving requests".into();
    }
    let fault = clause(": ", numbers.link_fault.map(LinkFault::words));
    format!("not serving requests{fault}")
}

fn no_vote(Finding { subject, .. }: &Finding) -> Option<String> {
    let lead = if subject.node.is_none() {
        "a node is missing or "
    } else {
        ""
    };
    Some(format!(
        "{lead}has no vote, so the cluster tolerates fewer failures"
    ))
}
