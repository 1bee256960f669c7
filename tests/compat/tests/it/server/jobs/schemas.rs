//! Real requests and answers of every call about jobs fit the OpenAPI documents of both ports.

use std::collections::BTreeSet;

use anyhow::{Context, Result, anyhow, bail, ensure};
use harness::{Connection, Server};
use serde_json::{Value, json};

/// Method, path as described, what stands for its last name and its query, and body. `LEASE` is that of the last claim.
const TOUR: &str = r#"PUT /jobs/{queue}/{id} a {"kind":"k","payload":{"n":1},"timeout_seconds":600,"backoff":{"factor":1.5},"unique_key":"u","metadata":{"m":"1"},"group":"g","source":"s"}
PUT /jobs/{queue}/{id} a {"kind":"k","payload":{"n":1}}
POST /claims/{queue} - {"worker":"w","max":1,"lease_seconds":600}
POST /jobs/{queue}/{id}/heartbeat a {"lease":LEASE,"checkpoint":"c","progress":{"done":1,"total":2,"text":"t"},"timeout_seconds":9}
POST /jobs/{queue}/{id}/result a {"lease":LEASE,"key":"r"}
POST /jobs/{queue}/{id}/snooze a {"lease":LEASE,"seconds":600}
POST /jobs/{queue}/{id}/run a {}
POST /claims - {"queues":["QUEUE"],"lease_seconds":600}
POST /jobs/{queue}/{id}/fail a {"lease":LEASE,"class":"permanent","code":"bad","message":"m","backoff":{"jitter":0}}
GET /jobs/{queue}/{id} a?payload=true {}
GET /quarantine/{queue} -?code=bad {}
POST /jobs/{queue}/{id}/replay a {"body":"text"}
POST /claims/{queue} - {"lease_seconds":600}
POST /jobs/{queue}/{id}/succeed a {"lease":LEASE,"result":{"key":"r","sha256":"HASH","size":1},"output":[1],"jobs":[{"id":"b"}]}
GET /jobs/{queue}/{id} a?output=true&plain=true&wait=1 {}
POST /reports/{queue} - {"reports":[{"id":"a","step":"succeed","lease":LEASE},{"id":"a","step":"heartbeat","lease":LEASE}],"claim":{"max":1}}
POST /reports/{queue} - {"reports":[{"id":"b","step":"heartbeat","lease":LEASE}]}
POST /jobs/{queue}/{id}/cancel b {"force":true}
SEND
POST /claims/{queue} - {}
POST /jobs/{queue}/{id}/succeed plain {"lease":LEASE}
POST /jobs/{queue} - {"jobs":[{"id":"c","run_at":"2020-01-01T00:00:00Z"},{"id":"a"}]}
POST /jobs/{queue}/{id}/discard c {"code":"old"}
PUT /jobs/{queue}/{id} p {}
POST /claims/{queue} - {"lease_seconds":600}
POST /jobs/{queue}/{id}/parts p {"lease":LEASE,"parts":[{"name":"s","output":[1],"duration_ms":5},{"name":"all.0","job":{"id":"kid","queue":"QUEUE","kind":"k"}}]}
POST /jobs/{queue}/{id}/wait p {"lease":LEASE,"name":"t","for":"time","seconds":0}
POST /jobs/{queue}/{id}/wait p {"lease":LEASE,"name":"all","for":"children"}
PUT /jobs/{queue}/{id}/signals/{signal} p {"output":{"ok":true}}
PUT /jobs/{queue}/{id}/signals/{signal} p {"output":{"ok":true}}
GET /jobs/{queue}/{id} p {}
GET /jobs/{queue}/{id}/parts p?type=child&prefix=all.&after=step.s {}
POST /claims/{queue} - {"lease_seconds":600}
POST /jobs/{queue}/{id}/fail kid {"lease":LEASE,"class":"permanent","code":"other","message":"m"}
GET /jobs/{queue}/{id}/parts p?output=true&max=3 {}
POST /claims/{queue} - {"lease_seconds":600}
POST /jobs/{queue}/{id}/fail p {"lease":LEASE,"class":"permanent","code":"other"}
POST /jobs/{queue}/{id}/replay p {"fresh":true}
POST /claims/{queue} - {"lease_seconds":600}
POST /jobs/{queue}/{id}/inbox/{channel} p {"output":1,"id":"m"}
POST /jobs/{queue}/{id}/inbox/{channel} p {"output":1,"id":"m"}
POST /jobs/{queue}/{id}/inbox/{channel} p {}
POST /jobs/{queue}/{id}/heartbeat p {"lease":LEASE,"cleanup":true,"steps":["s"],"step_timeout_seconds":60,"checkpoint":"c","checkpoint_step":"s"}
POST /jobs/{queue}/{id}/parts p {"lease":LEASE,"retries":[{"name":"s","attempt":1,"seconds":600,"code":"busy","message":"m","error_type":"E","stack":"s"}],"cancel_children":["all"],"path_changed":{"skipped":"x","added":"s"}}
POST /jobs/{queue}/{id}/wait p {"lease":LEASE,"any":[{"name":"first","for":"message","of":"go"}]}
POST /jobs/{queue}/{id}/wait p {"lease":LEASE,"any":[{"name":"s","for":"retry"},{"name":"other","for":"message"}]}
GET /jobs/{queue}/{id}/parts p?type=message&output=true {}
GET /jobs/{queue}/{id}/rows p?fold=true {}
GET /jobs/{queue}/{id} p {}
POST /jobs/{queue}/{id}/cancel p {}
POST /claims/{queue} - {"lease_seconds":600}
POST /jobs/{queue}/{id}/wait p {"lease":LEASE,"any":[{"name":"s","for":"retry"}],"cancelling":true}
POST /quarantine/{queue}/replay - {"code":"bad","rate":5}
GET /quarantine/{queue}/replay - {}
DELETE /quarantine/{queue}/replay - {}
PUT /schedules/{queue}/{name} s {"cron":"@yearly","timezone":"Europe/Madrid","kind":"k","payload":1,"backoff":{},"metadata":{"m":"1"}}
PUT /schedules/{queue}/{name} t {"every_seconds":86400,"missed":"all","overlap":"skip","paused":true,"body":"text"}
POST /schedules/{queue}/{name}/pause s {}
POST /schedules/{queue}/{name}/resume s {}
POST /schedules/{queue}/{name}/run s {"id":"d"}
GET /schedules/{queue}/{name} s?payload=true {}
GET /schedules/{queue} -?max=1 {}
DELETE /schedules/{queue}/{name} s {}
PUT /limits/{queue} - {"concurrency":1,"concurrency_per_group":1,"rate":{"jobs":1,"per_seconds":1},"rate_per_group":{"jobs":1,"per_seconds":1},"quarantine_seconds":600}
GET /limits/{queue} - {}
GET /limits/{queue}/groups -?max=1 {}
DELETE /limits/{queue} - {}
PUT /jobs/{queue}/{id} r {"unique_key":"r","unique_until":"started","replace":true,"expires_seconds":60,"on_failure":true,"group":"g"}
POST /reports/{queue} - {"reports":[{"id":"r","step":"check"}],"claim":{"on_failure":["*"]}}
POST /jobs/{queue}/pause - {}
POST /jobs/{queue}/resume - {}
POST /jobs/{queue}/run - {"all":true,"dry_run":true}
POST /jobs/{queue}/cancel - {"group":"g"}
POST /jobs/{queue}/discard - {"code":"bad"}
GET /jobs/{queue} -?max=3&group=g {}"#;

