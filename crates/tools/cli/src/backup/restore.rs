//! Uploads one account of a backup, or some of its queues, to a running server, for `holdfast restore --account`. The
//! caller has already extracted the account from the backed-up state.

use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ::backup::{Error, Part, StoredBackup};
use admin_model::backups::{
    BeginRestore, CancelRestore, FinishRestore, FinishedRestore, NewRestore, RestoreBytes, RestoreEnd,
    RestorePath, RestorePiece, RestoreRecord, RestoredRecord, SavedRecord, StageRestore,
};
use admin_model::paths::AccountPath;
use admin_model::route::Nothing;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgMatches, FromArgMatches};
use serde_json::{Value, json};
use types::{QueueName, TenantId};

use super::account_record::AccountRecord;
use super::failure::failure;
use super::restore_options::Options;
use super::restored_queues::restored_queues_text;
use super::saved_subscription::{MissingSubscription, SavedSubscription};
use crate::connection::operator::{Operator, with_schema};
use crate::connection::request::{Answer, ClientRoute};
use crate::display::output::counted;
use crate::display::progress::Progress;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind, finish};
use crate::invocation::interrupt::Interrupt;

const REFUSED: &str = "the account was not restored";
/// Maximum payload of one upload request. A larger message body is sent in a request of its own.
const PIECE_BYTES: usize = 512 << 10;
/// Overhead that each message body adds to the size of a request.
const CONTENT_EXTRA_BYTES: usize = 128;
/// Time for which a request is retried while the server is unavailable. It is long enough for a failover.
const RETRY_FOR: Duration = Duration::from_secs(20);
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// The data of one account, extracted from a backup for restoring.
#[derive(Debug)]
pub struct SavedAccount<'a> {
    /// The backup that contains the account.
    pub stored: &'a StoredBackup,
    /// The account's id.
    pub account: TenantId,
    /// The account's name, quotas, keys and roles, if the account was managed.
    pub record: Option<Value>,
    /// The account's queues, or `None` if only `record` is to be restored.
    pub queues: Option<SavedQueues<'a>>,
}

/// The backed-up queues, topics and messages of one account.
#[derive(Debug)]
pub struct SavedQueues<'a> {
    /// The backup part (one partition's data) whose pack files contain the account's message bodies.
    pub part: &'a Part,
    /// The queues to restore, or empty to restore the whole account.
    pub names: Vec<QueueName>,
    /// The subscriptions that the queues in `names` had in the backup.
    pub subscriptions: Vec<SavedSubscription>,
    /// Minimum feature level that a server needs to read `state`, or `None` if there is no minimum.
    pub feature_level: Option<u32>,
    /// The account's encoded state.
    pub state: Vec<u8>,
    /// Log entry index, position within that entry, and byte length of each message body, in sorted order.
    pub contents: Vec<(u64, u32, u32)>,
    /// Upper bound on the log entry indexes in `contents`.
    pub after: u64,
    /// Number of queues.
    pub queues: u64,
    /// Number of topics.
    pub topics: u64,
    /// Number of messages.
    pub messages: u64,
    /// The data keys that encrypt the account's message bodies, themselves encrypted with the seal key.
    pub data_keys: Vec<Value>,
    /// Summary of the account's webhooks and schedules, for the JSON output.
    pub activity: Value,
    /// Summary of the messages that were dropped because of damage, for the JSON output.
    pub dropped: Value,
}

/// Restores an account, prints the result, and returns the exit code.
pub fn restore_account(matches: &ArgMatches, saved: &SavedAccount<'_>, as_json: bool) -> ExitCode {
    let options = Options::from_arg_matches(matches).expect("the matches are those of this command");
    let record = saved.record.as_ref().map(AccountRecord::read);
    let with_keys = options.with_keys;

    let done = restore(options, saved, record.as_ref(), as_json);
    let is_partial = done
        .as_ref()
        .is_ok_and(|outcome| !outcome.missing_subscriptions.is_empty());

    let done = done.map(|outcome| {
        if as_json {
            return with_schema("restore.account", outcome.document(saved));
        }
        let records = record.as_ref().zip(outcome.record.as_deref());
        let roles = records.map(|(saved, restored)| saved.roles_text(restored, with_keys));
        outcome.text(saved, record.as_ref()) + &roles.unwrap_or_default()
    });

    let code = finish(done, as_json);
    if is_partial {
        ExitCode::from(Kind::Partial.exit_code())
    } else {
        code
    }
}

