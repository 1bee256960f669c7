// A job's steps, waits and children on a time axis, the progress of its children, and its inbox.
import { html } from "../../lit/lit-html.js";
import { link, page, set } from "../../page.js";
import { action, button, flagged, section } from "../controls.js";
import { table, unseen } from "../table.js";
import { count, millis, reason, say, time, w, word } from "../words.js";
import { showOutput } from "./contents.js";
import { reporting } from "./forms.js";
import { readOutput } from "./parts.js";
import { accountOf, errorOfPart, failureOf, nowOf } from "./summary.js";
import { replayChildren } from "./workflow-actions.js";

/** The colours of children by state, in the order of the progress bar. */
const COLOURS = { succeeded: "good", running: "flight", queued: "visible", waiting: "delayed", quarantined: "critical", cancelled: "faint", discarded: "faint" };
const GOOD = ["succeeded", "received", "elapsed"];
const BAD = ["timed_out", "failed", "quarantined", "discarded", "lost"];
/** The states of rows whose duration still grows. */
const ONGOING = ["queued", "running", "waiting"];
const STEPS = ["step", "undo", "rollback"];

/** Links a parent or child of `job`, unless its queue is gone. @type {(job: Api.JobDetail, other: Relative, label: string) => View} */
export function relative(job, { queue, id }, label) {
  return queue && id ? html`<a href=${link("jobs", [accountOf(job), queue, id])}>${label}</a>` : label;
}

/** Shows the first rows of a long list. The URL parameter `key` holds the number of rows. @type {FirstRows} */
function firstRows(key, name, rows, columns) {
  const shown = Number(page.query[key]) || 30;
  return html`${table(name, rows.slice(0, shown), columns)}${rows.length > shown
    ? html`<p class="row note pager">${say(w.range, { from: 1, to: shown, total: rows.length })}${button(w.showMore, () => set({ [key]: shown + 200 }), "act")}</p>` : ""}`;
}

/** @param {string} state */
function signOf(state) {
  if (GOOD.includes(state)) return "done";
  return BAD.includes(state) ? "warning" : "soft";
}

/** @param {string} state */
function stateOf(state) {
  return flagged(signOf(state), word({ ...w.jobStates, ...w.partStates }, state).toLowerCase());
}

/** @param {Api.WorkflowRow} row */
function failedChildrenOf({ children }) {
  return children ? children.quarantined + children.cancelled + children.discarded : 0;
}

/** @param {Api.WorkflowRow} row */
function outcomeOf(row) {
  const { state, children } = row;
  const details = [row.source, GOOD.includes(state) ? "" : failureOf(row), row.attempts && say(w.failedAttempts, row), row.kept_by_replay && w.keptByReplay];
  const note = details.some(Boolean) ? html`<p class="soft">${details.filter(Boolean).join(", ")}</p>` : "";
  if (!children) return html`${stateOf(state)}${note}`;

  const total = Object.values(children).reduce((sum, n) => sum + n, 0);
  const failed = failedChildrenOf(row) || null;
  const progress = say(w.childrenDone, { done: children.succeeded, total, failed });
  if (state == "timed_out" || state == "cancelled") return html`${stateOf(state)}<p class="soft">${progress}</p>${note}`;
  return html`${flagged(failed ? "warning" : signOf(state), progress)}${note}`;
}

/** @param {Api.WorkflowRow} row */
function colourOf(row) {
  const { type, state } = row;
  if (BAD.includes(state) || failedChildrenOf(row)) return "critical";
  if (state == "cancelled" || state == "ended") return "faint";
  if (STEPS.includes(type)) return state == "succeeded" ? "good" : "flight";
  return type.startsWith("child") ? "visible" : "delayed";
}

/** Renders the button that shows the output of a part. @type {(job: Api.JobDetail, type: string, name: string, title?: string) => View} */
function outputButton(job, type, name, title = say(w.outputOf, { name })) {
  if (!page.session?.reads_bodies) return "";
  const show = reporting(() => showOutput(title, readOutput(job, type, name)));
  return html`<button class="act" aria-label=${title} @click=${show}>${type == "unread" ? w.show : w.output}</button>`;
}

function outputsNote() {
  return html`<p class="note">${page.session?.reads_bodies ? w.inputHidden : w.needsBodies}</p>`;
}

