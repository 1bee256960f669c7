//! Job outputs on the disk, follow-ups that wake claims, and requests that wait for a job.

use std::sync::Arc;
use std::time::Duration;

use broker::{
    BrokerError, JobWait, ReadRequest, Receive, ReceivedBatch, Reply, Request, WaiterId, WriteScope,
    decode_reply, decode_request, encode_reply, encode_request, inspect, repair,
};
use job_core::{JobId, State, SubmissionSource, Word};
use journal::Disk;
use queue_core::{
    Command, EnqueueEntry, FollowUp, FollowUpError, Handle, JobCall, JobChange, QueueError, Success,
};

use crate::forwarded::example_handle;
use crate::node::{Node, now_at, received};
use crate::requests::{create, key};
use crate::served::{Driver, Settings, TestBroker, until};
use crate::store::{consume, job_entry, small, take};

by_both_drivers!(
    outputs_outlive_cleaning_and_restarts,
    a_full_disk_takes_only_short_outputs,
    a_repair_drops_a_damaged_output_and_keeps_its_job,
    a_wait_ends_with_its_client_and_with_a_drain,
);

fn id(number: usize) -> JobId {
    format!("job-{number}").parse().unwrap()
}

fn job(number: usize) -> EnqueueEntry {
    let mut entry = job_entry(number);
    entry.job.as_mut().unwrap().via = SubmissionSource::Call;
    entry
}

fn success(number: usize, handle: Handle, output: &str) -> Success {
    Success {
        id: id(number),
        handle,
        result: None,
        output: Some(output.as_bytes().into()),
        follow_ups: Vec::new(),
    }
}

fn succeed(success: Success) -> Request {
    let success = Box::new(success);
    Request::write(key("q"), |queue| Command::Succeed { queue, success })
}

fn followed_by(queue: &str, number: usize, success: Success) -> Success {
    let queue = key(queue).name;
    let entry = job(number);
    let follow_ups = vec![FollowUp { queue, entry }];
    Success {
        follow_ups,
        ..success
    }
}

fn wait(waiter: u64, seconds: u64) -> Request {
    Request::Read(ReadRequest::JobEnd(JobWait {
        waiter: WaiterId(waiter),
        key: key("q"),
        id: id(0),
        wait: Duration::from_secs(seconds),
    }))
}

fn state(reply: Option<Reply>) -> State {
    let Some(Reply::Job(answer)) = reply else {
        panic!("a job, not {reply:?}")
    };
    answer.job.unwrap().state
}

/// Returns a node on which job 0 runs its only attempt, and the handle of the 30-second lease.
fn running() -> (Node, Handle) {
    let mut node = Node::with(&[create("q", &[]), create("next", &[])]);
    let mut entries = vec![job(0)];
    entries[0].job.as_mut().unwrap().max_attempts = Some(1);
    node.ask(Request::write(key("q"), |queue| Command::Enqueue {
        queue,
        entries,
    }));
    let handle = node.take("q").unwrap().delivery.handle;
    (node, handle)
}

/// Returns the results of [`running`], and the reply id of a request that waits 100 seconds for the job.
fn waiting() -> (Node, Handle, u64) {
    let (mut node, handle) = running();
    let reply = node.submit(wait(900, 100));
    node.settle();
    assert_eq!((node.take_reply(reply), node.owner.parked()), (None, 1));
    (node, handle, reply)
}

#[test]
fn one_entry_ends_a_job_answers_its_waits_and_hands_out_its_follow_up() {
    let (mut node, handle, waits) = waiting();
    let claim = Receive {
        worker: Some(Word::known("worker").into()),
        ..node.receive("next", 20)
    };
    let claim = node.submit(Request::Receive(claim));
    node.settle();

    node.submit(succeed(followed_by("next", 1, success(0, handle, "[42]"))));
    assert_eq!(node.turn().commands.len(), 2);
    assert_eq!(state(node.take_reply(waits)), State::Succeeded);
    assert_eq!(node.text(claim).as_deref(), Some("work"));
    assert_eq!(state(Some(node.ask(wait(901, 20)))), State::Succeeded);

    node.restart();
    let mut contents: Vec<_> = node.contents().into_values().collect();
    contents.sort();
    assert_eq!(contents, [b"[42]", b"work"]);
}

