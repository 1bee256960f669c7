// Generated from the admin API by: UPDATE_REFERENCE=1 cargo xtask test --only 'test(reference)'

/** The reason that a node does not count towards a majority */
export type Absence = "unreachable" | "halted" | "hung" | "full" | "no_leader" | "behind" | "drained" | "low_on_space";

export type AcceptedLoss = {
  /** Intact partitions whose record partition 0 had lost, and which are now attached again */
  attached: number[];
  /** Number of partitions that are still to be attached */
  attaching?: number | null;
  /** Messages dropped because their bodies are lost, by queue */
  dropped: { [key: string]: number };
  /** Number of messages kept from the in-memory state; null if the log in Redis was used unchanged */
  kept?: number | null;
};

/** A managed account */
export type Account = {
  /** Account number, 12 digits */
  account: string;
  created: string;
  /** Number of access keys */
  keys: number;
  /** The account's partition, if that partition is unavailable. `usage` is then unknown, and shown as zero */
  missing_partitions?: number[];
  name: string;
  /** The limits of which the account uses 95 % or more */
  near_limits: Limit[];
  /** The account's request rates on this node */
  per_second: Activity;
  quotas: AccountQuotas;
  /** Whether the account is suspended, so that its requests are rejected */
  suspended: boolean;
  usage: AccountUsage;
};

export type AccountChange = {
  /** Limits to change; null removes a limit, and omitted limits do not change */
  quotas?: AccountQuotas | null;
  /** Whether to suspend the account, so that its requests are rejected */
  suspended?: boolean | null;
};

/** The matching jobs of one account */
export type AccountMatches = {
  /** Account number */
  account: string;
  /** For cancel and discard: every queue with unfinished children, at any depth, that would be cancelled too */
  child_queues?: string[] | null;
  /** Number of matching jobs */
  count: number;
  /** Every queue that has matches, largest count first */
  queues: QueueMatches[];
  /** The name of the account, if it is managed */
  tenant?: string | null;
  /** Pass this value as `until` with the action, to exclude jobs that have arrived or changed since the count */
  until: number;
};

/** Limits of an account; a field that is missing or null means no limit */
export type AccountQuotas = {
  /** Bytes stored */
  bytes?: number | null;
  /** Messages in flight */
  in_flight?: number | null;
  /** Messages in all queues */
  messages?: number | null;
  /** Queues and topics */
  queues?: number | null;
  /** Requests per second on each node */
  requests_per_second?: number | null;
};

/** Usage of an account */
export type AccountUsage = {
  /** Bytes in the archives of topics; missing if there are none */
  archived_bytes?: number;
  /** Bytes without the archives of topics, which make way for other data */
  bytes: number;
  in_flight: number;
  messages: number;
  /** Queues and topics */
  queues: number;
};

export type Accounts = {
  /** With `details`: the keys of the managed accounts */
  access_keys?: Key[] | null;
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  /** With `details`, for admins only: the operators */
  operators?: Operator[] | null;
  tenants: Account[];
  unmanaged: UnmanagedAccount[];
};

export type ActiveAccount = {
  account: string;
  /** The name of the account, if the account is managed */
  name?: string | null;
  per_second: Activity;
};

/** Request rates of an account on this node, per second, averaged over the last few seconds */
export type Activity = {
  bytes_in: number;
  bytes_out: number;
  empty_receives: number;
  receives: number;
  refused: number;
  requests: number;
  sends: number;
};

export type ActivityList = {
  accounts: ActiveAccount[];
};

/** Why a request failed, for programs and people. */
export type AdminError = {
  /** The cause of the failure. */
  cause: string;
  /** A stable, machine-readable error code. */
  code: string;
  /** With the code `changed`: the present values of the fields that differ from the condition. */
  current?: { [key: string]: unknown };
  /** The field of the request's body that is wrong, as a JSON pointer such as /queues/0/name. */
  field?: string | null;
  /** A suggested fix. */
  hint: string;
  /** A description of the failure. */
  message: string;
  /** True if nobody can sign in, because the server has no token. */
  no_token?: boolean | null;
  /** True if the caller lacks the right to read bodies. */
  reads_bodies?: boolean | null;
  /** Whether a retry can succeed. */
  retryable: boolean;
  /** If the caller's rights are too few: the least role that may do this. */
  role?: Role | null;
  /** A stable name of the rule that the request broke, such as `filter_policy`. It is more specific than `code`. */
  rule?: string | null;
  /** The limits of the rule, and the offending value. */
  values?: RuleValues | null;
};

/** `ended`: the job was cancelled, discarded or too old; `unknown`: the events of its end are not kept */
export type AttemptOutcome = "running" | "succeeded" | "failed" | "snoozed" | "suspended" | "lost" | "ended" | "unknown";

export type AuditLog = {
  /** The time until which notes may be missing, if the log has dropped any */
  dropped_until?: string | null;
  /** The `after` of the next page, if there are older notes */
  next?: number | null;
  notes: AuditNote[];
  /** The number of notes on all pages */
  total: number;
};

export type AuditNote = {
  /** The number of the account that the note is about */
  account?: string | null;
  /** The code of the action. Notes of other releases can have other codes. */
  action: string;
  /** The caller that performed the action, and the caller's authentication method */
  actor: string;
  at: string;
  /** Whether the call came through the data port, in which case the actor is an access key */
  by_client: boolean;
  /** The changed values and the outcome, in English */
  detail: string;
  /** Whether the call was rejected, and so changed nothing */
  rejected: boolean;
  target: string;
  /** The name of that account, if the account is managed */
  tenant?: string | null;
};

export type BackupReport = {
  /** The id of the backup: 1 to 64 letters, digits and hyphens */
  backup: string;
};

/** `denied`: the queue's policy refuses the topic; `queue_type`: the queue is FIFO and the topic is not */
export type BlockedBy = "denied" | "queue_type";

/** A FIFO group whose first message has failed, or has been in flight for 15 minutes without a renewal */
export type BlockedGroup = {
  /** Seconds for which the next message has waited */
  blocked_seconds: number;
  /** Failed attempts and expired leases of the first message */
  failures: number;
  group: string;
  /** The sequence number of the first message */
  sequence: number;
  /** The state of the first message: in_flight or visible; for a job also retrying, unsupported, sleeping or quarantined */
  state: string;
  /** Messages that wait behind the first message */
  waiting: number;
};

/** The action to apply. `run` applies to queued and waiting jobs, `cancel` also to running jobs, and `replay` and `discard` to quarantined jobs */
export type BulkJobAction = "run" | "replay" | "cancel" | "discard";

export type BulkReplay = {
  canary: number;
  code: string | null;
  group: string | null;
  kind: string | null;
  max: number | null;
  payload_version: number | null;
  quarantined: number;
  rate: number | null;
  replayed: number;
  /** Jobs that stay in quarantine, because their parents no longer want them, their lifetime is over, or another job holds their unique key */
  skipped: number;
  /** Once the replay has ended: `skipped` by reason, which is `not_wanted`, `expired`, `key_taken`, or `changed` for jobs that have left the quarantine since */
  skipped_by_reason?: { [key: string]: number };
  started: string;
  status: "running" | "completed" | "cancelled" | "stopped";
  succeeded: number;
  to_replay: number;
};

/** The details of an error. */
export type CallError = {
  /** The earliest time from which a replay can start, if the requested time is earlier */
  archive_begins?: string | null;
  cause: string;
  code: string;
  hint: string;
  message: string;
  /** True if a quota, the memory or the disk is full. A workflow can then wait for `room` */
  no_room?: boolean | null;
  retryable: boolean;
  /** The state of the job, if there is one */
  state?: string | null;
};

export type Changed = {
  /** Always `done` */
  status: string;
};

/** A child whose queue was purged or deleted counts as discarded, unless it had succeeded */
export type ChildCounts = {
  cancelled: number;
  discarded: number;
  quarantined: number;
  queued: number;
  running: number;
  succeeded: number;
  waiting: number;
};

export type ChosenIssuer = {
  /** The name of an issuer */
  issuer: string;
};

/** A job that is leased to a worker. A plain message has only the required fields and the payload. */
export type ClaimedJob = {
  /** True from a replay with `accept_path` until the job next records or waits */
  accepts_divergence?: boolean | null;
  attempt: number;
  /** The waits between attempts. */
  backoff?: {
    /** The factor by which each wait grows, from 1 to 100; 2 by default */
    factor: number | null;
    /** The first wait, up to 7 days; 5 by default */
    first_seconds: number | null;
    /** The largest fraction of a wait that is randomly subtracted, from 0 to 1; 0.5 by default */
    jitter: number | null;
    /** The longest wait, up to 7 days; by default 900, or the first if that is longer */
    max_seconds: number | null;
  } | null;
  /** Submissions that ran nothing, because this job holds their unique key in quarantine */
  blocked_submissions?: number | null;
  /** The payload, if it is any other text */
  body?: string;
  /** Whether the worker should stop */
  cancel: boolean;
  /** True if the job was cancelled, and its worker has yet to stop; only in lists, and when one job is shown */
  cancel_requested?: boolean | null;
  /** True from the cancel of a job with `undos` or `cleanup` until the job ends */
  cancelling?: boolean | null;
  checkpoint: string | null;
  /** Its children by state; not in lists */
  children?: ChildCounts | null;
  /** True if a 0.4.0 library has run the job with the option `cleanup`, so that a cancel needs a worker */
  cleanup?: boolean | null;
  /** Number of times the job has continued with a follow-up of its own id */
  continuations?: number | null;
  /** Leases that expired in a row */
  crashes?: number;
  created?: string | null;
  /** For the idempotency keys of steps. It changes with the payload, unless a replay keeps the steps, and whenever the job continues */
  digest?: string | null;
  /** Number of times the job was replayed */
  epoch?: number;
  error?: {
    class: "transient" | "permanent" | "unsupported";
    code: string;
    /** The name of the error's type; only with `payload=true` */
    error_type?: string | null;
    /** Null for an operator who may not read bodies */
    message: string | null;
    /** The stack trace; only with `payload=true` */
    stack?: string | null;
  } | null;
  /** The code of the last error, also if `error.code` is `max_attempts` */
  error_code?: string | null;
  /** The time after which no attempt starts */
  expires_at?: string | null;
  expires_seconds?: number | null;
  /** The step in which the last error occurred, until the job ends; only in lists, and when one job is shown */
  failed_step?: string | null;
  /** The failed attempts that count against `max_attempts`; unlike `attempt`, it leaves out crashes */
  failures?: number | null;
  /** The server's feature level, by which a worker recognises a server that is too old for it */
  feature_level?: number;
  group: string | null;
  /** True if a failure hook will run when the job fails for good; only in lists, and when one job is shown */
  has_failure_hook?: boolean | null;
  id: string;
  /** Replaces the job's queue and id in idempotency keys; present if the submitting job set a key */
  key?: string | null;
  kind: string | null;
  /** Number of calls from workers that no longer held the lease */
  late_calls?: number;
  lease: string;
  lease_until: string;
  max_attempts?: number;
  metadata: { [key: string]: string };
  /** Present while only the job's failure hook is left to run: the state that follows the hook */
  next_state?: string | null;
  /** Present if the job has failed for good. The worker must run only its failure hook, and then report `succeed`, or `fail` if the hook has failed */
  on_failure?: boolean | null;
  /** The length of its output, if it has one */
  output_bytes?: number | null;
  /** Whether the submission or schedule set `max_attempts`, so that a handler's limit does not apply */
  own_max_attempts?: boolean;
  parent?: ParentJob | null;
  /** Number of the job's steps, children, signals and timers; not in lists */
  parts?: number | null;
  /** True if the job has succeeded and its parts were removed early, because the account was short of capacity */
  parts_forgotten?: boolean | null;
  /** The payload, if it is JSON */
  payload?: unknown;
  payload_version?: number;
  /** A worker's progress. Each report replaces the previous report. */
  progress?: {
    done?: number | null;
    /** Up to 256 bytes */
    text?: string | null;
    total?: number | null;
  } | null;
  queue: string;
  /** Number of repeated submissions */
  repetitions?: number;
  result?: {
    key: string;
    sha256?: string | null;
    size?: number | null;
    state: "reserved" | "saved";
  } | null;
  /** Present if the parent needs the job's output */
  returns?: boolean | null;
  run_at?: string | null;
  /** The effect of running this one job now. The wait that would end is `waiting_for`; only in lists, and when one job is shown */
  run_effect?: "makes_due" | "retries_step" | "checks_again" | "ends_sleep" | "times_out_signal" | "times_out_message" | "times_out_select" | "times_out_children" | null;
  running?: RunningAttempt | null;
  /** The name of the schedule that submitted it */
  schedule?: string | null;
  /** The time of the tick that submitted it, or of the call that ran the schedule */
  scheduled_at?: string | null;
  /** The steps whose undos have not run, because the job was discarded or was cancelled with `force`; not in lists */
  skipped_undos?: string[] | null;
  state: "queued" | "running" | "waiting" | "quarantined" | "succeeded" | "cancelled" | "discarded";
  /** The steps that have begun and have no outcome yet */
  steps?: ClaimedStep[];
  timeout_seconds?: number | null;
  /** The steps whose undos a cancel would run, or has yet to run. Empty if a cancelled job has nothing left to undo; not in lists */
  undos?: string[] | null;
  /** The steps that have begun and have no outcome yet, as far as a worker has reported them; not in lists or claims */
  unfinished_steps?: UnfinishedStep[] | null;
  unique_key?: string | null;
  /** Present with a `unique_key` */
  unique_until?: string | null;
  /** Number of messages in the job's inbox; for a job that has ended, those that it never read */
  unread?: number | null;
  wait?: CurrentWait | null;
  /** Present while the job is waiting, and different for each of its waits; only in lists, and when one job is shown */
  wait_id?: string | null;
  /** The names of the job's pending waits, and of the wait that woke it */
  wait_names?: string[];
  waiting_for?: WaitingFor | null;
  /** All pending waits, earliest deadline first, also while the job runs; not in a claim, and only the first 3 in a list */
  waits?: WaitingFor[] | null;
  /** Total number of waits, if `waits` is truncated */
  waits_total?: number | null;
  /** The name of the wait that last woke the job, until the job is suspended again */
  woken_by?: string | null;
};

export type ClaimedJobs = {
  jobs: ClaimedJob[];
};

/** A step that has no outcome yet, for the worker that continues it */
export type ClaimedStep = {
  /** Number of failed attempts */
  attempts: number;
  checkpoint: string | null;
  /** False while the step's backoff runs */
  due: boolean;
  /** Whether crashes or a timeout have ended the step for good; the worker records it as failed without running it */
  interrupted: boolean;
  name: string;
};

export type Config = {
  /** Queues declared in the configuration file */
  queues: DeclaredQueue[];
  schema: string;
  settings: Setting[];
  /** The options whose secrets are easy to guess */
  weak_secrets?: string[];
};

/** A page of the console, whose address is /console/SCREEN/NAMES?QUERY */
export type ConsolePage = {
  /** The further segments of the path, such as an account and a queue */
  names: string[];
  query: { [key: string]: string };
  screen: string;
};

export type CopyChoice = {
  /** The partition whose copy is served from now on */
  partition: number;
  /** Account number (12 digits) or name */
  tenant: string;
};

export type CreatedCredential = {
  /** Account number; null for an operator */
  account?: string | null;
  /** The creator of the credential, as named in the audit log */
  created_by?: string | null;
  expires?: string | null;
  kind: CredentialKind;
  /** The name of the operator or role, or the id of the key */
  name: string;
  /** The callers that acted as the requested operator */
  through: string[];
};

/** The operators, access keys and roles that exist and were created through an operator */
export type CreatedCredentials = {
  /** Credentials that the operator created, changed or restored, directly or through other operators. Includes the credentials of earlier operators with the same name */
  credentials: CreatedCredential[];
  /** Number of operators, keys and roles on the server with no recorded creator */
  unknown_creators: number;
};

export type CreatedWebhook = {
  /** The ARN of the webhook's subscription */
  arn: string;
};

export type CredentialKind = "operator" | "key" | "role";

/** Present if a stored schedule probably does not tick as its author expects. A new schedule with such times is rejected. */
export type CronWarning = {
  /** The parts of `message` that are not about ambiguous days */
  advice: string[];
  /** A spelling that requires both, or `cron` itself if the days are not ambiguous; null if no date matches both, and for an interval */
  both: string | null;
  /** A spelling of what the schedule does: it ticks when the day or the weekday matches. It is `cron` itself if the days are not ambiguous, and empty for an interval */
  either: string;
  message: string;
};

/** The reason why a job is not running now; only in lists, and when one job is shown */
export type CurrentWait = {
  /** Number of children that are queued, running or waiting; not in the list of one queue */
  children?: number | null;
  /** True if the job is snoozed while its kind keeps failing, as a worker's circuit breaker does; only in lists, and in the admin API's own pages */
  held_back?: boolean | null;
  /** The name of the signal, the channel, the sleep, the gather, or the step that is retried */
  name?: string | null;
  /** Number of further waits */
  others?: number | null;
  reason: "retry" | "unsupported" | "snoozed" | "scheduled" | "room" | "children" | "signal" | "message" | "sleep" | "limit" | "group_held" | "paused" | "on_failure";
  /** The time at which the job is due, or at which its wait times out */
  until?: string | null;
};

export type DataDisk = {
  /** Identifies the machine and its file system, until the machine restarts */
  file_system: string;
  /** The free space that the node needs to keep accepting sends, including its reserve */
  keep_free_bytes: number;
};

export type DataDiskList = {
  /** One item for each node that responds; empty over Redis */
  disks: DataDisk[];
  /** Whether every node accepts the parameter `data_keys` of a backup */
  sends_data_keys?: boolean;
};

export type DeadLetterSource = {
  account: string;
  max_receive_count: number;
  name: string;
};

export type DeclaredQueue = {
  account: string;
  name: string;
  origin: string;
};

export type DefinedAccount = {
  /** Account number, 12 digits */
  account: string;
  name: string;
  /** Quotas to set; an import keeps those that are missing or null */
  quotas?: AccountQuotas;
};

export type DefinedQueue = {
  account: string;
  /** Attributes as for SetQueueAttributes */
  attributes?: { [key: string]: string };
  /** Limits as for PUT /limits/{queue}; without them an import leaves those of the queue as they are */
  limits?: QueueLimits | null;
  name: string;
  /** Tags of a new queue. Of an existing queue, an import sets only `holdfast:max-wait-seconds`, the acceptable wait */
  tags?: { [key: string]: string };
};

