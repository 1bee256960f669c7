// With 10,000 queues, the page holds and fetches only what it shows.
const assert = require("node:assert/strict");
const { api, eventually, visit } = require("../harness.cjs");

const QUEUES = 10_000;
const account = api.account("000000000000");
const nameOf = (number) => `queue-${`${number}`.padStart(4, "0")}`;

visit("the list is paged, sorted and filtered by the server", async (page) => {
  let made = 0;
  const make = async () => {
    while (made < QUEUES) await account.sqs("CreateQueue", { QueueName: nameOf(made++) });
  };
  await Promise.all(Array.from({ length: 16 }, make));
  await account.sqs("SendMessage", { QueueUrl: nameOf(7777), MessageBody: "the only one" });

  const sizes = [];
  page.on("response", (answer) => sizes.push(Number(answer.headers()["content-length"] ?? Infinity)));
  const first = () => page.rows("Queues").first().getByRole("link").innerText();
  const sortBy = (head) => page.push(head, page.role("table", "Queues"));
  await page.open("/");
  await page.sees(/1–50 of 10\s000/);
  assert.equal(await page.rows("Queues").count(), 50);
  await sortBy("Queue");
  await eventually(first, nameOf(0));
  await page.push("Next page");
  await eventually(first, nameOf(50));
  await sortBy("Queue");
  await eventually(first, nameOf(9999));
  await sortBy("Visible");
  await eventually(first, nameOf(7777));
  await page.role("searchbox", "Filter by name").fill("e-123");
  await page.sees("1–10 of 10");
  assert.ok(Math.max(...sizes) < 100_000, `an answer has ${Math.max(...sizes)} bytes`);
});
