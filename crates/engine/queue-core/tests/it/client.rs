//! The clients of one account, which use every feature of an account and keep every handle.
//!
//! Calls depend only on random numbers and earlier responses. The description of a response omits the numbers
//! that a partition chooses, so equivalent accounts produce the same text on any partition.

use std::sync::Arc;

use job_core::{Failure, FailureClass, Job, JobId, ReplayPlan, SubmissionSource, UniqueKey, Word};
use queue_core::{
    AttributeChange, ChosenMessages, Command, Deduplication, Delivery, Disposal, DisposalAction,
    EnqueueEntry, FollowUp, Handle, JobCall, JobChange, JobLimits, OperatorChange, Origins, Outcome,
    PeekOptions, Publish, PublishEntry, Rate, RedrivePolicy, SAFE_DEFAULTS_LEVEL, ScheduleChange,
    ScheduleStep, Selection, SharedContent, Subscription, Success, Texts, TopicChange, TopicStep,
    WorkerReport,
};
use types::{MessageId, QueueId, QueueKey, Sequence, TenantId, TopicKey, WallTime};

use crate::host::{Host, WALL_MILLIS};
use crate::jobs::submission;
use crate::schedules::definition;
use queue_model::rng::Rng;

/// Two pairs of a dead-letter queue and its source queue, then a queue that is deleted and created again.
const QUEUES: [&str; 5] = ["dead", "work", "dead.fifo", "work.fifo", "spare"];
const JOBS: u8 = 12;

#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) account: TenantId,
    rng: Rng,
    /// Received handles, each with the job's id.
    handles: Vec<(Handle, JobId)>,
    last_published: u64,
}

impl Client {
    /// Creates the queues of an account, and a topic to which two of the queues subscribe.
    pub(crate) fn new(host: &mut Host, account: TenantId, seed: u64) -> Self {
        let client = Self {
            account,
            rng: Rng::new(seed),
            handles: Vec::new(),
            last_published: 0,
        };

        for name in QUEUES {
            host.ask(&client.create(name)).unwrap();
        }

        let create = TopicStep::Create {
            seed: [1; 16],
            attributes: Texts::new(),
            tags: Texts::new(),
        };
        for step in [create, subscribe("work"), subscribe("spare")] {
            let key = client.topic();
            host.ask(&Command::Topic(Box::new(TopicChange { key, step })))
                .unwrap();
        }

        client
    }

    pub(crate) fn forget_handles(&mut self) {
        self.handles.clear();
    }

    pub(crate) fn key(&self, name: &str) -> QueueKey {
        QueueKey {
            tenant: self.account,
            name: name.parse().unwrap(),
        }
    }

    pub(crate) fn topic(&self) -> TopicKey {
        TopicKey {
            tenant: self.account,
            name: "news".parse().unwrap(),
        }
    }

    pub(crate) fn id(&self, host: &Host, name: &str) -> QueueId {
        host.partition.queue_id(&self.key(name)).unwrap_or_default()
    }

    pub(crate) fn create(&self, name: &str) -> Command {
        let policy = name.strip_prefix("work").map(|kind| RedrivePolicy {
            dead_letter_queue: self.key(&format!("dead{kind}")),
            max_receive_count: 2,
        });
        Command::CreateQueue {
            key: self.key(name),
            attributes: vec![
                AttributeChange::RedrivePolicy(policy),
                AttributeChange::MessageRetentionPeriod(900),
            ],
            tags: Vec::new(),
            deleted_name_wait_seconds: 60,
        }
    }

    /// Makes one call, and returns a description of the outcome.
    pub(crate) fn act(&mut self, host: &mut Host) -> String {
        let mut command = match self.rng.below(100) {
            0..28 => self.send(host),
            28..50 => self.receive(host),
            50..76 => self.use_handle(),
            76..82 => self.publish(host),
            82..91 => self.rework(host),
            _ => self.manage(host),
        };
        if host.partition.level() < SAFE_DEFAULTS_LEVEL {
            leave_out_worker_state(&mut command);
        }
        self.ask(host, &command)
    }

