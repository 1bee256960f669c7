//! The identity with which a backup runs, for each setting of AWS's standard credential providers.
//!
//! One mock plays STS, a container's endpoint and the instance metadata service. The id of each key that the mock
//! issues tells how the key was obtained.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Reply, Request, Stub, run_to_end};
use serde_json::json;

use super::mock_store::{MockStore, error};
use super::site::{CREATE, LIST, Site, Variables};

const EXPIRATION: &str = "2200-01-01T00:00:00Z";
const WITH_INSTANCE_ROLE: &str = "backup list s3://backups/prod --instance-role";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const STS: &str = "AWS_ENDPOINT_URL_STS";

const KEY: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "variable"), ("AWS_SECRET_ACCESS_KEY", "s")];
const WEB_IDENTITY: [(&str, &str); 2] = [("AWS_ROLE_ARN", "pod"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "token")];
const NIGHTLY: (&str, &str) = ("AWS_PROFILE", "nightly");

const PROFILE_KEY: &str = "aws_access_key_id = stored\naws_secret_access_key = s";
const PROCESS: &str = "credential_process = cat key.json";

/// A bucket with one backup, and the mock that issues credentials.
struct Setup {
    site: Site<MockStore>,
    issuer: Stub,
}

impl Setup {
    fn start() -> Result<Self> {
        let site = Site::with(MockStore::start()?)?;
        site.check(CREATE, &[], 0, "")?;

        let key = json!({ "Version": 1, "AccessKeyId": "process", "SecretAccessKey": "s" });
        site.write("key.json", key.to_string())?;
        site.write("token", "of-the-pod")?;
        site.write("config", "")?;

        let issuer = Stub::start(|request| issue(&request))?;
        Ok(Self { site, issuer })
    }

    fn container_url(&self) -> String {
        format!("{}/container", self.issuer.url())
    }

    /// Runs a command with only these credential settings. Returns the exit code, the standard error, and the key ids
    /// that the store has seen.
    fn run(&self, line: &str, variables: Variables<'_>) -> Result<(Option<i32>, String, BTreeSet<String>)> {
        let url = self.issuer.url();
        let defaults = [
            ("AWS_ACCESS_KEY_ID", ""),
            ("AWS_SECRET_ACCESS_KEY", ""),
            ("AWS_CONFIG_FILE", "config"),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", url.as_str()),
            (STS, url.as_str()),
        ];
        let mut command = self.site.command(line, &[&defaults[..], variables].concat())?;

        self.site.store.state().requests.clear();
        let output = run_to_end(&mut command, 4 * LIMIT)?;

        let key_ids = self
            .site
            .store
            .state()
            .requests
            .iter()
            .filter_map(signer)
            .collect();
        Ok((output.status.code(), String::from_utf8(output.stderr)?, key_ids))
    }

    /// Checks that a command succeeds with one key. Returns the standard error.
    fn succeeds(&self, line: &str, variables: Variables<'_>, key_id: &str) -> Result<String> {
        let (code, stderr, key_ids) = self.run(line, variables)?;
        ensure!(code == Some(0), "{variables:?}: {code:?}: {stderr}");
        ensure!(
            key_ids == BTreeSet::from([key_id.to_owned()]),
            "{variables:?}: expected {key_id}, got {key_ids:?}"
        );
        Ok(stderr)
    }

    fn runs_as(&self, line: &str, variables: Variables<'_>, key_id: &str) -> Result<()> {
        let stderr = self.succeeds(line, variables, key_id)?;
        ensure!(!stderr.contains("warning"), "{variables:?}: {stderr}");
        Ok(())
    }

    fn warns(&self, line: &str, variables: Variables<'_>, key_id: &str, text: &str) -> Result<()> {
        let stderr = self.succeeds(line, variables, key_id)?;
        ensure!(
            stderr.contains(text),
            "{variables:?}: expected {text}, got {stderr}"
        );
        Ok(())
    }

