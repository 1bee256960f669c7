// The lease thread that all workers of a process share. The first worker starts the thread, and the last worker ends it.

import { clearInterval, setInterval } from "node:timers";
import { Worker as Thread } from "node:worker_threads";
import { PULSE_MILLIS, advancePulse } from "./board.js";

/** @typedef {(error: Error) => void} Member A worker's listener for the failure of the thread. */

/** @type {SharedThread | undefined} */
let current;

/**
 * Hands a worker's port to the lease thread, and returns a function that leaves the thread again.
 * @param {import("./messages.js").Join} join
 * @param {Member} member
 */
export function joinThread(join, member) {
  const thread = (current ??= new SharedThread());
  thread.add(join, member);
  return () => thread.remove(member);
}

class SharedThread {
  #thread = new Thread(new URL("./holdfast-thread.js", import.meta.url), { execArgv: process.execArgv.filter((flag) => flag === "--use-env-proxy") });
  #pulse = setInterval(advancePulse, PULSE_MILLIS).unref();
  /** @type {Set<Member>} */
  #members = new Set();

  constructor() {
    this.#thread.on("error", (error) => {
      this.#retire();
      for (const member of this.#members) member(/** @type {Error} */ (error));
    });
  }

  /**
   * @param {import("./messages.js").Join} join
   * @param {Member} member
   */
  add(join, member) {
    this.#thread.postMessage(join, [join.port]);
    this.#members.add(member);
  }

  /** @param {Member} member */
  async remove(member) {
    this.#members.delete(member);
    if (this.#members.size > 0) return;

    this.#retire();
    await this.#thread.terminate();
  }

  /** Makes the next worker start a new thread. */
  #retire() {
    if (current === this) current = undefined;
    clearInterval(this.#pulse);
  }
}
