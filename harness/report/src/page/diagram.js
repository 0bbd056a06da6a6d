// The one drawing of time. It opens on the steps, and zooms from the whole run down to single messages.

import { cutLabel, cutSentence } from "./cuts.js";
import { barWidth, drawIntervals, drawOperations } from "./draw_operations.js";
import { drawPlots, plotsOf } from "./draw_plots.js";
import { drawProof } from "./draw_proof.js";
import { drawMessages, drawServers, drawStepNumbers, mentionedMessages } from "./draw_servers.js";
import { byId, html, reveal, svg } from "./elements.js";
import { clamped, elided, firstIndex, groupedBy, instant, plural } from "./formats.js";
import { drawOverview } from "./overview.js";
import { AXIS_HEIGHT, clientLanes, intervalRows, layOut } from "./rows.js";
import { elasticScale, linearScale, placeOf, roundTimes } from "./scale.js";
import { BADGE_RADIUS, Sheet, fitted, rectangle, textWidth } from "./sheet.js";

/** @typedef {import("./selection.js").Screen} Screen */

/** The maximum number of faults, leader changes, messages or other operations that the scale of the steps makes room for. */
const CONTEXT_MAX = 24;
/** The share of the width that it needs down to which the scale of the steps is squeezed. Below that, it scrolls. */
const SQUEEZE_MIN = 0.8;
const TICK_DISTANCE = 74;

/** @type {Record<string, string>} */
const CLOCK_NOTES = {
  "unitless": "The history does not name the unit of its times, so they are shown as written.",
  "ordered": "The history has no times: left to right is only the order of its events.",
  "one-event": "The history has one event per operation: a bar shows when the operation may have run.",
  "per-process": "The history has no times: only the order within each process is known.",
};

/** The entries of the legend: the shapes that need one, the class of its sample, and its words. */
const LEGEND = [
  [".wrong", "wrong", "what is wrong"],
  [".operation.involved, .message.involved", "involved", "mentioned in the steps"],
  [".operation.plain, .message.plain", "plain", "other activity"],
  [".operation.info", "unknown", "outcome unknown"],
  [".operation.fail", "failed", "failed"],
  [".span.leader", "leader", "leader"],
  [".span.down, .span.paused", "down", "down or paused"],
  [".crosses", "cross", "did not succeed"],
  [".struck, .faulty", "struck", "under a fault"],
  [".gap", "gap", "events missing"],
  [".lost", "lost", "lost message"],
  [".related", "related", "causally related to the selection"],
  [".passing", "passing", "only in the passing run"],
  [".point", "point", "linearization point (where the operation can take effect)"],
];

export class Diagram {
  /** @param {Screen} screen */
  constructor(screen) {
    this.screen = screen;
    this.box = byId("diagram");
    this.lanes = clientLanes(screen.run);
    this.intervals = intervalRows(screen.run);
    this.plots = plotsOf(screen.run);
    this.mentioned = mentionedMessages(screen);
    const names = [...screen.run.servers, ...[...this.lanes, ...this.intervals].map(({ name }) => name), "overview", ...(this.plots ? ["100,000/s"] : [])];
    this.left = Math.min(130, Math.max(...names.map(textWidth))) + 18;
    this.right = 0;
    this.scales = { run: linearScale(screen.run), steps: linearScale(screen.run) };
    /** @type {?Sheet} The latest drawing. */
    this.sheet = null;
    this.drawnSize = "";
    // If the steps show every operation of a history, an overview adds nothing.
    byId("overview").hidden = screen.run.isRecorded && screen.run.featured.length === screen.run.operations.length && this.intervals.length === 0;
    this.measure();
  }

  /** @returns {string} */
  size() {
    return `${this.box.clientWidth} ${this.box.clientHeight}`;
  }

  /**
   * Fits the scales to the width of the pane.
   * @returns {void}
   */
  measure() {
    this.right = Math.max(this.left + 100, this.box.clientWidth - 12);
    if (this.screen.steps.length > 0) this.scales.steps = scaleOfSteps(this.screen, this.mentioned, this.right - this.left);
  }

  /**
   * Shows the steps, or the whole run.
   * @param {"steps" | "run"} name
   * @returns {void}
   */
  open(name) {
    const share = Math.min(1, (this.right - this.left) / (SQUEEZE_MIN * this.scales[name].pixels));
    // A proof is one argument, so it is always shown whole, with shorter labels if need be.
    const length = share < 1 && this.screen.steps !== this.screen.proof ? share * SQUEEZE_MIN : 1;
    const from = clamped(placeOf(this.scales[name], this.screen.moment.at) - length * 0.7, 0, 1 - length);
    this.screen.view = { name, from, to: from + length };
  }

