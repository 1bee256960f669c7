// Decides which claimed job starts next, and how many more to claim.
//
// A job holds a slot from its start until the server confirms its report, so a handler that kills the process cannot
// lose a finished job. The claim for that slot does not wait for the confirmation.

import { Breakers } from "./breaker.js";
import { SUSPENDED, failure } from "./outcome.js";

/** @typedef {import("./execution.js").Execution} Execution */

export class Slots {
  /** @type {number | undefined} The time since which claims have returned only jobs with open breakers. */
  #refusingSince;
  #concurrency;
  #log;
  #handling = 0;
  #taken = 0;
  /** @type {Set<Execution>} Claimed jobs that wait for a slot, in order. */
  #ready = new Set();
  /** @type {Execution | undefined} A job that crashed two workers in a row runs alone, so that it cannot take others down with it. */
  #suspect;
  /** Whether claims pause until the running jobs end, because the suspect was given back and a claim would only fetch it again. */
  #isDraining = false;
  /** @type {Map<string | null, Breakers>} The breakers of the kinds that have a handler. */
  #breakers = new Map();

  /**
   * @param {number} concurrency
   * @param {(line: string) => void} log
   */
  constructor(concurrency, log) {
    this.#concurrency = concurrency;
    this.#log = log;
  }

  /** Whether the breaker of a whole kind is open. The breaker of a group never slows the worker down. */
  get hasOpenBreaker() {
    for (const breaker of this.#breakers.values()) if (breaker.isOpen) return true;
    return false;
  }

  /**
   * Returns how many jobs to claim. If the breakers of all kinds are open, only the next probe is claimed.
   * @param {import("./execution.js").Route[]} routes
   */
  wanted(routes) {
    if (this.#suspect || (this.#isDraining &&= this.#taken > 0)) return 0;
    const free = Math.max(Math.floor(this.#concurrency - this.#handling - this.#ready.size), 0);
    if (routes.length === 0 || !routes.every(({ kind }) => this.#breakers.get(kind)?.isOpen)) return free;
    // There are no jobs of a healthy kind to reach, so snoozes need not grow.
    this.#refusingSince = undefined;
    return [...this.#breakers.values()].some((breaker) => breaker.admits()) ? Math.min(free, 1) : 0;
  }

  /** Number of jobs that can start now. */
  get startable() {
    if (this.#suspect) return this.#taken === 0 ? 1 : 0;
    return Math.min(this.#ready.size, Math.floor(this.#concurrency - this.#taken));
  }

  /** @returns {Execution | undefined} The next job that can start. */
  get next() {
    return this.startable > 0 ? (this.#suspect ?? this.#ready.values().next().value) : undefined;
  }

  noteEmptyClaim() {
    this.#refusingSince = undefined;
  }

  /** @param {Execution} execution */
  add(execution) {
    if (execution.runsAlone) this.#suspect = execution;
    else this.#ready.add(execution);
  }

  /**
   * Removes a job that has not started.
   * @param {Execution} execution
   */
  remove(execution) {
    if (this.#suspect === execution) [this.#suspect, this.#isDraining] = [undefined, true];
    this.#ready.delete(execution);
  }

  /**
   * Gives the job a slot and returns "started", or returns the seconds to snooze if the job's breaker rejects it.
   * @param {Execution} execution
   * @returns {"started" | number}
   */
  admit(execution) {
    const breaker = this.#breakerOf(execution);
    const { claim } = execution.attempt;
    if (this.#ready.delete(execution) && breaker) {
      const seconds = breaker.groupSnoozeSeconds(claim.group, claim.attempt);
      if (seconds !== undefined) return seconds;
      if (!breaker.admits(claim.attempt)) return breaker.snoozeSeconds((this.#refusingSince ??= performance.now()));
    }

    if (!breaker?.isOpen) this.#refusingSince = undefined;
    breaker?.countRunning(claim.group, 1);
    this.#handling++;
    this.#taken++;
    return "started";
  }

  /**
   * Records that a handler has ended or was abandoned.
   * @param {Execution} execution
   * @param {import("./outcome.js").Outcome | undefined} outcome
   */
  handled(execution, outcome) {
    this.#handling--;
    const breaker = this.#breakerOf(execution);
    if (!breaker) return;

    const { group } = execution.attempt.claim;
    breaker.countRunning(group, -1);
    if (!(outcome === SUSPENDED && execution.hasStepFailed)) breaker.record(group, outcome);
  }

  /** @param {Execution} execution */
  stepFailed(execution) {
    this.#breakerOf(execution)?.record(execution.attempt.claim.group, failure("transient", "step"));
  }

  /** @param {Execution} execution */
  reported(execution) {
    this.#taken--;
    if (this.#suspect === execution) this.#suspect = undefined;
  }

  /** @param {Execution} execution */
  #breakerOf({ route }) {
    if (!route || route.isHook) return undefined;
    if (!this.#breakers.has(route.kind)) this.#breakers.set(route.kind, new Breakers(route.kind, this.#log));
    return this.#breakers.get(route.kind);
  }
}
