// The numbered steps of an explanation or a proof: where each lies in the diagram, and the list that shows them.
//
// A step is stored as a sentence, so it is placed at the event or operation that the sentence names. The placement only
// decides where its number is drawn; the page always shows the sentence itself.

import { block, byId, factList, html, link, reveal } from "./elements.js";
import { instant, plural } from "./formats.js";
import { clientName } from "./run.js";

/** @typedef {import("./run.js").Run} Run */
/** @typedef {import("./data.js").RunEvent} RunEvent */

/**
 * @typedef {object} Step
 * @property {string} target Its address, such as `step=2`.
 * @property {string} text
 * @property {number} at
 * @property {boolean} hasTime True if the step happened at `at`, and is not an argument about that moment.
 * @property {?RunEvent} event
 * @property {?import("./data.js").Operation} operation
 * @property {?import("./data.js").Arrow} arrow
 * @property {boolean} isWrong
 */

/** The maximum number of steps of a proof that are listed. */
const PROOF_STEPS_MAX = 200;
/** The number of operations whose labels fit side by side. */
const FEATURED_MAX = 4;

/**
 * Returns the steps of the explanation, or nothing if there is none.
 * @param {Run} run
 * @returns {Step[]}
 */
export function explanationSteps(run) {
  const wrong = run.events.filter((event) => isWrongEvent(run, event));
  return (run.report.story?.steps ?? []).map(({ at_us: at, text }, index) => {
    const event = eventOfStep(run, at, text);
    const isWrong = event !== null && wrong.some((other) => other === event || leadsTo(event, other));
    return { target: `step=${index + 1}`, text, at, hasTime: true, event, operation: null, arrow: null, isWrong };
  });
}

/**
 * Returns the operations of the failure and, while there is room, those whose answers are steps.
 * @param {Run} run
 * @param {Step[]} steps
 * @returns {import("./data.js").Operation[]}
 */
export function featuredOperations(run, steps) {
  const answers = steps.flatMap(({ event }) => (event?.type === "send" && !run.servers.includes(event.peer ?? "") ? event.operations : []));
  const all = new Set([...run.featured, ...answers.flatMap((id) => run.operations[id] ?? [])]);
  return [...all].slice(0, Math.max(run.featured.length, FEATURED_MAX));
}

/**
 * Returns true if `event` is the action of a server that the next event reports or sends.
 * @param {RunEvent} event
 * @param {RunEvent} next
 * @returns {boolean}
 */
function leadsTo(event, next) {
  return event.type === "step" && next.id === event.id + 1 && next.node === event.node && next.at_us === event.at_us;
}

/**
 * Returns true for the breach of an invariant, for a wrong answer, and for the start of an operation that hangs.
 * @param {Run} run
 * @param {RunEvent} event
 * @returns {boolean}
 */
export function isWrongEvent(run, event) {
  if (event.type === "breach") return true;
  const operation = run.operations[event.operations.find((id) => run.report.witness.wrong.includes(id)) ?? -1];
  if (!operation) return false;
  // A client may get other replies first, such as redirects. It completes the operation when the answer arrives.
  const isAnswer = event.type === "send" && event.peer === clientName(run, operation) && event.arrivals.includes(operation.end);
  return isAnswer || event.type === (operation.outcome === "info" ? "invoke" : "complete");
}

/**
 * Returns the event at the time of a step whose words are most like the step's.
 * @param {Run} run
 * @param {number} at
 * @param {string} text
 * @returns {?RunEvent}
 */
function eventOfStep(run, at, text) {
  const words = new Set(text.replace("answers", "answers sends reply").split(/\W+/));
  const actor = /^(?:on )?(client \d+|[^\s,:]+)/.exec(text)?.[1];
  const hasActor = run.servers.includes(actor ?? "") || actor?.startsWith("client ");
  const likeness = (/** @type {RunEvent} */ event) =>
    (text.startsWith(event.text) ? 1000 + event.text.length : 0) + event.text.split(/\W+/).filter((word) => words.has(word)).length;
  const candidates = run.events.filter((event) => event.at_us === at && (!hasActor || event.node === actor || event.type === "fault"));
  return candidates.sort((left, right) => likeness(right) - likeness(left))[0] ?? null;
}

/**
 * Returns the steps of the checker's proof of the first violation.
 * @param {Run} run
 * @returns {Step[]}
 */
