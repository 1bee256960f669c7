// Implements the calls of `job.steps`. run.js schedules them.

import { setTimeout as sleep } from "node:timers/promises";
import { toFields } from "../client/fields.js";
import { Permanent } from "../values/errors.js";
import { findBigint, withBigints } from "../values/json.js";
import { checkFields, checkName } from "../values/rules.js";
import { currentScope, outsideScope } from "../values/scope.js";
import { toSeconds } from "../values/time.cjs";
import { readRecord } from "./gather-record.js";
import { Gather } from "./gather.js";
import { wasPassedUnrecorded } from "./legacy.js";
import { placeAt } from "./order.js";
import { Outcomes, at, cancelledAt, endingRecord } from "./outcomes.js";
import { OwnCalls, isRejection } from "./own-calls.js";
import { keyOf, outputOf } from "./parts.js";
import { Step } from "./step.js";

/** @typedef {import("../index.js").PartRecord} Part */
/** @typedef {import("./call.js").Call} Call */
/** @typedef {import("./order.js").Outcome} Outcome */
/** @typedef {import("./parts.js").Wait} Wait */

const WAIT_SECONDS_MAX = 400 * 86_400;
/** The pause before a gather waits again for a child that has just been replayed. */
const REREAD_MILLIS = 100;
/** The options of each call: those of every handler, and those that only a workflow has. */
const OPTIONS = {
  step: { common: [], workflow: ["maxAttempts", "backoff", "timeoutSeconds", "shield", "signal"] },
  gather: { common: ["allowFailures", "seconds"], workflow: ["cancel", "signal"] },
  signal: { common: ["seconds", "default", "of"], workflow: [] },
  receive: { common: ["seconds", "default", "of"], workflow: ["signal"] },
};

/** @type {(json: unknown) => unknown} */
const copy = (json) => (typeof json === "object" ? structuredClone(json) : json);

/**
 * Throws for an option that would be ignored, such as a time-out under another name.
 * @param {string} call
 * @param {unknown} options
 * @param {string[]} known
 */
function checkOptions(call, options, known) {
  if (options === undefined || options === null) return;
  if (known.length === 0) throw new TypeError(`${call} takes no options`);
  if (typeof options !== "object") throw new Permanent("invalid", `the options of ${call} must be an object, such as { seconds: 3600 }`);
  const unknown = Object.keys(options).find((key) => !known.includes(key));
  if (unknown !== undefined) throw new TypeError(`${call} has no option ${unknown}; its options are ${known.slice(0, -1).join(", ")} and ${known.at(-1)}`);
}

/**
 * @param {string} name
 * @param {Wait["for"]} what
 * @param {import("../index.js").Seconds} length
 * @returns {Wait}
 */
function newWait(name, what, length) {
  const seconds = toSeconds(`the wait ${name}`, length, (message) => new Permanent("invalid", message));
  if (typeof seconds !== "number" || !(seconds <= WAIT_SECONDS_MAX)) {
    throw new Permanent("invalid", `the wait ${name} needs a number of seconds up to 400 days (${WAIT_SECONDS_MAX}), not ${String(seconds)}`);
  }
  return { name, for: what, seconds: Math.ceil(Math.max(seconds, 0)) };
}

export class Steps {
  #run;
  #attempt;
  #link;
  #parts;
  #rules;
  #delivery;
  #outcomes;
  #ownCalls = new OwnCalls();

