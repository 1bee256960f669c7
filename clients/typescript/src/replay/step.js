// A step or an undo: the attempts of its code, up to the record of its result or its last failure.

import { clearTimeout, setTimeout } from "node:timers";
import { delaySeconds, readDelay } from "../values/backoff.js";
import { Permanent, RetryAfter, Snooze, Stopped, Unsupported } from "../values/errors.js";
import { toStepOutput } from "../values/output.js";
import { codeOf, toDocument } from "../values/recorded-error.js";
import { inScope } from "../values/scope.js";
import { describeError, framesOf, messageOf } from "../values/stack.js";
import { TIMER_MILLIS_MAX } from "../values/timeout.js";
import { NoRoom, OTHER_PARTS_MAX, UNDO_PREFIX, endingRecord, keyOf } from "./parts.js";
import { diverged } from "./path.js";

/** @typedef {import("../index.js").PartRecord} Part */
/** @typedef {import("./kept.js").Result} Result */
/**
 * @typedef {object} Settings
 * @property {number} [maxAttempts]
 * @property {Partial<import("../index.js").BackoffRecord>} [backoff]
 * @property {number} [timeoutSeconds]
 * @property {AbortSignal} [signal]
 * @property {boolean} [hasUndo]
 * @property {(error: unknown) => boolean} [isPermanent] Recognises further errors that another attempt would get too.
 */

class TimeoutError extends Error {
  name = "TimeoutError";
  code = "timeout";
}

export class Step {
  #run;
  #delivery;
  #call;
  #code;
  #settings;
  #state;

  /**
   * @param {import("./run.js").Run} run
   * @param {import("./run.js").Delivery} delivery
   * @param {import("./call.js").Call} call
   * @param {(key: string) => unknown} code
   * @param {Settings} settings
   */
  constructor(run, delivery, call, code, settings) {
    this.#run = run;
    this.#delivery = delivery;
    this.#call = call;
    this.#code = code;
    this.#settings = settings;
    this.#state = delivery.states.of(call.name);
  }