export type DefinedRole = {
  /** The number of a managed account, or of one in `tenants` */
  account: string;
  /** The name of an issuer in `auth.issuers` */
  issuer: string;
  /** By default 43200 */
  max_session_seconds?: number | null;
  name: string;
  /** Permissions; if empty, everything is allowed */
  scopes?: string[];
  subjects: string[];
};

export type DefinedSchedule = {
  account: string;
  name: string;
  queue: string;
  /** The body of PUT /schedules/{queue}/{name} */
  settings: { [key: string]: unknown };
};

export type DefinedSubscription = {
  /** Attributes as for SetSubscriptionAttributes */
  attributes?: { [key: string]: string };
  endpoint: string;
  /** A protocol of SNS, or `webhook` as for POST /webhook/{topic} */
  protocol: string;
};

export type DefinedTopic = {
  account: string;
  /** Retention of the archive in seconds; 0 deletes the archive. Without this field and an ArchivePolicy, an import leaves the archive as it is */
  archive?: number | null;
  /** Attributes as for SetTopicAttributes */
  attributes?: { [key: string]: string };
  name: string;
  /** An export leaves out webhooks that have a secret, or credentials in their URL */
  subscriptions?: DefinedSubscription[];
  tags?: { [key: string]: string };
};

export type Definitions = {
  queues?: DefinedQueue[];
  roles?: DefinedRole[];
  schedules?: DefinedSchedule[];
  /** holdfast.definitions/v1 */
  schema: string;
  tenants?: DefinedAccount[];
  topics?: DefinedTopic[];
  /** What an export leaves out; an import ignores this */
  warnings?: string[];
};

export type DeletedAccount = {
  /** Account number */
  deleted: string;
  /** The partitions from which a second copy of the account was also deleted */
  second_copies: number[];
};

/** The delivery state of a queue */
export type Delivery = {
  name: string;
  state: QueueState;
};

/** A reason that a message is not delivered */
export type DeliveryCause = {
  /** A code such as `wrong_type` or `queue_missing`; the guide to topics lists all codes */
  code: string;
  /** The value, type or spelling that the message has */
  found?: string | null;
  /** The key of the filter policy */
  key?: string | null;
  /** The type that `operator` needs */
  needs?: string | null;
  /** The filter operator that needs a value of another type */
  operator?: string | null;
};

/** Messages that could not be added to a subscription's queue, all for the same cause */
export type DeliveryFailure = {
  /** The same reason in machine-readable form */
  causes?: DeliveryCause[];
  /** Number of messages */
  messages: number;
  /** The reason that the message is not delivered, in English */
  reason?: string | null;
  /** The delivery result */
  result: MatchResult;
};

export type DeliveryState = "visible" | "delayed" | "in_flight";

/** Numbers of published messages at one subscription, by delivery result */
export type DeliveryTotals = {
  /** Messages added to the subscription's dead-letter queue instead */
  dead_lettered: number;
  /** Messages added to the subscription's queue; for a webhook, messages that its endpoint has accepted */
  delivered: number;
  /** Messages that were not added to any queue, or left a webhook's queue undelivered */
  dropped: number;
  /** Copies that were evicted after their delivery to a default queue that nobody reads */
  evicted: number;
  /** The dead-lettered and dropped messages, by cause */
  failures: DeliveryFailure[];
  /** Messages that did not match the subscription's filter policy */
  filtered: number;
};

/** A difference between the imported document and the server */
export type Difference = {
  action: string;
  /** New values by name */
  changes: { [key: string]: unknown };
  /** The account, ACCOUNT/ROLE, ACCOUNT/QUEUE, ACCOUNT/TOPIC or ACCOUNT/QUEUE/SCHEDULE */
  target: string;
};

export type Differences = {
  /** The warnings about changes that need `confirm`, because they end sessions, shorten the retention of a queue or archive that has messages, or add a setting that has no effect or misleads */
  destructive?: string[];
  differences: Difference[];
  dry_run: boolean;
  /** In a dry run: the errors that a real import would report. Account quotas are not checked */
  refusals?: string[];
  /** Warnings about imported definitions that the SQS API would reject, and about changes that delete messages or end sessions */
  warnings?: string[];
};

/** The durability of a write at the time that the write is acknowledged */
export type Durability = "synced" | "unsynced" | "memory" | "unknown";

/** A failed attempt before the last one */
export type EarlierError = {
  at: string;
  /** Starts again at 1 after a replay */
  attempt: number;
  code: string;
  message: string;
};

/** An expiring access key or operator token */
export type ExpiringCredential = {
  expires: string;
  /** The label of the key */
  label?: string | null;
  /** Days from the credential's creation to its expiry, rounded to the nearest day */
  lifetime_days: number;
  /** The access key id, or the name of the operator */
  name: string;
  /** The key or operator that was created to replace this credential */
  replaced_by?: string | null;
  /** The operator to create as a replacement */
  successor?: SuccessorOperator | null;
};

/** One page of an export; the export is complete only when `next` is null */
export type ExportPage = {
  /** Distinguishes this queue from earlier and later queues of the same name */
  incarnation: number;
  /** The messages, in the format that ReceiveMessage returns and `holdfast import` reads */
  messages: unknown[];
  /** `after` for the next page; null on the last page. An empty page may still be followed by another page */
  next?: number | null;
  /** Messages that are left out because their stored content cannot be read */
  unreadable: number;
  /** The last sequence number included */
  until: number;
  /** The messages that wait behind replays; export those of the first page after the queue's own messages */
  withheld?: WithheldRange[];
};

export type FilterScope = "attributes" | "body";

export type FindResults = {
  /** Whether there are more matches than `results` lists */
  has_more: boolean;
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  /** The value of `after` that continues the search, if the search timed out before covering all jobs and messages */
  next?: string | null;
  /** At most 20, exact matches first */
  results: Found[];
};

/** Something that needs attention */
export type Finding = {
  age_seconds: number;
  /** The age in English, such as "for 3 min"; absent if `message` states the age */
  age_text?: string | null;
  /** Seconds by which a clock is ahead; negative if the clock is behind */
  ahead_seconds?: number | null;
  /** The code's own Prometheus alert; the catch-all alerts cover the others */
  alert?: string | null;
  /** Seconds that the archive reaches back */
  archived_seconds?: number | null;
  /** The id of the backup from which the whole deployment was restored */
  backup?: string | null;
  /** Seconds since the last backup was reported; absent if no backup was reported */
  backup_age_seconds?: number | null;
  /** Seconds for which the oldest due message has waited, if that is too long */
  behind_seconds?: number | null;
  /** Number of blocked groups in the queue; absent if they were not counted */
  blocked_groups?: number | null;
  cause?: WebhookCause | null;
  /** The option that raises the limit of one account or address */
  client_option?: string | null;
  code: FindingCode;
  /** Number of messages, jobs, requests, keys or other items that the finding is about; for `throttled`, per second */
  count?: number | null;
  credential?: ExpiringCredential | null;
  /** The dead-letter queue that cannot be used */
  dead_letter_queue?: string | null;
  /** The code of the jobs' last error */
  error_code?: string | null;
  /** True if the dead-letter queue exists, but its RedriveAllowPolicy excludes the queue */
  excluded?: boolean | null;
  /** Number of failed deliveries of the blocking message */
  failures?: number | null;
  /** The file in which the node saved the dropped entries */
  file?: string | null;
  /** Seconds until the oldest message reaches the end of the retention period */
  first_expires_in_seconds?: number | null;
  free_bytes?: number | null;
  /** The blocked message group */
  group?: string | null;
  in_flight?: number | null;
  /** The name of an issuer of tokens */
  issuer?: string | null;
  /** The state of the jobs. With the queue, `kind` and `error_code`, the state selects these jobs in the job list */
  job_state?: string | null;
  /** The ids of up to 3 jobs that this worker runs */
  jobs?: string[];
  /** Whether the dropped messages are kept in the queue `holdfast.dropped`; otherwise they are lost */
  kept?: boolean | null;
  /** The kind of the jobs */
  kind?: string | null;
  /** The status or error of the last failed request to the webhook, or the reason that a replay failed, in English */
  last_error?: string | null;
  level: FindingLevel;
  limit?: FindingLimit | null;
  /** The reason that the responding node has no link to this node */
  link_fault?: LinkFault | null;
  /** The cause for which messages were or will be dropped or lost, as in docs/reference/loss-rules.md */
  loss?: string | null;
  max?: number | null;
  /** The acceptable wait that is set on the queue, in seconds */
  max_wait_seconds?: number | null;
  /** The problem in English, worded to follow the name of the subject. Absent in a response from version 0.4.0 */
  message?: string | null;
  /** The id of the replay, as in the list of operations */
  operation?: string | null;
  /** Number of operators that use the issuer, and so cannot sign in on the node */
  operators?: number | null;
  /** The option that raises the resource's capacity, or that names the certificate */
  option?: string | null;
  /** The console page with the details */
  page?: ConsolePage | null;
  /** The `EndingPoint` since which the subscription receives no new messages */
  paused_since?: string | null;
  /** The address of the other node in a conflict */
  peer?: string | null;
  /** Increase in visible messages per minute; absent while their number falls */
  per_minute?: number | null;
  /** Number of requests that the resource rejected within the last minute */
  refusals?: number | null;
  /** A POSIX shell command that fixes the problem or shows its cause; the command never deletes anything */
  remedy?: string | null;
  /** Duration for which finished jobs are remembered */
  remembered_seconds?: number | null;
  /** A shared resource, as in docs/reference/resources.md */
  resource?: string | null;
  /** Seconds for which the archive should keep a message */
  retention_seconds?: number | null;
  /** Number of roles that use the issuer, and so cannot be assumed on the node */
  roles?: number | null;
  /** The round-trip time from the node to a majority of the cluster */
  round_trip_millis?: number | null;
  /** Anchor in docs/operations/runbooks.md */
  runbook: string;
  /** The names of up to 10 schedules that were deleted with the queue; `count` includes the others. A name repeats if its schedule was deleted more than once */
  schedules?: string[];
  /** The ids of the missing seal keys, where the ids are known */
  seal_keys?: string[];
  /** Seconds until the disk is full at the current rate, or until the certificate or credential expires */
  seconds_left?: number | null;
  /** The sequence number of the message that blocks the group */
  sequence?: number | null;
  /** Time at which this node first saw the problem; for lost messages, the time of the last loss */
  since: string;
  /** The queue that the dead letters came from, if there is only one such queue */
  source?: string | null;
  subject: FindingSubject;
  sync_millis?: number | null;
  /** The numbers in the Redis hash tags of the orphaned logs */
  tags?: number[] | null;
  /** Number of findings that this entry represents. More than three findings with the same code are merged into the most severe and oldest of them */
  total: number;
  /** The URL of the webhook. Credentials and the query are masked; for a viewer, so is the path */
  url?: string | null;
  /** Usage of a limit, or bytes of memory */
  used?: number | null;
  /** The case that `message` describes, if the code has several. Translations select their wording by this name */
  variant?: string | null;
  visible?: number | null;
  /** Number of messages that wait for the webhook */
  waiting?: number | null;
  /** The worker that runs the oldest running job of the queue, or of `group` */
  worker?: string | null;
};

/** The kind of problem that a finding reports; later versions add codes */
export type FindingCode = "wait_exceeded" | "unread" | "undeleted" | "growing" | "stalled" | "paused" | "expiring" | "messages_dropped" | "group_blocked" | "dead_letter_queue_unusable" | "new_dead_letters" | "dead_letters" | "messages_removed" | "missing_queue" | "subscription_blocked" | "restore_paused" | "replay_stopped" | "archive_trimmed" | "webhook_failing" | "public_url_missing" | "retrying" | "unsupported" | "crash_loop" | "quarantine" | "blocked_submissions" | "long_cancel" | "contents_lost" | "jobs_forgotten" | "runs_skipped" | "schedule_refused" | "disk_low" | "disk_full" | "slow_disk" | "contents_damaged" | "writes_lost" | "weak_durability" | "backup_overdue" | "memory_low" | "account_limit" | "throttled" | "overloaded" | "server_errors" | "queues_unwatched" | "incomplete" | "account_suspended" | "key_expiring" | "token_expiring" | "key_expired" | "token_expired" | "encryption_lapsed" | "keys_unencrypted" | "keys_rejected" | "seal_key" | "webhook_locked" | "sessions_refused" | "issuer_missing" | "issuer_failing" | "expired_signatures" | "certificate" | "no_leader" | "frequent_elections" | "node_down" | "node_behind" | "node_removed" | "no_vote" | "slow_link" | "last_good_copy" | "clone_refused" | "node_is_clone" | "two_clusters" | "links_insecure" | "redis_down" | "no_replica" | "entries_dropped" | "no_majority" | "no_witnesses" | "replicas_below_majority" | "second_copy" | "orphan_log" | "partition_unavailable" | "clock_skew" | "unknown";

/** The severity of a finding. critical: requests are rejected, or messages are about to be lost; held: a state that an operator chose */
export type FindingLevel = "critical" | "held" | "warning";

/** A quota of an account */
export type FindingLimit = "queues" | "messages" | "bytes" | "in_flight" | "other";

/** Everything that needs attention */
export type FindingList = {
  /** Whether every node and partition was checked */
  complete: boolean;
  /** Seconds until the first disk is full, at the rate of the last hour; null if no disk is filling */
  disk_seconds_left?: number | null;
  /** The findings, most severe first, then oldest first */
  findings: Finding[];
  /** False while this node cannot read its queues; findings about queues are then missing */
  knows_queues: boolean;
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  /** With code: the value of `after` for the next page; absent on the last page */
  next?: number | null;
  /** The responding node, under the name that findings use */
  node?: string | null;
  nodes: number;
  nodes_serving: number;
};

/** The object that a finding is about; empty for a single server, and for a whole deployment */
export type FindingSubject = {
  /** Account number, 12 digits */
  account?: string | null;
  /** The address of a node, or the name of an instance over Redis */
  node?: string | null;
  partition?: number | null;
  queue?: string | null;
  /** The address of a primary of Redis */
  shard?: string | null;
  /** The name of the account, if it is managed */
  tenant?: string | null;
  topic?: string | null;
};

export type FinishedRestore = {
  /** Account number, 12 digits */
  account: string;
  id: number;
  /** The partition that the account lives in */
  partition: number;
  /** Details of the restored data, if only some queues were restored */
  restored?: QueueRestoreResult | null;
};

export type Found = {
  account: string;
  /** The name of a queue, topic or schedule, or the id of a job or message */
  name: string;
  /** The queue of a schedule, job or message */
  queue?: string | null;
  /** The sequence number of a message */
  sequence?: number | null;
  /** The state of a job */
  state?: JobState | null;
  /** The name of the account, if it is managed */
  tenant?: string | null;
  type: FoundType;
};

export type FoundType = "queue" | "topic" | "schedule" | "job" | "message";

/** The body of `POST /api/v1/tenants/{tenant}/quarantine/{queue}/replay` that replays these jobs, and none that come later */
export type GroupReplay = {
  code: string;
  kind?: string | null;
  max: number;
  payload_version: number;
  until: string;
};

/** The result of moving or deleting messages */
export type Handled = {
  /** Number of messages in `sequences` that were moved or deleted */
  done: number;
  /** The next step for the messages that were skipped because they are in flight */
  hint?: string | null;
  /** With `until`: number of messages that stay because they have no queue to return to */
  left: number;
  /** With `until`: the operation that was started */
  operation?: Operation | null;
  /** The messages in `sequences` that were skipped */
  skipped: SkippedMessage[];
};

/** A group that may start no job now */
export type HeldGroup = {
  /** Null for the jobs without a group */
  group: string | null;
  /** `hold` if a worker has held the group back, and `rate` if the group is at its `rate_per_group` */
  reason: "hold" | "rate";
  /** The time at which the group may start a job */
  until: string;
  /** Number of the group's jobs and messages in the queue that are not running; null if the server does not count them, which can be the case for those without a group */
  waiting: number | null;
};

export type HeldGroups = {
  /** The groups by name */
  groups: HeldGroup[];
  /** The `after` of the next page; null on the last */
  next: string | null;
  /** Number of held groups on all pages */
  total: number;
};

/** One list for each metric, oldest point first; the last point is the present. A point is null if this node has no data for it */
export type History = {
  dead_lettered_per_second: (number | null)[];
  delayed: (number | null)[];
  deleted_per_second: (number | null)[];
  /** Start time of the first point */
  from: string;
  in_flight: (number | null)[];
  /** Partitions that are unavailable, and so are not covered */
  missing_partitions?: number[];
  /** 0 where there was no message */
  oldest_age_seconds: (number | null)[];
  received_per_second: (number | null)[];
  /** Seconds since `sampled` */
  sample_age_seconds: number;
  /** Time at which the statistics were sampled */
  sampled: string;
  sent_per_second: (number | null)[];
  step_seconds: number;
  visible: (number | null)[];
};

/** How far back a history goes */
export type HistoryPeriod = "15m" | "1h" | "4h" | "24h";

/** A message that a job's inbox has accepted */
export type InboxReceipt = {
  channel: string;
  id: string | null;
};

export type Invitation = {
  /** Name of the cluster */
  name: string;
  schema: string;
  /** The secret of the cluster, encrypted for the holder of the token */
  sealed: string;
  seeds: string[];
};

/** The status of an issuer from `auth.issuers` on the responding node */
export type Issuer = {
  /** The error of the last fetch; null if that fetch did not fail */
  failure?: string | null;
  /** Seconds since the keys were fetched; null if the keys were never fetched */
  fetched_seconds_ago?: number | null;
  /** Number of the issuer's keys that this node has */
  keys: number;
  name: string;
  /** Whether people can sign in with this issuer */
  sign_in: boolean;
  /** The `iss` claim of the issuer's tokens */
  url: string;
  /** Whether roles can use this issuer */
  workloads: boolean;
};

export type IssuerList = {
  issuers: Issuer[];
};

