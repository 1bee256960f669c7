//! Runs each subcommand of `tmq`, either as a REST request or as a `holdfast` command.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::ops::ControlFlow;
use std::process::ExitCode;

use clap::Parser;
use client::jobs::encode;
use http::Method;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::runtime::Builder;

use super::answers::{Event, Message, QueueRow, Receipt, Redrive};
use super::arguments::{Call, Cluster, Consume, Dlq, Group, Publish, Verb, Webhook};
use super::server::Server;
use crate::connection::access::Target;
use crate::connection::operator::Operator;
use crate::connection::request::Answer;
use crate::display::output::{complain, counted, or_dash, print, print_on};
use crate::display::table::table;
use crate::display::terminal::escape;
use crate::invocation::failure::{Failure, Kind};
use crate::topics::{GroupList, NewGroup};

/// Runs a `tmq` command line. The `holdfast` callback runs the subcommands that are delegated to the main program.
pub fn run(arguments: Vec<OsString>, holdfast: fn(Vec<OsString>) -> ExitCode) -> ExitCode {
    let pass = |words: &[&str], options: &[String]| {
        let words = ["holdfast"].iter().chain(words).map(OsString::from);
        Ok(holdfast(
            words.chain(options.iter().map(OsString::from)).collect(),
        ))
    };

    let done = match Verb::parse_from(arguments) {
        Verb::Call(call) => with_server(async |server| perform(server, call).await.map(print)),
        Verb::Tail { topic } => with_server(async |server| {
            server
                .follow(&format!("/stream/{}?create=true", encode(&topic)), show_event)
                .await
        }),
        Verb::Cluster(Cluster::Status) => Operator::find(&Target::default(), None)
            .and_then(|operator| pass(&["cluster", "status"], &[operator.control.to_string()])),
        Verb::Cluster(Cluster::Drain { url }) => pass(&["cluster", "drain", "--force"], &[url]),
        Verb::Top(passed) => pass(&["top"], &passed.options),
        Verb::Doctor(passed) => pass(&["doctor"], &passed.options),
        Verb::Bench {
            total, concurrency, ..
        } => pass(
            &["bench", "send", "--messages", &total, "--connections"],
            &[concurrency],
        ),
        Verb::Backup { to } if has_backup_key() => pass(&["backup", "create", "--to"], &[to]),
        Verb::Backup { to } => pass(&["backup", "create", "--unencrypted", "--to"], &[to]),
        Verb::Restore { file, data_dir } => pass(&["restore", &file, "--data-dir"], &[data_dir]),
        Verb::Shell => Err(Failure::new(
            Kind::Usage,
            "there is no tmq shell",
            "each command runs on its own",
            "export TINYMQ_URL, and run the commands in your own shell",
        )),
    };

    done.unwrap_or_else(|failure| failure.report(false))
}

/// Returns whether a backup key is set. TinyMQ has no such key, and its backups are unencrypted.
fn has_backup_key() -> bool {
    std::env::var_os("HOLDFAST_BACKUP_KEY").is_some_and(|key| !key.is_empty())
}

fn with_server(
    work: impl AsyncFnOnce(&mut Server) -> Result<ExitCode, Failure>,
) -> Result<ExitCode, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| {
        Failure::new(
            Kind::Failed,
            "cannot start",
            error.to_string(),
            "check the limit on open files",
        )
    })?;
    runtime.block_on(async { work(&mut Server::find()?).await })
}

async fn perform(server: &mut Server, call: Call) -> Result<String, Failure> {
    let (method, path, body) = request(&call);
    let answer = server.call(method, &path, body).await?;

    let lines = |list: Vec<String>| list.iter().map(|line| format!("{}\n", escape(line))).collect();
    Ok(match call {
        Call::Status => status(server, elements(answer)?).await?,
        Call::Create { topic, .. } => format!("created topic {topic}\n"),
        Call::Pub(_) => {
            let Receipt { id, queues } = read(answer)?;
            format!("published {id} to {}\n", counted(queues, "queue"))
        }
        Call::Sub(Consume { auto_ack, .. }) => messages(read(answer)?, !auto_ack),
        Call::Peek { .. } => messages(read(answer)?, false),
        Call::Rm { queue } => format!("deleted {queue}\n"),
        Call::Purge { queue } => format!("purged {queue}\n"),
        Call::Webhook(Webhook::Add { url, .. }) => {
            let warning = answer["warning"]
                .as_str()
                .map(|warning| format!("warning: {}\n", escape(warning)));
            format!("registered {url}\n{}", warning.unwrap_or_default())
        }
        Call::Webhook(Webhook::List { .. }) => lines(elements(answer)?),
        Call::Group(Group::Create { group, .. }) => {
            let NewGroup { queue, .. } = read(answer)?;
            format!("created group {group} with the queue {}\n", or_dash(queue))
        }
        Call::Group(Group::List { .. }) => lines(read::<GroupList>(answer)?.groups),
        Call::Dlq(Dlq::Redrive { queue }) => {
            let Redrive { redriven_messages } = read(answer)?;
            format!(
                "moving {} back to {queue}\n",
                counted(redriven_messages, "message")
            )
        }
    })
}

