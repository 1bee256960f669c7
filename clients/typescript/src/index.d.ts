/** A `Temporal.Duration`. Temporal's types are matched by their tags, so that this file also compiles with a `lib` that lacks them. */
export interface TemporalDuration {
  readonly [Symbol.toStringTag]: "Temporal.Duration";
}

/** A length of time: a number of seconds, or a `Temporal.Duration` without months or years. A day has 24 hours. */
export type Seconds = number | TemporalDuration;

/** A point in time: a `Date`, a text in RFC 3339, a `Temporal.Instant` or a `Temporal.ZonedDateTime`. */
export type PointInTime = Date | string | { readonly [Symbol.toStringTag]: "Temporal.Instant" | "Temporal.ZonedDateTime" };

/** An id, a group or a unique key. A number becomes text. */
export type Key = string | number | bigint;

/**
 * A delay, such as the value of a `Retry-After` header: a length of time, a number as text, or the time to wait for, also as an HTTP date.
 * It is rounded up to whole seconds, and cut to 7 days. A value that is missing, negative or unreadable means that no delay is given.
 */
export type Delay = Seconds | bigint | PointInTime | null | undefined;

/** Settings that are left out come from the environment. Without `endpoint`, a client follows the fixture of a running test. */
export interface ClientOptions {
  endpoint?: string;
  accessKeyId?: string;
  secretAccessKey?: string;
  /** The session token of a temporary key. The client does not renew the key. */
  sessionToken?: string;
  /** A role to use instead of a key. The client opens and renews its sessions with the token in `webIdentityTokenFile`. */
  roleArn?: string;
  /** Path of the token file, which is read again for each renewal. */
  webIdentityTokenFile?: string;
  /** Shown in the server's log. Default: `holdfast-` and the process id. */
  roleSessionName?: string;
  region?: string;
  /** Sends the key as Basic credentials instead of signing. Only use this over TLS. Calls with a role session are always signed. */
  basic?: boolean;
  /** Maximum time for which a call is retried while the server is unavailable. Default: 30. */
  retrySeconds?: Seconds;
  /** Whether this client and its workers use `@opentelemetry/api` if it is installed. Default: true. */
  tracing?: boolean;
  middleware?: SubmitMiddleware[];
  /** Receives warnings. Default: `console.warn`. */
  log?(line: string): void;
}

/** The delays between attempts: `firstSeconds`, multiplied by `factor` after each failure, up to `maxSeconds`. */
export interface Backoff {
  /** Default: 5. */
  firstSeconds?: Seconds;
  /** From 1 to 100. Default: 2. */
  factor?: number;
  /** Up to 7 days. Default: 900. */
  maxSeconds?: Seconds;
  /** The largest fraction by which a delay is randomly shortened, from 0 to 1. Default: 0.5. */
  jitter?: number;
}

export interface SubmitOptions {
  payloadVersion?: number;
  maxAttempts?: number;
  runAt?: PointInTime;
  delaySeconds?: Seconds;
  /** The job's lifetime, counted from when it is first due: 1 second to 400 days. No attempt starts later, and the job is discarded as `expired`. */
  expiresSeconds?: Seconds;
  /** The group, such as a customer; required on FIFO queues. A follow-up or child inherits the running job's group, unless this is null. */
  group?: Key | null;
  /** The time limit of one attempt, counted from its delivery. Overrides the handler's timeout. */
  timeoutSeconds?: Seconds;
  /** The delays between attempts. Overrides the handler's backoff. */
  backoff?: Backoff;
  /** A deduplication key. While another job of the queue holds this key, a submission returns that job, or rejects if its kind differs. */
  uniqueKey?: Key;
  /** The moment at which the job releases its unique key: its end, its first delivery, or its end or quarantine. Default: failed. */
  uniqueUntil?: "ended" | "started" | "failed";
  /** Gives the queued holder of the unique key this payload, start time and options. Needs `uniqueUntil: "started"`. */
  replace?: boolean;
  /** Up to 7 entries for the handler and its middleware. A number becomes text. */
  metadata?: Record<string, Key | undefined>;
}

export interface JobOptions extends SubmitOptions {
  /** Default: a random id, which stays the same across the client's retries. */
  id?: Key;
}

export interface NewJob<Payload = unknown> extends JobOptions {
  kind: string;
  payload?: Payload;
}

export interface FollowUp<Payload = unknown> extends Omit<NewJob<Payload>, "replace"> {
  /** Default: the queue of the task that created the follow-up, else the queue of the running job. */
  queue?: string;
}

/** A job created by a task's `newJob`. */
export interface TaskJob<Payload = unknown, Output = unknown, Returned = unknown> extends NewJob<Payload> {
  /** Never set at run time. Carries the types of the output and of the handler's return value to `steps.gather`. */
  readonly "~types"?: { output: Output; returned: Returned };
}

export interface Progress {
  done?: number;
  total?: number;
  /** Truncated to 256 bytes. */
  text?: string;
}

/** A backoff as the server describes it. */
export interface BackoffRecord {
  first_seconds: number;
  factor: number;
  max_seconds: number;
  jitter: number;
}

/** A pending wait of a workflow. */
export interface WaitRecord {
  for: "time" | "signal" | "message" | "select" | "children" | "cancelled_children" | "retry" | "room";
  name: string;
  of?: string;
  channels?: string[];
  signals?: string[];
  since: string;
  until: string;
}

export interface TimelineEvent {
  event: string;
  at: string;
  attempt?: number;
  epoch?: number;
  code?: string;
  seconds?: number;
  number?: number;
  worker?: string;
  source?: string;
  added?: string;
  skipped?: string;
  /** The type and the outcome of the workflow's wait that the event has ended. */
  wait?: "sleep" | "signal" | "children" | "room" | "retry" | "message" | "select";
  outcome?: "received" | "elapsed" | "timed_out" | "ended" | "cancelled";
}