/** A job and its current state. */
export type Job = {
  /** True from a replay with `accept_path` until the job next records or waits */
  accepts_divergence?: boolean | null;
  attempt: number;
  /** The waits between attempts. */
  backoff?: {
    /** The factor by which each wait grows, from 1 to 100; 2 by default */
    factor: number | null;
    /** The first wait, up to 7 days; 5 by default */
    first_seconds: number | null;
    /** The largest fraction of a wait that is randomly subtracted, from 0 to 1; 0.5 by default */
    jitter: number | null;
    /** The longest wait, up to 7 days; by default 900, or the first if that is longer */
    max_seconds: number | null;
  } | null;
  /** Submissions that ran nothing, because this job holds their unique key in quarantine */
  blocked_submissions?: number | null;
  /** True if the job was cancelled, and its worker has yet to stop; only in lists, and when one job is shown */
  cancel_requested?: boolean | null;
  /** True from the cancel of a job with `undos` or `cleanup` until the job ends */
  cancelling?: boolean | null;
  /** Its children by state; not in lists */
  children?: ChildCounts | null;
  /** True if a 0.4.0 library has run the job with the option `cleanup`, so that a cancel needs a worker */
  cleanup?: boolean | null;
  /** Number of times the job has continued with a follow-up of its own id */
  continuations?: number | null;
  /** Leases that expired in a row */
  crashes: number;
  created: string | null;
  /** Number of times the job was replayed */
  epoch: number;
  error: {
    class: "transient" | "permanent" | "unsupported";
    code: string;
    /** The name of the error's type; only with `payload=true` */
    error_type?: string | null;
    /** Null for an operator who may not read bodies */
    message: string | null;
    /** The stack trace; only with `payload=true` */
    stack?: string | null;
  } | null;
  /** The code of the last error, also if `error.code` is `max_attempts` */
  error_code?: string | null;
  /** The time after which no attempt starts */
  expires_at?: string | null;
  expires_seconds?: number | null;
  /** The step in which the last error occurred, until the job ends; only in lists, and when one job is shown */
  failed_step?: string | null;
  group?: string | null;
  /** True if a failure hook will run when the job fails for good; only in lists, and when one job is shown */
  has_failure_hook?: boolean | null;
  id: string;
  /** Replaces the job's queue and id in idempotency keys; present if the submitting job set a key */
  key?: string | null;
  kind: string | null;
  /** Number of calls from workers that no longer held the lease */
  late_calls: number;
  max_attempts: number;
  /** Present while only the job's failure hook is left to run: the state that follows the hook */
  next_state?: string | null;
  /** The length of its output, if it has one */
  output_bytes?: number | null;
  parent?: ParentJob | null;
  /** Number of the job's steps, children, signals and timers; not in lists */
  parts?: number | null;
  /** True if the job has succeeded and its parts were removed early, because the account was short of capacity */
  parts_forgotten?: boolean | null;
  payload_version: number;
  /** A worker's progress. Each report replaces the previous report. */
  progress?: {
    done?: number | null;
    /** Up to 256 bytes */
    text?: string | null;
    total?: number | null;
  } | null;
  queue: string;
  /** Number of repeated submissions */
  repetitions: number;
  result: {
    key: string;
    sha256?: string | null;
    size?: number | null;
    state: "reserved" | "saved";
  } | null;
  /** Present if the parent needs the job's output */
  returns?: boolean | null;
  run_at: string | null;
  /** The effect of running this one job now. The wait that would end is `waiting_for`; only in lists, and when one job is shown */
  run_effect?: "makes_due" | "retries_step" | "checks_again" | "ends_sleep" | "times_out_signal" | "times_out_message" | "times_out_select" | "times_out_children" | null;
  running?: RunningAttempt | null;
  /** The name of the schedule that submitted it */
  schedule?: string | null;
  /** The time of the tick that submitted it, or of the call that ran the schedule */
  scheduled_at?: string | null;
  /** The steps whose undos have not run, because the job was discarded or was cancelled with `force`; not in lists */
  skipped_undos?: string[] | null;
  state: "queued" | "running" | "waiting" | "quarantined" | "succeeded" | "cancelled" | "discarded";
  timeout_seconds?: number | null;
  /** The steps whose undos a cancel would run, or has yet to run. Empty if a cancelled job has nothing left to undo; not in lists */
  undos?: string[] | null;
  /** The steps that have begun and have no outcome yet, as far as a worker has reported them; not in lists or claims */
  unfinished_steps?: UnfinishedStep[] | null;
  unique_key?: string | null;
  /** Present with a `unique_key` */
  unique_until?: string | null;
  /** Number of messages in the job's inbox; for a job that has ended, those that it never read */
  unread?: number | null;
  wait?: CurrentWait | null;
  /** Present while the job is waiting, and different for each of its waits; only in lists, and when one job is shown */
  wait_id?: string | null;
  waiting_for?: WaitingFor | null;
  /** All pending waits, earliest deadline first, also while the job runs; not in a claim, and only the first 3 in a list */
  waits?: WaitingFor[] | null;
  /** Total number of waits, if `waits` is truncated */
  waits_total?: number | null;
  /** The name of the wait that last woke the job, until the job is suspended again */
  woken_by?: string | null;
};

export type JobAction = "run" | "cancel" | "replay" | "discard";

/** An action on `jobs`, or on all jobs that match `filter` */
export type JobActionRequest = {
  /** Makes a replay let the next run of each workflow depart from its recorded path */
  accept_path?: boolean | null;
  /** The action to apply to the jobs */
  action: BulkJobAction;
  /** The filter that was counted */
  filter?: JobCriteria | null;
  /** Makes a replay of `jobs` skip children that their parent no longer needs; a replay by `filter` always skips them */
  if_wanted?: boolean | null;
  /** 1 to 1,000 jobs */
  jobs?: NamedJob[] | null;
  /** Maximum number of jobs per second */
  rate?: number | null;
  /** `until` of the count; required with `filter` */
  until?: number | null;
};

export type JobAttempt = {
  attempt: number;
  /** Whether an earlier attempt had already saved the result */
  found_result: boolean;
  /** Time for which the worker held the job, or has held it so far */
  millis: number;
  outcome: AttemptOutcome;
  reason?: string | null;
  /** Whether this attempt saved the result */
  saved_result: boolean;
  worker?: string | null;
};

export type JobContents = {
  checkpoint?: string | null;
  /** Up to 9 failures before the last one, oldest first; empty once the job has ended */
  earlier_errors: EarlierError[];
  error_message?: string | null;
  /** The type of the last error; null once the job has ended */
  error_type?: string | null;
  /** The job's message group */
  group?: string | null;
  /** The payload as text, exactly as it was submitted; submit a copy with it as `body` */
  input?: string | null;
  /** Empty once the job has ended */
  metadata: { [key: string]: string };
  /** The job's return value, as JSON text */
  output?: string | null;
  progress_text?: string | null;
  result?: JobResult | null;
  /** The stack trace of the last error; null once the job has ended */
  stack?: string | null;
  unique_key?: string | null;
};

/** Jobs by state; of the filters, only `tenant` and `queue` apply */
export type JobCounts = {
  cancelled: number;
  discarded: number;
  quarantined: number;
  queued: number;
  running: number;
  succeeded: number;
  waiting: number;
};

/** A filter for unfinished jobs. An absent field matches every job; an empty field is rejected */
export type JobCriteria = {
  /** Only jobs of this group */
  group?: string | null;
  /** Only jobs whose input contains this text, ignoring case; needs the right to read bodies */
  input?: string | null;
  /** Only jobs of this kind */
  kind?: string | null;
  /** Only jobs with this payload version */
  payload_version?: number | null;
  /** Only jobs of this queue */
  queue?: string | null;
  /** Only jobs with this error code; `max_attempts` selects all jobs that have used up their attempts */
  reason?: string | null;
  /** Only jobs that the schedule with this name has submitted */
  schedule?: string | null;
  /** queued, running, waiting or quarantined */
  state?: string | null;
  /** Only jobs whose id contains this text, ignoring case */
  text?: string | null;
  /** Only jobs that have unread messages in their inbox */
  unread?: boolean;
  /** Only jobs with this wait reason: retry, unsupported, on_failure, snoozed, scheduled, room, children, signal, message, sleep, or suspended for any of the last five */
  wait?: string | null;
};

/** The fields of a job that only a parent or a child has. */
export type JobDetail = {
  /** True from a replay with `accept_path` until the job next records or waits */
  accepts_divergence?: boolean | null;
  account: string;
  /** The actions that the job's state allows */
  actions: JobAction[];
  age_seconds: number;
  attempt: number;
  attempts: JobAttempt[];
  /** The waits between attempts. */
  backoff?: {
    /** The factor by which each wait grows, from 1 to 100; 2 by default */
    factor?: number | null;
    /** The first wait, up to 7 days; 5 by default */
    first_seconds?: number | null;
    /** The largest fraction of a wait that is randomly subtracted, from 0 to 1; 0.5 by default */
    jitter?: number | null;
    /** The longest wait, up to 7 days; by default 900, or the first if that is longer */
    max_seconds?: number | null;
  } | null;
  /** True if the job was cancelled, and its worker has yet to stop; only in lists, and when one job is shown */
  cancel_requested?: boolean | null;
  /** True from the cancel of a job with `undos` or `cleanup` until the job ends */
  cancelling?: boolean | null;
  /** Seconds since the job's last event */
  changed_seconds_ago: number;
  /** Its children by state; not in lists */
  children?: ChildCounts | null;
  /** True if a 0.4.0 library has run the job with the option `cleanup`, so that a cancel needs a worker */
  cleanup?: boolean | null;
  created: string;
  /** Number of times the job was replayed */
  epoch?: number;
  /** The code of the job's last error, even if `reason` is `max_attempts` */
  error_code?: string | null;
  /** The first 8 and the last 56 stored events, plus the events that they imply; repeated submissions come last */
  events: JobEvent[];
  /** The time after which no attempt starts */
  expires_at?: string | null;
  /** The lifetime that the job was submitted with */
  expires_seconds?: number | null;
  /** The step in which the last error occurred, until the job ends; only in lists, and when one job is shown */
  failed_step?: string | null;
  group?: string | null;
  /** True if a failure hook will run when the job fails for good; only in lists, and when one job is shown */
  has_failure_hook?: boolean | null;
  /** The input is deleted when the job ends */
  has_input: boolean;
  id: string;
  is_cancel_requested: boolean;
  kind?: string | null;
  /** Latest time until which the server remembers the ended job */
  known_until?: string | null;
  /** The sender, the queue, up to four workers, and one lane shared by all further workers */
  lanes: JobLane[];
  /** Number of calls from workers that no longer held the job */
  late_calls: number;
  max_attempts: number;
  /** Present while only the job's failure hook is left to run: the state that follows the hook */
  next_state?: JobState | null;
  /** The job's return value as JSON text; only with `output`, and if the job has one */
  output?: string | null;
  output_bytes?: number | null;
  parent?: ParentJob | null;
  /** Number of the job's steps, children, signals and timers; not in lists */
  parts?: number | null;
  /** True if the job has succeeded and its parts were removed early, because the account was short of capacity */
  parts_forgotten?: boolean | null;
  payload_version: number;
  /** The latest progress reported by the job's worker */
  progress?: JobProgress | null;
  queue: string;
  /** The code of the job's last failure, or the reason that the job was quarantined or discarded */
  reason?: string | null;
  /** Number of times that the job was submitted again */
  repetitions: number;
  replays: number;
  result_state?: JobResultState | null;
  /** Null without `reveal` */
  revealed?: JobContents | null;
  run_at?: string | null;
  /** The effect of running this one job now. The wait that would end is `waiting_for`; only in lists, and when one job is shown */
  run_effect?: "makes_due" | "retries_step" | "checks_again" | "ends_sleep" | "times_out_signal" | "times_out_message" | "times_out_select" | "times_out_children" | null;
  running?: RunningAttempt | null;
  /** The schedule that submitted the job */
  schedule?: string | null;
  /** The steps whose undos have not run, because the job was discarded or was cancelled with `force`; not in lists */
  skipped_undos?: string[] | null;
  state: JobState;
  /** The name of the account, if it is managed */
  tenant?: string | null;
  /** Time limit for one attempt: the job's own limit, or else the limit of its last handler */
  timeout_seconds?: number | null;
  /** Time from the job's creation to its end */
  took_millis?: number | null;
  /** The steps whose undos a cancel would run, or has yet to run. Empty if a cancelled job has nothing left to undo; not in lists */
  undos?: string[] | null;
  /** The steps that have begun and have no outcome yet, as far as a worker has reported them; not in lists or claims */
  unfinished_steps?: UnfinishedStep[] | null;
  /** Number of messages in the job's inbox; for a job that has ended, those that it never read */
  unread?: number | null;
  wait?: CurrentWait | null;
  /** Present while the job is waiting, and different for each of its waits; only in lists, and when one job is shown */
  wait_id?: string | null;
  waiting_for?: WaitingFor | null;
  /** All pending waits, earliest deadline first, also while the job runs; not in a claim, and only the first 3 in a list */
  waits?: WaitingFor[] | null;
  /** Total number of waits, if `waits` is truncated */
  waits_total?: number | null;
  /** The name of the wait that last woke the job, until the job is suspended again */
  woken_by?: string | null;
};

export type JobEvent = {
  /** Time since the previous event; null for the first event, and for a repeated submission that is older than the previous event */
  after_millis?: number | null;
  at: string;
  attempt?: number | null;
  /** The number of the replay or continuation, or how often the job was submitted again */
  count?: number | null;
  event: JobEventType;
  /** The lane that the job came from, if the job changed lanes */
  from_lane?: number | null;
  /** The lane in which the event happened, as an index into `lanes` */
  lane: number;
  /** Number of events directly before this one that were not kept */
  left_out_before: number;
  /** The source that sent the job, or the worker that held it */
  name?: string | null;
  /** The outcome of that wait */
  outcome?: "received" | "elapsed" | "timed_out" | "ended" | "cancelled" | null;
  reason?: string | null;
  /** The delay of a `retry_scheduled`, `step_retry_scheduled`, `snoozed` or `wait_started` event */
  seconds?: number | null;
  /** The job's lane and state until the next event */
  then?: JobStretch | null;
  /** The type of the workflow's wait that the event has ended */
  wait?: "sleep" | "signal" | "children" | "room" | "retry" | "message" | "select" | null;
};

export type JobEventType = "job_created" | "outbox_published" | "enqueued" | "delivered" | "result_reserved" | "result_saved" | "succeeded" | "failed" | "retry_scheduled" | "snoozed" | "run_requested" | "wait_started" | "wait_ended" | "lease_expired" | "lease_regained" | "cancel_requested" | "cancelled" | "quarantined" | "replayed" | "discarded" | "duplicate_suppressed" | "continued" | "step_failed" | "step_retry_scheduled" | "path_changed" | "replaced" | "on_failure_due" | "on_failure_started" | "on_failure_ran" | "on_failure_failed";

/** The beginning of a job's input and of its last error message */
export type JobExcerpt = {
  /** The message of the job's last error, up to 256 bytes */
  error_message?: string | null;
  /** The first 256 bytes of the payload; null once the job has ended, if the payload is gone, or if the page has taken 5 s */
  input?: string | null;
  input_is_cut: boolean;
};

export type JobLane = {
  name?: string | null;
  type: JobLaneType;
};

export type JobLaneType = "sender" | "outbox" | "queue" | "worker" | "other_workers";

/** The job limits of a queue, as set by `PUT /api/v1/tenants/{tenant}/limits/{queue}` */
export type JobLimits = {
  concurrency?: number | null;
  concurrency_per_group?: number | null;
  /** Time after which a quarantined job is discarded */
  quarantine_seconds?: number | null;
  rate?: JobRate | null;
  /** The rate of each group */
  rate_per_group?: JobRate | null;
  /** Jobs and messages that count against `concurrency` */
  running: number;
};

export type JobList = {
  counts: JobCounts;
  /** Whether more queues have jobs than `queues` names */
  has_more_queues?: boolean;
  jobs: JobRow[];
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  /** `after` for the next page; null on the last page */
  next?: string | null;
  /** The names of up to 100 queues that have jobs */
  queues: string[];
  /** Duration for which a job is remembered after the job has finished */
  remembers_seconds: number;
  sample_age_seconds: number;
  /** With `input`: how many inputs were read. A page reads up to 2,000 in each partition, so even an empty page can have a `next` */
  searched?: number | null;
};

/** The number of matching jobs, in total and by account */
export type JobMatches = {
  /** The accounts that have matches */
  accounts: AccountMatches[];
  /** Number of matching jobs in all accounts */
  count: number;
};

/** The response to a worker's call: the job, or the plain message. */
export type JobOrMessage = Job | PlainMessage;

export type JobPage = {
  /** The jobs of the whole queue, by state */
  counts: { [key: string]: number };
  /** The other queued jobs */
  due: number;
  jobs: Job[];
  /** `after` of the next page, if there is one */
  next: string | null;
  paused: boolean;
  remembers_since: string;
  /** The queued jobs whose delay has not ended */
  scheduled: number;
};

export type JobProgress = {
  done?: number | null;
  total?: number | null;
};

export type JobRate = {
  jobs: number;
  per_seconds: number;
};

export type JobResult = {
  key: string;
  sha256?: string | null;
  size?: number | null;
};

export type JobResultState = "reserved" | "saved";

