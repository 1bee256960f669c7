//! `holdfast outbox` as real processes, on PostgreSQL and on SQLite.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Background, Connection, Port, Postgres, Scratch, Server, Shell, wait_for};
use holdfast_worker::outbox::{enqueue_postgres, enqueue_sqlite};
use holdfast_worker::{Backoff, NewJob, tokio_postgres};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::fixtures::gateway::{Fault, Gateway};

const INSERT: &str = "insert into holdfast_outbox (queue, job_id, kind, payload, order_key)";

/// A server with two queues, and an empty outbox.
pub(super) struct Setup {
    pub(super) server: Server,
    pub(super) gateway: Gateway,
    shell: Shell,
    /// `None` means SQLite.
    pub(super) postgres: Option<Postgres>,
    home: Scratch,
}

impl Setup {
    pub(super) fn new(postgres: Option<Postgres>) -> Result<Self> {
        let server = Server::dev()?;
        let home = Scratch::new("outbox")?;
        server.sqs().create_queue("exports", json!({}))?;
        server
            .sqs()
            .create_queue("orders.fifo", json!({ "FifoQueue": "true" }))?;
        let gateway = Gateway::start(&server)?;
        let sqlite = format!("sqlite:{}/app.db", home.path().display());
        let database = postgres.as_ref().map_or(sqlite, Postgres::url);
        let shell = Shell::at(&gateway.url).variable("HOLDFAST_OUTBOX_DATABASE", &database);
        shell.done("outbox init")?;
        Ok(Self {
            server,
            gateway,
            shell,
            postgres,
            home,
        })
    }

    fn postgres(&mut self) -> Result<&mut Postgres> {
        self.postgres.as_mut().context("this needs PostgreSQL")
    }

    pub(super) fn sqlite(&self) -> Result<rusqlite::Connection> {
        Ok(rusqlite::Connection::open(self.home.path().join("app.db"))?)
    }

    pub(super) fn sql(&self, sql: &str) -> Result<()> {
        match &self.postgres {
            Some(postgres) => postgres.sql(sql).map(drop),
            None => Ok(self.sqlite()?.execute_batch(sql)?),
        }
    }

    /// Inserts the jobs `PREFIX-1` to `PREFIX-COUNT`. `payload` and `key` are SQL, and can use the number `i`.
    pub(super) fn insert(
        &self,
        queue: &str,
        prefix: &str,
        count: u32,
        payload: &str,
        key: &str,
    ) -> Result<()> {
        self.sql(&format!(
            "with recursive n(i) as (select 1 union all select i + 1 from n where i < {count})
            {INSERT} select '{queue}', '{prefix}-' || i, 'export', {payload}, {key} from n"
        ))
    }

    /// Adds a job with the Rust library, in a transaction that commits or not.
    pub(super) fn enqueue(&self, queue: &str, job: &NewJob, commits: bool) -> Result<bool> {
        let Some(postgres) = &self.postgres else {
            let mut connection = self.sqlite()?;
            let transaction = connection.transaction()?;
            let is_new = enqueue_sqlite(&transaction, queue, job)?;
            if commits {
                transaction.commit()?;
            }
            return Ok(is_new);
        };
        tokio::runtime::Runtime::new()?.block_on(async {
            let (mut client, connection) =
                tokio_postgres::connect(&postgres.url(), tokio_postgres::NoTls).await?;
            tokio::spawn(connection);
            let transaction = client.transaction().await?;
            let is_new = enqueue_postgres(&transaction, queue, job).await?;
            if commits {
                transaction.commit().await?;
            }
            Ok(is_new)
        })
    }

    fn text_of(&self, bytes: usize) -> String {
        match self.postgres {
            Some(_) => format!("repeat('0', {bytes})"),
            None => format!("hex(zeroblob({bytes} / 2))"),
        }
    }

