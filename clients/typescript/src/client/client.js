// The calls of the job API. The public API is documented in index.d.ts.

import { checkSentValue } from "../values/json.js";
import { OPTIONS, checkOptions } from "../values/options.js";
import { checkName } from "../values/rules.js";
import { toSeconds } from "../values/time.cjs";
import { PAGE_PARTS_MAX, newId, toFields, toText, withoutUnset } from "./fields.js";
import { JobHandle, handleOf } from "./handle.js";
import { HoldfastError, logRenewals, pathOf, queryOf, retry, send } from "./http.js";
import { actOnJobs, countJobs, listJobs, replayJobs } from "./queue-control.js";
import { currentRecorder, holdSentValue, recordBatch, recordSubmission } from "./recording.js";
import { configure, settingsOf } from "./settings.js";
import { BatchError, Submitter } from "./submitter.js";
import { Task } from "./task.js";

/** @typedef {import("../index.js").NewJob} NewJob */

/** A workflow repeats a recorded submission after a crash, and the job may have ended by then. */
const RECORDED = { mayRepeatEnded: true };

export class Client {
  #submitter;
  #log;

  /** @param {import("../index.js").ClientOptions} options */
  constructor(options = {}) {
    checkOptions("Client", options, OPTIONS.client);
    const { middleware = [], log = (/** @type {string} */ line) => console.warn(line) } = options;
    configure(this, options);
    logRenewals(settingsOf(this), log);

    this.#log = log;
    this.#submitter = new Submitter(this, () => settingsOf(this), log);
    this.#submitter.middleware.push(...middleware);
  }

  /** @param {import("../index.js").SubmitMiddleware} middleware */
  use(middleware) {
    this.#submitter.middleware.push(middleware);
    return this;
  }

  /**
   * @param {string} kind
   * @param {import("../index.js").DeclaredTaskOptions<any>} options
   */
  task(kind, options) {
    checkOptions(`the task ${kind}`, options, OPTIONS.declaredTask);
    const { queue, output, ...defaults } = options;
    if (!queue) throw new TypeError(`the task ${kind} needs a queue, such as { queue: "mail" }`);

    return new Task(this, kind, defaults, { queue, output });
  }

  /**
   * @param {string} queue
   * @param {NewJob | import("../index.js").Key | null | undefined} id
   * @param {string} [kind]
   * @param {unknown} [payload]
   * @param {import("../index.js").SubmitOptions} [options]
   */
  async submit(queue, id, kind, payload = null, options = {}) {
    if (id && typeof id === "object") {
      if (kind !== undefined) throw new TypeError("a job's options belong into the job, as in submit(queue, { kind, payload, delaySeconds })");
      return this.#submit(queue, id);
    }

    checkOptions("submit", options, OPTIONS.job.filter((name) => name !== "id"));
    const handle = await this.#submit(queue, { kind: /** @type {string} */ (kind), payload, ...options, id: id ?? undefined });
    // In this form of the call, `result` is a field of the job, not a method. `handle` is not enumerable, so that the
    // job compares and prints as a plain object.
    return Object.defineProperty({ ...handle.toJSON() }, "handle", { value: handle });
  }

