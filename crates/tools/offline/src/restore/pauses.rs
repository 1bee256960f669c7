//! Pauses the webhooks and schedules of a state from a backup, so that the restored copy calls nobody.
//!
//! Each pause gets a [mark](RestorePause). Webhooks and schedules that were paused in the backup get none, so
//! `holdfast restore --resume` leaves them paused.

use std::collections::{BTreeMap, BTreeSet};

use queue_core::{
    Command, OperatorChange, Partition, QueueError, QueueView, RestorePause, ScheduleChange, ScheduleStep,
    TopicChange, WEBHOOK_QUEUE_PREFIX,
};
use topics::pause_confirmations;
use types::{QueueId, QueueKey, TenantId};

use crate::directory::locked_directory::count;
use crate::failure::Failure;

/// The counts of everything that a restore has paused.
#[derive(Debug, Default)]
pub(super) struct Pauses {
    pub(super) webhooks: u64,
    /// Number of messages in the webhooks' queues.
    pub(super) deliveries: u64,
    pub(super) schedules: u64,
    /// Number of outstanding subscribe and unsubscribe confirmations.
    confirmations: u64,
}

impl Pauses {
    /// Pauses the webhooks, confirmations and schedules of the selected accounts.
    pub(super) fn pause_accounts(
        &mut self,
        state: &mut Partition,
        is_restored: &dyn Fn(TenantId) -> bool,
    ) -> Result<(), Failure> {
        let mut commands = Vec::new();
        let mut webhooks = BTreeSet::new();
        for topic in state.topics().filter(|topic| is_restored(topic.key.tenant)) {
            let owners = topic.subscriptions.values().filter(|one| one.owns_queue);
            webhooks.extend(owners.filter_map(|one| Some(topic.key.queue(one.queue.as_ref()?))));

            for step in pause_confirmations(topic) {
                let key = topic.key.clone();
                commands.push(Command::Topic(Box::new(TopicChange { key, step })));
                self.confirmations += 1;
            }
        }

        let mut queues = state.queue_views();
        queues.retain(|queue| is_restored(queue.key().tenant));
        for queue in queues.iter().filter(|queue| webhooks.contains(queue.key())) {
            // A backup of a server that was never resumed has marks already.
            let is_marked = queue.restore_pauses().any(|pause| pause == RestorePause::Webhook);
            if !queue.is_paused || is_marked {
                commands.extend(self.pause_webhook(queue));
            }
        }

        commands.extend(self.pause_schedules(state, &queues));
        amend(state, &commands)
    }

    /// Pauses the schedules of the selected queues, and those of the queues that belong to webhooks. Such a queue is
    /// marked even if it is paused in the backup, because only the server knows whether it is paused now.
    pub(super) fn pause_queues(
        &mut self,
        state: &mut Partition,
        ids: &BTreeSet<QueueId>,
    ) -> Result<(), Failure> {
        let mut queues = state.queue_views();
        queues.retain(|queue| ids.contains(&queue.id));

        let mut commands = self.pause_schedules(state, &queues);
        for queue in queues.iter().filter(|queue| is_of_webhook(queue.key())) {
            commands.extend(self.pause_webhook(queue));
        }
        amend(state, &commands)
    }

    /// Counts a webhook, and returns the commands that pause and mark its queue.
    fn pause_webhook(&mut self, queue: &QueueView) -> [Command; 2] {
        self.webhooks += 1;
        self.deliveries += queue.counters.total();

        let pause = OperatorChange::PauseQueue {
            key: queue.key().clone(),
            is_paused: true,
        };
        let mark = Command::TagQueue {
            queue: queue.id,
            tags: vec![RestorePause::Webhook.tag()],
        };
        [Command::Operate(Box::new(pause)), mark]
    }

    /// Counts the active schedules of `queues`, and returns the commands that pause and mark them.
    fn pause_schedules(&mut self, state: &Partition, queues: &[QueueView]) -> Vec<Command> {
        let ids: BTreeSet<_> = queues.iter().map(|queue| queue.id).collect();
        let marked = queues.iter().flat_map(QueueView::restore_pauses);
        self.schedules += marked.filter(|pause| *pause != RestorePause::Webhook).count() as u64;

        let mut commands = Vec::new();
        let mut marks = BTreeMap::<QueueId, Vec<_>>::new();
        for schedule in state.schedules_after(None) {
            if schedule.is_paused || !ids.contains(&schedule.queue) {
                continue;
            }

            let queue = schedule.queue;
            let change = Box::new(ScheduleChange {
                name: schedule.name.clone(),
                step: ScheduleStep::Pause,
            });
            commands.push(Command::Schedule { queue, change });

            let mark = RestorePause::Schedule(schedule.name.clone()).tag();
            marks.entry(queue).or_default().push(mark);
            self.schedules += 1;
        }

        // The marks come last, because a pause removes a schedule's mark.
        commands.extend(
            marks
                .into_iter()
                .map(|(queue, tags)| Command::TagQueue { queue, tags }),
        );
        commands
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.webhooks + self.schedules + self.confirmations == 0
    }

    /// Describes the counts.
    pub(super) fn text(&self) -> String {
        format!(
            "{} with {} to deliver, and {}",
            count(self.webhooks, "webhook"),
            count(self.deliveries, "message"),
            count(self.schedules, "schedule"),
        )
    }
}

fn is_of_webhook(key: &QueueKey) -> bool {
    key.name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX)
}

fn amend(state: &mut Partition, commands: &[Command]) -> Result<(), Failure> {
    let amended = commands.iter().try_for_each(|command| state.amend(command));
    amended.map_err(|error| not_amended("cannot pause the webhooks and schedules", &error))
}

/// Returns the failure for a change that the state from a backup has rejected.
pub(super) fn not_amended(what: &str, error: &QueueError) -> Failure {
    Failure {
        code: Failure::FAILED,
        what: what.to_owned(),
        cause: error.to_string(),
        place: "the state in the backup".to_owned(),
        hint: "choose another backup with --backup".to_owned(),
    }
}
