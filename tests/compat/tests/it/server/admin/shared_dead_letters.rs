//! Queues and subscribers share a dead-letter queue: each message returns to its own queue, and none blocks the others.

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Server, Shell, wait_for};
use serde_json::{Value, json};

use crate::fixtures::webhook_endpoint::Endpoint;

/// Fills `dead` with the messages us1, eu1, us2 and eu2 of the filtered subscriptions `eu` and `us`, whose queues are
/// missing.
fn fail_deliveries(shell: &Shell) -> Result<()> {
    shell.done("topic create orders")?;
    for region in ["eu", "us"] {
        let filter = json!({ "region": [region] });
        shell.done(&format!(
            "sub create orders {region} --create --raw --dlq dead --filter {filter}"
        ))?;
        shell.done(&format!("queue delete {region} --yes"))?;
    }

    for body in ["us1", "eu1", "us2", "eu2"] {
        shell.done(&format!(
            "topic publish orders {body} --attr region={}",
            &body[..2]
        ))?;
    }
    Ok(())
}

/// Starts a server with the dead letters of [`fail_deliveries`], and creates the named queues again.
fn server_with_dead_letters(queues: &[&str]) -> Result<(Server, Shell)> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);

    fail_deliveries(&shell)?;
    for queue in queues {
        shell.done(&format!("queue create {queue}"))?;
    }
    Ok((server, shell))
}

/// Returns the sorted bodies of a queue's messages, without receiving them.
fn bodies(shell: &Shell, queue: &str) -> Result<Vec<String>> {
    let listed = shell.json(&format!("peek {queue} --reveal"))?;
    let messages = listed["messages"].as_array().context("no messages")?;

    let mut bodies: Vec<_> = messages
        .iter()
        .filter_map(|message| message["body"].as_str())
        .map(str::to_owned)
        .collect();
    bodies.sort();
    Ok(bodies)
}

#[test]
fn a_move_to_one_subscriber_takes_only_its_messages_and_names_the_rest() -> Result<()> {
    let (_server, shell) = server_with_dead_letters(&["eu", "us"])?;
    shell.fails("move dead eu --limit 1", 5, "also the dead-letter queue of us")?;
    shell.done("move dead eu --dry-run")?;
    assert_eq!(bodies(&shell, "dead")?.len(), 4);

    let output = shell.exits("move dead eu", 3)?;
    ensure!(output.contains("moved 2 messages from dead to eu"), "{output}");
    ensure!(output.contains("left: 2 messages for us"), "{output}");
    ensure!(output.contains("holdfast redrive start dead"), "{output}");
    assert_eq!(bodies(&shell, "eu")?, ["eu1", "eu2"]);

    shell.done("redrive start dead --yes --wait")?;
    assert_eq!(bodies(&shell, "us")?, ["us1", "us2"]);
    Ok(())
}

#[test]
fn a_move_to_one_subscriber_needs_only_an_access_key() -> Result<()> {
    let server = Server::managed()?;
    let key = server.admin().create_account("shop", "200000000001")?;
    let shell = Shell::of(&server).key(&key);
    fail_deliveries(&shell)?;
    // Without `--dev`, `eu` cannot be created again for a minute, so a new subscriber is the destination.
    shell.done("sub create orders asia --create --raw --dlq dead")?;

    let output = shell.exits("move dead asia", 3)?;

    ensure!(output.contains("moved 0 messages"), "{output}");
    ensure!(
        output.contains("left: 4 messages for the other subscribers: eu, us"),
        "{output}"
    );
    Ok(())
}

#[test]
fn a_key_with_scopes_moves_nothing_out_of_a_shared_dead_letter_queue() -> Result<()> {
    let server = Server::managed()?;
    let key = server.admin().create_account("shop", "200000000001")?;
    let owner = Shell::of(&server).key(&key);
    fail_deliveries(&owner)?;
    owner.done("sub create orders asia --create --raw --dlq dead")?;
    owner.done("send plain --create x")?;

    let scopes = json!({ "scopes": ["recv:*", "send:*"] });
    let scoped = Shell::of(&server).key(&server.admin().create_key("shop", scopes)?);
    scoped.fails("move dead asia --yes", 5, "this key may not list them")?;

    let output = scoped.done("move plain asia")?;
    ensure!(output.contains("moved 1 message"), "{output}");
    Ok(())
}

#[test]
fn a_redrive_to_one_subscriber_reports_the_messages_of_the_others() -> Result<()> {
    let (_server, shell) = server_with_dead_letters(&["eu", "us"])?;

    let output = shell.exits("redrive start dead --to eu --yes --wait", 3)?;

    ensure!(
        output.contains("2 messages for the other subscribers: us"),
        "{output}"
    );
    assert_eq!(bodies(&shell, "eu")?, ["eu1", "eu2"]);
    Ok(())
}

