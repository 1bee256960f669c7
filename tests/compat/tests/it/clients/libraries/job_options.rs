//! The cases of `tests/contract/job_options.json`: each library's `enqueue` takes exactly the jobs that the dispatcher publishes.

use std::fs;

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Scratch, Server, Shell, list, repository, run_script, wait_for};
use holdfast_worker::outbox::{EnqueueError, enqueue_sqlite};
use holdfast_worker::{NewJob, UniqueUntil};
use jiff::{SignedDuration, Timestamp};
use job_core::options::OPTIONS;
use job_core::options::outbox_row::option_names;
use rusqlite::Connection;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

/// The cases as the file has them, and their jobs in full.
struct Cases {
    cases: Vec<Value>,
    jobs: Vec<Value>,
    home: Scratch,
}

impl Cases {
    fn read() -> Result<Self> {
        let text = fs::read_to_string(repository().join("tests/contract/job_options.json"))?;
        let cases: Vec<Value> = serde_json::from_str(&text)?;
        let jobs = cases.iter().enumerate().map(|(number, case)| {
            let id = format!("case-{number:03}");
            let mut job = json!({ "queue": "exports", "id": id, "kind": "export", "payload": 1 });
            for (name, value) in case["job"].as_object().into_iter().flatten() {
                job[name] = expanded(value);
            }
            job
        });
        let jobs = jobs.collect();
        let home = Scratch::new("options")?;
        Ok(Self { cases, jobs, home })
    }

    /// Makes an empty outbox, and returns a shell for it.
    fn outbox(&self, url: &str) -> Result<(Shell, Connection)> {
        let path = self.home.path().join("app.db");
        let database = format!("sqlite:{}", path.display());
        let shell = Shell::at(url).variable("HOLDFAST_OUTBOX_DATABASE", &database);
        shell.done("outbox init")?;
        Ok((shell, Connection::open(path)?))
    }

    fn expect(&self, taken: &[bool]) -> Result<()> {
        ensure!(taken.len() == self.cases.len(), "{taken:?}");
        let both = self.cases.iter().zip(taken);
        let wrong: Vec<_> = both
            .filter(|(case, is_taken)| case["valid"] != **is_taken)
            .map(|(case, _)| case.to_string())
            .collect();
        ensure!(
            wrong.is_empty(),
            "these came out the other way:\n{}",
            wrong.join("\n")
        );
        Ok(())
    }

