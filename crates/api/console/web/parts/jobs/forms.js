// Dialogs for a single job. The input is always sent as text, because parsing JSON would round long numbers.
import { html } from "../../lit/lit-html.js";
import { go, link, page, path, read } from "../../page.js";
import { notify } from "../controls.js";
import { ask } from "../dialog.js";
import { accountField, area, check, field, isJson } from "../forms/fields.js";
import { reason, say, w } from "../words.js";
import { affectedTable, byQueue, readChildren } from "./affected.js";
import { addressOf } from "./parts.js";
import { summaryOf } from "./summary.js";

/** Returns a click handler that shows a notice if `prepare` fails. @param {() => Promise<void>} prepare */
export function reporting(prepare) {
  return () => prepare().catch((failure) => notify(reason(failure)));
}

/** Returns whether an edit turned JSON into invalid JSON, which is usually a typo. @type {(typed: Values, original: string) => boolean} */
function breaksJson({ input }, original) {
  return Boolean(input) && isJson(original) && !isJson(input);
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

/** @type {(post: Post, tenant: string, queue: string, job: { id: string } & Record<string, unknown>) => Promise<void>} */
async function submit(post, tenant, queue, job) {
  // Use the batch endpoint. In a path, an ID with a slash or of only dots would fail as an unknown path.
  const answer = /** @type {{ results: { error?: Failure }[] }} */ (await post(path`/tenants/${tenant}/jobs/${queue}`, { jobs: [job] }));
  const { error } = answer.results[0];
  if (error) throw error;
  go(link("jobs", [tenant, queue, job.id]));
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
    run: (typed, { post }) => submit(post, tenant ?? typed.account, typed.queue, { id: typed.id, kind: typed.kind || null, group: typed.group, body: inputOf(typed) }),
  });
}

/** @param {Api.JobDetail} job */
async function readContents({ account, queue, id, has_input }) {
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
    body: (typed) => html`${field(w.jobId, "id", { value: id, required: true })}${inputField(typed, original)}${groupField(queue, group ?? contents?.group)}`,
    submit: w.submit,
    run: (typed, { post }) => submit(post, job.tenant ?? job.account, queue, { ...settings, id: typed.id, group: typed.group ?? group ?? contents?.group, body: inputOf(typed, original) }),
  });
}

/** @param {Api.JobAction} verb */
export function isDestructive(verb) {
  return verb == "cancel" || verb == "discard";
}

/** @param {Api.JobDetail} job */
function freshField(job) {
  if (!job.parts) return "";
  const path = job.error_code == "diverged" ? check(w.acceptPath, "accept") : "";
  return html`<p class="soft">${w.partsStay}</p>${path}${job.undos?.length ? "" : check(w.startAfresh, "fresh")}`;
}

/** Returns the `fresh` field only if it is checked, because a server without workflows rejects it. @param {Values} typed */
function freshOf({ fresh }) {
  return fresh ? { fresh: true } : {};
}

/** @param {Api.JobDetail} job */
function keepField(job) {
  return job.parts ? html`<p class="warning">${w.partsDropped}</p>${check(w.keepSteps, "keep")}${check(w.startAfresh, "fresh")}` : "";
}

/** Replays a job, and returns a notice about the dropped parts, if any. @type {(post: Post, job: Api.JobDetail, request: object) => Promise<string>} */
async function replay(post, job, request) {
  const { dropped } = /** @type {{ dropped?: object }} */ (await post(`${addressOf(job)}/replay`, request));
  return dropped ? say(w.dropped, dropped) : "";
}

/** Returns the warning for an action that would cancel the job's unfinished children. @param {Api.JobDetail} job */
async function childrenWarning(job) {
  const children = await readChildren(job, ["queued", "running", "waiting"]);
  return children.length ? html`<p class="warning">${w.childrenCancelled}</p>${affectedTable(byQueue(children))}` : "";
}

/** Offers a forced cancel for a job that a plain cancel does not end at once. @type {(job: Api.JobDetail, typed: Values) => View} */
function forceField(job, typed) {
  if (!hasUndos(job) && job.state != "running") return "";
  return html`${check(w.forceCancel, "force")}${undoNote(job, Boolean(typed.force))}`;
}

/** @param {Api.JobDetail} job */
function hasUndos(job) {
  return Boolean(job.undos?.length || job.cleanup);
}

/** Says whether the end of the job runs its undos. @type {(job: Api.JobDetail, skips: boolean) => View} */
function undoNote(job, skips) {
  return hasUndos(job) ? html`<p class=${skips ? "warning" : "soft"}>${skips ? w.undosSkipped : w.cancelWithUndos}</p>` : "";
}

/** Returns the fields that tell whether a job is still where the user saw it. @param {Pick<Api.JobDetail, "state" | "waiting_for"> & { epoch?: number }} job */
export function confirmedJob({ state, epoch, waiting_for: wait }) {
  return { state, epoch, waiting_for: wait ? { for: wait.for, name: wait.name, since: wait.since } : null };
}

/** @type {(job: Api.JobDetail, verb: Api.JobAction, effect?: string) => Promise<void>} */
export async function confirmAction(job, verb, effect = w.jobEffects[verb]) {
  const danger = isDestructive(verb);
  const warning = verb == "run" ? "" : await childrenWarning(job);
  ask({
    title: say(w.jobActions[verb], job),
    expect: confirmedJob(job),
    body: (typed) => html`<p>${summaryOf(job)}</p><p class="soft">${effect}</p>
      ${verb == "replay" ? freshField(job) : ""}${verb == "cancel" ? forceField(job, typed) : ""}${verb == "discard" ? undoNote(job, true) : ""}
      ${danger || typed.fresh ? warning : ""}`,
    submit: w.jobButtons[verb],
    dismiss: danger ? w.keepJob : undefined,
    danger,
    run: (typed, { post }) => (verb == "replay" ? replay(post, job, typed.accept && !typed.fresh ? { accept_path: true } : freshOf(typed)) : post(`${addressOf(job)}/${verb}`, typed.force ? { force: true } : {})),
  });
}

/** @param {Api.JobDetail} job */
export async function editAndReplay(job) {
  const contents = await readContents(job);
  const original = contents?.input ?? "";
  const warning = await childrenWarning(job);
  /** @param {Values} typed */
  const dropsParts = (typed) => typed.fresh || (!typed.keep && (typed.input ?? original) != original);

  ask({
    title: say(w.jobActions.replay, job),
    expect: confirmedJob(job),
    body: (typed) => html`<p>${summaryOf(job)}</p><p class="soft">${job.has_input ? w.editedReplay : w.inputDeleted}</p>${inputField(typed, original)}
      ${field(w.payloadVersion, "version", { value: job.payload_version, max: 2 ** 32 - 1, required: true })}${groupField(job.queue, contents?.group)}
      ${keepField(job)}${dropsParts(typed) ? warning : ""}`,
    submit: w.jobButtons.replay,
    run: (typed, { post }) => replay(post, job, {
      ...freshOf(typed),
      keep_steps: typed.keep ? true : undefined,
      body: inputOf(typed, original),
      payload_version: Number(typed.version),
      group: typed.group,
    }),
  });
}
