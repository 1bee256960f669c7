// The unfinished steps of a delivery: their attempts, their checkpoints, and which of them are running.

import { TIMEOUT_SECONDS_MAX } from "../values/timeout.js";

/** @typedef {import("./link.js").StepState} StepState */

/** Time by which an attempt outlasts a step's own timeout, so that the worker can record the timeout. */
const TIMEOUT_MARGIN_MILLIS = 5000;
/** Maximum number of running steps that the server keeps from a heartbeat. */
const ANNOUNCED_MAX = 100;

export class StepStates {
  #attempt;
  #link;
  /** @type {Map<string, StepState>} */
  #states;
  /** @type {Map<string, number | undefined>} The running steps, each with the deadline of its own timeout. */
  #running = new Map();
  /** @type {Promise<void> | undefined} */
  #announcement;

  /**
   * @param {import("./link.js").Attempt} attempt
   * @param {import("./link.js").Link} link
   */
  constructor(attempt, link) {
    this.#attempt = attempt;
    this.#link = link;
    this.#states = new Map(attempt.claim.steps?.map((state) => [state.name, { ...state }]));
  }

  /** @param {string} name */
  of(name) {
    const state = this.#states.get(name) ?? { name, attempts: 0 };
    this.#states.set(name, state);
    return state;
  }

  /**
   * Lists a step as running, so that the server can name it after a crash. The next periodic heartbeat carries the list.
   * @param {string} name
   * @param {number} [timeoutSeconds]
   */
  begin(name, timeoutSeconds) {
    this.#running.set(name, timeoutSeconds && performance.now() + timeoutSeconds * 1000);
    this.#noteRunning();
    if (timeoutSeconds) this.keepDeadlines();
  }

  /** @param {string} name */
  end(name) {
    if (this.#running.delete(name)) this.#noteRunning();
  }

  /** Sends the list of running steps now. Steps that begin together share the request. */
  announce() {
    return (this.#announcement ??= Promise.resolve().then(() => {
      this.#announcement = undefined;
      return this.#attempt.renew({ steps: this.#announced, step_timeout_seconds: this.#neededSeconds() });
    }));
  }

  /** Extends the worker's timer for the attempt beyond the timeouts of the running steps. Must be repeated after each restart of the timer. */
  keepDeadlines() {
    const seconds = this.#neededSeconds();
    if (seconds !== undefined) this.#attempt.timeout?.extend(seconds * 1000);
  }

  get #announced() {
    return [...this.#running.keys()].slice(0, ANNOUNCED_MAX);
  }

  #neededSeconds() {
    if (!this.#attempt.timeout) return undefined;
    const deadlines = [...this.#running.values()].filter((deadline) => deadline !== undefined);
    if (deadlines.length === 0) return undefined;

    const seconds = Math.ceil((Math.max(...deadlines) + TIMEOUT_MARGIN_MILLIS - performance.now()) / 1000);
    return Math.min(Math.max(seconds, 1), TIMEOUT_SECONDS_MAX);
  }

  #noteRunning() {
    this.#link.note(this.#attempt.claim, { steps: this.#announced }, true);
  }
}
