// The delay before the next attempt: one that a handler requests, or one by the server's rule for a backoff.

import { temporalTypeOf, toDate, toSeconds } from "./time.cjs";

const DELAY_SECONDS_MAX = 7 * 86_400;
const DECIMAL = /^\+?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i;
const RFC_3339 = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i;
/** The three forms of an HTTP date. `Date.parse` alone would find a date in almost any text. */
const HTTP_DATE = /^[a-z]{3,9},? +(\d\d?[ -][a-z]{3}[ -]\d{2,4} \d\d:\d\d:\d\d (GMT|UTC|[+-]\d{4})|(?<zoneless>[a-z]{3} +\d\d? \d\d:\d\d:\d\d \d{4}))$/i;

const DEFAULT = { firstSeconds: 5, factor: 2, maxSeconds: 900, jitter: 0.5 };

/**
 * @param {Partial<import("../index.js").BackoffRecord> | null | undefined} backoff
 * @param {number} failures Number of failed attempts, from 1.
 */
export function delaySeconds(backoff, failures) {
  const first = backoff?.first_seconds ?? DEFAULT.firstSeconds;
  const ceiling = backoff?.max_seconds ?? Math.max(first, DEFAULT.maxSeconds);
  if (first === 0) return 0;

  const longest = Math.floor(Math.min(first * (backoff?.factor ?? DEFAULT.factor) ** (failures - 1), ceiling));
  const jitter = Math.floor(longest * (backoff?.jitter ?? DEFAULT.jitter));
  return longest - Math.floor(Math.random() * (jitter + 1));
}

/**
 * Returns a requested delay in whole seconds, or null if there is none that can be read. The delay often comes from a provider's
 * `Retry-After`, and a missing or strange header must not decide the job's fate.
 * @param {unknown} delay
 */
export function readDelay(delay) {
  const seconds = secondsOf(delay);
  return seconds >= 0 ? Math.min(Math.ceil(seconds), DELAY_SECONDS_MAX) : null;
}

/**
 * @param {unknown} delay
 * @returns {number} NaN if the delay cannot be read.
 */
function secondsOf(delay) {
  if (typeof delay === "number" || typeof delay === "bigint") return Number(delay);
  if (typeof delay === "string") return secondsOfText(delay.trim());

  try {
    if (temporalTypeOf(delay) === "Temporal.Duration") return Number(toSeconds("the delay", delay));
    return secondsUntil(Date.prototype.getTime.call(toDate("the delay", delay)));
  } catch {
    return NaN;
  }
}

/** @param {string} text */
function secondsOfText(text) {
  if (DECIMAL.test(text)) return Number(text);
  if (RFC_3339.test(text)) return secondsUntil(Date.parse(text));

  const date = HTTP_DATE.exec(text);
  return date ? secondsUntil(Date.parse(date.groups?.zoneless ? `${text} GMT` : text)) : NaN;
}

/** @param {number} epochMillis */
const secondsUntil = (epochMillis) => Math.max(epochMillis - Date.now(), 0) / 1000;