fn restore(
    options: Options,
    saved: &SavedAccount<'_>,
    record: Option<&AccountRecord>,
    is_silent: bool,
) -> Result<Outcome, Failure> {
    let server = Operator::find(&options.target, options.token)?;
    let account = saved.account.to_string();
    let backup = &saved.stored.manifest().id;

    let record = record.cloned().map(|record| SavedRecord {
        backup: backup.clone(),
        record: if options.with_keys {
            record
        } else {
            record.without_credentials()
        },
    });
    let begin = saved.queues.as_ref().map(|queues| queues.begin(backup));

    let interrupt = Interrupt::listen();
    let upload = Upload {
        interrupt: interrupt
            .map_err(|error| Failure::new(Kind::Failed, REFUSED, error.to_string(), "run it again"))?,
        path: AccountPath::new(&account),
        server,
        stored: saved.stored,
        record,
    };

    if let Some(begin) = &begin {
        upload.rehearse::<BeginRestore>(begin)?;
    }
    if let Some(record) = &upload.record {
        upload.rehearse::<RestoreRecord<AccountRecord>>(record)?;
    }

    dry_run::stop_before(|| {
        let url = upload.server.control.to_string();
        let mut change = json!({ "action": "restore", "backup": backup, "account": account, "server": url });
        let mut what = format!("account {account}");
        if !saved.names().is_empty() {
            change["queue_names"] = json!(saved.names());
            what = format!("{} of {what}", saved.names().join(", "));
        }
        (format!("restore {what} from backup {backup} into {url}"), change)
    })?;

    match saved.queues.as_ref().zip(begin) {
        Some((queues, begin)) => {
            let mut outcome = upload.account(queues, &begin, is_silent)?;
            let subscriptions = queues.subscriptions.iter();
            outcome.missing_subscriptions = subscriptions
                .filter_map(|subscription| subscription.find_missing(&upload.server, saved.account))
                .collect();
            Ok(outcome)
        }
        None => Ok(Outcome {
            record: upload.record()?,
            end: None,
            missing_subscriptions: Vec::new(),
        }),
    }
}

impl SavedAccount<'_> {
    /// Returns the names of the queues to restore. The list is empty when the whole account, or only its record, is
    /// restored.
    fn names(&self) -> Vec<&str> {
        let names = self.queues.iter().flat_map(|queues| &queues.names);
        names.map(QueueName::as_str).collect()
    }
}

impl SavedQueues<'_> {
    fn begin(&self, backup: &str) -> NewRestore {
        NewRestore {
            backup: backup.to_owned(),
            contents: u32::try_from(self.contents.len()).unwrap_or(u32::MAX),
            bytes: self.bytes(),
            after: self.after,
            data_keys: self.data_keys.clone(),
            queues: self.names.iter().map(ToString::to_string).collect(),
            feature_level: self.feature_level.unwrap_or_default(),
        }
    }

    fn bytes(&self) -> u64 {
        let contents: u64 = self.contents.iter().map(|(.., bytes)| u64::from(*bytes)).sum();
        contents + self.state.len() as u64
    }
}

struct Upload<'a> {
    server: Operator,
    path: AccountPath,
    stored: &'a StoredBackup,
    /// Request body that restores the account record (name, quotas, keys and roles).
    record: Option<SavedRecord<AccountRecord>>,
    interrupt: Interrupt,
}

