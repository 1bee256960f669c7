// Restores the line endings of an edited text. A text area turns every CRLF and CR into LF.

const ENDING = /\r\n?|\n/g;
/** Maximum number of edits that a comparison searches for. Its memory grows with the square of this number. */
const EDITS_MAX = 300;

/**
 * A series of edits that ends with paired items. `from` and `end` are their old positions, and `shift` leads to the new ones.
 * @typedef {{ from: number, end: number, shift: number, previous?: Path }} Path
 */

/**
 * Pairs the items of two lists so that the fewest are inserted, deleted or replaced (Ukkonen's algorithm).
 * Returns the old position of each new item that was kept or replaced, or undefined if that takes too many edits.
 * @type {(old: ArrayLike<string>, now: ArrayLike<string>) => (number | undefined)[] | undefined}
 */
function align(old, now) {
  /** The furthest path on each diagonal, which is a new position minus an old one. @type {Map<number, Path>} */
  let paths = new Map();

  for (let edits = 0; edits <= EDITS_MAX; edits++) {
    /** @type {Map<number, Path>} */
    const longer = new Map();
    for (let shift = -edits; shift <= edits; shift++) {
      const start = edits ? furthestStart(paths, shift, old.length, now.length) : { from: 0, end: 0, shift };
      if (!start) continue;

      while (start.end < old.length && old[start.end] === now[start.end + shift]) start.end++;
      if (start.end == old.length && start.end + shift == now.length) return positionsOf(start);
      longer.set(shift, start);
    }
    paths = longer;
  }
  return undefined;
}

/**
 * Extends the best path to a diagonal by one edit. A replacement wins a tie, because it leaves all lines in place.
 * @type {(paths: Map<number, Path>, shift: number, oldLength: number, newLength: number) => Path | undefined}
 */
function furthestStart(paths, shift, oldLength, newLength) {
  /** @type {Path | undefined} */
  let best;
  // A replacement, a deletion and an insertion: the diagonal that each comes from, and the old items that it consumes.
  for (const [origin, consumed] of [[shift, 1], [shift + 1, 1], [shift - 1, 0]]) {
    const previous = paths.get(origin);
    if (!previous) continue;

    const end = previous.end + consumed;
    const fits = end <= oldLength && end + shift <= newLength;
    if (fits && (!best || end > best.end)) best = { from: origin == shift ? previous.end : end, end, shift, previous };
  }
  return best;
}

/** @type {(last: Path) => (number | undefined)[]} */
function positionsOf(last) {
  const positions = Array(last.end + last.shift);
  for (let path = /** @type {Path | undefined} */ (last); path; path = path.previous) {
    for (let at = path.from; at < path.end; at++) positions[at + path.shift] = at;
  }
  return positions;
}

/**
 * Returns the original ending of each line break of `now`, or undefined for a new line break.
 * @type {(old: ArrayLike<string>, now: ArrayLike<string>, endings: string[]) => (string | undefined)[] | undefined}
 */
function keptEndings(old, now, endings) {
  const positions = align(old, now);
  if (!positions) return undefined;

  const endingAt = new Map(breaksIn(old).map((at, i) => [at, endings[i]]));
  return breaksIn(now).map((at) => endingAt.get(positions[at] ?? -1));
}

/** @param {ArrayLike<string>} items */
function breaksIn(items) {
  const breaks = [];
  for (let at = 0; at < items.length; at++) if (items[at].endsWith("\n")) breaks.push(at);
  return breaks;
}

/**
 * Keeps the endings of the equal lines at both ends of a text, and of the lines between them in their order.
 * @type {(old: string[], now: string[], endings: string[]) => (string | undefined)[]}
 */
function endingsFromBothEnds(old, now, endings) {
  let tail = 0;
  while (tail < Math.min(old.length, now.length) && old.at(-1 - tail) == now.at(-1 - tail)) tail++;
  return now.map((_, i) => endings[i < now.length - tail ? i : i + old.length - now.length]);
}

/**
 * Returns the text of a text area with the line endings of its original. A new line ends as the line before it does.
 * @type {(typed: string, original: string) => string}
 */
export function edited(typed, original) {
  const endings = original.match(ENDING) ?? [];
  if (new Set(endings).size < 2) return typed.replace(ENDING, endings[0] ?? "\n");

  const old = original.replace(ENDING, "\n");
  const now = typed.replace(ENDING, "\n");
  const lines = (/** @type {string} */ text) => text.split(/(?<=\n)/);
  const kept = keptEndings(old, now, endings) ?? keptEndings(lines(old), lines(now), endings) ?? endingsFromBothEnds(lines(old), lines(now), endings);

  let last = kept.find(Boolean) ?? "\n";
  let index = 0;
  return now.replace(/\n/g, (_, at) => {
    const own = kept[index++];
    // A new CR directly before an LF would merge with it into one ending.
    const merges = !own && last == "\r" && now[at + 1] == "\n" && kept[index] == "\n";
    last = own ?? (merges ? "\n" : last);
    return last;
  });
}
