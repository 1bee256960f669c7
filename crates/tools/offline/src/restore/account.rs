//! `holdfast restore --account`: extracts one account from a backup. The `cli` crate sends the account to a running
//! server.

use std::process::ExitCode;

use backup::{Directory, StoredBackup};
use clap::{Arg, ArgAction, ArgMatches, Command};
use cli::backup::{SavedAccount, SavedQueues, account_arguments, restore_account};
use queue_core::{Credential, Operations, SAFE_DEFAULTS_LEVEL};
use serde_json::{Value, json};
use types::{LogIndex, TenantId};

use crate::backups::damage::check_queues;
use crate::backups::seal_keys::locked_webhooks;
use crate::backups::states::{account_named, read_part};
use crate::failure::Failure;
use crate::restore::notices::Notices;
use crate::restore::queues;

/// The options of a full restore, which conflict with `--account`.
const OTHERS: [&str; 3] = ["data-dir", "redis", "partitions"];

/// Adds the account options to the `restore` command.
pub(crate) fn arguments(command: Command) -> Command {
    let account = Arg::new("account")
        .long("account")
        .value_name("ID")
        .help("Restores only this account, into a running server: its number, or its name in the backup");
    let record_only = Arg::new("record-only")
        .long("record-only")
        .action(ArgAction::SetTrue)
        .help("With --account: restores only its name and quotas, for an account that still has its queues");
    let own = [account, queues::argument(), record_only].map(|argument| argument.conflicts_with_all(OTHERS));
    account_arguments(command.args(own), OTHERS)
}

/// Restores an account of a backup, or some of its queues.
pub(crate) fn run(
    matches: &ArgMatches,
    stored: &StoredBackup,
    named: &str,
    mut notices: Notices,
) -> ExitCode {
    let is_json = matches.get_flag("json");
    let code = match find(stored, named, matches, &mut notices) {
        Ok(saved) => restore_account(matches, &saved, is_json),
        Err(failure) => failure.report(is_json),
    };
    let partial = ExitCode::from(Failure::PARTIAL);
    if code != ExitCode::SUCCESS && code != partial {
        return code;
    }

    notices.report(is_json);
    if notices.is_incomplete() && !cli::is_dry_run() {
        partial
    } else {
        code
    }
}

fn find<'a>(
    stored: &'a StoredBackup,
    named: &str,
    matches: &ArgMatches,
    notices: &mut Notices,
) -> Result<SavedAccount<'a>, Failure> {
    let mut first = read_part(stored, &stored.manifest().first)?;
    let unknown = || absent(stored, format!("it has no account {named}"));
    let account = account_named(first.operations(), named).ok_or_else(unknown)?;

    notices.prepare_record(&mut first, account, matches.get_flag("with_keys"))?;
    let operations = first.operations().clone();

    let mut saved = SavedAccount {
        stored,
        account,
        record: record_of(&operations, account),
        queues: None,
    };
    if matches.get_flag("record-only") {
        return saved.record.is_some().then_some(saved).ok_or_else(unknown);
    }

    let home = operations.placement.home(account).0;
    let part = stored
        .manifest()
        .part(home)
        .ok_or_else(|| left_out(stored, account, home))?;
    let first = (home == 0).then_some(first);
    let mut state = first.map_or_else(|| read_part(stored, part), Ok)?;
    if !state.has_account(account) {
        return Err(match saved.record {
            Some(_) => absent(stored, format!("account {named} has no queues or topics in it")),
            None => unknown(),
        });
    }

    // Merge the data keys of both partitions. The first partition has the most recently encrypted copy of each key, but
    // the account's partition may have a key that was added during the backup.
    let mut data_keys = state.operations().sealing.data_keys.clone();
    data_keys.extend(operations.sealing.data_keys.clone());

    // A server below this level cannot read such a state, and a new definition would start a paused schedule there.
    let is_new_state = state.level() >= SAFE_DEFAULTS_LEVEL;

    let names = queues::named(matches);
    let subscriptions = queues::subscriptions(&state, account, &names);
    let exported = if names.is_empty() {
        notices.dropped = check_queues(stored, part, &mut state, &|_, key| key.tenant == account, matches)?;
        notices.prepare_accounts(&mut state, &|owner| owner == account)?;
        notices.locked_webhooks = locked_webhooks(&state, part, account, matches);
        state.export_account(account, LogIndex(part.entry))
    } else {
        queues::export((stored, part), state, account, matches, notices)?
    };

    let contents = exported.contents.into_iter();
    saved.queues = Some(SavedQueues {
        part,
        names,
        subscriptions,
        feature_level: (is_new_state || notices.has_pauses()).then_some(SAFE_DEFAULTS_LEVEL),
        state: exported.state,
        contents: contents
            .map(|(id, bytes)| (id.index.0, id.ordinal, bytes))
            .collect(),
        after: exported.after.0,
        queues: exported.queues,
        topics: exported.topics,
        messages: exported.messages,
        data_keys: data_keys.values().map(|key| json!(key)).collect(),
        activity: notices.document(),
        dropped: notices.dropped.document(),
    });
    Ok(saved)
}

/// Returns the name, quotas, keys and roles of an account, or `None` if the backup has no record of the account.
fn record_of(operations: &Operations, account: TenantId) -> Option<Value> {
    let tenant = operations.tenants.get(&account)?;
    let mut record = json!(tenant);
    for id in tenant.keys.keys() {
        if let Some(label) = operations.key_details.get(id).and_then(|key| key.label.as_ref()) {
            record["labels"][&**id] = json!(label);
        }
    }

    if let Some(roles) = operations.roles.get(&account).filter(|roles| !roles.is_empty()) {
        record["roles"] = json!(roles);
    }

    for (credential, origin) in operations.origins.iter() {
        match credential {
            Credential::Key(owner, id) if *owner == account => record["key_origins"][&**id] = json!(origin),
            Credential::Role(owner, name) if *owner == account => {
                record["role_origins"][&**name] = json!(origin)
            }
            Credential::Operator(_) | Credential::Key(..) | Credential::Role(..) => {}
        }
    }
    Some(record)
}

fn absent(stored: &StoredBackup, cause: String) -> Failure {
    Failure {
        code: Failure::NOT_FOUND,
        what: format!(
            "the account cannot be restored from backup {}",
            stored.manifest().id
        ),
        cause,
        place: stored.path().display().to_string(),
        hint: "check its number or name, or choose a backup from before the loss with --backup".to_owned(),
    }
}

/// Returns the error for an account whose partition is not in the backup.
pub(crate) fn left_out(stored: &StoredBackup, account: TenantId, home: u32) -> Failure {
    let cause = format!("it leaves out partition {home}, in which account {account} lived");
    let mut failure = absent(stored, cause);
    let backups = Directory::list(stored.location()).unwrap_or_default().into_iter();
    let earlier = backups.take_while(|(id, _)| *id != stored.manifest().id);
    let having = earlier.filter_map(|(id, manifest)| manifest.ok()?.part(home).map(|_| id));
    if let Some(id) = having.last() {
        failure.hint = format!("use the last backup that has the partition: --backup {id}");
    }
    failure
}
