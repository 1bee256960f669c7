//! Operators start, follow and cancel the replays of topics, within their roles and accounts.

use anyhow::{Context, Result, ensure};
use harness::{Server, Shell};
use serde_json::{Value, json};

const ARCHIVE: &str = "/tenants/shop/api/topics/news/archive";
const REPLAYS: &str = "/tenants/shop/api/topics/news/replays";
const SUBSCRIPTIONS: &str = "/topics/shop/news/subscriptions";

/// Starts a server whose topic `news` has one archived message, and a subscription that was created afterwards. Returns
/// the request that replays the archive to that subscription.
fn archived_topic() -> Result<(Server, Value)> {
    let server = Server::managed()?;
    let shell = Shell::operator(&server);
    let admin = server.admin();

    admin.post("/tenants", json!({ "account": "200000000001", "name": "shop" }))?;
    admin.post("/tenants", json!({ "account": "200000000002", "name": "other" }))?;
    let topic = admin.post("/tenants/shop/sns/CreateTopic", json!({ "Name": "news" }))?;
    admin.put(ARCHIVE, json!({ "retention": "1h" }))?;

    let message = json!({ "TopicArn": topic["TopicArn"], "Message": "hello" });
    admin.post("/tenants/shop/sns/Publish", message)?;
    shell.done("sub create news billing --create --tenant shop")?;

    let listed = admin.get(SUBSCRIPTIONS)?;
    ensure!(listed["archive"]["messages"] == 1, "{listed}");

    let request = json!({ "subscription": listed["subscriptions"][0]["arn"], "from": "earliest" });
    Ok((server, request))
}

#[test]
fn a_replay_is_an_operation() -> Result<()> {
    let (server, request) = archived_topic()?;
    let admin = server.admin();

    let started = admin.post(REPLAYS, request)?;
    let id = started["id"].as_str().context("no id")?;
    let table = Shell::operator(&server).done(&format!("ops watch {id}"))?;
    ensure!(table.contains("replay_topic"), "{table}");

    let listed = admin.get("/operations")?;
    let operation = &listed["operations"][0];
    ensure!(operation["id"] == id, "{listed}");
    ensure!(operation["topic"] == "news", "{listed}");
    ensure!(operation["done"] == 1, "{listed}");

    let cancelled = admin.post(&format!("/operations/{id}/cancel"), json!({}))?;
    ensure!(cancelled["state"] == "completed", "{cancelled}");

    let account = admin.get("/tenants/shop")?;
    ensure!(account["usage"]["archived_bytes"].as_u64() > Some(0), "{account}");

    let notes = admin.get("/audit")?.to_string();
    ensure!(notes.contains("replay.start"), "{notes}");

    harness::eventually(|| {
        let notes = admin.get("/audit")?.to_string();
        ensure!(notes.contains("replay of the topic completed"), "{notes}");
        Ok(())
    })
}

#[test]
fn a_replay_needs_the_operator_role_in_its_account() -> Result<()> {
    let (server, request) = archived_topic()?;
    let admin = server.admin();
    let viewer = admin.create_operator("vera", "viewer", &["shop"], false)?;
    let foreign = admin.create_operator("fred", "operator", &["other"], false)?;

    let started = admin.post(REPLAYS, request)?;
    let operation = format!("/operations/{}", started["id"].as_str().context("no id")?);

    for (token, call, expected) in [
        (&viewer, format!("GET {operation}"), 200),
        (&viewer, format!("POST {operation}/cancel"), 403),
        (&viewer, format!("POST {REPLAYS}"), 403),
        (&viewer, format!("DELETE {ARCHIVE}"), 403),
        (&viewer, "GET /tenants/shop/api/topics/news/other".to_owned(), 404),
        (&foreign, format!("GET {operation}"), 404),
        (&foreign, format!("POST {operation}/cancel"), 404),
        (&foreign, format!("POST {REPLAYS}"), 404),
    ] {
        let (status, response) = server.admin().token(token).try_call(&call, &Value::Null)?;
        ensure!(status == expected, "{call}: {status} {response}");
    }

    let listed = server.admin().token(&foreign).get("/operations")?;
    ensure!(listed["total"] == 0, "{listed}");
    Ok(())
}
