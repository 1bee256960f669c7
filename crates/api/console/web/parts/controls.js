// Buttons, filters and the other small parts of screens.
import { html, nothing } from "../lit/lit-html.js";
import { may, page, send, set } from "../page.js";
import { forThisServer } from "./first-steps.js";
import { describeChange } from "./forms/conditions.js";
import { actionFailure, count, say, w } from "./words.js";

/** @type {(label: string, run: () => void, kind?: string) => View} */
export const button = (label, run, kind = "button") => html`<button type="button" class=${kind} @click=${() => run()}>${label}</button>`;

/** Returns a click handler that ignores the second click of a double click, which may hit a button that has just changed. @param {() => void} run */
const once = (run) => (/** @type {MouseEvent} */ event) => event.detail > 1 || run();

/** Renders a button that changes data. It is hidden from roles without permission, and disabled while the page is stale. @type {Action} */
export const action = (label, run, kind = "button", role = "operator") =>
  may(role) ? html`<button class=${kind} ?disabled=${page.isOld} @click=${once(run)}>${label}</button>` : "";

/** Time after a toggle's response in which the toggle ignores presses, because they were meant for its previous label. */
const SETTLE_MILLIS = 700;
/** The API paths of the toggles that ignore presses. @type {Set<string>} */
const settling = new Set();

/** @type {(at: string, verb: string, expect?: Expected) => Promise<void>} */
async function flip(at, verb, expect) {
  if (settling.has(at)) return;
  settling.add(at);
  page.draw();

  await send("POST", `${at}/${verb}`, {}, { expect }).catch((failure) => {
    notify(failure.code == "changed" ? `${w.changes.notSwitched} ${describeChange(failure.current ?? {})}` : actionFailure(failure));
  });
  page.refresh(true);
  setTimeout(() => {
    settling.delete(at);
    page.draw();
  }, SETTLE_MILLIS);
}

/**
 * Renders a button that pauses or resumes the resource at this API path, if the resource is still as expected.
 * @type {(at: string, isPaused: boolean, kind?: string, expect?: Expected) => View}
 */
export const toggle = (at, isPaused, kind = "button", expect) => may("operator")
  ? html`<button class=${kind} ?disabled=${page.isOld} aria-disabled=${settling.has(at) || nothing}
    @click=${once(() => flip(at, isPaused ? "resume" : "pause", expect))}>${isPaused ? w.resume : w.pause}</button>`
  : "";

/** @type {(id: string, label: View, items: MenuItem[], kind?: string) => View} */
export const menu = (id, label, items, kind = "button") => {
  const place = (/** @type {On<HTMLElement>} */ { currentTarget }) => {
    const { bottom, right } = currentTarget.getBoundingClientRect();
    Object.assign(/** @type {HTMLElement} */ (currentTarget.nextElementSibling).style, { top: `${bottom + 4}px`, right: `${innerWidth - right}px` });
  };

  /** @type {(item: MenuItem, index: number) => View} */
  function item([name, run, obstacle], index) {
    function choose() {
      if (obstacle) return;
      document.getElementById(id)?.hidePopover();
      run();
    }
    return html`<button role="menuitem" ?autofocus=${!index} aria-disabled=${Boolean(obstacle) || nothing} @click=${choose}>${name}${
      obstacle && html`<small>${obstacle}</small>`}</button>`;
  }

  return html`<button class=${kind} aria-haspopup="menu" popovertarget=${id} ?disabled=${page.isOld} @click=${place}>${label}</button>
    <div id=${id} role="menu" popover>${items.map(item)}</div>`;
};

/** Applies a filter or sort order, and returns to the first page. @type {(query: Query) => void} */
export const narrow = (query) => {
  const cursors = Object.keys(page.query).filter((key) => key == "skip" || key.startsWith("after"));
  set({ ...Object.fromEntries(cursors.map((key) => [key, ""])), open: "", ...query });
};

/**
 * Renders buttons for the values of one URL parameter; the first value is the default.
 * The Tab key stops only at the chosen button, and the arrow keys reach the others.
 * @type {Tabs}
 */
export const tabs = (label, key, choices, chosen = page.query[key] ?? choices[0][0]) => {
  const tabStop = Math.max(0, choices.findIndex(([value]) => value == chosen));
  return html`<div class="tabs" role="toolbar" aria-label=${label}>${choices.map(([value, name, n], i) =>
    html`<button aria-pressed=${value == chosen} tabindex=${i == tabStop ? 0 : -1} @click=${() => narrow({ [key]: value })}>${name}${
      n == null ? "" : html` <span class="faint">${count(n)}</span>`}</button>`)}</div>`;
};

let typing = 0;

