//! Definitions and messages from another server of SQS and SNS. moto stands in for AWS.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{
    ACCESS_KEY_ID, Background, Launch, Port, Reply, SECRET_ACCESS_KEY, Scratch, Server, Stub, holdfast,
    installed, interrupt, poll, repository, run_to_end, wait_for,
};
use serde_json::{Value, json};

use crate::fixtures::documents::{script, section_of};
use crate::fixtures::transfer::drain;

/// A user's machine, with the contexts `aws` and `prod`.
struct Desk(Scratch);

impl Desk {
    fn between(aws: &str, prod: &str) -> Result<Self> {
        let desk = Self(Scratch::new("leaving-aws")?);
        for name in ["holdfast", "aws"] {
            symlink(holdfast()?.get_program(), desk.0.path().join(name))?;
        }
        desk.done(&format!(
            "holdfast context add prod --endpoint {prod} --access-key-id {ACCESS_KEY_ID} --secret-access-key {SECRET_ACCESS_KEY}
            holdfast context add aws --endpoint {aws} --region eu-west-1"
        ))?;
        Ok(desk)
    }

    /// Returns a shell that has a temporary key of AWS, and finds only the binary under its two names.
    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        let home = self.0.path();
        command
            .args(["-ec", script])
            .current_dir(home)
            .env_clear()
            .env("HOME", home)
            .env("PATH", home);
        command.envs([
            ("AWS_ACCESS_KEY_ID", "ASIATEMPORARY"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AWS_SESSION_TOKEN", "of/the+role="),
        ]);
        command
    }

    fn run(&self, script: &str, code: i32) -> Result<String> {
        let output = run_to_end(&mut self.shell(script), LIMIT)?;
        let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(
            output.status.code() == Some(code),
            "{script}: {}: {printed}",
            output.status
        );
        Ok(printed)
    }

    fn done(&self, script: &str) -> Result<String> {
        self.run(script, 0)
    }

    fn start(&self, line: &str) -> Result<Background> {
        Background::start(&mut self.shell(&format!("exec {line}")))
    }
}

fn start_moto(port: &Port) -> Result<Background> {
    let mut command = Command::new(installed("HOLDFAST_TEST_PYTHON_WORKERS")?);
    command.args(["-m", "moto.server", "-H", "127.0.0.1", "-p"]);
    let moto = Background::start(command.arg(port.number().to_string()).env_clear())?;
    wait_for("moto", LIMIT, || Ok(TcpStream::connect(port.address()).ok()))?;
    Ok(moto)
}

fn says(printed: &str, texts: &[&str]) -> Result<()> {
    for text in texts {
        ensure!(printed.contains(text), "no {text:?} in:\n{printed}");
    }
    Ok(())
}

const AT_AWS: &str = r#"
Q=arn:aws:sqs:eu-west-1:123456789012 T=arn:aws:sns:eu-west-1:123456789012:events
aws sqs create-queue --queue-name dead --attributes KmsMasterKeyId=alias/aws/sqs
aws sqs create-queue --queue-name orders --tags team=123456789012,aws:cloudformation:stack-name=shop \
  --attributes "VisibilityTimeout=45,RedrivePolicy='{\"deadLetterTargetArn\": \"$Q:dead\", \"maxReceiveCount\": \"4\"}'"
