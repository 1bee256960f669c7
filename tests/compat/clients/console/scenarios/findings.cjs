// "Needs attention": remedies that run, a sentence for every code, and no all-clear without a complete diagnosis.
const assert = require("node:assert/strict");
const { api, visit } = require("../harness.cjs");
const { NARROW, assertAccessible, assertFits } = require("../looks.cjs");
const { shell } = require("../shell.cjs");

const FINDING = { level: "warning", subject: {}, age_seconds: 180, total: 1, runbook: "any-finding" };
/** The sentences of these codes depend on the cause. */
const LOSSES = {
  messages_expired: "expired",
  contents_lost: "content_lost",
  messages_removed: "purged",
  runs_skipped: "tick_missed",
  writes_lost: "log_repaired",
};

/** Opens the home screen with a made-up diagnosis, and returns its section. */
async function openWith(page, fields) {
  const json = { findings: [], complete: true, knows_queues: true, nodes: 1, nodes_serving: 1, ...fields };
  await page.route(/\/api\/v1\/findings/, (route) => route.fulfill({ json }));
  await page.open("/");
  const attention = page.role("region", "Needs attention");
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

visit("an issuer that cannot be reached is told apart by whether the node still has its keys", async (page) => {
  const findings = [{ issuer: "k8s", count: 2 }, { issuer: "corp", count: 0 }].map((fields) => ({ ...FINDING, code: "issuer_failing", ...fields }));
  const attention = await openWith(page, { findings });
  await page.sees("issuer k8s. The last ones are still in use.", attention);
  await page.sees("issuer corp. Its tokens are rejected.", attention);
});

visit("every code has a sentence, and a group's name stays text", async (page) => {
  const { components } = await api.call("GET", "/openapi.json");
  const codes = components.schemas.FindingCode.oneOf.flatMap((one) => one.enum).filter((code) => code != "unknown");
  const findings = codes.map((code) => ({ ...FINDING, code, loss: LOSSES[code], group: "<i>g</i>" }));
  const attention = await openWith(page, { findings });
  await page.sees("Group <i>g</i> blocked for 3 min", attention);
  assert.equal(await attention.locator(".finding").count(), codes.length);
  assert.doesNotMatch(await attention.innerText(), /The server reports/);
});
