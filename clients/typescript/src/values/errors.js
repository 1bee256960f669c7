// The errors that end an attempt.

import { toSeconds } from "./time.cjs";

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
   * @param {import("../index.js").Seconds} seconds
   * @param {string} [message]
   */
  constructor(seconds, message) {
    super(message);
    this.seconds = toSeconds("the delay of RetryAfter", seconds);
  }
}

export class Snooze extends Error {
  /** @param {import("../index.js").Seconds} seconds */
  constructor(seconds) {
    super();
    this.seconds = toSeconds("the delay of Snooze", seconds);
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
