// The end of cluster.cjs: the console of the same node, after the other two have been killed.
const assert = require("node:assert/strict");
const { api, visit } = require("../../harness.cjs");
const { NARROW, assertAccessible, assertFits } = require("../../looks.cjs");

visit("without a majority, the headline says that nothing can be written", async (page) => {
  await page.open("/server");
  await page.signIn(api.token);
  await page.sees("Nothing can be written.");
  await page.sees("The cluster has no leader, which needs a majority of its nodes.");
  assert.doesNotMatch(await page.main.innerText(), /synced to disk/);

  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
}, { failing: /401|503/ });
