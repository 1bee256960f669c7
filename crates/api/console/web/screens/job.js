import { html, svg } from "../lit/lit-html.js";
import { link, page, path } from "../page.js";
import { action, button, copy, facts, flagged, heading, section } from "../parts/controls.js";
import { copyable, loadWithContents, onRequest } from "../parts/jobs/contents.js";
import { errorSections, hasFailed } from "../parts/jobs/failure.js";
import { confirmAction, editAndReplay, reporting, submitCopy } from "../parts/jobs/forms.js";
import { loadParts } from "../parts/jobs/parts.js";
import { jobState, kindOf, runningSeconds, secondsUntil, SIGNS } from "../parts/jobs/summary.js";
import { waitStories } from "../parts/jobs/waits.js";
import { relative, workflowOf } from "../parts/jobs/workflow.js";
import { sendSignal, sendToInbox } from "../parts/jobs/workflow-actions.js";
import { unseen } from "../parts/table.js";
import { bytes, count, millis, period, say, sentence, text, time, w, word } from "../parts/words.js";

/** Maximum number of waits that are described in sentences. The workflow's chart shows the rest. */
const WAITS_DESCRIBED = 20;
const STRETCHES = { waits: "visible", holds: "flight", silent: "flight dashed", delayed: "delayed", quarantined: "delayed dashed" };
/** @type {Record<string, string | undefined>} */
const MARKS = { succeeded: "good full", failed: "warning", step_failed: "warning", path_changed: "warning",
  on_failure_failed: "warning", lease_expired: "warning", quarantined: "critical full", duplicate_suppressed: "faint dashed" };

/**
 * Describes an event. A wait's reason is a server code and is translated, whereas a failure's reason is the user's own text.
 * @type {(event: Api.JobEvent, previous?: Api.JobEvent) => View}
 */
function describe(event, previous) {
  let { reason } = event;
  // The server reports the end of a sleep as a timeout.
  if (event.event == "wait_ended" && previous?.reason == "time") reason = "elapsed";
  if (event.event.startsWith("wait_")) reason &&= word({ ...w.partTypes, ...w.partStates }, reason);
  return sentence(w.events[event.event], { ...event, reason });
}

/** Renders a job's events, with a lane for each holder of the job. Time runs downwards, on a logarithmic scale. @type {(job: Api.JobDetail) => View} */
const timeline = ({ lanes, events }) => {
  const x = (/** @type {number} */ lane) => `${(100 * lane + 50) / lanes.length}%`;
  /** @type {(stretch: Api.JobEvent["then"], from: string, to: string) => View} */
  const rails = (stretch, from, to) =>
    lanes.map((_, i) => svg`<line class=${stretch?.lane == i ? STRETCHES[stretch.state] : "grid"} x1=${x(i)} x2=${x(i)} y1=${from} y2=${to}/>`);

  const rows = events.map((event, i) => {
    const { lane, from_lane: from, after_millis: gap } = event, before = events[i - 1]?.then;
    const at = time(event.at, { hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3 });
    return html`${gap ? html`<tr class="gap ${gap > 5000 ? "" : "faint"}" .style=${`height:${4 + 7 * Math.log10(gap + 1)}px`}>
        <td class="w3"></td><td class="n">${millis(gap)}</td><td class="lanes"><svg aria-hidden="true">${rails(before, "0", "100%")}</svg></td>
        <td>${event.left_out_before ? say(w.leftOut, event) : ""}</td></tr>` : ""}
      <tr tabindex="-1"><td class="w3 soft"><time>${at.slice(0, 8)}<b>${at.slice(8)}</b></time></td><td></td>
        <td class="lanes">${unseen(w.lanes[lanes[lane].type])}<svg aria-hidden="true">${rails(before, "0", "16")}${rails(event.then, "16", "100%")}
          ${from == null ? "" : svg`<line x1=${x(from)} x2=${x(lane)} y1="16" y2="16"/>
            <svg x=${x(lane)} y="16"><path class="full" d=${lane > from ? "M-6 0l-5-3v6z" : "M6 0l5-3v6z"}/></svg>`}
          <circle class=${MARKS[event.event] ?? (from == null ? "full" : "")} cx=${x(lane)} cy="16" r="4.5"/></svg></td>
        <td class="wrap what">${describe(event, events[i - 1])}<span class="narrow faint">${at}</span></td></tr>`;
  });

  return html`<table class="timeline" aria-label=${w.timeline} .style=${`--lanes:${lanes.length}`}>
    <thead><tr><th scope="col" class="w3">${time(events[0]?.at, { dateStyle: "medium" })}</th><th scope="col">${unseen(w.after)}</th>
      <th scope="col" class="lanes">${unseen(w.where)}<div aria-hidden="true">${lanes.map(({ type, name }) => html`<span title=${name ?? ""}>${w.lanes[type]}<br><b>${name}</b></span>`)}</div></th>
      <th scope="col">${unseen(w.what)}</th></tr></thead>
    <tbody>${rows}</tbody>
  </table>
  <p class="row note rule legend">${Object.entries(STRETCHES).filter(([state]) => events.some(({ then }) => then?.state == state)).map(([state, kind]) =>
    html`<span><svg width="24" height="6" aria-hidden="true"><line class=${kind} x2="18" y1="2" y2="2"/></svg>${w.stretches[/** @type {keyof STRETCHES} */ (state)]}</span>`)}</p>`;
};

const address = () => path`/jobs/${page.params[0]}/${page.params[1]}/${page.params[2]}`;

/** @type {(job: Api.JobDetail, isRequested: boolean) => unknown} */
function versionOf({ created, state, attempt, replays, events, age_seconds }, isRequested) {
  // A worker changes its checkpoint and progress text without an event.
  return [created, state, attempt, replays, events.map(({ at }) => at), isRequested && state == "running" && age_seconds];
}

