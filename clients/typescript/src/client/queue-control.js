// The calls that list, count or change many jobs of one queue.

import { inspect } from "node:util";
import { OPTIONS, checkOptions } from "../values/options.js";
import { toFields } from "./fields.js";
import { JobHandle } from "./handle.js";
import { pathOf, queryOf } from "./http.js";

/** @typedef {import("./handle.js").JobCalls} JobCalls */

const PAGE_JOBS_MAX = 100;

/**
 * Validates the options at once, and returns an iterator that fetches each page when it is reached.
 * @param {JobCalls} client
 * @param {string} queue
 * @param {import("../index.js").ListOptions} options
 */
export function listJobs(client, queue, options) {
  checkOptions("jobs", options, OPTIONS.list);
  const { limit = Infinity, ...filters } = options;
  if (!(limit === Infinity || (Number.isInteger(limit) && limit >= 0))) throw new RangeError(`limit must be a whole number from 0, got ${inspect(limit)}`);

  const given = Object.fromEntries(Object.entries(filters).filter(([, value]) => value !== undefined));
  const query = Object.fromEntries(Object.entries(toFilters("jobs", given)).map(([name, value]) => [name, String(value)]));
  return pagesOf(client, queue, query, limit);
}

/**
 * @param {JobCalls} client
 * @param {string} queue
 * @param {Record<string, string>} query
 * @param {number} limit
 */
async function* pagesOf(client, queue, query, limit) {
  for (let left = limit, after; left > 0; ) {
    const path = pathOf("jobs", queue) + queryOf({ ...query, max: Math.min(left, PAGE_JOBS_MAX), after });
    const { jobs, next } = await client.call("GET", path, undefined, { expect: "jobs" });
    for (const job of jobs) yield new JobHandle(client, job);

    if (!next) return;
    left -= jobs.length;
    after = next;
  }
}

/**
 * @param {JobCalls} client
 * @param {string} queue
 * @returns {Promise<import("../index.js").JobCounts>}
 */
export async function countJobs(client, queue) {
  const { scheduled, due, counts } = await client.call("GET", `${pathOf("jobs", queue)}?max=0`, undefined, { expect: "counts" });
  const { running, waiting, quarantined, succeeded, cancelled, discarded } = counts;
  return { scheduled, due, running, waiting, quarantined, succeeded, cancelled, discarded };
}

/**
 * Applies an action to all selected jobs, page by page, and returns their number.
 * @param {JobCalls} client
 * @param {string} queue
 * @param {"cancel" | "discard" | "run"} action
 * @param {import("../index.js").Selection} selection
 */
export async function actOnJobs(client, queue, action, selection) {
  const taker = `${action}Jobs`;
  checkOptions(taker, selection ?? {}, OPTIONS.bulkAction);
  const { all, ...filters } = selection ?? {};
  if (all !== true && Object.keys(filters).length === 0) throw new TypeError(`${taker} needs a filter, or { all: true }`);
  const fields = { ...toFilters(taker, filters), all: all === true || undefined };

  let total = 0;
  let after;
  do {
    const page = await client.call("POST", pathOf("jobs", queue, action), { ...fields, after }, { expect: "done" });
    total += page.done;
    after = page.next;
  } while (after);
  return total;
}

/**
 * @param {JobCalls} client
 * @param {string} queue
 * @param {import("../index.js").BulkReplayOptions} options
 */
export async function replayJobs(client, queue, options) {
  checkOptions("replayJobs", options, OPTIONS.bulkReplay);
  const { rate, canary, max, ...filters } = options;
  const pace = { rate, canary, max };
  for (const [name, value] of Object.entries(pace)) {
    // JSON would turn NaN into null, which removes the limit.
    if (value !== undefined && !Number.isInteger(value)) throw new TypeError(`${name} must be a whole number, got ${inspect(value)}`);
  }

  return client.call("POST", pathOf("quarantine", queue, "replay"), { ...toFilters("replayJobs", filters), ...pace }, { expect: "status" });
}

/**
 * Returns the fields of filters. A filter without a value is an error, because an unset variable would select the jobs of all customers.
 * @param {string} taker
 * @param {object} filters
 */
function toFilters(taker, filters) {
  for (const [name, value] of Object.entries(filters)) {
    if (!["string", "number", "bigint"].includes(typeof value) || value === "") {
      throw new TypeError(`the filter ${name} of ${taker} must be a number or a text that is not empty, got ${inspect(value)}`);
    }
  }
  return toFields(filters);
}
