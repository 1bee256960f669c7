//! `GET /api/v1/backup`: streams the current state and its message contents as one response.
//! `docs/internals/formats/backup.md` describes the format.
//!
//! The server keeps no state for backup clients: the client names the entry up to which it already has all contents. A
//! running backup retains the segments that it reads, and in-memory copies of any state that changes meanwhile.
//! Therefore only one backup runs at a time, and a backup is aborted if the client stops reading. A response covers one
//! partition, and the client combines the responses of several partitions.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::response::{IntoResponse, Response};
use backup::{Accounts, Begin, Content, FrameWriter, Holds, Home, Ids, Kind, WantedContents, put_content};
use broker::{Broker, BrokerError, DamagedContent, FrozenState};
use diagnosis::findings::Watch;
use futures_util::stream::poll_fn;
use http::header;
use queue_core::{MarkState, MovePhase};
use schemars::{Schema, SchemaGenerator};
use telemetry::Metrics;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::timeout;
use tracing::{info, warn};
use types::PartitionId;

use crate::access::directory::Directory;
use crate::access::needed_keys::NeededKeys;
use crate::protocol::caller::{Caller, Role};
use crate::protocol::refusals::{invalid, refused};
use crate::routing::endpoint::{Access, AdminAnswer, AdminError, Call, Endpoint, Reply, Runs, StatusCode};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::backup_turn::BackupTurn;
use crate::state::deployment::Deployment;

/// Approximate size of each piece (chunk of the response body) that is passed to the connection.
const PIECE_BYTES: usize = 256 << 10;
/// Maximum number of pieces queued for the connection.
const PIECES: usize = 2;
/// Maximum time that a request waits for the previous backup to end. The server needs a moment to notice that the
/// previous client has disconnected.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);
/// Time after which a backup is aborted if the client does not read.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// Time after a commit during which the server counts as busy, so that the backup is also throttled between commits.
const BUSY_FOR: Duration = Duration::from_secs(1);
/// Throttling factor while the server is busy: the pause after each piece is this multiple of the time that the piece
/// took.
const PAUSE_RATIO: u32 = 9;
/// Maximum pause after a piece.
const PAUSE_MAX: Duration = Duration::from_millis(100);

pub(crate) type TakeBackup = admin_model::backups::TakeBackup<BackupStream>;

/// A backup that is produced while the client reads it.
pub(crate) struct BackupStream {
    body: Body,
    history: String,
    /// Comma-separated ids of the seal keys needed to decrypt the secrets in the backup.
    seal_keys: String,
}

impl Endpoint for TakeBackup {
    const SUMMARY: &'static str = "Sends a backup: the current state with its message bodies";
    const ACCESS: Access = Access::Backup;
    const SHOWS_STATE: bool = false;
    const RUNS: Runs = Runs::AtPartition;
    type Services = (
        AuditLog,
        Broker,
        Arc<Directory>,
        Arc<Metrics>,
        Arc<Watch>,
        Deployment,
        BackupTurn,
    );

    async fn run(
        (audit, broker, directory, metrics, watch, deployment, backup_turn): &Self::Services,
        call: Call<Self>,
    ) -> Result<BackupStream, AdminAnswer> {
        let caller = &call.context.caller;
        caller.require_bodies()?;
        note_caller(audit, caller).await?;

        let wanted = WantedContents::parse(call.query.after, &call.query.adopted).ok_or_else(|| {
            let cause = format!("adopted is {:?}", call.query.adopted);
            invalid(
                "the request cannot be read",
                cause,
                "give pairs of numbers, such as 2:17,5:0",
            )
        })?;

        let partition = call.query.partition.map(PartitionId);
        check_partitions(broker, partition)?;
        let home = broker.in_partition(partition.unwrap_or(PartitionId::FIRST));
        let home = home.map_err(|error| refused(&error))?;

        let turn = take_turn(backup_turn).await?;
        let mut frozen = home.freeze().await.map_err(|error: BrokerError| {
            let hint = "try again when the server is ready";
            let status = StatusCode::SERVICE_UNAVAILABLE;
            not_taken(status, "unavailable", error.to_string(), hint)
        })?;

        // Check again, because this instance may have learned of other partitions only while catching up.
        if partition.is_none() && frozen.operations().placement.count() > 1 {
            return Err(partitioned());
        }

        // Existing directories of such a deployment rely on the seal key to protect their bodies.
        if call.query.data_keys || !frozen.operations().sealing.predate_safe_defaults() {
            broker
                .unseal_data_keys(&mut frozen)
                .map_err(|_| lacks_seal_key())?;
        }

        let space = partition.map(|id| {
            let placement = broker.placement();
            placement.partitions.get(&id).map_or(0, |entry| entry.id_space)
        });
        let (first, later) = frozen.histories().map_err(|error| refused(&error))?;
        let history = backup::history_id(first, later);
        let seal_keys = seal_keys(directory, &frozen, home.partition_id());

        let (to, mut from) = mpsc::channel(PIECES);
        let writer = ThrottledWriter {
            to,
            runtime: Handle::current(),
            send_timeout: SEND_TIMEOUT,
            buffer: Vec::with_capacity(2 * PIECE_BYTES),
            since: Instant::now(),
            is_node: deployment.cluster().is_some(),
            written: metrics.written_bytes.get(),
            committed: None,
            metrics: Arc::clone(metrics),
        };

        let watch = Arc::clone(watch);
        tokio::task::spawn_blocking(move || {
            let accounts = space.map(|space| accounts(&frozen, space)).unwrap_or_default();
            run(&frozen, &accounts, &wanted, writer, turn, &watch);
        });

        let body = Body::from_stream(poll_fn(move |context| {
            from.poll_recv(context).map(|piece| piece.map(Ok::<_, io::Error>))
        }));
        Ok(BackupStream {
            body,
            history,
            seal_keys,
        })
    }
}

