//! A user makes a mistake, and types what the command line suggests. That all printed commands parse is tested in `app`.

use anyhow::{Context, Result, ensure};
use harness::{Scratch, Server, Shell};

/// Runs commands that are separated by semicolons and must succeed, and returns what they printed.
pub(super) fn done(shell: &Shell, lines: &str) -> Result<String> {
    lines.split(';').map(|line| shell.done(line)).collect()
}

/// Runs a command that must fail with this exit code, and returns its hint or tip.
pub(super) fn hint_of(shell: &Shell, line: &str, expected: i32) -> Result<String> {
    let text = shell.exits(line, expected)?;
    let hint = text
        .lines()
        .find_map(|line| line.strip_prefix("  try:").or(line.strip_prefix("  tip:")));
    Ok(hint.with_context(|| format!("{line}: {text}"))?.trim().to_owned())
}

/// Runs every command of a hint, and returns what they printed.
pub(super) fn follow(shell: &Shell, hint: &str) -> Result<String> {
    ensure!(hint.contains("holdfast "), "no command in: {hint}");
    let commands = hint.split("holdfast ").skip(1);
    let commands = commands.filter_map(|rest| rest.split(['`', ';', ',', '\n']).next());
    commands.map(|line| done(shell, line)).collect()
}

#[test]
fn a_command_succeeds_once_its_hint_was_followed() -> Result<()> {
    let server = Server::dev()?;
    let scratch = Scratch::new("hints")?;
    let database = scratch.path().join("app.db");
    std::fs::write(&database, "")?;
    let shell = Shell::of(&server).variable(
        "HOLDFAST_OUTBOX_DATABASE",
        &format!("sqlite:{}", database.display()),
    );
    done(&shell, "queue create kept; queue set kept --protect")?;
    for (line, code) in [
        ("queue show invoices", 4),
        ("queue delete kept --yes", 6),
        ("outbox status", 4),
    ] {
        follow(&shell, &hint_of(&shell, line, code)?)?;
        done(&shell, line)?;
    }
    Ok(())
}

#[test]
fn a_hint_leads_to_what_the_user_was_looking_for() -> Result<()> {
    let server = Server::dev()?;
    let scratch = Scratch::new("hints")?;
    let home = scratch.path().to_string_lossy();
    let shell = Shell::of(&server).variable("XDG_CONFIG_HOME", &home);
    let backups = format!("{home}/backups");
    let url = server.sqs_url();
    done(
        &shell,
        "queue create orders --visibility 90s; send orders hello; topic create events",
    )?;
    done(
        &shell,
        &format!("context add local --endpoint {url}; backup create --unencrypted --to {backups}"),
    )?;
    for (line, code, expected) in [
        ("queue create orders --visibility 1s", 5, "1m30s"),
        ("queue set orders", 2, "--visibility"),
        ("ack orders nonsense", 2, "hello"),
        ("topic create events --attribute DisplayName=x", 5, "events"),
        ("context use elsewhere", 4, "local"),
        ("get queues", 2, "orders"),
        ("sns list-topics", 2, "events"),
        (
            &format!("restore {backups} --backup 1 --data-dir {home}/new"),
            4,
            "BODIES",
        ),
    ] {
        let shown = follow(&shell, &hint_of(&shell, line, code)?.replace("DIR", &backups))?;
        ensure!(shown.contains(expected), "{line}: {shown}");
    }
    Ok(())
}

#[test]
fn a_hint_names_what_the_user_meant() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    done(
        &shell,
        "queue create q --dlq dead --max-receives 3; topic create events",
    )?;

    for (line, code, expected) in [
        ("send events hi", 4, "holdfast topic publish events"),
        ("topic publish q hi", 4, "holdfast send q"),
        ("redrive start q --yes", 2, "holdfast redrive start dead"),
        (
            "jobs submit q --kind k --payload @p.json",
            2,
            "--payload - < p.json",
        ),
        (
            "jobs submit q --kind k --max-attempts 0",
            2,
            "holdfast docs guides/jobs",
        ),
        ("schedule set q/s --kind k --cron 5", 2, "holdfast docs schedules"),
        (
            "schedule set q/s --kind k --cron @daily --timezone Berlin",
            2,
            "holdfast docs schedules",
        ),
    ] {
        let hint = hint_of(&shell, line, code)?;
        ensure!(hint.contains(expected), "{line}: {hint}");
    }
    Ok(())
}

#[test]
fn health_and_cluster_status_find_the_server_like_other_commands() -> Result<()> {
    let server = Server::dev()?;
    let url = server.sqs_url();
    let shell = Shell::of(&server);
    shell.done(&format!("health --endpoint {url}"))?;

    // Only the control port reports that the server is not in a cluster.
    shell.fails("cluster status", 4, "there is no cluster")?;
    shell.fails(&format!("cluster status {url}"), 4, "there is no cluster")?;
    shell.fails(
        &format!("cluster status --endpoint {url}"),
        4,
        "there is no cluster",
    )
}

#[test]
fn the_examples_of_the_help_run_in_their_order() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let (bare, code) = shell.run("")?;
    ensure!(
        code == 2
            && bare.contains("Queues and messages:")
            && bare.contains("Start with `holdfast serve --dev`"),
        "{bare}"
    );
    let help = done(&shell, "queue --help")? + &bare;
    let examples = help
        .lines()
        .filter(|line| line.starts_with("  holdfast ") && !line.contains("serve --dev"));
    let printed: String = examples.map(|line| follow(&shell, line)).collect::<Result<_>>()?;
    ensure!(
        printed.contains("orders-dlq") && printed.contains("hello"),
        "{printed}"
    );
    Ok(())
}

#[test]
fn queue_show_has_the_addresses_the_policy_and_exact_settings() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    let url = done(&shell, "queue create p --fifo")?;
    ensure!(
        url.ends_with("/p.fifo\n")
            && done(&shell, "queue create p.fifo --fifo")?
                == format!("{url}note: queue p.fifo already exists\n"),
        "{url}"
    );
    done(
        &shell,
        "queue set p.fifo --protect --visibility 90 --wait 20 --retention 345000 --dlq d.fifo --max-receives 3",
    )?;
    let shown = done(&shell, "queue show p.fifo")?;
    let squeezed = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    for expected in [
        url.trim(),
        "arn:aws:sqs:us-east-1:000000000000:p.fifo",
        "Type FIFO",
        "Visibility timeout 1m30s",
        "Retention period 3d23h50m",
        "Long-poll wait time 20s",
        "Content-based deduplication disabled",
        "FIFO throughput limit per queue",
        "d.fifo, after 3 receives",
        r#""Sid": "HoldfastProtect""#,
    ] {
        ensure!(squeezed.contains(expected), "{expected}: {shown}");
    }
    Ok(())
}
