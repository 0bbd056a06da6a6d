// The one selection that every pane follows, and the address that holds it.
//
// A target names what is selected: `step=3`, `proof=1`, `event=250`, `operation=7`, `fault=0`, `note=2`, `log=41`, or
// `time=1500` in microseconds.

import { clamped, firstIndex, withOutcome } from "./formats.js";
import { clientName } from "./run.js";

/** @typedef {import("./steps.js").Step} Step */

/**
 * @typedef {object} Moment
 * @property {string} target
 * @property {number} at
 * @property {?number} order The id of the run's event at this moment, even if the page lacks that event.
 * @property {string} text
 * @property {?Step} step
 * @property {?import("./data.js").RunEvent} event
 * @property {?import("./data.js").Operation} operation
 */

/**
 * @typedef {object} Screen The state of the page.
 * @property {import("./run.js").Run} run
 * @property {Step[]} steps The steps of the explanation or, without one, of the proof.
 * @property {Step[]} proof
 * @property {Moment} moment
 * @property {import("./scale.js").View} view
 * @property {string} tab
 * @property {"" | "causes" | "effects"} cone Which messages the diagram highlights in addition to the steps.
 */

/**
 * Returns the moment that a target names, or `null` if the report has no such thing.
 * @param {Pick<Screen, "run" | "steps" | "proof">} screen
 * @param {string} target
 * @returns {?Moment}
 */
export function momentOf({ run, steps, proof }, target) {
  const [kind, number] = target.split("=");
  const index = Number(number);
  const plain = { target, order: null, step: null, event: null, operation: null };
  const step = [...steps, ...proof].find((candidate) => candidate.target === target);
  if (step) return { target, at: step.at, order: (step.hasTime || step.at === step.event?.at_us ? step.event?.id : null) ?? null, text: step.text, step, event: step.event, operation: step.operation };
  const event = kind === "event" && run.eventsById.get(index);
  if (event) {
    const operation = ["invoke", "complete"].includes(event.type) ? run.operations[event.operations[0]] : null;
    return { ...plain, at: event.at_us, order: event.id, text: event.text, event, operation };
  }
  const operation = kind === "operation" && run.operations[index];
  if (operation) return { ...plain, at: operation.start, text: `${clientName(run, operation)}: ${withOutcome(operation)}`, operation };
  const fault = kind === "fault" && run.faults[index];
  if (fault) {
    const begins = run.events.find((other) => other.type === "fault" && other.faults[0] === fault.id) ?? null;
    return { ...plain, at: fault.start_us, order: run.report.picture && fault.orders[0], text: `fault: ${fault.description}`, event: begins };
  }
  const note = kind === "note" && run.annotations[index];
  if (note) return { ...plain, at: note.start, text: [note.text, note.details].filter(Boolean).join(": ") };
  const line = kind === "log" && run.log[index];
  if (line) {
    const text = line.kind === "line" ? `${line.node} logs: ${line.text}` : line.text;
    return { ...plain, at: line.at, order: line.order < 0 ? null : line.order, text, event: run.eventsById.get(line.order) ?? null };
  }
  return kind === "time" && Number.isFinite(index) ? { ...plain, at: clamped(index, run.start, run.end), text: "" } : null;
}

/**
 * Returns true if something at a time, and at the event with the id `order`, has happened by a moment. Many events share
 * a millisecond, so the ids decide within one.
 * @param {Moment} moment
 * @param {number} at
 * @param {number} order
 * @returns {boolean}
 */
export function hasHappened(moment, at, order) {
  return at === moment.at && moment.order !== null ? order <= moment.order : at <= moment.at;
}

/**
 * Returns true if a span or a fault has begun at a moment, and has not ended.
 * @param {Moment} moment
 * @param {import("./run.js").Period} period
 * @returns {boolean}
 */
export function isDuring(moment, { start, end, orders }) {
  return hasHappened(moment, start, orders[0]) && !hasHappened(moment, end, orders[1]);
}

/**
 * Returns the selected operation, or the two that a selected step of the proof puts in order.
 * @param {import("./run.js").Run} run
 * @param {Moment} moment
 * @returns {import("./data.js").Operation[]}
 */
export function operationsOf(run, { step, operation }) {
  if (step?.arrow) return [run.operations[step.arrow.from], run.operations[step.arrow.to]];
  return operation ? [operation] : [];
}

