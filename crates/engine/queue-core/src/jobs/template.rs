//! Makes the messages of jobs from other submissions: from a schedule's template, and under another id.

use job_core::{JOB_ID_ATTRIBUTE, JobId, Replacement, SubmissionSource};
use types::QueueKey;

use super::schedule::{JobTemplate, Schedule};
use crate::messages::content::{Attribute, AttributeValue};
use crate::{Content, EnqueueEntry};

const STRING: &str = "String";

impl JobTemplate {
    /// Builds a template from a submission, without the id, sender and trace header. Returns `None` if the entry is not
    /// a job, or has a binary attribute.
    pub fn from_entry(entry: &EnqueueEntry) -> Option<Self> {
        let mut job = entry.job.as_deref()?.clone();
        job.spec.id = JobId::known("-");
        job.via = SubmissionSource::Call;

        let content = Content::decode(&entry.content).ok()?;
        let attributes = content
            .attributes
            .iter()
            .filter(|one| one.name != JOB_ID_ATTRIBUTE);
        let attributes = attributes.map(|one| match one.value {
            AttributeValue::Text(value) => Some((one.name.into(), value.into())),
            AttributeValue::Binary(_) => None,
        });

        Some(Self {
            job,
            group: entry.group.clone(),
            attributes: attributes.collect::<Option<_>>()?,
            body: content.body.into(),
            body_md5: content.body_md5,
        })
    }

    /// Returns the size of the template's message by the SQS rules, for a job id of `id_bytes` bytes.
    pub(crate) fn size_bytes(&self, id_bytes: usize) -> u32 {
        let types = STRING.len() * (self.attributes.len() + 1);
        u32::try_from(self.text_bytes() + types + JOB_ID_ATTRIBUTE.len() + id_bytes).unwrap_or(u32::MAX)
    }
}

impl EnqueueEntry {
    /// Returns this submission with the id of `holder`, the job that it replaces. Returns `None` if the entry is not the
    /// unencrypted message of a job.
    pub fn for_holder(&self, queue: &QueueKey, holder: &JobId) -> Option<Self> {
        let mut job = self.job.clone()?;
        let old_id = std::mem::replace(&mut job.spec.id, holder.clone());
        job.extras.replacement = Some(Replacement::HolderId);

        let mut content = Content::decode(&self.content).ok()?;
        content.message_id = job.spec.message_id(queue);
        content.deduplication_id = content.deduplication_id.map(|_| &**holder);
        let attribute = content
            .attributes
            .iter_mut()
            .find(|one| one.name == JOB_ID_ATTRIBUTE)?;
        attribute.value = AttributeValue::Text(holder);

        let size_bytes = self.size_bytes as usize + holder.len() - old_id.len();
        Some(Self {
            message_id: content.message_id,
            content: content.encode().into(),
            size_bytes: u32::try_from(size_bytes).ok()?,
            job: Some(job),
            ..self.clone()
        })
    }
}

impl Schedule {
    /// Returns the message that submits the schedule's job under `id`. `queue` is the key of the schedule's queue, and
    /// `via` records whether a tick caused the submission. The schedule must be decrypted.
    pub fn submission(&self, queue: &QueueKey, id: JobId, via: SubmissionSource) -> EnqueueEntry {
        let template = &self.definition.job;
        assert!(!template.is_encrypted(), "a job is made of a decrypted schedule");

        let mut job = Box::new(template.job.clone());
        job.spec.id = id;
        job.via = via;
        job.extras.schedule = Some(self.name.clone());

        let id = &*job.spec.id;
        let message_id = job.spec.message_id(queue);
        let own = template
            .attributes
            .iter()
            .map(|(name, value)| (&**name, &**value));
        let attributes = [(JOB_ID_ATTRIBUTE, id)].into_iter().chain(own);
        let attributes = attributes.map(|(name, value)| Attribute {
            name,
            data_type: STRING,
            value: AttributeValue::Text(value),
        });

        let content = Content {
            message_id,
            body_md5: template.body_md5,
            sender: &queue.tenant.to_string(),
            group: template.group.as_deref(),
            deduplication_id: queue.name.is_fifo().then_some(id),
            trace_header: None,
            attributes: attributes.collect(),
            body: &template.body,
        }
        .encode();

        EnqueueEntry {
            message_id,
            content: content.into(),
            size_bytes: template.size_bytes(id.len()),
            delay_seconds: None,
            group: template.group.clone(),
            deduplication: None,
            job: Some(job),
        }
    }
}
