// The parts of a running job: the recorded parts, and the calls that add and read parts.

import { createHash } from "node:crypto";
import { setMaxListeners } from "node:events";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import { PAGE_PARTS_MAX, toBatches } from "../client/fields.js";
import { HoldfastError, backoff } from "../client/http.js";
import { Permanent, Stopped } from "../values/errors.js";
import { decode } from "../values/recorded.js";
import { isReceivedSignal, placeOf } from "./order.js";
import { unwinding } from "./unwinding.js";

/** @typedef {import("../index.js").PartRecord} Part */
/**
 * @typedef {object} Wait
 * @property {string} name
 * @property {"time" | "signal" | "gather" | "room" | "retry" | "message" | "select" | "cancelled_children"} for
 * @property {number} [seconds]
 * @property {string} [of]
 * @property {string[]} [channels]
 * @property {string[]} [signals]
 * @property {number} [bytes]
 */
/** @typedef {{ any: Wait[], seen: number, stay?: true, cancelling?: true }} WaitRequest */
/** @typedef {import("./kept.js").Result & { seen?: number, gather?: true }} NewStep */
/** @typedef {{ step: NewStep, resolve(part: Part): void, reject(error: unknown): void }} Unrecorded */
/** @typedef {{ name: string, queues: Set<string>, creatableQueues: Set<string> }} Gather */

export const CHILDREN_MAX = 10_000;
export const OTHER_PARTS_MAX = 1000;
export const UNDO_PREFIX = "undo:";
export const CANCEL_RECORD = "rollback:cancel";

const KEY_DIGITS = 32;
/** Bytes counted for a kept part in addition to its output. */
const PART_BYTES = 256;
/** Codes of errors that another attempt would get too. */
const PERMANENT_CODES = ["too_many_parts", "job_conflict", "invalid", "too_large", "not_found", "access_denied"];
/** Number of failed tries after which a failing call is logged. */
const QUIET_TRIES = 3;
/** Time for which storing a result is retried before the job waits for capacity. */
const RESULT_SECONDS = 2;
/** The failures that end a call without an error of the application. */
const ENDINGS = {
  abandoned: { message: "the handler cancelled the call", permanent: true },
  interrupted: { message: "its last attempt ended in a crash or a timeout", permanent: false },
};

/** The account, the memory or the disk is full, so the job has to wait. */
export class NoRoom extends Error {
  /**
   * @param {string} name
   * @param {number} [bytes] The size of the result that did not fit.
   */
  constructor(name, bytes) {
    super(`there is no room for ${name}`);
    /** @type {Wait} */
    this.wait = { name, for: "room", bytes };
  }
}

/** @param {Part} part */
export function outputOf({ type, name, state, output = null }) {
  if (state === "lost") throw new Permanent("part_lost", `the ${type} ${name} is lost (try: replay the job with fresh, which runs all its steps again)`);
  return output;
}

/**
 * Returns the value that a step or a child has recorded, with its types.
 * @param {Part} part
 * @param {unknown} output
 * @param {import("../values/recorded.js").ToHandle} [toHandle]
 */
export function restore({ type, name }, output, toHandle) {
  try {
    return decode(output, "result", toHandle);
  } catch (error) {
    throw new Permanent("invalid_output", `the ${type} ${name} cannot be read: ${/** @type {Error} */ (error).message} (try: return plain JSON from it)`);
  }
}

/** @type {(name: string, code: keyof typeof ENDINGS) => NewStep} */
export const endingRecord = (name, code) => ({ name, failed: code, output: { code, ...ENDINGS[code] } });

/**
 * Returns whether a library has recorded a step with this code. A step's own error may have the same code, but has its own class.
 * @param {Part} part
 * @param {"cancelled" | "abandoned"} code
 */
export function isEndedAs({ state, error, output }, code) {
  if (state !== "failed" || error?.code !== code) return false;
  const classes = /** @type {{ classes?: string[] } | undefined} */ (output)?.classes;
  return !classes || /(^|:)Cancelled$/.test(classes[0]);
}

/**
 * Returns the idempotency key of a step. All libraries compute the same key.
 * @param {import("./link.js").Claim} claim
 * @param {string} name
 */
export function keyOf({ key, queue, id, digest }, name) {
  return createHash("sha256").update([key ?? `${queue}\n${id}`, digest, name].join("\n")).digest("hex").slice(0, KEY_DIGITS);
}

