import { html } from "../lit/lit-html.js";
import { link, page, path, read } from "../page.js";
import { action, button, copy, facts, flagged, heading, section } from "../parts/controls.js";
import { copyable, loadWithContents, onRequest, showOutput } from "../parts/jobs/contents.js";
import { errorSections, hasFailed } from "../parts/jobs/failure.js";
import { endJob, reporting, runNow, submitCopy } from "../parts/jobs/forms.js";
import { isWorkflow, loadParts } from "../parts/jobs/parts.js";
import { editAndReplay, replayJob } from "../parts/jobs/replay.js";
import { accountOf, hasEnded, jobState, kindOf, runningSeconds, secondsUntil, SIGNS, stateName } from "../parts/jobs/summary.js";
import { timeline } from "../parts/jobs/timeline.js";
import { waitStories } from "../parts/jobs/waits.js";
import { relative, workflowOf } from "../parts/jobs/workflow.js";
import { sendSignal, sendToInbox } from "../parts/jobs/workflow-actions.js";
import { bytes, count, millis, period, say, sentence, text, time, w, word } from "../parts/words.js";

/** Maximum number of waits that are described in sentences. The workflow's chart shows the rest. */
const WAITS_DESCRIBED = 20;

const address = () => path`/jobs/${page.params[0]}/${page.params[1]}/${page.params[2]}`;

/** @type {(job: Api.JobDetail, isRequested: boolean) => unknown} */
function versionOf({ created, state, attempt, replays, events, age_seconds }, isRequested) {
  // A worker changes its checkpoint and progress text without an event.
  return [created, state, attempt, replays, events.map(({ at }) => at), isRequested && state == "running" && age_seconds];
}

/** @type {(job: Api.JobDetail, contents: Api.JobContents) => View} */
function contentsOf(job, { input, metadata, error_message, checkpoint, result, unique_key, progress_text }) {
  const texts = [[w.lastError, hasFailed(job) ? null : error_message], [w.jobProgress, progress_text], [w.checkpoint, checkpoint],
    [w.uniqueKey, unique_key], ...Object.entries(metadata), [w.result, result?.key]];
  return html`${input == null ? html`<p class="soft note">${w.inputDeleted}</p>` : copyable(input)}
    ${facts([...texts.map(([name, value]) => /** @type {[View, View]} */ ([name, value && text(value)])),
      [w.size, job.result_state == "saved" ? bytes(result?.size) : null], ["SHA-256", result?.sha256]])}`;
}

/** Renders the button that shows the job's return value, or nothing if the job has none. @param {Api.JobDetail} job */
function outputSection(job) {
  if (!job.output_bytes) return "";
  if (!page.session?.reads_bodies) return section(w.output, html`<p class="soft">${w.needsBodies}</p>`);

  const readOutput = async () => /** @type {Api.JobDetail} */ (await read(`${address()}?output=true`)).output;
  const show = reporting(() => showOutput(say(w.outputOf, { name: job.id }), readOutput()));
  return section(w.output, html`<p class="soft note">${w.inputHidden}</p>${button(w.showOutput, show)}`);
}

/** @param {Api.JobDetail} job */
function storyOf(job) {
  const { wait } = job;
  if (job.state == "discarded" && job.reason == "expired") return sentence(w.expiredStory, job);
  if (job.state == "running" && job.next_state) return sentence(w.hookRunning, {});
  if (job.waiting_for && job.state == "waiting") return waitStories(job, WAITS_DESCRIBED);
  if (wait?.held_back) return sentence(w.heldBackStory, { kind: job.kind ?? w.itsKind });
  if (wait && Object.hasOwn(w.obstacles, wait.reason)) return sentence(word(w.obstacles, wait.reason), job);
  const seconds = secondsUntil(job, wait?.until);
  return sentence(seconds ? w.nextAttempt : w.jobStories[job.state], { ...job, seconds, running_seconds: runningSeconds(job), worker: job.attempts.at(-1)?.worker });
}

/** @type {(job: Api.JobDetail, verb: Api.JobAction) => Promise<void>} */
async function confirmAction(job, verb) {
  if (verb == "run") return runNow(job);
  return verb == "replay" ? replayJob(job) : endJob(job, verb);
}

/** @param {Api.JobDetail} job */
function actionsOf(job) {
  const takesNewInput = ["quarantined", "cancelled", "discarded"].includes(job.state) && page.session?.reads_bodies;
  const takesSignals = isWorkflow(job) && !hasEnded(job);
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
    const { id, queue, attempts, progress } = job, owner = accountOf(job);
    const saver = attempts.find((attempt) => attempt.saved_result);
    return html`${heading([[w.tabs.jobs, link("jobs", [])], [queue, link("jobs", [], { tenant: owner, queue })]], html`<h1 class="mono">${id}</h1><b>${jobState(job.state)}</b>`,
        html`${button(w.copyLink, () => copy(location.href))}${actionsOf(job)}`)}
      <p class="story">${storyOf(job)}
        ${job.state == "succeeded" && saver && attempts.at(-1)?.found_result ? sentence(w.ranOnce, { first: saver.attempt, last: job.attempt }) : ""}
        ${job.cancel_requested ? w.cancelRequested : ""}
        ${job.next_state && say(w.afterHook, { state: stateName(job.next_state) })}
        ${job.cancelling ? sentence(w.cancelling, job) : ""}
        ${job.parent && html`${w.parent}: ${relative(job, job.parent, job.parent.id)}`}</p>
      <div class="cols"><div>${errorSections(job)}${workflowOf(job, parts)}${section(w.timeline, timeline(job))}</div><aside>
        ${attempts.length ? section(w.attempts, html`<ul>${attempts.map(({ attempt, worker, outcome, reason, millis: took }) => html`<li>
          <p class="row"><span>${flagged(SIGNS[outcome], "")}${attempt} · ${worker ?? "–"}</span><span class="end">${millis(took)}</span></p>
          <p class="soft">${flagged(null, [w.outcomes[outcome], outcome == "suspended" ? word(w.partTypes, reason) : reason].filter(Boolean).join(": "))}</p></li>`)}</ul>`) : ""}
        ${outputSection(job)}
        ${section(job.has_input ? w.input : w.jobDetails, onRequest(job.revealed, (contents) => contentsOf(job, contents), job.has_input ? w.showInput : w.showJobDetails))}
        ${section(w.job, facts([[w.queue, html`<a href=${link("queues", [owner, queue])}>${queue}</a>`], [w.account, owner], [w.kind, kindOf(job)],
          [w.group, job.group && html`<a href=${link("jobs", [], { tenant: owner, queue, group: job.group })}>${job.group}</a>`],
          [w.schedule, job.schedule && html`<a href=${link("schedules", [owner, queue, job.schedule])}>${job.schedule}</a>`],
          [w.jobProgress, progress && (progress.total == null ? count(progress.done) : say(w.progress, progress))],
          [w.unreadMessages, job.unread && count(job.unread)],
          [w.dueUndos, job.undos?.join(", ") || null], [w.skippedUndos, job.skipped_undos?.join(", ") || null],
          [w.failureHook, job.has_failure_hook ? w.yes : null],
          [w.timeout, job.timeout_seconds && period(job.timeout_seconds)], [w.output, job.output_bytes && bytes(job.output_bytes)],
          [w.runsAt, job.run_at && time(job.run_at)], [w.expiresAt, job.expires_at && time(job.expires_at)],
          [w.knownUntil, job.known_until && time(job.known_until, { dateStyle: "long" })]]))}
      </aside></div>`;
  },
};
