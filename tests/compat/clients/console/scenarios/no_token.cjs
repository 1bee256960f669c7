// A server that has neither `--dev` nor an admin token.
const { visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits } = require("../looks.cjs");

visit("the console names both ways to open it", async (page) => {
  await page.open("/");
  await page.role("heading", "The console needs an admin token").waitFor();
  await page.sees(/HOLDFAST_ADMIN_TOKEN.*--dev/);
  await assertFits(page);
  await assertAccessible(page);
}, { failing: /403/, viewport: NARROW });
