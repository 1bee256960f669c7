//! The failure of a command: four lines of text for users, one JSON object for programs, and an exit code.

use std::fmt;
use std::process::ExitCode;

use serde::Serialize;
use serde_json::Value;
use types::Reason;

use crate::display::output::{complain, print, print_line};
use crate::invocation::hints::with_account;

/// The kinds of failure that a script can distinguish by exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    /// Any failure that has no more specific kind.
    Failed,
    /// An argument is invalid.
    Usage,
    /// Only part of the work was done.
    Partial,
    /// The named resource does not exist.
    NotFound,
    /// The resource is not in the state that the command needs.
    Precondition,
    /// The server does not accept the credentials.
    Auth,
    /// The server is unavailable. The command can be retried.
    Unavailable,
    /// A check found damaged or lost data.
    Damage,
    /// The user interrupted the command.
    Interrupted,
    /// A dry run reached its first change. This ends the command, but is not an error.
    DryRun,
}

impl Kind {
    pub(crate) const fn exit_code(self) -> u8 {
        match self {
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Partial => 3,
            Self::NotFound => 4,
            Self::Precondition => 5,
            Self::Auth => 6,
            Self::Unavailable => 7,
            Self::Damage => 8,
            Self::Interrupted => 130,
            Self::DryRun => 0,
        }
    }

    const fn word(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Usage => "usage",
            Self::Partial => "partial",
            Self::NotFound => "not_found",
            Self::Precondition => "precondition",
            Self::Auth => "auth",
            Self::Unavailable => "unavailable",
            Self::Damage => "damage",
            Self::Interrupted => "interrupted",
            Self::DryRun => "dry_run",
        }
    }
}

/// A failure of a command: what failed, the cause, and a hint on what to try.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) kind: Kind,
    pub(crate) what: String,
    pub(crate) cause: String,
    pub(crate) hint: String,
    /// The server's error document, if there was one. For a dry run, the description of the change.
    pub(crate) document: Option<Value>,
    /// The error code and reason, for callers to branch on. The text fields quote names and values, so they are only
    /// for display.
    pub(crate) identity: Option<Box<Identity>>,
}

/// The code of a failure, usually the server's, and its reason. It is boxed to keep [`Failure`], and thus every
/// `Result`, small.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    code: String,
    reason: Option<Reason>,
}

#[derive(Serialize)]
struct Document<'a> {
    error: Fields<'a>,
}

#[derive(Serialize)]
struct Fields<'a> {
    code: &'static str,
    message: &'a str,
    cause: &'a str,
    hint: &'a str,
    retryable: bool,
}

impl Failure {
    pub(crate) fn new(
        kind: Kind,
        what: impl Into<String>,
        cause: impl Into<String>,
        hint: impl Into<String>,
    ) -> Self {
        Self {
            kind,
            what: what.into(),
            cause: cause.into(),
            hint: hint.into(),
            document: None,
            identity: None,
        }
    }

    /// Adds the code and the reason.
    pub(crate) fn with_code(mut self, code: &str, reason: Option<Reason>) -> Self {
        let code = client::bare_code(code).to_owned();
        self.identity = Some(Box::new(Identity { code, reason }));
        self
    }

    /// Returns the error code as normalized by [`client::bare_code`], or an empty string if there is none.
    pub(crate) fn code(&self) -> &str {
        self.identity.as_ref().map_or("", |identity| &identity.code)
    }

    /// Returns the specific reason, which distinguishes errors that share a code.
    pub(crate) fn reason(&self) -> Option<Reason> {
        self.identity.as_ref()?.reason
    }

    /// Returns whether the key is valid but lacks permission. That includes a suspended account.
    pub(crate) fn is_denied(&self) -> bool {
        matches!(self.code(), "AccessDenied" | "AuthorizationError")
    }

    /// Returns whether the server lacks the route.
    pub(crate) fn is_unknown_path(&self) -> bool {
        self.reason() == Some(Reason::NoSuchPath)
    }

    /// Returns whether the server lacks the SQS or SNS action, as one that is not Holdfast may.
    pub(crate) fn is_unknown_action(&self) -> bool {
        matches!(
            self.code(),
            "InvalidAction" | "UnknownOperation" | "UnsupportedOperation"
        )
    }

    /// Prints the failure to standard error, and returns its exit code. A dry run's preview is requested output, so it
    /// goes to standard output.
    pub(crate) fn report(&self, as_json: bool) -> ExitCode {
        match &self.document {
            Some(change) if self.kind == Kind::DryRun && as_json => return print_line(change),
            _ if self.kind == Kind::DryRun => return print_line(&self.what),
            Some(_) | None => {}
        }

        if as_json {
            complain(self.json());
        } else {
            complain(self);
        }
        ExitCode::from(self.kind.exit_code())
    }

    /// Returns the code that the report shows.
    fn word(&self) -> &'static str {
        if self.reason() == Some(Reason::Protected) {
            Reason::Protected.name()
        } else {
            self.kind.word()
        }
    }

    /// Returns the cause, or the server's error code if the cause would only repeat the first line.
    fn shown_cause(&self) -> String {
        let plain = |text: &str| text.trim_end_matches([' ', '.']).to_lowercase();
        let cause = client::without_aws_prefix(&self.cause);
        if self.code().is_empty() || plain(cause) != plain(&self.what) {
            return self.cause.clone();
        }

        format!("the server returned {}", self.code())
    }

    fn json(&self) -> String {
        let document = Document {
            error: Fields {
                code: self.word(),
                message: &self.what,
                cause: &self.cause,
                hint: &with_account(&self.hint),
                retryable: self.kind == Kind::Unavailable,
            },
        };
        serde_json::to_string(&document).expect("plain values always encode")
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Continuation lines are indented, so that text from a server cannot be mistaken for a line of this report.
        let indented = |text: &str| text.replace('\n', "\n         ");
        writeln!(f, "error: {}", indented(&self.what))?;
        writeln!(f, "  cause: {}", indented(&self.shown_cause()))?;
        writeln!(f, "  try:   {}", indented(&with_account(&self.hint)))?;
        write!(f, "  code:  {} (exit {})", self.word(), self.kind.exit_code())
    }
}

/// Splits a message of the form `cause; hint` at its last semicolon. A message without one gets `usual` as its hint.
pub(crate) fn advised<'a>(cause: &'a str, usual: &'a str) -> (&'a str, &'a str) {
    cause.rsplit_once("; ").unwrap_or((cause, usual))
}

/// Prints a command's output or failure, and returns the exit code.
pub(crate) fn finish(done: Result<String, Failure>, as_json: bool) -> ExitCode {
    match done {
        Ok(text) => print(text),
        Err(failure) => failure.report(as_json),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_does_not_repeat_the_first_line() {
        let failure = Failure::new(
            Kind::NotFound,
            "There is no such task.",
            "there is no such task",
            "list",
        );
        let text = failure.with_code("not_found", None).to_string();
        assert!(text.contains("cause: the server returned not_found\n"), "{text}");
    }

    #[test]
    fn both_forms_say_the_same() {
        let failure = Failure::new(Kind::Unavailable, "no \"answer\"", "refused", "start a server");
        assert_eq!(
            failure.to_string(),
            "error: no \"answer\"\n  cause: refused\n  try:   start a server\n  code:  unavailable (exit 7)"
        );
        assert_eq!(
            failure.json(),
            r#"{"error":{"code":"unavailable","message":"no \"answer\"","cause":"refused","hint":"start a server","retryable":true}}"#
        );
    }
}
