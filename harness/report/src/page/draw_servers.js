// Draws what happens on and between the servers: their roles, their events, their messages, and the numbers of the steps.

import { svg } from "./elements.js";
import { elided, groupedBy } from "./formats.js";
import { LABELLED_DISTANCE, standsFor } from "./rows.js";
import { clientName } from "./run.js";
import { BADGE_RADIUS, arrowhead, boxAround, fitted, pointsAround, rectangle } from "./sheet.js";
import { isWrongEvent } from "./steps.js";

/** @typedef {import("./sheet.js").Sheet} Sheet */
/** @typedef {import("./run.js").Message} Message */
/** @typedef {import("./data.js").RunEvent} RunEvent */

/** The least pixels per millisecond at which the messages and events that no step mentions are drawn. */
const DETAIL_PIXELS_MIN = 2.5;
/** The maximum number of those that are drawn, and the number up to which they get a label. */
const FAINT_MAX = 700;
const FAINT_LABELS_MAX = 30;
/** The maximum length of a message's type and of the label of a breach, in characters. */
const TYPE_CHARS_MAX = 24;
const CAPTION_CHARS_MAX = 60;
/** The least pixels between two labels of the same message type. */
const SAME_TYPE_DISTANCE = 150;

/**
 * Returns the messages that the steps mention: those that are a step, and the requests and replies of their operations.
 * @param {Pick<import("./selection.js").Screen, "run" | "steps">} screen
 * @returns {Message[]}
 */
export function mentionedMessages({ run, steps }) {
  const events = new Set(steps.flatMap(({ event }) => event ?? []));
  return run.messages.filter(({ sending, ending, to }) => {
    const isExchange = (/** @type {import("./data.js").Operation} */ operation) =>
      sending.operations.includes(operation.id) && [sending.node, to].includes(clientName(run, operation));
    return events.has(sending) || (ending !== null && events.has(ending)) || (run.featured.some(isExchange) && !isRoutine(run, sending));
  });
}

/**
 * Returns true for a message that only says that its sender is alive, or that only manages a connection.
 * @param {import("./run.js").Run} run
 * @param {RunEvent} sending
 * @returns {boolean}
 */
function isRoutine({ report: { observations } }, { id, kind }) {
  if (observations.has_connections && ["accept", "end", "room"].includes(kind)) return true;
  return /heartbeat|^ping|^alive/i.test(observations.labels[id] ?? kind);
}

/**
 * Returns true if a time is drawn wide enough for single messages.
 * @param {Sheet} sheet
 * @param {number} time
 * @returns {boolean}
 */
function hasRoom(sheet, time) {
  return sheet.x(time + 1000) - sheet.x(time) >= DETAIL_PIXELS_MIN;
}

/**
 * Draws the spans in which a server leads, is down or is paused, and a dot for each other event.
 * @param {Sheet} sheet
 * @returns {void}
 */
export function drawServers(sheet) {
  const { run, layout, screen } = sheet;
  let covered = { node: "", right: 0 };
  for (const span of run.spans.filter((one) => sheet.shows(one))) {
    const y = layout.heights.get(span.node);
    if (y === undefined) continue;
    const box = sheet.box(span, y, span.kind === "leader" ? 6 : 12);
    // Thousands of short spans would add nothing to the same pixels.
    if (covered.node === span.node && Math.abs(box.right - covered.right) < 1 && box.right - box.left <= 2) continue;
    covered = { node: span.node, right: box.right };
    sheet.add("ground", rectangle(`span ${span.kind}`, box), undefined, `${span.node}: ${span.label}`);
    if (layout.distance < 28 || box.right - box.left < 30) continue;
    const starts = Array.from({ length: Math.ceil((box.right - box.left) / 30) }, (_, index) => Math.max(box.left, sheet.left) + 2 + 30 * index);
    sheet.label(`of-${span.kind}`, fitted(span.label, box.right - box.left + 20), (width) => starts.map((x) => ({ x: x + width / 2, y: y - 13 })));
  }
  const isLocal = (/** @type {RunEvent} */ { type, at_us: at }) => ["step", "breach"].includes(type) && sheet.shows({ start: at, end: at });
  const local = run.events.filter((event) => isLocal(event) && hasRoom(sheet, event.at_us));
  const selected = screen.moment.event && isLocal(screen.moment.event) ? [screen.moment.event] : [];
  for (const event of new Set([...(local.length > FAINT_MAX ? [] : local), ...selected])) {
    const y = layout.heights.get(event.node);
    const isCurrent = event === screen.moment.event;
    if (y === undefined) continue;
    const dot = svg("circle", { class: `event${isCurrent ? " current" : ""}`, cx: sheet.x(event.at_us), cy: y, r: isCurrent ? 5 : 2.5 });
    sheet.add(isCurrent ? "marked" : "faint", dot, `event=${event.id}`, event.text);
  }
}

