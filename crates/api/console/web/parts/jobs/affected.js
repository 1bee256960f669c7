// The queues that an action on jobs will touch, for its dialog.
import { html } from "../../lit/lit-html.js";
import { read, withQuery } from "../../page.js";
import { table } from "../table.js";
import { count, say, w } from "../words.js";
import { readParts } from "./parts.js";

/** Maximum number of rows before the table scrolls, so that the dialog's title and buttons stay in view. */
const ROWS_IN_VIEW = 7;
/** Maximum number of ids in one query, which keeps its URL short. */
const QUERY_IDS_MAX = 40;

/** Counts jobs by queue. @type {(jobs: { account: string, tenant?: string | null, queue?: string | null }[]) => AffectedQueue[]} */
export function byQueue(jobs) {
  /** @type {Map<string, AffectedQueue>} */
  const queues = new Map();
  for (const { account, tenant, queue } of jobs) {
    const key = `${account}/${queue}`;
    queues.set(key, { account, tenant, queue, count: (queues.get(key)?.count ?? 0) + 1 });
  }
  return [...queues.values()];
}

/** Lists the match counts by queue. @type {(matches: Api.JobMatches) => AffectedQueue[]} */
export function matchesByQueue({ accounts }) {
  return accounts.flatMap(({ account, tenant, queues }) => queues.map((counted) => ({ account, tenant, ...counted })));
}

/**
 * Returns the queues whose children are cancelled with the matches.
 * @type {(accounts: Api.AccountMatches[]) => string[]}
 */
export function childQueues(accounts) {
  return [...new Set(accounts.flatMap(({ account, tenant, child_queues }) => (child_queues ?? []).map((queue) => `${queue} (${tenant ?? account})`)))];
}

/**
 * Fetches the child queues of the selected jobs. Returns null on failure.
 * @type {(action: Api.JobAction, jobs: Api.JobRow[]) => Promise<string[] | null>}
 */
export async function readChildQueues(action, jobs) {
  const accounts = [];
  for (const { account, queue } of byQueue(jobs)) {
    const ids = jobs.filter((job) => job.account == account && job.queue == queue).map((job) => job.id);
    while (ids.length) {
      const query = { action, tenant: account, queue, ids: ids.splice(0, QUERY_IDS_MAX).join(",") };
      const matches = /** @type {Api.JobMatches | null} */ (await read(withQuery("/job-matches", query)).catch(() => null));
      if (!matches) return null;
      accounts.push(...matches.accounts);
    }
  }

  return childQueues(accounts);
}

/** Returns a warning that names the queues in which children are cancelled too. @param {string[] | null} queues */
export function childrenWarning(queues) {
  if (queues?.length == 0) return "";
  return queues ? say(w.childrenCancelledIn, { queues: queues.join(", ") }) : w.anyChildrenCancelled;
}

/** Reads the children of a job that are in one of these states. @type {(job: Api.JobDetail, states: (keyof Api.ChildCounts)[]) => Promise<Child[]>} */
export async function readChildren(job, states) {
  if (!states.some((state) => job.children?.[state])) return [];
  const children = (await readParts(job, "child")).filter((child) => states.some((state) => state == child.state));
  return children.map(({ queue, id }) => ({ account: job.account, tenant: job.tenant, queue, id }));
}

/** Renders the warning for an action that cancels a job's unfinished children, if it has any. @param {Api.JobDetail} job */
export async function cancelledChildren(job) {
  const children = await readChildren(job, ["queued", "running", "waiting"]);
  return children.length ? html`<p class="warning">${w.childrenCancelled}</p>${affectedTable(byQueue(children))}` : "";
}

/** Lists every queue, the largest count first. @param {AffectedQueue[]} queues */
export function affectedTable(queues) {
  const rows = table(w.affectedQueues, queues.toSorted((a, b) => b.count - a.count), [
    [w.queue, ({ queue }) => queue, "wrap"],
    [w.account, ({ account, tenant }) => tenant ?? account, "wrap soft"],
    [w.tabs.jobs, (row) => count(row.count), "n"],
  ], { isStatic: true });
  return queues.length > ROWS_IN_VIEW ? html`<div class="scrolls" role="group" aria-label=${w.affectedQueues} tabindex="0">${rows}</div>` : rows;
}
