// Compares index.d.ts with the running library and the server, in both directions.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { describe, test } from "node:test";
import { isDeepStrictEqual, promisify } from "node:util";
import * as library from "holdfast-queue";
import { startServer } from "holdfast-queue/testing";
import { settingsOf } from "../src/client/settings.js";
import { OPTIONS } from "../src/values/options.js";
import * as declared from "./fixtures/declared.mts";
import { behindProxy, client, events, gate, never, newQueue, setUp } from "./harness.mjs";

const { BatchError, ChildError, Client, JobHandle, LastFailure, Permanent, RetryAfter, Snooze, Worker, enqueue, runTwice, testJob } = library;
const { schemas } = (await client.call("GET", "/openapi.json")).components;

const sorted = (names) => [...new Set(names)].sort();
const assertSameNames = (actual, expected, label) => assert.deepEqual({ [label]: sorted(actual) }, { [label]: sorted(expected) });
const fieldsOf = (names) => names.split(" ").flatMap((name) => Object.keys(schemas[name].properties));
const snakeCase = (name) => name.replace(/[A-Z]/g, "_$&").toLowerCase();
const pick = (object, names) => Object.fromEntries(Object.entries(object).filter(([name]) => names.includes(name)));
const without = (names, ...others) => names.filter((name) => !others.includes(name));

/** Returns an object's own and inherited names, except those that every object or error has. */
function membersOf(object) {
  const names = [];
  for (let at = object; at !== Object.prototype && at !== Error.prototype; at = Object.getPrototypeOf(at)) names.push(...Object.getOwnPropertyNames(at));
  return without(names, "constructor", ...(object instanceof Error ? ["name", "message", "stack"] : []));
}

describe("the declarations", { concurrency: true }, () => {
  test("have exactly the names in the lists", async () => {
    const flags = "--ignoreConfig --noEmit --strict --skipDefaultLibCheck --module nodenext tests/fixtures/declared.mts";
    const { stdout } = await promisify(execFile)(join(process.env.NODE_PATH, ".bin/tsc"), flags.split(" ")).catch((error) => ({ stdout: error.stdout || error }));
    assert.equal(stdout, "");
  });

  test("have the exports of the package", () => assertSameNames(Object.keys(library), declared.exported, "exports"));

  test("have the fields of the server's records", () => {
    for (const [schema, names] of Object.entries(declared.records)) assertSameNames(fieldsOf(schema), names, schema);
  });

  test("have the members of the real objects", async (t) => {
    const real = {};
    const own = new Client().use((submission, next) => ((real.Submission = submission), next()));
    const { queue, worker } = await setUp(t, { client: own });
    const task = worker.task("task", (_, job) => void (real.Job = job));
    await task.submit();
    await worker.workflow("workflow", (_, job) => void Object.assign(real, { WorkflowJob: job, Steps: job.steps })).submit();
    await worker.drain();

    const record = Object.fromEntries(fieldsOf("JobWithTimeline ReplayedJob").map((name) => [name, name]));
    Object.assign(real, { Client: own, Worker: worker, Task: task, JobCounts: await own.counts(queue), JobHandle: new JobHandle(own, record) });
    for (const [type, names] of Object.entries(declared.members)) {
      // A task has `steps` only to report that it is no workflow.
      assertSameNames(without(membersOf(real[type]), type === "Job" && "steps"), names, type);
    }

    assertSameNames(membersOf(testJob(null)), declared.members.WorkflowJob, "testJob");
    const { maxAttempts, effectResult, waitState, result, wait } = real.JobHandle;
    assert.deepEqual([maxAttempts, effectResult, waitState, typeof result, typeof wait], ["max_attempts", "result", "wait", "function", "function"]);
  });

  test("have the members of the real errors", async () => {
    const HoldfastError = await client.get("missing", "a").catch((error) => error);
    const cancelled = await (await client.submit(await newQueue(), { kind: "k" })).cancel();
    const real = {
      HoldfastError,
      BatchError: new BatchError([HoldfastError]),
      JobFailed: await cancelled.result(0).catch((error) => error),
      ChildError: new ChildError({}, "cancelled", "cancelled"),
      LastFailure: new LastFailure(),
      Permanent: new Permanent("code"),
      RetryAfter: new RetryAfter(),
      Snooze: new Snooze(),
    };
    for (const [type, names] of Object.entries(declared.errorMembers)) assertSameNames(membersOf(real[type]), names, type);
  });

  test("have the options that the calls accept", () => {
    assertSameNames(Object.keys(OPTIONS), Object.keys(declared.options), "calls");
    for (const [call, names] of Object.entries(declared.options)) assertSameNames(OPTIONS[call], names, call);
  });
});

