//! `POST /api/v1/definitions`: creates missing items and updates items that differ. No item is deleted, and a change
//! that deletes messages or ends sessions needs a confirmation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use admin_model::definitions::{Difference, Differences, SCHEMA};
use admin_model::encoded_json::EncodedJson;
use admin_model::english::counted;
use api_core::{ApiCore, OperatorRefusal};
use broker::Broker;
use queue_core::{OperatorChange, PlacementChange};
use rest_api::RestApi;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sns_api::SnsApi;
use sqs_api::{ImportMode, SqsApi};
use types::{QueueKey, TopicKey, max_wait};

use crate::access::directory::Directory;
use crate::accounts::account::{AccountStore, account_number, stored_quotas};
use crate::definitions::defined_archives::ArchiveChange;
use crate::definitions::defined_roles::{RoleDifference, role_differences};
use crate::definitions::defined_webhooks::DefinedWebhook;
use crate::definitions::document::{
    Definitions, Keys, RETENTION, defined_accounts, existing_queues, take_inventory,
};
use crate::fanout::{Partitions, Question};
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{conflict, invalid, refused, refused_action};
use crate::protocol::request_context::RequestContext;
use crate::roles::changes::RoleStore;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::account_calls::call_sns;
use crate::state::archives::archives_in;
use crate::state::audit_log::{AuditLog, AuditNote};

/// Queue attribute that names a dead-letter queue. That queue may come later in the document, so the attribute is set
/// only after all queues exist.
const REDRIVE: &str = "RedrivePolicy";
/// Maximum number of items listed in an error.
const CAUSES_MAX: usize = 10;
/// Maximum number of differences that the audit note names.
const NOTED_DIFFERENCES_MAX: usize = 12;

pub(crate) type ImportDefinitions = admin_model::definitions::ImportDefinitions<Definitions>;

/// Request to a partition to import the queues, topics and schedules of its accounts.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ImportQuestion {
    wanted: Definitions,
    is_dry: bool,
    #[serde(default)]
    is_confirmed: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ImportPart {
    differences: Vec<EncodedJson<Difference>>,
    refused: BTreeMap<String, String>,
    warnings: Vec<String>,
    #[serde(default)]
    destructive: Vec<String>,
}

impl Endpoint for ImportDefinitions {
    const SUMMARY: &'static str = "Imports definitions: creates what is missing, changes what differs; deleting messages needs `confirm`";
    type Services = (
        RoleStore,
        AccountStore,
        AuditLog,
        Partitions,
        Broker,
        Arc<Directory>,
    );

    async fn run(
        (role_store, account_store, audit, partitions, broker, directory): &Self::Services,
        call: Call<Self>,
    ) -> Result<Differences, AdminAnswer> {
        let context = &call.context;
        let mut wanted = call.body;
        let dry_run = call.query.dry_run;

        if wanted.schema != SCHEMA {
            return Err(invalid(
                "these are not definitions of this version",
                format!("the schema is {:?}, not {SCHEMA:?}", wanted.schema),
                "export them with holdfast definitions export",
            ));
        }

        let keys = wanted.keys()?;
        wanted.check_archives()?;
        broker.current_topics().await.map_err(|error| refused(&error))?;
        let mut there = Definitions::empty();
        there.tenants = defined_accounts(directory);
        check_names(&wanted, &there)?;
        let accounts: BTreeSet<_> = wanted.tenants.iter().map(|tenant| &*tenant.account).collect();
        let roles = role_differences(role_store, broker, directory, &wanted.roles, &accounts)?;

        if !dry_run && !call.query.confirm {
            let mut trial = Import::new(true);
            trial.roles(role_store, &context.caller, &roles).await?;
            trial
                .require_harmless(partitions, broker, context, &wanted)
                .await?;
        }

        let mut import = Import {
            is_confirmed: call.query.confirm,
            ..Import::new(dry_run)
        };
        import.tenants(audit, &context.caller, &wanted, &there).await?;
        import.roles(role_store, &context.caller, &roles).await?;
        import
            .quotas(account_store, &context.caller, &wanted, &there, false)
            .await?;
        import
            .parts(partitions, broker, context, &mut wanted, &keys)
            .await?;
        // Set the quotas of new accounts last. The exported data may exceed quotas that were lowered after the data was
        // created.
        import
            .quotas(account_store, &context.caller, &wanted, &there, true)
            .await?;

        if !dry_run && !import.differences.is_empty() {
            let note = AuditNote {
                action: "definitions.import",
                target: "",
                detail: &audit_detail(&import.differences),
            };
            audit.note(&context.caller, note).await?;
        }
        import.finish()
    }
}

