//! Merged but unparsed options: the winning text of each option with its origin, and accessors that parse the text.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::declared_option::{DeclaredOption, Kind};
use crate::error::{ConfigError, did_you_mean};
use crate::file::File;
use crate::flags::Flags;
use crate::origin::Origin;
use crate::setting::Setting;
use crate::sources::Environment;
use crate::table::{DEV, OPTIONS};

/// The unparsed text of every option. Does not implement `Debug`, because the texts include secrets.
pub(crate) struct RawOptions {
    settings: Vec<Setting>,
    /// The alias variables (names from other programs) that set options in an environment file, keyed by option name.
    aliases: BTreeMap<&'static str, &'static str>,
}

impl RawOptions {
    /// Selects each option's value in order of precedence: flag, environment, file, default.
    pub(crate) fn merge(
        flags: &Flags,
        environment: Environment<'_>,
        file: &File,
    ) -> Result<Self, ConfigError> {
        let mut is_dev = false;
        let mut settings = Vec::with_capacity(OPTIONS.len());
        for option in OPTIONS {
            // Check the environment even if a flag wins, because conflicting variables would cause an error once the
            // flag is removed.
            let from_environment = from_environment(option, environment)?;
            let from_flag = from_flag(option, flags);
            let from_file = file.options.get(option.name).map(|value| Setting {
                option,
                text: option.kind.canonical(value.text.clone()),
                origin: value.origin.clone(),
            });

            let default = || Setting {
                option,
                text: option
                    .default_dev
                    .filter(|_| is_dev)
                    .or(option.default)
                    .unwrap_or_default()
                    .to_owned(),
                origin: Origin::Default,
            };

            let setting = from_flag
                .or(from_environment)
                .or(from_file)
                .unwrap_or_else(default);
            // `DEV` is first in the table, so `is_dev` is known before any other default is chosen.
            is_dev |= **option == DEV && setting.text == "true";
            settings.push(setting);
        }

        let aliases = file.aliases.clone();
        Ok(Self { settings, aliases })
    }

    /// Replaces an option's default. Has no effect if the option is set explicitly.
    pub(crate) fn replace_default(&mut self, option: &DeclaredOption, text: String) {
        let is_unset = |setting: &&mut Setting| setting.option == option && setting.origin == Origin::Default;
        if let Some(setting) = self.settings.iter_mut().find(is_unset) {
            setting.text = text;
        }
    }

    /// Sets an option from a variable that the table does not declare, so that the settings show the value in use.
    pub(crate) fn set_from_variable(
        &mut self,
        option: &DeclaredOption,
        variable: &'static str,
        text: String,
    ) {
        if let Some(setting) = self.settings.iter_mut().find(|setting| setting.option == option) {
            setting.text = text;
            setting.origin = Origin::Environment(variable);
        }
    }

    /// Returns the settings for display, with secrets masked.
    pub(crate) fn into_settings(self) -> Vec<Setting> {
        let mut settings = self.settings;
        for setting in &mut settings {
            setting.text = setting.option.shown(&setting.text).to_owned();
        }
        settings
    }

    fn setting(&self, option: &DeclaredOption) -> &Setting {
        let setting = self.settings.iter().find(|setting| setting.option == option);
        setting.expect("merge makes a setting of every option")
    }

    pub(crate) fn origin(&self, option: &DeclaredOption) -> Origin {
        self.setting(option).origin.clone()
    }

    pub(crate) fn is_set(&self, option: &DeclaredOption) -> bool {
        self.setting(option).text == "true"
    }

    /// Returns the text of an option, or `None` if the text is empty.
    pub(crate) fn text(&self, option: &DeclaredOption) -> Option<&str> {
        Some(self.setting(option).text.as_str()).filter(|text| !text.is_empty())
    }

    /// Returns the text of an option that was set explicitly, even if the text is empty.
    pub(crate) fn given(&self, option: &DeclaredOption) -> Option<&str> {
        let setting = self.setting(option);
        (setting.origin != Origin::Default).then_some(setting.text.as_str())
    }

    /// Returns whether an option is set through a variable of TinyMQ or shared-sqs.
    pub(crate) fn has_variable_of_replaced_program(&self) -> bool {
        let is_theirs = |name: &str| {
            ["TINYMQ_", "SHARED_SQS_", "REDIS_ADDR"]
                .iter()
                .any(|start| name.starts_with(start))
        };
        let mut origins = self.settings.iter().map(|setting| &setting.origin);
        origins.any(|origin| matches!(origin, Origin::Environment(name) if is_theirs(name)))
    }

