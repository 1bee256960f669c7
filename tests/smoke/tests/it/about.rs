//! What the binary says about itself: its help, its version, its kind of build and its embedded pages.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context, Result, ensure};
use harness::{Launch, Scratch, Server, holdfast, repository, run_to_end};
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(60);

fn run(line: &str) -> Result<Output> {
    run_to_end(holdfast()?.args(line.split_whitespace()), LIMIT)
}

/// Returns the standard output of a command that must succeed.
fn printed(line: &str) -> Result<String> {
    let output = run(line)?;
    ensure!(output.status.success(), "{line}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

fn document(line: &str) -> Result<Value> {
    Ok(serde_json::from_str(&printed(&format!("{line} --json"))?)?)
}

/// Adds the arguments of every `holdfast docs` in the sources below a folder, up to the first placeholder.
fn collect_hints(folder: &Path, hints: &mut BTreeSet<String>) -> Result<()> {
    let is_argument =
        |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || " -#/".contains(letter);
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() && !path.ends_with("node_modules") {
            collect_hints(&path, hints)?;
        } else if path.extension().is_some_and(|kind| kind == "rs" || kind == "js") {
            let source = fs::read_to_string(&path)?;
            ensure!(
                !source.contains("see docs/"),
                "{}: no package contains docs/",
                path.display()
            );
            for rest in source.split("holdfast docs ").skip(1) {
                hints.insert(rest.chars().take_while(|letter| is_argument(*letter)).collect());
            }
        }
    }
    Ok(())
}

#[test]
fn every_page_and_section_that_a_hint_names_is_printed() -> Result<()> {
    let mut hints = BTreeSet::new();
    collect_hints(&repository().join("crates"), &mut hints)?;
    ensure!(
        hints.contains("rest") && hints.contains("runbooks redis"),
        "{hints:?}"
    );
    for hint in hints {
        printed(&format!("docs {hint}"))?;
    }
    Ok(())
}

#[test]
fn every_listed_page_and_every_runbook_is_printed() -> Result<()> {
    let list = printed("docs")?;
    ensure!(list.contains("runbooks"), "{list}");
    for line in list.lines() {
        let (name, title) = line.split_once(' ').context("no title")?;
        ensure!(
            printed(&format!("docs {name}"))?.starts_with(&format!("# {}\n", title.trim())),
            "{line}"
        );
    }
    for runbook in printed("docs runbooks.md")?.split("\n## ").skip(1) {
        let anchor = runbook
            .lines()
            .next()
            .context("no heading")?
            .to_lowercase()
            .replace(' ', "-");
        for separator in [' ', '#'] {
            let section = printed(&format!("docs runbooks{separator}{anchor}"))?;
            assert_eq!(section.trim_end(), format!("## {runbook}").trim_end());
        }
    }
    Ok(())
}

#[test]
fn every_page_of_the_manual_is_printed_by_its_path_and_no_other() -> Result<()> {
    let docs = repository().join("docs");
    let mut folders = vec![docs.clone()];
    let mut count = 0;
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() && path != docs.join("internals") {
                folders.push(path);
            } else if path.extension().is_some_and(|kind| kind == "md") {
                let name = path.strip_prefix(&docs)?.with_extension("");
                let page = printed(&format!("docs {}", name.display()))?;
                let source = fs::read_to_string(&path)?;
                let paragraphs = source.split_inclusive("\n\n");
                let expected: String = paragraphs.filter(|text| !text.starts_with("<!--")).collect();
                ensure!(page == expected, "{} differs", path.display());
                count += 1;
            }
        }
    }
    assert_eq!(printed("docs")?.lines().count(), count);
    Ok(())
}

#[test]
fn a_page_is_found_by_its_file_name_or_a_link() -> Result<()> {
    for (name, path) in [
        ("runbooks", "operations/runbooks"),
        ("redis", "operations/redis"),
        ("rest", "reference/rest"),
        ("shared-sqs", "migrate/shared-sqs"),
        ("workflows", "guides/workflows"),
        ("../guides/jobs.md", "guides/jobs"),
        ("docs/limits.md", "limits"),
    ] {
        let by_name = printed(&format!("docs {name}"))?;
        let by_path = printed(&format!("docs {path}"))?;
        ensure!(by_name == by_path, "{name} is not {path}");
    }
    Ok(())
}

#[test]
fn an_unknown_page_or_section_is_explained() -> Result<()> {
    for (line, code, words) in [
        ("docs nothing", 4, "redis, runbooks, secrets"),
        ("docs jobs", 4, "guides/jobs"),
        ("docs runbook", 4, "try:   holdfast docs runbooks\n"),
        (
            "docs runbooks disk",
            4,
            "try:   holdfast docs runbooks disk-full\n",
        ),
        ("docs runbooks#", 4, "there is no section"),
        ("docs runbooks#redis errors", 2, "two sections"),
    ] {
        let output = run(line)?;
        ensure!(
            output.status.code() == Some(code) && output.stdout.is_empty(),
            "{line}: {output:?}"
        );
        ensure!(
            String::from_utf8_lossy(&output.stderr).contains(words),
            "{line}: {output:?}"
        );
    }
    Ok(())
}

