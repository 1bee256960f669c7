// For `cargo xtask screenshot`: starts a server, plays the demo scene, and takes pictures.
//
//     node screenshot.cjs BINARY (FILE | --all FOLDER)
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const { tmpdir } = require("node:os");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { connect } = require("./api.cjs");
const { launch } = require("./chromium.cjs");
const { fill } = require("./scene.cjs");
const { SCREENS } = require("./screens.cjs");

const SIZES = { wide: { width: 1360, height: 900 }, narrow: { width: 360, height: 760 } };

/** Does `work` with a development server, which is removed afterwards. */
async function withServer(binary, work) {
  const home = fs.mkdtempSync(path.join(tmpdir(), "holdfast-screenshot-"));
  const flags = ["--dev", "--config", "none", "--port", "0", "--control-port", "0", "--data-dir", home];
  // Without a seal key, the access keys of the scene would be a finding.
  const env = { HOLDFAST_LOG: "error", HOLDFAST_SEAL_KEY: "the-seal-key-of-a-throwaway-demo-server" };
  const server = spawn(binary, ["serve", ...flags], { stdio: ["ignore", "ignore", "inherit"], env });
  const ended = once(server, "exit");
  try {
    const endpoints = path.join(home, "endpoints.json");
    while (server.exitCode === null && !fs.existsSync(endpoints)) await sleep(20);
    const { sqs, control } = JSON.parse(fs.readFileSync(endpoints));
    while (!(await fetch(`${control}/ready`)).ok) await sleep(20);
    await work(connect(sqs, control));
  } finally {
    server.kill("SIGKILL");
    await ended;
    fs.rmSync(home, { recursive: true });
  }
}

async function shoot(browser, api, screen, options, picture) {
  const page = await browser.newPage({ locale: "en-GB", timezoneId: "UTC", ...options });
  await screen.before?.(page);
  await page.goto(`${api.controlUrl}/console${screen.path}`);
  await page.getByRole("main").getByText(screen.text).filter({ visible: true }).first().waitFor();
  await page.screenshot(picture);
  await page.close();
  console.log(picture.path);
}

async function shootAll(browser, api, folder) {
  const refuse = (route) => route.fulfill({ status: 401, json: { error: { code: "unauthorized" } } });
  const signIn = { path: "/", before: (page) => page.route("**/api/**", refuse), text: "Token" };
  for (const [name, screen] of Object.entries({ ...SCREENS, "sign-in": signIn })) {
    for (const colorScheme of ["light", "dark"]) {
      for (const [size, viewport] of Object.entries(SIZES)) {
        const file = path.join(folder, `${name}-${colorScheme}-${size}.png`);
        await shoot(browser, api, screen, { colorScheme, viewport }, { path: file, fullPage: true });
      }
    }
  }
}

const [binary, target, folder] = process.argv.slice(2);
withServer(binary, async (api) => {
  const goOn = await fill(api);
  const stop = new AbortController();
  const traffic = goOn(stop.signal);
  const browser = await launch();
  if (target === "--all") await shootAll(browser, api, folder);
  else await shoot(browser, api, SCREENS.queues, { viewport: { width: 1200, height: 840 } }, { path: target });
  await browser.close();
  stop.abort();
  await traffic;
});
