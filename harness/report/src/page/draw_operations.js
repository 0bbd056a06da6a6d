// Draws the clients' operations, and the rows of faults and annotations.

import { svg } from "./elements.js";
import { clamped, elided, firstIndex, withOutcome } from "./formats.js";
import { standsFor } from "./rows.js";
import { clientName } from "./run.js";
import { operationsOf } from "./selection.js";
import { fitted, pointsAround, rectangle, textWidth } from "./sheet.js";

/** @typedef {import("./sheet.js").Sheet} Sheet */
/** @typedef {import("./data.js").Operation} Operation */

/** The maximum number of bars in a lane that are drawn one by one. Beyond it, the bars of every lane are merged. */
const LANE_BARS_MAX = 150;
/** The maximum length of an operation's label, and of one read or write of a transaction, in characters. */
const BAR_CHARS_MAX = 44;
const PART_CHARS_MAX = 26;
/** The pixels on each side of a label in a bar. */
const BAR_PADDING = 7;
/** The least width of a bar that can hold a shortened label. */
const LEGIBLE_BAR_PIXELS_MIN = 80;

/**
 * Returns the labels in the bar of an operation that the steps mention: one, or one for each read and write.
 * @param {import("./run.js").Run} run
 * @param {Operation} operation
 * @returns {string[]}
 */
function barLabels(run, operation) {
  const { operations, wrong } = run.report.witness;
  const witness = operations.find(({ id }) => id === operation.id);
  const cross = wrong.includes(operation.id) ? "✗ " : "";
  // Only a proof refers to operations by name.
  const name = witness && !run.report.picture ? `${witness.name}: ` : "";
  if (!witness?.parts.length) return [cross + name + withOutcome({ ...operation, text: elided(operation.text, BAR_CHARS_MAX) })];
  const parts = witness.parts.map((part) => elided(part, PART_CHARS_MAX));
  const last = withOutcome({ ...operation, text: parts.pop() ?? "" });
  return [...parts, last].map((part, index) => (index === 0 ? cross + name + part : part));
}

/**
 * Returns the pixels that the labels of an operation need.
 * @param {import("./run.js").Run} run
 * @param {Operation} operation
 * @returns {number}
 */
export function barWidth(run, operation) {
  return barLabels(run, operation).reduce((sum, label) => sum + textWidth(label) + 2 * BAR_PADDING, 1);
}

/**
 * @param {Sheet} sheet
 * @returns {void}
 */
export function drawOperations(sheet) {
  const { run, screen, layout } = sheet;
  const marked = new Set([...run.featured, ...operationsOf(run, screen.moment)]);
  const lanes = layout.clients.map((lane) => {
    const first = firstIndex(lane.latestEnds, (end) => end >= sheet.start);
    const last = firstIndex(lane.operations, ({ start }) => start > sheet.end);
    const height = clamped(lane.distance - (lane.distance < 18 ? 1 : 5), 2, 24);
    return { y: lane.y, height, visible: lane.operations.slice(first, last).filter(({ end }) => end >= sheet.start) };
  });
  const labelled = lanes.flatMap(({ y, height, visible }) => visible.filter((operation) => marked.has(operation)).map((operation) => {
    const box = sheet.box(operation, y, height);
    sheet.taken.push(box);
    return { operation, box };
  }));
  for (const { operation, box } of labelled) drawMarkedBar(sheet, operation, box);
  const isDense = lanes.some(({ visible }) => visible.length > LANE_BARS_MAX);
  for (const { y, height, visible } of lanes) {
    const faintHeight = Math.max(height - 4, Math.min(height, 6));
    const faint = visible.filter((operation) => !marked.has(operation));
    if (isDense || height < 8) drawMerged(sheet, faint, y, faintHeight);
    else for (const operation of faint) drawFaintBar(sheet, operation, sheet.box(operation, y, faintHeight));
  }
}

/**
 * @param {Sheet} sheet
 * @param {Operation} operation
 * @param {import("./sheet.js").Box} box
 * @returns {void}
 */
function drawMarkedBar(sheet, operation, box) {
  const { run } = sheet;
  const role = run.report.witness.wrong.includes(operation.id) ? "wrong" : "involved";
  const current = operation === sheet.screen.moment.operation ? " current" : "";
  const title = `${clientName(run, operation)}: ${withOutcome(operation)}`;
  sheet.add("marked", rectangle(`operation ${role} ${operation.outcome}${current}`, box), `operation=${operation.id}`, title);
  const labels = barLabels(run, operation);
  const y = (box.top + box.bottom) / 2;
  const stretch = (box.right - box.left) / (barWidth(run, operation) - 1);
  /** @type {import("./sheet.js").Box[]} */
  const parts = [];
  sheet.bars.set(operation.id, { ...box, parts });
  if (stretch < 0.95) {
    const text = elided(labels.join(", "), 2 * BAR_CHARS_MAX);
    // The numbers and arrows of a proof need the room above and below its bars.
    const isInProof = sheet.screen.steps === sheet.screen.proof && box.right - box.left > LEGIBLE_BAR_PIXELS_MIN;
    const beside = sheet.label(role, text, (width) => pointsAround(box, width, sheet).filter((point) => point.y === y || !isInProof));
    if (!beside) sheet.write(`inside ${role}`, fitted(text, box.right - box.left - 4), { x: (box.left + box.right) / 2, y });
    return;
  }
  for (const label of labels) {
    const left = parts.at(-1)?.right ?? box.left;
    const right = left + (textWidth(label) + 2 * BAR_PADDING) * stretch;
    if (parts.length > 0) sheet.add("marked", svg("path", { class: `divider ${role}`, d: `M${left} ${box.top}V${box.bottom}` }));
    parts.push({ ...box, left, right });
    sheet.write(`inside ${role}`, label, { x: (left + right) / 2, y });
  }
}

