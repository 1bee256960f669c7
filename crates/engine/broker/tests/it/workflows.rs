//! The parts of jobs on the disk, under quotas and with encryption. Also tests the events that wake a parent without a
//! request.

use std::sync::Arc;
use std::time::Duration;

use broker::{
    Broker, BrokerError, PartQuery, Receive, ReceivedBatch, Reply, Request, WriteScope, decode_reply,
    decode_request, encode_reply, encode_request,
};
use job_core::{
    Checkpoint, ErrorDetail, Failure, FailureClass, JobId, PartKey, PartName, PartSearch, PartState,
    PartType, SendId, State, StepReport, StepRetry, SubmissionSource, Wait, WaitFor, Word,
};
use queue_core::{
    Command, EnqueueEntry, FollowUp, FollowUpError, Handle, JobCall, JobChange, NewPart, OperatorChange,
    Part, PartValue, QueueError, Quota, Quotas, WorkerReport, WorkflowAnswer, WorkflowCall, WorkflowError,
    WorkflowStep,
};
use types::{Slot, WallTime};

use crate::encryption::pair;
use crate::forwarded::{example_handle, fixture};
use crate::node::{Node, text_of};
use crate::requests::{create, entry, key};
use crate::served::{Driver, Settings, TestBroker, receive, until};
use crate::store::{consume, job_entry, small};

by_both_drivers!(
    values_outlive_cleaning_and_restarts,
    a_full_disk_takes_only_short_steps_repetitions_and_waits,
    a_quota_refuses_children_and_signals_before_steps,
    a_page_ends_after_a_mebibyte_of_outputs,
);

fn id(number: usize) -> JobId {
    format!("job-{number}").parse().unwrap()
}

fn job(number: usize) -> EnqueueEntry {
    let mut entry = job_entry(number);
    entry.job.as_mut().unwrap().via = SubmissionSource::Call;
    entry
}

/// Returns a call about job 0.
fn call(step: WorkflowStep) -> WorkflowCall {
    WorkflowCall::new(id(0), step)
}

fn step(name: &str, value: &str) -> NewPart {
    NewPart::Step {
        name: name.parse().unwrap(),
        value: PartValue(value.as_bytes().into()),
        millis: 12,
        failed: None,
        is_gather: false,
    }
}

fn child(queue: &str, number: usize, payload: &str) -> NewPart {
    let entry = EnqueueEntry {
        job: job(number).job,
        ..entry(payload)
    };
    let queue = key(queue).name;
    NewPart::Child(format!("c.{number}").parse().unwrap(), FollowUp { queue, entry })
}

fn signal(name: &str, value: &str) -> WorkflowStep {
    WorkflowStep::Signal {
        name: name.parse().unwrap(),
        value: PartValue(Arc::from(value.as_bytes())),
        digest: [1; 8],
    }
}

fn wait(handle: Handle, target: WaitFor, seconds: u32) -> WorkflowStep {
    let name = "c".parse().unwrap();
    WorkflowStep::Wait(
        handle,
        Wait {
            target,
            name,
            seconds,
        },
    )
}

fn request(step: WorkflowStep) -> Request {
    let call = Box::new(call(step));
    Request::write(key("q"), |queue| Command::Workflow { queue, call })
}

fn about(queue: &str, number: usize, step: JobChange) -> Request {
    let call = Box::new(JobCall { id: id(number), step });
    Request::write(key(queue), |queue| Command::Job { queue, call })
}

/// Returns a node on which job 0 runs, and the handle of the lease.
fn running() -> (Node, Handle) {
    let mut node = Node::with(&[create("q", &[]), create("next", &[])]);
    let entries = vec![job(0)];
    node.ask(Request::write(key("q"), |queue| Command::Enqueue {
        queue,
        entries,
    }));
    let handle = node.take("q").unwrap().delivery.handle;
    (node, handle)
}

/// Returns a node on which job 0 waits with a child in the queue `next`, and the reply id of a parked claim for job 0.
fn waiting(target: WaitFor, seconds: u32) -> (Node, u64) {
    let (mut node, handle) = running();
    node.ask(request(WorkflowStep::Add(
        handle,
        vec![step("s", "[42]"), child("next", 1, "part")],
    )));
    node.ask(request(wait(handle, target, seconds)));

    let claim = Receive {
        worker: Some(Word::known("worker").into()),
        ..node.receive("q", 20)
    };
    let claim = node.submit(Request::Receive(claim));
    node.settle();
    assert_eq!(node.take_reply(claim), None);
    (node, claim)
}

