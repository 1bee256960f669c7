//! `config validate` and the dry runs of local commands refuse what the real thing refuses, and change nothing.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Launch, Scratch, Server, Shell, holdfast, run_to_end};
use rcgen::KeyPair;
use serde_json::{Value, json};

use crate::fixtures::issuer::SigningKey;
use crate::fixtures::tls::{Authority, Files};

/// Writes a file, and returns its path.
pub(super) fn write(home: &Scratch, name: &str, bytes: impl AsRef<[u8]>) -> Result<String> {
    let path = home.path().join(name);
    fs::write(&path, bytes)?;
    Ok(path.display().to_string())
}

/// Runs a command line in a directory; returns its error output and its exit code.
pub(super) fn run(home: &Scratch, line: &str) -> Result<(String, i32)> {
    let output = run_to_end(holdfast()?.args(line.split(' ')).current_dir(home.path()), LIMIT)?;
    Ok((
        String::from_utf8(output.stderr)?,
        output.status.code().context("no exit code")?,
    ))
}

fn both_refuse(home: &Scratch, flags: &str, says: &str) -> Result<()> {
    let flags = format!("--dev --port 0 --control-port 0 {flags}");
    let (said, code) = run(home, &format!("config validate --json {flags}"))?;
    ensure!(code == 2 && said.contains(says), "{flags}: {code}: {said}");
    ensure!(!home.path().join("data").exists(), "{flags} made a directory");
    let document: Value = serde_json::from_str(&said)?;
    let cause = document["error"]["cause"].as_str().context("a cause")?;
    let (said, code) = run(home, &format!("serve {flags}"))?;
    // The system's own words may differ between a test and the real call.
    let ours = cause.split(": ").next().unwrap_or(cause);
    ensure!(
        code != 0 && said.contains(ours) && said.contains(says),
        "{flags}: {said}"
    );
    fs::remove_dir_all(home.path().join("data")).ok();
    Ok(())
}

#[test]
fn validate_refuses_every_certificate_file_that_the_server_refuses() -> Result<()> {
    let home = Scratch::new("validate")?;
    let files = Files::new(&Authority::new()?)?;
    for name in ["ca", "cert", "key"] {
        fs::copy(files.text(&format!("{name}.pem"))?, home.path().join(name))?;
    }
    let key = fs::read_to_string(home.path().join("key"))?;
    let other = KeyPair::generate()?;
    write(&home, "locked", key.replace("PRIVATE", "ENCRYPTED PRIVATE"))?;
    write(&home, "der", other.serialize_der())?;
    write(&home, "other", other.serialize_pem())?;
    for (cert, key, says) in [
        ("missing", "key", "cannot read missing"),
        ("key", "cert", "swapped"),
        ("der", "key", "DER"),
        ("cert", "locked", "encrypted"),
        ("cert", "other", "belong"),
    ] {
        both_refuse(&home, &format!("--tls-cert {cert} --tls-key {key}"), says)?;
    }
    both_refuse(
        &home,
        "--tls-cert cert --tls-key key --tls-client-ca der",
        "CA certificate",
    )?;
    let node = "--cluster-listen 127.0.0.1:1 --cluster-tls-ca ca --cluster-tls-cert cert";
    both_refuse(&home, &format!("{node} --cluster-tls-key locked"), "encrypted")?;
    write(
        &home,
        "redis.toml",
        "[redis]\nurl = 'rediss://127.0.0.1:1'\ntls_ca = 'der'",
    )?;
    both_refuse(&home, "--config redis.toml", "DER")?;
    let (said, code) = run(
        &home,
        "config validate --dev --tls-cert cert --tls-key key --tls-client-ca ca",
    )?;
    ensure!(code == 0, "{said}");
    Ok(())
}

#[test]
fn validate_warns_of_every_file_of_an_issuer_that_cannot_be_used() -> Result<()> {
    let home = Scratch::new("validate")?;
    let files = Files::new(&Authority::new()?)?;
    let issuer = "[[auth.issuers]]\nname = 'k8s'\nurl = 'https://localhost'\naudience = 'holdfast'\n";
    let names = "ca_file = 'ca'\nbearer_file = 'token'\njwks_file = 'keys'";
    write(&home, "holdfast.toml", format!("{issuer}{names}"))?;
    let warns_of = |expected: &[&str]| {
        let (said, code) = run(&home, "config validate --dev")?;
        let warnings: Vec<_> = said
            .lines()
            .filter(|line| line.contains("the issuer k8s"))
            .collect();
        ensure!(code == 0 && warnings.len() == expected.len(), "{code}: {said}");
        ensure!(
            warnings
                .iter()
                .zip(expected)
                .all(|(line, part)| line.contains(part)),
            "{said}"
        );
        Ok(())
    };
    warns_of(&["read ca_file ca", "read bearer_file token", "read jwks_file keys"])?;
    for name in ["ca", "token", "keys"] {
        write(&home, name, "text")?;
    }
    warns_of(&["ca_file ca: ", "jwks_file keys: "])?;
    fs::copy(files.text("ca.pem")?, home.path().join("ca"))?;
    write(
        &home,
        "keys",
        json!({ "keys": [SigningKey::generate().jwk()] }).to_string(),
    )?;
    warns_of(&[])
}

