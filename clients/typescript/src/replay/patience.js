// Decides how long a run waits for a branch that is blocked outside its steps: in ordinary I/O, or in the queue of a
// limiter that another job of this process holds. Node.js does not show what a branch is blocked on, so these are
// guesses. The engine has no others.

import { clearTimeout, setTimeout } from "node:timers";

/** Time for a branch without a sign of I/O. It covers quick I/O that shows no sign, and is the price of each promise that never settles. */
export const IDLE_MILLIS = 1000;
/** Time for a branch with a sign of I/O, if nothing shows that the run needs the branch. It may be a background loop that never ends. */
export const IO_MILLIS = 10_000;
/** Time for a branch with a sign of I/O that the run needs, as it does to reach a recorded part. It exceeds common request timeouts. */
export const CATCH_UP_MILLIS = 30_000;
/**
 * Number of calls that are rejected after a handler was left: twice a job's limit of parts. Further calls stay pending, because a loop that
 * catches every error and retries would block the event loop.
 */
export const REJECTED_CALLS_MAX = 2000;

/** Interval at which a running job polls its waits. */
export const POLL_MILLIS = 1000;
/** Time before the attempt's timeout at which all waiting ends, so that the job can still be reported. */
const TIMEOUT_MARGIN_MILLIS = 500;

/** @typedef {{ millis: number, name?: string }} Late A branch that went on after a suspension: how much later, and with which call. */

/** @type {Set<{ isWorking: boolean }>} The attempts that the workers of this process are running. */
export const runningAttempts = new Set();

export class Patience {
  #attempt;
  #wake;
  /** Time at which the handler last made a call or got an outcome. */
  #activeAt = performance.now();
  /** @type {{ isWorking: boolean }[] | undefined} The attempts that were running when the handler became blocked. Later ones queue behind it. */
  #neighbours;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #wakeAt = Infinity;

  /**
   * @param {import("./link.js").Attempt} attempt
   * @param {() => void} wake
   */
  constructor(attempt, wake) {
    this.#attempt = attempt;
    this.#wake = wake;
  }

  get idleMillis() {
    return performance.now() - this.#activeAt;
  }

  /** Whether another job may be about to release a limiter. */
  get areNeighboursWorking() {
    this.#neighbours ??= [...runningAttempts].filter((attempt) => attempt !== this.#attempt);
    return this.#neighbours.some((attempt) => runningAttempts.has(attempt) && attempt.isWorking);
  }

  /** Whether the job can keep its slot for another poll. */
  get canStay() {
    return !this.#attempt.isStopping && this.#leftMillis > 0;
  }

  restart() {
    this.#activeAt = performance.now();
    this.#neighbours = undefined;
  }

  /**
   * Returns whether the handler has been inactive for less than `millis`, and then schedules a turn.
   * @param {number} millis
   */
  waitsFor(millis) {
    const leftMillis = Math.min(millis - this.idleMillis, this.#leftMillis);
    if (leftMillis > 0) this.wakeIn(Math.min(leftMillis, POLL_MILLIS));
    return leftMillis > 0;
  }

  /** @param {number} millis */
  wakeIn(millis) {
    const wakeAt = performance.now() + millis;
    if (wakeAt >= this.#wakeAt) return;

    clearTimeout(this.#timer);
    this.#wakeAt = wakeAt;
    this.#timer = setTimeout(() => {
      this.#wakeAt = Infinity;
      this.#wake();
    }, Math.ceil(millis));
  }

  close() {
    clearTimeout(this.#timer);
    this.#wakeAt = -Infinity;
  }

  get #leftMillis() {
    return (this.#attempt.timeout?.leftMillis() ?? Infinity) - TIMEOUT_MARGIN_MILLIS;
  }
}

/**
 * Returns how long a handler that only waits must be inactive before it is suspended.
 * @param {Late | undefined} late The branch for which an earlier run of the delivery was suspended too early.
 * @param {{ hasReachedLate: boolean, isInIo: boolean }} run
 */
export function suspensionDelayMillis(late, { hasReachedLate, isInIo }) {
  if (late && !hasReachedLate) return 2 * late.millis + IDLE_MILLIS;
  return late || isInIo ? IDLE_MILLIS : 0;
}

/**
 * Returns how long an undo runs before the parked calls are released, because it may be queued for a limiter that their branches hold.
 * @param {import("./link.js").Attempt} attempt
 * @param {number} [timeoutSeconds] The step's own timeout.
 */
export function undoDelayMillis({ claim, timeout }, timeoutSeconds) {
  const jobMillis = timeout?.leftMillis() ?? (claim.timeout_seconds ?? Infinity) * 1000;
  return Math.max(Math.min(CATCH_UP_MILLIS, jobMillis / 3, ((timeoutSeconds ?? Infinity) * 1000) / 3), 0);
}
