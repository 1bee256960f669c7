// The summary of a job: its queue, kind, waits and last failure. Lists, dialogs and the workflow table share it.
import { html } from "../../lit/lit-html.js";
import { page } from "../../page.js";
import { flagged } from "../controls.js";
import { say, text, w, word } from "../words.js";
import { awaitedName } from "./waits.js";

/** The symbol for a job's state, or for an attempt's outcome. @type {Partial<Values>} */
export const SIGNS = { quarantined: "warning", failed: "warning", lost: "warning", succeeded: "done" };
/** Maximum number of waits in a summary. The job's own page shows the rest. */
const WAITS_LISTED = 3;

/** Returns the name of a row's account, or else its number. @param {{ account: string, tenant?: string | null }} row */
export const accountOf = ({ account, tenant }) => tenant ?? account;

/** Returns whether the rows of a list must name their accounts to be told apart. @param {{ account: string }[]} rows */
export function needsAccounts(rows) {
  if (page.query.tenant) return false;
  return (page.session?.tenants.length ?? 0) > 1 || rows.some(({ account }) => account != rows[0].account);
}

/** @param {{ state: string }} job */
export const hasEnded = ({ state }) => ["succeeded", "cancelled", "discarded"].includes(state);

/** @type {(state: string) => string} */
export const stateName = (state) => word(w.jobStates, state).toLowerCase();

/** @type {(state: string) => View} */
export const jobState = (state) => flagged(SIGNS[state] ?? "soft", stateName(state));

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

/** Returns the time at which the job was read, by the server's clock, which may differ from the browser's. @param {JobRow} job */
export const nowOf = ({ created, age_seconds }) => Date.parse(created) + age_seconds * 1000;

/** @type {(job: JobRow, until?: string | null) => number | null} */
export function secondsUntil(job, until) {
  const seconds = Math.round((Date.parse(until ?? "") - nowOf(job)) / 1000);
  if (!(seconds > 0)) return null;
  return seconds > 600 ? Math.round(seconds / 60) * 60 : seconds;
}

/** Returns the seconds for which the job's attempt has been running, by the server's clock. @type {(job: JobRow) => number | null} */
export function runningSeconds(job) {
  return job.running ? Math.max(0, (nowOf(job) - Date.parse(job.running.since)) / 1000) : null;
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
  if (job.waiting_for?.for == "select") return say(w.waitSummaries.select, { name: awaitedName(job.waiting_for) });
  if (!wait.others || !waits) {
    const seconds = secondsUntil(job, wait.until);
    return wait.reason == "retry" && !seconds ? w.retryDue : say(word(w.waitSummaries, wait.reason), { ...wait, kind, seconds });
  }
  const listed = waits.slice(0, WAITS_LISTED).map(({ for: reason, name, of, until }) =>
    say(word(w.waitSummaries, reason == "time" ? "sleep" : reason), { name: of ?? name, seconds: secondsUntil(job, until) }));
  const rest = wait.others + 1 - listed.length;
  return [...listed, ...(rest > 0 ? [say(w.nMore, { n: rest })] : [])].join("; ");
}

/** Lists what the job's state does not show: a cancellation or a failure hook that is under way, and unread messages. @param {JobRow} job */
export function cautionsOf({ cancel_requested, cancelling, next_state, unread }) {
  return [
    cancel_requested && w.jobCautions.cancelRequested,
    cancelling && w.jobCautions.cancelling,
    next_state && say(w.jobCautions.hook, { state: stateName(next_state) }),
    unread && say(w.jobCautions.unread, { unread }),
  ].filter(Boolean).join(", ");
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