  /**
   * @param {import("./run.js").Run} run
   * @param {import("./run.js").Delivery} delivery
   */
  constructor(run, delivery) {
    this.#run = run;
    this.#delivery = delivery;
    this.#attempt = delivery.attempt;
    this.#link = delivery.link;
    this.#parts = delivery.parts;
    this.#rules = delivery.attempt.rules;
    this.#outcomes = new Outcomes(run, delivery);
    /** @type {Record<keyof import("../index.js").Steps, (name: string, ...rest: any[]) => Promise<any>>} */
    this.calls = {
      run: (name, code, options) => run.ask(name, (call) => this.#step(call, code, options), true),
      gather: (name, jobs, options) => run.ask(name, (call) => this.#gather(call, jobs, options ?? {})),
      sleep: (name, seconds) => run.ask(name, (call) => this.#sleep(call, seconds)),
      signal: (name, options) => run.ask(name, (call) => this.#signal(call, options ?? {})),
      receive: (name, options) => run.ask(name, (call) => this.#receive(call, options ?? {})),
    };
  }

  /** @param {string} what */
  refuseInsideStep(what) {
    const { run, step } = currentScope() ?? {};
    if (run !== this.#run || !step || step.hasEnded) return;
    const error = new Permanent("nested_step", `${what} is inside the step ${step.name}, which later runs skip (try: move it out of the step)`);
    if (this.#rules.recordsFailures) this.#run.halt({ error, raised: error, step: step.name });
    throw error;
  }

  /**
   * Makes a client call of the handler as a step. After the handler has ended for good, the call is an ordinary one.
   * @type {NonNullable<import("../values/scope.js").Scope["record"]>}
   */
  recordOwnCall = (own, make) => {
    const run = this.#run;
    if (run.hasUnwoundLosers) return Promise.reject(run.refusal);
    if (run.hasEnded && !run.stop) return outsideScope(make);

    const name = this.#ownCalls.nameOf(own);
    const recorded = this.#ownCalls.record(name, () => run.ask(name, (call) => this.#ownStep(call, make), true));
    if (recorded) return recorded;
    return run.refusal ? Promise.reject(run.refusal) : outsideScope(() => make(keyOf(this.#attempt.claim, name)));
  };

  /** @param {string} name */
  #admit(name) {
    const { claim, handling } = this.#attempt;
    const { names } = this.#run.order;

    this.refuseInsideStep(`the call ${String(name)}`);
    if (!claim.digest) throw new Permanent("invalid", "a plain message cannot have steps (try: submit it as a job)");
    if (claim.queue.endsWith(".fifo")) throw new Permanent("invalid", "a job in a FIFO queue cannot have steps: it would block its group (try: a standard queue)");

    this.#checkName(name);
    if (names.has(name)) throw new Permanent("duplicate_step", `the name ${name} is used twice in one run (try: in a loop, add the item's id to the name)`);

    if (names.size === 0) handling.onSteps?.();
    names.add(name);
  }

  /** @param {string} name */
  #checkName(name) {
    checkName(name, (message) => new Permanent("invalid", message));
  }

  /**
   * @param {keyof typeof OPTIONS} kind
   * @param {Call} call
   * @param {any} options
   */
  #applyOptions(kind, call, options) {
    const { common, workflow } = OPTIONS[kind];
    checkOptions(`the ${kind} ${call.name}`, options, this.#rules.keepsStepState ? [...common, ...workflow] : common);

    const signal = options?.signal;
    if (!signal) return;
    if (typeof signal.addEventListener !== "function") throw new TypeError(`the option signal of the ${kind} ${call.name} must be an AbortSignal`);
    this.#run.abortOn(call, signal);
  }

  /**
   * @param {Call} call
   * @param {(key: string) => unknown} code
   * @param {import("../index.js").StepOptions} [options]
   * @returns {Promise<Outcome>}
   */
  async #step(call, code, options) {
    this.#admit(call.name);
    if (typeof code !== "function") throw new Permanent("invalid", `the step ${call.name} needs a function, such as (key) => charge(order, key)`);
    this.#applyOptions("step", call, options);
    if (!options) return this.#stepOutcome(call, code, {});

    const { maxAttempts, backoff, shield, signal } = options;
    const timeoutSeconds = toSeconds("timeoutSeconds", options.timeoutSeconds);
    const fields = toFields({ maxAttempts, backoff, timeoutSeconds });
    checkFields(fields, "", "a step");

    call.hasShield = call.isShielded = Boolean(shield);
    call.abandon = async () => (this.#run.runningSteps.includes(call.name) ? undefined : this.#recordAbandoned(call));
    return this.#stepOutcome(call, code, { maxAttempts: maxAttempts ?? undefined, backoff: fields.backoff, timeoutSeconds: timeoutSeconds ?? undefined, signal });
  }

  /**
   * @param {Call} call
   * @param {(key: string) => unknown} make
   */
  async #ownStep(call, make) {
    call.isOwn = true;
    this.#admit(call.name);
    return this.#stepOutcome(call, make, { isPermanent: isRejection });
  }

  /**
   * @param {Call} call
   * @param {(key: string) => unknown} code
   * @param {import("./step.js").Settings} settings
   */
  async #stepOutcome(call, code, settings) {
    if (!this.#run.isLoaded) await this.#run.load();
    const part = this.#parts.get("step", call.name) ?? (await new Step(this.#run, this.#delivery, call, code, settings).finish());
    return this.#outcomes.ofStep(call, part);
  }

  /** @param {Call} call */
  async #recordAbandoned(call) {
    await this.#run.load();
    const known = this.#parts.get("step", call.name);
    if (known) return known;

    const hasChildren = await call.findChildren?.();
    return this.#parts.record({ ...endingRecord({ name: call.name, hasChildren }, "abandoned"), seen: this.#run.seen });
  }

  /**
   * @param {Call} call
   * @param {import("../index.js").Seconds} seconds
   */
  async #sleep(call, seconds) {
    this.#admit(call.name);
    const wait = newWait(call.name, "time", seconds);

    if (!this.#run.isLoaded) await this.#run.load();
    return this.#outcomes.ofEndedCall(call) ?? at(/** @type {Part} */ (await this.#run.wait(call, wait)), { value: undefined });
  }

  /**
   * @param {Call} call
   * @param {{ seconds?: import("../index.js").Seconds, default?: unknown, of?: string }} options
   */
  async #signal(call, options) {
    const { name } = call;
    this.#admit(name);
    this.#applyOptions("signal", call, options);
    const wait = { ...newWait(name, "signal", options.seconds ?? WAIT_SECONDS_MAX), of: options.of ?? undefined };
    if (wait.of !== undefined) this.#checkName(wait.of);

    const signal = wait.of ?? name;
    if (this.#run.readSignals.has(signal)) this.#delivery.path.warn(`the signal ${signal} was already read, and has only one value (try: send and steps.receive)`);
    this.#run.order.signals.add(signal);

    if (!this.#run.isLoaded) await this.#run.load();
    const ended = this.#outcomes.ofEndedCall(call);
    if (ended) return ended;

    const part = /** @type {Part} */ (await this.#run.wait(call, wait));
    if (part.state === "timed_out" && part.type === "signal" && wait.of !== undefined) {
      throw new Permanent("invalid", `the wait ${name} is for the signal ${wait.of}, which the time-out of an earlier wait has closed (try: the option of in that wait too)`);
    }
    return this.#valueOrDefault(call, part, options, "signal");
  }

  /**
   * @param {Call} call
   * @param {{ seconds?: import("../index.js").Seconds, default?: unknown, of?: string }} options
   */
  async #receive(call, options) {
    const { name } = call;
    this.#admit(name);
    this.#applyOptions("receive", call, options);
    const wait = { ...newWait(name, "message", options.seconds ?? WAIT_SECONDS_MAX), of: options.of ?? name };
    this.#checkName(wait.of);

    if (!this.#run.isLoaded) await this.#run.load();
    const ended = this.#outcomes.ofEndedCall(call);
    if (ended) return ended;

    const { waits, path } = this.#delivery;
    const known = waits.endOf(wait);
    const earlier = !known && waits.receiveOn(wait.of);
    if (earlier && earlier.seen < call.seen) {
      path.warn(`the receive ${earlier.name} is still pending, and gets the next message before ${name} (try: the option seconds, or abort the loser of a race)`);
    }
    return this.#valueOrDefault(call, known ?? /** @type {Part} */ (await this.#run.wait(call, wait)), options, "message");
  }

  /**
   * @param {Call} call
   * @param {Part} part
   * @param {{ default?: unknown }} options
   * @param {"signal" | "message"} what
   */
  #valueOrDefault({ name }, part, options, what) {
    if (part.state !== "timed_out") return at(part, { value: copy(this.#received(part)) });
    if ("default" in options) return at(part, { value: options.default });

    const error = new Permanent("wait_timed_out", `the ${what} ${name} did not arrive in time (try: the option default)`);
    return at(part, { error: this.#outcomes.mayGoUnhandled(name, error) });
  }

  /**
   * @param {Call} call
   * @param {Iterable<import("../index.js").FollowUp>} jobs
   * @param {import("../index.js").WorkflowGatherOptions} options
   * @returns {Promise<Outcome>}
   */
  async #gather(call, jobs, options) {
    const { name } = call;
    const [run, parts] = [this.#run, this.#parts];
    this.#admit(name);
    this.#applyOptions("gather", call, options);
    const { allowFailures = false, seconds = WAIT_SECONDS_MAX, cancel = false } = options;
    const wait = newWait(name, "gather", seconds);
    const gather = new Gather(name, jobs, { tracing: this.#link.tracing, rules: this.#rules, claim: this.#attempt.claim });

    /** @type {Promise<unknown> | undefined} The request that adds children, which a cancel of the children must follow. */
    let adding;
    call.isGather = true;
    call.endsWithHandler = cancel;
    call.abandon = () => this.#recordAbandoned(call);
    call.findChildren = async () => {
      await adding?.catch(() => {});
      return parts.hasChild(`${name}.0`);
    };

    await run.load();
    const [timer, record] = [parts.get("timer", name), parts.get("step", name)];
    const ended = this.#outcomes.ofEndedCall(call);
    if (ended) return ended;
    if (timer && gather.size > 0) return this.#timedOut(gather, timer, cancel);
    if (parts.hasChildren) await run.hold(() => this.#readChildren(gather));
    if (gather.size === 0) return { place: -Infinity, value: [] };
    if (record && this.#adopt(gather, record, allowFailures)) return this.#outcomeOf(gather, allowFailures, at(record));

    if (gather.hasEnded && wasPassedUnrecorded(gather.endedAt(), parts.all()) && !this.#attempt.isCancelling) {
      return run.hold(() => this.#conclude(gather, allowFailures, !record && gather.hasFailures));
    }

    call.isResumed = gather.missing < gather.size;
    call.outlastsCancel = gather.hasEnded && gather.cancelledSince === Infinity;
    await run.begin(call);
    const hadEnded = gather.hasEnded;
    await (adding = run.hold(() => this.#addChildren(gather)));

    for (let isRead = hadEnded; !(isRead && gather.hasEnded); isRead = true) {
      const timer = gather.hasEnded ? undefined : await run.wait(call, wait);
      if (timer) return this.#timedOut(gather, timer, cancel);
      await run.hold(() => this.#readChildren(gather).then(() => (gather.hasEnded ? undefined : sleep(REREAD_MILLIS))));
    }

    return (await this.#cancelledGather(call, gather)) ?? run.hold(() => this.#conclude(gather, allowFailures, !record));
  }

  /** @param {Gather} gather */
  async #readChildren(gather) {
    gather.update(await this.#parts.read({ type: "child", prefix: `${gather.name}.` }));
  }

  /**
   * @param {Gather} gather
   * @param {Part} timer
   * @param {boolean} cancels
   */
  async #timedOut(gather, timer, cancels) {
    const cancelChildren = async () => {
      await this.#readChildren(gather);
      if (!gather.hasEnded) await this.#parts.report({ cancel_children: [gather.name] });
    };

    if (cancels) await this.#run.hold(cancelChildren);
    return at(timer, { error: this.#outcomes.mayGoUnhandled(gather.name, gather.timedOut(cancels)) });
  }

  /**
   * Returns the outcome of a gather whose children were cancelled with the job, if that is the case.
   * @param {Call} call
   * @param {Gather} gather
   */
  async #cancelledGather(call, gather) {
    const [run, attempt] = [this.#run, this.#attempt];
    if (gather.cancelledSince === Infinity) return undefined;

    // Reading the children does not reveal a cancel that has only just arrived.
    if (attempt.claim.cleanup && !attempt.isCancelling) await run.hold(() => attempt.renew());
    if (!attempt.isCancelling) return undefined;

    // The run interrupts this call together with all others, instead of letting it begin.
    call.outlastsCancel = false;
    if (!run.cancelRecord) await run.begin(call);
    if (gather.cancelledSince > Date.parse(run.cancelRecord?.ended ?? "")) return undefined;
    return cancelledAt(await run.hold(() => this.#parts.record(endingRecord({ name: call.name, hasChildren: true }, "cancelled"))));
  }

  /**
   * Adds a gather's children. Existing children are resent, because only the server can detect a changed payload.
   * @param {Gather} gather
   */
  async #addChildren(gather) {
    const [{ missing, hasEnded }, seen] = [gather, this.#run.seen];
    this.#parts.countChildren(gather.name, missing);
    const added = await this.#parts.addChildren(gather, gather.childrenToSend().map((child) => ({ ...child, seen })));
    if (missing > 0) this.#parts.hasProgressed = this.#run.hasRecorded = true;
    if (!hasEnded) gather.update(added);
  }

  /**
   * Applies the recorded step that has the gather's name, and returns whether the step is a gather record.
   * @param {Gather} gather
   * @param {Part} step
   * @param {boolean} allowFailures
   */
  #adopt(gather, step, allowFailures) {
    const record = readRecord(outputOf(step));
    if (record) gather.adopt(record);
    if (record || !(allowFailures || this.#rules.recordsFailures)) return Boolean(record);
    throw new Permanent("job_conflict", `an earlier run recorded a step with the name of the gather ${gather.name} (try: another name)`);
  }

  /**
   * Records the outcome of a gather whose children have ended.
   * @param {Gather} gather
   * @param {boolean} allowFailures
   * @param {boolean} mayRecord
   */
  async #conclude(gather, allowFailures, mayRecord) {
    const parts = this.#parts;
    gather.refuseLost();
    const error = gather.hasFailures && !allowFailures ? gather.failure() : undefined;
    const isRecorded = mayRecord && (!error || this.#rules.recordsFailures);
    if (!isRecorded) return this.#outcomeOf(gather, allowFailures, { place: placeAt(gather.endedAt(), parts.all()) });

    const { name } = gather;
    const output = { ...gather.record(), ...(error && { code: error.code, message: error.message, permanent: true }) };
    const record = await parts.record({ name, output, failed: error?.code, gather: true });
    this.#run.hasRecorded = true;
    this.#adopt(gather, record, true);
    return this.#outcomeOf(gather, allowFailures, at(record));
  }

  /**
   * @param {Gather} gather
   * @param {boolean} allowFailures
   * @param {Outcome} outcome Supplies the position and the record.
   * @returns {Outcome}
   */
  #outcomeOf(gather, allowFailures, outcome) {
    if (allowFailures || !gather.hasFailures) return { ...outcome, value: gather.results((part) => this.#outcomes.restore(part, this.#received(part))) };
    const error = gather.failure();
    return { ...outcome, error: this.#outcomes.mayGoUnhandled(gather.name, error), code: this.#rules.recordsFailures ? error.code : undefined };
  }

  /**
   * Returns the output of a child, a signal or a message. It may come from another language, so its integers follow the rule for payloads.
   * @param {Part} part
   */
  #received(part) {
    const output = outputOf(part);
    if (this.#attempt.handling.bigints) return withBigints(output);
    const path = findBigint(output);
    if (path === undefined) return output;
    throw new Permanent("invalid_payload", `${part.type} ${part.name}: output${path} is an integer that a number cannot hold (try: the handler option bigints)`);
  }
}
