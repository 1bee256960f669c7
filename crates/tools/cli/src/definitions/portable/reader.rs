//! Reads queues, topics and subscriptions through SQS and SNS. It calls only actions that change nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use admin_model::definitions::SCHEMA;
use client::{CallError, Endpoint};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::carryover::{Attributes, Carryover, Resource};
use super::origin::Origin;
use crate::aws::{Api, SNS, SQS, Service};
use crate::connection::access::Access;
use crate::connection::control::{REQUEST_TIMEOUT, unavailable};
use crate::connection::ports;
use crate::connection::refusal::failure_of;
use crate::connection::session::name_of;
use crate::connection::sns::{SubscriptionEntry, TagsOutput, TopicEntry};
use crate::connection::sqs::AttributesOutput;
use crate::display::output::or_dash;
use crate::display::progress::Progress;
use crate::invocation::failure::{Failure, Kind};

/// Time for which a throttled call is retried. AWS allows only ten calls per second for some SNS actions.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// Page size for ListQueues. Without a page size, SQS stops after 1,000 queues and returns no token for the rest.
const PAGE: u32 = 1_000;

/// A definitions document, with its warnings.
pub(super) struct Export {
    pub(super) document: Value,
    /// Whether the document lacks anything that the source has.
    pub(super) is_incomplete: bool,
}

/// Returns the definitions of the access key's account, together with any warnings.
pub(super) fn read(
    mut access: Access,
    sns_endpoint: Option<Endpoint>,
    prefix: &str,
    is_silent: bool,
) -> Result<Export, Failure> {
    if access.endpoint.aws_region().is_none() {
        access.endpoint = ports::sqs(&access, REQUEST_TIMEOUT)?.unwrap_or(access.endpoint);
    }
    let sns_endpoint = sns_endpoint.unwrap_or_else(|| sns_beside(&access.endpoint));
    let mut reader = Reader {
        sqs: api(&SQS, access.endpoint.clone(), &access)?,
        sns: api(&SNS, sns_endpoint, &access)?,
        carryover: Carryover::default(),
    };

    let urls = reader.queue_urls(prefix)?;
    let arns = reader.topic_arns(prefix)?;
    let progress = Progress::new("reading", (urls.len() + arns.len()) as u64, is_silent).quiet_in_logs();

    let mut found = Vec::new();
    for url in &urls {
        found.extend(reader.queue(url)?);
        progress.add(1);
    }

    let queue_arns: BTreeSet<_> = found
        .iter()
        .map(|queue| or_dash(queue.attributes.queue_arn.as_ref()))
        .collect();
    let origin = queue_arns
        .iter()
        .chain(&arns)
        .find_map(|arn| Origin::from_arn(arn));
    let origin = origin.unwrap_or_else(|| Origin::unknown(&access.credentials.region));
    reader.carryover.account = origin.account.clone();
    reader.carryover.queue_arns = queue_arns;

    let queues: Vec<_> = found
        .into_iter()
        .map(|queue| reader.carryover.queue(&queue.name, &queue.attributes, queue.tags))
        .collect();

    let mut topics = Vec::new();
    for arn in &arns {
        topics.extend(reader.topic(arn)?);
        progress.add(1);
    }

    let document = json!({
        "schema": SCHEMA, "origin": origin, "queues": queues, "topics": topics,
        "warnings": reader.carryover.warnings,
    });
    Ok(Export {
        document,
        is_incomplete: reader.carryover.is_incomplete,
    })
}

/// Returns the SNS endpoint for an SQS endpoint. At AWS each service has its own host; elsewhere the endpoint is the
/// same.
fn sns_beside(sqs: &Endpoint) -> Endpoint {
    let at_aws = sqs
        .aws_region()
        .and_then(|_| sqs.to_string().replacen("://sqs", "://sns", 1).parse().ok());
    at_aws.unwrap_or_else(|| sqs.clone())
}

fn api(service: &'static Service, endpoint: Endpoint, access: &Access) -> Result<Api, Failure> {
    let api = Api::new(
        service,
        endpoint,
        access.credentials.clone(),
        access.session_token.clone(),
        RETRY_TIMEOUT,
    );
    api.map_err(|error| {
        Failure::new(
            Kind::Failed,
            "cannot start",
            error.to_string(),
            "check the limits of this shell: ulimit -a",
        )
    })
}

