// Step options, messages, undos and recorded client calls in JavaScript, beyond the scenarios in tests/contract that all workers share.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError, JobHandle, Permanent, RetryAfter, Stopped, Suspended, Worker, runTwice } from "holdfast-queue";
import { delaySeconds } from "../src/values/backoff.js";
import { LIMIT, behindProxy, client, gate, inState, never, newQueue, setUp, until } from "./harness.mjs";

const HOUR = 3600;
const HOURLY = { firstSeconds: HOUR, maxSeconds: HOUR, jitter: 0 };
const thrower = (error) => () => Promise.reject(error);
const stepNames = async ({ queue, id }) => (await client.parts(queue, id, { type: "step" })).map(({ name }) => name);

/** Submits one job of a new workflow. */
async function submitted(t, handler, options, workerOptions) {
  const parts = await setUp(t, workerOptions);
  const workflow = parts.worker.workflow("flow", (_, job) => handler(job), { output: true, backoff: { firstSeconds: 0 }, ...options });
  return { ...parts, workflow, job: await workflow.submit() };
}

/** Returns a queue without a worker, and a function that lists the payloads of its jobs. */
async function otherQueue() {
  const queue = await newQueue();
  const payloads = async () => {
    const { jobs } = await client.call("GET", `/jobs/${queue}`);
    return (await Promise.all(jobs.map(({ id }) => client.job(queue, id, { payload: true })))).map(({ payload }) => payload).sort();
  };
  return { queue, payloads };
}

describe("a step", { concurrency: true }, () => {
  test("sees its own attempt and checkpoint, and the handler sees the job's", async (t) => {
    const seen = [];
    const { worker, job } = await submitted(t, async (job) => {
      await job.checkpoint("job");
      await job.steps.run("copy", async () => {
        seen.push([job.attempt, job.lastCheckpoint]);
        await job.checkpoint(`page-${job.attempt}`);
        assert.equal(job.attempt, 3);
      });
      return job.attempt;
    });
    await worker.drain();

    assert.equal(await job.result(0), 1);
    assert.deepEqual(seen, [[1, null], [2, "page-1"], [3, "page-2"]]);
  });

  test("that times out has its own signal aborted, and is retried", async (t) => {
    const reasons = [];
    const { worker, job } = await submitted(t, async (job) => {
      const hang = () => sleep(HOUR * 1000, undefined, { signal: job.signal }).catch(() => (reasons.push(job.signal.reason), never()));
      const error = await job.steps.run("ship", hang, { timeoutSeconds: 0.05, maxAttempts: 2 }).catch((error) => error);
      return [error.code, job.signal.aborted];
    });
    await worker.drain();

    assert.deepEqual(await job.result(0), ["timeout", false]);
    assert.deepEqual(reasons.map((reason) => reason instanceof Stopped && reason.message), ["timeout", "timeout"]);
  });

  test("waits for as long as its RetryAfter asks", async (t) => {
    const { worker, job } = await submitted(t, ({ steps }) => steps.run("call", thrower(new RetryAfter(HOUR))));
    await worker.drain();

    const { waiting_for } = await job.refresh();
    assert.equal(waiting_for.for, "retry");
    assert.ok(Date.parse(waiting_for.until) > Date.now() + (HOUR - LIMIT) * 1000);
  });

  test("that is aborted in its backoff gets no further attempt", async (t) => {
    let attempts = 0;
    const { worker, job } = await submitted(t, async ({ steps }) => {
      const loser = new AbortController();
      const book = steps.run("book", () => assert.fail(String(++attempts)), { backoff: HOURLY, signal: loser.signal });
      await Promise.race([book, steps.signal("give-up")]).finally(() => loser.abort("lost"));
      return [await book.catch((reason) => reason), await steps.signal("end")];
    });
    for (const name of ["give-up", "end"]) {
      await worker.drain();
      await job.signal(name, name);
    }
    await worker.drain();

    assert.deepEqual(await job.result(0), ["lost", "end"]);
    assert.equal(attempts, 1);
  });

  test("that nothing awaits is retried with its job after the handler has ended", async (t) => {
    let attempts = 0;
    const { worker, job } = await submitted(t, ({ steps }) => void steps.run("forgotten", () => assert.ok(++attempts > 1)));
    await worker.drain();

    await job.result(0);
    assert.equal(attempts, 2);
  });

  test("that keeps failing opens the circuit breaker", async (t) => {
    const { worker, workflow, logged, start } = await submitted(t, ({ steps }) => steps.run("down", thrower(new Error()), { backoff: HOURLY }));
    await workflow.submitMany(Array(11).fill(null));
    start();

    await logged("circuit breaker opened");
    worker.stop();
  });

  test("has a backoff that grows up to its ceiling", () => {
    const delays = (backoff) => [1, 2, 3, 1000].map((failures) => delaySeconds({ jitter: 0, ...backoff }, failures));
    assert.deepEqual(delays({}), [5, 10, 20, 900]);
    assert.deepEqual(delays({ first_seconds: 0, factor: 100 }), [0, 0, 0, 0]);
    assert.deepEqual(delays({ first_seconds: HOUR }), Array(4).fill(HOUR));
  });

  test("rejects invalid options before its code runs", async () => {
    for (const [options, message] of [[{ maxAttempts: 0 }, /maxAttempts must be/], [{ timeout: 1 }, /no option timeout/], [{ signal: true }, /AbortSignal/]]) {
      await assert.rejects(runTwice(({ steps }) => steps.run("a", assert.fail, options), null, { workflow: true }), { message });
    }
  });
});

