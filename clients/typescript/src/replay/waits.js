// The pending waits of a delivery.

import { IO_GRACE_MILLIS } from "./patience.js";

/** @typedef {import("../index.js").PartRecord} Part */
/** @typedef {import("./parts.js").Wait} Wait */
/** @typedef {{ wait: Wait, call: import("./call.js").Call, resolve(part: Part | undefined): void }} Pending */

/** The waits that end without a part of their own. */
const ENDING_WITHOUT_PART = ["gather", "retry"];

export class Waits {
  /** Whether a wait has been added since the set was sent. */
  hasNew = false;
  #parts;
  /** @type {Map<string, Pending>} The waits that the run has requested, by name. */
  #pending = new Map();
  /** @type {Map<string, Wait>} The waits whose timers are running on the server. */
  #started = new Map();
  /** Whether earlier deliveries may have left waits that are not in `#started`. */
  #mayHaveEarlier;
  /** @type {Set<string>} The waits that the handler has given up. */
  #dropped = new Set();
  /** @type {string[]} The names of the waits that earlier deliveries have left. */
  #earlier;
  #seen = 0;
  /** @type {number | undefined} The time until which polls are postponed for a receive that the run has not reached. */
  #postponedUntil;

  /**
   * @param {import("./parts.js").Parts} parts
   * @param {import("./link.js").Claim} claim
   */
  constructor(parts, claim) {
    this.#parts = parts;
    this.#mayHaveEarlier = Boolean(claim.woken_by || claim.parts || claim.attempt > 1);
    this.#earlier = claim.wait_names ?? [];
    parts.onChange = () => this.#end([]);
  }

  get size() {
    return this.#pending.size;
  }

  /** The wait that a task sends next. */
  get first() {
    const pending = [...this.#pending.values()];
    return pending.find(({ wait }) => wait.for === "room") ?? pending[0];
  }

  get calls() {
    return Array.from(this.#pending.values(), ({ call }) => call);
  }

  get hasReceive() {
    for (const { wait } of this.#pending.values()) if (wait.for === "message") return true;
    return false;
  }

  /**
   * Returns the call that gets the next message of a channel, if one is pending.
   * @param {string} channel
   */
  receiveOn(channel) {
    return [...this.#pending.values()].find(({ wait }) => wait.for === "message" && wait.of === channel)?.call;
  }

  /** Whether the handler awaits any pending wait. */
  get isAwaited() {
    for (const { call } of this.#pending.values()) if (call.isAwaited) return true;
    return false;
  }

  /**
   * Returns the part that has ended a wait, if there is one.
   * @param {Wait} wait
   */
  endOf({ name, for: what, of }) {
    if (what === "room" || what === "retry") return undefined;
    if (what === "message") return this.#parts.get("message", name) ?? this.#parts.get("timer", name);
    if (what === "signal" && of === undefined) return this.#parts.get("signal", name);
    return this.#parts.get("timer", name) ?? (of === undefined ? undefined : this.#parts.get("signal", of));
  }

  /**
   * Adds a wait. Resolves to the part that ends the wait, or to undefined when the children of a gather have ended, or a retry is due.
   * @param {import("./call.js").Call} call
   * @param {Wait} wait
   * @param {number} seen
   * @returns {Promise<Part | undefined>}
   */
  add(call, wait, seen) {
    this.hasNew = true;
    this.#dropped.delete(wait.name);
    this.#seen = Math.max(this.#seen, seen);
    return new Promise((resolve) => this.#pending.set(wait.name, { wait, call, resolve }));
  }

  /** @param {import("./call.js").Call} call */
  remove(call) {
    for (const [name, pending] of this.#pending) if (pending.call === call) this.#pending.delete(name);
  }

  /**
   * Removes a wait for good, so that no later request lists it.
   * @param {import("./call.js").Call} call
   */
  drop(call) {
    this.remove(call);
    this.#dropped.add(call.name);
    if (this.#started.delete(call.name)) this.hasNew = true;
  }

  /** Removes and returns all pending waits. */
  takeAll() {
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    return pending;
  }

  /**
   * Sends a single wait. Returns whether the wait is already over, in which case the job keeps its lease.
   * @param {Wait} wait
   */
  async waitFor(wait) {
    const isOver = await this.#parts.waitForOne(wait, this.#seen || undefined);
    if (isOver) this.#end([wait.name]);
    return isOver;
  }

  /**
   * Starts the timers of new waits, and resolves the waits that are over. Returns whether another poll must precede a suspension. The request
   * includes waits of earlier runs that this run has not reached yet, because omitting a wait would restart its timer.
   * @param {number} seen
   * @param {boolean} isInIo Whether a branch may still reach a receive. Otherwise, listing the receive would only make it swallow a message.
   */
  async poll(seen, isInIo) {
    if (this.#mayHaveEarlier) await this.#readEarlier();
    if (!isInIo && this.#awaitsEarlierReceive()) return true;
    this.hasNew = false;

    const asked = new Set(this.#pending.keys());
    for (const [name, wait] of this.#started) {
      const isUnwanted = this.#dropped.has(name) || (wait.for === "message" && !isInIo);
      if (isUnwanted || this.endOf(wait) || this.#parts.get("step", name)) this.#started.delete(name);
    }
    for (const { wait } of this.#pending.values()) this.#started.set(wait.name, wait);

    // The server binds a message only if the handler has seen every step.
    if (this.hasReceive) this.#seen = Math.max(this.#seen, seen);
    const over = (await this.#parts.waitForAny({ any: [...this.#started.values()], seen: this.#seen, stay: true })) ?? [];
    for (const [name, wait] of this.#started) if (over.includes(name) || wait.for === "room") this.#started.delete(name);

    this.#end(over);
    return over.some((name) => asked.has(name));
  }

  /** Returns whether a branch gets more time to reach a receive of an earlier run. Not all I/O shows, and a poll would drop that timer. */
  #awaitsEarlierReceive() {
    const isUnreached = (/** @type {Wait} */ { name }) => !this.#pending.has(name) && !this.#dropped.has(name) && !this.#parts.get("step", name);
    if (![...this.#started.values()].some((wait) => wait.for === "message" && isUnreached(wait) && !this.endOf(wait))) return false;

    this.#postponedUntil ??= performance.now() + IO_GRACE_MILLIS;
    return performance.now() < this.#postponedUntil;
  }

  async #readEarlier() {
    this.#mayHaveEarlier = false;
    const isKnown = (/** @type {string} */ name) => this.#pending.has(name) || /** @type {const} */ (["message", "timer", "signal", "step"]).some((type) => this.#parts.get(type, name));
    if (this.#earlier.every(isKnown)) return;

    for (const { name, for: what, of } of await this.#parts.readWaits()) {
      if (what !== "room" && what !== "retry") this.#started.set(name, { name, for: what === "children" ? "gather" : what, of });
    }
  }

  /** @param {string[]} over */
  #end(over) {
    for (const [name, { wait, resolve }] of this.#pending) {
      const part = this.endOf(wait);
      if (!part && !(ENDING_WITHOUT_PART.includes(wait.for) && over.includes(name))) continue;
      this.#pending.delete(name);
      resolve(part);
    }
  }
}