struct Reader {
    sqs: Api,
    sns: Api,
    carryover: Carryover,
}

/// A queue as the source server reports it.
struct Queue {
    name: String,
    attributes: Attributes,
    tags: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct QueueTagsOutput {
    tags: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct DataProtectionOutput {
    data_protection_policy: String,
}

impl Reader {
    fn queue_urls(&mut self, prefix: &str) -> Result<Vec<String>, Failure> {
        let input = if prefix.is_empty() {
            json!({ "MaxResults": PAGE })
        } else {
            json!({ "MaxResults": PAGE, "QueueNamePrefix": prefix })
        };
        let urls = self
            .sqs
            .list("ListQueues", input)
            .map_err(|error| failure("the list of queues", &error, &self.sqs.endpoint))?;
        Ok(sorted(urls.into_iter().filter_map(typed)))
    }

    /// Returns the ARNs of the topics whose names start with `prefix`. Any failure other than `Unavailable` only causes
    /// a warning, because the server or the key may support only SQS.
    fn topic_arns(&mut self, prefix: &str) -> Result<Vec<String>, Failure> {
        match self.sns.list("ListTopics", json!({})) {
            Ok(topics) => {
                let mut arns = sorted(
                    topics
                        .into_iter()
                        .filter_map(|topic| typed::<TopicEntry>(topic).topic_arn),
                );
                arns.retain(|arn| name_in(arn).starts_with(prefix));
                Ok(arns)
            }
            Err(error) => match failure("the list of topics", &error, &self.sns.endpoint) {
                failure if failure.kind == Kind::Unavailable => Err(failure),
                _ => {
                    let endpoint = &self.sns.endpoint;
                    self.carryover.leave_out(format!(
                        "left out all topics; if SNS is not at {endpoint}, add --sns-endpoint: {error}"
                    ));
                    Ok(Vec::new())
                }
            },
        }
    }

    fn queue(&mut self, url: &str) -> Result<Option<Queue>, Failure> {
        let name = name_of(url).to_owned();
        let answer = self.sqs.call(
            "GetQueueAttributes",
            &json!({ "QueueUrl": url, "AttributeNames": ["All"] }),
        );
        let Some(output) = self.readable(&format!("queue {name}"), answer, Side::Sqs)? else {
            return Ok(None);
        };

        let answer = self.sqs.call("ListQueueTags", &json!({ "QueueUrl": url }));
        let tags = self.readable(&format!("the tags of queue {name}"), answer, Side::Sqs)?;
        Ok(Some(Queue {
            name,
            attributes: attributes_in(output),
            tags: tags.map(typed::<QueueTagsOutput>).unwrap_or_default().tags,
        }))
    }

    fn topic(&mut self, arn: &str) -> Result<Option<Resource>, Failure> {
        let name = name_in(arn);
        let answer = self.sns.call("GetTopicAttributes", &json!({ "TopicArn": arn }));
        let Some(output) = self.readable(&format!("topic {name}"), answer, Side::Sns)? else {
            return Ok(None);
        };

        let answer = self
            .sns
            .call("ListTagsForResource", &json!({ "ResourceArn": arn }));
        let tags = self
            .readable(&format!("the tags of topic {name}"), answer, Side::Sns)?
            .unwrap_or_default();
        let tags = typed::<TagsOutput>(tags)
            .tags
            .into_iter()
            .map(|tag| (tag.key, tag.value.into()));
        let mut topic = self.carryover.topic(name, &attributes_in(output), tags.collect());

        // Ignore errors: only standard topics on AWS have data protection policies, so an error means that there is no
        // policy to lose.
        let protection = self.sns.endpoint.aws_region().is_some().then(|| {
            self.sns
                .call("GetDataProtectionPolicy", &json!({ "ResourceArn": arn }))
        });
        if let Some(Ok(output)) = protection
            && !typed::<DataProtectionOutput>(output)
                .data_protection_policy
                .is_empty()
        {
            self.carryover.leave_out(format!(
                "topic {name}: left out DataProtectionPolicy: Holdfast does not inspect messages"
            ));
        }

        topic.subscriptions = Some(self.subscriptions(arn)?);
        Ok(Some(topic))
    }

    fn subscriptions(&mut self, arn: &str) -> Result<Vec<Value>, Failure> {
        let name = name_in(arn);
        let answer = self
            .sns
            .list("ListSubscriptionsByTopic", json!({ "TopicArn": arn }));
        let listed = self
            .readable(&format!("the subscriptions of topic {name}"), answer, Side::Sns)?
            .unwrap_or_default();
        let mut listed: Vec<SubscriptionEntry> = listed.into_iter().map(typed).collect();
        listed.sort_by(|one, other| one.endpoint.cmp(&other.endpoint));

        let mut subscriptions = Vec::new();
        for one in listed {
            let Some(subject) = self.carryover.admit_subscription(name, &one) else {
                continue;
            };

            // If the attributes are unreadable, the whole subscription is left out, because without its filter it would
            // deliver too much.
            let answer = self.sns.call(
                "GetSubscriptionAttributes",
                &json!({ "SubscriptionArn": one.subscription_arn }),
            );
            if let Some(output) = self.readable(&subject, answer, Side::Sns)? {
                subscriptions.push(
                    self.carryover
                        .subscription(&subject, &one, &attributes_in(output)),
                );
            }
        }
        Ok(subscriptions)
    }

    /// Returns the response of a successful call. Fails if the server is unavailable or rejects the credentials. For
    /// any other error, such as a just-deleted resource or a missing permission, records a warning and returns `None`.
    fn readable<T>(
        &mut self,
        subject: &str,
        answer: Result<T, CallError>,
        side: Side,
    ) -> Result<Option<T>, Failure> {
        let error = match answer {
            Ok(output) => return Ok(Some(output)),
            Err(error) => error,
        };

        let endpoint = match side {
            Side::Sqs => &self.sqs.endpoint,
            Side::Sns => &self.sns.endpoint,
        };
        let failure = failure(subject, &error, endpoint);
        if failure.kind == Kind::Unavailable || failure.kind == Kind::Auth && !failure.is_denied() {
            return Err(failure);
        }

        self.carryover.leave_out(format!("left out {subject}: {error}"));
        Ok(None)
    }
}

#[derive(Clone, Copy)]
enum Side {
    Sqs,
    Sns,
}

fn failure(subject: &str, error: &CallError, endpoint: &Endpoint) -> Failure {
    let what = format!("cannot read {subject}");
    match error {
        CallError::NoAnswer { reason, .. } => unavailable(endpoint, reason.clone()),
        CallError::Unreadable(_) => Failure::new(
            Kind::Failed,
            what,
            error.to_string(),
            "use the URL of a server that speaks SQS",
        ),
        CallError::Refused {
            code,
            message,
            reason,
            ..
        } => Failure {
            cause: error.to_string(),
            ..failure_of(&what, code, *reason, message, &Value::Null)
        },
    }
}

/// Parses a response or one of its items. A value of an unexpected shape is treated as empty.
fn typed<T: DeserializeOwned + Default>(output: Value) -> T {
    serde_json::from_value(output).unwrap_or_default()
}

fn attributes_in(output: Value) -> Attributes {
    typed::<AttributesOutput<Attributes>>(output).attributes
}

/// Sorts strings, so that two exports of the same definitions produce the same file.
fn sorted(texts: impl Iterator<Item = String>) -> Vec<String> {
    texts.collect::<BTreeSet<_>>().into_iter().collect()
}

fn name_in(arn: &str) -> &str {
    arn.rsplit(':').next().unwrap_or(arn)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sns_has_its_own_host_only_at_aws() {
        for (sqs, sns) in [
            (
                "https://sqs.eu-west-1.amazonaws.com",
                "https://sns.eu-west-1.amazonaws.com",
            ),
            ("http://sqs.example.org:4100", "http://sqs.example.org:4100"),
        ] {
            assert_eq!(sns_beside(&sqs.parse().unwrap()).to_string(), sns);
        }
    }
}
