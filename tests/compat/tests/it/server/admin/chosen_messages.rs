//! Looking through messages, and moving or deleting those that were shown: by the admin API and from a shell.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio, patiently};
use harness::{Server, Shell, wait_for};
use serde_json::{Value, json};

const ACCOUNT: &str = "000000000000";

/// The queues of the default account, as an admin sees them.
#[derive(Clone, Copy)]
struct Queues<'a>(&'a Server);

impl Queues<'_> {
    fn act(self, action: &str, input: Value) -> Result<Value> {
        self.0
            .admin()
            .post(&format!("/tenants/{ACCOUNT}/sqs/{action}"), input)
    }

    fn get(self, path: &str) -> Result<Value> {
        self.0.admin().get(&format!("/queues/{ACCOUNT}/{path}"))
    }

    /// Moves or deletes, with the present incarnation unless the body has one. Returns the status too.
    fn post(self, queue: &str, verb: &str, mut body: Value) -> Result<(u16, Value)> {
        if body["incarnation"].is_null() {
            body["incarnation"] = self.get(&format!("{queue}/messages"))?["incarnation"].take();
        }
        let request = format!("POST /queues/{ACCOUNT}/{queue}/messages/{verb}");
        self.0.admin().try_call(&request, &body)
    }

    fn create(self, name: &str, dead_letters: Option<&str>) -> Result<()> {
        let mut attributes = json!({});
        if name.ends_with(".fifo") {
            attributes["FifoQueue"] = "true".into();
        }
        if let Some(dead) = dead_letters {
            let arn = format!("arn:aws:sqs:us-east-1:{ACCOUNT}:{dead}");
            let policy = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 1 });
            attributes["RedrivePolicy"] = policy.to_string().into();
        }
        self.act(
            "CreateQueue",
            json!({ "QueueName": name, "Attributes": attributes }),
        )
        .map(drop)
    }

    fn send(self, queue: &str, bodies: &[&str]) -> Result<()> {
        for body in bodies {
            let mut input = json!({ "QueueUrl": queue, "MessageBody": body });
            if queue.ends_with(".fifo") {
                input["MessageGroupId"] = "g".into();
                input["MessageDeduplicationId"] = (*body).into();
            }
            self.act("SendMessage", input)?;
        }
        Ok(())
    }

    fn receive(self, queue: &str, max: u32, seconds: u32) -> Result<Value> {
        let input = json!({ "QueueUrl": queue, "MaxNumberOfMessages": max, "VisibilityTimeout": seconds });
        Ok(self.act("ReceiveMessage", input)?["Messages"].take())
    }

    /// Sends messages, and receives them until they are dead letters.
    fn fail(self, queue: &str, bodies: &[&str]) -> Result<()> {
        self.send(queue, bodies)?;
        wait_for("dead letters", LIMIT, || {
            self.receive(queue, 10, 0)?;
            Ok(self.bodies(queue)?.is_empty().then_some(()))
        })
    }

    fn bodies(self, queue: &str) -> Result<Vec<String>> {
        Ok(column(
            &self.get(&format!("{queue}/messages?reveal=true&max=100"))?,
            "body",
        ))
    }

    /// Returns the operation of an answer when it has ended.
    fn ended(self, handled: &Value) -> Result<Value> {
        let id = handled["operation"]["id"]
            .as_str()
            .with_context(|| handled.to_string())?;
        wait_for("the end of an operation", LIMIT, || {
            let operation = self.0.admin().get(&format!("/operations/{id}"))?;
            Ok((operation["state"] != "running").then_some(operation))
        })
    }

    /// Waits for an entry of the audit log whose detail contains `text`.
    fn audited(self, text: &str) -> Result<()> {
        wait_for(text, LIMIT, || {
            let audit = self.0.admin().get("/audit")?;
            let mut notes = audit["notes"].as_array().into_iter().flatten();
            let has_text = |note: &Value| {
                note["detail"]
                    .as_str()
                    .is_some_and(|detail| detail.contains(text))
            };
            Ok(notes.any(has_text).then_some(()))
        })
    }

    /// Creates `dead` with a1, a2 and a3 from `a`, b1 and b2 from `b`, and a message of its own.
    fn with_dead_letters(self) -> Result<Self> {
        self.create("dead", None)?;
        self.create("a", Some("dead"))?;
        self.create("b", Some("dead"))?;
        self.fail("a", &["a1", "a2"])?;
        self.fail("b", &["b1", "b2"])?;
        self.fail("a", &["a3"])?;
        self.send("dead", &["own"])?;
        Ok(self)
    }
}

