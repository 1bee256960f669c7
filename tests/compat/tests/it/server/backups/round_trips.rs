//! Backups of servers that go on serving, and what becomes of them.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, QUEUE, Trio, create_queue, drain, own_addresses, patiently};
use harness::{Launch, Scratch, Server, Shell, interrupt, wait_for};
use serde_json::{Value, json};

use crate::fixtures::backups::{back_up, packs, restore, restored, run_with};

fn run(arguments: &[&str]) -> Result<(String, String, i32)> {
    run_with(None, arguments)
}

fn id_of(created: &Value) -> Result<&str> {
    created["backup"]["id"].as_str().context("no id")
}

fn numbers(bodies: &[String]) -> Result<BTreeSet<usize>> {
    let numbers: BTreeSet<_> = bodies
        .iter()
        .map(|body| Ok(body.split(' ').next().context("no number")?.parse()?))
        .collect::<Result<_>>()?;
    ensure!(numbers.len() == bodies.len(), "a message is there twice");
    Ok(numbers)
}

#[test]
fn a_backup_has_all_that_was_answered_and_the_next_one_what_is_new() -> Result<()> {
    const BEFORE: usize = 300;
    // Small segments and snapshots often, so that the log moves on beneath the backup.
    let server = Server::start(Launch::dev().variable("HOLDFAST_SNAPSHOT_LOG_BYTES", "64KiB"))?;
    server.sqs().create_queue(QUEUE, json!({}))?;
    let backups = Scratch::new("backups")?;
    let answered = AtomicUsize::new(0);
    let stop = AtomicBool::new(false);
    let text = "x".repeat(2_000);
    let (first, before) = thread::scope(|scope| {
        let sending = scope.spawn(|| -> Result<()> {
            let mut sqs = server.sqs();
            while !stop.load(Ordering::Acquire) {
                let number = answered.load(Ordering::Acquire);
                let input = json!({ "QueueUrl": QUEUE, "MessageBody": format!("{number} {text}") });
                sqs.call("SendMessage", input)?;
                answered.store(number + 1, Ordering::Release);
            }
            Ok(())
        });
        let taken = wait_for("messages", LIMIT, || {
            Ok((answered.load(Ordering::Acquire) >= BEFORE || sending.is_finished()).then_some(()))
        })
        .and_then(|()| {
            let before = answered.load(Ordering::Acquire);
            Ok((back_up(&server.control_url(), backups.path())?, before))
        });
        stop.store(true, Ordering::Release);
        sending.join().expect("the sender does not panic")?;
        taken
    })?;
    let all = answered.load(Ordering::Acquire);
    ensure!(
        first["sent"]["contents"].as_u64() >= Some(before as u64),
        "{first}"
    );

    // A second one takes what came since, a third one nothing, though half of the messages have gone.
    back_up(&server.control_url(), backups.path())?;
    let mut left: BTreeSet<usize> = (0..all).collect();
    while left.len() > all / 2 {
        for message in server.sqs().receive(QUEUE, 600)? {
            let body = message["Body"].as_str().context("no body")?.to_owned();
            let input = json!({ "QueueUrl": QUEUE, "ReceiptHandle": message["ReceiptHandle"] });
            server.sqs().call("DeleteMessage", input)?;
            left.remove(numbers(&[body])?.first().context("no number")?);
        }
    }
    let third = back_up(&server.control_url(), backups.path())?;
    ensure!(third["sent"]["contents"] == 0, "{third}");
    ensure!(third["backup"]["contents"] == left.len(), "{third}");

    let found = numbers(&drain(
        &mut restored(backups.path(), Some(id_of(&first)?))?.sqs(),
    )?)?;
    let missing: Vec<_> = (0..before).filter(|number| !found.contains(number)).collect();
    ensure!(
        missing.is_empty(),
        "answered before the backup, and not in it: {missing:?}"
    );
    // Without a name it is the newest.
    let found = numbers(&drain(&mut restored(backups.path(), None)?.sqs())?)?;
    ensure!(found == left, "{} of {}", found.len(), left.len());

    let directory = backups.path().display().to_string();
    let (output, _, code) = run(&["backup", "delete", &directory, id_of(&first)?])?;
    ensure!(code == 5, "deleted without being asked: {output}");
    let (output, said, code) = run(&["backup", "delete", &directory, id_of(&first)?, "--yes"])?;
    ensure!(
        code == 0 && output.contains("deleted backup"),
        "{code}: {output}{said}"
    );
    let (output, _, code) = run(&["backup", "list", &directory])?;
    ensure!(code == 0 && output.lines().count() == 3, "{output}");
    let (output, said, code) = run(&["verify", "--deep", &directory])?;
    ensure!(
        code == 0 && output.contains("is intact"),
        "{code}: {output}{said}"
    );
    Ok(())
}