export class Parts {
  /** Whether this delivery has recorded a step or added a child, which resets the attempt count. */
  hasProgressed = false;
  /** @type {Part[]} In recorded order. */
  receivedSignals = [];
  /** Called after parts have been read or recorded. */
  onChange = () => {};
  #onRestart;
  #attempt;
  #link;
  /** @type {Map<string, Part>} The parts other than children, by type and name. None is missing up to `#sequence`. */
  #known = new Map();
  #sequence = 0;
  /** @type {Promise<unknown>} Calls that can return new parts run one at a time, so that parts become known in order. */
  #lastCall = Promise.resolve();
  /** @type {Promise<void> | undefined} */
  #loaded;
  #children;
  /** @type {Set<string>} The gathers whose new children are counted in `#children`. */
  #countedGathers = new Set();
  /** Number of known parts that count against `OTHER_PARTS_MAX`. */
  #others = 0;
  /** @type {Unrecorded[]} */
  #unrecorded = [];
  #isRecording = false;

  /**
   * @param {import("./link.js").Attempt} attempt
   * @param {import("./link.js").Link} link
   * @param {() => void} onRestart Called after the attempt's timeout was restarted.
   */
  constructor(attempt, link, onRestart) {
    const { parts = 0, children = {}, undos, wait_names = [] } = attempt.claim;
    /** The steps whose undos are due. */
    this.marks = new Set(undos);
    /** The names of the waits that the server has stored. */
    this.storedWaits = wait_names;
    this.#onRestart = onRestart;
    this.#attempt = attempt;
    this.#link = link;
    this.#children = Object.values(children).reduce((sum, count) => sum + count, 0);
    if (parts === this.#children) this.#loaded = Promise.resolve();
  }

  get hasChildren() {
    return this.#children > 0;
  }

  /** Whether a failure of the job would now be its last. */
  get isLastAttempt() {
    const { claim, maxAttempts } = this.#attempt;
    return (this.hasProgressed ? 0 : (claim.failures ?? 0)) + 1 >= (maxAttempts ?? Infinity);
  }

  /** Number of further steps, timers and signals that the job may have. */
  get roomForOthers() {
    return OTHER_PARTS_MAX - this.#others;
  }

  /** Reads the parts of earlier deliveries, once. Each gather reads its own children, since there may be thousands. */
  load() {
    return (this.#loaded ??= this.#inTurn(async () => {
      if (await this.#loadKept()) return;

      /** @type {Part["type"][]} */
      const types = ["step", "signal", "timer", "message"];
      await this.#learn((await Promise.all(this.hasChildren ? types.map((type) => this.read({ type })) : [this.read({})])).flat());
    }));
  }

  /**
   * Keeps the parts of a suspended job for its next delivery. A replay may remove a failed step that the handler has not seen, so later
   * parts are left out.
   * @param {number} seen
   */
  keep(seen) {
    const parts = this.all().filter((part) => placeOf(part) <= seen);
    const bytes = parts.reduce((sum, { output_bytes = 0 }) => sum + output_bytes + PART_BYTES, 0);
    if (parts.at(-1)?.sequence) this.#attempt.handling.keptParts?.keep(this.#keptKey, parts, bytes);
  }

  /**
   * @param {Part["type"]} type
   * @param {string} name
   */
  get(type, name) {
    return this.#known.get(`${type} ${name}`);
  }

