// Draws latency and throughput as lanes of the diagram, with a colour for each kind of operation.

import { svg } from "./elements.js";
import { clamped, duration, grouped, groupedBy } from "./formats.js";
import { roundTimes } from "./scale.js";

/** @typedef {import("./sheet.js").Sheet} Sheet */
/** @typedef {import("./rows.js").PlotLane} PlotLane */
/** @typedef {{ name: string, className: string, operations: import("./data.js").Operation[] }} Series */
/** @typedef {{ series: Series[], low: number, high: number }} Plots `low` and `high` are the decades of the latency axis. */

/** The number of colours. Rarer kinds of operations share the last one. */
const SERIES_MAX = 5;
/** The least number of operations for which the plots of a history say anything. Its times may be mere counters. */
const RECORDED_OPERATIONS_MIN = 20;
/** The range for the number of bars of throughput before their length is rounded up, and the operations that an average bar should have. */
const BINS_MIN = 60;
const BINS_MAX = 150;
const OPERATIONS_PER_BIN = 6;
/** Bars are cut off at this multiple of the upper quartile, so that a burst such as the final reads does not flatten the rest. */
const BURST_FACTOR = 2;
/** The least number of bars that show what is usual. */
const USUAL_BARS_MIN = 12;
/** The number of operations up to which their dots are large. */
const LARGE_DOTS_MAX = 100;
/** The least pixels between two labels of the latency axis. */
const DECADE_LABEL_DISTANCE = 13;

/**
 * Returns the data of the plots, or `null` if the run has none.
 * @param {import("./run.js").Run} run
 * @returns {?Plots}
 */
export function plotsOf(run) {
  const completed = run.operations.filter(({ latency }) => latency !== null);
  if (run.report.clock !== "timed" || completed.length < (run.isRecorded ? RECORDED_OPERATIONS_MIN : 1)) return null;
  const kinds = [...groupedBy(completed, ({ name }) => name)].sort(([, left], [, right]) => right.length - left.length);
  const rare = kinds.length > SERIES_MAX ? kinds.splice(SERIES_MAX - 1) : [];
  // In the order of their names, the kinds have the same colours in a run and in its shrunk version.
  kinds.sort(([left], [right]) => (left < right ? -1 : 1));
  if (rare.length > 0) kinds.push(["other operations", rare.flatMap(([, operations]) => operations)]);
  const high = Math.floor(completed.reduce((most, { latency }) => Math.max(most, decadeOf(latency)), 0)) + 1;
  // An operation that took no time would stretch the axis down to a microsecond. It lies on the lower edge instead.
  const low = Math.floor(completed.reduce((least, { latency }) => (latency ? Math.min(least, decadeOf(latency)) : least), high - 1));
  return { series: kinds.map(([name, operations], index) => ({ name, className: `series-${index}`, operations })), low, high };
}

/**
 * @param {?number} latency
 * @returns {number}
 */
function decadeOf(latency) {
  return Math.log10(Math.max(1, latency ?? 1));
}

/**
 * Draws both plots, if the layout has room for them, and returns the labels of their axes, which lie left of the lanes.
 * @param {Sheet} sheet
 * @param {?Plots} plots
 * @returns {SVGElement[]}
 */
export function drawPlots(sheet, plots) {
  if (!plots || !sheet.layout.plots) return [];
  const { latency, throughput } = sheet.layout.plots;
  const bands = sheet.run.faults.map(({ start_us: start, end }) => ({ start, end })).filter((fault) => sheet.shows(fault)).map((fault) => {
    const { left, right } = sheet.box(fault, 0, 0);
    return `M${left} ${latency.top - 4}H${right}V${throughput.bottom}H${left}z`;
  });
  if (bands.length > 0) sheet.add("ground", svg("path", { class: "faulty", d: bands.join("") }));
  return [...drawLatency(sheet, plots, latency), ...drawThroughput(sheet, plots, throughput)];
}

/**
 * Draws a horizontal line of a plot, and returns its label.
 * @param {Sheet} sheet
 * @param {number} y
 * @param {string} text
 * @param {boolean} isBase
 * @returns {SVGElement}
 */
function level(sheet, y, text, isBase) {
  sheet.add("ground", svg("path", { class: isBase ? "lane" : "grid", d: `M${sheet.left} ${y}H${sheet.right}` }));
  return svg("text", { class: "lane-name level", x: sheet.left - 8, y }, text);
}

/**
 * @param {Sheet} sheet
 * @param {PlotLane} lane
 * @param {string} text
 * @returns {void}
 */
function writePlotTitle(sheet, { top, bottom }, text) {
  sheet.write("plot-title", text, { x: sheet.left + 4, y: top + 4 });
  sheet.taken.push({ left: sheet.left, right: sheet.right, top, bottom });
}