#[test]
fn every_call_about_jobs_takes_and_answers_what_its_schemas_say() -> Result<()> {
    let server = Server::dev()?;
    let control = "/api/v1/tenants/{tenant}";
    for (address, document, prefix, queue) in [
        (server.sqs_address(), "/openapi.json", "", "first"),
        (
            server.control_address(),
            "/api/v1/openapi.json",
            control,
            "second",
        ),
    ] {
        let mut connection = Connection::open(address)?;
        let document = connection.request("GET", document, &[], b"")?.json()?;
        let url = server.sqs().create_queue(queue, json!({}))?;
        let mut lease = Value::Null;
        let mut called = BTreeSet::new();
        for line in TOUR.lines() {
            let [method, path, last, body] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else {
                server
                    .sqs()
                    .call("SendMessage", json!({ "QueueUrl": url, "MessageBody": "no job" }))?;
                continue;
            };
            let path = format!("{prefix}{path}");
            let (name, query) = last.split_once('?').unwrap_or((last, ""));
            let body = body
                .replace("LEASE", &lease.to_string())
                .replace("QUEUE", queue)
                .replace("HASH", &"0".repeat(64));
            let target = path.replace("{tenant}", "000000000000").replace("{queue}", queue);
            let target = target.replace("{signal}", "go").replace("{channel}", "go");
            let target = format!("{}?{query}", target.replace("{id}", name).replace("{name}", name));
            let reply = connection.request(method, &target, &[], body.as_bytes())?;
            let answer = reply.json()?;
            let operation = &document["paths"][&path][method.to_lowercase()];
            check_request(&document, operation, query, &body.parse()?).context(line)?;
            let schema =
                &operation["responses"][reply.status.to_string()]["content"]["application/json"]["schema"];
            check(&document, schema, &answer)
                .with_context(|| format!("{line}: {} {answer}", reply.status))?;
            lease = answer.pointer("/jobs/0/lease").cloned().unwrap_or(lease);
            called.insert((path, method.to_lowercase()));
        }
        ensure!(
            called == described(&document, prefix),
            "a call is missing from the tour"
        );
    }
    Ok(())
}

