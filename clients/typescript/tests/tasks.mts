// Must pass `tsc --strict`.

/// <reference lib="esnext.temporal" />

import { type AttemptMiddleware, BatchError, ChildError, Client, type Connection, type Handler, type Job, JobFailed, type JobRecord, RetryAfter, Snooze, type Task, Worker, enqueue, runTwice, testJob } from "holdfast-queue";

const client = new Client().use((submission, next) => {
  submission.metadata.user = "ada";
  return next();
});
const worker = new Worker(client, { urgent: 3, bulk: 1 }, { middleware: [(job, next) => (job.metadata.user ? next() : undefined)] });

const add = worker.task("add", async ({ a, b }: { a: number; b: number }) => a + b, { output: true, timeoutSeconds: 5 });
export const sum: number = await (await add.submit({ a: 1, b: 2 }, { uniqueKey: "k", backoff: { firstSeconds: 1 } })).result(10);
// @ts-expect-error: the payload must fit the task.
await add.submit({ a: "1", b: 2 });

const ping = worker.task("ping", () => "pong");
// @ts-expect-error: without `output`, there is none.
export const pong: string = await (await ping.submit()).result();
export const digits: string = await (await worker.task("show", (n) => n.toFixed(), { decode: Number, output: true }).submit(1)).result();

worker.on("parent", (job: Job<number>) => {
  job.progress({ done: job.payload });
  job.followUp({ ...add.newJob({ a: job.payload, b: 1 }), queue: "bulk" });
}, { timeoutSeconds: 5, output: true });

const record: JobRecord = await client.submit("q", "a", "add");
export const key: string | undefined = record.result?.key;
export const output: unknown = await (await client.submit("q", null, "add")).handle.result();
export const text: string = await (await client.submit<string>("q", { kind: "show" })).result();
await add.submitMany([{ a: 1, b: 2 }]).catch((error) => (error instanceof BatchError ? error.results : error instanceof JobFailed && error.job.id));

await client.setSchedule("q", "nightly", { ...add.newJob({ a: 1, b: 2 }), cron: "@daily", overlap: "skip" });
// @ts-expect-error: a schedule has either `cron` or `everySeconds`.
await client.setSchedule("q", "nightly", { kind: "add", cron: "@daily", everySeconds: 5 });
await client.setLimits("q", { rate: { jobs: 10, perSeconds: 60 } });

declare const connection: Connection;
export const id: string = await enqueue(connection, add.queue, add.newJob({ a: 1, b: 2 }));
export const queued: string = await add.enqueue(connection, { a: 1, b: 2 }, { table: "shop.outbox", uniqueKey: "k", uniqueUntil: "started" });
await new Worker(client, "q", { createQueues: true, health: "127.0.0.1:0" }).on("k", (job) => job.stopping || job.scheduledAt?.getTime(), { maxAttempts: 1 }).run({ queues: "q" });

// A type that JSON would change does not compile.
const remind = worker.task("remind", (payload: { at: Date }, job) => payload.at.getTime() + job.attempt);
// @ts-expect-error: the handler would get a string.
await remind.submit({ at: new Date() });
// @ts-expect-error: the same holds at any depth.
worker.task("tag", (payload: { rows: { tags?: Set<string> }[] }) => payload).newJob({ rows: [{ tags: new Set<string>() }] });
await worker.task("decoded", (at: Date) => at.getTime(), { decode: (text) => new Date(String(text)) }).submit(new Date());
export const now: { at: string } = await (await worker.task("now", () => ({ at: new Date() }), { output: true }).submit()).result();

interface Tree {
  name: string & { readonly brand: "name" };
  children: readonly Tree[];
  pair?: [number, string | null];
  more: Record<string, unknown>;
}
declare const tree: Tree;
export const same: Tree = await (await worker.task("tree", (payload: Tree) => payload, { output: true }).submit(tree)).result();
export const define = <Payload,>(kind: string, handler: (payload: Payload) => void): Task<Payload> => worker.task(kind, handler);

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
/** `typed(value).is<T>(true)` compiles only if the value has exactly that type. */
declare function typed<Actual>(value: Actual): { is<Expected>(same: Same<Actual, Expected>): void };

