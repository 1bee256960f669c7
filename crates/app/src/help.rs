//! `holdfast --help`: the commands under group headings, which clap has only for options.

use clap::Command;

/// Each heading with its commands. A test fails unless every command is in exactly one group.
pub(crate) const GROUPS: [(&str, &[&str]); 8] = [
    ("Server", &["serve", "config", "cluster", "redis", "partition"]),
    (
        "Queues and messages",
        &[
            "queue", "send", "receive", "ack", "nack", "extend", "peek", "tail", "find", "messages",
            "redrive", "push",
        ],
    ),
    (
        "Topics and jobs",
        &["topic", "sub", "group", "jobs", "schedule", "outbox"],
    ),
    (
        "Accounts and access",
        &["tenant", "key", "operator", "seal", "audit"],
    ),
    (
        "Monitoring",
        &[
            "status", "top", "console", "doctor", "health", "check", "ops", "bench",
        ],
    ),
    (
        "Backup and migration",
        &[
            "backup",
            "restore",
            "verify",
            "repair",
            "definitions",
            "export",
            "import",
            "move",
        ],
    ),
    ("Shell setup", &["context", "env", "aws", "completions"]),
    ("Documentation", &["docs", "manual", "version"]),
];

const AFTER_HELP: &str = "\
Examples:
  holdfast serve --dev    # a server for development; accepts any credentials
  holdfast send orders --create --body hello
  holdfast receive orders --delete

For the options of a command, run `holdfast help COMMAND`.";

/// Replaces clap's single list of commands by the groups.
pub(crate) fn declare(command: Command) -> Command {
    let styles = command.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let lengths = command.get_subcommands().map(|inner| inner.get_name().len());
    let width = lengths.max().unwrap_or_default();
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for name in names {
            template += &format!(
                "  {literal}{name:width$}{literal:#}  {}\n",
                summary(&command, name)
            );
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(template).after_help(AFTER_HELP)
}

/// Returns the one-line description of a command.
pub(crate) fn summary(parent: &Command, name: &str) -> String {
    let about = parent.find_subcommand(name).and_then(Command::get_about);
    about.map(ToString::to_string).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let command = crate::command();
        let mut all = Vec::from_iter(command.get_subcommands().map(Command::get_name));
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, all);
    }
}
