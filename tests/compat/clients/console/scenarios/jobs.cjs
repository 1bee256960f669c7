// Jobs and Find, in the demo scene.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { api, eventually, visit } = require("../harness.cjs");
const { assertGoodDialog } = require("../looks.cjs");
const { ACCOUNTS, fill } = require("../scene.cjs");

const shop = api.account(ACCOUNTS.shop);
const stateOf = async (id) => (await shop.rest("GET", `/jobs/exports/${id}`)).state;

test("the demo scene fills the server", () => fill(api, { minutes: 1, share: 0.02 }));

visit("Find leads to a queue, a job and a message", async (page) => {
  const { MessageId } = await shop.sqs("SendMessage", { QueueUrl: "invoices", MessageBody: "wanted" });
  const find = async (text, result) => {
    await page.role("searchbox", "Find a queue, job or message").fill(text);
    await page.sees(result, page.dialog);
  };
  await page.open("/");
  await page.push("Find a queue, job or message");
  await find("nothing like it", "Nothing found.");
  await find("TRANSCODE", "video-transcode");
  await assertGoodDialog(page);
  await page.keyboard.press("Enter");
  await page.role("heading", "video-transcode").waitFor();
  await page.keyboard.press("Control+k");
  await find("letter-", "letter-8");
  await page.role("link", /^letter-8/, page.dialog).click();
  await page.role("heading", "letter-8").waitFor();
  await page.keyboard.press("Control+k");
  await find(MessageId, MessageId);
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await page.sees(MessageId, page.locator("tr.detail"));
});

visit("a timeline tells a failure, a lost worker and the success in order", async (page) => {
  await page.open("/jobs");
  await page.role("searchbox", "Job ID").fill("t-42");
  await eventually(() => page.rows("Jobs").count(), 1);
  await page.role("link", "export-42").click();
  await page.sees("attempt 2 saved it, and attempt 3 reused it");
  const events = ["Created by orders-db", "Enqueued", "attempt 1 by worker-2", "Failed with storage_timeout", "attempt 2 by worker-7", "Result saved",
    "worker-7 stopped responding", "attempt 3 by worker-3", "Succeeded", "Duplicate ignored"];
  assert.match(await page.role("table", "Timeline").innerText(), new RegExp(events.join(".*"), "s"));
});

visit("a quarantined job shows its input and error as text, and is replayed alone or with its group", async (page) => {
  const [input, message] = ['{"id":12345678901234567890123,"to":"<img src=x>"}', "<b id=made>no</b>\u202e"];
  await shop.sqs("CreateQueue", { QueueName: "odd" });
  await shop.rest("PUT", "/jobs/odd/__proto__", { kind: "constructor", body: input });
  const { jobs: [{ lease }] } = await shop.rest("POST", "/claims/odd", { worker: "toString" });
  await shop.rest("POST", "/jobs/odd/__proto__/fail", { lease, class: "permanent", code: "hasOwnProperty", message,
    error_type: "MailError", stack: "at <img src=y>\n  at mail.js:7" });
  await page.open("/jobs/shop/odd/__proto__");
  await page.role("heading", "__proto__").waitFor();
  assert.doesNotMatch(await page.content(), /12345678901234567890123/);
  await page.push("Show input");
  for (const text of ['"id": 12345678901234567890123', "<img src=x>", "<b id=made>no</b>‹U+202E›", "MailError", "at <img src=y>"]) await page.sees(text);
  assert.equal(await page.locator("#made, img").count(), 0);
  await page.push("Replay…");
  await page.submit("Replay job");
  await page.sees("Replayed", page.role("table", "Timeline"));
  await page.push("Submit a copy…");
  await page.field("Job ID").fill("<b>copy</b>");
  await page.push("Submit");
  await page.sees(/job ID has .* letters, digits/, page.dialog.getByRole("alert"));
  await assertGoodDialog(page);
  await page.field("Job ID").fill("copy");
  await page.submit("Submit");
  await page.role("heading", "copy").waitFor();
  await page.push("Submit a copy…");
  await page.field("Job ID").fill("copy");
  await page.submit("Submit");
  await page.sees("copy already exists, with the state “queued”", page.locator("footer"));
  assert.equal((await api.call("GET", "/jobs/shop/odd/copy?reveal=true")).revealed.input, input);

  await page.go("/jobs");
  await page.push("Replay…", page.rows("Quarantined, by error").filter({ hasText: "unknown_report_kind" }));
  await page.submit("Replay 3 jobs");
  await eventually(() => Promise.all(["export-51", "export-53", "letter-7"].map(stateOf)), ["queued", "queued", "quarantined"]);
}, { failing: /400/ });

