// The moment of the picture: one event, what every server knew right after it, and the controls that move it.
// The address holds the moment, so a colleague who opens it sees the same.

/** The number of events that the log shows on each side of the moment. */
const LOG_AROUND = 4;
/** What the picture highlights after another click, and the words of the button that leads there. */
const NEXT_CONE = new Map([[null, ["causes", "Show causes"]], ["causes", ["effects", "Show effects"]], ["effects", [null, "Show all"]]]);

function moveMoment(event, cone = null) {
  Object.assign(pictureView, { event, cone });
  history.replaceState(null, "", `#event=${event.id}${cone === null ? "" : `&show=${cone}`}`);
  drawPicture();
  revealMoment();
}

/** Scrolls the diagram and the list of steps to the selected event, without scrolling the page. */
function revealMoment() {
  const [box, along] = [byId("picture"), sheet.axis.place(pictureView.event.at_us)];
  const [scroll, size] = sheet.isNarrow ? ["scrollTop", box.clientHeight] : ["scrollLeft", box.clientWidth];
  if (along < box[scroll] + sheet.axis.first || along > box[scroll] + size - 2 * BAND) box[scroll] = along - size / 2;
  if (sheet.isNarrow) box.scrollLeft = (sheet.lanes.get(pictureView.event.node) ?? 0) + 4 * BAND - box.clientWidth;
  const list = byId("story-steps");
  const row = list.querySelector(".current:focus-within") ?? list.querySelector(".current");
  if (row) list.scrollTop = Math.min(row.offsetTop, Math.max(list.scrollTop, row.offsetTop + row.offsetHeight - list.clientHeight));
}

/** Shows a node at a time: in the picture if it has an event there, and otherwise in the timeline. */
function goToTime(node, time) {
  const event = runEvents.find((candidate) => candidate.at_us === time && candidate.node === node);
  if (event) moveMoment(event);
  else if (operations.length > 0) setView(Math.max(0, time - STORY_MARGIN), Math.min(endOfRun, time + STORY_MARGIN));
  byId(event ? "happened" : "timeline")?.scrollIntoView();
}

function clickEvent(event) {
  moveMoment(event, NEXT_CONE.get(event === pictureView.event ? pictureView.cone : null)[0]);
}

function stepMoment(by) {
  const events = visibleEvents();
  moveMoment(events[events.indexOf(pictureView.event) + by] ?? pictureView.event, pictureView.cone);
}

/** Returns the row of a server in the table. What has changed in this millisecond is marked. */
function serverRow([name, states]) {
  const { id, at_us: now } = pictureView.event;
  const held = states.filter(({ from, to }) => from.id <= id && id < (to?.id ?? Infinity));
  const order = ["status", "role", "promised", "accepted", "chosen", "applied"];
  const rankOf = (state) => (order.includes(state.name) ? order.indexOf(state.name) : order.length);
  const part = (state) => element(state.from.at_us === now ? "mark" : "span", "", [
    ...(rankOf(state) < 2 ? [] : [element("span", "part", `${state.name === LAST_WRITE ? "executed" : state.name} `)]), tail(state.value, 60),
  ]);
  const parts = held.sort((left, right) => rankOf(left) - rankOf(right) || left.name.localeCompare(right.name)).map(part);
  return element("tr", "", [element("th", "", name), element("td", "", parts.length > 0 ? parts : element("span", "part", "has shown nothing since its start"))]);
}