describe("a client call in the handler", { concurrency: true }, () => {
  test("is made once, in each of its forms", async (t) => {
    const { queue } = await otherQueue();
    const { worker, job } = await submitted(t, async ({ steps }) => {
      const handle = await client.submit(queue, { kind: "mail", payload: 1 });
      await client.submit(queue, null, "mail", 2);
      const batch = await client.submitMany(queue, [{ kind: "mail", payload: 3 }, { kind: "mail", payload: 4, id: "chosen" }]);
      await new Promise((resolve) => setTimeout(() => resolve(handle.send("notes", "hello"))));
      await handle.signal("go");
      const { state } = await batch[0].cancel();

      await steps.signal("end");
      return { handle, chosen: batch[1].id, state };
    });
    await worker.drain();
    await job.signal("end");
    await worker.drain();

    const { handle, ...rest } = await job.result(0);
    assert.ok(handle instanceof JobHandle);
    assert.equal((await handle.refresh()).unread, 1);
    assert.deepEqual(rest, { chosen: "chosen", state: "cancelled" });
    assert.deepEqual(await stepNames(job), ["cancel:0", "send:notes:0", "signal:go:0", "submit:mail:0", "submit:mail:1", "submit:mail:2"]);
    assert.equal((await client.call("GET", `/jobs/${queue}`)).jobs.length, 4);
  });

  test("is not repeated by a crash before its record, and keeps the payload that it was given", async () => {
    const { queue, payloads } = await otherQueue();
    await runTwice(() => {
      const payload = { to: "ada" };
      const submission = client.submit(queue, { kind: "mail", payload });
      payload.to = "changed";
      return submission;
    }, null, { workflow: true });

    assert.deepEqual(await payloads(), [{ to: "ada" }]);
  });

  test("that the server rejects gives the same error in every run", async () => {
    const errors = [];
    const note = (error) => {
      // The simulated crash unwinds the first run.
      if (error instanceof Stopped) throw error;
      errors.push([error instanceof HoldfastError, error.code]);
    };
    await runTwice(() => client.submit("missing", { kind: "mail" }).catch(note), null, { workflow: true });

    assert.deepEqual(errors, Array(2).fill([true, "not_found"]));
  });

  test("is not made while a wait unwinds the handler", async (t) => {
    const { queue, payloads } = await otherQueue();
    const { worker } = await submitted(t, ({ steps }) => steps.signal("go").catch(() => client.submit(queue, { kind: "apology" })));
    await worker.drain();

    assert.deepEqual(await payloads(), []);
  });

  test("of another job is not recorded in a workflow that runs beside it", async (t) => {
    const { queue } = await otherQueue();
    const sent = gate();
    const { worker, job } = await submitted(t, async ({ steps }) => {
      await task.submit();
      await steps.run("wait", () => sent);
    }, {}, { concurrency: 2 });
    const task = worker.task("task", () => client.submit(queue, { kind: "mail" }).then(({ state }) => sent.open(state)));
    await worker.drain();

    assert.equal(await sent, "queued");
    assert.deepEqual(await stepNames(job), ["submit:task:0", "wait"]);
  });
});