describe("each declared option has an effect", { concurrency: true }, () => {
  const JOB = {
    id: 7, kind: "k", payload: 1, payloadVersion: 2, maxAttempts: 3, timeoutSeconds: 40, expiresSeconds: 500, group: 6, uniqueKey: 8, uniqueUntil: "started", replace: true,
    metadata: { user: 9 }, backoff: { firstSeconds: 1, factor: 3, maxSeconds: 50, jitter: 0 }, runAt: new Date(Date.now() + 3600_000), delaySeconds: 3600,
  };

  /** Pairs of option sets that a call cannot have together. */
  const EXCLUSIVE = [[["runAt"], ["delaySeconds"]], [["cron"], ["everySeconds"]], [["acceptPath"], ["payload", "payloadVersion", "group", "fresh", "keepSteps"]]];

  /** Makes a call with all its options, and checks that `send` returns each among the fields that the server accepted. */
  async function assertSent(label, names, values, send) {
    assertSameNames(Object.keys(pick(values, names)), names, label);
    const exclusive = EXCLUSIVE.find(([[name]]) => names.includes(name)) ?? [[]];

    for (const omitted of exclusive) {
      const given = without(names, ...omitted);
      const fields = await send(pick(values, given));
      assert.deepEqual(given.filter((name) => (fields[snakeCase(name)] ?? null) === null), [], `${label} has dropped options`);
    }
  }

  /** Returns the fields of the last request that `call` makes, with those of its query. */
  async function lastRequest(call) {
    const proxy = await behindProxy();
    await call(proxy.client, await newQueue());
    const { path, fields } = proxy.calls.at(-1);
    const url = new URL(path, proxy.endpoint);
    return { id: url.pathname.endsWith("/7") || undefined, ...Object.fromEntries(url.searchParams), ...fields, ...fields.jobs?.[0] };
  }

  test("in a submission", async () => {
    const { job } = declared.options;
    const inWorker = (own, queue, options) => new Worker(own, queue).task("k", () => {}, options);
    const ways = {
      "client.submit": [job, (own, queue, options) => own.submit(queue, { kind: "k", ...options })],
      "the positional submit": [without(job, "id"), (own, queue, options) => own.submit(queue, null, "k", null, options)],
      "client.submitMany": [job, (own, queue, options) => own.submitMany(queue, [{ kind: "k", ...options }])],
      "client.task": [job, (own, queue, options) => own.task("k", { queue, ...options }).submit()],
      // The other two are options of the handler there.
      "worker.task": [without(job, "timeoutSeconds", "backoff"), (own, queue, options) => inWorker(own, queue, options).submit()],
      "task.submit": [job, (own, queue, options) => inWorker(own, queue).submit(null, options)],
      "task.submitMany": [without(job, "id"), (own, queue, options) => inWorker(own, queue).submitMany([null], options)],
    };
    for (const [label, [names, call]] of Object.entries(ways)) await assertSent(label, names, JOB, (options) => lastRequest((own, queue) => call(own, queue, options)));

    await assertSent("backoff", declared.options.backoff, JOB.backoff, async (backoff) => (await client.submit(await newQueue(), { kind: "k", backoff })).backoff);
  });

  test("in the outbox", () =>
    assertSent("task.enqueue", declared.options.job, JOB, async (options) => {
      let row;
      const query = async (text, values) => {
        row = Object.fromEntries(text.match(/\((.*?)\)/)[1].split(", ").map((column, at) => [column, values[at]]));
        return { rows: [{}] };
      };
      await client.task("k", { queue: "q" }).enqueue({ query }, null, options);
      return { ...row, ...JSON.parse(row.options), id: row.job_id === "7" || undefined, delay_seconds: row.run_at };
    }));

  test("in a job that a handler adds", async (t) => {
    const { followUp, continuation } = declared.options;
    const ways = {
      followUp: [followUp, (job, options) => job.followUp(options)],
      gather: [without(followUp, "uniqueKey", "uniqueUntil"), (job, options) => job.steps.gather("all", [options])],
      continueWith: [continuation, (job, options) => job.continueWith(null, options)],
    };

    for (const [label, [names, add]] of Object.entries(ways)) {
      await assertSent(label, names, { ...JOB, queue: await newQueue() }, async (options) => {
        const proxy = await behindProxy();
        const { worker } = await setUp(t, { client: proxy.client });
        const job = await worker.workflow("parent", (_, job) => add(job, { ...options, ...(options.id && { id: `${job.id}-next` }) })).submit();
        await worker.drain();

        assert.equal((await job.refresh()).error, null);
        const reports = proxy.calls.flatMap(({ fields }) => fields.reports ?? fields);
        return reports.map(({ jobs, parts }) => jobs?.[0] ?? parts?.[0]?.job).find(Boolean);
      });
    }
  });

  test("in the other requests", async () => {
    const rate = { jobs: 5, perSeconds: 2 };
    const timing = { cron: "@daily", everySeconds: 3600, timezone: "UTC", missed: "none", overlap: "skip", paused: true };
    const filters = { state: "queued", kind: "k", code: "no", group: "a!'()*~", payloadVersion: 0, prefix: "p" };
    const ofJob = (call) => async (own, queue, options) => call(own, await (await own.submit(queue, { kind: "k" })).cancel(), options);
    const quarantined = async (queue) => {
      const worker = new Worker(client, queue, { log() {} });
      const { id } = await worker.task("k", () => Promise.reject(new Permanent("no"))).submit();
      return worker.drain().then(() => id);
    };
    const calls = {
      schedule: [{ ...JOB, ...timing }, (own, queue, options) => own.setSchedule(queue, "s", options)],
      limits: [{ concurrency: 2, concurrencyPerGroup: 1, rate, ratePerGroup: rate, quarantineSeconds: 60 }, (own, queue, options) => own.setLimits(queue, options)],
      get: [{ payload: true, output: true, plain: true, wait: 1 }, ofJob((own, { queue, id }, options) => own.get(queue, id, options))],
      parts: [{ type: "step", prefix: "p", output: true }, ofJob((own, { queue, id }, options) => own.parts(queue, id, options))],
      replay: [{ ...JOB, fresh: false, keepSteps: true, acceptPath: true }, (own, queue, options) => quarantined(queue).then((id) => own.replay(queue, id, options))],
      list: [{ ...filters, limit: 5 }, (own, queue, options) => Array.fromAsync(own.jobs(queue, options))],
      bulkAction: [{ ...filters, all: true }, (own, queue, options) => own.cancelJobs(queue, options)],
      bulkReplay: [{ ...filters, rate: 5, canary: 1, max: 9 }, (own, queue, options) => own.replayJobs(queue, options)],
    };

    for (const [name, [values, call]] of Object.entries(calls)) {
      await assertSent(name, declared.options[name], values, async (options) => {
        const fields = await lastRequest((own, queue) => call(own, queue, options));
        return { ...fields, limit: fields.max === "5" || undefined };
      });
    }
  });

  const registrations = {
    on: (worker, _, handler, options) => worker.on("k", (job) => handler(job.payload, job), options),
    handle: (worker, queue, handler, options) => worker.handle(client.task("k", { queue, payloadVersion: 2 }), handler, options),
    task: (worker, _, handler, options) => worker.task("k", handler, { ...options, payloadVersion: 2 }),
    workflow: (worker, _, handler, options) => worker.workflow("k", handler, { ...options, payloadVersion: 2 }),
  };
  for (const [way, register] of Object.entries(registrations)) {
    test(`in a handler of worker.${way}`, async (t) => {
      const { queue, worker } = await setUp(t);
      const seen = {};
      const probes = {
        timeoutSeconds: [77, () => seen.job.timeoutSeconds === 77],
        backoff: [{ firstSeconds: 0 }, () => events(bad, "failed").length === 2],
        maxAttempts: [2, () => bad.state === "quarantined" && bad.attempt === 2],
        bigints: [true, () => seen.job.payload.decoded === 2n ** 64n + 1n],
        decode: [(decoded) => ({ decoded }), () => "decoded" in seen.job.payload],
        output: [true, () => good.output === "done"],
        onFailure: [(job) => (seen.failed = job.id), () => seen.failed === "bad"],
        versions: [[2, 3], () => third.state === "succeeded"],
        workflow: [true, () => "continueWith" in seen.job],
      };
      const names = declared.options[way] === undefined || way === "task" ? without(declared.options.on, "versions") : declared.options[way];
      const handler = (_, job) => (job.id === "bad" ? Promise.reject(new Error()) : ((seen.job = job), "done"));
      register(worker, queue, handler, Object.fromEntries(names.map((name) => [name, probes[name][0]])));

      const versions = { good: 2, bad: 2, third: 3 };
      for (const [id, payload_version] of Object.entries(versions)) await client.call("PUT", `/jobs/${queue}/${id}`, { kind: "k", payload_version, body: `${2n ** 64n + 1n}` });
      await worker.drain();

      const [good, bad, third] = await Promise.all(Object.keys(versions).map((id) => client.get(queue, id, { output: true })));
      assert.deepEqual(names.filter((name) => !probes[name][1]()), []);
    });
  }

  test("in a worker", async () => {
    const proxy = await behindProxy();
    const [queue, lines, seen, hasStarted] = [`made-${crypto.randomUUID()}`, [], {}, gate()];
    const claim = () => proxy.calls.find(({ path }) => path.startsWith("/claims")).fields;
    const probes = {
      concurrency: [3, () => claim().max === 3],
      leaseSeconds: [77, () => claim().lease_seconds === 77],
      name: ["seven", () => claim().worker === "seven"],
      onFailure: [() => {}, () => isDeepStrictEqual(claim().on_failure, ["*"])],
      log: [(line) => lines.push(line), () => lines.length > 0],
      health: ["127.0.0.1:0", () => lines.some((line) => line.includes("health probe"))],
      middleware: [[(job, next) => ((seen.wrapped = true), next())], () => seen.wrapped],
      createQueues: [true, () => waiting.queue === queue],
      maxAbandoned: [0, () => /more than 0 abandoned/.test(ended)],
      stopSeconds: [0, () => seen.stopMillis < 25_000],
    };
    assertSameNames(Object.keys(probes), declared.options.worker, "worker");

    const worker = new Worker(proxy.client, queue, Object.fromEntries(Object.entries(probes).map(([name, [value]]) => [name, value])));
    const waiting = await worker.task("wait", () => (hasStarted.open(), never())).submit();
    const hang = worker.task("hang", never, { timeoutSeconds: 0.01, maxAttempts: 1 });
    const running = worker.run().catch((error) => error);
    await hasStarted;
    await hang.submit();

    const began = performance.now();
    const ended = await running;
    seen.stopMillis = performance.now() - began;
    assert.deepEqual(Object.keys(probes).filter((name) => !probes[name][1]()), []);
  });

  test("in a client", async (t) => {
    const role = { roleArn: "arn:aws:iam::000000000000:role/a", webIdentityTokenFile: "a" };
    const key = { accessKeyId: "a", secretAccessKey: "a" };
    const settings = {
      endpoint: "http://127.0.0.1:1", accessKeyId: "b", secretAccessKey: "b", sessionToken: "b", region: "eu-west-9", basic: true, retrySeconds: 1, tracing: false,
      roleArn: "arn:aws:iam::000000000000:role/b", webIdentityTokenFile: "b", roleSessionName: "b",
    };
    assertSameNames([...Object.keys(settings), "middleware", "log"], declared.options.client, "client");
    for (const [name, value] of Object.entries(settings)) {
      const base = /role|web/.test(name) ? role : key;
      assert.notDeepEqual(settingsOf(new Client({ ...base, [name]: value })), settingsOf(new Client(base)), name);
    }

    const log = t.mock.fn();
    const own = new Client({ log, middleware: [() => ({ id: "intercepted" })] });
    assert.equal((await own.submit("q", { kind: "k" })).id, "intercepted");
    t.mock.method(own, "call", async () => ({ warning: { message: "late" } }));
    await own.setSchedule("q", "s", { kind: "k", cron: "@daily" });
    assert.equal(log.mock.callCount(), 1);
  });
});

