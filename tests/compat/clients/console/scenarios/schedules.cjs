// The schedules of all queues, starting with an empty server.
const assert = require("node:assert/strict");
const { api, eventually, visit } = require("../harness.cjs");
const { assertGoodDialog } = require("../looks.cjs");
const { shell } = require("../shell.cjs");

const shop = api.account("200000000001");

visit("the commands of the empty screen create a schedule", async (page) => {
  await page.open("/jobs");
  await page.role("link", "Schedules").click();
  await page.sees("No schedules yet");
  await shell(await page.main.locator("pre").innerText());
  await page.sees("nightly", page.rows("Schedules"));
});

visit("an overdue run is shown with its date and cause", async (page) => {
  const list = await api.call("GET", "/schedules");
  list.schedules[0].overdue = { at: "2026-01-02T03:00:00.000Z", cause: "the account is suspended" };
  await page.route(/\/api\/v1\/schedules(\?|$)/, (route) => route.fulfill({ json: list }));
  await page.open("/schedules");
  await page.sees(/Overdue since .*2026.*: the account is suspended/, page.rows("Schedules"));
});

visit("a schedule is found, shows its input, last result and zones, and is edited without losing a field", async (page) => {
  const input = '{"id":12345678901234567890123,\r\n"to":"<img src=x>"}';
  const stored = () => shop.rest("GET", "/schedules/reports/sales");
  const address = `/schedules/${shop.id}/reports/sales`;
  await shop.sqs("CreateQueue", { QueueName: "reports" });
  await shop.rest("PUT", "/schedules/reports/sales", { cron: "0 6 29 2 *", timezone: "Asia/Tokyo", missed: "none", overlap: "skip", kind: "report",
    body: input, payload_version: 2, max_attempts: 3, group: "g", timeout_seconds: 90, backoff: { factor: 3 }, expires_seconds: 600,
    unique_key: "one", unique_until: "ended", metadata: { team: "<b>x</b>" } });
  await shop.rest("POST", "/schedules/reports/sales/run", { id: "first" });
  const { jobs: [{ lease }] } = await shop.rest("POST", "/claims/reports", {});
  await shop.rest("POST", "/jobs/reports/first/fail", { lease, class: "permanent", code: "KeyError" });

  await page.open("/schedules");
  await eventually(() => page.rows("Schedules").count(), 2);
  for (const text of ["quarantined", "21:00:00 UTC"]) await page.sees(text, page.rows("Schedules").last());
  await page.keyboard.press("Control+k");
  await page.dialog.getByRole("searchbox").fill("SALES");
  await page.sees("schedule · reports", page.dialog);
  await page.keyboard.press("Enter");
  await eventually(() => page.rows("Next runs").filter({ hasText: /06:00:00 GMT\+9.*21:00:00 UTC/s }).count(), 5);
  await page.sees("quarantined", page.role("region", "Last run"));
  assert.doesNotMatch(await page.content(), /12345678901234567890123/);
  await page.push("Show input");
  for (const text of ['"id": 12345678901234567890123', "<img src=x>", "<b>x</b>"]) await page.sees(text);

  await shop.rest("POST", "/schedules/reports/sales/pause", {});
  const before = await stored();
  await page.push("Edit…");
  await page.field("Cron").fill("30 7 29 2 *");
  await assertGoodDialog(page);
  await api.call("PATCH", address, { kind: "changed-meanwhile" });
  await page.submit("Save");
  assert.deepEqual(await stored(), { ...before, cron: "30 7 29 2 *", kind: "changed-meanwhile" });
  assert.equal((await api.call("GET", `${address}?reveal=true`)).revealed.input, input);

  await page.push("Edit…");
  await page.field("Repeats").selectOption("interval");
  await page.field("Interval (s)").fill("90");
  await page.field("Jobs expire after (s)").fill("420");
  await page.field("Input").fill('{"id":98765432109876543210987}');
  await page.submit("Save");
  for (const text of ["every 1 min 30 s", "7 min", '"id": 98765432109876543210987']) await page.sees(text);

  await page.push("Edit…");
  await page.field("Kind").fill("mine");
  await api.call("PATCH", address, { kind: "theirs" });
  await page.push("Save", page.dialog);
  await page.sees("The kind of its jobs was edited.", page.dialog.getByRole("alert"));
}, { timezoneId: "UTC", failing: /412/ });

visit("a schedule runs once although the response is lost, and lists only its own jobs", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "stock" });
  await shop.rest("PUT", "/schedules/stock/eu-count", { cron: "@yearly" });
  await shop.rest("POST", "/schedules/stock/eu-count/run", {});
  await page.open(`/schedules?tenant=${shop.id}`);
  await page.push("New schedule");
  await page.field("Name").fill("count");
  await page.field("Queue").fill(`${api.sqsUrl}/${shop.id}/stock`);
  await page.field("Cron").fill("@yearly");
  await page.submit("Create");
  await page.role("link", "count").click();
  await page.role("heading", "count").waitFor();

  await page.route(/\/run$/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await page.push("Run now…");
  await page.push("Run now", page.dialog);
  await page.sees("may have succeeded", page.dialog);
  await page.submit("Run now");
  await page.sees("Job submitted.", page.locator("footer"));

  await page.role("link", "count").click();
  await page.role("link", "View").click();
  await page.role("button", "Remove the filter Schedule count").waitFor();
  assert.equal(await page.rows("Jobs").count(), 1);
}, { failing: /ERR_FAILED/ });
