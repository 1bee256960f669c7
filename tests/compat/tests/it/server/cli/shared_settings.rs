//! Settings that the command line shares with the server or with AWS SDKs: secrets, and the user's profile.

use std::fs;

use anyhow::{Result, ensure};
use harness::{Launch, Scratch, Server, Shell, TOKEN};

#[test]
fn a_token_is_read_from_the_file_or_variable_that_the_server_reads() -> Result<()> {
    let folder = Scratch::new("token")?;
    let path = |name: &str| folder.path().join(name).display().to_string();
    fs::write(path("token"), format!("\u{feff}{TOKEN} \r\n"))?;
    fs::write(path("empty"), "\n")?;
    let file = format!("file:{}", path("token"));
    let server = Server::start(Launch::with_keys().variable("HOLDFAST_ADMIN_TOKEN", &file))?;
    let shell = || Shell::of(&server).variable("OTHER", TOKEN);
    for source in [&file, "env:OTHER"] {
        shell().token(source).done("tenant list")?;
        shell().done(&["tenant", "list", "--token", source])?;
    }
    let with_file = shell().token(&file);
    with_file.done(&[
        "backup",
        "create",
        "--unencrypted",
        &server.control_url(),
        "--to",
        &path("backups"),
    ])?;
    // Only an accepted token gets this far.
    with_file.fails(
        &["cluster", "token", &server.control_url()],
        4,
        "there is no cluster",
    )?;

    let missing = shell().token(&format!("file:{}", path("missing")));
    missing.fails("tenant list", 2, &path("missing"))?;
    shell()
        .token(&format!("file:{}", path("empty")))
        .fails("tenant list", 2, "is empty")?;
    shell()
        .token("env:NOT_SET")
        .fails("tenant list", 2, "NOT_SET is not set")?;
    // Somebody with a key need not be able to read the token.
    let with_key = missing.key(&harness::Signer::configured());
    for command in ["queue create orders", "queue list", "queue show orders"] {
        with_key.done(command)?;
    }
    Ok(())
}

#[test]
fn weak_secrets_are_named_at_startup_and_by_validate_but_never_shown() -> Result<()> {
    let weak = [
        ("HOLDFAST_ADMIN_TOKEN", "admin.token", "tiny-token"),
        ("HOLDFAST_SEAL_KEY", "auth.seal_key", "zqzqzqzqzqzqzqzqzqzq"),
        ("HOLDFAST_API_KEY", "auth.api_key", "tiny-key"),
    ];
    let folder = Scratch::new("validate")?;
    let validate = [
        "config",
        "validate",
        "--config",
        "none",
        "--data-dir",
        &folder.path().to_string_lossy(),
    ];
    let mut launch = Launch::managed();
    let mut shell = Shell::at("");
    let mut strong = Shell::at("");
    for (variable, _, secret) in weak {
        launch = launch.variable(variable, secret);
        shell = shell.variable(variable, secret);
        strong = strong.variable(variable, TOKEN);
    }
    let log = String::from_utf8(Server::start(launch)?.log())?;
    for said in [log, shell.done(&validate)?] {
        for (_, option, secret) in weak {
            ensure!(
                said.contains(&format!("{option} is weak")) && !said.contains(secret),
                "{said}"
            );
        }
    }
    let said = strong.done(&validate)?;
    ensure!(!said.contains("is weak"), "{said}");
    Ok(())
}

#[test]
fn env_warns_of_the_profile_that_it_overrides_and_can_leave_it_alone() -> Result<()> {
    let server = Server::dev()?;
    let home = Scratch::new("home")?;
    let config = home.path().join("config");
    let mut shell = Shell::of(&server)
        .variable("HOME", &home.path().to_string_lossy())
        .variable("AWS_CONFIG_FILE", &config.to_string_lossy());
    for name in [
        "AWS_ACCESS_KEY_ID",
        "AWS_ROLE_ARN",
        "AWS_REGION",
        "AWS_DEFAULT_REGION",
        "AWS_PROFILE",
        "AWS_SHARED_CREDENTIALS_FILE",
    ] {
        shell = shell.variable(name, "");
    }
    let warning = |shell: &Shell| -> Result<String> {
        let output = shell.command("env --shell bash")?.output()?;
        ensure!(output.status.success() && output.stdout.starts_with(b"export "));
        Ok(String::from_utf8(output.stderr)?)
    };
    ensure!(warning(&shell)?.is_empty());
    fs::write(
        &config,
        "[default]\nregion = eu-west-1\naws_access_key_id = AKIDMINE\n[profile sso]\nsso_session = corp\n",
    )?;
    let with_key = shell
        .clone()
        .variable("AWS_ACCESS_KEY_ID", "AKID")
        .variable("AWS_SECRET_ACCESS_KEY", "s");
    for (shell, overridden) in [
        (&shell, "the credentials and the region of"),
        (
            &shell.clone().variable("AWS_PROFILE", "sso"),
            "the credentials of",
        ),
        (&with_key, "override the region of"),
    ] {
        let said = warning(shell)?;
        ensure!(
            said.contains(overridden) && said.contains("--endpoints-only"),
            "{said}"
        );
    }
    ensure!(warning(&with_key.variable("AWS_REGION", "eu-west-1"))?.is_empty());
    let said = shell.done("env --shell dotenv --endpoints-only")?;
    let url = server.sqs_url();
    ensure!(
        said == format!("AWS_ENDPOINT_URL_SQS={url}\nAWS_ENDPOINT_URL_SNS={url}\n"),
        "{said}"
    );
    Ok(())
}
