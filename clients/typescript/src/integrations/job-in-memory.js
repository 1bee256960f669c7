// For tests: a job that is kept in memory, and plays the server's part in its attempts.

import { createHash } from "node:crypto";
import { inspect, isDeepStrictEqual } from "node:util";
import { taskOf } from "../client/fields.js";
import { HoldfastError } from "../client/http.js";
import { OTHER_PARTS_MAX, UNDO_PREFIX } from "../replay/parts.js";
import { Permanent, Snooze, Unsupported } from "../values/errors.js";
import { checkSentValue } from "../values/json.js";
import { Attempt } from "../worker/job.js";

/** @typedef {import("../index.js").PartRecord} Part */
/** @typedef {import("../replay/link.js").Link} Link */
/** @typedef {import("../replay/parts.js").Wait} Wait */
/** @typedef {import("../index.js").WorkflowStandIns} StandIns */
/** @typedef {{ name: string, job: Record<string, any> }} Child */
/** @typedef {import("../index.js").Handler<any> & { handling?: import("../replay/link.js").Handling }} Handler The handler of a task or a workflow carries its settings. */

const ATTEMPTS_MAX = 10;
/** Limit on the runs of one job. Each step and its undo cost their attempts and one crash, and each wait costs one run. */
const RUNS_MAX = 2 * (ATTEMPTS_MAX + 2) * OTHER_PARTS_MAX + 2;
/** Makes `inspect` show all of a payload, which in a test need not be JSON. */
const WHOLE = { depth: null, maxArrayLength: null, maxStringLength: null, sorted: true };

/** @type {(value: unknown) => unknown} */
const toJson = (value) => JSON.parse(JSON.stringify(checkSentValue(value ?? null)));

/**
 * Returns the times of a job that is submitted now.
 * @param {Record<string, any>} job
 */
function timesOf({ run_at, delay_seconds = 0, expires_seconds }) {
  const now = Date.now();
  const due = run_at ? new Date(run_at).getTime() : now + delay_seconds * 1000;
  const toText = (/** @type {number} */ millis) => new Date(millis).toISOString();
  return { created: toText(now), run_at: run_at ? toText(due) : null, expires_at: expires_seconds ? toText(Math.max(due, now) + expires_seconds * 1000) : null };
}

/** @implements {Link} */
export class JobInMemory {
  /** @type {import("../replay/link.js").Claim & { failures: number }} */
  #claim;
  #standIns;
  /** @type {Map<string, Part>} By type and name. */
  #parts = new Map();
  #sequence = 0;
  /** @type {Map<string, Child>} By name. */
  #children = new Map();
  /** @type {Set<string>} The steps for which a crash before the record has been simulated. */
  #crashed = new Set();
  #simulatesCrashes = false;
  /** @type {Map<string, Wait & { until: number }>} By name. */
  #waits = new Map();
  /** @type {Map<string, import("../replay/link.js").StepState & { retryAt?: number }>} The unfinished steps, by name. */
  #steps = new Map();
  /** @type {Set<string>} The steps whose undos are due. */
  #marks = new Set();
  /** @type {Set<string>} The signals that have won a select. */
  #selected = new Set();
  /** @type {Map<string, unknown[]>} The unread messages, by channel. */
  #inbox;
  /** The simulated time, which waits advance. */
  #seconds = 0;
  /** A counter that gives each part a distinct timestamp. */
  #events = 0;
  /** @type {string | undefined} The code of the recorded failure that has ended the job. */
  #code;

  /**
   * @param {Record<string, any>} job The job's fields, as in the HTTP API.
   * @param {StandIns} standIns
   */
  constructor(job, standIns) {
    const { id, queue, kind, payload, payload_version = 1, group, metadata, max_attempts, timeout_seconds, backoff, key, parent, returns } = job;
    const digest = createHash("sha256").update(inspect([kind, payload_version, payload], WHOLE)).digest("hex").slice(0, 16);
    const fields = { id, queue, kind, payload, payload_version, group, metadata, timeout_seconds, backoff, digest, key, parent, returns };
    this.#claim = { ...fields, ...timesOf(job), attempt: 0, failures: 0, lease: "", row: 0, max_attempts: max_attempts ?? ATTEMPTS_MAX };
    this.#standIns = standIns;
    this.#inbox = new Map(Object.entries(standIns.messages ?? {}).map(([channel, values]) => [channel, [...values]]));
  }

