// Draws the checker's proof over the operations: the arrows of its cycle, its step numbers, and a legal order.

import { svg } from "./elements.js";
import { clamped, elided } from "./formats.js";
import { clientName } from "./run.js";
import { BADGE_RADIUS, arrowhead, boxAround } from "./sheet.js";

/** @typedef {import("./sheet.js").Sheet} Sheet */
/** @typedef {import("./sheet.js").Point} Point */
/** @typedef {import("./sheet.js").Box} Box */

const STATE_CHARS_MAX = 28;
const CURVE_SAMPLES = 40;
/** How far beyond the edge an arrow ends whose operation is out of view. */
const OUT_OF_VIEW_PIXELS = 40;
/** The points to try for the number and the label of an arrow, as shares of its length. */
const ARROW_SHARES = [0.5, 0.32, 0.68, 0.2, 0.8];

/**
 * Draws the proof if it is the list of steps, and otherwise only its selected arrow.
 * @param {Sheet} sheet
 * @returns {void}
 */
export function drawProof(sheet) {
  const { steps, proof, moment } = sheet.screen;
  const isListed = steps === proof;
  const arrows = sheet.run.report.witness.arrows.filter((arrow) => isListed || arrow === moment.step?.arrow);
  for (const step of isListed ? steps : []) {
    const bar = sheet.bars.get(step.operation?.id ?? -1);
    if (!bar) continue;
    const points = [0, 1, 2, 3].map((index) => ({ x: bar.left + BADGE_RADIUS + index * 20, y: bar.top - BADGE_RADIUS - 2 }));
    const last = points.map(({ x, y }) => ({ x: bar.right - (x - bar.left), y }));
    const candidates = step.isWrong ? last : points;
    sheet.badge(step, candidates.find((point) => sheet.isFree(boxAround(point, BADGE_RADIUS))) ?? candidates[0]);
  }
  if (isListed) drawLegalOrder(sheet);
  const curves = arrows.flatMap((arrow) => {
    const [from, to] = [arrow.from, arrow.to].map((id) => sheet.bars.get(id) ?? barOutOfView(sheet, sheet.run.operations[id]));
    if (!from || !to || (!sheet.bars.has(arrow.from) && !sheet.bars.has(arrow.to) && from.left === to.left)) return [];
    const isSequence = ["real-time", "process"].includes(arrow.kind);
    return [{ arrow, curve: arrowCurve(from.parts[arrow.parts?.[0] ?? -1] ?? from, to.parts[arrow.parts?.[1] ?? -1] ?? to, isSequence, sheet.layout.height) }];
  });
  const samples = curves.flatMap(({ curve }) => Array.from({ length: CURVE_SAMPLES }, (_, index) => pointOnCurve(curve, index / CURVE_SAMPLES)));
  for (const { arrow, curve } of curves) drawProofArrow(sheet, arrow, curve, samples);
}

/**
 * Returns the place of an operation that lies beyond an edge of the view, so that its arrows lead there.
 * @param {Sheet} sheet
 * @param {import("./data.js").Operation} operation
 * @returns {?(Box & { parts: Box[] })}
 */
function barOutOfView(sheet, operation) {
  const y = sheet.layout.heights.get(clientName(sheet.run, operation));
  if (y === undefined || sheet.shows(operation)) return null;
  const x = operation.end < sheet.start ? sheet.left - OUT_OF_VIEW_PIXELS : sheet.right + OUT_OF_VIEW_PIXELS;
  return { ...boxAround({ x, y }, BADGE_RADIUS), parts: [] };
}

/**
 * Returns the four points of the curve of an arrow.
 * @param {Box} from
 * @param {Box} to
 * @param {boolean} isSequence True if `from` ended before `to` began.
 * @param {number} height The lower edge of the diagram.
 * @returns {Point[]}
 */
function arrowCurve(from, to, isSequence, height) {
  const middle = (/** @type {Box} */ box) => ({ x: (box.left + box.right) / 2, y: (box.top + box.bottom) / 2 });
  const [tail, head] = [middle(from), middle(to)];
  if (isSequence) {
    const bend = Math.max(28, (to.left - from.right) / 2);
    const [start, end] = [{ x: from.right, y: tail.y }, { x: to.left, y: head.y }];
    return [start, { x: start.x + bend, y: start.y }, { x: end.x - bend, y: end.y }, end];
  }
  // An arrow back in time takes the outer way, so that it does not cross the arrow that closes the cycle.
  const hasRoom = head.y < tail.y ? from.bottom + 44 < height : from.top > 44;
  const isAround = tail.y === head.y || (to.right < from.left && hasRoom);
  const facing = tail.y === head.y ? Math.sign(head.x - tail.x) || 1 : Math.sign(head.y - tail.y);
  const leaves = isAround ? -facing : facing;
  const enters = -facing;
  const rise = Math.abs(head.y - tail.y);
  const start = { x: tail.x, y: leaves < 0 ? from.top : from.bottom };
  const end = { x: head.x, y: enters < 0 ? to.top : to.bottom };
  const [near, far] = isAround ? [44, 44 + rise] : [rise / 3, rise / 3];
  return [start, { x: start.x, y: start.y + leaves * near }, { x: end.x, y: end.y + enters * far }, end];
}

