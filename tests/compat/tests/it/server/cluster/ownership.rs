//! Root runs commands on the directories of a server that has its own user, and the server still starts.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use harness::cluster::{QUEUE, drain, own_addresses};
use harness::{Launch, Scratch, Server, Shell, skip};
use rustix::process::geteuid;
use serde_json::json;

use crate::fixtures::backups::{back_up, restore};

const SERVICE_USER: u32 = 65_534;
const SERVICE_GROUP: u32 = 65_533;
const BODY: &str = "the only message";

/// Runs a test if this process can start servers as another user.
fn as_root(test: impl FnOnce() -> Result<()>) -> Result<()> {
    if cfg!(target_os = "linux") && geteuid().is_root() {
        test()
    } else {
        skip("needs root on Linux")
    }
}

/// Returns the settings of a server that runs as root. The data is in memory, because the repository may be in a
/// directory that the service's user cannot enter.
fn root() -> Launch {
    Launch::dev()
        .in_memory()
        .variable("HOLDFAST_SEGMENT_BYTES", "1MiB")
}

/// Returns the settings of a server that runs as the service's user.
fn service() -> Launch {
    let user = format!("--reuid={SERVICE_USER}");
    let group = format!("--regid={SERVICE_GROUP}");
    root().through(&["setpriv", &user, &group, "--clear-groups"])
}

fn give_to_service(directory: &Path) -> Result<()> {
    fs::create_dir_all(directory)?;
    Ok(chown(directory, Some(SERVICE_USER), Some(SERVICE_GROUP))?)
}

fn start(launch: Launch, prepare: impl FnOnce(&Path) -> Result<()>) -> Result<Server> {
    let mut server = Server::start_prepared(launch, prepare)?;
    server.wait_until_ready().with_context(|| server.log_tail())?;
    Ok(server)
}

/// Starts a server on a directory of the service, and sends one message.
fn start_with_message(launch: Launch) -> Result<Server> {
    let server = start(launch, give_to_service)?;
    let mut sqs = server.sqs();
    sqs.create_queue(QUEUE, json!({}))?;
    sqs.call("SendMessage", json!({ "QueueUrl": QUEUE, "MessageBody": BODY }))?;
    Ok(server)
}

fn stopped_service() -> Result<Server> {
    let mut server = start_with_message(service())?;
    ensure!(server.stop()?.success());
    Ok(server)
}

/// Runs a command line that ends with a directory, checks the exit code, and returns the output.
fn run(line: &str, directory: &Path, code: i32) -> Result<String> {
    let directory = directory.display().to_string();
    let mut arguments: Vec<&str> = line.split_whitespace().collect();
    arguments.push(&directory);
    Shell::at("").exits(&arguments, code)
}

fn init(address: &str, directory: &Path, code: i32) -> Result<String> {
    let line = format!("cluster init --advertise {address} --data-dir");
    run(&line, directory, code)
}

/// Checks that everything below `directory` belongs to the service.
fn check_owners(directory: &Path) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        let metadata = entry.metadata()?;

        let owner = (metadata.uid(), metadata.gid());
        ensure!(
            owner == (SERVICE_USER, SERVICE_GROUP),
            "{}: {owner:?}",
            path.display()
        );
        if metadata.is_dir() {
            check_owners(&path)?;
        }
    }
    Ok(())
}

fn check_has_message(server: &Server) -> Result<()> {
    let bodies = drain(&mut server.sqs())?;
    ensure!(bodies == [BODY], "{bodies:?}");
    Ok(())
}

#[test]
fn the_service_starts_after_root_has_run_init_and_join() -> Result<()> {
    as_root(|| {
        let [first, second, _] = own_addresses();
        let mut server = stopped_service()?;

        let output = init(&first, &server.data_dir(), 0)?;
        ensure!(!output.contains("belongs to root"), "{output}");
        check_owners(&server.data_dir())?;
        server.restart()?;

        let url = server.control_url();
        let token = Shell::at("").done(&["cluster", "token", &url])?;
        let join = format!("cluster join {url} --token {token} --advertise {second} --data-dir");
        let _joined = start(service(), |directory| {
            give_to_service(directory.parent().context("no parent")?)?;
            run(&join, directory, 0)?;
            check_owners(directory)
        })?;

        check_has_message(&server)
    })
}

