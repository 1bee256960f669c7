// A workflow, driven over HTTP: its page, its signal, and the replay of its children.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { api, eventually, visit } = require("../harness.cjs");
const { calls, children } = require("../jobs.cjs");
const { assertAccessible, assertGoodDialog } = require("../looks.cjs");

const shop = api.account("200000000001");
const [albums, photos] = ["albums", "photos"].map((queue) => calls(shop, queue));
const ALBUM = "/jobs/shop/albums/album-7";
const MARKUP = '<img src=x id=made>"output":},\u202e';
const failing = /401/;
const stateOf = async (job) => (await shop.rest("GET", `/jobs/${job}`)).state;

/** Signs in, and returns the addresses of the page's requests for parts. */
async function enter(page, path, token = api.token) {
  const asked = [];
  page.on("request", (request) => /\/(parts|rows)\?/.test(request.url()) && asked.push(request.url()));
  await page.open(path);
  await page.signIn(token);
  await page.role("table", "Timeline").waitFor();
  return asked;
}

/** Returns when the page has begun a refresh, and then ended one. */
async function refreshed(page) {
  for (let left = 2; left > 0; left--) await Promise.all([page.waitForResponse(/\/api\/v1\/jobs\//), page.refresh()]);
}

test("a job runs a step, sleeps, gathers children of which two fail, and waits for a signal", async () => {
  await api.call("POST", "/tenants", { name: "shop", account: shop.id });
  for (const QueueName of ["albums", "photos"]) await shop.sqs("CreateQueue", { QueueName });
  await albums.submit("album-7");
  const first = await albums.claim("worker-1");
  await first("parts", { parts: [{ name: "__proto__", output: { note: MARKUP }, duration_ms: 30 }, { name: "__proto__2", output: 2 }] });
  await first("wait", { name: "constructor", for: "time", seconds: 0 });
  await first("parts", { parts: children("resize", "photos", 3) });
  await first("wait", { name: "resize", for: "children" });
  await (await photos.claim("worker-2"))("succeed", { output: 640 });
  for (const code of ["too_dark", "toString"]) await (await photos.claim("worker-2"))("fail", { class: "permanent", code, message: MARKUP });
  await (await albums.claim("worker-1"))("wait", { name: "approved", for: "signal", seconds: 3600 });
});

visit("a viewer sees the parts, but no action, output or error text", async (page) => {
  const answers = [];
  page.on("requestfinished", (request) => answers.push(request.response().then((answer) => answer.text()).catch(() => "")));
  const { token } = await api.call("POST", "/operators", { name: "support", role: "viewer", tenants: ["shop"], reads_bodies: false });
  await enter(page, ALBUM, token);
  await page.sees(/Waiting for the signal “approved” until \w+ \d+, \d{4}/);
  const rows = page.rows("Workflow");
  await eventually(() => rows.count(), 5);
  assert.match((await rows.allInnerTexts()).join("|"), /__proto__ step.*succeeded.*constructor wait.*ended.*resize children.*1 of 3, 2 failed.*approved signal.*waiting/s);
  assert.match(await page.role("table", "Timeline").innerText(), /Wait started: children.*Wait ended · children.*Wait started: signal, up to 1 h/s);
  await page.sees(/Succeeded 1\s*Quarantined 2/, page.role("region", "Children"));
  assert.deepEqual(await page.main.getByRole("button").allInnerTexts(), ["Copy link"]);
  await page.go("/queues/shop/albums");
  await page.role("link", "Suspended workflows 1").click();
  await page.sees("signal approved", page.role("table", "Jobs"));
  assert.equal(await page.role("button", "Show inputs").count(), 0);
  assert.doesNotMatch((await Promise.all(answers)).join(), /id=made/);
}, { failing });

visit("outputs come on request and as text, and links lead to a failed child and back", async (page) => {
  const asked = await enter(page, ALBUM);
  await page.sees("toString", page.role("table", "Failed children"));
  await assertAccessible(page);
  assert.doesNotMatch(asked.join(), /output/);
  await page.role("button", "Output of __proto__").press("Enter");
  assert.equal(await page.dialog.locator("pre").innerText(), '{\n  "note": "<img src=x id=made>\\"output\\":},‹U+202E›"\n}');
  assert.equal(await page.locator("#made, img").count(), 0);
  await page.submit("Close");

  asked.length = 0;
  await page.role("link", "resize.1").click();
  await page.role("heading", "resize-1").waitFor();
  await refreshed(page);
  assert.deepEqual(asked, []);
  await page.role("link", "album-7").click();
  await page.role("table", "Workflow").waitFor();
}, { failing });

visit("a signal is checked, sent with its long number, and not changed afterwards", async (page) => {
  const send = async (name, value) => {
    await page.field("Name").fill(name);
    await page.field("Value (JSON)").fill(value);
    await page.push("Send signal", page.dialog);
  };
  await enter(page, ALBUM);
  await page.push("Run now…");
  await page.sees("ends as timed out", page.dialog);
  await page.submit("Cancel");
  await page.push("Send signal…");
  assert.equal(await page.field("Name").inputValue(), "approved");
  await send("..", "1");
  await page.sees("not only dots", page.dialog.getByRole("alert"));
  await send("approved", '1,"other":2');
  await page.sees("not valid JSON", page.dialog.getByRole("alert"));
  await assertGoodDialog(page);
  await page.field("Value (JSON)").fill("12345678901234567890123");
  await page.role("button", "Send signal", page.dialog).press("Enter");
  await page.sees("Wait ended · signal: received");
  await page.role("button", "Output of approved").press("Enter");
  assert.equal(await page.dialog.locator("pre").innerText(), "12345678901234567890123");
  await page.keyboard.press("Escape");
  await page.role("button", "Send signal…").press("Enter");
  await page.field("Name").fill("approved");
  await page.keyboard.press("Enter");
  await page.sees("keeps the first value", page.dialog.getByRole("alert"));
}, { failing: /40[19]/ });

visit("failed children are replayed and then their parent, which keeps its parts unless it starts afresh", async (page) => {
  const fail = async () => (await albums.claim("worker-1"))("fail", { class: "permanent", code: "child_failed" });
  await fail();
  await enter(page, ALBUM);
  await page.push("Replay failed children…");
  await page.sees(/photos\s*shop\s*2/, page.role("table", "Affected queues"));
  const isShown = page.sees("Replayed 0 of 2.", page.dialog.getByRole("status"));
  // A replay of two jobs has ended when the server answers, so the answer is changed to that of a longer one.
  await page.route(/job-actions/, async (route) => {
    await isShown;
    const operation = await (await route.fetch()).json();
    await route.fulfill({ json: { ...operation, state: "running", done: 1 } });
  });
  await Promise.all([isShown, page.push("Replay 2 jobs")]);
  await page.sees("Replayed 2 of 2. Their parent is still quarantined.", page.role("dialog", "Replay album-7"));
  await page.submit("Replay job");
  assert.deepEqual(await Promise.all(["photos/resize-1", "photos/resize-2", "albums/album-7"].map(stateOf)), ["queued", "queued", "queued"]);
  await page.sees(/^1 of 3$/, page.role("table", "Workflow"));
  assert.equal(await page.role("table", "Failed children").count(), 0);

  await fail();
  await page.refresh();
  await page.push("Replay…");
  await page.field("Finished steps").selectOption("Start afresh");
  await page.sees(/photos\s*shop\s*2/, page.role("table", "Affected queues"));
  await page.submit("Replay job");
  await page.role("region", "Workflow").waitFor({ state: "hidden" });
  await eventually(() => stateOf("photos/resize-1"), "cancelled");
}, { failing });

visit("children that fill more than a page are one row, and are not read again while nothing changes", async (page) => {
  const call = await albums.claim("worker-1");
  const parts = children("tile", "photos", 1100);
  while (parts.length) await call("parts", { parts: parts.splice(0, 100) });
  await call("wait", { name: "tile", for: "children" });
  const asked = await enter(page, ALBUM);
  await page.sees("Waiting for its children “tile”");
  await page.sees(/0 of 1\s100/, page.role("table", "Workflow"));
  assert.equal(await page.rows("Workflow").count(), 1);
  await page.go("/jobs/shop/photos/tile-0");
  await page.role("link", "album-7").click();
  await page.role("table", "Workflow").waitFor();
  await refreshed(page);
  assert.equal(asked.length, 1);
}, { failing });

visit("a failed step and every wait are shown, and a corrected input names what it drops", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "orders" });
  const orders = calls(shop, "orders");
  await orders.submit("order-1");
  const first = await orders.claim("worker-1");
  await first("parts", { parts: [{ name: "charge", output: 1 }, { name: "ship", failed: "no_truck", output: { code: "no_truck", message: "" } }] });
  const any = [{ name: "rest", for: "time", seconds: 3600 }, { name: "day-2", for: "signal", of: "approved", seconds: 7200 }];
  await first("wait", { any, seen: 2 });
  const waits = /Sleeping on the timer “rest” until \w+ \d+, \d{4}.*Waiting for the signal “approved” until \w+ \d+, \d{4}/s;
  await enter(page, "/jobs/shop/orders/order-1");
  await page.sees(waits);
  await page.sees(/ship step.*failed.*no_truck.*rest sleep.*day-2 signal/s, page.role("table", "Workflow"));
  await page.go("/jobs?tenant=shop&queue=orders");
  await page.sees(/sleep rest for (1 h|5\d min); signal approved/, page.role("table", "Jobs"));
  await assertAccessible(page);

  await shop.rest("PUT", "/jobs/orders/order-1/signals/approved", {});
  const correct = async (input) => {
    await (await orders.claim("worker-1"))("fail", { class: "permanent", code: "bad_postcode" });
    await page.refresh();
    await page.push("Edit and replay…");
    await page.field("Input").fill(input);
    await page.sees("Steps then run again under new idempotency keys", page.dialog);
  };
  await page.role("link", "order-1").click();
  await correct("1");
  await assertGoodDialog(page);
  await page.field("Finished steps").selectOption("Keep steps");
  await page.submit("Replay job");
  assert.equal((await shop.rest("GET", "/jobs/orders/order-1")).parts, 3);
  await correct("2");
  await page.submit("Replay job");
  await page.sees("Dropped steps: 2, signals: 1, children: 0.", page.locator("body"));
}, { failing });

