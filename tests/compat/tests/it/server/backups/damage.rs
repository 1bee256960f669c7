//! One damaged or old pack does not spoil the other queues, the next backup, or a copy of the directory.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Launch, Redis, Server, eventually, wait_for};
use serde_json::{Value, json};

use crate::fixtures::backups::{Operator, packs};

const SEAL_KEY: &str = "4f1c9a7e0b3d5f8261a4c7e90d2b5f8316a9c4e70b2d5f8a3c6e9104b7d2f5a8";
const BANK: &str = "444455556666";

fn directory(operator: &Operator) -> PathBuf {
    operator.home.path().join("backups")
}

fn send(server: &Server, queue: &str, count: usize) -> Result<()> {
    let mut sqs = server.sqs();
    sqs.create_queue(queue, json!({}))?;
    for number in 0..count {
        let input = json!({ "QueueUrl": queue, "MessageBody": format!("{queue} body {number}.") });
        sqs.call("SendMessage", input)?;
    }
    Ok(())
}

fn position(file: &Path, text: &str) -> Result<Option<usize>> {
    Ok(fs::read(file)?
        .windows(text.len())
        .position(|found| found == text.as_bytes()))
}

/// Runs a restore whose result must be incomplete, and returns its document.
fn restore_in_part(operator: &Operator, line: &str) -> Result<Value> {
    let (printed, _) = operator.exits(3, &format!("{line} --json"))?;
    Ok(serde_json::from_str(&printed)?)
}

/// Returns the dropped messages of a restore as `QUEUE COUNT`.
fn dropped(restored: &Value) -> Vec<String> {
    let queues = restored["dropped"].as_array().into_iter().flatten();
    let line = |lost: &Value| {
        format!(
            "{} {}",
            lost["queue"].as_str().unwrap_or_default(),
            lost["messages"]
        )
    };
    queues.map(line).collect()
}

/// Harms the pack of five dead letters, of which so many are then lost, beside three orders in another pack.
fn check_damage(harm: impl FnOnce(&Path) -> Result<()>, lost: usize) -> Result<()> {
    let server = Server::dev()?;
    let operator = Operator::of(&server)?;
    for (queue, count) in [("failed", 5), ("orders", 3)] {
        send(&server, queue, count)?;
        operator.back_up()?;
    }
    let pack = packs(&directory(&operator))?.remove(0);
    harm(&pack)?;
    let name = pack.file_name().context("no name")?.to_string_lossy();

    let (_, said) = operator.exits(8, "restore backups --data-dir new")?;
    ensure!(said.contains(&*name) && said.contains("--drop-damaged"), "{said}");
    let (printed, _) = operator.exits(8, "verify backups --deep")?;
    ensure!(printed.contains(&format!("failed: {lost} message")), "{printed}");
    let (_, said) = operator.exits(0, "restore backups --data-dir new --drop-damaged --dry-run")?;
    ensure!(said.contains(&format!("failed: {lost} message")), "{said}");
    ensure!(!operator.home.path().join("new").exists());
    let mut restored = Server::start_prepared(Launch::dev(), |new| {
        let document = restore_in_part(&operator, "restore backups --data-dir new --drop-damaged")?;
        ensure!(dropped(&document) == [format!("failed {lost}")], "{document}");
        operator.exits(0, "verify new --deep")?;
        Ok(fs::rename(operator.home.path().join("new"), new)?)
    })?;
    restored.wait_until_ready()?;
    let mut sqs = restored.sqs();
    ensure!([sqs.receive("failed", 60)?.len(), sqs.receive("orders", 60)?.len()] == [5 - lost, 3]);

    let export = |code, arguments: &str| {
        let exported = operator.exits(code, &format!("export {arguments} --from-backup backups --to -"));
        exported.map(|(lines, _)| lines.lines().count())
    };
    ensure!([export(0, "orders")?, export(8, "failed")?] == [3, 0]);
    ensure!(export(3, "failed --drop-damaged")? == 5 - lost);

    let (_, said) = operator.exits(0, "backup create --unencrypted --to backups")?;
    ensure!(said.contains("warning") && said.contains(&*name), "{said}");
    let document = operator.run("restore backups --data-dir whole")?;
    ensure!(
        document["messages"] == 8 && dropped(&document).is_empty(),
        "{document}"
    );
    Ok(())
}

#[test]
fn a_flipped_bit_costs_one_message_and_the_next_backup_is_whole() -> Result<()> {
    let flip = |pack: &Path| {
        let mut bytes = fs::read(pack)?;
        bytes[position(pack, "failed body 2.")?.context("no body")?] ^= 1;
        Ok(fs::write(pack, bytes)?)
    };
    check_damage(flip, 1)
}

#[test]
fn an_expired_pack_costs_its_messages_and_the_next_backup_is_whole() -> Result<()> {
    check_damage(|pack| Ok(fs::remove_file(pack)?), 5)
}

