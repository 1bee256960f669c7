// The groups of a queue that make no progress: FIFO groups behind a failing message, and job groups that are held back.
import { html, nothing } from "../../lit/lit-html.js";
import { link, page, path } from "../../page.js";
import { action, listEnd, section } from "../controls.js";
import { handle } from "../messages/disposal.js";
import { table, unseen } from "../table.js";
import { count, span, text, time, w, word } from "../words.js";

/** Maximum number of rows before a table scrolls, so that the queue's messages stay in reach. */
const ROWS_IN_VIEW = 8;

/** @type {(title: string, rows: View, list: ListEnd) => View} */
function groupSection(title, rows, list) {
  const scrolls = list.shown > ROWS_IN_VIEW;
  return section(title, html`<div class=${scrolls ? "scrolls" : ""} tabindex=${scrolls ? 0 : nothing}>${rows}</div>${listEnd(list)}`);
}

/** @type {(queue: Api.QueueDetails, group: Api.BlockedGroup) => View} */
function blockerActions(queue, { sequence, state }) {
  /** @type {ChosenMessages} */
  const blocker = {
    n: 1,
    selection: { incarnation: queue.incarnation, sequences: [sequence] },
    destination: queue.dead_letter_queue ?? "",
    // A consumer receives a failing message again and again, so even a visible one may be in flight at the confirmation.
    inFlight: "all",
  };
  const disposal = (/** @type {"move" | "delete"} */ verb) => action(`${w[verb]}…`, () => handle(verb, queue, blocker), "act");

  // The other states belong to jobs, which are handled on their own pages.
  const isMessage = state == "in_flight" || state == "visible";
  return html`<span class="row tools">${isMessage ? [disposal("move"), disposal("delete")] : ""}</span>`;
}

/** Renders the blocked groups, or nothing if there are none. @param {Api.QueueDetails} queue */
export function blockedGroups(queue) {
  const { blocked_groups: groups, blocked_groups_total: total, blocked_groups_next: next } = queue;
  if (!total) return "";

  const words = w.queueGroups;
  const rows = table(words.blocked, groups, [
    [w.group, ({ group, sequence }) => html`<a href=${link("queues", page.params, { message: sequence })}>${text(group)}</a>`, "wrap"],
    [words.firstMessage, ({ state }) => word(words.states, state), "w3"],
    [words.failures, ({ failures }) => count(failures), "n w3"],
    [words.waiting, ({ waiting }) => count(waiting), "n"],
    [words.blockedFor, ({ blocked_seconds }) => span(blocked_seconds), "n"],
    [unseen(w.actions), (group) => blockerActions(queue, group)],
  ], { key: ({ group }) => group });
  return groupSection(words.blocked, rows, { shown: groups.length, total, next, key: "after_blocked" });
}

/** Loads the held groups of a queue with jobs. @type {(get: Get, queue: Api.QueueDetails, query: Values) => Promise<Api.HeldGroups> | undefined} */
export function loadHeldGroups(get, { account, name, jobs, outlook }, query) {
  // In these outlooks no job starts at all, and the job API may reject the request.
  if (!jobs || ["unknown", "locked", "suspended"].includes(outlook.state)) return undefined;
  return get(path`/tenants/${account}/limits/${name}/groups`, { after: query.after_held });
}

/** Renders the held groups, or nothing if there are none. @param {Api.HeldGroups} [held] */
export function heldGroups(held) {
  if (!held?.total) return "";

  const { groups, total, next } = held;
  const words = w.queueGroups;
  const rows = table(words.held, groups, [
    [w.group, ({ group }) => (group == null ? words.ungrouped : text(group)), "wrap"],
    [w.dropCause, ({ reason }) => word(words.reasons, reason)],
    [words.waiting, ({ waiting }) => count(waiting), "n"],
    [words.until, ({ until }) => time(until), "soft"],
  ], { isStatic: true });
  return groupSection(words.held, rows, { shown: groups.length, total, next, key: "after_held" });
}
