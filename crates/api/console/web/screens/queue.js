import { html } from "../lit/lit-html.js";
import { link, may, page, path, set } from "../page.js";
import { addresses } from "../parts/address.js";
import { chart } from "../parts/chart.js";
import { action, button, copy, facts, heading, menu, section, tabs, toggle } from "../parts/controls.js";
import { tell } from "../parts/dialog.js";
import { findingsOf, outlook } from "../parts/findings.js";
import { jobCounts } from "../parts/jobs/counts.js";
import { busyWorkers } from "../parts/jobs/workers.js";
import { linkedMessage, loadMessages, messages, moveAllBack, sourceTable } from "../parts/messages.js";
import { changeLimits, changeSettings, moreActions, send } from "../parts/queue-actions.js";
import { body, count, exactBytes, period, rate, say, sentence, span, text, w, word } from "../parts/words.js";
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

/** @type {(attributes: Values) => [View, View][]} */
function typeSettings(attributes) {
  if (attributes.FifoQueue != "true") return [[w.type, w.standardQueue]];
  return [
    [w.type, "FIFO"],
    [w.contentDeduplication, attributes.ContentBasedDeduplication == "true" ? w.yes : w.no],
    [w.deduplicationScope, attributes.DeduplicationScope == "messageGroup" ? w.perGroup : w.perQueue],
    [w.throughputLimit, attributes.FifoThroughputLimit == "perMessageGroupId" ? w.perGroup : w.perQueue],
  ];
}

/** Renders a button that opens a policy in a dialog, because a policy is too long for the settings column. @type {(title: string, policy?: string) => View} */
function policyButton(title, policy) {
  if (!policy) return null;
  const show = () => tell(title, html`<p>${button(w.copy, () => copy(policy))}</p>${body(policy)}`);
  return html`<button class="act" aria-label="${w.look}: ${title}" @click=${show}>${w.look}</button>`;
}

/** @type {(queue: Api.QueueDetails) => View} */
const aside = (queue) => {
  const { attributes, listeners, limits, dead_letter_queue: target } = queue, tags = Object.entries(queue.tags);
  const links = (/** @type {string[]} */ names, /** @type {(name: string) => string} */ to) =>
    (names.length ? names.map((name, i) => html`${i ? ", " : ""}<a href=${to(name)}>${name}</a>`) : null);
  const toQueue = (/** @type {string} */ name) => link("queues", [page.params[0], name]);
  const rate = (/** @type {Api.JobLimits["rate"]} */ limit) => limit && `${count(limit.jobs)} / ${period(limit.per_seconds)}`;

  /** @type {Record<string, View>} */
  const shown = {
    concurrency: limits.concurrency && say(w.progress, { done: limits.running, total: limits.concurrency }),
    concurrency_per_group: limits.concurrency_per_group && count(limits.concurrency_per_group),
    rate: rate(limits.rate),
    rate_per_group: rate(limits.rate_per_group),
    quarantine_seconds: limits.quarantine_seconds && period(limits.quarantine_seconds),
  };

  return html`<aside>
    ${section(w.consumers, html`${facts([[w.listening, listeners === 0 ? html`<span class=${(queue.outlook.state == "unread" && queue.outlook.level) || ""}>${w.nobody}</span>` : count(listeners)],
      [w.lastReceive, queue.last_received ? say(w.ago, { seconds: queue.last_received_seconds }) : "–"],
      ...Object.entries(w.jobLimits).map(([name, label]) => /** @type {[View, View]} */ ([label, shown[name]]))])}
      <p class="note">${action(w.changeLimits, () => changeLimits(queue), "act")}</p>`)}
    ${section(w.settingsTitle, html`${facts([
      ...typeSettings(attributes),
      ...Object.entries(w.settings).map(([name, label]) => /** @type {[View, View]} */ ([label, +attributes[name] ? (name == "MaximumMessageSize" ? exactBytes : period)(+attributes[name]) : w.none])),
      [w.deadLetterQueue, target ? links([target], toQueue) : w.none],
      [w.maxReceives, JSON.parse(attributes.RedrivePolicy || "{}").maxReceiveCount],
      [w.deadLettersOf, links(queue.dead_letter_sources.map(({ name }) => name), toQueue)],
      [w.accessPolicy, policyButton(w.accessPolicy, attributes.Policy) ?? w.none],
      [w.redriveAllowPolicy, policyButton(w.redriveAllowPolicy, attributes.RedriveAllowPolicy)],
      [w.tabs.topics, links(queue.topics.map(({ name }) => name), (text) => link("topics", [], { text }))],
      [w.schedules, html`<a href=${link("schedules", [page.params[0], queue.name])}>${w.look}</a>`],
    ])}<p class="note">${action(w.changeSettings, () => changeSettings(queue), "act")}</p>`)}
    ${tags.length ? section(w.tags, facts(tags.map(([name, value]) => [text(name), text(value)]))) : ""}
  </aside>`;
};

/** @type {ScreenOf<MessageData & { queue: Api.QueueDetails, past: Api.History, sources?: Api.SourceList }>} */
export const queue = {
  path: "/queues/*/*",
  tab: "",
  load: (get, query, max_age) => {
    const at = address(), queue = /** @type {Promise<Api.QueueDetails>} */ (get(at, { host: location.host, max_age }));
    return {
      queue,
      past: get(`${at}/history`, { for: query.for, max_age }),
      sources: queue.then((found) => (found.is_dead_letter_queue ? get(`${at}/sources`, { max_age }) : undefined)),
      ...loadMessages(get, at, query, max_age),
    };
  },
  view: (data, query) => {
    const { queue, sources } = data, owner = queue.tenant ?? queue.account;
    return html`${heading([[w.tabs[""], link("", [])], [owner, link("", [], { tenant: owner })]], html`<h1>${queue.name}</h1><b>${outlook(queue)}</b>`, html`
        ${sources && moveAllBack(queue, sources)}${action(w.sendMessage, () => send(queue))}${toggle(address(), queue.state == "paused")}
        ${may("operator") ? menu("more", w.more, moreActions(queue, data.list.incarnation)) : ""}`)}
      ${addresses([["URL", queue.url], ["ARN", queue.arn]])}
      <p class="story">${sentence(word(w.stories, queue.outlook.state), { ...queue, ...queue.outlook })}
        ${AT_RISK.includes(queue.outlook.state) && queue.first_expires_in_seconds != null ? html`${sentence(w.expiry, queue)} ${action(w.changeIt, () => changeSettings(queue), "act")}` : ""}</p>
      ${linkedMessage(queue, data)}${findingsOf(queue)}${jobCounts(queue)}${busyWorkers(queue)}
      ${sources?.operation ? html`<section>${operationTable([sources.operation])}</section>` : ""}${sources?.sources.length ? sourceTable(queue, sources) : ""}
      ${charts(queue, data.past, query)}
      <div class="cols rule">${messages(queue, data, query, data.operation && operationTable([data.operation]))}${aside(queue)}</div>`;
  },
};
