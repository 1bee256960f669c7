//! Outbox tables in PostgreSQL with row security, few privileges, neighbours in other schemas, and other encodings.

use anyhow::{Context, Result, ensure};
use harness::cluster::LIMIT;
use harness::{Background, Postgres, Server, Shell, wait_for};
use holdfast_worker::outbox::enqueue_postgres;
use holdfast_worker::{NewJob, tokio_postgres};
use serde_json::json;

use crate::fixtures::gateway::{Fault, Gateway};

const INSERT: &str = "insert into holdfast_outbox (queue, job_id, kind, payload)";

struct Site {
    server: Server,
    postgres: Postgres,
}

/// One outbox, as one role sees it.
struct Table<'a> {
    site: &'a Site,
    shell: Shell,
    /// The URL for the superuser.
    owner: String,
}

impl Site {
    /// Creates an outbox in a new schema, and grants `app` what the guide lists.
    fn schema(&self, name: &str) -> Result<Table<'_>> {
        self.postgres.sql(&format!(
            "create schema {name}; grant usage on schema {name} to app"
        ))?;
        self.table(&format!("options=-csearch_path%3D{name}"))
    }

    fn table(&self, parameter: &str) -> Result<Table<'_>> {
        let owner = format!("{}&{parameter}", self.postgres.url());
        let shell = Shell::of(&self.server);
        shell.done(&["outbox", "init", "--database", &owner])?;
        let shell = shell.variable("HOLDFAST_OUTBOX_DATABASE", &format!("{owner}&user=app"));
        let table = Table {
            site: self,
            shell,
            owner,
        };
        table.sql("grant select, update, delete on holdfast_outbox to app")?;
        Ok(table)
    }
}

impl Table<'_> {
    fn sql(&self, sql: &str) -> Result<String> {
        self.site.postgres.sql_at(&self.owner, sql)
    }

    fn insert(&self, id: &str) -> Result<()> {
        self.sql(&format!("{INSERT} values ('exports', '{id}', 'k', '1')"))
            .map(drop)
    }

    fn dispatcher(&self) -> Result<Background> {
        let process = self.shell.start("outbox run --interval 0.02")?;
        process.wait_for("publishing to")?;
        Ok(process)
    }

    fn wait_for(&self, query: &str, expected: &str) -> Result<()> {
        let reached = wait_for(expected, LIMIT, || {
            Ok((self.sql(query)? == expected).then_some(()))
        });
        reached.with_context(|| format!("{query}: {:?}", self.sql(query)))
    }

    fn wait_for_published(&self, ids: &str) -> Result<()> {
        let query =
            "select string_agg(job_id, ' ' order by id) from holdfast_outbox where published_at is not null";
        self.wait_for(query, ids)
    }
}

fn site() -> Result<Site> {
    let server = Server::dev()?;
    let postgres = Postgres::start()?;
    server.sqs().create_queue("exports", json!({}))?;
    postgres.sql("create role team; create user app in role team")?;
    Ok(Site { server, postgres })
}

