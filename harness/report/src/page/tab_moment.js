// The tab "At this moment": the selection in words, the state of each server, and what happens around it.

import { cutSentence, cutsAt } from "./cuts.js";
import { block, factList, html, link, table } from "./elements.js";
import { OUTCOME_WORDS, duration, elided, firstIndex, instant, withOutcome } from "./formats.js";
import { clientName } from "./run.js";
import { hasHappened, isDuring, operationsOf } from "./selection.js";

/** @typedef {import("./selection.js").Screen} Screen */

/** The number of events that are listed on each side of the selection. */
const EVENTS_AROUND = 3;
/** The length up to which a value of a server's state is kept on one line, and its maximum length. */
const SHORT_VALUE_CHARS = 24;
const VALUE_CHARS_MAX = 160;
const IN_PROGRESS_MAX = 20;
const CONCLUSION_OPERATIONS_MAX = 4;
/** The kinds of events with which a server gets data without executing writes. */
const TAKEOVER = /^(snapshot|state|shard)-(installed|restored)$/;

/**
 * @param {Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function momentTab(screen, panel) {
  return () => {
    const { run, moment } = screen;
    const time = run.isTimed && moment.step?.hasTime !== false ? [html("span", "time", instant(moment.at))] : [];
    const heading = html("p", "selected", ...time, html("strong", "", moment.text));
    heading.id = "selected";
    if (moment.event?.node && run.messages.length > 0) heading.append(coneButton(screen, "causes"), coneButton(screen, "effects"));
    const own = operationsOf(run, moment);
    // The conclusion of a proof is about all of its operations.
    const operations = own.length === 0 && moment.step?.hasTime === false ? run.featured.slice(-CONCLUSION_OPERATIONS_MAX) : own;
    const blocks = [...operations.map((operation) => operationFacts(run, operation)), ...serverStates(screen), ...surroundings(screen)];
    const content = (run.eventsById.get(moment.event?.sent_by ?? -1) ?? moment.event)?.content;
    const lines = [
      ...(content ? [Object.assign(html("p", "", html("span", "muted", "Content "), html("code", "", content)), { id: "content" })] : []),
      ...cutsAt(run.cuts, moment.at).map((cut) => html("p", "cut-note", cutSentence(cut))),
    ];
    panel.replaceChildren(heading, ...lines, html("div", "columns", ...blocks));
  };
}

/**
 * @param {Screen} screen
 * @param {"causes" | "effects"} cone
 * @returns {HTMLElement}
 */
function coneButton(screen, cone) {
  const button = html("button", "", `Show ${cone}`);
  button.id = `show-${cone}`;
  button.dataset.cone = cone;
  button.setAttribute("aria-pressed", String(screen.cone === cone));
  return button;
}

/**
 * @param {import("./run.js").Run} run
 * @param {import("./data.js").Operation} operation
 * @returns {HTMLElement}
 */
function operationFacts(run, operation) {
  const { id, start, latency, outcome, error } = operation;
  const { witness, notes } = run.report;
  const name = witness.operations.find((candidate) => candidate.id === id)?.name ?? `#${id}`;
  const ending = latency === null ? "never completed" : `took ${duration(latency)}`;
  return block(`Operation ${name} of ${clientName(run, operation)}`, factList([
    ["operation", operation.text],
    ["outcome", `${OUTCOME_WORDS[outcome]}${error ? `: ${error}` : ""}${witness.wrong.includes(id) && outcome !== "info" ? ", with a wrong result" : ""}`],
    ["time", run.isTimed ? `began at ${instant(start)}, ${ending}` : null],
    ["in the file", operation.place],
    // The node in a history may be the first one that the client tried, and need not have answered.
    [run.isRecorded ? "node in the history" : "sent to", operation.attempts ?? operation.node],
    ["legal state after it", witness.legal_order.find((step) => step.operation === id)?.state],
    ["details", notes?.details[id]],
  ]));
}

/**
 * Returns the table of what each server has shown of its state up to the selection.
 * @param {Screen} screen
 * @returns {HTMLElement[]}
 */
