//! Operators with personal tokens: each route holds them to their role and accounts, and no side door leads to bodies.

use anyhow::{Context, Result, ensure};
use harness::{Connection, Scratch, Server, Shell, TOKEN};
use serde_json::{Value, json};

use crate::fixtures::backups::{restore, run_with};

const SHOP: &str = "200000000001";
const OTHER: &str = "200000000002";
const ROLES: [&str; 3] = ["viewer", "operator", "admin"];

/// Starts a server with two accounts. `shop` has the queue `orders` with a message, and the topic `news`.
fn two_accounts() -> Result<Server> {
    let server = Server::managed()?;
    let post = |path: &str, body| server.admin().post(path, body);
    post("/tenants", json!({ "account": SHOP, "name": "shop" }))?;
    post("/tenants", json!({ "account": OTHER, "name": "other" }))?;
    post("/tenants/shop/keys", json!({}))?;
    post("/tenants/shop/sqs/CreateQueue", json!({ "QueueName": "orders" }))?;
    post("/tenants/shop/sns/CreateTopic", json!({ "Name": "news" }))?;
    post(
        "/tenants/shop/sqs/SendMessage",
        json!({ "QueueUrl": "orders", "MessageBody": "private" }),
    )?;
    Ok(server)
}

/// Calls a path of the description with its variables filled in.
fn call_route(
    server: &Server,
    token: Option<&str>,
    (method, path): (&str, &str),
    tenant: &str,
) -> Result<(u16, Value)> {
    let fill = |part| match part {
        "{tenant}" => tenant,
        "{queue}" => "orders",
        "{topic}" => "news",
        "{action}" if path.contains("/sns/") => "ListTopics",
        "{action}" => "ListQueues",
        _ if part.starts_with('{') => "1",
        _ => part,
    };
    let path = path.split('/').map(fill).collect::<Vec<_>>().join("/");
    // The description has whole paths, and some are not below `/api/v1`.
    let token = token.map(|token| format!("Bearer {token}"));
    let headers: Vec<_> = token
        .iter()
        .map(|token| ("authorization", token.as_str()))
        .collect();
    let reply = Connection::open(server.control_address())?.request(method, &path, &headers, b"")?;
    Ok((reply.status, reply.json()?))
}

/// Returns the least role that the documentation gives a route; none for those that take their own credentials.
fn least_role(method: &str, path: &str) -> Option<&'static str> {
    let path = path.trim_start_matches("/api/v1");
    let is_below = |roots: &[&str]| roots.iter().any(|root| path.starts_with(root));
    let is_account = matches!(path, "/tenants" | "/tenants/{tenant}" | "/tenants/{tenant}/keys");
    Some(match (method, path) {
        ("POST", "/session" | "/session/sign-in" | "/session/sign-in/finish" | "/api/cluster/join")
        | ("GET", "/session/issuers") => return None,
        ("DELETE", "/session") => "viewer",
        _ if is_below(&[
            "/backup",
            "/config",
            "/definitions",
            "/issuers",
            "/keys",
            "/operators",
            "/partitions/rebalance",
            "/redis",
            "/seal",
            "/tenants/{tenant}/roles",
        ]) =>
        {
            "admin"
        }
        ("GET", _) => "viewer",
        _ if is_below(&[
            "/tenants/{tenant}/restores",
            "/tenants/{tenant}/record",
            "/restore",
        ]) =>
        {
            "admin"
        }
        _ if is_account || is_below(&["/api/cluster", "/partitions"]) => "admin",
        _ if path.ends_with("{action}") || path.ends_with("/match") => "viewer",
        _ => "operator",
    })
}

#[test]
fn the_role_backup_has_only_the_routes_of_backups_and_no_session() -> Result<()> {
    let server = two_accounts()?;
    let admin = server.admin();
    let token = admin.create_operator("cron", "backup", &[], false)?;
    let description = server.get("/api/v1/openapi.json")?.json()?;
    let paths = description["paths"].as_object().context("no paths")?.iter();
    for (path, operations) in paths.filter(|(path, _)| !path.starts_with("/api/v1/backup")) {
        for method in operations.as_object().context("no operations")?.keys() {
            let route = (&*method.to_uppercase(), path.as_str());
            if least_role(route.0, path).is_some() {
                let (status, answer) = call_route(&server, Some(&token), route, SHOP)?;
                ensure!(status == 403, "{route:?}: {status} {answer}");
            }
        }
    }
    let (status, answer) = server
        .admin()
        .anonymous()
        .try_call("POST /session", &json!({ "token": token }))?;
    ensure!(status == 403 && answer["error"]["role"] == "viewer", "{answer}");
    ensure!(
        admin
            .create_operator("narrow", "backup", &["shop"], false)
            .is_err()
    );
    Ok(())
}

