// A server with tokens: signing in, roles, other pages, proxies, and a crash.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { test } = require("node:test");
const { SQS } = require("@aws-sdk/client-sqs");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits } = require("../looks.cjs");

const [shop, media] = ["200000000001", "200000000002"].map(api.account);
const ORDERS = "/queues/shop/orders";
const tokens = {};
const orders = () => api.call("GET", ORDERS);
const failing = /401/;

async function createOperator(name, role, reads_bodies) {
  tokens[name] = (await api.call("POST", "/operators", { name, role, tenants: ["shop"], reads_bodies })).token;
}

async function enter(page, token, path = ORDERS, base) {
  await page.open(path, base);
  await page.signIn(token);
  await page.role("heading", "orders").waitFor();
}

/** Does `work` with the URL of a web server on another port of the same host. */
async function withNeighbour(answer, work) {
  const server = http.createServer(answer).listen(0, "127.0.0.1");
  await once(server, "listening");
  try {
    await work(`http://127.0.0.1:${server.address().port}`);
  } finally {
    server.close().closeAllConnections();
  }
}

test("the server gets two accounts and two operators", async () => {
  for (const [name, account, QueueName] of [["shop", shop, "orders"], ["media", media, "videos"]]) {
    await api.call("POST", "/tenants", { name, account: account.id });
    await account.sqs("CreateQueue", { QueueName });
  }
  await api.call("POST", "/tenants/shop/keys", {});
  await shop.sqs("SendMessage", { QueueUrl: "orders", MessageBody: "card 4111", MessageAttributes: { note: { DataType: "String", StringValue: "card 4111" } } });
  await shop.sqs("CreateQueue", { QueueName: "exports" });
  await shop.rest("PUT", "/jobs/exports/export-1", { kind: "export", body: "card 4111" });
  await shop.sns("CreateTopic", { Name: "order-events" });
  await shop.sns("Subscribe", { TopicArn: shop.arn("order-events", "sns"), Protocol: "sqs", Endpoint: shop.arn("orders") });
  await createOperator("support", "viewer", false);
  await createOperator("on-call", "operator", true);
});

visit("a wrong token is refused, a right one opens the linked page, and signing out ends it", async (page) => {
  await page.open(ORDERS);
  await page.signIn("not the token");
  await page.sees("Invalid token.");
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
  await page.signIn(api.token);
  await page.role("heading", "orders").waitFor();
  await assertFits(page);
  await page.reload();
  await page.role("heading", "orders").waitFor();
  assert.equal(await page.evaluate("document.cookie"), "");
  assert.ok(!JSON.stringify(await page.context().storageState()).includes(api.token), "the browser keeps the token");
  await page.push("admin");
  await page.role("menuitem", "Sign out").click();
  await page.role("button", "Sign in").waitFor();
  assert.deepEqual(await page.context().cookies(), []);
}, { failing });

visit("without an issuer, the code for roles and providers is not loaded", async (page) => {
  const loaded = [];
  page.on("request", (request) => loaded.push(request.url()));
  await enter(page, api.token);
  await page.go("/accounts");
  await page.role("button", "New key").first().waitFor();
  assert.equal(await page.role("button", "New role").count(), 0);
  assert.deepEqual(loaded.filter((url) => url.includes("/identity/")), []);
}, { failing });

visit("a viewer is offered no actions, and gets no bodies and nothing of other accounts", async (page) => {
  const answers = [];
  page.on("requestfinished", (request) => answers.push(request.response().then((answer) => answer.text()).catch(() => "")));
  await enter(page, tokens.support);
  await page.rows("Messages").getByRole("button").click();
  await page.sees("You need permission to read message bodies.");
  const screens = { [ORDERS]: "Retention", "/": "exports", "/jobs": "export-1", "/jobs/shop/exports/export-1": "Waiting for a worker", "/topics": "order-events",
    "/accounts": shop.id, "/server": "single node", "/activity": "Audit log" };
  for (const [path, text] of Object.entries(screens)) {
    if (path !== ORDERS) await page.go(path);
    await page.sees(text);
    const offered = page.main.getByRole("button", { name: /…$|^(New|Send|Edit|Pause$|More$|Show (bodies|input))/ });
    assert.deepEqual(await offered.allInnerTexts(), [], `${path} offers ${await offered.allInnerTexts()}`);
  }
  assert.doesNotMatch((await Promise.all(answers)).join(), new RegExp(`card 4111|videos|${media.id}`));
  await page.go("/queues/media/videos");
  await page.role("heading", "Page not found").waitFor();
}, { failing: /40[14]/ });

