// Tells library code whether its caller is a workflow's handler, a step, or neither.

import { AsyncLocalStorage } from "node:async_hooks";

/**
 * One attempt of a step.
 * @typedef {object} StepScope
 * @property {string} name
 * @property {boolean} hasEnded
 * @property {number} attempt Replaces the job's value inside the step, as do `checkpoint` and `signal`.
 * @property {string | null} checkpoint
 * @property {AbortSignal} [signal]
 */

/**
 * A client call that changes a job. `subject` is a kind, a channel or a signal, and `target` is the `QUEUE/ID` that a submitter has chosen.
 * @typedef {{ verb: "submit" | "send" | "signal" | "cancel", subject?: string, target?: string }} OwnCall
 */

/**
 * @typedef {object} Scope
 * @property {object} attempt
 * @property {object} run
 * @property {StepScope} [step]
 * @property {(call: OwnCall, make: (key?: string) => Promise<unknown>) => Promise<any>} [record] Set in a handler, outside its steps.
 */

/** @type {AsyncLocalStorage<Scope | undefined>} */
const storage = new AsyncLocalStorage();
let openScopes = 0;

export const currentScope = () => storage.getStore();

/**
 * @template T
 * @param {Scope} scope
 * @param {() => T} work
 */
export async function inScope(scope, work) {
  openScopes++;
  try {
    return await storage.run(scope, work);
  } finally {
    // While enabled, the storage slows down every promise in the process, even in jobs without steps.
    if (--openScopes === 0) storage.disable();
  }
}

/**
 * Runs code that must not inherit the scope of the job that happened to trigger it.
 * @template T
 * @param {() => T} work
 */
export const outsideScope = (work) => (storage.getStore() ? storage.run(undefined, work) : work());