    pub(super) fn count(&self, condition: &str) -> Result<u32> {
        let sql = format!("select count(*) from holdfast_outbox where {condition}");
        Ok(match &self.postgres {
            Some(postgres) => postgres.sql(&sql)?.parse()?,
            None => self.sqlite()?.query_row(&sql, [], |row| row.get(0))?,
        })
    }

    pub(super) fn wait_for_unpublished(&self, rows: u32) -> Result<()> {
        let reached = || Ok((self.count("published_at is null")? == rows).then_some(()));
        wait_for(&format!("{rows} unpublished rows"), LIMIT, reached)
            .with_context(|| format!("{:?}", self.outbox("status")))
    }

    pub(super) fn outbox(&self, line: &str) -> Result<Value> {
        self.shell.json(&format!("outbox {line}"))
    }

    pub(super) fn dispatcher(&self, options: &str) -> Result<Background> {
        let process = self.shell.start(&format!("outbox run {options}"))?;
        process.wait_for("publishing to")?;
        Ok(process)
    }

    /// Runs all jobs of a queue, and returns their ids in order of delivery.
    pub(super) fn drain(&self, queue: &str) -> Result<Vec<String>> {
        let mut ids = Vec::new();
        loop {
            let claimed = self
                .server
                .rest()
                .post(&format!("/claims/{queue}"), json!({ "max": 10 }))?;
            let jobs = claimed["jobs"].as_array().context("no jobs")?;
            if jobs.is_empty() {
                return Ok(ids);
            }
            for job in jobs {
                let id = job["id"].as_str().context("no id")?;
                let lease = json!({ "lease": job["lease"] });
                self.server
                    .rest()
                    .post(&format!("/jobs/{queue}/{id}/succeed"), lease)?;
                ids.push(id.to_owned());
            }
        }
    }
}

/// The scenarios share a database, because creating one takes longer than most of them.
fn all_scenarios(mut setup: Setup) -> Result<()> {
    only_committed_rows_are_published(&setup).context("commits")?;
    a_kill_between_call_and_commit_adds_no_job(&setup).context("kill")?;
    two_dispatchers_keep_the_order(&setup).context("two dispatchers")?;
    a_refused_row_holds_back_its_key(&setup).context("refusals")?;
    a_missing_or_forbidden_queue_holds_up_no_other(&setup).context("missing queue")?;
    large_rows_are_split_or_refused(&setup).context("large rows")?;
    options_reach_the_job_once_the_table_has_them(&setup).context("options")?;
    super::repeats::all_scenarios(&setup).context("repeats")?;
    it_outlasts_the_server(&mut setup).context("server outage")?;
    published_rows_are_replayed_and_pruned(&setup).context("replay")
}

#[test]
fn the_outbox_works_on_postgresql() -> Result<()> {
    all_scenarios(Setup::new(Some(Postgres::start()?))?)
}

#[test]
fn the_outbox_works_on_sqlite() -> Result<()> {
    all_scenarios(Setup::new(None)?)
}

fn only_committed_rows_are_published(setup: &Setup) -> Result<()> {
    let dispatcher = setup.dispatcher(&format!(
        "--source shop --endpoint {}",
        setup.server.control_url()
    ))?;
    setup.sql(&format!(
        "begin; {INSERT} values ('exports', 'undone', 'export', '1', null); rollback"
    ))?;
    setup.sql(
        "insert into holdfast_outbox (queue, job_id, kind, payload, payload_version, run_at)
        values ('exports', 'kept', 'export', '1', 3, '2020-01-02 03:04:05+01:00')",
    )?;
    setup.wait_for_unpublished(0)?;
    assert_eq!(setup.drain("exports")?, ["kept"]);
    let job = setup.server.rest().get("/jobs/exports/kept")?;
    ensure!(
        job["payload_version"] == 3 && job["run_at"] == "2020-01-02T02:04:05.000Z",
        "{job}"
    );
    ensure!(
        job["timeline"][0]["source"] == "shop" && job["timeline"][1]["event"] == "outbox_published",
        "{job}"
    );
    dispatcher.signal(Signal::TERM)?;
    dispatcher.finish().map(drop)
}

