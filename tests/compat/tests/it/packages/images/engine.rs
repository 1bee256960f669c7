//! The engine that the other tests use leaves nothing on the machine.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use harness::Podman;

#[test]
fn processes_files_and_the_network_end_with_the_engine() -> Result<()> {
    let network = || fs::read_link("/proc/thread-self/ns/net");
    let before = network()?;
    let Some(podman) = Podman::start(&[])? else {
        return Ok(());
    };
    let own = network()?;
    let file = format!("/etc/holdfast-test-{}", std::process::id());
    podman.shell(&format!("touch {file}; setsid sleep 600 > /dev/null 2>&1 &"))?;
    ensure!(own != before && !Path::new(&file).exists());
    drop(podman);

    ensure!(network()? == before);
    for process in fs::read_dir("/proc")? {
        let path = process?.path();
        let is_inside = fs::read_link(path.join("ns/net")).is_ok_and(|found| found == own);
        ensure!(!is_inside, "{path:?} is still running");
    }
    Ok(())
}
