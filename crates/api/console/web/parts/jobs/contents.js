// The contents of a job or schedule. Reads are audited, so the contents are fetched on request, and again only if the
// job or schedule changes.
import { html } from "../../lit/lit-html.js";
import { page } from "../../page.js";
import { button, copy } from "../controls.js";
import { tell } from "../dialog.js";
import { body, reason, w } from "../words.js";

/** @type {{ subject?: string, isRequested?: boolean, version?: string, revealed?: unknown, failure?: Failure }} */
let current = {};

/**
 * Loads a job or schedule, including `revealed` if the user requested the contents or `isNeeded` returns true.
 * @template {{ revealed?: unknown }} Subject
 * @param {Get} get
 * @param {string} address
 * @param {(subject: Subject, isRequested: boolean) => unknown} versionOf changes whenever the contents may have changed
 * @param {(subject: Subject) => boolean} [isNeeded]
 * @returns {Promise<Subject>}
 */
export async function loadWithContents(get, address, versionOf, isNeeded) {
  const subject = JSON.stringify([address, page.session?.name]);
  if (current.subject != subject) current = { subject };
  // The user may open another subject while this one loads.
  const held = current;
  const isRequested = Boolean(held.isRequested);

  const plain = /** @type {Subject} */ (await get(address));
  if (!page.session?.reads_bodies || !(isRequested || isNeeded?.(plain))) {
    held.failure = undefined;
    return plain;
  }

  const version = JSON.stringify(versionOf(plain, isRequested));
  if (held.version == version) return { ...plain, revealed: held.revealed };
  try {
    const whole = /** @type {Subject} */ (await get(address, { reveal: true }));
    Object.assign(held, { version, revealed: whole.revealed, failure: undefined });
    return whole;
  } catch (failure) {
    // A server that cannot write its audit log withholds the contents, but the rest can still be shown.
    Object.assign(held, { version: undefined, failure });
    return plain;
  }
}

function request() {
  current.isRequested = true;
  page.refresh();
}

/**
 * Shows the contents once they are requested and loaded, and until then the button that requests them.
 * @template Contents
 * @param {Contents | null | undefined} contents
 * @param {(contents: Contents) => View} show
 */
export function onRequest(contents, show, label = w.showInput) {
  if (!page.session?.reads_bodies) return html`<p class="soft">${w.needsBodies}</p>`;
  if (current.failure) return html`<p class="warning">${reason(current.failure)}</p>`;
  if (current.isRequested && contents) return show(contents);
  return html`<p class="soft note">${w.inputHidden}</p>${button(label, request, "button reveal")}`;
}

/** @param {string} source */
export function copyable(source) {
  return html`${body(source)}<p class="note">${button(w.copy, () => copy(source))}</p>`;
}

/** Shows an output in a dialog, once it is read. @type {(title: string, reading: Promise<string | null | undefined>) => Promise<void>} */
export async function showOutput(title, reading) {
  const output = await reading;
  tell(title, output ? copyable(output) : html`<p>${w.nothingFound}</p>`);
}