    pub(crate) fn ask(&mut self, host: &mut Host, command: &Command) -> String {
        match host.ask(command) {
            Ok(Outcome::Queue(_)) => "a queue".to_owned(),
            Ok(Outcome::Enqueued(results)) => {
                let added = results.into_iter();
                let added =
                    added.map(|one| one.map(|one| (one.message_id, one.sequence, one.slot.is_some())));
                format!("{:?}", added.collect::<Vec<_>>())
            }
            Ok(Outcome::Received(taken)) => taken.iter().map(|one| self.take(host, one)).collect(),
            Ok(Outcome::Job(answer)) => {
                let job = answer.job.as_deref().map(describe_job);
                format!("{job:?} {:?} {:?}", answer.refused, answer.lease_until)
            }
            Ok(Outcome::Published(results)) => {
                let one = results[0];
                assert!(one.is_repeated || one.sequence > self.last_published, "{one:?}");
                self.last_published = self.last_published.max(one.sequence);
                format!(
                    "{:?}",
                    (one.message_id, one.is_repeated, one.delivered, one.dropped)
                )
            }
            Ok(Outcome::Schedule(answer)) => {
                let schedule = &answer.schedule;
                format!("{:?}", (answer.is_new, schedule.is_paused, &schedule.coverage))
            }
            other @ (Ok(
                Outcome::Done
                | Outcome::Moved(_)
                | Outcome::Entries(_)
                | Outcome::Workflow(_)
                | Outcome::Restored(_),
            )
            | Err(_)) => {
                format!("{other:?}")
            }
        }
    }

    fn take(&mut self, host: &Host, one: &Delivery) -> String {
        let job = one.claim.as_ref().and_then(|claim| claim.job.as_ref());
        let id = job.map_or_else(|| JobId::known("none"), |job| job.spec.id.clone());
        self.handles.push((one.handle, id));

        let counts = (
            one.handle.sequence,
            one.receive_count,
            one.sent,
            one.first_received,
        );
        let content = (
            &host.contents[&one.handle.slot],
            one.message_id,
            &one.dead_letter_source,
        );
        format!("{counts:?} {content:?} {:?}\n", job.map(describe_job))
    }

    /// Returns a description of all state that the account's operators can see.
    pub(crate) fn look(&self, host: &Host) -> Vec<String> {
        let partition = &host.partition;
        let state = host.partition.snapshot();
        let mut seen = vec![format!("{:?}", partition.usage(self.account))];

        for queue in QUEUES
            .iter()
            .filter_map(|name| partition.queue(self.id(host, name)))
        {
            let id = queue.id();
            seen.push(format!(
                "{:?}",
                (
                    queue.counters(),
                    queue.running(),
                    queue.limits(),
                    queue.attributes()
                )
            ));

            for one in state.messages(id, PeekOptions::after(Sequence(0), 10_000)) {
                let times = (one.state, one.visible_in, one.age, one.receive_count, one.is_job);
                let rest = (&one.group, &one.dead_letter_source, &host.contents[&one.slot]);
                seen.push(format!(
                    "{} {} {times:?} {rest:?}",
                    queue.key().name,
                    one.sequence
                ));
            }

            for name in (0..JOBS).map(job_id) {
                let output = partition.job_output(id, &name).map(|slot| &host.contents[&slot]);
                let job = partition.job(id, &name);
                seen.extend(job.map(|(job, _)| format!("{} {output:?}", describe_job(&job))));
            }

            seen.extend(
                partition
                    .move_tasks(id)
                    .map(|task| format!("{:?}", (task.status, task.moved))),
            );
            let replay = partition
                .job_summary(id, partition.clock())
                .and_then(|summary| summary.replay);
            seen.extend(
                replay.map(|replay| format!("{:?}", (replay.status, replay.replayed, replay.succeeded))),
            );

            let schedules = partition.schedule_page(id, None, 10).schedules;
            seen.extend(
                schedules
                    .iter()
                    .map(|one| format!("{:?}", (&one.name, one.is_paused))),
            );
        }

        seen
    }