impl Question for ImportQuestion {
    const NAME: &'static str = "import";
    type Part = ImportPart;
    type Services = (Broker, ApiCore, SqsApi, SnsApi, RestApi);

    async fn answer(
        &self,
        (broker, core, sqs, sns, rest): &Self::Services,
        context: &RequestContext,
    ) -> Result<ImportPart, AdminAnswer> {
        let wanted = &self.wanted;
        let keys = self.wanted.keys()?;
        let inventory = take_inventory(broker).await?;
        let there = existing_queues(&inventory, sqs, wanted);
        let archives = archives_in(broker).await.map_err(|error| refused(&error))?;
        let filled_archives = archives.into_iter().filter(|archive| archive.messages > 0);

        let mut import = Import {
            is_confirmed: self.is_confirmed,
            filled_queues: inventory.filled_queues(),
            filled_quarantines: inventory.filled_quarantines(),
            filled_archives: filled_archives.map(|archive| archive.topic).collect(),
            ..Import::new(self.is_dry)
        };
        import.queues(sqs, wanted, &keys, &there).await?;
        import.limits(broker, wanted, &keys, &there).await?;
        import.max_waits(broker, wanted, &keys, &there).await?;
        import.topics(broker, core, sns, context, wanted, &keys).await?;
        import.webhooks(core, sns, rest, context, wanted, &keys).await?;
        import.schedules(broker, rest, wanted, &keys).await?;

        Ok(ImportPart {
            differences: import.differences,
            refused: import.refused,
            warnings: import.warnings,
            destructive: import.destructive,
        })
    }
}

/// Describes an import for the audit log. Values are omitted, because they can hold secrets.
fn audit_detail(differences: &[EncodedJson<Difference>]) -> String {
    let decoded = differences
        .iter()
        .filter_map(|difference| difference.decode().ok());
    let mut named: Vec<_> = decoded
        .take(NOTED_DIFFERENCES_MAX)
        .map(|Difference { action, target, .. }| format!("{} {target}", action.replace('_', " ")))
        .collect();

    let others = differences.len() - named.len();
    if others > 0 {
        named.push(format!("and {others} more"));
    }
    format!("{}: {}", counted(differences.len(), "change"), named.join(", "))
}

/// Rejects the import if a new account's name is taken. Checking first avoids creating some accounts and then leaving
/// them without quotas.
fn check_names(wanted: &Definitions, there: &Definitions) -> Result<(), AdminAnswer> {
    let numbers: BTreeSet<_> = there.tenants.iter().map(|old| &old.account).collect();
    let mut names: BTreeMap<_, _> = there
        .tenants
        .iter()
        .map(|old| (&old.name, &old.account))
        .collect();

    for new in wanted
        .tenants
        .iter()
        .filter(|one| !numbers.contains(&one.account))
    {
        if let Some(other) = names.insert(&new.name, &new.account) {
            let cause = format!(
                "account {} cannot be named {}: account {other} has that name",
                new.account, new.name
            );
            return Err(invalid(
                "nothing was imported",
                cause,
                "change the name in the file",
            ));
        }
    }
    Ok(())
}

struct Import {
    is_dry: bool,
    /// Whether the operator accepts settings that the server would reject as new, which an export may hold.
    is_confirmed: bool,
    differences: Vec<EncodedJson<Difference>>,
    /// The first error for each rejected item, such as a queue or topic.
    refused: BTreeMap<String, String>,
    warnings: Vec<String>,
    /// The warnings about changes that need a confirmation.
    destructive: Vec<String>,
    /// The queues that had messages when the import began.
    filled_queues: BTreeSet<QueueKey>,
    /// The queues that had quarantined jobs when the import began.
    filled_quarantines: BTreeSet<QueueKey>,
    /// The topics whose archives had messages when the import began.
    filled_archives: BTreeSet<TopicKey>,
}

impl Import {
    fn new(is_dry: bool) -> Self {
        Self {
            is_dry,
            is_confirmed: false,
            differences: Vec::new(),
            refused: BTreeMap::new(),
            warnings: Vec::new(),
            destructive: Vec::new(),
            filled_queues: BTreeSet::new(),
            filled_quarantines: BTreeSet::new(),
            filled_archives: BTreeSet::new(),
        }
    }

