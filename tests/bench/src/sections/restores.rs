//! Restores of a backlog, whole and as one queue: how their time grows, and their memory beside that of a server which holds it.

use std::process::Command;

use anyhow::{Result, ensure};
use harness::{Scratch, Server};
use serde_json::json;

use super::backup_s3::{Cost, watch};
use crate::bar::Bar;
use crate::process::peak_bytes;
use crate::report::{Report, grouped};
use crate::{Bench, backlog};

const BODY_BYTES: usize = 100;
const GROWTH: u32 = 10;
const ACCOUNT: &str = "000000000000";
const LINEAR: Bar = Bar::bound(1.5, "times");
const BESIDE_SERVER: Bar = Bar::bound(1.0, "times");

/// What one backlog costs.
struct Costs {
    /// The peak memory of the server that took the messages from clients, and backed them up.
    sending_mebibytes: f64,
    whole: Cost,
    queue: Cost,
    /// The peak memory of another server, which got the queue from the restore.
    receiving_mebibytes: f64,
}

/// Measures 100,000 and a million messages; with `--quick`, a tenth of each.
pub(super) fn run(bench: &Bench, report: &mut Report) -> Result<()> {
    let many = bench.effort.deep;
    let small = measure(bench, many / GROWTH)?;
    let large = measure(bench, many)?;
    let sizes = format!("{} and {}", grouped(many / GROWTH), grouped(many));
    let server = large.sending_mebibytes;
    let memory = |report: &mut Report, what: &str, peak: f64| {
        report.bar(
            &format!(
                "{what} / that of the server which was sent the {} messages",
                grouped(many)
            ),
            format!("{peak:.0} MiB / {server:.0} MiB = {:.2}", peak / server),
            peak / server,
            &BESIDE_SERVER,
        );
    };
    for (verb, small, large) in [
        ("restore --data-dir", &small.whole, &large.whole),
        ("restore --queue", &small.queue, &large.queue),
    ] {
        let ratio = large.seconds / small.seconds / f64::from(GROWTH);
        report.bar(
            &format!("{verb}, {sizes} messages of 100 B"),
            format!(
                "{:.2} and {:.2} s; {ratio:.2} times as long per message",
                small.seconds, large.seconds
            ),
            ratio,
            &LINEAR,
        );
        memory(
            report,
            &format!("{verb}: peak memory of the command"),
            large.peak_mebibytes,
        );
    }
    memory(
        report,
        "restore --queue: peak memory of the target server",
        large.receiving_mebibytes,
    );
    Ok(())
}

fn measure(bench: &Bench, messages: u32) -> Result<Costs> {
    let source = Server::start(bench.dev())?;
    let scratch = Scratch::new("restores")?;
    let run = |line: &str, field: &str| {
        let mut command = Command::new(std::path::absolute(&bench.binaries.holdfast)?);
        command
            .args(line.split(' '))
            .arg("--json")
            .current_dir(scratch.path());
        let (cost, document) = watch(&mut command)?;
        ensure!(
            document.pointer(field) == Some(&json!(messages)),
            "{line}: {document}"
        );
        Ok(cost)
    };
    let mebibytes = |server: &Server| peak_bytes(server.pid()).map(|bytes| bytes as f64 / f64::from(1 << 20));
    backlog::fill(&source, "orders", messages, BODY_BYTES)?;
    run(
        &format!(
            "backup create --unencrypted {} --to backups",
            source.control_url()
        ),
        "/sent/contents",
    )?;
    let sending_mebibytes = mebibytes(&source)?;
    drop(source);
    let whole = run("restore backups --data-dir new", "/messages")?;
    let target = Server::start(bench.dev())?;
    let line = format!(
        "restore backups --account {ACCOUNT} --queue orders --endpoint {}",
        target.sqs_url()
    );
    let queue = run(&line, "/messages")?;
    Ok(Costs {
        sending_mebibytes,
        whole,
        queue,
        receiving_mebibytes: mebibytes(&target)?,
    })
}
