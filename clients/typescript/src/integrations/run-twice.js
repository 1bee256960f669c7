// For tests: runs a handler through the crashes that it must survive, with a job that is kept in memory.

import { Client } from "../client/client.js";
import { taskOf, toFields, toText } from "../client/fields.js";
import { handleOf } from "../client/handle.js";
import { checkOptions } from "../values/options.js";
import { JobInMemory } from "./job-in-memory.js";

/** @typedef {import("../index.js").WorkflowStandIns} StandIns */
/** @typedef {import("./job-in-memory.js").Handler} Handler */

const OPTIONS = ["id", "payloadVersion", "workflow", "signals", "messages", "children", "cancelAt"];

/** @type {import("../values/recorded.js").ToHandle} */
const toHandle = (job) => handleOf(new Client(), job);

/**
 * @param {Handler | import("../index.js").Task<any>} subject
 * @param {unknown} payload
 * @param {{ id?: import("../index.js").Key, payloadVersion?: number, workflow?: boolean } & StandIns} options
 */
export async function runTwice(subject, payload, options = {}) {
  checkOptions("runTwice", options, OPTIONS);
  const { id = "test-1", payloadVersion, workflow = false, ...standIns } = options;

  const described = typeof subject === "function" ? undefined : subject.newJob(payload);
  const handler = described ? taskOf(described)?.rehearse : subject;
  if (typeof handler !== "function") throw new TypeError("runTwice needs a handler, or a task that has one in this process");

  const defaults = toFields({ ...described, payload: undefined });
  const job = { ...defaults, id: toText("id", id), queue: "test", kind: described?.kind ?? "test", payload, payload_version: payloadVersion ?? described?.payloadVersion };
  await new JobInMemory(job, standIns).run(handler, { isWorkflow: workflow, toHandle });
}
