// The queues of a worker, and the order in which a claim tries them.

/** @typedef {{ name: string, weight?: number }[]} Queues Without weights, the order is strict. */

const QUEUES_MAX = 16;

/**
 * @param {string | readonly string[] | Record<string, number>} given
 * @returns {Queues}
 */
export function parseQueues(given) {
  const names = typeof given === "string" ? [given] : given;
  /** @type {Queues} */
  const queues = Array.isArray(names) ? [...new Set(names)].map((name) => ({ name })) : Object.entries(names).map(([name, weight]) => ({ name, weight }));
  if (queues.length < 1 || queues.length > QUEUES_MAX) throw new RangeError(`a worker serves 1 to ${QUEUES_MAX} queues`);
  if (queues.some((queue) => "weight" in queue && !(Number.isFinite(queue.weight) && Number(queue.weight) > 0))) {
    throw new RangeError("weights must be numbers above 0, such as { urgent: 3, bulk: 1 }");
  }
  return queues;
}

/**
 * Returns the queues that one run serves, in the order given, and with their weights if the worker has any.
 * @param {string | readonly string[]} chosen A list, or comma-separated names.
 * @param {Queues} queues The worker's queues.
 * @param {Iterable<string>} others The queues of the worker's tasks.
 * @returns {Queues}
 */
export function chooseQueues(chosen, queues, others) {
  const known = new Set([...queues.map(({ name }) => name), ...others]);
  return parseQueues(typeof chosen === "string" ? chosen.split(",").map((name) => name.trim()) : chosen).map(({ name }) => {
    if (!known.has(name)) throw new RangeError(`the worker has no queue "${name}" (try: ${[...known].join(", ")})`);
    return queues.find((queue) => queue.name === name) ?? { name, weight: queues[0].weight && 1 };
  });
}

/**
 * Returns the names, most urgent first. With weights, a queue's chance to come before another is proportional to its weight.
 * @param {Queues} queues
 */
export function drawOrder(queues) {
  const drawn = queues.map(({ name, weight }, at) => ({ name, rank: weight ? -Math.log(1 - Math.random()) / weight : at }));
  return drawn.sort((a, b) => a.rank - b.rank).map(({ name }) => name);
}
