// JSON without silent data loss: values that JSON cannot represent are rejected, and integers too large for a number
// are parsed exactly.

import { types } from "node:util";
import { temporalTypeOf } from "./time.cjs";

const LONG_INTEGER = /[:,[]\s*-?\d{16}/;
/** JavaScript prints numbers from this size on with an exponent. */
const PLAIN_NUMBER_MAX = 1e21;
/** Maximum nesting depth. The server passes deeper JSON to workers as text. */
const DEPTH_MAX = 127;

/**
 * Throws a TypeError that names the first part of a payload that JSON would drop or empty.
 * @template T
 * @param {T} payload
 */
export function checkPayload(payload, label = "payload") {
  const loss = findLoss(payload);
  if (loss) throw new TypeError(`${label}${loss}, which JSON cannot hold (try: plain objects, arrays, strings and finite numbers)`);
  return payload;
}

/**
 * Throws a TypeError that names the first part of a signal's or a message's value that would not arrive as it is. Unlike a payload, such
 * a value has no `decode` that could restore its type.
 * @template T
 * @param {T} value
 */
export function checkSentValue(value) {
  const loss = findLoss(value, { rejectsConversions: true });
  if (!loss) return value;
  throw new TypeError(`value${loss}, which JSON cannot hold (try: send it as a string, a finite number, an array or a plain object, and convert it back in the receiver)`);
}

/**
 * Describes the first part that JSON would drop or empty, as a fragment of an error message, such as `.tags[0] is NaN`.
 * @param {any} value
 * @param {{ rejectsConversions?: boolean }} options Whether a part that JSON turns into another type, such as a `Date`, is a loss too.
 * @param {object[]} parents
 * @param {string | number} name The value's key or index in its parent.
 * @returns {string | undefined}
 */
export function findLoss(value, options = {}, parents = [], name = "") {
  if (typeof value === "string") return undefined;

  const conversion = options.rejectsConversions && describeConversion(value);
  if (conversion) return conversion;

  if (typeof value?.toJSON === "function") {
    if (types.isDate(value) && Number.isNaN(value.getTime())) return " is an invalid Date";
    value = value.toJSON(String(name));
  }

  // Neither is a loss: an omitted property still reads as undefined, and a function on an instance is a method, not
  // data.
  const owner = typeof name === "string" && parents.at(-1);
  if (owner && (value === undefined || (typeof value === "function" && !isPlain(owner)))) return undefined;
  if (value === null || typeof value === "string" || typeof value === "boolean" || Number.isFinite(value)) return undefined;
  if (typeof value !== "object") return value === undefined || typeof value === "number" ? ` is ${value}` : ` is a ${typeof value}`;
  if (parents.includes(value)) return " is a circular reference";
  if (parents.length >= DEPTH_MAX) return ` is nested more than ${DEPTH_MAX} levels deep`;

  const isArray = Array.isArray(value);
  if (!isArray && hidesItsData(value)) return ` is an instance of ${value.constructor?.name || "an iterator"}`;

  parents.push(value);
  for (const key of isArray ? value.keys() : Object.keys(value)) {
    const loss = findLoss(value[key], options, parents, key);
    if (loss) return (isArray ? `[${key}]` : `.${key}`) + loss;
  }
  parents.pop();
  return undefined;
}

/**
 * Describes a value that JSON would turn into another type, as a fragment of an error message. Does not inspect the value's members.
 * @param {any} value
 */
function describeConversion(value) {
  // A program may have given bigints a `toJSON`.
  if (typeof value === "bigint" || typeof value === "function") return ` is a ${typeof value}`;
  if (typeof value !== "object" || value === null) return undefined;

  const className = Object.getPrototypeOf(value)?.constructor?.name;
  const isInstance = Array.isArray(value) ? className !== "Array" : !isPlain(value);
  if (isInstance) return ` is an instance of ${temporalTypeOf(value) ?? (className || "a class")}`;
  return typeof value.toJSON === "function" ? " is an object with a toJSON method" : undefined;
}

/**
 * Returns whether an object keeps its data outside its enumerable properties.
 * @param {object} value
 */
function hidesItsData(value) {
  if (isPlain(value) || types.isBoxedPrimitive(value)) return false;
  const isIterable = Symbol.iterator in value || Symbol.asyncIterator in value;
  // Built-in collections have a tag, and streams are async. An application's own iterable may keep its items in a property.
  if ((isIterable && Symbol.toStringTag in value) || Symbol.asyncIterator in value || types.isNativeError(value)) return true;
  if (Object.keys(value).length > 0) return false;
  return isIterable || Symbol.toStringTag in value || Object.values(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(value))).some(({ get }) => get);
}

/** @param {object} value */
function isPlain(value) {
  const prototype = Object.getPrototypeOf(value);
  // Do not compare with `Object.prototype`, because each VM context has its own.
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/**
 * Escapes U+FFFE and U+FFFF, which a message cannot contain and `JSON.stringify` does not escape.
 * @param {string} json
 */
export const escapeNoncharacters = (json) => json.replace(/[\ufffe\uffff]/g, (found) => `\\u${found.charCodeAt(0).toString(16)}`);

/**
 * Parses a response from the server. An integer that would lose digits as a number becomes a bigint.
 * @param {string} text
 */
export function parseExactly(text) {
  if (!LONG_INTEGER.test(text)) return JSON.parse(text);

  return JSON.parse(text, (_, value, /** @type {{ source?: string }} */ { source = "" } = {}) =>
    /^-?\d{16,}$/.test(source) && String(value) !== source ? BigInt(source) : value,
  );
}

/**
 * Returns the path of the first bigint in parsed JSON.
 * @param {any} value
 * @returns {string | undefined}
 */
export function findBigint(value) {
  if (typeof value !== "object" || value === null) return typeof value === "bigint" ? "" : undefined;
  for (const key of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    const path = findBigint(value[key]);
    if (path !== undefined) return (typeof key === "number" ? `[${key}]` : `.${key}`) + path;
  }
  return undefined;
}

/**
 * Converts all unsafe integers in parsed JSON to bigints, even if a number happens to keep their digits.
 * @param {unknown} value
 * @returns {unknown}
 */
export function withBigints(value) {
  if (typeof value === "number") return Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < PLAIN_NUMBER_MAX ? BigInt(String(value)) : value;
  if (typeof value !== "object" || value === null) return value;
  return Array.isArray(value) ? value.map(withBigints) : Object.fromEntries(Object.entries(value).map(([key, item]) => [key, withBigints(item)]));
}
