// Formats numbers, times and outcomes, and searches sorted lists.

/** @type {Record<string, string>} */
export const OUTCOME_WORDS = { ok: "succeeded", fail: "failed", info: "outcome unknown" };

/** @type {?{ zero: bigint, decimals: number }} Set if the page's times are numbers of unknown unit, and not microseconds. */
let unitless = null;

/**
 * Makes `instant` and `duration` follow the page's time axis.
 * @param {import("./data.js").TimeOrigin} origin
 * @returns {void}
 */
export function useTimeOrigin(origin) {
  unitless = origin.kind === "number" ? { zero: BigInt(origin.digits), decimals: origin.decimals } : null;
}

/**
 * @param {bigint} digits
 * @param {number} decimals
 * @returns {string}
 */
function withPoint(digits, decimals) {
  const text = String(digits).padStart(decimals + 1, "0");
  return decimals === 0 ? text : `${text.slice(0, -decimals)}.${text.slice(-decimals)}`;
}

/**
 * Formats a time in milliseconds, so that neighbouring times are easy to compare.
 * @param {number} microseconds
 * @returns {string}
 */
export function instant(microseconds) {
  if (unitless) return withPoint(unitless.zero + BigInt(Math.max(0, Math.floor(microseconds))), unitless.decimals);
  return `${Math.floor(microseconds) / 1000} ms`;
}

/**
 * Formats a duration in the unit that reads best: `3.2 ms`, `1.25 s`.
 * @param {number} microseconds
 * @returns {string}
 */
export function duration(microseconds) {
  if (unitless) return withPoint(BigInt(Math.round(microseconds)), unitless.decimals);
  if (microseconds < 1) return "< 1 µs";
  if (microseconds < 1000) return `${Math.round(microseconds)} µs`;
  if (microseconds < 1_000_000) return `${Number((microseconds / 1000).toFixed(1))} ms`;
  return `${Number((microseconds / 1_000_000).toFixed(2))} s`;
}

/**
 * @param {number} count
 * @returns {string}
 */
export function grouped(count) {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ",");
}

/**
 * @param {number} count
 * @param {string} noun
 * @returns {string}
 */
export function plural(count, noun) {
  return `${grouped(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/**
 * Elides the middle of a long string. The end is kept, because lists differ there.
 * @param {string} text
 * @param {number} lengthMax
 * @returns {string}
 */
export function elided(text, lengthMax) {
  if (text.length <= lengthMax) return text;
  const head = Math.ceil((lengthMax - 1) / 2);
  // A part of a number would read as another number.
  const start = text.slice(0, head + 1).replace(/\d+$|.$/, "");
  const end = text.slice(text.length - (lengthMax - head)).replace(/^\d+|^./, "");
  return `${start}…${end}`;
}

/**
 * Returns the words for an operation, with its outcome unless it succeeded.
 * @param {import("./data.js").Operation} operation
 * @returns {string}
 */
export function withOutcome({ text, outcome }) {
  return outcome === "ok" ? text : `${text} (${OUTCOME_WORDS[outcome]})`;
}

/**
 * Returns the position of the first item that satisfies `isReached`, which must hold for all later items too.
 * @template T
 * @param {ArrayLike<T>} sorted
 * @param {(item: T) => boolean} isReached
 * @returns {number}
 */
export function firstIndex(sorted, isReached) {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isReached(sorted[middle])) high = middle;
    else low = middle + 1;
  }
  return low;
}

/**
 * Groups items by a key, in the order of first use.
 * @template T, K
 * @param {Iterable<T>} items
 * @param {(item: T) => K} keyOf
 * @returns {Map<K, T[]>}
 */
export function groupedBy(items, keyOf) {
  /** @type {Map<K, T[]>} */
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group) group.push(item);
    else groups.set(key, [item]);
  }
  return groups;
}

/**
 * @param {number} value
 * @param {number} low
 * @param {number} high
 * @returns {number}
 */
export function clamped(value, low, high) {
  return Math.max(low, Math.min(high, value));
}
