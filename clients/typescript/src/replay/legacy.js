// Reads the parts that version 0.2.0 recorded. A workflow can wait for 400 days, so its parts outlive many releases.

/** @typedef {import("../index.js").PartRecord} Part */
/** @typedef {[state: string, code: string]} ChildFailure */

/** A record with marks stores one character per child: `.` for a success, else the character of `MARKS` at the index of the child's error. */
const MARKS = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
/** The codes that stand for a state of their own in a record without states. */
const STATE_CODES = ["cancelled", "discarded"];
/** An offset that sorts parts without a sequence number before all other parts. */
const BEFORE_SEQUENCES = -1e15;

/**
 * Returns the position of a part that has no sequence number.
 * @param {Part} part
 */
export const unsequencedPlaceOf = ({ ended }) => BEFORE_SEQUENCES + Date.parse(ended ?? "");

/**
 * Returns whether a run has continued past a gather without recording the gather, as a task also did after a child's failure. A rollback
 * may have overtaken the gather instead.
 * @param {{ startedAt: number, endedAt: number }} gather
 * @param {Part[]} parts In recorded order.
 */
export function wasPassedUnrecorded({ startedAt, endedAt }, parts) {
  const isRollback = (/** @type {Part} */ { name, started }) => name.startsWith("rollback:") && Date.parse(started) >= startedAt;
  const next = parts.find((part) => isRollback(part) || (part.type !== "signal" && Date.parse(part.started) >= endedAt));
  return next !== undefined && !isRollback(next);
}

/**
 * Parses a gather's record, of which each library had its own format. Returns the failures by child index, or undefined for the output of
 * an ordinary step.
 * @param {any} output
 * @returns {Map<number, ChildFailure | undefined> | undefined}
 */
export function readLegacyFailures(output) {
  const { failed, errors, places, codes, failed_bits } = output ?? {};
  if (Array.isArray(failed) && failed.every((group) => Array.isArray(group?.places))) {
    const failures = failed.flatMap(({ state, code, places }) => places.map((/** @type {number} */ place) => [place, [state, code ?? state]]));
    return failures.length > 0 ? new Map(failures) : undefined;
  }

  if (typeof failed === "string" && Array.isArray(errors)) return readMarks(failed, errors);
  if (typeof places === "string" && Array.isArray(codes)) return readMarks(places, codes.map((code) => [STATE_CODES.includes(code) ? code : "quarantined", code]));

  if (typeof failed_bits !== "string" || !/^[\da-f]+$/.test(failed_bits)) return undefined;
  const bits = [...BigInt(`0x${failed_bits}`).toString(2)].reverse();
  return new Map(bits.flatMap((bit, place) => (bit === "1" ? [[place, undefined]] : [])));
}

/**
 * @param {string} marks
 * @param {ChildFailure[]} errors
 * @returns {Map<number, ChildFailure>}
 */
function readMarks(marks, errors) {
  return new Map([...marks].flatMap((mark, place) => (mark === "." ? [] : [[place, errors[MARKS.indexOf(mark)]]])));
}
