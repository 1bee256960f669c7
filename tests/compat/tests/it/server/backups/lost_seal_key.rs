//! The bodies in a backup need its backup key, and not the seal key, which may be lost with the machine.

use std::fs;

use anyhow::{Result, ensure};
use harness::{Launch, SEAL_KEY, Scratch, Server, Shell, eventually, repository};

use crate::fixtures::backups::Operator;
use crate::fixtures::stored_text::count;

const BODY: &str = "the-body-of-an-order";
const BACKUP_KEY: &str = "a backup key of the tests with more than 32 bytes";
const NEW_SEAL_KEY: &str = "the seal key of the new machine";
const EXPORT: &str = "export orders --tenant shop --from-backup backups --to -";

/// Starts a server with an account, an access key and a message.
fn filled(launch: Launch) -> Result<(Server, Operator)> {
    let server = Server::start(launch)?;
    let operator = Operator::of(&server)?;
    server.admin().create_account("shop", "111122223333")?;
    operator.run(&format!("send orders --create --tenant shop --body {BODY}"))?;
    ensure!(count(&server.data_dir(), BODY)? == 0);
    Ok((server, operator))
}

/// Restores the newest backup, starts a server on the result, and checks that a new access key receives the message.
fn restored(operator: &Operator, launch: Launch) -> Result<Server> {
    let mut server = Server::start_prepared(launch, |new| {
        operator
            .exits(0, &format!("restore backups --data-dir {}", new.display()))
            .map(drop)
    })?;
    server.wait_until_ready()?;

    let key = server.admin().create_key("shop", serde_json::json!({}))?;
    ensure!(server.sqs().signing(key).receive("orders", 0)?[0]["Body"] == BODY);
    Ok(server)
}

fn data_keys(server: &Server) -> Result<serde_json::Value> {
    Ok(Shell::operator(server).json("seal status")?["data_keys"].take())
}

/// Copies a directory of backups that an earlier version wrote without a backup key.
fn add_earlier_backups(operator: &Operator) -> Result<()> {
    let backups = operator.home.path().join("backups");
    fs::create_dir(&backups)?;
    for file in fs::read_dir(repository().join("crates/storage/backup/tests/fixtures/backup-1"))? {
        let file = file?;
        fs::copy(file.path(), backups.join(file.file_name()))?;
    }
    Ok(())
}

/// Takes a backup into the directory `backups`, and returns the command that exports the queue from that backup.
fn back_up(operator: &Operator, options: &str) -> Result<String> {
    let created = operator.run(&format!("backup create --to backups{options}"))?;
    let id = created["backup"]["id"].as_str().unwrap_or_default();
    Ok(format!("{EXPORT} --backup {id}"))
}

#[test]
fn only_the_first_backup_in_a_directory_needs_a_key_or_the_flag() -> Result<()> {
    let (_server, operator) = filled(Launch::managed())?;
    let (_, error) = operator.exits(2, "backup create --to backups")?;
    ensure!(
        error.contains("--key file:") && error.contains("--unencrypted"),
        "{error}"
    );
    ensure!(!operator.home.path().join("backups").exists());

    back_up(&operator, " --unencrypted")?;
    let export = back_up(&operator, "")?;
    ensure!(operator.exits(0, &export)?.0.contains(BODY));
    Ok(())
}

#[test]
fn a_backup_and_its_key_restore_the_bodies_under_a_new_seal_key_or_none() -> Result<()> {
    let (server, mut operator) = filled(Launch::managed())?;
    operator.shell = operator.shell.variable("HOLDFAST_BACKUP_KEY", BACKUP_KEY);
    let export = back_up(&operator, "")?;
    drop(server);
    ensure!(count(&operator.home.path().join("backups"), BODY)? == 0);
    ensure!(operator.exits(0, &export)?.0.contains(BODY));

    restored(&operator, Launch::managed().without_seal_key())?;

    // The server seals the restored data key, and adds one that was never stored plain.
    let new_machine = Launch::managed().variable("HOLDFAST_SEAL_KEY", NEW_SEAL_KEY);
    let server = restored(&operator, new_machine.clone())?;
    eventually(|| {
        let keys = data_keys(&server)?;
        ensure!(keys["plain"] == 0 && keys["current"] == 2, "{keys}");
        Ok(())
    })?;

    // A restore that has the new seal key never stores the data key plain, even if other settings are incomplete.
    operator.shell = operator.shell.variable("HOLDFAST_CLUSTER_SECRET", BACKUP_KEY);
    operator.shell = operator.shell.variable("HOLDFAST_SEAL_KEY", NEW_SEAL_KEY);
    let keys = data_keys(&restored(&operator, new_machine.unencrypted())?)?;
    ensure!(keys["plain"] == 0 && keys["current"] == 1, "{keys}");
    Ok(())
}