describe("a receive", { concurrency: true }, () => {
  const chat = async ({ steps }) => {
    const texts = [];
    while (texts.at(-1) !== "end") texts.push(await steps.receive(`text-${texts.length}`, { of: "chat" }));
    return texts;
  };

  test("reads only the new parts in a later delivery", async (t) => {
    const proxy = await behindProxy();
    const { worker, job } = await submitted(t, chat, {}, { client: proxy.client });
    for (const text of ["a", "b", "c", "end"]) {
      proxy.calls.length = 0;
      await job.send("chat", text);
      await worker.drain();
    }

    assert.deepEqual(await job.result(0), ["a", "b", "c", "end"]);
    const reads = proxy.calls.filter(({ method, path }) => method === "GET" && path.includes("/parts"));
    assert.ok(reads.every(({ path }) => /since=[1-9]/.test(path)), JSON.stringify(reads));
  });

  test("does not use the kept parts of a job that has started over", async (t) => {
    let round = 1;
    const { worker, job } = await submitted(t, async ({ steps }) => {
      const value = await steps.run("value", () => round);
      return [value, await steps.receive("go")];
    });
    await worker.drain();

    const other = await setUp(t, { queues: job.queue });
    other.worker.workflow("flow", async (_, { steps }) => {
      await steps.run("value", () => round);
      if (round === 1) throw new Permanent("start_over");
      await steps.receive("go");
    });
    await client.run(job.queue, job.id);
    await other.worker.drain();
    round = 2;
    await client.replay(job.queue, job.id, { fresh: true });
    await other.worker.drain();

    await job.send("go", "now");
    await worker.drain();
    assert.deepEqual(await job.result(0), [2, "now"]);
  });

  test("that the handler has aborted takes no message, and is not pending beside a later wait", async (t) => {
    const { worker, job } = await submitted(t, async ({ steps }) => {
      const loser = new AbortController();
      await Promise.race([steps.receive("first", { of: "chat", signal: loser.signal }), steps.run("quick", () => {})]).finally(() => loser.abort());
      return steps.receive("second", { of: "chat" });
    });
    await worker.drain();
    await job.send("chat", "hello");
    await worker.drain();

    assert.equal(await job.result(0), "hello");
  });
});