/// Returns the path and method of each call about jobs in a document.
fn described(document: &Value, prefix: &str) -> BTreeSet<(String, String)> {
    let roots = ["jobs", "claims", "reports", "quarantine", "schedules", "limits"];
    let paths = document["paths"].as_object().into_iter().flatten();
    let of_jobs = paths.filter(|(path, _)| {
        roots
            .iter()
            .any(|root| path.starts_with(&format!("{prefix}/{root}")))
    });
    let mut calls = BTreeSet::new();
    for (path, operations) in of_jobs {
        let methods = operations.as_object().into_iter().flatten();
        calls.extend(methods.map(|(method, _)| (path.clone(), method.clone())));
    }
    calls
}

fn check_request(document: &Value, operation: &Value, query: &str, body: &Value) -> Result<()> {
    let parameters = operation["parameters"]
        .as_array()
        .context("it is not described")?;
    for (name, text) in query.split('&').filter_map(|pair| pair.split_once('=')) {
        let parameter = parameters
            .iter()
            .find(|one| one["name"] == name && one["in"] == "query");
        let value = text.parse().unwrap_or_else(|_| json!(text));
        check(document, &parameter.context(name.to_owned())?["schema"], &value)?;
    }
    match operation.pointer("/requestBody/content/application~1json/schema") {
        Some(schema) => check(document, schema, body),
        None if *body == json!({}) => Ok(()),
        None => bail!("its body is not described"),
    }
}

/// Checks a value against a schema of OpenAPI 3.0, and more strictly than that: an object may have no field that is not described.
fn check(document: &Value, schema: &Value, value: &Value) -> Result<()> {
    ensure!(schema.is_object(), "{value} is not described");
    if value.is_null() && schema["nullable"] == true {
        return Ok(());
    }
    if let Some(reference) = schema["$ref"].as_str() {
        return check(
            document,
            document.pointer(&reference[1..]).context(reference.to_owned())?,
            value,
        );
    }
    let list = |name: &str| schema[name].as_array().into_iter().flatten();
    let fitting = |name| {
        list(name)
            .filter(|part| check(document, part, value).is_ok())
            .count()
    };
    list("allOf").try_for_each(|part| check(document, part, value))?;
    ensure!(
        schema["anyOf"].is_null() || fitting("anyOf") > 0,
        "{value} fits none of {schema}"
    );
    ensure!(
        schema["oneOf"].is_null() || fitting("oneOf") == 1,
        "{value} does not fit one of {schema}"
    );
    ensure!(
        schema["enum"].is_null() || list("enum").any(|word| word == value),
        "{value} is not in {schema}"
    );
    match (schema["type"].as_str(), value) {
        (Some("object"), Value::Object(fields)) => {
            let mut required = list("required").filter_map(Value::as_str);
            if let Some(name) = required.find(|name| !fields.contains_key(*name)) {
                bail!("{name} is missing");
            }
            fields.iter().try_for_each(|(name, field)| {
                let own = schema["properties"]
                    .get(name)
                    .unwrap_or(&schema["additionalProperties"]);
                check(document, own, field).context(name.clone())
            })
        }
        (Some("array"), Value::Array(items)) => items
            .iter()
            .try_for_each(|item| check(document, &schema["items"], item)),
        (Some("integer"), Value::Number(number)) if !number.is_f64() => Ok(()),
        (None, _)
        | (Some("number"), Value::Number(_))
        | (Some("string"), Value::String(_))
        | (Some("boolean"), Value::Bool(_)) => Ok(()),
        (Some(kind), _) => Err(anyhow!("{value} is no {kind}")),
    }
}
