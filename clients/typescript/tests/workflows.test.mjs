// Steps, children, sleeps and signals, and how they meet the rest of the worker.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { ChildError, Client, Permanent, Snooze, Suspended, Unsupported, Worker, runTwice } from "holdfast-queue";
import { startServer } from "holdfast-queue/testing";
import { LIMIT, behindProxy, client, events, gate, inState, never, newQueue, refusal, setUp, until } from "./harness.mjs";

const HOUR = 3600;
const output = { output: true };
const thrower = (error) => () => Promise.reject(error);
const names = async ({ queue, id }, type) => (await client.parts(queue, id, { type })).map(({ name }) => name);
const ending = (calls, end) => calls.filter(({ method, path }) => method === "POST" && path.endsWith(end));
/** Returns the steps that went to the server for a job's attempts, alone or in batches. Polls of waits are left out. */
const stepsOf = (calls) => calls.filter(({ fields }) => !fields.stay).flatMap(({ method, path, fields }) => fields.reports?.map(({ step }) => step).filter((step) => step !== "check") ?? (method === "POST" && path.startsWith("/jobs") ? path.split("/").at(-1) : []));

/** Returns a worker whose calls pass a proxy. `submit` does not, and takes the job's handler. */
async function watched(t, answer, options) {
  const proxy = await behindProxy(answer);
  const parts = await setUp(t, { client: proxy.client, ...options });
  const submit = (handler, handlerOptions) => {
    parts.worker.workflow("flow", (_, job) => handler(job), { ...output, ...handlerOptions });
    return client.submit(parts.queue, { kind: "flow" });
  };
  return { ...parts, calls: proxy.calls, submit };
}

