// The messages of a queue, and the sources of its dead letters.
import { html } from "../lit/lit-html.js";
import { link, page, set } from "../page.js";
import { action, button, chip, empty, listEnd, pager, search, section, tabs } from "./controls.js";
import { download } from "./messages/download.js";
import { bulkButtons, currentTally, filterOf, groupingToggle, matchActions, matchSummary, refreshCount } from "./messages/matches.js";
import { handleListed, messageDetails } from "./messages/details.js";
import { DROPPED, handle, loadOperation, unlessMissing, withCounts } from "./messages/disposal.js";
import { isRevealed, revealToggle, viewer } from "./reveal.js";
import { selection } from "./selection.js";
import { table, unseen } from "./table.js";
import { bytes, count, say, span, text, time, w, word } from "./words.js";

export { DROPPED };

/** Cached responses that are too costly to request at each refresh, with their key and time. @type {Record<string, [string, number, unknown]>} */
const kept = {};

/** @type {<T>(kind: string, isFresh: boolean, ask: () => Promise<T>, incarnation?: number) => Promise<T>} */
const loadCached = async (kind, isFresh, ask, incarnation) => {
  const key = [isRevealed(), viewer(), location.href, incarnation].join();
  if (isFresh || kept[kind]?.[0] != key || Date.now() - kept[kind][1] > 15_000) kept[kind] = [key, Date.now(), await ask()];
  return /** @type {never} */ (kept[kind][2]);
};

/** @type {(get: Get, at: string, query: Values, maxAge?: number) => Calls<MessageData>} */
export function loadMessages(get, at, query, max_age) {
  const { after, newest, open, message } = query;
  const filter = filterOf(query);
  const reveal = isRevealed();
  /** @type {() => Promise<Api.MessageList>} */
  const loadList = () => get(`${at}/messages`, { ...filter, after, newest, reveal, cut: true, max: 50, max_age });
  const list = filter.text || filter.attribute || filter.cause ? loadCached("search", !max_age, loadList) : loadList();

  /**
   * Loads one message. Actions pair a message with the list's incarnation, so both must come from the same queue.
   * @type {(kind: string, named: string) => Promise<Api.Message | undefined>}
   */
  async function one(kind, named) {
    const { incarnation } = await list;
    /** @type {() => Promise<Api.Message>} */
    const load = () => get(`${at}/messages/${named}`, { reveal, incarnation });
    return loadCached(kind, !max_age, () => load().catch(unlessMissing), incarnation);
  }

  refreshCount(at, !max_age);
  return {
    list,
    whole: reveal && open ? one("whole", `${+open}`).catch(() => undefined) : undefined,
    linked: /^[\da-f-]+$/i.test(message ?? "") ? one("linked", message) : undefined,
    operation: loadOperation(get),
  };
}

const bodiesToggle = () => revealToggle(w.showBodies, w.hideBodies);

/** Renders the message that `?message=` names by sequence number or ID, in any state. @type {(queue: MessageQueue, data: MessageData) => View} */
export function linkedMessage(queue, { list, linked }) {
  // Right after a click, the data still belongs to the previous URL.
  if (!page.query.message || new URL(page.shown).searchParams.get("message") != page.query.message) return "";
  const details = linked ? messageDetails(queue, list.incarnation, linked, linked.body != null) : html`<p class="soft">${w.messageGone}</p>`;
  return section(w.message, details, html`<div class="row end">${linked && bodiesToggle()}${button(w.close, () => set({ message: "" }))}</div>`);
}

/** @param {Api.Message} message */
const shortId = ({ message_id, sequence }) => message_id?.slice(0, 8) ?? `${sequence}`;

/** @param {Api.Message} message */
function preview(message) {
  const { body } = message.published ?? message;
  return body == null ? w.hidden : html`<span class="mono">${text(body.slice(0, 200))}</span>`;
}

