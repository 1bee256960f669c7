// Makes the submissions of a workflow's handler through its recorder, so that a later run does not repeat them.

import { checkPayload, checkSentValue } from "../values/json.js";
import { decode, encode } from "../values/recorded.js";
import { currentScope } from "../values/scope.js";
import { toText } from "./fields.js";

/** @typedef {import("../index.js").NewJob} NewJob */
/** @typedef {{ queue: string, id: string }} Place */
/** @typedef {NonNullable<import("../values/scope.js").Scope["record"]>} Recorder */

/** Returns the function that records a call as a step, if the caller is a workflow's handler and is outside its steps. */
export const currentRecorder = () => currentScope()?.record;

/**
 * Returns a copy of a value, because a recorded call is made later, and the handler may change its objects in the meantime. A value that
 * cannot be copied exactly is left to the call's own checks.
 * @template T
 * @param {T} value
 * @returns {T}
 */
function copyOf(value) {
  try {
    return decode(encode(value));
  } catch {
    return value;
  }
}

/**
 * Copies the value of a recorded signal or message, and returns a function for the call's step, which returns the copy. If the value would
 * arrive as another type, that function throws, so that a run can still pass a call that an older library has made and recorded.
 * @param {unknown} value
 * @returns {() => unknown}
 */
export function holdSentValue(value) {
  const copy = checkPayload(copyOf(value), "value");

  try {
    checkSentValue(value);
    return () => copy;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}

/**
 * @param {Recorder} record
 * @param {string} queue
 * @param {NewJob} job
 * @param {(job: NewJob) => Promise<Place>} submit Must return a handle, which all libraries can read.
 * @returns {Promise<Place>}
 */
export function recordSubmission(record, queue, job, submit) {
  const copy = { ...job, payload: copyOf(job.payload) };
  const id = toText("id", job.id) ?? undefined;

  const target = id === undefined ? undefined : `${queue}/${id}`;
  return record({ verb: "submit", subject: job.kind, target }, (key) => submit({ ...copy, id: id ?? key }));
}

/**
 * Records a batch as one step. The step's result lists only the jobs whose queue or id is not the expected one, so that it stays small.
 * @param {Recorder} record
 * @param {string} queue
 * @param {NewJob[]} jobs
 * @param {(jobs: NewJob[]) => Promise<Place[]>} submit
 * @returns {Promise<Place[]>}
 */
export async function recordBatch(record, queue, jobs, submit) {
  const copies = jobs.map((job) => ({ ...job, id: toText("id", job.id), payload: copyOf(job.payload) }));
  /** @type {(key: string | undefined) => NewJob[]} */
  const withIds = (key) => copies.map((job, at) => ({ ...job, id: job.id ?? (key && `${key}-${at}`) }));

  const { key, others } = await record({ verb: "submit", subject: jobs[0].kind }, async (key) => {
    const expected = withIds(key);
    const places = (await submit(expected)).map(({ queue, id }, at) => /** @type {const} */ ([at, { queue, id }]));
    return { key, others: Object.fromEntries(places.filter(([at, place]) => place.queue !== queue || place.id !== expected[at].id)) };
  });
  return withIds(key).map(({ id }, at) => others[at] ?? { queue, id });
}
