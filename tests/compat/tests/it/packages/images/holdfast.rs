//! The plain image: for development, in CI, in production and as a cluster.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, patiently};
use harness::{Flavor, Podman, Rest, Sqs, holdfast, run_to_end, wait_for};
use serde_json::json;

use super::{bodies, follow, load_console, published, section, with_compose};
use crate::fixtures::tls::{Authority, Files};
use crate::fixtures::webhook_endpoint::Endpoint;

const AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";

#[test]
fn variables_alone_make_a_development_server() -> Result<()> {
    let Some(podman) = Podman::start(&[])? else {
        return Ok(());
    };
    follow(&podman, "Getting an image", "")?;
    a_bare_run_names_both_ways_to_start(&podman)?;
    let printed = follow(&podman, "A development server", "")?;
    ensure!(printed.contains("hello"), "{printed}");
    the_service_for_ci_works_behind_other_ports(&podman)?;
    a_webhook_trusts_the_bundle_of_authorities(&podman)
}

fn a_bare_run_names_both_ways_to_start(podman: &Podman) -> Result<()> {
    let output = run_to_end(podman.command("docker").args(["run", "--rm", "holdfast"]), LIMIT)?;
    let reason = String::from_utf8(output.stderr)?;
    ensure!(!output.status.success(), "{reason}");
    for variable in ["HOLDFAST_ADMIN_TOKEN", "HOLDFAST_DEV=true", "HOLDFAST_OPEN=true"] {
        ensure!(reason.contains(variable), "{variable} is not in: {reason}");
    }
    Ok(())
}

/// Runs beside a server on the usual ports, which the command line must not take for this one.
fn the_service_for_ci_works_behind_other_ports(podman: &Podman) -> Result<()> {
    let example = section("A service in CI")?;
    let variables = example
        .lines()
        .map(str::trim)
        .filter(|line| line.starts_with("HOLDFAST_"));
    let variables: String = variables
        .map(|line| format!(" -e {}", line.replace(": ", "=")))
        .collect();
    let version = env!("CARGO_PKG_VERSION");
    podman.shell(&format!(
        "docker run -d --name ci -p 14100:4100 -p 14101:4101 {variables} holdfast:{version}
        docker exec ci holdfast health --ready --wait 30s"
    ))?;
    podman.wait_until_healthy("ci")?;
    load_console(14101)?;
    let mut sqs = Sqs::new(published(14100));
    let urls = ["events.fifo", "orders"].map(|name| format!("http://127.0.0.1:14100/000000000000/{name}"));
    let listed = sqs.call("ListQueues", json!({}))?;
    ensure!(listed["QueueUrls"] == json!(urls), "{listed}");
    sqs.call(
        "SendMessage",
        json!({"QueueUrl": urls[1], "MessageBody": "mapped"}),
    )?;

    let peek = |more: &[&str]| -> Result<String> {
        let mut command = holdfast()?;
        command.args(["peek", "orders", "--reveal", "--endpoint", "localhost:14100"]);
        let output = run_to_end(command.args(more), LIMIT)?;
        Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    };
    let refusal = peek(&[])?;
    ensure!(refusal.contains("--control-endpoint"), "{refusal}");
    let shown = peek(&["--control-endpoint", "localhost:14101"])?;
    ensure!(shown.contains("mapped") && !shown.contains("error"), "{shown}");
    Ok(())
}