#[test]
fn the_service_starts_after_root_has_recovered_a_node_on_a_volume_of_its_group() -> Result<()> {
    as_root(|| {
        let [old, new, _] = own_addresses();
        let mut server = stopped_service()?;
        let directory = server.data_dir();
        chown(&directory, Some(0), None)?;
        fs::set_permissions(&directory, Permissions::from_mode(0o770))?;

        init(&old, &directory, 0)?;
        let recover = format!("cluster recover --yes --advertise {new} --data-dir");
        run(&recover, &directory, 0)?;
        check_owners(&directory)?;

        server.restart()?;
        check_has_message(&server)
    })
}

#[test]
fn the_service_starts_after_root_has_restored_below_its_directory() -> Result<()> {
    as_root(|| {
        let source = start_with_message(service())?;
        let backups = Scratch::new("backups")?;
        back_up(&source.control_url(), backups.path())?;

        let server = start(service(), |directory| {
            let home = directory.parent().context("no parent")?;
            give_to_service(home)?;

            let new = home.join("restored/today");
            restore(backups.path(), None, &new)?;
            check_owners(home)?;
            Ok(fs::rename(new, directory)?)
        })?;

        check_has_message(&server)
    })
}

#[test]
fn the_service_starts_after_root_has_verified_and_repaired() -> Result<()> {
    as_root(|| {
        let mut server = stopped_service()?;
        let directory = server.data_dir();
        fs::remove_file(directory.join("lock"))?;
        for entry in fs::read_dir(&directory)? {
            let path = entry?.path();
            let mut bytes = fs::read(&path)?;
            if let Some(at) = bytes
                .windows(BODY.len())
                .position(|window| window == BODY.as_bytes())
            {
                bytes[at] ^= 1;
                fs::write(path, bytes)?;
            }
        }

        run("verify --deep", &directory, 8)?;
        check_owners(&directory)?;

        let output = run("repair --yes", &directory, 3)?;
        ensure!(output.contains("damaged-"), "no originals were kept: {output}");
        check_owners(&directory)?;

        server.restart()
    })
}

#[test]
fn the_service_starts_after_a_command_of_root_has_failed() -> Result<()> {
    as_root(|| {
        let [address, ..] = own_addresses();

        let server = start(service(), |directory| {
            give_to_service(directory)?;
            init(&address, directory, 5)?;
            check_owners(directory)
        });
        server.map(drop)
    })
}

#[test]
fn the_service_starts_after_a_server_of_root_was_killed() -> Result<()> {
    as_root(|| {
        let mut server = start_with_message(root())?;
        server.kill()?;
        // A restart replaces this file, so check its owner first.
        let endpoints = fs::metadata(server.data_dir().join("endpoints.json"))?;
        ensure!(endpoints.uid() == SERVICE_USER);

        server.set_launch(service());
        server.restart()?;

        check_has_message(&server)?;
        ensure!(server.stop()?.success());
        check_owners(&server.data_dir())
    })
}

#[test]
fn root_does_not_follow_links_out_of_the_directory_of_the_service() -> Result<()> {
    as_root(|| {
        const TEXT: &str = "a file of root";
        let [address, ..] = own_addresses();
        let server = stopped_service()?;
        let directory = server.data_dir();
        let elsewhere = Scratch::new("elsewhere")?;
        let target = elsewhere.path().join("file");
        fs::write(&target, TEXT)?;

        let lock = directory.join("lock");
        fs::remove_file(&lock)?;
        symlink(&target, &lock)?;
        run("verify", &directory, 1)?;
        fs::remove_file(&lock)?;

        symlink(&target, directory.join("cluster.toml.partial"))?;
        init(&address, &directory, 0)?;

        ensure!(fs::metadata(&target)?.uid() == 0);
        ensure!(fs::read_to_string(&target)? == TEXT);
        check_owners(&directory)
    })
}

#[test]
fn a_command_warns_of_a_file_that_still_belongs_to_root() -> Result<()> {
    as_root(|| {
        let [address, ..] = own_addresses();
        let server = stopped_service()?;
        let lock = server.data_dir().join("lock");
        chown(&lock, Some(0), Some(0))?;

        let output = init(&address, &server.data_dir(), 0)?;

        let warning = format!("warning: {} belongs to root", lock.display());
        ensure!(output.contains(&warning), "{output}");
        Ok(())
    })
}

#[test]
fn a_backup_of_root_belongs_to_the_owner_of_its_directory() -> Result<()> {
    as_root(|| {
        let server = start_with_message(service())?;
        let backups = Scratch::new("backups")?;
        give_to_service(backups.path())?;

        back_up(&server.control_url(), &backups.path().join("prod"))?;

        check_owners(backups.path())
    })
}
