//! The Debian package, installed by `dpkg --root` into a folder of the test's own.

use std::env::consts::ARCH;
use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use harness::{Port, are_packages_real, packages, packed_architectures, run_to_end, skip, tool};
use serde_json::Value;

use super::archive::VERSION;
use super::first_minute::{Home, LIMIT, ProcessGroup, first_minute, succeed};

const SECRETS: &str = "etc/holdfast/holdfast.env";
const SETTINGS: &str = "etc/holdfast/holdfast.toml";
const UNIT: &str = "lib/systemd/system/holdfast.service";
/// Where systemd keeps the state of a dynamic user.
const DATA: &str = "var/lib/private/holdfast";
const BODY: &str = "a-confidential-body";

#[test]
fn the_package_installs_and_its_binary_survives_a_kill() -> Result<()> {
    let system = System::new()?;
    system.install()?;
    first_minute(&system.home, || system.holdfast())?;
    for name in [SECRETS, SETTINGS] {
        ensure!(system.path(name).metadata()?.mode() & 0o777 == 0o600, "{name}");
    }
    for name in [
        "man/man1/holdfast.1.gz",
        "bash-completion/completions/holdfast",
        "zsh/vendor-completions/_holdfast",
        "fish/vendor_completions.d/holdfast.fish",
        "doc/holdfast/copyright",
        "doc/holdfast/changelog.gz",
        "doc/holdfast/THIRD-PARTY-LICENSES.txt.gz",
    ] {
        ensure!(
            system
                .path("usr/share")
                .join(name)
                .metadata()
                .context(name)?
                .len()
                > 0
        );
    }
    let differences = succeed(&mut system.dpkg(&["--verify", "holdfast"]))?;
    ensure!(differences.is_empty(), "{differences}");

    // Without data, a purge leaves nothing, and the next installation has other keys.
    let first = system.secrets()?;
    succeed(&mut system.dpkg(&["--purge", "holdfast"]))?;
    ensure!(!system.path("etc/holdfast").exists() && !system.path("usr").exists());
    system.install()?;
    let mut keys: Vec<_> = [first, system.secrets()?]
        .concat()
        .into_iter()
        .map(|(_, key)| key)
        .collect();
    keys.sort();
    keys.dedup();
    ensure!(
        keys.len() == 4 && keys.iter().all(|key| key.len() == 64),
        "{keys:?}"
    );
    Ok(())
}

#[test]
fn keys_settings_and_messages_outlive_an_upgrade_a_removal_and_a_purge() -> Result<()> {
    let system = System::new()?;
    system.install()?;
    let secrets = system.secrets()?;
    let ports = [Port::reserve()?, Port::reserve()?];
    let endpoint = format!("http://{}", ports[0].address());
    let call = |line: &str, variables: &[(String, String)]| {
        let mut command = system.holdfast();
        command.args(line.split(' ')).env("HOLDFAST_ENDPOINT", &endpoint);
        succeed(command.envs(variables.iter().cloned()))
    };
    let service = system.start_service(&ports)?;
    call("tenant create shop --account 111122223333", &secrets)?;
    let created: Value = serde_json::from_str(&call("key create --tenant shop --json", &secrets)?)?;
    let key = ["access_key_id", "secret_access_key"].map(|field| {
        let value = created[field].as_str().unwrap_or_default();
        (format!("AWS_{}", field.to_uppercase()), value.to_owned())
    });
    call(&format!("send orders --create --body {BODY}"), &key).with_context(|| created.to_string())?;
    drop(service);

    let mut grep = system.home.command("grep");
    let search = run_to_end(grep.args(["-ralF", BODY]).arg(system.path(DATA)), LIMIT)?;
    ensure!(
        search.status.code() == Some(1),
        "the body is not encrypted: {search:?}"
    );

    let settings = fs::read_to_string(system.path(SETTINGS))? + "# Changed by the operator.\n";
    fs::write(system.path(SETTINGS), &settings)?;
    // dpkg runs the same steps for the installed version as for a newer one.
    system.install()?;
    ensure!(system.secrets()? == secrets);
    succeed(&mut system.dpkg(&["--remove", "holdfast"]))?;
    ensure!(!system.path("usr/bin/holdfast").exists() && !system.path(UNIT).exists());
    ensure!(fs::read_to_string(system.path(SETTINGS))? == settings);
    let said = succeed(&mut system.dpkg(&["--purge", "holdfast"]))?;
    ensure!(
        said.contains("keeping the data") && !system.path(SETTINGS).exists(),
        "{said}"
    );

    system.install()?;
    let _service = system.start_service(&ports)?;
    ensure!(call("receive orders", &key)?.contains(BODY));
    Ok(())
}

#[test]
fn backups_get_no_generated_key_and_keep_their_seal_key_through_a_purge() -> Result<()> {
    let system = System::new()?;
    system.install()?;
    let secrets = system.secrets()?;
    fs::create_dir_all(system.path("var/lib/private/holdfast-backup"))?;
    fs::write(system.path("var/lib/private/holdfast-backup/a.pack"), "")?;

    system.install()?;
    ensure!(!system.path("etc/holdfast/backup.env").exists());

    succeed(&mut system.dpkg(&["--purge", "holdfast"]))?;
    ensure!(system.secrets()? == secrets);
    Ok(())
}

