// Ways to block the event loop that the scenarios in tests/contract lack. Each worker is a process of its own.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { describe, test } from "node:test";
import { LIMIT, client, events, newQueue, until } from "./harness.mjs";

/** Submits jobs, and starts a worker with the handlers that `code` adds. */
async function startWorker(t, jobs, code, leaseSeconds = 4) {
  const queue = await newQueue();
  const handles = await client.submitMany(queue, jobs.map((job) => ({ maxAttempts: 1, ...job })));
  const program = `import { readFileSync, writeSync } from "node:fs";
    import { setTimeout as sleep } from "node:timers/promises";
    import { Client, Worker } from "holdfast-queue";
    const block = (millis) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, millis);
    const worker = new Worker(new Client(), "${queue}", { concurrency: 8, leaseSeconds: ${leaseSeconds}, health: "127.0.0.1:0" });
    worker.on("wait", () => sleep(600_000));
    ${code};
    await worker.run();`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", program]);
  t.after(() => child.kill("SIGKILL"));
  const worker = { child, handles, log: "", ended: once(child, "close") };
  child.stderr.on("data", (text) => (worker.log += text));
  return worker;
}

describe("a blocked event loop", { concurrency: true }, () => {
  const culprits = {
    after_an_await: ["() => sleep(100).then(() => block())", /timeout of job \S+\/culprit:/, [1, null]],
    in_a_callback: ["() => new Promise(() => setTimeout(block, 100))", /timeout of job \S+\/culprit:/, [1, null]],
    after_its_timeout: ["() => sleep(1500).then(() => block())", /blocked .* timeout/, [1, null]],
    in_a_system_call: ["() => readFileSync(0)", /timeout of job \S+\/culprit:/, [null, "SIGKILL"]],
  };
  for (const [name, [handler, line, end]] of Object.entries(culprits)) {
    test(`a handler that blocks ${name} ends the worker`, async (t) => {
      const worker = await startWorker(t, [{ kind: "wait" }, { id: "culprit", kind: "k" }], `worker.on("k", ${handler}, { timeoutSeconds: 1 })`);
      const [url] = await until(() => worker.log.match(/http:\S+/));
      await until(async () => (await fetch(`${url}/live`)).status === 503);
      assert.deepEqual(await worker.ended, end);
      assert.match(worker.log, line);
      const [other, culprit] = await Promise.all(worker.handles.map((job) => job.refresh()));
      assert.deepEqual([other.attempt, other.crashes, events(culprit, "failed")[0].code], [0, 0, "timeout"]);
    });
  }

  test("the time that others block is added to a handler's timeout", async (t) => {
    const code = 'worker.on("k", () => sleep(100).then(() => block(1000)), { timeoutSeconds: 5 })';
    const { handles } = await startWorker(t, Array(8).fill({ kind: "k" }), code, 30);
    for (const job of handles) assert.deepEqual([(await job.wait(LIMIT)).state, job.attempt], ["succeeded", 1]);
  });

  test("a started job goes back before another uses up its own timeout", async (t) => {
    const worker = await startWorker(t, [{ kind: "slow", timeoutSeconds: 8 }], 'worker.on("slow", () => (writeSync(2, "began"), sleep(600_000))).on("k", () => block())', 30);
    const [job] = worker.handles;
    await until(() => worker.log.includes("began"));
    await client.submit(job.queue, { kind: "k" });
    await until(async () => (await job.refresh()).state !== "running");
    assert.deepEqual([job.attempt, job.error], [0, null]);
  });

  test("the report of an instant job leaves while the next blocks", async (t) => {
    const code = 'worker.on("k", (job) => job.payload && block(), { decode: async (payload) => payload })';
    const { handles } = await startWorker(t, [{ kind: "k" }, { kind: "k", payload: true }], code, 30);
    await handles[0].result(LIMIT);
  });

  test("a worker on a thread leaves signals to the application", async (t) => {
    const job = await client.submit(await newQueue(), { kind: "k" });
    const work = `import("${import.meta.resolve("holdfast-queue")}").then(({ Client, Worker }) => new Worker(new Client(), "${job.queue}").on("k", () => {}).run())`;
    const child = spawn(process.execPath, ["-e", `new worker_threads.Worker(${JSON.stringify(work)}, { eval: true })`]);
    t.after(() => child.kill("SIGKILL"));
    await job.result(LIMIT);
    child.kill("SIGTERM");
    assert.deepEqual(await once(child, "close"), [null, "SIGTERM"]);
  });

  test("a handler that never yields sees the signal", async (t) => {
    const code = 'worker.on("k", async (job) => { writeSync(2, "began"); while (!job.stopping) block(20); })';
    const worker = await startWorker(t, [{ kind: "k" }], code, 30);
    await until(() => worker.log.includes("began"));
    worker.child.kill("SIGINT");
    assert.deepEqual([await worker.ended, (await worker.handles[0].refresh()).state], [[0, null], "succeeded"]);
  });
});

