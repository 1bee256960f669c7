// The stop signals and the exit of the process. Each thread has one listener for all workers, and the lease thread
// receives signals and can exit the process while the main thread is blocked.

import { createRequire } from "node:module";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";

/** @typedef {(signal: NodeJS.Signals) => void} Listener */

const SIGNALS = /** @type {const} */ (["SIGINT", "SIGTERM"]);
const KILL_MILLIS = 2000;

/** @type {Map<NodeJS.Signals, Set<Listener>>} On the main thread: the listeners of the workers. */
const listeners = new Map(SIGNALS.map((signal) => [signal, new Set()]));
/** @type {Set<Listener>} On the lease thread: the listeners of the workers. */
const watchers = new Set();
/** @type {{ close(): void }[]} */
const handles = [];

/** @type {Listener} */
function notifyListeners(signal) {
  for (const listener of listeners.get(signal) ?? []) listener(signal);
}

/**
 * Calls the listener on a stop signal, and returns a function that removes the listener. Without listeners, a signal ends the process.
 * @param {Listener} listener
 */
export function listenForSignals(listener) {
  for (const [signal, ofSignal] of listeners) {
    if (!process.listeners(signal).includes(notifyListeners)) {
      // If the program has removed the shared listener, the earlier workers must not get it back.
      ofSignal.clear();
      process.on(signal, notifyListeners);
    }
    ofSignal.add(listener);
  }

  return () => {
    for (const [signal, ofSignal] of listeners) {
      if (ofSignal.delete(listener) && ofSignal.size === 0) process.off(signal, notifyListeners);
    }
  };
}

/**
 * Returns whether the listener would get the signal. A program may remove the library's listener, to decide for itself when it stops.
 * @param {Listener} listener
 * @param {NodeJS.Signals} signal
 */
export const isListening = (listener, signal) => process.listeners(signal).includes(notifyListeners) && Boolean(listeners.get(signal)?.has(listener));

/**
 * Like `listenForSignals`, for the lease thread. `process.on` receives signals only on the main thread, and Node.js has no public API for
 * other threads. If the private API is unavailable, a signal waits for the main thread.
 * @param {Listener} listener
 */
export function watchSignals(listener) {
  if (watchers.size === 0) openHandles();
  watchers.add(listener);

  return () => {
    if (watchers.delete(listener) && watchers.size === 0) for (const handle of handles.splice(0)) handle.close();
  };
}

function openHandles() {
  try {
    const Signal = signalClass();
    for (const signal of SIGNALS) {
      const handle = Object.assign(new Signal(), { onsignal: () => watchers.forEach((watcher) => watcher(signal)) });
      handles.push(handle);
      handle.start(constants.signals[signal]);
    }
  } catch {
    // The main thread's own listener still handles the signals.
  }
}

/**
 * Returns Node's internal class of signal handles. Newer versions omit the class from `process.binding`, so an inspector session on this
 * thread gets it from the loader that `process.binding` wraps. The session opens no port.
 */
function signalClass() {
  // Not imported, because Node.js can be built without the inspector.
  const session = new (createRequire(process.execPath)("node:inspector").Session)();
  /** @type {(method: string, parameters: object) => any} A session on the current thread responds synchronously. */
  const ask = (method, parameters) => {
    let answer;
    session.post(`Runtime.${method}`, parameters, (/** @type {unknown} */ _, /** @type {unknown} */ result) => (answer = result));
    return answer;
  };

  /** @type {(object: { objectId: string }) => Record<string, any>} */
  const members = ({ objectId }) => {
    const { result, internalProperties = [] } = ask("getProperties", { objectId, ownProperties: true });
    return Object.fromEntries([...result, ...internalProperties].map(({ name, value }) => [name, value]));
  };

  session.connect();
  try {
    const scopes = members(members(ask("evaluate", { expression: "process.binding" }).result)["[[Scopes]]"]);
    const { objectId } = members(Object.values(scopes).find((scope) => members(scope).internalBinding)).internalBinding;
    ask("callFunctionOn", { objectId, functionDeclaration: 'function () { globalThis.holdfastSignal = this("signal_wrap").Signal; }' });
    return Reflect.get(globalThis, "holdfastSignal");
  } finally {
    session.disconnect();
  }
}

/**
 * Ends the process with an error; `process.exit` would end only this thread. An inspector session, which opens no port, can interrupt
 * JavaScript on the main thread. SIGKILL is the fallback for blocked native code. It comes second because a container's PID 1 ignores it.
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
