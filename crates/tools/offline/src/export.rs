//! `holdfast export --from-backup`: reads one queue from a backup, without a server. The `cli` crate writes the output
//! file.
//!
//! Pack files hold contents in log order, which differs from queue order if the queue has received dead letters. So the
//! contents are spooled to a temporary file, and only the state is kept in memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::process::ExitCode;
use std::sync::Arc;

use backup::{Part, StoredBackup};
use base64::prelude::{BASE64_STANDARD, Engine};
use broker::{DecryptError, Encryption, Keyring, QueueLoss};
use clap::ArgMatches;
use cli::Progress;
use cli::transfer::{ExportedJob, JobFacts, SavedMessage, SavedQueue, export_saved};
use queue_core::content::{Attribute, AttributeValue};
use queue_core::{Content, MessageView, Operations, Partition, PayloadId, PeekOptions};
use serde_json::{Value, json};
use topics::{Recipient, TopicOptions};
use types::{LogIndex, QueueId, QueueKey, Sequence, WallTime};

use crate::backups::choice::chosen;
use crate::backups::damage::{DamageReport, lost_bodies, name_of};
use crate::backups::scope::{Scope, queues_named};
use crate::backups::seal_keys::{SealKeys, configured_keys};
use crate::backups::states::{account_named, read_part};
use crate::failure::Failure;
use crate::restore::account::left_out;

/// Exit code for a wrong or missing seal key.
const WRONG_KEY: u8 = 6;
/// The base of the URLs in an SNS envelope. This is a placeholder, because a backup does not record the server's public
/// address.
const ENVELOPE_BASE: &str = "http://localhost:4100";

/// A queue in a backup.
struct FoundQueue<'a> {
    part: &'a Part,
    key: QueueKey,
    messages: Vec<MessageView>,
    /// The state of the queue's partition, which has the options of the jobs.
    state: Partition,
    /// The administrative records (`Operations`) of the first partition and of the queue's partition. Either may hold
    /// the data keys that encrypt message contents.
    operations: [Operations; 2],
}

/// A temporary file that holds a queue's message contents, still encrypted if the backup stores them encrypted.
struct Spool {
    file: File,
    /// The file offset of each content, by id and length. `None` until the content is found.
    offsets: BTreeMap<(PayloadId, u32), Option<u64>>,
    keyring: Keyring,
}

/// Runs `move`, `export` or `import`.
pub fn run_transfer(name: &str, matches: &ArgMatches) -> ExitCode {
    if name != "export" || !matches.contains_id("from_backup") {
        return cli::transfer::run(name, matches);
    }
    export_saved(matches, |asked| {
        messages(asked, matches).map_err(|failure| failure.report(matches.get_flag("json")))
    })
}

fn messages(
    asked: &SavedQueue<'_>,
    matches: &ArgMatches,
) -> Result<
    (
        impl ExactSizeIterator<Item = io::Result<SavedMessage>> + use<>,
        u64,
    ),
    Failure,
> {
    let scope = Scope {
        account: asked.account,
        queue: Some(asked.name),
        undoes_removal: false,
    };

    let stored = chosen(asked.directory, matches, &[scope])?;
    let mut found = find(&stored, asked)?;
    let dropped = found.check(&stored, asked.drops_damaged, matches.get_flag("json"))?;
    let spool = Spool::fill(&stored, &found, asked, matches.get_flag("json"))?;

    let name = found.key.name;
    let state = found.state;
    let topics = TopicOptions::default();
    let documents = found.messages.into_iter().map(move |message| {
        // A worker gets a published job without the envelope.
        let job = job_of(&state, &message);
        // A dropped message keeps the fields that its source would have delivered, such as a FIFO group.
        let queue = match &message.dead_letter_source {
            Some(source) if name.is_dropped() => &source.name,
            Some(_) | None => &name,
        };
        let recipient = Recipient {
            queue,
            base: ENVELOPE_BASE,
            is_raw: job.is_some(),
        };
        let shown = topics.shown(&spool.read(&message)?, message.via, message.payload, recipient);
        let document = document(&message, &Content::decode(&shown).map_err(io::Error::other)?);
        Ok(SavedMessage { document, job })
    });
    Ok((documents, dropped))
}

