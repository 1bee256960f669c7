//! The command line in a pseudo-terminal: tables that fit, `top` and its keys, and progress.

use std::fs::{self, File};
use std::io::Write;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Process, Scratch, Server, Shell, installed, wait_for, wait_for_end};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

const CLEAR: &str = "\x1b[H\x1b[J";
const ERASE_LINE: &str = "\x1b[2K";

/// A shell script on a terminal of 80 columns and 24 lines, in which `$H` is the binary.
struct Terminal {
    script: Process,
    scratch: Scratch,
}

impl Terminal {
    fn open(shell: &Shell, lines: &str) -> Result<Self> {
        let holdfast = shell.command("")?;
        let scratch = Scratch::new("terminal")?;
        let mut script = Command::new(installed("HOLDFAST_TEST_SCRIPT")?);
        script.args(["-qefc", &format!("stty cols 80 rows 24; {lines}"), "/dev/null"]);
        for (name, value) in holdfast.get_envs() {
            match value {
                Some(value) => script.env(name, value),
                None => script.env_remove(name),
            };
        }
        script
            .envs([("SHELL", "/bin/sh"), ("TERM", "xterm")])
            .env("H", holdfast.get_program())
            .env_remove("COLUMNS")
            .env_remove("LINES")
            .current_dir(scratch.path())
            .stdin(Stdio::piped())
            .stdout(File::create(scratch.path().join("screen"))?);
        let script = Process::start(&mut script)?;
        Ok(Self { script, scratch })
    }

    fn read(&self, file: &str) -> Result<String> {
        let bytes = fs::read(self.scratch.path().join(file))?;
        Ok(String::from_utf8_lossy(&bytes).replace("\r\n", "\n"))
    }

    fn wait_until_it_shows(&self, text: &str) -> Result<()> {
        wait_for(text, LIMIT, || {
            Ok(self.read("screen")?.contains(text).then_some(()))
        })
        .with_context(|| self.read("screen").unwrap_or_default())
    }

    fn press(&mut self, keys: &str) -> Result<()> {
        let keyboard = self.script.stdin.as_mut().context("no keyboard")?;
        Ok(keyboard.write_all(keys.as_bytes())?)
    }

    /// Waits for the script to succeed, and returns all that it has shown.
    fn end(&mut self) -> Result<String> {
        let status = wait_for_end(&mut self.script, 2 * LIMIT);
        let shown = self.read("screen")?;
        ensure!(status.is_ok_and(|status| status.success()), "{shown}");
        Ok(shown)
    }
}

fn shown(shell: &Shell, lines: &str) -> Result<String> {
    Terminal::open(shell, lines)?.end()
}

fn fits(text: &str, columns: usize) -> bool {
    text.lines().all(|line| line.chars().count() <= columns)
}

/// Fills a queue with messages of 100 KiB.
fn fill(server: &Server, queue: &str, messages: usize) -> Result<()> {
    let mut sqs = server.sqs();
    for _ in 0..messages {
        let input = json!({ "QueueUrl": queue, "MessageBody": "x".repeat(100 << 10) });
        sqs.call("SendMessage", input)?;
    }
    Ok(())
}

#[test]
fn tables_fit_a_terminal_and_stay_whole_in_a_pipe() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create orders --dlq orders-that-have-failed --max-receives=5")?;
    fill(&server, "orders", 12)?;
    let status = shown(&shell, "$H status && $H top --count 1")?;
    ensure!(fits(&status, 80) && !status.contains(CLEAR), "{status}");
    ensure!(
        status.contains("1.1 MiB") && !status.contains("ACCOUNT"),
        "{status}"
    );
    let wide = shown(&shell, "COLUMNS=200 $H status")?;
    ensure!(wide.contains("TYPE") && wide.contains("DLQ"), "{wide}");
    let piped = shown(&shell, "$H top --count 1 | cat")?;
    for text in ["ACCOUNT", "RECEIVED/s", "DELAYED"] {
        ensure!(piped.contains(text), "{text}: {piped}");
    }
    ensure!(!piped.contains("iB"), "{piped}");

    let long = "q".repeat(80);
    shell.done(&["queue", "create", &long])?;
    shell.done("tenant create acme --account 200000000001")?;
    shell.done("key create --tenant acme")?;
    shell.done("queue create theirs --tenant acme")?;
    shell.done(&["jobs", "submit", &format!("orders/{long}"), "--payload", "{}"])?;
    for verb in [
        "status",
        "queue list",
        "queue show orders",
        "peek orders --reveal",
        "tenant list",
        "key list --tenant acme",
        "jobs list orders",
        "audit",
    ] {
        let table = shown(&shell, &format!("$H {verb}"))?;
        ensure!(fits(&table, 80) && table.lines().count() > 1, "{verb}:\n{table}");
    }
    let status = shown(&shell, "$H status")?;
    ensure!(status.contains("200000000001"), "{status}");
    ensure!(status.matches('q').count() >= long.len(), "{status}");
    Ok(())
}

