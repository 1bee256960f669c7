// Polls the server for cancels of running jobs. A check only reads, so it can be far more frequent than a heartbeat.

import { toBatches } from "../client/fields.js";
import { pathOf, send } from "../client/http.js";
import { sharedClock } from "./board.js";

/** @typedef {import("./lease.js").Held} Held */

/** Time from a job's arrival to its first check, and between its checks. */
const INTERVAL_MILLIS = 1000;
/** Minimum time between two rounds, so that jobs that arrive one after another share their requests. */
const GAP_MILLIS = 500;
/** Time after which a check is given up, so that a lost response does not hold back the next round. */
const TIMEOUT_MILLIS = 2000;

export class Checks {
  #settings;
  /** @type {Map<Held, number>} The time at which the next check of each job is due. */
  #due = new Map();
  /** Whether a round is scheduled or running. */
  #isActive = false;

  /** @param {import("../client/http.js").Settings} settings */
  constructor(settings) {
    this.#settings = settings;
  }

  /** @param {Held} job */
  add(job) {
    this.#due.set(job, job.arrived + INTERVAL_MILLIS);
    if (!this.#isActive) this.#schedule(INTERVAL_MILLIS);
  }

  /** @param {Held} job */
  remove(job) {
    this.#due.delete(job);
  }

  async #round() {
    const now = sharedClock();
    const isDue = this.#due.values().some((due) => due <= now);
    const jobs = isDue ? [...this.#due.keys()].filter((job) => job.arrived + INTERVAL_MILLIS <= now) : [];
    for (const job of jobs) this.#due.set(job, now + INTERVAL_MILLIS);

    const batches = Map.groupBy(jobs.filter(isRunning), (job) => job.queue).values().flatMap((ofQueue) => toBatches(ofQueue, (job) => job.id));
    await Promise.all(batches.map((batch) => this.#check(batch)));

    const firstDue = this.#due.values().reduce((first, due) => Math.min(first, due), Infinity);
    const next = Math.max(firstDue, isDue ? now + GAP_MILLIS : now);
    if (this.#due.size > 0) this.#schedule(next - sharedClock());
    else this.#isActive = false;
  }

  /** @param {number} millis */
  #schedule(millis) {
    this.#isActive = true;
    setTimeout(() => this.#round(), Math.max(millis, 1)).unref();
  }

  /** @param {Held[]} jobs Jobs of one queue. */
  async #check(jobs) {
    const body = JSON.stringify({ reports: jobs.map(({ id }) => ({ id, step: "check" })) });

    try {
      const { results } = await send(this.#settings, "POST", pathOf("reports", jobs[0].queue), body, { timeoutMillis: TIMEOUT_MILLIS, expect: "results" });
      // Only a heartbeat has the lease, and so can distinguish a cancel from a lost lease.
      for (const [at, job] of jobs.entries()) if (results[at].cancel && isRunning(job)) job.lease.renewSoon();
    } catch {
      // The periodic heartbeats deliver a cancel too, and they handle an outage.
    }
  }
}

/** @param {Held} job */
const isRunning = ({ isFinished, waiting, lease }) => !isFinished && !waiting && !lease.isReleased;
