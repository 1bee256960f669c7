// Accounts and keys, and the addresses and settings that their applications use.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { api, eventually, visit } = require("../harness.cjs");
const { assertGoodDialog } = require("../looks.cjs");
const { fill } = require("../scene.cjs");
const { shell } = require("../shell.cjs");

test("the demo scene fills the server", () => fill(api, { minutes: 1, share: 0.02 }));

visit("an account is made, limited, and given a key that is shown once and revoked", async (page) => {
  const account = page.role("region", "games");
  await page.open("/accounts");
  await page.push("New account");
  await page.field("Name").fill("games");
  await page.field("Account number (optional)").fill("200000000003");
  await page.submit("Create");
  await page.choose("Edit limits…", account);
  await page.field("Queues").fill("7");
  await api.call("PATCH", "/tenants/games", { quotas: { messages: 900 } });
  await page.submit("Save");
  await page.sees("0 of 7", account);
  await page.sees("0 of 900", account);
  await page.push("New key", account);
  await page.field("Scopes").fill("send:scores");
  await page.push("Create");
  const [, key, secret] = /ID=(\S+)\s+\w+=(\S+)/.exec(await page.dialog.locator("pre").innerText());
  await page.submit("Close");
  await page.sees(key, account);
  await eventually(async () => (await page.content()).includes(secret), false);
  await page.push("Revoke…", account);
  await page.field(`Type ${key} to confirm`).fill(key);
  await page.submit("Revoke");
  assert.deepEqual((await api.call("GET", "/tenants/games/keys")).keys, []);
});

visit("a key shows its label as text and its last use, and rotation keeps the label", async (page) => {
  const label = "<img src=x onerror=alert(1)> *a*";
  const account = page.role("region", "media");
  const rows = account.getByRole("row").filter({ hasText: label });
  await page.open("/accounts");
  await page.role("button", "New key", account).press("Enter");
  await page.field("Label").fill("x".repeat(101));
  await page.keyboard.press("Enter");
  await page.sees("at most 100 characters", page.dialog);
  await page.field("Label").fill(label);
  await page.keyboard.press("Enter");
  const variables = await page.dialog.locator("pre").innerText();
  assert.ok(variables.includes(`AWS_ENDPOINT_URL=${api.sqsUrl}\nAWS_REGION=us-east-1`), variables);
  await page.submit("Close");
  await page.sees("no use recorded", rows);
  shell(`set -a\n${variables}\nholdfast send subtitles --body hello`);
  await page.sees("in the last minute", rows);
  await page.push("Rotate…", rows);
  await page.push("Rotate", page.dialog);
  await page.submit("Close");
  await eventually(() => rows.count(), 2);
  await page.push("Edit…", rows.first());
  await assertGoodDialog(page);
  await page.field("Label").fill("retired");
  await page.keyboard.press("Enter");
  await page.sees("retired", account);
  assert.equal(await rows.count(), 1);
}, { failing: /400/ });

visit("the rotation of a key asks for the lifetime, and offers that of the old key", async (page) => {
  await page.open("/accounts");
  await page.push("Rotate…", page.role("row", /checkout service/));
  const lifetime = page.field("The new key expires after (days)");
  assert.equal(await lifetime.inputValue(), "12");
  await lifetime.fill("1");
  await page.push("Rotate", page.dialog);
  await page.sees("longer than the grace period", page.dialog);
  await assertGoodDialog(page);

  await lifetime.fill("90");
  await page.push("Rotate", page.dialog);
  const [, id] = /ID=(\S+)/.exec(await page.locator("dialog pre").innerText());
  const { keys } = await api.call("GET", "/tenants/shop/keys");
  assert.equal(keys.find((key) => key.access_key_id == id).lifetime_seconds, 90 * 86400);
}, { failing: /400/ });

visit("the audit log has pages and accounts, and an operation shows where it stopped", async (page) => {
  const games = api.account("200000000003");
  for (const QueueName of ["scores", "old-scores"]) await games.sqs("CreateQueue", { QueueName });
  for (let n = 0; n < 100; n++) await games.sqs("SetQueueAttributes", { QueueUrl: "scores", Attributes: { VisibilityTimeout: `${100 + n}` } });
  const Entries = Array.from({ length: 10 }, (_, n) => ({ Id: `${n}`, MessageBody: "score" }));
  for (let n = 0; n < 10; n++) await games.sqs("SendMessageBatch", { QueueUrl: "scores", Entries });
  const { incarnation, until } = await api.call("GET", "/queues/games/scores/sources");
  await api.call("POST", "/queues/games/scores/messages/move", { incarnation, until, destination: "old-scores", rate: 1 });

  await page.open("/activity");
  await page.role("combobox", "Account").selectOption("games");
  await page.push("Stop", page.rows("Operations"));
  await page.submit("Stop");
  await page.role("row", / \d\d? of 100 stopped by dev/, page.role("table", "Operations")).waitFor();
  await page.sees("VisibilityTimeout from 198 to 199", page.role("table", "Audit log"));

  await page.sees(/100 of 1\d\d/, page.role("region", "Audit log"));
  await page.push("Next page");
  await page.sees("create account", page.rows("Audit log").last());
  assert.equal(await page.rows("Audit log").filter({ hasNotText: "games" }).filter({ hasText: "queue" }).count(), 0);
});

visit("a queue shows a URL that works, its ARN, its policy and its exact settings", async (page) => {
  const account = api.account("000000000000");
  const statement = { Effect: "Allow", Principal: "*", Action: "sqs:SendMessage", Resource: account.arn("exact.fifo") };
  const Attributes = {
    FifoQueue: "true",
    ContentBasedDeduplication: "true",
    DeduplicationScope: "messageGroup",
    VisibilityTimeout: "90",
    MessageRetentionPeriod: `${4 * 86400 + 3661}`,
    MaximumMessageSize: "262143",
    ReceiveMessageWaitTimeSeconds: "20",
    Policy: JSON.stringify({ Version: "2012-10-17", Id: "<b>id</b>", Statement: [statement] }),
  };
  const { QueueUrl } = await account.sqs("CreateQueue", { QueueName: "exact.fifo", Attributes });
  await page.open("/queues/000000000000/exact.fifo");
  for (const [name, value] of Object.entries({ URL: QueueUrl, ARN: account.arn("exact.fifo") })) {
    await page.push(`Copy ${name}`);
    await eventually(() => page.evaluate(() => navigator.clipboard.readText()), value);
  }
  const settings = (await page.role("region", "Settings").innerText()).replace(/\s+/g, " ");
  for (const expected of [
    "Type FIFO Content-based deduplication yes Deduplication scope per message group FIFO throughput limit per queue",
    "Retention period 4 days 1 h 1 min 1 s Visibility timeout 1 min 30 s",
    "Maximum message size 262 143 B Long-poll wait 20 s",
  ]) {
    assert.ok(settings.includes(expected), settings);
  }
  await account.sqs("SendMessage", { QueueUrl, MessageBody: "old", MessageGroupId: "g" });
  await api.advance(4 * 86400 - 600);
  await page.sees("3 days 23 h");
  await page.push("View: Access policy");
  await page.sees("<b>id</b>", page.dialog);
  await assertGoodDialog(page);
}, { permissions: ["clipboard-read", "clipboard-write"] });
