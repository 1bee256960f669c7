// The consequences of deleting a topic, a subscription or an archive, and the conditions that keep them true.
import { say, w } from "../words.js";

/** Maximum number of rows in a condition, which must fit into a request header. */
const CONFIRMED_ROWS_MAX = 100;

/** Stands in for the `removal` that a node of an earlier release does not report. @type {Api.Removal} */
export const NO_REMOVAL = { dropped_messages: 0, kept_seconds: null, ended_replays: 0, archived_messages: null };

/** Returns the condition that a list still has these rows, unless the list is too long. @type {<Row>(rows: Row[], key: keyof Row) => Expected[] | undefined} */
export function sameRows(rows, key) {
  return rows.length > CONFIRMED_ROWS_MAX ? undefined : rows.map((row) => ({ [key]: row[key] }));
}

/** Returns the condition that a removal destroys no more than the dialog has shown. @type {(removal: Api.Removal) => Expected} */
export function noWorseThan({ dropped_messages, ended_replays }) {
  return { dropped_messages: { at_most: dropped_messages }, ended_replays: { at_most: ended_replays } };
}

/** Describes a removal, with the newer numbers if the server has reported any. @type {(shown: Api.Removal, current: Current) => Consequences} */
export function removalLines(shown, current) {
  const { dropped_messages, kept_seconds, ended_replays } = /** @type {Api.Removal} */ (current.removal ?? shown);
  const dropped = kept_seconds == null ? w.removal.lost : w.removal.kept;

  return [
    dropped_messages && say(dropped, { n: dropped_messages, retention_seconds: kept_seconds }),
    ended_replays && say(w.removal.replays, { n: ended_replays }),
  ];
}