    fn some_queue(&mut self) -> &'static str {
        self.rng.weighted(&[
            (1, "dead"),
            (6, "work"),
            (1, "dead.fifo"),
            (5, "work.fifo"),
            (1, "spare"),
        ])
    }

    fn some_content(&mut self) -> Arc<[u8]> {
        self.rng.next().to_string().as_bytes().into()
    }

    fn send(&mut self, host: &Host) -> Command {
        let name = self.some_queue();
        let entries = (0..=self.rng.below(3))
            .map(|_| self.entry(name, host.now))
            .collect();
        let queue = self.id(host, name);
        Command::Enqueue { queue, entries }
    }

    fn entry(&mut self, queue: &str, now: u64) -> EnqueueEntry {
        let content = self.some_content();
        let rng = &mut self.rng;
        let is_fifo = queue.ends_with(".fifo");

        // A limit may hold back only one FIFO group. Several groups would be released in index order, which a
        // move changes.
        let group = match (is_fifo, rng.percent(50)) {
            (_, true) => Some("a".to_owned()),
            (true, false) => Some(rng.next().to_string()),
            (false, false) => rng.percent(50).then(|| "b".to_owned()),
        };

        let mut job = submission(0, 0).job.filter(|_| rng.percent(40));
        if let Some(job) = &mut job {
            job.spec.id = job_id(rng.bytes::<1>()[0] % JOBS);
            job.spec.run_at = rng
                .percent(10)
                .then_some(WallTime::from_millis(WALL_MILLIS + now + 30_000));
            job.via = SubmissionSource::Call;
            job.extras.timeout_seconds = rng.percent(20).then_some(20);
            job.extras.expires_seconds = rng.percent(20).then_some(15);
            job.extras.unique_key = rng.percent(10).then(|| UniqueKey("key".into()));
        }

        EnqueueEntry {
            message_id: MessageId::from_random(rng.bytes()),
            content,
            size_bytes: 7,
            delay_seconds: rng.pick(&[None, None, None, Some(20)]),
            group: group.map(Into::into),
            deduplication: is_fifo.then(|| Deduplication::Id(rng.below(40).to_string().into())),
            job,
        }
    }

    fn receive(&mut self, host: &Host) -> Command {
        let name = self.some_queue();
        let queue = self.id(host, name);
        let rng = &mut self.rng;
        let is_claim = rng.percent(50);

        Command::Receive {
            queue,
            max: rng.pick(&[1, 2, 5]),
            visibility_timeout_seconds: rng.pick(&[None, Some(0), Some(3), Some(3), Some(200)]),
            is_long_poll: false,
            attempt: (!is_claim && rng.percent(50)).then(|| [rng.pick(&[0, 1, 2]); 16]),
            name: 0,
            worker: is_claim.then(|| crate::tenants::claimant(rng.percent(50))),
        }
    }

    /// Uses a recent handle, even one issued several moves ago.
    fn use_handle(&mut self) -> Command {
        let Some(at) = self.handles.len().checked_sub(1 + self.rng.index(6)) else {
            return Command::Tick;
        };

        let (handle, id) = self.handles[at].clone();
        let queue = handle.queue;
        let handles = vec![handle];
        let seconds = self.rng.pick(&[0, 10, 100]);

        let step = match self.rng.below(12) {
            0 | 1 => return Command::Delete { queue, handles },
            2 => return Command::GiveBack { queue, handles },
            3 | 4 => {
                let entries = vec![(handle, seconds)];
                return Command::ChangeVisibility { queue, entries };
            }
            5 | 6 => return self.succeed(handle, id),
            7 => {
                let chosen = ChosenMessages::Listed(vec![(handle.sequence, handle.slot)]);
                return self.dispose(queue, DisposalAction::Delete, chosen);
            }
            8 => WorkerReport::Snooze {
                seconds,
                holds_group: self.rng.percent(50),
                is_unstarted: self.rng.percent(50),
            },
            step => WorkerReport::Fail {
                failure: failure(step > 9),
                retry_after_seconds: Some(seconds),
                backoff: None,
                detail: None,
                max_attempts: None,
            },
        };

        let step = JobChange::Work(handle, step);
        let call = Box::new(JobCall { id, step });
        Command::Job { queue, call }
    }

    fn succeed(&mut self, handle: Handle, id: JobId) -> Command {
        let entry = self.entry("work", 0);
        let follow_ups = entry.job.is_some().then(|| FollowUp {
            queue: "work".parse().unwrap(),
            entry,
        });

        let success = Box::new(Success {
            id,
            handle,
            result: None,
            output: Some(self.some_content()),
            follow_ups: follow_ups.into_iter().collect(),
        });
        let queue = handle.queue;
        Command::Succeed { queue, success }
    }

    fn dispose(&mut self, queue: QueueId, action: DisposalAction, chosen: ChosenMessages) -> Command {
        let disposal = Box::new(Disposal {
            incarnation: queue,
            id: MessageId::from_random(self.rng.bytes()),
            action,
            chosen,
        });
        Command::Dispose { queue, disposal }
    }

    pub(crate) fn publish(&mut self, host: &Host) -> Command {
        let topic = host.partition.topic(&self.topic());
        let numbers = topic
            .into_iter()
            .flat_map(|topic| topic.subscriptions.keys().copied());

        let content = SharedContent {
            bytes: self.some_content(),
            size_bytes: 7,
            subscriptions: numbers.collect(),
        };
        let message = PublishEntry {
            message_id: MessageId::from_random(self.rng.bytes()),
            deduplication: Some([self.rng.bytes::<1>()[0] % 8; 16]),
            contents: vec![content],
            ..PublishEntry::default()
        };

        Command::Publish(Box::new(Publish {
            key: self.topic(),
            revision: None,
            messages: vec![message],
            denied: queue_core::DeniedQueues::default(),
        }))
    }

    /// Returns dead letters to the source queue, by a move task or a bulk replay.
    fn rework(&mut self, host: &Host) -> Command {
        let (dead, work) = self.rng.pick(&[("dead", "work"), ("dead.fifo", "work.fifo")]);
        let source = self.id(host, dead);
        let rate = self.rng.pick(&[None, Some(1), Some(1)]);

        match self.rng.below(3) {
            0 => Command::StartMoveTask {
                source,
                task: MessageId::from_random(self.rng.bytes()),
                destination: Some(self.key(work)),
                rate,
            },
            1 => {
                let selection = Selection {
                    until: Sequence(u64::MAX),
                    origins: Origins::Among([self.key(work)].into()),
                };
                let expected = 0;
                self.dispose(
                    source,
                    DisposalAction::MoveBack,
                    ChosenMessages::Matching {
                        selection,
                        expected,
                        rate,
                    },
                )
            }
            _ => Command::ReplayJobs {
                queue: self.id(host, work),
                plan: Some(Box::new(ReplayPlan {
                    rate,
                    canary: self.rng.below(2),
                    ..ReplayPlan::default()
                })),
            },
        }
    }

    fn manage(&mut self, host: &Host) -> Command {
        let name = self.some_queue();
        let queue = self.id(host, name);
        let is_set = self.rng.percent(40);

        match self.rng.below(9) {
            0 => self.purge(host),
            1 => Command::DeleteQueue {
                queue: self.id(host, "spare"),
            },
            2 | 3 => self.create("spare"),
            4 => Command::Operate(Box::new(OperatorChange::PauseQueue {
                key: self.key(name),
                is_paused: is_set && self.rng.percent(40),
            })),
            5 => Command::SetQueueAttributes {
                queue,
                attributes: vec![AttributeChange::DelaySeconds(if is_set { 10 } else { 0 })],
            },
            6 => {
                let step = if is_set {
                    ScheduleStep::Pause
                } else {
                    ScheduleStep::Put(Arc::new(definition(60, "tick")))
                };
                let name = Word::known("hourly");
                let change = Box::new(ScheduleChange { name, step });
                Command::Schedule { queue, change }
            }
            _ => {
                let limits = JobLimits {
                    concurrency: self.rng.pick(&[None, Some(4)]),
                    concurrency_per_group: self.rng.pick(&[None, Some(1)]),
                    rate: is_set.then_some(Rate {
                        jobs: 2,
                        per_seconds: 8,
                    }),
                    rate_per_group: self.rng.percent(40).then_some(Rate {
                        jobs: 1,
                        per_seconds: 4,
                    }),
                    quarantine_seconds: self.rng.percent(30).then_some(20),
                };
                Command::LimitJobs { queue, limits }
            }
        }
    }

    pub(crate) fn purge(&mut self, host: &Host) -> Command {
        let name = self.rng.pick(&QUEUES);
        Command::PurgeQueue {
            queue: self.id(host, name),
            purge_wait_seconds: 60,
        }
    }
}

