// Measures submit to result with one idle worker in another process: `node round_trip.mjs JOBS CONTROL_URL TOKEN`, with HOLDFAST_ENDPOINT.
//
// A job needs two syncs: one for its submission with its claim, and one for its success. Their time is read from the server's metrics
// around each job; further syncs count against the figure.

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Worker } from "../../clients/typescript/src/index.js";

const QUEUE = "round-trip";
const SYNCS_NEEDED = 2;
const WARM_UP_JOBS = 200;
/** Pause that lets the worker's next claim reach the server, so that the worker is idle again. */
const PAUSE_MILLIS = 5;

const [jobs, control, token] = process.argv.slice(2);
const client = new Client();
const worker = new Worker(client, QUEUE);
const echo = worker.task("echo", (/** @type {number} */ number) => number, { output: true });

if (process.send) {
  process.on("disconnect", worker.stop);
  await worker.run();
} else {
  await client.createQueue(QUEUE);
  const child = fork(process.argv[1]);

  const trips = [];
  for (let number = 0; number < WARM_UP_JOBS + Number(jobs); number++) trips.push(await trip(number));
  child.disconnect();

  const measured = trips.slice(WARM_UP_JOBS);
  /** @param {"millis" | "beyond" | "syncs"} name */
  const median = (name) => measured.map((each) => each[name]).sort((a, b) => a - b)[measured.length >> 1];
  console.log(JSON.stringify({ millis: median("millis"), beyond_syncs_millis: median("beyond"), syncs: median("syncs") }));
}

/** @param {number} number */
async function trip(number) {
  const before = await syncs();
  await sleep(PAUSE_MILLIS);

  const began = performance.now();
  const output = await (await echo.submit(number)).result(30);
  const millis = performance.now() - began;
  assert.equal(output, number);

  const after = await syncs();
  const count = after.count - before.count;
  return { millis, syncs: count, beyond: millis - (after.millis - before.millis) * Math.min(SYNCS_NEEDED / count, 1) };
}

async function syncs() {
  const [response] = await once(get(`${control}/metrics`, { headers: { authorization: `Bearer ${token}` } }), "response");
  const page = await text(response);
  const read = (/** @type {string} */ name) => Number(page.match(new RegExp(`^holdfast_wal_fsync_seconds_${name} (.+)`, "m"))?.[1]);
  return { count: read("count"), millis: read("sum") * 1000 };
}
