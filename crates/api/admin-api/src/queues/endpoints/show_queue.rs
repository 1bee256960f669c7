//! `GET /api/v1/queues/{tenant}/{queue}`.

use std::sync::Arc;

pub(crate) use admin_model::queues::ShowQueue;
use admin_model::queues::{
    DeadLetterSource, JobLimits, JobRate, NameList, QueueDetails, QueueTopic, QueueWorker,
};
use api_core::ApiCore;
use broker::Broker;
use diagnosis::findings::Watch;
use diagnosis::samples::{Sample, SampledQueue};
use job_core::BusyWorker;
use queue_core::{Origins, Page, PeekOptions, Rate};
use serde_json::{Value, json};
use sqs_api::SqsApi;
use types::{QueueKey, WallTime};

use crate::access::directory::Directory;
use crate::checkup::QueueCheckup;
use crate::jobs::lists::JobIndex;
use crate::jobs::row::seconds_between;
use crate::protocol::refusals::not_found;
use crate::protocol::request_context::RequestContext;
use crate::queues::blocked_groups::BlockedGroupIndex;
use crate::queues::deletion::deletion_of;
use crate::queues::headers::list_headers;
use crate::queues::queue::{Describer, QueueFinder, lacks_queue, queue_error, sample_time};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::sampler::Sampler;
use crate::state::account_calls::call_sqs;

/// Maximum number of dead-letter sources, of topics and of workers that are listed for one queue.
const LISTED_MAX: usize = NameList::LISTED_MAX;
/// The attributes that count a queue's messages in each state.
const COUNTERS: [&str; 3] = [
    "ApproximateNumberOfMessages",
    "ApproximateNumberOfMessagesNotVisible",
    "ApproximateNumberOfMessagesDelayed",
];

impl Endpoint for ShowQueue {
    const SUMMARY: &'static str = "Shows a queue with its outlook, attributes and tags, and what leads to it";
    const ACCESS: Access = Access::Viewer;
    type Services = (
        (QueueFinder, JobIndex, BlockedGroupIndex),
        QueueCheckup,
        Broker,
        Arc<Directory>,
        Arc<Sampler>,
        Arc<Watch>,
        ApiCore,
        SqsApi,
    );

    async fn run(
        ((queues, jobs, groups), checkup, broker, directory, sampler, watch, core, sqs): &Self::Services,
        call: Call<Self>,
    ) -> Result<QueueDetails, AdminAnswer> {
        let context = &call.context;
        let max_age = if call.query.deletion {
            None
        } else {
            call.query.max_age
        };
        let (sample, key) = queues.sample_with(context, &call.path, max_age).await?;
        let missing = || not_found("queue", &call.path.queue, None);
        let found = sample.queue(&key).ok_or_else(missing)?;

        let attributes = match attributes_of(sqs, context, &key).await {
            Ok(attributes) => attributes,
            // The queue may have been deleted since the sample was taken.
            Err(_) if lacks_queue(broker, &key).await => return Err(missing()),
            Err(refusal) => return Err(refusal),
        };
        let messages = messages_of(broker, &key, &attributes).await?;

        let (deletion, newest_sequence) = if call.query.deletion {
            let deletion = deletion_of(broker, &context.caller, &sample, found).await?;
            (Some(deletion), Some(newest_sequence_of(broker, &key).await?))
        } else {
            (None, None)
        };

        let tags = found.view.tags();
        let sources: Vec<_> = sample
            .sources(found)
            .filter(|source| context.caller.sees_queue(source.view.key()))
            .collect();
        let (topics, topics_total) = listed_topics(&sample, found);

        let options = core.options();
        let region = if options.topics.regions.is_some() {
            context.region.as_ref().unwrap_or(&options.region)
        } else {
            &options.region
        };
        let findings = checkup.findings_of(&sample).await;
        let workers = Box::pin(jobs.list_workers(&found.view, max_age)).await?;
        let blocked = Box::pin(groups.page(&sample, &key, &call.query)).await?;
        let describer = Describer::new(broker, core, directory, watch, &sample, &findings);

        Ok(QueueDetails {
            url: options.queue_url(watch.host.sqs_url(&call.query.host), region, &key),
            arn: options.topics.arns(region).queue(&key),
            queue: describer.queue(found, None),
            created: found.view.created().to_rfc3339(),
            incarnation: found.view.id.0,
            messages,
            newest_sequence,
            attributes,
            tags: tags.map(|(key, value)| (key.into(), value.into())).collect(),
            first_expires_in_seconds: found.first_expires_in_seconds(),
            dead_letter_sources: listed_sources(&sources),
            dead_letter_sources_total: sources.len(),
            topics,
            topics_total,
            deletion,
            limits: job_limits(found),
            workers: listed_workers(&workers.answer, broker.wall_now()),
            workers_total: workers.answer.len(),
            blocked_groups: blocked.groups,
            blocked_groups_total: blocked.total,
            blocked_groups_next: blocked.next,
            findings: findings
                .of_queue(&key)
                .iter()
                .map(|finding| context.caller.finding_document(finding))
                .collect(),
            sampled: sample_time(sampler, &sample),
        })
    }
}