/** The fields of a job that only a parent or a child has. */
export type JobRow = {
  /** True from a replay with `accept_path` until the job next records or waits */
  accepts_divergence?: boolean | null;
  account: string;
  age_seconds: number;
  attempt: number;
  /** True if the job was cancelled, and its worker has yet to stop; only in lists, and when one job is shown */
  cancel_requested?: boolean | null;
  /** True from the cancel of a job with `undos` or `cleanup` until the job ends */
  cancelling?: boolean | null;
  /** Seconds since the job's last event */
  changed_seconds_ago: number;
  /** Its children by state; not in lists */
  children?: ChildCounts | null;
  /** True if a 0.4.0 library has run the job with the option `cleanup`, so that a cancel needs a worker */
  cleanup?: boolean | null;
  created: string;
  /** Number of times the job was replayed */
  epoch?: number;
  /** The code of the job's last error, even if `reason` is `max_attempts` */
  error_code?: string | null;
  /** The step in which the last error occurred, until the job ends; only in lists, and when one job is shown */
  failed_step?: string | null;
  group?: string | null;
  /** True if a failure hook will run when the job fails for good; only in lists, and when one job is shown */
  has_failure_hook?: boolean | null;
  id: string;
  kind?: string | null;
  max_attempts: number;
  /** Present while only the job's failure hook is left to run: the state that follows the hook */
  next_state?: JobState | null;
  parent?: ParentJob | null;
  /** Number of the job's steps, children, signals and timers; not in lists */
  parts?: number | null;
  /** True if the job has succeeded and its parts were removed early, because the account was short of capacity */
  parts_forgotten?: boolean | null;
  payload_version: number;
  queue: string;
  /** The code of the job's last failure, or the reason that the job was quarantined or discarded */
  reason?: string | null;
  /** Only with `reveal` */
  revealed?: JobExcerpt | null;
  /** The effect of running this one job now. The wait that would end is `waiting_for`; only in lists, and when one job is shown */
  run_effect?: "makes_due" | "retries_step" | "checks_again" | "ends_sleep" | "times_out_signal" | "times_out_message" | "times_out_select" | "times_out_children" | null;
  running?: RunningAttempt | null;
  /** The steps whose undos have not run, because the job was discarded or was cancelled with `force`; not in lists */
  skipped_undos?: string[] | null;
  state: JobState;
  /** The name of the account, if it is managed */
  tenant?: string | null;
  /** The steps whose undos a cancel would run, or has yet to run. Empty if a cancelled job has nothing left to undo; not in lists */
  undos?: string[] | null;
  /** The steps that have begun and have no outcome yet, as far as a worker has reported them; not in lists or claims */
  unfinished_steps?: UnfinishedStep[] | null;
  /** Number of messages in the job's inbox; for a job that has ended, those that it never read */
  unread?: number | null;
  wait?: CurrentWait | null;
  /** Present while the job is waiting, and different for each of its waits; only in lists, and when one job is shown */
  wait_id?: string | null;
  waiting_for?: WaitingFor | null;
  /** All pending waits, earliest deadline first, also while the job runs; not in a claim, and only the first 3 in a list */
  waits?: WaitingFor[] | null;
  /** Total number of waits, if `waits` is truncated */
  waits_total?: number | null;
  /** The name of the wait that last woke the job, until the job is suspended again */
  woken_by?: string | null;
};

/** An order of the job list. `longest_running` needs `state=running` */
export type JobSort = "longest_running";

export type JobState = "queued" | "running" | "waiting" | "quarantined" | "succeeded" | "cancelled" | "discarded";

export type JobStretch = {
  lane: number;
  state: JobStretchState;
};

/** A worker is silent from its last event until its lease expires */
export type JobStretchState = "waits" | "holds" | "silent" | "delayed" | "quarantined";

/** A job with its history. */
export type JobWithTimeline = {
  /** True from a replay with `accept_path` until the job next records or waits */
  accepts_divergence?: boolean | null;
  attempt: number;
  /** The waits between attempts. */
  backoff?: {
    /** The factor by which each wait grows, from 1 to 100; 2 by default */
    factor: number | null;
    /** The first wait, up to 7 days; 5 by default */
    first_seconds: number | null;
    /** The largest fraction of a wait that is randomly subtracted, from 0 to 1; 0.5 by default */
    jitter: number | null;
    /** The longest wait, up to 7 days; by default 900, or the first if that is longer */
    max_seconds: number | null;
  } | null;
  /** Submissions that ran nothing, because this job holds their unique key in quarantine */
  blocked_submissions?: number | null;
  /** The payload, if it is any other text */
  body?: string;
  /** True if the job was cancelled, and its worker has yet to stop; only in lists, and when one job is shown */
  cancel_requested?: boolean | null;
  /** True from the cancel of a job with `undos` or `cleanup` until the job ends */
  cancelling?: boolean | null;
  /** Its children by state; not in lists */
  children?: ChildCounts | null;
  /** True if a 0.4.0 library has run the job with the option `cleanup`, so that a cancel needs a worker */
  cleanup?: boolean | null;
  /** Number of times the job has continued with a follow-up of its own id */
  continuations?: number | null;
  /** Leases that expired in a row */
  crashes: number;
  created: string | null;
  /** Up to 9 failures before the last one, oldest first; only with `payload=true`, and until the job ends */
  earlier_errors?: EarlierError[];
  /** Number of times the job was replayed */
  epoch: number;
  error: {
    class: "transient" | "permanent" | "unsupported";
    code: string;
    /** The name of the error's type; only with `payload=true` */
    error_type?: string | null;
    /** Null for an operator who may not read bodies */
    message: string | null;
    /** The stack trace; only with `payload=true` */
    stack?: string | null;
  } | null;
  /** The code of the last error, also if `error.code` is `max_attempts` */
  error_code?: string | null;
  events_left_out: number;
  /** The time after which no attempt starts */
  expires_at?: string | null;
  expires_seconds?: number | null;
  /** The step in which the last error occurred, until the job ends; only in lists, and when one job is shown */
  failed_step?: string | null;
  group?: string | null;
  /** True if a failure hook will run when the job fails for good; only in lists, and when one job is shown */
  has_failure_hook?: boolean | null;
  id: string;
  /** Replaces the job's queue and id in idempotency keys; present if the submitting job set a key */
  key?: string | null;
  kind: string | null;
  last_repetition: string | null;
  /** Number of calls from workers that no longer held the lease */
  late_calls: number;
  max_attempts: number;
  /** Only with `payload=true`, and until the job ends */
  metadata?: { [key: string]: string } | null;
  /** Present while only the job's failure hook is left to run: the state that follows the hook */
  next_state?: string | null;
  /** The job's return value, if requested */
  output?: unknown;
  /** The length of its output, if it has one */
  output_bytes?: number | null;
  /** Whether the submission or schedule set `max_attempts`, so that a handler's limit does not apply */
  own_max_attempts: boolean;
  parent?: ParentJob | null;
  /** Number of the job's steps, children, signals and timers; not in lists */
  parts?: number | null;
  /** True if the job has succeeded and its parts were removed early, because the account was short of capacity */
  parts_forgotten?: boolean | null;
  /** The payload, if it is JSON */
  payload?: unknown;
  payload_version: number;
  /** A worker's progress. Each report replaces the previous report. */
  progress?: {
    done?: number | null;
    /** Up to 256 bytes */
    text?: string | null;
    total?: number | null;
  } | null;
  queue: string;
  /** Number of repeated submissions */
  repetitions: number;
  result: {
    key: string;
    sha256?: string | null;
    size?: number | null;
    state: "reserved" | "saved";
  } | null;
  /** Present if the parent needs the job's output */
  returns?: boolean | null;
  run_at: string | null;
  /** The effect of running this one job now. The wait that would end is `waiting_for`; only in lists, and when one job is shown */
  run_effect?: "makes_due" | "retries_step" | "checks_again" | "ends_sleep" | "times_out_signal" | "times_out_message" | "times_out_select" | "times_out_children" | null;
  running?: RunningAttempt | null;
  /** The name of the schedule that submitted it */
  schedule?: string | null;
  /** The time of the tick that submitted it, or of the call that ran the schedule */
  scheduled_at?: string | null;
  /** The steps whose undos have not run, because the job was discarded or was cancelled with `force`; not in lists */
  skipped_undos?: string[] | null;
  state: "queued" | "running" | "waiting" | "quarantined" | "succeeded" | "cancelled" | "discarded";
  timeline: TimelineEvent[];
  timeout_seconds?: number | null;
  /** The steps whose undos a cancel would run, or has yet to run. Empty if a cancelled job has nothing left to undo; not in lists */
  undos?: string[] | null;
  /** The steps that have begun and have no outcome yet, as far as a worker has reported them; not in lists or claims */
  unfinished_steps?: UnfinishedStep[] | null;
  unique_key?: string | null;
  /** Present with a `unique_key` */
  unique_until?: string | null;
  /** Number of messages in the job's inbox; for a job that has ended, those that it never read */
  unread?: number | null;
  wait?: CurrentWait | null;
  /** Present while the job is waiting, and different for each of its waits; only in lists, and when one job is shown */
  wait_id?: string | null;
  waiting_for?: WaitingFor | null;
  /** All pending waits, earliest deadline first, also while the job runs; not in a claim, and only the first 3 in a list */
  waits?: WaitingFor[] | null;
  /** Total number of waits, if `waits` is truncated */
  waits_total?: number | null;
  /** The name of the wait that last woke the job, until the job is suspended again */
  woken_by?: string | null;
};

/** The outcome of one call of an action on many jobs. */
export type JobsActionOutcome = {
  done: number;
  /** `after` of the next call, if more jobs match */
  next: string | null;
  /** The jobs among `done` that a cancel has not ended yet, because their worker has to stop or to run their undos */
  requested: number;
  /** Jobs that matched, and were left as they were */
  skipped: number;
  /** `skipped` by reason, which is `changed`, `gone`, `ended`, `wrong_state` or `workflow_waits` */
  skipped_by_reason: { [key: string]: number };
};

export type JoinQuestion = {
  /** The join request that `holdfast cluster join` derives from the token */
  question: string;
};

export type JoinToken = {
  expires_at_millis: number;
  schema: string;
  token: string;
};

export type KeptCopy = {
  /** Account number, 12 digits */
  account: string;
  /** The partitions whose copies are deleted */
  deleted: number[];
  partition: number;
  /** The move that switches to the kept copy; null if that copy was already being served */
  switch?: Move | null;
};

/** The response to a heartbeat. */
export type KeptLease = {
  /** Whether the worker should stop */
  cancel: boolean;
  /** True if the job was cancelled, and its handler should clean up */
  cancelling?: boolean | null;
  lease_until: string | null;
};

/** An access key, without its secret */
export type Key = {
  access_key_id: string;
  account: string;
  created: string;
  /** The creator of the key, as named in the audit log; null if the creator is not recorded */
  created_by?: string | null;
  /** Whether the key's secret is stored encrypted */
  encrypted: boolean;
  /** Whether the key has expired */
  expired: boolean;
  expires?: string | null;
  expires_in_seconds?: number | null;
  label?: string | null;
  /** Time of the key's last authenticated request on any node, to within a minute; null if no use is recorded */
  last_used?: string | null;
  /** Seconds since `last_used` */
  last_used_seconds?: number | null;
  /** Seconds from `created` to `expires` */
  lifetime_seconds?: number | null;
  /** Whether this node can decrypt the key's secret */
  readable: boolean;
  /** Permissions; if empty, everything is allowed */
  scopes: string[];
};

export type KeyChange = {
  /** The new expiry, in seconds from now; null for never. If the field is omitted, the expiry does not change */
  expires_in_seconds?: number | null;
  /** A description of the key's purpose; at most 100 characters. Null or an empty string removes the label */
  label?: string | null;
};

export type KeyEnd = {
  access_key_id: string;
  expires?: string | null;
  label?: string | null;
};

export type KeyList = {
  keys: Key[];
};

export type KeyWish = {
  /** Lifetime of the key; by default, the key never expires */
  expires_in_seconds?: number | null;
  /** A description of the key's purpose; at most 100 characters */
  label?: string | null;
  /** Permissions: admin, send:NAME or recv:NAME, where NAME is a queue or topic and may end in *; if empty, everything is allowed */
  scopes?: string[];
};

/** The last job of a schedule. */
export type LastJob = {
  /** The time of the job's tick, or of the call that ran the schedule */
  at: string;
  job_id: string;
};

/** The last job of a schedule */
export type LastRun = {
  /** Time at which the job was due, or was started with `run` */
  at: string;
  /** The id of the job */
  job_id: string;
  /** The state of the job; null if it is forgotten or cannot be read now */
  state?: string | null;
};

/** One of the limits of an account */
export type Limit = "queues" | "messages" | "bytes" | "in_flight" | "requests_per_second";

/** Limits on what a queue delivers. They hold across all workers and nodes. */
export type LimitsOfQueue = {
  /** Maximum number of jobs that run at once */
  concurrency: number | null;
  /** Maximum number of jobs of one group that run at once */
  concurrency_per_group: number | null;
  /** Time after which a quarantined job is discarded, from 1 second to 400 days */
  quarantine_seconds: number | null;
  queue: string;
  rate: QueueRate | null;
  /** The rate of each group. Jobs without a group are exempt */
  rate_per_group: QueueRate | null;
  /** Jobs and plain messages that are under a lease now */
  running: number;
};

/** The reason that a node has no link to a member of the cluster */
export type LinkFault = "name_unresolved" | "empty_node" | "other_node" | "other_cluster" | "refused" | "no_answer";

/** The destination of a subscription */
export type Match = {
  /** The same reason in machine-readable form */
  causes?: DeliveryCause[];
  /** The endpoint. Credentials in a URL are masked; for a viewer, so are the path and query */
  endpoint: string;
  /** A number that identifies the subscription within its topic */
  number: number;
  protocol: string;
  /** The queue that receives the messages; for a webhook, the webhook's own queue, which is hidden from viewers */
  queue?: string | null;
  /** The reason that the message is not delivered, in English */
  reason?: string | null;
  /** The delivery result */
  result: MatchResult;
  /** The name of the subscription's queue or consumer group, or else the endpoint */
  target: string;
  type: SubscriberType;
};

/** The delivery result of a published message at one subscription */
export type MatchResult = "delivered" | "filtered" | "dead_lettered" | "dropped" | "skipped";

export type Matches = {
  subscriptions: Match[];
};

/** A message; body, deduplication id and attributes are only included with `reveal` */
export type Message = {
  /** The age of the message, as used for retention and for the age of a queue's oldest message */
  age_seconds: number;
  attributes?: { [key: string]: MessageAttribute };
  body?: string;
  body_bytes?: number | null;
  /** Whether `body` is truncated */
  body_cut?: boolean;
  /** Why the message was dropped, or why a publish made it a dead letter; such as expired */
  cause?: string | null;
  /** The queue that the message was dead-lettered or dropped from */
  dead_letter_source?: string | null;
  /** For a single message: the text of a base64 body or published message, with the arguments of a Celery task decoded too */
  decoded?: string | null;
  first_received?: string | null;
  /** Whether the message carries a job */
  is_job: boolean;
  message_deduplication_id?: string | null;
  message_group_id?: string | null;
  message_id?: string | null;
  /** The message inside, if `body` is an SNS envelope */
  published?: PublishedMessage | null;
  receive_count: number;
  /** Whether the message was replayed from the topic's archive */
  replayed?: boolean;
  /** Default destination of a resend: its source queue, or the queue of the subscription that failed */
  resend_to?: string | null;
  sent: string;
  sequence: number;
  state: DeliveryState;
  /** The topic that the message was published to */
  topic?: string | null;
  /** Remaining seconds of the message's delay or visibility timeout */
  visible_in_seconds?: number | null;
};

export type MessageAttribute = {
  /** A binary value in base64; only included when a single message is shown */
  base64?: string | null;
  /** True if `value` is truncated */
  cut?: boolean;
  type: string;
  /** The text, or the number of bytes of a binary value */
  value: string;
};

/** One page of a count; add up the pages until `next` is null */
export type MessageCount = {
  /** With `by`: up to 100 attribute names of the matches */
  attribute_names: string[];
  /** Distinguishes this queue from earlier and later queues of the same name */
  incarnation: number;
  /** Number of matching messages */
  matches: number;
  /** With `by`: matches without the attribute */
  missing: number;
  /** `after` for the next page; null on the last page */
  next?: number | null;
  /** With `by`: matches whose value is not listed, such as a binary value or a value above 256 bytes */
  other: number;
  /** The last sequence number included; pass this value to a move, delete or export to exclude later arrivals */
  until: number;
  /** With `by`: matches for each value; at most 1,000 values */
  values: { [key: string]: number };
  /** Matches that have a source queue */
  with_source: number;
  /** The messages that wait behind replays; `matches` does not include them, and a move or delete leaves them alone */
  withheld?: WithheldRange[];
};

/** A page of messages */
export type MessageList = {
  /** Distinguishes this queue from earlier and later queues of the same name; required for moves and deletes */
  incarnation: number;
  messages: Message[];
  /** `after` for the next page; null on the last page. A search may have a next page although it found nothing */
  next?: number | null;
  /** Number of messages searched; null without `text`, `attribute` or `cause` */
  searched?: number | null;
  /** Whether the search went through bodies and attributes, or only through ids */
  searched_bodies: boolean;
};

/** Conditions for making an in-flight message visible */
export type MessageRelease = {
  /** Fails if the queue was recreated since it had this incarnation */
  incarnation?: number | null;
  /** Fails if the message was received again since it had this receive count */
  receive_count?: number | null;
};

/** The messages to move or delete, selected by either `sequences` or `until` */
export type MessageSelection = {
  /** With `until`: only messages with this exact attribute, as NAME=VALUE */
  attribute?: string | null;
  /** With `until`: only messages that were dropped for this cause, such as expired */
  cause?: string | null;
  /** For a move: a queue of the same account and type. By default, each message returns to its source queue. If the destination is one of several users of the dead-letter queue, the call fails rather than give it the messages of the others, unless `sequences` or the name of a `source` selects them */
  destination?: string | null;
  /** With `text`, `attribute`, `cause` or `state`: the confirmed number of matches. The call fails if more messages match now, and never handles more than this number */
  expected?: number | null;
  /** With `sequences`: also takes messages that are in flight, unless they carry a job. Their consumers may still be processing them */
  in_flight?: boolean;
  /** `incarnation` of the list that showed the messages */
  incarnation: number;
  /** With `until`: rate limit in messages per second, 1 to 500 */
  rate?: number | null;
  /** The sequence numbers of 1 to 100 messages, which are handled immediately */
  sequences?: number[] | null;
  /** With `until`: only messages that were dead-lettered or dropped from this queue; empty for those without a source queue */
  source?: string | null;
  /** With `until`: only messages in this state: any, visible or delayed */
  state?: string | null;
  /** With `until`: only messages that contain this text, as in the list of messages */
  text?: string | null;
  /** Selects all messages up to this sequence number, which a background operation then handles */
  until?: number | null;
};

/** The move of an account to another partition */
export type Move = {
  /** Account number, 12 digits */
  account: string;
  copied_bytes: number;
  ended?: string | null;
  from: number;
  id: number;
  /** The id of the move in /api/v1/operations */
  operation: string;
  /** Duration for which the account was not served */
  pause_millis?: number | null;
  /** The reason that the move was cancelled, unless an operator cancelled the move */
  reason?: string | null;
  started: string;
  state: MoveState;
  to: number;
  total_bytes: number;
};

