//! Who may read the metrics, and what the viewer token opens.

use anyhow::{Result, ensure};
use harness::{Connection, Launch, Server, Shell, TOKEN, VIEWER_TOKEN};
use serde_json::json;

const SHOP: &str = "200000000001";
const BANK: &str = "200000000002";
const PAGES: [&str; 3] = ["/metrics", "/metrics?queues=5", "/metrics/cloudwatch"];

/// Starts a server whose two accounts each have a queue and a topic, and have made requests.
fn server_with_two_accounts() -> Result<Server> {
    let server = Server::managed()?;
    for (name, account) in [("shop", SHOP), ("bank", BANK)] {
        let key = server.admin().create_account(name, account)?;
        let queue = json!({ "QueueName": format!("{name}-orders") });
        ensure!(key.call(server.sqs_address(), "CreateQueue", &queue)?.0 == 200);
        Shell::of(&server)
            .key(&key)
            .done(&["topic", "create", &format!("{name}-events")])?;
    }
    Ok(server)
}

#[test]
fn metrics_need_a_token_except_on_a_development_server() -> Result<()> {
    for (launch, anonymous) in [
        (Launch::managed(), 401),
        (Launch::with_keys(), 401),
        (Launch::dev(), 200),
    ] {
        let server = Server::start(launch)?;
        for path in PAGES {
            let reply = Connection::open(server.control_address())?.request("GET", path, &[], b"")?;
            ensure!(reply.status == anonymous, "{path}: {}", reply.text());
            ensure!(server.get_as("wrong", path)?.status == anonymous, "{path}");
            ensure!(server.get_as(VIEWER_TOKEN, path)?.status == 200, "{path}");
        }
    }
    Ok(())
}

#[test]
fn an_operator_of_some_accounts_sees_only_their_series() -> Result<()> {
    let server = server_with_two_accounts()?;
    let ana = server.admin().create_operator("ana", "viewer", &[SHOP], false)?;

    for path in PAGES {
        let own = server.get_as(&ana, path)?.text();
        ensure!(own.contains("shop-orders"), "{path}: {own}");
        ensure!(!own.contains(BANK), "{path}: {own}");
        ensure!(!own.contains("bank-"), "{path}: {own}");

        for token in [TOKEN, VIEWER_TOKEN] {
            ensure!(
                server.get_as(token, path)?.text().contains("bank-orders"),
                "{path}"
            );
        }
    }

    server.admin().delete("/operators/ana")?;
    ensure!(server.get_as(&ana, "/metrics")?.status == 401);
    Ok(())
}

#[test]
fn the_viewer_token_sees_all_accounts_but_no_bodies_and_changes_nothing() -> Result<()> {
    let server = server_with_two_accounts()?;
    let viewer = server.admin().anonymous().token(VIEWER_TOKEN);

    let queues = viewer.get("/queues")?.to_string();
    ensure!(
        queues.contains("shop-orders") && queues.contains("bank-orders"),
        "{queues}"
    );

    for (request, input) in [
        ("GET /queues/shop/shop-orders/messages?reveal=true", json!(null)),
        ("GET /config", json!(null)),
        ("POST /tenants", json!({ "name": "another" })),
        (
            "POST /tenants/shop/sqs/PurgeQueue",
            json!({ "QueueUrl": "shop-orders" }),
        ),
    ] {
        let (status, reply) = viewer.try_call(request, &input)?;
        ensure!(status == 403, "{request}: {reply}");
    }
    Ok(())
}

#[test]
fn the_check_of_the_disk_sends_the_token() -> Result<()> {
    let server = Server::managed()?;

    let (text, code) = Shell::of(&server).run("check disk")?;
    ensure!(code == 3, "{text}");

    let (text, _) = Shell::of(&server).token(VIEWER_TOKEN).run("check disk")?;
    ensure!(text.contains("MiB free"), "{text}");
    Ok(())
}
