import { html } from "../lit/lit-html.js";
import { call, go, link, page, path, post } from "../page.js";
import { action, empty, flagged, heading, pager, toggle } from "../parts/controls.js";
import { area, ask, field } from "../parts/dialog.js";
import { table, unseen } from "../parts/table.js";
import { count, period, say, time, w } from "../parts/words.js";

const address = () => path`/tenants/${page.params[0]}/schedules/${page.params[1]}`;

/** @type {(at: string) => string} */
const tick = (at) => time(at, { dateStyle: "medium", timeStyle: "medium" });

const create = () => {
  const at = address(), isFifo = at.endsWith(".fifo");
  ask({
    title: w.newSchedule,
    body: () => html`${field(w.name, "name", { required: true })}
      <div class="row">${field("Cron", "cron", { value: "0 3 * * *", required: true })}
        ${field(w.timezone, "timezone", { value: Intl.DateTimeFormat().resolvedOptions().timeZone, required: true })}</div>
      ${field(w.kind, "kind")}${area(w.input, "body")}${isFifo ? field(w.group, "group", { required: true }) : ""}`,
    submit: w.create,
    run: async ({ name, ...typed }) => {
      const to = at + path`/${name}`;
      // PUT would replace a schedule of this name.
      await call("GET", to).then(() => Promise.reject({ message: w.nameTaken }), (failure) => failure.status == 404 || Promise.reject(failure));
      await call("PUT", to, Object.fromEntries(Object.entries(typed).filter(([, value]) => value)));
    },
  });
};

/** @type {(schedule: Api.Schedule) => View} */
const tools = ({ name, paused }) => {
  const to = address() + path`/${name}`, { params } = page;
  return html`<span class="row tools">${toggle(to, paused, "act")}
    ${action(`${w.run}…`, () => ask({
      title: say(w.jobActions.run, { id: name }),
      submit: w.run,
      run: async () => go(link("jobs", [...params.slice(0, 2), /** @type {Api.Job} */ (await post(`${to}/run`)).id])),
    }), "act")}
    ${action(`${w.delete}…`, () => ask({ title: say(w.deleteNamed, { name }), confirm: name, submit: w.delete, run: () => call("DELETE", to) }), "act")}</span>`;
};

/** @type {ScreenOf<{ list: Api.SchedulePage }>} */
export const schedules = {
  path: "/schedules/*/*",
  tab: "jobs",
  load: (get, { after }) => ({ list: get(address(), { after }) }),
  view: ({ list }) => {
    const [tenant, queue] = page.params;
    return html`${heading([[w.tabs.jobs, link("jobs", [])], [queue, link("queues", [tenant, queue])]], html`<h1>${w.schedules}</h1>`, action(w.newSchedule, create))}
      ${list.schedules.length ? html`${table(w.schedules, list.schedules, [
        [w.name, ({ name, warning }) => html`<a href=${link("jobs", [], { tenant, queue, text: `${name}-` })}>${name}</a>
          ${warning && html`<p>${flagged("warning", say(w.ambiguousCron, warning))}</p>`}`, "wrap"],
        [w.time, ({ cron, timezone, every_seconds }) => cron ? html`<span class="mono">${cron}</span><small>${timezone}</small>` : say(w.every, { period: period(every_seconds) }), "w3"],
        [w.kind, ({ kind }) => kind ?? "–", "w1"],
        [w.nextRuns, ({ paused, next }) => paused ? flagged("held", w.paused) : next.map((at, i) => html`<p class=${i ? "faint w3" : ""}>${tick(at)}</p>`), "wrap"],
        [w.lastRun, ({ last }) => last ? html`<a class="plain" href=${link("jobs", [tenant, queue, last.job_id])}>${tick(last.at)}</a>` : "–", "w2"],
        [w.skippedRuns, ({ skipped }) => count(skipped), "n w2"],
        [unseen(w.actions), tools],
      ])}${pager("", !!list.next && { after: list.next })}` : empty(w.noSchedules)}`;
  },
};
