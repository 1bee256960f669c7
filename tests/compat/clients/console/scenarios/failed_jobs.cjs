// What an on-call engineer does with jobs: sees why they failed, and acts on one or many.
const assert = require("node:assert/strict");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, WIDE, assertAccessible, assertFits, assertGoodDialog } = require("../looks.cjs");

/* global document, window */

const [shop, media] = ["200000000001", "200000000002"].map(api.account);
const LONG = "12345678901234567890123";

const countsOf = async (queue) => (await api.call("GET", `/jobs?queue=${queue}`)).counts;
const inputOf = async (job) => (await api.call("GET", `/jobs/${shop.id}/${job}?reveal=true`)).revealed.input;

async function submit(account, queue, prefix, count, fields) {
  await account.sqs("CreateQueue", { QueueName: queue });
  await Promise.all(Array.from({ length: count }, (_, n) => account.rest("PUT", `/jobs/${queue}/${prefix}-${n}`, fields)));
}

async function failNext(account, queue, code, more) {
  const { jobs: [{ id, lease }] } = await account.rest("POST", `/claims/${queue}`, { worker: "worker-1", wait_seconds: 20 });
  await account.rest("POST", `/jobs/${queue}/${id}/fail`, { lease, class: "transient", code, retry_after_seconds: 0, ...more });
}

/** Opens the home page, and fails if `work` takes more than four clicks and key presses, or loads another page. */
async function inFourActions(page, work) {
  await page.open("/");
  await page.evaluate(() => {
    window.actions = 0;
    for (const type of ["pointerdown", "keydown"]) document.addEventListener(type, () => window.actions++, true);
  });
  await work();
  const actions = await page.evaluate(() => window.actions);
  assert.ok(actions > 0 && actions <= 4, `${actions} actions`);
}

async function assertGoodOnAPhone(page) {
  await page.setViewportSize(NARROW);
  // axe-core counts a control that has scrolled under the sticky header as too small.
  await page.evaluate(() => window.scrollTo(0, 0));
  await assertFits(page);
  await assertAccessible(page);
  await page.setViewportSize(WIDE);
}

visit("four actions show why a job failed, and the error follows the job", async (page) => {
  await submit(shop, "mail", "mail", 1, { kind: "welcome", max_attempts: 2, body: `{"user":${LONG},"to":"old"}` });
  await failNext(shop, "mail", "ConnectionError", { message: "<i id=made>refused</i>" });
  await failNext(shop, "mail", "KeyError", { message: "no address", stack: 'Traceback:\n  File "<img src=x>", line 7, in send' });
  const error = page.role("region", "Last error");
  let readings = 0;
  page.on("request", (request) => (readings += request.url().includes("reveal=true")));
  await inFourActions(page, async () => {
    await page.role("link", "Jobs").click();
    await page.role("link", "mail-0").click();
    for (const text of ["KeyError", "welcome", "no address", '"<img src=x>", line 7']) await page.sees(text, error);
    await page.sees("<i id=made>refused</i>", page.role("table", "Earlier errors"));
  });
  assert.equal(await page.locator("#made, img").count(), 0);
  assert.ok((await error.boundingBox()).y < (await page.role("table", "Timeline").boundingBox()).y);
  await assertGoodOnAPhone(page);
  await page.push("Show input");
  await page.sees('"to": "old"');
  const before = readings;
  for (let n = 0; n < 2; n++) await Promise.all([page.waitForResponse(/mail-0$/), page.refresh()]);
  assert.equal(readings, before, "an unchanged job's contents were read again");

  await page.push("Edit and replay…");
  const corrected = (await page.field("Input").inputValue()).replace("old", "new");
  await page.field("Input").fill(corrected.slice(0, -1));
  await page.push("Replay job");
  await page.sees("not valid JSON", page.dialog.getByRole("alert"));
  await assertGoodDialog(page);
  await page.field("Input").fill(corrected);
  await page.submit("Replay job");
  assert.equal(await inputOf("mail/mail-0"), `{"user":${LONG},"to":"new"}`);
  await page.sees('"to": "new"');

  await failNext(shop, "mail", "QuotaError", { message: "mailbox full", retry_after_seconds: 7200 });
  await page.refresh();
  await page.sees("mailbox full", error);
  assert.doesNotMatch(await error.innerText(), /no address|Traceback/);
  await page.sees(/Next attempt in (2 h|1 h 5\d min)/);
  await page.push("Cancel…");
  await page.submit("Keep job");
  assert.equal((await countsOf("mail")).waiting, 1);
  await page.push("Cancel…");
  await page.submit("Cancel job");
  await page.sees("The input was deleted");
});

