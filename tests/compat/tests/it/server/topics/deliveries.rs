//! What became of a publish, and edits of subscriptions, through the command line.

use anyhow::{Result, ensure};
use harness::cluster::{LIMIT, Trio};
use harness::{Server, Shell, run_over_redis, wait_for};
use serde_json::{Value, json};

/// A topic with a subscription for each result. Only a message with the attribute `n` passes a filter.
const SETUP: &str = r#"topic create t
    sub create t open --create --filter {"n":[1]}
    queue create closed --attribute Policy={"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage"}}
    sub create t closed --dlq dead --filter {"n":[1]}
    sub create t gone --create --filter {"n":[1]}
    queue delete gone --yes"#;
const MATCHING: &str = "topic publish t first --attr n:Number=1";
const FILTERED: &str = "topic publish t second --attr n=1";

fn run(shell: &Shell, lines: &str) -> Result<String> {
    lines.lines().map(|line| shell.done(line)).collect()
}

fn says(shell: &Shell, line: &str, expected: &str) -> Result<()> {
    let said = run(shell, line)?;
    ensure!(said.contains(expected), "{line}: {said}");
    Ok(())
}

/// Returns these fields of each item of a list.
fn rows(list: &Value, pointers: &str) -> Value {
    let row = |item: &Value| {
        pointers
            .split(' ')
            .map(|pointer| item.pointer(pointer).cloned())
            .collect::<Value>()
    };
    list.as_array().into_iter().flatten().map(row).collect()
}

fn totals(shell: &Shell) -> Result<Value> {
    let stats = shell.json("sub stats t")?;
    Ok(rows(
        &stats["subscriptions"],
        "/totals/delivered /totals/filtered /totals/dead_lettered /totals/dropped",
    ))
}

#[test]
fn totals_count_each_result_with_its_cause() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    run(&shell, SETUP)?;
    let printed = shell.exits(MATCHING, 3)?;
    ensure!(
        printed.contains("delivered to 1 of 3, 1 dead-lettered, 1 dropped\n"),
        "{printed}"
    );
    says(&shell, FILTERED, "delivered to 0 of 3, 3 filtered out\n")?;
    run(
        &shell,
        "sub create t late --create --raw\ntopic publish t m --dry-run\nsub test t",
    )?;
    let attributes: String = (0..11).map(|number| format!(" --attr a{number}=v")).collect();
    shell.exits(&format!("topic publish t third{attributes}"), 3)?;
    assert_eq!(
        totals(&shell)?,
        json!([[1, 2, 0, 0], [0, 2, 1, 0], [0, 2, 0, 1], [0, 0, 0, 1]])
    );
    assert_eq!(
        rows(
            &shell.json("sub stats t")?["subscriptions"],
            "/state /blocked_by /totals/failures/0/causes/0/code"
        ),
        json!([
            ["ok", null, null],
            ["blocked", "denied", "denied"],
            ["queue_missing", null, "queue_missing"],
            ["ok", null, "needs_envelope"]
        ])
    );
    says(&shell, "sub stats t", "3 messages published since 2")?;
    says(
        &shell,
        "sub stats t",
        "gone: 1 dropped (the queue does not exist)",
    )?;
    run(&shell, "topic delete t --yes\ntopic create t")?;
    says(&shell, "sub stats t", "0 messages published")
}

#[test]
fn the_same_holds_over_redis_with_partitions() -> Result<()> {
    run_over_redis(&[
        "server::topics::deliveries::totals_count",
        "server::topics::deliveries::an_edit",
    ])
}

#[test]
fn every_node_shows_the_totals_of_all_and_a_new_leader_says_when_it_began() -> Result<()> {
    let mut trio = Trio::form()?;
    let shells: Vec<_> = trio.nodes.iter().map(Shell::of).collect();
    wait_for("totals", LIMIT, || {
        Ok(run(&shells[0], "topic create t\nsub stats t").ok())
    })?;
    let since = |shell: &Shell| anyhow::Ok(shell.json("sub stats t")?["totals"]["since"].to_string());
    // A busy machine may hold an election meanwhile, which starts the count again.
    let (began, seen) = wait_for("a round without an election", LIMIT, || {
        run(&shells[0], &format!("topic delete t --yes\n{SETUP}"))?;
        let began = since(&shells[0])?;
        for shell in &shells {
            shell.exits(MATCHING, 3)?;
            shell.done(FILTERED)?;
        }
        let seen: Vec<_> = shells.iter().map(totals).collect::<Result<_>>()?;
        Ok((since(&shells[0])? == began).then_some((began, seen)))
    })?;
    assert_eq!(seen, vec![json!([[3, 3, 0, 0], [0, 3, 3, 0], [0, 3, 0, 3]]); 3]);
    let leader = trio.leader()?;
    trio.nodes[leader].kill()?;
    let survivor = &shells[(leader + 1) % 3];
    ensure!(wait_for("a new leader", LIMIT, || Ok(since(survivor).ok()))? > began);
    assert_eq!(totals(survivor)?[0], json!([0, 0, 0, 0]));
    Ok(())
}

