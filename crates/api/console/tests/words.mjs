// Fails if a translation has other keys or placeholders than the English text, or if two subjects define the same key.
// English has no templates for findings, so the translations of these are compared with each other.
// Also fails if a noun after a count has no plural forms, or if a rule or an audited action of the server has no words.
// ESLint finds a key that one file defines twice.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";

const folder = new URL("../web/words/", import.meta.url);

// Without a package.json, Node.js takes a .js file for CommonJS.
const load = async (file) => (await import(`data:text/javascript;base64,${readFileSync(new URL(file, folder), "base64")}`)).default;

const placeholders = (words) =>
  typeof words === "string"
    ? [...new Set(words.match(/(?<=\{)\w+/g))].sort().join(" ")
    : Object.fromEntries(Object.entries(words).map(([key, value]) => [key, placeholders(value)]));

/** Returns the placeholders of a language, by file and key. */
async function shapeOf(language) {
  const index = readFileSync(new URL(`${language}.js`, folder), "utf8");
  const definedIn = new Map();
  const shape = {};
  for (const file of readdirSync(new URL(language, folder))) {
    assert.ok(index.includes(`"./${language}/${file}"`), `${language}.js does not import ${file}`);
    shape[file] = placeholders(await load(`${language}/${file}`));
    for (const key of Object.keys(shape[file])) {
      assert.ok(!definedIn.has(key), `${language}: both ${definedIn.get(key)} and ${file} define ${key}`);
      definedIn.set(key, file);
    }
  }
  return shape;
}

const english = await shapeOf("en");
const { findingTemplates, linkFaults, lossCauses } = (await shapeOf("es"))["findings.js"];
const translated = { ...english, "findings.js": { ...english["findings.js"], findingTemplates, linkFaults, lossCauses } };
for (const language of readdirSync(folder).filter((name) => !name.includes("."))) {
  assert.deepEqual({ [language]: await shapeOf(language) }, { [language]: language == "en" ? english : translated });
}

/** Placeholders that hold a name or a formatted amount. Every other placeholder is taken for a count. */
const NOT_A_COUNT = /^(name|key|kind|operator|found|queue|group|worker|peer|first|last|held|value|reason)$|seconds|millis$|bytes$|per_second$/;
/** For each language, a word that can only be a plural noun, or its adjective. */
const PLURAL = {
  en: /^(?!(is|was|has|as|its|this|does|less|plus)$)([a-z]{2,}s|children)$/,
  es: /^(?!(es|más|menos|tras|los|las|sus|antes|después|mientras)$)\p{Ll}{2,}s$/u,
  ru: /^(сообщени\p{L}+|задач\p{L}?|очеред\p{L}+|\p{L}{2,}(ов|ей|ий|ах|ях|ами))$/u,
};

const textsOf = (words) => (typeof words === "string" ? [words] : Object.values(words).flatMap(textsOf));

/** Returns the places where a count is followed by a noun that has only one form. */
function fixedPlurals(language, text) {
  const pairs = [...text.matchAll(/\{(\w+)\}[\]*]* (?:more |other )?(\p{L}+)/gu)];
  // A range such as "1 to {max} letters" never ends at one.
  const isRange = ({ index }) => /\b1 (to|a) $/.test(text.slice(0, index));
  return pairs.filter((pair) => !NOT_A_COUNT.test(pair[1]) && PLURAL[language].test(pair[2]) && !isRange(pair)).map(([place]) => place);
}

assert.deepEqual(fixedPlurals("en", "{n} messages, {n} {n|job|jobs}, {name} fails"), ["{n} messages"]);
for (const language of Object.keys(PLURAL)) {
  for (const file of readdirSync(new URL(language, folder))) {
    const found = textsOf(await load(`${language}/${file}`)).flatMap((text) => fixedPlurals(language, text));
    assert.deepEqual(found, [], `${language}/${file} needs plural forms: ${found.join(", ")}`);
  }
}

const server = new URL("../../admin-api/src/", import.meta.url);
const { errors } = await load("en/errors.js");
for (const file of readdirSync(server, { recursive: true }).filter((name) => name.endsWith(".rs"))) {
  const rules = readFileSync(new URL(file, server), "utf8").matchAll(/(?:\bRule::new\(|\bstated\(|\b(?:Quota|QueueError)::\w+,)\s*"([a-z_]+)"/g);
  for (const [, rule] of rules) assert.ok(rule in errors, `errors.js has no sentence for the rule ${rule} of ${file}`);
}

const sourceOf = (file) => readFileSync(new URL(file, server), "utf8");
const [, listed] = /const ACTIONS: .*? = &\[(.*?)\];/s.exec(sourceOf("../../admin-model/src/accounts/audit.rs"));
const { notes } = await load("en/server.js");
for (const source of [listed, sourceOf("actions/catalog.rs")]) {
  const codes = source.match(/(?<=")[a-z]+\.[a-z_-]+(?=")/g);
  assert.deepEqual(codes.filter((code) => !(code in notes)), [], "server.js has no name for these actions of the audit log");
}