fn column(list: &Value, name: &str) -> Vec<String> {
    let messages = list["messages"].as_array().into_iter().flatten();
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    messages.map(|message| text(&message[name])).collect()
}

fn is_refused((status, answer): &(u16, Value), code: &str) -> bool {
    *status >= 400 && answer["error"]["code"] == code
}

#[test]
fn messages_are_searched_filtered_and_cut_without_being_received() -> Result<()> {
    let server = Server::dev()?;
    let queues = Queues(&server).with_dead_letters()?;
    queues.create("q", None)?;
    let long = "я".repeat(2_047) + "€ and a Needle";
    let attributes = json!({
        "kind": { "DataType": "String", "StringValue": "Refund" },
        "raw": { "DataType": "Binary", "BinaryValue": "AAH/" },
    });
    let input = json!({ "QueueUrl": "q", "MessageBody": long, "MessageAttributes": attributes });
    let id = queues.act("SendMessage", input)?["MessageId"].take();
    queues.send("q", &["hay", "needle two"])?;
    queues.act(
        "SendMessage",
        json!({ "QueueUrl": "q", "MessageBody": "late", "DelaySeconds": 900 }),
    )?;

    let found = |query: &str| {
        Ok::<_, anyhow::Error>(column(&queues.get(&format!("q/messages?{query}"))?, "sequence"))
    };
    assert_eq!(found("text=NEEDLE")?, ["1", "3"]);
    assert_eq!(found("text=needle&newest=true&max=1")?, ["3"]);
    assert_eq!(found("text=refund")?, ["1"]);
    assert_eq!(found(&format!("text={}", id.as_str().context("no id")?))?, ["1"]);
    let page = queues.get("q/messages?text=needle&max=1")?;
    ensure!(
        page["next"] == 1 && page["searched"] == 1 && page["messages"][0]["body"].is_null(),
        "{page}"
    );

    let cut = queues.get("q/messages?reveal=true&cut=true&max=1")?["messages"][0].take();
    ensure!(cut["body"] == "я".repeat(2_047) && cut["body_cut"] == true && cut["body_bytes"] == long.len());
    ensure!(
        cut["attributes"]["raw"] == json!({ "type": "Binary", "value": "3 bytes" }),
        "{cut}"
    );
    assert_eq!(queues.bodies("q")?[0], long);
    let whole = queues.get("q/messages/1?reveal=true")?;
    ensure!(
        whole["body"] == long && whole["attributes"]["raw"]["base64"] == "AAH/",
        "{whole}"
    );
    ensure!(queues.get("q/messages/1")?["body"].is_null() && queues.get("q/messages/5").is_err());

    server.advance(Duration::from_secs(600))?;
    let delayed = queues.get("q/messages?state=delayed")?["messages"][0].take();
    ensure!(delayed["age_seconds"].as_f64() >= Some(600.0), "{delayed}");
    let left = delayed["visible_in_seconds"].as_f64().context("no delay")?;
    ensure!(
        delayed["sequence"] == 4 && left > 0.0 && left < 301.0,
        "{delayed}"
    );
    assert_eq!(column(&queues.get("q/messages")?, "receive_count"), ["0"; 4]);

    let from = |query: &str| {
        Ok::<_, anyhow::Error>(column(
            &queues.get(&format!("dead/messages?reveal=true&{query}"))?,
            "body",
        ))
    };
    assert_eq!(from("source=a")?, ["a1", "a2", "a3"]);
    assert_eq!(from("source=a&newest=true&max=2")?, ["a2", "a3"]);
    // The body "b2" could also be the start of another message's id.
    let id = &column(&queues.get("dead/messages?source=b")?, "message_id")[1];
    assert_eq!(from(&format!("source=b&text={}", id.to_uppercase()))?, ["b2"]);
    assert_eq!(from(&format!("source=a&text={id}"))?, [""; 0]);
    assert_eq!(from("source=")?, ["own"]);
    Ok(())
}

