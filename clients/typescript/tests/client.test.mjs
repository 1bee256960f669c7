// The calls of the client.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { BatchError, Client, HoldfastError, JobFailed, JobHandle, Permanent } from "holdfast-queue";
import { LIMIT, behindProxy, client, inState, newQueue, refusal, setUp, until } from "./harness.mjs";

describe("the client", { concurrency: true }, () => {
  test("the positional submit returns the server's answer, with a hidden handle", async () => {
    let answer;
    const proxy = await behindProxy(async (call, forward) => (answer = await forward()));
    const job = await proxy.client.submit(await newQueue(), "a", "export", { n: 1 });
    assert.deepEqual(job, JSON.parse(answer[1]));
    assert.deepEqual(proxy.calls[0].fields, { kind: "export", payload: { n: 1 } });
    assert.equal(job.result, null);
    assert.ok(job.handle instanceof JobHandle);
    assert.equal(JSON.stringify(job.handle), JSON.stringify(job));
  });

  test("a generated id survives a lost answer", async () => {
    const proxy = await behindProxy(async (call, forward) => {
      const answer = await forward();
      return proxy.calls.length % 2 === 1 ? [503, ""] : answer;
    });
    const queue = await newQueue();
    const jobs = [await proxy.client.submit(queue, { kind: "a" }), ...(await proxy.client.submitMany(queue, [{ kind: "b" }]))];
    for (const job of jobs) assert.deepEqual([/^[0-9a-f]{32}$/.test(job.id), job.repetitions], [true, 1]);
    assert.equal((await client.call("GET", `/jobs/${queue}`)).jobs.length, 2);
  });

  test("the order of a payload's keys makes no conflict", async () => {
    const queue = await newQueue();
    await client.submit(queue, "a", "k", { x: 1, y: 2 });
    assert.equal((await client.submit(queue, "a", "k", { y: 2, x: 1 })).repetitions, 1);
    await assert.rejects(client.submit(queue, "a", "k", { y: 3, x: 1 }), { code: "job_conflict" });
  });

  test("a handle follows the job that holds its unique key", async () => {
    const queue = await newQueue();
    const submit = () => client.submit(queue, { kind: "sync", uniqueKey: "user-7" });
    const [first, second] = [await submit(), await submit()];
    assert.equal(second.id, first.id);
    await second.cancel();
    await assert.rejects(first.result(LIMIT), { name: "JobFailed", state: "cancelled", code: "cancelled" });
    assert.notEqual((await submit()).id, first.id);
  });

  test("options reach the server, and a bad one is refused by name", async () => {
    const queue = await newQueue();
    const runAt = new Date(Date.now() + 30 * 86_400_000);
    const job = await client.submit(queue, { kind: "k", runAt, timeoutSeconds: 9, backoff: { firstSeconds: 7, jitter: 0 } });
    assert.deepEqual([job.run_at, job.timeout_seconds, job.backoff.first_seconds], [runAt.toISOString(), 9, 7]);
    await assert.rejects(client.submit(queue, { kind: "k", backoff: { factor: 0 } }), { code: "invalid", message: /factor/ });
  });

  test("a batch is split by count and by size, and keeps its order", async () => {
    const proxy = await behindProxy();
    const jobs = Array.from({ length: 208 }, (_, at) => ({ id: `j${at}`, kind: "k", payload: at < 200 ? at : "é".repeat(100_000) }));
    const handles = await proxy.client.submitMany(await newQueue(), jobs);
    assert.deepEqual(handles.map(({ id }) => id), jobs.map(({ id }) => id));
    assert.deepEqual(proxy.calls.map(({ fields }) => fields.jobs.length), [100, 100, 4, 4]);
    assert.deepEqual(await client.submitMany("unused", []), []);
  });

  test("a batch says which of its jobs were refused", async () => {
    const jobs = [{ kind: "k" }, { id: "not an id", kind: "k" }, { kind: "k", payload: 1n }, { kind: "k" }];
    const error = await client.submitMany(await newQueue(), jobs).catch((error) => error);
    assert.ok(error instanceof BatchError && error instanceof HoldfastError);
    assert.match(error.message, /^2 of 4 jobs failed, the first at index 1/);
    assert.deepEqual(error.results.map((result) => result.state ?? result.code ?? result.name), ["queued", "invalid", "TypeError", "queued"]);
    await assert.rejects(client.submitMany("missing", jobs.slice(0, 1)), { name: "BatchError", code: "not_found" });
  });

  test("a batch repeats only the jobs that may still pass", async () => {
    const proxy = await behindProxy(async (call, forward) => {
      const answer = JSON.parse((await forward())[1]);
      if (proxy.calls.length === 1) answer.results[1] = { status: 429, ...JSON.parse(refusal(429, "quota_exceeded", "full")[1]) };
      return [200, JSON.stringify(answer)];
    });
    await proxy.client.submitMany(await newQueue(), [{ id: "a", kind: "k" }, { id: "b", kind: "k" }]);
    assert.deepEqual(proxy.calls.map(({ fields }) => fields.jobs.map(({ id }) => id)), [["a", "b"], ["b"]]);
  });

  test("middleware wraps every submission, the first outermost, and can change it", async () => {
    const seen = [];
    const layer = (name) => async (submission, next) => {
      submission.metadata[name] = submission.id;
      seen.push(name);
      const job = await next();
      seen.push(`${name} ${job.state}`);
      return job;
    };
    const [queue, own] = [await newQueue(), new Client({ middleware: [layer("outer")] }).use(layer("inner"))];
    await own.submit(queue, "a", "k");
    assert.deepEqual(seen, ["outer", "inner", "inner queued", "outer queued"]);
    await own.submitMany(queue, [{ id: "b", kind: "k", metadata: { requestId: "r" } }]);
    const { jobs } = await client.call("POST", `/claims/${queue}`, { max: 2 });
    assert.deepEqual(jobs.map(({ metadata }) => metadata), [{ outer: "a", inner: "a" }, { outer: "b", inner: "b", requestId: "r" }]);
  });

  test("waiting ends at its timeout, also while the server is away", async () => {
    let isAway = false;
    const proxy = await behindProxy((call, forward) => (isAway ? [503, ""] : forward()));
    const job = await proxy.client.submit(await newQueue(), { kind: "k" });
    for (const seconds of [0, 0.2]) await assert.rejects(job.result(seconds), { name: "TimeoutError" });
    isAway = true;
    await assert.rejects(job.wait(0.3), { name: "TimeoutError" });
  });

  test("a job is run early, quarantined, replayed and read", async (t) => {
    const { queue, worker, start } = await setUp(t);
    const half = worker.task("half", (n) => (n % 2 ? Promise.reject(new Permanent("odd")) : n / 2), { output: true, delaySeconds: 3600 });
    start();
    const job = await half.submit(3);
    await client.run(queue, job.id);
    await assert.rejects(job.result(LIMIT), (error) => error instanceof JobFailed && error.code === "odd" && error.job.id === job.id);
    assert.equal((await client.get(queue, job.id, { payload: true })).payload, 3);
    assert.equal(await (await client.replay(queue, job.id, { payload: 4 })).result(LIMIT), 2);
    assert.equal((await client.job(queue, job.id, { output: true, wait: 1 })).output, 2);
    assert.equal((await client.discard(queue, (await half.submit(8)).id)).state, "discarded");
  });

  test("a schedule ticks, pauses, runs on request and goes away", async (t) => {
    const { queue, worker, start } = await setUp(t);
    worker.task("tick", (payload) => payload, { output: true });
    start();
    const nightly = { kind: "tick", payload: { keepCase: 1 }, cron: "0 3 * * *", timezone: "Europe/Zurich", timeoutSeconds: 60 };
    assert.equal((await client.setSchedule(queue, "nightly", nightly)).next.length, 5);
    assert.deepEqual((await client.schedule(queue, "nightly", { payload: true })).payload, { keepCase: 1 });
    assert.deepEqual(await (await client.runSchedule(queue, "nightly")).result(LIMIT), { keepCase: 1 });
    assert.equal((await client.pauseSchedule(queue, "nightly")).paused, true);
    assert.equal((await client.resumeSchedule(queue, "nightly")).paused, false);
    await assert.rejects(client.setSchedule(queue, "bad", { kind: "tick", cron: "often" }), { code: "invalid", message: /cron/ });

    await client.setSchedule(queue, "fast", { kind: "tick", everySeconds: 1 });
    const { job_id } = await until(async () => (await client.schedule(queue, "fast")).last);
    await inState(await client.get(queue, job_id), "succeeded");
    const lossy = await behindProxy(async (call, forward) => [await forward(), [503, ""]][Number(lossy.calls.length === 1)]);
    await lossy.client.deleteSchedule(queue, "fast");
    await assert.rejects(client.deleteSchedule(queue, "fast"), { code: "not_found" });
    assert.deepEqual((await client.schedules(queue)).map(({ name }) => name), ["nightly"]);
  });

  test("schedules are listed from all pages", async () => {
    const queue = await newQueue();
    const names = Array.from({ length: 101 }, (_, at) => `s${1000 + at}`);
    await Promise.all(names.map((name) => client.setSchedule(queue, name, { kind: "k", cron: "@yearly" })));
    assert.deepEqual((await client.schedules(queue)).map(({ name }) => name), names);
  });

  test("limits are set, read and removed", async () => {
    const queue = await newQueue();
    await client.setLimits(queue, { concurrencyPerGroup: 1, rate: { jobs: 5, perSeconds: 60 } });
    const { concurrency, concurrency_per_group, rate } = await client.limits(queue);
    assert.deepEqual([concurrency, concurrency_per_group, rate], [null, 1, { jobs: 5, per_seconds: 60 }]);
    await client.deleteLimits(queue);
    assert.equal((await client.limits(queue)).rate, null);
  });

  test("a queue is created once, also by a client with Basic credentials", async () => {
    const queue = await newQueue(".fifo");
    await client.call("POST", "/", { QueueName: `x${queue}`, Attributes: { FifoQueue: "true", DelaySeconds: "1" } }, { action: "CreateQueue" });
    for (const name of [queue, `x${queue}`]) await new Client({ basic: true }).createQueue(name);
    assert.equal((await client.submit(queue, { kind: "k", group: "g" })).state, "queued");
    await assert.rejects(client.createQueue("not a name"), { status: 400, message: /alphanumeric/ });
  });
});

test("a program that replaces fetch still sees the client's calls", async (t) => {
  const queue = await newQueue();
  const fetch = t.mock.method(globalThis, "fetch");
  const job = await client.submit(queue, { kind: "k" });
  assert.equal(fetch.mock.callCount(), 1);
  await assert.rejects(job.wait(0.1), { name: "TimeoutError" });
});
