import { html } from "../lit/lit-html.js";
import { link, may, path, post } from "../page.js";
import { action, button, empty, facts, flagged, menu, pager, search } from "../parts/controls.js";
import { accountField, area, ask, attributeFields, attributesOf, check, field } from "../parts/dialog.js";
import { table, unseen } from "../parts/table.js";
import { rate, say, text, w } from "../parts/words.js";

/** Calls SNS, with the attributes that have a value. @type {(account: string, name: string, input: object, attributes?: Query) => Promise<never>} */
const sns = (account, name, input, attributes = {}) => post(path`/tenants/${account}/sns/${name}`, {
  ...input,
  ...Object.fromEntries(Object.entries(attributes).filter(([, value]) => value)
    .flatMap(([key, value], i) => [[`Attributes.entry.${i + 1}.key`, key], [`Attributes.entry.${i + 1}.value`, `${value}`]])),
});

const create = () => ask({
  title: w.newTopic,
  body: () => html`${accountField()}${field(w.name, "Name", { required: true })}<p class="faint">${w.fifoHint}</p>`,
  submit: w.create,
  run: ({ account, Name }) => sns(account, "CreateTopic", { Name }, { FifoTopic: Name.endsWith(".fifo") }),
});

/** @type {(topic: Api.Topic) => void} */
const subscribe = (topic) => ask({
  title: say(w.subscribeTo, topic),
  body: () => html`${field(w.queueOrUrl, "to", { required: true })}${area(w.filter, "filter")}${check(w.filterBody, "onBody")}${check(w.rawDelivery, "raw")}`,
  submit: w.subscribe,
  run: ({ to, filter, onBody, raw }) => {
    const scheme = /^(https?):/.exec(to)?.[1];
    const Endpoint = scheme ? to : topic.arn.replace(":sns:", ":sqs:").slice(0, -topic.name.length) + to;
    return sns(topic.account, "Subscribe", { TopicArn: topic.arn, Protocol: scheme ?? "sqs", Endpoint },
      { FilterPolicy: filter, FilterPolicyScope: filter && onBody && "MessageBody", RawMessageDelivery: !!raw });
  },
});

/** @type {(topic: Api.Topic) => void} */
const publish = (topic) => ask({
  title: say(w.publishTo, topic),
  body: (typed) => html`${area(w.body, "body", "", true)}${attributeFields(typed)}
    ${topic.type == "fifo" ? html`<div class="row">${field(w.group, "group", { required: true })}${field(w.deduplicationId, "deduplication")}</div>` : ""}`,
  submit: w.publish,
  run: (typed) => sns(topic.account, "Publish", {
    TopicArn: topic.arn, Message: typed.body, MessageGroupId: typed.group, MessageDeduplicationId: typed.deduplication || undefined,
    ...Object.fromEntries(attributesOf(typed).flatMap(({ name, type, value }, i) =>
      [["Name", name], ["Value.DataType", type], [`Value.${type == "Binary" ? type : "String"}Value`, value]].map(([key, is]) => [`MessageAttributes.entry.${i + 1}.${key}`, is]))),
  }).then(({ MessageId }) => say(w.sentAs, { id: MessageId })),
});

/** @type {(topic: Api.Topic) => void} */
const tryMessage = (topic) => ask({
  title: w.tryMessage,
  body: (typed) => html`<p class="soft">${w.tryHint}</p>${area(w.body, "body")}${attributeFields(typed)}`,
  submit: w.try,
  staysOpen: true,
  run: async (typed) => {
    const attributes = Object.fromEntries(attributesOf(typed).map(({ name, ...rest }) => [name, rest]));
    const { subscriptions } = /** @type {Api.Matches} */ (await post(path`/topics/${topic.account}/${topic.name}/match`, { body: typed.body || "{}", attributes }));
    return !subscriptions.length ? html`${w.noSubscriptions}` : facts(subscriptions.map(({ target, result, reason }) =>
      [text(target), html`${flagged(result == "delivered" ? "done" : "soft", w.matches[result])} ${reason && html`<p class="faint">${text(reason)}</p>`}`]));
  },
});

/** @type {(topic: Api.Topic) => View} */
const show = (topic) => html`<section class="rule" aria-label=${topic.name}>
  <div class="row bar"><h2>${topic.name}</h2><span class="faint">${topic.tenant ?? topic.account} · ${say(w.topicSummary, topic)}</span>
    <div class="row end">${button(w.tryMessage, () => tryMessage(topic))}${action(`${w.subscribe}…`, () => subscribe(topic))}
      ${may("operator") ? menu(topic.arn, w.more, [[`${w.publish}…`, () => publish(topic)], [`${w.delete}…`, () => ask({
        title: say(w.deleteNamed, topic), confirm: topic.name, submit: w.delete, run: () => sns(topic.account, "DeleteTopic", { TopicArn: topic.arn }),
      })]]) : ""}</div></div>
  ${topic.subscribers?.length ? table(topic.name, topic.subscribers, [
    [w.subscription, ({ type, queue, target, raw }) => html`${queue && type != "webhook" ? html`<a href=${link("queues", [topic.tenant ?? topic.account, queue])}>${target}</a>` : text(target)}<small>${w.kinds[type]}${raw ? ` · ${w.raw}` : ""}</small>`, "wrap third"],
    [w.filter, ({ filter }) => (filter ? text(filter) : "–"), "wrap mono third w3"],
    [`${w.queue}: ${w.sent.toLowerCase()}${w.perS}`, ({ per_second }) => rate(per_second), "n w3"],
    [w.state, (to) => to.refused ? flagged("warning", say(w.webhookRefused, to)) : flagged(to.state == "ok" ? "soft" : "warning", w.subscriptionStates[to.state])],
    [unseen(w.actions), ({ arn, target }) => action(`${w.remove}…`, () => ask({
      title: say(w.unsubscribe, { name: target }), danger: true, submit: w.remove, run: () => sns(topic.account, "Unsubscribe", { SubscriptionArn: arn }),
    }), "act"), "n"],
  ]) : html`<p class="soft">${w.noSubscriptions}</p>`}
</section>`;

/** @type {ScreenOf<{ list: Api.TopicList }>} */
export const topics = {
  path: "/topics",
  tab: "topics",
  load: (get, { text, after }, max_age) => ({ list: get("/topics", { text, after, max: 20, subscribers: true, max_age }) }),
  view: ({ list }, query) => html`<div class="row bar"><h1>${w.tabs.topics}</h1>${search(w.filterByName)}${action(w.newTopic, create)}</div>
    ${list.topics.map(show)}
    ${list.total ? pager("", !!list.next && { after: list.next })
      : query.text ? empty(w.noMatch) : empty(w.noTopics, w.fromShell, "holdfast topic create order-events\nholdfast sub create order-events orders")}`,
};
