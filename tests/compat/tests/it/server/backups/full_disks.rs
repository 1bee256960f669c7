//! Backups on small disks: expired backups make space for the next one, and none takes the server's reserve.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, QUEUE, Trio, create_queue, drain, patiently};
use harness::{Launch, Scratch, Server, Shell, SmallDisk, TOKEN, eventually, list, wait_for};
use serde_json::{Value, json};

use crate::fixtures::backups::{Operator, restored};

const MEBIBYTE: u64 = 1 << 20;
/// Size of a server's disk. The default reserve is then 9.6 MiB.
const DATA_MEBIBYTES: u32 = 64;
/// Size of a disk for backups. Three backups of [`BATCH_MEBIBYTES`] fit, and a fourth does not.
const BACKUP_MEBIBYTES: u32 = 8;
const BATCH_MEBIBYTES: u64 = 2;
const MESSAGES_PER_MEBIBYTE: u64 = 4;
const SHARED_DISK_WARNING: &str = "is on the same file system as the server's data";

fn start(launch: Launch) -> Result<Server> {
    let server = Server::start(launch)?;
    server.sqs().create_queue(QUEUE, json!({}))?;
    Ok(server)
}

fn send(server: &Server, mebibytes: u64) -> Result<()> {
    let mut sqs = server.sqs();
    let body = "x".repeat((MEBIBYTE / MESSAGES_PER_MEBIBYTE) as usize);
    for _ in 0..mebibytes * MESSAGES_PER_MEBIBYTE {
        let input = json!({ "QueueUrl": QUEUE, "MessageBody": body });
        patiently(&mut sqs, "SendMessage", input)?;
    }
    Ok(())
}

fn replace_messages(server: &Server, mebibytes: u64) -> Result<()> {
    drain(&mut server.sqs())?;
    send(server, mebibytes)
}

fn free_bytes(directory: &Path) -> Result<u64> {
    let file_system = rustix::fs::statvfs(directory)?;
    Ok(file_system.f_bavail * file_system.f_frsize)
}

/// Writes a file into `directory` that leaves only this much of the disk free.
fn leave_free(directory: &Path, mebibytes: u64) -> Result<()> {
    let surplus = free_bytes(directory)?.checked_sub(mebibytes * MEBIBYTE);
    let surplus = surplus.context("the disk is fuller than that already")?;
    Ok(fs::write(directory.join("filler"), vec![7; surplus as usize])?)
}

/// Takes the last byte of the disk.
fn fill(directory: &Path) -> Result<()> {
    let mut filler = File::create(directory.join("filler"))?;
    let error = io::copy(&mut io::repeat(7), &mut filler).err();
    ensure!(error.is_some_and(|error| error.kind() == ErrorKind::StorageFull));
    Ok(())
}

fn file_names(directory: &Path) -> Result<BTreeSet<String>> {
    let name = |file: io::Result<fs::DirEntry>| Ok(file?.file_name().to_string_lossy().into_owned());
    fs::read_dir(directory)?.map(name).collect()
}

/// Waits until `--keep 0s` expires all backups so far.
fn wait_for_next_second() -> Result<()> {
    let second = || Ok::<_, anyhow::Error>(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs());
    let last = second()?;
    wait_for("the next second", LIMIT, || Ok((second()? > last).then_some(())))
}

/// A server with three backups on a small disk, which is mounted at `backups` in the operator's directory.
struct BackupDisk {
    /// The first field, so that the disk is unmounted before the operator's directory is removed.
    _disk: SmallDisk,
    server: Server,
    operator: Operator,
    ids: Vec<String>,
}

impl BackupDisk {
    fn with_three_backups() -> Result<Self> {
        let server = start(Launch::dev())?;
        let operator = Operator::of(&server)?;
        let disk = SmallDisk::mount(&operator.home.path().join("backups"), BACKUP_MEBIBYTES)?;

        let mut ids = Vec::new();
        for _ in 0..3 {
            replace_messages(&server, BATCH_MEBIBYTES)?;
            ids.push(operator.back_up()?);
        }
        wait_for_next_second()?;

        Ok(Self {
            _disk: disk,
            server,
            operator,
            ids,
        })
    }

