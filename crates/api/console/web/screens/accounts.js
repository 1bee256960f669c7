import { html } from "../lit/lit-html.js";
import { link, may, path } from "../page.js";
import { keyTable, newKey, showToCopy } from "../parts/accounts/access-keys.js";
import { action, chip, empty, flagged, menu } from "../parts/controls.js";
import { ask, tell } from "../parts/dialog.js";
import { accountField, check, field, select } from "../parts/forms/fields.js";
import { FIRST_ACCOUNT } from "../parts/first-steps.js";
import { DROPPED } from "../parts/messages.js";
import { table, unseen } from "../parts/table.js";
import { bytes, count, exactBytes, rate, say, text, time, w } from "../parts/words.js";

const LIMITS = /** @type {Api.Limit[]} */ (Object.keys(w.limits));

/** @type {(label: string, run: () => void, kind?: string) => View} */
const manage = (label, run, kind = "act") => action(label, run, kind, "admin");

/** @type {(account: Api.Account) => [string, () => void][]} */
const changes = ({ account, name, quotas, suspended }) => [
  [`${w.changeLimits}…`, () => ask({
    title: `${w.changeLimits}: ${name}`,
    expect: "edits",
    body: () => LIMITS.map((limit) => field(w.limits[limit], limit, { value: quotas[limit] ?? "", max: 2 ** 53 })),
    submit: w.save,
    run: (typed, { write }) => write("PATCH", path`/tenants/${account}`, { quotas: Object.fromEntries(LIMITS.map((limit) => [limit, typed[limit] ? +typed[limit] : null])) }),
  })],
  [`${suspended ? w.resume : w.suspend}…`, () => ask({
    title: `${suspended ? w.resume : w.suspend}: ${name}`,
    expect: { suspended },
    submit: suspended ? w.resume : w.suspend,
    danger: !suspended,
    run: (_, { write }) => write("PATCH", path`/tenants/${account}`, { suspended: !suspended }),
  })],
];

/** @param {IdentityViews} [identity] */
const newOperator = (identity) => ask({
  title: w.newOperator,
  expect: "creates",
  body: (typed) => html`${field(w.name, "name", { required: true })}${select(w.role, "role", Object.entries(w.roles))}
    ${typed.role == "admin" || typed.role == "backup" ? "" : accountField()}${check(w.readsBodies, "reads")}${identity?.claimFields(typed)}
    ${field(w.validDays, "days", { min: 1, max: 3650 })}`,
  submit: w.create,
  run: async ({ name, role, account, reads, issuer, claim, days }, { post }) => {
    const { token } = await post("/operators", {
      name, role, tenants: account ? [account] : [], reads_bodies: !!reads,
      ...(issuer && { issuer, claim }),
      ...(days && { expires_in_seconds: +days * 86400 }),
    });
    if (token) showToCopy(w.token, token);
  },
});

/** Removes an operator, and shows the credentials that were created through it. @type {(write: Write, name: string) => Promise<void>} */
async function removeOperator(write, name) {
  /** @type {Api.RemovedOperator} */
  const { credentials } = await write("DELETE", path`/operators/${name}`);
  if (!credentials.length) return;
  const kinds = { operator: w.roles.operator, key: w.accessKey, role: w.role };
  tell(name, html`<p>${w.createdThrough}</p>${table(name, credentials, [
    [w.name, (one) => html`${one.name}<p class="soft">${kinds[one.kind]} ${one.account}</p>`, "wrap"],
    [w.createdBy, (one) => text(one.through.join(", ")), "wrap"],
  ])}`);
}

/** @param {(account: Api.Account) => void} [next] Continues with the account once it exists. */
export function newAccount(next) {
  ask({
    title: w.newAccount,
    expect: "creates",
    body: () => html`${field(w.name, "name", { required: true })}${field(w.accountNumber, "account")}<p class="faint">${w.accountNumberHint}</p>`,
    submit: w.create,
    run: ({ name, account }, { post }) => post("/tenants", { name, account: account || undefined }).then(next),
  });
}

/** @type {(account: Api.Account, identity?: IdentityViews) => View} */
function tools(account, identity) {
  return html`${manage(w.newKey, () => newKey(account), "button")}${identity?.roleButton(account)}${menu(`account-${account.account}`, w.more, changes(account))}`;
}

