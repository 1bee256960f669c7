// The dialogs that create, edit, confirm and remove a subscription.
import { html } from "../../lit/lit-html.js";
import { path, read, withQuery } from "../../page.js";
import { ask } from "../dialog.js";
import { check, field, jsonArea, select } from "../forms/fields.js";
import { say, w } from "../words.js";
import { NO_REMOVAL, noWorseThan, removalLines } from "./removal.js";

/** @typedef {{ name: string, isMissing?: boolean, attributes?: Values }} NamedQueue */

/** A new dead-letter queue gets the longest retention that SQS allows. */
const DEAD_LETTER_ATTRIBUTES = { MessageRetentionPeriod: "1209600" };
const SUGGEST_AFTER_MILLIS = 120;
/** Maximum length of a filter in a condition, which must fit into a request header. */
const CONFIRMED_FILTER_MAX = 1000;

/** @type {(post: Post, account: string, action: string, input: object, alsoExpected?: Expected) => Promise<never>} */
export function sns(post, account, action, input, alsoExpected) {
  return post(path`/tenants/${account}/sns/${action}`, input, alsoExpected);
}

/**
 * Writes attributes as parameters of the Query protocol.
 * @type {(attributes: string[][]) => Values}
 */
export function attributeEntries(attributes) {
  return Object.fromEntries(attributes.flatMap(([key, value], i) => [
    [`Attributes.entry.${i + 1}.key`, key],
    [`Attributes.entry.${i + 1}.value`, value],
  ]));
}

/** @type {(topic: Api.Topic, queue: string) => string} */
function queueArn(topic, queue) {
  return topic.arn.replace(":sns:", ":sqs:").slice(0, -topic.name.length) + queue;
}

/**
 * Returns whether the text is a URL whose path is not that of a queue.
 * Such a URL may hold a secret, so it is never looked up: a query ends up in the log of a proxy.
 * @type {(topic: Api.Topic, typed?: string) => boolean}
 */
function isWebhook(topic, typed = "") {
  const urlPath = /^https?:\/\/[^/]*(.*)/i.exec(typed)?.[1];
  return urlPath != null && !new RegExp(`(^/\\d{12}|/${topic.account})/[\\w.-]+/?$`).test(urlPath);
}

/** @type {(topic: Api.Topic, like: string) => Promise<Api.QueueSuggestions>} */
function similarQueues(topic, like) {
  return read(withQuery(path`/topics/${topic.account}/${topic.name}/queues`, { like }));
}

let suggesting = 0;

/** @type {(topic: Api.Topic, input: HTMLInputElement) => void} */
function suggest(topic, input) {
  clearTimeout(suggesting);
  suggesting = setTimeout(async () => {
    const like = input.value;
    const found = like.includes(":") ? undefined : await similarQueues(topic, like).catch(() => undefined);
    if (input.value != like) return;

    const options = (found?.names ?? []).map((name) => new Option(name, name));
    if ((found?.total ?? 0) > options.length) options.push(new Option(w.moreFound, like || " "));
    input.list?.replaceChildren(...options);
  }, SUGGEST_AFTER_MILLIS);
}

/** @type {(topic: Api.Topic, label: string, name: string, options: FieldOptions) => View} */
function queueField(topic, label, name, { value = "", required }) {
  const update = (/** @type {On<HTMLInputElement>} */ event) => suggest(topic, event.currentTarget);
  return html`<label>${label}<input name=${name} value=${value} list="queues-${name}" ?required=${required}
    spellcheck="false" autocapitalize="off" @focus=${update} @input=${update}></label><datalist id="queues-${name}"></datalist>`;
}

/** @type {(topic: Api.Topic, before: Values, isAlwaysRaw?: boolean) => View} */
function settingFields(topic, before, isAlwaysRaw) {
  return html`${jsonArea(w.filterPolicy, "filter", before.filter)}
    ${select(w.filterScope, "scope", Object.entries(w.scopeChoices), before.scope)}
    ${isAlwaysRaw ? "" : check(w.rawDelivery, "raw", !!before.raw)}
    ${queueField(topic, w.deadLetterQueue, "dlq", { value: before.dlq })}
    ${check(w.createMissing, "create")}`;
}

