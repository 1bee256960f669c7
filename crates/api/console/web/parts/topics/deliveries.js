// Delivery results of published messages, with their causes, and the subscriptions of a topic with their totals.
import { html } from "../../lit/lit-html.js";
import { link } from "../../page.js";
import { replayStatus, startReplay } from "./archive.js";
import { action, facts, flagged } from "../controls.js";
import { editSubscription, resendConfirmation, unsubscribe } from "./subscription-actions.js";
import { table, unseen } from "../table.js";
import { count, say, text, time, w, word } from "../words.js";

/** @typedef {Pick<Api.Match, "result" | "reason" | "causes">} Verdict */

const LEVELS = { delivered: "done", queued: "soft", filtered: "soft", skipped: "soft", dead_lettered: "warning", dropped: "critical" };
/** The states of a subscription whose queue can take a replay. */
const REPLAYABLE = ["ok", "failing", "paused", "replay_paused"];

/**
 * Summarises a publish. The server counts a message that waits for a webhook as both `delivered` and `queued`.
 * @type {(publish: Pick<Api.PublishRecord, "duplicate" | "delivered" | "queued" | "subscriptions">) => string}
 */
export function publishOutcome({ duplicate, delivered, queued = 0, subscriptions }) {
  if (duplicate) return w.duplicatePublish;

  const counts = { delivered: delivered - queued, queued, subscriptions };
  if (!queued) return say(w.deliveredTo, counts);
  return say(counts.delivered ? w.deliveredAndQueued : w.queuedFor, counts);
}

/** Renders the most severe state among a topic's subscriptions, unless all are active. @type {(topic: Api.Topic) => View} */
export function topicState({ state, subscriptions_in_state: n, waiting }) {
  if (state == "ok") return "";
  return flagged("warning", say(w.topicState, { name: word(w.subscriptionStates, state), n, waiting: waiting || null }));
}

/**
 * Explains why a message is not delivered. For a cause that only a newer server knows, shows the server's own text.
 * @type {(verdict: Verdict) => string}
 */
function explain({ causes = [], reason }) {
  const areKnown = causes.length && causes.every(({ code }) => Object.hasOwn(w.deliveryCauses, code));
  if (!areKnown) return say("[{reason}]", { reason });
  return causes.map((cause) => say(word(w.deliveryCauses, cause.code), cause)).join("; ");
}

/**
 * Shows the delivery result of one message for each subscription.
 * @type {(results: (Verdict & { target: string, queued?: boolean })[]) => View}
 */
export function verdicts(results) {
  if (!results.length) return html`<p class="soft">${w.noSubscriptions}</p>`;
  return facts(results.map((one) => {
    const result = one.queued && one.result == "delivered" ? "queued" : one.result;
    return [text(one.target), html`${flagged(LEVELS[result], word(w.matches, result))}<p class="soft">${explain(one)}</p>`];
  }));
}

/** @type {(topic: Api.Topic, subscription: Api.Subscription) => View} */
function subscriberCell(topic, { type, queue, target, raw, state, filter, filter_scope }) {
  const hasPage = queue && type != "webhook" && state != "queue_missing";
  const name = hasPage ? html`<a href=${link("queues", [topic.tenant ?? topic.account, queue])}>${target}</a>` : text(target);
  const policy = html`<p class="soft">${word(w.filterScopes, filter_scope)} <span class="mono">${text(filter)}</span></p>`;
  return html`${name}<small>${w.kinds[type]}${raw ? ` · ${w.raw}` : ""}</small>${filter ? policy : ""}`;
}

/**
 * Renders the state, with the failures below. On a phone the cell also holds the totals, because their columns do not fit.
 * @type {(topic: Api.Topic, subscription: Api.Subscription, archive?: Api.TopicArchive | null) => View}
 */
function stateCell(topic, subscription, archive) {
  const { type, state, blocked_by, waiting, refused, last_error, totals } = subscription;
  const replay = archive?.replays.find(({ number }) => number == subscription.number);
  const label = say(w.subscriptionState, { name: word(w.subscriptionStates, blocked_by ?? state), waiting: waiting || null });
  const resend = () => resendConfirmation(topic, subscription);
  const failures = totals?.failures.map((failure) =>
    html`<p class=${LEVELS[failure.result]}>${say(word(w.failedDeliveries, failure.result), failure)}: ${explain(failure)}</p>`);

  return html`${flagged(state == "ok" ? "soft" : "warning", label)}
    ${type == "webhook" && state == "pending" ? html`<p>${action(`${w.confirmation.resend}…`, resend, "act")}</p>` : ""}
    ${replay ? replayStatus(replay) : ""}
    ${refused ? html`<p class="warning">${say(w.webhookRefused, subscription)}</p>` : ""}
    ${last_error ? html`<p class="warning">${say(w.webhookError, subscription)}</p>` : ""}
    ${totals ? html`<p class="soft narrow">${say(w.deliveryTotals, totals)}</p>` : ""}${failures}
    ${totals?.evicted ? html`<p class="soft">${say(w.evictedCopies, totals)}</p>` : ""}`;
}

/** @type {(topic: Api.Topic, subscription: Api.Subscription, archive?: Api.TopicArchive | null) => View} */
function actionsCell(topic, subscription, archive) {
  const replay = archive && REPLAYABLE.includes(subscription.state) ? action(`${w.replay}…`, () => startReplay(topic, subscription, archive), "act") : "";

  return html`<div class="row">${replay}${action(`${w.edit}…`, () => editSubscription(topic, subscription), "act")}
    ${action(`${w.remove}…`, () => unsubscribe(topic, subscription), "act")}</div>`;
}

/** @type {(topic: Api.Topic, subscriptions: Api.Subscription[], totals?: Api.PublishTotals | null, archive?: Api.TopicArchive | null) => View} */
export function subscriptionTable(topic, subscriptions, totals, archive) {
  const rows = table(topic.name, subscriptions, [
    [w.subscription, (one) => subscriberCell(topic, one), "wrap third"],
    [w.state, (one) => stateCell(topic, one, archive), "wrap third"],
    [w.deliveryColumns.delivered, (one) => count(one.totals?.delivered), "n w3"],
    [w.deliveryColumns.filtered, (one) => count(one.totals?.filtered), "n w3"],
    [w.deliveryColumns.dropped, (one) => count(one.totals?.dropped), "n w3"],
    [unseen(w.actions), (one) => actionsCell(topic, one, archive), "n"],
  ]);
  return html`${subscriptions.length ? rows : html`<p class="soft">${w.noSubscriptions}</p>`}
    <p class="note">${totals ? say(w.publishedSince, { ...totals, since: time(totals.since) }) : w.noTotals}</p>`;
}
