//! Carries the calls of a job workload (`history::jobs`) to simulated nodes, and records their replies.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use broker::{Broker, BrokerError, ReceiveOptions};
use history::job_features::{CHAINED, LIMITED, follow_up};
use history::jobs::{
    DEAD_LETTER_QUEUE, JobCall, JobReply, LEASE_SECONDS, MAX_ATTEMPTS, QUEUES, Work, Workload,
};
use job_core::{Failure, FailureClass, Job, ReplayPlan, ResultRef, Word};
use queue_core::{
    AttributeChange, EnqueueEntry, Handle, JobChange, QueueError, RedrivePolicy, ScheduleStep, WorkerReport,
};
use tokio::time::{Instant, sleep_until};
use types::QueueKey;

use super::client::{CallOutcome, Client, key};
use super::job_features;
use super::job_forms::{job_entry, job_id, reply, view};

/// The handles behind the leases that a client was given.
pub(crate) type Leases = BTreeMap<String, Handle>;

impl Client {
    pub(crate) async fn create_job_queues(&mut self, queues: Range<usize>) {
        self.create_queue(DEAD_LETTER_QUEUE, Vec::new()).await;
        for (name, has_dead_letters) in QUEUES[queues.clone()].iter().copied() {
            let policy = AttributeChange::RedrivePolicy(Some(RedrivePolicy {
                dead_letter_queue: key(DEAD_LETTER_QUEUE),
                max_receive_count: MAX_ATTEMPTS.into(),
            }));
            self.create_queue(
                name,
                has_dead_letters.then_some(policy).into_iter().collect::<Vec<_>>(),
            )
            .await;
        }
        if queues.contains(&CHAINED) {
            self.configure_jobs().await;
        }
    }

    /// Makes the calls of a workload until it has finished or the time is over.
    pub(crate) async fn run_jobs(mut self, mut workload: impl Workload, until: u64) {
        let mut leases = Leases::new();
        let process = self.process;
        while self.trace.now() < until
            && let Some((pause, call)) = workload.next(self.trace.now())
        {
            sleep_until(Instant::now() + Duration::from_micros(pause)).await;
            let node = self.draw_node();
            let ticket = self
                .recorder
                .invoke_job(process, node as u32, self.trace.now(), call.clone());
            let reply = self
                .call(node, call.clone(), &mut leases)
                .await
                .unwrap_or_else(|error| refusal(&error));
            self.trace
                .note(format_args!("client {process} {call:?} {reply:?}"));
            workload.hear(self.trace.now(), call, &reply);
            self.recorder.complete_job(ticket, self.trace.now(), reply);
        }
    }

    async fn call(
        &mut self,
        node: usize,
        call: JobCall,
        leases: &mut Leases,
    ) -> Result<JobReply, BrokerError> {
        let (queue, _) = call.target();
        let key = key(QUEUES[queue].0);
        match call {
            JobCall::Submit { id, group, .. } => answer(
                self.ask(node, |broker| {
                    submit(broker, key, job_entry(queue, &id, group.as_deref()))
                })
                .await,
            ),
            JobCall::Claim {
                max, wait_seconds, ..
            } => {
                let jobs = self.claim(node, key, (max, wait_seconds), leases).await?;
                Ok(JobReply::Claimed(
                    jobs.into_iter().map(|(job, lease)| (view(&job), lease)).collect(),
                ))
            }
            JobCall::Work { id, lease, work, .. } => {
                let handle = leases[&lease];
                if let Some(next) = follow_up(queue, &id, &lease).filter(|_| work == Work::Succeed) {
                    let succeed = |broker| job_features::succeed(broker, id, (lease, handle), next);
                    return answer(self.ask(node, succeed).await);
                }
                let step = JobChange::Work(handle, worker_report(work, lease));
                answer(self.ask(node, |broker| tell(broker, key, id, step)).await)
            }
            JobCall::Replay { id, .. } => answer(
                self.ask(node, |broker| tell(broker, key, id, JobChange::Replay))
                    .await,
            ),
            JobCall::Show { queue: LIMITED, id } => {
                answer(self.ask(node, |broker| job_features::show(broker, id)).await)
            }
            JobCall::Show { id, .. } => {
                let show = |broker: Broker| async move { broker.job(key, job_id(&id)).await };
                answer(self.ask(node, show).await).map(reply)
            }
            JobCall::ReplayAll { rate, canary, .. } => {
                let plan = ReplayPlan {
                    rate: Some(rate),
                    canary: canary.into(),
                    ..ReplayPlan::default()
                };
                let start = |broker: Broker| async move { broker.replay_jobs(key, Some(plan)).await };
                answer(self.ask(node, start).await).map(|()| JobReply::Done)
            }
            JobCall::Pause => answer(
                self.ask(node, |broker| {
                    job_features::change_schedule(broker, ScheduleStep::Pause)
                })
                .await,
            ),
        }
    }