/// Finds the queue in the given account. Without an account, exactly one account must have a queue with this name.
fn find<'a>(stored: &'a StoredBackup, asked: &SavedQueue<'_>) -> Result<FoundQueue<'a>, Failure> {
    let refuse = |code, cause: String, hint: &str| Failure {
        code,
        what: format!(
            "cannot export {} from backup {}",
            asked.name,
            stored.manifest().id
        ),
        cause,
        place: stored.path().display().to_string(),
        hint: hint.to_owned(),
    };
    let absent = |what: String| {
        let hint = "check the names, or choose a backup from before the loss with --backup";
        refuse(Failure::NOT_FOUND, format!("it has no {what}"), hint)
    };

    let first = read_part(stored, &stored.manifest().first)?;
    let operations = first.operations().clone();
    let account = |named| account_named(&operations, named).ok_or_else(|| absent(format!("account {named}")));
    let account = asked.account.map(account).transpose()?;

    let home = |account| operations.placement.home(account).0;
    if let Some(account) = account.filter(|account| stored.manifest().left_out.contains(&home(*account))) {
        return Err(left_out(stored, account, home(account)));
    }

    let mut first = Some(first);
    let mut found = None::<FoundQueue<'a>>;
    let parts = stored.manifest().parts();
    let mut unread = Vec::new();
    for part in parts.filter(|part| account.is_none_or(|account| home(account) == part.partition)) {
        let read = first.take().filter(|_| part.partition == 0);
        let mut state = match read.map_or_else(|| read_part(stored, part), Ok) {
            Err(failure) if failure.code == Failure::DAMAGED => {
                unread.push(failure);
                continue;
            }
            state => state?,
        };

        let is_asked = |key: &QueueKey| {
            account.is_none_or(|account| account == key.tenant) && home(key.tenant) == part.partition
        };
        let queues = queues_named(&state, Some(asked.name)).filter(|queue| is_asked(queue.key()));
        let mut queues: Vec<_> = queues.map(|queue| (queue.id(), queue.key().clone())).collect();

        let keys = found
            .iter()
            .map(|found| &found.key)
            .chain(queues.iter().map(|(_, key)| key));
        if let [one, other, ..] = keys.map(|key| key.tenant).collect::<Vec<_>>()[..] {
            let cause = format!("accounts {one} and {other} both have a queue of this name");
            return Err(refuse(Failure::USAGE, cause, "choose one with --tenant"));
        }

        if let Some((id, key)) = queues.pop() {
            found = Some(FoundQueue {
                part,
                key,
                messages: in_order(&mut state, id, asked.limit),
                operations: [operations.clone(), state.operations().clone()],
                state,
            });
        }
    }

    let of_account = asked.account.map(|named| format!(" in account {named}"));
    let Some(found) = found else {
        let queue = format!("queue {}{}", asked.name, of_account.unwrap_or_default());
        return Err(unread.pop().unwrap_or_else(|| absent(queue)));
    };

    warn_of_unread_partitions(unread);
    Ok(found)
}

fn warn_of_unread_partitions(unread: Vec<Failure>) {
    for Failure { cause, .. } in unread {
        cli::complain(format_args!(
            "warning: a partition was not searched for the queue: {cause}"
        ));
    }
}

