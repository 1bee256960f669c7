//! Creates a release's fixture: the release's binary writes each store and opens a copy, and the responses are
//! recorded.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::archive::{REDIS_FILE, S3_PREFIX, dump_bucket, dump_redis, pack, unpack};
use super::call::{Call, Step};
use super::content::{
    Abilities, Account, FIRST, create_account, fill, insert_outbox_rows, set_outbox_options,
};
use super::features::{encryption, histories, partitions, records, replays, upgraded};
use super::program::Program;
use super::settings::{self, Configuration, NEW_SEAL_KEY, Settings};
use super::site::{Site, TOKEN};
use super::store::{OUTBOX, OUTBOX_KEY_FILE, Store, check_store, empty_outbox};
use super::survey::{read_everything, receive_all, use_everything};
use super::transcript::{self, Transcript, forget, replay, take_steps};
use super::version::Version;
use crate::{Redis, Scratch, SeaweedFs};

/// The file with the key of the backup in S3.
const BACKUP_KEY_FILE: &str = "backup.key";

/// Writes a release's fixture into `folder`, from the release's binary. Existing content is replaced.
pub fn make_fixture(program: &Program, folder: &Path) -> Result<()> {
    let draft = Scratch::new("fixture")?;
    let version = Version::of(program)?;
    version.write(draft.path())?;
    let maker = Maker {
        program,
        abilities: Abilities::from_version(&version),
        folder: draft.path().to_owned(),
    };

    if maker.abilities.has_level_26 {
        let releases = folder.parent().context("the fixture's folder has no parent")?;
        let is_earlier = |release: &Version| release.feature_level < version.feature_level;
        maker.upgraded(&Version::latest_fixture(releases, is_earlier)?)?;
        maker.unsealed()?;
    }
    maker.single_server()?;
    maker.cluster()?;
    maker.client_files()?;
    if maker.abilities.has_level_11 {
        maker.redis()?;
    }
    if maker.abilities.has_level_15 {
        maker.partitions_backup(&version)?;
        maker.partitions()?;
    }
    if maker.abilities.has_level_23 {
        maker.histories()?;
    }

    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    version.write(folder)?;
    for store in Store::ALL.into_iter().filter(|store| store.is_in(&version)) {
        fs::copy(store.archive(draft.path()), store.archive(folder))?;
    }
    Ok(())
}

struct Maker<'a> {
    program: &'a Program,
    abilities: Abilities,
    folder: PathBuf,
}

/// The accounts of a filled server, and the responses that the server returned about them before it stopped.
struct FilledServer {
    accounts: [Account; 2],
    abilities: Abilities,
    inventory: Vec<Step>,
}

impl FilledServer {
    fn new(site: &mut Site, abilities: Abilities) -> Result<Self> {
        let accounts = fill(site, abilities).context("cannot fill the server")?;
        site.steps.clear();
        read_everything(site, &accounts, abilities)?;
        Ok(Self {
            accounts,
            abilities,
            inventory: take_steps(site),
        })
    }
}

