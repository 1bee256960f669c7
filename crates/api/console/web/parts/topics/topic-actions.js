// The dialogs that create and delete a topic, publish a message, and test a message against the subscriptions.
import { html } from "../../lit/lit-html.js";
import { go, link, may, page, path, read } from "../../page.js";
import { action, button, menu } from "../controls.js";
import { ask, tell } from "../dialog.js";
import { accountField, area, attributeFields, attributesOf, field } from "../forms/fields.js";
import { say, w } from "../words.js";
import { publishOutcome, verdicts } from "./deliveries.js";
import { NO_REMOVAL, noWorseThan, removalLines, sameRows } from "./removal.js";
import { attributeEntries, sns, subscribe } from "./subscription-actions.js";

export function createTopic() {
  ask({
    title: w.newTopic,
    expect: "creates",
    body: () => html`${accountField()}${field(w.name, "Name", { required: true })}<p class="faint">${w.fifoHint}</p>`,
    submit: w.create,
    async run({ account, Name }, { post }) {
      const attributes = attributeEntries(Name.endsWith(".fifo") ? [["FifoTopic", "true"]] : []);
      const { AlreadyExists } = await sns(post, account, "CreateTopic", { Name, ...attributes });
      return say(AlreadyExists ? w.topicNotices.exists : w.topicNotices.created, { name: Name });
    },
  });
}

/** @type {(topic: Api.Topic) => void} */
function deleteTopic(topic) {
  const { account, tenant, name, removal = NO_REMOVAL } = topic;
  const title = say(w.deleteNamed, topic);
  if (removal.archived_messages != null) {
    tell(title, html`<p>${say(w.removal.archived, { n: removal.archived_messages })}</p>
      ${page.params[1] ? "" : html`<p><a class="act" href=${link("topics", [tenant ?? account, name])}>${say(w.archive.of, topic)}</a></p>`}`);
    return;
  }

  /** @type {Promise<Api.SubscriptionList>} */
  const listed = read(path`/topics/${account}/${name}/subscriptions`);
  ask({
    title,
    expect: listed.then((list) => ({ subscriptions: sameRows(list.subscriptions, "number"), removal: noWorseThan(list.removal ?? removal) })),
    async consequences(current) {
      const list = await listed;
      const n = list.subscriptions.length;
      return [n && say(w.removal.subscriptions, { n }), ...removalLines(list.removal ?? removal, current)];
    },
    confirm: name,
    submit: w.delete,
    async run(_, { post }) {
      await sns(post, account, "DeleteTopic", { TopicArn: topic.arn });

      if (page.params[1]) go(link("topics", []), true);
      return say(w.topicNotices.deleted, topic);
    },
  });
}

/** @type {(typed: Values) => Values} */
function messageAttributes(typed) {
  return Object.fromEntries(attributesOf(typed).flatMap(({ name, type, value }, i) => {
    const entry = `MessageAttributes.entry.${i + 1}`;
    return [
      [`${entry}.Name`, name],
      [`${entry}.Value.DataType`, type],
      [`${entry}.Value.${type == "Binary" ? type : "String"}Value`, value],
    ];
  }));
}

/** @type {(output: { MessageId: string, Deliveries?: Record<string, number> }) => string} */
function published({ MessageId, Deliveries }) {
  if (!Deliveries) return say(w.publishedAs, { id: MessageId });

  const { Duplicate, Delivered, Queued, Filtered, DeadLettered, Dropped } = Deliveries;
  const subscriptions = Delivered + Filtered + DeadLettered + Dropped;
  const outcome = publishOutcome({ duplicate: Boolean(Duplicate), delivered: Delivered, queued: Queued, subscriptions });
  return say(w.publishedAs, { id: MessageId, outcome });
}

/** @type {(topic: Api.Topic) => void} */
function publish(topic) {
  const fifoFields = html`<div class="row">${field(w.group, "group", { required: true })}${field(w.deduplicationId, "deduplication")}</div>`;
  ask({
    title: say(w.publishTo, topic),
    expect: "creates",
    body: (typed) => html`${area(w.body, "body", "", true)}${attributeFields(typed)}${topic.type == "fifo" ? fifoFields : ""}`,
    submit: w.publish,
    run: (typed, { post }) => sns(post, topic.account, "Publish", {
      TopicArn: topic.arn,
      Message: typed.body,
      MessageGroupId: typed.group,
      MessageDeduplicationId: typed.deduplication || undefined,
      ReturnDeliveries: "true",
      ...messageAttributes(typed),
    }).then(published),
  });
}

/** @type {(topic: Api.Topic) => void} */
function tryMessage(topic) {
  ask({
    title: w.tryMessage,
    expect: "reads",
    body: (typed) => html`<p class="soft">${w.tryHint}</p>${area(w.body, "body")}${attributeFields(typed)}`,
    submit: w.try,
    staysOpen: true,
    async run(typed, { prepare }) {
      const attributes = Object.fromEntries(attributesOf(typed).map(({ name, ...rest }) => [name, rest]));
      /** @type {Api.Matches} */
      const matches = await prepare(path`/topics/${topic.account}/${topic.name}/match`, { body: typed.body || "{}", attributes });
      return verdicts(matches.subscriptions.map((match) => ({ ...match, queued: match.type == "webhook" })));
    },
  });
}

/** @type {(topic: Api.Topic) => View} */
export function topicTools(topic) {
  const more = menu(topic.arn, w.more, [
    [`${w.publish}…`, () => publish(topic)],
    [`${w.delete}…`, () => deleteTopic(topic)],
  ]);
  return html`${button(w.tryMessage, () => tryMessage(topic))}${action(`${w.subscribe}…`, () => subscribe(topic))}${may("operator") ? more : ""}`;
}
