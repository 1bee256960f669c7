// What an application with many customers needs: groups, queue control, lifetimes, hooks, and tasks without a worker.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Client, LastFailure, Permanent, Snooze, Worker, runTwice } from "holdfast-queue";
import { Breakers } from "../src/worker/breaker.js";
import { hookedKinds } from "../src/worker/failure-hook.js";
import { failure } from "../src/worker/outcome.js";
import { LIMIT, behindProxy, client, gate, newQueue, setUp, until } from "./harness.mjs";

const numbers = (count) => Array.from({ length: count }, (_, at) => at);
const idsOf = async (jobs) => (await Array.fromAsync(jobs)).map(({ id }) => id);
const reportsOf = (calls) => calls.flatMap(({ path, fields }) => fields.reports ?? { step: path.split("/").at(-1), ...fields });
const reject = () => Promise.reject(new Permanent("no"));

describe("the breakers of a kind", () => {
  const [FAILED, SUCCEEDED] = [failure("transient", "error"), { step: "succeed", fields: {} }];
  const after = (groups) => {
    const breakers = new Breakers("k", () => {});
    for (const group of groups) breakers.record(group, FAILED);
    return breakers;
  };
  const inTurns = (groups, runs) => numbers(runs).map((at) => groups[at % groups.length]);
  /** Returns the snooze of a job that arrives while another job of its group runs. */
  const snoozeBeside = (breakers, group) => (breakers.countRunning(group, 1), breakers.groupSnoozeSeconds(group, 1));

  test("open for the kind only if failures span three groups, or have none", () => {
    const cases = [[["a"], 100, false], [["a", "b"], 100, false], [["a", "b", "c"], 10, false], [["a", "b", "c"], 11, true], [[null], 11, true]];
    for (const [groups, runs, isOpen] of cases) assert.equal(after(inTurns(groups, runs)).isOpen, isOpen, `${runs} failures of ${groups}`);
  });

  test("do not count a group whose own breaker is open", () => {
    assert.equal(after([...inTurns(["a"], 11), ...inTurns(["a", "b", "c"], 18)]).isOpen, false);
  });

  test("hold back the failing group alone, until one of its jobs succeeds", () => {
    assert.equal(snoozeBeside(after(inTurns(["a"], 10)), "a"), undefined);

    const breakers = after(inTurns(["a"], 11));
    assert.equal(breakers.groupSnoozeSeconds("a", 1), undefined);
    assert.ok(snoozeBeside(breakers, "a") >= 1);
    assert.equal(snoozeBeside(breakers, "b"), undefined);

    breakers.record("a", SUCCEEDED);
    assert.equal(snoozeBeside(breakers, "a"), undefined);
  });

  test("snooze a group's backlog for longer and longer, up to a minute", () => {
    const breakers = after(inTurns(["a"], 11));
    const snoozes = numbers(5000).map(() => snoozeBeside(breakers, "a"));
    assert.ok(snoozes[0] < 30 && snoozes.at(-1) >= 30 && Math.max(...snoozes) <= 60);
  });

  test("forget the group whose last failure is the oldest", () => {
    const breakers = after([...inTurns(["old"], 11), ...inTurns(["recent"], 11), ...numbers(999).map((at) => `group-${at}`)]);
    assert.deepEqual(["old", "recent"].map((group) => snoozeBeside(breakers, group) !== undefined), [false, true]);
  });
});

