// One worker's part of the lease thread: it claims jobs, renews their leases and reports their steps, even while a
// handler blocks the main thread. Claims are made here too: a job that arrived on a blocked thread would get no heartbeats.

import { setImmediate } from "node:timers";
import { HoldfastError, logRenewals, pack, pathOf, queryOf, retry, send } from "../client/http.js";
import { Board, sharedClock } from "./board.js";
import { Checks } from "./checks.js";
import { serveHealth } from "./health.js";
import { Lease, unrunFields } from "./lease.js";
import { Mailbox } from "./mailbox.js";
import { watchSignals } from "./process.js";
import { drawOrder } from "./queues.js";
import { Reporter } from "./reporter.js";

/** @typedef {import("../replay/link.js").Claim} Claim */
/** @typedef {import("./lease.js").Held} Held */

// Short, because a stopping worker waits for its last claim: jobs in an abandoned response would count as crashed.
const CLAIM_WAIT_SECONDS = 2;
const CLAIM_JOBS_MAX = 100;
const LAST_STEPS = ["succeed", "fail", "snooze"];
/** @type {Record<string, { method: string, path: string, expect: string }>} The workflow calls, which cannot be batched with reports. */
const PARTS_CALLS = {
  parts: { method: "POST", path: "/parts", expect: "parts" },
  read: { method: "GET", path: "/parts", expect: "parts" },
  wait: { method: "POST", path: "/wait", expect: "state" },
  stay: { method: "POST", path: "/wait", expect: "state" },
};
/** Optional fields of a claim that the main thread reads. They are copied only if set, because each field slows down a message between threads. */
const OPTIONAL_FIELDS = /** @type {const} */ ([
  "checkpoint", "result", "crashes", "cancel", "group", "timeout_seconds", "own_max_attempts", "scheduled_at",
  "parts", "children", "parent", "key", "returns", "failures", "woken_by", "accepts_divergence", "backoff", "steps", "wait_names", "undos", "cleanup", "cancelling",
  "expires_at", "on_failure",
]);

export class Leases {
  lastClaim = Promise.resolve();
  #port;
  #setup;
  #board;
  #mailbox;
  #stepReporters;
  #heartbeatReporters;
  #checks;
  /** @type {Map<string, Held>} By lease. */
  #held = new Map();
  /** @type {number[]} */
  #freeRows = [];
  /** @type {import("./messages.js").FromThread | undefined} */
  #outgoing;
  #served = false;
  #reachesServer = false;
  #isClosed = false;
  /** @type {{ isStuck: boolean } | undefined} */
  #watch;
  /** @type {(() => void) | undefined} */
  #unwatch;
  /** @type {(() => void) | undefined} */
  #unwatchSignals;
  /** @type {{ url: string, close(): void } | undefined} */
  #probe;

  /**
   * @param {import("node:worker_threads").MessagePort} port
   * @param {import("./messages.js").Join["setup"]} setup
   */
  constructor(port, setup) {
    const { settings, queues, leaseSeconds } = (this.#setup = setup);
    this.#port = port;
    this.#board = new Board(setup.board);
    this.#mailbox = new Mailbox(setup.mailbox);
    this.#checks = new Checks(settings);

    /** @param {ConstructorParameters<typeof Reporter>[2]} options */
    const reporters = (options) => Object.fromEntries(queues.map((queue) => [queue.name, new Reporter(settings, queue.name, options)]));
    // Allow two requests, so that one can be in flight while the other is committed. Heartbeats have their own
    // reporters, and never queue behind steps.
    this.#stepReporters = reporters({ requestsMax: 2 });
    this.#heartbeatReporters = reporters({ timeoutMillis: Math.max(Math.floor((leaseSeconds * 1000) / 3), 1000) });

    port.on("message", (message) => this.#receive(message).catch(this.#crash));
    this.#serveHealth().then(
      () => port.postMessage({ probe: this.#probe?.url }),
      (error) => port.postMessage({ error: `the health probe cannot listen: ${error.message}` }),
    );
  }

  /**
   * Starts the duties that need a separate thread: watching the main thread and signals.
   * @param {import("./watchdog.js").Watchdog} watchdog
   */
  watch(watchdog) {
    this.#watch = watchdog.add(this, this.#board, this.#setup);
    this.#unwatch = () => watchdog.remove(this);
    if (!this.#setup.hearsSignals) return;
    this.#unwatchSignals = watchSignals((signal) => {
      this.#unwatchSignals?.();
      this.#board.isStopping = true;
      this.#message().signal = signal;
    });
  }

  get isIdle() {
    return this.#held.size === 0;
  }

  takeSteps() {
    for (const step of this.#mailbox.takeAll()) this.#take(step).catch(this.#crash);
  }

  unfinished() {
    return [...this.#held.values()].filter((job) => !job.isFinished);
  }

  /**
   * Returns a job to its queue without the main thread's help, and without counting an attempt.
   * @param {Held} job
   */
  giveBack(job) {
    if (job.givenBack || job.lease.isReleased) return job.givenBack;
    if (job.waiting) return job.waiting;

    const fields = this.#board.hasStarted(job.row) ? { seconds: 0 } : unrunFields(0, job.featureLevel);
    const snooze = () => this.#stepReporters[job.queue].send(job.id, "snooze", JSON.stringify({ lease: job.token, ...fields }));
    this.#message().stops.push([job.token, "given_back"]);
    job.lease.release();
    return (job.givenBack = job.lease.end(() => retry(this.#setup.leaseSeconds, snooze)).catch((error) => {
      this.#message().lines.push(`job ${job.queue}/${job.id}: cannot report snooze: ${error.code}`);
    }));
  }

  /** Ends all heartbeats and watches. The thread itself goes on for the other workers. */
  #end() {
    this.#isClosed = true;
    for (const token of this.#held.keys()) this.#forget(token);
    this.#unwatch?.();
    this.#unwatchSignals?.();
    this.#probe?.close();
  }

  /**
   * Fails this worker alone. An uncaught error would end the thread, and with it the heartbeats of all workers.
   * @param {unknown} error
   */
  #crash = (error) => {
    this.#end();
    this.#message().crash ??= error instanceof Error ? error : new Error(String(error));
  };

  async #serveHealth() {
    if (!this.#setup.health) return;
    this.#probe = await serveHealth(this.#setup.health, () => ({
      stuck: this.#watch?.isStuck ?? false,
      stopping: this.#board.isStopping,
      server_unreachable: !this.#reachesServer,
      breaker_open: this.#board.hasOpenBreaker,
    }));
  }

