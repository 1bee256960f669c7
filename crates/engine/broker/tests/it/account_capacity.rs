//! Workflows in an account that is short of capacity: all of them finish, the oldest first, and the account's size
//! stays bounded.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use broker::{BrokerError, HeldLimits, ReceivedBatch, Reply, Request, Take, WriteScope};
use job_core::{Extras, ForgetPhase, Job, PartSearch, State, SubmissionSource, Wait, WaitFor};
use queue_core::codec::{Decoder, postcard, put_block, put_postcard};
use queue_core::{
    Command, EnqueueEntry, FollowUp, Handle, JobCall, JobChange, NewPart, OperatorChange, PartValue,
    Partition, QueueError, Quotas, Success, WorkflowCall, WorkflowStep,
};
use types::{QueueId, QueueKey, TenantId};

use crate::node::{Node, received, text};
use crate::requests::{create, entry, key};
use crate::served::{Driver, Settings, TestBroker, until};
use crate::store::{job_entry, small};

by_both_drivers!(a_job_that_waits_for_the_disk_wakes_when_that_has_room,);

const TENANT: TenantId = TenantId::DEV;
const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

/// The behaviour of a workflow. A descendant's id is the workflow's id, plus an underscore and a number for each
/// generation.
#[derive(Debug, Clone, Copy, Default)]
struct Program {
    /// Length of each step result that the workflow records first.
    steps: &'static [usize],
    /// Number of children gathered at each depth, starting with the workflow's own children.
    children: &'static [usize],
    /// Length of each descendant's output.
    output_bytes: usize,
    /// Whether the user chooses the children's ids.
    has_own_ids: bool,
    /// Whether the workflow waits for a signal at the end.
    awaits_signal: bool,
}

/// A job that a worker has claimed.
struct Delivery {
    id: String,
    handle: Handle,
    parts: BTreeSet<String>,
    children_per_call: usize,
}

/// A node with one account, and a worker that behaves like a client library. The worker's slots take turns making a
/// call.
struct Shop {
    node: Node,
    concurrency: usize,
    programs: Vec<(String, Program)>,
    slots: VecDeque<Delivery>,
    /// The workflows that have succeeded, in order of completion.
    finished: Vec<String>,
    room_waits: usize,
    most_messages: u64,
    most_bytes: u64,
}

impl Shop {
    fn new(concurrency: usize) -> Self {
        let name = "shop".into();
        let account = operate(OperatorChange::CreateTenant { tenant: TENANT, name });
        Self {
            node: Node::with(&[account, create("q", &[])]),
            concurrency,
            programs: Vec::new(),
            slots: VecDeque::new(),
            finished: Vec::new(),
            room_waits: 0,
            most_messages: 0,
            most_bytes: 0,
        }
    }

    fn set_quotas(&mut self, messages_max: Option<u64>, bytes_max: Option<u64>) {
        let quotas = Quotas {
            messages_max,
            bytes_max,
            ..Quotas::default()
        };
        let change = OperatorChange::SetQuotas {
            tenant: TENANT,
            quotas,
        };
        assert_eq!(self.node.ask(operate(change)), Reply::Done);
    }

    fn partition(&self) -> &Partition {
        self.node.owner.partition()
    }

    fn queue(&self) -> QueueId {
        self.partition().queue_id(&key("q")).unwrap()
    }

    fn job(&self, id: &str) -> Option<Job> {
        self.partition().job(self.queue(), id).map(|(job, _)| job)
    }

    /// Submits a job, and returns whether the job was accepted.
    fn try_submit(&mut self, key: QueueKey, id: &str) -> bool {
        let entries = vec![job(id, false)];
        let reply = self
            .node
            .ask(Request::write(key, |queue| Command::Enqueue { queue, entries }));
        !is_refusal(&reply)
    }

    /// Submits `count` workflows with the ids `{prefix}0`, `{prefix}1` and so on, and returns the ids.
    fn submit(&mut self, prefix: &str, count: usize, program: Program) -> Vec<String> {
        let ids: Vec<_> = (0..count).map(|number| format!("{prefix}{number}")).collect();
        for id in &ids {
            assert!(self.try_submit(key("q"), id), "{id} was refused");
            self.programs.push((id.clone(), program));
        }
        ids
    }

