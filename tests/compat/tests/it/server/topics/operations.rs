//! Topics for operators: the verbs, the control port, the configuration file, definitions and metrics.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::{Launch, Scratch, Server, Shell};
use serde_json::{Value, json};

const TOPICS: &str = r#"
[[topic]]
name = "orders"
subscriptions = [
    { queue = "all", dlq = "dead" },
    { queue = "large", raw = true, filter = '{"total": [{"numeric": [">", 10]}]}', scope = "body" },
]

[[topic]]
name = "ledger.fifo"
content_based_deduplication = true
subscriptions = [{ queue = "books.fifo", raw = true }]
"#;

/// Runs a verb for each line, and returns what they printed.
fn run(shell: &Shell, lines: &str) -> Result<String> {
    lines.lines().map(|line| shell.done(line)).collect()
}

/// Returns one field of each item of a list.
fn column(list: &Value, field: &str) -> Value {
    list.as_array()
        .into_iter()
        .flatten()
        .map(|item| item[field].clone())
        .collect()
}

fn bodies(shell: &Shell, queue: &str) -> Result<Value> {
    let received = shell.json(&["receive", queue, "--max", "10", "--delete"])?;
    Ok(column(&received["messages"], "Body"))
}

fn file(folder: &Scratch, name: &str, text: &str) -> Result<String> {
    let path = folder.path().join(name);
    fs::write(&path, text)?;
    Ok(path.display().to_string())
}

/// Calls an SNS action for the topic `t` of a development server.
fn sns(server: &Server, action: &str) -> Result<Value> {
    let form = format!("TopicArn=arn:aws:sns:us-east-1:000000000000:t&Action={action}");
    let reply = server
        .connect()?
        .request("POST", "/", &[("accept", "application/json")], form.as_bytes())?;
    ensure!(reply.status == 200, "{}", reply.text());
    reply.json()
}

fn with_key(server: &Server, options: Value) -> Result<Shell> {
    let key = server.admin().create_key("acme", options)?;
    Ok(Shell::of(server)
        .variable("AWS_ACCESS_KEY_ID", &key.id)
        .variable("AWS_SECRET_ACCESS_KEY", &key.secret))
}

