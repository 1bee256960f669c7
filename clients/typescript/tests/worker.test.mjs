// How a worker shares its slots among kinds and queues, and how many requests it makes.

import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { RetryAfter, Worker } from "holdfast-queue";
import { LIMIT, behindProxy, client, events, gate, inState, never, newQueue, refusal, setUp, until } from "./harness.mjs";

const numbers = (count) => Array.from({ length: count }, (_, at) => at);
const counts = async (queue) => (await client.call("GET", `/jobs/${queue}?max=1`)).counts;
const drained = (queue, jobs) => until(async () => (await counts(queue)).succeeded === jobs);

/** Returns a worker whose kind `crm` has failed often enough. Its later jobs wait for `recovered`. */
async function withOpenBreaker(t) {
  const setup = await setUp(t, { concurrency: 4 });
  const [recovered, started] = [gate(), []];
  const crm = setup.worker.task("crm", (isDown, job) => (isDown ? Promise.reject(new RetryAfter(600)) : (started.push(job.id), recovered)));
  setup.start();
  await crm.submitMany(numbers(11).map(() => true));
  await setup.logged("circuit breaker opened for kind crm");
  return { ...setup, crm, recovered, started };
}

describe("a worker", { concurrency: true }, () => {
  test("slows only the kind that fails, at no cost to its jobs", async (t) => {
    const { worker, crm, recovered, started, logged } = await withOpenBreaker(t);
    const delayed = await crm.submitMany(numbers(12).map(() => false));
    // These end only when all three run at once.
    const [together, arrived] = [gate(), []];
    const mail = worker.task("mail", (n) => (arrived.push(n) === 3 ? together.open() : together));
    for (const job of await mail.submitMany(numbers(3))) await job.result(LIMIT);
    assert.equal(started.length, 1);
    recovered.open();
    await logged("circuit breaker closed for kind crm");
    for (const job of delayed) assert.deepEqual([(await job.wait(LIMIT)).state, job.attempt], ["succeeded", 1]);
  });

  test("claims only probes while it can run nothing else", async (t) => {
    const { worker, crm, started } = await withOpenBreaker(t);
    await crm.submit(false);
    await until(() => started.length === 1);
    const left = await crm.submit(false, { timeoutSeconds: 600 });
    await assert.rejects(left.wait(0.5), { name: "TimeoutError" });
    assert.deepEqual(events(await left.refresh(), "delivered"), []);
    await (await worker.task("mail", () => {}).submit()).result(LIMIT);
    await until(async () => events(await left.refresh(), "snoozed").some(({ seconds }) => seconds >= 1 && seconds <= 2) && left.attempt === 0);
    assert.equal(started.length, 1);
  });

  test("reaches another kind behind more jobs than it can snooze at once", async (t) => {
    const { worker, crm } = await withOpenBreaker(t);
    await crm.submitMany(numbers(300).map(() => false));
    await (await worker.task("mail", () => {}).submit()).result(LIMIT);
  });

  test("that breaks on the lease thread leaves the others running", async (t) => {
    const { worker, start } = await setUp(t);
    const finish = gate();
    const job = await worker.task("k", () => finish).submit();
    start();
    await inState(job, "running");

    const proxy = await behindProxy(() => [200, '{"jobs":7}']);
    await assert.rejects(new Worker(proxy.client, "q").run(), TypeError);

    finish.open();
    await job.result(LIMIT);
  });

  test("frees the address of its probe when it stops beside another worker", async (t) => {
    (await setUp(t)).start();
    const { queue, worker, lines } = await setUp(t, { health: "127.0.0.1:0" });
    await worker.drain();

    await new Worker(client, queue, { health: lines[0].split("//")[1], log: () => {} }).drain();
  });

  test("checks its running jobs together, and so learns of a cancel without waiting for a heartbeat", async (t) => {
    const proxy = await behindProxy();
    const { worker, start } = await setUp(t, { client: proxy.client, concurrency: 2, leaseSeconds: 3000 });
    const task = worker.task("k", (_, { signal }) => once(signal, "abort").then(() => signal.throwIfAborted()));
    const [cancelled, other] = await task.submitMany([1, 2]);
    start();

    const checks = () => proxy.calls.flatMap(({ fields }) => (fields.reports?.[0].step === "check" ? [fields.reports] : []));
    await until(() => checks().length > 0);
    assert.deepEqual(checks()[0], [cancelled, other].map(({ id }) => ({ id, step: "check" })));

    await cancelled.cancel();
    assert.deepEqual([(await cancelled.wait(LIMIT)).state, cancelled.lateCalls, (await other.refresh()).state], ["cancelled", 0, "running"]);
  });

  test("serves queues in strict order, and waits on all of them", async (t) => {
    const queues = [await newQueue(), await newQueue()];
    const { worker, start } = await setUp(t, { queues });
    const order = [];
    worker.on("k", (job) => order.push(queues.indexOf(job.queue)));
    for (const queue of queues.toReversed()) await client.submitMany(queue, numbers(3).map(() => ({ kind: "k" })));
    start();
    await drained(queues[1], 3);
    await (await client.submit(queues[1], { kind: "k" })).result(LIMIT);
    assert.deepEqual(order, [0, 0, 0, 1, 1, 1, 1]);
  });

  test("serves queues by weight", async (t) => {
    const [heavy, light] = [await newQueue(), await newQueue()];
    const { worker, start } = await setUp(t, { queues: { [light]: 1, [heavy]: 3 } });
    const [served, enough] = [[], gate()];
    worker.on("k", (job) => served.push(job.queue) === 200 && (enough.open(), never()));
    for (const queue of [heavy, light]) await client.submitMany(queue, numbers(200).map(() => ({ kind: "k" })));
    start();
    await enough;
    // 50 are expected, and these bounds are more than five standard deviations away.
    const ofLight = served.filter((queue) => queue === light).length;
    assert.ok(ofLight > 15 && ofLight < 88, `${ofLight}`);
    for (const bad of [[], { a: 0 }, { a: undefined }]) assert.throws(() => new Worker(client, bad), RangeError);
  });

  test("reports a round of jobs and claims the next in one request", async (t) => {
    const proxy = await behindProxy();
    const { queue, worker, start } = await setUp(t, { client: proxy.client, concurrency: 32 });
    worker.on("empty", () => {});
    await client.submitMany(queue, numbers(960).map(() => ({ kind: "empty" })));
    start();
    await drained(queue, 960);
    assert.equal(proxy.calls[0].fields.max, 32);
    assert.ok(proxy.calls.some(({ fields }) => fields.claim?.max > 10 && fields.reports.length > 10));
    // 31 are enough. A round that a busy machine delays also has heartbeats.
    assert.ok(proxy.calls.length < 320, `${proxy.calls.length}`);
  });

  test("fills its slots and no more, and makes no late call", async (t) => {
    const { queue, worker, start } = await setUp(t, { concurrency: 12 });
    let [running, most] = [0, 0];
    const full = gate();
    const task = worker.task("k", async (n) => {
      most = Math.max(most, ++running);
      if (running === 12) full.open();
      await full;
      await sleep(n % 50);
      running--;
    });
    await task.submitMany(numbers(100));
    start();
    await drained(queue, 100);
    assert.equal(most, 12);
    const { jobs } = await client.call("GET", `/jobs/${queue}`);
    assert.deepEqual(jobs.filter((job) => job.late_calls > 0 || job.attempt !== 1), []);
  });

  test("repeats a batch of reports whose answer was lost", async (t) => {
    let lost = 0;
    const proxy = await behindProxy(async ({ path }, forward) => {
      const answer = await forward();
      return path.startsWith("/reports") && lost++ === 0 ? [503, ""] : answer;
    });
    const { queue, worker, start, lines } = await setUp(t, { client: proxy.client, concurrency: 4 });
    const runs = [];
    await worker.task("k", (n) => runs.push(n)).submitMany(numbers(4));
    start();
    await (await client.submit(queue, { kind: "k", payload: 4, delaySeconds: 1 })).result(LIMIT);
    await drained(queue, 5);
    assert.deepEqual([runs, lines, lost > 0], [numbers(5), [], true]);
  });

  test("lets a handler succeed that finishes after its lease could not be renewed", async (t) => {
    let isAway = false;
    const proxy = await behindProxy(({ path }, forward) => (isAway && !path.endsWith("/succeed") ? refusal(503, "unavailable", "away") : forward()));
    const { worker, start, logged } = await setUp(t, { client: proxy.client, leaseSeconds: 2 });
    const finish = gate();
    const job = await worker.task("k", () => ((isAway = true), finish), { output: true }).submit();
    start();
    await logged("stopped: lease_lost");
    finish.open("late");
    assert.equal(await (await client.get(job.queue, job.id)).result(LIMIT), "late");
  });

  test("keeps the lease of a job whose progress is rejected", async (t) => {
    const proxy = await behindProxy(({ fields }, forward) => (fields.progress ? refusal(400, "invalid", "no") : forward()));
    const { worker, lines } = await setUp(t, { client: proxy.client });
    const job = await worker.task("k", (_, job) => job.progress({ done: 1 })).submit();
    await worker.drain();

    assert.equal((await job.refresh()).state, "succeeded");
    assert.match(lines.join(), /the server refused progress/);
  });

  test("sends reports singly if their batch is too large", async (t) => {
    const proxy = await behindProxy(({ path }, forward) => (path.startsWith("/reports") ? [413, ""] : forward()));
    const { queue, worker } = await setUp(t, { client: proxy.client, concurrency: 4 });
    await worker.task("k", () => {}).submitMany(numbers(8));
    await worker.drain();

    assert.ok(proxy.calls.some(({ path }) => path.startsWith("/reports")));
    assert.equal((await counts(queue)).succeeded, 8);
  });

  for (const [field, found] of [['"feature_level":25', "is at level 25"], ['"other":0', "reports none"]]) {
    test(`ends and returns its jobs if the server ${found}`, async (t) => {
      const proxy = await behindProxy((_, forward) => forward().then(([status, page]) => [status, page.replace(/"feature_level":\d+/g, field)]));
      const { queue, worker } = await setUp(t, { client: proxy.client, concurrency: 2 });
      const handler = t.mock.fn();
      await worker.task("k", handler).submitMany(numbers(2));

      await assert.rejects(worker.run(), { message: `this worker needs feature level 26, but the server ${found} (try: upgrade the server to 0.4.0 or later)` });
      assert.equal(handler.mock.callCount(), 0);

      const { jobs } = await client.call("POST", `/claims/${queue}`, { max: 2 });
      assert.deepEqual(jobs.map(({ attempt }) => attempt), [1, 1]);
    });
  }
});
