// Describes the waits of a workflow and their deadlines.
import { html } from "../../lit/lit-html.js";
import { say, sentence, time, w, word } from "../words.js";

/** @param {JobRow} job */
export function waitsOf(job) {
  return job.waits ?? (job.waiting_for ? [job.waiting_for] : []);
}

/** Returns a sentence for each of the first waits. @type {(job: JobRow, most: number) => View} */
export function waitStories(job, most) {
  const waits = waitsOf(job);
  const stories = waits.slice(0, most).map((wait) => {
    const until = time(wait.until, { dateStyle: "medium", timeStyle: "medium" });
    const name = wait.for == "select" ? [...wait.channels ?? [], ...wait.signals ?? []].join(", ") : wait.of ?? wait.name;
    return html`${sentence(word(w.waitStories, wait.for), { name, until })} `;
  });
  return html`${stories}${waits.length > most ? say(w.moreWaits, { count: waits.length - most }) : ""}`;
}
