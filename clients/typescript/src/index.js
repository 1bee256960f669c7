export { Client } from "./client.js";
export { Permanent, RetryAfter, Snooze, Stopped, Suspended, Unsupported } from "./errors.js";
export { ChildError } from "./gather.js";
export { JobFailed, JobHandle } from "./handle.js";
export { HoldfastError } from "./http.js";
export { enqueue } from "./outbox.js";
export { runTwice } from "./run-twice.js";
export { BatchError } from "./submitter.js";
export { Worker } from "./worker.js";
