// The step that records a gather's outcome, in the format that all libraries share.

import { createHash } from "node:crypto";
import { readLegacyFailures } from "./legacy.js";

/** @typedef {[state: string, code: string]} ChildFailure */
/**
 * @typedef {object} GatherRecord
 * @property {Map<number, ChildFailure | undefined>} failures By child index. A legacy record may lack the cause of a failure.
 * @property {number} [count]
 * @property {string[]} [digests]
 * @property {string} [message] The message of the `child_failed` error.
 */

export const FAILED_STATES = ["quarantined", "cancelled", "discarded"];

const DIGEST_DIGITS = 8;

/**
 * Returns a short hash that identifies a child by its kind, payload version and payload.
 * @param {{ kind?: string, payload_version?: number, payload?: unknown }} job
 */
export function digestOf({ kind, payload_version, payload = null }) {
  return createHash("sha256").update(canonical([kind, payload_version ?? 1, payload])).digest("hex").slice(0, DIGEST_DIGITS);
}

/**
 * Returns compact JSON with keys in the order of their code points, and whole numbers in digits.
 * @param {any} json
 * @returns {string}
 */
function canonical(json) {
  if (Number.isInteger(json)) return String(BigInt(json));
  if (typeof json !== "object" || json === null) return JSON.stringify(json);
  if (Array.isArray(json)) return `[${json.map(canonical)}]`;
  const keys = Object.keys(json).sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  return `{${keys.map((key) => `${JSON.stringify(key)}:${canonical(json[key])}`)}}`;
}

/**
 * @param {(ChildFailure | undefined)[]} failures One for each child.
 * @param {string[]} digests
 */
export function writeRecord(failures, digests) {
  /** @type {Map<string, { state: string, code: string, places: number[] }>} */
  const groups = new Map();

  for (const [place, failure] of failures.entries()) {
    if (!failure) continue;
    const group = groups.get(String(failure)) ?? { state: failure[0], code: failure[1], places: [] };
    groups.set(String(failure), group);
    group.places.push(place);
  }

  return { count: failures.length, digests: digests.join(""), failed: [...groups.values()] };
}

/**
 * Parses a gather's record in any format. Returns undefined for the output of an ordinary step.
 * @param {any} output
 * @returns {GatherRecord | undefined}
 */
export function readRecord(output) {
  const { failed, count, digests, message } = output ?? {};
  const isCurrent = typeof digests === "string" && Array.isArray(failed) && failed.every((group) => Array.isArray(group?.places));
  if (!isCurrent) {
    const failures = readLegacyFailures(output);
    return failures && { failures };
  }

  const failures = failed.flatMap(({ state, code, places }) => places.map((/** @type {number} */ place) => [place, [state, code ?? state]]));
  return { failures: new Map(failures), count, digests: digests.match(new RegExp(`.{${DIGEST_DIGITS}}`, "g")) ?? [], message };
}