    /// Checks that a command fails before it reaches the store, although the instance's role is available.
    fn rejects(&self, variables: Variables<'_>, expected: i32, text: &str) -> Result<()> {
        let (code, stderr, key_ids) = self.run(WITH_INSTANCE_ROLE, variables)?;
        ensure!(code == Some(expected), "{variables:?}: {code:?}: {stderr}");
        ensure!(
            stderr.contains(text),
            "{variables:?}: expected {text}, got {stderr}"
        );
        ensure!(key_ids.is_empty(), "{variables:?}: ran as {key_ids:?}");
        Ok(())
    }
}

/// Returns the id of the key that has signed a request.
fn signer(request: &Request) -> Option<String> {
    let (_, scope) = request.header("authorization")?.split_once("Credential=")?;
    Some(scope.split_once('/')?.0.to_owned())
}

fn issue(request: &Request) -> Result<Reply> {
    let document = |key_id: &str| {
        let key =
            json!({ "AccessKeyId": key_id, "SecretAccessKey": "s", "Token": "t", "Expiration": EXPIRATION });
        Reply::new(200, key.to_string())
    };
    let has_token = request.header("x-aws-ec2-metadata-token") == Some("session");

    Ok(match (request.method(), request.path()) {
        ("POST", _) => assume_role(request)?,
        ("GET", "/container") => match request.header("authorization") {
            Some(token) => document(&format!("container-{token}")),
            None => document("container"),
        },
        ("PUT", "/latest/api/token") => {
            Reply::new(200, "session").with_header("x-aws-ec2-metadata-token-ttl-seconds", "21600")
        }
        ("GET", "/latest/meta-data/iam/security-credentials/") if has_token => Reply::new(200, "node"),
        ("GET", "/latest/meta-data/iam/security-credentials/node") if has_token => document("instance"),
        _ => Reply::new(404, ""),
    })
}

/// Returns the parameters of an STS request.
fn parameters(request: &Request) -> Result<BTreeMap<String, String>> {
    Ok(serde_urlencoded::from_bytes(&request.body)?)
}

fn assume_role(request: &Request) -> Result<Reply> {
    let parameters = parameters(request)?;
    let action = &parameters["Action"];
    let role = &parameters["RoleArn"];
    let caller = match parameters.get("WebIdentityToken") {
        Some(token) => token.clone(),
        None => signer(request).context("the request is not signed")?,
    };

    Ok(Reply::new(
        200,
        format!(
            "<{action}Response><{action}Result><Credentials><AccessKeyId>{role}-by-{caller}</AccessKeyId>\
             <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>{EXPIRATION}</Expiration>\
             </Credentials></{action}Result></{action}Response>"
        ),
    ))
}

#[test]
fn a_role_is_assumed_with_the_credentials_of_its_source_profile() -> Result<()> {
    let setup = Setup::start()?;

    for (base, key_id) in [
        (PROFILE_KEY, "backup-by-stored"),
        (PROCESS, "backup-by-process"),
        (
            "role_arn = pod\nweb_identity_token_file = token",
            "backup-by-pod-by-of-the-pod",
        ),
        ("role_arn = hop\nsource_profile = last", "backup-by-hop-by-stored"),
    ] {
        let config = format!(
            "[default]\nrole_arn = backup\nsource_profile = base\n[profile base]\n{base}\n[profile last]\n{PROFILE_KEY}\n"
        );
        setup.site.write("config", config)?;
        setup.runs_as(WITH_INSTANCE_ROLE, &[], key_id)?;
    }

    let own_source = format!("[default]\nrole_arn = backup\nsource_profile = default\n{PROFILE_KEY}\n");
    setup.site.write("config", own_source)?;
    setup.runs_as(LIST, &[], "backup-by-stored")
}

