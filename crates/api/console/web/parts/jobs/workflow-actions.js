// Dialogs that send a signal or a message to a job, and that replay its children.
import { html } from "../../lit/lit-html.js";
import { path, read } from "../../page.js";
import { ask } from "../dialog.js";
import { newId } from "../forms/attempts.js";
import { field, jsonArea } from "../forms/fields.js";
import { say, w } from "../words.js";
import { affectedTable, byQueue, readChildren } from "./affected.js";
import { outcomeOfAll, rateField } from "./bulk.js";
import { confirmedJob, reporting } from "./forms.js";
import { addressOf, BATCH } from "./parts.js";
import { replayJob } from "./replay.js";
import { accountOf, nowOf } from "./summary.js";
import { waitsOf } from "./waits.js";

const POLL_MILLIS = 300;

/** Checks the name of a signal or a channel, and returns the value as JSON text. @param {Values} typed */
function outputOf({ name, value }) {
  // The name becomes a path segment, where a name of only dots would address another endpoint.
  if (!/^(?!\.+$)[\w.@+:=-]{1,128}$/.test(name)) throw { message: w.badSignalName, field: "name" };
  return value.trim() || "null";
}

/**
 * Returns the condition of a signal or a message. An answer to a wait needs that wait, and anything else only needs the same run of the job.
 * @type {(job: Api.JobDetail, awaited?: Api.WaitingFor) => Expected}
 */
function confirmedReceiver(job, awaited) {
  return awaited && job.state == "waiting" ? confirmedJob(job) : { created: job.created, epoch: job.epoch };
}

/** @param {Api.JobDetail} job */
export function sendToInbox(job) {
  const awaited = waitsOf(job).find((wait) => wait.for == "message" || wait.channels?.length);
  // One ID for the dialog, so that the job itself recognises a repeated message.
  const id = `console-${newId()}`;
  ask({
    title: w.sendToJob,
    expect: confirmedReceiver(job, awaited),
    body: () => html`<p class="soft">${w.inboxEffect}</p>
      ${field(w.channel, "name", { value: awaited?.channels?.[0] ?? awaited?.of ?? awaited?.name ?? "", required: true })}${jsonArea(w.jsonValue, "value")}`,
    submit: w.sendToJob,
    async run(typed, { post }) {
      await post(`${addressOf(job)}/inbox/${typed.name}`, `{"id":"${id}","output":${outputOf(typed)}}`);
      return w.sentToJob;
    },
  });
}

/** @param {Api.JobDetail} job */
export function sendSignal(job) {
  const awaited = waitsOf(job).find((wait) => wait.for == "signal" || wait.signals?.length);
  ask({
    title: w.sendSignal,
    expect: confirmedReceiver(job, awaited),
    body: () => html`<p class="soft">${w.signalEffect}</p>
      ${field(w.name, "name", { value: awaited?.signals?.[0] ?? awaited?.of ?? awaited?.name ?? "", required: true })}${jsonArea(w.jsonValue, "value")}`,
    submit: w.sendSignal,
    async run(typed, { write }) {
      const signal = /** @type {Api.Part} */ (await write("PUT", `${addressOf(job)}/signals/${typed.name}`, `{"output":${outputOf(typed)}}`));
      // The server returns the first signal of this name, with the time of its arrival.
      return Date.parse(signal.ended ?? "") < nowOf(job) ? w.signalExists : w.signalSent;
    },
  });
}

/**
 * Replays jobs in one operation, and returns the operation once it has ended.
 * @type {(post: Post, account: string, request: object, report: (operation: Api.Operation) => void) => Promise<Api.Operation>}
 */
async function replayAll(post, account, request, report) {
  /** @type {Api.Operation} */
  let operation = await post(path`/tenants/${account}/job-actions`, { ...request, action: "replay" });
  while (operation.state == "running") {
    report(operation);
    await new Promise((resolve) => setTimeout(resolve, POLL_MILLIS));
    operation = await read(path`/operations/${operation.id}`);
  }
  return operation;
}

/** @param {Api.JobDetail} job */
export async function replayChildren(job) {
  const children = await readChildren(job, ["quarantined"]);
  const jobs = children.map(({ queue, id }) => ({ queue, id, state: "quarantined" }));

  ask({
    title: w.replayChildren,
    expect: "selection",
    body: () => html`${affectedTable(byQueue(children))}<p class="soft">${w.childrenEffect} ${w.unwantedStay}</p>${rateField()}`,
    submit: say(w.manyJobs.replay, { count: jobs.length }),
    dismiss: w.close,
    async run({ rate }, { post, report }) {
      /** @type {Api.Operation[]} */
      const ended = [];
      const progress = (/** @type {Api.Operation[]} */ ...running) => outcomeOfAll("replay", [...ended, ...running], jobs.length);

      for (let first = 0; first < jobs.length; first += BATCH) {
        const request = { jobs: jobs.slice(first, first + BATCH), if_wanted: true, rate: Number(rate) || undefined };
        report(progress());
        const operation = await replayAll(post, job.account, request, (running) => report(progress(running)));
        ended.push(operation);
        if (operation.state != "completed") return `${w.replayStopped} ${progress()}`;
      }

      // The parent may have gone to quarantine since the dialog opened.
      const parent = /** @type {Api.JobDetail} */ (await read(path`/jobs/${accountOf(job)}/${job.queue}/${job.id}`));
      // The timer lets this dialog close first, so that the focus returns to the page.
      if (report(progress()) && parent.state == "quarantined") setTimeout(reporting(() => replayJob(parent, `${progress()} ${w.replayParent}`)));
      return progress();
    },
  });
}