export function proofSteps(run) {
  const { violations: [violation], witness } = run.report;
  if (!violation) return [];
  const wrong = run.operations[witness.wrong.at(-1) ?? -1] ?? null;
  const breach = run.events.find((event) => event.type === "breach") ?? null;
  const ends = witness.operations.map(({ id }) => run.operations[id].end);
  const concludedAt = wrong?.end ?? breach?.at_us ?? (ends.length > 0 ? Math.max(...ends) : run.end);
  const sentences = violation.steps.length > 0 ? violation.steps : [violation.message];
  /** @type {Step[]} */
  const steps = sentences.slice(0, PROOF_STEPS_MAX).map((text, index) => {
    const arrow = witness.arrows.find(({ reason }) => text.startsWith(reason)) ?? null;
    const operation = arrow ? null : operationOfStep(run, text);
    const at = arrow ? run.operations[arrow.to].start : operation?.end ?? concludedAt;
    return { target: `proof=${index + 1}`, text, at, hasTime: false, event: breach, operation, arrow, isWrong: false };
  });
  const omitted = sentences.length - steps.length;
  if (omitted > 0) steps[steps.length - 1].text += ` (${plural(omitted, "later step")} not shown)`;
  const aboutWrong = witness.wrong.length === 1 ? steps.filter((step) => step.operation === wrong) : [];
  (aboutWrong.at(-1) ?? steps[steps.length - 1]).isWrong = true;
  return steps;
}

/**
 * Returns the operation of the violation that a sentence names first.
 * @param {Run} run
 * @param {string} text
 * @returns {?import("./data.js").Operation}
 */
function operationOfStep(run, text) {
  const mentions = run.report.witness.operations.flatMap(({ id, name }) => {
    const operation = run.operations[id];
    const client = clientName(run, operation);
    const phrases = [`${name} by ${client}`, `${name} as `, `${name} ${operation.text}`, `${operation.text} by ${client}`];
    const places = phrases.map((phrase) => text.indexOf(phrase)).filter((place) => place >= 0);
    return places.length > 0 ? [{ operation, place: Math.min(...places) }] : [];
  });
  // Of two operations with the same words, the later one completes the proof.
  return mentions.sort((left, right) => left.place - right.place || right.operation.id - left.operation.id)[0]?.operation ?? null;
}

/**
 * Returns the rows of a list of steps.
 * @param {Step[]} steps
 * @returns {HTMLElement[]}
 */
export function stepRows(steps) {
  return steps.map((step, index) => {
    const time = step.hasTime ? [html("span", "time", instant(step.at))] : [];
    const words = html("span", "words", ...(step.isWrong ? [html("span", "cross", "✗ ")] : []), step.text);
    return html("li", step.isWrong ? "wrong" : "", link(step.target, html("span", "badge", String(index + 1)), words, ...time));
  });
}

/**
 * Marks the selected step in a list or, if the selection is no step, the place between the steps where it lies.
 * @param {HTMLElement} list
 * @param {Step[]} steps
 * @param {import("./selection.js").Moment} moment
 * @returns {?Element} The marked row.
 */
export function markStep(list, steps, moment) {
  const isAbout = (/** @type {Step} */ { event, operation }) =>
    moment.step === null && ((event !== null && event === moment.event) || (operation !== null && operation === moment.operation));
  const current = steps.includes(/** @type {Step} */ (moment.step)) ? steps.indexOf(/** @type {Step} */ (moment.step)) : steps.findIndex(isAbout);
  const next = current < 0 ? steps.findIndex((step) => step.hasTime && step.at > moment.at) : -1;
  [...list.children].forEach((row, index) => {
    row.classList.toggle("current", index === current);
    row.classList.toggle("next", index === next);
    row.firstElementChild?.setAttribute("aria-current", String(index === current));
  });
  return list.children[Math.max(current, next)] ?? null;
}

/**
 * Fills the pane of steps, and returns the function that makes it follow the selection.
 * @param {import("./selection.js").Screen} screen
 * @returns {() => void}
 */
export function setUpSteps(screen) {
  const { run, steps } = screen;
  const pane = byId("steps-pane");
  pane.hidden = steps.length === 0;
  byId("steps-title").textContent = steps[0]?.hasTime ? "How it happened" : "Why it is wrong";
  byId("steps").append(...stepRows(steps));
  const list = (/** @type {string[]} */ items) => html("ul", "", ...items.map((item) => html("li", "", item)));
  const reasons = run.report.meta.checks.flatMap((check) => (check.verdict === "invalid" && check.reason) || []);
  if (reasons.length > 0) pane.append(block("Note from the checker", list(reasons)));
  if (run.report.notation.length > 0) pane.append(block("Notation", factList(run.report.notation)));
  return () => reveal(pane, markStep(byId("steps"), steps, screen.moment));
}
