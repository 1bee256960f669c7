//! Generates the configuration reference page from the option table.

use std::fmt::Write;

use crate::declared_option::{DeclaredOption, Kind};
use crate::queues;
use crate::table::foreign::FOREIGN;
use crate::table::{self, OPTIONS};

const INTRODUCTION: &str = "\
# Configuration

<!-- Made from the table in `crates/api/config/src/table.rs`. To change it: UPDATE_REFERENCE=1 cargo xtask test --only 'package(config)' -->

Set an option with a flag of `holdfast serve`, an environment variable, or in the configuration file. Flags override
variables, and variables override the file. The file overrides `cluster.toml` in the data directory, which `holdfast cluster
init` and `join` write for the options of `[cluster]`. An empty variable counts as not set. The server does not start if two
variables for the same option have different values, or if the file has a key that is not listed here.

The file is TOML. Each option belongs in the section that its name starts with:

```toml
[server]
port = 4100

[store]
data_dir = \"/var/lib/holdfast\"

[[key]]
account = \"000000000000\"
access_key_id = \"AKIDEXAMPLE\"
secret_access_key = \"file:/run/secrets/holdfast\"
```

";

const VALUES: &str = r#"## Values and files

Flags, variables and the file take the same spellings, and so do the options of the other commands. Units and words can be in any case.
Blanks and a carriage return around a variable's value are ignored.

| kind | examples | refused |
|---|---|---|
| time | `30` (seconds), `500ms`, `5min`, `1.5h`, `1h30m`, `2 days`, `1w` | `5M` (minutes or months), `1h30`, a fraction of a second where SQS counts whole ones |
| size | `4096` (bytes); `64MiB`, `64Mi`, `1.5GiB` in 1024s; `64MB`, `1TB` in 1000s | `64M` (1000s or 1024s), a fraction of a byte |
| boolean | `true`, `yes`, `on`, `1`; `false`, `no`, `off`, `0` | |
| queue | its name, its URL or its ARN | in the file, a queue of another account than its table's |

The configuration file and the files of secrets are UTF-8, or UTF-16 with a byte order mark, and have at most 64 MiB. A file of
certificates or keys has at most 16 MiB. A byte order mark and white space at both ends of a `file:` or `env:` secret are ignored.

## Checking a configuration

`holdfast config validate` takes the flags and variables of `holdfast serve`, and exits with 2 and the server's message if the server would
not start, or would not create a declared queue or topic. Run it on the server's machine, as its user. It changes nothing, and is safe beside
a running server.