impl Reply for BackupStream {
    const CONTENT_TYPE: &'static str = "application/octet-stream";

    fn schema(schemas: &mut SchemaGenerator) -> Schema {
        schemas.subschema_for::<String>()
    }

    fn respond(self, _: StatusCode) -> Response {
        let origin = [
            (backup::HISTORY_HEADER, self.history),
            (backup::SEAL_KEYS_HEADER, self.seal_keys),
        ];
        ([(header::CONTENT_TYPE, Self::CONTENT_TYPE)], origin, self.body).into_response()
    }
}

/// Waits briefly for the previous backup to end, and returns the permit for the next one.
async fn take_turn(backup_turn: &BackupTurn) -> Result<OwnedSemaphorePermit, AdminAnswer> {
    let turn = timeout(TURN_TIMEOUT, backup_turn.take()).await;
    turn.ok().and_then(Result::ok).ok_or_else(|| {
        let cause = "another backup of this server is under way".to_owned();
        let hint = "try again when it is done";
        not_taken(StatusCode::CONFLICT, "precondition", cause, hint)
    })
}

/// Logs who requested a backup, because a backup exposes all message bodies. A person is recorded in the audit log.
/// Scheduled backups (role `backup`) go only to the server log, since their notes would push all other notes out of the
/// audit log.
async fn note_caller(audit: &AuditLog, caller: &Caller) -> Result<(), AdminAnswer> {
    if caller.role == Role::Backup {
        info!(actor = caller.actor, "a backup was requested");
    } else if caller.is_person {
        let note = AuditNote {
            action: "backup.take",
            target: "",
            detail: "",
        };
        audit.note_once_a_minute(caller, note).await?;
    }
    Ok(())
}

/// Returns the ids of the seal keys that a partition's secrets need, as a comma-separated header value.
fn seal_keys(directory: &Directory, frozen: &FrozenState, partition: PartitionId) -> String {
    let keys = &directory.secrets;
    let mut needed = NeededKeys::new(&directory.records());
    // The other partitions hold only copies of the data keys, which may still be sealed with an old key. A restore uses
    // the newest copy.
    if partition == PartitionId::FIRST {
        needed.add_keys(keys, frozen.operations());
    }
    for topic in frozen.state().topics() {
        needed.add_topic(keys, topic);
    }
    needed.ids.into_iter().collect::<Vec<_>>().join(",")
}

/// Rejects a backup that would silently omit accounts.
fn check_partitions(broker: &Broker, partition: Option<PartitionId>) -> Result<(), AdminAnswer> {
    if partition.is_none() && broker.is_partitioned() {
        return Err(partitioned());
    }

    if broker.lacks_partitions() {
        let cause = "partitions that partition 0 had lost are being attached".to_owned();
        let hint = "try again when all are available: holdfast partition list";
        return Err(not_taken(
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable",
            cause,
            hint,
        ));
    }
    Ok(())
}

fn not_taken(status: StatusCode, code: &'static str, cause: String, hint: &str) -> AdminAnswer {
    let error = AdminError {
        code,
        message: "no backup was taken".to_owned(),
        cause,
        hint: hint.to_owned(),
        retryable: true,
    };
    AdminAnswer::refused(status, &error)
}

