//! Presets, which supply another program's settings and defaults as a layer below all flags, variables and files.
//!
//! The submodules parse each program's settings into a [`Layer`]. `migrate` prints the same layers as TOML.

mod dotenv;
pub(crate) mod elasticmq;
mod elasticmq_queues;
pub(crate) mod fauxqs;
mod form;
mod hocon_cost;
mod hocon_file;
mod hocon_merge;
mod hocon_setting;
pub(crate) mod localstack;
pub(crate) mod variables;

use std::io;
use std::net::IpAddr;
use std::path::Path;

use crate::compat::{CompatOptions, Preset};
use crate::declared_option::DeclaredOption;
use crate::error::ConfigError;
use crate::file::{File, FileValue};
use crate::flags::Flags;
use crate::origin::Origin;
use crate::raw_options::RawOptions;
use crate::sources::{Environment, ReadFile, read_hint};
use crate::table::{self, OPTIONS};

const WILDCARD_ADDRESS: &str = "0.0.0.0";

/// The settings of another program, translated to Holdfast's options.
#[derive(Default)]
pub(crate) struct Layer {
    /// Options, queues and topics.
    pub(crate) file: File,
    pub(crate) compat: CompatOptions,
    /// A message for each setting that has no counterpart or was adjusted.
    pub(crate) notes: Vec<(Origin, String)>,
    /// Whether the settings require data to outlive the process.
    is_persistent: bool,
    /// The storage directory that is configured for the other program.
    storage: Option<String>,
}

impl Layer {
    /// Sets an option that the layer has not set yet.
    fn set(&mut self, option: &DeclaredOption, text: impl Into<String>, origin: &Origin) {
        let value = FileValue::new(text, origin);
        self.file.options.entry(option.name).or_insert(value);
    }

    fn note(&mut self, origin: &Origin, text: impl Into<String>) {
        self.notes.push((origin.clone(), text.into()));
    }

    /// Applies the other program's listen address. A non-loopback address takes effect only if `server.open` is set.
    fn listen(&mut self, setting: &str, host: &str, is_open: bool, origin: &Origin) {
        let address = crate::networks::bind_address(host);
        let is_local = |address: &IpAddr| address.to_canonical().is_loopback();
        match address.filter(|address| is_open || is_local(address)) {
            Some(address) => self.set(&table::BIND, address.to_string(), origin),
            // The default wildcard address already covers a host name, such as the container's name.
            None if is_open => {}
            None => self.note(
                origin,
                format!(
                    "{setting} has no effect: only this machine can reach the server, unless server.open is set \
                     and server.bind names another address"
                ),
            ),
        }
    }

    /// Moves the layer's options into `file`. Options that `file` already sets take precedence.
    fn merge_into(&mut self, file: &mut File) {
        for (name, value) in std::mem::take(&mut self.file.options) {
            if !file.options.contains_key(name) {
                file.options.insert(name, value);
                file.aliases.extend(self.file.aliases.remove_entry(name));
            }
        }
    }

    /// Returns the notes as warnings.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        self.notes.iter().map(|(origin, text)| match origin {
            Origin::File { .. } => format!("{origin}: {text}"),
            Origin::Default | Origin::Environment(_) | Origin::Flag(_) => text.clone(),
        })
    }
}

/// Returns the preset selected by a flag or an environment variable.
pub(crate) fn chosen(flags: &Flags, environment: Environment<'_>) -> Result<Option<Preset>, ConfigError> {
    let only = |name: &str| {
        if Some(name) == table::COMPAT.variable {
            environment(name)
        } else {
            None
        }
    };
    let raw = RawOptions::merge(flags, &only, &File::default())?;

    let presets = [
        Preset::LocalStack,
        Preset::ElasticMq,
        Preset::TinyMq,
        Preset::SharedSqs,
    ];
    let preset = match raw.text(&table::COMPAT) {
        Some(name) if name.trim().eq_ignore_ascii_case("goaws") => {
            let error = ConfigError::new(
                "there is no preset for GoAws",
                "Holdfast does not read goaws.yaml",
                "start with --dev, which has the same port, and declare queues and topics in holdfast.toml",
            );
            return Err(error.at(raw.origin(&table::COMPAT)));
        }
        Some(_) => Some(raw.choice(&table::COMPAT, presets)?),
        None => None,
    };

    if !flags.properties.is_empty() && preset != Some(Preset::ElasticMq) {
        let hint = "add --compat elasticmq, or leave it out";
        return Err(ConfigError::new(
            "-D has no effect",
            "it sets a property of ElasticMQ",
            hint,
        ));
    }
    Ok(preset)
}

