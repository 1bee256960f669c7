// A worker for sick_worker.py: `node sleeping_worker.mjs QUEUE SECONDS succeed|fail`.

import { setTimeout as sleep } from "node:timers/promises";
import { Client, Worker } from "../../clients/typescript/src/index.js";

const [queue, seconds, outcome] = process.argv.slice(2);

const worker = new Worker(new Client(), queue, { concurrency: 4 });
worker.on("sleep", async () => {
  await sleep(Number(seconds) * 1000);
  if (outcome === "fail") throw new Error("this host is sick");
});
await worker.run();
