// The parts of the accounts screen that need an issuer: the roles that workloads assume, and operators who sign in with
// a claim.
import { html } from "../../lit/lit-html.js";
import { page, path, set, withQuery } from "../../page.js";
import { parseScopes, scopesField, scopesOf, showToCopy, withRegion } from "../accounts/access-keys.js";
import { action, button } from "../controls.js";
import { ask } from "../dialog.js";
import { area, field, select } from "../forms/fields.js";
import { table, unseen } from "../table.js";
import { count, reason, say, text, w } from "../words.js";

/** Maximum number of accounts whose roles are all loaded, at one request each. With more, only the account named in the URL is loaded. */
const ACCOUNTS_LOADED_MAX = 10;

/** @type {(get: Get, issuers: Api.Issuer[], accounts: Api.Account[]) => Promise<IdentityViews>} */
export async function load(get, issuers, accounts) {
  const shown = accounts.filter(({ account }) => accounts.length <= ACCOUNTS_LOADED_MAX || account == page.query.roles);
  const views = new Map(await Promise.all(shown.map(async ({ account }) => /** @type {const} */ ([account, await loadRoles(get, account)]))));
  const choices = (/** @type {"workloads" | "sign_in"} */ use) => issuers.filter((issuer) => issuer[use]).map(({ name }) => [name]);
  const forWorkloads = choices("workloads"), forPeople = choices("sign_in");

  return {
    roles: (account) => (views.has(account) ? views.get(account)?.() : html`<p>${button(w.workloadRoles, () => set({ roles: account }), "act")}</p>`),
    roleButton: (account) => (forWorkloads.length ? action(w.newRole, () => newRole(account, forWorkloads), "button", "admin") : ""),
    claimFields: ({ role, issuer }) => (forPeople.length && role != "backup" ? html`${select(w.signsInWith, "issuer", [["", w.token], ...forPeople])}
      ${issuer && html`${field(w.claim, "claim", { required: true })}<p class="faint">${w.claimHint}</p>`}` : ""),
  };
}

/**
 * Loads an account's roles. An error is shown under that account, so that other accounts still render.
 * @type {(get: Get, account: string) => Promise<() => View>}
 */
function loadRoles(get, account) {
  return /** @type {Promise<Api.RoleList>} */ (get(path`/tenants/${account}/roles`)).then(
    ({ roles }) => () => (roles.length ? roleTable(roles) : page.query.roles == account ? note(w.none) : ""),
    (failure) => () => note(reason(failure)),
  );
}

/** @param {string} line */
function note(line) {
  return html`<p class="note">${w.workloadRoles}: ${line}</p>`;
}

/** @param {Api.WorkloadRole[]} roles */
function roleTable(roles) {
  const subjectsOf = (/** @type {Api.WorkloadRole} */ role) => role.subjects.map((subject) => html`<p>${role.issuer}: ${text(subject)}</p>`);
  return table(w.workloadRoles, roles, [
    [w.role, (role) => html`<b>${role.name}</b><p class="mono">${role.arn}</p><div class="narrow soft">${scopesOf(role)}${subjectsOf(role)}</div>`, "wrap third"],
    [w.scopes, scopesOf, "wrap fifth w3"],
    [w.subjects, subjectsOf, "wrap w3"],
    [w.sessionMinutes, (role) => count(role.max_session_seconds / 60), "n w2"],
    [unseen(w.actions), (role) => action(`${w.delete}…`, () => remove(role), "act", "admin"), "n"],
  ]);
}

/** @type {(account: Api.Account, issuers: string[][]) => void} */
function newRole({ account, name: tenant }, issuers) {
  ask({
    title: `${w.newRole}: ${tenant}`,
    expect: "creates",
    body: () => html`${field(w.name, "name", { required: true })}${select(w.issuer, "issuer", issuers)}
      ${area(w.subjects, "subjects", "", true)}<p class="faint">${w.subjectsHint}</p>
      ${scopesField()}${field(w.sessionMinutes, "minutes", { value: 720, min: 15, max: 720, required: true })}`,
    submit: w.create,
    async run({ name, issuer, subjects, scopes, minutes }, { post }) {
      showVariables(await post(withQuery(path`/tenants/${account}/roles`, { host: location.host }), {
        name,
        issuer,
        subjects: subjects.split("\n").map((line) => line.trim()).filter(Boolean),
        scopes: parseScopes(scopes),
        max_session_seconds: +minutes * 60,
      }));
      set({ roles: account });
    },
  });
}

/** @param {Api.NewRole} role */
function showVariables({ arn, endpoint, region }) {
  showToCopy(w.newRole, withRegion([
    `AWS_ROLE_ARN=${arn}`,
    "AWS_WEB_IDENTITY_TOKEN_FILE=/var/run/secrets/holdfast/token",
    ...["STS", "SQS", "SNS"].map((service) => `AWS_ENDPOINT_URL_${service}=${endpoint}`),
  ], region), w.roleVariables);
}

/** @param {Api.WorkloadRole} role */
function remove({ account, name, created }) {
  ask({
    title: `${w.delete}: ${name}`,
    expect: { created },
    consequences: [w.deleteRoleHint],
    confirm: name,
    submit: w.delete,
    async run(_, { write }) {
      await write("DELETE", path`/tenants/${account}/roles/${name}`);
      return say(w.accountNotices.removed, { name });
    },
  });
}
