// The dialogs that create, limit and suspend an account.
import { html } from "../../lit/lit-html.js";
import { path } from "../../page.js";
import { menu } from "../controls.js";
import { ask } from "../dialog.js";
import { field } from "../forms/fields.js";
import { say, w } from "../words.js";

export const LIMITS = /** @type {Api.Limit[]} */ (Object.keys(w.limits));

/** @param {(account: Api.Account) => void} [next] Continues with the account once it exists. */
export function newAccount(next) {
  ask({
    title: w.newAccount,
    expect: "creates",
    body: () => html`${field(w.name, "name", { required: true })}${field(w.accountNumber, "account")}<p class="faint">${w.accountNumberHint}</p>`,
    submit: w.create,
    async run({ name, account }, { post }) {
      const created = await post("/tenants", { name, account: account || undefined });

      next?.(created);
      return say(w.accountNotices.created, { name });
    },
  });
}

/** Only edited limits are sent, so that other users' changes to the rest survive. @param {Api.Account} account */
function editLimits({ account, name, created, quotas }) {
  ask({
    title: `${w.changeLimits}: ${name}`,
    expect: { created },
    body: () => html`${LIMITS.map((limit) => field(w.limits[limit], limit, { value: quotas[limit] ?? "", max: Number.MAX_SAFE_INTEGER }))}
      <p class="faint">${w.accountLimitsHint}</p>`,
    submit: w.save,
    async run(typed, { write }) {
      const edited = LIMITS.filter((limit) => typed[limit] != `${quotas[limit] ?? ""}`);
      if (!edited.length) return w.accountNotices.unchanged;

      const changes = edited.map((limit) => [limit, typed[limit] ? Number(typed[limit]) : null]);
      await write("PATCH", path`/tenants/${account}`, { quotas: Object.fromEntries(changes) });
      return say(w.accountNotices.limited, { list: edited.map((limit) => w.limits[limit]).join(", ") });
    },
  });
}

/** @param {Api.Account} account */
function switchSuspension({ account, name, created, suspended }) {
  const label = suspended ? w.resume : w.suspend;
  ask({
    title: `${label}: ${name}`,
    expect: { created, suspended },
    consequences: [!suspended && w.suspendHint],
    submit: label,
    danger: !suspended,
    async run(_, { write }) {
      await write("PATCH", path`/tenants/${account}`, { suspended: !suspended });
      return say(suspended ? w.accountNotices.resumed : w.accountNotices.suspended, { name });
    },
  });
}

/** @type {(account: Api.Account) => View} */
export function accountMenu(account) {
  return menu(`account-${account.account}`, w.more, [
    [`${w.changeLimits}…`, () => editLimits(account)],
    [`${account.suspended ? w.resume : w.suspend}…`, () => switchSuspension(account)],
  ]);
}