/** @type {(job: Api.JobDetail, rows: Api.WorkflowRow[]) => View} */
function chart(job, rows) {
  const startOf = (/** @type {Api.WorkflowRow} */ row) => Date.parse(row.at);
  const isOngoing = (/** @type {Api.WorkflowRow} */ row) => !row.ended && ONGOING.includes(row.state);
  // Rows are read only when the job changes, so the duration of an ongoing row follows the job's clock.
  const lengthOf = (/** @type {Api.WorkflowRow} */ row) => (isOngoing(row) ? Math.max(nowOf(job) - startOf(row), row.millis ?? 1) : row.millis);

  const start = startOf(rows[0]);
  const end = rows.reduce((last, row) => Math.max(last, startOf(row) + (lengthOf(row) ?? 0)), start);
  const share = (/** @type {number} */ part) => `${(100 * part) / (end - start || 1)}%`;

  /** @param {Api.WorkflowRow} row */
  function bar(row) {
    const style = `margin-left:${share(startOf(row) - start)};width:${share(lengthOf(row) ?? 0)}`;
    return html`<i class="period ${colourOf(row)} ${isOngoing(row) ? "open" : ""}" .style=${style}></i>${unseen(time(row.at))}`;
  }

  /** @param {Api.WorkflowRow} row */
  function duration(row) {
    const length = lengthOf(row);
    return `${row.estimated && length ? "~" : ""}${millis(length && Math.round(length))}`;
  }

  /** @param {Api.WorkflowRow} row */
  const output = ({ part_type, name }) => (part_type && part_type != "child" && name ? outputButton(job, part_type, name) : "");
  const hasOutputs = rows.some(({ part_type }) => part_type && part_type != "child");

  return html`${firstRows("parts", w.workflow, rows, [
    [w.name, (row) => html`<span class="mono">${row.name && relative(job, row, row.name)}</span> <span class="faint">${word(w.partTypes, row.type)}</span>
      <span class="narrow">${outcomeOf(row)}</span>`, "wrap third"],
    [w.state, outcomeOf, "short w3 status"],
    [html`<span class="row"><span class="w1">${time(start)}</span><span class="end">+${millis(Math.round(end - start))}</span></span>`, bar, "axis"],
    [w.duration, (row) => html`${duration(row)}<span class="narrow">${output(row)}</span>`, "n"],
    [unseen(w.actions), output, "n w3"],
  ])}${hasOutputs ? outputsNote() : ""}`;
}

/** @type {(job: Api.JobDetail, counts: Record<keyof COLOURS, number>, failed: Api.Part[]) => View} */
function childrenOf(job, counts, failed) {
  const states = /** @type {(keyof COLOURS)[]} */ (Object.keys(COLOURS)).filter((state) => counts[state]);
  return section(w.children, html`
    <div class="shares">${states.map((state) => html`<i class=${COLOURS[state]} .style=${`flex:${counts[state]}`}></i>`)}</div>
    <p class="row note legend">${states.map((state) => html`<span><i class="swatch ${COLOURS[state]}"></i>${w.jobStates[state]} <b class="ink">${count(counts[state])}</b></span>`)}</p>
    ${failed.length ? firstRows("failed", w.failedChildren, failed, [
      [w.failedChildren, (child) => html`<span class="mono">${relative(job, child, child.name)}</span><span class="narrow">${stateOf(child.state)}</span>`, "wrap"],
      [w.queue, ({ queue }) => queue ?? "–", "wrap w3"],
      [w.state, ({ state }) => stateOf(state), "short w3"],
      [w.error, (child) => failureOf(errorOfPart(child)) || "–", "wrap"],
    ]) : ""}`,
  counts.quarantined ? action(`${w.replayChildren}…`, reporting(() => replayChildren(job)), "button end") : "");
}

/** @type {(job: Api.JobDetail, unread: Api.Part[]) => View} */
function inboxOf(job, unread) {
  return section(w.unreadMessages, html`${firstRows("messages", w.unreadMessages, unread, [
    [w.channel, ({ channel }) => html`<span class="mono">${channel}</span>`, "wrap"],
    [w.time, ({ started }) => time(started), "soft"],
    [unseen(w.actions), ({ name, channel }) => outputButton(job, "unread", name, say(w.messageOn, { name: channel })), "n"],
  ])}${outputsNote()}`);
}

/** Renders the workflow, or nothing for a job that is none. @type {(job: Api.JobDetail, parts: JobParts) => View} */
export function workflowOf(job, { rows, failed, unread, failure }) {
  const loading = rows ? "" : html`<p class="soft">${w.loading}</p>`;
  const status = failure ? html`<p class="warning">${reason(failure)}</p>` : loading;
  const history = rows?.length ? chart(job, rows) : "";

  return html`${status || history ? section(w.workflow, html`${status}${history}`) : ""}
    ${job.children ? childrenOf(job, job.children, failed) : ""}${unread.length ? inboxOf(job, unread) : ""}`;
}