  /**
   * @param {string} queue
   * @param {Iterable<NewJob>} jobs
   * @param {undefined} [options]
   */
  async submitMany(queue, jobs, options) {
    if (options !== undefined) throw new TypeError("the options of client.submitMany belong into each job (try: task.submitMany(payloads, options))");

    const list = [...jobs];
    const record = currentRecorder();
    if (!record || list.length === 0) return this.#submitBatch(queue, list);

    const places = await recordBatch(record, queue, list, (jobs) => this.#submitBatch(queue, jobs, RECORDED));
    return places.map((place) => handleOf(this, place));
  }

  /**
   * @param {string} queue
   * @param {string} id
   * @param {import("../index.js").GetOptions} options
   */
  async job(queue, id, options = {}) {
    checkOptions("a request for a job", options, OPTIONS.get);
    const { payload, output, plain, wait: length = 0 } = options;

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
  async cancel(queue, id, options = {}) {
    checkOptions("cancel", options, ["force"]);
    const cancel = () => this.#change(pathOf("jobs", queue, id, "cancel"), options);
    const record = currentRecorder();
    if (!record) return cancel();

    const recorded = await record({ verb: "cancel" }, async () => ({ state: (await cancel()).toJSON().state }));
    return new JobHandle(this, /** @type {import("../index.js").JobRecord} */ ({ queue, id, state: recorded?.state }));
  }

  /** @type {JobCall} */
  async replay(queue, id, options = {}) {
    checkOptions("replay", options, OPTIONS.replay);
    return this.#change(pathOf("jobs", queue, id, "replay"), options);
  }

  /** @type {JobCall} */
  run(queue, id) {
    return this.#change(pathOf("jobs", queue, id, "run"));
  }

  /** @type {JobCall} */
  async discard(queue, id, options = {}) {
    checkOptions("discard", options, ["code"]);
    return this.#change(pathOf("jobs", queue, id, "discard"), options);
  }

  /**
   * @param {string} queue
   * @param {import("../index.js").ListOptions} options
   */
  jobs(queue, options = {}) {
    return listJobs(this, queue, options);
  }

  /** @param {string} queue */
  counts(queue) {
    return countJobs(this, queue);
  }

  /** @param {string} queue */
  pause(queue) {
    return this.call("POST", pathOf("jobs", queue, "pause"), undefined, { expect: "paused" });
  }

  /** @param {string} queue */
  resume(queue) {
    return this.call("POST", pathOf("jobs", queue, "resume"), undefined, { expect: "paused" });
  }

  /** @type {BulkCall} */
  cancelJobs(queue, selection) {
    return actOnJobs(this, queue, "cancel", selection);
  }

  /** @type {BulkCall} */
  discardJobs(queue, selection) {
    return actOnJobs(this, queue, "discard", selection);
  }

  /** @type {BulkCall} */
  runJobs(queue, selection) {
    return actOnJobs(this, queue, "run", selection);
  }

  /**
   * @param {string} queue
   * @param {import("../index.js").BulkReplayOptions} options
   */
  replayJobs(queue, options = {}) {
    return replayJobs(this, queue, options);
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
  async send(queue, id, channel, value = null, options = {}) {
    checkOptions("send", options, ["id"]);
    checkName(channel);
    const record = currentRecorder();
    const checked = record ? holdSentValue(value) : () => checkSentValue(value);

    const send = async (key = newId()) => {
      await this.call("POST", pathOf("jobs", queue, id, "inbox", channel), { output: checked(), id: toText("id", options.id) ?? key }, { expect: "channel" });
      return null;
    };
    await (record ? record({ verb: "send", subject: channel }, send) : send());
  }

  /**
   * @param {string} queue
   * @param {string} id
   * @param {import("../index.js").PartsOptions} options
   */
  async parts(queue, id, options = {}) {
    checkOptions("parts", options, OPTIONS.parts);
    const { type, prefix, output } = options;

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
   * @param {string | Task} target
   * @param {string} name
   * @param {import("../index.js").NewSchedule} definition
   */
  async setSchedule(target, name, definition) {
    const queue = target instanceof Task ? target.queue : target;
    const options = withoutUnset(target instanceof Task ? scheduleOf(target, definition) : definition, ["id", "runAt", "delaySeconds", "replace"]);
    checkOptions("a schedule", options, OPTIONS.schedule);

    const fields = toFields({ ...options, payload: options.payload ?? null, group: options.group ?? undefined });
    const schedule = await this.call("PUT", pathOf("schedules", queue, name), fields, { expect: "name" });
    if (schedule.warning) this.#log(`schedule ${queue}/${name}: ${schedule.warning.message}`);
    return schedule;
  }

  /**
   * @param {string} queue
   * @param {string} name
   */
  async schedule(queue, name, options = {}) {
    checkOptions("a request for a schedule", options, ["payload"]);
    return this.call("GET", pathOf("schedules", queue, name) + queryOf(options), undefined, { expect: "name" });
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
   * @param {{ id?: import("../index.js").Key }} options
   */
  async runSchedule(queue, name, options = {}) {
    checkOptions("runSchedule", options, ["id"]);
    const id = toText("id", options.id) ?? `${name}-${newId()}`;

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
    checkOptions("setLimits", limits, OPTIONS.limits);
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
    const record = currentRecorder();
    const submit = async (/** @type {NewJob} */ job) => new JobHandle(this, await this.#submitter.submit(queue, job, record && RECORDED));
    return record ? handleOf(this, await recordSubmission(record, queue, job, submit)) : submit(job);
  }

  /**
   * @param {string} queue
   * @param {NewJob[]} jobs
   * @param {import("./submitter.js").Rules} [rules]
   */
  async #submitBatch(queue, jobs, rules) {
    const results = (await Promise.allSettled(this.#submitter.submitMany(queue, jobs, rules))).map((result) => {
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

/**
 * Returns a schedule's definition with the kind and the options of a task.
 * @param {Task} task
 * @param {import("../index.js").NewSchedule} definition
 */
function scheduleOf(task, { cron, everySeconds, timezone, missed, overlap, paused, payload, ...options }) {
  return { ...task.newJob(payload, options), cron, everySeconds, timezone, missed, overlap, paused };
}

/** @typedef {(queue: string, selection: import("../index.js").Selection) => Promise<number>} BulkCall */
/** @typedef {(queue: string, id: string, options?: object) => Promise<JobHandle>} JobCall */
/** @typedef {(queue: string, name: string) => Promise<unknown>} ScheduleCall */
