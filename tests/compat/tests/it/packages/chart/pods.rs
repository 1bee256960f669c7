//! The chart's pods, run as containers of the image.

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use harness::cluster::patiently;
use harness::{Podman, Redis, SeaweedFs, Signer, Sqs, Trust, eventually, list, skip};
use serde_json::{Map, Value, json};

use super::kubelet::{Kubelet, NODE_IP};
use crate::fixtures::helm::{Helm, NEEDS, blocks, blocks_of, of_kind};

const RUNBOOK: &str = "docs/operations/runbooks.md";
/// The values of the page, with the image that the test has loaded, and a short stop delay.
const VALUES: &str =
    "-f values.yaml --set image.repository=holdfast,existingSecret=holdfast,shutdown.delaySeconds=1";

#[test]
fn three_pods_form_a_cluster_that_grows_and_shrinks_as_the_page_says() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let Some(podman) = Podman::start(&["holdfast"])? else {
        return Ok(());
    };
    let mut kubelet = Kubelet::new(&podman, render(&helm, "")?)?;
    (0..3).try_for_each(|number| kubelet.start(number))?;
    (0..3).try_for_each(|number| kubelet.wait_until_ready(number))?;
    assert_eq!(voters(&podman)?, 3);
    let key = printed_key(&exec(&podman, &blocks("Installing", "sh")?[1])?)?;
    // The node that made the key knows it first.
    let mut sqs = Sqs::new(kubelet.address(0, "sqs")?).signing(key.clone());
    sqs.call(
        "SendMessage",
        json!({ "QueueUrl": "orders", "MessageBody": "kept" }),
    )?;

    let resizing = blocks("Changing the number of nodes", "sh")?;
    kubelet.objects = render(&helm, "--set nodes=5")?;
    (3..5).try_for_each(|number| kubelet.start(number))?;
    // A rollout goes on only if pods without a vote are ready.
    (3..5).try_for_each(|number| kubelet.wait_until_ready(number))?;
    // Only a leader that has restarted with five seeds gives votes by itself.
    assert_eq!(voters(&podman)?, 3);
    kubelet.delete(2)?;
    kubelet.start(2)?;
    kubelet.wait_until_ready(2)?;
    exec(&podman, &resizing[0])?;
    assert_eq!(voters(&podman)?, 5);
    exec(&podman, &resizing[1])?;
    assert_eq!(voters(&podman)?, 3);

    let mut sqs = Sqs::new(kubelet.address(2, "sqs")?).signing(key);
    kubelet.wait_until_ready(2)?;
    assert_eq!(sqs.receive("orders", 30)?[0]["Body"], "kept");
    Ok(())
}

#[test]
fn a_development_pod_and_a_single_node_with_tls_serve() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let Some(podman) = Podman::start(&["holdfast"])? else {
        return Ok(());
    };
    let objects = helm.render("--set dev=true,fullnameOverride=dev,queues[0].name=orders")?;
    let mut kubelet = Kubelet::new(&podman, objects)?;
    // As the second pod, so that the node below can have the first one's address.
    kubelet.start(1)?;
    kubelet.wait_until_ready(1)?;
    let mut sqs = Sqs::new(kubelet.address(1, "sqs")?);
    sqs.call(
        "SendMessage",
        json!({ "QueueUrl": "orders", "MessageBody": "unsigned" }),
    )?;

    let variables = json!({ "extraEnv": [
        { "name": "HOLDFAST_ENDPOINT", "value": "https://localhost:4100" },
        { "name": "HOLDFAST_CA_FILE", "value": "/etc/holdfast-tls/ca.crt" },
    ] });
    helm.write("tls.json", &variables.to_string())?;
    kubelet.objects = render(&helm, "-f tls.json --set nodes=1,tlsSecret=tls")?;
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let certificate = issued.cert.pem();
    let key = issued.signing_key.serialize_pem();
    let files = [
        ("tls.crt", certificate.as_str()),
        ("ca.crt", &certificate),
        ("tls.key", &key),
    ];
    kubelet.objects.push(secret("tls", &files));
    kubelet.trust = Some(Trust::new(&certificate, None)?);
    kubelet.start(0)?;
    kubelet.wait_until_ready(0)?;
    let printed = exec(&podman, &blocks("Installing", "sh")?[1])?;
    assert!(printed.contains("access key"), "{printed}");

    // The stop hook verifies the certificate with the same variables.
    kubelet.delete(0)
}

