//! Runs a version's verbs and calls its routes, to list the JSON fields and exit codes that actually occur.
//!
//! The name lists of releases record the output of these calls, so calls may be added but never changed or removed.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::http::{add_described, add_fields, route_of};
use super::list::{Kind, Names};
use super::references::add_scraped_metrics;
use crate::release::call::{Call, Key, Step};
use crate::release::content::{Abilities, FIRST, fill_account, insert_outbox_rows};
use crate::release::program::Program;
use crate::release::receiver::Receiver;
use crate::release::settings::{CONFIG_FILE, Settings};
use crate::release::site::{LIMIT, Site};
use crate::release::survey::read_everything;
use crate::{Connection, Port, Redis, wait_for};

/// The verbs to run, one per line. Verbs that a version lacks are skipped. `> NAME POINTER` saves part of the output as
/// `$NAME`. A line that starts with `? ` depends on the machine, so any exit code is accepted.
///
/// `bench` needs three messages: it measures until its last send, and only the third has to wait for a delete.
const VERBS: &str = include_str!("verbs.txt");

/// Requests whose route or response is missing from the OpenAPI documents of some release. Even an error response,
/// other than 404 or 405, shows that the route exists.
const CONTROL_REQUESTS: [&str; 19] = [
    "GET /health",
    "GET /healthz",
    "GET /ready",
    "GET /leader",
    "GET /metrics",
    "GET /metrics/cloudwatch",
    "GET /api/cluster/status",
    "GET /api/cluster/nodes",
    "POST /api/cluster/token",
    "POST /api/cluster/add",
    "POST /api/cluster/remove",
    "POST /api/cluster/join",
    "GET /api/v1/config",
    "GET /api/v1/audit",
    "GET /api/v1/activity",
    "GET /api/v1/redis",
    "GET /api/v1/tenants/first",
    "GET /api/v1/queues/first/missing",
    "GET /api/v1/openapi.json",
];
const SQS_PORT_REQUESTS: [&str; 4] = [
    "GET /health",
    "GET /healthz",
    "GET /ready",
    "GET /api/cluster/status",
];

/// Runs the whole tour, and adds the names that the tour finds.
pub(super) fn add(program: &Program, abilities: Abilities, names: &mut Names) -> Result<()> {
    let mut site = Site::new(program)?;
    if abilities.has_level_21 {
        Settings::PLAIN.write(site.home())?;
    }
    site.serve("data")?;

    let account = fill_account(&mut site, FIRST, abilities)?;
    let mut tour = Tour {
        site,
        key: account.key.clone(),
        names,
        described: Vec::new(),
        variables: BTreeMap::new(),
    };

    tour.read_descriptions()?;
    read_everything(&mut tour.site, std::slice::from_ref(&account), abilities)?;
    tour.call_routes()?;
    tour.call_key_routes()?;
    if abilities.has_topics {
        tour.call_topic_routes()?;
    }

    let (_, definitions) = tour.site.exchange(&Call::verb(None, "definitions export"))?;
    fs::write(tour.site.home().join("definitions.json"), definitions)?;
    // At one message per second, a redrive of these messages outlasts the test's timeout.
    fs::write(
        tour.site.home().join("many.jsonl"),
        "{\"Body\":\"one\"}\n".repeat(300),
    )?;

    tour.run_verbs("server")?;
    tour.fail_verbs()?;
    if abilities.has_level_15 {
        tour.run_verbs("level 15")?;
        tour.push()?;
    }
    if abilities.has_level_21 {
        tour.run_verbs("level 21")?;
    }
    if abilities.has_level_26 {
        tour.run_verbs("level 26")?;
    }
    if abilities.has_outbox {
        insert_outbox_rows(&tour.site, &["dropped"])?;
        tour.run_verbs("outbox")?;
        tour.scrape_outbox()?;
    }

    tour.visit_cluster()?;
    tour.visit_development_servers(abilities)?;
    if abilities.has_redis {
        tour.site.kill();
        fs::remove_dir_all(tour.site.home().join("data"))?;
        tour.site.serve_redis(Redis::start(&[])?)?;
        tour.call_routes()?;
        tour.run_verbs("redis")?;
        if abilities.has_level_15 {
            tour.run_verbs("partitions")?;
        }
    }

    tour.add_steps();
    Ok(())
}

