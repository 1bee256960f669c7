// The calls of the job API. The public API is documented in index.d.ts.

import { checkSentValue } from "../values/json.js";
import { checkName } from "../values/rules.js";
import { toSeconds } from "../values/time.cjs";
import { PAGE_PARTS_MAX, newId, toFields, toText } from "./fields.js";
import { JobHandle, handleOf } from "./handle.js";
import { HoldfastError, logRenewals, pathOf, queryOf, retry, send } from "./http.js";
import { currentRecorder, holdSentValue, recordBatch, recordSubmission } from "./recording.js";
import { settingsFrom } from "./settings.js";
import { BatchError, Submitter } from "./submitter.js";

/** @typedef {import("../index.js").NewJob} NewJob */

/**
 * The settings of each client. They are kept outside the client, so that logging a client cannot print its secret key.
 * @type {WeakMap<Client, () => import("./http.js").Settings>}
 */
const allSettings = new WeakMap();

/** @param {Client} client */
export function settingsOf(client) {
  const settings = allSettings.get(client);
  if (!settings) throw new TypeError("expected a Client");
  return settings();
}

export class Client {
  #submitter;
  #log;

  /** @param {import("../index.js").ClientOptions} options */
  constructor(options = {}) {
    const { middleware = [], log = (/** @type {string} */ line) => console.warn(line) } = options;
    const settings = settingsFrom(options);
    allSettings.set(this, settings);
    logRenewals(settings(), log);

    this.#log = log;
    this.#submitter = new Submitter(this, settings, log);
    this.#submitter.middleware.push(...middleware);
  }

  /** @param {import("../index.js").SubmitMiddleware} middleware */
  use(middleware) {
    this.#submitter.middleware.push(middleware);
    return this;
  }

  /**
   * @param {string} queue
   * @param {NewJob | string | null | undefined} id
   * @param {string} [kind]
   * @param {unknown} [payload]
   * @param {import("../index.js").SubmitOptions} [options]
   */
  async submit(queue, id, kind, payload = null, options = {}) {
    if (id && typeof id === "object" && kind === undefined) return this.#submit(queue, id);
    const handle = await this.#submit(queue, { kind: /** @type {string} */ (kind), payload, ...options, id: toText("id", id)?.toString() });
    // In this form of the call, `result` is a field of the job, not a method. `handle` is not enumerable, so that the
    // job compares and prints as a plain object.
    return Object.defineProperty({ ...handle.toJSON() }, "handle", { value: handle });
  }

