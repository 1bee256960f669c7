// The fields of dialogs, and the reading of their values.
import { html } from "../../lit/lit-html.js";
import { page } from "../../page.js";
import { w } from "../words.js";
import { edited } from "./line-endings.js";

const ATTRIBUTES_MAX = 10;

/** @type {(form: Element) => FormInput[]} */
export const inputsOf = (form) => /** @type {FormInput[]} */ ([...form.querySelectorAll("[name]")]);

/** Returns a field's value. A text area keeps its original line endings, and a line of text loses the spaces around it. @param {FormInput} input */
export function valueOf(input) {
  if (input.type == "checkbox") return input.checked ? input.value : "";
  if (input.type == "textarea") return edited(input.value, input.original ?? "");
  return input.type == "text" && !input.hasAttribute("data-verbatim") ? input.value.trim() : input.value;
}

/** @type {(form: Element) => Values} */
export const valuesOf = (form) => Object.fromEntries(inputsOf(form).map((input) => [input.name, valueOf(input)]));

/** @param {string} source */
export function isJson(source) {
  try {
    JSON.parse(source);
    return true;
  } catch {
    return false;
  }
}

/** @type {(label: string, name: string, options?: FieldOptions) => View} */
export const field = (label, name, { value = "", required, max, min = 0, isVerbatim } = {}) => max
  ? html`<label>${label}<input name=${name} type="number" min=${min} max=${max} value=${value} ?required=${required}></label>`
  : html`<label>${label}<input name=${name} value=${value} ?required=${required} ?data-verbatim=${isVerbatim} spellcheck="false" autocapitalize="off"></label>`;

/** @type {(label: string, name: string, value?: string, required?: boolean, needsJson?: boolean) => View} */
export const area = (label, name, value = "", required, needsJson) => html`<label>${label}<textarea name=${name} aria-label=${label} rows="5"
  spellcheck="false" ?required=${required} ?data-json=${needsJson} .value=${value} .original=${value}></textarea></label>`;

/** Renders a text area that rejects broken JSON. Its value stays text, because parsing would round long numbers. @type {(label: string, name: string, value?: string, required?: boolean) => View} */
export const jsonArea = (label, name, value, required) => area(label, name, value, required, true);

/** @type {(label: string, name: string, choices: string[][], chosen?: string) => View} */
export const select = (label, name, choices, chosen) =>
  html`<label>${label}<select name=${name} aria-label=${label}>${choices.map(([value, shown]) => html`<option value=${value} ?selected=${value == chosen}>${shown ?? value}</option>`)}</select></label>`;

/** @type {(label: string, name: string, isChecked?: boolean) => View} */
export const check = (label, name, isChecked) => html`<label><input type="checkbox" name=${name} ?checked=${isChecked}>${label}</label>`;

/** Renders a choice of account, which is hidden if there is only one account. */
export const accountField = () => {
  const accounts = (page.session?.tenants ?? []).map(({ account, name }) => [account, name ?? account]);
  return html`<div ?hidden=${accounts.length == 1}>${accounts.length ? select(w.account, "account", accounts) : field(w.account, "account", { required: true })}</div>`;
};

/** Returns the numbers of the attribute rows that have a name or a value. @param {Values} typed */
const filledRows = (typed) => [...Array(ATTRIBUTES_MAX).keys()].filter((i) => typed[`name${i}`] || typed[`value${i}`]);

/** Renders the rows for message attributes: the filled rows and an empty row. @type {(typed: Values, given?: Attribute[]) => View} */
export const attributeFields = (typed, given = []) => {
  const rows = Math.max(given.length, ...filledRows(typed).map((i) => i + 1));
  return [...Array(Math.min(ATTRIBUTES_MAX, rows + 1)).keys()].map((i) => {
    const { name = "", type = "String", value = "" } = given[i] ?? {};
    // An input would drop line endings.
    const valueField = /[\r\n]/.test(value) ? area(w.value, `value${i}`, value) : field(w.value, `value${i}`, { value, isVerbatim: true });
    return html`<div class="row">${field(w.attribute, `name${i}`, { value: name })}
      ${select(w.type, `type${i}`, [...new Set([type, "String", "Number", "Binary"])].map((choice) => [choice]))}${valueField}</div>`;
  });
};

/** @type {(typed: Values) => Attribute[]} */
export const attributesOf = (typed) => filledRows(typed).map((i) => ({ name: typed[`name${i}`], type: typed[`type${i}`], value: typed[`value${i}`] }));