function showMoment() {
  const { event, cone } = pictureView;
  byId("moment-title").textContent = `At ${instant(event.at_us)}`;
  byId("moment-event").textContent = [event.text, ...(event.type === "fault" ? [] : faultsOf(event))].join("; ");
  byId("moment-content").textContent = (eventsById.get(event.sent_by) ?? event).content;
  byId("moment-cone").textContent = NEXT_CONE.get(cone)[1];
  byId("moment-servers").replaceChildren(...[...serverStates].map(serverRow));
  byId("moment-servers").hidden = [...serverStates.values()].every((states) => states.every((state) => state.name === "received"));
  const events = visibleEvents();
  const [at, around] = [events.indexOf(event), byId("moment-servers").hidden ? 2 * LOG_AROUND : LOG_AROUND];
  byId("moment-log").replaceChildren(...events.slice(Math.max(0, at - around), at + around + 1).map((one) => {
    const line = element("li", one === event ? "current" : "", `${one.at_us / 1000} ${one.text}`);
    line.addEventListener("click", () => moveMoment(one));
    return line;
  }));
  [...byId("story-steps").children].forEach((item, position) => item.classList.toggle("current", stepEvents[position] === event));
  const { omitted } = report.picture;
  const words = omitted > 0 ? [`Left out: ${plural(omitted, "event")} far from the failure (squall export has all)`] : [];
  byId("picture-omitted").textContent = [...words, ...report.picture.limits].map(sentence).join(" ");
}

/** Returns the entries of the legend for the shapes that the picture has. */
function pictureLegend() {
  const names = (ids) => tail(ids.map((id) => request(operations[id])).join(", "), 50);
  const line = (className, d = "M1 6 H19") => (icon) => icon.appendChild(svgElement("g", { class: `message ${className}` })).append(svgElement("path", { d }));
  const box = (className, height = 10) => (icon) => icon.append(svgElement("rect", { class: className, y: 6 - height / 2, width: 20, height }));
  const entries = [
    [".message.wrong", `carries ${names(mainOperations.slice(-1))}`, line("wrong")],
    [".message.involved", `carries ${names(mainOperations.slice(0, -1))}`, line("involved")],
    [".lost", "lost", line("plain", "M1 6 H14 m-4 -4 l8 8 m0 -8 l-8 8")],
    [".parting", "only in the passing run", line("passing")],
    [".applied", `last executed write${report.picture.key === null ? "" : ` of ${report.picture.key}`}`, box("applied involved")],
    [".received", "has received a blue message", box("received", 2)],
    [".leads", "leads", box("leads", 3)],
    [".stopped", "paused or down", box("stopped")],
    [".cut-off", "cut off", box("cut-off")],
  ];
  return entries.filter(([selector]) => sheet.svg.querySelector(selector)).map(([, words, draw]) => legendEntry(words, draw));
}

function setUpPicture() {
  const address = new URLSearchParams(location.hash.slice(1));
  const decisive = stepEvents.findLast((event) => roleOf(event) === "wrong") ?? stepEvents.at(-1) ?? runEvents.at(-1);
  pictureView.event = eventsById.get(Number(address.get("event") ?? -1)) ?? decisive;
  pictureView.cone = NEXT_CONE.has(address.get("show")) ? address.get("show") : null;
  byId("show-nearest-label").hidden = !variations?.nearest;
  byId("show-routine-label").hidden = !runEvents.some(isRoutine);
  for (const id of ["show-nearest", "show-lanes", "show-routine"]) byId(id).addEventListener("change", drawPicture);
  byId("moment-back").addEventListener("click", () => stepMoment(-1));
  byId("moment-on").addEventListener("click", () => stepMoment(1));
  byId("moment-cone").addEventListener("click", () => clickEvent(pictureView.event));
  document.addEventListener("keydown", (key) => {
    const isOurs = key.target === document.body || key.target.closest("#story, #happened");
    if (!isOurs || key.altKey || key.ctrlKey || key.metaKey) return;
    if (key.key === "ArrowLeft" || key.key === "ArrowRight") stepMoment(key.key === "ArrowLeft" ? -1 : 1);
    else if (key.key === "Enter" && !key.target.closest("button, input")) clickEvent(pictureView.event);
    else return;
    key.preventDefault();
  });
  byId("picture").addEventListener("scroll", pinLaneNames, { passive: true });
  drawPicture();
  revealMoment();
  byId("picture-legend").replaceChildren(...pictureLegend());
}