    fn expect_of_program(&self, program: &str) -> Result<()> {
        let jobs = self.home.path().join("jobs");
        let taken = self.home.path().join("taken");
        fs::write(&jobs, serde_json::to_vec(&self.jobs)?)?;
        let variables = [
            ("JOBS", jobs.display().to_string()),
            ("TAKEN", taken.display().to_string()),
        ];
        run_script(
            &repository(),
            &format!(r#"{program} "$JOBS" > "$TAKEN""#),
            &variables,
        )?;
        self.expect(&serde_json::from_slice::<Vec<bool>>(&fs::read(taken)?)?)
    }
}

/// Writes out `{"repeat": TEXT, "times": N}` and `{"from_now": SECONDS}`.
fn expanded(value: &Value) -> Value {
    if let (Some(text), Some(times)) = (value["repeat"].as_str(), value["times"].as_u64()) {
        text.repeat(times as usize).into()
    } else if let Some(seconds) = value["from_now"].as_i64() {
        from_now(seconds).into()
    } else if let Some(members) = value.as_object() {
        members
            .iter()
            .map(|(name, value)| (name.clone(), expanded(value)))
            .collect()
    } else {
        value.clone()
    }
}

fn from_now(seconds: i64) -> String {
    format!("{:.0}", Timestamp::now() + SignedDuration::from_secs(seconds))
}

/// Writes a job as SQL of the user's own would, without any check.
fn insert(database: &Connection, job: &Value) -> Result<()> {
    let is_fifo = job["queue"] == "orders.fifo";
    let names = option_names().filter(|name| !job[name].is_null() && (!is_fifo || *name != "group"));
    let options: Map<_, _> = names.map(|name| (name.to_owned(), job[name].clone())).collect();
    let run_at = job["run_at"].as_str().map(str::to_owned);
    database.execute(
        "insert into holdfast_outbox (queue, job_id, kind, payload, payload_version, order_key, run_at, options)
        values (?, ?, ?, ?, ?, ?, ?, ?)",
        (
            job["queue"].as_str(),
            job["id"].as_str(),
            job["kind"].as_str(),
            job["payload"].to_string().replace('\u{ffff}', r"\uffff"),
            job["payload_version"].as_i64().unwrap_or(1),
            job["group"].as_str().filter(|_| is_fifo),
            run_at.or(job["delay_seconds"].as_i64().map(from_now)),
            Value::from(options).to_string(),
        ),
    )?;
    Ok(())
}

/// Returns none for a job that the library's types cannot hold.
fn new_job(job: &Value) -> Option<NewJob> {
    fn read<T: DeserializeOwned>(value: &Value) -> Option<Option<T>> {
        serde_json::from_value(value.clone()).ok()
    }
    let mut new = NewJob::new(job["kind"].as_str()?, &job["payload"])
        .ok()?
        .id(job["id"].as_str()?);
    new.payload_version = read(&job["payload_version"])?;
    new.max_attempts = read(&job["max_attempts"])?;
    new.run_at = read(&job["run_at"])?;
    new.delay_seconds = read(&job["delay_seconds"])?;
    new.timeout_seconds = read(&job["timeout_seconds"])?;
    new.backoff = read(&job["backoff"])?;
    new.unique_key = read(&job["unique_key"])?;
    new.metadata = read(&job["metadata"])?.unwrap_or_default();
    new.group = read(&job["group"])?;
    new.replace = read(&job["replace"])?.unwrap_or_default();
    new.expires_seconds = read(&job["expires_seconds"])?;
    new.unique_until = match job["unique_until"].as_str() {
        None => None,
        Some("ended") => Some(UniqueUntil::Ended),
        Some("started") => Some(UniqueUntil::Started),
        Some("failed") => Some(UniqueUntil::Failed),
        Some(_) => return None,
    };
    Some(new)
}

#[test]
fn every_option_has_a_valid_and_an_invalid_case() -> Result<()> {
    let cases = json!(Cases::read()?.cases);
    for name in OPTIONS.iter().map(|option| option.field.name) {
        for valid in [true, false] {
            let is_such = |case: &Value| {
                case["about"] == name && case["valid"] == valid && !case["job"][name].is_null()
            };
            ensure!(
                list(&cases).iter().any(is_such),
                "{name} has no case with valid: {valid}"
            );
        }
    }
    Ok(())
}

#[test]
fn the_dispatcher_publishes_the_valid_jobs_and_no_other() -> Result<()> {
    let cases = Cases::read()?;
    let server = Server::dev()?;
    server.sqs().create_queue("exports", json!({}))?;
    server
        .sqs()
        .create_queue("orders.fifo", json!({ "FifoQueue": "true" }))?;
    let (shell, database) = cases.outbox(&server.sqs_url())?;
    cases.jobs.iter().try_for_each(|job| insert(&database, job))?;
    let _dispatcher = shell.start("outbox run")?;
    // The row of a queue that does not exist stays pending.
    let taken = wait_for("a verdict on every row", LIMIT, || {
        let mut rows = database.prepare(
            "select case when published_at is not null then 1
                when refused_at is not null or queue not in ('exports', 'orders.fifo') then 0 end
            from holdfast_outbox order by id",
        )?;
        let verdicts = rows.query_map([], |row| row.get::<_, Option<bool>>(0))?;
        Ok(verdicts.collect::<Result<Option<Vec<_>>, _>>()?)
    })?;
    cases.expect(&taken)
}

#[test]
fn the_rust_library_inserts_the_valid_jobs_and_no_other() -> Result<()> {
    let cases = Cases::read()?;
    let (_, database) = cases.outbox("http://127.0.0.1:1")?;
    let is_inserted = |job: &Value| {
        let queue = job["queue"].as_str().context("no queue")?;
        match new_job(job).map(|new| enqueue_sqlite(&database, queue, &new)) {
            None | Some(Err(EnqueueError::Job(_))) => Ok(false),
            Some(inserted) => Ok(inserted?),
        }
    };
    cases.expect(&cases.jobs.iter().map(is_inserted).collect::<Result<Vec<_>>>()?)
}

#[test]
fn the_python_library_inserts_the_valid_jobs_and_no_other() -> Result<()> {
    Cases::read()?.expect_of_program(
        r#"PYTHONPATH=clients/python "$HOLDFAST_TEST_PYTHON_JOBS" tests/contract/programs/enqueue.py"#,
    )
}

#[test]
fn the_node_library_inserts_the_valid_jobs_and_no_other() -> Result<()> {
    Cases::read()?.expect_of_program("node tests/contract/programs/enqueue.mjs")
}
