// Topics, in the demo scene.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { api, visit } = require("../harness.cjs");
const { assertGoodDialog } = require("../looks.cjs");
const { fill } = require("../scene.cjs");

test("the demo scene fills the server", () => fill(api, { minutes: 1, share: 0.02 }));

visit("a message is tried on a topic without being published", async (page) => {
  const topic = page.role("region", "order-events");
  const published = async () => (await api.call("GET", "/topics?text=order-events")).topics[0].published_total;
  await page.open("/topics");
  await page.push("Subscribe…", topic);
  await page.field("Queue name or webhook URL").fill("reminders");
  await page.field("Filter").fill('{"kind":["<b>late</b>"]}');
  await assertGoodDialog(page);
  await page.submit("Subscribe");
  await page.sees("<b>late</b>", topic);
  await page.push("Try a message", topic);
  await page.field("Attribute").fill("kind");
  await page.field("Value").first().fill("refund");
  await page.push("Try");
  await page.sees("gets it", page.dialog);
  const results = await page.dialog.locator("dt").evaluateAll((terms) => terms.map((it) => [it.innerText, /gets it/.test(it.nextElementSibling.innerText)]));
  assert.deepEqual(Object.fromEntries(results), { orders: false, refunds: true, audit: true, reminders: false });
  await assertGoodDialog(page);
  assert.equal(await published(), 0);
});