export type MoveList = {
  /** Newest first */
  moves: Move[];
};

export type MoveRequest = {
  /** Account number (12 digits) or name */
  tenant: string;
  /** The partition to move the account to */
  to: number;
};

/** The state of a move. From `switched` on, the new partition serves the account and the move cannot be cancelled */
export type MoveState = "copying" | "switched" | "cancelling" | "done" | "cancelled";

/** The first names of a list, and the length of the whole list */
export type NameList = {
  /** At most 100, in alphabetical order */
  names: string[];
  total: number;
};

export type NamedAccount = {
  /** Account number, 12 digits */
  account: string;
  /** Its name, if the account is managed */
  name?: string | null;
};

/** One job of the account */
export type NamedJob = {
  /** Skips the job as `changed` unless it still has this `epoch` */
  epoch?: number | null;
  /** The id of the job */
  id: string;
  /** The queue that the job was submitted to */
  queue: string;
  /** Skips the job as `changed` unless it still has this state */
  state?: JobState | null;
  /** Skips the job as `changed` unless it is still in the wait with this `wait_id` */
  wait_id?: string | null;
};

export type NewAccount = {
  /** Account number, 12 digits; by default a random one */
  account?: string | null;
  /** Letters, digits, hyphens, underscores and dots, at most 64 */
  name: string;
  quotas?: AccountQuotas;
};

/** A new access key; only this response contains its secret */
export type NewKey = {
  access_key_id: string;
  account: string;
  /** The URL of the data port, for SDKs */
  endpoint: string;
  expires?: string | null;
  label?: string | null;
  /** The region to sign requests for */
  region: string;
  /** Permissions; if empty, everything is allowed */
  scopes: string[];
  secret_access_key: string;
};

/** A new operator; only this response contains the token */
export type NewOperator = {
  /** Account numbers; null for the roles admin and backup, which cover all */
  accounts?: string[] | null;
  /** The claim that a person needs to sign in as this operator, as NAME=VALUE */
  claim?: string | null;
  created: string;
  /** The creator of the operator, as named in the audit log; null if the creator is not recorded */
  created_by?: string | null;
  /** Whether the operator has expired */
  expired: boolean;
  /** Time at which the operator's token, sign-in and sessions stop working; null for never */
  expires?: string | null;
  /** The issuer through which people sign in as this operator; null if the operator has a token */
  issuer?: string | null;
  /** Time of the operator's last request to this node since the node started */
  last_seen?: string | null;
  name: string;
  /** Whether the operator may read bodies, attributes, and the inputs and results of jobs */
  reads_bodies: boolean;
  role: Role;
  /** Absent for an operator with a claim */
  token?: string | null;
};

export type NewPartitions = {
  /** Number of partitions to add */
  count?: number;
};

/** A queue to create */
export type NewQueue = {
  /** Attributes of CreateQueue */
  attributes?: { [key: string]: string };
  /** The name, URL or ARN of the dead-letter queue, which is created if it is missing */
  dead_letter_queue?: string | null;
  /** Creates a FIFO queue, and adds .fifo to the name if it is missing */
  fifo?: boolean;
  /** Receives after which a message moves to the dead-letter queue, 1 to 1000; required with dead_letter_queue */
  max_receives?: number | null;
  /** The queue's name, URL or ARN */
  name: string;
};

export type NewRestore = {
  /** Upper bound on the log entry indexes of the account's message bodies in the backup */
  after: number;
  /** Id of the backup, for the audit log */
  backup: string;
  /** Total size of the message bodies and the account's state */
  bytes: number;
  /** Number of message bodies that the client will upload */
  contents: number;
  /** The sealed data keys as the backup stores them, if it has encrypted bodies */
  data_keys?: unknown[];
  /** The feature level that is needed to read the state */
  feature_level?: number;
  /** Only these queues are restored; each must be empty or missing, and the account may have others */
  queues?: string[];
};

/** A new role, with the settings that a workload needs to assume the role */
export type NewRole = {
  /** Account number, 12 digits */
  account: string;
  /** The value for AWS_ROLE_ARN */
  arn: string;
  created: string;
  /** The creator of the role, as named in the audit log; null if the creator is not recorded */
  created_by?: string | null;
  /** The URL of the data port, which also serves STS */
  endpoint: string;
  /** The name of an issuer in `auth.issuers` */
  issuer: string;
  /** Maximum session duration that a workload can request */
  max_session_seconds: number;
  name: string;
  /** The region to sign requests for */
  region: string;
  /** Permissions; if empty, everything is allowed */
  scopes: string[];
  /** Patterns, of which a token's subject must match one; `*` and `?` are wildcards */
  subjects: string[];
};

/** A plain webhook, which needs no confirmation */
export type NewWebhook = {
  /** Attributes as for SetSubscriptionAttributes */
  attributes?: { [key: string]: string };
  /** The secret that signs the requests; without a secret, they are not signed */
  secret?: string;
  /** The http or https URL that gets the messages */
  url: string;
};

export type Node = {
  address: string;
  applied_index?: number | null;
  /** Whether the cluster keeps serving if the node stops */
  can_stop?: boolean | null;
  disk_used_percent?: number | null;
  /** The highest feature level that the node supports */
  feature_level?: number | null;
  id: string;
  /** Number of log entries by which the node trails the most advanced node */
  lag?: number | null;
  leader?: string | null;
  /** The reason that the node is unreachable */
  link_fault?: LinkFault | null;
  /** The reason that the node does not count towards a majority; null for a healthy node */
  missing?: Absence | null;
  /** leader, follower, candidate, learner, halted, removed or unreachable */
  role: string;
  /** The reason that the node cannot be stopped, in English */
  stop_warning?: string | null;
  term?: number | null;
  version?: string | null;
};

/** The node to change */
export type NodeChoice = {
  /** Removes the node even if the remaining nodes cannot commit */
  force?: boolean;
  /** The id or address of the node */
  node?: string | null;
};

/** Whether what a node shows is current */
export type NodeFreshness = "ok" | "no_leader" | "behind";

export type NodeList = {
  /** Name of the cluster, or its id */
  cluster: string;
  /** The feature level that the cluster uses */
  feature_level?: number | null;
  nodes: Node[];
  schema: string;
  term: number;
};

/** A single server, and the instance that owns the log in Redis, are leaders; a learner has no vote */
export type NodeRole = "leader" | "follower" | "learner";

/** The ids of a node's seal keys */
export type NodeSealKeys = {
  address: string;
  /** Whether the node's `store.encryption` is `seal`; null if the node does not report the setting */
  encrypts?: boolean | null;
  key?: string | null;
  /** Ids of the seal keys that the node needs for stored secrets but lacks, where the ids are known */
  missing_keys?: string[];
  previous_key?: string | null;
  /** Number of access keys that the node cannot decrypt */
  rejected_keys: number;
  /** Whether the node reports its keys; false for a node that is down or starting */
  reports: boolean;
  /** Id of the key with which the node encrypts new secrets */
  seals_with?: string | null;
};

/** Whether a node serves requests, or why not */
export type NodeStatus = "serving" | "starting" | "behind" | "no_leader" | "no_redis" | "stalled" | "drained" | "halted" | "unreachable";

/** A long-running operation */
export type Operation = {
  /** The account of `source` */
  account: string;
  /** Seconds since the operation started */
  age_seconds: number;
  /** ACCOUNT/QUEUE; null if each message returns to its source queue, or is deleted */
  destination?: string | null;
  /** Names of the queues that messages move to, where the names are known */
  destinations: string[];
  /** Messages or jobs handled so far; bytes for the move of an account */
  done: number;
  /** The reason that the operation failed */
  error?: string | null;
  error_code?: OperationError | null;
  /** The partition that an account moves from */
  from_partition?: number | null;
  id: string;
  kind: OperationKind;
  /** The queue name in `source` */
  queue: string;
  /** Maximum number of messages or jobs per second */
  rate?: number | null;
  /** Running jobs that were told to stop, but whose workers had yet to obey; not included in `done` */
  requested?: number;
  /** Estimated seconds until completion at `rate`; null without a rate, or once the operation has ended */
  seconds_left?: number | null;
  /** Messages or jobs that a bulk action skipped */
  skipped: number;
  /** The skipped messages or jobs by reason, such as in_flight, gone or no_destination */
  skipped_by_reason?: { [key: string]: number };
  /** ACCOUNT/QUEUE; ACCOUNT/TOPIC for the replay of a topic; ACCOUNT if the operation is not about one queue */
  source: string;
  started: string;
  state: OperationState;
  /** The operator who cancelled the operation, as long as the audit log has the entry */
  stopped_by?: string | null;
  /** The partition that an account moves to */
  to_partition?: number | null;
  /** The topic that is replayed */
  topic?: string | null;
  /** Messages or jobs selected at the start */
  total: number;
  /** The reason that a running replay of a topic makes no progress */
  waiting_for?: OperationWait | null;
};

export type OperationError = "no_destination" | "no_source" | "interrupted" | "refused" | "overtaken";

export type OperationKind = "redrive" | "delete" | "account_move" | "run_jobs" | "replay_jobs" | "cancel_jobs" | "discard_jobs" | "replay_topic";

/** Operations, newest first */
export type OperationList = {
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  /** `after` for the next page; absent on the last page */
  next?: number | null;
  /** At most 1,000 operations: the running operations first, then the newest finished operations */
  operations: Operation[];
  /** Total number of operations */
  total: number;
};

export type OperationState = "running" | "completed" | "cancelled" | "failed";

/** `consumer`: the subscriber must consume messages first; `capacity`: a quota, the memory or the disk is short */
export type OperationWait = "consumer" | "capacity";

/** An operator, without the token */
export type Operator = {
  /** Account numbers; null for the roles admin and backup, which cover all */
  accounts?: string[] | null;
  /** The claim that a person needs to sign in as this operator, as NAME=VALUE */
  claim?: string | null;
  created: string;
  /** The creator of the operator, as named in the audit log; null if the creator is not recorded */
  created_by?: string | null;
  /** Whether the operator has expired */
  expired: boolean;
  /** Time at which the operator's token, sign-in and sessions stop working; null for never */
  expires?: string | null;
  /** The issuer through which people sign in as this operator; null if the operator has a token */
  issuer?: string | null;
  /** Time of the operator's last request to this node since the node started */
  last_seen?: string | null;
  name: string;
  /** Whether the operator may read bodies, attributes, and the inputs and results of jobs */
  reads_bodies: boolean;
  role: Role;
};

export type OperatorRequest = {
  /** The claim that a person needs to sign in as this operator, as NAME=VALUE, such as groups=sre */
  claim?: string | null;
  /** Lifetime of the operator; by default, the operator never expires */
  expires_in_seconds?: number | null;
  /** With `claim`: the issuer through which people sign in as this operator. Such an operator has no token */
  issuer?: string | null;
  /** Letters, digits and `.`, `_`, `-`, `@`, at most 64; the first is a letter or digit */
  name: string;
  /** Whether the operator may read bodies, attributes, and the inputs and results of jobs */
  reads_bodies?: boolean;
  role: Role;
  /** Account numbers or names: 1 to 100, but none for the roles admin and backup */
  tenants?: string[];
};

export type Operators = {
  operators: Operator[];
};

/** A summary of a queue's health */
export type Outlook = {
  /** Seconds elapsed since the state began */
  age_seconds: number;
  /** With new_dead_letters: dead letters that arrived within 10 minutes. With retrying, unsupported, snoozing and quarantine: affected jobs. With crash_loop: expired leases */
  count?: number | null;
  level?: OutlookLevel | null;
  /** With growing: growth of the backlog, in messages per minute; absent while the backlog falls */
  per_minute?: number | null;
  /** With draining: estimated seconds until the queue is empty. With behind: seconds for which due work has waited */
  seconds?: number | null;
  /** Time at which the state began; never before this node started */
  since: string;
  state: OutlookState;
};

/** The severity of a queue's outlook */
export type OutlookLevel = "good" | "held" | "warning" | "critical";

/** The health state of a queue; the first state that applies is reported. Later versions add states */
export type OutlookState = "unknown" | "locked" | "suspended" | "paused" | "new_dead_letters" | "dead_letters" | "quiet" | "unread" | "blocked" | "crash_loop" | "undeleted" | "stalled" | "growing" | "expiring" | "retrying" | "unsupported" | "snoozing" | "behind" | "quarantine" | "restore_paused" | "attention" | "draining" | "limited" | "idle" | "keeps_up";

/** A run that was rejected, and that the server retries */
export type OverdueRun = {
  /** Time of the oldest run that is due, in UTC; null if the server cannot compute the schedule's runs */
  at?: string | null;
  /** The reason for the last rejection, in English */
  cause: string;
};

/** Present while a tick stays due because it was rejected. The server retries the tick. */
export type OverdueTick = {
  /** The time of the oldest tick that is due; null if the server cannot compute the schedule's ticks */
  at: string | null;
  /** The reason for the last rejection, in English */
  cause: string;
};

/** The job that added a child */
export type ParentJob = {
  id: string;
  queue: string;
};

/** A step, a child, a signal, a timer or a message of a job. */
export type Part = {
  /** The channel of an unread message, or of the message that has ended a select */
  channel?: string | null;
  /** Null for a child that is queued, running or waiting */
  ended: string | null;
  /** The last error of a child, or the error of a failed step */
  error?: {
    class: "transient" | "permanent" | "unsupported";
    code: string;
    /** The code of a child's last error, also if `code` is `max_attempts`; only in a list of parts */
    error_code?: string | null;
    /** Null if the caller may not read the child. Also null for a step, whose output contains the message */
    message: string | null;
    /** The child's step in which the error occurred; only in a list of parts */
    step?: string | null;
  } | null;
  /** The id of a child; present whenever `queue` is */
  id?: string | null;
  name: string;
  /** The result of a step or a child, or the value of a signal or a message, if requested */
  output?: unknown;
  /** The length of its output, if it has one */
  output_bytes?: number | null;
  /** The queue of a child, unless that was purged or deleted before the child had succeeded */
  queue?: string | null;
  /** The order in which steps, signals and timers were recorded, from 1; none if the stored part has no position */
  sequence?: number | null;
  /** The signal that has ended a select. The value is the output of the signal's own part */
  signal?: string | null;
  /** The time at which a step's code or a wait began, a child was added, or a signal arrived */
  started: string;
  /** The state of a child; `succeeded` or `failed` for a step, and `succeeded` for a signal that was received */
  state: "queued" | "running" | "waiting" | "quarantined" | "succeeded" | "cancelled" | "discarded" | "timed_out" | "lost" | "failed";
  type: "step" | "child" | "signal" | "timer" | "message" | "unread";
};

export type PartitionList = {
  /** Partitions whose counts are unknown */
  missing_partitions?: number[];
  partitions: PartitionRow[];
};

/** A partition; its counts cover the accounts that the caller may see */
export type PartitionRow = {
  accounts: number;
  available: boolean;
  /** Bytes stored in the partition's queues and topics */
  bytes?: number | null;
  messages?: number | null;
  /** The instance that writes the partition's log; null without Redis */
  owner?: string | null;
  partition: number;
  /** Number of queues; null if the partition is unavailable, as are `messages` and `bytes` */
  queues?: number | null;
  /** The reason that the partition is unavailable */
  reason?: string | null;
  /** Bytes that the partition occupies in Redis; null without Redis */
  redis_bytes?: number | null;
  /** The address of the Redis primary that stores the partition */
  shard?: string | null;
  /** The instances that follow the partition's log, ready to take over */
  standbys: string[];
};

export type Parts = {
  /** The `after` of the next page; null on the last */
  next: string | null;
  parts: Part[];
};

/** A subscription of an HTTP endpoint that has not confirmed yet */
export type PendingSubscription = {
  /** The number of the subscription within its topic */
  number: number;
};

export type PlacedAccount = {
  /** Account number, 12 digits */
  account: string;
  bytes?: number | null;
  /** Number of messages; null if the account's partition is unavailable, as is `bytes` */
  messages?: number | null;
  /** The name of the account, if the account is managed */
  name?: string | null;
  partition: number;
};

export type PlacementList = {
  accounts: PlacedAccount[];
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
};

/** A plain message, which is not a job. */
export type PlainMessage = {
  attempt: number;
  id: string;
  kind: string | null;
  queue: string;
  state: string;
};

export type ProposedMove = {
  /** Account number, 12 digits */
  account: string;
  /** Approximate number of bytes that the move would copy */
  bytes: number;
  from: number;
  /** The name of the account, if the account is managed */
  name?: string | null;
  to: number;
};

export type ProposedMoves = {
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  moves: ProposedMove[];
};

/** The protection of a queue */
export type Protection = {
  /** False if the queue was already in this state */
  changed: boolean;
  name: string;
  protected: boolean;
};

/** The protection that a queue should have */
export type ProtectionRequest = {
  /** Whether purge and delete are denied. The other statements of the queue's policy are kept */
  protected: boolean;
};

/** The parameters with which the provider has sent the browser back */
export type ProviderAnswer = {
  code: string;
  iss?: string | null;
  state: string;
};

export type ProviderPage = {
  /** Where the browser goes next */
  url: string;
};

/** The latest publishes to a topic through this node */
export type PublishList = {
  /** Up to 50, newest first */
  publishes: PublishRecord[];
  /** Whether the server records publishes, which requires --dev */
  recorded: boolean;
};

/** One published message */
export type PublishRecord = {
  /** Time at which the message was published */
  at: string;
  /** The first 200 characters of the message body */
  body: string;
  /** Number of subscriptions whose queue received the message */
  delivered: number;
  /** Whether the message was deduplicated, and so was not delivered to any subscription */
  duplicate: boolean;
  /** The message ID that was returned to the publisher */
  message_id: string;
  /** The part of `delivered` that was added to the queues of webhooks, to be sent later */
  queued?: number;
  /** The results for the first 100 of those subscriptions */
  results: PublishResult[];
  /** Number of subscriptions that were receiving messages */
  subscriptions: number;
};

/** The delivery result of a published message at one subscription */
export type PublishResult = {
  /** The same reason in machine-readable form */
  causes?: DeliveryCause[];
  /** A number that identifies the subscription within its topic */
  number: number;
  /** Whether the result `delivered` only means that the message was added to a webhook's queue */
  queued?: boolean;
  /** The reason that the message is not delivered, in English */
  reason?: string | null;
  /** The delivery result */
  result: MatchResult;
  /** The name of the subscription's queue or consumer group, or else the endpoint */
  target: string;
};

