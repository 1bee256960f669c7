//! Locations, keys, credentials and TLS: each form works, and each mistake has its exit code.

use std::fs;
use std::net::TcpStream;
use std::sync::mpsc;

use anyhow::{Result, ensure};
use harness::cluster::LIMIT;
use harness::{Port, Scratch, SeaweedFs, Stub, Tunnel, wait_for};
use serde_json::json;

use super::proxy::reply;
use super::site::{CREATE, ENDPOINT, KEY, LIST, Site, VERIFY};

const KEY_VARIABLE: &str = "HOLDFAST_BACKUP_KEY";

#[test]
fn a_wrong_location_key_or_credential_changes_nothing() -> Result<()> {
    let site = Site::start()?;
    site.json(CREATE)?;
    let before = site.objects("")?;
    let verbs = [
        "backup create --to @",
        "backup list @",
        "backup delete @ 1 --yes",
        "verify @",
        "restore @ --data-dir new",
        "export q --from-backup @ --to out",
    ];
    for verb in verbs {
        for wrong in ["gs://backups/prod", "s3:/backups", "s3://", "s3://backups/../x"] {
            site.check(&verb.replace('@', wrong), &[], 2, "")?;
        }
        site.check(&verb.replace('@', "s3://missing/prod"), &[], 4, "NoSuchBucket")?;
        let line = verb.replace('@', "s3://backups/prod");
        site.check(
            &line,
            &[(KEY_VARIABLE, &KEY.to_uppercase())],
            6,
            "is encrypted with key",
        )?;
        site.check(
            &line,
            &[("AWS_SECRET_ACCESS_KEY", "wrong")],
            6,
            "SignatureDoesNotMatch",
        )?;
    }
    for (name, value, text) in [
        (KEY_VARIABLE, "", "--unencrypted"),
        (KEY_VARIABLE, "short", "at least 32"),
        (KEY_VARIABLE, "key", "file:PATH"),
        (KEY_VARIABLE, "file:absent", "cannot read"),
        ("AWS_SECRET_ACCESS_KEY", "", "both be set"),
        ("AWS_ACCESS_KEY_ID", "two\nlines", "one line"),
        ("AWS_REGION", "eu west", "region"),
        (ENDPOINT, "ftp://127.0.0.1", "endpoint"),
    ] {
        site.check(CREATE, &[(name, value)], 2, text)?;
    }
    site.check(&format!("{CREATE} --keep 7"), &[], 2, "unit")?;
    site.check(&format!("{CREATE} --unencrypted"), &[], 2, "both a key")?;
    site.check(
        &format!("{CREATE} --unencrypted"),
        &[(KEY_VARIABLE, "")],
        6,
        "no key was given",
    )?;
    site.check(
        "restore s3://backups/prod --data-dir s3://backups/new",
        &[],
        2,
        "local path",
    )?;
    ensure!(site.objects("")? == before && fs::read_dir(site.home.path())?.count() == 1);

    site.write("windows", format!("\u{feff}{KEY} \r\n"))?;
    site.check(
        &format!("{LIST} --key file:windows"),
        &[(KEY_VARIABLE, "short")],
        0,
        "",
    )?;
    site.check(VERIFY, &[(KEY_VARIABLE, KEY)], 0, "is intact")?;
    site.write("binary", [0x80; 32])?;
    site.check("backup create --to local --key file:binary", &[], 0, "")?;
    site.check("verify local --key file:binary", &[], 0, "is intact")?;
    site.check("verify local", &[], 6, "is encrypted with key")?;
    site.check(
        "backup create --to plain --unencrypted",
        &[(KEY_VARIABLE, "")],
        0,
        "",
    )?;
    site.check("restore plain --data-dir new", &[], 0, "is not encrypted")
        .map(drop)
}

