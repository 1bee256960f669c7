// The subject `node`.

import { appendFileSync, existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { ChildError, Client, Permanent, Snooze, Unsupported, Worker } from "../../../clients/typescript/src/index.js";

const settings = JSON.parse(process.env.CONTRACT_SETTINGS);
const POLL_MILLIS = 20;
Error.stackTraceLimit = Infinity;

class Broken extends Error {}

async function work({ action, seconds }, job) {
  appendFileSync("runs", `${settings.name} ${job.id}\n`);
  if (job.kind === "work" && existsSync(`${settings.name}.sick`)) {
    await waitFor(job, () => !existsSync(`${settings.name}.slow`));
    innermost();
  }
  if (action === "fail") descend(200);
  if (action === "reject") throw new Permanent("rejected");
  if (action === "snooze" && !existsSync("open")) throw new Snooze(0);
  if (action === "wait") await waitFor(job, () => existsSync("open"));
  if (action === "block") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, seconds * 1000);
  if (action === "follow") job.followUp(elsewhere.newJob({ action: "return" }, { id: "child" }));
  if (action === "save" && !job.lastCheckpoint) {
    await waitFor(job, () => job.stopping);
    await job.checkpoint("place");
    throw new Snooze(0);
  }
  const tick = job.scheduledAt ? new Date(job.scheduledAt).toISOString() : null;
  return { max_attempts: job.maxAttempts, stopping: job.stopping, checkpoint: job.lastCheckpoint ?? null, scheduled_at: tick };
}

// JavaScript has no signature for the library to check, so the handler says what does not fit.
function mail({ to, locale = null }) {
  if (!to || (locale && settings.release === 1)) throw new Unsupported();
  return locale;
}

async function flow({ ops }, job) {
  appendFileSync("runs", `${settings.name} ${job.id}\n`);
  const results = [];
  for (const op of ops) results.push((await perform(op, job)) ?? null);
  return results;
}

async function perform(op, job) {
  const { steps } = job;
  const seconds = op.seconds ?? undefined;
  if ("run" in op) return steps.run(op.run, (key) => step(op, key, job));
  if ("parallel" in op) return Promise.all(op.parallel.map((each) => perform(each, job)));
  if ("gather" in op) {
    const results = await steps.gather(op.gather, op.children, { allowFailures: op.allow_failures, seconds });
    return results.map((result) => (result instanceof ChildError ? { error: result.code } : result));
  }
  if ("sleep" in op) return steps.sleep(op.sleep, seconds);
  if ("signal" in op) return steps.signal(op.signal, "default" in op ? { seconds, default: op.default } : { seconds });
  if ("swallow" in op) return perform(op.swallow, job).catch(() => "swallowed");
  if ("nested" in op) return steps.run(op.nested, () => steps.run("inner", () => null));
  return waitFor(job, () => existsSync(op.hold));
}

async function step({ run, value, fail, hold }, key, job) {
  appendFileSync("steps", `${job.id} ${run} ${key}\n`);
  if (hold) await waitFor(job, () => existsSync(hold));
  if (fail && !existsSync("open")) innermost();
  return value;
}

async function waitFor({ signal }, condition) {
  while (!condition()) await sleep(POLL_MILLIS, undefined, { signal });
}

function descend(depth) {
  return depth === 0 ? innermost() : descend(depth - 1);
}

function innermost() {
  throw new Broken("secret-text");
}

const worker = new Worker(new Client(), settings.queues, {
  name: settings.name,
  concurrency: settings.concurrency,
  leaseSeconds: settings.lease_seconds,
  stopSeconds: settings.stop_seconds,
  health: settings.health ?? undefined,
  createQueues: settings.create_queues,
});
const options = { output: true, timeoutSeconds: settings.timeout_seconds ?? undefined, maxAttempts: settings.max_attempts ?? undefined };
const handle = (job) => work(job.payload, job);

worker.task("work", work, options);
worker.task("mail", mail, options);
worker.task("flow", flow, options);
worker.on("other", handle, options);
const elsewhere = worker.task("remote", work, { ...options, queue: "elsewhere" });
if (settings.release === 2) {
  worker.task("added", work, options);
  worker.on("work", handle, { ...options, versions: [2] });
}
if (settings.duplicate) worker.task("work", work, options);

await worker.run();
