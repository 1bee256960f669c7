// What the lease thread does for a process whose main thread is blocked: it hears signals, and it exits.

import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";

export const SIGNALS = /** @type {const} */ (["SIGINT", "SIGTERM"]);
const KILL_MILLIS = 2000;

/**
 * Calls the listener at a stop signal, and returns the function that ends the watch. `process.on` hears signals only on the main thread,
 * so this uses a deprecated binding. Node.js 24 lacks it, and there a signal waits for the main thread.
 * @param {(signal: NodeJS.Signals) => void} listener
 */
export function watchSignals(listener) {
  /** @type {{ close(): void }[]} */
  const handles = [];
  try {
    // This thread has its own `process`, so the application's warnings stay on.
    Reflect.set(process, "noDeprecation", true);
    const { Signal } = Reflect.get(process, "binding")("signal_wrap");
    for (const signal of SIGNALS) {
      const handle = Object.assign(new Signal(), { onsignal: () => listener(signal) });
      handles.push(handle);
      handle.start(constants.signals[signal]);
    }
  } catch {
    // The main thread has listeners of its own.
  }
  return () => handles.splice(0).forEach((handle) => handle.close());
}

/**
 * Ends the process with an error; `process.exit` would end only this thread. An inspector session, which opens no port, can interrupt
 * JavaScript on the main thread. SIGKILL is for blocked native code, and comes second because process 1 of a container is immune to it.
 */
export async function exitProcess() {
  try {
    const session = new (await import("node:inspector")).Session();
    session.connectToMainThread();
    session.post("Runtime.evaluate", { expression: "process.exit(1)" });
    session.disconnect();
    await sleep(KILL_MILLIS);
  } finally {
    process.kill(process.pid, "SIGKILL");
  }
}
