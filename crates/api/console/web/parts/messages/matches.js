// All messages that match the current search: their count, counts by attribute, and Move, Delete and Download.
import { html } from "../../lit/lit-html.js";
import { page, read, withQuery } from "../../page.js";
import { action, button, narrow, notify } from "../controls.js";
import { SOURCES_NAMED, handle, withCounts } from "./disposal.js";
import { download } from "./download.js";
import { queuePath } from "../queues/actions.js";
import { viewer } from "../reveal.js";
import { table } from "../table.js";
import { count, reason, say, text, w } from "../words.js";

/** @typedef {{ state: string, source?: string, text?: string, attribute?: string, cause?: string }} Filter */
/** @typedef {Omit<Api.MessageCount, "values"> & { values: Map<string, number> }} Tally */
/** @typedef {{ key: string, expires: number, soFar: number, tally?: Tally, failure?: string }} Counting */

/** Time for which a count is reused, plus ten times the count's own duration. Counting reads every message. */
const REUSE_MILLIS = 15_000;
const VALUES_KEPT = 1000;
const VALUES_SHOWN = 20;
/** The value of `by` that requests only the attribute names. */
const NAMES_ONLY = "*";

/** @type {Counting | undefined} */
let counting;
/** The attribute to count by. It is kept out of the URL, because opening a link must not reveal values in the user's name. */
let grouping = { viewer: "", by: "" };

const groupedBy = () => (grouping.viewer == viewer() ? grouping.by : "");

/** @type {(query: Values) => Filter} */
export function filterOf({ text, attribute, cause, source, state }) {
  return { state: state || (text || attribute ? "any" : "visible"), source, text, attribute, cause };
}

/** Returns a key for the count that the screen needs, or "" if no count is needed. */
function countKey() {
  const filter = filterOf(page.query);
  const isNeeded = filter.text || filter.attribute || filter.cause || filter.source || groupedBy();
  return isNeeded ? JSON.stringify([viewer(), filter, groupedBy()]) : "";
}

/**
 * Adds up the pages of a count while `goesOn` returns true.
 * @type {(at: string, query: Query, goesOn?: (tally: Tally) => boolean) => Promise<Tally>}
 */
async function countAll(at, query, goesOn = () => true) {
  /** @type {(cursor?: Query) => Promise<Api.MessageCount>} */
  const load = (cursor) => read(withQuery(`${at}/messages/count`, { ...query, ...cursor }));
  const first = await load();
  const tally = { ...first, values: new Map(Object.entries(first.values)) };

  while (tally.next != null && goesOn(tally)) {
    const part = await load({ after: tally.next, until: tally.until, incarnation: tally.incarnation });
    tally.next = part.next;
    tally.matches += part.matches;
    tally.with_source += part.with_source;
    tally.missing += part.missing;
    for (const [value, n] of Object.entries(part.values)) {
      if (tally.values.has(value) || tally.values.size < VALUES_KEPT) tally.values.set(value, (tally.values.get(value) ?? 0) + n);
    }
    tally.attribute_names = [...new Set([...tally.attribute_names, ...part.attribute_names])];
  }

  return tally;
}

/** Counts in the background, so that a long queue does not delay its rows. @type {(at: string, isFresh: boolean) => Promise<void>} */
export async function refreshCount(at, isFresh) {
  const key = countKey();
  const previous = counting?.key == key ? counting : undefined;
  if (!key) counting = undefined;
  if (!key || (previous && !isFresh && Date.now() < previous.expires)) return;

  /** @type {Counting} */
  const own = { key, expires: Infinity, soFar: 0, tally: isFresh ? undefined : previous?.tally };
  counting = own;
  const began = Date.now();

  try {
    const tally = await countAll(at, { ...filterOf(page.query), by: groupedBy() }, ({ matches }) => {
      own.soFar = matches;
      page.draw();
      return counting == own && countKey() == key;
    });
    if (tally.next == null) own.tally = tally;
  } catch (error) {
    own.failure = reason(/** @type {Failure} */ (error));
    own.tally = undefined;
  }

  own.expires = own.tally ? Date.now() + REUSE_MILLIS + 10 * (Date.now() - began) : 0;
  page.draw();
}

/** Returns the finished count of the current search, if there is one. */
export const currentTally = () => (counting?.key == countKey() ? counting.tally : undefined);