visit("a delayed job is run now, and shows its timeout, progress, unique key and output", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "later" });
  await shop.rest("PUT", "/jobs/later/a", { delay_seconds: 86400, timeout_seconds: 90, unique_key: "<b>key</b>", metadata: { user: "ana-7" } });
  await page.open("/jobs/shop/later/a");
  const facts = page.role("region", "Job");
  await page.sees("1 min 30 s", facts);
  await page.push("Run now…");
  await page.submit("Run now");
  await page.sees("Immediate run requested", page.role("table", "Timeline"));
  const { jobs: [{ lease }] } = await shop.rest("POST", "/claims/later", {});
  await shop.rest("POST", "/jobs/later/a/heartbeat", { lease, progress: { done: 3, total: 10, text: "page three" } });
  await page.refresh();
  await page.sees("3 of 10", facts);
  assert.doesNotMatch(await page.content(), /page three|ana-7|key&lt;/);
  await page.push("Show input");
  for (const text of ["page three", "ana-7", "<b>key</b>"]) await page.sees(text);
  await shop.rest("POST", "/jobs/later/a/heartbeat", { lease, progress: { done: 3, total: 10, text: "almost page four" } });
  await page.sees("almost page four");
  await shop.rest("POST", "/jobs/later/a/succeed", { lease, output: { rows: 42 } });
  await page.refresh();
  await page.sees("11 B", facts);
  await page.push("Show output");
  await page.sees('"rows": 42', page.dialog);
  await page.submit("Close");

  await page.push("Submit a copy…");
  await page.field("Input").fill('{"rows":');
  await page.push("Submit", page.dialog);
  await page.sees("not valid JSON", page.dialog.getByRole("alert"));
});

visit("a job shows its group, expiry and failure hook, and a bulk action stays within the group", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "shared" });
  const debounced = { kind: "sync", group: "acme", expires_seconds: 3600, unique_key: "k", unique_until: "started", replace: true };
  await shop.rest("PUT", "/jobs/shared/first", { ...debounced, payload: 1 });
  await shop.rest("PUT", "/jobs/shared/second", { ...debounced, payload: 2 });
  const claim = async () => (await shop.rest("POST", "/claims/shared", { on_failure: ["*"], wait_seconds: 20 })).jobs[0].lease;
  await shop.rest("POST", "/jobs/shared/first/fail", { lease: await claim(), class: "permanent", code: "Gone" });

  await page.open("/jobs/shop/shared/first");
  await page.sees(/Waiting for a worker to run its failure hook.*After the hook, it will be quarantined/s);
  await page.sees("Expires", page.role("region", "Job"));
  await shop.rest("POST", "/jobs/shared/first/succeed", { lease: await claim() });
  await page.refresh();
  for (const text of ["Replaced", "Failure hook due", "Failure hook started", "Failure hook ran"]) await page.sees(text, page.role("table", "Timeline"));

  // The group fills more than one page, so that the action selects by filter.
  const jobs = Array.from({ length: 100 }, (_, number) => ({ id: `acme-${number}`, group: "acme" }));
  await shop.rest("POST", "/jobs/shared", { jobs });
  await shop.rest("PUT", "/jobs/shared/other", { group: "globex" });
  await page.role("link", "acme", page.role("region", "Job")).click();
  await page.rows("Jobs").first().waitFor();
  await page.role("checkbox", "Select all on this page").check();
  await page.push("Select all 101 that match");
  await page.push("Cancel…");
  await page.sees("Only jobs of the group acme.", page.dialog);
  await page.submit("Cancel 100 jobs");
  await eventually(async () => (await shop.rest("GET", "/jobs/shared")).counts.queued, 1);

  await page.role("searchbox", "Group").fill("globex");
  await page.keyboard.press("Enter");
  await eventually(() => page.rows("Jobs").count(), 1);
  await page.sees("globex", page.rows("Jobs"));
});