    /// Runs the worker until it has been idle for a minute.
    fn work(&mut self) {
        let mut idle_since = self.node.now;
        for _ in 0..1_000_000 {
            while self.slots.len() < self.concurrency && self.claim() {}

            if let Some(delivery) = self.slots.pop_front() {
                let kept = self.make_call(delivery);
                self.slots.extend(kept);
                idle_since = self.node.now;
                self.node.pass(Duration::from_millis(1));
            } else if self.node.now - idle_since > Duration::from_secs(60) {
                return self.partition().check_invariants();
            } else {
                self.node.pass(Duration::from_millis(50));
            }

            self.most_messages = self.most_messages.max(self.partition().usage(TENANT).messages);
            self.most_bytes = self.most_bytes.max(self.partition().held(TENANT).bytes);
        }
        panic!("the worker never comes to rest");
    }

    /// Claims a job, and returns whether a job was available. A rejected claim fails the test.
    fn claim(&mut self) -> bool {
        let mut receive = self.node.receive("q", 0);
        receive.visibility_timeout_seconds = Some(3_600);
        let Some(taken) = received(self.node.ask(Request::Receive(receive))).pop() else {
            return false;
        };

        let id = text(&taken);
        let parts = self
            .partition()
            .job_parts(self.queue(), &id, &PartSearch::default(), usize::MAX);
        self.slots.push_back(Delivery {
            id,
            handle: taken.delivery.handle,
            parts: parts
                .unwrap()
                .iter()
                .map(|part| part.key.name.to_string())
                .collect(),
            children_per_call: 100,
        });
        true
    }

    /// Makes the next call of a delivery. Returns the delivery, or `None` if the call ended the delivery.
    fn make_call(&mut self, mut delivery: Delivery) -> Option<Delivery> {
        let id = delivery.id.clone();
        let depth = delivery.id.matches('_').count();
        let (_, program) = *self
            .programs
            .iter()
            .find(|(root, _)| id.split('_').next() == Some(root))?;

        let mut steps = program.steps.iter().enumerate().filter(|_| depth == 0);
        if let Some((number, bytes)) =
            steps.find(|(number, _)| !delivery.parts.contains(&format!("s{number}")))
        {
            if !self.add(&mut delivery, vec![step(number, *bytes)]) {
                return self.wait(delivery, WaitFor::Room(u32::try_from(*bytes).unwrap()));
            }
            return Some(delivery);
        }

        let children = program.children.get(depth).copied().unwrap_or(0);
        let added = delivery
            .parts
            .iter()
            .filter(|name| name.starts_with("c."))
            .count();

        if added < children {
            let numbers = (added..children).take(delivery.children_per_call);
            let parts: Vec<_> = numbers
                .map(|number| child(&id, number, !program.has_own_ids))
                .collect();
            let count = parts.len();
            if !self.add(&mut delivery, parts) {
                if count == 1 {
                    return self.wait(delivery, WaitFor::Room(0));
                }
                delivery.children_per_call = count / 2;
            }
            return Some(delivery);
        }

        if children > 0 {
            delivery = self.wait(delivery, WaitFor::Gather)?;
        }
        if program.awaits_signal && depth == 0 {
            delivery = self.wait(delivery, WaitFor::Signal)?;
        }

        self.succeed(
            &delivery,
            if depth == 0 {
                1
            } else {
                program.output_bytes.max(1)
            },
        );
        self.finished.extend((depth == 0).then_some(id));
        None
    }

    fn tell(&mut self, id: &str, step: WorkflowStep) -> Reply {
        let call = Box::new(WorkflowCall::new(id.parse().unwrap(), step));
        self.node.ask(Request::write(key("q"), |queue| Command::Workflow {
            queue,
            call,
        }))
    }

