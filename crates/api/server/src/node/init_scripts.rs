//! Runs LocalStack's init scripts once the server is ready, and prints the preset's ready line, which tools wait for.
//!
//! Scripts run one after the other on a dedicated thread. A failing script is logged, and the next script still runs.

mod environment;
mod script;

use std::io::{self, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use api_core::Takeover;
use config::{CompatOptions, Options, OtherServicesUrl, Preset};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::{error, info, warn};

use super::endpoints::Endpoints;

/// The stages, in order. The scripts of a stage are in a directory named after the stage, such as `ready.d`.
const STAGES: [&str; 4] = ["BOOT", "START", "READY", "SHUTDOWN"];
const READY: usize = 2;
const SHUTDOWN: usize = 3;
/// Maximum time by which shutdown scripts may delay the shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay between attempts to connect to the other services.
const CONNECT_PAUSE: Duration = Duration::from_millis(100);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval of the warning that the scripts are still waiting for the other services.
const WAIT_WARNING_INTERVAL: Duration = Duration::from_secs(15);

/// The init scripts and their progress. Clones share the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct InitScripts(Arc<ScriptsInner>);

#[derive(Debug, Default)]
struct ScriptsInner {
    preset: Option<Preset>,
    found_at: Option<Instant>,
    /// The URL of the data port, as it is bound.
    url: String,
    region: String,
    scripts: Vec<(usize, PathBuf)>,
    legacy_dir: PathBuf,
    other_services: Option<OtherServicesUrl>,
    takeover: Takeover,
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The state of each script, as LocalStack names it.
    states: Vec<&'static str>,
    completed: [bool; STAGES.len()],
    /// The process group of the running script.
    running: Option<Pid>,
    /// Index of the earliest stage whose scripts may still start. A shutdown raises the index to skip the startup
    /// stages.
    first_stage: usize,
    has_other_services: bool,
}

impl InitScripts {
    pub(crate) fn find(options: &Options, endpoints: &Endpoints) -> Self {
        let scripts = scripts(&options.compat);
        Self(Arc::new(ScriptsInner {
            preset: options.compat.preset,
            found_at: Some(Instant::now()),
            url: endpoints.sqs.clone(),
            region: options.server.region.to_string(),
            legacy_dir: options.compat.legacy_init_dir.clone(),
            other_services: options.other_services_url.clone(),
            takeover: Takeover::default(),
            progress: Mutex::new(Progress {
                states: vec!["UNKNOWN"; scripts.len()],
                ..Progress::default()
            }),
            scripts,
        }))
    }

    /// Returns the body of `/_localstack/init`, or of one stage's page. Returns `None` for an unknown stage.
    pub(crate) fn document(&self, stage: Option<&str>) -> Option<Value> {
        let wanted = match stage {
            Some(name) => Some(STAGES.iter().position(|known| known.eq_ignore_ascii_case(name))?),
            None => None,
        };

        let progress = self.0.progress.lock();
        let scripts: Vec<Value> = (self.0.scripts.iter().zip(&progress.states))
            .filter(|((stage, _), _)| wanted.is_none_or(|wanted| wanted == *stage))
            .map(|((stage, path), state)| {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                json!({ "stage": STAGES[*stage], "name": name, "state": state })
            })
            .collect();

        let completed = match wanted {
            Some(stage) => json!(progress.completed[stage]),
            None => STAGES.into_iter().zip(progress.completed).collect(),
        };
        Some(json!({ "completed": completed, "scripts": scripts }))
    }

    /// Returns the `Takeover` tracker, which lets startup scripts apply their settings to existing queues and topics.
    pub(crate) fn takeover(&self) -> Takeover {
        self.0.takeover.clone()
    }

    /// Returns whether the startup scripts have finished.
    pub(crate) fn have_run(&self) -> bool {
        self.0.progress.lock().completed[READY]
    }

    /// Returns whether the target of `server.other_services_url` has accepted a connection.
    pub(crate) fn has_other_services(&self) -> bool {
        self.0.progress.lock().has_other_services
    }

    /// Runs the startup scripts in the background, and then prints the preset's ready line.
    pub(crate) fn start(&self) {
        match self.0.preset {
            Some(Preset::LocalStack) => self.spawn(|shared| {
                if shared.wait_for_other_services() && (0..SHUTDOWN).all(|stage| shared.run_stage(stage)) {
                    print("Ready.");
                }
            }),
            Some(Preset::ElasticMq) => {
                let address = self.0.url.rsplit('/').next().unwrap_or_default();
                let millis = self.0.found_at.map_or(0, |at| at.elapsed().as_millis());
                let version = env!("CARGO_PKG_VERSION");
                print(&format!(
                    "Started SQS rest server, bind address {address}\n\
                     === ElasticMQ server (holdfast {version}) started in {millis} ms ==="
                ));
            }
            Some(Preset::TinyMq | Preset::SharedSqs) | None => {}
        }
    }

    /// Kills any startup script that is still running, and runs the shutdown scripts.
    pub(crate) async fn stop(&self) {
        self.0.skip_to(SHUTDOWN);
        if !self.0.scripts.iter().any(|(stage, _)| *stage == SHUTDOWN) {
            return;
        }

        let (running, ended) = oneshot::channel::<()>();
        self.spawn(move |shared| {
            shared.run_stage(SHUTDOWN);
            drop(running);
        });

        if timeout(SHUTDOWN_TIMEOUT, ended).await.is_err() {
            warn!(timeout = ?SHUTDOWN_TIMEOUT, "the scripts of shutdown.d took too long and were ended");
            self.0.skip_to(STAGES.len());
        }
    }

    fn spawn(&self, work: impl FnOnce(&ScriptsInner) + Send + 'static) {
        let shared = self.0.clone();
        let thread = thread::Builder::new().name("init-scripts".to_owned());
        if let Err(error) = thread.spawn(move || work(&shared)) {
            error!(%error, "cannot run the init scripts");
        }
    }
}

impl ScriptsInner {
    fn skip_to(&self, stage: usize) {
        let mut progress = self.progress.lock();
        progress.first_stage = stage;
        self.takeover.end();
        if let Some(group) = progress.running.take() {
            // Killing fails only if the script has just exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }

    /// Waits until the other services accept connections, and returns false if the server stops first. There is no
    /// deadline, because scripts that ran too early would leave a partial setup.
    fn wait_for_other_services(&self) -> bool {
        let Some(url) = &self.other_services else {
            return true;
        };

        info!(%url, "waiting for server.other_services_url to accept connections");
        let mut logged_at = Instant::now();
        while self.progress.lock().first_stage < SHUTDOWN {
            let Err(reason) = connect(url) else {
                self.progress.lock().has_other_services = true;
                return true;
            };

            if logged_at.elapsed() >= WAIT_WARNING_INTERVAL {
                warn!(%url, %reason, "the init scripts still wait for server.other_services_url");
                logged_at = Instant::now();
            }
            thread::sleep(CONNECT_PAUSE);
        }
        false
    }

    /// Runs the scripts of one stage. Returns false if a shutdown interrupted the stage.
    fn run_stage(&self, stage: usize) -> bool {
        let scripts = self.scripts.iter().enumerate();
        for (index, (_, path)) in scripts.filter(|(_, (of, _))| *of == stage) {
            let script = path.display();
            info!(%script, "running an init script");
            self.progress.lock().states[index] = "RUNNING";
            if stage < SHUTDOWN {
                self.takeover.begin();
            }

            let ended = self.run(stage, path);
            let mut progress = self.progress.lock();
            if stage < progress.first_stage {
                progress.states[index] = "ERROR";
                return false;
            }

            progress.states[index] = match ended {
                Ok(status) if status.success() => "SUCCESSFUL",
                Ok(status) => {
                    error!(%script, reason = %status, "an init script failed");
                    "ERROR"
                }
                Err(reason) => {
                    error!(%script, %reason, "cannot run an init script");
                    "ERROR"
                }
            };
        }

        if stage == READY {
            self.takeover.end();
        }
        self.progress.lock().completed[stage] = true;
        true
    }

    fn run(&self, stage: usize, path: &Path) -> io::Result<ExitStatus> {
        let mut command = script::command(path, path.starts_with(&self.legacy_dir))?;
        let _clients = environment::prepare(&mut command, path, &self.url, &self.region)?;

        // Spawn under the lock, so that a shutdown either sees the running script or prevents its start.
        let mut progress = self.progress.lock();
        if stage < progress.first_stage {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let mut child = command.stdin(Stdio::null()).process_group(0).spawn()?;
        let group = Pid::from_child(&child);
        progress.running = Some(group);
        drop(progress);

        let status = child.wait();
        self.progress.lock().running.take_if(|running| *running == group);
        status
    }
}

/// Returns the scripts with their stages. The scripts in the legacy directory are used if `ready.d` is empty.
fn scripts(compat: &CompatOptions) -> Vec<(usize, PathBuf)> {
    let Some(root) = &compat.init_dir else {
        return Vec::new();
    };

    let mut stages = STAGES.map(|name| script::find(&root.join(format!("{}.d", name.to_lowercase()))));
    let legacy = script::find(&compat.legacy_init_dir);
    if stages[READY].is_empty() {
        stages[READY] = legacy;
    } else if !legacy.is_empty() && legacy != stages[READY] {
        let directory = compat.legacy_init_dir.display();
        warn!(%directory, "these init scripts do not run, because ready.d has some");
    }

    let stages = stages.into_iter().enumerate();
    stages
        .flat_map(|(stage, paths)| paths.into_iter().map(move |path| (stage, path)))
        .collect()
}

/// Tests whether the URL accepts connections. The name is resolved on every call, because a container's name exists
/// only while the container runs.
fn connect(url: &OtherServicesUrl) -> io::Result<()> {
    let mut outcome = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in url.address().to_socket_addrs()? {
        outcome =
            outcome.or_else(|_: io::Error| TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).map(drop));
    }
    outcome
}

fn print(line: &str) {
    // A closed standard output is no reason to stop serving.
    let _ = writeln!(io::stdout(), "{line}");
}
