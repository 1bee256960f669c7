// "Needs attention": remedies that run, a translation for every code, and no all-clear without a complete diagnosis.
const assert = require("node:assert/strict");
const { api, visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits } = require("../looks.cjs");
const { shell } = require("../shell.cjs");

const FINDING = { level: "warning", subject: {}, age_seconds: 180, total: 1, runbook: "any-finding" };
/** These codes have only variants, one for each cause of loss. */
const VARIANTS = {
  contents_lost: "content_lost",
  messages_removed: "purged",
  runs_skipped: "tick_missed",
  writes_lost: "log_repaired",
};

/** Opens the home screen with a made-up diagnosis, and returns its section. */
async function openWith(page, fields, title = "Needs attention") {
  const json = { findings: [], complete: true, knows_queues: true, nodes: 1, nodes_serving: 1, ...fields };
  await page.route(/\/api\/v1\/findings/, (route) => route.fulfill({ json }));
  await page.open("/");
  const attention = page.role("region", title);
  await attention.waitFor();
  return attention;
}

visit("the command of a finding ends it", async (page) => {
  shell("holdfast topic create events; holdfast sub create events analytics --create; holdfast queue delete analytics --yes");
  const attention = page.role("region", "Needs attention");
  await page.open("/");
  await page.sees(/events\s*Cannot deliver to analytics: the queue does not exist/, attention);
  const row = attention.locator(".finding", { hasText: "analytics" });
  await row.locator("summary").press("Enter");
  await page.role("button", "Copy Command", row).waitFor();
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  await assertFits(page);
  const commands = await row.locator(".mono").allInnerTexts();
  assert.match(shell(commands.join("\n")), /## Deliveries dropped/);
  await row.waitFor({ state: "detached" });
});

visit("only a complete diagnosis reports no issues", async (page) => {
  await page.sees("No issues.", await openWith(page, {}));
  for (const [fields, expected] of [
    [{ complete: false }, "there may be other issues"],
    [{ findings: [{ ...FINDING, code: "on_fire", level: "later" }] }, "The server reports on_fire."],
  ]) {
    const attention = await openWith(page, fields);
    await page.sees(expected, attention);
    assert.doesNotMatch(await attention.innerText(), /No issues/);
  }
});

visit("English shows the server's message and age as text", async (page) => {
  const findings = [{ ...FINDING, code: "group_blocked", message: "group <i>g</i> is {stuck} [here]", age_text: "for ages", total: 4 }];
  const attention = await openWith(page, { findings });
  await page.sees("Group <i>g</i> is {stuck} [here]. And 3 more like this.", attention);
  await page.sees("for ages", attention);

  const listed = page.waitForRequest(/findings\?code=group_blocked/);
  await page.role("link", "List all 4").click();
  await listed;
  await page.sees("Group <i>g</i>");
  await assertAccessible(page);
});

visit("a name at the start of an English message keeps its case", async (page) => {
  const messages = ["store.fsync is off", "orders gets no new messages"];
  const findings = messages.map((message) => ({ ...FINDING, code: "on_fire", subject: { queue: "orders" }, message }));
  const attention = await openWith(page, { findings });
  for (const message of messages) assert.ok((await attention.innerText()).includes(`${message}.`), message);
});

visit("the server's variant selects the translation, and a variant without one is shown in English", async (page) => {
  const cases = [{ issuer: "k8s" }, { issuer: "corp", variant: "no_keys" }, { variant: "later" }, { code: "undeleted", url: "https://example.com/" }];
  const findings = cases.map((fields) => ({ ...FINDING, code: "issuer_failing", message: "is on fire", ...fields }));
  const attention = await openWith(page, { findings }, "Requiere atención");
  await page.sees("emisor k8s. Sigue usando las últimas.", attention);
  await page.sees("emisor corp. Rechaza sus tokens.", attention);
  await page.sees("Is on fire.", attention);
  await page.sees("Webhook https://example.com/: Los mensajes se reciben", attention);
}, { locale: "es" });

// Every translation has the same keys, so one language stands for all.
visit("every code has a translation, and a group's name and a key's label stay text", async (page) => {
  const { components } = await api.call("GET", "/openapi.json");
  const codes = components.schemas.FindingCode.oneOf.flatMap((one) => one.enum).filter((code) => code != "unknown");
  const details = { message: "untranslated", group: "<i>g</i>", credential: { name: "HFAK", label: "<i>l</i>" } };
  const findings = codes.map((code) => ({ ...FINDING, code, variant: VARIANTS[code], ...details }));
  const attention = await openWith(page, { findings }, "Requiere atención");
  await page.sees("Grupo <i>g</i> bloqueado desde hace 3 min", attention);
  await page.sees("La clave de acceso HFAK (<i>l</i>) ha caducado", attention);
  assert.equal(await attention.locator(".finding").count(), codes.length);
  assert.doesNotMatch(await attention.innerText(), /untranslated/i);
}, { locale: "es" });

visit("a finding links to the page that the server names, with all its filters", async (page) => {
  const cases = [
    [{ screen: "jobs", names: [], query: { kind: "a&b", queue: "mail", reason: "-32601" } }, "jobs?kind=a%26b&queue=mail&reason=-32601"],
    [{ screen: "queues", names: ["shop", "mail"], query: {} }, "queues/shop/mail"],
  ];
  const attention = await openWith(page, { findings: cases.map(([target]) => ({ ...FINDING, code: "retrying", page: target })) });
  const addresses = await attention.getByRole("link").evaluateAll((links) => links.map((link) => link.getAttribute("href")));
  assert.deepEqual(addresses, cases.map(([, address]) => `/console/${address}`));
});

visit("what to do shows the runbook's section, and markup in a runbook stays text", async (page) => {
  const anchors = ["age-rising", "disk-full", "recovering-on-kubernetes"];
  let attention = await openWith(page, { findings: anchors.map((runbook) => ({ ...FINDING, code: "on_fire", runbook })) });
  for (const summary of await attention.locator("summary").all()) await summary.click();
  for (const name of ["Age rising", "Disk full", "Recovering on Kubernetes"]) await page.role("heading", name, attention).waitFor();
  await page.sees("holdfast docs guides/job-limits", attention);
  assert.equal(await page.role("heading", "Messages expiring").count(), 0);
  assert.doesNotMatch(await attention.innerText(), /```|\*\*|\]\(|\|-/);
  await page.setViewportSize(NARROW);
  await assertFits(page);
  await assertAccessible(page);

  await page.route(/runbooks\.md$/, (route) => route.fulfill({ body: "## Any finding\n\n<img src=x> [here](javascript:void) `<b>`\n" }));
  attention = await openWith(page, { findings: [{ ...FINDING, code: "on_fire" }] });
  await attention.locator("summary").click();
  await page.sees("<img src=x> here <b>", attention);
  assert.equal(await attention.locator(".runbook :is(img, a, b)").count(), 0);
});
