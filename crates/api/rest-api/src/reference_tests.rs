//! Makes the reference pages from the table of calls, and compares them with those in `docs/`. Checks the page of limits too.

use std::fmt::Write;

use serde_json::Value;
use wire::Family;

use crate::call::Route;
use crate::routes::routes_of;
use crate::shape::{Shape, input_fields};

const HEAD: &str = "\
# Jobs over HTTP

<!-- Made from the table of calls; a test compares the two. UPDATE_REFERENCE=1 writes it anew. -->

The data port serves these calls with the same access keys. Sign them with SigV4 for the service `sqs` (`curl --aws-sigv4`; curl 7 needs
the query parameters sorted), or send the key as user name and password over TLS or from the same machine. With `--dev`, no credentials
are needed. The [guide](../guides/jobs.md) explains how jobs work.

Bodies and answers are JSON, and unknown fields are refused. Times are RFC 3339, durations whole seconds. If an answer is lost, repeat the
call: nothing happens twice. A repeated replay gets 409, and a message for an inbox needs an `id`.

- An id has 1 to 128 letters, digits, `.`, `_` and `-`. A kind, code, worker name or source has up to 64.
- JSON payloads are compared by value: the order of members and white space do not count, but `1` and `1.0` differ. Other text is
  compared byte for byte. Metadata and options are not compared.
- `metadata` is stored as message attributes of the type String, and has their rules for names. A claim shows it, with the `group`.
- The wait after a failure is `retry_after_seconds`, or else follows the job's `backoff`, the worker's, or the default:
  `{\"first_seconds\": 5, \"factor\": 2, \"max_seconds\": 900, \"jitter\": 0.5}`. `jitter` is the part of a wait that chance may take off.
- An attempt that reaches its `timeout_seconds` has failed as `transient`, with the code `timeout`. Its lease is lost.
- A claim shows JSON as `payload` and any other text as `body`, however it was sent. JSON that is nested 128 levels deep, or has a
  number beyond 1e308, counts as text.
- Payloads and outputs keep every digit of their numbers, and every string, also one with half of a surrogate pair. In the texts of a
  failure or of progress, such a half becomes U+FFFD. Other fields refuse it.
- A claimed job's `own_max_attempts` says whether the job has its own limit, which wins over the handler's.
- Jobs of a FIFO queue need a `group`, and run in order: a claim holds at most one job of each group.
- A `send:` key submits jobs, and cancels one that has never started. A `recv:` key claims jobs, makes the calls that take a `lease`, and
  reads payloads. Both can show and list jobs. Every other change needs a key without scopes.
- `GET /openapi.json` has the types of all requests and answers.
- Operators can make every call on the control port, below `/api/v1/tenants/{tenant}`. Their changes go into the audit log.
- On a server with 10,000 jobs or more, lists and groups can be up to a second old.

| call | takes | what it does |
|---|---|---|
";

const TAIL: &str = "
An error response has an `error` with `code`, `message`, `cause`, `hint` and `retryable`, and the `state` of the job if there is one.

| status | code | |
|---|---|---|
| 400 | `invalid` | the request is not valid; the message names the field and its rule |
| 403 | `access_denied` | the key or the queue's policy does not allow it |
| 404 | `not_found` | there is no such queue or job, or it belongs to another account |
| 409 | `job_conflict` | the id belongs to a job with another kind, payload or version, or the `unique_key` to a job of another kind; in a replay, another job has taken the `unique_key` |
| 409 | `lease_lost` | the lease has expired, or the job has ended or gone to another worker |
| 409 | `job_ended` | the job has succeeded, or was cancelled or discarded |
| 409 | `inbox_full` | the job has too many unread messages; nothing was stored |
| 409 | `job_quarantined` | a quarantined job cannot be run now; replay it |
| 409 | `not_quarantined` | only a quarantined job can be replayed as it is |
| 409 | `too_late` | a signal's wait has timed out, or a job that has expired is replayed without a payload |
| 409 | `undos_due` | a replay would drop the parts of a workflow whose undos are due |
| 409 | `replay_running` | a replay of the quarantine is already running |
| 413 | `too_large` | the jobs of one call have more than 1 MiB |
| 429 | `quota_exceeded` | the account is at one of its limits |
| 503 | `unavailable` | try again after the seconds in `Retry-After` |
";

/// Returns the reference page about jobs as Markdown.
fn reference() -> String {
    [HEAD, &rows(Family::Jobs), TAIL, &fields_section(Family::Jobs)].concat()
}

/// Returns the reference page about topics as Markdown.
fn topics_reference() -> String {
    include_str!("topics/page.md").replace("{calls}", &rows(Family::Topics)) + &fields_section(Family::Topics)
}

