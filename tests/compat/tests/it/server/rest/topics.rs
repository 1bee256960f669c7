//! Topics, their default queues, groups and names.

use std::thread;

use anyhow::Result;
use harness::{Server, Shell, repository};
use serde_json::json;

use crate::fixtures::topics::{Caller, assert_says, text};

#[test]
fn each_group_gets_its_own_messages() -> Result<()> {
    let server = Server::dev()?;
    let api = Caller::new(&server);
    let [one, two] = [r#"{"n":1}"#, r#"{"n":2}"#];
    api.post(201, "/publish/t", "old")?;
    for is_repeated in [false, true] {
        let mut created = api.post(
            201,
            "/api/groups",
            r#"{"topic":"t","group":"all","from":"earliest"}"#,
        )?;
        assert_eq!(
            created.as_object_mut().unwrap().remove("note").is_some(),
            is_repeated
        );
        assert_eq!(
            created
                .as_object_mut()
                .unwrap()
                .remove("already_exists")
                .is_some(),
            is_repeated
        );
        assert_eq!(created, json!({ "status": "created", "virtual_topic": "t--all" }));
    }
    api.get(204, "/consume/t?group=two&filter_key=n&filter_val=2")?;
    api.get(409, "/consume/t?group=two&filter_key=n&filter_val=3")?;
    assert_eq!(api.post(201, "/publish/t", one)?["queues"], 2);
    assert_eq!(api.post(201, "/publish/t", two)?["queues"], 3);
    assert_eq!(api.payloads("t", "group=all&from=earliest")?, ["old", one, two]);
    assert_eq!(api.payloads("t", "group=two")?, [two]);
    server
        .sqs()
        .call("DeleteQueue", json!({ "QueueUrl": "t--all" }))?;
    api.get(204, "/consume/t?group=all")?;
    assert_eq!(api.post(201, "/publish/t", two)?["queues"], 3);
    api.delete(200, "/api/groups?topic=t&group=all")?;
    api.delete(404, "/api/groups?topic=t&group=all")?;
    api.delete(200, "/api/queues/delete?queue=t::two")?;
    assert_eq!(api.get(200, "/api/groups?topic=t")?["groups"], json!([]));

    api.get(400, "/consume/f.fifo?group=g&from=earliest")?;
    api.get(204, "/consume/f.fifo?group=g")?;
    api.post(400, "/publish/f.fifo?group_id=a", "first")?;
    for payload in ["first", "second"] {
        api.post(201, "/publish/f.fifo?group_id=a&idempotency=auto", payload)?;
    }
    assert_eq!(
        api.get(200, "/consume/f.fifo?group=g&visibility=1h")?["payload_text"],
        "first"
    );
    api.get(204, "/consume/f--g.fifo")?;
    Ok(())
}

#[test]
fn no_publish_misses_the_default_queue() -> Result<()> {
    let server = Server::dev()?;
    let api = Caller::new(&server);
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                (0..10).for_each(|topic| drop(api.post(201, &format!("/publish/t{topic}"), "a").unwrap()))
            });
        }
    });
    for topic in 0..10 {
        assert_eq!(api.payloads(&format!("t{topic}"), "")?.len(), 8);
    }

    // What a crash leaves before the default queue is subscribed.
    server.sqs().create_queue("cut", json!({}))?;
    api.post(
        200,
        "/",
        "Action=CreateTopic&Name=cut&Tags.member.1.Key=holdfast:default-queue&Tags.member.1.Value=true",
    )?;
    for payload in ["after a crash", "after a deletion"] {
        api.post(201, "/publish/cut", payload)?;
        assert_eq!(api.payloads("cut", "")?, [payload]);
        server.sqs().call("DeleteQueue", json!({ "QueueUrl": "cut" }))?;
    }

    api.post(201, "/api/topics", r#"{"name":"cut","default_queue":false}"#)?;
    api.get(204, "/consume/cut?group=g")?;
    assert_eq!(api.post(201, "/publish/cut", "a")?["queues"], 1);
    assert_says(&api.get(404, "/consume/cut")?, "?group=");
    server
        .sqs()
        .call("DeleteQueue", json!({ "QueueUrl": "cut--g" }))?;
    api.post(409, "/publish/cut", "for nobody")?;
    let shell = Shell::of(&server);
    shell.done("sub set cut cut--g --dlq dead")?;
    assert_eq!(api.post(201, "/publish/cut", "a")?["dead_lettered"], 1);

    shell.done("sub delete t0 t0 --yes")?;
    assert_eq!(api.post(201, "/publish/t0", "a")?["queues"], 0);
    Ok(())
}

