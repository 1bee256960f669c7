// The state that a user has confirmed, and its description once it has changed.
import { count, say, w, word } from "../words.js";

/**
 * Returns the condition with its bounds raised to the present numbers, or undefined if anything but a bound has changed.
 * @type {(expected: Expected, current: Current) => Expected | undefined}
 */
export function withRaisedBounds(expected, current) {
  const changes = Object.entries(current);
  const isBound = (/** @type {[string, unknown]} */ [name, value]) => typeof value == "number" && Object.hasOwn(Object(expected[name]), "at_most");
  if (!changes.length || !changes.every(isBound)) return undefined;
  return { ...expected, ...Object.fromEntries(changes.map(([name, value]) => [name, { at_most: Number(value) }])) };
}

/** Describes the present values of the fields that have changed. @type {(current: Current) => string} */
export function describeChange(current) {
  const states = { ...w.changes.states, ...w.jobStates };
  const sentences = Object.entries(current).map(([name, value]) => {
    if (typeof value == "boolean") return Object.hasOwn(w.changes.flags, `${name}.${value}`) ? word(w.changes.flags, `${name}.${value}`) : "";
    if (!Object.hasOwn(w.changes.fields, name)) return typeof value == "number" ? say(w.changes.number, { value: count(value) }) : "";
    return say(word(w.changes.fields, name), { value: name == "state" ? word(states, `${value}`).toLowerCase() : value });
  });
  return [...new Set(sentences)].filter(Boolean).join(" ");
}
