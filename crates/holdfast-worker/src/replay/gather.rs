//! The engine's side of `Workflow::gather`: adding the child jobs, recording how they ended, and reading their outputs.

mod legacy;
mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::client::part::{Additions, NewChild, NewPart, Part, PartType, Selection, Wait};
use crate::client::submitting::batches;
use crate::client::transport::RETRY_LIMIT;
use crate::replay::child::{CheckedGather, reject_lost};
use crate::replay::job::Claimed;
use crate::replay::lease::refused;
use crate::replay::run::CallId;
use crate::replay::slot::{KnownPart, Request, Stage};
use crate::values::error::JobError;

/// Delay before waiting again if a child is still unfinished after the wait ended. That happens if the child was
/// replayed in the meantime.
const REREAD_PAUSE: Duration = Duration::from_millis(100);

/// The engine's handle to a `Workflow::gather` call in progress. The handler may drop the call at any time.
pub(crate) struct PendingGather<'a> {
    job: &'a Claimed,
    id: CallId,
    gather: Arc<CheckedGather>,
    seen: u32,
    /// Whether the call has yet to add its children.
    pub(crate) is_new: bool,
}

impl<'a> PendingGather<'a> {
    pub(crate) fn new(job: &'a Claimed, id: CallId) -> Option<Self> {
        let run = job.run();
        let slot = run.slots.get(&id)?;
        let Request::Gather(gather) = &slot.request else {
            return None;
        };
        Some(Self {
            job,
            id,
            gather: Arc::clone(gather),
            seen: slot.seen,
            is_new: matches!(slot.stage, Stage::New),
        })
    }

    /// Returns a call that is to add its children, or to record how they ended.
    pub(crate) fn next(job: &'a Claimed) -> Option<Self> {
        let run = job.run();
        let (&id, _) = run.slots.iter().find(|(_, slot)| {
            let may_proceed = run.may_proceed(slot) && slot.is_polled() && !slot.needs_path_check;
            let has_work = slot.is_gather() && matches!(slot.stage, Stage::New | Stage::Due);
            has_work && (may_proceed || run.outlasts_cancel(slot))
        })?;
        drop(run);
        Self::new(job, id)
    }

    pub(crate) fn needs_recall(&self) -> bool {
        let run = self.job.run();
        let stage = run.slots.get(&self.id).map(|slot| &slot.stage);
        matches!(stage, Some(Stage::Known(_, KnownPart::Gathered(_))))
    }

    /// Adds the child jobs on the server, then waits for the children or records their outcome if all have already
    /// ended.
    pub(crate) async fn begin(&self) {
        let begun = async {
            let known = self.earlier_children().await?;
            if known.len() > self.gather.children.len() {
                self.gather.check_count(known.len())?;
            }

            let has_ended = known.len() == self.gather.children.len() && !known.iter().any(Part::is_open);
            if has_ended && legacy::was_passed(&self.job.run(), &known) {
                return self.conclude(known);
            }

            // After a cancel no child is added, and only a gather that has all its children can still return.
            if self.job.lease.is_cancelling() {
                let has_all = known.len() == self.gather.children.len();
                self.set_stage(if has_all { Stage::Waiting } else { Stage::Deferred });
                return Ok(());
            }

            self.job.run().has_added_children = true;

            // Also send the children that an earlier run added: only the server can check that their payloads are
            // unchanged.
            match self.add_children().await? {
                None if self.job.lease.is_cancelling() => {}
                None => self.job.run().suspend(Some(Wait::for_room(self.name(), None))),
                Some(_) if has_ended => return self.conclude(known),
                Some(added) if added.iter().any(Part::is_open) => self.set_stage(Stage::Waiting),
                Some(_) => self.set_stage(Stage::Due),
            }
            Ok(())
        };
        self.fail_on(begun.await);
    }

    /// Returns whether an earlier run has added children for this call. A failed read counts as yes.
    pub(crate) async fn has_earlier_children(&self) -> bool {
        !self
            .earlier_children()
            .await
            .is_ok_and(|children| children.is_empty())
    }

    /// Records how the child jobs ended, or resumes waiting if a child is unfinished again after a replay.
    pub(crate) async fn end(&self) {
        let ended = async {
            let children = self.read_children().await?;
            if children.len() < self.gather.children.len() {
                return Err(JobError::transient(
                    "unavailable",
                    "the server's response is missing some children",
                ));
            }

            if !children.iter().any(Part::is_open) {
                return self.conclude(children);
            }

            sleep_until(Instant::now() + REREAD_PAUSE).await;
            self.set_stage(Stage::Waiting);
            Ok(())
        };
        self.fail_on(ended.await);
    }

