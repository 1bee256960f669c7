// What ordinary JavaScript does in a handler of `worker.workflow`, beyond the scenarios in tests/contract that all workers share.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { format, inspect, promisify } from "node:util";
import { Permanent, Suspended, Worker, runTwice } from "holdfast-queue";
import { digestOf, readRecord } from "../src/replay/gather-record.js";
import { fromDocument, toDocument } from "../src/values/recorded-error.js";
import { decode, encode } from "../src/values/recorded.js";
import { describeError } from "../src/values/stack.js";
import { LIMIT, behindProxy, client, gate, never, setUp, until } from "./harness.mjs";

const HOUR = 3600;
/** Ordinary I/O, outside any step. */
const io = () => sleep(30);
const thrower = (error) => () => Promise.reject(error);
const stepNames = async ({ queue, id }) => (await client.parts(queue, id, { type: "step" })).map(({ name }) => name);
const waitNames = async (job) => (await job.refresh()).waits?.map(({ name }) => name).sort();
const throughJson = (value) => JSON.parse(JSON.stringify(value));

class ShippingError extends Error {
  #carrier;

  constructor({ carrier, parcels }, options) {
    super(`${carrier} has no truck`, options);
    this.#carrier = carrier;
    this.parcels = parcels;
  }

  get carrier() {
    return this.#carrier;
  }

  count() {
    return this.parcels.size;
  }
}

/** Submits one job of a new workflow. `log` makes a step that notes each run of its code in `effects`. */
async function submitted(t, handler, options, workerOptions) {
  const { worker, lines, start } = await setUp(t, workerOptions);
  const effects = [];
  const workflow = worker.workflow("flow", (payload, job) => {
    const log = (name, code = () => name) => job.steps.run(name, () => (effects.push(name), code()));
    return handler({ steps: job.steps, log, job, payload });
  }, { output: true, backoff: { firstSeconds: 0 }, ...options });
  return { worker, lines, start, effects, job: await workflow.submit({ items: [1] }) };
}

describe("a catch that takes everything", { concurrency: true }, () => {
  const saga = (ship) => async ({ steps, log }) => {
    await log("charge");
    try {
      await log("ship", ship);
      await steps.signal("delivered");
      return "shipped";
    } catch (error) {
      await io();
      await log("refund");
      await steps.signal("refunded");
      throw error;
    }
  };

  test("compensates neither a retry nor a wait", async (t) => {
    let tries = 0;
    const { worker, job, effects, lines } = await submitted(t, saga(() => assert.ok(++tries > 2)));
    await worker.drain();
    assert.deepEqual(await waitNames(job), ["delivered"]);
    await job.signal("delivered");
    await worker.drain();
    assert.deepEqual([await job.result(0), effects], ["shipped", ["charge", "ship", "ship", "ship"]]);
    assert.deepEqual(lines.filter((line) => !/failed: AssertionError|threw/.test(line)), []);
  });

  test("compensates the last failure once, which then quarantines the job with its code", async (t) => {
    const { worker, job, effects } = await submitted(t, saga(thrower(new RangeError("no truck"))), { maxAttempts: 2 });
    await worker.drain();
    await job.signal("refunded");
    await worker.drain();
    await assert.rejects(job.result(0), { code: "RangeError" });
    assert.deepEqual([job.error.message, effects], ["step ship: no truck", ["charge", "ship", "ship", "refund"]]);
  });

  test("cannot hide an error of the library", async (t) => {
    const { worker, job, effects } = await submitted(t, async ({ log }) => {
      await log("price", () => ({ lines: [new (class Money {})()] })).catch(() => log("other").catch(() => {}));
      return "done";
    });
    await worker.drain();
    await assert.rejects(job.result(0), { code: "invalid_output" });
    assert.match(job.error.message, /^step price: .*result\.lines\[0\] is an instance of Money/);
    assert.deepEqual(effects, ["price"]);
  });

  test("may try again in a loop", async (t) => {
    const { worker, job, effects } = await submitted(t, async ({ steps, log }) => {
      for (let round = 0; ; round++) {
        try {
          await log(`ask-${round}`, () => round || Promise.reject(new Permanent("busy")));
          return await steps.signal("answer");
        } catch {
          continue;
        }
      }
    });
    await worker.drain();
    await job.signal("answer", 7);
    await worker.drain();
    assert.deepEqual([await job.result(0), effects], [7, ["ask-0", "ask-1"]]);
  });

  test("cannot hide a cancel", async (t) => {
    const { worker, job, effects } = await submitted(t, async ({ log }) => {
      await log("reserve", () => job.cancel().then(() => {}));
      return log("charge").catch(() => "swallowed");
    });
    await worker.drain();
    assert.deepEqual([(await job.refresh()).state, effects, await stepNames(job)], ["cancelled", ["reserve"], ["reserve"]]);
  });
});