const publish = worker.workflow("publish", async (album: number, { steps }) => {
  typed(await steps.run("list", async (key) => [key.length + album])).is<number[]>(true);
  typed(await steps.run("nothing", () => {})).is<void>(true);
  typed(await steps.run("found", () => ["a"].find(Boolean))).is<string | undefined>(true);

  const sums = [1, 2].map((a) => add.newJob({ a, b: 1 }));
  typed(await steps.gather("sums", sums)).is<number[]>(true);
  typed(await steps.gather("some", sums, { allowFailures: true, seconds: 60 })).is<(number | ChildError)[]>(true);
  typed(await steps.gather("either", sums, { allowFailures: album > 0 })).is<(number | ChildError)[]>(true);
  typed(await steps.gather("mixed", [{ ...sums[0], queue: "bulk" }, ping.newJob(), { kind: "foreign" }])).is<[number, string, unknown]>(true);
  // @ts-expect-error: a child is described, not submitted.
  await steps.gather("submitted", [add.submit({ a: 1, b: 2 })]);

  typed(await steps.signal("any")).is<unknown>(true);
  typed(await steps.signal("approved", { seconds: 60, default: false })).is<boolean>(true);
  typed(await steps.signal<{ by: string } | null>("reviewed", { default: null })).is<{ by: string } | null>(true);
  // @ts-expect-error: a sleep needs its length.
  await steps.sleep("rest");
});
const album = await (await publish.submit(7)).signal("approved", true);
export const waits: [string | undefined, number | undefined, string | undefined] = [album.waiting_for?.name, album.children?.running, album.parent?.id];
export const children: string[] = (await client.parts(album.queue, album.id, { type: "child", output: true })).map((part) => part.name);
await client.replay(album.queue, album.id, { fresh: true });
await runTwice((job) => job.steps.signal("approved"), null, { workflow: true, signals: { approved: true }, children: { add: (job: Job<{ a: number }>) => job.payload.a } });
await worker.drain();

const rest = (job: Job<number>) => job.checkpoint(job.payload.toFixed());
worker.on("rest", rest).on("inline", (job) => job.checkpoint("rest")).use((job, next) => job.stopping || next());
new Worker(client, "q", { middleware: [(job, next) => job.maxAttempts ?? next()] }).task("rest", (_: number, job) => rest(job));
await runTwice(rest, 1, { children: { rest, inline: (job) => job.checkpoint("rest") } });
// @ts-expect-error: the payload must fit the handler.
worker.on("text", rest, { decode: String });

const doubled: Handler<number> = (job) => job.payload * 2;
const unlessStopping: AttemptMiddleware = (job, next) => job.stopping || next();
unlessStopping(testJob(null, { stopping: true }), async () => doubled(testJob(2, { attempt: 3 })));
// @ts-expect-error: the payload must fit the handler.
doubled(testJob("2"));

export const parentId: string | undefined = testJob(null, { parent: { queue: "q", id: "p" } }).parent?.id;

const dated = worker.task("dated", async () => new Date());
const order = worker.workflow("order", async ({ id }: { id: number }, job) => {
  const { steps } = job;
  typed(await steps.run("when", async () => ({ at: new Date(), cents: 1n }))).is<{ at: Date; cents: bigint }>(true);
  typed(await steps.gather("mixed", [dated.newJob(), ping.newJob(), publish.newJob(id), { kind: "foreign" }])).is<[Date, string, null, unknown]>(true);
  typed(await steps.gather("some", [id].map((a) => add.newJob({ a, b: 1 })), { allowFailures: true })).is<(number | ChildError)[]>(true);
  typed(await steps.signal("day-2", { of: "approved", seconds: 60, default: false })).is<boolean>(true);
  job.followUp({ kind: "order", id: job.id, payload: { id } });
  return new Map([[id, new Date()]]);
}, { output: true, maxAttempts: 3 });
typed(await (await order.submit({ id: 7 })).result()).is<Map<number, Date>>(true);
await client.replay(order.queue, "order-7", { payload: { id: 8 }, keepSteps: true, acceptPath: true });
await runTwice(order, { id: 7 }, { signals: { approved: true } });
await runTwice(async ({ steps }) => (await steps.run("when", () => new Date())).getTime(), null, { workflow: true });
// @ts-expect-error: the payload must fit the workflow.
await runTwice(order, { id: "7" });

