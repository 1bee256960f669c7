//! Forwarded headers, with the test in the role of the proxy.

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{ACCOUNT, Connection, Launch, Redis, Reply, Server, Signer, wait_for};
use serde_json::{Value, json};

use super::{denying, only_from, only_over_tls};

const TRUSTED: &str = "HOLDFAST_TRUSTED_PROXIES";

fn trusting() -> Launch {
    Launch::with_keys().variable(TRUSTED, "127.0.0.1,10.0.0.0/8")
}

/// Sends a signed call with more header lines, which are separated by `|`.
fn begin(connection: &mut Connection, lines: &str, action: &str, input: &Value) -> Result<()> {
    let signed = Signer::configured().encode(connection, action, input)?;
    let lines: String = lines
        .split_terminator('|')
        .flat_map(|line| ["\r\n", line])
        .collect();
    let request = String::from_utf8(signed)?.replacen("\r\n", &format!("{lines}\r\n"), 1);
    connection.send(request.as_bytes())
}

fn call(connection: &mut Connection, lines: &str, action: &str, input: &Value) -> Result<Reply> {
    begin(connection, lines, action, input)?;
    connection.receive()
}

/// Returns the URL of a new queue.
fn create(connection: &mut Connection, lines: &str, name: &str, attributes: &Value) -> Result<String> {
    let input = json!({ "QueueName": name, "Attributes": attributes });
    let reply = call(connection, lines, "CreateQueue", &input)?;
    let output = reply.json()?;
    Ok(output["QueueUrl"]
        .as_str()
        .with_context(|| reply.text())?
        .to_owned())
}

/// Checks which sends a queue with these attributes admits. All share one connection, as a proxy's requests do.
fn check_sends(server: &Server, name: &str, attributes: &Value, cases: &[(&str, u16)]) -> Result<()> {
    let mut connection = server.connect()?;
    let url = create(&mut connection, "", name, attributes)?;
    for (lines, status) in cases {
        let input = json!({ "QueueUrl": url, "MessageBody": "m" });
        let reply = call(&mut connection, lines, "SendMessage", &input)?;
        ensure!(reply.status == *status, "{lines}: {}", reply.text());
    }
    Ok(())
}

fn check_source_addresses(server: &Server) -> Result<()> {
    let policy = only_from(&["127.0.0.1/32", "10.0.0.0/8", "192.0.2.0/24", "2001:db8::/32"]);
    let cases = [
        ("", 200),
        ("X-Forwarded-For: 192.0.2.1", 200),
        ("X-Forwarded-For: 198.51.100.1", 403),
        ("X-Forwarded-For: 192.0.2.1, 198.51.100.1", 403),
        (
            "X-Forwarded-For: 192.0.2.1|X-Forwarded-For: 198.51.100.1, 10.0.0.2",
            403,
        ),
        ("X-Forwarded-For: 198.51.100.1, 192.0.2.1:4711, 10.0.0.2", 200),
        ("X-Forwarded-For: ::ffff:192.0.2.1", 200),
        ("X-Forwarded-For: [2001:db8::1]:4711", 200),
        ("X-Forwarded-For: 192.0.2.1, unknown", 403),
        ("X-Forwarded-For:", 403),
        ("X-Forwarded-Proto: https", 403),
        ("Forwarded: for=192.0.2.1|X-Forwarded-For: 198.51.100.1", 403),
        ("Forwarded: for=198.51.100.1", 403),
        ("Forwarded: for=192.0.2.1", 200),
        ("", 200),
    ];
    check_sends(server, "q", &policy, &cases)
}

#[test]
fn a_policy_sees_the_address_that_a_trusted_proxy_forwards() -> Result<()> {
    let server = Server::start(trusting())?;
    check_source_addresses(&server)?;
    ensure!(server.logged("without a valid client address") && !server.logged("ignoring forwarded"));
    Ok(())
}

#[test]
fn so_does_an_instance_that_passes_requests_to_the_leader() -> Result<()> {
    let redis = Redis::start(&[])?;
    let launch = trusting().variable("HOLDFAST_REDIS_URL", &redis.url());
    let _leader = Server::start(launch.clone())?;
    check_source_addresses(&Server::start(launch)?)
}

