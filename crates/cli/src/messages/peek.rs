//! `holdfast peek`: shows messages without receiving them.

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use serde_json::Value;

use crate::connection::operator::{EXIT_CODES, OperatorOptions, items, part, text, with_schema};
use crate::connection::session::Account;
use crate::display::output::complain;
use crate::display::table::Table;
use crate::display::terminal::escape;
use crate::invocation::failure::{Failure, finish};
use crate::invocation::queue_arg::queue_name;
use crate::queues::queue::pair;
use crate::transfer::{AdminQueue, MessageArg};

/// Characters of a body on one line.
const BODY_CHARACTERS: usize = 60;

#[derive(Debug, Parser)]
struct Peek {
    /// The queue.
    queue: String,
    #[command(flatten)]
    account: Account,
    /// Only messages in this state.
    #[arg(long, default_value = "any", value_parser = ["any", "visible", "delayed", "in-flight"])]
    state: String,
    /// Only messages with this text in the ID, body or an attribute, ignoring case; searching bodies is recorded in the audit log.
    #[arg(long)]
    text: Option<String>,
    /// Only messages with this exact attribute value.
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    attr: Option<(String, String)>,
    /// Only messages that were dead-lettered from this queue; "" for those without a source queue.
    #[arg(long, value_name = "QUEUE")]
    from: Option<String>,
    /// Maximum number of messages, up to 100.
    #[arg(long, default_value_t = 10, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100))]
    limit: u32,
    /// Only messages after this sequence number or message ID.
    #[arg(long, default_value = "0", value_name = "MESSAGE", value_parser = MessageArg::parse)]
    after: MessageArg,
    /// Shows bodies and attributes; recorded in the audit log.
    #[arg(long)]
    reveal: bool,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Describes the command.
pub fn command() -> Command {
    Peek::augment_args(Command::new("peek"))
        .about("Shows messages without receiving them")
        .long_about(None)
        .after_help(EXIT_CODES)
}

/// Runs the command, and returns its exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Peek::from_arg_matches(matches).expect("the matches are those of this command");
    finish(peek(&arguments), arguments.access.json)
}

fn peek(arguments: &Peek) -> Result<String, Failure> {
    let Peek {
        queue,
        account,
        state,
        text: searched,
        attr,
        from,
        limit,
        after,
        reveal,
        access,
    } = arguments;
    let queue = AdminQueue::open(queue, account, access)?;
    let after = queue.sequence(*after)?;
    let mut path = format!("/messages?state={state}&reveal={reveal}");
    path.extend(
        attr.iter()
            .map(|(name, value)| format!("&attribute={}%3D{}", part(name), part(value))),
    );
    path.extend(searched.as_deref().map(|text| format!("&text={}", part(text))));
    path.extend(
        from.as_deref()
            .map(|from| format!("&source={}", part(queue_name(from)))),
    );
    let mut document = queue.get(&format!("{path}&max={limit}&after={after}"))?;
    // The server searches only so much in one call.
    while let (Some(before), Some(next)) = (document["searched"].as_u64(), document["next"].as_u64()) {
        let mut found = Vec::from_iter(items(&document, "messages").cloned());
        let Some(left @ 1..) = (*limit as usize).checked_sub(found.len()) else {
            break;
        };
        document = queue.get(&format!("{path}&max={left}&after={next}"))?;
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
    let body = match message.get("published").unwrap_or(message)["body"].as_str() {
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