#[test]
fn a_date_that_passes_during_an_outage_wakes_a_set_but_no_single_wait() {
    for is_set in [true, false] {
        let (mut node, handle) = running();
        let target = WaitFor::Time;
        let name = "rest".parse().unwrap();
        let seconds = 3_600;
        let rest = Wait {
            target,
            name,
            seconds,
        };

        node.ask(request(if is_set {
            let waits = vec![rest];
            let stays = false;
            WorkflowStep::WaitAny { handle, waits, stays }
        } else {
            WorkflowStep::Wait(handle, rest)
        }));

        node.now += std::time::Duration::from_secs(3_595);
        node.restart();
        node.pass_seconds(4);
        assert!(node.take("q").is_none());

        node.pass_seconds(2);
        assert_eq!(node.take("q").is_some(), is_set);
    }
}

#[test]
fn a_parked_claim_gets_a_parent_whatever_ends_its_wait() {
    let (mut node, claim) = waiting(WaitFor::Children, 60);
    let handle = node.take("next").unwrap().delivery.handle;

    node.ask(about(
        "next",
        1,
        JobChange::Work(handle, WorkerReport::Succeed(None)),
    ));
    assert_eq!(node.text(claim).as_deref(), Some("work"), "its child");

    let (mut node, claim) = waiting(WaitFor::Signal, 60);
    node.ask(request(signal("c", "true")));
    assert_eq!(node.text(claim).as_deref(), Some("work"), "its signal");

    node.restart();
    let mut contents: Vec<_> = node.contents().into_values().collect();
    contents.sort();
    assert_eq!(contents, [b"[42]", b"part", b"true", b"work"]);

    let (mut node, claim) = waiting(WaitFor::Time, 5);
    node.pass_seconds(4);
    assert_eq!(node.take_reply(claim), None);

    node.pass_seconds(2);
    assert_eq!(node.text(claim).as_deref(), Some("work"), "its time");

    let (mut node, claim) = waiting(WaitFor::Children, 60);
    node.ask(Request::purge_queue(key("next")));
    node.pass_seconds(2);
    assert_eq!(node.text(claim).as_deref(), Some("work"), "a purge");
}

#[test]
fn the_children_of_a_cancelled_job_are_cancelled_without_another_request() {
    let (mut node, _) = waiting(WaitFor::Children, 60);
    node.ask(about("q", 0, JobChange::Cancel { is_forced: false }));
    node.pass_seconds(2);
    assert_eq!(node.contents().into_values().collect::<Vec<_>>(), [b"[42]"]);
}

#[test]
fn a_repeated_call_writes_no_contents() {
    let (mut node, handle) = running();
    let long = "1".repeat(9_000);
    let add = || {
        request(WorkflowStep::Add(
            handle,
            vec![step("s", &long), child("next", 1, &long)],
        ))
    };

    node.ask(add());
    let again = node.submit(add());
    assert!(node.turn().entry_bytes < 300);

    let Some(Reply::Workflow(answer)) = node.take_reply(again) else {
        panic!("it was refused")
    };
    assert_eq!(
        answer.parts.unwrap()[0].output.map(|(_, bytes)| bytes),
        Some(9_000)
    );
}