/** A job as the server describes it. Times are texts in RFC 3339. */
export interface JobRecord {
  id: string;
  queue: string;
  kind: string | null;
  payload_version: number;
  state: "queued" | "running" | "waiting" | "quarantined" | "succeeded" | "cancelled" | "discarded";
  group?: string | null;
  /** Present while only the failure hook is left to run: the state that follows it. */
  next_state?: "quarantined" | "discarded" | "cancelled";
  /** Present while the job is waiting, and different for each of its waits. */
  wait_id?: string;
  /** The effect of running this job now. */
  run_effect?: "makes_due" | "retries_step" | "checks_again" | "ends_sleep" | "times_out_signal" | "times_out_message" | "times_out_select" | "times_out_children";
  /** True if the job was cancelled, and its worker has yet to stop. */
  cancel_requested?: boolean;
  has_failure_hook?: boolean;
  attempt: number;
  max_attempts: number;
  /** Whether the submission set `max_attempts`, so that a handler's limit does not apply. */
  own_max_attempts?: boolean;
  created: string | null;
  run_at: string | null;
  expires_seconds?: number;
  expires_at?: string;
  timeout_seconds?: number | null;
  backoff?: BackoffRecord | null;
  unique_key?: string | null;
  unique_until?: SubmitOptions["uniqueUntil"];
  /** The base of the job's idempotency keys, if not its queue and id. */
  key?: string;
  /** The name of the schedule that submitted the job. */
  schedule?: string | null;
  scheduled_at?: string;

  /** Only if the request set `payload`. So are `body`, `metadata` and `earlier_errors`. */
  payload?: unknown;
  /** Takes the place of `payload` for a text that is not JSON. */
  body?: string;
  metadata?: Record<string, string>;
  /** Only if the request set `output`. */
  output?: unknown;
  output_bytes?: number | null;
  result: { key: string; state: "reserved" | "saved"; sha256?: string; size?: number } | null;
  progress?: Progress | null;
  running?: { since: string; worker?: string };
  /** The reason why the job does not run. */
  wait?: { reason: string; until?: string; name?: string; children?: number; others?: number; held_back?: boolean };

  error: { class: "transient" | "permanent" | "unsupported"; code: string; message: string; error_type?: string | null; stack?: string | null } | null;
  /** The code of the last attempt, also if `error.code` is `max_attempts`. */
  error_code?: string;
  failed_step?: string;
  earlier_errors?: { at: string; attempt: number; code: string; message: string }[];

  timeline?: TimelineEvent[];
  events_left_out?: number;
  /** The number of replays. */
  epoch: number;
  /** The number of leases that have expired in a row. */
  crashes: number;
  /** The number of repeated submissions. */
  repetitions: number;
  last_repetition?: string | null;
  /** The number of submissions that ran nothing, because this job holds their unique key in quarantine. */
  blocked_submissions?: number;
  /** The number of calls from workers that had lost their lease. */
  late_calls: number;

  /** The number of the job's steps, children, signals and timers. `client.parts` lists them. */
  parts?: number;
  parts_forgotten?: boolean;
  /** The parts that a replay has dropped. */
  dropped?: { steps: number; signals: number; children: number; messages?: number };
  /** The number of the job's children in each state. */
  children?: Record<JobRecord["state"], number>;
  parent?: { queue: string; id: string };
  /** Whether the job's parent needs its output. */
  returns?: boolean;
  continuations?: number;
  unfinished_steps?: { name: string; attempts: number; running: boolean; retry_at?: string }[];
  /** The wait that is due first. */
  waiting_for?: WaitRecord;
  /** All of the job's waits. A list of jobs has only the first three, and their number in `waits_total`. */
  waits?: WaitRecord[];
  waits_total?: number;
  woken_by?: string;
  accepts_divergence?: boolean;
  /** The number of messages in the job's inbox that no `receive` has taken. */
  unread?: number;
  /** Whether the job was cancelled, and goes on for its undos. */
  cancelling?: boolean;
  /** Whether a library of version 0.4.0 has run the job with its option `cleanup`. */
  cleanup?: boolean;
  /** The steps whose undos are due. */
  undos?: string[];
  /** The steps whose undos a forced cancel or a discard has skipped. */
  skipped_undos?: string[];
}

/** A step, child, signal, received message or timer of a job, as the server describes it. */
export interface PartRecord {
  type: "step" | "child" | "signal" | "timer" | "message";
  name: string;
  /** A received signal is `succeeded`, a recorded step is `succeeded` or `failed`, and a timer is always `timed_out`. */
  state: JobRecord["state"] | "timed_out" | "lost" | "failed";
  /** The part's position in the order in which the job's steps, signals and timers were recorded. */
  sequence?: number;
  started: string;
  /** Null while a child is unfinished. */
  ended: string | null;
  output_bytes?: number;
  /** Only present if the request set `output`. */
  output?: unknown;
  /** The channel of the message that has won a select. */
  channel?: string;
  /** The signal that has won a select. */
  signal?: string;
  /** The queue of a child, unless that queue was purged or deleted. */
  queue?: string;
  id?: string;
  error?: { class: "transient" | "permanent" | "unsupported"; code: string; message: string | null };
}

export interface PartsOptions {
  type?: PartRecord["type"];
  /** Lists only parts whose names start with this prefix. Requires `type`. */
  prefix?: string;
  /** Includes the outputs. Requires a key that may receive from the job's queue and from its children's queues. */
  output?: boolean;
}

export interface SendOptions {
  /** Makes a repeat harmless: 1 to 128 printable ASCII characters. Default: a random id, which stays the same across the client's retries. */
  id?: Key;
}

type CamelCase<Name> = Name extends `${infer First}_${infer Rest}` ? `${First}${Capitalize<CamelCase<Rest>>}` : Name;

type SharedFields = Omit<JobRecord, "result" | "wait" | "output">;

type HandleFields = Readonly<SharedFields> & { readonly [Name in keyof SharedFields as CamelCase<Name>]: SharedFields[Name] };

/** The job's fields, each in camel case and under the server's name. Nested objects have only the server's names. */
export interface JobHandle<Output = unknown> extends HandleFields {
  /** The job's `result` field: the key that `job.effect` has reserved or saved. */
  readonly effectResult: JobRecord["result"];
  /** The job's `wait` field: the reason why the job does not run. */
  readonly waitState?: JobRecord["wait"];
  /** Only after `result()`, or `get` with `output`. */
  readonly output?: Output;
}

