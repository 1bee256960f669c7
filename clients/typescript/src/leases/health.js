// A worker's health probe. The lease thread serves the probe, so that it responds even while a handler blocks the event
// loop.

import { once } from "node:events";

/** @typedef {{ host: string, port: number }} Address */
/** @typedef {{ stuck: boolean, stopping: boolean, server_unreachable: boolean, breaker_open: boolean }} Faults */

/**
 * @param {string} text
 * @returns {Address}
 */
export function parseAddress(text) {
  const [, bracketed, host = bracketed, port] = /^(?:\[(.+)\]|([^:/]+)):(\d+)$/.exec(text) ?? [];
  if (!(Number(port) <= 65_535)) throw new TypeError('health must be a host and a port, such as "127.0.0.1:8080"');
  return { host, port: Number(port) };
}

/**
 * @param {Address} address
 * @param {() => Faults} faults
 */
export async function serveHealth({ host, port }, faults) {
  // Not imported, for the reason in client/transport.js.
  const server = process.getBuiltinModule("node:http").createServer(({ url = "" }, response) => {
    const [code, status, reasons] = answer(url.split("?")[0], faults());
    response.writeHead(code, { "content-type": "application/json", connection: "close" }).end(JSON.stringify({ status, reasons }));
  });
  await once(server.listen(port, host), "listening");
  // A failure to accept a connection must not crash the thread that sends the heartbeats.
  server.on("error", () => {});
  const bound = /** @type {import("node:net").AddressInfo} */ (server.address());
  return { url: `http://${host.includes(":") ? `[${host}]` : host}:${bound.port}`, close: () => server.close().closeAllConnections() };
}

/**
 * @param {string} path
 * @param {Faults} faults
 * @returns {[code: number, status: string, reasons: string[]]}
 */
function answer(path, faults) {
  if (path !== "/live" && path !== "/ready") return [404, "not_found", []];
  const reasons = Object.entries(faults).flatMap(([name, holds]) => (holds && (path === "/ready" || name === "stuck") ? [name] : []));
  return reasons.length > 0 ? [503, "unavailable", reasons] : [200, "ok", reasons];
}
