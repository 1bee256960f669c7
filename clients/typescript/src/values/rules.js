// The server's rules for the fields of a job. The outbox checks them locally, because the server only sees a job after
// the caller has committed.

import { inspect } from "node:util";

/** @typedef {[holds: (value: any) => boolean, rule: string]} Rule */

const DAY = 86_400;
const MESSAGE_BYTES_MAX = 1024 * 1024;
const OPTIONS_BYTES_MAX = 64 * 1024;
const METADATA_NAME = /^(?!aws\.|amazon\.|\.|.*\.\.|.*\.$)[\p{Alphabetic}\p{N}_.-]+$/iu;
const METADATA_TEXT = /^[\t\n\r -\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]+$/u;

/** @type {(pattern: RegExp) => Rule[0]} */
const matches = (pattern) => (value) => typeof value === "string" && pattern.test(value);
/** @type {(min: number, max: number) => Rule} */
const whole = (min, max) => [(value) => Number.isInteger(value) && value >= min && value <= max, `a whole number from ${min} to ${max}`];
/** @type {(min: number, max: number) => Rule} */
const between = (min, max) => [(value) => typeof value === "number" && value >= min && value <= max, `a number from ${min} to ${max}`];
/** @type {(millis: number) => boolean} */
const isNear = (millis) => millis >= 0 && millis <= Date.now() + 400 * DAY * 1000;
/** @type {(entry: [string, unknown]) => boolean} */
const isMetadata = ([name, text]) =>
  METADATA_NAME.test(name) && Buffer.byteLength(name) <= 256 && !name.startsWith("Holdfast.") && matches(METADATA_TEXT)(text);

/** @type {Record<string, Rule>} */
const RULES = {
  queue: [matches(/^(?=.{1,80}$)[\w-]+(\.fifo)?$/), 'the name of a queue, such as "exports"'],
  id: [matches(/^(?!\.\.?$)[\w.-]{1,128}$/), '1 to 128 letters, digits, ".", "_" and "-", such as "export-42"'],
  kind: [matches(/^(?!\.\.?$)[\w.-]{1,64}$/), '1 to 64 letters, digits, ".", "_" and "-", such as "export"'],
  payload: [(json) => Buffer.byteLength(json) <= MESSAGE_BYTES_MAX, "at most 1 MiB of JSON"],
  payload_version: whole(0, 2 ** 31 - 1),
  run_at: [(time) => typeof time !== "number" && isNear(new Date(time).getTime()), "a Date or a time in RFC 3339, at most 400 days ahead"],
  delay_seconds: [(seconds) => Number(seconds) <= 400 * DAY, "a number of seconds, at most 400 days"],
  max_attempts: whole(1, 1000),
  timeout_seconds: whole(1, 30 * DAY),
  expires_seconds: whole(1, 400 * DAY),
  replace: [(value) => typeof value === "boolean", "true or false"],
  group: [matches(/^[!-~]{1,128}$/), "1 to 128 ASCII letters, digits and punctuation marks"],
  unique_key: [(key) => matches(/^\P{Surrogate}+$/u)(key) && Buffer.byteLength(key) <= 256, "a text of 1 to 256 bytes"],
  unique_until: [matches(/^(ended|started|failed)$/), '"ended", "started" or "failed"'],
  metadata: [(entries) => Object.keys(entries).length <= 7 && Object.entries(entries).every(isMetadata), "up to 7 texts that are not empty, named like message attributes"],
  backoff: [({ first_seconds, max_seconds }) => !(first_seconds > (max_seconds ?? Infinity)), "one whose maxSeconds is not below its firstSeconds"],
  "backoff.first_seconds": whole(0, 7 * DAY),
  "backoff.max_seconds": whole(0, 7 * DAY),
  "backoff.factor": between(1, 100),
  "backoff.jitter": between(0, 1),
};

/** Returns whether a value is a valid name for a part, a signal or a channel. */
export const isName = matches(/^(?!\.\.?$)[\w.@+:=-]{1,128}$/);

/**
 * Throws for a name that a part cannot have.
 * @param {unknown} name
 * @param {(message: string) => Error} toError
 */
export function checkName(name, toError = (message) => new TypeError(message)) {
  if (!isName(name)) throw toError(`a name must be 1 to 128 letters, digits and characters of "._-@+:=", which ${inspect(name)} is not`);
}

/**
 * Throws a TypeError that names the first field that the server would reject.
 * @param {Record<string, any>} fields The fields as in the HTTP API, but with the payload as JSON text.
 */
export function checkFields(fields, prefix = "", taker = "the outbox") {
  for (const [key, value] of Object.entries(fields)) {
    const name = (prefix + key).replace(/_(.)/g, (_, letter) => letter.toUpperCase());
    if (!Object.hasOwn(RULES, prefix + key)) throw new TypeError(`${taker} has no option ${name}`);
    if (value === undefined || value === null) continue;
    const [holds, rule] = RULES[prefix + key];
    if (!holds(value)) throw new TypeError(`${name} must be ${rule}`);
    if (key === "backoff") checkFields(value, "backoff.", taker);
  }

  if ((fields.unique_until ?? "ended") !== "ended" && !fields.unique_key) throw new TypeError("uniqueUntil needs a uniqueKey");
  if (fields.replace && fields.unique_until !== "started") throw new TypeError('replace needs a uniqueKey, and uniqueUntil: "started"');
  const startsLater = fields.delay_seconds > 0 || (fields.run_at && new Date(fields.run_at).getTime() > Date.now());
  if (startsLater && fields.queue?.endsWith(".fifo")) throw new TypeError("a job in a FIFO queue cannot have a runAt in the future, or delaySeconds");
}

/**
 * Throws for an outbox row that the dispatcher would not read, or whose message is too large for any queue.
 * @param {Record<string, any>} row The row's values by column.
 */
export function checkRow({ job_id, kind, payload, payload_version, options = "{}" }) {
  if (Buffer.byteLength(options) > OPTIONS_BYTES_MAX) throw new TypeError("metadata and the other options must be at most 64 KiB of JSON");
  const own = { "Holdfast.JobId": job_id, "Holdfast.JobKind": kind, "Holdfast.PayloadVersion": payload_version };
  const attributes = Object.entries({ ...own, ...JSON.parse(options).metadata }).map(([name, text]) => `${name}String${text}`);
  if (Buffer.byteLength(payload + attributes.join("")) > MESSAGE_BYTES_MAX) throw new TypeError("payload must be less than 1 MiB of JSON, with the metadata");
}
