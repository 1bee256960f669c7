//! Import of queues from an operator's definitions.
//!
//! An export contains the stored settings, which can break rules that CreateQueue and SetQueueAttributes enforce,
//! because earlier versions had fewer rules. An import keeps such a setting, and returns the broken rule as a warning.
//! A setting that no version could store is rejected with the same error as in those actions. Only the admin API calls
//! this code; SQS clients cannot reach it.

use std::collections::{BTreeMap, BTreeSet};

use api_core::tags::{self, Tags};
use api_core::{ApiError, ApiOptions, Context, OperatorRefusal, UNKNOWN_ACTION};
use queue_core::{AttributeChange, QueueAttributes};
use types::{QueueKey, QueueName, TenantId};
use wire::{Pairs, Protocol, Text};

use crate::actions::create_queue::{check_redrive, parse_name};
use crate::attribute_values::{self, FIFO_QUEUE};
use crate::{SqsApi, redrive};

type Texts = BTreeMap<String, String>;

/// Mode of an import: apply the changes, or only check them. Both modes run the same checks.
#[derive(Debug, Clone, Copy)]
pub enum ImportMode<'a> {
    /// Applies the changes.
    Apply,
    /// Changes nothing. Treats the given queues as existing, because a real import would already have created them.
    DryRun(&'a BTreeSet<QueueKey>),
}

impl ImportMode<'_> {
    fn assumes(self, key: &QueueKey) -> bool {
        matches!(self, Self::DryRun(created) if created.contains(key))
    }
}

impl SqsApi {
    /// Creates a queue, which is FIFO if its name ends in `.fifo`. Returns a warning for each SQS rule that the queue
    /// breaks.
    pub async fn import_queue(
        &self,
        tenant: TenantId,
        name: &str,
        attributes: &Texts,
        tags: &Texts,
        mode: ImportMode<'_>,
    ) -> Result<Vec<String>, OperatorRefusal> {
        let context = Context::for_operator(&self.core, tenant, "", Protocol::Json, UNKNOWN_ACTION);
        let created = async {
            let mut import = Import::new(&context, name, mode)?;
            let defaults = QueueAttributes::defaults(import.key.name.is_fifo());
            let changes = import.changes(attributes, defaults).await?;
            let tags = import.tags(tags)?;

            if let ImportMode::Apply = mode {
                context.note_policy(&import.key, &changes);
                context.broker.create_queue(import.key, changes, tags).await?;
            }
            Ok::<_, ApiError>(import.warnings)
        };
        created.await.map_err(|error| OperatorRefusal::from(&error))
    }

    /// Changes attributes of a queue. Returns a warning for each SQS rule that the attributes break.
    pub async fn import_attributes(
        &self,
        tenant: TenantId,
        name: &str,
        attributes: &Texts,
        mode: ImportMode<'_>,
    ) -> Result<Vec<String>, OperatorRefusal> {
        let context = Context::for_operator(&self.core, tenant, "", Protocol::Json, UNKNOWN_ACTION);
        let changed = async {
            let mut import = Import::new(&context, name, mode)?;
            let present = if mode.assumes(&import.key) {
                QueueAttributes::defaults(import.key.name.is_fifo())
            } else {
                context
                    .broker
                    .describe_queue(import.key.clone())
                    .await?
                    .attributes
            };

            let mut changes = import.changes(attributes, present).await?;
            let names_key = attributes.contains_key("KmsMasterKeyId");
            if !names_key && changes.contains(&AttributeChange::SqsManagedSseEnabled(true)) {
                // As in SetQueueAttributes, one kind of encryption replaces the other.
                changes.push(AttributeChange::KmsMasterKeyId(None));
            }

            if !mode.assumes(&import.key) {
                context.check_protection(&import.key, &changes)?;
            }

            if let ImportMode::Apply = mode {
                context.note_policy(&import.key, &changes);
                context.broker.set_queue_attributes(import.key, changes).await?;
            }
            Ok::<_, ApiError>(import.warnings)
        };
        changed.await.map_err(|error| OperatorRefusal::from(&error))
    }
}

/// The state of one queue's import during validation.
struct Import<'a> {
    context: &'a Context<'a>,
    key: QueueKey,
    mode: ImportMode<'a>,
    warnings: Vec<String>,
}

impl<'a> Import<'a> {
    fn new(context: &'a Context<'a>, name: &str, mode: ImportMode<'a>) -> Result<Self, ApiError> {
        let kind = name
            .ends_with(QueueName::FIFO_SUFFIX)
            .then_some((FIFO_QUEUE, "true"));
        let key = QueueKey {
            tenant: context.principal.tenant,
            name: parse_name(name, &pairs(kind))?,
        };
        Ok(Self {
            context,
            key,
            mode,
            warnings: Vec::new(),
        })
    }

