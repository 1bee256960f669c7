// The errors of a form: the checks that need no server, and the place of an error beside its field.
import { inputsOf, isJson, valueOf } from "./fields.js";

/**
 * The names of the inputs that can hold an API field, or that can break a rule. An input that has the API field's own name needs no entry.
 * @type {Record<string, string[] | undefined>}
 */
const INPUT_NAMES = {
  QueueName: ["name", "to"],
  MessageBody: ["body"],
  Message: ["body"],
  MessageGroupId: ["group"],
  MessageDeduplicationId: ["dedup", "deduplication"],
  DelaySeconds: ["delay"],
  RedrivePolicy: ["dlq", "dead_letter_queue"],
  FilterPolicy: ["filter"],
  FilterPolicyScope: ["scope"],
  Endpoint: ["to"],
  url: ["to"],
  dead_letter_queue: ["dlq"],
  expires_in_seconds: ["days"],
  every_seconds: ["every"],
  expires_seconds: ["expires"],
  grace_seconds: ["hours"],
  session_length: ["minutes"],
  tenants: ["account"],
  account_exists: ["name"],
  attribute_name: ["name0"],
  attribute_value: ["value0"],
  exists: ["Name", "to"],
  job_conflict: ["id"],
  message_characters: ["body"],
  message_size: ["body"],
  no_destination: ["destination"],
  no_queue: ["destination", "queue"],
  not_found: ["queue"],
  other_account: ["destination"],
  queue_type: ["destination"],
  role_name: ["name"],
  scope: ["scopes"],
  scope_spelling: ["scopes"],
  shared_dead_letter_queue: ["destination"],
  signal_sent: ["value"],
};

/** Returns the error of the first field whose value the server would reject. @type {(form: Element) => Fault | undefined} */
export function firstFault(form) {
  for (const input of inputsOf(form)) {
    const field = input.name;
    const value = valueOf(input);
    const { valid, valueMissing } = input.validity;

    if (input.type == "number" && !valid && (!valueMissing || input.validity.badInput)) {
      return { field, rule: "range", values: { min: Number(input.min), max: Number(input.max) } };
    }
    if (input.required && !value) return { field, rule: "required" };
    if (input.hasAttribute("data-json") && value.trim() && !isJson(value)) return { field, rule: "json" };
  }
  return undefined;
}

/** Returns the input that an error is about. @type {(form: Element, fault: Fault) => FormInput | undefined} */
function inputAtFault(form, { field, rule, code, values }) {
  const inputs = inputsOf(form).filter((input) => !input.closest("[hidden]"));
  // The innermost part of a JSON pointer is the most specific.
  const keys = [...(field ?? "").split("/").reverse(), rule ?? "", code ?? ""].filter(Boolean);
  const names = keys.flatMap((key) => [key, ...(Object.hasOwn(INPUT_NAMES, key) ? INPUT_NAMES[key] ?? [] : [])]);
  const named = names.map((name) => inputs.find((input) => input.name == name)).find(Boolean);
  return inputs.find((input) => !field && input.name != "confirm" && valueOf(input) === values?.value) ?? named;
}

/**
 * Shows an error below the input that it is about, and focuses the input. This works on the elements, so that it covers every kind of field.
 * Returns the function that removes the error, or undefined if the error is about no input.
 * @type {(form: Element, fault: Fault, sentence: string) => (() => void) | undefined}
 */
export function markField(form, fault, sentence) {
  const input = inputAtFault(form, fault);
  if (!input) return undefined;

  const note = Object.assign(document.createElement("p"), { id: `fault-${input.name}`, className: "critical fault", textContent: sentence });
  note.setAttribute("role", "alert");
  (input.closest(".row") ?? input.closest("label") ?? input).after(note);
  input.setAttribute("aria-invalid", "true");
  input.setAttribute("aria-describedby", note.id);
  input.focus();

  return () => {
    note.remove();
    input.removeAttribute("aria-invalid");
    input.removeAttribute("aria-describedby");
  };
}
