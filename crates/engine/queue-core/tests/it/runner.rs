//! Runs a sequence on a partition beside the model.

use std::collections::BTreeMap;

use queue_core::{
    Applied, Command, Context, Counters, Effect, Entry, EntryEncoder, LossCause, MessageState, MoveTask,
    Outcome, Page, Partition, PeekOptions,
};
use types::{MessageId, QueueId, Sequence, Slot, Timestamp};

use queue_model::model::check::must_be;
use queue_model::model::{Coverage, Model, Verdict};
use queue_model::play::Play;
use queue_model::steps::{Op, QUEUES, Step, key};

/// The subject under test: a correct partition, or a partition with a planted bug.
pub(crate) trait Subject {
    fn apply(&mut self, context: Context, command: &Command) -> Applied;
    /// Writes a snapshot, and continues with the state restored from the snapshot.
    fn restart(&mut self);
    fn partition(&self) -> &Partition;

    // These methods are named differently from the partition's methods, to rule out accidental recursion.
    fn counts(&self, id: QueueId) -> Option<Counters> {
        self.partition().queue(id).map(|queue| queue.counters())
    }

    fn wakes_at(&self) -> Option<Timestamp> {
        self.partition().next_due()
    }

    fn task_at(&self) -> Option<Timestamp> {
        self.partition().next_task()
    }

    fn tasks(&self, source: QueueId) -> Vec<MoveTask> {
        self.partition().move_tasks(source).cloned().collect()
    }
}

/// Relocates as much as possible, which must not change any outcome.
fn relocate(partition: &mut Partition) {
    let mut queue = None;
    let mut topic = None;
    let mut group = 0;
    while let Some(moved) = partition.relocate_queue(queue) {
        queue = Some(moved.queue.id());
    }
    while let Some((moved, _)) = partition.relocate_topic(topic.as_ref()) {
        topic = Some(moved.key.clone());
    }
    while partition.relocate_group(group).is_some() {
        group += 1;
    }
}

impl Subject for Partition {
    fn apply(&mut self, context: Context, command: &Command) -> Applied {
        if context.index.0.is_multiple_of(37) {
            relocate(self);
        }
        self.apply(context, command)
    }

    fn restart(&mut self) {
        let mut restored = restored(self);
        relocate(&mut restored);
        assert_eq!(
            restored.state_hash(),
            self.state_hash(),
            "hash of a restored and relocated partition"
        );
        *self = restored;
    }

    fn partition(&self) -> &Partition {
        self
    }
}

/// Returns a copy of the partition, restored from a snapshot.
pub(crate) fn restored(partition: &Partition) -> Partition {
    let mut bytes = Vec::new();
    partition
        .snapshot()
        .write(&mut bytes)
        .expect("a vector takes every write");
    let mut rest = bytes.as_slice();
    let restored = Partition::restore(&mut rest).expect("a snapshot that was just written can be read");
    assert!(rest.is_empty(), "a snapshot is read to its end");
    restored
}

/// A subject, its model, and the clients' state.
struct Run<S> {
    subject: S,
    /// A second node's partition, which applies the same commands and is never restored. Absent with planted
    /// bugs, which the model must find unaided.
    twin: Option<Partition>,
    model: Model,
    play: Play,
    /// The message id in each slot's content, as the partition's owner stores it.
    contents: BTreeMap<u32, MessageId>,
}

impl<S: Subject> Run<S> {
    fn step(&mut self, step: &Step) -> Verdict {
        let context = self.play.context(step.clock, &self.model);
        if let Op::Restart = step.op {
            self.subject.restart();
            self.model.restarted();
        }
        let command = self.play.command(&step.op, &self.model);
        self.apply(context, &command)?;
        // A tick settles due timers before the state is read.
        self.apply(context, &Command::Tick)?;
        self.compare()
    }

    fn apply(&mut self, context: Context, command: &Command) -> Verdict {
        let command = through_bytes(context, command)?;
        let applied = self.subject.apply(context, &command);
        self.model
            .step(&context, &command, &applied)
            .map_err(|error| format!("{error}\nat {command:?}"))?;

        self.play.learn(&command, &applied);
        self.keep_contents(&command, &applied);

        if let Some(twin) = &mut self.twin {
            let other = twin.apply(context, &command);
            if other != applied {
                return Err(format!(
                    "a second partition made {other:?} of {command:?}, the first {applied:?}"
                ));
            }
        }

        Ok(())
    }

