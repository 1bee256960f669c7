// Every screen with the demo scene: in each state, theme, size and language, and with the keyboard alone.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { api, eventually, visit } = require("../harness.cjs");
const { NARROW, WIDE, ZOOMED, assertAccessible, assertFits, assertFooterAtBottom, assertReachable, assertTouchable } = require("../looks.cjs");
const { fill } = require("../scene.cjs");
const { SCREENS } = require("../screens.cjs");

/* global document, getComputedStyle */

// Cases that resize the window press keys: a click waits for animation frames, and Chromium has stopped drawing them after a resize.
const LINKS = ["Queues", "Jobs", "Topics", "Accounts", "Server", "Activity"];
const isDark = (page) => page.evaluate(() => getComputedStyle(document.body).color.match(/\d+/)[0] > 128);

visit("an empty server says how to begin", async (page) => {
  await page.goto(api.controlUrl);
  await page.sees(`SDKs connect to ${api.sqsUrl}`);
  assert.equal(page.url(), `${api.controlUrl}/console/`);
  const menu = page.role("navigation", "Main");
  assert.deepEqual(await menu.getByRole("link").allInnerTexts(), LINKS);
  await assertAccessible(page);
  await page.setViewportSize(NARROW);
  const texts = { Queues: "holdfast queue create", Jobs: "No jobs yet", Topics: "No topics yet", Accounts: "No accounts yet", Activity: "No recent operations." };
  for (const [link, text] of Object.entries(texts)) {
    await page.role("link", link, menu).press("Enter");
    await page.sees(text);
    await assertFits(page);
    await assertTouchable(page);
    await assertFooterAtBottom(page);
  }
  for (const path of ["/queues/000000000000/missing", "/jobs/000000000000/missing/export-1", "/nowhere"]) {
    await page.open(path);
    await page.role("heading", "Page not found").waitFor();
  }
}, { failing: /404/ });

test("the demo scene fills the server", () => fill(api, { minutes: 7, share: 0.02 }));

visit("the home screen puts trouble first, and its filters are in the address", async (page) => {
  const names = () => page.rows("Queues").locator("td:first-child a").allInnerTexts();
  const attention = page.role("region", "Needs attention");
  await page.open("/");
  await page.sees(/invoices\s*No consumers, [\d,]+ messages waiting; the first expires in 1 h \d+ min/, attention);
  await page.sees(/orders-dlq\s*12 new dead letters/, attention);
  await page.role("status", "live").waitFor();
  const heads = await page.role("table", "Queues").getByRole("columnheader").allInnerTexts();
  assert.equal(heads.join().replace(" ↓", ""), "Queue,Last hour,Visible,In flight,Delayed,Quarantined,Oldest,Sent/s,Deleted/s,Status,Dead letters");
  assert.ok((await names()).indexOf("invoices") < (await names()).indexOf("orders"));
  await page.push(/^Paused/);
  await eventually(names, ["partner-feed"]);
  await page.push(/^Dead letters \d/);
  await eventually(async () => (await names()).sort(), ["callbacks-dlq", "orders-dlq"]);
  await page.role("searchbox", "Filter by name").fill("ORD");
  await eventually(names, ["orders-dlq"]);
  await page.reload();
  await eventually(names, ["orders-dlq"]);
  await page.role("searchbox", "Filter by name").fill("no such name");
  await page.push("Show all queues");
  await eventually(async () => (await names()).length, 20);
});

visit("every screen is accessible: light and wide, zoomed, dark and narrow, and by the Tab key", async (page) => {
  await page.open("/");
  for (const [name, { path, text }] of Object.entries(SCREENS)) {
    await page.step(name, async () => {
      await page.go(path);
      await page.sees(text);
      assert.equal(await isDark(page), false);
      await assertFits(page);
      await assertAccessible(page);
      await assertFooterAtBottom(page);
      await assertReachable(page);
      await assertTouchable(page);
      await page.setViewportSize(ZOOMED);
      await assertFits(page);
      await assertTouchable(page);
      await page.role("button", "Change theme").press("Enter");
      await page.setViewportSize(NARROW);
      assert.equal(await isDark(page), true);
      await assertFits(page);
      await assertTouchable(page);
      await assertAccessible(page);
      await page.setViewportSize(WIDE);
      await page.role("button", "Change theme").press("Enter");
    });
  }
});

