// One drawing of the diagram: its layers, its coordinates, and labels that do not cover each other.

import { svg } from "./elements.js";
import { clamped, elided } from "./formats.js";
import { placeOf, timeAt } from "./scale.js";

/** @typedef {{ x: number, y: number }} Point */
/** @typedef {{ left: number, right: number, top: number, bottom: number }} Box */
/** @typedef {"ground" | "faint" | "marked" | "labels" | "badges"} Layer From the bottom to the top. */

/** The height of a line of text, and the radius of a step's number, in pixels. */
const LINE_HEIGHT = 14;
export const BADGE_RADIUS = 9;
const FONT = '12px system-ui, "Segoe UI", "DejaVu Sans", sans-serif';

const ruler = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d"));

/**
 * Returns the width of a label in pixels.
 * @param {string} text
 * @returns {number}
 */
export function textWidth(text) {
  ruler.font = FONT;
  return ruler.measureText(text).width;
}

/**
 * Elides a label until it fits. Returns an empty string if too little of it would be left.
 * @param {string} text
 * @param {number} pixels
 * @returns {string}
 */
export function fitted(text, pixels) {
  for (let length = Math.min(text.length, Math.floor(pixels / 4)); length >= Math.min(10, text.length) && length > 0; length -= 1) {
    if (textWidth(elided(text, length)) <= pixels) return elided(text, length);
  }
  return "";
}

export class Sheet {
  /**
   * @param {import("./selection.js").Screen} screen
   * @param {import("./scale.js").Scale} scale
   * @param {import("./rows.js").Layout} layout
   * @param {number} left The left edge of the lanes, after their names.
   * @param {number} right
   */
  constructor(screen, scale, layout, left, right) {
    this.screen = screen;
    this.run = screen.run;
    this.scale = scale;
    this.layout = layout;
    this.left = left;
    this.right = right;
    /** The times at the two edges. */
    this.start = this.timeAt(left);
    this.end = this.timeAt(right);
    /** @type {Record<Layer, SVGElement>} */
    this.layers = { ground: svg("g", {}), faint: svg("g", {}), marked: svg("g", {}), labels: svg("g", {}), badges: svg("g", {}) };
    /** @type {Box[]} The areas that a label must not cover. */
    this.taken = [];
    /** @type {Map<number, Box & { parts: Box[] }>} The bars of the operations that are drawn one by one, by id. */
    this.bars = new Map();
    /** @type {{ text: string, className: string, x: number }[]} */
    this.messageLabels = [];
    /** @type {Set<string>} Sentences about what this drawing leaves out. */
    this.notes = new Set();
  }

  /**
   * @param {number} time
   * @returns {number}
   */
  x(time) {
    const { from, to } = this.screen.view;
    return this.left + ((placeOf(this.scale, time) - from) / (to - from)) * (this.right - this.left);
  }

  /**
   * @param {number} x
   * @returns {number}
   */
  timeAt(x) {
    const { from, to } = this.screen.view;
    return timeAt(this.scale, from + ((x - this.left) / (this.right - this.left)) * (to - from));
  }

  /**
   * Returns the box of an interval, cut off just outside the edges.
   * @param {{ start: number, end: number }} interval
   * @param {number} y
   * @param {number} height
   * @returns {Box}
   */
  box({ start, end }, y, height) {
    const left = Math.max(this.left - 4, this.x(start));
    return { left, right: clamped(this.x(end), left + 2, this.right + 4), top: y - height / 2, bottom: y + height / 2 };
  }

  /**
   * @param {{ start: number, end: number }} interval
   * @returns {boolean}
   */
  shows({ start, end }) {
    return start <= this.end && end >= this.start;
  }

  /**
   * Adds a shape. A click on it selects `target`, and `title` appears when the pointer rests on it.
   * @param {Layer} layer
   * @param {SVGElement} shape
   * @param {string} [target]
   * @param {string} [title]
   * @returns {SVGElement}
   */
  add(layer, shape, target, title) {
    if (target) shape.dataset.target = target;
    if (title) shape.append(svg("title", {}, elided(title, 400)));
    return this.layers[layer].appendChild(shape);
  }