/** Messages published to a topic through all nodes, as counted by the leader */
export type PublishTotals = {
  /** Number of published messages, excluding duplicates */
  published: number;
  /** Time at which counting began: the topic's creation, or else the last start, leader change or account move */
  since: string;
};

/** The contents of an SNS envelope */
export type PublishedMessage = {
  /** Binary values are in base64; empty in a list with `cut` */
  attributes: { [key: string]: MessageAttribute };
  body: string;
  /** Whether `body` is truncated */
  body_cut: boolean;
  subject?: string | null;
  topic_arn: string;
};

export type QuarantineGroup = {
  account: string;
  count: number;
  /** The code of the jobs' last error */
  error_code?: string | null;
  /** Whether a replay of other groups is running in the queue, which can have only one at a time */
  is_behind_replay?: boolean;
  kind?: string | null;
  payload_version: number;
  queue: string;
  /** `max_attempts` if all jobs of the group have used up their attempts; otherwise the same as `error_code` */
  reason?: string | null;
  /** The request that replays this group; null if the jobs have no kind and the request would also match other groups */
  replay?: GroupReplay | null;
  /** The progress of the queue's bulk replay, while a replay that takes jobs of this group is running */
  replaying?: ReplayProgress | null;
  /** Time at which the first job of the group was quarantined */
  since: string;
  since_seconds: number;
  /** The name of the account, if it is managed */
  tenant?: string | null;
};

export type QuarantineGroups = {
  /** Total number of quarantined jobs */
  count: number;
  /** The groups, largest first */
  groups: QuarantineGroup[];
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  /** `after` for the next page; null on the last page, and after the largest 10,000 groups */
  next?: string | null;
  sample_age_seconds: number;
  /** Total number of groups; at most 1,000 groups of each queue are counted */
  total_groups: number;
};

/** The quarantined jobs of the queues that `sums` covers */
export type QuarantineSums = {
  /** Quarantined jobs that `sums.delayed` includes, because their queue has no dead-letter queue */
  delayed: number;
  jobs: number;
};

export type Queue = {
  account: string;
  bytes: number;
  dead_letter_queue?: string | null;
  /** The queue's own messages in its dead-letter queue, without those of other queues; null if there is no dead-letter queue */
  dead_letters?: number | null;
  delayed: number;
  deleted_per_second?: number | null;
  deleted_total: number;
  /** Leases that ended without a report or a delete, since this node started */
  expired_leases_total: number;
  /** Attempts of jobs that failed or timed out, since this node started */
  failed_attempts_total: number;
  /** The history of visible messages; only included if `history` was requested */
  history?: QueueLine | null;
  in_flight: number;
  /** Whether another queue or a subscription uses this queue as its dead-letter queue */
  is_dead_letter_queue: boolean;
  /** Background jobs by state; absent if the queue has none */
  jobs?: { [key: string]: number };
  /** Time at which a message was last received; null if this node knows of no receive */
  last_received?: string | null;
  /** Seconds since `last_received` */
  last_received_seconds?: number | null;
  /** Long polls that are waiting on the queue; null on a node that is not the leader */
  listeners?: number | null;
  /** The acceptable wait of a due message, from the tag `holdfast:max-wait-seconds`; absent if none is set */
  max_wait_seconds?: number | null;
  name: string;
  oldest_age_seconds?: number | null;
  /** Seconds for which the oldest due message has waited; null if no message is due. Delayed and in-flight messages are not due, nor are waiting and quarantined jobs */
  oldest_due_age_seconds?: number | null;
  outlook: Outlook;
  /** The partition of the queue's account, if there are several partitions */
  partition?: number | null;
  /** The caller that paused the queue; null if the queue is not paused, or the audit log does not go back that far */
  paused_by?: string | null;
  /** Whether the queue is protected from purge and delete */
  protected: boolean;
  received_per_second?: number | null;
  received_total: number;
  retention_seconds: number;
  /** Messages sent per second over the last 10 to 20 seconds; null in the first second after a start */
  sent_per_second?: number | null;
  sent_total: number;
  state: QueueState;
  /** The type of subscriber, if the queue belongs to a consumer group or a webhook */
  subscriber?: Subscriber | null;
  /** The name of the account, if it is managed */
  tenant?: string | null;
  type: QueueType;
  visible: number;
  /** Absent if the queue has no jobs */
  waiting_jobs?: WaitingJobs | null;
  /** The state of the webhook's subscription, if the queue belongs to a webhook */
  webhook_state?: SubscriptionState | null;
  /** Live messages that wait behind a replay into this FIFO queue, and are in no other count; absent if there are none */
  withheld?: number | null;
};

/** Changes to a queue; an omitted setting keeps its value */
export type QueueChange = {
  /** Attributes of SetQueueAttributes */
  attributes?: { [key: string]: string };
  /** The name, URL or ARN of the dead-letter queue, which is created if it is missing; an empty text removes the redrive policy */
  dead_letter_queue?: string | null;
  /** Receives after which a message moves to the dead-letter queue, 1 to 1000 */
  max_receives?: number | null;
};

/** The number of queues that each value of `show` would list */
export type QueueCounts = {
  all: number;
  dead_letters: number;
  paused: number;
  with_messages: number;
};

/** The consequences of deleting a queue, apart from the loss of its messages */
export type QueueDeletion = {
  /** The queues that would lose their dead-letter queue, and retry failing messages until those expire */
  dead_letter_sources: NameList;
  /** The schedules that would be deleted */
  schedules: NameList;
  /** The first 100 subscriptions that could no longer deliver to the queue */
  subscriptions: QueueSubscription[];
  /** Number of such subscriptions */
  subscriptions_total: number;
  /** The queued, running, waiting and quarantined jobs that would be lost */
  unfinished_jobs: number;
};

export type QueueDetails = {
  account: string;
  arn: string;
  /** The attributes that GetQueueAttributes returns */
  attributes: { [key: string]: string };
  /** Up to 100 FIFO groups that are blocked by their first message, oldest first */
  blocked_groups: BlockedGroup[];
  /** `groups_after` for the next page of blocked groups; null on the last page */
  blocked_groups_next?: number | null;
  /** Number of blocked groups */
  blocked_groups_total: number;
  bytes: number;
  created: string;
  dead_letter_queue?: string | null;
  /** The first 100 queues that use this queue as their dead-letter queue */
  dead_letter_sources: DeadLetterSource[];
  /** Number of queues that use this queue as their dead-letter queue */
  dead_letter_sources_total: number;
  /** The queue's own messages in its dead-letter queue, without those of other queues; null if there is no dead-letter queue */
  dead_letters?: number | null;
  delayed: number;
  deleted_per_second?: number | null;
  deleted_total: number;
  /** The consequences of deleting the queue; only included if `deletion` was requested */
  deletion?: QueueDeletion | null;
  /** Leases that ended without a report or a delete, since this node started */
  expired_leases_total: number;
  /** Attempts of jobs that failed or timed out, since this node started */
  failed_attempts_total: number;
  /** The findings about this queue, most severe first */
  findings: Finding[];
  /** Seconds until the oldest message reaches the end of the retention period; null if the queue is empty */
  first_expires_in_seconds?: number | null;
  /** The history of visible messages; only included if `history` was requested */
  history?: QueueLine | null;
  in_flight: number;
  /** An id that changes if the queue is deleted and created again, as in the list of messages; never cached */
  incarnation: number;
  /** Whether another queue or a subscription uses this queue as its dead-letter queue */
  is_dead_letter_queue: boolean;
  /** Background jobs by state; absent if the queue has none */
  jobs?: { [key: string]: number };
  /** Time at which a message was last received; null if this node knows of no receive */
  last_received?: string | null;
  /** Seconds since `last_received` */
  last_received_seconds?: number | null;
  limits: JobLimits;
  /** Long polls that are waiting on the queue; null on a node that is not the leader */
  listeners?: number | null;
  /** The acceptable wait of a due message, from the tag `holdfast:max-wait-seconds`; absent if none is set */
  max_wait_seconds?: number | null;
  /** Number of messages that a purge would delete, in any state; never cached */
  messages: number;
  name: string;
  /** Sequence number of the newest message, or 0 if there is none. A later arrival has a higher number; never cached. Only with `deletion`, because finding it can take a scan */
  newest_sequence?: number | null;
  oldest_age_seconds?: number | null;
  /** Seconds for which the oldest due message has waited; null if no message is due. Delayed and in-flight messages are not due, nor are waiting and quarantined jobs */
  oldest_due_age_seconds?: number | null;
  outlook: Outlook;
  /** The partition of the queue's account, if there are several partitions */
  partition?: number | null;
  /** The caller that paused the queue; null if the queue is not paused, or the audit log does not go back that far */
  paused_by?: string | null;
  /** Whether the queue is protected from purge and delete */
  protected: boolean;
  received_per_second?: number | null;
  received_total: number;
  retention_seconds: number;
  /** Seconds since `sampled` */
  sample_age_seconds: number;
  /** Time at which the statistics were sampled */
  sampled: string;
  /** Messages sent per second over the last 10 to 20 seconds; null in the first second after a start */
  sent_per_second?: number | null;
  sent_total: number;
  state: QueueState;
  /** The type of subscriber, if the queue belongs to a consumer group or a webhook */
  subscriber?: Subscriber | null;
  tags: { [key: string]: string };
  /** The name of the account, if it is managed */
  tenant?: string | null;
  /** The first 100 topics that deliver to this queue */
  topics: QueueTopic[];
  /** Number of entries that `topics` would have without its limit */
  topics_total: number;
  type: QueueType;
  /** The queue URL, for SDKs */
  url: string;
  visible: number;
  /** Absent if the queue has no jobs */
  waiting_jobs?: WaitingJobs | null;
  /** The state of the webhook's subscription, if the queue belongs to a webhook */
  webhook_state?: SubscriptionState | null;
  /** Live messages that wait behind a replay into this FIFO queue, and are in no other count; absent if there are none */
  withheld?: number | null;
  /** The first 100 workers that hold jobs of this queue; the worker with the longest running job comes first */
  workers: QueueWorker[];
  /** Number of workers that hold jobs of this queue */
  workers_total: number;
};

/** Limits on what a queue delivers. They hold across all workers and nodes. */
export type QueueLimits = {
  /** Maximum number of jobs that run at once */
  concurrency?: number | null;
  /** Maximum number of jobs of one group that run at once */
  concurrency_per_group?: number | null;
  /** Time after which a quarantined job is discarded, from 1 second to 400 days */
  quarantine_seconds?: number | null;
  rate?: QueueRate | null;
  /** The rate of each group. Jobs without a group are exempt */
  rate_per_group?: QueueRate | null;
};

/** The history of a queue's visible messages, oldest point first; the last point is the present */
export type QueueLine = {
  step_seconds: number;
  visible: (number | null)[];
};

export type QueueList = {
  counts: QueueCounts;
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  /** `after` for the next page; null on the last page */
  next?: string | null;
  quarantined: QuarantineSums;
  queues: Queue[];
  /** Seconds since `sampled` */
  sample_age_seconds: number;
  /** Time at which the statistics were sampled */
  sampled: string;
  sums: QueueSums;
  /** Number of queues on all pages */
  total: number;
};

/** The matching jobs of one queue */
export type QueueMatches = {
  /** Number of matching jobs */
  count: number;
  /** The name of the queue */
  queue: string;
};

/** A queue that a request created or found */
export type QueueOutcome = {
  /** False if the queue already existed */
  created: boolean;
  name: string;
};

/** Whether a queue delivers its messages. */
export type QueuePause = {
  paused: boolean;
  queue: string;
};

export type QueueQuarantine = {
  count: number;
  groups: ({
    /** `max_attempts` if all jobs of the group have used up their attempts; otherwise `error_code` */
    code: string | null;
    count: number;
    /** The code of their last error */
    error_code: string | null;
    first: string;
    /** The id of one job of the group */
    id: string;
    kind: string | null;
    last: string;
    payload_version: number;
  })[];
};

/** A rate limit: at most `jobs` jobs start in any window of `per_seconds` seconds. */
export type QueueRate = {
  jobs: number;
  per_seconds: number;
};

export type QueueRestoreResult = {
  /** The queues that were missing and have been created; existing queues keep their settings */
  created: string[];
  /** Number of children that workflows had added after the backup, and can now add again */
  forgotten_children: number;
  /** Number of restored jobs, including finished jobs */
  jobs: number;
  /** Number of messages restored to the selected queues */
  messages: number;
  /** Number of workflow children and quarantined jobs restored to other queues */
  other_messages: number;
  /** The restored schedules, each as QUEUE/NAME */
  schedules: string[];
  /** Number of unfinished jobs that were not restored, because a later job has the same id or unique key */
  skipped_jobs: number;
};

/** The subset of queues to list */
export type QueueShow = "all" | "with_messages" | "dead_letters" | "paused";

/** The delivery state of a queue. A paused queue accepts messages, but does not deliver them */
export type QueueState = "ok" | "paused";

/** A subscription that delivers to a queue */
export type QueueSubscription = {
  role: SubscriptionRole;
  topic: string;
};

/** Queues that can subscribe to a topic */
export type QueueSuggestions = {
  /** Whether a queue of the account has exactly this name */
  exists: boolean;
  /** Up to 20 similar names, closest first */
  names: string[];
  /** The name of the queue that `like` stands for; null if `like` is a URL that is not a queue's, and so a webhook */
  queue?: string | null;
  /** Number of similar names, including those beyond `names`; a longer `like` narrows them down */
  total?: number;
};

/** Sums over all queues of the selected accounts, regardless of the other filters */
export type QueueSums = {
  delayed: number;
  deleted_per_second?: number | null;
  in_flight: number;
  queues: number;
  received_per_second?: number | null;
  sent_per_second?: number | null;
  visible: number;
};

export type QueueTopic = {
  /** Whether the queue receives a subscription's undeliverable messages, instead of the topic's messages */
  dead_letters: boolean;
  name: string;
};

export type QueueType = "standard" | "fifo";

/** A worker that holds running jobs of a queue */
export type QueueWorker = {
  /** Number of jobs that the worker holds */
  jobs: number;
  /** The id of the job that the worker has held longest */
  longest_job: string;
  /** Seconds for which `longest_job` has been running */
  longest_seconds: number;
  /** Null for all workers that sent no name */
  name?: string | null;
};

export type RedisInstance = {
  /** The address at which other instances reach this instance */
  address: string;
  /** Index of the last log entry that the instance has */
  entry?: number | null;
  /** Host name and process id */
  name: string;
  /** owner, follower, unreachable, or inactive: starting, drained, halted or without Redis */
  role: string;
  version: string;
};

/** A Redis primary that stores partitions, as of the last inspection */
export type RedisShard = {
  /** The address of the primary; null if no instance has reached the primary */
  address?: string | null;
  /** always, everysec, no, off or unknown */
  appendfsync: string;
  /** Bytes that the shard can still store before all sends are rejected */
  free_bytes?: number | null;
  partitions: number[];
  /** The durability guarantee of the shard, as a description of the data that can be lost */
  promise: string;
  /** Number of responding replicas; null if the primary does not list its replicas */
  replicas?: number | null;
  /** Whether the primary responds */
  up: boolean;
  version: string;
  /** Number of replicas that a write waits for */
  waits_for: number;
};

export type RedisStatus = {
  /** Recommended settings that Redis lacks */
  advice: string[];
  /** The instances, starting with the responding instance */
  instances: RedisInstance[];
  /** The current problem with Redis, and a suggested fix */
  problem?: string | null;
  /** The durability guarantee of the weakest shard, as a description of the data that can be lost */
  promise?: string | null;
  shards: RedisShard[];
  term: number;
  /** Version of Redis or Valkey */
  version?: string | null;
  /** Checks that could not run or that found a problem, each with a remedy */
  warnings: string[];
};

/** An error response. */
export type Refusal = {
  error: AdminError;
};

/** A message whose visibility timeout was ended */
export type ReleasedMessage = {
  /** The sequence number of the message */
  sequence: number;
};

/** The consequences of deleting a topic or a subscription. Subscribed queues keep their messages */
export type Removal = {
  /** Number of messages in the topic's archive, which must be deleted before the topic; null without an archive, and for a subscription */
  archived_messages?: number | null;
  /** Number of messages that wait for webhooks, and would be dropped */
  dropped_messages: number;
  /** Number of running replays that would end */
  ended_replays: number;
  /** Seconds for which the account's dropped messages would keep them; null if they would be lost, or there are none */
  kept_seconds?: number | null;
};

/** A removed operator, with the credentials that were created through the operator and still work */
export type RemovedOperator = {
  /** Account numbers; null for the roles admin and backup, which cover all */
  accounts?: string[] | null;
  /** The claim that a person needs to sign in as this operator, as NAME=VALUE */
  claim?: string | null;
  created: string;
  /** The creator of the operator, as named in the audit log; null if the creator is not recorded */
  created_by?: string | null;
  /** Credentials that the operator created, changed or restored, directly or through other operators. Includes the credentials of earlier operators with the same name */
  credentials: CreatedCredential[];
  /** Whether the operator has expired */
  expired: boolean;
  /** Time at which the operator's token, sign-in and sessions stop working; null for never */
  expires?: string | null;
  /** The issuer through which people sign in as this operator; null if the operator has a token */
  issuer?: string | null;
  /** Time of the operator's last request to this node since the node started */
  last_seen?: string | null;
  name: string;
  /** Whether the operator may read bodies, attributes, and the inputs and results of jobs */
  reads_bodies: boolean;
  role: Role;
  /** Number of operators, keys and roles on the server with no recorded creator */
  unknown_creators: number;
};

export type ReplayProgress = {
  replayed: number;
  /** The start of the replay, as its own document shows it */
  started?: string;
  to_replay: number;
};