#[test]
fn a_repeated_success_writes_no_contents() {
    let (mut node, handle) = running();
    node.ask(succeed(success(0, handle, "[42]")));

    let again = node.submit(succeed(followed_by(
        "next",
        1,
        success(0, handle, &"1".repeat(9_000)),
    )));
    assert!(node.turn().entry_bytes < 100);
    assert_eq!(state(node.take_reply(again)), State::Succeeded);

    let poll = node.poll("next", 0);
    assert!(received(node.take_reply(poll).unwrap()).is_empty());
}

#[test]
fn a_wait_runs_the_timer_that_quarantines_its_job() {
    let (mut node, _, reply) = waiting();
    node.pass_seconds(29);
    assert_eq!(node.take_reply(reply), None);
    node.pass_seconds(2);
    assert_eq!(state(node.take_reply(reply)), State::Quarantined);
}

#[test]
fn a_wait_times_out_with_the_current_state_of_the_job() {
    let (mut node, _) = running();
    let reply = node.submit(wait(900, 5));
    let entries = node.entries();
    node.settle();
    node.pass_seconds(4);
    assert_eq!(node.take_reply(reply), None);

    node.pass_seconds(1);
    assert_eq!(state(node.take_reply(reply)), State::Running);
    assert_eq!((node.entries(), node.owner.parked()), (entries, 0));
}

#[test]
fn a_wait_ends_on_a_cancel_a_purge_and_a_deleted_queue() {
    let (mut node, _, reply) = waiting();
    let id = id(0);
    let step = JobChange::Cancel { is_forced: true };
    let call = Box::new(JobCall { id, step });

    node.ask(Request::write(key("q"), |queue| Command::Job { queue, call }));
    assert_eq!(state(node.take_reply(reply)), State::Cancelled);

    let delete = Request::write(key("q"), |queue| Command::DeleteQueue { queue });
    for (request, error) in [
        (Request::purge_queue(key("q")), QueueError::NoSuchJob),
        (delete, QueueError::NoSuchQueue),
    ] {
        let (mut node, _, reply) = waiting();
        node.ask(request);
        assert_eq!(node.take_reply(reply), Some(Reply::Refused(error)));
    }
}

#[test]
fn a_wait_goes_to_the_next_leader_with_the_time_that_it_has_left() {
    let (mut node, _, reply) = waiting();
    let mut turn = broker::Turn::default();
    node.owner.end_term(now_at(Duration::from_secs(10)), &mut turn);
    let wait_left = Some(Duration::from_secs(90));
    assert_eq!(turn.replies, [(reply, Reply::NotLeader { wait_left })]);
}

#[test]
fn a_wait_that_is_cancelled_before_its_turn_is_not_parked() {
    let (mut node, _) = running();
    node.submit(wait(900, 20));
    let waiter = WaiterId(900);
    node.tell(Request::Cancel { waiter });
    node.settle();
    assert_eq!(node.owner.parked(), 0);
}

#[test]
fn successes_waits_and_their_refusals_keep_their_bytes_between_nodes() {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let mut lines = Vec::new();

    for request in [
        succeed(followed_by("next", 1, success(0, example_handle(), "[42]"))),
        wait(0, 20),
    ] {
        let bytes = encode_request(&request);
        assert_eq!(decode_request(&bytes), Ok(request));
        lines.push(hex(&bytes));
    }

    let position = 3;
    let reason = FollowUpError::Conflict;
    let refusal = Reply::Refused(QueueError::FollowUp { position, reason });
    let bytes = encode_reply(&refusal);
    assert_eq!(decode_reply(&bytes), Ok(refusal));
    lines.push(hex(&bytes));
    assert_eq!(
        lines,
        include_str!("../fixtures/job-results-1.txt")
            .lines()
            .collect::<Vec<_>>()
    );
}

/// Submits a job to an empty queue, receives the job, and returns the handle.
async fn start(served: &TestBroker, number: usize) -> Handle {
    served
        .broker
        .submit_jobs(key("q"), vec![job(number)])
        .await
        .unwrap();
    let ReceivedBatch { messages, take } = take(served, "q", 1).await;
    take.into_iter().for_each(broker::Take::delivered);
    messages[0].delivery.handle
}

async fn output(served: &TestBroker, number: usize) -> Option<String> {
    let content = served.broker.job_output(key("q"), id(number)).await.unwrap()?;
    Some(String::from_utf8(content.bytes.to_vec()).unwrap())
}

fn text(number: usize) -> String {
    format!("<output {number}> {}", "o".repeat(2_000))
}