    /// Builds the result of a `gather` call whose outcome is already recorded, or that has no children.
    pub(crate) async fn recall(&self) {
        let recalled = async {
            let (order, record, children) = {
                let mut run = self.job.run();
                let Some(slot) = run.slots.get_mut(&self.id) else {
                    return Ok(());
                };
                let Stage::Known(order, KnownPart::Gathered(record)) = &mut slot.stage else {
                    return Ok(());
                };
                (*order, record.take(), slot.children.take())
            };

            let mut children = match children {
                Some(children) => children,
                None => self.earlier_children().await?,
            };
            match record {
                Some(record) => children = record::apply(&record, &self.gather, children)?,
                None => self.gather.check_count(children.len())?,
            }

            self.set_stage(Stage::Known(order, KnownPart::Ready(Ok(children))));
            Ok(())
        };
        self.fail_on(recalled.await);
    }

    fn conclude(&self, children: Vec<Part>) -> Result<(), JobError> {
        if self.job.lease.is_cancelling() && children.iter().any(|child| child.state != "succeeded") {
            self.set_stage(Stage::Deferred);
            return Ok(());
        }
        children.iter().try_for_each(reject_lost)?;

        let record = record::write(&self.gather, &children);
        let mut run = self.job.run();
        // Record the outcome only if the handler has not dropped the call meanwhile.
        if let Some(slot) = run.slots.get_mut(&self.id) {
            slot.children = Some(children);
            run.submit(self.id, record);
        }
        Ok(())
    }

    /// Adds the children in batches, halving a batch for which the server has no free space. Returns `None` if not even
    /// one child fits, or if the job is cancelled meanwhile.
    async fn add_children(&self) -> Result<Option<Vec<Part>>, JobError> {
        let mut added = Vec::new();
        let mut size = usize::MAX;

        for batch in batches(self.gather.children.iter().collect()) {
            let mut rest = batch.as_slice();
            while !rest.is_empty() {
                if self.job.lease.is_cancelling() {
                    return Ok(None);
                }

                let (next, later) = rest.split_at(size.min(rest.len()));
                match self.offer(next).await? {
                    Some(children) => {
                        added.extend(children);
                        rest = later;
                    }
                    None if next.len() > 1 => size = next.len() / 2,
                    None => return Ok(None),
                }
            }
        }
        Ok(Some(added))
    }

    async fn offer(&self, children: &[&NewChild]) -> Result<Option<Vec<Part>>, JobError> {
        let parts: Vec<_> = children
            .iter()
            .map(|child| NewPart::Child {
                child,
                seen: self.seen,
            })
            .collect();

        let additions = Additions {
            parts: &parts,
            ..Additions::default()
        };

        let mut added = self.job.add_parts(additions).await;
        let creator = self.job.run().queue_creator.clone();
        if let (Some(transport), Err(error)) = (creator, &added)
            && error.code() == Some("not_found")
        {
            let queues: BTreeSet<_> = children
                .iter()
                .filter_map(|child| child.job["queue"].as_str())
                .collect();
            for queue in queues {
                transport
                    .create_queue(queue, RETRY_LIMIT)
                    .await
                    .map_err(refused)?;
            }
            added = self.job.add_parts(additions).await;
        }

        let added = added.map(|response| response.map(|response| response.parts));

        // Newly added children count as progress. The server returning the id that was sent proves that a child is new,
        // if that id is random or if the job had no children before.
        let is_new = |(part, child): (&Part, &&NewChild)| {
            (child.random_id || !self.job.had_children()) && part.id.as_deref() == child.job["id"].as_str()
        };
        if let Ok(Some(parts)) = &added
            && parts.iter().zip(children).any(is_new)
        {
            self.job.run().has_advanced = true;
        }
        added
    }

    async fn earlier_children(&self) -> Result<Vec<Part>, JobError> {
        if self.job.had_children() {
            self.read_children().await
        } else {
            Ok(Vec::new())
        }
    }

    /// Returns this gather's children with their outputs, in index order. Each index is looked up by name, because the
    /// server sorts names as text, and the prefix may also match another gather's children.
    async fn read_children(&self) -> Result<Vec<Part>, JobError> {
        let prefix = format!("{}.", self.name());
        let found = self
            .job
            .read_parts(Selection::new(PartType::Child, &prefix))
            .await?
            .into_iter();
        let mut found: BTreeMap<_, _> = found.map(|child| (child.name.clone(), child)).collect();
        Ok((0_u32..)
            .map_while(|place| found.remove(&format!("{prefix}{place}")))
            .collect())
    }

    fn set_stage(&self, stage: Stage) {
        self.job.run().set_stage(self.id, stage);
    }

    fn fail_on(&self, result: Result<(), JobError>) {
        if let Err(error) = result {
            self.job.run().fail(self.id, self.name(), error);
        }
    }

    fn name(&self) -> &str {
        &self.gather.wait.name
    }
}
