//! Chooses among the sources of credentials that are set.
//!
//! A source counts as set if any of its settings is. An incomplete or unsupported source is therefore rejected, instead
//! of being skipped in favour of another identity.

use aws_profile::Profile;

use super::container;
use crate::environment::{Environment, trimmed};

/// The variables of an access key. A profile uses the same names in lower case.
pub(super) const KEY_VARIABLES: [&str; 3] =
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
pub(super) const ROLE_VARIABLE: &str = "AWS_ROLE_ARN";
pub(super) const SESSION_NAME_VARIABLE: &str = "AWS_ROLE_SESSION_NAME";
pub(super) const TOKEN_FILE_VARIABLE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";

/// The profile settings of IAM Identity Center and of `aws login`.
const SIGN_IN_SETTINGS: [&str; 5] = [
    "sso_session",
    "sso_start_url",
    "sso_account_id",
    "sso_role_name",
    "login_session",
];

/// A source of credentials. A variant's text is the setting that selects the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    KeyVariables,
    WebIdentityVariables(&'static str),
    Container(&'static str),
    Instance,
    Profile(ProfileSource),
}

/// A source of credentials in a profile. A variant's text is the setting that selects the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProfileSource {
    /// A role that is assumed with other credentials.
    Role,
    Key,
    WebIdentity(&'static str),
    Process,
    /// A session that the user starts in a browser.
    SignIn(&'static str),
    /// Credentials for assuming a role, in a profile that names no role.
    WithoutRole(&'static str),
    /// A named profile that neither file has.
    Missing,
}

impl Source {
    /// Returns the source with the highest priority among those that are set.
    pub(super) fn first(environment: &Environment<'_>, allows_instance_role: bool) -> Option<Self> {
        let is_set = |name: &&str| environment.variable(name).is_some();
        let web_identity = [ROLE_VARIABLE, TOKEN_FILE_VARIABLE].into_iter().find(is_set);

        let mut sources = Vec::new();
        if KEY_VARIABLES.into_iter().take(2).any(|name| is_set(&name)) {
            sources.push(Self::KeyVariables);
        }
        sources.extend(web_identity.map(Self::WebIdentityVariables));
        sources.extend(container::VARIABLES.into_iter().find(is_set).map(Self::Container));
        if allows_instance_role {
            sources.push(Self::Instance);
        }

        let profile = environment.profile();
        sources.extend(ProfileSource::all(profile).into_iter().map(Self::Profile));

        sources.into_iter().min_by_key(|source| source.rank(profile))
    }

    /// Returns the source's position in the order. Unlike in the AWS CLI, a program or session in the default profile
    /// comes last, so that a user's own settings never override the role of a deployed backup job.
    fn rank(self, profile: &Profile) -> u8 {
        let uses_key_variables = setting(profile, "credential_source")
            .is_some_and(|name| name.eq_ignore_ascii_case("Environment"));

        match self {
            Self::Profile(ProfileSource::Role) if uses_key_variables => 0,
            Self::KeyVariables => 1,
            Self::Profile(ProfileSource::Role | ProfileSource::Key) => 2,
            Self::WebIdentityVariables(_) => 3,
            Self::Profile(_) if !profile.is_default() => 4,
            Self::Container(_) => 5,
            Self::Instance => 6,
            Self::Profile(_) => 7,
        }
    }
}

impl ProfileSource {
    /// Returns the sources that a profile sets, highest priority first.
    pub(super) fn all(profile: &Profile) -> Vec<Self> {
        if !profile.is_default() && !profile.exists() {
            return vec![Self::Missing];
        }

        let has = |name: &str| setting(profile, name).is_some();
        let first_of = |names: &[&'static str]| names.iter().copied().find(|name| has(name));
        let has_key = has("aws_access_key_id") || has("aws_secret_access_key");
        let role_source = first_of(&["source_profile", "credential_source"]);
        let assumes_role =
            has("role_arn") && !has("web_identity_token_file") && (role_source.is_some() || has_key);

        let mut sources = Vec::new();
        if assumes_role {
            sources.push(Self::Role);
        }
        if has_key {
            sources.push(Self::Key);
        }
        if !assumes_role {
            sources.extend(first_of(&["role_arn", "web_identity_token_file"]).map(Self::WebIdentity));
        }
        if has("credential_process") {
            sources.push(Self::Process);
        }
        sources.extend(first_of(&SIGN_IN_SETTINGS).map(Self::SignIn));
        if !has("role_arn") {
            sources.extend(role_source.map(Self::WithoutRole));
        }

        sources
    }

    /// Names the setting that selects the source, for a message.
    pub(super) fn describe(self, profile: &Profile) -> String {
        let name = match self {
            Self::Role => "role_arn",
            Self::Key => "aws_access_key_id",
            Self::Process => "credential_process",
            Self::WebIdentity(name) | Self::SignIn(name) | Self::WithoutRole(name) => name,
            Self::Missing => return format!("the missing profile {:?} in AWS_PROFILE", profile.name()),
        };
        describe_setting(profile, name)
    }
}

/// Returns a setting of a profile. An empty setting is treated as unset.
pub(super) fn setting(profile: &Profile, name: &str) -> Option<String> {
    trimmed(profile.setting(name))
}

/// Names a setting and its profile, for a message.
pub(super) fn describe_setting(profile: &Profile, name: &str) -> String {
    format!("{name} in the profile {:?}", profile.name())
}
