// Actions on queues and messages. What the console does is checked with the AWS SDK.
const assert = require("node:assert/strict");
const { SQS } = require("@aws-sdk/client-sqs");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits, assertGoodDialog } = require("../looks.cjs");

/* global window */

const account = api.account("000000000000");
const sdk = new SQS({ endpoint: api.sqsUrl, region: "us-east-1", credentials: { accessKeyId: "test", secretAccessKey: "test" } });
const url = (name) => ({ QueueUrl: `${api.sqsUrl}/${account.id}/${name}` });
const open = (page, name) => page.open(`/queues/${account.id}/${name}`);
const attributes = async (name) => (await sdk.getQueueAttributes({ ...url(name), AttributeNames: ["All"] })).Attributes;
const visible = async (name) => Number((await attributes(name)).ApproximateNumberOfMessages);

async function send(name, ...bodies) {
  for (const MessageBody of bodies) await sdk.sendMessage({ ...url(name), MessageBody });
}

async function receive(name) {
  const wanted = { MaxNumberOfMessages: 10, VisibilityTimeout: 600, MessageAttributeNames: ["All"], MessageSystemAttributeNames: ["All"] };
  return (await sdk.receiveMessage({ ...url(name), ...wanted })).Messages ?? [];
}

const bodies = async (name) => (await receive(name)).map(({ Body }) => Body).sort();

/** Fails on all messages of a queue that allows one receive, which makes them dead letters. */
async function failAll(name) {
  for (const { ReceiptHandle } of await receive(name)) await sdk.changeMessageVisibility({ ...url(name), ReceiptHandle, VisibilityTimeout: 0 });
  assert.deepEqual(await receive(name), []);
}

async function openMessage(page, at) {
  await page.rows("Messages").nth(at).getByRole("button").click();
  return page.locator("tr.detail");
}

visit("a message is sent, looked at without being received, and then received", async (page) => {
  const body = '{"order":12345678901234567890123,"total":1.10,"tiny":1e-400,"note":"a, [b]: \\"c\\""}';
  await page.open("/");
  await page.push("New queue");
  await assertGoodDialog(page);
  await page.field("Name").fill("first");
  await page.field("Dead-letter queue").fill(` ${account.arn("first-failed")} `);
  await page.field("Acceptable wait (s)").fill("90");
  await page.submit("Create");
  await page.sees("Created first. Created its dead-letter queue first-failed.", page);
  await page.role("heading", "first").waitFor();
  await page.sees(/Acceptable wait\s*1 min 30 s.*Dead-letter queue\s*first-failed/s, page.role("region", "Settings"));
  await page.sees("No messages");
  await page.push("Send message");
  await page.field("Body").fill(body);
  await page.field("Attribute").fill("kind");
  await page.field("Value").first().fill("new");
  await assertGoodDialog(page);
  await page.submit("Send");

  const detail = await openMessage(page, 0);
  await page.sees("The body is hidden", detail);
  assert.doesNotMatch(await page.content(), /12345678901234567890123/);
  await page.push("Show bodies");
  await page.push("Copy", detail);
  await eventually(() => page.evaluate(() => navigator.clipboard.readText()), body);
  const indented = '{\n  "order": 12345678901234567890123,\n  "total": 1.10,\n  "tiny": 1e-400,\n  "note": "a, [b]: \\"c\\""\n}';
  assert.equal(await detail.locator("pre").innerText(), indented);
  await assertAccessible(page);

  const [message] = await receive("first");
  assert.deepEqual([message.Body, message.MessageAttributes.kind.StringValue], [body, "new"]);
  assert.equal(message.Attributes.ApproximateReceiveCount, "1", "looking counted as a receive");
  await page.refresh();
  await page.sees("No messages");
  await page.push("In flight 1");
  await page.role("button", message.MessageId.slice(0, 8)).waitFor();

  await page.role("link", "first-failed").click();
  await page.role("heading", "first-failed").waitFor();
  await page.choose("Delete…");
  await page.sees(/1 queue loses its dead-letter queue.*: first\./, page.dialog);
  await page.submit("Cancel");

  await page.go("/");
  await page.push("New queue");
  await page.field("Name").fill("first");
  await page.submit("Create");
  await page.sees("first already exists.", page);
}, { permissions: ["clipboard-read", "clipboard-write"] });