/// Returns the error of a node that cannot decrypt its data keys. Its backup would need the missing seal key, and would
/// displace older backups that do not.
fn lacks_seal_key() -> AdminAnswer {
    let cause =
        "this node lacks the seal key of its message bodies, so they could not be restored".to_owned();
    let hint =
        "restart the node with the key that `holdfast seal status` names, and keep the earlier backups";
    not_taken(StatusCode::CONFLICT, "precondition", cause, hint)
}

/// Returns the error for a request that names no partition. The client could mistake the first partition for the
/// whole deployment.
fn partitioned() -> AdminAnswer {
    let error = AdminError {
        code: "partitioned",
        message: "no backup was taken".to_owned(),
        cause: "this server has several partitions, and the request names none".to_owned(),
        hint: "run `holdfast backup create --to DIR`, which backs up every partition".to_owned(),
        retryable: false,
    };
    AdminAnswer::refused(StatusCode::CONFLICT, &error)
}

/// Returns the account metadata that the client needs to combine this partition's backup with the backups of the other
/// partitions. `space` is the prefix that keeps this partition's ids distinct from those of other partitions.
fn accounts(frozen: &FrozenState, space: u32) -> Accounts {
    let state = frozen.state();
    let table = &frozen.operations().placement;
    let through = frozen.index().0.saturating_add(state.id_base());
    let founded = table.partitions.keys().filter(|id| table.is_ready(**id));

    let homes = table.accounts.iter().map(|(account, partition)| {
        let running = table.running_move(*account);
        let is_new = running.is_some_and(|running| running.phase == MovePhase::Switched);
        let partition = partition.0;
        (account.as_u64(), Home { partition, is_new })
    });

    let marks = state.marks().iter().map(|(account, mark)| {
        let is_whole = match mark.state {
            MarkState::Serving | MarkState::Restoring { .. } | MarkState::Frozen | MarkState::Adopted => true,
            MarkState::Arriving | MarkState::Gone => false,
        };
        (account.as_u64(), is_whole)
    });

    Accounts {
        ids: Some(Ids { space, through }),
        partitions: founded.map(|id| id.0).collect(),
        homes: homes.collect(),
        marks: marks.collect(),
    }
}

/// Writes the backup, logs the result, and releases the permit for the next backup.
fn run(
    frozen: &FrozenState,
    accounts: &Accounts,
    asked: &WantedContents,
    writer: ThrottledWriter,
    turn: OwnedSemaphorePermit,
    watch: &Watch,
) {
    let entry = frozen.index().0;
    let after = asked.after;
    let began = Instant::now();
    info!(entry, after, "sending a backup");

    match write(frozen, accounts, asked, writer) {
        Ok(contents) => {
            let seconds = began.elapsed().as_secs_f64();
            watch.backup_sent();
            info!(entry, contents, seconds, "sent a backup");
        }
        Err(error) => warn!(entry, %error, "a backup was not sent completely"),
    }

    drop(turn);
}

/// Writes the state, the list of its contents, and the requested contents in log order. Returns the number of contents
/// written.
fn write(
    frozen: &FrozenState,
    accounts: &Accounts,
    asked: &WantedContents,
    writer: ThrottledWriter,
) -> io::Result<usize> {
    let begin = Begin {
        holds: Holds::Answer,
        entry: frozen.index().0,
        after: asked.after,
        wall_millis: frozen.wall().as_millis(),
    };
    let mut frames = FrameWriter::begin(writer, &begin)?;
    accounts.write(&mut frames)?;

    let mut state = Pieces::new(&mut frames, Kind::State);
    frozen.write_state(&mut state)?;
    state.flush()?;

    let mut list = Pieces::new(&mut frames, Kind::List);
    let mut wanted = Vec::new();
    let mut lost = None;
    for content in frozen.contents() {
        let content = match content {
            Ok(content) => content,
            Err(damaged) => {
                lost = Some(damaged);
                break;
            }
        };
        let listed = Content {
            entry: content.id.index.0,
            ordinal: content.id.ordinal,
            bytes: content.bytes,
            crc: content.crc,
        };
        listed.list(&mut list.buffer);
        list.flush_if_full()?;
        if asked.includes(accounts.ids, &listed) {
            wanted.push(content);
        }
    }
    list.flush()?;
    if let Some(damaged) = lost {
        return fail(frames, damaged);
    }

    wanted.sort_unstable_by_key(|content| (content.id.index, content.id.ordinal));
    let mut piece_bytes = 0;
    // An entry is never split across frames, so that a client can resume after any frame.
    let pieces = wanted.chunk_by(|one, next| {
        piece_bytes += one.bytes as usize;
        let is_same = one.id.index == next.id.index || piece_bytes < PIECE_BYTES;
        piece_bytes *= usize::from(is_same);
        is_same
    });

    for piece in pieces {
        let mut payload = Vec::new();
        let read = match frozen.read_all(piece) {
            Ok(read) => read,
            Err(damaged) => return fail(frames, damaged),
        };
        for (content, bytes) in piece.iter().zip(read) {
            put_content(&mut payload, content.id.index.0, content.id.ordinal, &bytes);
        }
        frames.put(Kind::Contents, &payload)?;
    }

    frames.end(0, begin.entry)?;
    Ok(wanted.len())
}

