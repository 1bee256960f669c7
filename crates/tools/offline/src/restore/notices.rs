//! Warns about the side effects of a restore: the server calls webhooks, runs schedules, and accepts credentials that
//! were revoked after the backup.
//!
//! Every kind of restore passes its states through [`Notices`], which also implements `--paused`.

use std::collections::BTreeMap;

use broker::{OsRandom, new_history};
use queue_core::{
    Command, OperatorChange, Partition, ScheduleChange, ScheduleStep, Subscription, Topic, TopicChange,
    TopicStep,
};
use serde_json::{Value, json};
use topics::{CONFIRMATION_ROUND, Cancellation, SILENT_ROUND};
use types::{QueueKey, TenantId, WallTime};

use crate::backups::damage::DamageReport;
use crate::backups::seal_keys::SealKeys;
use crate::directory::locked_directory::count;
use crate::failure::Failure;

/// The notices and warnings for the operator, collected from the states of one restore.
#[derive(Default)]
pub(crate) struct Notices {
    pauses: bool,
    /// The data that was lost to damage.
    pub(crate) dropped: DamageReport,
    /// The queues of the webhooks that were not paused in the backup.
    webhooks: Vec<QueueKey>,
    /// Number of messages in the webhooks' queues.
    deliveries: u64,
    /// The queue and the name of each schedule that was not paused in the backup.
    schedules: Vec<(QueueKey, String)>,
    /// Number of topics with an archive.
    archives: u64,
    /// Number of messages in the archives.
    archived: u64,
    /// Number of replays that had not ended.
    replays: u64,
    access_keys: u64,
    operators: u64,
    roles: u64,
    /// The seal keys needed to decrypt the restored secrets. Set only for a full restore.
    seal_keys: Option<SealKeys>,
    /// The warning about an account's webhooks whose seal key the server lacks.
    pub(crate) locked_webhooks: Option<String>,
}

impl Notices {
    pub(crate) fn new(pauses: bool) -> Self {
        Self {
            pauses,
            ..Self::default()
        }
    }

    /// Prepares a state for a full restore, and collects its notices. Also gives the state a new history id, so that
    /// backups taken after the restore are not mistaken for successors of earlier backups.
    pub(crate) fn prepare(&mut self, state: &mut Partition) -> Result<(), Failure> {
        let begun = state.amend(&new_history(&OsRandom));
        begun.expect("every state takes a further key");
        self.seal_keys.get_or_insert_default().seal_data_keys(state);

        let operations = state.operations();
        self.access_keys += operations
            .tenants
            .values()
            .map(|tenant| tenant.keys.len() as u64)
            .sum::<u64>();
        self.operators += operations.operators.len() as u64;
        self.roles += operations
            .roles
            .values()
            .map(|roles| roles.len() as u64)
            .sum::<u64>();

        self.seal_keys
            .get_or_insert_default()
            .add_state(operations, state.topics());
        self.prepare_accounts(state, &|_| true)
    }

    /// Counts the webhooks and schedules of the selected accounts, and pauses them if `--paused` was given.
    pub(crate) fn prepare_accounts(
        &mut self,
        state: &mut Partition,
        is_restored: &dyn Fn(TenantId) -> bool,
    ) -> Result<(), Failure> {
        self.add_archives(state, is_restored);

        let mut pauses = self.add_webhooks(state, is_restored);
        pauses.extend(self.add_schedules(state, is_restored));
        if !self.pauses {
            return Ok(());
        }

        pauses
            .iter()
            .try_for_each(|pause| state.amend(pause))
            .map_err(|error| Failure {
                code: Failure::FAILED,
                what: "cannot pause the webhooks and schedules".to_owned(),
                cause: error.to_string(),
                place: "--paused".to_owned(),
                hint: "restore without --paused, on a machine that cannot reach the webhooks".to_owned(),
            })
    }

    /// Counts the archives, their messages and their active replays.
    fn add_archives(&mut self, state: &Partition, is_restored: &dyn Fn(TenantId) -> bool) {
        // The counts do not depend on the time.
        let archives = state.archive_views(WallTime::from_millis(0));

        for archive in archives
            .iter()
            .filter(|archive| is_restored(archive.topic.tenant))
        {
            let active = archive.replays.values().filter(|view| view.replay.is_active());
            self.archives += 1;
            self.archived += archive.messages;
            self.replays += active.count() as u64;
        }
    }

    /// Counts the active webhooks, and returns the commands that pause them.
    fn add_webhooks(
        &mut self,
        state: &mut Partition,
        is_restored: &dyn Fn(TenantId) -> bool,
    ) -> Vec<Command> {
        let active = state.queue_views().into_iter().filter(|queue| !queue.is_paused);
        let waiting: BTreeMap<_, _> = active
            .map(|queue| (queue.key().clone(), queue.counters.total()))
            .collect();

        let mut pauses = Vec::new();
        for topic in state.topics().filter(|topic| is_restored(topic.key.tenant)) {
            let webhooks = topic.subscriptions.values().filter(|one| one.owns_queue);
            for key in webhooks.filter_map(|one| Some(topic.key.queue(one.queue.as_ref()?))) {
                let Some(deliveries) = waiting.get(&key) else {
                    continue;
                };
                self.deliveries += deliveries;
                self.webhooks.push(key.clone());
                pauses.push(Command::Operate(Box::new(OperatorChange::PauseQueue {
                    key,
                    is_paused: true,
                })));
            }

            let command = |step| {
                Command::Topic(Box::new(TopicChange {
                    key: topic.key.clone(),
                    step,
                }))
            };
            pauses.extend(silence_confirmations(topic).map(command));
        }
        pauses
    }