/// Returns whether the preset ignores an environment variable. An emulator often shares an environment file with the
/// application under test, and the application's PORT, REDIS_ADDR and trace collector are not meant for
/// the emulator.
pub(crate) fn ignores(preset: Option<Preset>, variable: &str) -> bool {
    let names_a_program = variable.starts_with("TINYMQ_") || variable.starts_with("SHARED_SQS_");
    let mut aliases = OPTIONS.iter().flat_map(|option| option.aliases);
    preset.is_some_and(Preset::is_emulator)
        && !names_a_program
        && (variable.starts_with("OTEL_") || aliases.any(|alias| alias.variable == variable))
}

/// Adds the preset's options to `file`, and returns the preset's remaining settings.
pub(crate) fn apply(
    preset: Option<Preset>,
    file: &mut File,
    flags: &Flags,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) -> Result<Layer, ConfigError> {
    let raw = RawOptions::merge(flags, environment, file)?;
    let is_open = preset.is_some() && raw.boolean(&table::OPEN)?;
    let mut layer = match preset {
        Some(Preset::LocalStack) => localstack::from_environment(environment, is_open)?,
        Some(Preset::ElasticMq) => elasticmq::find(flags, environment, read_file, is_open)?,
        Some(Preset::TinyMq) => variables::find(Path::new("./.env"), environment, read_file)?,
        Some(Preset::SharedSqs) => variables::find(Path::new("/etc/shared-sqs.env"), environment, read_file)?,
        None => Layer::default(),
    };

    if raw.given(&table::cluster::LISTEN).is_none() {
        variables::drop_unused_cluster(&mut layer);
    }
    if raw.text(&table::OTHER_SERVICES_URL).is_some() {
        localstack::allow_other_services(&mut layer);
    }

    layer.compat.preset = preset;
    init_dir(&mut layer, &raw, read_file)?;

    let Some(preset) = preset else {
        return Ok(layer);
    };

    layer.merge_into(file);
    let raw = RawOptions::merge(flags, environment, file)?;
    let origin = raw.origin(&table::COMPAT);
    let defaults: &[(&DeclaredOption, &str)] = match preset {
        Preset::LocalStack => &[(&table::PORT, "4566")],
        Preset::ElasticMq => &[
            (&table::PORT, "9324"),
            (&table::CONTROL_PORT, "9325"),
            (&table::REGION, "elasticmq"),
        ],
        Preset::TinyMq => &[(&table::PORT, "7800")],
        Preset::SharedSqs => &[],
    };

    for (option, text) in defaults {
        layer.set(option, *text, &origin);
    }

    if preset.is_emulator() {
        require_dev(&mut layer, &raw, file)?;
    }

    let is_guarded = !preset.is_emulator() && !raw.is_set(&table::DEV);
    let is_reachable = if is_guarded {
        raw.given(&table::secrets::ADMIN_TOKEN).is_some()
    } else {
        is_open
    };
    if is_reachable {
        layer.set(&table::BIND, WILDCARD_ADDRESS, &origin);
    }

    let has_redis = raw.given(&table::redis::URL).is_some();
    if preset == Preset::SharedSqs && has_redis && raw.given(&table::redis::LEADER_ELECTION).is_none() {
        layer.set(&table::redis::READY, "owner", &origin);
    }
    if raw.given(&table::DATA_DIR).is_none() && !has_redis {
        data_dir(&mut layer, preset, &raw, environment, read_file);
    }

    layer.merge_into(file);
    Ok(layer)
}

