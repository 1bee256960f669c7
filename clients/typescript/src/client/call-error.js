// The error of a failed call.

/** Codes of errors that occur without a response, and that a retry cannot fix. */
const PERMANENT_CODES = ["untrusted_certificate", "invalid_token_file"];

export class HoldfastError extends Error {
  name = "HoldfastError";

  /**
   * @param {number} status
   * @param {string} code
   * @param {string} message
   */
  constructor(status, code, message, retryAfter = 0, outage = false, noRoom = false) {
    super(message);
    this.status = status;
    this.code = code;
    this.retryAfter = retryAfter;
    /** Whether the account, the memory or the disk is full. */
    this.noRoom = noRoom;
    this.retryable = outage || (!PERMANENT_CODES.includes(code) && ([0, 408, 429].includes(status) || status >= 500));
  }
}

/**
 * Returns the error for a connection that failed.
 * @param {URL} url
 * @param {any} error
 */
export function noAnswer(url, error) {
  const cause = error.cause ?? error;
  if (/CERT|UNABLE_TO_VERIFY/.test(cause.code)) return new HoldfastError(0, "untrusted_certificate", `${cause.message} (try: set NODE_EXTRA_CA_CERTS)`);
  return new HoldfastError(0, "no_answer", `${url.host}: ${cause.message || cause.code} (try: check that the server is running)`);
}

/**
 * Returns the top-level field that is invalid or too large, by parsing the message: batch entries have only a code and a message. The
 * pattern is anchored at the start, because the rest of a message may quote names and values.
 * @param {{ code: string, message: string }} error
 */
export function refusedField({ code, message }) {
  if (!["invalid", "too_large"].includes(code)) return undefined;
  return /^(\w+) (?:has|must be) /.exec(message)?.[1];
}
