// The circuit breakers of one job kind. While most runs fail, single jobs probe whether the fault has cleared, and the
// other jobs go back to the queue. An outage must not use up their attempts, and a healthy worker may be able to run
// them.
//
// Each named group has a breaker of its own, so that one customer's failures hold back only that customer.

/** @typedef {import("./outcome.js").Outcome} Outcome */

const RECENT_RUNS = 20;
/** Number of one group's failures that count for the kind, whose breaker therefore needs failures of three groups. */
const GROUP_FAILURES_MAX = 4;
/** Maximum number of groups with a breaker. The group whose last failure is the oldest is dropped first. */
const GROUPS_MAX = 1000;
/** Time without a failure after which a group's breaker is dropped, so that an old outage does not hold back a new batch. */
const GROUP_MEMORY_MILLIS = 600_000;
/** The pause after a failed probe, which doubles each time. */
const PAUSE_MILLIS = { min: 50, max: 1000 };
/** Multiplier of the pause for a job that has failed before. Each failure lengthens a job's backoff, so new jobs are preferred as probes. */
const PAUSES_BEFORE_RETRY = 5;
/** Limits on a snooze, before a random factor of up to 2 spreads the jobs out. */
const SNOOZE_SECONDS_MAX = { kind: 900, group: 30 };
/** The fraction of the time spent rejecting jobs that is added to a snooze. */
const SNOOZE_GROWTH = 0.25;
/** Number of a group's rejected jobs that add a second to its snoozes, so that a large backlog is not passed again and again. */
const REJECTIONS_PER_SECOND = 100;

export class Breakers {
  #kind;
  #log;
  #ofKind;
  /** @type {Map<string, Breaker>} The groups with recent failures, the most recent last. */
  #ofGroups = new Map();
  #running = 0;
  /** @type {Map<string, number>} */
  #runningByGroup = new Map();

  /**
   * @param {string | null} kind
   * @param {(line: string) => void} log
   */
  constructor(kind, log) {
    this.#kind = kind;
    this.#log = log;
    this.#ofKind = new Breaker(`kind ${kind}`, log);
  }

  /** Whether the breaker of the whole kind is open. */
  get isOpen() {
    return this.#ofKind.isOpen;
  }

  /** Returns whether the kind's breaker lets a job with this attempt number start now. */
  admits(attempt = 1) {
    return this.#ofKind.admits(this.#running, attempt);
  }

  /**
   * Returns the snooze for a job that the kind's breaker rejects. A snoozed job returns to the front of its queue, so the snooze grows until
   * the worker reaches jobs of other kinds.
   * @param {number} refusingSince The time since which claims have returned only jobs with open breakers.
   */
  snoozeSeconds(refusingSince) {
    return spread(Math.min(grownSince(refusingSince), SNOOZE_SECONDS_MAX.kind));
  }