visit("four actions replay all jobs that failed with one error, across queues and accounts", async (page) => {
  for (const [account, queue, code, count] of [[shop, "sync", "ConnectionError", 3], [shop, "sync", "KeyError", 2], [media, "clips", "ConnectionError", 1]]) {
    await submit(account, queue, code[0], count, { kind: "upload", max_attempts: 1 });
    for (let n = 0; n < count; n++) await failNext(account, queue, code);
  }
  const groups = page.rows("Quarantined, by error");
  await inFourActions(page, async () => {
    await page.role("link", "Jobs").click();
    await page.push("Replay…", groups.filter({ hasText: /ConnectionError.*sync/s }));
    await page.role("checkbox", /all 4 jobs that failed with ConnectionError/).check();
    await page.submit("Replay");
  });
  await eventually(async () => [(await countsOf("sync")).queued, (await countsOf("clips")).queued], [3, 1]);
  await eventually(() => groups.count(), 1);
  await page.setViewportSize(NARROW);
  assert.match(await groups.innerText(), /KeyError.*upload.*sync/s);

  await page.role("link", "View", groups).click();
  await eventually(() => page.rows("Jobs").count(), 2);
  await page.role("checkbox", "Select K-0").press("Space");
  await assertGoodOnAPhone(page);
  await page.role("button", "Discard…").press("Enter");
  await assertGoodDialog(page);
  await page.submit("Discard 1 job");
  await eventually(() => page.rows("Jobs").count(), 1);
  await page.role("checkbox", "Select K-1").check();
  await page.push("Replay…", page.role("group", "Selection"));
  await page.submit("Replay 1 job");
  const states = () => Promise.all(["K-0", "K-1"].map(async (id) => (await shop.rest("GET", `/jobs/sync/${id}`)).state));
  await eventually(states, ["discarded", "queued"]);
});

visit("an action on all matches shows progress, can be stopped, and spares later jobs", async (page) => {
  await submit(shop, "backlog", "other", 2, { kind: "other", delay_seconds: 86400 });
  await submit(shop, "backlog", "late", 120, { kind: "report", delay_seconds: 86400 });
  await page.open("/jobs?queue=backlog&kind=report");
  async function chooseAll(action) {
    await page.role("checkbox", "Select all on this page").check();
    await page.push("Select all 120 that match");
    await page.push(action);
    await page.dialog.waitFor();
  }
  await chooseAll("Run now…");
  await page.field("Rate limit (per second)").fill("1");
  await page.submit("Run 120 jobs now");
  const operation = page.rows("Operations");
  await page.sees(/[1-9]\d* of 120/, operation);
  await page.push("Stop", operation);
  await page.submit("Stop");
  await page.sees(/stopped|cancelled/, operation);
  const { operations: [stopped] } = await api.call("GET", "/operations");
  assert.ok(stopped.state == "cancelled" && stopped.done < 120, JSON.stringify(stopped));

  await chooseAll("Cancel…");
  await submit(shop, "backlog", "after", 1, { kind: "report" });
  await page.submit("Cancel 120 jobs");
  await eventually(async () => (await api.call("GET", "/operations")).operations[0].state, "completed");
  const { cancelled, queued, waiting } = await countsOf("backlog");
  assert.deepEqual([cancelled, queued + waiting], [120, 3]);
});

visit("a new job keeps its input exact, and is found by it", async (page) => {
  await submit(shop, "invoices", "invoice", 3, { body: "{}" });
  await page.open(`/jobs?tenant=${shop.id}&queue=invoices`);
  await page.push("New job");
  await page.field("Job ID").fill("by-hand");
  await page.field("Input").fill(`{"order": ${LONG}, "note": "<b>a&b</b>"}`);
  await assertGoodDialog(page);
  await page.submit("Submit");
  await page.role("heading", "by-hand").waitFor();
  assert.equal(await inputOf("invoices/by-hand"), `{"order": ${LONG}, "note": "<b>a&b</b>"}`);
  await page.go("/jobs");
  await page.role("searchbox", "Search inputs").fill("<B>a&b");
  await page.keyboard.press("Enter");
  await eventually(() => page.rows("Jobs").count(), 1);
  await page.role("checkbox", "Select by-hand").check();
  await page.push("Cancel…");
  await page.submit("Cancel 1 job");
  await eventually(() => page.rows("Jobs").count(), 0);
});