  /** Starts the next attempt of a workflow, and returns the `job` that its handler gets. */
  startAttempt() {
    this.#claim.attempt++;
    return new Attempt(this.#nextClaim(), this, { isWorkflow: true }).job;
  }

  /**
   * Runs the handler until it has succeeded twice, and returns the attempt and the output of the second success. Returns undefined if the
   * job is cancelled.
   * @param {Handler} handler
   * @param {import("../replay/link.js").Handling} handling Used if the handler does not belong to a task.
   */
  async run(handler, handling) {
    this.#simulatesCrashes = true;

    for (let [runs, successes] = [0, 0]; runs < RUNS_MAX; runs++) {
      this.#claim.attempt++;
      const attempt = new Attempt(this.#nextClaim(), this, handler.handling ?? handling);

      try {
        const ending = await this.#deliver(attempt, handler);
        if (ending && ++successes === 2) return { attempt, ...ending };
        if (ending) continue;
      } catch (error) {
        const isCancelled = attempt.isCancelled && error instanceof Permanent && error.code === "cancelled";
        if (isCancelled && ++successes === 2) return undefined;
        if (isCancelled) continue;

        const cause = attempt.causeOf(error);
        const isRetried = cause && cause.code === undefined && ![Permanent, Snooze, Unsupported].some((known) => error instanceof known);
        this.#code = cause?.code;
        if (attempt.misuse) throw attempt.misuse;
        if (attempt.isOver || (isRetried && ++this.#claim.failures < Number(this.#claim.max_attempts))) continue;
        throw error;
      }

      if (!this.#isCancelledNow) await this.#endWait();
      else if (this.#marks.size > 0) this.#cancel();
      else return undefined;
    }
    throw new Error(`the workflow has not ended after ${RUNS_MAX} runs (try: give its steps the same names in every run)`);
  }

  /** @type {Link["tell"]} */
  async tell(_, step, /** @type {any} */ { key, checkpoint, checkpoint_step }) {
    if (step === "result") this.#claim.result = { key, state: "reserved" };

    if (checkpoint_step) this.#stateOf(checkpoint_step).checkpoint = checkpoint;
    else this.#claim.checkpoint = checkpoint ?? this.#claim.checkpoint;
    return {};
  }

  /** @type {Link["call"]} */
  async call(_, call, /** @type {any} */ fields) {
    if (call === "parts") return structuredClone(this.#report(fields));
    if (call !== "read") return this.#setWaits(fields.any, call === "stay");

    const { type, prefix = "", since } = fields.query;
    /** @type {(part: Part) => boolean} */
    const isListed = (part) => part.type === (type ?? part.type) && part.name.startsWith(prefix) && (since === undefined || Number(part.sequence) > Number(since));
    return structuredClone({ parts: [...this.#parts.values()].filter(isListed) });
  }

  note() {}

  /** @param {string} line */
  log(line) {
    console.warn(line);
  }

  async createQueues() {}

  /**
   * Returns the handler's output, or undefined if the job waits.
   * @param {Attempt} attempt
   * @param {Handler} handler
   */
  async #deliver(attempt, handler) {
    for (;;) {
      try {
        const output = await attempt.run(handler);
        attempt.throwIfStopped();
        return { output };
      } catch (error) {
        if (!attempt.isLeaving) throw error;
        if (await attempt.leave()) return undefined;
      }
    }
  }

  #nextClaim() {
    const steps = structuredClone([...this.#steps.values()]);
    const counts = { parts: this.#parts.size, children: { succeeded: this.#children.size } };
    return { ...structuredClone(this.#claim), ...counts, steps, undos: [...this.#marks], wait_names: [...this.#waits.keys()] };
  }

  /** @param {string} name */
  #stateOf(name) {
    const state = this.#steps.get(name) ?? { name, attempts: 0 };
    this.#steps.set(name, state);
    return state;
  }

  /** @param {string} name */
  #isRetryDue(name) {
    return (this.#steps.get(name)?.retryAt ?? 0) <= this.#seconds;
  }

  /**
   * @param {Wait[]} waits
   * @param {boolean} stays
   */
  #setWaits(waits, stays) {
    if (waits.some((wait) => wait.for === "cancelled_children")) this.#cancelChildren("");

    const over = waits.filter((wait) => wait.for === "cancelled_children" || (wait.for === "retry" && this.#isRetryDue(wait.name))).map(({ name }) => name);
    const before = this.#waits;

    this.#waits = new Map();
    for (const wait of waits.filter(({ name }) => !over.includes(name))) {
      const until = wait.for === "retry" ? Number(this.#stateOf(wait.name).retryAt) : (before.get(wait.name)?.until ?? this.#seconds + (wait.seconds ?? Infinity));
      this.#waits.set(wait.name, { ...wait, until });
    }
    return { state: stays || over.length > 0 ? "running" : "waiting", over };
  }

  get #isCancelledNow() {
    const { cancelAt } = this.#standIns;
    return cancelAt !== undefined && this.#waits.has(cancelAt) && !this.#claim.cancelling;
  }

  #cancel() {
    Object.assign(this.#claim, { attempt: 0, failures: 0, woken_by: undefined, cancelling: true });
    this.#waits.clear();
    this.#cancelChildren("");
  }

  /** @param {string} prefix */
  #cancelChildren(prefix) {
    for (const { type, name, state, queue, id, started } of this.#parts.values()) {
      if (type === "child" && state === "queued" && name.startsWith(prefix)) this.#store(type, name, "cancelled", { queue, id, started });
    }
  }

  /**
   * Returns the event that ends a wait. All messages arrive before the signals.
   * @param {Wait} wait
   * @returns {{ channel: string } | { signal: string } | undefined}
   */
  #eventFor({ name, for: what, of = name, channels = what === "message" ? [of] : [], signals = what === "signal" ? [of] : [] }) {
    const channel = [...this.#inbox.keys()].find((each) => channels.includes(each) && this.#inbox.get(each)?.length);
    if (channel !== undefined) return { channel };

    const signal = Object.keys(this.#standIns.signals ?? {}).find((each) => signals.includes(each) && !(what === "select" && this.#selected.has(each)));
    return signal === undefined ? undefined : { signal };
  }

  /** Ends one wait: a wait whose signal or message arrives, else a gather, else the wait with the earliest timeout. */
  async #endWait() {
    const waits = [...this.#waits.values()];
    const answered = waits.find((wait) => this.#eventFor(wait));
    const event = answered && this.#eventFor(answered);
    const { name, for: what, of, until } = answered ?? waits.find((wait) => wait.for === "gather") ?? waits.reduce((first, wait) => (wait.until < first.until ? wait : first));

    this.#waits.delete(name);
    Object.assign(this.#claim, { attempt: 0, failures: 0, woken_by: name });

    if (event && "channel" in event) {
      this.#store("message", name, "succeeded", { ...event, output: toJson(this.#inbox.get(event.channel)?.shift()) });
    } else if (event) {
      if (!this.#parts.has(`signal ${event.signal}`)) this.#store("signal", event.signal, "succeeded", { output: toJson(this.#standIns.signals?.[event.signal]) });
      if (what !== "select") return;

      this.#selected.add(event.signal);
      this.#store("message", name, "succeeded", event);
    } else if (what === "gather") {
      for (const child of this.#children.values()) if (this.#parts.get(`child ${child.name}`)?.state === "queued") await this.#runChild(child);
    } else {
      this.#seconds = until;
      if (what !== "retry") this.#store(what === "signal" && of === undefined ? "signal" : "timer", name, "timed_out");
    }
  }

  /** @param {Child} child */
  async #runChild(child) {
    const { name, job } = child;
    const { children = {} } = this.#standIns;
    const handler = Object.hasOwn(children, job.kind) ? children[job.kind] : taskOf(child)?.rehearse;
    if (!handler) throw new TypeError(`the child ${name} comes from no task (try: give runTwice a handler, as in { children: { ${job.kind}: (job) => 42 } })`);

    const place = { queue: job.queue ?? this.#claim.queue, id: job.id };
    const parent = { queue: this.#claim.queue, id: this.#claim.id };
    const inMemory = new JobInMemory({ group: this.#claim.group, ...job, ...place, parent }, { ...this.#standIns, cancelAt: undefined });

    try {
      const ended = await inMemory.run(handler, { output: true });
      this.#store("child", name, "succeeded", { ...place, output: ended?.attempt.toOutput(ended.output) });
    } catch (error) {
      const code = error instanceof Permanent ? error.code : inMemory.#code;
      if (code === undefined) throw error;
      this.#store("child", name, "quarantined", { ...place, error: { class: "permanent", code, message: null } });
    }
  }

  /** @param {{ parts?: any[], retries?: { name: string, attempt: number, seconds: number }[], cancel_children?: string[], mark?: string[] }} fields */
  #report({ parts = [], retries = [], cancel_children = [], mark = [] }) {
    for (const name of mark) this.#marks.add(name);
    const stored = this.#add(parts);
    for (const { name, attempt, seconds } of retries) Object.assign(this.#stateOf(name), { attempts: attempt, retryAt: this.#seconds + seconds });
    for (const gather of cancel_children) this.#cancelChildren(`${gather}.`);
    return { parts: stored, marked: mark };
  }

  /** @param {(import("../replay/parts.js").NewStep | Child)[]} parts */
  #add(parts) {
    const unseen = parts.filter((part) => "output" in part && part.duration_ms !== undefined && !this.#crashed.has(part.name));
    for (const { name } of unseen) this.#crashed.add(name);
    if (this.#simulatesCrashes && unseen.length > 0) throw new HoldfastError(409, "lease_lost", "the worker has died");

    return parts.map((part) => {
      if ("job" in part) return this.#addChild(part);
      Object.assign(this.#claim, { attempt: 1, failures: 0 });
      this.#steps.delete(part.name);
      if (part.permanent) this.#marks.delete(part.name);
      if (part.name.startsWith(UNDO_PREFIX)) this.#marks.delete(part.name.slice(UNDO_PREFIX.length));

      const error = part.failed === undefined ? undefined : { class: /** @type {const} */ ("permanent"), code: part.failed, message: null };
      return this.#store("step", part.name, error ? "failed" : "succeeded", { output: JSON.parse(JSON.stringify(part.output)), error });
    });
  }

  /** @param {Child} child */
  #addChild(child) {
    const { name, job } = child;
    const first = this.#children.get(name) ?? child;
    const [before, now] = [first.job, job].map(({ kind, payload, payload_version }) => [kind, payload, payload_version ?? 1]);
    if (!isDeepStrictEqual(before, now)) {
      throw new HoldfastError(409, "job_conflict", `the child ${name} had another kind or payload in an earlier run (try: compute the payloads in a step)`);
    }

    this.#children.set(name, first);
    return this.#parts.get(`child ${name}`) ?? this.#store("child", name, "queued", { queue: job.queue ?? this.#claim.queue, id: job.id });
  }

  /**
   * @param {Part["type"]} type
   * @param {string} name
   * @param {Part["state"]} state
   * @param {Partial<Part>} [fields]
   */
  #store(type, name, state, fields) {
    const now = new Date(++this.#events).toISOString();
    const part = { type, name, state, started: now, ended: state === "queued" ? null : now, sequence: type === "child" ? undefined : ++this.#sequence, ...fields };
    this.#parts.set(`${type} ${name}`, part);
    return part;
  }
}