/** A snapshot of a job. The handle's methods update its fields. A handle that a workflow has recorded has only `queue` and `id` until then. */
// eslint-disable-next-line @typescript-eslint/no-unsafe-declaration-merging -- A class cannot declare mapped fields by itself.
export class JobHandle<Output = unknown> {
  private constructor();
  /**
   * Waits for the job to end, and returns its output. Rejects with `JobFailed` if the job is quarantined, cancelled or discarded. Rejects
   * with an error named `TimeoutError` if the timeout expires; the job itself continues.
   */
  result(timeoutSeconds?: Seconds): Promise<Output>;
  /** Waits until the job has ended or is quarantined. Unlike `result`, it works with a key that may only send. */
  wait(timeoutSeconds?: Seconds): Promise<this>;
  refresh(): Promise<this>;
  cancel(options?: { force?: boolean }): Promise<this>;
  /** Sends a signal, as `client.signal` does. It leaves the handle's fields as they are. */
  signal(name: string, value?: unknown): Promise<this>;
  /** Sends a message, as `client.send` does. It leaves the handle's fields as they are. */
  send(channel: string, value?: unknown, options?: SendOptions): Promise<this>;
  toJSON(): JobRecord;
}

export interface SubmittedJob extends JobRecord {
  readonly handle: JobHandle;
}

export interface GetOptions {
  payload?: boolean;
  output?: boolean;
  /** Returns a workflow's output as plain JSON, without the list of its types. */
  plain?: boolean;
  /** Maximum number of seconds to wait for the job to end, up to 20. */
  wait?: Seconds;
}

/** A job that is being submitted. Middleware may change the submission before calling `next`. */
export interface Submission {
  queue: string;
  id: string;
  kind: string;
  payload: unknown;
  metadata: Record<string, string>;
  options: Omit<SubmitOptions, "metadata">;
}

/** Wraps the submission of each job, and returns the result of `next`. The middleware added first is the outermost. */
export type SubmitMiddleware = (submission: Submission, next: () => Promise<JobRecord>) => JobRecord | Promise<JobRecord>;

export interface ScheduleOptions extends Omit<NewJob, "id" | "runAt" | "delaySeconds" | "replace"> {
  /** An IANA name. Default: UTC. */
  timezone?: string;
  /** The missed ticks that run after a time when no server was up. Default: latest. */
  missed?: "latest" | "all" | "none";
  /** Whether a tick runs while the job of an earlier tick is unfinished. Default: allow. */
  overlap?: "allow" | "skip";
  paused?: boolean;
}

type Timing = { cron: string; everySeconds?: never } | { everySeconds: Seconds; cron?: never };

export type NewSchedule = ScheduleOptions & Timing;

/** The schedule of a task. A schedule lacks a task's `id`, `runAt`, `delaySeconds` and `replace`, so such a default must be cleared here. */
export type TaskSchedule<Payload> = Omit<ScheduleOptions, "kind" | "payload"> & Timing
  & { id?: undefined; runAt?: undefined; delaySeconds?: undefined; replace?: false }
  & (undefined extends Payload ? { payload?: Payload } : { payload: Payload });

/** A schedule as the server describes it. */
export interface ScheduleRecord {
  queue: string;
  name: string;
  kind: string | null;
  cron?: string | null;
  every_seconds?: number | null;
  timezone: string;
  missed: "latest" | "all" | "none";
  overlap: "allow" | "skip";
  paused: boolean;
  /** The times of the next five ticks. Empty while the schedule is paused. */
  next: string[];
  last: { at: string; job_id: string } | null;
  skipped: number;
  /** The tick that has yet to be submitted, if it is late. */
  overdue?: { at: string; cause: string } | null;
  warning?: { message: string } | null;
  payload_version: number;
  /** Only if the request set `payload`. */
  payload?: unknown;
  /** Takes the place of `payload` for a text that is not JSON. */
  body?: string;
  metadata: Record<string, string>;
  group?: string | null;
  max_attempts?: number | null;
  timeout_seconds?: number | null;
  expires_seconds?: number | null;
  backoff?: BackoffRecord | null;
  unique_key?: string | null;
  unique_until?: SubmitOptions["uniqueUntil"] | null;
}

/** At most `jobs` jobs start in any window of `perSeconds`. */
export interface Rate {
  jobs: number;
  perSeconds: Seconds;
}

/** Limits that hold across all workers of a queue. */
export interface NewLimits {
  concurrency?: number;
  concurrencyPerGroup?: number;
  rate?: Rate;
  /** The rate of each group. Jobs without a group are exempt. */
  ratePerGroup?: Rate;
  /** The time after which a quarantined job is discarded: 1 second to 400 days. */
  quarantineSeconds?: Seconds;
}

/** Limits as the server describes them. */
export interface LimitsRecord {
  queue: string;
  concurrency: number | null;
  concurrency_per_group: number | null;
  rate: { jobs: number; per_seconds: number } | null;
  rate_per_group: { jobs: number; per_seconds: number } | null;
  quarantine_seconds: number | null;
  running: number;
}

/** A job must match all filters. */
export interface JobFilters {
  state?: JobRecord["state"];
  kind?: string;
  /** The code of the job's error. */
  code?: string;
  group?: Key;
  payloadVersion?: number;
  /** The start of the job's id. */
  prefix?: string;
}

export interface ListOptions extends JobFilters {
  /** The maximum number of jobs. Default: all. */
  limit?: number;
}

/** The jobs of a bulk action: at least one filter, or `all`. A filter that is undefined, null or empty is a `TypeError`. */
export interface Selection extends JobFilters {
  all?: boolean;
}

export interface BulkReplayOptions extends Omit<JobFilters, "state" | "prefix"> {
  /** Jobs per second. */
  rate?: number;
  /** The number of jobs that must end before the others start. If one of them is quarantined again, the replay stops. */
  canary?: number;
  max?: number;
}

/** The replay of a queue's quarantined jobs, as the server describes it. */
export interface BulkReplayRecord {
  status: "running" | "completed" | "cancelled" | "stopped";
  started: string;
  to_replay: number;
  replayed: number;
  succeeded: number;
  quarantined: number;
  skipped: number;
  skipped_by_reason?: Record<string, number>;
  kind: string | null;
  code: string | null;
  group?: string | null;
  payload_version: number | null;
  rate: number | null;
  canary: number | null;
  max: number | null;
}

/** The number of a queue's jobs in each state. A queued job is either `scheduled` for later, or `due`. */
export type JobCounts = Record<"scheduled" | "due" | Exclude<JobRecord["state"], "queued">, number>;

export interface ReplayOptions {
  payload?: unknown;
  payloadVersion?: number;
  group?: Key;
  fresh?: boolean;
  keepSteps?: boolean;
  acceptPath?: boolean;
}

