// The tab "Details": what was run, how to replay it, its counts, and the keys of the page.

import { block, factList, html, link, table } from "./elements.js";
import { OUTCOME_WORDS, duration, firstIndex, grouped, groupedBy, instant, plural } from "./formats.js";
import { replayCommand } from "./header.js";

/** @typedef {import("./run.js").Run} Run */

const TABLE_ROWS_MAX = 2000;

/** @type {[string, string][]} */
const KEY_HELP = [
  ["↑ ↓ or k j", "previous and next step"],
  ["← →", "previous and next event or operation"],
  ["Shift ← →", "the same, on one server or client"],
  ["m", "the other end of a message"],
  ["v", "back to the violation"],
  ["0", "whole run"],
  ["+ − or the wheel", "zoom; drag to move"],
  ["/", "search the events, logs or operations"],
  ["Back", "undo a click"],
];

/**
 * @param {import("./selection.js").Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function detailsTab(screen, panel) {
  const { run } = screen;
  const { meta, statistics, picture } = run.report;
  const checks = meta.checks.map(({ name, verdict, reason }) => [name, reason ? `${verdict}: ${reason}` : verdict]);
  const messages = statistics.messages.map(({ kind, sent, dropped, delayed, duplicated }) => [kind, ...[sent, dropped, delayed, duplicated].map(grouped)]);
  const phases = meta.phases.map(({ name, start_us: start, end_us: end }) => [name, instant(start), duration(end - start)]);
  const notes = run.annotations.slice(0, TABLE_ROWS_MAX + 1).map(({ tag, text, details, start, end }, index) =>
    [tag, link(`note=${index}`, text), details, ...(run.isTimed ? [instant(start), instant(end)] : [])]);
  const outcomes = [...groupedBy(run.operations, ({ name }) => name)].map(([name, operations]) =>
    [name, ...Object.keys(OUTCOME_WORDS).map((outcome) => grouped(operations.filter((one) => one.outcome === outcome).length))]);
  panel.append(html("div", "columns",
    block(run.isRecorded ? "History" : "Run", runFacts(run)),
    ...tableBlock("Checks", "check-table", ["check", "verdict"], checks, 2),
    ...tableBlock("Limits and notes", "limit-table", ["note"], (picture?.limits ?? []).map((limit) => [limit]), 1),
    ...tableBlock("Operations", "outcome-table", ["function", ...Object.values(OUTCOME_WORDS)], outcomes, 1),
    ...tableBlock("Latency of successful operations", "latency-table", ["function", "p50", "p95", "p99", "max"], percentiles(run), 1),
    ...faultTable(run),
    ...tableBlock("Messages", "message-table", ["kind", "sent", "dropped", "delayed", "duplicated"], messages, 1),
    ...tableBlock("Phases", "phase-table", ["phase", "start", "length"], phases, 1),
    ...tableBlock("Annotations", "annotation-table", ["tag", "text", "details", ...(run.isTimed ? ["from", "to"] : [])], notes, 3),
    block("Keys", factList(KEY_HELP))));
  return () => {
    for (const button of panel.querySelectorAll("button")) button.classList.toggle("current", button.dataset.target === screen.moment.target);
  };
}

/**
 * Returns a table with its title, or nothing if it has no rows.
 * @param {string} title
 * @param {string} id
 * @param {string[]} head
 * @param {import("./elements.js").Child[][]} rows
 * @param {number} wordColumns
 * @returns {HTMLElement[]}
 */
function tableBlock(title, id, head, rows, wordColumns) {
  const limit = rows.length > TABLE_ROWS_MAX ? ` (only the first ${grouped(TABLE_ROWS_MAX)})` : "";
  return rows.length > 0 ? [block(title + limit, table(id, head, rows.slice(0, TABLE_ROWS_MAX), wordColumns))] : [];
}

/**
 * @param {Run} run
 * @returns {HTMLElement}
 */
function runFacts(run) {
  const { meta } = run.report;
  const { ok, fail, info } = meta.counts;
  const size = meta.shrunk_from;
  const sizeWords = size && [plural(size.nodes, "node"), plural(size.clients, "client"), plural(size.operations, "operation"), plural(size.faults, "fault")];
  const facts = factList([
    ["replay", meta.replay && html("code", "", replayCommand(meta) ?? "")],
    ["shrunk from", sizeWords?.join(", ")],
    ["violation", run.report.violations[0]?.kind],
    ["seed", meta.seed],
    ["system", meta.mode],
    [run.isRecorded ? "model" : "workload", meta.workload],
    ["nemesis", meta.nemesis],
    ["planted bugs", meta.bugs.join(", ")],
    ["operations", grouped(ok + fail + info)],
    [run.isRecorded ? "length" : "simulated time", run.isTimed ? duration(run.end - run.start) : null],
    ["plan digest", meta.plan_digest],
    ["trace digest", meta.trace_digest],
    ["written by", `Squall ${meta.version}`],
  ]);
  facts.id = "run-facts";
  return facts;
}

/**
 * @param {Run} run
 * @returns {HTMLElement[]}
 */
function faultTable(run) {
  const successes = Float64Array.from(run.operations.filter(({ outcome }) => outcome === "ok"), ({ end }) => end).sort();
  const successesBefore = (/** @type {number} */ time) => firstIndex(successes, (at) => at >= time);
  // A history does not record what a fault has affected.
  const head = ["fault", ...(run.isTimed ? ["start", "length"] : []), ...(run.isRecorded ? [] : ["affected"]), "successes during it"];
  const injected = run.faults.map(({ description, start_us: start, end, effective }, index) => [
    link(`fault=${index}`, description),
    ...(run.isTimed ? [instant(start), duration(end - start)] : []),
    ...(run.isRecorded ? [] : [grouped(effective)]),
    grouped(successesBefore(end) - successesBefore(start)),
  ]);
  const withheld = run.report.faults.filter((fault) => fault.withheld !== null);
  const others = withheld.map((fault) => [`${fault.description} (withheld: ${fault.withheld})`, ...head.slice(1).map(() => "–")]);
  return tableBlock("Faults", "fault-table", head, [...injected, ...others], 1);
}

/**
 * Returns a row of percentiles for each kind of operation.
 * @param {Run} run
 * @returns {string[][]}
 */
function percentiles(run) {
  const succeeded = run.operations.filter(({ outcome, latency }) => run.isTimed && outcome === "ok" && latency !== null);
  return [...groupedBy(succeeded, ({ name }) => name)].map(([name, operations]) => {
    const sorted = Float64Array.from(operations, ({ latency }) => latency ?? 0).sort();
    // The nearest rank is always a latency that occurred.
    return [name, ...[0.5, 0.95, 0.99, 1].map((share) => duration(sorted[Math.ceil(share * sorted.length) - 1]))];
  });
}
