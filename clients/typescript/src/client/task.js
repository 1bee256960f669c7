// A job kind bundled with its queue and default options, so that submitters pass only the payload.

import { inspect } from "node:util";
import { OPTIONS, checkOptions } from "../values/options.js";
import { TASK } from "./fields.js";
import { enqueue } from "./outbox.js";
import { settingsOf } from "./settings.js";

/** @typedef {import("../index.js").JobOptions} JobOptions */
/** @typedef {{ submit(queue: string, job: import("../index.js").NewJob): Promise<unknown>, submitMany(queue: string, jobs: import("../index.js").NewJob[]): Promise<unknown> }} Submitting */

/** The options that a task may compute from the payload. */
const COMPUTED = /** @type {const} */ (["group", "uniqueKey"]);

export class Task {
  #client;
  #defaults;

  /**
   * @param {Submitting} client
   * @param {string} kind
   * @param {import("../index.js").TaskDefaults<any>} defaults
   * @param {Omit<import("./fields.js").TaskNote, "payloadVersion">} note
   */
  constructor(client, kind, defaults, note) {
    this.queue = note.queue;
    this.kind = kind;
    /** @type {import("./fields.js").TaskNote} */
    this[TASK] = { ...note, payloadVersion: defaults.payloadVersion ?? 1 };
    this.#client = client;
    this.#defaults = defaults;
  }

  /**
   * @param {unknown} payload
   * @param {JobOptions} options
   */
  newJob(payload, options = {}) {
    checkOptions(`a job of the task ${this.kind}`, options, OPTIONS.job);
    const job = { ...this.#defaults, ...options, kind: this.kind, payload, [TASK]: this[TASK] };

    for (const name of COMPUTED) {
      const compute = this.#defaults[name];
      // An unset variable at the call must not drop the group or the key.
      if (typeof compute === "function" && options[name] === undefined) job[name] = this.#checkComputed(name, compute(payload));
    }
    return /** @type {import("../index.js").NewJob} */ (job);
  }

  /**
   * @param {unknown} payload
   * @param {JobOptions} [options]
   */
  async submit(payload, options) {
    return this.#client.submit(this.queue, this.newJob(payload, options));
  }

  /**
   * @param {import("../index.js").Transaction} connection
   * @param {unknown} payload
   * @param {JobOptions & import("../index.js").EnqueueOptions} options
   */
  async enqueue(connection, payload, { table, tracing = settingsOf(this.#client).tracing, ...options } = {}) {
    return enqueue(connection, this.queue, this.newJob(payload, options), { table, tracing });
  }

  /**
   * @param {Iterable<unknown>} payloads
   * @param {import("../index.js").SubmitOptions} options
   */
  async submitMany(payloads, options = {}) {
    checkOptions("submitMany", options, OPTIONS.job.filter((name) => name !== "id"));
    return this.#client.submitMany(this.queue, Array.from(payloads, (payload) => this.newJob(payload, options)));
  }

  /**
   * @param {string} name
   * @param {unknown} value
   */
  #checkComputed(name, value) {
    if ((typeof value === "string" && value !== "") || typeof value === "bigint" || (typeof value === "number" && !Number.isNaN(value))) return value;
    throw new TypeError(`the ${name} function of the task ${this.kind} must return a number or a text that is not empty, got ${inspect(value, { depth: 0 })}`);
  }
}