describe("promises", { concurrency: true }, () => {
  for (const combine of ["race", "any"]) {
    test(`Promise.${combine} has the same winner in every run`, async (t) => {
      const booked = gate();
      const { worker, job, effects } = await submitted(t, async ({ steps, log }) => {
        const winner = await Promise[combine]([log("slow", () => booked.then(() => "slow")), io().then(() => log("fast"))]);
        await log(`book-${winner}`, booked.open);
        await steps.signal("go");
        return log(`pay-${winner}`);
      });
      await worker.drain();
      await job.signal("go");
      await worker.drain();
      assert.deepEqual([await job.result(0), effects], ["pay-fast", ["slow", "fast", "book-fast", "pay-fast"]]);
    });
  }

  test("a winner stays one behind ordinary I/O that takes seconds in a later run", async (t) => {
    const booked = gate();
    let millis = 0;
    const { worker, job } = await submitted(t, async ({ steps, log }) => {
      const winner = await Promise.race([log("slow", () => booked.then(() => "slow")), sleep(millis).then(() => log("fast"))]);
      await log("book", booked.open);
      return steps.signal("go").then(() => winner);
    });
    await worker.drain();
    millis = 1500;
    await job.signal("go");
    await worker.drain();
    assert.equal(await job.result(0), "fast");
  });

  test("a winner stays one behind a step that a deploy has removed, and I/O without a sign", async (t) => {
    let isDeployed = false;
    const { worker, job } = await submitted(t, async ({ steps, log }) => {
      if (!isDeployed) await log("removed");
      await log("kept");
      const winner = await Promise.race([steps.signal("late"), Promise.all([io()]).then(() => log("quote"))]);
      return steps.signal("go").then(() => winner);
    });
    await worker.drain();
    isDeployed = true;
    for (const name of ["late", "go"]) await job.signal(name, name);
    await worker.drain();
    assert.equal(await job.result(0), "quote");
  });

  test("a signal that has arrived before a step wins, also behind ordinary I/O", async (t) => {
    const { worker, job } = await submitted(t, async ({ steps, log }) => {
      const winner = await Promise.race([log("step"), io().then(() => steps.signal("offer"))]);
      await steps.signal("go");
      return winner;
    });
    await job.signal("offer", "signal");
    await worker.drain();
    await job.signal("go");
    await worker.drain();
    assert.equal(await job.result(0), "signal");
  });

  test("Promise.allSettled sees recorded failures, and neither retries nor waits", async (t) => {
    let tries = 0;
    const { worker, job } = await submitted(t, async ({ steps, log }) => {
      const settled = await Promise.allSettled([log("flaky", () => assert.ok(tries++)), log("declined", thrower(new Permanent("no"))), steps.signal("go")]);
      return log("summary", () => settled.map(({ status, reason }) => reason?.code ?? status));
    });
    await worker.drain();
    await job.signal("go");
    await worker.drain();
    assert.deepEqual(await job.result(0), ["fulfilled", "no", "fulfilled"]);
  });

  // A promise that is not awaited at once is no sign of I/O, so the handler is unwound too early, and runs again.
  for (const [which, io] of Object.entries({ "with a sign of it": () => sleep(300), "without one": () => Promise.all([sleep(300)]) })) {
    test(`a loser that stays pending does not suspend a handler that is in ordinary I/O: ${which}`, async (t) => {
      const { worker, job, effects } = await submitted(t, async ({ steps, log, payload, job }) => {
        payload.items.push(2);
        job.followUp({ kind: "next", id: "next" });
        const winner = await Promise.race([steps.signal("done"), steps.sleep("deadline", HOUR)]);
        await io();
        await log("after");
        await io();
        return [winner, payload.items];
      });
      await job.signal("done", 7);
      await worker.drain();
      assert.deepEqual([await job.result(0), effects], [[7, [1, 2]], ["after"]]);
    });

    test(`a branch in ordinary I/O gets to its step before the job waits: ${which}`, async (t) => {
      const { worker, job, effects } = await submitted(t, ({ steps, log }) => Promise.all([steps.signal("answer"), io().then(() => log("ask"))]));
      await worker.drain();
      assert.deepEqual([effects, await waitNames(job), job.state], [["ask"], ["answer"], "waiting"]);
    });

    test(`a wait behind ordinary I/O keeps its date when another one wakes the job: ${which}`, async (t) => {
      const { worker, job } = await submitted(t, ({ steps }) => Promise.all([steps.signal("a"), steps.signal("b"), io().then(() => steps.sleep("c", HOUR))]));
      const date = async () => (await job.refresh()).waits.find(({ name }) => name === "c").until;
      await worker.drain();
      const before = await date();
      await job.signal("a");
      await worker.drain();
      assert.deepEqual([await date(), await waitNames(job)], [before, ["b", "c"]]);
    });
  }

  test("a handler at rest runs once for each wait, whatever its cleanup does", async (t) => {
    let runs = 0;
    const { worker, job } = await submitted(t, async ({ steps, log }) => {
      runs++;
      await (await fetch(`${process.env.HOLDFAST_ENDPOINT}/health`)).text();
      const early = steps.signal("go");
      await io();
      await (async () => {
        try {
          await early;
        } catch {
          await io();
        }
      })();
      await log("after").catch(() => {});
      return "swallowed";
    });
    await worker.drain();
    assert.deepEqual([runs, (await job.refresh()).state, await stepNames(job)], [1, "waiting", []]);
  });

  test("each branch of a chain that is in I/O without a sign gets to its step before the job waits", async (t) => {
    const { worker, job, effects } = await submitted(t, async ({ steps, log }) => {
      await Promise.race([steps.sleep("deadline", HOUR), log("first")]);
      for (const name of ["second", "third"]) await Promise.all([io()]).then(() => log(name));
    });
    await worker.drain();
    assert.deepEqual([(await job.refresh()).state, effects], ["succeeded", ["first", "second", "third"]]);
  });

  test("a running loser is recorded, and its branch goes no further", async (t) => {
    const returned = gate();
    const { worker, job, effects } = await submitted(t, ({ log }) => Promise.race([log("slow", () => returned).then(() => log("next")), log("fast")]).finally(returned.open));
    await worker.drain();
    assert.deepEqual([await job.result(0), effects, await stepNames(job)], ["fast", ["slow", "fast"], ["fast", "slow"]]);
  });

  test("a failure without an await fails the job", async (t) => {
    const { worker, job } = await submitted(t, ({ log }) => void log("forgotten", thrower(new Permanent("no"))));
    await worker.drain();
    await assert.rejects(job.result(0), { code: "no" });
  });

  test("unwinding ends no process", async () => {
    const program = `import { Permanent, runTwice } from "holdfast-queue";
      let tries = 0;
      await runTwice(async ({ steps }) => {
        const any = Promise.any([steps.sleep("a", 1), steps.sleep("b", 2)]);
        const wrapped = steps.sleep("c", 3).catch((cause) => Promise.reject(new Error("wrapped", { cause })));
        const declined = (async () => void (await steps.run("declined", () => Promise.reject(new Permanent("no")))))();
        await steps.run("flaky", () => tries++ || Promise.reject(new Error()));
        await steps.sleep("first", 4);
        await Promise.allSettled([any, wrapped, declined]);
      }, null, { workflow: true });
      process.stdout.write("survived");`;
    assert.equal((await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program])).stdout, "survived");
  });
});

