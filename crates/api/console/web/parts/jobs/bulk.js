// Actions on many jobs. They run on the server, as one operation per account.
import { html } from "../../lit/lit-html.js";
import { path, read, withQuery } from "../../page.js";
import { action, notify } from "../controls.js";
import { ask } from "../dialog.js";
import { field } from "../forms/fields.js";
import { outcome } from "../outcome.js";
import { say, w } from "../words.js";
import { affectedTable, byQueue, childQueues, childrenWarning, matchesByQueue, readChildQueues } from "./affected.js";
import { reporting } from "./forms.js";
import { summaryOf } from "./summary.js";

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

/** @param {Api.JobAction} verb */
function isDestructive(verb) {
  return verb == "cancel" || verb == "discard";
}

/** @param {FieldOptions} [options] */
export function rateField(options) {
  return field(w.atMost, "rate", { min: 1, max: RATE_MAX, ...options });
}

/** @type {(verb: Api.JobAction, rows: Api.JobRow[]) => Promise<Plan>} */
async function planRows(verb, rows) {
  const requests = new Map();
  for (const { account, queue, id, state, epoch, wait_id } of rows) {
    if (!requests.has(account)) requests.set(account, { jobs: [] });
    // The server skips a job that is no longer as the list has shown it.
    requests.get(account).jobs.push({ queue, id, state, epoch, wait_id });
  }
  const children = isDestructive(verb) ? await readChildQueues(verb, rows) : [];
  return { count: rows.length, queues: byQueue(rows), children, requests, only: rows.length == 1 ? rows[0] : undefined };
}

/**
 * Plans an action on all matches. Thanks to `until`, jobs that arrive after the count are not affected.
 * @type {(verb: Api.JobAction, query: Query) => Promise<Plan>}
 */
export async function planMatches(verb, query) {
  const matches = /** @type {Api.JobMatches} */ (await read(withQuery("/job-matches", { ...query, action: verb })));
  const given = Object.fromEntries(Object.entries(query).filter(([, value]) => value));
  const payload_version = query.payload_version ? Number(query.payload_version) : undefined;
  const filter = { ...given, tenant: undefined, payload_version, unread: query.unread == "true" || undefined };
  const requests = new Map(matches.accounts.map(({ account, until }) => [account, { filter, until }]));
  return { count: matches.count, queues: matchesByQueue(matches), children: childQueues(matches.accounts), requests, group: given.group };
}

/** Words what the operations of one action have done so far. @type {(verb: Api.JobAction, operations: Api.Operation[], total: number) => string} */
export function outcomeOfAll(verb, operations, total) {
  const sum = (/** @type {"done" | "requested" | "skipped"} */ field) => operations.reduce((n, operation) => n + (operation[field] ?? 0), 0);

  /** @type {Record<string, number>} */
  const skipped_by_reason = {};
  for (const [reason, n] of operations.flatMap((operation) => Object.entries(operation.skipped_by_reason ?? {}))) {
    skipped_by_reason[reason] = (skipped_by_reason[reason] ?? 0) + n;
  }

  const result = { done: sum("done"), requested: sum("requested"), skipped: sum("skipped"), skipped_by_reason, total };
  return outcome(result, { template: w.jobsDone[verb], requested: w.cancelsRequested });
}

/** Starts the action, and returns its outcome if it has already completed. @type {(post: Post, verb: Api.JobAction, plan: Plan, rate?: string) => Promise<string>} */
export async function startAction(post, verb, { count, requests }, rate) {
  /** @type {Api.Operation[]} */
  const operations = [];
  for (const [account, request] of requests) {
    operations.push(await post(path`/tenants/${account}/job-actions`, { ...request, action: verb, rate: Number(rate) || undefined }));
  }
  if (operations.every(({ state }) => state == "completed")) return outcomeOfAll(verb, operations, count);

  // Progress is shown at the top of the screen.
  for (const { id } of operations) watched.add(id);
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
  const notes = [!danger && w.jobEffects[verb], isByFilter ? w.laterJobsStay : w.changedJobsStay, verb == "replay" && isByFilter && w.unwantedStay];

  ask({
    title,
    body: () => html`${only && html`<p><span class="mono">${only.id}</span> · ${summaryOf(only)}</p>`}
      ${plan.group ? html`<p>${say(w.onlyGroup, plan)}</p>` : ""}${affectedTable(queues)}
      <p class="soft">${notes.filter(Boolean).join(" ")}</p>${danger ? "" : rateField()}`,
    consequences: danger ? [w.jobEffects[verb], childrenWarning(plan.children)] : [],
    expect: "selection",
    submit: title,
    dismiss: danger ? w.keepJobs : undefined,
    danger,
    async run({ rate }, { post }) {
      const result = await startAction(post, verb, plan, rate);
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
