// Maps times to places along the diagram.
//
// The scale of the whole run is linear. The scale of the steps is elastic: it gives every moment that the steps mention
// enough room for its label, and compresses the time between them. In both, the places 0 and 1 are the edges of the
// opening view.

import { clamped, firstIndex } from "./formats.js";

/** @typedef {{ name: "steps" | "run", from: number, to: number }} View The visible places of one of the two scales. */
/** @typedef {{ times: number[], places: number[], pixels: number }} Scale `pixels` is the least width of places 0 to 1. */
/** @typedef {{ at: number, room: number }} Knot A time that needs `room` pixels before the next one. */
/** @typedef {{ start: number, end: number, pixels: number }} Bar An interval that needs a width. */

/** The pixels before the first knot and after the last one. */
const SCALE_MARGIN = 26;

/**
 * @param {import("./run.js").Run} run
 * @returns {Scale}
 */
export function linearScale({ start, end }) {
  const margin = (end - start) / 100;
  return { times: [start - margin, end + margin], places: [0, 1], pixels: 0 };
}

/**
 * @param {Knot[]} knots At least one.
 * @param {Bar[]} bars Their ends must be knots.
 * @param {number} width The available pixels.
 * @param {number} unit A short time, such as that between two events.
 * @returns {Scale}
 */
export function elasticScale(knots, bars, width, unit) {
  /** @type {Map<number, number>} */
  const rooms = new Map();
  for (const { at, room } of knots) rooms.set(at, Math.max(room, rooms.get(at) ?? 0));
  const inner = [...rooms.keys()].sort((left, right) => left - right);
  const times = [inner[0] - unit, ...inner, inner[inner.length - 1] + unit];
  const gaps = times.slice(1).map((_, index) => rooms.get(times[index]) ?? SCALE_MARGIN);
  gaps[gaps.length - 1] = Math.max(gaps[gaps.length - 1], SCALE_MARGIN);
  const sum = (/** @type {number[]} */ numbers) => numbers.reduce((total, number) => total + number, 0);
  for (const { start, end, pixels } of [...bars].sort((left, right) => left.end - left.start - (right.end - right.start))) {
    const [first, last] = [times.indexOf(start), times.indexOf(end)];
    const missing = Math.max(0, pixels - sum(gaps.slice(first, last)));
    for (let index = first; index < last; index += 1) gaps[index] += missing / (last - first);
  }
  const pixels = sum(gaps);
  const weights = gaps.map((_, index) => Math.min(3, Math.log(1 + (times[index + 1] - times[index]) / unit)));
  if (inner.length > 1) [weights[0], weights[weights.length - 1]] = [0.1, 0.1];
  const spare = Math.max(0, width - pixels);
  const places = [0];
  gaps.forEach((gap, index) => places.push(places[index] + (gap + (spare * weights[index]) / sum(weights)) / (pixels + spare)));
  // Beyond its knots, the scale continues at its average rate.
  const length = times[times.length - 1] - times[0];
  return { times: [times[0] - length, ...times, times[times.length - 1] + length], places: [-1, ...places, 2], pixels };
}

/**
 * @param {number[]} inputs
 * @param {number[]} outputs
 * @param {number} input
 * @returns {number}
 */
function interpolated(inputs, outputs, input) {
  const upper = clamped(firstIndex(inputs, (knot) => knot > input), 1, inputs.length - 1);
  const share = (input - inputs[upper - 1]) / (inputs[upper] - inputs[upper - 1]);
  return outputs[upper - 1] + share * (outputs[upper] - outputs[upper - 1]);
}

/**
 * @param {Scale} scale
 * @param {number} time
 * @returns {number}
 */
export function placeOf(scale, time) {
  return interpolated(scale.times, scale.places, time);
}

/**
 * @param {Scale} scale
 * @param {number} place
 * @returns {number}
 */
export function timeAt(scale, place) {
  return interpolated(scale.places, scale.times, place);
}

/**
 * Returns round times between two others, at least `distance` apart.
 * @param {number} start
 * @param {number} end
 * @param {number} distance
 * @returns {number[]}
 */
export function roundTimes(start, end, distance) {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, distance)));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= distance) ?? 10);
  const first = Math.ceil(Math.max(0, start) / step);
  return Array.from({ length: Math.max(0, Math.floor(end / step) - first + 1) }, (_, index) => (first + index) * step);
}