#[test]
fn printing_a_page_to_a_closed_pipe_succeeds() -> Result<()> {
    let (reader, writer) = io::pipe()?;
    drop(reader);
    let output = holdfast()?.args(["docs", "runbooks"]).stdout(writer).output()?;
    ensure!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    Ok(())
}

#[test]
fn the_version_has_the_feature_level_and_the_commit() -> Result<()> {
    let text = printed("version")?;
    let version = document("version")?;
    let name = concat!("holdfast ", env!("CARGO_PKG_VERSION"));
    assert_eq!(printed("--version")?.trim_end(), name);
    ensure!(
        text.starts_with(&format!("{name} (")) && text.lines().count() == 1,
        "{text}"
    );
    let level = version["feature_level"].as_u64().context("no feature level")?;
    ensure!(text.contains(&format!("), feature level {level}")), "{text}");

    let is_commit = |name: &str| {
        let mut git = Command::new("git");
        git.current_dir(repository())
            .args(["--git-dir", ".git", "cat-file", "commit", name]);
        git.output().is_ok_and(|output| output.status.success())
    };
    match version.get("commit").context("no commit")?.as_str() {
        Some(commit) => ensure!(
            is_commit(commit) && text.contains(&format!("commit {commit:.12}\n")),
            "{text}"
        ),
        None => ensure!(!is_commit("HEAD") && !text.contains("commit"), "{text}"),
    }
    Ok(())
}

#[test]
fn doctor_warns_of_another_feature_level_under_the_same_version() -> Result<()> {
    let ours = document("version")?["feature_level"]
        .as_u64()
        .context("no feature level")?;
    let scratch = Scratch::new("level")?;
    for (level, expected, words) in [
        (ours, "ok", "client and server are version"),
        (26, "warning", "at feature level 26, the client"),
    ] {
        let faults = scratch.path().join("faults.toml");
        fs::write(&faults, format!("feature_level = {level}\n"))?;
        let server = Server::start(Launch::dev().argument(format!("--faults={}", faults.display())))?;
        let report = document(&format!("doctor --endpoint {}", server.sqs_url()))?;
        let mut findings = report["findings"].as_array().into_iter().flatten();
        let finding = findings
            .find(|finding| finding["check"] == "version")
            .context("no check of the version")?;
        ensure!(
            finding["level"] == expected && finding["found"].to_string().contains(words),
            "{finding}"
        );
    }
    Ok(())
}

#[test]
fn bench_warns_of_an_unoptimized_build_and_its_json_stays_readable() -> Result<()> {
    let server = Server::dev()?;
    let folder = Path::new(holdfast()?.get_program()).with_file_name("");
    let is_optimized = folder.ends_with("release") || folder.ends_with("dist");
    let line = format!("bench send --messages 5 --endpoint {}", server.sqs_url());
    let text = run(&line)?;
    let json = run(&format!("{line} --json"))?;
    for output in [&text, &json] {
        let warns = String::from_utf8_lossy(&output.stderr).contains("`cargo build --release`");
        ensure!(output.status.success() && warns != is_optimized, "{output:?}");
    }
    ensure!(serde_json::from_slice::<Value>(&json.stdout)?["schema"] == "holdfast.bench/v1");
    let failed = run(&format!("{line} --json --queue missing"))?;
    ensure!(failed.status.code() == Some(4), "{failed:?}");
    ensure!(serde_json::from_slice::<Value>(&failed.stderr)?["error"]["code"] == "not_found");
    Ok(())
}

#[test]
fn the_help_has_groups_an_example_and_every_command_of_the_manual() -> Result<()> {
    let help = printed("--help")?;
    for words in [
        "SQS and SNS",
        "\nServer:\n  serve  ",
        "\nExamples:\n  holdfast serve --dev",
        "--version",
        "workflows",
        "webhooks",
    ] {
        ensure!(help.contains(words), "{words:?} is not in: {help}");
    }
    assert_eq!(printed("help")?, help);
    let groups = help.lines().take_while(|line| *line != "Options:");
    let listed: BTreeSet<_> = groups
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next())
        .collect();
    let manual = printed("manual")?;
    let sections = manual
        .lines()
        .filter_map(|line| line.strip_prefix(".SS \"holdfast ")?.split([' ', '"']).next());
    assert_eq!(listed, sections.collect::<BTreeSet<_>>());
    Ok(())
}

#[test]
fn account_is_an_alias_of_tenant() -> Result<()> {
    let server = Server::dev()?;
    let ask = |line: &str| printed(&format!("{line} --endpoint {}", server.control_url()));
    ask("account create acme --account 200000000001 --dry-run")?;
    ensure!(!ask("account list")?.contains("acme"));
    ask("account create acme --account 200000000001")?;
    ensure!(ask("tenant list")?.contains("acme"));
    ensure!(printed("completions bash")?.contains("holdfast,account)"));
    ensure!(String::from_utf8(run("accounts")?.stderr)?.contains("`holdfast tenant list`"));
    Ok(())
}
