// Writes a signal, an inbox message or a cancel into the outbox table. The dispatcher publishes each after its job's row.

import { inspect } from "node:util";
import { checkSentValue } from "../values/json.js";
import { checkOptions } from "../values/options.js";
import { checkFields } from "../values/rules.js";
import { queryOn } from "./drivers.js";
import { newId, toText } from "./fields.js";
import { insertRow, quoteTable } from "./outbox-insert.js";

/** @typedef {import("../index.js").Transaction} Transaction */

const KIND = "@call";
const VALUE_BYTES_MAX = 1024 * 1024;
const NAME = /^(?!\.\.?$)[\w.@+:=-]{1,128}$/;
const MESSAGE_ID = /^[!-~]{1,128}$/;

/**
 * @param {Transaction} connection
 * @param {string} queue
 * @param {string} id
 * @param {string} name
 * @param {unknown} value
 * @param {{ table?: string }} options
 */
export async function enqueueSignal(connection, queue, id, name, value = null, options = {}) {
  checkOptions("enqueueSignal", options, ["table"]);
  checkRecipient(queue, "name", name);
  // The random suffix keeps an earlier row from hiding this one: a continued or replayed job takes the same signal again.
  await insertCall(connection, { queue, id, path: `signals/${name}/${newId()}`, value, table: options.table });
}

/**
 * @param {Transaction} connection
 * @param {string} queue
 * @param {string} id
 * @param {string} channel
 * @param {unknown} value
 * @param {{ id?: string, table?: string }} options
 */
export async function enqueueMessage(connection, queue, id, channel, value = null, options = {}) {
  checkOptions("enqueueMessage", options, ["id", "table"]);
  checkRecipient(queue, "channel", channel);
  const messageId = toText("id", options.id) ?? newId();
  if (!MESSAGE_ID.test(messageId)) throw new TypeError("a message's id must be 1 to 128 ASCII letters, digits and punctuation marks");

  await insertCall(connection, { queue, id, path: `inbox/${channel}/${messageId}`, value, table: options.table });
}

/**
 * @param {Transaction} connection
 * @param {string} queue
 * @param {string} id
 * @param {{ force?: boolean, table?: string }} options
 */
export async function enqueueCancel(connection, queue, id, options = {}) {
  checkOptions("enqueueCancel", options, ["force", "table"]);
  await insertCall(connection, { queue, id, path: `cancel/${newId()}`, value: { force: Boolean(options.force) }, table: options.table });
}

/**
 * Throws unless a job of this queue can take a signal or message with this name.
 * @param {string} queue
 * @param {string} label
 * @param {unknown} name
 */
function checkRecipient(queue, label, name) {
  if (String(queue).endsWith(".fifo")) throw new TypeError("a job in a FIFO queue cannot take signals or messages");
  if (typeof name !== "string" || !NAME.test(name)) {
    throw new TypeError(`${label} must be 1 to 128 letters, digits and characters of "._-@+:=", got ${inspect(name)}`);
  }
}

/**
 * @param {Transaction} connection
 * @param {{ queue: string, id: string, path: string, value: unknown, table: string | undefined }} call
 */
async function insertCall(connection, { queue, id, path, value, table = "holdfast_outbox" }) {
  const query = queryOn(connection);
  const jobId = toText("id", id) ?? "";
  checkFields({ queue: queue ?? "", id: jobId });

  const payload = JSON.stringify(checkSentValue(value));
  if (Buffer.byteLength(payload) > VALUE_BYTES_MAX) throw new TypeError("value must be at most 1 MiB of JSON");

  await insertRow(query, quoteTable(table), { queue, job_id: `${jobId}/${path}`, kind: KIND, payload });
}
