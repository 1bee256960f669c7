//! The workflow parts of a job (steps, children, signals and timers): adding parts, waiting for parts, and listing
//! parts with their outputs.

use std::collections::BTreeMap;
use std::sync::Arc;

use admission::Permit;
use queue_core::{Command, Part, SAFE_DEFAULTS_LEVEL, WorkflowAnswer, WorkflowCall};
use types::{QueueId, QueueKey, Slot};

use crate::handle::broker::Broker;
use crate::handle::fetch::{Form, fetch};
use crate::protocol::{BrokerError, FoundParts, LocalRead, PartQuery, Request};

/// A page of a job's workflow parts. The outputs count against the in-flight memory budget until the page is dropped.
#[derive(Debug)]
pub struct PartPage {
    /// The parts, by type and name.
    pub parts: Vec<Part>,
    /// Whether more parts match the search.
    pub has_more: bool,
    outputs: BTreeMap<Slot, Arc<[u8]>>,
    _permit: Permit,
}

impl PartPage {
    /// Returns the JSON text of a part's output. Returns `None` if the part has no output, if outputs were not
    /// requested, or if the content is damaged.
    pub fn output(&self, part: &Part) -> Option<&[u8]> {
        self.outputs.get(&part.output?.0).map(|text| &**text)
    }
}

impl Broker {
    /// Adds steps and children to a job, makes the job wait, or signals the job, in one command.
    pub async fn update_workflow(
        &self,
        key: QueueKey,
        call: WorkflowCall,
    ) -> Result<WorkflowAnswer, BrokerError> {
        if call.needs_safe_defaults() {
            self.require_level(SAFE_DEFAULTS_LEVEL)?;
        }

        let contents = call.contents().count();
        let command = Command::Workflow {
            queue: QueueId(0),
            call: Box::new(call),
        };

        self.check_length(&key, &command, contents)?;
        let answer: Box<_> = self.write(key, |_| command).await?;
        Ok(*answer)
    }

    /// Lists a job's workflow parts, after this node has caught up with the leader.
    pub async fn job_parts(&self, query: PartQuery) -> Result<PartPage, BrokerError> {
        let tenant = query.key.tenant;
        self.job_summary(query.key.clone()).await?;
        let read = Request::LocalRead(LocalRead::Parts(Box::new(query)));
        let (found, _): (Box<FoundParts>, _) = self.send_routed(read).await?;

        let lengths = found
            .outputs
            .iter()
            .map(|taken| u64::from(taken.delivery.content_bytes));
        let mut permit = self.resources().contents.reserve(tenant, lengths.sum())?;
        let fetched = fetch(self.resources(), found.outputs, Form::Plain, Some(&mut permit)).await?;
        let outputs = fetched.messages.into_iter();

        Ok(PartPage {
            parts: found.parts,
            has_more: found.has_more,
            outputs: outputs
                .map(|output| (output.delivery.handle.slot, output.content))
                .collect(),
            _permit: permit,
        })
    }
}
