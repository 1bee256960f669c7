// Sends the steps of one queue's jobs in batches. Steps that are ready in the same event loop iteration share a
// request, and so a commit.

import { toBatches } from "../client/fields.js";
import { HoldfastError, pathOf, refusal, send } from "../client/http.js";

/** @typedef {{ id: string, step: string, body: string, resolve(answer: { cancel?: boolean }): void, reject(error: unknown): void }} Report */
/** @typedef {{ fields: object, resolve(jobs: import("../replay/link.js").Claim[] | undefined): void }} Rider A claim sent with reports. */

export class Reporter {
  #settings;
  #queue;
  #timeoutMillis;
  #requestsMax;
  #requests = 0;
  #isScheduled = false;
  /** @type {Report[]} */
  #waiting = [];
  /** @type {Rider | undefined} */
  #rider;

  /**
   * @param {import("../client/http.js").Settings} settings
   * @param {string} queue
   * @param {{ timeoutMillis?: number, requestsMax?: number }} options While `requestsMax` requests are in flight, reports accumulate for the next request.
   */
  constructor(settings, queue, { timeoutMillis, requestsMax = Infinity }) {
    this.#settings = settings;
    this.#queue = queue;
    this.#timeoutMillis = timeoutMillis;
    this.#requestsMax = requestsMax;
  }

  /**
   * Sends a step, without retries.
   * @param {string} id
   * @param {string} step
   * @param {string} body The JSON body that the step would have as a single request.
   * @returns {Promise<{ cancel?: boolean }>}
   */
  send(id, step, body) {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ id, step, body, resolve, reject });
      this.#schedule();
    });
  }

  /**
   * Adds a claim to the next batch of reports. Returns undefined if no report is pending, or if the server did not make the claim.
   * @param {object} fields
   * @returns {Promise<import("../replay/link.js").Claim[] | undefined>}
   */
  async claim(fields) {
    return this.#waiting.length > 0 ? new Promise((resolve) => (this.#rider = { fields, resolve })) : undefined;
  }

  #schedule() {
    if (this.#isScheduled || this.#waiting.length === 0 || this.#requests >= this.#requestsMax) return;
    this.#isScheduled = true;
    setImmediate(() => {
      const [batches, rider] = [toBatches(this.#waiting, (report) => report.body), this.#rider];
      [this.#isScheduled, this.#waiting, this.#rider] = [false, [], undefined];
      for (const batch of batches) this.#sendBatch(batch, batch === batches.at(-1) ? rider : undefined);
    });
  }

  /**
   * @param {Report[]} batch
   * @param {Rider} [rider]
   */
  async #sendBatch(batch, rider) {
    this.#requests++;
    try {
      if (batch.length === 1 && !rider) batch[0].resolve(await this.#sendAlone(batch[0]));
      else await this.#sendTogether(batch, rider);
    } catch (error) {
      for (const report of batch) report.reject(error);
    }
    rider?.resolve(undefined);
    this.#requests--;
    this.#schedule();
  }

  /**
   * @param {Report[]} batch
   * @param {Rider} [rider]
   */
  async #sendTogether(batch, rider) {
    const reports = batch.map(({ id, step, body }) => `{"id":${JSON.stringify(id)},"step":"${step}",${body.slice(1)}`);
    const text = `{"reports":[${reports}]${rider ? `,"claim":${JSON.stringify(rider.fields)}` : ""}}`;

    try {
      const { results, jobs } = await this.#post(pathOf("reports", this.#queue), text, "results");
      for (const [at, { resolve, reject }] of batch.entries()) {
        const error = refusal(results[at].status, results[at]);
        if (error) reject(error);
        else resolve(results[at]);
      }
      rider?.resolve(jobs);
    } catch (error) {
      // One malformed or oversized report fails the whole request, and must not take the other reports with it.
      if (!(error instanceof HoldfastError && [400, 413].includes(error.status))) throw error;
      await Promise.all(batch.map((report) => this.#sendAlone(report).then(report.resolve, report.reject)));
    }
  }

  /** @param {Pick<Report, "id" | "step" | "body">} report */
  #sendAlone({ id, step, body }) {
    return this.#post(pathOf("jobs", this.#queue, id, step), body, step === "heartbeat" ? "cancel" : "state");
  }

  /**
   * @param {string} path
   * @param {string} body
   * @param {string} expect
   */
  #post(path, body, expect) {
    return send(this.#settings, "POST", path, body, { timeoutMillis: this.#timeoutMillis, expect, served: true });
  }
}
