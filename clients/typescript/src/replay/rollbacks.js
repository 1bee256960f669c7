// Runs the due undos of a job, for `steps.rollback` or after a cancel.

import { clearTimeout, setTimeout } from "node:timers";
import { Permanent, Suspended } from "../values/errors.js";
import { at, placeOf } from "./order.js";
import { CANCEL_RECORD, UNDO_PREFIX, keyOf, outputOf, restore } from "./parts.js";
import { CATCH_UP_MILLIS, undoDelayMillis } from "./patience.js";
import { Step } from "./step.js";

/** @type {import("./parts.js").Wait} */
const CHILDREN_WAIT = { name: "rollback", for: "cancelled_children" };

export class Rollbacks {
  #run;
  #delivery;
  #parts;
  /** Rollbacks run one at a time. */
  #last = Promise.resolve();
  /** @type {Promise<void> | undefined} */
  #settling;

  /**
   * @param {import("./run.js").Run} run
   * @param {import("./run.js").Delivery} delivery
   */
  constructor(run, delivery) {
    this.#run = run;
    this.#delivery = delivery;
    this.#parts = delivery.parts;
  }

  /** @param {import("./call.js").Call} call */
  async rollBack(call) {
    const done = `${call.name}:done`;
    if (!this.#parts.get("step", call.name)) await this.#run.begin(call);
    await this.#record(call.name);
    this.#run.overtakers++;

    await (this.#last = this.#last.then(async () => {
      const release = () => this.#run.release(call);
      // A replay releases the calls at once, because a branch that an earlier run released early may have recorded another rollback.
      if (this.#parts.get("step", done)) release();
      else await this.#undoAll(release);

      await this.#record(done);
      await this.#run.releaseUntilRest(call);
    }));
    return { place: -Infinity };
  }

  /** Runs the due undos of a cancelled job while its handler is parked, and then ends the run. */
  async cancel() {
    const message = "the job was cancelled";
    const raised = new Suspended(message);

    if (this.#parts.marks.size > 0) await this.#undoAll(() => this.#run.leave(raised), CANCEL_RECORD);
    this.#run.halt({ error: new Permanent("cancelled", message), raised });
  }

  /** Resolves when no step runs, each marked step has its outcome, and the job's children have been cancelled and have ended. */
  settle() {
    const run = this.#run;
    const isSettled = (/** @type {string} */ name) => !run.undos.declared.has(name) || this.#parts.get("step", name);

    return (this.#settling ??= (async () => {
      await run.until(() => run.runningSteps.size === 0 && this.#parts.marks.values().every(isSettled));
      if (this.#parts.hasChildren) await run.ask(CHILDREN_WAIT.name, "undo", (call) => run.wait(call, CHILDREN_WAIT).then(() => ({ place: -Infinity })));
      this.#settling = undefined;
    })());
  }

  /**
   * @param {() => void} release Rejects the parked calls, whose branches may hold a limiter that an undo needs.
   * @param {string} [record] The step to record before the first undo.
   */
  async #undoAll(release, record) {
    const run = this.#run;
    await run.until(() => run.undos.undeclared === undefined || !run.isCatchingUp());
    const { undeclared } = run.undos;
    if (undeclared !== undefined) {
      throw new Permanent("undo_missing", `the undo of the step ${undeclared} is due, but the handler has not declared it (try: revert the deploy, and replay)`);
    }

    await this.settle();
    if (record) await this.#record(record);

    const steps = [...this.#parts.marks].flatMap((name) => this.#parts.get("step", name) ?? []);
    for (const step of steps.sort((a, b) => placeOf(b) - placeOf(a))) {
      await this.#awaitCodeOf(step.name);
      await this.#undo(step, release);
    }
  }

  /**
   * Resolves when no attempt of a step is running in this worker. An attempt that has timed out could have its effect after the undo.
   * @param {string} name
   */
  async #awaitCodeOf(name) {
    const { attempt, states } = this.#delivery;
    const key = keyOf(attempt.claim, name);
    const running = () => attempt.handling.runningCode?.of(key) ?? [];
    if (running().length === 0) return;
    Promise.allSettled(running()).then(this.#run.wake);

    // The wait counts as a step with a timeout of its own, so that a shorter timeout of the job does not end it.
    states.begin(UNDO_PREFIX + name, CATCH_UP_MILLIS / 1000);
    try {
      await this.#run.hold(() => states.announce());
      if (await this.#run.within(() => running().length === 0, CATCH_UP_MILLIS)) return;
    } finally {
      states.end(UNDO_PREFIX + name);
    }

    const advice = "replay once it has ended, and make the step end on job.signal";
    throw new Permanent("undo_failed", `the undo of ${name} cannot begin, because an earlier attempt of the step is still running (try: ${advice})`);
  }

  /**
   * @param {import("../index.js").PartRecord} step
   * @param {() => void} release
   */
  #undo(step, release) {
    const { attempt } = this.#delivery;
    const { undo, settings } = /** @type {import("./undos.js").Declaration} */ (this.#run.undos.declared.get(step.name));

    /** @param {string} key */
    const code = async (key) => {
      const result = step.state === "failed" ? undefined : restore(step, outputOf(step), attempt.handling.toHandle);
      const timer = setTimeout(release, undoDelayMillis(attempt, settings.timeoutSeconds));
      try {
        await undo(key, result);
        return null;
      } finally {
        clearTimeout(timer);
      }
    };
    return this.#run.ask(UNDO_PREFIX + step.name, "undo", async (call) => at(await new Step(this.#run, this.#delivery, call, code, settings).finish()));
  }

  /**
   * Records a step without a result, unless an earlier run has. Resolves when the step has its turn among the outcomes.
   * @param {string} name
   */
  #record(name) {
    const run = this.#run;
    return run.ask(name, "undo", async () => {
      const known = this.#parts.get("step", name);
      run.hasRecorded ||= !known;
      return at(known ?? (await run.hold(() => this.#parts.record({ name, output: null, seen: run.seen }))));
    });
  }
}
