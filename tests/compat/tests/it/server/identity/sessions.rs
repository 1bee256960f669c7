//! What a role session can do, where it works, and how it ends.

use anyhow::{Context, Result, ensure};
use harness::cluster::patiently;
use harness::{Connection, Redis, Server, Shell, Signer, decode, eventually};
use serde_json::{Value, json};

use crate::fixtures::issuer::{
    ACCOUNT, Deployment, ISSUER, QUEUE, ROLE, ROLE_ARN, SEAL_KEY, SESSION_NAME, SUBJECT, Settings, TENANT,
    TestIssuer, assume_role, changed, cluster, create_role, delete_role, deployment, element, form, furnish,
    now_seconds, post_form, session_in, wait_for_keys,
};

const UNKNOWN: &str = "UnrecognizedClientException";
const EXPIRED: &str = "ExpiredTokenException";
const DENIED: &str = "AccessDeniedException";
const FORM: [(&str, &str); 1] = [("content-type", "application/x-www-form-urlencoded")];

fn message(body: &str) -> Value {
    json!({ "QueueUrl": QUEUE, "MessageBody": body })
}

/// Retries only a 503, so any 403 fails the test.
fn call(node: &Server, session: &Signer, action: &str, input: Value) -> Result<Value> {
    patiently(&mut node.sqs().signing(session.clone()), action, input)
}

/// Returns the code of a 403.
fn refusal(node: &Server, session: &Signer, action: &str, input: Value) -> Result<String> {
    let refusal = node.sqs().signing(session.clone()).refused(action, input)?;
    ensure!(refusal.status == 403, "{action}: {refusal:?}");
    Ok(refusal.code)
}

fn sum_of(nodes: &[Server], metric: &str) -> Result<u64> {
    nodes.iter().map(|node| node.metric(metric)).sum()
}

/// A receive that waits for its answer.
struct LongPoll(Connection);

impl LongPoll {
    fn begin(node: &Server, session: &Signer) -> Result<Self> {
        let mut connection = node.connect()?;
        let input = json!({ "QueueUrl": QUEUE, "WaitTimeSeconds": 20 });
        connection.send(&session.encode(&connection, "ReceiveMessage", &input)?)?;
        Ok(Self(connection))
    }

    /// Begins one at each node, and waits until all are parked.
    fn at_each(nodes: &[Server], session: &Signer) -> Result<Vec<Self>> {
        let polls = nodes.iter().map(|node| Self::begin(node, session));
        let polls = polls.collect::<Result<Vec<_>>>()?;
        eventually(|| {
            let parked = sum_of(nodes, "holdfast_long_polls_parked")?;
            ensure!(parked == polls.len() as u64, "{parked} polls are parked");
            Ok(())
        })?;
        Ok(polls)
    }

    /// Returns the code of its 403.
    fn refusal(mut self) -> Result<String> {
        let answer = decode(&self.0.receive()?)?;
        let refusal = answer.clone().err().filter(|refusal| refusal.status == 403);
        Ok(refusal.with_context(|| format!("the poll got {answer:?}"))?.code)
    }
}

#[test]
fn a_session_has_the_scopes_of_its_role() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = deployment(&issuer)?;
    let server = deployment.server();
    let open = |name: &str, scopes: Value| {
        let arn = create_role(server, name, json!({ "scopes": scopes }))?;
        assume_role(server, &arn, &issuer.token(SUBJECT))
    };
    let sender = open("sender", json!(["send:ord*"]))?;
    let receiver = open("receiver", json!(["recv:orders"]))?;
    let owner = open("owner", json!([]))?;
    call(server, &owner, "CreateQueue", json!({ "QueueName": "invoices" }))?;
    call(server, &sender, "SendMessage", message("one"))?;

    let orders = json!({ "QueueUrl": QUEUE });
    let invoices = json!({ "QueueUrl": "invoices" });
    let forbidden = [
        (&sender, "ReceiveMessage", orders.clone()),
        (&sender, "SendMessage", changed(message("two"), invoices.clone())),
        (&sender, "CreateQueue", json!({ "QueueName": "orders-2" })),
        (&receiver, "SendMessage", message("three")),
        (&receiver, "ReceiveMessage", invoices),
        (&receiver, "PurgeQueue", orders),
    ];
    for (session, action, input) in forbidden {
        assert_eq!(refusal(server, session, action, input)?, DENIED, "{action}");
    }
    let input = json!({ "QueueUrl": QUEUE, "MaxNumberOfMessages": 10, "AttributeNames": ["SenderId"] });
    let received = call(server, &receiver, "ReceiveMessage", input)?;
    assert_eq!(received["Messages"].as_array().map(Vec::len), Some(1));
    assert_eq!(received["Messages"][0]["Attributes"]["SenderId"], *sender.id);
    Ok(())
}

