// Indexes a report's data for the panes: operations, events, messages, and the spans in which a server leads or is down.

import { endOfRecording } from "./cuts.js";
import { decodeOperations } from "./data.js";
import { groupedBy, useTimeOrigin } from "./formats.js";

/** @typedef {import("./data.js").Report} Report */
/** @typedef {import("./data.js").RunEvent} RunEvent */
/** @typedef {import("./data.js").Operation} Operation */
/** @typedef {import("./data.js").RoleMark & { order: number }} Mark `order` is the id of its event. */
/** @typedef {{ start: number, end: number, orders: [number, number] }} Period `orders` are the ids of the events at its ends. */
/** @typedef {Period & { node: string, kind: "leader" | "down" | "paused", label: string }} ServerSpan */
/** @typedef {{ sending: RunEvent, ending: ?RunEvent, to: string, end: number, isLost: boolean }} Message One copy of a message. */
/** @typedef {{ at: number, order: number, node: string, text: string, kind: "line" | "other" | "role" | "fault" }} LogLine */

/**
 * @typedef {object} Run
 * @property {Report} report
 * @property {boolean} isTimed
 * @property {boolean} isRecorded True for a checked history, which has processes and no servers.
 * @property {string[]} servers
 * @property {Operation[]} operations
 * @property {Operation[]} featured The operations that the steps are about.
 * @property {RunEvent[]} events
 * @property {Map<number, RunEvent>} eventsById
 * @property {Message[]} messages
 * @property {ServerSpan[]} spans
 * @property {(import("./data.js").Fault & Period)[]} faults The faults that were injected.
 * @property {import("./data.js").Cut[]} cuts
 * @property {import("./data.js").Annotation[]} annotations
 * @property {LogLine[]} log
 * @property {number} start
 * @property {number} end
 */

const ROLE_KINDS = ["leader-elected", "candidate", "step-down", "role-unknown"];
/** The kinds of a server's own log lines, and of the others on its machine, such as those of a client. */
const LOG_KINDS = ["log", "other-log"];

/**
 * @param {Report} report
 * @returns {Run}
 */
export function indexRun(report) {
  const isRecorded = report.meta.mode === null;
  const isTimed = report.clock === "timed" || report.clock === "unitless";
  useTimeOrigin(report.origin);
  const lastSequence = report.operations.invoke_sequence.reduce((sum, step) => sum + step, 0);
  const operations = decodeOperations(report, isRecorded && isTimed ? 0.25 / (lastSequence + 1) : 0);
  const annotations = report.notes?.annotations ?? [];
  const injected = report.faults.filter((fault) => fault.withheld === null);
  let start = isRecorded ? Infinity : 0;
  let end = report.meta.simulated_us;
  const include = (/** @type {number} */ from, /** @type {number} */ to) => {
    start = Math.min(start, from);
    end = Math.max(end, to === Infinity ? from + 1 : to);
  };
  for (const operation of operations) include(operation.start, operation.end);
  for (const annotation of annotations) include(annotation.start, annotation.end);
  for (const fault of injected) include(fault.start_us, fault.end_us ?? Infinity);
  start = Math.min(start, end);
  if (end === start) end += 1;
  for (const operation of operations) operation.end = Math.min(operation.end, end);
  const marks = serverMarks(report);
  const events = report.picture?.events ?? marks.map(eventOfMark);
  const cuts = report.picture?.cuts ?? [];
  // Inferred roles rest on the trace, and all spans on the servers' events.
  const endOfSpans = Math.min(end, endOfRecording(cuts, "unlogged"));
  const endOfRoles = Math.min(endOfSpans, report.observations.roles ? endOfRecording(cuts, "untraced") : Infinity);
  const spans = serverSpans(marks, endOfSpans, endOfRoles);
  const faults = report.faults.flatMap((fault, index) => {
    const orders = report.picture?.order.faults[index] ?? [-1, Infinity];
    return fault.withheld === null ? [{ ...fault, start: fault.start_us, end: fault.end_us ?? end, orders }] : [];
  });
  const featuredIds = report.picture?.operations ?? report.witness.operations.map(({ id }) => id);
  return {
    report,
    isTimed,
    isRecorded,
    servers: isRecorded ? [] : report.nodes,
    operations,
    featured: featuredIds.flatMap((id) => operations[id] ?? []),
    events,
    eventsById: new Map(events.map((event) => [event.id, event])),
    messages: messagesOf(events, spans, Math.min(end, endOfRecording(cuts, "untraced"))),
    spans,
    faults,
    cuts,
    annotations,
    log: mergedLog(marks, faults),
    start,
    end,
  };
}

/**
 * Returns the name of the lane of an operation's client.
 * @param {Run} run
 * @param {Operation} operation
 * @returns {string}
 */
export function clientName(run, operation) {
  return run.isRecorded ? `process ${operation.process}` : `client ${operation.client}`;
}

/**
 * Returns the events of all servers over the whole run, with inferred roles in place of reported ones.
 * @param {Report} report
 * @returns {Mark[]}
 */