#[test]
fn credentials_come_from_a_profile_or_a_role_and_from_the_instance_only_on_request() -> Result<()> {
    let site = Site::start()?;
    let id = SeaweedFs::KEY_ID;
    let secret = SeaweedFs::SECRET;
    let expiry = "2200-01-01T00:00:00Z";
    let (ask, asked) = mpsc::channel();
    let stub = Stub::start(move |request| {
        ask.send(())?;
        let body = if String::from_utf8_lossy(&request.body).contains("WebIdentityToken=of-the-pod") {
            format!(
                "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
                 <AccessKeyId>{id}</AccessKeyId><SecretAccessKey>{secret}</SecretAccessKey>\
                 <SessionToken/><Expiration>{expiry}</Expiration></Credentials></AssumeRoleWithWebIdentityResult>\
                 </AssumeRoleWithWebIdentityResponse>"
            )
        } else if request.method() == "GET" && request.path().ends_with("/role") {
            json!({ "AccessKeyId": id, "SecretAccessKey": secret, "Token": "", "Expiration": expiry })
                .to_string()
        } else {
            "role".to_owned()
        };
        Ok(reply(200, &body).with_header("x-aws-ec2-metadata-token-ttl-seconds", "21600"))
    })?;
    let lender = stub.url();
    let none = [
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &lender),
        ("AWS_ENDPOINT_URL_STS", &lender),
    ];
    site.write("token", "of-the-pod")?;
    site.write(
        "profiles",
        format!("[nightly]\r\naws_access_key_id = {id}\r\naws_secret_access_key = {secret}\r\n"),
    )?;
    let role_url = format!("{lender}/role");
    let sources = [
        [
            ("AWS_SHARED_CREDENTIALS_FILE", "profiles"),
            ("AWS_PROFILE", "nightly"),
        ],
        [
            ("AWS_WEB_IDENTITY_TOKEN_FILE", "token"),
            ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backup"),
        ],
        [
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &role_url),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "token"),
        ],
    ];
    site.check(LIST, &none, 6, "--instance-role")?;
    ensure!(asked.try_recv().is_err(), "credentials were requested");
    for source in sources {
        site.check(CREATE, &[&none[..], &source].concat(), 0, "")?;
    }
    site.write(
        "config",
        "[default]\nrole_arn = backup\nweb_identity_token_file = token\n",
    )?;
    site.check(
        CREATE,
        &[&none[..], &[("AWS_CONFIG_FILE", "config")]].concat(),
        0,
        "",
    )?;
    site.check(&format!("{CREATE} --instance-role"), &none, 0, "")
        .map(drop)
}

#[test]
fn https_trusts_the_named_authority_also_through_a_proxy() -> Result<()> {
    let files = Scratch::new("s3-tls")?;
    let port = Port::reserve()?;
    let path = |name: &str| files.path().join(name).display().to_string();
    for name in ["store", "other"] {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        fs::write(path(name), made.cert.pem())?;
        fs::write(path(&format!("{name}.key")), made.signing_key.serialize_pem())?;
    }
    let site = Site::with(SeaweedFs::start(&[
        format!("-s3.port.https={}", port.number()),
        format!("-s3.cert.file={}", path("store")),
        format!("-s3.key.file={}", path("store.key")),
    ])?)?;
    wait_for("HTTPS", LIMIT, || Ok(TcpStream::connect(port.address()).ok()))?;
    let url = format!("https://{}", port.address());
    let own = path("store");
    let other = path("other");
    // The server's authority is not that of the store.
    let variables = [
        (ENDPOINT, url.as_str()),
        ("HOLDFAST_CA_FILE", &other),
        ("AWS_CA_BUNDLE", &own),
    ];
    site.check(CREATE, &variables[..2], 7, "certificate")?;
    site.check(CREATE, &variables, 0, "3 of them new")?;

    let closed = Port::reserve()?;
    let tunnel = Tunnel::start(port.address(), "Basic bWU6cEBzcw==")?;
    let url = format!("https://{}", closed.address());
    for (user, authority, code, text) in [
        ("me:p%40ss@", &own, 0, "0 of them new"),
        ("me:p%40ss@", &other, 7, "certificate"),
        ("", &own, 7, "the proxy answers 407"),
    ] {
        let proxy = format!("{user}{}", tunnel.address());
        let variables = [
            (ENDPOINT, url.as_str()),
            ("HOLDFAST_PROXY", &proxy),
            ("AWS_CA_BUNDLE", authority),
        ];
        site.check(CREATE, &variables, code, text)?;
    }
    let line = format!("CONNECT {} HTTP/1.1\r\n", closed.address());
    ensure!(tunnel.heads().iter().all(|head| head.starts_with(&line)));
    Ok(())
}
