// What a handler can do, and how its attempt ends.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { describe, test } from "node:test";
import { Permanent, RetryAfter, Snooze, Stopped, Suspended, Worker, runTwice, testJob } from "holdfast-queue";
import { replacement } from "../src/worker/outcome.js";
import { LIMIT, client, events, gate, inState, never, newQueue, setUp, until } from "./harness.mjs";

const DAY = 86_400;

describe("a handler", { concurrency: true }, () => {
  test("has an output only if it opts in", async (t) => {
    const { worker, start } = await setUp(t);
    const values = [{ city: "Zürich" }, 0, null, "x".repeat(1024 * 1024 - 2)];
    const [kept, dropped] = [worker.task("kept", (at) => values[at], { output: true }), worker.task("dropped", () => 1n)];
    start();
    for (const [at, job] of (await kept.submitMany(values.keys())).entries()) assert.deepEqual(await job.result(LIMIT), values[at]);
    assert.equal(await (await dropped.submit()).result(LIMIT), undefined);
  });

  test("whose output is too large or no JSON fails once, and says why", async (t) => {
    const { worker, start } = await setUp(t);
    const circular = {};
    circular.self = circular;
    const outputs = { large: "é".repeat(512 * 1024), circular, bigint: 1n, function: never };
    const task = worker.task("k", (name) => outputs[name], { output: true });
    start();
    for (const name of Object.keys(outputs)) {
      const job = await task.submit(name);
      await assert.rejects(job.result(LIMIT), { state: "quarantined", code: "invalid_output" });
      assert.equal(job.attempt, 1);
      assert.match(job.error.message, name === "large" ? /1048578 bytes.*1 MiB/ : /not JSON/);
    }
  });

  test("sees the job's queue, group and metadata", async (t) => {
    const { queue, worker, start } = await setUp(t);
    const task = worker.task("k", (_, job) => [job.queue, job.group, job.metadata, job.timeoutSeconds], { output: true, timeoutSeconds: 600 });
    start();
    const job = await task.submit(null, { group: "g", metadata: { requestId: "r" } });
    assert.deepEqual(await job.result(LIMIT), [queue, "g", { requestId: "r" }, 600]);
  });

  test("shows its latest progress while it runs", async (t) => {
    const { worker, start } = await setUp(t, { leaseSeconds: 600 });
    const seen = gate();
    const task = worker.task("k", async (_, job) => {
      assert.throws(() => job.progress({ done: 0.5 }), RangeError);
      for (let done = 1; done <= 1000; done++) job.progress({ done, total: 2000, text: "€".repeat(100) });
      await seen;
    });
    start();
    const job = await task.submit();
    await until(async () => (await job.refresh()).progress?.done === 1000);
    assert.deepEqual(job.progress, { done: 1000, total: 2000, text: "€".repeat(85) });
    seen.open();
    await job.result(LIMIT);
    assert.equal(job.late_calls, 0);
  });

  test("submits its follow-ups if it succeeds, and only then", async (t) => {
    const [first, second] = [await newQueue(), await newQueue()];
    const { worker, start } = await setUp(t, { queues: [first, second] });
    const child = worker.task("child", (payload) => payload, { output: true });
    const parent = worker.task("parent", ({ queue, fails }, job) => {
      job.followUp(child.newJob("near", { id: `after-${job.id}` }));
      const id = job.followUp({ kind: "child", payload: "far", queue });
      if (fails) throw new Permanent("no");
      return id;
    }, { output: true });
    start();
    const id = await (await parent.submit({ queue: second }, { id: "good" })).result(LIMIT);
    assert.equal(await (await client.get(first, "after-good")).result(LIMIT), "near");
    assert.equal(await (await client.get(second, id)).result(LIMIT), "far");
    for (const [payload, code] of [[{ fails: true }, "no"], [{ queue: "missing" }, "invalid_follow_up"]]) {
      const job = await parent.submit(payload);
      await assert.rejects(job.result(LIMIT), { code });
      await assert.rejects(client.get(first, `after-${job.id}`), { code: "not_found" });
      if (payload.queue) assert.match(job.error.message, /jobs\[1\]/);
    }
  });

  test("blames the output only if the server refused the output", () => {
    const report = { step: "succeed", fields: { output: 1, jobs: [{}] } };
    for (const [message, expected] of [
      ["output must be JSON with fewer than 128 levels", "invalid_output"],
      ["jobs[0]: metadata: Message (user) attribute name 'output' is given twice.", "invalid_follow_up"],
    ]) {
      const error = Object.assign(new Error(message), { status: 400, code: "invalid" });
      assert.equal(replacement(report, error).fields.code, expected);
    }
  });

  test("waits for the delay that it asks for, up to 7 days, or else for its backoff", async (t) => {
    const { worker } = await setUp(t);
    const backoff = { firstSeconds: 700, jitter: 0 };
    const raise = ([isSnooze, delay]) => Promise.reject(isSnooze ? new Snooze(delay) : new RetryAfter(delay));
    const task = worker.task("k", raise, { backoff });
    const flow = worker.workflow("flow", (payload, { steps }) => steps.run("call", () => raise(payload)), { backoff });

    const cases = [[DAY, DAY], [" 300 ", 300], [7 * DAY + 1, 7 * DAY], [null, 700], ["soon", 700], [null, 400, { backoff: { firstSeconds: 400, jitter: 0 } }]];
    const jobs = [];
    for (const [delay, seconds, options] of cases) {
      for (const each of [task, flow]) for (const isSnooze of [false, true]) jobs.push([await each.submit([isSnooze, delay], options), seconds]);
    }
    await worker.drain();

    for (const [job, seconds] of jobs) {
      const { state, timeline, waitingFor } = await job.refresh();
      const waited = waitingFor ? (Date.parse(waitingFor.until) - Date.now()) / 1000 : timeline.at(-1).seconds;
      assert.equal(state, "waiting");
      assert.ok(waited <= seconds + 1 && waited > seconds - LIMIT, `${job.kind} waits ${waited} s instead of ${seconds} s`);
    }
  });

  test("has a backoff, which the job's own overrides", async (t) => {
    const { worker, start } = await setUp(t);
    const fail = () => Promise.reject(new Error());
    const task = worker.task("k", fail, { backoff: { firstSeconds: 700, jitter: 0 } });
    start();
    for (const [backoff, seconds] of [[undefined, 700], [{ firstSeconds: 300, jitter: 0 }, 300]]) {
      const job = await task.submit(null, { backoff });
      await inState(job, "waiting");
      assert.equal(events(job, "retry_scheduled")[0].seconds, seconds);
    }
    assert.throws(() => worker.task("wrong", fail, { backoff: { factor: 0 } }), /backoff.factor must be/);
  });

  test("that hangs is stopped by its own timeout or the job's, and frees its slot", async (t) => {
    const { worker, start, logged } = await setUp(t);
    const signals = [];
    const hang = (_, job) => (signals.push(job.signal), never());
    const [short, long] = [worker.task("short", hang, { timeoutSeconds: 0.2 }), worker.task("long", hang, { timeoutSeconds: 30 * DAY })];
    const next = worker.task("next", () => {});
    start();
    const jobs = [await short.submit(null, { maxAttempts: 1 }), await long.submit(null, { maxAttempts: 1, timeoutSeconds: 2 })];
    await (await next.submit()).result(LIMIT);
    for (const job of jobs) assert.deepEqual([events(await job.wait(LIMIT), "failed")[0].code, job.crashes], ["timeout", 0]);
    // The server can record a job's own timeout before the worker's timer fires.
    await until(() => signals.every(({ aborted }) => aborted));
    assert.deepEqual(signals.map(({ reason }) => reason instanceof Stopped && reason.message), ["timeout", "timeout"]);
    await logged("abandoned a handler");
    assert.throws(() => worker.on("k", hang, { timeoutSeconds: 0 }), RangeError);
  });

  test("that hangs frees its slot after a forced cancel", async (t) => {
    const { worker, start } = await setUp(t, { leaseSeconds: 3 });
    const started = gate();
    const hang = worker.task("hang", (_, job) => (started.open(job.signal), never()));
    const next = worker.task("next", () => {});
    start();
    const job = await hang.submit();
    const signal = await started;
    await job.cancel();
    await until(() => signal.aborted);
    await job.cancel({ force: true });
    await (await next.submit()).result(LIMIT);
  });

  test("finds its signal aborted however late it looks, also in a copy of its job", async (t) => {
    const { worker, start } = await setUp(t);
    const [isOver, seen] = [gate(), gate()];
    const task = worker.task("k", (_, job) => isOver.then(() => seen.open([job, { ...job }, Object.create(job)])), { timeoutSeconds: 0.1, maxAttempts: 1 });
    start();
    await assert.rejects((await task.submit()).result(LIMIT), { state: "quarantined" });
    isOver.open();
    const [job, ...copies] = await seen;
    assert.ok(job.signal.reason instanceof Stopped && job.signal.reason.message === "timeout");
    for (const copy of copies) assert.equal(copy.signal, job.signal);
    const { signal } = new AbortController();
    assert.equal(Object.assign(job, { signal }).signal, signal);
  });

  test("that ignores its signal counts against a bound", async (t) => {
    const { worker, lines } = await setUp(t, { maxAbandoned: 1 });
    const polite = worker.task("polite", (_, job) => once(job.signal, "abort"), { timeoutSeconds: 0.05, maxAttempts: 1 });
    const hang = worker.task("hang", never, { timeoutSeconds: 0.05, maxAttempts: 1 });
    const jobs = [...(await polite.submitMany([1, 2])), ...(await hang.submitMany([1, 2]))];
    await assert.rejects(worker.run(), /more than 1 abandoned handlers/);
    const abandoned = lines.filter((line) => line.includes("abandoned"));
    assert.deepEqual(abandoned.map((line) => line.match(/\/(\w+):/)[1]), jobs.slice(2).map(({ id }) => id));
  });

  test("runs inside the middleware, which sees its output, its error and its timeout", async (t) => {
    const seen = [];
    const outer = (job, next) => next().catch((error) => (seen.push(error.message), Promise.reject(new Permanent("seen"))));
    const { worker, start } = await setUp(t, { middleware: [outer] });
    worker.use(async (job, next) => `${await next()} for ${job.kind}`);
    const steps = { returns: () => "done", throws: () => assert.fail("broken"), hangs: never };
    const task = worker.task("k", (name) => steps[name](), { output: true, timeoutSeconds: 2, maxAttempts: 1 });
    start();
    const [returns, throws, hangs] = await task.submitMany(Object.keys(steps));
    assert.equal(await returns.result(LIMIT), "done for k");
    await assert.rejects(throws.result(LIMIT), { code: "seen" });
    assert.equal(events(await hangs.wait(LIMIT), "failed")[0].code, "timeout");
    await until(() => seen.length === 2);
    assert.deepEqual(seen, ["broken", "timeout"]);
  });

  test("cannot be a generator, or no function", () => {
    const worker = new Worker(client, "q");
    assert.throws(() => worker.on("k", undefined), /a handler must be a function/);
    assert.throws(() => worker.on("k", function* () { yield; }), /generator/);
    assert.throws(() => worker.task("k", async function* () { yield; }), /generator/);
  });

  test("fails for good with an output that JSON would change", async (t) => {
    const { worker, start } = await setUp(t);
    const outputs = [{ mean: NaN }, [new Map([[1, 2]])]];
    const task = worker.task("lossy", (at) => outputs[at], { output: true });
    start();
    for (const job of await task.submitMany([0, 1])) await assert.rejects(job.result(LIMIT), { code: "invalid_output" });
  });

  test("gets no job whose options JSON would drop", async (t) => {
    const { worker } = await setUp(t);
    const task = worker.task("k", () => {});
    await assert.rejects(task.submit(1, { runAt: new Date("31.12.2027") }), /runAt is an invalid date/);
    await assert.rejects(task.submit(1, { delaySeconds: NaN }), /delaySeconds must be a finite number/);
    await assert.rejects(task.submit(1, { backoff: 1000 }), /backoff must be an object/);
    await assert.rejects(client.setLimits(task.queue, { concurrency: NaN }), /concurrency must be a finite number/);
    assert.deepEqual((await client.call("GET", `/jobs/${task.queue}`)).jobs, []);
  });

  test("can report progress and follow-ups under runTwice", async () => {
    const attempts = [];
    await runTwice((job) => {
      job.progress({ done: 1 });
      attempts.push([job.attempt, job.followUp({ id: "next", kind: "k" })]);
    });
    assert.deepEqual(attempts, [[1, "next"], [2, "next"]]);
  });
});