struct Tour<'a> {
    site: Site,
    key: Key,
    names: &'a mut Names,
    /// The paths in the OpenAPI documents.
    described: Vec<String>,
    variables: BTreeMap<String, String>,
}

impl Tour<'_> {
    fn read_descriptions(&mut self) -> Result<()> {
        for (port, call) in [
            ("control", Call::get(0, "/api/v1/openapi.json")),
            ("sqs", Call::rest(&self.key, "GET /openapi.json", Value::Null)),
        ] {
            let document = self.site.ask(call)?.answer;
            self.described.extend(add_described(port, &document, self.names));
        }
        Ok(())
    }

    fn call_routes(&mut self) -> Result<()> {
        let control = CONTROL_REQUESTS
            .map(|request| Call::control(request, request.starts_with("POST").then(|| json!({})).into()));
        let sqs = SQS_PORT_REQUESTS.map(|request| Call::rest(&self.key, request, Value::Null));
        for call in control.into_iter().chain(sqs) {
            self.site.attempt(call)?;
        }
        if self.site.ask(Call::get(0, "/metrics?queues=x"))?.status == 400 {
            self.names.add(Kind::Routes, "control GET /metrics ?queues");
        }
        Ok(())
    }

    fn call_key_routes(&mut self) -> Result<()> {
        let old = self.site.control("POST /api/v1/tenants/first/keys", json!({}))?;
        let path = format!(
            "/api/v1/keys/{}",
            old["access_key_id"].as_str().unwrap_or_default()
        );
        self.site
            .control(&format!("POST {path}/rotate"), json!({ "grace_seconds": 60 }))?;
        self.site
            .control(&format!("PATCH {path}"), json!({ "expires_in_seconds": 30 }))?;
        self.site
            .control("POST /api/v1/queues/first/paused/resume", Value::Null)?;

        self.site.control(
            "POST /api/v1/tenants",
            json!({ "name": "brief", "account": "444444444444" }),
        )?;
        self.site.control("DELETE /api/v1/tenants/brief", Value::Null)?;

        let definitions = self.site.get("/api/v1/definitions")?;
        self.site
            .control("POST /api/v1/definitions", definitions)
            .map(drop)
    }

    fn call_topic_routes(&mut self) -> Result<()> {
        let queue = json!({ "queue": "plain" });
        for (request, body) in [
            ("POST /api/topics", json!({ "name": "plain" })),
            (
                "POST /api/groups",
                json!({ "topic": "plain", "group": "readers" }),
            ),
            ("POST /publish/plain", json!("one")),
            ("POST /publish/plain", json!("two")),
            (
                "POST /api/queues/publish",
                json!({ "queue": "plain", "payload": "three" }),
            ),
            ("GET /api/queues/peek?queue=plain", Value::Null),
            ("GET /consume/plain", Value::Null),
            ("POST /api/queues/consume", queue),
            ("GET /api/topics", Value::Null),
            ("GET /api/groups?topic=plain", Value::Null),
            ("GET /api/queues", Value::Null),
            ("DELETE /api/groups?topic=plain&group=readers", Value::Null),
            ("DELETE /api/queues/purge?queue=plain", Value::Null),
            ("DELETE /api/queues/delete?queue=plain", Value::Null),
        ] {
            self.site.rest(&self.key, request, body)?;
        }

        Ok(())
    }

    fn visit_development_servers(&mut self, abilities: Abilities) -> Result<()> {
        self.site.kill();
        if abilities.has_level_21 {
            fs::remove_file(self.site.home().join(CONFIG_FILE))?;
        }
        self.site.serve_with("dev", &["--dev"])?;
        self.site
            .attempt(Call::control("POST /_holdfast/clock/advance?by=1s", Value::Null))?;
        if abilities.has_level_21 {
            self.run_verbs("development")?;
        }
        if abilities.has_level_15 {
            self.call_development_routes()?;
        }
        if abilities.has_level_21 {
            self.call_emulator_pages()?;
        }
        Ok(())
    }

    /// Requests more pages from the running `localstack` preset, then the pages of the `elasticmq` preset.
    fn call_emulator_pages(&mut self) -> Result<()> {
        for page in ["plugins", "diagnose", "usage"] {
            self.site
                .rest(&self.key, &format!("GET /_localstack/{page}"), Value::Null)?;
        }

        self.site.kill();
        self.site
            .serve_with("dev", &["--dev", "--compat", "elasticmq", "--bind", "127.0.0.1"])?;
        self.site
            .sqs(&self.key, "CreateQueue", "", json!({ "QueueName": "orders" }))?;
        for path in ["/statistics/queues", "/statistics/queues/orders"] {
            self.site.get(path)?;
        }
        Ok(())
    }

    /// Calls the routes that test suites use, which no OpenAPI document describes.
    fn call_development_routes(&mut self) -> Result<()> {
        self.site.kill();
        self.site.serve_with(
            "dev",
            &[
                "--dev",
                "--compat",
                "localstack",
                "--init-dir",
                ".",
                "--bind",
                "127.0.0.1",
            ],
        )?;

        for request in [
            "GET /_localstack/health",
            "GET /_localstack/info",
            "GET /_localstack/init",
            "GET /_localstack/init/ready",
            "GET /_aws/sqs/messages",
            "POST /_holdfast/reset",
        ] {
            self.site.attempt(Call::rest(&self.key, request, Value::Null))?;
        }
        self.site.control("POST /_holdfast/reset", Value::Null)?;
        self.site.get("/console/").map(drop)
    }

    /// Adds the fields that `push` posts, and the fields of the report on standard error.
    fn push(&mut self) -> Result<()> {
        let receiver = Receiver::bind("127.0.0.1")?;
        let _pusher = self
            .site
            .spawn_verb(&self.key, &format!("push pushed {} --json", receiver.url()))?;
        add_fields("holdfast push posts ", &receiver.accept()?, self.names);
        let report = wait_for("the report of push", LIMIT, || {
            let log = self.site.log();
            let line = log.lines().find(|line| line.contains("holdfast.push/"));
            Ok(line.and_then(|line| serde_json::from_str::<Value>(line).ok()))
        })?;
        add_fields("holdfast push gives ", &report, self.names);
        Ok(())
    }

    /// Runs the lines below `[section]`.
    fn run_verbs(&mut self, section: &str) -> Result<()> {
        let heading = format!("[{section}]");
        let lines = VERBS.lines().skip_while(|line| *line != heading).skip(1);
        for line in lines
            .take_while(|line| !line.starts_with('['))
            .filter(|line| !line.is_empty())
        {
            let may_fail = line.starts_with("? ");
            let line = line.trim_start_matches("? ");
            if self.verb_of(line).is_empty() {
                continue;
            }

            let mut parts = line.split(" > ");
            let mut line = parts.next().unwrap_or_default().to_owned();
            for (name, value) in &self.variables {
                line = line.replace(&format!("${name}"), value);
            }

            let call = Call::verb(Some(&self.key), &line);
            let output = if may_fail {
                self.site.attempt(call)?.answer
            } else {
                self.site.call(call)?
            };

            for (name, pointer) in parts.filter_map(|capture| capture.split_once(' ')) {
                let value = output.pointer(pointer).and_then(Value::as_str);
                let value = value.with_context(|| format!("`{line}` printed no {pointer}: {output}"))?;
                self.variables.insert(name.to_owned(), value.to_owned());
            }
        }
        Ok(())
    }

    /// Returns the verb at the start of `line`, or an empty string if the version lacks that verb.
    fn verb_of(&self, line: &str) -> String {
        let mut verb = "holdfast".to_owned();
        for word in line.split(' ').take_while(|word| !word.starts_with('-')) {
            if self
                .names
                .contains(Kind::Commands, &format!("{verb} <argument 1>"))
            {
                break;
            }
            verb = format!("{verb} {word}");
            if !self.names.contains(Kind::Commands, &verb) {
                return String::new();
            }
        }
        verb
    }

    fn fail_verbs(&mut self) -> Result<()> {
        fs::write(
            self.site.home().join("refused.jsonl"),
            "{\"Body\":\"one\"}\n{\"Body\":\"\"}\n",
        )?;

        let closed = Port::reserve()?;
        let no_server = format!("queue list --endpoint http://{}", closed.address());
        let wrong_key = Key {
            secret_access_key: "wrong".to_owned(),
            ..self.key.clone()
        };

        for (case, key, line) in [
            (
                "an invalid argument",
                &self.key,
                "queue create orders --visibility soon",
            ),
            ("a missing queue", &self.key, "queue show missing"),
            (
                "a missing context",
                &self.key,
                "definitions export --context missing",
            ),
            ("no confirmation", &self.key, "queue delete orders"),
            ("a wrong secret", &wrong_key, "queue list"),
            ("a wrong token", &self.key, "tenant list --token wrong"),
            ("no server", &self.key, no_server.as_str()),
            ("a refused message", &self.key, "import refused.jsonl orders"),
            ("a directory in use", &self.key, "verify data"),
            ("a warning", &self.key, "check queue orders --warn 1"),
            ("a critical state", &self.key, "check queue orders --crit 1"),
        ] {
            let json = if line.starts_with("check") {
                "--format json"
            } else {
                "--json"
            };
            let step = self
                .site
                .attempt(Call::verb(Some(key), &format!("{line} {json}")))?;
            ensure!(!step.is_success(), "`{line}` succeeded despite {case}");

            let verb = self.verb_of(line);
            let code = step.status;
            self.names
                .add(Kind::ExitCodes, format!("{verb}: {code} for {case}"));
            // The help lists exit codes under a verb's first word. Record an observed code there too, even if the help
            // omits the code.
            let first_word = line.split(' ').next().unwrap_or_default();
            self.names
                .add(Kind::ExitCodes, format!("holdfast {first_word}: {code}"));
        }
        Ok(())
    }

    fn scrape_outbox(&mut self) -> Result<()> {
        let port = Port::reserve()?;
        let line = format!(
            "outbox run --database sqlite:outbox.db --listen {}",
            port.address()
        );
        let _dispatcher = self.site.spawn_verb(&self.key, &line)?;
        let mut connection = wait_for("the dispatcher to listen", LIMIT, || {
            Ok(Connection::open(port.address()).ok())
        })?;
        add_scraped_metrics(
            &connection.request("GET", "/metrics", &[], b"")?.text(),
            self.names,
        );
        Ok(())
    }

    /// Turns the server into a cluster, and lets a second node join and leave.
    fn visit_cluster(&mut self) -> Result<()> {
        let ports = [Port::reserve()?, Port::reserve()?];
        for (name, port) in ["FOUNDER", "JOINER"].into_iter().zip(&ports) {
            self.variables.insert(name.to_owned(), port.address().to_string());
        }

        self.site.stop()?;
        self.run_verbs("stopped")?;
        self.site.serve("data")?;
        self.run_verbs("one node")?;
        self.site.serve("joiner")?;
        self.call_routes()?;
        self.run_verbs("two nodes")?;

        // The only voter is left, which the majority needs.
        let can_force = self
            .names
            .contains(Kind::Commands, "holdfast cluster drain --force");
        self.run_verbs(if can_force { "forced drain" } else { "drain" })?;
        self.site.attempt(Call::control("POST /api/drain", Value::Null))?;
        self.site.attempt(Call::get(0, "/ready")).map(drop)
    }

    /// Adds the routes and fields of all calls that were made.
    fn add_steps(&mut self) {
        for Step { call, status, answer } in std::mem::take(&mut self.site.steps) {
            let (port, method, path) = match &call {
                Call::Control { method, path, .. } => ("control", method.as_str(), path),
                Call::Personal { path, .. } => ("control", "GET", path),
                Call::Rest { method, path, .. } => ("sqs", method.as_str(), path),
                // Actions with their parameters, and metrics, are listed from the reference.
                Call::Sqs { .. } | Call::Metric { .. } => continue,
                Call::Verb { line, .. } | Call::Role { line, .. } => {
                    let verb = self.verb_of(line);
                    self.add_answer(&format!("{verb} gives "), &answer);
                    continue;
                }
            };

            let route = format!("{port} {method} {}", route_of(path, &self.described));
            if ![404, 405].contains(&status) {
                self.names.add(Kind::Routes, route.as_str());
            }
            if (400..500).contains(&status) {
                self.add_answer(&format!("{port} error gives "), &answer);
            } else if !path.ends_with("openapi.json") && path != "/metrics" {
                self.add_answer(&format!("{route} gives "), &answer);
            }
        }
    }

    fn add_answer(&mut self, label: &str, answer: &Value) {
        match answer.as_str() {
            Some(text) if text.contains("# TYPE ") => add_scraped_metrics(text, self.names),
            Some(_) | None => add_fields(label, answer, self.names),
        }
    }
}
