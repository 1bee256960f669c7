//! Selects the jobs that are restored with some queues, and resolves conflicts with the account's current jobs.
//!
//! A job is restored if it belongs to a restored queue, is a dead letter in a restored queue, or is the child of a
//! restored job. If the queue already has a job with that id, the current job wins, so that finished work does not run
//! twice. Two kinds of current job are replaced instead, because they result from a loss: a discarded job, and a child
//! that was cancelled because its parent was gone.

use std::collections::{BTreeMap, BTreeSet};

use job_core::{Family, FamilyRenumbering, Job, JobId, PartState, Row, RowId, State};
use types::{QueueId, QueueKey, QueueName, Slot, TenantId};

use super::adoption::Shift;
use crate::stored::account_image::AccountImage;
use crate::{Partition, RestoredQueues, legacy};

/// The mapping from the queues in a backup image to the queues of this partition.
#[derive(Debug, Default)]
pub(super) struct Targets {
    /// The local queue id for each queue of the image that has a local counterpart.
    pub(super) ids: BTreeMap<QueueId, QueueId>,
    /// The queues of the image that are being restored. The image includes other queues only for some of their jobs.
    pub(super) restored: BTreeSet<QueueId>,
    /// The name of each queue in the image.
    pub(super) names: BTreeMap<QueueId, QueueName>,
}

/// The decision for one job row of the image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    /// Restore the row, with its message and its output.
    Add,
    /// Skip the row, and attach this current job to the restored parent as its child.
    Rejoin(RowId),
    /// Skip the row, and record in the restored parent that this child is lost. The value is the parent's queue.
    Lose(QueueId),
    /// Skip the row.
    Skip,
}

/// The choices for all rows of an image.
#[derive(Debug, Default)]
pub(super) struct JobPlan {
    pub(super) choices: Vec<Choice>,
    /// The workflow families (a parent and its parts) whose parent is restored, each with the parent's queue.
    parents: BTreeMap<Family, QueueId>,
    /// The current jobs that are replaced by jobs of the image.
    replaced: BTreeSet<RowId>,
}

/// The queue and the id of a job.
type JobName = (QueueName, JobId);

impl Partition {
    /// Makes a [`Choice`] for each job row of the image. A succeeded child that cannot be restored is converted into a
    /// record of its outcome.
    pub(super) fn plan_jobs(&mut self, image: &mut AccountImage, targets: &Targets) -> JobPlan {
        let mut plan = JobPlan {
            choices: vec![Choice::Skip; image.jobs.len()],
            ..JobPlan::default()
        };

        // Sort so that each parent is decided before its parts.
        let mut order: Vec<usize> = (0..image.jobs.len()).collect();
        order.sort_by_key(|at| {
            let job = &image.jobs[*at].1.job;
            let parent = job.workflow().and_then(|workflow| workflow.parent.as_ref());
            (job.is_record(), parent.map_or(0, |parent| parent.depth))
        });

        let mut homes = BTreeMap::new();
        for at in order {
            let row = &image.jobs[at].1;
            plan.choices[at] = self.choose(image, targets, row, &mut plan);
            if let (Choice::Add, Some(family)) = (plan.choices[at], row.job.family()) {
                plan.parents.insert(family, targets.ids[&row.home.queue]);
                homes.insert(family, row.home);
            } else if let (Choice::Lose(_), Some((family, _))) = (plan.choices[at], row.job.part())
                && let Some(record) = row.as_kept(&targets.names[&row.home.queue], homes[family])
            {
                image.jobs[at].1 = record;
                plan.choices[at] = Choice::Add;
            }
        }
        plan
    }

    fn choose(&mut self, image: &AccountImage, targets: &Targets, row: &Row, plan: &mut JobPlan) -> Choice {
        let saved = &row.job;
        let parent = saved
            .part()
            .and_then(|(family, _)| plan.parents.get(family).copied());
        let without = parent.map_or(Choice::Skip, Choice::Lose);
        let Some(&queue) = targets.ids.get(&row.home.queue) else {
            return without;
        };
        if saved.is_record() {
            return parent.map_or(Choice::Skip, |_| Choice::Add);
        }

        let lies_in = image.message_of(row).map(|at| image.headers[at].1.queue);
        let is_restored = targets.restored.contains(&row.home.queue)
            || lies_in.is_some_and(|id| targets.restored.contains(&id));
        // An open job has no message if its dead-letter queue was purged just before the backup.
        if (!is_restored && parent.is_none()) || (lies_in.is_none() && !saved.has_ended()) {
            return without;
        }
        if parent.is_none() && !saved.has_ended() && self.has_kept_outcome(queue, saved) {
            return Choice::Skip;
        }

        let known = self.job_row(queue, &saved.spec.id);
        let holder = self.settled_key_holder(queue, saved.held_key());
        if holder.is_some() && holder != known {
            return without;
        }
        let Some((known, (later, _))) = known.zip(self.job(queue, &saved.spec.id)) else {
            return Choice::Add;
        };

        let is_orphan = parent.is_some() && parent_of(&later) == parent_of(saved);
        let is_cancelled =
            later.state == State::Cancelled || (later.is_cancel_requested && !later.has_ended());
        if !saved.has_ended() && (later.state == State::Discarded || (is_orphan && is_cancelled)) {
            plan.replaced.insert(known);
            Choice::Add
        } else if is_orphan {
            Choice::Rejoin(known)
        } else {
            without
        }
    }