#[test]
fn a_role_is_assumed_with_its_credential_source() -> Result<()> {
    let setup = Setup::start()?;
    let url = setup.container_url();
    let variables = [(FULL_URI, url.as_str())];
    let select = |source: &str| {
        let config = format!("[default]\nrole_arn = backup\ncredential_source = {source}\n");
        setup.site.write("config", config)
    };

    select("Environment")?;
    setup.runs_as(LIST, &KEY, "backup-by-variable")?;

    select("EcsContainer")?;
    setup.runs_as(LIST, &variables, "backup-by-container")?;

    select("Ec2InstanceMetadata")?;
    setup.runs_as(WITH_INSTANCE_ROLE, &variables, "backup-by-instance")?;

    let (code, stderr, _) = setup.run(LIST, &variables)?;
    ensure!(code == Some(6), "{stderr}");
    ensure!(stderr.contains("needs --instance-role"), "{stderr}");
    Ok(())
}

#[test]
fn an_outage_of_the_platform_is_not_reported_as_denied_access() -> Result<()> {
    let setup = Setup::start()?;
    let failing = Stub::start(|_| Ok(Reply::new(503, "")))?;
    let url = failing.url();

    for variable in [FULL_URI, "AWS_EC2_METADATA_SERVICE_ENDPOINT"] {
        setup.rejects(&[(variable, &url), ("AWS_MAX_ATTEMPTS", "1")], 7, "503")?;
    }
    Ok(())
}

#[test]
fn the_settings_of_a_role_reach_sts() -> Result<()> {
    let setup = Setup::start()?;
    let sts = Stub::start(|request| {
        let parameters = parameters(&request)?;
        let has = |name: &str, value: &str| parameters.get(name).is_some_and(|sent| sent == value);
        let signature = request.header("authorization").unwrap_or_default();

        let is_expected = has("ExternalId", "a&b")
            && has("DurationSeconds", "900")
            && has("RoleSessionName", "night")
            && request.header("x-amz-security-token") == Some("temporary")
            && signature.contains("/eu-west-2/sts/");
        if !is_expected {
            return Ok(error(403, "AccessDenied", ""));
        }
        issue(&request)
    })?;

    let config = format!(
        "[default]\nrole_arn = backup\nsource_profile = base\nexternal_id = a&b\nduration_seconds = 900\n\
         role_session_name = night\nregion = eu-west-2\n[profile base]\n{PROFILE_KEY}\naws_session_token = temporary\n"
    );
    setup.site.write("config", &config)?;
    setup.runs_as(LIST, &[(STS, &sts.url())], "backup-by-stored")?;

    setup.site.write("config", config.replace("a&b", "wrong"))?;
    setup.rejects(&[(STS, &sts.url())], 6, "cannot assume the role backup")
}

#[test]
fn an_outage_of_sts_is_retried() -> Result<()> {
    let setup = Setup::start()?;
    let is_down = AtomicBool::new(true);
    let recovering = Stub::start(move |request| {
        if is_down.swap(false, Ordering::Relaxed) {
            return Ok(Reply::new(503, ""));
        }
        issue(&request)
    })?;
    let url = recovering.url();
    setup.runs_as(
        LIST,
        &[WEB_IDENTITY[0], WEB_IDENTITY[1], (STS, &url)],
        "pod-by-of-the-pod",
    )?;

    let failing = Stub::start(|_| Ok(Reply::new(503, "")))?;
    let url = failing.url();
    let variables = [
        WEB_IDENTITY[0],
        WEB_IDENTITY[1],
        (STS, url.as_str()),
        ("AWS_MAX_ATTEMPTS", "1"),
    ];
    setup.rejects(&variables, 7, "503")
}

#[test]
fn a_container_needs_no_token_and_prefers_the_token_file() -> Result<()> {
    let setup = Setup::start()?;
    let url = setup.container_url();
    let variables = [
        (FULL_URI, url.as_str()),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "fixed"),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "token"),
    ];

    setup.runs_as(WITH_INSTANCE_ROLE, &variables[..1], "container")?;
    setup.runs_as(WITH_INSTANCE_ROLE, &variables[..2], "container-fixed")?;
    setup.runs_as(WITH_INSTANCE_ROLE, &variables, "container-of-the-pod")
}

