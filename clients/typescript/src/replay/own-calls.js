// Names the steps that record the client calls of a workflow's handler: submissions, messages, signals and cancels.

import { createHash } from "node:crypto";
import { HoldfastError } from "../client/http.js";
import { isName } from "../values/rules.js";

const HASH_DIGITS = 16;

/** @type {(text: string) => string} */
const hash = (text) => createHash("sha256").update(text).digest("hex").slice(0, HASH_DIGITS);

/**
 * Returns whether a client call was rejected, so that another attempt would fail too.
 * @param {unknown} error
 */
export const isRejection = (error) => error instanceof TypeError || (error instanceof HoldfastError && !error.retryable);

export class OwnCalls {
  /** @type {Map<string, number>} Number of calls by verb and subject. */
  #counts = new Map();
  /** @type {Map<string, Promise<unknown>>} The recorded calls by name. */
  #recorded = new Map();

  /**
   * Starts the step of a call. A repeated submission with the same id shares the first one's step.
   * @param {import("../values/scope.js").OwnCall} call
   * @param {(name: string) => Promise<unknown>} start
   */
  record(call, start) {
    const name = this.#nameOf(call);
    const step = this.#recorded.get(name) ?? start(name);
    this.#recorded.set(name, step);
    return step;
  }

  /** @param {import("../values/scope.js").OwnCall} call */
  #nameOf({ verb, subject, target }) {
    if (target !== undefined) return `${verb}:${hash(target)}`;

    const prefix = subject === undefined ? verb : `${verb}:${subject}`;
    const count = this.#counts.get(prefix) ?? 0;
    this.#counts.set(prefix, count + 1);
    return isName(`${prefix}:${count}`) ? `${prefix}:${count}` : `${verb}:${hash(String(subject))}:${count}`;
  }
}