#[test]
fn pods_over_redis_share_partitions_and_need_no_volume() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let Some(podman) = Podman::start(&["holdfast"])? else {
        return Ok(());
    };
    // It runs in the engine's own network, which has only loopback and the containers.
    let arguments = "--bind 0.0.0.0 --requirepass password --appendonly yes --appendfsync always";
    let redis = Redis::start(&arguments.split(' ').collect::<Vec<_>>())?;
    let url = format!("redis://{NODE_IP}:{}", redis.port());
    let mut objects = render(
        &helm,
        &format!("--set redis.url={url},redis.passwordSecret=redis"),
    )?;
    objects.push(secret("redis", &[("redis-password", "password")]));
    let kubelet = Kubelet::new(&podman, objects)?;
    (0..2).try_for_each(|number| kubelet.start(number))?;
    (0..2).try_for_each(|number| kubelet.wait_until_ready(number))?;
    let key = printed_key(&exec(&podman, &blocks("Installing", "sh")?[1])?)?;
    let adding = blocks("Over Redis", "sh")?[1].replace("deployment/holdfast", "holdfast-0");
    // Instances that have just started need a moment to agree on the feature level.
    eventually(|| exec(&podman, &adding))?;
    eventually(|| {
        let status = podman.shell("podman exec holdfast-1 holdfast status")?;
        ensure!(status.contains("partitions: 3, owned by 2 instances"), "{status}");
        Ok(())
    })?;
    let sqs = |number| anyhow::Ok(Sqs::new(kubelet.address(number, "sqs")?).signing(key.clone()));
    let message = json!({ "QueueUrl": "orders", "MessageBody": "kept" });
    patiently(&mut sqs(0)?, "SendMessage", message)?;

    podman.run(&["rm", "--force", "holdfast-0", "holdfast-1"])?;
    kubelet.start(2)?;
    kubelet.wait_until_ready(2)?;
    let received = patiently(&mut sqs(2)?, "ReceiveMessage", json!({ "QueueUrl": "orders" }))?;
    assert_eq!(received["Messages"][0]["Body"], "kept");
    Ok(())
}