fn rows(family: Family) -> String {
    let mut page = String::new();
    for route in routes_of(family) {
        let Route {
            method,
            path,
            summary,
            ..
        } = route;
        let takes = field_names(route);
        writeln!(page, "| `{method} {path}` | {takes} | {summary} |").expect("a String takes everything");
    }
    page
}

/// Lists the fields and headers of a call. The parameters of a query begin with `?`.
fn field_names(route: &Route) -> String {
    let input = route.shape.map_or(Value::Null, Shape::input);
    let prefix = if route.has_query { "?" } else { "" };

    let fields = input_fields(&input, route.unlisted_fields);
    let fields = fields.iter().map(|field| format!("`{prefix}{}`", field.name));
    let headers = route.headers.iter().map(|name| format!("header `{name}`"));
    fields.chain(headers).collect::<Vec<_>>().join(", ")
}

/// Returns the section that describes the fields of each call, from the doc comments of the call's input type.
fn fields_section(family: Family) -> String {
    let mut section = FieldsSection {
        text: "\n## Fields\n".to_owned(),
        listed: Vec::new(),
    };
    for route in routes_of(family) {
        let input = route.shape.map_or(Value::Null, Shape::input);
        if !input_fields(&input, route.unlisted_fields).is_empty() {
            let call = format!("`{} {}`", route.method, route.path);
            writeln!(section.text, "\n{call}\n").unwrap();
            section.list(&input, route.unlisted_fields, &call, "");
        }
    }
    section.text
}

struct FieldsSection {
    text: String,
    /// The properties of each object that is already listed, with the place of the list.
    listed: Vec<(Value, String)>,
}

impl FieldsSection {
    /// Adds a list of the fields of `object`. A nested object is listed only where it first occurs.
    fn list(&mut self, object: &Value, unlisted: &[&str], place: &str, indent: &str) {
        self.listed.push((object["properties"].clone(), place.to_owned()));

        for field in input_fields(object, unlisted) {
            let nested = field.schema.get("items").unwrap_or(field.schema);
            let earlier = self
                .listed
                .iter()
                .find(|(properties, _)| *properties == nested["properties"]);

            let mut sentences = sentences_about(field.schema);
            sentences.extend(earlier.map(|(_, place)| format!("Has the fields of {place}")));
            let required = if field.is_required { " (required)" } else { "" };
            let text = if sentences.is_empty() {
                String::new()
            } else {
                format!(": {}.", sentences.join(". "))
            };
            writeln!(self.text, "{indent}- `{}`{required}{text}", field.name).unwrap();

            if earlier.is_none() && nested["properties"].is_object() {
                self.list(
                    nested,
                    &[],
                    &format!("`{}` in {place}", field.name),
                    &format!("{indent}  "),
                );
            }
        }
    }
}

/// Returns a field's description and its possible values, as sentences without full stops.
fn sentences_about(schema: &Value) -> Vec<String> {
    let mut sentences = Vec::new();
    if let Some(description) = schema["description"].as_str() {
        sentences.push(description.trim_end_matches('.').replace('\n', " "));
    }

    if schema["type"] == "boolean" {
        sentences.push("`true` or `false`".to_owned());
    }
    if let Some(values) = schema["enum"].as_array() {
        let values: Vec<_> = values.iter().filter_map(Value::as_str).collect();
        sentences.push(format!("One of `{}`", values.join("`, `")));
    }
    sentences
}

#[test]
fn the_pages_are_up_to_date() {
    for (name, page) in [("jobs", reference()), ("rest", topics_reference())] {
        let path = format!("{}/../../../docs/reference/{name}.md", env!("CARGO_MANIFEST_DIR"));
        if std::env::var_os("UPDATE_REFERENCE").is_some() {
            std::fs::write(&path, &page).unwrap();
        }
        let written = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(written == page, "run with UPDATE_REFERENCE=1 to write {path}");
    }
}

/// Writes a number as the pages do: 120,000.
fn count(number: u64) -> String {
    match number / 1_000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", count(thousands), number % 1_000),
    }
}

/// Writes an amount in the largest unit that divides it.
fn amount(number: u64, units: &[(u64, &str)]) -> String {
    let mut whole = units.iter().filter(|(size, _)| number.is_multiple_of(*size));
    let (size, unit) = whole.next_back().unwrap();
    format!("{} {unit}", count(number / size))
}

fn bytes(number: usize) -> String {
    amount(number as u64, &[(1, "bytes"), (1 << 10, "KiB"), (1 << 20, "MiB")])
}

fn time(seconds: u32) -> String {
    let units = [
        (1, "seconds"),
        (60, "minutes"),
        (3_600, "hours"),
        (86_400, "days"),
    ];
    amount(seconds.into(), &units)
}

