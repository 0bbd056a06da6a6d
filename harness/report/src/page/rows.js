// The lanes of the diagram: which there are, what each contains, and how high it lies.

import { clamped, groupedBy } from "./formats.js";
import { clientName } from "./run.js";
import { operationsOf } from "./selection.js";
import { textWidth } from "./sheet.js";

/** @typedef {import("./run.js").Run} Run */
/** @typedef {import("./data.js").Operation} Operation */
/** @typedef {{ start: number, end: number, text: string, kind?: string, target: string, targets?: string[], note?: import("./data.js").Annotation }} Interval */
/** @typedef {{ name: string, isShared: boolean, operations: Operation[], latestEnds: number[] }} ClientLane */
/** @typedef {{ name: string, y: number, intervals: Interval[] }} IntervalRow */
/** @typedef {{ top: number, bottom: number }} PlotLane */

/**
 * @typedef {object} Layout
 * @property {IntervalRow[]} intervalRows The faults and annotations.
 * @property {?{ latency: PlotLane, throughput: PlotLane }} plots
 * @property {(ClientLane & { y: number, distance: number })[]} clients
 * @property {string[]} thinLanes The clients that are squeezed to make room for the plots. They share one name.
 * @property {Map<string, number>} heights The middle of each lane, by name.
 * @property {number} hiddenClients
 * @property {number} distance The pixels from one lane to the next, unless they are thin.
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
const INTERVAL_ROW_HEIGHT = 20;
const LANE_DISTANCE_MIN = 18;
const LANE_DISTANCE_MAX = 190;
/** Pixels with the plots: their least and greatest height, and the least distance between lanes, which all thin ones may share. */
const PLOTS_HEIGHT_MIN = 112;
const PLOTS_HEIGHT_MAX = 230;
const PLOTTED_DISTANCE_MIN = 14;
/** The share of the run that must be visible for the plots to be drawn. A closer view needs their room for messages. */
const PLOTTED_SHARE_MIN = 0.1;
/** The usual width of the lanes in pixels, from which the room for the labels of faults is estimated. */
const USUAL_WIDTH = 900;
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
 * Distributes intervals over rows in which they do not overlap. One that fits nowhere joins the row that is free first.
 * @template {{ start: number, end: number }} T
 * @param {T[]} intervals In the order of their starts.
 * @param {number} rowsMax
 * @param {(interval: T) => number} [endOf] The time from which the interval leaves its row free.
 * @returns {T[][]}
 */
function stacked(intervals, rowsMax, endOf = ({ end }) => end) {
  /** @type {T[][]} */
  const rows = [];
  const earliestFree = () => rows.reduce((best, row) => (endOf(row[row.length - 1]) < endOf(best[best.length - 1]) ? row : best));
  for (const interval of intervals) {
    const free = rows.find((row) => endOf(row[row.length - 1]) < interval.start) ?? (rows.length < rowsMax ? null : earliestFree());
    if (free) free.push(interval);
    else rows.push([interval]);
  }
  return rows;
}

/**
 * Joins the faults of one kind that begin and end together, as they do on every server, into one bar.
 * @param {Interval[]} faults
 * @returns {Interval[]}
 */
function joinedFaults(faults) {
  return [...groupedBy(faults, ({ kind, start, end }) => `${kind} ${start} ${end}`).values()].map((same) => {
    if (same.length === 1) return same[0];
    const [text, targets] = [same.map((fault) => fault.text).join("; "), same.map(({ target }) => target)];
    return { ...same[0], kind: `${same[0].kind} ×${same.length}`, text, targets };
  });
}

/**
 * Returns true if the bar of an interval stands for `target`.
 * @param {Interval} interval
 * @param {string} target
 * @returns {boolean}
 */
export function standsFor(interval, target) {
  return (interval.targets ?? [interval.target]).includes(target);
}

/**
 * Returns the rows of faults and of annotations, without their heights.
 * @param {Run} run
 * @returns {IntervalRow[]}
 */
export function intervalRows(run) {
  const faults = run.faults.map(({ start_us: start, end, description, kind }, index) => ({ start, end, text: description, kind, target: `fault=${index}` }));
  const notes = run.annotations.map((note, index) => ({ start: note.start, end: note.end, text: note.text, target: `note=${index}`, note }));
  const tags = new Set([...new Set(run.annotations.map(({ tag }) => tag))].slice(0, TAGS_MAX));
  const named = (/** @type {string} */ name, /** @type {Interval[][]} */ rows) =>
    rows.map((intervals, index) => ({ name: index === 0 ? name : "", y: 0, intervals }));
  const endOfLabel = (/** @type {Interval} */ { start, end, kind }) => {
    const length = ((textWidth(kind ?? "") + 24) / USUAL_WIDTH) * (run.end - run.start);
    return length < end - start ? end : end + length;
  };
  // A few faults get a row each, which leaves room for their labels.
  const faultRows = faults.length < INTERVAL_ROWS_MAX ? faults.map((fault) => [fault]) : stacked(joinedFaults(faults), INTERVAL_ROWS_MAX, endOfLabel);
  const byTag = groupedBy(notes, ({ note }) => (tags.has(note.tag) ? note.tag : "other tags"));
  return [...named("faults", faultRows), ...[...byTag].flatMap(([tag, own]) => named(tag, stacked(own, INTERVAL_ROWS_MAX)))];
}

