// The failure delivery: the server delivers a job once more before it quarantines or expires the job, and only the
// hook `onFailure` runs.

import { LastFailure } from "../values/errors.js";

/** @typedef {import("./execution.js").Route} Route */
/** @typedef {import("../index.js").FailureHook<any>} FailureHook */

/** Maximum number of kinds that a claim can list. */
const KINDS_MAX = 256;

/**
 * Returns the field `on_failure` of a worker's claims.
 * @param {{ routes: Route[], onFailure?: FailureHook }} worker
 */
export function hookedKinds({ routes, onFailure }) {
  const kinds = new Set(routes.filter((route) => route.onFailure).map(({ kind }) => String(kind)));
  if (onFailure || kinds.size > KINDS_MAX) return ["*"];
  return kinds.size > 0 ? [...kinds] : undefined;
}

/**
 * Returns a route that runs the hook in place of the handler, or undefined if the delivery should be left to another worker.
 * @param {import("../replay/link.js").Claim} claim
 * @param {Route | undefined} route The handler of the job's kind and version.
 * @param {FailureHook | undefined} defaultHook
 * @returns {Route | undefined}
 */
export function hookRoute(claim, route, defaultHook) {
  const { kind, error, error_code, failed_step } = claim;
  // If the job has failed as unsupported, no worker has a handler for it.
  if (!route && !(defaultHook && error?.code === "unsupported")) return undefined;

  const hook = route?.onFailure ?? defaultHook;
  const reason = error?.code;
  const code = (reason === "max_attempts" && error_code) || reason;
  const failure = new LastFailure({ code, reason, message: error?.message, errorType: error?.error_type, stack: error?.stack, step: failed_step });
  return { kind, versions: [], handler: (job) => hook?.(job, failure), decode: hook && route?.decode, bigints: route?.bigints, backoff: route?.backoff, isHook: true };
}
