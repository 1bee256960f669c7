// What a worker keeps for jobs that may return to it: their recorded parts, and step results that the server had no
// capacity to store.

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
