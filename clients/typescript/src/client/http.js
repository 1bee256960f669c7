// Signed HTTP requests and their retries.

import { createHash, createHmac } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { escapeNoncharacters, parseExactly } from "../values/json.js";
import { HoldfastError, noAnswer } from "./call-error.js";
import { sessionOf } from "./role-session.js";
import { refusesSession } from "./sts.js";
import { exchange } from "./transport.js";

export { HoldfastError };

const TIMEOUT_MILLIS = 10_000;

/**
 * @typedef {object} Settings
 * @property {string} endpoint
 * @property {import("./credentials.js").Key} [key]
 * @property {import("./credentials.js").Role} [role]
 * @property {string} region
 * @property {boolean} basic
 * @property {number} retrySeconds
 * @property {boolean} tracing
 */

/**
 * @typedef {object} SendOptions
 * @property {number} [timeoutMillis]
 * @property {AbortSignal} [signal]
 * @property {string} [expect] A field that the response must have. It distinguishes a real response from a proxy's page with status 200.
 * @property {boolean} [served] Whether Holdfast has responded at this endpoint before. If so, a response from anything else is an outage.
 * @property {boolean} [withStatus] Whether to return `{ status, answer }` instead of the response alone.
 * @property {string} [action] The action, if this is a call of the SQS API.
 */

/** @typedef {(method: string, path: string, body?: object, options?: SendOptions) => Promise<any>} Call A call with retries. */
/** @typedef {[number, string, string, number, boolean, boolean]} PackedError */

/**
 * Returns the constructor arguments that recreate the error on another thread. Posting the error itself would lose its fields.
 * @param {unknown} error
 * @returns {PackedError}
 */
export function pack(error) {
  if (!(error instanceof HoldfastError)) throw error;
  return [error.status, error.code, error.message, error.retryAfter, error.retryable, error.noRoom];
}

/**
 * Returns the error in a response of the job API, or in one result of a batch.
 * @param {number} status
 * @param {any} answer
 */
export function refusal(status, answer, retryAfter = 0) {
  const { code, message, hint, no_room } = answer?.error ?? {};
  if (![code, message, hint].every((field) => typeof field === "string")) return undefined;
  return new HoldfastError(status, code, `${message} (try: ${hint})`, retryAfter, false, no_room === true);
}

/**
 * Sends one request, without retries. The exception is a rejected role session: the request had no effect, so it is sent once more with a
 * new session.
 * @param {Settings} settings
 * @param {string} method
 * @param {string} path
 * @param {string | undefined} body
 * @param {SendOptions} options
 * @returns {Promise<any>}
 */
export async function send(settings, method, path, body, options = {}) {
  if (!settings.role) return sendWithKey(settings, method, path, body, options);

  const session = sessionOf(settings.endpoint, settings.role);
  for (let isRepeated = false; ; isRepeated = true) {
    const key = await session.key(options.timeoutMillis ?? TIMEOUT_MILLIS, options.signal);
    try {
      return await sendWithKey({ ...settings, key }, method, path, body, options);
    } catch (error) {
      if (isRepeated || !refusesSession(error)) throw error;
      session.drop(key);
    }
  }
}

/**
 * Sets the function that logs failed renewals of the role session on this thread.
 * @param {Settings} settings
 * @param {(line: string) => void} log
 */
export function logRenewals({ endpoint, role }, log) {
  if (role) sessionOf(endpoint, role).log = log;
}

/**
 * @param {Settings} settings
 * @param {string} method
 * @param {string} path
 * @param {string | undefined} body
 * @param {SendOptions} options
 * @returns {Promise<any>}
 */
