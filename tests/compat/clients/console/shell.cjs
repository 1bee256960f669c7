// Runs the commands that a screen prints, as a user who pastes them into a shell.
const { execFileSync } = require("node:child_process");
const { mkdtempSync, rmSync, symlinkSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { api } = require("./harness.cjs");

/** Returns what the commands print, and throws if one fails. They know the scenario's server and its token, and no access key. */
exports.shell = (commands) => {
  const home = mkdtempSync(join(tmpdir(), "holdfast-shell-"));
  symlinkSync(process.env.HOLDFAST_TEST_BINARY, join(home, "holdfast"));
  const env = {
    HOME: home,
    PATH: `${home}:${process.env.PATH}`,
    HOLDFAST_ENDPOINT: api.sqsUrl,
    HOLDFAST_CONTROL_ENDPOINT: api.controlUrl,
    HOLDFAST_ADMIN_TOKEN: api.token,
  };
  try {
    return execFileSync("sh", ["-ec", commands], { env, cwd: home, encoding: "utf8", stdio: "pipe" });
  } finally {
    rmSync(home, { recursive: true });
  }
};