#[test]
fn leases_order_handles_and_deduplication_ids_are_restored() -> Result<()> {
    const ORDERED: &str = "ordered.fifo";
    let server = Server::dev()?;
    let mut sqs = server.sqs();
    sqs.create_queue(QUEUE, json!({ "VisibilityTimeout": "77" }))?;
    sqs.create_queue(ORDERED, json!({ "FifoQueue": "true" }))?;
    let ordered = |body: &str| {
        json!({
            "QueueUrl": ORDERED, "MessageBody": body, "MessageGroupId": "g", "MessageDeduplicationId": body,
        })
    };
    for body in ["0", "1", "2"] {
        sqs.call("SendMessage", json!({ "QueueUrl": QUEUE, "MessageBody": body }))?;
        sqs.call("SendMessage", ordered(body))?;
    }
    let leased = sqs.call(
        "ReceiveMessage",
        json!({ "QueueUrl": QUEUE, "VisibilityTimeout": 3_600 }),
    )?;
    let first = sqs.call(
        "ReceiveMessage",
        json!({ "QueueUrl": ORDERED, "VisibilityTimeout": 3_600 }),
    )?;
    ensure!(first["Messages"][0]["Body"] == "0", "{first}");
    let backups = Scratch::new("backups")?;
    let created = back_up(&server.control_url(), backups.path())?;
    let later = json!({ "QueueUrl": QUEUE, "MessageBody": "of a time that never was" });
    sqs.call("SendMessage", later)?;
    back_up(&server.control_url(), backups.path())?;
    drop(server);

    let server = restored(backups.path(), Some(id_of(&created)?))?;
    let mut sqs = server.sqs();
    ensure!(sqs.counters(QUEUE)? == [2, 1, 0], "{:?}", sqs.counters(QUEUE)?);
    ensure!(sqs.receive(ORDERED, 5)?.is_empty(), "the group is held");
    sqs.call("SendMessage", ordered("1"))?;
    ensure!(
        sqs.counters(ORDERED)? == [2, 1, 0],
        "a deduplication id is forgotten"
    );
    let handle = &leased["Messages"][0]["ReceiptHandle"];
    sqs.call(
        "DeleteMessage",
        json!({ "QueueUrl": QUEUE, "ReceiptHandle": handle }),
    )?;
    ensure!(sqs.counters(QUEUE)? == [2, 0, 0]);
    let input = json!({ "QueueUrl": QUEUE, "AttributeNames": ["VisibilityTimeout"] });
    let attributes = sqs.call("GetQueueAttributes", input)?;
    ensure!(
        attributes["Attributes"]["VisibilityTimeout"] == "77",
        "{attributes}"
    );
    server.advance(Duration::from_secs(3_601))?;
    let bodies: Vec<_> = sqs
        .receive(ORDERED, 5)?
        .into_iter()
        .map(|message| message["Body"].clone())
        .collect();
    ensure!(bodies == ["0", "1", "2"], "{bodies:?}");

    // It goes on from there, in the same directory of backups, and another message has the place of the later one.
    sqs.call("SendMessage", json!({ "QueueUrl": QUEUE, "MessageBody": "new" }))?;
    back_up(&server.control_url(), backups.path())?;
    let bodies: BTreeSet<_> = drain(&mut restored(backups.path(), None)?.sqs())?
        .into_iter()
        .collect();
    ensure!(bodies.len() == 3 && bodies.contains("new"), "{bodies:?}");
    Ok(())
}

