//! The admin API with a real server: accounts, keys and limits hold for real clients, looking changes nothing, and everything
//! is noted.

use anyhow::{Context, Result, ensure};
use harness::{Server, Signer, TOKEN, eventually};
use serde_json::{Value, json};

const ACME: &str = "200000000001";

/// Signs and sends; returns the status and the code of a refusal.
fn act(server: &Server, key: &Signer, action: &str, input: Value) -> Result<(u16, String)> {
    let (status, document) = key.call(server.sqs_address(), action, &input)?;
    let code = document["__type"].as_str().unwrap_or_default();
    Ok((status, code.rsplit('#').next().unwrap_or_default().to_owned()))
}

#[test]
fn an_account_and_its_keys_live_and_end_as_operators_say() -> Result<()> {
    let mut server = Server::managed()?;
    let key = server.admin().create_account("acme", ACME)?;
    let create = || json!({ "QueueName": "orders" });
    ensure!(
        act(&server, &key, "CreateQueue", create())?.0 == 200,
        "a key counts at once"
    );
    server.stop()?;
    server.restart()?;
    ensure!(act(&server, &key, "CreateQueue", create())?.0 == 200);
    let log = String::from_utf8_lossy(&server.log()).into_owned();
    ensure!(!log.contains(&key.secret), "no secret is logged");

    let send = || json!({ "QueueUrl": "orders", "MessageBody": "hi" });
    let suspend = |is: bool| server.admin().patch("/tenants/acme", json!({ "suspended": is }));
    suspend(true)?;
    ensure!(act(&server, &key, "SendMessage", send())? == (403, "AccessDeniedException".to_owned()));
    suspend(false)?;
    ensure!(act(&server, &key, "SendMessage", send())?.0 == 200);

    let rotated = server
        .admin()
        .post(&format!("/keys/{}/rotate", key.id), json!({ "grace_seconds": 0 }))?;
    let unknown = (403, "UnrecognizedClientException".to_owned());
    ensure!(
        act(&server, &key, "SendMessage", send())? == unknown,
        "the old key has ended"
    );
    let text = |name: &str| rotated[name].as_str().context("a key");
    let next = Signer::new(text("access_key_id")?, text("secret_access_key")?);
    ensure!(act(&server, &next, "SendMessage", send())?.0 == 200);
    server.admin().delete(&format!("/keys/{}", next.id))?;
    ensure!(act(&server, &next, "SendMessage", send())? == unknown);

    let (status, refused) = server.admin().try_call("DELETE /tenants/acme", &Value::Null)?;
    ensure!(
        status == 409 && refused["error"]["hint"] == "delete its queues and topics first",
        "{refused}"
    );
    server
        .admin()
        .post("/tenants/acme/sqs/DeleteQueue", json!({ "QueueUrl": "orders" }))?;
    server
        .admin()
        .header("x-holdfast-actor", "alice")
        .delete("/tenants/acme")?;
    let notes = server.admin().get("/audit")?;
    let actions: Vec<_> = notes["notes"]
        .as_array()
        .context("notes")?
        .iter()
        .rev()
        .map(|note| &note["action"])
        .collect();
    ensure!(
        actions
            == [
                "tenant.create",
                "key.create",
                "queue.create",
                "tenant.suspend",
                "tenant.resume",
                "key.create",
                "key.expire",
                "key.revoke",
                "tenant.delete",
                "queue.delete",
                "tenant.delete"
            ],
        "{actions:?}"
    );
    ensure!(notes["notes"][2]["rejected"] == true, "{notes}");
    ensure!(notes["notes"][0]["actor"] == "alice (admin token)", "{notes}");
    Ok(())
}