/** @type {(event: On<HTMLInputElement>) => void} */
const filter = ({ currentTarget: input }) => {
  clearTimeout(typing);
  typing = setTimeout(() => input.isConnected && narrow({ text: input.value }), 120);
};

/** @type {(label: string, hint?: string) => View} */
export const search = (label, hint = label) => html`<input class="end" type="search" aria-label=${label} placeholder=${hint} maxlength="256" spellcheck="false"
  .value=${page.query.text ?? ""} @input=${filter}>`;

/** Renders the line below a list. `next` is the query of the next page, if there is one. @type {(summary: string, next: Query | false) => View} */
export const pager = (summary, next) => html`<p class="row note pager">${summary}
  ${page.query.skip || page.query.after ? button(w.firstPage, () => narrow({}), "act") : ""}${next ? button(w.nextPage, () => narrow(next), "act") : ""}</p>`;

/** Renders the line below a list that may be cut: "20 of 29", and the buttons for its pages. A whole list gets no line. @type {(list: ListEnd) => View} */
export function listEnd({ shown, total, next, key = "after" }) {
  const hasNext = next != null && next !== "";
  const isLaterPage = Boolean(page.query[key]);
  if (!hasNext && !isLaterPage && shown >= (total ?? 0)) return "";

  const summary = total == null ? hasNext && say(w.shownOfMore, { shown }) : say(w.progress, { done: shown, total });
  const turnTo = (/** @type {string | number} */ cursor) => () => set({ [key]: cursor, open: "" });
  return html`<p class="row note pager">${summary || ""}
    ${isLaterPage ? button(w.firstPage, turnTo(""), "act") : ""}${hasNext ? button(w.nextPage, turnTo(next), "act") : ""}</p>`;
}

/** Lists names and values, and omits unknown values. @type {(pairs: [View, View][]) => View} */
export const facts = (pairs) => html`<dl>${pairs.map(([name, value]) => value == null ? "" : html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;

/** Renders the large figures at the top of a screen. @type {(pairs: [string, string, View?][]) => View} */
export const sums = (pairs) => html`<section><dl class="sums">${pairs.map(([name, value, more]) => html`<div><dt>${name}</dt><dd><b>${value}</b>${more}</dd></div>`)}</dl></section>`;

/** @type {(title: string, body: View, tools?: View) => View} */
export const section = (title, body, tools) => html`<section aria-label=${title}><div class="row bar"><h2>${title}</h2>${tools}</div>${body}</section>`;

/** Renders the placeholder for an empty list. @type {(title: string, detail?: View, commands?: string) => View} */
export const empty = (title, detail, commands) => html`<div class="state"><h2>${title}</h2><p>${detail}</p>${commands ? suggested(forThisServer(commands)) : ""}</div>`;

/** @param {string} commands */
function suggested(commands) {
  if (!may("operator")) return "";
  return html`<pre>${commands}</pre><p>${page.session?.dev ? "" : w.commandsNeedToken} ${button(w.copyCommands, () => copy(commands), "act")}</p>`;
}

/** Renders a label with the colour and the symbol of its severity level. @type {(level: string | null | undefined, label: View) => View} */
export const flagged = (level, label) =>
  html`<span class=${level ?? nothing}><span class="sign" aria-hidden="true">${{ critical: "▲", warning: "△", good: "↘", held: "‖", done: "✓" }[`${level}`]}</span>${label}</span>`;

/** @type {(line: string) => void} */
export const notify = (line) => {
  page.notice = line;
  page.draw();
  if (line) setTimeout(() => page.notice == line && notify(""), 6000);
};

/** @type {(value: string) => void} */
export const copy = (value) => {
  if (isSecureContext) return void navigator.clipboard.writeText(value).then(() => notify(w.copied), ({ message }) => notify(message));
  // Over plain HTTP there is no clipboard API, only this event.
  document.oncopy = (event) => {
    event.preventDefault();
    event.clipboardData?.setData("text/plain", value);
    notify(w.copied);
  };
  document.execCommand("copy");
  document.oncopy = null;
};

/** Renders the header of a detail page: breadcrumbs, name and buttons. @type {(links: string[][], name: View, tools: View) => View} */
export const heading = (links, name, tools) => html`<nav class="row soft" aria-label=${w.whereYouAre}>${links.map(([label, to], i) =>
  html`${i ? "/" : ""}<a href=${to}>${label}</a>`)}</nav><div class="row head">${name}<div class="row end">${tools}</div></div>`;

/** Renders an active filter as a button that removes the filter. @type {(key: string, name?: string) => View} */
export const chip = (key, name) => name && html`<button class="button" aria-label=${say(w.removeFilter, { name })} @click=${() => narrow({ [key]: "" })}>${name} ×</button>`;