describe("an option without an effect is an error", { concurrency: true }, () => {
  const typo = { tpyo: 1 };
  const worker = new Worker(client, "q");
  const task = client.task("k", { queue: "q" });
  const connection = { query: () => assert.fail("a row was inserted") };
  const inWorkflow = (call) => runTwice(call, null, { workflow: true });

  test("if it is unknown", async () => {
    const calls = [
      () => new Client(typo),
      () => new Worker(client, "q", typo),
      () => new Snooze(1, typo),
      () => startServer(typo),
      () => testJob(null, typo),
      () => runTwice(() => {}, null, typo),
      ...["on", "task", "workflow"].map((way) => () => worker[way]("k", () => {}, typo)),
      () => worker.handle(task, () => {}, typo),
      () => worker.on("k", () => {}, { backoff: typo }),
      ...["run", "drain"].map((call) => () => worker[call](typo)),
      () => client.task("k", { queue: "q", ...typo }),
      () => client.submit("q", { kind: "k", ...typo }),
      () => client.submit("q", "a", "k", null, typo),
      () => client.submitMany("q", [{ kind: "k", ...typo }]),
      ...["submit", "newJob"].map((call) => () => task[call](null, typo)),
      () => task.submitMany([null], typo),
      () => task.enqueue(connection, null, typo),
      () => enqueue(connection, "q", { kind: "k", ...typo }),
      () => enqueue(connection, "q", { kind: "k" }, typo),
      ...["enqueueSignal", "enqueueMessage"].map((call) => () => library[call](connection, "q", "a", "name", null, typo)),
      () => library.enqueueCancel(connection, "q", "a", typo),
      ...["job", "get", "cancel", "replay", "discard", "parts", "schedule", "runSchedule", "setSchedule"].map((call) => () => client[call]("q", "a", typo)),
      ...["jobs", "cancelJobs", "discardJobs", "runJobs", "replayJobs", "setLimits"].map((call) => () => client[call]("q", typo)),
      () => client.setSchedule(task, "s", typo),
      () => client.setLimits("q", { ratePerGroup: typo }),
      () => client.send("q", "a", "channel", null, typo),
      () => inWorkflow((job) => job.progress(typo)),
      () => inWorkflow((job) => job.followUp({ kind: "k", ...typo })),
      () => inWorkflow((job) => job.continueWith(null, typo)),
      () => inWorkflow((job) => job.steps.gather("all", [{ kind: "k", ...typo }])),
      () => inWorkflow((job) => job.steps.run("step", () => {}, typo)),
    ];
    for (const call of calls) await assert.rejects(async () => call(), /has no option tpyo/, String(call));
  });

  test("if it is in the wrong place", async () => {
    const debounce = { uniqueKey: "k", uniqueUntil: "started", replace: true };
    const calls = [
      [() => task.submitMany([1, 2], { id: "a" }), /has no option id/],
      [() => task.submit(null, { onFailure() {} }), /has no option onFailure/],
      [() => client.submit("q", "a", "k", null, { id: "b" }), /has no option id/],
      [() => client.submit("q", { kind: "k" }, { group: "g" }), /options belong into the job/],
      [() => client.submitMany("q", [{ kind: "k" }], { group: "g" }), /belong into each job/],
      [() => client.task("k", { queue: "q", decode: Number }), /has no option decode/],
      [() => worker.on("k", () => {}, { group: "g" }), /has no option group/],
      [() => worker.on(null, () => {}, { onFailure() {} }), /plain messages cannot have onFailure/],
      [() => client.setSchedule("q", "s", { kind: "k", cron: "@daily", ...debounce }), /a schedule has no option replace/],
      [() => client.setSchedule(client.task("k", { queue: "q", delaySeconds: 5 }), "s", { cron: "@daily" }), /a schedule has no option delaySeconds/],
      [() => inWorkflow((job) => job.followUp({ kind: "k", ...debounce })), /a follow-up has no option replace/],
      [() => inWorkflow((job) => job.steps.gather("all", [{ kind: "k", replace: true }])), /a child has no option replace/],
      [() => task.enqueue(connection, null, { uniqueKey: "k", replace: true }), /replace needs/],
    ];
    for (const [call, message] of calls) await assert.rejects(async () => call(), message, String(call));
  });
});