#[test]
fn no_key_lives_longer_than_somebody_said() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    admin.post("/tenants", json!({ "account": ACME, "name": "acme" }))?;
    let key = admin.create_key("acme", json!({ "expires_in_seconds": 600 }))?;
    let end = || -> Result<Value> {
        let listed = admin.get("/tenants/acme/keys")?;
        let keys = listed["keys"].as_array().context("keys")?;
        let own = keys.iter().find(|shown| shown["access_key_id"] == *key.id);
        Ok(own.context("the key")?["expires"].clone())
    };
    let before = end()?;
    let path = format!("/keys/{}", key.id);
    let (status, refused) = admin.try_call(&format!("PATCH {path}"), &json!({}))?;
    ensure!(status == 400 && end()? == before, "{refused}");
    let rotate = format!("{path}/rotate");
    let (status, refused) =
        admin.try_call(&format!("POST {rotate}"), &json!({ "expires_in_seconds": 600 }))?;
    ensure!(
        status == 400,
        "the new key would end within the grace period: {refused}"
    );
    let kept = admin.post(
        &rotate,
        json!({ "grace_seconds": 900, "expires_in_seconds": 1_000 }),
    )?;
    ensure!(kept["expires"].as_str() > before.as_str(), "{kept}");
    ensure!(end()? == before, "a rotation keeps the end of the old key");
    admin.patch(&path, json!({ "expires_in_seconds": null }))?;
    ensure!(end()?.is_null());
    Ok(())
}

#[test]
fn an_expired_key_is_rotated_only_with_a_new_lifetime() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    admin.post("/tenants", json!({ "account": ACME, "name": "acme" }))?;
    let key = admin.create_key("acme", json!({ "expires_in_seconds": 1 }))?;
    let listed = |id: &Value| -> Result<Value> {
        let all = admin.get("/tenants/acme/keys")?;
        let keys = all["keys"].as_array().context("keys")?;
        let own = keys.iter().find(|shown| shown["access_key_id"] == *id);
        own.cloned().context("the key")
    };

    eventually(|| {
        ensure!(listed(&json!(key.id))?["expired"] == true);
        Ok(())
    })?;
    let old = listed(&json!(key.id))?;
    let rotate = format!("/keys/{}/rotate", key.id);

    let (status, rejected) = admin.try_call(&format!("POST {rotate}"), &json!({}))?;
    assert_eq!(status, 400);
    assert_eq!(rejected["error"]["field"], "/expires_in_seconds");

    // An expired key has no grace period that the new key would have to outlast.
    let new = admin.post(&rotate, json!({ "expires_in_seconds": 600 }))?;
    let new = listed(&new["access_key_id"])?;
    ensure!(new["expires"].as_str() > old["expires"].as_str(), "{new}");
    Ok(())
}

#[test]
fn a_narrow_key_does_what_it_is_for_and_learns_nothing_else() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    admin.post("/tenants", json!({ "account": ACME, "name": "acme" }))?;
    let owner = admin.create_key("acme", json!({ "scopes": ["admin"] }))?;
    for queue in ["orders", "invoices"] {
        ensure!(act(&server, &owner, "CreateQueue", json!({ "QueueName": queue }))?.0 == 200);
    }
    let sender = admin.create_key("acme", json!({ "scopes": ["send:orders"] }))?;
    let receiver = admin.create_key("acme", json!({ "scopes": ["recv:*"] }))?;
    let denied = (403, "AccessDeniedException".to_owned());
    let to = |queue: &str| json!({ "QueueUrl": queue, "MessageBody": "hi" });
    let from = |queue: &str| json!({ "QueueUrl": queue });
    ensure!(act(&server, &sender, "SendMessage", to("orders"))?.0 == 200);
    // One that is there and one that is not look the same.
    for queue in ["invoices", "none"] {
        ensure!(
            act(&server, &sender, "SendMessage", to(queue))? == denied,
            "{queue}"
        );
    }
    ensure!(act(&server, &sender, "ReceiveMessage", from("orders"))? == denied);
    ensure!(act(&server, &sender, "ListQueues", json!({}))? == denied);
    ensure!(act(&server, &sender, "PurgeQueue", from("orders"))? == denied);
    ensure!(act(&server, &receiver, "ReceiveMessage", from("orders"))?.0 == 200);
    ensure!(act(&server, &receiver, "SendMessage", to("orders"))? == denied);
    let (status, refused) =
        admin.try_call("POST /tenants/acme/keys", &json!({ "scopes": ["write:orders"] }))?;
    ensure!(
        status == 400
            && refused["error"]["cause"]
                .as_str()
                .is_some_and(|cause| cause.contains("send:QUEUE"))
    );
    Ok(())
}

