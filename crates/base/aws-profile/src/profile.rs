//! A profile, which has one section in the config file and one in the credentials file.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::section::Section;

/// Name of the profile that applies if no other profile is selected.
pub const DEFAULT_PROFILE: &str = "default";

const CREDENTIALS_FILE: &str = "AWS_SHARED_CREDENTIALS_FILE";
const CONFIG_FILE: &str = "AWS_CONFIG_FILE";
/// The settings that are written to the credentials file instead of the config file.
const CREDENTIALS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];

/// An environment variable lookup that treats an empty value as unset.
pub type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// An AWS profile, which may be missing from the files.
pub struct Profile {
    name: String,
    credentials: Section,
    config: Section,
}

impl Profile {
    /// Reads the profile named by `AWS_PROFILE` or `AWS_DEFAULT_PROFILE`, or else the default profile.
    pub fn from_environment(variable: Variables<'_>) -> Result<Self, String> {
        let named = variable("AWS_PROFILE").or_else(|| variable("AWS_DEFAULT_PROFILE"));
        Self::with_name(named.as_deref().unwrap_or(DEFAULT_PROFILE), variable)
    }

    /// Reads the profile of this name.
    pub fn with_name(name: &str, variable: Variables<'_>) -> Result<Self, String> {
        let path = |named: &str, file: &str| {
            let path = variable(named).unwrap_or_else(|| format!("~/.aws/{file}"));
            // No shell expands the `~` in a systemd unit or in a container's environment.
            match path.strip_prefix("~/") {
                Some(rest) => Some(Path::new(&variable("HOME")?).join(rest)),
                None => Some(PathBuf::from(&path)),
            }
        };

        let prefix = if name == DEFAULT_PROFILE { "" } else { "profile " };
        Ok(Self {
            name: name.to_owned(),
            credentials: Section::read(path(CREDENTIALS_FILE, "credentials"), format!("[{name}]"))?,
            config: Section::read(path(CONFIG_FILE, "config"), format!("[{prefix}{name}]"))?,
        })
    }

    /// Returns the profile's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns whether this is the default profile.
    pub fn is_default(&self) -> bool {
        self.name == DEFAULT_PROFILE
    }

    /// Returns whether either file has a section for the profile.
    pub fn exists(&self) -> bool {
        self.credentials.start().is_some() || self.config.start().is_some()
    }

    /// Describes the sections that can define the profile, for an error message.
    pub fn locations(&self) -> String {
        format!("{} or {}", self.config.location(), self.credentials.location())
    }

    /// Returns a warning for each file that a variable names in vain, and for each section with ignored lines.
    pub fn warnings(&self, variable: Variables<'_>) -> Vec<String> {
        let mut warnings = Vec::new();

        for (name, section) in [(CREDENTIALS_FILE, &self.credentials), (CONFIG_FILE, &self.config)] {
            if let Some(path) = variable(name)
                && !section.path.as_deref().is_some_and(Path::exists)
            {
                warnings.push(format!("{name} names the file {path}, which cannot be found"));
            }

            if section.starts().count() > 1 {
                let location = section.location();
                warnings.push(format!("{location} is repeated, and only the first is read"));
            } else if let Some(key) = section.repeated_key() {
                let location = section.location();
                warnings.push(format!("{location} repeats {key}, and only the first is read"));
            }
        }

        warnings
    }

    /// Returns a setting. The credentials file takes precedence over the config file.
    pub fn setting(&self, name: &str) -> Option<String> {
        let found = self.credentials.find(name).or_else(|| self.config.find(name));
        found.map(|(_, value)| value.to_owned())
    }

    /// Returns a setting that is indented below another, as `addressing_style` is below `s3`.
    pub fn nested_setting(&self, parent: &str, name: &str) -> Option<String> {
        self.config.find_nested(parent, name).map(str::to_owned)
    }

    /// Returns a service-specific setting from the `[services NAME]` section that the profile's `services` setting
    /// names.
    pub fn service_setting(&self, service: &str, name: &str) -> Result<Option<String>, String> {
        let Some(services) = self.setting("services").filter(|services| !services.is_empty()) else {
            return Ok(None);
        };

        let section = Section {
            path: None,
            header: format!("[services {services}]"),
            lines: self.config.lines.clone(),
        };

        if section.start().is_none() {
            return Err(format!(
                "the profile names the section {}, which does not exist",
                section.header
            ));
        }

        Ok(section.find_nested(service, name).map(str::to_owned))
    }

    /// Writes a setting to the file in which the AWS CLI keeps that setting.
    pub fn set(self, name: &str, value: &str) -> Result<(), String> {
        let section = if CREDENTIALS.contains(&name) {
            self.credentials
        } else {
            self.config
        };
        section.set(name, value)
    }
}

impl fmt::Debug for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The sections contain secret keys.
        f.debug_struct("Profile")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}