visit("a queue's limits are changed, and its schedules made, paused, run and deleted", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "timed" });
  await page.open("/queues/shop/timed");
  await page.push("Edit limits");
  await page.field("Concurrency").fill("4");
  await page.field("Jobs per period").fill("30");
  await page.field("Period (s)").fill("60");
  await page.field("Jobs per group").fill("5");
  await page.field("Period per group (s)").fill("2");
  await page.field("Discard quarantined jobs after (s)").fill("3600");
  await page.sees("in quarantine for more than 1 h", page.dialog);
  await assertGoodDialog(page);
  await page.submit("Save");
  for (const text of ["0 of 4", "30 / 1 min", "5 / 2 s", "1 h"]) await page.sees(text, page.role("region", "Consumers"));
  await page.push("Edit limits");
  await page.field("Concurrency").fill("");
  await page.submit("Save");
  const { concurrency, rate, rate_per_group, quarantine_seconds } = await shop.rest("GET", "/limits/timed");
  assert.deepEqual([concurrency, rate], [null, { jobs: 30, per_seconds: 60 }]);
  assert.deepEqual([rate_per_group, quarantine_seconds], [{ jobs: 5, per_seconds: 2 }, 3600]);

  await page.role("link", "View", page.role("region", "Settings")).click();
  await page.sees("No schedules yet");
  const create = async (cron) => {
    await page.field("Name").fill("yearly");
    await page.field("Cron").fill(cron);
    await page.push("Create");
  };
  await page.push("New schedule");
  await create("0 25 * * *");
  await page.sees(/cron/i, page.dialog.getByRole("alert"));
  await assertGoodDialog(page);
  await create("@yearly");
  const row = page.rows("Schedules");
  await page.sees(/Jan 1, \d{4}/, row);
  await page.push("New schedule");
  await create("@daily");
  await page.sees("A schedule of this name already exists.", page.dialog);
  await page.submit("Cancel");
  await page.push("Pause", row);
  await page.sees("Paused", row);
  await page.push("Resume", row);
  await page.sees(/Jan 1/, row);
  await page.push("Run now…", row);
  await page.submit("Run now");
  await page.role("heading", /^yearly-/).waitFor();
  await page.role("link", "yearly").click();
  await eventually(() => page.rows("Next runs").filter({ hasText: /Jan 1, \d{4}/ }).count(), 5);
  await page.push("Delete…");
  await page.field("Type yearly to confirm").fill("yearly");
  await page.submit("Delete");
  await page.sees("No schedules yet");
}, { failing: /400|404|412/ });

visit("a stored schedule with misleading times shows the right spellings", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "sundays" });
  await shop.rest("PUT", "/schedules/sundays/first", { cron: "0 0 1-7 * 0", paused: true });
  const list = await api.call("GET", "/schedules?queue=sundays");
  list.schedules[0].warning = { message: "", either: "0 0 1-7 * 0", both: "0 0 1-7 * +0", advice: ["Write `0 */2 * * *`."] };
  await page.route(/\/api\/v1\/schedules(\?|$)/, (route) => route.fulfill({ json: list }));
  await page.open("/schedules/shop/sundays");
  for (const text of ["matches: 0 0 1-7 * 0.", "requires both: 0 0 1-7 * +0.", "0 */2 * * *"]) await page.sees(text, page.rows("Schedules"));
});

visit("a schedule whose step exceeds its field is rejected with the right spelling", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "steps" });
  await shop.rest("PUT", "/schedules/steps/sync", { cron: "@daily", paused: true });
  await page.open("/schedules/shop/steps/sync");
  await page.push("Edit…");
  await page.field("Cron").fill("*/120 * * * *");
  await page.push("Save", page.dialog);
  await page.sees("0 */2 * * *", page.dialog);
}, { failing: /400/ });
