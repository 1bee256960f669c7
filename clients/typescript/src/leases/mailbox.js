// Passes steps to the lease thread through shared memory. Unlike a message, a write does not wake the thread. So each
// report can be stored before the next handler starts, and a round of jobs still takes only one message and one
// request.

import { reserveShared } from "./board.js";

/** @typedef {{ ticket: number, queue: string, id: string, lease: string, step: string, body: string }} Step */

const BYTES = 256 * 1024;
const LOCKED = -1;
/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
const UNIT_BYTES_MAX = 3;

export class Mailbox {
  #length;
  #text;

  constructor(memory = reserveShared(BYTES)) {
    this.memory = memory;
    this.#length = new Int32Array(memory, 0, 1);
    this.#text = Buffer.from(memory, this.#length.byteLength, BYTES - this.#length.byteLength);
  }

  /**
   * Appends a step. Returns false if the mailbox is full.
   * @param {Step} step
   */
  put({ ticket, queue, id, lease, step, body }) {
    // Neither names nor compact JSON contain tabs or line ends.
    const line = `${ticket}\t${queue}\t${id}\t${lease}\t${step}\t${body}\n`;
    const length = this.#lock();
    const fits = length + line.length * UNIT_BYTES_MAX <= this.#text.length;
    Atomics.store(this.#length, 0, fits ? length + this.#text.write(line, length) : length);
    return fits;
  }

  /** @returns {Step[]} */
  takeAll() {
    const text = this.#text.toString("utf8", 0, this.#lock());
    Atomics.store(this.#length, 0, 0);
    return text.split("\n").slice(0, -1).map((line) => {
      const [ticket, queue, id, lease, step, body] = line.split("\t");
      return { ticket: Number(ticket), queue, id, lease, step, body };
    });
  }

  /** Takes the lock, and returns the length of the text. Storing a length releases the lock. */
  #lock() {
    for (;;) {
      const length = Atomics.exchange(this.#length, 0, LOCKED);
      if (length !== LOCKED) return length;
      Atomics.wait(this.#length, 0, LOCKED, 0.1);
    }
  }
}