#[test]
fn recent_publishes_keep_the_causes_of_their_time() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    run(&shell, SETUP)?;
    shell.exits(MATCHING, 3)?;
    run(&shell, &format!("{FILTERED}\nsub set t open --filter {{}}"))?;
    let recent = &shell.json("topic recent t")?["publishes"];
    assert_eq!(
        rows(recent, "/body /delivered"),
        json!([["second", 0], ["first", 1]])
    );
    assert_eq!(
        rows(&recent[1]["results"], "/result /causes/0/code"),
        json!([
            ["delivered", null],
            ["dead_lettered", "denied"],
            ["dropped", "queue_missing"]
        ])
    );
    says(
        &shell,
        "topic recent t",
        "open: filtered out (n is a String; equals needs a Number)",
    )?;
    let fifo = "topic publish f.fifo m --group g --dedup d";
    run(
        &shell,
        &format!("topic create f.fifo\ngroup create f.fifo g\n{fifo}"),
    )?;
    says(&shell, fifo, "duplicate")?;
    says(&shell, "topic recent f.fifo", "duplicate")?;
    says(&shell, "sub stats f.fifo", "1 message published")?;

    let server = Server::managed()?;
    let shell = Shell::operator(&server);
    run(
        &shell,
        "tenant create shop --account 200000000001\ntopic create t --tenant shop\ntopic publish t m --tenant shop",
    )?;
    shell.fails(
        "topic recent t --tenant shop",
        5,
        "holdfast sub stats t --tenant shop",
    )?;
    says(&shell, "sub stats t --tenant shop", "1 message published")
}

#[test]
fn an_edit_is_made_whole_or_not_at_all() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    run(
        &shell,
        "topic create t\nsub create t billing --create --dlq failures --filter {\"a\":[1]}",
    )?;
    let settings = || {
        anyhow::Ok(rows(
            &shell.json("sub list t")?["items"],
            "/filter /scope /raw /dlq",
        ))
    };
    for line in [
        "sub set t billing --scope body --filter {",
        "sub set t billing --raw --attribute DeliveryPolicy={",
        "sub set t billing --raw --dlq unwanted --filter {",
        "sub create t unwanted --create --filter {",
    ] {
        shell.fails(line, 2, "Policy")?;
        assert_eq!(
            settings()?,
            json!([[{ "a": [1] }, "attributes", false, "failures"]])
        );
    }
    ensure!(!run(&shell, "queue list")?.contains("unwanted"));
    says(
        &shell,
        "sub set t billing --dlq falures",
        "created queue falures; did you mean failures?",
    )?;
    shell.done(r#"sub set t billing --raw --scope body --filter {"a":{"b":[1]}} --dlq="#)?;
    assert_eq!(settings()?, json!([[{ "a": { "b": [1] } }, "body", true, null]]));
    Ok(())
}

#[test]
fn lists_without_a_topic_cover_all_topics() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    run(
        &shell,
        &format!(
            "{SETUP}\ngroup create user.created mails\ntopic create {}",
            "x".repeat(256)
        ),
    )?;
    let listed = rows(&shell.json("sub list")?["items"], "/topic /state");
    let of_group = ["user-created", "confirmed"];
    assert_eq!(
        listed,
        json!([
            ["t", "confirmed"],
            ["t", "denied"],
            ["t", "no-queue"],
            of_group,
            of_group
        ])
    );
    let groups = rows(&shell.json("group list")?["items"], "/topic /group");
    assert_eq!(groups, json!([["user.created", "mails"]]));
    Ok(())
}
