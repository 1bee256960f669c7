// The format in which a workflow records values: plain JSON if that is lossless, otherwise JSON with a list of the
// types that would be lost.

/// <reference lib="esnext.temporal" />

import { types } from "node:util";
import { temporalTypeOf } from "./time.cjs";

/** @typedef {(string | number)[]} Path */
/** @typedef {(job: { queue: string, id: string }) => unknown} ToHandle */

/** Marks the handle of a job, which is recorded as the job's queue and id. */
export const HANDLE = Symbol.for("holdfast.handle");

const MARK = "$holdfast";
/** Maximum nesting depth. The server parses 127 levels, and the wrapper uses some of them. */
const DEPTH_MAX = 120;
const DURATION_UNITS = /** @type {const} */ (["years", "months", "weeks", "days", "hours", "minutes", "seconds", "milliseconds", "microseconds", "nanoseconds"]);

/** @type {Record<string, (json: any, toHandle?: ToHandle) => unknown>} Decoders by type name. Tuples and UUIDs from other languages stay plain JSON. */
const READERS = {
  undefined: () => undefined,
  float: Number,
  bigint: (text) => BigInt(text),
  datetime: readDate,
  instant: (text) => Temporal.Instant.from(text),
  // Keep the instant, instead of failing, if the zone's rules have changed since the value was recorded.
  zoned_datetime: (text) => Temporal.ZonedDateTime.from(text, { offset: "use" }),
  plain_datetime: (text) => Temporal.PlainDateTime.from(text),
  date: (text) => Temporal.PlainDate.from(text),
  time: readTime,
  year_month: (text) => Temporal.PlainYearMonth.from(text),
  month_day: (text) => Temporal.PlainMonthDay.from(text),
  duration_fields: (fields) => new Temporal.Duration(...DURATION_UNITS.map((unit) => Number(fields[unit] ?? 0))),
  bytes: (base64) => new Uint8Array(Buffer.from(base64, "base64")),
  buffer: (base64) => Buffer.from(base64, "base64"),
  url: (text) => new URL(text),
  set: (items) => new Set(items),
  frozenset: (items) => new Set(items),
  map: (pairs) => new Map(pairs),
  frozendict: (entries) => entries,
  tuple: (items) => items,
  uuid: (text) => text,
  job: ({ queue, id }, toHandle) => toHandle?.({ queue, id }) ?? { queue, id },
};

/** @type {(bytes: Uint8Array) => string} */
const base64 = (bytes) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("base64");

/** @type {(className: string) => (value: unknown) => boolean} */
const isTemporal = (className) => (value) => temporalTypeOf(value) === `Temporal.${className}`;

/**
 * Encoders by constructor name, because each VM context, such as a Jest test, has its own classes.
 * @type {Record<string, [name: string, is: (value: any) => boolean, toJson: (value: any) => unknown]>}
 */
const WRITERS = {
  Date: ["datetime", (date) => types.isDate(date) && !Number.isNaN(date.getTime()), (date) => date.toISOString()],
  Instant: ["instant", isTemporal("Instant"), String],
  ZonedDateTime: ["zoned_datetime", isTemporal("ZonedDateTime"), String],
  PlainDateTime: ["plain_datetime", isTemporal("PlainDateTime"), String],
  PlainDate: ["date", isTemporal("PlainDate"), String],
  PlainTime: ["time", isTemporal("PlainTime"), String],
  PlainYearMonth: ["year_month", isTemporal("PlainYearMonth"), String],
  PlainMonthDay: ["month_day", isTemporal("PlainMonthDay"), String],
  Duration: ["duration_fields", isTemporal("Duration"), durationFields],
  Uint8Array: ["bytes", types.isUint8Array, base64],
  Buffer: ["buffer", Buffer.isBuffer, base64],
  URL: ["url", (url) => url instanceof URL, String],
  Set: ["set", types.isSet, (set) => [...set]],
  Map: ["map", types.isMap, (map) => [...map]],
};

/**
 * Returns the JSON value to record. Throws a TypeError with the path and the type of any value that cannot be restored exactly.
 * @param {unknown} value
 * @returns {unknown}
 */
export function encode(value, label = "result") {
  const encoder = new Encoder(label);
  const json = encoder.write(value);
  const looksWrapped = typeof json === "object" && json !== null && MARK in json;
  return encoder.types.length > 0 || looksWrapped ? { [MARK]: 1, value: json, types: encoder.types } : json;
}

/**
 * Returns a fresh copy of a recorded value. Throws a TypeError for a type that only another language has.
 * @param {any} json
 * @param {string} label
 * @param {ToHandle} [toHandle]
 * @returns {any}
 */
