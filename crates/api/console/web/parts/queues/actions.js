// The dialogs that send to a queue, protect it, purge it and delete it.
import { html } from "../../lit/lit-html.js";
import { go, link, path, read } from "../../page.js";
import { button, copy } from "../controls.js";
import { ask } from "../dialog.js";
import { area, attributeFields, attributesOf, field } from "../forms/fields.js";
import { say, w, word } from "../words.js";

/** Number of names in one consequence. The others are counted. */
const NAMES_SHOWN = 10;
/** Maximum size of the dependents in a condition, which must fit into a request header. */
const CONFIRMED_BYTES_MAX = 6000;

/** @type {(queue: { account: string, name: string }) => string} */
export const queuePath = ({ account, name }) => path`/queues/${account}/${name}`;

/** @type {(post: Post, queue: { account: string, name: string }, action: string, input?: object, expect?: Expected) => Promise<never>} */
export function sqs(post, { account, name }, action, input, expect) {
  return post(path`/tenants/${account}/sqs/${action}`, { QueueUrl: `${location.origin}/${account}/${name}`, ...input }, expect);
}

/** @type {(word: string) => string} */
const quoted = (word) => (/^[\w./=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** Returns the shell command that sends the same message. @type {(queue: Api.QueueDetails, typed: Values) => string} */
const command = (queue, typed) => {
  const attributes = attributesOf(typed);
  const flags = [["tenant", queue.tenant], ["body", typed.body], ["delay", typed.delay && `${typed.delay}s`], ["group", typed.group], ["dedup", typed.dedup],
    ...attributes.map(({ name, type, value }) => ["attr", `${name}${type == "String" ? "" : `:${type}`}=${value}`])];
  return ["holdfast", "send", queue.name, ...flags.flatMap(([flag, value]) => (value ? `--${flag}${value[0] == "-" ? "=" : " "}${quoted(value)}` : []))].join(" ");
};

/** Returns the attribute fields of a dialog in the format of SendMessage. @type {(typed: Values) => object} */
export function messageAttributes(typed) {
  const attributes = attributesOf(typed);
  if (new Set(attributes.map(({ name }) => name)).size < attributes.length) throw { message: w.sameAttribute };
  return Object.fromEntries(attributes.map(({ name, type, value }) =>
    [name, { DataType: type, [type.startsWith("Binary") ? "BinaryValue" : "StringValue"]: value }]));
}

/** @type {(queue: Api.QueueDetails) => void} */
export const send = (queue) => {
  ask({
    title: say(w.sendTo, queue),
    expect: { incarnation: queue.incarnation },
    body: (typed) => html`${area(w.body, "body", "", true)}${attributeFields(typed)}
      ${queue.type == "fifo" ? html`<div class="row">${field(w.group, "group", { required: true })}
        ${field(w.deduplicationId, "dedup", { required: queue.attributes.ContentBasedDeduplication != "true" })}</div>` : field(w.delaySeconds, "delay", { max: 900 })}
      <p>${button(w.copyCommand, () => copy(command(queue, typed)), "act")}</p>`,
    submit: w.send,
    run: async (typed, { post }) => {
      const { MessageId, Duplicate } = await sqs(post, queue, "SendMessage", {
        MessageBody: typed.body, MessageAttributes: messageAttributes(typed), DelaySeconds: typed.delay ? +typed.delay : undefined,
        MessageGroupId: typed.group, MessageDeduplicationId: typed.dedup || undefined,
      });
      return say(Duplicate ? w.sentDuplicate : w.sentAs, { id: MessageId });
    },
  });
};

/** Opens the dialog that turns a queue's protection on or off. @param {Api.QueueDetails} queue */
export function switchProtection(queue) {
  const words = queue.protected ? w.protection.end : w.protection.begin;
  ask({
    title: say(words.title, queue),
    expect: { incarnation: queue.incarnation, protected: queue.protected },
    body: () => html`<p>${words.hint}</p>`,
    submit: words.submit,
    danger: queue.protected,
    run: async (_, { write }) => {
      await write("PUT", `${queuePath(queue)}/protection`, { protected: !queue.protected });
      return say(words.done, queue);
    },
  });
}

/** Words a consequence that affects `total` things, of which `names` are the first. @type {(template: string, list: Api.NameList) => string} */
function naming(template, { names, total }) {
  const shown = names.slice(0, NAMES_SHOWN);
  return total ? say(template, { n: total, names: shown.join(", "), more: total - shown.length || null }) : "";
}

/** @type {(queue: Api.QueueDetails) => Promise<{ deletion: Api.QueueDeletion, newest_sequence: number }>} */
function readDeletion(queue) {
  return read(`${queuePath(queue)}?deletion=true`);
}

/** Returns the condition that a queue still has these dependents, or as many if their names are too long. @type {(deletion: Api.QueueDeletion) => Expected} */
function sameDependents({ dead_letter_sources, subscriptions, subscriptions_total, schedules }) {
  const named = { dead_letter_sources, subscriptions, subscriptions_total, schedules };
  if (encodeURIComponent(JSON.stringify(named)).length <= CONFIRMED_BYTES_MAX) return named;
  return { dead_letter_sources: { total: dead_letter_sources.total }, subscriptions_total, schedules: { total: schedules.total } };
}

/** @type {(deletion: Api.QueueDeletion) => Consequences} */
function jobLines({ unfinished_jobs }) {
  return [unfinished_jobs && say(w.queueDeletion.jobs, { n: unfinished_jobs })];
}

/** @type {(deletion: Api.QueueDeletion) => Consequences} */
function dependentLines(deletion) {
  const subscriptions = deletion.subscriptions.map(({ topic, role }) => `${topic} (${word(w.queueDeletion.roles, role)})`);
  return [
    naming(w.queueDeletion.sources, deletion.dead_letter_sources),
    naming(w.queueDeletion.subscriptions, { names: subscriptions, total: deletion.subscriptions_total }),
    naming(w.queueDeletion.schedules, deletion.schedules),
  ];
}

/** @type {(verb: "purge" | "delete", queue: Api.QueueDetails) => void} */
export function destroy(verb, queue) {
  const { name, incarnation } = queue;
  const isPurge = verb == "purge";
  const opened = readDeletion(queue);

  // Consumers can keep the count down while messages arrive, and withheld messages are only in the count.
  const expect = opened.then(({ deletion, newest_sequence }) => ({
    incarnation,
    messages: { at_most: queue.messages },
    newest_sequence: { at_most: newest_sequence },
    ...(!isPurge && { deletion: sameDependents(deletion) }),
  }));

  /** The dependents come from the same response as their condition. Only the jobs are counted again. @param {Current} current */
  const consequences = async (current) => {
    const confirmed = /** @type {Api.QueueDeletion | undefined} */ (current.deletion) ?? (await opened).deletion;
    const latest = Object.keys(current).length ? await readDeletion(queue).then(({ deletion }) => deletion, () => confirmed) : confirmed;
    return isPurge ? jobLines(latest) : [...jobLines(latest), ...dependentLines(confirmed)];
  };

  ask({
    title: ({ messages = queue.messages }) => say(isPurge ? w.purgeQueue : w.deleteQueue, { name, n: messages }),
    expect,
    renew: ({ deletion }) => (deletion ? { deletion: sameDependents(/** @type {Api.QueueDeletion} */ (deletion)) } : {}),
    body: () => html`<p>${w.purgeHint}</p>`,
    consequences,
    confirm: name,
    submit: w[verb],
    run: async (_, { post }) => {
      await sqs(post, queue, isPurge ? "PurgeQueue" : "DeleteQueue");
      if (!isPurge) go(link("", []));
      return say(isPurge ? w.queuePurged : w.queueDeleted, queue);
    },
  });
}
