// Chooses the outcome to report to the server when an attempt has ended.

import { refusedField } from "../client/call-error.js";
import { unrunFields } from "../leases/lease.js";
import { delaySeconds, readDelay } from "../values/backoff.js";
import { Permanent, RetryAfter, Snooze, Unsupported } from "../values/errors.js";
import { messageOf } from "../values/stack.js";
import { word } from "../values/text.js";

/** @typedef {{ step: "succeed" | "fail" | "snooze" | "wait", fields: Record<string, any>, thrown?: unknown, failedStep?: string }} Outcome */

/** @type {Outcome} The outcome of a suspended job. The server already has the wait, so nothing is reported. */
export const SUSPENDED = { step: "wait", fields: {} };

const STEP_NAMES_MAX = 5;

/**
 * @param {import("./job.js").Attempt} attempt
 * @param {unknown} output
 * @returns {Outcome}
 */
export function success(attempt, output) {
  const { result, followUps, continuation } = attempt;
  try {
    output = attempt.toOutput(output);
  } catch (error) {
    return failure("permanent", "invalid_output", error);
  }
  return { step: "succeed", fields: { result, output, jobs: followUps.length > 0 ? followUps : undefined, ...continuation } };
}

/**
 * Returns the outcome for an error that a workflow step caused. A recorded error is permanent, because another attempt would replay it.
 * @param {Outcome} outcome The outcome for the error without regard to the step.
 * @param {{ step: string, code?: string }} cause
 * @returns {Outcome}
 */
export function causedBy(outcome, { step, code }) {
  if (outcome.step !== "fail") return outcome;
  const message = messageOf(`step ${step}: ${outcome.fields.message}`);
  return code === undefined ? { ...outcome, fields: { ...outcome.fields, message } } : failure("permanent", code, message);
}

/**
 * Returns the message for an attempt that has timed out.
 * @param {import("./job.js").Attempt} attempt
 */
export function timeoutMessage({ job, runningSteps }) {
  const message = `the attempt took more than ${job.timeoutSeconds} s`;
  if (runningSteps.length === 0) return message;
  const others = runningSteps.length - STEP_NAMES_MAX;
  const names = runningSteps.slice(0, STEP_NAMES_MAX).join(", ") + (others > 0 ? ` and ${others} more` : "");
  return `${runningSteps.length === 1 ? "step" : "steps"} ${names}: ${message}`;
}

/**
 * @param {"transient" | "permanent" | "unsupported"} failureClass
 * @param {unknown} code
 * @param {any} [error]
 * @param {object} [fields]
 * @returns {Outcome}
 */
export function failure(failureClass, code, error, fields) {
  return { step: "fail", fields: { class: failureClass, code: word(code), message: messageOf(error), ...fields } };
}

/**
 * @param {number} seconds
 * @returns {Outcome}
 */
export const snooze = (seconds) => ({ step: "snooze", fields: { seconds } });

/**
 * Returns the snooze of a job whose handler was not called.
 * @param {number} seconds
 * @param {number | undefined} featureLevel
 * @returns {Outcome}
 */
export const unrun = (seconds, featureLevel) => ({ step: "snooze", fields: unrunFields(seconds, featureLevel) });

/**
 * Returns the outcome that a handler requested by throwing one of the library's errors.
 * @param {unknown} error
 * @param {import("./job.js").Attempt} attempt
 * @returns {Outcome | undefined}
 */
export function requested(error, { claim, handling }) {
  if (error instanceof Permanent) return failure("permanent", error.code, error);
  if (error instanceof Unsupported) return failure("unsupported", "unsupported", error);
  if (!(error instanceof RetryAfter || error instanceof Snooze)) return undefined;

  const seconds = readDelay(error.seconds);
  if (error instanceof RetryAfter) return failure("transient", "retry_after", error, seconds === null ? { backoff: handling.backoff } : { retry_after_seconds: seconds });
  return { step: "snooze", fields: { seconds: seconds ?? delaySeconds(claim.backoff ?? handling.backoff, 1), group: error.group || undefined } };
}

/**
 * Returns the outcome for a payload that could not be decoded. Keys unknown to a strict Zod schema come from newer code, so the job is
 * `unsupported`.
 * @param {any} error
 * @returns {Outcome}
 */
export function undecodable(error) {
  const issues = Array.isArray(error?.issues) ? /** @type {{ code?: string }[]} */ (error.issues) : [];
  const isNewer = error instanceof Unsupported || (issues.length > 0 && issues.every((issue) => issue?.code === "unrecognized_keys"));
  return { ...(isNewer ? failure("unsupported", "unsupported", error) : failure("permanent", "invalid_payload", error)), thrown: error };
}

/**
 * Returns a replacement for an outcome that the server rejected, if there is a useful replacement. Without a report, the lease would
 * expire, and the job would run again only to end the same way.
 * @param {Outcome} outcome
 * @param {import("../client/http.js").HoldfastError} error
 * @returns {Outcome | undefined}
 */
export function replacement({ fields }, error) {
  const { status, code } = error;
  if (fields.code === "report_refused") return undefined;

  const hasOutput = fields.output !== undefined;
  if ((hasOutput || fields.jobs) && ["unavailable", "quota_exceeded"].includes(code)) return failure("transient", code, error);
  const isInvalid = code === "invalid" || status === 413;
  if (hasOutput && isInvalid && (!fields.jobs || refusedField(error) === "output")) return failure("permanent", "invalid_output", error);
  if (fields.jobs && (isInvalid || ["access_denied", "not_found", "job_conflict"].includes(code))) return failure("permanent", "invalid_follow_up", error);
  return isInvalid ? failure("permanent", "report_refused", error) : undefined;
}
