// Compares the calls of a run with the path that earlier runs recorded.

import { Permanent } from "../values/errors.js";
import { isReceivedSignal, placeOf } from "./order.js";

/** @typedef {import("../index.js").PartRecord} Part */

/** The records and waits that the library adds for undos. The handler requests none of them. */
const UNDO_NAME = /^(undo:.+|rollback(:cancel|:\d+:done)?)$/;
const ROLLBACK_NAME = /^rollback:\d+$/;

/** @type {(what: string, advice?: string) => Permanent} */
export const diverged = (what, advice = "revert the deploy and replay, or replay --accept-path") => new Permanent("diverged", `${what} (try: ${advice})`);

export class Path {
  /** @type {Set<string>} The names of the calls that the handler has made. */
  asked = new Set();
  /** @type {Set<string>} The signals that the handler has waited for. */
  signals = new Set();
  #claim;
  /** @type {Part[]} The parts that earlier runs have requested, in recorded order. */
  #recorded = [];
  /** Number of parts at the start of `#recorded` that this run has requested. */
  #reached = 0;
  /** @type {string | undefined} */
  #lastStep;
  #waits;

  /**
   * @param {import("./link.js").Claim} claim
   * @param {string[]} waits The waits that the server has stored.
   */
  constructor(claim, waits) {
    this.#claim = claim;
    this.#waits = [...(claim.woken_by ? [claim.woken_by] : []), ...waits].filter((name) => !UNDO_NAME.test(name));
  }

  get missedStep() {
    return this.missedParts().find(({ type }) => type === "step")?.name;
  }

  get missedWait() {
    return this.#waits.find((name) => !this.asked.has(name));
  }

  /** @param {Part[]} parts */
  expect(parts) {
    this.#recorded = parts.filter((part) => !isReceivedSignal(part) && !UNDO_NAME.test(part.name));
    this.#lastStep = this.#recorded.findLast(({ type }) => type === "step")?.name;
  }

  /** Returns the recorded parts in front of a place that the run has not requested. */
  missedParts(place = Infinity) {
    const recorded = this.#recorded;
    while (this.#reached < recorded.length && this.asked.has(recorded[this.#reached].name)) this.#reached++;

    if (this.#reached === recorded.length || placeOf(recorded[this.#reached]) >= place) return [];
    return recorded.slice(this.#reached).filter((part) => placeOf(part) < place && !this.asked.has(part.name));
  }

  /** Returns the error for a run that has not reached a recorded rollback. No replay accepts that, because the undone steps would count as done. */
  checkRollbacks() {
    const missed = this.missedParts().find(({ name }) => ROLLBACK_NAME.test(name));
    return missed && diverged(`the handler has not reached ${missed.name}, which an earlier run recorded`, "revert the deploy and replay, or cancel the job and replay --fresh");
  }

  /**
   * Returns the error for a new call that is in front of a recorded part or a stored wait: the run has not requested the part, although the
   * call does not follow it.
   * @param {import("./call.js").Call} call
   */
  checkNew({ name, seen, isResumed }) {
    if (this.#claim.accepts_divergence || isResumed || this.#waits.includes(name)) return undefined;

    const ahead = this.missedParts().find((part) => placeOf(part) > seen)?.name ?? this.missedWait;
    return ahead === undefined ? undefined : diverged(`the new part ${name} is in front of ${ahead}, which an earlier run reached`);
  }

  /**
   * Returns the error for a handler that has returned too early.
   * @param {boolean} hasRecorded Whether the run has added a part.
   */
  checkReturn(hasRecorded) {
    const { woken_by, accepts_divergence } = this.#claim;
    const advice = "read what decides its path in a step; revert the deploy and replay; or replay --accept-path";
    if (accepts_divergence) return undefined;

    if (woken_by && this.missedWait === woken_by) return diverged(`the handler returned without reaching the wait ${woken_by}, which woke the job`, advice);
    if (hasRecorded || this.#lastStep === undefined || this.asked.has(this.#lastStep)) return undefined;
    return diverged(`the handler returned without reaching the step ${this.#lastStep}, which an earlier run recorded`, advice);
  }
}