/**
 * @param {Point[]} curve
 * @param {number} share
 * @returns {Point}
 */
function pointOnCurve(curve, share) {
  const rest = 1 - share;
  const weights = [rest ** 3, 3 * rest ** 2 * share, 3 * rest * share ** 2, share ** 3];
  return curve.reduce((sum, { x, y }, index) => ({ x: sum.x + weights[index] * x, y: sum.y + weights[index] * y }), { x: 0, y: 0 });
}

/**
 * @param {Sheet} sheet
 * @param {import("./data.js").Arrow} arrow
 * @param {Point[]} curve
 * @param {Point[]} samples Points of all arrows, which the label avoids if it can.
 * @returns {void}
 */
function drawProofArrow(sheet, arrow, curve, samples) {
  const hasNumber = sheet.screen.steps === sheet.screen.proof;
  const [start, ...rest] = curve.map(({ x, y }) => `${x} ${y}`);
  const d = `M${start}C${rest.join(" ")}${arrowhead(pointOnCurve(curve, 0.95), curve[3], 10)}`;
  const step = sheet.screen.proof.find((candidate) => candidate.arrow === arrow);
  const { is_cycle_wrong: isWrong, operations } = sheet.run.report.witness;
  const role = isWrong ? "wrong" : "involved";
  const current = step !== undefined && step === sheet.screen.moment.step ? " current" : "";
  const shape = svg("g", { class: `edge ${role}${current}` }, svg("path", { class: "grip", d }), svg("path", { d }));
  sheet.add("marked", shape, step?.target, arrow.reason);
  // Arrows that cross do so in their middles.
  const points = (isWrong ? [0.3, ...ARROW_SHARES] : ARROW_SHARES).map((share) => pointOnCurve(curve, share));
  const anchor = points.find((point) => sheet.isFree(boxAround(point, BADGE_RADIUS))) ?? points[0];
  if (step && hasNumber) sheet.badge(step, anchor);
  const [tail, head] = [arrow.from, arrow.to].map((id) => operations.find((operation) => operation.id === id)?.name);
  const text = hasNumber ? `${tail} ${arrow.label} ${head}` : arrow.label;
  sheet.label(role, text, (width) => {
    const beside = [anchor, ...points].flatMap(({ x, y }) => [1, -1].map((side) => ({ x: x + side * (width / 2 + BADGE_RADIUS + 5), y })));
    const over = [-1, 1].map((side) => ({ x: anchor.x, y: anchor.y + side * (BADGE_RADIUS + 12) }));
    const isFlat = Math.abs(curve[3].x - curve[0].x) > 2.5 * Math.abs(curve[3].y - curve[0].y);
    const candidates = isFlat ? [...over, ...beside] : [...beside, ...over];
    const isClear = (/** @type {Point} */ { x, y }) => samples.every((sample) => Math.abs(sample.x - x) > width / 2 + 2 || Math.abs(sample.y - y) > 9);
    return [...candidates.filter(isClear), ...candidates];
  });
}

/**
 * Draws a linearization point on each operation of the legal order, with the state after it.
 * @param {Sheet} sheet
 * @returns {void}
 */
function drawLegalOrder(sheet) {
  const order = sheet.run.report.witness.legal_order.map(({ operation, state }) => ({ operation: sheet.run.operations[operation], state }));
  // A point lies after the starts of all earlier operations of the order, and before the ends of all later ones.
  let earliest = -Infinity;
  let latest = Infinity;
  const lows = order.map(({ operation }) => (earliest = Math.max(earliest, sheet.x(operation.start))));
  const highs = [...order].reverse().map(({ operation }) => (latest = Math.min(latest, operation.outcome === "info" ? Infinity : sheet.x(operation.end)))).reverse();
  let previous = -Infinity;
  order.forEach(({ operation, state }, index) => {
    const bar = sheet.bars.get(operation.id);
    const high = Math.max(lows[index], Math.min(highs[index], sheet.x(operation.end)));
    const x = clamped(previous + 12, lows[index] + (high - lows[index]) / 4, high);
    previous = x;
    if (!bar || x < sheet.left || x > sheet.right || bar.right - bar.left < 8) return;
    const point = svg("path", { class: "point", d: `M${x} ${bar.bottom - 3}l5 5l-5 5l-5 -5z` });
    sheet.add("badges", point, `operation=${operation.id}`, `the state after ${operation.text} is ${state}`);
    sheet.label("state", `state: ${elided(state, STATE_CHARS_MAX)}`, () => [{ x, y: bar.bottom + 15 }]);
  });
}
