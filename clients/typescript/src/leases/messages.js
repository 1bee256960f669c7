// The messages between a worker and the lease thread.

/** @typedef {import("../replay/link.js").Claim} Claim */
/** @typedef {import("../client/http.js").PackedError} PackedError */

/**
 * @typedef {object} Setup
 * @property {import("../client/http.js").Settings} settings
 * @property {import("./queues.js").Queues} queues
 * @property {string} name
 * @property {number} leaseSeconds
 * @property {number} stopSeconds
 * @property {import("./health.js").Address} [health]
 * @property {boolean} drains Whether the worker stops when no job is ready. If so, claims do not wait.
 */

/**
 * The first message of a worker. All further messages use the worker's own port. `hearsSignals` is false for a worker on one of the
 * application's threads, which must leave signals to the application.
 * @typedef {object} Join
 * @property {import("node:worker_threads").MessagePort} port
 * @property {Setup & { hearsSignals: boolean, board: import("./board.js").BoardMemory, mailbox: SharedArrayBuffer }} setup
 */

/** @typedef {{ max: number, on_failure?: string[] }} Wanted The fields of a claim that the main thread decides. */
/**
 * @typedef {object} ToThread
 * @property {import("./mailbox.js").Step} [step]
 * @property {string[]} [release]
 * @property {Wanted} [claim]
 * @property {[lease: string, fields: object, canWait?: boolean]} [note]
 * @property {true} [isStopping]
 * @property {true} [isClosing]
 */
/** @typedef {{ jobs: Claim[], asked: number, arrived: number, error?: PackedError }} Claimed The times are by `sharedClock`. */
/**
 * @typedef {object} FromThread
 * @property {[ticket: number, cancel: boolean, error?: PackedError, whole?: object][]} answers Only workflows get the whole response.
 * @property {[lease: string, reason: string][]} stops
 * @property {string[]} lines
 * @property {Claimed} [claimed]
 * @property {NodeJS.Signals} [signal]
 * @property {Error} [crash] An unexpected error, after which the worker gets no more heartbeats.
 */

export {};
