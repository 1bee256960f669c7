// Describes the findings that need attention. The server determines the findings, with their
// English messages, remedies and pages.
import { html } from "../lit/lit-html.js";
import { link, page } from "../page.js";
import { addresses } from "./address.js";
import { flagged, section } from "./controls.js";
import { loadRunbook, runbookSection } from "./runbook.js";
import { bytes, say, w, word } from "./words.js";

/** Number of notices of past events that are shown. The rest are collapsed, so that they do not push the queues off the screen. */
const NOTICES_SHOWN = 3;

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
    rows.push(html`<li>${flagged("warning", w.checksIncomplete)}</li>`);
  }
  if (!rows.length) {
    const values = { serving: list.nodes_serving, nodes: list.nodes > 1 ? list.nodes : null, seconds: list.disk_seconds_left };
    rows.push(html`<li class="soft">${flagged("done", "")}${say(w.calm, values)}</li>`);
  }

  return section(w.needsAttention, html`<ul class="findings">${rows}</ul>`);
}

/** Lists the findings of one queue, if it has any. @type {(queue: Api.QueueDetails) => View} */
export function findingsOf({ findings }) {
  return findings?.length ? section(w.needsAttention, findingList(findings)) : "";
}

/** @type {(findings: Api.Finding[]) => View} */
export function findingList(findings) {
  return html`<ul class="findings">${findings.map(row)}</ul>`;
}

/** @type {(finding: Api.Finding) => View} */
function row(finding) {
  const { level, total, remedy, runbook } = finding;
  const { problem, age } = describe(finding);
  const others = total > 1 ? say(w.andMore, { n: total - 1 }) : "";

  return html`<li class="finding"><span role="img" aria-label=${word(w.levels, level)}>${flagged(level, "")}</span>
    <b>${subjectName(finding.subject)}</b>
    <details @toggle=${() => loadRunbook(runbook)}><summary>${problem} ${others} <span class="act">${w.whatToDo}</span></summary>
      ${addresses([[w.remedyCommand, remedy], [w.runbook, `holdfast docs runbooks ${runbook}`]])}${runbookSection(runbook)}</details>
    <span class="faint">${age}</span>${pageLink(finding)}</li>`;
}

/** @type {(subject: Api.FindingSubject) => string} */
function subjectName({ account, tenant, queue, topic, node, partition, shard }) {
  return topic ?? queue ?? node ?? shard ?? tenant ?? account ?? (partition == null ? w.tabs.server : `${w.partition} ${partition}`);
}

/**
 * Links to the findings that a line merges, or else to the screen with the finding's details, unless that screen is open.
 * @type {(finding: Api.Finding) => View}
 */
function pageLink({ code, total, page: target }) {
  if (total > 1) return html`<a class="act" href=${link("findings", [], { code, tenant: page.query.tenant })}>${say(w.listAll, { total })}</a>`;
  if (!target) return "";
  const address = link(target.screen, target.names, target.query);
  return address == location.pathname ? "" : html`<a class="act" href=${address}>${linkLabel(code, target)}</a>`;
}

/** @type {(code: string, target: Api.ConsolePage) => string} */
function linkLabel(code, { screen, query }) {
  if (screen == "activity") return w.tabs.activity;
  if (screen == "server") return w.openServer;
  if (query.message) return w.viewBlocker;
  return screen == "queues" && !code.endsWith("dead_letters") && code != "messages_dropped" ? w.openQueue : w.look;
}

/**
 * Describes a finding in the chosen language, or else in the server's English.
 * @type {(finding: Api.Finding) => { problem: string, age: string }}
 */
function describe(finding) {
  const { code, variant, message, subject } = finding;
  // A node of 0.4.0 sends neither a message nor a variant.
  if (!message) return { problem: say(w.bareFinding, finding), age: say(w.since, finding) };

  const key = variant ? `${code}.${variant}` : code;
  if (Object.hasOwn(w.findingTemplates, key)) {
    const template = w.findingTemplates[key];
    // The sentence for a past event already includes its age.
    return { problem: translate(template, finding), age: template.includes("{age_seconds}") ? "" : say(w.since, finding) };
  }

  // The name of a queue or an option keeps its case at the start of a sentence.
  const startsWithName = !/^[a-z]+[ ,]/.test(message) || message.startsWith(`${subject.queue} `);
  const capitalized = startsWithName ? message : message[0].toUpperCase() + message.slice(1);
  return { problem: say("{text}.", { text: capitalized.replace(/\.$/, "") }), age: finding.age_text ?? "" };
}

/** @type {(template: string, finding: Api.Finding) => string} */
function translate(template, finding) {
  const { code, limit, subject, credential, count, schedules, url } = finding;
  const sizes = limit == "bytes" || code == "memory_low" ? { used: bytes(finding.used), max: bytes(finding.max) } : {};
  const sentence = say(template, {
    ...finding,
    ...subject,
    ...credential,
    ...sizes,
    seconds: finding.seconds_left,
    limit: limit && word(w.limits, limit),
    fault: finding.link_fault && word(w.linkFaults, finding.link_fault),
    held: finding.jobs?.join(", "),
    names: schedules && [...new Set(schedules)].join(", "),
    more: schedules && (Number(count) - schedules.length || null),
    why: word(w.lossCauses, finding.loss),
  });

  // Most templates are worded for any queue, and do not name a webhook.
  return url && !template.includes("{url}") ? `${say(w.aboutWebhook, { url })} ${sentence}` : sentence;
}
