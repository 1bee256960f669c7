// The pending waits of a run.

/** @typedef {import("../index.js").PartRecord} Part */
/** @typedef {import("./parts.js").Wait} Wait */
/** @typedef {{ wait: Wait, call: import("./call.js").Call, resolve(part: Part | undefined): void }} Pending */

/** The waits that end without a part of their own. */
const ENDING_WITHOUT_PART = ["gather", "retry", "cancelled_children"];

/** @param {Wait} wait */
const takesMessage = (wait) => wait.for === "message" || wait.for === "select";

export class Waits {
  /** @type {Set<Pending>} */
  pending = new Set();
  /** Time of the response to the last poll. */
  polledAt = -Infinity;
  #attempt;
  #parts;
  /** The sequence number on which the newest wait may depend. */
  #seen = 0;
  /** @type {{ size: number, seen: number } | undefined} The last poll, unless a wait has been added since. */
  #polled;

  /**
   * @param {import("./link.js").Attempt} attempt
   * @param {import("./parts.js").Parts} parts
   */
  constructor(attempt, parts) {
    this.#attempt = attempt;
    this.#parts = parts;
    parts.onChange = () => this.endFinished();
  }

  /**
   * Returns the part that has ended a wait, if there is one.
   * @param {Wait} wait
   */
  endOf(wait) {
    const { name, for: what, of } = wait;
    if (takesMessage(wait)) return this.#parts.get("message", name) ?? this.#parts.get("timer", name);
    if (what === "signal") return of === undefined ? this.#parts.get("signal", name) : (this.#parts.get("timer", name) ?? this.#parts.get("signal", of));
    return what === "time" || what === "gather" ? this.#parts.get("timer", name) : undefined;
  }

  /**
   * Adds a wait. Resolves to the part that ends the wait, or to undefined if the wait ends without one.
   * @param {import("./call.js").Call} call
   * @param {Wait} wait
   * @param {number} seen
   * @returns {Promise<Part | undefined>}
   */
  add(call, wait, seen) {
    this.#polled = undefined;
    this.#seen = seen;
    return new Promise((resolve) => this.pending.add({ wait, call, resolve }));
  }

  /**
   * Returns whether the server lacks this set. It binds a message only if the handler has seen every step, so then `seen` counts too.
   * @param {Wait[]} any
   * @param {number} seen
   */
  isNew(any, seen) {
    return this.#polled?.size !== any.length || (any.some(takesMessage) && this.#polled.seen !== seen);
  }

  /**
   * Starts the timers of new waits, and resolves the waits that are over.
   * @param {Wait[]} any
   * @param {number} seen
   */
  async poll(any, seen) {
    this.#polled = { size: any.length, seen };
    const cancelling = this.#attempt.isCancelled || undefined;

    const over = await this.#parts.waitForAny({ any, seen: any.some(takesMessage) ? seen : this.#seen, stay: true, cancelling });
    this.polledAt = performance.now();
    this.endFinished(any.filter(({ name }) => over?.includes(name)));
  }

  /**
   * Resolves the waits that have a part, and those in `over` that get none. A cancel ends the wait of a gather, which then has another.
   * @param {Wait[]} over
   */
  endFinished(over = []) {
    for (const pending of this.pending) {
      const { wait, resolve } = pending;
      const part = this.endOf(wait);
      const isOver = (ENDING_WITHOUT_PART.includes(wait.for) && over.includes(wait)) || (wait.for === "gather" && this.#attempt.isCancelled);
      if (!part && !isOver) continue;

      this.pending.delete(pending);
      resolve(part);
    }
  }
}
