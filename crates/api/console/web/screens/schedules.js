import { html } from "../lit/lit-html.js";
import { link, page } from "../page.js";
import { action, chip, empty, flagged, heading, pager, search } from "../parts/controls.js";
import { newSchedule, ruleOf, scheduleActions } from "../parts/jobs/schedule-forms.js";
import { accountOf, jobState } from "../parts/jobs/summary.js";
import { table, unseen } from "../parts/table.js";
import { say, time, w } from "../parts/words.js";

/** The format of run times. It includes the time zone, which may differ from the schedule's. @type {Intl.DateTimeFormatOptions} */
export const RUN_STYLE = { year: "numeric", month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit", timeZoneName: "short" };

/** @param {Api.ScheduleRow} schedule */
export function lastResult({ account, tenant, queue, last }) {
  if (!last) return "–";
  const at = time(last.at, { ...RUN_STYLE, year: undefined });
  if (!last.state) return at;
  return html`<a href=${link("jobs", [tenant ?? account, queue, last.job_id])}>${jobState(last.state)}</a> <span class="soft">${at}</span>`;
}

/** @param {Api.ScheduleRow} schedule */
export function cronWarning({ warning }) {
  if (!warning) return null;
  const { either, both, advice = [] } = warning;
  const texts = either && either != both ? [...advice, say(w.ambiguousCron, { either, both })] : advice;
  return texts.map((text) => html`<p>${flagged("warning", text)}</p>`);
}

/** @param {Api.OverdueRun} overdue */
export function overdueRun({ at, cause }) {
  return flagged("warning", say(w.overdueRun, { at: at && time(at, RUN_STYLE), cause }));
}

/** @param {Api.ScheduleRow} schedule */
function nextRun({ paused, next, overdue }) {
  if (overdue) return overdueRun(overdue);
  return paused ? flagged("held", w.paused) : time(next[0], RUN_STYLE);
}

/** @param {Api.ScheduleRow} schedule */
function nameCell(schedule) {
  const { queue, name } = schedule;
  return html`<a href=${link("schedules", [accountOf(schedule), queue, name])}>${name}</a>${cronWarning(schedule)}
    <div class="narrow soft"><p>${queue} · ${accountOf(schedule)} · ${ruleOf(schedule)}</p><p>${w.nextRun}: ${nextRun(schedule)}</p>
      <p>${w.lastRun}: ${schedule.last?.state ? jobState(schedule.last.state) : "–"}</p></div>`;
}

/** Returns the account and queue: from the path of a queue's list, or else from the filters. @param {Values} query */
function scopeOf(query) {
  return { tenant: page.params[0] || query.tenant, queue: page.params[1] ?? query.queue };
}

/** @type {(list: Api.ScheduleList, query: Values) => View} */
function results(list, query) {
  const { tenant, queue } = scopeOf(query);
  if (!list.total && query.text) return empty(w.noMatch);
  if (!list.total && (tenant || queue)) return empty(w.noSchedules);
  if (!list.total) return empty(w.noSchedules, w.fromShell, "holdfast queue create exports\nholdfast schedule set exports/nightly --cron @daily --kind export");

  return html`${table(w.schedules, list.schedules, [
    [w.name, nameCell, "wrap"],
    [w.queue, (row) => html`<a class="plain" href=${link("queues", [accountOf(row), row.queue])}>${row.queue}</a>
      <small>${accountOf(row)}</small>`, "wrap w3"],
    [w.repeats, ruleOf, "wrap w2"],
    [w.nextRun, nextRun, "wrap w3"],
    [w.lastRun, lastResult, "wrap w3"],
    [unseen(w.actions), (row) => html`<span class="row tools short">${scheduleActions(row, "act")}</span>`],
  ])}${pager(say(w.nSchedules, list), !!list.next && { after: list.next })}`;
}

/** @type {ScreenOf<{ list: Api.ScheduleList }>} */
export const schedules = {
  path: "/schedules",
  tab: "jobs",
  load: (get, query, max_age) => ({ list: get("/schedules", { ...scopeOf(query), text: query.text, after: query.after, max_age }) }),
  view({ list }, query) {
    const { tenant, queue } = scopeOf(query);
    const trail = [[w.tabs.jobs, link("jobs", [])]];
    if (page.params[1]) trail.push([w.schedules, link("schedules", [])], [queue, link("queues", [tenant, queue])]);
    const tools = [chip("tenant", query.tenant), chip("queue", query.queue), search(w.filterByName), action(w.newSchedule, () => newSchedule(tenant, queue))];
    return html`${heading(trail, html`<h1>${w.schedules}</h1>`, tools)}${results(list, query)}`;
  },
};

export const queueSchedules = { ...schedules, path: "/schedules/*/*" };