#[test]
fn a_long_queue_is_searched_in_parts() -> Result<()> {
    let server = Server::dev()?;
    let queues = Queues(&server);
    queues.create("dead", None)?;
    queues.create("a", Some("dead"))?;
    let entries: Vec<_> = (0..10)
        .map(|n| json!({ "Id": n.to_string(), "MessageBody": "hay" }))
        .collect();
    let fill = |_| {
        let mut sqs = server.sqs();
        let entries = &entries;
        let input = move || json!({ "QueueUrl": "dead", "Entries": entries });
        move || (0..126).try_for_each(|_| sqs.call("SendMessageBatch", input()).map(drop))
    };
    std::thread::scope(|scope| {
        let senders: Vec<_> = (0..8).map(fill).map(|fill| scope.spawn(fill)).collect();
        senders.into_iter().try_for_each(|sender| sender.join().unwrap())
    })?;
    queues.fail("a", &["needle"])?;
    let page = queues.get("dead/messages?text=needle")?;
    ensure!(
        page["messages"] == json!([]) && page["next"] == page["searched"],
        "{page}"
    );
    ensure!(
        page["searched"]
            .as_u64()
            .is_some_and(|searched| searched <= 10_000),
        "{page}"
    );
    let found = Shell::of(&server).json("peek dead --text needle")?;
    ensure!(
        column(&found, "sequence") == ["10081"] && found["searched"] == 10_081,
        "{found}"
    );
    // So far down, only a scan finds the messages of a source. Its result is shared, but not beyond a move.
    let of_a = || queues.get("dead/messages?source=a&max_age=10");
    assert_eq!(column(&of_a()?, "sequence"), ["10081"]);
    queues.post("dead", "move", json!({ "sequences": [10_081] }))?;
    ensure!(of_a()?["messages"] == json!([]));
    Ok(())
}

#[test]
fn listed_messages_are_taken_or_the_answer_says_why_not() -> Result<()> {
    let server = Server::dev()?;
    let queues = Queues(&server).with_dead_letters()?;
    queues.receive("dead", 1, 600)?;
    queues.act("DeleteQueue", json!({ "QueueUrl": "b" }))?;
    server
        .admin()
        .post(&format!("/queues/{ACCOUNT}/a/pause"), Value::Null)?;
    let (_, moved) = queues.post("dead", "move", json!({ "sequences": [99, 6, 5, 3, 2, 2, 1] }))?;
    let reasons = [
        (1, "in_flight"),
        (3, "no_destination"),
        (6, "no_source"),
        (99, "gone"),
    ];
    let skipped = reasons.map(|(sequence, reason)| json!({ "sequence": sequence, "reason": reason }));
    ensure!(
        moved["done"] == 2 && moved["skipped"] == json!(skipped),
        "{moved}"
    );
    assert_eq!(queues.bodies("a")?, ["a2", "a3"]);
    assert_eq!(column(&queues.get("a/messages")?, "receive_count"), ["0"; 2]);
    queues.post("dead", "move", json!({ "sequences": [3], "destination": "a" }))?;
    queues.post("dead", "delete", json!({ "sequences": [6] }))?;
    assert_eq!(queues.bodies("dead")?, ["a1", "b2"]);

    queues.create("other.fifo", None)?;
    for (verb, body, code) in [
        (
            "move",
            json!({ "sequences": [4], "destination": "other.fifo" }),
            "no_destination",
        ),
        (
            "move",
            json!({ "sequences": [4], "destination": "dead" }),
            "no_destination",
        ),
        (
            "move",
            json!({ "until": 4, "destination": "b" }),
            "no_destination",
        ),
        ("move", json!({ "until": 4, "source": "b" }), "no_destination"),
        ("move", json!({ "until": 4, "rate": 501 }), "invalid"),
        ("delete", json!({}), "invalid"),
        ("delete", json!({ "sequences": [] }), "invalid"),
        ("delete", json!({ "sequences": vec![4; 101] }), "invalid"),
        ("delete", json!({ "sequences": [4], "until": 4 }), "invalid"),
        ("delete", json!({ "sequences": [4], "source": "b" }), "invalid"),
        ("delete", json!({ "until": 4, "destination": "a" }), "invalid"),
    ] {
        let answer = queues.post("dead", verb, body.clone())?;
        ensure!(is_refused(&answer, code), "{body}: {answer:?}");
    }
    assert_eq!(queues.bodies("dead")?, ["a1", "b2"]);

    // What was shown before a purge, or of an earlier queue, is not what is there now.
    let shown = queues.get("a/sources")?;
    let all = json!({ "incarnation": shown["incarnation"], "until": shown["until"] });
    queues.act("PurgeQueue", json!({ "QueueUrl": "a" }))?;
    queues.send("a", &["after the purge"])?;
    ensure!(queues.ended(&queues.post("a", "delete", all.clone())?.1)?["done"] == 0);
    assert_eq!(queues.bodies("a")?, ["after the purge"]);
    queues.act("DeleteQueue", json!({ "QueueUrl": "a" }))?;
    server.advance(Duration::from_secs(61))?;
    queues.create("a", None)?;
    queues.send("a", &["new"])?;
    ensure!(is_refused(&queues.post("a", "delete", all)?, "queue_replaced"));
    assert_eq!(queues.bodies("a")?, ["new"]);
    Ok(())
}