/** @type {(queue: MessageQueue, incarnation: number, rows: Api.Message[]) => View} */
function listedActions(queue, incarnation, rows) {
  const sequences = rows.map(({ sequence }) => sequence);
  const filter = { incarnation, sequences: sequences.join(), until: Math.max(...sequences) };
  return bulkButtons((verb) => (verb == "download" ? download(queue, filter, rows.length) : handleListed(verb, queue, incarnation, rows)), true);
}

/** @type {<Row>(isShown: boolean, kind: string, show: (row: Row) => View) => [View, (row: Row) => View, string][]} */
const causeColumn = (isShown, kind, show) => (isShown ? [[w.dropCause, show, kind]] : []);

/** @type {(queue: MessageQueue, data: MessageData, query: Values) => View} */
function messageTable(queue, { list, whole }, { open, after, newest }) {
  const total = currentTally()?.matches;
  const hasMore = total == null ? list.next != null || !!(after || newest) : total > list.messages.length;
  const picks = selection(`messages ${list.incarnation}`, list.messages, { key: ({ sequence }) => `${sequence}`, label: shortId, total, hasMore });

  /** @param {Api.Message} message */
  function opener(message) {
    const isOpen = +open == message.sequence;
    return html`<button class="mono" aria-expanded=${isOpen} @click=${() => set({ open: isOpen ? "" : message.sequence })}>${shortId(message)}</button>`;
  }

  /** @param {Api.Message} message */
  function detail(message) {
    if (+open != message.sequence) return "";
    if (whole?.sequence != message.sequence) return messageDetails(queue, list.incarnation, message, false);
    const { body, attributes, published, decoded } = whole;
    return messageDetails(queue, list.incarnation, { ...message, body, attributes, published, decoded }, true);
  }

  return html`${table(w.messages, list.messages, [
    picks.column,
    [w.age, (message) => span(message.age_seconds), "short"],
    [w.message, opener],
    ...causeColumn(list.messages.some(({ cause }) => cause), "w3", (/** @type {Api.Message} */ { cause }) => word(w.dropCauses, cause)),
    [w.receives, (message) => count(message.receive_count), "n w3"],
    [w.size, (message) => bytes(message.body_bytes), "n w3"],
    [w.body, preview, "cut soft"],
  ], { detail })}${picks.bar(({ rows, isAll }) => (isAll ? matchActions(queue) : listedActions(queue, list.incarnation, rows)))}`;
}

/**
 * Renders the messages section. `causeTabs` replaces the choice of a state.
 * @type {(queue: MessageQueue, data: MessageData, query: Values, causeTabs?: View) => View}
 */
export function messages(queue, data, query, causeTabs) {
  const { list } = data;
  const { state, source, attribute, cause } = filterOf(query);
  const searched = list.searched == null || !(query.text || attribute) ? "" : say(list.searched_bodies ? w.searched : w.searchedIds, list);
  const nothing = list.next != null ? w.noMatchOnPage : searched ? w.noMatch : w.noMessages;
  const elsewhere = state == "visible" && queue.jobs && queue.delayed ? w.jobsAreDelayed : "";
  const turn = () => set({ newest: query.newest ? "" : true, after: "" });

  /** @type {Choice[]} */
  const states = [["visible", w.visible, queue.visible], ["in_flight", w.inFlight, queue.in_flight], ["delayed", w.delayed, queue.delayed]];
  const tools = html`${causeTabs ?? [tabs(w.state, "state", states, state), chip("cause", cause && word(w.dropCauses, cause))]}
    ${chip("source", source)}${chip("attribute", attribute && say("{attribute}", { attribute }))}
    ${search(w.searchMessages, w.searchHint)}${bodiesToggle()}`;
  return section(w.messages, html`<p class="row note pager">${w.lookingChangesNothing}${page.session?.reads_bodies ? groupingToggle() : ""}</p>
    ${matchSummary(queue)}${list.messages.length ? messageTable(queue, data, query) : empty(nothing, elsewhere)}
    <div class="row pager">${pager(searched, list.next != null && { after: list.next })}
      ${list.next != null || query.newest ? button(query.newest ? w.oldestFirst : w.newestFirst, turn, "act") : ""}</div>`, tools);
}