    fn listed_ids(&self) -> Result<Vec<String>> {
        let listed = self.operator.run("backup list backups")?;
        let id = |backup: &Value| backup["id"].as_str().map(str::to_owned).context("no id");
        list(&listed["backups"]).iter().map(id).collect()
    }
}

#[test]
fn expired_backups_make_space_on_a_disk_without_a_free_byte() -> Result<()> {
    let site = BackupDisk::with_three_backups()?;
    let backups = site.operator.home.path().join("backups");
    replace_messages(&site.server, BATCH_MEBIBYTES)?;
    fill(&backups)?;
    let before = file_names(&backups)?;

    let create = "backup create --unencrypted --to backups --keep 0s";
    site.operator.exits(0, &format!("{create} --dry-run"))?;
    ensure!(file_names(&backups)? == before, "a dry run changed the directory");

    let created = site.operator.run(create)?;
    let deleted = list(&created["pruned"]["deleted"]);
    ensure!(deleted.len() == site.ids.len(), "{created}");
    ensure!(site.listed_ids()?.len() == 1);

    let copy = restored(&backups, None)?;
    let messages = drain(&mut copy.sqs())?.len() as u64;
    ensure!(messages == BATCH_MEBIBYTES * MESSAGES_PER_MEBIBYTE);
    Ok(())
}

#[test]
fn a_backup_that_still_does_not_fit_keeps_the_newest_and_names_the_remedy() -> Result<()> {
    let site = BackupDisk::with_three_backups()?;
    let backups = site.operator.home.path().join("backups");
    replace_messages(&site.server, BACKUP_MEBIBYTES.into())?;

    let (_, said) = site
        .operator
        .exits(1, "backup create --unencrypted --to backups --keep 0s")?;
    ensure!(said.contains("deleted 2 expired backups"), "{said}");
    ensure!(said.contains("holdfast backup delete"), "{said}");
    ensure!(site.listed_ids()? == site.ids[2..]);
    site.operator.exits(0, "verify backups")?;

    let names = file_names(&backups)?;
    ensure!(
        names.len() == 4,
        "expected a lock, manifest, state and pack: {names:?}"
    );
    Ok(())
}

#[test]
fn backups_that_have_not_expired_stay_on_a_full_disk_until_they_are_deleted() -> Result<()> {
    let site = BackupDisk::with_three_backups()?;
    replace_messages(&site.server, 1)?;
    fill(&site.operator.home.path().join("backups"))?;

    let create = "backup create --unencrypted --to backups --keep 7d";
    site.operator.exits(1, create)?;
    ensure!(site.listed_ids()? == site.ids);

    let delete = format!("backup delete backups {} --yes", site.ids[0]);
    site.operator.exits(0, &delete)?;
    site.operator.exits(0, create).map(drop)
}

/// Runs a command that writes to the disk of `node`, and must fail because of the reserve. Sends must go on.
fn check_stopped_by_reserve(operator: &Operator, line: &str, node: &Server) -> Result<()> {
    let (_, said) = operator.exits(1, line)?;
    ensure!(said.contains("store.reserve_bytes"), "{said}");

    let reserve_bytes = node.metric("holdfast_disk_reserve_bytes")?;
    ensure!(free_bytes(&node.data_dir())? > reserve_bytes);

    let input = json!({ "QueueUrl": QUEUE, "MessageBody": "after" });
    patiently(&mut node.sqs(), "SendMessage", input).map(drop)
}

/// Returns the command that takes a backup into the folder `backups` on the disk of `node`.
fn create_beside(node: &Server) -> String {
    format!(
        "backup create --unencrypted --to {}/backups",
        node.data_dir().display()
    )
}

