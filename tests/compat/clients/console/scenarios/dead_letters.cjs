// Sorting out dead letters: search, count, download, move, delete, resend, and single messages.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, WIDE, assertAccessible, assertFits, assertGoodDialog } = require("../looks.cjs");
const { shell } = require("../shell.cjs");

const account = api.account("000000000000");
const MARKUP = "<img src=x><b id=made>declined</b>";
const open = (page, rest) => page.open(`/queues/${account.id}/${rest}`);
const get = (rest) => api.call("GET", `/queues/${account.id}/${rest}`);
const count = async (queue, query = "") => (await get(`${queue}/messages/count?${query}`)).matches;
const receive = async (QueueUrl, VisibilityTimeout) =>
  (await account.sqs("ReceiveMessage", { QueueUrl, VisibilityTimeout, MaxNumberOfMessages: 10, MessageAttributeNames: ["All"] })).Messages ?? [];

/** Sends a multiple of ten messages, of which four in ten say "timeout". */
async function fill(QueueUrl, total) {
  for (let first = 0; first < total; first += 10) {
    const Entries = Array.from({ length: 10 }, (_, i) => {
      const error = i < 4 ? "timeout" : MARKUP;
      return { Id: `${i}`, MessageBody: JSON.stringify({ order: first + i, error }), MessageAttributes: { error: { DataType: "String", StringValue: error } } };
    });
    await account.sqs("SendMessageBatch", { QueueUrl, Entries });
  }
}

/** Creates a queue and NAME-dlq, and leaves so many dead letters there. */
async function deadLetters(name, total) {
  await account.sqs("CreateQueue", { QueueName: `${name}-dlq` });
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: account.arn(`${name}-dlq`), maxReceiveCount: 1 });
  await account.sqs("CreateQueue", { QueueName: name, Attributes: { RedrivePolicy } });
  await fill(name, total);
  while (await count(name)) await receive(name, 0);
}

async function assertGoodScreen(page) {
  await page.setViewportSize(NARROW);
  // Whatever is scrolled under the sticky header would count as too small.
  await page.evaluate(() => globalThis.scrollTo(0, 0));
  await assertFits(page);
  await assertAccessible(page);
  await page.setViewportSize(WIDE);
  assert.equal(await page.locator("#made, img").count(), 0);
}

const records = (file) => readFileSync(file, "utf8").trimEnd().split("\n").map((line) => JSON.parse(line));

visit("from the home page, at most four actions download the matching dead letters, and the file imports", async (page) => {
  await deadLetters("orders", 300);
  const before = await get("orders-dlq/messages/export");
  await page.open("/");
  const actions = [
    () => page.role("region", "Needs attention").locator('a[href$="/orders-dlq"]').first().click(),
    () => page.role("searchbox", "Search messages").fill("timeout"),
    () => page.push("Download", page.role("group", "All matches")),
  ];
  assert.ok(actions.length <= 4);
  const saved = page.waitForEvent("download");
  for (const act of actions) await act();
  const file = await (await saved).path();
  await page.sees("120 match");
  assert.equal((await saved).suggestedFilename(), "orders-dlq.jsonl");
  assert.match(shell(`holdfast import '${file}' orders`), /sent 120 messages/);
  assert.equal(await count("orders", "attribute=error=timeout"), 120);
  assert.deepEqual(await get("orders-dlq/messages/export"), before, "the download changed a message");
});

visit("matches are counted by attribute, and moved or deleted without later arrivals", async (page) => {
  await deadLetters("billing", 300);
  await open(page, "billing-dlq");
  await page.push("Count by attribute");
  await page.role("button", "error").press("Enter");
  await page.sees(/declined<\/b>\s*180\s*timeout\s*120/, page.role("table", "Count by attribute"));
  await assertGoodScreen(page);
  await page.role("button", MARKUP).press("Enter");
  await page.sees("180 match");
  await page.push("Move…", page.role("group", "All matches"));
  await page.role("dialog", "Move 180 messages back to billing").waitFor();
  await fill("billing-dlq", 10);
  await page.field("Rate limit (per second)").fill("1");
  await page.submit("Move 180 messages");
  const progress = page.role("table", "Operations");
  await page.sees(/[1-9]\d* of 180/, progress);
  await assertGoodScreen(page);
  await progress.getByRole("button").click();
  await page.dialog.locator("button.main").click();
  await progress.getByRole("button").waitFor({ state: "hidden" });
  await eventually(async () => (await api.call("GET", "/operations")).operations[0].state, "cancelled");

  await open(page, "billing-dlq?text=timeout");
  await page.role("checkbox", "Select all on this page").press("Space");
  await page.push("Select all 124 that match");
  await page.push("Delete…", page.role("group", "Selection"));
  await fill("billing-dlq", 10);
  await page.field("Type billing-dlq to confirm").fill("billing-dlq");
  await page.submit("Delete 124 messages");
  await page.sees(/^4 match/);
  assert.equal(await count("billing-dlq") + await count("billing"), 320 - 124);
});

visit("a download has exactly the selection, and one that fails saves nothing", async (page) => {
  await account.sqs("CreateQueue", { QueueName: "long" });
  await fill("long", 2100);
  const downloads = [];
  page.on("download", (download) => downloads.push(download));
  async function download() {
    const [saved] = await Promise.all([page.waitForEvent("download"), page.push("Download")]);
    return records(await saved.path()).map(({ Body }) => JSON.parse(Body).order);
  }
  await open(page, "long");
  for (const row of [1, 3]) await page.rows("Messages").nth(row).getByRole("checkbox").check();
  assert.deepEqual(await download(), [1, 3]);
  await page.push(/^Select all/);
  await page.route(/export\?.*after=[1-9]/, (route) => route.abort(), { times: 1 });
  await page.push("Download");
  await page.sees("No file was saved.", page.dialog);
  await assertGoodDialog(page);
  await page.submit("Close");
  assert.deepEqual(await download(), [...Array(2100).keys()]);
  assert.equal(downloads.length, 2);
}, { failing: /ERR_FAILED/ });

