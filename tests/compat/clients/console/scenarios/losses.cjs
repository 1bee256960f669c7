// What the home page says before and after messages are lost.
const assert = require("node:assert/strict");
const { api, eventually, visit } = require("../harness.cjs");
const { assertAccessible } = require("../looks.cjs");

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

visit("a blocked group leads to the message that blocks it", async (page) => {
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
});

visit("a purge is listed too", async (page) => {
  await sqs("PurgeQueue", { QueueUrl: "steps.fifo" });
  await openHome(page);
  await page.sees("21 messages purged");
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
