//! The kinds of stored data in a fixture, and the steps that open each kind.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::archive::{forget_instances, load_bucket, load_redis, unpack};
use super::call::{Call, Step};
use super::content::Abilities;
use super::program::Program;
use super::settings::Configuration;
use super::site::{LIMIT, Site};
use super::survey::{list, text};
use super::transcript::{Transcript, remove, replay};
use super::version::Version;
use crate::{Scratch, wait_for};

/// The argument by which verbs find the outbox table.
pub(super) const OUTBOX: &str = "--database sqlite:outbox.db";
/// The file with the outbox dispatcher's access key.
pub(super) const OUTBOX_KEY_FILE: &str = "key.json";

/// A kind of data that a release has written. Each kind is stored in one archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// The data directory of a server that was killed.
    Killed,
    /// The data directory of a server that was stopped cleanly.
    Stopped,
    /// The data directory of a killed server that never had a seal key.
    Unsealed,
    /// The [`Self::Killed`] directory of the release before, after this release has written to it and was killed.
    Upgraded,
    /// The data directories of three nodes that were killed.
    Cluster,
    /// A directory of backups.
    Backup,
    /// A directory with backups of two histories.
    HistoriesBackup,
    /// The objects of an encrypted backup in S3, with its key.
    S3Backup,
    /// The content of a Redis, with the data directory of its killed instance.
    Redis,
    /// A Redis store with three partitions and two moved accounts.
    Partitions,
    /// A backup of the [`Self::Partitions`] layout, which is restored into one data directory.
    PartitionsBackup,
    /// The output of `definitions export`.
    Definitions,
    /// Files of `export`.
    Messages,
    /// The contexts file, with a server that accepts its credentials.
    Contexts,
    /// An outbox table in SQLite, with the server that it publishes to.
    Outbox,
}

impl Store {
    /// All kinds.
    pub const ALL: [Self; 15] = [
        Self::Killed,
        Self::Stopped,
        Self::Unsealed,
        Self::Upgraded,
        Self::Cluster,
        Self::Backup,
        Self::HistoriesBackup,
        Self::S3Backup,
        Self::Redis,
        Self::Partitions,
        Self::PartitionsBackup,
        Self::Definitions,
        Self::Messages,
        Self::Contexts,
        Self::Outbox,
    ];

    /// Returns the path of this store's archive in a fixture.
    pub fn archive(self, fixture: &Path) -> PathBuf {
        let name = format!("{self:?}").to_lowercase().replace("backup", "-backup");
        fixture.join(format!("{}.tar.gz", name.trim_start_matches('-')))
    }

    /// Returns whether a release has this store. The result depends on the release's version, not the fixture's files,
    /// so a missing archive fails the test.
    pub fn is_in(self, release: &Version) -> bool {
        let abilities = Abilities::from_version(release);
        match self {
            Self::Redis | Self::Outbox => abilities.has_level_11,
            Self::Partitions | Self::PartitionsBackup => abilities.has_level_15,
            Self::HistoriesBackup => abilities.has_level_23,
            Self::Unsealed | Self::Upgraded => abilities.has_level_26,
            Self::S3Backup => abilities.has_level_21,
            Self::Killed
            | Self::Stopped
            | Self::Cluster
            | Self::Backup
            | Self::Definitions
            | Self::Messages
            | Self::Contexts => true,
        }
    }

    /// Starts the services that verbs need to read the unpacked store.
    pub(super) fn prepare(self, site: &mut Site) -> Result<()> {
        if self == Self::S3Backup {
            site.s3 = Some(load_bucket(site.home())?);
        }
        Ok(())
    }

    /// Resumes the webhooks and schedules of a restored server. A release that has no such call does not pause them.
    pub(super) fn resume(self, site: &Site) -> Result<()> {
        if matches!(
            self,
            Self::Backup | Self::HistoriesBackup | Self::S3Backup | Self::PartitionsBackup
        ) {
            let resumed = site.ask(Call::control("POST /api/v1/restore/resume", json!({})))?;
            ensure!(
                resumed.is_success() || resumed.status == 404,
                "cannot resume: {}",
                resumed.answer
            );
        }
        Ok(())
    }

    /// Starts the servers that use the unpacked store.
    pub(super) fn start(self, site: &mut Site) -> Result<()> {
        match self {
            Self::Cluster => site.serve_cluster(),
            Self::Redis | Self::Partitions => site.serve_redis(load_redis(site.home())?),
            Self::Outbox => site.serve("data").and_then(|()| empty_outbox(site)),
            Self::Killed
            | Self::Stopped
            | Self::Unsealed
            | Self::Upgraded
            | Self::Backup
            | Self::HistoriesBackup
            | Self::S3Backup
            | Self::PartitionsBackup
            | Self::Definitions
            | Self::Messages
            | Self::Contexts => site.serve("data"),
        }
    }
}

