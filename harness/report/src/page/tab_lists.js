// The tabs "Logs" and "Operations": long lists that can be searched, and that show one page around the selection.

import { html, link, reveal } from "./elements.js";
import { OUTCOME_WORDS, duration, elided, firstIndex, grouped, instant } from "./formats.js";
import { clientName } from "./run.js";

/** @typedef {import("./selection.js").Screen} Screen */

/**
 * @typedef {object} ListSource Items in the order of time, each known by its position.
 * @property {string} id
 * @property {number} count
 * @property {string} example A search, which the empty field shows.
 * @property {{ name: string, choices: string[], allows: (index: number, choice: string) => boolean }} filter
 * @property {(index: number) => string} searchText
 * @property {(index: number) => HTMLTableRowElement} row
 * @property {() => number} selected Returns the selected item, or the last one before the selection.
 */

const PAGE_ROWS = 100;

/**
 * @param {Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function logsTab(screen, panel) {
  const { log, servers } = screen.run;
  return searchableList(panel, {
    id: "logs",
    count: log.length,
    example: "term=3 -heartbeat",
    filter: { name: "Server", choices: servers, allows: (index, node) => log[index].node === node || log[index].kind === "fault" },
    searchText: (index) => log[index].text,
    row: (index) => listRow(`log=${index}`, log[index].kind, [instant(log[index].at), log[index].node, log[index].text]),
    selected: () => {
      const [kind, index] = screen.moment.target.split("=");
      return kind === "log" ? Number(index) : firstIndex(log, ({ at }) => at > screen.moment.at) - 1;
    },
  });
}

/**
 * @param {Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function operationsTab(screen, panel) {
  const { run } = screen;
  const { operations, report: { witness, notes } } = run;
  const proof = "in the proof";
  const allows = (/** @type {number} */ id, /** @type {string} */ choice) =>
    (choice === proof ? run.report.violations[0].operations.includes(id) : OUTCOME_WORDS[operations[id].outcome] === choice);
  const cells = (/** @type {import("./data.js").Operation} */ operation) => [
    `#${operation.id}`,
    ...(run.isTimed ? [instant(operation.start), operation.latency === null ? "" : `took ${duration(operation.latency)}`] : []),
    clientName(run, operation),
    OUTCOME_WORDS[operation.outcome],
    `${witness.wrong.includes(operation.id) ? "✗ " : ""}${elided(operation.text, 300)}${operation.error ? ` (${operation.error})` : ""}`,
  ];
  return searchableList(panel, {
    id: "operations",
    count: operations.length,
    example: "read k3 -nil",
    filter: { name: "Show", choices: [...Object.values(OUTCOME_WORDS), ...(witness.operations.length > 0 ? [proof] : [])], allows },
    searchText: (id) => {
      const operation = operations[id];
      return [`#${id}`, clientName(run, operation), operation.text, operation.error, operation.node, notes?.details[id]].join(" ");
    },
    row: (id) => listRow(`operation=${id}`, witness.wrong.includes(id) ? "wrong" : "", cells(operations[id])),
    selected: () => {
      const { operation, event, at } = screen.moment;
      return operation?.id ?? event?.operations[0] ?? firstIndex(operations, ({ start }) => start > at) - 1;
    },
  });
}

/**
 * @param {string} target
 * @param {string} className
 * @param {string[]} cells
 * @returns {HTMLTableRowElement}
 */
function listRow(target, className, [first, ...others]) {
  const row = html("tr", className, html("td", "", link(target, first)), ...others.map((cell) => html("td", "", cell)));
  row.dataset.target = target;
  return row;
}

/**
 * Fills a panel with a list, and returns the function that scrolls it to the selection. A search finds the items that
 * contain all of its words, and none of those that start with a minus.
 * @param {HTMLElement} panel
 * @param {ListSource} source
 * @returns {() => void}
 */
function searchableList(panel, source) {
  const search = Object.assign(html("input", ""), { id: `${source.id}-search`, type: "search", placeholder: source.example });
  const choice = html("select", "", new Option("all", ""), ...source.filter.choices.map((name) => new Option(name, name)));
  choice.id = `${source.id}-filter`;
  const [earlier, later] = [html("button", "", "Earlier"), html("button", "", "Later")];
  const count = Object.assign(html("span", "muted"), { id: `${source.id}-count`, role: "status" });
  const rows = Object.assign(html("table", "list"), { id: `${source.id}-rows` });
  const scroller = html("div", "scroller", rows);
  const controls = html("div", "controls", html("label", "", "Search ", search), html("label", "", `${source.filter.name} `, choice), earlier, later, count);
  panel.classList.add("has-list");
  panel.append(controls, scroller);
  const all = Array.from({ length: source.count }, (_, index) => index);
  let matching = all;
  let first = -1;

  const showPage = (/** @type {number} */ position) => {
    first = position - (position % PAGE_ROWS);
    const page = matching.slice(first, first + PAGE_ROWS);
    rows.replaceChildren(...page.map(source.row));
    count.textContent = page.length === 0 ? "no matches" : `${grouped(first + 1)} to ${grouped(first + page.length)} of ${grouped(matching.length)}`;
    earlier.disabled = first === 0;
    later.disabled = first + page.length >= matching.length;
    scroller.scrollTop = 0;
  };
  const follow = () => {
    const selected = source.selected();
    const position = Math.max(0, firstIndex(matching, (index) => index > selected) - 1);
    if (first < 0 || position < first || position >= first + PAGE_ROWS) showPage(position);
    [...rows.children].forEach((row, index) => row.classList.toggle("current", matching[first + index] === selected));
    reveal(scroller, rows.children[position - first] ?? null);
  };
  const applyFilters = () => {
    const words = search.value.toLowerCase().split(/\s+/).filter(Boolean);
    const isFound = (/** @type {string} */ text) => words.every((word) => (/^-[^>]/.test(word) ? !text.includes(word.slice(1)) : text.includes(word)));
    const isAllowed = (/** @type {number} */ index) => choice.value === "" || source.filter.allows(index, choice.value);
    matching = all.filter((index) => isAllowed(index) && isFound(source.searchText(index).toLowerCase()));
    first = -1;
    follow();
  };
  search.addEventListener("input", applyFilters);
  choice.addEventListener("change", applyFilters);
  earlier.addEventListener("click", () => showPage(first - 1));
  later.addEventListener("click", () => showPage(first + PAGE_ROWS));
  return follow;
}