impl Maker<'_> {
    /// Returns a site whose servers can be filled.
    fn new_site(&self) -> Result<Site> {
        let mut site = Site::new(self.program)?;
        if self.abilities.has_level_21 {
            let settings = Settings {
                sign_in: Some(site.closed_address()?),
                ..Settings::PLAIN
            };
            settings.write(site.home())?;
        }
        Ok(site)
    }

    fn single_server(&self) -> Result<()> {
        let mut site = self.new_site()?;
        site.serve("data")?;
        let filled = FilledServer::new(&mut site, self.abilities)?;
        site.verb(None, "backup create --unencrypted $CONTROL --to backup")?;
        if self.abilities.has_level_21 {
            self.s3_backup(&mut site, &filled)?;
        }

        site.kill();
        self.keep_filled(Store::Killed, &site, &["data"], &filled)?;
        self.keep_filled(Store::Backup, &site, &["backup"], &filled)?;

        site.serve("data")?;
        site.stop()?;
        self.keep_filled(Store::Stopped, &site, &["data"], &filled)?;

        site.serve("data")?;
        self.definitions(&site)?;
        self.messages(&site)
    }

    fn unsealed(&self) -> Result<()> {
        let abilities = Abilities {
            has_sealing: false,
            ..self.abilities
        };

        let mut site = Site::new(self.program)?;
        Configuration::empty().write(site.home())?;
        site.serve("data")?;
        let filled = FilledServer::new(&mut site, abilities)?;
        site.kill();
        self.keep_filled(Store::Unsealed, &site, &["data"], &filled)
    }

    /// Upgrades the data directory in the fixture of an earlier release.
    fn upgraded(&self, earlier: &Path) -> Result<()> {
        let mut site = Site::new(self.program)?;
        unpack(&Store::Killed.archive(earlier), site.home())?;
        let steps = Transcript::read(site.home())?.after_start;
        let account = upgraded::add(&mut site)?;

        let verbs = ["verify data --deep --json".to_owned()];
        self.keep(Store::Upgraded, &site, &["data"], &verbs, |site| {
            upgraded::exercise(site, &account, steps)
        })
    }

    fn s3_backup(&self, writer: &mut Site, filled: &FilledServer) -> Result<()> {
        fs::write(
            writer.home().join(BACKUP_KEY_FILE),
            "backup key of the release fixtures, no secret",
        )?;

        let bucket = format!("s3://backups/{S3_PREFIX} --key file:{BACKUP_KEY_FILE}");
        writer.s3 = Some(SeaweedFs::start(&[])?);
        writer.verb(None, &format!("backup create $CONTROL --to {bucket}"))?;
        dump_bucket(&writer.s3.take().context("the site has no S3")?, writer.home())?;

        let entries = [S3_PREFIX, BACKUP_KEY_FILE];
        self.keep(Store::S3Backup, writer, &entries, &restoring(&bucket), |site| {
            self.survey(site, filled)
        })
    }

    fn histories(&self) -> Result<()> {
        let mut site = Site::new(self.program)?;
        histories::add(&mut site)?;
        let verbs = restoring(histories::FOLDER);
        self.keep(
            Store::HistoriesBackup,
            &site,
            &[histories::FOLDER],
            &verbs,
            histories::exercise,
        )
    }

    fn cluster(&self) -> Result<()> {
        let mut site = self.new_site()?;
        site.serve_cluster()?;
        let filled = FilledServer::new(&mut site, self.abilities)?;
        site.kill();
        self.keep_filled(Store::Cluster, &site, &["node0", "node1", "node2"], &filled)
    }

    fn redis(&self) -> Result<()> {
        let mut site = self.new_site()?;
        site.serve_redis(Redis::start(&[])?)?;
        let filled = FilledServer::new(&mut site, self.abilities)?;
        let redis = site.kill().context("the instance had no Redis")?;
        dump_redis(&redis, site.home())?;
        self.keep_filled(Store::Redis, &site, &["data", REDIS_FILE], &filled)
    }

    /// Fills an instance over Redis, and moves its accounts to further partitions.
    fn spread(&self, abilities: Abilities) -> Result<(Site, FilledServer)> {
        let mut site = self.new_site()?;
        site.serve_redis(Redis::start(&[])?)?;
        let filled = FilledServer::new(&mut site, abilities)?;
        if abilities.has_level_21 {
            encryption::turn_off(&mut site, NEW_SEAL_KEY)?;
        }
        partitions::spread(&mut site, &filled.accounts)?;
        if abilities.has_level_26 {
            site.verb(None, &format!("partition move {} --to 2", replays::LATE.0))?;
        }
        Ok((site, filled))
    }

    fn partitions_backup(&self, version: &Version) -> Result<()> {
        let mut abilities = self.abilities;
        // 0.2.0 cannot restore several partitions into one while a workflow waits for its children, so there would be
        // no responses to record.
        abilities.has_gathering &= version.number != "0.2.0";
        let (mut site, mut filled) = self.spread(abilities)?;
        if abilities.has_level_23 {
            // A known difference: after a move and a restore, 0.3.0 can count a byte less for the same account.
            transcript::remove(&mut filled.inventory[0].answer, &["bytes"]);
        }

        site.verb(None, "backup create --unencrypted $CONTROL --to backup")?;
        site.kill();
        // Restored into one partition, the accounts must be as they were before they moved.
        self.keep_filled(Store::PartitionsBackup, &site, &["backup"], &filled)
    }

    fn partitions(&self) -> Result<()> {
        let (mut site, mut filled) = self.spread(self.abilities)?;
        partitions::place_accounts(&mut site)?;

        site.steps.clear();
        read_everything(&mut site, &filled.accounts, self.abilities)?;
        partitions::read(&mut site)?;
        filled.inventory = take_steps(&mut site);

        let redis = site.kill().context("the instance had no Redis")?;
        dump_redis(&redis, site.home())?;
        self.keep_filled(Store::Partitions, &site, &["data", REDIS_FILE], &filled)
    }

    fn keep_filled(
        &self,
        store: Store,
        writer: &Site,
        entries: &[&str],
        filled: &FilledServer,
    ) -> Result<()> {
        let verbs = if matches!(store, Store::Backup | Store::PartitionsBackup) {
            restoring("backup")
        } else if entries.contains(&REDIS_FILE) {
            Vec::new()
        } else {
            entries
                .iter()
                .map(|entry| format!("verify {entry} --deep --json"))
                .collect()
        };
        self.keep(store, writer, entries, &verbs, |site| self.survey(site, filled))
    }

    /// Reads and exercises all the data in an opened store.
    fn survey(&self, site: &mut Site, filled: &FilledServer) -> Result<()> {
        site.get("/api/v1/audit")?;
        if self.abilities.has_level_21 {
            records::read(site, &filled.accounts)?;
        }
        replay(site, &filled.inventory).context("the release does not find what it wrote")?;
        site.steps.extend(filled.inventory.iter().cloned());
        use_everything(site, &filled.accounts, filled.abilities)
    }

    fn definitions(&self, writer: &Site) -> Result<()> {
        let (status, text) = writer.exchange(&Call::verb(None, "definitions export"))?;
        // An export lacks the pauses and the signed webhooks, for which it exits with 3.
        ensure!([0, 3].contains(&status), "cannot export the definitions: {text}");
        fs::write(writer.home().join("definitions.json"), &text)?;
        self.keep(Store::Definitions, writer, &["definitions.json"], &[], |site| {
            site.verb(None, "definitions import definitions.json --json")?;
            forget(site, &["differences"]);
            let imported = site.get("/api/v1/definitions")?;
            let exported: serde_json::Value = serde_json::from_str(&text)?;
            ensure!(
                imported["queues"] == exported["queues"],
                "the release does not import what it exported"
            );
            Ok(())
        })
    }

    fn messages(&self, writer: &Site) -> Result<()> {
        const QUEUES: [&str; 2] = ["orders", "events.fifo"];
        let account = FIRST.1;
        let files = QUEUES.map(|queue| format!("{queue}.jsonl"));
        for (queue, file) in QUEUES.iter().zip(&files) {
            let step = writer.ask(Call::verb(
                None,
                &format!("export {queue} --to {file} --delete --tenant {account}"),
            ))?;
            // Exit code 3 means that delayed and in-flight messages were skipped.
            ensure!(
                [0, 3].contains(&step.status),
                "cannot export {queue}: {}",
                step.answer
            );
        }

        self.keep(
            Store::Messages,
            writer,
            &files.each_ref().map(String::as_str),
            &[],
            |site| {
                for (queue, file) in QUEUES.iter().zip(&files) {
                    site.verb(None, &format!("queue create {queue} --tenant {account} --json"))?;
                    site.verb(None, &format!("import {file} {queue} --tenant {account} --json"))?;
                    let lines = fs::read_to_string(site.home().join(file))?.lines().count();
                    ensure!(
                        lines > 0 && receive_all(site, account, queue)? == lines,
                        "{file} was not imported whole"
                    );
                    forget(site, &["MessageDeduplicationId", "MessageId", "SentTimestamp"]);
                }
                Ok(())
            },
        )
    }

    /// Creates the client-side stores: the contexts file and an outbox table.
    fn client_files(&self) -> Result<()> {
        let mut site = Site::new(self.program)?;
        site.serve("data")?;
        let account = create_account(&mut site, FIRST)?;
        account.create_queue(&mut site, "exports", json!({}))?;

        let id = &account.key.access_key_id;
        let secret = &account.key.secret_access_key;
        // No request goes to these endpoints, because the transcript replaces the endpoints first.
        let add = "context add --endpoint http://127.0.0.1:4100";
        site.verb(None, &format!("{add} operator --admin-token {TOKEN}"))?;
        site.verb(
            None,
            &format!("{add} shop --region us-east-1 --access-key-id {id} --secret-access-key {secret} --use"),
        )?;

        if self.abilities.has_level_11 {
            fs::write(
                site.home().join(OUTBOX_KEY_FILE),
                serde_json::to_vec(&account.key)?,
            )?;
            site.verb(None, &format!("outbox init {OUTBOX}"))?;
            insert_outbox_rows(&site, &["published", "refused for its spaces"])?;
            empty_outbox(&site)?;
            insert_outbox_rows(&site, &["pending-1", "pending-2"])?;
        }

        if self.abilities.has_level_15 {
            let key = "--access-key-id temporary --secret-access-key secret --session-token token";
            site.verb(
                None,
                &format!("{add} mapped --control-endpoint http://127.0.0.1:4101 {key}"),
            )?;
            set_outbox_options(&site, "pending-2")?;
        }

        site.stop()?;
        self.keep(
            Store::Contexts,
            &site,
            &["config", "data"],
            &["context list --json".to_owned()],
            |site| {
                for (name, verb) in [("shop", "queue list"), ("operator", "tenant list")] {
                    site.verb(None, &format!("context add {name} --endpoint $CONTROL --json"))?;
                    site.verb(None, &format!("{verb} --context {name} --json"))?;
                }
                Ok(())
            },
        )?;

        if self.abilities.has_level_11 {
            self.outbox(&site)?;
        }
        Ok(())
    }

    fn outbox(&self, writer: &Site) -> Result<()> {
        let status = format!("outbox status {OUTBOX} --json");
        self.keep(
            Store::Outbox,
            writer,
            &["outbox.db", OUTBOX_KEY_FILE, "data"],
            std::slice::from_ref(&status),
            |site| {
                site.verb(None, &status)?;
                for id in ["published", "pending-1", "pending-2"] {
                    site.get(&format!(
                        "/api/v1/tenants/{}/jobs/exports/{id}?payload=true",
                        FIRST.0
                    ))?;
                    forget(site, &["at", "created"]);
                }
                Ok(())
            },
        )
    }

    /// Archives `entries` of the writer's directory together with a transcript. The transcript records `verbs`, then
    /// the calls of `ask`, on an unpacked copy.
    fn keep(
        &self,
        store: Store,
        writer: &Site,
        entries: &[&str],
        verbs: &[String],
        ask: impl FnOnce(&mut Site) -> Result<()>,
    ) -> Result<()> {
        let archive = store.archive(&self.folder);
        let mut entries = entries.to_vec();
        entries.extend(
            settings::FILES
                .into_iter()
                .filter(|file| writer.home().join(file).exists()),
        );
        pack(writer.home(), &entries, &archive)?;

        let record = || -> Result<Transcript> {
            let mut site = Site::new(self.program)?;
            unpack(&archive, site.home())?;

            store.prepare(&mut site)?;
            for line in verbs {
                site.verb(None, line)?;
                // The wording of warnings may change between versions.
                forget(&mut site, &["warnings"]);
            }

            let before_start = take_steps(&mut site);
            store.start(&mut site)?;
            store.resume(&site)?;
            ask(&mut site)?;
            Ok(Transcript {
                before_start,
                after_start: take_steps(&mut site),
            })
        };

        record()
            .with_context(|| format!("cannot record {store:?}"))?
            .write(writer.home())?;

        entries.push(transcript::FILE);
        for entry in &entries {
            refuse_local_paths(&writer.home().join(entry), writer.home())?;
        }
        pack(writer.home(), &entries, &archive)?;

        // Replay the transcript now, to catch nondeterministic responses that would fail the test later.
        check_store(self.program, &self.folder, store, |_| Ok(()))?;
        eprintln!("    {store:?}: {} bytes", fs::metadata(&archive)?.len());
        Ok(())
    }
}

/// Returns the verbs that check the backups at a location, and restore the newest into `data`.
fn restoring(location: &str) -> Vec<String> {
    vec![
        format!("verify {location} --deep --json"),
        format!("backup list {location} --json"),
        format!("restore {location} --data-dir data --json"),
    ]
}

/// Fails if a file contains the path of this machine's scratch folder.
fn refuse_local_paths(path: &Path, home: &Path) -> Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| refuse_local_paths(&entry?.path(), home));
    }
    let local = home.parent().unwrap_or(home).to_string_lossy();
    let has_it = String::from_utf8_lossy(&fs::read(path)?).contains(&*local);
    ensure!(!has_it, "{} contains the path {local}", path.display());
    Ok(())
}