  /**
   * Moves the view if the selection lies outside it.
   * @returns {void}
   */
  follow() {
    const { view, moment, run } = this.screen;
    const place = placeOf(this.scales[view.name], moment.at);
    if (view.from <= place && place <= view.to) return;
    if (view.name === "run" || (place >= 0 && place <= 1)) return this.move(place - (view.to - view.from) / 2, view.to - view.from);
    this.showAround(moment.at, Math.max(run.isTimed && !run.isRecorded ? 60_000 : 0, 6 * ((moment.operation?.end ?? moment.at) - moment.at)));
  }

  /**
   * Shows a time to scale, with at least `length` of the run around it.
   * @param {number} time
   * @param {number} length
   * @returns {void}
   */
  showAround(time, length) {
    const { run } = this.screen;
    const share = Math.max(length / (run.end - run.start), run.isRecorded ? 30 / Math.max(30, run.operations.length) : 0.002);
    this.screen.view = { ...this.screen.view, name: "run" };
    this.move(placeOf(this.scales.run, time) - share / 2, share);
  }

  /**
   * Sets the visible places, as far as the run has them.
   * @param {number} from
   * @param {number} length
   * @returns {void}
   */
  move(from, length) {
    const { run, view } = this.screen;
    const scale = this.scales[view.name];
    const [first, last] = [Math.min(0, placeOf(scale, run.start)), Math.max(1, placeOf(scale, run.end))];
    const kept = Math.min(length, last - first);
    const start = clamped(from, first, last - kept);
    this.screen.view = { name: view.name, from: start, to: start + kept };
  }

  /**
   * Zooms around a pixel, by default that of the selection.
   * @param {number} factor Below 1 to zoom in.
   * @param {number} [x]
   * @returns {void}
   */
  zoom(factor, x = this.sheet?.x(this.screen.moment.at) ?? this.left) {
    const { from, to } = this.screen.view;
    // Two events are never closer than a fraction of a microsecond.
    if (factor < 1 && this.sheet && this.sheet.end - this.sheet.start < 2) return;
    const share = clamped((x - this.left) / (this.right - this.left), 0, 1);
    this.move(from + share * (to - from) * (1 - factor), (to - from) * factor);
  }

  /**
   * Returns what a click at a point selects, if no shape is there: an operation in a crowded lane, or the time.
   * @param {number} x
   * @param {number} y
   * @returns {string}
   */
  targetAt(x, y) {
    const sheet = /** @type {Sheet} */ (this.sheet);
    const lane = sheet.layout.clients.find((candidate) => Math.abs(candidate.y - y) <= Math.min(10, candidate.distance / 2));
    const operation = lane?.operations[firstIndex(lane.operations, ({ start }) => start > sheet.timeAt(x + 1)) - 1];
    return operation && sheet.x(operation.end) >= x - 2 ? `operation=${operation.id}` : `time=${Math.round(sheet.timeAt(x))}`;
  }

  /** @returns {void} */
  draw() {
    const { screen, box } = this;
    const layout = layOut(screen, this.lanes, this.intervals, this.plots !== null, box.clientHeight);
    const sheet = new Sheet(screen, this.scales[screen.view.name], layout, this.left, this.right);
    this.sheet = sheet;
    this.drawnSize = this.size();
    // What is drawn first has the first choice of a place for its label.
    drawAxis(sheet);
    const levels = drawPlots(sheet, this.plots);
    drawStepNumbers(sheet);
    drawOperations(sheet);
    drawProof(sheet);
    drawIntervals(sheet);
    drawServers(sheet);
    drawMessages(sheet, this.mentioned);
    drawCuts(sheet);
    const width = this.right + 12;
    const viewport = { x: this.left, width: this.right - this.left + 6, height: layout.height };
    const lanes = svg("svg", { ...viewport, viewBox: `${viewport.x} 0 ${viewport.width} ${viewport.height}` }, ...Object.values(sheet.layers));
    box.replaceChildren(svg("svg", { viewBox: `0 0 ${width} ${layout.height}`, "aria-hidden": "true" }, lanes, ...laneNames(sheet), ...levels));
    drawOverview(sheet, width);
    drawLegend(sheet, box, this.plots);
    for (const name of ["steps", "run"]) byId(`view-${name}`).setAttribute("aria-pressed", String(screen.view.name === name));
  }