describe("a cancel", { concurrency: true }, () => {
  /** Submits a workflow that first charges with an undo, and cancels it where it comes to rest. Returns the job's state and its effects. */
  async function cancelAfterCharge(t, rest) {
    const effects = [];
    const { worker, job } = await submitted(t, async (job) => {
      await job.steps.run("charge", () => {}, { undo: () => effects.push("refund") });
      return rest(job, effects);
    });
    await worker.drain();
    await job.cancel();
    await worker.drain();
    return [(await job.refresh()).state, effects];
  }

  test("ends the job although Promise.any wraps the error that unwinds the handler", async (t) => {
    const result = await cancelAfterCharge(t, ({ steps }) => Promise.any([steps.signal("a"), steps.sleep("b", HOUR)]));
    assert.deepEqual(result, ["cancelled", ["refund"]]);
  });

  test("ends a loop that catches every error", async (t) => {
    const result = await cancelAfterCharge(t, async ({ steps }) => {
      for (let turn = 0; ; turn++) await steps.signal(`answer-${turn}`).catch(() => {});
    });
    assert.deepEqual(result, ["cancelled", ["refund"]]);
  });

  test("runs the undos before the handler's resources are disposed of", async (t) => {
    const result = await cancelAfterCharge(t, async ({ steps }, effects) => {
      using connection = { name: "shop", [Symbol.dispose]: () => effects.push("close") };
      await steps.signal(connection.name);
    });
    assert.deepEqual(result, ["cancelled", ["close", "refund", "close"]]);
  });

  test("reaches the undos of a job that has broken a rule", async (t) => {
    const duplicate = ({ steps }) => steps.run("charge", assert.fail);
    const concurrent = ({ steps }) => Promise.race([steps.receive("a"), steps.sleep("b", HOUR)]);
    for (const rest of [duplicate, concurrent]) assert.deepEqual(await cancelAfterCharge(t, rest), ["cancelled", ["refund"]]);
  });

  test("undoes a step whose result cannot be recorded", async (t) => {
    const result = await cancelAfterCharge(t, ({ steps }, effects) => steps.run("book", () => new Response(), { undo: (_, result) => effects.push(result) }));
    assert.deepEqual(result, ["cancelled", [undefined, "refund"]]);
  });

  test("reaches the undos if it comes while a stopped run waits for its last step", async (t) => {
    const [stopped, effects] = [gate(), []];
    const { worker, job } = await submitted(t, async ({ steps }) => {
      const charge = steps.run("charge", () => stopped.then(() => job.cancel()), { undo: () => effects.push("refund") });
      await steps.run("check", () => {});
      await Promise.all([charge, steps.run("check", assert.fail)]).finally(stopped.open);
    });
    await worker.drain();

    assert.deepEqual([(await job.refresh()).state, effects], ["cancelled", ["refund"]]);
  });

  test("does not abort a running step, and lets no effect begin", async (t) => {
    const seen = [];
    const { worker, job } = await submitted(t, async (running) => {
      await running.steps.run("pack", async () => {
        await job.cancel();
        await running.checkpoint("packed");
        seen.push(running.signal.aborted);
      });
      await running.effect("label", { probe: assert.fail, run: () => seen.push("label") });
    });
    await worker.drain();

    assert.deepEqual([(await job.refresh()).state, seen], ["cancelled", [false]]);
  });
});

