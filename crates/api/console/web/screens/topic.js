// One topic: all its subscriptions, its archive, and the results of its latest publishes.
import { html } from "../lit/lit-html.js";
import { link, page, path } from "../page.js";
import { addresses } from "../parts/address.js";
import { archiveSection } from "../parts/topics/archive.js";
import { empty, heading, section } from "../parts/controls.js";
import { publishOutcome, subscriptionTable, topicState, verdicts } from "../parts/topics/deliveries.js";
import { table } from "../parts/table.js";
import { topicTools } from "../parts/topics/topic-actions.js";
import { say, text, time, w } from "../parts/words.js";

/** @type {(publish: Api.PublishRecord) => View} */
function messageCell({ at, body, message_id }) {
  return html`<p>${time(at)}<small class="mono">${message_id}</small></p><p class="mono soft">${text(body)}</p>`;
}

/**
 * Lists the subscriptions that did not get a message at once, with the causes.
 * @type {(publish: Api.PublishRecord) => View}
 */
function undelivered({ results, subscriptions, duplicate }) {
  const missed = results.filter(({ result, queued }) => result != "delivered" || queued);
  const unlisted = duplicate ? 0 : subscriptions - results.length;
  if (!missed.length && !unlisted) return "";

  return html`${missed.length ? verdicts(missed) : ""}${unlisted ? html`<p class="note">${say(w.unlistedResults, { n: unlisted })}</p>` : ""}`;
}

/** @type {(recent?: Api.PublishList) => View} */
function publishTable(recent) {
  if (!recent?.publishes.length) return html`<p class="soft">${recent?.recorded ? w.noPublishes : w.publishesNeedDev}</p>`;
  return table(w.recentPublishes, recent.publishes, [
    [w.publishColumns.message, messageCell, "wrap"],
    [w.publishColumns.result, publishOutcome, "wrap third"],
  ], { key: ({ message_id, at }) => message_id + at, detail: undelivered });
}

/** @type {ScreenOf<{ list: Api.TopicList, all: Api.SubscriptionList, recent?: Api.PublishList }>} */
export const topic = {
  path: "/topics/*/*",
  tab: "topics",
  load(get, _, max_age) {
    const [tenant, name] = page.params;
    const at = path`/topics/${tenant}/${name}`;
    return {
      list: get("/topics", { tenant, prefix: name, max: 1, max_age }),
      all: get(`${at}/subscriptions`, { max_age }),
      recent: page.session?.dev ? get(`${at}/publishes`) : undefined,
    };
  },
  view({ list, all, recent }) {
    const shown = list.topics.find(({ name }) => name == page.params[1]);
    if (!shown) return empty(w.noMatch);
    const title = html`<h1>${shown.name}</h1><span class="faint">${shown.tenant ?? shown.account} · ${say(w.topicSummary, shown)}</span>
      ${topicState(shown)}`;
    return html`${heading([[w.tabs.topics, link("topics", [])]], title, topicTools(shown))}
      ${addresses([["ARN", shown.arn]])}
      ${section(w.subscriptionsTitle, subscriptionTable(shown, all.subscriptions, all.totals, all.archive))}
      ${archiveSection(shown, all.archive)}
      ${section(w.recentPublishes, publishTable(recent))}`;
  },
};
