//! The variables and the profile that the AWS CLI reads.

use aws_profile::Profile;
use backup::{Error, Fault};

/// AWS settings from environment variables and the profile. An empty setting is treated as unset.
pub(crate) struct Environment<'a> {
    variables: &'a dyn Fn(&str) -> Option<String>,
    profile: Profile,
}

impl<'a> Environment<'a> {
    pub(crate) fn new(variables: &'a dyn Fn(&str) -> Option<String>) -> Result<Self, Error> {
        let profile = Profile::from_environment(&|name| trimmed(variables(name))).map_err(invalid)?;
        Ok(Self { variables, profile })
    }

    pub(crate) fn variable(&self, name: &str) -> Option<String> {
        trimmed((self.variables)(name))
    }

    /// Returns the profile that the variables select.
    pub(crate) fn profile(&self) -> &Profile {
        &self.profile
    }

    /// Reads another profile from the same files.
    pub(crate) fn other_profile(&self, name: &str) -> Result<Profile, Error> {
        Profile::with_name(name, &|variable| self.variable(variable)).map_err(invalid)
    }

    pub(crate) fn in_profile(&self, name: &str) -> Option<String> {
        trimmed(self.profile.setting(name))
    }

    /// Returns one of the settings that are indented below `s3 =` in the profile.
    pub(crate) fn in_s3_section(&self, name: &str) -> Option<String> {
        trimmed(self.profile.nested_setting("s3", name))
    }

    /// Returns an environment variable, or else the equivalent setting in the profile.
    pub(crate) fn setting(&self, variable: &str) -> Option<String> {
        self.variable(variable)
            .or_else(|| self.in_profile(&name_in_profile(variable)))
    }

    /// Returns a boolean setting, which is false if unset.
    pub(crate) fn is_on(&self, variable: &str) -> Result<bool, Error> {
        boolean(variable, self.setting(variable))
    }

    /// Returns a boolean setting that may also be indented below `s3 =` in the profile.
    pub(crate) fn is_on_for_s3(&self, variable: &str) -> Result<bool, Error> {
        let nested = || self.in_s3_section(&name_in_profile(variable));
        boolean(variable, self.setting(variable).or_else(nested))
    }

    /// Returns the configured URL for `s3` or `sts`. The service-specific `variable` takes precedence. The generic
    /// `AWS_ENDPOINT_URL` applies only to S3, because that URL may point at a queue server, which must not receive a
    /// role's identity token.
    pub(crate) fn endpoint(&self, service: &str, variable: &str) -> Result<Option<String>, Error> {
        if self.is_on_for_s3("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")? {
            return Ok(None);
        }

        let for_all = |url: Option<String>| if service == "s3" { url } else { None };
        let own = self.variable(variable);
        if let Some(url) = own.or_else(|| for_all(self.variable("AWS_ENDPOINT_URL"))) {
            return Ok(Some(url));
        }

        let own = self
            .profile
            .service_setting(service, "endpoint_url")
            .map_err(invalid)?;
        Ok(trimmed(own).or_else(|| for_all(self.in_profile("endpoint_url"))))
    }
}

/// Trims a setting. An empty setting is treated as unset.
pub(crate) fn trimmed(text: Option<String>) -> Option<String> {
    text.map(|text| text.trim().to_owned())
        .filter(|text| !text.is_empty())
}

fn boolean(variable: &str, text: Option<String>) -> Result<bool, Error> {
    let name = name_in_profile(variable);
    text.map_or(Ok(false), |text| input::boolean(&text))
        .map_err(|cause| invalid(format!("{variable} or the profile's {name} {cause}")))
}

fn name_in_profile(variable: &str) -> String {
    variable.trim_start_matches("AWS_").to_lowercase()
}

pub(crate) fn invalid(cause: impl Into<String>) -> Error {
    Fault::Invalid.because(cause)
}
