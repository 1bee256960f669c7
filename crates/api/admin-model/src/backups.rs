//! Backups, and the restore of one account.
//!
//! Some routes carry stored data that the command line passes on without parsing. These routes have a type parameter,
//! which the server sets to the real type of the data.

#![allow(missing_docs, reason = "a comment would become a description in the schema")]

use std::marker::PhantomData;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::paths::AccountPath;
use crate::route::{Method, Nothing, Route, is_default};

/// Sends a backup, as a stream of bytes.
#[derive(Debug)]
pub struct TakeBackup<Stream = Nothing>(PhantomData<Stream>);

impl<Stream: 'static> Route for TakeBackup<Stream> {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/backup";
    type Path = Nothing;
    type Query = BackupQuery;
    type Body = Nothing;
    type Reply = Stream;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupQuery {
    /// Omits the message bodies of log entries up to and including this index
    #[serde(default)]
    pub after: u64,
    /// The partition; required if there are several
    pub partition: Option<u32>,
    /// Also sends bodies that came from other partitions. Each item of `SPACE:ENTRY,...` selects the bodies of one id
    /// space after the given entry
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(!skip_serializing_if)]
    pub adopted: String,
    /// Sends the data keys decrypted, so that the bodies need no seal key. A server always does that, unless the
    /// deployment began to encrypt before version 0.5.0
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub data_keys: bool,
}

/// Lists the file systems that hold the data of the nodes.
#[derive(Debug)]
pub struct ListDataDisks;

impl Route for ListDataDisks {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/backup/disks";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = DataDiskList;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DataDiskList {
    /// One item for each node that responds; empty over Redis
    pub disks: Vec<DataDisk>,
    /// Whether every node accepts the parameter `data_keys` of a backup
    #[serde(default)]
    pub sends_data_keys: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DataDisk {
    /// Identifies the machine and its file system, until the machine restarts
    pub file_system: String,
    /// The free space that the node needs to keep accepting sends, including its reserve
    pub keep_free_bytes: u64,
}

/// Records that a backup is stored.
#[derive(Debug)]
pub struct ReportBackup;

impl Route for ReportBackup {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/backup/report";
    type Path = Nothing;
    type Query = Nothing;
    type Body = BackupReport;
    type Reply = Nothing;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupReport {
    /// The id of the backup: 1 to 64 letters, digits and hyphens
    pub backup: String,
}

/// Restores the name, quotas, keys and roles of an account.
#[derive(Debug)]
pub struct RestoreRecord<Record = Value>(PhantomData<Record>);

impl<Record: 'static> Route for RestoreRecord<Record> {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/record";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = SavedRecord<Record>;
    type Reply = RestoredRecord;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SavedRecord<Record = Value> {
    /// Id of the backup, for the audit log
    pub backup: String,
    /// The account's record as stored in the backup, with the keys and roles to restore
    #[schemars(with = "Value")]
    pub record: Record,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RestoredRecord {
    /// The name that the account has now
    pub name: String,
    /// False if the account was already managed; the account then keeps its name, quotas and suspension
    pub created: bool,
    /// Ids of the restored keys
    pub keys: Vec<String>,
    /// Names of the restored roles. Earlier sessions of these roles are not restored
    pub roles: Vec<String>,
}

/// Begins to restore an account, or some of its queues.
#[derive(Debug)]
pub struct BeginRestore<DataKey = Value>(PhantomData<DataKey>);

impl<DataKey: 'static> Route for BeginRestore<DataKey> {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/restores";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = NewRestore<DataKey>;
    type Reply = Restore;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[serde(bound(deserialize = "DataKey: Deserialize<'de>"))]
pub struct NewRestore<DataKey = Value> {
    /// Id of the backup, for the audit log
    pub backup: String,
    /// Number of message bodies that the client will upload
    pub contents: u32,
    /// Total size of the message bodies and the account's state
    pub bytes: u64,
    /// Upper bound on the log entry indexes of the account's message bodies in the backup
    pub after: u64,
    /// The sealed data keys as the backup stores them, if it has encrypted bodies
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<Value>", extend("default" = []))]
    pub data_keys: Vec<DataKey>,
    /// Only these queues are restored; each must be empty or missing, and the account may have others
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(!skip_serializing_if)]
    pub queues: Vec<String>,
    /// The feature level that is needed to read the state
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub feature_level: u32,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Restore {
    pub id: u64,
    /// Account number, 12 digits
    pub account: String,
    /// The partition that the account lives in
    pub partition: u32,
}

/// Path parameters that identify a restore.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RestorePath {
    /// Account number (12 digits) or name
    pub tenant: String,
    /// Id of the restore
    pub id: u64,
}

/// Uploads a piece of a restore.
#[derive(Debug)]
pub struct StageRestore;

impl Route for StageRestore {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/restores/{id}/pieces";
    type Path = RestorePath;
    type Query = Nothing;
    type Body = RestorePiece;
    type Reply = Restore;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestorePiece {
    /// Stored message bodies; `at` is the index of each body among all bodies of the account
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub contents: Vec<RestoreBytes>,
    /// A piece of the account's state, sent instead of `contents`; `at` is the byte offset of the piece
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<RestoreBytes>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreBytes {
    pub at: u64,
    pub base64: String,
}

/// Builds the account or the queues from the pieces.
#[derive(Debug)]
pub struct FinishRestore;

impl Route for FinishRestore {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/restores/{id}/finish";
    type Path = RestorePath;
    type Query = Nothing;
    type Body = RestoreEnd;
    type Reply = FinishedRestore;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreEnd {
    /// Id of the backup, for the audit log
    pub backup: String,
    /// The length of all pieces of the state together
    pub state_bytes: u64,
    /// The queues that the restore began with, if any
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(!skip_serializing_if)]
    pub queues: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct FinishedRestore {
    #[serde(flatten)]
    pub restore: Restore,
    /// Details of the restored data, if only some queues were restored
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<QueueRestoreResult>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct QueueRestoreResult {
    /// The queues that were missing and have been created; existing queues keep their settings
    pub created: Vec<String>,
    /// Number of messages restored to the selected queues
    pub messages: u64,
    /// Number of workflow children and quarantined jobs restored to other queues
    pub other_messages: u64,
    /// Number of restored jobs, including finished jobs
    pub jobs: u64,
    /// Number of unfinished jobs that were not restored, because a later job has the same id or unique key
    pub skipped_jobs: u64,
    /// Number of children that workflows had added after the backup, and can now add again
    pub forgotten_children: u64,
    /// The restored schedules, each as QUEUE/NAME
    pub schedules: Vec<String>,
}

/// Discards the pieces of a restore.
#[derive(Debug)]
pub struct CancelRestore;

impl Route for CancelRestore {
    const METHOD: Method = Method::DELETE;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/restores/{id}";
    type Path = RestorePath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Restore;
}

/// Resumes the webhooks and schedules that restores have paused.
#[derive(Debug)]
pub struct ResumeRestore;

impl Route for ResumeRestore {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/restore/resume";
    type Path = Nothing;
    type Query = Nothing;
    type Body = ResumeScope;
    type Reply = ResumedRestore;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResumeScope {
    /// Resumes only this account: its number (12 digits) or name
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ResumedRestore {
    /// Number of webhooks whose deliveries were resumed
    pub webhooks: u64,
    /// Number of subscribe and unsubscribe confirmations that are now sent
    pub confirmations: u64,
    /// Number of schedules that were resumed
    pub schedules: u64,
    /// The partitions that did not respond, and whose accounts may still be paused
    pub missing_partitions: Vec<u32>,
}