/// Completes `count` jobs, each in a segment full of deleted messages, and waits until cleaning has copied outputs
/// forward.
async fn scatter_outputs(served: &TestBroker, count: usize) {
    let passing = "p".repeat(8_000);
    for number in 0..count {
        let success = success(number, start(served, number).await, &text(number));
        served.broker.succeed_job(key("q"), success).await.unwrap();
        for _ in 0..8 {
            served.send(&passing).await.unwrap();
            assert_eq!(consume(served, "q", 10).await, [&*passing]);
        }
    }

    until("outputs are copied forward", || {
        served.clock.advance(Duration::from_millis(10));
        served.counts.now().copied_bytes > 0
    })
    .await;
}

async fn outputs_outlive_cleaning_and_restarts(driver: Driver) {
    const JOBS: usize = 40;

    let settings = small(driver);
    let served = TestBroker::with_queue(&settings).await;
    scatter_outputs(&served, JOBS).await;

    let cut = served.disk.fork().crash(5);
    let stopped = served.stop().kill();

    for disk in [cut, stopped] {
        let served = TestBroker::start(&disk, &settings);
        assert!(served.report.as_ref().unwrap().snapshot.is_some());
        for number in 0..JOBS {
            assert_eq!(output(&served, number).await, Some(text(number)));
        }
        served.stop();
    }
}

async fn a_full_disk_takes_only_short_outputs(driver: Driver) {
    let settings = Settings {
        reserve_bytes: Some(512 << 10),
        has_real_time: true,
        ..small(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    let handle = start(&served, 0).await;

    served
        .disk
        .set_capacity(Some(served.disk.bytes_used() + (256 << 10)));
    until("the disk is full", || {
        served.broker.writable() == WriteScope::NoSends
    })
    .await;

    let succeed = |output: String| served.broker.succeed_job(key("q"), success(0, handle, &output));
    assert_eq!(succeed(text(0)).await, Err(BrokerError::NoRoom));
    assert_eq!(succeed("1".repeat(1_024)).await.unwrap().refused, None);
    assert_eq!(succeed(text(0)).await.unwrap().refused, None, "it is repeated");
    assert_eq!(output(&served, 0).await, Some("1".repeat(1_024)));

    served.stop();
}

async fn a_repair_drops_a_damaged_output_and_keeps_its_job(driver: Driver) {
    const JOBS: usize = 60;

    let settings = small(driver);
    let served = TestBroker::with_queue(&settings).await;
    for number in 0..JOBS {
        let success = success(number, start(&served, number).await, &text(number));
        served.broker.succeed_job(key("q"), success).await.unwrap();
    }
    until("a snapshot", || served.counts.now().snapshots > 0).await;

    let disk = served.stop().kill();
    let first = text(0);
    for name in disk.names().iter().filter(|name| name.ends_with(".seg")) {
        let content = disk.content(name);
        if let Some(at) = content
            .windows(first.len())
            .position(|window| window == first.as_bytes())
        {
            disk.flip(name, at as u64, 1);
        }
    }

    let repaired = repair(
        Arc::new(disk.clone()),
        disk.lock().unwrap(),
        "damaged-20261130T235959Z",
    )
    .unwrap();
    assert_eq!(repaired.lost.into_iter().collect::<Vec<_>>(), [(key("q"), 1)]);

    let state = inspect(Arc::new(disk.clone()), true).unwrap().state.unwrap();
    assert_eq!((state.contents, state.contradiction), (JOBS as u64 - 1, None));

    let served = TestBroker::start(&disk, &settings);
    let job = served.broker.job(key("q"), id(0)).await.unwrap().job.unwrap();
    assert_eq!((job.state, job.extras().output), (State::Succeeded, None));
    assert_eq!(output(&served, 1).await, Some(text(1)));

    served.stop();
}

async fn a_wait_ends_with_its_client_and_with_a_drain(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    start(&served, 0).await;

    let wait = || {
        let broker = served.broker.clone();
        tokio::spawn(async move { broker.await_job(key("q"), id(0), Duration::from_secs(600)).await })
    };
    let leaves = wait();
    let stays = wait();
    until("both wait", || served.counts.now().parked == 2).await;

    leaves.abort();
    until("one has left", || served.counts.now().parked == 1).await;

    served.broker.end_polls().await.unwrap();
    assert_eq!(stays.await.unwrap().unwrap().state, State::Running);
    assert_eq!(wait().await.unwrap().unwrap().state, State::Running);

    served.stop();
}
