// Builds the page, and turns clicks and keys into changes of the one selection.

import { loadReport } from "./data.js";
import { Diagram } from "./diagram.js";
import { byId, html } from "./elements.js";
import { setUpHeader } from "./header.js";
import { indexRun } from "./run.js";
import { addressOf, failureTarget, momentOf, neighbourOnLane, neighbouringEvent, neighbouringStep, otherEnd, readAddress } from "./selection.js";
import { explanationSteps, featuredOperations, proofSteps, setUpSteps } from "./steps.js";
import { detailsTab } from "./tab_details.js";
import { passingRunTab, proofTab, writePathTab } from "./tab_failure.js";
import { eventsTab, logsTab, operationsTab } from "./tab_lists.js";
import { momentTab } from "./tab_moment.js";

/** @typedef {import("./selection.js").Screen} Screen */
/** @typedef {(screen: Screen, panel: HTMLElement) => () => void} FillTab Returns the function that follows the selection. */

/** The pixels that a pointer moves before a click becomes a drag. */
const DRAG_PIXELS_MIN = 4;
/** Browsers limit how often a page may change its address. */
const ADDRESS_DELAY_MS = 200;

/**
 * Creates the tabs for which the report has data, and returns the function that shows the chosen one. A tab is filled
 * when it is first shown.
 * @param {Screen} screen
 * @returns {() => void}
 */
function setUpTabs(screen) {
  const { run, steps, proof } = screen;
  const figures = document.getElementById("figures");
  /** @type {[string, string, unknown, FillTab][]} */
  const all = [
    ["moment", "At this moment", true, momentTab],
    ["proof", steps === proof ? "Other violations" : "Proof", run.report.violations.length > (steps === proof ? 1 : 0), proofTab],
    ["write", "Path of the write", run.report.observations.write_path, writePathTab],
    ["events", "Events", run.report.picture, eventsTab],
    ["logs", "Logs", run.log.length > 0, logsTab],
    ["operations", "Operations", run.operations.length > 0, operationsTab],
    ["passing", "Passing run", run.report.story?.variations, passingRunTab],
    ["figures", figures?.dataset.title ?? "", figures, (_, panel) => {
      panel.append(...(figures?.children ?? []));
      return () => {};
    }],
    ["details", "Details", true, detailsTab],
  ];
  const tabs = all.filter(([, , hasData]) => hasData).map(([name, title, , fill]) => {
    const button = Object.assign(html("button", "", title), { id: `tab-${name}`, role: "tab" });
    const panel = Object.assign(html("div", "panel"), { id: `panel-${name}`, role: "tabpanel", tabIndex: 0 });
    button.dataset.tab = name;
    panel.setAttribute("aria-labelledby", button.id);
    byId("tabs").append(button);
    byId("tabs-pane").append(panel);
    return { name, button, panel, fill, follow: /** @type {(() => void) | null} */ (null) };
  });
  const enlarge = byId("enlarge");
  enlarge.addEventListener("click", () => enlarge.setAttribute("aria-pressed", String(enlarge.getAttribute("aria-pressed") !== "true")));
  return () => {
    const chosen = tabs.find(({ name }) => name === screen.tab) ?? tabs[0];
    screen.tab = chosen.name;
    for (const tab of tabs) {
      tab.button.setAttribute("aria-selected", String(tab === chosen));
      tab.panel.hidden = tab !== chosen;
    }
    chosen.follow ??= chosen.fill(screen, chosen.panel);
    chosen.follow();
  };
}

class Page {
  /** @param {Screen} screen */
  constructor(screen) {
    this.screen = screen;
    this.followers = [setUpSteps(screen), setUpTabs(screen)];
    byId("view-steps").hidden = screen.steps.length === 0;
    byId("view-run").textContent = screen.run.isRecorded ? "Whole history" : "Whole run";
    this.diagram = new Diagram(screen);
    this.addressTimer = 0;
  }

  /**
   * Shows what the address names, or else the failure.
   * @returns {void}
   */
  open() {
    if (!readAddress(this.screen, location.hash.slice(1))) {
      this.diagram.open(this.screen.steps.length > 0 ? "steps" : "run");
      this.diagram.follow();
    }
    this.showPanes();
  }