/// Requires development mode, because an emulator accepts any credentials. `server.open` implies development mode,
/// unless the server has credentials to check.
fn require_dev(layer: &mut Layer, raw: &RawOptions, file: &File) -> Result<(), ConfigError> {
    if raw.is_set(&table::DEV) {
        return Ok(());
    }

    let secrets = [
        &table::secrets::ADMIN_TOKEN,
        &table::secrets::API_KEY,
        &table::secrets::SEAL_KEY,
    ];
    let secret = secrets.into_iter().find(|option| raw.given(option).is_some());
    let credentials = secret.map(|option| raw.origin(option));
    let credentials =
        credentials.or_else(|| Some(file.keys.first().or(file.issuers.first())?.origin.clone()));

    if credentials.is_none() && raw.is_set(&table::OPEN) && raw.given(&table::DEV).is_none() {
        layer.set(&table::DEV, "true", &raw.origin(&table::OPEN));
        return Ok(());
    }

    let name = raw.text(&table::COMPAT).unwrap_or_default();
    let what = format!("the preset {name} works only with --dev");
    let error = match credentials {
        Some(origin) => ConfigError::new(
            what,
            "it accepts any credentials, and this server has keys or a token to check",
            "leave out the preset to check them, or add --dev to ignore them",
        )
        .at(origin),
        None => ConfigError::new(
            what,
            "it accepts any credentials",
            "add --dev; in a container, set HOLDFAST_OPEN=true",
        ),
    };
    Err(error.at(raw.origin(&table::COMPAT)))
}

/// Chooses the data directory. A standalone emulator without persistence gets a temporary directory. Other servers use
/// a subdirectory of the replaced program's data volume, if that volume exists.
fn data_dir(
    layer: &mut Layer,
    preset: Preset,
    raw: &RawOptions,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
) {
    let origin = raw.origin(&table::COMPAT);
    let is_node = raw.given(&table::cluster::LISTEN).is_some();
    if preset.is_emulator() && !layer.is_persistent && !is_node {
        let parent = environment("TMPDIR").filter(|path| !path.is_empty());
        let path = Path::new(parent.as_deref().unwrap_or("/tmp")).join("holdfast-XXXXXX");
        layer.set(&table::DATA_DIR, path.to_string_lossy(), &origin);
        layer.set(&table::FSYNC, "off", &origin);
        layer.compat.is_temporary = true;
        return;
    }

    // Use an emulator's volume only if `server.open` indicates a container. Elsewhere, a path such as `/data` belongs
    // to another program.
    let volume = match preset {
        Preset::LocalStack => raw.is_set(&table::OPEN).then_some("/var/lib/localstack"),
        Preset::ElasticMq => raw.is_set(&table::OPEN).then_some(elasticmq::VOLUME),
        Preset::TinyMq => Some("/home/tinymq/data"),
        Preset::SharedSqs => None,
    };

    let storage = layer.storage.take().filter(|_| volume.is_some());
    let mut places = storage.as_deref().into_iter().chain(volume);
    if let Some(volume) = places.find(|path| is_directory(Path::new(path), read_file)) {
        layer.set(&table::DATA_DIR, format!("{volume}/holdfast"), &origin);
    }
}

fn init_dir(layer: &mut Layer, raw: &RawOptions, read_file: ReadFile<'_>) -> Result<(), ConfigError> {
    let named = raw.text(&table::INIT_DIR);
    let origin = raw.origin(&table::INIT_DIR);
    if layer.compat.preset != Some(Preset::LocalStack) {
        if named.is_some() {
            layer.note(
                &origin,
                "init_dir has no effect: only the preset localstack runs init scripts",
            );
        }
        return Ok(());
    }

    if let Some(path) = named.filter(|path| !is_directory(Path::new(path), read_file)) {
        let what = format!("the init scripts in {path} cannot be read");
        let hint = "name the directory that holds ready.d";
        return Err(ConfigError::new(what, "there is no such directory", hint).at(origin));
    }

    layer.compat.init_dir = Some(named.unwrap_or("/etc/localstack/init").into());
    Ok(())
}

fn is_directory(path: &Path, read_file: ReadFile<'_>) -> bool {
    read_file(path).is_err_and(|error| error.kind() == io::ErrorKind::IsADirectory)
}

pub(crate) fn unreadable(path: &Path, error: &io::Error) -> ConfigError {
    let hint = if error.kind() == io::ErrorKind::IsADirectory {
        "check the path: Docker mounts a directory in place of a file that does not exist"
    } else {
        read_hint(error)
    };
    ConfigError::new(
        format!("{} cannot be read", path.display()),
        error.to_string(),
        hint,
    )
}

/// Returns the error for an invalid value, using the other program's name for the setting.
fn bad_value(setting: &str, text: &str, expected: impl std::fmt::Display, origin: &Origin) -> ConfigError {
    let what = format!("{setting} cannot be \"{}\"", text.escape_debug());
    ConfigError::new(what, format!("it must be {expected}"), "correct the value").at(origin.clone())
}
