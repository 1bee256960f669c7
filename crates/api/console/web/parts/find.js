// One search for queues, topics, schedules, jobs and messages.
import { html } from "../lit/lit-html.js";
import { link, read, withQuery } from "../page.js";
import { open } from "./dialog.js";
import { reason, say, w } from "./words.js";

/** @type {(found: Api.Found) => string} */
const target = ({ type, account, tenant, name, queue, sequence }) => ({
  queue: link("queues", [tenant ?? account, name]),
  topic: link("topics", [tenant ?? account, name]),
  schedule: link("schedules", [tenant ?? account, `${queue}`, name]),
  job: link("jobs", [tenant ?? account, `${queue}`, name]),
  message: link("queues", [tenant ?? account, `${queue}`], { state: "any", after: Number(sequence) - 1, open: sequence }),
})[type];

/** Number of results after which a search does not continue. */
const RESULTS_MAX = 20;

/** Names the type and the place of a result. Several accounts may use the same name. @type {(found: Api.Found, results: Api.Found[]) => string} */
function placeOf({ type, queue, tenant, account }, results) {
  const owner = tenant ?? (results.some((other) => other.account != account) && account);
  return [w.kinds[type], queue, owner].filter(Boolean).join(" · ");
}

/** Returns the line below the results of a search that has ended. @type {(answer: Api.FindResults, found: number) => string} */
function ending({ next, has_more, missing_partitions }, found) {
  if (missing_partitions) return say(w.missingPartitions, { list: missing_partitions.join(", ") });
  if (next || has_more) return w.moreFound;
  return found ? "" : w.nothingFound;
}

export const find = () => {
  const [dialog, draw] = open(w.find);
  let wanted = "", timer = 0;

  /** @type {(text: string, results: Api.Found[], after?: string) => Promise<void>} */
  const look = async (text, results, after) => {
    try {
      const answer = /** @type {Api.FindResults} */ (await read(withQuery("/find", { text, after })));
      if (text != wanted || !dialog.open) return;
      results = [...results, ...answer.results];

      const next = results.length < RESULTS_MAX && answer.next;
      show(results, next ? w.searching : ending(answer, results.length));
      if (next) look(text, results, next);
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
    <label>${w.find}<input type="search" maxlength="256" spellcheck="false" @input=${type}></label>
    <ul>${results.map((found) => html`<li><a href=${target(found)}><b>${found.name}</b>
      <small>${placeOf(found, results)}</small></a></li>`)}</ul>
    <p class="faint" aria-live="polite">${note}</p>
  </form>`);

  show([], w.findHint);
};
