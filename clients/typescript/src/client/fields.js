// Turns the library's arguments into the fields of the HTTP API.

import { randomUUID } from "node:crypto";
import { checkPayload } from "../values/json.js";
import { OPTIONS, checkOptions } from "../values/options.js";
import { temporalTypeOf, toDate, toSeconds } from "../values/time.cjs";
import { withTrace } from "./tracing.js";

export const PAGE_PARTS_MAX = 1000;

const BATCH_ENTRIES_MAX = 100;
/** Maximum size of a batch's entries. The server accepts 1 MiB, which leaves a margin for the bytes that it adds to each entry. */
const BATCH_BYTES_MAX = 900 * 1024;
const RATE = { known: OPTIONS.rate, example: "{ jobs: 100, perSeconds: 60 }" };
/** @type {Record<string, { known: string[], example: string }>} The options whose values are nested options. */
const NESTED = { backoff: { known: OPTIONS.backoff, example: "{ firstSeconds: 5, factor: 2 }" }, rate: RATE, ratePerGroup: RATE };
const TEXT_OPTIONS = ["id", "group", "uniqueKey"];

/** The key under which `task.newJob` stores its task in the job. A symbol survives a spread, and is never sent as an option. */
export const TASK = Symbol.for("holdfast.task");

/**
 * The facts about a task that its jobs need. A worker that handles the task adds the last two.
 * @typedef {object} TaskNote
 * @property {string} queue
 * @property {number} payloadVersion
 * @property {boolean} [output]
 * @property {boolean} [createsQueue]
 * @property {boolean} [hasHook]
 * @property {import("../index.js").Handler<any>} [rehearse] Runs a job of the task in `runTwice`.
 */

/** @type {(job: object) => TaskNote | undefined} */
export const taskOf = (job) => Reflect.get(job, TASK);

export const newId = () => randomUUID().replaceAll("-", "");

/**
 * Validates options, and renames them from camelCase to snake_case. Keys inside payloads and metadata are not renamed.
 * @param {object} options
 * @returns {Record<string, any>}
 */
export function toFields(options) {
  const fields = Object.entries(options).map(([name, value]) => [
    name.replace(/[A-Z]/g, "_$&").toLowerCase(),
    toValue(name, value),
  ]);
  return Object.fromEntries(fields);
}

/**
 * Returns the field `on_failure` of a submission. A job can expire before any worker has declared the hook of its kind.
 * @param {{ expiresSeconds?: unknown }} job
 */
export const announceHook = (job) => (job.expiresSeconds && taskOf(job)?.hasHook) || undefined;

/**
 * Returns the options without those that are switched off, for a call that lacks them. A caller can thus clear a task's default.
 * @template {object} Options
 * @param {Options} options
 * @param {string[]} names
 */
export function withoutUnset(options, names) {
  const rest = { ...options };
  for (const name of names) if (!Reflect.get(rest, name)) Reflect.deleteProperty(rest, name);
  return rest;
}

/**
 * Returns the fields of a job that a running job adds: a follow-up or a child. The payload is not checked. Without a group, the job
 * inherits that of the running job, which `group: null` prevents.
 * @param {string} taker
 * @param {import("../index.js").FollowUp} job
 * @param {boolean} [tracing]
 * @returns {Record<string, any>}
 */
export function followUpFields(taker, job, tracing) {
  const { id, payload = null, ...options } = withoutUnset(job, ["replace"]);
  checkOptions(taker, options, OPTIONS.followUp);

  const queue = options.queue ?? taskOf(options)?.queue;
  const { metadata, ...rest } = toFields(options);
  return { ...rest, id: toText("id", id) ?? newId(), queue, payload, on_failure: announceHook(job), metadata: tracing ? withTrace(metadata) : metadata };
}

/**
 * Validates and converts an option's value. Rejects values that JSON would turn into `null`, because the server treats `null` as unset: a
 * job would run at once, or a limit would be removed.
 * @param {string} name
 * @param {unknown} value
 */
function toValue(name, value) {
  if (value === undefined || value === null) return value;
  if (name === "payload") return checkPayload(value);
  if (name === "metadata") return toMetadata(value);
  if (TEXT_OPTIONS.includes(name)) return toText(name, value);

  if (name.endsWith("Seconds")) value = toSeconds(name, value);
  if (name === "runAt") value = toDate(name, value);
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`${name} must be a finite number, not ${value}`);
  if (value instanceof Date && Number.isNaN(value.getTime())) throw new TypeError(`${name} is an invalid date (try: new Date("2027-12-31T09:00:00Z"))`);
  if (typeof value === "number" && name.endsWith("Seconds")) return Math.ceil(value);
  if (!Object.hasOwn(NESTED, name)) return value;

  if (typeof value !== "object" || value === null || temporalTypeOf(value)) throw new TypeError(`${name} must be an object, such as ${NESTED[name].example}`);
  checkOptions(name, value, NESTED[name].known);
  return toFields(value);
}

/**
 * Converts a number to the string that the server expects. Other values are left for the server to validate.
 * @template T
 * @param {string} name
 * @param {T | number | bigint} value
 * @returns {T | string}
 */
export function toText(name, value) {
  // Beyond the safe range, two different keys could have been rounded to the same number.
  if (typeof value === "number" && !(Math.abs(value) <= Number.MAX_SAFE_INTEGER)) throw new TypeError(`${name} is ${value}, which is not exact (try: a string or a bigint)`);
  return typeof value === "number" || typeof value === "bigint" ? String(value) : value;
}

/**
 * Returns a copy of metadata, with numbers as text.
 * @param {unknown} metadata
 * @returns {Record<string, string>}
 */
export function toMetadata(metadata) {
  if (!metadata) return {};
  if (typeof metadata !== "object" || Symbol.iterator in metadata) throw new TypeError('metadata must be a plain object, such as { request: "r-42" }');
  return Object.fromEntries(Object.entries(metadata).flatMap(([name, value]) => (value === undefined ? [] : [[name, toText(`metadata.${name}`, value)]])));
}

/**
 * Splits entries, in order, into batches that each fit in one request. An oversized entry gets a batch of its own.
 * @template T
 * @param {T[]} entries
 * @param {(entry: T) => string} textOf
 */
export function toBatches(entries, textOf) {
  /** @type {T[][]} */
  const batches = [];
  let bytes = Infinity;

  for (const entry of entries) {
    const size = Buffer.byteLength(textOf(entry));
    if (bytes + size > BATCH_BYTES_MAX || batches[batches.length - 1].length === BATCH_ENTRIES_MAX) {
      batches.push([]);
      bytes = 0;
    }
    batches[batches.length - 1].push(entry);
    bytes += size;
  }
  return batches;
}
