// Tracks the promises of one run of a handler. Promises are the only view that Node.js offers of a handler's concurrent
// branches.
//
// A branch that is in ordinary I/O looks the same as a branch that awaits a durable wait. Rejecting the waits separates
// the two: code that runs because of a rejection is a "reaction", and any other code that still awaits a promise is
// running independently.
//
// Before the rejection there are only signs of I/O: a `fetch` request, or a promise that is the first to be awaited
// since its creation. The promise of an async function or of `Promise.all` shows no such sign, because other promises
// are awaited inside the call first.
//
// A race is a promise that is settled by the reaction to one of several older promises, while the others are pending.

import { subscribe } from "node:diagnostics_channel";
import * as v8 from "node:v8";

/**
 * @typedef {object} Origin
 * @property {Activity} activity
 * @property {boolean} isReaction
 * @property {boolean} [isCounted] Whether the promise is counted in `activity.awaits`.
 * @property {boolean} [isIo] Whether the promise awaits another promise that shows a sign of I/O.
 * @property {any} [parent]
 * @property {Origin} [awaiter] The origin of the promise that awaits this promise as I/O.
 * @property {number} [serial] The promise's position in the order of creation.
 * @property {Origin} [combinator] The origin of the promise, such as that of `Promise.race`, which this reaction may settle.
 * @property {number} [inputs] Number of pending reactions that may settle the promise.
 * @property {number} [outcomes] Number of outcomes that the handler had got when the promise was created.
 */

const ORIGIN = Symbol("holdfast.origin");

/** @type {Origin | undefined} The origin of the code that is running. */
let current;
/** @type {unknown} The most recently created promise, if it has no parent. */
let newest;
/** @type {[Origin?, Origin?]} The origins of the two most recent promises without a parent in the running code, the latest first. */
const roots = [];
let created = 0;
/** The value of `created` when a promise was last awaited. */
let awaitedAt = 0;
let followed = 0;
/** @type {Function | undefined} */
let removeHooks;
/** @type {WeakMap<object, Origin> | undefined} */
let requests;

/** @type {v8.HookCallbacks} */
const HOOKS = {
  init(/** @type {any} */ promise, parent) {
    const isAwaitedAtOnce = parent !== undefined && parent === newest;
    newest = current && !parent ? promise : undefined;
    if (!current) return;

    const { activity, isReaction } = current;
    // A promise with a parent stands for an `await` or a `then`.
    const isCounted = parent !== undefined && !isReaction;
    const isIo = /** @type {any} */ (parent)?.[ORIGIN]?.serial > awaitedAt;
    activity.awaits += Number(isCounted);
    activity.ios += Number(isIo);

    const origin = { activity, isReaction, isCounted, isIo, parent, awaiter: undefined, serial: ++created, combinator: undefined, inputs: 0, outcomes: activity.outcomes.length };
    promise[ORIGIN] = origin;
    if (parent !== undefined) awaitedAt = created;
    if (isIo) /** @type {any} */ (parent)[ORIGIN].awaiter = origin;
    linkInput(origin, isAwaitedAtOnce);
  },
  before(/** @type {any} */ promise) {
    current = promise[ORIGIN];
    if (!current) return;
    // A promise without a parent only gets here if it was resolved with another promise, so it is not I/O itself.
    endIo(current.awaiter);

    const cause = current.parent?.[ORIGIN];
    current.isReaction ||= cause?.activity === current.activity && cause.isReaction;
    current.parent = undefined;
  },
  after() {
    awaitedAt = created;
    current = newest = roots[0] = roots[1] = undefined;
  },
  settled(/** @type {any} */ promise) {
    /** @type {Origin | undefined} */
    const origin = promise[ORIGIN];
    if (!origin) return;
    origin.isReaction ||= origin.activity.isReacting;
    if (origin.isCounted && --origin.activity.awaits === 0) origin.activity.onIdle();
    origin.isCounted = false;
    endIo(origin);

    if (origin.combinator) origin.combinator.inputs = Number(origin.combinator.inputs) - 1;
    const isRace = current?.combinator === origin && Number(origin.inputs) > 1;
    if (isRace && !origin.isReaction && !origin.activity.isDriven) origin.activity.onIoRace(origin.activity.outcomes.slice(origin.outcomes));
  },
};

