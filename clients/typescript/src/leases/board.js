// The state that a worker shares with the lease thread. The board is in shared memory, because a blocked event loop neither
// sends nor reads messages.

/** @typedef {{ process: Int32Array, worker: Uint32Array, firstRow: number }} BoardMemory */

export const PULSE_MILLIS = 50;
/** Values of `running` other than the row of a job: code of unknown origin, and a handler that was abandoned after its timeout. */
export const [UNKNOWN, TIMED_OUT] = [0, -1];
/** Number of rows on the board. Each claimed job has a row, so this also limits a worker's jobs. */
export const ROWS = 2 ** 16;

const [RUNNING, EXITING, PULSE, PROCESS_CELLS] = [0, 1, 2, 3];
const [STOPPING, BREAKER_OPEN, WORKER_CELLS] = [0, 1, 2];
const [DEADLINE, EXTENSION, STARTED, ROW_CELLS] = [0, 1, 2, 3];
const BOARD_CELLS = WORKER_CELLS + ROWS * ROW_CELLS;
const WORKERS_MAX = 2 ** 31 / ROWS - 1;

/** @type {Int32Array | undefined} Shared by all workers of a process, because they share one event loop. */
let processCells;
let workers = 0;

/** Returns a monotonic time in milliseconds that is the same on all threads. */
export function sharedClock() {
  const [seconds, nanos] = process.hrtime();
  return seconds * 1e3 + nanos / 1e6;
}

/**
 * Returns shared memory of which only the used pages count towards the process. V8 maps a growable buffer, whereas it may have to clear
 * all of an ordinary one.
 * @param {number} bytes
 */
export const reserveShared = (bytes) => new SharedArrayBuffer(bytes, { maxByteLength: bytes });

/** Shows the lease thread that the event loop is not blocked. */
export function advancePulse() {
  if (processCells) Atomics.add(processCells, PULSE, 1);
}

export class Board {
  /** @param {BoardMemory} [memory] The memory of the other thread's board. */
  constructor(memory) {
    this.memory = memory ?? {
      process: (processCells ??= new Int32Array(new SharedArrayBuffer(4 * PROCESS_CELLS))),
      worker: new Uint32Array(reserveShared(4 * BOARD_CELLS), 0, BOARD_CELLS),
      firstRow: (1 + (workers++ % WORKERS_MAX)) * ROWS,
    };
  }

  /** The row of the job whose code the main thread is running. */
  get running() { return Atomics.load(this.memory.process, RUNNING); }
  set running(row) { this.memory.process[RUNNING] = row; }

  /** Whether the watchdog is about to end the process. */
  get isExiting() { return Atomics.load(this.memory.process, EXITING) === 1; }
  set isExiting(value) { Atomics.store(this.memory.process, EXITING, Number(value)); }

  /** A counter that stops advancing while the event loop is blocked. */
  get pulse() { return Atomics.load(this.memory.process, PULSE); }

  get isStopping() { return Atomics.load(this.memory.worker, STOPPING) === 1; }
  set isStopping(value) { Atomics.store(this.memory.worker, STOPPING, Number(value)); }

  get hasOpenBreaker() { return Atomics.load(this.memory.worker, BREAKER_OPEN) === 1; }
  set hasOpenBreaker(value) { Atomics.store(this.memory.worker, BREAKER_OPEN, Number(value)); }

  /**
   * Prepares a row for a new job.
   * @param {number} row
   */
  clear(row) {
    this.memory.worker.fill(0, cell(row, 0), cell(row, ROW_CELLS));
  }

  /** @param {number} row */
  hasStarted(row) {
    return Atomics.load(this.memory.worker, cell(row, STARTED)) === 1;
  }

  /** @param {number} row */
  noteStart(row) {
    this.memory.worker[cell(row, STARTED)] = 1;
  }

  /**
   * Returns when a job times out, in milliseconds after its arrival; 0 if it has not started or has no timeout.
   * @param {number} row
   */
  deadline(row) {
    return Atomics.load(this.memory.worker, cell(row, DEADLINE));
  }

  /**
   * @param {number} row
   * @param {number} millis
   */
  setDeadline(row, millis) {
    this.memory.worker[cell(row, DEADLINE)] = Math.min(Math.ceil(millis), 2 ** 32 - 1);
  }

  /**
   * Returns the milliseconds that are added to a job's deadline, because other jobs blocked the event loop.
   * @param {number} row
   */
  extension(row) {
    return Atomics.load(this.memory.worker, cell(row, EXTENSION));
  }

  /**
   * @param {number} row
   * @param {number} millis
   */
  setExtension(row, millis) {
    this.memory.worker[cell(row, EXTENSION)] = millis;
  }
}

/** @type {(row: number, column: number) => number} */
const cell = (row, column) => WORKER_CELLS + (row % ROWS) * ROW_CELLS + column;
