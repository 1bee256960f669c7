//! `POST /api/v1/queues/{tenant}/{queue}/messages/{sequence}/resend`.
//!
//! The copy is committed before the original is deleted, so a failure in between leaves both, never neither.

pub(crate) use admin_model::messages::ResendMessage;
use admin_model::messages::{Resend, ResendResult};
use broker::Broker;
use job_core::JOB_ID_ATTRIBUTE;
use queue_core::{MessageState, MessageView};
use serde_json::{Value, json};
use sqs_api::SqsApi;
use types::QueueKey;

use crate::access::action_rights::public_name;
use crate::messages::disposal::Disposer;
use crate::messages::lookup::find_message;
use crate::messages::message::{MessageReader, resend_queue};
use crate::messages::readable::Envelope;
use crate::protocol::refusals::{conflict, invalid, not_found};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::account_calls::call_sqs;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

impl Endpoint for ResendMessage {
    const SUMMARY: &'static str = "Sends an edited copy of a message, by default to its source queue, and optionally deletes the original";
    const ACCESS: Access = Access::Operator;
    type Services = (Disposer, MessageReader, Resolver, AuditLog, Broker, SqsApi);

    async fn run(
        (disposer, reader, resolver, audit, broker, sqs): &Self::Services,
        call: Call<Self>,
    ) -> Result<ResendResult, AdminAnswer> {
        let context = &call.context;
        context.caller.require_bodies()?;
        let path = call.path;
        let asked = call.body;

        let key = resolver
            .message_queue_key(context, &path.tenant, &path.queue)
            .await?;
        let (queue, original) =
            find_message(resolver, broker, context, &key, &path.sequence, asked.incarnation).await?;
        check(&original.message, &asked)?;

        let destination = match &asked.destination {
            Some(name) => resolver.queue_key(context, &path.tenant, name).await?,
            None => resend_queue(broker, &key, &original).ok_or_else(|| {
                refusal(
                    "no_destination",
                    "it has no source queue",
                    "choose a destination queue",
                )
            })?,
        };

        let record = reader.message_record(context, &key, &original);
        let record = record.ok_or_else(|| not_found("message", &path.sequence, None))?;
        let input = send_input(broker, record, &asked, &destination)?;
        let sent = call_sqs(sqs, context, key.tenant, "SendMessage", &input).await?;

        // The copy is now stored. Later failures must not return an error, or the caller would send the copy again.
        let sequence = original.message.sequence;
        let note = AuditNote {
            action: "messages.resend",
            target: &key.to_string(),
            detail: &format!("sequence {} to {}", sequence.0, public_name(&destination)),
        };
        if let Err(refused) = audit.note(&context.caller, note).await {
            tracing::warn!(cause = refused.cause(), "a resend is missing in the audit log");
        }

        let delete_error = if asked.delete_original {
            disposer
                .delete_original(&context.caller, &key, queue, sequence)
                .await
                .err()
        } else {
            None
        };

        Ok(ResendResult {
            message_id: sent["MessageId"].as_str().unwrap_or_default().to_owned(),
            destination: context.caller.name_of(&destination),
            original_deleted: asked.delete_original && delete_error.is_none(),
            delete_error,
        })
    }
}

fn check(original: &MessageView, asked: &Resend) -> Result<(), AdminAnswer> {
    if original.is_job {
        Err(refusal(
            "is_job",
            "it carries a job",
            "replay the job instead, with a new input if needed",
        ))
    } else if asked.delete_original && original.state == MessageState::InFlight {
        let hint = "make it visible first, or keep the original";
        Err(refusal(
            "in_flight",
            "the original is in flight, so it cannot be deleted",
            hint,
        ))
    } else {
        Ok(())
    }
}

/// Builds the `SendMessage` input for the copy.
///
/// The copy does not reuse the original's job ID or deduplication ID, because the destination would acknowledge a
/// duplicate but drop it.
fn send_input(
    broker: &Broker,
    mut record: Value,
    asked: &Resend,
    destination: &QueueKey,
) -> Result<Value, AdminAnswer> {
    let original = record["Body"].as_str().unwrap_or_default();
    let wrong = |cause: &str| invalid("the message was not resent", cause, "set only body");
    let body = match (&asked.body, &asked.published_body) {
        (Some(_), Some(_)) => return Err(wrong("body and published_body cannot be combined")),
        (Some(body), None) => body.clone(),
        (None, Some(message)) => {
            Envelope::rewrap(original, message).ok_or_else(|| wrong("it has no SNS envelope"))?
        }
        (None, None) => original.to_owned(),
    };

    let mut input = json!({ "QueueUrl": destination.name.as_str(), "MessageBody": body });
    let attributes = match &asked.attributes {
        Some(attributes) => json!(attributes),
        None => record["MessageAttributes"].take(),
    };
    if let Value::Object(mut attributes) = attributes {
        attributes.remove(JOB_ID_ATTRIBUTE);
        input["MessageAttributes"] = attributes.into();
    }

    let system = &record["Attributes"];
    if let Some(group) = asked
        .message_group_id
        .as_deref()
        .or(system["MessageGroupId"].as_str())
    {
        input["MessageGroupId"] = group.into();
    }
    if let Some(header) = system["AWSTraceHeader"].as_str() {
        input["MessageSystemAttributes"]["AWSTraceHeader"] =
            json!({ "DataType": "String", "StringValue": header });
    }
    if destination.name.is_fifo() {
        input["MessageDeduplicationId"] = broker.new_message_id().to_string().into();
    }

    Ok(input)
}

fn refusal(code: &'static str, cause: &str, hint: &str) -> AdminAnswer {
    conflict(
        code,
        "the message was not resent".to_owned(),
        cause.to_owned(),
        hint,
    )
}
