export { Client, HoldfastError } from "./client.js";
export { Permanent, RetryAfter, Snooze, Stopped, runTwice } from "./job.js";
export { Worker } from "./worker.js";
