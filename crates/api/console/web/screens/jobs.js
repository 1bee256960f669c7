import { html } from "../lit/lit-html.js";
import { link, may, page } from "../page.js";
import { action, chip, empty, narrow, pager, search, section, tabs } from "../parts/controls.js";
import { bulkActions, watchedOperations } from "../parts/jobs/bulk.js";
import { newJob } from "../parts/jobs/forms.js";
import { quarantineSection } from "../parts/jobs/quarantine.js";
import { accountOf, cautionsOf, errorOf, excerptsOf, failureOf, jobState, needsAccounts, runningSeconds, summaryOf, waitOf } from "../parts/jobs/summary.js";
import { isRevealed, revealToggle } from "../parts/reveal.js";
import { selection } from "../parts/selection.js";
import { table } from "../parts/table.js";
import { say, span, text, w, word } from "../parts/words.js";
import { operationTable } from "./activity.js";

/** @type {Api.JobState[]} */
const UNFINISHED = ["queued", "running", "waiting", "quarantined"];
/** Minimum interval between costly requests. Searching inputs and counting matches read many jobs. */
const COSTLY_MILLIS = 10_000;

/** A page of jobs. `total` counts the unfinished matches on all pages, if that is known. @typedef {Api.JobList & { total?: number }} Listed */

/** @param {Values} query */
function filterOf({ tenant, queue, state, wait, kind, group, schedule, unread, reason, payload_version, text, input }) {
  return { tenant, queue, state, wait, kind, group, schedule, unread, reason, payload_version, text: text?.trim(), input };
}

/**
 * Requests a page of jobs, with running jobs longest first. The default order applies to its own cursors.
 * @type {(get: Get, query: Query) => Promise<unknown>}
 */
function getJobs(get, query) {
  if (query.state != "running" || /^\d/.test(`${query.after}`)) return get("/jobs", query);
  return get("/jobs", { ...query, sort: "longest_running" });
}

/** @type {{ question?: string, version?: string, at: number, answer?: unknown }} */
let costly = { at: 0 };

/** @type {(get: Get, query: Values, maxAge?: number) => Promise<Listed>} */
async function loadList(get, query, max_age) {
  const filter = filterOf(query);
  const { after } = query;
  const reveal = isRevealed() || undefined;
  // With a search of inputs, this list only supplies the counts, so it must not reveal its jobs.
  const list = /** @type {Api.JobList} */ (await getJobs(get, { ...filter, input: "", after: filter.input ? "" : after, reveal: filter.input ? undefined : reveal, max_age }));

  /**
   * Returns a cached response. Reloads after the user's own change, or after `COSTLY_MILLIS` if the jobs have changed.
   * @type {(to: string, asked: Query) => Promise<unknown>}
   */
  async function getCostly(to, asked) {
    const question = JSON.stringify([to, asked]);
    const version = JSON.stringify([list.counts, list.jobs.map((job) => [job.id, job.state, job.attempt, errorOf(job)])]);
    const isOutdated = version != costly.version && Date.now() - costly.at > COSTLY_MILLIS;
    if (!max_age || question != costly.question || isOutdated) costly = { question, version, answer: await get(to, asked), at: Date.now() };
    return costly.answer;
  }

  if (filter.input) return { .../** @type {Api.JobList} */ (await getCostly("/jobs", { ...filter, after, reveal })), counts: list.counts };
  if (!may("operator") || !(list.next || after) || list.missing_partitions) return list;

  const states = UNFINISHED.filter((state) => !filter.state || state == filter.state);
  const total = states.reduce((sum, state) => sum + list.counts[state], 0);
  const isNarrowed = Object.values({ ...filter, tenant: "", queue: "", state: "" }).some(Boolean);
  if (!total || !isNarrowed) return { ...list, total };
  const matches = /** @type {Api.JobMatches} */ (await getCostly("/job-matches", filter));
  return { ...list, total: matches.count };
}

/** @type {() => Column<Api.JobRow>[]} */
const stateColumns = () => [
  [w.state, (job) => jobState(job.state), "short"],
  [w.waitsFor, (job) => waitOf(job) || "–", "wrap w2"],
];

/** @type {() => Column<Api.JobRow>[]} */
const runningColumns = () => [
  [w.worker, (job) => text(job.running?.worker), "wrap w2"],
  [w.runningFor, (job) => span(runningSeconds(job)), "n"],
];

/** @type {(job: Api.JobRow, hasAccount: boolean) => View} */
function jobCell(job, hasAccount) {
  const cautions = cautionsOf(job);
  return html`<a class="mono" href=${link("jobs", [accountOf(job), job.queue, job.id])}>${job.id}</a>${cautions && html`<p class="warning">${cautions}</p>`}
    <span class="compact soft">${hasAccount ? `${accountOf(job)} · ` : ""}${summaryOf(job)}</span>`;
}