#[test]
fn a_session_signs_calls_of_sns_sts_and_the_jobs_api() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = deployment(&issuer)?;
    let server = deployment.server();
    let session = assume_role(server, ROLE_ARN, &issuer.token(SUBJECT))?;
    let query = |session: &Signer, service: &str, parameters: Value| {
        let body = serde_urlencoded::to_string(parameters)?;
        session.request(&mut server.connect()?, service, "POST /", &FORM, &body)
    };
    let rest = |session: &Signer, line: &str| session.request(&mut server.connect()?, "sqs", line, &[], "{}");

    let identity = query(
        &session,
        "sts",
        json!({ "Action": "GetCallerIdentity", "Version": "2011-06-15" }),
    )?;
    let arn = format!("arn:aws:sts::{ACCOUNT}:assumed-role/{ROLE}/{SESSION_NAME}");
    assert_eq!(element(&identity, "Arn")?, arn);
    assert_eq!(element(&identity, "Account")?, ACCOUNT);
    let created = query(
        &session,
        "sns",
        json!({ "Action": "CreateTopic", "Name": "events" }),
    )?;
    let publish =
        json!({ "Action": "Publish", "TopicArn": element(&created, "TopicArn")?, "Message": "one" });
    element(&query(&session, "sns", publish.clone())?, "MessageId")?;
    let submitted = rest(&session, "PUT /jobs/orders/first")?;
    assert_eq!(submitted.status, 201, "{}", submitted.text());

    let worker = create_role(server, "receiver", json!({ "scopes": ["recv:orders"] }))?;
    let worker = assume_role(server, &worker, &issuer.token(SUBJECT))?;
    let claimed = rest(&worker, "POST /claims/orders")?.json()?;
    assert_eq!(claimed["jobs"][0]["id"], "first", "{claimed}");
    assert_eq!(rest(&worker, "PUT /jobs/orders/second")?.status, 403);
    assert_eq!(
        element(&query(&worker, "sns", publish.clone())?, "Code")?,
        "AuthorizationError"
    );

    delete_role(server, ROLE)?;
    assert_eq!(
        element(&query(&session, "sns", publish)?, "Code")?,
        "InvalidClientTokenId"
    );
    assert_eq!(rest(&session, "PUT /jobs/orders/third")?.status, 403);
    Ok(())
}

