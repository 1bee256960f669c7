// The background operations, and the audit log.
import { html } from "../lit/lit-html.js";
import { link, page, path } from "../page.js";
import { action, flagged, listEnd, narrow, section } from "../parts/controls.js";
import { ask } from "../parts/dialog.js";
import { outcome } from "../parts/outcome.js";
import { table, unseen } from "../parts/table.js";
import { bytes, language, say, text, time, w, word } from "../parts/words.js";

const OPERATIONS_SHOWN = 20;
const NOTES_SHOWN = 100;

/** @param {Api.Operation} operation */
function describe({ kind, account, queue, topic, destinations, to_partition }) {
  if (topic) return html`${w.topicReplay.name}: <a href=${link("topics", [account, topic])}>${topic}</a> → ${destinations.join(", ")}`;
  if (kind == "account_move") return `${w.move}: ${account} → ${w.partition} ${to_partition}`;
  const name = word({ ...w.jobOperations, delete: w.delete, redrive: w.move }, kind);
  const source = queue ? html`<a href=${link("queues", [account, queue])}>${queue}</a>` : `${w.account} ${account}`;
  return html`${name}: ${source}${destinations.length ? ` → ${destinations.join(", ")}` : ""}`;
}

/** An account move counts bytes, and other operations count messages or jobs. @param {Api.Operation} operation */
function progressOf({ kind, done, total }) {
  return say(w.progress, kind == "account_move" ? { done: bytes(done), total: bytes(total) } : { done, total });
}

/** @param {Api.Operation} operation */
function stateOf(operation) {
  const { state, waiting_for, error, error_code, seconds_left } = operation;
  if (waiting_for) return word(w.operationWaits, waiting_for);

  // The server's English is more exact than the sentence for a code.
  const cause = error_code && language != "en" ? word(w.operationErrors, error_code) : error;
  return say(w.operationStates[state], { ...operation, error: cause, seconds: seconds_left });
}

/** Renders the state, and below it the items that were only requested or were skipped. @param {Api.Operation} operation */
function stateCell(operation) {
  const rest = outcome(operation, { template: "" });
  const needsAttention = operation.state == "failed" || operation.skipped > 0;
  return html`${flagged(needsAttention ? "warning" : "soft", stateOf(operation))}${rest && html`<p class="soft">${rest}</p>`}`;
}

/** @param {Api.Operation} operation */
function stop({ id, kind, state, account, queue, topic }) {
  ask({
    title: `${w.stop}: ${topic ?? (queue || account)}`,
    expect: { state },
    body: () => (kind == "account_move" ? "" : html`<p>${w.stopOperationHint}</p>`),
    submit: w.stop,
    async run(_, { post }) {
      /** @type {Api.Operation} */
      const stopped = await post(path`/operations/${id}/cancel`);
      return `${progressOf(stopped)}: ${stateOf(stopped)}`;
    },
  });
}

/** @type {(operations: Api.Operation[]) => View} */
export const operationTable = (operations) => table(w.operations, operations, [
  [w.what, describe, "wrap"],
  [w.jobProgress, progressOf, "n"],
  [w.state, stateCell, "wrap third"],
  [w.time, ({ started }) => time(started), "w3 soft"],
  [unseen(w.actions), (operation) => (operation.state == "running" ? action(w.stop, () => stop(operation), "act") : ""), "n"],
]);

/** @param {Api.OperationList} list */
function operationList({ operations, total, next }) {
  return html`${operations.length ? operationTable(operations) : html`<p class="soft">${w.noOperations}</p>`}
    ${listEnd({ shown: operations.length, total, next, key: "after_operations" })}`;
}

/** @param {Api.AuditNote} note */
function actorOf({ actor, by_client }) {
  return html`${text(actor)}${by_client ? html` <span class="faint">${w.byClient}</span>` : ""}`;
}

/** @param {Api.AuditNote} note */
function targetOf({ target, account, tenant }) {
  return text(tenant ? target.replace(`${account}`, tenant) : target);
}

/** @param {Api.AuditNote} note */
function noteCell(note) {
  // In the notes of 0.4.0, these two codes stand for all actions of their API, and the detail is the action's name.
  const name = ["sqs", "sns"].includes(note.action) ? "" : word(w.notes, note.action);
  const detail = note.rejected ? note.detail.replace(/^rejected: /, "") : note.detail;

  return html`<span class="narrow">${actorOf(note)} · ${targetOf(note)}</span>
    <b>${note.rejected ? flagged("warning", say(w.rejectedNote, { name })) : name}</b> <span class="soft" lang="en">${text(detail)}</span>`;
}

/** @param {Api.AuditLog} log */
function noteList({ notes, total, next, dropped_until }) {
  const rows = table(w.auditLog, notes, [
    [w.time, ({ at }) => time(at), "soft"],
    [w.who, actorOf, "wrap fifth w3"],
    [w.where, targetOf, "wrap fifth w3"],
    [w.what, noteCell, "wrap"],
  ]);

  return html`${dropped_until ? html`<p class="note">${say(w.notesDropped, { time: time(dropped_until) })}</p>` : ""}
    ${notes.length ? rows : html`<p class="soft">${w.noNotes}</p>`}${listEnd({ shown: notes.length, total, next })}`;
}

/** Renders the choice of an account, unless there is nothing to choose. */
function accountFilter(chosen = "") {
  const known = (page.session?.tenants ?? []).map(({ account, name }) => name ?? account);
  if (known.length < 2 && !chosen) return "";

  const choose = (/** @type {On<HTMLSelectElement>} */ { currentTarget }) => narrow({ tenant: currentTarget.value });
  const options = [...new Set(["", ...known, chosen])].map((name) =>
    html`<option value=${name} .selected=${name == chosen}>${name || w.everyAccount}</option>`);
  return html`<select class="end" aria-label=${w.account} @change=${choose}>${options}</select>`;
}

/** @type {ScreenOf<{ running: Api.OperationList, audit: Api.AuditLog }>} */
export const activity = {
  path: "/activity",
  tab: "activity",
  load: (get, { tenant, after, after_operations }, max_age) => ({
    running: get("/operations", { tenant, after: after_operations, max: OPERATIONS_SHOWN, max_age }),
    audit: get("/audit", { tenant, after, max: NOTES_SHOWN }),
  }),
  view: ({ running, audit }, { tenant }) => html`<div class="row bar"><h1>${w.tabs.activity}</h1>${accountFilter(tenant)}</div>
    ${section(w.operations, operationList(running))}
    ${section(w.auditLog, noteList(audit))}`,
};