#[test]
fn every_route_holds_callers_to_their_role_and_accounts() -> Result<()> {
    let server = two_accounts()?;
    let admin = server.admin();
    let own = ["viewer", "operator"].map(|role| admin.create_operator(role, role, &["shop"], true));
    let own = own.into_iter().collect::<Result<Vec<_>>>()?;
    let foreign = admin.create_operator("foreign", "operator", &["other"], true)?;
    let description = server.get("/api/v1/openapi.json")?.json()?;
    let mut routes = 0;
    for (path, operations) in description["paths"].as_object().context("no paths")? {
        for (method, operation) in operations.as_object().context("no operations")? {
            let route = (&*method.to_uppercase(), path.as_str());
            let least = least_role(route.0, path);
            ensure!(
                operation["x-holdfast-role"].as_str() == least,
                "{route:?}: {least:?}"
            );
            let Some(least) = least else { continue };
            ensure!(call_route(&server, None, route, SHOP)?.0 == 401, "{route:?}");
            // A stream has no end to wait for.
            if operation["responses"]["200"]["content"]["text/event-stream"].is_object() {
                continue;
            }
            let rank = ROLES.iter().position(|role| *role == least).context("a role")?;
            for (own_rank, token) in own.iter().enumerate() {
                let (status, answer) = call_route(&server, Some(token), route, "shop")?;
                let is_expected = if own_rank < rank {
                    status == 403 && answer["error"]["role"] == least
                } else {
                    !matches!(status, 401 | 403)
                };
                ensure!(is_expected, "{route:?} as {}: {status} {answer}", ROLES[own_rank]);
            }
            let (status, answer) = call_route(&server, Some(&foreign), route, SHOP)?;
            let is_hidden = if least == "admin" {
                status == 403
            } else if path.contains("{tenant}") {
                status == 404 && answer["error"]["message"] == format!("there is no account {SHOP:?}")
            } else {
                [SHOP, "shop", "orders", "news"]
                    .iter()
                    .all(|word| !answer.to_string().contains(word))
            };
            ensure!(is_hidden, "{route:?} from another account: {status} {answer}");
            routes += 1;
        }
    }
    ensure!(routes > 50, "{routes}");
    for (token, method, path, expected) in [
        (&own[0], "POST", "/dry-run/queues/shop/orders/pause", 403),
        (&own[1], "POST", "/dry-run/queues/shop/orders/pause", 200),
        (&foreign, "POST", "/dry-run/queues/shop/orders/pause", 404),
        (&own[1], "DELETE", "/dry-run/operators/viewer", 403),
        (&own[0], "POST", "/tenants/shop/api/groups", 403),
        (&foreign, "GET", "/tenants/shop/api/groups", 404),
    ] {
        let (status, answer) = server
            .admin()
            .token(token)
            .try_call(&format!("{method} {path}"), &Value::Null)?;
        ensure!(status == expected, "{path}: {status} {answer}");
    }
    let (_, answer) = server
        .admin()
        .token(&foreign)
        .try_call("GET /tenants/shpo", &Value::Null)?;
    ensure!(
        !answer.to_string().contains("shop"),
        "a hint names another account: {answer}"
    );
    let drain = ("POST", "/api/drain");
    ensure!(call_route(&server, Some(&own[1]), drain, "")?.0 == 403);
    let root = admin.create_operator("root", "admin", &[], false)?;
    ensure!(call_route(&server, Some(&root), drain, "")?.0 == 200);
    Ok(())
}

