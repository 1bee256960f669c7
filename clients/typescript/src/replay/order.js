// Delivers the outcomes of a run's calls in the order in which they were recorded, in the first run as in every replay.

import { unsequencedPlaceOf } from "./legacy.js";

/** @typedef {import("../index.js").PartRecord} Part */

/**
 * The outcome of a call: `error` if that key is present, else `value`.
 * @typedef {object} Outcome
 * @property {number} place
 * @property {Part} [part] The outcome's record.
 * @property {unknown} [value]
 * @property {unknown} [error]
 * @property {string} [code] The error's code, if the error is recorded.
 */

/** @param {Part} part */
export const placeOf = (part) => part.sequence ?? unsequencedPlaceOf(part);

/** @type {(part: Part, outcome?: Partial<Outcome>) => Outcome} */
export const at = (part, outcome) => ({ place: placeOf(part), part, ...outcome });

/** @param {Part} part */
export const isReceivedSignal = ({ type, state }) => type === "signal" && state !== "timed_out";

/**
 * Returns the position of an unrecorded outcome: just before the parts that ended after `time`.
 * @param {number} time
 * @param {Part[]} parts
 */
export function placeAt(time, parts) {
  const later = parts.filter(({ ended }) => Date.parse(ended ?? "") >= time);
  return later.length > 0 ? Math.min(...later.map(placeOf)) - 0.5 : Math.max(0, ...parts.map(placeOf)) + 0.5;
}

export class Order {
  /** The highest sequence number delivered to the handler. */
  seen = 0;
  /** The place of the last recorded outcome that was delivered. */
  last = -Infinity;
  /** @type {{ call: import("./call.js").Call, outcome: Outcome }[]} Undelivered outcomes, with the next outcome last. */
  #ready = [];

  get next() {
    return this.#ready.at(-1);
  }

  /**
   * @param {import("./call.js").Call} call
   * @param {Outcome} outcome
   */
  add(call, outcome) {
    const at = this.#ready.findLastIndex((other) => other.outcome.place > outcome.place);
    this.#ready.splice(at + 1, 0, { call, outcome });
  }

  advance() {
    const part = this.#ready.pop()?.outcome.part;
    if (!part) return;

    this.last = placeOf(part);
    this.seen = Math.max(this.seen, part.sequence ?? 0);
  }

  clear() {
    this.#ready = [];
  }
}
