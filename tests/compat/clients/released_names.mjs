// Checks that every module that a released Node.js library exports still exists, with all of its names.
//
// Usage: released_names.mjs TODAY RELEASE..., each of which is a folder `clients/typescript`.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

/** Returns the file behind each import path of a library, separately for `import` and `require`. */
function entryPoints(library) {
  const { exports } = JSON.parse(readFileSync(join(library, "package.json"), "utf8"));
  const paths = "." in exports ? exports : { ".": exports };

  const files = new Map();
  for (const [path, target] of Object.entries(paths)) {
    files.set(`import ${path}`, target.default ?? target);
    const required = target.require ?? target.default ?? target;
    if (required.endsWith(".cjs")) files.set(`require ${path}`, required);
  }
  return files;
}

async function namesOf(library, how, file) {
  const module = await import(pathToFileURL(join(library, file)));
  return Object.keys(how.startsWith("require") ? module.default : module);
}

// These export no names: the set-up file starts a server when it is loaded.
const ONLY_PATHS = ["/testing/setup.cjs", "/package.json"];

const [today, ...releases] = process.argv.slice(2);
const current = entryPoints(today);
let checked = 0;

for (const release of releases) {
  for (const [how, file] of entryPoints(release)) {
    assert.ok(current.has(how), `${release}: ${how} is gone`);
    if (ONLY_PATHS.some((ending) => file.endsWith(ending))) continue;

    const names = await namesOf(today, how, current.get(how));
    for (const name of await namesOf(release, how, file)) {
      assert.ok(names.includes(name), `${release}: ${name} is gone from ${how}`);
      checked += 1;
    }
  }
}
assert.ok(checked > 40 * releases.length, `only ${checked} names were found`);