    /// Finds the parent of a child job from the backup among the current jobs, by queue and id.
    fn parent_here(&self, child: &Job, tenant: TenantId) -> Option<Job> {
        let (name, id) = parent_of(child)?;
        let name = name.clone();
        Some(self.job(self.queue_id(&QueueKey { tenant, name })?, id)?.0)
    }

    /// Returns the queue and id of each open child that is restored without its parent, and that the parent has
    /// cancelled since the backup.
    pub(super) fn cancelled_children(
        &self,
        image: &AccountImage,
        (targets, plan): (&Targets, &JobPlan),
        account: TenantId,
    ) -> Vec<(QueueId, JobId)> {
        // Below level 26, a restore also brings back the children of a cancelled parent.
        if self.level < legacy::LEVEL_26 {
            return Vec::new();
        }

        let is_cancelled = |child: &Job| {
            let is_alone = child
                .part()
                .is_some_and(|(family, _)| !plan.parents.contains_key(family));
            is_alone
                && child.state.is_open()
                && self
                    .parent_here(child, account)
                    .is_some_and(|parent| parent.has_cancelled(child))
        };
        let rows = image.jobs.iter().zip(&plan.choices);
        rows.filter(|((_, row), choice)| **choice == Choice::Add && is_cancelled(&row.job))
            .map(|((_, row), _)| (targets.ids[&row.home.queue], row.job.spec.id.clone()))
            .collect()
    }

    /// Cancels restored children. A child that has to compensate does so again. Any other child ends at once, even if it was
    /// running when the backup was taken.
    pub(super) fn cancel_restored(&mut self, children: &[(QueueId, JobId)]) {
        for (queue, id) in children {
            if let Some(row) = self
                .job_row(*queue, id)
                .filter(|row| self.jobs.state(*row).is_open())
            {
                let cancelled =
                    self.change_job(row, |job, now| job.cancel(!job.needs_worker_to_cancel(), now));
                debug_assert!(cancelled.is_ok(), "an open child has not ended");
            }
        }
    }

    /// Returns whether a child job from the backup has since succeeded, and only its current parent still records that
    /// outcome.
    fn has_kept_outcome(&self, queue: QueueId, child: &Job) -> bool {
        let key = self.queues[&queue].key();
        let both = self.parent_here(child, key.tenant).zip(child.part());
        let part = both.and_then(|(parent, (_, name))| self.jobs.part(&parent, name));
        let kept = part.and_then(|id| self.jobs.read(id).job.extras().kept_child.clone());
        kept.is_some_and(|kept| kept.queue == key.name && kept.id == child.spec.id)
    }

    /// Removes the current jobs that the plan replaces, and the children that restored jobs added after the backup.
    /// Otherwise a restored job would hit an id conflict when it adds the same children again. Returns the number of
    /// children removed.
    pub(super) fn remove_superseded_jobs(
        &mut self,
        image: &AccountImage,
        targets: &Targets,
        plan: &JobPlan,
        account: TenantId,
    ) -> u64 {
        if !plan.choices.contains(&Choice::Add) {
            return 0;
        }

        let mut children = self.children_by_parent(account, plan);
        let mut later = Vec::new();
        for ((_, row), choice) in image.jobs.iter().zip(&plan.choices) {
            if *choice == Choice::Add && !row.job.has_ended() && !children.is_empty() {
                let name = self.name_of(targets.ids[&row.home.queue], &row.job);
                later.extend(children.remove(&name).unwrap_or_default());
            }
        }

        let mut count = 0;
        while let Some(id) = later.pop() {
            let row = self.jobs.read(id);
            let name = self.name_of(row.home.queue, &row.job);
            later.extend(children.remove(&name).unwrap_or_default());
            self.forget_job(id);
            count += 1;
        }

        plan.replaced.iter().for_each(|id| self.forget_job(*id));
        count
    }

