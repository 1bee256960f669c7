//! Carries the calls of a workflow workload (`history::workflows`) to the nodes over HTTP, and records their replies.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use harness::Random;
use history::coverage;
use history::jobs::{JobState, LEASE_SECONDS, MAX_ATTEMPTS, Workload};
use history::workflows::rounds::has_rounds;
use history::workflows::{
    Action, Counts, DatedWait, Drain, Part, QUEUES, SERIAL, WaitFor, Work, Worker, WorkflowCall,
    WorkflowReply, WorkflowView, queue_of,
};
use serde_json::{Value, json};

use crate::clients::text;
use crate::jobs::{DRAIN_LIMIT, IdleConnection, Request, exchange, put};
use crate::{NODES, RunContext};

/// What a run with workflows must have met.
pub(crate) const REQUIRED: [(&str, u64); 5] = [
    (coverage::WORKFLOW_FINISHED, 5),
    (coverage::WORKFLOW_SERIAL, 1),
    (coverage::WORKFLOW_UNDER_FAULTS, 1),
    (coverage::WORKFLOW_STEP, 5),
    (coverage::WORKFLOW_GATHERED, 1),
];
/// The clients that work on workflows, and the one that drains them, by their numbers in the history.
pub(crate) const WORKERS: [u32; 3] = [2_000, 2_001, 2_002];
const DRAINER: u32 = 2_003;
/// The longest pause between two calls of a worker.
const THINK_MICROS: u64 = 80_000;

/// Limits the serial queue.
pub(crate) fn configure(shared: &RunContext) -> Result<()> {
    put(
        shared,
        &format!("/limits/{}", QUEUES[SERIAL]),
        &json!({ "concurrency": 1 }),
    )
}

/// Starts workflows and works on them until the run is over.
pub(crate) fn work(shared: &RunContext, process: u32, seed: u64) {
    let mut random = Random::new(seed);
    let worker = Worker::new(process, THINK_MICROS, |bound| random.below(bound));
    let worker = worker.with_rounds(true);
    run(shared, process, worker, || shared.is_over());
}

/// Brings every workflow to its end.
pub(crate) fn drain(shared: &RunContext) -> Result<()> {
    let began = Instant::now();
    let is_late = || began.elapsed() >= DRAIN_LIMIT;
    run(
        shared,
        DRAINER,
        Drain::new(DRAINER, &shared.recorder.workflow_operations()),
        is_late,
    );
    ensure!(!is_late(), "some workflows had not ended after {DRAIN_LIMIT:?}");
    Ok(())
}

fn run(
    shared: &RunContext,
    process: u32,
    mut workload: impl Workload<WorkflowCall, WorkflowReply>,
    is_over: impl Fn() -> bool,
) {
    let mut random = Random::new(process.into());
    let mut connections: [IdleConnection; NODES] = Default::default();
    while !is_over()
        && let Some((pause, call)) = workload.next(shared.now())
    {
        thread::sleep(Duration::from_micros(pause));
        let node = random.below(NODES as u64) as usize;
        let address = shared.directory.lock().expect("nobody panics with it")[node];
        // A call that was never sent stays out of the history, where it would excuse what the servers do wrong.
        let Some(address) = address else {
            workload.hear(shared.now(), call, &WorkflowReply::Unknown);
            continue;
        };
        let ticket = shared
            .recorder
            .invoke_workflow(process, node as u32, shared.now(), call.clone());
        let reply = request(&call).map_or(WorkflowReply::Done, |request| {
            let answer = exchange(&mut connections[node], address, request);
            answer.map_or(WorkflowReply::Unknown, |(status, body)| {
                reply(&call, status, &body)
            })
        });
        workload.hear(shared.now(), call, &reply);
        shared.recorder.complete_workflow(ticket, shared.now(), reply);
    }
}

/// Returns none for the code of a step, which sends nothing.
fn request(call: &WorkflowCall) -> Option<Request> {
    let (id, action) = match call {
        WorkflowCall::Claim {
            queue,
            max,
            wait_seconds,
        } => {
            let body = json!({ "max": max, "wait_seconds": wait_seconds, "lease_seconds": LEASE_SECONDS });
            return Some(("POST", format!("/claims/{}", QUEUES[*queue]), Some(body)));
        }
        WorkflowCall::Job(id, action) => (id, action),
    };
    let job = format!("/jobs/{}/{id}", QUEUES[queue_of(id)]);
    Some(match action {
        Action::Submit => ("PUT", job, Some(submission(id))),
        Action::Show => ("GET", format!("{job}?output=true"), None),
        // The parts of a job fit on one page.
        Action::List => ("GET", format!("{job}/parts?output=true"), None),
        Action::Replay => ("POST", format!("{job}/replay"), Some(json!({}))),
        Action::Signal { name, value } => (
            "PUT",
            format!("{job}/signals/{name}"),
            Some(json!({ "output": value })),
        ),
        Action::Work(lease, work) => {
            let (verb, mut body) = report(id, work)?;
            body["lease"] = lease.as_str().into();
            ("POST", format!("{job}/{verb}"), Some(body))
        }
    })
}