/** A job that runs again */
export type ReplayedJob = {
  /** True from a replay with `accept_path` until the job next records or waits */
  accepts_divergence?: boolean | null;
  attempt: number;
  /** The waits between attempts. */
  backoff?: {
    /** The factor by which each wait grows, from 1 to 100; 2 by default */
    factor: number | null;
    /** The first wait, up to 7 days; 5 by default */
    first_seconds: number | null;
    /** The largest fraction of a wait that is randomly subtracted, from 0 to 1; 0.5 by default */
    jitter: number | null;
    /** The longest wait, up to 7 days; by default 900, or the first if that is longer */
    max_seconds: number | null;
  } | null;
  /** Submissions that ran nothing, because this job holds their unique key in quarantine */
  blocked_submissions?: number | null;
  /** True if the job was cancelled, and its worker has yet to stop; only in lists, and when one job is shown */
  cancel_requested?: boolean | null;
  /** True from the cancel of a job with `undos` or `cleanup` until the job ends */
  cancelling?: boolean | null;
  /** Its children by state; not in lists */
  children?: ChildCounts | null;
  /** True if a 0.4.0 library has run the job with the option `cleanup`, so that a cancel needs a worker */
  cleanup?: boolean | null;
  /** Number of times the job has continued with a follow-up of its own id */
  continuations?: number | null;
  /** Leases that expired in a row */
  crashes: number;
  created: string | null;
  /** Present if the replay has dropped parts */
  dropped?: {
    children: number;
    /** Messages that the job had received, which must be sent again; present if there are any */
    messages?: number | null;
    signals: number;
    steps: number;
  } | null;
  /** Number of times the job was replayed */
  epoch: number;
  error: {
    class: "transient" | "permanent" | "unsupported";
    code: string;
    /** The name of the error's type; only with `payload=true` */
    error_type?: string | null;
    /** Null for an operator who may not read bodies */
    message: string | null;
    /** The stack trace; only with `payload=true` */
    stack?: string | null;
  } | null;
  /** The code of the last error, also if `error.code` is `max_attempts` */
  error_code?: string | null;
  /** The time after which no attempt starts */
  expires_at?: string | null;
  expires_seconds?: number | null;
  /** The step in which the last error occurred, until the job ends; only in lists, and when one job is shown */
  failed_step?: string | null;
  group?: string | null;
  /** True if a failure hook will run when the job fails for good; only in lists, and when one job is shown */
  has_failure_hook?: boolean | null;
  id: string;
  /** Replaces the job's queue and id in idempotency keys; present if the submitting job set a key */
  key?: string | null;
  kind: string | null;
  /** Number of calls from workers that no longer held the lease */
  late_calls: number;
  max_attempts: number;
  /** Present while only the job's failure hook is left to run: the state that follows the hook */
  next_state?: string | null;
  /** The length of its output, if it has one */
  output_bytes?: number | null;
  parent?: ParentJob | null;
  /** Number of the job's steps, children, signals and timers; not in lists */
  parts?: number | null;
  /** True if the job has succeeded and its parts were removed early, because the account was short of capacity */
  parts_forgotten?: boolean | null;
  payload_version: number;
  /** A worker's progress. Each report replaces the previous report. */
  progress?: {
    done?: number | null;
    /** Up to 256 bytes */
    text?: string | null;
    total?: number | null;
  } | null;
  queue: string;
  /** Number of repeated submissions */
  repetitions: number;
  result: {
    key: string;
    sha256?: string | null;
    size?: number | null;
    state: "reserved" | "saved";
  } | null;
  /** Present if the parent needs the job's output */
  returns?: boolean | null;
  run_at: string | null;
  /** The effect of running this one job now. The wait that would end is `waiting_for`; only in lists, and when one job is shown */
  run_effect?: "makes_due" | "retries_step" | "checks_again" | "ends_sleep" | "times_out_signal" | "times_out_message" | "times_out_select" | "times_out_children" | null;
  running?: RunningAttempt | null;
  /** The name of the schedule that submitted it */
  schedule?: string | null;
  /** The time of the tick that submitted it, or of the call that ran the schedule */
  scheduled_at?: string | null;
  /** The steps whose undos have not run, because the job was discarded or was cancelled with `force`; not in lists */
  skipped_undos?: string[] | null;
  state: "queued" | "running" | "waiting" | "quarantined" | "succeeded" | "cancelled" | "discarded";
  timeout_seconds?: number | null;
  /** The steps whose undos a cancel would run, or has yet to run. Empty if a cancelled job has nothing left to undo; not in lists */
  undos?: string[] | null;
  /** The steps that have begun and have no outcome yet, as far as a worker has reported them; not in lists or claims */
  unfinished_steps?: UnfinishedStep[] | null;
  unique_key?: string | null;
  /** Present with a `unique_key` */
  unique_until?: string | null;
  /** Number of messages in the job's inbox; for a job that has ended, those that it never read */
  unread?: number | null;
  wait?: CurrentWait | null;
  /** Present while the job is waiting, and different for each of its waits; only in lists, and when one job is shown */
  wait_id?: string | null;
  waiting_for?: WaitingFor | null;
  /** All pending waits, earliest deadline first, also while the job runs; not in a claim, and only the first 3 in a list */
  waits?: WaitingFor[] | null;
  /** Total number of waits, if `waits` is truncated */
  waits_total?: number | null;
  /** The name of the wait that last woke the job, until the job is suspended again */
  woken_by?: string | null;
};

/** A summary of the response that the single call would have returned. */
export type ReportResult = {
  /** Whether the worker should stop */
  cancel?: boolean;
  /** True if the job was cancelled, and its handler should clean up */
  cancelling?: boolean | null;
  error?: CallError;
  lease_until?: string | null;
  /** After any step but a heartbeat */
  state?: "queued" | "running" | "waiting" | "quarantined" | "succeeded" | "cancelled" | "discarded";
  status: number;
};

export type ReportResults = {
  /** Absent if the request had no `claim`, or if the claim was rejected; a separate claim returns the reason */
  jobs?: ClaimedJob[];
  results: ReportResult[];
};

/** The differences between the copy of a message and the original */
export type Resend = {
  /** Replaces all attributes, in the form of SendMessage's MessageAttributes */
  attributes?: { [key: string]: unknown } | null;
  /** Replaces the whole body */
  body?: string | null;
  /** Deletes the original after the copy is stored */
  delete_original?: boolean;
  /** A queue of the same account; by default the source queue, or the queue of the subscription that failed */
  destination?: string | null;
  /** Fails if the queue was recreated since it had this incarnation */
  incarnation?: number | null;
  /** Replaces the message group */
  message_group_id?: string | null;
  /** Replaces the published message, and keeps the SNS envelope around it */
  published_body?: string | null;
};

/** A copy that was sent */
export type Resent = {
  /** The reason that `delete_original` failed; the copy was still sent */
  delete_error?: string | null;
  /** The queue that has the copy */
  destination: string;
  /** ID of the copy */
  message_id: string;
  /** Whether the original was deleted */
  original_deleted: boolean;
};

export type Restore = {
  /** Account number, 12 digits */
  account: string;
  id: number;
  /** The partition that the account lives in */
  partition: number;
};

export type RestoreBytes = {
  at: number;
  base64: string;
};

export type RestoreEnd = {
  /** Id of the backup, for the audit log */
  backup: string;
  /** The queues that the restore began with, if any */
  queues?: string[];
  /** The length of all pieces of the state together */
  state_bytes: number;
};

export type RestorePiece = {
  /** Stored message bodies; `at` is the index of each body among all bodies of the account */
  contents?: RestoreBytes[];
  /** A piece of the account's state, sent instead of `contents`; `at` is the byte offset of the piece */
  state?: RestoreBytes | null;
};

export type RestoredRecord = {
  /** False if the account was already managed; the account then keeps its name, quotas and suspension */
  created: boolean;
  /** Ids of the restored keys */
  keys: string[];
  /** The name that the account has now */
  name: string;
  /** Names of the restored roles. Earlier sessions of these roles are not restored */
  roles: string[];
};

export type ResumeScope = {
  /** Resumes only this account: its number (12 digits) or name */
  tenant?: string | null;
};

export type ResumedRestore = {
  /** Number of subscribe and unsubscribe confirmations that are now sent */
  confirmations: number;
  /** The partitions that did not respond, and whose accounts may still be paused */
  missing_partitions: number[];
  /** Number of schedules that were resumed */
  schedules: number;
  /** Number of webhooks whose deliveries were resumed */
  webhooks: number;
};

export type RevokedKey = {
  /** Id of the key */
  revoked: string;
};

/** The permissions of an operator. The role `operator` includes `viewer`, and `admin` includes all roles */
export type Role = "backup" | "viewer" | "operator" | "admin";

export type RoleList = {
  roles: WorkloadRole[];
};

export type RoleRequest = {
  /** The name of an issuer in `auth.issuers` that has an audience */
  issuer: string;
  /** Maximum session duration that a workload can request: 900 to 43200, by default 43200 */
  max_session_seconds?: number | null;
  /** Letters, digits and `_+=,.@-`, at most 64; the first is a letter or digit */
  name: string;
  /** Permissions, as for an access key; if empty, everything is allowed */
  scopes?: string[];
  /** 1 to 20 patterns, of which a token's subject must match one; `*` and `?` are wildcards */
  subjects: string[];
};

export type Rotation = {
  /** Lifetime of the new key; by default, the new key inherits the old key's original expiry */
  expires_in_seconds?: number | null;
  /** Grace period during which the old key stays valid */
  grace_seconds?: number;
};

/** The values that the sentence of a broken rule needs. */
export type RuleValues = {
  /** The fault within the value, in English, such as the wrong part of a filter policy. */
  detail?: string | null;
  /** The greatest value or length that the rule allows. */
  max?: number | null;
  /** The least value that the rule allows. */
  min?: number | null;
  /** The offending value. */
  value?: string | null;
};

/** The attempt that is running now; only in lists, and when one job is shown */
export type RunningAttempt = {
  /** The time at which the worker received the job */
  since: string;
  /** Null if the worker sent no name */
  worker?: string | null;
};

export type SavedRecord = {
  /** Id of the backup, for the audit log */
  backup: string;
  /** The account's record as stored in the backup, with the keys and roles to restore */
  record: unknown;
};

/** The current state of a schedule. */
export type Schedule = {
  /** The waits between attempts. */
  backoff?: {
    /** The factor by which each wait grows, from 1 to 100; 2 by default */
    factor: number | null;
    /** The first wait, up to 7 days; 5 by default */
    first_seconds: number | null;
    /** The largest fraction of a wait that is randomly subtracted, from 0 to 1; 0.5 by default */
    jitter: number | null;
    /** The longest wait, up to 7 days; by default 900, or the first if that is longer */
    max_seconds: number | null;
  } | null;
  /** The payload, if it is any other text */
  body?: string;
  cron?: string | null;
  every_seconds?: number | null;
  expires_seconds?: number | null;
  group?: string | null;
  kind: string | null;
  last: LastJob | null;
  max_attempts?: number | null;
  metadata: { [key: string]: string };
  missed: string;
  name: string;
  /** Its next five ticks; none while it is paused */
  next: string[];
  overdue?: OverdueTick | null;
  overlap: string;
  paused: boolean;
  /** The payload, if it is JSON */
  payload?: unknown;
  payload_version: number;
  queue: string;
  /** Ticks that submitted no job, because they were missed or another job blocked them */
  skipped: number;
  timeout_seconds?: number | null;
  timezone: string;
  unique_key?: string | null;
  /** Present with a `unique_key` */
  unique_until?: string | null;
  warning?: CronWarning | null;
};

/** The parts of a schedule that need the right to read bodies */
export type ScheduleContents = {
  /** The payload as text, exactly as it was given */
  input: string;
  /** Key-value pairs that are passed to the job's handler */
  metadata: { [key: string]: string };
  /** Runs are skipped while another job holds this key */
  unique_key?: string | null;
};

/** One schedule */
export type ScheduleDetail = {
  /** The account number */
  account: string;
  /** The cron expression; null if the schedule runs at a fixed interval */
  cron?: string | null;
  /** The interval between runs; null if the schedule has a cron expression */
  every_seconds?: number | null;
  /** Time after a job is first due at which it is discarded instead of attempted */
  expires_seconds?: number | null;
  /** The message group of the schedule's jobs */
  group?: string | null;
  /** The kind of the schedule's jobs */
  kind?: string | null;
  /** The last run; null until the schedule has submitted a job */
  last?: LastRun | null;
  /** Maximum number of attempts per job; null for the default */
  max_attempts?: number | null;
  /** The policy for catching up on missed runs: latest, all or none */
  missed: string;
  /** Unique within the queue */
  name: string;
  /** The times of the next five runs, in UTC; empty while the schedule is paused */
  next: string[];
  /** Present while a run stays due because it was rejected */
  overdue?: OverdueRun | null;
  /** Whether a run starts while any job of the schedule is unfinished: allow or skip */
  overlap: string;
  /** A paused schedule submits no jobs */
  paused: boolean;
  /** The payload version of the schedule's jobs */
  payload_version: number;
  /** The queue that receives the schedule's jobs */
  queue: string;
  /** Null without `reveal` */
  revealed?: ScheduleContents | null;
  /** A counter that increases with each change and each run */
  revision: number;
  /** Number of runs that submitted no job, because the run was missed or was blocked by another job */
  skipped: number;
  /** The name of the account, if it is managed */
  tenant?: string | null;
  /** Maximum duration of one attempt */
  timeout_seconds?: number | null;
  /** The time zone of `cron` */
  timezone: string;
  /** Present if a stored schedule probably does not run as its author expects; a new schedule with such times is rejected */
  warning?: ScheduleWarning | null;
};

/** Any fields of `PUT /schedules/{queue}/{name}` except `paused`. Null resets a field, and fields that are left out keep their values */
export type ScheduleEdit = { [key: string]: unknown };

/** One page of schedules, ordered by account, queue and name */
export type ScheduleList = {
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  /** `after` for the next page; null on the last page */
  next?: string | null;
  /** The schedules on this page */
  schedules: ScheduleRow[];
  /** Schedules that match, on all pages */
  total: number;
};

export type SchedulePage = {
  /** The `after` of the next page, if there is one */
  next: string | null;
  schedules: Schedule[];
};

/** A schedule without its payload, metadata and unique key */
export type ScheduleRow = {
  /** The account number */
  account: string;
  /** The cron expression; null if the schedule runs at a fixed interval */
  cron?: string | null;
  /** The interval between runs; null if the schedule has a cron expression */
  every_seconds?: number | null;
  /** Time after a job is first due at which it is discarded instead of attempted */
  expires_seconds?: number | null;
  /** The message group of the schedule's jobs */
  group?: string | null;
  /** The kind of the schedule's jobs */
  kind?: string | null;
  /** The last run; null until the schedule has submitted a job */
  last?: LastRun | null;
  /** Maximum number of attempts per job; null for the default */
  max_attempts?: number | null;
  /** The policy for catching up on missed runs: latest, all or none */
  missed: string;
  /** Unique within the queue */
  name: string;
  /** The times of the next five runs, in UTC; empty while the schedule is paused */
  next: string[];
  /** Present while a run stays due because it was rejected */
  overdue?: OverdueRun | null;
  /** Whether a run starts while any job of the schedule is unfinished: allow or skip */
  overlap: string;
  /** A paused schedule submits no jobs */
  paused: boolean;
  /** The payload version of the schedule's jobs */
  payload_version: number;
  /** The queue that receives the schedule's jobs */
  queue: string;
  /** Number of runs that submitted no job, because the run was missed or was blocked by another job */
  skipped: number;
  /** The name of the account, if it is managed */
  tenant?: string | null;
  /** Maximum duration of one attempt */
  timeout_seconds?: number | null;
  /** The time zone of `cron` */
  timezone: string;
  /** Present if a stored schedule probably does not run as its author expects; a new schedule with such times is rejected */
  warning?: ScheduleWarning | null;
};

/** A warning about the times at which a schedule runs */
export type ScheduleWarning = {
  /** The parts of `message` that are not about ambiguous days */
  advice?: string[];
  /** An expression that requires both the day and the weekday to match, or `cron` itself if the days are not ambiguous; null if no date matches both, and for an interval */
  both?: string | null;
  /** An expression with the schedule's actual meaning: run when the day or the weekday matches. It is `cron` itself if the days are not ambiguous, and empty for an interval */
  either: string;
  /** The warning in English */
  message: string;
};

export type SealRotation = {
  /** Also replaces the key that signs SNS messages, and withdraws its certificate */
  new_signing_key?: boolean;
};

/** The seal keys of all nodes, and the state of the stored secrets on the responding node */
export type SealStatus = {
  access_keys: SecretCounts;
  /** The keys that encrypt message bodies */
  data_keys: SecretCounts;
  /** Time since which new message bodies are encrypted; null if bodies are not encrypted */
  encrypted_since?: string | null;
  /** Id of this node's `auth.seal_key` */
  key?: string | null;
  /** Unavailable partitions, whose webhook secrets are not counted */
  missing_partitions?: number[];
  nodes: NodeSealKeys[];
  /** Id of this node's `auth.seal_key_previous` */
  previous_key?: string | null;
  /** Whether a stored secret, a role session or a node may still depend on the previous key. Backups from before the rotation always do */
  previous_key_needed: boolean;
  /** Expiry of the last role session that may need the previous key; set only if nothing else needs that key */
  previous_sessions_expire?: string | null;
  /** Id of the seal key recorded in the stored state. A node that has this key encrypts new secrets with it */
  recorded_key?: string | null;
  /** Number of roles. The seal key signs role sessions, and the previous key still verifies older sessions */
  roles?: number;
  /** The keys that sign SNS messages */
  signing_keys: SecretCounts;
  webhook_secrets: SecretCounts;
};

/** Numbers of stored secrets of one kind, by the key that encrypts them */
export type SecretCounts = {
  /** Encrypted with `auth.seal_key` */
  current: number;
  /** Not encrypted */
  plain: number;
  /** Encrypted with `auth.seal_key_previous` */
  previous: number;
  /** Encrypted with a key that the node does not have */
  unreadable: number;
};

export type ServerInfo = {
  /** Number of disks, or Redis servers, that hold a write when the write is acknowledged */
  copies: number;
  durability: Durability;
  feature_level: number;
  /** Time of the last reported backup. If none was reported, the time of the last backup that a running node sent completely */
  last_backup?: string | null;
  last_backup_age_seconds?: number | null;
  mode: ServerMode;
  /** The name of the cluster, or else of the machine */
  name: string;
  /** The nodes, sorted by address */
  nodes: ServerNode[];
  nodes_serving: number;
  redis?: ServerRedis | null;
  /** The address for SDKs */
  sqs_url: string;
  /** The status of the responding node */
  status: NodeStatus;
  uptime_seconds: number;
  version: string;
  /** The writes that are accepted now, as far as the responding node can tell */
  writes?: Writes;
  /** The reason that `writes` is not `all` */
  writes_cause?: WritesCause | null;
};