    /// Adds the retentions of `wanted` to this dry run, and fails if any of its changes needs a confirmation.
    async fn require_harmless(
        mut self,
        partitions: &Partitions,
        broker: &Broker,
        context: &RequestContext,
        wanted: &Definitions,
    ) -> Result<(), AdminAnswer> {
        let mut retentions = wanted.retentions();
        let keys = retentions.keys()?;
        self.parts(partitions, broker, context, &mut retentions, &keys)
            .await?;
        if self.destructive.is_empty() {
            return Ok(());
        }

        self.destructive.truncate(CAUSES_MAX);
        Err(conflict(
            "precondition",
            "nothing was imported".to_owned(),
            self.destructive.join("; "),
            "to accept that, send the request with confirm=true, or run `holdfast definitions import FILE --yes`",
        ))
    }

    /// Returns the response. A real import fails if it has rejected any item.
    fn finish(self) -> Result<Differences, AdminAnswer> {
        let refusals: Vec<_> = self
            .refused
            .iter()
            .map(|(target, cause)| format!("{target}: {cause}"))
            .collect();

        if !self.is_dry && !refusals.is_empty() {
            return Err(invalid(
                format!(
                    "{} of the queues and topics are missing or incomplete; all else was imported",
                    refusals.len()
                ),
                refusals[..refusals.len().min(CAUSES_MAX)].join(" "),
                "remove the causes, on the server or in the file, and import again; `holdfast definitions diff` shows what is left",
            ));
        }

        Ok(Differences {
            dry_run: self.is_dry,
            differences: self.differences,
            warnings: self.warnings,
            destructive: self.destructive,
            refusals,
        })
    }

    /// Records a warning. With `is_destructive`, the change that the warning describes needs a confirmation.
    fn warn(&mut self, warning: String, is_destructive: bool) {
        if is_destructive {
            self.destructive.push(warning.clone());
        }
        self.warnings.push(warning);
    }

    /// Sends each partition the definitions that belong to its accounts, and collects the results.
    async fn parts(
        &mut self,
        partitions: &Partitions,
        broker: &Broker,
        context: &RequestContext,
        wanted: &mut Definitions,
        keys: &Keys,
    ) -> Result<(), AdminAnswer> {
        let is_dry = self.is_dry;

        let mut accounts: BTreeSet<_> = keys.queues.iter().map(|key| key.tenant).collect();
        accounts.extend(keys.topics.iter().map(|key| key.tenant));
        for account in accounts {
            // Assign the account to a partition now. Otherwise creating its first queue would do so, possibly in a
            // partition that the importing instance does not hold.
            if !is_dry && broker.is_partitioned() && !broker.placement().accounts.contains_key(&account) {
                let avoid = broker.avoided_partitions();
                let placed = broker.place(PlacementChange::Place { account, avoid }).await;
                placed.map_err(|error| refused(&error))?;
            }
        }

        let parts = wanted.take_parts(keys, |account| broker.home(account));
        for (partition, wanted) in parts {
            let (part, _) = partitions
                .ask(
                    context,
                    partition,
                    &ImportQuestion {
                        wanted,
                        is_dry,
                        is_confirmed: self.is_confirmed,
                    },
                )
                .await?;
            self.differences.extend(part.differences);
            self.refused.extend(part.refused);
            self.warnings.extend(part.warnings);
            self.destructive.extend(part.destructive);
        }
        Ok(())
    }

    /// Returns whether a call succeeded. A client error is recorded and reported at the end, so that one invalid queue
    /// does not block the rest of the import.
    fn note<T>(&mut self, target: &str, answer: Result<T, AdminAnswer>) -> Result<bool, AdminAnswer> {
        match answer {
            Ok(_) => Ok(true),
            Err(refusal) if refusal.status.is_client_error() => {
                self.refused.entry(target.to_owned()).or_insert(refusal.cause());
                Ok(false)
            }
            Err(failure) => Err(failure),
        }
    }

    /// Records the result of importing a queue like [`note`](Self::note), and also collects the queue's warnings.
    fn note_queue(
        &mut self,
        target: &str,
        answer: Result<Vec<String>, OperatorRefusal>,
    ) -> Result<bool, AdminAnswer> {
        for rule in answer.iter().flatten() {
            let was = if self.is_dry { "would be" } else { "was" };
            let warning =
                format!("queue {target} {was} imported with a setting that the SQS API refuses: {rule}");
            if !self.is_dry {
                tracing::warn!("{warning}");
            }
            self.warnings.push(warning);
        }
        self.note(target, answer.map_err(|refusal| refused_action(&refusal)))
    }