/**
 * Returns the last step that violates the rule or, if none is known to, the last step.
 * @param {Step[]} steps
 * @returns {Step | undefined}
 */
export function failingStep(steps) {
  return steps.filter((step) => step.isWrong).at(-1) ?? steps.at(-1);
}

/**
 * Returns the target that a report opens on.
 * @param {Step[]} steps
 * @returns {string}
 */
export function failureTarget(steps) {
  return failingStep(steps)?.target ?? "time=0";
}

/**
 * Returns the target of the step before or after the selection.
 * @param {Screen} screen
 * @param {-1 | 1} direction
 * @returns {string | undefined}
 */
export function neighbouringStep({ steps, proof, moment }, direction) {
  const list = moment.step && proof.includes(moment.step) ? proof : steps;
  const current = moment.step ?? list.find(({ event }) => event !== null && event === moment.event);
  if (current) return list[list.indexOf(current) + direction]?.target;
  const step = direction > 0 ? list.find(({ at }) => at >= moment.at) ?? list.at(-1) : list.filter(({ at }) => at <= moment.at).at(-1) ?? list[0];
  return step?.target;
}

/**
 * Returns the target of the event before or after the selection. Without a trace, it moves between operations.
 * @param {Screen} screen
 * @param {-1 | 1} direction
 * @returns {string | undefined}
 */
export function neighbouringEvent({ run, moment }, direction) {
  const shift = direction > 0 ? 0 : -1;
  if (run.report.picture) {
    const index = moment.event ? run.events.indexOf(moment.event) + direction : firstIndex(run.events, (event) => event.at_us >= moment.at) + shift;
    return run.events[index] && `event=${run.events[index].id}`;
  }
  const id = moment.operation ? moment.operation.id + direction : firstIndex(run.operations, ({ start }) => start >= moment.at) + shift;
  return run.operations[id] && `operation=${id}`;
}

/**
 * Like `neighbouringEvent`, but stays on the server or the client of the selection.
 * @param {Screen} screen
 * @param {-1 | 1} direction
 * @returns {string | undefined}
 */
export function neighbourOnLane(screen, direction) {
  const { run, moment: { event, operation } } = screen;
  if (event) {
    const own = run.events.filter(({ node }) => node === event.node);
    const next = own[own.indexOf(event) + direction];
    return next && `event=${next.id}`;
  }
  if (!operation) return neighbouringEvent(screen, direction);
  const own = run.operations.filter(({ client }) => client === operation.client);
  const next = own[own.indexOf(operation) + direction];
  return next && `operation=${next.id}`;
}

/**
 * Returns the target of the other end of the selected message: the arrival of one that is sent, and the reverse.
 * @param {Screen} screen
 * @returns {string | undefined}
 */
export function otherEnd({ run, moment: { event } }) {
  const other = event && (run.eventsById.get(event.sent_by ?? -1) ?? run.events.find(({ sent_by: sending }) => sending === event.id));
  return other ? `event=${other.id}` : undefined;
}

/**
 * Returns the part of the address after `#`.
 * @param {Screen} screen
 * @returns {string}
 */
export function addressOf({ moment, view, tab, cone }) {
  return `${moment.target}&tab=${tab}&view=${view.name},${view.from},${view.to}${cone ? `&show=${cone}` : ""}`;
}

/**
 * Restores what `addressOf` wrote. Parts that are missing or invalid are left as they are.
 * @param {Screen} screen
 * @param {string} address
 * @returns {boolean} True if the address has a view.
 */
export function readAddress(screen, address) {
  const parts = new URLSearchParams(address);
  screen.moment = momentOf(screen, address.split("&")[0]) ?? screen.moment;
  screen.tab = parts.get("tab") ?? screen.tab;
  const cone = parts.get("show");
  screen.cone = cone === "causes" || cone === "effects" ? cone : "";
  const [name, ...range] = (parts.get("view") ?? "").split(",");
  const [from, to] = range.map(Number);
  const isKnown = name === "run" || (name === "steps" && screen.steps.length > 0);
  if (!isKnown || !Number.isFinite(to - from) || from >= to) return false;
  screen.view = { name: name === "run" ? "run" : "steps", from, to };
  return true;
}
