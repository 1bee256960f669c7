// The subject `node`.

import { appendFileSync, existsSync } from "node:fs";
import { Client, Permanent, Snooze, Unsupported, Worker } from "./library.mjs";
import { Broken, Run, waitFor } from "./operations.mjs";

const settings = JSON.parse(process.env.CONTRACT_SETTINGS);
Error.stackTraceLimit = Infinity;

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

function flow({ ops }, job) {
  appendFileSync("runs", `${settings.name} ${job.id}\n`);
  return new Run(job, client, settings).main(ops);
}

function descend(depth) {
  return depth === 0 ? innermost() : descend(depth - 1);
}

function innermost() {
  throw new Broken("secret-text");
}

const client = new Client();
const worker = new Worker(client, settings.queues, {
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
worker.task("plain", flow, options);
worker.workflow("quiet", flow, { ...options, output: false });
for (const kind of new Set(["flow", ...settings.workflows])) worker.workflow(kind, flow, options);
worker.on("other", handle, options);
const elsewhere = worker.task("remote", work, { ...options, queue: "elsewhere" });
if (settings.release === 2) {
  worker.task("added", work, options);
  worker.on("work", handle, { ...options, versions: [2] });
}
if (settings.duplicate) worker.task("work", work, options);

await worker.run();
