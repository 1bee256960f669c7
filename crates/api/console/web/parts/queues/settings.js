// The dialogs that create a queue, and that change its settings and its job limits.
import { html } from "../../lit/lit-html.js";
import { go, link, path } from "../../page.js";
import { ask, consequenceList } from "../dialog.js";
import { accountField, field } from "../forms/fields.js";
import { period, say, w } from "../words.js";
import { queuePath, sqs } from "./actions.js";

/** The tag that holds a queue's acceptable wait. */
export const MAX_WAIT_TAG = "holdfast:max-wait-seconds";
const MAX_WAIT_SECONDS = { min: 10, max: 14 * 86_400 };
const RECEIVES = { min: 1, max: 1000 };
const RECEIVES_DEFAULT = "5";

/** Renders the fields that a new and an existing queue share. @type {(values: Values) => View} */
function sharedFields({ dead_letter_queue, max_receives = RECEIVES_DEFAULT, max_wait }) {
  return html`<div class="row">${field(w.deadLetterQueue, "dead_letter_queue", { value: dead_letter_queue })}
      ${field(w.maxReceives, "max_receives", { value: max_receives, ...RECEIVES, required: true })}</div>
    <p class="faint hint">${w.queueSetup.deadLetterHint}</p>
    ${field(`${w.maxWait} (${w.s})`, "max_wait", { value: max_wait, ...MAX_WAIT_SECONDS })}
    <p class="faint hint">${w.queueSetup.maxWaitHint}</p>`;
}

/** @param {Values} typed */
const deadLetterPolicy = ({ dead_letter_queue, max_receives }) => (dead_letter_queue ? { dead_letter_queue, max_receives: +max_receives } : {});

/** Sets the acceptable wait, or removes it if `seconds` is empty. @type {(post: Post, queue: Api.SetupOutcome | Api.QueueDetails, seconds: string, expect?: Expected) => Promise<never>} */
function setMaxWait(post, queue, seconds, expect) {
  if (seconds) return sqs(post, queue, "TagQueue", { Tags: { [MAX_WAIT_TAG]: `${+seconds}` } }, expect);
  return sqs(post, queue, "UntagQueue", { TagKeys: [MAX_WAIT_TAG] }, expect);
}

/** @type {(result: Api.SetupOutcome) => string} */
function deadLetterOutcome({ dead_letter_queue: target }) {
  return target ? say(target.created ? w.queueSetup.deadLettersCreated : w.queueSetup.deadLettersExisted, target) : "";
}

export function createQueue() {
  ask({
    title: w.newQueue,
    expect: "creates",
    body: () => html`${accountField()}${field(w.name, "name", { required: true })}<p class="faint hint">${w.fifoHint}</p>${sharedFields({})}`,
    submit: w.create,
    run: async (typed, { post }) => {
      /** @type {Api.SetupOutcome} */
      const queue = await post(path`/queues/${typed.account}`, { name: typed.name, ...deadLetterPolicy(typed) });
      // The user has not seen the settings of a queue that exists, so its acceptable wait stays.
      if (typed.max_wait && queue.created) await setMaxWait(post, queue, typed.max_wait);
      go(link("queues", [typed.account, queue.name]));

      return [
        say(queue.created ? w.queueSetup.created : w.queueSetup.existed, queue),
        deadLetterOutcome(queue),
        typed.max_wait && !queue.created && w.queueSetup.maxWaitKept,
      ].filter(Boolean).join(" ");
    },
  });
}

/** @type {(queue: Api.QueueDetails) => Values} */
function settingsOf({ attributes, max_wait_seconds }) {
  const { deadLetterTargetArn = "", maxReceiveCount = RECEIVES_DEFAULT } = JSON.parse(attributes.RedrivePolicy || "{}");
  return {
    ...attributes,
    dead_letter_queue: deadLetterTargetArn.split(":").at(-1),
    max_receives: `${maxReceiveCount}`,
    max_wait: `${max_wait_seconds ?? ""}`,
  };
}

/**
 * Sends only the edited settings, on the condition that nobody else has changed the same ones.
 * @type {(queue: Api.QueueDetails, typed: Values, act: Act) => Promise<string>}
 */
