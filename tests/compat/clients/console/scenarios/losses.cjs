// What the home page says before and after messages are lost.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { api, eventually, visit } = require("../harness.cjs");
const { assertAccessible, assertGoodDialog } = require("../looks.cjs");

const { sqs, sns, arn, rest } = api.account("000000000000");
const MINUTE = 60;

async function send(queue, count, fields = {}) {
  for (let number = 0; number < count; number += 1) {
    await sqs("SendMessage", { QueueUrl: queue, MessageBody: `step ${number}`, ...fields });
  }
}

async function openHome(page) {
  // The page accepts a sample that is a few seconds old.
  await api.call("GET", "/findings");
  await page.open("/");
}

visit("dead letters are listed before they expire, and afterwards", async (page) => {
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: arn("dead"), maxReceiveCount: 1 });
  await sqs("CreateQueue", { QueueName: "dead", Attributes: { MessageRetentionPeriod: "3600" } });
  await sqs("CreateQueue", { QueueName: "orders", Attributes: { RedrivePolicy } });
  await send("orders", 30);
  await eventually(async () => {
    await sqs("ReceiveMessage", { QueueUrl: "orders", MaxNumberOfMessages: 10, VisibilityTimeout: 0 });
    const { Attributes } = await sqs("GetQueueAttributes", { QueueUrl: "dead", AttributeNames: ["All"] });
    return Attributes.ApproximateNumberOfMessages;
  }, "30");
  await api.advance(50 * MINUTE);
  await openHome(page);
  await page.sees(/30 dead letters; the first expires in \d+\smin/);
  await api.advance(11 * MINUTE);
  await openHome(page);
  await page.sees("30 messages dropped: expired in the queue; kept, and can be returned");
});

visit("dropped deliveries name the queue and the cause", async (page) => {
  const TopicArn = arn("events", "sns");
  await sns("CreateTopic", { Name: "events" });
  for (const name of ["analytics", "gone"]) {
    await sqs("CreateQueue", { QueueName: name });
    await sns("Subscribe", { TopicArn, Protocol: "sqs", Endpoint: arn(name) });
  }
  const Policy = JSON.stringify({ Statement: [{ Effect: "Deny", Principal: "*", Action: "sqs:SendMessage", Resource: "*" }] });
  await sqs("SetQueueAttributes", { QueueUrl: "analytics", Attributes: { Policy } });
  await sqs("DeleteQueue", { QueueUrl: "gone" });
  for (let number = 0; number < 20; number += 1) {
    await sns("Publish", { TopicArn, Message: "m" });
  }
  await openHome(page);
  await page.sees(/analytics\s*20 messages dropped: denied by its policy/);
  await page.sees(/gone\s*20 messages dropped: the queue does not exist/);
});

visit("a blocked group leads to the message that blocks it, and one action removes that message from its consumer", async (page) => {
  const Attributes = { FifoQueue: "true", ContentBasedDeduplication: "true", VisibilityTimeout: "7200" };
  await sqs("CreateQueue", { QueueName: "steps.fifo", Attributes });
  await send("steps.fifo", 21, { MessageGroupId: "<b>g</b>" });
  const { Messages } = await sqs("ReceiveMessage", { QueueUrl: "steps.fifo" });
  await api.advance(60 * MINUTE + 5);
  await openHome(page);
  await page.sees(/Group <b>g<\/b> blocked for 1\sh/);
  assert.match(await page.rows("Queues").filter({ hasText: "steps.fifo" }).innerText(), /blocked/);
  await assertAccessible(page);
  await page.role("link", "View message").press("Enter");
  await page.sees(Messages[0].MessageId);

  await page.sees(/<b>g<\/b>\s*in flight\s*0\s*20/, page.rows("Blocked groups"));
  await page.push("Delete…", page.rows("Blocked groups"));
  await assertGoodDialog(page);
  await page.submit("Delete 1 message");
  await page.sees("Deleted 1 of 1.", page);
  assert.equal((await sqs("ReceiveMessage", { QueueUrl: "steps.fifo" })).Messages[0].Body, "step 1");
}, { failing: /404/ });

visit("a purge is listed too", async (page) => {
  await sqs("PurgeQueue", { QueueUrl: "steps.fifo" });
  await openHome(page);
  await page.sees("20 messages purged");
});

visit("a queue's page lists the groups that are held back", async (page) => {
  await sqs("CreateQueue", { QueueName: "calls" });
  await rest("PUT", "/limits/calls", { rate_per_group: { jobs: 1, per_seconds: 3600 } });
  await rest("POST", "/jobs/calls", { jobs: ["a", "b", "c"].map((id) => ({ id, group: "acme" })) });
  await rest("POST", "/claims/calls", {});
  await page.open("/queues/000000000000/calls");
  await page.sees(/acme\s*at its rate limit\s*2/, page.rows("Held groups"));
  await assertAccessible(page);
});

visit("the queue of a failing webhook shows that state, with its URL and its topic", async (page) => {
  const receiver = createServer((_, response) => response.writeHead(500, { connection: "close" }).end()).listen(0, "127.0.0.1").unref();
  await once(receiver, "listening");
  const url = `http://127.0.0.1:${receiver.address().port}/hook`;
  const { TopicArn } = await sns("CreateTopic", { Name: "alerts" });
  await api.call("POST", "/topics/000000000000/alerts/webhooks", { url });
  await sns("Publish", { TopicArn, Message: "m" });

  await page.open("/");
  await page.rows("Queues").filter({ hasText: "webhook failing" }).getByRole("link").click();
  await page.sees("The webhook is not getting its messages. 1 message waiting.");
  await page.sees(url, page.locator("main > .addresses"));
  await page.role("link", "Topic alerts").waitFor();
});

visit("deleting a queue names its schedules, before and afterwards", async (page) => {
  await sqs("CreateQueue", { QueueName: "exports" });
  await rest("PUT", "/schedules/exports/nightly", { cron: "@yearly" });
  await page.open("/queues/000000000000/exports");
  await page.choose("Delete…");
  await page.sees("It also deletes 1 schedule: nightly.", page.dialog);
  await page.field("Type exports to confirm").fill("exports");
  await page.submit("Delete");

  await openHome(page);
  await page.sees(/1 schedule \(nightly\) deleted with the queue .* ago; to resume the runs/);
});