export class Client {
  constructor(options?: ClientOptions);
  use(middleware: SubmitMiddleware): this;
  /** Declares a task without its handler, which `worker.handle` adds. */
  task<Payload = void, Output = unknown>(kind: string, options: DeclaredTaskOptions<Payload> & { output: true }): Task<Payload & Sendable<Payload>, Output, Output>;
  task<Payload = void, Output = unknown>(kind: string, options: DeclaredTaskOptions<Payload>): Task<Payload & Sendable<Payload>, unknown, Output>;
  /**
   * Submits a job. Submitting the same id and payload again returns the existing job. If that job was cancelled or discarded, the call rejects
   * with the code `job_ended`, and if it is quarantined, with `job_quarantined`.
   */
  submit<Output = unknown>(queue: string, job: NewJob): Promise<JobHandle<Output>>;
  /** Submits a job, and returns the server's record, in which `result` is a field. The job's handle is in `handle`. */
  submit(queue: string, id: Key | null | undefined, kind: string, payload?: unknown, options?: SubmitOptions): Promise<SubmittedJob>;
  /** Submits any number of jobs, 100 per request. Rejects with `BatchError` if any job fails; the other jobs stay submitted. */
  submitMany<Output = unknown>(queue: string, jobs: Iterable<NewJob>): Promise<JobHandle<Output>[]>;
  /** Returns a job with its timeline. */
  job(queue: string, id: Key, options?: GetOptions): Promise<JobRecord>;
  /** Returns a job with its timeline, as a handle. */
  get<Output = unknown>(queue: string, id: Key, options?: GetOptions): Promise<JobHandle<Output>>;
  /** Cancels a job. A running job ends when its handler stops, and a workflow after its undos. `force` ends either at once. */
  cancel(queue: string, id: Key, options?: { force?: boolean }): Promise<JobHandle>;
  /**
   * Returns a quarantined job to its queue. With a new payload, a cancelled or discarded job can run again too. A workflow keeps its parts,
   * unless `fresh` is set, or the payload changes without `keepSteps`. `acceptPath` lets a workflow that has `diverged` take its new path.
   */
  replay(queue: string, id: Key, options?: ReplayOptions): Promise<JobHandle>;
  /** Makes a delayed or waiting job due now. A workflow's wait ends as timed out. */
  run(queue: string, id: Key): Promise<JobHandle>;
  discard(queue: string, id: Key, options?: { code?: string }): Promise<JobHandle>;
  /** Returns the matching jobs in the order of their ids, and fetches each page when it is reached. */
  jobs(queue: string, options?: ListOptions): AsyncIterableIterator<JobHandle>;
  counts(queue: string): Promise<JobCounts>;
  /** Stops deliveries from the queue. Running jobs go on, and submissions are accepted. */
  pause(queue: string): Promise<{ queue: string; paused: boolean }>;
  resume(queue: string): Promise<{ queue: string; paused: boolean }>;
  /** Cancels the selected jobs that are queued, waiting or running, and returns their number. */
  cancelJobs(queue: string, selection: Selection): Promise<number>;
  /** Discards the selected jobs that are quarantined, and returns their number. */
  discardJobs(queue: string, selection: Selection): Promise<number>;
  /** Makes the selected jobs that are delayed or waiting due now, and returns their number. */
  runJobs(queue: string, selection: Selection): Promise<number>;
  /** Starts a replay of the matching quarantined jobs, which goes on in the server. */
  replayJobs(queue: string, options?: BulkReplayOptions): Promise<BulkReplayRecord>;
  /**
   * Sends up to 1 MiB of JSON (default: null) to the job's `steps.signal` of this name. The signal may arrive before the job waits, and may
   * be sent again. Rejects with the code `job_conflict` if the value differs from an earlier one, `too_late` after the wait's timeout, or
   * `job_ended`. A value that would arrive as another type, such as a `Date` or any other instance of a class, is a `TypeError`.
   */
  signal(queue: string, id: Key, name: string, value?: unknown): Promise<PartRecord>;
  /**
   * Adds up to 1 MiB of JSON (default: null) to the job's inbox. `steps.receive` takes the messages of a channel once each, in order. Rejects
   * with the code `inbox_full`, `job_ended`, or `job_conflict` if the message's id is known with another value. Checks the value as `signal` does.
   */
  send(queue: string, id: Key, channel: string, value?: unknown, options?: SendOptions): Promise<void>;
  /** Returns all parts of a job, ordered by type and then by name as text. */
  parts(queue: string, id: Key, options?: PartsOptions): Promise<PartRecord[]>;
  /** Creates a queue with default settings, unless it exists. */
  createQueue(queue: string): Promise<void>;
  /** Creates or updates a schedule. The call is idempotent, so an application can make it at every start. */
  setSchedule(queue: string, name: string, schedule: NewSchedule): Promise<ScheduleRecord>;
  /** Creates or updates a schedule with the queue, the kind and the options of a task. */
  setSchedule<Payload>(task: Task<Payload>, name: string, schedule: TaskSchedule<NoInfer<Payload>>): Promise<ScheduleRecord>;
  schedule(queue: string, name: string, options?: { payload?: boolean }): Promise<ScheduleRecord>;
  schedules(queue: string): Promise<ScheduleRecord[]>;
  pauseSchedule(queue: string, name: string): Promise<ScheduleRecord>;
  resumeSchedule(queue: string, name: string): Promise<ScheduleRecord>;
  /** Submits the schedule's job now, in addition to the regular ticks. */
  runSchedule(queue: string, name: string, options?: { id?: Key }): Promise<JobHandle>;
  deleteSchedule(queue: string, name: string): Promise<void>;
  /** Replaces all limits of a queue. */
  setLimits(queue: string, limits: NewLimits): Promise<LimitsRecord>;
  limits(queue: string): Promise<LimitsRecord>;
  deleteLimits(queue: string): Promise<void>;
  /** Makes any other call of the HTTP API, with retries. */
  call<Answer = unknown>(method: string, path: string, body?: object): Promise<Answer>;
}

export class HoldfastError extends Error {
  protected constructor();
  /** The HTTP status, or 0 if the server did not respond. */
  status: number;
  code: string;
  retryable: boolean;
  /** The seconds of the response's `Retry-After`, or 0. */
  retryAfter: number;
  /** Whether the account, the memory or the disk is full. */
  noRoom: boolean;
}

/** The error for a batch in which some jobs were not submitted. `status` and `code` come from the first failure. */
export class BatchError extends HoldfastError {
  private constructor();
  /** A handle or an error for each job, in order. */
  results: (JobHandle | Error)[];
}