export type ServerMode = "single" | "cluster" | "redis";

/** A node, an instance over Redis, or the single server */
export type ServerNode = {
  address: string;
  /** Number of log entries by which the node trails the most advanced node */
  behind?: number | null;
  /** Whether POST /api/cluster/transfer can transfer leadership to this node */
  can_lead: boolean;
  /** Whether the cluster keeps serving if the node stops; null outside a cluster */
  can_stop?: boolean | null;
  disk_free_bytes?: number | null;
  /** Seconds until the disk is full, at the rate of the last hour; null if the disk is not filling */
  disk_seconds_left?: number | null;
  /** Disk usage in percent; with Redis, the disk fields describe the memory of Redis */
  disk_used_percent?: number | null;
  findings: FindingCode[];
  id: string;
  /** Whether this node is the responding node */
  is_self: boolean;
  memory_bytes?: number | null;
  memory_max_bytes?: number | null;
  role?: NodeRole | null;
  status: NodeStatus;
  /** Mean duration of a sync, or of a write to Redis, in the last minute that had any */
  sync_millis?: number | null;
  version?: string | null;
};

export type ServerRedis = {
  /** The current problem with Redis, and a suggested fix */
  problem?: string | null;
  /** The durability guarantee of the weakest shard, as a description of the data that can be lost */
  promise?: string | null;
  replicas?: number | null;
  version?: string | null;
};

/** Who is signed in */
export type Session = {
  /** The numbers of the caller's accounts; null for all */
  accounts?: string[] | null;
  /** Whether the server runs with --dev, where nobody signs in */
  dev: boolean;
  /** The end of the session or of the personal token; null if it has none */
  expires?: string | null;
  expires_in_seconds?: number | null;
  name: string;
  node: NodeFreshness;
  /** The operators that the person can act as with the header X-Holdfast-Operator, the default first; none for a token */
  operators: string[];
  /** Who has signed in as this operator with an issuer; null for a token */
  person?: string | null;
  /** Whether the caller may read bodies, attributes, and the inputs and results of jobs */
  reads_bodies: boolean;
  role: Role;
  /** Up to 1,000 of them with their names. For an admin: the accounts that are managed or have a key in the configuration, and the default account of a development server */
  tenants: NamedAccount[];
};

export type Setting = {
  name: string;
  /** The source of the value */
  origin: string;
  value: string;
};

/** The result of creating or changing a queue */
export type SetupOutcome = {
  account: string;
  /** False if the queue already existed */
  created: boolean;
  /** Null if the request set no dead-letter queue */
  dead_letter_queue?: QueueOutcome | null;
  name: string;
};

export type SignIn = {
  /** admin.token or a personal token */
  token?: string;
};

export type SignInIssuers = {
  /** Their names; none with --dev */
  issuers: string[];
};

export type SignedOut = { [key: string]: unknown };

export type SkipReason = "gone" | "in_flight" | "no_source" | "no_destination";

export type SkippedMessage = {
  reason: SkipReason;
  sequence: number;
};

/** The sort key of a queue list; ties are sorted by account and name */
export type Sort = "name" | "visible" | "in_flight" | "delayed" | "oldest" | "oldest_due" | "bytes" | "sent" | "deleted" | "dead_letters" | "outlook";

/** The direction of a sort */
export type SortOrder = "asc" | "desc";

/** The messages that came from one queue */
export type Source = {
  /** The number of messages for each `cause`; messages without a cause are left out */
  causes?: { [key: string]: number };
  /** Whether the source queue still exists, so that the messages can be moved back */
  exists: boolean;
  /** Time at which the oldest message was sent */
  first: string;
  first_age_seconds: number;
  /** Time at which the newest message was sent */
  last: string;
  last_age_seconds: number;
  messages: number;
  /** The highest receive count that one of the messages had before being dead-lettered */
  receives: number;
  /** Whether the sample has messages that were not published through a topic */
  sent_directly: boolean;
  /** Name of the queue; null for messages that came from a topic or were sent directly */
  source?: string | null;
  /** If `source` is null: the messages that never reached a subscriber, counted by subscriber, largest first */
  subscribers: SubscriberBacklog[];
  /** For dead letters of subscriptions: the topics found in a sample of the messages */
  topics: string[];
};

/** The messages of a queue, grouped by source queue */
export type SourceList = {
  counted_seconds_ago: number;
  /** Distinguishes this queue from earlier and later queues of the same name; required for moves and deletes */
  incarnation: number;
  messages: number;
  /** `after` for the next page of sources; absent on the last page */
  next?: number | null;
  /** The operation that is running on the queue */
  operation?: Operation | null;
  /** Number of messages that can be moved back to their source queue or subscriber */
  returnable: number;
  /** At most 100 sources, sorted by number of messages, largest first */
  sources: Source[];
  /** Total number of sources */
  total: number;
  /** The last sequence number counted; pass this value to a move or delete to exclude later arrivals */
  until: number;
};

export type StoredParts = {
  /** True if the job was cancelled: no further step should begin */
  cancel?: boolean | null;
  /** True if the job was cancelled, and its undos must run */
  cancelling?: boolean | null;
  /** The steps in `mark` that are marked now. A cancelled job marks no step that has not begun */
  marked?: string[] | null;
  parts: Part[];
};

export type SubmitResult = {
  error?: CallError;
  job?: Job;
  status: number;
};

export type SubmitResults = {
  results: SubmitResult[];
};

/** The type of subscriber for which a topic created a queue */
export type Subscriber = "group" | "webhook";

/** The dead letters that were published to one subscriber, but never reached its queue */
export type SubscriberBacklog = {
  /** Whether the queue exists, so that the messages can be moved to it */
  exists: boolean;
  messages: number;
  /** Name of the subscriber's queue */
  queue: string;
};

/** The type of a subscriber; `other` has a protocol that receives no messages, such as email */
export type SubscriberType = "queue" | "group" | "webhook" | "other";

/** The destination of a subscription */
export type Subscription = {
  /** The subscription ARN; null for a viewer, because knowing the ARN is enough to unsubscribe */
  arn?: string | null;
  /** Attributes as for SetSubscriptionAttributes */
  attributes: { [key: string]: string };
  /** The reason that a `blocked` subscription's queue rejects every message */
  blocked_by?: BlockedBy | null;
  /** The queue that receives undeliverable messages */
  dead_letter_queue?: string | null;
  /** The endpoint. Credentials in a URL are masked; for a viewer, so are the path and query */
  endpoint: string;
  /** The subscription's filter policy, as JSON text */
  filter?: string | null;
  filter_scope?: FilterScope | null;
  /** The status or error of the last failed request, in English, while the webhook fails or has messages to retry */
  last_error?: string | null;
  /** Seconds until the next webhook message is retried */
  next_try_seconds?: number | null;
  /** A number that identifies the subscription within its topic */
  number: number;
  /** Messages per second that arrive in the subscription's queue, including messages from other senders */
  per_second?: number | null;
  protocol: string;
  /** The queue that receives the messages; for a webhook, the webhook's own queue, which is hidden from viewers */
  queue?: string | null;
  /** Whether messages are delivered without an SNS envelope */
  raw: boolean;
  /** Number of webhook messages that will be retried after a failed request */
  refused?: number | null;
  /** The consequences of unsubscribing */
  removal?: Removal;
  state: SubscriptionState;
  /** The name of the subscription's queue or consumer group, or else the endpoint */
  target: string;
  /** Delivery counts; null if the topic's `totals` is null */
  totals?: DeliveryTotals | null;
  type: SubscriberType;
  /** Number of messages that wait for the webhook; null for other subscribers */
  waiting?: number | null;
};

export type SubscriptionList = {
  /** Missing if the topic has no archive */
  archive?: TopicArchive | null;
  /** The consequences of deleting the topic */
  removal?: Removal;
  subscriptions: Subscription[];
  /** Null without a leader */
  totals?: PublishTotals | null;
};

/** The replay of a topic's archive to one subscription */
export type SubscriptionReplay = {
  /** Archived messages handled so far, including those that the filter rejects */
  done: number;
  /** The reason that the replay failed, in English */
  error?: string | null;
  /** The id of the operation */
  id: string;
  /** The number of the subscription */
  number: number;
  /** The time since which the subscription receives no new messages, because an `EndingPoint` has paused it */
  paused_since?: string | null;
  state: OperationState;
  /** Archived messages that the replay covers */
  total: number;
  /** Whether the replay waits for its consumer, or for capacity */
  waiting: boolean;
  /** The reason for `waiting` */
  waiting_for?: OperationWait | null;
};

/** The purpose that a queue has for a subscription */
export type SubscriptionRole = "subscriber" | "group" | "webhook" | "dead_letters";

/** `blocked` has a queue that rejects every message; `failing` is a webhook whose last request failed; `pending` is not confirmed yet; `unsupported` has a protocol that gets no messages; `seal_key_missing` is a webhook whose secret cannot be decrypted; `paused` has a paused queue; `replay_paused` gets no new messages after the end of a replay; `suspended` belongs to a suspended account */
export type SubscriptionState = "ok" | "unsupported" | "paused" | "pending" | "replay_paused" | "failing" | "suspended" | "seal_key_missing" | "blocked" | "queue_missing";

/** A suggested replacement for an expiring operator, with the same permissions */
export type SuccessorOperator = {
  /** Account numbers */
  accounts: string[];
  name: string;
  reads_bodies: boolean;
  role: string;
};

export type TestAttribute = {
  /** String, Number, String.Array or Binary */
  type: string;
  value: string;
};

export type TestMessage = {
  attributes?: { [key: string]: TestAttribute };
  body?: string;
};

export type TimelineEvent = {
  added?: string;
  at: string;
  attempt?: number;
  code?: string;
  epoch?: number;
  event: "job_created" | "outbox_published" | "enqueued" | "delivered" | "result_reserved" | "result_saved" | "succeeded" | "failed" | "retry_scheduled" | "snoozed" | "lease_expired" | "lease_regained" | "cancel_requested" | "cancelled" | "quarantined" | "replayed" | "discarded" | "ack_sent" | "duplicate_suppressed" | "late_call_rejected" | "run_requested" | "wait_started" | "wait_ended" | "continued" | "path_changed" | "replaced" | "on_failure_due" | "on_failure_ran" | "on_failure_failed";
  number?: number;
  outcome?: "received" | "elapsed" | "timed_out" | "ended" | "cancelled";
  seconds?: number;
  skipped?: string;
  source?: string;
  wait?: "sleep" | "signal" | "children" | "room" | "retry" | "message" | "select";
  worker?: string;
};

export type TokenWish = {
  /** Lifetime of the token */
  ttl_seconds?: number;
};

export type Topic = {
  account: string;
  arn: string;
  created: string;
  /** Deliveries of those messages that could not be added to any queue */
  dropped_total: number;
  /** Subscribed queues that do not exist; at most 10 are named */
  missing_queues: string[];
  /** Number of subscribed queues that do not exist; the topic's list of subscriptions has them all */
  missing_queues_total?: number;
  name: string;
  /** Publish rate over the last 10 s, through all nodes; a message that no subscription receives is only counted on the node that accepted it */
  published_per_second: number;
  /** Messages published through this node since it started */
  published_total: number;
  /** The consequences of deleting the topic */
  removal?: Removal;
  /** The most severe state among the subscriptions; `ok` without subscriptions */
  state?: SubscriptionState;
  /** Only with `subscribers`. If `subscriptions` is greater, the topic's list of subscriptions has the rest */
  subscribers?: Subscription[] | null;
  subscriptions: number;
  /** Number of subscriptions in `state` */
  subscriptions_in_state?: number;
  /** The name of the account, if it is managed */
  tenant?: string | null;
  /** Only with `subscribers`; missing without a leader */
  totals?: PublishTotals | null;
  type: QueueType;
  /** Number of messages that wait for the topic's webhooks */
  waiting?: number;
};

/** The messages that a topic keeps for replays */
export type TopicArchive = {
  /** The earliest time from which a replay can start */
  begins: string;
  bytes: number;
  /** Number of messages that were removed before the end of their retention, for lack of capacity */
  evicted: number;
  /** The time of the latest eviction */
  last_evicted?: string | null;
  messages: number;
  /** The publish time of the newest message */
  newest?: string | null;
  /** The latest replay of each subscription */
  replays: SubscriptionReplay[];
  /** Seconds for which a message can be replayed */
  retention_seconds: number;
};

export type TopicList = {
  /** Unavailable partitions, whose data is missing from this response */
  missing_partitions?: number[];
  /** `after` for the next page; null on the last page */
  next?: string | null;
  topics: Topic[];
  /** Topics that match, on all pages */
  total: number;
};

/** A step that has no outcome yet */
export type UnfinishedStep = {
  /** Number of failed attempts */
  attempts: number;
  name: string;
  /** The time at which the next attempt is due */
  retry_at?: string | null;
  /** Whether the job's worker has reported the step as running */
  running: boolean;
};

/** An account that is not managed, and has queues or topics or makes requests */
export type UnmanagedAccount = {
  /** Account number, 12 digits */
  account: string;
  /** The account's partition, if that partition is unavailable. `usage` is then unknown, and shown as zero */
  missing_partitions?: number[];
  /** The account's request rates on this node */
  per_second: Activity;
  usage: AccountUsage;
};

export type WaitState = {
  /** True if the lease stays although the job was cancelled */
  cancel?: boolean | null;
  /** True if the job was cancelled, and its undos must run */
  cancelling?: boolean | null;
  /** The names of the waits of a set that are over */
  over?: string[] | null;
  /** `running` if the lease stays; otherwise it has ended */
  state: "running" | "waiting" | "cancelled";
  /** Whether a single wait is over because its time has run out */
  timed_out: boolean;
};

/** A wait of a suspended job */
export type WaitingFor = {
  /** The channels of a select */
  channels?: string[] | null;
  for: "time" | "signal" | "children" | "room" | "retry" | "message" | "select";
  name: string;
  /** The awaited signal, if its name differs from the wait's name, or the channel of a message */
  of?: string | null;
  /** The signals of a select */
  signals?: string[] | null;
  since: string;
  /** The time at which the wait times out. For a wait that is not in a set, server downtime extends this time */
  until: string;
};

/** Numbers of queued and waiting jobs, by wait reason */
export type WaitingJobs = {
  /** Jobs that wait for a worker, or are held back by a pause or a limit */
  due: number;
  /** Jobs that wait for their next attempt */
  retrying: number;
  /** Jobs that wait for their delay or their run_at */
  scheduled: number;
  /** Workflows that wait for a time, a signal, their children, or capacity in the account */
  sleeping: number;
  snoozed: number;
  /** Jobs that wait for a worker that supports their kind and payload version */
  unsupported: number;
};

/** The reason that the last request to a webhook failed */
export type WebhookCause = "rejected" | "timeout" | "blocked" | "failed";

/** The live messages that wait behind one replay into a FIFO queue. They have no state, so only a filter for all states lists them */
export type WithheldRange = {
  /** `after` for their first page */
  after: number;
  /** `withheld` for the pages of these messages */
  id: number;
  /** `until` for their pages */
  until: number;
};

/** A step, a wait, a child or a gather of a workflow */
export type WorkflowRow = {
  /** The start of the row; if that is unknown, the first time at which the row is known to have existed */
  at: string;
  /** Number of failed attempts of a step that has no outcome yet */
  attempts?: number | null;
  /** With `kept_by_replay`: whether a replay accepts the row's name as `from_step` */
  can_rerun?: boolean | null;
  /** The children of a gather, by state */
  children?: ChildCounts | null;
  /** Null if the row has not ended */
  ended: string | null;
  /** The code of the last error */
  error_code?: string | null;
  /** True if the start is not stored, and was inferred from the events before the row */
  estimated: boolean;
  /** The child's step in which the error occurred */
  failed_step?: string | null;
  /** The id of a child; present whenever `queue` is */
  id?: string | null;
  /** True for a recorded failure of a quarantined job that a replay keeps, so that the handler sees the failure again */
  kept_by_replay?: boolean | null;
  /** The duration, or the duration so far; null if it is unknown or below a millisecond */
  millis: number | null;
  /** Null for a wait that a cancel of the job has ended, because its name is not kept */
  name: string | null;
  /** The length of the row's output, if it has one */
  output_bytes?: number | null;
  /** With `output_bytes`: the type under which the list of parts has the output */
  part_type?: string | null;
  /** The queue of a child, unless the child is lost */
  queue?: string | null;
  /** The channel or the signal that has ended a select */
  source?: string | null;
  /** A child has the state of its job, or `lost`. A row of the type `wait` is `ended` */
  state: "queued" | "running" | "waiting" | "retrying" | "unfinished" | "succeeded" | "received" | "elapsed" | "ended" | "timed_out" | "failed" | "quarantined" | "cancelled" | "discarded" | "lost";
  /** `children` is a gather or another wait for children. If the timeline no longer shows the type, `wait` stands for any wait whose time is over, and `call` for a step or a wait that was cancelled */
  type: "step" | "undo" | "rollback" | "child" | "children" | "sleep" | "signal" | "message" | "select" | "room" | "wait" | "call";
  /** The time at which a pending wait times out, or at which the retry of a step is due */
  until?: string | null;
};

export type WorkflowRows = {
  /** All rows, ordered by `at` */
  rows: WorkflowRow[];
};

/** A role, which workloads assume with a token from the role's issuer */
export type WorkloadRole = {
  /** Account number, 12 digits */
  account: string;
  /** The value for AWS_ROLE_ARN */
  arn: string;
  created: string;
  /** The creator of the role, as named in the audit log; null if the creator is not recorded */
  created_by?: string | null;
  /** The name of an issuer in `auth.issuers` */
  issuer: string;
  /** Maximum session duration that a workload can request */
  max_session_seconds: number;
  name: string;
  /** Permissions; if empty, everything is allowed */
  scopes: string[];
  /** Patterns, of which a token's subject must match one; `*` and `?` are wildcards */
  subjects: string[];
};

/** The writes that a deployment accepts */
export type Writes = "all" | "some_accounts" | "no_sends" | "nothing";

/** The reason that writes are rejected */
export type WritesCause = "no_leader" | "no_redis" | "storage_full" | "stalled" | "starting" | "stopped" | "partition_unavailable";