describe("a group", { concurrency: true }, () => {
  test("that keeps failing is snoozed without using its rate, and takes one slot", async (t) => {
    const proxy = await behindProxy();
    const { worker, start, logged } = await setUp(t, { client: proxy.client, concurrency: 4 });
    const [together, arrived, probes] = [gate(), [], []];
    const task = worker.task("k", (step, job) => {
      if (step === "fail") throw new Error();
      if (job.group === "sick") probes.push(job.id);
      else if (arrived.push(job.id) === 3) together.open();
      return job.group === "sick" ? new Promise(() => {}) : together;
    }, { backoff: { firstSeconds: 600 } });
    start();
    await task.submitMany(Array(11).fill("fail"), { group: "sick" });
    await logged("circuit breaker opened for kind k in group sick");

    await task.submitMany(numbers(20), { group: "sick" });
    for (const job of await task.submitMany(numbers(3), { group: "healthy" })) await job.result(LIMIT);

    const snooze = await until(() => reportsOf(proxy.calls).find(({ step }) => step === "snooze"));
    assert.deepEqual([probes.length <= 1, snooze.ran, snooze.group], [true, false, undefined]);
  });

  test("is held back by a snooze, also if another step has snoozed first", async (t) => {
    const { worker } = await setUp(t);
    const isFirstDone = gate();
    const first = () => (setImmediate(isFirstDone.open), Promise.reject(new Snooze(600)));
    const second = () => isFirstDone.then(() => Promise.reject(new Snooze(600, { group: true })));
    await worker.workflow("call", (_, { steps }) => Promise.all([steps.run("first", first), steps.run("second", second)])).submit(null, { group: "a" });
    await worker.drain();

    const task = worker.task("k", () => {}, { group: (tenant) => tenant });
    const jobs = await task.submitMany(["a", "b"]);
    await worker.drain();
    assert.deepEqual(await Promise.all(jobs.map(async (job) => (await job.refresh()).state)), ["queued", "succeeded"]);
  });

  for (const where of ["in a worker", "in runTwice"]) {
    test(`is inherited by children unless they opt out, and a job shows its times ${where}`, async (t) => {
      const { worker } = await setUp(t);
      const seen = {};
      const child = worker.task("child", (name, job) => void (seen[name] = job.group));
      const runAt = new Date(Date.now() - 1000);
      const parent = worker.workflow("parent", async (_, job) => {
        seen.job = job;
        await job.steps.gather("all", [child.newJob("absent"), child.newJob("unset", { group: undefined }), child.newJob("none", { group: null }), child.newJob("own", { group: 7 })]);
      }, { group: "acme", runAt, expiresSeconds: 3600 });

      if (where === "in runTwice") await runTwice(parent, null);
      else await parent.submit().then(() => worker.drain());

      const { job, ...groups } = seen;
      assert.deepEqual(groups, { absent: "acme", unset: "acme", none: null, own: "7" });
      assert.deepEqual(job.runAt, runAt);
      assert.ok(Math.abs(job.created - runAt) < LIMIT * 1000);
      assert.ok(Math.abs(job.expiresAt - job.created - 3600_000) < LIMIT * 1000);
    });
  }
});

describe("a task without a worker", { concurrency: true }, () => {
  test("is implemented by a worker that serves its queue", async (t) => {
    const { queue, worker } = await setUp(t);
    const double = client.task("double", { queue, output: true, payloadVersion: 2 });
    const order = client.task("order", { queue, output: true });
    await assert.rejects(runTwice(double, 1), /a task that has one in this process/);
    assert.throws(() => client.task("k", {}), /needs a queue/);
    assert.throws(() => worker.handle(client.task("k", { queue: "other" }), () => {}), /uses the queue other/);
    assert.throws(() => worker.handle(double, () => {}, { versions: [1] }), /versions must include 2/);

    worker.handle(double, (n) => n * 2).handle(order, (n, { steps }) => steps.gather("all", [double.newJob(n)]), { workflow: true });
    const job = await order.submit(4);
    await worker.drain();
    assert.deepEqual(await job.result(0), [8]);
    await runTwice(order, 4);
  });

  test("computes its group and its key on every path", async (t) => {
    const { queue, worker } = await setUp(t);
    const task = client.task("k", { queue, group: ({ tenant }) => tenant, uniqueKey: ({ tenant }) => `key-${tenant}`, maxAttempts: 3 });
    const computed = ({ group, unique_key }) => [group, unique_key];

    assert.deepEqual(computed(await task.submit({ tenant: 1 }, { group: undefined })), ["1", "key-1"]);
    assert.deepEqual(computed(await task.submit({ tenant: 2 }, { group: "given", uniqueKey: "given" })), ["given", "given"]);
    assert.deepEqual((await task.submitMany([{ tenant: 3 }, { tenant: 4 }])).map(computed), [["3", "key-3"], ["4", "key-4"]]);

    const schedule = await client.setSchedule(task, "nightly", { cron: "@yearly", payload: { tenant: 5 } });
    assert.deepEqual([schedule.queue, schedule.kind, schedule.max_attempts, ...computed(schedule)], [queue, "k", 3, "5", "key-5"]);

    let options;
    await task.enqueue({ query: async (_, values) => ((options = JSON.parse(values.at(-1))), { rows: [{}] }) }, { tenant: 6 });
    assert.deepEqual(computed(options), ["6", "key-6"]);

    await worker.task("parent", (_, job) => job.followUp(task.newJob({ tenant: 7 }, { id: "next" }))).submit();
    await worker.drain();
    assert.deepEqual(computed(await client.job(queue, "next")), ["7", "key-7"]);
  });

  test("submits nothing if a function finds no group or no key", async () => {
    const queue = await newQueue();
    for (const name of ["group", "uniqueKey"]) {
      const task = client.task("k", { queue, [name]: (tenant) => tenant });
      for (const tenant of [undefined, null, "", NaN, {}]) await assert.rejects(task.submitMany(["acme", tenant]), new RegExp(`the ${name} function of the task k`));
    }
    assert.deepEqual(await idsOf(client.jobs(queue)), []);
  });
});

