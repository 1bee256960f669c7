// What all scenarios share: one browser, and the server of their arguments (SQS_URL CONTROL_URL [ADMIN_TOKEN]).
const assert = require("node:assert/strict");
const { after, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { connect } = require("./api.cjs");
const { launch } = require("./chromium.cjs");

/* global document, history, PopStateEvent, window */

/** Only a failing case waits this long. */
const PATIENCE = Number(process.env.HOLDFAST_TEST_PATIENCE ?? 45_000);

const api = connect(...process.argv.slice(2));
const browser = launch();
after(async () => (await browser).close());

/** Collects what no page may do: errors, violations of its security policy, and requests to another origin. */
function watch(page, origins) {
  const problems = [];
  page.on("pageerror", (error) => problems.push(error.stack ?? JSON.stringify(error)));
  page.on("console", (message) => {
    // The browser itself reports each call that fails, also those that a case expects to.
    const isFailedCall = message.text().startsWith("Failed to load resource") && message.location().url.includes("/api/");
    const isExpected = isFailedCall && page.expectedFailures?.test(message.text());
    if (["error", "warning"].includes(message.type()) && !isExpected) problems.push(`${message.text()} at ${message.location().url}`);
  });
  page.on("request", (request) => origins.has(new URL(request.url()).origin) || problems.push(`a request to ${request.url()}`));
  return problems;
}

/** Loads the screen's data, and waits until it is drawn. An action on older data would rightly be rejected. */
function redraw(page, isFresh) {
  return page.evaluate(async (fresh) => {
    // Of the links to the files, only that of the icon stays valid when the address changes.
    const shared = await import(new URL("page.js", document.querySelector("[rel=icon]").href));
    await shared.page.refresh(fresh);
  }, isFresh);
}

/** Adds to a page the few verbs that cases use. Names are matched whole, unless they are regular expressions. */
function equip(page, origins) {
  const role = (kind, name, within = page) => within.getByRole(kind, { name, exact: true });
  const dialog = page.getByRole("dialog");
  return Object.assign(page, {
    role,
    dialog,
    main: page.getByRole("main"),
    /** Lets the page make requests to another server of the test. */
    allow: (url) => origins.add(new URL(url).origin),
    open(path, base = api.controlUrl) {
      page.allow(base);
      return page.goto(`${base}/console${path}`);
    },
    /** Goes to a screen as the Back button does, without loading the page again. */
    go: (path) =>
      page.evaluate((to) => {
        history.pushState(null, "", to);
        window.dispatchEvent(new PopStateEvent("popstate"));
      }, `/console${path}`),
    /** Names a part of a case in its failure. */
    step: (name, work) => work().catch((error) => Promise.reject(Object.assign(error, { message: `${name}: ${error.message}` }))),
    push: (name, within) => role("button", name, within).click(),
    field: (label) => dialog.getByLabel(label, { exact: true }),
    sees: (text, within = page.main) => within.getByText(text).filter({ visible: true }).first().waitFor(),
    rows: (table) => role("table", table).locator("tbody > tr:not(.detail)"),
    async choose(item, within) {
      await page.push("More", within);
      await role("menuitem", item).click();
    },
    async submit(name) {
      await page.push(name, dialog);
      await dialog.waitFor({ state: "hidden" });
      await redraw(page, true);
    },
    async signIn(token) {
      await role("textbox", "Token").fill(token);
      await page.push("Sign in");
    },
    /** Saves the wait for the next refresh: the server takes a new sample, and the page shows it. */
    async refresh() {
      await api.call("GET", "/queues?max=1");
      await redraw(page, false);
    },
  });
}

/** Declares a case that gets a page of its own. `failing` matches the browser's reports of calls that are meant to fail. */
function visit(name, work, { failing, ...options } = {}) {
  test(name, async () => {
    const context = await (await browser).newContext({ locale: "en", viewport: { width: 1360, height: 900 }, ...options });
    context.setDefaultTimeout(PATIENCE);
    const origins = new Set([api.controlUrl]);
    const page = equip(await context.newPage(), origins);
    page.expectedFailures = failing;
    const problems = watch(page, origins);
    try {
      await work(page);
    } catch (error) {
      const shown = await page.locator("body").ariaSnapshot();
      const where = error.stack.match(/scenarios\/[\w.]+:\d+/g)?.join(", ");
      assert.fail([where, error.message, ...problems, `${page.url()} shows:`, shown.slice(0, 5000)].join("\n"));
    } finally {
      await context.close();
    }
    assert.deepEqual(problems, []);
  });
}

/** Waits until `read` returns what is `expected`. */
async function eventually(read, expected) {
  for (const deadline = Date.now() + PATIENCE; ; await sleep(25)) {
    try {
      return assert.deepEqual(await read(), expected);
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

module.exports = { api, eventually, visit };
