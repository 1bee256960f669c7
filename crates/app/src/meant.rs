//! What somebody meant who named a verb or an option that there is not.

use std::ffi::OsString;
use std::path::Path;

use clap::Error;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::command;

/// Verbs of other tools, and ours that do the same.
const OTHERS: [(&str, &str); 8] = [
    ("start", "serve"),
    ("run", "serve"),
    ("server", "serve"),
    ("up", "serve"),
    ("ls", "queue list"),
    ("rm", "queue delete"),
    ("subscribe", "sub create"),
    ("consume", "receive"),
];

/// Adds `serve` if the binary is called `shared-sqs` and no verb follows, so that the commands and units of that server keep working.
pub(crate) fn with_verb(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let is_old = arguments
        .first()
        .is_some_and(|program| Path::new(program).ends_with("shared-sqs"));
    if is_old
        && arguments
            .get(1)
            .is_none_or(|first| first.as_encoded_bytes().starts_with(b"-") && first != "--version")
    {
        arguments.insert(1, "serve".into());
    }
    arguments
}

/// Puts the right suggestion into an error of clap, which knows similar names and nothing else.
pub(crate) fn explain(mut error: Error) -> Error {
    if error.kind() == ErrorKind::UnknownArgument {
        // It would be to pass the option as a value.
        error.remove(ContextKind::Suggested);
    }
    if let Some(ContextValue::String(name)) = error.get(ContextKind::InvalidSubcommand)
        && let Some(verb) = verb(name)
    {
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::Strings(vec![verb]),
        );
    }
    error
}

/// Returns the verb that does what this word says, of queues first.
fn verb(name: &str) -> Option<String> {
    if let Some((_, ours)) = OTHERS.iter().find(|(other, _)| *other == name) {
        return Some((*ours).to_owned());
    }
    let command = command();
    let has_it = |group: &&clap::Command| group.find_subcommand(name).is_some();
    let group = command.get_subcommands().find(has_it)?;
    Some(format!("{} {name}", group.get_name()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_of_another_tool_leads_to_the_verb() {
        for (line, expected) in [
            ("create queue orders", "'queue create'"),
            ("list", "'queue list'"),
            ("purge orders", "'queue purge'"),
            ("start", "'serve'"),
            ("stauts", "'status'"),
        ] {
            let words = ["holdfast"].into_iter().chain(line.split(' '));
            let error = explain(command().try_get_matches_from(words).unwrap_err());
            let text = error.to_string();
            assert!(text.contains(expected), "{line}: {text}");
        }
    }

    #[test]
    fn an_unknown_option_is_no_value() {
        let words = ["holdfast", "send", "orders", "-m", "hello"];
        let text = explain(command().try_get_matches_from(words).unwrap_err()).to_string();
        assert!(text.contains("-m") && !text.contains("-- -m"), "{text}");
    }
}
