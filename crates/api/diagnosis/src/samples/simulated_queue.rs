//! A test fixture: one queue in a real partition, with a clock that the test advances and a sample every 10 seconds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use job_core::{Extras, Failure, FailureClass, JobId, NewJob, Spec, SubmissionSource, Word};
use queue_core::{
    AttributeChange, Command, Context, Deduplication, Delivery, EnqueueEntry, JobCall, JobChange, JobLimits,
    MessageState, Outcome, Page, Partition, PeekOptions, WorkerReport,
};
use types::{LogIndex, MessageId, QueueId, QueueKey, Sequence, Timestamp, WallTime, max_wait};

use super::sample::{BrokerReading, Rhythms, Sample, SampledQueue};

/// Seconds between two samples.
const STEP: u32 = 10;

pub(crate) struct SimulatedQueue {
    partition: Partition,
    id: QueueId,
    is_fifo: bool,
    now: Timestamp,
    entries: u64,
    sample: Option<Sample>,
    rhythms: Arc<Rhythms>,
}

/// The result that a simulated worker reports for a job.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Report {
    Succeed,
    Fail(&'static str),
    /// The job fails, and is retried after the given number of seconds.
    FailFor(&'static str, u32),
    Permanent,
    Unsupported,
    Snooze(u32),
    Heartbeat,
    Nothing,
}

impl SimulatedQueue {
    /// Creates a queue with the default visibility timeout of 30 seconds, and takes the first sample.
    pub(crate) fn new(name: &str) -> Self {
        let mut queue = Self {
            partition: Partition::default(),
            id: QueueId::default(),
            is_fifo: name.contains(".fifo"),
            now: Timestamp::from_millis(1_000_000),
            entries: 0,
            sample: None,
            rhythms: Arc::default(),
        };

        queue.apply(&Command::RaiseLevel {
            level: queue_core::LEVEL,
        });

        let key = QueueKey {
            tenant: "000000000001".parse().unwrap(),
            name: name.parse().unwrap(),
        };
        queue.apply(&Command::CreateQueue {
            key: key.clone(),
            attributes: Vec::new(),
            tags: Vec::new(),
            deleted_name_wait_seconds: 0,
        });
        queue.id = queue.partition.queue_id(&key).unwrap();

        queue.take_sample();
        queue
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        self.entries += 1;
        let context = Context {
            at: self.now,
            wall: self.wall(),
            index: LogIndex(self.entries),
            ordinal: 0,
        };
        self.partition.apply(context, command).outcome.unwrap()
    }

    fn wall(&self) -> WallTime {
        WallTime::from_millis(1_700_000_000_000 + self.now.as_millis())
    }

    pub(crate) fn set(&mut self, attribute: AttributeChange) {
        self.apply(&Command::SetQueueAttributes {
            queue: self.id,
            attributes: vec![attribute],
        });
    }

    pub(crate) fn limit(&mut self, limits: JobLimits) {
        self.apply(&Command::LimitJobs {
            queue: self.id,
            limits,
        });
    }

    pub(crate) fn set_max_wait(&mut self, seconds: u32) {
        self.apply(&Command::TagQueue {
            queue: self.id,
            tags: vec![(max_wait::TAG.into(), seconds.to_string().into())],
        });
    }

    /// Returns the longest wait of any visible job, by inspecting all of them.
    pub(crate) fn longest_wait(&self) -> Duration {
        let all = PeekOptions {
            state: Some(MessageState::Visible),
            page: Page::After(Sequence(0)),
            max: usize::MAX,
        };
        let visible = self.partition.messages(self.id, all, usize::MAX).unwrap();
        visible.iter().map(|job| job.age).max().unwrap_or_default()
    }

    /// Sends one plain message, which is hidden for `seconds`.
    pub(crate) fn send_delayed(&mut self, seconds: u32) {
        let mut entry = self.entry(None);
        entry.delay_seconds = Some(seconds);
        self.push(entry);
    }

    /// Sends one plain message to a group.
    pub(crate) fn send_to(&mut self, group: &str) {
        let mut entry = self.entry(None);
        entry.group = Some(group.into());
        self.push(entry);
    }

    /// Submits one job to a group, and returns the job's id.
    pub(crate) fn submit_to(&mut self, group: &str) -> String {
        let job = self.new_job("work", None);
        let id = job.spec.id.to_string();

        let mut entry = self.entry(Some(job));
        entry.group = Some(group.into());
        self.push(entry);
        id
    }

    /// Sends plain messages.
    pub(crate) fn send(&mut self, messages: usize) {
        for _ in 0..messages {
            self.enqueue(None);
        }
    }

    pub(crate) fn submit(&mut self, kind: &str, jobs: usize) {
        for _ in 0..jobs {
            self.enqueue(Some(self.new_job(kind, None)));
        }
    }

    pub(crate) fn schedule(&mut self, kind: &str, in_seconds: u64) {
        let run_at = WallTime::from_millis(self.wall().as_millis() + 1_000 * in_seconds);
        self.enqueue(Some(self.new_job(kind, Some(run_at))));
    }

    fn new_job(&self, kind: &str, run_at: Option<WallTime>) -> NewJob {
        NewJob {
            spec: Spec {
                id: self.entries.to_string().parse::<JobId>().unwrap(),
                kind: Some(kind.parse().unwrap()),
                payload_version: 1,
                digest: [0; 8],
                run_at,
            },
            source: None,
            created: None,
            max_attempts: None,
            via: SubmissionSource::Call,
            extras: Extras::default(),
        }
    }

    fn enqueue(&mut self, job: Option<NewJob>) {
        self.push(self.entry(job));
    }

    fn entry(&self, job: Option<NewJob>) -> EnqueueEntry {
        EnqueueEntry {
            message_id: MessageId::default(),
            content: (*b"payload").into(),
            size_bytes: 7,
            delay_seconds: None,
            group: self.is_fifo.then(|| "g".into()),
            deduplication: self
                .is_fifo
                .then(|| Deduplication::Id(self.entries.to_string().into())),
            job: job.map(Box::new),
        }
    }

    fn push(&mut self, entry: EnqueueEntry) {
        self.apply(&Command::Enqueue {
            queue: self.id,
            entries: vec![entry],
        });
    }

    /// Receives one message as an SQS client does.
    pub(crate) fn receive(&mut self) -> Option<Delivery> {
        self.take(1, None).pop()
    }

    pub(crate) fn extend(&mut self, delivery: &Delivery) {
        self.apply(&Command::ChangeVisibility {
            queue: self.id,
            entries: vec![(delivery.handle, 30)],
        });
    }

    pub(crate) fn delete(&mut self, delivery: &Delivery) {
        self.apply(&Command::Delete {
            queue: self.id,
            handles: vec![delivery.handle],
        });
    }

    pub(crate) fn claim(&mut self, max: u32) -> Vec<Delivery> {
        self.take(max, Some(Word::known("worker")))
    }

    fn take(&mut self, max: u32, worker: Option<Word>) -> Vec<Delivery> {
        let outcome = self.apply(&Command::Receive {
            queue: self.id,
            max,
            visibility_timeout_seconds: None,
            is_long_poll: true,
            attempt: None,
            name: 0,
            worker: worker.map(Into::into),
        });

        let Outcome::Received(deliveries) = outcome else {
            panic!("{outcome:?}");
        };
        deliveries
    }

    /// Claims up to `max` jobs, and sends the report that `handler` returns for each job's kind.
    pub(crate) fn work(&mut self, max: u32, mut handler: impl FnMut(&str) -> Report) {
        for delivery in self.claim(max) {
            let report = handler(spec(&delivery).kind.as_deref().unwrap());
            self.report(&delivery, report);
        }
    }

    pub(crate) fn report(&mut self, delivery: &Delivery, report: Report) {
        let fail = |class, code, retry_after_seconds| WorkerReport::Fail {
            failure: Failure::new(class, Word::known(code), "a private message"),
            retry_after_seconds,
            backoff: None,
            detail: None,
            max_attempts: None,
        };

        let step = match report {
            Report::Succeed => WorkerReport::Succeed(None),
            Report::Fail(code) => fail(FailureClass::Transient, code, None),
            Report::FailFor(code, seconds) => fail(FailureClass::Transient, code, Some(seconds)),
            Report::Permanent => fail(FailureClass::Permanent, "ValueError", None),
            Report::Unsupported => fail(FailureClass::Unsupported, "unsupported", None),
            Report::Snooze(seconds) => WorkerReport::snooze(seconds),
            Report::Heartbeat => WorkerReport::Heartbeat {
                steps: None,
                seconds: None,
                checkpoint: None,
                progress: None,
                timeout_seconds: None,
                max_attempts: None,
            },
            Report::Nothing => return,
        };

        let call = JobCall {
            id: spec(delivery).id.clone(),
            step: JobChange::Work(delivery.handle, step),
        };
        let outcome = self.apply(&Command::Job {
            queue: self.id,
            call: Box::new(call),
        });
        assert!(
            matches!(&outcome, Outcome::Job(answer) if answer.refused.is_none()),
            "{outcome:?}"
        );
    }

    /// Advances the clock by `seconds`. Calls `traffic` at the start of each step, and takes a sample at the end of
    /// each step.
    pub(crate) fn run(&mut self, seconds: u32, mut traffic: impl FnMut(&mut Self)) {
        for _ in 0..seconds / STEP {
            traffic(self);
            self.now = self.now.plus_seconds(STEP);
            self.apply(&Command::Tick);
            self.take_sample();
        }
    }

    /// Simulates a restart, which keeps only the state that a snapshot contains, and the rhythms.
    pub(crate) fn restart(&mut self) {
        let mut bytes = Vec::new();
        self.partition.snapshot().write(&mut bytes).unwrap();
        self.partition = Partition::restore(&mut bytes.as_slice()).unwrap();

        let rhythms = self.sample().rhythms().map(|(key, pauses)| (key.clone(), pauses));
        self.rhythms = Arc::new(rhythms.collect());
        self.sample = None;
        self.take_sample();
    }

    fn take_sample(&mut self) {
        let found = BrokerReading {
            queues: self.partition.queue_views(),
            topics: Vec::new(),
            losses: self.partition.losses(),
            at: self.now,
            wall: self.wall(),
            taken: Instant::now(),
            started: WallTime::default(),
            rhythms: Arc::clone(&self.rhythms),
        };
        self.sample = Some(Sample::new(self.sample.as_ref(), found).0);
    }

    pub(crate) fn sample(&self) -> &Sample {
        self.sample.as_ref().unwrap()
    }

    pub(crate) fn sampled(&self) -> &SampledQueue {
        &self.sample().queues()[0]
    }
}

fn spec(delivery: &Delivery) -> &Spec {
    &delivery.claim.as_ref().unwrap().job.as_ref().unwrap().spec
}