/** Blocks the event loop until a condition on `job` holds on the server, and returns the job's state. */
function blockUntil({ queue, id }, condition) {
  const program = `import { Client } from "holdfast-queue";
    const job = await new Client().get("${queue}", "${id}");
    while (!(${condition})) await new Promise((resolve) => setTimeout(resolve, 50)).then(() => job.refresh());
    process.stdout.write(job.state);`;
  return execFileSync(process.execPath, ["--input-type=module", "-e", program], { encoding: "utf8", timeout: LIMIT * 1000 });
}

test("the server hears the progress and enforces the timeout of a handler that blocks the event loop", async (t) => {
  const { worker, start } = await setUp(t);
  const states = [];
  const busy = worker.task("busy", (_, job) => (job.progress({ done: 1 }), states.push(blockUntil(job, "job.progress"))));
  const stuck = worker.task("stuck", (_, job) => states.push(blockUntil(job, "job.error")), { timeoutSeconds: 1, maxAttempts: 1 });
  const [, job] = [await busy.submit(), await stuck.submit()];
  start();
  await until(() => states.length === 2);
  assert.deepEqual([states, events(await job.refresh(), "failed")[0].code], [["running", "quarantined"], "timeout"]);
});

describe("testJob", () => {
  test("has the members of a workflow's job", async (t) => {
    const { worker } = await setUp(t);
    const job = await worker.workflow("k", (_, job) => Object.keys(job), { output: true }).submit();
    await worker.drain();

    assert.deepEqual(Object.keys(testJob(null)), await job.result(0));
  });

  test("takes any payload, and members that replace its own", () => {
    const payload = { at: new URL("https://example.com") };
    const job = testJob(payload, { id: "a", attempt: 3, stopping: true });

    assert.equal(job.payload, payload);
    assert.deepEqual([job.key, job.attempt, job.stopping], ["test/a", 3, true]);
  });

  test("runs steps and effects once, and ends at a wait", async (t) => {
    const job = testJob(null);
    const code = t.mock.fn(() => 42);

    assert.equal(await job.steps.run("answer", code), 42);
    assert.equal(await job.effect("report", { probe: assert.fail, run: code }), "report");
    assert.equal(code.mock.callCount(), 2);
    await assert.rejects(job.steps.sleep("rest", 60), Suspended);
  });
});