#[test]
fn names_are_mapped_and_never_shared() -> Result<()> {
    let server = Server::dev()?;
    let api = Caller::new(&server);
    api.post(201, "/publish/eu/jobs/new", "a")?;
    let message = api.get(200, "/consume/eu%2Fjobs%2Fnew")?;
    assert_eq!(message["topic"], "eu/jobs/new");
    api.post(200, &format!("/ack/eu/jobs/new/{}", text(&message, "id")), "")?;

    api.get(204, "/consume/a.b?group=c.d")?;
    for other in ["a:b", "a-b", "a.b::c.d"] {
        api.post(409, &format!("/publish/{other}"), "a")?;
    }
    api.get(409, "/consume/a:b")?;
    api.get(409, "/consume/a.b?group=c-d")?;
    api.post(409, "/api/groups", r#"{"topic":"a.b","group":"c:d"}"#)?;
    api.post(201, "/api/topics", r#"{"name":"x::y"}"#)?;
    api.post(409, "/api/groups", r#"{"topic":"x","group":"y"}"#)?;
    api.delete(200, "/api/queues/delete?queue=x::y")?;
    api.delete(409, "/api/queues/delete?queue=a:b")?;
    assert_eq!(api.get(200, "/api/groups?topic=a.b")?["groups"], json!(["c.d"]));
    assert_eq!(
        api.get(200, "/api/topics")?["topics"],
        json!(["a.b", "eu/jobs/new"])
    );
    assert_eq!(
        api.get(200, "/api/topics?after=a.b")?["topics"],
        json!(["eu/jobs/new"])
    );
    Ok(())
}

#[test]
fn queue_urls_that_look_like_calls_still_work() -> Result<()> {
    let server = Server::dev()?;
    let api = Caller::new(&server);
    let form = "Action=SendMessage&MessageBody=a";
    for name in ["publish", "requeue", "ack"] {
        server.sqs().create_queue(name, json!({}))?;
        for prefix in [
            "/000000000000",
            "/queue",
            "/stream/000000000000",
            "/api/queues/000000000000",
        ] {
            api.post(200, &format!("{prefix}/{name}"), form)?;
        }
        api.get(200, &format!("/{name}?{form}"))?;
        assert_eq!(server.sqs().counters(name)?, [5, 0, 0]);
    }
    Ok(())
}

#[test]
fn openapi_describes_the_documented_calls_with_names_that_they_take() -> Result<()> {
    let server = Server::dev()?;
    let document = Caller::new(&server).get(200, "/openapi.json")?;
    let read = |page| std::fs::read_to_string(repository().join("docs/reference").join(page));
    let pages = read("rest.md")? + &read("jobs.md")?;
    let mut calls = 0;
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let method = method.to_uppercase();
            assert!(
                pages.contains(&format!("\n| `{method} {path}` |")),
                "{method} {path}"
            );
            calls += 1;
            let in_query = operation["parameters"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|one| one["in"] == "query");
            let in_query = in_query.map(|one| (format!("?{}=1", text(one, "name")), json!({})));
            let fields =
                operation["requestBody"]["content"]["application/json"]["schema"]["properties"].as_object();
            let in_body = fields
                .into_iter()
                .flatten()
                .map(|(name, _)| (String::new(), json!({ name: null })));
            for (query, body) in in_query.chain(in_body) {
                let target = path.replace(['{', '}'], "") + &query;
                let answer = server
                    .connect()?
                    .request(&method, &target, &[], body.to_string().as_bytes())?
                    .text();
                assert!(
                    !answer.contains("unknown field") && !answer.contains("no such path"),
                    "{method} {target}: {answer}"
                );
            }
        }
    }
    let publish = &document["paths"]["/publish/{topic}"]["post"]["responses"]["201"];
    let receipt = &publish["content"]["application/json"]["schema"];
    assert_eq!(receipt["required"], json!(["id", "topic", "queues"]));
    let group = &document["paths"]["/api/groups"]["post"]["requestBody"]["content"]["application/json"];
    assert_eq!(group["schema"]["required"], json!(["topic", "group"]));
    let rows =
        ["GET", "POST", "PUT", "DELETE"].map(|method| pages.matches(&format!("\n| `{method} /")).count());
    assert_eq!(rows.iter().sum::<usize>(), calls);
    Ok(())
}