/// The server's responses to a restore.
struct Outcome {
    /// `None` if the backup has no record of the account.
    record: Option<Answer<RestoredRecord>>,
    /// `None` if only the record was restored.
    end: Option<Answer<FinishedRestore>>,
    /// The subscriptions that the restored queues had in the backup, and lack now.
    missing_subscriptions: Vec<MissingSubscription>,
}

/// The reason why reading the backup's pack files stopped early.
enum Stop {
    Backup(Error),
    Server(Failure),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Backup(error)
    }
}

impl Upload<'_> {
    fn account(
        &self,
        queues: &SavedQueues<'_>,
        begin: &NewRestore,
        is_silent: bool,
    ) -> Result<Outcome, Failure> {
        let restore = RestorePath {
            tenant: self.path.tenant.clone(),
            id: self.send::<BeginRestore>(&self.path, begin)?.id,
        };

        let progress = Progress::bytes("restoring", queues.bytes(), is_silent).quiet_in_logs();
        let sent = self.pieces(queues, &restore, &progress);
        sent.and_then(|()| self.finish(queues, &restore))
            .inspect_err(|_| {
                // Ignore the result: if the cancellation fails too, the server discards the uploaded pieces by itself.
                self.server.fetch::<CancelRestore>(&restore, &Nothing {}).ok();
            })
    }

    fn pieces(
        &self,
        queues: &SavedQueues<'_>,
        restore: &RestorePath,
        progress: &Progress,
    ) -> Result<(), Failure> {
        let encode = |at: usize, bytes: &[u8]| {
            progress.add(bytes.len() as u64);
            RestoreBytes {
                at: at as u64,
                base64: STANDARD.encode(bytes),
            }
        };
        let stage = |contents, state| self.send::<StageRestore>(restore, &RestorePiece { contents, state });
        let send = |piece: &mut Vec<RestoreBytes>| {
            if piece.is_empty() {
                return Ok(());
            }
            stage(std::mem::take(piece), None).map(drop)
        };

        let mut piece = Vec::new();
        let mut piece_bytes = 0;
        let read = self
            .stored
            .contents(queues.part, &mut |content, bytes| -> Result<(), Stop> {
                if let Ok(at) =
                    queues
                        .contents
                        .binary_search(&(content.entry, content.ordinal, content.bytes))
                {
                    if piece_bytes + bytes.len() + CONTENT_EXTRA_BYTES > PIECE_BYTES {
                        send(&mut piece).map_err(Stop::Server)?;
                        piece_bytes = 0;
                    }
                    piece.push(encode(at, bytes));
                    piece_bytes += bytes.len() + CONTENT_EXTRA_BYTES;
                }
                Ok(())
            });
        read.map_err(|stop| match stop {
            Stop::Backup(error) => failure(error, &self.stored.path()),
            Stop::Server(failure) => failure,
        })?;
        send(&mut piece)?;

        for (number, bytes) in queues.state.chunks(PIECE_BYTES).enumerate() {
            stage(Vec::new(), Some(encode(number * PIECE_BYTES, bytes)))?;
        }
        Ok(())
    }

    fn finish(&self, queues: &SavedQueues<'_>, restore: &RestorePath) -> Result<Outcome, Failure> {
        // Restore the account record first, so that a suspension is in effect before the account's schedules are
        // restored.
        let record = self.record()?;

        let end = RestoreEnd {
            backup: self.stored.manifest().id.clone(),
            state_bytes: queues.state.len() as u64,
            queues: queues.names.iter().map(ToString::to_string).collect(),
        };
        let (what, hint) = if end.queues.is_empty() {
            (
                "the account may have been restored",
                "run this again: it is refused if the account has its queues",
            )
        } else {
            (
                "the queue may have been restored",
                "look for tenant.restore in `holdfast audit`, and run this again if it is not there",
            )
        };

        let finished = self.server.send::<FinishRestore>(restore, &Nothing {}, &end);
        let finished = finished.map_err(|failure| {
            if failure.kind == Kind::Unavailable {
                Failure {
                    what: what.to_owned(),
                    hint: hint.to_owned(),
                    ..failure
                }
            } else {
                failure
            }
        })?;

        Ok(Outcome {
            record,
            end: Some(finished),
            missing_subscriptions: Vec::new(),
        })
    }

    fn record(&self) -> Result<Option<Answer<RestoredRecord>>, Failure> {
        let send = |record| self.send::<RestoreRecord<AccountRecord>>(&self.path, record);
        self.record.as_ref().map(send).transpose()
    }

    fn rehearse<R: ClientRoute<Path = AccountPath, Query = Nothing>>(
        &self,
        body: &R::Body,
    ) -> Result<(), Failure> {
        self.repeat(|| self.server.dry_run::<R>(&self.path, &Nothing {}, body))
    }

    fn send<R: ClientRoute<Query = Nothing>>(
        &self,
        path: &R::Path,
        body: &R::Body,
    ) -> Result<Answer<R::Reply>, Failure> {
        self.repeat(|| self.server.exchange::<R>(path, &Nothing {}, body))
    }

    /// Retries an idempotent call while the server is unavailable, for at most [`RETRY_FOR`] or until the user
    /// interrupts.
    fn repeat<T>(&self, call: impl Fn() -> Result<T, Failure>) -> Result<T, Failure> {
        let until = Instant::now() + RETRY_FOR;
        while !self.interrupt.is_requested() {
            match call() {
                Err(failure) if failure.kind == Kind::Unavailable && Instant::now() < until => {
                    sleep(RETRY_AFTER)
                }
                answer => return answer,
            }
        }

        Err(Failure::new(
            Kind::Interrupted,
            REFUSED,
            "it was interrupted",
            "run it again",
        ))
    }
}

