// The labels of a queue, and the column with its consumers, settings and tags.
import { html } from "../../lit/lit-html.js";
import { link, may, page, path } from "../../page.js";
import { action, button, copy, facts, flagged, section } from "../controls.js";
import { tell } from "../dialog.js";
import { DROPPED, unlessMissing } from "../messages/disposal.js";
import { body, count, exactBytes, period, say, text, w, word } from "../words.js";
import { switchProtection } from "./actions.js";
import { MAX_WAIT_TAG, changeLimits, changeSettings } from "./settings.js";

/** Returns whether the state of the queue's webhook is the reason for its outlook. @param {Api.Queue} queue */
export const hasWebhookTrouble = ({ outlook, webhook_state }) => outlook.state == "attention" && Object.hasOwn(w.webhookQueue.states, `${webhook_state}`);

/** @param {Api.Queue} queue */
export function outlook(queue) {
  const template = hasWebhookTrouble(queue) ? word(w.webhookQueue.states, queue.webhook_state) : word(w.outlooks, queue.outlook.state);
  return flagged(queue.outlook.level ?? "soft", say(template, { ...queue, ...queue.outlook }));
}

/** @param {Api.Queue} queue */
export const badges = (queue) => (queue.protected ? html`<span class="badge">${w.protection.badge}</span>` : "");

/** Counts a queue's own dead letters, with a link that selects them in a dead-letter queue that may be shared. @param {Api.Queue} queue */
export function ownDeadLetters({ account, tenant, name, dead_letter_queue, dead_letters }) {
  if (!dead_letters) return count(dead_letters);
  return html`<a href=${link("queues", [tenant ?? account, `${dead_letter_queue}`], { source: name, state: "any" })}>${count(dead_letters)}</a>`;
}

/** Returns the topic of a webhook's queue. @param {Api.QueueDetails} queue */
export const webhookTopic = ({ subscriber, topics }) => (subscriber == "webhook" ? topics.find(({ dead_letters }) => !dead_letters) : undefined);

/** Loads the subscription of a webhook's queue. @type {(get: Get, queue: Api.QueueDetails, maxAge?: number) => Promise<Api.Subscription | undefined>} */
export async function loadWebhook(get, queue, max_age) {
  const topic = webhookTopic(queue);
  if (!topic) return undefined;

  const request = /** @type {Promise<Api.SubscriptionList>} */ (get(path`/topics/${queue.account}/${topic.name}/subscriptions`, { max_age }));
  const list = await request.catch(unlessMissing);
  return list?.subscriptions.find((subscription) => subscription.type == "webhook" && subscription.queue == queue.name);
}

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

/** Links to the first of `total` queues or topics. @type {(screen: string, first: { name: string }[], total: number) => View} */
function links(screen, first, total) {
  if (!total) return null;
  const named = first.map(({ name }, i) => html`${i ? ", " : ""}<a href=${link(screen, [page.params[0], name])}>${name}</a>`);
  return html`${named}${total > first.length ? ` ${say(w.andOthers, { n: total - first.length })}` : ""}`;
}

/** @param {Api.QueueDetails} queue */
function protectionSwitch(queue) {
  const label = queue.protected ? w.protection.on : w.protection.off;
  if (!may("operator")) return label;
  return html`<button class="switch" role="switch" aria-checked=${queue.protected} aria-label=${w.protection.name} ?disabled=${page.isOld}
    @click=${() => switchProtection(queue)}><span aria-hidden="true">${label}</span></button>`;
}

/** @param {Api.QueueDetails} queue */
function consumers(queue) {
  const { listeners, limits, outlook } = queue;
  const rate = (/** @type {Api.JobLimits["rate"]} */ limit) => limit && `${count(limit.jobs)} / ${period(limit.per_seconds)}`;
  const nobody = html`<span class=${(outlook.state == "unread" && outlook.level) || ""}>${w.nobody}</span>`;

  return section(w.consumers, html`${facts([
    [w.listening, listeners === 0 ? nobody : count(listeners)],
    [w.lastReceive, queue.last_received ? say(w.ago, { seconds: queue.last_received_seconds }) : "–"],
    [w.jobLimits.concurrency, limits.concurrency && say(w.progress, { done: limits.running, total: limits.concurrency })],
    [w.jobLimits.concurrency_per_group, limits.concurrency_per_group && count(limits.concurrency_per_group)],
    [w.jobLimits.rate, rate(limits.rate)],
    [w.jobLimits.rate_per_group, rate(limits.rate_per_group)],
    [w.jobLimits.quarantine_seconds, limits.quarantine_seconds && period(limits.quarantine_seconds)],
  ])}<p class="note">${action(w.changeLimits, () => changeLimits(queue), "act")}</p>`);
}

/** @param {Api.QueueDetails} queue */
function settings(queue) {
  const { name, attributes, dead_letter_queue: target } = queue;
  const [owner] = page.params;
  const dropped = link("queues", [owner, DROPPED], { source: name });

  /** @type {[View, View][]} */
  const numbers = Object.entries(w.settings).map(([attribute, label]) => {
    const format = attribute == "MaximumMessageSize" ? exactBytes : period;
    return [label, +attributes[attribute] ? format(+attributes[attribute]) : w.none];
  });

  return section(w.settingsTitle, html`${facts([
    ...typeSettings(attributes),
    ...numbers,
    [w.maxWait, queue.max_wait_seconds ? period(queue.max_wait_seconds) : w.attributeNotSet.toLowerCase()],
    [w.protection.name, protectionSwitch(queue)],
    [w.deadLetterQueue, target ? links("queues", [{ name: target }], 1) : w.none],
    [w.maxReceives, JSON.parse(attributes.RedrivePolicy || "{}").maxReceiveCount],
    [w.deadLetters, queue.dead_letters == null ? null : ownDeadLetters(queue)],
    [w.deadLettersOf, links("queues", queue.dead_letter_sources, queue.dead_letter_sources_total)],
    [w.accessPolicy, policyButton(w.accessPolicy, attributes.Policy) ?? w.none],
    [w.redriveAllowPolicy, policyButton(w.redriveAllowPolicy, attributes.RedriveAllowPolicy)],
    [w.tabs.topics, links("topics", queue.topics, queue.topics_total)],
    [w.schedules, html`<a href=${link("schedules", [owner, name])}>${w.look}</a>`],
    [w.droppedMessages, html`<a href=${dropped} aria-label="${w.look}: ${w.droppedMessages}">${w.look}</a>`],
  ])}<p class="note">${action(w.changeSettings, () => changeSettings(queue), "act")}</p>`);
}

/** @param {Api.QueueDetails} queue */
export function aside(queue) {
  const tags = Object.entries(queue.tags).filter(([name]) => name != MAX_WAIT_TAG);
  return html`<aside>${consumers(queue)}${settings(queue)}
    ${tags.length ? section(w.tags, facts(tags.map(([name, value]) => [text(name), text(value)]))) : ""}</aside>`;
}