export class JobFailed extends Error {
  private constructor();
  job: JobRecord;
  state: "quarantined" | "cancelled" | "discarded";
  /** The code of the job's error, else its state. */
  code: string;
}

/** A client of `pg` with an open transaction. */
export interface Connection {
  query(text: string, values: unknown[]): Promise<{ rows: unknown[] }>;
}

/** An open PostgreSQL transaction: of `pg` or anything with such a `query`, or of Knex, Drizzle, postgres.js, Kysely or Sequelize. */
export type Transaction =
  | Connection
  | { query(text: string, values: unknown[]): PromiseLike<unknown> }
  | { raw: unknown; queryBuilder: unknown }
  | { execute: unknown; transaction: unknown }
  | { unsafe: unknown }
  | { executeQuery: unknown }
  | { afterCommit: unknown };

export interface EnqueueOptions {
  /** Default: `holdfast_outbox`. It may name a schema, as in `shop.holdfast_outbox`. */
  table?: string;
  /** Default: true. */
  tracing?: boolean;
}

/** Inserts a job into the outbox table, and returns its id. The job is submitted if the caller's transaction commits. */
export function enqueue(connection: Transaction, queue: string, job: NewJob, options?: EnqueueOptions): Promise<string>;

/** Inserts a signal for a job into the outbox table. It is sent after the job's own row, if the caller's transaction commits. */
export function enqueueSignal(connection: Transaction, queue: string, id: Key, name: string, value?: unknown, options?: { table?: string }): Promise<void>;

/** Inserts a message for a job's inbox into the outbox table. A repeat with the same `options.id` adds nothing. */
export function enqueueMessage(connection: Transaction, queue: string, id: Key, channel: string, value?: unknown, options?: { id?: Key; table?: string }): Promise<void>;

/** Inserts a cancel of a job into the outbox table. The dispatcher needs a key without scopes to publish it. */
export function enqueueCancel(connection: Transaction, queue: string, id: Key, options?: { force?: boolean; table?: string }): Promise<void>;

/** `probe` and `run` may return `{ sha256, size }` to record a checksum. */
export interface Effect {
  /** Returns whether the result exists. Only called if an earlier attempt reserved the key. */
  probe(key: string): unknown;
  /** Writes the result to a temporary location. Without `publish`, `place` is the key itself. */
  run(place: string): unknown;
  /** Moves the result to its key, atomically. */
  publish?(place: string, key: string): unknown;
}

export interface WaitOptions {
  /** The time-out, counted from the start of the wait. Default and limit: 400 days. */
  seconds?: Seconds;
}

export interface GatherOptions extends WaitOptions {
  /** Returns a `ChildError` in place of each failed child's output. The error stays even if the child is replayed. Default: false. */
  allowFailures?: boolean;
  /** Cancels the open children at the timeout, or when the handler ends first. Default: false. */
  cancel?: boolean;
  /** Aborting the signal rejects the call with the signal's reason, and cancels the open children. */
  signal?: AbortSignal;
}

export interface ReceiveOptions<Value = unknown> extends WaitOptions {
  /** The channel. Default: the call's name. */
  of?: string;
  /** The result after the timeout. */
  default?: Value;
  /** Aborting the signal rejects the call with the signal's reason. For a timeout, use `seconds`: `AbortSignal.timeout` is rejected. */
  signal?: AbortSignal;
}

/** The events that a select waits for: 1 to 100 different names in all. */
export interface SelectOptions<Name extends string = string> extends WaitOptions {
  channels?: readonly Name[];
  signals?: readonly Name[];
}

/** The event that has won a select. */
export interface Selected<Name extends string = string, Value = unknown> {
  /** The channel or the signal. */
  name: Name;
  value: Value;
}

export interface StepOptions<Result = unknown> {
  /** Default: the job's. */
  maxAttempts?: number;
  /** Default: the job's. */
  backoff?: Backoff;
  /** The time limit of one attempt of the step, which then aborts the step's `job.signal`. Default: the job's timeout applies. */
  timeoutSeconds?: Seconds;
  /**
   * Compensates the step after a cancel or `steps.rollback`, as a recorded step with this step's options. `key` is the undo's own idempotency
   * key. `result` is undefined if the step ran out of attempts. Once a step with an undo has begun, it goes on to its outcome.
   */
  undo?(key: string, result: Result | undefined): unknown;
  /** Aborting the signal rejects the call with the signal's reason. A step without an undo also has its `job.signal` aborted, and is not retried. */
  signal?: AbortSignal;
}

/** The type that a parent's `gather` returns for a child whose handler returns `T`. */
type Gathered<T> = unknown extends T ? T : T extends void ? null : T;

type ReturnedBy<Child> = "~types" extends keyof Child ? (Child extends { "~types"?: { returned: infer Value } } ? Gathered<Value> : unknown) : unknown;

/**
 * The durable calls in a handler of `worker.workflow`. Each delivery runs the handler from its first line. Results, failures and their order are
 * recorded, so `try`, `Promise.race` and the like take the same path in every run. Calls are matched by name. A name has 1 to 128 letters,
 * digits and characters of `._-@+:=`, and may be used once per run.
 *
 * A job that only waits occupies no worker: its pending calls reject with `Suspended`. After a cancel, no new call begins.
 */
