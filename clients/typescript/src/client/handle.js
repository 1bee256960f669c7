// The submitter's handle to a job, which can wait for the job to finish.

/// <reference lib="esnext.collection" />

import { setTimeout as sleep } from "node:timers/promises";
import { HANDLE, decode } from "../values/recorded.js";
import { toSeconds } from "../values/time.cjs";
import { pathOf } from "./http.js";

/** @typedef {import("../index.js").JobRecord} JobRecord */
/**
 * The client methods that a handle uses.
 * @typedef {Pick<import("../index.js").Client, "job" | "signal" | "send">
 *   & { call: import("./http.js").Call, cancel(queue: string, id: string, options?: object): Promise<JobHandle> }} JobCalls
 */

const WAIT_SECONDS_MAX = 20;
const TIMER_MILLIS_MAX = 2 ** 31 - 1;
/** Minimum interval between polls. It applies when the server responds early, as it does during shutdown. */
const POLL_MILLIS_MIN = 250;
const UNFINISHED = ["queued", "running", "waiting"];
/** @type {Map<string, string[]>} The names under which a handle shows each field of a job. These two fields would hide methods. */
const NAMES = new Map([["result", ["effectResult"]], ["wait", ["waitState"]]]);

/**
 * Returns the server's name of a field, and the name in camel case.
 * @param {string} field
 */
const namesOf = (field) => NAMES.getOrInsertComputed(field, () => [...new Set([field, field.replace(/_(.)/g, (_, letter) => letter.toUpperCase())])]);

export class JobFailed extends Error {
  name = "JobFailed";

  /** @param {JobRecord} job */
  constructor(job) {
    // A cancelled job may still have the error of an earlier attempt.
    const code = (job.state !== "cancelled" && job.error?.code) || job.state;
    super(`job ${job.queue}/${job.id} was ${job.state}${code === job.state ? "" : `: ${code}`}`);
    this.job = job;
    this.state = job.state;
    this.code = code;
  }
}

export class JobHandle {
  id = "";
  queue = "";
  #client;
  #record;

  /**
   * @param {JobCalls} client
   * @param {JobRecord} record
   */
  constructor(client, record) {
    this.#client = client;
    this.#record = record;
    this.#show(record);
  }

  /** @param {import("../index.js").Seconds} [timeoutSeconds] */
  async result(timeoutSeconds) {
    const job = await this.#wait(toSeconds("the timeout", timeoutSeconds), "output=true&");
    if (job.state !== "succeeded") throw new JobFailed(job);
    return decode(job.output, "output", (other) => handleOf(this.#client, other));
  }

  /** @param {import("../index.js").Seconds} [timeoutSeconds] */
  async wait(timeoutSeconds) {
    await this.#wait(toSeconds("the timeout", timeoutSeconds), "");
    return this;
  }

  async refresh() {
    return this.#show(await this.#client.job(this.queue, this.id));
  }

  /** @param {{ force?: boolean }} [options] */
  async cancel(options) {
    return this.#show((await this.#client.cancel(this.queue, this.id, options)).toJSON());
  }

  /**
   * @param {string} name
   * @param {unknown} [value]
   */
  async signal(name, value) {
    await this.#client.signal(this.queue, this.id, name, value);
    return this;
  }

  /**
   * @param {string} channel
   * @param {unknown} [value]
   * @param {import("../index.js").SendOptions} [options]
   */
  async send(channel, value, options) {
    await this.#client.send(this.queue, this.id, channel, value, options);
    return this;
  }

  get [HANDLE]() {
    return true;
  }

  toJSON() {
    return this.#record;
  }

  /** @param {JobRecord} record */
  #show(record) {
    // Remove the fields that only the previous record had, because they would be stale.
    for (const field in this.#record) if (!(field in record)) for (const name of namesOf(field)) Reflect.deleteProperty(this, name);

    this.#record = record;
    for (const [field, value] of Object.entries(record)) for (const name of namesOf(field)) Reflect.set(this, name, value);
    return this;
  }

  /** @param {string} query */
  async #wait(timeoutSeconds = Infinity, query) {
    if (!(timeoutSeconds >= 0)) throw new RangeError("the timeout must be a number of seconds, such as 10");
    const deadline = performance.now() + timeoutSeconds * 1000;

    for (let left = timeoutSeconds * 1000; ; ) {
      const asked = performance.now();
      const wait = Math.min(Math.ceil(left / 1000), WAIT_SECONDS_MAX);
      // The server waits in whole seconds, and a call is retried during an outage. The signal stops both at the
      // timeout.
      const signal = left > 0 && left < TIMER_MILLIS_MAX ? AbortSignal.timeout(Math.ceil(left)) : undefined;
      const path = `${pathOf("jobs", this.queue, this.id)}?${query}wait=${wait}`;

      try {
        this.#show(await this.#client.call("GET", path, undefined, { expect: "state", timeoutMillis: (wait + 10) * 1000, signal }));
        if (!UNFINISHED.includes(this.#record.state)) return this.#record;
      } catch (error) {
        if (!signal?.aborted) throw error;
        break;
      }

      const pause = Math.min(asked + POLL_MILLIS_MIN, deadline) - performance.now();
      if (pause > 0) await sleep(pause);
      left = deadline - performance.now();
      if (left <= 0) break;
    }
    throw new DOMException(`job ${this.queue}/${this.id} has not ended after ${timeoutSeconds} s`, "TimeoutError");
  }
}

/**
 * Returns the handle of a recorded job. It has only the job's queue and id until it is refreshed.
 * @param {JobCalls} client
 * @param {{ queue: string, id: string }} job
 */
export const handleOf = (client, { queue, id }) => new JobHandle(client, /** @type {JobRecord} */ ({ queue, id }));