  /** @returns {void} */
  showPanes() {
    const focused = document.activeElement;
    for (const follow of this.followers) follow();
    // A pane may have replaced the button that was pressed.
    if (focused?.isConnected === false) (document.getElementById(focused.id) ?? byId(`panel-${this.screen.tab}`)).focus({ preventScroll: true });
    this.diagram.draw();
    this.diagram.revealSelection();
  }

  /** @returns {void} */
  writeAddress() {
    const write = () => history.replaceState(null, "", `#${addressOf(this.screen)}`);
    if (this.addressTimer === 0) write();
    clearTimeout(this.addressTimer);
    this.addressTimer = setTimeout(() => {
      this.addressTimer = 0;
      write();
    }, ADDRESS_DELAY_MS);
  }

  /**
   * Carries out a click in a new entry of the browser's history, so that Back undoes it.
   * @param {() => void} click
   * @returns {void}
   */
  undoable(click) {
    const before = addressOf(this.screen);
    click();
    const after = addressOf(this.screen);
    if (after === before) return;
    clearTimeout(this.addressTimer);
    this.addressTimer = 0;
    history.replaceState(null, "", `#${before}`);
    history.pushState(null, "", `#${after}`);
  }

  /**
   * @param {Partial<Screen>} change
   * @returns {void}
   */
  update(change) {
    Object.assign(this.screen, change);
    if (change.moment) this.diagram.follow();
    this.showPanes();
    this.writeAddress();
  }

  /**
   * @param {string | undefined} target
   * @returns {void}
   */
  select(target) {
    const moment = momentOf(this.screen, target ?? "");
    if (moment) this.update({ moment });
  }

  /**
   * Draws the diagram after a change of its view alone.
   * @param {(diagram: Diagram) => void} change
   * @returns {void}
   */
  changeView(change) {
    change(this.diagram);
    this.diagram.draw();
    this.writeAddress();
  }

  /**
   * Draws the diagram again if its pane has another size. Until the reader chooses a view, it stays the opening one.
   * @returns {void}
   */
  fit() {
    const { diagram, screen } = this;
    if (diagram.drawnSize === diagram.size()) return;
    diagram.measure();
    if (location.hash === "") diagram.open(screen.view.name);
    diagram.draw();
  }

  /** @returns {void} */
  showFailure() {
    if (this.screen.steps.length === 0) return;
    this.select(failureTarget(this.screen.steps));
    this.changeView((diagram) => diagram.open("steps"));
  }
}

/**
 * @param {Page} page
 * @returns {void}
 */
function listenToClicksAndKeys(page) {
  const { screen } = page;
  /** @type {Record<string, () => void>} */
  const actions = {
    "ArrowUp": () => page.select(neighbouringStep(screen, -1)),
    "ArrowDown": () => page.select(neighbouringStep(screen, 1)),
    "ArrowLeft": () => page.select(neighbouringEvent(screen, -1)),
    "ArrowRight": () => page.select(neighbouringEvent(screen, 1)),
    "Shift+ArrowLeft": () => page.select(neighbourOnLane(screen, -1)),
    "Shift+ArrowRight": () => page.select(neighbourOnLane(screen, 1)),
    "m": () => page.select(otherEnd(screen)),
    "v": () => page.showFailure(),
    "0": () => page.changeView((diagram) => diagram.open("run")),
    "+": () => page.changeView((diagram) => diagram.zoom(0.5)),
    "-": () => page.changeView((diagram) => diagram.zoom(2)),
    "/": () => {
      const hasSearch = ["events", "logs", "operations"].includes(screen.tab);
      const first = screen.run.report.picture ? "events" : screen.run.log.length > 0 ? "logs" : "operations";
      page.update({ tab: hasSearch ? screen.tab : first });
      document.getElementById(`${screen.tab}-search`)?.focus();
    },
  };
  Object.assign(actions, { "k": actions.ArrowUp, "j": actions.ArrowDown, "=": actions["+"] });
  document.addEventListener("keydown", (press) => {
    const focused = /** @type {HTMLElement} */ (press.target);
    if (press.key === "Escape") focused.blur();
    // The vertical arrows scroll a tab that has the focus.
    const scrolls = focused.matches(".panel") && ["ArrowUp", "ArrowDown"].includes(press.key);
    if (focused.matches("input, select") || scrolls || press.altKey || press.ctrlKey || press.metaKey || !(press.key in actions)) return;
    press.preventDefault();
    ((press.shiftKey && actions[`Shift+${press.key}`]) || actions[press.key])();
  });
  document.addEventListener("click", (click) => {
    const clicked = /** @type {Element} */ (click.target).closest("[data-target], [data-tab], [data-key], [data-cone]");
    const { target, tab, key, cone } = /** @type {?HTMLElement} */ (clicked)?.dataset ?? {};
    if (!clicked || clicked.closest("#diagram")) return;
    page.undoable(() => {
      if (target) page.select(target);
      if (tab) page.update({ tab });
      if (key) actions[key]();
      if (cone === "causes" || cone === "effects") page.update({ cone: screen.cone === cone ? "" : cone });
    });
  });
}

