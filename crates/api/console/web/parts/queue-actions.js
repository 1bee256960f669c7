// The dialogs that change a queue or its messages.
import { html } from "../lit/lit-html.js";
import { go, link, path, read, withQuery } from "../page.js";
import { button, copy } from "./controls.js";
import { ask } from "./dialog.js";
import { area, attributeFields, attributesOf, field } from "./forms/fields.js";
import { outcome } from "./outcome.js";
import { count, period, say, w } from "./words.js";

/** @type {(post: Post, queue: Api.QueueDetails, name: string, input?: object) => Promise<never>} */
const sqs = (post, queue, name, input) => post(path`/tenants/${queue.account}/sqs/${name}`, { QueueUrl: `${location.origin}/${queue.account}/${queue.name}`, ...input });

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
    expect: "creates",
    body: (typed) => html`${area(w.body, "body", "", true)}${attributeFields(typed)}
      ${queue.type == "fifo" ? html`<div class="row">${field(w.group, "group", { required: true })}
        ${field(w.deduplicationId, "dedup", { required: queue.attributes.ContentBasedDeduplication != "true" })}</div>` : field(w.delaySeconds, "delay", { max: 900 })}
      <p>${button(w.copyCommand, () => copy(command(queue, typed)), "act")}</p>`,
    submit: w.send,
    run: async (typed, { post }) => {
      const { MessageId } = await sqs(post, queue, "SendMessage", {
        MessageBody: typed.body, MessageAttributes: messageAttributes(typed), DelaySeconds: typed.delay ? +typed.delay : undefined,
        MessageGroupId: typed.group, MessageDeduplicationId: typed.dedup || undefined,
      });
      return say(w.sentAs, { id: MessageId });
    },
  });
};

/** Opens the settings dialog. Only edited values are sent, so that other users' changes survive. @type {(queue: Api.QueueDetails) => void} */
export const changeSettings = (queue) => {
  const policy = JSON.parse(queue.attributes.RedrivePolicy || "{}");
  /** @type {Values} */
  const before = { ...queue.attributes, target: queue.dead_letter_queue ?? "", receives: `${policy.maxReceiveCount ?? 5}` };
  ask({
    title: `${w.changeSettings}: ${queue.name}`,
    expect: "edits",
    body: (typed) => html`${Object.entries(w.settings).map(([name, label]) =>
      field(`${label} (${name == "MaximumMessageSize" ? w.bytes[0] : w.s})`, name, { value: before[name], max: 2 ** 31, required: true }))}
      <div class="row">${field(w.deadLetterQueue, "target", { value: before.target })}${field(w.maxReceives, "receives", { value: before.receives, min: 1, max: 1000, required: true })}</div>
      <p class="critical" aria-live="polite">${total(queue) && +typed.MessageRetentionPeriod < queue.retention_seconds ? say(w.shorterRetention, { seconds: period(+typed.MessageRetentionPeriod) }) : ""}</p>`,
    submit: w.save,
    run: async (typed, { post }) => {
      const { target, receives, ...Attributes } = Object.fromEntries(Object.entries(typed).filter(([name, value]) => value != before[name]));
      if (target != null || receives != null) {
        Attributes.RedrivePolicy = typed.target && JSON.stringify({ deadLetterTargetArn: before.QueueArn.slice(0, -queue.name.length) + typed.target, maxReceiveCount: +typed.receives });
      }
      if (Object.keys(Attributes).length) await sqs(post, queue, "SetQueueAttributes", { Attributes });
    },
  });
};

const LIMITED_JOBS_MAX = 1e6;
const RATE_SECONDS_MAX = 86_400;
const QUARANTINE_SECONDS_MAX = 400 * 86_400;

/** @type {(label: string, name: string, value?: number | null, max?: number) => View} */
const limitField = (label, name, value, max = LIMITED_JOBS_MAX) => field(label, name, { value: value ?? "", min: 1, max });

/** @type {(name: "rate" | "rate_per_group", periodLabel: string, limits: Api.JobLimits) => View} */
const rateFields = (name, periodLabel, { [name]: rate }) => html`<div class="row">${limitField(w.jobLimits[name], name, rate?.jobs)}
  ${field(periodLabel, `${name}_seconds`, { value: rate?.per_seconds ?? 1, min: 1, max: RATE_SECONDS_MAX, required: true })}</div>`;

/** @type {(typed: Values, name: string) => Api.JobRate | null} */
const rateOf = (typed, name) => (typed[name] ? { jobs: +typed[name], per_seconds: +typed[`${name}_seconds`] } : null);

/** Renders a warning if the queue would keep quarantined jobs for a shorter time. @type {(typed: Values, limits: Api.JobLimits) => View} */
function quarantineWarning(typed, limits) {
  const seconds = +typed.quarantine_seconds;
  const isShorter = seconds > 0 && seconds < (limits.quarantine_seconds ?? Infinity);
  return isShorter ? html`<p class="warning">${say(w.shorterQuarantine, { period: period(seconds) })}</p>` : "";
}

