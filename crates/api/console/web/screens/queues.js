import { html } from "../lit/lit-html.js";
import { link } from "../page.js";
import { newKey } from "../parts/accounts/access-keys.js";
import { newAccount } from "../parts/accounts/account-actions.js";
import { spark } from "../parts/chart.js";
import { action, button, chip, empty, narrow, pager, search, section, sums, tabs } from "../parts/controls.js";
import { attention } from "../parts/findings.js";
import { needsAccount } from "../parts/first-steps.js";
import { badges, outlook, ownDeadLetters } from "../parts/queues/facts.js";
import { createQueue } from "../parts/queues/settings.js";
import { table } from "../parts/table.js";
import { count, rate, say, span, w } from "../parts/words.js";

const PAGE = 50;

/** @type {(queue: Api.Queue) => string} */
const linkTo = (queue) => link("queues", [queue.tenant ?? queue.account, queue.name]);

/** Renders the name of one of the listed queues. Several accounts may use the same name. @type {(queue: Api.Queue, queues: Api.Queue[]) => View} */
function nameCell(queue, queues) {
  const owner = queues.some(({ account }) => account != queue.account) ? queue.tenant ?? queue.account : "";
  const kinds = [queue.is_dead_letter_queue && w.kinds.deadLetters, queue.jobs && w.kinds.jobs, queue.subscriber && w.kinds[queue.subscriber]];
  return html`<a href=${linkTo(queue)}>${queue.name}</a><small>${[owner || queue.tenant, ...kinds].filter(Boolean).join(" · ")}</small> ${badges(queue)}
    <span class="narrow faint">${owner}</span><span class="narrow">${outlook(queue)}</span>`;
}

/** Leaves out the quarantined jobs, which SQS's counters include as delayed unless a dead-letter queue holds them. @param {Api.Queue} queue */
const delayed = (queue) => (queue.dead_letter_queue ? queue.delayed : Math.max(0, queue.delayed - (queue.jobs?.quarantined ?? 0)));

/** @type {() => Column<Api.Queue>} */
const quarantinedColumn = () => [w.jobStates.quarantined, ({ account, tenant, name, jobs }) => (jobs?.quarantined
  ? html`<a href=${link("jobs", [], { tenant: tenant ?? account, queue: name, state: "quarantined" })}>${count(jobs.quarantined)}</a>` : count(0)), "n w2"];

/** @type {(queues: Api.Queue[]) => Column<Api.Queue>[]} */
const columns = (queues) => [
  [w.queue, (queue) => nameCell(queue, queues), "wrap", "name"],
  [w.lastHour, (queue) => spark(queue.history?.visible ?? [], "visible", 60 * Number(queue.deleted_per_second)), "w2"],
  [w.visible, (queue) => count(queue.visible), "n", "visible"],
  [w.inFlight, (queue) => count(queue.in_flight), "n w3", "in_flight"],
  [w.delayed, (queue) => count(delayed(queue)), "n w2", "delayed"],
  ...(queues.some(({ jobs }) => jobs?.quarantined) ? [quarantinedColumn()] : []),
  [w.oldest, (queue) => span(queue.oldest_due_age_seconds), "n", "oldest_due"],
  [w.sent + w.perS, (queue) => rate(queue.sent_per_second), "n w1", "sent"],
  [w.deleted + w.perS, (queue) => rate(queue.deleted_per_second), "n w1", "deleted"],
  [w.outlook, outlook, "w3 fifth", "outlook"],
  [w.deadLetters, ownDeadLetters, "n w2", "dead_letters"],
];

/** @type {ScreenOf<{ list: Api.QueueList, findings: Api.FindingList, past: Api.History, info?: Api.ServerInfo }>} */
export const queues = {
  path: "/",
  tab: "",
  load: (get, { tenant, text, show, sort = "outlook", order, skip }, max_age) => {
    const list = /** @type {Promise<Api.QueueList>} */ (get("/queues", { tenant, text, show, sort, order, skip, max: PAGE, history: 60, max_age }));
    return {
      list,
      findings: get("/findings", { tenant, max_age }),
      past: get("/history", { tenant, max_age }),
      info: list.then(({ sums }) => (sums.queues ? undefined : get("/server", { host: location.host, max_age }))),
    };
  },
  view: ({ list, findings, past, info }, { tenant, sort = "outlook", order = sort == "name" ? "asc" : "desc", skip }) => {
    const { counts, sums: all, quarantined, total } = list, from = +skip || 0, to = from + list.queues.length;
    const rows = info ? empty(w.noQueues, needsAccount() ? w.accountFirst : say(w.noQueuesHint, info), `holdfast queue create orders\nholdfast send orders --body '{"id":42}'`)
      : to > from ? html`${table(w.tabs[""], list.queues, columns(list.queues), { key: linkTo, sort, order })}${pager(say(w.range, { from: from + 1, to, total }), to < total && { skip: to })}`
      : empty(w.noQueueMatches, button(w.showAllQueues, () => narrow({ text: "", show: "" })));
    return html`<h1 class="sr">${w.tabs[""]}</h1>
      ${sums([
        [w.sent, rate(all.sent_per_second), html`${w.perS}${spark(past.sent_per_second, "soft")}`],
        [w.deleted, rate(all.deleted_per_second), html`${w.perS}${spark(past.deleted_per_second, "soft")}`],
        [w.visible, count(all.visible), spark(past.visible, "visible")],
        [w.inFlight, count(all.in_flight)],
        [w.delayed, count(all.delayed - (quarantined?.delayed ?? 0))],
        ...(quarantined?.jobs ? [/** @type {[string, string]} */ ([w.jobStates.quarantined, count(quarantined.jobs)])] : []),
      ])}
      ${attention(findings)}
      ${section(w.tabs[""], rows, html`
        ${tabs(w.show, "show", [["", w.all, counts.all], ["with_messages", w.withMessages, counts.with_messages], ["dead_letters", w.deadLetters, counts.dead_letters], ["paused", w.paused, counts.paused]])}
        ${chip("tenant", tenant)}${search(w.filterByName)}
        ${needsAccount() ? action(w.newAccount, () => newAccount(newKey), "button main", "admin") : action(w.newQueue, createQueue)}`)}`;
  },
};
