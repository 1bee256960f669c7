// A throwaway server and its accounts. The public API is documented in ../testing/index.d.cts.

const { spawn } = require("node:child_process");
const { randomInt } = require("node:crypto");
const { once } = require("node:events");
const { existsSync, mkdtempSync, readFileSync } = require("node:fs");
const { request } = require("node:http");
const { devNull, tmpdir } = require("node:os");
const { join, resolve } = require("node:path");
const { text } = require("node:stream/consumers");
// Not the global timers, which a suite may have faked.
const { setTimeout: sleep } = require("node:timers/promises");
const { temporalTypeOf, toSeconds } = require("../values/time.cjs");
const { MISSING, ownProgram, programOnPath } = require("./program.cjs");
const { isolate, variables } = require("./isolation.cjs");

/** The variable through which a test run's main process passes the shared server's directory to its workers. */
const SHARED = "HOLDFAST_TESTING_DIRECTORY";
const START_SECONDS = 60;
const POLL_MILLIS = 5;
// A shell script that runs the server in the directory $0. When the script's standard input closes, which happens even
// on `kill -9` of this process, the script kills the server and removes the directory.
const SUPERVISOR = `
exec 3<&0
"$@" > log 2>&1 3<&- & server=$!
{ read -r _ <&3; kill -9 $server; } & watcher=$!
wait $server
kill $watcher
: > ended
read -r _
rm -rf "$0"
`;

/**
 * Starts a server without waiting for it. The server ends with this process, and does not keep this process alive.
 * @param {import("../testing/index.cjs").ServerOptions} options
 */
function launch({ args = [], config = devNull }) {
  const program = ownProgram() ?? programOnPath();
  if (!program) throw new Error(MISSING);

  const directory = mkdtempSync(resolve(tmpdir(), "holdfast-"));
  const options = ["--dev", "--config", resolve(config), "--port", "0", "--control-port", "0", "--data-dir", "data"];
  const supervisor = spawn("/bin/sh", ["-c", SUPERVISOR, directory, program, "serve", ...options, ...args], {
    cwd: directory,
    env: { PATH: `${process.env.PATH ?? ""}:/bin:/usr/bin`, HOLDFAST_FSYNC: "off" },
    stdio: ["pipe", "ignore", "ignore"],
    // Ctrl-C must leave the server to the tests' teardown, and the supervisor must survive a kill of the process group.
    detached: true,
  });
  supervisor.unref();

  const ended = once(supervisor, "exit");
  const stop = async () => {
    supervisor.ref();
    supervisor.stdin.destroy();
    await ended;
  };
  return { directory, stop };
}

class Server {
  endpoint = "";
  controlEndpoint = "";
  #directory;
  #stop;

  /**
   * @param {string} directory
   * @param {() => Promise<void>} [stop] Omitted for a shared server that another process has started.
   */
  constructor(directory, stop) {
    this.#directory = directory;
    this.#stop = stop;
  }

  /** @param {import("../testing/index.cjs").ServerOptions} options */
  static async start(options = {}) {
    const unknown = Object.keys(options).find((name) => !["args", "config"].includes(name));
    if (unknown !== undefined) throw new TypeError(`a test server has no option ${unknown}; its options are args and config, and clock in useHoldfast`);

    const { directory, stop } = launch(options);
    try {
      return await new Server(directory, stop).ready();
    } catch (error) {
      await stop();
      throw error;
    }
  }

  async ready() {
    const file = join(this.#directory, "data", "endpoints.json");
    for (let waited = 0; waited < START_SECONDS * 1000; waited += POLL_MILLIS) {
      this.#checkRunning();
      if (existsSync(file)) {
        ({ sqs: this.endpoint, control: this.controlEndpoint } = JSON.parse(readFileSync(file, "utf8")));
        const reply = await this.#call("GET", "/ready").catch(() => undefined);
        if (reply?.status === 200) return this;
      }
      await sleep(POLL_MILLIS);
    }
    throw new Error(`holdfast did not start in ${START_SECONDS} seconds:\n${this.#log()}`);
  }

  /** @returns {import("../testing/index.cjs").Account} */
  account() {
    this.#checkRunning();
    const { endpoint, controlEndpoint } = this;
    const id = String(randomInt(10 ** 11, 10 ** 12));
    const environment = variables(endpoint, controlEndpoint, id);
    return {
      id,
      endpoint,
      controlEndpoint,
      environment,
      config: { endpoint, region: "us-east-1", credentials: { accessKeyId: id, secretAccessKey: "test" } },
      activate: () => isolate(environment),
      advance: (by) => this.advance(by),
      reset: () => this.#post(`reset?account=${id}`),
    };
  }

  /** @param {string | import("../index.js").TemporalDuration} by */
  async advance(by) {
    if (temporalTypeOf(by)) by = `${Number(toSeconds("the duration", by)).toFixed(3)}s`;
    if (typeof by !== "string") throw new TypeError('the duration must be a Temporal.Duration or a string with a unit, such as "31s"');
    if (!this.#stop) throw new Error("other test files share this server's clock (try: pass { clock: true } to useHoldfast)");
    await this.#post(`clock/advance?by=${encodeURIComponent(by)}`);
  }

  reset() {
    return this.#post("reset");
  }

  async stop() {
    await this.#stop?.();
  }

  #checkRunning() {
    if (!existsSync(this.#directory)) throw new Error("holdfast was stopped");
    if (existsSync(join(this.#directory, "ended"))) throw new Error(`holdfast has ended:\n${this.#log()}`);
  }

  #log() {
    return readFileSync(join(this.#directory, "log"), "utf8").slice(-4000);
  }

  /** @param {string} path */
  async #post(path) {
    this.#checkRunning();
    const { status, body } = await this.#call("POST", `/_holdfast/${path}`);
    if (status !== 200) throw new Error(body || `${path}: status ${status}`);
  }

  /**
   * @param {string} method
   * @param {string} path
   */
  async #call(method, path) {
    const [response] = await once(request(this.controlEndpoint + path, { method, agent: false }).end(), "response");
    return { status: response.statusCode, body: (await text(response)).trim() };
  }
}

module.exports = { SHARED, Server, launch };
