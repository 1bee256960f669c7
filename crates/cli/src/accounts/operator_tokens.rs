//! `holdfast operator`: people with a personal token, a role and accounts.

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use client::Method;
use serde_json::{Value, json};

use crate::connection::operator::{Operator, OperatorOptions, items, part, text, with_schema};
use crate::connection::session::confirm;
use crate::display::table::Table;
use crate::invocation::failure::{Failure, finish};

const AFTER_HELP: &str = "\
Roles: a viewer sees its accounts; an operator also sends, pauses, moves, replays, purges, deletes and changes queues; an admin
also manages accounts, keys, operators, the cluster and definitions. The role backup allows only `holdfast backup create`.

Exit codes: 0 done, 2 invalid argument, 4 no such operator or account, 5 not possible in the current state or not confirmed,
6 token not accepted, 7 the server is unavailable or throttling.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Creates an operator. The token is shown only once.
    Create {
        /// Name of the operator, for the audit log.
        name: String,
        /// What the operator may do.
        #[arg(long, value_parser = ["viewer", "operator", "admin", "backup"])]
        role: String,
        /// Account that the operator sees, by number or name; can be repeated. Not for admins, who see all accounts.
        #[arg(long = "tenant", value_delimiter = ',', value_name = "ACCOUNT")]
        tenants: Vec<String>,
        /// Lets the operator read bodies, attributes, and the inputs and results of jobs.
        #[arg(long)]
        reads_bodies: bool,
    },
    /// Lists the operators.
    List,
    /// Removes an operator; its token and sessions are revoked immediately.
    Remove {
        /// Name of the operator.
        name: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the command `operator` with its verbs.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("operator"))
        .about("Manages operators and their personal tokens")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Does what the arguments of `holdfast operator` say, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let as_json = arguments.access.json;
    let opened = Operator::open(&arguments.access);
    finish(
        opened.and_then(|api| carry_out(&api, arguments.verb, as_json)),
        as_json,
    )
}

fn carry_out(api: &Operator, verb: Verb, as_json: bool) -> Result<String, Failure> {
    let (schema, shown, document) = match verb {
        Verb::Create {
            name,
            role,
            tenants,
            reads_bodies,
        } => {
            let body =
                json!({ "name": name, "role": role, "tenants": tenants, "reads_bodies": reads_bodies });
            let made = api.post("/operators", body)?;
            let shown = format!(
                "operator  {name}\nrole      {role}{}\naccounts  {}\ntoken     {}    (shown only once)\n",
                if made["reads_bodies"] == true {
                    ", reads bodies"
                } else {
                    ""
                },
                accounts(&made),
                text(&made, "token"),
            );
            ("operator", shown, made)
        }
        Verb::List => {
            let document = api.get("/operators")?;
            ("operator.list", table(&document), document)
        }
        Verb::Remove { name, yes } => {
            confirm(
                &format!("This will end the token and the sessions of operator {name}"),
                yes,
            )?;
            let document = api.call(Method::Delete, &format!("/operators/{}", part(&name)))?;
            ("operator.remove", format!("removed {name}\n"), document)
        }
    };
    Ok(if as_json {
        with_schema(schema, document)
    } else {
        shown
    })
}

fn accounts(operator: &Value) -> String {
    let numbers = Vec::from_iter(items(operator, "accounts").filter_map(Value::as_str));
    match (operator["accounts"].is_null(), numbers.is_empty()) {
        (true, _) => "all".to_owned(),
        (false, true) => "none".to_owned(),
        (false, false) => numbers.join(","),
    }
}

fn table(document: &Value) -> String {
    let row = |operator: &Value| {
        [
            text(operator, "name"),
            text(operator, "role"),
            if operator["reads_bodies"] == true {
                "yes"
            } else {
                "no"
            }
            .to_owned(),
            accounts(operator),
            text(operator, "created"),
            text(operator, "last_seen"),
        ]
    };
    let rows = Vec::from_iter(items(document, "operators").map(row));
    let table = Table::new(
        ["OPERATOR", "ROLE", "BODIES", "ACCOUNTS", "CREATED", "LAST SEEN"],
        &rows,
    );
    table.optional(&["LAST SEEN", "CREATED"]).text()
}
