// Dialogs for a single job. The input is always sent as text, because parsing JSON would round long numbers.
import { html } from "../../lit/lit-html.js";
import { go, link, page, path, read } from "../../page.js";
import { notify } from "../controls.js";
import { ask, consequenceList } from "../dialog.js";
import { accountField, area, check, field, isJson } from "../forms/fields.js";
import { reason, say, w, word } from "../words.js";
import { cancelledChildren } from "./affected.js";
import { addressOf } from "./parts.js";
import { accountOf, hasEnded, stateName, summaryOf } from "./summary.js";
import { awaitedName } from "./waits.js";

/** The effects of "Run now" that cannot be undone. */
const TIMES_OUT = /^times_out_/;

/** Returns a click handler that shows a notice if `prepare` fails. @param {() => Promise<void>} prepare */
export function reporting(prepare) {
  return () => prepare().catch((failure) => notify(reason(failure)));
}

/** Returns whether the input is invalid JSON, which is usually a typo unless the original was plain text too. @type {(typed: Values, original: string) => boolean} */
function breaksJson({ input }, original) {
  return Boolean(input) && !isJson(input) && (!original || isJson(original));
}

/** @param {Values} typed */
export function inputField(typed, original = "{}") {
  return html`${area(w.input, "input", original, true)}${breaksJson(typed, original) ? check(w.plainInput, "plain") : ""}`;
}

/** @param {Values} typed */
export function inputOf(typed, original = "{}") {
  if (breaksJson(typed, original) && !typed.plain) throw { message: w.inputNotJson, field: "input" };
  return typed.input;
}

/** @type {(queue?: string, group?: string | null) => View} */
export function groupField(queue, group) {
  return queue?.endsWith(".fifo") ? field(w.group, "group", { value: group ?? "", required: true }) : "";
}

/** Renders the queue field, and the account field unless the screen shows only one account. @type {(tenant?: string, queue?: string) => View} */
export function queueFields(tenant, queue) {
  return html`${tenant ? "" : accountField()}${field(w.queue, "queue", { value: queue, required: true })}`;
}

/** Returns the name of the queue that a typed name, URL or ARN stands for. @type {(tenant: string, typed: string) => Promise<string>} */
export async function queueNamed(tenant, typed) {
  if (/^[\w-]+(\.fifo)?$/.test(typed)) return typed;
  try {
    /** @type {Api.QueueDetails} */
    const queue = await read(path`/queues/${tenant}/${typed}?max_age=2`);
    return queue.name;
  } catch (failure) {
    throw { .../** @type {Failure} */ (failure), field: "queue" };
  }
}

/** Opens the job that a submission of `id` has returned, and says whether the job is new. @type {(tenant: string, id: string, job: Api.Job) => string} */
export function openSubmitted(tenant, id, job) {
  go(link("jobs", [tenant, job.queue, job.id]));

  const values = { name: job.id, state: stateName(job.state) };
  if (job.id != id) return say(w.submitted.keyHeld, values);
  return job.repetitions ? say(w.submitted.exists, values) : w.submitted.created;
}

/** @type {(write: Write, tenant: string, queue: string, job: { id: string } & Record<string, unknown>) => Promise<string>} */
async function submit(write, tenant, queue, { id, ...job }) {
  // The ID becomes a path segment, where a slash or only dots would address another endpoint.
  if (!/^(?!\.\.?$)[\w.-]{1,128}$/.test(id)) throw { rule: "job_id", field: "id" };
  return openSubmitted(tenant, id, await write("PUT", path`/tenants/${tenant}/jobs/${queue}/${id}`, job));
}

/** @param {Values} filter */
export function newJob({ tenant, queue, kind }) {
  const id = `job-${Date.now().toString(36)}`;
  ask({
    title: w.newJob,
    expect: "creates",
    body: (typed) => html`${queueFields(tenant, queue)}
      <div class="row">${field(w.kind, "kind", { value: kind })}${field(w.jobId, "id", { value: id, required: true })}</div>
      ${inputField(typed)}${groupField(typed.queue ?? queue)}`,
    submit: w.submit,
    async run(typed, { write }) {
      const account = tenant ?? typed.account;
      const job = { id: typed.id, kind: typed.kind || null, group: typed.group, body: inputOf(typed) };
      return submit(write, account, await queueNamed(account, typed.queue), job);
    },
  });
}

