//! What scripts, settings and exports of earlier releases rely on.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, SECRET, Trio, create_queue};
use harness::{Launch, Port, Redis, Scratch, Server, Shell, Signer, run_to_end};
use serde_json::{Value, json};

const DEFAULT_ACCOUNT: &str = "000000000000";
const ACME: &str = "200000000001";

/// Runs `config validate` for a data directory; returns what it printed and its exit code.
fn validate(data_dir: &Path, variables: &[(&'static str, &str)]) -> Result<(String, i32)> {
    let shell = Shell {
        endpoint: String::new(),
        variables: variables
            .iter()
            .map(|(name, value)| (*name, (*value).to_owned()))
            .collect(),
    };
    let data_dir = data_dir.to_str().context("a path")?;
    shell.run(&["config", "validate", "--dev", "--data-dir", data_dir])
}

#[test]
fn redis_addr_of_another_program_does_not_hide_a_journal() -> Result<()> {
    let port = Port::reserve()?;
    let address = port.address().to_string();
    // Keeps this server on its disk when the suite runs over Redis.
    let mut server = Server::start(Launch::dev().variable("REDIS_ADDR", ""))?;
    Shell::of(&server).done("queue create orders")?;
    Shell::of(&server).done("send orders --body kept")?;
    for value in [&*address, "not a URL of ours"] {
        let (said, code) = validate(&server.data_dir(), &[("REDIS_ADDR", value)])?;
        ensure!(code == 0 && said.contains("REDIS_ADDR has no effect"), "{said}");
        server.stop()?;
        server.set_variable("REDIS_ADDR", value);
        server.restart()?;
        ensure!(server.logged("REDIS_ADDR has no effect"), "{}", server.log_tail());
        ensure!(Shell::of(&server).done("peek orders --reveal")?.contains("kept"));
    }
    server.stop()?;

    let home = Scratch::new("settings")?;
    let file = home.path().join("holdfast.toml");
    fs::write(&file, format!("[redis]\nurl = '{address}'\n"))?;
    let stray = ("REDIS_ADDR", &*address);
    for variables in [
        &[("HOLDFAST_REDIS_URL", &*address)][..],
        &[stray, ("HOLDFAST_CONFIG", file.to_str().context("a path")?)],
        &[stray, ("SHARED_SQS_LEADER_ELECTION", "true")],
    ] {
        let (said, code) = validate(&server.data_dir(), variables)?;
        ensure!(
            code == 2 && said.contains("holds a journal"),
            "{variables:?}: {said}"
        );
    }
    let (said, code) = validate(&server.data_dir(), &[stray, ("HOLDFAST_STORE", "redis")])?;
    ensure!(code == 0 && !said.contains("has no effect"), "{said}");

    server.set_variable("REDIS_ADDR", "");
    server.set_variable("HOLDFAST_REDIS_URL", &address);
    server.restart_unready()?;
    ensure!(server.wait_for_exit()?.code() == Some(1));
    ensure!(server.logged("holds a journal"), "{}", server.log_tail());
    Ok(())
}

#[test]
fn an_instance_that_lacks_its_redis_setting_does_not_become_an_empty_server() -> Result<()> {
    let redis = Redis::start(&[])?;
    let address = redis.address().to_string();
    let mut server = Server::start(Launch::dev().variable("REDIS_ADDR", &address))?;
    Shell::of(&server).done("send orders --create --body kept")?;
    server.stop()?;

    let (said, code) = validate(&server.data_dir(), &[])?;
    ensure!(code == 2 && said.contains("instance over Redis"), "{said}");
    server.set_variable("REDIS_ADDR", "");
    server.restart_unready()?;
    ensure!(server.wait_for_exit()?.code() == Some(1));
    ensure!(server.logged("instance over Redis"), "{}", server.log_tail());

    server.set_variable("REDIS_ADDR", &address);
    server.restart()?;
    ensure!(Shell::of(&server).done("receive orders")?.contains("kept"));
    Ok(())
}

#[test]
fn redis_addr_of_another_program_does_not_keep_a_cluster_from_forming() -> Result<()> {
    let port = Port::reserve()?;
    let trio = Trio::form_with(&[("REDIS_ADDR", &port.address().to_string())])?;
    create_queue(&trio)?;
    ensure!(
        trio.nodes[0].logged("REDIS_ADDR has no effect"),
        "{}",
        trio.logs()
    );
    let (said, code) = validate(&trio.nodes[0].data_dir(), &[])?;
    ensure!(code == 2 && said.contains("node of a cluster"), "{said}");
    Ok(())
}

#[test]
fn validate_refuses_what_a_server_would_not_start_with() -> Result<()> {
    let mut server = Server::start(Launch::dev().variable("REDIS_ADDR", ""))?;
    server.stop()?;
    let home = Scratch::new("settings")?;
    let port = Port::reserve()?;
    let missing = home.path().join("missing.pem").display().to_string();
    let listen = port.address().to_string();
    let url = format!("rediss://{listen}");
    let node = ("HOLDFAST_CLUSTER_LISTEN", &*listen);
    let tls = ["HOLDFAST_TLS_CERT", "HOLDFAST_TLS_KEY"].map(|name| (name, &*missing));
    let [ca, cert, key] = [
        "HOLDFAST_CLUSTER_TLS_CA",
        "HOLDFAST_CLUSTER_TLS_CERT",
        "HOLDFAST_CLUSTER_TLS_KEY",
    ]
    .map(|name| (name, &*missing));
    let redis = [
        ("HOLDFAST_STORE", "redis"),
        ("HOLDFAST_REDIS_URL", &*url),
        ("HOLDFAST_REDIS_TLS_CA", &*missing),
    ];
    for (variables, says) in [
        (&tls[..], "missing.pem"),
        (&[node, ca, cert, key], "missing.pem"),
        (&redis, "missing.pem"),
        (&[node, ("HOLDFAST_CLUSTER_SECRET", SECRET)], "single node"),
    ] {
        let (said, code) = validate(&server.data_dir(), variables)?;
        ensure!(code == 2 && said.contains(says), "{variables:?}: {code}: {said}");
        let mut serve = Launch::dev().command(server.data_dir().parent().context("a home")?)?;
        let output = run_to_end(serve.envs(variables.iter().copied()), LIMIT)?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(1) && said.contains(says), "{said}");
    }
    let new = home.path().join("new");
    ensure!(validate(&new, &[])?.1 == 0 && !new.exists());
    Ok(())
}

fn policy(principals: Value, actions: Value) -> String {
    let statement =
        json!({ "Effect": "Allow", "Principal": { "AWS": principals }, "Action": actions, "Resource": "*" });
    format!(
        "{:#}",
        json!({ "Version": "2012-10-17", "Statement": [statement] })
    )
}

/// Queues that an earlier release stored and CreateQueue refuses, each with its attributes and tags.
fn outdated_queues() -> Vec<(&'static str, Value, Value)> {
    let with_policy = |principals, actions| json!({ "Policy": policy(principals, actions) });
    let accounts = |count: u64| {
        (0..count)
            .map(|number| format!("{number:012}"))
            .collect::<Value>()
    };
    let elsewhere =
        format!(r#"{{"redrivePermission":"byQueue","sourceQueueArns":["arn:aws:sqs:eu-west-1:{ACME}:q"]}}"#);
    let none = || json!({});
    vec![
        (
            "batch",
            with_policy(accounts(1), json!("sqs:SendMessageBatch")),
            none(),
        ),
        (
            "actions",
            with_policy(accounts(1), json!(["sqs:SendMessage"; 8].to_vec())),
            none(),
        ),
        (
            "principals",
            with_policy(accounts(60), json!("sqs:SendMessage")),
            none(),
        ),
        (
            "long",
            with_policy(accounts(1_000), json!("sqs:SendMessage")),
            none(),
        ),
        ("tagged", none(), json!({ "aws:x": "y" })),
        ("key", json!({ "KmsMasterKeyId": "k".repeat(3_000) }), none()),
        (
            "both",
            json!({ "KmsMasterKeyId": "k", "SqsManagedSseEnabled": "true" }),
            none(),
        ),
        ("region", json!({ "RedriveAllowPolicy": elsewhere }), none()),
        (
            "fast.fifo",
            json!({ "FifoThroughputLimit": "perMessageGroupId" }),
            none(),
        ),
    ]
}

#[test]
fn an_import_keeps_what_a_release_stored_and_the_sqs_api_still_refuses_it() -> Result<()> {
    let server = Server::managed()?;
    let shell = Shell::operator(&server);
    let outdated = outdated_queues();
    let dead_letters = |name: &str| {
        let text =
            format!(r#"{{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:{ACME}:{name}","maxReceiveCount":3}}"#);
        json!({ "RedrivePolicy": text })
    };
    let by_digits = json!({ "Policy": policy(json!(DEFAULT_ACCOUNT), json!("sqs:SendMessage")) });
    let others = [
        ("a-source", dead_letters("batch"), json!({})),
        ("shut-out", dead_letters("region"), json!({})),
        ("digits", by_digits.clone(), json!({})),
    ];
    let queues: Vec<_> = outdated.iter().chain(&others).map(
        |(name, attributes, tags)| json!({ "account": ACME, "name": name, "attributes": attributes, "tags": tags }),
    ).collect();
    let mut wanted = json!({
        "schema": "holdfast.definitions/v1",
        "tenants": [{ "account": ACME, "name": "acme" }],
        "queues": queues,
    });
    let home = Scratch::new("definitions")?;
    let file = home.path().join("definitions.json").display().to_string();
    fs::write(&file, wanted.to_string())?;
    let said = shell.done(&["definitions", "import", &file])?;
    let is_warned = |name: &str| said.contains(&format!("warning: queue {ACME}/{name} "));
    ensure!(outdated.iter().all(|(name, ..)| is_warned(name)), "{said}");
    ensure!(
        is_warned("shut-out") && !is_warned("a-source") && !is_warned("digits"),
        "{said}"
    );
    ensure!(shell.done(&["definitions", "diff", &file])? == "no differences\n");
    let tags = server
        .admin()
        .post("/tenants/acme/sqs/ListQueueTags", json!({ "QueueUrl": "tagged" }))?;
    ensure!(tags["Tags"] == json!({ "aws:x": "y" }), "{tags}");

    let mut sqs = server
        .sqs()
        .signing(server.admin().create_key("acme", json!({}))?);
    for (name, mut attributes, tags) in outdated {
        if name.ends_with(".fifo") {
            attributes["FifoQueue"] = "true".into();
        }
        let input = json!({ "QueueName": format!("new-{name}"), "Attributes": attributes, "tags": tags });
        let (status, _) = server
            .admin()
            .try_call("POST /tenants/acme/sqs/CreateQueue", &input)?;
        let refusal = sqs.refused("CreateQueue", input)?;
        ensure!(
            (400..500).contains(&status) && refusal.status == status,
            "{name}: {refusal:?}"
        );
    }
    // A program that creates its queue at every start finds the one with the policy as it was written.
    sqs.create_queue("digits", by_digits)?;

    for (field, value) in [
        ("attributes", json!({ "Policy": "no JSON" })),
        ("tags", json!({ "": "v" })),
    ] {
        wanted["queues"] = json!([{ "account": ACME, "name": "wrong", field: value }]);
        fs::write(&file, wanted.to_string())?;
        shell.fails(&["definitions", "import", &file], 2, "/wrong: ")?;
    }
    Ok(())
}

#[test]
fn the_token_peeks_beside_a_key_that_the_server_does_not_know() -> Result<()> {
    let server = Server::managed()?;
    let shell = Shell::operator(&server);
    let fill = |account: &str| -> Result<()> {
        shell.done(&["queue", "create", "orders", "--tenant", account])?;
        shell.done(&[
            "send",
            "orders",
            "--body",
            &format!("of {account}"),
            "--tenant",
            account,
        ])?;
        Ok(())
    };
    let with = |key: &Signer, region: &str| {
        Shell::operator(&server)
            .variable("AWS_ACCESS_KEY_ID", &key.id)
            .variable("AWS_SECRET_ACCESS_KEY", &key.secret)
            .variable("AWS_REGION", region)
    };
    let verbs = ["peek orders --reveal", "tail orders --reveal --count 0"];
    let sees = |shell: &Shell, account: &str| -> Result<()> {
        for verb in &verbs {
            let shown = shell.done(verb)?;
            ensure!(shown.contains(&format!("of {account}")), "{verb:?}: {shown}");
        }
        Ok(())
    };
    let unrelated = Signer::new("AKIAOFANOTHERSERVICE", "secret");
    shell.done(&["tenant", "create", "acme", "--account", ACME])?;
    fill(ACME)?;
    sees(&with(&unrelated, "us-east-1"), ACME)?;
    fill(DEFAULT_ACCOUNT)?;
    sees(&shell, DEFAULT_ACCOUNT)?;
    sees(&with(&unrelated, "us-east-1"), DEFAULT_ACCOUNT)?;
    sees(&with(&unrelated, "eu-west-1"), DEFAULT_ACCOUNT)?;
    let known = server.admin().create_key("acme", json!({}))?;
    sees(&with(&known, "us-east-1"), ACME)?;

    let narrow = server
        .admin()
        .create_key("acme", json!({ "scopes": ["send:other"] }))?;
    let wrong_token = with(&unrelated, "us-east-1").token("wrong");
    for (shell, says) in [
        (with(&Signer::new(&known.id, "wrong"), "us-east-1"), "signature"),
        (with(&known, "eu-west-1"), "region"),
        (with(&narrow, "us-east-1"), "AccessDenied"),
        (wrong_token, "token"),
    ] {
        verbs.iter().try_for_each(|verb| shell.fails(verb, 6, says))?;
    }
    // Only looking falls back: a send with the wrong key must not land in some account.
    with(&unrelated, "us-east-1").fails("send orders --body m", 6, "does not accept the key")
}

#[test]
fn a_key_that_expires_within_the_grace_period_is_rotated() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done(&["tenant", "create", "acme", "--account", ACME])?;
    let old = shell.json("key create --tenant acme --expires 1h")?;
    let rotate = ["key", "rotate", old["access_key_id"].as_str().context("an id")?];
    let new = shell.json(&rotate)?;
    ensure!(
        new["expires"] == old["expires"] && new["access_key_id"] != old["access_key_id"],
        "{new}"
    );
    let listed = shell.json("key list --tenant acme")?;
    let ends = listed["keys"]
        .as_array()
        .context("keys")?
        .iter()
        .map(|key| &key["expires"]);
    ensure!(ends.eq([&old["expires"]; 2]), "neither lives longer: {listed}");

    let expiry = json!({ "expires_in_seconds": 0 });
    server.admin().patch(&format!("/keys/{}", rotate[2]), expiry)?;
    shell.fails(&rotate, 2, "which has passed")
}

#[test]
fn env_prints_the_endpoint_of_all_services_only_if_asked() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    ensure!(shell.json("env")?["variables"]["AWS_ENDPOINT_URL"].is_null());
    let variables = &shell.json("env --all-services")?["variables"];
    for name in ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_SQS", "AWS_ENDPOINT_URL_SNS"] {
        ensure!(variables[name] == server.sqs_url(), "{variables}");
    }
    Ok(())
}