  /** Returns the known parts in their order. */
  all() {
    return [...this.#known.values()];
  }

  /**
   * Records a step, and returns the stored part. Steps that finish together share a request.
   * @param {NewStep} step
   * @returns {Promise<Part>}
   */
  record(step) {
    return new Promise((resolve, reject) => {
      this.#unrecorded.push({ step, resolve, reject });
      if (!this.#isRecording) this.#recordAll();
    });
  }

  /**
   * Reports what adds no part: the retries of steps, or gathers whose children are cancelled.
   * @param {{ retries?: object[], cancel_children?: string[] }} fields
   */
  async report(fields) {
    await this.#call("parts", fields);
    if (fields.retries) this.#restartTimeout();
  }

  /**
   * Marks steps that have an undo. The server leaves out new steps of a cancelled job.
   * @param {string[]} names
   */
  async mark(names) {
    const { marked } = await this.#call("parts", { mark: names });
    for (const name of marked) this.marks.add(name);
  }

  /**
   * Counts a gather's children in advance, and throws if the job would exceed the limit partway through the gather.
   * @param {string} name
   * @param {number} added The number of the gather's children that are new.
   */
  countChildren(name, added) {
    if (this.#countedGathers.has(name)) return;

    const count = this.#children + added;
    if (count > CHILDREN_MAX) {
      throw new Permanent("too_many_parts", `the gather ${name} would give the job ${count} children; the limit is ${CHILDREN_MAX} (try: give each child several items)`);
    }

    this.#countedGathers.add(name);
    this.#children = count;
  }

  /**
   * Adds children, and returns their parts without outputs. If the server has no capacity for a batch, retries with half the batch.
   * @param {Gather} gather
   * @param {{ name: string }[]} children
   */
  async addChildren(gather, children) {
    /** @type {Part[]} */
    const added = [];
    let size = Infinity;

    for (const batch of toBatches(children, (child) => JSON.stringify(child))) {
      for (let done = 0; done < batch.length; ) {
        const parts = batch.slice(done, done + size);
        const stored = await this.#offerChildren(gather, parts);
        if (!stored && parts.length === 1) throw new NoRoom(gather.name);
        if (!stored) size = Math.floor(parts.length / 2);
        added.push(...(stored ?? []));
        done += stored?.length ?? 0;
      }
    }

    return added;
  }

  /**
   * Reads parts from the server, with their outputs unless the filter turns them off.
   * @param {{ type?: Part["type"], prefix?: string, output?: boolean, since?: string }} filter
   */
  async read(filter) {
    /** @type {Part[]} */
    const parts = [];
    let after;
    do {
      const page = await this.#call("read", { query: { output: true, ...filter, max: PAGE_PARTS_MAX, after } });
      parts.push(...page.parts);
      after = page.next;
    } while (after);
    return parts;
  }

  /**
   * Sends a set of waits. Returns the names of the waits that are over, or undefined if the lease has ended.
   * @param {WaitRequest} fields
   * @returns {Promise<string[] | undefined>}
   */
  waitForAny(fields) {
    return this.#inTurn(async () => {
      const { state, over = [] } = await this.#call(fields.stay ? "stay" : "wait", fields);
      if (state !== "running") return undefined;

      this.storedWaits = fields.any.map(({ name }) => name);
      if (over.length > 0) await this.#learn(await this.read({ since: String(this.#sequence) }));
      return over;
    });
  }

  /** The error that the handler's calls get once the attempt is stopped or over. */
  get refusal() {
    const { stopped, isOver } = this.#attempt;
    return isOver ? unwinding(stopped ?? new Stopped("lease_lost")) : undefined;
  }

  get #keptKey() {
    const { label, claim } = this.#attempt;
    return `${label} ${claim.digest}`;
  }

  /**
   * Loads the parts that an earlier delivery has kept, and reads the newer ones. Returns false if nothing is kept, or if the server no
   * longer has the last kept part, as after a fresh replay or a restore.
   */
  async #loadKept() {
    const kept = this.#attempt.handling.keptParts?.take(this.#keptKey);
    const last = kept?.at(-1);
    if (!kept || !last?.sequence) return false;

    const newer = await this.read({ since: String(last.sequence - 1) });
    const stored = newer.find(({ sequence }) => sequence === last.sequence);
    if (stored?.name !== last.name || stored.type !== last.type || stored.ended !== last.ended) return false;

