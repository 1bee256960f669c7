//! Verifies the backup files that a command needs, before the command writes anything. With `--drop-damaged`, the
//! command continues with the intact data.

use std::collections::BTreeMap;

use backup::{CheckedFiles, ContentName, Damage, Error, Part, StoredBackup};
use broker::{QueueLoss, discard_slots};
use clap::{Arg, ArgAction, ArgMatches};
use cli::Progress;
use queue_core::{Partition, PayloadId, QueueError};
use serde_json::{Value, json};
use types::{QueueKey, Slot};

use crate::directory::locked_directory::count;
use crate::failure::Failure;

/// The name of the option that accepts damage.
pub(crate) const FLAG: &str = "drop-damaged";

/// The damage that a command has skipped, and the resulting loss in each queue.
#[derive(Debug, Default)]
pub(crate) struct DamageReport {
    pub(crate) damage: Vec<Damage>,
    pub(crate) queues: BTreeMap<QueueKey, QueueLoss>,
}

impl DamageReport {
    pub(crate) fn warnings(&self) -> Vec<String> {
        let files = self.damage.iter();
        let files = files.map(|damage| format!("a file of the backup is not intact: {damage}"));
        let queues = self.queues.iter().map(|(queue, lost)| {
            let mut what = count(lost.messages, "message");
            if lost.outputs > 0 {
                what += &format!(" and {}", count(lost.outputs, "job output"));
            }
            format!("dropped from queue {queue}: {what}")
        });
        files.chain(queues).collect()
    }

    /// Returns the loss by queue, for the JSON output.
    pub(crate) fn document(&self) -> Value {
        let queues = self.queues.iter().map(|(queue, lost)| {
            json!({
                "account": queue.tenant.to_string(),
                "queue": queue.name.to_string(),
                "messages": lost.messages,
                "outputs": lost.outputs,
            })
        });
        queues.collect()
    }
}

/// Returns the `--drop-damaged` option of `restore`.
pub(crate) fn argument() -> Arg {
    Arg::new(FLAG)
        .long(FLAG)
        .action(ArgAction::SetTrue)
        .help("Restores what is intact of a damaged backup, counts the dropped messages by queue, and skips unreadable later backups")
}

/// Verifies every file, for a full restore.
pub(crate) fn check_whole(stored: &mut StoredBackup, matches: &ArgMatches) -> Result<(), Failure> {
    let bytes = stored.manifest().files().map(|file| file.bytes).sum();
    let progress = Progress::bytes("verifying", bytes, matches.get_flag("json")).quiet_in_logs();
    let damage = stored.damage_with_progress(&mut CheckedFiles::default(), &|bytes| progress.add(bytes))?;
    stored.read_around(&damage)?;
    match damage.into_iter().next() {
        Some(damage) if !matches.get_flag(FLAG) => Err(refusal(damage)),
        Some(_) | None => Ok(()),
    }
}

/// Verifies the bodies of the messages that `is_restored` selects. With `--drop-damaged`, removes the messages with
/// lost bodies from the state.
pub(crate) fn check_queues(
    stored: &StoredBackup,
    part: &Part,
    state: &mut Partition,
    is_restored: &dyn Fn(Slot, &QueueKey) -> bool,
    matches: &ArgMatches,
) -> Result<DamageReport, Failure> {
    let needed = bodies(state, is_restored).map(|(_, name)| name).collect();
    let lost = lost_bodies(
        stored,
        part,
        needed,
        matches.get_flag(FLAG),
        matches.get_flag("json"),
    )?;

    let slots = bodies(state, is_restored).filter(|(_, name)| lost.binary_search(name).is_ok());
    let slots: Vec<Slot> = slots.map(|(slot, _)| slot).collect();
    Ok(DamageReport {
        damage: stored.known_damage(),
        queues: discard_slots(state, slots).map_err(not_dropped)?,
    })
}

/// Returns the slot and the content id of each message and job output that `is_restored` selects.
fn bodies<'a>(
    state: &'a Partition,
    is_restored: &'a dyn Fn(Slot, &QueueKey) -> bool,
) -> impl Iterator<Item = (Slot, ContentName)> + 'a {
    (0..).map(Slot).take(state.slots()).filter_map(move |slot| {
        let payload = state.payload(slot)?;
        is_restored(slot, state.queue(payload.queue)?.key())
            .then(|| (slot, name_of(payload.id, payload.content_bytes)))
    })
}

pub(crate) fn name_of(id: PayloadId, bytes: u32) -> ContentName {
    (id.index.0, id.ordinal, bytes)
}

/// Verifies the pack files that hold the `needed` contents, and returns the lost contents, sorted. Any loss is an error
/// unless `drops_damaged` is set.
pub(crate) fn lost_bodies(
    stored: &StoredBackup,
    part: &Part,
    mut needed: Vec<ContentName>,
    drops_damaged: bool,
    is_silent: bool,
) -> Result<Vec<ContentName>, Failure> {
    needed.sort_unstable();
    needed.dedup();

    let bytes = part.packs.iter().map(|pack| pack.bytes).sum();
    let progress = Progress::bytes("verifying", bytes, is_silent).quiet_in_logs();
    let lost = stored.lost_contents(part, &needed, &|bytes| progress.add(bytes))?;

    if lost.is_empty() || drops_damaged {
        return Ok(lost);
    }
    Err(refusal(stored.known_damage().into_iter().next().unwrap_or_else(
        || Damage {
            file: Some(stored.path()),
            offset: 0,
            reason: "no pack has the body of a message".to_owned(),
        },
    )))
}

fn refusal(damage: Damage) -> Failure {
    Failure {
        hint: "see what is affected: holdfast verify DIR --deep; choose another backup with --backup, or keep what is intact with --drop-damaged"
            .to_owned(),
        ..Error::Damaged(damage).into()
    }
}

pub(crate) fn not_dropped(error: QueueError) -> Failure {
    Failure {
        code: Failure::FAILED,
        what: "cannot drop the damaged messages".to_owned(),
        cause: error.to_string(),
        place: format!("--{FLAG}"),
        hint: "choose another backup with --backup".to_owned(),
    }
}