    /// Adds parts to a workflow, and returns whether the account had capacity for the parts.
    fn add(&mut self, delivery: &mut Delivery, parts: Vec<NewPart>) -> bool {
        let reply = self.tell(&delivery.id, WorkflowStep::Add(delivery.handle, parts));
        let Reply::Workflow(answer) = reply else {
            assert!(is_refusal(&reply), "{reply:?}");
            return false;
        };

        delivery
            .parts
            .extend(answer.parts.unwrap().iter().map(|part| part.key.name.to_string()));
        true
    }

    /// Starts a wait. Returns the delivery if the wait is already over.
    fn wait(&mut self, delivery: Delivery, target: WaitFor) -> Option<Delivery> {
        self.room_waits += usize::from(matches!(target, WaitFor::Room(_)));
        let name = "c".parse().unwrap();
        let seconds = 1_000_000;
        let step = WorkflowStep::Wait(
            delivery.handle,
            Wait {
                target,
                name,
                seconds,
            },
        );

        let Reply::Workflow(answer) = self.tell(&delivery.id, step) else {
            panic!("a wait of {} was refused", delivery.id);
        };

        answer.parts.unwrap();
        (answer.state == State::Running).then_some(delivery)
    }

    fn succeed(&mut self, delivery: &Delivery, output_bytes: usize) {
        let success = Box::new(Success {
            id: delivery.id.parse().unwrap(),
            handle: delivery.handle,
            result: None,
            output: Some(vec![b'1'; output_bytes].into()),
            follow_ups: Vec::new(),
        });

        let reply = self.node.ask(Request::write(key("q"), |queue| Command::Succeed {
            queue,
            success,
        }));
        assert!(
            matches!(&reply, Reply::Job(answer) if answer.refused.is_none()),
            "{}: {reply:?}",
            delivery.id
        );
    }

    fn signal(&mut self, id: &str) {
        let name = "c".parse().unwrap();
        let value = PartValue(b"1".as_slice().into());
        let digest = [1; 8];
        let reply = self.tell(id, WorkflowStep::Signal { name, value, digest });
        assert!(matches!(reply, Reply::Workflow(_)), "{reply:?}");
    }

    fn waiting_for_room(&self) -> usize {
        let jobs = self.programs.iter().filter_map(|(id, _)| self.job(id));
        jobs.filter(|job| job.awaited_room().is_some()).count()
    }
}

fn operate(change: OperatorChange) -> Request {
    Request::Internal(Command::Operate(change.into()))
}

fn is_refusal(reply: &Reply) -> bool {
    matches!(
        reply,
        Reply::NoRoom | Reply::Throttled(_) | Reply::Refused(QueueError::QuotaExceeded(_))
    )
}

/// Returns a job whose payload is its id.
fn job(id: &str, has_random_id: bool) -> EnqueueEntry {
    let mut job = job_entry(0).job.unwrap();
    job.spec.id = id.parse().unwrap();
    job.via = SubmissionSource::Call;
    job.extras.has_random_id = has_random_id;
    EnqueueEntry {
        job: Some(job),
        ..entry(id)
    }
}

fn step(number: usize, bytes: usize) -> NewPart {
    NewPart::Step {
        name: format!("s{number}").parse().unwrap(),
        value: PartValue(vec![b'1'; bytes].into()),
        millis: 0,
        failed: None,
        is_gather: false,
    }
}

fn child(parent: &str, number: usize, has_random_id: bool) -> NewPart {
    let queue = key("q").name;
    let entry = job(&format!("{parent}_{number}"), has_random_id);
    NewPart::Child(format!("c.{number}").parse().unwrap(), FollowUp { queue, entry })
}

fn gather(children: &'static [usize]) -> Program {
    Program {
        children,
        ..Program::default()
    }
}

fn record(steps: &'static [usize]) -> Program {
    Program {
        steps,
        ..Program::default()
    }
}