  /**
   * Scrolls to the lane of the selection, if there are more lanes than fit.
   * @returns {void}
   */
  revealSelection() {
    reveal(this.box, this.box.querySelector(".current"));
  }
}

/**
 * Returns the scale that makes room for the steps, their operations and messages, and the faults and elections among them.
 * @param {Screen} screen
 * @param {import("./run.js").Message[]} mentioned
 * @param {number} width
 * @returns {import("./scale.js").Scale}
 */
function scaleOfSteps({ run, steps }, mentioned, width) {
  const together = groupedBy(steps.filter(({ hasTime }) => hasTime), ({ at, event }) => `${at} ${event?.node}`);
  const knots = [...together.values()].map((group) => ({ at: group[0].at, room: group.length * (2 * BADGE_RADIUS + 1) + 3 }));
  const room = run.report.picture ? 8 : 44;
  knots.push(...run.featured.flatMap(({ start, end }) => [{ at: start, room: 8 }, { at: end, room }]));
  if (knots.length === 0) knots.push({ at: steps[0].at, room });
  const first = Math.min(...knots.map(({ at }) => at));
  const last = Math.max(...knots.map(({ at }) => at));
  const isBetween = (/** @type {number} */ time) => first < time && time < last;
  const addFew = (/** @type {number[]} */ times, /** @type {number} */ pixels) => {
    const distinct = [...new Set(times)];
    if (distinct.length <= CONTEXT_MAX) knots.push(...distinct.map((at) => ({ at, room: pixels })));
  };
  // The few faults of a shrunk run matter even if they are over before the first step.
  const { meta, story: explanation, picture } = run.report;
  const isShrunk = picture !== null && (meta.shrunk_from !== null || explanation?.needs !== undefined) && run.faults.length <= 4;
  addFew(run.faults.flatMap(({ start_us: start, end }) => [start, end]).filter((time) => isBetween(time) || (isShrunk && time < last)), 16);
  addFew(run.spans.flatMap(({ start, end }) => [start, end]).filter(isBetween), 10);
  addFew(mentioned.flatMap(({ sending, end }) => [sending.at_us, end]), 8);
  const bars = run.featured.map((operation) => ({ ...operation, pixels: barWidth(run, operation) }));
  if (picture) {
    // What happens just before a step explains it.
    knots.push({ at: Math.max(0, first - 6000), room: 20 }, { at: last + 1000, room: 8 });
    return elasticScale(knots, bars, width, 1000);
  }
  const others = run.operations.filter(({ start, end }) => start < last && end > first);
  addFew(others.flatMap(({ start, end }) => [start, end]).filter(isBetween), 20);
  return elasticScale(knots, bars, width, (last - first) / knots.length || 1);
}

/**
 * Draws the lines of the lanes, the times, and the line at the selected moment.
 * @param {Sheet} sheet
 * @returns {void}
 */
function drawAxis(sheet) {
  const { layout, scale, run, screen } = sheet;
  for (const [name, y] of layout.heights) {
    if (!layout.thinLanes.includes(name)) sheet.add("ground", svg("path", { class: "lane", d: `M${sheet.left} ${y}H${sheet.right}` }));
  }
  const vertical = (/** @type {string} */ className, /** @type {number} */ time) =>
    sheet.add("ground", svg("path", { class: className, d: `M${sheet.x(time)} ${AXIS_HEIGHT - 4}V${layout.height}` }));
  const tick = (/** @type {string} */ className, /** @type {number} */ time) => {
    const x = sheet.x(time);
    const isInside = x >= sheet.left && x <= sheet.right;
    const pointsFor = (/** @type {number} */ width) => [{ x: clamped(x, sheet.left + width / 2 + 1, sheet.right - width / 2 - 1), y: 9 }];
    return run.isTimed && isInside && sheet.label(className, ` ${instant(time)} `, pointsFor);
  };
  if (screen.moment.step?.hasTime !== false) tick("tick current", screen.moment.at);
  const edges = [sheet.start, ...scale.times.filter((time) => sheet.start < time && time < sheet.end), sheet.end];
  const round = edges.slice(1).flatMap((end, index) => {
    const pixels = sheet.x(end) - sheet.x(edges[index]);
    const distance = Math.max(run.isRecorded ? 1 : 1000, ((end - edges[index]) * TICK_DISTANCE) / pixels);
    return pixels > 2 * TICK_DISTANCE ? roundTimes(edges[index], end, distance) : [];
  });
  const knots = screen.view.name === "steps" ? [...screen.steps.map(({ at }) => at), ...scale.times.slice(2, -2)] : [];
  for (const time of [...knots, ...round]) if (tick("tick", time)) vertical("grid", time);
  if (!run.isTimed) sheet.label("tick", "order of events →", (width) => [{ x: sheet.left + width / 2 + 2, y: 9 }]);
  // A step of a proof is an argument, and happens at no moment.
  if (screen.moment.step?.hasTime !== false) vertical("now", screen.moment.at);
}

