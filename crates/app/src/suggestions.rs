//! Tips for a command, an option or a value that does not exist.

use std::ffi::OsString;
use std::path::Path;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command, Error};
use cli::suggestion;

use crate::{aliases, synonyms};

/// Holdfast's options, each with its names in other tools. An option is suggested only if the command has it.
const OPTIONS: [(&str, &[&str]); 10] = [
    ("endpoint", &["--endpoint-url", "--url", "--server", "--host"]),
    ("context", &["--profile"]),
    ("tenant", &["--namespace"]),
    ("json", &["--output", "--format", "-o"]),
    ("yes", &["--force", "-f", "-y"]),
    ("body", &["--message-body", "--message", "-m"]),
    ("attr", &["--message-attributes"]),
    ("group", &["--message-group-id"]),
    ("dedup", &["--message-deduplication-id"]),
    ("payload", &["--args", "--body", "--input"]),
];

/// Inserts `serve` if the binary is invoked as `shared-sqs` without a command, so that existing scripts and systemd
/// units of that server keep working.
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

/// A suggestion for a word that clap rejected.
enum Tip {
    /// A sentence, for a word whose meaning is known.
    Advice(String),
    /// A name with a similar spelling, and the context under which clap prints the name.
    Spelling(ContextKind, String),
}

/// Replaces clap's suggestions, which include names that only share a few letters with the rejected word. The error
/// gets a tip only for a known synonym or a likely typo.
pub(crate) fn explain(mut error: Error, root: &Command, arguments: &[OsString]) -> Error {
    let words: Vec<_> = arguments
        .iter()
        .skip(1)
        .filter_map(|word| word.to_str())
        .collect();

    if error.kind() == ErrorKind::UnknownArgument {
        // Remove clap's suggestion to pass the unknown option as a value.
        error.remove(ContextKind::Suggested);
    }
    error.remove(ContextKind::SuggestedSubcommand);
    error.remove(ContextKind::SuggestedValue);
    if error.remove(ContextKind::SuggestedArg).is_some() {
        // Clap also writes the option that it suggests into the usage line.
        let mut built = root.clone();
        built.build();
        if let Some(&command) = path_of(&built, &words).last() {
            let usage = command.clone().render_usage();
            error.insert(ContextKind::Usage, ContextValue::StyledStr(usage));
        }
    }

    match tip_for(&error, root, &words) {
        Some(Tip::Advice(text)) => {
            error.insert(
                ContextKind::Suggested,
                ContextValue::StyledStrs(vec![text.into()]),
            );
        }
        Some(Tip::Spelling(kind, name)) => {
            error.insert(kind, ContextValue::String(name));
        }
        None => {}
    }
    error
}

fn tip_for(error: &Error, root: &Command, words: &[&str]) -> Option<Tip> {
    let text = |kind| error.get(kind).map(ToString::to_string);

    if error.kind() == ErrorKind::UnknownArgument {
        let option = text(ContextKind::InvalidArg)?;
        let path = path_of(root, words);
        let advice = option_tip(&path, &option, words).map(Tip::Advice);
        advice.or_else(|| similar_option(&path, &option))
    } else if let Some(ContextValue::Strings(valid)) = error.get(ContextKind::ValidValue) {
        value_tip(&text(ContextKind::InvalidValue)?, valid)
    } else if error.kind() == ErrorKind::InvalidSubcommand {
        command_tip(root, words, &text(ContextKind::InvalidSubcommand)?)
    } else {
        None
    }
}

/// Returns the chain of subcommands that `words` names, outermost first. Options between the subcommands are skipped.
fn path_of<'a>(root: &'a Command, words: &[&str]) -> Vec<&'a Command> {
    let mut path = Vec::new();
    for word in words {
        let parent = path.last().copied().unwrap_or(root);
        path.extend(parent.find_subcommand(word));
    }
    path
}

fn command_tip(root: &Command, words: &[&str], unknown: &str) -> Option<Tip> {
    let at = words.iter().position(|word| *word == unknown)?;
    let path = path_of(root, &words[..at]);
    let synonym = match path.first() {
        Some(group) => synonyms::in_group(root, group, unknown),
        None => synonyms::at_top(root, unknown, words.get(at + 1).unwrap_or(&"")),
    };
    if let Some(ours) = synonym {
        return Some(Tip::Advice(format!("did you mean `holdfast {ours}`?")));
    }

    let parent = path.last().copied().unwrap_or(root);
    let names = parent.get_subcommands().map(Command::get_name);
    let name = suggestion(unknown, names.chain(["help"]))?;
    Some(Tip::Spelling(ContextKind::SuggestedSubcommand, name.to_owned()))
}

fn value_tip(typed: &str, valid: &[String]) -> Option<Tip> {
    if let Some(ours) = synonyms::value(typed, valid) {
        return Some(Tip::Advice(format!("did you mean `{ours}`?")));
    }

    let name = suggestion(typed, valid.iter().map(String::as_str))?;
    Some(Tip::Spelling(ContextKind::SuggestedValue, name.to_owned()))
}

fn similar_option(path: &[&Command], option: &str) -> Option<Tip> {
    let arguments = path.iter().flat_map(|command| command.get_arguments());
    let shown = arguments.filter(|argument| !argument.is_hide_set());
    let mut names: Vec<_> = shown.filter_map(Arg::get_long).collect();
    names.push("help");
    if path.is_empty() {
        names.push("version");
    }

    let typed = option.strip_prefix("--")?;
    let name = suggestion(typed, names).filter(|name| *name != typed)?;
    Some(Tip::Spelling(ContextKind::SuggestedArg, format!("--{name}")))
}

