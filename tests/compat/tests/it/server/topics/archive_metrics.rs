//! The metrics of topic archives.

use anyhow::{Result, ensure};
use harness::{Server, Shell};

#[test]
fn metrics_show_the_size_and_age_of_an_archive_while_it_exists() -> Result<()> {
    let server = Server::dev()?;
    let shell = Shell::of(&server);
    shell.done("topic create t --archive 7d")?;
    shell.done("topic publish t m")?;
    let bytes = shell.json("topic show t")?["archive"]["bytes"].to_string();

    let page = server.get("/metrics")?.text();
    for (metric, value) in [
        ("messages", "1\n"),
        ("bytes", bytes.as_str()),
        ("oldest_message_age_seconds", ""),
        ("retention_seconds", "604800\n"),
        ("evicted_total", "0\n"),
    ] {
        let line = format!(r#"holdfast_archive_{metric}{{tenant="000000000000",topic="t"}} {value}"#);
        ensure!(page.contains(&line), "{line} is not in {page}");
    }

    shell.done("topic set t --archive off --yes")?;
    let page = server.get("/metrics")?.text();
    ensure!(
        !page.contains("holdfast_archive_messages{"),
        "the series is still in {page}"
    );
    Ok(())
}