visit("dead letters go back to their own queues, but not one that came after the dialog opened", async (page) => {
  await sdk.createQueue({ QueueName: "dead" });
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: account.arn("dead"), maxReceiveCount: 1 });
  for (const [name, ...sent] of [["orders", "order 1", "order 2"], ["returns", "return 1"]]) {
    await sdk.createQueue({ QueueName: name, Attributes: { RedrivePolicy } });
    await send(name, ...sent);
    await failAll(name);
  }
  await page.open("/");
  await page.role("link", "1", page.rows("Queues").filter({ hasText: "returns" })).click();
  await page.sees("1 match");

  await page.open("/");
  await page.role("link", "View", page.role("region", "Needs attention")).click();
  await page.push("Count by attribute");
  await page.push("Move…", page.role("group", "All matches"));
  await page.role("dialog", "Move 3 messages back to orders (2), returns (1)").waitFor();
  await page.submit("Cancel");
  await page.role("button", "Move back…").first().click();
  await page.role("dialog", "Move 3 messages back to orders (2), returns (1)").waitFor();
  await assertGoodDialog(page);
  await send("orders", "late");
  await failAll("orders");
  await page.refresh();
  await eventually(() => page.rows("Messages").count(), 4);
  await page.submit("Move 3 messages");

  await page.role("link", "Activity").click();
  await eventually(async () => (await api.call("GET", "/operations")).operations[0].state, "completed");
  await page.refresh();
  await page.sees(/3 of 3\s*done/, page.role("table", "Operations"));
  assert.deepEqual(await Promise.all(["orders", "returns", "dead"].map(bodies)), [["order 1", "order 2"], ["return 1"], ["late"]]);
});

visit("only the chosen messages are moved and deleted", async (page) => {
  for (const QueueName of ["mixed", "aside"]) await sdk.createQueue({ QueueName });
  await send("mixed", "move", "delete", "spam 1", "keep", "spam 2");
  const shows = (count) => eventually(() => page.rows("Messages").count(), count);
  await open(page, "mixed");
  await page.push("Move…", await openMessage(page, 0));
  await page.field("Destination queue").fill(url("aside").QueueUrl);
  await page.submit("Move 1 message");
  await page.sees("Moved 1 of 1.", page);
  await shows(4);
  await page.push("Delete…", await openMessage(page, 0));
  await page.submit("Delete 1 message");
  await shows(3);
  await page.role("searchbox", "Search messages").fill("SPAM");
  await shows(2);
  await page.role("checkbox", "Select all on this page").check();
  await page.push("Delete…", page.role("group", "Selection"));
  await send("mixed", "spam 3");
  await page.field("Type mixed to confirm").fill("mixed");
  await page.submit("Delete 2 messages");
  assert.deepEqual([await bodies("mixed"), await bodies("aside")], [["keep", "spam 3"], ["move"]]);
});

visit("deleting a queue asks again if it holds more than was said, and spares one that was made again", async (page) => {
  await sdk.createQueue({ QueueName: "reborn" });
  await open(page, "reborn");
  await page.choose("Delete…");
  await page.role("dialog", "Delete reborn with 0 messages").waitFor();
  await page.field("Type reborn to confirm").fill("reborn");
  await send("reborn", "late");
  await page.push("Delete", page.dialog);
  await page.sees("It now has 1 message.", page.dialog);

  await page.step("a message that replaces another needs a confirmation", async () => {
    const [{ ReceiptHandle }] = await receive("reborn");
    await sdk.deleteMessage({ ...url("reborn"), ReceiptHandle });
    await send("reborn", "precious");
    await page.push("Delete", page.dialog);
    await page.dialog.getByRole("alert").filter({ hasText: "New messages have arrived.", hasNotText: "It now has" }).waitFor();
  });

  await page.step("a new dependent needs a confirmation, even if arrivals do not", async () => {
    await page.field("Also drop messages that arrive meanwhile").check();
    const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: (await attributes("reborn")).QueueArn, maxReceiveCount: 2 });
    await sdk.createQueue({ QueueName: "dependent", Attributes: { RedrivePolicy } });
    await page.push("Delete", page.dialog);
    await page.sees("that depend on it have changed.", page.dialog);
    await page.sees("dependent", page.dialog.locator(".consequences"));
    await sdk.deleteQueue(url("dependent"));
  });

  await sdk.deleteQueue(url("reborn"));
  await sdk.createQueue({ QueueName: "reborn" });
  await send("reborn", "new");
  await page.push("Delete", page.dialog);
  await page.sees("It was deleted and recreated.", page.dialog);
  assert.equal(await visible("reborn"), 1);
}, { failing: /404|412/ });

