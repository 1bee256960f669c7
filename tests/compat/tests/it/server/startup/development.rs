//! A development server that has inherited production's variables opens neither its data directory nor its cluster.

use std::fs;

use anyhow::{Result, ensure};
use harness::cluster::{LIMIT, Trio};
use harness::{Launch, Server, Shell, TOKEN, wait_for};

/// Returns a shell with the variables of a production server.
fn inherited(server: &Server) -> Shell {
    Shell::of(server)
        .token(TOKEN)
        .variable("HOLDFAST_DATA_DIR", &server.data_dir().display().to_string())
}

#[test]
fn the_data_directory_of_production_is_rejected_until_it_is_released() -> Result<()> {
    let mut server = Server::managed()?;
    let marker = server.data_dir().join("production");
    wait_for("the mark", LIMIT, || Ok(marker.exists().then_some(())))?;
    server.kill()?;

    let shell = inherited(&server);
    for line in ["serve --dev --port 0 --control-port 0", "config validate --dev"] {
        let (said, code) = shell.run(line)?;
        ensure!(code != 0, "{said}");
        ensure!(said.contains("is the data directory of production"), "{said}");
    }

    fs::rename(marker, server.data_dir().join("development"))?;
    shell.done("config validate --dev").map(drop)
}

#[test]
fn an_unmarked_data_directory_is_rejected_only_with_the_settings_of_production() -> Result<()> {
    let mut server = Server::dev()?;
    let marker = server.data_dir().join("development");
    wait_for("the mark", LIMIT, || Ok(marker.exists().then_some(())))?;
    server.kill()?;
    inherited(&server).done("config validate --dev")?;

    fs::remove_file(marker)?;
    let (said, code) = inherited(&server).run("serve --dev --port 0 --control-port 0")?;
    ensure!(code != 0, "{said}");
    ensure!(said.contains("may be the data directory of production"), "{said}");

    server.restart()
}

#[test]
fn a_development_node_does_not_join_the_cluster_of_production() -> Result<()> {
    let trio = Trio::form_from(&Launch::managed(), |_, launch| launch)?;
    let stray = trio.join_unready(Launch::dev())?;

    let reason = "may belong to production";
    wait_for(reason, LIMIT, || Ok(stray.logged(reason).then_some(())))?;
    let status = trio.nodes[0].get("/api/cluster/status")?.json()?;
    ensure!(status["peers"].as_array().map(Vec::len) == Some(2), "{status}");
    Ok(())
}