#[test]
fn limits_hold_and_a_batch_is_taken_whole_or_not_at_all() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    let quotas = json!({ "queues": 1, "messages": 12, "requests_per_second": 1000 });
    admin.post(
        "/tenants",
        json!({ "account": ACME, "name": "acme", "quotas": quotas }),
    )?;
    let key = admin.create_key("acme", json!({}))?;
    ensure!(act(&server, &key, "CreateQueue", json!({ "QueueName": "orders" }))?.0 == 200);
    ensure!(
        act(&server, &key, "CreateQueue", json!({ "QueueName": "more" }))? == (403, "OverLimit".to_owned())
    );
    let entries: Vec<_> = (0..10)
        .map(|id| json!({ "Id": id.to_string(), "MessageBody": "x" }))
        .collect();
    let batch = || json!({ "QueueUrl": "orders", "Entries": entries });
    ensure!(act(&server, &key, "SendMessageBatch", batch())?.0 == 200);
    ensure!(act(&server, &key, "SendMessageBatch", batch())? == (403, "RequestThrottled".to_owned()));
    let shown = admin.get("/tenants/acme")?;
    ensure!(
        shown["usage"]["messages"] == 10 && shown["usage"]["queues"] == 1,
        "{shown}"
    );
    admin.patch("/tenants/acme", json!({ "quotas": { "requests_per_second": 0 } }))?;
    ensure!(act(&server, &key, "ListQueues", json!({}))? == (403, "RequestThrottled".to_owned()));
    let limited = admin.patch("/tenants/acme", json!({ "quotas": { "queues": null } }))?;
    ensure!(
        limited["quotas"]["messages"] == 12 && limited["quotas"]["queues"].is_null(),
        "what is not named stays: {limited}"
    );
    // Whose requests, and which.
    let metrics = server.get("/metrics")?.text();
    for line in [
        &format!(r#"holdfast_throttled_requests_total{{tenant="{ACME}"}} 2"#),
        r#"holdfast_requests_total{action="ListQueues",code="RequestThrottled"} 1"#,
    ] {
        ensure!(
            metrics.lines().any(|found| found == line),
            "{line} is not in {metrics}"
        );
    }
    Ok(())
}

#[test]
fn what_an_operator_does_again_and_again_is_noted_once() -> Result<()> {
    let server = Server::managed()?;
    let act = |action: &str, input: Value| {
        server
            .admin()
            .post(&format!("/tenants/{ACME}/sqs/{action}"), input)
    };
    act("CreateQueue", json!({ "QueueName": "orders" }))?;
    for _ in 0..5 {
        act("SendMessage", json!({ "QueueUrl": "orders", "MessageBody": "m" }))?;
        let received = act("ReceiveMessage", json!({ "QueueUrl": "orders" }))?;
        let handle = &received["Messages"][0]["ReceiptHandle"];
        act(
            "DeleteMessage",
            json!({ "QueueUrl": "orders", "ReceiptHandle": handle }),
        )?;
    }
    let notes = server.admin().get("/audit")?;
    let details: Vec<_> = notes["notes"]
        .as_array()
        .context("notes")?
        .iter()
        .map(|note| &note["detail"])
        .collect();
    ensure!(details == ["1 message", ""], "{notes}");
    Ok(())
}

