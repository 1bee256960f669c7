//! While any node is set to encrypt, nothing is stored unencrypted without a finding.

use anyhow::{Context, Result, ensure};
use harness::cluster::Trio;
use harness::{ACCOUNT, Launch, Server, Shell, eventually, list};

use super::faulty::{FaultyCluster, address_of};
use crate::fixtures::stored_text;
use crate::fixtures::undelivered::{drop_message, recover};

const ENCRYPTION: &str = "HOLDFAST_ENCRYPTION";
const FINDING: &str = "encryption_lapsed";

fn sealed() -> Launch {
    Launch::dev()
        .variable(ENCRYPTION, "seal")
        .variable("HOLDFAST_SEAL_KEY", "a seal key of the tests that is long enough")
}

/// Checks that every node warns about the last node, and that `seal status` does too.
fn check_lapse(nodes: &[Server]) -> Result<()> {
    let address = address_of(&nodes[2])?;
    for node in nodes {
        eventually(|| {
            let finding = node.admin().wait_for_finding(FINDING)?;
            ensure!(
                finding["level"] == "warning" && finding["subject"]["node"] == address.as_str(),
                "{finding}"
            );
            Ok(())
        })?;
    }

    let shell = Shell::of(&nodes[0]).without_path();
    let (report, _) = shell.run("doctor")?;
    ensure!(report.contains("encryption-lapsed"), "{report}");
    let status = eventually(|| shell.done("seal status"))?;
    ensure!(status.contains("store.encryption is not seal"), "{status}");
    Ok(())
}

fn wait_for_no_lapse(node: &Server) -> Result<()> {
    eventually(|| {
        let report = node.admin().get("/findings")?;
        ensure!(
            list(&report["findings"])
                .iter()
                .all(|finding| finding["code"] != FINDING),
            "{report}"
        );
        Ok(())
    })
}

#[test]
fn a_node_without_the_setting_is_a_finding_until_it_has_it() -> Result<()> {
    let mut cluster = FaultyCluster::form_from(&sealed(), [""; 3])?;
    let trio = &mut cluster.trio;
    wait_for_no_lapse(&trio.nodes[0])?;

    trio.nodes[2].stop()?;
    trio.nodes[2].set_variable(ENCRYPTION, "off");
    trio.nodes[2].restart()?;
    check_lapse(&trio.nodes).with_context(|| trio.logs())?;

    trio.nodes[2].stop()?;
    trio.nodes[2].set_variable(ENCRYPTION, "seal");
    trio.nodes[2].restart()?;
    wait_for_no_lapse(&trio.nodes[0])
}

#[test]
fn a_lapse_stays_reported_while_the_only_node_with_the_setting_is_down() -> Result<()> {
    let mut cluster = FaultyCluster::form_from(&sealed().variable(ENCRYPTION, "off"), [""; 3])?;
    let nodes = &mut cluster.trio.nodes;
    nodes[2].stop()?;
    nodes[2].set_variable(ENCRYPTION, "seal");
    nodes[2].restart()?;
    nodes[0].admin().wait_for_finding(FINDING)?;

    nodes[2].kill()?;
    nodes[0].admin().wait_for_finding("node_down")?;
    nodes[0].admin().wait_for_finding(FINDING).map(drop)
}

#[test]
fn a_dropped_message_stays_encrypted_and_is_recovered_after_a_failover() -> Result<()> {
    const BODY: &str = "an-undelivered-secret";
    let mut trio = Trio::form_from(&sealed(), |_, launch| launch)?;
    let leader = trio.leader()?;
    drop_message(&trio.nodes[leader], ACCOUNT, "mail", BODY)?;

    trio.nodes[leader].kill()?;
    recover(&trio.nodes[(leader + 1) % 3], ACCOUNT, &[BODY]).with_context(|| trio.logs())?;

    for node in &trio.nodes {
        assert_eq!(stored_text::count(&node.data_dir(), BODY)?, 0);
    }
    Ok(())
}
