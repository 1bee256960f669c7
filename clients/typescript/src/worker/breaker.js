// The circuit breaker of one job kind. While most runs fail, single jobs probe whether the fault has cleared, and the
// other jobs go back to the queue. An outage must not use up their attempts, and a healthy worker may be able to run
// them.

const RECENT_RUNS = 20;
/** The pause after a failed probe, which doubles each time. */
const PAUSE_MILLIS = { min: 50, max: 1000 };
/** Multiplier of the pause for a job that has failed before. Each failure lengthens a job's backoff, so new jobs are preferred as probes. */
const PAUSES_BEFORE_RETRY = 5;
const SNOOZE_SECONDS_MAX = 900;
/** The fraction of the time spent rejecting jobs that is added to a snooze. */
const SNOOZE_GROWTH = 0.25;

export class Breaker {
  running = 0;
  /** @type {boolean[]} Whether each recent run failed. */
  #recent = [];
  /** @type {number | undefined} */
  #openedAt;
  #failedAt = 0;
  #pauseMillis = 0;
  #kind;
  #log;

  /**
   * @param {string | null} kind
   * @param {(line: string) => void} log
   */
  constructor(kind, log) {
    this.#kind = kind;
    this.#log = log;
  }

  get isOpen() {
    return this.#openedAt !== undefined;
  }

  /** Returns whether a job with this attempt number may start now. */
  admits(attempt = 1) {
    if (!this.isOpen) return true;
    return this.running === 0 && performance.now() >= this.#failedAt + this.#pauseMillis * (attempt > 1 ? PAUSES_BEFORE_RETRY : 1);
  }

  /**
   * Returns the snooze for a job that was not admitted. A snoozed job returns to the front of its queue, so the snooze grows until the
   * worker reaches jobs of other kinds.
   * @param {number} refusingSince The time since which claims have returned only jobs with open breakers.
   */
  snoozeSeconds(refusingSince) {
    const seconds = Math.min(1 + ((performance.now() - refusingSince) * SNOOZE_GROWTH) / 1000, SNOOZE_SECONDS_MAX);
    return Math.round(seconds * (1 + Math.random()));
  }

  /**
   * Records the outcome of a run. Snoozed, unsupported and cancelled runs are ignored. A run that reached a wait counts as healthy, because
   * workflows may succeed only days later, and until then only their few failures would be counted.
   * @param {import("./outcome.js").Outcome | undefined} outcome
   */
  record(outcome) {
    if (!outcome || outcome.step === "snooze" || outcome.fields.class === "unsupported" || outcome.fields.code === "cancelled") return;

    const hasFailed = outcome.fields.class === "transient";
    if (!this.isOpen) {
      this.#recent.push(hasFailed);
      if (this.#recent.length > RECENT_RUNS) this.#recent.shift();
      if (hasFailed && this.#recent.filter(Boolean).length > RECENT_RUNS / 2) {
        this.#openedAt = performance.now();
        this.#log(`circuit breaker opened for kind ${this.#kind}: most recent runs failed, so its jobs run one at a time until one succeeds`);
      }
    } else if (hasFailed) {
      this.#failedAt = performance.now();
      this.#pauseMillis = Math.min(Math.max(2 * this.#pauseMillis, PAUSE_MILLIS.min), PAUSE_MILLIS.max);
    } else if (outcome.step === "succeed" || outcome.step === "wait") {
      [this.#openedAt, this.#recent, this.#pauseMillis] = [undefined, [], 0];
      this.#log(`circuit breaker closed for kind ${this.#kind}`);
    }
  }
}