    /// Groups the child jobs of an account by parent, except for the jobs that the plan replaces or rejoins. Scans all
    /// live jobs.
    fn children_by_parent(&self, account: TenantId, plan: &JobPlan) -> BTreeMap<JobName, Vec<RowId>> {
        let mut planned = plan.replaced.clone();
        for choice in &plan.choices {
            if let Choice::Rejoin(id) = choice {
                planned.insert(*id);
            }
        }

        let mut children: BTreeMap<JobName, Vec<RowId>> = BTreeMap::new();
        for (id, home) in self.jobs.live_rows() {
            if self.queues[&home.queue].key().tenant == account
                && !planned.contains(&id)
                && let Some((queue, parent)) = parent_of(&self.jobs.read(id).job)
            {
                children
                    .entry((queue.clone(), parent.clone()))
                    .or_default()
                    .push(id);
            }
        }
        children
    }

    fn name_of(&self, queue: QueueId, job: &Job) -> JobName {
        (self.queues[&queue].key().name.clone(), job.spec.id.clone())
    }

    fn forget_job(&mut self, id: RowId) {
        if let Some(slot) = self.jobs.forget(id) {
            self.slab.header_mut(slot).is_job = false;
            if self.is_live(slot) {
                self.remove(slot);
            }
        }
        self.free_forgotten_outputs();
    }

    /// Links each child that is restored without its parent to the parent's current job, replacing the parent's record
    /// that the child was lost. A child that cannot be linked, for example because the parent is gone, becomes an
    /// ordinary job.
    pub(super) fn join_parents(
        &mut self,
        image: &mut AccountImage,
        plan: &JobPlan,
        account: TenantId,
    ) -> FamilyRenumbering {
        let mut families = FamilyRenumbering::default();
        let mut taken = BTreeSet::new();
        for ((_, row), choice) in image.jobs.iter_mut().zip(&plan.choices) {
            let part = row
                .job
                .part()
                .filter(|(family, _)| !plan.parents.contains_key(family));
            let (Choice::Add, Some((theirs, key))) = (*choice, part.cloned()) else {
                continue;
            };

            let place = self.parent_here(&row.job, account).and_then(|parent| {
                let part = self.jobs.part(&parent, &key);
                // A parent that continues itself reuses the same part names in each run, so check that the child
                // belongs to the current run.
                let is_of_round = parent.lineage().continuations == 0
                    || part.is_some_and(|id| self.jobs.read(id).job.created() == row.job.created());
                Some((parent.family().filter(|_| is_of_round)?, part))
            });

            let is_loss = |id: RowId| {
                let job = self.jobs.read(id).job;
                job.is_record() && job.part_state() == PartState::Lost
            };
            match place {
                Some((ours, loss)) if loss.is_none_or(is_loss) && taken.insert((ours, key)) => {
                    loss.into_iter().for_each(|id| self.forget_job(id));
                    families.join(theirs, ours);
                }
                Some(_) | None => row.leave_parent(),
            }
        }
        families
    }

    /// Executes a [`JobPlan`]. The messages and outputs must already be in `slots`.
    pub(super) fn merge_jobs(
        &mut self,
        image: &mut AccountImage,
        (targets, plan): (&Targets, &JobPlan),
        (slots, shift): (&[Slot], Shift),
        mut families: FamilyRenumbering,
        restored: &mut RestoredQueues,
    ) {
        let mut rows = std::mem::take(&mut image.jobs);
        self.jobs.renumber_marks(rows.iter_mut().map(|(_, row)| row));
        for ((ended, mut row), choice) in rows.into_iter().zip(&plan.choices) {
            let queue = targets.ids.get(&row.home.queue).copied();
            match *choice {
                Choice::Add => {
                    restored.jobs += u64::from(!row.job.is_record());
                    row.home = self.home(targets.ids[&row.home.queue]);
                    self.adopt_job((ended, row), image, slots, shift, &mut families);
                    continue;
                }
                Choice::Rejoin(id) => self.jobs.rejoin(id, &row.job, &mut families),
                Choice::Lose(parent) => {
                    if let Some(record) = row.as_lost(self.home(parent)) {
                        self.jobs.adopt(record, ended, &mut families);
                    }
                }
                Choice::Skip => {}
            }

            let is_known = queue.is_some_and(|queue| {
                self.is_taken(queue, &row.job) || self.has_kept_outcome(queue, &row.job)
            });
            restored.skipped_jobs += u64::from(is_known && !row.job.has_ended());
        }
    }

    /// Returns whether a queue already has a job with the same id or unique key as `job`.
    fn is_taken(&self, queue: QueueId, job: &Job) -> bool {
        self.job_row(queue, &job.spec.id).is_some()
            || job
                .held_key()
                .is_some_and(|key| self.key_holder(queue, key).is_some())
    }
}

fn parent_of(job: &Job) -> Option<(&QueueName, &JobId)> {
    let parent = job.workflow()?.parent.as_ref()?;
    Some((&parent.queue, &parent.id))
}
