// The program that tests/compat/tests/it/job_clients.rs drives. It reports what it does on standard output.

import assert from "node:assert";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, renameSync, writeFileSync, writeSync } from "node:fs";
import { Client, Permanent, RetryAfter, Snooze, Worker, runTwice } from "holdfast-queue";

const settings = JSON.parse(process.argv[2]);
const client = new Client({ basic: settings.basic });
const worker = new Worker(client, "exports", { concurrency: 4, leaseSeconds: settings.lease, stopSeconds: settings.stop });
const say = (text) => writeSync(1, `${text}\n`);

const exportReport = (job) =>
  job.effect(`${job.id}.csv`, {
    probe: existsSync,
    run(place) {
      say(`run ${job.id}`);
      // Blocks the event loop.
      while (job.payload.block && !existsSync("go")) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
      writeFileSync(place, "csv");
      return { sha256: createHash("sha256").update("csv").digest("hex"), size: 3 };
    },
    publish(place, key) {
      renameSync(place, key);
      say(`published ${job.id}`);
      if (job.payload.die) process.kill(process.pid, "SIGKILL");
    },
  });
worker.on("export", exportReport);

worker.on("say", (job) => say(`started ${job.id}`));

worker.on("wait", async (job) => {
  await job.checkpoint("halfway");
  say(`waiting ${job.id} after ${job.lastCheckpoint ?? "nothing"}`);
  await once(job.signal, "abort");
  say(`stopped ${job.id}: ${job.signal.reason.message}`);
  job.signal.throwIfAborted();
});

const errors = { permanent: new Permanent("bad report", "SECRET"), transient: new TypeError("SECRET"), later: new RetryAfter(600), snooze: new Snooze(600) };
worker.on("throw", (job) => Promise.reject(job.payload), { decode: (name) => errors[name] ?? assert.fail(name) });

if (settings.submit) {
  const submitted = client.submit("exports", settings.submit, "export", { city: "Zürich", n: [1, 2] }, { payloadVersion: 1 });
  say(await submitted.then((job) => job.state, (error) => error.code));
} else if (settings.twice) {
  await runTwice(exportReport, {});
  await runTwice(() => say("unguarded"));
} else {
  await worker.run();
}
