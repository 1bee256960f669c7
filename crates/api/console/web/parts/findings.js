// Describes the findings that need attention, and the outlook of a queue. The server determines the findings and their
// remedies.
import { html } from "../lit/lit-html.js";
import { link, page } from "../page.js";
import { addresses } from "./address.js";
import { flagged, section } from "./controls.js";
import { loadRunbook, runbookSection } from "./runbook.js";
import { bytes, say, w, word } from "./words.js";

/** Number of notices of past events that are shown. The rest are collapsed, so that they do not push the queues off the screen. */
const NOTICES_SHOWN = 3;
/** The job list's `wait` filter for each finding code. @type {Partial<Values>} */
const WAITS = { retrying: "retry", unsupported: "unsupported" };

/** @type {(queue: Api.Queue) => View} */
export const outlook = (queue) => flagged(queue.outlook.level ?? "soft", say(word(w.outlooks, queue.outlook.state), { ...queue, ...queue.outlook }));

/**
 * Lists the findings. Reports "no issues" only if the server has just checked everything.
 * @type {(list: Api.FindingList) => View}
 */
export function attention(list) {
  const isComplete = list.complete && !page.isOld;
  const folded = list.findings.filter(({ code }) => code == "messages_removed" || code == "runs_skipped").slice(NOTICES_SHOWN);
  const rows = list.findings.filter((finding) => !folded.includes(finding)).map(row);

  if (folded.length) {
    rows.push(html`<li><details><summary>${say(w.moreNotices, { n: folded.length })}</summary><ul>${folded.map(row)}</ul></details></li>`);
  }
  if (!isComplete && !list.findings.some(({ code }) => code == "incomplete")) {
    rows.push(html`<li>${flagged("warning", w.findings.incomplete)}</li>`);
  }
  if (!rows.length) {
    const values = { serving: list.nodes_serving, nodes: list.nodes > 1 ? list.nodes : null, seconds: list.disk_seconds_left };
    rows.push(html`<li class="soft">${flagged("done", "")}${say(w.calm, values)}</li>`);
  }

  return section(w.needsAttention, html`<ul class="findings">${rows}</ul>`);
}

/** Lists the findings of one queue, if it has any. @type {(queue: Api.QueueDetails) => View} */
export function findingsOf({ findings }) {
  return findings?.length ? section(w.needsAttention, html`<ul class="findings">${findings.map(row)}</ul>`) : "";
}

/** @type {(finding: Api.Finding) => View} */
function row(finding) {
  const { level, total, remedy, runbook } = finding;
  const [label, address] = destination(finding);
  const others = total > 1 ? say(w.andMore, { n: total - 1 }) : "";
  // The sentence for a past event already includes its age.
  const age = template(finding).includes("{age_seconds}") ? "" : say(w.since, finding);

  return html`<li class="finding"><span role="img" aria-label=${word(w.levels, level)}>${flagged(level, "")}</span>
    <b>${subjectName(finding.subject)}</b>
    <details @toggle=${() => loadRunbook(runbook)}><summary>${problem(finding)} ${others} <span class="act">${w.whatToDo}</span></summary>
      ${addresses([[w.remedyCommand, remedy], [w.runbook, `holdfast docs runbooks ${runbook}`]])}${runbookSection(runbook)}</details>
    <span class="faint">${age}</span>${address == location.pathname ? "" : html`<a class="act" href=${address}>${label}</a>`}</li>`;
}

/** @type {(subject: Api.FindingSubject) => string} */
function subjectName({ account, tenant, queue, topic, node, partition, shard }) {
  return topic ?? queue ?? node ?? shard ?? (partition == null ? tenant ?? account ?? w.tabs.server : `${w.partition} ${partition}`);
}

/** Returns the sentence template for a finding. An unknown code is shown by its name. @type {(finding: Api.Finding) => string} */
function template({ behind_seconds, code, count, kind, loss, paused_since, resource, seconds_left, subject }) {
  if (resource) return w.shortResource;
  if (paused_since) return w.pausedByReplay;
  if (code == "certificate" && !seconds_left) return w.badCertificate;
  if (code == "issuer_failing" && !count) return w.noIssuerKeys;
  if (code == "unsupported" && !kind) return w.unsupportedWithoutKind;
  if (code == "stalled" && behind_seconds != null) return w.staysBehind;
  if (code == "stalled" && count) return w.keepsSnoozing;
  if (code == "weak_durability" && subject.shard) return w.weakShard;
  if (loss && Object.hasOwn(w.lossEvents, loss)) return word(w.lossEvents, loss);
  return Object.hasOwn(w.findings, code) ? word(w.findings, code) : w.findings.unknown;
}

/** Returns the sentences that explain what blocks a message group. @type {(finding: Api.Finding) => string[]} */
function causes({ code, failures, job_state }) {
  if (code != "group_blocked") return [];
  return job_state == "quarantined" ? [w.blockerQuarantined] : failures ? [w.blockerFails] : [];
}

/** @type {(finding: Api.Finding) => string} */
function problem(finding) {
  const { code, limit, subject, credential, count, schedules } = finding;
  const sizes = limit == "bytes" || code == "memory_low" ? { used: bytes(finding.used), max: bytes(finding.max) } : {};
  return say([template(finding), ...causes(finding)].join(" "), {
    ...finding,
    ...credential,
    ...sizes,
    queue: subject.queue,
    tenant: subject.tenant ?? subject.account,
    seconds: finding.seconds_left,
    limit: limit && word(w.limits, limit),
    fault: finding.link_fault && word(w.linkFaults, finding.link_fault),
    held: finding.jobs?.join(", "),
    names: schedules && [...new Set(schedules)].join(", "),
    more: schedules && (Number(count) - schedules.length || null),
    why: word(w.lossCauses, finding.loss),
  });
}

/**
 * Returns the label and the URL of the screen with a finding's details. The URL keeps every filter that the finding names, because people
 * act on the list, and a wider list would include another queue's jobs.
 * @type {(finding: Api.Finding) => [string, string]}
 */
function destination({ code, sequence, remedy, subject, job_state, kind, error_code, credential }) {
  const { account, queue, topic } = subject;
  const tenant = subject.tenant ?? account ?? "";
  const state = code == "quarantine" || code == "blocked_submissions" ? "quarantined" : job_state;

  if (state) return [w.look, link("jobs", [], { tenant, queue, state, wait: WAITS[code], kind, reason: error_code })];
  if (code == "schedule_refused" || code == "runs_skipped") return [w.look, link("schedules", [], { tenant, queue })];
  if (topic && (code == "archive_trimmed" || code == "replay_stopped")) return [w.look, link("topics", [tenant, topic])];
  if (topic) return [w.look, link("topics", [], { tenant, text: topic })];
  // A finding about a queue lacks a remedy only if the queue has been deleted.
  if (code == "messages_removed" || (queue && !remedy)) return [w.tabs.activity, link("activity", [])];
  if (queue && sequence != null) return [w.viewBlocker, link("queues", [tenant, queue], { message: sequence })];
  if (queue) return [code.endsWith("dead_letters") ? w.look : w.openQueue, link("queues", [tenant, queue])];
  return account || credential ? [w.look, link("accounts", [], { tenant })] : [w.openServer, link("server", [])];
}
