// The tabs "Events", "Logs" and "Operations": long lists that can be searched, and that show one page around the selection.

import { cutSentence } from "./cuts.js";
import { html, link, reveal } from "./elements.js";
import { OUTCOME_WORDS, duration, elided, firstIndex, grouped, instant } from "./formats.js";
import { clientName } from "./run.js";
import { searchTest } from "./search.js";
import { hasHappened } from "./selection.js";

/** @typedef {import("./selection.js").Screen} Screen */

/**
 * @typedef {object} ListSource Items in the order of time, each known by its position.
 * @property {string} id
 * @property {number} count
 * @property {string} example A search, which the empty field shows.
 * @property {{ name: string, choices: string[], allows: (index: number, choice: string) => boolean }[]} filters
 * @property {(index: number) => string} searchText
 * @property {(index: number) => HTMLTableRowElement} row
 * @property {(index: number) => number} [timeOf] Set if the list lacks the items of `cuts`.
 * @property {import("./data.js").Cut[]} [cuts]
 * @property {() => number} selected Returns the selected item, or the last one before the selection.
 */

const PAGE_ROWS = 100;
/** The maximum number of gaps between two rows that are described one by one. */
const GAP_SENTENCES_MAX = 2;

/**
 * @param {Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function eventsTab(screen, panel) {
  const { events, eventsById, cuts, report: { observations: { labels } } } = screen.run;
  const sending = (/** @type {number} */ index) => eventsById.get(events[index].sent_by ?? -1) ?? events[index];
  const kindOf = (/** @type {number} */ index) => labels[sending(index).id] ?? (events[index].kind || events[index].type);
  const sorted = (/** @type {string[]} */ names) => [...new Set(names)].filter(Boolean).sort(new Intl.Collator("en", { numeric: true }).compare);
  return searchableList(panel, {
    id: "events",
    count: events.length,
    example: 'k3 "to n2" -heartbeat',
    filters: [
      { name: "Node", choices: sorted(events.map(({ node }) => node)), allows: (index, node) => events[index].node === node },
      { name: "Kind", choices: sorted(events.map((_, index) => kindOf(index))), allows: (index, kind) => kindOf(index) === kind },
    ],
    searchText: (index) => `${events[index].text} ${sending(index).content}`,
    row: (index) => {
      const { id, at_us: at, type, text } = events[index];
      const words = [text, sending(index).content].filter(Boolean).join(" · ");
      return listRow(`event=${id}`, type === "breach" ? "wrong" : type === "fault" ? "fault" : "", [instant(at), words]);
    },
    timeOf: (index) => events[index].at_us,
    cuts,
    selected: () => firstIndex(events, ({ id, at_us: at }) => !hasHappened(screen.moment, at, id)) - 1,
  });
}

/**
 * @param {Screen} screen
 * @param {HTMLElement} panel
 * @returns {() => void}
 */
