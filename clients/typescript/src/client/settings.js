// Resolves a client's endpoint and credentials: from its options, else from the environment, else from the defaults.

import { toSeconds } from "../values/time.cjs";
import { credentialsFrom } from "./credentials.js";

/** @typedef {import("./http.js").Settings} Settings */
/** @typedef {import("./credentials.js").Variables} Variables */

/** The global key under which integrations/isolation.cjs lists the variables of the active test accounts, innermost last. */
const FIXTURES = Symbol.for("holdfast.fixtures");

/** @returns {Variables[]} */
const fixtures = () => Reflect.get(globalThis, FIXTURES) ?? [];

/**
 * The settings of each client. They are kept outside the client, so that logging a client cannot print its secret key.
 * @type {WeakMap<object, () => Settings>}
 */
const allSettings = new WeakMap();

/** @param {object} client */
export function settingsOf(client) {
  const settings = allSettings.get(client);
  if (!settings) throw new TypeError("expected a Client");
  return settings();
}

/**
 * @param {object} client
 * @param {import("../index.js").ClientOptions} options
 */
export function configure(client, options) {
  allSettings.set(client, settingsFrom(options));
}

/**
 * Returns a function that returns the current settings. A module often creates its client on import, before a test has an account, so a
 * client without an explicit endpoint follows the active fixture. A client created in a test keeps that test's account while the test runs.
 * @param {import("../index.js").ClientOptions} options
 * @returns {() => Settings}
 */
function settingsFrom(options) {
  if (options.endpoint !== undefined) {
    const fixed = resolve(options, process.env);
    return () => fixed;
  }

  // A test server has no roles, and a test account has an access key.
  const inTest = { ...options, roleArn: undefined, webIdentityTokenFile: undefined };
  const madeIn = fixtures().at(-1);
  const own = resolve(madeIn ? inTest : options, process.env);

  return () => {
    const active = fixtures().at(-1);
    return !active || (madeIn && fixtures().includes(madeIn)) ? own : resolve(inTest, active);
  };
}

/**
 * @param {import("../index.js").ClientOptions} options
 * @param {Variables} variables
 * @returns {Settings}
 */
function resolve(options, variables) {
  // A file of variables that was saved on Windows leaves a CR at the end.
  const env = Object.fromEntries(Object.entries(variables).map(([name, value]) => [name, value?.trim()]));

  const {
    endpoint = env.HOLDFAST_ENDPOINT || env.AWS_ENDPOINT_URL_SQS || "http://127.0.0.1:4100",
    region = env.HOLDFAST_REGION || env.AWS_REGION || env.AWS_DEFAULT_REGION || "us-east-1",
    basic = false,
    retrySeconds = 30,
    tracing = true,
  } = options;

  if (!/^https?:\/\/[^@]+$/.test(endpoint)) throw new TypeError("the endpoint must be a URL without credentials, such as http://127.0.0.1:4100");
  return { endpoint: endpoint.replace(/\/+$/, ""), ...credentialsFrom(options, env, endpoint), region, basic, retrySeconds: toSeconds("retrySeconds", retrySeconds), tracing };
}