#[test]
fn a_session_expires_and_takes_its_long_poll_with_it() -> Result<()> {
    // Only a server with `--dev` takes a wrong clock. It opens sessions in the past, and a server that checks signatures gets its data.
    const BEHIND_SECONDS: u64 = 1_000;
    let issuer = TestIssuer::start()?;
    let settings = Settings::new(&issuer.settings(ISSUER))?;
    let faults = settings.write(
        "faults.toml",
        &format!("wall_clock_millis = -{BEHIND_SECONDS}_000\n"),
    )?;
    let launch = settings.launch().argument("--dev");
    let mut server = Server::start(launch.variable("HOLDFAST_FAULTS", &faults.to_string_lossy()))?;
    furnish(&server)?;
    wait_for_keys(&server)?;
    let then = now_seconds() - BEHIND_SECONDS;
    let token = issuer.sign(&changed(
        issuer.claims(SUBJECT),
        json!({ "iat": then, "nbf": then }),
    ));
    let open = |seconds: u64| {
        let form = changed(form(ROLE_ARN, &token), json!({ "DurationSeconds": seconds }));
        session_in(&post_form(server.sqs_address(), &form)?)
    };
    let expired = open(900)?;
    let expiring = open(BEHIND_SECONDS + 3)?;
    let valid = open(3_600)?;
    server.stop()?;
    server.set_launch(settings.launch());
    server.restart()?;

    let poll = LongPoll::begin(&server, &expiring)?;
    let reply = expired.request(
        &mut server.connect()?,
        "sqs",
        "POST /",
        &FORM,
        "Action=ListQueues",
    )?;
    assert_eq!((reply.status, &*element(&reply, "Code")?), (403, "ExpiredToken"));
    assert_eq!(poll.refusal()?, EXPIRED);
    for session in [&expired, &expiring] {
        assert_eq!(
            refusal(&server, session, "SendMessage", message("late"))?,
            EXPIRED
        );
    }
    call(&server, &valid, "SendMessage", message("in time")).map(drop)
}

#[test]
fn a_suspended_account_neither_opens_nor_uses_sessions() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let deployment = deployment(&issuer)?;
    let server = deployment.server();
    let token = issuer.token(SUBJECT);
    let session = assume_role(server, ROLE_ARN, &token)?;
    let poll = LongPoll::at_each(&deployment.nodes, &session)?.remove(0);
    Shell::operator(server).done(&["tenant", "suspend", TENANT, "--yes"])?;
    assert_eq!(poll.refusal()?, DENIED);
    assert_eq!(refusal(server, &session, "SendMessage", message("one"))?, DENIED);
    let reply = post_form(server.sqs_address(), &form(ROLE_ARN, &token))?;
    assert_eq!((reply.status, &*element(&reply, "Code")?), (403, "AccessDenied"));
    Shell::operator(server).done(&["tenant", "resume", TENANT])?;
    call(server, &session, "SendMessage", message("two")).map(drop)
}

#[test]
fn a_session_survives_a_crash_while_the_issuer_is_down() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let mut deployment = deployment(&issuer)?;
    let server = &mut deployment.nodes[0];
    let session = assume_role(server, ROLE_ARN, &issuer.token(SUBJECT))?;
    issuer.set_down(true);
    server.kill()?;
    server.restart()?;
    call(server, &session, "SendMessage", message("one")).map(drop)
}

#[test]
fn the_previous_seal_key_still_verifies_sessions() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let Deployment { mut nodes, settings } = deployment(&issuer)?;
    let server = &mut nodes[0];
    let restart = |server: &mut Server, previous: &str| {
        let launch = settings
            .launch()
            .variable("HOLDFAST_SEAL_KEY", "the new seal key");
        server.stop()?;
        server.set_launch(launch.variable("HOLDFAST_SEAL_KEY_PREVIOUS", previous));
        server.restart()?;
        wait_for_keys(server)
    };
    let old = assume_role(server, ROLE_ARN, &issuer.token(SUBJECT))?;
    restart(server, SEAL_KEY)?;
    call(server, &old, "SendMessage", message("before the rotation"))?;
    Shell::operator(server).done("seal rotate")?;
    call(server, &old, "SendMessage", message("after it"))?;
    let new = assume_role(server, ROLE_ARN, &issuer.token(SUBJECT))?;
    restart(server, "")?;
    assert_eq!(refusal(server, &old, "SendMessage", message("late"))?, UNKNOWN);
    call(server, &new, "SendMessage", message("with the new key alone")).map(drop)
}