    /// Drops and then adds contents, as the partition's owner does.
    fn keep_contents(&mut self, command: &Command, applied: &Applied) {
        for effect in &applied.effects {
            match effect {
                Effect::Freed { slot, .. } => drop(self.contents.remove(&slot.0)),
                Effect::Available(_)
                | Effect::DeadLettered { .. }
                | Effect::Delivered(_)
                | Effect::Lost { .. }
                | Effect::QueueDeleted(_)
                | Effect::Stored { .. }
                | Effect::Shared { .. }
                | Effect::Job { .. } => {}
            }
        }

        if let (Command::Enqueue { entries, .. }, Ok(Outcome::Enqueued(results))) =
            (command, &applied.outcome)
        {
            for (entry, result) in entries.iter().zip(results) {
                if let Some(slot) = result.as_ref().ok().and_then(|enqueued| enqueued.slot) {
                    self.contents.insert(slot.0, entry.message_id);
                }
            }
        }
    }

    fn compare(&self) -> Verdict {
        for (slot, id) in self.model.message_ids() {
            must_be("id in a content", &self.contents.get(&slot), &Some(&id))?;
        }

        self.compare_payloads()?;
        self.subject.partition().check_invariants();

        for queue in 0..QUEUES {
            let found = self.subject.partition().queue_id(&key(queue));
            let want = self.model.find(&key(queue));
            if found != want.map(|queue| queue.id) {
                return Err(format!(
                    "queue {}: found {found:?}, the model has {want:?}",
                    key(queue)
                ));
            }

            let Some(want) = want else { continue };
            let counters = self.subject.counts(want.id);
            if counters != Some(want.counters()) {
                let want = want.counters();
                return Err(format!(
                    "counters of {}: {counters:?}, the model has {want:?}",
                    key(queue)
                ));
            }

            let available = self.subject.partition().has_available(want.id);
            if available != want.has_available() {
                return Err(format!("{} has available: {available}", key(queue)));
            }

            let queue = self.subject.partition().queue(want.id);
            let tags: Vec<_> = queue.iter().flat_map(|queue| queue.tags()).collect();
            let known = want.tags.iter();
            must_be(
                "tags",
                &tags,
                &known.map(|(tag, value)| (&**tag, &**value)).collect(),
            )?;

            self.compare_tasks(want.id)?;
            self.compare_pages(want.id)?;
        }

        self.compare_timers()?;
        self.compare_losses()?;

        match &self.twin {
            Some(twin) if twin.state_hash() != self.subject.partition().state_hash() => {
                Err("the state hash of a second partition differs".to_owned())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Checks that a queue's own lists contain every page, and that each page equals the result of a scan.
    fn compare_pages(&self, queue: QueueId) -> Verdict {
        let partition = self.subject.partition();
        let snapshot = partition.snapshot();
        let all = snapshot.messages(queue, PeekOptions::after(Sequence(0), 1_000));
        let middle = all
            .get(all.len() / 2)
            .map_or(Sequence(0), |message| message.sequence);

        for (state, page) in [
            (None, Page::Newest),
            (None, Page::After(middle)),
            (Some(MessageState::Visible), Page::After(Sequence(0))),
        ] {
            let options = PeekOptions { state, page, max: 2 };
            let scanned = Some(snapshot.messages(queue, options));
            let listed = |entries_max| partition.messages(queue, options, entries_max);
            must_be("a page", &listed(3).or_else(|| listed(usize::MAX)), &scanned)?;
        }

        Ok(())
    }

    /// Checks that every stored message has a payload, and that no other slot with a content has one.
    fn compare_payloads(&self) -> Verdict {
        let partition = self.subject.partition();
        let shown = self.contents.keys().filter_map(|slot| {
            let payload = partition.payload(Slot(*slot))?;
            let is_dropped = partition.queue(payload.queue)?.is_dropped();
            let queue = if is_dropped { QueueId(0) } else { payload.queue };
            Some((*slot, queue, (payload.id, payload.content_bytes)))
        });

        let mut known: Vec<_> = self.model.payloads().collect();
        known.sort_unstable_by_key(|(slot, ..)| *slot);

        for (slot, _, sequence, _) in &known {
            let payload = partition.payload(Slot(*slot));
            let shown = payload.map(|payload| payload.sequence.0);
            must_be("sequence of a payload", &shown, &sequence.or(shown))?;
        }

        let known = known
            .into_iter()
            .map(|(slot, queue, _, payload)| (slot, queue, payload));
        must_be("payloads", &shown.collect::<Vec<_>>(), &known.collect())
    }

    fn compare_tasks(&self, source: QueueId) -> Verdict {
        let tasks = self.subject.tasks(source).into_iter();
        let shown = tasks.map(|task| {
            let place = (task.id, task.source, task.destination, task.rate);
            let state = (task.started.as_millis(), task.status, task.to_move, task.moved);
            (place, state)
        });
        let known = self.model.tasks_of(source).into_iter().map(|task| {
            let place = (task.id, task.source, task.destination.clone(), task.rate);
            (place, (task.started, task.status, task.to_move, task.moved))
        });
        must_be("move tasks", &shown.collect(), &known.collect::<Vec<_>>())
    }

    fn compare_losses(&self) -> Verdict {
        let known = &self.model.losses;
        let shown = self.subject.partition().losses();
        LossCause::ALL.iter().try_for_each(|cause| {
            let count = known.iter().filter(|(known, _)| known == cause).count() as u64;
            must_be(cause.name(), &shown.total(*cause), &count)
        })
    }

    /// Checks that the owner is woken no later than the model's next timer.
    fn compare_timers(&self) -> Verdict {
        let millis = |at: Option<Timestamp>| at.map_or(u64::MAX, Timestamp::as_millis);
        let due = millis(self.subject.wakes_at());
        let expiry = millis(self.subject.partition().next_expiry());
        let task = self.subject.task_at().map(Timestamp::as_millis);
        must_be("next step of a task", &task, &self.model.task_times().min())?;

        let messages = || {
            self.model
                .queues
                .iter()
                .flat_map(|queue| queue.messages.iter().map(move |m| (queue, m)))
        };
        let shown = messages()
            .filter(|(_, m)| m.hidden)
            .map(|(_, m)| m.visible_at)
            .min()
            .unwrap_or(u64::MAX);
        let expired = messages()
            .map(|(queue, m)| m.age_from + queue.retention_millis())
            .min()
            .unwrap_or(u64::MAX);

        if due > shown || expiry > expired {
            return Err(format!(
                "the next timers stand at {due} and {expiry}, but something happens at {shown} or {expired}"
            ));
        }

        Ok(())
    }

    /// Checks that each queue is found again by the attributes set last, and that all purged, deleted and
    /// expired messages eventually free their slots.
    fn finish(&mut self) -> Verdict {
        for (key, attributes) in self.model.attributes() {
            let command = Command::CreateQueue {
                key,
                attributes,
                tags: Vec::new(),
                deleted_name_wait_seconds: 60,
            };
            let context = self.play.context(queue_model::steps::Clock::Stay, &self.model);
            self.apply(context, &command)?;
        }

        for _ in 0..100 {
            if !self.subject.partition().has_garbage() {
                break;
            }
            let context = self.play.context(queue_model::steps::Clock::Stay, &self.model);
            self.apply(context, &Command::Tick)?;
        }

        match self.model.unreclaimed() {
            0 => Ok(()),
            slots => Err(format!(
                "{slots} slots of messages that are gone were never freed"
            )),
        }
    }
}

/// Runs the steps, and returns the verdict and the coverage.
pub(crate) fn run(subject: impl Subject, twin: Option<Partition>, steps: &[Step]) -> (Verdict, Coverage) {
    let mut run = Run {
        subject,
        twin,
        model: Model::default(),
        play: Play::new(),
        contents: BTreeMap::new(),
    };

    let mut verdict = Ok(());
    for (at, step) in steps.iter().enumerate() {
        verdict = run
            .step(step)
            .map_err(|error| format!("step {at}, {step:?}:\n{error}"));
        if verdict.is_err() {
            break;
        }
    }

    let verdict = verdict.and_then(|()| run.finish());
    (verdict, run.model.seen)
}

/// Encodes and decodes a command, so that the command is applied as read from the journal.
pub(crate) fn through_bytes(context: Context, command: &Command) -> Result<Command, String> {
    let mut bytes = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut bytes, context.at, context.wall);
    encoder.push(command);
    encoder.finish();
    let mut entry = Entry::decode(&bytes).map_err(|error| format!("{command:?} does not decode: {error}"))?;
    let read_back = entry.commands.pop();
    if (entry.at, entry.wall, entry.commands.len()) != (context.at, context.wall, 0)
        || read_back.as_ref() != Some(command)
    {
        return Err(format!("{command:?} came back as {read_back:?}"));
    }
    read_back.ok_or_else(|| "an entry of one command came back empty".to_owned())
}