visit("a look at bodies is in Activity, under the operator's name", async (page) => {
  await enter(page, tokens["on-call"]);
  await page.push("Show bodies");
  await page.sees("card 4111");
  await page.role("link", "Activity").click();
  await page.role("row", /on-call shop\/orders view message bodies 1 message$/, page.role("table", "Audit log")).first().waitFor();
}, { failing });

visit("an expired key that still signs requests is a finding, with its command and its account", async (page) => {
  const key = await api.call("POST", "/tenants/media/keys", { label: "uploader", expires_in_seconds: 1 });
  const sdk = new SQS({ endpoint: api.sqsUrl, region: "us-east-1", credentials: { accessKeyId: key.access_key_id, secretAccessKey: key.secret_access_key } });
  await eventually(() => sdk.listQueues({}).then(() => "accepted", () => "refused"), "refused");
  await page.open("/");
  await page.signIn(api.token);
  const finding = page.locator(".finding", { hasText: `Access key ${key.access_key_id} (uploader) has expired` });
  await finding.locator("summary").click();
  await page.sees(`holdfast key rotate ${key.access_key_id}`, finding);
  await page.role("link", "View", finding).click();
  await page.sees("uploader", page.role("region", "media"));
  assert.equal(await page.role("region", "shop").count(), 0);
  await api.call("DELETE", `/keys/${key.access_key_id}`);
}, { failing });

visit("what was typed waits while a session has ended, and a removed operator is signed out", async (page) => {
  await createOperator("temporary", "operator", true);
  await enter(page, tokens.temporary);
  await page.push("Send message");
  await page.field("Body").fill("half a thought");
  // This is what a browser does when the cookie expires.
  await page.context().clearCookies();
  await page.refresh();
  await page.signIn(tokens.temporary);
  await page.dialog.waitFor();
  assert.equal(await page.field("Body").inputValue(), "half a thought");
  await page.submit("Cancel");
  await page.push("Show bodies");
  await page.sees("card 4111");
  await api.call("DELETE", "/operators/temporary");
  await page.refresh();
  await page.signIn(tokens.temporary);
  await page.sees("Invalid token.");
  assert.doesNotMatch(await page.content(), /card 4111/);
}, { failing });

visit("an operator can expire, and its removal shows what was created through it", async (page) => {
  const { token } = await api.call("POST", "/operators", { name: "lead", role: "admin" });
  await enter(page, token);
  await page.go("/accounts");
  await page.push("New operator");
  await page.field("Name").fill("laptop");
  await page.field("Expires after (days)").fill("90");
  await page.push("Create", page.dialog);
  await page.sees(/^hfop_/, page.dialog);
  const { operators } = await api.call("GET", "/operators");
  const laptop = operators.find(({ name }) => name == "laptop");
  assert.equal(Math.round((Date.parse(laptop.expires) - Date.parse(laptop.created)) / 86_400_000), 90);

  await page.context().clearCookies();
  await page.reload();
  await page.signIn(api.token);
  await page.role("row", /^laptop viewer \S+ lead /).waitFor();
  await page.role("button", /^Remove/, page.role("row", /^lead /)).click();
  await page.dialog.locator("[name=confirm]").fill("lead");
  await page.role("button", "Remove", page.dialog).click();
  await page.role("row", /^laptop operator lead$/, page.role("table", "lead")).waitFor();
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
  await api.call("DELETE", "/operators/laptop");
}, { failing });

visit("a dialog does not come back for another operator", async (page) => {
  await createOperator("leaving", "operator", true);
  await createOperator("next", "viewer", false);
  await enter(page, tokens.leaving);
  await page.push("Send message");
  await page.field("Body").fill("not for viewers");
  await api.call("DELETE", "/operators/leaving");
  await page.refresh();
  await page.signIn(tokens.next);
  await page.role("heading", "orders").waitFor();
  assert.equal(await page.locator("dialog").count(), 0);
}, { failing });

