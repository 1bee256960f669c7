//! Credentials from the program that a profile names in `credential_process`.
//!
//! The provider of `aws-config` is not used, because that provider needs `sh`, which the container image lacks.

use std::process::Stdio;
use std::time::SystemTime;

use aws_credential_types::Credentials;
use aws_smithy_types::date_time::{DateTime, Format};
use serde::Deserialize;
use tokio::io::AsyncReadExt;
use tokio::process::Command;

use super::error::CredentialError;

const OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// A program that prints credentials.
pub(super) struct CredentialProcess {
    program: String,
    arguments: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Output {
    version: u32,
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<String>,
}

impl CredentialProcess {
    /// Splits a command line by a shell's quoting rules, without any expansion, like the AWS CLI.
    pub(super) fn new(line: &str) -> Result<Self, &'static str> {
        let words = shlex::split(line).unwrap_or_default();
        let (program, arguments) = words
            .split_first()
            .ok_or("the profile's credential_process has an open quote")?;
        Ok(Self {
            program: program.clone(),
            arguments: arguments.to_vec(),
        })
    }

    pub(super) async fn credentials(&self) -> Result<Credentials, CredentialError> {
        let output = self.run().await;
        output
            .and_then(|output| parse(&output, SystemTime::now()))
            .map_err(|cause| CredentialError::denied(format!("the program, {}, {cause}", self.program)))
    }

    /// Runs the program and returns its standard output. Standard input and standard error are inherited, so that the
    /// program can prompt the user and explain a failure.
    async fn run(&self) -> Result<Vec<u8>, String> {
        let mut child = Command::new(&self.program)
            .args(&self.arguments)
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| format!("cannot be started: {error}"))?;

        let mut output = Vec::new();
        let stdout = child.stdout.take().expect("the output is piped");
        let read = stdout.take(OUTPUT_BYTES_MAX).read_to_end(&mut output).await;
        match read.and(child.wait().await) {
            Ok(status) if status.success() => Ok(output),
            Ok(status) => Err(format!("has ended with {status}")),
            Err(error) => Err(format!("cannot be read: {error}")),
        }
    }
}

/// Parses the program's output. Errors never quote the output, which may contain a secret.
fn parse(output: &[u8], now: SystemTime) -> Result<Credentials, String> {
    // The program may print a file that an editor has saved with a byte order mark.
    let text = input::decode(output).unwrap_or_default();
    let output = serde_json::from_str::<Output>(&text)
        .ok()
        .filter(|output| output.version == 1)
        .ok_or("must print JSON with \"Version\": 1, AccessKeyId and SecretAccessKey")?;

    let expiry = match output.expiration.as_deref() {
        None | Some("") => None,
        Some(text) => {
            let expiry = DateTime::from_str(text, Format::DateTimeWithOffset)
                .ok()
                .and_then(|time| SystemTime::try_from(time).ok())
                .ok_or("prints an Expiration that is not an RFC 3339 timestamp")?;
            if expiry < now {
                return Err(format!("prints credentials that have expired at {text}"));
            }
            Some(expiry)
        }
    };

    Ok(Credentials::new(
        output.access_key_id,
        output.secret_access_key,
        output.session_token,
        expiry,
        "process",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_line_is_split_at_spaces_outside_of_quotes() {
        let process =
            CredentialProcess::new(r#""/my tools/get"  --as='a "b"' c\ d "" "e\"\f" $HOME"#).unwrap();
        assert_eq!(process.program, "/my tools/get");
        assert_eq!(process.arguments, ["--as=a \"b\"", "c d", "", "e\"\\f", "$HOME"]);
        assert!(CredentialProcess::new("get 'a").is_err());
    }

    #[test]
    fn the_output_may_have_a_byte_order_mark() {
        let output = concat!(
            "\u{feff}",
            r#"{"Version":1,"AccessKeyId":"a","SecretAccessKey":"b"}"#,
            "\r\n"
        );
        assert!(parse(output.as_bytes(), SystemTime::UNIX_EPOCH).is_ok());
    }
}