#[test]
fn a_policy_sees_the_scheme_that_the_client_used() -> Result<()> {
    let public = ("HOLDFAST_PUBLIC_URL", "https://queue.test");
    let server = Server::start(trusting().variable(public.0, public.1))?;
    let cases = [
        ("X-Forwarded-Proto: https", 200),
        ("X-Forwarded-Proto: http", 403),
        ("X-Forwarded-For: 192.0.2.1|X-Forwarded-Proto: https, http", 403),
        ("X-Forwarded-For: 192.0.2.1", 200),
    ];
    check_sends(&server, "q", &only_over_tls(), &cases)?;

    let bypassed = Launch::with_keys().variable(TRUSTED, "10.0.0.1");
    let server = Server::start(bypassed.variable(public.0, public.1))?;
    check_sends(
        &server,
        "q",
        &only_over_tls(),
        &[("X-Forwarded-Proto: https", 403)],
    )
}

#[test]
fn urls_have_the_scheme_and_host_that_a_trusted_proxy_forwards() -> Result<()> {
    let server = Server::start(trusting())?;
    let own = format!("https://{}", server.sqs_address());
    for (lines, base) in [
        ("X-Forwarded-Proto: https", &*own),
        (
            "X-Forwarded-Proto: https|X-Forwarded-Host: queue.test|X-Forwarded-Port: 443",
            "https://queue.test",
        ),
        (
            "X-Forwarded-Host: queue.test|X-Forwarded-Port: 8080",
            "http://queue.test:8080",
        ),
        (
            r#"Forwarded: for=192.0.2.1;proto=https;host="queue.test:8443""#,
            "https://queue.test:8443",
        ),
    ] {
        let url = create(&mut server.connect()?, lines, "q", &json!({}))?;
        ensure!(url == format!("{base}/{ACCOUNT}/q"), "{lines}: {url}");
    }
    let headers = [("x-forwarded-proto", "https"), ("x-forwarded-host", "queue.test")];
    for (address, port) in [
        (server.sqs_address(), "sqs"),
        (server.control_address(), "control"),
    ] {
        let reply = Connection::open(address)?.request("GET", "/health", &headers, b"")?;
        let health = reply.json()?;
        ensure!(health[port] == "https://queue.test", "{health}");
    }
    Ok(())
}

#[test]
fn headers_of_other_peers_are_ignored_with_one_warning() -> Result<()> {
    let server = Server::start(Launch::with_keys())?;
    let reply = Connection::open(server.control_address())?.request(
        "GET",
        "/health",
        &[("x-forwarded-host", "queue.test")],
        b"",
    )?;
    ensure!(!reply.text().contains("queue.test"));
    let lines = "X-Forwarded-For: 192.0.2.1|X-Forwarded-Proto: https|X-Forwarded-Host: queue.test";
    let url = create(&mut server.connect()?, lines, "q", &json!({}))?;
    ensure!(url.starts_with(&server.sqs_url()), "{url}");
    check_sends(&server, "near", &only_from(&["192.0.2.1"]), &[(lines, 403)])?;
    check_sends(&server, "secure", &only_over_tls(), &[(lines, 403)])?;
    wait_for("the warning", LIMIT, || {
        Ok(server.logged("ignoring forwarded").then_some(()))
    })?;
    let log = String::from_utf8(server.log())?;
    let names_both =
        |line: &&str| line.contains("server.trusted_proxies") && line.contains("server.public_url");
    ensure!(log.lines().filter(names_both).count() == 1, "{log}");
    Ok(())
}

#[test]
fn the_address_behind_an_unlisted_proxy_is_unknown() -> Result<()> {
    let server = Server::start(Launch::with_keys())?;
    let cases = [
        ("", 200),
        ("X-Forwarded-For: 203.0.113.9", 403),
        ("X-Forwarded-For: 127.0.0.1", 403),
        ("Forwarded: for=203.0.113.9", 403),
        ("X-Real-IP: 203.0.113.9", 403),
        ("", 200),
    ];
    check_sends(&server, "near", &only_from(&["127.0.0.0/8"]), &cases)?;

    let banning = denying(&json!({ "IpAddress": { "aws:SourceIp": "198.51.100.0/24" } }));
    check_sends(&server, "banning", &banning, &cases)?;
    check_sends(
        &server,
        "open",
        &json!({}),
        &[("X-Forwarded-For: 203.0.113.9", 200)],
    )?;

    // A forwarded header must not hide the peer from the log of destructive calls.
    let input = json!({ "QueueUrl": "open" });
    call(
        &mut server.connect()?,
        "X-Real-IP: 203.0.113.9",
        "PurgeQueue",
        &input,
    )?;
    wait_for("the peer's address in the log", LIMIT, || {
        let log = String::from_utf8(server.log())?;
        let names_peer = |line: &str| line.contains("queue purged") && line.contains("127.0.0.1");
        Ok(log.lines().any(names_peer).then_some(()))
    })
}

