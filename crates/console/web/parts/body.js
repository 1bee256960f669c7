// Bodies of messages and inputs of jobs.
import { html } from "../lit/lit-html.js";
import { visible, w } from "./words.js";

/** Browsers take many seconds to wrap a longer text. */
const SHOWN_MAX = 50_000;

/** Indents JSON token by token: parsing it and writing it again would change long numbers. @type {(source: string) => View} */
export const body = (source) => {
  /** @type {View} */
  let shown = source.length < SHOWN_MAX ? visible(source) : html`${visible(source.slice(0, SHOWN_MAX))}<b>… ${w.bodyCut}</b>`;
  try {
    JSON.parse(source);
    const tokens = source.length < SHOWN_MAX ? source.match(/"(?:\\.|[^"\\])*"|\[\s*\]|\{\s*\}|[^\s"[\]{},:]+|\S/g) : null;
    let depth = 0;
    const indent = (/** @type {number} */ by) => `\n${"  ".repeat(Math.min(20, (depth += by)))}`;
    shown = tokens?.map((token, i) =>
      tokens[i + 1] == ":" ? html`<span class="accent">${visible(token)}</span>`
      : /^[[{,]$/.test(token) ? token + indent(token == "," ? 0 : 1)
      : /^[\]}]$/.test(token) ? indent(-1) + token
      : token == ":" ? ": " : visible(token)) ?? shown;
  } catch {
    // Other text is shown as it is.
  }
  return html`<pre dir="auto">${shown}</pre>`;
};
