// What a worker keeps for jobs that may return to it: their recorded parts, step results that the server had no
// capacity to store, and the code of steps that is still running.

const BYTES_MAX = 64 * 1024 * 1024;
/** Bytes counted for each entry in addition to its JSON, which limits the number of small entries. */
const ENTRY_BYTES = 1024;

/** @typedef {{ name: string, output: unknown, duration_ms?: number, failed?: string, permanent?: true }} Result */

/** @template Value */
export class Kept {
  /** @type {Map<string, { value: Value, bytes: number }>} The oldest first. */
  #entries = new Map();
  #bytes = 0;

  /**
   * @param {string} key
   * @param {Value} value
   * @param {number} bytes
   */
  keep(key, value, bytes) {
    this.take(key);
    this.#entries.set(key, { value, bytes: bytes + ENTRY_BYTES });
    this.#bytes += bytes + ENTRY_BYTES;

    for (const oldest of this.#entries.keys()) {
      if (this.#bytes <= BYTES_MAX) break;
      this.take(oldest);
    }
  }

  /** @param {string} key */
  take(key) {
    const entry = this.#entries.get(key);
    this.#entries.delete(key);
    this.#bytes -= entry?.bytes ?? 0;
    return entry?.value;
  }
}

/** The running code of steps with undos. JavaScript cannot stop a function, so the code may outlast its attempt and its delivery. */
export class RunningCode {
  /** @type {Map<string, Set<Promise<unknown>>>} By the step's idempotency key. */
  #running = new Map();

  /** @param {string} key */
  of(key) {
    return [...(this.#running.get(key) ?? [])];
  }

  /**
   * Lists an attempt's code until its promise settles.
   * @param {string} key
   * @param {Promise<unknown>} code
   */
  add(key, code) {
    const attempts = this.#running.get(key) ?? new Set();
    this.#running.set(key, attempts.add(code));

    const forget = () => {
      attempts.delete(code);
      if (attempts.size === 0) this.#running.delete(key);
    };
    code.then(forget, forget);
  }
}