#[test]
fn a_session_opened_during_a_rolling_change_of_the_seal_key_works_on_the_nodes_that_wait() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let mut deployment = cluster(&issuer)?;
    let first = &mut deployment.nodes[0];
    first.stop()?;
    first.set_variable("HOLDFAST_SEAL_KEY", "the new seal key");
    first.set_variable("HOLDFAST_SEAL_KEY_PREVIOUS", SEAL_KEY);
    first.restart()?;
    wait_for_keys(first)?;
    // A node that has restarted answers 503 until it has caught up.
    let session = eventually(|| assume_role(first, ROLE_ARN, &issuer.token(SUBJECT)))?;
    let send = |node| call(node, &session, "SendMessage", message("midway")).map(drop);
    deployment.nodes.iter().try_for_each(send)
}

/// Uses the sessions of each node at every node, and then ends them all by deleting the role at one.
fn check_every_node(nodes: &[Server], issuer: &TestIssuer) -> Result<()> {
    let open = |node| assume_role(node, ROLE_ARN, &issuer.token(SUBJECT));
    let sessions = nodes.iter().map(open).collect::<Result<Vec<_>>>()?;
    for session in &sessions {
        for node in nodes {
            call(node, session, "SendMessage", message("one"))?;
            let input =
                json!({ "QueueUrl": QUEUE, "VisibilityTimeout": 600, "AttributeNames": ["SenderId"] });
            let received = call(node, session, "ReceiveMessage", input)?;
            assert_eq!(received["Messages"][0]["Attributes"]["SenderId"], *session.id);
        }
    }
    let polls = LongPoll::at_each(nodes, &sessions[0])?;
    delete_role(&nodes[0], ROLE)?;
    for (poll, node) in polls.into_iter().zip(nodes) {
        assert_eq!(poll.refusal()?, UNKNOWN);
        for session in &sessions {
            // The node that held the poll may know of the deletion a moment before this one.
            assert_eq!(
                eventually(|| refusal(node, session, "ListQueues", json!({})))?,
                UNKNOWN
            );
        }
    }
    Ok(())
}

#[test]
fn deleting_a_role_ends_its_sessions_and_their_long_polls() -> Result<()> {
    let issuer = TestIssuer::start()?;
    check_every_node(&deployment(&issuer)?.nodes, &issuer)
}

#[test]
fn a_session_works_and_ends_on_every_node_of_a_cluster() -> Result<()> {
    let issuer = TestIssuer::start()?;
    check_every_node(&cluster(&issuer)?.nodes, &issuer)
}

#[test]
fn a_session_works_and_ends_on_every_instance_and_partition_over_redis() -> Result<()> {
    let issuer = TestIssuer::start()?;
    let redis = Redis::start(&[])?;
    let deployment = Deployment::start(&issuer, |launch| {
        let launch = launch.variable("HOLDFAST_REDIS_URL", &redis.url());
        let nodes = [(); 3].map(|()| Server::start(launch.clone()));
        let nodes = nodes.into_iter().collect::<Result<Vec<_>>>()?;
        nodes[0].add_partitions(2)?;
        // This account takes partition 0, which every instance holds.
        let path = "/tenants/999999999999/sqs/CreateQueue";
        eventually(|| nodes[0].admin().post(path, json!({ "QueueName": "first" })))?;
        Ok(nodes)
    })?;
    // With an owner and a standby for the account's partition, the third instance has to relay.
    let nodes = &deployment.nodes;
    let session = assume_role(&nodes[0], ROLE_ARN, &issuer.token(SUBJECT))?;
    eventually(|| {
        let rows = nodes[0].admin().get("/partitions")?["partitions"].take();
        let owners = [0, 1, 2].map(|partition| &rows[partition]["owner"]);
        let is_spread = (0..3).all(|at| owners[at].is_string() && owners[at] != owners[(at + 1) % 3]);
        ensure!(is_spread, "{rows}");
        let relayed = sum_of(nodes, "holdfast_relayed_requests_total")?;
        for node in nodes {
            call(node, &session, "GetQueueUrl", json!({ "QueueName": QUEUE }))?;
        }
        ensure!(
            sum_of(nodes, "holdfast_relayed_requests_total")? > relayed,
            "no call was relayed"
        );
        Ok(())
    })?;
    check_every_node(nodes, &issuer)
}
