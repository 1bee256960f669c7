// Bodies of messages and inputs of jobs.
import { html } from "../lit/lit-html.js";
import { visible } from "./words.js";

/** Indents JSON token by token: parsing it and writing it again would change long numbers. @type {(source: string) => View} */
export const body = (source) => {
  /** @type {View} */
  let shown = visible(source);
  try {
    JSON.parse(source);
    const tokens = source.length < 65_536 ? source.match(/"(?:\\.|[^"\\])*"|\[\s*\]|\{\s*\}|[^\s"[\]{},:]+|\S/g) : null;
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
