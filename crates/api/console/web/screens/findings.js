// The findings of one code, which other screens merge into one line.
import { html } from "../lit/lit-html.js";
import { chip, empty, flagged, listEnd } from "../parts/controls.js";
import { findingList } from "../parts/findings.js";
import { w } from "../parts/words.js";

/** @type {ScreenOf<{ list: Api.FindingList }>} */
export const findings = {
  path: "/findings",
  tab: "",
  load: (get, { code, tenant, after }, max_age) => ({ list: get("/findings", { code, tenant, after, max_age }) }),
  view: ({ list }, { tenant }) => html`<div class="row bar"><h1>${w.needsAttention}</h1>${chip("tenant", tenant)}</div>
    ${list.complete ? "" : html`<p>${flagged("warning", w.checksIncomplete)}</p>`}
    ${list.findings.length ? findingList(list.findings) : list.complete ? empty(w.noSuchFindings) : ""}
    ${listEnd({ shown: list.findings.length, next: list.next })}`,
};