visit("every screen says when it is old, forbidden or failed, and recovers", async (page) => {
  let answer;
  const refuse = (status, error) => (route) => route.fulfill({ status, json: { error: { message: "", cause: "", hint: "", ...error } } });
  await page.route(/\/api\/v1\/(?!session)/, (route) => (answer ? answer(route) : route.continue()));
  await page.clock.install();
  await page.open("/");
  for (const [name, { path, text }] of Object.entries(SCREENS)) {
    await page.step(name, async () => {
      const check = () => name === "queue" && assertAccessible(page);
      await page.go(path);
      await page.sees(text);

      answer = (route) => route.abort();
      await eventually(() => page.clock.fastForward(6000).then(() => page.role("status", "not connected").count()), 1);
      await page.sees(/Last updated \d+ (s|min) ago/, page.getByRole("alert"));
      await page.sees(text);
      assert.deepEqual(await page.main.getByRole("button", { name: /…$|^(New|Send|Pause$|More$)/, disabled: false }).allInnerTexts(), []);
      await check();

      answer = refuse(403, { code: "forbidden", role: "admin" });
      await page.refresh();
      await page.sees("Requires the admin role.");
      assert.equal(await page.main.getByText(text).count(), 0);
      await check();

      answer = refuse(500, { code: "internal", message: "the state cannot be read", cause: "a disk failed" });
      await page.push("Retry now");
      await page.sees("a disk failed");
      await page.sees("internal");

      answer = undefined;
      await page.refresh();
      await page.sees(text);
      await page.role("status", "live").waitFor();
    });
  }
}, { failing: /ERR_FAILED|403|500/ });

for (const [locale, link] of [["ru", "Очереди"], ["es", "Colas"]]) {
  visit(`every screen fits in the browser's language and theme: ${locale}`, async (page) => {
    await page.open("/");
    await page.role("link", link).first().waitFor();
    assert.equal(await page.locator("html").getAttribute("lang"), locale);
    assert.equal(await isDark(page), true);
    for (const [name, { path, text }] of Object.entries(SCREENS)) {
      await page.step(name, async () => {
        await page.go(path);
        await page.sees(text);
        for (const size of [NARROW, { width: 800, height: 900 }, WIDE]) {
          await page.setViewportSize(size);
          await assertFits(page);
        }
      });
    }
  }, { locale, colorScheme: "dark" });
}

visit("keys alone lead through the console, and do nothing while somebody types", async (page) => {
  const press = async (...keys) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  await page.open("/");
  await page.sees("thumbnails");
  await press("/");
  await page.keyboard.type("partner");
  await eventually(() => page.rows("Queues").count(), 1);
  assert.equal(await isDark(page), false, "the t of the typed name changed the theme");
  await press("Escape", "j", "Enter");
  await page.role("heading", "partner-feed").waitFor();
  await page.push("Show as table");
  await page.role("table", "Age of oldest message").waitFor();
  await press("Escape");
  await page.sees("thumbnails");
  for (const [key, screen] of Object.entries({ j: "jobs", t: "topics", a: "accounts", s: "server", l: "activity", q: "queues" })) {
    await press("g", key);
    await page.sees(SCREENS[screen].text);
  }
  await press("t");
  assert.equal(await isDark(page), true);
  await press("p");
  await page.role("button", "Resume refreshing").waitFor();
  await press("p", "?");
  await page.role("dialog", "Shortcuts").waitFor();
  await assertAccessible(page);
  await press("Escape");
  await page.dialog.waitFor({ state: "hidden" });
});

visit("25 key presses filter the queues, open one, show its bodies and go back, with Tab or with the shortcut", async (page) => {
  const toggle = page.role("button", "Show bodies");
  const byTab = async (press) => {
    while (!(await toggle.evaluate((button) => button == document.activeElement))) await press("Tab");
    await press("Enter");
  };
  for (const [showBodies, most] of [[byTab, 25], [(press) => press("b"), 8]]) {
    let presses = 0;
    const press = async (...keys) => {
      assert.ok((presses += keys.length) <= most, `more than ${most} presses`);
      for (const key of keys) await page.keyboard.press(key);
    };
    await page.open("/");
    await page.sees("thumbnails");
    await press("/", "p", "a");
    await eventually(() => page.rows("Queues").count(), 2);
    await press("Escape", "j", "Enter");
    await page.role("heading", "partner-feed").waitFor();
    await showBodies(press);
    await page.sees('"article', page.role("table", "Messages"));
    await press("Escape");
    await page.sees("thumbnails");
  }
});

visit("the Server screen shows a single node", async (page) => {
  await page.open("/server");
  await page.sees("single node");
  assert.match((await page.rows("Nodes").allInnerTexts()).join("|"), /^[^|]*leader\s+serving[^|]*$/);
  await page.role("searchbox", "Filter by name").fill("store.fsync");
  await eventually(async () => (await page.rows("Configuration").allInnerTexts()).every((row) => row.includes("store.fsync")), true);
});
