// Implements the calls of `job.steps`. run.js schedules them.

import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { toFields } from "../client/fields.js";
import { Permanent } from "../values/errors.js";
import { findBigint, withBigints } from "../values/json.js";
import { fromDocument } from "../values/recorded-error.js";
import { checkOptions } from "../values/options.js";
import { checkFields, checkName } from "../values/rules.js";
import { currentScope, outsideScope } from "../values/scope.js";
import { toSeconds } from "../values/time.cjs";
import { outsideHandler } from "./activity.js";
import { readRecord } from "./gather-record.js";
import { Gather } from "./gather.js";
import { wasPassedUnrecorded } from "./legacy.js";
import { at, placeAt } from "./order.js";
import { OwnCalls, isRejection } from "./own-calls.js";
import { UNDO_PREFIX, endingRecord, isEndedAs, keyOf, outputOf, restore } from "./parts.js";
import { diverged } from "./path.js";
import { CATCH_UP_MILLIS } from "./patience.js";
import { Rollbacks } from "./rollbacks.js";
import { Step } from "./step.js";
import { unwinding } from "./unwinding.js";

/** @typedef {import("../index.js").PartRecord} Part */
/** @typedef {import("./call.js").Call} Call */
/** @typedef {import("./order.js").Outcome} Outcome */
/** @typedef {import("./parts.js").Wait} Wait */
/** @typedef {{ seconds?: import("../index.js").Seconds, default?: unknown, of?: string }} EventOptions */

const WAIT_SECONDS_MAX = 400 * 86_400;
const SELECTED_NAMES_MAX = 100;
/** The pause before a gather waits again for a child that has just been replayed. */
const REREAD_MILLIS = 100;
/** @type {Partial<Record<Call["kind"], string[]>>} */
const OPTIONS = {
  step: ["maxAttempts", "backoff", "timeoutSeconds", "undo", "signal"],
  gather: ["allowFailures", "seconds", "cancel", "signal"],
  signal: ["seconds", "default", "of"],
  receive: ["seconds", "default", "of", "signal"],
  select: ["channels", "signals", "seconds"],
};

/** @type {(message: string) => Permanent} */
const invalid = (message) => new Permanent("invalid", message);

/** @type {() => Promise<never>} */
const never = () => new Promise(() => {});

/**
 * Returns whether a signal comes from `AbortSignal.timeout`, also through `AbortSignal.any`. Node.js flags such a signal with a symbol.
 * @param {AbortSignal} signal
 */
const hasTimer = (signal) => Object.getOwnPropertySymbols(signal).some((key) => key.description === "kTimeout" && Reflect.get(signal, key));

/**
 * @param {string} name
 * @param {Wait["for"]} what
 * @param {import("../index.js").Seconds} length
 * @returns {Wait}
 */
function newWait(name, what, length) {
  const seconds = toSeconds(`the wait ${name}`, length, invalid);
  if (typeof seconds !== "number" || !(seconds <= WAIT_SECONDS_MAX)) {
    throw invalid(`the wait ${name} needs a number of seconds up to 400 days (${WAIT_SECONDS_MAX}), not ${String(seconds)}`);
  }
  return { name, for: what, seconds: Math.ceil(Math.max(seconds, 0)) };
}

export class Steps {
  #run;
  #attempt;
  #parts;
  #delivery;
  #ownCalls = new OwnCalls();
  #rollbacks;
  #rollbackCount = 0;

