// Dialogs that create, edit, run and delete a schedule.
import { html } from "../../lit/lit-html.js";
import { page, path, read } from "../../page.js";
import { action, toggle } from "../controls.js";
import { ask } from "../dialog.js";
import { newId } from "../forms/attempts.js";
import { field, select } from "../forms/fields.js";
import { period, say, w } from "../words.js";
import { groupField, inputField, inputOf, openSubmitted, queueFields, queueNamed, reporting } from "./forms.js";
import { accountOf } from "./summary.js";

const INTERVAL_SECONDS_MAX = 400 * 86_400;
const LIFETIME_SECONDS_MAX = 400 * 86_400;

/** Returns the path of a schedule in the jobs API. @param {Api.ScheduleRow} schedule */
function addressOf({ account, queue, name }) {
  return path`/tenants/${account}/schedules/${queue}/${name}`;
}

/** Returns the path of a schedule in the admin API. @param {Api.ScheduleRow} schedule */
function documentOf({ account, queue, name }) {
  return path`/schedules/${account}/${queue}/${name}`;
}

/** @param {Api.ScheduleRow} schedule */
export function ruleOf({ cron, timezone, every_seconds }) {
  return cron ? html`<span class="mono">${cron}</span> <span class="soft">(${timezone})</span>` : say(w.every, { period: period(every_seconds) });
}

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
    // Without this condition, the request would replace a schedule of the same name.
    expect: { name: null },
    body: (typed) => html`${field(w.name, "name", { required: true })}${queueFields(tenant, queue)}
      ${settingFields(typed, {})}${inputField(typed)}${groupField(typed.queue ?? queue)}`,
    submit: w.create,
    async run(typed, { write }) {
      const account = tenant ?? typed.account;
      const settings = { ...settingsOf(typed), body: inputOf(typed) };
      const address = path`/tenants/${account}/schedules/${await queueNamed(account, typed.queue)}/${typed.name}`;
      await write("PUT", address, settings).catch((failure) => {
        throw failure.code == "changed" ? { message: w.nameTaken, field: "name" } : failure;
      });
      return w.scheduleCreated;
    },
  });
}

/** Sends only the fields that the user changed, so hidden fields and other people's changes survive. @param {Api.ScheduleRow} schedule */
async function edit(schedule) {
  const { queue, name } = schedule;
  const address = documentOf(schedule);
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
      const changed = fields.filter(([key, value]) => value !== undefined && value !== (before.get(key) ?? null));
      if (!changed.length) return w.scheduleUnchanged;

      // A setting that somebody else has changed since is not overwritten. The plain document lacks the input.
      const replaced = changed.filter(([key]) => key != "body").map(([key]) => [key, before.get(key) ?? null]);
      await write("PATCH", address, Object.fromEntries(changed), Object.fromEntries(replaced));
      return w.scheduleSaved;
    },
  });
}

/** Describes a schedule in a dialog. @param {Api.ScheduleRow} schedule */
function summaryOf(schedule) {
  return html`<p>${[schedule.kind, schedule.queue, accountOf(schedule)].filter(Boolean).join(" · ")} · ${ruleOf(schedule)}</p>`;
}

/**
 * Returns the condition that a schedule is as `summaryOf` describes it. The revision is left out, because each run changes it.
 * @param {Api.ScheduleRow} schedule
 */
function confirmedSchedule({ cron = null, every_seconds = null, timezone, kind = null }) {
  return { cron, every_seconds, timezone, kind };
}

/** @param {Api.ScheduleRow} schedule */
function runNow(schedule) {
  const id = `${schedule.name}-${newId()}`;

  ask({
    title: say(w.jobActions.run, { id: schedule.name }),
    expect: confirmedSchedule(schedule),
    body: () => html`${summaryOf(schedule)}<p class="soft">${w.scheduleRunEffect}</p>`,
    submit: w.run,
    run: async (_, { post }) => openSubmitted(accountOf(schedule), id, await post(`${addressOf(schedule)}/run`, { id })),
  });
}

/** @type {(schedule: Api.ScheduleRow, afterDelete?: () => void) => void} */
function remove(schedule, afterDelete) {
  ask({
    title: say(w.deleteNamed, schedule),
    expect: confirmedSchedule(schedule),
    body: () => summaryOf(schedule),
    consequences: [w.scheduleDeleteEffect, w.scheduleJobsStay],
    confirm: schedule.name,
    submit: w.delete,
    async run(_, { write }) {
      await write("DELETE", addressOf(schedule));
      afterDelete?.();
      return w.scheduleDeleted;
    },
  });
}

/** @type {(schedule: Api.ScheduleRow, kind: string, afterDelete?: () => void) => View} */
export function scheduleActions(schedule, kind, afterDelete) {
  return [
    action(`${w.edit}…`, reporting(() => edit(schedule)), kind),
    toggle(addressOf(schedule), schedule.paused, kind, { paused: schedule.paused }),
    action(`${w.run}…`, () => runNow(schedule), kind),
    action(`${w.delete}…`, () => remove(schedule, afterDelete), kind),
  ];
}