#[test]
fn gathers_larger_than_the_quota_of_messages_all_finish_with_few_deliveries() {
    let mut shop = Shop::new(2);
    shop.set_quotas(Some(50), None);
    shop.submit("w", 8, gather(&[60]));

    shop.work();
    assert_eq!(shop.finished.len(), 8);
    assert!(shop.most_messages <= 56, "{}", shop.most_messages);
    assert!(shop.room_waits < 80, "{}", shop.room_waits);

    let parts = shop
        .job("w0")
        .unwrap()
        .workflow()
        .unwrap()
        .totals
        .unwrap()
        .count();
    assert_eq!(parts, 60, "forgetting frees no message, so the parts stay");
}

#[test]
fn a_quota_that_is_full_of_parents_drains_also_with_nested_gathers() {
    for (quota, parents) in [(1, 1), (16, 16), (16, 40)] {
        let mut shop = Shop::new(3);
        let ids = shop.submit("w", parents, gather(&[3, 2, 2]));
        shop.set_quotas(Some(quota), None);

        shop.work();
        assert_eq!(shop.finished.len(), parents, "a quota of {quota}");
        assert_eq!(shop.finished[0], ids[0]);

        // The quota may be exceeded by one batch of children for each generation.
        let most = parents as u64 + 3 * (quota / 8).max(1);
        assert!(
            shop.most_messages <= most,
            "{} with a quota of {quota}",
            shop.most_messages
        );
    }
}

#[test]
fn gathers_larger_than_the_memory_all_finish_and_leave_room_for_new_jobs() {
    let for_jobs = HeldLimits {
        jobs_memory_max: 64 * KIB,
        ..HeldLimits::NONE
    };
    let for_process = HeldLimits {
        process_memory_max: 16 * MIB,
        ..HeldLimits::NONE
    };

    for (limits, parents, children) in [
        (for_jobs, 3, &[1_200][..]),
        (for_jobs, 2, &[20, 30]),
        (for_process, 8, &[600]),
    ] {
        let mut shop = Shop::new(8);
        shop.node.owner.set_held_limits(limits);
        shop.submit("w", parents, gather(children));

        shop.work();
        assert_eq!(shop.finished.len(), parents, "{children:?}");
        assert!(
            shop.room_waits > 0 && shop.most_bytes < 2 * MIB,
            "{children:?}: {}",
            shop.most_bytes
        );
        assert!(shop.try_submit(key("q"), "later"), "{children:?}");

        let first = shop.job(&shop.finished[0]).unwrap();
        assert_eq!(first.extras().forgetting, Some(ForgetPhase::Done));
        assert!(first.extras().output.is_some());
    }
}

#[test]
fn parents_do_not_wake_for_each_few_children_that_their_siblings_make_room_for() {
    let mut shop = Shop::new(4);
    shop.node.owner.set_held_limits(HeldLimits {
        process_memory_max: 64 * MIB,
        ..HeldLimits::NONE
    });
    shop.submit("w", 4, gather(&[2_500]));

    shop.work();
    assert_eq!(shop.finished.len(), 4);
    assert!((4..=16).contains(&shop.room_waits), "{}", shop.room_waits);
}

#[test]
fn refused_results_leave_their_slots_to_plain_jobs_and_are_recorded_in_turn() {
    for steps in [&[100_000][..], &[10_000; 10], &[600_000, 600_000]] {
        let mut shop = Shop::new(8);
        shop.set_quotas(None, Some(200 * KIB));
        shop.submit("w", 8, record(steps));
        let plain = shop.submit("plain", 5, Program::default());

        shop.work();
        assert_eq!(shop.finished.len(), 13, "{steps:?}");
        assert!(!plain.contains(&shop.finished[12]) && shop.room_waits > 0);

        let family: usize = steps.iter().sum();
        assert!(
            shop.most_bytes < 420 * KIB + 2 * family as u64,
            "{steps:?}: {}",
            shop.most_bytes
        );
        assert!(shop.try_submit(key("q"), "later"), "{steps:?}");
    }
}

#[test]
fn the_outputs_of_children_may_exceed_the_quota_until_their_parent_has_them() {
    let mut shop = Shop::new(2);
    shop.set_quotas(None, Some(200 * KIB));
    shop.submit(
        "w",
        3,
        Program {
            output_bytes: 50_000,
            ..gather(&[20])
        },
    );

    shop.work();
    assert_eq!(shop.finished.len(), 3);
    assert!(shop.partition().held(TENANT).bytes < 200 * KIB);
}

