// The errors of a job: the last error with its stack trace, and the errors of earlier attempts.
import { html } from "../../lit/lit-html.js";
import { link, page } from "../../page.js";
import { flagged, section } from "../controls.js";
import { table } from "../table.js";
import { say, text, time, w } from "../words.js";
import { copyable } from "./contents.js";
import { errorOf, failureOf } from "./summary.js";

/** Number of earlier errors that the server keeps. */
const EARLIER_ERRORS_MAX = 9;

/** @param {Api.JobDetail} job */
export function hasFailed(job) {
  return Boolean(errorOf(job)) && job.state != "succeeded";
}

/** @param {Api.JobDetail} job */
function lastError(job) {
  const { account, tenant, queue, kind, revealed } = job;
  const code = errorOf(job);
  const type = revealed?.error_type;
  const alike = link("jobs", [], { tenant: tenant ?? account, queue, reason: code });
  return section(w.lastError, html`
    <p><b>${flagged("warning", failureOf(job))}</b>${type && type != code ? html` · ${text(type)}` : ""}${kind && html` <span class="soft">· ${w.kind}: ${kind}</span>`}</p>
    <p class="error-text">${revealed?.error_message && text(revealed.error_message)}</p>
    ${revealed?.stack && copyable(revealed.stack)}
    ${page.session?.reads_bodies ? "" : html`<p class="soft">${w.errorNeedsBodies}</p>`}`,
  html`<a class="act end tools" href=${alike}>${w.jobsWithError}</a>`);
}

/** @param {Api.EarlierError[]} errors */
function earlierErrors(errors) {
  return section(w.earlierErrors, html`${table(w.earlierErrors, errors.toReversed(), [
    [w.attempt, ({ attempt }) => attempt],
    [w.time, ({ at }) => time(at), "soft w3"],
    [w.error, ({ code, message }) => html`<b>${code}</b> ${message && text(message)}`, "wrap what"],
  ])}${errors.length >= EARLIER_ERRORS_MAX ? html`<p class="note">${say(w.lastErrorsKept, { n: errors.length })}</p>` : ""}`);
}

/** @param {Api.JobDetail} job */
export function errorSections(job) {
  const earlier = job.revealed?.earlier_errors ?? [];
  return html`${hasFailed(job) ? lastError(job) : ""}${earlier.length ? earlierErrors(earlier) : ""}`;
}