fn subscribe(queue: &str) -> TopicStep {
    TopicStep::Subscribe {
        subscription: Subscription {
            protocol: "sqs".into(),
            endpoint: queue.into(),
            queue: Some(queue.parse().unwrap()),
            ..Subscription::default()
        },
        backfill_from: None,
    }
}

fn job_id(number: u8) -> JobId {
    format!("job-{number}").parse().unwrap()
}

fn failure(is_permanent: bool) -> Failure {
    let class = if is_permanent {
        FailureClass::Permanent
    } else {
        FailureClass::Transient
    };
    Failure::new(class, Word::known("boom"), "")
}

fn describe_job(job: &Job) -> String {
    let output = job.extras().output.map(|output| output.bytes);
    format!(
        "{job:?} {:?}",
        (
            job.late_calls,
            job.repetitions,
            &job.error,
            output,
            job.timeline()
        )
    )
}

/// Removes the hooks, holds and rates of groups from a command, as the API does below feature level 27.
fn leave_out_worker_state(command: &mut Command) {
    if let Command::Receive {
        worker: Some(worker), ..
    } = command
    {
        worker.hooks = None;
    } else if let Command::LimitJobs { limits, .. } = command {
        limits.rate_per_group = None;
    } else if let Command::Job { call, .. } = command
        && let JobChange::Work(_, WorkerReport::Snooze { holds_group, .. }) = &mut call.step
    {
        *holds_group = false;
    }
}