#[test]
fn an_operation_takes_what_was_counted_and_goes_on_after_a_crash() -> Result<()> {
    let mut server = Server::dev()?;
    let queues = Queues(&server).with_dead_letters()?;
    let shown = queues.get("dead/sources?max_age=2")?;
    let row = |source: &Value| {
        json!([
            source["source"],
            source["messages"],
            source["receives"],
            source["exists"]
        ])
    };
    let rows: Vec<_> = shown["sources"]
        .as_array()
        .context("no sources")?
        .iter()
        .map(row)
        .collect();
    assert_eq!(
        json!(rows),
        json!([["a", 3, 1, true], ["b", 2, 1, true], [null, 1, 0, false]])
    );
    ensure!(
        shown["until"] == 6 && shown["messages"] == 6 && shown["returnable"] == 5,
        "{shown}"
    );
    queues.fail("a", &["later"])?;
    // The first stays in flight, so the operation cannot end by itself.
    queues.receive("dead", 1, 600)?;

    let (_, started) = queues.post("dead", "move", json!({ "until": 6, "source": "a", "rate": 500 }))?;
    let operation = &started["operation"];
    ensure!(
        operation["total"] == 3 && operation["destinations"] == json!(["a"]),
        "{started}"
    );
    ensure!(
        operation["seconds_left"] == 1 && operation["queue"] == "dead",
        "{started}"
    );
    ensure!(is_refused(
        &queues.post("dead", "delete", json!({ "until": 6 }))?,
        "operation_running"
    ));
    wait_for("two moves", LIMIT, || {
        Ok((queues.bodies("a")? == ["a2", "a3"]).then_some(()))
    })?;
    server.kill()?;
    server.restart()?;
    let queues = Queues(&server);
    ensure!(queues.get("dead/sources?max_age=2")?["operation"]["id"] == operation["id"]);
    server.advance(Duration::from_secs(602))?;
    let ended = queues.ended(&started)?;
    ensure!(ended["state"] == "completed" && ended["done"] == 3, "{ended}");
    ensure!(queues.get("dead/sources?max_age=10")?["messages"] == 4);

    let (_, started) = queues.post("dead", "move", json!({ "until": 6 }))?;
    ensure!(
        started["left"] == 1 && queues.ended(&started)?["done"] == 2,
        "{started}"
    );
    assert_eq!(queues.bodies("dead")?, ["own", "later"]);
    queues.receive("dead", 1, 600)?;
    let (_, started) = queues.post("dead", "delete", json!({ "until": 6 }))?;
    let id = started["operation"]["id"].as_str().context("no id")?;
    let listed =
        || Ok::<_, anyhow::Error>(server.admin().get("/operations?max_age=10&max=1")?["operations"].take());
    ensure!(listed()?[0]["kind"] == "delete" && listed()?[1].is_null());
    server
        .admin()
        .post(&format!("/operations/{id}/cancel"), Value::Null)?;
    ensure!(listed()?[0]["state"] == "cancelled");
    assert_eq!(queues.bodies("dead")?, ["own", "later"]);
    Ok(())
}

