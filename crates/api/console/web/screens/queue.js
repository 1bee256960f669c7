import { html } from "../lit/lit-html.js";
import { link, may, page, path, set } from "../page.js";
import { addresses } from "../parts/address.js";
import { chart } from "../parts/chart.js";
import { action, button, heading, menu, section, tabs, toggle } from "../parts/controls.js";
import { findingsOf } from "../parts/findings.js";
import { jobCounts } from "../parts/jobs/counts.js";
import { busyWorkers } from "../parts/jobs/workers.js";
import { linkedMessage, loadMessages, messages, moveAllBack, sourceTable } from "../parts/messages.js";
import { destroy, send, switchProtection } from "../parts/queues/actions.js";
import { aside, badges, hasWebhookTrouble, loadWebhook, outlook, webhookTopic } from "../parts/queues/facts.js";
import { blockedGroups, heldGroups, loadHeldGroups } from "../parts/queues/groups.js";
import { changeSettings } from "../parts/queues/settings.js";
import { count, rate, say, sentence, span, w, word } from "../parts/words.js";
import { operationTable } from "./activity.js";

/** The outlooks in which messages will expire without intervention. */
const AT_RISK = ["unread", "expiring", "dead_letters", "new_dead_letters"];

const address = () => path`/queues/${page.params[0]}/${page.params[1]}`;

/** @type {(queue: Api.QueueDetails, past: Api.History, query: Values) => View} */
const charts = (queue, past, { for: range = "1h", table }) => {
  const times = past.visible.map((_, i) => Date.parse(past.from) + i * past.step_seconds * 1000);
  /** @type {Chart[]} */
  const all = [
    { name: w.messages, format: count, series: [[w.visible, "visible", past.visible, queue.visible], [w.inFlight, "flight", past.in_flight, queue.in_flight]] },
    { name: w.oldestMessage, format: span, series: [["", "ink", past.oldest_age_seconds, queue.oldest_age_seconds]],
      limit: queue.first_expires_in_seconds == null ? undefined : [queue.retention_seconds, say(w.deletedAfter, queue)] },
    { name: w.perSecond, format: rate, series: [[w.sent, "faint", past.sent_per_second, queue.sent_per_second], [w.deleted, "accent", past.deleted_per_second, queue.deleted_per_second]] },
  ];
  if (past.delayed.some(Boolean)) all[0].series.push([w.delayed, "delayed", past.delayed, queue.delayed]);
  return html`<div class="rule">${section(word(w.ranges, range), html`<div class="charts">${all.map((one) => chart(one, times, !!table))}</div>`, html`
    ${tabs(w.time, "for", [["15m", span(900)], ["1h", span(3600)], ["4h", span(14400)], ["24h", span(86400)]], range)}
    ${button(table ? w.showCharts : w.showTable, () => set({ table: table ? "" : 1 }), "end soft")}`)}</div>`;
};

/** @param {Api.QueueDetails} queue */
function story(queue) {
  const { state } = queue.outlook;
  const template = hasWebhookTrouble(queue) ? w.webhookQueue.story : word(w.stories, state);
  const isAtRisk = AT_RISK.includes(state) && queue.first_expires_in_seconds != null;
  const topic = webhookTopic(queue);

  return html`<p class="story">${sentence(template, { ...queue, ...queue.outlook })}
    ${topic && html`<a href=${link("topics", [page.params[0], topic.name])}>${say(w.fromTopic, topic)}</a>`}
    ${isAtRisk ? html`${sentence(w.expiry, queue)} ${action(w.changeIt, () => changeSettings(queue), "act")}` : ""}</p>`;
}

/** @type {(queue: Api.QueueDetails, sources?: Api.SourceList) => View} */
function tools(queue, sources) {
  const { incarnation, state } = queue;
  const obstacle = queue.protected ? w.errors.protected : undefined;
  /** @type {MenuItem[]} */
  const items = [
    [w.changeSettings, () => changeSettings(queue)],
    [`${w.protection[queue.protected ? "end" : "begin"].submit}…`, () => switchProtection(queue)],
    [`${w.purge}…`, () => destroy("purge", queue), obstacle],
    [`${w.delete}…`, () => destroy("delete", queue), obstacle],
  ];

  return html`${sources && moveAllBack(queue, sources)}${action(w.sendMessage, () => send(queue))}
    ${toggle(address(), state == "paused", "button", { incarnation, state })}${may("operator") ? menu("more", w.more, items) : ""}`;
}

/** @type {ScreenOf<MessageData & { queue: Api.QueueDetails, past: Api.History, sources?: Api.SourceList, held?: Api.HeldGroups, webhook?: Api.Subscription }>} */
export const queue = {
  path: "/queues/*/*",
  tab: "",
  load: (get, query, max_age) => {
    const at = address();
    const queue = /** @type {Promise<Api.QueueDetails>} */ (get(at, { host: location.host, groups_after: query.after_blocked, max_age }));
    return {
      queue,
      past: get(`${at}/history`, { for: query.for, max_age }),
      sources: queue.then((found) => (found.is_dead_letter_queue ? get(`${at}/sources`, { after: query.after_sources, max_age }) : undefined)),
      held: queue.then((found) => loadHeldGroups(get, found, query)),
      webhook: queue.then((found) => loadWebhook(get, found, max_age)),
      ...loadMessages(get, at, query, max_age),
    };
  },
  view: (data, query) => {
    const { queue, sources, webhook } = data;
    const owner = queue.tenant ?? queue.account;
    const title = html`<h1>${queue.name}</h1><b>${outlook(queue)}</b>${badges(queue)}`;
    const operation = sources?.operation ?? data.operation;

    return html`${heading([[w.tabs[""], link("", [])], [owner, link("", [], { tenant: owner })]], title, tools(queue, sources))}
      ${addresses([["URL", queue.url], ["ARN", queue.arn], [w.webhookQueue.url, webhook?.endpoint]])}${story(queue)}
      ${linkedMessage(queue, data)}${findingsOf(queue)}${blockedGroups(queue)}${jobCounts(queue)}${heldGroups(data.held)}${busyWorkers(queue)}
      ${operation ? html`<section>${operationTable([operation])}</section>` : ""}${sources && sourceTable(queue, sources)}
      ${charts(queue, data.past, query)}
      <div class="cols rule">${messages(queue, data, query)}${aside(queue)}</div>`;
  },
};
