// The children of one `steps.gather`: their jobs, their states, and their combined result.

import { TASK, followUpFields, taskOf } from "../client/fields.js";
import { Permanent } from "../values/errors.js";
import { checkPayload, escapeNoncharacters } from "../values/json.js";
import { checkFields, checkName } from "../values/rules.js";
import { FAILED_STATES, digestOf, writeRecord } from "./gather-record.js";
import { CHILDREN_MAX, keyOf, outputOf } from "./parts.js";

/** @typedef {import("../index.js").PartRecord} Part */
/** @typedef {import("./gather-record.js").ChildFailure} ChildFailure */
/** @typedef {{ tracing?: boolean, claim: import("./link.js").Claim }} Parent */

/** Maximum size of one child. A request may have 1 MiB, including the lease. */
const CHILD_BYTES_MAX = 1024 * 1024 - 512;
const OPEN = ["queued", "running", "waiting"];
const NAMED_FAILURES_MAX = 3;
/**
 * Maximum number of existing children that are resent for comparison while others are still missing. Under a quota, adding all children can
 * take hundreds of deliveries.
 */
const RESENT_CHILDREN_MAX = 100;

export class ChildError extends Error {
  name = "ChildError";

  /**
   * @param {Part} part
   * @param {string} state
   * @param {string} code
   */
  constructor({ name, queue, id }, state, code) {
    super(`the child ${name} was ${state}${code === state ? "" : `: ${code}`}`);
    this.queue = queue ?? null;
    this.id = id ?? null;
    this.state = state;
    this.code = code;
  }
}

export class Gather {
  /** @type {Set<string>} */
  queues = new Set();
  /** @type {Set<string>} The queues that their tasks may create. */
  creatableQueues = new Set();
  #children;
  /** @type {Part[]} The parts of the children added so far, in order. */
  #parts = [];
  /** @type {import("./gather-record.js").GatherRecord | undefined} */
  #record;

  /**
   * Validates and copies all jobs first, so that no child is added if any job is invalid.
   * @param {string} name
   * @param {Iterable<import("../index.js").FollowUp>} jobs
   * @param {Parent} parent
   */
  constructor(name, jobs, parent) {
    this.name = name;
    if (typeof jobs?.[Symbol.iterator] !== "function") throw new Permanent("invalid", `the gather ${name} needs a list of jobs, such as [task.newJob(payload)]`);
    const list = [...jobs];
    if (list.length > CHILDREN_MAX) {
      throw new Permanent("too_many_parts", `the gather ${name} has ${list.length} children; the limit is ${CHILDREN_MAX} (try: give each child several items)`);
    }

    this.#children = list.map((job, at) => this.#child(`${name}.${at}`, job, parent));
    this.size = list.length;
  }

  /** Number of children that have yet to be added. */
  get missing() {
    return this.size - this.#parts.length;
  }

  get hasEnded() {
    return this.missing === 0 && !this.#parts.some(({ state }) => OPEN.includes(state));
  }

  get hasFailures() {
    return this.#failures().some(Boolean);
  }

