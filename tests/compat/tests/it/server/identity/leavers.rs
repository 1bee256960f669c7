//! People who leave are out: what they created is listed, operators expire, and an ended session stays ended.

use anyhow::{Context, Result, ensure};
use harness::{Launch, Reply, Server, Shell, TOKEN, eventually, list};
use serde_json::{Value, json};

use super::sign_in::{PERSON, Site, add_operator, ask, document, launch, settings, with_session};
use crate::fixtures::backups::{Operator, restore};
use crate::fixtures::issuer::{SEAL_KEY, Settings, TENANT, TestIssuer};

const COLLEAGUE: &str = "colleague@example.com";

fn session_status(server: &Server, opened: &Reply) -> Result<u16> {
    Ok(with_session(server, opened, "GET", "/session", &Value::Null)?.status)
}

fn open_session(server: &Server, token: &str) -> Result<Reply> {
    let opened = ask(server, "POST", "/session", &[], &json!({ "token": token }))?;
    document(&opened, 200)?;
    Ok(opened)
}

fn token_of(created: &Value) -> Result<&str> {
    created["token"].as_str().context("no token")
}

fn restart(server: &mut Server, launch: Launch) -> Result<()> {
    server.stop()?;
    server.set_launch(launch);
    server.restart()
}

/// Signs in as the operator `admins`, and creates the token that the command line needs.
fn create_own_token(site: &Site, person: &str, name: &str) -> Result<Shell> {
    let session = site.sign_in(json!({ "email": person, "groups": "admins" }))?;
    let request = json!({ "name": name, "role": "admin" });
    let created = with_session(site.server(), &session, "POST", "/operators", &request)?;
    Ok(Shell::of(site.server()).token(token_of(&document(&created, 201)?)?))
}

#[test]
fn removing_an_operator_lists_what_each_person_created_through_it() -> Result<()> {
    let site = Site::single()?;
    let server = site.server();
    let admin = Shell::of(site.server()).token(TOKEN);
    add_operator(server, "admins", "admin", "groups=admins")?;
    let leaver = create_own_token(&site, PERSON, "laptop")?;
    let colleague = create_own_token(&site, COLLEAGUE, "desktop")?;
    leaver.done("role create deploy --tenant shop --issuer k8s --subject ci")?;
    let script = leaver.json("operator create script --role admin")?;
    let key = Shell::of(server)
        .token(token_of(&script)?)
        .json("key create --tenant shop")?;
    let key = key["access_key_id"].as_str().context("no key")?;
    let unrelated = admin.json("key create --tenant shop")?;
    for (line, row, creator) in [
        ("operator list", "laptop", format!("{PERSON} (admins)")),
        ("operator list", "admins", "admin token".to_owned()),
        ("key list --tenant shop", key, "script".to_owned()),
        ("role list --tenant shop", "deploy", "laptop".to_owned()),
    ] {
        let listed = admin.done(line)?;
        ensure!(
            listed
                .lines()
                .any(|line| line.starts_with(row) && line.contains(&creator)),
            "{listed}"
        );
    }
    // The link between the leaver and the key is gone before anybody asks.
    let removed = admin.json("operator remove script --yes")?;
    ensure!(
        removed["credentials"][0]["name"] == key && removed["unknown_creators"] == 0,
        "{removed}"
    );

    let printed = admin.done("operator remove admins --yes")?;
    ensure!(
        !printed.contains(unrelated["access_key_id"].as_str().context("no key")?),
        "{printed}"
    );
    let rows = printed.lines().filter(|line| line.contains(PERSON));
    let commands: Vec<_> = rows
        .filter_map(|row| Some(row.split_once("holdfast ")?.1))
        .collect();
    ensure!(commands.len() == 3, "{printed}");
    for command in commands {
        admin.done(&format!("{command} --yes"))?;
    }
    leaver.fails("tenant list", 6, "the token is wrong")?;
    ensure!(!admin.done("key list --tenant shop")?.contains(key));
    ensure!(!admin.done("role list --tenant shop")?.contains("deploy"));

    // The colleague may leave later, when the operator has been created again.
    add_operator(server, "admins", "admin", "groups=admins")?;
    let left = colleague.json("operator credentials admins")?;
    let [only] = list(&left["credentials"]) else {
        anyhow::bail!("{left}");
    };
    ensure!(
        only["name"] == "desktop" && only["through"] == json!([format!("{COLLEAGUE} (admins)")]),
        "{left}"
    );
    ensure!(
        admin
            .done("operator credentials laptop")?
            .contains("nothing that exists")
    );
    Ok(())
}

#[test]
fn a_restored_key_or_role_keeps_its_creator() -> Result<()> {
    let site = Site::single()?;
    let server = site.server();
    let operator = Operator::of(site.server())?;
    let ana = Shell::of(server).token(&server.admin().create_operator("ana", "admin", &[], true)?);
    ana.done("key create --tenant shop")?;
    ana.done("role create deploy --tenant shop --issuer k8s --subject ci")?;
    operator.back_up()?;
    let other = Site::single()?;
    other.server().admin().delete(&format!("/tenants/{TENANT}"))?;
    let endpoint = other.server().sqs_url();
    operator.run(&format!(
        "restore backups --account shop --record-only --with-keys --endpoint {endpoint}"
    ))?;
    let created = other.server().admin().get("/operators/ana/credentials")?;
    let rows = list(&created["credentials"]).iter();
    let rows: Value = rows.map(|row| json!([row["kind"], row["created_by"]])).collect();
    ensure!(rows == json!([["key", "ana"], ["role", "ana"]]), "{created}");
    Ok(())
}

