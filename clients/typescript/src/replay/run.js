// One run of a handler: schedules its calls, delivers their outcomes, and stops the handler. steps.js implements each
// call.
//
// All decisions are made in `#turn`, which is a separate macrotask, so the handler's code has always run until it
// blocks. Only outcomes that are ready together follow each other sooner, whenever the microtasks have drained.

import { setMaxListeners } from "node:events";
import { clearTimeout, setImmediate, setTimeout } from "node:timers";
import { Cancelled, Permanent, Snooze, Stopped, Suspended, Unsupported } from "../values/errors.js";
import { Activity, outsideHandler } from "./activity.js";
import { Call } from "./call.js";
import { Order } from "./order.js";
import { at, cancelledAt, endingRecord, isCancellation, isEndedAs } from "./outcomes.js";
import { isOwnName } from "./own-calls.js";
import { NoRoom, OTHER_PARTS_MAX } from "./parts.js";
import { IO_GRACE_MILLIS, Neighbours } from "./patience.js";
import { unwinding } from "./unwinding.js";

/** @typedef {import("./order.js").Outcome} Outcome */
/** @typedef {import("./parts.js").Wait} Wait */
/** @typedef {{ call: Call, error: unknown, code?: string }} Failure `code` is set if the failure is recorded. */
/**
 * @typedef {object} Stop
 * @property {unknown} error The error that ends the run.
 * @property {unknown} raised The error that the run's calls get.
 * @property {string} [step]
 * @property {Wait[]} [waits]
 * @property {boolean} [isShielded] Whether all waits belong to shielded steps.
 */
/** @typedef {{ output: unknown } | { error: unknown }} Ending */
/**
 * State shared by all runs of a delivery.
 * @typedef {object} Delivery
 * @property {import("./link.js").Attempt} attempt
 * @property {import("./link.js").Link} link
 * @property {import("./parts.js").Parts} parts
 * @property {import("./waits.js").Waits} waits
 * @property {import("./step-states.js").StepStates} states
 * @property {import("./path.js").Path} path
 * @property {import("./patience.js").Patience} patience
 */

const POLL_MILLIS = 1000;
/** Delay before a wait is resent because the parts did not show its end, as when a child has just been replayed. */
const REPEAT_MILLIS = 100;
/** Maximum time for a workflow's handler to end after a stop. */
const UNWIND_MILLIS = 60_000;
/** Maximum wait for other branches after the handler has ended, without and with a sign of I/O. Some promises never settle. */
const BRANCHES_MILLIS = { idle: 2000, inIo: 10_000 };
/** Time for which a strict workflow may be slow to reach its recorded parts, without and with a sign of I/O. */
const STRICT_MILLIS = { idle: 1000, inIo: 30_000 };
/** Time for which a cancel waits for the handler to reach what earlier runs have reached. A deploy may have removed that part. */
const CATCH_UP_MILLIS = 10_000;
/**
 * Number of calls that are rejected after a stop. Further calls stay pending, because a loop that catches every error and retries would
 * block the event loop.
 */
const REFUSED_CALLS_MAX = 2 * OTHER_PARTS_MAX;
/** Time before the attempt's timeout at which the run's own delays are cut short. */
const TIMEOUT_MARGIN_MILLIS = 500;

// An import of `node:process` would open the standard streams, and make standard input non-blocking.
const { nextTick } = process;
const ignore = () => {};
const SETTLED = Promise.resolve();

export class Run {
  /** @type {Order<Call>} */
  order = new Order();
  /** @type {Set<string>} The signals that were delivered to the handler. */
  readSignals = new Set();
  hasRecorded = false;
  /** Whether calls were still pending when the run closed, and were rejected. */
  hasUnwoundLosers = false;
  /** @type {Stop | undefined} */
  stop;
  /** @type {import("./patience.js").Late | undefined} Set if the handler was still busy when it was suspended. */
  late;
  /** Whether a branch may still be queued for a limiter that another job holds, although the job cannot stay. */
  isQueued = false;
  isLoaded = false;
  #delivery;
  #rules;
  #activity = new Activity(() => this.wake(), (outcomes) => this.#noteIoRace(outcomes));
  /** @type {string[] | undefined} The outcomes during a race that ordinary I/O has decided. */
  #ioRace;
  /** @type {Set<Call>} The calls that will add a part or a wait, until they are compared with the recorded path. */
  #unchecked = new Set();
  /** @type {Call[]} The calls that the handler has given up, until that is recorded. */
  #abandoned = [];
  /** @type {import("../index.js").PartRecord | undefined} */
  #cancelRecord;
  /** @type {Neighbours | undefined} The other jobs at the time when the handler became blocked. */
  #neighbours;
  /** @type {Set<Call>} The calls that have no outcome yet. */
  #calls = new Set();
  /** Whether the handler has had several calls without an outcome at once. */
  #wasConcurrent = false;
  /** @type {Failure[]} */
  #failures = [];
  /** @type {{ call: Call, resolve(): void }[]} The calls whose work waits to begin. */
  #starts = [];
  /** @type {Set<string>} */
  #runningSteps = new Set();
  #refusedCalls = 0;
  /** Number of pending server requests by loads and gathers. Their outcomes may sort first, so the run pauses meanwhile. */
  #holds = 0;
  /** @type {Promise<void> | undefined} */
  #loaded;
  /** @type {import("../index.js").PartRecord | undefined} The last step that earlier runs recorded. */
  #lastStep;
  #isSendingWaits = false;
  #waitsSentAt = -Infinity;
  /** Time at which the handler last made a call or got an outcome. */
  #activeAt = 0;
  /** Whether the waits have been polled since `#activeAt`, with none reported as over. */
  #isQuiet = false;
  /** @type {Ending | undefined} */
  #ending;
  /** @type {number | undefined} Number of failures when the handler ended, if that would end the job as succeeded or cancelled. */
  #failuresAtEnd;
  #isClosed = false;
  #isTurnDue = false;
  /** @type {NodeJS.Timeout | undefined} */
  #turnTimer;
  /** @type {NodeJS.Timeout[]} */
  #timers = [];
  #onTurn = ignore;
  #giveUp = ignore;