#[test]
fn an_empty_variable_of_a_container_counts_as_unset() -> Result<()> {
    let setup = Setup::start()?;
    let url = setup.container_url();
    let variables = [
        ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", ""),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", ""),
        (FULL_URI, url.as_str()),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "fixed"),
    ];

    setup.runs_as(WITH_INSTANCE_ROLE, &variables[..2], "instance")?;
    setup.runs_as(WITH_INSTANCE_ROLE, &variables, "container-fixed")
}

#[test]
fn a_credential_process_needs_no_shell() -> Result<()> {
    let setup = Setup::start()?;
    let config = "[default]\ncredential_process = /bin/cat key.json\n";
    setup.site.write("config", config)?;

    setup.runs_as(LIST, &[("PATH", "empty")], "process")
}

#[test]
fn files_are_read_as_editors_save_them() -> Result<()> {
    let setup = Setup::start()?;
    let url = setup.container_url();
    let container = [
        (FULL_URI, url.as_str()),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "token"),
    ];

    for token in ["of-the-pod\n", "\u{feff}of-the-pod\r\n"] {
        setup.site.write("token", token)?;
        setup.runs_as(LIST, &WEB_IDENTITY, "pod-by-of-the-pod")?;
        setup.runs_as(LIST, &container, "container-of-the-pod")?;
    }

    let config =
        format!("\u{feff}[default]\nrole_arn=backup \nsource_profile=base\n\n[profile base]\n{PROFILE_KEY}");
    let below_home = [("HOME", "."), ("AWS_CONFIG_FILE", "~/config")];
    for line_end in ["\r\n", "\r"] {
        setup.site.write("config", config.replace('\n', line_end))?;
        setup.runs_as(LIST, &below_home, "backup-by-stored")?;
    }
    Ok(())
}

#[test]
fn a_web_identity_may_be_split_between_a_variable_and_the_profile() -> Result<()> {
    let setup = Setup::start()?;
    setup.site.write(
        "config",
        "[profile nightly]\nrole_arn = own\nweb_identity_token_file = other\n",
    )?;
    setup.site.write("other", "other")?;

    setup.runs_as(LIST, &[NIGHTLY], "own-by-other")?;
    setup.runs_as(LIST, &[NIGHTLY, WEB_IDENTITY[0]], "pod-by-other")?;
    setup.runs_as(LIST, &[NIGHTLY, WEB_IDENTITY[1]], "own-by-of-the-pod")
}

#[test]
fn only_a_named_profile_precedes_the_role_of_the_platform() -> Result<()> {
    let setup = Setup::start()?;
    let url = setup.container_url();
    let container = (FULL_URI, url.as_str());
    let config =
        format!("[default]\n{PROCESS}\n[profile nightly]\n{PROCESS}\n[profile plain]\nregion = eu-west-2\n");
    setup.site.write("config", config)?;

    setup.runs_as(WITH_INSTANCE_ROLE, &[NIGHTLY, container], "process")?;
    setup.runs_as(WITH_INSTANCE_ROLE, &[("AWS_PROFILE", "plain")], "instance")?;
    setup.runs_as(LIST, &[container], "container")?;
    setup.runs_as(WITH_INSTANCE_ROLE, &[], "instance")
}

#[test]
fn the_first_source_overrides_the_others() -> Result<()> {
    let setup = Setup::start()?;
    let config = format!("[default]\n{PROFILE_KEY}\n[profile nightly]\n{PROFILE_KEY}\nsso_session = corp\n");
    setup.site.write("config", config)?;

    setup.runs_as(LIST, &KEY, "variable")?;
    setup.runs_as(LIST, &[KEY[0], KEY[1], NIGHTLY], "variable")?;
    setup.runs_as(LIST, &[KEY[0], KEY[1], ("AWS_PROFILE", "typo")], "variable")?;
    setup.runs_as(LIST, &[KEY[0], KEY[1], WEB_IDENTITY[0]], "variable")?;
    setup.runs_as(LIST, &WEB_IDENTITY, "stored")?;
    setup.runs_as(LIST, &[NIGHTLY], "stored")
}