/**
 * Returns the initial values of `settingFields`.
 * @type {(subscription?: Api.Subscription) => Values}
 */
function settingsOf(subscription) {
  return {
    filter: subscription?.filter ?? "",
    scope: subscription?.attributes.FilterPolicyScope ?? "MessageAttributes",
    raw: subscription?.raw ? "on" : "",
    dlq: subscription?.dead_letter_queue ?? "",
  };
}

/**
 * Returns only the edited attributes, so that other users' changes to the rest survive.
 * @type {(topic: Api.Topic, typed: Values, before: Values) => string[][]}
 */
function changedAttributes(topic, typed, before) {
  const all = [
    ["FilterPolicy", typed.filter, "filter"],
    ["FilterPolicyScope", typed.scope, "scope"],
    ["RawMessageDelivery", `${!!typed.raw}`, "raw"],
    ["RedrivePolicy", typed.dlq && JSON.stringify({ deadLetterTargetArn: queueArn(topic, typed.dlq) }), "dlq"],
  ];
  return all.filter(([, , name]) => typed[name] != before[name]);
}

/**
 * Returns the queue that a field names by its name, URL or ARN. SNS accepts any name, so a missing queue is rejected here,
 * unless the user has chosen to create it.
 * @type {(topic: Api.Topic, typed: Values, field: string) => Promise<NamedQueue>}
 */
async function findQueue(topic, typed, field) {
  if (!typed[field]) return { name: "" };
  if (isWebhook(topic, typed[field])) throw { message: w.notOwnQueue, field };

  const { queue, exists, names } = await similarQueues(topic, typed[field]).catch((failure) => {
    throw failure.status == 400 ? { message: w.notOwnQueue, field } : failure;
  });
  if (!queue) throw { message: w.notOwnQueue, field };
  if (!exists && !typed.create) throw { message: say(w.noQueueNamed, { name: queue, near: names[0] }), field };

  return { name: queue, isMissing: !exists, attributes: field == "dlq" ? DEAD_LETTER_ATTRIBUTES : {} };
}

/** Creates the missing queues that a call names. @type {(prepare: Post, topic: Api.Topic, action: string, input: Values, queues: NamedQueue[]) => Promise<void>} */
async function createMissing(prepare, topic, action, input, queues) {
  const missing = new Map(queues.filter(({ isMissing }) => isMissing).map(({ name, attributes }) => [name, attributes]));

  // Validate with a dry run first, so that a rejected call leaves no new queue behind.
  if (missing.size) await sns(prepare, topic.account, "DryRun", { Call: action, Input: `${new URLSearchParams(input)}` });
  for (const [name, attributes] of missing) {
    const Attributes = { ...attributes, ...(name.endsWith(".fifo") && { FifoQueue: "true" }) };
    await prepare(path`/tenants/${topic.account}/sqs/CreateQueue`, { QueueName: name, Attributes });
  }
}

/** @type {(topic: Api.Topic, typed: Values) => boolean} */
function isPlainWebhook(topic, typed) {
  return isWebhook(topic, typed.to) && typed.kind != "sns";
}

/** @type {(isPlain: boolean) => View} */
function webhookFields(isPlain) {
  return html`${select(w.webhookKind, "kind", Object.entries(w.webhookKinds))}
    <p class="faint">${isPlain ? w.webhookKindHints.plain : w.webhookKindHints.sns}</p>
    ${isPlain ? field(w.webhookSecret, "secret", { isVerbatim: true }) : ""}`;
}

/** @type {(output: { AlreadyExists?: boolean, ConfirmationResent?: boolean }, queue: string) => string} */
function subscribed({ AlreadyExists, ConfirmationResent }, queue) {
  if (AlreadyExists) return `${w.topicNotices.alreadySubscribed} ${ConfirmationResent ? w.confirmation.requested : ""}`;
  return queue ? say(w.topicNotices.subscribed, { name: queue }) : w.confirmation.requested;
}

