// The background jobs of the demo scene, in the queues `exports` and `subtitles`.

const STACK = `Traceback (most recent call last):
  File "/app/exports/tasks.py", line 41, in export
    report = REPORTS[name]
KeyError: 'margins'`;

/** Returns the calls of a submitter and of workers. */
function calls(account, queue) {
  const submit = (id, more) =>
    account.rest("PUT", `/jobs/${queue}/${id}`, { kind: "export", payload_version: 3, payload: { report: "sales", id }, max_attempts: 10, ...more });
  async function claim(worker, lease_seconds = 30) {
    const { jobs } = await account.rest("POST", `/claims/${queue}`, { worker, lease_seconds, wait_seconds: 20 });
    const [{ id, lease }] = jobs;
    return (verb, input) => account.rest("POST", `/jobs/${queue}/${id}/${verb}`, { lease, ...input });
  }
  return { submit, claim };
}

exports.calls = calls;

/** Returns the parts that add the children `NAME.0`, `NAME.1`, ... to a queue. Their ids are `NAME-0`, `NAME-1`, ... */
function children(name, queue, count) {
  return Array.from({ length: count }, (_, i) => ({ name: `${name}.${i}`, job: { id: `${name}-${i}`, queue, kind: name, payload: i } }));
}

exports.children = children;

/** A failure, a lost worker, and success. `pass` lets seconds go by. */
async function eventful({ submit, claim }, pass) {
  const result = { key: "reports/export-42.csv", sha256: "9c1e77d0".repeat(8), size: 1_240_000 };
  await submit("export-42", { source: "orders-db" });
  const first = await claim("worker-2");
  await first("fail", { class: "transient", code: "storage_timeout", message: "no answer within 5 s", retry_after_seconds: 1 });
  await pass(1);
  const second = await claim("worker-7");
  await second("result", { key: result.key });
  await pass(1);
  await second("result", result);
  await second("heartbeat", { lease_seconds: 3 });
  await pass(3);
  await (await claim("worker-3"))("succeed", { result });
  await submit("export-42", { source: "orders-db" });
}

/** Jobs that have ended, or are in quarantine. */
exports.pastJobs = async (account, pass) => {
  const jobs = calls(account, "exports");
  await eventful(jobs, pass);
  const run = async (id, more, verb, input) => {
    await jobs.submit(id, more);
    await (await jobs.claim("worker-3"))(verb, input);
  };
  for (let number = 43; number < 51; number++) await run(`export-${number}`, {}, "succeed");
  const unknown = { class: "permanent", code: "unknown_report_kind", message: "there is no report named margins", error_type: "KeyError", stack: STACK };
  for (let number = 51; number < 54; number++) await run(`export-${number}`, {}, "fail", unknown);
  const missing = { class: "permanent", code: "missing_address", message: "the customer has no postal address" };
  for (const id of ["letter-7", "letter-8", "letter-9"]) await run(id, { kind: "letter", payload_version: 1 }, "fail", missing);
  await account.rest("POST", "/jobs/exports/letter-9/discard", { code: "customer_left" });
  await jobs.submit("export-54");
  await account.rest("POST", "/jobs/exports/export-54/cancel", {});
};

/** Jobs that are running, waiting for a retry or their time, or queued; the limits and schedules of their queue. */
exports.presentJobs = async (account) => {
  const { submit, claim } = calls(account, "exports");
  for (let number = 55; number < 63; number++) await submit(`export-${number}`);
  await (await claim("worker-3"))("succeed");
  await (await claim("worker-2"))("fail", { class: "transient", code: "storage_timeout", retry_after_seconds: 900 });
  await claim("worker-2", 3600);
  await claim("worker-3", 3600);
  await submit("export-63", { delay_seconds: 7200 });
  await account.rest("PUT", "/limits/exports", { concurrency: 8, rate: { jobs: 100, per_seconds: 60 } });
  await account.rest("PUT", "/schedules/exports/monthly-sales", { cron: "0 6 1 * *", timezone: "Europe/Madrid", kind: "export" });
  await account.rest("PUT", "/schedules/exports/stock", { every_seconds: 900, kind: "export", paused: true });
};

/** A workflow that has run steps, has gathered children of which one was cancelled, and waits for a signal. */
exports.workflow = async (account) => {
  const { submit, claim } = calls(account, "subtitles");
  await submit("film-12", { kind: "subtitle" });
  const first = await claim("worker-4");
  await first("parts", { parts: [{ name: "transcribe", output: { lines: 1412 }, duration_ms: 40 }, ...children("translate", "subtitles", 4)] });
  await first("wait", { name: "translate", for: "children" });
  await account.rest("POST", "/jobs/subtitles/translate-3/cancel", {});
  for (let left = 3; left > 0; left--) await (await claim("worker-4"))("succeed");
  const second = await claim("worker-4");
  await second("parts", { parts: [{ name: "merge", output: "film-12.vtt", duration_ms: 5 }] });
  await second("wait", { name: "approved", for: "signal", seconds: 86400 });
};
