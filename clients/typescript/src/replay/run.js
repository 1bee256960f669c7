// One run of a handler: schedules its calls, delivers their outcomes, and stops the handler. steps.js implements each
// call.
//
// All decisions are made in `#turn`, which is a separate macrotask, so the handler's code has always run until it
// blocks. Only outcomes that are ready together follow each other sooner, whenever the microtasks have drained.
//
// Work that is no longer allowed, as after a cancel, is not removed. It stays pending, and `#mayGoOn` passes it over.

import { setImmediate } from "node:timers";
import { Permanent, Snooze, Stopped, Suspended, Unsupported } from "../values/errors.js";
import { Activity, outsideHandler } from "./activity.js";
import { Call } from "./call.js";
import { Order, at, placeOf } from "./order.js";
import { CANCEL_RECORD, NoRoom, isEndedAs } from "./parts.js";
import { Path, diverged } from "./path.js";
import { CATCH_UP_MILLIS, IDLE_MILLIS, IO_MILLIS, POLL_MILLIS, Patience, REJECTED_CALLS_MAX, suspensionDelayMillis } from "./patience.js";
import { Undos } from "./undos.js";
import { unwinding } from "./unwinding.js";
import { Waits } from "./waits.js";

/** @typedef {import("./order.js").Outcome} Outcome */
/** @typedef {import("./parts.js").Wait} Wait */
/**
 * State shared by all runs of a delivery.
 * @typedef {object} Delivery
 * @property {import("./link.js").Attempt} attempt
 * @property {import("./link.js").Link} link
 * @property {import("./parts.js").Parts} parts
 * @property {import("./step-states.js").StepStates} states
 * @property {(warning: string) => void} warn Logs a warning about the handler, once.
 * @property {import("./patience.js").Late} [late] The branch for which the last run was suspended too early.
 */
/**
 * @typedef {object} Stop
 * @property {unknown} error The error that ends the run.
 * @property {unknown} [raised] The error that the run's calls get, if not `error`.
 * @property {string} [step]
 * @property {import("./parts.js").WaitRequest} [waits] The request that suspends the job.
 */
/** @typedef {{ output: unknown, continues?: true } | { error: unknown }} Ending */

const NAMED_STEPS_MAX = 5;

// An import of `node:process` would open the standard streams, and make standard input non-blocking.
const { nextTick } = process;
const SETTLED = Promise.resolve();
/** The error for the calls of a run that is over. Runs share it, because capturing a stack is slow. */
const OVER = new Stopped("lease_lost");

export class Run {
  order = new Order();
  /** @type {Set<string>} The signals that were delivered to the handler. */
  readSignals = new Set();
  /** @type {Set<string>} The steps that have begun and are not recorded yet. */
  runningSteps = new Set();
  hasRecorded = false;
  isLoaded = false;
  /** @type {Ending | undefined} */
  ending;
  /** @type {Stop | undefined} */
  stop;
  /** @type {import("./patience.js").Late | undefined} Set if the handler was still busy when it was suspended. */
  late;
  /** Whether a branch may still be queued for a limiter that another job holds, although the job cannot stay. */
  isQueued = false;
  /** Number of rollbacks that have had their turn and have not returned. They keep all other calls from getting their outcomes. */
  overtakers = 0;
  /** Runs the undos of a cancelled job, and then halts the run. */
  undoAfterCancel = async () => {};
  #delivery;
  #attempt;
  #waits;
  #patience;
  #activity = new Activity(() => this.wake(), (outcomes) => this.#noteIoRace(outcomes));
  /** @type {Permanent | undefined} The error for a race that ordinary I/O has decided. */
  #ioRace;
  /** @type {Set<Call>} The calls that have no outcome yet. */
  #calls = new Set();
  /** @type {Set<Call>} The calls that will add a part or a wait, until they are compared with the recorded path. */
  #unchecked = new Set();
  /** @type {Map<Call, () => void>} The calls whose work waits to begin. */
  #starts = new Map();
  /** @type {Call[]} The calls that the handler has given up, until that is recorded. */
  #abandoned = [];
  /** @type {{ call: Call, error: unknown, code?: string }[]} `code` is set if the failure is recorded. */
  #failures = [];
  /** @type {Map<() => boolean, () => void>} The conditions that `until` waits for. */
  #conditions = new Map();
  /** Number of pending calls of `steps.rollback`. */
  #rollbacks = 0;
  /** Number of pending requests whose outcomes may sort first, so that the run pauses meanwhile. */
  #holds = 0;
  /** @type {Promise<void> | undefined} */
  #loaded;
  /** @type {Error | undefined} The error that a new call gets, once the run is stopped or over. */
  #rejection;
  /** @type {Error | undefined} The error that the handler's new calls get, once it was left while its undos go on. */
  #leftWith;
  #rejectedCalls = 0;
  /** @type {Map<Call, number>} The rollbacks that reject the calls they overtake, each with the number of calls it has rejected. */
  #releasing = new Map();
  #hasEndedUncancelled = false;
  /** Remaining time for which outcomes may be held back in vain. */
  #spareMillis = IO_MILLIS;
  #isPolling = false;
  /** Whether the waits have been polled since the handler was last active. */
  #isQuiet = false;
  /** Whether the handler's promise has settled. */
  #isUnwound = false;
  #hasLosers = false;
  #isTurnDue = false;
  /** @type {PromiseWithResolvers<void>} Resolves when nothing is left to run or record. */
  #finished = Promise.withResolvers();

