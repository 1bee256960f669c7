// Finds the request field that an error is about, by parsing the message: batch entries have only a code and a message.
// The pattern is anchored at the start, because the rest of a message may quote names and values.

/**
 * Returns the top-level field that is invalid or too large.
 * @param {{ code: string, message: string }} error
 */
export function refusedField({ code, message }) {
  if (!["invalid", "too_large"].includes(code)) return undefined;
  return /^(\w+) (?:has|must be) /.exec(message)?.[1];
}