/// The seal key with which a store is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SealKey {
    /// The release's own settings, which have no seal key only for [`Store::Unsealed`].
    AsRecorded,
    /// The store's seal key, or its first one. `store.encryption` is not set, so the server encrypts.
    Given,
    /// No seal key for the first start, and [`Self::Given`] after a restart.
    GivenLater,
}

impl SealKey {
    /// Starts the servers of an unpacked store, and adapts the transcript to their settings.
    fn start(self, site: &mut Site, store: Store, transcript: &mut Transcript) -> Result<()> {
        let recorded = Configuration::read(site.home())?;
        let is_over_redis = matches!(store, Store::Redis | Store::Partitions);
        if is_over_redis && self != Self::AsRecorded {
            forget_instances(site.home())?;
        }

        match self {
            Self::AsRecorded => {
                // Releases up to 0.4.0 report encryption even if they store plain text. Over Redis, the killed
                // instance's registration postpones the default encryption.
                if !recorded.encrypts() || is_over_redis {
                    transcript.forget(&["SqsManagedSseEnabled"]);
                }
                return store.start(site);
            }
            Self::Given => {
                recorded.with_seal_key().write(site.home())?;
                store.start(site)?;
            }
            Self::GivenLater => {
                // The issuers are left out too, because a server rejects an issuer without a seal key.
                Configuration::empty().write(site.home())?;
                site.may_lack_seal_key = true;
                store.start(site).context("cannot start without a seal key")?;

                recorded.with_seal_key().write(site.home())?;
                site.may_lack_seal_key = false;
                site.restart()?;
                wait_for_retention(site)?;
            }
        }

        // Encryption begins now, or again after the start without a key.
        transcript.forget(&["encrypted_since"]);
        wait_for("encryption to begin", LIMIT, || {
            let status = site.ask(Call::get(0, "/api/v1/seal"))?;
            Ok(status.answer["encrypted_since"].is_string().then_some(()))
        })
    }
}

/// Waits until retention runs again in each account's queue `orders`. A server without the seal key pauses retention.
fn wait_for_retention(site: &Site) -> Result<()> {
    let listed = site.ask(Call::get(0, "/api/v1/queues"))?.answer;
    for queue in list(&listed, "queues")
        .iter()
        .filter(|queue| queue["name"] == "orders")
    {
        let path = format!("/api/v1/queues/{}/orders", text(queue, "account")?);
        wait_for("retention to run again", LIMIT, || {
            let detail = site.ask(Call::get(0, &path))?.answer;
            Ok(detail["first_expires_in_seconds"].is_number().then_some(()))
        })?;
    }
    Ok(())
}

/// Drops the record that a release has restored without pausing, because that default was corrected.
fn correct_restore_activity(transcript: &mut Transcript) {
    for step in &mut transcript.before_start {
        if step.answer["activity"]["paused"] == false {
            remove(&mut step.answer["activity"], &["paused", "resume"]);
        }
    }
}

/// Corrects the derived fields that 0.5.0 has changed, if `program` is that version or a later one. A subscription whose
/// queue denies the topic is `blocked`, and the seal status has no `awaits_upgrade`.
fn correct_derived_fields(program: &Program, transcript: &mut Transcript) -> Result<()> {
    if Version::of(program)?.feature_level < 27 {
        return Ok(());
    }

    transcript.forget(&["awaits_upgrade"]);
    for step in &mut transcript.after_start {
        for subscription in list_mut(&mut step.answer, "subscriptions") {
            if subscription["queue"] == "guarded" && subscription["state"] == "ok" {
                subscription["state"] = "blocked".into();
            }
        }
    }
    Ok(())
}

/// Runs a dispatcher until no row is pending.
pub(super) fn empty_outbox(site: &Site) -> Result<()> {
    let key = serde_json::from_slice(&fs::read(site.home().join(OUTBOX_KEY_FILE))?)?;
    let dispatcher = site.spawn_verb(&key, &format!("outbox run {OUTBOX}"))?;
    let status = Call::verb(None, &format!("outbox status {OUTBOX} --json"));
    let is_empty = || Ok((site.ask(status.clone())?.answer["pending"] == 0).then_some(()));
    wait_for("the outbox to be empty", LIMIT, is_empty).with_context(|| site.log())?;
    dispatcher.stop()
}

/// Corrects a known bug in a cluster transcript: `verify --deep` of 0.1.0 counted only a node's snapshot. The correct
/// counts come from the single server's transcript of the same calls.
fn correct_node_counts(fixture: &Path, cluster: &mut Transcript) -> Result<()> {
    let folder = Scratch::new("single")?;
    unpack(&Store::Killed.archive(fixture), folder.path())?;
    let single = Transcript::read(folder.path())?.before_start;

    let right = single
        .iter()
        .find_map(|step| step.answer.get("state"))
        .context("no counts")?;

    let wrong = cluster
        .before_start
        .iter_mut()
        .filter_map(|step| step.answer.get_mut("state"));
    wrong.for_each(|state| state.clone_from(right));
    Ok(())
}