/**
 * Links a reaction to the promise that it may settle. A combinator creates its promise first, and then a reaction to each input.
 * @param {Origin} origin
 * @param {boolean} isAwaitedAtOnce
 */
function linkInput(origin, isAwaitedAtOnce) {
  const [root, previous] = roots;
  if (origin.parent === undefined) {
    roots[1] = root;
    roots[0] = origin;
  } else if (isAwaitedAtOnce) {
    // The parent only wraps one input, or is an operation of its own.
    roots[0] = previous;
  } else if (root && (origin.parent[ORIGIN]?.serial ?? 0) < Number(root.serial)) {
    origin.combinator = root;
    root.inputs = Number(root.inputs) + 1;
  }
}

/** @param {Origin | undefined} origin */
function endIo(origin) {
  if (!origin?.isIo) return;
  origin.isIo = false;
  if (--origin.activity.ios === 0) origin.activity.onIdle();
}

/** Starts counting `fetch` requests as I/O. Later calls do nothing. */
function followRequests() {
  if (requests) return;
  const open = (requests = new WeakMap());
  subscribe("undici:request:create", (/** @type {any} */ { request }) => {
    if (!current) return;
    current.activity.ios++;
    open.set(request, { activity: current.activity, isReaction: false, isIo: true });
  });
  for (const end of ["headers", "error"]) subscribe(`undici:request:${end}`, (/** @type {any} */ { request }) => endIo(open.get(request)));
}

/** Records that the running code is about to await a library call, which must not count as the handler's I/O. */
export function noteAwaitOfCall() {
  newest = undefined;
  awaitedAt = created;
  endIo(current);
}

/**
 * Runs library code, whose promises belong to no handler.
 * @template T
 * @param {() => T} work
 */
export const outsideHandler = (work) => enter(undefined, work);

/**
 * @template T
 * @param {Origin | undefined} origin
 * @param {() => T} work
 */
function enter(origin, work) {
  const outer = current;
  current = origin;
  try {
    return work();
  } finally {
    current = outer;
  }
}

export class Activity {
  /** Number of promises that the handler's code awaits, excluding reactions. */
  awaits = 0;
  /** Number of pending operations that look like I/O, including those of reactions. */
  ios = 0;
  /** @type {string[]} The names of the calls whose outcomes the handler has got, in order. */
  outcomes = [];
  /** Whether the running code follows from the handler's start or from an outcome, and not from ordinary I/O. */
  isDriven = false;
  #isFollowed = false;

  /**
   * Both callbacks are called inside a promise hook, so they must not create a promise.
   * @param {() => void} onIdle
   * @param {(outcomes: string[]) => void} onIoRace Gets the outcomes during a race that ordinary I/O has decided.
   */
  constructor(onIdle, onIoRace) {
    this.onIdle = onIdle;
    this.onIoRace = onIoRace;
  }

  /** Whether the running code was triggered by a rejection in `react`. */
  get isReacting() {
    return current?.activity === this && current.isReaction;
  }

  /**
   * Runs the handler and tracks its promises. Until `close`, the hooks slightly slow down every promise in the process.
   * @template T
   * @param {() => T} handler
   */
  follow(handler) {
    if (!this.#isFollowed && followed++ === 0) removeHooks = v8.promiseHooks?.createHook(HOOKS);
    this.#isFollowed = true;
    followRequests();
    return enter({ activity: this, isReaction: false }, handler);
  }

  /** @param {() => void} reject */
  react(reject) {
    enter({ activity: this, isReaction: true }, reject);
  }

  close() {
    if (this.#isFollowed && --followed === 0) {
      removeHooks?.();
      current = newest = roots[0] = roots[1] = undefined;
    }
    this.#isFollowed = false;
  }
}