    /// Validates `attributes`, and returns the changes for a queue whose current attributes are `present`.
    async fn changes(
        &mut self,
        attributes: &Texts,
        present: QueueAttributes,
    ) -> Result<Vec<AttributeChange>, ApiError> {
        if attributes.contains_key(FIFO_QUEUE) && !self.key.name.is_fifo() {
            return Err(attribute_values::unknown(FIFO_QUEUE));
        }

        let options = self.context.options;
        let mut changes = Vec::new();
        for (name, value) in attributes {
            let checked = attribute_values::parse(&pairs([(&**name, &**value)]), &self.key, options);
            match as_stored(name, value, options) {
                Some(change) => {
                    self.tolerate(name, checked.map(drop));
                    changes.push(change);
                }
                None => changes.extend(checked?.changes),
            }
        }

        self.tolerate(
            "KmsMasterKeyId",
            attribute_values::refuse_two_encryptions(&changes),
        );

        if !options.is_encrypted(self.context.broker) {
            self.tolerate(
                "encryption",
                attribute_values::reject_new_encryption(&changes, Some(&present)),
            );
        }

        let mut wanted = present.clone();
        changes.iter().for_each(|change| wanted.change(change));
        if wanted.fifo != present.fifo {
            self.tolerate("FifoThroughputLimit", attribute_values::check_throughput(&wanted));
        }

        let dead_letters = wanted
            .redrive_policy
            .as_ref()
            .map(|policy| &policy.dead_letter_queue);
        if !dead_letters.is_some_and(|key| self.mode.assumes(key))
            && let Err(refusal) =
                check_redrive(self.context, &self.key, &changes, &all_pairs(attributes)).await
        {
            // Tolerate a dead-letter queue that does not admit this queue, since its allow policy can change after a
            // queue has started using it. A missing dead-letter queue remains an error.
            let policy = wanted.redrive_policy.ok_or_else(|| refusal.clone())?;
            match self.context.broker.describe_queue(policy.dead_letter_queue).await {
                Ok(dead) if !dead.attributes.admits(&self.key) => {
                    self.tolerate("RedrivePolicy", Err(refusal))
                }
                Ok(_) | Err(_) => return Err(refusal),
            }
        }

        Ok(changes)
    }

    fn tags(&mut self, tags: &Texts) -> Result<Tags, ApiError> {
        for (key, value) in tags {
            tags::check_lengths(key, value)?;
            tags::check_setting(key, value)?;
        }

        self.tolerate("tags", tags::parse(&all_pairs(tags), &self.key.name).map(drop));
        Ok(tags
            .iter()
            .map(|(key, value)| (Box::from(&**key), Box::from(&**value)))
            .collect())
    }

    fn tolerate(&mut self, setting: &str, checked: Result<(), ApiError>) {
        if let Err(rule) = checked {
            self.warnings
                .push(format!("{setting}: {}", wire::shortened(&rule.to_string())));
        }
    }
}

/// Returns the change for a value that an import stores even if the SQS API would reject the value. Returns `None` for
/// a value that needs normal validation.
///
/// A policy is kept exactly as written, so that the next export equals the imported file.
fn as_stored(name: &str, value: &str, options: &ApiOptions) -> Option<AttributeChange> {
    match name {
        _ if value.is_empty() => None,
        "Policy" => {
            let is_json = serde_json::from_str::<serde::de::IgnoredAny>(value).is_ok();
            let is_object = is_json && value.trim_start().starts_with('{');
            is_object.then(|| AttributeChange::Policy(Some(value.into())))
        }
        "KmsMasterKeyId" => Some(AttributeChange::KmsMasterKeyId(Some(value.into()))),
        "RedriveAllowPolicy" => {
            let of_any_region = ApiOptions {
                is_dev: true,
                ..options.clone()
            };
            let policy = redrive::parse_allow_policy(value, &of_any_region).ok()?;
            Some(AttributeChange::RedriveAllowPolicy(Some(policy.into())))
        }
        _ => None,
    }
}

fn pairs<'a>(texts: impl IntoIterator<Item = (&'a str, &'a str)>) -> Pairs<'a, Text<'a>> {
    let texts = texts.into_iter();
    Pairs(texts.map(|(name, value)| (name.into(), value.into())).collect())
}

fn all_pairs(texts: &Texts) -> Pairs<'_, Text<'_>> {
    pairs(texts.iter().map(|(name, value)| (&**name, &**value)))
}
