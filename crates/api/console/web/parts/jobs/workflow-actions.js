// Dialogs that send a signal or a message to a job, and that replay its children.
import { html } from "../../lit/lit-html.js";
import { path, read } from "../../page.js";
import { ask } from "../dialog.js";
import { area, field, isJson } from "../forms/fields.js";
import { say, w } from "../words.js";
import { affectedTable, byQueue, readChildren } from "./affected.js";
import { rateField } from "./bulk.js";
import { confirmAction, reporting } from "./forms.js";
import { addressOf, BATCH } from "./parts.js";
import { waitsOf } from "./waits.js";

const POLL_MILLIS = 300;

/** Checks the name and the value of a signal or a message, and returns the value as JSON text. @param {Values} typed */
function outputOf({ name, value }) {
  // The name becomes a path segment, where a name of only dots would address another endpoint.
  if (!/^(?!\.+$)[\w.@+:=-]{1,128}$/.test(name)) throw { message: w.badSignalName, field: "name" };
  const output = value.trim() || "null";
  if (!isJson(output)) throw { message: w.valueNotJson, field: "value" };
  return output;
}

/** @param {Api.JobDetail} job */
export function sendToInbox(job) {
  const awaited = waitsOf(job).find((wait) => wait.for == "message" || wait.channels?.length);
  // One ID for the dialog, so that a second click after a lost response adds no second message.
  const id = `console-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;
  ask({
    title: w.sendToJob,
    expect: "creates",
    body: () => html`<p class="soft">${w.inboxEffect}</p>
      ${field(w.channel, "name", { value: awaited?.channels?.[0] ?? awaited?.of ?? awaited?.name ?? "", required: true })}${area(w.jsonValue, "value")}`,
    submit: w.sendToJob,
    async run(typed, { write }) {
      await write("POST", `${addressOf(job)}/inbox/${typed.name}`, `{"id":"${id}","output":${outputOf(typed)}}`);
      return w.sentToJob;
    },
  });
}

/** @param {Api.JobDetail} job */
export function sendSignal(job) {
  const awaited = waitsOf(job).find((wait) => wait.for == "signal" || wait.signals?.length);
  ask({
    title: w.sendSignal,
    expect: "creates",
    body: () => html`<p class="soft">${w.signalEffect}</p>
      ${field(w.name, "name", { value: awaited?.signals?.[0] ?? awaited?.of ?? awaited?.name ?? "", required: true })}${area(w.jsonValue, "value")}`,
    submit: w.sendSignal,
    async run(typed, { write }) {
      await write("PUT", `${addressOf(job)}/signals/${typed.name}`, `{"output":${outputOf(typed)}}`);
      return w.signalSent;
    },
  });
}

/**
 * Replays jobs in one operation, and returns the number replayed.
 * @type {(post: Post, account: string, request: object, report: (done: number) => void) => Promise<number>}
 */
async function replay(post, account, request, report) {
  /** @type {Api.Operation} */
  let operation = await post(path`/tenants/${account}/job-actions`, { ...request, action: "replay" });
  while (operation.state == "running") {
    report(operation.done);
    await new Promise((resolve) => setTimeout(resolve, POLL_MILLIS));
    operation = await read(path`/operations/${operation.id}`);
  }
  if (operation.state != "completed") throw { message: say(w.operationStates[operation.state], operation) };
  return operation.done;
}

/** @param {Api.JobDetail} job */
export async function replayChildren(job) {
  const children = await readChildren(job, ["quarantined"]);
  const jobs = children.map(({ queue, id }) => ({ queue, id }));

  ask({
    title: w.replayChildren,
    expect: "selection",
    body: () => html`${affectedTable(byQueue(children))}<p class="soft">${w.childrenEffect} ${w.unwantedStay}</p>${rateField()}`,
    submit: say(w.manyJobs.replay, { count: jobs.length }),
    dismiss: w.close,
    async run({ rate }, { post, report }) {
      let done = 0;
      const progress = (more = 0) => say(w.jobsDone.replay, { done: done + more, total: jobs.length });
      for (let first = 0; first < jobs.length; first += BATCH) {
        const request = { jobs: jobs.slice(first, first + BATCH), if_wanted: true, rate: Number(rate) || undefined };
        report(progress());
        done += await replay(post, job.account, request, (more) => report(progress(more)));
      }

      // The parent may have gone to quarantine since the dialog opened.
      const parent = /** @type {Api.Job} */ (await read(addressOf(job)));
      // The timer lets this dialog close first, so that the focus returns to the page.
      if (report(progress()) && parent.state == "quarantined") setTimeout(reporting(() => confirmAction(job, "replay", `${progress()} ${w.replayParent}`)));
      return progress();
    },
  });
}