impl FoundQueue<'_> {
    /// Checks the bodies of the messages, and warns of damage that does not stop the export. Returns the number of
    /// messages that are left out.
    fn check(&mut self, stored: &StoredBackup, drops_damaged: bool, is_silent: bool) -> Result<u64, Failure> {
        let name = |message: &MessageView| name_of(message.payload, message.content_bytes);
        let needed = self.messages.iter().map(name).collect();
        let all = self.messages.len();
        let lost = lost_bodies(stored, self.part, needed, drops_damaged, is_silent)?;
        self.messages
            .retain(|message| lost.binary_search(&name(message)).is_err());

        let messages = (all - self.messages.len()) as u64;
        let loss = (messages > 0).then(|| (self.key.clone(), QueueLoss { messages, outputs: 0 }));
        let dropped = DamageReport {
            damage: stored.known_damage(),
            queues: loss.into_iter().collect(),
        };
        for warning in dropped.warnings() {
            cli::complain(format_args!("warning: {warning}"));
        }
        Ok(messages)
    }
}

/// Returns a queue's messages, followed by those that wait behind a replay.
fn in_order(state: &mut Partition, id: QueueId, limit: Option<u64>) -> Vec<MessageView> {
    state.release_all_withheld(id);

    let total = state.queue(id).map_or(0, |queue| queue.counters().total());
    let max = total.min(limit.unwrap_or(u64::MAX));
    state
        .snapshot()
        .messages(id, PeekOptions::after(Sequence(0), max as usize))
}

/// Returns the job that a message carries, whether in the job's own queue or in a dead-letter queue.
fn job_of(state: &Partition, message: &MessageView) -> Option<ExportedJob> {
    if !message.is_job {
        return None;
    }

    let ledger = state.ledger();
    let (row, _) = ledger.at(message.slot)?;
    let job = ledger.with_totals(ledger.read(row).job);

    let workflow = job.workflow();
    let totals = workflow.and_then(|workflow| workflow.totals);
    let has_workflow = totals.is_some_and(|totals| totals.count() > 0)
        || job.unread_messages() > 0
        || job.awaited().is_some()
        || !job.waits().is_empty()
        || !job.steps().is_empty()
        || job.has_due_undos();

    let wait = job.current_wait(None, WallTime::default());
    Some(ExportedJob::from(JobFacts {
        options: job.extras().into(),
        max_attempts: job.has_own_max_attempts().then_some(job.max_attempts),
        run_at: job.spec.run_at,
        delayed_until: wait.and_then(|wait| wait.until),
        expires_at: job.extras().expiry.map(|expiry| expiry.wall),
        events: job.timeline().iter().map(|event| event.kind.name()).collect(),
        has_workflow,
        has_parent: workflow.is_some_and(|workflow| workflow.parent.is_some()),
    }))
}

impl Spool {
    /// Copies the contents from the packs into a temporary file. Checks that each content decrypts, so that a wrong key
    /// leaves no partial export.
    fn fill(
        stored: &StoredBackup,
        found: &FoundQueue<'_>,
        asked: &SavedQueue<'_>,
        is_silent: bool,
    ) -> Result<Self, Failure> {
        let unwritten = |error: io::Error| Failure {
            code: Failure::FAILED,
            what: "cannot write a temporary file".to_owned(),
            cause: error.to_string(),
            place: asked.scratch.display().to_string(),
            hint: "free some disk space there, or export to another directory".to_owned(),
        };

        let file = tempfile::tempfile_in(&asked.scratch).map_err(unwritten)?;
        let keyring = keyring(&found.operations)?;
        let wanted = found
            .messages
            .iter()
            .map(|message| ((message.payload, message.content_bytes), None));
        let mut offsets = wanted.collect::<BTreeMap<_, _>>();

        let mut end = 0;
        let pack_bytes = found.part.packs.iter().map(|pack| pack.bytes).sum();
        let progress = Progress::bytes("reading", pack_bytes, is_silent).quiet_in_logs();

        stored.contents(found.part, &mut |content, bytes| -> Result<(), Failure> {
            progress.add(bytes.len() as u64);
            let id = PayloadId {
                index: LogIndex(content.entry),
                ordinal: content.ordinal,
            };
            if let Some(offset @ None) = offsets.get_mut(&(id, content.bytes)) {
                keyring.open(&Arc::from(bytes)).map_err(|error| match error {
                    DecryptError::NoKey => missing_seal_key(&found.operations),
                    DecryptError::Damaged => damaged(stored, "an encrypted body fails its authentication"),
                })?;
                file.write_all_at(bytes, end).map_err(unwritten)?;
                *offset = Some(end);
                end += bytes.len() as u64;
            }
            Ok(())
        })?;

        if offsets.values().all(Option::is_some) {
            Ok(Self {
                file,
                offsets,
                keyring,
            })
        } else {
            Err(damaged(stored, "no pack has the body of a message"))
        }
    }

