// Converts the return value of a handler or a step to the JSON that the server stores.

import { Permanent } from "./errors.js";
import { escapeNoncharacters } from "./json.js";
import { encode } from "./recorded.js";

/**
 * @typedef {object} Format
 * @property {boolean} keepsTypes Whether the value must be restored with its JavaScript types, rather than as plain JSON.
 */

const OUTPUT_BYTES_MAX = 1024 * 1024;

/**
 * Returns a job's output as the server will store it, or throws `Permanent`.
 * @param {unknown} value
 * @param {Format} format
 */
export function toOutput(value, { keepsTypes }) {
  const text = keepsTypes ? typedText(value, "the output", "output") : plainText(value, "the output");
  return parseWithin(text, "the output", "invalid_output");
}

/**
 * Returns a step's result as the server will store it, or throws `Permanent`.
 * @param {unknown} result
 * @param {string} name
 */
export function toStepOutput(result, name) {
  const label = `the result of the step ${name}`;
  return parseWithin(typedText(result, label, "result"), label, "too_large");
}

/**
 * @param {unknown} value
 * @param {string} label
 * @param {string} root The start of property paths in error messages.
 */
function typedText(value, label, root) {
  try {
    return JSON.stringify(encode(value, root));
  } catch (error) {
    throw new Permanent("invalid_output", `${label} cannot be recorded: ${/** @type {Error} */ (error)?.message} (try: return its data in a plain object)`);
  }
}

/**
 * @param {unknown} value
 * @param {string} label
 */
function plainText(value, label) {
  let text;
  try {
    text = JSON.stringify(value, refuseLoss);
  } catch (error) {
    throw new Permanent("invalid_output", `${label} is not JSON: ${error}`);
  }
  if (text === undefined) throw new Permanent("invalid_output", `${label} is not JSON: it is a ${typeof value}`);
  return text;
}

/**
 * @param {string} text
 * @param {string} label
 * @param {string} code
 * @returns {unknown}
 */
function parseWithin(text, label, code) {
  const bytes = Buffer.byteLength(escapeNoncharacters(text));
  if (bytes > OUTPUT_BYTES_MAX) throw new Permanent(code, `${label} has ${bytes} bytes; the limit is 1 MiB (try: store it elsewhere, and return its name)`);
  return JSON.parse(text);
}

/**
 * Throws for the values that JSON would silently turn into `null` or `{}`.
 * @param {string} _key
 * @param {unknown} value
 */
function refuseLoss(_key, value) {
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`it contains ${value}`);
  if (value instanceof Map || value instanceof Set) throw new TypeError(`it contains a ${value.constructor.name}`);
  return value;
}
