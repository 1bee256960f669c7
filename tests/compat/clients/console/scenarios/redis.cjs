// The console of the second of two instances that share a Redis with two partitions.
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits } = require("../looks.cjs");

visit("the Server screen shows both instances and partitions, and a queue is made through the owner", async (page) => {
  await page.open("/server");
  await page.signIn(api.token);
  await page.sees("Redis, 2 of 2 instances ready");
  const roles = async () => (await page.rows("Nodes").allInnerTexts()).map((row) => /leader|follower/.exec(row)?.[0]).sort();
  await eventually(roles, ["follower", "leader"]);
  await eventually(() => page.rows("Partitions").filter({ hasText: "serving" }).count(), 2);
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
  await page.go("/");
  await page.push("New queue");
  await page.field("Name").fill("shared");
  await page.submit("Create");
  await page.role("heading", "shared").waitFor();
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