async fn attributes_of(sqs: &SqsApi, context: &RequestContext, key: &QueueKey) -> Result<Value, AdminAnswer> {
    let input = json!({ "QueueUrl": key.name.as_str(), "AttributeNames": ["All"] });
    let mut output = call_sqs(sqs, context, key.tenant, "GetQueueAttributes", &input).await?;
    Ok(output["Attributes"].take())
}

/// Returns the number of a queue's messages, from the attributes that were just read.
async fn messages_of(broker: &Broker, key: &QueueKey, attributes: &Value) -> Result<u64, AdminAnswer> {
    let withheld = broker.withheld_count(key).await;
    let withheld = withheld.map_err(|error| queue_error(key, &error))?;

    let count = |name: &str| -> Option<u64> { attributes[name].as_str()?.parse().ok() };
    Ok(withheld + COUNTERS.into_iter().filter_map(count).sum::<u64>())
}

/// Returns the sequence number of a queue's newest message, or 0 if the queue is empty.
async fn newest_sequence_of(broker: &Broker, key: &QueueKey) -> Result<u64, AdminAnswer> {
    let options = PeekOptions {
        state: None,
        page: Page::Newest,
        max: 1,
    };
    let (_, newest) = Box::pin(list_headers(broker, key, options, &Origins::Any)).await?;
    Ok(newest.last().map_or(0, |message| message.sequence.0))
}

fn listed_sources(sources: &[&SampledQueue]) -> Vec<DeadLetterSource> {
    let first = sources.iter().copied().take(LISTED_MAX);
    first.filter_map(dead_letter_source).collect()
}

/// Returns the first topics that deliver to a queue, and the number of all of them.
fn listed_topics(sample: &Sample, queue: &SampledQueue) -> (Vec<QueueTopic>, usize) {
    let mut all: Vec<_> = sample.topics(queue).collect();
    all.dedup();

    let first = all
        .iter()
        .take(LISTED_MAX)
        .map(|&(name, dead_letters)| QueueTopic {
            name: name.to_string(),
            dead_letters,
        });
    (first.collect(), all.len())
}

fn listed_workers(workers: &[BusyWorker], now: WallTime) -> Vec<QueueWorker> {
    let describe = |worker: &BusyWorker| QueueWorker {
        name: worker.name.clone(),
        jobs: worker.jobs,
        longest_job: worker.longest_job.clone(),
        longest_seconds: seconds_between(worker.since, now),
    };
    workers.iter().take(LISTED_MAX).map(describe).collect()
}

fn job_limits(queue: &SampledQueue) -> JobLimits {
    let limits = queue.view.limits;
    let document = |Rate { jobs, per_seconds }| JobRate { jobs, per_seconds };
    JobLimits {
        concurrency: limits.concurrency,
        concurrency_per_group: limits.concurrency_per_group,
        rate: limits.rate.map(document),
        rate_per_group: limits.rate_per_group.map(document),
        quarantine_seconds: limits.quarantine_seconds,
        running: queue.view.running,
    }
}

fn dead_letter_source(source: &SampledQueue) -> Option<DeadLetterSource> {
    Some(DeadLetterSource {
        account: source.view.key().tenant.to_string(),
        name: source.view.key().name.to_string(),
        max_receive_count: source
            .view
            .attributes()
            .redrive_policy
            .as_ref()?
            .max_receive_count,
    })
}
