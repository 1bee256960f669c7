import { html } from "../lit/lit-html.js";
import { go, link, path } from "../page.js";
import { newKey } from "../parts/accounts/access-keys.js";
import { newAccount } from "../parts/accounts/account-actions.js";
import { spark } from "../parts/chart.js";
import { action, button, chip, empty, narrow, pager, search, section, sums, tabs } from "../parts/controls.js";
import { ask } from "../parts/dialog.js";
import { accountField, field } from "../parts/forms/fields.js";
import { attention, outlook } from "../parts/findings.js";
import { needsAccount } from "../parts/first-steps.js";
import { table } from "../parts/table.js";
import { count, rate, say, span, w } from "../parts/words.js";

const PAGE = 50;

const create = () => ask({
  title: w.newQueue,
  expect: "creates",
  body: () => html`${accountField()}${field(w.name, "name", { required: true })}<p class="faint">${w.fifoHint}</p>`,
  submit: w.create,
  run: async ({ account, name }, { post }) => {
    await post(path`/tenants/${account}/sqs/CreateQueue`, { QueueName: name, Attributes: name.endsWith(".fifo") ? { FifoQueue: "true" } : {} });
    go(link("queues", [account, name]));
  },
});

/** @type {(queue: Api.Queue, name?: string) => string} */
const linkTo = (queue, name = queue.name) => link("queues", [queue.tenant ?? queue.account, name]);

/** Leaves out the quarantined jobs, which SQS's counters include as delayed unless a dead-letter queue holds them. @param {Api.Queue} queue */
const delayed = (queue) => (queue.dead_letter_queue ? queue.delayed : Math.max(0, queue.delayed - (queue.jobs?.quarantined ?? 0)));

/** @type {() => Column<Api.Queue>} */
const quarantinedColumn = () => [w.jobStates.quarantined, ({ account, tenant, name, jobs }) => (jobs?.quarantined
  ? html`<a href=${link("jobs", [], { tenant: tenant ?? account, queue: name, state: "quarantined" })}>${count(jobs.quarantined)}</a>` : count(0)), "n w2"];

/** @type {(queues: Api.Queue[]) => Column<Api.Queue>[]} */
const columns = (queues) => [
  [w.queue, (queue) => html`<a href=${linkTo(queue)}>${queue.name}</a><small>${[queue.tenant, queue.is_dead_letter_queue && w.kinds.deadLetters,
    queue.jobs && w.kinds.jobs, queue.subscriber && w.kinds[queue.subscriber]].filter(Boolean).join(" · ")}</small><span class="narrow">${outlook(queue)}</span>`, "wrap", "name"],
  [w.lastHour, (queue) => spark(queue.history?.visible ?? [], "visible", 60 * Number(queue.deleted_per_second)), "w2"],
  [w.visible, (queue) => count(queue.visible), "n", "visible"],
  [w.inFlight, (queue) => count(queue.in_flight), "n w3", "in_flight"],
  [w.delayed, (queue) => count(delayed(queue)), "n w2", "delayed"],
  ...(queues.some(({ jobs }) => jobs?.quarantined) ? [quarantinedColumn()] : []),
  [w.oldest, (queue) => span(queue.oldest_due_age_seconds), "n", "oldest_due"],
  [w.sent + w.perS, (queue) => rate(queue.sent_per_second), "n w1", "sent"],
  [w.deleted + w.perS, (queue) => rate(queue.deleted_per_second), "n w1", "deleted"],
  [w.outlook, outlook, "w3 fifth", "outlook"],
  [w.deadLetters, (queue) => (queue.dead_letters ? html`<a href=${linkTo(queue, `${queue.dead_letter_queue}`)}>${count(queue.dead_letters)}</a>` : count(queue.dead_letters)), "n w2", "dead_letters"],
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
      : to > from ? html`${table(w.tabs[""], list.queues, columns(list.queues), { key: (queue) => linkTo(queue), sort, order })}${pager(say(w.range, { from: from + 1, to, total }), to < total && { skip: to })}`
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
        ${needsAccount() ? action(w.newAccount, () => newAccount(newKey), "button main", "admin") : action(w.newQueue, create)}`)}`;
  },
};
