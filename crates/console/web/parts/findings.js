// What needs attention, and the outlook of a queue, in words.
import { html } from "../lit/lit-html.js";
import { link } from "../page.js";
import { flagged, section } from "./controls.js";
import { bytes, say, w } from "./words.js";

/** @type {(queue: Api.Queue) => View} */
export const outlook = (queue) => flagged(queue.outlook.level ?? "soft", say(w.outlooks[queue.outlook.state], { ...queue, ...queue.outlook }));

/** @type {(finding: Api.Finding) => View} */
const show = (finding) => {
  const { code, level, limit, total, subject: { account, tenant = account, queue, topic, node, partition, shard } } = finding;
  const [label, to] = code == "quarantine" || code == "blocked_submissions" ? [w.lookAtThem, link("jobs", [], { state: "quarantined" })]
    : total > 1 && queue ? [w.lookAtThem, link("", [], { sort: "outlook" })]
    : queue ? [code == "new_dead_letters" ? w.lookAtThem : w.openQueue, link("queues", [`${tenant}`, queue])]
    : topic ? [w.open, link("topics", [], { text: topic })]
    : account ? [w.open, link("accounts", [])] : [w.openServer, link("server", [])];
  const sizes = limit == "bytes" || code == "memory_low" ? { used: bytes(finding.used), max: bytes(finding.max) } : {};
  const template = finding.resource ? w.shortResource : code == "certificate" && !finding.seconds_left ? w.badCertificate : w.findings[code];
  return html`<li class="finding"><span role="img" aria-label=${w.levels[level]}>${flagged(level, "")}</span>
    <b>${partition == null ? queue ?? topic ?? node ?? shard ?? tenant ?? w.tabs.server : `${w.partition} ${partition}`}</b>
    <p>${say(template, { ...finding, ...sizes, tenant, seconds: finding.seconds_left, limit: limit && w.limits[limit] })} ${total > 1 ? say(w.andMore, { n: total - 1 }) : ""}</p>
    <span class="faint">${say(w.since, finding)}</span><a class="act" href=${to}>${label}</a></li>`;
};

/** @type {(list: Api.FindingList) => View} */
export const attention = (list) => section(w.needsAttention, html`<ul class="findings">${list.findings.map(show)}
  ${list.findings.length ? "" : html`<li class="soft">${list.knows_queues ? html`${flagged("done", "")}${say(w.calm, {
    serving: list.nodes_serving, nodes: list.nodes > 1 ? list.nodes : null, seconds: list.disk_seconds_left })}` : w.loading}</li>`}</ul>`);
