// Downloads messages in the format of `holdfast import`. The file is saved only after the last page, so it is never truncated.
import { html } from "../../lit/lit-html.js";
import { path, read, withQuery } from "../../page.js";
import { button, notify } from "../controls.js";
import { open } from "../dialog.js";
import { reason, say, w } from "../words.js";

/** Time for the browser to start saving a file before its data is released. */
const SAVE_MILLIS = 60_000;

/** @type {(name: string, parts: Blob[]) => void} */
function save(name, parts) {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/x-ndjson" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), SAVE_MILLIS);
}

/**
 * Downloads the matching messages. A dialog shows the progress, and closing it cancels the download.
 * @type {(queue: MessageQueue, filter: Query, total: number) => Promise<void>}
 */
export async function download(queue, filter, total) {
  const title = say(w.downloadFrom, { n: total, name: queue.name });
  const [dialog, draw] = open(title);
  /** @type {(status: View, dismiss: string) => void} */
  const show = (status, dismiss) => draw(html`<div class="form"><h2>${title}</h2>${status}<p class="end">${button(dismiss, () => dialog.close())}</p></div>`);
  const isWanted = () => dialog.open && dialog.isConnected;

  // One Blob per response keeps the messages out of the JavaScript heap, since the browser may move Blobs to disk.
  const parts = [];
  let done = 0;
  /** @type {Query} */
  let cursor = { after: 0 };
  /** The messages that wait behind replays, which follow the queue's own. @type {Api.WithheldRange[] | undefined} */
  let withheld;

  try {
    while (cursor.after != null) {
      show(html`<p aria-live="polite">${say(w.progress, { done, total })}</p>`, w.cancel);
      /** @type {Api.ExportPage} */
      const part = await read(withQuery(path`/queues/${queue.account}/${queue.name}/messages/export`, { ...filter, ...cursor }));
      if (!isWanted()) return;
      if (!part.messages) throw { code: "no_answer" };
      if (part.unreadable) throw { message: w.unreadableMessages };

      parts.push(new Blob([part.messages.map((message) => `${JSON.stringify(message)}\n`).join("")]));
      done += part.messages.length;
      cursor = { ...cursor, after: part.next, until: part.until, incarnation: part.incarnation };

      withheld ??= part.withheld ?? [];
      const range = part.next == null && withheld.shift();
      if (range) cursor = { ...cursor, withheld: range.id, after: range.after, until: range.until };
    }
  } catch (error) {
    if (isWanted()) show(html`<p role="alert" class="critical">${w.downloadFailed} ${reason(/** @type {Failure} */ (error))}</p>`, w.close);
    return;
  }

  dialog.close();
  save(`${queue.name}.jsonl`, parts);
  notify(say(w.downloaded, { n: done }));
}