/**
 * @param {Sheet} sheet
 * @param {Operation} operation
 * @param {import("./sheet.js").Box} box
 * @returns {void}
 */
function drawFaintBar(sheet, operation, box) {
  const words = withOutcome(operation);
  sheet.add("faint", rectangle(`operation plain ${operation.outcome}`, box), `operation=${operation.id}`, `${clientName(sheet.run, operation)}: ${words}`);
  sheet.bars.set(operation.id, { ...box, parts: [] });
  // Beside the steps of a run, the labels of other operations would only distract.
  if (sheet.screen.view.name === "steps" && sheet.run.report.picture && sheet.run.featured.length > 0) return;
  const centre = { x: (box.left + box.right) / 2, y: (box.top + box.bottom) / 2 };
  const room = box.right - box.left - 6;
  // In the view with the plots, parts of labels would only be noise.
  const isLegible = sheet.layout.plots ? box.bottom - box.top >= 12 && textWidth(words) <= room : room > 24;
  if (isLegible) sheet.label("inside muted", fitted(words, room), () => [centre]);
}

/**
 * Draws many operations as one shape per outcome, in which bars that touch are joined.
 * @param {Sheet} sheet
 * @param {Operation[]} operations
 * @param {number} y
 * @param {number} height
 * @returns {void}
 */
function drawMerged(sheet, operations, y, height) {
  for (const outcome of ["ok", "fail", "info"]) {
    /** @type {{ left: number, right: number }[]} */
    const stretches = [];
    let covered = -Infinity;
    for (const operation of operations) {
      if (operation.outcome !== outcome || operation.end <= covered) continue;
      const { left, right } = sheet.box(operation, y, height);
      const last = stretches.at(-1);
      if (last && left <= last.right) last.right = Math.max(last.right, right);
      else stretches.push({ left, right });
      covered = sheet.timeAt(right);
    }
    const d = stretches.map(({ left, right }) => `M${left} ${y - height / 2}H${right}v${height}H${left}z`).join("");
    if (d) sheet.add("faint", svg("path", { class: `operation merged plain ${outcome}`, d }));
  }
}

/**
 * Draws the faults and annotations in their rows, and tints the lanes of the servers that a fault targets.
 * @param {Sheet} sheet
 * @returns {void}
 */
export function drawIntervals(sheet) {
  for (const { y, intervals } of sheet.layout.intervalRows) {
    let covered = -Infinity;
    const drawn = intervals.filter((interval) => sheet.shows(interval)).flatMap((interval) => {
      const box = sheet.box(interval, y, 17);
      const isCurrent = standsFor(interval, sheet.screen.moment.target);
      // A bar that adds less than a pixel to its row is left out.
      if (box.right < covered + 1 && box.right - box.left <= 2 && !isCurrent) return [];
      covered = box.right;
      const bar = rectangle(`${interval.note ? "note" : "fault"}${isCurrent ? " current" : ""}`, box);
      if (CSS.supports("color", interval.note?.background_color ?? "")) bar.style.fill = interval.note?.background_color ?? "";
      sheet.add("marked", bar, interval.target, interval.text);
      return [{ interval, box }];
    });
    drawn.forEach(({ interval, box }, index) => {
      // The number of a step sticks out of its fault.
      const gap = sheet.isFree({ ...box, left: box.right, right: box.right + 4 }) ? 5 : 12;
      const inside = box.right - box.left - 8;
      const before = box.left - (drawn[index - 1]?.box.right ?? sheet.left) - gap;
      const after = (drawn[index + 1]?.box.left ?? sheet.right) - box.right - gap;
      const room = Math.max(inside, before, after);
      if (room < 20) return;
      const text = intervalLabel(sheet, interval, room);
      const label = sheet.label(interval.note ? "inside" : "inside of-fault", text, (width) => [
        ...(width <= inside ? [box.left + 4 + width / 2, Math.min(box.left + 14 + width / 2, box.right - 4 - width / 2)] : []),
        ...(width <= after ? [box.right + gap + width / 2] : []),
        ...(width <= before ? [box.left - gap - width / 2] : []),
      ].map((x) => ({ x, y })));
      if (label && textWidth(text) <= inside && CSS.supports("color", interval.note?.text_color ?? "")) label.style.fill = interval.note?.text_color ?? "";
    });
  }
  for (const { start_us: start, end, targets } of sheet.run.faults) {
    const heights = sheet.shows({ start, end }) ? targets.flatMap((name) => sheet.layout.heights.get(name) ?? []) : [];
    for (const y of heights) sheet.add("ground", rectangle("struck", sheet.box({ start, end }, y, Math.min(22, sheet.layout.distance))));
  }
}

/**
 * Returns the label of a fault or an annotation. A fault shows its kind unless the view of the steps has room for its
 * whole description, because a part of that says nothing.
 * @param {Sheet} sheet
 * @param {import("./rows.js").Interval} interval
 * @param {number} room
 * @returns {string}
 */
function intervalLabel(sheet, { text, kind }, room) {
  if (!kind) return fitted(text, room);
  return sheet.screen.view.name === "steps" && textWidth(text) <= room ? text : kind;
}
