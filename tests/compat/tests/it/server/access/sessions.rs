//! Signing in: where a cookie counts, and what ends it.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::cluster::{LIMIT, Trio};
use harness::{Connection, Launch, Reply, Server, Shell, TOKEN, VIEWER_TOKEN, wait_for};
use serde_json::{Value, json};

const SHOP: &str = "200000000001";
const OWN: (&str, &str) = ("sec-fetch-site", "same-origin");
const PROOF: (&str, &str) = ("x-holdfast-proof", "random text");

type Headers<'a> = &'a [(&'a str, &'a str)];

fn ask(server: &Server, method: &str, headers: Headers<'_>, token: &str) -> Result<Reply> {
    let body = if method == "POST" {
        json!({ "token": token }).to_string()
    } else {
        String::new()
    };
    Connection::open(server.control_address())?.request(method, "/api/v1/session", headers, body.as_bytes())
}

/// Returns the cookie as a browser sends it.
fn sign_in(server: &Server, token: &str, headers: Headers<'_>) -> Result<String> {
    let reply = ask(server, "POST", headers, token)?;
    let cookie = reply
        .header("set-cookie")
        .and_then(|cookie| cookie.split(';').next());
    Ok(cookie.with_context(|| reply.text())?.to_owned())
}

/// Returns the role of a session, or else the status of its refusal.
fn role(server: &Server, cookie: &str, headers: Headers<'_>) -> Result<String> {
    let cookies = format!("theme=тёмная; {cookie}; last=1");
    let reply = ask(server, "GET", &[headers, &[("cookie", &cookies)]].concat(), "")?;
    let session = reply.json()?;
    Ok(session["role"]
        .as_str()
        .map_or(reply.status.to_string(), str::to_owned))
}