visit("a replay of failed children leaves those that their parent has gone on without", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "parcels" });
  const orders = calls(shop, "orders");
  const parent = await orders.claim("worker-1");
  await parent("parts", { parts: children("ship", "parcels", 1) });
  await (await calls(shop, "parcels").claim("worker-2"))("fail", { class: "permanent", code: "no_truck" });
  await parent("succeed");
  await enter(page, "/jobs/shop/orders/order-1");
  await page.push("Replay failed children…");
  await page.sees("gone on without them, are skipped", page.dialog);
  await page.submit("Replay 1 job");
  await page.sees("Replayed 0 of 1. Skipped: no longer wanted by its parent (1).", page.locator("body"));
  assert.equal(await stateOf("parcels/ship-0"), "quarantined");
}, { failing });

visit("the step that used up the attempts is a failed row, a child shows its own error, and a discard names the children's queue", async (page) => {
  for (const QueueName of ["checkouts", "receipts"]) await shop.sqs("CreateQueue", { QueueName });
  const checkouts = calls(shop, "checkouts");
  await checkouts.submit("checkout-1", { max_attempts: 1 });
  const parent = await checkouts.claim("worker-1");
  const parts = ["receipt", "copy"].map((name) => ({ name, job: { id: name, queue: "receipts", payload: 1, max_attempts: 1 } }));
  await parent("parts", { parts: [{ name: "list", output: 1 }, ...parts] });
  await (await calls(shop, "receipts").claim("worker-2"))("fail", { class: "transient", code: "ValueError", failed_step: "render" });
  await parent("fail", { class: "transient", code: "CardError", failed_step: "charge" });
  await enter(page, "/jobs/shop/checkouts/checkout-1");
  await page.sees("CardError in step charge", page.role("region", "Last error"));
  await page.sees(/list step.*succeeded.*charge step.*failed\s*CardError/s, page.role("table", "Workflow"));
  await page.sees("ValueError in step render", page.role("table", "Failed children"));
  assert.doesNotMatch(await page.role("table", "Workflow").innerText(), /max_attempts/);
  await page.push("Discard…");
  await page.sees("export · checkouts · CardError in step charge", page.dialog);
  await page.sees(/receipts\s*shop\s*1/, page.role("table", "Affected queues"));
  await assertGoodDialog(page);
}, { failing });

