import { html } from "../lit/lit-html.js";
import { call, link, path, post } from "../page.js";
import { action, chip, empty, flagged, pager, search, section, tabs } from "../parts/controls.js";
import { ask, field } from "../parts/dialog.js";
import { table, unseen } from "../parts/table.js";
import { count, say, span, w } from "../parts/words.js";

/** The sign of a job's state, or of an attempt's outcome. @type {Partial<Values>} */
export const SIGNS = { quarantined: "warning", failed: "warning", lost: "warning", succeeded: "done" };

/** @type {(state: Api.JobState) => View} */
export const jobState = (state) => flagged(SIGNS[state] ?? "soft", w.jobStates[state].toLowerCase());

/** @type {(job: { kind?: string | null, payload_version: number }) => string} */
export const kindOf = (job) => (job.kind ? say(w.kindVersion, job) : "–");

/** @type {(group: Api.QuarantineGroup) => string} */
const jobsOf = ({ account, tenant, queue, reason, kind, payload_version }) =>
  link("jobs", [], { tenant: tenant ?? account, queue, state: "quarantined", reason, kind, payload_version });

/** @type {(group: Api.QuarantineGroup) => View} */
const replayOf = (group) => {
  const to = path`/tenants/${group.account}/quarantine/${group.queue}/replay`;
  if (group.replaying) return html`${say(w.progress, { done: group.replaying.replayed, total: group.replaying.to_replay })}
    ${action(w.stop, () => ask({ title: w.stopReplay, submit: w.stop, run: () => call("DELETE", to) }), "act")}`;
  return group.replay && action(`${w.replay}…`, () => ask({
    title: say(w.replayJobs, group),
    body: () => field(w.atMost, "rate", { value: 50, min: 1, max: 500, required: true }),
    submit: say(w.replayJobs, group),
    run: ({ rate }) => post(to, { ...group.replay, rate: +rate }),
  }), "act");
};

/** @type {ScreenOf<{ list: Api.JobList, quarantine: Api.QuarantineGroups }>} */
export const jobs = {
  path: "/jobs",
  tab: "jobs",
  load: (get, { tenant, queue, state, kind, reason, payload_version, text, after }, max_age) => ({
    list: get("/jobs", { tenant, queue, state, kind, reason, payload_version, text, after, max_age }),
    quarantine: get("/quarantine", { tenant, queue, max_age }),
  }),
  view: ({ list, quarantine }, query) => {
    const filters = ["tenant", "queue", "kind", "reason", "payload_version"].filter((key) => query[key]);
    const states = /** @type {Api.JobState[]} */ (Object.keys(w.jobStates));
    const only = (/** @type {Query} */ more) => link("jobs", [], { ...query, after: "", ...more });
    return html`<h1 class="sr">${w.tabs.jobs}</h1>
      ${quarantine.groups.length ? section(w.quarantined, table(w.quarantined, quarantine.groups, [
        [w.reason, (group) => flagged("warning", group.reason ?? "–"), "wrap"],
        [w.kind, kindOf, "w3"],
        [w.queue, (group) => group.queue, "w2"],
        [w.tabs.jobs, (group) => count(group.count), "n"],
        [w.oldest, (group) => span(group.since_seconds), "n w3"],
        [unseen(w.actions), (group) => html`<span class="row tools"><a class="act" href=${jobsOf(group)}>${w.look}</a>${replayOf(group)}</span>`],
      ])) : ""}
      ${section(w.tabs.jobs, list.jobs.length ? html`${table(w.tabs.jobs, list.jobs, [
        [w.job, (job) => html`<a class="mono" href=${link("jobs", [job.tenant ?? job.account, job.queue, job.id])}>${job.id}</a>`, "wrap"],
        [w.kind, (job) => (job.kind ? html`<a class="plain" href=${only({ kind: job.kind })}>${job.kind}</a>` : "–"), "w2"],
        [w.queue, (job) => html`<a class="plain" href=${only({ tenant: job.tenant ?? job.account, queue: job.queue })}>${job.queue}</a>`, "w3"],
        [w.state, (job) => jobState(job.state)],
        [w.attempt, (job) => say(w.progress, { done: job.attempt, total: job.max_attempts }), "n w3"],
        [w.age, (job) => span(job.age_seconds), "n w3"],
        [w.reason, (job) => job.reason ?? "–", "w2"],
      ], { key: (job) => job.account + job.queue + job.id })}${pager(say(w.remembers, list), !!list.next && { after: list.next })}`
      : states.some((state) => list.counts[state]) || filters.length ? empty(w.noMatch)
      : empty(w.noJobs, w.fromShell, `holdfast queue create exports\nholdfast jobs submit exports/export-42 --kind export --payload '{}'`),
      html`${tabs(w.state, "state", [["", w.all], ...states.map((state) => /** @type {Choice} */ ([state, w.jobStates[state], list.counts[state]]))])}
        ${filters.map((key) => chip(key, query[key]))}
        ${search(w.jobId)}`)}`;
  },
};
