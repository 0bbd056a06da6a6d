// Creates elements. Strings become text nodes, never markup.

/** @typedef {string | Node} Child */

/**
 * @param {string} id
 * @returns {HTMLElement}
 */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/**
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {string} className
 * @param {...Child} children
 * @returns {HTMLElementTagNameMap[Name]}
 */
export function html(name, className, ...children) {
  const element = document.createElement(name);
  if (className) element.className = className;
  element.append(...children);
  return element;
}

/**
 * @param {string} name
 * @param {Record<string, string | number>} attributes
 * @param {...Child} children
 * @returns {SVGElement}
 */
export function svg(name, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [attribute, value] of Object.entries(attributes)) element.setAttribute(attribute, String(value));
  element.append(...children);
  return element;
}

/**
 * Returns a button that selects `target`, such as `operation=3`. `main.js` handles the click.
 * @param {string} target
 * @param {...Child} children
 * @returns {HTMLButtonElement}
 */
export function link(target, ...children) {
  const button = html("button", "link", ...children);
  button.dataset.target = target;
  return button;
}

/**
 * Returns a table. Its columns after the first `wordColumns` hold numbers.
 * @param {string} id
 * @param {string[]} head
 * @param {Child[][]} rows
 * @param {number} wordColumns
 * @returns {HTMLTableElement}
 */
export function table(id, head, rows, wordColumns = head.length) {
  const row = (/** @type {"th" | "td"} */ name, /** @type {Child[]} */ cells) =>
    html("tr", "", ...cells.map((cell, index) => html(name, index < wordColumns ? "" : "number", cell)));
  const element = html("table", "", html("thead", "", row("th", head)), html("tbody", "", ...rows.map((cells) => row("td", cells))));
  element.id = id;
  return element;
}

/**
 * Returns a block with a heading.
 * @param {string} title
 * @param {...Child} children
 * @returns {HTMLElement}
 */
export function block(title, ...children) {
  return html("div", "block", html("h3", "", title), ...children);
}

/**
 * Returns a list of the names and values that are known.
 * @param {[string, ?Child | undefined][]} facts
 * @returns {HTMLElement}
 */
export function factList(facts) {
  return html("dl", "facts", ...facts.flatMap(([name, value]) => (value ? [html("dt", "", name), html("dd", "", value)] : [])));
}

/**
 * Scrolls a box, but not the page, until one of its descendants is visible.
 * @param {HTMLElement} box
 * @param {?Element} element
 * @returns {void}
 */
export function reveal(box, element) {
  if (!element) return;
  const outer = box.getBoundingClientRect();
  const inner = element.getBoundingClientRect();
  if (inner.top < outer.top || inner.bottom > outer.bottom) {
    box.scrollTop += inner.top - outer.top - Math.max(0, outer.height - inner.height) / 2;
  }
}
