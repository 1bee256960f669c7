// The options that each call takes. Any other option would have no effect, so it is an error.

/** The options of a job that a schedule has too. */
const RECURRING = ["payloadVersion", "maxAttempts", "timeoutSeconds", "backoff", "expiresSeconds", "group", "uniqueKey", "uniqueUntil", "metadata"];
const CONTINUATION = [...RECURRING, "runAt", "delaySeconds"];
const JOB = ["id", ...CONTINUATION, "replace"];
const HANDLER = ["timeoutSeconds", "backoff", "maxAttempts", "bigints", "output", "decode", "onFailure"];
const FILTERS = ["state", "kind", "code", "group", "payloadVersion", "prefix"];

export const OPTIONS = {
  client: ["endpoint", "accessKeyId", "secretAccessKey", "sessionToken", "roleArn", "webIdentityTokenFile", "roleSessionName", "region", "basic", "retrySeconds", "tracing", "middleware", "log"],
  job: JOB,
  continuation: CONTINUATION,
  followUp: ["kind", "payload", "queue", "id", ...CONTINUATION],
  backoff: ["firstSeconds", "factor", "maxSeconds", "jitter"],
  declaredTask: ["queue", "output", ...JOB],
  schedule: ["kind", "payload", "cron", "everySeconds", "timezone", "missed", "overlap", "paused", ...RECURRING],
  limits: ["concurrency", "concurrencyPerGroup", "rate", "ratePerGroup", "quarantineSeconds"],
  rate: ["jobs", "perSeconds"],
  get: ["payload", "output", "plain", "wait"],
  replay: ["payload", "payloadVersion", "group", "fresh", "keepSteps", "acceptPath"],
  parts: ["type", "prefix", "output"],
  list: [...FILTERS, "limit"],
  bulkAction: [...FILTERS, "all"],
  bulkReplay: ["kind", "code", "group", "payloadVersion", "rate", "canary", "max"],
  enqueue: ["table", "tracing"],
  worker: ["concurrency", "leaseSeconds", "stopSeconds", "name", "log", "maxAbandoned", "middleware", "createQueues", "health", "onFailure"],
  on: [...HANDLER, "versions"],
  handle: [...HANDLER, "versions", "workflow"],
  task: [...new Set(["queue", ...HANDLER, ...JOB])],
  progress: ["done", "total", "text"],
};

/**
 * Throws for an option that would be ignored, such as a time-out under another name.
 * @param {string} taker
 * @param {unknown} options
 * @param {string[]} known
 * @param {(message: string) => Error} toError
 */
export function checkOptions(taker, options, known, toError = (message) => new TypeError(message)) {
  if (typeof options !== "object" || options === null) throw toError(`the options of ${taker} must be an object, such as { ${known[0] ?? "name"}: ... }`);

  const unknown = Object.keys(options).find((key) => !known.includes(key));
  if (unknown === undefined) return;
  const list = known.length > 1 ? `options are ${known.slice(0, -1).join(", ")} and ${known.at(-1)}` : `only option is ${known[0]}`;
  throw toError(`${taker} has no option ${unknown}; its ${list}`);
}
