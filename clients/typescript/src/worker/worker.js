// The worker as a program declares it: its queues, options and handlers. engine.js runs it.

import { hostname } from "node:os";
import { types } from "node:util";
import { TASK, toFields } from "../client/fields.js";
import { handleOf } from "../client/handle.js";
import { Task } from "../client/task.js";
import { parseAddress } from "../leases/health.js";
import { chooseQueues, parseQueues } from "../leases/queues.js";
import { Kept, RunningCode } from "../replay/kept.js";
import { OPTIONS, checkOptions } from "../values/options.js";
import { checkFields } from "../values/rules.js";
import { word } from "../values/text.js";
import { toSeconds } from "../values/time.cjs";
import { TIMEOUT_SECONDS_MAX } from "../values/timeout.js";
import { Engine } from "./engine.js";

/** @typedef {import("../index.js").HandlerOptions<any> & { versions?: number[] }} RouteOptions */
/** @typedef {(kind: string, handler: (payload: any, job: import("../index.js").Job<any>) => unknown, options?: import("../index.js").TaskOptions<any>) => Task} Define */

export class Worker {
  #client;
  #queues;
  /** @type {Set<string>} */
  #taskQueues = new Set();
  /** @type {Kept<import("../replay/kept.js").Result>} */
  #keptResults = new Kept();
  /** @type {Kept<import("../index.js").PartRecord[]>} */
  #keptParts = new Kept();
  #runningCode = new RunningCode();
  /** @type {import("../values/recorded.js").ToHandle} */
  #toHandle = (job) => handleOf(this.#client, job);
  /** @type {import("./engine.js").Options} */
  #options;
  /** @type {Engine | undefined} */
  #engine;
  /** Whether `stop` was called before `run`, which ends that run at once. */
  #isStopDue = false;
  /** Whether the last run ended by a stop. A further `stop` is then a repeat, and does not affect the next run. */
  #isStopped = false;