function serverMarks({ node_events: events, observations: { roles }, picture }) {
  const marks = events.flatMap(({ at, node, kind, detail }, index) => {
    const text = LOG_KINDS.includes(kind) ? detail : `${node}: ${kind}${detail ? `, ${detail}` : ""}`;
    const order = picture?.order.node_events[index] ?? 0;
    return roles !== null && ROLE_KINDS.includes(kind) ? [] : [{ at_us: at.time_us, order, node, kind, text, label: "leader" }];
  });
  const inferred = (roles ?? []).map((role, index) => ({ ...role, order: picture?.order.roles[index] ?? 0 }));
  const all = [...marks, ...inferred].sort((left, right) => left.at_us - right.at_us || left.order - right.order);
  // Without a trace, the marks are the events.
  return picture ? all : all.map((mark, order) => ({ ...mark, order }));
}

/**
 * @param {Mark} mark
 * @returns {RunEvent}
 */
function eventOfMark({ order: id, at_us, node, kind, text }) {
  const words = kind === "log" ? `${node} logs: ${text}` : kind === "other-log" ? `on ${node}, ${text}` : text;
  const empty = { peer: null, content: "", operations: [], arrivals: [], sent_by: null, faults: [], shows: null };
  return { id, at_us, type: "step", node, kind, text: words, ...empty };
}

/**
 * @param {Mark[]} marks
 * @param {number} endOfSpans The end of a span that no mark closes.
 * @param {number} endOfRoles The same for a leader.
 * @returns {ServerSpan[]}
 */
function serverSpans(marks, endOfSpans, endOfRoles) {
  /** @type {ServerSpan[]} */
  const spans = [];
  for (const [node, own] of groupedBy(marks, (mark) => mark.node)) {
    /** @type {Map<string, ServerSpan>} */
    const open = new Map();
    for (const { at_us: at, order, kind, label } of own) {
      const close = (/** @type {string} */ name) => {
        const span = open.get(name);
        if (span) [span.end, span.orders[1]] = [at, order];
        open.delete(name);
      };
      const begin = (/** @type {ServerSpan["kind"]} */ name, /** @type {string} */ words) => {
        /** @type {ServerSpan} */
        const span = { node, kind: name, label: words, start: at, end: Math.max(at, name === "leader" ? endOfRoles : endOfSpans), orders: [order, Infinity] };
        spans.push(span);
        open.set(name, span);
      };
      const isStop = kind === "crash" || kind === "disk-failed";
      if (isStop) [...open.keys()].forEach(close);
      if (ROLE_KINDS.includes(kind)) close("leader");
      if (kind === "boot" || kind === "restart") close("down");
      if (kind === "resume" || kind === "pause") close("paused");
      if (isStop) begin("down", "down");
      if (kind === "pause") begin("paused", "paused");
      if (kind === "leader-elected") begin("leader", label);
    }
  }
  return spans;
}

/**
 * @param {RunEvent[]} events
 * @param {ServerSpan[]} spans
 * @param {number} endOfTrace
 * @returns {Message[]}
 */
function messagesOf(events, spans, endOfTrace) {
  const endings = groupedBy(events, (event) => event.sent_by);
  const outages = spans.filter((span) => span.kind === "down");
  return events.filter((event) => event.type === "send").flatMap((sending) => {
    const to = sending.peer ?? "";
    /** @type {Message[]} */
    const known = (endings.get(sending.id) ?? []).map((ending) => {
      const isDown = outages.some((span) => span.node === to && span.orders[0] < ending.id && ending.id < span.orders[1] && ending.at_us <= span.end);
      return { sending, ending, to, end: ending.at_us, isLost: ending.type === "drop" || isDown };
    });
    if (known.length > 0) return known;
    // A message without an arrival was lost, unless it was still in flight when the trace ended.
    const end = sending.arrivals[0] ?? sending.at_us + 1000;
    return [{ sending, ending: null, to, end, isLost: sending.arrivals.length === 0 || end < endOfTrace }];
  });
}

/**
 * Returns the log lines of all servers with the faults and role changes between them, or nothing if no server logs.
 * @param {Mark[]} marks
 * @param {Run["faults"]} faults
 * @returns {LogLine[]}
 */
function mergedLog(marks, faults) {
  if (!marks.some((mark) => LOG_KINDS.includes(mark.kind))) return [];
  /** @type {LogLine[]} */
  const lines = faults.map((fault) => ({ at: fault.start_us, order: fault.orders[0], node: "", text: `fault: ${fault.description}`, kind: "fault" }));
  for (const { at_us: at, order, node, kind, text } of marks) {
    if (LOG_KINDS.includes(kind)) lines.push({ at, order, node, text, kind: kind === "log" ? "line" : "other" });
    else if ([...ROLE_KINDS, "crash", "boot"].includes(kind)) lines.push({ at, order, node, text, kind: "role" });
  }
  return lines.sort((left, right) => left.at - right.at || left.order - right.order);
}
