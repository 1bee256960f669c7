// The history of a workflow, its failed children and its inbox. A job can have 11,000 parts, so they are read only when the job changes.
import { page, path, read, withQuery } from "../../page.js";

/** Maximum number of parts in one response, and of jobs that one operation can name. */
export const BATCH = 1000;
/** Pause per part between two reads of a job that keeps changing: 20 s for 10,000 parts. */
const PAUSE_MILLIS_PER_PART = 2;
const FAILED_STATES = ["quarantined", "cancelled", "discarded", "lost"];

/** @type {JobParts} */
let current = { failed: [], unread: [], nextAt: 0 };

/** Returns the path of a job in the jobs API. @param {Api.JobDetail} job */
export function addressOf({ account, queue, id }) {
  return path`/tenants/${account}/jobs/${queue}/${id}`;
}

/** @type {(job: Api.JobDetail, type?: string) => Promise<Api.Part[]>} */
export async function readParts(job, type) {
  const parts = [];
  let after;
  do {
    /** @type {Api.Parts} */
    const answer = await read(withQuery(`${addressOf(job)}/parts`, { type, after, max: BATCH }));
    parts.push(...answer.parts);
    after = answer.next;
  } while (after);
  return parts;
}

/** Extracts the first output from a response as text, because parsing would round long numbers. @param {string} answer */
function outputIn(answer) {
  const rest = answer.match(/"output":(.*)/s)?.[1] ?? "";
  let depth = 0;
  for (const { 0: token, index } of rest.matchAll(/"(?:\\.|[^"\\])*"|[[\]{},]/g)) {
    if (!depth && ",}".includes(token)) return rest.slice(0, index);
    if ("[{".includes(token)) depth++;
    if ("]}".includes(token)) depth--;
  }
}

/** Returns the JSON text of a part, or nothing if the part is gone. @type {(job: Api.JobDetail, type: string, name: string) => Promise<string | undefined>} */
export function readOutput(job, type, name) {
  // Of all names with this prefix, the exact name sorts first.
  const address = withQuery(`${addressOf(job)}/parts`, { type, prefix: name, max: 1, output: true });
  return read(address, (answer) => (JSON.parse(answer).parts[0]?.name == name ? outputIn(answer) : undefined));
}

/** Reads the steps and waits of a workflow in the order of time. The children of a gather share a row. @param {Api.JobDetail} job */
export async function readRows(job) {
  /** @type {Api.WorkflowRows} */
  const { rows } = await read(`${addressOf(job)}/rows?fold=true`);
  return rows;
}

/** @param {Api.JobDetail} job */
async function readFailedChildren(job) {
  const { quarantined, cancelled, discarded } = job.children ?? {};
  if (!quarantined && !cancelled && !discarded) return [];

  const { compare } = new Intl.Collator("en", { numeric: true });
  const children = await readParts(job, "child");
  return children.filter(({ state }) => FAILED_STATES.includes(state)).sort((a, b) => compare(a.name, b.name));
}

/** @type {(job: Api.JobDetail, held: JobParts, version: string) => Promise<void>} */
async function update(job, held, version) {
  held.isReading = true;
  try {
    const [rows, failed, unread] = await Promise.all([readRows(job), readFailedChildren(job), job.unread ? readParts(job, "unread") : []]);
    const nextAt = Date.now() + (job.parts ?? 0) * PAUSE_MILLIS_PER_PART;
    Object.assign(held, { version, nextAt, rows, failed, unread, failure: undefined });
  } catch (failure) {
    held.failure = /** @type {Failure} */ (failure);
  }
  held.isReading = false;
  page.draw();
}

/** Returns whether a job has shown any sign of being a workflow. @param {Api.JobDetail} job */
export function isWorkflow({ parts, unread, waits, unfinished_steps, failed_step, events }) {
  return Boolean(parts || unread || waits?.length || unfinished_steps?.length || failed_step) || events.some(({ event }) => event == "wait_started");
}

/**
 * Returns the parts that are loaded so far. The page does not wait for a job with many parts.
 * @type {(job: Api.JobDetail, isFresh: boolean) => Promise<JobParts>}
 */
export async function loadParts(job, isFresh) {
  if (!isWorkflow(job)) return { rows: [], failed: [], unread: [], nextAt: 0 };

  // A replay may drop the parts.
  const subject = JSON.stringify([addressOf(job), job.created, job.epoch, page.session?.name]);
  if (current.subject != subject) current = { subject, failed: [], unread: [], nextAt: 0 };
  // The user may open another job while this one loads.
  const held = current;

  const version = JSON.stringify([job.parts, job.children, job.unread, job.state, job.wait_id, job.waits, job.unfinished_steps, job.failed_step]);
  if (version != held.version && !held.isReading && (isFresh || Date.now() >= held.nextAt)) {
    const reading = update(job, held, version);
    if ((job.parts ?? 0) <= BATCH) await reading;
  }
  return held;
}