/** @type {(job: Api.JobDetail, contents: Api.JobContents) => View} */
function contentsOf(job, { input, output, metadata, error_message, checkpoint, result, unique_key, progress_text }) {
  const texts = [[w.lastError, hasFailed(job) ? null : error_message], [w.jobProgress, progress_text], [w.checkpoint, checkpoint],
    [w.uniqueKey, unique_key], ...Object.entries(metadata), [w.result, result?.key]];
  return html`${input == null ? html`<p class="soft note">${w.inputDeleted}</p>` : copyable(input)}
    ${output && html`<h3 class="note">${w.output}</h3>${copyable(output)}`}
    ${facts([...texts.map(([name, value]) => /** @type {[View, View]} */ ([name, value && text(value)])),
      [w.size, job.result_state == "saved" ? bytes(result?.size) : null], ["SHA-256", result?.sha256]])}`;
}

/** @param {Api.JobDetail} job */
function storyOf(job) {
  const { wait } = job;
  if (job.waiting_for && job.state == "waiting") return waitStories(job, WAITS_DESCRIBED);
  if (wait?.held_back) return sentence(w.heldBackStory, { kind: job.kind ?? w.itsKind });
  if (wait && Object.hasOwn(w.obstacles, wait.reason)) return sentence(word(w.obstacles, wait.reason), job);
  const seconds = secondsUntil(job, wait?.until);
  return sentence(seconds ? w.nextAttempt : w.jobStories[job.state], { ...job, seconds, running_seconds: runningSeconds(job), worker: job.attempts.at(-1)?.worker });
}

/** @param {Api.JobDetail} job */
function actionsOf(job) {
  const takesNewInput = ["quarantined", "cancelled", "discarded"].includes(job.state) && page.session?.reads_bodies;
  const takesSignals = (job.parts || job.waiting_for || job.unread) && !["succeeded", "cancelled", "discarded"].includes(job.state);
  return [
    takesSignals ? action(`${w.sendSignal}…`, () => sendSignal(job)) : "",
    takesSignals ? action(`${w.sendToJob}…`, () => sendToInbox(job)) : "",
    job.actions.map((verb) => action(`${w[verb]}…`, reporting(() => confirmAction(job, verb)))),
    takesNewInput ? action(w.editAndReplay, reporting(() => editAndReplay(job))) : "",
    action(w.submitCopy, reporting(() => submitCopy(job))),
  ];
}

/** @type {ScreenOf<{ job: Api.JobDetail, parts: JobParts }>} */
export const job = {
  path: "/jobs/*/*/*",
  tab: "jobs",
  load(get, _, maxAge) {
    const loading = loadWithContents(get, address(), versionOf, hasFailed);
    return { job: loading, parts: loading.then((job) => loadParts(job, !maxAge)) };
  },
  view: ({ job, parts }) => {
    const { id, queue, attempts, progress } = job, owner = job.tenant ?? job.account;
    const saver = attempts.find((attempt) => attempt.saved_result);
    return html`${heading([[w.tabs.jobs, link("jobs", [])], [queue, link("jobs", [], { tenant: owner, queue })]], html`<h1 class="mono">${id}</h1><b>${jobState(job.state)}</b>`,
        html`${button(w.copyLink, () => copy(location.href))}${actionsOf(job)}`)}
      <p class="story">${storyOf(job)}
        ${job.state == "succeeded" && saver && attempts.at(-1)?.found_result ? sentence(w.ranOnce, { first: saver.attempt, last: job.attempt }) : ""}
        ${job.is_cancel_requested && job.state == "running" ? w.cancelRequested : ""}
        ${job.cancelling ? sentence(w.cancelling, job) : ""}
        ${job.parent && html`${w.parent}: ${relative(job, job.parent, job.parent.id)}`}</p>
      <div class="cols"><div>${errorSections(job)}${workflowOf(job, parts)}${section(w.timeline, timeline(job))}</div><aside>
        ${attempts.length ? section(w.attempts, html`<ul>${attempts.map(({ attempt, worker, outcome, reason, millis: took }) => html`<li>
          <p class="row"><span>${flagged(SIGNS[outcome], "")}${attempt} · ${worker ?? "–"}</span><span class="end">${millis(took)}</span></p>
          <p class="soft">${flagged(null, [w.outcomes[outcome], outcome == "suspended" ? word(w.partTypes, reason) : reason].filter(Boolean).join(": "))}</p></li>`)}</ul>`) : ""}
        ${section(w.input, onRequest(job.revealed, (contents) => contentsOf(job, contents)))}
        ${section(w.job, facts([[w.queue, html`<a href=${link("queues", [owner, queue])}>${queue}</a>`], [w.account, owner], [w.kind, kindOf(job)],
          [w.group, job.group && html`<a href=${link("jobs", [], { tenant: owner, queue, group: job.group })}>${job.group}</a>`],
          [w.schedule, job.schedule && html`<a href=${link("schedules", [owner, queue, job.schedule])}>${job.schedule}</a>`],
          [w.jobProgress, progress && (progress.total == null ? count(progress.done) : say(w.progress, progress))],
          [w.unreadMessages, job.unread && count(job.unread)],
          [w.dueUndos, job.undos?.join(", ")], [w.skippedUndos, job.skipped_undos?.join(", ")],
          [w.timeout, job.timeout_seconds && period(job.timeout_seconds)], [w.output, job.output_bytes && bytes(job.output_bytes)],
          [w.runsAt, job.run_at && time(job.run_at)], [w.expiresAt, job.expires_at && time(job.expires_at)],
          [w.knownUntil, job.known_until && time(job.known_until, { dateStyle: "long" })]]))}
      </aside></div>`;
  },
};