    /// Reads a message's content from the temporary file, and decrypts it if necessary.
    fn read(&self, message: &MessageView) -> io::Result<Arc<[u8]>> {
        let offset =
            self.offsets[&(message.payload, message.content_bytes)].expect("all contents were found");
        let mut bytes = vec![0; message.content_bytes as usize];
        self.file.read_exact_at(&mut bytes, offset)?;
        self.keyring
            .open(&Arc::from(bytes))
            .map_err(|_| io::Error::other("the temporary file has changed"))
    }
}

/// Decrypts the backup's data keys with the seal keys from this machine's server configuration, and returns them as a
/// keyring.
fn keyring(operations: &[Operations]) -> Result<Keyring, Failure> {
    let mut encryption = Encryption::default();
    let mut data_keys = operations.iter().flat_map(|one| one.sealing.data_keys.values());
    if data_keys.any(|key| key.plain_material().is_none()) {
        let keys = configured_keys().map_err(|error| wrong_seal_key(&error.to_string()))?;
        encryption.wrap = Some(Arc::new(keys));
    }
    let keyring = Keyring::new(encryption);

    for one in operations {
        // Keys that cannot be decrypted are skipped here, and cause an error only if this queue needs them.
        keyring.learn(&one.sealing);
    }
    Ok(keyring)
}

/// Returns a message in the JSON format of `ReceiveMessage`.
fn document(message: &MessageView, content: &Content<'_>) -> Value {
    let mut document = json!({
        "MessageId": message.message_id.unwrap_or(content.message_id).to_string(),
        "Body": content.body,
        "Attributes": {
            "SenderId": content.sender,
            "SentTimestamp": message.sent.as_millis().to_string(),
            "ApproximateReceiveCount": message.receive_count.to_string(),
        },
    });

    for (name, value) in [
        ("MessageGroupId", content.group),
        ("MessageDeduplicationId", content.deduplication_id),
        ("AWSTraceHeader", content.trace_header),
    ] {
        if let Some(value) = value {
            document["Attributes"][name] = value.into();
        }
    }

    for &Attribute {
        name,
        data_type,
        value,
    } in &content.attributes
    {
        document["MessageAttributes"][name] = match value {
            AttributeValue::Text(text) => json!({ "DataType": data_type, "StringValue": text }),
            AttributeValue::Binary(bytes) => {
                json!({ "DataType": data_type, "BinaryValue": BASE64_STANDARD.encode(bytes) })
            }
        };
    }
    document
}

fn missing_seal_key(operations: &[Operations]) -> Failure {
    let cause = "the seal key is missing, or is not the one of this backup";
    match SealKeys::default().missing_for_data_keys(operations) {
        Some(keys) => wrong_seal_key(&format!("{cause}, which needs {keys}")),
        None => wrong_seal_key(cause),
    }
}

fn wrong_seal_key(cause: &str) -> Failure {
    Failure {
        code: WRONG_KEY,
        what: "cannot decrypt the message bodies".to_owned(),
        cause: cause.to_owned(),
        place: "auth.seal_key".to_owned(),
        hint: "set HOLDFAST_SEAL_KEY to the key that the server had at the time of the backup".to_owned(),
    }
}

fn damaged(stored: &StoredBackup, reason: &str) -> Failure {
    let damage = backup::Damage {
        file: Some(stored.path()),
        offset: 0,
        reason: reason.to_owned(),
    };
    backup::Error::Damaged(damage).into()
}