    fn differs(&mut self, action: &'static str, target: &str, changes: Map<String, Value>) {
        self.differences.push(EncodedJson::new(&Difference {
            action: action.to_owned(),
            target: target.to_owned(),
            changes,
        }));
    }

    async fn tenants(
        &mut self,
        audit: &AuditLog,
        caller: &Caller,
        wanted: &Definitions,
        there: &Definitions,
    ) -> Result<(), AdminAnswer> {
        for tenant in &wanted.tenants {
            let id = account_number(&tenant.account)?;
            let old = there.tenants.iter().find(|old| old.account == tenant.account);
            if old.is_none() {
                self.differs("create_tenant", &tenant.account, Map::new());
                if !self.is_dry {
                    let note = AuditNote {
                        action: "tenant.create",
                        target: &tenant.account,
                        detail: &tenant.name,
                    };
                    let change = OperatorChange::CreateTenant {
                        tenant: id,
                        name: tenant.name.as_str().into(),
                    };
                    audit.change(caller, note, change).await?;
                }
            }
        }

        Ok(())
    }

    async fn roles(
        &mut self,
        role_store: &RoleStore,
        caller: &Caller,
        differences: &[RoleDifference],
    ) -> Result<(), AdminAnswer> {
        for difference in differences {
            let tenant = difference.tenant;
            let name = &difference.name;
            let target = format!("{tenant}/{name}");

            let put = role_store.put_role(
                caller,
                tenant,
                name,
                &difference.role,
                difference.old.as_ref(),
                None,
            );
            if !self.is_dry && !self.note(&target, put.await)? {
                continue;
            }

            if difference.ends_sessions() {
                let warning =
                    format!("role {target} gets another issuer or loses a subject, which ends its sessions");
                self.warn(warning, true);
            }
            self.differs(difference.action(), &target, difference.changes());
        }
        Ok(())
    }

    /// Sets the quotas of the new accounts if `of_new` is true, and otherwise of the existing accounts.
    async fn quotas(
        &mut self,
        account_store: &AccountStore,
        caller: &Caller,
        wanted: &Definitions,
        there: &Definitions,
        of_new: bool,
    ) -> Result<(), AdminAnswer> {
        for tenant in &wanted.tenants {
            let id = account_number(&tenant.account)?;
            let old = there.tenants.iter().find(|old| old.account == tenant.account);
            let defined = tenant.quotas_over(old);
            let quotas = stored_quotas(defined);
            let old_quotas = old.map(|old| stored_quotas(old.quotas)).unwrap_or_default();
            if old.is_none() == of_new && quotas != old_quotas {
                let changes = Map::from_iter([("quotas".to_owned(), json!(defined))]);
                self.differs("set_quotas", &tenant.account, changes);
                if !self.is_dry {
                    account_store.limit(caller, id, quotas).await?;
                }
            }
        }
        Ok(())
    }

    async fn topics(
        &mut self,
        broker: &Broker,
        core: &ApiCore,
        sns: &SnsApi,
        context: &RequestContext,
        wanted: &Definitions,
        keys: &Keys,
    ) -> Result<(), AdminAnswer> {
        for (topic, key) in wanted.topics.iter().zip(&keys.topics) {
            let old = broker.topics().get(key);
            let arn = key.arn(&core.options().region);
            let old = old.as_deref().map(|known| &**known);
            let steps = topic.steps(&arn, old);

            let archive = match topic.archive_change(old) {
                Ok(archive) => archive,
                Err(cause) => {
                    self.refused.entry(key.to_string()).or_insert(cause);
                    continue;
                }
            };

            if (self.is_dry || self.is_confirmed) && !steps.is_empty() {
                match topic.check(sns, key, &arn).await {
                    Ok(without_effect) => {
                        for reason in without_effect {
                            self.warn(
                                format!("topic {key} gets a setting without effect: {reason}"),
                                true,
                            );
                        }
                    }
                    Err(cause) => drop(self.refused.entry(key.to_string()).or_insert(cause)),
                }
            }

            for mut step in steps {
                step.input
                    .insert(sns_api::CONFIRMED.to_owned(), self.is_confirmed.to_string());
                let call = call_sns(sns, context, key.tenant, step.action, &step.input);
                if !self.is_dry && !self.note(&key.to_string(), call.await)? {
                    continue;
                }
                let changes = step.changes.into_iter().map(|(name, value)| (name, value.into()));
                self.differs(step.difference, &key.to_string(), changes.collect());
            }

            if let Some(change) = archive {
                self.archive(broker, key, &change).await?;
            }
        }
        Ok(())
    }