async function saveSettings(queue, typed, { write, post }) {
  const before = settingsOf(queue);
  const isEdited = (/** @type {string} */ name) => typed[name] != before[name];
  const names = Object.keys(w.settings).filter(isEdited);
  const editsPolicy = isEdited("dead_letter_queue") || (typed.dead_letter_queue != "" && isEdited("max_receives"));
  const shownWait = isEdited("max_wait") ? { max_wait_seconds: queue.max_wait_seconds ?? null } : undefined;
  if (!names.length && !editsPolicy && !shownWait) return w.queueSetup.unchanged;

  const lines = [w.queueSetup.saved];
  if (names.length || editsPolicy) {
    const attributes = Object.fromEntries(names.map((name) => [name, typed[name]]));
    const policy = editsPolicy ? { dead_letter_queue: "", ...deadLetterPolicy(typed) } : {};
    const confirmed = editsPolicy ? [...names, "RedrivePolicy"] : names;
    const shown = Object.fromEntries(confirmed.map((name) => [name, queue.attributes[name] ?? null]));
    // The first request has the whole condition, so that a conflict rejects all of the changes.
    lines.push(deadLetterOutcome(await write("PATCH", queuePath(queue), { attributes, ...policy }, { attributes: shown, ...shownWait })));
  }

  if (shownWait) await setMaxWait(post, queue, typed.max_wait, shownWait);
  return lines.join(" ").trim();
}

/** @type {(queue: Api.QueueDetails, typed: Values) => View} */
function settingsWarnings(queue, typed) {
  const retention = +typed.MessageRetentionPeriod;
  const isShorter = queue.messages > 0 && retention > 0 && retention < queue.retention_seconds;
  return html`<div aria-live="polite">${consequenceList([
    isShorter && say(w.shorterRetention, { seconds: period(retention) }),
    queue.dead_letter_queue && typed.dead_letter_queue === "" && w.queueSetup.noDeadLetters,
  ])}</div>`;
}

/** @param {Api.QueueDetails} queue */
export function changeSettings(queue) {
  const before = settingsOf(queue);
  const attributeFields = Object.entries(w.settings).map(([name, label]) => {
    const unit = name == "MaximumMessageSize" ? w.bytes[0] : w.s;
    return field(`${label} (${unit})`, name, { value: before[name], max: 2 ** 31, required: true });
  });

  ask({
    title: `${w.changeSettings}: ${queue.name}`,
    expect: { incarnation: queue.incarnation },
    body: (typed) => html`<div class="pairs">${attributeFields}</div>${sharedFields(before)}${settingsWarnings(queue, typed)}`,
    submit: w.save,
    run: (typed, act) => saveSettings(queue, typed, act),
  });
}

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
  return consequenceList([isShorter && say(w.shorterQuarantine, { period: period(seconds) })]);
}

/** Opens the limits dialog, which replaces all limits. An empty field removes its limit. @param {Api.QueueDetails} queue */
export function changeLimits({ account, name, limits }) {
  const { concurrency, concurrency_per_group, rate, rate_per_group, quarantine_seconds } = limits;
  ask({
    title: `${w.changeLimits}: ${name}`,
    expect: { concurrency, concurrency_per_group, rate, rate_per_group, quarantine_seconds },
    body: (typed) => html`<div class="row">${limitField(w.jobLimits.concurrency, "concurrency", concurrency)}
        ${limitField(w.jobLimits.concurrency_per_group, "concurrency_per_group", concurrency_per_group)}</div>
      ${rateFields("rate", w.ratePeriod, limits)}${rateFields("rate_per_group", w.groupRatePeriod, limits)}
      ${limitField(w.quarantineSeconds, "quarantine_seconds", quarantine_seconds, QUARANTINE_SECONDS_MAX)}${quarantineWarning(typed, limits)}`,
    submit: w.save,
    run: async (typed, { write }) => {
      await write("PUT", path`/tenants/${account}/limits/${name}`, {
        concurrency: +typed.concurrency || null,
        concurrency_per_group: +typed.concurrency_per_group || null,
        rate: rateOf(typed, "rate"),
        rate_per_group: rateOf(typed, "rate_per_group"),
        quarantine_seconds: +typed.quarantine_seconds || null,
      });
      return w.queueSetup.limitsSaved;
    },
  });
}