#[test]
fn a_child_with_the_id_of_a_user_is_not_forgotten_early() {
    let mut shop = Shop::new(1);
    shop.submit(
        "own",
        1,
        Program {
            has_own_ids: true,
            steps: &[9],
            ..gather(&[2])
        },
    );
    shop.submit("random", 1, gather(&[2]));
    shop.work();

    shop.set_quotas(None, Some(1));
    assert!(!shop.try_submit(key("q"), "later"));

    shop.node.pass_seconds(5);
    assert!(shop.job("own0_1").is_some() && shop.job("random0_1").is_none());
    let parts = |id| shop.job(id).unwrap().workflow().unwrap().totals.unwrap().count();
    assert_eq!([parts("own0"), parts("random0")], [2, 0]);
}

#[test]
fn only_as_many_workflows_are_forgotten_as_make_room_and_none_that_can_be_replayed() {
    let mut shop = Shop::new(1);
    shop.submit(
        "cancelled",
        1,
        Program {
            awaits_signal: true,
            ..record(&[10_000])
        },
    );
    let ids = shop.submit("w", 4, record(&[50_000]));
    shop.work();

    let call = Box::new(JobCall {
        id: "cancelled0".parse().unwrap(),
        step: JobChange::Cancel { is_forced: true },
    });
    shop.node
        .ask(Request::write(key("q"), |queue| Command::Job { queue, call }));

    shop.set_quotas(None, Some(200_000));
    assert!(!shop.try_submit(key("q"), "later"));

    shop.work();
    assert!(shop.try_submit(key("q"), "later"));

    let is_forgotten = |id: &str| shop.job(id).unwrap().extras().forgetting.is_some();
    let forgotten: Vec<_> = ids.iter().map(|id| is_forgotten(id)).collect();
    assert_eq!(forgotten, [true, false, false, false]);
    assert!(!is_forgotten("cancelled0"));
}

#[test]
fn a_family_that_sleeps_lets_the_next_one_drain_the_quota() {
    let mut shop = Shop::new(1);
    shop.set_quotas(Some(8), None);
    shop.submit(
        "sleeper",
        1,
        Program {
            awaits_signal: true,
            ..gather(&[3])
        },
    );
    shop.submit("w", 7, gather(&[3]));

    shop.work();
    assert_eq!(shop.finished.len(), 7);
}

/// Returns a shop whose oldest workflow holds far more than the quota and waits for a signal. Three other workflows
/// wait for capacity.
fn blocked() -> Shop {
    let mut shop = Shop::new(1);
    shop.set_quotas(None, Some(100 * KIB));
    shop.submit(
        "sleeper",
        1,
        Program {
            awaits_signal: true,
            ..record(&[500_000])
        },
    );
    shop.submit(
        "w",
        3,
        Program {
            awaits_signal: true,
            ..record(&[300_000])
        },
    );

    shop.work();
    assert_eq!(shop.waiting_for_room(), 3);
    assert!(
        shop.most_bytes < 520_000,
        "sleepers cannot pile up beyond the quota"
    );
    shop
}

#[test]
fn jobs_that_wait_for_room_cost_no_entry_and_wake_when_the_quota_is_raised() {
    let mut shop = blocked();
    let before = (shop.node.entries(), shop.room_waits);

    shop.node.pass_seconds(600);
    assert_eq!((shop.node.entries(), shop.room_waits), before);

    // A new leader rebuilds the wait list from the state.
    shop.node.restart();

    // The next family may fill three times the quota, which is enough for one more result.
    shop.set_quotas(None, Some(300_000));
    shop.work();
    assert_eq!(shop.waiting_for_room(), 2);
    assert_eq!(
        shop.job("w0").unwrap().awaited_room(),
        None,
        "the oldest goes first"
    );

    shop.set_quotas(None, None);
    shop.work();
    assert_eq!((shop.waiting_for_room(), shop.room_waits), (0, before.1));
}

