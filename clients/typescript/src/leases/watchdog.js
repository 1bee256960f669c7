// Protects the jobs of a process from the lease thread while the main thread's event loop is blocked.
//
// A job must not time out because another job blocks the loop, so a handler's timeout is extended by the blocked time.
// The server cannot extend a job's own timeout, so such a job is returned to its queue instead. If the loop stays
// blocked for a full lease after a timeout or a stop, the process exits.

import { writeSync } from "node:fs";
import { clearInterval, setInterval } from "node:timers";
import { setTimeout as sleep } from "node:timers/promises";
import { TIMEOUT_SECONDS_MAX, startMillisMax } from "../values/timeout.js";
import { PULSE_MILLIS, TIMED_OUT, UNKNOWN, sharedClock } from "./board.js";
import { exitProcess } from "./process.js";

/** @typedef {import("./lease.js").Held} Held */
/** @typedef {{ lastClaim: Promise<void>, isIdle: boolean, takeSteps(): void, unfinished(): Held[], giveBack(job: Held): unknown }} Leases */

/** Maximum blocked time counted per check. A longer gap means that the whole process was suspended, not that the event loop was blocked. */
const STEP_MILLIS_MAX = 500;
/** Time before a timeout at which a request must be sent to reach the server in time. */
const MARGIN_MILLIS = 750;
/** Extra delay beyond the main thread's start limit before the watchdog gives a job back, so that the two threads do not both act. */
const START_GRACE_MILLIS = 400;
/** Limits on a timeout's extension, because a handler that hangs in a busy worker must still time out. */
const EXTENSION_MAX = { timeouts: 10, millis: 86_400_000 };
/** Maximum time to wait for the last claims and reports before exiting. */
const EXIT_MILLIS = 5000;

/** The one watchdog of the lease thread. All workers share the event loop, so a job of one worker can block the jobs of the others. */
export class Watchdog {
  /** @type {Map<Leases, Watch>} */
  #watches = new Map();
  #timer = setInterval(() => this.#check(), PULSE_MILLIS);
  #checked = sharedClock();
  #pulse = 0;

  /**
   * @param {Leases} leases
   * @param {import("./board.js").Board} board
   * @param {import("./messages.js").Setup} setup
   */
  add(leases, board, setup) {
    const watch = new Watch(leases, board, setup);
    this.#watches.set(leases, watch);
    return watch;
  }

  /** @param {Leases} leases */
  remove(leases) {
    this.#watches.delete(leases);
  }

  #check() {
    const board = this.#watches.values().next().value?.board;
    if (!board) return;

    const now = sharedClock();
    const { pulse, running } = board;
    const blockedMillis = pulse === this.#pulse ? Math.min(now - this.#checked, STEP_MILLIS_MAX) : 0;
    [this.#pulse, this.#checked] = [pulse, now];

    for (const watch of this.#watches.values()) {
      const cause = watch.check(now, running, blockedMillis);
      if (!cause) continue;

      board.isExiting = true;
      return void this.#exit(`the event loop is blocked ${cause === "stop" ? this.#blameForStop(running) : cause}: giving the jobs back and exiting`);
    }
  }

  /** @param {number} running */
  #blameForStop(running) {
    const jobs = [...this.#watches.keys()].flatMap((leases) => leases.unfinished());
    return `beyond stopSeconds by ${namesOf(suspectsAmong(jobs, running)) || "code outside the worker's jobs"}`;
  }

