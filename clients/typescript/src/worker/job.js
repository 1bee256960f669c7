// One attempt at a job: the `job` object that the handler gets, and the requests behind its methods.

import { randomBytes } from "node:crypto";
import { followUpFields, taskOf } from "../client/fields.js";
import { HoldfastError } from "../client/http.js";
import { keyOf } from "../replay/parts.js";
import { REJECTED_CALLS_MAX } from "../replay/patience.js";
import { Replay } from "../replay/replay.js";
import { unwinding } from "../replay/unwinding.js";
import { Permanent, Stopped, Suspended, Unsupported } from "../values/errors.js";
import { checkPayload } from "../values/json.js";
import { OPTIONS, checkOptions } from "../values/options.js";
import { toOutput } from "../values/output.js";
import { currentScope } from "../values/scope.js";
import { cut } from "../values/text.js";

/** @typedef {import("../replay/link.js").Claim} Claim */
/** @typedef {import("../replay/link.js").Link} Link */

const PROGRESS_TEXT_BYTES_MAX = 256;
const ATTEMPT = Symbol("attempt");
const STEPS_CALLS = ["run", "gather", "sleep", "signal", "receive", "select", "rollback"];

/**
 * The descriptor of `job.signal`. An own property survives copying the job. All jobs share these accessors, so that V8 gives them one
 * shape.
 * @type {PropertyDescriptor & ThisType<{ [ATTEMPT]: Attempt }>}
 */
const LAZY_SIGNAL = {
  configurable: true,
  enumerable: true,
  get() {
    return this[ATTEMPT].step?.signal ?? this[ATTEMPT].signal;
  },
  set(value) {
    Object.defineProperty(this, "signal", { value, configurable: true, enumerable: true, writable: true });
  },
};

/** @type {PropertyDescriptor & ThisType<{ [ATTEMPT]: Attempt }>} */
const STOPPING = {
  configurable: true,
  enumerable: true,
  get() {
    return this[ATTEMPT].isStopping;
  },
};

/** @type {PropertyDescriptor & ThisType<{ [ATTEMPT]: Attempt }>} */
const LAZY_STEPS = {
  configurable: true,
  enumerable: true,
  get() {
    return this[ATTEMPT].steps;
  },
  set(value) {
    Object.defineProperty(this, "steps", { value, configurable: true, enumerable: true, writable: true });
  },
};

/**
 * Makes a field of a workflow's job show the step's own value inside a step.
 * @param {Attempt} attempt
 * @param {Record<string, unknown>} job
 * @param {"attempt" | "lastCheckpoint"} field
 * @param {"attempt" | "checkpoint"} ownField
 */
function followStep(attempt, job, field, ownField) {
  let value = job[field];
  const get = () => (attempt.step ? attempt.step[ownField] : value);
  const set = (/** @type {unknown} */ other) => void (value = other);

  Object.defineProperty(job, field, { get, set, configurable: true, enumerable: true });
}

/** @param {string | null | undefined} time */
const dateOf = (time) => (time ? new Date(time) : null);

/** The worker's side of one attempt. The handler only sees `job`. */
export class Attempt {
  /** @type {{ key: string, sha256?: string, size?: number } | undefined} */
  result;
  /** @type {{ queue?: string }[]} */
  followUps = [];
  /** @type {Set<string> | undefined} The follow-ups' queues that their tasks may create. */
  creatableQueues;
  /** @type {Promise<string> | undefined} */
  effect;
  /** @type {((reason: string) => void) | undefined} Called for every stop, whereas the signal keeps only the first reason. */
  onStop;
  /** @type {Stopped | undefined} The first stop. */
  stopped;
  /** @type {Unsupported | undefined} Set once a task has called a step. */
  misuse;
  /** Whether the lease has ended, or the final report has been decided. */
  isOver = false;
  /** Whether the job is a workflow that was cancelled. Unlike a task, it is not stopped: it finishes its begun steps, and runs its undos. */
  isCancelled = false;
  /** @type {import("../replay/link.js").Attempt["onStepFailure"]} */
  onStepFailure;
  /** @type {import("../replay/link.js").Attempt["onStepAbandoned"]} */
  onStepAbandoned;
  /** @type {import("../replay/link.js").Attempt["timeout"]} */
  timeout;
  /** @type {Replay | undefined} Only a workflow has one. */
  #replay;
  #rejectedCalls = 0;
  /** Whether a follow-up continues this job. */
  #continues = false;
  /** Whether the handler has called `continueWith`, which keeps the options that it does not name. */
  #keepsOptions = false;
  /** @type {AbortController | undefined} Created on first use of the signal, because it costs more than the rest of an attempt. */
  #controller;
  #link;