#[test]
fn the_verbs_work_with_an_access_key() -> Result<()> {
    let server = Server::managed()?;
    run(
        &Shell::operator(&server),
        "tenant create acme --account 200000000001",
    )?;
    let shell = with_key(&server, json!({}))?;
    run(
        &shell,
        r#"topic create orders
        sub create orders billing --create --raw --filter {"kind":["paid"]} --dlq dead
        group create orders emails --filter kind=new
        topic publish orders a&b=ü+ --attr kind=paid
        topic publish orders {"kind":"new"}"#,
    )?;
    assert_eq!(bodies(&shell, "billing")?, json!(["a&b=ü+"]));
    assert_eq!(shell.json("topic list")?["items"][0]["subscriptions"], 2);

    // Scope and filter change together, in both directions.
    run(
        &shell,
        r#"sub set orders billing --scope body --filter {"a":{"b":[1]}}"#,
    )?;
    let shown = &shell.json("topic show orders")?["subscriptions"][0];
    ensure!(
        shown["scope"] == "body" && shown["dlq"] == "dead" && shown["raw"] == true,
        "{shown}"
    );
    run(
        &shell,
        r#"sub set orders billing --scope attributes --filter {"n":[1]}"#,
    )?;
    let sender = with_key(&server, json!({ "scopes": ["send:orders"] }))?;
    run(&sender, "topic publish orders third --attr n:Number=1")?;
    assert_eq!(bodies(&shell, "billing")?, json!(["third"]));
    sender.fails("topic delete orders --yes", 6, "this permission")?;

    for (line, code, says) in [
        ("topic publish ordres m", 4, "did you mean orders?"),
        ("topic delete nope", 4, "holdfast topic list"),
        ("sub create orders nope", 4, "--create"),
        ("redrive start billing --yes", 2, "holdfast move DLQ QUEUE"),
        ("topic publish orders", 2, "--body"),
        ("topic create a.b", 2, "1 to 256 letters"),
        ("topic delete orders", 5, "with 2 subscriptions"),
        ("sub create orders biling", 4, "did you mean billing?"),
        ("sub create orders billing --raw=false", 5, "holdfast sub set"),
        ("sub set orders billing --filter {", 2, "FilterPolicy"),
        ("sub set orders billing", 2, "no setting"),
        ("sub test orders", 6, "operator token"),
        ("sub delete orders dead --yes", 4, "holdfast sub list orders"),
        ("sub delete orders billing", 5, "--yes"),
        ("group delete orders emails", 5, "with 1 message"),
        ("group delete orders other --yes", 4, "holdfast group list"),
    ] {
        shell.fails(line, code, says)?;
    }
    run(
        &shell,
        "group delete orders emails --yes\nsub delete orders billing --yes",
    )?;
    assert_eq!(shell.json("sub list orders")?["items"], json!([]));
    ensure!(run(&shell, "topic publish orders m")?.contains("was discarded"));
    run(&shell, "topic delete orders --yes")?;
    assert_eq!(shell.json("topic list")?["items"], json!([]));

    // A name from REST works in both spellings, and in no third one.
    ensure!(!run(&shell, "group create a.b g --from earliest\ntopic publish a.b m")?.contains("note"));
    ensure!(run(&shell, "group create a-b g --from earliest")?.contains("copied no messages"));
    run(&shell, "topic show a.b\ngroup list a-b\nsub delete a.b a.b --yes")?;
    shell.fails("topic delete a:b --yes", 4, "does not exist")?;
    Shell::operator(&server).fails("key create --tenant acme --scope send:a.b", 2, "send:a-b")?;
    let sender = with_key(&server, json!({ "scopes": ["send:a-b", "send:c.fifo"] }))?;
    run(&sender, "topic publish a.b m")?;
    Ok(())
}