#[test]
fn actions_that_lead_to_bodies_or_other_accounts_are_refused() -> Result<()> {
    let server = two_accounts()?;
    let admin = server.admin();
    let viewer = admin.create_operator("vera", "viewer", &["shop"], true)?;
    let blind = admin.create_operator("otto", "operator", &["shop"], false)?;
    let root = admin.create_operator("root", "admin", &[], false)?;
    let foreign = admin.create_operator("fred", "operator", &["other"], true)?;
    let queue = json!({ "QueueUrl": "orders" });
    let open = json!({ "QueueUrl": "orders", "Label": "l", "AWSAccountIds": [OTHER], "Actions": ["*"] });
    admin.post("/tenants/shop/sqs/AddPermission", open.clone())?;
    let topic = format!("arn:aws:sns:us-east-1:{SHOP}:news");
    let policy = json!({ "QueueUrl": "orders", "Attributes": { "Policy": "" } });
    let rehearsed = json!({ "Call": "SetQueueAttributes", "Input": policy.to_string() });
    let hook = json!({ "TopicArn": topic, "Protocol": "http", "Endpoint": server.control_url() });
    let plain = json!({ "url": server.control_url() });
    for (token, method, path, body) in [
        (&blind, "POST", "/tenants/shop/sqs/ReceiveMessage", &queue),
        (&blind, "POST", "/tenants/shop/sqs/AddPermission", &open),
        (&blind, "POST", "/tenants/shop/sqs/SetQueueAttributes", &policy),
        (&blind, "POST", "/tenants/shop/sqs/DryRun", &rehearsed),
        (&blind, "POST", "/tenants/shop/sns/Subscribe", &hook),
        (&blind, "POST", "/topics/shop/news/webhooks", &plain),
        (
            &blind,
            "POST",
            "/tenants/shop/claims/orders",
            &json!({ "worker": "w" }),
        ),
        (
            &blind,
            "GET",
            "/tenants/shop/jobs/orders/1?%70ayload=true",
            &Value::Null,
        ),
        (
            &blind,
            "GET",
            "/queues/shop/orders/messages?reveal=true",
            &Value::Null,
        ),
        (&root, "GET", "/backup", &Value::Null),
    ] {
        let (status, answer) = server
            .admin()
            .token(token)
            .try_call(&format!("{method} {path}"), body)?;
        ensure!(
            status == 403 && answer["error"]["reads_bodies"] == true,
            "{path}: {answer}"
        );
    }
    for action in [
        "sqs/ReceiveMessage",
        "sqs/PurgeQueue",
        "sqs/DryRun",
        "sns/Publish",
        "sns/ListSubscriptions",
    ] {
        let (status, answer) = server
            .admin()
            .token(&viewer)
            .try_call(&format!("POST /tenants/shop/{action}"), &queue)?;
        ensure!(
            status == 403 && answer["error"]["role"] == "operator",
            "{action}: {answer}"
        );
    }
    let subscribe = json!({ "TopicArn": topic, "Protocol": "sqs", "Endpoint": format!("arn:aws:sqs:us-east-1:{SHOP}:orders") });
    let (status, subscribed) = server
        .admin()
        .token(&blind)
        .try_call("POST /tenants/shop/sns/Subscribe", &subscribe)?;
    ensure!(status == 200, "{subscribed}");
    for (action, body) in [
        (
            "sqs/ReceiveMessage",
            json!({ "QueueUrl": format!("/{SHOP}/orders") }),
        ),
        (
            "sns/Unsubscribe",
            json!({ "SubscriptionArn": subscribed["SubscriptionArn"] }),
        ),
    ] {
        let (status, answer) = server
            .admin()
            .token(&foreign)
            .try_call(&format!("POST /tenants/other/{action}"), &body)?;
        ensure!(status == 404, "{action}: {answer}");
    }

    Ok(())
}

#[test]
fn answers_leave_out_what_the_caller_may_not_see() -> Result<()> {
    let server = two_accounts()?;
    let admin = server.admin();
    let viewer = admin.create_operator("vera", "viewer", &["shop"], true)?;
    let blind = admin.create_operator("otto", "operator", &["shop"], false)?;
    let post = |path: &str, body| admin.post(&format!("/tenants/shop{path}"), body);
    let topic = format!("arn:aws:sns:us-east-1:{SHOP}:news");
    post(
        "/sns/Subscribe",
        json!({ "TopicArn": topic, "Protocol": "http", "Endpoint": server.control_url() }),
    )?;
    for (token, is_shown) in [(&viewer, false), (&blind, true)] {
        let (_, listed) = server
            .admin()
            .token(token)
            .try_call("POST /tenants/shop/sqs/ListQueues", &Value::Null)?;
        let listed = listed.to_string();
        ensure!(
            listed.contains("orders") && listed.contains("sns-hook-") == is_shown,
            "{listed}"
        );
    }
    post("/sqs/CreateQueue", json!({ "QueueName": "work" }))?;
    admin.put(
        "/tenants/shop/jobs/work/j",
        json!({ "kind": "k", "body": "private" }),
    )?;
    let lease = &post("/claims/work", json!({ "worker": "w" }))?["jobs"][0]["lease"];
    post("/jobs/work/j/result", json!({ "lease": lease, "key": "private" }))?;
    post(
        "/jobs/work/j/fail",
        json!({ "lease": lease, "class": "permanent", "code": "bad", "message": "private" }),
    )?;
    for path in ["/tenants/shop/jobs/work/j", "/tenants/shop/jobs/work"] {
        for (token, is_shown) in [(&viewer, true), (&blind, false)] {
            let answer = server
                .admin()
                .token(token)
                .try_call(&format!("GET {path}"), &Value::Null)?
                .1
                .to_string();
            ensure!(
                answer.contains("bad") && answer.contains("private") == is_shown,
                "{answer}"
            );
        }
    }
    Ok(())
}