export interface Steps {
  /**
   * Runs `code` unless its outcome is recorded. The code runs at least once: pass `key` to other services as an idempotency key.
   * The result may hold JSON, `undefined`, bigints, `Date`, `Map`, `Set`, `URL`, `Uint8Array`,
   * `Buffer`, Temporal values and `JobHandle`; anything else is an `invalid_output`. A failed step is retried while other branches go on.
   * Only a permanent error, or the error of the last attempt, is thrown. Inside `code`, the job's `attempt`, `signal` and checkpoint are
   * the step's own.
   */
  run<Result>(name: string, code: (key: string) => Result, options?: StepOptions<Awaited<Result>>): Promise<Awaited<Result>>;
  /** Returns the idempotency key of the step with this name. */
  key(name: string): string;
  /**
   * Lets begun steps finish, cancels the unfinished children, and runs the due undos in reverse order. Other pending calls then reject with
   * `Permanent`: `rolled_back`.
   */
  rollback(): Promise<void>;
  /** Waits for up to 400 days. */
  sleep(name: string, seconds: Seconds): Promise<void>;
  /**
   * Returns the value of a signal, without checking its type. After the timeout, returns `default`, or rejects with `Permanent`:
   * `wait_timed_out`. With `of`, the call waits for the signal of that name, and a timeout leaves the signal open for another wait.
   */
  signal<Value = unknown>(name: string, options?: WaitOptions & { default?: Value; of?: string }): Promise<Value>;
  /**
   * Takes the next message of a channel from the job's inbox, without checking its type. After the timeout, returns `default`, or rejects
   * with `Permanent`: `wait_timed_out`. No other wait may be pending beside it: use `select`.
   */
  receive<Value = unknown>(name: string, options?: ReceiveOptions<Value>): Promise<Value>;
  /**
   * Returns the message or signal that the server accepted first, or null after the timeout. Other events stay unread, and a signal wins
   * once in a round. No other wait may be pending beside it.
   */
  select<Value = unknown, const Name extends string = string>(name: string, options: SelectOptions<Name>): Promise<Selected<Name, Value> | null>;
  /**
   * Adds the jobs as the children `NAME.0`, `NAME.1` and so on, up to 10,000, and returns their handlers' results in order. Rejects with
   * `Permanent`: `child_failed` or `wait_timed_out`.
   */
  gather<Jobs extends readonly FollowUp[] | []>(name: string, jobs: Jobs, options?: GatherOptions & { allowFailures?: false }): Promise<{ -readonly [At in keyof Jobs]: ReturnedBy<Jobs[At]> }>;
  gather<Jobs extends readonly FollowUp[] | []>(name: string, jobs: Jobs, options: GatherOptions): Promise<{ -readonly [At in keyof Jobs]: ReturnedBy<Jobs[At]> | ChildError }>;
}

/** The entry for a failed child in the result of a gather. */
export class ChildError extends Error {
  private constructor();
  /** Null if the child's queue has been purged or deleted since. */
  queue: string | null;
  id: string | null;
  state: "quarantined" | "cancelled" | "discarded";
  /** The code of the child's error, else its state. */
  code: string;
}

/** One attempt at a job, as handlers and middleware get it. In a test, `testJob` builds one. */
export interface Job<Payload = unknown> {
  readonly id: string;
  readonly queue: string;
  readonly kind: string | null;
  /** An idempotency key for calls to other services: `queue/id`, or a key derived from the workflow that added the job. */
  readonly key: string;
  readonly attempt: number;
  /** The job's own attempt limit, else the handler's, else the default. Null for a plain message. */
  readonly maxAttempts: number | null;
  /** The time of the submission. Null for a plain message. */
  readonly created: Date | null;
  /** The `runAt` of the submission, if it had one. */
  readonly runAt: Date | null;
  /** The time after which no attempt starts. Null for a job without `expiresSeconds`. */
  readonly expiresAt: Date | null;
  /** The time of the tick, for a job of a schedule. */
  readonly scheduledAt: Date | null;
  /** The job whose `steps.gather` added this job as a child. */
  readonly parent: { readonly queue: string; readonly id: string } | null;
  readonly payload: Payload;
  readonly payloadVersion: number;
  readonly group: string | null;
  readonly metadata: Readonly<Record<string, string>>;
  /** The job's timeout, else the handler's. */
  readonly timeoutSeconds: number | null;
  readonly lastCheckpoint: string | null;
  /** Aborted with `Stopped` when the handler should stop. Stop by throwing: returning means success. A cancel does not abort a workflow's. */
  readonly signal: AbortSignal;
  /** True after SIGTERM, Ctrl-C or `worker.stop()`. A long handler can then save a checkpoint and throw `new Snooze(0)`. */
  readonly stopping: boolean;
  /** Produces the job's result unless an earlier attempt did, and returns its key. */
  effect(key: string, steps: Effect): Promise<string>;
  /** Saves up to 1 KiB of progress. The next attempt gets it as `lastCheckpoint`. */
  checkpoint(text: string): Promise<void>;
  /** Reports the job's progress without waiting. The latest value is sent within a second, and before the attempt ends. */
  progress(progress: Progress): void;
  /** Adds a job that is submitted atomically with this job's success, and never otherwise. Returns the new job's id. The limit is 100. */
  followUp(job: FollowUp): string;
}

/** The job passed to a handler of `worker.workflow`. A follow-up with this job's id continues the job, with new parts and keys. */
export interface WorkflowJob<Payload = unknown> extends Job<Payload> {
  readonly steps: Steps;
  /**
   * Leaves the handler with `Suspended`, and continues the job with this payload. No later call begins. The job keeps its group, unique key,
   * metadata and other options.
   */
  continueWith(payload: Payload, options?: Omit<SubmitOptions, "replace">): never;
}

export type Handler<Payload = unknown> = (job: Job<Payload>) => unknown;

/**
 * Runs at least once, for up to 5 minutes, before a job is quarantined or expires. The job has no steps, follow-ups, effects or checkpoints
 * here. If `decode` throws, its payload is the plain JSON.
 */
export type FailureHook<Payload = unknown> = (job: Job<Payload>, error: LastFailure) => unknown;

export interface HandlerOptions<Payload = unknown> {
  /** The time limit of one attempt, unless the job has its own. Default: none. */
  timeoutSeconds?: Seconds;
  /** The delays between attempts, unless the job has its own backoff. */
  backoff?: Backoff;
  /** The maximum number of attempts, unless the job has its own limit. */
  maxAttempts?: number;
  /** Decodes the payload's integers beyond 2^53 as bigints. Otherwise, an integer that would lose precision is an `invalid_payload`. */
  bigints?: boolean;
  /** Stores the handler's return value (up to 1 MiB of JSON) as the job's output. Always on for a workflow's child. Default: false. */
  output?: boolean;
  /** Checks or converts the payload. If it throws, the job is quarantined as `invalid_payload`. */
  decode?(payload: unknown): Payload | Promise<Payload>;
  /** Default: the worker's. */
  onFailure?(job: Job<Payload>, error: LastFailure): unknown;
}

export interface OnOptions<Payload = unknown> extends HandlerOptions<Payload> {
  /** The payload versions that the handler takes. Default: that of the task, or 1. */
  versions?: number[];
}

export interface HandleOptions<Payload = unknown> extends OnOptions<Payload> {
  /** Gives the handler `job.steps`, as `worker.workflow` does. */
  workflow?: boolean;
}