#[test]
fn a_missing_file_or_a_repeated_definition_is_named() -> Result<()> {
    let setup = Setup::start()?;
    let absent = [("AWS_SHARED_CREDENTIALS_FILE", "absent")];
    setup.warns(WITH_INSTANCE_ROLE, &absent, "instance", "names the file absent")?;

    for (rest, text) in [
        ("[profile default]\nrole_arn = backup", "is repeated"),
        ("aws_access_key_id = newer", "repeats aws_access_key_id"),
    ] {
        setup
            .site
            .write("config", format!("[default]\n{PROFILE_KEY}\n{rest}\n"))?;
        setup.warns(LIST, &[], "stored", text)?;
    }
    Ok(())
}

#[test]
fn an_unusable_profile_is_rejected_instead_of_skipped() -> Result<()> {
    let setup = Setup::start()?;

    for (profile, text) in [
        (
            "sso_session = corp",
            "sso_session in the profile \"nightly\" is not supported",
        ),
        ("sso_start_url = https://sso.example", "sso_start_url"),
        ("sso_account_id = 1\nsso_role_name = admin", "sso_account_id"),
        ("login_session = arn", "login_session"),
        (
            "role_arn = r\nsource_profile = base\nmfa_serial = m",
            "mfa_serial",
        ),
        (
            "role_arn = r\nsource_profile = corp",
            "sso_session in the profile \"corp\"",
        ),
        ("role_arn = r\nsource_profile = absent", "[profile absent]"),
        ("role_arn = r\nsource_profile = nightly", "has no credentials"),
        ("role_arn = r\nsource_profile = back", "loop"),
        (
            "role_arn = r\nsource_profile = base\ncredential_source = Environment",
            "exactly one of",
        ),
        (
            "role_arn = r\naws_access_key_id = k\naws_secret_access_key = s",
            "exactly one of",
        ),
        ("role_arn = r\ncredential_source = Laptop", "got \"Laptop\""),
        (
            "role_arn = r\ncredential_source = Environment",
            "needs AWS_ACCESS_KEY_ID",
        ),
        ("role_arn = r\ncredential_source = EcsContainer", FULL_URI),
        ("role_arn = r", "is incomplete"),
        ("web_identity_token_file = token", "is incomplete"),
        ("source_profile = base", "needs role_arn"),
    ] {
        let config = format!(
            "[profile nightly]\n{profile}\n[profile base]\n{PROFILE_KEY}\n[profile corp]\nsso_session = corp\n\
             [profile back]\nrole_arn = r\nsource_profile = nightly\n"
        );
        setup.site.write("config", config)?;
        setup.rejects(&[NIGHTLY], 6, text)?;
    }
    Ok(())
}

#[test]
fn an_unusable_variable_is_rejected_instead_of_skipped() -> Result<()> {
    let setup = Setup::start()?;

    for (variable, code, text) in [
        (NIGHTLY, 6, "[profile nightly] in config"),
        (WEB_IDENTITY[0], 6, "AWS_ROLE_ARN is set"),
        (WEB_IDENTITY[1], 6, "AWS_WEB_IDENTITY_TOKEN_FILE is set"),
        (("AWS_CONTAINER_AUTHORIZATION_TOKEN", "fixed"), 6, FULL_URI),
        ((FULL_URI, "/container"), 2, FULL_URI),
        (
            ("AWS_EC2_METADATA_DISABLED", "True"),
            6,
            "AWS_EC2_METADATA_DISABLED",
        ),
    ] {
        setup.rejects(&[variable], code, text)?;
    }

    let no_file = [WEB_IDENTITY[0], ("AWS_WEB_IDENTITY_TOKEN_FILE", "absent")];
    setup.rejects(&no_file, 6, "cannot read the token file absent")
}