visit("running a workflow names the wait that ends, and is rejected once the workflow waits for something else", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "chats" });
  const chats = calls(shop, "chats");
  await chats.submit("chat-1");
  await (await chats.claim("worker-1"))("wait", { name: "nap", for: "time", seconds: 3600 });
  await enter(page, "/jobs/shop/chats/chat-1");
  await page.push("Run now…");
  await page.sees("The sleep “nap” ends early", page.dialog);

  await shop.rest("POST", "/jobs/chats/chat-1/run", {});
  await (await chats.claim("worker-1"))("wait", { any: [{ name: "reply", for: "message", of: "answers", seconds: 3600 }], seen: 1 });
  await shop.rest("POST", "/jobs/chats/chat-1/inbox/notes", { output: { text: "hello" } });
  await page.push("Run now", page.dialog);
  await page.sees("It now waits for something else.", page.dialog.getByRole("alert"));
  await page.submit("Close");

  await page.push("Show the message on notes", page.role("table", "Unread messages"));
  await page.sees('"text": "hello"', page.dialog);
  await page.submit("Close");
  await assertAccessible(page);
  await page.push("Run now…");
  await page.sees("The wait for a message on “answers” ends as timed out", page.dialog);
  await assertGoodDialog(page);
  await page.submit("Run now");
  await page.sees(/nap sleep.*elapsed.*reply message.*timed out/s, page.role("table", "Workflow"));

  await page.go("/jobs?unread=true");
  await page.sees("1 unread message", page.rows("Jobs"));
  assert.equal(await page.rows("Jobs").count(), 1);
}, { failing: /401|412/ });

visit("a replay warns of a recorded failure, and runs again from that step", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "cards" });
  const cards = calls(shop, "cards");
  await cards.submit("card-1");
  const call = await cards.claim("worker-1");
  await call("parts", { parts: [{ name: "reserve", output: 1 }, { name: "charge", failed: "declined", output: {} }] });
  await call("parts", { parts: [{ name: "apologise", output: 1, seen: 2 }] });
  await call("fail", { class: "permanent", code: "unpaid" });

  await enter(page, "/jobs/shop/cards/card-1");
  await page.push("Replay…");
  await page.sees("The failure of “charge” is recorded too", page.dialog);
  await assertGoodDialog(page);
  await page.field("Finished steps").selectOption("Run again from charge");
  await page.submit("Replay job");
  await eventually(() => page.rows("Workflow").count(), 1);
}, { failing });