/// D33: whoever looks changes nothing.
#[test]
fn looking_at_messages_has_no_side_effects() -> Result<()> {
    let server = Server::dev()?;
    let admin = server.admin();
    let mut sqs = server.sqs();
    let url = sqs.create_queue("orders", json!({}))?;
    let markup = "<script>alert(1)</script>";
    for (body, delay) in [(markup, 0), ("second", 0), ("later", 900)] {
        sqs.call(
            "SendMessage",
            json!({ "QueueUrl": url, "MessageBody": body, "DelaySeconds": delay }),
        )?;
    }
    let input = json!({ "QueueUrl": url, "MaxNumberOfMessages": 1, "VisibilityTimeout": 600 });
    sqs.call("ReceiveMessage", input)?;
    let path = "/queues/000000000000/orders/messages?reveal=true";
    let before = admin.get(path)?;
    for _ in 0..3 {
        admin.get(path)?;
    }
    let after = admin.get(path)?;
    let seen = |document: &Value| -> Result<Vec<String>> {
        let messages = document["messages"].as_array().context("messages")?;
        let line = |message: &Value| {
            format!(
                "{} {} {}",
                message["body"], message["state"], message["receive_count"]
            )
        };
        Ok(messages.iter().map(line).collect())
    };
    ensure!(seen(&before)? == seen(&after)?, "{before} {after}");
    ensure!(
        seen(&after)?[0] == format!("{} \"in_flight\" 1", json!(markup)),
        "{after}"
    );
    ensure!(after["messages"][2]["state"] == "delayed");
    let hidden = admin.get("/queues/000000000000/orders/messages?state=visible")?;
    ensure!(
        hidden["messages"][0].get("body").is_none() && hidden["messages"].as_array().map(Vec::len) == Some(1)
    );
    ensure!(sqs.counters(&url)? == [1, 1, 1]);
    Ok(())
}

#[test]
fn a_paused_queue_delivers_when_it_is_resumed() -> Result<()> {
    let server = Server::dev()?;
    let mut sqs = server.sqs();
    let url = sqs.create_queue("orders", json!({}))?;
    server
        .admin()
        .post("/queues/000000000000/orders/pause", Value::Null)?;
    sqs.call("SendMessage", json!({ "QueueUrl": url, "MessageBody": "hi" }))?;
    ensure!(sqs.receive(&url, 30)?.is_empty());
    let address = server.sqs_address();
    let waiting = std::thread::spawn(move || {
        let input = json!({ "QueueUrl": "orders", "WaitTimeSeconds": 20 });
        harness::Sqs::new(address).call("ReceiveMessage", input)
    });
    server.wait_for_metric("holdfast_long_polls_parked", |parked| parked == 1)?;
    server
        .admin()
        .post("/queues/000000000000/orders/resume", Value::Null)?;
    let received = waiting.join().expect("a poll does not panic")?;
    ensure!(received["Messages"][0]["Body"] == "hi", "{received}");
    Ok(())
}

