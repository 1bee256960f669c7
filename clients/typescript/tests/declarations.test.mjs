// What tasks, workers and clients declare, beyond the scenarios in tests/contract that all workers share.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { describe, test } from "node:test";
import { Client, Permanent, Unsupported, Worker, runTwice, testJob } from "holdfast-queue";
import { startServer } from "holdfast-queue/testing";
import { LIMIT, client, inState, newQueue, setUp } from "./harness.mjs";

const { z } = createRequire(import.meta.url)("zod");

describe("declarations", { concurrency: true }, () => {
  test("a payload from newer code waits for another worker", async (t) => {
    const { worker, start } = await setUp(t);
    const refuse = () => Promise.reject(new Unsupported());
    const strict = worker.task("strict", () => {}, { decode: z.strictObject({ to: z.string() }).parse });
    const tasks = [strict, worker.task("decodes", () => {}, { decode: refuse }), worker.task("throws", refuse)];
    start();
    for (const task of tasks) {
      const job = await task.submit({ to: "ada", locale: "de" }, { maxAttempts: 1 });
      await inState(job, "waiting");
      assert.deepEqual([job.error.class, job.attempt], ["unsupported", 0]);
    }
    await assert.rejects((await strict.submit({ to: 7 })).result(LIMIT), { code: "invalid_payload" });
  });

  test("an undefined option clears a default but not the handler's limit", async (t) => {
    const { worker, start } = await setUp(t);
    const task = worker.task("k", (_, job) => job.maxAttempts, { maxAttempts: 2, delaySeconds: 600, output: true });
    start();
    assert.equal(await (await task.submit(null, { maxAttempts: undefined, delaySeconds: undefined })).result(LIMIT), 2);
    assert.throws(() => worker.on("other", () => {}, { maxAttempts: 0 }), /maxAttempts/);
  });

  for (const where of ["in a worker", "in runTwice"]) {
    test(`a job shows its parent and its options ${where}`, async (t) => {
      const { queue, worker } = await setUp(t);
      const seen = {};
      const note = ({ id, parent, group, metadata, maxAttempts, timeoutSeconds }) => void (seen[id] = { parent, group, metadata, maxAttempts, timeoutSeconds });
      const ofChild = { group: "small", metadata: { size: "s" }, maxAttempts: 2, timeoutSeconds: 70 };
      const ofParent = { group: "large", metadata: { size: "l" }, maxAttempts: 3, timeoutSeconds: 80 };
      const child = worker.task("child", (_, job) => note(job));
      const parent = worker.workflow("parent", (_, job) => (note(job), job.steps.gather("all", [child.newJob(null, { id: "c", ...ofChild })])), ofParent);

      if (where === "in runTwice") await runTwice(parent, null, { id: "p" });
      else await parent.submit(null, { id: "p" }).then(() => worker.drain());

      assert.deepEqual(seen.p, { parent: null, ...ofParent });
      assert.deepEqual(seen.c, { parent: { queue: where === "in runTwice" ? "test" : queue, id: "p" }, ...ofChild });
    });
  }

  test("a test's job has no parent unless it is given one", () => {
    const parent = { queue: "q", id: "p" };
    assert.equal(testJob(null).parent, null);
    assert.deepEqual(testJob(null, { parent }).parent, parent);
  });

  test("a task brings its queue and creates it", async (t) => {
    const creator = new Worker(client, "unused", { createQueues: true });
    const [single, batch, child] = ["single", "batch", "child"].map((kind) => creator.task(kind, () => {}, { queue: randomUUID() }));
    assert.equal((await single.submit()).queue, single.queue);
    assert.equal((await batch.submitMany(Array(150).fill(1))).length, 150);
    const { worker, start } = await setUp(t);
    const parent = worker.task("parent", (_, job) => {
      // Too large for the mailbox between the threads.
      job.followUp({ ...child.newJob("x".repeat(200_000)), id: "copied" });
      job.followUp({ ...child.newJob(), id: "moved", queue: single.queue });
    });
    start();
    await (await parent.submit()).result(LIMIT);
    for (const [{ queue }, id] of [[child, "copied"], [single, "moved"]]) assert.equal((await client.job(queue, id)).kind, "child");
    await assert.rejects(worker.task("lost", () => {}, { queue: "missing" }).submit(), { code: "not_found" });
    await assert.rejects(new Worker(client, "missing").run(), { code: "not_found" });
  });

  test("overlapping versions are refused whole", () => {
    const worker = new Worker(client, "q").on("sync", () => {}, { versions: [1, 2] });
    assert.throws(() => worker.on("sync", () => {}, { versions: [3, 2] }), /kind sync .* version 2/);
    assert.throws(() => worker.task("sync", () => {}, { queue: "other" }), /kind sync .* version 1/);
    worker.task("sync", () => {}, { payloadVersion: 3 });
  });

  test("a catch-all may follow the handler of a version", async (t) => {
    const { queue, worker, start } = await setUp(t);
    worker.on("k", () => "first", { output: true }).on("k", () => "rest", { versions: [1, 2, 3], output: true });
    start();
    const jobs = await client.submitMany(queue, [{ kind: "k" }, { kind: "k", payloadVersion: 2 }]);
    assert.deepEqual(await Promise.all(jobs.map((job) => job.result(LIMIT))), ["first", "rest"]);
  });

  test("a key is free once its job has started", async (t) => {
    const { worker } = await setUp(t);
    const task = worker.task("reindex", () => {}, { uniqueKey: "doc-7", uniqueUntil: "started" });
    const { id, queue } = await task.submit();
    assert.equal((await task.submit()).id, id);
    await client.call("POST", `/claims/${queue}`, {});
    assert.notEqual((await task.submit()).id, id);
  });

  test("a submission that a quarantined job blocks is logged", async (t) => {
    const lines = [];
    const { worker, start } = await setUp(t, { client: new Client({ log: (line) => lines.push(line) }) });
    const task = worker.task("k", () => Promise.reject(new Permanent("no")), { uniqueKey: "kept", uniqueUntil: "ended" });
    start();
    for (const id of ["a", "b"]) assert.equal((await (await task.submit(1, { id, uniqueKey: "freed", uniqueUntil: "failed" })).wait(LIMIT)).id, id);
    await (await task.submit(1, { id: "holder" })).wait(LIMIT);
    assert.deepEqual(lines, []);
    await Promise.all([task.submit(1), task.submitMany([1])]);
    assert.deepEqual(lines.map((line) => line.includes("quarantined job holder")), [true, true]);
  });

  test("a misleading schedule is rejected with the right spelling", async () => {
    const set = new Client().setSchedule(await newQueue(), "s", { kind: "k", cron: "0 0 */1 * 1" });
    await assert.rejects(set, /`0 0 \* \* 1`/);
  });

  test("the warning about a stored schedule is logged", async (t) => {
    const lines = [];
    const client = new Client({ log: (line) => lines.push(line) });
    t.mock.method(client, "call", async () => ({ name: "s", warning: { message: "write it otherwise" } }));
    await client.setSchedule("q", "s", { kind: "k", cron: "0 0 */1 * 1" });
    assert.deepEqual(lines, ["schedule q/s: write it otherwise"]);
  });

  test("a run serves only the chosen queues", async (t) => {
    const { worker } = await setUp(t);
    const left = await worker.task("left", () => {}).submit();
    const chosen = await worker.task("chosen", worker.stop, { queue: await newQueue() }).submit();
    await assert.rejects(worker.run({ queues: `${chosen.queue}, typo` }), /no queue "typo"/);
    await worker.run({ queues: [chosen.queue] });
    assert.deepEqual([(await left.refresh()).state, (await chosen.refresh()).state], ["queued", "succeeded"]);
    for (const health of [8080, "host", "127.0.0.1:70000"]) assert.throws(() => new Worker(client, "q", { health }), /health must be/);
  });

  test("a failure keeps its frames and its cause behind a long message, and anything can be thrown", async (t) => {
    const { queue, worker, start } = await setUp(t);
    const thrown = [new TypeError("x".repeat(9000), { cause: new RangeError("root") }), "text", Object.create(null)];
    const task = worker.task("k", (at) => Promise.reject(thrown[at]), { maxAttempts: 1 });
    start();
    const errors = [];
    for (const job of await task.submitMany(thrown.keys())) errors.push((await client.job(queue, (await job.wait(LIMIT)).id, { payload: true })).error);
    assert.deepEqual(errors.map((error) => error.error_type), ["TypeError", "String", "object"]);
    assert.match(errors[0].stack, /^TypeError: x+\n +at .*declarations\.test[^]*\nCaused by: RangeError: root\n +at /);
  });
});

test("a client and a worker from before a test follow its fixture", async (t) => {
  const { queue, worker } = await setUp(t, { createQueues: true });
  const task = worker.task("k", worker.stop);
  const explicit = new Client({ endpoint: process.env.HOLDFAST_ENDPOINT });
  const server = await startServer();
  t.after(() => server.stop());
  let lazy;
  for (const id of ["first", "second"]) {
    const restore = server.account().activate();
    lazy ??= new Client();
    await task.submit(null, { id });
    await worker.run();
    assert.deepEqual((await lazy.call("GET", `/jobs/${queue}`)).jobs.map((job) => [job.id, job.state]), [[id, "succeeded"]]);
    assert.deepEqual((await explicit.call("GET", `/jobs/${queue}`)).jobs, []);
    restore();
  }
  assert.deepEqual((await client.call("GET", `/jobs/${queue}`)).jobs, []);
});