/** The options of a task's jobs. An option at the call wins. A function that returns no group or no key is a `TypeError`. */
export interface TaskDefaults<Payload = unknown> extends Omit<JobOptions, "group" | "uniqueKey"> {
  group?: Key | null | ((payload: Payload) => Key);
  uniqueKey?: Key | ((payload: Payload) => Key);
}

export interface DeclaredTaskOptions<Payload = unknown> extends TaskDefaults<Payload> {
  queue: string;
  /** Makes the task's handler store its return value as the job's output. */
  output?: boolean;
}

/** The handler's options, and defaults for the task's jobs. */
export interface TaskOptions<Payload = unknown> extends HandlerOptions<Payload>, Omit<TaskDefaults<Payload>, keyof HandlerOptions> {
  /** Default: the worker's first queue. */
  queue?: string;
}

type Decoding<Payload> = TaskOptions<Payload> & { decode(payload: unknown): Payload | Promise<Payload> };

type Json = string | number | boolean | null | undefined | void | readonly Json[] | { readonly [key: string]: Json };

/** Replaces a payload's member whose type would not survive JSON. No value is assignable to `NotJson`, which causes a type error. */
export interface NotJson {
  "JSON cannot carry this type: use plain data, or give the task a decode option": never;
}

type Lossy = bigint | symbol | ReadonlySet<unknown> | ReadonlyMap<unknown, unknown> | { toJSON(): unknown } | ((...values: never[]) => unknown);

/** The values of `T` that reach the handler unchanged. */
export type Sendable<T> = unknown extends T ? T : T extends Json ? T : T extends Lossy ? NotJson : { [Key in keyof T]: Sendable<T[Key]> };

/** The type `T` after a round trip through JSON. For example, a `Date` becomes a string. */
export type Received<T> = unknown extends T ? T : T extends Json ? T : T extends { toJSON(): infer Plain } ? Plain : { [Key in keyof T]: Received<T[Key]> };

/** Submits jobs of one kind. Its handler need not be in this process. */
export interface Task<Payload = unknown, Output = unknown, Returned = unknown> {
  readonly queue: string;
  readonly kind: string;
  submit(payload: Payload, options?: JobOptions): Promise<JobHandle<Output>>;
  /** Submits a job with these options for each payload. */
  submitMany(payloads: Iterable<Payload>, options?: SubmitOptions): Promise<JobHandle<Output>[]>;
  /** Builds a job without submitting it. `job.followUp` and `steps.gather` use the task's queue; calls with a queue argument use that queue. */
  newJob(payload: Payload, options?: JobOptions): TaskJob<Payload, Output, Returned>;
  /** Inserts a job into the outbox table, and returns its id. The job is submitted if the transaction commits. */
  enqueue(connection: Transaction, payload: Payload, options?: JobOptions & EnqueueOptions): Promise<string>;
}

/**
 * Wraps each attempt, and returns the result of `next`. The middleware added first is the outermost. After a timeout or a lost lease,
 * `next` rejects with `Stopped` even if the handler still runs. When a workflow waits, `next` rejects with `Suspended`, which is not a
 * failure.
 */
export type AttemptMiddleware = (job: Job, next: () => Promise<unknown>) => unknown;

export interface WorkerOptions {
  /** Default: 1. */
  concurrency?: number;
  /** Default: 30. */
  leaseSeconds?: Seconds;
  /** Default: 25. */
  stopSeconds?: Seconds;
  /** Shown in timelines. Default: host name and process id. */
  name?: string;
  /** Default: `console.warn`. */
  log?(line: string): void;
  /**
   * Maximum number of handlers that still run after their attempt has ended. Above it, `run` rejects. Default: 10 times `concurrency`, at
   * least 100.
   */
  maxAbandoned?: number;
  middleware?: AttemptMiddleware[];
  /** Creates missing queues: the worker's queues at the start, and the queues of tasks and follow-ups on first use. Default: false. */
  createQueues?: boolean;
  /** Serves `GET /live` and `GET /ready` on `HOST:PORT` while the worker runs. Port 0 picks a free port. Default: off. */
  health?: string;
  /** The hook of the handlers that have none, and of jobs that no worker supports. */
  onFailure?: FailureHook;
}

export interface RunOptions {
  /** The subset of the worker's and its tasks' queues to serve: a list, or a string such as "urgent,bulk". */
  queues?: string | readonly string[];
}

