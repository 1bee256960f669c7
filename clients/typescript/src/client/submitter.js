// Submits jobs, one by one or in batches, through the client's middleware.

import { setImmediate } from "node:timers/promises";
import { checkPayload } from "../values/json.js";
import { OPTIONS, checkOptions } from "../values/options.js";
import { announceHook, newId, taskOf, toBatches, toFields, toMetadata, toText } from "./fields.js";
import { HoldfastError, pathOf, refusal, retry, send } from "./http.js";
import { through } from "./middleware.js";
import { traceSubmission, withTrace } from "./tracing.js";

/** @typedef {import("../index.js").JobRecord} JobRecord */
/** @typedef {import("../index.js").NewJob} NewJob */
/** @typedef {{ status: number, answer: JobRecord }} Receipt The status is 201 for a new job, and 200 for a job that existed. */
/** @typedef {(queue: string, id: string, fields: object) => Promise<Receipt>} Deliver */
/** @typedef {{ text: string, resolve(receipt: Receipt): void, reject(error: unknown): void }} Entry */
/** @typedef {{ mayRepeatEnded?: boolean }} Rules */

export class BatchError extends HoldfastError {
  name = "BatchError";

  /** @param {(import("./handle.js").JobHandle | Error)[]} results */
  constructor(results) {
    const errors = results.filter((result) => result instanceof Error);
    const [first] = errors;
    const { status, code } = first instanceof HoldfastError ? first : { status: 0, code: "not_sent" };
    super(status, code, `${errors.length} of ${results.length} jobs failed, the first at index ${results.indexOf(first)}: ${first.message}`);
    this.retryable = errors.every((error) => error instanceof HoldfastError && error.retryable);
    this.results = results;
  }
}

export class Submitter {
  /** @type {import("../index.js").SubmitMiddleware[]} */
  middleware = [];
  #client;
  #settings;
  #log;
  /** @type {Map<string, Promise<void>>} The pending queue creations, so that the jobs of a batch share one call. */
  #creations = new Map();

  /**
   * @param {{ call: import("./http.js").Call, createQueue(queue: string): Promise<void> }} client
   * @param {() => import("./http.js").Settings} settings
   * @param {(line: string) => void} log
   */
  constructor(client, settings, log) {
    this.#client = client;
    this.#settings = settings;
    this.#log = log;
  }

  /**
   * @param {string} queue
   * @param {NewJob} job
   * @param {Rules} [rules]
   */
  submit(queue, job, rules) {
    /** @type {Deliver} */
    const put = (queue, id, fields) => this.#client.call("PUT", pathOf("jobs", queue, id), fields, { expect: "state", withStatus: true });
    return this.#prepare(queue, job, put, rules);
  }

  /**
   * Returns a promise for each job. Each job passes through the middleware separately, and jobs that are ready together share requests.
   * @param {string} queue
   * @param {NewJob[]} jobs
   * @param {Rules} [rules]
   */
  submitMany(queue, jobs, rules) {
    /** @type {Map<string, Entry[]>} Unsent entries by queue, since middleware may change a job's queue. */
    const waiting = new Map();
    /** @type {Promise<void>} Requests are chained, so that the jobs keep their order. */
    let sending = setImmediate();
    /** @type {Deliver} */
    const gather = (queue, id, fields) =>
      new Promise((resolve, reject) => {
        const entries = waiting.get(queue) ?? [];
        entries.push({ text: JSON.stringify({ id, ...fields }), resolve, reject });
        if (waiting.has(queue)) return;
        waiting.set(queue, entries);
        sending = sending.then(() => {
          waiting.delete(queue);
          return this.#sendAll(queue, entries);
        });
      });

    return jobs.map((job) => this.#prepare(queue, job, gather, rules));
  }

  /**
   * @param {string} queue
   * @param {NewJob} job
   * @param {Deliver} deliver
   * @param {Rules} rules
   * @returns {Promise<JobRecord>}
   */
  async #prepare(queue, { id, kind, payload = null, metadata, ...options }, deliver, { mayRepeatEnded } = {}) {
    const randomId = id === undefined || id === null ? newId() : undefined;
    const submission = { queue, id: randomId ?? String(toText("id", id)), kind, payload, metadata: toMetadata(metadata), options };
    const { tracing } = this.#settings();
    const createsQueue = taskOf(options)?.createsQueue;

    return through(tracing ? [traceSubmission, ...this.middleware] : this.middleware, submission, async () => {
      const { queue, id, kind, payload, options } = submission;
      checkOptions("a job", options, OPTIONS.job);

      const own = Object.keys(submission.metadata).length > 0 ? submission.metadata : undefined;
      const given = toFields({ ...options, group: options.group ?? undefined });
      const fields = { kind, payload: checkPayload(payload ?? null), ...given, on_failure: announceHook(options), metadata: tracing ? withTrace(own) : own };

      const { status, answer: record } = await deliver(queue, id, fields).catch(async (error) => {
        if (!createsQueue || !(error instanceof HoldfastError) || error.code !== "not_found") throw error;
        await this.#createQueue(queue);
        return deliver(queue, id, fields);
      });

      // A random id can only be repeated by the client's own retry.
      if (status === 200 && record.id === String(id) && id !== randomId && !mayRepeatEnded) rejectIfEnded(record);
      this.warnIfBlocked(id, record);
      return record;
    });
  }