describe("a step", { concurrency: true }, () => {
  test("returns its stored result in every run, and gets the key that all libraries compute", async (t) => {
    const claims = [];
    const { worker, queue, submit } = await watched(t, async (call, forward) => {
      const answer = await forward();
      claims.push(...(JSON.parse(answer[1]).jobs ?? []));
      return answer;
    });
    const [keys, seen] = [[], []];
    const job = await submit(async ({ steps }) => {
      seen.push([await steps.run("date", (key) => (keys.push(key), { at: new Date(0) })), await steps.run("void", () => {})]);
      assert.ok(seen.length > 1);
    }, { backoff: { firstSeconds: 0 } });
    await worker.drain();
    await job.result(0);
    assert.deepEqual(seen, Array(2).fill([{ at: new Date(0) }, undefined]));
    assert.deepEqual(keys, [createHash("sha256").update(`${queue}\n${job.id}\n${claims[0].digest}\ndate`).digest("hex").slice(0, 32)]);
  });

  test("runs beside others, which share their calls, and finish even if one fails", async (t) => {
    const { worker, calls, submit } = await watched(t);
    const [all, failed] = [gate(), gate()];
    let started = 0;
    const job = await submit(async ({ steps }) => {
      const large = () => (++started === 150 && all.open(), all.then(() => "x".repeat(16_000)));
      await Promise.all(Array.from({ length: 150 }, (_, at) => steps.run(`s${at}`, large)));
      await Promise.all([steps.run("slow", () => failed), steps.run("bad", thrower(new Permanent("bad")))]).finally(failed.open);
    });
    await worker.drain();
    await assert.rejects(job.result(0), { code: "bad" });
    assert.deepEqual([job.parts, (await names(job, "step")).includes("slow"), ending(calls, "/parts").length], [152, true, 5]);
  });

  test("that is misused fails the job for good, before anything else runs", async (t) => {
    const { worker } = await setUp(t, { concurrency: 4 });
    const unreached = () => assert.fail("the code ran");
    const child = { kind: "child" };
    const cases = [
      ["duplicate_step", /name a is used twice/, ({ steps }) => steps.sleep("a", 0).then(() => steps.run("a", unreached))],
      ["nested_step", /inner is inside the step a/, ({ steps }) => steps.run("a", () => client.limits(task.queue).then(() => steps.run("inner", unreached)))],
      ["nested_step", /nap is inside/, ({ steps }) => steps.run("a", () => steps.sleep("nap", 1))],
      ["nested_step", /follow-up is inside/, (job) => job.steps.run("a", () => job.followUp(child))],
      ["invalid", /'a b' is not/, ({ steps }) => steps.run("a b", unreached)],
      ["invalid", /needs a function/, ({ steps }) => steps.run("a", 1)],
      ["invalid", /400 days/, ({ steps }) => steps.sleep("a", 401 * 86_400)],
      ["invalid", /not NaN/, ({ steps }) => steps.gather("a", [child], { seconds: NaN })],
      ["invalid", /128 letters/, ({ steps }) => steps.gather("a".repeat(126), Array(11).fill(child))],
      ["invalid", /a.150 .*uniqueKey/, ({ steps }) => steps.gather("a", [...Array(150).fill(child), { ...child, uniqueKey: "k" }])],
      ["invalid", /a.1 .*payload.tags is an instance of Set/, ({ steps }) => steps.gather("a", [child, { ...child, payload: { tags: new Set() } }])],
      ["too_many_parts", /10001 children/, ({ steps }) => steps.gather("a", Array(10_001).fill(child))],
      ["too_large", /a.1 .*1 MiB/, ({ steps }) => steps.gather("a", [child, { ...child, payload: "x".repeat(2 ** 20) }])],
      ["too_large", /step a has 1048577 bytes; the limit is 1 MiB/, ({ steps }) => steps.run("a", () => "x".repeat(2 ** 20 - 1))],
      ["invalid_output", /step a cannot be recorded.*Response/, ({ steps }) => steps.run("a", () => [[], undefined, new Response("text")])],
      ["invalid", /no option shield; its options are maxAttempts/, ({ steps }) => steps.run("a", unreached, { shield: true }).catch(() => {})],
      ["invalid", /no option timeout; its options are seconds, default and of/, ({ steps }) => steps.signal("a", { timeout: 1 })],
      ["invalid", /no option allow_failures/, ({ steps }) => steps.gather("a", [], { allow_failures: true })],
      ["invalid", /undo of the step a must be a function/, ({ steps }) => steps.run("a", unreached, { undo: "refund" })],
      ["invalid", /128 letters/, ({ steps }) => steps.run("a".repeat(124), unreached, { undo: unreached })],
      ["invalid", /select a must be lists/, ({ steps }) => steps.select("a", { channels: "cart" })],
      ["invalid", /different names, got \[\]/, ({ steps }) => steps.select("a")],
      ["invalid", /different names, got \[b, b\]/, ({ steps }) => steps.select("a", { channels: ["b"], signals: ["b"] })],
      ["invalid", /receive a has a timer.*seconds/, ({ steps }) => steps.receive("a", { signal: AbortSignal.timeout(60_000) }).catch(() => {})],
      ["invalid", /gather a has a timer/, ({ steps }) => steps.gather("a", [child], { signal: AbortSignal.any([AbortSignal.timeout(60_000)]) })],
      ["not_found", /queue/, ({ steps }) => steps.gather("a", [{ ...child, queue: "missing" }])],
      ["forgotten", /^step a: $/, ({ steps }) => void steps.run("a", thrower(new Permanent("forgotten")))],
    ];
    const task = worker.workflow("k", (at, job) => cases[at][2](job));
    const jobs = await task.submitMany(cases.keys());
    await worker.drain();
    for (const [at, [code, message]] of cases.entries()) {
      await assert.rejects(jobs[at].result(0), { state: "quarantined", code });
      assert.match(jobs[at].error.message, message);
      assert.deepEqual(await names(jobs[at], "child"), []);
    }
  });

  test("makes a task unsupported, even one that retries it in a loop or waits for another branch", async (t) => {
    const { worker } = await setUp(t);
    const handlers = [
      async ({ steps }) => {
        for (;;) await steps.run("a", assert.fail).catch(() => {});
      },
      ({ steps }) => new Promise((resolve) => steps.signal("go").then(resolve, () => {})),
    ];
    const jobs = await worker.task("k", (at, job) => handlers[at](job)).submitMany(handlers.keys());
    await worker.drain();

    for (const job of jobs) assert.match((await job.refresh()).error.message, /register it with worker\.workflow/);
    await assert.rejects(runTwice(({ steps }) => steps.run("a", assert.fail).catch(() => {})), Unsupported);
  });

  test("does not run in a FIFO queue", async (t) => {
    const handler = ({ steps }) => steps.run("a", () => assert.fail("the code ran"));
    const fifo = await setUp(t, { queues: await newQueue(".fifo") });
    const ordered = await fifo.worker.workflow("k", (_, job) => handler(job)).submit(null, { group: "g" });
    await fifo.worker.drain();
    await assert.rejects(ordered.result(0), { code: "invalid" });
  });

  test("keeps its lease and its value while the server refuses the record", async (t) => {
    const refusals = [refusal(429, "quota_exceeded", "full"), refusal(503, "unavailable", "busy")];
    const { worker, submit } = await watched(t, ({ path }, forward) => (path.endsWith("/parts") && refusals.shift()) || forward());
    let runs = 0;
    const job = await submit(({ steps }) => steps.run("a", () => ++runs));
    await worker.drain();
    assert.deepEqual([await job.result(0), runs, refusals], [1, 1, []]);
  });

  test("that outlives its attempt is not recorded, and starts no other", async (t) => {
    const { worker, calls, submit } = await watched(t);
    const [late, ended] = [gate(), gate()];
    const job = await submit(async ({ steps }) => {
      ended.open([await steps.run("a", () => late).catch(String), await steps.run("b", () => 1).catch(String)]);
    }, { timeoutSeconds: 0.2, maxAttempts: 1 });
    await worker.drain();
    late.open();
    assert.deepEqual([await ended, events(await job.refresh(), "failed")[0].code, ending(calls, "/parts")], [Array(2).fill("Error: timeout"), "timeout", []]);
  });
});