fn items(number: usize) -> String {
    count(number as u64)
}

/// Checks that each row of `docs/limits.md` with one of these labels begins with its value.
fn check_limits(rows: &[(&str, String)]) {
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/limits.md")).unwrap();
    for (label, value) in rows {
        let row = format!("\n| {label} | {value}");
        let after = page.split_once(&row).map(|(_, after)| after);
        assert!(
            after.is_some_and(|after| after.starts_with([' ', ';']) || after.starts_with(", ")),
            "docs/limits.md lacks{row}"
        );
    }
}

#[test]
fn the_page_of_limits_states_those_of_queues_and_topics() {
    use types::limits::*;

    check_limits(&[
        ("Size of a message", bytes(*MESSAGE_BYTES.end() as usize)),
        ("Attributes of a message", items(MESSAGE_ATTRIBUTES_MAX)),
        ("Messages in a batch", items(BATCH_ENTRIES_MAX)),
        ("Size of a batch", bytes(BATCH_BYTES_MAX as usize)),
        ("Delay of a message", time(*DELAY_SECONDS.end())),
        ("Visibility timeout", time(VISIBILITY_SECONDS_MAX)),
        ("Retention", time(*RETENTION_SECONDS.end())),
        ("Long poll", time(*WAIT_SECONDS.end())),
        ("Messages in flight in a queue", count(IN_FLIGHT_MAX)),
        (
            "Deduplication window of a FIFO queue",
            time(DEDUPLICATION_SECONDS),
        ),
        ("Length of a queue name", items(QUEUE_NAME_BYTES_MAX)),
        ("Size of a queue policy", bytes(POLICY_BYTES_MAX)),
        ("Parameters in a Query request", items(wire::PARAMETERS_MAX)),
        ("Size of a published message", bytes(PUBLISHED_BYTES_MAX)),
        ("Subscriptions of a topic", items(SUBSCRIPTIONS_MAX)),
        (
            "Subscriptions of a topic for larger messages",
            items(topics::LARGE_MESSAGE_SUBSCRIPTIONS_MAX),
        ),
        ("Length of a topic name", items(TOPIC_NAME_BYTES_MAX)),
    ]);
}

#[test]
fn the_page_of_limits_states_those_of_jobs_and_workflows() {
    use job_core::limits::*;

    check_limits(&[
        ("Start delay", time(DELAY_SECONDS_MAX)),
        ("Retry delay or snooze", time(WAIT_SECONDS_MAX)),
        ("Timeout of an attempt", time(*TIMEOUT_SECONDS.end())),
        ("Attempts, including crashes", count(DELIVERIES_MAX.into())),
        ("Size of an output", bytes(OUTPUT_BYTES_MAX)),
        ("Follow-ups of one success", items(FOLLOW_UPS_MAX)),
        ("Size of a unique key", bytes(UNIQUE_KEY_BYTES_MAX)),
        ("Size of a progress text", bytes(PROGRESS_TEXT_BYTES_MAX)),
        ("Metadata entries", items(crate::job_fields::METADATA_ENTRIES_MAX)),
        ("Jobs in a claim", count(CLAIM_JOBS_MAX.into())),
        ("Queues in a claim", items(CLAIM_QUEUES_MAX)),
        ("Schedules of a queue", count(SCHEDULES_MAX.into())),
        (
            "Payload and metadata of a schedule",
            bytes(SCHEDULE_JOB_BYTES_MAX),
        ),
        ("Children of a job", count(CHILDREN_MAX.into())),
        (
            "Steps, signals and timers of a job",
            count(OTHER_PARTS_MAX.into()),
        ),
        ("Signals among those", count(SIGNALS_MAX.into())),
        ("Unread messages of a job", items(UNREAD_MESSAGES_MAX as usize)),
        ("Message ids that a job remembers", items(SEND_IDS_MAX)),
        ("Unfinished steps of a job", items(STEP_STATES_MAX)),
        ("Depth of children", count(DEPTH_MAX.into())),
        ("Size of a step's result or a signal", bytes(OUTPUT_BYTES_MAX)),
        (
            "Size of all steps and signals of a job",
            bytes(VALUE_BYTES_MAX as usize),
        ),
        ("Duration of a wait", time(DELAY_SECONDS_MAX)),
    ]);
}

#[test]
fn the_page_of_limits_states_those_of_the_server() {
    check_limits(&[
        ("Roles of an account", items(queue_core::ROLES_MAX)),
        ("Operators", items(queue_core::OPERATORS_MAX)),
        ("Partitions over Redis", items(queue_core::PARTITIONS_MAX)),
    ]);
}