#[test]
fn a_full_account_takes_the_signal_that_lets_its_oldest_workflow_end() {
    let mut shop = blocked();
    for id in ["sleeper0", "w0", "w1", "w2"] {
        shop.signal(id);
        shop.work();
        assert_eq!(shop.finished.last().unwrap(), id);
    }
}

#[test]
fn the_overdraft_of_the_oldest_family_is_not_taken_from_another_account() {
    let mut shop = Shop::new(1);
    shop.node.owner.set_held_limits(HeldLimits {
        jobs_memory_max: 64 * KIB,
        ..HeldLimits::NONE
    });

    let neighbour = QueueKey {
        tenant: "000000000001".parse().unwrap(),
        ..key("q")
    };
    shop.node
        .ask(Request::create_queue(neighbour.clone(), Vec::new(), Vec::new()));

    shop.submit(
        "w",
        1,
        Program {
            awaits_signal: true,
            ..gather(&[1_000])
        },
    );
    shop.work();

    assert!(shop.partition().held_by_jobs(TENANT) > 6 * 64 * KIB);
    assert!(!shop.try_submit(key("q"), "own"));

    for number in 0..200 {
        assert!(
            shop.try_submit(neighbour.clone(), &format!("job-{number}")),
            "{number}"
        );
    }
}

async fn a_job_that_waits_for_the_disk_wakes_when_that_has_room(driver: Driver) {
    let settings = Settings {
        reserve_bytes: Some(512 * KIB),
        has_real_time: true,
        ..small(driver)
    };
    let served = TestBroker::with_queue(&settings).await;

    let claim = async |wait_seconds| {
        let ReceivedBatch { messages, take } = served.receive(wait_seconds).await.unwrap();
        take.into_iter().for_each(Take::delivered);
        messages.first().map(|message| message.delivery.handle)
    };
    let tell = |step| {
        served
            .broker
            .update_workflow(key("q"), WorkflowCall::new("w".parse().unwrap(), step))
    };
    let record = |handle| tell(WorkflowStep::Add(handle, vec![step(0, 5_000)]));

    served
        .broker
        .submit_jobs(key("q"), vec![job("w", false)])
        .await
        .unwrap();
    let handle = claim(20).await.unwrap();

    served
        .disk
        .set_capacity(Some(served.disk.bytes_used() + 256 * KIB));
    until("the disk is full", || {
        served.broker.writable() == WriteScope::NoSends
    })
    .await;
    assert_eq!(record(handle).await, Err(BrokerError::NoRoom));

    let target = WaitFor::Room(5_000);
    let name = "s0".parse().unwrap();
    let seconds = 1_000_000;
    tell(WorkflowStep::Wait(
        handle,
        Wait {
            target,
            name,
            seconds,
        },
    ))
    .await
    .unwrap();
    assert_eq!(
        claim(1).await,
        None,
        "not even the oldest family may take the reserve"
    );

    served
        .disk
        .set_capacity(Some(served.disk.bytes_used() + 64 * MIB));
    let handle = claim(20).await.unwrap();
    assert!(record(handle).await.unwrap().parts.unwrap()[0].is_new);

    served.stop();
}

#[test]
fn the_stored_forms_keep_their_bytes() {
    // Three tagged fields: the seniority (family, height and job), the random-id flag, and `ForgetPhase::Done`.
    let stored = [3, 21, 5, 7, 9, 22, 23, 1];
    let block = |bytes: &[u8]| {
        let mut block = Vec::new();
        put_block(&mut block, bytes);
        block
    };

    let extras: Extras = postcard(&mut Decoder::new(&block(&stored))).unwrap();
    assert_eq!(
        format!("{:?}", extras.seniority),
        "Some(Seniority { family: 5, height: 7, job: 9 })"
    );
    assert_eq!(
        (extras.has_random_id, extras.forgetting),
        (true, Some(ForgetPhase::Done))
    );

    let mut written = Vec::new();
    put_postcard(&mut written, &(extras, JobChange::Wake, JobChange::ForgetParts));
    assert_eq!(written, block(&[&stored[..], &[8, 9]].concat()));
}
