//! No route of the admin API ignores a parameter.

use anyhow::{Context, Result, ensure};
use harness::{Connection, Server};
use serde_json::{Value, json};

/// Returns a path whose variables all have a value that passes for an account, a name and a number.
fn filled(template: &str) -> String {
    let segments = template.split('/');
    let segments = segments.map(|segment| {
        if segment.starts_with('{') {
            "000000000000"
        } else {
            segment
        }
    });
    segments.collect::<Vec<_>>().join("/")
}

#[test]
fn every_route_rejects_an_unknown_query_parameter_and_knows_the_described_ones() -> Result<()> {
    let server = Server::dev()?;
    server.sqs().create_queue("000000000000", json!({}))?;
    let admin = server.admin();
    let description = admin.get("/openapi.json")?;

    for (template, operations) in description["paths"].as_object().context("no paths")? {
        for (method, operation) in operations.as_object().context("no operations")? {
            let target = format!("{}?bogus=1", filled(template));
            let mut connection = Connection::open(server.control_address())?;
            let reply = connection.request(&method.to_uppercase(), &target, &[], b"")?;

            let request = format!("{method} {target}");
            let error = reply.text();
            ensure!(reply.status == 400, "{request}: {} {error}", reply.status);
            ensure!(error.contains("unknown field `bogus`"), "{request}: {error}");

            let parameters = operation["parameters"].as_array().into_iter().flatten();
            for parameter in parameters.filter(|parameter| parameter["in"] == "query") {
                let name = parameter["name"].as_str().context("no name")?;
                ensure!(
                    error.contains(&format!("`{name}`")),
                    "{request}: no {name} in {error}"
                );
            }
        }
    }

    ensure!(admin.try_call("GET /openapi.json?bogus=1", &Value::Null)?.0 == 400);
    Ok(())
}

#[test]
fn a_route_without_a_body_rejects_parameters_in_a_body() -> Result<()> {
    let server = Server::dev()?;
    server.sqs().create_queue("q", json!({}))?;
    let admin = server.admin();
    let pause = "POST /queues/000000000000/q/pause";

    let (status, error) = admin.try_call(pause, &json!({ "dry_run": true }))?;
    ensure!(status == 400, "{status} {error}");
    ensure!(error.to_string().contains("`dry_run`"), "{error}");

    for (body, status) in [("dry_run=true", 400), ("", 200), ("null", 200), ("{}", 200)] {
        let reply = admin.send(pause, body.as_bytes())?;
        ensure!(reply.status == status, "{body}: {}", reply.text());
    }
    Ok(())
}