  /** @param {string} line */
  async #exit(line) {
    clearInterval(this.#timer);

    try {
      // The worker's `log` and this thread's `console` both need the main thread.
      writeSync(2, `${line}\n`);
    } catch {
      // A closed or full standard error must not keep the process alive.
    }

    await Promise.race([Promise.all(this.#watches.keys().map(giveAllBack)), sleep(EXIT_MILLIS)]);
    await exitProcess();
  }
}

/** The watchdog's state for one worker. */
class Watch {
  #leases;
  #setup;
  #stopAt = Infinity;
  /** Time for which the loop has been blocked beyond a timeout or a stop. */
  #overdueMillis = 0;

  /**
   * @param {Leases} leases
   * @param {import("./board.js").Board} board
   * @param {import("./messages.js").Setup} setup
   */
  constructor(leases, board, setup) {
    this.board = board;
    this.#leases = leases;
    this.#setup = setup;
  }

  get isStuck() {
    return this.board.isExiting || this.#overdueMillis > (this.#setup.leaseSeconds * 1000) / 2;
  }

  /**
   * Protects the worker's jobs. If the process must exit, returns the cause: "stop", or the words for a timeout.
   * @param {number} now
   * @param {number} running
   * @param {number} blockedMillis Time for which the loop has been blocked since the last check.
   */
  check(now, running, blockedMillis) {
    this.#stopAt = this.board.isStopping ? Math.min(this.#stopAt, now + this.#setup.stopSeconds * 1000) : Infinity;

    if (blockedMillis === 0) this.#overdueMillis = 0;
    if (blockedMillis === 0 && this.#leases.isIdle) return undefined;

    if (blockedMillis > 0) this.#leases.takeSteps();
    const jobs = this.#leases.unfinished();
    for (const job of jobs) this.#protect(job, now, running === UNKNOWN || running === job.row ? 0 : blockedMillis);

    const cause = blockedMillis > 0 ? this.#overdueCause(jobs, running, now) : undefined;
    this.#overdueMillis = cause ? this.#overdueMillis + blockedMillis : 0;
    return this.#overdueMillis > this.#setup.leaseSeconds * 1000 ? cause : undefined;
  }

  /**
   * @param {Held} job
   * @param {number} now
   * @param {number} waitedMillis Time for which other jobs have blocked the loop since the last check.
   */
  #protect(job, now, waitedMillis) {
    const deadline = this.board.deadline(job.row);
    if (deadline === 0) {
      if (now - job.arrived > startMillisMax(job.timeoutSeconds) + START_GRACE_MILLIS) this.#leases.giveBack(job);
      return;
    }

    if (this.#leftMillis(job, now) + waitedMillis < 0) return;
    job.waitedMillis += waitedMillis;
    const extension = job.timeoutSeconds ? 0 : Math.min(job.waitedMillis, deadline * EXTENSION_MAX.timeouts, EXTENSION_MAX.millis);
    if (waitedMillis > 0 && extension === job.waitedMillis) {
      this.board.setExtension(job.row, extension);
      job.lease.note({ timeout_seconds: Math.min(Math.ceil((deadline + extension + MARGIN_MILLIS) / 1000), TIMEOUT_SECONDS_MAX) });
    }

    if (job.waitedMillis - extension > deadline / 2 && this.#leftMillis(job, now) < MARGIN_MILLIS) this.#leases.giveBack(job);
  }

  /**
   * @param {Held} job
   * @param {number} now
   */
  #leftMillis({ row, arrived }, now) {
    return arrived + (this.board.deadline(row) || Infinity) + this.board.extension(row) - now;
  }

  /**
   * Returns the cause if the loop is blocked beyond a timeout or a stop.
   * @param {Held[]} jobs
   * @param {number} running
   * @param {number} now
   */
  #overdueCause(jobs, running, now) {
    if (running === TIMED_OUT) return "by a handler that was abandoned after its timeout";
    const late = suspectsAmong(jobs, running).filter((job) => this.#leftMillis(job, now) < 0);
    if (late.length > 0) return `beyond the timeout of ${namesOf(late)}`;
    return now > this.#stopAt ? "stop" : undefined;
  }
}

/** @type {(jobs: Held[], running: number) => Held[]} */
const suspectsAmong = (jobs, running) => jobs.filter(({ row }) => running === UNKNOWN || running === row);

/** @param {Held[]} jobs */
const namesOf = (jobs) => jobs.map(({ queue, id }) => `job ${queue}/${id}`).join(" or ");

/** @param {Leases} leases */
async function giveAllBack(leases) {
  // Wait for a pending claim, which would otherwise take the jobs again.
  await leases.lastClaim;
  await Promise.all(leases.unfinished().map((job) => leases.giveBack(job)));
}
