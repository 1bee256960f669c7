// Counts the calls that a provider rejects, which allows 5 calls in any 2 seconds: `node provider_rate.mjs JOBS`, with HOLDFAST_ENDPOINT.

import { Client, Snooze, Worker } from "../../clients/typescript/src/index.js";

const JOBS = Number(process.argv[2]);
const RATE = { jobs: 5, perSeconds: 2 };

const [client, queue] = [new Client(), `provider-${process.pid}`];
await client.createQueue(queue);
await client.setLimits(queue, { ratePerGroup: RATE });
await client.submitMany(queue, Array.from({ length: JOBS }, () => ({ kind: "call", group: "acme" })));

/** @type {number[]} */
const accepted = [];
let rejected = 0;
const worker = new Worker(client, queue, { concurrency: 40 }).on("call", () => {
  const now = performance.now();
  if (now - (accepted.at(-RATE.jobs) ?? -Infinity) < RATE.perSeconds * 1000) {
    rejected++;
    throw new Snooze(RATE.perSeconds, { group: true });
  }

  accepted.push(now);
  if (accepted.length === JOBS) worker.stop();
});
await worker.run();
console.log(JSON.stringify({ rejected }));
