//! Builds the commands that findings suggest.
//!
//! Operators paste these commands in a hurry, so no command deletes messages, moves them without asking, or contains a
//! placeholder.

use super::list::Finding;

/// Returns a command that takes no arguments from the finding.
pub(super) fn plain(verb: &str) -> Option<String> {
    Some(command(verb, &[], None))
}

/// Returns a command for the finding's queue.
pub(super) fn on_queue(verb: &str, Finding { subject, .. }: &Finding) -> Option<String> {
    Some(command(
        verb,
        &[subject.queue.as_deref()?],
        Some(subject.account_name()?),
    ))
}

/// Returns a command for the finding's topic.
pub(super) fn on_topic(verb: &str, Finding { subject, .. }: &Finding) -> Option<String> {
    Some(command(
        verb,
        &[subject.topic.as_deref()?],
        Some(subject.account_name()?),
    ))
}

/// Returns the command that lists the jobs of a finding.
pub(super) fn list_jobs(finding: &Finding) -> Option<String> {
    let Finding { subject, numbers, .. } = finding;
    let filters = [
        ("state", &numbers.job_state),
        ("kind", &numbers.kind),
        ("code", &numbers.error_code),
    ];

    let options: String = filters
        .into_iter()
        .filter_map(|(name, value)| Some(option(name, value.as_deref()?)))
        .collect();

    Some(command(
        &format!("jobs list{options}"),
        &[subject.queue.as_deref()?],
        Some(subject.account_name()?),
    ))
}

/// Formats an option as ` --name value`, or as ` --name=value` if the value starts with a hyphen and would be parsed as
/// another option.
pub(super) fn option(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!(" --{name}{separator}{}", quote(value))
}

/// Formats a `holdfast` command line from a verb, positional arguments and an optional account.
pub(super) fn command(verb: &str, names: &[&str], account: Option<&str>) -> String {
    let tenant = account.map_or_else(String::new, |account| option("tenant", account));
    let arguments: String = names.iter().map(|name| format!(" {}", quote(name))).collect();

    // A queue name may start with a hyphen, so `--` keeps the name from being parsed as an option.
    if names.iter().any(|name| name.starts_with('-')) {
        format!("holdfast {verb}{tenant} --{arguments}")
    } else {
        format!("holdfast {verb}{arguments}{tenant}")
    }
}

/// Quotes a word for a POSIX shell, if the word needs quoting.
pub(super) fn quote(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./:".contains(letter);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_and_an_error_code_stay_values() {
        let mut finding = Finding {
            code: "retrying".to_owned(),
            ..Finding::default()
        };
        finding.subject.queue = Some("-q".to_owned());
        finding.subject.tenant = Some("shop".to_owned());
        finding.numbers.kind = Some("a b".to_owned());
        finding.numbers.error_code = Some("-32601".to_owned());
        assert_eq!(
            finding.build_remedy().unwrap(),
            "holdfast jobs list --kind 'a b' --code=-32601 --tenant shop -- -q"
        );
    }

    #[test]
    fn a_name_stays_one_argument() {
        for (name, expected) in [
            ("a.fifo", "holdfast peek a.fifo --tenant shop"),
            ("--help", "holdfast peek --tenant shop -- --help"),
            ("it's $x", r"holdfast peek 'it'\''s $x' --tenant shop"),
        ] {
            assert_eq!(command("peek", &[name], Some("shop")), expected);
        }
    }
}
