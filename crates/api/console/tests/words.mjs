// Fails if a translation has other keys or placeholders than the English text, or if two subjects define the same key.
// English has no templates for findings, so the translations of these are compared with each other.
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
