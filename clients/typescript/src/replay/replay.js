// The replay of a handler in one delivery. A delivery has one run, unless a wait ends while the handler unwinds, or the
// handler was unwound too early.

import { Snooze, Suspended } from "../values/errors.js";
import { inScope } from "../values/scope.js";
import { Parts } from "./parts.js";
import { Path } from "./path.js";
import { Patience } from "./patience.js";
import { Run } from "./run.js";
import { StepStates } from "./step-states.js";
import { Steps } from "./steps.js";
import { Waits } from "./waits.js";

export class Replay {
  /** @type {import("./run.js").Delivery} */
  #delivery;

  /**
   * @param {import("./link.js").Attempt} attempt
   * @param {import("./link.js").Link} link
   */
  constructor(attempt, link) {
    const parts = new Parts(attempt, link);
    const states = new StepStates(attempt, link);
    parts.onRestart = () => states.keepDeadlines();

    this.#delivery = { attempt, link, parts, states, waits: new Waits(parts, attempt.claim), path: new Path(attempt, link), patience: new Patience() };
    this.run = new Run(this.#delivery);
    this.steps = new Steps(this.run, this.#delivery);
  }

  /** Whether the run was unwound for waits, which `leave` must send to the server. */
  get isLeaving() {
    return this.run.stop?.waits !== undefined;
  }

  /** @param {() => Promise<unknown>} handler Retrying middleware may run the handler again. */
  follow(handler) {
    const { attempt } = this.#delivery;
    const { claim } = attempt;

    if (this.run.hasEnded && !this.isLeaving) this.#renew();
    const { run, steps } = this;
    const recordsOwnCalls = claim.digest && !claim.queue.endsWith(".fifo");
    return recordsOwnCalls ? inScope({ attempt, run, record: steps.recordOwnCall }, () => run.follow(handler)) : run.follow(handler);
  }

  /**
   * @param {string} step
   * @param {string} checkpoint
   */
  noteCheckpoint(step, checkpoint) {
    this.#delivery.states.of(step).checkpoint = checkpoint;
  }

  /** Suspends the job on its waits. If a wait is already over, or the handler was still busy, prepares a new run instead. */
  async leave() {
    const { attempt, link, parts, patience } = this.#delivery;
    const { stop, late, order, isQueued, isCancelDue } = this.run;
    if (late && patience.grant(late)) return this.#renew();
    if (isQueued) throw new Snooze(1);

    const any = stop?.waits ?? [];
    if (late) link.log(`job ${attempt.label}: its handler was still busy outside its steps when it began to wait (try: move slow work into steps)`);

    const cancelling = (isCancelDue && stop?.isShielded) || undefined;
    if (await parts.waitForAny({ any, seen: order.seen, cancelling })) return this.#renew();

    parts.keep(order.seen);
    attempt.suspend(new Suspended({ seconds: 0, ...any[0] }));
  }

  #renew() {
    this.run = new Run(this.#delivery);
    this.steps = new Steps(this.run, this.#delivery);
  }
}