describe("a recorded value", { concurrency: true }, () => {
  const rich = () => ({
    at: new Date(0),
    prices: new Map([[1n, new Set([new Date(1), undefined])]]),
    numbers: [NaN, -0, -Infinity, 2n ** 70n, 2 ** 60],
    bytes: [new Uint8Array([0, 255]), Buffer.from("abc").subarray(1)],
    missing: undefined,
    looksWrapped: { $holdfast: 1, value: 1, types: [] },
  });

  test("comes back with its types from a step, a child and the job", async (t) => {
    const { worker } = await setUp(t);
    const child = worker.task("child", rich);
    const job = await worker.workflow("parent", async (_, { steps }) => {
      const results = [await steps.run("rich", rich), await steps.run("void", () => {}), await steps.run("plain", () => rich().looksWrapped)];
      return [...results, ...(await steps.gather("g", [child.newJob()]))];
    }, { output: true }).submit();
    await worker.drain();
    assert.deepEqual(await job.result(0), [rich(), undefined, rich().looksWrapped, rich()]);
  });

  test("is plain JSON if that keeps it, and is refused by place and type if nothing does", () => {
    const plain = JSON.parse('{"a": [1, null, "x"], "__proto__": {"b": true}}');
    assert.deepEqual([encode(plain), decode(encode(plain))], [plain, plain]);
    const circular = {};
    circular.self = circular;
    const refused = [
      [new (class Money { toJSON() {} })(), "an instance of Money"],
      [new (class Rows extends Array {})(), "an instance of Rows"],
      [new (class Cache extends Map {})(), "an instance of Cache"],
      [new Float32Array(1), "an instance of Float32Array"],
      [new Error(), "an instance of Error"],
      [new Date(NaN), "an invalid Date"],
      [/a/.exec("a"), "an array with the property"],
      [{ [Symbol()]: 1 }, "an object with a symbol"],
      [() => {}, "a function"],
      [circular, "a circular reference"],
    ];
    for (const [value, what] of refused) assert.throws(() => encode({ a: [value] }), { message: new RegExp(`^result\\.a\\[0\\](\\.self)? is ${what}`) });
  });

  test("of Temporal keeps its type and all its fields", async () => {
    const zoned = Temporal.ZonedDateTime.from("2030-10-27T02:30:00.123456789+01:00[Europe/Berlin]");
    const date = zoned.toPlainDate();
    const durations = [{ months: 1, milliseconds: 1500 }, { hours: -36 }, { seconds: 0 }].map((fields) => Temporal.Duration.from(fields));
    const plain = [zoned.toPlainDateTime(), date, date.withCalendar("hebrew"), zoned.toPlainTime(), date.toPlainYearMonth(), date.toPlainMonthDay()];
    const values = [zoned, zoned.toInstant(), ...plain, ...durations];
    // `deepEqual` does not see the contents of Temporal values.
    const contents = (value) => [value.constructor, String(value), value.milliseconds];

    await runTwice(async ({ steps }) => {
      const restored = await steps.run("times", () => values);
      assert.deepEqual(restored.map(contents), values.map(contents));
    }, null, { workflow: true });

    assert.throws(() => encode(new (class Duration {})()), /result is an instance of Duration/);
  });

  test("of Python's date or time is read as Temporal, unless that would drop a zone", () => {
    const read = (value, name) => decode({ $holdfast: 1, value, types: [[[], name]] });
    assert.ok(read("2030-05-17", "date").equals(new Temporal.PlainDate(2030, 5, 17)));
    assert.ok(read("14:00:00", "time").equals(new Temporal.PlainTime(14)));
    assert.throws(() => read("14:00:00+02:00", "time"), /with a zone/);
  });

  test("of another language is read if JavaScript has its type", () => {
    const wrapped = (value, name) => ({ $holdfast: 1, value: [value], types: [[[0], name], [[], "tuple"]] });
    assert.deepEqual(decode(wrapped("2030-05-17T14:00:00+02:00[Europe/Berlin]", "datetime")), [new Date("2030-05-17T12:00:00Z")]);
    assert.deepEqual(decode(wrapped({ a: 1 }, "frozendict")), [{ a: 1 }]);
    assert.deepEqual(decode({ $holdfast: 1, value: [[1, "a"]], types: [[[], "map"], [[], "frozendict"]] }), new Map([[1, "a"]]));
    assert.throws(() => decode(wrapped("20", "decimal")), /result\[0\] has the type decimal/);
    assert.throws(() => decode(wrapped("2030-05-17T14:00:00", "datetime")), /without a zone/);
    assert.throws(() => decode({ $holdfast: 1, value: {}, types: [[["__proto__", "toString"], "undefined"]] }), /no value/);
  });
});

