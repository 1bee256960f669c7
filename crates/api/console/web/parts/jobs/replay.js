// Dialogs that replay one job, with its input or with a new one.
import { html } from "../../lit/lit-html.js";
import { ask } from "../dialog.js";
import { field, select } from "../forms/fields.js";
import { say, w } from "../words.js";
import { cancelledChildren } from "./affected.js";
import { confirmedJob, groupField, inputField, inputOf, readContents, stateNotice } from "./forms.js";
import { addressOf, readRows } from "./parts.js";
import { summaryOf } from "./summary.js";

const VERSION_MAX = 2 ** 32 - 1;
/** The start of the choice that runs a workflow again from a step. The step's name follows. */
const FROM_STEP = "from ";

/** Reads the steps whose recorded failure a replay repeats. @param {Api.JobDetail} job */
async function readKeptFailures(job) {
  const rows = job.parts ? await readRows(job) : [];
  return rows.filter((row) => row.kept_by_replay);
}

/**
 * Renders the choice of what happens to the finished steps. `first` are the choices that precede the common ones.
 * @type {(job: Api.JobDetail, failures: Api.WorkflowRow[], first: (keyof Words["stepChoices"])[]) => View}
 */
function stepsField(job, failures, first) {
  const choices = first.map((choice) => [choice, w.stepChoices[choice]]);
  for (const row of failures) {
    if (row.can_rerun) choices.push([`${FROM_STEP}${row.name}`, say(w.rerunFrom, row)]);
  }
  // The server rejects a fresh start while undos are due.
  if (!job.undos?.length) choices.push(["fresh", w.stepChoices.fresh]);
  return select(w.finishedSteps, "steps", choices);
}

/** Explains a choice of `stepsField`. @type {(choice: string, failures: Api.WorkflowRow[], children: View) => View} */
function stepsEffect(choice, failures, children) {
  if (choice == "drop" || choice == "fresh") return html`<p class="warning">${w.partsDropped}</p>${children}`;
  if (choice.startsWith(FROM_STEP)) return html`<p class="warning">${say(w.rerunEffect, { name: choice.slice(FROM_STEP.length) })}</p>`;

  const names = failures.map((row) => row.name).join(", ");
  const remedy = failures.some((row) => row.can_rerun) ? w.chooseRerun : w.cannotRerun;
  return html`<p class="soft">${w.partsStay} ${choice == "accept" ? w.acceptPath : ""}</p>
    ${names && html`<p class="warning">${say(w.failureKept, { names })} ${remedy}</p>`}`;
}

/** Returns the request's fields for a choice of `stepsField`. A server without workflows rejects even false ones. @param {string} choice */
function stepsRequest(choice) {
  if (choice == "fresh") return { fresh: true };
  if (choice == "accept") return { accept_path: true };
  return choice.startsWith(FROM_STEP) ? { from_step: choice.slice(FROM_STEP.length) } : {};
}

/** Replays a job, and returns the notice. @type {(post: Post, job: Api.JobDetail, request: object) => Promise<string>} */
async function replay(post, job, request) {
  const replayed = /** @type {Api.Job & { dropped?: object }} */ (await post(`${addressOf(job)}/replay`, request));
  return replayed.dropped ? `${stateNotice(replayed)} ${say(w.dropped, replayed.dropped)}` : stateNotice(replayed);
}

/** @type {(job: Api.JobDetail, effect?: string) => Promise<void>} */
export async function replayJob(job, effect = w.jobEffects.replay) {
  const [failures, children] = await Promise.all([readKeptFailures(job), cancelledChildren(job)]);
  const steps = stepsField(job, failures, job.error_code == "diverged" ? ["keep", "accept"] : ["keep"]);

  ask({
    title: say(w.jobActions.replay, job),
    expect: confirmedJob(job),
    body: (typed) => html`<p>${summaryOf(job)}</p><p class="soft">${effect}</p>
      ${job.parts ? html`${steps}${stepsEffect(typed.steps ?? "keep", failures, children)}` : ""}`,
    submit: w.jobButtons.replay,
    run: (typed, { post }) => replay(post, job, stepsRequest(typed.steps ?? "keep")),
  });
}

/** @param {Api.JobDetail} job */
export async function editAndReplay(job) {
  const [contents, failures, children] = await Promise.all([readContents(job), readKeptFailures(job), cancelledChildren(job)]);
  const original = contents?.input ?? "";
  const steps = stepsField(job, failures, ["drop", "keep"]);

  /** Returns the choice that takes effect: the same input drops nothing. @param {Values} typed */
  function choiceOf({ steps = "drop", input = original }) {
    return steps == "drop" && job.has_input && input == original ? "keep" : steps;
  }

  ask({
    title: say(w.jobActions.replay, job),
    expect: confirmedJob(job),
    body: (typed) => html`<p>${summaryOf(job)}</p><p class="soft">${job.has_input ? w.editedReplay : w.inputDeleted}</p>${inputField(typed, original)}
      ${field(w.payloadVersion, "version", { value: job.payload_version, max: VERSION_MAX, required: true })}${groupField(job.queue, contents?.group)}
      ${job.parts ? html`${steps}${stepsEffect(choiceOf(typed), failures, children)}` : ""}`,
    submit: w.jobButtons.replay,
    run(typed, { post }) {
      const { steps = "drop", version, group } = typed;
      const keep_steps = steps == "keep" || steps.startsWith(FROM_STEP) || undefined;
      return replay(post, job, { ...stepsRequest(steps), keep_steps, body: inputOf(typed, original), payload_version: Number(version), group });
    },
  });
}