#[test]
fn an_operator_expires_with_its_token_its_sign_in_and_its_sessions() -> Result<()> {
    let site = Site::single()?;
    let server = site.server();
    let admin = Shell::of(site.server()).token(TOKEN);
    let lasting = admin.json("operator create lasting --role admin --expires 1h")?;
    let session = document(&open_session(server, token_of(&lasting)?)?, 200)?;
    ensure!(
        lasting["expires"].is_string() && session["expires"] == lasting["expires"],
        "{session}"
    );

    admin.done("operator create guests --role admin --issuer corp --claim groups=sre --expires 1s")?;
    let brief = admin.json("operator create brief --role admin --expires 1s")?;
    let brief = token_of(&brief)?;
    eventually(|| {
        Shell::of(server)
            .token(brief)
            .fails("tenant list", 6, "the token expired at")
    })?;
    document(
        &ask(server, "POST", "/session", &[], &json!({ "token": brief }))?,
        401,
    )?;
    let session = document(&site.sign_in(json!({}))?, 200)?;
    ensure!(session["name"] == "sre", "{session}");
    let listed = admin.done("operator list")?;
    ensure!(listed.matches("expired").count() == 2, "{listed}");

    for (time, says) in [("0s", "at least 1 second"), ("4000d", "too long")] {
        admin.fails(
            &format!("operator create never --role admin --expires {time}"),
            2,
            says,
        )?;
    }
    ensure!(!admin.done("operator list")?.contains("never"));
    Ok(())
}

#[test]
fn a_restore_brings_back_no_session() -> Result<()> {
    let mut site = Site::single()?;
    let operator = Operator::of(site.server())?;
    let mut sessions = vec![site.sign_in(json!({}))?, open_session(site.server(), TOKEN)?];
    operator.back_up()?;
    site.server().admin().delete("/operators/sre")?;
    add_operator(site.server(), "sre", "operator", "groups=sre")?;
    let settings = settings(&site.issuer)?;
    let backups = operator.home.path().join("backups");
    // The second restore of the same backup ends the session from after the first.
    for _ in 0..2 {
        site.nodes[0] = Server::start_prepared(launch(&settings), |new| restore(&backups, None, new))?;
        site.nodes[0].wait_until_ready()?;
        for session in &sessions {
            ensure!(session_status(site.server(), session)? == 401);
        }
        let new = site.sign_in(json!({}))?;
        ensure!(session_status(site.server(), &new)? == 200);
        sessions.push(new);
    }
    Ok(())
}

#[test]
fn a_session_counts_only_while_its_issuer_has_the_same_url() -> Result<()> {
    let mut site = Site::single()?;
    let person = site.sign_in(json!({}))?;
    let admin = open_session(site.server(), TOKEN)?;
    let successor = TestIssuer::start()?;
    for (name, settings, expected) in [
        ("the same issuer", settings(&site.issuer)?, 200),
        ("no issuer", Settings::new("")?, 401),
        ("another provider of the same name", settings(&successor)?, 401),
        (
            "an issuer only for workloads",
            Settings::new(&site.issuer.settings("corp"))?,
            401,
        ),
    ] {
        restart(&mut site.nodes[0], launch(&settings))?;
        let found = [
            session_status(site.server(), &person)?,
            session_status(site.server(), &admin)?,
        ];
        ensure!(found == [expected, 200], "{name}: {found:?}");
    }
    Ok(())
}

#[test]
fn without_an_admin_token_a_session_needs_the_seal_key() -> Result<()> {
    let keyless = Launch::without_keys().without_seal_key().unencrypted();
    let base = || {
        keyless
            .clone()
            .variable("HOLDFAST_TRUSTED_PROXIES", "127.0.0.0/8")
    };
    let sealed = |key| base().variable("HOLDFAST_SEAL_KEY", key);
    let mut server = Server::start(sealed(SEAL_KEY).variable("HOLDFAST_ADMIN_TOKEN", TOKEN))?;
    let token = server.admin().create_operator("ana", "admin", &[], true)?;
    restart(&mut server, sealed(SEAL_KEY))?;
    let old = open_session(&server, &token)?;

    let new_key = "the new seal key of the identity tests";
    restart(
        &mut server,
        sealed(new_key).variable("HOLDFAST_SEAL_KEY_PREVIOUS", SEAL_KEY),
    )?;
    Shell::of(&server).token(&token).done("seal rotate")?;
    let new = open_session(&server, &token)?;
    let statuses =
        |server: &Server| anyhow::Ok([session_status(server, &old)?, session_status(server, &new)?]);
    ensure!(statuses(&server)? == [200, 200]);
    restart(&mut server, sealed(new_key))?;
    ensure!(statuses(&server)? == [401, 200]);

    // This server has all that a backup has, and so has its cookie.
    restart(&mut server, base())?;
    let forged = open_session(&server, &token)?;
    restart(&mut server, sealed(new_key))?;
    ensure!(session_status(&server, &forged)? == 401);
    Ok(())
}