aws sqs set-queue-attributes --queue-url $AWS_ENDPOINT_URL/123456789012/orders --attributes "Policy='{\"Statement\": [
  {\"Effect\": \"Allow\", \"Principal\": {\"Service\": \"sns.amazonaws.com\"}, \"Action\": \"sqs:SendMessage\", \"Resource\": \"$Q:orders\",
   \"Condition\": {\"ArnEquals\": {\"aws:SourceArn\": \"$T\"}}},
  {\"Effect\": \"Allow\", \"Principal\": {\"AWS\": \"arn:aws:iam::123456789012:role/worker\"}, \"Action\": \"sqs:*\", \"Resource\": \"$Q:orders\"}]}'"
aws sqs create-queue --queue-name steps.fifo --attributes FifoQueue=true,ContentBasedDeduplication=true
aws sns create-topic --name events --tags Key=team,Value='a & b'
aws sns create-topic --name steps.fifo --attributes FifoTopic=true,ContentBasedDeduplication=true
aws sns subscribe --topic-arn $T --protocol sqs --notification-endpoint $Q:orders \
  --attributes "RawMessageDelivery=true,FilterPolicy='{\"kind\":[\"paid\"]}'"
aws sns subscribe --topic-arn $T --protocol sqs --notification-endpoint arn:aws:sqs:eu-west-1:999999999999:theirs
aws sns subscribe --topic-arn $T --protocol lambda --notification-endpoint arn:aws:lambda:eu-west-1:123456789012:function:f
aws sqs send-message --queue-url $AWS_ENDPOINT_URL/123456789012/orders --message-body old \
  --message-attributes 'n={DataType=Number,StringValue=7},b={DataType=Binary,BinaryValue=raw}'
"#;

#[test]
fn definitions_and_messages_come_over_from_moto() -> Result<()> {
    let port = Port::reserve()?;
    let server = Server::start(Launch::dev().variable("HOLDFAST_REGION", "us-west-2"))?;
    let _moto = start_moto(&port)?;
    let url = format!("http://{}", port.address());
    let desk = Desk::between(&url, &server.sqs_url())?;
    let at_aws = |script: &str| {
        desk.done(&format!(
            "export AWS_ENDPOINT_URL={url} AWS_REGION=eu-west-1\n{script}"
        ))
    };
    at_aws(AT_AWS)?;
    says(
        &desk.run("holdfast queue show order --context aws", 4)?,
        &["QueueDoesNotExist", "did you mean orders?"],
    )?;

    let guide = fs::read_to_string(repository().join("docs/migrate/aws.md"))?;
    let step = |heading: &str| {
        section_of(&guide, heading)
            .map(script)
            .context("a step is missing")
    };
    let copying = step("2. Copy the definitions")?;
    let (export, imports) = copying.trim_start().split_once('\n').context("no import")?;
    let printed = desk.run(export, 3)? + &desk.done(imports)?;
    says(
        &printed,
        &[
            "queue dead: left out KmsMasterKeyId",
            "queue orders: left out the tags that begin with aws:",
            "it names arn:aws:iam::123456789012:role/worker",
            "999999999999:theirs to topic events: that queue is not in this export",
            "does not deliver by lambda",
            "create_queue 000000000000/steps.fifo",
            "create_topic 000000000000/steps.fifo",
        ],
    )?;
    says(
        &desk.done("holdfast definitions diff aws.json --context prod")?,
        &["no differences"],
    )?;
    let copied: Value = serde_json::from_str(&desk.done("holdfast definitions export --context prod")?)?;
    let orders = &copied["queues"][1];
    ensure!(
        orders["tags"] == json!({ "team": "123456789012" })
            && orders["attributes"]["VisibilityTimeout"] == "45",
        "{orders}"
    );
    says(
        &orders.to_string(),
        &[
            "arn:aws:sqs:us-west-2:000000000000:dead",
            "arn:aws:sns:us-west-2:000000000000:events",
        ],
    )?;
    says(
        &desk.done("holdfast definitions import aws.json --tenant 200000000001")?,
        &["create_queue 200000000001/orders"],
    )?;
    says(
        &desk.run("holdfast definitions export --context aws --prefix or", 3)?,
        &["its dead-letter queue is not in this export"],
    )?;

    // The queue's policy and the subscription's filter hold under the new names.
    desk.done(&format!(
        "for kind in paid open; do aws --endpoint-url {} --region us-west-2 sns publish --message $kind \
         --topic-arn arn:aws:sns:us-west-2:000000000000:events --message-attributes \"kind={{DataType=String,StringValue=$kind}}\"; done",
        server.sqs_url()
    ))?;
    let following = desk.start(step("4. Follow the old queues")?.trim())?;
    let send = "aws sqs send-message --queue-url $AWS_ENDPOINT_URL/123456789012";
    let mut sqs = server.sqs();
    let queue = format!("{}/000000000000/orders", server.sqs_url());
    wait_for("the old message", LIMIT, || {
        Ok((sqs.counters(&queue)?[0] == 2).then_some(()))
    })?;
    at_aws(&format!("{send}/orders --message-body new"))?;
    wait_for("the new message", LIMIT, || {
        Ok((sqs.counters(&queue)?[0] == 3).then_some(()))
    })?;
    interrupt(&following.process)?;
    following.finish()?;
    let moved = drain(&mut sqs, &queue)?;
    ensure!(
        moved.iter().map(|one| &one["Body"]).collect::<Vec<_>>() == ["paid", "old", "new"],
        "{moved:?}"
    );
    let attributes = json!({ "n": { "DataType": "Number", "StringValue": "7" }, "b": { "DataType": "Binary", "BinaryValue": "cmF3" } });
    ensure!(moved[1]["MessageAttributes"] == attributes, "{moved:?}");

    at_aws(&format!(
        "for n in 1 2 3 4 5 6; do {send}/steps.fifo --message-body $n --message-group-id g$((n % 2)); done"
    ))?;
    says(
        &desk.done("holdfast move steps.fifo --from-context aws")?,
        &["moved 6 messages from steps.fifo at aws to steps.fifo\n"],
    )?;
    let steps = drain(&mut sqs, &queue.replace("orders", "steps.fifo"))?;
    ensure!(
        of_group(&steps, "g1") == [1, 3, 5] && of_group(&steps, "g0") == [2, 4, 6],
        "{steps:?}"
    );
    Ok(())
}

fn of_group(messages: &[Value], group: &str) -> Vec<usize> {
    let own = messages
        .iter()
        .filter(|one| one["Attributes"]["MessageGroupId"] == group);
    own.filter_map(|one| one["Body"].as_str()?.parse().ok()).collect()
}

#[test]
fn a_killed_move_between_servers_loses_nothing_and_keeps_the_order() -> Result<()> {
    const COUNT: usize = 300;
    let old = Server::dev()?;
    let mut new = Server::dev()?;
    let desk = Desk::between(&old.sqs_url(), &new.sqs_url())?;
    let fifo = json!({ "FifoQueue": "true" });
    let from = old.sqs().create_queue("q.fifo", fifo.clone())?;
    let to = new.sqs().create_queue("q.fifo", fifo)?;
    let line = |number| {
        format!(
            "{}\n",
            json!({ "Body": format!("{number}"), "MessageGroupId": format!("g{}", number % 3) })
        )
    };
    fs::write(
        desk.0.path().join("messages"),
        (0..COUNT).map(line).collect::<String>(),
    )?;
    desk.done("holdfast import messages q.fifo --context aws")?;
    let control = format!(
        "holdfast context add same --endpoint {} --region eu-west-1",
        old.control_url()
    );
    says(
        &desk.run(
            &format!("{control}; holdfast move q.fifo --from-context aws --to-context same"),
            2,
        )?,
        &["to itself"],
    )?;

    let command = "holdfast move q.fifo --from-context aws --to-context prod --follow";
    let has = |server: &Server, count: usize| {
        let mut sqs = server.sqs();
        // The kill must come while the move is under way.
        poll("moved messages", LIMIT, Duration::from_millis(5), || {
            Ok((sqs.counters(&to)?[0] >= count as u64).then_some(()))
        })
    };
    for count in [5, 45, 95] {
        let moving = desk.start(&format!("{command} --rate 200/s"))?;
        has(&new, count)?;
        drop(moving);
        old.advance(Duration::from_secs(61))?;
    }
    let moving = desk.start(command)?;
    has(&new, COUNT)?;
    wait_for("an empty source", LIMIT, || {
        Ok((old.sqs().counters(&from)? == [0, 0, 0]).then_some(()))
    })?;
    interrupt(&moving.process)?;
    moving.finish()?;
    new.kill()?;
    new.restart()?;
    let moved = drain(&mut new.sqs(), &to)?;
    for group in 0..3 {
        ensure!(
            of_group(&moved, &format!("g{group}")) == (group..COUNT).step_by(3).collect::<Vec<_>>(),
            "{moved:?}"
        );
    }
    Ok(())
}

/// Starts a server that has every queue and acknowledges no message. Also returns the heads of its requests.
fn forgetful_server() -> Result<(Stub, Receiver<String>)> {
    let (heard, heads) = channel();
    let stub = Stub::start(move |request| {
        let host = request.header("host").context("no host")?;
        let body = json!({ "QueueUrl": format!("http://{host}/123456789012/q") });
        heard.send(request.head)?;
        Ok(Reply::new(200, body.to_string()))
    })?;
    Ok((stub, heads))
}

#[test]
fn a_message_stays_unless_acknowledged_and_a_token_goes_only_with_its_key() -> Result<()> {
    let server = Server::start(Launch::with_keys())?;
    let (aws, heads) = forgetful_server()?;
    let desk = Desk::between(&aws.url(), &server.sqs_url())?;
    desk.done("holdfast send q --create precious")?;
    says(
        &desk.run("holdfast move q --to-context aws", 3)?,
        &["moved 0 messages", "1 left", "did not acknowledge"],
    )?;
    let token_lines = |token: &str| {
        let all: Vec<_> = heads.try_iter().collect();
        let line = format!("x-amz-security-token: {token}");
        (!all.is_empty()).then(|| all.iter().map(|head| head.contains(&line)).collect::<Vec<_>>())
    };
    ensure!(token_lines("of/the+role=\r").is_some_and(|sent| !sent.contains(&false)));
    desk.done("holdfast context add aws --access-key-id A --secret-access-key s --session-token own; holdfast queue list --context aws")?;
    ensure!(token_lines("own\r").is_some_and(|sent| !sent.contains(&false)));
    desk.done(
        "holdfast context add aws --access-key-id B --secret-access-key s; holdfast queue list --context aws",
    )?;
    ensure!(token_lines("").is_some_and(|sent| !sent.contains(&true)));

    // A server that checks signatures refuses a token that is not signed, or wrongly.
    let printed = desk.done(&format!(
        "export AWS_ACCESS_KEY_ID={ACCESS_KEY_ID} AWS_SECRET_ACCESS_KEY={SECRET_ACCESS_KEY} AWS_ENDPOINT_URL={}
        holdfast topic create news; holdfast jobs list q; holdfast receive q; holdfast definitions export --via-sqs",
        server.sqs_url()
    ))?;
    says(&printed, &["precious", r#""name": "news""#, r#""name": "q""#])
}
