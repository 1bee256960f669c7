//! What each verb of `tmq` does: a REST call, or a verb of `holdfast`.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::ops::ControlFlow;
use std::process::ExitCode;

use clap::Parser;
use client::jobs::encode;
use http::Method;
use serde_json::{Value, json};
use tokio::runtime::Builder;

use super::arguments::{Call, Cluster, Consume, Dlq, Group, Publish, Verb, Webhook};
use super::server::Server;
use crate::connection::access::Target;
use crate::connection::operator::{Operator, text};
use crate::display::output::{complain, counted, print, print_on};
use crate::display::table::table;
use crate::display::terminal::escape;
use crate::invocation::failure::{Failure, Kind};

/// Runs a command line of `tmq`. `holdfast` runs one of that program.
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
        Verb::Cluster(Cluster::Drain { url }) => pass(&["cluster", "drain"], &[url]),
        Verb::Top(passed) => pass(&["top"], &passed.options),
        Verb::Doctor(passed) => pass(&["doctor"], &passed.options),
        Verb::Bench {
            total, concurrency, ..
        } => pass(
            &["bench", "send", "--messages", &total, "--connections"],
            &[concurrency],
        ),
        Verb::Backup { to } => pass(&["backup", "create", "--to"], &[to]),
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
    let lines = |list: &Value| {
        elements(list)
            .iter()
            .filter_map(Value::as_str)
            .map(|line| format!("{}\n", escape(line)))
            .collect()
    };
    Ok(match call {
        Call::Status => status(server, answer).await?,
        Call::Create { topic, .. } => format!("created topic {topic}\n"),
        Call::Pub(_) => format!(
            "published {} to {}\n",
            text(&answer, "id"),
            counted(&answer["queues"], "queue")
        ),
        Call::Sub(Consume { auto_ack, .. }) => messages(&answer, !auto_ack),
        Call::Peek { .. } => messages(&answer, false),
        Call::Rm { queue } => format!("deleted {queue}\n"),
        Call::Purge { queue } => format!("purged {queue}\n"),
        Call::Webhook(Webhook::Add { url, .. }) => format!("registered {url}\n"),
        Call::Webhook(Webhook::List { .. }) => lines(&answer),
        Call::Group(Group::Create { group, .. }) => format!(
            "created group {group} with the queue {}\n",
            text(&answer, "virtual_topic")
        ),
        Call::Group(Group::List { .. }) => lines(&answer["groups"]),
        Call::Dlq(Dlq::Redrive { queue }) => format!(
            "moving {} back to {queue}\n",
            counted(&answer["redriven_messages"], "message")
        ),
    })
}

/// Returns the method, path and body of a call.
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

async fn status(server: &mut Server, mut page: Value) -> Result<String, Failure> {
    let mut rows = Vec::new();
    while let Some(last) = elements(&page).last() {
        let row = |queue| {
            ["Name", "MessageCount", "InFlight", "IsDLQ", "HasWebhooks"].map(|field| text(queue, field))
        };
        rows.extend(elements(&page).iter().map(row));
        let next = format!("/api/queues?after={}", encode(&text(last, "Name")));
        page = server.call(Method::GET, &next, String::new()).await?;
    }
    Ok(table(
        ["QUEUE", "MESSAGES", "IN FLIGHT", "DLQ", "WEBHOOKS"],
        &rows,
    ))
}

fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn messages(answer: &Value, needs_ack: bool) -> String {
    if answer.is_null() {
        complain("no messages");
    }
    let shown = elements(answer).iter().map(|message| match needs_ack {
        true => format!("{}  ack: {}\n", line(message), text(message, "ack_url")),
        false => line(message),
    });
    shown.collect()
}

fn line(message: &Value) -> String {
    let [time, id, retries, base64] =
        ["timestamp", "message_id", "retry_count", "payload"].map(|field| text(message, field));
    let payload = message["payload_text"]
        .as_str()
        .map_or_else(|| format!("base64:{base64}"), str::to_owned);
    let payload = if io::stdout().is_terminal() {
        escape(&payload)
    } else {
        payload.as_str().into()
    };
    format!("{time}  {id}  retries={retries}  {payload}\n")
}

fn show_event(event: &Value) -> ControlFlow<ExitCode> {
    match (event.get("status"), event.get("skipped")) {
        (Some(_), _) => complain(format_args!("listening to {}", text(event, "topic"))),
        (_, Some(skipped)) => complain(format_args!("too slow: skipped {}", counted(skipped, "message"))),
        (None, None) => return print_on(line(event)),
    }
    ControlFlow::Continue(())
}