/**
 * Places the lanes in the available height. If the clients that no step mentions would crowd it, the view of the steps
 * leaves them out, and the view with the plots makes their lanes thin.
 * @param {import("./selection.js").Screen} screen
 * @param {ClientLane[]} lanes
 * @param {IntervalRow[]} intervals
 * @param {boolean} hasPlots
 * @param {number} available
 * @returns {Layout}
 */
export function layOut({ run, steps, moment, view }, lanes, intervals, hasPlots, available) {
  const plotsTop = AXIS_HEIGHT + intervals.length * INTERVAL_ROW_HEIGHT + 4;
  const showsPlots = hasPlots && view.name === "run" && view.to - view.from >= PLOTTED_SHARE_MIN;
  const selected = operationsOf(run, moment);
  const events = [moment, ...steps].flatMap(({ event }) => event ?? []);
  const featured = run.featured.map((operation) => clientName(run, operation));
  const mentioned = new Set([...featured, ...selected.map((one) => clientName(run, one)), ...events.flatMap(({ node, peer }) => [node, peer])]);
  const isNeeded = (/** @type {ClientLane} */ lane) =>
    mentioned.has(lane.name) || (lane.isShared && selected.some((operation) => lane.operations.includes(operation)));
  const room = available - plotsTop;
  const laneCount = lanes.length + run.servers.length;
  const isCrowded = view.name === "steps"
    ? room / laneCount < LABELLED_DISTANCE * (run.isRecorded ? 1.5 : 1)
    : showsPlots && (room - PLOTS_HEIGHT_MIN) / laneCount < LANE_DISTANCE_MIN;
  const full = isCrowded ? lanes.filter(isNeeded) : lanes;
  const thin = isCrowded && showsPlots ? lanes.filter((lane) => !isNeeded(lane)) : [];
  // The first client lies above the servers, so that its messages do not cross those of the others.
  const above = run.servers.length > 0 && view.name === "steps" ? full.filter(({ name }) => name === featured[0]) : [];
  const names = [...above.map(({ name }) => name), ...run.servers, ...full.filter((lane) => !above.includes(lane)).map(({ name }) => name)];
  // The lanes and the plots share what is left after their least heights.
  const thinLeast = thin.length > 0 ? PLOTTED_DISTANCE_MIN / thin.length : 0;
  const spare = Math.max(0, room - PLOTS_HEIGHT_MIN - names.length * PLOTTED_DISTANCE_MIN - thin.length * thinLeast);
  const plotsHeight = showsPlots ? Math.min(PLOTS_HEIGHT_MAX, PLOTS_HEIGHT_MIN + spare * 0.45) : 0;
  const thinDistance = thin.length > 0 ? Math.min(PLOTTED_DISTANCE_MIN, thinLeast + (spare * 0.3) / thin.length) : 0;
  const top = plotsTop + plotsHeight;
  const fitting = (available - top - thin.length * thinDistance) / Math.max(1, names.length);
  const distance = clamped(fitting, view.name === "steps" && run.report.picture ? 30 : showsPlots ? PLOTTED_DISTANCE_MIN : LANE_DISTANCE_MIN, LANE_DISTANCE_MAX);
  const heights = new Map(names.map((name, index) => [name, top + (index + 0.5) * distance]));
  const thinTop = top + names.length * distance;
  thin.forEach(({ name }, index) => heights.set(name, thinTop + (index + 0.5) * thinDistance));
  const placed = (/** @type {ClientLane[]} */ own, /** @type {number} */ pixels) => own.map((lane) => ({ ...lane, y: heights.get(lane.name) ?? 0, distance: pixels }));
  return {
    intervalRows: intervals.map((row, index) => ({ ...row, y: AXIS_HEIGHT + (index + 0.5) * INTERVAL_ROW_HEIGHT })),
    plots: showsPlots ? plotLanes(plotsTop, top) : null,
    clients: [...placed(full, distance), ...placed(thin, thinDistance)],
    thinLanes: thin.map(({ name }) => name),
    heights,
    hiddenClients: lanes.length - full.length - thin.length,
    distance,
    top,
    height: Math.max(available, Math.floor(thinTop + thin.length * thinDistance)),
  };
}

/**
 * Divides a height between the two plots. The gaps leave room for the labels at the ends of their axes.
 * @param {number} top
 * @param {number} bottom
 * @returns {{ latency: PlotLane, throughput: PlotLane }}
 */
function plotLanes(top, bottom) {
  const middle = top + (bottom - top) * 0.58;
  return { latency: { top: top + 6, bottom: middle - 8 }, throughput: { top: middle + 8, bottom: bottom - 8 } };
}