  /**
   * Returns the snooze for a job if the breaker of its group rejects the job.
   * @param {string | null | undefined} group
   * @param {number} attempt
   */
  groupSnoozeSeconds(group, attempt) {
    const breaker = group ? this.#breakerOf(group) : undefined;
    if (!group || breaker?.openedAt === undefined || breaker.admits(this.#runningByGroup.get(group) ?? 0, attempt)) return undefined;

    return spread(Math.min(grownSince(breaker.openedAt) + breaker.rejections++ / REJECTIONS_PER_SECOND, SNOOZE_SECONDS_MAX.group));
  }

  /**
   * @param {string | null | undefined} group
   * @param {1 | -1} change 1 at the start of a run, and -1 at its end.
   */
  countRunning(group, change) {
    this.#running += change;
    if (!group) return;

    const running = (this.#runningByGroup.get(group) ?? 0) + change;
    if (running > 0) this.#runningByGroup.set(group, running);
    else this.#runningByGroup.delete(group);
  }

  /**
   * Records the outcome of a run. Snoozed, unsupported and cancelled runs are ignored.
   * @param {string | null | undefined} group
   * @param {Outcome | undefined} outcome
   */
  record(group, outcome) {
    if (!outcome || outcome.step === "snooze" || outcome.fields.class === "unsupported" || outcome.fields.code === "cancelled") return;

    const ofGroup = group ? this.#recordForGroup(group, outcome) : undefined;
    if (group && ofGroup?.isOpen && !this.isOpen) this.#ofKind.forget(group);
    else this.#ofKind.record(outcome, group ?? undefined);
  }

  /**
   * Returns the group's breaker, unless the group has no recent failures.
   * @param {string} group
   * @param {Outcome} outcome
   */
  #recordForGroup(group, outcome) {
    let breaker = this.#breakerOf(group);
    if (isFailure(outcome)) {
      breaker ??= new Breaker(`kind ${this.#kind} in group ${group}`, this.#log);
      this.#ofGroups.delete(group);
      this.#ofGroups.set(group, breaker);
    }

    breaker?.record(outcome);
    if (!breaker?.hasFailures) this.#ofGroups.delete(group);
    if (this.#ofGroups.size > GROUPS_MAX) this.#ofGroups.delete(this.#ofGroups.keys().next().value ?? group);
    return breaker;
  }

  /** @param {string} group */
  #breakerOf(group) {
    const breaker = this.#ofGroups.get(group);
    if (breaker && performance.now() - breaker.failedAt > GROUP_MEMORY_MILLIS) this.#ofGroups.delete(group);
    return this.#ofGroups.get(group);
  }
}

/** The breaker of a kind, or of one group within a kind. */
class Breaker {
  /** @type {number | undefined} */
  openedAt;
  failedAt = 0;
  /** Number of jobs that were snoozed for a group's breaker. */
  rejections = 0;
  /** @type {{ hasFailed: boolean, group?: string }[]} */
  #recent = [];
  #pauseMillis = 0;
  #subject;
  #log;

  /**
   * @param {string} subject
   * @param {(line: string) => void} log
   */
  constructor(subject, log) {
    this.#subject = subject;
    this.#log = log;
  }

  get isOpen() {
    return this.openedAt !== undefined;
  }

  get hasFailures() {
    return this.#recent.some((run) => run.hasFailed);
  }

  /**
   * @param {number} running
   * @param {number} attempt
   */
  admits(running, attempt) {
    if (!this.isOpen) return true;
    return running === 0 && performance.now() >= this.failedAt + this.#pauseMillis * (attempt > 1 ? PAUSES_BEFORE_RETRY : 1);
  }

  /**
   * Records a run. A run that reached a wait counts as healthy, because workflows may succeed only days later, and until then only their
   * few failures would be counted.
   * @param {Outcome} outcome
   * @param {string} [group] The group whose failures count only up to a limit.
   */
  record(outcome, group) {
    const hasFailed = isFailure(outcome);
    if (hasFailed) this.failedAt = performance.now();

    if (!this.isOpen) {
      this.#recent.push({ hasFailed, group });
      if (this.#recent.length > RECENT_RUNS) this.#recent.shift();
      if (hasFailed && this.#countedFailures() > RECENT_RUNS / 2) {
        this.openedAt = performance.now();
        this.#log(`circuit breaker opened for ${this.#subject}: most recent runs failed, so its jobs run one at a time until one succeeds`);
      }
    } else if (hasFailed) {
      this.#pauseMillis = Math.min(Math.max(2 * this.#pauseMillis, PAUSE_MILLIS.min), PAUSE_MILLIS.max);
    } else if (outcome.step === "succeed" || outcome.step === "wait") {
      [this.openedAt, this.#recent, this.#pauseMillis] = [undefined, [], 0];
      this.#log(`circuit breaker closed for ${this.#subject}`);
    }
  }

  /**
   * Drops the recent runs of a group.
   * @param {string} group
   */
  forget(group) {
    this.#recent = this.#recent.filter((run) => run.group !== group);
  }

  #countedFailures() {
    const byGroup = Map.groupBy(this.#recent.filter((run) => run.hasFailed), (run) => run.group);
    return byGroup.entries().reduce((sum, [group, { length }]) => sum + (group === undefined ? length : Math.min(length, GROUP_FAILURES_MAX)), 0);
  }
}

/** @param {Outcome} outcome */
const isFailure = (outcome) => outcome.fields.class === "transient";

/** @param {number} time */
const grownSince = (time) => 1 + ((performance.now() - time) * SNOOZE_GROWTH) / 1000;

/** @param {number} seconds */
const spread = (seconds) => Math.round(seconds * (1 + Math.random()));