#[test]
fn top_quits_on_q_and_restores_the_terminal_however_it_ends() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    for number in 0..30 {
        server.sqs().create_queue(&format!("q{number}"), json!({}))?;
    }
    let script = r#"trap : INT; stty -g > before
        sh -c 'echo $$ > pid; exec $H top --every 1h --queues 30'; echo "code $?"; stty -g > after"#;
    for (keys, code) in [("xq", 0), ("\x03", 130), ("", 143)] {
        let mut terminal = Terminal::open(&shell, script)?;
        terminal.wait_until_it_shows("VISIBLE")?;
        terminal.press(keys)?;
        if keys.is_empty() {
            let pid = Pid::from_raw(terminal.read("pid")?.trim().parse()?);
            kill_process(pid.context("no pid")?, Signal::TERM)?;
        }
        let screen = terminal.end()?;
        ensure!(screen.contains(&format!("code {code}")), "{screen}");
        ensure!(
            screen.starts_with(CLEAR) && screen.lines().count() <= 24,
            "{screen}"
        );
        ensure!(terminal.read("before")? == terminal.read("after")?, "{keys:?}");
    }

    let script =
        "set -m; stty -g > before; $H top --every 1h; stty -g > suspended; echo back; fg; stty -g > after";
    let mut terminal = Terminal::open(&shell, script)?;
    terminal.wait_until_it_shows("VISIBLE")?;
    terminal.press("\x1a")?;
    terminal.wait_until_it_shows("back")?;
    terminal.press("q")?;
    terminal.end()?;
    for when in ["suspended", "after"] {
        ensure!(terminal.read("before")? == terminal.read(when)?, "{when}");
    }
    Ok(())
}

#[test]
fn long_verbs_show_one_kind_of_bar_and_erase_it() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create a")?;
    shell.done("queue create b")?;
    fill(&server, "a", 12)?;
    let scratch = Scratch::new("progress")?;
    let folder = scratch.path().display();
    for (verb, doing) in [
        ("export a --to a.jsonl", "exporting ["),
        ("import a.jsonl b", "importing ["),
        ("move a b", "moving ["),
        ("backup create --unencrypted --to backups", "backing up"),
        ("verify backups", "verifying ["),
        ("restore backups --data-dir restored", "restoring ["),
        ("verify restored --deep", "verifying ["),
        ("repair restored", "examining ["),
    ] {
        let screen = shown(&shell, &format!("cd {folder} && $H {verb}"))?;
        let (bars, result) = screen.rsplit_once(ERASE_LINE).with_context(|| screen.clone())?;
        ensure!(bars.contains(doing) && bars.contains("/s"), "{verb}: {screen:?}");
        ensure!(
            fits(&bars.replace(ERASE_LINE, "").replace('\r', "\n"), 80),
            "{verb}: {screen:?}"
        );
        ensure!(
            result.ends_with('\n') && !result.contains(doing),
            "{verb}: {screen:?}"
        );
    }
    let logged = shown(
        &shell,
        &format!("cd {folder} && $H export b --to b.jsonl 2>&1 | cat"),
    )?;
    ensure!(
        logged.contains("exporting  ") && logged.contains(" % of 24)"),
        "{logged}"
    );
    ensure!(!logged.contains(['\x1b', '\r']), "{logged:?}");
    let silent = shown(&shell, &format!("cd {folder} && $H verify backups --json"))?;
    ensure!(silent.starts_with('{'), "{silent:?}");
    Ok(())
}

#[test]
fn a_redrive_can_be_waited_for() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("queue create work --dlq dead --max-receives=5")?;
    let start = "redrive start dead --to work --yes --wait";
    fill(&server, "dead", 3)?;
    ensure!(shell.json(start)?["moved"] == 3 && server.sqs().counters("work")? == [3, 0, 0]);
    ensure!(shell.done(start)?.contains("moved 0 messages out of dead"));

    // A message in flight keeps the redrive running.
    fill(&server, "dead", 1)?;
    server.sqs().receive("dead", 3_600)?;
    fill(&server, "dead", 3)?;
    let mut terminal = Terminal::open(&shell, &format!("$H {start}; echo code $?"))?;
    terminal.wait_until_it_shows("3 (75 % of 4)")?;
    terminal.wait_until_it_shows(" left")?;
    shell.done("redrive cancel dead")?;
    let screen = terminal.end()?;
    ensure!(
        screen.contains("cancelled after 3 messages") && screen.contains("code 3"),
        "{screen}"
    );
    Ok(())
}
