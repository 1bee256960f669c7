// Must pass `tsc --strict`, as it does with the declarations of release 0.1.0: a program's own jobs and tasks stay valid.

import { type AttemptMiddleware, Client, type Handler, type Job, type Task, Worker, type WorkerOptions, runTwice } from "holdfast";

const job: Job<number> = {
  id: "a",
  queue: "q",
  kind: "double",
  key: "q/a",
  attempt: 1,
  payload: 2,
  payloadVersion: 1,
  group: null,
  metadata: {},
  timeoutSeconds: null,
  lastCheckpoint: null,
  signal: new AbortController().signal,
  effect: async (key) => key,
  checkpoint: async () => {},
  progress() {},
  followUp: () => "b",
};

const annotated = (job: Job<number>) => job.payload * 2;
const handler: Handler<number> = (job) => job.payload * 2;
const ofTask = (payload: number, job: Job<number>) => payload * job.attempt;
const middleware: AttemptMiddleware = (job, next) => (job.attempt > 1 ? undefined : next());
const options: WorkerOptions = { middleware: [middleware] };

annotated(job);
handler(job);
ofTask(2, job);
options.middleware?.[0](job, async () => handler(job));

const logged = <Payload,>(inner: Handler<Payload>): Handler<Payload> => (job) => inner({ ...job, attempt: 1 });
const worker = new Worker(new Client(), "q", options).use(middleware).on("a", annotated).on("b", handler).on("c", logged(handler));
await runTwice(handler, 2);

const real: Task<number, number> = worker.task("d", ofTask, { output: true });
export const fake: Task<number, number> = {
  queue: "q",
  kind: "d",
  submit: (payload) => real.submit(payload),
  submitMany: async () => [],
  newJob: (payload) => ({ kind: "d", payload }),
};

export class LoggedWorker extends Worker {
  override on<Payload>(kind: string | null, handler: Handler<Payload>): this {
    return super.on(kind, logged(handler));
  }

  override use(middleware: AttemptMiddleware): this {
    return super.use(middleware);
  }
}
