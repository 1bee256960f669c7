import { html } from "../lit/lit-html.js";
import { go, link, page, path } from "../page.js";
import { facts, flagged, heading, section } from "../parts/controls.js";
import { copyable, loadWithContents, onRequest } from "../parts/jobs/contents.js";
import { ruleOf, scheduleActions } from "../parts/jobs/schedule-forms.js";
import { accountOf, kindOf } from "../parts/jobs/summary.js";
import { table } from "../parts/table.js";
import { count, language, period, text, time, w, word } from "../parts/words.js";
import { cronWarning, lastResult, overdueRun, RUN_STYLE } from "./schedules.js";

/** @type {(at: string, timeZone: string) => string} */
function inZone(at, timeZone) {
  try {
    return new Date(at).toLocaleString(language, { ...RUN_STYLE, hourCycle: "h23", timeZone });
  } catch {
    // The server may know a zone that this browser does not.
    return "–";
  }
}

/** @param {Api.ScheduleDetail} schedule */
function nextRuns({ paused, next, overdue, timezone }) {
  if (paused) return html`<p>${flagged("held", w.paused)}</p>`;
  /** @type {Column<string>[]} */
  const columns = [[timezone, (at) => inZone(at, timezone), "wrap"]];
  if (next.some((at) => time(at, RUN_STYLE) != inZone(at, timezone))) columns.push([w.yourTime, (at) => time(at, RUN_STYLE), "wrap"]);
  return html`${overdue ? html`<p>${overdueRun(overdue)}</p>` : ""}${table(w.nextRuns, next, columns)}`;
}

/** @param {Api.ScheduleContents} contents */
function contentsOf({ input, metadata, unique_key }) {
  const entries = Object.entries(metadata).map(([name, value]) => /** @type {[View, View]} */ ([name, text(value)]));
  return html`${copyable(input)}${facts([[w.uniqueKey, unique_key && text(unique_key)], ...entries])}`;
}

/** @param {Api.ScheduleDetail} schedule */
function settingsOf(schedule) {
  const { queue, name } = schedule;
  const tenant = accountOf(schedule);
  return facts([
    [w.queue, html`<a href=${link("queues", [tenant, queue])}>${queue}</a>`],
    [w.account, tenant],
    [w.kind, kindOf(schedule)],
    [w.group, schedule.group],
    [w.attempts, schedule.max_attempts],
    [w.timeout, schedule.timeout_seconds && period(schedule.timeout_seconds)],
    [w.lifetime, schedule.expires_seconds && period(schedule.expires_seconds)],
    [w.missedRuns, word(w.missedChoices, schedule.missed)],
    [w.overlappingRuns, word(w.overlapChoices, schedule.overlap)],
    [w.skippedRuns, count(schedule.skipped)],
    [w.tabs.jobs, html`<a href=${link("jobs", [], { tenant, queue, schedule: name })}>${w.look}</a>`],
  ]);
}

/** @type {ScreenOf<{ shown: Api.ScheduleDetail }>} */
export const schedule = {
  path: "/schedules/*/*/*",
  tab: "jobs",
  load(get) {
    const [tenant, queue, name] = page.params;
    return { shown: loadWithContents(get, path`/schedules/${tenant}/${queue}/${name}`, (/** @type {Api.ScheduleDetail} */ shown) => shown.revision) };
  },
  view({ shown }) {
    const ofQueue = link("schedules", page.params.slice(0, 2));
    const trail = [[w.tabs.jobs, link("jobs", [])], [w.schedules, link("schedules", [])], [shown.queue, ofQueue]];
    return html`${heading(trail, html`<h1>${shown.name}</h1>`, scheduleActions(shown, "button", () => go(ofQueue)))}
      <div class="story">${ruleOf(shown)}${cronWarning(shown)}</div>
      <div class="cols"><div>
        ${section(w.lastRun, html`<p>${shown.last ? lastResult(shown) : w.notRunYet}</p>`)}
        ${section(w.nextRuns, nextRuns(shown))}
        ${section(w.input, onRequest(shown.revealed, contentsOf))}
      </div><aside>${section(w.schedule, settingsOf(shown))}</aside></div>`;
  },
};
