// What an on-call engineer does with jobs: sees why they failed, and acts on one or many.
const assert = require("node:assert/strict");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, WIDE, assertAccessible, assertFits, assertGoodDialog, assertTouchable } = require("../looks.cjs");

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

/** Fails every job that is due. `failureOf` returns the fields of a job's failure. */
async function failAll(account, queue, failureOf) {
  const { jobs } = await account.rest("POST", `/claims/${queue}`, { worker: "worker-1", max: 100 });
  await Promise.all(jobs.map((job) => account.rest("POST", `/jobs/${queue}/${job.id}/fail`, { lease: job.lease, ...failureOf(job) })));
}

/** Lets minutes go by on the server's clock, with the samples that its findings need. */
async function pass(minutes, eachMinute) {
  for (let left = minutes; left > 0; left--) {
    await api.advance(60);
    await eachMinute();
    await api.call("GET", "/findings");
  }
}

/** Returns the rows of the open dialog's table of queues. */
async function affected(page) {
  await page.role("table", "Affected queues").waitFor();
  return (await page.rows("Affected queues").allInnerTexts()).map((row) => row.replace(/\s+/g, " ").trim());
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
  await assertTouchable(page);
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
  await page.sees(/welcome · mail · retry in (2 h|1 h 5\d min) · QuotaError/, page.dialog);
  await page.submit("Keep job");
  assert.equal((await countsOf("mail")).waiting, 1);
  await page.push("Cancel…");
  await page.submit("Cancel job");
  await page.sees("The job is now cancelled.", page.locator("footer"));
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
    assert.deepEqual(await affected(page), [`sync ${shop.id} 3`]);
    await page.role("checkbox", /all 4 jobs that failed with ConnectionError/).check();
    assert.deepEqual(await affected(page), [`sync ${shop.id} 3`, `clips ${media.id} 1`]);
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
  await page.sees("K-0 · upload · sync · KeyError", page.dialog);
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
    assert.deepEqual(await affected(page), [`backlog ${shop.id} 120`]);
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

visit("an action on chosen jobs reports a requested cancellation, and skips a job that has changed", async (page) => {
  await submit(shop, "hung", "hung", 1, {});
  await shop.rest("POST", "/claims/hung", { lease_seconds: 3600 });
  await submit(shop, "hung", "late", 1, { delay_seconds: 86400 });
  await submit(media, "hung", "hung", 1, {});
  await page.open("/jobs?queue=hung");
  const rowOf = (account) => page.rows("Jobs").filter({ hasText: "hung-0" }).filter({ hasText: account.id });
  await page.sees("queued", rowOf(media));

  await rowOf(shop).getByRole("checkbox").check();
  await page.role("checkbox", "Select late-0").check();
  await page.push("Cancel…");
  await page.dialog.waitFor();
  await shop.rest("POST", "/jobs/hung/late-0/run", {});
  await shop.rest("POST", "/claims/hung", { lease_seconds: 3600 });
  await page.submit("Cancel 2 jobs");
  await page.sees("Cancellation requested for 1 job. Skipped: changed in the meantime (1).", page.locator("footer"));
  await page.sees("cancellation requested", rowOf(shop));
});

visit("quarantine groups have pages, and only the replayed group shows its replay", async (page) => {
  const account = api.account("200000000003");
  await submit(account, "many", "big", 60, {});
  await submit(account, "many", "small", 21, {});
  await failAll(account, "many", ({ id }) => ({ class: "permanent", code: id.startsWith("big") ? "Big" : id }));
  await page.open(`/jobs?tenant=${account.id}`);
  const quarantine = page.role("region", "Quarantined, by error");
  const groups = page.rows("Quarantined, by error");
  await page.sees("20 of 22", quarantine);
  await page.push("Next page", quarantine);
  await eventually(() => groups.count(), 2);
  await page.push("Replay…", groups.last());
  await page.submit("Replay 1 job");
  await page.sees("Replayed 1 of 1.", page.locator("footer"));
  await page.push("First page", quarantine);

  await page.push("Replay…", groups.filter({ hasText: "Big" }));
  await page.field("Rate limit (per second)").fill("1");
  await page.submit("Replay 60 jobs");
  await page.sees("Another replay runs", groups.last());
  assert.deepEqual(await groups.getByRole("button").allInnerTexts(), ["Stop"]);
  await assertGoodOnAPhone(page);
  await page.push("Stop", quarantine);
  await page.submit("Stop");
  await page.sees(/The replay was stopped. Replayed \d+ of 60./, page.locator("footer"));

  await account.sqs("DeleteQueue", { QueueUrl: "many" });
});

visit("a new job keeps its input exact, and is found by it", async (page) => {
  await submit(shop, "invoices", "invoice", 3, { body: "{}" });
  await page.open(`/jobs?tenant=${shop.id}`);
  await page.push("New job");
  await page.field("Queue").fill(` ${shop.arn("invoices")} `);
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

visit("a queue with quarantined jobs is not healthy, its finding leads to them alone, and a dialog names every queue", async (page) => {
  for (const [account, queue, count] of [[shop, "letters", 85], [shop, "photos", 4], [media, "letters", 2]]) {
    await submit(account, queue, queue, count, { kind: "print" });
    await failAll(account, queue, () => ({ class: "permanent", code: "ValueError" }));
  }
  async function selectAll(count) {
    await page.role("checkbox", "Select all on this page").check();
    await page.push(`Select all ${count} that match`);
  }
  await page.open("/");
  await page.rows("Queues").filter({ hasText: "85 quarantined" }).getByRole("link", { name: "letters" }).click();
  await page.sees("85 jobs in quarantine after ValueError.", page.role("region", "Needs attention"));
  await page.sees("are listed under Delayed");
  assert.doesNotMatch(await page.main.innerText(), /healthy/);
  await assertGoodOnAPhone(page);
  await page.role("link", "Quarantined 85", page.role("region", "Jobs")).click();
  await page.role("button", "Quarantined 85", page.role("toolbar", "State")).waitFor();

  await page.push("Remove the filter letters");
  await page.push(`Remove the filter ${shop.id}`);
  await page.role("button", "Quarantined 91").waitFor();
  await selectAll(91);
  for (const [action, dismiss] of [["Discard…", "Keep jobs"], ["Replay…", "Cancel"]]) {
    await page.push(action, page.role("group", "Selection"));
    assert.deepEqual(await affected(page), [`letters ${shop.id} 85`, `photos ${shop.id} 4`, `letters ${media.id} 2`]);
    await page.submit(dismiss);
  }

  await page.role("link", "Queues").click();
  await page.role("link", "View", page.locator(".finding", { hasText: "85 jobs" })).click();
  await page.role("button", "Remove the filter letters").waitFor();
  await page.role("button", "Quarantined 85").waitFor();
  await selectAll(85);
  await page.push("Discard…");
  assert.deepEqual(await affected(page), [`letters ${shop.id} 85`]);
  await page.submit("Discard 85 jobs");
  await eventually(async () => [(await countsOf("letters")).quarantined, (await countsOf("photos")).quarantined], [2, 4]);
});

visit("inputs and error messages tell failures apart in the list, on request and as text", async (page) => {
  await submit(shop, "orders", "locale", 1, { body: '{"note":"<img src=x>\u202e"}' });
  await submit(shop, "orders", "currency", 1, { body: "long ".repeat(100) });
  await failAll(shop, "orders", ({ id }) => ({ class: "permanent", code: "KeyError", message: `<b id=made>no ${id}</b>` }));
  let readings = 0;
  page.on("request", (request) => (readings += /\/api\/.*reveal=true/.test(request.url())));
  await page.open("/jobs?queue=orders&reveal=true");
  const list = page.role("table", "Jobs");
  await page.sees("locale-0", list);
  assert.equal(readings, 0, "a link made its reader look");
  await page.push("Show inputs");
  for (const text of ['"<img src=x>‹U+202E›"', "<b id=made>no locale-0</b>", /^(long ){51}l…$/, "no currency-0"]) await page.sees(text, list);
  assert.equal(await page.locator("#made, img").count(), 0);
  await assertGoodOnAPhone(page);
  await page.keyboard.press("b");
  await page.role("button", "Show inputs").waitFor();
  assert.doesNotMatch(await page.content(), /no locale-0|long long/);
  await page.keyboard.press("g");
  await page.keyboard.press("l");
  await page.sees(/orders\s+view job/, page.role("table", "Audit log"));
});

visit("failing and unsupported jobs are findings that lead to them, and a delayed or long job is none", async (page) => {
  await submit(shop, "billing", "charge", 70, { kind: "charge" });
  await submit(shop, "billing", "invoice", 30, { kind: "send_invoce" });
  await submit(shop, "billing", "later", 1, { kind: "charge", delay_seconds: 86400 });
  await submit(shop, "reports", "long", 1, {});
  await submit(shop, "reports", "later", 1, { delay_seconds: 86400 });
  const { jobs: [{ lease }] } = await shop.rest("POST", "/claims/reports", { lease_seconds: 300 });
  const failure = ({ kind }) =>
    kind == "charge" ? { class: "transient", code: "ConnectionError", retry_after_seconds: 7200 } : { class: "unsupported", code: "no_handler" };
  await pass(18, async () => {
    await failAll(shop, "billing", failure);
    await shop.rest("POST", "/jobs/reports/long-0/heartbeat", { lease, lease_seconds: 300 });
  });
  await page.open("/");
  await page.sees("70 retrying", page.rows("Queues").filter({ hasText: "billing" }));
  await page.sees("healthy", page.rows("Queues").filter({ hasText: "reports" }));
  assert.doesNotMatch(await page.role("region", "Needs attention").innerText(), /reports/);
  for (const [finding, count, wait] of [
    ["70 jobs are retrying after ConnectionError", 70, /retry in (2 h|1 h \d+ min)/],
    ["No worker supports send_invoce: 30 jobs waiting", 30, /a worker for send_invoce/],
  ]) {
    await page.go("/");
    await page.role("link", "View", page.locator(".finding", { hasText: finding })).click();
    await eventually(() => page.rows("Jobs").filter({ hasText: wait }).count(), Math.min(count, 50));
    assert.equal(await page.rows("Jobs").filter({ hasNotText: wait }).count(), 0);
  }
  for (const [name, count, wait] of [["Scheduled 1", 1, /scheduled in (24 h|23 h \d+ min)/], ["Unsupported 30", 30, /a worker for/]]) {
    await page.go(`/queues/${shop.id}/billing`);
    await eventually(() => page.locator(".finding").count(), 2);
    await page.role("link", name).click();
    await page.sees(wait, page.role("table", "Jobs"));
    assert.equal(await page.rows("Jobs").count(), count);
  }
});
