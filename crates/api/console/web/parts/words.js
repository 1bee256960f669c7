// Chooses the language, and formats numbers, times and sentences in it. Also renders untrusted text.
import { html } from "../lit/lit-html.js";
import { stored } from "../page.js";

export const languages = { en: "English", ru: "Русский", es: "Español" };
export const language = [stored("language"), ...navigator.languages].map((tag) => `${tag}`.slice(0, 2)).find((tag) => tag in languages) ?? "en";
/** @type {Words} */
export const w = (await import(`../words/${language}.js`)).default;

const HOUR = 3600;
const DAY = 24 * HOUR;

/** @type {(format: (n: number) => string) => Format} */
const known = (format) => (n) => (n == null ? "–" : format(n));

/** @type {(n: number, digits?: number) => string} */
const fixed = (n, digits = 0) =>
  n.toLocaleString(language, { useGrouping: false, minimumFractionDigits: digits, maximumFractionDigits: digits }).replace(/\B(?=(\d{3})+\b)/g, "\u202f");

export const count = known(fixed);
export const rate = known((n) => (n > 0 && n < 0.05 ? `<${fixed(0.1, 1)}` : fixed(n, n && n < 100 ? 1 : 0)));

export const bytes = known((n) => {
  const power = Math.min(4, Math.floor(Math.log2(n || 1) / 10));
  const scaled = n / 1024 ** power;
  return `${fixed(scaled, scaled < 10 && scaled % 1 ? 1 : 0)} ${w.bytes[power]}`;
});

/** Formats a configured duration exactly. @type {Format} */
export const period = known((seconds) => {
  const days = seconds < 2 * DAY ? 0 : Math.floor(seconds / DAY);
  const hours = Math.floor(seconds / HOUR) - 24 * days;
  const minutes = Math.floor(seconds / 60) % 60;
  const rest = seconds % 60;

  const parts = [
    days && say(w.days, { n: days }),
    hours && `${hours} ${w.h}`,
    minutes && `${minutes} ${w.min}`,
    rest && `${rest.toLocaleString(language)} ${w.s}`,
  ];
  return parts.filter(Boolean).join(" ") || `0 ${w.s}`;
});

/** Formats an age or an estimate, rounded down to seconds, minutes or hours. @type {Format} */
export const span = known((seconds) => {
  const step = seconds < 60 ? 1 : seconds < 2 * DAY ? 60 : HOUR;
  return period(Math.max(0, Math.floor(seconds / step) * step));
});

/** Formats a configured size exactly. */
export const exactBytes = known((n) => {
  const power = Math.max(0, w.bytes.findLastIndex((_, i) => n > 0 && n % 1024 ** i == 0));
  return `${fixed(n / 1024 ** power)} ${w.bytes[power]}`;
});

/** Formats milliseconds, with more precision than `span`. @type {Format} */
export const millis = known((n) =>
  n < 1000 ? `${fixed(n, n < 10 && n % 1 ? 1 : 0)} ${w.ms}` : n < 60_000 ? `${fixed(n / 1000, 1)} ${w.s}` : span(n / 1000) + (n < 3_600_000 && n % 60_000 >= 1000 ? ` ${span((n % 60_000) / 1000)}` : ""));

/** @type {(at?: string | number | null, style?: Intl.DateTimeFormatOptions) => string} */
export const time = (at, style = { month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit" }) =>
  at ? new Date(at).toLocaleString(language, { ...style, hourCycle: "h23", timeZone: stored("zone") || undefined }) : "–";

/** Makes control characters visible, including bidirectional controls. @type {(text: string) => string} */
const visible = (text) => text.replace(/(?![\n\t])[\p{Cc}\p{Bidi_Control}]/gu, (c) => `‹U+${c.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}›`);

/** Renders untrusted text, isolated so that it cannot change the direction of the surrounding text. @type {(value?: string | null) => View} */
export const text = (value) => html`<bdi>${visible(value ?? "–")}</bdi>`;

/** Maximum length of a displayed body. Browsers take many seconds to wrap a longer text. */
const SHOWN_MAX = 50_000;

/**
 * Renders a body or an input. JSON is indented token by token, because parsing and reserialising would change long numbers.
 * @type {(source: string) => View}
 */
export const body = (source) => {
  /** @type {View} */
  let shown = source.length < SHOWN_MAX ? visible(source) : html`${visible(source.slice(0, SHOWN_MAX))}<b>… ${w.bodyCut}</b>`;
  try {
    JSON.parse(source);
    const tokens = source.length < SHOWN_MAX ? source.match(/"(?:\\.|[^"\\])*"|\[\s*\]|\{\s*\}|[^\s"[\]{},:]+|\S/g) : null;
    let depth = 0;
    const indent = (/** @type {number} */ by) => `\n${"  ".repeat(Math.min(20, (depth += by)))}`;
    shown = tokens?.map((token, i) =>
      tokens[i + 1] == ":" ? html`<span class="accent">${visible(token)}</span>`
      : /^[[{,]$/.test(token) ? token + indent(token == "," ? 0 : 1)
      : /^[\]}]$/.test(token) ? indent(-1) + token
      : token == ":" ? ": " : visible(token)) ?? shown;
  } catch {
    // Text that is not JSON is shown unchanged.
  }

  return html`<pre dir="auto">${shown}</pre>`;
};

