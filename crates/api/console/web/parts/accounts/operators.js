// The operators of the console and the admin API: their table, and the dialogs that create and remove them.
import { html } from "../../lit/lit-html.js";
import { path } from "../../page.js";
import { action, flagged } from "../controls.js";
import { ask, tell } from "../dialog.js";
import { accountField, check, field, select } from "../forms/fields.js";
import { table, unseen } from "../table.js";
import { say, text, time, w } from "../words.js";
import { lifetimeField, lifetimeOf, showToCopy } from "./access-keys.js";

/** @param {IdentityViews} [identity] */
export function newOperator(identity) {
  ask({
    title: w.newOperator,
    expect: "creates",
    body: (typed) => html`${field(w.name, "name", { required: true })}${select(w.role, "role", Object.entries(w.roles))}
      ${["admin", "backup"].includes(typed.role) ? "" : accountField()}${check(w.readsBodies, "reads")}
      ${identity?.claimFields(typed)}${lifetimeField(w.validDays)}`,
    submit: w.create,
    async run({ name, role, account, reads, issuer, claim, days }, { post }) {
      const { token } = await post("/operators", {
        name,
        role,
        tenants: account ? [account] : [],
        reads_bodies: Boolean(reads),
        expires_in_seconds: lifetimeOf(days),
        ...(issuer && { issuer, claim }),
      });

      if (token) showToCopy(w.token, token);
      return say(w.accountNotices.created, { name });
    },
  });
}

/** Shows the credentials that outlast the operator who created them. @type {(name: string, removed: Api.RemovedOperator) => void} */
function showCredentials(name, { credentials }) {
  const kinds = { operator: w.roles.operator, key: w.accessKey, role: w.role };
  tell(name, html`<p>${w.createdThrough}</p>${table(name, credentials, [
    [w.name, (one) => html`${one.name}<p class="soft">${kinds[one.kind]} ${one.account}</p>`, "wrap"],
    [w.createdBy, (one) => text(one.through.join(", ")), "wrap"],
  ])}`);
}

/** @param {Api.Operator} operator */
function remove({ name, created }) {
  ask({
    title: `${w.remove}: ${name}`,
    expect: { created },
    consequences: [w.removeOperatorHint],
    confirm: name,
    submit: w.remove,
    async run(_, { write }) {
      /** @type {Api.RemovedOperator} */
      const removed = await write("DELETE", path`/operators/${name}`);

      if (removed.credentials.length) showCredentials(name, removed);
      return say(w.accountNotices.removed, { name });
    },
  });
}

/** @type {(operators: Api.Operator[], tenants: Api.Account[]) => View} */
export function operatorTable(operators, tenants) {
  const nameOf = (/** @type {string} */ id) => tenants.find(({ account }) => account == id)?.name ?? id;
  return table(w.operators, operators, [
    [w.name, ({ name, issuer, claim }) => html`${name}${issuer && html`<p class="soft">${issuer}: ${text(claim)}</p>`}`, "wrap third"],
    [w.role, ({ role, reads_bodies }) => `${w.roles[role]}${reads_bodies ? `, ${w.readsBodies.toLowerCase()}` : ""}`],
    [w.tabs.accounts, ({ accounts }) => accounts?.map(nameOf).join(", ") ?? w.all, "wrap w3"],
    [w.createdBy, ({ created_by }) => text(created_by), "wrap w3"],
    [w.expires, ({ expires, expired }) => (expired ? flagged("warning", w.expired) : time(expires)), "w3"],
    [w.lastSeen, ({ last_seen }) => time(last_seen), "w3"],
    [unseen(w.actions), (operator) => action(`${w.remove}…`, () => remove(operator), "act", "admin"), "n"],
  ]);
}