#[test]
fn a_cookie_counts_only_for_the_own_origin_and_with_its_proof() -> Result<()> {
    let server = Server::managed()?;
    let ana = server.admin().create_operator("ana", "operator", &[SHOP], true)?;
    let reply = ask(&server, "POST", &[], &ana)?;
    let header = reply.header("set-cookie").context("no cookie")?;
    let session = reply.json()?;
    ensure!(
        header.starts_with(&format!("holdfast_{}=ana.", server.control_address().port())),
        "{header}"
    );
    ensure!(
        header.ends_with("; Path=/; Max-Age=43200; HttpOnly; SameSite=Strict"),
        "{header}"
    );
    ensure!(
        session["accounts"] == json!([SHOP]) && session["node"] == "ok" && session["dev"] == false,
        "{session}"
    );

    ensure!(
        session["expires_in_seconds"]
            .as_u64()
            .is_some_and(|left| (43_000..=43_200).contains(&left))
    );

    let plain = sign_in(&server, &ana, &[])?;
    let bound = sign_in(&server, &ana, &[PROOF])?;
    let url = server.control_url();
    let origin = ("origin", &*url);
    let other_port = ("origin", "http://127.0.0.1:1");
    let cases: [(Headers<'_>, _, _); 10] = [
        (&[OWN], "operator", "401"),
        (&[OWN, PROOF], "operator", "operator"),
        (
            &[OWN, PROOF, ("authorization", "Basic YTpi")],
            "operator",
            "operator",
        ),
        (&[OWN, (PROOF.0, "another")], "operator", "401"),
        (&[origin, PROOF], "operator", "operator"),
        (&[PROOF], "401", "operator"),
        (&[], "401", "401"),
        (&[other_port, PROOF], "401", "401"),
        (&[("sec-fetch-site", "same-site"), origin, PROOF], "401", "401"),
        (&[OWN, PROOF, ("authorization", "Bearer wrong")], "401", "401"),
    ];
    for (headers, of_plain, of_bound) in cases {
        let found = [role(&server, &plain, headers)?, role(&server, &bound, headers)?];
        ensure!(found == [of_plain, of_bound], "{headers:?}: {found:?}");
    }
    ensure!(role(&server, &plain.replace("=ana.", "=admin."), &[OWN])? == "401");
    let peek = format!("/api/v1/tenants/{SHOP}/jobs/q/j?payload=true");
    let reply =
        Connection::open(server.control_address())?.request("GET", &peek, &[OWN, ("cookie", &bound)], b"")?;
    ensure!(reply.status == 401, "bodies without the proof: {}", reply.text());

    for (method, status) in [("POST", 403), ("DELETE", 401)] {
        let reply = ask(&server, method, &[other_port, ("cookie", &plain)], &ana)?;
        ensure!(reply.status == status && reply.header("set-cookie").is_none());
    }
    let reply = ask(&server, "DELETE", &[OWN, ("cookie", &plain)], "")?;
    ensure!(
        reply
            .header("set-cookie")
            .is_some_and(|cookie| cookie.contains("=; Path=/; Max-Age=0"))
    );
    ensure!(role(&server, &plain, &[OWN])? == "401" && role(&server, &bound, &[PROOF])? == "operator");

    let began = Instant::now();
    for _ in 0..4 {
        ensure!(ask(&server, "POST", &[], "wrong")?.status == 401);
    }
    ensure!(began.elapsed() >= Duration::from_millis(20 + 40 + 80 + 160));
    Ok(())
}

#[test]
fn a_session_outlasts_a_restart_and_ends_with_its_token() -> Result<()> {
    let mut server = Server::start(Launch::managed().variable("HOLDFAST_TRUSTED_PROXIES", "127.0.0.1/32"))?;
    let proxied = [
        OWN,
        ("x-forwarded-for", "192.0.2.1"),
        ("x-forwarded-proto", "https"),
        ("x-forwarded-host", "q.example"),
    ];
    let reply = ask(&server, "POST", &proxied, TOKEN)?;
    let header = reply.header("set-cookie").context("no cookie")?;
    ensure!(
        header.starts_with("holdfast_443=admin.") && header.ends_with("; Secure"),
        "{header}"
    );

    let admin = sign_in(&server, TOKEN, &proxied)?;
    let ana = sign_in(
        &server,
        &server.admin().create_operator("ana", "viewer", &[SHOP], false)?,
        &proxied,
    )?;
    server.stop()?;
    server.restart()?;
    ensure!(role(&server, &admin, &proxied)? == "admin" && role(&server, &ana, &proxied)? == "viewer");

    let events = Connection::open(server.control_address())?;
    let request = events.encode(
        "GET",
        "/api/v1/events",
        &[&proxied[..], &[("cookie", &ana)]].concat(),
        b"",
    );
    let mut stream = TcpStream::connect(server.control_address())?;
    stream.set_read_timeout(Some(LIMIT))?;
    stream.write_all(&request)?;
    let mut lines = BufReader::new(stream).lines();
    ensure!(lines.next().context("no answer")??.contains("200"));
    server.admin().delete("/operators/ana")?;
    let began = Instant::now();
    // The last chunk of a body has the length 0.
    while lines.next().context("no last chunk")?? != "0" {
        ensure!(began.elapsed() < LIMIT, "the events of a removed operator go on");
    }
    server.admin().create_operator("ana", "viewer", &[SHOP], false)?;
    ensure!(role(&server, &ana, &proxied)? == "401");

    server.stop()?;
    server.set_variable("HOLDFAST_ADMIN_TOKEN", "another token of operators");
    server.restart()?;
    ensure!(role(&server, &admin, &proxied)? == "401");
    Ok(())
}

#[test]
fn nobody_signs_in_to_a_development_server() -> Result<()> {
    let server = Server::dev()?;
    let (status, session) = server
        .admin()
        .anonymous()
        .try_call("GET /session", &Value::Null)?;
    ensure!(
        status == 200 && session["dev"] == true && session["role"] == "admin",
        "{session}"
    );
    ensure!(
        session["tenants"] == json!([{ "account": "000000000000", "name": null }]),
        "{session}"
    );
    ensure!(ask(&server, "POST", &[], "any")?.header("set-cookie").is_none());
    Ok(())
}

#[test]
fn every_node_takes_a_cookie_until_its_operator_is_removed() -> Result<()> {
    let trio = Trio::form_from(&Launch::managed(), |_, launch| launch)?;
    let token = trio.nodes[2]
        .admin()
        .create_operator("ana", "viewer", &[SHOP], false)?;
    let cookie = sign_in(&trio.nodes[2], &token, &[])?;
    let (_, value) = cookie.split_once('=').context("no value")?;
    let all_say = |expected: &str| {
        trio.nodes.iter().try_for_each(|node| {
            let cookie = format!("holdfast_{}={value}", node.control_address().port());
            wait_for(expected, LIMIT, || {
                Ok((role(node, &cookie, &[OWN])? == expected).then_some(()))
            })
        })
    };
    all_say("viewer")?;
    trio.nodes[1].admin().delete("/operators/ana")?;
    all_say("401")
}

/// Returns a cookie of one node as a browser sends it to another.
fn cookie_for(node: &Server, cookie: &str) -> Result<String> {
    let (_, value) = cookie.split_once('=').context("no value")?;
    Ok(format!("holdfast_{}={value}", node.control_address().port()))
}

fn sign_out(node: &Server, cookie: &str) -> Result<()> {
    let reply = ask(node, "DELETE", &[OWN, ("cookie", &cookie_for(node, cookie)?)], "")?;
    ensure!(reply.status == 200, "{}", reply.text());
    Ok(())
}

/// Returns like [`role`], once the node can verify sessions.
fn settled_role(node: &Server, cookie: &str) -> Result<String> {
    wait_for("the node to verify sessions", LIMIT, || {
        Ok(Some(role(node, &cookie_for(node, cookie)?, &[OWN])?).filter(|role| role != "503"))
    })
}

#[test]
fn a_closed_session_stays_closed_on_every_node_and_after_a_restart() -> Result<()> {
    let mut trio = Trio::form_from(&Launch::managed(), |_, launch| launch)?;
    let admin = trio.nodes[0].admin();
    let token = admin.create_operator("ana", "viewer", &[SHOP], false)?;
    let closed = sign_in(&trio.nodes[0], &token, &[])?;
    sign_out(&trio.nodes[0], &closed)?;
    let open = sign_in(&trio.nodes[0], &token, &[])?;

    trio.nodes[0].kill()?;
    trio.nodes[0].restart()?;
    for node in &trio.nodes {
        ensure!(settled_role(node, &closed)? == "401");
        ensure!(settled_role(node, &open)? == "viewer");
    }
    Ok(())
}

#[test]
fn a_session_of_the_viewer_token_ends_with_that_token() -> Result<()> {
    let mut server = Server::managed()?;
    let cookie = sign_in(&server, VIEWER_TOKEN, &[])?;
    ensure!(role(&server, &cookie, &[OWN])? == "viewer");
    ensure!(role(&server, &cookie.replace("=_viewer.", "=admin."), &[OWN])? == "401");

    server.stop()?;
    server.set_variable("HOLDFAST_VIEWER_TOKEN", "another token of the monitoring");
    server.restart()?;
    ensure!(settled_role(&server, &cookie)? == "401");
    Ok(())
}

#[test]
fn an_operator_that_expires_soon_can_sign_in_again() -> Result<()> {
    let server = Server::managed()?;
    let line = format!("operator create ana --role viewer --tenant {SHOP} --expires 1h");
    let created = Shell::operator(&server).json(&line)?;
    let token = created["token"].as_str().context("no token")?;

    for _ in 0..3 {
        let cookie = sign_in(&server, token, &[])?;
        ensure!(role(&server, &cookie, &[OWN])? == "viewer");
        sign_out(&server, &cookie)?;
        ensure!(role(&server, &cookie, &[OWN])? == "401");
    }
    Ok(())
}
