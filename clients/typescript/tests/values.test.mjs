// Values arrive as they were meant, or are refused by name.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { runInNewContext } from "node:vm";
import { Client, RetryAfter, Snooze, Worker, enqueue, enqueueMessage, enqueueSignal, runTwice } from "holdfast-queue";
import { startServer } from "holdfast-queue/testing";
import { settingsOf } from "../src/client/settings.js";
import { LIMIT, client, newQueue, setUp } from "./harness.mjs";

const unused = { query: () => assert.fail("nothing may be inserted") };

class Money {
  #cents = 1;
  get cents() {
    return this.#cents;
  }
}

class Cart {
  items = [1];
  count = () => this.items.length;
  *[Symbol.iterator]() {
    yield* this.items;
  }
}

describe("values", { concurrency: true }, () => {
  test("what JSON would change is refused on every way in", async (t) => {
    const { queue, worker, start } = await setUp(t);
    const circular = {};
    circular.self = circular;
    const containers = [new Set([1]), new Map(), new Uint8Array(1), new ArrayBuffer(1), new URLSearchParams("a=1"), [1].values()];
    const values = [...containers, NaN, -Infinity, undefined, 1n, Symbol(), () => {}, /a/, new Error(), Promise.resolve(), new Date(NaN), new Money(), circular];
    const task = worker.task("k", (at, job) => job.followUp({ kind: "other", payload: { tags: [values[at]] } }));
    const message = /payload\.tags\[0\]\S* is /;
    for (const value of values) {
      const payload = { tags: [value] };
      await assert.rejects(task.submit(payload), message);
      await assert.rejects(task.submitMany([payload]), message);
      await assert.rejects(task.enqueue(unused, payload), message);
      await assert.rejects(client.setSchedule(queue, "s", { kind: "k", payload, cron: "@daily" }), message);
      await assert.rejects(client.replay(queue, "a", { payload }), message);
    }
    assert.deepEqual((await client.call("GET", `/jobs/${queue}`)).jobs, []);
    start();
    for (const job of await task.submitMany(values.keys())) assert.match((await job.wait(LIMIT)).error.message, message);
  });

  test("plain data passes in any wrapping", async () => {
    const twice = { n: 1 };
    const payload = [new (class { a = 1; })(), new (class {})(), Object.create(null), runInNewContext("({})"), { a: undefined }, new Date(0), twice, twice, 2 ** 60];
    payload.push(new Cart(), Buffer.from("a"), { hidden: { toJSON() {} }, named: { toJSON: (key) => key.length } });
    const { queue, id } = await client.submit(await newQueue(), { kind: "k", payload });
    assert.deepEqual((await client.job(queue, id, { payload: true })).payload, JSON.parse(JSON.stringify(payload)));
  });

  test("a lossy part of an output is logged and its job succeeds", async (t) => {
    const lines = [];
    const { worker, start } = await setUp(t, { log: (line) => lines.push(line) });
    const parts = [new Uint8Array(1), Promise.resolve(), /a/, new Date(NaN), new Money(), Symbol(), new Error(), [undefined]];
    const task = worker.task("k", (at) => ({ part: parts[at] }), { output: true });
    start();
    for (const [at, part] of parts.entries()) assert.equal(JSON.stringify(await (await task.submit(at)).result(LIMIT)), JSON.stringify({ part }));
    assert.equal(lines.filter((line) => line.includes("output.part")).length, parts.length);
  });

  test("a large integer is exact or an invalid payload", async (t) => {
    const { queue, worker, start } = await setUp(t, { concurrency: 3 });
    const seen = {};
    worker.on("plain", (job) => (seen[job.id] = job.payload)).on("exact", (job) => (seen[job.id] = job.payload), { bigints: true });
    const large = '{"ids": [7, 1234567890123456789, -9007199254740993, 1234567890123456800]}';
    const harmless = '["\\":1234567890123456789", 9007199254740991, 0.1234567890123456789, 1e300]';
    const jobs = { refused: ["plain", large], exact: ["exact", large], harmless: ["plain", harmless] };
    for (const [id, [kind, body]] of Object.entries(jobs)) await client.call("PUT", `/jobs/${queue}/${id}`, { kind, body });
    start();
    for (const id in jobs) await (await client.get(queue, id)).wait(LIMIT);
    assert.deepEqual(seen, { exact: { ids: [7, 1234567890123456789n, -9007199254740993n, 1234567890123456800n] }, harmless: JSON.parse(harmless) });
    const { error, payload } = await client.job(queue, "refused", { payload: true });
    assert.deepEqual([error.code, error.message.split(" ")[0], payload.ids[1]], ["invalid_payload", "payload.ids[1]", 1234567890123456789n]);
  });

  test("any string arrives as sent", async (t) => {
    const { queue, worker, start } = await setUp(t);
    const payload = { ["😀".slice(1)]: ["hi 😀".slice(0, 4), "\0\t\n\u2028\ufeff", "\ufffe\uffff"] };
    const echo = worker.task("echo", (value) => value, { output: true });
    const parent = worker.task("parent", (value, job) => job.followUp(echo.newJob(value)), { output: true });
    start();
    const child = await client.get(queue, await (await parent.submit(payload)).result(LIMIT));
    for (const job of [await echo.submit(payload), ...(await echo.submitMany([payload])), child]) assert.deepEqual(await job.result(LIMIT), payload);
  });

  test("a delay is read from a header's value, and is otherwise not given", () => {
    const readable = [[3, 3], [2.1, 3], ["3", 3], [" 1.5\t", 2], [3n, 3], [0, 0], ["0", 0], [Infinity, 604_800], ["Sun, 06 Nov 1994 08:49:37 GMT", 0], [new Date(0), 0]];
    const unreadable = [null, undefined, NaN, "", " ", "soon", "3 s", "0x10", "March 5", -1, "-1", true, [], {}, new Date(NaN), Temporal.Duration.from("P1M")];
    for (const [delay, seconds] of [...readable, ...unreadable.map((delay) => [delay, null])]) {
      assert.deepEqual([new RetryAfter(delay).seconds, new Snooze(delay).seconds], [seconds, seconds], String(delay));
    }

    const later = new Date(Date.now() + 3600_000);
    const [weekday, day, month, year, time] = later.toUTCString().replace(",", "").split(" ");
    const dates = [later.toUTCString(), `Sunday, ${day}-${month}-${year.slice(2)} ${time} GMT`, `${weekday} ${month} ${day.replace(/^0/, " ")} ${time} ${year}`];
    for (const date of [...dates, later, later.toISOString(), later.toTemporalInstant()]) assert.ok(Math.abs(new RetryAfter(date).seconds - 3600) < LIMIT, String(date));
  });

  test("durations are rounded up and numbers become text", async (t) => {
    const { worker, start } = await setUp(t, { leaseSeconds: 29.5 });
    const task = worker.task("k", (_, job) => [job.id, job.group, job.metadata, job.timeoutSeconds], { output: true });
    const options = { id: 7, group: 42, uniqueKey: 2n ** 64n, metadata: { user: 5 }, delaySeconds: 0.2, timeoutSeconds: 599.1, backoff: { firstSeconds: 0.5 } };
    const [job] = await client.submitMany(task.queue, [task.newJob(null, options)]);
    assert.deepEqual([job.unique_key, job.backoff.first_seconds], ["18446744073709551616", 1]);
    start();
    assert.deepEqual(await job.result(LIMIT), ["7", "42", { user: "5" }, 600]);
    await assert.rejects(task.submit(null, { id: NaN }), /id is NaN/);
    await assert.rejects(task.submit(null, { uniqueKey: 2 ** 60 }), /uniqueKey .* not exact/);
    await assert.rejects(task.submit(null, { metadata: new Map([["a", "b"]]) }), /metadata must be/);
  });

  test("the outbox refuses before the insert what the server would refuse", async () => {
    const queue = await newQueue();
    const mistakes = {
      id: ["order:42", ""],
      kind: ["a b", ""],
      payload: ["x".repeat(1024 * 1024)],
      payloadVersion: [-1, 1.5],
      runAt: ["soon", 1_800_000_000, new Date("2999-01-01")],
      delaySeconds: [401 * 86_400],
      maxAttempts: [0, 1001, "3"],
      timeoutSeconds: [0],
      group: ["", "a b"],
      uniqueKey: ["", "é".repeat(129), "\ud83d"],
      uniqueUntil: ["never", "started"],
      metadata: [{ a: "" }, { "a b": "c" }, { "Holdfast.Kind": "c" }, { a: "\0" }, { a: {} }],
      backoff: [{ factor: 0 }, { delay: 1 }, { firstSeconds: 9, maxSeconds: 8 }],
    };
    for (const [name, values] of Object.entries(mistakes)) {
      for (const job of values.map((value) => ({ kind: "k", [name]: value }))) {
        await assert.rejects(enqueue(unused, queue, job), { name: "TypeError", message: new RegExp(name) });
        await assert.rejects(client.submitMany(queue, [job]), { retryable: false }, name);
      }
    }
    await assert.rejects(enqueue(unused, "a queue", { kind: "k" }), /queue must be/);
  });
});