  /** @param {Delivery} delivery */
  constructor(delivery) {
    const { attempt, parts, states } = delivery;
    this.#delivery = delivery;
    this.#attempt = attempt;
    this.#waits = new Waits(attempt, parts);
    this.#patience = new Patience(attempt, this.wake);
    this.path = new Path(attempt.claim, parts.storedWaits);
    this.undos = new Undos(parts, states);
  }

  /** The highest sequence number delivered to the handler. A new part stores it, to mark the outcomes that the part may depend on. */
  get seen() {
    return this.order.seen || undefined;
  }

  /** Whether the run may be about to release a limiter. */
  get isWorking() {
    return this.runningSteps.size + this.#holds > 0 || this.#patience.idleMillis < IDLE_MILLIS;
  }

  /** Whether the handler has returned with no call pending, so that no other run will follow. */
  get hasSucceeded() {
    const { ending } = this;
    return ending !== undefined && "output" in ending && !ending.continues && !this.#hasLosers && !this.stop && !this.#attempt.isCancelled;
  }

  /** Whether the job must wait or run again, instead of being reported. A run that has ended before it learnt of a cancel has run no undos. */
  get isLeaving() {
    return this.stop?.waits !== undefined || (this.#hasEndedUncancelled && this.#attempt.isCancelled && !this.#attempt.isOver);
  }

  /** Whether the run has made the call for which an earlier run was suspended too early. */
  get hasReachedLate() {
    const name = this.#delivery.late?.name;
    return name !== undefined && this.path.asked.has(name);
  }

  /** Number of parts that running steps and pending waits will add. */
  get unrecorded() {
    return this.runningSteps.size + this.#activeWaits.length;
  }

  /**
   * Runs a handler while tracking its branches. Returns its output once every started step is recorded, or throws the error that ends the
   * attempt.
   * @param {() => Promise<unknown>} handler
   */
  async follow(handler) {
    /** @param {Ending} ending */
    const end = (ending) => {
      if (!("error" in ending && ending.error instanceof Suspended)) this.#noteIfLate();
      this.#isUnwound = true;
      this.end(ending);
    };

    this.load().catch((error) => this.halt({ error }));
    this.#drive();
    this.#activity.follow(() => handler().then((output) => end({ output }), (error) => end({ error })));
    await this.#finished.promise;

    // The losers are rejected, so that their branches release what they hold, such as a limiter.
    const hasLosers = this.#calls.size > 0;
    if (!this.stop) this.#rejectAll(OVER);
    if (this.stop || hasLosers || !this.#isUnwound) await this.#awaitUnwinding();
    this.#activity.close();
    this.#patience.close();

    const result = this.stop ?? this.#result;
    if ("error" in result) throw result.error;
    return result.output;
  }

  /** @param {Ending} ending */
  end(ending) {
    this.wake();
    if (this.ending) return;
    this.ending = ending;
    this.#hasLosers = this.#calls.size > 0;
    if (this.stop || this.#attempt.isCancelled) return;

    for (const call of this.#calls) {
      if (call.isRetry && call.isUnattended && !this.#mayGoOn(call) && !this.runningSteps.has(call.name)) {
        this.#delivery.warn(`the handler has ended, so the failed step ${call.name} gets no further attempt (try: await the call)`);
      }
    }

    // A job that will be retried needs its children again.
    if ("error" in ending && !this.#isFinal(ending.error)) this.#abandoned = [];
    else for (const call of this.#calls) if (call.endsWithHandler) this.#giveUp(call);
  }

  /**
   * Returns the step that an error comes from, with the error's code if that is recorded.
   * @param {unknown} error
   * @returns {{ step: string, code?: string } | undefined}
   */
  causeOf(error) {
    if (this.stop?.step !== undefined && this.stop.error === error) return { step: this.stop.step };
    const failure = this.#failures.findLast((failure) => failure.code !== undefined && failure.error === error);
    return failure && { step: failure.call.name, code: failure.code };
  }

  noteCancel() {
    this.#waits.endFinished();
    this.wake();
  }

  /**
   * Starts a call, and returns the call's promise.
   * @param {string} name
   * @param {import("./call.js").Kind} kind
   * @param {(call: Call) => Promise<Outcome>} work
   */
  ask(name, kind, work) {
    const call = new Call(name, kind, this.order.seen, this.wake);
    this.#calls.add(call);
    if (kind === "rollback") this.#rollbacks++;
    if (kind !== "undo") this.#noteIfLate(name);

    outsideHandler(() => {
      const rejection = this.#rejection ?? (kind === "undo" ? undefined : this.#leftWith);
      if (rejection) return void (++this.#rejectedCalls <= REJECTED_CALLS_MAX && this.#reject(call, unwinding(rejection)));
      this.#noteActivity();
      if (this.ending) call.isAwaited = call.isLate = true;
      work(call).then((outcome) => this.#accept(call, outcome), (error) => this.#fail(call, error));
    });
    return call.promise;
  }

  /** Resolves when the recorded parts are known. */
  load() {
    return (this.#loaded ??= this.hold(async () => {
      await this.#delivery.parts.load();
      const recorded = this.#delivery.parts.all();
      this.path.expect(recorded);
      this.isLoaded = true;

      if (!recorded.some((part) => isEndedAs(part, "cancelled"))) return;
      this.halt({ error: diverged("the job has begun its cleanup under version 0.4.0", "replay it on a worker with the 0.4.0 library") });
    }));
  }

  /**
   * Gives up a call for the handler.
   * @param {Call} call
   * @param {unknown} reason
   */
  abort(call, reason) {
    if (!call.isPending || this.#rejection) return;
    this.#giveUp(call);
    this.#reject(call, reason);
    this.#noteActivity();
  }

  /**
   * Resolves when a call may start its work, which may be never.
   * @param {Call} call
   * @returns {Promise<void>}
   */
  begin(call) {
    this.#unchecked.add(call);
    this.wake();
    return new Promise((resolve) => this.#starts.set(call, resolve));
  }

  /**
   * Registers a wait, and resolves like `Waits.add`.
   * @param {Call} call
   * @param {Wait} wait
   */
  async wait(call, wait) {
    const part = this.#waits.endOf(wait);
    if (part) return part;

    if (call.isWait && call.kind !== "gather") this.#unchecked.add(call);
    this.#noteActivity();
    return this.#waits.add(call, wait, this.order.seen);
  }

  /**
   * Runs `work`, which executes and records a step. The run does not finish before `work` does.
   * @template T
   * @param {Call} call
   * @param {() => Promise<T>} work
   */
  async runStep(call, work) {
    this.runningSteps.add(call.name);
    try {
      return await work();
    } finally {
      this.runningSteps.delete(call.name);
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
   * Resolves in the first turn that has nothing to deliver or begin, and in which the condition holds.
   * @param {() => boolean} condition
   * @returns {Promise<void>}
   */
  until(condition) {
    this.wake();
    return new Promise((resolve) => this.#conditions.set(condition, resolve));
  }

  /** Returns whether a branch may still be on its way to a part that an earlier run has reached, and then schedules a turn. */
  isCatchingUp() {
    if (this.#activity.awaits === 0) return false;

    const mayBeBusy = this.#activity.ios + this.runningSteps.size > 0 || this.#calls.values().some((call) => call.awaitsAbort);
    if (mayBeBusy) return this.#patience.waitsFor(CATCH_UP_MILLIS);

    const mayBeQueued = this.#patience.areNeighboursWorking;
    if (this.#patience.waitsFor(IDLE_MILLIS)) return true;
    if (!mayBeQueued || !this.#patience.waitsFor(CATCH_UP_MILLIS)) return false;

    // A stopping worker hands the job over, instead of waiting for other jobs to release a limiter.
    if (this.#attempt.isStopping) this.halt({ error: new Snooze(0), raised: new Suspended("the job goes on in another delivery") });
    return true;
  }

  /**
   * Resolves to whether a condition has come true within `millis`. The condition's owner must call `wake` when it does.
   * @param {() => boolean} condition
   * @param {number} millis
   */
  async within(condition, millis) {
    const deadline = performance.now() + millis;
    await this.until(() => {
      this.#patience.wakeIn(POLL_MILLIS);
      return condition() || this.stop !== undefined || performance.now() > deadline;
    });
    return condition();
  }

  /**
   * Rejects the calls that a rollback has overtaken, and every further call until the rollback returns.
   * @param {Call} rollback
   */
  release(rollback) {
    if (rollback.isPending && !this.#releasing.has(rollback)) this.#releasing.set(rollback, 0);
    this.wake();
  }

  /**
   * Releases the overtaken calls, and resolves when the handler is at rest. A branch that was queued for a limiter has then made its call too.
   * @param {Call} rollback
   */
  async releaseUntilRest(rollback) {
    const deadline = performance.now() + CATCH_UP_MILLIS;
    this.release(rollback);

    const isAtRest = () => this.ending !== undefined || this.#activity.ios === 0 || !this.#patience.waitsFor(IDLE_MILLIS);
    await this.until(() => isAtRest() || performance.now() > deadline);
    if (!isAtRest()) this.#giveUpReleasing(rollback);
  }

  /**
   * Unwinds the handler of a cancelled job, while its undos go on.
   * @param {Error} error
   */
  leave(error) {
    this.#leftWith ??= error;
    for (const call of this.#calls) if (call.kind !== "undo") this.#reject(call, unwinding(this.#leftWith));
  }

  /**
   * Ends the run with an error, whatever the handler does from now on.
   * @param {Stop} stop
   */
  halt(stop) {
    if (this.#rejection) return;
    this.stop = stop;
    this.order.clear();
    this.#rejectAll(stop.raised ?? stop.error);
    this.wake();
  }

  /**
   * Stops the job for a call that breaks a rule. A cancelled job goes on without the call if it can, because it must reach its undos.
   * @param {string} step
   * @param {unknown} error
   */
  forbid(step, error) {
    if (!this.#attempt.isCancelled || this.undos.undeclared !== undefined) this.halt({ error, step });
  }

  /**
   * Unwinds the handler as a wait does, so that it cannot act on an error that a later run will not get.
   * @param {string} step
   * @param {unknown} error
   */
  retry(step, error) {
    // A parallel step may have snoozed the job already, which must not cost the group its hold.
    const earlier = this.stop?.waits ? undefined : this.stop?.error;
    const holdsLonger = error instanceof Snooze && error.group && earlier instanceof Snooze && (!earlier.group || Number(error.seconds) > Number(earlier.seconds));
    if (holdsLonger) this.stop = { ...this.stop, error, step };

    this.halt({ error, raised: new Suspended(`the job goes on at ${step} in another delivery`), step });
  }

  /** Schedules a turn. */
  wake = () => {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    setImmediate(() => {
      this.#isTurnDue = false;
      if (this.#holds === 0) this.#turn();
    });
  };

  /** @returns {Ending} The handler's ending, unless a call that it never awaited has failed. */
  get #result() {
    const ending = /** @type {Ending} */ (this.ending);
    return "error" in ending ? ending : (this.#failures.find(({ call }) => !call.isAwaited) ?? ending);
  }

  get #activeWaits() {
    return [...this.#waits.pending].filter(({ call }) => this.#mayGoOn(call) && (!this.ending || this.#outlastsHandler(call)));
  }

  /** @param {Call} call */
  #outlastsHandler(call) {
    return call.isUndoing || this.undos.isMarked(call);
  }

  /**
   * Returns whether a call may begin its work, or wait.
   * @param {Call} call
   */
  #mayGoOn(call) {
    const { isCancelled } = this.#attempt;
    if (this.#rejection) return false;
    if (call.kind === "undo") return true;

    const hasFailed = this.ending !== undefined && "error" in this.ending;
    if (this.undos.isMarked(call) && (!hasFailed || isCancelled || this.#rollbacks > 0)) return true;

    if (isCancelled || !call.isPending || call.isAborted || call.isLate || (this.ending && call.isRetry)) return false;
    return this.#rollbacks === 0 || call.kind === "rollback";
  }

  /** @param {unknown} error */
  #isFinal(error) {
    if (error instanceof Snooze || error instanceof Unsupported) return false;
    return error instanceof Permanent || this.causeOf(error)?.code !== undefined || this.#delivery.parts.isLastAttempt;
  }

  #turn() {
    if (this.order.next) return this.#handOver();
    if (this.#releaseOvertaken()) return;
    if (this.#abandoned.length > 0) return this.#recordAbandoned();
    if (!this.#checkReceives()) return;

    const starts = [...this.#starts.keys()].filter((call) => this.#mayGoOn(call));
    const waits = this.#activeWaits;
    if (!this.#checkPath([...starts, ...waits.map(({ call }) => call)])) return;
    if (starts.length > 0 && this.#attempt.isStopping) return this.retry(starts[0].name, new Snooze(0));

    const unmarked = this.undos.takeUnmarked(starts);
    if (unmarked.length > 0) return void this.hold(() => this.#delivery.parts.mark(unmarked)).catch((error) => this.halt({ error, step: unmarked[0] }));
    if (starts.length > 0) return this.#begin(starts);

    for (const [condition, resolve] of this.#conditions) {
      if (!condition()) continue;
      this.#conditions.delete(condition);
      resolve();
      return this.wake();
    }

    if (this.#isPolling) return;
    if (waits.length > 0) return this.#tendWaits(waits);
    if (this.runningSteps.size > 0) return;
    if (this.#rejection) return this.#finished.resolve();
    if (this.#conditions.size === 0) this.#conclude();
  }

  #handOver() {
    const { call, outcome } = /** @type {NonNullable<Order["next"]>} */ (this.order.next);
    if (this.#releaseOvertaken() || !this.#checkReceives() || (!this.ending && this.#holdsBack(call, outcome))) return;

    this.order.advance();
    this.#noteActivity();
    this.#drive();

    const isLeft = this.overtakers > 0 || (this.ending && "continues" in this.ending);
    if (!call.isPending || call.isAborted || (isLeft && !call.isUndoing)) return;

    this.#activity.outcomes.push(call.name);
    if (outcome.part?.type === "signal" && !this.ending) this.readSignals.add(outcome.part.name);
    if (call.kind === "rollback") this.overtakers--;
    if ("error" in outcome) return this.#reject(call, outcome.error, outcome.code);

    this.#remove(call);
    call.resolve(outcome.value);
  }

  /**
   * Returns whether an outcome waits for an earlier part that the handler has not requested yet. The time is limited because a deploy may
   * have removed a step, and a signal may have arrived long before its wait.
   * @param {Call} call
   * @param {Outcome} outcome
   */
  #holdsBack(call, { place, part }) {
    const isInIo = this.#activity.ios > 0;
    // The last outcome has passed over the parts in front of it, unless it belongs to a step that a deploy has added.
    const passed = this.order.last < place ? this.order.last : -Infinity;
    const missed = this.path.missedParts(place).filter((missed) => placeOf(missed) > passed);

    // A branch in I/O may also be about to take an earlier signal, or to declare an undo before this outcome aborts it.
    const isUnread = (/** @type {import("../index.js").PartRecord} */ signal) => placeOf(signal) < place && !this.path.signals.has(signal.name);
    const mayBeAhead = isInIo && (this.undos.undeclared !== undefined || this.#delivery.parts.receivedSignals.some(isUnread));
    if (this.#spareMillis <= 0 || (missed.length === 0 && !mayBeAhead)) return false;

    const millis = missed.length === 0 ? this.#spareMillis : isInIo ? CATCH_UP_MILLIS : IDLE_MILLIS;
    const hasLostRace = part !== undefined && missed.some(({ ended }) => Date.parse(part.started) < Date.parse(ended ?? ""));
    if (this.#patience.waitsFor(millis) || (hasLostRace && this.#awaitsNeighbours(call.name))) return true;

    this.#spareMillis -= millis;
    return false;
  }

  /** Marks the handler's code as driven by the run until the microtasks have drained, and then delivers the next outcome if one is ready. */
  #drive() {
    this.#activity.isDriven = true;
    outsideHandler(() => SETTLED.then(this.#afterDrain));
  }

  #afterDrain = () => {
    nextTick(() => {
      this.#activity.isDriven = false;
      if (this.#holds === 0 && this.order.next) this.#handOver();
    });
  };

  /** Rejects the overtaken calls, if a rollback is releasing them. Returns whether there were any. */
  #releaseOvertaken() {
    if (this.#releasing.size === 0 || this.#rejection) return false;
    const [[rollback, count]] = this.#releasing;
    const overtaken = [...this.#calls].filter((call) => !call.isUndoing);
    if (overtaken.length === 0) return false;

    this.#noteActivity();
    if (count > REJECTED_CALLS_MAX) {
      this.#giveUpReleasing(rollback);
      return true;
    }

    this.#releasing.set(rollback, count + overtaken.length);
    this.#drive();
    for (const call of overtaken) {
      call.isAwaited = true;
      this.#reject(call, unwinding(new Permanent("rolled_back", `a rollback has overtaken the call ${call.name}`)));
    }
    return true;
  }

  /** @param {Call} rollback */
  #giveUpReleasing(rollback) {
    const message = `a branch keeps making calls after rolled_back, so ${rollback.name} cannot return (try: let that error end the branch)`;
    this.#releasing.delete(rollback);
    this.forbid(rollback.name, new Permanent("stuck_handler", message));
  }

  /** Stops a run in which a message could overtake another event, or go to the loser of a race. Returns whether the run goes on. */
  #checkReceives() {
    if (this.#calls.size < 2 || this.ending || this.#rejection || this.#attempt.isCancelled || this.#rollbacks > 0) return true;

    const receive = this.#calls.values().find((call) => call.takesMessage);
    const other = receive && this.#calls.values().find((call) => call.isWait && call !== receive);
    if (!other) return true;

    const message = `the ${receive.kind} ${receive.name} is pending beside the ${other.kind} ${other.name} (try: wait for all of them in one steps.select)`;
    this.halt({ error: new Permanent("concurrent_receive", message), step: receive.name });
    return false;
  }

  /**
   * Compares the calls that are about to begin or wait with the recorded path. Returns whether they may.
   * @param {Call[]} calls
   */
  #checkPath(calls) {
    if (this.#attempt.isCancelled) return true;

    for (const call of calls) {
      if (call.kind === "undo") continue;
      const isNew = this.#unchecked.has(call) && !this.undos.isMarked(call);
      const error = this.path.checkRollbacks() ?? (isNew ? (this.path.checkNew(call) ?? this.#ioRace) : undefined);
      if (error && (error === this.#ioRace || !this.isCatchingUp())) this.halt({ error, step: call.name });
      if (error) return false;
      this.#unchecked.delete(call);
    }
    return true;
  }

  /** @param {Call[]} calls */
  #begin(calls) {
    for (const call of calls) {
      this.#starts.get(call)?.();
      this.#starts.delete(call);
    }
    this.#noteActivity();
  }

  /**
   * Polls the set of waits while steps run, and suspends the handler once it is idle.
   * @param {import("./waits.js").Pending[]} waits
   */
  #tendWaits(waits) {
    const { isCancelled } = this.#attempt;
    // A set that omits a stored wait would restart its timer.
    if (!isCancelled && this.path.missedWait !== undefined && this.isCatchingUp()) return;

    const any = waits.map(({ wait }) => wait);
    const { seen } = this.order;
    const isBlocked = this.runningSteps.size === 0 && waits.some(({ call }) => call.isAwaited || call.isAborted || this.ending);
    const mayLeave = isBlocked && !this.#delaysSuspension();
    if (this.stop) return;

    if (mayLeave && this.#isQuiet) {
      const error = new Suspended(`the job waits for ${any[0].name}`, any[0].seconds);
      return this.halt({ error, waits: { any, seen, cancelling: isCancelled || undefined } });
    }

    const pollMillis = this.#waits.polledAt + POLL_MILLIS - performance.now();
    if (pollMillis > 0 && !mayLeave && !this.#waits.isNew(any, seen)) return this.#patience.wakeIn(pollMillis);

    this.#isQuiet = this.#isPolling = true;
    this.#waits.poll(any, seen).catch((error) => this.halt({ error, step: any[0].name })).finally(() => {
      this.#isPolling = false;
      this.wake();
    });
  }

  #delaysSuspension() {
    const { late } = this.#delivery;
    const { hasReachedLate } = this;

    if (this.#patience.waitsFor(suspensionDelayMillis(late, { hasReachedLate, isInIo: this.#activity.ios > 0 }))) return true;
    return late?.name !== undefined && !hasReachedLate && this.#awaitsNeighbours(late.name);
  }

  /**
   * Returns whether the run waits for other jobs, which may hold a limiter that a branch needs. A job that cannot stay is snoozed.
   * @param {string} name
   */
  #awaitsNeighbours(name) {
    if (!this.#patience.areNeighboursWorking) return false;

    if (this.#patience.canStay) this.#patience.wakeIn(POLL_MILLIS);
    else this.retry(name, new Snooze(1));
    return true;
  }

  /** Ends a run in which nothing runs or waits, if its handler has ended or the job is cancelled. */
  #conclude() {
    const { isCancelled, claim, followUps } = this.#attempt;
    if (!this.ending && !(isCancelled && this.#calls.values().some((call) => call.isAwaited))) return;

    const hasFailed = this.ending !== undefined && "error" in this.#result;
    const error = hasFailed ? undefined : (this.path.checkRollbacks() ?? this.path.checkReturn(this.hasRecorded));
    const { undeclared } = this.undos;
    if (!isCancelled) {
      // The losing branch of a race may still reach the missed part, or a marked step that has no outcome yet.
      if (!hasFailed && (error ?? undeclared) !== undefined && this.isCatchingUp()) return;
      return error ? this.halt({ error }) : this.#finished.resolve();
    }

    const isComplete = this.ending && !hasFailed && !error && !this.#hasLosers && followUps.length === 0;
    if (isComplete && undeclared === undefined && !this.#delivery.parts.get("step", CANCEL_RECORD)) return this.#finished.resolve();

    // A step that the run has not reached may have an undo.
    const { missedStep } = this.path;
    if ((missedStep ?? undeclared) !== undefined && this.isCatchingUp()) return;

    const maySkipUndo = claim.cleanup && missedStep !== undefined && !claim.accepts_divergence;
    if (hasFailed && (maySkipUndo || undeclared !== undefined)) this.#finished.resolve();
    else if (maySkipUndo) this.halt({ error: diverged(`the handler has not reached the step ${missedStep}, which may have an undo`) });
    else this.undoAfterCancel().catch((error) => this.halt({ error }));
  }

  /** Lets a handler that was left run its `finally` blocks. Meanwhile, a branch may show that it was not blocked by a wait. */
  async #awaitUnwinding() {
    const waits = this.#attempt.isCancelled ? undefined : this.stop?.waits;
    const mayBeLate = () => waits !== undefined && !this.late && this.#activity.awaits > 0 && !this.#attempt.isCancelled;
    if (waits && mayBeLate() && (await this.#staysForLimiter(waits, mayBeLate))) return;

    const isOver = () => (this.#isUnwound && !mayBeLate()) || this.#attempt.isOver;
    const leftAt = this.#patience.idleMillis;
    const millis = () => (this.#activity.ios === 0 ? IDLE_MILLIS : this.#isUnwound ? IO_MILLIS : CATCH_UP_MILLIS);
    await this.until(() => isOver() || !this.#patience.waitsFor(leftAt + millis()));

    if (!isOver() && this.#activity.ios > 0) this.#delivery.warn("its handler was still busy after it was unwound (try: move slow work into steps)");
  }

  /**
   * Keeps the job for as long as a pending branch may be queued for a limiter that another job holds. Returns whether the job must go on at
   * once, because a wait is over or the job cannot stay.
   * @param {import("./parts.js").WaitRequest} waits
   * @param {() => boolean} mayBeLate
   */
  async #staysForLimiter(waits, mayBeLate) {
    while (mayBeLate() && this.#patience.areNeighboursWorking) {
      this.isQueued = !this.#patience.canStay;
      if (this.isQueued) return true;

      const pollAt = this.#patience.idleMillis + POLL_MILLIS;
      await this.until(() => !mayBeLate() || !this.#patience.waitsFor(pollAt));

      // A failed poll is not reported here, because the request that suspends the job gets the same error.
      const over = mayBeLate() ? await this.#delivery.parts.waitForAny({ ...waits, stay: true }).catch(() => undefined) : [];
      if (over?.length !== 0) return true;
    }
    return false;
  }

  /** @param {string[]} outcomes The calls whose outcomes the handler got during the race. A race without any has no step in it. */
  #noteIoRace(outcomes) {
    const hasRivalInIo = this.#activity.ios > 0 || this.#calls.size === 0;
    if (!hasRivalInIo || outcomes.length === 0 || this.#attempt.claim.accepts_divergence) return;

    const steps = outcomes.slice(-NAMED_STEPS_MAX).join(", ");
    this.#ioRace ??= diverged(`I/O outside steps decided a race after ${steps}, so a later run may have another winner`, "move the I/O into steps");
  }

  /**
   * Detects a branch that was in ordinary I/O: its code runs after a suspension, but not in reaction to the suspension.
   * @param {string} [name] The call that the branch has reached.
   */
  #noteIfLate(name) {
    if (!this.stop?.waits || this.#activity.isReacting) return;
    this.late ??= { millis: this.#patience.idleMillis, name };
    this.wake();
  }

  #noteActivity() {
    if (!this.stop) this.#patience.restart();
    this.#isQuiet = false;
    this.wake();
  }

  /** @param {Call} call */
  #giveUp(call) {
    if (call.isAborted) return;
    call.isAborted = call.isAwaited = true;
    if (!call.isLate) this.#abandoned.push(call);
  }

  #recordAbandoned() {
    for (const call of this.#abandoned.splice(0)) {
      if (this.#rejection || this.#attempt.isCancelled || this.undos.isMarked(call)) continue;

      this.hold(async () => {
        const part = await call.abandon?.();
        if (part) this.#accept(call, at(part));
      }).catch((error) => this.retry(call.name, error instanceof NoRoom ? new Snooze(1) : error));
    }
    this.wake();
  }

  /**
   * Queues an outcome, even one that the handler will not get, so that it counts as seen.
   * @param {Call} call
   * @param {Outcome} outcome
   */
  #accept(call, outcome) {
    if (!this.#rejection) this.order.add(call, outcome);
    this.wake();
  }

  /**
   * Handles a call's error that is not recorded.
   * @param {Call} call
   * @param {unknown} error
   */
  #fail(call, error) {
    const isLasting = this.#outlastsHandler(call);
    if (!isLasting && (!call.isPending || call.isAborted)) return;

    if (error instanceof NoRoom) this.wait(call, error.wait);
    else if (isLasting) this.halt({ error, step: call.name });
    else this.forbid(String(call.name), error);
  }

  /** @param {unknown} error */
  #rejectAll(error) {
    this.#hasEndedUncancelled = !this.#attempt.isCancelled;
    this.#rejection = error instanceof Error ? error : OVER;
    for (const call of this.#calls) this.#reject(call, unwinding(this.#rejection));
  }

  /**
   * @param {Call} call
   * @param {unknown} error
   * @param {string} [code]
   */
  #reject(call, error, code) {
    this.#remove(call);
    if (!this.#rejection) this.#failures.push({ call, error, code });
    if (this.stop?.waits) this.#activity.react(() => call.reject(error));
    else call.reject(error);
  }

  /** @param {Call} call */
  #remove(call) {
    this.#calls.delete(call);
    if (call.kind === "rollback") this.#rollbacks--;
    this.#releasing.delete(call);
    call.isPending = false;
    call.onSettled();
  }
}
