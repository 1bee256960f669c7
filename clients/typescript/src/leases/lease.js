// Keeps the lease of one job with heartbeats, which also carry its progress and its handler's timeout.

import { HoldfastError } from "../client/http.js";

/**
 * A job, from its claim until the main thread is done with it.
 * @typedef {object} Held
 * @property {string} queue
 * @property {string} id
 * @property {string} token The lease token, which the server calls `lease`.
 * @property {Lease} lease
 * @property {number} row The job's row on the board.
 * @property {number} arrived The arrival time, by `sharedClock`.
 * @property {number | null | undefined} timeoutSeconds The job's own timeout.
 * @property {number} waitedMillis Total time for which other jobs have blocked the event loop since this job started.
 * @property {boolean} isFinished Whether the main thread has reported the job's end.
 * @property {number | undefined} featureLevel The level of the server that delivered the job.
 * @property {Promise<unknown> | undefined} givenBack
 * @property {Promise<unknown> | undefined} waiting A pending wait request, whose response decides whether the lease ends.
 * @property {boolean} isSuspended Whether a wait has ended the lease.
 */

/**
 * @typedef {object} Keeper
 * @property {number} leaseSeconds
 * @property {(fields: object) => Promise<{ cancel?: boolean, cancelling?: boolean }>} heartbeat
 * @property {(reason: string) => void} stop
 * @property {(line: string) => void} log
 */

/** Delay before the first heartbeat, which confirms to the server that the claim arrived. A job that ends sooner confirms with its report. */
const CONFIRM_MILLIS = 25;
const NOTE_INTERVAL_MILLIS = 500;
/** The feature level from which a snooze has `ran`. A cluster stays below it during a rolling upgrade. */
const UNRUN_LEVEL = 27;

/**
 * Returns the fields of a snooze for a job whose handler was not called, so that the delivery does not count against the queue's rates.
 * @param {number} seconds
 * @param {number} featureLevel
 */
export const unrunFields = (seconds, featureLevel = 0) => ({ seconds, ran: featureLevel >= UNRUN_LEVEL ? false : undefined });

export class Lease {
  isReleased = false;
  #keeper;
  #millis;
  #expires;
  #lastSent = -Infinity;
  /** Time at which the next heartbeat is due. */
  #due = Infinity;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {Promise<void> | undefined} */
  #renewal;
  /** @type {object | undefined} */
  #notes;

  /** @param {Keeper} keeper */
  constructor(keeper) {
    this.#keeper = keeper;
    this.#millis = keeper.leaseSeconds * 1000;
    this.#expires = performance.now() + this.#millis;
    this.#renewAt(performance.now() + CONFIRM_MILLIS);
  }

  /**
   * @param {object} fields
   * @param {boolean} [canWait] Whether the fields go with the next periodic heartbeat.
   */
  note(fields, canWait) {
    this.#notes = { ...this.#notes, ...fields };
    if (!canWait) this.renewSoon();
  }

  renewSoon() {
    const soon = Math.max(performance.now() + CONFIRM_MILLIS, this.#lastSent + NOTE_INTERVAL_MILLIS);
    if (soon < this.#due) this.#renewAt(soon);
  }

  /**
   * Sends the report that ends the attempt. The server would count a heartbeat that arrives after the report as a late call. So the report
   * waits for a heartbeat in flight, and the next heartbeat is delayed for as long as is safe.
   * @template T
   * @param {() => Promise<T>} report
   */
  async end(report) {
    if (this.#renewal) await this.#renewal;
    if (this.#notes && "progress" in this.#notes) await this.#renew();
    this.#renewAt(Math.max(this.#due, this.#expires - this.#millis / 2));
    return report();
  }

  release() {
    this.isReleased = true;
    clearTimeout(this.#timer);
  }

  /** @param {number} due */
  #renewAt(due) {
    clearTimeout(this.#timer);
    this.#due = due;
    // Round to whole milliseconds, so that the jobs of one claim share a timer, and their heartbeats share a request.
    if (!this.isReleased && !this.#renewal) this.#timer = setTimeout(() => this.#renew(), Math.round(due - performance.now()));
  }

  #renew() {
    clearTimeout(this.#timer);
    this.#due = Infinity;
    return (this.#renewal = this.#heartbeat().then((pause) => {
      this.#renewal = undefined;
      this.#renewAt(Math.min(this.#due, performance.now() + pause));
    }));
  }

  /** Sends a heartbeat, and returns the delay until the next heartbeat. */
  async #heartbeat() {
    const interval = this.#millis / 3;
    const sent = (this.#lastSent = performance.now());
    try {
      const { cancel, cancelling } = await this.#sendNotes();
      if (cancel || cancelling) this.#keeper.stop("cancelled");
      this.#expires = sent + this.#millis;
      return interval;
    } catch (error) {
      if (!(error instanceof HoldfastError && error.retryable) || performance.now() >= this.#expires) {
        this.release();
        this.#keeper.stop("lease_lost");
      }
      return Math.min(interval / 4, 1000);
    }
  }

  /** Sends a heartbeat with the pending notes. If the server rejects the notes, resends without them to keep the lease. */
  async #sendNotes() {
    const notes = this.#notes;
    this.#notes = undefined;
    try {
      return await this.#keeper.heartbeat({ ...notes });
    } catch (error) {
      if (!notes || !(error instanceof HoldfastError)) throw error;
      if (error.retryable) this.#notes = Object.assign(notes, this.#notes);
      if (error.code !== "invalid") throw error;

      this.#keeper.log(`the server refused ${Object.keys(notes).join(" and ")}: ${error.message}`);
      return this.#keeper.heartbeat({});
    }
  }
}
