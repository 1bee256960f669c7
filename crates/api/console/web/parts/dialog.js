// Dialogs. Each dialog has its own element, which a refresh never touches, so typed input is not lost.
import { html, render } from "../lit/lit-html.js";
import { page, send } from "../page.js";
import { button, notify } from "./controls.js";
import { attempts, isUncertain } from "./forms/attempts.js";
import { describeChange, withRaisedBounds, withoutBounds } from "./forms/conditions.js";
import { firstFault, markField } from "./forms/faults.js";
import { check, field, inputsOf, valuesOf } from "./forms/fields.js";
import { actionFailure, reason, say, w } from "./words.js";

/** Opens a dialog, and returns it with a function that draws its content. @type {(title: string) => [HTMLDialogElement, (view: View) => void]} */
export const open = (title) => {
  const dialog = document.body.appendChild(document.createElement("dialog"));
  dialog.ariaLabel = title;
  dialog.onclose = () => dialog.returnValue == "later" || dialog.remove();

  let wasShown = false;
  return [dialog, (view) => {
    render(view, dialog);
    if (!wasShown && dialog.isConnected) dialog.showModal();
    wasShown = true;
  }];
};

/** Closes all dialogs, also those that are hidden until the next sign-in. */
export function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) {
    dialog.close();
    dialog.remove();
  }
}

/** Shows a dialog with only a Close button. @type {(title: string, body: View) => void} */
export const tell = (title, body) => {
  const [dialog, draw] = open(title);
  draw(html`<div class="form"><h2>${title}</h2>${body}<p class="end">${button(w.close, () => dialog.close())}</p></div>`);
};

/** Lists what an action destroys or changes. Empty lines are left out. @type {(lines: Consequences) => View} */
export function consequenceList(lines) {
  const given = lines.filter(Boolean);
  return given.length ? html`<ul class="consequences warning" aria-label=${w.consequences}>${given.map((line) => html`<li>${line}</li>`)}</ul>` : "";
}

/** A dialog that performs an action at most once, and only on the state that it has shown. */
class ActionDialog {
  #options;
  #dialog;
  #draw;
  #attempts = attempts(send);
  /** The confirmed state, if the action has one. @type {Expected | undefined} */
  #expected;
  /** The values that the server has reported instead of the confirmed ones. @type {Current} */
  #current = {};
  /** Whether a bound was exceeded, after which the user may act without bounds. */
  #offersArrivals = false;
  /** @type {Consequences} */
  #consequences = [];
  /** `ended` means that pressing again could only act on something that the user has not confirmed. @type {"loading" | "ready" | "busy" | "ended"} */
  #phase = "ready";
  #progress = "";
  /** @type {View} */
  #result;
  /** The error that is about no single field. */
  #error = "";
  /** @type {Correction | undefined} */
  #correction;
  /** @type {(() => void) | undefined} */
  #unmarkField;

