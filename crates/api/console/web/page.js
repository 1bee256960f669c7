// State and functions that all modules share: the URL, the session, and calls to the API.
import { newId } from "./parts/forms/attempts.js";

/** The console's base path. It is derived from this file's URL, so a proxy may add any prefix. */
export const root = new URL("../", import.meta.url).pathname;

/** @type {Page} */
export const page = { query: {}, params: [], shown: "", isOld: false, notice: "", draw() {}, refresh() {} };

/** Reads or writes a preference; a browser may block both. @type {(key: string, value?: string) => string | undefined} */
export const stored = (key, value) => {
  try {
    if (value != null) localStorage[`holdfast.${key}`] = value;
    return localStorage[`holdfast.${key}`];
  } catch {
    return value;
  }
};

/** Fills a path with escaped values. @type {Tag} */
export const path = (parts, ...values) => String.raw(parts, ...values.map(encodeURIComponent));

/** @type {(to: string, query?: Query) => string} */
export const withQuery = (to, query = {}) => {
  const given = Object.entries(query).filter(([, value]) => value != null && value !== "");
  return given.length ? `${to}?${new URLSearchParams(given.map(([key, value]) => [key, `${value}`]))}` : to;
};

/** @type {(kind: string, names: string[], query?: Query) => string} */
export const link = (kind, names, query) => withQuery(root + [kind, ...names.map(encodeURIComponent)].join("/"), query);

/** @type {(to: string, replace?: boolean) => void} */
export const go = (to, replace) => {
  history[replace ? "replaceState" : "pushState"](null, "", to);
  page.refresh();
};

/** Updates the query of the page's URL. @type {(query: Query) => void} */
export const set = (query) => go(withQuery(location.pathname, { ...page.query, ...query }), true);

/** @type {(role: string) => boolean} */
export const may = (role) => [role, "admin"].includes(`${page.session?.role}`);

// Cookies are sent to every port of a host, so a session is also bound to this proof, which only this origin knows.
const proof = stored("proof") ?? stored("proof", crypto.getRandomValues(new Uint32Array(4)).join("-"));

// A new tab starts with the most recently chosen operator, and then keeps its own choice.
page.operator = stored("operator");

/** Makes a request, and throws a `Failure`. @type {<T>(to: string, init: { method: string, body?: string, headers?: Values }, parse?: (answer: string) => T) => Promise<T>} */
const request = async (to, { method, body, headers }, parse = JSON.parse) => {
  let response, answer;
  try {
    response = await fetch(`${root}../${to.startsWith("/") ? `api/v1${to}` : to}`, {
      method,
      body,
      headers: { ...headers, "content-type": "application/json", "x-holdfast-proof": `${stored("proof") ?? proof}`, "x-holdfast-operator": page.operator ?? "" },
      signal: AbortSignal.timeout(30_000),
    });
    answer = (response.ok ? parse : JSON.parse)((await response.text()) || "{}");
  } catch {
    throw { status: 0, code: response?.status == 413 ? "oversized" : "no_answer" };
  }

  if (response.ok) return answer;
  throw { ...answer.error, status: response.status };
};

/** Reads from the API. `parse` parses a successful response. @type {<T>(to: string, parse?: (answer: string) => T) => Promise<T>} */
export const read = (to, parse) => request(to, { method: "GET" }, parse);

/** Sends a write with its id and its condition. Screens write through `ask` or `toggle` instead, which keep the id for a retry. @type {Send} */
export const send = (method, to, body, { id = newId(), expect } = {}) => request(to, {
  method,
  body: typeof body == "object" ? JSON.stringify(body) : body,
  headers: { "idempotency-key": id, ...(expect && { "holdfast-expect": encodeURIComponent(JSON.stringify(expect)) }) },
});
