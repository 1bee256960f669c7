// The dialogs that create, edit and remove a subscription.
import { html } from "../../lit/lit-html.js";
import { path, read, withQuery } from "../../page.js";
import { ask } from "../dialog.js";
import { check, field, jsonArea, select } from "../forms/fields.js";
import { say, w } from "../words.js";

/** A new dead-letter queue gets the longest retention that SQS allows. */
const DEAD_LETTER_ATTRIBUTES = { MessageRetentionPeriod: "1209600" };
const SUGGEST_AFTER_MILLIS = 120;

/** @type {(post: Post, account: string, action: string, input: object) => Promise<never>} */
export function sns(post, account, action, input) {
  return post(path`/tenants/${account}/sns/${action}`, input);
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
    // The URL of a webhook may hold a secret, and must not end up in the log of a proxy.
    const found = like.includes(":") ? undefined : await similarQueues(topic, like).catch(() => undefined);
    if (input.value == like) input.list?.replaceChildren(...(found?.names ?? []).map((name) => new Option(name, name)));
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
 * Prepares a call that names queues. SNS accepts any name, so a missing queue is rejected here, or created if the user chose that.
 * @param {Post} prepare
 * @param {Api.Topic} topic
 * @param {string} action
 * @param {Values} input
 * @param {{ queue?: string, dlq: string, create: string }} named
 */
async function requireQueues(prepare, topic, action, input, { queue, dlq, create }) {
  const missing = [];
  for (const name of new Set([queue, dlq])) {
    if (!name) continue;
    const { exists, names } = await similarQueues(topic, name);
    if (exists) continue;
    if (!create) throw { message: say(w.noQueueNamed, { name, near: names[0] }), field: name == dlq ? "dlq" : "to" };
    missing.push(name);
  }

  // Validate with a dry run first, so that a rejected call leaves no new queue behind.
  if (missing.length) await sns(prepare, topic.account, "DryRun", { Call: action, Input: `${new URLSearchParams(input)}` });
  for (const name of missing) {
    const Attributes = { ...(name == dlq && DEAD_LETTER_ATTRIBUTES), ...(name.endsWith(".fifo") && { FifoQueue: "true" }) };
    await prepare(path`/tenants/${topic.account}/sqs/CreateQueue`, { QueueName: name, Attributes });
  }
}

/**
 * Returns the scheme of the typed subscriber, unless it is a queue.
 * @type {(typed: Values) => string | undefined}
 */
function schemeOf(typed) {
  return /^\s*(https?):/.exec(typed.to ?? "")?.[1];
}

/** @type {(typed: Values) => boolean} */
function isPlainWebhook(typed) {
  return !!schemeOf(typed) && typed.kind != "sns";
}

/** @type {(typed: Values) => View} */
function webhookFields(typed) {
  const isPlain = isPlainWebhook(typed);
  return html`${select(w.webhookKind, "kind", Object.entries(w.webhookKinds))}
    <p class="faint">${isPlain ? w.webhookKindHints.plain : w.webhookKindHints.sns}</p>
    ${isPlain ? field(w.webhookSecret, "secret", { isVerbatim: true }) : ""}`;
}

/** @type {(topic: Api.Topic) => void} */
export function subscribe(topic) {
  const before = settingsOf();
  ask({
    title: say(w.subscribeTo, topic),
    expect: "creates",
    body: (typed) => html`${queueField(topic, w.queueOrUrl, "to", { required: true })}
      ${schemeOf(typed) ? webhookFields(typed) : ""}${settingFields(topic, before, isPlainWebhook(typed))}`,
    submit: w.subscribe,
    async run(typed, { post, prepare }) {
      const to = typed.to;
      const scheme = schemeOf(typed);
      const attributes = changedAttributes(topic, { ...before, ...typed }, before);
      const input = {
        TopicArn: topic.arn,
        Protocol: scheme ?? "sqs",
        Endpoint: scheme ? to : queueArn(topic, to),
        ...attributeEntries(attributes),
      };
      await requireQueues(prepare, topic, "Subscribe", input, { queue: scheme ? "" : to, dlq: typed.dlq, create: typed.create });

      if (!isPlainWebhook(typed)) return sns(post, topic.account, "Subscribe", input);
      const webhook = { url: to, secret: typed.secret, attributes: Object.fromEntries(attributes) };
      return post(path`/topics/${topic.account}/${topic.name}/webhooks`, webhook);
    },
  });
}

/** @type {(topic: Api.Topic, subscription: Api.Subscription) => void} */
export function editSubscription(topic, subscription) {
  const before = settingsOf(subscription);
  ask({
    title: say(w.editSubscription, subscription),
    expect: "edits",
    body: () => settingFields(topic, before),
    submit: w.save,
    async run(typed, { post, prepare }) {
      const changed = changedAttributes(topic, typed, before);
      // Saving without a change may still be meant to create the queues.
      const attributes = changed.length ? changed : [["RawMessageDelivery", `${subscription.raw}`]];
      const input = { SubscriptionArn: `${subscription.arn}`, ...attributeEntries(attributes) };
      const queue = typed.create && subscription.protocol == "sqs" ? `${subscription.queue}` : "";
      await requireQueues(prepare, topic, "SetSubscriptionAttributes", input, { queue, dlq: typed.dlq, create: typed.create });
      return sns(post, topic.account, "SetSubscriptionAttributes", input);
    },
  });
}

/** @type {(topic: Api.Topic, subscription: Api.Subscription) => void} */
export function unsubscribe(topic, { arn, target, type }) {
  ask({
    title: say(w.unsubscribe, { name: target }),
    expect: "selection",
    body: () => html`<p>${type == "webhook" ? w.unsubscribeWebhook : w.unsubscribeQueue}</p>`,
    danger: true,
    submit: w.remove,
    run: (_, { post }) => sns(post, topic.account, "Unsubscribe", { SubscriptionArn: arn }),
  });
}
