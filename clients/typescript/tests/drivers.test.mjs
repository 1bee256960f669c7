// The outbox with real drivers, which NODE_PATH has. PGHOST and HOLDFAST_OUTBOX_DATABASE name an empty database.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { createRequire } from "node:module";
import { after, describe, test } from "node:test";
import { pathToFileURL } from "node:url";
import { enqueue, enqueueCancel, enqueueMessage, enqueueSignal } from "holdfast-queue";
import { queryOn } from "../src/client/drivers.js";
import { LIMIT, client, setUp, until } from "./harness.mjs";

const require = createRequire(import.meta.url);
const { trace } = require("@opentelemetry/api");
const { NodeTracerProvider } = require("@opentelemetry/sdk-trace-node");
const { Kysely, PostgresDialect } = require("kysely");
const { Pool } = require("pg");
const { Sequelize } = require("sequelize");
const { default: postgres } = await import(pathToFileURL(require.resolve("postgres")));

new NodeTracerProvider().register();
const database = { host: process.env.PGHOST, user: "postgres", database: "postgres" };
const transaction = (db, work) => db.transaction(work);

/** How each driver opens a pool, runs a transaction, and closes the pool. */
const DRIVERS = {
  knex: [() => require("knex")({ client: "pg", connection: database }), transaction, (db) => db.destroy()],
  drizzle_on_pg: [() => require("drizzle-orm/node-postgres").drizzle(new Pool(database)), transaction, (db) => db.$client.end()],
  drizzle_on_postgres_js: [() => require("drizzle-orm/postgres-js").drizzle(postgres(database)), transaction, (db) => db.$client.end()],
  postgres_js: [() => postgres(database), (sql, work) => sql.begin(work), (sql) => sql.end()],
  kysely: [() => new Kysely({ dialect: new PostgresDialect({ pool: new Pool(database) }) }), (db, work) => db.transaction().execute(work), (db) => db.destroy()],
  sequelize: [() => new Sequelize({ ...database, username: "postgres", dialect: "postgres", logging: false }), transaction, (db) => db.close()],
};

describe("the outbox", { concurrency: true }, () => {
  execFileSync("holdfast", ["outbox", "init"]);
  const dispatcher = spawn("holdfast", ["outbox", "run"], { stdio: "ignore" });
  after(() => dispatcher.kill("SIGKILL"));

  for (const [name, [open, inTransaction, close]] of Object.entries(DRIVERS)) {
    test(`a job commits with a transaction of ${name}`, async (t) => {
      const db = open();
      t.after(() => close(db));
      const { queue, worker, start } = await setUp(t);
      const task = worker.task("k", (payload, job) => [payload, job.group, "traceparent" in job.metadata], { output: true });
      const payload = ["it's $1? \\ :a \0 \ud83d \uffff"];
      await assert.rejects(task.enqueue(db, payload, { id: "pooled" }), /not its pool/);
      await assert.rejects(inTransaction(db, (tx) => task.enqueue(tx, payload, { id: "rolled-back" }).then(() => assert.fail("undone"))), /undone/);
      await inTransaction(db, async (tx) => {
        await task.enqueue(tx, payload, { id: "full", group: 42, runAt: new Date(), uniqueKey: "u", uniqueUntil: "started" });
        await trace.getTracer("test").startActiveSpan("request", () => enqueue(tx, queue, { id: "traced", kind: "k" }));
        await assert.rejects(task.enqueue(tx, "other", { id: "traced" }), { code: "job_conflict" });
        await task.enqueue(tx, null, { id: "traced", table: "public.holdfast_outbox" });
      });
      start();
      for (const [id, output] of [["full", [payload, "42", false]], ["traced", [null, null, true]]]) {
        const job = await until(() => client.get(queue, id).catch(() => undefined));
        assert.deepEqual(await job.result(LIMIT), output);
      }
      assert.equal((await client.call("GET", `/jobs/${queue}`)).jobs.length, 2);
    });

    test(`a sequence that is behind loses no job of a role that can only insert, with ${name}`, async (t) => {
      const [db, owner] = [open(), new Pool(database)];
      t.after(() => Promise.all([close(db), owner.end()]));
      const table = `moved_${name}`;
      await owner.query(`create table ${table} (like holdfast_outbox including all); create role ${table}; grant insert on ${table} to ${table}`);
      const write = (id) => inTransaction(db, async (tx) => {
        await queryOn(tx)(`set local role ${table}`, []);
        await enqueueMessage(tx, "q", "a", "notes", 1, { id, table });
      });

      for (const id of ["first", "'$1:a?\\", "'$1:a?\\"]) await write(id);
      await owner.query(`alter table ${table} alter column id restart`);
      await assert.rejects(write("third"), (error) => /did not store the row/.test((error.cause ?? error).message));
      assert.equal((await owner.query(`select from ${table}`)).rowCount, 3, "the server compares the repeat");
    });
  }

  test("only the same kind, version and value repeat an id, unless the job replaces", async (t) => {
    const sql = postgres(database);
    t.after(() => sql.end());
    const { queue } = await setUp(t);
    const job = { id: "a", kind: "k", payload: { x: 1, y: [2] }, uniqueKey: "a", uniqueUntil: "started" };

    await sql.begin(async (tx) => {
      for (const payload of [job.payload, { y: [2], x: 1 }]) await enqueue(tx, queue, { ...job, payload });
      for (const other of [{ kind: "other" }, { payloadVersion: 2 }, { payload: { x: 2, y: [2] } }, { payload: { x: "1", y: [2] } }]) {
        await assert.rejects(enqueue(tx, queue, { ...job, ...other }), { code: "job_conflict" });
      }
      assert.equal((await tx`select from holdfast_outbox where queue = ${queue}`).length, 1);
      await enqueue(tx, queue, { ...job, payload: "new", replace: true });
    });
    await until(async () => (await client.job(queue, "a", { payload: true }).catch(() => undefined))?.payload === "new");
  });

  test("signals, messages and cancels follow their job", async (t) => {
    const sql = postgres(database);
    t.after(() => sql.end());
    const { queue } = await setUp(t);
    await sql.begin(async (tx) => {
      const id = await enqueue(tx, queue, { id: "order", kind: "k" });
      await enqueueSignal(tx, queue, id, "paid", { cents: 990 });
      for (const options of [{ id: "first" }, { id: "first" }, {}]) await enqueueMessage(tx, queue, id, "notes", "fragile", options);
      await assert.rejects(enqueueSignal(tx, queue, id, "a/b"), /name must be/);
    });
    await until(async () => (await client.job(queue, "order").catch(() => undefined))?.unread === 2);
    assert.deepEqual((await client.parts(queue, "order", { output: true })).map((part) => part.output), [{ cents: 990 }]);

    await sql.begin((tx) => enqueueCancel(tx, queue, "order"));
    await until(async () => (await client.job(queue, "order")).state === "cancelled");
  });

  test("anything else is told what is taken", async () => {
    for (const other of [undefined, "text", {}]) await assert.rejects(enqueue(other, "q", { kind: "k" }), /a transaction of Knex/);
  });
});
