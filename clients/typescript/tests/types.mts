// Must pass `tsc --strict`.

import { Client, type Job, Permanent, Worker, runTwice } from "holdfast-queue";

async function exportReport(job: Job<{ report: string }>) {
  if (job.payload.report === "") throw new Permanent("empty_report");
  await job.effect(job.id, { probe: () => false, run: (place) => fetch(place, { signal: job.signal }) });
  // @ts-expect-error: an effect needs a probe.
  await job.effect(job.id, { run() {} });
}

const client = new Client();
await client.submit("exports", "export-42", "export", { report: "sales" }, { runAt: new Date() });
await new Worker(client, "exports", { concurrency: 8 })
  .on("export", exportReport)
  .on("count", (job) => job.payload.toFixed(), { versions: [2], decode: Number })
  .run();
// @ts-expect-error: the payload must fit the handler.
await runTwice(exportReport, { report: 1 });