    for (const part of kept) this.#remember(part);
    this.#sequence = last.sequence;
    await this.#learn(newer);
    return true;
  }

  /** @param {Part} part */
  #remember(part) {
    const key = `${part.type} ${part.name}`;
    if (this.#known.has(key)) return;

    this.#known.set(key, part);
    if (isReceivedSignal(part)) this.receivedSignals.push(part);
    if (part.type === "step" && part.name.startsWith(UNDO_PREFIX)) this.marks.delete(part.name.slice(UNDO_PREFIX.length));

    const isGatherRecord = typeof (/** @type {any} */ (part.output)?.digests) === "string";
    if (!isGatherRecord) this.#others++;
  }

  /**
   * @template T
   * @param {() => Promise<T>} call
   */
  #inTurn(call) {
    return (this.#lastCall = this.#lastCall.then(call, call));
  }

  /**
   * Adds parts to `#known`, and reads any that are missing. A gap in the sequence numbers means that a signal or a timer was recorded in
   * between, unless a replay has removed a part.
   * @param {Part[]} parts
   */
  async #learn(parts) {
    let complete = this.#sequence;
    for (;;) {
      const sequences = new Set(parts.map(({ sequence = 0 }) => sequence));
      while (sequences.has(complete + 1)) complete++;
      const highest = Math.max(...sequences);
      if (highest <= complete) break;
      parts = parts.concat(await this.read({ since: String(complete) }));
      complete = highest;
    }

    this.#sequence = complete;

    for (const part of parts.filter(({ type }) => type !== "child").sort((a, b) => placeOf(a) - placeOf(b))) this.#remember(part);
    this.onChange();
  }

  /**
   * Tries to add children. Returns undefined if the server has no capacity for them.
   * @param {Gather} gather
   * @param {object[]} parts
   * @returns {Promise<Part[] | undefined>}
   */
  async #offerChildren(gather, parts) {
    const add = () => this.#add(parts, (error) => (error.noRoom ? 0 : (this.#link.retrySeconds ?? Infinity)));

    try {
      return await add().catch(async (error) => {
        if (!(error instanceof Permanent && error.code === "not_found")) throw error;
        await this.#link.createQueues(gather.queues, gather.creatableQueues);
        return add();
      });
    } catch (error) {
      if (error instanceof HoldfastError && error.noRoom) return undefined;
      throw error;
    }
  }

  async #recordAll() {
    this.#isRecording = true;
    await setImmediate();
    while (this.#unrecorded.length > 0) {
      for (const batch of toBatches(this.#unrecorded.splice(0), ({ step }) => JSON.stringify(step))) await this.#inTurn(() => this.#recordBatch(batch));
    }
    this.#isRecording = false;
  }

  /** @param {Unrecorded[]} batch */
  async #recordBatch(batch) {
    /** @type {(error: unknown) => boolean} */
    const isFull = (error) => error instanceof HoldfastError && error.noRoom;
    try {
      const steps = batch.map(({ step }) => step);
      const gathers = steps.filter(({ gather, failed }) => gather && failed === "abandoned").map(({ name }) => name);
      const parts = await this.#add(steps, (error) => (isFull(error) ? RESULT_SECONDS : Infinity), gathers.length > 0 ? gathers : undefined);
      this.hasProgressed = true;
      for (const { name, permanent } of steps) if (permanent) this.marks.delete(name);
      await this.#learn(parts);
      for (const [at, { resolve }] of batch.entries()) resolve(parts[at]);
    } catch (error) {
      // Retry the steps one by one, so that one rejected step does not lose the others.
      if (batch.length > 1 && error instanceof Permanent) for (const one of batch) await this.#recordBatch([one]);
      else for (const { step, reject } of batch) reject(isFull(error) ? new NoRoom(step.name, Buffer.byteLength(JSON.stringify(step.output))) : error);
    }
  }

  /**
   * @param {object[]} parts
   * @param {(error: HoldfastError) => number} retrySeconds
   * @param {string[]} [cancel_children]
   * @returns {Promise<Part[]>}
   */
  async #add(parts, retrySeconds, cancel_children) {
    const restarts = this.#attempt.timeout !== undefined;
    const answer = await this.#call("parts", { parts, cancel_children, restart_timeout: restarts || undefined }, retrySeconds);

    if (restarts) this.#restartTimeout();
    return answer.parts;
  }

  #restartTimeout() {
    this.#attempt.timeout?.restart();
    this.#onRestart();
  }

  /**
   * Retries a call while it fails with a retryable error: by default, for as long as the attempt has its lease.
   * @param {import("./link.js").PartsCall} call
   * @param {object} fields
   * @param {(error: HoldfastError) => number} retrySeconds
   */
  async #call(call, fields, retrySeconds = () => Infinity) {
    const attempt = this.#attempt;
    let firstFailure;

    for (let tries = 0; ; tries++) {
      if (attempt.isOver) throw this.refusal;
      try {
        const answer = await this.#link.call(attempt.claim, call, fields);
        if (answer.cancel || answer.cancelling) attempt.stop("cancelled");
        return answer;
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        if (!error.retryable) throw this.#refused(call, error);
        const leftMillis = (firstFailure ??= performance.now()) + retrySeconds(error) * 1000 - performance.now();
        if (leftMillis <= 0) throw error;
        if (tries === QUIET_TRIES) this.#link.log(`job ${attempt.label}: the server does not take a call of its workflow, will retry: ${error.code}`);
        if (!attempt.isOver) await this.#pause(Math.min(backoff(tries, error), leftMillis));
      }
    }
  }

  /** @param {number} millis */
  async #pause(millis) {
    const { signal } = this.#attempt;
    // Every call that waits for a retry adds a listener, so remove the listener limit.
    setMaxListeners(0, signal);
    await sleep(millis, undefined, { signal }).catch(() => {});
  }

  /**
   * @param {import("./link.js").PartsCall} call
   * @param {HoldfastError} error
   */
  #refused(call, error) {
    // When parts are added, it may be a child's queue that is missing.
    const isJobGone = error.code === "not_found" && call !== "parts";
    if (isJobGone || (error.status === 409 && !PERMANENT_CODES.includes(error.code))) this.#attempt.stop("lease_lost");
    return this.refusal ?? (PERMANENT_CODES.includes(error.code) ? new Permanent(error.code, error.message) : error);
  }
}
