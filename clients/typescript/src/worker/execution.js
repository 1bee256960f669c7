// Runs the handler of one attempt within its timeout, and abandons the handler when the attempt is over.

import { clearTimeout, setTimeout } from "node:timers";
import { setImmediate } from "node:timers/promises";
import { through } from "../client/middleware.js";
import { traceAttempt } from "../client/tracing.js";
import { TIMED_OUT, UNKNOWN } from "../leases/board.js";
import { runningAttempts } from "../replay/patience.js";
import { Stopped } from "../values/errors.js";
import { findBigint, findLoss, withBigints } from "../values/json.js";
import { isName } from "../values/rules.js";
import { describeError, framesOf } from "../values/stack.js";
import { TIMEOUT_SECONDS_MAX, TIMER_MILLIS_MAX, startMillisMax } from "../values/timeout.js";
import { runAs } from "./attribution.js";
import { SUSPENDED, causedBy, failure, requested, snooze, success, timeoutMessage, undecodable } from "./outcome.js";

/** @typedef {import("./outcome.js").Outcome} Outcome */

/**
 * A handler with its options.
 * @typedef {RouteOptions & import("../replay/link.js").Handling} Route
 */

/**
 * @typedef {object} RouteOptions
 * @property {string | null} kind
 * @property {number[]} versions
 * @property {import("../index.js").Handler<any>} handler
 * @property {(payload: unknown) => unknown} [decode]
 * @property {number} [timeoutSeconds]
 * @property {number} [maxAttempts]
 * @property {import("../index.js").FailureHook<any>} [onFailure]
 */

/**
 * The parts of the worker that an execution uses.
 * @typedef {object} Host
 * @property {import("../leases/thread.js").LeaseThread} link
 * @property {import("../index.js").AttemptMiddleware[]} middleware
 * @property {(line: string) => void} log
 * @property {(execution: Execution, ended: Promise<Outcome | undefined>) => void} abandon Takes over a handler that outlives its attempt.
 * @property {(execution: Execution) => void} stepFailed Counts a step's attempt that will be retried.
 */

/** The server counts a timeout from a moment before the claim arrived, so it may end the lease before the timer here fires. */
const TIMEOUT_SLACK_MILLIS = 250;

export class Execution {
  /** Whether an attempt of a step has failed, so that a wait is no sign of health. */
  hasStepFailed = false;
  #host;
  #arrived;
  /** @type {import("./attribution.js").Owner} */
  #owner;
  /** @type {number | undefined} The handler's attempt limit, if it must be sent to the server. */
  #maxAttempts;
  #provenUntil;
  #deadline = Infinity;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {((reason: Error) => void) | undefined} Makes `next()` reject in the innermost middleware. */
  #interrupt;
  /** @type {Promise<unknown> | undefined} */
  #handling;

  /**
   * @param {import("./job.js").Attempt} attempt
   * @param {Route | undefined} route
   * @param {Host} host
   * @param {{ arrived: number, provenUntil: number, runsAlone: boolean }} claimed Up to `provenUntil`, the claim itself proves the lease.
   */
  constructor(attempt, route, host, { arrived, provenUntil, runsAlone }) {
    this.attempt = attempt;
    this.route = route;
    this.runsAlone = runsAlone;
    this.#host = host;
    this.#provenUntil = provenUntil;
    this.#arrived = arrived;
    const { row, own_max_attempts, max_attempts } = attempt.claim;
    this.#owner = { row };
    if (route?.maxAttempts && !own_max_attempts && route.maxAttempts !== max_attempts) {
      this.#maxAttempts = attempt.maxAttempts = attempt.job.maxAttempts = route.maxAttempts;
    }
  }

  /** Whether the hook `onFailure` runs in place of the handler. */
  get isHook() {
    return Boolean(this.route?.isHook);
  }

  /** Whether the job has waited for so much of its own timeout that it should not start. */
  get hasWaitedTooLong() {
    const seconds = this.attempt.claim.timeout_seconds;
    return Boolean(seconds) && performance.now() - this.#arrived > startMillisMax(seconds);
  }

