//! `holdfast seal`: shows and rotates the key that encrypts stored secrets.

use std::process::ExitCode;

use admin_model::deployment::seal::{NodeSealKeys, RotateSeal, SealRotation, SealStatus, ShowSeal};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};

use crate::connection::operator::{Operator, OperatorOptions, with_schema};
use crate::display::output::or_dash;
use crate::display::table::Table;
use crate::invocation::exit_code::mark_incomplete;
use crate::invocation::failure::{Failure, finish};

const AFTER_HELP: &str = "\
To replace the key, restart each node with the new one in HOLDFAST_SEAL_KEY and the old one in HOLDFAST_SEAL_KEY_PREVIOUS,
run `holdfast seal rotate`, and restart each without the old one when `holdfast seal status` allows it. See `holdfast docs secrets`.

Exit codes: 0 done, 2 invalid argument, 3 the status lacks a node or a partition, or a rotation has left unreadable secrets,
5 a node lacks the new key or does not answer, 6 token not accepted, 7 the server is unavailable or throttling.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Shows the seal keys of each node, and whether the previous key is still needed.
    Status,
    /// Encrypts all stored secrets with the new seal key. It can be repeated.
    #[command(after_help = "Examples:\n  holdfast seal rotate")]
    Rotate {
        /// Also replaces the key that signs SNS messages. Earlier signatures can then no longer be verified.
        #[arg(long)]
        new_signing_key: bool,
    },
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the command `seal` with its verbs.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("seal"))
        .about("Shows and rotates the key that encrypts stored secrets")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs `holdfast seal`, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    finish(carry_out(&arguments), arguments.access.json)
}

fn carry_out(arguments: &Arguments) -> Result<String, Failure> {
    let api = Operator::open(&arguments.access)?;
    let (schema, status) = match arguments.verb {
        Verb::Status => ("seal.status", api.fetch::<ShowSeal>(&Nothing {}, &Nothing {})?),
        Verb::Rotate { new_signing_key } => {
            let body = SealRotation { new_signing_key };
            (
                "seal.rotate",
                api.send::<RotateSeal>(&Nothing {}, &Nothing {}, &body)?,
            )
        }
    };

    let has_left_secrets = matches!(arguments.verb, Verb::Rotate { .. }) && status.total().unreadable > 0;
    if has_left_secrets || status.nodes.iter().any(|node| !node.reports) {
        mark_incomplete();
    }

    if arguments.access.json {
        return Ok(with_schema(schema, status.document));
    }

    let bodies = match &status.encrypted_since {
        Some(time) => format!("Message bodies are encrypted since {time}."),
        None => "New message bodies are not encrypted.".to_owned(),
    };
    let sessions = if status.roles > 0 {
        "The seal key also signs role sessions, and the previous key verifies older ones.\n"
    } else {
        ""
    };

    Ok(format!(
        "{}\n{}\n{bodies}\n{}{sessions}{}{}\n",
        nodes(&status),
        secrets(&status),
        lapses(&status),
        missing_keys(&status),
        advice(&status)
    ))
}

fn nodes(status: &SealStatus) -> String {
    let row = |node: &NodeSealKeys| {
        let key = |id: &Option<String>| {
            if node.reports {
                or_dash(id.as_ref())
            } else {
                "unknown".to_owned()
            }
        };
        [
            node.address.clone(),
            key(&node.key),
            key(&node.previous_key),
            key(&node.seals_with),
        ]
    };
    let rows: Vec<_> = status.nodes.iter().map(row).collect();

    Table::new(["NODE", "KEY", "PREVIOUS KEY", "SEALS WITH"], &rows).text()
}

fn secrets(status: &SealStatus) -> String {
    let kinds = [
        ("access keys", status.access_keys),
        ("signing keys", status.signing_keys),
        ("data keys", status.data_keys),
        ("webhook secrets", status.webhook_secrets),
    ];
    let rows = kinds.map(|(kind, counts)| {
        [
            kind.to_owned(),
            counts.current.to_string(),
            counts.previous.to_string(),
            counts.plain.to_string(),
            counts.unreadable.to_string(),
        ]
    });
    Table::new(["SECRETS", "KEY", "PREVIOUS KEY", "PLAIN", "UNREADABLE"], &rows).text()
}

/// Returns a line for each reason that data may be stored unencrypted although a node is set to encrypt.
fn lapses(status: &SealStatus) -> String {
    let mut lines = String::new();
    if !status.nodes.iter().any(|node| node.encrypts == Some(true)) {
        return lines;
    }

    for node in status.nodes.iter().filter(|node| node.encrypts == Some(false)) {
        lines += &format!(
            "Warning: store.encryption is not seal on node {}.\n",
            node.address
        );
    }
    lines
}

/// Returns a line for each seal key that a node lacks.
fn missing_keys(status: &SealStatus) -> String {
    let mut lines = String::new();
    for node in &status.nodes {
        for id in &node.missing_keys {
            lines += &format!("Node {} lacks the seal key {id}.\n", node.address);
        }
    }
    lines
}

/// Returns advice on the next step of a key rotation.
fn advice(status: &SealStatus) -> String {
    let secrets = status.total();
    let nodes = || status.nodes.iter();
    let sessions_expire = &status.previous_sessions_expire;

    let advice = if nodes().any(|node| !node.reports) {
        "A node is down or starting. Keep all keys until it reports."
    } else if nodes().any(|node| node.key != status.key) {
        "The nodes have different keys. Give each the new key in auth.seal_key, and the\nold one in auth.seal_key_previous."
    } else if status.previous_key_needed && sessions_expire.is_none() {
        "The previous key is still needed. Run `holdfast seal rotate`."
    } else if secrets.unreadable > 0 {
        "Some secrets need a key that this node lacks. Keep your old keys: put the right\none in auth.seal_key_previous, and run `holdfast seal rotate`."
    } else if status.key.is_none() {
        "There is no seal key. Set auth.seal_key, and run `holdfast seal rotate`."
    } else if secrets.plain > 0 {
        "Some secrets are not encrypted. Run `holdfast seal rotate`."
    } else if let Some(time) = sessions_expire {
        return format!(
            "Keep the previous key until {time}, when its last role session\nexpires. After a leak, remove it now."
        );
    } else if nodes().any(|node| node.previous_key.is_some()) {
        "The previous key can be removed from the nodes. Older backups still need it."
    } else {
        "All secrets are encrypted with the current key."
    };
    advice.to_owned()
}