/**
 * Draws a mark for each operation at its start, on a logarithmic axis: a dot if it succeeded, and otherwise a cross.
 * @param {Sheet} sheet
 * @param {Plots} plots
 * @param {PlotLane} lane
 * @returns {SVGElement[]}
 */
function drawLatency(sheet, { series, low, high }, lane) {
  const decadeHeight = (lane.bottom - lane.top) / (high - low);
  const y = (/** @type {number} */ decade) => lane.bottom - Math.max(0, decade - low) * decadeHeight;
  const pixelsPerTime = (sheet.right - sheet.left) / (sheet.end - sheet.start);
  const size = series.reduce((sum, { operations }) => sum + operations.length, 0) <= LARGE_DOTS_MAX ? " few" : "";
  for (const { className, operations } of series) {
    const visible = operations.filter(({ start }) => sheet.start <= start && start <= sheet.end);
    for (const [hasSucceeded, own] of groupedBy(visible, ({ outcome }) => outcome === "ok")) {
      const places = new Set(own.map(({ start, latency }) => `M${Math.round(sheet.left + (start - sheet.start) * pixelsPerTime)} ${Math.round(y(decadeOf(latency)))}`));
      const mark = hasSucceeded ? "h0" : "m-2.5 -2.5l5 5m0 -5l-5 5";
      sheet.add("faint", svg("path", { class: `${hasSucceeded ? "dots" : "crosses"} ${className}${size}`, d: [...places].map((place) => place + mark).join("") }));
    }
  }
  writePlotTitle(sheet, lane, "latency");
  const labelEvery = Math.ceil(DECADE_LABEL_DISTANCE / decadeHeight);
  return Array.from({ length: high - low + 1 }, (_, index) => level(sheet, y(low + index), index % labelEvery === 0 ? duration(10 ** (low + index)) : "", index === 0));
}

/**
 * Draws the successful operations per second as stacked bars, each of which counts those that ended in its interval.
 * @param {Sheet} sheet
 * @param {Plots} plots
 * @param {PlotLane} lane
 * @returns {SVGElement[]}
 */
function drawThroughput(sheet, { series }, lane) {
  const ends = series.map(({ operations }) => operations.filter(({ outcome, end }) => outcome === "ok" && sheet.start <= end && end <= sheet.end).map(({ end }) => end));
  const wanted = clamped(ends.reduce((sum, own) => sum + own.length, 0) / OPERATIONS_PER_BIN, BINS_MIN, BINS_MAX);
  const edges = roundTimes(sheet.start, sheet.end, (sheet.end - sheet.start) / wanted);
  const binLength = edges.length > 1 ? edges[1] - edges[0] : sheet.end - sheet.start;
  /** @type {Map<number, number>} The height of each bar so far. */
  const totals = new Map();
  const stacks = ends.map((own) => [...groupedBy(own, (end) => Math.floor(end / binLength))].map(([bin, { length }]) => {
    const below = totals.get(bin) ?? 0;
    totals.set(bin, below + length);
    return { bin, below, above: below + length };
  }));
  const counts = [...totals.values()].sort((left, right) => left - right);
  const peak = counts.at(-1) ?? 1;
  const most = counts.length < USUAL_BARS_MIN ? peak : Math.min(peak, BURST_FACTOR * counts[Math.floor(0.75 * counts.length)]);
  const y = (/** @type {number} */ count) => lane.bottom - Math.min(1, count / most) * (lane.bottom - lane.top);
  stacks.forEach((bars, index) => {
    const d = bars.map(({ bin, below, above }) => `M${sheet.x(bin * binLength)} ${y(below)}V${y(above)}H${sheet.x((bin + 1) * binLength) - 1}V${y(below)}z`);
    sheet.add("faint", svg("path", { class: `rate ${series[index].className}`, d: d.join("") }));
  });
  writePlotTitle(sheet, lane, "throughput");
  const rate = (/** @type {number} */ count) => {
    const perSecond = (count * 1e6) / binLength;
    return `${perSecond < 10 ? Number(perSecond.toPrecision(2)) : grouped(Math.round(perSecond))}/s`;
  };
  for (const [bin, count] of totals) {
    if (count > most) sheet.add("marked", svg("path", { class: "cut", d: `M${sheet.x(bin * binLength)} ${lane.top + 6}L${sheet.x((bin + 1) * binLength)} ${lane.top + 3}` }));
  }
  if (peak > most) sheet.notes.add(`Throughput peaks at ${rate(peak)}, above its axis.`);
  return [level(sheet, lane.top, rate(most), false), level(sheet, lane.bottom, "0/s", true)];
}
