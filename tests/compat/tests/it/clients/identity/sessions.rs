//! Role sessions with boto3: presigned URLs, and renewals while the deployment changes.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use harness::cluster::{Trio, patiently};
use harness::{Background, Scratch, Server, eventually, installed, repository, run_script};
use serde_json::json;

use crate::fixtures::issuer::{
    Deployment, QUEUE, ROLE, ROLE_ARN, SUBJECT, TestIssuer, assume_role, cluster, create_role, delete_role,
    deployment, element,
};

/// Returns the variables of a pod that has a role and no key.
fn pod_variables(node: &Server, role_arn: &str, token_file: &str) -> [(&'static str, String); 5] {
    [
        ("AWS_ROLE_ARN", role_arn.to_owned()),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token_file.to_owned()),
        ("AWS_ENDPOINT_URL_STS", node.sqs_url()),
        ("AWS_ENDPOINT_URL_SQS", node.sqs_url()),
        ("AWS_DEFAULT_REGION", "us-east-1".to_owned()),
    ]
}

#[test]
fn boto3_presigns_a_url_that_ends_with_its_session() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = deployment(&issuer)?;
    let server = deployment.server();
    let folder = Scratch::new("presign")?;
    fs::write(folder.path().join("token"), issuer.token(SUBJECT) + "\n")?;
    let program = repository().join("tests/compat/clients/identity/presign.py");
    let script = format!("\"$HOLDFAST_TEST_PYTHON\" '{}'", program.display());
    let url = run_script(folder.path(), &script, &pod_variables(server, ROLE_ARN, "token"))?;
    let path = url
        .trim()
        .strip_prefix(&server.sqs_url())
        .with_context(|| url.clone())?;
    assert!(path.contains("X-Amz-Security-Token="), "{path}");
    let get = || server.connect()?.request("GET", path, &[], b"");
    element(&get()?, "MessageId")?;
    delete_role(server, ROLE)?;
    assert_eq!(element(&get()?, "Code")?, "InvalidClientTokenId");
    Ok(())
}

fn start_consumer(home: &Scratch, variables: &[(&str, String)]) -> Result<Background> {
    let mut command = Command::new(installed("HOLDFAST_TEST_PYTHON")?);
    command.arg(repository().join("tests/compat/clients/identity/consumer.py"));
    command.env_clear().envs(variables.iter().cloned());
    command
        .env("HOME", home.path())
        .env("AWS_EC2_METADATA_DISABLED", "true");
    Background::start(&mut command)
}

#[test]
fn boto3_consumes_through_renewals_the_death_of_the_leader_and_a_rotation_of_keys() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let Deployment { nodes, settings } = cluster(&issuer)?;
    let trio = Trio { nodes };
    let first = trio.leader()?;
    let mut nodes = trio.nodes;
    let mut leader = nodes.remove(first);
    let node = &nodes[0];
    // The consumer renews a session that has less than 15 minutes left, so this one every 2 seconds.
    let arn = create_role(
        node,
        "consumer",
        json!({ "scopes": ["recv:orders"], "max_session_seconds": 902 }),
    )?;
    let sender = assume_role(node, ROLE_ARN, &issuer.token(SUBJECT))?;
    let token_file = settings.write("token", &issuer.token(SUBJECT))?;
    let home = Scratch::new("consumer")?;
    let mut consumer = start_consumer(&home, &pod_variables(node, &arn, &token_file.to_string_lossy()))?;
    let wait = |what: &str, is_done: &dyn Fn() -> bool| {
        eventually(|| {
            ensure!(is_done(), "no {what}:\n{}", consumer.output()?);
            Ok(())
        })
    };
    let pass = |body: &str| {
        let message = json!({ "QueueUrl": QUEUE, "MessageBody": body });
        patiently(&mut node.sqs().signing(sender.clone()), "SendMessage", message)?;
        let line = format!("consumed {body}\n");
        wait(body, &|| {
            consumer.output().is_ok_and(|printed| printed.contains(&line))
        })
    };
    let opened = || {
        String::from_utf8_lossy(&node.log())
            .matches("opened a role session")
            .count()
    };
    let renew = || {
        let before = opened();
        wait("renewal", &|| opened() > before)
    };

    pass("with the first session")?;
    renew()?;
    pass("after a renewal")?;
    leader.kill()?;
    renew()?;
    pass("under a new leader")?;
    let fetches = issuer.fetches();
    issuer.rotate_keys();
    settings.write("token", &issuer.token(SUBJECT))?;
    wait("fetch of the new key", &|| issuer.fetches() > fetches)?;
    renew()?;
    pass("with the new key")?;

    let printed = consumer.output()?;
    assert!(
        printed.lines().all(|line| line.starts_with("consumed ")),
        "{printed}"
    );
    assert!(consumer.process.try_wait()?.is_none(), "{printed}");
    assert!(!node.logged("refused a "), "{}", node.log_tail());
    Ok(())
}
