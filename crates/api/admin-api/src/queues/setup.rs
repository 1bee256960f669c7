//! Creates or changes a queue together with its dead-letter queue, by the plan that the command line follows too.

use std::collections::BTreeMap;

use admin_model::queues::setup::{self, DeadLetterTarget, SetupAction, SetupCall, SetupGoal};
use admin_model::queues::{QueueOutcome, SetupOutcome};
use broker::{Broker, BrokerError};
use queue_core::QueueError;
use serde_json::{Map, Value, json};
use sqs_api::SqsApi;
use types::limits::{MAX_RECEIVE_COUNT, QUEUE_NAME_BYTES_MAX};
use types::{QueueKey, TenantId};

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{invalid_field, refused};
use crate::protocol::request_context::RequestContext;
use crate::protocol::rule::Rule;
use crate::state::account_calls::call_sqs;
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;
use crate::state::server_state::{FromState, ServerState};

const DEAD_LETTER_FIELD: &str = "/dead_letter_queue";

/// Service that creates and changes queues for an operator.
#[derive(Debug, Clone)]
pub(crate) struct QueueSetup {
    resolver: Resolver,
    broker: Broker,
    sqs: SqsApi,
    audit: AuditLog,
}

impl FromState for QueueSetup {
    fn from_state(state: &ServerState) -> Self {
        Self {
            resolver: state.service(),
            broker: state.service(),
            sqs: state.service(),
            audit: state.service(),
        }
    }
}

impl QueueSetup {
    /// Returns whether an account has a queue of this name.
    pub(crate) async fn exists(&self, tenant: TenantId, name: &str) -> Result<bool, AdminAnswer> {
        let Ok(name) = name.parse() else {
            return Ok(false);
        };

        match self.broker.find_queue(QueueKey { tenant, name }).await {
            Ok(()) => Ok(true),
            Err(BrokerError::Queue(QueueError::NoSuchQueue)) => Ok(false),
            Err(error) => Err(refused(&error)),
        }
    }

    /// Validates the fields `dead_letter_queue` and `max_receives` of a request about the queue `key`.
    pub(crate) async fn dead_letter_target(
        &self,
        context: &RequestContext,
        key: &QueueKey,
        given: Option<&str>,
        max_receives: Option<u32>,
    ) -> Result<Option<DeadLetterTarget>, AdminAnswer> {
        let given = given.unwrap_or_default().trim();
        if given.is_empty() {
            return match max_receives {
                Some(_) => Err(wrong_field(
                    DEAD_LETTER_FIELD,
                    &Rule::new("required"),
                    "a maximum of receives needs a dead-letter queue",
                )),
                None => Ok(None),
            };
        }

        let Some(max_receives) = max_receives.filter(|count| MAX_RECEIVE_COUNT.contains(count)) else {
            let got = max_receives.map_or_else(|| "none".to_owned(), |count| count.to_string());
            let (least, most) = MAX_RECEIVE_COUNT.into_inner();
            let message =
                format!("a dead-letter queue needs a maximum of {least} to {most} receives, got {got}");
            let rule = Rule::new("range").with_range(&MAX_RECEIVE_COUNT);
            return Err(wrong_field("/max_receives", &rule, &message));
        };

        let mut name = self
            .resolver
            .name_in(&context.caller, key.tenant, given, Some(DEAD_LETTER_FIELD))?;
        let mut exists = self.exists(key.tenant, &name).await?;
        if !exists {
            let rule = Rule::new("dead_letter_name").with_max(QUEUE_NAME_BYTES_MAX);
            name = setup::dead_letter_name(key.name.as_str(), &name)
                .map_err(|message| wrong_field(DEAD_LETTER_FIELD, &rule, &message))?;
            exists = self.exists(key.tenant, &name).await?;
        }

        Ok(Some(DeadLetterTarget {
            name,
            max_receives,
            exists,
        }))
    }

    /// Makes the calls that reach `goal`, and writes an audit note for each change.
    pub(crate) async fn carry_out(
        &self,
        context: &RequestContext,
        goal: SetupGoal,
        key: &QueueKey,
        attributes: BTreeMap<String, String>,
        dead_letters: Option<DeadLetterTarget>,
    ) -> Result<SetupOutcome, AdminAnswer> {
        let name = key.name.as_str();
        let attributes: Map<String, Value> = attributes
            .into_iter()
            .map(|(attribute, value)| (attribute, Value::from(value)))
            .collect();

        let input = Map::from_iter([("Attributes".to_owned(), Value::Object(attributes.clone()))]);
        context.caller.check_sqs(SetupAction::Change.name(), &input)?;

        for call in setup::plan(goal, name, attributes, dead_letters.as_ref()) {
            let called = self.call(context, key.tenant, call);
            self.audit.record(&context.caller, called).await??;
        }

        Ok(SetupOutcome {
            account: key.tenant.to_string(),
            queue: QueueOutcome {
                name: name.to_owned(),
                created: goal == SetupGoal::Create,
            },
            dead_letter_queue: dead_letters.map(|target| QueueOutcome {
                name: target.name,
                created: !target.exists,
            }),
        })
    }

    async fn call(
        &self,
        context: &RequestContext,
        tenant: TenantId,
        mut call: SetupCall,
    ) -> Result<(), AdminAnswer> {
        if let Some(target) = &call.dead_letters {
            let input = json!({ "QueueUrl": target.name, "AttributeNames": ["QueueArn"] });
            let output = call_sqs(&self.sqs, context, tenant, "GetQueueAttributes", &input).await?;
            let arn = output["Attributes"]["QueueArn"].as_str().unwrap_or_default();
            target.add_policy(arn, &mut call.attributes);
        }

        let mut action = call.action.name();
        let mut input = call.input(&call.queue);
        if call.is_dry_run {
            input = json!({ "Call": action, "Input": input.to_string() });
            action = "DryRun";
        }
        call_sqs(&self.sqs, context, tenant, action, &input)
            .await
            .map(drop)
    }
}

/// Builds the error for a body field that breaks `rule`.
pub(crate) fn wrong_field(field: &str, rule: &Rule, message: &str) -> AdminAnswer {
    let cause = format!("the field {field} is not valid");
    invalid_field(
        field,
        message,
        cause,
        "correct the field, then send the request again",
    )
    .with_rule(rule)
}