  /**
   * @param {import("../client/client.js").Client} client
   * @param {Parameters<typeof parseQueues>[0]} queue
   * @param {import("../index.js").WorkerOptions} options
   */
  constructor(client, queue, options = {}) {
    checkOptions("Worker", options, OPTIONS.worker);
    const { concurrency = 1, leaseSeconds = 30, stopSeconds = 25, name, log = console.warn, maxAbandoned, middleware = [], createQueues = false, health, onFailure } = options;
    if (onFailure !== undefined) checkHandler("onFailure", onFailure);
    if (!(concurrency >= 1)) throw new RangeError("concurrency must be at least 1");

    this.#client = client;
    this.#queues = parseQueues(queue);
    this.#options = {
      concurrency: Number(concurrency),
      leaseSeconds: Math.ceil(toSeconds("leaseSeconds", leaseSeconds)),
      stopSeconds: toSeconds("stopSeconds", stopSeconds),
      name: word(name ?? `${hostname().slice(0, 50)}-${process.pid}`),
      log,
      maxAbandoned: maxAbandoned ?? Math.max(100, 10 * concurrency),
      createQueues,
      health: health ? parseAddress(health) : undefined,
      middleware: [...middleware],
      onFailure,
      routes: [],
    };
  }

  /**
   * @param {string | null} kind
   * @param {import("../index.js").Handler<any>} handler
   * @param {RouteOptions} options
   */
  on(kind, handler, options = {}) {
    checkOptions(`the handler of ${kind}`, options, OPTIONS.on);
    this.#addRoute(kind, handler, options, false);
    return this;
  }

  /**
   * @param {Task} task
   * @param {Parameters<Define>[1]} handler
   * @param {RouteOptions & { workflow?: boolean }} options
   */
  handle(task, handler, options = {}) {
    if (!(task instanceof Task)) throw new TypeError("handle needs a task, such as client.task(kind, { queue })");
    checkOptions(`the handler of ${task.kind}`, options, OPTIONS.handle);

    const served = this.#queues.map(({ name }) => name);
    if (!served.includes(task.queue)) throw new RangeError(`the task ${task.kind} uses the queue ${task.queue}, but the worker serves only ${served.join(", ")}`);

    this.#implement(task, handler, options, Boolean(options.workflow));
    return this;
  }

  /** @type {Define} */
  task(kind, handler, options = {}) {
    return this.#define(kind, handler, options, false);
  }

  /**
   * @param {string} kind
   * @param {Parameters<Define>[1]} handler
   * @param {import("../index.js").TaskOptions<any>} options
   */
  workflow(kind, handler, options = {}) {
    return this.#define(kind, handler, options, true);
  }

  /** @param {import("../index.js").AttemptMiddleware} middleware */
  use(middleware) {
    this.#options.middleware.push(middleware);
    return this;
  }

  stop = () => {
    if (this.#engine) this.#engine.stop();
    else this.#isStopDue = !this.#isStopped;
  };

  /** @param {import("../index.js").RunOptions} options */
  async run(options = {}) {
    checkOptions("run", options, ["queues"]);
    return this.#run(options.queues, false);
  }

  /** @param {import("../index.js").RunOptions} options */
  async drain(options = {}) {
    checkOptions("drain", options, ["queues"]);
    return this.#run(options.queues || [...new Set([...this.#queues.map(({ name }) => name), ...this.#taskQueues])], true);
  }

  /**
   * @param {string | null} kind
   * @param {import("../index.js").Handler<any>} handler
   * @param {RouteOptions} options
   * @param {boolean} isWorkflow
   */
  #addRoute(kind, handler, { versions = [1], decode, timeoutSeconds: timeout, maxAttempts, backoff, bigints, output = false, onFailure }, isWorkflow) {
    const { routes } = this.#options;
    checkHandler("a handler", handler);
    if (onFailure !== undefined) checkHandler("onFailure", onFailure);
    if (onFailure && kind === null) throw new TypeError("a handler of plain messages cannot have onFailure, because the server knows hooks by kind");

    const timeoutSeconds = toSeconds("timeoutSeconds", timeout);
    if (timeoutSeconds !== undefined && !(timeoutSeconds > 0 && timeoutSeconds <= TIMEOUT_SECONDS_MAX)) {
      throw new RangeError("timeoutSeconds must be above 0 and at most 30 days, such as 60");
    }
    checkFields({ max_attempts: maxAttempts });
    checkVersions(kind, versions, routes);

    const kept = { keptResults: this.#keptResults, keptParts: this.#keptParts, runningCode: this.#runningCode };
    const handling = { isWorkflow, output, bigints, ...kept, toHandle: this.#toHandle };
    const route = { kind, handler, versions, decode, timeoutSeconds, maxAttempts, backoff: backoffFields(backoff), onFailure, ...handling };
    routes.push(route);
    return route;
  }

  /**
   * @param {string} kind
   * @param {Parameters<Define>[1]} handler
   * @param {import("../index.js").TaskOptions<any>} options
   * @param {boolean} isWorkflow
   */
  #define(kind, handler, options, isWorkflow) {
    checkOptions(`the ${isWorkflow ? "workflow" : "task"} ${kind}`, options, OPTIONS.task);
    const { queue = this.#queues[0].name, decode, timeoutSeconds, backoff, bigints, output, onFailure, ...defaults } = options;

    const task = new Task(this.#client, kind, defaults, { queue, output, createsQueue: this.#options.createQueues });
    this.#implement(task, handler, { decode, timeoutSeconds, maxAttempts: defaults.maxAttempts, backoff, bigints, onFailure }, isWorkflow);
    this.#taskQueues.add(queue);
    return task;
  }

  /**
   * @param {Task} task
   * @param {Parameters<Define>[1]} handler
   * @param {RouteOptions} options
   * @param {boolean} isWorkflow
   */
  #implement(task, handler, options, isWorkflow) {
    const note = task[TASK];
    const { versions = [note.payloadVersion], output = note.output } = options;
    checkHandler("a handler", handler);
    if (!versions.includes(note.payloadVersion)) throw new RangeError(`versions must include ${note.payloadVersion}, the payload version of the task ${task.kind}`);

    /** @type {import("../index.js").Handler<any>} */
    const handle = (job) => handler(job.payload, job);
    const { decode, timeoutSeconds, backoff, onFailure } = this.#addRoute(task.kind, handle, { ...options, versions, output }, isWorkflow);

    /** @type {import("../index.js").Handler<any>} */
    const rehearse = async (job) => {
      Object.assign(job, { timeoutSeconds: job.timeoutSeconds ?? timeoutSeconds ?? null });
      return handle(decode ? Object.assign(job, { payload: await decode(job.payload) }) : job);
    };
    note.rehearse = Object.assign(rehearse, { handling: { isWorkflow, output, backoff, toHandle: this.#toHandle } });
    note.hasHook ||= Boolean(onFailure ?? this.#options.onFailure);
  }

  /**
   * @param {import("../index.js").RunOptions["queues"]} chosen
   * @param {boolean} drains
   */
  async #run(chosen, drains) {
    if (this.#engine) throw new Error("the worker is already running");
    const queues = chosen ? chooseQueues(chosen, this.#queues, this.#taskQueues) : this.#queues;

    this.#engine = new Engine(this.#client, queues, this.#options, drains);
    if (this.#isStopDue) this.#engine.stop();
    this.#isStopDue = this.#isStopped = false;
    try {
      await this.#engine.run();
      this.#isStopped = true;
    } finally {
      this.#engine = undefined;
    }
  }
}

/**
 * Rejects a value that is no function, or a generator function. Calling a generator does not run its body, so jobs would succeed with
 * nothing done.
 * @param {string} what
 * @param {unknown} handler
 */
function checkHandler(what, handler) {
  if (typeof handler !== "function") throw new TypeError(`${what} must be a function, got ${typeof handler}`);
  if (types.isGeneratorFunction(handler)) throw new TypeError(`${what} cannot be a generator (try: a plain or async function)`);
}

/**
 * Throws if the versions clash with an existing handler. The first matching handler gets a job, so a catch-all may follow handlers for some
 * of its versions, as long as at least one version is left for the catch-all.
 * @param {string | null} kind
 * @param {number[]} versions
 * @param {import("./execution.js").Route[]} routes
 */
function checkVersions(kind, versions, routes) {
  const isOwn = (/** @type {number} */ version) => versions.includes(version);
  const taken = routes.flatMap((route) => (route.kind === kind && route.versions.some(isOwn) ? route.versions : []));
  if (taken.length === 0 || (taken.every(isOwn) && versions.some((version) => !taken.includes(version)))) return;
  throw new Error(`kind ${kind} already has a handler for version ${taken.find(isOwn)} (try: another kind or payload version)`);
}

/**
 * Returns a backoff as the server takes it, or throws if the server would reject it.
 * @param {import("../index.js").Backoff | undefined} backoff
 */
function backoffFields(backoff) {
  const fields = toFields({ backoff });
  checkFields(fields, "", "a handler");
  return fields.backoff ?? undefined;
}
