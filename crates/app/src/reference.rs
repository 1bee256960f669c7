//! Generates the command reference, `docs/reference/cli.md`, from the help texts of the commands.

use std::collections::BTreeMap;

use clap::{Arg, Command};

use crate::help::{GROUPS, summary};

/// Options that the page explains once, each paired with a command from which the option's description is taken.
const SHARED: [(&str, &str); 8] = [
    ("endpoint", "send"),
    ("control-endpoint", "send"),
    ("context", "send"),
    ("tenant", "send"),
    ("token", "tenant"),
    ("json", "send"),
    ("dry-run", "send"),
    ("yes", "repair"),
];

const TOP: &str = "\
# Command line

One binary is both server and client. Commands that work with queues, messages and clusters use the public HTTP APIs of a server. This
page is generated from `--help`. [Conventions](#conventions) and [shared options](#shared-options) follow the index.
An option, example or list of exit codes that several commands have is printed under the first of them, and the others link to it.
`holdfast help COMMAND` shows all of them in one place.
";

const CONVENTIONS: &str = "
## Conventions

**Server.** The first of these that is set: `--endpoint URL`, `--context NAME`, `HOLDFAST_ENDPOINT`, `HOLDFAST_CONTEXT`,
`TINYMQ_URL`, `AWS_ENDPOINT_URL_SQS`, `AWS_ENDPOINT_URL`, the current context, `http://127.0.0.1:4100`. Use the URL of either port.
`HOST:PORT` means `http://`, or `https://` for port 443. `holdfast cluster` needs a URL as an argument, except for `status`.

**Mapped ports.** Given one port, a command asks `/health` for the other, and uses it only if the same process answers there. Behind
`docker run -p 14100:4100 -p 14101:4101`, a tunnel or a proxy, name both: `--endpoint localhost:14100 --control-endpoint localhost:14101`,
`HOLDFAST_ENDPOINT` with `HOLDFAST_CONTROL_ENDPOINT`, or both in a context. The flag, and a context's own pair, are used unchecked; the
variable is refused or ignored if it leads to another process than the endpoint. A control port chooses the server only as a flag, or if
nothing else names one.

**Queues and topics.** Give a queue by name, URL or ARN, and a topic by name or ARN. The account in a URL or ARN counts: creating, jobs
and groups refuse any but your own. Its region does not count, and its host does not choose the server. The URL of another server is
refused if the command deletes messages in bulk, or if no server is named.

**Synonyms.** A command also accepts the names that other commands use for the same option or verb, such as `--max`, `--limit` and
`--count`, `--tenant` and `--account`, or `delete` and `rm`. The help shows only one name.

**Files.** Files and standard input are UTF-8, or UTF-16 with a byte order mark. A body loses only that mark: line ends stay, also the
last one. The limits are 1 MiB for a body, a payload, the contexts file or a report of `bench`, and 64 MiB for definitions.

**Credentials.** `HOLDFAST_ACCESS_KEY_ID` with `HOLDFAST_SECRET_ACCESS_KEY`, then the key of the context that named the server, then
`AWS_ACCESS_KEY_ID` with `AWS_SECRET_ACCESS_KEY`. The region is `HOLDFAST_REGION`, that of the context, `AWS_REGION` or
`AWS_DEFAULT_REGION`. Operators use a token instead: `HOLDFAST_ADMIN_TOKEN`, or the context's. As for the server, it can be
`file:PATH` or `env:NAME`. With it and `--tenant ACCOUNT` they can
work with the queues of any account. A server with `--dev` accepts any credentials. For a private certificate authority, set
`HOLDFAST_CA_FILE`: [TLS](../operations/tls.md). `AWS_SESSION_TOKEN` is sent with the key of the AWS variables, and only with it. Requests to
an endpoint of AWS are signed for the region in its name.

**Roles.** With `HOLDFAST_ROLE_ARN` and `HOLDFAST_WEB_IDENTITY_TOKEN_FILE`, a command needs no key: it gets
[sessions of that role](../operations/identity.md#holdfasts-own-clients) from its server, and renews them. This role yields to
`HOLDFAST_ACCESS_KEY_ID` and to the key of a context in `--context` or `HOLDFAST_CONTEXT`, and goes before other keys. `AWS_ROLE_ARN` with
`AWS_WEB_IDENTITY_TOKEN_FILE` counts only if there is no key, and `AWS_ENDPOINT_URL_STS`, or else `AWS_ENDPOINT_URL`, has the host and port
of the server. `AWS_ROLE_SESSION_NAME` names the sessions of both. Neither role is used for SQS at AWS. Backups to S3 read only the `AWS_`
names, so use the `HOLDFAST_` names where both are needed. The commands that `jobs work` runs inherit the variables, not its session.

**Changes.** Every command that changes something has `--dry-run`, which shows the first change and exits with 0, or is refused as the
command would be: the server runs the real call up to its first write. A dry run cannot tell whether a quota, a waiting time, an expired
lease, the state of a job or of a cluster, or a later step would stop the command, and `cluster join --dry-run` does not check the token.
Commands that delete a lot ask for confirmation; `--yes` skips it, and scripts need it.

**Output.** Text, or one JSON document with `--json`, whose `schema` names a stable format. Errors go to standard error: what failed, the
cause, what to try, and a code; with `--json` as `{\"error\":{\"code\",\"message\",\"cause\",\"hint\",\"retryable\"}}`.
On a terminal, control characters are written as JSON escapes, and `receive` indents bodies; in a pipe or a file, bodies are exact.

**Tables.** On a terminal, a table leaves out its less important columns if they do not fit, and wraps cells that are still too wide.
`COLUMNS` overrides the width. A pipe (`| cat`) gets every column, each row on one line, and plain numbers of bytes.

**Progress.** Long commands show a bar with the count, the rate and the time left on standard error. Without a terminal they write a plain
line for each tenth of the work or every 10 s; `restore`, `verify` and `repair` only every 10 s. `--json` turns progress off, except for
`backup create`.

**Exit codes.** 0 done, 1 failed, 2 invalid argument, 3 partly done or incomplete, 4 not found, 5 not possible in the current state or not confirmed, 6
not allowed, 7 unavailable (try again), 8 damage found, 130 interrupted.
";

/// Returns the page.
pub(crate) fn page(mut command: Command) -> String {
    command.build();
    let shared = SHARED.map(|(long, name)| {
        let mut options = command.find_subcommand(name).unwrap().get_arguments();
        options.find(|option| option.get_long() == Some(long)).unwrap()
    });

    let mut page = [TOP, &index(&command), CONVENTIONS, &shared_options(&shared)].concat();
    let mut printed = PrintedSections::default();
    for name in GROUPS.iter().flat_map(|(_, names)| *names) {
        add(
            &mut page,
            command.find_subcommand(name).unwrap(),
            "holdfast",
            &shared,
            &mut printed,
        );
    }

    page
}

fn index(command: &Command) -> String {
    let mut index = "\n## Index\n\n| command | what it does |\n|---|---|\n".to_owned();
    for (heading, names) in GROUPS {
        index += &format!("| **{heading}** | |\n");
        for name in names {
            index += &format!("| [`{name}`](#holdfast-{name}) | {} |\n", summary(command, name));
        }
    }
    index
}

fn shared_options(shared: &[&Arg]) -> String {
    let mut section = "\n## Shared options\n\nEach command lists the shared options that it takes. All take `-h` and `--help`.\n\n\
                       | option | meaning |\n|---|---|\n".to_owned();
    for option in shared {
        section += &format!("| `{option}` | {} |\n", option.get_help().unwrap());
    }
    section
}

fn add(page: &mut String, verb: &Command, before: &str, shared: &[&Arg], printed: &mut PrintedSections) {
    let name = format!("{before} {}", verb.get_name());
    if before == "holdfast config" {
        // The `config` subcommands take the options of `serve`, plus a few of their own.
        *page += &format!(
            "\n## {name}\n\n{}. It takes the flags of `holdfast serve`",
            verb.get_about().map(ToString::to_string).unwrap_or_default()
        );
        *page += if verb.get_name() == "show" {
            ", `--origin` and `--json`.\n"
        } else {
            " and `--json`.\n"
        };
        return;
    }

    if verb.get_name() == "serve" {
        *page += "\n## holdfast serve\n\nFor its options, see [the configuration](configuration.md).\n";
        return;
    }

    let help = help(verb.clone().bin_name(&name), &name, shared, printed);
    *page += &format!("\n## {name}\n\n{help}");
    for inner in verb.get_subcommands().filter(|inner| inner.get_name() != "help") {
        add(page, inner, &name, shared, printed);
    }
}

/// Renders the help of a command. Shared options, and text that an earlier command already printed, are replaced by
/// links.
fn help(mut command: Command, name: &str, shared: &[&Arg], printed: &mut PrintedSections) -> String {
    // Some commands have an option of the same name with another meaning, so the description must match too.
    let is_same = |option: &Arg, other: &Arg| {
        !option.is_hide_set()
            && other.get_long() == option.get_long()
            && other.get_help() == option.get_help()
    };
    let names: Vec<_> = shared
        .iter()
        .filter(|other| command.get_arguments().any(|option| is_same(option, other)))
        .map(|option| format!("`--{}`", option.get_long().unwrap()))
        .collect();

    // The usage line is rendered first, because it loses `[OPTIONS]` once all options are hidden.
    let usage = command.render_usage().to_string().replacen("Usage: ", "", 1);
    let mut command = command.override_usage(usage).mut_args(|option| {
        let is_shared = shared.iter().any(|other| is_same(&option, other));
        let is_hidden = option.is_hide_set() || is_shared || option.get_long() == Some("help");
        option.hide(is_hidden)
    });

    let help = command.render_help().to_string();
    let is_useful = |line: &&str| !line.ends_with("the help of the given subcommand(s)");
    let lines: Vec<_> = help.lines().map(str::trim_end).filter(is_useful).collect();
    let mut text = printed.section(name, lines.join("\n").trim_end());
    if !names.is_empty() {
        text += &format!("\n[Shared options](#shared-options): {}\n", names.join(", "));
    }
    text
}

/// The options, examples and exit codes printed so far, each mapped to the command that first printed it.
#[derive(Default)]
struct PrintedSections(BTreeMap<String, String>);

/// The labels of a command's repeated text, keyed by the earlier command that printed the text.
type Repeats = BTreeMap<String, Vec<String>>;

impl PrintedSections {
    /// Renders a command's help as a code block, with links in place of text that was already printed.
    fn section(&mut self, name: &str, help: &str) -> String {
        let mut paragraphs = Vec::new();
        let mut repeats = Repeats::new();
        for paragraph in help.split("\n\n") {
            let label = paragraph.split(':').next().unwrap_or_default();
            if let Some(options) = paragraph.strip_prefix("Options:\n") {
                paragraphs.extend(self.options(name, options, &mut repeats));
            } else if !["Examples", "Exit codes"].contains(&label)
                || self.is_new(name, paragraph, label.to_lowercase(), &mut repeats)
            {
                paragraphs.push(paragraph.to_owned());
            }
        }

        let mut text = format!("```text\n{}\n```\n", paragraphs.join("\n\n"));
        for (first, labels) in repeats {
            let anchor = first.replace(' ', "-");
            text += &format!("\nAs for [`{first}`](#{anchor}): {}\n", labels.join(", "));
        }
        text
    }

    /// Returns the `Options:` paragraph with only the options not yet printed, or `None` if there are none.
    fn options(&mut self, name: &str, lines: &str, repeats: &mut Repeats) -> Option<String> {
        let mut rows = Vec::new();
        for line in lines.lines() {
            let (option, meaning) = line.trim_start().split_once("  ").expect(line);
            let meaning = meaning.trim_start();
            let long = option.split(' ').find(|word| word.starts_with("--")).expect(line);
            if self.is_new(name, &format!("{option} {meaning}"), format!("`{long}`"), repeats) {
                rows.push((option, meaning));
            }
        }

        let width = rows.iter().map(|(option, _)| option.len()).max()?;
        let rows = rows
            .iter()
            .map(|(option, meaning)| format!("\n  {option:width$}  {meaning}"));
        Some(format!("Options:{}", rows.collect::<String>()))
    }

    /// Returns whether `name` is the first command with this text. If not, the text's label is added to the repeats.
    fn is_new(&mut self, name: &str, text: &str, label: String, repeats: &mut Repeats) -> bool {
        let first = self.0.entry(text.to_owned()).or_insert_with(|| name.to_owned());
        if first != name {
            repeats.entry(first.clone()).or_default().push(label);
        }
        first == name
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    #[test]
    fn the_reference_is_what_the_verbs_say() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/cli.md");
        let page = super::page(crate::command());
        if std::env::var_os("UPDATE_REFERENCE").is_some() {
            std::fs::write(&path, &page).unwrap();
        }
        let found = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(
            found == page,
            "docs/reference/cli.md is out of date: run this test with UPDATE_REFERENCE=1"
        );
    }
}