/**
 * Draws the number of each step of the explanation. Numbers that would cover each other stand side by side.
 * @param {Sheet} sheet
 * @returns {void}
 */
export function drawStepNumbers(sheet) {
  const { layout, run, screen } = sheet;
  const heightOf = (/** @type {import("./steps.js").Step} */ { event }) => {
    const fault = `fault=${run.faults.findIndex(({ id }) => event?.type === "fault" && id === event.faults[0])}`;
    const row = layout.intervalRows.find(({ intervals }) => intervals.some((interval) => standsFor(interval, fault)));
    return layout.heights.get(event?.node ?? "") ?? row?.y ?? layout.top;
  };
  const visible = screen.steps.filter(({ hasTime, at }) => hasTime && sheet.shows({ start: at, end: at }));
  for (const [y, steps] of groupedBy(visible, heightOf)) {
    let x = -Infinity;
    const places = steps.map(({ at }) => (x = Math.max(sheet.x(at), x + 2 * BADGE_RADIUS + 1)));
    // In a wide view, the last numbers would leave the diagram.
    const overflow = Math.max(0, x + BADGE_RADIUS - sheet.right);
    steps.forEach((step, index) => sheet.badge(step, { x: places[index] - overflow, y }));
    // A wrong answer has the red bar of its operation. The breach of an invariant needs a label of its own.
    steps.forEach(({ event, isWrong }, index) => {
      const breach = [event, run.eventsById.get((event?.id ?? -2) + 1)].find((candidate) => candidate?.type === "breach");
      if (!isWrong || !breach || layout.distance < LABELLED_DISTANCE) return;
      const box = boxAround({ x: places[index] - overflow, y }, BADGE_RADIUS + 3);
      const text = breach.text.length <= CAPTION_CHARS_MAX ? breach.text : elided(steps[index].text, CAPTION_CHARS_MAX);
      sheet.label("wrong", `✗ ${text}`, (width) => {
        const [, , above, below] = pointsAround(box, width, sheet);
        return y < layout.top + layout.distance ? [above, below] : [below, above];
      });
    });
  }
}

/**
 * @param {Sheet} sheet
 * @param {Message[]} mentioned
 * @returns {void}
 */
export function drawMessages(sheet, mentioned) {
  const { run, screen } = sheet;
  const { event } = screen.moment;
  const cone = event && screen.cone ? coneOf(run.events, event, screen.cone) : new Set();
  const visible = run.messages.filter(({ sending, end }) => sheet.shows({ start: sending.at_us, end }));
  const isCurrent = (/** @type {Message} */ { sending, ending }) => event !== null && (sending === event || ending === event);
  const marked = new Set([...visible.filter(isCurrent), ...mentioned.filter((message) => visible.includes(message))]);
  const others = visible.filter((message) => !marked.has(message));
  const roomy = others.filter(({ sending }) => hasRoom(sheet, sending.at_us));
  const faint = roomy.length > FAINT_MAX ? [] : roomy;
  if (faint.length < others.length) sheet.notes.add("Zoom in to see more messages.");
  for (const name of run.servers) {
    const y = sheet.layout.heights.get(name) ?? 0;
    sheet.taken.push({ left: sheet.left, right: sheet.right, top: y - 3, bottom: y + 3 });
  }
  for (const message of marked) {
    const role = isWrongEvent(run, message.sending) ? "wrong" : "involved";
    drawMessage(sheet, message, `${role}${isCurrent(message) ? " current" : ""}`, isCurrent(message) || hasRoom(sheet, message.sending.at_us));
  }
  const hasLabels = faint.filter(({ sending }) => !isRoutine(run, sending)).length <= FAINT_LABELS_MAX && (mentioned.length === 0 || screen.view.name === "run");
  for (const message of faint) {
    const isInCone = cone.has(message.sending.id) && cone.has(message.ending?.id);
    drawMessage(sheet, message, isInCone ? "related" : "plain", isInCone || (hasLabels && !isRoutine(run, message.sending)));
  }
  if (screen.tab === "passing") drawPassingRun(sheet);
}

