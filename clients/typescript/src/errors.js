// The errors that end an attempt.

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
   * @param {number} seconds
   * @param {string} [message]
   */
  constructor(seconds, message) {
    super(message);
    this.seconds = seconds;
  }
}

export class Snooze extends Error {
  /** @param {number} seconds */
  constructor(seconds) {
    super();
    this.seconds = seconds;
  }
}

export class Stopped extends Error {}

export class Unsupported extends Error {}
