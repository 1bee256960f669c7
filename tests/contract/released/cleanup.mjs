// A worker for the library of 0.4.0, with the registrations that later libraries reject: steps in a task, and `cleanup`.

import { Client, Worker } from "../programs/library.mjs";
import { Run } from "../programs/operations.mjs";

const settings = JSON.parse(process.env.CONTRACT_SETTINGS);
const client = new Client();
const flow = ({ ops }, job) => new Run(job, client, settings).main(ops);

const worker = new Worker(client, ["jobs"], { concurrency: settings.concurrency, leaseSeconds: settings.lease_seconds });
worker.task("order", flow, { output: true });
worker.workflow("saga", flow, { output: true, cleanup: true });

await worker.run();