describe("a signal or a message", { concurrency: true }, () => {
  const inWorkflow = (handler, standIns) => runTwice(handler, null, { workflow: true, ...standIns });

  test("is rejected by place and type if it would arrive as another type", async () => {
    const job = await client.submit(await newQueue(), { kind: "k" });
    const converted = [
      [new Date(0), "an instance of Date"],
      [Temporal.Now.instant(), "an instance of Temporal.Instant"],
      [Buffer.from("a"), "an instance of Buffer"],
      [new URL("http://localhost"), "an instance of URL"],
      [new Cart(), "an instance of Cart"],
      [new (class Rows extends Array {})(), "an instance of Rows"],
      [Object("text"), "an instance of String"],
      [{ toJSON: () => 1 }, "an object with a toJSON method"],
      [job, "an instance of JobHandle"],
      [new Map(), "an instance of Map"],
      [1n, "a bigint"],
    ];

    for (const [part, type] of converted) {
      const value = { at: [part] };
      const error = { name: "TypeError", message: new RegExp(`^value\\.at\\[0\\] is ${type}, .*\\(try: `) };
      await assert.rejects(job.send("c", value), error);
      await assert.rejects(job.signal("s", value), error);
      await assert.rejects(enqueueMessage(unused, job.queue, job.id, "c", value), error);
      await assert.rejects(enqueueSignal(unused, job.queue, job.id, "s", value), error);
      await assert.rejects(inWorkflow(() => job.send("c", value)), error);
      await assert.rejects(inWorkflow(() => job.signal("s", value)), error);
      await assert.rejects(inWorkflow(({ steps }) => steps.signal("s"), { signals: { s: value } }), error);
    }
  });

  test("may hold plain data of any context, and undefined members", async () => {
    const job = await client.submit(await newQueue(), { kind: "k" });

    await job.signal("s", [Object.create(null), runInNewContext("({ a: [1] })"), { a: undefined }]);

    assert.deepEqual((await client.parts(job.queue, job.id, { output: true }))[0].output, [{}, { a: [1] }, {}]);
  });

  test("that a workflow has already sent is not rejected in a later run", async () => {
    const job = await client.submit(await newQueue(), { kind: "k" });
    let value = new Date(0).toJSON();

    await inWorkflow(async () => {
      await job.send("c", value);
      value = new Date(0);
    });

    assert.equal((await job.refresh()).unread, 1);
  });

  test("that was rejected in a workflow is sent by a replay with corrected code", async (t) => {
    const { queue, worker } = await setUp(t);
    const receiver = await client.submit(await newQueue(), { kind: "k" });
    let value = new Date(0);
    const job = await worker.workflow("sender", () => receiver.send("c", value)).submit();
    await worker.drain();
    assert.equal((await job.refresh()).state, "quarantined");

    value = value.toISOString();
    await client.replay(queue, job.id);
    await worker.drain();

    assert.equal((await receiver.refresh()).unread, 1);
  });
});

