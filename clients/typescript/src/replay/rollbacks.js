// Runs the due undos of a job, for `steps.rollback` or after a cancel.

import { Permanent, Suspended } from "../values/errors.js";
import { at, placeOf } from "./order.js";
import { CANCEL_RECORD, UNDO_PREFIX, outputOf, restore } from "./parts.js";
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
      if (!this.#parts.get("step", done)) await this.#undoAll();
      await this.#record(done);
    }));
    return { place: -Infinity };
  }

  /** Runs the due undos of a cancelled job while its handler is parked, and then ends the run. */
  async cancel() {
    const message = "the job was cancelled";
    if (this.#parts.marks.size > 0) await this.#undoAll(CANCEL_RECORD);
    this.#run.halt({ error: new Permanent("cancelled", message), raised: new Suspended(message) });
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

  /** @param {string} [record] The step to record before the first undo. */
  async #undoAll(record) {
    const run = this.#run;
    await run.until(() => run.undos.undeclared === undefined || !run.isCatchingUp());
    const { undeclared } = run.undos;
    if (undeclared !== undefined) {
      throw new Permanent("undo_missing", `the undo of the step ${undeclared} is due, but the handler has not declared it (try: revert the deploy, and replay)`);
    }

    await this.settle();
    if (record) await this.#record(record);

    const steps = [...this.#parts.marks].flatMap((name) => this.#parts.get("step", name) ?? []);
    for (const step of steps.sort((a, b) => placeOf(b) - placeOf(a))) await this.#undo(step);
  }

  /** @param {import("../index.js").PartRecord} step */
  #undo(step) {
    const { undo, settings } = /** @type {import("./undos.js").Declaration} */ (this.#run.undos.declared.get(step.name));

    /** @param {string} key */
    const code = async (key) => {
      await undo(key, step.state === "failed" ? undefined : restore(step, outputOf(step), this.#delivery.attempt.handling.toHandle));
      return null;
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
