//! The manual page that the packages install.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::{holdfast, run_to_end, skip};

use super::first_minute::{Home, LIMIT, succeed};

#[test]
fn the_manual_has_every_verb_with_its_options_and_examples() -> Result<()> {
    let page = succeed(holdfast()?.arg("manual"))?.replace("\\-", "-");
    let section = |verb: &str| {
        let mut sections = page.split("\n.SS ");
        let found = sections.find(|section| section.starts_with(&format!("\"holdfast {verb}\"\n")));
        found.with_context(|| format!("no section on {verb}"))
    };
    let help = succeed(holdfast()?.arg("--help"))?;
    let verbs = help.lines().take_while(|line| *line != "Options:");
    let verbs: Vec<_> = verbs
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next())
        .collect();
    ensure!(verbs.contains(&"serve"), "{help}");
    for verb in verbs.into_iter().filter(|verb| !["help", ""].contains(verb)) {
        section(verb)?;
    }
    ensure!(section("serve")?.contains("HOLDFAST_DATA_DIR"));
    ensure!(section("queue create")?.contains("Message retention period, 60s to 14d"));
    let send = section("send")?;
    ensure!(
        send.contains("\n  holdfast send orders") && send.contains("Exit codes"),
        "{send}"
    );
    // An option of many verbs is in each synopsis, and is explained once.
    ensure!(send.contains("--context") && page.matches("Saved connection to use").count() == 1);
    ensure!(section("cluster status")?.contains("Context whose token is used"));
    Ok(())
}

#[test]
fn man_shows_the_manual_without_warnings() -> Result<()> {
    let home = Home::new()?;
    if !succeed(home.command("man").arg("--help")).is_ok_and(|help| help.contains("--warnings")) {
        return skip("needs man-db");
    }
    fs::write(
        home.path().join("holdfast.1"),
        succeed(holdfast()?.arg("manual"))?,
    )?;
    let mut man = home.command("man");
    man.args(["--warnings", "--local-file", "holdfast.1"]);
    let output = run_to_end(man.envs([("LC_ALL", "C.UTF-8"), ("MANWIDTH", "80")]), LIMIT)?;
    let warnings = String::from_utf8(output.stderr)?;
    ensure!(output.status.success() && warnings.is_empty(), "{warnings}");
    ensure!(String::from_utf8(output.stdout)?.contains("holdfast serve --dev &"));
    Ok(())
}