const review = worker.workflow("review", async ({ round }: { round: number }, job) => {
  const { signal } = new AbortController();
  const mail = await job.steps.run("mail", () => add.submit({ a: 1, b: 2 }), { maxAttempts: 3, backoff: { firstSeconds: 1 }, timeoutSeconds: 5, signal });
  typed(await mail.result()).is<number>(true);
  typed(await job.steps.receive("verdict", { of: "review", seconds: 60, default: false, signal })).is<boolean>(true);
  typed(await job.steps.gather("sums", [add.newJob({ a: 1, b: 2 })], { cancel: true, signal })).is<[number]>(true);
  await job.steps.run("charge", async () => 20n, { undo: (key, cents) => typed([key === job.steps.key("charge"), cents] as const).is<readonly [boolean, bigint | undefined]>(true) });
  typed((await job.steps.select("next", { channels: ["cart"], signals: ["checkout"], seconds: 60 }))?.name).is<"cart" | "checkout" | undefined>(true);
  typed((await job.steps.select<number>("bid", { channels: ["bids"] }))?.value).is<number | undefined>(true);
  await job.steps.rollback();
  if (round < 3) job.continueWith({ round: round + 1 });
  // @ts-expect-error: the payload must fit the workflow.
  job.continueWith({ round: "next" });
});
await (await review.submit({ round: 1 })).send("review", true, { id: "first" });
await runTwice(review, { round: 1 }, { messages: { review: [true] }, cancelAt: "sums" });
// @ts-expect-error: a task has no steps.
worker.task("plain", (_: void, job) => job.steps);

const hour = Temporal.Duration.from({ hours: 1 });
const timed = worker.workflow("timed", async (_: void, { steps }) => {
  await steps.sleep("rest", hour);
  typed(await steps.run("now", () => Temporal.Now.instant(), { timeoutSeconds: hour })).is<Temporal.Instant>(true);
  // @ts-expect-error: a sleep takes a length of time.
  await steps.sleep("until", Temporal.Now.instant());
}, { backoff: { firstSeconds: hour } });
await (await timed.submit(undefined, { runAt: Temporal.Now.zonedDateTimeISO() })).result(hour);
// @ts-expect-error: a time without a zone is not a point in time.
await timed.submit(undefined, { runAt: Temporal.Now.plainDateTimeISO() });

// A handle has the job's fields in camel case, and nothing else.
const handle = await add.submit({ a: 1, b: 2 }, { id: 7, group: 42, uniqueKey: 7n, metadata: { user: 5 }, expiresSeconds: hour });
typed(handle.maxAttempts).is<number>(true);
typed(handle.waitingFor?.name).is<string | undefined>(true);
// @ts-expect-error: there is no such field.
export const misspelt = handle.stat;
// @ts-expect-error: a record has no index signature either.
export const misspeltInRecord = (await client.job("q", 7)).stat;
await add.submitMany([{ a: 1, b: 2 }], { group: 42, delaySeconds: 5 });
// @ts-expect-error: the jobs cannot share an id.
await add.submitMany([{ a: 1, b: 2 }], { id: "a" });

const report = client.task<{ tenant: number }, string>("report", { queue: "bulk", output: true, group: ({ tenant }) => tenant, uniqueKey: ({ tenant }) => `t-${tenant}` });
typed(await (await report.submit({ tenant: 1 })).result()).is<string>(true);
worker.handle(report, async ({ tenant }, job) => `${tenant.toFixed()} ${job.created?.getTime()} ${job.parent?.id}`, {
  onFailure: (job, error) => [job.payload.tenant.toFixed(), error.reason.length],
});
worker.handle(report, ({ tenant }, job) => job.steps.run("name", () => tenant.toFixed()), { workflow: true });
// @ts-expect-error: the handler must return the task's output.
worker.handle(report, ({ tenant }) => tenant);
// @ts-expect-error: only a workflow has steps.
worker.handle(report, (_, job) => job.steps.key("name"));
worker.handle(client.task("tick", { queue: "bulk" }), () => {});
await client.setSchedule(report, "nightly", { cron: "@daily", payload: { tenant: 1 } });
await client.setSchedule(ping, "often", { everySeconds: 5 });
// @ts-expect-error: the schedule needs the task's payload.
await client.setSchedule(report, "nightly", { cron: "@daily" });

worker.task("call", async ({ url }: { url: string; tenant: string }, job) => {
  job.followUp(ping.newJob(undefined, { group: null }));
  const delay = (await fetch(url)).headers.get("retry-after");
  throw job.group ? new Snooze(delay, { group: true }) : new RetryAfter(delay);
}, { group: (payload) => payload.tenant, onFailure: (job) => job.payload.url.length });
// @ts-expect-error: a group function must find a group.
worker.task("optional", (payload: { tenant?: string }) => payload, { group: (payload) => payload.tenant });

for await (const job of client.jobs("q", { group: 42, state: "queued" })) typed(job.payloadVersion).is<number>(true);
typed((await client.counts("q")).due + (await client.cancelJobs("q", { group: 42 }))).is<number>(true);
