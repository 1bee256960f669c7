// The workers that hold a queue's jobs. The worker with the longest running job comes first.
import { html } from "../../lit/lit-html.js";
import { link } from "../../page.js";
import { section } from "../controls.js";
import { table } from "../table.js";
import { count, say, span, text, w } from "../words.js";

/** Renders the workers, or nothing if no job is running. @param {Api.QueueDetails} queue */
export function busyWorkers({ account, tenant, name: queue, workers, workers_total }) {
  if (!workers?.length) return "";

  const owner = tenant ?? account;
  const rows = table(w.busyWorkers, workers, [
    [w.worker, (worker) => text(worker.name), "wrap"],
    [w.tabs.jobs, (worker) => count(worker.jobs), "n"],
    [w.longestJob, ({ longest_job: id }) => html`<a class="mono wrap" href=${link("jobs", [owner, queue, id])}>${id}</a>`],
    [w.runningFor, (worker) => span(worker.longest_seconds), "n"],
  ], { key: (worker) => worker.name ?? "" });

  const others = workers_total - workers.length;
  return section(w.busyWorkers, html`${rows}${others ? html`<p class="note">${say(w.nMore, { n: others })}</p>` : ""}`,
    html`<a class="act" href=${link("jobs", [], { tenant: owner, queue, state: "running" })}>${w.runningJobs}</a>`);
}
