// The messages of a queue, and where its dead letters came from.
import { html } from "../lit/lit-html.js";
import { link, page, set } from "../page.js";
import { action, button, chip, copy, empty, facts, pager, search, section, tabs } from "./controls.js";
import { handle, send } from "./queue-actions.js";
import { table, unseen } from "./table.js";
import { body, bytes, count, say, span, text, time, w } from "./words.js";

/** Where, and for whom, bodies are shown. It is not in the address: a link must not make its reader look. */
let revealed = "";
const here = () => `${location.pathname} ${page.session?.name} ${page.session?.reads_bodies}`;

/** Answers that are too costly to ask for at each refresh, with their key and time. @type {Record<string, [string, number, unknown]>} */
const kept = {};

/** @type {<T>(kind: string, isFresh: boolean, ask: () => Promise<T>) => Promise<T>} */
const seldom = async (kind, isFresh, ask) => {
  const key = revealed + location.href;
  if (isFresh || kept[kind]?.[0] != key || Date.now() - kept[kind][1] > 15_000) kept[kind] = [key, Date.now(), await ask()];
  return /** @type {never} */ (kept[kind][2]);
};

/** @type {(get: Get, at: string, query: Values, maxAge?: number) => Calls<MessageData>} */
export const loadMessages = (get, at, { text, state = text ? "any" : "visible", source, after, newest, open }, max_age) => {
  const reveal = revealed == here();
  /** @type {() => Promise<Api.MessageList>} */
  const list = () => get(`${at}/messages`, { state, text, source, after, newest, reveal, cut: true, max: 50, max_age });
  return {
    list: text ? seldom("search", !max_age, list) : list(),
    whole: reveal && open ? seldom("whole", !max_age, () => get(`${at}/messages/${+open}`, { reveal }).then((whole) => /** @type {Api.Message} */ (whole), () => undefined)) : undefined,
  };
};

/** @type {(verb: "move" | "delete", queue: Api.QueueDetails, list: Api.MessageList, chosen: Api.Message[]) => () => void} */
const handleShown = (verb, queue, { incarnation }, chosen) => () => {
  const sources = [...new Set(chosen.map((message) => message.dead_letter_source))];
  handle(verb, queue, chosen.length, { incarnation, sequences: chosen.map(({ sequence }) => sequence) }, sources.every(Boolean) ? sources.join(", ") : "");
};

/** `isWhole` is false while the body may be cut. @type {(queue: Api.QueueDetails, list: Api.MessageList, message: Api.Message, isWhole: boolean) => View} */
const details = (queue, list, message, isWhole) => html`<div class="cols"><div>
    ${message.body == null ? html`<p class="soft note">${page.session?.reads_bodies ? w.bodyHidden : w.needsBodies}</p>` : body(message.body)}
    <p class="row">${isWhole ? html`${button(w.copy, () => copy(`${message.body}`))}${action(w.sendCopy, () => send(queue, message))}` : ""}
      ${action(`${w.move}…`, handleShown("move", queue, list, [message]))}${action(`${w.delete}…`, handleShown("delete", queue, list, [message]))}</p></div>
  ${facts([
    [w.messageId, html`<span class="mono">${message.message_id}</span>`],
    [w.sent, time(message.sent)],
    [w.firstReceive, message.first_received && time(message.first_received)],
    [w.visible, message.visible_in_seconds == null ? null : say(w.within, { seconds: message.visible_in_seconds })],
    [w.group, message.message_group_id && text(message.message_group_id)],
    [w.cameFrom, message.dead_letter_source],
    ...Object.entries(message.attributes ?? {}).map(([name, { value, base64 }]) => /** @type {[View, View]} */ ([text(name), text(base64 ?? value)])),
  ])}</div>`;

/** @type {(queue: Api.QueueDetails, data: MessageData, query: Values) => View} */
export const messages = (queue, { list, whole }, { text: wanted, state = wanted ? "any" : "visible", source, open, newest }) => {
  const isRevealed = revealed == here();
  const toggle = () => {
    revealed = isRevealed ? "" : here();
    page.refresh();
  };
  const rows = table(w.messages, list.messages, [
    [w.age, (message) => span(message.age_seconds), "short"],
    [w.message, ({ sequence, message_id }) => html`<button class="mono" aria-expanded=${+open == sequence}
      @click=${() => set({ open: +open == sequence ? "" : sequence })}>${message_id?.slice(0, 8) ?? sequence}</button>`],
    [w.receives, (message) => count(message.receive_count), "n w3"],
    [w.size, (message) => bytes(message.body_bytes), "n w3"],
    [w.body, (message) => (message.body == null ? w.hidden : html`<span class="mono">${text(message.body.slice(0, 200))}</span>`), "cut soft"],
  ], {
    detail: (message) => +open == message.sequence
      && (whole?.sequence == message.sequence ? details(queue, list, { ...message, body: whole.body, attributes: whole.attributes }, true) : details(queue, list, message, false)),
  });
  return section(w.messages, html`<p class="note">${w.lookingChangesNothing}</p>${list.messages.length ? rows : empty(wanted ? w.noMatch : w.noMessages)}
    <div class="row pager">${pager(list.searched == null ? "" : say(list.searched_bodies ? w.searched : w.searchedIds, list), list.next != null && { after: list.next })}
      ${list.next != null || newest ? button(newest ? w.oldestFirst : w.newestFirst, () => set({ newest: newest ? "" : true, after: "" }), "act") : ""}
      ${list.messages.length > 1 ? html`<span class="row end pager">${action(w.moveShown, handleShown("move", queue, list, list.messages), "act")}
        ${action(w.deleteShown, handleShown("delete", queue, list, list.messages), "act")}</span>` : ""}</div>`,
  html`${tabs(w.state, "state", [["visible", w.visible, queue.visible], ["in_flight", w.inFlight, queue.in_flight], ["delayed", w.delayed, queue.delayed]], state)}
    ${chip("source", source)}${search(w.searchMessages, w.searchHint)}${page.session?.reads_bodies ? button(isRevealed ? w.hideBodies : w.showBodies, toggle) : ""}`);
};

/** @type {(queue: Api.QueueDetails, list: Api.SourceList) => View} */
export const moveAllBack = (queue, { returnable, sources, incarnation, until }) => returnable ? action(w.moveBack, () => handle("move", queue, returnable, { incarnation, until },
  sources.filter(({ source, exists }) => source && exists).map(({ source, messages }) => `${source} (${count(messages)})`).join(", "))) : "";

/** @type {(queue: Api.QueueDetails, list: Api.SourceList) => View} */
export const sourceTable = (queue, { sources, incarnation, until }) => html`<section>${table(w.cameFrom, sources, [
  [w.cameFrom, ({ source }) => (source ? html`<a href=${link("queues", page.params, { source })}>${source}</a>` : w.sentDirectly), "wrap"],
  [w.messages, ({ messages }) => count(messages), "n"],
  [w.firstSent, ({ first }) => time(first), "w3"],
  [w.lastSent, ({ last }) => time(last), "w3"],
  [w.after, ({ receives }) => (receives ? say(w.nReceives, { receives }) : "–"), "w2"],
  [unseen(w.actions), ({ source, exists, messages }) => {
    const selection = { incarnation, until, source: source ?? "" }, back = (exists && source) || "";
    return html`<span class="row tools">${action(back ? w.moveBack : `${w.move}…`, () => handle("move", queue, messages, selection, back), "act")}
      ${action(`${w.delete}…`, () => handle("delete", queue, messages, selection), "act")}</span>`;
  }],
], { key: ({ source }) => source })}</section>`;