describe("a step with an undo", { concurrency: true }, () => {
  test("goes on to its outcome although its signal is aborted", async (t) => {
    const seen = [];
    const { worker, job } = await submitted(t, async (job) => {
      const loser = new AbortController();
      const book = () => {
        loser.abort("lost");
        seen.push(job.signal.aborted);
        assert.equal(job.attempt, 2);
        return new Date(0);
      };
      const reason = await job.steps.run("book", book, { signal: loser.signal, undo: (_, result) => seen.push(result) }).catch((reason) => reason);
      await job.steps.rollback();
      return reason;
    });
    await worker.drain();

    assert.deepEqual([await job.result(0), seen], ["lost", [false, false, new Date(0)]]);
  });

  for (const abort of [false, true]) {
    test(`gets its retry behind I/O in a branch that has lost a race${abort ? " and is aborted" : ""}`, async (t) => {
      let attempts = 0;
      const { worker, job } = await submitted(t, async ({ steps }) => {
        const loser = new AbortController();
        const book = async () => {
          await (abort ? sleep(30, undefined, { signal: loser.signal }) : Promise.all([sleep(30)]));
          await steps.run("book", () => assert.ok(attempts++), { backoff: HOURLY, undo() {} });
        };
        await Promise.race([book(), steps.signal("give-up")]).finally(() => loser.abort());
      });
      await worker.drain();
      await job.signal("give-up");
      await worker.drain();
      await client.run(job.queue, job.id);
      await worker.drain();

      assert.deepEqual([(await job.refresh()).state, attempts], ["succeeded", 2]);
    });
  }

  const timeouts = { step: [{ timeoutSeconds: 1 }, {}], job: [{}, { timeoutSeconds: 1 }] };
  for (const [owner, [ofStep, ofJob]] of Object.entries(timeouts)) {
    test(`is undone only after an attempt that has outlasted the ${owner}'s timeout has ended`, async (t) => {
      const [booked, effects] = [gate(), []];
      const proxy = await behindProxy((call, forward) => {
        if (call.fields.steps?.includes("undo:book")) sleep(100).then(booked.open);
        return forward();
      });

      const { job, start } = await submitted(t, async ({ steps, attempt }) => {
        const book = () => (attempt === 1 ? booked.then(() => effects.push("book")) : undefined);
        await steps.run("book", book, { ...ofStep, maxAttempts: 1, undo: () => effects.push("undo") }).catch(() => {});
        await steps.rollback();
      }, ofJob, { client: proxy.client });
      start();
      await job.result(LIMIT);

      assert.deepEqual(effects, ["book", "undo"]);
    });
  }

  test("shares the request for its mark with the steps that begin beside it", async (t) => {
    const proxy = await behindProxy();
    const { worker } = await submitted(t, ({ steps }) => Promise.all(["a", "b"].map((name) => steps.run(name, () => {}, { undo() {} }))), {}, { client: proxy.client });
    await worker.drain();

    assert.deepEqual(proxy.calls.filter(({ fields }) => fields.mark).map(({ fields }) => fields.mark), [["a", "b"]]);
  });
});

test("a branch that catches rolled_back for ever stops the job", async (t) => {
  const { worker, job } = await submitted(t, async ({ steps }) => {
    const insist = async () => {
      for (let turn = 0; ; turn++) await steps.signal(`answer-${turn}`).catch(() => {});
    };
    await Promise.all([insist(), steps.rollback()]);
  });
  await worker.drain();

  await assert.rejects(job.result(0), { code: "stuck_handler" });
});

test("a workflow with an unknown option fails when it is registered", () => {
  for (const name of ["cleanup", "strict"]) {
    assert.throws(() => new Worker(client, "q").workflow("flow", () => {}, { [name]: false }), { name: "TypeError", message: new RegExp(`flow has no option ${name}`) });
  }
});

test("continueWith leaves the handler, and a follow-up after it is not added", async (t) => {
  const { queue, payloads } = await otherQueue();
  const caught = [];
  const { worker, job } = await submitted(t, (job) => {
    if (job.payload) return job.payload;
    try {
      return job.continueWith("second");
    } catch (error) {
      caught.push(error instanceof Suspended);
      return job.followUp({ kind: "mail", queue });
    }
  });
  await worker.drain();

  assert.deepEqual([await job.result(0), caught, await payloads()], ["second", [true], []]);
});

describe("a race outside steps", { concurrency: true }, () => {
  const quote = (steps, name, millis) => steps.run(name, () => name).then(async () => void (await sleep(millis)));

  test("does not stop a workflow if all branches are awaited", async (t) => {
    const { worker, job } = await submitted(t, async ({ steps }) => {
      await Promise.all([quote(steps, "a", 10), quote(steps, "b", 100).then(() => steps.run("more", () => {}))]);
      await Promise.race([steps.run("c", () => {}), steps.sleep("d", HOUR)]);
      return steps.run("book", () => "booked");
    });
    await worker.drain();

    assert.equal(await job.result(0), "booked");
  });

  test("does not stop a workflow if no step takes part in it", async (t) => {
    const { worker, job } = await submitted(t, ({ steps }) => Promise.race([sleep(10), sleep(100)]).then(() => steps.run("book", () => "booked")));
    await worker.drain();

    assert.equal(await job.result(0), "booked");
  });

  test("stops a workflow if I/O decides it", async (t) => {
    const { worker, job } = await submitted(t, ({ steps }) => Promise.any([quote(steps, "a", 100), quote(steps, "b", 1000)]).then(() => steps.run("book", assert.fail)));
    await worker.drain();

    await assert.rejects(job.result(0), { code: "diverged" });
    assert.match(job.error.message, /^step book: .* after a, b/);
  });
});