/** Names the queues that the selected dead letters came from. @type {(at: string, selection: Filter & Query, total: number) => Promise<string>} */
async function sourcesOf(at, selection, total) {
  if (selection.source) return selection.source;
  const list = /** @type {Api.SourceList} */ (await read(`${at}/sources`));
  const names = list.sources.flatMap(({ source }) => source ?? []);
  if (names.length == 1) return names[0];

  const counted = [];
  for (const source of names) {
    const { matches } = await countAll(at, { ...selection, source });
    if (matches) counted.push({ source, messages: matches });
    if (counted.length == SOURCES_NAMED) break;
  }
  return withCounts(counted, total);
}

/** Renders the buttons that act on all matches. The count fixes `until`, so later arrivals are not affected. @type {(queue: MessageQueue) => View} */
export function matchActions(queue) {
  const filter = filterOf(page.query);

  /** @param {"move" | "delete" | "download"} verb */
  async function start(verb) {
    try {
      const at = queuePath(queue);
      const { matches, with_source, incarnation, until } = currentTally() ?? await countAll(at, filter);
      const selection = { ...filter, incarnation, until };
      if (verb == "download") return await download(queue, selection, matches);

      const sources = verb == "move" && with_source == matches ? await sourcesOf(at, selection, matches) : "";
      handle(verb, queue, { n: matches, selection: { ...selection, expected: matches }, sources });
    } catch (error) {
      notify(reason(/** @type {Failure} */ (error)));
    }
  }

  // Without permission to read bodies, a text search matches only IDs, and such messages are selected individually.
  return filter.text && !page.session?.reads_bodies ? "" : bulkButtons(start, filter.state != "in_flight");
}

/** @type {(start: (verb: "move" | "delete" | "download") => void, canChange: boolean) => View} */
export function bulkButtons(start, canChange) {
  const changes = html`${action(`${w.move}…`, () => start("move"))}${action(`${w.delete}…`, () => start("delete"))}`;
  return html`${canChange ? changes : ""}${page.session?.reads_bodies ? button(w.download, () => start("download")) : ""}`;
}

/** @param {string} by */
function groupBy(by) {
  grouping = { viewer: viewer(), by };
  page.refresh();
}

export function groupingToggle() {
  return groupedBy() ? button(w.hideCounts, () => groupBy(""), "act") : button(w.countByAttribute, () => groupBy(NAMES_ONLY), "act");
}

/** The last known attribute names. Their buttons stay during a recount, to keep the keyboard focus. @type {string[]} */
let names = [];

/** @type {(tally?: Tally) => View} */
function attributeChoice(tally) {
  names = tally?.attribute_names ?? (groupedBy() == NAMES_ONLY ? [] : names);
  if (tally && !names.length) return html`<p class="note">${w.noAttributes}</p>`;
  return html`<div class="tabs attribute-names" role="group" aria-label=${w.countByAttribute}>
    ${names.map((name) => html`<button aria-pressed=${name == groupedBy()} @click=${() => groupBy(name)}>${text(name)}</button>`)}</div>`;
}

/** @type {(tally: Tally, by: string) => View} */
function valueTable({ values, matches, missing }, by) {
  const top = [...values].sort((a, b) => b[1] - a[1]).slice(0, VALUES_SHOWN);
  const { state } = filterOf(page.query);
  const rows = [
    ...top.map(([value, n]) => ({ label: html`<button class="act" @click=${() => narrow({ attribute: `${by}=${value}`, state })}>${text(value)}</button>`, n })),
    { label: w.otherValues, n: top.reduce((rest, [, n]) => rest - n, matches - missing) },
    { label: w.attributeNotSet, n: missing },
  ];
  return html`<div class="attribute-counts">${table(w.countByAttribute, rows.filter(({ n }) => n), [
    [w.value, ({ label }) => label, "wrap"],
    [w.messages, ({ n }) => count(n), "n"],
  ])}</div>`;
}

/** Renders the match count with its actions, and the counts by attribute. @type {(queue: MessageQueue) => View} */
export function matchSummary(queue) {
  if (counting?.key != countKey()) return "";
  const { tally, soFar, failure } = counting;
  const by = groupedBy();
  const status = tally ? say(w.nMatch, { n: tally.matches }) : (failure ?? say(w.countingMatches, { n: soFar || null }));
  return html`<div class="row matches" role="group" aria-label=${w.allMatches}>
      <b aria-live="polite">${status}</b><div class="row end">${tally?.matches ? matchActions(queue) : ""}</div></div>
    ${by && attributeChoice(tally)}${tally?.matches && by && by != NAMES_ONLY ? valueTable(tally, by) : ""}`;
}
