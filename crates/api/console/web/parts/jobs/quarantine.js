// The quarantined jobs, grouped by error, and the replay of a group.
import { html } from "../../lit/lit-html.js";
import { link, page, path, read } from "../../page.js";
import { action, flagged, listEnd, notify, section } from "../controls.js";
import { ask } from "../dialog.js";
import { check } from "../forms/fields.js";
import { outcome } from "../outcome.js";
import { table, unseen } from "../table.js";
import { count, say, span, w } from "../words.js";
import { affectedTable } from "./affected.js";
import { planMatches, rateField, startAction } from "./bulk.js";
import { accountOf, errorOf, kindOf, needsAccounts } from "./summary.js";

/** Maximum number of groups that the server lists on all pages. */
const GROUPS_LISTED_MAX = 10_000;
/** Jobs per second that the dialog proposes for a replay. */
const DEFAULT_RATE = 50;
/** Interval at which a replay that this page has started is checked for its end. */
const POLL_MILLIS = 1000;

/** @param {Api.QuarantineGroup} group */
function replayAddress({ account, queue }) {
  return path`/tenants/${account}/quarantine/${queue}/replay`;
}

/** Words the outcome of a replay that has ended. @param {Api.BulkReplay} replay */
function outcomeOf({ status, replayed, to_replay, skipped, skipped_by_reason }) {
  const result = outcome({ done: replayed, total: to_replay + skipped, skipped, skipped_by_reason }, { template: w.jobsDone.replay });
  return status == "completed" ? result : `${w.replayStopped} ${result}`;
}

/** Waits for the end of a replay, and shows its outcome. @type {(address: string, replay: Api.BulkReplay) => Promise<void>} */
async function reportEnd(address, { started }) {
  /** @type {Api.BulkReplay} */
  let replay;
  do {
    await new Promise((resolve) => setTimeout(resolve, POLL_MILLIS));
    replay = await read(address);
    if (replay.started != started) return;
  } while (replay.status == "running");

  notify(outcomeOf(replay));
  page.refresh(true);
}

/** Starts the replay of a group, and returns the notice. @type {(post: Post, group: Api.QuarantineGroup, rate: string) => Promise<string>} */
async function startReplay(post, group, rate) {
  const address = replayAddress(group);
  const replay = /** @type {Api.BulkReplay} */ (await post(address, { ...group.replay, rate: Number(rate) }));
  if (replay.status != "running") return outcomeOf(replay);

  reportEnd(address, replay).catch(() => notify(w.replayOutcomeUnknown));
  return w.replayStarted;
}

/** Opens the dialog that replays a group, and optionally the other groups with the same error. @param {Api.QuarantineGroup} group */
async function replayGroup(group) {
  const reason = errorOf(group);
  const { tenant, queue } = page.query;
  // An unavailable partition must not prevent the replay of this group.
  const all = await planMatches("replay", { tenant, queue, reason }).catch(() => null);
  const others = all && all.count > group.count ? say(w.allWithError, { count: all.count, reason }) : "";

  ask({
    title: say(w.manyJobs.replay, group),
    body: (typed) => html`<p class="soft">${w.jobEffects.replay} ${w.laterJobsStay} ${w.unwantedStay}</p>${others && check(others, "all")}
      ${affectedTable(all && typed.all ? all.queues : [group])}${rateField({ value: DEFAULT_RATE, required: true })}`,
    // The request holds the group's size, and the time of its last job.
    expect: "selection",
    submit: others ? w.replay : say(w.manyJobs.replay, group),
    run: (typed, { post }) => (all && typed.all ? startAction(post, "replay", all, typed.rate) : startReplay(post, group, typed.rate)),
  });
}

/** @type {(group: Api.QuarantineGroup, replay: Api.ReplayProgress) => void} */
function stopReplay(group, { started }) {
  ask({
    title: `${w.stopReplay}: ${group.queue}`,
    expect: { started },
    body: () => html`<p>${[errorOf(group), group.kind].filter(Boolean).join(" · ")}</p><p class="soft">${w.stopReplayEffect}</p>`,
    submit: w.stop,
    run: async (_, { write }) => outcomeOf(await write("DELETE", replayAddress(group))),
  });
}

/** @param {Api.QuarantineGroup} group */
function replayTool(group) {
  const { replaying } = group;
  if (replaying) {
    const progress = say(w.progress, { done: replaying.replayed, total: replaying.to_replay });
    return html`<span class="short">${progress}</span>${action(w.stop, () => stopReplay(group, replaying), "act")}`;
  }
  if (!group.replay || group.is_behind_replay) return "";
  return action(`${w.replay}…`, () => replayGroup(group), "act");
}

/** @param {Api.QuarantineGroup} group */
function groupTools(group) {
  const { queue, kind, payload_version } = group;
  const members = link("jobs", [], { tenant: accountOf(group), queue, state: "quarantined", reason: errorOf(group), kind, payload_version });
  return html`<span class="row tools"><a class="act" href=${members}>${w.look}</a>${replayTool(group)}</span>`;
}

/** Renders a page of groups, or nothing if no job is in quarantine. @param {Api.QuarantineGroups} quarantine */
export function quarantineSection({ groups, total_groups, next }) {
  if (!total_groups) return "";

  const hasAccounts = needsAccounts(groups);
  /** @param {Api.QuarantineGroup} group */
  const placeOf = (group) => [group.kind && kindOf(group), group.queue, hasAccounts && accountOf(group)].filter(Boolean).join(" · ");

  return section(w.quarantined, html`${table(w.quarantined, groups, [
    [w.error, (group) => html`${flagged("warning", errorOf(group) ?? "–")} <span class="narrow soft">${placeOf(group)}</span>
      ${group.is_behind_replay ? html`<p class="soft">${w.behindReplay}</p>` : ""}`, "wrap"],
    [w.kind, kindOf, "wrap w3"],
    [w.queue, (group) => html`${group.queue}${hasAccounts ? html` <small>${accountOf(group)}</small>` : ""}`, "wrap w3"],
    [w.tabs.jobs, (group) => count(group.count), "n"],
    [w.oldest, (group) => span(group.since_seconds), "n w3"],
    [unseen(w.actions), groupTools],
  ])}${listEnd({ shown: groups.length, total: total_groups, next, key: "after_quarantine" })}
    ${!next && total_groups > GROUPS_LISTED_MAX ? html`<p class="note">${w.filterForMoreGroups}</p>` : ""}`);
}
