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

/**
 * Total time for which a run holds outcomes back for earlier parts that the handler has not requested yet. The time is limited because a
 * deploy may have removed or moved a step, and a signal may have arrived long before its wait.
 */
const HOLD_MILLIS = { askedBefore: { idle: 1000, inIo: 30_000 }, received: { idle: 0, inIo: 5000 } };
/** Time for which one outcome, and all outcomes of a run, are held back for the winner of their race. */
const RIVAL_MILLIS = { each: 1000, total: 5000 };
/** Number of outcomes that are held for one rival. The first may belong to a step that a deploy has added in front of the race. */
const RIVAL_MISSES_MAX = 2;
/** Time by which a step may have begun before its `started`, which the server derives from the arrival of the record. */
const RECORD_LATENCY_MILLIS = 250;

/** @param {Part} part */
export const placeOf = (part) => part.sequence ?? unsequencedPlaceOf(part);

/** @param {Part} part */
export const isReceivedSignal = ({ type, state }) => type === "signal" && state !== "timed_out";

/** @param {Part} part */
export const isGatherRecord = ({ output }) => typeof (/** @type {any} */ (output)?.digests) === "string";

/**
 * Returns the position of an unrecorded outcome: just before the parts that ended after `time`.
 * @param {number} time
 * @param {Part[]} parts
 */
export function placeAt(time, parts) {
  const later = parts.filter(({ ended }) => Date.parse(ended ?? "") >= time);
  return later.length > 0 ? Math.min(...later.map(placeOf)) - 0.5 : Math.max(0, ...parts.map(placeOf)) + 0.5;
}

/** Recorded parts that a branch may be about to request, once its ordinary I/O has finished. */
class Expected {
  #parts;
  #asked;
  #next = 0;
  #leftMillis;
  /** @type {number | undefined} */
  #heldSince;

  /**
   * @param {Part[]} parts In recorded order.
   * @param {Set<string>} asked
   * @param {{ idle: number, inIo: number }} millis Total time that outcomes may be held for parts that are never requested.
   */
  constructor(parts, asked, millis) {
    this.#parts = parts;
    this.#asked = asked;
    this.#leftMillis = { ...millis };
  }

