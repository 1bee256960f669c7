// The access keys of an account: their table, and the dialogs that create and change them.
import { html } from "../../lit/lit-html.js";
import { path, withQuery } from "../../page.js";
import { action, button, copy, flagged } from "../controls.js";
import { ask, tell } from "../dialog.js";
import { field } from "../forms/fields.js";
import { table, unseen } from "../table.js";
import { say, text, time, w } from "../words.js";

const HOUR = 3600;
const DAY = 24 * HOUR;
const LIFETIME_DAYS_MAX = 3650;
const GRACE_HOURS_MAX = 720;

/** @type {(title: string, value: string, advice?: string) => void} */
export function showToCopy(title, value, advice = w.shownOnce) {
  tell(title, html`<p>${advice}</p><pre>${value}</pre><p>${button(w.copy, () => copy(value))}</p>`);
}

/** Appends both region variables, because boto3 reads only the second. @type {(variables: string[], region: string) => string} */
export function withRegion(variables, region) {
  return [...variables, `AWS_REGION=${region}`, `AWS_DEFAULT_REGION=${region}`].join("\n");
}

export function scopesField() {
  return html`${field(w.scopes, "scopes")}<p class="faint">${w.scopesHint}</p>`;
}

/** @param {string} typed */
export function parseScopes(typed) {
  return typed.match(/[^\s,]+/g) ?? [];
}

/** @type {(label: string, days?: number) => View} */
export function lifetimeField(label, days) {
  return field(label, "days", { value: days, required: !!days, min: 1, max: LIFETIME_DAYS_MAX });
}

/** Returns the seconds of a `lifetimeField`, unless the field is empty. @param {string} days */
export function lifetimeOf(days) {
  return Number(days) * DAY || undefined;
}

/** Creates or rotates a key, and shows the variables that an SDK needs. @type {(post: Post, to: string, request: object) => Promise<void>} */
async function requestKey(post, to, request) {
  /** @type {Api.NewKey} */
  const key = await post(withQuery(to, { host: location.host }), request);
  showToCopy(w.newKey, withRegion([
    `AWS_ACCESS_KEY_ID=${key.access_key_id}`,
    `AWS_SECRET_ACCESS_KEY=${key.secret_access_key}`,
    `AWS_ENDPOINT_URL=${key.endpoint}`,
  ], key.region));
}

/** @param {Api.NamedAccount} account */
export function newKey({ account, name }) {
  ask({
    title: `${w.newKey}: ${name}`,
    expect: "creates",
    body: () => html`${field(w.keyLabel, "label")}${scopesField()}${lifetimeField(w.validDays)}`,
    submit: w.create,
    run: ({ label, scopes, days }, { post }) => requestKey(post, path`/tenants/${account}/keys`, {
      label,
      scopes: parseScopes(scopes),
      expires_in_seconds: lifetimeOf(days),
    }),
  });
}

/** @param {Api.Key} key */
function editLabel({ access_key_id: id, label }) {
  ask({
    title: `${w.edit}: ${id}`,
    expect: { label },
    body: () => field(w.keyLabel, "label", { value: label ?? "" }),
    submit: w.save,
    async run(typed, { write }) {
      await write("PATCH", path`/keys/${id}`, typed);
      return w.accountNotices.labelled;
    },
  });
}

/** @param {Api.Key} key */
function rotate({ access_key_id: id, expires, expired, lifetime_seconds: seconds }) {
  const oldDays = seconds == null ? undefined : Math.ceil(seconds / DAY);
  const grace = field(w.graceHours, "hours", { value: 24, max: GRACE_HOURS_MAX, required: true });

  ask({
    title: `${w.rotate}: ${id}`,
    expect: { expires },
    body: () => html`${lifetimeField(w.rotation.lifetime, oldDays)}
      <p class="faint">${seconds == null ? w.rotation.endless : say(w.rotation.same, { seconds })}</p>
      ${expired ? "" : grace}`,
    consequences: [!expired && say(w.rotation.ends, { time: expires && time(expires) })],
    submit: w.rotate,
    run: ({ days, hours = "0" }, { post }) => requestKey(post, path`/keys/${id}/rotate`, {
      grace_seconds: Number(hours) * HOUR,
      expires_in_seconds: lifetimeOf(days),
    }),
  });
}

/** @param {Api.Key} key */
function revoke(key) {
  const { access_key_id: id, created } = key;
  ask({
    title: `${w.revoke}: ${id}`,
    expect: { created },
    body: () => html`<p>${key.label && html`<b>${text(key.label)}</b> · `}${w.lastUsed}: ${lastUsed(key)}</p>`,
    consequences: [w.revokeHint],
    confirm: id,
    submit: w.revoke,
    async run(_, { write }) {
      await write("DELETE", path`/keys/${id}`);
      return say(w.accountNotices.revoked, { name: id });
    },
  });
}

/** Shows a key's last use. Never shows "never": a key may have been used before uses were recorded. @param {Api.Key} key */
function lastUsed({ last_used, last_used_seconds: seconds }) {
  if (seconds == null) return html`<span class="faint">${w.noUseRecorded}</span>`;
  return html`<span title=${time(last_used)}>${seconds < 60 ? w.justUsed : say(w.ago, { seconds })}</span>`;
}

/** @param {Api.Key} key */
function expiry(key) {
  if (key.expired) return flagged("warning", w.expired);
  return key.expires ? say(w.within, { seconds: key.expires_in_seconds }) : "–";
}

/** @param {Api.Key | Api.WorkloadRole} holder */
export function scopesOf({ scopes }) {
  return scopes.join(", ") || w.everything;
}

/** Renders a key's label and id. On a phone, the cell also holds the hidden columns. @param {Api.Key} key */
function identity(key) {
  return html`${key.label ? html`<div><b>${text(key.label)}</b></div>` : ""}<span class="mono">${key.access_key_id}</span>
    <span class="narrow soft">${scopesOf(key)}<br>${w.lastUsed}: ${lastUsed(key)}${key.expires ? html`<br>${w.expires}: ${expiry(key)}` : ""}</span>`;
}

/** @param {Api.Key} key */
function tools(key) {
  return html`<span class="row tools">
    ${action(`${w.edit}…`, () => editLabel(key), "act", "admin")}
    ${action(`${w.rotate}…`, () => rotate(key), "act", "admin")}
    ${action(`${w.revoke}…`, () => revoke(key), "act", "admin")}</span>`;
}

/** @param {Api.Key[]} keys */
export function keyTable(keys) {
  return table(w.accessKeys, keys, [
    [w.accessKey, identity, "wrap third"],
    [w.scopes, scopesOf, "wrap fifth w3"],
    [w.lastUsed, lastUsed, "fifth w3"],
    [w.expires, expiry, "w3"],
    [unseen(w.actions), tools],
  ]);
}