describe("Temporal", { concurrency: true }, () => {
  const duration = (text) => Temporal.Duration.from(text);
  const HOUR = duration("PT1H");

  test("a Duration is a length of time in the options of jobs, schedules, limits and clients", async () => {
    const queue = await newQueue();
    const backoff = { firstSeconds: duration("PT0.5S"), maxSeconds: duration("P1D") };

    const job = await client.submit(queue, { kind: "k", delaySeconds: HOUR, timeoutSeconds: duration("P1W1DT1S"), backoff });
    const { wait, created } = await client.job(queue, job.id);
    assert.equal(Date.parse(wait.until) - Date.parse(created), 3_600_000);
    assert.equal(job.timeout_seconds, 8 * 86_400 + 1);
    assert.deepEqual([job.backoff.first_seconds, job.backoff.max_seconds], [1, 86_400]);

    assert.equal((await client.setSchedule(queue, "s", { kind: "k", everySeconds: HOUR })).every_seconds, 3600);
    assert.equal((await client.setLimits(queue, { rate: { jobs: 1, perSeconds: HOUR } })).rate.per_seconds, 3600);
    assert.equal(settingsOf(new Client({ retrySeconds: HOUR })).retrySeconds, 3600);
    assert.equal(new RetryAfter(HOUR).seconds, 3600);
    assert.equal(new Snooze(runInNewContext("Temporal.Duration.from('PT1H')")).seconds, 3600);
  });

  test("a Duration is a length of time for a worker, a handler and a handle", async (t) => {
    const { queue, worker, start } = await setUp(t, { leaseSeconds: duration("PT30S"), stopSeconds: duration("PT0S") });
    const job = await worker.task("k", (_, job) => job.timeoutSeconds, { timeoutSeconds: HOUR, output: true }).submit();
    await assert.rejects(job.wait(duration("PT0.01S")), { name: "TimeoutError" });

    start();
    assert.equal(await job.result(duration("PT1M")), 3600);
    assert.equal((await client.job(queue, job.id, { wait: duration("PT0.5S") })).state, "succeeded");
  });

  test("a Duration is a length of time for steps and waits", async () => {
    const winners = new Set();
    const child = new Worker(client, "q").task("child", () => {});

    await runTwice(async ({ steps }) => {
      await steps.run("timed", () => {}, { timeoutSeconds: HOUR, backoff: { firstSeconds: HOUR } });
      await steps.gather("children", [child.newJob(null, { timeoutSeconds: HOUR })], { seconds: HOUR });
      await steps.receive("message", { seconds: HOUR, default: null });
      winners.add(await Promise.race([steps.sleep("longer", 3601), steps.sleep("hour", HOUR).then(() => "sleep")]));
      winners.add(await Promise.race([steps.signal("go", { seconds: HOUR, default: null }), steps.sleep("shorter", 3599).then(() => "sleep")]));
    }, null, { workflow: true });

    assert.deepEqual([...winners], ["sleep"]);
  });

  test("a Duration advances a test's clock", async (t) => {
    const server = await startServer();
    t.after(() => server.stop());
    const { endpoint, config } = server.account();
    const own = new Client({ endpoint, ...config.credentials });
    await own.createQueue("q");
    const job = await own.submit("q", { kind: "k", delaySeconds: 3000 });

    await server.advance(HOUR);

    assert.deepEqual((await own.call("POST", "/claims/q", { wait_seconds: 20 })).jobs.map(({ id }) => id), [job.id]);
  });

  test("an Instant or a ZonedDateTime is a point in time", async () => {
    const queue = await newQueue();
    const instant = Temporal.Now.instant().add(HOUR).round("second");

    for (const runAt of [instant, instant.toZonedDateTimeISO("Asia/Tokyo")]) {
      assert.equal(Date.parse((await client.submit(queue, { kind: "k", runAt })).run_at), instant.epochMilliseconds);

      const inserted = [];
      await enqueue({ query: async (_, values) => (inserted.push(...values), { rows: [{}] }) }, queue, { kind: "k", runAt });
      assert.ok(inserted.includes(new Date(instant.epochMilliseconds).toISOString()));
    }
  });

  test("a value without a fixed length or an exact time is rejected by name", async () => {
    const submit = (options) => client.submit("q", { kind: "k", ...options });
    const sleep = (length) => runTwice(({ steps }) => steps.sleep("rest", length), null, { workflow: true });

    await assert.rejects(submit({ delaySeconds: duration("P1M") }), { name: "TypeError", message: /^delaySeconds must have a fixed length.* got P1M \(try: days/ });
    await assert.rejects(sleep(duration("P1Y")), { code: "invalid", message: /^the wait rest must have a fixed length.* got P1Y/ });
    await assert.rejects(sleep(Temporal.Now.instant()), { code: "invalid", message: /Temporal\.Duration, got a Temporal\.Instant/ });
    await assert.rejects(submit({ backoff: HOUR }), { name: "TypeError", message: /^backoff must be an object, such as/ });
    await assert.rejects(submit({ runAt: Temporal.Now.plainDateTimeISO() }), { name: "TypeError", message: /^runAt .* got a Temporal\.PlainDateTime/ });
  });
});
