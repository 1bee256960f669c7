// The operations of the kind `flow`. README.md says what each does.

import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { ChildError, JobHandle, Permanent, Snooze } from "./library.mjs";

const POLL_MILLIS = 20;
const SAMPLES = {
  number: 20n,
  time: new Date("2030-05-17T12:00:00Z"),
  bytes: new Uint8Array([0, 255]),
  set: new Set([1, 2]),
  map: new Map([[1, "a"]]),
  opaque: { call() {} },
};

/** Settles when the last branch in the queue of the process's limiter has had its turn. */
let limiter = Promise.resolve();

export class Broken extends Error {}

class Declined extends Permanent {
  constructor({ reason }) {
    super("declined", "the card was declined");
    this.reason = reason;
  }
}

/** One run of the handler. */
export class Run {
  isFrozen = false;

  constructor(job, client, { name, release }) {
    this.job = job;
    this.client = client;
    this.worker = name;
    this.release = release;
  }

  async main(ops) {
    try {
      return await this.perform({ do: ops }, "");
    } finally {
      if (this.isFrozen) await forever();
    }
  }

  async perform(op, ending, signal) {
    if (this.isFrozen) await forever();
    return (op && (await this.dispatch(op, ending, signal))) ?? null;
  }

  async dispatch(op, ending, abortSignal) {
    const { steps } = this.job;
    if ("run" in op) return this.step(op, op.run + ending);
    if ("gather" in op) {
      const options = given({ allowFailures: op.allow_failures, seconds: op.seconds, cancel: op.cancel || undefined, signal: abortSignal });
      const results = await steps.gather(op.gather + ending, op.children, options);
      return results.map((result) => (result instanceof ChildError ? { error: result.code } : result));
    }
    if ("sleep" in op) return steps.sleep(op.sleep + ending, op.seconds);
    if ("signal" in op) {
      const { signal, ...options } = op;
      return steps.signal(signal + ending, options);
    }
    if ("receive" in op) {
      const { receive, ...options } = op;
      return steps.receive(receive + ending, { ...options, ...given({ signal: abortSignal }) });
    }
    if ("select" in op) {
      const { select, ...options } = op;
      return steps.select(select + ending, options);
    }
    if ("rollback" in op) return steps.rollback();
    if ("submit" in op) return void (await this.client.submit(this.job.queue, { kind: op.submit, payload: op.payload, id: op.id }));
    if ("continue" in op) return void this.job.continueWith({ ops: op.continue });
    if ("follow" in op) return this.follow(op);
    if ("do" in op || "loop" in op) {
      const results = [];
      for (const each of op.do ?? []) results.push(await this.perform(each, ending));
      for (let round = 0; round < op.loop; round++) results.push(await this.perform(op.body, `${ending}-${round}`));
      return results;
    }
    if ("parallel" in op) return Promise.all(op.parallel.map((each) => this.perform(each, ending)));
    if ("settle" in op) {
      const results = await Promise.allSettled(op.settle.map((each) => this.perform(each, ending)));
      return results.map(({ status, value }) => (status === "fulfilled" ? value : status));
    }
    if ("race" in op) return this.race(op, ending);
    if ("event" in op) return this.event(op, ending);
    if ("queue" in op) return this.queue(op, ending);
    if ("limit" in op) return limit(() => this.perform(op.limit, ending));
    if ("release" in op) return this.perform(op.release[this.release], ending);
    if ("try" in op) return this.attempt(op, ending);
    if ("if" in op) return this.perform(existsSync(op.if) ? op.then : op.else, ending);
    if ("set" in op) return new Set(op.set);
    if ("pause" in op) return sleep(op.pause);
    if ("swallow" in op) return this.perform(op.swallow, ending).catch(() => this.perform(op.then, ending).then(() => "swallowed"));
    if ("nested" in op) return steps.run(op.nested, () => steps.run("inner", () => null));
    return waitFor(this.job, () => existsSync(op.hold));
  }

  async race(op, ending) {
    const losers = new AbortController();
    const signal = op.cancel ? losers.signal : undefined;
    const branches = op.race.map((each, place) => {
      const branch = this.perform(each, ending, signal);
      return op.peek ? branch.then(() => [place, null], () => [place, null]) : branch.then((result) => [place, result]);
    });

    const [place, result] = await Promise.race(branches).finally(() => losers.abort());
    return [place, result, await this.perform(op.then?.[place], ending)];
  }

  /** Returns an operation's result or ordinary error. Lets the error pass with which the library unwinds the handler. */
  async outcomeOf(op, ending) {
    try {
      return { result: await this.perform(op, ending) };
    } catch (error) {
      if (error instanceof Snooze) throw error;
      return { error };
    }
  }

  async event(op, ending) {
    const event = Promise.withResolvers();
    this.outcomeOf(op.event, ending).then(event.resolve);

    return unwrap(await event.promise);
  }

  async queue(op, ending) {
    const [items, outcomes, joined] = [op.queue.entries(), [], Promise.withResolvers()];
    let unfinished = op.queue.length;

    const work = async () => {
      for (const [place, each] of items) {
        outcomes[place] = await this.outcomeOf(each, ending);
        if (--unfinished === 0) joined.resolve();
      }
    };
    for (let worker = 0; worker < op.workers; worker++) work();

    if (unfinished > 0) await joined.promise;
    return outcomes.map(unwrap);
  }

