// Accounts, in the demo scene.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { api, eventually, visit } = require("../harness.cjs");
const { fill } = require("../scene.cjs");

test("the demo scene fills the server", () => fill(api, { minutes: 1, share: 0.02 }));

visit("an account is made, limited, and given a key that is shown once and revoked", async (page) => {
  const account = page.role("region", "games");
  await page.open("/accounts");
  await page.push("New account");
  await page.field("Name").fill("games");
  await page.field("Number, 12 digits").fill("200000000003");
  await page.submit("Create");
  await page.choose("Change limits…", account);
  await page.field("Queues").fill("7");
  await page.submit("Save");
  await page.sees("0 of 7", account);
  await page.choose("New key…", account);
  await page.field("Scopes").fill("send:scores");
  await page.push("Create");
  const [, key, secret] = /ID=(\S+)\s+\w+=(\S+)/.exec(await page.dialog.locator("pre").innerText());
  await page.submit("Close");
  await page.sees(key, account);
  await eventually(async () => (await page.content()).includes(secret), false);
  await page.push("Revoke…", account);
  await page.field(`Type ${key} to confirm`).fill(key);
  await page.submit("Revoke");
  assert.deepEqual((await api.call("GET", "/tenants/games/keys")).keys, []);
});