/** @param {Api.JobDetail} job */
export async function readContents({ account, queue, id, has_input }) {
  if (!has_input || !page.session?.reads_bodies) return null;
  const job = /** @type {Api.JobDetail} */ (await read(path`/jobs/${account}/${queue}/${id}?reveal=true`));
  return job.revealed;
}

/** @param {Api.JobDetail} job */
export async function submitCopy(job) {
  const { queue, kind, group, payload_version, max_attempts, timeout_seconds, expires_seconds, backoff } = job;
  const contents = await readContents(job);
  const original = contents?.input ?? "";
  const id = `${job.id.slice(0, 110)}-${Date.now().toString(36)}`;
  const settings = { kind, payload_version, max_attempts, timeout_seconds, expires_seconds, backoff, metadata: contents?.metadata };

  ask({
    title: say(w.copyOf, job),
    expect: "creates",
    body: (typed) => html`${field(w.jobId, "id", { value: id, required: true })}${contents ? "" : html`<p class="soft">${job.has_input ? w.inputNotCopied : w.inputDeleted}</p>`}
      ${inputField(typed, original)}${groupField(queue, group ?? contents?.group)}`,
    submit: w.submit,
    run: (typed, { write }) => submit(write, accountOf(job), queue, { ...settings, id: typed.id, group: typed.group ?? group ?? contents?.group, body: inputOf(typed, original) }),
  });
}

/** Returns the fields that tell whether a job is still where the user saw it. @param {Api.JobDetail} job */
export function confirmedJob({ created, state, epoch, waiting_for: wait }) {
  return { created, state, epoch, waiting_for: wait ? { for: wait.for, name: wait.name, since: wait.since } : null };
}

/** Reports the state in which an action has left a job. @param {Api.Job} job */
export function stateNotice(job) {
  return say(w.jobIsNow, { state: stateName(job.state) });
}

/** @param {Api.JobDetail} job */
export function runNow(job) {
  const effect = job.run_effect ?? "makes_due";
  const sentence = say(word(w.runEffects, effect), { name: job.waiting_for && awaitedName(job.waiting_for) });
  const danger = TIMES_OUT.test(effect);

  ask({
    title: say(w.jobActions.run, job),
    expect: confirmedJob(job),
    body: () => html`<p>${summaryOf(job)}</p>${danger ? "" : html`<p class="soft">${sentence}</p>`}`,
    consequences: danger ? [sentence, w.timeoutIsFinal] : [],
    submit: w.jobButtons.run,
    danger,
    run: async (_, { post }) => stateNotice(await post(`${addressOf(job)}/run`)),
  });
}

/** Lists the consequences of ending a job. `isAtOnce` is true for a discard or a forced cancel. @type {(job: Api.JobDetail, isAtOnce: boolean) => Consequences} */
function endingConsequences({ state, undos, cleanup, unread }, isAtOnce) {
  const names = undos?.join(", ") || null;
  return [
    w.inputLost,
    state == "running" && (isAtOnce ? w.workerNotAwaited : w.workerAskedToStop),
    (names || cleanup) && say(isAtOnce ? w.undosSkipped : w.cancelWithUndos, { names }),
    unread && say(w.unreadLost, { unread }),
  ];
}

/** @type {(job: Api.JobDetail, verb: "cancel" | "discard") => Promise<void>} */
export async function endJob(job, verb) {
  const children = await cancelledChildren(job);
  const needsWorker = verb == "cancel" && (job.state == "running" || job.undos?.length || job.cleanup);

  ask({
    title: say(w.jobActions[verb], job),
    expect: confirmedJob(job),
    body: (typed) => html`<p>${summaryOf(job)}</p>${needsWorker ? check(w.forceCancel, "force") : ""}
      ${consequenceList(endingConsequences(job, verb == "discard" || Boolean(typed.force)))}${children}`,
    submit: w.jobButtons[verb],
    dismiss: w.keepJob,
    danger: true,
    async run(typed, { post }) {
      const changed = /** @type {Api.Job} */ (await post(`${addressOf(job)}/${verb}`, typed.force ? { force: true } : {}));
      return verb == "cancel" && !hasEnded(changed) ? w.cancelRequested : stateNotice(changed);
    },
  });
}
