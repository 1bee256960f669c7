// The subject `node`.

import { appendFileSync, existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Permanent, RetryAfter, Snooze, Unsupported, Worker } from "./library.mjs";
import { Broken, Run, create, waitFor } from "./operations.mjs";

const SLOW_HOOK_MILLIS = 2000;

const settings = JSON.parse(process.env.CONTRACT_SETTINGS);
Error.stackTraceLimit = Infinity;

async function work({ action, seconds, delay }, job) {
  appendFileSync("runs", `${settings.name} ${job.id}\n`);
  if (job.kind === "work" && existsSync(`${settings.name}.sick`)) {
    await waitFor(job, () => !existsSync(`${settings.name}.slow`));
    innermost();
  }
  if (action === "fail") descend(200);
  if (action === "reject") throw new Permanent("rejected");
  if (action === "snooze" && !existsSync("open")) throw new Snooze(0);
  if (action === "snooze_group" && create(`${job.id}.snoozed`)) throw new Snooze(seconds, { group: true });
  if (action === "retry_after") throw new RetryAfter(delay);
  if (action === "postpone") throw new Snooze(delay);
  if (action === "times") return { group: job.group, created: job.created.getTime(), run_at: job.runAt.getTime(), expires_at: job.expiresAt.getTime() };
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

async function hook(name, job, { code, reason, message, errorType, stack, step }) {
  const { id, kind, group, payload, metadata, signal } = job;
  const line = { hook: name, worker: settings.name, job: id, kind, group, payload, metadata, code, reason, message, error_type: errorType, stack, step };
  appendFileSync("failures", `${JSON.stringify(line)}\n`);

  if (metadata.hook === "fail") innermost();
  if (metadata.hook === "snooze" && create(`${id}.hook.snoozed`)) throw new Snooze(0);
  if (metadata.hook === "exit" && create(`${id}.hook.crashed`)) process.exit(1);
  if (metadata.hook === "slow") await sleep(SLOW_HOOK_MILLIS, undefined, { signal }).then(() => create(`${id}.hook.ended`));
}

/** Returns the option `onFailure` under these settings, and otherwise no option, because released libraries lack it. */
function hookOption(name, ...under) {
  return under.includes(settings.on_failure) ? { onFailure: (job, error) => hook(name, job, error) } : {};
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
  ...hookOption("default", "default"),
});
const options = { output: true, timeoutSeconds: settings.timeout_seconds ?? undefined, maxAttempts: settings.max_attempts ?? undefined };
const hooked = { ...options, ...hookOption("own", "own", "default") };
const handle = (job) => work(job.payload, job);

worker.task("work", work, hooked);
worker.task("mail", mail, options);
worker.task("plain", flow, options);
worker.workflow("quiet", flow, { ...options, output: false });
for (const kind of new Set(["flow", ...settings.workflows])) worker.workflow(kind, flow, hooked);
worker.on("other", handle, options);
const elsewhere = worker.task("remote", work, { ...options, queue: "elsewhere" });
if (settings.release === 2) {
  worker.task("added", work, options);
  worker.on("work", handle, { ...options, versions: [2] });
}
if (settings.duplicate) worker.task("work", work, options);

await worker.run();
