// One search for queues, topics, schedules, jobs and messages.
import { html } from "../lit/lit-html.js";
import { link, read, withQuery } from "../page.js";
import { open } from "./dialog.js";
import { reason, w } from "./words.js";

/** @type {(found: Api.Found) => string} */
const target = ({ type, account, tenant, name, queue, sequence }) => ({
  queue: link("queues", [tenant ?? account, name]),
  topic: link("topics", [], { text: name }),
  schedule: link("schedules", [tenant ?? account, `${queue}`, name]),
  job: link("jobs", [tenant ?? account, `${queue}`, name]),
  message: link("queues", [tenant ?? account, `${queue}`], { state: "any", after: Number(sequence) - 1, open: sequence }),
})[type];

export const find = () => {
  const [dialog, draw] = open(w.find);
  let wanted = "", timer = 0;

  /** @type {(text: string, results: Api.Found[], after?: string) => Promise<void>} */
  const look = async (text, results, after) => {
    try {
      const answer = /** @type {Api.FindResults} */ (await read(withQuery("/find", { text, after })));
      if (text != wanted || !dialog.open) return;
      results = [...results, ...answer.results];
      show(results, answer.next ? w.searching : answer.has_more ? w.moreFound : results.length ? "" : w.nothingFound);
      if (answer.next && results.length < 20) look(text, results, answer.next);
    } catch (failure) {
      show([], reason(/** @type {Failure} */ (failure)));
    }
  };

  const type = (/** @type {On<HTMLInputElement>} */ { currentTarget }) => {
    wanted = currentTarget.value.trim();
    clearTimeout(timer);
    show([], wanted ? w.searching : w.findHint);
    if (wanted) timer = setTimeout(look, 150, wanted, []);
  };

  /** @type {(results: Api.Found[], note: string) => void} */
  const show = (results, note) => draw(html`<form class="form" @submit=${(/** @type {Event} */ event) => (event.preventDefault(), dialog.querySelector("a")?.click())}>
    <label>${w.find}<input type="search" maxlength="128" spellcheck="false" @input=${type}></label>
    <ul>${results.map((found) => html`<li><a href=${target(found)}><b>${found.name}</b>
      <small>${[w.kinds[found.type], found.queue, found.tenant].filter(Boolean).join(" · ")}</small></a></li>`)}</ul>
    <p class="faint" aria-live="polite">${note}</p>
  </form>`);

  show([], w.findHint);
};
