// The console's main flow, which the scenarios of a cluster and of Redis both play. Each step is an action that passes between nodes.
const assert = require("node:assert/strict");
const { api, eventually, visit } = require("./harness.cjs");

const QUEUE = "shared";
const shop = api.account("200000000001");
const details = () => api.call("GET", `/queues/shop/${QUEUE}`);

async function createQueue(page) {
  await page.push("New queue");
  await page.dialog.locator("[name=account]").selectOption(shop.id, { force: true });
  await page.field("Name").fill(QUEUE);
  await page.submit("Create");
  await page.role("heading", QUEUE).waitFor();
}

async function sendDespiteLostResponse(page) {
  await page.route(/SendMessage$/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await page.push("Send message");
  await page.field("Body").fill("first");
  await page.push("Send", page.dialog);
  await page.sees("may have succeeded", page.dialog);

  await page.submit("Send");
  assert.equal((await details()).messages, 1);
}

async function purgeWhatWasConfirmed(page) {
  await page.role("button", "Visible 1").waitFor();
  await page.choose("Purge…");
  await page.field(`Type ${QUEUE} to confirm`).fill(QUEUE);
  await page.role("button", "Purge", page.dialog).click({ trial: true });

  await shop.sqs("SendMessage", { QueueUrl: QUEUE, MessageBody: "second" });
  await page.push("Purge", page.dialog);
  await page.sees("It now has 2 messages.", page.dialog);
  assert.equal((await details()).messages, 2);

  await page.submit("Purge");
  await eventually(async () => (await details()).messages, 0);
}

async function discardReplayedJob(page) {
  const job = `/jobs/${QUEUE}/welcome`;
  await shop.rest("PUT", job, { body: "{}" });
  const { jobs: [{ lease }] } = await shop.rest("POST", `/claims/${QUEUE}`, { wait_seconds: 20 });
  await shop.rest("POST", `${job}/fail`, { lease, class: "permanent", code: "KeyError" });

  await page.go(`/jobs/shop/${QUEUE}/welcome`);
  await page.push("Discard…");
  await page.dialog.waitFor();
  await shop.rest("POST", `${job}/replay`, {});
  await page.push("Discard job", page.dialog);
  await page.sees("Its state is now “queued”.", page.dialog);

  await page.submit("Close");
  assert.equal((await shop.rest("GET", job)).state, "queued");
}

async function readAuditLog(page) {
  await page.go("/activity?tenant=shop");
  const actions = async () => (await page.rows("Audit log").locator("b").allTextContents()).map((name) => name.replace("△", ""));
  const expected = ["create queue", "rejected: purge queue", "purge queue", "replay job", "rejected: discard job"];
  await eventually(async () => (await actions()).filter((name) => expected.includes(name)).reverse(), expected);
}

/** Declares the case. The server needs a token, and must not have the account `shop`. */
exports.playMainFlow = () => visit("actions happen once, only on what was confirmed, and are in the audit log", async (page) => {
  await api.call("POST", "/tenants", { name: "shop", account: shop.id });
  await page.open("/");
  await page.signIn(api.token);

  for (const step of [createQueue, sendDespiteLostResponse, purgeWhatWasConfirmed, discardReplayedJob, readAuditLog]) {
    await page.step(step.name, () => step(page));
  }
}, { failing: /401|412|ERR_FAILED/ });