#[test]
fn scheduled_backups_beside_the_data_warn_and_then_fail_before_they_take_the_reserve() -> Result<()> {
    let server = start(Launch::dev().small_disk(DATA_MEBIBYTES))?;
    let operator = Operator::of(&server)?;
    let create = format!("{} --keep 7d", create_beside(&server));

    send(&server, 4)?;
    let (_, said) = operator.exits(0, &create)?;
    ensure!(said.matches(SHARED_DISK_WARNING).count() == 1, "{said}");

    // Each round stores 4 MiB more, so the disk cannot hold them all.
    for _ in 0..DATA_MEBIBYTES / 4 {
        replace_messages(&server, 4)?;
        let (output, code) = operator.shell.run(&create)?;
        if code != 0 {
            ensure!(code == 1 && output.contains("store.reserve_bytes"), "{output}");
            break;
        }
    }

    let reserve_bytes = server.metric("holdfast_disk_reserve_bytes")?;
    ensure!(free_bytes(&server.data_dir())? > reserve_bytes);
    replace_messages(&server, 1)
}

#[test]
fn a_backup_or_an_export_that_grows_into_the_reserve_fails_and_leaves_no_file() -> Result<()> {
    let server = start(Launch::dev().small_disk(DATA_MEBIBYTES))?;
    let operator = Operator::of(&server)?;
    let data = server.data_dir();

    // The first 4 MiB fit above twice the reserve. All 16 MiB would fit only by taking a part of the reserve.
    send(&server, 16)?;
    leave_free(&data, 24)?;

    check_stopped_by_reserve(&operator, &create_beside(&server), &server)?;
    let left = file_names(&data.join("backups"))?;
    ensure!(left.iter().eq(["lock"]), "{left:?}");

    let export = format!("export {QUEUE} --to {}/backups/messages", data.display());
    check_stopped_by_reserve(&operator, &export, &server)?;
    ensure!(file_names(&data.join("backups"))? == left);
    Ok(())
}

#[test]
fn a_backup_with_the_role_backup_leaves_a_configured_reserve() -> Result<()> {
    let launch = Launch::dev()
        .small_disk(DATA_MEBIBYTES)
        .variable("HOLDFAST_ADMIN_TOKEN", TOKEN)
        .variable("HOLDFAST_RESERVE_BYTES", "24MiB");
    let server = start(launch)?;
    let token = server.admin().create_operator("cron", "backup", &[], false)?;
    let mut operator = Operator::of(&server)?;
    operator.shell = Shell::of(&server).token(&token);

    // The default reserve would let this backup pass.
    send(&server, 4)?;
    leave_free(&server.data_dir(), 30)?;
    check_stopped_by_reserve(&operator, &create_beside(&server), &server)
}

#[test]
fn a_backup_from_one_node_leaves_the_reserve_of_another() -> Result<()> {
    let trio = Trio::form_of(|_, launch| launch.small_disk(DATA_MEBIBYTES))?;
    create_queue(&trio)?;
    let source = &trio.nodes[0];
    let neighbour = &trio.nodes[1];
    let operator = Operator::of(source)?;

    send(source, 4)?;
    eventually(|| {
        let (_, said) = operator.exits(0, &create_beside(neighbour))?;
        ensure!(said.contains(SHARED_DISK_WARNING), "{said}");
        Ok(())
    })?;

    send(source, 4)?;
    leave_free(&neighbour.data_dir(), 16)?;
    check_stopped_by_reserve(&operator, &create_beside(neighbour), neighbour)
}

#[test]
fn another_file_system_of_the_same_size_is_usable_to_its_end() -> Result<()> {
    let server = start(Launch::dev().small_disk(DATA_MEBIBYTES))?;
    let operator = Operator::of(&server)?;
    let other = Scratch::new("backups")?;
    let _disk = SmallDisk::mount(other.path(), DATA_MEBIBYTES)?;

    send(&server, 4)?;
    leave_free(other.path(), 5)?;

    let (_, said) = operator.exits(
        0,
        &format!("backup create --unencrypted --to {}", other.path().display()),
    )?;
    ensure!(!said.contains("warning"), "{said}");
    Ok(())
}
