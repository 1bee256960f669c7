// One run of a worker, which takes each job from claim to report. Handlers run on the main thread; leases.js makes the
// requests.

import { clearTimeout, setImmediate, setTimeout } from "node:timers";
import { HoldfastError, backoff } from "../client/http.js";
import { settingsOf } from "../client/settings.js";
import { ROWS, sharedClock } from "../leases/board.js";
import { isListening, listenForSignals } from "../leases/process.js";
import { LeaseThread } from "../leases/thread.js";
import { outsideScope } from "../values/scope.js";
import { followPromises, unfollowPromises } from "./attribution.js";
import { Execution } from "./execution.js";
import { hookRoute, hookedKinds } from "./failure-hook.js";
import { Attempt } from "./job.js";
import { SUSPENDED, failure, replacement, unrun } from "./outcome.js";
import { Slots } from "./slots.js";

/** @typedef {import("./outcome.js").Outcome} Outcome */
/**
 * @typedef {Required<Omit<import("../index.js").WorkerOptions, "health" | "leaseSeconds" | "stopSeconds" | "onFailure">>
 *   & Pick<import("../index.js").WorkerOptions, "onFailure">
 *   & { leaseSeconds: number, stopSeconds: number, health?: import("../leases/health.js").Address, routes: import("./execution.js").Route[] }} Options
 */

/** The oldest server that the worker supports. */
const OLDEST_SERVER = { version: "0.4.0", level: 26 };
const CRASHES_ALONE = 2;
/** Time for a handler to react to its abort signal before it counts as abandoned. */
const ABANDON_MILLIS = 1000;
/** Time to wait for the last reports after `stopSeconds` has expired. */
const LAST_REPORTS_MILLIS = 3000;
/** Maximum duration of a round of job starts, after which the worker yields to reports, timers and signals. */
const ROUND_MILLIS = 10;
/** Pauses between claims while a breaker is open: after an empty claim, after a claim whose jobs were all snoozed, and until a probe is due. */
const BREAKER_PAUSE_MILLIS = { idle: 250, refused: 10, resting: 50 };
/** The pause of a draining worker after an empty claim, while its running jobs may still add others. */
const DRAIN_PAUSE_MILLIS = 20;

export class Engine {
  #client;
  #queues;
  #options;
  #slots;
  /** @type {Map<string, Execution>} The jobs by lease, from the claim until the response to the report. */
  #executions = new Map();
  /** @type {Set<Execution>} The claimed jobs that have not started. */
  #unstarted = new Set();
  #thread;
  #isTurnDue = false;
  #isClaiming = false;
  #failedClaims = 0;
  /** Maximum size of a claim. Drops to 1 when a job has waited too long to start, and doubles with each claim. */
  #claimMax = Infinity;
  /** The pause before the next claim while a breaker is open. A job that starts cancels it. */
  #breakerPauseMillis = 0;
  #mayCreateQueues;
  #drains;
  /** Whether the last claim was sent while the worker had no jobs. If so, no job of this worker can have added work since. */
  #hasClaimedIdle = false;
  /** @type {NodeJS.Timeout | undefined} Set while claims are paused. */
  #pause;
  #abandoned = 0;
  /** @type {number | undefined} */
  #stopAt;
  /** @type {Error | undefined} */
  #error;
  /** @type {(() => void) | undefined} */
  #wake;

  /**
   * @param {import("../client/client.js").Client} client
   * @param {import("../leases/queues.js").Queues} queues
   * @param {Options} options
   * @param {boolean} drains Whether to stop when no job is ready.
   */
  constructor(client, queues, options, drains) {
    this.#drains = drains;
    this.#client = client;
    this.#queues = queues;
    this.#options = options;
    this.#mayCreateQueues = options.createQueues;
    this.#slots = new Slots(options.concurrency, options.log);
    this.#thread = this.#newThread();
  }

  stop = () => {
    this.#stopAt ??= performance.now() + this.#options.stopSeconds * 1000;
    this.#thread.noteStop();
    this.#turnSoon();
  };

