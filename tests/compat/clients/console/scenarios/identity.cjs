// A server with two issuers: roles for workloads, and signing in with a real provider. The provider is on localhost and the console on
// 127.0.0.1, so the way back crosses sites.
const assert = require("node:assert/strict");
const { after, test } = require("node:test");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, WIDE, assertAccessible, assertFits, assertGoodDialog, assertTouchable } = require("../looks.cjs");
const { startProvider } = require("../provider.cjs");

/* global location */

const CONSOLE = `${api.controlUrl}/console`;
const ORDERS = "/queues/shop/orders?for=4h";
const MARKUP = "<img src=x onerror=alert(1)>";
const LONG_NAME = `${MARKUP} ${"a long name ".repeat(4)}ends`;
const ACCOUNTS = {
  "user-1": { email: "on-call@example.com", email_verified: true, groups: ["staff", "sre"] },
  "user-2": { name: LONG_NAME, groups: ["staff"] },
  "user-3": { email: "guest@example.com", email_verified: true, groups: ["guests"] },
  "user-4": { email: "consultant@example.com", email_verified: true, groups: ["staff", "bank"] },
};
const shop = api.account("200000000001");
const failing = /401/;
let providerUrl, stopProvider;

const issuer = async () => (await api.call("GET", "/issuers")).issuers.find(({ name }) => name == "corp");
const roles = async (account) => (await api.call("GET", `/tenants/${account}/roles`)).roles;

async function openAsAdmin(page, path) {
  await page.open(path);
  await page.signIn(api.token);
  await page.role("button", "admin").waitFor();
}

async function leaveForProvider(page) {
  page.allow(providerUrl);
  await page.open(ORDERS);
  await page.push("Sign in with corp");
  await page.getByLabel("Login").waitFor();
}

async function logIn(page, login) {
  await page.getByLabel("Login").fill(login);
  await page.push("Continue");
}

test("the provider starts, and the server gets an account and an operator for all staff", async () => {
  providerUrl = (await issuer()).url;
  const client = { client_id: "holdfast-console", client_secret: "a secret: 100% + more", redirect_uris: [`${CONSOLE}/`] };
  stopProvider = await startProvider(providerUrl, { client, accounts: ACCOUNTS, refusal: MARKUP });
  await api.call("POST", "/tenants", { name: "shop", account: shop.id });
  await shop.sqs("CreateQueue", { QueueName: "orders" });
  await api.call("POST", "/operators", { name: "all-staff", role: "viewer", tenants: ["shop"], issuer: "corp", claim: "groups=staff" });
});

after(() => stopProvider?.());

visit("a role is created, shown with the variables of a pod, and deleted", async (page) => {
  const arn = `arn:aws:iam::${shop.id}:role/worker`;
  const subjects = ["system:serviceaccount:shop:*", `repo:a, b ${MARKUP}`];
  await openAsAdmin(page, "/accounts");
  await page.push("New role");
  assert.deepEqual(await page.field("Issuer").locator("option").allInnerTexts(), ["k8s"]);
  await page.field("Name").fill("worker");
  await page.field("Subjects").fill("*");
  await page.field("Scopes").fill("recv:orders, send:orders");
  await page.field("Maximum session (minutes)").fill("90");
  await page.push("Create");
  await page.sees("wildcard", page.dialog.getByRole("alert"));
  await assertGoodDialog(page);
  await page.field("Subjects").fill(` ${subjects.join("\n\n")}\n`);
  await page.field("Name").press("Enter");
  const variables = await page.dialog.locator("pre").innerText();
  for (const line of [`AWS_ROLE_ARN=${arn}\n`, "AWS_WEB_IDENTITY_TOKEN_FILE=/", `AWS_ENDPOINT_URL_STS=${api.sqsUrl}\n`]) assert.ok(variables.includes(line), variables);
  await page.keyboard.press("Escape");
  const [role] = await roles("shop");
  assert.deepEqual([role.issuer, role.subjects, role.scopes.toSorted(), role.max_session_seconds], ["k8s", subjects, ["recv:orders", "send:orders"], 5400]);
  for (const size of [NARROW, WIDE]) {
    await page.setViewportSize(size);
    for (const text of [arn, ...subjects]) await page.sees(text, page.rows("Roles"));
    await assertFits(page);
  }
  await assertAccessible(page);
  await page.role("button", "Delete…", page.rows("Roles")).press("Enter");
  assert.ok(await page.role("button", "Delete", page.dialog).isDisabled());
  await page.field("Type worker to confirm").fill("worker");
  await page.keyboard.press("Enter");
  await page.role("table", "Roles").waitFor({ state: "detached" });
  assert.deepEqual(await roles("shop"), []);
  await page.go("/activity");
  for (const action of ["create", "delete"]) await page.role("row", new RegExp(`shop/worker ${action} role`)).waitFor();
}, { failing: /40[01]/ });

visit("an operator for a group is created without a token", async (page) => {
  await openAsAdmin(page, "/accounts");
  await page.push("New operator");
  await page.field("Name").fill("sre");
  await page.field("Role").selectOption("operator");
  assert.deepEqual(await page.field("Signs in with").locator("option").allInnerTexts(), ["Token", "corp"]);
  await page.field("Signs in with").selectOption("corp");
  await page.field("Claim").fill("groups=sre");
  await page.submit("Create");
  await page.role("row", /^sre corp: groups=sre operator shop/).waitFor();
}, { failing });

// The server started before its provider.
test("the server finds the provider", () => eventually(async () => (await issuer()).keys, 1));

