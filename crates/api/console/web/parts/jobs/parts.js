// The parts of a job: its steps, children, signals and timers. There can be 11,000, so they are read only when the job's counts change.
import { page, path, read, withQuery } from "../../page.js";
import { errorOfPart } from "./summary.js";

/** Maximum number of parts in one response, and of jobs that one operation can name. */
export const BATCH = 1000;
/** Pause per part between two reads of a job that keeps changing: 20 s for 10,000 parts. */
const PAUSE_MILLIS_PER_PART = 2;

/** @type {JobParts} */
let current = { failed: [], nextAt: 0 };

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

/** Returns the JSON text of a step or signal, or nothing if it is gone. @type {(job: Api.JobDetail, row: PartRow) => Promise<string | undefined>} */
export function readOutput(job, { type, name }) {
  // Of all names with this prefix, the exact name sorts first.
  const address = withQuery(`${addressOf(job)}/parts`, { type, prefix: name, max: 1, output: true });
  return read(address, (answer) => (JSON.parse(answer).parts[0]?.name == name ? outputIn(answer) : undefined));
}

/** @param {Api.Part} part */
function isFailedChild({ type, state }) {
  return type == "child" && ["quarantined", "cancelled", "discarded", "lost"].includes(state);
}

/** Returns the rows by start time. The children `NAME.0`, `NAME.1`, ... share a row. @param {Api.Part[]} parts */
function fold(parts) {
  /** @type {Map<string, PartRow>} */
  const rows = new Map();
  for (const part of parts) {
    const group = part.type == "child" && part.name.match(/^(.+)\.\d+$/)?.[1];
    const [type, name] = group ? ["children", group] : [part.type, part.name];
    const key = `${type} ${name}`;
    const row = rows.get(key) ?? { ...part, type, name, failure: errorOfPart(part), from: Infinity, to: 0, total: 0, done: 0 };

    row.from = Math.min(row.from, Date.parse(part.started));
    row.to = Math.max(row.to, part.ended ? Date.parse(part.ended) : Infinity);
    row.total++;
    if (part.state == "succeeded") row.done++;
    if (isFailedChild(part)) row.failed = (row.failed ?? 0) + 1;

    // The server marks every timer `timed_out`, but only a timer that ended a wait for children is a failure. Children
    // are listed before timers.
    if (type == "timer" && part.state == "timed_out" && !rows.has(`children ${name}`)) row.state = "elapsed";
    if ((type == "signal" || type == "message") && part.state == "succeeded") row.state = "received";

    rows.set(key, row);
  }

  // The step with a gather's name only records the gather's outcome, which the row of the children already shows.
  const shown = [...rows.values()].filter(({ type, name }) => type != "step" || !rows.has(`children ${name}`));
  return shown.sort((a, b) => a.from - b.from);
}

/** @type {(job: Api.JobDetail, held: JobParts, version: string) => Promise<void>} */
async function update(job, held, version) {
  held.isReading = true;
  try {
    const parts = await readParts(job);
    const nextAt = Date.now() + parts.length * PAUSE_MILLIS_PER_PART;
    const { compare } = new Intl.Collator("en", { numeric: true });
    const failed = parts.filter(isFailedChild).sort((a, b) => compare(a.name, b.name));
    Object.assign(held, { version, nextAt, rows: fold(parts), failed, failure: undefined });
  } catch (failure) {
    held.failure = /** @type {Failure} */ (failure);
  }
  held.isReading = false;
  page.draw();
}

/**
 * Returns the parts that are loaded so far. The page does not wait for a job with many parts.
 * @type {(job: Api.JobDetail, isFresh: boolean) => Promise<JobParts>}
 */
export async function loadParts(job, isFresh) {
  if (!job.parts) return { rows: [], failed: [], nextAt: 0 };

  // A replay may drop the parts.
  const subject = JSON.stringify([addressOf(job), job.created, job.replays, page.session?.name]);
  if (current.subject != subject) current = { subject, failed: [], nextAt: 0 };
  // The user may open another job while this one loads.
  const held = current;

  const version = JSON.stringify([job.parts, job.children]);
  if (version != held.version && !held.isReading && (isFresh || Date.now() >= held.nextAt)) {
    const reading = update(job, held, version);
    if (job.parts <= BATCH) await reading;
  }
  return held;
}