visit("settings change, a refusal stays in its dialog, and a queue is protected, paused, purged and deleted", async (page) => {
  await sdk.createQueue({ QueueName: "tuned" });
  await send("tuned", "one", "two");
  await open(page, "tuned");
  await page.choose("Edit settings");
  await page.field("Retention period (s)").fill("7200");
  await page.sees("Messages older than 2 h will be deleted.", page.dialog);
  await page.field("Visibility timeout (s)").fill("99999");
  await page.push("Save");
  await page.sees(/whole number from 0 to 43\s200/, page.dialog.getByRole("alert"));
  assert.equal(await page.field("Retention period (s)").inputValue(), "7200");
  assert.equal((await attributes("tuned")).MessageRetentionPeriod, "345600");
  await assertGoodDialog(page);
  await page.field("Visibility timeout (s)").fill("45");
  await page.field("Acceptable wait (s)").fill("600");
  await sdk.setQueueAttributes({ ...url("tuned"), Attributes: { ReceiveMessageWaitTimeSeconds: "1" } });
  await page.submit("Save");
  await page.sees(/Retention period\s*2 h\s*Visibility timeout\s*45 s/, page.role("region", "Settings"));
  await page.sees(/Long-poll wait\s*1 s\s*Acceptable wait\s*10 min/, page.role("region", "Settings"));
  assert.equal((await attributes("tuned")).VisibilityTimeout, "45");

  await page.choose("Edit settings");
  await page.field("Visibility timeout (s)").fill("50");
  await sdk.setQueueAttributes({ ...url("tuned"), Attributes: { VisibilityTimeout: "60", ReceiveMessageWaitTimeSeconds: "0" } });
  await page.push("Save");
  await page.sees("It was edited.", page.dialog);
  await page.submit("Close");

  await page.role("switch", "Protection").click();
  await page.submit("Protect");
  await page.sees(/^protected$/);
  await page.push("More");
  assert.equal(await page.getByRole("menuitem", { name: "This queue is protected.", disabled: true }).count(), 2);
  await assertAccessible(page);
  await page.role("menuitem", "End protection…").click();
  await page.submit("End protection");
  await page.getByRole("switch", { checked: false }).waitFor();

  await page.push("Pause");
  await page.sees("Delivery is paused.");
  assert.deepEqual(await receive("tuned"), []);
  await page.push("Resume");
  await page.role("button", "Pause").waitFor();

  await page.choose("Purge…");
  await page.role("dialog", "Purge 2 messages from tuned").waitFor();
  await page.field("Type tuned to confirm").fill("tune");
  await page.keyboard.press("Enter");
  assert.equal(await page.role("button", "Purge").isDisabled(), true);
  assert.equal(await visible("tuned"), 2);
  await page.field("Type tuned to confirm").fill("tuned");
  await page.step("steady sends do not prevent a purge", async () => {
    await sdk.sendMessage({ ...url("tuned"), MessageBody: "third" });
    await page.push("Purge", page.dialog);
    await page.role("dialog", "Purge 3 messages from tuned").waitFor();
    await page.field("Also drop messages that arrive meanwhile").check();
    await sdk.sendMessage({ ...url("tuned"), MessageBody: "fourth" });
    await page.submit("Purge");
  });
  assert.equal(await visible("tuned"), 0);

  await page.choose("Delete…");
  await page.field("Type tuned to confirm").fill("tuned");
  await page.submit("Delete");
  await page.role("heading", "Needs attention").waitFor();
  await assert.rejects(attributes("tuned"), { name: "QueueDoesNotExist" });
}, { failing: /40[04]|412/ });

visit("a FIFO queue reports a duplicate, and a copy keeps every byte that was not edited", async (page) => {
  const [MessageBody, bytes] = ["line 1\r\nline 2\r\n", Uint8Array.of(0, 255, 10)];
  await sdk.createQueue({ QueueName: "ledger.fifo", Attributes: { FifoQueue: "true" } });
  const MessageAttributes = { raw: { DataType: "Binary", BinaryValue: bytes } };
  await sdk.sendMessage({ ...url("ledger.fifo"), MessageBody, MessageAttributes, MessageGroupId: "a", MessageDeduplicationId: "1" });
  await open(page, "ledger.fifo");
  await page.push("Send message");
  for (const [label, value] of [["Body", "again"], ["Group", "a"], ["Deduplication ID", "1"]]) await page.field(label).fill(value);
  await page.submit("Send");
  await page.sees("Duplicate of an earlier message", page);

  await page.push("Show bodies");
  await page.push("Edit and resend…", await openMessage(page, 0));
  await page.field("Body").fill("line 1\nline 3\n");
  await page.field("Group").fill("b");
  await page.submit("Send");
  const received = (await receive("ledger.fifo")).map((it) => [it.Attributes.MessageGroupId, it.Body, it.MessageAttributes.raw.BinaryValue]);
  assert.deepEqual(received.sort(), [["a", MessageBody, bytes], ["b", "line 1\r\nline 3\r\n", bytes]]);
});

visit("markup and changes of direction in bodies, attributes and tags stay text", async (page) => {
  const markup = (place) => `<img src=x onerror="window.ran=1"><b id=made>${place}</b>`;
  const name = "w".repeat(80);
  await sdk.createQueue({ QueueName: name, tags: { [markup("key")]: markup("tag"), turned: "abc\u202egpj.exe" } });
  const MessageAttributes = { note: { DataType: "String", StringValue: markup("attribute") } };
  await sdk.sendMessage({ ...url(name), MessageBody: `${markup("body")} pay\u202e001 ${"x".repeat(5000)} the end`, MessageAttributes });
  await open(page, name);
  await page.push("Show bodies");
  const detail = await openMessage(page, 0);
  for (const text of [markup("body"), markup("attribute"), "pay‹U+202E›001", "the end"]) await page.sees(text, detail);
  for (const text of [markup("key"), markup("tag"), "abc‹U+202E›gpj.exe"]) await page.sees(text, page.role("region", "Tags"));
  assert.equal(await page.locator("#made, img").count(), 0);
  assert.equal(await page.evaluate(() => window.ran), undefined);
  assert.doesNotMatch(await page.main.innerText(), /\u202e/);
  await assertFits(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
  await page.go("/");
  await page.sees(name);
  await assertFits(page);
});
