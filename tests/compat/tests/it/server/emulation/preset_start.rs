//! What presets do when a server starts and stops: init scripts, the lines that tools wait for, and where data go.

use std::fs;

use anyhow::{Result, ensure};
use harness::cluster::LIMIT;
use harness::{Launch, Scratch, Server, Shell, Sqs, TOKEN, wait_for};
use serde_json::json;

use crate::fixtures::emulator::{Emulator, write};

#[test]
fn a_script_that_hangs_holds_back_ready_but_not_the_stop() -> Result<()> {
    let home = Scratch::new("init-hangs")?;
    write(
        home.path(),
        &[
            ("ready.d/1.sh", "echo hanging; sleep 600"),
            ("ready.d/2.sh", "touch second"),
        ],
    )?;
    let server = Emulator::start(home.path(), "--compat localstack --init-dir .", &[], "hanging")?;
    assert!(server.queues()?.is_empty());
    assert!(!server.stop()?.contains("Ready."));
    assert!(!home.path().join("second").exists());
    Ok(())
}

#[test]
fn without_persistence_a_start_is_empty_and_deletes_nothing() -> Result<()> {
    let home = Scratch::new("persistence")?;
    for (persistence, name, expected) in [
        ("1", "kept", &["kept"][..]),
        ("0", "gone", &["gone"]),
        ("", "also-gone", &["also-gone"]),
        ("1", "more", &["kept", "more"]),
    ] {
        let variables = [("PERSISTENCE", persistence), ("HOLDFAST_QUEUES", name)];
        let server = Emulator::start(home.path(), "--compat localstack", &variables, "Ready.")?;
        assert_eq!(server.queues()?, expected);
        server.stop()?;
    }
    assert_eq!(fs::read_dir(home.path())?.count(), 1, "only the data are left");
    Ok(())
}

#[test]
fn the_queues_of_elasticmqs_file_exist_when_its_line_is_printed() -> Result<()> {
    let home = Scratch::new("elasticmq-file")?;
    let file = "include classpath(\"application.conf\")\ninclude \"more.conf\"\nqueues.a.delay = ${?DELAY}";
    write(
        home.path(),
        &[("conf/my.conf", file), ("conf/more.conf", "queues.b.fifo = true")],
    )?;
    let arguments = "--compat elasticmq -Dconfig.file=conf/my.conf -Dqueues.c.fifo=false";
    let server = Emulator::start(
        home.path(),
        arguments,
        &[("DELAY", "5 seconds")],
        "Started SQS rest server",
    )?;
    assert_eq!(server.queues()?, ["a", "b.fifo", "c"]);
    let input = json!({ "QueueUrl": "/000000000000/a", "AttributeNames": ["DelaySeconds"] });
    let output = Sqs::new(server.address).call("GetQueueAttributes", input)?;
    assert_eq!(output["Attributes"]["DelaySeconds"], "5");
    Ok(())
}

#[test]
fn a_development_server_warns_that_it_does_not_check_stored_keys() -> Result<()> {
    const WARNING: &str = "a development server does not check them";
    let mut server =
        Server::start(Launch::managed().variable("HOLDFAST_SEAL_KEY", &"0123456789abcdef".repeat(4)))?;
    let shell = Shell::at(&server.control_url()).token(TOKEN);
    shell.done("tenant create shop --account 111122223333")?;
    shell.done("key create --tenant shop")?;
    ensure!(!server.logged(WARNING));

    server.kill()?;
    fs::remove_file(server.data_dir().join("production"))?;
    server.set_variable("HOLDFAST_DEV", "true");
    server.restart()?;
    wait_for(WARNING, LIMIT, || Ok(server.logged(WARNING).then_some(())))
}