  /**
   * Logs a warning if a quarantined job holds the submitted job's unique key. The new job will not run, and no error reports that.
   * @param {string} id
   * @param {JobRecord} answer
   */
  warnIfBlocked(id, { queue, id: holder, state }) {
    if (state !== "quarantined" || holder === String(id)) return;
    this.#log(`job ${queue}/${id} was not submitted: the quarantined job ${holder} holds its unique key (try: replay or discard that job, or leave out uniqueUntil: "ended")`);
  }

  /** @param {string} queue */
  #createQueue(queue) {
    if (!this.#creations.has(queue)) this.#creations.set(queue, this.#client.createQueue(queue).finally(() => this.#creations.delete(queue)));
    return this.#creations.get(queue);
  }

  /**
   * @param {string} queue
   * @param {Entry[]} entries
   */
  async #sendAll(queue, entries) {
    try {
      for (const batch of toBatches(entries, (entry) => entry.text)) await this.#sendBatch(queue, batch);
    } catch (error) {
      // Later batches would fail the same way. Rejecting an entry that is already settled has no effect.
      for (const entry of entries) entry.reject(error);
    }
  }

  /**
   * @param {string} queue
   * @param {Entry[]} batch
   */
  async #sendBatch(queue, batch) {
    const call = async () => {
      const text = `{"jobs":[${batch.map((entry) => entry.text)}]}`;
      const { results } = await send(this.#settings(), "POST", pathOf("jobs", queue), text, { expect: "results" });

      let failure;
      batch = batch.filter((entry, at) => {
        const error = refusal(results[at].status, results[at]);
        if (!error) entry.resolve({ status: results[at].status, answer: results[at].job });
        else if (error.retryable) failure = error;
        else entry.reject(error);
        return error?.retryable;
      });
      if (failure) throw failure;
    };

    try {
      await retry(this.#settings().retrySeconds, call);
    } catch (error) {
      if (!(error instanceof HoldfastError && error.status === 413)) throw error;
      for (const entry of batch) entry.reject(error);
    }
  }
}

/**
 * Throws if a submission has repeated the id of a job that will not run. The server treats that as any other repeat.
 * @param {JobRecord} job
 */
function rejectIfEnded({ queue, id, ...record }) {
  const state = record.next_state ?? record.state;
  if (state === "quarantined") {
    throw new HoldfastError(409, "job_quarantined", `job ${queue}/${id} is quarantined, so submitting its id again runs nothing (try: replay the job, or use another id)`);
  }
  if (state === "cancelled" || state === "discarded") {
    const advice = 'use another id. To debounce, use uniqueKey with uniqueUntil: "started" and replace: true';
    throw new HoldfastError(409, "job_ended", `job ${queue}/${id} was ${state}, so submitting its id again runs nothing (try: ${advice})`);
  }
}
