// A worker's interface to its part of the lease thread, in leases.js. Steps are batched, so that a round of jobs takes
// one message.

import { once, setMaxListeners } from "node:events";
import { MessageChannel, isMainThread } from "node:worker_threads";
import { HoldfastError, retry } from "../client/http.js";
import { Board, advancePulse } from "./board.js";
import { Leases } from "./leases.js";
import { Mailbox } from "./mailbox.js";
import { joinThread } from "./shared-thread.js";

/** @typedef {import("../replay/link.js").Claim} Claim */
/** @typedef {import("./messages.js").Claimed} Claimed */
/** @typedef {import("./messages.js").FromThread} FromThread */
/** @typedef {import("./messages.js").Setup} Setup */

/**
 * @typedef {object} Listener
 * @property {() => void} pending Requests a call of `flush`.
 * @property {(claimed: Claimed) => void} claimed
 * @property {(lease: string, reason: string) => void} stop
 * @property {(line: string) => void} log
 * @property {import("../replay/link.js").Link["createQueues"]} createQueues
 * @property {(error: Error) => void} crashed
 * @property {(signal: NodeJS.Signals) => void} signalled
 */

export class LeaseThread {
  board = new Board();
  #mailbox = new Mailbox();
  /** @type {import("node:worker_threads").MessagePort | undefined} */
  #port;
  /** @type {Promise<unknown> | undefined} */
  #portClosed;
  /** @type {(() => Promise<void>) | undefined} */
  #leaveThread;
  #hasStarted = false;
  #setup;
  #listener;
  #closed = new AbortController();
  #tickets = 0;
  /** @type {Map<number, { resolve(answer: object): void, reject(error: unknown): void }>} */
  #unanswered = new Map();
  #hasSteps = false;
  /** @type {string[]} */
  #release = [];

