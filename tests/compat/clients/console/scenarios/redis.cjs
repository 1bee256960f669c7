// The console of the second of two instances that share a Redis.
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits } = require("../looks.cjs");

visit("the Server screen shows both instances, and a queue is made through the owner", async (page) => {
  await page.open("/server");
  await page.signIn(api.token);
  await page.sees("over Redis, 2 of 2 instances serve");
  const roles = async () => (await page.rows("Nodes").allInnerTexts()).map((row) => /leader|follower/.exec(row)?.[0]).sort();
  await eventually(roles, ["follower", "leader"]);
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
  await page.go("/");
  await page.push("New queue");
  await page.field("Name").fill("shared");
  await page.submit("Create");
  await page.role("heading", "shared").waitFor();
}, { failing: /401/ });