#[test]
fn calls_about_parts_and_their_answers_keep_their_bytes_between_nodes() {
    let part = |kind, state| Part {
        key: PartKey {
            kind,
            name: "c.1".parse().unwrap(),
        },
        state,
        started: WallTime::from_millis(1_000),
        ended: Some(WallTime::from_millis(2_000)),
        output: (kind == PartType::Step).then_some((Slot(3), 4)),
        child: (kind == PartType::Child).then(|| (key("next").name, id(1))),
        error: (kind == PartType::Child)
            .then(|| Failure::new(FailureClass::Permanent, Word::known("boom"), "it broke")),
        is_new: kind == PartType::Step,
        error_code: None,
        failed_step: None,
        selected: None,
        sequence: None,
    };

    let states = [
        PartState::Job(State::Succeeded),
        PartState::Job(State::Quarantined),
        PartState::Lost,
        PartState::TimedOut,
    ];
    let parts = PartType::ALL
        .into_iter()
        .zip(states)
        .map(|(kind, state)| part(kind, state));

    let errors = [
        WorkflowError::LeaseLost,
        WorkflowError::NotAJob,
        WorkflowError::FifoParent,
        WorkflowError::Ended,
        WorkflowError::TooLate,
        WorkflowError::OtherValue,
        WorkflowError::TooManyChildren,
        WorkflowError::TooManyParts,
        WorkflowError::TooManySignals,
        WorkflowError::TooDeep,
        WorkflowError::OtherChild(3),
        WorkflowError::Part(3, FollowUpError::Conflict),
    ];

    let line = |name, bytes: &[u8]| {
        format!(
            "{name} {}\n",
            bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
        )
    };

    let handle = example_handle();
    let mut written = String::new();
    let add = WorkflowStep::Add(handle, vec![step("s", "[42]"), child("next", 1, "part")]);

    for request in [add, wait(handle, WaitFor::Children, 60), signal("go", "true")].map(request) {
        let bytes = encode_request(&request);
        assert_eq!(decode_request(&bytes), Ok(request));
        written += &line("request", &bytes);
    }

    for parts in [Ok(parts.collect())].into_iter().chain(errors.map(Err)) {
        let state = State::Running;
        let reply = Reply::Workflow(Box::new(WorkflowAnswer::new(state, parts)));
        let bytes = encode_reply(&reply);
        assert_eq!(decode_reply(&bytes), Ok(reply));
        written += &line("reply", &bytes);
    }

    assert_eq!(written, fixture("forward-workflows.txt", &written));
}

#[test]
fn an_answer_with_sequences_and_ended_waits_keeps_its_bytes_between_nodes() {
    let failed = Part {
        key: step("ship", "null").key(),
        state: PartState::Failed,
        started: WallTime::from_millis(1_000),
        ended: Some(WallTime::from_millis(2_000)),
        output: Some((Slot(3), 4)),
        child: None,
        error: Some(Failure::new(FailureClass::Permanent, Word::known("boom"), "")),
        is_new: true,
        sequence: Some(7),
        error_code: None,
        failed_step: None,
        selected: None,
    };

    let reply = Reply::Workflow(Box::new(WorkflowAnswer {
        state: State::Running,
        parts: Ok(vec![failed]),
        over: vec![0, 2],
        is_cancel_requested: true,
        is_cancelling: false,
    }));
    let bytes = encode_reply(&reply);
    assert_eq!(decode_reply(&bytes), Ok(reply));

    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let written = format!("reply {digits}\n");
    assert_eq!(written, fixture("forward-workflow-order.txt", &written));
}

fn send(value: &str) -> WorkflowStep {
    WorkflowStep::Send {
        channel: "review".parse().unwrap(),
        value: PartValue(value.as_bytes().into()),
        digest: [1; 8],
        id: Some(SendId::new("first")),
    }
}