describe("a recorded error", () => {
  const rebuilt = (error) => fromDocument(throughJson(toDocument(error)));

  test("has its classes, fields, getters, methods and cause", () => {
    class NoTruck extends ShippingError {}
    const thrown = new NoTruck({ carrier: "ups", parcels: new Set([1]) }, { cause: Object.assign(new TypeError("refused"), { code: "ECONNREFUSED" }) });
    const error = rebuilt(Object.assign(thrown, { response: { status: 503, socket: process.stdout }, retry() {} }));
    assert.deepEqual([ShippingError, NoTruck, Error, TypeError, Permanent].map((known) => error instanceof known), [true, true, true, false, false]);
    assert.deepEqual([error.message, error.carrier, error.count(), error.response], ["ups has no truck", "ups", 1, { status: 503 }]);
    assert.throws(() => error.retry, { code: "invalid_output", message: /error\.retry/ });
    assert.deepEqual([error.cause instanceof TypeError, error.cause.code, error.stack], [true, "ECONNREFUSED", thrown.stack]);
    assert.deepEqual([rebuilt(new Error()) instanceof ShippingError, new Error() instanceof ShippingError, null instanceof ShippingError], [false, false, false]);
  });

  const declined = () => {
    const request = new (class Request {
      method = "POST";
      _header = "Authorization: secret";
      socket = process.stdout;
    })();
    const config = { url: "/pay", headers: new (class Headers { authorization = "secret"; })(), adapter() {} };
    const response = { page: "x".repeat(40_000), status: 402, data: { reason: "funds" }, config, request };
    return Object.assign(new ShippingError({ carrier: "ups" }), { config, request, response, fetched: new Response("", { status: 402 }), retry() {} });
  };

  test("keeps the public data of objects that cannot be recorded, and refuses to read the rest", () => {
    const document = JSON.stringify(toDocument(declined()));
    assert.ok(document.length < 8192 && !document.includes("secret"), document);
    // The second copy is that of a step which throws the first.
    for (const error of [rebuilt(declined()), rebuilt(rebuilt(declined()))]) {
      const { response, fetched, request } = error;
      assert.deepEqual([response.status, response.data, fetched.status, fetched.ok, request.method, response.other], [402, { reason: "funds" }, 402, false, "POST", undefined]);
      for (const read of [() => error.count, () => response.page, () => response.request, () => fetched.json, () => fetched.headers, () => error.config.headers]) {
        assert.throws(read, { code: "invalid_output" });
      }
      assert.ok(error instanceof ShippingError && error.count === ShippingError.prototype.count);
      assert.throws(() => error.retry, /error\.retry/);
    }
    assert.throws(() => rebuilt({ response: new Response() }).response.text, /error\.response\.text/);
    assert.throws(() => rebuilt(Object.assign(new Error(), { errors: [() => {}] })).errors.length, /error\.errors/);
    assert.deepEqual(rebuilt(new AggregateError([..."abcde"].map((text) => new Error(text)))).errors.map(({ message }) => message), [..."abcde"]);
  });

  test("can be logged without reading what was omitted", () => {
    const chain = [1, 2, 3, 4, 5].reduce((cause) => Object.assign(declined(), { cause, errors: [() => {}], toJSON() {} }), declined());
    const error = fromDocument(throughJson(toDocument(chain)), assert.ifError);
    const walk = (value) => typeof value === "object" && value !== null && [Object.values({ ...value }).map(walk), walk(value.cause)];
    walk(error);
    assert.match(describeError(fromDocument(throughJson(toDocument(Object.assign(new Error("bad"), { errors: [() => {}] }))), assert.ifError)).stack, /bad/);
    const texts = [format(error), format("%o", error), inspect(error, { depth: null }), JSON.stringify(error), JSON.stringify(error, [...Object.getOwnPropertyNames(error), "status"])];
    for (const text of texts) assert.match(text, /402/);
  });

  test("stops the run if the handler reads what was omitted, whatever it catches", async (t) => {
    const statuses = [];
    const { worker, job, effects } = await submitted(t, async ({ log }) => {
      const error = await log("pay", thrower(declined())).catch((error) => error);
      statuses.push(error.fetched?.status, inspect(error).includes("402"));
      await log("note");
      await Promise.resolve().then(() => error.fetched.json()).catch(() => log("other")).catch(() => {});
      return "done";
    }, { maxAttempts: 1 });
    await worker.drain();
    await assert.rejects(job.result(0), { code: "invalid_output" });
    assert.match(job.error.message, /^step pay: .*error\.fetched\.json/);
    assert.deepEqual([statuses, effects], [[402, true], ["pay", "note"]]);
  });

  test("may be built in, or no error at all", () => {
    const timeout = rebuilt(new DOMException("too slow", "TimeoutError"));
    assert.deepEqual([timeout instanceof DOMException, timeout.name, timeout.message, timeout.code], [true, "TimeoutError", "too slow", 23]);
    for (const value of ["text", 7, null, undefined, { status: 404 }]) assert.deepEqual(rebuilt(value), value);
    const foreign = fromDocument({ code: "declined", message: "no funds", permanent: true, classes: ["shop:Declined"], args: ["no funds"] });
    assert.deepEqual([foreign instanceof Permanent, foreign.code, foreign.message], [true, "declined", "no funds"]);
  });
});