describe("the workers of a process", { concurrency: true }, () => {
  /** Runs a program that has `workers`, one for each of `count` new queues, and lists in `threads` those that it has started. */
  async function startProgram(t, count, options, code) {
    const queues = await Promise.all(Array.from({ length: count }, () => newQueue()));
    const program = `import assert from "node:assert/strict";
      import { writeSync } from "node:fs";
      import { setTimeout as sleep } from "node:timers/promises";
      import { Client, Worker } from "holdfast-queue";
      const block = (millis) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, millis);
      const [client, threads] = [new Client(), []];
      process.on("worker", (thread) => threads.push(thread));
      const workers = ${JSON.stringify(queues)}.map((queue) => new Worker(client, queue, ${JSON.stringify(options)}));
      ${code}`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", program]);
    t.after(() => child.kill("SIGKILL"));
    const started = { child, queues, log: "", ended: once(child, "close") };
    child.stderr.on("data", (text) => (started.log += text));
    return started;
  }

  test("share one thread and one signal listener, which end with the last worker", async (t) => {
    const program = await startProgram(t, 12, {}, `
      const tasks = workers.map((worker) => worker.task("k", () => {}));
      const runs = workers.map((worker) => worker.run());
      await assert.rejects(new Worker(client, "missing").run(), { code: "not_found" });
      workers[0].stop();
      await runs[0];
      for (const task of tasks.slice(1)) await (await task.submit()).result(${LIMIT});
      assert.deepEqual([threads.length, process.listenerCount("SIGTERM"), process.listenerCount("SIGINT")], [1, 1, 1]);

      process.kill(process.pid, "SIGTERM");
      await Promise.all(runs);
      assert.deepEqual([threads[0].threadId, process.listenerCount("SIGTERM")], [-1, 0]);

      const job = await tasks[0].submit();
      await workers[0].drain();
      assert.deepEqual([threads.length, (await job.refresh()).state], [2, "succeeded"]);`);
    assert.deepEqual([await program.ended, program.log], [[0, null], ""]);
  });

  test("all give their jobs back when one of them blocks beyond a stop", async (t) => {
    const program = await startProgram(t, 3, { leaseSeconds: 4, stopSeconds: 1 }, `
      for (const worker of workers) worker.on("wait", () => (writeSync(2, "waiting\\n"), sleep(600_000))).on("block", () => (writeSync(2, "blocking\\n"), block()));
      await Promise.all(workers.map((worker) => worker.run()));`);
    const waiting = await client.submit(program.queues[0], { kind: "wait" });
    await until(() => program.log.includes("waiting"));
    await client.submit(program.queues[1], { id: "culprit", kind: "block" });
    await until(() => program.log.includes("blocking"));
    program.child.kill("SIGTERM");

    assert.deepEqual(await program.ended, [1, null]);
    assert.deepEqual(program.log.match(/blocked beyond stopSeconds by job \S+/g), [`blocked beyond stopSeconds by job ${program.queues[1]}/culprit:`]);
    assert.deepEqual([(await waiting.refresh()).attempt, waiting.crashes], [0, 0]);
  });
});
