//! Credentials from the program that a profile names in `credential_process`.

use std::process::Stdio;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use serde::Deserialize;
use tokio::io::AsyncReadExt;
use tokio::process::Command;
use tokio::time::timeout;

use super::cache::{Issued, Issuer};
use super::error::CredentialError;

/// Timeout for the credential program, long enough for the user to type a second factor.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(60);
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
    pub(super) fn new(line: &str) -> Result<Self, String> {
        let words = split(line).unwrap_or_default();
        let (program, arguments) = words
            .split_first()
            .ok_or("the profile's credential_process has an open quote")?;
        Ok(Self {
            program: program.clone(),
            arguments: arguments.to_vec(),
        })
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

#[async_trait]
impl Issuer for CredentialProcess {
    async fn issue(&self) -> object_store::Result<Issued> {
        timeout(PROCESS_TIMEOUT, self.run())
            .await
            .unwrap_or_else(|_| Err(format!("has not ended within {} s", PROCESS_TIMEOUT.as_secs())))
            .and_then(|output| parse(&output, SystemTime::now()))
            .map_err(|cause| {
                let cause = format!("the profile's credential_process, {}, {cause}", self.program);
                CredentialError::denied(cause).into()
            })
    }
}

/// Parses the program's output. Errors never quote the output, which may contain a secret.
fn parse(output: &[u8], now: SystemTime) -> Result<Issued, String> {
    // The program may print a file that an editor has saved with a byte order mark.
    let text = input::decode(output).unwrap_or_default();
    let output = serde_json::from_str::<Output>(&text)
        .ok()
        .filter(|output| output.version == 1)
        .ok_or("must print JSON with \"Version\": 1, AccessKeyId and SecretAccessKey")?;

    let issued = Issued::new(
        &output.access_key_id,
        &output.secret_access_key,
        output.session_token.as_deref().unwrap_or_default(),
        output.expiration.as_deref().unwrap_or_default(),
    )
    .map_err(|defect| format!("prints {defect}"))?;

    if let Some(end) = issued.expires_at
        && SystemTime::try_from(end).is_ok_and(|end| end < now)
    {
        return Err(format!("prints credentials that have expired at {end}"));
    }
    Ok(issued)
}

/// Splits a command line by a shell's quoting rules, without any expansion, like the AWS CLI. Returns `None` if a quote
/// is not closed.
fn split(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    let mut chars = line.chars().peekable();

    while let Some(c) = chars.next() {
        match (quote, c) {
            (None, ' ' | '\t') => words.extend(word.take()),
            (None, '"' | '\'') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (Some(open), _) if c == open => quote = None,
            (None, '\\') => word.get_or_insert_default().push(chars.next()?),
            (Some('"'), '\\') => {
                let escaped = chars.next_if(|next| matches!(next, '"' | '\\'));
                word.get_or_insert_default().push(escaped.unwrap_or(c));
            }
            _ => word.get_or_insert_default().push(c),
        }
    }

    words.extend(word);
    quote.is_none().then_some(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_line_is_split_at_spaces_outside_of_quotes() {
        let words = split(r#""/my tools/get"  --as='a "b"' c\ d "" "e\"\f" $HOME"#).unwrap();
        assert_eq!(
            words,
            ["/my tools/get", "--as=a \"b\"", "c d", "", "e\"\\f", "$HOME"]
        );
        assert_eq!(split("get 'a"), None);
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