    /// Registers the missing plain webhooks, once their topics exist.
    async fn webhooks(
        &mut self,
        core: &ApiCore,
        sns: &SnsApi,
        rest: &RestApi,
        context: &RequestContext,
        wanted: &Definitions,
        keys: &Keys,
    ) -> Result<(), AdminAnswer> {
        for (topic, key) in wanted.topics.iter().zip(&keys.topics) {
            let old = core.broker().topics().get(key);
            let target = key.to_string();

            for definition in topic.missing_webhooks(old.as_deref().map(|known| &**known)) {
                let webhook = DefinedWebhook { definition };
                let done = match webhook.check(rest, context, key) {
                    Ok(subscription) if !self.is_dry => {
                        webhook.register(core, sns, context, key, &subscription).await
                    }
                    checked => checked.map(drop),
                };
                if self.note(&target, done)? || self.is_dry {
                    self.differs("subscribe", &target, webhook.changes());
                }
            }
        }
        Ok(())
    }

    async fn archive(
        &mut self,
        broker: &Broker,
        key: &TopicKey,
        change: &ArchiveChange<'_>,
    ) -> Result<(), AdminAnswer> {
        let done = if self.is_dry {
            Ok(())
        } else {
            broker.change_topic(key, change.step(key)).await
        };

        let target = key.to_string();
        if self.note(&target, done.map_err(|error| refused(&error)))? || self.is_dry {
            if let Some(warning) = change.warning(&target) {
                self.warn(warning, self.filled_archives.contains(key));
            }
            self.differs("set_archive", &target, change.changes());
        }
        Ok(())
    }

    async fn schedules(
        &mut self,
        broker: &Broker,
        rest: &RestApi,
        wanted: &Definitions,
        keys: &Keys,
    ) -> Result<(), AdminAnswer> {
        let defined: BTreeSet<_> = keys.queues.iter().collect();
        for (schedule, key) in wanted.schedules.iter().zip(&keys.schedules) {
            let target = format!("{key}/{}", schedule.name);

            let done = match schedule
                .difference(broker, rest, key, defined.contains(key))
                .await
            {
                Ok(Some(difference)) if !self.is_dry => match &difference.misleading {
                    Some(reason) if !self.is_confirmed => Err(invalid(
                        "the schedule is not valid",
                        reason.clone(),
                        "correct it in the file",
                    )),
                    Some(_) | None => difference.apply(broker, key).await.map(|()| Some(difference)),
                },
                compared => compared,
            };

            if let Ok(Some(difference)) = &done {
                if let Some(reason) = &difference.misleading {
                    self.warn(
                        format!("schedule {target} may not tick as intended: {reason}"),
                        true,
                    );
                }
                self.differs(difference.action, &target, difference.changes.clone());
            }
            self.note(&target, done)?;
        }
        Ok(())
    }

    /// Creates missing queues and updates differing attributes. A dry run lists a difference even if a real import
    /// would reject the change.
    async fn queues(
        &mut self,
        sqs: &SqsApi,
        wanted: &Definitions,
        keys: &Keys,
        there: &Definitions,
    ) -> Result<(), AdminAnswer> {
        let there: BTreeMap<_, _> = there
            .queues
            .iter()
            .map(|old| ((&old.account, &old.name), old))
            .collect();

        let queues = || {
            let queues = wanted.queues.iter().zip(&keys.queues);
            queues.map(|(queue, key)| (queue, key, there.get(&(&queue.account, &queue.name))))
        };

        let mut created = BTreeSet::new();
        for (queue, key, _) in queues().filter(|(_, _, old)| old.is_none()) {
            let mut attributes = queue.attributes.clone();
            attributes.remove(REDRIVE);
            let done = sqs.import_queue(
                key.tenant,
                &queue.name,
                &attributes,
                &queue.tags,
                self.mode(&created),
            );
            let target = key.to_string();
            let done = done.await;
            if self.note_queue(&target, done)? {
                created.insert(key.clone());
            } else if !self.is_dry {
                continue;
            }
            self.differs("create_queue", &target, Map::new());
        }

        // All dead-letter queues exist now, whatever their position in the document.
        for (queue, key, old) in queues() {
            let differs = |(name, value): &(&String, &String)| match old {
                Some(old) => old.attributes.get(*name) != Some(*value),
                None => *name == REDRIVE,
            };
            let attributes = queue.attributes_over(old.copied());
            let changes = attributes.iter().filter(differs);
            let changes: BTreeMap<_, _> = changes
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect();
            if changes.is_empty() {
                continue;
            }

            let done = sqs.import_attributes(key.tenant, &queue.name, &changes, self.mode(&created));
            let target = key.to_string();
            let done = done.await;
            if self.note_queue(&target, done)? || self.is_dry {
                let retention =
                    |attributes: &BTreeMap<String, String>| attributes.get(RETENTION)?.parse::<u64>().ok();
                if let Some((new, old)) =
                    retention(&changes).zip(old.and_then(|old| retention(&old.attributes)))
                    && new < old
                {
                    let warning = format!(
                        "the retention of queue {target} falls from {old} to {new} seconds, which deletes older messages"
                    );
                    self.warn(warning, self.filled_queues.contains(key));
                }
                let changes = changes.into_iter().map(|(name, value)| (name, value.into()));
                self.differs("set_attributes", &target, changes.collect());
            }
        }
        Ok(())
    }

