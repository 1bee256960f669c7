// One HTTP request and its response. node:http takes a third of the CPU time of `fetch`, so `fetch` is only used if the
// program may have configured it.

import { clearTimeout, setTimeout } from "node:timers";

/** @typedef {{ method: string, headers: Record<string, string>, body?: string, timeoutMillis: number, signal?: AbortSignal }} Request */
/** @typedef {{ status: number, text: string, retryAfter: number, date?: string | null }} Response */

/** The global key under which undici, which implements `fetch`, stores the argument of `setGlobalDispatcher`. */
const DISPATCHER = Symbol.for("undici.globalDispatcher.1");
const FOLLOWS_PROXY = process.env.NODE_USE_ENV_PROXY === "1" || `${process.execArgv} ${process.env.NODE_OPTIONS}`.includes("--use-env-proxy");
const ORIGINAL_FETCH = globalThis.fetch;

// Idle connections are closed sooner than most proxies would close them, so that a request rarely uses a closing
// connection.
const POOL = { keepAlive: true, timeout: 4000 };
/** @type {Partial<Record<"http" | "https", import("node:http").Agent>>} */
const agents = {};

/**
 * @param {URL} url
 * @param {Request} request
 * @returns {Promise<Response>}
 */
export function exchange(url, request) {
  const dispatcher = Reflect.get(globalThis, DISPATCHER);
  // A plain `Agent` is either the default dispatcher or holds the program's TLS settings, so it only matters for HTTPS.
  const dispatches = dispatcher && (url.protocol === "https:" || dispatcher.constructor.name !== "Agent");
  return FOLLOWS_PROXY || dispatches || globalThis.fetch !== ORIGINAL_FETCH ? byFetch(url, request) : byNodeHttp(url, request);
}

/** @type {typeof exchange} */
function byNodeHttp(url, { method, headers, body, timeoutMillis, signal }) {
  // An `import` of node:http also loads the implementation of `fetch`, which takes 15 MB on each thread.
  const scheme = url.protocol === "https:" ? "https" : "http";
  const module = process.getBuiltinModule(scheme);
  const agent = (agents[scheme] ??= new module.Agent(POOL));
  if (body !== undefined) headers["content-length"] = String(Buffer.byteLength(body));

  return new Promise((resolve, reject) => {
    const request = module.request(url, { method, headers, agent, signal }, (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (chunk) => (text += chunk));
      response.on("error", reject);
      response.on("end", () => resolve({ status: response.statusCode ?? 0, text, retryAfter: Number(response.headers["retry-after"]) || 0, date: response.headers.date }));
    });

    const timer = setTimeout(() => request.destroy(new Error(`no answer in ${timeoutMillis} ms`)), timeoutMillis);
    request.on("close", () => clearTimeout(timer));
    request.on("error", reject);
    request.end(body);
  });
}

/** @type {typeof exchange} */
async function byFetch(url, { method, headers, body, timeoutMillis, signal }) {
  signal?.throwIfAborted();
  const controller = new AbortController();
  const abort = () => controller.abort(new Error(`no answer in ${timeoutMillis} ms`));
  const timer = setTimeout(abort, timeoutMillis);
  signal?.addEventListener("abort", abort);

  try {
    const response = await fetch(url, { method, headers, body, redirect: "manual", signal: controller.signal });
    return { status: response.status, text: await response.text(), retryAfter: Number(response.headers.get("retry-after")) || 0, date: response.headers.get("date") };
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}