  /** @param {Delivery} delivery */
  constructor(delivery) {
    this.#delivery = delivery;
    this.#rules = delivery.attempt.rules;
  }

  get hasEnded() {
    return this.#ending !== undefined;
  }

  /** The names of the steps that have begun and are not recorded yet. */
  get runningSteps() {
    return [...this.#runningSteps];
  }

  /** The highest sequence number delivered to the handler. A new part stores it, to mark the outcomes that the part may depend on. */
  get seen() {
    return this.order.seen || undefined;
  }

  /** Whether the run may be about to release a limiter. */
  get isWorking() {
    return this.#runningSteps.size + this.#holds > 0 || performance.now() - this.#activeAt < IO_GRACE_MILLIS;
  }

  /** The first step that records the interruption of a call by a cancel. */
  get cancelRecord() {
    return (this.#cancelRecord ??= this.#delivery.parts.all().find((part) => isEndedAs(part, "cancelled")));
  }

  /** Whether the job is cancelling, and no call has been interrupted yet. */
  get isCancelDue() {
    const { isCancelling, rules } = this.#delivery.attempt;
    return isCancelling && rules.keepsStepState && !this.cancelRecord;
  }

  /** The error that a new call gets, once the run is stopped or over. */
  get refusal() {
    const { parts } = this.#delivery;
    const hasThrown = !this.#rules.waitsTogether && this.#ending && "error" in this.#ending;
    return this.stop?.raised ?? parts.refusal ?? (hasThrown || this.#isClosed ? unwinding(new Stopped("lease_lost")) : undefined);
  }

  /** Number of parts that running steps and pending waits will add. */
  get unrecorded() {
    return this.#runningSteps.size + (this.#rules.waitsTogether ? this.#delivery.waits.size : 0);
  }

  /**
   * Runs a handler while tracking its branches, and then returns the result of `finish`.
   * @param {() => Promise<unknown>} handler
   */
  async follow(handler) {
    await new Promise((resolve) => {
      this.#giveUp = () => resolve(undefined);
      /** @param {Ending} ending */
      const end = (ending) => {
        if (!("error" in ending && ending.error instanceof Suspended)) this.#noteIfLate();
        this.end(ending);
        resolve(undefined);
      };

      this.#activeAt = performance.now();
      this.#drive();
      this.#activity.follow(() => handler().then((output) => end({ output }), (error) => end({ error })));
    });
    return this.finish();
  }

  /** @param {Ending} ending */
  end(ending) {
    if (this.#ending) return;
    // An error that the handler threw before any stop is the outcome, regardless of the steps that are still running.
    this.#ending = this.stop && this.#rules.recordsFailures ? { error: this.stop.error } : ending;
    if (!this.stop && (!("error" in ending) || isCancellation(ending.error))) this.#failuresAtEnd = this.#failures.length;

    if (this.#rules.waitsTogether) this.#dropPendingCalls(ending);
    else if ("error" in ending) for (const { call } of this.#delivery.waits.takeAll()) this.#reject(call, this.refusal);
  }

  /**
   * Returns whether the handler has ended, and the job must not end before the call has its outcome.
   * @param {Call} call
   */
  outlastsHandler(call) {
    return call.hasShield && !call.isAborted && this.#failuresAtEnd !== undefined;
  }

  /** Returns the output of a handler that has ended, once every started step is recorded. Throws the error that ends the attempt. */
  async finish() {
    try {
      await this.#until(() => this.#isSettled);
      if (this.stop?.waits) await this.#awaitLateBranches(this.stop.waits);
      if (this.#delivery.attempt.rules.keepsStepState && !this.late) await this.#reportPathChange();

      const output = this.#result();
      if (this.#rules.checksDivergence) await this.#checkDivergence();
      return output;
    } finally {
      if (this.#rules.waitsTogether) await this.#unwindLosers();
    }
  }

  /**
   * Returns the step that an error of a workflow comes from, with the error's code if that is recorded.
   * @param {unknown} error
   * @returns {{ step: string, code?: string, keepsMessage?: boolean } | undefined}
   */
  causeOf(error) {
    if (this.stop?.step !== undefined && this.stop.error === error) return { step: this.stop.step };
    const failure = this.#failures.findLast((failure) => failure.code !== undefined && failure.error === error);
    if (failure) return { step: failure.call.name, code: failure.code };
    // A task's handler gets the original errors of its steps, so their messages are reported unchanged.
    const thrown = this.#failures.findLast((failure) => failure.call.isStep && failure.error === error);
    return thrown && { step: thrown.call.name, keepsMessage: true };
  }

  /** Rejects the calls that have not started, after the attempt was stopped. */
  interrupt() {
    const { parts, waits, attempt } = this.#delivery;
    parts.interrupt();
    waits.takeAll();
    this.#starts = [];
    for (const call of this.#calls) if (!call.isUnderWay) this.#reject(call, this.refusal);
    if (attempt.isOver) this.#close();
    this.wake();
  }

  /**
   * Starts a `job.steps` call for the handler, and returns the call's promise.
   * @param {string} name
   * @param {(call: Call) => Promise<Outcome>} work Must throw at once if the call is invalid.
   */
  ask(name, work, isStep = false) {
    const call = new Call(name, { isStep, earlierFailures: this.#failures.length, seen: this.order.seen, onAwait: this.wake });
    this.#calls.add(call);
    this.#wasConcurrent ||= this.#calls.size > 1;
    this.#noteIfLate(name);

    outsideHandler(() => {
      const refusal = this.refusal;
      if (refusal && this.#rules.recordsFailures && ++this.#refusedCalls > REFUSED_CALLS_MAX) return this.#abandonHandler();
      if (refusal) return this.#reject(call, refusal);
      this.#noteActivity();
      // A call made after the handler has ended, as by the loser of a race, never starts unless it has a shield.
      if (this.#ending && this.#rules.waitsTogether) call.isAwaited = call.isLate = true;
      work(call).then((outcome) => this.#accept(call, outcome), (error) => this.#fail(call, error));
    });
    return call.promise;
  }

  /** Resolves when the recorded parts are known. */
  load() {
    const { attempt, parts, path } = this.#delivery;
    return (this.#loaded ??= this.hold(async () => {
      if (attempt.handling.cleanup && !attempt.claim.cleanup) {
        await attempt.renew({ cleanup: true });
        attempt.claim.cleanup = true;
      }
      await parts.load();

      const recorded = parts.all();
      this.order.expect(recorded, parts.receivedSignals);
      path.expect(recorded);
      this.#lastStep = recorded.findLast(({ type, name }) => type === "step" && !isOwnName(name));
      this.isLoaded = true;
    }));
  }

  /**
   * Lets the handler give up a call through a signal.
   * @param {Call} call
   * @param {AbortSignal} signal
   */
  abortOn(call, signal) {
    const abort = () => outsideHandler(() => this.#abort(call, signal.reason));
    if (signal.aborted) return abort();

    // Each of many parallel calls adds a listener, so remove the listener limit.
    setMaxListeners(0, signal);
    signal.addEventListener("abort", abort);
    call.onSettled = () => signal.removeEventListener("abort", abort);
  }

  /**
   * Resolves when a call may start new work. Never resolves after a stop.
   * @param {Call} call
   * @returns {Promise<void>}
   */
  begin(call) {
    return new Promise((resolve) => {
      const isDropped = (call.isLate || (this.#ending && call.isRetry)) && !this.outlastsHandler(call);
      if (this.#calls.has(call) && !isDropped) {
        this.#starts.push({ call, resolve });
        this.#unchecked.add(call);
      }
      this.wake();
    });
  }

  /**
   * Runs `work`, which executes and records a step. The run does not finish before `work` does.
   * @template T
   * @param {Call} call
   * @param {() => Promise<T>} work
   */
  async runStep(call, work) {
    call.isUnderWay = true;
    this.#runningSteps.add(call.name);
    try {
      return await work();
    } finally {
      this.#runningSteps.delete(call.name);
      this.#noteActivity();
    }
  }

  /**
   * Pauses the run while `work` runs.
   * @template T
   * @param {() => Promise<T>} work
   */
  async hold(work) {
    this.#holds++;
    try {
      return await work();
    } finally {
      this.#holds--;
      this.#noteActivity();
    }
  }

  /**
   * Registers a wait, and resolves like `Waits.add`. Never resolves after a stop.
   * @param {Call} call
   * @param {Wait} wait
   * @returns {Promise<import("../index.js").PartRecord | undefined>}
   */
  async wait(call, wait) {
    const { waits } = this.#delivery;
    const part = waits.endOf(wait);
    if (part) return part;
    const isDropped = this.#ending && (this.#rules.waitsTogether || "error" in this.#ending) && !this.outlastsHandler(call);
    if (!isDropped && this.#calls.has(call)) {
      if (!call.isStep && !call.isGather) this.#unchecked.add(call);
      this.#noteActivity();
      return waits.add(call, wait, this.order.seen);
    }

    if (!this.#rules.waitsTogether) this.#reject(call, this.refusal);
    return new Promise(ignore);
  }

  /**
   * Ends the run with an error, whatever the handler does from now on.
   * @param {Stop} stop
   */
  halt(stop) {
    if (this.stop || this.#isClosed) return;
    this.stop = stop;
    this.#delivery.waits.takeAll();
    this.#starts = [];
    this.#abandoned = [];
    this.order.clear();
    if (stop.raised instanceof Error) unwinding(stop.raised);
    for (const call of this.#calls) this.#reject(call, stop.raised);
    if (this.#rules.waitsTogether) this.after(this.#withinTimeout(UNWIND_MILLIS), () => this.#abandonHandler());
    this.wake();
  }

  /**
   * Unwinds the handler as a wait does, so that it cannot act on an error that a later run will not get.
   * @param {string} step
   * @param {unknown} error
   */
  retry(step, error) {
    const raised = Object.assign(new Suspended({ name: step, seconds: 0 }), { message: `the job goes on at ${step} in another delivery` });
    this.halt({ error, raised, step });
  }

  /**
   * Sets a timer that ends with the run.
   * @param {number} millis
   * @param {() => void} action
   */
  after(millis, action) {
    if (!this.#isClosed) this.#timers.push(setTimeout(action, millis));
  }

  get #isSettled() {
    const isWorking = this.#runningSteps.size + this.#holds + this.#starts.length + this.#abandoned.length > 0 || this.#isSendingWaits || !this.order.isEmpty;
    if (isWorking) return false;
    return this.#rules.waitsTogether ? this.#isClosed || ![...this.#calls].some((call) => this.outlastsHandler(call)) : this.#calls.size === 0;
  }

  #result() {
    const { suspended } = this.#delivery.attempt;
    const ending = /** @type {Ending} */ (this.#ending);

    if (suspended) throw suspended;
    const unreceived = this.#failures.slice(this.#failuresAtEnd).find(({ call }) => this.outlastsHandler(call));
    if (unreceived) throw (this.stop ?? unreceived).error;

    if ("error" in ending) throw ending.error instanceof Stopped && this.stop ? this.stop.error : ending.error;
    // An interrupted call fails the run, even if the handler caught the error. So does a failed call that was never
    // awaited.
    const failure = this.stop ?? this.#failures.find(({ call, error }) => !call.isAwaited || error instanceof Stopped);
    if (failure) throw failure.error;
    return ending.output;
  }

  /**
   * Drops the waits and retries of a workflow whose handler has ended, except those of shielded steps.
   * @param {Ending} ending
   */
  #dropPendingCalls(ending) {
    const { waits, parts, path } = this.#delivery;
    // Only an awaited call suspends the job.
    for (const call of this.#calls) call.isAwaited ||= this.outlastsHandler(call);

    const retries = [...waits.calls, ...this.#starts.map(({ call }) => call)].filter((call) => call.isRetry && call.isUnattended);
    for (const { name } of retries) path.warn(`the handler has ended, so the failed step ${name} gets no further attempt (try: await the call)`);

    for (const call of [...waits.calls]) if (!this.outlastsHandler(call)) waits.drop(call);
    this.#starts = this.#starts.filter(({ call }) => !call.isRetry || this.outlastsHandler(call));

    // A job that will be retried needs its children again.
    const error = "error" in ending ? ending.error : undefined;
    const isFinal = error instanceof Permanent || error instanceof Cancelled || this.causeOf(error)?.code !== undefined || parts.isLastAttempt;
    const isRetried = "error" in ending && (error instanceof Snooze || error instanceof Unsupported || !isFinal);
    if (isRetried) this.#abandoned = [];
    else for (const call of this.#calls) if (call.endsWithHandler && !call.isUnderWay) this.#giveUpCall(call);
  }

  /**
   * Waits for a sign that a branch of a suspended handler was not blocked by its waits. A branch that is still pending may be queued for a
   * limiter, so the job stays for as long as the jobs that can hold the limiter are working.
   * @param {Wait[]} any
   */
  async #awaitLateBranches(any) {
    const { attempt, parts } = this.#delivery;
    const neighbours = new Neighbours(attempt);
    const isPending = () => !this.late && this.#activity.awaits > 0 && !parts.refusal;
    const hasCancel = () => this.isCancelDue && !this.stop?.isShielded;

    if (!neighbours.areWorking) await this.#awaitBranches(() => !isPending());
    let hasStayed = false;

    while (isPending() && neighbours.areWorking && !hasCancel()) {
      this.isQueued = !this.#canStay;
      if (this.isQueued) return;

      hasStayed = true;
      await this.#until(() => !isPending(), POLL_MILLIS);
      if (!isPending()) break;

      // A failed poll is not reported here, because the request that suspends the job gets the same error.
      const over = await parts.waitForAny({ any, seen: this.order.seen, stay: true }).catch(() => undefined);
      if (over?.length !== 0) return;
    }

    if (hasStayed) await this.#awaitBranches(() => !isPending());
    this.isQueued = hasStayed && this.late !== undefined && neighbours.areWorking;
  }

  /** Whether the job can keep its slot for another poll. */
  get #canStay() {
    return !this.#delivery.attempt.isStopping && this.#withinTimeout(POLL_MILLIS) > 0;
  }

  async #reportPathChange() {
    const { parts, path } = this.#delivery;
    const ending = this.stop?.waits ? "waits" : this.#ending && "output" in this.#ending ? "returned" : "failed";
    const changeOf = () => path.changeOf(this.order.names, ending);

    // The losing branch of a race may still reach the part.
    if (!this.stop && changeOf()) await this.#awaitBranches(() => !changeOf());
    const change = changeOf();
    if (!change || parts.refusal) return;

    path.noteChange(change);
    // The warning is logged, and the event is not worth failing the job for.
    await parts.report({ path_changed: change }).catch(ignore);
  }

  async #checkDivergence() {
    const { woken_by, accepts_divergence } = this.#delivery.attempt.claim;
    if (accepts_divergence) return;
    await this.load();

    const missed = () => {
      if (woken_by && !this.order.names.has(woken_by)) return `the wait ${woken_by}, which woke the job`;
      return this.hasRecorded || !this.#lastStep || this.order.names.has(this.#lastStep.name) ? undefined : `the step ${this.#lastStep.name}, which an earlier run recorded`;
    };

    // The losing branch of a race may still reach the missed part.
    if (missed()) await this.#awaitBranches(() => !missed());
    if (missed()) throw new Permanent("diverged", `the handler returned without reaching ${missed()} (try: read what decides its path in a step, or replay the job to accept this)`);
  }

  /**
   * Waits a limited time for the remaining branches of an ended handler to make the condition true.
   * @param {() => boolean} condition
   */
  async #awaitBranches(condition) {
    await this.#until(() => condition() || this.#activity.awaits === 0, BRANCHES_MILLIS.idle);
    if (this.#activity.ios > 0) await this.#until(() => condition() || this.#activity.ios === 0, BRANCHES_MILLIS.inIo);
  }

  #abandonHandler() {
    if (this.#ending) return;
    const { attempt, link } = this.#delivery;
    link.log(`job ${attempt.label}: its handler has not ended after it was unwound (try: let the rejections of job.steps pass, and move slow work into steps)`);
    this.end({ error: this.refusal });
    this.#giveUp();
  }

  /** Closes the run, and rejects the calls that are still pending, so that their branches release what they hold, such as a limiter. */
  async #unwindLosers() {
    this.#close();
    if (this.#calls.size === 0) return;

    this.hasUnwoundLosers = true;
    for (const call of this.#calls) this.#reject(call, this.refusal);
    // The run's scope stays open while the branches react, so that the client calls in their `catch` blocks are rejected.
    await new Promise((resolve) => setImmediate(resolve));
  }

  #close() {
    this.#isClosed = true;
    for (const call of this.#calls) call.onSettled();
    this.#activity.close();
    clearTimeout(this.#turnTimer);
    this.#timers.splice(0).forEach(clearTimeout);
  }

  /**
   * Resolves after the first turn in which the condition holds. A finite `millis` limits the wait, which then also ends before the attempt
   * would time out.
   * @param {() => boolean} condition
   */
  async #until(condition, millis = Infinity) {
    let isDue = false;
    if (millis < Infinity) this.after(this.#withinTimeout(millis), () => ((isDue = true), this.wake()));
    await new Promise((resolve) => {
      this.#onTurn = () => void ((isDue || condition() || (millis < Infinity && this.#isClosed)) && resolve(undefined));
      this.wake();
    });
    this.#onTurn = ignore;
  }

  /** @param {number} millis */
  #withinTimeout(millis) {
    return Math.min(millis, (this.#delivery.attempt.timeout?.leftMillis() ?? Infinity) - TIMEOUT_MARGIN_MILLIS);
  }

  /** @param {string[]} outcomes */
  #noteIoRace(outcomes) {
    const hasRivalInIo = this.#activity.ios > 0 || this.#calls.size === 0;
    if (hasRivalInIo && !this.stop) this.#ioRace ??= outcomes;
  }

  /**
   * Detects a branch that was in ordinary I/O: its code runs after a suspension, but not in reaction to the suspension.
   * @param {string} [name] The call that the branch has reached.
   */
  #noteIfLate(name) {
    if (!this.stop?.waits || this.#isClosed || this.#activity.isReacting) return;
    this.late ??= { millis: performance.now() - this.#activeAt, name };
    this.wake();
  }

  #noteActivity() {
    if (this.stop) return this.wake();
    this.#activeAt = performance.now();
    this.#isQuiet = false;
    this.#neighbours = undefined;
    this.wake();
  }

  /**
   * @param {Call} call
   * @param {unknown} reason
   */
  #abort(call, reason) {
    if (!this.#calls.has(call) || this.refusal) return;
    this.#giveUpCall(call);
    this.#reject(call, reason);
    this.#noteActivity();
  }

  /** @param {Call} call */
  #giveUpCall(call) {
    if (call.isAborted || this.stop) return;
    call.isAborted = call.isAwaited = true;

    this.#withdraw(call);
    if (call.abandon && !call.isLate) this.#abandoned.push(call);
  }

  /**
   * Removes a call's wait, and keeps its work from beginning.
   * @param {Call} call
   */
  #withdraw(call) {
    this.#delivery.waits.drop(call);
    this.#starts = this.#starts.filter((start) => start.call !== call);
    this.#unchecked.delete(call);
  }

  /**
   * @param {Call} call
   * @param {Outcome} outcome
   */
  #accept(call, outcome) {
    // The outcome of an aborted call passes through the order too, so that it counts as seen.
    if (!this.#calls.has(call) && !(call.isAborted && !this.stop)) return;
    call.isUnderWay = true;
    this.order.add(call, outcome);
    this.wake();
  }

  /**
   * Handles a call's error that is not recorded.
   * @param {Call} call
   * @param {unknown} error
   */
  #fail(call, error) {
    const refusal = this.#delivery.parts.refusal;
    call.isUnderWay = false;
    if (call.isAborted) return;
    if (error instanceof NoRoom && !refusal) return void this.wait(call, error.wait);
    if (refusal && (this.#rules.recordsFailures || error instanceof NoRoom)) return this.#reject(call, refusal);
    if (this.#rules.recordsFailures) return this.halt({ error, raised: error, step: String(call.name) });
    this.#reject(call, error);
  }

  /**
   * @param {Call} call
   * @param {unknown} error
   * @param {string} [code]
   */
  #reject(call, error, code) {
    if (!this.#calls.delete(call)) return;
    call.onSettled();
    this.#failures.push({ call, error, code });
    if (this.stop?.waits) this.#activity.react(() => call.reject(error));
    else call.reject(error);
    this.wake();
  }

  /** Schedules a turn. */
  wake = () => {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    setImmediate(() => {
      this.#isTurnDue = false;
      if (this.#holds === 0) this.#turn();
      if (!this.#isTurnDue) this.#onTurn();
    });
  };

  /** @param {number} millis */
  #wakeIn(millis) {
    clearTimeout(this.#turnTimer);
    if (!this.#isClosed) this.#turnTimer = setTimeout(this.wake, Math.ceil(millis));
  }

  #turn() {
    if (!this.order.isEmpty) return this.#handOver();
    // The response to a task's wait may end the lease.
    if (this.#isSendingWaits && !this.#rules.waitsTogether) return;
    if (this.#abandoned.length > 0) return this.#recordAbandoned();
    if (this.isCancelDue && !this.refusal && this.#cancel()) return;
    if (!this.#checkPath()) return;
    if (this.#starts.length > 0) return this.#begin(this.#starts);
    if (this.#delivery.waits.size === 0 || this.#isSendingWaits || this.stop || this.#isClosed) return;
    if (this.#rules.waitsTogether) this.#tendWaits();
    else if (this.#runningSteps.size === 0) this.#waitAlone();
  }

  #handOver() {
    const { parts, waits } = this.#delivery;
    if (!this.#ending && !parts.refusal) {
      const millis = this.#withinTimeout(this.order.holdMillis(this.#activity.ios > 0));
      if (millis > 0) return this.#wakeIn(millis);

      const loser = this.#rules.waitsTogether && this.order.overtaking;
      if (loser && this.#awaitsNeighbours(loser.name)) return this.#wakeIn(POLL_MILLIS);
    }

    const { call, outcome } = this.order.take();
    this.#noteActivity();
    this.#drive();
    this.#activity.outcomes.push(call.name);
    // The server binds no further message until it has got the set of waits again.
    if (waits.hasReceive) waits.hasNew = true;

    if (call.isAborted) return;
    if (outcome.part?.type === "signal" && !this.#ending) this.readSignals.add(outcome.part.name);
    if ("error" in outcome) return this.#reject(call, outcome.error, outcome.code);
    this.#calls.delete(call);
    call.onSettled();
    call.resolve(outcome.value);
  }

  /** Marks the handler's code as driven by the run until the microtasks have drained, and then delivers the next outcome if one is ready. */
  #drive() {
    this.#activity.isDriven = true;
    outsideHandler(() => SETTLED.then(this.#afterDrain));
  }

  #afterDrain = () => {
    nextTick(() => {
      this.#activity.isDriven = false;
      if (this.#holds === 0 && !this.order.isEmpty && this.#rules.waitsTogether) this.#handOver();
    });
  };

  /**
   * Returns whether the run waits for other jobs, which may hold a limiter that a branch needs. A job that cannot stay is snoozed.
   * @param {string} name
   */
  #awaitsNeighbours(name) {
    this.#neighbours ??= new Neighbours(this.#delivery.attempt);
    if (!this.#neighbours.areWorking) return false;

    if (!this.#canStay) this.retry(name, new Snooze(1));
    return true;
  }

  #recordAbandoned() {
    for (const call of this.#abandoned.splice(0)) {
      this.hold(async () => {
        try {
          const part = await call.abandon?.();
          if (part) this.#accept(call, at(part));
        } catch (error) {
          if (!this.#delivery.parts.refusal) this.retry(call.name, error instanceof NoRoom ? new Snooze(1) : error);
        }
      });
    }
  }

  /**
   * Leads a cancelling job to the one point at which all its pending calls are interrupted: no step runs, and the handler is at rest.
   * Returns false if only shielded steps are pending, which go on as usual.
   */
  #cancel() {
    const { waits } = this.#delivery;
    const exempt = this.#starts.filter(({ call }) => call.outlastsCancel);
    if (exempt.length > 0) return (this.#begin(exempt), true);

    const calls = [...this.#starts.map(({ call }) => call), ...waits.calls].filter((call) => !call.isShielded);
    if (calls.length === 0) return false;
    if (this.#runningSteps.size > 0 || this.#isSendingWaits || (this.#starts.length === 0 && !waits.isAwaited)) return true;

    const millis = this.#withinTimeout(this.#activeAt + this.#cancelDelayMillis - performance.now());
    if (millis > 0) this.#wakeIn(millis);
    else if (this.#mayInterrupt(calls)) this.#interruptCalls(calls);
    return true;
  }

  /**
   * Returns whether a cancel may interrupt the calls of a handler that is at rest. Shields the steps that a deploy has put in front of the
   * job's position instead, because the handler's `try` may follow them.
   * @param {Call[]} calls
   */
  #mayInterrupt(calls) {
    const { path } = this.#delivery;
    const position = this.#ending ? undefined : path.unreachedPosition(this.order.names);
    if (position === undefined) return true;
    if (!this.#checkPath()) return false;

    const steps = calls.filter((call) => call.isStep);
    for (const step of steps) step.isShielded = step.outlastsCancel = true;

    if (steps.length > 0) this.wake();
    else path.earlyCancel = { skipped: position, added: calls[0].name };
    return steps.length === 0;
  }

  /**
   * Returns how long the handler must have been inactive before a cancel interrupts it. A cancel happens only once, so it would be lost on the
   * pending loser of a race while the main line is in I/O, of which there is not always a sign.
   */
  get #cancelDelayMillis() {
    if (this.#ending) return 0;
    const { path } = this.#delivery;
    const mayBeBusy = this.#activity.ios > 0 || this.#wasConcurrent;

    // A step that a deploy has added is not interrupted, so the cancel cannot be lost on it.
    const hasAddedStep = this.#starts.some(({ call }) => call.isStep) && path.unreachedPosition(this.order.names) !== undefined;
    if (!path.hasReachedAll(this.order.names) && (mayBeBusy || !hasAddedStep)) return CATCH_UP_MILLIS;
    return mayBeBusy ? IO_GRACE_MILLIS : 0;
  }

  /** @param {Call[]} calls */
  #interruptCalls(calls) {
    // All records must share one request, so none is sent before each gather has looked for its children.
    const children = Promise.all(calls.map((call) => call.findChildren?.()));
    for (const [at, call] of calls.entries()) this.#interruptCall(call, children.then((found) => found[at]));
  }

  /**
   * @param {Call} call
   * @param {Promise<boolean | undefined>} hasChildren
   */
  #interruptCall(call, hasChildren) {
    this.#withdraw(call);
    this.hold(async () => {
      try {
        const record = endingRecord({ name: call.name, hasChildren: await hasChildren }, "cancelled");
        const part = await this.#delivery.parts.record({ ...record, seen: this.seen });
        this.hasRecorded = true;
        this.#accept(call, cancelledAt(part));
      } catch (error) {
        this.#fail(call, error instanceof NoRoom ? new Snooze(1) : error);
      }
    });
  }

  /** Compares the calls that are about to add a part with the recorded path. Returns whether they may begin. */
  #checkPath() {
    const { attempt, path } = this.#delivery;
    if (!attempt.rules.keepsStepState || this.stop) this.#unchecked.clear();

    for (const call of this.#unchecked) {
      const ahead = this.#calls.has(call) ? path.aheadOf(call, this.order.names) : undefined;
      if (ahead !== undefined && path.isStrict && !call.isResumed) return (this.#stopInFront(call, ahead), false);

      const error = this.#ioRace && path.judgeRace(this.#ioRace);
      if (error) return (this.halt({ error, raised: error, step: call.name }), false);

      if (ahead !== undefined) path.noteAdded(call, this.order.names);
      this.#unchecked.delete(call);
    }
    return true;
  }

  /**
   * Stops a strict workflow whose new call is in front of a recorded part, once no other branch can be about to request that part.
   * @param {Call} call
   * @param {string} ahead
   */
  #stopInFront({ name }, ahead) {
    this.#neighbours ??= new Neighbours(this.#delivery.attempt);
    const mayBeBusy = this.#activity.ios > 0 || this.#runningSteps.size > 0 || this.#neighbours.areWorking;
    const millis = this.#withinTimeout(this.#activeAt + (mayBeBusy ? STRICT_MILLIS.inIo : STRICT_MILLIS.idle) - performance.now());
    if (millis > 0) return this.#wakeIn(Math.min(millis, POLL_MILLIS));

    const error = new Permanent("diverged", `the new part ${name} is in front of ${ahead}, which an earlier run reached (try: restore the old path, or replay the job to accept this)`);
    this.halt({ error, raised: error, step: name });
  }

  /** @param {{ call: Call, resolve(): void }[]} starts */
  #begin(starts) {
    if (this.#rules.handsOverBetweenSteps && this.#delivery.attempt.isStopping) return this.retry(starts[0].call.name, new Snooze(0));

    const beginning = new Set(starts);
    this.#starts = this.#starts.filter((start) => !beginning.has(start));
    for (const { resolve } of beginning) resolve();
    this.#noteActivity();
  }

  /** Polls the set of waits while steps run, and suspends the handler once it is idle. */
  #tendWaits() {
    const { waits, patience } = this.#delivery;
    const isInIo = this.#activity.ios > 0;
    const patienceMillis = Math.max(patience.millisFor(this.order.names), isInIo ? IO_GRACE_MILLIS : 0);
    const now = performance.now();

    let restMillis = this.#runningSteps.size === 0 && waits.isAwaited ? this.#withinTimeout(this.#activeAt + patienceMillis - now) : Infinity;
    if (restMillis <= 0 && patience.expected !== undefined && this.#awaitsNeighbours(patience.expected)) restMillis = POLL_MILLIS;
    if (this.stop) return;

    if (restMillis <= 0 && this.#isQuiet) {
      const pending = waits.takeAll();
      const set = pending.map(({ wait }) => wait);
      const error = new Suspended({ seconds: 0, ...set[0] });
      return this.halt({ error, raised: error, waits: set, isShielded: pending.every(({ call }) => call.isShielded) });
    }

    const pollMillis = waits.hasNew || restMillis <= 0 ? 0 : this.#waitsSentAt + POLL_MILLIS - now;
    if (pollMillis > 0) return this.#wakeIn(Math.min(pollMillis, restMillis));

    this.#isQuiet = true;
    this.#sendWaits(async () => {
      if (await waits.poll(this.order.seen, isInIo)) this.#isQuiet = false;
    });
  }

  /** Sends the next wait of a task. */
  #waitAlone() {
    const { waits, attempt } = this.#delivery;
    const { wait, call: waiting } = waits.first;

    // Nothing is reported after a wait, so a step that has failed beside it would not be retried until the wait is over.
    const failure = this.#failures.find(({ call }, at) => call.isStep && (at >= waiting.earlierFailures || !call.isAwaited));
    if (failure) return this.halt({ error: failure.error, raised: new Stopped("lease_lost") });

    this.#sendWaits(async () => {
      if (!(await waits.waitFor(wait))) attempt.suspend(unwinding(new Suspended({ seconds: 0, ...wait })));
    });
  }

  /** @param {() => Promise<void>} send */
  async #sendWaits(send) {
    const { waits } = this.#delivery;
    const { call } = waits.first;
    const [size, activeAt] = [waits.size, this.#activeAt];

    this.#isSendingWaits = true;
    try {
      await send();
      const isUnchanged = waits.size === size && this.#activeAt === activeAt && !(this.#isQuiet && this.#rules.waitsTogether);
      if (isUnchanged) await new Promise((resolve) => setTimeout(resolve, REPEAT_MILLIS));
    } catch (error) {
      waits.remove(call);
      this.#fail(call, error);
    }

    [this.#isSendingWaits, this.#waitsSentAt] = [false, performance.now()];
    this.wake();
  }
}
