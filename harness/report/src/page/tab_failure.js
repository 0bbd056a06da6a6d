// The tabs that look closer at a failure: the checker's proof, the path of the disputed write, and the passing runs.

import { block, html, link, reveal, table } from "./elements.js";
import { grouped, instant, plural } from "./formats.js";
import { markStep, stepRows } from "./steps.js";

/** @typedef {import("./selection.js").Screen} Screen */

const OTHER_VIOLATIONS_MAX = 50;
const LINKED_OPERATIONS_MAX = 12;
const DIFFERENCES_MAX = 40;
const WRITE_STAGES = ["received", "written", "fsynced", "sent", "acknowledged", "removed", "lost"];

/**
 * Shows the proof, unless it is the list of steps already, and the other violations.
 * @param {Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function proofTab(screen, panel) {
  const steps = screen.steps === screen.proof ? [] : screen.proof;
  const list = html("ol", "steps", ...stepRows(steps));
  list.id = "proof";
  panel.append(list);
  const others = screen.run.report.violations.slice(1);
  const rows = others.slice(0, OTHER_VIOLATIONS_MAX).map(({ check, message, operations }) => {
    const links = operations.slice(0, LINKED_OPERATIONS_MAX).flatMap((id) => [" ", link(`operation=${id}`, `#${id}`)]);
    return html("li", "", `${check}: ${message}`, ...links);
  });
  const title = `${plural(others.length, "more violation")}${rows.length < others.length ? `, the first ${rows.length} of them` : ""}`;
  if (others.length > 0) panel.append(block(title, html("ul", "", ...rows)));
  return () => reveal(panel, markStep(list, steps, screen.moment));
}

/**
 * Returns a link to a time, which `markTimes` marks while that time is selected.
 * @param {number} at
 * @returns {HTMLElement}
 */
function timeLink(at) {
  return link(`time=${at}`, instant(at));
}

/**
 * @param {Screen} screen
 * @param {HTMLElement} panel
 * @returns {void}
 */
function markTimes(screen, panel) {
  for (const button of panel.querySelectorAll("button")) button.classList.toggle("current", button.dataset.target === `time=${screen.moment.at}`);
}

/**
 * @param {Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function writePathTab(screen, panel) {
  const { operation, nodes, notes } = /** @type {import("./data.js").WritePath} */ (screen.run.report.observations.write_path);
  const rows = nodes.map(({ node, events }) => [node, ...WRITE_STAGES.map((stage) => {
    const lines = events.filter((event) => event.stage === stage).map((event) => html("div", "", timeLink(event.at_us), " ", event.detail));
    return lines.length > 0 ? html("div", `stage-${stage}`, ...lines) : html("div", "stage-none", "–");
  })]);
  const lead = `What each server did with ${operation}. A dash means that Squall did not observe this stage.`;
  panel.append(html("p", "muted", [lead, ...notes].join(" ")), table("write-path", ["server", ...WRITE_STAGES], rows));
  return () => markTimes(screen, panel);
}

/**
 * Shows the results of running the same plan with one change at a time.
 * @param {Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function passingRunTab(screen, panel) {
  const { needs = [], variations } = /** @type {import("./data.js").Explanation} */ (screen.run.report.story);
  const { runs, messages, messages_tried: tried, messages_sent: sent, windows, nearest } = /** @type {import("./data.js").Variations} */ (variations);
  const plans = (/** @type {import("./data.js").Need[]} */ items) =>
    html("ul", "", ...items.map(({ text, plan }) => html("li", "", `${text} `, html("code", "", plan))));
  const blocks = [
    nearest ? nearestRun(nearest) : [],
    needs.length > 0 ? block("Each of these is needed, because the plan passes without it", plans(needs)) : [],
    windows.length > 0 ? block("It fails in the same way if", html("ul", "windows", ...windows.map(failingWindow))) : [],
    messages.length > 0 ? block(`It passes if one of these messages is lost (${tried} of ${sent} were tried)`, plans(messages)) : [],
  ];
  const lead = `Squall ran the same plan ${plural(runs, "time")}, each with one change. squall shrink writes the named plans when you pass it this page.`;
  panel.append(html("p", "muted", lead), html("div", "columns", ...blocks.flat()));
  return () => markTimes(screen, panel);
}

/**
 * @param {import("./data.js").FailingWindow} window
 * @returns {HTMLElement}
 */
function failingWindow({ event, from_ms: from, to_ms: to, earlier, later }) {
  const edge = (/** @type {number} */ ms, /** @type {?string} */ plan) => (plan === null ? [] : [`; not at ${ms} ms `, html("code", "", plan)]);
  const times = from === to ? `at ${from} ms` : `between ${from} and ${to} ms`;
  return html("li", "", `${event} ${times}`, ...edge(from - 1, earlier), ...edge(to + 1, later));
}

/**
 * @param {import("./data.js").NearestRun} nearest
 * @returns {HTMLElement}
 */
function nearestRun({ change, plan, difference }) {
  const rows = difference.events.slice(0, DIFFERENCES_MAX).map(({ is_added: isAdded, at_us: at, text }) =>
    [timeLink(at), html("span", isAdded ? "added" : "removed", isAdded ? "passing run" : "this run"), text]);
  const counts = `${grouped(difference.common)} events are the same, and ${grouped(difference.different)} differ.`;
  return block(
    `The nearest run that passes: ${change}`,
    html("p", "", "The runs diverge at ", timeLink(difference.at_us), `. ${counts} `, html("code", "", plan)),
    table("differences", ["time", "only in", "event"], rows),
  );
}
