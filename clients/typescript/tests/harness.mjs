// What the test files share. They need a server in HOLDFAST_ENDPOINT, which tests/compat/tests/it/clients/libraries/node.rs starts.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Worker } from "holdfast-queue";

/** Seconds after which a test gives up waiting. */
export const LIMIT = 60;

export const client = new Client();

export async function newQueue(suffix = "") {
  const queue = `q-${randomUUID()}${suffix}`;
  await client.createQueue(queue);
  return queue;
}

/** Returns a worker on a new queue. `start` runs it until the test ends. */
export async function setUp(t, { queues, client: own = client, ...options } = {}) {
  const queue = queues ?? (await newQueue());
  const lines = [];
  const worker = new Worker(own, queue, { stopSeconds: 0, log: (line) => lines.push(line), ...options });
  const start = () => {
    const running = worker.run();
    t.after(() => (worker.stop(), running));
  };
  return { queue, worker, lines, start, logged: (part) => until(() => lines.some((line) => line.includes(part))) };
}

/** Waits until the condition gives something true, and returns that. */
export async function until(condition) {
  for (const deadline = performance.now() + LIMIT * 1000; performance.now() < deadline; await sleep(20)) {
    const value = await condition();
    if (value) return value;
  }
  assert.fail(`still not true: ${condition}`);
}

export const inState = (job, state) => until(async () => (await job.refresh()).state === state);

export const events = (job, name) => job.timeline.filter(({ event }) => event === name);

export const never = () => new Promise(() => {});

/** Returns a promise with a method that resolves it. */
export function gate() {
  let open;
  return Object.assign(new Promise((resolve) => (open = resolve)), { open });
}

/** Returns a client behind a proxy that records its calls. `answer` gets each call and a function that forwards it. */
export async function behindProxy(answer = (call, forward) => forward()) {
  const calls = [];
  const server = createServer(async (incoming, response) => {
    const { method, url: path, headers } = incoming;
    const body = await text(incoming);
    const isForm = headers["content-type"] === "application/x-www-form-urlencoded";
    const call = { method, path, fields: isForm ? Object.fromEntries(new URLSearchParams(body)) : JSON.parse(body || "{}") };
    calls.push(call);
    const forward = async () => {
      const [reply] = await once(request(process.env.HOLDFAST_ENDPOINT + path, { method, headers, agent: false }).end(body), "response");
      return [reply.statusCode, await text(reply)];
    };
    const [status, page] = await answer(call, forward);
    response.writeHead(status, { connection: "close" }).end(page);
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const endpoint = `http://127.0.0.1:${server.address().port}`;
  return { calls, endpoint, client: new Client({ endpoint }) };
}

export const refusal = (status, code, message) => [status, JSON.stringify({ error: { code, message, hint: "none" } })];