test("the handler's own limiter frees the worker, although another job is running", async (t) => {
  const release = gate();
  const { worker, workflow, start } = await submitted(t, ({ steps }) => {
    const first = steps.sleep("first", HOUR);
    return Promise.all([first, first.catch(() => {}).then(() => steps.sleep("second", HOUR))]);
  }, {}, { concurrency: 3 });
  const busy = await worker.task("busy", () => release).submit();
  start();
  await inState(busy, "running");

  const job = await workflow.submit();
  await until(async () => (await job.refresh()).state === "waiting");
  release.open();
});

test("an output with an undefined member keeps it for a library, and is plain JSON for other readers", async (t) => {
  const { worker, job } = await submitted(t, async () => ({ id: 7, note: undefined }));
  await worker.drain();

  assert.deepEqual(await job.result(0), { id: 7, note: undefined });
  assert.deepEqual((await client.call("GET", `/jobs/${job.queue}/${job.id}?output=true&plain=true`)).output, { id: 7 });
});

describe("runTwice", { concurrency: true }, () => {
  test("delivers messages in order, and then lets a receive time out", async () => {
    const results = [];
    await runTwice(async ({ steps }) => {
      const next = (name) => steps.receive(name, { of: "review", default: "none" });
      results.push([await next("a"), await next("b"), await next("c")]);
    }, null, { workflow: true, messages: { review: ["revise", "approve"] } });

    assert.deepEqual(results, Array(2).fill(["revise", "approve", "none"]));
  });

  test("lets a sleep beat a step that keeps failing", async () => {
    const results = [];
    let attempts = 0;
    await runTwice(async ({ steps }) => {
      const book = steps.run("book", () => assert.fail(String(++attempts)), { backoff: { firstSeconds: 25, factor: 1, jitter: 0 } });
      results.push(await Promise.race([book, steps.sleep("deadline", 60).then(() => "gave up")]));
    }, null, { workflow: true });

    assert.deepEqual(results, ["gave up", "gave up"]);
    assert.equal(attempts, 3);
  });

  test("gives a select the messages, then each signal once, and then lets it time out", async () => {
    const results = [];
    await runTwice(async ({ steps }) => {
      const next = (name) => steps.select(name, { channels: ["cart"], signals: ["checkout"] });
      results.push([await next("a"), await next("b"), await next("c")]);
    }, null, { workflow: true, messages: { cart: ["tea"] }, signals: { checkout: "card" } });

    assert.deepEqual(results, Array(2).fill([{ name: "cart", value: "tea" }, { name: "checkout", value: "card" }, null]));
  });

  const ship = ({ steps }) => steps.gather("ship", [{ kind: "parcel" }]);
  const triggers = {
    "a cancel": [ship, { cancelAt: "ship" }],
    "a rollback": [(job) => ship(job).catch(() => job.steps.rollback()), { children: { parcel: thrower(new Permanent("lost")) } }],
    "a rollback that overtakes a gather": [(job) => Promise.allSettled([ship(job), job.steps.run("check", () => {}).then(job.steps.rollback)]), {}],
  };
  for (const [trigger, [rest, standIns]] of Object.entries(triggers)) {
    test(`crashes after the code of each undo of ${trigger}`, async () => {
      const undone = [];
      await runTwice(async (job) => {
        for (const name of ["reserve", "charge"]) await job.steps.run(name, () => name, { undo: (_, result) => undone.push(result) });
        await rest(job);
      }, null, { workflow: true, ...standIns });

      assert.deepEqual(undone, ["charge", "charge", "reserve", "reserve"]);
    });
  }
});
