// Converts the Temporal values that callers pass as lengths of time and as points in time.
//
// This file is CommonJS, because the test fixtures use it too.

/// <reference lib="esnext.temporal" />

const DAYS_PER_WEEK = 7;

/**
 * Returns the name of a Temporal value's class, such as `Temporal.Instant`, or undefined for any other value. Unlike `instanceof`, the tag
 * also recognises a value of another VM context or of a polyfill.
 * @param {unknown} value
 */
function temporalTypeOf(value) {
  const tag = typeof value === "object" && value !== null && Reflect.get(value, Symbol.toStringTag);
  return typeof tag === "string" && tag.startsWith("Temporal.") ? tag : undefined;
}

/**
 * Converts a `Temporal.Duration` to seconds, with 24 hours to a day. Values that are not Temporal are left for the caller to validate.
 * @template T
 * @param {string} name The name of the option, for error messages.
 * @param {T} value
 * @param {(message: string) => Error} toError
 * @returns {Exclude<T, import("../index.js").TemporalDuration> | number}
 */
function toSeconds(name, value, toError = (message) => new TypeError(message)) {
  const type = temporalTypeOf(value);
  if (!type) return /** @type {Exclude<T, import("../index.js").TemporalDuration>} */ (value);
  if (type !== "Temporal.Duration") throw toError(`${name} must be a number of seconds or a Temporal.Duration, got a ${type}`);

  const duration = /** @type {Temporal.Duration} */ (value);
  if (duration.years !== 0 || duration.months !== 0) {
    throw toError(`${name} must have a fixed length, which months and years lack, got ${duration} (try: days, as in Temporal.Duration.from({ days: 30 }))`);
  }

  // `total` rejects weeks unless it gets a starting date.
  return duration.with({ weeks: 0, days: duration.days + duration.weeks * DAYS_PER_WEEK }).total("seconds");
}

/**
 * Converts a `Temporal.Instant` or a `Temporal.ZonedDateTime` to a `Date`. Values that are not Temporal are left for the caller to validate.
 * @param {string} name The name of the option, for error messages.
 * @param {unknown} value
 */
function toDate(name, value) {
  const type = temporalTypeOf(value);
  if (!type) return value;
  if (type !== "Temporal.Instant" && type !== "Temporal.ZonedDateTime") {
    throw new TypeError(`${name} must be an exact point in time, got a ${type} (try: a Temporal.Instant, a Temporal.ZonedDateTime or a Date)`);
  }

  return new Date(/** @type {Temporal.Instant} */ (value).epochMilliseconds);
}

module.exports = { temporalTypeOf, toDate, toSeconds };