    /// Sets the job limits of each queue whose defined limits differ from the stored limits.
    async fn limits(
        &mut self,
        broker: &Broker,
        wanted: &Definitions,
        keys: &Keys,
        there: &Definitions,
    ) -> Result<(), AdminAnswer> {
        let there: BTreeMap<_, _> = there
            .queues
            .iter()
            .map(|old| ((&old.account, &old.name), old.limits))
            .collect();

        for (queue, key) in wanted.queues.iter().zip(&keys.queues) {
            let old = there.get(&(&queue.account, &queue.name)).copied().flatten();
            let Some(limits) = queue.limits.filter(|limits| *limits != old.unwrap_or_default()) else {
                continue;
            };

            let done = match rest_api::check_limits(limits) {
                Ok(_) if self.is_dry => Ok(()),
                Ok(limits) => {
                    let set = broker.set_limits(key.clone(), limits).await;
                    set.map_err(|error| refused(&error))
                }
                Err(error) => Err(invalid(
                    "the limits are not valid",
                    error.to_string(),
                    "correct them in the file",
                )),
            };

            let target = key.to_string();
            if self.note(&target, done)? || self.is_dry {
                let kept = old.and_then(|old| old.quarantine_seconds);
                if let Some(seconds) = limits.quarantine_seconds
                    && kept.is_none_or(|kept| seconds < kept)
                    && self.filled_quarantines.contains(key)
                {
                    let warning = format!(
                        "queue {target} will keep quarantined jobs for only {seconds} seconds, which discards older ones"
                    );
                    self.warn(warning, true);
                }

                let changes = Map::from_iter([("limits".to_owned(), json!(limits))]);
                self.differs("set_limits", &target, changes);
            }
        }
        Ok(())
    }

    /// Sets the acceptable wait of each existing queue whose definition states another one. A new queue gets the
    /// setting with its other tags.
    async fn max_waits(
        &mut self,
        broker: &Broker,
        wanted: &Definitions,
        keys: &Keys,
        there: &Definitions,
    ) -> Result<(), AdminAnswer> {
        let there: BTreeMap<_, _> = there
            .queues
            .iter()
            .map(|old| ((&old.account, &old.name), old.tags.get(max_wait::TAG)))
            .collect();

        for (queue, key) in wanted.queues.iter().zip(&keys.queues) {
            let Some(old) = there.get(&(&queue.account, &queue.name)).copied() else {
                continue;
            };
            let Some(value) = queue.tags.get(max_wait::TAG).filter(|value| Some(*value) != old) else {
                continue;
            };

            let done = match max_wait::parse(value) {
                Ok(_) if self.is_dry => Ok(()),
                Ok(_) => {
                    let tags = vec![(max_wait::TAG.into(), value.as_str().into())];
                    let set = broker.tag_queue(key.clone(), tags).await;
                    set.map_err(|error| refused(&error))
                }
                Err(error) => Err(invalid(
                    "the acceptable wait is not valid",
                    error.to_string(),
                    "correct it in the file",
                )),
            };

            let target = key.to_string();
            if self.note(&target, done)? || self.is_dry {
                let changes = Map::from_iter([(max_wait::TAG.to_owned(), json!(value))]);
                self.differs("set_max_wait", &target, changes);
            }
        }
        Ok(())
    }

    fn mode<'a>(&self, created: &'a BTreeSet<QueueKey>) -> ImportMode<'a> {
        if self.is_dry {
            ImportMode::DryRun(created)
        } else {
            ImportMode::Apply
        }
    }
}
