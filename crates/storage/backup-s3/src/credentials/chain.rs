//! Builds the credential provider for the first [`Source`] that is set.

use std::time::Duration;

use aws_credential_types::Credentials;
use aws_profile::Profile;
use object_store::RetryConfig;
use object_store::aws::AwsCredentialProvider;

use super::cache::Cache;
use super::connector::Connector;
use super::error::Rejection;
use super::issuer::{Issuer, is_header_text};
use super::process::CredentialProcess;
use super::source::{
    KEY_VARIABLES, ProfileSource, ROLE_VARIABLE, SESSION_NAME_VARIABLE, Source, TOKEN_FILE_VARIABLE,
    describe_setting, setting,
};
use super::sts::{AssumedRole, Sts, WebIdentityRole};
use super::{container, instance};
use crate::environment::{Environment, invalid};
use crate::transport::Transport;

/// Maximum number of roles that are assumed one after another. The limit also ends a loop of `source_profile` settings.
const ROLES_MAX: usize = 8;

/// The credential provider chain. It reads settings, and sends no request.
pub(crate) struct Chain<'a> {
    environment: &'a Environment<'a>,
    region: &'a str,
    connector: Connector,
    allows_instance_role: bool,
    /// Number of roles that the provider assumes so far.
    roles: usize,
    warnings: Vec<String>,
}

impl<'a> Chain<'a> {
    pub(crate) fn new(
        environment: &'a Environment<'a>,
        region: &'a str,
        transport: &Transport,
        retry: RetryConfig,
        allows_instance_role: bool,
    ) -> Self {
        Self {
            environment,
            region,
            connector: Connector::new(transport.clone(), retry),
            allows_instance_role,
            roles: 0,
            warnings: Vec::new(),
        }
    }

    /// Returns the provider that fetches and renews the credentials.
    pub(crate) fn provider(&mut self) -> Result<AwsCredentialProvider, Rejection> {
        let environment = self.environment;
        let profile = environment.profile();
        let source = Source::first(environment, self.allows_instance_role);

        if source != Some(Source::KeyVariables) {
            self.warnings
                .extend(profile.warnings(&|name| environment.variable(name)));
        }

        let Some(source) = source else {
            return Err(no_credentials(
                "the role of an EC2 instance is used only with --instance-role",
            ));
        };

        let issuer = match source {
            Source::KeyVariables => self.key_variables(),
            Source::WebIdentityVariables(name) => self.web_identity(
                profile,
                environment.setting(ROLE_VARIABLE),
                environment.setting(TOKEN_FILE_VARIABLE),
                &format!(
                    "{name} is set, but a web identity needs both {ROLE_VARIABLE} and {TOKEN_FILE_VARIABLE}; to \
                     assume a role with other credentials, set role_arn in a profile"
                ),
            ),
            Source::Container(name) => container::issuer(environment, &self.connector, self.region, name),
            Source::Instance => instance::issuer(environment, &self.connector),
            Source::Profile(source) => self.profile_issuer(profile, source),
        }?;
        Ok(Cache::provider(issuer))
    }

    /// Returns the warnings about the profile's files that [`Self::provider`] has collected.
    pub(crate) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    fn profile_issuer(&mut self, profile: &Profile, source: ProfileSource) -> Result<Issuer, Rejection> {
        let selected_by = source.describe(profile);

        match source {
            ProfileSource::Role => self.assumed_role(profile),
            ProfileSource::Key => access_key(
                KEY_VARIABLES.map(|name| setting(profile, &name.to_lowercase())),
                &describe_setting(profile, "aws_access_key_id and aws_secret_access_key"),
            ),
            ProfileSource::WebIdentity(_) => self.web_identity(
                profile,
                setting(profile, "role_arn"),
                setting(profile, "web_identity_token_file"),
                &format!(
                    "{selected_by} is incomplete: set role_arn together with web_identity_token_file, source_profile \
                     or credential_source"
                ),
            ),
            ProfileSource::Process => {
                let line = setting(profile, "credential_process").unwrap_or_default();
                Ok(Issuer::Process(CredentialProcess::new(&line).map_err(invalid)?))
            }
            ProfileSource::SignIn(_) => Err(unsupported(&selected_by)),
            ProfileSource::WithoutRole(_) => Err(no_credentials(format!("{selected_by} needs role_arn"))),
            ProfileSource::Missing => Err(no_credentials(format!(
                "AWS_PROFILE or AWS_DEFAULT_PROFILE names a missing profile: add {}, or unset the variable",
                profile.locations()
            ))),
        }
    }