/** Opens the limits dialog, which replaces all limits. An empty field removes its limit. @type {(queue: Api.QueueDetails) => void} */
export const changeLimits = ({ account, name, limits }) => ask({
  title: `${w.changeLimits}: ${name}`,
  expect: "edits",
  body: (typed) => html`<div class="row">${limitField(w.jobLimits.concurrency, "concurrency", limits.concurrency)}
      ${limitField(w.jobLimits.concurrency_per_group, "concurrency_per_group", limits.concurrency_per_group)}</div>
    ${rateFields("rate", w.ratePeriod, limits)}${rateFields("rate_per_group", w.groupRatePeriod, limits)}
    ${limitField(w.quarantineSeconds, "quarantine_seconds", limits.quarantine_seconds, QUARANTINE_SECONDS_MAX)}${quarantineWarning(typed, limits)}`,
  submit: w.save,
  run: (typed, { write }) => write("PUT", path`/tenants/${account}/limits/${name}`, {
    concurrency: +typed.concurrency || null,
    concurrency_per_group: +typed.concurrency_per_group || null,
    rate: rateOf(typed, "rate"),
    rate_per_group: rateOf(typed, "rate_per_group"),
    quarantine_seconds: +typed.quarantine_seconds || null,
  }),
});

/** @type {(queue: Api.QueueDetails) => number} */
const total = (queue) => queue.visible + queue.in_flight + queue.delayed + (queue.withheld ?? 0);

/** Number of schedules that the dialog for deleting a queue names. */
const SCHEDULES_NAMED = 10;

/** Returns the warning about the schedules that are deleted with a queue. @type {(queue: Api.QueueDetails) => Promise<View>} */
async function scheduleWarning({ account, name }) {
  /** @type {Api.ScheduleList} */
  const list = await read(withQuery("/schedules", { tenant: account, queue: name, max: SCHEDULES_NAMED }));
  if (!list.total) return "";

  const names = list.schedules.map((schedule) => schedule.name).join(", ");
  const more = list.total - list.schedules.length || null;
  return say(w.deletesSchedules, { n: list.total, names, more });
}

/** @type {(verb: "purge" | "delete", queue: Api.QueueDetails, incarnation: number) => void} */
const destroy = (verb, queue, incarnation) => ask({
  title: ({ messages = total(queue) }) => say(verb == "purge" ? w.purgeQueue : w.deleteQueue, { name: queue.name, n: messages }),
  expect: { incarnation, messages: { at_most: total(queue) } },
  body: () => html`<p>${w.purgeHint}</p>`,
  consequences: verb == "delete" ? async () => [await scheduleWarning(queue)] : [],
  confirm: queue.name,
  submit: w[verb],
  run: async (_, { post }) => {
    await sqs(post, queue, verb == "purge" ? "PurgeQueue" : "DeleteQueue");
    if (verb == "delete") go(link("", []));
  },
});

/** @type {(queue: Api.QueueDetails, incarnation: number) => [string, () => void][]} */
export const moreActions = (queue, incarnation) => [
  [w.changeSettings, () => changeSettings(queue)],
  [`${w.purge}…`, () => destroy("purge", queue, incarnation)],
  [`${w.delete}…`, () => destroy("delete", queue, incarnation)],
];

/** The last bulk action on a search, and the screen that shows its progress. @type {{ operation?: Api.Operation, place?: string }} */
export const lastOperation = {};

/** Names the queues that messages go back to, each with its count. @param {{ source?: string | null, messages: number }[]} sources */
export const withCounts = (sources) => sources.map(({ source, messages }) => `${source} (${count(messages)})`).join(", ");

/**
 * Moves or deletes the `n` messages that were shown: `selection` is fixed before the dialog opens.
 * `sources` names the queues that the messages go back to, if every message has a source.
 * @type {(verb: "move" | "delete", queue: MessageQueue, n: number, selection: Api.MessageSelection, sources?: string) => void}
 */
export const handle = (verb, queue, n, selection, sources) => ask({
  title: say(verb == "delete" ? w.deleteFrom : sources ? w.moveBackTo : w.moveFrom, { n, name: queue.name, sources }),
  expect: "selection",
  body: () => html`${verb == "move" ? field(sources ? w.otherQueue : w.toQueue, "destination", { required: !sources }) : ""}
    ${verb == "move" && !selection.sequences ? field(w.atMost, "rate", { value: 50, min: 1, max: 500 }) : ""}`,
  submit: say(verb == "move" ? w.moveMessages : w.deleteMessages, { n }),
  danger: verb == "delete",
  confirm: verb == "delete" && n > 1 ? queue.name : undefined,
  run: async ({ destination, rate }, { post }) => {
    const { done, skipped, operation } = /** @type {Api.Handled} */ (await post(path`/queues/${queue.account}/${queue.name}/messages/${verb}`,
      { ...selection, destination: destination || undefined, rate: +rate || undefined }));

    const result = outcome({ done, skipped, total: n });
    if (skipped.length && !done) throw { message: result };
    if (!operation) return result;

    if (selection.state) Object.assign(lastOperation, { operation, place: location.pathname });
    return operation.state == "running" ? w.started : outcome(operation);
  },
});
