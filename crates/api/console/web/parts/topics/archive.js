// The archive of a topic, and its replays to subscriptions.
import { html } from "../../lit/lit-html.js";
import { path } from "../../page.js";
import { action, facts, flagged, section } from "../controls.js";
import { ask } from "../dialog.js";
import { check, field } from "../forms/fields.js";
import { say, time, w } from "../words.js";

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

/** @type {(topic: Api.Topic, archive?: Api.TopicArchive | null) => void} */
function editArchive(topic, archive) {
  const value = archive ? durationText(archive.retention_seconds) : "7d";
  ask({
    title: say(w.archive.of, topic),
    body: () => html`${field(w.archive.retention, "retention", { value, required: true })}<p class="faint">${w.archive.retentionHint}</p>`,
    expect: "edits",
    submit: w.save,
    run: ({ retention }, { write }) => write("PUT", `${topicPath(topic)}/archive`, { retention }),
  });
}

/** @type {(topic: Api.Topic) => void} */
function deleteArchive(topic) {
  ask({
    title: say(w.archive.of, topic),
    body: () => html`<p>${w.archive.turnOffHint}</p>`,
    expect: "selection",
    confirm: topic.name,
    submit: w.archive.turnOff,
    run: (_, { write }) => write("DELETE", `${topicPath(topic)}/archive`),
  });
}

/** @type {(topic: Api.Topic, archive?: Api.TopicArchive | null) => View} */
export function archiveSection(topic, archive) {
  if (!archive) {
    return section(w.archive.title, html`<p class="soft">${w.archive.none}</p>`, action(`${w.archive.turnOn}…`, () => editArchive(topic), "act"));
  }

  const { begins, newest, evicted, last_evicted } = archive;
  const tools = html`${action(`${w.changeIt}…`, () => editArchive(topic, archive), "act")}
    ${action(`${w.archive.turnOff}…`, () => deleteArchive(topic), "act")}`;
  return section(w.archive.title, facts([
    [w.archive.retention, say("{retention_seconds}", archive)],
    [w.archive.span, newest ? `${time(begins)} – ${time(newest)}` : say(w.archive.emptySince, { since: time(begins) })],
    [w.size, say(w.archive.size, archive)],
    [w.archive.evictions, evicted ? say(w.archive.evicted, { evicted, last: time(last_evicted) }) : null],
  ]), tools);
}

/**
 * Asks for the times of a replay, shows the number of messages, and starts the replay once that is confirmed.
 * @type {(topic: Api.Topic, subscription: Api.Subscription, archive: Api.TopicArchive) => void}
 */
export function startReplay(topic, { arn, number, target }, archive) {
  const title = say(w.topicReplay.to, { target });
  const replays = `${topicPath(topic)}/replays`;
  const isRunning = archive.replays.some((replay) => replay.number == number && replay.state == "running");

  ask({
    title,
    body: () => html`${field(w.topicReplay.start, "from", { required: true })}${field(w.topicReplay.end, "to")}
      <p class="faint">${say(w.topicReplay.hint, archive)}</p>`,
    expect: "reads",
    submit: w.topicReplay.count,
    async run(typed, { prepare }) {
      const times = { from: typed.from, to: typed.to || undefined };
      /** @type {{ messages: number, exact: boolean, from: string | null, to: string | null }} */
      const counted = await prepare(replays, { subscription: arn, ...times, dry_run: true });

      ask({
        title,
        body: () => html`<p><b>${say(counted.exact ? w.topicReplay.exactly : w.topicReplay.atMost, counted)}</b></p>
          <p>${w.topicReplay.duplicates}</p>${isRunning ? html`<p class="warning">${w.topicReplay.replaces}</p>` : ""}
          ${check(w.topicReplay.all, "all", false)}`,
        expect: "selection",
        submit: w.replay,
        // The count's own times select the counted messages, however much later the replay is confirmed.
        run: ({ all }, { post }) => post(replays, { subscription: arn, from: counted.from ?? "earliest", to: counted.to ?? undefined, all: all ? true : undefined }),
      });
    },
  });
}

/**
 * Cancels a replay, which also resumes a subscription that the replay has paused.
 * @type {(replay: Api.SubscriptionReplay) => View}
 */
function cancelAction({ id, state }) {
  const [label, hint] = state == "running" ? [w.stopReplay, w.topicReplay.stopHint] : [w.resume, w.topicReplay.resumeHint];
  /** @type {Ask["run"]} */
  const run = (_, { post }) => post(path`/operations/${id}/cancel`);
  return action(`${label}…`, () => ask({ title: label, body: () => html`<p>${hint}</p>`, expect: "selection", submit: label, run }), "act");
}

/**
 * Renders the progress or the result of a subscription's latest replay.
 * @type {(replay: Api.SubscriptionReplay) => View}
 */
export function replayStatus(replay) {
  const { state, waiting, paused_since } = replay;
  const isRunning = state == "running";
  const template = isRunning && waiting ? w.topicReplay.waiting : w.topicReplay.states[state];

  return html`<p>${flagged(state == "failed" ? "warning" : "soft", say(template, replay))}</p>
    ${paused_since ? html`<p>${flagged("warning", say(w.topicReplay.paused, { since: paused_since }))}</p>` : ""}
    ${isRunning || paused_since ? cancelAction(replay) : ""}`;
}