/// Corrects a known bug in a transcript of 0.4.0: it did not count the live messages that wait behind a replay.
fn correct_message_counts(program: &Program, fixture: &Path, transcript: &mut Transcript) -> Result<()> {
    let release = Version::read(fixture)?;
    if release.number != "0.4.0" || Version::of(program)?.number == release.number {
        return Ok(());
    }

    let withheld = withheld_by_account(&transcript.after_start);
    let all: u64 = withheld.values().sum();
    for step in &mut transcript.before_start {
        for pointer in ["/messages", "/state/messages", "/backups/0/state/messages"] {
            add_to_count(&mut step.answer, pointer, all);
        }
    }

    let of_account = |account: &Value| withheld.get(account["name"].as_str()?).copied();
    let steps = transcript.after_start.iter();
    let placed: Vec<Value> = steps
        .flat_map(|step| list(&step.answer, "accounts"))
        .cloned()
        .collect();

    for step in &mut transcript.after_start {
        for (field, pointer) in [("tenants", "/usage/messages"), ("accounts", "/messages")] {
            for account in list_mut(&mut step.answer, field) {
                let added = of_account(account).unwrap_or_default();
                add_to_count(account, pointer, added);
            }
        }
        for partition in list_mut(&mut step.answer, "partitions") {
            let accounts = placed
                .iter()
                .filter(|account| account["partition"] == partition["partition"]);
            let added: u64 = accounts.filter_map(of_account).sum();
            add_to_count(partition, "/messages", added);
        }
    }
    Ok(())
}

/// Counts the live messages behind the replays of the archives that `steps` read, by the name of the account.
fn withheld_by_account(steps: &[Step]) -> BTreeMap<String, u64> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for step in steps {
        if let Call::Control { path, .. } = &step.call
            && let Some(rest) = path.strip_prefix("/api/v1/tenants/")
            && let Some((account, _)) = rest.split_once('/')
        {
            let replays = list(&step.answer, "replays").iter();
            let withheld: u64 = replays.filter_map(|replay| replay["withheld"].as_u64()).sum();
            *counts.entry(account.to_owned()).or_default() += withheld;
        }
    }
    counts
}

fn list_mut<'a>(document: &'a mut Value, field: &str) -> &'a mut [Value] {
    let elements = document.get_mut(field).and_then(Value::as_array_mut);
    elements.map(Vec::as_mut_slice).unwrap_or_default()
}

fn add_to_count(answer: &mut Value, pointer: &str, added: u64) {
    if let Some(count) = answer.pointer_mut(pointer) {
        *count = count.as_u64().map(|count| count + added).into();
    }
}

/// Opens a fixture's store with `program`, and fails unless every response matches the release's recorded response.
///
/// `alter` may change the unpacked files first.
pub fn check_store(
    program: &Program,
    fixture: &Path,
    store: Store,
    alter: impl FnOnce(&Path) -> Result<()>,
) -> Result<()> {
    check_store_with(program, fixture, store, SealKey::AsRecorded, alter)
}

/// Checks a store like [`check_store`], with a choice of the seal key.
pub fn check_store_with(
    program: &Program,
    fixture: &Path,
    store: Store,
    seal_key: SealKey,
    alter: impl FnOnce(&Path) -> Result<()>,
) -> Result<()> {
    let check = || {
        let (mut site, mut transcript) = unpack_store(program, fixture, store, alter)?;
        seal_key.start(&mut site, store, &mut transcript)?;
        store.resume(&site)?;
        replay(&site, &transcript.after_start)
    };
    check().with_context(|| format!("{} does not open whole", store.archive(fixture).display()))
}

/// Unpacks a store into a new site, and replays the verbs that precede the start of its servers.
pub(super) fn unpack_store(
    program: &Program,
    fixture: &Path,
    store: Store,
    alter: impl FnOnce(&Path) -> Result<()>,
) -> Result<(Site, Transcript)> {
    let mut site = Site::new(program)?;
    unpack(&store.archive(fixture), site.home())?;
    alter(site.home())?;

    let mut transcript = Transcript::read(site.home())?;
    if store == Store::Cluster {
        correct_node_counts(fixture, &mut transcript)?;
    }
    correct_message_counts(program, fixture, &mut transcript)?;
    correct_derived_fields(program, &mut transcript)?;
    correct_restore_activity(&mut transcript);

    store.prepare(&mut site)?;
    replay(&site, &transcript.before_start)?;
    Ok((site, transcript))
}
