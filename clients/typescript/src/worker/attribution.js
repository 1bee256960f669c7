// Tracks which job's code the event loop is running, so that the watchdog can distinguish a blocking job from the jobs
// that it delays.

import * as v8 from "node:v8";
import { UNKNOWN } from "../leases/board.js";

/** @typedef {{ row: number }} Owner */

const OWNER = Symbol("holdfast.job");

/** @type {Owner | undefined} */
let current;
/** @type {Set<import("../leases/board.js").Board>} The boards of the workers that need the hooks. */
const followers = new Set();
/** @type {Function | undefined} */
let removeHooks;

/**
 * @template T
 * @param {import("../leases/board.js").Board} board
 * @param {Owner} owner
 * @param {() => T} work
 */
export function runAs(board, owner, work) {
  const outer = current;
  enter(board, owner);
  try {
    return work();
  } finally {
    enter(board, outer);
  }
}

/**
 * Installs promise hooks that also attribute the code after an `await`. The hooks slightly slow down every promise in the process, so they
 * are only used for timeouts.
 * @param {import("../leases/board.js").Board} board
 */
export function followPromises(board) {
  followers.add(board);
  removeHooks ??= v8.promiseHooks?.createHook({
    init: (/** @type {any} */ promise) => current && (promise[OWNER] = current),
    before: (/** @type {any} */ promise) => enter(board, promise[OWNER]),
    after: () => enter(board, undefined),
  });
}

/** @param {import("../leases/board.js").Board} board */
export function unfollowPromises(board) {
  if (!followers.delete(board) || followers.size > 0) return;
  removeHooks?.();
  removeHooks = undefined;
  enter(board, undefined);
}

/**
 * @param {import("../leases/board.js").Board} board
 * @param {Owner | undefined} owner
 */
function enter(board, owner) {
  current = owner;
  board.running = owner?.row ?? UNKNOWN;
}