#[test]
fn readings_and_sends_are_noted_once_a_minute_under_the_name_of_the_token() -> Result<()> {
    let server = two_accounts()?;
    let admin = server.admin();
    let ana = admin.create_operator("ana", "operator", &["shop"], true)?;
    // The token decides who is noted, whatever the header claims.
    let ana = server.admin().token(&ana).header("x-holdfast-actor", "alice");
    ana.post("/tenants/shop/sqs/CreateQueue", json!({ "QueueName": "returns" }))?;
    for queue in ["orders", "returns"].repeat(3) {
        ana.post(
            "/tenants/shop/sqs/SendMessage",
            json!({ "QueueUrl": queue, "MessageBody": "m" }),
        )?;
        ana.get(&format!("/queues/shop/{queue}/messages?reveal=true"))?;
        ana.post("/tenants/shop/sqs/ReceiveMessage", json!({ "QueueUrl": queue }))?;
    }
    let log = ana.get("/audit")?;
    let notes = log["notes"].as_array().context("no notes")?;
    ensure!(notes.iter().all(|note| note["tenant"] == "shop"), "{log}");
    let own = notes.iter().rev().filter(|note| note["actor"] == "ana");
    let own: Vec<_> = own
        .map(|note| json!([note["action"], note["target"], note["detail"]]))
        .collect();
    let [orders, returns] = ["orders", "returns"].map(|queue| format!("{SHOP}/{queue}"));
    let expected = [
        json!(["queue.create", returns, ""]),
        json!(["messages.send", orders, ""]),
        json!(["messages.reveal", orders, "2 messages"]),
        json!(["messages.send", returns, ""]),
        json!(["messages.reveal", returns, "1 message"]),
    ];
    ensure!(own == expected, "{log}");

    admin.patch(
        "/tenants/shop",
        json!({ "quotas": { "queues": 3, "messages": 100 } }),
    )?;
    let accounts = ana.get("/tenants?details=true")?;
    let counts = ["tenants", "access_keys", "operators"].map(|list| accounts[list].as_array().map(Vec::len));
    ensure!(counts == [Some(1), Some(1), None], "{accounts}");
    ensure!(
        accounts["tenants"][0]["near_limits"] == json!(["queues"]),
        "{accounts}"
    );
    let accounts = admin.get("/tenants?details=true&max_age=2")?;
    ensure!(accounts["operators"][0]["last_seen"].is_string(), "{accounts}");
    Ok(())
}

#[test]
fn the_command_line_manages_operators_and_a_backup_keeps_them() -> Result<()> {
    let server = two_accounts()?;
    let admin = Shell::operator(&server);

    let create = "operator create ana --role operator --tenant shop --reads-bodies";
    admin.done(&format!("{create} --dry-run"))?;
    let made = admin.json(create)?;
    let token = made["token"].as_str().context("no token")?;
    for (line, code, says) in [
        (create, 5, "exists"),
        ("operator create admin --role admin", 2, "cannot be the name"),
        ("operator create bo --role viewer", 2, "--tenant acme"),
        (
            "operator create bo --role admin --tenant shop",
            2,
            "cannot be limited",
        ),
        (
            "operator create bo --role viewer --tenant shpo",
            4,
            "did you mean shop",
        ),
        ("operator remove bo --yes", 4, "holdfast operator list"),
    ] {
        admin.fails(line, code, says)?;
    }
    let listed = admin.done("operator list")?;
    ensure!(
        listed.contains("ana") && listed.contains(SHOP) && !listed.contains(token),
        "{listed}"
    );
    let ana = Shell::of(&server).token(token);
    ensure!(ana.done("queue list --tenant shop")?.contains("orders"));
    ana.fails("operator list", 6, "needs the role admin")?;

    let backups = Scratch::new("backups")?;
    let to = backups.path().display().to_string();
    let (_, said, code) = run_with(
        Some(TOKEN),
        &[
            "backup",
            "create",
            "--unencrypted",
            &server.control_url(),
            "--to",
            &to,
        ],
    )?;
    ensure!(code == 0, "{said}");
    admin.done("operator remove ana --yes")?;
    ana.fails("tenant list", 6, "the token is wrong")?;
    ensure!(!server.logged(token));

    let without_admin_token = harness::Launch::without_keys();
    let mut restored = Server::start_prepared(without_admin_token, |new| restore(backups.path(), None, new))?;
    restored.wait_until_ready()?;
    ensure!(
        Shell::of(&restored)
            .token(token)
            .done("tenant list")?
            .contains("shop")
    );
    Shell::of(&restored)
        .token(TOKEN)
        .fails("tenant list", 6, "the token is wrong")
}