#[test]
fn operators_act_for_an_account_and_the_audit_log_has_their_changes() -> Result<()> {
    let server = Server::managed()?;
    let shell = Shell::operator(&server);
    run(
        &shell,
        "tenant create acme --account 200000000001\ntopic create orders --tenant acme",
    )?;
    let usage = &shell.json("tenant show acme")?["usage"];
    ensure!(usage["queues"] == 1 && usage["bytes"] == 8_192, "{usage}");
    shell.fails("tenant delete acme --yes", 5, "topics")?;
    run(
        &shell,
        "group create orders emails --tenant acme
        sub set orders orders--emails --filter {\"a\":[\"b\"]} --tenant acme
        topic publish orders m --tenant acme
        group delete orders emails --yes --tenant acme",
    )?;
    let notes = &shell.json("audit")?["notes"];
    assert_eq!(
        column(notes, "action"),
        json!([
            "group.delete",
            "queue.delete",
            "subscription.set",
            "group.create",
            "queue.create",
            "tenant.delete",
            "tenant.delete",
            "topic.create",
            "tenant.create"
        ])
    );
    assert_eq!([&notes[5]["rejected"], &notes[6]["rejected"]], [true, true]);
    assert_eq!(notes[0]["target"], "200000000001/orders/emails");
    assert_eq!(notes[2]["target"], "200000000001/orders");

    run(&shell, "topic create other --tenant 200000000002")?;
    for (query, names, next) in [
        ("max=1", "orders", Some("200000000001/orders")),
        ("max=1&after=200000000001/orders", "other", None),
        ("tenant=acme", "orders", None),
        ("prefix=ot", "other", None),
    ] {
        let page = server.admin().get(&format!("/topics?{query}"))?;
        ensure!(
            column(&page["topics"], "name") == json!([names]) && page["next"].as_str() == next,
            "{query}: {page}"
        );
    }
    let admin = server.admin();
    let nobody = server.admin().anonymous();
    for (caller, request, status) in [
        (&nobody, "GET /topics", 401),
        (&nobody, "GET /tenants/acme/api/groups?topic=orders", 401),
        (&nobody, "POST /tenants/acme/sns/ListTopics", 401),
        (&admin, "POST /tenants/acme/sns/Unknown", 400),
        (&admin, "GET /topics?after=x", 400),
        (&admin, "GET /topics/acme/other/subscriptions", 404),
    ] {
        assert_eq!(caller.try_call(request, &Value::Null)?.0, status, "{request}");
    }
    Ok(())
}

#[test]
fn a_test_predicts_what_the_metrics_count() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    run(
        &shell,
        r#"topic create t
        sub create t all --create
        sub create t picky --create --filter {"kind":["paid"]}
        queue create closed --attribute Policy={"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage"}}
        sub create t closed --dlq dead
        sub create t gone --create
        queue delete gone --yes
        sub create t raw --create --raw"#,
    )?;
    let message = "x".repeat(1_024) + &(0..11).map(|n| format!(" --attr a{n}=v")).collect::<String>();
    let tested = &shell.json(&format!("sub test t {message}"))?["subscriptions"];
    assert_eq!(
        column(tested, "result"),
        json!(["delivered", "filtered", "dead_lettered", "dropped", "dropped"])
    );
    assert_eq!(tested[1]["reason"], "no attribute kind");
    shell.exits(&format!("topic publish t {message}"), 3)?;
    let page = server.get("/metrics")?.text();
    let labels = r#"tenant="000000000000",topic="t""#;
    ensure!(
        page.contains(&format!("holdfast_topic_published_total{{{labels}}} 1\n")),
        "{page}"
    );
    for (result, count) in [
        ("delivered", 1),
        ("filtered", 1),
        ("dead_lettered", 1),
        ("dropped", 2),
    ] {
        let line = format!("holdfast_topic_deliveries_total{{{labels},result=\"{result}\"}} {count}\n");
        ensure!(page.contains(&line), "{line} is not in {page}");
    }
    let (found, _) = shell.run("doctor")?;
    ensure!(
        found.matches("cannot deliver to gone").count() == 1 && found.contains("queue create gone"),
        "{found}"
    );

    sns(&server, "Subscribe&Protocol=email&Endpoint=a@example.org")?;
    assert_eq!(shell.json("sub list t")?["items"][5]["state"], "unsupported");
    sns(
        &server,
        "Subscribe&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:000000000000:nowhere",
    )?;
    assert_eq!(shell.json("sub list t")?["items"][6]["state"], "no-queue");

    // An account with many topics does not push out the series of another.
    run(&shell, "topic create u\ntopic create v --tenant 200000000001")?;
    let page = server.get("/metrics?queues=2")?.text();
    ensure!(
        page.contains(r#"topic="v""#) && !page.contains(r#"topic="u""#),
        "{page}"
    );
    ensure!(page.contains("holdfast_metrics_topics_omitted 1\n"), "{page}");
    run(&shell, "topic delete t --yes")?;
    ensure!(!server.get("/metrics")?.text().contains(labels));
    Ok(())
}

#[test]
fn a_batch_in_parts_reports_the_part_that_a_quota_refuses() -> Result<()> {
    let server = Server::dev()?;
    run(
        &Shell::of(&server),
        "topic create t\ntenant create acme --account 000000000000 --max-messages 1000",
    )?;
    let mut sqs = server.sqs();
    let queues = (0..101).map(|n| format!("q{n}")).collect::<Vec<_>>();
    for queue in &queues {
        sqs.create_queue(queue, json!({}))?;
        sns(
            &server,
            &format!("Subscribe&Protocol=sqs&Endpoint=arn:aws:sqs:us-east-1:000000000000:{queue}"),
        )?;
    }
    // Nine messages make 909 copies, so the tenth needs a second command.
    let entry = "&PublishBatchRequestEntries.member";
    let entries: String = (1..=10)
        .map(|n| format!("{entry}.{n}.Id={n}{entry}.{n}.Message=m"))
        .collect();
    let answer = sns(&server, &format!("PublishBatch{entries}"))?;
    assert_eq!(answer["Successful"].as_array().map(Vec::len), Some(9));
    assert_eq!(column(&answer["Failed"], "Id"), json!(["10"]));
    assert_eq!(answer["Failed"][0]["Code"], "Throttled");
    for queue in &queues {
        assert_eq!(sqs.counters(queue)?, [9, 0, 0]);
    }
    Ok(())
}

