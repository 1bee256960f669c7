// Inserts a row into the outbox table, so that the row is stored, is a true repeat, or throws.

import { isDeepStrictEqual } from "node:util";
import { HoldfastError } from "./call-error.js";
import { newId } from "./fields.js";

/**
 * Quotes a table's name, which may include a schema.
 * @param {string} table
 */
export const quoteTable = (table) => table.split(".").map((part) => `"${part.replaceAll('"', '""')}"`).join(".");

/**
 * Inserts a row. If the table has one with the same queue and job id, a repeat adds nothing, and a conflict throws.
 * If the earlier row cannot be read, or may be replaced, the new row gets a suffix, and the server compares the two.
 * @param {import("./drivers.js").Query} query
 * @param {string} table The quoted name.
 * @param {Record<string, unknown>} row
 */
export async function insertRow(query, table, row) {
  const columns = Object.keys(row);
  const places = columns.map((_, at) => `$${at + 1}`);

  // Naming the conflict's columns would need the privilege `select`. Without them, a clash of `id` is ignored too.
  const insert = `insert into ${table} (${columns.join(", ")}) values (${places.join(", ")}) on conflict do nothing returning 1`;
  if ((await query(insert, Object.values(row))).length === 1) return;

  const earlier = await readEarlier(query, table, row);
  if (earlier && isRepeat(row, earlier)) return;

  const again = { ...row, job_id: `${row.job_id} again:${newId()}` };
  if ((await query(insert, Object.values(again))).length === 1) return;
  throw new Error("the outbox did not store the row, because the sequence of its ids is behind (try: holdfast outbox init)");
}

/** @typedef {{ kind: string, version: number, payload: string }} Earlier */

/**
 * Returns the row that has the queue and job id of `row`, if the role can read it.
 * @param {import("./drivers.js").Query} query
 * @param {string} table
 * @param {Record<string, unknown>} row
 */
async function readEarlier(query, table, row) {
  // A query that is not allowed would abort the caller's transaction.
  const allowed = await query("select 1 where has_table_privilege(cast($1 as text), 'select')", [table]);
  if (allowed.length === 0) return undefined;

  const select = `select kind, payload_version as version, payload from ${table} where queue = $1 and job_id = $2`;
  const [earlier] = await query(select, [row.queue, row.job_id]);
  return /** @type {Earlier | undefined} */ (earlier);
}

/**
 * Returns true for a repeat and false for a row with `replace`, and throws for a conflict.
 * @param {Record<string, unknown>} row
 * @param {Earlier} earlier
 */
function isRepeat(row, earlier) {
  if (earlier.kind === row.kind) {
    if (JSON.parse(String(row.options ?? "{}")).replace) return false;

    const hasSameVersion = Number(earlier.version) === (row.payload_version ?? 1);
    if (hasSameVersion && isDeepStrictEqual(comparable(earlier.payload), comparable(String(row.payload)))) return true;
  }

  const message = `The outbox already has ${row.queue}/${row.job_id} with another kind, version or payload.`;
  throw new HoldfastError(409, "job_conflict", `${message} (try: give different work different ids)`);
}

/**
 * Parses a payload as the server compares it: spaces and the order of keys do not count, and numbers stay as written.
 * @param {string} payload
 */
function comparable(payload) {
  /** @type {(key: string, value: unknown, context?: { source?: string }) => unknown} */
  const keepNumber = (_, value, context) => (typeof value === "number" ? new String(context?.source) : value);
  try {
    return [JSON.parse(payload, keepNumber)];
  } catch {
    return payload;
  }
}