describe("a delivery", { concurrency: true }, () => {
  for (const [names, prefix] of [[["ship"], "step ship"], [["ship", "mail"], "steps ship, mail"]]) {
    test(`that times out names the running ${prefix}`, async (t) => {
      const { worker, job } = await submitted(t, ({ log }) => Promise.all(names.map((name) => log(name, never))), { timeoutSeconds: 2.8, maxAttempts: 1 });
      await worker.drain();
      await assert.rejects(job.result(LIMIT), { code: "max_attempts" });
      assert.equal(job.error.message, `${prefix}: the attempt took more than 2.8 s`);
    });
  }

  test("reads the records that each library of 0.2.0 wrote for failed children", () => {
    const failure = ["quarantined", "odd"];
    const records = [{ failed: ".0.", errors: [failure] }, { places: ".0.", codes: ["odd"] }, { failed: [{ state: "quarantined", code: "odd", places: [1] }] }];
    for (const record of records) assert.deepEqual([...readRecord(record).failures], [[1, failure]]);
    assert.deepEqual([[...readRecord({ failed_bits: "a" }).failures.keys()], readRecord({ failed: [] }), readRecord(null)], [[1, 3], undefined, undefined]);
    assert.equal(digestOf({ kind: "k", payload: { b: 1e21, 10: "é", 9: [] } }), "967af3b1");
  });

  test("keeps a result for which there is no room, and waits without its slot", async (t) => {
    const full = [429, JSON.stringify({ error: { code: "quota_exceeded", message: "full", hint: "none", no_room: true } })];
    const waits = [];
    const proxy = await behindProxy(({ method, path, fields }, forward) => {
      if (path.endsWith("/wait") && !fields.stay) waits.push(...fields.any);
      return method === "POST" && path.endsWith("/parts") && waits.length === 0 ? full : forward();
    });
    const { start, job, effects } = await submitted(t, ({ log }) => log("large"), {}, { client: proxy.client });
    start();
    assert.deepEqual([await job.result(LIMIT), effects, waits], ["large", ["large"], [{ name: "large", for: "room", bytes: 7 }]]);
  });

  test("runs the handler again if a signal arrives while it unwinds", async (t) => {
    const seen = [];
    const { worker, job } = await submitted(t, ({ steps }) => steps.signal("go"), {}, {
      middleware: [(_, next) => next().catch((error) => job.signal("go", 1).then(() => Promise.reject(seen[seen.push(error) - 1])))],
    });
    await worker.drain();
    assert.deepEqual([await job.result(0), seen.map((error) => error instanceof Suspended), job.timeline.filter(({ event }) => event === "delivered").length], [1, [true], 1]);
  });

  test("replays the handler for middleware that retries it", async (t) => {
    let runs = 0;
    const middleware = [(_, next) => next().catch(next)];
    const { worker, job, effects } = await submitted(t, ({ log }) => log("once").then(() => (assert.ok(runs++), "done")), { maxAttempts: 1 }, { middleware });
    await worker.drain();
    assert.deepEqual([await job.result(0), effects], ["done", ["once"]]);
  });

  test("lets a sleep beat a slow step", async (t) => {
    const [returned, timedOut] = [gate(), "timed out"];
    const { worker, job } = await submitted(t, ({ steps, log }) => Promise.race([log("slow", () => returned), steps.sleep("limit", 1).then(() => timedOut)]).finally(returned.open));
    await worker.drain();
    assert.equal(await job.result(0), timedOut);
  });

  test("of a handler that hangs in I/O after a wait ends before its timeout", async (t) => {
    const { start, job, lines } = await submitted(t, ({ steps }) => steps.signal("go").catch(async () => void (await never())), { timeoutSeconds: 2 });
    start();
    await until(async () => (await job.refresh()).waiting_for);
    assert.deepEqual([job.waiting_for?.name, lines.some((line) => line.includes("still busy after it was unwound"))], ["go", true]);
  });
});