fn options_reach_the_job_once_the_table_has_them(setup: &Setup) -> Result<()> {
    setup.server.sqs().create_queue("options", json!({}))?;
    setup.sql("alter table holdfast_outbox drop column options")?;
    let _dispatcher = setup.dispatcher("")?;
    let job = |id: &str| NewJob::new("export", &1).map(|job| job.id(id));
    let later = job("later")?.delay(Duration::from_secs(3_600)).payload_version(2);
    ensure!(setup.enqueue("options", &job("undone")?, false)?);
    ensure!(setup.enqueue("options", &later, true)? && !setup.enqueue("options", &later, true)?);
    setup.wait_for_unpublished(0)?;
    let shown = setup.server.rest().get("/jobs/options/later")?;
    ensure!(
        shown["payload_version"] == 2 && shown["run_at"].is_string(),
        "{shown}"
    );
    ensure!(setup.drain("options")?.is_empty());

    setup.outbox("init")?;
    let full = job("full")?
        .max_attempts(3)
        .timeout(Duration::from_secs(60))
        .unique_key("k");
    let full = full
        .backoff(Backoff::default().factor(3.0))
        .metadata("user", "ada")
        .group("g");
    setup.enqueue("options", &full, true)?;
    setup.enqueue("options", &job("same-key")?.unique_key("k"), true)?;
    setup.sql(&format!(
        r#"insert into holdfast_outbox (queue, job_id, kind, payload, options) values
        ('options', 'text', 'k', '1', 'soon'), ('options', 'name', 'k', '1', '{{"id":"other"}}'),
        ('options', 'value', 'k', '1', '{{"timeout_seconds":0}}'),
        ('options', 'large', 'k', '1', '{{"unique_key":"' || {} || '"}}')"#,
        setup.text_of(70_000)
    ))?;
    let refused = || Ok((setup.count("queue = 'options' and refusal like 'invalid%'")? == 4).then_some(()));
    wait_for("four refusals", LIMIT, refused)?;
    setup.wait_for_unpublished(4)?;
    let claimed = setup
        .server
        .rest()
        .post("/claims/options", json!({ "max": 10 }))?;
    let full = &claimed["jobs"][0];
    let other = &claimed["jobs"][1];
    ensure!(
        other.is_null() && full["max_attempts"] == 3 && full["timeout_seconds"] == 60,
        "{claimed}"
    );
    ensure!(full["backoff"]["factor"] == 3.0 && full["group"] == "g", "{full}");
    ensure!(full["metadata"] == json!({ "user": "ada" }), "{full}");
    setup.sql("delete from holdfast_outbox where queue = 'options'")
}

fn a_kill_between_call_and_commit_adds_no_job(setup: &Setup) -> Result<()> {
    let first = setup.dispatcher("")?;
    setup.gateway.set(Fault::Hang);
    setup.insert("exports", "kill", 2, "'1'", "null")?;
    setup.gateway.wait_for_failures(1)?;
    // The application can write while the call is open.
    setup.insert("exports", "meanwhile", 1, "'1'", "null")?;
    drop(first);
    assert_eq!(setup.count("published_at is null")?, 3);
    assert_eq!(setup.drain("exports")?, ["kill-1", "kill-2"]);
    setup.gateway.set(Fault::None);
    let _second = setup.dispatcher("")?;
    setup.wait_for_unpublished(0)?;
    assert_eq!(setup.drain("exports")?, ["meanwhile-1"]);
    assert_eq!(setup.server.rest().get("/jobs/exports/kill-1")?["repetitions"], 1);
    Ok(())
}