#[test]
fn a_selection_for_one_subscriber_must_not_have_the_messages_of_another() -> Result<()> {
    let (_server, shell) = server_with_dead_letters(&["eu", "us"])?;

    for selection in ["--until 4", "--until 4 --from=", "--text 1"] {
        let line = format!("messages move dead {selection} --to eu --yes");
        shell.fails(&line, 5, "would get the dead letters of other queues")?;
    }
    shell.done("messages move dead --text eu --to eu --yes --wait")?;

    assert_eq!(bodies(&shell, "eu")?, ["eu1", "eu2"]);
    Ok(())
}

#[test]
fn a_move_to_an_unrelated_queue_takes_all_dead_letters() -> Result<()> {
    let (_server, shell) = server_with_dead_letters(&["parked"])?;

    shell.done("move dead parked")?;

    assert_eq!(bodies(&shell, "parked")?, ["eu1", "eu2", "us1", "us2"]);
    Ok(())
}

#[test]
fn a_redrive_names_the_missing_queue_of_a_subscriber() -> Result<()> {
    let (_server, shell) = server_with_dead_letters(&["eu"])?;

    let output = shell.exits("redrive start dead --yes --wait", 3)?;
    ensure!(output.contains("2 messages for the missing queue us"), "{output}");
    ensure!(output.contains("holdfast queue create us"), "{output}");
    assert_eq!(bodies(&shell, "eu")?, ["eu1", "eu2"]);

    shell.done("queue create us")?;
    shell.done("redrive start dead --yes --wait")?;
    assert_eq!(bodies(&shell, "us")?, ["us1", "us2"]);
    Ok(())
}

#[test]
fn chosen_and_resent_dead_letters_go_to_their_own_subscribers() -> Result<()> {
    let (server, shell) = server_with_dead_letters(&["eu", "us"])?;

    let sources = server.admin().get("/queues/000000000000/dead/sources")?;
    let backlog = |queue: &str| json!({ "queue": queue, "exists": true, "messages": 2 });
    assert_eq!(sources["returnable"], 4);
    assert_eq!(
        sources["sources"][0]["subscribers"],
        json!([backlog("eu"), backlog("us")])
    );

    shell.done("messages resend dead 1 --delete-original")?;
    shell.done("messages move dead 2 --yes")?;
    shell.done("messages move dead --text us2 --yes --wait")?;
    shell.done("messages move dead --until 4 --yes --wait")?;

    assert_eq!(bodies(&shell, "eu")?, ["eu1", "eu2"]);
    assert_eq!(bodies(&shell, "us")?, ["us1", "us2"]);
    Ok(())
}

/// Subscribes a webhook without retries, and lets it fail until a new message is in `dead`.
fn fail_webhook(server: &Server, topic: &str, endpoint: &Endpoint) -> Result<()> {
    let shell = Shell::of(server);
    let policy = json!({ "healthyRetryPolicy": { "numRetries": 0 } });
    let url = &endpoint.url;
    shell.done(&format!("topic create {topic}"))?;
    shell.done(&format!(
        "sub create {topic} {url} --raw --dlq dead --attribute DeliveryPolicy={policy}"
    ))?;

    let confirmation: Value = endpoint.next()?.answer("200 OK")?.json()?;
    let link = confirmation["SubscribeURL"].as_str().context("no link")?;
    let query = link.split_once('?').context("no query")?.1;
    let confirmed = server
        .connect()?
        .request("GET", &format!("/?{query}"), &[], b"")?;
    ensure!(confirmed.status == 200, "{}", confirmed.text());

    shell.done(&format!("topic publish {topic} {topic}"))?;
    endpoint.next()?.answer("500 Broken")?;
    wait_for("a dead letter", LIMIT, || {
        Ok(bodies(&shell, "dead")?
            .iter()
            .any(|body| body == topic)
            .then_some(()))
    })
}