#[test]
fn a_server_that_has_lost_its_seal_key_takes_no_backup_that_would_displace_the_good_ones() -> Result<()> {
    let (mut server, mut operator) = filled(Launch::managed())?;
    let export = back_up(&operator, " --unencrypted")?;

    server.stop()?;
    server.set_variable("HOLDFAST_SEAL_KEY", NEW_SEAL_KEY);
    server.restart_unready()?;
    server.wait_until_recovered()?;
    operator.shell = Shell::operator(&server);

    let (_, error) = eventually(|| operator.exits(5, "backup create --to backups --keep 0s"))?;
    ensure!(error.contains("lacks the seal key"), "{error}");
    ensure!(operator.exits(0, &export)?.0.contains(BODY));
    Ok(())
}

#[test]
fn an_account_is_restored_into_a_server_with_another_seal_key_or_none() -> Result<()> {
    let (_server, operator) = filled(Launch::managed())?;
    back_up(&operator, " --unencrypted")?;
    let backups = operator.home.path().join("backups");

    let other_key = Launch::managed().variable("HOLDFAST_SEAL_KEY", NEW_SEAL_KEY);
    for launch in [other_key, Launch::managed().with_keyless_store()] {
        let target = Server::start(launch)?;
        let shell = Shell::operator(&target);
        shell.done(&format!("restore {} --account shop", backups.display()))?;
        ensure!(shell.done("receive orders --tenant shop")?.contains(BODY));
    }
    Ok(())
}

#[test]
fn an_earlier_directory_needs_no_key_if_the_server_did_not_encrypt_before_the_upgrade() -> Result<()> {
    let (_server, operator) = filled(Launch::managed())?;
    add_earlier_backups(&operator)?;
    let export = back_up(&operator, "")?;
    ensure!(operator.exits(0, &export)?.0.contains(BODY));
    Ok(())
}

#[test]
fn an_earlier_directory_keeps_its_bodies_under_the_seal_key_if_the_server_encrypted_before_the_upgrade()
-> Result<()> {
    let home = Scratch::new("faults")?;
    let faults = home.path().join("faults");
    fs::write(&faults, "feature_level = 26")?;
    let launch = Launch::managed()
        .argument("--dev")
        .variable("HOLDFAST_FAULTS", &faults.display().to_string())
        .variable("HOLDFAST_SEAL_KEY", SEAL_KEY)
        .variable("HOLDFAST_ENCRYPTION", "seal");
    let (mut server, _) = filled(launch)?;

    server.stop()?;
    server.set_launch(Launch::managed());
    server.restart()?;
    Shell::operator(&server).done("seal rotate")?;

    let mut earlier = Operator::of(&server)?;
    add_earlier_backups(&earlier)?;
    let export = back_up(&earlier, " --unencrypted")?;
    let (_, error) = earlier.exits(6, &export)?;
    ensure!(error.contains("HOLDFAST_SEAL_KEY"), "{error}");
    earlier.shell = earlier.shell.variable("HOLDFAST_SEAL_KEY", SEAL_KEY);
    ensure!(earlier.exits(0, &export)?.0.contains(BODY));

    let new = Operator::of(&server)?;
    back_up(&new, " --unencrypted")?;
    let export = back_up(&new, "")?;
    ensure!(new.exits(0, &export)?.0.contains(BODY));
    Ok(())
}