  /** @param {import("./messages.js").ToThread} message */
  async #receive({ step, release = [], claim, note, isStopping, isClosing }) {
    if (isClosing) {
      this.#end();
      return this.#port.close();
    }

    if (note) return this.#held.get(note[0])?.lease.note(note[1], note[2]);
    // A signal to a worker that is already stopping ends the process.
    if (isStopping) this.#unwatchSignals?.();

    this.takeSteps();
    if (step) this.#take(step).catch(this.#crash);
    for (const token of release) this.#forget(token);
    if (claim && !this.#isClosed && !this.#board.isExiting) this.lastClaim = this.#claim(claim).catch(this.#crash);
  }

  /** Returns the next message to the main thread. The message is sent at the end of this event loop iteration. */
  #message() {
    if (this.#outgoing) return this.#outgoing;
    setImmediate(() => {
      this.#port.postMessage(this.#outgoing);
      this.#outgoing = undefined;
    });
    return (this.#outgoing = /** @type {import("./messages.js").FromThread} */ ({ answers: [], stops: [], lines: [] }));
  }

  /** @param {import("./mailbox.js").Step} step */
  async #take({ ticket, queue, id, lease, step, body }) {
    if (step in PARTS_CALLS) return this.#call({ ticket, queue, id, lease, step, body });
    const report = () => this.#stepReporters[queue].send(id, step, body);
    const ending = LAST_STEPS.includes(step) ? this.#held.get(lease) : undefined;

    try {
      /** @type {{ cancel?: boolean, cancelling?: boolean }} */
      let response = {};
      if (ending) ending.isFinished = true;
      // The report of a timeout or a shutdown can arrive while a wait request is still pending.
      if (ending?.waiting) await ending.waiting;
      if (ending?.givenBack || ending?.isSuspended) await ending.givenBack;
      else response = await (ending ? ending.lease.end(report) : report());
      if (ending) this.#forget(lease);
      this.#message().answers.push([ticket, Boolean(response.cancel || response.cancelling)]);
    } catch (error) {
      this.#message().answers.push([ticket, false, pack(error)]);
    }
  }

  /** @param {import("./mailbox.js").Step} step */
  async #call({ ticket, queue, id, lease, step, body }) {
    const { settings } = this.#setup;
    const { method, path, expect } = PARTS_CALLS[step];
    const [query, sent] = method === "GET" ? [queryOf(JSON.parse(body).query ?? {})] : ["", body];
    const call = () => send(settings, method, pathOf("jobs", queue, id) + path + query, sent, { expect, served: true });
    const job = step === "wait" ? this.#held.get(lease) : undefined;