  /** @param {Ask} options */
  constructor(options) {
    this.#options = options;
    [this.#dialog, this.#draw] = open(this.#worded(options.title));
  }

  /** Shows the dialog, and loads its condition and its consequences. */
  async start() {
    const { expect, consequences } = this.#options;
    if (!(expect instanceof Promise)) this.#expected = typeof expect == "object" ? structuredClone(expect) : undefined;
    if (Array.isArray(consequences)) this.#consequences = consequences;
    if (expect instanceof Promise || typeof consequences == "function") this.#phase = "loading";
    this.#show();
    if (this.#phase != "loading") return;

    try {
      [this.#expected] = await Promise.all([expect instanceof Promise ? expect : this.#expected, this.#loadConsequences()]);
      this.#phase = "ready";
    } catch (error) {
      this.#phase = "ended";
      this.#error = reason(/** @type {Fault} */ (error));
    }
    this.#show();
  }

  /** A failure only warns, so that an outage of the source does not prevent the action. */
  async #loadConsequences() {
    const { consequences } = this.#options;
    if (typeof consequences == "function") this.#consequences = await consequences(this.#current).catch(() => [w.consequencesUnknown]);
  }

  /** @param {Worded} text */
  #worded(text) {
    return typeof text == "string" ? text : text(this.#current);
  }

  #clearError() {
    this.#unmarkField?.();
    this.#unmarkField = undefined;
    this.#error = "";
    this.#correction = undefined;
  }

  /** @param {Event} event */
  async #submit(event) {
    event.preventDefault();
    if (this.#phase != "ready") return;

    this.#clearError();
    const fault = firstFault(this.#dialog);
    if (fault) return this.#showError(fault, reason(fault));

    this.#phase = "busy";
    this.#progress = "";
    this.#result = "";
    this.#show();
    try {
      await this.#run();
    } catch (error) {
      await this.#fail(/** @type {Failure} */ (error));
    }
  }

  async #run() {
    const typed = valuesOf(this.#dialog);
    const write = this.#attempts(this.#expected && typed.arrivals ? withoutBounds(this.#expected) : this.#expected);
    this.#result = await this.#options.run(typed, {
      write,
      post: (to, body = {}, alsoExpected) => write("POST", to, body, alsoExpected),
      prepare: (to, body = {}) => send("POST", to, body),
      forget: () => {
        this.#attempts = attempts(send);
      },
      report: (line) => {
        this.#progress = line;
        this.#show();
        return this.#dialog.open;
      },
    });

    this.#attempts = attempts(send);
    this.#phase = "ready";
    if (this.#options.staysOpen) this.#show();
    else this.#dialog.close();

    if (typeof this.#result == "string") notify(this.#result);
    page.refresh(true);
  }

  /** @param {Failure} failure */
  async #fail(failure) {
    // Any error but invalid input suggests that the page behind the dialog is out of date.
    if (failure.status != null && failure.status != 400) page.refresh(true);

    const sentence = failure.code == "changed" ? await this.#acceptChange(failure.current ?? {}) : actionFailure(failure);
    if (failure.code == "already_done") this.#phase = "ended";
    if (this.#phase == "busy") this.#phase = "ready";

    if (!this.#dialog.open) notify(sentence);
    this.#correction = isUncertain(failure) ? undefined : this.#options.correct?.(failure) || undefined;
    this.#showError(failure, sentence);
  }

  /** Offers the action again only if each change exceeds a bound or is renewable. Returns the sentence about the change. @param {Current} current */
  async #acceptChange(current) {
    const renewed = this.#options.renew?.(current) ?? {};
    const others = Object.entries(current).filter(([name]) => !(name in renewed));
    const isOnlyRenewed = !others.length && Object.keys(renewed).length > 0;
    const raised = isOnlyRenewed ? this.#expected : this.#expected && withRaisedBounds(this.#expected, Object.fromEntries(others));

    if (raised) {
      this.#expected = { ...raised, ...renewed };
      this.#offersArrivals ||= !isOnlyRenewed;
      this.#current = { ...this.#current, ...current };
      await this.#loadConsequences();
    } else {
      this.#phase = "ended";
    }
    return [w.changes.nothingDone, describeChange(current), raised && w.changes.confirmAgain].filter(Boolean).join(" ");
  }

  /** @type {(fault: Fault, sentence: string) => void} */
  #showError(fault, sentence) {
    this.#show();
    this.#unmarkField = markField(this.#dialog, fault, sentence);
    if (!this.#unmarkField) this.#error = sentence;
    this.#show();

    // The focused button is gone.
    if (this.#phase == "ended") /** @type {HTMLElement | null} */ (this.#dialog.querySelector(".end > button"))?.focus();
  }

  /** Fills in the correction's values, which the user then confirms. @param {Correction} correction */
  #correct({ values }) {
    const inputs = inputsOf(this.#dialog).filter(({ name }) => name in values);
    for (const input of inputs) {
      if (input.type == "checkbox") input.checked = Boolean(values[input.name]);
      else input.value = values[input.name];
    }

    this.#clearError();
    this.#show();
    inputs[0]?.focus();
  }

  #edit() {
    if (this.#unmarkField) this.#clearError();
    this.#show();
  }

  #show() {
    const { title, body, confirm, staysOpen } = this.#options;
    const typed = valuesOf(this.#dialog);
    const correction = this.#correction;
    const status = this.#phase == "loading" ? w.loading : this.#progress;

    this.#dialog.ariaLabel = this.#worded(title);
    this.#draw(html`<form class="form" autocomplete="off" novalidate @submit=${(/** @type {Event} */ event) => this.#submit(event)} @input=${() => this.#edit()}>
      <h2>${this.#worded(title)}</h2>${body?.(typed)}${consequenceList(this.#consequences)}
      ${this.#offersArrivals ? check(w.changes.arrivals, "arrivals") : ""}
      ${confirm ? field(say(w.typeName, { name: confirm }), "confirm") : ""}
      ${status && html`<p role="status">${status}</p>`}
      ${this.#error && html`<p role="alert" class="critical">${this.#error}</p>`}
      ${correction && html`<p>${button(correction.label, () => this.#correct(correction))}</p>`}
      ${staysOpen ? html`<div aria-live="polite">${this.#result}</div>` : ""}
      ${this.#buttons(typed)}
    </form>`);
  }

  /** @param {Values} typed */
  #buttons(typed) {
    const { submit, dismiss, confirm, danger = Boolean(confirm), staysOpen } = this.#options;
    const hasEnded = this.#phase == "ended";
    const isBlocked = this.#phase == "loading" || Boolean(confirm && typed.confirm != confirm);
    // The second click of a double click must not confirm the warning that the first click has caused.
    const ignoreRepeat = (/** @type {MouseEvent} */ event) => event.detail > 1 && event.preventDefault();

    return html`<p class="row end">${button(hasEnded ? w.close : dismiss ?? (staysOpen ? w.close : w.cancel), () => this.#dialog.close())}
      ${hasEnded ? "" : html`<button class="button main ${danger ? "danger" : ""}" aria-busy=${this.#phase == "busy"} ?disabled=${isBlocked}
        @click=${ignoreRepeat}>${this.#worded(submit)}</button>`}</p>`;
  }
}

/** Shows a form for an action. `run` may return a success notice; if `run` fails, the dialog shows the error. @type {(options: Ask) => void} */
export const ask = (options) => void new ActionDialog(options).start();
