//! `holdfast peek`: shows messages without receiving them.

use std::process::ExitCode;

use admin_model::messages::{Message, MessageList, MessagesQuery, PeekMessages};
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use serde_json::Value;
use types::MessageId;

use crate::connection::operator::{EXIT_CODES, OperatorOptions, with_schema};
use crate::connection::request::Answer;
use crate::connection::session::Account;
use crate::display::output::{or_dash, print_part};
use crate::display::table::Table;
use crate::display::terminal::escape;
use crate::invocation::failure::{Failure, Kind, finish};
use crate::invocation::queue_arg::queue_name;
use crate::queues::queue::pair;
use crate::transfer::{AdminQueue, MessageArg};

/// Maximum number of body characters shown in a table row.
const BODY_CHARACTERS: usize = 60;

#[derive(Debug, Parser)]
struct Peek {
    /// The queue, or holdfast.dropped for the account's dropped messages.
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
    /// Only messages that were dropped for this cause, as `holdfast messages sources` shows it.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    cause: Option<String>,
    /// Only messages that were dead-lettered or dropped from this queue; "" for those without a source queue.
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

/// Returns the definition of the `peek` command.
pub fn command() -> Command {
    Peek::augment_args(Command::new("peek"))
        .about("Shows messages without receiving them")
        .long_about(None)
        .after_help(format!(
            "Examples:\n  holdfast peek orders\n  holdfast peek orders-dlq --reveal --limit 3\n  \
             holdfast peek holdfast.dropped --from orders --cause expired\n\n{EXIT_CODES}"
        ))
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
        text,
        attr,
        cause,
        from,
        limit,
        after,
        reveal,
        access,
    } = arguments;
    let queue = AdminQueue::open(queue, account, access)?;
    let query = MessagesQuery {
        state: Some(state.clone()),
        source: from.as_deref().map(|from| queue_name(from).to_owned()),
        text: text.clone(),
        attribute: attr.as_ref().map(|(name, value)| format!("{name}={value}")),
        cause: cause.clone(),
        after: queue.sequence(*after)?,
        reveal: *reveal,
        ..MessagesQuery::default()
    };

    let list = search(&queue, query, *limit as usize)?;

    let is_complete = list.searched_bodies || !text.as_deref().is_some_and(needs_bodies);
    let shown = if access.json {
        with_schema("peek", list.document)
    } else {
        listing(&list)
    };

    if is_complete {
        Ok(shown)
    } else {
        Err(report_id_search(&shown))
    }
}

/// Returns whether a search for `text` is incomplete without bodies, which it is unless `text` is a whole message ID.
pub(super) fn needs_bodies(text: &str) -> bool {
    !text.is_empty() && text.to_ascii_lowercase().parse::<MessageId>().is_err()
}

/// Prints the result of a search that has covered only IDs, and returns the failure.
pub(super) fn report_id_search(shown: &str) -> Failure {
    print_part(shown);
    Failure::new(
        Kind::Partial,
        "only IDs were searched",
        "this token may not read bodies",
        "use an operator token that may read bodies",
    )
}

fn listing(list: &MessageList) -> String {
    let row = |message: &Message| {
        let [sequence, id, state, sent, receives, bytes, body] = message_cells(message);
        let source = or_dash(message.dead_letter_source.as_ref());
        let cause = or_dash(message.cause.as_ref());
        [sequence, id, state, sent, receives, bytes, source, cause, body]
    };
    let rows: Vec<_> = list.messages.iter().map(row).collect();
    let has_causes = list.messages.iter().any(|message| message.cause.is_some());

    let header = [
        "#",
        "MESSAGE ID",
        "STATE",
        "SENT",
        "RECEIVES",
        "BYTES",
        "SOURCE",
        "CAUSE",
        "BODY",
    ];
    let optional = ["SOURCE", "RECEIVES", "MESSAGE ID", "SENT", "BYTES"];
    let mut shown = Table::new(header, &rows)
        .optional(&optional)
        .unused((!has_causes).then_some("SOURCE"))
        .unused((!has_causes).then_some("CAUSE"))
        .text();

    if let Some(next) = list.next {
        shown += &format!("more: --after {next}\n");
    }
    shown
}

/// Returns up to `limit` messages as one page. A search may take several requests, because the server limits how many
/// messages it scans in each.
fn search(
    queue: &AdminQueue,
    mut query: MessagesQuery,
    limit: usize,
) -> Result<Answer<MessageList>, Failure> {
    query.max = Some(limit);
    let mut list = queue.fetch::<PeekMessages>(&queue.path, &query)?;
    while let (Some(before), Some(next)) = (list.searched, list.next) {
        let Some(left @ 1..) = limit.checked_sub(list.messages.len()) else {
            break;
        };

        query.max = Some(left);
        query.after = next;
        let page = queue.fetch::<PeekMessages>(&queue.path, &query)?;

        let found = [message_documents(&list), message_documents(&page)].concat();
        let searched = before + page.searched.unwrap_or_default();
        let mut document = page.document;
        (document["messages"], document["searched"]) = (found.into(), searched.into());
        list = Answer::read(document)?;
    }
    Ok(list)
}

/// Returns the messages of a page as raw JSON.
pub(super) fn message_documents(list: &Answer<MessageList>) -> &[Value] {
    list.document["messages"].as_array().map_or(&[], Vec::as_slice)
}

/// Returns the table cells for a message.
pub(super) fn message_cells(message: &Message) -> [String; 7] {
    let body = match &message.revealed {
        Some(content) => {
            let body = content
                .published
                .as_ref()
                .map_or(&content.body, |published| &published.body);
            escape(body).chars().take(BODY_CHARACTERS).collect()
        }
        None => "(hidden: --reveal)".to_owned(),
    };
    [
        message.sequence.to_string(),
        or_dash(message.message_id.as_ref()),
        message.state.to_string(),
        message.sent.clone(),
        message.receive_count.to_string(),
        or_dash(message.body_bytes),
        body,
    ]
}