#[test]
fn row_security_stops_the_outbox_or_gets_a_warning() -> Result<()> {
    let site = site()?;
    let table = site.schema("shop")?;
    let shell = &table.shell;
    let dispatcher = table.dispatcher()?;
    table.sql("alter table holdfast_outbox enable row level security")?;
    table.insert("a")?;
    table.insert("b")?;
    dispatcher.wait_for("row security on holdfast_outbox lets app select no row")?;
    drop(dispatcher);
    for verb in ["status", "run", "retry"] {
        shell.fails(&["outbox", verb], 6, "lets app select no row")?;
    }

    table.sql("create policy reading on holdfast_outbox for select to team using (true)")?;
    let status = shell.json("outbox status")?;
    ensure!(status["pending"] == 2 && status["warning"].is_null(), "{status}");
    shell.fails("outbox run", 6, "lets app update no row")?;
    table.sql("create policy marking on holdfast_outbox for update using (job_id <> 'b')")?;
    shell.fails("outbox run --dry-run", 6, "lets app delete no row")?;
    table.sql("create policy deleting on holdfast_outbox for delete using (true)")?;
    let dispatcher = table.dispatcher()?;
    dispatcher.wait_for("see the policy marking")?;
    dispatcher.wait_for("keeps 1 of its rows from being updated")?;
    table.wait_for_published("a")?;
    drop(dispatcher);

    table.sql("create policy dispatcher on holdfast_outbox to app using (true)")?;
    let dispatcher = table.dispatcher()?;
    table.wait_for_published("a b")?;
    ensure!(
        !dispatcher.output()?.contains("row security"),
        "{}",
        dispatcher.output()?
    );
    table.sql("create policy tenant on holdfast_outbox as restrictive using (job_id <> 'c')")?;
    table.insert("c")?;
    dispatcher.wait_for("may hide rows from app")?;
    ensure!(shell.exits("outbox status", 3)?.contains("see the policy tenant"));
    ensure!(
        shell
            .exits("outbox status --json", 3)?
            .contains(r#""warning":"row security"#)
    );
    drop(dispatcher);

    table.sql("alter table holdfast_outbox owner to app")?;
    assert_eq!(shell.json("outbox status")?["pending"], 1);
    table.sql("alter table holdfast_outbox force row level security; alter policy tenant on holdfast_outbox using (false)")?;
    shell.fails("outbox status", 6, "the policy tenant")?;
    table.sql(
        "alter table holdfast_outbox rename to stored;
        create view holdfast_outbox as table stored; alter view holdfast_outbox owner to app",
    )?;
    ensure!(shell.exits("outbox status", 3)?.contains("behind the view"));
    Ok(())
}

#[test]
fn a_dispatcher_that_cannot_write_does_not_start() -> Result<()> {
    let mut site = site()?;
    let table = site.schema("shop")?;
    table.insert("a")?;
    for privileges in [
        "select",
        "select, update",
        "select, delete, update (published_at)",
    ] {
        table.sql(&format!(
            "revoke all on holdfast_outbox from app; grant {privileges} on holdfast_outbox to app"
        ))?;
        table
            .shell
            .fails("outbox run", 6, "grant select, update and delete")?;
    }
    table
        .shell
        .fails("outbox init --dry-run", 6, "permission denied")?;
    table.sql("grant update (refused_at, refusal) on holdfast_outbox to app")?;
    table.sql("grant select on sequence holdfast_outbox_id_seq to app")?;
    assert_eq!(table.shell.json("outbox run --dry-run")?["rows"], 1);

    let Table { shell, .. } = table;
    site.postgres.write("standby.signal", "")?;
    site.postgres.restart(&[])?;
    shell.fails("outbox run", 6, "connect to the primary")?;
    shell.fails("outbox drop exports --pending --dry-run", 6, "read-only")?;
    assert_eq!(shell.json("outbox status")?["pending"], 1);
    Ok(())
}

#[test]
fn each_outbox_has_its_own_lock() -> Result<()> {
    let site = site()?;
    let mut frozen = site.schema("frozen")?;
    let free = site.schema("free")?;
    let gateway = Gateway::start(&site.server)?;
    frozen.shell.endpoint = gateway.url.clone();
    let stuck = frozen.dispatcher()?;
    gateway.set(Fault::Hang);
    frozen.insert("stuck")?;
    gateway.wait_for_failures(1)?;

    // A session takes over what that dispatcher holds during its call, so that no timeout can release it.
    let held = "select classid::integer || ', ' || objid::integer from pg_locks where mode = 'ExclusiveLock' and objsubid = 2";
    let key = wait_for("the lock", LIMIT, || {
        Ok(Some(frozen.sql(held)?).filter(|key| !key.is_empty()))
    })?;
    drop(stuck);
    let mut session = Background::start(&mut site.postgres.psql())?;
    session.write_line(&format!("select 'holding', pg_advisory_lock({key});"))?;
    session.wait_for("holding")?;
    gateway.set(Fault::None);
    let _both = (frozen.dispatcher()?, free.dispatcher()?);
    free.insert("a")?;
    free.wait_for_published("a")?;
    frozen.wait_for_published("")?;

    drop(session);
    frozen.wait_for_published("stuck")
}

#[test]
fn text_that_is_not_utf_8_gets_its_row_refused_and_no_other() -> Result<()> {
    let site = site()?;
    // Windows-1252 has no character 0x81.
    for (encoding, bad, good) in [("sql_ascii", r"\xe9", r"\xc3\xa9"), ("win1252", r"\x81", r"\xe9")] {
        site.postgres.sql(&format!(
            "create database {encoding} encoding '{encoding}' template template0"
        ))?;
        let table = site.table(&format!("dbname={encoding}"))?;
        table.sql(&format!(
            "{INSERT} values ('exports', 'payload', 'k', E'caf{bad}'), ('exports', E'id{bad}', 'k', '1'),
            (E'queue{bad}', 'a', 'k', '1'), ('exports', '{encoding}', 'k', E'caf{good}'), ('exports', E'id{good}', 'k', '1')"
        ))?;
        ensure!(table.shell.json("outbox status")?["pending"] == 5);
        let _dispatcher = table.dispatcher()?;
        table.wait_for_published(encoding)?;
        let status = table.shell.json("outbox status")?;
        let refusals = status["refused"].as_array().context("no list")?;
        ensure!(status["pending"] == 0 && refusals.len() == 4, "{status}");
        ensure!(
            refusals[0]["refusal"] == "invalid: payload is not UTF-8.",
            "{status}"
        );
        ensure!(refusals[1]["job_id"] == "id\u{fffd}", "{status}");
        let claimed = site.server.rest().send("POST /claims/exports", b"{}")?.text();
        ensure!(claimed.contains("\"café\""), "{claimed}");
    }
    Ok(())
}

#[test]
fn a_sequence_that_is_behind_loses_no_job_and_init_advances_it() -> Result<()> {
    let site = site()?;
    let table = site.schema("shop")?;
    let init = ["outbox", "init", "--database", &table.owner];
    table.sql(
        "create user writer; grant usage on schema shop to writer; grant insert on holdfast_outbox to writer",
    )?;
    let enqueue = |id: &str| -> Result<bool> {
        tokio::runtime::Runtime::new()?.block_on(async {
            let (client, connection) = tokio_postgres::connect(&table.owner, tokio_postgres::NoTls).await?;
            tokio::spawn(connection);
            client.batch_execute("set role writer").await?;
            Ok(enqueue_postgres(&client, "exports", &NewJob::new("k", &1)?.id(id)).await?)
        })
    };

    for id in ["a", "b", "c", "d"] {
        ensure!(enqueue(id)?);
    }
    ensure!(!enqueue("a")?);
    assert_eq!(
        table.sql("select count(*) from holdfast_outbox where job_id like 'a again:%'")?,
        "1"
    );
    table.sql("alter table holdfast_outbox alter column id restart")?;
    let error = enqueue("e").err().context("the job was lost")?;
    ensure!(format!("{error:?}").contains("holdfast outbox init"), "{error:?}");

    ensure!(
        table
            .shell
            .done("outbox status")?
            .contains("grant select on sequence")
    );
    table.sql("grant select on sequence holdfast_outbox_id_seq to app")?;
    table.dispatcher()?.wait_for("is behind the table")?;
    table
        .shell
        .done(&["outbox", "init", "--dry-run", "--database", &table.owner])?;
    assert_eq!(table.shell.json("outbox status")?["sequence_behind"], true);

    table.shell.done(&init)?;
    assert_eq!(table.shell.json("outbox status")?["sequence_behind"], false);
    ensure!(enqueue("e")?);
    Ok(())
}

#[test]
fn init_keeps_no_insert_waiting() -> Result<()> {
    let site = site()?;
    let table = site.schema("shop")?;
    let init = ["outbox", "init", "--notify", "--database", &table.owner];
    table.shell.done(&init)?;
    let mut session = Background::start(&mut site.postgres.psql())?;
    let begin = format!("begin; {INSERT} values ('exports', 'open', 'k', '1')");

    session.write_line(&format!("set search_path = shop; {begin}; select 'unchanged';"))?;
    session.wait_for("unchanged")?;
    table.shell.done(&init)?;

    session.write_line(&format!(
        "rollback; drop index holdfast_outbox_pending; {begin}; select 'dropped';"
    ))?;
    session.wait_for("dropped")?;
    let changing = table.shell.start(&init)?;
    table.wait_for(
        "select count(*) from pg_stat_activity where wait_event = 'PgSleep'",
        "1",
    )?;
    table.insert("meanwhile")?;
    drop(session);
    changing.finish()?;
    assert_eq!(
        table.sql("select to_regclass('holdfast_outbox_pending') is not null")?,
        "t"
    );
    Ok(())
}