#[test]
fn the_answers_about_a_cleanup_and_an_inbox_keep_their_bytes_between_nodes() {
    let cancelling = WorkflowAnswer {
        over: vec![1],
        is_cancelling: true,
        ..WorkflowAnswer::new(State::Running, Ok(Vec::new()))
    };
    let errors = [WorkflowError::OtherMessage, WorkflowError::InboxFull];
    let rejections = errors.map(|error| WorkflowAnswer::new(State::Running, Err(error)));

    let mut written = String::new();
    for answer in [cancelling].into_iter().chain(rejections) {
        let reply = Reply::Workflow(Box::new(answer));
        let bytes = encode_reply(&reply);
        assert_eq!(decode_reply(&bytes), Ok(reply));

        let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        written += &format!("reply {digits}\n");
    }
    assert_eq!(written, fixture("forward-workflow-cleanup.txt", &written));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_and_the_texts_of_steps_are_encrypted_and_readable_through_a_follower() {
    let (log, front, leader) = pair([1, 1]).await;
    let broker = &front.broker;
    let handle = start(broker).await;
    let name: PartName = "copy".parse().unwrap();

    let heartbeat = WorkerReport::Heartbeat {
        seconds: None,
        checkpoint: Some(Checkpoint("a secret page".into())),
        progress: None,
        timeout_seconds: None,
        max_attempts: None,
        steps: Some(Box::new(StepReport {
            checkpoint_of: Some(name.clone()),
            ..StepReport::default()
        })),
    };

    let step = JobChange::Work(handle, heartbeat);
    broker
        .update_job(key("q"), JobCall { id: id(0), step })
        .await
        .unwrap();

    let mut retry = call(WorkflowStep::Add(handle, Vec::new()));
    retry.report.retries.push(StepRetry {
        name,
        attempt: 1,
        seconds: 60,
        failure: Failure::new(FailureClass::Transient, Word::known("boom"), "a secret error"),
        detail: ErrorDetail::new(None, Some("a secret stack")),
    });
    broker.update_workflow(key("q"), retry).await.unwrap();

    assert_eq!(tell(broker, send("\"a secret message\"")).await, Ok(1));
    let receive = wait(handle, WaitFor::Message("review".parse().unwrap()), 60);
    tell(broker, receive).await.unwrap();
    assert!(!log.contains("a secret"));

    let job = broker.job(key("q"), id(0)).await.unwrap().job.unwrap();
    assert_eq!(
        job.steps()[0].checkpoint,
        Some(Checkpoint("a secret page".into()))
    );
    assert_eq!(job.error.as_ref().unwrap().message(), "a secret error");

    let query = PartQuery {
        key: key("q"),
        id: id(0),
        search: PartSearch::default(),
        max: 10,
        with_outputs: true,
    };
    let page = broker.job_parts(query).await.unwrap();
    assert_eq!(page.output(&page.parts[0]), Some(&b"\"a secret message\""[..]));

    front.stop();
    leader.stop();
}

/// Submits job 0 to an empty queue, receives the job, and returns the handle.
async fn start(broker: &Broker) -> Handle {
    broker.submit_jobs(key("q"), vec![job(0)]).await.unwrap();
    let ReceivedBatch { messages, take } = receive(broker.clone(), 20).await.unwrap();
    take.into_iter().for_each(broker::Take::delivered);
    messages[0].delivery.handle
}

/// Makes a workflow call, and returns the number of parts that the call added.
async fn tell(broker: &Broker, step: WorkflowStep) -> Result<usize, BrokerError> {
    let parts = broker.update_workflow(key("q"), call(step)).await?.parts.unwrap();
    Ok(parts.iter().filter(|part| part.is_new).count())
}

/// Returns the outputs of the parts of job 0, page by page.
async fn pages(broker: &Broker) -> Vec<Vec<String>> {
    let mut pages = Vec::new();
    let mut search = PartSearch::default();
    loop {
        let query = PartQuery {
            key: key("q"),
            id: id(0),
            search: search.clone(),
            max: 1_000,
            with_outputs: true,
        };
        let page = broker.job_parts(query).await.unwrap();
        let outputs = page.parts.iter().filter_map(|part| page.output(part));
        pages.push(
            outputs
                .map(|text| String::from_utf8(text.to_vec()).unwrap())
                .collect(),
        );
        if !page.has_more {
            return pages;
        }
        search.after = page.parts.last().map(|part| part.key.clone());
    }
}

fn text(number: usize) -> String {
    format!("<value {number}> {}", "v".repeat(2_000))
}

async fn values_outlive_cleaning_and_restarts(driver: Driver) {
    const STEPS: usize = 40;

    let settings = small(driver);
    let served = TestBroker::with_queue(&settings).await;
    let handle = start(&served.broker).await;
    let passing = "p".repeat(8_000);
    tell(&served.broker, signal("go", &text(STEPS))).await.unwrap();

    for number in 0..STEPS {
        // With a known step first, the new step's ordinal differs from its position among the new parts.
        let parts = [
            step("10", &text(0)),
            step(&format!("{}", 10 + number), &text(number)),
        ];
        let parts = parts[usize::from(number == 0)..].to_vec();
        assert_eq!(
            tell(&served.broker, WorkflowStep::Add(handle, parts)).await,
            Ok(1)
        );

        for _ in 0..8 {
            served.send(&passing).await.unwrap();
            assert_eq!(consume(&served, "q", 10).await, [&*passing]);
        }
    }

    until("values are copied forward", || {
        served.clock.advance(Duration::from_millis(10));
        served.counts.now().copied_bytes > 0
    })
    .await;

    let cut = served.disk.fork().crash(5);
    let stopped = served.stop().kill();
    for disk in [cut, stopped] {
        let served = TestBroker::start(&disk, &settings);
        assert!(served.report.as_ref().unwrap().snapshot.is_some());
        assert_eq!(
            pages(&served.broker).await,
            [(0..=STEPS).map(text).collect::<Vec<_>>()]
        );
        served.stop();
    }
}

async fn a_full_disk_takes_only_short_steps_repetitions_and_waits(driver: Driver) {
    let settings = Settings {
        reserve_bytes: Some(512 << 10),
        has_real_time: true,
        ..small(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    let broker = &served.broker;
    let handle = start(&served.broker).await;

    let add = |part| WorkflowStep::Add(handle, vec![part]);
    let calls = |number| {
        [
            add(step(&format!("s{number}"), &text(0))),
            add(child("q", number, &text(1))),
            signal(&format!("s{number}"), "1"),
        ]
    };

    for call in calls(1) {
        assert_eq!(tell(broker, call).await, Ok(1));
    }

    served
        .disk
        .set_capacity(Some(served.disk.bytes_used() + (256 << 10)));
    until("the disk is full", || broker.writable() == WriteScope::NoSends).await;
    for (known, new) in calls(1).into_iter().zip(calls(2)) {
        assert_eq!(tell(broker, new).await, Err(BrokerError::NoRoom));
        assert_eq!(tell(broker, known).await, Ok(0));
    }

    assert_eq!(tell(broker, add(step("short", "2"))).await, Ok(1));
    assert_eq!(tell(broker, wait(handle, WaitFor::Children, 600)).await, Ok(0));
    assert_eq!(consume(&served, "q", 10).await, [text(1)]);
    assert_eq!(consume(&served, "q", 10).await, ["work"]);
    assert_eq!(pages(broker).await, [[&*text(0), "2", "1"]]);

    served.stop();
}

async fn a_quota_refuses_children_and_signals_before_steps(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let broker = &served.broker;
    let handle = start(&served.broker).await;
    let tenant = key("q").tenant;
    let name = "shop".into();
    broker
        .operate(OperatorChange::CreateTenant { tenant, name })
        .await
        .unwrap();

    let limit = |bytes| {
        let quotas = Quotas {
            bytes_max: Some(bytes),
            ..Quotas::default()
        };
        broker.operate(OperatorChange::SetQuotas { tenant, quotas })
    };

    let add = |part| WorkflowStep::Add(handle, vec![part]);
    let known = [
        add(step("long", &"1".repeat(16_000))),
        add(child("q", 1, "part")),
        signal("first", "1"),
    ];
    for call in known.clone() {
        assert_eq!(tell(broker, call).await, Ok(1));
    }

    let refused = Err(BrokerError::from(QueueError::QuotaExceeded(Quota::Bytes)));
    // The account exceeds this quota, but results are rejected only above twice the quota.
    limit(16_000).await.unwrap();
    assert_eq!(tell(broker, add(child("q", 2, "part"))).await, refused);
    assert_eq!(tell(broker, signal("second", "1")).await, refused);
    assert_eq!(tell(broker, add(step("short", "2"))).await, Ok(1));

    limit(5_000).await.unwrap();
    assert_eq!(tell(broker, add(step("shorter", "3"))).await, refused);
    for call in known.into_iter().chain([wait(handle, WaitFor::Children, 600)]) {
        assert_eq!(tell(broker, call).await, Ok(0));
    }
    assert_eq!(consume(&served, "q", 10).await, ["part"]);
    assert_eq!(consume(&served, "q", 10).await, ["work"]);
    assert_eq!(pages(broker).await.concat().len(), 3);

    served.stop();
}

async fn a_page_ends_after_a_mebibyte_of_outputs(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let handle = start(&served.broker).await;
    let values: Vec<_> = (100..170).map(|number| format!("{number:16384}")).collect();

    for values in values.chunks(35) {
        let parts = values.iter().map(|value| step(value.trim(), value)).collect();
        assert_eq!(
            tell(&served.broker, WorkflowStep::Add(handle, parts)).await,
            Ok(35)
        );
    }

    assert!(pages(&served.broker).await == [&values[..64], &values[64..]]);
    served.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn steps_children_and_signals_are_encrypted_in_the_log() {
    let (log, front, leader) = pair([1, 1]).await;
    let secrets = ["a secret result", "a secret signal", "a secret payload"];
    let handle = start(&front.broker).await;
    let parts = vec![child("q", 1, secrets[2]), step("s", secrets[0])];

    assert_eq!(tell(&front.broker, WorkflowStep::Add(handle, parts)).await, Ok(2));
    assert_eq!(tell(&leader.broker, signal("go", secrets[1])).await, Ok(1));

    assert_eq!(secrets.map(|secret| log.contains(secret)), [false; 3]);
    for node in [&front, &leader] {
        assert_eq!(pages(&node.broker).await, [&secrets[..2]]);
    }

    let received = receive(front.broker.clone(), 20).await.unwrap();
    assert_eq!(text_of(&received.messages[0].content), secrets[2]);

    drop(received);
    front.stop();
    leader.stop();
}
