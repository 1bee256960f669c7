// The archive of a topic, and its replays to subscriptions.
import { html } from "../../lit/lit-html.js";
import { path, read, withQuery } from "../../page.js";
import { action, facts, flagged, section } from "../controls.js";
import { ask } from "../dialog.js";
import { check, field } from "../forms/fields.js";
import { language, say, time, w, word } from "../words.js";
import { NO_REMOVAL, sameRows } from "./removal.js";

/** The units in which a retention is typed, largest first. @type {[string, number][]} */
const UNITS = [["d", 86_400], ["h", 3600], ["m", 60]];

/** @type {(topic: Api.Topic) => string} */
function topicPath({ account, name }) {
  return path`/tenants/${account}/api/topics/${name}`;
}

/** @type {(seconds: number) => string} */
function durationText(seconds) {
  const [unit, size] = UNITS.find(([, each]) => seconds % each == 0) ?? ["s", 1];
  return `${seconds / size}${unit}`;
}

/** @type {(write: Write, topic: Api.Topic, retention: string) => Promise<string>} */
async function setRetention(write, topic, retention) {
  return say(w.archive.saved, await write("PUT", `${topicPath(topic)}/archive`, { retention }));
}

/** Describes the messages that a new retention would delete. @type {(topic: Api.Topic, retention: string) => Promise<Consequences>} */
async function shorteningLines(topic, retention) {
  /** @type {{ shortening: { deleted_messages: number, affected_replays: number } }} */
  const { shortening } = await read(withQuery(`${topicPath(topic)}/archive`, { retention }));
  const { deleted_messages, affected_replays } = shortening;

  return [
    deleted_messages && say(w.archive.deletes, { n: deleted_messages }),
    affected_replays && say(w.archive.overtakes, { n: affected_replays }),
  ];
}

/**
 * Asks for a retention, and for a second confirmation if that retention deletes messages.
 * @type {(topic: Api.Topic, archive?: Api.TopicArchive | null) => void}
 */
function editArchive(topic, archive) {
  const title = say(w.archive.of, topic);
  const expect = { archive: archive ? { retention_seconds: archive.retention_seconds } : null };
  const value = archive ? durationText(archive.retention_seconds) : "7d";

  ask({
    title,
    body: () => html`${field(w.archive.retention, "retention", { value, required: true })}<p class="faint">${w.archive.retentionHint}</p>`,
    expect,
    submit: w.save,
    async run({ retention }, { write }) {
      const consequences = archive ? await shorteningLines(topic, retention) : [];
      if (!consequences.some(Boolean)) return setRetention(write, topic, retention);

      const submit = say(w.archive.shorten, { value: retention });
      ask({ title, expect, consequences, danger: true, submit, run: (_, act) => setRetention(act.write, topic, retention) });
    },
  });
}

/** @type {(topic: Api.Topic, archive: Api.TopicArchive) => void} */
function deleteArchive(topic, { messages, retention_seconds }) {
  const { ended_replays } = topic.removal ?? NO_REMOVAL;
  ask({
    title: say(w.archive.of, topic),
    body: () => html`<p>${w.archive.turnOffHint}</p>`,
    expect: { archive: { retention_seconds }, removal: { ended_replays: { at_most: ended_replays } } },
    async consequences({ removal }) {
      const replays = /** @type {Api.Removal | undefined} */ (removal)?.ended_replays ?? ended_replays;
      return [messages && say(w.archive.deletes, { n: messages }), replays && say(w.removal.replays, { n: replays })];
    },
    confirm: topic.name,
    submit: w.archive.turnOff,
    async run(_, { write }) {
      await write("DELETE", `${topicPath(topic)}/archive`);
      return w.archive.deleted;
    },
  });
}

/** @type {(topic: Api.Topic, archive?: Api.TopicArchive | null) => View} */
export function archiveSection(topic, archive) {
  if (!archive) {
    return section(w.archive.title, html`<p class="soft">${w.archive.none}</p>`, action(`${w.archive.turnOn}…`, () => editArchive(topic), "act"));
  }

  const { begins, newest, evicted, last_evicted } = archive;
  const tools = html`${action(`${w.changeIt}…`, () => editArchive(topic, archive), "act")}
    ${action(`${w.archive.turnOff}…`, () => deleteArchive(topic, archive), "act")}`;
  return section(w.archive.title, facts([
    [w.archive.retention, say("{retention_seconds}", archive)],
    [w.archive.span, newest ? `${time(begins)} – ${time(newest)}` : say(w.archive.emptySince, { since: time(begins) })],
    [w.size, say(w.archive.size, archive)],
    [w.archive.evictions, evicted ? say(w.archive.evicted, { evicted, last: time(last_evicted) }) : null],
  ]), tools);
}