#[test]
fn groups_keep_their_order_jobs_their_ledger_and_publications_their_envelope() -> Result<()> {
    let server = Server::dev()?;
    let queues = Queues(&server);
    queues.create("dead.fifo", None)?;
    queues.create("q.fifo", Some("dead.fifo"))?;
    queues.fail("q.fifo", &["1", "2", "3", "4"])?;
    // Their deduplication ids are still known in q.fifo.
    queues.post("dead.fifo", "move", json!({ "sequences": [2, 1] }))?;
    queues.ended(&queues.post("dead.fifo", "move", json!({ "until": 4 }))?.1)?;
    assert_eq!(
        column(&json!({ "messages": queues.receive("q.fifo", 10, 30)? }), "Body"),
        ["1", "2", "3", "4"]
    );

    queues.create("dead", None)?;
    queues.create("work", Some("dead"))?;
    for id in ["back", "deleted", "elsewhere"] {
        let attributes = json!({ "Holdfast.JobId": { "DataType": "String", "StringValue": id } });
        queues.act(
            "SendMessage",
            json!({ "QueueUrl": "work", "MessageBody": id, "MessageAttributes": attributes }),
        )?;
        queues.fail("work", &[])?;
    }
    assert_eq!(column(&queues.get("dead/messages")?, "is_job"), ["true"; 3]);
    queues.create("other", None)?;
    queues.post("dead", "move", json!({ "sequences": [1] }))?;
    queues.post("dead", "delete", json!({ "sequences": [2] }))?;
    queues.post(
        "dead",
        "move",
        json!({ "sequences": [3], "destination": "other" }),
    )?;
    for (id, state) in [
        ("back", "queued"),
        ("deleted", "discarded"),
        ("elsewhere", "discarded"),
    ] {
        let job = server
            .admin()
            .get(&format!("/tenants/{ACCOUNT}/jobs/work/{id}"))?;
        ensure!(job["state"] == state, "{job}");
    }

    let shell = Shell::of(&server);
    queues.create("inbox", None)?;
    shell.done("topic create news")?;
    shell.done("sub create news inbox")?;
    shell.done(&["topic", "publish", "news", r#"say "hi""#])?;
    let published = queues.get("inbox/messages?reveal=true&text=%22hi%22")?;
    let id = &column(&published, "message_id")[0];
    ensure!(queues.get(&format!("inbox/messages?text={id}"))?["messages"][0]["sequence"] == 1);
    queues.post(
        "inbox",
        "move",
        json!({ "sequences": [1], "destination": "other" }),
    )?;
    let envelope: Value = serde_json::from_str(&queues.bodies("other")?[1])?;
    ensure!(
        envelope["Type"] == "Notification" && envelope["Message"] == r#"say "hi""#,
        "{envelope}"
    );
    Ok(())
}

#[test]
fn bodies_and_operations_are_shown_only_to_those_who_may_see_them() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    let queues = Queues(&server).with_dead_letters()?;
    let viewer = admin.create_operator("vera", "viewer", &[ACCOUNT], false)?;
    let reader = admin.create_operator("rita", "viewer", &[ACCOUNT], true)?;
    let stranger = admin.create_operator("sam", "operator", &["200000000002"], true)?;
    let get = |token: &str, path: &str| {
        server
            .admin()
            .token(token)
            .try_call(&format!("GET {path}"), &Value::Null)
    };
    let messages = format!("/queues/{ACCOUNT}/dead/messages");
    // The reader asks first: what it found must not be shared with the viewer.
    let (_, found) = get(&reader, &format!("{messages}?text=own&max_age=10"))?;
    ensure!(
        column(&found, "sequence") == ["6"] && found["searched_bodies"] == true,
        "{found}"
    );
    let (_, found) = get(&viewer, &format!("{messages}?text=own&max_age=10"))?;
    ensure!(
        found["messages"] == json!([]) && found["searched_bodies"] == false,
        "{found}"
    );
    for path in [
        format!("{messages}?reveal=true"),
        format!("{messages}/6?reveal=true"),
    ] {
        ensure!(is_refused(&get(&viewer, &path)?, "forbidden"), "{path}");
        ensure!(get(&reader, &path)?.1.to_string().contains("own"), "{path}");
    }
    ensure!(get(&viewer, &messages)?.1["messages"][5].get("body").is_none());

    queues.receive("dead", 1, 600)?;
    let (_, started) = queues.post("dead", "move", json!({ "until": 6 }))?;
    let operation = format!(
        "/operations/{}",
        started["operation"]["id"].as_str().context("no id")?
    );
    ensure!(get(&viewer, "/operations?max_age=10")?.1["total"] == 1 && get(&viewer, &operation)?.0 == 200);
    ensure!(get(&stranger, "/operations?max_age=10")?.1 == json!({ "operations": [], "total": 0 }));
    let cancelled = server
        .admin()
        .token(&stranger)
        .try_call(&format!("POST {operation}/cancel"), &Value::Null)?;
    ensure!(get(&stranger, &operation)?.0 == 404 && cancelled.0 == 404);

    let audit = admin.get("/audit")?;
    let notes = || audit["notes"].as_array().into_iter().flatten();
    let actions = |actor: &str| {
        notes()
            .filter(|note| note["actor"] == actor)
            .map(|note| &note["action"])
            .collect::<Vec<_>>()
    };
    ensure!(
        actions("rita") == ["messages.reveal", "messages.search"] && actions("vera").is_empty(),
        "{audit}"
    );
    ensure!(notes().any(|note| note["action"] == "messages.move"), "{audit}");
    Ok(())
}

#[test]
fn a_shell_does_the_same() -> Result<()> {
    let server = Server::dev()?;
    let queues = Queues(&server).with_dead_letters()?;
    let shell = Shell::of(&server);

    let sources = shell.done("messages sources dead")?;
    ensure!(
        sources.contains("(sent directly)") && sources.contains("--until 6"),
        "{sources}"
    );
    assert_eq!(column(&shell.json("peek dead --from b")?, "sequence"), ["3", "4"]);
    ensure!(
        shell
            .done("messages show dead 6 --reveal")?
            .ends_with("body: own\n")
    );
    shell.fails("redrive start dead --from b", 5, "move 2 messages from dead")?;
    ensure!(
        shell
            .done("messages delete dead --until 6 --dry-run")?
            .starts_with("would ")
    );
    shell.fails("messages move dead 1 --to no --dry-run", 5, "does not exist")?;
    assert_eq!(queues.bodies("dead")?.len(), 6);

    ensure!(
        shell
            .done("redrive start dead --from b --rate 500/s --yes --wait")?
            .starts_with("moved 2 messages\n")
    );
    assert_eq!(
        shell.done("messages move dead 2 --to b --yes")?,
        "moved 1 message\n"
    );
    assert_eq!(queues.bodies("b")?, ["b1", "b2", "a2"]);
    let (said, code) = shell.run("messages move dead 2 6 --yes")?;
    ensure!(
        code == 3 && said.contains("2 (gone), 6 (not dead-lettered"),
        "{said}"
    );
    ensure!(
        shell
            .done("messages delete dead --until 5 --yes --wait")?
            .starts_with("deleted 2 messages\n")
    );
    assert_eq!(queues.bodies("dead")?, ["own"]);
    ensure!(shell.done("ops list")?.contains("delete"));
    // Clients of SQS are told only of moves.
    ensure!(shell.json("redrive list dead")?["tasks"].as_array().map(Vec::len) == Some(1));
    Ok(())
}

#[test]
fn in_a_cluster_any_node_takes_messages() -> Result<()> {
    let trio = Trio::form()?;
    let mut sqs = trio.nodes[1].sqs();
    patiently(&mut sqs, "CreateQueue", json!({ "QueueName": "q" }))?;
    for body in ["1", "2", "3", "4"] {
        patiently(
            &mut sqs,
            "SendMessage",
            json!({ "QueueUrl": "q", "MessageBody": body }),
        )?;
    }
    let post = |node: &Server, verb: &str, body: Value, wanted: &dyn Fn(&(u16, Value)) -> bool| {
        wait_for(verb, LIMIT, || {
            Ok(Queues(node).post("q", verb, body.clone()).ok().filter(wanted))
        })
    };
    let first = json!({ "sequences": [1] });
    post(&trio.nodes[1], "delete", first, &|answer| answer.0 == 200)?;
    let follower = &trio.nodes[(trio.leader()? + 1) % 3];
    let (_, kept) = post(follower, "move", json!({ "sequences": [2] }), &|answer| {
        answer.0 == 200
    })?;
    ensure!(kept["skipped"][0]["reason"] == "no_source", "{kept}");
    let (_, started) = post(follower, "delete", json!({ "until": 3 }), &|answer| {
        answer.0 == 200
    })?;
    ensure!(Queues(follower).ended(&started)?["kind"] == "delete");
    for node in &trio.nodes {
        wait_for("every node", LIMIT, || {
            Ok(Queues(node).bodies("q").ok().filter(|left| *left == ["4"]))
        })?;
    }
    Ok(())
}

#[test]
fn operations_and_the_audit_log_state_outcomes() -> Result<()> {
    let server = Server::dev()?;
    let queues = Queues(&server).with_dead_letters()?;
    ensure!(queues.get("a")?["dead_letters"] == 3);
    ensure!(queues.get("b")?["dead_letters"] == 2);

    queues.act("DeleteQueue", json!({ "QueueUrl": "b" }))?;
    queues.post("dead", "move", json!({ "sequences": [3, 4] }))?;
    queues.audited("0 messages back, 2 skipped (2 no destination)")?;

    queues.receive("dead", 1, 600)?;
    queues.post("dead", "delete", json!({ "sequences": [1] }))?;
    queues.audited("0 messages, 1 skipped (1 in flight)")?;

    let (_, search) = queues.post("dead", "delete", json!({ "until": 6, "text": "a1" }))?;
    ensure!(queues.ended(&search)?["skipped_by_reason"] == json!({ "in_flight": 1 }));
    queues.audited("delete completed: 0 of 1 done, 1 skipped (1 in flight)")?;

    // The task moves two messages, and then waits for the message in flight.
    let (_, started) = queues.post("dead", "move", json!({ "until": 6, "source": "a" }))?;
    let id = started["operation"]["id"].as_str().context("no id")?;
    queues.audited("started to move 3 messages back")?;
    wait_for("two moves", LIMIT, || {
        Ok((queues.bodies("a")?.len() == 2).then_some(()))
    })?;

    let stopped = server
        .admin()
        .post(&format!("/operations/{id}/cancel"), Value::Null)?;
    let actor = stopped["stopped_by"].as_str().context("no operator")?;
    queues.audited(&format!("move cancelled: 2 of 3 done, stopped by {actor}"))?;

    let first = server.admin().get("/operations?max=1")?;
    let second = server
        .admin()
        .get(&format!("/operations?max=1&after={}", first["next"]))?;
    ensure!(
        second["operations"][0]["id"] == search["operation"]["id"],
        "{second}"
    );
    ensure!(second["next"].is_null(), "{second}");

    // A page ends after the batch that reaches 1 MiB.
    queues.create("large", None)?;
    let body = "x".repeat(1_000_000);
    queues.send("large", &[body.as_str(); 12])?;
    let mut page = queues.get("large/messages/export")?;
    ensure!(!page["next"].is_null(), "the export has only one page");
    while let Some(after) = page["next"].as_u64() {
        page = queues.get(&format!("large/messages/export?until=12&after={after}"))?;
    }
    queues.audited("12 messages")
}

#[test]
fn blocked_groups_are_listed_and_one_action_removes_a_poison_message() -> Result<()> {
    let server = Server::dev()?;
    let queues = Queues(&server);
    let shell = Shell::of(&server);
    queues.create("q.fifo", None)?;
    queues.create("dead.fifo", None)?;
    let send = |group: &str, id: &str| {
        let input = json!({
            "QueueUrl": "q.fifo", "MessageBody": id, "MessageGroupId": group, "MessageDeduplicationId": id,
        });
        queues.act("SendMessage", input)
    };

    for group in ["a", "b", "c"] {
        ensure!(send(group, group)?["Duplicate"].is_null());
    }
    ensure!(send("a", "a")?["Duplicate"] == true);
    let repeated = shell.done("send q.fifo --body a --group a --dedup a")?;
    ensure!(repeated.starts_with("duplicate"), "{repeated}");

    queues.receive("q.fifo", 10, 7_200)?;
    for group in ["a", "b", "c"] {
        send(group, &format!("after-{group}"))?;
    }
    server.advance(Duration::from_secs(3_600))?;
    let shown = queues.get("q.fifo?groups_after=1")?;
    ensure!(shown["blocked_groups_total"] == 3, "{shown}");
    ensure!(shown["blocked_groups"][0]["group"] == "b", "{shown}");

    let skipped = shell.exits("messages move q.fifo 1 --to dead.fifo --yes", 3)?;
    ensure!(skipped.contains("add --in-flight"), "{skipped}");
    shell.done("messages move q.fifo 1 --to dead.fifo --in-flight --yes")?;
    assert_eq!(queues.bodies("dead.fifo")?, ["a"]);
    ensure!(queues.receive("q.fifo", 10, 600)?[0]["Body"] == "after-a");
    Ok(())
}
