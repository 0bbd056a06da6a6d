// The lanes of the diagram: which there are, what each contains, and how high it lies.

import { groupedBy } from "./formats.js";
import { clientName } from "./run.js";
import { operationsOf } from "./selection.js";

/** @typedef {import("./run.js").Run} Run */
/** @typedef {import("./data.js").Operation} Operation */
/** @typedef {{ start: number, end: number, text: string, target: string, note?: import("./data.js").Annotation }} Interval */
/** @typedef {{ name: string, isShared: boolean, operations: Operation[], latestEnds: number[] }} ClientLane */
/** @typedef {{ name: string, y: number, intervals: Interval[] }} IntervalRow */

/**
 * @typedef {object} Layout
 * @property {IntervalRow[]} intervalRows The faults and annotations.
 * @property {(ClientLane & { y: number })[]} clients
 * @property {Map<string, number>} heights The middle of each lane, by name.
 * @property {number} hiddenClients
 * @property {number} distance The pixels from one lane to the next.
 * @property {number} top The upper edge of the first lane.
 * @property {number} height
 */

/** The maximum number of lanes for the clients that no step mentions. Beyond it, they share lanes. */
const OTHER_LANES_MAX = 16;
/** The maximum number of rows for the faults or for one tag of annotations, and the number of tags with their own rows. */
const INTERVAL_ROWS_MAX = 4;
const TAGS_MAX = 32;
/** Pixels: the time axis, a row of faults, and the least and the greatest distance between lanes. */
export const AXIS_HEIGHT = 22;
const INTERVAL_ROW_HEIGHT = 22;
const LANE_DISTANCE_MIN = 18;
const LANE_DISTANCE_MAX = 190;
/** The distance between lanes that the labels of the steps need. */
export const LABELLED_DISTANCE = 40;

/**
 * Assigns every operation to a lane.
 * @param {Run} run
 * @returns {ClientLane[]}
 */
export function clientLanes(run) {
  const witnesses = run.report.witness.operations.map(({ id }) => run.operations[id]);
  const mentioned = new Set([...run.featured, ...witnesses].map(({ client }) => client));
  const clients = [...groupedBy(run.operations, ({ client }) => client)].sort(([left], [right]) => left - right);
  const sharesLanes = run.report.picture === null && clients.length - mentioned.size > OTHER_LANES_MAX;
  const own = clients.filter(([client]) => !sharesLanes || mentioned.has(client));
  const lanes = own.map(([, operations]) => clientLane(clientName(run, operations[0]), false, operations));
  if (!sharesLanes) return lanes;
  const others = run.operations.filter(({ client }) => !mentioned.has(client));
  return [...lanes, ...stacked(others, OTHER_LANES_MAX).map((row, index) => clientLane(`others ${index + 1}`, true, row))];
}

/**
 * @param {string} name
 * @param {boolean} isShared
 * @param {Operation[]} operations
 * @returns {ClientLane}
 */
function clientLane(name, isShared, operations) {
  operations.sort((left, right) => left.start - right.start);
  let latest = -Infinity;
  return { name, isShared, operations, latestEnds: operations.map(({ end }) => (latest = Math.max(latest, end))) };
}

/**
 * Distributes intervals over rows in which they do not overlap. The last row takes those that fit nowhere.
 * @template {{ start: number, end: number }} T
 * @param {T[]} intervals In the order of their starts.
 * @param {number} rowsMax
 * @returns {T[][]}
 */
function stacked(intervals, rowsMax) {
  /** @type {T[][]} */
  const rows = [];
  for (const interval of intervals) {
    const free = rows.find((row) => row[row.length - 1].end < interval.start) ?? rows[rowsMax - 1];
    if (free) free.push(interval);
    else rows.push([interval]);
  }
  return rows;
}

/**
 * Returns the rows of faults and of annotations, without their heights.
 * @param {Run} run
 * @returns {IntervalRow[]}
 */
export function intervalRows(run) {
  const faults = run.faults.map(({ start_us: start, end, description }, index) => ({ start, end, text: description, target: `fault=${index}` }));
  const notes = run.annotations.map((note, index) => ({ start: note.start, end: note.end, text: note.text, target: `note=${index}`, note }));
  const tags = new Set([...new Set(run.annotations.map(({ tag }) => tag))].slice(0, TAGS_MAX));
  const named = (/** @type {string} */ name, /** @type {Interval[][]} */ rows) =>
    rows.map((intervals, index) => ({ name: index === 0 ? name : "", y: 0, intervals }));
  // A few faults get a row each, which leaves room for their labels.
  const faultRows = faults.length < INTERVAL_ROWS_MAX ? faults.map((fault) => [fault]) : stacked(faults, INTERVAL_ROWS_MAX);
  const byTag = groupedBy(notes, ({ note }) => (tags.has(note.tag) ? note.tag : "other tags"));
  return [...named("faults", faultRows), ...[...byTag].flatMap(([tag, own]) => named(tag, stacked(own, INTERVAL_ROWS_MAX)))];
}

/**
 * Places the lanes in the available height. The view of the steps leaves out other clients if they would crowd it.
 * @param {import("./selection.js").Screen} screen
 * @param {ClientLane[]} lanes
 * @param {IntervalRow[]} intervals
 * @param {number} available
 * @returns {Layout}
 */
export function layOut({ run, steps, moment, view }, lanes, intervals, available) {
  const top = AXIS_HEIGHT + intervals.length * INTERVAL_ROW_HEIGHT + 4;
  const selected = operationsOf(run, moment);
  const events = [moment, ...steps].flatMap(({ event }) => event ?? []);
  const featured = run.featured.map((operation) => clientName(run, operation));
  const mentioned = new Set([...featured, ...selected.map((one) => clientName(run, one)), ...events.flatMap(({ node, peer }) => [node, peer])]);
  const isCrowded = (available - top) / (lanes.length + run.servers.length) < LABELLED_DISTANCE * (run.isRecorded ? 1.5 : 1);
  const isNeeded = (/** @type {ClientLane} */ lane) =>
    mentioned.has(lane.name) || (lane.isShared && selected.some((operation) => lane.operations.includes(operation)));
  const shown = view.name === "steps" && isCrowded ? lanes.filter(isNeeded) : lanes;
  // The first client lies above the servers, so that its messages do not cross those of the others.
  const above = run.servers.length > 0 && view.name === "steps" ? shown.filter(({ name }) => name === featured[0]) : [];
  const names = [...above.map(({ name }) => name), ...run.servers, ...shown.filter((lane) => !above.includes(lane)).map(({ name }) => name)];
  const fitting = (available - top) / Math.max(1, names.length);
  const distance = Math.max(view.name === "steps" ? 30 : LANE_DISTANCE_MIN, Math.min(LANE_DISTANCE_MAX, fitting));
  const heights = new Map(names.map((name, index) => [name, top + (index + 0.5) * distance]));
  return {
    intervalRows: intervals.map((row, index) => ({ ...row, y: AXIS_HEIGHT + (index + 0.5) * INTERVAL_ROW_HEIGHT })),
    clients: shown.map((lane) => ({ ...lane, y: heights.get(lane.name) ?? 0 })),
    heights,
    hiddenClients: lanes.length - shown.length,
    distance,
    top,
    height: Math.max(available, top + names.length * distance),
  };
}