/** Names the source queue of dead letters, or the topics of failed deliveries. @type {(source: Api.SourceList["sources"][0]) => View} */
function origin({ source, exists, topics = [], sent_directly }) {
  /** @type {View[]} */
  const parts = topics.map((name) => html`<a href=${link("topics", [page.params[0], name])}>${say(w.fromTopic, { name })}</a>`);
  if (source) parts.push(html`<a href=${link("queues", page.params, { source })}>${source}</a>${exists ? "" : html` <span class="badge">${w.sourceMissing}</span>`}`);
  else if (sent_directly || !topics.length) parts.push(w.sentDirectly);
  return parts.map((part, i) => html`${i ? ", " : ""}${part}`);
}

/** Counts the messages of one source by cause, with links that select them. @type {(source: Api.SourceList["sources"][0]) => View} */
function causeLinks({ source, causes = {} }) {
  return Object.entries(causes).map(([cause, n], i) =>
    html`${i ? ", " : ""}<a href=${link("queues", page.params, { source, cause })}>${word(w.dropCauses, cause)} (${count(n)})</a>`);
}

/**
 * Lists the queues that the dead letters of one source can return to: the source queue, or the queues of subscribers.
 * @type {(source: Api.SourceList["sources"][0]) => { source: string, messages: number }[]}
 */
function returnQueues({ source, exists, messages, subscribers = [] }) {
  if (source) return exists ? [{ source, messages }] : [];
  return subscribers.filter((one) => one.exists).map((one) => ({ source: one.queue, messages: one.messages }));
}

/** Renders the button that moves back every message that has a queue to return to. @type {(queue: MessageQueue, list: Api.SourceList) => View} */
export function moveAllBack(queue, { messages, returnable, sources, incarnation, until }) {
  if (!returnable) return "";
  return action(w.moveBack, () => handle("move", queue, {
    n: returnable,
    selection: { incarnation, until },
    sources: withCounts(sources.flatMap(returnQueues), returnable),
    staying: messages - returnable,
  }));
}

/** @type {(queue: MessageQueue, list: Api.SourceList, row: Api.Source) => View} */
function sourceActions(queue, { incarnation, until }, row) {
  const all = { n: row.messages, selection: { incarnation, until, source: row.source ?? "" } };
  const homes = returnQueues(row);
  const returnable = homes.reduce((sum, { messages }) => sum + messages, 0);
  const back = { ...all, n: returnable, sources: row.source ?? withCounts(homes), staying: row.messages - returnable };

  return html`<span class="row tools">${action(returnable ? w.moveBack : `${w.move}…`, () => handle("move", queue, returnable ? back : all), "act")}
    ${action(`${w.delete}…`, () => handle("delete", queue, all), "act")}</span>`;
}

/** Renders the sources of a queue's messages, or nothing for an empty queue. @type {(queue: MessageQueue, list: Api.SourceList) => View} */
export function sourceTable(queue, list) {
  const { sources, total, next } = list;
  if (!total) return "";

  return html`<section>${table(w.cameFrom, sources, [
    [w.cameFrom, origin, "wrap"],
    ...causeColumn(sources.some(({ causes }) => causes), "wrap", causeLinks),
    [w.messages, ({ messages }) => count(messages), "n"],
    [w.firstSent, ({ first }) => time(first), "w3"],
    [w.lastSent, ({ last }) => time(last), "w3"],
    [w.after, ({ receives }) => (receives ? say(w.nReceives, { receives }) : "–"), "w2"],
    [unseen(w.actions), (row) => sourceActions(queue, list, row)],
  ], { key: ({ source }) => source })}${listEnd({ shown: sources.length, total, next, key: "after_sources" })}</section>`;
}