async function sendWithKey(settings, method, path, body, { timeoutMillis = TIMEOUT_MILLIS, signal, expect, served = false, withStatus, action }) {
  body &&= escapeNoncharacters(body);
  const url = new URL(settings.endpoint + path);
  const target = action && `AmazonSQS.${action}`;
  /** @type {Record<string, string>} */
  const headers = target ? { "content-type": "application/x-amz-json-1.0", "x-amz-target": target } : { "content-type": "application/json" };
  Object.assign(headers, sign(settings, method, url, body ?? "", target));

  const { status, text, retryAfter } = await exchange(url, { method, headers, body, timeoutMillis, signal }).catch((error) => {
    signal?.throwIfAborted();
    throw noAnswer(url, error);
  });

  let answer;
  try {
    answer = parseExactly(text);
    if (status >= 200 && status < 300 && (!expect || expect in answer)) return withStatus ? { status, answer } : answer;
  } catch {
    answer = undefined;
  }

  if (action && typeof answer?.__type === "string") throw new HoldfastError(status, answer.__type.replace(/.*#/, ""), answer.message, retryAfter);
  const advice = served ? "check the proxy in front of the server" : "use the URL of the SQS port";
  throw refusal(status, answer, retryAfter) ??
    new HoldfastError(status, `http_${status}`, `unexpected answer from ${url.host} (try: ${advice})`, retryAfter, served);
}

/**
 * Retries a call while it fails with a retryable error, for up to `seconds`.
 * @template T
 * @param {number} seconds
 * @param {() => Promise<T>} call
 * @param {AbortSignal} [signal] Interrupts the delay between attempts. The call itself must then fail with a permanent error.
 * @returns {Promise<T>}
 */
export async function retry(seconds, call, signal) {
  let deadline;
  for (let tries = 0; ; tries++) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof HoldfastError && error.retryable)) throw error;

      // The deadline starts at the first failure, which may only mean that a handler blocked the event loop.
      deadline ??= performance.now() + seconds * 1000;
      const pause = backoff(tries, error);
      if (performance.now() + pause > deadline) throw error;
      await sleep(pause, undefined, { signal }).catch(() => {});
    }
  }
}

/**
 * Cache of the most recently derived signing key. For the same secret and region, the key changes once a day.
 * @type {{ from: string, key: Buffer }}
 */
let derived = { from: "", key: Buffer.alloc(0) };

/**
 * @param {Settings} settings
 * @param {string} method
 * @param {URL} url
 * @param {string} body
 * @param {string} [target] The `x-amz-target` of an SQS call. The SQS API does not accept Basic credentials.
 */
function sign({ key, region, basic }, method, url, body, target) {
  if (!key) return {};
  const { accessKeyId, secretAccessKey, sessionToken } = key;
  // The server does not accept the key of a role session as Basic credentials.
  if (basic && !target && !accessKeyId.startsWith("HFSA")) return { authorization: `Basic ${btoa(`${accessKeyId}:${secretAccessKey}`)}` };

  const hash = (/** @type {string} */ text) => createHash("sha256").update(text).digest("hex");
  const hmac = (/** @type {Buffer} */ key, /** @type {string} */ text) => createHmac("sha256", key).update(text).digest();
  const date = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  const scope = `${date.slice(0, 8)}/${region}/sqs/aws4_request`;
  const from = `${scope}/${secretAccessKey}`;
  if (derived.from !== from) derived = { from, key: scope.split("/").reduce(hmac, Buffer.from(`AWS4${secretAccessKey}`)) };

  const signed = `host;x-amz-date${sessionToken ? ";x-amz-security-token" : ""}${target ? ";x-amz-target" : ""}`;
  const headers = `host:${url.host}\nx-amz-date:${date}\n${sessionToken ? `x-amz-security-token:${sessionToken}\n` : ""}${target ? `x-amz-target:${target}\n` : ""}`;
  const query = url.search.slice(1).split("&").sort().join("&");
  const request = [method, encodeURI(url.pathname), query, headers, signed, hash(body)].join("\n");

  const signature = hmac(derived.key, `AWS4-HMAC-SHA256\n${date}\n${scope}\n${hash(request)}`).toString("hex");
  const authorization = `AWS4-HMAC-SHA256 Credential=${accessKeyId}/${scope}, SignedHeaders=${signed}, Signature=${signature}`;
  return { "x-amz-date": date, authorization, ...(sessionToken && { "x-amz-security-token": sessionToken }) };
}

/** @param {string[]} parts */
export const pathOf = (...parts) => parts.map((part) => `/${encodeURIComponent(part)}`).join("");

/**
 * Encodes a value of a query as SigV4 does, which leaves fewer characters alone than `encodeURIComponent`.
 * @param {string | number | boolean} value
 */
const encodeValue = (value) => encodeURIComponent(value).replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);

/** @param {Record<string, string | number | boolean | undefined>} parameters */
export function queryOf(parameters) {
  const given = Object.entries(parameters).flatMap(([name, value]) => (value ? [`${name}=${encodeValue(value)}`] : []));
  return given.length > 0 ? `?${given.join("&")}` : "";
}

/**
 * @param {number} tries
 * @param {HoldfastError} error
 */
export const backoff = (tries, error) => error.retryAfter * 1000 + (1 + Math.random()) * 50 * 2 ** Math.min(tries, 6);
