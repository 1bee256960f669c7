// One call of `job.steps`, from the moment that the handler makes the call until the call has an outcome.

import { noteAwaitOfCall, outsideHandler } from "./activity.js";

/**
 * A `client` call is a submission or the like, which is recorded as a step. An `undo` call is made by the library, to run or record undos.
 * @typedef {"step" | "client" | "gather" | "sleep" | "signal" | "receive" | "select" | "rollback" | "undo"} Kind
 */

const ignore = () => {};

/** A promise that reports when it is awaited, so that a forgotten `await` cannot hide a failure. */
class WatchedPromise extends Promise {
  onAwait = ignore;

  static get [Symbol.species]() {
    return Promise;
  }

  /** @type {Promise<any>["then"]} */
  then(onResult, onError) {
    noteAwaitOfCall();
    this.onAwait();
    return super.then(onResult, onError);
  }
}

export class Call {
  isPending = true;
  isAwaited = false;
  /** Whether the call is the first with its name. */
  ownsName = false;
  /** Whether the call was made after the handler had ended. */
  isLate = false;
  /** Whether the call is a step with a failed attempt. */
  isRetry = false;
  /** Whether an earlier delivery has begun the call, without recording an outcome. */
  isResumed = false;
  /** Whether the handler has given up the call. */
  isAborted = false;
  /** Whether an earlier run has given up the call, so that this run is expected to do so too. */
  awaitsAbort = false;
  /** Whether the end of the handler gives up the call. */
  endsWithHandler = false;
  /** @type {(() => Promise<import("../index.js").PartRecord | undefined>) | undefined} Records that the handler has given up the call. */
  abandon;
  /** @type {() => void} */
  onSettled = ignore;
  /** @type {(value: unknown) => void} */
  resolve = ignore;
  /** @type {(error: unknown) => void} */
  #reject = ignore;

  /**
   * @param {string} name
   * @param {Kind} kind
   * @param {number} seen The highest sequence number delivered so far.
   * @param {() => void} onAwait
   */
  constructor(name, kind, seen, onAwait) {
    this.name = name;
    this.kind = kind;
    this.seen = seen;
    this.promise = new WatchedPromise((/** @type {Call["resolve"]} */ resolve, /** @type {Call["resolve"]} */ reject) => {
      this.resolve = resolve;
      this.#reject = reject;
    });
    noteAwaitOfCall();
    this.promise.onAwait = () => {
      this.isAwaited = true;
      onAwait();
    };
  }

  get isWait() {
    return this.takesMessage || this.kind === "gather" || this.kind === "sleep" || this.kind === "signal";
  }

  get takesMessage() {
    return this.kind === "receive" || this.kind === "select";
  }

  /** Whether the call is a rollback or part of one. No rollback overtakes such a call. */
  get isUndoing() {
    return this.kind === "rollback" || this.kind === "undo";
  }

  /** Whether the handler may not be awaiting the call. The client awaits the calls that it records, so those give no sign. */
  get isUnattended() {
    return !this.isAwaited || this.kind === "client";
  }

  /**
   * Rejects the call without an unhandled rejection. The run itself handles failures that the handler never awaits.
   * @param {unknown} error
   */
  reject(error) {
    outsideHandler(() => Promise.prototype.then.call(this.promise, undefined, ignore));
    this.#reject(error);
  }
}
