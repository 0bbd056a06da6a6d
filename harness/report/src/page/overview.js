// The strip above the diagram: the whole run with its faults, leaders and operations, and the part that is shown below.

import { byId, svg } from "./elements.js";
import { clamped, duration } from "./formats.js";
import { failingStep } from "./selection.js";
import { rectangle } from "./sheet.js";

const OVERVIEW_HEIGHT = 30;
/** The pixels of one bar in the histogram of operations. */
const OVERVIEW_BIN = 3;
/** The least number of operations that make a histogram. */
const HISTOGRAM_OPERATIONS_MIN = 50;

/** The histogram, which is computed again only if the width changes. */
let histogram = { key: "", path: "" };

/**
 * @param {import("./sheet.js").Sheet} sheet
 * @param {number} width
 * @returns {void}
 */
export function drawOverview(sheet, width) {
  const { run, left, right, screen } = sheet;
  const x = (/** @type {number} */ time) => left + clamped((time - run.start) / (run.end - run.start), 0, 1) * (right - left);
  /** @type {(className: string, start: number, end: number, top: number, bottom: number) => SVGElement} */
  const band = (className, start, end, top, bottom) => rectangle(className, { left: x(start), right: Math.max(x(end), x(start) + 2), top, bottom });
  if (histogram.key !== `${left} ${right}`) histogram = { key: `${left} ${right}`, path: histogramPath(run, x) };
  const name = "overview";
  const failure = failingStep(screen.steps);
  const [from, to] = [x(sheet.start), x(sheet.end)];
  const strip = svg("svg", { viewBox: `0 0 ${width} ${OVERVIEW_HEIGHT}`, "aria-hidden": "true" },
    svg("text", { class: "lane-name", x: left - 8, y: run.isTimed ? 9 : 15 }, name),
    svg("text", { class: "lane-name", x: left - 8, y: 22 }, run.isTimed ? duration(run.end - run.start) : ""),
    band("track", run.start, run.end, 2, OVERVIEW_HEIGHT - 2),
    svg("path", { class: "histogram", d: histogram.path }));
  for (const cut of run.cuts) strip.append(band("gap", cut.start_us, cut.end_us, 14, OVERVIEW_HEIGHT - 2));
  for (const fault of run.faults) strip.append(band("fault", fault.start_us, fault.end, 3, 8));
  const leaderships = run.spans.filter(({ kind }) => kind === "leader").map(({ start, end }) => `M${x(start)} 10H${x(end)}v3H${x(start)}z`);
  strip.append(svg("path", { class: "span leader", d: leaderships.join("") }));
  strip.append(
    rectangle("window", { left: from - 2, right: to + 2, top: 1, bottom: OVERVIEW_HEIGHT - 1 }),
    svg("path", { class: "now", d: `M${x(screen.moment.at)} 2V${OVERVIEW_HEIGHT - 2}` }));
  if (failure) strip.append(svg("text", { class: "label wrong", x: Math.min(x(failure.at) + 7, right + 5), y: 19 }, "✗"));
  const words = "shown below";
  if (to - from < (right - left) * 0.8) {
    const side = from - left > right - to ? from - 48 : to + 48;
    strip.append(svg("text", { class: "label muted", x: side, y: 20 }, side < from ? `${words} ▸` : `◂ ${words}`));
  }
  byId("overview").replaceChildren(strip);
}

/**
 * @param {import("./run.js").Run} run
 * @param {(time: number) => number} x
 * @returns {string}
 */
function histogramPath(run, x) {
  if (run.operations.length < HISTOGRAM_OPERATIONS_MIN) return "";
  const counts = new Uint32Array(Math.max(0, Math.ceil(x(run.end) / OVERVIEW_BIN)) + 1);
  for (const { start } of run.operations) counts[Math.floor(x(start) / OVERVIEW_BIN)] += 1;
  const most = Math.max(...counts);
  const bars = [...counts].map((count, bin) => (count > 0 ? `M${(bin + 0.5) * OVERVIEW_BIN} ${OVERVIEW_HEIGHT - 3}v${-2 - (10 * count) / most}` : ""));
  return bars.join("");
}