    /// Counts the active schedules, and returns the commands that pause them.
    fn add_schedules(&mut self, state: &Partition, is_restored: &dyn Fn(TenantId) -> bool) -> Vec<Command> {
        let mut pauses = Vec::new();
        for schedule in state.schedules_after(None).filter(|schedule| !schedule.is_paused) {
            if let Some(queue) = state
                .queue(schedule.queue)
                .filter(|queue| is_restored(queue.key().tenant))
            {
                self.schedules
                    .push((queue.key().clone(), schedule.name.to_string()));
                let change = Box::new(ScheduleChange {
                    name: schedule.name.clone(),
                    step: ScheduleStep::Pause,
                });
                pauses.push(Command::Schedule {
                    queue: schedule.queue,
                    change,
                });
            }
        }
        pauses
    }

    /// Returns the field `activity` of the JSON output.
    pub(crate) fn document(&self) -> Value {
        let mut document = json!({
            "paused": self.pauses,
            "webhooks": self.webhooks.len(),
            "webhook_deliveries": self.deliveries,
            "schedules": self.schedules.len(),
            "warnings": self.warnings(),
            "resume": self.resume_commands().collect::<Vec<_>>(),
        });

        if self.archives > 0 {
            document["archives"] = self.archives.into();
            document["archived_messages"] = self.archived.into();
        }
        document
    }

    /// Prints the archives, the paused webhooks and schedules, and the warnings. Prints nothing in JSON mode, where the
    /// document holds them.
    pub(crate) fn report(&self, is_json: bool) {
        if is_json {
            return;
        }

        if self.archives > 0 {
            cli::say!(
                "  the backup also has {} with {}",
                count(self.archives, "topic archive"),
                count(self.archived, "message")
            );
        }

        if let Some(active) = self.active()
            && self.pauses
        {
            let verb = if cli::is_dry_run() {
                "would pause"
            } else {
                "paused"
            };
            cli::say!("  {verb} {active}. To resume them:");
            for command in self.resume_commands() {
                cli::say!("    {command}");
            }
        }

        for warning in self.warnings() {
            cli::complain(format_args!("warning: {warning}"));
        }
    }

    /// Describes the webhooks and schedules that were active in the backup, if there are any.
    fn active(&self) -> Option<String> {
        (!self.webhooks.is_empty() || !self.schedules.is_empty()).then(|| {
            format!(
                "{} with {} to deliver, and {}",
                count(self.webhooks.len() as u64, "webhook"),
                count(self.deliveries, "message"),
                count(self.schedules.len() as u64, "schedule"),
            )
        })
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = self.dropped.warnings();
        if let Some(active) = self.active()
            && !self.pauses
        {
            warnings.push(format!(
                "{active} will run on the restored server. For a trial, restore with --paused"
            ));
        }

        if self.replays > 0 {
            warnings.push(format!(
                "{} of archived messages will continue on the restored server. See `holdfast ops list`",
                count(self.replays, "replay"),
            ));
        }

        if self.access_keys + self.operators > 0 {
            warnings.push(format!(
                "the backup has {} and {}. Any that were revoked or removed after it work again, and later suspensions and \
                 policies are undone. Check `holdfast key list --tenant ACCOUNT` and `holdfast operator list` before clients connect",
                count(self.access_keys, "access key"),
                count(self.operators, "operator"),
            ));
        }

        if self.roles > 0 {
            warnings.push(format!(
                "the backup has {}. Any that were deleted after it work again, and so do their sessions until they expire. Check \
                 `holdfast role list --tenant ACCOUNT` before clients connect",
                count(self.roles, "role"),
            ));
        }

        warnings.extend(
            self.seal_keys
                .as_ref()
                .and_then(|keys| keys.warning("the backup")),
        );
        warnings.extend(self.locked_webhooks.clone());
        warnings
    }

    fn resume_commands(&self) -> impl Iterator<Item = String> {
        let webhook = |key: &QueueKey| format!("holdfast queue resume {} --tenant {}", key.name, key.tenant);
        let schedule = |(key, name): &(QueueKey, String)| {
            format!(
                "holdfast schedule resume {}/{name} --tenant {}",
                key.name, key.tenant
            )
        };
        let all = self
            .webhooks
            .iter()
            .map(webhook)
            .chain(self.schedules.iter().map(schedule));
        all.filter(|_| self.pauses)
    }
}

/// Returns the steps that stop a topic's outstanding subscribe and unsubscribe confirmations to webhooks. Pausing a
/// queue does not stop these requests: they bypass queues, and each new leader sends them again.
fn silence_confirmations(topic: &Topic) -> impl Iterator<Item = TopicStep> {
    let pending = topic
        .subscriptions
        .iter()
        .filter(|(_, one)| one.owns_queue && one.is_pending);
    let subscribed = pending.map(|(number, pending)| {
        let mut subscription = Subscription::clone(pending);
        subscription
            .attributes
            .insert(CONFIRMATION_ROUND.into(), SILENT_ROUND.into());
        TopicStep::Update {
            number: *number,
            subscription,
        }
    });

    let cancelled = Cancellation::names(topic).filter_map(|name| Cancellation::named(topic, name));
    let unannounced = cancelled.filter(|cancelled| !cancelled.is_announced);
    subscribed.chain(unannounced.map(|cancelled| {
        Cancellation {
            is_announced: true,
            ..cancelled
        }
        .store(None)
    }))
}
