// For `cargo xtask bench`: prints how long first visits take to show rows, and which calls the home screen repeats.
//
//     node first_rows.cjs CONTROL_URL VISITS
const { launch } = require("./chromium.cjs");

/* global document, MutationObserver, requestAnimationFrame, window */

/** Runs in the page, and notes the time from the start of the navigation to the first frame with a queue in it. */
function watchForRows() {
  window.firstRows = new Promise((resolve) => {
    const look = () => document.querySelector("tbody a") && requestAnimationFrame(() => resolve(performance.now()));
    new MutationObserver(look).observe(document, { childList: true, subtree: true });
  });
}

async function measure(controlUrl, visits) {
  const browser = await launch();
  const [millis, calls] = [[], []];
  while (millis.length < visits) {
    const page = await browser.newPage({ locale: "en" });
    await page.addInitScript(watchForRows);
    await page.goto(`${controlUrl}/console/`);
    await page.waitForFunction(() => document.querySelector("tbody a"));
    millis.push(await page.evaluate(() => window.firstRows));
    if (millis.length === visits) {
      page.on("request", (request) => calls.push(request.url().slice(controlUrl.length)));
      await page.waitForTimeout(5000);
    }
    await page.close();
  }
  await browser.close();
  return { millis, calls: [...new Set(calls)].filter((path) => path.startsWith("/api/")) };
}

measure(process.argv[2], Number(process.argv[3])).then((figures) => console.log(JSON.stringify(figures)));