impl Outcome {
    fn document(self, saved: &SavedAccount<'_>) -> Value {
        let mut parts = vec![json!({
            "account": saved.account.to_string(),
            "backup": saved.stored.manifest().id,
            "record": self.record.map(|record| record.document),
        })];

        if let Some((queues, mut end)) = saved.queues.as_ref().zip(self.end) {
            parts.push(json!({
                "partition": end.restore.partition,
                "queues": queues.queues,
                "topics": queues.topics,
                "messages": queues.messages,
                "activity": queues.activity,
                "dropped": queues.dropped,
            }));
            if end.restored.is_some() {
                // Merge these fields last, so that the server's message count overrides the backup's.
                parts.extend([
                    json!({ "queue_names": saved.names() }),
                    json!({ "missing_subscriptions": self.missing_subscriptions }),
                    end.document["restored"].take(),
                ]);
            }
        }

        let fields = parts.iter().filter_map(Value::as_object).flatten();
        fields.map(|(name, value)| (name, value.clone())).collect()
    }

    fn text(&self, saved: &SavedAccount<'_>, record: Option<&AccountRecord>) -> String {
        let records = record.zip(self.record.as_deref());
        let record_text = records
            .map(|(saved, restored)| saved.text(restored))
            .unwrap_or_default();

        if let Some(result) = self.end.as_ref().and_then(|end| end.restored.as_ref()) {
            let is_changed =
                records.is_some_and(|(_, restored)| restored.created || !restored.keys.is_empty());
            let backup = &saved.stored.manifest().id;
            let missing = self.missing_subscriptions.iter();
            let missing: String = missing.map(MissingSubscription::text).collect();
            return restored_queues_text(saved.account, backup, &saved.names(), result)
                + &missing
                + if is_changed { &record_text } else { "" };
        }

        let mut lines = format!(
            "restored account {} from backup {}",
            saved.account,
            saved.stored.manifest().id
        );
        if let Some(queues) = &saved.queues {
            let count = counted(queues.queues, "queue");
            let messages = counted(queues.messages, "message");
            lines += &format!(
                ": {count} with {messages}, and {}",
                counted(queues.topics, "topic")
            );
        }
        lines + "\n" + &record_text
    }
}