describe("a repeated submission", { concurrency: true }, () => {
  test("is an error if its job will not run", async (t) => {
    const { queue, worker } = await setUp(t);
    const task = worker.task("k", (fails) => fails && reject());
    const payloads = { succeeded: false, quarantined: true, discarded: true, cancelled: false };
    for (const [id, fails] of Object.entries(payloads)) await task.submit(fails, { id });
    await client.cancel(queue, "cancelled");
    await worker.drain();
    await client.discard(queue, "discarded");

    await assert.rejects(task.submit(false, { id: "cancelled" }), { code: "job_ended", retryable: false, message: /uniqueKey .* replace/ });
    await assert.rejects(client.submit(queue, "quarantined", "k", true), { code: "job_quarantined", message: /replay/ });

    const { results } = await client.submitMany(queue, Object.entries(payloads).map(([id, fails]) => task.newJob(fails, { id }))).catch((error) => error);
    assert.deepEqual(results.map((result) => result.state ?? result.code), ["succeeded", "job_quarantined", "job_ended", "job_ended"]);
  });

  test("is no error in a workflow's recorded call, or in the client's own retry", async (t) => {
    const { queue, worker } = await setUp(t);
    await (await client.submit(queue, { id: "ended", kind: "k" })).cancel();
    const job = await worker.workflow("flow", async () => {
      await client.submit(queue, { id: "ended", kind: "k" });
      await client.submitMany(queue, [{ id: "ended", kind: "k" }]);
    }).submit();
    await worker.drain();
    await job.result(0);

    const proxy = await behindProxy(async ({ path }, forward) => {
      const answer = await forward();
      return proxy.calls.length > 1 ? answer : client.call("POST", `${path}/cancel`, {}).then(() => [503, ""]);
    });
    assert.equal((await proxy.client.submit(queue, { kind: "k" })).state, "cancelled");
  });

  test("replaces the payload of the queued holder of its key", async () => {
    const task = client.task("k", { queue: await newQueue(), uniqueKey: "album", uniqueUntil: "started", replace: true, delaySeconds: 600 });
    const [first, second] = [await task.submit(1), await task.submit(2)];
    assert.deepEqual([second.id, (await client.job(task.queue, first.id, { payload: true })).payload], [first.id, 2]);
    await assert.rejects(client.submit(task.queue, { kind: "other", uniqueKey: "album" }), { code: "job_conflict" });
  });
});

describe("queue control", { concurrency: true }, () => {
  test("lists, counts and cancels the jobs of a group across pages", async () => {
    const proxy = await behindProxy();
    const task = client.task("k", { queue: await newQueue() });
    const { queue } = task;
    await task.submitMany(numbers(1001), { group: 7 });
    const others = await task.submitMany(numbers(101), { group: "other", delaySeconds: 600 });

    const none = { running: 0, waiting: 0, quarantined: 0, succeeded: 0, cancelled: 0, discarded: 0 };
    assert.deepEqual(await client.counts(queue), { ...none, scheduled: 101, due: 1001 });
    assert.deepEqual(await idsOf(client.jobs(queue, { group: "other", state: undefined })), others.map(({ id }) => id).sort());
    assert.equal((await idsOf(client.jobs(queue, { limit: 150 }))).length, 150);

    const { value: first } = await proxy.client.jobs(queue, { group: "other" }).next();
    assert.deepEqual([first.group, first.waitState.reason, typeof first.wait, proxy.calls.length], ["other", "scheduled", "function", 1]);

    assert.equal(await client.cancelJobs(queue, { group: 7 }), 1001);
    assert.equal(await client.runJobs(queue, { all: true }), 101);
    assert.deepEqual(await client.counts(queue), { ...none, scheduled: 0, due: 101, cancelled: 1001 });
  });

  test("pauses a queue, and replays or discards its quarantine", async (t) => {
    const { queue, worker } = await setUp(t);
    await worker.task("k", reject, { group: (tenant) => tenant }).submitMany(["a", "b", "b"]);

    assert.deepEqual(await client.pause(queue), { queue, paused: true });
    await worker.drain();
    assert.equal((await client.counts(queue)).quarantined, 0);
    assert.deepEqual(await client.resume(queue), { queue, paused: false });
    await worker.drain();

    assert.equal(await client.discardJobs(queue, { group: "b" }), 2);
    assert.equal((await client.replayJobs(queue, { group: "a" })).to_replay, 1);
  });

  test("never widens a bulk action for an unset variable", async () => {
    const offline = new Client();
    offline.call = () => assert.fail("a request was sent");

    for (const call of ["cancelJobs", "discardJobs", "runJobs", "replayJobs"]) {
      for (const group of [undefined, null, ""]) await assert.rejects(offline[call]("q", { kind: "k", group }), /the filter group/);
    }
    for (const selection of [undefined, {}, { all: false }, { all: "false" }]) await assert.rejects(offline.cancelJobs("q", selection), /needs a filter/);
    assert.throws(() => offline.jobs("q", { group: "" }), /the filter group/);
  });
});

