// What empty screens suggest must work as printed. This runs once with `--dev`, and once with a token and no account.
const assert = require("node:assert/strict");
const { api, visit } = require("../harness.cjs");
const { assertAccessible } = require("../looks.cjs");
const { shell } = require("../shell.cjs");

/** Each screen, and what it lists after its commands. */
const RESULTS = { "/": "orders", "/jobs": "export-42", "/schedules": "nightly", "/topics": "order-events" };

async function openConsole(page) {
  await page.open("/");
  if (api.token) await page.signIn(api.token);
  await page.sees("No queues yet");
}

async function runSuggestion(page, path, result) {
  await page.go(path);
  const commands = page.main.locator(".state pre");
  shell(await commands.innerText());
  await page.refresh();
  await commands.waitFor({ state: "hidden" });
  await page.sees(result);
}

visit("the commands of Accounts work", async (page) => {
  await openConsole(page);
  await runSuggestion(page, "/accounts", "shop");
  await api.call("DELETE", "/tenants/shop");
}, { failing: /401/ });

if (api.token) {
  visit("Queues leads through account, key and queue in dialogs", async (page) => {
    await openConsole(page);
    await assertAccessible(page);
    await page.push("New account");
    await page.field("Name").fill("games");
    await page.push("Create");
    await page.field("Label").fill("scoreboard");
    await page.keyboard.press("Enter");
    const variables = await page.dialog.locator("pre").innerText();
    await page.submit("Close");
    await page.push("New queue");
    await page.field("Name").fill("scores");
    await page.submit("Create");
    const url = await page.main.getByText(/^http.*\/[1-9]\d{11}\/scores$/).innerText();
    const asApplication = `unset HOLDFAST_ADMIN_TOKEN\nset -a\n${variables}\nHOLDFAST_ENDPOINT=$AWS_ENDPOINT_URL`;
    assert.match(shell(`${asApplication}\nholdfast send ${url} --body goal\nholdfast receive ${url}`), /goal/);
    await api.account("games").sqs("DeleteQueue", { QueueUrl: url });
    await api.call("DELETE", "/tenants/games");
  }, { failing: /401|404/ });
}

visit("the commands of the other empty screens work, first without an account and then with one", async (page) => {
  await openConsole(page);
  for (const [path, result] of Object.entries(RESULTS)) {
    await page.step(path, () => runSuggestion(page, path, result));
  }
}, { failing: /401/ });