#[test]
fn a_damaged_backup_is_refused_with_its_place() -> Result<()> {
    let server = Server::dev()?;
    server.sqs().create_queue(QUEUE, json!({}))?;
    let input = json!({ "QueueUrl": QUEUE, "MessageBody": "x".repeat(5_000) });
    server.sqs().call("SendMessage", input)?;
    let backups = Scratch::new("backups")?;
    back_up(&server.control_url(), backups.path())?;
    let pack = packs(backups.path())?.remove(0);
    let mut bytes = fs::read(&pack)?;
    bytes[2_000] ^= 1;
    fs::write(&pack, bytes)?;
    let directory = backups.path().display().to_string();
    let new = backups.path().join("new");
    let place = format!("{} at byte 52", pack.display());
    let (output, said, code) = run(&["restore", &directory, "--data-dir", &new.display().to_string()])?;
    ensure!(code == 8 && said.contains(&place), "{code}: {output}{said}");
    ensure!(!new.exists(), "something was written");
    let (output, said, code) = run(&["verify", "--deep", &directory])?;
    ensure!(code == 8 && output.contains(&place), "{code}: {output}{said}");

    // What is moved away is sent again.
    fs::remove_file(&pack)?;
    back_up(&server.control_url(), backups.path())?;
    ensure!(restored(backups.path(), None)?.sqs().counters(QUEUE)? == [1, 0, 0]);
    let used = server.data_dir().display().to_string();
    let (output, said, code) = run(&["restore", &directory, "--data-dir", &used])?;
    ensure!(
        code == 5 && said.contains("is not empty"),
        "{code}: {output}{said}"
    );
    let (output, said, code) = run(&["restore", &directory, "--backup", "none", "--data-dir", "/no"])?;
    ensure!(code == 4, "{code}: {output}{said}");
    Ok(())
}

/// Brings requests to a server, one a connection, and so many bytes of each answer back. The rest never comes; when the client goes,
/// the connection to the server ends.
fn hold_after(server: SocketAddr, bytes: u64) -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let held = move |mut client: TcpStream| -> io::Result<()> {
        let mut server = TcpStream::connect(server)?;
        // What is held up must not fit into the socket, or the server has done its part.
        rustix::net::sockopt::set_socket_recv_buffer_size(&server, 1 << 16)?;
        let mut request = [0; 4_096];
        let length = client.read(&mut request)?;
        server.write_all(&request[..length])?;
        io::copy(&mut server.try_clone()?.take(bytes), &mut client)?;
        // Ends with the client.
        client.read(&mut request).map(drop)
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // It fails only when a side has gone, which is what it waits for.
            thread::spawn(move || held(client).unwrap_or_default());
        }
    });
    Ok(address)
}

#[test]
fn an_interrupted_backup_goes_on_and_holds_nobody_up() -> Result<()> {
    const SENT: usize = 36;
    let server = Server::dev()?;
    let mut sqs = server.sqs();
    sqs.create_queue(QUEUE, json!({}))?;
    let text = "x".repeat(1_000_000);
    for number in 0..SENT {
        let input = json!({ "QueueUrl": QUEUE, "MessageBody": format!("{number} {text}") });
        sqs.call("SendMessage", input)?;
    }
    let backups = Scratch::new("backups")?;
    let other = Scratch::new("backups")?;
    let proxy = hold_after(server.control_address(), 24 << 20)?;
    let mut held = Shell::at("").start(&[
        "backup",
        "create",
        "--unencrypted",
        &format!("http://{proxy}"),
        "--to",
        &backups.path().to_string_lossy(),
    ])?;
    wait_for("a pack", LIMIT, || Ok(packs(backups.path())?.pop()))?;
    let to = other.path().display().to_string();
    let (output, said, code) = run(&[
        "backup",
        "create",
        "--unencrypted",
        &server.control_url(),
        "--to",
        &to,
    ])?;
    ensure!(code == 5 && said.contains("under way"), "{code}: {output}{said}");
    interrupt(&held.process)?;
    ensure!(!held.wait_for_exit()?.success());
    let (output, _, code) = run(&["backup", "list", &backups.path().display().to_string()])?;
    ensure!(code == 0 && output.lines().count() == 1, "{output}");
    let (output, said, code) = run(&["verify", &backups.path().display().to_string()])?;
    ensure!(code == 4 && said.contains("no backup"), "{code}: {output}{said}");

    // The server hears that its client has gone, and is free for the next one.
    let created = wait_for("the next backup", LIMIT, || {
        Ok(back_up(&server.control_url(), backups.path()).ok())
    })?;
    ensure!(created["backup"]["contents"] == SENT, "{created}");
    ensure!(
        created["sent"]["contents"].as_u64() < Some(SENT as u64 - 10),
        "{created}"
    );
    let found = numbers(&drain(&mut restored(backups.path(), None)?.sqs())?)?;
    ensure!(found.len() == SENT, "{found:?}");
    Ok(())
}