describe("a wait", { concurrency: true }, () => {
  test("lets running steps finish, and is no failure", async (t) => {
    const seen = [];
    const middleware = [(_, next) => next().catch((error) => Promise.reject(seen[seen.push(error) - 1]))];
    const { worker, lines, calls, submit } = await watched(t, undefined, { middleware });
    const job = await submit(async ({ steps, signal }) => {
      const chain = steps.run("a", () => client.limits(job.queue)).then(() => steps.run("b", () => 2));
      await Promise.all([steps.sleep("nap", HOUR), steps.sleep("rest", 2 * HOUR), chain]).finally(() => seen.push(signal.aborted));
    });
    await worker.drain();
    await job.refresh();
    assert.deepEqual([job.state, job.waiting_for.name, await names(job, "step"), job.late_calls], ["waiting", "nap", ["a", "b"], 0]);
    assert.deepEqual([seen[0], seen[1] instanceof Suspended, seen[1] instanceof Snooze, stepsOf(calls).at(-1)], [false, true, true, "wait"]);
    for (const next of ["rest", undefined]) {
      await client.run(job.queue, job.id);
      await worker.drain();
      assert.equal((await job.refresh()).waiting_for?.name, next);
    }
    assert.equal(job.state, "succeeded");
    assert.deepEqual(lines, []);
  });

  for (const [how, afterwards] of Object.entries({
    returns: () => "done",
    throws: thrower(new Permanent("caught")),
    "goes on": (job) => Promise.allSettled([job.steps.run("b", assert.fail), job.checkpoint("c"), job.progress({ done: 1 })]),
    hangs: never,
  })) {
    test(`stands if the handler swallows it and ${how}`, async (t) => {
      const { worker, calls, submit } = await watched(t, undefined, { middleware: [(_, next) => next().catch(() => "swallowed")] });
      const job = await submit((job) => job.steps.signal("go").catch(() => afterwards(job)));
      await worker.drain();
      assert.deepEqual([(await job.refresh()).state, job.late_calls, stepsOf(calls).filter((step) => step !== "heartbeat")], ["waiting", 0, ["wait"]]);
    });
  }

  test("is repeated if its answer is lost, and a stop that overtakes the answer reports nothing", async (t) => {
    const [asked, stopped] = [gate(), gate()];
    let waits = 0;
    const { worker, calls, submit } = await watched(t, async ({ path, fields }, forward) => {
      const answer = await forward();
      if (!path.endsWith("/wait") || fields.stay) return answer;
      return ++waits === 1 ? [502, ""] : (asked.open(), stopped.then(() => answer));
    });
    const job = await submit(({ steps, signal }) => (signal.addEventListener("abort", stopped.open), steps.sleep("nap", HOUR)));
    await Promise.all([worker.run(), asked.then(worker.stop)]);
    assert.deepEqual([(await job.refresh()).waiting_for.name, stepsOf(calls).filter((step) => step !== "heartbeat")], ["nap", ["wait", "wait"]]);
  });

  test("that is over already keeps the lease and its heartbeats", async (t) => {
    const { worker, calls, submit } = await watched(t, async ({ path, fields }, forward) => {
      if (path.endsWith("/wait") && !fields.stay) await job.signal("go", { by: "ada" });
      return forward();
    }, { leaseSeconds: 600 });
    let runs = 0;
    const job = await submit(async ({ steps }) => {
      runs++;
      const value = await steps.signal("go");
      await until(() => stepsOf(calls).at(-1) === "heartbeat");
      return [value, await steps.signal("late", { seconds: 0, default: "none" })];
    });
    await worker.drain();
    assert.deepEqual([await job.result(0), runs], [[{ by: "ada" }, "none"], 2]);
  });

  test("counts as a healthy run for the breaker", async (t) => {
    const { worker, lines } = await setUp(t);
    const task = worker.workflow("k", (at, { steps }) => (at % 3 === 0 ? assert.fail() : steps.signal("go")), { maxAttempts: 1 });
    await task.submitMany(Array(36).keys());
    await worker.drain();
    assert.deepEqual([lines.filter((line) => line.includes("failed")).length, lines.filter((line) => line.includes("breaker"))], [12, []]);
  });

  test("ends no process through a promise that nobody awaits, while other rejections still do", async () => {
    const program = `import { runTwice } from "holdfast-queue";
      await runTwice(async ({ steps }) => {
        const later = (async () => void (await steps.sleep("later", 1)))();
        await steps.sleep("first", 1);
        await later;
      }, null, { workflow: true });
      await new Promise((resolve) => setImmediate(resolve));
      process.stdout.write("survived");
      Promise.reject(new Error("unrelated"));`;
    await assert.rejects(promisify(execFile)(process.execPath, ["--input-type=module", "-e", program]), { code: 1, stdout: "survived", stderr: /Error: unrelated/ });
  });
});

