// The errors that end an attempt, and the error that describes the end of a job.

import { readDelay } from "./backoff.js";
import { checkOptions } from "./options.js";

export class Permanent extends Error {
  /**
   * @param {string} code
   * @param {string} [message]
   */
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

export class RetryAfter extends Error {
  /**
   * @param {import("../index.js").Delay} [delay]
   * @param {string} [message]
   */
  constructor(delay, message) {
    super(message);
    this.seconds = readDelay(delay);
  }
}

export class Snooze extends Error {
  /**
   * @param {import("../index.js").Delay} [delay]
   * @param {{ group?: boolean }} options
   */
  constructor(delay, options = {}) {
    super();
    checkOptions("Snooze", options, ["group"]);
    this.seconds = readDelay(delay);
    this.group = Boolean(options.group);
  }
}

/** Unwinds a handler for a wait. Extends `Snooze`, so that middleware that knows only `Snooze` does not treat a wait as a failure. */
export class Suspended extends Snooze {
  name = "Suspended";

  /** @param {string} message */
  constructor(message, seconds = 0) {
    super(seconds);
    this.message = message;
  }
}

export class Stopped extends Error {}

export class Unsupported extends Error {}

export class LastFailure extends Error {
  name = "LastFailure";

  /** @param {import("../index.js").LastFailureFields} fields */
  constructor({ code = "error", reason = code, message, errorType, stack, step } = {}) {
    super(message || code);
    this.code = code;
    this.reason = reason;
    this.errorType = errorType ?? null;
    this.step = step ?? null;
    // The frames of the worker that runs the hook would make an error tracker merge all failures.
    this.stack = stack ?? `${this.name}: ${this.message}`;
  }
}
