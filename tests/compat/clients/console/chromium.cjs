// Starts the Chromium that `cargo xtask` has installed. CommonJS, because only `require` finds packages through NODE_PATH.
const { chromium } = require("playwright-core");

const FLAGS = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  // Whatever the flags above leave running cannot reach another host.
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
  // Grey edges look the same on every screen, and make smaller pictures.
  "--disable-lcd-text",
];

const { HOLDFAST_TEST_CHROMIUM: executablePath, HOLDFAST_TEST_FONTS: FONTCONFIG_FILE } = process.env;

// A whole browser would spend two seconds of CPU in every new window on the pop-ups of its address bar.
if (!executablePath?.endsWith("headless-shell")) FLAGS.push("--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,PaintHolding");

exports.launch = () => chromium.launch({ executablePath, args: FLAGS, env: { ...process.env, FONTCONFIG_FILE } });
