//! A Raft cluster of three real processes, and SQS calls that retry during elections.

use std::sync::atomic::{AtomicU8, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use crate::port::Port;
use crate::server::{Launch, Server};
use crate::sqs::{Refusal, Sqs};
use crate::wait::wait_for;

/// Default timeout for a test that waits for a condition.
pub const LIMIT: Duration = Duration::from_secs(30);
/// The cluster secret of a [`Trio`].
pub const SECRET: &str = "a secret of the tests that is long enough";
/// The queue that [`create_queue`] creates and [`drain`] empties.
pub const QUEUE: &str = "jobs";
const SEEDS_VARIABLE: &str = "HOLDFAST_CLUSTER_SEEDS";
const LEASE_SECONDS: u64 = 600;

/// Returns three loopback addresses that are reserved for this process. Picking a free port is not enough, because an
/// outgoing connection could take the port before the node binds.
pub fn own_addresses() -> [String; 3] {
    static NEXT: AtomicU8 = AtomicU8::new(1);
    if cfg!(not(target_os = "linux")) {
        // Only Linux routes all of 127.0.0.0/8 to loopback, so reserve ports instead, until the process exits.
        let reserve = || Box::leak(Box::new(Port::reserve().expect("a thousand ports suffice")));
        return [(); 3].map(|()| reserve().address().to_string());
    }

    let first = NEXT.fetch_add(3, Ordering::Relaxed);
    let [high, low] = [std::process::id() / 250 % 250 + 1, std::process::id() % 250];
    [0, 1, 2].map(|number| format!("127.{high}.{low}.{}:7901", first + number))
}

/// A Raft cluster of three nodes.
#[derive(Debug)]
pub struct Trio {
    pub nodes: Vec<Server>,
}

impl Trio {
    /// Starts three nodes, which form a cluster.
    pub fn form() -> Result<Self> {
        Self::form_with(&[])
    }

    /// Starts a cluster with these environment variables set on all nodes.
    pub fn form_with(variables: &[(&str, &str)]) -> Result<Self> {
        Self::form_of(|_, launch| {
            let set = |launch: Launch, (name, value): &(&str, &str)| launch.variable(name, value);
            variables.iter().fold(launch, set)
        })
    }

    /// Starts a cluster. `change` receives each node's index and adjusts that node's [`Launch`].
    pub fn form_of(change: impl Fn(usize, Launch) -> Launch) -> Result<Self> {
        Self::form_from(&Launch::dev(), change)
    }

    /// Starts a cluster like [`Self::form_of`], based on `launch` instead of [`Launch::dev`].
    pub fn form_from(launch: &Launch, change: impl Fn(usize, Launch) -> Launch) -> Result<Self> {
        let addresses = own_addresses();
        let seeds = addresses.join(",");

        let starts = addresses.iter().enumerate().map(|(number, address)| {
            let launch = change(number, member(launch.clone(), address, &seeds));
            thread::spawn(move || Server::start(launch))
        });
        let starts: Vec<_> = starts.collect();

        let nodes = starts
            .into_iter()
            .map(|start| start.join().expect("a start does not panic"));
        Ok(Self {
            nodes: nodes.collect::<Result<_>>()?,
        })
    }

    /// Starts an additional node that joins the cluster.
    pub fn join(&self, launch: Launch) -> Result<Server> {
        Server::start(self.joining(launch)?)
    }

    /// Starts an additional node with the cluster's settings, without waiting for readiness.
    pub fn join_unready(&self, launch: Launch) -> Result<Server> {
        Server::start_unready(self.joining(launch)?)
    }

    fn joining(&self, launch: Launch) -> Result<Launch> {
        let seeds = self.nodes[0]
            .launch
            .value_of(SEEDS_VARIABLE)
            .context("the first node has no seeds")?;
        let [address, ..] = own_addresses();
        Ok(member(launch, &address, &format!("{seeds},{address}")))
    }

    /// Waits for a leader, and returns the leader's index in `nodes`.
    pub fn leader(&self) -> Result<usize> {
        wait_for("a leader", LIMIT, || {
            for (number, node) in self.nodes.iter().enumerate() {
                let Ok(reply) = node.get("/api/cluster/status") else {
                    continue;
                };
                let status: Value = serde_json::from_slice(&reply.body)?;
                if status["role"] == "leader" {
                    return Ok(Some(number));
                }
            }
            Ok(None)
        })
    }

    pub fn logs(&self) -> String {
        self.nodes
            .iter()
            .map(Server::log_tail)
            .collect::<Vec<_>>()
            .join("\n")
    }
}

fn member(launch: Launch, address: &str, seeds: &str) -> Launch {
    launch
        .variable("HOLDFAST_CLUSTER_LISTEN", address)
        .variable(SEEDS_VARIABLE, seeds)
        .variable("HOLDFAST_CLUSTER_SECRET", SECRET)
}

fn body_of(message: &Value) -> Result<String> {
    Ok(message["Body"]
        .as_str()
        .context("a message without a body")?
        .to_owned())
}

/// Returns true if an SDK would retry the call.
pub fn is_retryable(refusal: &Refusal) -> bool {
    refusal.status == 503
}

/// Calls an SQS action and retries on 503, as an SDK does. Nodes respond with 503 briefly during an election.
pub fn patiently(sqs: &mut Sqs, action: &str, input: Value) -> Result<Value> {
    wait_for(action, LIMIT, || match sqs.try_call(action, &input)? {
        Ok(output) => Ok(Some(output)),
        Err(refusal) if is_retryable(&refusal) => Ok(None),
        Err(refusal) => bail!("{action} was refused: {refusal:?}"),
    })
}

pub fn create_queue(trio: &Trio) -> Result<()> {
    let input = json!({ "QueueName": QUEUE });
    patiently(&mut trio.nodes[0].sqs(), "CreateQueue", input).map(|_| ())
}

/// Receives and deletes until nothing is visible.
pub fn drain(sqs: &mut Sqs) -> Result<Vec<String>> {
    let mut bodies = Vec::new();
    loop {
        let input =
            json!({ "QueueUrl": QUEUE, "MaxNumberOfMessages": 10, "VisibilityTimeout": LEASE_SECONDS });
        let mut output = patiently(sqs, "ReceiveMessage", input)?;

        let Value::Array(messages) = output["Messages"].take() else {
            return Ok(bodies);
        };
        if messages.is_empty() {
            return Ok(bodies);
        }

        for message in messages {
            bodies.push(body_of(&message)?);
            let input = json!({ "QueueUrl": QUEUE, "ReceiptHandle": message["ReceiptHandle"] });
            patiently(sqs, "DeleteMessage", input)?;
        }
    }
}

/// Advances the clock past the visibility timeout that [`drain`] uses.
pub fn advance(node: &Server) -> Result<()> {
    wait_for("the clock to be turned", LIMIT, || {
        Ok(node.advance(Duration::from_secs(LEASE_SECONDS + 1)).ok())
    })
}
