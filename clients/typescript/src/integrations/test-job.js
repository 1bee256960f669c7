// For tests: builds a job to call a handler or middleware with.

import { checkOptions } from "../values/options.js";
import { JobInMemory } from "./job-in-memory.js";

/**
 * @template Payload
 * @param {Payload} payload Reaches the handler as it is, since it stands for the result of `decode`.
 * @param {Partial<Omit<import("../index.js").WorkflowJob<Payload>, "payload">>} members
 * @returns {import("../index.js").WorkflowJob<Payload>}
 */
export function testJob(payload, members = {}) {
  const { id = "test-1", queue = "test", kind = "test" } = members;
  const job = /** @type {import("../index.js").WorkflowJob} */ (new JobInMemory({ id, queue, kind }, {}).startAttempt());
  checkOptions("testJob", members, Object.keys(job).filter((name) => name !== "payload"));

  return { ...job, ...members, payload };
}