  /**
   * @param {string} queue
   * @param {Iterable<NewJob>} jobs
   */
  async submitMany(queue, jobs) {
    const list = [...jobs];
    const record = currentRecorder();
    if (!record || list.length === 0) return this.#submitBatch(queue, list);

    const places = await recordBatch(record, queue, list, (jobs) => this.#submitBatch(queue, jobs));
    return places.map((place) => handleOf(this, place));
  }

  /**
   * @param {string} queue
   * @param {string} id
   * @param {import("../index.js").GetOptions} options
   */
  job(queue, id, { payload, output, plain, wait: length = 0 } = {}) {
    const wait = Math.ceil(toSeconds("wait", length));
    return this.call("GET", pathOf("jobs", queue, id) + queryOf({ payload, output, plain, wait }), undefined, { timeoutMillis: (wait + 10) * 1000 });
  }

  /**
   * @param {string} queue
   * @param {string} id
   * @param {import("../index.js").GetOptions} [options]
   */
  async get(queue, id, options) {
    return new JobHandle(this, await this.job(queue, id, options));
  }

  /** @type {JobCall} */
  async cancel(queue, id, options) {
    const cancel = () => this.#change(pathOf("jobs", queue, id, "cancel"), options);
    const record = currentRecorder();
    if (!record) return cancel();

    const recorded = await record({ verb: "cancel" }, async () => ({ state: (await cancel()).toJSON().state }));
    return new JobHandle(this, /** @type {import("../index.js").JobRecord} */ ({ queue, id, state: recorded?.state }));
  }

  /** @type {JobCall} */
  replay(queue, id, options) {
    return this.#change(pathOf("jobs", queue, id, "replay"), options);
  }

  /** @type {JobCall} */
  run(queue, id) {
    return this.#change(pathOf("jobs", queue, id, "run"));
  }

  /** @type {JobCall} */
  discard(queue, id, options) {
    return this.#change(pathOf("jobs", queue, id, "discard"), options);
  }

  /**
   * @param {string} queue
   * @param {string} id
   * @param {string} name
   * @param {unknown} [value]
   */
  async signal(queue, id, name, value = null) {
    checkName(name);
    const record = currentRecorder();
    const checked = record ? holdSentValue(value) : () => checkSentValue(value);

    const signal = () => this.call("PUT", pathOf("jobs", queue, id, "signals", name), { output: checked() }, { expect: "state" });
    return record ? record({ verb: "signal", subject: name }, signal) : signal();
  }

  /**
   * @param {string} queue
   * @param {string} id
   * @param {string} channel
   * @param {unknown} [value]
   * @param {import("../index.js").SendOptions} options
   */
  async send(queue, id, channel, value = null, { id: given } = {}) {
    checkName(channel);
    const record = currentRecorder();
    const checked = record ? holdSentValue(value) : () => checkSentValue(value);

    const send = async (key = newId()) => {
      await this.call("POST", pathOf("jobs", queue, id, "inbox", channel), { output: checked(), id: toText("id", given) ?? key }, { expect: "channel" });
      return null;
    };
    await (record ? record({ verb: "send", subject: channel }, send) : send());
  }

  /**
   * @param {string} queue
   * @param {string} id
   * @param {import("../index.js").PartsOptions} options
   */
  async parts(queue, id, { type, prefix, output } = {}) {
    const all = [];
    let after;
    do {
      const query = queryOf({ type, prefix, output, max: PAGE_PARTS_MAX, after });
      const page = await this.call("GET", pathOf("jobs", queue, id, "parts") + query, undefined, { expect: "parts" });
      all.push(...page.parts);
      after = page.next;
    } while (after);
    return all;
  }

  /** @param {string} queue */
  async createQueue(queue) {
    const body = { QueueName: queue, Attributes: queue.endsWith(".fifo") ? { FifoQueue: "true" } : undefined };
    await this.call("POST", "/", body, { action: "CreateQueue", expect: "QueueUrl" }).catch((error) => {
      if (!(error instanceof HoldfastError && error.code === "QueueNameExists")) throw error;
    });
  }

  /**
   * @param {string} queue
   * @param {string} name
   * @param {import("../index.js").NewSchedule} schedule
   */
  async setSchedule(queue, name, { payload = null, ...fields }) {
    const schedule = await this.call("PUT", pathOf("schedules", queue, name), toFields({ payload, ...fields }), { expect: "name" });
    if (schedule.warning) this.#log(`schedule ${queue}/${name}: ${schedule.warning.message}`);
    return schedule;
  }

  /**
   * @param {string} queue
   * @param {string} name
   */
  schedule(queue, name, { payload = false } = {}) {
    return this.call("GET", pathOf("schedules", queue, name) + queryOf({ payload }), undefined, { expect: "name" });
  }

  /** @param {string} queue */
  async schedules(queue) {
    const all = [];
    let after;
    do {
      const page = await this.call("GET", pathOf("schedules", queue) + queryOf({ after }), undefined, { expect: "schedules" });
      all.push(...page.schedules);
      after = page.next;
    } while (after);
    return all;
  }

  /** @type {ScheduleCall} */
  pauseSchedule(queue, name) {
    return this.call("POST", pathOf("schedules", queue, name, "pause"), {}, { expect: "name" });
  }

  /** @type {ScheduleCall} */
  resumeSchedule(queue, name) {
    return this.call("POST", pathOf("schedules", queue, name, "resume"), {}, { expect: "name" });
  }

  /**
   * @param {string} queue
   * @param {string} name
   */
  async runSchedule(queue, name, { id = `${name}-${newId()}` } = {}) {
    const job = await this.#change(pathOf("schedules", queue, name, "run"), { id });
    this.#submitter.warnIfBlocked(id, job.toJSON());
    return job;
  }

  /**
   * @param {string} queue
   * @param {string} name
   */
  async deleteSchedule(queue, name) {
    const settings = settingsOf(this);
    let tries = 0;
    await retry(settings.retrySeconds, () => (tries++, send(settings, "DELETE", pathOf("schedules", queue, name), undefined))).catch((error) => {
      // An earlier attempt whose response was lost may have deleted the schedule.
      if (tries === 1 || error.code !== "not_found") throw error;
    });
  }

  /**
   * @param {string} queue
   * @param {import("../index.js").NewLimits} limits
   */
  async setLimits(queue, limits) {
    return this.call("PUT", pathOf("limits", queue), toFields(limits));
  }

  /** @param {string} queue */
  limits(queue) {
    return this.call("GET", pathOf("limits", queue));
  }

  /** @param {string} queue */
  async deleteLimits(queue) {
    await this.call("DELETE", pathOf("limits", queue));
  }

  /**
   * @param {string} method
   * @param {string} path
   * @param {object} [body]
   * @param {import("./http.js").SendOptions} [options] Not part of the public API.
   */
  async call(method, path, body, options) {
    const settings = settingsOf(this);
    // A retry must send the same payload, even if the caller changes the object in the meantime.
    const text = JSON.stringify(body);
    return retry(settings.retrySeconds, () => send(settings, method, path, text, options), options?.signal);
  }

  /**
   * @param {string} queue
   * @param {NewJob} job
   */
  async #submit(queue, job) {
    const submit = async (/** @type {NewJob} */ job) => new JobHandle(this, await this.#submitter.submit(queue, job));
    const record = currentRecorder();
    return record ? handleOf(this, await recordSubmission(record, queue, job, submit)) : submit(job);
  }

  /**
   * @param {string} queue
   * @param {NewJob[]} jobs
   */
  async #submitBatch(queue, jobs) {
    const results = (await Promise.allSettled(this.#submitter.submitMany(queue, jobs))).map((result) => {
      if (result.status === "fulfilled") return new JobHandle(this, result.value);
      return result.reason instanceof Error ? result.reason : new Error(String(result.reason));
    });
    if (results.some((result) => result instanceof Error)) throw new BatchError(results);
    return /** @type {JobHandle[]} */ (results);
  }

  /** @param {string} path */
  async #change(path, options = {}) {
    return new JobHandle(this, await this.call("POST", path, toFields(options), { expect: "state" }));
  }
}

/** @typedef {(queue: string, id: string, options?: object) => Promise<JobHandle>} JobCall */
/** @typedef {(queue: string, name: string) => Promise<unknown>} ScheduleCall */
