// Programs that are built by esbuild or tsc, which NODE_PATH has.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { promisify } from "node:util";

const PROGRAM = `import { Client, type Job, Worker } from "holdfast-queue";
  const worker = new Worker(new Client(), "built-" + Math.random().toString(36).slice(2), { createQueues: true, health: "127.0.0.1:0" });
  const add = worker.task("add", (n: number, job: Job<number>) => (worker.stop(), n + job.attempt), { output: true });
  // @ts-expect-error: the types must not have become any.
  add.newJob("4");
  add.submit(4).then((job) => worker.run().then(() => job.result(60))).then(console.log);`;

describe("a built worker", { concurrency: true }, () => {
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-builds-"));
  after(() => rmSync(cwd, { recursive: true }));
  for (const part of ["src", "package.json"]) cpSync(part, join(cwd, "node_modules/holdfast-queue", part), { recursive: true });
  writeFileSync(join(cwd, "package.json"), '{"type": "commonjs"}');
  writeFileSync(join(cwd, "app.ts"), PROGRAM);
  const run = (program, line) => promisify(execFile)(program, line.split(" "), { cwd });
  const tool = (name) => join(process.env.NODE_PATH, ".bin", name);

  for (const [file, flags] of [["bundle.cjs", "--format=cjs"], ["bundle.mjs", "--format=esm --minify"], ["external.mjs", "--format=esm --external:holdfast-queue"]]) {
    test(`esbuild makes a worker that runs: ${flags}`, async () => {
      await run(tool("esbuild"), `app.ts --bundle --platform=node --outfile=${file} ${flags}`);
      const { stdout, stderr } = await run(process.execPath, file);
      assert.deepEqual([stdout, stderr.includes("--external:holdfast-queue")], ["5\n", file.startsWith("bundle")]);
    });
  }

  test("the permission model's warning names the flag that lets the thread start", async () => {
    const program = `import { Client, Worker } from "holdfast-queue";
      await new Worker(new Client(), "restricted", { createQueues: true }).drain();`;
    writeFileSync(join(cwd, "restricted.mjs"), program);
    const restricted = "--permission --allow-net --allow-fs-read=*";

    const denied = await run(process.execPath, `${restricted} restricted.mjs`);
    assert.match(denied.stderr, /thread cannot start .*\(try: start node with --allow-worker\)/);

    const allowed = await run(process.execPath, `${restricted} --allow-worker restricted.mjs`);
    assert.doesNotMatch(allowed.stderr, /thread cannot start/);
  });

  test("a CommonJS project whose lib has no Temporal compiles and runs", async () => {
    await run(tool("tsc"), "--ignoreConfig --strict --skipDefaultLibCheck --module node16 --lib es2022,dom --declaration --outDir out app.ts");
    assert.equal((await run(process.execPath, "out/app.js")).stdout, "5\n");
    await assert.rejects(run(process.execPath, "--no-experimental-require-module out/app.js"), /try: await import/);
  });
});
