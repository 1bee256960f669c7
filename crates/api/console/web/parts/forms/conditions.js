// The state that a user has confirmed, and its description once it has changed.
import { say, w, word } from "../words.js";

/** Stands for a difference that a higher bound does not explain. */
const DIFFERENT = Symbol();

/** Returns a part of a condition with its bounds set to the present numbers. @type {(expected: unknown, present: unknown) => unknown} */
function raised(expected, present) {
  if (typeof expected != "object" || expected == null) return expected === (present ?? null) || expected === undefined ? expected : DIFFERENT;
  if ("at_most" in expected) return typeof present == "number" ? { at_most: present } : DIFFERENT;

  const isList = Array.isArray(expected);
  if (isList && Object(present ?? []).length != expected.length) return DIFFERENT;

  const parts = Object.entries(expected).map(([name, part]) => [name, raised(part, Object(present)[name])]);
  if (parts.some(([, part]) => part === DIFFERENT)) return DIFFERENT;
  return isList ? parts.map(([, part]) => part) : Object.fromEntries(parts);
}

/**
 * Returns the condition with its bounds raised to the present numbers, or undefined if anything but a bound has changed.
 * @type {(expected: Expected, current: Current) => Expected | undefined}
 */
export function withRaisedBounds(expected, current) {
  const changes = Object.entries(current).map(([name, present]) => [name, raised(expected[name], present)]);
  if (!changes.length || changes.some(([, part]) => part === DIFFERENT || part === undefined)) return undefined;
  return { ...expected, ...Object.fromEntries(changes) };
}

/** Returns a part of a condition without its bounds. @type {(expected: unknown) => unknown} */
function unbounded(expected) {
  if (typeof expected != "object" || expected == null) return expected;
  if (Array.isArray(expected)) return expected.map(unbounded);
  return "at_most" in expected ? undefined : withoutBounds(/** @type {Expected} */ (expected));
}

/** Returns the condition without its bounds, which steady traffic would exceed at every confirmation. @type {(expected: Expected) => Expected} */
export function withoutBounds(expected) {
  const parts = Object.entries(expected).map(([name, part]) => [name, unbounded(part)]);
  return Object.fromEntries(parts.filter(([, part]) => part !== undefined));
}

/** Describes the present values of the fields that have changed. @type {(current: Current) => string} */
export function describeChange(current) {
  const states = { ok: w.changes.states.active, visible: w.visible, in_flight: w.inFlight, delayed: w.delayed, ...w.changes.states, ...w.jobStates };
  // A new state explains a new wait.
  const changes = Object.entries(current).filter(([name]) => name != "waiting_for" || !("state" in current));
  const sentences = changes.map(([name, value]) => {
    if (typeof value == "boolean") return Object.hasOwn(w.changes.flags, `${name}.${value}`) ? word(w.changes.flags, `${name}.${value}`) : "";
    if (!Object.hasOwn(w.changes.fields, name)) return "";
    return say(word(w.changes.fields, name), { value: name == "state" ? word(states, `${value}`).toLowerCase() : value });
  });
  return [...new Set(sentences)].filter(Boolean).join(" ");
}