fn two_dispatchers_keep_the_order(setup: &Setup) -> Result<()> {
    let _both = [
        setup.dispatcher("--interval 0.01")?,
        setup.dispatcher("--interval 0.01")?,
    ];
    setup.insert("orders.fifo", "two", 150, "'1'", "'key' || (i % 3)")?;
    setup.wait_for_unpublished(0)?;
    let ids = setup.drain("orders.fifo")?;
    let mut delivered = ids
        .iter()
        .map(|id| id[4..].parse())
        .collect::<Result<Vec<u32>, _>>()?;
    let mut expected: Vec<u32> = (1..=150).collect();
    for numbers in [&mut delivered, &mut expected] {
        numbers.sort_by_key(|number| number % 3);
    }
    assert_eq!(delivered, expected);
    if setup.postgres.is_some() {
        let job = setup.server.rest().get("/jobs/orders.fifo/two-1")?;
        ensure!(
            job["repetitions"] == 0,
            "the lock should have kept one dispatcher out: {job}"
        );
    }
    Ok(())
}

fn a_refused_row_holds_back_its_key(setup: &Setup) -> Result<()> {
    setup
        .server
        .rest()
        .put("/jobs/exports/a-2", json!({ "payload": 1 }))?;
    setup.drain("exports")?;
    setup.insert("exports", "a", 3, "'SECRET'", "'a'")?;
    setup.insert("orders.fifo", "b", 2, "'SECRET'", "'b'")?;
    setup.insert("orders.fifo", "free", 1, "'SECRET'", "null")?;
    setup.sql("update holdfast_outbox set kind = 'not a kind' where job_id = 'b-1'")?;
    let dispatcher = setup.dispatcher("--listen 127.0.0.1:0")?;
    setup.wait_for_unpublished(4)?;
    wait_for_metrics(
        &dispatcher,
        &["pending 2", "refused 2", "published_total 2", "failures_total 0"],
    )?;
    assert_eq!(setup.drain("orders.fifo")?, ["free-1"]);
    assert_eq!(setup.drain("exports")?, ["a-1"]);
    let status = setup.outbox("status")?;
    ensure!(
        status["held_back"] == 2 && status["oldest"]["job_id"] == "a-3",
        "{status}"
    );
    for text in [setup.shell.done("outbox status")?, dispatcher.output()?] {
        ensure!(
            text.contains("job_conflict") && text.contains("orders.fifo/b-1") && !text.contains("SECRET"),
            "{text}"
        );
    }

    setup.shell.fails("outbox drop exports/a-2", 5, "--yes")?;
    setup
        .shell
        .fails("outbox drop exports/a-3 --yes", 4, "no refused row")?;
    assert_eq!(setup.outbox("drop orders.fifo --dry-run")?["rows"], 1);
    assert_eq!(setup.outbox("drop exports/a-2 --yes")?["rows"], 1);
    setup.wait_for_unpublished(2)?;
    assert_eq!(setup.drain("exports")?, ["a-3"]);
    setup.sql("update holdfast_outbox set kind = 'export' where job_id = 'b-1'")?;
    assert_eq!(setup.outbox("retry --dry-run")?["rows"], 1);
    assert_eq!(setup.outbox("retry")?["rows"], 1);
    setup.wait_for_unpublished(0)?;
    assert_eq!(setup.drain("orders.fifo")?, ["b-1", "b-2"]);
    Ok(())
}

fn wait_for_metrics(dispatcher: &Background, lines: &[&str]) -> Result<()> {
    let address = dispatcher
        .output()?
        .split('/')
        .nth(2)
        .context("no URL")?
        .parse()?;
    wait_for(&lines.join(", "), LIMIT, || {
        let text = Connection::open(address)?
            .request("GET", "/metrics", &[], b"")?
            .text();
        Ok(lines
            .iter()
            .all(|line| text.contains(&format!("\nholdfast_outbox_{line}\n")))
            .then_some(()))
    })
}