#[test]
fn a_deleted_webhook_does_not_block_the_redrive_of_another() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let deleted = Endpoint::new()?;
    let kept = Endpoint::new()?;
    fail_webhook(&server, "first", &deleted)?;
    fail_webhook(&server, "second", &kept)?;
    shell.done(&["sub", "delete", "first", &deleted.url, "--yes"])?;

    let output = shell.exits("redrive start dead --yes --wait", 3)?;
    assert_eq!(kept.next()?.answer("200 OK")?.body, b"second");
    ensure!(output.contains("failed after 1 message"), "{output}");
    ensure!(
        output.contains("left: 1 message for the deleted webhook"),
        "{output}"
    );
    ensure!(
        output.contains("holdfast redrive start dead --to QUEUE"),
        "{output}"
    );
    ensure!(!output.contains("again"), "{output}");

    let listed = shell.done("redrive list dead")?;
    ensure!(
        listed.contains("left: 1 message for the deleted webhook"),
        "{listed}"
    );

    shell.done("queue create rescued")?;
    shell.done("redrive start dead --to rescued --yes --wait")?;
    assert_eq!(bodies(&shell, "rescued")?, ["first"]);
    Ok(())
}

/// Starts a server whose queue `dead` has one dead letter each of the queues `eu` and `us`.
fn server_with_two_sources() -> Result<(Server, Shell)> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let mut sqs = server.sqs();

    for queue in ["eu", "us"] {
        shell.done(&format!("queue create {queue} --dlq dead --max-receives 1"))?;
        shell.done(&format!("send {queue} {queue}1"))?;
        sqs.receive(queue, 0)?;
        sqs.receive(queue, 0)?;
    }
    Ok((server, shell))
}

#[test]
fn no_command_gives_one_source_queue_the_dead_letters_of_another() -> Result<()> {
    let (_server, shell) = server_with_two_sources()?;

    for line in [
        "move dead eu",
        "redrive start dead --to eu",
        "messages move dead --until 2 --to eu",
        "messages move dead --text 1 --to eu",
    ] {
        shell.fails(
            &format!("{line} --yes"),
            5,
            "would get the dead letters of other queues",
        )?;
    }
    assert_eq!(bodies(&shell, "dead")?, ["eu1", "us1"]);

    shell.done("redrive start dead --from eu --yes --wait")?;
    assert_eq!(bodies(&shell, "eu")?, ["eu1"]);

    // Naming the source is a deliberate choice.
    shell.done("redrive start dead --from us --to eu --yes --wait")?;
    assert_eq!(bodies(&shell, "eu")?, ["eu1", "us1"]);
    Ok(())
}

#[test]
fn a_move_leaves_the_dead_letters_of_a_queue_that_no_longer_shares() -> Result<()> {
    let (_server, shell) = server_with_two_sources()?;
    shell.done("queue set us --dlq own --max-receives 1")?;

    let output = shell.exits("move dead eu", 3)?;

    ensure!(output.contains("it is a dead letter of us"), "{output}");
    assert_eq!(bodies(&shell, "eu")?, ["eu1"]);
    assert_eq!(bodies(&shell, "dead")?, ["us1"]);
    Ok(())
}

#[test]
fn dead_letters_keep_their_owners_when_redrive_policies_change() -> Result<()> {
    for changed in [&["us"][..], &["eu"], &["eu", "us"]] {
        let (server, shell) = server_with_two_sources()?;
        for queue in changed {
            shell.done(&format!("queue set {queue} --dlq own --max-receives 1"))?;
        }

        for line in [
            "redrive start dead --to eu --wait",
            "messages move dead --until 2 --to eu",
            "messages move dead --text 1 --to eu",
        ] {
            shell.fails(
                &format!("{line} --yes"),
                5,
                "would get the dead letters of other queues",
            )?;
        }
        if changed == ["us"] {
            let reply = server.rest().send("POST /api/queues/redrive?queue=eu", b"")?;
            assert_eq!(reply.status, 409);
        }

        shell.exits("move dead eu", if changed == ["eu"] { 5 } else { 3 })?;
        ensure!(bodies(&shell, "dead")?.contains(&"us1".to_owned()), "{changed:?}");
    }
    Ok(())
}

#[test]
fn a_redrive_over_plain_http_does_not_take_the_dead_letters_of_subscribers() -> Result<()> {
    let (server, shell) = server_with_dead_letters(&["eu", "us"])?;
    shell.done("queue create work --dlq dead --max-receives 1")?;

    let reply = server.rest().send("POST /api/queues/redrive?queue=work", b"")?;

    assert_eq!(reply.status, 409);
    Ok(())
}

#[test]
fn a_bulk_move_that_leaves_messages_without_a_source_is_incomplete() -> Result<()> {
    let (_server, shell) = server_with_two_sources()?;
    shell.done("send dead direct")?;

    let output = shell.exits("messages move dead --until 3 --yes --wait", 3)?;

    ensure!(output.contains("moved 2 messages"), "{output}");
    ensure!(output.contains("cannot move 1 message"), "{output}");
    Ok(())
}