It reads every secret, certificate and key, and warns of an [issuer](#issuers) whose files cannot be used. It checks that the addresses to listen on belong to this machine, and that the data directory
can be written, is of the configured kind, and holds no interrupted restore. It does not try ports, other nodes or Redis, and does not read
the journal: `holdfast verify` does that.

"#;

const MIGRATE: &str = "\
## Migrating a file

`holdfast config migrate FILE > holdfast.toml` converts the settings of another server. Each setting without a counterpart becomes a
comment with its line. A value that cannot be used is refused with its line and exit code 2, and nothing is printed.

| name of the file | `--from` | read as |
|---|---|---|
| `*.conf` | `elasticmq` | [ElasticMQ's configuration](../migrate/elasticmq.md) |
| `.env`, `.env.*`, `*.env` | `env` | variables of TinyMQ, shared-sqs, LocalStack and Holdfast; a secret is not copied, and becomes `env:NAME` |
| `*.json` | `fauxqs` | the init file of fauxqs: queues, topics and subscriptions |

";

const KEYS: &str = "\
## Access keys

Each `[[key]]` table of the file is an access key with three strings:

- `account`: the account that the key belongs to, 12 digits.
- `access_key_id`: 1 to 128 letters, digits, underscores, hyphens and dots. Each key needs its own.
- `secret_access_key`: the secret itself, `file:PATH` to read it from a file, or `env:NAME` to read it from a variable.

Without `--dev`, the server accepts only requests signed with one of these keys, a key that an operator created, or a role's session.
It does not listen on an address that other machines can reach unless `admin.token` is set.
";

const ISSUERS: &str = "
## Issuers

Each `[[auth.issuers]]` table of the file is an OpenID Connect issuer, for [workloads](../operations/identity.md) or
[people](../operations/operators.md#single-sign-on). All nodes need the same tables. Every value is a string.

- `name`: what roles and operators call it; 1 to 64 letters, digits, dots, underscores and hyphens.
- `url`: exactly the claim `iss` of its tokens. It begins with `https://`, or `http://` on this machine.
- `discovery_url`: where the server fetches the discovery document if it [cannot reach `url`](access-rules.md#a-provider-with-an-internal-address). It needs `https://` too, except on this machine.
- `audience`: what the tokens of workloads must have in `aud`. It needs `auth.seal_key`, except with `--dev`.
- `ca_file`: the file of the authorities that are trusted for it, in place of the system's.
- `bearer_file`: the file of a token with which its discovery document and keys are fetched.
- `jwks_file`: the file of its keys as a JSON Web Key Set, so that they are not fetched.
- `client_id`: the console's id at the issuer. An issuer needs this, `audience` or both.
- `client_secret`: the secret itself, `file:PATH` or `env:NAME`. A public client has none.
- `redirect_url`: the address at which browsers open the console, ending in `/console/`.
- `scope`: the scopes that a sign-in asks for, separated by spaces. The default is `openid profile email`; `openid` is always added.

`ca_file`, `bearer_file` and `jwks_file` are read for each fetch, so a server starts without them. `config validate` warns of one that cannot be used, and
`holdfast role issuers` shows how the last fetch went.
";

const QUEUES: &str = "
## Queues

Each `[[queue]]` table of the file is a queue that the server creates at startup if it does not exist:

```toml
[[queue]]
name = \"orders\"
visibility = \"2m\"
dlq = { queue = \"orders-dlq\", max_receives = 5 }
tags = { team = \"shop\" }
```

Missing fields have the defaults of SQS. The server does not change existing queues: if one differs from the file, the log says
how, and `holdfast queue set` changes it. In a cluster, all nodes can have the same tables; the queues are created once a node
leads. `/ready` waits until the server has tried to create each queue once.

";

const TAGS: &str = "\
- `queue.tags`: a table of at most 50 tags. Keys have 1 to 128 characters, values at most 256.
";

const TOPICS: &str = r#"
## Topics

Each `[[topic]]` table is a [topic](../guides/topics.md) that the server creates after the queues, with its subscriptions:

```toml
[[topic]]
name = "orders"
subscriptions = [
    { queue = "emails", raw = true },
    { queue = "review", filter = '{"total": [{"numeric": [">", 1000]}]}', scope = "body" },
]
```

The server creates missing topics and subscriptions, and never changes or deletes existing ones: if one differs from the file, the log
says how. During a rolling upgrade, they are created once all nodes support topics.

"#;

const SCHEDULES: &str = r#"
## Schedules

Each `[[schedule]]` table is a [schedule](../guides/schedules.md) that the server stores at startup, after the queues:

```toml
[[schedule]]
name = "daily-report"
queue = "reports"
cron = "0 6 * * 1-5"
timezone = "Europe/Berlin"
kind = "report"
payload = { format = "pdf" }
```

Unlike a queue or topic, an existing schedule gets the definition of the file; a pause stays in place. In a cluster, the file of the node
that started last counts. Removing a table does not delete its schedule.

"#;

const WITHOUT_EFFECT: &str = "
## Settings of other programs

If an option also reads the variable of another program, its section says so. The settings below are not options. These have no
effect, and the log says so:

";

/// Returns the reference page, in Markdown.
pub fn render_reference() -> String {
    let mut page = INTRODUCTION.to_owned();
    page += "| option | flag | variable | default |\n|---|---|---|---|\n";
    for option in OPTIONS {
        let default = option.default.map_or_else(|| "none".to_owned(), code);
        let flag = flag_of(option).map_or_else(String::new, |flag| code(&flag));
        let variable = option.variable.map_or_else(String::new, code);
        write_to(
            &mut page,
            &format!("| {} | {flag} | {variable} | {default} |\n", code(option.name)),
        );
    }

    page.push('\n');
    page += VALUES;
    page += MIGRATE;
    for option in OPTIONS {
        section(&mut page, option);
    }

    page += KEYS;
    page += ISSUERS;
    page += QUEUES;
    fields(&mut page, &table::queue::FIELDS);
    page += TAGS;
    page += TOPICS;
    fields(&mut page, &table::topic::FIELDS);
    page += SCHEDULES;
    fields(&mut page, &table::schedule::FIELDS);
    page += WITHOUT_EFFECT;
    for (variable, reason) in FOREIGN {
        write_to(&mut page, &format!("- {}: {reason}.\n", code(variable)));
    }

    page
}

fn fields(page: &mut String, fields: &[&DeclaredOption]) {
    for field in fields {
        let default = field
            .default
            .map_or_else(String::new, |text| format!("; default {}", code(text)));
        let name = code(field.name);
        let doc = field.doc;
        let kind = queues::form(field);
        write_to(page, &format!("- {name}: {doc} Value: {kind}{default}.\n"));
    }
}

fn section(page: &mut String, option: &DeclaredOption) {
    write_to(page, &format!("## `{}`\n\n{}\n\n", option.name, option.doc));

    write_to(page, &format!("- Value: {}\n", option.kind));
    if let Some(default) = option.default {
        let dev = option
            .default_dev
            .map_or_else(String::new, |dev| format!("; `{dev}` with `--dev`"));
        write_to(page, &format!("- Default: `{default}`{dev}\n"));
    }
    if let Some(flag) = flag_of(option) {
        write_to(page, &format!("- Flag: `{flag}`\n"));
    }
    if let Some(variable) = option.variable {
        write_to(page, &format!("- Variable: `{variable}`\n"));
    }

    for alias in option.aliases {
        let words: Vec<String> = alias
            .words
            .iter()
            .map(|(theirs, ours)| format!("`{theirs}` is `{ours}`"))
            .collect();
        let words = if words.is_empty() {
            String::new()
        } else {
            format!(" ({})", words.join(", "))
        };
        write_to(page, &format!("- Also read: `{}`{words}\n", alias.variable));
    }

    if !option.in_file {
        page.push_str("- Not in the file\n");
    }
    page.push('\n');
}

fn flag_of(option: &DeclaredOption) -> Option<String> {
    let flag = option.flag?;
    Some(match option.kind {
        Kind::Switch | Kind::Boolean => format!("--{flag}"),
        Kind::Choice(words) => format!("--{flag} {}", words.join("\\|")),
        Kind::Text(_)
        | Kind::Number { .. }
        | Kind::Bytes(_)
        | Kind::Duration(_)
        | Kind::NodeAddress
        | Kind::NodeAddresses
        | Kind::Secret => format!("--{flag} …"),
    })
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

fn write_to(page: &mut String, text: &str) {
    page.write_str(text).expect("a String takes any text");
}
