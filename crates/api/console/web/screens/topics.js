// All topics, each with its first subscriptions.
import { html } from "../lit/lit-html.js";
import { link, page } from "../page.js";
import { addresses } from "../parts/address.js";
import { action, chip, empty, listEnd, search } from "../parts/controls.js";
import { subscriptionTable, topicState } from "../parts/topics/deliveries.js";
import { createTopic, topicTools } from "../parts/topics/topic-actions.js";
import { say, w } from "../parts/words.js";

/** @type {(topic: Api.Topic) => View} */
function show(topic) {
  const account = topic.tenant ?? topic.account;
  const own = link("topics", [account, topic.name]);
  const subscribers = topic.subscribers ?? [];
  const more = subscribers.length < topic.subscriptions ? say(w.allSubscriptions, { shown: subscribers.length, total: topic.subscriptions }) : page.session?.dev && w.recentPublishes;
  return html`<section class="rule" aria-label=${topic.name}>
    <div class="row bar"><h2><a href=${own}>${topic.name}</a></h2><span class="faint">${account} · ${say(w.topicSummary, topic)}</span>
      ${topicState(topic)}${more ? html`<a class="act" href=${own}>${more}</a>` : ""}<div class="row end">${topicTools(topic)}</div></div>
    ${addresses([["ARN", topic.arn]])}
    ${subscriptionTable(topic, subscribers, topic.totals)}
  </section>`;
}

function firstSteps() {
  return empty(w.noTopics, w.fromShell, "holdfast topic create order-events\nholdfast sub create order-events orders --create\nholdfast topic publish order-events hello");
}

/** @type {(list: Api.TopicList, query: Values) => View} */
function belowList({ topics, total, next }, query) {
  if (total) return listEnd({ shown: topics.length, total, next });
  return query.text || query.tenant ? empty(w.noMatch) : firstSteps();
}

/** @type {ScreenOf<{ list: Api.TopicList }>} */
export const topics = {
  path: "/topics",
  tab: "topics",
  load: (get, { tenant, text, after }, max_age) => ({ list: get("/topics", { tenant, text, after, max: 20, subscribers: true, max_age }) }),
  view: ({ list }, query) => html`<div class="row bar"><h1>${w.tabs.topics}</h1>${chip("tenant", query.tenant)}${search(w.filterByName)}${action(w.newTopic, createTopic)}</div>
    ${list.topics.map(show)}${belowList(list, query)}`,
};
