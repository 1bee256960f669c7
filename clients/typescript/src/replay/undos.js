// The undos that a run has declared, and the marks by which the server knows of them.

import { UNDO_PREFIX } from "./parts.js";

/** @typedef {import("./call.js").Call} Call */
/** @typedef {{ undo(key: string, result: any): unknown, settings: { timeoutSeconds?: number } }} Declaration `settings` are those of the step. */

export class Undos {
  /** @type {Map<string, Declaration>} By the name of the step. */
  declared = new Map();
  #parts;
  #states;
  /** @type {Set<string>} The declared steps that the server has not been asked to mark. */
  #unmarked = new Set();

  /**
   * @param {import("./parts.js").Parts} parts
   * @param {import("./step-states.js").StepStates} states
   */
  constructor(parts, states) {
    this.#parts = parts;
    this.#states = states;
  }

  /** A marked step whose undo the run has not declared. */
  get undeclared() {
    return this.#parts.marks.values().find((name) => !this.declared.has(name));
  }

  /**
   * @param {string} name
   * @param {Declaration} declaration
   */
  declare(name, declaration) {
    this.declared.set(name, declaration);
    if (!this.#parts.marks.has(name)) this.#unmarked.add(name);
  }

  /**
   * Returns whether the call is a step that goes on to its outcome, because its undo is due.
   * @param {Call} call
   */
  isMarked({ kind, name, ownsName }) {
    return kind === "step" && ownsName && this.#parts.marks.has(name);
  }

  /**
   * Returns the steps to mark now: those that are about to begin, and those that began before they had an undo.
   * @param {Call[]} starts
   */
  takeUnmarked(starts) {
    const names = [...this.#unmarked].filter((name) => this.#isDue(name) || starts.some((call) => call.name === name));
    for (const name of names) this.#unmarked.delete(name);
    return names;
  }

  /** @param {string} name */
  #isDue(name) {
    if (this.#parts.get("step", UNDO_PREFIX + name)) return false;

    const part = this.#parts.get("step", name);
    const { attempts, interrupted = false } = this.#states.of(name);
    if (!part) return attempts > 0 || interrupted;

    // Version 0.4.0 recorded an interrupted step as a permanent failure, although it may have had its effect.
    const failure = /** @type {import("../values/recorded-error.js").FailureDocument | undefined} */ (part.output);
    return part.state !== "failed" || !failure?.permanent || failure.code === "step_interrupted";
  }
}