#[test]
fn definitions_make_the_same_queues_elsewhere() -> Result<()> {
    let one = Server::managed()?;
    let other = Server::managed()?;
    let acme = json!({ "account": ACME, "name": "acme", "quotas": { "queues": 10 } });
    one.admin().post("/tenants", acme)?;
    let act = |server: &Server, action: &str, input: Value| {
        server.admin().post(&format!("/tenants/acme/sqs/{action}"), input)
    };
    let policy =
        format!("{{\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:{ACME}:z-dead\",\"maxReceiveCount\":3}}");
    act(&one, "CreateQueue", json!({ "QueueName": "z-dead" }))?;
    act(
        &one,
        "CreateQueue",
        json!({ "QueueName": "orders", "Attributes": { "RedrivePolicy": policy, "DelaySeconds": "5" }, "tags": { "team": "blue" } }),
    )?;
    act(
        &one,
        "CreateQueue",
        json!({ "QueueName": "a.fifo", "Attributes": { "FifoQueue": "true" } }),
    )?;
    let definitions = one.admin().get("/definitions")?;
    let dry = other
        .admin()
        .post("/definitions?dry_run=true", definitions.clone())?;
    ensure!(dry["differences"].as_array().map(Vec::len) == Some(6), "{dry}");
    ensure!(
        other.admin().get("/queues")?["queues"] == json!([]),
        "a dry run changes nothing"
    );
    other.admin().post("/definitions", definitions.clone())?;
    ensure!(other.admin().get("/definitions")? == definitions);
    let again = other.admin().post("/definitions", definitions)?;
    ensure!(again["differences"] == json!([]), "{again}");

    // A redrive policy outlives its dead-letter queue, but cannot be set without it.
    act(&one, "DeleteQueue", json!({ "QueueUrl": "z-dead" }))?;
    one.admin().patch("/tenants/acme", json!({ "suspended": true }))?;
    one.admin()
        .post(&format!("/queues/{ACME}/a.fifo/pause"), Value::Null)?;
    let mut definitions = one.admin().get("/definitions")?;
    let warnings = definitions["warnings"].to_string();
    ensure!(
        ["suspended", "paused", "z-dead"]
            .iter()
            .all(|word| warnings.contains(word)),
        "{warnings}"
    );
    // A limit can be lower than what the account has already.
    definitions["tenants"][0]["quotas"]["queues"] = 1.into();
    definitions["topics"] = json!([{ "account": ACME, "name": "news" }]);
    let third = Server::managed()?;
    let (status, refused) = third.admin().try_call("POST /definitions", &definitions)?;
    let cause = refused["error"]["cause"].as_str().unwrap_or_default();
    ensure!(
        status == 400 && cause.starts_with(&format!("{ACME}/orders: ")),
        "{refused}"
    );
    ensure!(third.admin().get("/definitions")?["topics"][0]["name"] == "news");
    Ok(())
}

#[test]
fn only_operators_are_let_in_and_mistakes_are_named() -> Result<()> {
    let server = Server::managed()?;
    let admin = server.admin();
    for path in [
        "/tenants",
        "/queues",
        "/audit",
        "/config",
        "/definitions",
        "/operations",
        "/events?topics=queues",
    ] {
        for caller in [server.admin().anonymous(), server.admin().token("wrong")] {
            let (status, refused) = caller.try_call(&format!("GET {path}"), &Value::Null)?;
            ensure!(
                status == 401 && refused["error"]["code"] == "unauthorized",
                "{path} {refused}"
            );
        }
    }
    let (status, refused) = admin.try_call("POST /tenants", &json!({ "acount": ACME, "name": "acme" }))?;
    ensure!(
        status == 400 && refused["error"]["hint"] == "did you mean account?",
        "{refused}"
    );
    admin.post("/tenants", json!({ "account": ACME, "name": "acme" }))?;
    let (status, refused) = admin.try_call("POST /tenants/acme/keys", &json!({ "expires_in_seconds": 0 }))?;
    ensure!(status == 400, "{refused}");
    let (status, refused) = admin.try_call("GET /tenants/acmee", &Value::Null)?;
    ensure!(
        status == 404 && refused["error"]["hint"] == "did you mean acme?",
        "{refused}"
    );
    let (status, refused) = admin.try_call("GET /queues?tenent=acme", &Value::Null)?;
    ensure!(
        status == 400 && refused["error"]["hint"] == "did you mean tenant?",
        "{refused}"
    );
    let (status, refused) = admin.try_call("DELETE /audit", &Value::Null)?;
    ensure!(
        status == 405 && refused["error"]["code"] == "method_not_allowed",
        "{refused}"
    );
    let (status, _) = admin.try_call("GET /nothing", &Value::Null)?;
    ensure!(status == 404);
    let settings = admin.get("/config")?;
    ensure!(!settings.to_string().contains(TOKEN), "secrets are masked");
    Ok(())
}
