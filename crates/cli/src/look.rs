//! `holdfast peek`, `status`, `definitions`, `ops` and `audit`: what is there and what goes on, without touching it.

use std::path::Path;
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use client::Method;
use serde_json::{Value, json};

use crate::activity;
use crate::definitions::{check_refusals, import};
use crate::failure::finish;
use crate::failure::{Failure, Kind};
use crate::findings;
use crate::operator::{Operator, OperatorOptions, age, items, part, text, with_schema};
use crate::output::complain;
use crate::portable::{Destination, ExportOptions, export};
use crate::progress::Progress;
use crate::queue_arg::queue_name;
use crate::session::Account;
use crate::table::{Table, table};
use crate::terminal::escape;
use crate::{outage, partition, text_source};

const AFTER_HELP: &str = "\
Exit codes: 0 done, 2 invalid argument, 4 not found, 5 not possible in the current state, 6 token not accepted, 7 the server
does not answer.";
const AFTER_DEFINITIONS_HELP: &str = "\
Exit codes: 0 done, or no differences; 1 `diff` found differences; 2 invalid argument; 4 not found; 5 not possible in the current state;
6 token not accepted; 7 the server is unavailable or throttling.";
/// How often an operation that is watched is looked at.
const WATCH: Duration = Duration::from_millis(500);
/// Longest file of definitions: room for more than 100,000 queues.
const DEFINITIONS_BYTES_MAX: usize = 64 << 20;
/// Characters of a body on one line.
const BODY_CHARACTERS: usize = 60;
/// The kind of operation that moves an account to another partition. It counts bytes, where the others count messages.
const ACCOUNT_MOVE: &str = "account_move";

#[derive(Debug, Parser)]
struct Peek {
    /// The queue.
    queue: String,
    #[command(flatten)]
    account: Account,
    /// Only messages in this state.
    #[arg(long, default_value = "any", value_parser = ["any", "visible", "delayed", "in-flight"])]
    state: String,
    /// Only messages with this text in the id, the body or an attribute, in any case; searching bodies is recorded in the audit log.
    #[arg(long)]
    text: Option<String>,
    /// Only messages that were dead-lettered from this queue; "" for those that were not dead-lettered.
    #[arg(long, value_name = "QUEUE")]
    from: Option<String>,
    /// Maximum number of messages, up to 100.
    #[arg(long, default_value_t = 10, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    limit: u32,
    /// Only messages after this sequence number.
    #[arg(long, default_value_t = 0, value_name = "SEQUENCE")]
    after: u64,
    /// Shows bodies and attributes; recorded in the audit log.
    #[arg(long)]
    reveal: bool,
    #[command(flatten)]
    access: OperatorOptions,
}

#[derive(Debug, Parser)]
struct Status {
    /// Number of queues to show, oldest messages first.
    #[arg(long, default_value_t = 20, value_name = "N")]
    queues: u32,
    #[command(flatten)]
    access: OperatorOptions,
}

#[derive(Debug, Subcommand)]
enum DefinitionsVerb {
    /// Prints accounts, limits, queues and topics with their settings; no messages, no keys. Also reads AWS and other servers of SQS.
    Export(ExportOptions),
    /// Creates what is missing and changes what differs. Deletes no queue; a shorter retention deletes older messages.
    Import {
        /// File written by `export`; `-` reads standard input.
        file: String,
        #[command(flatten)]
        into: Destination,
        /// Only shows the differences, and refuses what the import would. Quotas are not checked.
        #[arg(long)]
        dry_run: bool,
    },
    /// Shows what an import of a file would change. Queues and settings that only the server has are not shown.
    Diff {
        /// File written by `export`; `-` reads standard input.
        file: String,
        #[command(flatten)]
        into: Destination,
    },
}

#[derive(Debug, Parser)]
struct Definitions {
    #[command(subcommand)]
    verb: DefinitionsVerb,
    #[command(flatten)]
    access: OperatorOptions,
}