#[test]
fn the_runbook_restores_the_backups_of_the_cron_job_when_all_volumes_are_lost() -> Result<()> {
    let Some(helm) = Helm::new()? else {
        return skip(NEEDS);
    };
    let Some(podman) = Podman::start(&["holdfast"])? else {
        return Ok(());
    };
    // It runs in the engine's own network, which has only loopback and the containers.
    let store = SeaweedFs::start(&["-ip.bind=0.0.0.0".to_owned()])?;
    let own_names = |text: String| {
        text.replace("s3://example-backups/", "s3://backups/").replace(
            "registry.example.org/holdfast:VERSION",
            concat!("holdfast:", env!("CARGO_PKG_VERSION")),
        )
    };
    helm.write("backups.yaml", &own_names(blocks("Backups", "yaml")?.concat()))?;
    let objects = render(&helm, "-f backups.yaml")?;
    let mut kubelet = Kubelet::new(&podman, objects)?;
    let start_all = |kubelet: &Kubelet<'_>| {
        (0..3).rev().try_for_each(|number| kubelet.start(number))?;
        (0..3).try_for_each(|number| kubelet.wait_until_ready(number))
    };
    start_all(&kubelet)?;
    let key = printed_key(&exec(&podman, &blocks("Installing", "sh")?[1])?)?;
    let sqs = |kubelet: &Kubelet<'_>, number| {
        anyhow::Ok(Sqs::new(kubelet.address(number, "sqs")?).signing(key.clone()))
    };
    let message = json!({ "QueueUrl": "orders", "MessageBody": "kept" });
    patiently(&mut sqs(&kubelet, 0)?, "SendMessage", message)?;
    let created =
        podman.shell("podman exec holdfast-0 holdfast operator create backups --role backup --json")?;
    let created: Value = serde_json::from_str(&created)?;
    let bucket = format!("http://{NODE_IP}:{}", store.address().port());
    let variables = [
        (
            "HOLDFAST_ADMIN_TOKEN",
            created["token"].as_str().context("no token")?,
        ),
        ("HOLDFAST_BACKUP_KEY", "the-key-of-the-backups-of-the-chart-tests"),
        ("AWS_ACCESS_KEY_ID", SeaweedFs::KEY_ID),
        ("AWS_SECRET_ACCESS_KEY", SeaweedFs::SECRET),
        ("AWS_ENDPOINT_URL_S3", &bucket),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &bucket),
    ];
    kubelet.objects.push(secret("holdfast-backup", &variables));
    let job = &of_kind(&kubelet.objects, "CronJob")?["spec"]["jobTemplate"]["spec"]["template"]["spec"];
    kubelet.run_to_end("holdfast-backup", job)?;

    (0..3).try_for_each(|number| kubelet.destroy(number))?;
    let manifest = blocks_of(RUNBOOK, "Restoring on Kubernetes", "yaml restore.yaml")?.concat();
    helm.write("restore.yaml", &own_names(manifest))?;
    kubelet.run_to_end(
        "holdfast-restore",
        &of_kind(&helm.read("restore.yaml")?, "Pod")?["spec"],
    )?;
    start_all(&kubelet)?;
    eventually(|| {
        ensure!(voters(&podman)? == 3);
        Ok(())
    })?;
    exec(
        &podman,
        &blocks_of(RUNBOOK, "Restoring on Kubernetes", "sh")?.concat(),
    )?;
    let received = patiently(
        &mut sqs(&kubelet, 2)?,
        "ReceiveMessage",
        json!({ "QueueUrl": "orders" }),
    )?;
    assert_eq!(received["Messages"][0]["Body"], "kept");
    // The job's token is back too.
    kubelet.run_to_end("holdfast-backup", job).map(drop)
}

fn printed_key(printed: &str) -> Result<Signer> {
    let word_after = |label| {
        let line = printed.lines().find_map(|line| line.strip_prefix(label));
        line.and_then(|line| line.split_whitespace().next())
            .context("no key was printed")
    };
    Ok(Signer::new(word_after("access key")?, word_after("secret")?))
}

/// Returns the objects of a cluster, with a Secret.
fn render(helm: &Helm, options: &str) -> Result<Vec<Value>> {
    let values = [
        ("cluster-secret", "the-cluster-secret-of-the-chart-tests"),
        ("admin-token", "the-operator-token-of-the-chart-tests"),
        ("seal-key", "the-seal-key-of-the-tests-of-the-chart"),
    ];
    let mut objects = helm.render(&format!("{VALUES} {options}"))?;
    objects.push(secret("holdfast", &values));
    Ok(objects)
}

fn secret(name: &str, values: &[(&str, &str)]) -> Value {
    let encode = |(key, value): &(&str, &str)| ((*key).to_owned(), STANDARD.encode(value).into());
    json!({ "kind": "Secret", "metadata": { "name": name }, "data": values.iter().map(encode).collect::<Map<_, _>>() })
}

/// Runs the `kubectl exec` lines of a block in the containers.
fn exec(podman: &Podman, block: &str) -> Result<String> {
    let lines = block
        .lines()
        .filter_map(|line| line.strip_prefix("kubectl exec "));
    let script: Vec<_> = lines
        .map(|line| format!("podman exec {}", line.replacen(" -- ", " ", 1)))
        .collect();
    podman.shell(&script.join("\n"))
}

fn voters(podman: &Podman) -> Result<usize> {
    let status =
        podman.shell("podman exec holdfast-0 holdfast cluster status http://localhost:4101 --json")?;
    let status: Value = serde_json::from_str(&status)?;
    let has_vote = |node: &&Value| node["role"] == "leader" || node["role"] == "follower";
    Ok(list(&status["nodes"]).iter().filter(has_vote).count())
}