  async run() {
    const stopListening = listenForSignals(this.stop);
    await this.#thread.start().catch((error) => this.#fail(error));
    this.#turnSoon();

    await this.#wait(() => this.#stopAt !== undefined && !this.#isClaiming);
    stopListening();
    clearTimeout(this.#pause);

    const isIdle = () => this.#executions.size === 0;
    await this.#wait(isIdle, this.#stopAt);
    for (const execution of this.#executions.values()) this.#stopJob(execution, "shutdown");
    await this.#wait(isIdle, performance.now() + LAST_REPORTS_MILLIS);

    await this.#thread.close();
    unfollowPromises(this.#thread.board);
    if (this.#error) throw this.#error;
  }

  /** @returns {LeaseThread} */
  #newThread() {
    const { name, leaseSeconds, stopSeconds, health, middleware, log } = this.#options;
    const thread = new LeaseThread({ settings: settingsOf(this.#client), queues: this.#queues, name, leaseSeconds, stopSeconds, health, drains: this.#drains }, {
      log,
      createQueues: (queues, ofTasks) => this.#createQueues(this.#options.createQueues ? queues : ofTasks),
      pending: () => this.#turnSoon(),
      claimed: (claimed) => this.#accept(claimed, host),
      stop: (lease, reason) => {
        const execution = this.#executions.get(lease);
        if (execution) this.#stopJob(execution, reason);
      },
      signalled: (signal) => {
        if (this.#stopAt !== undefined || isListening(this.stop, signal)) return this.stop();
        thread.board.isStopping = false;
        this.#turnSoon();
      },
      crashed: (error) => {
        // Without heartbeats, no handler may continue.
        [this.#isClaiming, this.#stopAt] = [false, performance.now()];
        this.#fail(error);
      },
    });

    /** @type {import("./execution.js").Host} */
    const host = {
      link: thread,
      middleware,
      log,
      abandon: (execution, ended) => this.#abandon(execution, ended),
      stepFailed: (execution) => this.#slots.stepFailed(execution),
    };
    return thread;
  }

  /** @param {Error} error */
  #fail(error) {
    this.#error ??= error;
    this.stop();
  }

  /**
   * @param {() => boolean} condition
   * @param {number} deadline
   */
  async #wait(condition, deadline = Infinity) {
    while (!condition() && performance.now() < deadline) {
      const timer = setTimeout(() => this.#wake?.(), Math.min(deadline - performance.now(), 60_000));
      await new Promise((resolve) => (this.#wake = () => resolve(undefined)));
      clearTimeout(timer);
    }
  }

  /** Schedules a turn. Events of one event loop iteration are handled together, so that their reports and the next claim share a request. */
  #turnSoon() {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    setImmediate(() => {
      this.#isTurnDue = false;
      if (this.#stopAt === undefined) return this.#turn();
      // Return unstarted jobs only after the last claim has completed, because that claim would take them again.
      if (!this.#isClaiming) for (const execution of this.#unstarted) this.#stopJob(execution, "shutdown");
      this.#thread.flush();
      this.#wake?.();
    });
  }

  #turn() {
    const { board } = this.#thread;
    const { startable, hasOpenBreaker } = this.#slots;
    board.hasOpenBreaker = hasOpenBreaker;

    // Claim only after the startable jobs have started. They may finish at once, and the claim can then include their
    // slots.
    const max = startable > 0 || this.#isClaiming || this.#pause || board.isStopping ? 0 : this.#claimSize(hasOpenBreaker);
    this.#isClaiming ||= max > 0;
    if (max > 0) this.#hasClaimedIdle = this.#executions.size === 0;
    this.#thread.flush(max > 0 ? { max, on_failure: hookedKinds(this.#options) } : undefined);
    if (startable === 0 || board.isStopping) return;

    // Each job starts in a callback of its own. Promises settle between callbacks, so a job that has finished writes its report before
    // the next handler can block the event loop.
    /** @type {number | undefined} */
    let roundEnd;
    const start = () => {
      const now = performance.now();
      if (now < (roundEnd ??= now + ROUND_MILLIS) && !board.isStopping) this.#startNext();
    };
    for (let left = startable; left > 0; left--) setImmediate(start);
    this.#turnSoon();
  }

  /**
   * Returns how many jobs to claim now. With an open breaker, may start a pause instead.
   * @param {boolean} hasOpenBreaker
   */
  #claimSize(hasOpenBreaker) {
    const wanted = Math.min(this.#slots.wanted(this.#options.routes), this.#claimMax, ROWS - this.#executions.size);
    if (!hasOpenBreaker) return wanted;
    if (wanted > 0 && this.#breakerPauseMillis === 0) return wanted;
    // With every slot in use, the end of a job triggers the next turn. Otherwise only this timer notices that a probe
    // is due.
    if (wanted > 0 || this.#executions.size < this.#options.concurrency) this.#pauseClaims(this.#breakerPauseMillis || BREAKER_PAUSE_MILLIS.resting);
    this.#breakerPauseMillis = 0;
    return 0;
  }

  #startNext() {
    const execution = this.#slots.next;
    if (!execution) return;
    if (execution.hasWaitedTooLong) return this.#stopJob(execution, "given_back");

    this.#unstarted.delete(execution);
    const admission = this.#slots.admit(execution);
    if (admission !== "started") return void this.#finish(execution, unrun(admission, execution.attempt.claim.feature_level));

    this.#thread.board.noteStart(execution.attempt.claim.row);
    this.#breakerPauseMillis = 0;
    // A workflow's request may have scheduled this turn, and must not record the client calls of another job.
    outsideScope(() => this.#work(execution)).catch((error) => this.#fail(error));
  }

  /**
   * @param {import("../leases/messages.js").Claimed} claimed
   * @param {import("./execution.js").Host} host
   */
  #accept({ jobs, asked, arrived, error }, host) {
    this.#isClaiming = false;
    this.#turnSoon();
    if (error) return this.#claimFailed(new HoldfastError(...error));

    this.#failedClaims = 0;
    // A queue that disappears later was deleted on purpose.
    this.#mayCreateQueues = false;
    this.#claimMax *= 2;

    if (jobs.length === 0) this.#slots.noteEmptyClaim();
    if (jobs.length === 0 && this.#drains) return this.#hasClaimedIdle ? this.stop() : this.#pauseClaims(DRAIN_PAUSE_MILLIS);
    this.#breakerPauseMillis = jobs.length > 0 ? BREAKER_PAUSE_MILLIS.refused : BREAKER_PAUSE_MILLIS.idle;
    if (this.#options.routes.some((route) => route.timeoutSeconds) || jobs.some((job) => job.timeout_seconds)) followPromises(this.#thread.board);

    const offset = performance.now() - sharedClock();
    // A lease cannot have begun before its claim was sent.
    const provenUntil = asked + offset + (this.#options.leaseSeconds * 1000) / 3;
    for (const claim of jobs) {
      const handlerRoute = this.#options.routes.find(({ kind, versions }) => kind === claim.kind && versions.includes(claim.payload_version ?? 1));
      const route = claim.on_failure ? hookRoute(claim, handlerRoute, this.#options.onFailure) : handlerRoute;
      // The crashes that a failure delivery shows are the handler's.
      const runsAlone = (claim.crashes ?? 0) >= CRASHES_ALONE && jobs.length === 1 && !claim.on_failure;
      const execution = new Execution(new Attempt(claim, host.link, route), route, host, { arrived: arrived + offset, provenUntil, runsAlone });
      this.#executions.set(claim.lease, execution);
      this.#unstarted.add(execution);
      this.#slots.add(execution);
    }

    this.#checkServer(jobs);
  }

  /**
   * Stops the worker if the server is too old. The stop returns the claimed jobs to their queue, without using an attempt.
   * @param {import("../replay/link.js").Claim[]} jobs
   */
  #checkServer(jobs) {
    const claim = jobs.find(({ feature_level = 0 }) => feature_level < OLDEST_SERVER.level);
    if (!claim) return;

    const found = claim.feature_level === undefined ? "reports none" : `is at level ${claim.feature_level}`;
    const remedy = `upgrade the server to ${OLDEST_SERVER.version} or later`;
    this.#fail(new Error(`this worker needs feature level ${OLDEST_SERVER.level}, but the server ${found} (try: ${remedy})`));
  }

  /** @param {HoldfastError} error */
  #claimFailed(error) {
    if (error.code === "not_found" && this.#mayCreateQueues) return void this.#createOwnQueues();
    if (!error.retryable) return this.#fail(error);
    this.#options.log(`cannot claim from ${this.#queues.map(({ name }) => name).join(", ")}, will retry: ${error.code}: ${error.message}`);
    this.#pauseClaims(backoff(this.#failedClaims++, error));
  }

  async #createOwnQueues() {
    [this.#isClaiming, this.#mayCreateQueues] = [true, false];
    try {
      for (const { name } of this.#queues) await this.#client.createQueue(name);
    } catch (error) {
      this.#claimFailed(/** @type {HoldfastError} */ (error));
      this.#mayCreateQueues = true;
    }
    this.#isClaiming = false;
    this.#turnSoon();
  }

  /** @param {number} millis */
  #pauseClaims(millis) {
    this.#pause = setTimeout(() => {
      this.#pause = undefined;
      this.#turnSoon();
    }, millis);
  }

  /** @param {Execution} execution */
  async #work(execution) {
    const outcome = await execution.run();
    this.#slots.handled(execution, outcome);
    await this.#finish(execution, outcome);
    this.#slots.reported(execution);
  }

  /**
   * @param {Execution} execution
   * @param {string} reason
   */
  #stopJob(execution, reason) {
    // A cancelled workflow must still start, to run its undos, and a hook may be due because one of those has failed.
    if (reason === "cancelled" && (execution.attempt.isWorkflow || execution.isHook)) return execution.attempt.stop(reason);

    const isGivenBack = reason === "given_back";
    if (isGivenBack) this.#claimMax = 1;
    if (!this.#unstarted.delete(execution)) return execution.attempt.stop(isGivenBack ? "lease_lost" : reason);
    this.#slots.remove(execution);
    this.#finish(execution, isGivenBack || reason === "shutdown" ? unrun(0, execution.attempt.claim.feature_level) : execution.stopped(reason));
  }

  /**
   * @param {Execution} execution
   * @param {Outcome | undefined} outcome
   */
  async #finish(execution, outcome) {
    const { attempt } = execution;
    if (!(outcome && outcome !== SUSPENDED && (await this.#report(execution, outcome)))) this.#thread.release(attempt.claim);
    this.#executions.delete(attempt.claim.lease);
    this.#turnSoon();
  }

  /**
   * Reports an outcome, and returns whether the server accepted the outcome or a replacement.
   * @param {Execution} execution
   * @param {Outcome} outcome
   * @returns {Promise<boolean>}
   */
  async #report(execution, outcome, mayCreateQueues = true) {
    const { attempt } = execution;
    const { step } = outcome;
    const fields = execution.fieldsOf(outcome);
    const isCancelled = attempt.isCancelled && fields.code === "cancelled" && fields.class === "permanent";
    if (isCancelled) this.#options.log(`job ${attempt.label} cancelled`);
    // The message may quote the payload, so it is not logged.
    else if (step === "fail" && execution.isHook) this.#options.log(`job ${attempt.label}: onFailure failed: ${fields.code}`);
    else if (step === "fail") this.#options.log(`job ${attempt.label} failed: ${fields.code} (${fields.class})`);

    try {
      await this.#thread.tell(attempt.claim, step, fields);
      return true;
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      // The server detected the timeout first.
      if (fields.code === "timeout" && error.status === 409) return false;
      if (fields.jobs && error.code === "not_found" && mayCreateQueues && (this.#options.createQueues || attempt.creatableQueues)) {
        return this.#report(execution, (await this.#createFollowUpQueues(attempt)) ?? outcome, false);
      }
      this.#options.log(`job ${attempt.label}: cannot report ${step}: ${error.code}`);
      const other = replacement(outcome, error);
      return other ? this.#report(execution, other) : false;
    }
  }

  /**
   * Creates the queues of the follow-ups. Returns the failure to report if a queue cannot be created.
   * @param {Attempt} attempt
   */
  async #createFollowUpQueues({ followUps, creatableQueues }) {
    const queues = this.#options.createQueues ? new Set(followUps.flatMap(({ queue }) => queue ?? [])) : creatableQueues;
    try {
      await this.#createQueues(queues ?? []);
      return undefined;
    } catch (error) {
      return error instanceof HoldfastError && error.retryable ? failure("transient", error.code, error) : failure("permanent", "invalid_follow_up", error);
    }
  }

  /** @param {Iterable<string>} queues */
  async #createQueues(queues) {
    for (const queue of queues) await this.#client.createQueue(queue);
  }

  /**
   * Tracks a handler that outlives its attempt. JavaScript cannot kill a handler, so a handler that ignores its signal keeps its memory and
   * connections until the process restarts.
   * @param {Execution} execution
   * @param {Promise<Outcome | undefined>} ended
   */
  async #abandon(execution, ended) {
    const { attempt } = execution;
    const { log, maxAbandoned } = this.#options;
    let isCounted = false;

    const timer = setTimeout(() => {
      isCounted = true;
      log(`job ${attempt.label}: abandoned a handler that ignores its signal (${++this.#abandoned} still running, at most ${maxAbandoned})`);
      if (this.#abandoned > maxAbandoned) this.#fail(new Error(`more than ${maxAbandoned} abandoned handlers still run (try: make them end on job.signal)`));
    }, ABANDON_MILLIS).unref();

    const outcome = await ended;
    clearTimeout(timer);
    if (isCounted) this.#abandoned--;
    if (outcome) await this.#report(execution, outcome);
  }
}