    /// Claims jobs, and returns each with its lease.
    pub(crate) async fn claim(
        &mut self,
        node: usize,
        key: QueueKey,
        (max, wait_seconds): (u32, u32),
        leases: &mut Leases,
    ) -> Result<Vec<(Job, String)>, BrokerError> {
        let options = ReceiveOptions {
            max,
            visibility_timeout_seconds: Some(LEASE_SECONDS),
            wait_seconds: Some(wait_seconds),
            attempt: None,
            worker: Some(Word::known("sim").into()),
        };
        let claim = |broker: Broker| async move { broker.receive(key, options).await };
        let received = answer(self.ask(node, claim).await)?;
        received.take.into_iter().for_each(|take| take.delivered());
        let jobs = received.messages.into_iter().map(|message| {
            let handle = message.delivery.handle;
            let claim = message.delivery.claim;
            let job = claim
                .and_then(|claim| claim.job)
                .expect("the queue holds only jobs");
            let lease = handle.token.0.to_string();
            leases.insert(lease.clone(), handle);
            (job, lease)
        });
        Ok(jobs.collect())
    }
}

async fn submit(broker: Broker, key: QueueKey, entry: EnqueueEntry) -> Result<JobReply, BrokerError> {
    let submitted = broker.submit_jobs(key, vec![entry]).await?.remove(0);
    let is_new = submitted.result?.slot.is_some();
    let job = view(&submitted.job.expect("an accepted submission has its job"));
    Ok(if is_new {
        JobReply::Created(job)
    } else {
        JobReply::Job(job)
    })
}

async fn tell(broker: Broker, key: QueueKey, id: String, step: JobChange) -> Result<JobReply, BrokerError> {
    let id = job_id(&id);
    broker
        .update_job(key, queue_core::JobCall { id, step })
        .await
        .map(reply)
}

pub(crate) fn worker_report(work: Work, lease: String) -> WorkerReport {
    let fail = |class, retry_after_seconds| WorkerReport::Fail {
        failure: Failure::new(class, Word::known("boom"), ""),
        retry_after_seconds,
        backoff: None,
        detail: None,
        max_attempts: None,
    };
    match work {
        Work::Heartbeat => WorkerReport::Heartbeat {
            seconds: Some(LEASE_SECONDS),
            checkpoint: None,
            progress: None,
            timeout_seconds: None,
            max_attempts: None,
            steps: None,
        },
        Work::Succeed => WorkerReport::Succeed(Some(ResultRef {
            key: lease.into(),
            saved: None,
        })),
        Work::Retry(seconds) => fail(FailureClass::Transient, Some(seconds)),
        Work::Fail => fail(FailureClass::Permanent, None),
    }
}

pub(crate) fn answer<T>(told: CallOutcome<T>) -> Result<T, BrokerError> {
    match told {
        CallOutcome::Answer(answer) => answer,
        CallOutcome::Nothing => Err(BrokerError::Unknown),
        CallOutcome::Down => Err(BrokerError::Stopping),
    }
}

fn refusal(error: &BrokerError) -> JobReply {
    if *error == BrokerError::Unknown {
        JobReply::Unknown
    } else if *error == BrokerError::Queue(QueueError::NoSuchJob) {
        JobReply::NotFound
    } else {
        JobReply::Refused(error.to_string())
    }
}