function serverStates({ run, moment }) {
  /** @type {Map<string, Map<string, { value: string, at: number }>>} */
  const states = new Map(run.servers.map((name) => [name, new Map()]));
  const cuts = cutsAt(run.cuts, moment.at);
  if (cuts.some(({ kind }) => kind === "unlogged")) return [];
  // The page keeps the last changes of a period that it leaves out, so the state is known again after it.
  for (const { id, at_us: at, node, type, kind, shows } of cuts.length === 0 ? run.events : []) {
    if (!hasHappened(moment, at, id)) break;
    const state = states.get(node);
    if (!state || type !== "step") continue;
    // What a server has kept on its disk shows only in its later events.
    if (kind === "crash" || kind === "disk-failed") state.clear();
    if (shows) state.set(shows[0], { value: shows[1], at });
    if (TAKEOVER.test(kind)) state.set("last write", { value: "copied state", at });
  }
  const earlierLines = run.log.slice(0, firstIndex(run.log, ({ at, order }) => !hasHappened(moment, at, order))).reverse();
  for (const [name, state] of states) {
    for (const { kind, label, start } of run.spans.filter((span) => span.node === name && isDuring(moment, span))) {
      if (kind !== "leader") state.set("status", { value: label, at: start });
      else if (![...state.keys()].some((part) => part.startsWith("role"))) state.set("role", { value: label, at: start });
    }
    const line = earlierLines.find(({ node, kind }) => node === name && kind === "line");
    if (line) state.set("last log line, in the server's own format", { value: line.text, at: line.at });
  }
  const names = [...new Set([...states.values()].flatMap((state) => [...state.keys()]))];
  if (names.length === 0) return [];
  const rank = (/** @type {string} */ name) => (["status", "role"].includes(name) ? 0 : name.startsWith("last ") ? 2 : 1);
  names.sort((left, right) => rank(left) - rank(right));
  const rows = [...states].map(([server, state]) => [server, ...names.map((name) => {
    const { value, at } = state.get(name) ?? { value: cuts.length > 0 ? "–" : "none reported", at: null };
    return html(at === moment.at ? "mark" : "span", value.length < SHORT_VALUE_CHARS ? "short" : "", elided(value, VALUE_CHARS_MAX));
  })]);
  const element = table("server-states", ["server", ...names], rows);
  const key = element.querySelector("mark") ? [html("p", "muted", html("mark", "", "Marked"), " values have just changed.")] : [];
  return [html("div", "block wide", element, ...key)];
}

/**
 * Returns the active faults, and the events around the selection or the operations in progress.
 * @param {Screen} screen
 * @returns {HTMLElement[]}
 */
function surroundings({ run, moment }) {
  const lines = (/** @type {HTMLElement[]} */ items) => html("ul", "lines", ...items.map((item) => html("li", "", item)));
  const blocks = [];
  if (run.report.picture) {
    const index = moment.event ? run.events.indexOf(moment.event) : firstIndex(run.events, (event) => event.at_us >= moment.at);
    const around = run.events.slice(Math.max(0, index - EVENTS_AROUND), index + EVENTS_AROUND + 1).flatMap((event, place, shown) => {
      const line = link(`event=${event.id}`, html("span", "time", instant(event.at_us)), event.text);
      line.classList.toggle("current", event === moment.event);
      const isCut = place > 0 && run.cuts.some((cut) => cut.start_us <= event.at_us && shown[place - 1].at_us <= cut.end_us);
      return isCut && (event.id > shown[place - 1].id + 1 || event.at_us > shown[place - 1].at_us) ? [html("span", "cut-note", "⋯ events are missing here"), line] : [line];
    });
    blocks.push(html("div", "block around", lines(around)));
  } else if (run.report.clock !== "per-process" && moment.step === null) {
    const pending = run.operations.filter((one) => one !== moment.operation && one.start <= moment.at && moment.at <= one.end);
    const items = pending.slice(0, IN_PROGRESS_MAX).map((one) => link(`operation=${one.id}`, `${clientName(run, one)}: ${elided(withOutcome(one), 120)}`));
    const title = pending.length > items.length ? `In progress (the first ${items.length} of ${pending.length})` : "In progress";
    if (items.length > 0) blocks.push(block(title, lines(items)));
  }
  const faults = run.faults.flatMap((fault, index) => {
    const isActive = isDuring(moment, fault) || moment.target === `fault=${index}` || moment.event?.faults.includes(fault.id);
    return isActive ? [link(`fault=${index}`, fault.description)] : [];
  });
  if (faults.length > 0) blocks.push(block(moment.event?.peer && moment.event.faults.length > 0 ? "Faults on this message or at this moment" : "Faults active at this moment", lines(faults.slice(0, IN_PROGRESS_MAX))));
  return blocks;
}