/** @typedef {{ messages: number, exact: boolean, from: string | null, to: string | null }} ReplayCount */

/**
 * Asks for the times of a replay, and counts its messages.
 * @type {(topic: Api.Topic, subscription: Api.Subscription, archive: Api.TopicArchive) => void}
 */
export function startReplay(topic, subscription, archive) {
  ask({
    title: say(w.topicReplay.to, subscription),
    body: () => html`${field(w.topicReplay.start, "from", { required: true })}${field(w.topicReplay.end, "to")}
      <p class="faint">${say(w.topicReplay.hint, { begins: time(archive.begins) })}</p>`,
    expect: "reads",
    // The start of a full archive moves, so the correction is `earliest`, and not that time.
    correct: ({ archive_begins }) =>
      !!archive_begins && { label: say(w.topicReplay.fromStart, { time: time(archive_begins) }), values: { from: "earliest" } },
    submit: w.topicReplay.count,
    async run({ from, to }, { prepare }) {
      const request = { subscription: subscription.arn, from, to: to || undefined, dry_run: true };
      confirmReplay(topic, subscription, archive, await prepare(`${topicPath(topic)}/replays`, request));
    },
  });
}

/** @type {(topic: Api.Topic, subscription: Api.Subscription, archive: Api.TopicArchive, counted: ReplayCount) => void} */
function confirmReplay(topic, { arn, number, target }, { replays }, counted) {
  const isRunning = replays.some((replay) => replay.number == number && replay.state == "running");
  // The count's own times select the counted messages, however much later the replay is confirmed.
  const times = { from: counted.from ?? "earliest", to: counted.to ?? undefined };

  ask({
    title: say(w.topicReplay.to, { target }),
    body: () => html`<p><b>${say(counted.exact ? w.topicReplay.exactly : w.topicReplay.atMost, counted)}</b></p>
      <p>${w.topicReplay.duplicates}</p>${check(w.topicReplay.all, "all", false)}`,
    expect: { archive: { replays: sameRows(replays, "id") } },
    consequences: [isRunning && w.topicReplay.replaces],
    submit: w.replay,
    async run({ all }, { post }) {
      await post(`${topicPath(topic)}/replays`, { subscription: arn, ...times, all: all ? true : undefined });
      return w.topicReplay.started;
    },
  });
}

/** Cancels a replay, which also resumes a subscription that the replay has paused. @type {(replay: Api.SubscriptionReplay) => View} */
function cancelAction({ id, state }) {
  const isRunning = state == "running";
  const label = isRunning ? w.stopReplay : w.resume;

  return action(`${label}…`, () => ask({
    title: label,
    body: () => html`<p>${isRunning ? w.topicReplay.stopHint : w.topicReplay.resumeHint}</p>`,
    expect: { state },
    submit: label,
    async run(_, { post }) {
      const stopped = await post(path`/operations/${id}/cancel`);
      return isRunning ? say(w.topicReplay.stopped, stopped) : w.topicReplay.resumed;
    },
  }), "act");
}

/**
 * Renders the progress or the result of a subscription's latest replay.
 * @type {(replay: Api.SubscriptionReplay) => View}
 */
export function replayStatus(replay) {
  const { state, waiting_for, paused_since } = replay;
  // The error is in English. The operation on the Activity screen has the cause in every language.
  const progress = say(w.topicReplay.states[state], { ...replay, error: language == "en" ? replay.error : null });

  return html`<p>${flagged(state == "failed" ? "warning" : "soft", progress)}</p>
    ${waiting_for ? html`<p class="soft">${word(w.operationWaits, waiting_for)}</p>` : ""}
    ${paused_since ? html`<p class="warning">${say(w.topicReplay.paused, { since: paused_since })}</p>` : ""}
    ${state == "running" || paused_since ? cancelAction(replay) : ""}`;
}
