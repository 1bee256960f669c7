//! What buckets demand and what profiles say, as the AWS CLI follows it; and the way through a proxy.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Result, ensure};
use harness::{Port, Reply, Request, SeaweedFs, Stub};

use super::mock_store::{MockStore, error};
use super::proxy::is;
use super::site::{CREATE, ENDPOINT, LIST, Site, VERIFY};

const ENCRYPTION: &str = "AWS_SERVER_SIDE_ENCRYPTION";
const KMS_KEY: &str = "AWS_SSE_KMS_KEY_ID";
const NO_KEY: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", ""),
    ("AWS_SECRET_ACCESS_KEY", ""),
    ("AWS_CONFIG_FILE", "config"),
];

fn is_signed_with(request: &Request, text: &str) -> bool {
    request
        .header("authorization")
        .is_some_and(|signature| signature.contains(text))
}

#[test]
fn a_bucket_that_demands_server_side_encryption_gets_it() -> Result<()> {
    let site = Site::with(MockStore::start()?)?;
    for (kind, key, variables) in [
        ("AES256", None, &[(ENCRYPTION, "AES256")][..]),
        ("aws:kms", Some("k"), &[(ENCRYPTION, "aws:kms"), (KMS_KEY, "k")]),
        ("aws:kms", Some("k"), &[(KMS_KEY, "k")]),
    ] {
        let policy = site.store.behind(move |request| {
            let sent = ["", "-aws-kms-key-id"]
                .map(|end| request.header(&format!("x-amz-server-side-encryption{end}")));
            (is(request, "PUT", "") && sent != [Some(kind), key]).then(|| error(403, "AccessDenied", ""))
        })?;
        let url = policy.url();
        let endpoint = [(ENDPOINT, url.as_str())];
        site.check(CREATE, &endpoint, 6, ENCRYPTION)?;
        site.check(CREATE, &[&endpoint, variables].concat(), 0, "3 message bodies")?;
    }
    site.check(CREATE, &[(ENCRYPTION, "kms")], 2, "aws:kms")?;
    site.check(CREATE, &[(ENCRYPTION, "AES256"), (KMS_KEY, "k")], 2, KMS_KEY)
        .map(drop)
}

#[test]
fn the_region_that_an_answer_names_is_followed() -> Result<()> {
    let site = Site::with(MockStore::start()?)?;
    let elsewhere = Port::reserve()?;
    let in_header = |status| Reply::new(status, "").with_header("x-amz-bucket-region", "eu-west-2");
    let malformed = |elements| error(400, "AuthorizationHeaderMalformed", elements);
    for answer in [
        in_header(301),
        in_header(307).with_header("location", &format!("http://{}/", elsewhere.address())),
        in_header(403),
        malformed("<Region>eu-west-2</Region>"),
        malformed("<Message>the region 'us-east-1' is wrong; expecting 'eu-west-2'</Message>"),
    ] {
        let regional = (site.store)
            .behind(move |request| (!is_signed_with(request, "/eu-west-2/s3/")).then(|| answer.clone()))?;
        for (line, text) in [(CREATE, "3 message bodies"), (VERIFY, "3 messages")] {
            site.check(line, &[(ENDPOINT, &regional.url())], 0, text)?;
        }
    }
    for (status, code, text) in [(301, 1, "301 with the region eu-west-2"), (403, 6, "403")] {
        let stubborn = site.store.behind(move |_| Some(in_header(status)))?;
        site.check(LIST, &[(ENDPOINT, &stubborn.url())], code, text)?;
    }
    Ok(())
}

#[test]
fn checksums_are_left_out_only_for_a_store_that_refuses_them_or_on_request() -> Result<()> {
    let site = Site::with(MockStore::start()?)?;
    let has_checksum = |request: &Request| request.header("x-amz-checksum-sha256").is_some();
    let unsupported =
        "<Message>Unsupported header 'x-amz-checksum-sha256' received for this API call.</Message>";
    let plain = (site.store)
        .behind(move |request| has_checksum(request).then(|| error(400, "InvalidArgument", unsupported)))?;
    site.check(CREATE, &[(ENDPOINT, &plain.url())], 0, "3 message bodies")?;
    site.check(
        CREATE,
        &[("AWS_REQUEST_CHECKSUM_CALCULATION", "WHEN_REQUIRED")],
        0,
        "",
    )?;
    ensure!(!site.store.state().requests.iter().any(has_checksum));
    site.check(CREATE, &[], 0, "")?;
    ensure!(site.store.state().requests.iter().any(has_checksum));
    Ok(())
}

#[test]
fn the_endpoint_of_s3_in_a_profile_goes_before_its_general_one() -> Result<()> {
    let site = Site::with(MockStore::start()?)?;
    let general = site.store.behind(|_| Some(error(400, "NotThisService", "")))?;
    let url = general.url();
    let store = site.store.address();
    site.write(
        "config",
        format!(
            "[profile 'by night']\r\nendpoint_url = {url}\r\nservices = own\r\n\r\n\
             [services own]\r\nsqs =\r\n  endpoint_url = {url}\r\ns3 =\r\n  # ours\r\n  endpoint_url = http://{store}\r\n"
        ),
    )?;
    // Should the profile not be read, the proxy keeps the command from asking AWS.
    let variables = [
        (ENDPOINT, ""),
        ("AWS_CONFIG_FILE", "config"),
        ("AWS_PROFILE", "by night"),
        ("HOLDFAST_PROXY", &url),
        ("NO_PROXY", "127.0.0.1"),
        ("AWS_ENDPOINT_URL", &url),
    ];
    site.check(CREATE, &variables[..5], 0, "3 of them new")?;
    site.check(CREATE, &variables, 1, "NotThisService").map(drop)
}