fn init_cluster(data_dir: &Path) -> Result<()> {
    let [address, ..] = own_addresses();
    let mut init = vec!["cluster", "init", "--advertise", &address, "--listen", &address];
    init.extend(["--data-dir", data_dir.to_str().context("a path of text")?]);
    Shell::at("").done(&init).map(drop)
}

#[test]
fn a_backup_of_a_cluster_becomes_a_single_node_and_a_cluster_again() -> Result<()> {
    const SENT: usize = 50;
    let trio = Trio::form()?;
    create_queue(&trio)?;
    let leader = trio.leader()?;
    let follower = &trio.nodes[(leader + 1) % 3];
    let backups = Scratch::new("backups")?;
    for number in 0..SENT {
        let input = json!({ "QueueUrl": QUEUE, "MessageBody": number.to_string() });
        patiently(&mut trio.nodes[leader].sqs(), "SendMessage", input)?;
    }
    // Another node than the one that has just answered has everything too.
    let created = back_up(&follower.control_url(), backups.path()).with_context(|| trio.logs())?;
    ensure!(created["backup"]["contents"] == SENT, "{created}");
    drop(trio);

    let mut single = restored(backups.path(), None)?;
    let messages = single.sqs().receive(QUEUE, 3_600)?;
    let handle = messages[0]["ReceiptHandle"].clone();
    ensure!(single.stop()?.success());

    init_cluster(&single.data_dir())?;
    single.restart()?;
    let input = json!({ "QueueUrl": QUEUE, "ReceiptHandle": handle });
    patiently(&mut single.sqs(), "DeleteMessage", input)?;
    let found = numbers(&drain(&mut single.sqs())?)?;
    ensure!(found.len() == SENT - messages.len(), "{found:?}");

    // Also at once, without having been a single node.
    let mut node = Server::start_prepared(Launch::dev(), |new| {
        restore(backups.path(), None, new)?;
        init_cluster(new)
    })?;
    node.wait_until_ready().with_context(|| node.log_tail())?;
    let found = numbers(&drain(&mut node.sqs())?)?;
    ensure!(found.len() == SENT, "{found:?}");
    Ok(())
}

#[test]
fn only_operators_take_backups() -> Result<()> {
    let launch = Launch::with_keys().variable("HOLDFAST_ADMIN_TOKEN", "t0");
    let server = Server::start(launch)?;
    let backups = Scratch::new("backups")?;
    let url = server.control_url();
    let to = backups.path().join("new").display().to_string();
    let create = ["backup", "create", "--unencrypted", &url, "--to", &to];
    for token in [None, Some("t1")] {
        let (output, said, code) = run_with(token, &create)?;
        ensure!(code == 6 && said.contains("token"), "{code}: {output}{said}");
    }
    let refused = server.get("/api/v1/backup")?;
    let document = refused.json()?;
    ensure!(
        refused.status == 401 && document["error"]["code"] == "unauthorized",
        "{document}"
    );
    let (output, said, code) = run_with(Some("t0"), &create)?;
    ensure!(code == 0, "{code}: {output}{said}");
    for file in fs::read_dir(&to)? {
        let mode = file?.metadata()?.permissions().mode();
        ensure!(mode & 0o077 == 0, "others may read messages: {mode:o}");
    }
    let dev = Server::dev()?;
    let refused = dev.get("/api/v1/backup?after=x")?;
    let document = refused.json()?;
    ensure!(
        refused.status == 400 && document["error"]["code"] == "invalid",
        "{document}"
    );
    Ok(())
}
