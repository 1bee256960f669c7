//! PutDataProtectionPolicy: removes a data protection policy, or stores one under `--dev`.

use queue_core::TopicStep;

use super::{Action, Doc, RESOURCE_ARN, required};
use crate::context::{Context, Reply};
use crate::error::Code;
use crate::topic_attributes;

pub(crate) struct PutDataProtectionPolicy;

impl Action for PutDataProtectionPolicy {
    const DOC: Doc = Doc {
        summary: "Removes a data protection policy. A new policy is rejected, because the server would not enforce it.",
        parameters: &[
            RESOURCE_ARN,
            required("DataProtectionPolicy", "A JSON object. An empty text removes it."),
        ],
        errors: &[Code::NotFound],
        notes: &[
            "With `--dev`, a new policy is stored and has no effect. A stored policy can always be set again.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let key = context.topic_key("ResourceArn")?;
        let name = topic_attributes::DATA_PROTECTION_POLICY;
        let value = topic_attributes::document(name, context.required(name)?)?;

        let changed = context.change(&key, |topic| {
            let text = value.as_deref().unwrap_or_default();
            topic_attributes::check_new(context, &key.name, name, text, Some(topic))?;

            Ok(Some(TopicStep::SetAttribute {
                name: name.into(),
                value: value.clone(),
                revision: None,
            }))
        });
        changed.await?;
        context.reply(&())
    }
}