fn a_missing_or_forbidden_queue_holds_up_no_other(setup: &Setup) -> Result<()> {
    let deny =
        r#"{"Statement":[{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage","Resource":"*"}]}"#;
    setup
        .server
        .sqs()
        .create_queue("closed", json!({ "Policy": deny }))?;
    // More rows than one round reads.
    setup.insert("later", "job", 120, "'1'", "null")?;
    setup.insert("closed", "job", 1, "'1'", "null")?;
    setup.insert("exports", "behind", 1, "'1'", "null")?;
    assert_eq!(setup.outbox("run --dry-run")?["rows"], 122);
    let dispatcher = setup.dispatcher("")?;
    dispatcher.wait_for("cannot publish to \"later\", will retry: not_found")?;
    dispatcher.wait_for("cannot publish to \"closed\", will retry: access_denied")?;
    setup.wait_for_unpublished(121)?;
    assert_eq!(setup.drain("exports")?, ["behind-1"]);
    setup.server.sqs().create_queue("later", json!({}))?;
    setup.wait_for_unpublished(1)?;
    setup.shell.done("outbox drop closed --pending --yes")?;
    setup.wait_for_unpublished(0)
}

fn large_rows_are_split_or_refused(setup: &Setup) -> Result<()> {
    setup.insert("exports", "huge", 1, &setup.text_of(9_000_000), "null")?;
    setup.insert("exports", "large", 4, &setup.text_of(400_000), "null")?;
    let _dispatcher = setup.dispatcher("")?;
    setup.wait_for_unpublished(1)?;
    setup.gateway.set(Fault::BodyLimit(10_000));
    setup.insert("exports", "over", 1, &setup.text_of(12_000), "null")?;
    setup.insert("exports", "under", 3, &setup.text_of(6_000), "null")?;
    setup.wait_for_unpublished(2)?;
    setup.gateway.set(Fault::Quota(10_000));
    setup.insert("exports", "quota", 3, &setup.text_of(6_000), "null")?;
    setup.wait_for_unpublished(2)?;
    setup.gateway.set(Fault::None);
    assert_eq!(setup.drain("exports")?.len(), 10);
    assert_eq!(setup.count("refusal like 'too_large%'")?, 2);
    setup.outbox("drop exports --yes").map(drop)
}

fn it_outlasts_the_server(setup: &mut Setup) -> Result<()> {
    setup.server.kill()?;
    setup.insert("exports", "outage", 1, "'1'", "null")?;
    let dispatcher = setup.dispatcher("")?;
    dispatcher.wait_for("cannot publish")?;
    setup.server.restart()?;
    setup.gateway.follow(&setup.server);
    dispatcher.wait_for("publishing to \"exports\" again")?;
    assert_eq!(setup.drain("exports")?, ["outage-1"]);
    Ok(())
}

fn published_rows_are_replayed_and_pruned(setup: &Setup) -> Result<()> {
    setup.sql("update holdfast_outbox set published_at = '2020-01-01T00:00:00Z' where job_id not in ('kept', 'job-1')")?;
    // As after a restore, the server still knows one job and has lost the other.
    Shell::of(&setup.server).done("queue purge later --yes")?;
    assert_eq!(setup.outbox("replay --since 1h --dry-run")?["rows"], 2);
    assert_eq!(setup.outbox("replay --since 1h --yes")?["rows"], 2);
    let _dispatcher = setup.dispatcher("")?;
    setup.wait_for_unpublished(0)?;
    ensure!(setup.drain("exports")?.is_empty());
    assert_eq!(setup.drain("later")?, ["job-1"]);
    wait_for("old rows to be deleted", LIMIT, || {
        Ok((setup.count("true")? == 2).then_some(()))
    })
}