    fn key_variables(&self) -> Result<Issuer, Rejection> {
        access_key(
            KEY_VARIABLES.map(|name| self.environment.variable(name)),
            "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        )
    }

    /// Returns the issuer for a web identity, or `advice` if the role or the token file is missing.
    fn web_identity(
        &self,
        profile: &Profile,
        role_arn: Option<String>,
        token_file: Option<String>,
        advice: &str,
    ) -> Result<Issuer, Rejection> {
        let (Some(role_arn), Some(token_file)) = (role_arn, token_file) else {
            return Err(no_credentials(advice));
        };

        let sts = Sts::new(self.environment, &self.connector, self.region)?;
        let role = WebIdentityRole::new(sts, role_arn, token_file, self.session_name(profile).as_deref());
        Ok(Issuer::WebIdentity(Box::new(role)))
    }

    fn assumed_role(&mut self, profile: &Profile) -> Result<Issuer, Rejection> {
        if setting(profile, "mfa_serial").is_some() {
            return Err(unsupported(&describe_setting(profile, "mfa_serial")));
        }

        self.roles += 1;
        if self.roles > ROLES_MAX {
            return Err(no_credentials(format!(
                "{} is part of a loop, or of a chain of more than {ROLES_MAX} roles",
                describe_setting(profile, "source_profile")
            )));
        }

        let source = match (
            setting(profile, "source_profile"),
            setting(profile, "credential_source"),
        ) {
            (Some(name), None) => self.source_profile(profile, &name)?,
            (None, Some(name)) => self.credential_source(profile, &name)?,
            (None, None) | (Some(_), Some(_)) => {
                return Err(no_credentials(format!(
                    "{} needs exactly one of source_profile and credential_source",
                    describe_setting(profile, "role_arn")
                )));
            }
        };

        Ok(Issuer::Role(Box::new(AssumedRole {
            sts: Sts::new(self.environment, &self.connector, self.region)?,
            source,
            arn: setting(profile, "role_arn").unwrap_or_default(),
            session_name: self.session_name(profile),
            external_id: setting(profile, "external_id"),
            lifetime: session_lifetime(profile)?,
        })))
    }

    /// Returns the issuer for the profile `name`, whose credentials assume the role in `profile`.
    fn source_profile(&mut self, profile: &Profile, name: &str) -> Result<Issuer, Rejection> {
        let selected_by = describe_setting(profile, "source_profile");
        let parent = self.environment.other_profile(name)?;
        if !parent.exists() {
            return Err(no_credentials(format!(
                "{selected_by} names a missing profile: add {}",
                parent.locations()
            )));
        }

        // A profile can be its own source. As in the AWS CLI, the key of a source profile precedes its role.
        let mut sources = ProfileSource::all(&parent);
        if name == profile.name() || sources.contains(&ProfileSource::Key) {
            sources.retain(|source| *source != ProfileSource::Role);
        }
        let Some(&source) = sources.first() else {
            return Err(no_credentials(format!(
                "{selected_by} names the profile {name:?}, which has no credentials"
            )));
        };

        self.profile_issuer(&parent, source)
    }

    /// Returns the issuer that a profile's `credential_source` names.
    fn credential_source(&self, profile: &Profile, name: &str) -> Result<Issuer, Rejection> {
        let selected_by = describe_setting(profile, "credential_source");
        let has_key = self.environment.variable(KEY_VARIABLES[0]).is_some();

        match name.to_ascii_lowercase().as_str() {
            "environment" if has_key => self.key_variables(),
            "environment" => Err(no_credentials(format!(
                "{selected_by} needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
            ))),
            "ecscontainer" => container::issuer(self.environment, &self.connector, self.region, &selected_by),
            "ec2instancemetadata" if self.allows_instance_role => {
                instance::issuer(self.environment, &self.connector)
            }
            "ec2instancemetadata" => Err(no_credentials(format!("{selected_by} needs --instance-role"))),
            _ => Err(no_credentials(format!(
                "{selected_by} must be Environment, EcsContainer or Ec2InstanceMetadata, got {name:?}"
            ))),
        }
    }

    fn session_name(&self, profile: &Profile) -> Option<String> {
        self.environment
            .variable(SESSION_NAME_VARIABLE)
            .or_else(|| setting(profile, "role_session_name"))
    }
}

/// Returns the issuer for a key id, a secret and an optional session token. `names` describes the first two.
fn access_key(values: [Option<String>; 3], names: &str) -> Result<Issuer, Rejection> {
    let is_usable = values.iter().flatten().all(|value| is_header_text(value));

    match values {
        [Some(key_id), Some(secret_key), token] if is_usable => Ok(Issuer::Key(Credentials::new(
            key_id, secret_key, token, None, "key",
        ))),
        _ => Err(invalid(format!("{names} must both be set, to one line of ASCII")).into()),
    }
}

fn session_lifetime(profile: &Profile) -> Result<Option<Duration>, Rejection> {
    let Some(text) = setting(profile, "duration_seconds") else {
        return Ok(None);
    };

    let seconds = text.parse::<u32>().map_err(|_| {
        let name = describe_setting(profile, "duration_seconds");
        invalid(format!("{name} must be a whole number, got {text:?}"))
    })?;
    Ok(Some(Duration::from_secs(seconds.into())))
}

fn no_credentials(advice: impl Into<String>) -> Rejection {
    Rejection::NoCredentials(advice.into())
}

/// Rejects a setting that needs the user to sign in or to type a code.
fn unsupported(name: &str) -> Rejection {
    no_credentials(format!(
        "{name} is not supported; set the variables that `aws configure export-credentials --format env` prints, or \
         select a profile whose credential_process runs `aws configure export-credentials --profile NAME`"
    ))
}