describe("a signal", { concurrency: true }, () => {
  test("reaches its wait, early or late, and has one value", async (t) => {
    const { worker } = await setUp(t);
    const job = await worker.workflow("k", async (_, { steps }) => [await steps.signal("early"), await steps.signal("late", { default: 1 })], output).submit();
    assert.equal(await job.signal("early", false), job);
    await job.signal("early", false);
    await assert.rejects(job.signal("early", true), { code: "job_conflict" });
    await assert.rejects(job.signal("..", true), /a name must be/);
    await assert.rejects(job.signal("late", [NaN]), /value\[0\] is NaN/);
    await worker.drain();
    await job.signal("late");
    await worker.drain();
    assert.deepEqual(await job.result(0), [false, null]);
  });

  test("that times out without a default fails the job, until a fresh replay", async (t) => {
    const { worker } = await setUp(t);
    const job = await worker.workflow("k", (_, { steps }) => steps.signal("go", { seconds: 0 }), output).submit();
    await worker.drain();
    await assert.rejects(job.result(0), { code: "wait_timed_out" });
    await client.replay(job.queue, job.id, { fresh: true });
    await job.signal("go", 2);
    await worker.drain();
    assert.equal(await job.result(0), 2);
  });

  test("with a long integer follows the rule for payloads", async (t) => {
    const { worker } = await setUp(t);
    const handler = async (_, { steps }) => String(await steps.signal("go"));
    const jobs = [await worker.workflow("plain", handler).submit(), await worker.workflow("exact", handler, { ...output, bigints: true }).submit()];
    const authorization = `Basic ${btoa(`${process.env.HOLDFAST_ACCESS_KEY_ID}:${process.env.HOLDFAST_SECRET_ACCESS_KEY}`)}`;
    const request = { method: "PUT", headers: { authorization }, body: '{"output":9007199254740993}' };
    for (const { queue, id } of jobs) assert.equal((await fetch(`${process.env.HOLDFAST_ENDPOINT}/jobs/${queue}/${id}/signals/go`, request)).status, 201);
    await worker.drain();
    await assert.rejects(jobs[0].result(0), { code: "invalid_payload" });
    assert.equal(await jobs[1].result(0), "9007199254740993");
  });
});