  /**
   * @param {import("./run.js").Run} run
   * @param {import("./run.js").Delivery} delivery
   */
  constructor(run, delivery) {
    this.#run = run;
    this.#delivery = delivery;
    this.#attempt = delivery.attempt;
    this.#parts = delivery.parts;
    this.#rollbacks = new Rollbacks(run, delivery);
    run.undoAfterCancel = () => this.#rollbacks.cancel();

    /** @type {Record<keyof import("../index.js").Steps, (name: string, ...rest: any[]) => any>} */
    this.calls = {
      run: (name, code, options) => run.ask(name, "step", (call) => this.#step(call, code, options ?? undefined)),
      gather: (name, jobs, options) => run.ask(name, "gather", (call) => this.#gather(call, jobs, options ?? {})),
      sleep: (name, seconds) => run.ask(name, "sleep", (call) => this.#sleep(call, seconds)),
      signal: (name, options) => run.ask(name, "signal", (call) => this.#signal(call, options ?? {})),
      receive: (name, options) => run.ask(name, "receive", (call) => this.#receive(call, options ?? {})),
      select: (name, options) => run.ask(name, "select", (call) => this.#select(call, options ?? {})),
      rollback: () => run.ask(`rollback:${this.#rollbackCount++}`, "rollback", (call) => this.#rollback(call)),
      key: (name) => (checkName(name), keyOf(this.#attempt.claim, name)),
    };
  }

  /** @param {string} what */
  refuseInsideStep(what) {
    const { run, step } = currentScope() ?? {};
    if (run !== this.#run || !step || step.hasEnded) return;

    const error = new Permanent("nested_step", `${what} is inside the step ${step.name}, which later runs skip (try: move it out of the step)`);
    this.#run.halt({ error, step: step.name });
    throw error;
  }

  /**
   * Makes a client call of the handler as a step. After the handler has succeeded, the call is an ordinary one.
   * @type {NonNullable<import("../values/scope.js").Scope["record"]>}
   */
  recordOwnCall = (own, make) => {
    if (this.#run.hasSucceeded) return outsideScope(make);

    return this.#ownCalls.record(own, (name) => this.#run.ask(name, "client", async (call) => {
      this.#admit(call);
      return this.#stepOutcome(call, make, { isPermanent: isRejection });
    }));
  };

  /**
   * Throws for a call that breaks a rule.
   * @param {Call} call
   * @param {any} [options]
   */
  #admit(call, options) {
    const { name, kind } = call;
    const { claim } = this.#attempt;

    this.refuseInsideStep(`the call ${String(name)}`);
    if (!claim.digest) throw invalid("a plain message cannot have steps (try: submit it as a job)");
    if (claim.queue.endsWith(".fifo")) throw invalid("a job in a FIFO queue cannot have steps: it would block its group (try: a standard queue)");

    this.#reserve(name);
    call.ownsName = true;
    if (options === undefined) return;

    checkOptions(`the ${kind} ${name}`, options, OPTIONS[kind] ?? [], invalid);
    if (options.signal) this.#abortOn(call, options.signal);
  }

  /** @param {string} name */
  #reserve(name) {
    const { asked } = this.#run.path;
    checkName(name, invalid);
    if (asked.has(name)) throw new Permanent("duplicate_step", `the name ${name} is used twice in one run (try: in a loop, add the item's id to the name)`);
    asked.add(name);
  }

  /**
   * Lets the handler give up a call through a signal.
   * @param {Call} call
   * @param {AbortSignal} signal
   */
  #abortOn(call, signal) {
    const what = `the option signal of the ${call.kind} ${call.name}`;
    if (typeof signal.addEventListener !== "function") throw invalid(`${what} must be an AbortSignal`);
    if (call.isWait && hasTimer(signal)) throw invalid(`${what} has a timer, which does not run while the job waits (try: the option seconds)`);

    const abort = () => outsideHandler(() => this.#run.abort(call, signal.reason));
    if (signal.aborted) return abort();

    // Each of many parallel calls adds a listener, so remove the listener limit.
    setMaxListeners(0, signal);
    signal.addEventListener("abort", abort);
    call.onSettled = () => signal.removeEventListener("abort", abort);
  }

  /**
   * Resolves when the recorded parts are known. A call that an earlier run has abandoned stays pending until the handler aborts it again.
   * @param {Call} call
   */
  async #load(call) {
    const run = this.#run;
    await run.load();
    const part = this.#parts.get("step", call.name);
    if (!part || !isEndedAs(part, "abandoned")) return;

    const error = diverged("an earlier run cancelled this step, and this one still awaits it", "replay the job with fresh");
    const millis = Date.parse(part.ended ?? part.started) - Date.parse(part.started) + CATCH_UP_MILLIS;
    call.awaitsAbort = true;
    await sleep(millis, undefined, { ref: false });
    throw error;
  }

  /**
   * @param {Call} call
   * @param {(key: string) => unknown} code
   * @param {import("../index.js").StepOptions<unknown>} [options]
   * @returns {Promise<Outcome>}
   */
  async #step(call, code, options) {
    const { name } = call;
    this.#admit(call, options);
    if (typeof code !== "function") throw invalid(`the step ${name} needs a function, such as (key) => charge(order, key)`);

    call.abandon = async () => (this.#run.runningSteps.has(name) ? undefined : this.#recordAbandoned(call));
    if (!options) return this.#stepOutcome(call, code, {});

    const { maxAttempts, backoff, undo, signal } = options;
    const timeoutSeconds = toSeconds("timeoutSeconds", options.timeoutSeconds);
    const fields = toFields({ maxAttempts, backoff, timeoutSeconds });
    checkFields(fields, "", "a step");
    const settings = { maxAttempts: maxAttempts ?? undefined, backoff: fields.backoff, timeoutSeconds: timeoutSeconds ?? undefined };
    if (undo === undefined) return this.#stepOutcome(call, code, { ...settings, signal: signal ?? undefined });

    if (typeof undo !== "function") throw invalid(`the undo of the step ${name} must be a function, such as (key, payment) => refund(payment, key)`);
    this.#reserve(UNDO_PREFIX + name);
    this.#run.undos.declare(name, { undo, settings });
    return this.#stepOutcome(call, code, { ...settings, hasUndo: true });
  }

  /**
   * @param {Call} call
   * @param {(key: string) => unknown} code
   * @param {import("./step.js").Settings} settings
   * @returns {Promise<Outcome>}
   */
  async #stepOutcome(call, code, settings) {
    const { name } = call;
    if (!this.#run.isLoaded || this.#parts.get("step", name)?.error) await this.#load(call);

    const part = this.#parts.get("step", name) ?? (await new Step(this.#run, this.#delivery, call, code, settings).finish());
    if (part.state !== "failed") return at(part, { value: restore(part, outputOf(part), this.#attempt.handling.toHandle) });

    const failure = /** @type {import("../values/recorded-error.js").FailureDocument} */ (part.output);
    const error = fromDocument(failure, (error) => this.#run.forbid(name, error));
    return at(part, { error: this.#mayGoUnhandled(name, error), code: failure.code });
  }

  /**
   * @param {Call} call
   * @param {boolean} [hasChildren] Whether the record also cancels the open children of a gather.
   */
  async #recordAbandoned({ name }, hasChildren) {
    return this.#parts.get("step", name) ?? this.#parts.record({ ...endingRecord(name, "abandoned"), gather: hasChildren || undefined, seen: this.#run.seen });
  }

  /** @param {Call} call */
  async #rollback(call) {
    this.#admit(call);
    await this.#run.load();
    return this.#rollbacks.rollBack(call);
  }

  /**
   * @param {Call} call
   * @param {Wait} wait
   */
  async #waitFor(call, wait) {
    await this.#load(call);
    return /** @type {Part} */ (await this.#run.wait(call, wait));
  }

  /**
   * @param {Call} call
   * @param {import("../index.js").Seconds} seconds
   */
  async #sleep(call, seconds) {
    this.#admit(call);
    return at(await this.#waitFor(call, newWait(call.name, "time", seconds)), { value: undefined });
  }

  /**
   * @param {Call} call
   * @param {EventOptions} options
   */
  async #signal(call, options) {
    const { name } = call;
    this.#admit(call, options);
    const of = options.of ?? undefined;
    const signal = of ?? name;
    checkName(signal, invalid);

    if (this.#run.readSignals.has(signal)) this.#delivery.warn(`the signal ${signal} was already read, and has only one value (try: send and steps.receive)`);
    this.#run.path.signals.add(signal);

    const part = await this.#waitFor(call, { ...newWait(name, "signal", options.seconds ?? WAIT_SECONDS_MAX), of });
    if (part.state === "timed_out" && part.type === "signal" && of !== undefined) {
      throw invalid(`the wait ${name} is for the signal ${of}, which the time-out of an earlier wait has closed (try: the option of in that wait too)`);
    }
    return this.#valueOrDefault(part, options, `the signal ${name}`);
  }

  /**
   * @param {Call} call
   * @param {EventOptions} options
   */
  async #receive(call, options) {
    const { name } = call;
    this.#admit(call, options);
    const of = options.of ?? name;
    checkName(of, invalid);

    const part = await this.#waitFor(call, { ...newWait(name, "message", options.seconds ?? WAIT_SECONDS_MAX), of });
    return this.#valueOrDefault(part, options, `the message ${name}`);
  }

  /**
   * @param {Call} call
   * @param {import("../index.js").SelectOptions} options
   */
  async #select(call, options) {
    const { name } = call;
    this.#admit(call, options);
    const { channels = [], signals = [] } = options;
    if (!Array.isArray(channels) || !Array.isArray(signals)) throw invalid(`the channels and signals of the select ${name} must be lists, such as ["cart"]`);

    const names = [...channels, ...signals];
    for (const each of names) checkName(each, invalid);
    if (names.length === 0 || names.length > SELECTED_NAMES_MAX || new Set(names).size < names.length) {
      throw invalid(`the select ${name} needs 1 to ${SELECTED_NAMES_MAX} channels and signals with different names, got [${names.join(", ")}]`);
    }
    for (const signal of signals) this.#run.path.signals.add(signal);

    const part = await this.#waitFor(call, { ...newWait(name, "select", options.seconds ?? WAIT_SECONDS_MAX), channels: [...channels], signals: [...signals] });
    if (part.type === "timer") return at(part, { value: null });

    const event = part.signal === undefined ? part : /** @type {Part} */ (this.#parts.get("signal", part.signal));
    return at(part, { value: { name: part.signal ?? part.channel, value: structuredClone(this.#received(event)) } });
  }

  /**
   * @param {Part} part
   * @param {EventOptions} options
   * @param {string} what
   */
  #valueOrDefault(part, options, what) {
    if (part.state !== "timed_out") return at(part, { value: structuredClone(this.#received(part)) });
    if ("default" in options) return at(part, { value: options.default });

    const error = new Permanent("wait_timed_out", `${what} did not arrive in time (try: the option default)`);
    return at(part, { error: this.#mayGoUnhandled(part.name, error) });
  }

  /**
   * @param {Call} call
   * @param {Iterable<import("../index.js").FollowUp>} jobs
   * @param {import("../index.js").GatherOptions} options
   * @returns {Promise<Outcome>}
   */
  async #gather(call, jobs, options) {
    const { name } = call;
    const [run, parts, attempt] = [this.#run, this.#parts, this.#attempt];
    this.#admit(call, options);
    const { allowFailures = false, seconds = WAIT_SECONDS_MAX, cancel = false } = options;
    const wait = newWait(name, "gather", seconds);
    const gather = new Gather(name, jobs, { tracing: this.#delivery.link.tracing, claim: attempt.claim });

    call.endsWithHandler = cancel;
    call.abandon = () => this.#recordAbandoned(call, gather.missing < gather.size);

    await this.#load(call);
    const [timer, record] = [parts.get("timer", name), parts.get("step", name)];
    if (timer && gather.size > 0) return this.#timedOut(gather, timer, cancel);
    if (parts.hasChildren) await this.#readChildren(gather);
    if (gather.size === 0) return { place: -Infinity, value: [] };
    if (record) return this.#recordedOutcome(gather, record, allowFailures);

    if (gather.hasEnded && !attempt.isCancelled && wasPassedUnrecorded(gather, parts.all())) {
      gather.refuseLost();
      return gather.hasFailures ? this.#conclude(gather, allowFailures) : this.#outcomeOf(gather, allowFailures, { place: placeAt(gather.endedAt, parts.all()) });
    }

    call.isResumed = gather.missing < gather.size;
    const hadEnded = gather.hasEnded;
    if (!attempt.isCancelled || gather.missing > 0) {
      await run.begin(call);
      await run.hold(() => this.#addChildren(gather));
    }

    for (let isRead = hadEnded; !(isRead && gather.hasEnded) && !attempt.isCancelled; isRead = true) {
      const timer = gather.hasEnded ? undefined : await run.wait(call, wait);
      if (timer) return this.#timedOut(gather, timer, cancel);

      await this.#readChildren(gather);
      if (!gather.hasEnded && !attempt.isCancelled) await run.hold(() => sleep(REREAD_MILLIS));
    }

    // Reading the children does not reveal a cancel of the job that has only just reached them.
    if (gather.hasFailures && !attempt.isCancelled) await run.hold(() => attempt.renew());
    if (attempt.isCancelled && !(await this.#succeedsAfterCancel(call, gather))) return never();
    return this.#conclude(gather, allowFailures);
  }

  /**
   * @param {Call} call
   * @param {Gather} gather
   */
  async #succeedsAfterCancel(call, gather) {
    if (!call.isPending || this.#run.ending) return false;

    await this.#rollbacks.settle();
    await this.#readChildren(gather);
    return gather.hasEnded && !gather.hasFailures;
  }

  /** @param {Gather} gather */
  #readChildren(gather) {
    return this.#run.hold(async () => gather.update(await this.#parts.read({ type: "child", prefix: `${gather.name}.` })));
  }

  /**
   * @param {Gather} gather
   * @param {Part} timer
   * @param {boolean} cancels
   */
  async #timedOut(gather, timer, cancels) {
    if (cancels) await this.#readChildren(gather);
    if (cancels && !gather.hasEnded) await this.#run.hold(() => this.#parts.report({ cancel_children: [gather.name] }));
    return at(timer, { error: this.#mayGoUnhandled(gather.name, gather.timedOut(cancels)) });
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
   * Records the outcome of a gather whose children have ended.
   * @param {Gather} gather
   * @param {boolean} allowFailures
   */
  async #conclude(gather, allowFailures) {
    gather.refuseLost();
    const error = gather.hasFailures && !allowFailures ? gather.failure() : undefined;
    const output = { ...gather.record(), ...(error && { code: error.code, message: error.message, permanent: true }) };

    const record = await this.#run.hold(() => this.#parts.record({ name: gather.name, output, failed: error?.code, gather: true }));
    this.#run.hasRecorded = true;
    return this.#recordedOutcome(gather, record, allowFailures);
  }

  /**
   * @param {Gather} gather
   * @param {Part} step The recorded step that has the gather's name.
   * @param {boolean} allowFailures
   */
  #recordedOutcome(gather, step, allowFailures) {
    const record = readRecord(outputOf(step));
    if (!record) throw new Permanent("job_conflict", `an earlier run recorded a step with the name of the gather ${gather.name} (try: another name)`);

    gather.adopt(record);
    return this.#outcomeOf(gather, allowFailures, at(step));
  }

  /**
   * @param {Gather} gather
   * @param {boolean} allowFailures
   * @param {Outcome} outcome Supplies the position and the record.
   * @returns {Outcome}
   */
  #outcomeOf(gather, allowFailures, outcome) {
    if (allowFailures || !gather.hasFailures) return { ...outcome, value: gather.results((part) => restore(part, this.#received(part), this.#attempt.handling.toHandle)) };
    const error = gather.failure();
    return { ...outcome, error: this.#mayGoUnhandled(gather.name, error), code: error.code };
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

  /**
   * Marks an error as allowed to go unhandled. A replay delivers a recorded failure at once, possibly before the handler awaits that
   * branch.
   * @param {string} name
   * @param {unknown} error
   */
  #mayGoUnhandled(name, error) {
    if (typeof error !== "object" || error === null) return error;
    return unwinding(error, () => this.#delivery.warn(`step ${name} has failed in a branch that nothing awaits yet`));
  }
}
