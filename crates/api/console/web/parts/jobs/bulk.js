// Actions on many jobs. They run on the server, as one operation per account.
import { html } from "../../lit/lit-html.js";
import { page, path, read, withQuery } from "../../page.js";
import { action, notify } from "../controls.js";
import { ask } from "../dialog.js";
import { check, field } from "../forms/fields.js";
import { say, w } from "../words.js";
import { affectedTable, byQueue, childQueues, childrenWarning, matchesByQueue, readChildQueues } from "./affected.js";
import { isDestructive, reporting } from "./forms.js";
import { errorOf, summaryOf } from "./summary.js";

/** The states to which each action applies. @type {[Api.JobAction, string[]][]} */
const ACTIONS = [
  ["run", ["queued", "waiting"]],
  ["replay", ["quarantined"]],
  ["cancel", ["queued", "waiting", "running"]],
  ["discard", ["quarantined"]],
];
const RATE_MAX = 500;

/**
 * The scope of an action: the number of jobs, their queues, their children's queues, the request for each account, and the job itself if
 * only one was selected, or the group that the filter names.
 * @typedef {{ count: number, queues: AffectedQueue[], children: string[] | null, requests: Map<string, object>, only?: Api.JobRow, group?: unknown }} Plan
 */

/** The operations that this page has started or seen running. They stay listed with their result. @type {Set<string>} */
const watched = new Set();

/** @param {Api.Operation[]} operations */
export function watchedOperations(operations) {
  for (const { id, kind, state } of operations) {
    if (kind.endsWith("_jobs") && state == "running") watched.add(id);
  }
  return operations.filter(({ id }) => watched.has(id));
}

/** @param {FieldOptions} [options] */
export function rateField(options) {
  return field(w.atMost, "rate", { min: 1, max: RATE_MAX, ...options });
}

/** @type {(verb: Api.JobAction, rows: Api.JobRow[]) => Promise<Plan>} */
async function planRows(verb, rows) {
  const requests = new Map();
  for (const { account, queue, id } of rows) {
    if (!requests.has(account)) requests.set(account, { jobs: [] });
    requests.get(account).jobs.push({ queue, id });
  }
  const children = isDestructive(verb) ? await readChildQueues(verb, rows) : [];
  return { count: rows.length, queues: byQueue(rows), children, requests, only: rows.length == 1 ? rows[0] : undefined };
}

/**
 * Plans an action on all matches. Thanks to `until`, jobs that arrive after the count are not affected.
 * @type {(verb: Api.JobAction, query: Query) => Promise<Plan>}
 */
async function planMatches(verb, query) {
  const matches = /** @type {Api.JobMatches} */ (await read(withQuery("/job-matches", { ...query, action: verb })));
  const given = Object.fromEntries(Object.entries(query).filter(([, value]) => value));
  const filter = { ...given, tenant: undefined, payload_version: query.payload_version ? Number(query.payload_version) : undefined };
  const requests = new Map(matches.accounts.map(({ account, until }) => [account, { filter, until }]));
  return { count: matches.count, queues: matchesByQueue(matches), children: childQueues(matches.accounts), requests, group: given.group };
}

/** Starts the action, and returns a result notice if it has already completed. @type {(post: Post, verb: Api.JobAction, plan: Plan, rate?: string) => Promise<string>} */
async function start(post, verb, { count, requests }, rate) {
  let done = 0;
  let isCompleted = true;

  for (const [account, request] of requests) {
    const input = { ...request, action: verb, rate: rate ? Number(rate) : undefined };
    const operation = /** @type {Api.Operation} */ (await post(path`/tenants/${account}/job-actions`, input));
    // If the request for a later account fails, a retry must not repeat this account.
    requests.delete(account);
    done += operation.done;
    if (operation.state != "completed") {
      watched.add(operation.id);
      isCompleted = false;
    }
  }

  if (isCompleted) return say(w.jobsDone[verb], { done, total: count });
  // Progress is shown at the top of the screen.
  scrollTo(0, 0);
  return "";
}

/** @type {(verb: Api.JobAction, plan: Plan, clear: () => void) => void} */
function confirm(verb, plan, clear) {
  if (!plan.count) return notify(w.noJobApplies);
  const { queues, only } = plan;
  const title = say(w.manyJobs[verb], plan);
  const danger = isDestructive(verb);
  const isByFilter = [...plan.requests.values()].some((request) => "filter" in request);

  ask({
    title,
    body: () => html`${only && html`<p><span class="mono">${only.id}</span> · ${summaryOf(only)}</p>`}
      ${plan.group ? html`<p>${say(w.onlyGroup, plan)}</p>` : ""}${affectedTable(queues)}
      ${danger ? childrenWarning(plan.children) : ""}
      <p class="soft">${w.jobEffects[verb]} ${w.laterJobsStay} ${verb == "replay" && isByFilter ? w.unwantedStay : ""}</p>
      ${danger ? "" : rateField()}`,
    expect: "selection",
    submit: title,
    dismiss: danger ? w.keepJobs : undefined,
    danger,
    async run({ rate }, { post }) {
      const result = await start(post, verb, plan, rate);
      clear();
      return result;
    },
  });
}

/** Renders the buttons for the actions that apply to a selection. @type {(selected: Selected<Api.JobRow>, filter: Query) => View} */
export function bulkActions({ rows, isAll, clear }, filter) {
  return ACTIONS.map(([verb, states]) => {
    const chosen = rows.filter((row) => states.includes(row.state));
    // Without a state filter, other pages may hold jobs in any state.
    if (!chosen.length && !(isAll && !filter.state)) return "";
    return action(`${w[verb]}…`, reporting(async () => confirm(verb, await (isAll ? planMatches(verb, filter) : planRows(verb, chosen)), clear)));
  });
}

/** Opens the dialog that replays a quarantine group, and optionally the other groups with the same error. @param {Api.QuarantineGroup} group */
export async function replayGroup(group) {
  const reason = errorOf(group);
  const { tenant, queue } = page.query;
  // An unavailable partition must not prevent the replay of this group.
  const all = await planMatches("replay", { tenant, queue, reason }).catch(() => null);
  const others = all && all.count > group.count ? say(w.allWithError, { count: all.count, reason }) : "";

  ask({
    title: say(w.manyJobs.replay, group),
    body: (typed) => html`<p class="soft">${w.jobEffects.replay} ${w.laterJobsStay} ${w.unwantedStay}</p>${others && check(others, "all")}
      ${affectedTable(all && typed.all ? all.queues : [group])}${rateField({ value: 50, required: true })}`,
    expect: "selection",
    submit: others ? w.replay : say(w.manyJobs.replay, group),
    run(typed, { post }) {
      if (all && typed.all) return start(post, "replay", all, typed.rate);
      return post(path`/tenants/${group.account}/quarantine/${group.queue}/replay`, { ...group.replay, rate: Number(typed.rate) });
    },
  });
}