    try {
      const answering = job ? this.#wait(job, call) : call();
      if (job) job.waiting = answering.catch(() => {}).then(() => (job.waiting = undefined));
      const answer = await answering;
      this.#message().answers.push([ticket, false, undefined, answer]);
    } catch (error) {
      this.#message().answers.push([ticket, false, pack(error)]);
    }
  }

  /**
   * Sends a wait. A wait may end the lease, so heartbeats are held back as for a report. Heartbeats resume if the wait was already over.
   * @param {Held} job
   * @param {() => Promise<{ state: string }>} call
   */
  async #wait(job, call) {
    const answer = await job.lease.end(call);
    if (answer.state === "running") {
      job.lease.renewSoon();
    } else {
      job.isSuspended = job.isFinished = true;
      job.lease.release();
    }
    return answer;
  }

  /** @param {string} token */
  #forget(token) {
    const job = this.#held.get(token);
    if (!job) return;
    job.lease.release();
    this.#checks.remove(job);
    this.#held.delete(token);
    this.#freeRows.push(job.row);
  }

  /** @param {import("./messages.js").Wanted} wanted */
  async #claim(wanted) {
    const { settings, queues, name, leaseSeconds } = this.#setup;
    const asked = sharedClock();
    const order = drawOrder(queues);
    const fields = { ...wanted, worker: name, max: Math.min(wanted.max, CLAIM_JOBS_MAX), lease_seconds: leaseSeconds };
    // The workers of the thread share a role's session, whose failures must reach a worker that still runs.
    if (this.#watch) logRenewals(settings, (line) => this.#message().lines.push(line));

    try {
      // Send the claim with pending reports if possible, because two simultaneous requests would usually take two
      // commits.
      const along = await this.#stepReporters[order[0]].claim(fields);
      const jobs = along ?? (await this.#claimAlone(order, fields));
      if (this.#isClosed) return;

      const arrived = sharedClock();
      this.#served = this.#reachesServer = true;
      this.#message().claimed = { jobs: jobs.map((job) => compactClaim(job, this.#hold(job, arrived))), asked, arrived };
    } catch (error) {
      this.#reachesServer = false;
      this.#message().claimed = { jobs: [], asked, arrived: asked, error: pack(error) };
    }
  }

  /**
   * @param {string[]} order
   * @param {{ max: number }} fields
   * @returns {Promise<Claim[]>}
   */
  async #claimAlone(order, fields) {
    const [path, several] = order.length > 1 ? ["/claims", order] : [pathOf("claims", order[0])];
    // The first claim does not wait, so that the worker learns at once whether the endpoint is right. A worker with an
    // open breaker does not wait either, so that an idle healthy worker gets each job first.
    const waits = this.#served && !this.#board.hasOpenBreaker && !this.#setup.drains;
    const body = JSON.stringify({ ...fields, queues: several, wait_seconds: waits ? CLAIM_WAIT_SECONDS : 0 });

    return (await send(this.#setup.settings, "POST", path, body, { expect: "jobs", served: this.#served })).jobs;
  }

  /**
   * Starts the heartbeats of a job, and returns its row.
   * @param {Claim} job
   * @param {number} arrived
   */
  #hold(job, arrived) {
    const { queue, id, lease: token, timeout_seconds: timeoutSeconds, feature_level: featureLevel } = job;
    const { leaseSeconds } = this.#setup;
    const lease = new Lease({
      leaseSeconds,
      heartbeat: (fields) => this.#heartbeat(queue, id, { lease: token, lease_seconds: leaseSeconds, ...fields }),
      stop: (reason) => {
        this.#checks.remove(held);
        this.#message().stops.push([token, reason]);
      },
      log: (line) => this.#message().lines.push(`job ${queue}/${id}: ${line}`),
    });

    const row = this.#freeRows.pop() ?? this.#board.memory.firstRow + this.#held.size;
    this.#board.clear(row);

    /** @type {Held} */
    const held = { queue, id, token, lease, row, arrived, timeoutSeconds, featureLevel, waitedMillis: 0, isFinished: false, givenBack: undefined, waiting: undefined, isSuspended: false };
    this.#held.set(token, held);
    // A plain message, which has no digest, cannot be cancelled.
    if (job.digest && !job.cancel && !job.cancelling) this.#checks.add(held);
    return row;
  }

  /**
   * @param {string} queue
   * @param {string} id
   * @param {object} fields
   */
  async #heartbeat(queue, id, fields) {
    try {
      const answer = await this.#heartbeatReporters[queue].send(id, "heartbeat", JSON.stringify(fields));
      this.#reachesServer = true;
      return answer;
    } catch (error) {
      this.#reachesServer = error instanceof HoldfastError && !error.retryable;
      throw error;
    }
  }
}

/**
 * @param {Claim} job
 * @param {number} row
 * @returns {Claim}
 */
function compactClaim(job, row) {
  const { id, queue, kind, attempt, lease, payload, body, payload_version, metadata, max_attempts, feature_level, digest, created, run_at } = job;
  const claim = { id, queue, kind, attempt, lease, payload, body, payload_version, metadata, max_attempts, feature_level, digest, created, run_at, row };
  for (const name of OPTIONAL_FIELDS) if (job[name] || job[name] === "") Reflect.set(claim, name, job[name]);
  if (job.on_failure) Object.assign(claim, { error: job.error, error_code: job.error_code, failed_step: job.failed_step });
  return claim;
}