fn option_tip(path: &[&Command], option: &str, words: &[&str]) -> Option<String> {
    let arguments = || path.iter().flat_map(|command| command.get_arguments());
    let has = |long: &str| arguments().any(|argument| argument.get_long() == Some(long));
    if arguments().flat_map(aliases::flags_of).any(|flag| flag == option) {
        return Some("put this option after the command".to_owned());
    }

    // `--output` and `-o` can also name a file, for which `--json` is no substitute.
    let wants_json = words
        .iter()
        .any(|word| *word == "json" || word.ends_with("=json"));
    if let Some((ours, _)) = OPTIONS
        .iter()
        .find(|(ours, others)| others.contains(&option) && has(ours) && (*ours != "json" || wants_json))
    {
        return Some(format!("use --{ours}"));
    }

    let takes = |id: &str| arguments().any(|argument| argument.is_positional() && argument.get_id() == id);
    let tip = match option {
        "--fifo" => "a queue or topic is FIFO if its name ends with .fifo",
        "--region" if has("endpoint") => "set AWS_REGION, or save the region in a context",
        "--token" | "--admin-token" if has("endpoint") => {
            "set HOLDFAST_ADMIN_TOKEN, or save the token in a context"
        }
        "--endpoint" if takes("url") => "give the URL as an argument, without --endpoint",
        "--queue" | "--queue-url" | "--queue-name" | "--topic" | "--topic-arn" | "--name"
            if takes("queue") || takes("topic") || takes("name") =>
        {
            "give the name as an argument, without an option"
        }
        _ => return None,
    };
    Some(tip.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(line: &str) -> String {
        let words: Vec<_> = ["holdfast"]
            .into_iter()
            .chain(line.split(' '))
            .map(OsString::from)
            .collect();
        let error = crate::command().try_get_matches_from(&words).unwrap_err();
        explain(error, &crate::command(), &words).to_string()
    }

    #[test]
    fn a_word_of_another_tool_leads_to_the_command() {
        for (line, expected) in [
            ("create queue orders", "queue create"),
            ("create topic events", "topic create"),
            ("list", "queue list"),
            ("rm q", "queue delete"),
            ("purge orders", "queue purge"),
            ("start", "serve"),
            ("jobs retry q", "jobs replay"),
            ("jobs --json kill q/1", "jobs cancel"),
            ("jobs delete q/1", "jobs discard"),
            ("jobs dead", "jobs quarantine"),
            ("messages list q", "peek"),
            ("messages ls", "peek"),
            ("queue send q", "send"),
            ("get queues", "queue list"),
            ("get nodes", "cluster status"),
            ("describe job q/1", "jobs show"),
            ("accounts", "tenant list"),
            ("subscriptions add", "sub create"),
            ("key delete K", "key revoke"),
            ("sqs send-message", "send"),
            ("sqs delete-message", "ack"),
            ("sqs get-queue-attributes", "queue show"),
            ("sns list-topics", "topic list"),
            ("config use-context c", "context use"),
            ("backup restore d", "restore"),
        ] {
            let text = error_of(line);
            assert!(text.contains(&format!("`holdfast {expected}`")), "{line}: {text}");
        }
    }

    #[test]
    fn a_typo_keeps_its_tip_and_no_tip_leads_to_an_unrelated_group() {
        assert!(error_of("stauts").contains("'status'"));
        assert!(!error_of("topic purge t").contains("queue"));
    }

    #[test]
    fn an_option_of_another_tool_leads_to_ours() {
        for (line, expected) in [
            ("--endpoint-url U queue list", "use --endpoint"),
            ("queue list -o json", "use --json"),
            ("queue purge q --force", "use --yes"),
            ("--yes queue purge q", "after the command"),
            ("send --queue-url U", "as an argument"),
            ("cluster drain --endpoint U", "as an argument"),
            ("queue set q --fifo", "ends with .fifo"),
        ] {
            let text = error_of(line);
            assert!(text.contains(expected), "{line}: {text}");
        }
        assert!(!error_of("queue list --force").contains("--yes"));
    }

    #[test]
    fn a_misspelled_option_or_value_gets_a_tip() {
        for (line, expected) in [
            ("queue create q --visiblity 3", "exists: '--visibility'"),
            ("jobs list --state runing", "exists: 'running'"),
            ("jobs list --state failed", "did you mean `quarantined`?"),
            ("peek q --state running", "did you mean `in-flight`?"),
        ] {
            let text = error_of(line);
            assert!(text.contains(expected), "{line}: {text}");
        }
    }

    #[test]
    fn a_word_that_only_shares_some_letters_gets_no_tip() {
        for (line, wrong) in [
            ("queue list --count 5", "--context"),
            ("queue list -n 5", "--tenant"),
            ("redis status --tenant shop", "--endpoint"),
            ("export q --output saved.jsonl", "--json"),
            ("backup rotate", "create"),
        ] {
            let text = error_of(line);
            assert!(
                !text.contains("similar") && !text.contains(wrong),
                "{line}: {text}"
            );
        }
    }

    #[test]
    fn an_unknown_option_is_no_value() {
        let text = error_of("send orders -z hello");
        assert!(text.contains("-z") && !text.contains("-- -z"), "{text}");
    }
}