/** @type {(topic: Api.Topic) => void} */
export function subscribe(topic) {
  const before = settingsOf();
  ask({
    title: say(w.subscribeTo, topic),
    expect: "creates",
    body: (typed) => html`${queueField(topic, w.queueOrUrl, "to", { required: true })}
      ${isWebhook(topic, typed.to) ? webhookFields(isPlainWebhook(topic, typed)) : ""}
      ${settingFields(topic, before, isPlainWebhook(topic, typed))}`,
    submit: w.subscribe,
    async run(typed, { post, prepare }) {
      const queue = isWebhook(topic, typed.to) ? { name: "" } : await findQueue(topic, typed, "to");
      const dlq = await findQueue(topic, typed, "dlq");

      const attributes = changedAttributes(topic, { ...before, ...typed, dlq: dlq.name }, before);
      const input = {
        TopicArn: topic.arn,
        Protocol: queue.name ? "sqs" : typed.to.split(":")[0].toLowerCase(),
        Endpoint: queue.name ? queueArn(topic, queue.name) : typed.to,
        ...attributeEntries(attributes),
      };
      await createMissing(prepare, topic, "Subscribe", input, [queue, dlq]);
      if (!isPlainWebhook(topic, typed)) return subscribed(await sns(post, topic.account, "Subscribe", input), queue.name);

      const webhook = { url: typed.to, secret: typed.secret, attributes: Object.fromEntries(attributes) };
      await post(path`/topics/${topic.account}/${topic.name}/webhooks`, webhook);
      return w.topicNotices.webhookAdded;
    },
  });
}

/** @type {(topic: Api.Topic, subscription: Api.Subscription) => void} */
export function editSubscription(topic, subscription) {
  const { arn, raw, filter, protocol } = subscription;
  const before = settingsOf(subscription);
  ask({
    title: say(w.editSubscription, subscription),
    expect: before.filter.length > CONFIRMED_FILTER_MAX ? "edits" : { filter },
    body: () => settingFields(topic, before),
    submit: w.save,
    async run(typed, { post, prepare }) {
      const to = typed.create && protocol == "sqs" ? `${subscription.queue}` : "";
      const queue = await findQueue(topic, { ...typed, to }, "to");
      const dlq = await findQueue(topic, typed, "dlq");

      // Saving without a change may still be meant to create the queues.
      const changed = changedAttributes(topic, { ...typed, dlq: dlq.name }, before);
      const attributes = changed.length ? changed : [["RawMessageDelivery", `${raw}`]];
      const input = { SubscriptionArn: `${arn}`, ...attributeEntries(attributes) };
      await createMissing(prepare, topic, "SetSubscriptionAttributes", input, [queue, dlq]);

      if (changed.length) await sns(post, topic.account, "SetSubscriptionAttributes", input);
      return w.topicNotices.saved;
    },
  });
}

/** @type {(topic: Api.Topic, subscription: Api.Subscription) => void} */
export function resendConfirmation({ account, name }, { number, target }) {
  ask({
    title: w.confirmation.resend,
    expect: "selection",
    body: () => html`<p>${say(w.confirmation.hint, { name: target })}</p>`,
    submit: w.confirmation.resend,
    async run(_, { post }) {
      await post(path`/topics/${account}/${name}/confirmations`, { number });
      return w.confirmation.requested;
    },
  });
}

/** @type {(topic: Api.Topic, subscription: Api.Subscription) => void} */
export function unsubscribe(topic, { arn, target, type, removal = NO_REMOVAL }) {
  ask({
    title: say(w.unsubscribe, { name: target }),
    expect: { removal: noWorseThan(removal) },
    body: () => html`<p>${type == "webhook" ? w.unsubscribeWebhook : w.unsubscribeQueue}</p>`,
    consequences: async (current) => removalLines(removal, current),
    danger: true,
    submit: w.remove,
    async run(_, { post }) {
      await sns(post, topic.account, "Unsubscribe", { SubscriptionArn: arn });
      return say(w.topicNotices.unsubscribed, { name: target });
    },
  });
}
