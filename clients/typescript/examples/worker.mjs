import { existsSync } from "node:fs";
import { mkdir, rename, writeFile } from "node:fs/promises";
import { Client, Permanent, Worker } from "holdfast-queue";

const worker = new Worker(new Client(), "exports");

worker.on("export", async (job) => {
  const { report } = job.payload;
  if (!["sales", "costs"].includes(report)) throw new Permanent("unknown_report_kind");
  await mkdir("reports", { recursive: true });
  await job.effect(`reports/${job.id}.csv`, {
    probe: existsSync,
    run: (place) => writeFile(place, `report,total\n${report},42\n`),
    publish: rename,
  });
});

await worker.run();
