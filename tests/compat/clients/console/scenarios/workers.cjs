// The workers that hold jobs, jobs that are held back, and quarantined jobs among the queues.
const assert = require("node:assert/strict");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, WIDE, assertAccessible, assertFits } = require("../looks.cjs");

const own = api.account("000000000000");
/** The longest name that a worker can have. */
const STUCK = "stuck".padEnd(64, "x");

async function start(queue, id, worker) {
  await own.rest("PUT", `/jobs/${queue}/${id}`, { kind: "charge" });
  const { jobs: [{ lease }] } = await own.rest("POST", `/claims/${queue}`, { worker, lease_seconds: 600 });
  return (step, report) => own.rest("POST", `/jobs/${queue}/${id}/${step}`, { lease, ...report });
}

async function assertGoodWhenNarrow(page) {
  await page.setViewportSize(NARROW);
  await assertFits(page);
  await assertAccessible(page);
  await page.setViewportSize(WIDE);
}

for (const colorScheme of ["light", "dark"]) {
  visit(`a queue's workers and its running jobs come longest first, in the ${colorScheme} theme`, async (page) => {
    await own.sqs("CreateQueue", { QueueName: colorScheme });
    await start(colorScheme, "old", STUCK);
    await eventually(async () => (await api.call("GET", `/jobs/${own.id}/${colorScheme}/old`)).changed_seconds_ago > 0.01, true);
    await start(colorScheme, "new", "fine");

    await page.open(`/queues/${own.id}/${colorScheme}`);
    await eventually(() => page.rows("Workers").count(), 2);
    assert.match(await page.rows("Workers").first().innerText(), /stuckx+\s+1\s+old\s+\d+ s/);
    await assertGoodWhenNarrow(page);

    await page.role("link", "Running jobs").click();
    await eventually(() => page.rows("Jobs").count(), 2);
    assert.match(await page.rows("Jobs").first().innerText(), /old.*stuckx+\s+\d+ s/s);
    await assertGoodWhenNarrow(page);

    await page.role("link", "old").click();
    await page.sees(/on stuckx+ for \d+ s/);
  }, { colorScheme });
}

visit("a snoozed job of a failing kind is held back", async (page) => {
  await own.sqs("CreateQueue", { QueueName: "payments" });
  for (let i = 0; i < 11; i++) {
    const report = await start("payments", `failed-${i}`, "fine");
    await report("fail", { class: "transient", code: "ConnectionError", retry_after_seconds: 600 });
  }
  const report = await start("payments", "held", "fine");
  await report("snooze", { seconds: 600 });

  await page.open("/jobs?queue=payments&wait=snoozed");
  await page.sees("held back: charge keeps failing");
  await page.role("link", "held").click();
  await page.sees("Held back: charge keeps failing, in its group or in general.");
});

visit("quarantined jobs are not counted as delayed", async (page) => {
  const other = api.account("200000000009");
  await other.sqs("CreateQueue", { QueueName: "mail" });
  await other.rest("PUT", "/jobs/mail/a", {});
  const { jobs: [{ lease }] } = await other.rest("POST", "/claims/mail", {});
  await other.rest("POST", "/jobs/mail/a/fail", { lease, class: "permanent", code: "bounced" });

  await page.open(`/?tenant=${other.id}`);
  await page.sees(/Delayed\s*0\s*Quarantined\s*1/);
  const heads = await page.role("table", "Queues").locator("th").allInnerTexts();
  const cells = await page.rows("Queues").locator("td").allInnerTexts();
  assert.deepEqual(["Delayed", "Quarantined"].map((head) => cells[heads.indexOf(head)]), ["0", "1"]);
  await assertFits(page);
  await assertGoodWhenNarrow(page);
});
