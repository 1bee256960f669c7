// OpenTelemetry and `pg`, which NODE_PATH has. PGHOST and HOLDFAST_OUTBOX_DATABASE name an empty database.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { createRequire } from "node:module";
import { describe, test } from "node:test";
import { Client, Permanent, enqueue } from "holdfast-queue";
import { LIMIT, client, newQueue, setUp, until } from "./harness.mjs";

const require = createRequire(import.meta.url);
const { SpanKind, SpanStatusCode, trace } = require("@opentelemetry/api");
const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } = require("@opentelemetry/sdk-trace-node");
const pg = require("pg");

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();

const inSpan = (work) => trace.getTracer("test").startActiveSpan("request", async (span) => [span.spanContext(), await work()]);
const spanOf = (id, kind) => until(() => exporter.getFinishedSpans().find((span) => span.attributes["messaging.message.id"] === id && span.kind === kind));
const claim = async (queue) => (await client.call("POST", `/claims/${queue}`, { wait_seconds: 5 })).jobs[0];

async function connect(t) {
  const connection = new pg.Client({ user: "postgres" });
  await connection.connect();
  t.after(() => connection.end());
  return connection;
}

describe("with other packages", { concurrency: true }, () => {
  test("a trace leads from the submitter through the attempt to its follow-up", async (t) => {
    const { queue, worker, start } = await setUp(t);
    const child = worker.task("child", () => Promise.reject(new Permanent("no", "SECRET")));
    const parent = worker.task("parent", (_, job) => job.followUp(child.newJob(null, { id: "follow-up" })));
    start();
    const [request, job] = await inSpan(() => parent.submit());
    const spans = [await spanOf(job.id, SpanKind.PRODUCER), await spanOf(job.id, SpanKind.CONSUMER), await spanOf("follow-up", SpanKind.CONSUMER)];
    assert.deepEqual(spans.map(({ name }) => name), [`send ${queue}`, `process ${queue}`, `process ${queue}`]);
    assert.deepEqual(spans.map((span) => span.parentSpanContext.spanId), [request.spanId, spans[0].spanContext().spanId, spans[1].spanContext().spanId]);
    assert.deepEqual(spans.map(({ status }) => status.code), [SpanStatusCode.UNSET, SpanStatusCode.UNSET, SpanStatusCode.ERROR]);
    assert.equal(spans[1].attributes["holdfast.job.attempt"], 1);
    assert.doesNotMatch(JSON.stringify([spans[2].attributes, spans[2].events, spans[2].status]), /SECRET/);
  });

  test("a trace never keeps a job from being submitted, and can be turned off", async () => {
    const queue = await newQueue();
    const full = Object.fromEntries([..."abcdefg"].map((name) => [name, name]));
    for (const [sender, metadata] of [[client, full], [new Client({ tracing: false }), {}]]) {
      await sender.submit(queue, { kind: "k", metadata });
      assert.deepEqual((await claim(queue)).metadata, metadata);
    }
  });

  test("a job in the outbox is submitted if its transaction commits", async (t) => {
    execFileSync("holdfast", ["outbox", "init"]);
    const dispatcher = spawn("holdfast", ["outbox", "run"], { stdio: "ignore" });
    t.after(() => dispatcher.kill("SIGKILL"));
    const [connection, queue] = [await connect(t), await newQueue()];
    await connection.query("begin");
    await enqueue(connection, queue, { id: "rolled-back", kind: "k" });
    await connection.query("rollback");
    await connection.query("begin");
    const job = { kind: "k", payload: [1, "two"], timeoutSeconds: 60, backoff: { firstSeconds: 7 }, group: "g", metadata: { user: "ada" } };
    const [request, id] = await inSpan(() => enqueue(connection, queue, job));
    await enqueue(connection, queue, { ...job, id });
    await enqueue(connection, queue, { id: "later", kind: "k", delaySeconds: 3600 });
    await connection.query("commit");

    const { payload, timeout_seconds, backoff, group, metadata, ...claimed } = await until(() => claim(queue));
    assert.deepEqual([claimed.id, payload, timeout_seconds, backoff.first_seconds, group, metadata.user], [id, [1, "two"], 60, 7, "g", "ada"]);
    assert.ok(metadata.traceparent.includes(request.traceId));
    const later = await until(() => client.get(queue, "later").catch(() => undefined));
    assert.ok(new Date(later.run_at) > Date.now() + (3600 - 2 * LIMIT) * 1000);
    await assert.rejects(client.get(queue, "rolled-back"), { code: "not_found" });
  });

  test("an outbox without the column for options takes a traced job, and mistakes are refused before any insert", async (t) => {
    const connection = await connect(t);
    await connection.query("create table older (queue text, job_id text, kind text, payload text, payload_version int, order_key text, run_at timestamptz)");
    const options = { table: "public.older" };
    await inSpan(() => enqueue(connection, "q.fifo", { id: "a", kind: "k", group: "g" }, options));
    for (const bad of [{ id: "a b", kind: "k" }, {}, { kind: "k", priority: 1 }]) await assert.rejects(enqueue(connection, "q", bad, options), TypeError);
    await assert.rejects(enqueue(new pg.Pool(), "q", { kind: "k" }, options), /not its pool/);
    assert.deepEqual((await connection.query("select job_id, payload, order_key from older")).rows, [{ job_id: "a", payload: "null", order_key: "g" }]);
  });
});
