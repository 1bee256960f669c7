// Measures the memory of a process whose workers, one for each queue, are idle: `node idle_workers.mjs WORKERS`. With REDIS_URL and
// NODE_PATH, the workers are BullMQ's. Otherwise they are Holdfast's, with HOLDFAST_ENDPOINT.

import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const IDLE_MILLIS = 15_000;
const queues = Array.from({ length: Number(process.argv[2]) }, (_, number) => `idle-${process.pid}-${number}`);

if (process.env.REDIS_URL) {
  // Only `require` follows NODE_PATH.
  const { Worker } = createRequire(import.meta.url)("bullmq");
  const { hostname, port } = new URL(process.env.REDIS_URL);
  for (const queue of queues) new Worker(queue, async () => {}, { connection: { host: hostname, port: Number(port) } });
} else {
  const { Client, Worker } = await import("../../clients/typescript/src/index.js");
  const client = new Client();
  for (const queue of queues) await client.createQueue(queue);
  for (const queue of queues) void new Worker(client, queue).on("empty", () => {}).run();
}

await sleep(IDLE_MILLIS);
console.log(JSON.stringify({ megabytes: process.memoryUsage.rss() / 1e6 }));
process.exit();