/// Returns the last part of the path of a worker's call, and its body without the lease.
fn report(id: &str, work: &Work) -> Option<(&'static str, Value)> {
    Some(match work {
        Work::Run(_) => return None,
        Work::Record {
            name,
            value,
            is_failure,
            seen,
        } => {
            let mut step = json!({ "name": name, "output": value });
            if has_rounds(id) {
                (step["failed"], step["seen"]) = (json!(is_failure.then_some("declined")), json!(seen));
            }
            ("parts", json!({ "parts": [step] }))
        }
        Work::Spawn(children) => {
            let parts = children.iter().map(|(name, id)| {
                let mut job = submission(name);
                (job["queue"], job["id"]) = (QUEUES[queue_of(id)].into(), id.as_str().into());
                json!({ "name": name, "job": job })
            });
            ("parts", json!({ "parts": parts.collect::<Vec<_>>() }))
        }
        Work::Wait(wait) => {
            let target = match wait.target {
                WaitFor::Time => "time",
                WaitFor::Signal => "signal",
                WaitFor::Children => "children",
            };
            (
                "wait",
                json!({ "name": wait.name, "for": target, "seconds": wait.seconds }),
            )
        }
        Work::WaitAny { waits, stays } => {
            let waits = waits.iter().map(|DatedWait { name, of, seconds }| match of {
                Some(of) => json!({ "name": name, "for": "signal", "of": of, "seconds": seconds }),
                None => json!({ "name": name, "for": "time", "seconds": seconds }),
            });
            ("wait", json!({ "any": waits.collect::<Vec<_>>(), "stay": stays }))
        }
        Work::Continue { read, .. } => {
            let mut job = submission(id);
            job["id"] = id.into();
            (
                "succeed",
                json!({ "jobs": [job], "continue": true, "read_signals": read }),
            )
        }
        Work::Succeed(output) => ("succeed", json!({ "output": output })),
        Work::Fail => ("fail", json!({ "class": "permanent" })),
    })
}

fn submission(payload: &str) -> Value {
    json!({ "kind": "chaos", "body": payload, "max_attempts": MAX_ATTEMPTS })
}

fn reply(call: &WorkflowCall, status: u16, body: &Value) -> WorkflowReply {
    let code = text(&body["error"]["code"]);
    let each = |field| body[field].as_array().into_iter().flatten();
    match (status, call) {
        (200, WorkflowCall::Claim { .. }) => {
            WorkflowReply::Claimed(each("jobs").map(|job| (view(job), text(&job["lease"]))).collect())
        }
        (200, WorkflowCall::Job(_, Action::Show)) => WorkflowReply::Job(view(body)),
        (200, WorkflowCall::Job(_, Action::List | Action::Work(_, Work::Record { .. } | Work::Spawn(_)))) => {
            WorkflowReply::Parts(each("parts").map(part).collect())
        }
        (200, WorkflowCall::Job(_, Action::Work(_, Work::Wait(_) | Work::WaitAny { .. })))
            if body["state"] != "running" =>
        {
            WorkflowReply::Waiting
        }
        (200 | 201, _) => WorkflowReply::Done,
        (404, _) => WorkflowReply::NotFound,
        (409, _) if code == "lease_lost" => WorkflowReply::LeaseLost,
        (409, _) if code == "too_late" => WorkflowReply::TooLate,
        (400..500, _) => WorkflowReply::Refused(code),
        // A call that got a 503 may still be carried out.
        _ => WorkflowReply::Unknown,
    }
}

fn view(job: &Value) -> WorkflowView {
    let count = |count: &Value| count.as_u64().unwrap_or_default() as usize;
    let children = job["children"].as_object().into_iter().flatten();
    WorkflowView {
        id: text(&job["id"]),
        state: JobState::named(&text(&job["state"])),
        counts: Counts {
            parts: count(&job["parts"]),
            children: children.map(|(_, children)| count(children)).sum(),
            succeeded: count(&job["children"]["succeeded"]),
        },
        waiting_for: job["waiting_for"]["name"].as_str().map(str::to_owned),
        round: count(&job["continuations"]) as u32,
        output: job["output"].as_str().map(str::to_owned),
    }
}

fn part(part: &Value) -> Part {
    Part {
        child: part["id"].as_str().map(str::to_owned),
        output: part["output"].as_str().map(str::to_owned),
        sequence: part["sequence"].as_u64().map(|sequence| sequence as u32),
        ..Part::named(&text(&part["type"]), &text(&part["name"]), &text(&part["state"]))
    }
}
