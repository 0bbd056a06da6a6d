// The results of real runs with one thing changed: what the failure needs, its windows of time, and the nearest passing run.

const variations = report.story?.variations ?? null;
/** The number of different events that are listed for the nearest run. */
const DIFFERENCES_LISTED = 12;

function showVariations() {
  if (variations === null || !report.picture) return;
  byId("variations").hidden = false;
  const { runs, messages, messages_tried: tried, messages_sent: sent, windows, nearest } = variations;
  const list = (needs) => element("ul", "needs", needs.map((need) => element("li", "", [need.text, " ", element("code", "", need.plan)])));
  const needs = report.story.needs ?? [];
  const summary = `It also passes if one of ${plural(messages.length, "message")} is lost (${tried} of ${sent} were tried)`;
  fill(byId("needs"), [
    element("p", "lead", `${plural(runs, "run")} of the same plan, each with one thing changed. The named plans lie beside this report.`),
    ...(needs.length > 0 ? [element("h3", "", "It passes without any one of these"), list(needs)] : []),
    ...(messages.length > 0 ? [element("details", "others", [element("summary", "", summary), list(messages)])] : []),
    ...(windows.length > 0 ? [element("h3", "", "It fails in the same way if"), ...windows.map(windowStrip)] : []),
  ]);
  if (nearest !== null) showNearest(nearest);
}

/** Returns a strip with a cell for each millisecond that was tried. */
function windowStrip({ event, at_ms: at, from_ms: from, to_ms: to, earlier, later }) {
  const cell = (ms, className, words) => Object.assign(element("span", className), { title: `${ms} ms: ${words}` });
  const cells = Array.from({ length: to - from + 1 }, (_, index) => cell(from + index, from + index === at ? "fails actual" : "fails", "fails"));
  const edge = (ms, plan) => Object.assign(element("span", plan === null ? "untried" : "differs", plan === null ? "not tried" : `not at ${ms}`), { title: plan ?? "" });
  const words = from === to ? `${event} at ${from} ms` : `${event} between ${from} and ${to} ms`;
  return element("div", "window", [element("span", "", words), element("div", "strip", [edge(from - 1, earlier), ...cells, edge(to + 1, later)])]);
}

function showNearest({ change, plan, difference }) {
  const line = (event) => element("li", event.is_added ? "added" : "removed", `${event.is_added ? "+" : "−"} ${event.at_us / 1000} ${tail(event.text, 110)}`);
  byId("nearest").hidden = false;
  fill(byId("nearest"), [
    element("p", "", ["The same plan, but ", element("strong", "", change), ". ", element("code", "", plan)]),
    element("p", "lead", `The runs diverge at ${instant(difference.at_us)}: ${grouped(difference.common)} events are the same, ${grouped(difference.different)} differ. Only the failing run has those with −, only the passing one those with +.`),
    element("ol", "log", difference.events.slice(0, DIFFERENCES_LISTED).map(line)),
  ]);
}