export function decode(json, label = "result", toHandle = undefined) {
  if (typeof json !== "object" || json === null) return json;
  if (json[MARK] !== 1 || !Array.isArray(json.types) || !("value" in json)) return structuredClone(json);

  const root = { value: structuredClone(json.value) };
  for (const [path, name] of json.types) {
    if (!Object.hasOwn(READERS, name)) throw new TypeError(`${placeOf(label, path)} has the type ${name}, which JavaScript lacks`);
    /** @type {[any, string | number]} */
    let [parent, key] = [root, "value"];
    for (const next of path) {
      [parent, key] = [parent[key], next];
      if (typeof parent !== "object" || parent === null || !Object.hasOwn(parent, key)) throw new TypeError(`${placeOf(label, path)} has a type but no value`);
    }
    parent[key] = READERS[name](parent[key], toHandle);
  }

  return root.value;
}

/** @param {string} text May end with a time zone name in brackets. */
function readDate(text) {
  const instant = text.replace(/\[.*\]$/, "");
  if (!/(Z|[+-]\d\d:\d\d)$/.test(instant)) throw new TypeError("a time without a zone cannot be a Date");
  return new Date(instant);
}

/** @param {string} text Has an offset if Python recorded a time with a zone. `PlainTime` would silently drop the offset. */
function readTime(text) {
  if (/[Z+-]/.test(text)) throw new TypeError("a time of day with a zone cannot be a Temporal.PlainTime");
  return Temporal.PlainTime.from(text);
}

/**
 * Returns the fields of a duration that are not zero. Its ISO 8601 text would turn 1,500 milliseconds into 1 second and 500 milliseconds.
 * @param {Temporal.Duration} duration
 */
function durationFields(duration) {
  return Object.fromEntries(DURATION_UNITS.filter((unit) => duration[unit] !== 0).map((unit) => [unit, duration[unit]]));
}

/** @type {(label: string, path: Path) => string} */
export const placeOf = (label, path) => label + path.map((key) => (typeof key === "number" ? `[${key}]` : `.${key}`)).join("");

/** @param {object} value */
export function isPlainObject(value) {
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || (Object.getPrototypeOf(prototype) === null && prototype.constructor?.name === "Object");
}

class Encoder {
  /** @type {[Path, string][]} Inner paths come first. */
  types = [];
  #label;
  /** @type {Path} */
  #path = [];
  /** @type {Set<object>} */
  #parents = new Set();

  /** @param {string} label */
  constructor(label) {
    this.#label = label;
  }

  /**
   * @param {any} value
   * @returns {unknown}
   */
  write(value) {
    if (value === null || typeof value === "string" || typeof value === "boolean") return value;
    if (value === undefined) return this.#typed("undefined", null);
    if (typeof value === "bigint") return this.#typed("bigint", String(value));
    if (Object.is(value, -0)) return this.#typed("float", "-0");
    if (typeof value === "number") return Number.isFinite(value) ? value : this.#typed("float", String(value));
    if (typeof value !== "object") throw this.#refusal(`a ${typeof value}`);
    if (this.#parents.has(value)) throw this.#refusal("a circular reference");
    if (this.#path.length >= DEPTH_MAX) throw new TypeError(`${this.#label} is nested more than ${DEPTH_MAX} levels deep`);

    this.#parents.add(value);
    const json = this.#writeObject(value);
    this.#parents.delete(value);
    return json;
  }

  /** @param {any} value */
  #writeObject(value) {
    if (HANDLE in value) return this.#typed("job", { queue: value.queue, id: value.id });

    const className = Object.getPrototypeOf(value)?.constructor?.name;
    if (Array.isArray(value) && className === "Array") {
      const last = Object.keys(value).at(-1);
      if (last !== undefined && !/^\d+$/.test(last)) throw this.#refusal(`an array with the property ${last}`);
      return Array.from(value, (item, at) => this.#writeAt(at, item));
    }

    if (isPlainObject(value)) {
      const hasSymbol = Object.getOwnPropertySymbols(value).some((key) => Object.prototype.propertyIsEnumerable.call(value, key));
      if (hasSymbol) throw this.#refusal("an object with a symbol as a key");
      return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, this.#writeAt(key, item)]));
    }

    const [name, is, toJson] = Object.hasOwn(WRITERS, className) ? WRITERS[className] : [];
    if (name && toJson && is?.(value)) return this.#typed(name, this.write(toJson(value)));
    throw this.#refusal(className === "Date" ? "an invalid Date" : `an instance of ${className || "a class"}`);
  }

  /**
   * @param {string | number} key
   * @param {unknown} value
   */
  #writeAt(key, value) {
    this.#path.push(key);
    const json = this.write(value);
    this.#path.pop();
    return json;
  }

  /**
   * @param {string} name
   * @param {unknown} json
   */
  #typed(name, json) {
    this.types.push([[...this.#path], name]);
    return json;
  }

  /** @param {string} what */
  #refusal(what) {
    return new TypeError(`${placeOf(this.#label, this.#path)} is ${what}`);
  }
}