describe("runTwice with a workflow", { concurrency: true }, () => {
  const worker = new Worker(client, "q");

  test("retries a step up to its last attempt, and ends the first of several waits", async () => {
    const [effects, results] = [[], []];
    const price = worker.task("price", () => 20n);
    const order = worker.workflow("order", async (_, { steps }) => {
      const first = await Promise.race([steps.sleep("day", 86_400).then(() => "day"), steps.signal("hour", { of: "stop", seconds: HOUR, default: "hour" })]);
      const approval = await steps.signal("day-2", { of: "approved" });
      const ship = () => (effects.push("ship"), Promise.reject(new ShippingError({ carrier: "ups" })));
      const carrier = await steps.run("ship", ship).catch((error) => error instanceof ShippingError && error.carrier);
      results.push([first, approval, carrier, await steps.gather("g", [price.newJob()])]);
    }, { maxAttempts: 3 });
    await runTwice(order, undefined, { signals: { approved: true } });
    assert.deepEqual([results, effects.length], [Array(2).fill(["hour", true, "ups", [20n]]), 4]);
  });

  test("finds a path that depends on what a step has changed", async () => {
    let state = "new";
    const handler = async ({ steps }) => {
      if (state === "shipping") return;
      await steps.run("pay", () => void (state = "paid"));
      state = "shipping";
      await steps.sleep("rest", HOUR);
    };
    await assert.rejects(runTwice(handler, null, { workflow: true }), { code: "diverged", message: /wait rest/ });
  });
});
