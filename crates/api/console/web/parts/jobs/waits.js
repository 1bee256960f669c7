// Describes the waits of a workflow and their deadlines.
import { html } from "../../lit/lit-html.js";
import { say, sentence, time, w, word } from "../words.js";

/** @param {JobRow} job */
export function waitsOf(job) {
  return job.waits ?? (job.waiting_for ? [job.waiting_for] : []);
}

/** Names the timer, the signal, the channel or the children of a wait, or all the sources of a select. @param {Api.WaitingFor} wait */
export function awaitedName(wait) {
  return wait.for == "select" ? [...wait.channels ?? [], ...wait.signals ?? []].join(", ") : wait.of ?? wait.name;
}

/** Returns a sentence for each of the first waits. @type {(job: JobRow, most: number) => View} */
export function waitStories(job, most) {
  const waits = waitsOf(job);
  const stories = waits.slice(0, most).map((wait) => {
    const until = time(wait.until, { dateStyle: "medium", timeStyle: "medium" });
    return html`${sentence(word(w.waitStories, wait.for), { name: awaitedName(wait), until })} `;
  });
  return html`${stories}${waits.length > most ? say(w.moreWaits, { count: waits.length - most }) : ""}`;
}