/// Returns the method, path and body of the REST request for `call`.
fn request(call: &Call) -> (Method, String, String) {
    let get = |path| (Method::GET, path, String::new());
    let post = |path: &str, body: Value| (Method::POST, path.to_owned(), body.to_string());
    let of_queue = |method, action: &str, queue: &str| {
        (
            method,
            format!("/api/queues/{action}?queue={}", encode(queue)),
            String::new(),
        )
    };

    match call {
        Call::Status => get("/api/queues".to_owned()),
        Call::Create {
            topic,
            policy,
            retention,
        } => post(
            "/api/topics",
            json!({ "name": topic, "policy": policy, "retain": retention }),
        ),
        Call::Pub(Publish {
            topic,
            payload,
            delay,
            priority,
            ttl,
            broadcast,
        }) => {
            let [topic, delay, priority, ttl] = [topic, delay, priority, ttl].map(|text| encode(text));
            let path = format!(
                "/publish/{topic}?create=true&delay={delay}&priority={priority}&ttl={ttl}&broadcast={broadcast}"
            );
            (Method::POST, path, payload.clone())
        }
        Call::Sub(Consume {
            topic,
            group,
            timeout,
            limit,
            auto_ack,
        }) => {
            let [topic, group, wait, limit] = [topic, group, timeout, limit].map(|text| encode(text));
            get(format!(
                "/consume/{topic}?group={group}&wait={wait}&limit={limit}&auto_ack={auto_ack}"
            ))
        }
        Call::Peek { queue, limit } => get(format!(
            "/consume/{}?peek=true&limit={}",
            encode(queue),
            encode(limit)
        )),
        Call::Rm { queue } => of_queue(Method::DELETE, "delete", queue),
        Call::Purge { queue } => of_queue(Method::DELETE, "purge", queue),
        Call::Webhook(Webhook::Add { topic, url }) => {
            post(&format!("/webhook/{}", encode(topic)), json!({ "url": url }))
        }
        Call::Webhook(Webhook::List { topic }) => of_queue(Method::GET, "webhooks", topic),
        Call::Group(Group::Create { topic, group }) => {
            post("/api/groups", json!({ "topic": topic, "group": group }))
        }
        Call::Group(Group::List { topic }) => get(format!("/api/groups?topic={}", encode(topic))),
        Call::Dlq(Dlq::Redrive { queue }) => of_queue(Method::POST, "redrive", queue),
    }
}

async fn status(server: &mut Server, mut page: Vec<QueueRow>) -> Result<String, Failure> {
    let mut rows = Vec::new();
    while let Some(last) = page.last() {
        let next = format!("/api/queues?after={}", encode(&last.name));
        rows.extend(page.into_iter().map(|queue| {
            [
                queue.name,
                or_dash(queue.message_count),
                or_dash(queue.in_flight),
                or_dash(queue.is_dlq),
                or_dash(queue.has_webhooks),
            ]
        }));
        page = elements(server.call(Method::GET, &next, String::new()).await?)?;
    }

    Ok(table(
        ["QUEUE", "MESSAGES", "IN FLIGHT", "DLQ", "WEBHOOKS"],
        &rows,
    ))
}

fn read<T: DeserializeOwned>(answer: Value) -> Result<T, Failure> {
    Ok(Answer::read(answer)?.reply)
}

/// Decodes a list. The server may send an empty list as an empty body.
fn elements<T: DeserializeOwned>(answer: Value) -> Result<Vec<T>, Failure> {
    Ok(read::<Option<_>>(answer)?.unwrap_or_default())
}

fn messages(answer: Option<Vec<Message>>, needs_ack: bool) -> String {
    if answer.is_none() {
        complain("no messages");
    }
    let shown = answer.iter().flatten().map(|message| {
        if needs_ack {
            format!("{}  ack: {}\n", line(message), or_dash(message.ack_url.as_ref()))
        } else {
            line(message)
        }
    });
    shown.collect()
}

fn line(message: &Message) -> String {
    let [time, id, base64] =
        [&message.timestamp, &message.message_id, &message.payload].map(|text| or_dash(text.as_ref()));
    let retries = or_dash(message.retry_count);
    let payload = message
        .payload_text
        .clone()
        .unwrap_or_else(|| format!("base64:{base64}"));

    let payload = if io::stdout().is_terminal() {
        escape(&payload)
    } else {
        payload.as_str().into()
    };
    format!("{time}  {id}  retries={retries}  {payload}\n")
}

fn show_event(event: &Event) -> ControlFlow<ExitCode> {
    match (&event.status, event.skipped) {
        (Some(_), _) => complain(format_args!("listening to {}", or_dash(event.topic.as_ref()))),
        (_, Some(skipped)) => complain(format_args!("too slow: skipped {}", counted(skipped, "message"))),
        (None, None) => return print_on(line(&event.message)),
    }
    ControlFlow::Continue(())
}
