// The replay of a handler in one delivery. A delivery has one run, unless a wait ends or a cancel comes while the
// handler unwinds, or the handler was unwound too early.

import { Snooze } from "../values/errors.js";
import { inScope } from "../values/scope.js";
import { Parts } from "./parts.js";
import { Run } from "./run.js";
import { StepStates } from "./step-states.js";
import { Steps } from "./steps.js";

export class Replay {
  /** @type {Set<string>} */
  #warnings = new Set();

  /**
   * @param {import("./link.js").Attempt} attempt
   * @param {import("./link.js").Link} link
   */
  constructor(attempt, link) {
    const states = new StepStates(attempt, link);
    const parts = new Parts(attempt, link, () => states.keepDeadlines());

    /** @type {import("./run.js").Delivery} */
    this.delivery = { attempt, link, parts, states, warn: (warning) => this.#warn(warning) };
    this.run = new Run(this.delivery);
    this.steps = new Steps(this.run, this.delivery);
  }

  /** @param {() => Promise<unknown>} handler Retrying middleware may run the handler again. */
  follow(handler) {
    const { attempt } = this.delivery;
    const { claim } = attempt;

    if ((this.run.ending ?? this.run.stop) && !this.run.isLeaving) this.#renew();
    const { run, steps } = this;
    const recordsOwnCalls = claim.digest && !claim.queue.endsWith(".fifo");
    return recordsOwnCalls ? inScope({ attempt, run, record: steps.recordOwnCall }, () => run.follow(handler)) : run.follow(handler);
  }

  /** Suspends the job on its waits, and returns true. If a wait is already over, or the handler was still busy, prepares a new run instead. */
  async leave() {
    const { delivery } = this;
    const { stop, late, hasReachedLate, isQueued } = this.run;
    const waits = stop?.waits;
    if (!waits) return this.#renew();

    // A handler runs again only as long as each rerun gets further.
    if (late && (!delivery.late || hasReachedLate)) {
      delivery.late = late;
      return this.#renew();
    }
    if (isQueued) throw new Snooze(1);
    if (late) this.#warn("its handler was still busy outside its steps when it began to wait (try: move slow work into steps)");

    if (await delivery.parts.waitForAny(waits)) return this.#renew();
    delivery.parts.keep(waits.seen);
    return true;
  }

  #renew() {
    this.run = new Run(this.delivery);
    this.steps = new Steps(this.run, this.delivery);
    return false;
  }

  /** @param {string} warning */
  #warn(warning) {
    if (!this.#warnings.has(warning)) this.delivery.link.log(`job ${this.delivery.attempt.label}: ${warning}`);
    this.#warnings.add(warning);
  }
}
