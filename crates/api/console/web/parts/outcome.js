// The sentence that reports what an action has done.
import { count, say, w, word } from "./words.js";

/**
 * Words an outcome, such as "3 of 6 done. 1 requested. Skipped: in flight (2)."
 * `template` words `{done}` and `{total}` for the action, and `reasons` translates the reasons of skips.
 * @type {(result: Outcome, options?: { template?: string, requested?: string, reasons?: Record<string, string> }) => string}
 */
export function outcome({ done, total, requested = 0, skipped = 0, skipped_by_reason }, options = {}) {
  const { template = w.outcome.done, reasons = w.skipped } = options;

  const byReason = new Map(Object.entries(skipped_by_reason ?? {}));
  if (Array.isArray(skipped) && !byReason.size) for (const { reason } of skipped) byReason.set(reason, (byReason.get(reason) ?? 0) + 1);

  const explained = [...byReason.values()].reduce((sum, n) => sum + n, 0);
  const skips = Math.max(explained, Array.isArray(skipped) ? skipped.length : skipped);
  const list = [...byReason].filter(([, n]) => n).map(([reason, n]) => `${word(reasons, reason)} (${count(n)})`);
  if (skips > explained) list.push(explained ? `${w.kinds.other} (${count(skips - explained)})` : count(skips));

  // "0 of 1 done" would read as a failure if the only item is still to follow its request.
  const isOnlyRequested = !done && requested > 0;
  return [
    isOnlyRequested ? "" : say(template, { done, total: total ?? done + requested + skips }),
    requested ? say(options.requested ?? w.outcome.requested, { n: requested }) : "",
    skips ? say(w.outcome.skipped, { list: list.join(", ") }) : "",
  ].filter(Boolean).join(" ");
}