/**
 * Fills a template. `{name}` is a value, formatted by the end of its name; `{n|one|few|many}` picks a plural;
 * `[a part]` is left out if one of its values is unknown.
 * @type {(template: string, values?: object) => string}
 */
export const say = (template, values = {}) => {
  const fields = new Map(Object.entries(values));
  return template
    .replace(/\[(.*?)\]/g, (_, part) => ([...part.matchAll(/\{(\w+)/g)].some(([, name]) => fields.get(name) == null) ? "" : part))
    .replace(/\{(\w+)(.*?)\}/g, (_, name, plurals) => {
      const value = fields.get(name);
      const forms = plurals.split("|");
      if (plurals) return forms[["one", "few"].indexOf(new Intl.PluralRules(language).select(value)) + 1] || forms.at(-1);
      if (typeof value == "string") return /^[ -~\u202f]*$/.test(value) ? value : `\u2068${visible(value)}\u2069`;
      if (/(retention|timeout|delay|max_wait)_seconds$/.test(name)) return period(value);
      return (/seconds/.test(name) ? span : /per_second$/.test(name) ? rate : /bytes$/.test(name) ? bytes : /millis$/.test(name) ? millis : count)(value);
    });
};

/** Like `say`, with `*bold*` parts. @type {(template: string, values: object) => View} */
export const sentence = (template, values) => template.split("*").map((part, i) => (i % 2 ? html`<b>${say(part, values)}</b>` : say(part, values)));

/** Returns the translation of a server code, or else the code itself. @type {(words: Record<string, string>, code?: string | null) => string} */
export const word = (words, code) => (code && Object.hasOwn(words, code) ? words[code] : (code ?? "–"));

/** Returns the server's own sentence. @param {Fault} fault */
function serverSentence({ message = "", cause }) {
  // A message in lower case names only what failed, unless it quotes the value. The cause then completes or replaces it.
  const isWhole = !cause || /^\p{Lu}|\.$|, got /u.test(message);
  const chosen = isWhole ? message : /^\p{Lu}\p{Ll}* |\.$/u.test(cause) ? cause : `${message}, because ${cause}`;
  const plain = chosen.replace(/^jobs\[0\]: /, "");
  return visible(plain.replace(/^\p{Ll}+(?=[ :]|$)/u, (first) => first[0].toUpperCase() + first.slice(1)).replace(/\.?$/, "."));
}

/** Describes why a call failed, in one sentence. The server's hint is omitted, because it is meant for API clients. @type {(fault: Fault) => string} */
export function reason(fault) {
  const { code, rule, role, reads_bodies, values } = fault;
  if (reads_bodies) return w.needsBodies;
  if (role) return say(w.needsRole, { role: w.roles[role] });

  // These codes cover many errors, so the server's English is more exact than the console's.
  const isGeneral = language == "en" && !rule && ["not_found", "job_conflict", "too_late"].includes(`${code}`);
  const key = [rule, code].find((name) => name && Object.hasOwn(w.errors, name));
  if (!key || isGeneral) return serverSentence(fault);
  return say(word(w.errors, key), { ...values, detail: language == "en" ? values?.detail : null });
}

/** Describes why a write failed. Without a response, the write may have succeeded. @type {(fault: Fault) => string} */
export const actionFailure = (fault) => (fault.code == "no_answer" ? w.maybeDone : reason(fault));
