// The accounts with their usage, keys and roles, and the operators.
import { html } from "../lit/lit-html.js";
import { link, may } from "../page.js";
import { keyTable, newKey } from "../parts/accounts/access-keys.js";
import { LIMITS, accountMenu, newAccount } from "../parts/accounts/account-actions.js";
import { newOperator, operatorTable } from "../parts/accounts/operators.js";
import { action, chip, empty, flagged } from "../parts/controls.js";
import { FIRST_ACCOUNT } from "../parts/first-steps.js";
import { DROPPED } from "../parts/messages/disposal.js";
import { bytes, count, exactBytes, rate, say, w } from "../parts/words.js";

/** @typedef {Api.UnmanagedAccount & Partial<Api.Account>} AnyAccount */

/** @type {(label: string, run: () => void) => View} */
const manage = (label, run) => action(label, run, "button", "admin");

/** @type {(account: Api.Account, identity?: IdentityViews) => View} */
function tools(account, identity) {
  return html`${manage(w.newKey, () => newKey(account))}${identity?.roleButton(account)}${accountMenu(account)}`;
}

/** Renders the use of one resource, with its limit. @type {(account: AnyAccount, limit: Api.Limit) => View} */
function figure({ usage, per_second, quotas, near_limits }, limit) {
  const [formatUse, formatLimit] = limit == "bytes" ? [bytes, exactBytes] : [count, count];
  const used = limit == "requests_per_second" ? rate(per_second.requests) : formatUse(usage[limit]);
  const shown = quotas?.[limit] == null ? used : say(w.progress, { done: used, total: formatLimit(quotas[limit]) });

  return html`<div><dt>${w.limits[limit]}</dt><dd>${near_limits?.includes(limit) ? flagged("warning", shown) : shown}</dd></div>`;
}

/** @type {(account: AnyAccount, list: Api.Accounts, identity?: IdentityViews) => View} */
function show(account, list, identity) {
  const name = account.name ?? account.account;
  const keys = list.access_keys?.filter((key) => key.account == account.account) ?? [];

  return html`<section class="rule" aria-label=${name}>
    <div class="row bar"><h2><a href=${link("", [], { tenant: name })}>${name}</a></h2>
      <span class="faint">${account.name ? account.account : w.unmanaged}</span>
      ${account.suspended ? flagged("warning", w.suspended) : ""}
      <div class="row end"><a class="act" href=${link("queues", [name, DROPPED])}>${w.droppedMessages}</a>
        ${account.name && may("admin") ? tools(/** @type {Api.Account} */ (account), identity) : ""}</div></div>
    <dl class="sums small">${LIMITS.map((limit) => figure(account, limit))}</dl>
    ${keys.length ? keyTable(keys) : account.name && html`<p class="note">${w.noKeys}</p>`}
    ${account.name && identity?.roles(account.account)}
  </section>`;
}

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
  view({ list, identity }, { tenant }) {
    /** @type {AnyAccount[]} */
    const all = [...list.tenants.toSorted((a, b) => a.name.localeCompare(b.name)), ...list.unmanaged];
    const shown = all.filter(({ name, account }) => !tenant || tenant == name || tenant == account);

    return html`<div class="row bar"><h1>${w.tabs.accounts}</h1>${chip("tenant", tenant)}
        <div class="row end">${manage(w.newOperator, () => newOperator(identity))}${manage(w.newAccount, newAccount)}</div></div>
      ${shown.map((account) => show(account, list, identity))}
      ${all.length ? "" : empty(w.noAccounts, w.fromShell, FIRST_ACCOUNT)}
      ${list.operators?.length ? html`<h2>${w.operators}</h2>${operatorTable(list.operators, list.tenants)}` : ""}`;
  },
};