/**
 * Returns the ends and the path of an arrow between two lanes. A lost message ends early, in a cross.
 * @param {Sheet} sheet
 * @param {[string, number]} departure A node and a time.
 * @param {[string, number]} arrival
 * @param {boolean} isLost
 * @returns {?{ start: import("./sheet.js").Point, end: import("./sheet.js").Point, d: string }}
 */
function arrowBetween(sheet, [sender, sentAt], [receiver, arrivedAt], isLost) {
  const [from, to] = [sheet.layout.heights.get(sender), sheet.layout.heights.get(receiver)];
  if (from === undefined || to === undefined || from === to) return null;
  const edge = (/** @type {string} */ name) => Math.sign(to - from) * (sheet.run.servers.includes(name) ? 3 : Math.min(12, sheet.layout.distance / 2 - 3));
  const start = { x: sheet.x(sentAt), y: from + edge(sender) };
  const end = { x: sheet.x(arrivedAt), y: to - (isLost ? Math.sign(to - from) * Math.min(20, sheet.layout.distance / 2) : edge(receiver)) };
  const tip = isLost ? "m-4 -4l8 8m0 -8l-8 8" : arrowhead(start, end, 7);
  return { start, end, d: `M${start.x} ${start.y}L${end.x} ${end.y}${tip}` };
}

/**
 * @param {Sheet} sheet
 * @param {Message} message
 * @param {string} className
 * @param {boolean} hasLabel
 * @returns {void}
 */
function drawMessage(sheet, { sending, to, end: arrivedAt, isLost }, className, hasLabel) {
  const arrow = arrowBetween(sheet, [sending.node, sending.at_us], [to, arrivedAt], isLost);
  if (!arrow) return;
  const { start, end, d } = arrow;
  const shape = svg("g", { class: `message ${className}${isLost ? " lost" : ""}` }, svg("path", { class: "grip", d }), svg("path", { d }));
  sheet.add(className === "plain" ? "faint" : "marked", shape, `event=${sending.id}`, sending.text);
  const { has_connections: hasConnections, labels } = sheet.run.report.observations;
  const type = hasConnections ? labels[sending.id] : sending.kind;
  if (!hasLabel || !type) return;
  const along = [0.5, 0.25, 0.75, 0.38, 0.62, 0.15, 0.85].map((share) => ({ x: start.x + share * (end.x - start.x), y: start.y + share * (end.y - start.y) }));
  const text = `${elided(type, TYPE_CHARS_MAX)}${isLost ? " (lost)" : ""}`;
  const earlier = sheet.messageLabels.filter((label) => label.text === text && Math.abs(label.x - start.x) < SAME_TYPE_DISTANCE);
  if (earlier.some((label) => label.className === className)) return;
  if (sheet.label(`type ${className}`, text, () => along)) sheet.messageLabels.push({ text, className, x: start.x });
  else if (shape.classList.contains("current")) sheet.write(`type ${className}`, text, along[0]);
}

/**
 * Draws the messages that only the nearest passing run has.
 * @param {Sheet} sheet
 * @returns {void}
 */
function drawPassingRun(sheet) {
  for (const { is_added: isAdded, node, at_us: at, arrival, text } of sheet.run.report.story?.variations?.nearest?.difference.events ?? []) {
    const arrow = isAdded && arrival && sheet.shows({ start: at, end: arrival[1] }) && arrowBetween(sheet, [node, at], arrival, false);
    if (arrow) sheet.add("marked", svg("g", { class: "message passing" }, svg("path", { d: arrow.d })), undefined, `in the passing run: ${text}`);
  }
}

/**
 * Returns the ids of the events that happened before `origin`, or after it, in Lamport's sense.
 * @param {RunEvent[]} events
 * @param {RunEvent} origin
 * @param {"causes" | "effects"} direction
 * @returns {Set<number | null | undefined>}
 */
function coneOf(events, origin, direction) {
  const isBackward = direction === "causes";
  /** @type {Set<number | null | undefined>} */
  const ids = new Set([origin.id]);
  const nodes = new Set();
  for (const event of isBackward ? [...events].reverse() : events) {
    const isReached = ids.has(event.id) || nodes.has(event.node) || (!isBackward && ids.has(event.sent_by));
    if (event.type === "drop" || !isReached) continue;
    ids.add(event.id);
    nodes.add(event.node);
    if (isBackward && event.sent_by !== null) ids.add(event.sent_by);
  }
  return ids;
}