  /** Runs the step until it is recorded, and returns the part. Never resolves if the run ends first. */
  async finish() {
    const [run, call, state] = [this.#run, this.#call, this.#state];

    for (;;) {
      call.isRetry = state.attempts > 0 && !state.interrupted;
      call.isResumed = call.isRetry || Boolean(state.interrupted || state.checkpoint);

      // A retry that is due is sent as a wait too, because the server then records the timers that have run out in the meantime.
      if (call.isRetry) await run.wait(call, { name: call.name, for: "retry" });
      await run.begin(call);

      if (this.#settings.hasUndo && !this.#isLasting) throw diverged(`the step ${call.name} was undone, and has no record`, "replay the job with fresh");
      // Check the limit first, so that no code runs whose result the server would reject.
      if (!this.#isLasting && run.unrecorded >= this.#delivery.parts.roomForOthers) {
        throw new Permanent("too_many_parts", `the step ${call.name} is beyond a job's limit of ${OTHER_PARTS_MAX} steps, sleeps and signals (try: continue in a follow-up)`);
      }

      const part = await run.runStep(call, () => this.#attemptAndRecord());
      if (part) return part;
    }
  }

  /** Whether the step goes on to its outcome, whatever becomes of its call. */
  get #isLasting() {
    return this.#call.kind === "undo" || this.#run.undos.isMarked(this.#call);
  }

  /** @returns {Promise<Part | undefined>} Undefined if the step will be retried. */
  async #attemptAndRecord() {
    const { attempt, parts, states } = this.#delivery;
    const { name } = this.#call;
    const key = keyOf(attempt.claim, name);
    const { seen } = this.#run;

    try {
      const isInterrupted = this.#state.interrupted && this.#call.kind !== "undo";
      const result = attempt.handling.keptResults?.take(key) ?? (isInterrupted ? endingRecord(name, "interrupted") : await this.#attempt(key));
      if (!result) return undefined;

      const part = await parts.record({ ...result, seen }).catch((error) => {
        if (error instanceof NoRoom) attempt.handling.keptResults?.keep(key, result, error.wait.bytes ?? 0);
        throw error;
      });
      this.#run.hasRecorded = true;
      return part;
    } finally {
      states.end(name);
    }
  }

  /**
   * @param {string} key
   * @returns {Promise<Result | undefined>}
   */
  async #attempt(key) {
    const { attempt, parts, states } = this.#delivery;
    const { name } = this.#call;
    const { timeoutSeconds } = this.#settings;

    states.begin(name, timeoutSeconds);
    if (timeoutSeconds || attempt.claim.attempt > 1 || parts.isLastAttempt) await states.announce();

    const started = performance.now();
    const duration = () => Math.round(performance.now() - started);
    let value;
    try {
      value = await this.#execute(key);
    } catch (error) {
      const failure = await this.#failed(error);
      return failure && { ...failure, duration_ms: duration() };
    }

    try {
      return { name, output: toStepOutput(value, name), duration_ms: duration() };
    } catch (error) {
      // The step has had its effect, so a cancel must get past it to reach the undos.
      if (attempt.isCancelled && this.#isLasting) return { name, failed: codeOf(error), output: { ...toDocument(error), permanent: false } };
      throw error;
    }
  }

  /** @param {string} key */
  async #execute(key) {
    const { attempt } = this.#delivery;
    const { timeoutSeconds, signal, hasUndo } = this.#settings;
    const { name, attempts, checkpoint = null } = this.#state;

    const controller = timeoutSeconds ? new AbortController() : undefined;
    const signals = [controller?.signal, signal].filter((each) => each !== undefined);
    const step = { name, hasEnded: false, attempt: attempts + 1, checkpoint, signal: signals.length > 0 ? AbortSignal.any([attempt.signal, ...signals]) : undefined };

    const start = () => {
      const running = inScope({ attempt, run: this.#run, step }, () => this.#code.call(undefined, key));
      if (hasUndo) attempt.handling.runningCode?.add(key, running);
      return running;
    };

    try {
      return await (controller && timeoutSeconds ? this.#withinTimeout(start, timeoutSeconds, controller) : start());
    } finally {
      step.hasEnded = true;
    }
  }

  /**
   * @param {() => Promise<unknown>} start
   * @param {number} seconds
   * @param {AbortController} controller
   */
  #withinTimeout(start, seconds, controller) {
    const deadline = performance.now() + seconds * 1000;
    const running = start();

    return new Promise((resolve, reject) => {
      const timeOut = () => {
        reject(new TimeoutError(`the attempt took more than ${seconds} s`));
        controller.abort(new Stopped("timeout"));
      };

      /** @type {NodeJS.Timeout | undefined} */
      let timer;
      const check = () => {
        const left = deadline - performance.now();
        if (left > 0) return void (timer = setTimeout(check, Math.min(left, TIMER_MILLIS_MAX)).unref());
        timeOut();
        this.#delivery.attempt.onStepAbandoned?.(running);
      };
      check();

      // Code that blocked the event loop kept the timer from firing.
      running.then((value) => (performance.now() > deadline ? timeOut() : resolve(value)), reject).finally(() => clearTimeout(timer));
    });
  }

  /**
   * Handles a failed attempt. Returns the failure to record, or undefined after a retry was reported. Throws if the error ends the
   * delivery.
   * @param {unknown} error
   * @returns {Promise<Result | undefined>}
   */
  async #failed(error) {
    const { attempt, parts } = this.#delivery;
    const [run, call] = [this.#run, this.#call];
    const isAbandoned = () => call.isAborted && !this.#isLasting;
    if (parts.refusal) throw error;
    if (isAbandoned() && !run.stop) return endingRecord(call.name, "abandoned");

    // A step gets no attempt after its handler has ended. If the handler has never awaited the step, the whole job is retried instead.
    const retriesAlone = this.#isLasting || attempt.isCancelled || !(run.ending && call.isUnattended);
    if (this.#isFinal(error, retriesAlone)) return this.#failure(error);

    const concernsJob = error instanceof Snooze || error instanceof Unsupported;
    if (!retriesAlone || run.stop || concernsJob) {
      run.retry(call.name, error);
      throw error;
    }

    await this.#reportRetry(error);
    return isAbandoned() ? endingRecord(call.name, "abandoned") : undefined;
  }

  /**
   * Returns whether the error is the step's final failure. After a stop, the handler's cleanup may have caused the error.
   * @param {unknown} error
   * @param {boolean} retriesAlone
   */
  #isFinal(error, retriesAlone) {
    const { attempt, parts } = this.#delivery;
    const { maxAttempts = attempt.maxAttempts, isPermanent } = this.#settings;
    const { stop } = this.#run;

    if (error instanceof Permanent || isPermanent?.(error)) return !stop || stop.raised !== undefined;
    if (stop || error instanceof Snooze || error instanceof Unsupported) return false;
    return retriesAlone ? this.#state.attempts + 1 >= (maxAttempts ?? Infinity) : parts.isLastAttempt;
  }

  /**
   * @param {unknown} error
   * @returns {Result}
   */
  #failure(error) {
    const { name, kind } = this.#call;
    if (kind === "undo") {
      // The failure of an undo is not recorded, so that a replay runs the undo again.
      const message = `the undo of ${name.slice(UNDO_PREFIX.length)} has failed (try: fix the cause, and replay): ${messageOf(error)}`;
      throw Object.assign(new Permanent("undo_failed", message), { cause: error });
    }

    const output = { ...toDocument(error), ...(error instanceof TimeoutError && { code: error.code }) };
    return { name, output, failed: output.code, permanent: (output.permanent && this.#isLasting) || undefined };
  }

  /** @param {unknown} error */
  async #reportRetry(error) {
    const { attempt, parts } = this.#delivery;
    const { name } = this.#call;
    const number = this.#state.attempts + 1;

    const backoff = this.#settings.backoff ?? attempt.claim.backoff ?? attempt.handling.backoff;
    const seconds = (error instanceof RetryAfter ? readDelay(error.seconds) : null) ?? delaySeconds(backoff, number);
    const code = error instanceof TimeoutError ? error.code : codeOf(error);

    // The message may quote the payload, so it is not logged.
    const isThrown = error instanceof Error && !(error instanceof RetryAfter || error instanceof TimeoutError);
    const frames = isThrown ? [[`job ${attempt.label} threw:`, ...framesOf(error)].join("\n")] : [];
    attempt.onStepFailure?.([...frames, `job ${attempt.label} failed: ${code} (step ${name}, attempt ${number}, next in ${seconds} s)`]);

    await parts.report({ retries: [{ name, attempt: number, seconds, code, message: messageOf(`step ${name}: ${messageOf(error)}`), ...describeError(error) }] });
    Object.assign(this.#state, { attempts: number, due: false });
  }
}
