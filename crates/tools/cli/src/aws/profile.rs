//! Selects the AWS profile of a command. Also implements `aws configure get` and `aws configure set`, which init
//! scripts often run first.

use aws_profile::{DEFAULT_PROFILE, Profile, Variables};

use super::arguments::Options;
use super::exit::Exit;

/// Reads the profile named by `--profile`, `AWS_PROFILE` or `AWS_DEFAULT_PROFILE`, or else the default profile.
pub(super) fn chosen(globals: &Options, variable: Variables<'_>) -> Result<Profile, Exit> {
    let profile = match globals.value("profile") {
        Some(name) => Profile::with_name(name, variable),
        None => Profile::from_environment(variable),
    };
    profile.map_err(Exit::failed)
}

/// Runs `aws configure`, and returns the output.
pub(super) fn configure(
    words: &[String],
    globals: &Options,
    variable: Variables<'_>,
) -> Result<String, Exit> {
    let locate = |setting: &str| match split_profile(setting) {
        Some((profile, name)) => {
            let profile = Profile::with_name(profile, variable).map_err(Exit::failed)?;
            Ok::<_, Exit>((profile, name.to_owned()))
        }
        None => Ok((chosen(globals, variable)?, setting.to_owned())),
    };

    match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["get", setting] => {
            let (profile, name) = locate(setting)?;
            let unset = Exit {
                code: 1,
                text: String::new(),
            };
            Ok(profile.setting(&name).ok_or(unset)? + "\n")
        }

        ["set", setting, value] if !setting.contains(['\n', '=']) && !value.contains('\n') => {
            let (profile, name) = locate(setting)?;
            profile.set(&name, value).map_err(Exit::failed)?;
            Ok(String::new())
        }

        ["list"] => {
            let profile = chosen(globals, variable)?;
            let line = |name| Some(format!("{name} = {}\n", profile.setting(name)?));
            Ok(["aws_access_key_id", "region", "output", "endpoint_url"]
                .into_iter()
                .filter_map(line)
                .collect())
        }

        _ => Err(Exit::usage(
            "configure takes `get NAME`, `set NAME VALUE` with a value of one line, or `list`",
        )),
    }
}

/// Returns whether a setting is nested in another, as in `default.s3.addressing_style`.
pub(super) fn is_nested(setting: &str) -> bool {
    split_profile(setting)
        .map_or(setting, |(_, name)| name)
        .contains('.')
}

/// Splits `default.region` or `profile.NAME.region` into the profile and the setting.
fn split_profile(setting: &str) -> Option<(&str, &str)> {
    let named = setting
        .strip_prefix("profile.")
        .and_then(|rest| rest.split_once('.'));
    named.or_else(|| Some((DEFAULT_PROFILE, setting.strip_prefix("default.")?)))
}