/** @type {(account: Api.UnmanagedAccount & Partial<Api.Account>) => View} */
const usage = ({ usage, per_second, quotas, near_limits }) => html`<dl class="sums small">${LIMITS.map((limit) => {
  const [format, used] = limit == "requests_per_second" ? [rate, per_second.requests] : [limit == "bytes" ? bytes : count, usage[limit]];
  const shown = quotas?.[limit] == null ? format(used) : say(w.progress, { done: format(used), total: (limit == "bytes" ? exactBytes : count)(quotas[limit]) });
  return html`<div><dt>${w.limits[limit]}</dt><dd>${near_limits?.includes(limit) ? flagged("warning", shown) : shown}</dd></div>`;
})}</dl>`;

/** Loads the roles. Without an issuer, their module is not imported. @type {(get: Get, list: Promise<Api.Accounts>) => Promise<IdentityViews | undefined>} */
async function loadIdentity(get, list) {
  const { issuers } = await /** @type {Promise<Api.IssuerList>} */ (get("/issuers"));
  if (issuers.length) return (await import("../parts/identity/roles.js")).load(get, issuers, (await list).tenants);
}

/** @type {ScreenOf<{ list: Api.Accounts, identity?: IdentityViews }>} */
export const accounts = {
  path: "/accounts",
  tab: "accounts",
  load(get, _, max_age) {
    const list = /** @type {Promise<Api.Accounts>} */ (get("/tenants", { details: true, max_age }));
    return { list, identity: may("admin") ? loadIdentity(get, list) : undefined };
  },
  view: ({ list: { tenants, unmanaged, access_keys, operators }, identity }, { tenant }) => html`
    <div class="row bar"><h1>${w.tabs.accounts}</h1>${chip("tenant", tenant)}
      <div class="row end">${manage(w.newOperator, () => newOperator(identity), "button")}${manage(w.newAccount, newAccount, "button")}</div></div>
    ${/** @type {(Api.UnmanagedAccount & Partial<Api.Account>)[]} */ ([...tenants.toSorted((a, b) => a.name.localeCompare(b.name)), ...unmanaged]).map((account) => {
      if (tenant && tenant != account.name && tenant != account.account) return "";
      const name = account.name ?? account.account, keys = access_keys?.filter((key) => key.account == account.account) ?? [];
      return html`<section class="rule" aria-label=${name}>
        <div class="row bar"><h2><a href=${link("", [], { tenant: name })}>${name}</a></h2><span class="faint">${account.name ? account.account : w.unmanaged}</span>
          ${account.suspended ? flagged("warning", w.suspended) : ""}
          <div class="row end"><a class="act" href=${link("queues", [name, DROPPED])}>${w.droppedMessages}</a>
            ${account.name && may("admin") ? tools(/** @type {Api.Account} */ (account), identity) : ""}</div></div>
        ${usage(account)}${keys.length ? keyTable(keys) : account.name && html`<p class="note">${w.noKeys}</p>`}${account.name && identity?.roles(account.account)}</section>`;
    })}
    ${tenants.length + unmanaged.length ? "" : empty(w.noAccounts, w.fromShell, FIRST_ACCOUNT)}
    ${operators?.length ? html`<h2>${w.operators}</h2>${table(w.operators, operators, [
      [w.name, ({ name, issuer, claim }) => html`${name}${issuer && html`<p class="soft">${issuer}: ${text(claim)}</p>`}`, "wrap third"],
      [w.role, ({ role, reads_bodies }) => `${w.roles[role]}${reads_bodies ? `, ${w.readsBodies.toLowerCase()}` : ""}`],
      [w.tabs.accounts, ({ accounts }) => accounts?.map((id) => tenants.find(({ account }) => account == id)?.name ?? id).join(", ") ?? w.all, "wrap w3"],
      [w.createdBy, ({ created_by }) => text(created_by), "wrap w3"],
      [w.expires, ({ expires, expired }) => (expired ? flagged("warning", w.expired) : time(expires)), "w3"],
      [w.lastSeen, ({ last_seen }) => time(last_seen), "w3"],
      [unseen(w.actions), ({ name, created }) => manage(`${w.remove}…`, () => ask({
        title: `${w.remove}: ${name}`, expect: { created }, confirm: name, submit: w.remove, run: (_, { write }) => removeOperator(write, name),
      })), "n"],
    ])}` : ""}`,
};