#[test]
fn a_peek_shows_what_a_receiver_gets() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    run(
        &shell,
        "topic create t
        sub create t wrapped --create
        sub create t raw --create --raw
        topic publish t hello --subject greeting --attr a=b",
    )?;
    for queue in ["wrapped", "raw"] {
        let peeked = &shell.json(&["peek", queue, "--reveal"])?["messages"][0];
        let received = &server.sqs().receive(queue, 30)?[0];
        assert_eq!(peeked["body"], received["Body"]);
        assert_eq!(peeked["message_id"], received["MessageId"]);
        assert_eq!(peeked["body"] == "hello", queue == "raw");
    }
    Ok(())
}

#[test]
fn definitions_carry_topics_to_another_server_without_secrets() -> Result<()> {
    let first = Server::dev()?;
    let second = Server::dev()?;
    let folder = Scratch::new("topics")?;
    let from = Shell::of(&first);
    let to = Shell::of(&second);
    // Versions without topics refuse the field.
    ensure!(!run(&from, "definitions export")?.contains("topics"));
    run(
        &from,
        r#"topic create t --attribute DisplayName=old
        topic create u.fifo --attribute ContentBasedDeduplication=true
        sub create t q --create --dlq dead --filter {"a":["b"]}
        sub create t http://127.0.0.1:9/open
        sub create t http://user:hidden@127.0.0.1:9/closed
        group create v.plain emails"#,
    )?;
    let exported = from.exits("definitions export", 3)?;
    ensure!(
        !exported.contains("hidden") && !exported.contains("sns-hook"),
        "{exported}"
    );
    let (exported, warning) = exported.split_once("warning: ").context("a warning")?;
    ensure!(
        warning.contains("1 of the webhooks of topic 000000000000/t"),
        "{warning}"
    );
    let listed = first.admin().get("/topics/000000000000/t/subscriptions")?;
    ensure!(!listed.to_string().contains("hidden"), "{listed}");
    assert_eq!(
        column(&listed["subscriptions"], "state"),
        json!(["ok", "pending", "pending"])
    );

    let import = |wanted: &Value| -> Result<()> {
        let path = file(&folder, "definitions.json", &wanted.to_string())?;
        let before = run(&to, "definitions export")?;
        assert_eq!(to.run(&["definitions", "diff", &path])?.1, 1);
        assert_eq!(run(&to, "definitions export")?, before);
        run(
            &to,
            &format!("definitions import {path}\ndefinitions diff {path}"),
        )?;
        assert_eq!(to.json("definitions export")?, *wanted);
        Ok(())
    };
    let mut wanted: Value = serde_json::from_str(exported)?;
    wanted["topics"][1]["attributes"]["DataProtectionPolicy"] = r#"{"Name":"a"}"#.into();
    import(&wanted)?;
    assert_eq!(to.json("group list v.plain")?["items"][0]["messages"], 0);
    let topic = &mut wanted["topics"][0];
    topic["attributes"]["DisplayName"] = "new".into();
    topic["attributes"]["DataProtectionPolicy"] = r#"{"Name":"b"}"#.into();
    topic["tags"]["team"] = "shop".into();
    let attributes = &mut topic["subscriptions"][0]["attributes"];
    attributes["FilterPolicy"] = r#"{"a":{"b":[1]}}"#.into();
    attributes["FilterPolicyScope"] = "MessageBody".into();
    attributes["RawMessageDelivery"] = "true".into();
    import(&wanted)?;

    // Webhooks that never confirm can be deleted, as they are listed: without their credentials.
    assert!(from.json("sub list t")?.to_string().contains("://****@"));
    for pending in from.json("sub list t")?["items"]
        .as_array()
        .context("items")?
        .iter()
        .skip(1)
    {
        from.done(&[
            "sub",
            "delete",
            "t",
            pending["subscriber"].as_str().context("a URL")?,
            "--yes",
        ])?;
    }
    assert_eq!(
        column(&from.json("sub list t")?["items"], "subscriber"),
        json!(["q"])
    );
    Ok(())
}