export class Worker {
  /** A list of queues is served in strict order, and an object by weight, such as `{ urgent: 3, bulk: 1 }`. At most 16. */
  constructor(client: Client, queue: string | readonly string[] | Record<string, number>, options?: WorkerOptions);
  /** Adds the handler of a kind, by default for version 1. Throws if a version has a handler already. */
  on<Payload>(kind: string | null, handler: Handler<Payload>, options?: OnOptions<Payload>): this;
  /** Adds the handler of a task from `client.task`. Throws if the worker does not serve the task's queue. */
  handle<Payload, Returned>(task: Task<Payload, unknown, Returned>, handler: (payload: Payload, job: WorkflowJob<Payload>) => NoInfer<Returned | PromiseLike<Returned>>, options: HandleOptions<NoInfer<Payload>> & { workflow: true }): this;
  handle<Payload, Returned>(task: Task<Payload, unknown, Returned>, handler: (payload: Payload, job: Job<Payload>) => NoInfer<Returned | PromiseLike<Returned>>, options?: HandleOptions<NoInfer<Payload>>): this;
  /** Adds a handler that takes the payload, and returns the task that submits its jobs. */
  task<Payload, Output>(kind: string, handler: (payload: Payload, job: Job<Payload>) => Output, options: Decoding<Payload> & { output: true }): Task<Payload, Received<Awaited<Output>>, Awaited<Output>>;
  task<Payload, Output = unknown>(kind: string, handler: (payload: Payload, job: Job<Payload>) => Output, options: Decoding<Payload> & { output?: false }): Task<Payload, undefined, Awaited<Output>>;
  task<Payload, Output = unknown>(kind: string, handler: (payload: Payload, job: Job<Payload>) => Output, options: Decoding<Payload>): Task<Payload, unknown, Awaited<Output>>;
  task<Payload = void, Output = unknown>(kind: string, handler: (payload: Payload, job: Job<Payload>) => Output, options: TaskOptions<Payload> & { output: true }): Task<Payload & Sendable<Payload>, Received<Awaited<Output>>, Awaited<Output>>;
  task<Payload = void, Output = unknown>(kind: string, handler: (payload: Payload, job: Job<Payload>) => Output, options?: TaskOptions<Payload> & { output?: false }): Task<Payload & Sendable<Payload>, undefined, Awaited<Output>>;
  task<Payload = void, Output = unknown>(kind: string, handler: (payload: Payload, job: Job<Payload>) => Output, options: TaskOptions<Payload>): Task<Payload & Sendable<Payload>, unknown, Awaited<Output>>;
  /** Adds a handler like `task`, which gets `job.steps`. The output keeps its types, as a step's result does. */
  workflow<Payload, Output>(kind: string, handler: (payload: Payload, job: WorkflowJob<Payload>) => Output, options: Decoding<Payload> & { output: true }): Task<Payload, Awaited<Output>, Awaited<Output>>;
  workflow<Payload, Output = unknown>(kind: string, handler: (payload: Payload, job: WorkflowJob<Payload>) => Output, options: Decoding<Payload> & { output?: false }): Task<Payload, undefined, Awaited<Output>>;
  workflow<Payload, Output = unknown>(kind: string, handler: (payload: Payload, job: WorkflowJob<Payload>) => Output, options: Decoding<Payload>): Task<Payload, unknown, Awaited<Output>>;
  workflow<Payload = void, Output = unknown>(kind: string, handler: (payload: Payload, job: WorkflowJob<Payload>) => Output, options: TaskOptions<Payload> & { output: true }): Task<Payload & Sendable<Payload>, Awaited<Output>, Awaited<Output>>;
  workflow<Payload = void, Output = unknown>(kind: string, handler: (payload: Payload, job: WorkflowJob<Payload>) => Output, options?: TaskOptions<Payload> & { output?: false }): Task<Payload & Sendable<Payload>, undefined, Awaited<Output>>;
  workflow<Payload = void, Output = unknown>(kind: string, handler: (payload: Payload, job: WorkflowJob<Payload>) => Output, options: TaskOptions<Payload>): Task<Payload & Sendable<Payload>, unknown, Awaited<Output>>;
  use(middleware: AttemptMiddleware): this;
  /** Runs jobs until `stop()`, SIGTERM or Ctrl-C. Rejects if the queue does not exist or the key is rejected. May be called again afterwards. */
  run(options?: RunOptions): Promise<void>;
  /** For tests: serves the queues of the worker and its tasks until no job is ready or running. Jobs that wait for a time or a signal remain. */
  drain(options?: RunOptions): Promise<void>;
  /** Stops claiming. Running jobs get `stopSeconds` to finish, and then go back to the queue. */
  stop(): void;
}

/** Quarantines the job: another attempt would fail the same way. */
export class Permanent extends Error {
  constructor(code: string, message?: string);
  code: string;
}

/** Fails this attempt and sets the delay before the next attempt. Without a delay, the backoff applies. */
export class RetryAfter extends Error {
  constructor(delay?: Delay, message?: string);
  seconds: number | null;
}

/**
 * Postpones the job without using up an attempt. Without a delay, the backoff's first delay applies. With `group`, no job of the job's group
 * starts before then.
 */
export class Snooze extends Error {
  constructor(delay?: Delay, options?: { group?: boolean });
  seconds: number | null;
  group: boolean;
}

export type LastFailureFields = Partial<Pick<LastFailure, "code" | "reason" | "message" | "errorType" | "step">> & { stack?: string | null };

/** The error that `onFailure` gets, with the message and the stack of the job's last error. A test can build one. */
export class LastFailure extends Error {
  constructor(fields?: LastFailureFields);
  /** After `max_attempts`, the code of the last attempt, such as `timeout` or `TypeError`. Otherwise the reason. */
  code: string;
  /** `max_attempts`, `worker_crashed`, `expired`, `unsupported`, or the code of a permanent error. */
  reason: string;
  /** The name of the last error's type. */
  errorType: string | null;
  /** The step of a workflow that the error came from. */
  step: string | null;
}

/** Unwinds a handler whose job continues in another delivery, as after a wait. Even if the handler catches the error, no further step runs. */
export class Suspended extends Snooze {
  private constructor();
}

/** Leaves the job for a worker that supports it, without using up an attempt. A handler or its `decode` can throw this error. */
export class Unsupported extends Error {}

export class Stopped extends Error {
  message: "lease_lost" | "cancelled" | "shutdown" | "timeout" | "unsupported";
}

/** Test doubles for a workflow's signals, messages and children in `runTwice`. */
export interface WorkflowStandIns {
  /** The values of the signals that arrive, by name. Waits for other signals time out. */
  signals?: Record<string, unknown>;
  /** The messages that arrive, in order, by channel. Further receives time out. A select gets the messages before the signals. */
  messages?: Record<string, readonly unknown[]>;
  /** The name of the wait, or of the step in its backoff, at which the job is cancelled. Its undos then run. */
  cancelAt?: string;
  /** Handlers for children, by kind. Other children run in the handlers of their tasks. A child fails by throwing `Permanent`. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- Each kind has a payload type of its own.
  children?: Record<string, Handler<any>>;
}

/**
 * For tests, without a server: runs a handler, then runs it again as if the worker had died before reporting success. For a workflow, the
 * worker also dies after each step's code has run but before the step is recorded. Sleeps end at once, and children run in the same way.
 */
export function runTwice<Payload>(handler: Handler<Payload>, payload: Payload, options?: { id?: Key; payloadVersion?: number; workflow?: false } & WorkflowStandIns): Promise<void>;
/** Runs a handler twice as a workflow. A step that throws is retried without a real delay, up to its last attempt. */
export function runTwice<Payload>(handler: (job: WorkflowJob<Payload>) => unknown, payload: Payload, options: { id?: Key; payloadVersion?: number; workflow: true } & WorkflowStandIns): Promise<void>;
/** Runs the handler of a task twice. */
export function runTwice<Payload>(handler: Task<Payload>, payload: Payload, options?: { id?: Key; payloadVersion?: number } & WorkflowStandIns): Promise<void>;

/**
 * For tests, without a server: builds a job's first attempt, to call a handler or middleware with. `members` replace the job's fields and
 * methods. Steps and effects run once, and a wait rejects with `Suspended`.
 */
export function testJob<Payload>(payload: Payload, members?: Partial<Omit<WorkflowJob<Payload>, "payload">>): WorkflowJob<Payload>;
