//! fauxqs, the quickest of the emulators of SQS: it keeps everything in memory and forgets it at its end.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use xtask::install::{apt_install, once};
use xtask::tools::{capture, target_dir, works};

use super::http_peer::HttpPeer;
use crate::load::{Load, Scenario};

const PACKAGE: &str = "fauxqs@1.9.2";
/// Its own program listens on every address of the machine.
const PROGRAM: &str = "import { buildApp } from 'fauxqs';\n\
    const app = buildApp({ logger: false });\n\
    console.log(await app.listen({ port: 0, host: '127.0.0.1' }));\n";
/// Long enough for the compiler of node to have seen every path that is measured.
const WARM_UP: [Scenario; 3] = [
    Scenario::Batch { seconds: 2 },
    Scenario::Drain { depth: 10_000 },
    Scenario::Fifo { seconds: 2 },
];

/// Installs fauxqs if need be, starts one on a free port and warms it up.
pub(crate) fn start(load: &Load) -> Result<HttpPeer> {
    let fauxqs = HttpPeer::start(Command::new("node").arg("fauxqs.mjs").current_dir(install()?))?;
    for scenario in WARM_UP {
        fauxqs.run(load, scenario)?;
    }
    Ok(fauxqs)
}

fn install() -> Result<PathBuf> {
    let folder = target_dir().join("peers/fauxqs");
    once(&folder, &format!("{PACKAGE}\n{PROGRAM}"), || {
        eprintln!("    npm install {PACKAGE}");
        if !works(Command::new("npm").arg("--version")) {
            apt_install(&["nodejs", "npm"])?;
        }
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("package.json"), "{ \"private\": true }\n")?;
        fs::write(folder.join("fauxqs.mjs"), PROGRAM)?;
        let mut npm = Command::new("npm");
        npm.args([
            "install",
            "--no-audit",
            "--no-fund",
            "--loglevel",
            "error",
            PACKAGE,
        ]);
        capture(npm.current_dir(&folder)).map(|_| ())
    })?;
    Ok(folder.canonicalize()?)
}
