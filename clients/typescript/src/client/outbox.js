// Writes a job into the outbox table, inside the caller's PostgreSQL transaction.

import { escapeNoncharacters } from "../values/json.js";
import { OPTIONS, checkOptions } from "../values/options.js";
import { checkFields, checkRow } from "../values/rules.js";
import { queryOn } from "./drivers.js";
import { newId, toFields } from "./fields.js";
import { insertRow, quoteTable } from "./outbox-insert.js";
import { withTrace } from "./tracing.js";

/**
 * @param {import("../index.js").Transaction} connection
 * @param {string} queue
 * @param {import("../index.js").NewJob} job
 * @param {import("../index.js").EnqueueOptions} settings
 */
export async function enqueue(connection, queue, job, settings = {}) {
  checkOptions("enqueue", settings, OPTIONS.enqueue);
  checkOptions("the outbox", job, ["kind", "payload", ...OPTIONS.job]);
  const { table = "holdfast_outbox", tracing = true } = settings;

  const query = queryOn(connection);
  const { id: given, kind, payload: value = null, payload_version, run_at, delay_seconds, ...rest } = toFields(job);
  const [id, payload] = [String(given ?? newId()), escapeNoncharacters(JSON.stringify(value))];
  if (run_at !== undefined && delay_seconds !== undefined) throw new TypeError("give runAt or delaySeconds, not both");
  checkFields({ ...rest, queue: queue ?? "", id, kind: kind ?? "", payload, payload_version, run_at, delay_seconds });

  const isFifo = queue.endsWith(".fifo");
  const options = JSON.stringify({ ...rest, group: isFifo ? undefined : (rest.group ?? undefined), replace: rest.replace || undefined });
  const start = delay_seconds > 0 ? new Date(Date.now() + delay_seconds * 1000) : run_at;
  /** @type {Record<string, unknown>} Only strings, numbers and null: the drivers disagree on undefined and on dates. */
  const row = {
    queue,
    job_id: id,
    kind,
    payload,
    payload_version: payload_version ?? 1,
    order_key: isFifo ? (rest.group ?? null) : null,
    run_at: start && typeof start === "object" ? new Date(start).toISOString() : (start ?? null),
  };

  const name = quoteTable(table);
  // An older table lacks the `options` column, so the insert only names the column if there are options to store.
  if (options !== "{}") row.options = options;
  const metadata = tracing ? withTrace(rest.metadata) : rest.metadata;
  if (metadata !== rest.metadata && (row.options || (await hasOptions(query, name)))) {
    row.options = JSON.stringify({ ...JSON.parse(options), metadata });
  }

  checkRow(row);
  await insertRow(query, name, row);
  return id;
}

/**
 * Returns whether the table has an `options` column. A failed insert would abort the caller's transaction just for a trace.
 * @param {import("./drivers.js").Query} query
 * @param {string} table
 */
async function hasOptions(query, table) {
  const rows = await query("select 1 from pg_attribute where attrelid = to_regclass($1) and attname = 'options'", [table]);
  return rows.length > 0;
}