visit("an edited dead letter goes to its source queue, and the original is deleted only then", async (page) => {
  await deadLetters("mail", 10);
  await open(page, "mail-dlq");
  await page.push("Show bodies");
  await page.rows("Messages").first().getByRole("button").click();
  await page.push("Edit and resend…");
  assert.equal(await page.field("Destination queue").inputValue(), "mail");
  await page.field("Body").fill("fixed");
  await page.field("Delete the original").check();
  await page.field("Destination queue").fill("nowhere");
  await page.push("Send", page.dialog);
  await page.dialog.getByRole("alert").waitFor();
  assert.equal(await count("mail-dlq"), 10);
  await assertGoodDialog(page);
  await page.field("Destination queue").fill("mail");
  await page.submit("Send");
  const copies = (await receive("mail", 600)).map(({ Body, MessageAttributes }) => [Body, MessageAttributes.error.StringValue]);
  assert.deepEqual([copies, await count("mail-dlq")], [[["fixed", "timeout"]], 9]);
}, { failing: /404/ });

visit("a subscription's dead letter names its topic, and its body is unwrapped and decoded", async (page) => {
  const base64 = (text) => Buffer.from(text).toString("base64");
  const task = base64(JSON.stringify({ body: base64(`[[12345678901234567890123, "${MARKUP}"], {}]`), properties: { body_encoding: "base64" } }));
  shell(`holdfast topic create events; holdfast sub create events gone --create --dlq undelivered
    holdfast queue delete gone --yes; holdfast topic publish events ${task}`);
  await open(page, "undelivered");
  await page.role("link", "Topic events").waitFor();
  await page.push("Show bodies");
  await page.sees(task.slice(0, 40), page.rows("Messages"));
  await page.rows("Messages").getByRole("button").click();
  const body = page.locator("tr.detail pre");
  await eventually(() => body.innerText(), task);
  await page.push("Show SNS envelope");
  assert.match(await body.innerText(), /"Type": "Notification"/);
  await page.push("Decode base64");
  assert.ok((await body.innerText()).includes(`12345678901234567890123,\n      "${MARKUP}"`));
  await assertGoodScreen(page);
});

visit("a link opens an in-flight message, which is made visible", async (page) => {
  await account.sqs("CreateQueue", { QueueName: "held.fifo", Attributes: { FifoQueue: "true", ContentBasedDeduplication: "true" } });
  await open(page, "held.fifo");
  await page.push("Send message");
  for (const [label, value] of [["Body", "it's $HOME"], ["Group", "g"], ["Attribute", "total"], ["Value", "12"]]) await page.field(label).first().fill(value);
  await page.field("Type").first().selectOption("Number");
  await page.push("Copy as shell command");
  await page.getByText("Copied").waitFor();
  shell(await page.evaluate(() => navigator.clipboard.readText()));
  const [{ MessageId, Body, MessageAttributes }] = await receive("held.fifo", 3600);
  assert.deepEqual([Body, MessageAttributes.total.DataType], ["it's $HOME", "Number"]);

  await open(page, `held.fifo?message=${MessageId}`);
  await page.sees("In flight", page.role("region", "Message"));
  await assertGoodScreen(page);
  await page.push("Make visible now…");
  await assertGoodDialog(page);
  await page.submit("Make visible now");
  assert.equal((await receive("held.fifo", 3600))[0].MessageId, MessageId);
  await open(page, "held.fifo?message=99");
  await page.sees("This message is no longer in the queue.");
}, { failing: /404/, permissions: ["clipboard-read", "clipboard-write"] });

visit("an account's dropped messages are found, downloaded and returned by source and cause", async (page) => {
  const { id, sqs, sns, arn } = api.account("111111111111");
  const TopicArn = arn("events", "sns");
  await sns("CreateTopic", { Name: "events" });
  await sqs("CreateQueue", { QueueName: "audit" });
  await page.open(`/accounts?tenant=${id}`);
  await page.role("link", "Dropped messages").click();
  await page.sees("No dropped messages");

  for (const name of ["mail", "billing"]) await sns("Subscribe", { TopicArn, Protocol: "sqs", Endpoint: arn(name) });
  for (const Message of ["one", "two"]) await sns("Publish", { TopicArn, Message });
  await sqs("CreateQueue", { QueueName: "mail" });
  await page.open(`/queues/${id}/holdfast.dropped`);
  await page.role("link", "Queue missing (2)", page.rows("Source").filter({ hasText: "mail" })).click();
  const matches = page.role("group", "All matches");
  await page.sees("2 match", matches);
  await assertGoodScreen(page);

  await page.push("Download", matches);
  await page.sees("Downloaded 2 messages.", page);
  await page.push("Move…", matches);
  await page.sees("Move 2 messages back to mail", page.dialog);
  await page.submit("Move 2 messages");
  const held = async (queue) => (await api.call("GET", `/queues/${id}/${queue}/messages/count`)).matches;
  await eventually(() => Promise.all(["mail", "holdfast.dropped"].map(held)), [2, 2]);
}, { failing: /404/ });