/**
 * Shades the periods whose events are missing.
 * @param {Sheet} sheet
 * @returns {void}
 */
function drawCuts(sheet) {
  const { top, height, distance } = sheet.layout;
  for (const cut of sheet.run.cuts) {
    const period = { start: cut.start_us, end: cut.end_us };
    if (!sheet.shows(period)) continue;
    const box = sheet.box(period, (top + height) / 2, height - top);
    sheet.add("ground", rectangle("gap", box), undefined, cutSentence(cut));
    const x = (Math.max(box.left, sheet.left) + Math.min(box.right, sheet.right)) / 2;
    sheet.label("muted", cutLabel(cut), (width) => (width < box.right - box.left ? [1, 2, 3].map((lane) => ({ x, y: top + lane * distance })) : []));
  }
}

/**
 * Says what the times count from, if that is a date.
 * @param {import("./data.js").TimeOrigin} origin
 * @returns {string}
 */
function originNote(origin) {
  if (origin.kind !== "date") return "";
  const date = new Date(origin.unix_ms).toJSON()?.replace("T", " ").replace("Z", " UTC") ?? `${origin.unix_ms} ms after 1970`;
  return `Times count from ${date}${origin.assumed_unit ? `, if the numbers are Unix ${origin.assumed_unit}` : ""}.`;
}

/**
 * @param {Sheet} sheet
 * @returns {SVGElement[]}
 */
function laneNames({ layout, left, run }) {
  const lanes = [...layout.heights].map(([name, y]) => ({ name, y }));
  const thin = lanes.splice(lanes.length - layout.thinLanes.length);
  const rows = [...layout.intervalRows, ...lanes];
  if (thin.length > 0) {
    const name = thin.length === 1 ? thin[0].name : layout.clients.length > thin.length ? "others" : run.isRecorded ? "processes" : "clients";
    rows.push({ name, y: (thin[0].y + thin[thin.length - 1].y) / 2 });
  }
  return rows.map(({ name, y }) => {
    const className = run.servers.includes(name) ? "lane-name server" : "lane-name";
    return svg("text", { class: className, x: left - 8, y }, fitted(name, left - 10), svg("title", {}, name));
  });
}

/**
 * Explains the shapes that the drawing has, and says what it leaves out.
 * @param {Sheet} sheet
 * @param {HTMLElement} box
 * @param {?import("./draw_plots.js").Plots} plots
 * @returns {void}
 */
function drawLegend(sheet, box, plots) {
  const { run, layout, screen, notes } = sheet;
  const entries = LEGEND.filter(([selector, sample]) => box.querySelector(selector) && (sample !== "plain" || screen.steps.length > 0));
  const series = plots && layout.plots ? plots.series.map(({ name, className }) => ["", `series ${className}`, elided(name, 30)]) : [];
  byId("legend").replaceChildren(...[...series, ...entries].map(([, sample, words]) => html("li", "", html("span", `sample ${sample}`), words)));
  const { picture, witness, clock, origin } = run.report;
  const isTrace = (/** @type {import("./data.js").Cut} */ { kind }) => kind !== "left-out";
  const outside = screen.view.name === "steps" ? screen.steps.filter(({ at, hasTime }) => hasTime && !sheet.shows({ start: at, end: at })) : [];
  const sentences = [
    CLOCK_NOTES[clock],
    originNote(origin),
    run.isTimed && screen.view.name === "steps" ? "Time is not to scale." : "",
    outside.length > 0 ? `${plural(outside.length, "step")} out of view.` : "",
    ...notes,
    layout.hiddenClients > 0 ? `${plural(layout.hiddenClients, "other lane")} hidden.` : "",
    ...run.cuts.filter(isTrace).map(cutSentence),
    run.cuts.every(isTrace) ? "" : "Events far from the steps are left out.",
    !picture && witness.omitted > 0 ? `${plural(witness.omitted, "earlier operation")} of the proof not highlighted.` : "",
  ];
  byId("diagram-notes").textContent = sentences.filter(Boolean).join(" ");
}
