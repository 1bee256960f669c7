// Dialogs that create, edit, run and delete a schedule.
import { html } from "../../lit/lit-html.js";
import { go, link, page, path, read } from "../../page.js";
import { action, toggle } from "../controls.js";
import { ask } from "../dialog.js";
import { field, select } from "../forms/fields.js";
import { say, w } from "../words.js";
import { groupField, inputField, inputOf, queueFields, reporting } from "./forms.js";

const INTERVAL_SECONDS_MAX = 400 * 86_400;
const LIFETIME_SECONDS_MAX = 400 * 86_400;

/** @type {(typed: Values, old: Partial<Api.ScheduleRow>) => View} */
function settingFields(typed, old) {
  const rule = old.every_seconds ? "interval" : "cron";
  const zone = old.timezone ?? Intl.DateTimeFormat().resolvedOptions().timeZone;
  const times = (typed.rule ?? rule) == "cron"
    ? html`${field("Cron", "cron", { value: old.cron ?? "0 3 * * *", required: true })}${field(w.timezone, "timezone", { value: zone, required: true })}`
    : field(w.intervalSeconds, "every", { value: old.every_seconds ?? 3600, min: 1, max: INTERVAL_SECONDS_MAX, required: true });
  return html`${select(w.repeats, "rule", Object.entries(w.scheduleRules), rule)}<div class="row">${times}</div>
    <div class="row">${select(w.missedRuns, "missed", Object.entries(w.missedChoices), old.missed)}
      ${select(w.overlappingRuns, "overlap", Object.entries(w.overlapChoices), old.overlap)}</div>
    <div class="row">${field(w.kind, "kind", { value: old.kind ?? "" })}
      ${field(w.lifetimeSeconds, "expires", { value: old.expires_seconds ?? "", min: 1, max: LIFETIME_SECONDS_MAX })}</div>`;
}

/** Returns the schedule's settings. Fields that the form does not show are undefined, and so are not sent. @param {Values} typed */
function settingsOf({ cron, timezone, every, missed, overlap, kind, expires, group }) {
  // An interval counts in UTC, so it replaces the zone of a cron expression.
  const times = { cron, timezone: every ? "UTC" : timezone, every_seconds: every && Number(every) };
  return { ...times, missed, overlap, kind: kind || null, expires_seconds: Number(expires) || null, group };
}

/** @type {(tenant?: string, queue?: string) => void} */
export function newSchedule(tenant, queue) {
  ask({
    title: w.newSchedule,
    expect: "creates",
    body: (typed) => html`${field(w.name, "name", { required: true })}${queueFields(tenant, queue)}
      ${settingFields(typed, {})}${inputField(typed)}${groupField(typed.queue ?? queue)}`,
    submit: w.create,
    async run(typed, { write }) {
      const address = path`/tenants/${tenant ?? typed.account}/schedules/${typed.queue}/${typed.name}`;
      // PUT would replace a schedule of this name.
      const existing = await read(address).catch((failure) => (failure.status == 404 ? null : Promise.reject(failure)));
      if (existing) throw { message: w.nameTaken, field: "name" };
      await write("PUT", address, { ...settingsOf(typed), body: inputOf(typed) });
    },
  });
}

/** Sends only the fields that the user changed, so hidden fields and other people's changes survive. @param {Api.ScheduleRow} schedule */
async function edit({ account, queue, name }) {
  const address = path`/schedules/${account}/${queue}/${name}`;
  const old = /** @type {Api.ScheduleDetail} */ (await read(`${address}?reveal=${page.session?.reads_bodies}`));
  const input = old.revealed?.input;
  const before = new Map(Object.entries({ ...old, body: input }));
  ask({
    title: `${w.edit}: ${name}`,
    expect: "edits",
    body: (typed) => html`${settingFields(typed, old)}${input && inputField(typed, input)}${groupField(queue, old.group)}
      <p class="soft">${w.scheduleEditNote}</p>`,
    submit: w.save,
    async run(typed, { write }) {
      const fields = Object.entries({ ...settingsOf(typed), body: input && inputOf(typed, input) });
      await write("PATCH", address, Object.fromEntries(fields.filter(([key, value]) => value !== before.get(key))));
    },
  });
}

/** @type {(schedule: Api.ScheduleRow, kind: string, afterDelete?: () => void) => View} */
export function scheduleActions(schedule, kind, afterDelete) {
  const { account, tenant, queue, name } = schedule;
  const address = path`/tenants/${account}/schedules/${queue}/${name}`;

  /** @type {(typed: Values, act: Act) => Promise<void>} */
  async function run(_, { post }) {
    const job = /** @type {Api.Job} */ (await post(`${address}/run`));
    go(link("jobs", [tenant ?? account, queue, job.id]));
  }

  /** @type {(typed: Values, act: Act) => Promise<void>} */
  async function remove(_, { write }) {
    await write("DELETE", address);
    afterDelete?.();
  }

  return [
    action(`${w.edit}…`, reporting(() => edit(schedule)), kind),
    toggle(address, schedule.paused, kind),
    action(`${w.run}…`, () => ask({ title: say(w.jobActions.run, { id: name }), expect: "selection", submit: w.run, run }), kind),
    action(`${w.delete}…`, () => ask({ title: say(w.deleteNamed, { name }), expect: "selection", confirm: name, submit: w.delete, run: remove }), kind),
  ];
}
