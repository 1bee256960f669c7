// The summary of a job: its queue, kind, waits and last failure. Lists, dialogs and the workflow table share it.
import { html } from "../../lit/lit-html.js";
import { flagged } from "../controls.js";
import { say, text, w, word } from "../words.js";

/** The symbol for a job's state, or for an attempt's outcome. @type {Partial<Values>} */
export const SIGNS = { quarantined: "warning", failed: "warning", lost: "warning", succeeded: "done" };
/** Maximum number of waits in a summary. The job's own page shows the rest. */
const WAITS_LISTED = 3;

/** @type {(state: string) => View} */
export const jobState = (state) => flagged(SIGNS[state] ?? "soft", word(w.jobStates, state).toLowerCase());

/** @type {(job: { kind?: string | null, payload_version: number }) => string} */
export const kindOf = (job) => (job.kind ? say(w.kindVersion, job) : "–");

/** Returns the error code that the worker reported, else the server's reason, such as `max_attempts`. @type {(job: Failed) => string | null | undefined} */
export const errorOf = (job) => job.error_code ?? job.reason;

/** Describes the error and the step that caused it, or returns "" if there is no error. @param {Failed} job */
export function failureOf(job) {
  const code = errorOf(job);
  return code ? say(w.errorInStep, { code, step: job.failed_step }) : "";
}

/** Converts the error of a step or a child to the shape of a job's error. @type {(part: { error?: Api.Part["error"] }) => Failed} */
export const errorOfPart = ({ error }) => ({ error_code: error?.error_code, reason: error?.code, failed_step: error?.step });

/**
 * Returns the seconds until a time by the server's clock, which may differ from the browser's.
 * @type {(job: JobRow, until?: string | null) => number | null}
 */
export function secondsUntil({ created, age_seconds }, until) {
  const seconds = Math.round((Date.parse(until ?? "") - Date.parse(created)) / 1000 - age_seconds);
  if (!(seconds > 0)) return null;
  return seconds > 600 ? Math.round(seconds / 60) * 60 : seconds;
}

/** Returns the seconds for which the job's attempt has been running, by the server's clock. @type {(job: JobRow) => number | null} */
export function runningSeconds({ created, age_seconds, running }) {
  return running ? Math.max(0, age_seconds - (Date.parse(running.since) - Date.parse(created)) / 1000) : null;
}

/** Describes where the job is running and for how long, or returns "" if it is not running. @param {JobRow} job */
function runOf(job) {
  return job.running ? say(w.runningOn, { worker: job.running.worker, seconds: runningSeconds(job) }) : "";
}

/** Describes why the job cannot run now, or returns "" if it is running or ready. @param {JobRow} job */
export function waitOf(job) {
  const { wait, waits, kind } = job;
  if (!wait) return "";
  if (wait.held_back) return say(w.heldBack, { kind: kind ?? w.itsKind });
  if (!wait.others || !waits) {
    const seconds = secondsUntil(job, wait.until);
    return wait.reason == "retry" && !seconds ? w.retryDue : say(word(w.waitSummaries, wait.reason), { ...wait, kind, seconds });
  }
  const listed = waits.slice(0, WAITS_LISTED).map(({ for: reason, name, of, until }) =>
    say(word(w.waitSummaries, reason == "time" ? "sleep" : reason), { name: of ?? name, seconds: secondsUntil(job, until) }));
  const rest = wait.others + 1 - listed.length;
  return [...listed, ...(rest > 0 ? [say(w.nMore, { n: rest })] : [])].join("; ");
}

/** Returns the whole summary as one line. @param {JobRow} job */
export function summaryOf(job) {
  return [job.kind, job.group, job.queue, runOf(job), waitOf(job), failureOf(job)].filter(Boolean).join(" · ");
}

/** Renders the start of the input and of the error message, if the server has revealed them. @param {Api.JobRow} job */
export function excerptsOf({ revealed }) {
  const { input, input_is_cut, error_message } = revealed ?? {};
  if (!input && !error_message) return "";
  return html`<dl class="excerpts">
    ${input ? html`<dt>${w.input}</dt><dd class="mono">${text(input)}${input_is_cut ? "…" : ""}</dd>` : ""}
    ${error_message ? html`<dt>${w.error}</dt><dd class="mono">${text(error_message)}</dd>` : ""}</dl>`;
}
