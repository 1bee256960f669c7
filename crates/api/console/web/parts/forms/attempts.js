// The requests of one action, across all the times that its button is pressed. Each request takes effect once.

/** Statuses that a server or a proxy returns without looking at a request's id, so they do not settle an earlier attempt. */
const UNSETTLING = [401, 403, 408, 429];

/** Returns a new id for a request. `crypto.randomUUID` is missing over plain HTTP. */
export const newId = () => [...crypto.getRandomValues(new Uint32Array(4))].map((part) => part.toString(16).padStart(8, "0")).join("");

/** Returns whether a failed request may have taken effect. @type {(failure: Failure) => boolean} */
export const isUncertain = ({ status, code }) => code == "no_answer" || code == "outcome_unknown" || status >= 500;

/** @typedef {{ id: string, response?: { value: never }, isUncertain?: boolean, wasReported?: boolean }} Attempt */

/**
 * Starts the record of an action. The result returns the `write` function for one press of the button:
 * - a request that has succeeded returns its response again, and is not sent;
 * - a request with an unknown outcome is sent with the same id, until the server reports that it cannot know either;
 * - a different request after an unknown outcome fails once with `input_changed`.
 * @type {(request: Send) => (expect?: Expected) => Write}
 */
export function attempts(request) {
  /** @type {Map<string, Attempt>} */
  const known = new Map();

  return (expect) => {
    /** The number of equal requests in this press, each of which has its own id. @type {Map<string, number>} */
    const repeats = new Map();

    return async (method, to, body, alsoExpected) => {
      const text = JSON.stringify([method, to, body]);
      repeats.set(text, (repeats.get(text) ?? 0) + 1);
      const key = `${repeats.get(text)} ${text}`;

      const attempt = known.get(key) ?? { id: newId() };
      if (attempt.response) return attempt.response.value;
      if (!known.has(key)) reportUncertain([...known.values()]);
      known.set(key, attempt);

      try {
        const value = await request(method, to, body, { id: attempt.id, expect: alsoExpected ? { ...expect, ...alsoExpected } : expect });
        known.set(key, { id: attempt.id, response: { value } });
        return value;
      } catch (error) {
        const failure = /** @type {Failure} */ (error);
        // The server will never settle this id, and its error warns the user of a new attempt.
        if (failure.code == "outcome_unknown") known.delete(key);
        else if (isUncertain(failure)) Object.assign(attempt, { isUncertain: true, wasReported: false });
        else if (!attempt.isUncertain || !UNSETTLING.includes(failure.status)) known.delete(key);
        throw failure;
      }
    };
  };
}

/** Throws if an attempt may have taken effect, and the user has not been warned of acting again. @param {Attempt[]} all */
function reportUncertain(all) {
  const unreported = all.filter((attempt) => attempt.isUncertain && !attempt.wasReported);
  for (const attempt of unreported) attempt.wasReported = true;
  if (unreported.length) throw { code: "input_changed" };
}