#[test]
fn notifications_find_a_late_commit_and_survive_a_database_restart() -> Result<()> {
    let mut setup = Setup::new(Some(Postgres::start()?))?;
    setup.outbox("init --notify")?;
    let dispatcher = setup.dispatcher("--notify --interval 3600")?;
    let mut slow = Background::start(&mut setup.postgres()?.psql())?;
    slow.write_line(&format!(
        "begin; {INSERT} values ('exports', 'slow', 'export', '1', null) returning 'id ' || id;"
    ))?;
    slow.wait_for("id 1")?;
    setup.insert("exports", "fast", 1, "'1'", "null")?;
    setup.wait_for_unpublished(0)?;
    slow.write_line("commit; select 'committed';")?;
    slow.wait_for("committed")?;
    setup.wait_for_unpublished(0)?;
    assert_eq!(setup.drain("exports")?, ["fast-1", "slow"]);

    setup.postgres()?.stop()?;
    dispatcher.wait_for("cannot use the database")?;
    setup.shell.fails("outbox status", 7, "error connecting")?;
    setup.postgres()?.restart(&[])?;
    dispatcher.wait_for("the database works again")?;
    setup.insert("exports", "after", 1, "'1'", "null")?;
    setup.wait_for_unpublished(0)
}

#[test]
fn sqlite_rows_of_the_wrong_type_hold_up_no_others() -> Result<()> {
    let setup = Setup::new(None)?;
    setup.sql(
        "insert into holdfast_outbox (queue, job_id, kind, payload, payload_version, run_at) values
        ('exports', 'bytes', 'k', x'ff', 1, null), ('exports', 'version', 'k', '1', 'two', null),
        ('exports', 'time', 'k', '1', 1, 'tomorrow'), ('exports', 'fine', 'k', x'7b7d', 1, 1600000000)",
    )?;
    let _dispatcher = setup.dispatcher("")?;
    setup.wait_for_unpublished(3)?;
    assert_eq!(setup.count("refusal like 'invalid%'")?, 3);
    assert_eq!(setup.drain("exports")?, ["fine"]);
    setup.shell.fails("outbox run --notify", 2, "only PostgreSQL")?;
    setup.shell.fails("outbox run --source a:b", 2, "the source")?;
    setup.sql("drop table holdfast_outbox")?;
    setup.outbox("init --dry-run")?;
    setup.shell.fails("outbox run", 4, "holdfast outbox init")
}

#[test]
fn tls_to_postgresql_follows_sslmode() -> Result<()> {
    let mut setup = Setup::new(Some(Postgres::start()?))?;
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let ca_file = setup.home.path().join("ca.pem");
    fs::write(&ca_file, issued.cert.pem())?;
    let postgres = setup.postgres()?;
    postgres.sql("alter user postgres password 'hunter2'")?;
    postgres.write("server.crt", &issued.cert.pem())?;
    postgres.write("server.key", &issued.signing_key.serialize_pem())?;
    postgres.write("pg_hba.conf", "hostssl all all 127.0.0.1/32 scram-sha-256\n")?;
    postgres.stop()?;
    // PostgreSQL offers no TLS on a Unix socket.
    let reserved = Port::reserve()?;
    let port = reserved.number();
    postgres.restart(&["ssl=on", "listen_addresses=127.0.0.1", &format!("port={port}")])?;
    let verified = format!("sslmode=verify-full&sslrootcert={}", ca_file.display());
    for (login, options, expected, says) in [
        ("hunter2@localhost", "", 0, "pending"),
        ("hunter2@localhost", "sslmode=require", 0, "pending"),
        ("hunter2@localhost", &verified, 0, "pending"),
        ("hunter2@127.0.0.1", &verified, 7, "not valid for name"),
        ("hunter2@localhost", "sslmode=verify-full", 7, "certificate"),
        ("hunter2@localhost", "sslmode=disable", 6, "pg_hba.conf"),
        ("hunter3@localhost", &verified, 6, "password"),
    ] {
        let url = format!("postgres://postgres:{login}:{port}/postgres?{options}");
        let (text, code) = setup.shell.run(&["outbox", "status", "--database", &url])?;
        ensure!(
            code == expected && text.contains(says) && !text.contains("hunter"),
            "{url}: {code}: {text}"
        );
    }
    Ok(())
}