  /**
   * Returns how much longer the outcome at `place` must wait for earlier parts to be requested.
   * @param {number} place
   * @param {boolean} isInIo
   */
  holdMillis(place, isInIo) {
    if (!this.#hasEarlier(place)) return 0;
    const now = performance.now();
    return (this.#heldSince ??= now) + (isInIo ? this.#leftMillis.inIo : this.#leftMillis.idle) - now;
  }

  /**
   * Returns the parts before `place` that have not been requested, and that ended after `time`.
   * @param {number} place
   * @param {number} time
   */
  unasked(place, time) {
    if (!this.#hasEarlier(place)) return [];
    return this.#parts.slice(this.#next).filter((part) => placeOf(part) < place && !this.#asked.has(part.name) && time < Date.parse(part.ended ?? ""));
  }

  /** @param {number} place The position of the outcome that is being delivered. */
  endHold(place) {
    const millis = this.#heldSince !== undefined && this.#hasEarlier(place) ? performance.now() - this.#heldSince : 0;
    this.#leftMillis.idle -= millis;
    this.#leftMillis.inIo -= millis;
    this.#heldSince = undefined;
  }

  /** @param {number} place */
  #hasEarlier(place) {
    while (this.#next < this.#parts.length && this.#asked.has(this.#parts[this.#next].name)) this.#next++;
    return this.#next < this.#parts.length && placeOf(this.#parts[this.#next]) < place;
  }
}

/** Unrequested parts that may have won a race against an outcome. They have time of their own, which an added or removed step cannot use up. */
class Rivals {
  #expected;
  /** @type {Map<Part, number>} Number of outcomes that were held for each rival in vain. */
  #misses = new Map();
  #leftMillis = RIVAL_MILLIS.total;
  /** @type {number | undefined} */
  #heldSince;

  /** @param {Expected} expected */
  constructor(expected) {
    this.#expected = expected;
  }

  /** @param {Outcome} outcome */
  holdMillis(outcome) {
    if (this.#of(outcome).length === 0) return 0;
    const now = performance.now();
    return (this.#heldSince ??= now) + Math.min(RIVAL_MILLIS.each, this.#leftMillis) - now;
  }

  /** @param {Outcome} outcome The outcome that is being delivered. */
  endHold(outcome) {
    const rivals = this.#of(outcome);
    if (rivals.length > 0 && this.#heldSince !== undefined) this.#leftMillis -= Math.min(performance.now() - this.#heldSince, RIVAL_MILLIS.each);
    for (const part of rivals) this.#misses.set(part, (this.#misses.get(part) ?? 0) + 1);
    this.#heldSince = undefined;
  }

  /** @param {Outcome} outcome */
  #of({ place, part }) {
    if (!part || this.#leftMillis <= 0) return [];

    // The part of a signal, a message or a gather does not show when its call began.
    const isTimed = part.type === "timer" || (part.type === "step" && !isGatherRecord(part));
    const began = isTimed ? Date.parse(part.started) - RECORD_LATENCY_MILLIS : -Infinity;
    return this.#expected.unasked(place, began).filter((rival) => (this.#misses.get(rival) ?? 0) < RIVAL_MISSES_MAX);
  }
}

/** @template Call */
export class Order {
  /** The highest sequence number delivered to the handler. */
  seen = 0;
  /** @type {Set<string>} The names of the calls that the handler has made. */
  names = new Set();
  /** @type {Set<string>} The signals that the handler has waited for. */
  signals = new Set();
  /** @type {{ call: Call, outcome: Outcome }[]} Undelivered outcomes, with the next outcome last. */
  #ready = [];
  /** @type {Expected | undefined} */
  #askedBefore;
  /** @type {Expected | undefined} */
  #received;
  /** @type {Rivals | undefined} */
  #rivals;

  get isEmpty() {
    return this.#ready.length === 0;
  }

  /**
   * @param {Part[]} parts The parts that earlier runs have recorded, in order.
   * @param {Part[]} received The signals that have arrived, in order. The list may grow.
   */
  expect(parts, received) {
    this.#askedBefore = new Expected(parts.filter((part) => !isReceivedSignal(part)), this.names, HOLD_MILLIS.askedBefore);
    this.#received = new Expected(received, this.signals, HOLD_MILLIS.received);
    this.#rivals = new Rivals(this.#askedBefore);
  }

  /**
   * @param {Call} call
   * @param {Outcome} outcome
   */
  add(call, outcome) {
    const at = this.#ready.findLastIndex((other) => other.outcome.place > outcome.place);
    this.#ready.splice(at + 1, 0, { call, outcome });
  }

  /**
   * Returns how much longer the next outcome is held back.
   * @param {boolean} isInIo Whether a branch seems to be in ordinary I/O.
   */
  holdMillis(isInIo) {
    const { outcome } = this.#ready[this.#ready.length - 1];
    const millis = [this.#askedBefore, this.#received].map((expected) => expected?.holdMillis(outcome.place, isInIo) ?? 0);
    return Math.max(...millis, this.#rivals?.holdMillis(outcome) ?? 0);
  }

  /** The next call, if its outcome has lost a race against a part that the handler has not requested yet. */
  get overtaking() {
    const { call, outcome: { place, part } } = this.#ready[this.#ready.length - 1];
    return part && this.#askedBefore?.unasked(place, Date.parse(part.started)).length ? call : undefined;
  }

  take() {
    const next = /** @type {{ call: Call, outcome: Outcome }} */ (this.#ready.pop());
    this.#askedBefore?.endHold(next.outcome.place);
    this.#received?.endHold(next.outcome.place);
    this.#rivals?.endHold(next.outcome);
    this.seen = Math.max(this.seen, next.outcome.part?.sequence ?? 0);
    return next;
  }

  clear() {
    this.#ready = [];
  }
}
