// The console of a follower in a cluster of three.
const assert = require("node:assert/strict");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits } = require("../looks.cjs");
const { playMainFlow } = require("../main_flow.cjs");

playMainFlow();

visit("the Server screen shows all nodes, and hands leadership over", async (page) => {
  const nodes = async () => (await api.call("GET", "/server")).nodes;
  await eventually(async () => (await nodes()).filter((node) => node.can_lead).length, 2);
  await page.open("/server");
  await page.signIn(api.token);
  await page.sees("3 of 3 nodes ready");
  await page.sees("Acknowledged writes are synced to disk on 2 nodes.");
  await assertAccessible(page);
  const next = (await nodes()).find((node) => node.can_lead);
  const row = page.rows("Nodes").filter({ hasText: next.id });
  await page.push("Make leader…", row);
  await page.submit("Make leader");
  await page.sees("leader", row);
  assert.equal(await page.rows("Nodes").count(), 3);
  await page.setViewportSize(NARROW);
  await assertFits(page);
}, { failing: /401|503/ });
