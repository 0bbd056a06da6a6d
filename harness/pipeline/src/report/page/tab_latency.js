// The tab "Latency": the latency of each operation and the throughput over the whole run, with the faults as bands.

import { block, html, svg, table } from "./elements.js";
import { clamped, duration, grouped, groupedBy, instant } from "./formats.js";
import { roundTimes } from "./scale.js";
import { rectangle } from "./sheet.js";

/** @typedef {import("./run.js").Run} Run */

/** The edges of the two plots, in the units of their drawing. */
const PLOT = { left: 66, right: 620, top: 8, bottom: 104, rateTop: 120, rateBottom: 146, width: 640, height: 166 };
const RATE_BINS = 100;
const FUNCTIONS_MAX = 50;

/**
 * @param {import("./selection.js").Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function latencyTab(screen, panel) {
  const { run } = screen;
  const x = (/** @type {number} */ time) => PLOT.left + ((time - run.start) / (run.end - run.start)) * (PLOT.right - PLOT.left);
  const label = "Latency of each operation, and successful operations per second";
  const plot = svg("svg", { id: "latency-chart", viewBox: `0 0 ${PLOT.width} ${PLOT.height}`, role: "img", "aria-label": label });
  for (const { start_us: start, end } of run.faults) plot.append(rectangle("struck", { left: x(start), right: x(end), top: PLOT.top, bottom: PLOT.rateBottom }));
  for (const time of roundTimes(run.start, run.end, (run.end - run.start) / 6)) {
    plot.append(svg("text", { class: "label tick", x: x(time), y: PLOT.height - 10 }, instant(time)));
  }
  const cursor = svg("path", { class: "now" });
  plot.append(...latencyDots(run, x), ...throughputBars(run), cursor);
  // The click then reaches the handler in `main.js`, which selects the target.
  plot.addEventListener("click", (click) => {
    const { left, width } = plot.getBoundingClientRect();
    const share = (((click.clientX - left) / width) * PLOT.width - PLOT.left) / (PLOT.right - PLOT.left);
    plot.dataset.target = `time=${Math.round(run.start + clamped(share, 0, 1) * (run.end - run.start))}`;
  });
  const key = html("p", "muted", "Blue: succeeded. Grey: failed. Purple: outcome unknown. Yellow: a fault is active.");
  panel.append(html("div", "columns", html("div", "block wide", plot), block("Latency of successful operations", percentileTable(run), key)));
  return () => cursor.setAttribute("d", `M${x(screen.moment.at)} ${PLOT.top}V${PLOT.rateBottom}`);
}

/**
 * Returns a logarithmic axis, and a dot for each operation that completed.
 * @param {Run} run
 * @param {(time: number) => number} x
 * @returns {SVGElement[]}
 */
function latencyDots(run, x) {
  const decade = (/** @type {?number} */ latency) => Math.log10(Math.max(1, latency ?? 1));
  const completed = run.operations.filter(({ latency }) => latency !== null);
  const high = Math.floor(completed.reduce((most, { latency }) => Math.max(most, decade(latency)), 0)) + 1;
  const low = Math.floor(completed.reduce((least, { latency }) => Math.min(least, decade(latency)), high - 1));
  const y = (/** @type {number} */ exponent) => PLOT.bottom - ((exponent - low) / (high - low)) * (PLOT.bottom - PLOT.top);
  const axis = Array.from({ length: high - low + 1 }, (_, index) => low + index).flatMap((exponent) => [
    svg("path", { class: "grid", d: `M${PLOT.left} ${y(exponent)}H${PLOT.right}` }),
    svg("text", { class: "lane-name", x: PLOT.left - 6, y: y(exponent) }, duration(10 ** exponent)),
  ]);
  const dots = [...groupedBy(completed, ({ outcome }) => outcome)].map(([outcome, operations]) => {
    const places = new Set(operations.map(({ start, latency }) => `M${Math.round(x(start))} ${Math.round(y(decade(latency)))}h0`));
    return svg("path", { class: `dots ${outcome}`, d: [...places].join("") });
  });
  return [...axis, ...dots];
}

/**
 * @param {Run} run
 * @returns {SVGElement[]}
 */
function throughputBars({ operations, start, end }) {
  const counts = new Uint32Array(RATE_BINS);
  for (const operation of operations) {
    if (operation.outcome === "ok") counts[Math.min(RATE_BINS - 1, Math.floor(((operation.end - start) / (end - start)) * RATE_BINS))] += 1;
  }
  const most = Math.max(1, ...counts);
  const width = (PLOT.right - PLOT.left) / RATE_BINS;
  const bars = [...counts].map((count, bin) => `M${PLOT.left + bin * width} ${PLOT.rateBottom}v${(count / most) * (PLOT.rateTop - PLOT.rateBottom)}h${width - 1}V${PLOT.rateBottom}z`);
  const rate = Math.round((most * RATE_BINS * 1e6) / (end - start));
  return [svg("path", { class: "rate", d: bars.join("") }), svg("text", { class: "lane-name", x: PLOT.left - 6, y: PLOT.rateTop + 4 }, `${grouped(rate)}/s`)];
}

/**
 * @param {Run} run
 * @returns {HTMLElement}
 */
function percentileTable(run) {
  const succeeded = run.operations.filter(({ outcome, latency }) => outcome === "ok" && latency !== null);
  const rows = [...groupedBy(succeeded, ({ name }) => name)].slice(0, FUNCTIONS_MAX).map(([name, operations]) => {
    const sorted = Float64Array.from(operations, ({ latency }) => latency ?? 0).sort();
    // The nearest rank is always a latency that occurred.
    return [name, ...[0.5, 0.95, 0.99, 1].map((share) => duration(sorted[Math.ceil(share * sorted.length) - 1]))];
  });
  return table("latency-table", ["function", "p50", "p95", "p99", "max"], rows, 1);
}