/// Sends a failure frame that tells the client why the backup ends early.
fn fail(mut frames: FrameWriter<ThrottledWriter>, damaged: DamagedContent) -> io::Result<usize> {
    frames.put(Kind::Failure, damaged.to_string().as_bytes())?;
    frames.flush()?;
    Err(io::Error::other(damaged))
}

/// A writer that buffers bytes and emits them as frames of one kind.
struct Pieces<'a> {
    frames: &'a mut FrameWriter<ThrottledWriter>,
    kind: Kind,
    buffer: Vec<u8>,
}

impl<'a> Pieces<'a> {
    fn new(frames: &'a mut FrameWriter<ThrottledWriter>, kind: Kind) -> Self {
        Self {
            frames,
            kind,
            buffer: Vec::new(),
        }
    }

    fn flush_if_full(&mut self) -> io::Result<()> {
        if self.buffer.len() >= PIECE_BYTES {
            self.flush()
        } else {
            Ok(())
        }
    }
}

impl Write for Pieces<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        self.flush_if_full()?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            self.frames.put(self.kind, &self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }
}

/// The writer that passes a backup to the connection. It pauses between pieces while the server is busy, and fails if
/// the client stops reading.
struct ThrottledWriter {
    to: mpsc::Sender<Bytes>,
    runtime: Handle,
    /// Maximum time to wait for the connection to accept a piece.
    send_timeout: Duration,
    buffer: Vec<u8>,
    /// Time at which the current piece was started.
    since: Instant,
    /// Whether the server is a cluster node. A node also works for its peers, so it always counts as busy.
    is_node: bool,
    /// The journal's count of written bytes at the last check.
    written: u64,
    /// Time at which `written` was last seen to change.
    committed: Option<Instant>,
    metrics: Arc<Metrics>,
}

impl ThrottledWriter {
    /// Sleeps briefly if the server is busy, to leave disk and CPU to other clients.
    fn throttle(&mut self) {
        let written = self.metrics.written_bytes.get();
        if std::mem::replace(&mut self.written, written) != written {
            self.committed = Some(Instant::now());
        }

        let is_busy = self.committed.is_some_and(|at| at.elapsed() < BUSY_FOR);
        if is_busy || self.is_node {
            std::thread::sleep((self.since.elapsed() * PAUSE_RATIO).min(PAUSE_MAX));
        }
        self.since = Instant::now();
    }
}

impl Write for ThrottledWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= PIECE_BYTES {
            self.flush()?;
            self.throttle();
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let piece = std::mem::replace(&mut self.buffer, Vec::with_capacity(2 * PIECE_BYTES));
        let sending = async { timeout(self.send_timeout, self.to.send(piece.into())).await };
        let sent = self.runtime.block_on(sending);
        match sent {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(io::Error::other("the client disconnected")),
            Err(_) => Err(io::Error::other("the client stopped reading")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_nobody_takes_ends() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let (to, mut from) = mpsc::channel(1);
        let metrics = Arc::new(Metrics::new(&[]));
        let mut writer = ThrottledWriter {
            to,
            runtime: runtime.handle().clone(),
            send_timeout: Duration::ZERO,
            buffer: Vec::new(),
            since: Instant::now(),
            is_node: false,
            written: 0,
            committed: None,
            metrics,
        };
        writer.write_all(b"taken").unwrap();
        writer.flush().unwrap();
        assert_eq!(from.try_recv().unwrap(), "taken");
        writer.flush().unwrap();
        let refused = writer.flush().unwrap_err();
        assert!(refused.to_string().contains("stopped reading"), "{refused}");
        drop(from);
        assert!(writer.flush().unwrap_err().to_string().contains("disconnected"));
    }
}