  /**
   * Writes a label that is centred on the first of the points where it covers nothing.
   * @param {string} className
   * @param {string} text
   * @param {(width: number) => Point[]} pointsFor
   * @returns {?SVGElement}
   */
  label(className, text, pointsFor) {
    if (text === "") return null;
    const width = textWidth(text);
    for (const { x, y } of pointsFor(width)) {
      const box = { left: x - width / 2, right: x + width / 2, top: y - LINE_HEIGHT / 2, bottom: y + LINE_HEIGHT / 2 };
      if (box.left < this.left || box.right > this.right || box.bottom > this.layout.height || !this.isFree(box)) continue;
      this.taken.push({ ...box, left: box.left - 4, right: box.right + 4 });
      return this.write(className, text, { x, y });
    }
    return null;
  }

  /**
   * Writes a label that is centred on a point, whatever it covers.
   * @param {string} className
   * @param {string} text
   * @param {Point} point
   * @returns {SVGElement}
   */
  write(className, text, point) {
    return this.add("labels", svg("text", { class: `label ${className}`, ...point }, text));
  }

  /**
   * @param {Box} box
   * @returns {boolean}
   */
  isFree(box) {
    return this.taken.every((other) => other.right <= box.left || box.right <= other.left || other.bottom <= box.top || box.bottom <= other.top);
  }

  /**
   * Draws the number of a step.
   * @param {import("./steps.js").Step} step
   * @param {Point} point
   * @returns {void}
   */
  badge(step, point) {
    const { steps, moment } = this.screen;
    const isCurrent = step === moment.step || (step.hasTime && step.event !== null && step.event === moment.event);
    const className = `number${step.isWrong ? " wrong" : ""}${isCurrent ? " current" : ""}`;
    const circle = svg("circle", { cx: point.x, cy: point.y, r: BADGE_RADIUS });
    this.add("badges", svg("g", { class: className }, circle, svg("text", point, String(steps.indexOf(step) + 1))), step.target, step.text);
    this.taken.push(boxAround(point, BADGE_RADIUS + 1));
  }
}

/**
 * @param {Point} point
 * @param {number} radius
 * @returns {Box}
 */
export function boxAround({ x, y }, radius) {
  return { left: x - radius, right: x + radius, top: y - radius, bottom: y + radius };
}

/**
 * @param {string} className
 * @param {Box} box
 * @returns {SVGElement}
 */
export function rectangle(className, { left, right, top, bottom }) {
  return svg("rect", { class: className, x: left, y: top, width: Math.max(0, right - left), height: bottom - top, rx: 3 });
}

/**
 * Returns the path of an arrowhead at `tip` that points away from `from`.
 * @param {Point} from
 * @param {Point} tip
 * @param {number} length
 * @returns {string}
 */
export function arrowhead(from, tip, length) {
  const angle = Math.atan2(tip.y - from.y, tip.x - from.x);
  const barb = (/** @type {number} */ turn) => `${tip.x - length * Math.cos(angle + turn)} ${tip.y - length * Math.sin(angle + turn)}`;
  return `M${barb(0.4)}L${tip.x} ${tip.y}L${barb(-0.4)}`;
}

/**
 * Returns the points for a label beside, above and below a box.
 * @param {Box} box
 * @param {number} width The width of the label.
 * @param {Sheet} sheet
 * @returns {Point[]}
 */
export function pointsAround({ left, right, top, bottom }, width, sheet) {
  const y = (top + bottom) / 2;
  const x = clamped((left + right) / 2, sheet.left + width / 2 + 1, sheet.right - width / 2 - 1);
  return [{ x: right + 6 + width / 2, y }, { x: left - 6 - width / 2, y }, { x, y: top - 8 }, { x, y: bottom + 8 }];
}