#[test]
fn validate_refuses_a_directory_or_an_address_that_the_server_cannot_use() -> Result<()> {
    let home = Scratch::new("validate")?;
    std::os::unix::fs::symlink("unmounted/data", home.path().join("link"))?;
    both_refuse(&home, "--data-dir link", "cannot use the data directory link")?;
    fs::create_dir(home.path().join("partial"))?;
    write(&home, "partial/restoring", "")?;
    both_refuse(&home, "--data-dir partial", "restore")?;
    // An address for documentation, which no machine has.
    write(&home, "open.toml", "[server]\nopen = true\nbind = '192.0.2.1'")?;
    both_refuse(&home, "--config open.toml", "cannot listen on 192.0.2.1")
}

#[test]
fn validate_refuses_the_declared_queues_that_the_server_does_not_create() -> Result<()> {
    let home = Scratch::new("validate")?;
    let queues = |count| {
        (1..=count)
            .map(|n| format!("[[queue]]\nname = 'q{n}'\n"))
            .collect::<String>()
    };
    let subscriptions: String = (0..1_001).map(|n| format!("{{ queue = 'q{n}' }},")).collect();
    for (text, expected, says) in [
        (
            format!("topic = [{{ name = 't', subscriptions = [{subscriptions}] }}]"),
            2,
            "1001 subscriptions",
        ),
        (format!("broker.queues_max = 6\n{}", queues(3)), 0, ""),
        (
            format!("broker.queues_max = 6\n{}", queues(4)),
            2,
            "would not create \"q4\"",
        ),
    ] {
        write(&home, "holdfast.toml", text)?;
        let (said, code) = run(&home, "config validate --dev")?;
        ensure!(code == expected && said.contains(says), "{code}: {said}");
    }
    let file = home.path().join("holdfast.toml").display().to_string();
    let server = Server::start(Launch::dev().variable("HOLDFAST_CONFIG", &file))?;
    let listed = server.sqs().call("ListQueues", json!({}))?;
    ensure!(
        listed["QueueUrls"].as_array().map(Vec::len) == Some(3),
        "{listed}"
    );
    Ok(())
}

#[test]
fn dry_runs_of_local_commands_refuse_what_the_commands_refuse() -> Result<()> {
    let home = Scratch::new("dry-run")?;
    let mut server = Server::dev()?;
    let shell = Shell::of(&server);
    let data = server.data_dir();
    shell.done(&["send", "q", "--create", "--body", "first body"])?;
    shell.done(&["send", "q", "--body", "second body"])?;
    shell.done(&[
        "backup",
        "create",
        "--unencrypted",
        "--to",
        &home.path().join("backups").display().to_string(),
    ])?;
    server.kill()?;
    for entry in fs::read_dir(&data)? {
        let path = entry?.path();
        let mut bytes = fs::read(&path).unwrap_or_default();
        if let Some(at) = bytes.windows(10).position(|window| window == b"first body") {
            bytes[at] ^= 4;
            fs::write(path, bytes)?;
        }
    }
    write(&home, "file", "")?;
    fs::create_dir(home.path().join("ruin"))?;
    write(&home, &format!("ruin/{}", journal::segment_name(7)), [7; 8_192])?;
    let init = format!("cluster init --data-dir {} --advertise", data.display());
    let join = format!(
        "cluster join http://127.0.0.1:1 --token hfj1-{} --advertise h:1 --data-dir",
        "A".repeat(75)
    );
    for (line, expected, says) in [
        (
            "restore backups --data-dir file".to_owned(),
            1,
            "cannot open file",
        ),
        (
            "restore backups --data-dir file/new".to_owned(),
            1,
            "cannot open file/new",
        ),
        ("repair ruin".to_owned(), 5, "--start-empty"),
        (format!("{init} http://h:7901"), 2, "not a valid address"),
        (format!("{init} 0.0.0.0:7901"), 2, "wildcard address"),
        (format!("{init} h:7901"), 1, "cannot be read"),
        (format!("{join} file/new"), 1, "cannot be created"),
        (format!("{join} {}", data.display()), 5, "data of another server"),
    ] {
        let dry = run(&home, &format!("{line} --dry-run"))?;
        ensure!(dry.1 == expected && dry.0.contains(says), "{line}: {dry:?}");
        ensure!(run(&home, &line)? == dry, "{line}");
    }
    ensure!(
        !data.join("cluster.toml").exists(),
        "a failed init left its settings"
    );
    Ok(())
}
