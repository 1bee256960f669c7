// The types through which a replay uses the worker that runs it.

/**
 * A job as returned by a claim.
 * @typedef {object} Claim
 * @property {string} id
 * @property {string} queue
 * @property {string | null} kind
 * @property {number} attempt
 * @property {string} lease
 * @property {unknown} [payload]
 * @property {string} [body]
 * @property {number} [payload_version]
 * @property {string | null} [checkpoint]
 * @property {import("../index.js").JobRecord["result"]} [result]
 * @property {number} [crashes]
 * @property {boolean} [cancel]
 * @property {string | null} [group]
 * @property {Record<string, string>} [metadata]
 * @property {number | null} [timeout_seconds]
 * @property {number | null} [max_attempts]
 * @property {boolean} [own_max_attempts]
 * @property {string | null} [scheduled_at]
 * @property {number} [feature_level]
 * @property {string} [digest]
 * @property {number} [parts]
 * @property {Record<string, number>} [children]
 * @property {{ queue: string, id: string }} [parent]
 * @property {string} [key] The base of the job's idempotency keys, if not its queue and id.
 * @property {boolean} [returns] Whether the job's parent needs its output.
 * @property {number} [failures] The number of failed attempts since the job last made progress.
 * @property {string} [woken_by]
 * @property {boolean} [accepts_divergence]
 * @property {import("../index.js").BackoffRecord | null} [backoff]
 * @property {StepState[]} [steps] The job's unfinished steps.
 * @property {string[]} [wait_names] The pending waits, and the wait that woke the job.
 * @property {string[]} [undos] The marked steps, whose undos are due.
 * @property {boolean} [cleanup] Whether version 0.4.0 ran the job with `cleanup`, so that its steps may lack their marks.
 * @property {boolean} [cancelling]
 * @property {string} [created]
 * @property {string | null} [run_at]
 * @property {string | null} [expires_at]
 * @property {boolean} [on_failure] Whether this is the failure delivery. Only then does the worker get the next three fields.
 * @property {import("../index.js").JobRecord["error"]} [error]
 * @property {string} [error_code]
 * @property {string} [failed_step]
 * @property {number} row The job's row on the board, added by the lease thread.
 */

/**
 * An unfinished step.
 * @typedef {object} StepState
 * @property {string} name
 * @property {number} attempts Number of failed attempts.
 * @property {string | null} [checkpoint]
 * @property {boolean} [interrupted] Whether a crash or a timeout has ended the job's last attempt in this step.
 */

/** @typedef {"parts" | "wait" | "stay" | "read"} PartsCall Adds parts, waits, waits and keeps the lease, or reads parts. */

/**
 * An attempt's interface to the server.
 * @typedef {object} Link
 * @property {(claim: Claim, step: string, fields: object) => Promise<any>} tell Sends a step of the job protocol, and returns the response.
 * @property {(claim: Claim, fields: object, canWait?: boolean) => void} note Adds fields to the next heartbeat, and sends it sooner unless they can wait.
 * @property {(claim: Claim, call: PartsCall, fields: object) => Promise<any>} call Makes a call without retries, and returns the whole response.
 * @property {(queues: Set<string>, ofTasks: Set<string>) => Promise<void>} createQueues Creates `queues` if the worker may, else only `ofTasks`.
 * @property {(line: string) => void} log
 * @property {number} [leaseSeconds]
 * @property {number} [retrySeconds]
 * @property {boolean} [tracing]
 * @property {{ isStopping: boolean }} [board]
 */

/**
 * Settings and state shared by all attempts of one handler.
 * @typedef {object} Handling
 * @property {boolean} [isWorkflow]
 * @property {boolean} [isHook] Whether the hook `onFailure` runs in place of a handler.
 * @property {boolean} [output] Whether the handler's return value is stored.
 * @property {boolean} [bigints]
 * @property {Partial<import("../index.js").BackoffRecord>} [backoff]
 * @property {import("../values/recorded.js").ToHandle} [toHandle]
 * @property {import("./kept.js").Kept<import("./kept.js").Result>} [keptResults] By the step's key.
 * @property {import("./kept.js").Kept<import("../index.js").PartRecord[]>} [keptParts] By the job's queue, id and digest.
 * @property {import("./kept.js").RunningCode} [runningCode]
 */

/**
 * The attempt in which a replay happens.
 * @typedef {object} Attempt
 * @property {Claim} claim
 * @property {string} label The job's queue and id, for logs.
 * @property {unknown[]} followUps
 * @property {Handling} handling
 * @property {number | null} maxAttempts
 * @property {{ leftMillis(): number, restart(): void, extend(millis: number): void } | undefined} timeout
 * @property {boolean} isStopping Whether the worker is stopping.
 * @property {boolean} isOver
 * @property {boolean} isWorking Whether the handler may be about to release a limiter that it shares with other jobs.
 * @property {boolean} isCancelled
 * @property {AbortSignal} signal
 * @property {(fields?: object) => Promise<void>} renew Sends a heartbeat now.
 * @property {((lines: string[]) => void) | undefined} onStepFailure Called with the log lines of a step's attempt that will be retried.
 * @property {((running: Promise<unknown>) => void) | undefined} onStepAbandoned Called with the code of a step that has timed out.
 * @property {import("../values/errors.js").Stopped | undefined} stopped
 * @property {(reason: string) => void} stop
 */

export {};