#[derive(Debug, Subcommand)]
enum OpsVerb {
    /// Lists up to 1,000 operations, newest first. Running ones are left out last.
    List {
        /// Only operations of this account.
        #[arg(long, value_name = "ACCOUNT")]
        tenant: Option<String>,
    },
    /// Shows an operation.
    Show {
        /// Id of the operation.
        id: String,
    },
    /// Shows progress until an operation ends; fails if it did not complete.
    Watch {
        /// Id of the operation.
        id: String,
    },
    /// Cancels an operation. What it has done stays done; an account that was being moved stays where it was.
    Cancel {
        /// Id of the operation.
        id: String,
    },
}

#[derive(Debug, Parser)]
struct Audit {
    #[command(flatten)]
    access: OperatorOptions,
}

#[derive(Debug, Parser)]
struct Ops {
    #[command(subcommand)]
    verb: OpsVerb,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the commands.
pub fn commands() -> [Command; 5] {
    let peek = Peek::augment_args(Command::new("peek")).about("Shows messages without receiving them");
    let status = Status::augment_args(Command::new("status"))
        .about("Shows the state of a server, what needs attention, its busiest accounts and its queues");
    let definitions = Definitions::augment_args(Command::new("definitions"))
        .about("Exports, compares and imports accounts, queues and topics");
    let ops = Ops::augment_args(Command::new("ops")).about("Manages long-running operations");
    let audit = Audit::augment_args(Command::new("audit")).about("Shows the audit log, newest first");
    let [peek, status, ops, audit] =
        [peek, status, ops, audit].map(|command| command.long_about(None).after_help(AFTER_HELP));
    let definitions = definitions.long_about(None).after_help(AFTER_DEFINITIONS_HELP);
    [peek, status, definitions, ops, audit]
}

/// Does what the arguments say, and returns the exit code.
pub fn run(name: &str, matches: &ArgMatches) -> ExitCode {
    const OWN: &str = "the matches are those of this command";
    match name {
        "peek" => {
            let arguments = Peek::from_arg_matches(matches).expect(OWN);
            look(&arguments.access, |operator| peek(operator, &arguments))
        }
        "status" => {
            let arguments = Status::from_arg_matches(matches).expect(OWN);
            look(&arguments.access, |operator| status(operator, &arguments))
        }
        "definitions" => {
            let Definitions { verb, access } = Definitions::from_arg_matches(matches).expect(OWN);
            let (file, into, is_dry, is_diff) = match verb {
                DefinitionsVerb::Export(options) => return finish(export(&options, &access), access.json),
                DefinitionsVerb::Import { file, into, dry_run } => (file, into, dry_run, false),
                DefinitionsVerb::Diff { file, into } => (file, into, true, true),
            };
            let mut differs = false;
            let code = look(&access, |operator| {
                let wanted = into.relocate(read_file(&file)?, operator, &access)?;
                let shown = definitions(operator, wanted, is_dry, is_diff, access.json)?;
                differs = shown.differs;
                Ok(shown.text)
            });
            // As `diff` does.
            if is_diff && differs {
                ExitCode::FAILURE
            } else {
                code
            }
        }
        "audit" => {
            let Audit { access } = Audit::from_arg_matches(matches).expect(OWN);
            look(&access, |operator| audit(operator, access.json))
        }
        _ => {
            let Ops { verb, access } = Ops::from_arg_matches(matches).expect(OWN);
            look(&access, |operator| ops(operator, verb, access.json))
        }
    }
}

/// Asks the server once it is found, and prints what comes of it.
fn look(access: &OperatorOptions, done: impl FnOnce(&Operator) -> Result<String, Failure>) -> ExitCode {
    finish(
        Operator::open(access).and_then(|operator| done(&operator)),
        access.json,
    )
}

fn peek(operator: &Operator, arguments: &Peek) -> Result<String, Failure> {
    let Peek {
        queue,
        account,
        state,
        text: searched,
        from,
        limit,
        after,
        reveal,
        access,
    } = arguments;
    let (tenant, queue) = (account.of(queue, access)?, part(queue_name(queue)));
    let mut path = format!("/queues/{tenant}/{queue}/messages?state={state}&reveal={reveal}");
    path.extend(searched.as_deref().map(|text| format!("&text={}", part(text))));
    path.extend(
        from.as_deref()
            .map(|from| format!("&source={}", part(queue_name(from)))),
    );
    let mut document = operator.get(&format!("{path}&max={limit}&after={after}"))?;
    // The server searches only so much in one call.
    while let (Some(before), Some(next)) = (document["searched"].as_u64(), document["next"].as_u64()) {
        let mut found = Vec::from_iter(items(&document, "messages").cloned());
        let Some(left @ 1..) = (*limit as usize).checked_sub(found.len()) else {
            break;
        };
        document = operator.get(&format!("{path}&max={left}&after={next}"))?;
        found.extend(items(&document, "messages").cloned());
        document["messages"] = found.into();
        document["searched"] = (before + document["searched"].as_u64().unwrap_or_default()).into();
    }
    if access.json {
        return Ok(with_schema("peek", document));
    }
    let rows: Vec<_> = items(&document, "messages").map(message_cells).collect();
    let header = ["#", "MESSAGE ID", "STATE", "SENT", "RECEIVES", "BYTES", "BODY"];
    let optional = ["RECEIVES", "MESSAGE ID", "SENT", "BYTES"];
    let mut shown = Table::new(header, &rows).optional(&optional).text();
    if document["searched"].is_u64() && document["searched_bodies"] == false {
        complain("note: only ids were searched, because this token may not read bodies");
    }
    if let Some(next) = document["next"].as_u64() {
        shown += &format!("more: --after {next}\n");
    }
    Ok(shown)
}

/// Returns what a line shows of a message.
pub(crate) fn message_cells(message: &Value) -> [String; 7] {
    let body = match message["body"].as_str() {
        Some(body) => escape(body).chars().take(BODY_CHARACTERS).collect(),
        None => "(hidden: --reveal)".to_owned(),
    };
    [
        text(message, "sequence"),
        text(message, "message_id"),
        text(message, "state"),
        text(message, "sent"),
        text(message, "receive_count"),
        text(message, "body_bytes"),
        body,
    ]
}

fn status(operator: &Operator, arguments: &Status) -> Result<String, Failure> {
    let ready = match operator.ready() {
        Ok(document) => document,
        // It says why it cannot serve; that is what was asked for.
        Err(Failure {
            document: Some(document),
            ..
        }) if document["status"].is_string() => document,
        Err(failure) => return Err(failure),
    };
    let found = findings::ask(operator)?;
    let queues = operator.get(&format!("/queues?sort=oldest&max={}", arguments.queues.max(1)));
    if queues.is_err() && !arguments.access.json {
        // They may say why there are no queues to show.
        crate::output::print(findings::lines(&found));
    }
    let queues = queues?;
    let accounts = activity::busiest(operator, activity::ACCOUNTS)?;
    let is_redis = ready["durability"] == "redis";
    let partitions = is_redis.then(|| partition::several(operator)).flatten();
    if arguments.access.json {
        let mut document = json!({
            "server": ready, "findings": found["findings"], "accounts": accounts["accounts"], "queues": queues["queues"],
        });
        if let Some(list) = &partitions {
            document["partitions"] = list["partitions"].clone();
        }
        outage::carry_over(&queues, &mut document);
        return Ok(with_schema("status", document));
    }
    let redundant = activity::redundant_column(&accounts, &queues);
    let reason = ready["reason"].as_str();
    let reason = reason.map_or_else(String::new, |reason| format!("\n{reason}"));
    let promise = ready["promise"].as_str();
    let promise = promise.map_or_else(String::new, |promise| format!("\npromise: {promise}"));
    Ok(format!(
        "server: {}, durability: {}{reason}{promise}\n{}\n{}{}{}",
        text(&ready, "status"),
        text(&ready, "durability"),
        partitions.as_ref().map_or_else(String::new, partition::summary),
        findings::lines(&found),
        activity::lines(&accounts, redundant),
        queue_lines(&queues, redundant)
    ))
}

fn queue_lines(queues: &Value, redundant: Option<&str>) -> String {
    let row = |queue: &Value| {
        [
            text(queue, "account"),
            text(queue, "name"),
            text(queue, "partition"),
            text(queue, "type"),
            text(queue, "visible"),
            text(queue, "in_flight"),
            text(queue, "delayed"),
            age(queue),
            text(queue, "dead_letter_queue"),
            text(queue, "state"),
            findings::outlook(queue),
        ]
    };
    let rows: Vec<_> = items(queues, "queues").map(row).collect();
    let header = [
        "ACCOUNT",
        "NAME",
        "PARTITION",
        "TYPE",
        "VISIBLE",
        "IN-FLIGHT",
        "DELAYED",
        "OLDEST",
        "DLQ",
        "STATE",
        "OUTLOOK",
    ];
    let more = if queues["next"].is_null() {
        ""
    } else {
        "more queues: --queues N\n"
    };
    let optional = [
        "IN-FLIGHT",
        "OLDEST",
        "DELAYED",
        "DLQ",
        "TYPE",
        "STATE",
        "PARTITION",
    ];
    let table = Table::new(header, &rows).optional(&optional).redundant(redundant);
    table.unused(partition::unused_column(queues)).text() + more
}

fn audit(operator: &Operator, as_json: bool) -> Result<String, Failure> {
    let document = operator.get("/audit")?;
    if as_json {
        return Ok(with_schema("audit", document));
    }
    let row = |note: &Value| ["at", "actor", "action", "target", "detail"].map(|name| text(note, name));
    let rows: Vec<_> = items(&document, "notes").map(row).collect();
    Ok(table(["TIME", "WHO", "ACTION", "TARGET", "DETAIL"], &rows))
}

fn read_file(file: &str) -> Result<Value, Failure> {
    let refuse = |cause: String| {
        let hint = "use a file written by `holdfast definitions export`";
        Failure::new(Kind::Usage, format!("{file} cannot be used"), cause, hint)
    };
    let text = text_source::read_large(Path::new(file), DEFINITIONS_BYTES_MAX)
        .map_err(|error| refuse(error.to_string()))?;
    serde_json::from_str(&text).map_err(|error| refuse(error.to_string()))
}

/// What is printed of definitions, and whether the server has others.
struct Compared {
    text: String,
    differs: bool,
}

fn definitions(
    operator: &Operator,
    wanted: Value,
    is_dry: bool,
    is_diff: bool,
    as_json: bool,
) -> Result<Compared, Failure> {
    let document = import(operator, wanted, is_dry)?;
    if is_dry && !is_diff {
        check_refusals(&document)?;
    }
    let differs = items(&document, "differences").next().is_some();
    if as_json {
        let text = with_schema("definitions.import", document);
        return Ok(Compared { text, differs });
    }
    warn(&document);
    for refusal in items(&document, "refusals").filter_map(Value::as_str) {
        complain(format_args!(
            "warning: an import would refuse {}",
            escape(refusal)
        ));
    }
    let line = |difference: &Value| {
        let changes = difference["changes"].as_object().into_iter().flatten();
        let changes: Vec<_> = changes.map(|(name, value)| format!("{name}={value}")).collect();
        let line = format!(
            "{} {} {}",
            text(difference, "action"),
            text(difference, "target"),
            changes.join(" ")
        );
        format!("{}\n", escape(line.trim_end()))
    };
    let text = match differs {
        true => items(&document, "differences").map(line).collect(),
        false => "no differences\n".to_owned(),
    };
    Ok(Compared { text, differs })
}

fn warn(document: &Value) {
    for warning in items(document, "warnings").filter_map(Value::as_str) {
        complain(format_args!("warning: {warning}"));
    }
}

pub(crate) fn watch(operator: &Operator, id: &str, is_silent: bool) -> Result<Value, Failure> {
    let look = || operator.get(&format!("/operations/{}", part(id)));
    let mut operation = look()?;
    let total = operation["total"].as_u64().unwrap_or_default();
    let done = |operation: &Value| operation["done"].as_u64().unwrap_or_default();
    let doing = if operation["kind"] == "delete" {
        "deleting"
    } else {
        "moving"
    };
    let is_move = operation["kind"] == ACCOUNT_MOVE;
    let progress = match is_move {
        true => Progress::bytes("copying", total, is_silent),
        false => Progress::resumed(doing, done(&operation), total, is_silent),
    };
    while operation["state"] == "running" {
        // A move learns its size on the way.
        if let Some(total @ 1..) = operation["total"].as_u64() {
            progress.of(total);
        }
        progress.at(done(&operation));
        thread::sleep(WATCH);
        operation = look()?;
    }
    if operation["state"] == "completed" {
        return Ok(operation);
    }
    let cause = match operation["error"].as_str() {
        Some(error) => error.to_owned(),
        None => format!(
            "{} of {} done",
            amount(&operation, "done"),
            amount(&operation, "total")
        ),
    };
    let what = format!("operation {id} did not complete: {}", text(&operation, "state"));
    let hint = match is_move {
        true => {
            "the account stays where it was, with all its messages; once the cause is gone, start the move again"
        }
        false => "what it has done stays done; start it again for the rest",
    };
    Err(Failure::new(Kind::Failed, what, cause, hint))
}

fn amount(operation: &Value, name: &str) -> String {
    match operation["kind"] == ACCOUNT_MOVE {
        true => activity::bytes(text(operation, name)),
        false => text(operation, name),
    }
}

fn source(operation: &Value) -> String {
    match operation["kind"] == ACCOUNT_MOVE {
        true => format!(
            "{} in partition {}",
            text(operation, "account"),
            operation["from_partition"]
        ),
        false => text(operation, "source"),
    }
}

/// Returns the destination that was named, or else the queues that messages return to.
fn destinations(operation: &Value) -> String {
    if operation["kind"] == ACCOUNT_MOVE {
        return format!("partition {}", operation["to_partition"]);
    }
    let names = Vec::from_iter(items(operation, "destinations").filter_map(Value::as_str));
    match operation["destination"].is_null() && !names.is_empty() {
        true => names.join(","),
        false => text(operation, "destination"),
    }
}

fn ops(operator: &Operator, verb: OpsVerb, as_json: bool) -> Result<String, Failure> {
    let document = match verb {
        OpsVerb::List { tenant: None } => operator.get("/operations")?,
        OpsVerb::List { tenant: Some(tenant) } => {
            operator.get(&format!("/operations?tenant={}", part(&tenant)))?
        }
        OpsVerb::Show { id } => {
            json!({ "operations": [operator.get(&format!("/operations/{}", part(&id)))?] })
        }
        OpsVerb::Watch { id } => json!({ "operations": [watch(operator, &id, as_json)?] }),
        OpsVerb::Cancel { id } => {
            let path = format!("/operations/{}/cancel", part(&id));
            json!({ "operations": [operator.call(Method::Post(Value::Null), &path)?] })
        }
    };
    if as_json {
        return Ok(with_schema("ops", document));
    }
    let row = |operation: &Value| {
        [
            text(operation, "id"),
            text(operation, "kind"),
            text(operation, "state"),
            format!("{}/{}", amount(operation, "done"), amount(operation, "total")),
            text(operation, "rate"),
            source(operation),
            destinations(operation),
            text(operation, "error"),
        ]
    };
    let rows: Vec<_> = items(&document, "operations").map(row).collect();
    if let Some(total) = document["total"]
        .as_u64()
        .filter(|total| *total > rows.len() as u64)
    {
        complain(format_args!(
            "{} of {total} operations are shown; --tenant shows those of one account",
            rows.len()
        ));
    }
    let header = [
        "ID",
        "KIND",
        "STATE",
        "DONE",
        "RATE/s",
        "SOURCE",
        "DESTINATION",
        "ERROR",
    ];
    let optional = ["SOURCE", "KIND", "DESTINATION", "RATE/s"];
    Ok(Table::new(header, &rows).optional(&optional).text())
}