fn a_webhook_trusts_the_bundle_of_authorities(podman: &Podman) -> Result<()> {
    podman.run(&["cp", &format!("queues:{AUTHORITIES}"), "bundle.crt"])?;
    let path = podman.folder().join("bundle.crt");
    let bundle = fs::read_to_string(&path)?;
    ensure!(bundle.matches("-----BEGIN CERTIFICATE-----\n").count() > 100);
    // No public authority signs for this test, so its own joins them.
    let files = Files::new(&Authority::new()?)?;
    fs::write(path, bundle + &fs::read_to_string(files.text("ca.pem")?)?)?;
    let endpoint = Endpoint::with_tls(&files)?;
    podman.shell(&format!(
        "docker run -d --name sender --network host -v $PWD/bundle.crt:{AUTHORITIES}:ro -e HOLDFAST_OPEN=true \
           holdfast serve --dev --port 4200 --control-port 4201
        docker exec sender holdfast health --ready --wait 30s http://127.0.0.1:4200"
    ))?;
    let rest = Rest::at(published(4200));
    for (path, body) in [
        ("/api/topics", json!({"name": "orders"})),
        ("/webhook/orders", json!({"url": endpoint.url})),
        ("/publish/orders", json!({"order": 42})),
    ] {
        let reply = rest.send(&format!("POST {path}"), body.to_string().as_bytes())?;
        ensure!(reply.status < 300, "{path}: {}", reply.text());
    }
    let request = endpoint.next()?.answer("200 OK")?;
    ensure!(request.body == br#"{"order":42}"#);
    Ok(())
}

#[test]
fn a_locked_down_container_keeps_messages_and_keys_across_a_kill() -> Result<()> {
    let Some(podman) = Podman::start(&["holdfast"])? else {
        return Ok(());
    };
    let create = r#"docker exec holdfast holdfast tenant create shop --account 111122223333
        docker exec holdfast holdfast key create --tenant shop --json > key.json
        echo "$HOLDFAST_ADMIN_TOKEN $HOLDFAST_SEAL_KEY" > secrets"#;
    follow(&podman, "In production", create)?;
    podman.wait_until_healthy("holdfast")?;
    let user = podman.run(&["top", "holdfast", "huser,capeff"])?;
    ensure!(user.contains("65532") && user.contains("none"), "{user}");
    let mut sqs = signed(&podman, 4100)?;
    let url = sqs.create_queue("orders", json!({}))?;
    sqs.call("SendMessage", json!({"QueueUrl": url, "MessageBody": "kept"}))?;

    // A new container, which has only the volume and the secrets of the first.
    podman.shell(
        "docker kill holdfast; docker rm --force holdfast
        read -r HOLDFAST_ADMIN_TOKEN HOLDFAST_SEAL_KEY < secrets; export HOLDFAST_ADMIN_TOKEN HOLDFAST_SEAL_KEY
        docker run -d --name next -p 4100:4100 -v holdfast:/var/lib/holdfast -e HOLDFAST_ADMIN_TOKEN -e HOLDFAST_SEAL_KEY holdfast
        docker exec next holdfast health --ready --wait 30s",
    )?;
    ensure!(bodies(&mut signed(&podman, 4100)?, &url)? == ["kept"]);
    // As process 1 the server gets no default action for a signal, so an exit code of 0 shows that it heard this one.
    let code = podman.shell("docker stop --time 60 next > /dev/null; docker wait next")?;
    ensure!(code == "0", "{code}: {}", podman.logs("next")?);
    Ok(())
}

#[test]
fn the_compose_files_run_a_cluster_and_a_development_server() -> Result<()> {
    let Some(podman) = with_compose(&["holdfast"])? else {
        return Ok(());
    };
    let create = "docker exec deploy-node-1-1 holdfast tenant create shop --account 111122223333
        docker exec deploy-node-1-1 holdfast key create --tenant shop --json > key.json";
    let status = follow(&podman, "A cluster on one machine", create)?;
    for node in ["node-1:7901", "node-2:7901", "node-3:7901"] {
        ensure!(status.contains(node), "{status}");
    }
    let mut sqs = signed(&podman, 4100)?;
    let url = sqs.create_queue("orders", json!({}))?;
    sqs.call(
        "SendMessage",
        json!({"QueueUrl": url, "MessageBody": "replicated"}),
    )?;
    podman.run(&["rm", "--force", "--time", "0", "deploy-node-1-1"])?;
    // A receive whose answer is lost in the election must not hide the message.
    let receive = json!({"QueueUrl": url, "VisibilityTimeout": 0});
    wait_for("the other two to serve the message", LIMIT, || {
        let answer = signed(&podman, 4300)?.call("ReceiveMessage", receive.clone());
        Ok(answer
            .ok()
            .filter(|answer| answer["Messages"][0]["Body"] == "replicated"))
    })?;

    // Another container of the project reaches it by the name of its service.
    podman.shell(
        "docker compose -p app -f deploy/compose.dev.yaml up -d
        docker exec app-holdfast-1 holdfast health --ready --wait 30s
        docker run --rm --network app_default holdfast queue create orders --endpoint http://holdfast:4100",
    )?;
    let found = Sqs::new(published(4100)).call("GetQueueUrl", json!({"QueueName": "orders"}))?;
    ensure!(
        found["QueueUrl"] == "http://127.0.0.1:4100/000000000000/orders",
        "{found}"
    );
    Ok(())
}

#[test]
fn the_compose_file_for_redis_runs_instances_that_share_partitions() -> Result<()> {
    let Some(podman) = with_compose(&["holdfast"])? else {
        return Ok(());
    };
    // No registry is in reach, so the image is made of the tests' own Redis and its libraries.
    // Where the system lacks some of those, the program is a script that loads them (`xtask/src/clients.rs`).
    podman.shell(&format!(
        "server='{}'
        unpacked=${{server%/usr/bin/*}}
        if [ -d \"$unpacked/wrapped\" ]; then
            server=$unpacked/wrapped/redis-server
            install -D -t root/usr/lib \"$unpacked\"/usr/lib/*/*.so.*
        fi
        install -D \"$server\" root/usr/bin/redis-server
        libraries=$(LD_LIBRARY_PATH=root/usr/lib ldd root/usr/bin/redis-server | grep -o '\\s/[^ ]*')
        install -D -t root/usr/lib $libraries
        cp --parents --dereference $(echo \"$libraries\" | grep ld-linux) root
        tar -C root -cf redis.tar .
        podman import redis.tar docker.io/library/redis:7.2",
        Flavor::Redis.program()?.display()
    ))?;
    let create = "docker exec deploy-instance-1-1 holdfast tenant create shop --account 111122223333
        docker exec deploy-instance-1-1 holdfast key create --tenant shop --json > key.json";
    follow(&podman, "Instances over Redis", create)?;
    wait_for("each instance to own a partition", LIMIT, || {
        let status = podman.run(&["exec", "deploy-instance-2-1", "holdfast", "status"])?;
        Ok(status
            .contains("partitions: 3, owned by 3 instances")
            .then_some(()))
    })?;
    let mut sqs = signed(&podman, 4100)?;
    patiently(&mut sqs, "CreateQueue", json!({"QueueName": "orders"}))?;
    patiently(
        &mut sqs,
        "SendMessage",
        json!({"QueueUrl": "orders", "MessageBody": "shared"}),
    )?;
    podman.run(&["rm", "--force", "--time", "0", "deploy-instance-1-1"])?;
    let receive = json!({"QueueUrl": "orders", "VisibilityTimeout": 0});
    let answer = patiently(&mut signed(&podman, 4300)?, "ReceiveMessage", receive)?;
    ensure!(answer["Messages"][0]["Body"] == "shared", "{answer}");
    Ok(())
}

/// Returns a client with the key that `holdfast key create` wrote into `key.json`.
fn signed(podman: &Podman, port: u16) -> Result<Sqs> {
    let key: serde_json::Value = serde_json::from_slice(&fs::read(podman.folder().join("key.json"))?)?;
    let field = |name: &str| key[name].as_str().with_context(|| format!("no {name} in {key}"));
    let signer = harness::Signer::new(field("access_key_id")?, field("secret_access_key")?);
    Ok(Sqs::new(published(port)).signing(signer))
}