  /** The time at which the first child was added, by the server's clock. */
  get startedAt() {
    return Date.parse(this.#parts[0].started);
  }

  /** The time at which the last child ended, by the server's clock. */
  get endedAt() {
    return this.#parts.reduce((last, { ended }) => Math.max(last, Date.parse(ended ?? "") || 0), 0);
  }

  childrenToSend() {
    return this.#children.slice(this.missing > 0 ? Math.max(this.#parts.length - RESENT_CHILDREN_MAX, 0) : 0);
  }

  /**
   * Updates the children's states. Throws if an earlier run has added more children than this run lists.
   * @param {Part[]} parts May include children of other gathers.
   */
  update(parts) {
    const byName = new Map([...this.#parts, ...parts].map((part) => [part.name, part]));
    this.#parts = [];
    for (let part; (part = byName.get(`${this.name}.${this.#parts.length}`)); ) this.#parts.push(part);
    if (this.missing < 0) throw this.#otherCount(this.#parts.length);
  }

  /**
   * Restores the outcome from a record. A deploy may have changed the children's payloads, but each result must stay with its child.
   * @param {import("./gather-record.js").GatherRecord} record
   */
  adopt(record) {
    const { count = this.#parts.length, digests = [] } = record;
    if (count !== this.size) throw this.#otherCount(count);
    if (this.missing > 0) outputOf(/** @type {Part} */ ({ type: "child", name: this.#children[this.#parts.length].name, state: "lost" }));

    const known = new Set(digests);
    const moved = digests.length > 0 && this.#children.find(({ job }, at) => {
      const digest = digestOf(job);
      return digest !== digests[at] && known.has(digest);
    });
    if (moved) throw new Permanent("job_conflict", `the child ${moved.name} had another place in an earlier run (try: make the list in a step)`);

    this.#record = record;
  }

  record() {
    return writeRecord(this.#failures(), this.#children.map(({ job }) => digestOf(job)));
  }

  refuseLost() {
    this.#parts.forEach(outputOf);
  }

  /** @param {boolean} cancels */
  timedOut(cancels) {
    return new Permanent("wait_timed_out", `the children of ${this.name} did not end in time; they ${cancels ? "are cancelled" : "go on"}`);
  }

  failure() {
    const failed = this.#failures().flatMap((failure, at) => (failure ? [{ ...this.#parts[at], code: failure[1] }] : []));
    const first = failed.slice(0, NAMED_FAILURES_MAX).map(({ name, code, queue, id }) => `${name} (${code}) is ${queue}/${id}`);
    // The advice comes first, because a report keeps only the start of a message.
    return new Permanent("child_failed", this.#record?.message ?? `${failed.length} of ${this.size} children failed (try: replay them, then this job): ${first.join(", ")}`);
  }

  /** @param {(part: Part) => unknown} read Returns a child's output. */
  results(read) {
    return this.#failures().map((failure, at) => (failure ? new ChildError(this.#parts[at], ...failure) : read(this.#parts[at])));
  }

  /**
   * Returns the failure of each child. A recorded failure stays, even if the child has been replayed since.
   * @returns {(ChildFailure | undefined)[]}
   */
  #failures() {
    const recorded = this.#record?.failures;
    return this.#parts.map(({ state, error }, at) => {
      /** @type {ChildFailure | undefined} */
      const current = FAILED_STATES.includes(state) ? [state, error?.code ?? state] : undefined;
      return recorded?.has(at) ? (recorded.get(at) ?? current ?? ["quarantined", "quarantined"]) : current;
    });
  }

  /** @param {number} before */
  #otherCount(before) {
    return new Permanent("job_conflict", `${this.name} had ${before} children and now has ${this.size} (try: make the list in a step)`);
  }

  /**
   * @param {string} name
   * @param {import("../index.js").FollowUp} job
   * @param {Parent} parent
   * @returns {{ name: string, job: Record<string, any> }}
   */
  #child(name, job, { tracing, claim }) {
    checkName(name, (message) => new Permanent("invalid", message));

    try {
      if (typeof job !== "object" || job === null || "then" in job) throw new TypeError("it must describe a job, as task.newJob(payload) does");
      const { payload, on_failure, ...fields } = followUpFields("a child", job, tracing);
      if (fields.unique_key) throw new TypeError("a child cannot have a uniqueKey");
      checkFields({ ...fields, kind: fields.kind ?? "" }, "", "a child");

      const hasRandomId = (job.id ?? undefined) === undefined;
      const identity = { key: hasRandomId ? keyOf(claim, `child\n${name}`) : undefined, returns: true };

      const text = JSON.stringify({ name, job: { ...fields, on_failure, payload: checkPayload(payload), ...identity }, random_id: hasRandomId || undefined });
      const bytes = Buffer.byteLength(escapeNoncharacters(text));
      if (bytes > CHILD_BYTES_MAX) throw new Permanent("too_large", `the child ${name} has ${bytes} bytes; the limit is 1 MiB (try: store the data elsewhere)`);

      if (fields.queue) this.queues.add(fields.queue);
      if (fields.queue && taskOf(job)?.createsQueue) this.creatableQueues.add(fields.queue);
      return { ...JSON.parse(text), [TASK]: taskOf(job) };
    } catch (error) {
      throw error instanceof TypeError ? new Permanent("invalid", `the child ${name} is not valid: ${error.message}`) : error;
    }
  }
}
