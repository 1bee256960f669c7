// Measures how long the jobs of 20 healthy customers wait, alone and beside one whose jobs all fail: `node failing_customer.mjs FAILING_JOBS`,
// with HOLDFAST_ENDPOINT.

import { setTimeout as sleep } from "node:timers/promises";
import { Client, RetryAfter, Worker } from "../../clients/typescript/src/index.js";

const CUSTOMERS = 20;
const HEALTHY_JOBS = 60;
const JOB_MILLIS = 6000;
/** Keeps 30 of the 40 slots busy with healthy jobs. */
const INTERVAL_MILLIS = 200;

const client = new Client();

/**
 * Returns the median time from the submission of a healthy job to its start.
 * @param {number} failingJobs
 */
async function medianWait(failingJobs) {
  const queue = `customers-${process.pid}-${failingJobs}`;
  await client.createQueue(queue);

  /** @type {number[]} */
  const waits = [];
  const worker = new Worker(client, queue, { concurrency: 40 }).on("sync", async (job) => {
    if (job.group === "broken") throw new RetryAfter(2);
    waits.push(performance.now() - Number(job.payload));
    await sleep(JOB_MILLIS);
  });
  const running = worker.run();

  await client.submitMany(queue, Array.from({ length: failingJobs }, () => ({ kind: "sync", group: "broken", maxAttempts: 1000 })));
  await sleep(1000);
  for (let number = 0; number < HEALTHY_JOBS; number++) {
    await client.submitMany(queue, [{ kind: "sync", group: `customer-${number % CUSTOMERS}`, payload: performance.now() }]);
    await sleep(INTERVAL_MILLIS);
  }

  while (waits.length < HEALTHY_JOBS) await sleep(INTERVAL_MILLIS);
  worker.stop();
  await running;
  return waits.toSorted((one, other) => one - other)[HEALTHY_JOBS / 2];
}

console.log(JSON.stringify({ alone_millis: await medianWait(0), beside_millis: await medianWait(Number(process.argv[2])) }));