  /**
   * @param {Claim} claim
   * @param {Link} link
   * @param {import("../replay/link.js").Handling} handling
   */
  constructor(claim, link, handling = {}) {
    this.claim = claim;
    this.handling = handling;
    this.isWorkflow = Boolean(handling.isWorkflow);
    this.label = `${claim.queue}/${claim.id}`;
    this.maxAttempts = claim.max_attempts ?? null;
    this.#link = link;
    this.job = this.#newJob(claim.timeout_seconds ?? null);
    if (this.isWorkflow) this.#replay = new Replay(this, link);
    if (this.isWorkflow && (claim.cancel || claim.cancelling)) this.isCancelled = true;
  }

  /** Whether a workflow has ended without an outcome to report, so that `leave` comes next. */
  get isLeaving() {
    return this.#replay?.run.isLeaving ?? false;
  }

  /** The extra fields of the success report if a follow-up continues the job. */
  get continuation() {
    if (!this.#continues) return undefined;
    return { continue: true, read_signals: [...(this.#replay?.run.readSignals ?? [])], keep_options: this.#keepsOptions || undefined };
  }

  /** The step of this attempt whose code is the caller. */
  get step() {
    const scope = currentScope();
    return scope?.attempt === this ? scope.step : undefined;
  }

  /** Whether the handler may be about to release a limiter that it shares with other jobs. */
  get isWorking() {
    return this.#replay?.run.isWorking ?? true;
  }

  get runningSteps() {
    return [...(this.#replay?.run.runningSteps ?? [])];
  }

  get keepsOutputTypes() {
    return this.isWorkflow || Boolean(this.claim.returns);
  }

  /** @param {import("../index.js").Handler<any>} handler */
  async run(handler) {
    const handle = async () => {
      const output = await handler(this.job);
      await this.effect; // A forgotten `await` must not let the job succeed before its effect.
      return output;
    };
    if (this.#replay) return this.#replay.follow(handle);

    // A task that was cancelled as a workflow has undos that only a workflow can run.
    if (this.claim.cancelling && !this.handling.isHook) throw this.#noteMisuse();
    return handle();
  }

  /**
   * Suspends the job on its waits, and returns true. If the job is not suspended, resets the attempt so that the handler can run again with
   * a new `job`.
   */
  async leave() {
    // Pin the old job's steps, so that a leftover branch of the last run cannot affect the next run.
    const { timeoutSeconds } = this.job;
    Object.assign(this.job, { steps: this.steps });
    await this.effect?.catch(() => {});

    if (await this.#replay?.leave()) {
      // The lease has ended, so a leftover branch must not reach the server.
      this.stopped ??= unwinding(new Stopped("lease_lost"));
      return (this.isOver = true);
    }

    if (this.result) this.claim.result = { state: "reserved", ...this.claim.result, ...this.result };
    this.followUps = [];
    this.#continues = this.#keepsOptions = false;
    this.effect = this.result = undefined;
    this.job = this.#newJob(timeoutSeconds);
    return false;
  }

  /** @param {unknown} error */
  causeOf(error) {
    return this.#replay?.run.causeOf(error);
  }

  /**
   * Returns the output to store for the handler's result, if any. Throws `Permanent` if the result cannot be stored.
   * @param {unknown} result
   */
  toOutput(result) {
    if (this.handling.isHook) return undefined;
    if (!this.claim.returns && (!this.handling.output || result === undefined)) return undefined;
    return toOutput(result ?? null, { keepsTypes: this.keepsOutputTypes });
  }

  /** @param {string} reason */
  stop(reason) {
    // A hook whose job has failed after a cancel, as in an undo, must not be stopped by that same cancel.
    if (reason === "cancelled" && this.handling.isHook && (this.claim.cancel || this.claim.cancelling)) return;

    if (reason === "cancelled" && this.#replay) {
      this.isCancelled = true;
      return this.#replay.run.noteCancel();
    }

    this.onStop?.(reason);
    this.stopped ??= new Stopped(reason);
    this.isOver ||= reason !== "cancelled";
    this.#replay?.run.halt({ error: this.stopped });
    this.#controller?.abort(this.stopped);
  }

  throwIfStopped() {
    if (this.stopped) throw this.stopped;
  }

  get steps() {
    return this.#replay?.steps.calls ?? this.#unsupportedSteps();
  }

  get isStopping() {
    return this.#link.board?.isStopping ?? false;
  }

  get signal() {
    this.#controller ??= new AbortController();
    if (this.stopped) this.#controller.abort(this.stopped);
    return this.#controller.signal;
  }

  /** @param {object} [fields] */
  async renew(fields) {
    const { cancel } = await this.#step("heartbeat", { lease_seconds: this.#link.leaseSeconds, ...fields });
    if (cancel) this.stop("cancelled");
    this.throwIfStopped();
  }

  /** Returns the steps of a task, each of which ends the attempt, or those of a hook. */
  #unsupportedSteps() {
    if (this.handling.isHook) return Object.fromEntries([...STEPS_CALLS, "key"].map((call) => [call, () => this.#rejectInHook("steps")]));

    const reject = () => {
      const rejection = ++this.#rejectedCalls > REJECTED_CALLS_MAX ? new Promise(() => {}) : Promise.reject(this.#noteMisuse());
      rejection.catch(() => {});
      return rejection;
    };
    const key = () => {
      throw this.#noteMisuse();
    };
    return { ...Object.fromEntries(STEPS_CALLS.map((call) => [call, reject])), key };
  }

  /** @param {string} what */
  #rejectInHook(what) {
    if (this.handling.isHook) throw new Permanent("invalid", `onFailure cannot use ${what}, because the job has already failed (try: submit a job with the client)`);
  }

  #noteMisuse() {
    this.misuse ??= unwinding(new Unsupported(`the kind ${this.claim.kind} uses steps, which need a workflow (try: register it with worker.workflow)`));
    this.stop("unsupported");
    return this.misuse;
  }

  /**
   * @param {number | null} timeoutSeconds
   * @returns {{ -readonly [Name in keyof import("../index.js").Job]: import("../index.js").Job[Name] }}
   */
  #newJob(timeoutSeconds) {
    const { claim } = this;
    const refuseIfOutdated = () => {
      if (this.job !== job || this.#keepsOptions) throw unwinding(new Stopped("lease_lost"));
    };

    // Copy the payload, because a workflow may run again in this delivery and must then see the original.
    const payload = this.isWorkflow && typeof claim.payload === "object" ? structuredClone(claim.payload) : claim.payload;
    /** @type {Omit<import("../index.js").Job, "signal" | "stopping">} */
    const job = {
      id: claim.id,
      queue: claim.queue,
      kind: claim.kind,
      key: claim.key ?? this.label,
      attempt: claim.attempt,
      maxAttempts: this.maxAttempts,
      created: dateOf(claim.created),
      runAt: dateOf(claim.run_at),
      expiresAt: dateOf(claim.expires_at),
      scheduledAt: dateOf(claim.scheduled_at),
      parent: claim.parent ? { ...claim.parent } : null,
      payload: claim.body ?? payload,
      payloadVersion: claim.payload_version ?? 1,
      group: claim.group ?? null,
      metadata: { ...claim.metadata },
      timeoutSeconds,
      lastCheckpoint: claim.checkpoint ?? null,
      checkpoint: (checkpoint) => this.#checkpoint(checkpoint),
      progress: (progress) => this.#progress(progress),
      followUp: (job) => (refuseIfOutdated(), this.#followUp(job)),
      effect: (key, steps) => {
        refuseIfOutdated();
        this.#rejectInHook("an effect");
        if (this.effect) throw new Permanent("second_effect", "a job has one effect; submit another job for the next one");
        return (this.effect = this.#effect(claim.result?.key ?? key, steps));
      },
    };

    if (this.isWorkflow) {
      /** @type {import("../index.js").WorkflowJob["continueWith"]} */
      const continueWith = (payload, options) => (refuseIfOutdated(), this.#continueWith(payload, options));
      Object.assign(job, { continueWith });
      followStep(this, job, "attempt", "attempt");
      followStep(this, job, "lastCheckpoint", "checkpoint");
    }

    Object.defineProperty(job, ATTEMPT, { value: this });
    Object.defineProperty(job, "stopping", STOPPING);
    Object.defineProperty(job, "steps", LAZY_STEPS);
    return /** @type {any} */ (Object.defineProperty(job, "signal", LAZY_SIGNAL));
  }

  /** @param {string} checkpoint */
  async #checkpoint(checkpoint) {
    this.#rejectInHook("a checkpoint");
    const { step } = this;
    if (!step) {
      await this.renew({ checkpoint });
      this.claim.checkpoint = checkpoint;
      return;
    }

    // Code that outlives its attempt must not overwrite the checkpoint of the next one.
    if (step.hasEnded) return step.signal?.throwIfAborted();
    await this.renew({ checkpoint, checkpoint_step: step.name });
    if (this.#replay) this.#replay.delivery.states.of(step.name).checkpoint = checkpoint;
  }

  /** @type {import("../index.js").WorkflowJob["continueWith"]} */
  #continueWith(payload, options) {
    const { id, queue, kind, payload_version } = this.claim;
    checkOptions("continueWith", options ?? {}, OPTIONS.continuation, (message) => new Permanent("invalid_follow_up", message));

    // A trace alone would count as new metadata, and replace the job's.
    const tracing = Boolean(options?.metadata) && this.#link.tracing;
    this.#followUp({ payloadVersion: payload_version, ...options, id, queue, kind: String(kind), payload }, tracing);
    this.#keepsOptions = true;

    this.#replay?.run.end({ output: undefined, continues: true });
    throw unwinding(new Suspended("the job continues"));
  }

  /** @param {import("../index.js").Progress} progress */
  #progress(progress) {
    checkOptions("progress", progress, OPTIONS.progress);
    const { done, total, text } = progress;

    // Validate here, because progress is sent in the background, where the handler would not see the server's error.
    if (![done, total].every((count) => count === undefined || (Number.isSafeInteger(count) && count >= 0))) {
      throw new RangeError("done and total must be whole numbers from 0, such as { done: 3, total: 10 }");
    }
    this.#link.note(this.claim, { progress: { done, total, text: text && cut(String(text), PROGRESS_TEXT_BYTES_MAX) } });
  }

  /** @param {import("../index.js").FollowUp} job */
  #followUp(job, tracing = this.#link.tracing) {
    this.#rejectInHook("a follow-up");
    this.#replay?.steps.refuseInsideStep("a follow-up");

    let fields;
    try {
      fields = followUpFields("a follow-up", job, tracing);
    } catch (error) {
      // Another attempt would add the same follow-up.
      throw error instanceof TypeError ? new Permanent("invalid_follow_up", error.message) : error;
    }

    const isOwn = fields.id === this.claim.id && (fields.queue ?? this.claim.queue) === this.claim.queue;
    if (this.isWorkflow) fields.key = this.#followUpKey(isOwn, (job.id ?? undefined) !== undefined);
    else if (isOwn) this.#link.log(`job ${this.label}: a follow-up with the job's own id adds nothing (try: worker.workflow, where it continues the job)`);
    if (fields.queue && taskOf(job)?.createsQueue) (this.creatableQueues ??= new Set()).add(fields.queue);

    try {
      checkPayload(fields.payload);
      // A copy, because the handler may change its objects before it returns.
      this.followUps.push(JSON.parse(JSON.stringify(fields)));
    } catch (error) {
      throw new Permanent("invalid_follow_up", `the follow-up is not JSON: ${error}`);
    }

    this.#continues ||= isOwn && this.isWorkflow;
    return fields.id;
  }

  /**
   * Returns the key of a follow-up, derived from this job's key. Returns undefined for another job with an explicit id, whose keys derive
   * from that id.
   * @param {boolean} isOwn
   * @param {boolean} hasId
   */
  #followUpKey(isOwn, hasId) {
    return isOwn || !hasId ? keyOf(this.claim, `follow-up\n${this.followUps.length}`) : undefined;
  }

  /**
   * @param {string} key
   * @param {import("../index.js").Effect} steps
   */
  async #effect(key, { probe, run, publish }) {
    const earlier = this.claim.result;
    this.result = { key, sha256: earlier?.sha256, size: earlier?.size };
    if (earlier?.state === "saved") return key;

    await this.#step("result", { key });
    // An effect outside steps is new work, which a cancelled workflow never begins.
    if (this.isCancelled && !this.step) await this.#replay?.run.ask("effect", "client", () => new Promise(() => {}));

    /** @type {any} */
    let saved = earlier && (await probe(key));
    if (!saved) {
      this.throwIfStopped();
      const place = publish ? `${key}.${randomBytes(6).toString("hex")}.tmp` : key;
      saved = await run(place);
      if (publish) {
        await this.renew(); // A worker that has lost its lease must not publish.
        await publish(place, key);
      }
    }

    if (saved?.sha256) {
      this.result = { key, sha256: saved.sha256, size: saved.size };
      await this.#link.tell(this.claim, "result", this.result);
    }
    return key;
  }

  /**
   * @param {string} step
   * @param {object} fields
   */
  async #step(step, fields) {
    this.throwIfStopped();
    try {
      return await this.#link.tell(this.claim, step, fields);
    } catch (error) {
      if (error instanceof HoldfastError && [404, 409].includes(error.status) && !error.retryable) this.stop("lease_lost");
      throw this.stopped ?? error;
    }
  }
}