#[test]
fn definitions_carry_declared_archives_and_delete_one_only_on_request() -> Result<()> {
    let folder = Scratch::new("topics")?;
    let declared = "[[topic]]\nname = 'a'\narchive = '7d'\n[[topic]]\nname = 'b.fifo'\narchive = '1h'";
    let config = file(&folder, "holdfast.toml", declared)?;
    let first = Server::start(Launch::dev().variable("HOLDFAST_CONFIG", &config))?;
    let second = Server::dev()?;
    let to = Shell::of(&second);
    let import = |wanted: &Value| -> Result<String> {
        let path = file(&folder, "definitions.json", &wanted.to_string())?;
        run(
            &to,
            &format!("definitions import {path}\ndefinitions diff {path}"),
        )
    };

    let exported = Shell::of(&first).json("definitions export")?;
    assert_eq!(column(&exported["topics"], "archive"), json!([604_800, 3_600]));
    import(&exported)?;
    assert_eq!(to.json("definitions export")?, exported);

    let mut wanted = exported.clone();
    wanted["topics"][0]["archive"] = Value::Null;
    import(&wanted)?;
    assert_eq!(to.json("definitions export")?, exported);

    wanted["topics"][0]["archive"] = 0.into();
    let printed = import(&wanted)?;
    ensure!(printed.contains("which deletes its messages"), "{printed}");
    let left = to.json("definitions export")?;
    assert_eq!(column(&left["topics"], "archive"), json!([null, 3_600]));
    Ok(())
}

#[test]
fn topics_of_the_file_are_created_and_never_changed() -> Result<()> {
    let folder = Scratch::new("topics")?;
    let path = file(&folder, "good.toml", TOPICS)?;
    let mut server = Server::start(Launch::dev().variable("HOLDFAST_CONFIG", &path))?;
    let shell = Shell::of(&server);
    run(
        &shell,
        r#"topic publish orders {"total":5}
        topic publish orders {"total":50}
        topic publish ledger.fifo once --group g
        topic publish ledger.fifo once --group g
        sub set orders large --raw=false --filter {"total":[{"numeric":[">",10]}]}
        sub delete orders all --yes"#,
    )?;
    assert_eq!(bodies(&shell, "large")?, json!([r#"{"total":50}"#]));
    assert_eq!(bodies(&shell, "books.fifo")?, json!(["once"]));
    server.stop()?;
    server.restart()?;
    let items = &Shell::of(&server).json("sub list orders")?["items"];
    assert_eq!(column(items, "subscriber"), json!(["large", "all"]));
    assert_eq!(items[0]["raw"], false);
    assert_eq!(items[1]["dlq"], "dead");
    let shell = Shell::of(&server);
    run(&shell, "queue delete all --yes\ntopic publish orders m")?;
    assert_eq!(server.sqs().counters("dead")?, [1, 0, 0]);
    let log = String::from_utf8(server.log())?;
    ensure!(
        log.matches("a topic differs").count() == 1 && log.contains("RawMessageDelivery"),
        "{log}"
    );

    let path = file(&folder, "bad.toml", &TOPICS.replace("numeric", "numerical"))?;
    let (said, code) = shell.run(&["config", "validate", "--dev", "--config", &path])?;
    ensure!(
        code == 2 && said.contains("type numerical") && said.contains("line 6"),
        "{said}"
    );
    Ok(())
}
