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

  /** @param {{ name: string, seconds: number }} wait */
  constructor({ name, seconds }) {
    super(seconds);
    this.message = `the job waits for ${name}`;
  }
}

export class Stopped extends Error {}

/** Interrupts a call of a workflow with the option `cleanup`, after a cancel. */
export class Cancelled extends Stopped {
  name = "Cancelled";
  code = "cancelled";

  constructor() {
    super("cancelled");
  }
}

export class StepInterrupted extends Permanent {
  name = "StepInterrupted";

  /** @param {string} [message] */
  constructor(message) {
    super("step_interrupted", message);
  }
}

export class Unsupported extends Error {}