  async step(op, name) {
    if (this.freezes(op, name, "before")) await forever();
    const undo = op.undo && ((key, result) => this.undo(op, name, key, result));
    const value = await this.job.steps.run(name, (key) => {
      appendFileSync("steps", `${this.job.id} ${name} ${key}\n`);
      return this.work(op, name);
    }, stepOptions({ ...op, undo }));

    if (this.freezes(op, name, "after")) await forever();
    return resultOf(op, value);
  }

  async undo(op, step, key, result) {
    const { id, steps } = this.job;
    appendFileSync("steps", `${id} undo:${step} ${key}\n`);
    appendFileSync("undos", `${JSON.stringify({ job: id, step, step_key: steps.key(step), result: result === undefined ? null : resultOf(op, result) })}\n`);

    if (op.undo.wait) await steps.sleep("inside-undo", 1);
    await this.work(op.undo, `undo:${step}`);
  }

  async work(op, name) {
    if (op.hold) await waitFor({}, () => existsSync(op.hold));
    if (op.millis) await sleep(op.millis);
    if (op.exit) process.exit(1);
    if (op.pages) await this.copyPages(op, name);
    const handle = op.submit && (await this.client.submit(this.job.queue, { kind: op.submit, payload: { action: "return" } }));
    if (this.freezes(op, name, "inside")) await forever();
    return handle ?? op.pages ?? this.finishStep(op, name);
  }

  async copyPages(op, name) {
    for (let page = Number(this.job.lastCheckpoint ?? 0); page < op.pages; page++) {
      appendFileSync("pages", `${this.job.id} ${name} ${page}\n`);
      await this.job.checkpoint(String(page + 1));
      if (page === op.stop_at && create(`${this.job.id}.${name}.stopped`)) throw new Broken("secret-text");
    }
  }

  finishStep(op, name) {
    const runs = () => readFileSync("steps", "utf8").split("\n").filter((line) => line.startsWith(`${this.job.id} ${name} `)).length;
    if ((op.fail && !existsSync("open")) || (op.errors && runs() <= op.errors)) throw new Broken("secret-text");
    if (op.snooze_group !== undefined && create(`${this.job.id}.${name}.snoozed`)) throw new Snooze(op.snooze_group, { group: true });
    if (op.decline) throw new Declined({ reason: "no funds" });
    if (op.repeat) return op.value.repeat(op.repeat);
    return op.type ? SAMPLES[op.type] : op.value;
  }

  async attempt(op, ending) {
    try {
      return await this.perform(op.try, ending);
    } catch (error) {
      if (op.except !== "any" && op.except !== classOf(error)) throw error;
      const then = await this.perform(op.then, ending);
      if (op.raise) throw error;
      // An object with the member `then` is no promise unless that is a function.
      return { caught: classOf(error), then };
    } finally {
      await this.perform(op.finally, ending);
    }
  }

  follow({ follow, again, id, group }) {
    this.job.followUp({ kind: this.job.kind, payload: follow ? { ops: follow } : this.job.payload, id: again ? this.job.id : id, ...given({ group }) });
  }

  freezes(op, name, place) {
    if (op.crash !== place || !create(`${this.job.id}.${name}.crashed`)) return false;
    appendFileSync(`${this.worker}.frozen`, `${this.job.id}\n`);
    this.isFrozen = true;
    return true;
  }
}

export async function waitFor({ signal }, condition) {
  while (!condition()) await sleep(POLL_MILLIS, undefined, { signal });
}

/** Creates a file, and returns whether it is new. */
export function create(file) {
  if (existsSync(file)) return false;
  writeFileSync(file, "");
  return true;
}

async function limit(work) {
  const turn = limiter;
  let release;
  limiter = new Promise((resolve) => (release = resolve));

  await turn;
  try {
    return await work();
  } finally {
    release();
  }
}

/** Returns the options that are set. */
function given(options) {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}

function unwrap(outcome) {
  if ("error" in outcome) throw outcome.error;
  return outcome.result;
}

function resultOf(op, value) {
  if (op.submit) return value instanceof JobHandle;
  return op.type ? isDeepStrictEqual(value, SAMPLES[op.type]) : value;
}

function stepOptions({ max_attempts, backoff, timeout, undo }) {
  const constant = backoff === undefined ? undefined : { firstSeconds: backoff, maxSeconds: backoff, factor: 1, jitter: 0 };
  const options = given({ maxAttempts: max_attempts, backoff: constant, timeoutSeconds: timeout, undo });
  return Object.keys(options).length > 0 ? options : undefined;
}

/** Names only an error that is whole, so that a recorded one must come back with its message and fields. */
function classOf(error) {
  if (error instanceof Broken && error.message === "secret-text") return "Broken";
  if (error instanceof Declined && error.code === "declined" && error.reason === "no funds") return "Declined";
  return (error instanceof Permanent && { wait_timed_out: "WaitTimedOut", child_failed: "ChildFailed", rolled_back: "RolledBack" }[error.code]) || "other";
}

function forever() {
  return sleep(86_400_000);
}
