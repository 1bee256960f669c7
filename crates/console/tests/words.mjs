// Fails if a translation's template has other placeholders than the English one. tsc compares only their keys.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";

const folder = new URL("../web/words/", import.meta.url);

// Without a package.json, Node.js takes a .js file for CommonJS.
const load = async (file) => (await import(`data:text/javascript;base64,${readFileSync(new URL(file, folder), "base64")}`)).default;

const placeholders = (words) =>
  typeof words === "string"
    ? [...new Set(words.match(/(?<=\{)\w+/g))].sort().join(" ")
    : Object.fromEntries(Object.entries(words).map(([key, value]) => [key, placeholders(value)]));

const english = placeholders(await load("en.js"));
for (const file of readdirSync(folder).filter((file) => file !== "en.js")) {
  assert.deepEqual({ [file]: placeholders(await load(file)) }, { [file]: english });
}