  get #leftMillis() {
    return this.#deadline === Infinity ? Infinity : this.#deadline + this.#host.link.board.extension(this.attempt.claim.row) - performance.now();
  }

  /**
   * Returns the fields of an outcome's report.
   * @param {Outcome} outcome
   * @returns {Outcome["fields"]}
   */
  fieldsOf({ step, fields, thrown, failedStep }) {
    if (step !== "fail") return fields;
    // A hook is not retried, and the job keeps its original error.
    if (this.isHook) return { class: "permanent", code: fields.code };

    const max_attempts = fields.class === "transient" ? this.#maxAttempts : undefined;
    const failed_step = isName(failedStep) ? failedStep : undefined;
    return { ...fields, max_attempts, failed_step, ...(thrown !== undefined && describeError(thrown)) };
  }

  /**
   * Runs the attempt, and returns the outcome to report, or undefined if the lease is lost. After a timeout, a lost lease or a shutdown,
   * returns without waiting for the handler.
   * @returns {Promise<Outcome | undefined>}
   */
  run() {
    const { attempt, route } = this;
    if (attempt.claim.cancel && !attempt.isWorkflow && !this.isHook) return Promise.resolve(failure("transient", "cancelled"));
    if (!route) return Promise.resolve(failure("unsupported", "unsupported", "this worker has no handler for the kind and version"));

    return new Promise((resolve, reject) => {
      /** @param {Outcome | undefined} outcome */
      const end = (outcome) => {
        runningAttempts.delete(attempt);
        clearTimeout(this.#timer);
        if (attempt.onStop) this.#owner.row = UNKNOWN;
        attempt.onStop = undefined;
        attempt.isOver = true;
        resolve(outcome);
      };

      attempt.onStop = (reason) => {
        // A cancelled handler still holds its lease, and may finish.
        if (reason === "cancelled") return;
        if (reason === "lease_lost" && this.#leftMillis < TIMEOUT_SLACK_MILLIS) return attempt.stop("timeout");
        end(this.stopped(reason));
        if (reason === "timeout") this.#blame();
        this.#interrupt?.(attempt.misuse ?? new Stopped(reason));
        if (this.#handling) this.#host.abandon(this, this.#lateOutcome(this.#handling, reason));
      };

      if (attempt.isWorkflow) this.#followSteps();
      runningAttempts.add(attempt);
      runAs(this.#host.link.board, this.#owner, () => this.#outcome(route)).then(end, reject);
    });
  }

  /**
   * Returns the outcome to report for an attempt that was stopped.
   * @param {string} reason
   */
  stopped(reason) {
    const { label, misuse } = this.attempt;
    if (misuse) return requested(misuse, this.attempt);
    if (reason === "cancelled") return failure("transient", reason);
    if (reason === "timeout") return failure("transient", reason, timeoutMessage(this.attempt), { backoff: this.route?.backoff });
    this.#host.log(`job ${label} stopped: ${reason}`);
    return reason === "shutdown" ? snooze(0) : undefined;
  }

  #followSteps() {
    this.attempt.onStepFailure = (lines) => {
      for (const line of lines) this.#host.log(line);
      this.hasStepFailed = true;
      this.#host.stepFailed(this);
    };
    this.attempt.onStepAbandoned = (running) => this.#host.abandon(this, running.then(() => undefined, () => undefined));
  }

  /** Marks a timed-out handler until it ends, so that the watchdog acts if the handler later blocks the event loop. */
  async #blame() {
    this.#owner.row = TIMED_OUT;
    await this.#handling?.catch(() => {});
    this.#owner.row = UNKNOWN;
  }

  /**
   * @param {Route} route
   * @returns {Promise<Outcome | undefined>}
   */
  async #outcome(route) {
    const { attempt } = this;
    if (attempt.job.timeoutSeconds) this.#startOwnTimeout(attempt.job.timeoutSeconds);
    for (;;) {
      const outcome = await this.#runOnce(route);
      if (!attempt.isLeaving) return outcome;
      try {
        if (await attempt.leave()) return SUSPENDED;
      } catch (error) {
        return this.#failed(error);
      }
    }
  }

  /**
   * @param {Route} route
   * @returns {Promise<Outcome | undefined>}
   */
  async #runOnce(route) {
    const { attempt } = this;
    const { job, claim } = attempt;
    let hasAwaited;
    try {
      const payload = this.#decode(route);
      hasAwaited = typeof payload?.then === "function";
      job.payload = hasAwaited ? await payload : payload;
    } catch (error) {
      // The payload may be the cause of the failure, so a hook gets it undecoded.
      if (!this.isHook) return undecodable(error);
    }

    try {
      // Renew first if another worker may have the job by now. After a crash, the server must also learn of this
      // delivery before the handler can crash again.
      const isUnproven = performance.now() > this.#provenUntil || claim.crashes;
      if (isUnproven) await attempt.renew();
      // Yield, or jobs that resume together would all start before the first job's report is written.
      if (isUnproven || hasAwaited) await setImmediate();
      attempt.throwIfStopped();

      if (!job.timeoutSeconds && route.timeoutSeconds) this.#startHandlerTimeout(route.timeoutSeconds);
      const { middleware, link } = this.#host;
      const layers = this.isHook ? [] : link.tracing ? [traceAttempt, ...middleware] : middleware;
      const output = await through(layers, job, () => this.#handle(route));
      if (attempt.isLeaving) return SUSPENDED;

      // A handler that blocked the event loop kept the timer from firing.
      if (this.#leftMillis < 0) return this.stopped("timeout");
      const outcome = success(attempt, output);
      // The work is done, so an incidental value that JSON loses, such as a promise in a response, is only logged.
      const loss = outcome.fields.output !== undefined && !attempt.keepsOutputTypes && findLoss(output);
      if (loss) this.#host.log(`job ${attempt.label}: output${loss}, which JSON does not keep as it is`);
      return outcome;
    } catch (error) {
      return attempt.isLeaving ? SUSPENDED : this.#failed(error);
    }
  }

  /**
   * @param {unknown} error
   * @returns {Outcome}
   */
  #failed(error) {
    const outcome = requested(error, this.attempt) ?? this.#thrown(error);
    const cause = this.attempt.causeOf(error);
    return { ...(cause ? causedBy(outcome, cause) : outcome), thrown: error, failedStep: cause?.step };
  }

  /**
   * @param {Route} route
   * @returns {any}
   */
  #decode({ decode, bigints }) {
    const { job, claim } = this.attempt;
    if (!decode && claim.body !== undefined) throw new Error("the payload is not JSON");
    const path = bigints ? undefined : findBigint(job.payload);
    if (path !== undefined) throw new RangeError(`payload${path} is an integer that a number cannot hold (try: the handler option bigints, or send a string)`);
    const payload = bigints ? withBigints(job.payload) : job.payload;
    return decode ? decode(payload) : payload;
  }

  /** @param {Route} route */
  #handle({ handler }) {
    return new Promise((resolve, reject) => {
      if (!this.attempt.onStop) throw this.attempt.stopped ?? new Error("the attempt has ended");
      this.#interrupt = reject;
      (this.#handling = runAs(this.#host.link.board, this.#owner, () => this.attempt.run(handler))).then(resolve, reject);
    });
  }

  /** @param {any} error */
  #thrown(error) {
    const { label, stopped } = this.attempt;
    if (!stopped && error instanceof Error) this.#host.log([`job ${label} threw:`, ...framesOf(error)].join("\n"));
    return failure("transient", stopped?.message ?? error?.name ?? "error", error, { backoff: this.route?.backoff });
  }

  /**
   * Returns the outcome of a handler that finishes after its attempt was stopped. An expired lease can be regained, so the handler can
   * still succeed. The exception is a worker with middleware, which has seen the attempt fail and may have undone the work.
   * @param {Promise<unknown>} handling
   * @param {string} reason
   */
  async #lateOutcome(handling, reason) {
    const counts = reason === "lease_lost" && this.#host.middleware.length === 0;
    return handling.then((output) => (counts ? success(this.attempt, output) : undefined), () => undefined);
  }

  /** @param {number} seconds */
  #startOwnTimeout(seconds) {
    // Send the attempt limit now, because the server fails a timed-out attempt without waiting for the report.
    if (this.#maxAttempts) this.#host.link.note(this.attempt.claim, { max_attempts: this.#maxAttempts });
    this.#timeOutAfter(seconds * 1000, seconds);
  }

  /** @param {number} seconds */
  #startHandlerTimeout(seconds) {
    const { job, claim } = this.attempt;
    job.timeoutSeconds = seconds;
    const millis = performance.now() - this.#arrived + seconds * 1000;
    // The server enforces the timeout too, in case the handler blocks the event loop. The server counts whole seconds
    // from the delivery.
    const timeout_seconds = Math.min(Math.ceil((millis + TIMEOUT_SLACK_MILLIS) / 1000), TIMEOUT_SECONDS_MAX);
    this.#host.link.note(claim, this.#maxAttempts ? { timeout_seconds, max_attempts: this.#maxAttempts } : { timeout_seconds });
    this.#timeOutAfter(millis, seconds);
  }

  /**
   * @param {number} millis Counted from the job's arrival.
   * @param {number} seconds The duration of the timeout after a restart.
   */
  #timeOutAfter(millis, seconds) {
    const setDeadline = (/** @type {number} */ millis) => {
      this.#deadline = this.#arrived + millis;
      this.#host.link.board.setDeadline(this.attempt.claim.row, millis);
    };

    /** @param {number} millis Counted from now. */
    const moveDeadline = (millis) => {
      // Once the attempt is over, its row on the board may be another job's.
      if (this.attempt.isOver) return;
      const before = this.#deadline;
      setDeadline(performance.now() - this.#arrived + millis);
      if (this.#deadline >= before) return;

      clearTimeout(this.#timer);
      check();
    };

    setDeadline(millis);
    this.attempt.timeout = {
      leftMillis: () => this.#leftMillis,
      restart: () => moveDeadline(seconds * 1000),
      extend: (millis) => void (millis > this.#leftMillis && moveDeadline(millis)),
    };

    const check = () => {
      const left = this.#leftMillis;
      if (left > 0) this.#timer = setTimeout(check, Math.min(left, TIMER_MILLIS_MAX));
      else this.attempt.stop("timeout");
    };
    check();
  }
}