/** @type {(list: Listed, query: Values) => View} */
function jobTable(list, query) {
  /** @type {(label: string | null | undefined, more: Query) => View} */
  const only = (label, more) => (label ? html`<a class="plain" href=${link("jobs", [], { ...query, after: "", after_quarantine: "", ...more })}>${label}</a>` : "–");
  const key = (/** @type {Api.JobRow} */ job) => `${job.account}/${job.queue}/${job.id}`;

  const hasAccounts = needsAccounts(list.jobs);

  /** @type {Column<Api.JobRow>[]} */
  const groupColumns = list.jobs.some((job) => job.group) ? [[w.group, ({ group }) => only(group, { group }), "wrap w2"]] : [];

  /** @type {Column<Api.JobRow>[]} */
  const columns = [
    [w.job, (job) => jobCell(job, hasAccounts), "wrap"],
    [w.kind, ({ kind }) => only(kind, { kind }), "w2"],
    ...groupColumns,
    [w.queue, (job) => html`${only(job.queue, { tenant: accountOf(job), queue: job.queue })}${hasAccounts ? html` <small>${accountOf(job)}</small>` : ""}`, "w2"],
    ...(query.state == "running" ? runningColumns() : stateColumns()),
    [w.attempt, (job) => say(w.progress, { done: job.attempt, total: job.max_attempts }), "n w3"],
    [w.age, (job) => span(job.age_seconds), "n w3"],
    [w.lastError, (job) => only(failureOf(job), { reason: errorOf(job) }), "wrap w2"],
  ];

  const selectable = list.jobs.filter((job) => may("operator") && UNFINISHED.includes(job.state));
  const picks = selection("jobs", selectable, { key, label: (job) => job.id, total: list.total, hasMore: Boolean(list.next || query.after) });
  const [head, checkBox, classes] = picks.column;
  if (selectable.length) columns.unshift([head, (job) => (selectable.includes(job) ? checkBox(job) : ""), classes]);

  const detail = isRevealed() ? excerptsOf : undefined;
  return html`${table(w.tabs.jobs, list.jobs, columns, { key, detail })}${picks.bar((selected) => bulkActions(selected, filterOf(query)))}`;
}

/**
 * Renders a search that applies on Enter instead of on each key: the server reads inputs from disk, and a group matches only as a whole.
 * @type {(label: string, key: string, query: Values) => View}
 */
function searchOnEnter(label, key, query) {
  const apply = (/** @type {On<HTMLInputElement>} */ { currentTarget }) => narrow({ [key]: currentTarget.value });
  const reset = (/** @type {On<HTMLInputElement>} */ event) => event.currentTarget.value || apply(event);
  return html`<input type="search" aria-label=${label} placeholder=${`${label} (Enter)`} maxlength="1024" spellcheck="false"
    .value=${query[key] ?? ""} @change=${apply} @input=${reset}>`;
}

/** @param {Values} query */
function filterChips(query) {
  const { wait, payload_version, schedule, unread } = query;
  return [
    ...["tenant", "queue", "kind", "reason"].map((key) => chip(key, query[key])),
    chip("wait", wait && word(w.waitReasons, wait)),
    chip("payload_version", payload_version && `${w.payloadVersion} ${payload_version}`),
    chip("schedule", schedule && `${w.schedule} ${schedule}`),
    chip("unread", unread && w.unreadMessages),
  ];
}

/** @type {(list: Listed, query: Values) => View} */
function results(list, query) {
  const footer = pager(say(query.input ? w.inputsSearched : w.remembers, list), !!list.next && { after: list.next });
  if (list.jobs.length) return html`${jobTable(list, query)}${footer}`;
  if (list.next) return html`${empty(w.noJobYet, w.searchOlderJobs)}${footer}`;
  if (Object.values({ ...list.counts, ...filterOf(query), state: "" }).some(Boolean)) return html`${empty(w.noMatch)}${footer}`;
  return empty(w.noJobs, w.fromShell, `holdfast queue create exports\nholdfast jobs submit exports/export-42 --kind export --payload '{}'`);
}

/** @type {ScreenOf<{ list: Listed, quarantine: Api.QuarantineGroups, running: Api.OperationList }>} */
export const jobs = {
  path: "/jobs",
  tab: "jobs",
  load: (get, query, max_age) => ({
    list: loadList(get, query, max_age),
    quarantine: get("/quarantine", { tenant: query.tenant, queue: query.queue, after: query.after_quarantine, max_age }),
    running: get("/operations", { tenant: query.tenant, max_age }),
  }),
  view({ list, quarantine, running }, query) {
    const operations = watchedOperations(running.operations);
    const states = /** @type {Api.JobState[]} */ (Object.keys(w.jobStates));
    const choices = states.map((state) => /** @type {Choice} */ ([state, w.jobStates[state], list.counts[state]]));
    // The quarantine cannot be filtered by these, so its groups would include other jobs.
    const showsQuarantine = !(query.schedule || query.group || query.unread);
    return html`<div class="row head"><h1>${w.tabs.jobs}</h1><div class="row end">
        <a class="button" href=${link("schedules", [], { tenant: query.tenant, queue: query.queue })}>${w.schedules}</a>
        ${action(w.newJob, () => newJob(query))}</div></div>
      ${operations.length ? section(w.operations, operationTable(operations)) : ""}
      ${showsQuarantine ? quarantineSection(quarantine) : ""}
      <section aria-label=${w.tabs.jobs}>
        <div class="row bar">${tabs(w.state, "state", [["", w.all], ...choices])}
          <div class="row">${search(w.jobId)}${searchOnEnter(w.group, "group", query)}
            ${page.session?.reads_bodies ? searchOnEnter(w.searchInputs, "input", query) : ""}${revealToggle(w.showInputs, w.hideInputs)}</div></div>
        <div class="row">${filterChips(query)}</div>
        ${results(list, query)}</section>`;
  },
};
