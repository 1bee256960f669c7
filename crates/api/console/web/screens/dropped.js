// The dropped messages of an account. They are read, moved and deleted like those of a dead-letter queue.
import { html } from "../lit/lit-html.js";
import { link, page, path } from "../page.js";
import { empty, heading, tabs } from "../parts/controls.js";
import { linkedMessage, loadMessages, messages, moveAllBack, sourceTable } from "../parts/messages.js";
import { DROPPED } from "../parts/messages/disposal.js";
import { w, word } from "../parts/words.js";
import { operationTable } from "./activity.js";

/** @type {(failure: Failure) => undefined} */
function unlessNone(failure) {
  if (failure.code != "no_dropped_messages") throw failure;
}

/** @type {(list: Api.SourceList) => View} */
function causeTabs(list) {
  /** @type {Map<string, number>} */
  const totals = new Map();
  for (const [cause, n] of list.sources.flatMap(({ causes = {} }) => Object.entries(causes))) totals.set(cause, (totals.get(cause) ?? 0) + n);

  // The sums of one page of sources would be too low.
  const isWhole = list.sources.length == list.total;
  const choices = [...totals].map(([cause, n]) => /** @type {Choice} */ ([cause, word(w.dropCauses, cause), isWhole ? n : undefined]));
  return tabs(w.dropCause, "cause", [["", w.all, list.messages], ...choices]);
}

/** @type {ScreenOf<Partial<MessageData> & { sources?: Api.SourceList }>} */
export const dropped = {
  path: `/queues/*/${DROPPED.replace(".", "[.]")}`,
  tab: "accounts",
  load(get, query, max_age) {
    const at = path`/queues/${page.params[0]}/${DROPPED}`;
    const calls = { sources: get(`${at}/sources`, { after: query.after_sources, max_age }), ...loadMessages(get, at, query, max_age) };
    return Object.fromEntries(Object.entries(calls).map(([name, call]) => [name, Promise.resolve(call).catch(unlessNone)]));
  },
  view({ sources, list, ...rest }, query) {
    const [account] = page.params;
    /** @type {MessageQueue} */
    const queue = { account, name: DROPPED, is_dead_letter_queue: true, visible: 0, in_flight: 0, delayed: 0 };
    const head = html`${heading([[w.tabs.accounts, link("accounts", [])], [account, link("accounts", [], { tenant: account })]],
      html`<h1>${w.droppedMessages}</h1>`, sources && moveAllBack(queue, sources))}<p class="story">${w.droppedStory}</p>`;
    const operation = sources?.operation ?? rest.operation;
    const progress = operation ? html`<section>${operationTable([operation])}</section>` : "";
    if (!list || !sources?.messages) return html`${head}${progress}${empty(w.noDroppedMessages, "")}`;

    const data = { ...rest, list };
    return html`${head}${linkedMessage(queue, data)}${progress}${sourceTable(queue, sources)}
      <div class="rule">${messages(queue, data, query, causeTabs(sources))}</div>`;
  },
};