export function logsTab(screen, panel) {
  const { log, servers, cuts } = screen.run;
  return searchableList(panel, {
    id: "logs",
    count: log.length,
    example: "term=3 -heartbeat",
    filters: [{ name: "Server", choices: servers, allows: (index, node) => log[index].node === node || log[index].kind === "fault" }],
    timeOf: (index) => log[index].at,
    cuts: cuts.filter(({ kind }) => kind === "unlogged"),
    searchText: (index) => log[index].text,
    row: (index) => listRow(`log=${index}`, log[index].kind, [instant(log[index].at), log[index].node, log[index].text]),
    selected: () => {
      const [kind, index] = screen.moment.target.split("=");
      return kind === "log" ? Number(index) : firstIndex(log, ({ at, order }) => !hasHappened(screen.moment, at, order)) - 1;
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
    ...(operation.place ? [operation.place] : []),
    ...(run.isTimed ? [instant(operation.start), operation.latency === null ? "" : `took ${duration(operation.latency)}`] : []),
    clientName(run, operation),
    OUTCOME_WORDS[operation.outcome],
    `${witness.wrong.includes(operation.id) ? "✗ " : ""}${elided(operation.text, 300)}${operation.error ? ` (${operation.error})` : ""}`,
  ];
  return searchableList(panel, {
    id: "operations",
    count: operations.length,
    example: "read k3 -nil",
    filters: [{ name: "Show", choices: [...Object.values(OUTCOME_WORDS), ...(witness.operations.length > 0 ? [proof] : [])], allows }],
    searchText: (id) => {
      const operation = operations[id];
      return [`#${id}`, operation.place, clientName(run, operation), operation.text, operation.error, operation.node, notes?.details[id]].join(" ");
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
 * Fills a panel with a list, and returns the function that scrolls it to the selection.
 * @param {HTMLElement} panel
 * @param {ListSource} source
 * @returns {() => void}
 */
function searchableList(panel, source) {
  const search = Object.assign(html("input", ""), { id: `${source.id}-search`, type: "search", placeholder: source.example });
  search.title = 'Finds whole words. Use "quotes" for a phrase, * after a prefix, and - to exclude.';
  const menus = source.filters.map(({ name, choices }) =>
    Object.assign(html("select", "", new Option("all", ""), ...choices.map((choice) => new Option(choice, choice))), {
      id: `${source.id}-${source.filters.length === 1 ? "filter" : name.toLowerCase()}`,
    }));
  const labelled = menus.map((menu, index) => html("label", "", `${source.filters[index].name} `, menu));
  const { cuts = [], timeOf = () => 0 } = source;
  const [earlier, later] = [html("button", "", "Earlier"), html("button", "", "Later")];
  const count = Object.assign(html("span", "muted"), { id: `${source.id}-count`, role: "status" });
  const rows = Object.assign(html("table", "list"), { id: `${source.id}-rows` });
  const scroller = html("div", "scroller", rows);
  const controls = html("div", "controls", html("label", "", "Search ", search), ...labelled, earlier, later, count);
  if (cuts.length > 0) controls.append(html("span", "cut-note", "This list has gaps."));
  panel.classList.add("has-list");
  panel.append(controls, scroller);
  const all = Array.from({ length: source.count }, (_, index) => index);
  let matching = all;
  let first = -1;
  /** @type {HTMLElement[]} */
  let shownRows = [];

  const showPage = (/** @type {number} */ position) => {
    first = position - (position % PAGE_ROWS);
    const page = matching.slice(first, first + PAGE_ROWS);
    shownRows = page.map(source.row);
    // A gap is listed before the first item that does not precede it.
    const gapsUntil = (/** @type {number} */ place) => {
      const [from, to] = [place === 0 ? -1 : timeOf(matching[place - 1]), place < matching.length ? timeOf(matching[place]) : Infinity];
      const own = cuts.filter(({ start_us: start }) => from < start && start <= to);
      const text = own.length > GAP_SENTENCES_MAX ? `${own.length} periods are missing here.` : own.map(cutSentence).join(" ");
      return text ? [html("tr", "cut-note", Object.assign(html("td", "", text), { colSpan: 3 }))] : [];
    };
    const last = first + page.length === matching.length ? gapsUntil(matching.length) : [];
    rows.replaceChildren(...shownRows.flatMap((row, index) => [...gapsUntil(first + index), row]), ...last);
    count.textContent = page.length === 0 ? "no matches" : `${grouped(first + 1)} to ${grouped(first + page.length)} of ${grouped(matching.length)}`;
    earlier.disabled = first === 0;
    later.disabled = first + page.length >= matching.length;
    scroller.scrollTop = 0;
  };
  const follow = () => {
    const selected = source.selected();
    const position = Math.max(0, firstIndex(matching, (index) => index > selected) - 1);
    if (first < 0 || position < first || position >= first + PAGE_ROWS) showPage(position);
    shownRows.forEach((row, index) => row.classList.toggle("current", matching[first + index] === selected));
    reveal(scroller, shownRows[position - first] ?? null);
  };
  const applyFilters = () => {
    const isFound = searchTest(search.value);
    const isAllowed = (/** @type {number} */ index) => menus.every(({ value }, place) => value === "" || source.filters[place].allows(index, value));
    matching = all.filter((index) => isAllowed(index) && isFound(source.searchText(index)));
    first = -1;
    follow();
  };
  search.addEventListener("input", applyFilters);
  for (const menu of menus) menu.addEventListener("change", applyFilters);
  earlier.addEventListener("click", () => showPage(first - 1));
  later.addEventListener("click", () => showPage(first + PAGE_ROWS));
  return follow;
}
