#!/bin/sh
":" //; program=$(NODE_OPTIONS= node "$0" --print-program) || exit; exec "$program" "$@"

// The `holdfast` command. The line above is for sh, which replaces itself with the binary, so that the binary gets
// every signal (SIGKILL included) and sets the exit code. The rest is for Node.js, which finds the binary, and runs it
// for tools that ignore `#!`.

const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { MISSING, ownProgram } = require("../src/integrations/program.cjs");

/** @param {string} program */
function run(program) {
  /** @type {NodeJS.Signals[]} */
  const signals = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM"];
  for (const signal of signals) process.on(signal, () => child.kill(signal));

  const child = spawn(program, process.argv.slice(2), { stdio: "inherit" });
  child.on("error", (error) => fail(error.message));
  child.on("exit", (code, signal) => {
    if (signal) process.removeAllListeners(signal).kill(process.pid, signal);
    process.exit(signal ? 128 + constants.signals[signal] : code);
  });
}

/** @param {string} message */
function fail(message) {
  console.error(`holdfast: ${message}`);
  process.exit(1);
}

const program = ownProgram();
if (!program) fail(MISSING);
else if (process.argv[2] === "--print-program") console.log(program);
else run(program);
