// What every dialog does: it acts once, only on what it showed, and puts an error beside its field.
const assert = require("node:assert/strict");
const { api, eventually, visit } = require("../harness.cjs");
const { assertGoodDialog } = require("../looks.cjs");

const shop = api.account("000000000000");
const LOST = { failing: /ERR_FAILED/ };

const details = (queue) => api.call("GET", `/queues/${shop.id}/${queue}`);

async function openQueue(page, QueueName) {
  await shop.sqs("CreateQueue", { QueueName });
  await page.open(`/queues/${shop.id}/${QueueName}`);
}

/** Opens the dialog that sends a message, and loses the response to its first request. Returns the ids of its requests. */
async function sendAndLose(page, queue) {
  const ids = [];
  await page.route(/SendMessage$/, async (route) => {
    ids.push(route.request().headers()["idempotency-key"]);
    const response = await route.fetch();
    await (ids.length == 1 ? route.abort() : route.fulfill({ response }));
  });

  await openQueue(page, queue);
  await page.push("Send message");
  await page.field("Body").fill("first");
  await page.push("Send", page.dialog);
  await page.sees("may have succeeded", page.dialog);
  return ids;
}

visit("pressing again after a lost response acts once", async (page) => {
  const ids = await sendAndLose(page, "lost");
  await page.submit("Send");
  assert.deepEqual(ids, [ids[0], ids[0]]);
  assert.equal((await details("lost")).visible, 1);
}, LOST);

visit("changed input after a lost response needs a second confirmation, which a double click does not give", async (page) => {
  const ids = await sendAndLose(page, "edited");
  await page.field("Body").fill("second");
  await page.role("button", "Send", page.dialog).dblclick();
  await page.sees("could act a second time", page.dialog);
  assert.equal(ids.length, 1);

  await page.submit("Send");
  assert.equal((await details("edited")).visible, 2);
}, LOST);

visit("a double click pauses a queue, even if the page refreshes between the clicks", async (page) => {
  const verbs = [];
  page.on("request", (request) => request.method() == "POST" && verbs.push(request.url().split("/").at(-1)));
  await openQueue(page, "paused");
  await page.push("Pause");

  const resume = page.role("button", "Resume");
  await resume.hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await eventually(() => resume.getAttribute("aria-disabled"), null);
  assert.deepEqual(verbs, ["pause"]);
});

visit("a job that was replayed while its dialog was open is not discarded", async (page) => {
  await shop.sqs("CreateQueue", { QueueName: "mail" });
  await shop.rest("POST", "/jobs/mail", { jobs: [{ id: "welcome", body: "{}" }] });
  const { jobs: [{ lease }] } = await shop.rest("POST", "/claims/mail", {});
  await shop.rest("POST", "/jobs/mail/welcome/fail", { lease, class: "permanent", code: "KeyError" });

  await page.open(`/jobs/${shop.id}/mail/welcome`);
  await page.push("Discard…");
  await page.dialog.waitFor();
  await shop.rest("POST", "/jobs/mail/welcome/replay", {});
  await page.push("Discard job", page.dialog);

  await page.sees("Its state is now “queued”.", page.dialog.getByRole("alert"));
  assert.deepEqual(await page.dialog.getByRole("button").allInnerTexts(), ["Close"]);
  assert.equal((await shop.rest("GET", "/jobs/mail/welcome")).state, "queued");
}, { failing: /412/ });

visit("an invalid filter shows its rule, without a code or a retry", async (page) => {
  await page.open("/jobs?kind=a%20b");
  await page.sees("Could not load this page");
  assert.doesNotMatch(await page.locator("main").innerText(), /^invalid$|Retrying/m);
}, { failing: /400/ });

visit("going back or forward closes a dialog", async (page) => {
  await page.open("/topics");
  await page.role("link", "Queues").click();
  await page.push("New queue");
  await page.dialog.waitFor();
  await page.goBack();
  await page.dialog.waitFor({ state: "detached" });

  await page.push("New topic");
  await page.dialog.waitFor();
  await page.goForward();
  await page.dialog.waitFor({ state: "detached" });
});

for (const [locale, button, required, rule] of [
  ["en", "New topic", "Fill in this field.", /^A name has 1 to 256 letters[^:]*$/],
  ["ru", "Новый топик", "Заполните это поле.", /^Имя состоит .* 256/],
  ["es", "Nuevo tema", "Rellene este campo.", /^Un nombre tiene de 1 a 256/],
]) {
  visit(`an error is one sentence beside its field (${locale})`, async (page) => {
    await page.open("/topics");
    await page.push(button);
    const name = page.dialog.locator("[name=Name]");
    const alert = page.dialog.getByRole("alert");

    await name.fill("  ");
    await name.press("Enter");
    await page.sees(required, alert);

    await name.fill("a b");
    await page.dialog.locator("button.main").click();
    await page.sees(rule, alert);
    assert.equal(await name.getAttribute("aria-invalid"), "true");
    assert.equal(await name.getAttribute("aria-describedby"), await alert.getAttribute("id"));
    assert.equal(await name.and(page.locator(":focus")).count(), 1);
    await assertGoodDialog(page);

    await name.fill(` news-${locale} `);
    assert.equal(await alert.count(), 0);
    await name.press("Enter");
    await page.sees(`news-${locale}`);
  }, { locale, failing: /400/ });
}