visit("a page on another port of the same host cannot act for whoever is signed in", async (page) => {
  const pause = `${api.controlUrl}/api/v1${ORDERS}/pause`;
  let cookie;
  const answer = (request, response) => {
    cookie ??= request.headers.cookie;
    response.setHeader("content-type", "text/html");
    response.end(`<iframe src="${api.controlUrl}/console/"></iframe><form method="post" action="${pause}"><button>Go</button></form>`);
  };
  await enter(page, tokens["on-call"]);
  await withNeighbour(answer, async (url) => {
    const other = await page.context().newPage();
    await other.goto(url);
    assert.match(cookie, /holdfast_/, "the browser kept the cookie from the other port, so this case shows nothing");
    assert.ok(!other.frames()[1].url().startsWith(api.controlUrl), "the console is shown in a frame");
    await other.evaluate((to) => fetch(to, { method: "POST", mode: "no-cors", credentials: "include" }).catch(() => {}), pause);
    await assert.rejects(other.evaluate((to) => fetch(to, { credentials: "include" }), `${api.controlUrl}/api/v1/queues`));
    const [posted] = await Promise.all([other.waitForResponse(pause), other.getByRole("button").click()]);
    assert.equal(posted.status(), 401);
    // The neighbour's server has seen the cookie, and is not bound by the rules of browsers.
    const headers = { cookie, origin: api.controlUrl, "sec-fetch-site": "same-origin" };
    for (const [method, to] of [["POST", pause], ["GET", `${api.controlUrl}/api/v1/queues`]]) {
      assert.equal((await fetch(to, { method, headers })).status, 401, to);
    }
  });
  assert.equal((await orders()).state, "ok");
  await page.push("Pause");
  await page.push("Resume");
  await page.role("button", "Pause").waitFor();
}, { failing });

visit("the console works behind a proxy, under a path prefix", async (page) => {
  const [prefix, strays] = ["/tools/holdfast", []];
  const forward = (request, response) => {
    const { url, method, headers } = request;
    if (!url.startsWith(`${prefix}/`)) return strays.push(url) && response.writeHead(404).end();
    const relay = (answer) => answer.pipe(response.writeHead(answer.statusCode, answer.headers));
    request.pipe(http.request(api.controlUrl + url.slice(prefix.length), { method, headers }, relay).on("error", () => response.destroy()));
  };
  await withNeighbour(forward, async (url) => {
    await enter(page, tokens["on-call"], ORDERS, url + prefix);
    await page.push("Send message");
    await page.field("Body").fill("through the proxy");
    await page.submit("Send");
    await page.role("button", "Visible 2").waitFor();
    await page.goto(`${url}${prefix}/`);
    await page.role("link", "exports", page.role("table", "Queues")).click();
    await page.role("heading", "exports").waitFor();
    assert.equal(page.url(), `${url}${prefix}/console/queues/shop/exports`);
    await page.goto("about:blank");
  });
  assert.deepEqual(strays, []);
}, { failing });

visit("a crash of the server loses neither the session nor what was typed", async (page) => {
  await page.clock.install();
  await enter(page, tokens["on-call"]);
  const before = (await orders()).visible;
  const status = (text) => eventually(() => page.clock.fastForward(2000).then(() => page.getByRole("status").innerText()), text);
  await page.push("Send message");
  await page.field("Body").fill("half a");
  console.log("kill the server");
  await eventually(() => orders().then(() => "running", (error) => error.code), "ECONNREFUSED");
  await status("not connected");
  await page.sees(/Last updated .* ago/, page.locator("body"));
  await page.push("Send");
  await page.sees("The server did not respond.", page.dialog);
  console.log("start the server");
  await eventually(() => orders().then(() => "running"), "running");
  await status("live");
  await page.field("Body").press("End");
  await page.keyboard.type(" thought");
  await page.push("Send", page.dialog);
  await page.sees("could act a second time", page.dialog);
  await page.submit("Send");
  const { messages } = await api.call("GET", `${ORDERS}/messages?reveal=true`);
  assert.deepEqual(messages.slice(before).map(({ body }) => body), ["half a thought"]);
}, { failing: /401|503|ERR_(CONNECTION|EMPTY)/ });
