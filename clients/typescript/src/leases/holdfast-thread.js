// The entry point of the lease thread, which serves all workers of a process. In a bundle, this file sits among the
// application's files, so its name must be distinctive.

import { parentPort } from "node:worker_threads";
import { Leases } from "./leases.js";
import { Watchdog } from "./watchdog.js";

const watchdog = new Watchdog();

parentPort?.on("message", (/** @type {import("./messages.js").Join} */ { port, setup }) => new Leases(port, setup).watch(watchdog));
