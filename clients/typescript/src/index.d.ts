/** Settings that are left out come from the environment. */
export interface ClientOptions {
  endpoint?: string;
  accessKeyId?: string;
  secretAccessKey?: string;
  region?: string;
  /** Sends the key as Basic credentials instead of signing. Only use this over TLS. */
  basic?: boolean;
  /** How long a call is repeated while the server is unavailable. Default: 30. */
  retrySeconds?: number;
}

export interface SubmitOptions {
  payloadVersion?: number;
  maxAttempts?: number;
  runAt?: Date | string;
  delaySeconds?: number;
  /** The message group; required on FIFO queues. */
  group?: string;
}

/** A job as the server describes it. */
export interface JobRecord {
  id: string;
  queue: string;
  kind: string | null;
  payload_version: number;
  state: "queued" | "running" | "waiting" | "quarantined" | "succeeded" | "cancelled" | "discarded";
  attempt: number;
  max_attempts: number;
  result: { key: string; state: "reserved" | "saved"; sha256?: string; size?: number } | null;
  error: { class: "transient" | "permanent" | "unsupported"; code: string; message: string } | null;
  timeline?: { event: string; at: string; [detail: string]: unknown }[];
  [field: string]: unknown;
}

export class Client {
  constructor(options?: ClientOptions);
  /** Submits a job. Submitting the same id and payload again returns the existing job. */
  submit(queue: string, id: string, kind: string, payload?: unknown, options?: SubmitOptions): Promise<JobRecord>;
  /** Returns a job with its timeline. */
  job(queue: string, id: string): Promise<JobRecord>;
  /** Makes any other call of the HTTP API, with retries. */
  call<Answer = unknown>(method: string, path: string, body?: object): Promise<Answer>;
}

export class HoldfastError extends Error {
  private constructor();
  /** 0 if the server did not answer. */
  status: number;
  code: string;
  retryable: boolean;
}

/** `probe` and `run` may return `{ sha256, size }` to record a checksum. */
export interface Effect {
  /** Says whether the result exists. Only called if an earlier attempt reserved the key. */
  probe(key: string): unknown;
  /** Writes the result to a temporary place. Without `publish`, it gets the key itself. */
  run(place: string): unknown;
  /** Moves the result to its key, atomically. */
  publish?(place: string, key: string): unknown;
}

/** One attempt at a job. */
export interface Job<Payload = unknown> {
  readonly id: string;
  readonly kind: string | null;
  /** `queue/id`: an idempotency key for calls to other services. */
  readonly key: string;
  readonly attempt: number;
  readonly payload: Payload;
  readonly payloadVersion: number;
  readonly lastCheckpoint: string | null;
  /** Aborted with `Stopped` when the handler should stop. Stop by throwing: returning means success. */
  readonly signal: AbortSignal;
  /** Produces the job's result unless an earlier attempt did, and returns its key. */
  effect(key: string, steps: Effect): Promise<string>;
  /** Saves up to 1 KiB of progress. The next attempt gets it as `lastCheckpoint`. */
  checkpoint(text: string): Promise<void>;
}

export type Handler<Payload = unknown> = (job: Job<Payload>) => unknown;

export interface WorkerOptions {
  /** Default: 1. */
  concurrency?: number;
  /** Default: 30. */
  leaseSeconds?: number;
  /** Default: 25. */
  stopSeconds?: number;
  /** Shown in timelines. Default: host name and process id. */
  name?: string;
  /** Default: `console.warn`. */
  log?(line: string): void;
}

export class Worker {
  constructor(client: Client, queue: string, options?: WorkerOptions);
  /** Adds the handler of a kind, by default for version 1. If `decode` throws, the job is quarantined. */
  on<Payload>(kind: string | null, handler: Handler<Payload>, options?: { versions?: number[]; decode?(payload: unknown): Payload }): this;
  /** Works until `stop()`, SIGTERM or Ctrl-C. Rejects if the queue does not exist or the key is refused. */
  run(): Promise<void>;
  /** Stops claiming. Running jobs get `stopSeconds` to finish, and then go back to the queue. */
  stop(): void;
}

/** Quarantines the job: another attempt would fail the same way. */
export class Permanent extends Error {
  constructor(code: string, message?: string);
  code: string;
}

/** Fails this attempt and sets the time until the next. */
export class RetryAfter extends Error {
  constructor(seconds: number, message?: string);
  seconds: number;
}

/** Postpones the job without using up an attempt. */
export class Snooze extends Error {
  constructor(seconds: number);
  seconds: number;
}

export class Stopped extends Error {
  message: "lease_lost" | "cancelled" | "shutdown";
}

/** For tests, without a server: runs a handler, then runs it again as if the worker had died before reporting success. */
export function runTwice<Payload>(handler: Handler<Payload>, payload: Payload, options?: { id?: string; payloadVersion?: number }): Promise<void>;