    /// Returns the options of a section that were explicitly set to a non-default value.
    pub(crate) fn non_default(&self, section: &str) -> impl Iterator<Item = &'static DeclaredOption> {
        let is_non_default = move |setting: &&Setting| {
            setting.option.name.split('.').next() == Some(section)
                && setting.origin != Origin::Default
                && setting.text != setting.option.default.unwrap_or_default()
        };
        self.settings
            .iter()
            .filter(is_non_default)
            .map(|setting| setting.option)
    }

    /// Returns the alias (another program's variable) through which the option was set, if any.
    pub(crate) fn alias(&self, option: &DeclaredOption) -> Option<&'static str> {
        match self.setting(option).origin {
            Origin::Environment(variable) if option.variable != Some(variable) => Some(variable),
            Origin::File { .. } => self.aliases.get(option.name).copied(),
            Origin::Default | Origin::Environment(_) | Origin::Flag(_) => None,
        }
    }

    /// Runs [`RawOptions::parse`] if the option was set explicitly.
    pub(crate) fn parse_given<T>(
        &self,
        option: &DeclaredOption,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, ConfigError> {
        self.given(option).map(|_| self.parse(option, parse)).transpose()
    }

    pub(crate) fn boolean(&self, option: &DeclaredOption) -> Result<bool, ConfigError> {
        self.parse(option, |text| text.parse().ok())
    }

    pub(crate) fn duration(&self, option: &DeclaredOption) -> Result<Duration, ConfigError> {
        self.parse(option, |text| {
            let Kind::Duration(range) = &option.kind else {
                return None;
            };
            input::duration(text).ok().filter(|time| range.contains(time))
        })
    }

    /// Parses the option's text with `parse`, and fails if `parse` returns `None`.
    pub(crate) fn parse<T>(
        &self,
        option: &DeclaredOption,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<T, ConfigError> {
        parse(&self.setting(option).text).ok_or_else(|| self.refuse(option))
    }

    pub(crate) fn number<T: TryFrom<u64>>(&self, option: &DeclaredOption) -> Result<T, ConfigError> {
        self.parse(option, |text| option.kind.number(text))
    }

    /// Parses a numeric option that has no default. Returns `None` if the option is not set.
    pub(crate) fn optional_number<T: TryFrom<u64>>(
        &self,
        option: &DeclaredOption,
    ) -> Result<Option<T>, ConfigError> {
        self.text(option).map(|_| self.number(option)).transpose()
    }

    /// Returns the element of `values` that corresponds to the chosen word. `values` must be in the order of the
    /// declared words.
    pub(crate) fn choice<T, const N: usize>(
        &self,
        option: &DeclaredOption,
        values: [T; N],
    ) -> Result<T, ConfigError> {
        let Kind::Choice(words) = option.kind else {
            return Err(self.refuse(option));
        };
        self.parse(option, |text| {
            let chosen = words.iter().position(|word| *word == text)?;
            values.into_iter().nth(chosen)
        })
    }

    /// Builds the error for an option with an invalid value.
    pub(crate) fn refuse(&self, option: &DeclaredOption) -> ConfigError {
        let setting = self.setting(option);
        let near = match option.kind {
            Kind::Choice(words) => did_you_mean(&setting.text, words.iter().copied()),
            Kind::Boolean => did_you_mean(&setting.text, ["true", "false"]),
            Kind::Switch
            | Kind::Text(_)
            | Kind::Number { .. }
            | Kind::Bytes(_)
            | Kind::Duration(_)
            | Kind::NodeAddress
            | Kind::NodeAddresses
            | Kind::Secret => None,
        };
        let hint = near.unwrap_or_else(|| match option.default {
            Some(default) => format!("leave it out for the default, {default}"),
            None => "leave it out".to_owned(),
        });

        let shown = option.shown(&setting.text).escape_debug();
        let what = format!("{} cannot be \"{shown}\"", option.name);
        let cause = option.kind.unreadable(&setting.text);
        let cause = cause.unwrap_or_else(|| format!("must be {}", option.kind));
        ConfigError::new(what, format!("it {cause}"), hint).at(setting.origin.clone())
    }
}

fn from_flag(option: &'static DeclaredOption, flags: &Flags) -> Option<Setting> {
    Some(Setting {
        option,
        text: option.kind.canonical(flags.get(option)?.to_owned()),
        origin: Origin::Flag(option.flag?),
    })
}

/// Returns whether a variable is a Kubernetes service link. Kubernetes sets HOLDFAST_PORT in every pod to the address
/// of the Service `holdfast`.
pub(crate) fn is_service_link(variable: &str, text: &str) -> bool {
    variable.ends_with("_PORT") && text.starts_with("tcp://")
}

/// Reads an option from its environment variable or aliases, and fails if they conflict. An empty variable is treated
/// as unset.
pub(crate) fn from_environment(
    option: &'static DeclaredOption,
    environment: Environment<'_>,
) -> Result<Option<Setting>, ConfigError> {
    let value_of = |variable: &str| {
        environment(variable)
            .map(|text| text.trim().to_owned())
            .filter(|text| !text.is_empty() && !is_service_link(variable, text))
            .map(|text| option.kind.canonical(text))
    };

    let ours = option
        .variable
        .and_then(|variable| Some((variable, value_of(variable)?)));
    let others = option.aliases.iter().filter_map(|alias| {
        let text = value_of(alias.variable)?;
        let ours = alias
            .words
            .iter()
            .find(|(theirs, _)| *theirs == Kind::Boolean.canonical(text.clone()))
            .map(|(_, ours)| (*ours).to_owned());
        Some((alias.variable, ours.unwrap_or(text)))
    });

    let mut given = ours.into_iter().chain(others);
    let Some((variable, text)) = given.next() else {
        return Ok(None);
    };

    if let Some((other, other_text)) = given.find(|(_, other_text)| !option.kind.is_same(&text, other_text)) {
        return Err(ConfigError::new(
            format!(
                "{} is set twice: to \"{}\" and to \"{}\"",
                option.name,
                option.shown(&text),
                option.shown(&other_text)
            ),
            "two variables for the same option have different values",
            format!("unset {other}"),
        )
        .at(Origin::Environment(variable))
        .at(Origin::Environment(other)));
    }

    Ok(Some(Setting {
        option,
        text,
        origin: Origin::Environment(variable),
    }))
}