visit("a group gives its role, the open page comes back, and the audit log names the person", async (page) => {
  let addressDuringCall;
  await page.route(/sign-in\/finish/, async (route) => {
    addressDuringCall = await page.evaluate(() => location.href);
    await route.continue();
  });
  await leaveForProvider(page);
  await logIn(page, "user-1");
  await page.role("heading", "orders").waitFor();
  assert.deepEqual([addressDuringCall, page.url()], [CONSOLE + ORDERS, CONSOLE + ORDERS]);
  assert.deepEqual(await page.evaluate(() => Object.keys(sessionStorage)), []);
  await page.push("Pause");
  await page.push("Resume");
  await page.role("link", "Activity").click();
  await page.role("row", /on-call@example.com \(sre\) shop\/orders pause queue/).waitFor();
  await page.push("on-call@example.com");
  await page.role("menuitem", "Sign out").click();
  await page.role("button", "Sign in with corp").waitFor();
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
  await assertTouchable(page);
}, { failing });

visit("a person switches between operators, and goes back to the default when one is removed", async (page) => {
  await api.call("POST", "/tenants", { name: "bank" });
  await api.call("POST", "/operators", { name: "bank", role: "operator", tenants: ["bank"], issuer: "corp", claim: "groups=bank" });
  await api.call("POST", "/operators", { name: "shop", role: "operator", tenants: ["shop"], issuer: "corp", claim: "groups=bank" });
  await leaveForProvider(page);
  await logIn(page, "user-4");
  await page.role("heading", "Page not found").waitFor();
  await page.push("bank");
  assert.deepEqual(await page.role("menuitem", /^Switch/).allInnerTexts(), ["Switch to all-staff", "Switch to shop"]);
  await page.role("menuitem", "Switch to shop").click();
  await page.role("heading", "orders").waitFor();
  await page.push("Pause");
  await page.push("Resume");
  await page.role("link", "Activity").click();
  await page.role("row", /consultant@example.com \(shop\) shop\/orders pause queue/).waitFor();
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
  await assertTouchable(page);
  await api.call("DELETE", "/operators/shop");
  await page.role("button", "bank").waitFor();
}, { failing: /40[14]/ });

visit("a name stays text and fits, and the way back never leaves the console", async (page) => {
  await page.addInitScript((to) => {
    const begun = sessionStorage["holdfast.sign-in"];
    if (begun) sessionStorage["holdfast.sign-in"] = JSON.stringify({ ...JSON.parse(begun), from: to });
  }, `${CONSOLE}/../metrics`);
  await leaveForProvider(page);
  await logIn(page, "user-2");
  await page.role("button", LONG_NAME).waitFor();
  await page.role("table", "Queues").waitFor();
  assert.equal(page.url(), `${CONSOLE}/`);
  assert.equal(await page.role("button", "New queue").count(), 0, "a viewer is offered an action");
  for (const size of [WIDE, { width: 1000, height: 900 }, NARROW]) {
    await page.setViewportSize(size);
    await assertFits(page);
  }
  // A link with a made-up code neither ends the session nor leads anywhere.
  await page.open(`/?code=made-up&state=made-up&from=${providerUrl}&redirect_uri=${providerUrl}`);
  await page.sees("Sign-in failed.", page.locator("footer"));
  await page.role("button", LONG_NAME).waitFor();
  assert.equal(page.url(), `${CONSOLE}/`);
}, { failing });

visit("the provider's refusal is shown as text, and so is that of a person without an operator", async (page) => {
  await leaveForProvider(page);
  await page.push("Decline");
  await page.sees(`Sign-in failed. access_denied: ${MARKUP}`);
  assert.equal(page.url(), CONSOLE + ORDERS);
  await page.push("Sign in with corp");
  await logIn(page, "user-3");
  await page.sees(/Sign-in failed\..*no operator/i);
  assert.equal(page.url(), CONSOLE + ORDERS);
  await page.open("/?error=Call+this+number&state=made-up");
  await eventually(() => page.main.getByRole("alert").innerText(), "Sign-in failed.");
  assert.equal(page.url(), `${CONSOLE}/`);
}, { failing: /40[13]/ });

visit("at another address than redirect_url, the refusal names the right one", async (page) => {
  await page.open("/", api.controlUrl.replace("127.0.0.1", "localhost"));
  await page.push("Sign in with corp");
  await page.sees(`${CONSOLE}/`, page.main.getByRole("alert"));
}, { failing: /40[01]/ });

visit("a provider that stops during a sign-in is reported, and the admin token still works", async (page) => {
  await page.route(/sign-in\/finish/, (route) => {
    stopProvider();
    return route.continue();
  });
  await leaveForProvider(page);
  const finished = page.waitForResponse(/sign-in\/finish/);
  await logIn(page, "user-1");
  assert.equal((await finished).status(), 503);
  await page.sees("Sign-in failed.");
  await page.reload();
  await page.role("button", "Sign in with corp").waitFor();
  await page.signIn(api.token);
  await page.role("heading", "orders").waitFor();
}, { failing: /401|503/ });

visit("among many accounts, the roles of one are loaded on request", async (page) => {
  for (let n = 0; n < 10; n++) await api.call("POST", "/tenants", { name: `team-${n}` });
  await api.call("POST", "/tenants/team-7/roles", { name: "reports", issuer: "k8s", subjects: ["reports"] });
  const asked = new Set();
  page.on("request", (request) => request.url().endsWith("/roles") && asked.add(request.url()));
  await openAsAdmin(page, "/accounts");
  await page.push("Roles", page.role("region", "team-7"));
  await page.sees(":role/reports", page.role("region", "team-7"));
  assert.equal(asked.size, 1);
}, { failing });
