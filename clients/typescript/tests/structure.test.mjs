// The order of the library's folders. An import of a type counts like any other.

import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";

const FOLDERS = ["values", "client", "replay", "leases", "worker", "integrations"];
/** In a type, these paths mean the declarations beside the entry points, which import nothing. */
const DECLARATIONS = /import\("\.\.\/(index\.js|testing\/index\.cjs)"\)/g;
const IMPORT = /(?:from |import |import\(|require\()"(\.[^"]+)"/g;

const imports = new Map();
for (const folder of FOLDERS) {
  for (const name of readdirSync(join("src", folder)).filter((name) => /\.c?js$/.test(name))) {
    const source = readFileSync(join("src", folder, name), "utf8").replace(DECLARATIONS, "");
    imports.set(join(folder, name), Array.from(source.matchAll(IMPORT), ([, path]) => join(folder, path)));
  }
}

test("only entry points are outside the folders", () => {
  const entryPoints = ["index.cjs", "index.d.cts", "index.d.ts", "index.js", "testing"];
  assert.deepEqual(readdirSync("src").sort(), [...FOLDERS, ...entryPoints].sort());
});

test("a folder imports only those before it", () => {
  const rank = (file) => FOLDERS.indexOf(dirname(file));
  for (const [file, targets] of imports) {
    for (const target of targets) assert.ok(imports.has(target) && rank(target) <= rank(file), `${file} imports ${target}`);
  }
});

test("no files import each other in a circle", () => {
  const checked = new Set();
  const visit = (file, path) => {
    assert.ok(!path.includes(file), [...path, file].join(" -> "));
    if (!checked.has(file)) for (const target of imports.get(file) ?? []) visit(target, [...path, file]);
    checked.add(file);
  };
  for (const file of imports.keys()) visit(file, []);
});
