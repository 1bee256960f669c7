// One message: its readable body, its details, and its actions.
import { html } from "../../lit/lit-html.js";
import { link, page } from "../../page.js";
import { action, button, copy, facts } from "../controls.js";
import { ask, tell } from "../dialog.js";
import { area, attributeFields, check, field } from "../forms/fields.js";
import { messageAttributes, queuePath } from "../queues/actions.js";
import { body, count, language, say, text, time, w, word } from "../words.js";
import { handle, withCounts } from "./disposal.js";

/** The chosen view of bodies: "", "envelope" or "decoded". The choice carries over to the next message, which is usually similar. */
let form = "";

/** @type {(queue: MessageQueue, message: Api.Message) => string} */
const addressOf = (queue, message) => `${queuePath(queue)}/messages/${message.sequence}`;

/** @type {(message: Api.Message) => Expected} */
const confirmedMessage = ({ message_id, state }) => ({ message_id, state });

/** @type {(verb: "move" | "delete", queue: MessageQueue, incarnation: number, chosen: Api.Message[]) => void} */
export function handleListed(verb, queue, incarnation, chosen) {
  const homes = chosen.map((message) => message.dead_letter_source ?? message.resend_to);
  const sources = [...new Set(homes)];
  const sequences = chosen.map(({ sequence }) => sequence);
  const counted = sources.map((source) => ({ source, messages: homes.filter((home) => home == source).length }));
  const names = sources.length == 1 ? sources[0] : withCounts(counted);
  const inFlight = chosen.filter(({ state }) => state == "in_flight").length;

  handle(verb, queue, {
    n: chosen.length,
    selection: { incarnation, sequences },
    sources: sources.every(Boolean) ? `${names}` : "",
    inFlight: inFlight == chosen.length ? "all" : inFlight ? "some" : undefined,
  });
}

/** @type {(queue: MessageQueue, incarnation: number, message: Api.Message) => void} */
function resend(queue, incarnation, message) {
  const given = Object.entries(message.attributes ?? {}).map(([name, { type, value, base64 }]) => ({ name, type, value: base64 ?? value }));
  const published = form == "envelope" ? undefined : message.published;
  const original = (published ?? message).body ?? "";
  const destination = message.resend_to ?? (queue.is_dead_letter_queue ? "" : queue.name);

  /** @param {Values} typed */
  function fields(typed) {
    const hasGroup = message.message_group_id || typed.destination?.endsWith(".fifo");
    return html`${field(w.toQueue, "destination", { value: destination, required: true })}
      ${area(w.body, "body", original, true)}${published ? html`<p class="soft">${w.envelopeKept}</p>` : ""}
      ${attributeFields(typed, given)}
      ${hasGroup ? field(w.group, "group", { value: message.message_group_id ?? "", required: true }) : ""}
      ${message.state == "in_flight" ? "" : check(w.deleteOriginal, "deleteOriginal")}`;
  }

  /** @type {Ask["run"]} */
  async function run(typed, { post }) {
    /** @type {Api.Resent} */
    const resent = await post(`${addressOf(queue, message)}/resend`, {
      incarnation,
      destination: typed.destination,
      [published ? "published_body" : "body"]: typed.body,
      attributes: messageAttributes(typed),
      message_group_id: typed.group,
      delete_original: !!typed.deleteOriginal,
    });

    const outcome = say(resent.original_deleted ? w.resentAndDeleted : w.resent, resent);
    // Report a failed delete separately. The form must still close, or the copy could be sent twice.
    if (resent.delete_error) {
      const problem = say(w.originalNotDeleted, { delete_error: language == "en" ? resent.delete_error : null });
      tell(outcome, html`<p role="alert" class="critical">${problem}</p>`);
    }
    return outcome;
  }

  ask({ title: w.editAndResend, expect: confirmedMessage(message), body: fields, submit: w.send, run });
}

/** @type {(queue: MessageQueue, incarnation: number, message: Api.Message) => void} */
function release(queue, incarnation, message) {
  ask({
    title: w.makeVisible,
    expect: confirmedMessage(message),
    body: () => html`<p>${message.is_job ? w.makeJobVisibleHint : w.makeVisibleHint}</p>`,
    submit: w.makeVisible,
    run: async (_, { post }) => {
      await post(`${addressOf(queue, message)}/release`, { incarnation, receive_count: message.receive_count });
      return w.madeVisible;
    },
  });
}

/** @type {(name: string, show: string, hide: string) => View} */
function formToggle(name, show, hide) {
  return button(form == name ? hide : show, () => {
    form = form == name ? "" : name;
    page.draw();
  }, "act");
}

/** @param {Api.Message} message */
function shownBody(message) {
  if (form == "envelope") return message.body;
  return (form == "decoded" && message.decoded) || (message.published ?? message).body;
}

/** @param {Api.Message} message */
function properties(message) {
  const { published, topic } = message;
  const attributes = Object.entries({ ...published?.attributes, ...message.attributes });
  return facts([
    [w.messageId, html`<a class="mono" href=${link("queues", page.params, { message: message.message_id ?? message.sequence })}>${message.message_id ?? message.sequence}</a>`],
    [w.state, message.state == "in_flight" ? w.inFlight : w[message.state]],
    [w.visible, message.visible_in_seconds == null ? null : say(w.within, { seconds: message.visible_in_seconds })],
    [w.sent, time(message.sent)],
    [w.firstReceive, message.first_received && time(message.first_received)],
    [w.receives, count(message.receive_count)],
    [w.group, message.message_group_id && text(message.message_group_id)],
    [w.cameFrom, message.dead_letter_source],
    [w.dropCause, message.cause && word(w.dropCauses, message.cause)],
    [w.publishedTo, topic && html`<a href=${link("topics", [page.params[0], topic])}>${topic}</a>`],
    [w.cameFrom, message.replayed ? w.archive.replayed : null],
    [w.messageSubject, published?.subject && text(published.subject)],
    ...attributes.map(([name, { value, base64 }]) => /** @type {[View, View]} */ ([text(name), text(base64 ?? value)])),
  ]);
}

/**
 * Renders a message. `isWhole` is false while the body may be truncated.
 * @type {(queue: MessageQueue, incarnation: number, message: Api.Message, isWhole: boolean) => View}
 */
export function messageDetails(queue, incarnation, message, isWhole) {
  const shown = shownBody(message);
  const disposal = (/** @type {"move" | "delete"} */ verb) => action(`${w[verb]}…`, () => handleListed(verb, queue, incarnation, [message]));
  const isInFlight = message.state == "in_flight";
  const runningJobs = link("jobs", [], { tenant: page.params[0], queue: queue.name, state: "running" });

  return html`<div class="cols"><div class="message">
    ${shown == null ? html`<p class="soft note">${page.session?.reads_bodies ? w.bodyHidden : w.needsBodies}</p>` : body(shown)}
    <p class="row pager">${message.published && formToggle("envelope", w.showEnvelope, w.hideEnvelope)}
      ${message.decoded && formToggle("decoded", w.decodeBase64, w.showEncoded)}</p>
    <p class="row">${isWhole ? button(w.copy, () => copy(`${shown}`)) : ""}
      ${isWhole && !message.is_job ? action(`${w.editAndResend}…`, () => resend(queue, incarnation, message)) : ""}
      ${isInFlight ? action(`${w.makeVisible}…`, () => release(queue, incarnation, message)) : ""}
      ${isInFlight && message.is_job ? html`<a href=${runningJobs}>${w.disposal.cancelJob}</a>` : [disposal("move"), disposal("delete")]}</p>
    </div>${properties(message)}</div>`;
}