  /**
   * @param {Setup} setup
   * @param {Listener} listener
   */
  constructor(setup, listener) {
    this.leaseSeconds = setup.leaseSeconds;
    this.retrySeconds = setup.settings.retrySeconds;
    this.tracing = setup.settings.tracing;
    this.log = listener.log;
    this.createQueues = listener.createQueues;
    this.#setup = { ...setup, hearsSignals: isMainThread, board: this.board.memory, mailbox: this.#mailbox.memory };
    this.#listener = listener;
    // Every step that waits for a retry adds a listener, so remove the listener limit.
    setMaxListeners(0, this.#closed.signal);
  }

  /** Resolves when claims can begin. */
  async start() {
    const { probe, error } = await this.#startOnThread().catch((error) => this.#startWithoutThread(error));
    if (error) throw new Error(error);
    if (probe) this.#listener.log(`the health probe listens on ${probe}`);
  }

  #startOnThread() {
    return this.#connect((port, reject) => {
      this.#leaveThread = joinThread({ port, setup: this.#setup }, (error) => (this.#hasStarted ? this.#crash(error) : reject(error)));
    });
  }

  /**
   * Opens a channel, and returns the first message of the other side.
   * @param {(port: import("node:worker_threads").MessagePort, reject: (error: Error) => void) => void} handOver
   * @returns {Promise<{ probe?: string, error?: string }>}
   */
  #connect(handOver) {
    this.#port?.close();
    const { port1, port2 } = new MessageChannel();
    [this.#port, this.#portClosed] = [port1, once(port1, "close")];

    return new Promise((resolve, reject) => {
      port1.on("message", (message) => {
        if ("answers" in message) return this.#receive(message);
        this.#hasStarted = true;
        resolve(message);
      });
      handOver(port2, reject);
    });
  }

  /**
   * Keeps the leases on the main thread if the lease thread cannot start, as in a bundle that lacks the thread's file, or under
   * `node --permission`.
   * @param {NodeJS.ErrnoException} error
   */
  #startWithoutThread(error) {
    const isForbidden = process.permission?.has("worker") === false;
    const remedy = isForbidden ? "start node with --allow-worker" : "mark the package as external in your bundler, as with esbuild --external:holdfast-queue";
    this.#listener.log(`the heartbeat thread cannot start (${error.code ?? error}), so a handler that blocks the event loop can lose its lease (try: ${remedy})`);

    return this.#connect((port) => new Leases(port, this.#setup));
  }

  noteStop() {
    this.board.isStopping = true;
    this.#port?.postMessage({ isStopping: true });
  }

  /**
   * Sends a step, with retries. The lease thread keeps renewing the lease between the tries.
   * @param {Claim} claim
   * @param {string} step
   * @param {object} fields
   * @returns {Promise<{ cancel: boolean }>}
   */
  tell(claim, step, fields) {
    const body = JSON.stringify({ lease: claim.lease, ...fields });
    return retry(this.retrySeconds, () => this.#send(claim, step, body), this.#closed.signal);
  }

  /** @type {import("../replay/link.js").Link["call"]} */
  call(claim, call, fields) {
    return this.#send(claim, call, JSON.stringify({ lease: claim.lease, ...fields }));
  }

  /**
   * @param {Claim} claim
   * @param {string} step
   * @param {string} body
   * @returns {Promise<any>}
   */
  #send({ queue, id, lease }, step, body) {
    return new Promise((resolve, reject) => {
      this.#closed.signal.throwIfAborted();
      this.#unanswered.set(++this.#tickets, { resolve, reject });
      const entry = { ticket: this.#tickets, queue, id, lease, step, body };
      if (this.#mailbox.put(entry)) this.#hasSteps = true;
      else this.#port?.postMessage({ step: entry });
      this.#listener.pending();
    });
  }

  /**
   * Adds fields to the next heartbeat. The message is sent at once, because the handler may block the event loop next.
   * @param {Claim} claim
   * @param {object} fields
   * @param {boolean} [canWait]
   */
  note({ lease }, fields, canWait) {
    this.#port?.postMessage({ note: [lease, fields, canWait] });
  }

  /**
   * Stops the heartbeats of an attempt that ended without an accepted report.
   * @param {Claim} claim
   */
  release({ lease }) {
    this.#release.push(lease);
    this.#listener.pending();
  }

  /**
   * Sends the pending steps and releases.
   * @param {import("./messages.js").Wanted} [claim]
   */
  flush(claim) {
    advancePulse();
    if (!claim && this.#release.length === 0 && !this.#hasSteps) return;
    this.#hasSteps = false;
    this.#port?.postMessage({ release: this.#release.splice(0), claim });
  }

  async close() {
    this.#refuseAll();
    // The other side closes the port last, so that the probe's address is free again afterwards.
    this.#port?.postMessage({ isClosing: true });
    await this.#portClosed;
    await this.#leaveThread?.();
  }

  /** @param {Error} error */
  #crash(error) {
    this.#refuseAll();
    this.#listener.crashed(error);
  }

  #refuseAll() {
    const error = Object.assign(new HoldfastError(0, "no_answer", "the worker has stopped"), { retryable: false });
    this.#closed.abort(error);
    for (const { reject } of this.#unanswered.values()) reject(error);
    this.#unanswered.clear();
  }

  /** @param {FromThread} message */
  #receive({ answers, stops, lines, claimed, signal, crash }) {
    if (signal) this.#listener.signalled(signal);

    for (const [ticket, cancel, error, whole] of answers) {
      const waiter = this.#unanswered.get(ticket);
      this.#unanswered.delete(ticket);
      if (error) waiter?.reject(new HoldfastError(...error));
      else waiter?.resolve(whole ?? { cancel });
    }

    if (claimed) this.#listener.claimed(claimed);
    for (const [lease, reason] of stops) this.#listener.stop(lease, reason);
    for (const line of lines) this.#listener.log(line);
    if (crash) this.#crash(crash);
  }
}