describe("onFailure", { concurrency: true }, () => {
  test("gets the job and its last error, and passes no middleware", async (t) => {
    const [calls, wrapped] = [[], []];
    const { worker } = await setUp(t, { middleware: [(job, next) => (wrapped.push(job.id), next())] });
    const fail = () => Promise.reject(new RangeError("too far"));
    const onFailure = async (job, error) => calls.push([job, error]);
    const flow = worker.workflow("k", (_, { steps }) => steps.run("send", fail), { maxAttempts: 1, decode: (n) => n + 1, onFailure });
    const handle = await flow.submit(1, { group: "acme" });
    await worker.drain();

    const [[job, error], ...others] = calls;
    assert.deepEqual([job.id, job.payload, job.group, others, wrapped], [handle.id, 2, "acme", [], [handle.id]]);
    assert.ok(error instanceof LastFailure && error instanceof Error);
    assert.deepEqual([error.code, error.errorType, error.step], ["RangeError", "RangeError", "send"]);
    assert.match(error.stack, /^RangeError: too far\n +at .*tenants\.test/);
    assert.equal((await handle.refresh()).state, "quarantined");
  });

  test("runs for a payload that cannot be decoded, and cannot add to the job", async (t) => {
    const seen = [];
    const { worker, lines } = await setUp(t, {
      async onFailure(job, error) {
        const uses = [() => job.steps.run("a", assert.fail), () => job.followUp({ kind: "k" }), () => job.effect("a", {}), () => job.checkpoint("a")];
        for (const use of uses) await assert.rejects(async () => use(), /onFailure cannot use/);
        seen.push(job.payload, error.code, error.reason);
        throw new SyntaxError("SECRET");
      },
    });
    const job = await worker.task("k", assert.fail, { decode: reject }).submit("raw");
    await worker.drain();

    assert.deepEqual(seen, ["raw", "invalid_payload", "invalid_payload"]);
    assert.deepEqual([(await job.refresh()).state, job.error.code], ["quarantined", "invalid_payload"]);
    assert.equal(lines.at(-1), `job ${job.queue}/${job.id}: onFailure failed: SyntaxError`);
    assert.doesNotMatch(lines.join(), /SECRET/);
  });

  test("is not stopped by the cancel whose undo has failed", async (t) => {
    const { worker } = await setUp(t);
    const seen = [];
    // Waits for the progress, and so for a heartbeat's response.
    const onFailure = async (job, error) => {
      job.progress({ done: 1 });
      await until(async () => (await client.job(job.queue, job.id)).progress);
      seen.push([error.reason, job.signal.aborted]);
    };
    const job = await worker.workflow("k", (_, { steps }) => steps.run("book", () => {}, { undo: reject }).then(() => steps.sleep("rest", 600)), { onFailure }).submit();
    await worker.drain();
    await job.cancel();
    await worker.drain();

    assert.deepEqual(seen, [["undo_failed", false]]);
  });

  test("is announced by the submission of a job that can expire", async (t) => {
    const proxy = await behindProxy();
    const { queue, worker } = await setUp(t, { client: proxy.client });
    const hooked = proxy.client.task("hooked", { queue, expiresSeconds: 600 });
    const announces = async (submission) => (await submission, proxy.calls.at(-1).fields.on_failure);

    assert.equal(await announces(hooked.submit()), undefined);
    worker.handle(hooked, () => {}, { onFailure() {} });
    assert.equal(await announces(hooked.submit()), true);
    assert.equal(await announces(hooked.submit(null, { expiresSeconds: undefined })), undefined);
    assert.equal(await announces(proxy.client.setSchedule(hooked, "s", { cron: "@yearly" })), undefined);
    assert.equal(await announces(new Worker(proxy.client, queue, { onFailure() {} }).task("hooked", () => {}).submit(null, { expiresSeconds: 600 })), true);

    await worker.workflow("parent", (_, job) => job.steps.gather("all", [hooked.newJob()]).then(() => job.followUp(hooked.newJob()))).submit();
    await worker.drain();
    const added = reportsOf(proxy.calls).flatMap(({ jobs = [], parts = [] }) => [...jobs, ...parts.flatMap(({ job }) => job ?? [])]);
    assert.deepEqual([added.length >= 2, added.every((job) => job.on_failure)], [true, true]);
  });

  test("is declared for all kinds if a claim cannot list them", () => {
    const kindsOf = (count) => hookedKinds({ routes: numbers(count).map((at) => ({ kind: `k${at}`, onFailure() {} })) });
    assert.deepEqual([kindsOf(0), kindsOf(256).length, kindsOf(257)], [undefined, 256, ["*"]]);
  });
});