/**
 * Lets the pointer select, drag and zoom in the diagram, and choose a time in the strip above it.
 * @param {Page} page
 * @returns {void}
 */
function listenToPointer(page) {
  const { screen, diagram } = page;
  const { box } = diagram;
  const xOf = (/** @type {MouseEvent} */ event) => event.clientX - box.getBoundingClientRect().left;
  /** @type {?{ x: number, view: Screen["view"], target: string | undefined, isDrag: boolean }} */
  let press = null;
  box.addEventListener("pointerdown", (event) => {
    const shape = /** @type {?SVGElement} */ (/** @type {Element} */ (event.target).closest("[data-target]"));
    const isOnLanes = event.button === 0 && xOf(event) >= diagram.left && xOf(event) < box.clientWidth;
    press = isOnLanes ? { x: xOf(event), view: screen.view, target: shape?.dataset.target, isDrag: false } : null;
    if (press) box.setPointerCapture(event.pointerId);
  });
  box.addEventListener("pointermove", (event) => {
    if (!press || (!press.isDrag && Math.abs(xOf(event) - press.x) < DRAG_PIXELS_MIN)) return;
    press.isDrag = true;
    const { from, to } = press.view;
    const shift = ((press.x - xOf(event)) / (diagram.right - diagram.left)) * (to - from);
    page.changeView(() => diagram.move(from + shift, to - from));
  });
  box.addEventListener("pointerup", (event) => {
    const y = event.clientY - box.getBoundingClientRect().top + box.scrollTop;
    const target = press && !press.isDrag && (press.target ?? diagram.targetAt(press.x, y));
    if (target) page.undoable(() => page.select(target));
    press = null;
  });
  box.addEventListener("pointercancel", () => (press = null));
  box.addEventListener("wheel", (wheel) => {
    const canScroll = [box, document.documentElement].some((element) => element.scrollHeight > element.clientHeight + 1);
    if (canScroll && !wheel.ctrlKey) return;
    wheel.preventDefault();
    page.changeView(() => diagram.zoom(2 ** (wheel.deltaY / 300), xOf(wheel)));
  }, { passive: false });
  byId("overview").addEventListener("click", (click) => {
    const { start, end } = screen.run;
    const time = start + ((xOf(click) - diagram.left) / (diagram.right - diagram.left)) * (end - start);
    const shown = (diagram.sheet?.end ?? end) - (diagram.sheet?.start ?? start);
    page.undoable(() => {
      diagram.showAround(time, Math.min(shown, (end - start) / 10));
      page.select(`time=${Math.round(time)}`);
    });
  });
}

/** @returns {Promise<void>} */
async function main() {
  const run = indexRun(await loadReport());
  setUpHeader(run.report);
  const proof = proofSteps(run);
  const explained = explanationSteps(run);
  run.featured = featuredOperations(run, explained);
  const steps = explained.length > 0 ? explained : proof;
  const moment = /** @type {import("./selection.js").Moment} */ (momentOf({ run, steps, proof }, failureTarget(steps)));
  const tab = steps.length === 0 && run.operations.length > 0 ? "operations" : "moment";
  const page = new Page({ run, steps, proof, moment, view: { name: "run", from: 0, to: 1 }, tab, cone: "" });
  page.open();
  // The legend takes its room only once it is drawn.
  page.fit();
  listenToClicksAndKeys(page);
  listenToPointer(page);
  addEventListener("hashchange", () => page.open());
  new ResizeObserver(() => page.fit()).observe(page.diagram.box);
  performance.mark("ready");
  document.documentElement.dataset.ready = "yes";
}

main();