#[test]
fn an_unlisted_proxy_that_reports_plain_http_is_believed() -> Result<()> {
    let server = Server::start(Launch::with_keys().variable("HOLDFAST_PUBLIC_URL", "https://queue.test"))?;
    let cases = [
        ("X-Forwarded-Proto: https", 200),
        ("X-Forwarded-Proto: http", 403),
        ("X-Forwarded-Proto: http, https", 403),
        ("Forwarded: for=203.0.113.9;proto=http", 403),
    ];
    check_sends(&server, "q", &only_over_tls(), &cases)
}

#[test]
fn an_unlisted_proxy_on_loopback_does_not_make_a_password_private() -> Result<()> {
    let server = Server::start(Launch::with_keys())?;
    let password = Signer::configured().basic();
    let headers = [("authorization", &*password), ("x-forwarded-for", "203.0.113.9")];

    let reply = server.connect()?.request("GET", "/api/topics", &headers, b"")?;
    ensure!(reply.text().contains("needs HTTPS"), "{}", reply.text());
    Ok(())
}

#[test]
fn a_proxy_on_loopback_does_not_make_a_password_private() -> Result<()> {
    let server = Server::start(trusting())?;
    let password = Signer::configured().basic();
    for (client, scheme, is_private) in [
        ("192.0.2.1", "http", false),
        ("unknown", "http", false),
        ("192.0.2.1", "https", true),
        ("127.0.0.1", "http", true),
    ] {
        let headers = [
            ("authorization", &*password),
            ("x-forwarded-for", client),
            ("x-forwarded-proto", scheme),
        ];
        let reply = server.connect()?.request("GET", "/api/topics", &headers, b"")?;
        let expected = if is_private {
            reply.status == 200
        } else {
            reply.text().contains("needs HTTPS")
        };
        ensure!(expected, "{client} {scheme}: {}", reply.text());
    }
    Ok(())
}

#[test]
fn a_development_server_refuses_a_page_at_a_public_address() -> Result<()> {
    let server = Server::dev()?;
    for (address, method, path) in [
        (server.sqs_address(), "GET", "/?Action=ListQueues"),
        (server.control_address(), "POST", "/_holdfast/clock/advance?by=1s"),
    ] {
        for (origin, status) in [
            ("http://192.168.1.7:3000", 200),
            ("http://203.0.113.9", 403),
            ("http://[2001:db8::9]", 403),
        ] {
            let reply = Connection::open(address)?.request(method, path, &[("origin", origin)], b"")?;
            ensure!(reply.status == status, "{path} {origin}: {}", reply.text());
        }
    }
    Ok(())
}

#[test]
fn a_development_server_refuses_a_browser_under_a_forwarded_public_name() -> Result<()> {
    let server = Server::start(Launch::dev().variable(TRUSTED, "127.0.0.1"))?;
    for (address, path) in [
        (server.sqs_address(), "/?Action=ListQueues"),
        (server.control_address(), "/api/v1/tenants"),
    ] {
        for (host, status) in [("queue.test", 200), ("evil.example", 403)] {
            let headers = [("user-agent", "Mozilla/5.0"), ("x-forwarded-host", host)];
            let reply = Connection::open(address)?.request("GET", path, &headers, b"")?;
            ensure!(reply.status == status, "{path} {host}: {}", reply.text());
        }
    }
    Ok(())
}

#[test]
fn the_limit_of_an_address_applies_to_clients_and_not_to_their_proxy() -> Result<()> {
    let server = Server::start(trusting().variable("HOLDFAST_CONNECTIONS_PER_ADDRESS_MAX", "2"))?;
    let greedy = "X-Forwarded-For: 192.0.2.1";
    let calm = "X-Forwarded-For: 192.0.2.2";
    let mut asking = server.connect()?;
    let url = create(&mut asking, calm, "q", &json!({}))?;
    let poll = json!({ "QueueUrl": url, "WaitTimeSeconds": 20 });
    // Of three polls, one is refused, whichever comes last.
    let mut polls = Vec::new();
    for _ in 0..3 {
        let mut connection = server.connect()?;
        begin(&mut connection, greedy, "ReceiveMessage", &poll)?;
        connection.set_answer_limit(std::time::Duration::from_millis(20))?;
        polls.push(connection);
    }
    let refused = wait_for("a refusal", LIMIT, || {
        Ok(polls.iter_mut().find_map(|poll| poll.receive().ok()))
    })?;
    ensure!(refused.status == 503, "{}", refused.text());
    let mut status = |lines| call(&mut asking, lines, "ListQueues", &json!({})).map(|reply| reply.status);
    ensure!([status(greedy)?, status(calm)?, status("")?] == [503, 200, 200]);
    drop(polls);
    wait_for("the polls to end", LIMIT, || {
        Ok((status(greedy)? == 200).then_some(()))
    })
}