describe("a gather", { concurrency: true }, () => {
  test("returns outputs in order, on one slot, and from queues that it creates", async (t) => {
    const { queue, worker } = await setUp(t, { createQueues: true });
    const [double, silent] = [worker.task("double", (n) => 2 * n, { ...output, queue: `${queue}-more` }), worker.task("silent", () => 1)];
    const parent = worker.workflow("parent", (count, { steps }) => {
      const doubles = Array.from({ length: count }, (_, n) => double.newJob(n));
      return Promise.all([steps.gather("a", doubles), steps.gather("a.1", [silent.newJob()]), steps.gather("none", [])]);
    }, output);
    const job = await parent.submit(12);
    await worker.drain({ queues: queue });
    assert.deepEqual([(await job.refresh()).waiting_for.for, job.children.queued, job.children.succeeded], ["children", 12, 1]);
    await worker.drain();
    assert.deepEqual(await job.result(0), [Array.from({ length: 12 }, (_, n) => 2 * n), [1], []]);
    const [part] = await client.parts(queue, job.id, { type: "child", prefix: "a.11", output: true });
    assert.deepEqual([part.output, (await client.get(part.queue, part.id)).parent], [22, { queue, id: job.id }]);
  });

  test("adds children in calls of 100 parts and 1 MiB, and reads them in pages", async (t) => {
    const { worker, calls, queue, submit } = await watched(t, undefined, { concurrency: 100 });
    // A page ends after 1 MiB of outputs.
    worker.on("size", ({ payload }) => String(payload.length).padStart(16_000), output);
    const sizes = [500_000, 500_000, ...Array(101).keys()];
    const children = sizes.map((size) => ({ kind: "size", payload: "x".repeat(size) }));
    const job = await submit(async ({ steps }) => (await steps.gather("g", children)).map(Number));
    await worker.drain();
    assert.deepEqual(await job.result(0), sizes);
    assert.deepEqual(ending(calls, "/parts").slice(0, 3).map(({ fields }) => fields.parts.length), [1, 100, 2]);
    assert.ok(calls.some(({ path }) => path.includes("after=")));
    assert.equal((await client.parts(queue, job.id, output)).length, sizes.length + 1);
  });

  test("notices a known child with another payload", async (t) => {
    const { worker } = await setUp(t);
    let runs = 0;
    const child = worker.task("child", () => {});
    const job = await worker.workflow("parent", (_, { steps }) => steps.gather("g", [child.newJob(++runs)])).submit();
    await worker.drain();
    await assert.rejects(job.result(0), { code: "job_conflict" });
  });

  test("fails with its children, and goes on after their replay unless it has allowed the failure", async (t) => {
    const { queue, worker } = await setUp(t);
    let isMended = false;
    const child = worker.task("child", (n) => (n === 1 && !isMended ? Promise.reject(new Permanent("odd")) : n), output);
    const parent = worker.workflow("parent", async (allowFailures, { steps }) => {
      const results = await steps.gather("g", [0, 1, 2].map((n) => child.newJob(n)), { allowFailures });
      if (allowFailures) await steps.signal("go");
      return results.map((result) => (result instanceof ChildError ? [result.state, result.code] : result));
    }, output);
    const [strict, lenient] = await parent.submitMany([false, true]);
    await worker.drain();
    await assert.rejects(strict.result(0), { code: "child_failed" });
    assert.match(strict.error.message, /^step g: 1 of 3 children failed .* g\.1 \(odd\)/);
    isMended = true;
    for (const { id } of [strict, lenient]) await client.replay(queue, (await client.parts(queue, id, { type: "child" }))[1].id);
    await client.replay(queue, strict.id);
    await lenient.signal("go");
    await worker.drain();
    assert.deepEqual([await strict.result(0), await lenient.result(0)], [[0, 1, 2], [0, ["quarantined", "odd"], 2]]);
  });

  test("that has timed out stays so, and one whose child is lost says so", async (t) => {
    const { queue, worker } = await setUp(t);
    const [kept, deleted] = [await newQueue(), await newQueue()];
    const parent = worker.workflow("parent", (queue, { steps }) => steps.gather("g", [{ kind: "child", queue }], { allowFailures: true }));
    const [late, lost] = await parent.submitMany([kept, deleted]);
    await worker.drain();
    await client.run(queue, late.id);
    await new Worker(client, kept).on("child", () => {}).drain();
    await client.call("POST", "/", { QueueUrl: deleted }, { action: "DeleteQueue" });
    await inState(lost, "queued");
    await worker.drain();
    await assert.rejects(late.result(0), { code: "wait_timed_out" });
    await assert.rejects(lost.result(0), { code: "part_lost" });
  });
});

