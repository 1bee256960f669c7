export { Client } from "./client.js";
export { Permanent, RetryAfter, Snooze, Stopped, Unsupported } from "./errors.js";
export { JobFailed, JobHandle } from "./handle.js";
export { HoldfastError } from "./http.js";
export { runTwice } from "./job.js";
export { enqueue } from "./outbox.js";
export { BatchError } from "./submitter.js";
export { Worker } from "./worker.js";
