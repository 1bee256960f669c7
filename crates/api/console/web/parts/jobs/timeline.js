// The events of a job, with a lane for each of its holders.
import { html, svg } from "../../lit/lit-html.js";
import { unseen } from "../table.js";
import { millis, say, sentence, time, w, word } from "../words.js";

const STRETCHES = { waits: "visible", holds: "flight", silent: "flight dashed", delayed: "delayed", quarantined: "delayed dashed" };
/** @type {Record<string, string | undefined>} */
const MARKS = { succeeded: "good full", failed: "warning", step_failed: "warning", path_changed: "warning",
  on_failure_failed: "warning", lease_expired: "warning", quarantined: "critical full", duplicate_suppressed: "faint dashed" };

/** Describes an event. The reason of a wait is a server code and is translated, whereas the reason of a failure is the user's own text. @param {Api.JobEvent} event */
function describe(event) {
  const { wait, outcome } = event;
  const reason = event.reason && event.event == "wait_started" ? word(w.partTypes, event.reason) : event.reason;
  const result = outcome == "ended" ? "" : `: ${word(w.partStates, outcome)}`;
  const ended = wait && ` · ${word(w.partTypes, wait)}${result}`;
  return html`${sentence(w.events[event.event], { ...event, reason })}${ended}`;
}

/** Returns the style of an event's circle. @param {Api.JobEvent} event */
function markOf({ event, outcome, from_lane }) {
  if (outcome == "timed_out") return "warning";
  return MARKS[event] ?? (from_lane == null ? "full" : "");
}

/** Renders a job's events, with a lane for each holder of the job. Time runs downwards, on a logarithmic scale. @type {(job: Api.JobDetail) => View} */
export const timeline = ({ lanes, events }) => {
  const x = (/** @type {number} */ lane) => `${(100 * lane + 50) / lanes.length}%`;
  /** @type {(stretch: Api.JobEvent["then"], from: string, to: string) => View} */
  const rails = (stretch, from, to) =>
    lanes.map((_, i) => svg`<line class=${stretch?.lane == i ? STRETCHES[stretch.state] : "grid"} x1=${x(i)} x2=${x(i)} y1=${from} y2=${to}/>`);

  const rows = events.map((event, i) => {
    const { lane, from_lane: from, after_millis: gap } = event, before = events[i - 1]?.then;
    const at = time(event.at, { hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3 });
    return html`${gap ? html`<tr class="gap ${gap > 5000 ? "" : "faint"}" .style=${`height:${4 + 7 * Math.log10(gap + 1)}px`}>
        <td class="w3"></td><td class="n">${millis(gap)}</td><td class="lanes"><svg aria-hidden="true">${rails(before, "0", "100%")}</svg></td>
        <td>${event.left_out_before ? say(w.leftOut, event) : ""}</td></tr>` : ""}
      <tr tabindex="-1"><td class="w3 soft"><time>${at.slice(0, 8)}<b>${at.slice(8)}</b></time></td><td></td>
        <td class="lanes">${unseen(w.lanes[lanes[lane].type])}<svg aria-hidden="true">${rails(before, "0", "16")}${rails(event.then, "16", "100%")}
          ${from == null ? "" : svg`<line x1=${x(from)} x2=${x(lane)} y1="16" y2="16"/>
            <svg x=${x(lane)} y="16"><path class="full" d=${lane > from ? "M-6 0l-5-3v6z" : "M6 0l5-3v6z"}/></svg>`}
          <circle class=${markOf(event)} cx=${x(lane)} cy="16" r="4.5"/></svg></td>
        <td class="wrap what">${describe(event)}<span class="narrow faint">${at}</span></td></tr>`;
  });

  return html`<table class="timeline" aria-label=${w.timeline} .style=${`--lanes:${lanes.length}`}>
    <thead><tr><th scope="col" class="w3">${time(events[0]?.at, { dateStyle: "medium" })}</th><th scope="col">${unseen(w.after)}</th>
      <th scope="col" class="lanes">${unseen(w.where)}<div aria-hidden="true">${lanes.map(({ type, name }) => html`<span title=${name ?? ""}>${w.lanes[type]}<br><b>${name}</b></span>`)}</div></th>
      <th scope="col">${unseen(w.what)}</th></tr></thead>
    <tbody>${rows}</tbody>
  </table>
  <p class="row note rule legend">${Object.entries(STRETCHES).filter(([state]) => events.some(({ then }) => then?.state == state)).map(([state, kind]) =>
    html`<span><svg width="24" height="6" aria-hidden="true"><line class=${kind} x2="18" y1="2" y2="2"/></svg>${w.stretches[/** @type {keyof STRETCHES} */ (state)]}</span>`)}</p>`;
};
