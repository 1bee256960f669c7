// The console of the second of two instances that share a Redis with two partitions.
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits } = require("../looks.cjs");
const { playMainFlow } = require("../main_flow.cjs");

playMainFlow();

visit("the Server screen shows both instances and partitions", async (page) => {
  await page.open("/server");
  await page.signIn(api.token);
  await page.sees("Redis, 2 of 2 instances ready");
  const roles = async () => (await page.rows("Nodes").allInnerTexts()).map((row) => /leader|follower/.exec(row)?.[0]).sort();
  await eventually(roles, ["follower", "leader"]);
  await eventually(() => page.rows("Partitions").filter({ hasText: "serving" }).count(), 2);
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
}, { failing: /401/ });

visit("a banner names the partitions that a list lacks, for as long as it does", async (page) => {
  let missing = [1];
  await page.route(/\/api\/v1\/queues\?/, async (route) => {
    const list = await api.call("GET", "/queues?history=60");
    await route.fulfill({ json: { ...list, missing_partitions: missing } });
  });
  await page.open("/");
  await page.signIn(api.token);
  const banner = async () => (await page.locator(".banner").innerText()).trim();
  await eventually(banner, "Data from unavailable partitions is missing: 1.");
  missing = undefined;
  await eventually(banner, "");
}, { failing: /401/ });