#[test]
fn a_credential_process_is_run_once_and_only_without_other_credentials() -> Result<()> {
    let site = Site::with(MockStore::start()?)?;
    let program = |script: &str| {
        site.write("get key", format!("#!/bin/sh\necho \"$1\" >> runs\n{script}\n"))?;
        let mode = fs::Permissions::from_mode(0o700);
        anyhow::Ok(fs::set_permissions(site.home.path().join("get key"), mode)?)
    };
    let secret = SeaweedFs::SECRET;
    let print = |version: u32, end: &str| {
        format!(
            r#"echo '{{"Version": {version}, "AccessKeyId": "lent", "SecretAccessKey": "{secret}", "SessionToken": "t", "Expiration": "{end}"}}'"#
        )
    };
    site.write(
        "config",
        "[default]\ncredential_process = \"./get key\" 'for backups'\n",
    )?;
    program(&print(1, "2200-01-01T00:00:00Z"))?;
    site.check(CREATE, &NO_KEY, 0, "3 of them new")?;
    let is_lent = |request: &Request| {
        is_signed_with(request, "Credential=lent/") && request.header("x-amz-security-token") == Some("t")
    };
    ensure!(site.store.state().requests.iter().all(is_lent));
    site.check(LIST, &NO_KEY[2..], 0, "")?;
    ensure!(fs::read_to_string(site.home.path().join("runs"))? == "for backups\n");

    for (script, text) in [
        (
            "echo the vault is sealed >&2; exit 3".to_owned(),
            "the vault is sealed",
        ),
        (print(2, "2200-01-01T00:00:00Z"), "must print JSON"),
        (print(1, "2020-01-01T00:00:00Z"), "have expired"),
    ] {
        program(&script)?;
        site.check(CREATE, &NO_KEY, 6, text)?;
    }
    for (profile, text) in [
        ("credential_process = ./missing", "./missing, cannot be started"),
        ("sso_session = corp", "aws configure export-credentials"),
        (
            "sso_start_url = https://sso.example",
            "aws configure export-credentials",
        ),
    ] {
        site.write("config", format!("[default]\n{profile}\n"))?;
        site.check(LIST, &NO_KEY, 6, text)?;
    }
    Ok(())
}

#[test]
fn plain_http_is_forwarded_by_holdfast_proxy_and_no_other_variable() -> Result<()> {
    let site = Site::with(MockStore::start()?)?;
    let closed = Port::reserve()?;
    let store = site.store.address();
    let origin = format!("http://{}", closed.address());
    let target = format!(" {origin}/");
    let proxy = Stub::start(move |mut request| {
        if request.header("proxy-authorization") != Some("Basic bWU6cEBzcw==") {
            return Ok(Reply::new(407, ""));
        }
        ensure!(request.head.contains(&target), "{}", request.head);
        request.head = request.head.replacen(&target, " /", 1);
        request.forward(store)
    })?;
    let anonymous = proxy.url();
    let url = format!("http://me:p%40ss@{}", proxy.address());
    let check = |more: &[(&str, &str)], code, text| {
        let variables = [(ENDPOINT, origin.as_str()), ("AWS_MAX_ATTEMPTS", "1")];
        site.check(CREATE, &[&variables, more].concat(), code, text)
    };
    check(&[("HOLDFAST_PROXY", &url)], 0, "3 of them new")?;
    check(&[("HOLDFAST_PROXY", &anonymous)], 7, "the proxy answers 407")?;
    check(&[("HOLDFAST_PROXY", &origin)], 7, "the proxy is not reachable")?;
    check(
        &[("HOLDFAST_PROXY", &url), ("NO_PROXY", "a.example,127.0.0.0/8")],
        7,
        "NO_PROXY",
    )?;
    check(
        &[("HOLDFAST_PROXY", "socks5://127.0.0.1:1")],
        2,
        "HOLDFAST_PROXY must be",
    )?;
    check(
        &[("HTTPS_PROXY", &url), ("HTTP_PROXY", &url)],
        7,
        "set HOLDFAST_PROXY",
    )?;
    site.check(
        VERIFY,
        &[("HTTPS_PROXY", &origin), ("HTTP_PROXY", &origin)],
        0,
        "3 messages",
    )?;

    // The proxy would close a connection with a request for the container's credentials.
    let lender = Stub::start(|_| {
        let key = r#"{"AccessKeyId": "a", "SecretAccessKey": "b", "Token": "c", "Expiration": "2200-01-01T00:00:00Z"}"#;
        Ok(Reply::new(200, key))
    })?;
    let lender_url = lender.url();
    let of_container = [
        ("HOLDFAST_PROXY", url.as_str()),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &lender_url),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "token"),
    ];
    site.write("token", "of-the-pod")?;
    check(&[&NO_KEY[..], &of_container].concat(), 0, "0 of them new").map(drop)
}