describe("the test kit", { concurrency: true }, () => {
  test("runTwice crashes after the code of each step, in children too", async () => {
    const [runs, results] = [[], []];
    const code = (name) => (key) => (runs.push([name, key]), name);
    const child = new Worker(client, "q").workflow("child", (n, { steps }) => steps.run("c", code(`c${n}`)), { ...output, decode: Number });
    await runTwice(async ({ steps }) => {
      const first = await steps.run("a", code("a"));
      const children = await steps.gather("g", [child.newJob("01"), { kind: "other" }], { allowFailures: true });
      await steps.sleep("nap", HOUR);
      const signals = [await steps.signal("yes"), await steps.signal("no", { default: "none" })];
      results.push([first, children[0], children[1].code, ...signals, await steps.run("b", code("b"))]);
    }, null, { workflow: true, signals: { yes: 1 }, children: { other: thrower(new Permanent("no")) } });
    assert.deepEqual(results, Array(2).fill(["a", "c1", "no", 1, "none", "b"]));
    assert.deepEqual([runs.map(([name]) => name), new Set(runs.map(([, key]) => key)).size], [["a", "a", "c1", "c1", "b", "b"], 3]);
  });

  test("runTwice finds children that change between runs, or have no handler", async () => {
    let runs = 0;
    await assert.rejects(runTwice(({ steps }) => steps.gather("g", [{ kind: "k", payload: ++runs }]), null, { workflow: true, children: { k() {} } }), { code: "job_conflict" });
    await assert.rejects(runTwice(({ steps }) => steps.gather("g", [{ kind: "k" }]), null, { workflow: true }), /g.0 comes from no task/);
  });

  test("the clock ends sleeps and time-outs", async (t) => {
    const server = await startServer();
    t.after(() => server.stop());
    const { endpoint, id } = server.account();
    const worker = new Worker(new Client({ endpoint, accessKeyId: id, secretAccessKey: "test" }), "q", { createQueues: true });
    const job = await worker.workflow("k", (_, { steps }) => steps.sleep("nap", HOUR).then(() => steps.signal("go", { seconds: HOUR, default: "none" })), output).submit();
    for (const name of ["nap", "go"]) {
      await worker.drain();
      assert.equal((await job.refresh()).waiting_for.name, name);
      await server.advance("1h");
    }
    await worker.drain();
    assert.equal(await job.result(LIMIT), "none");
  });
});
