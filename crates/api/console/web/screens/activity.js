import { html } from "../lit/lit-html.js";
import { link, path } from "../page.js";
import { action, flagged, section } from "../parts/controls.js";
import { ask } from "../parts/dialog.js";
import { table, unseen } from "../parts/table.js";
import { bytes, say, text, time, w, word } from "../parts/words.js";

/** @param {Api.Operation} operation */
function describe({ kind, account, queue, topic, destinations, to_partition }) {
  if (topic) return html`${w.topicReplay.name}: <a href=${link("topics", [account, topic])}>${topic}</a> → ${destinations.join(", ")}`;
  if (kind == "account_move") return `${w.move}: ${account} → ${w.partition} ${to_partition}`;
  const name = word({ ...w.jobOperations, delete: w.delete, redrive: w.move }, kind);
  const source = queue ? html`<a href=${link("queues", [account, queue])}>${queue}</a>` : `${w.account} ${account}`;
  return html`${name}: ${source}${destinations.length ? ` → ${destinations.join(", ")}` : ""}`;
}

/** Renders operations. An account move counts bytes, and other operations count messages or jobs. @type {(operations: Api.Operation[]) => View} */
export const operationTable = (operations) => table(w.operations, operations, [
  [w.what, describe, "wrap"],
  [w.jobProgress, ({ kind, done, total }) => say(w.progress, kind == "account_move" ? { done: bytes(done), total: bytes(total) } : { done, total }), "n"],
  [w.state, (operation) => flagged(operation.state == "failed" ? "warning" : "soft",
    say(w.operationStates[operation.state], { ...operation, seconds: operation.seconds_left })), "wrap"],
  [w.time, ({ started }) => time(started), "w3 soft"],
  [unseen(w.actions), ({ id, state, account, queue, topic }) => state == "running"
    ? action(w.stop, () => ask({ title: `${w.stop}: ${topic ?? (queue || account)}`, expect: "selection", submit: w.stop, run: (_, { post }) => post(path`/operations/${id}/cancel`) }), "act") : "", "n"],
]);

/** @type {(note: Api.AuditNote) => View} */
const targetOf = ({ target, account, tenant }) => text(tenant ? target.replace(`${account}`, tenant) : target);

/** @type {ScreenOf<{ running: Api.OperationList, audit: Api.AuditLog }>} */
export const activity = {
  path: "/activity",
  tab: "activity",
  load: (get, _, max_age) => ({ running: get("/operations", { max: 20, max_age }), audit: get("/audit", { max: 200 }) }),
  view: ({ running: { operations }, audit: { notes } }) => html`<h1 class="sr">${w.tabs.activity}</h1>
    ${section(w.operations, operations.length ? operationTable(operations) : html`<p class="soft">${w.noOperations}</p>`)}
    ${section(w.auditLog, notes.length ? table(w.auditLog, notes, [
      [w.time, ({ at }) => time(at), "soft"],
      [w.who, (note) => text(note.actor), "wrap w3"],
      [w.where, targetOf, "wrap w3"],
      [w.what, (note) => html`<span class="narrow">${text(note.actor)} · ${targetOf(note)}</span>
        ${/^s[qn]s$/.test(note.action) ? "" : word(w.notes, note.action)} <span class="soft">${text(note.detail)}</span>`, "wrap"],
    ]) : html`<p class="soft">${w.noNotes}</p>`)}`,
};