#[test]
fn data_of_an_installation_by_hand_gets_no_new_seal_key() -> Result<()> {
    let system = System::new()?;
    fs::create_dir_all(system.path("var/lib/holdfast/journal"))?;
    let said = system.install()?;
    ensure!(
        said.contains("no new secrets") && !system.path(SECRETS).exists(),
        "{said}"
    );
    Ok(())
}

#[test]
fn systemd_accepts_the_installed_unit() -> Result<()> {
    let system = System::new()?;
    let analyze = || system.home.command("systemd-analyze");
    // `--root` and `--recursive-errors` came with systemd 250.
    if !succeed(analyze().arg("--help")).is_ok_and(|help| help.contains("--recursive-errors")) {
        return skip("needs systemd-analyze 250 or later");
    }
    system.install()?;
    let mut verify = analyze();
    verify.args(["verify", "--recursive-errors=no", "--man=no", "--root"]);
    let units = [
        "holdfast.service",
        "holdfast-backup.service",
        "holdfast-backup.timer",
    ];
    let output = run_to_end(verify.arg(system.path("")).args(units), LIMIT)?;
    ensure!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    Ok(())
}

#[test]
fn each_architecture_has_a_package_that_follows_debians_rules() -> Result<()> {
    for architecture in packed_architectures() {
        let file = package(architecture)?;
        let mut show = Command::new("dpkg-deb");
        show.args([
            "--show",
            "--showformat=${Package} ${Version} ${Architecture} ${Depends}",
        ]);
        let fields = succeed(show.arg(&file))?;
        ensure!(
            fields.trim() == format!("holdfast {} {architecture}", version()),
            "{fields}"
        );
        let contents = succeed(Command::new("dpkg-deb").arg("--contents").arg(&file))?;
        ensure!(
            contents.lines().all(|line| line.contains(" root/root ")),
            "{contents}"
        );
        // The test build's binary is neither stripped nor static, which lintian refuses.
        if are_packages_real() {
            let lintian = tool("HOLDFAST_TEST_LINTIAN").context("run `cargo xtask package --check`")?;
            succeed(Command::new(lintian).args(["--fail-on", "error"]).arg(&file))?;
        }
    }
    Ok(())
}

fn host_architecture() -> &'static str {
    if ARCH == "aarch64" { "arm64" } else { "amd64" }
}

fn version() -> String {
    VERSION.replace('-', "~")
}

fn package(architecture: &str) -> Result<PathBuf> {
    Ok(packages("deb")?.join(format!("holdfast_{}_{architecture}.deb", version())))
}

/// An empty system in a folder.
struct System {
    home: Home,
}

impl System {
    fn new() -> Result<Self> {
        let system = Self { home: Home::new()? };
        fs::create_dir_all(system.path("var/lib/dpkg"))?;
        Ok(system)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join("root").join(name)
    }

    /// The folder has no shell, so dpkg runs the package's scripts outside it, and gives them `DPKG_ROOT`.
    fn dpkg(&self, arguments: &[&str]) -> Command {
        let mut dpkg = self.home.command("dpkg");
        dpkg.arg("--root").arg(self.home.path().join("root"));
        dpkg.arg("--log").arg(self.home.path().join("dpkg.log"));
        dpkg.args([
            "--force-script-chrootless",
            "--force-not-root",
            "--force-bad-path",
            "--force-unsafe-io",
        ]);
        // Container images tell dpkg to leave out documentation.
        dpkg.arg("--path-include=*").args(arguments);
        dpkg
    }

    fn install(&self) -> Result<String> {
        succeed(self.dpkg(&["--install"]).arg(package(host_architecture())?))
    }

    fn holdfast(&self) -> Command {
        self.home.command(self.path("usr/bin/holdfast"))
    }

    fn secrets(&self) -> Result<Vec<(String, String)>> {
        let text = fs::read_to_string(self.path(SECRETS))?;
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        Ok(pairs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect())
    }

    /// Runs the unit's command with the installed settings and secrets, and the folders that systemd would make.
    fn start_service(&self, [port, control_port]: &[Port; 2]) -> Result<ProcessGroup> {
        if !self.path(DATA).exists() {
            fs::create_dir_all(self.path(DATA))?;
            symlink("private/holdfast", self.path("var/lib/holdfast"))?;
        }
        let unit = fs::read_to_string(self.path(UNIT))?;
        let line = unit.lines().find_map(|line| line.strip_prefix("ExecStart="));
        let mut words = line.context("no ExecStart")?.split(' ').map(|word| {
            let word = word.replace("${CREDENTIALS_DIRECTORY}", "/etc/holdfast");
            word.strip_prefix('/')
                .map_or_else(|| PathBuf::from(&word), |path| self.path(path))
        });
        let mut command = self.home.command(words.next().context("no program")?);
        command.args(words).envs(self.secrets()?);
        command.env("HOLDFAST_PORT", port.number().to_string());
        command.env("HOLDFAST_CONTROL_PORT", control_port.number().to_string());
        let mut service = ProcessGroup::start(&mut command, self.home.path().join("service.log"))?;
        service.wait_until_ready(control_port).map(|()| service)
    }
}
