// The dialog that moves or deletes messages, and the progress of the operation that it starts.
import { html } from "../../lit/lit-html.js";
import { page } from "../../page.js";
import { notify } from "../controls.js";
import { ask } from "../dialog.js";
import { check, field } from "../forms/fields.js";
import { outcome } from "../outcome.js";
import { queuePath } from "../queues/actions.js";
import { count, say, w } from "../words.js";

/** The name under which the message routes serve the dropped messages of an account. */
export const DROPPED = "holdfast.dropped";
/** Number of source queues in a dialog's title. The messages of the others are counted together. */
export const SOURCES_NAMED = 10;

/** The last operation that was started, and the screen that follows it. @type {{ operation: Api.Operation, place: string } | undefined} */
let followed;

/** Names the queues that `total` messages go back to, each with its count. @type {(sources: { source?: string | null, messages: number }[], total?: number) => string} */
export function withCounts(sources, total = sources.reduce((sum, { messages }) => sum + messages, 0)) {
  const named = sources.slice(0, SOURCES_NAMED);
  const rest = named.reduce((left, { messages }) => left - messages, total);
  if (rest > 0) named.push({ source: w.kinds.other, messages: rest });
  return named.map(({ source, messages }) => `${source} (${count(messages)})`).join(", ");
}

/** @type {(isDelete: boolean, result: Outcome) => string} */
const report = (isDelete, result) => outcome(result, { template: isDelete ? w.disposal.deleted : w.disposal.moved });

/** @param {Api.Operation} operation */
function reportOperation(operation) {
  const { state, kind } = operation;
  return [state == "failed" && w.disposal.failed, state == "cancelled" && w.disposal.stopped, report(kind == "delete", operation)].filter(Boolean).join(" ");
}

/** @type {(failure: Failure) => undefined} */
export function unlessMissing(failure) {
  if (failure.status != 404) throw failure;
}

/**
 * Loads the last operation that was started on this screen. When the operation ends, reports its outcome and reloads the screen.
 * @type {(get: Get) => Promise<Api.Operation | undefined>}
 */
export async function loadOperation(get) {
  const last = followed;
  if (last?.place != location.pathname) return undefined;
  if (last.operation.state != "running") return last.operation;

  const operation = await /** @type {Promise<Api.Operation>} */ (get(`/operations/${last.operation.id}`)).catch(unlessMissing);
  if (followed != last || operation?.state == "running") return operation;

  followed = operation && { ...last, operation };
  if (operation) notify(reportOperation(operation));
  page.refresh(true);
  return operation;
}

/** Moves or deletes the messages that were shown. @type {(verb: "move" | "delete", queue: MessageQueue, chosen: ChosenMessages) => void} */
export function handle(verb, queue, { n, selection, sources, destination, staying, inFlight }) {
  const isDelete = verb == "delete";
  let offersInFlight = Boolean(inFlight);

  function fields() {
    // Another destination would also get the messages that are counted as staying.
    const hasDestination = !isDelete && !staying;
    return html`${hasDestination ? field(sources ? w.otherQueue : w.toQueue, "destination", { value: destination, required: !sources }) : ""}
      ${!isDelete && !selection.sequences ? field(w.atMost, "rate", { value: 50, min: 1, max: 500 }) : ""}
      ${offersInFlight ? html`${check(w.disposal.takeInFlight, "in_flight", inFlight == "all")}<p class="warning hint">${w.disposal.inFlightHint}</p>` : ""}`;
  }

  /** @type {Ask["run"]} */
  async function run(typed, { post, forget }) {
    /** @type {Api.Handled} */
    const { done, skipped, operation } = await post(`${queuePath(queue)}/messages/${verb}`, {
      ...selection,
      destination: typed.destination || undefined,
      rate: +typed.rate || undefined,
      in_flight: Boolean(typed.in_flight) || undefined,
    });

    if (operation) {
      followed = { operation, place: location.pathname };
      return operation.state == "running" ? w.started : reportOperation(operation);
    }

    const hasInFlight = skipped.some(({ reason }) => reason == "in_flight");
    const result = [report(isDelete, { done, skipped, total: n }), hasInFlight && typed.in_flight && w.disposal.runningJob].filter(Boolean).join(" ");
    if (done) return result;

    forget();
    offersInFlight ||= hasInFlight;
    throw { message: result };
  }

  ask({
    title: say(isDelete ? w.deleteFrom : sources ? w.moveBackTo : w.moveFrom, { n, name: queue.name, sources }),
    // Dropped messages have no queue document for a condition, but the selection names their incarnation too.
    expect: queue.name == DROPPED ? "selection" : { incarnation: selection.incarnation },
    body: fields,
    consequences: [isDelete && w.disposal.permanent, staying && say(w.disposal.staying, { n: staying })],
    submit: say(isDelete ? w.deleteMessages : w.moveMessages, { n }),
    danger: isDelete,
    confirm: isDelete && n > 1 ? queue.name : undefined,
    run,
  });
}