#[test]
fn damage_in_one_account_of_encrypted_partitions_spares_the_other_and_ends_its_jobs() -> Result<()> {
    let redis = Redis::start(&[])?;
    let target = Redis::start(&[])?;
    let sealing = || {
        let launch = Launch::managed().variable("HOLDFAST_SEAL_KEY", SEAL_KEY);
        launch.variable("HOLDFAST_ENCRYPTION", "seal")
    };
    let server = Server::start(sealing().variable("HOLDFAST_REDIS_URL", &redis.url()))?;
    server.add_partitions(1)?;
    let mut operator = Operator::of(&server)?;
    operator.shell = operator.shell.variable("HOLDFAST_BACKUP_KEY", &"k".repeat(32));
    for (name, number) in [("shop", "111122223333"), ("bank", BANK)] {
        operator.run(&format!("tenant create {name} --account {number}"))?;
        eventually(|| operator.run(&format!("send q --create --body {name} --tenant {name}")))?;
    }
    operator.back_up()?;
    operator.run("jobs submit q/lost --kind export --tenant bank")?;
    let id = operator.back_up()?;
    drop((server, redis));
    fs::remove_file(packs(&directory(&operator))?.pop().context("no pack")?)?;

    let restore = format!("restore backups --redis {}", target.url());
    operator.exits(8, &restore)?;
    let document = restore_in_part(&operator, &format!("{restore} --drop-damaged"))?;
    let lost = json!([{ "account": BANK, "queue": "q", "messages": 1, "outputs": 0 }]);
    ensure!(
        document["dropped"] == lost && document["messages"] == 2,
        "{document}"
    );

    let other = Server::start(sealing())?;
    let at = format!("--endpoint {}", other.control_url());
    ensure!(operator.run(&format!("restore backups --account shop {at}"))?["messages"] == 1);
    operator.exits(8, &format!("restore backups --account bank {at}"))?;
    let document = restore_in_part(
        &operator,
        &format!("restore backups --account bank --drop-damaged {at}"),
    )?;
    ensure!(
        document["dropped"] == lost && document["messages"] == 1,
        "{document}"
    );
    let job = Operator::of(&other)?.run(&format!("jobs show q/lost --tenant {BANK}"))?;
    ensure!(job.to_string().contains("content_lost"), "{job}");

    // Without the state of a partition, the others are left. Without the first, nothing is.
    fs::remove_file(directory(&operator).join(format!("{id}.1.state")))?;
    let document = restore_in_part(&operator, "restore backups --data-dir new --drop-damaged")?;
    ensure!(
        document["missing_partitions"] == json!([1]) && document["queues"] == 1,
        "{document}"
    );
    fs::remove_file(directory(&operator).join(format!("{id}.state")))?;
    operator
        .exits(8, "restore backups --data-dir other --drop-damaged")
        .map(drop)
}

/// Takes backups with a short `--keep` until all of some packs are gone.
fn back_up_until_gone(operator: &Operator, keep: &str, old: &[PathBuf]) -> Result<()> {
    wait_for("old packs to be pruned", LIMIT, || {
        operator.run(&format!("backup create --unencrypted --to backups --keep {keep}"))?;
        Ok(old.iter().all(|pack| !pack.exists()).then_some(()))
    })
}

#[test]
fn pruning_removes_a_deleted_body_from_a_pack_that_is_still_mostly_needed() -> Result<()> {
    let server = Server::dev()?;
    let operator = Operator::of(&server)?;
    let mut sqs = server.sqs();
    send(&server, "orders", 11)?;
    operator.back_up()?;
    let message = sqs.receive("orders", 600)?.remove(0);
    sqs.call(
        "DeleteMessage",
        json!({ "QueueUrl": "orders", "ReceiptHandle": message["ReceiptHandle"] }),
    )?;
    let body = message["Body"].as_str().context("no body")?;
    let old = packs(&directory(&operator))?;
    ensure!(position(&old[0], body)?.is_some());
    back_up_until_gone(&operator, "1s", &old)?;
    for file in fs::read_dir(directory(&operator))? {
        let file = file?.path();
        ensure!(position(&file, body)?.is_none(), "{file:?}");
    }
    ensure!(operator.run("restore backups --data-dir new")?["messages"] == 10);
    Ok(())
}

#[test]
fn copies_of_a_pruned_directory_do_not_overwrite_each_other() -> Result<()> {
    let server = Server::dev()?;
    let operator = Operator::of(&server)?;
    let archive = operator.home.path().join("archive");
    let mut copied = Vec::new();
    fs::create_dir(&archive)?;
    for count in [5, 0, 7] {
        send(&server, "orders", count)?;
        back_up_until_gone(&operator, "0s", &copied)?;
        copied.extend(packs(&directory(&operator))?);
        for file in fs::read_dir(directory(&operator))? {
            let file = file?;
            fs::copy(file.path(), archive.join(file.file_name()))?;
        }
        let mut sqs = server.sqs();
        for message in sqs.receive("orders", 600)? {
            sqs.call(
                "DeleteMessage",
                json!({ "QueueUrl": "orders", "ReceiptHandle": message["ReceiptHandle"] }),
            )?;
        }
    }
    ensure!(packs(&archive)?.len() == 2, "{copied:?}");
    let (printed, _) = operator.exits(0, "verify archive --deep")?;
    ensure!(
        printed.contains("with 5 messages") && printed.contains("with 7 messages"),
        "{printed}"
    );
    Ok(())
}
