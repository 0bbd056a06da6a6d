// The picture of a failure: faults, clients, servers and their messages on one axis.
// Time runs to the right, or down on a narrow screen. Everything is placed by "along" the axis and "across" the lanes.

/** The choices of the reader: the event at the moment, whether its causes or effects are shown, and unfolded times. */
const pictureView = { event: null, cone: null, unfolded: [] };
/** The axis and the lanes as they were drawn last. */
let sheet = null;

/** Pixels: half the thickness of a lane's band, the distance between faults, and the width of a letter. */
const [BAND, FAULT_ROW, LETTER] = [9, 19, 6.7];
/** The number of faults that have a row of their own. The others share one more row. */
const PICTURE_FAULTS_MAX = 4;
const TYPE_LETTERS_MAX = 22;
/** The number of times that a click unfolds at each end of a fold, and the number that compete for the axis. */
const [UNFOLDED_TIMES, WANTED_TIMES_MAX] = [25, 400];

const allLanes = [...new Set([...report.nodes, ...runEvents.map((event) => event.node)])].filter(Boolean);

/** Returns the names of the lanes: clients that take part above and below, servers between them. */
function chooseLanes(isNarrow) {
  const isServer = (name) => report.nodes.includes(name);
  const acting = [...mainOperations.map((id) => `client ${operations[id].client}`), ...stepEvents.map((event) => event.node)];
  const wanted = [...new Set([...acting, ...report.nodes, ...allLanes])].filter((name) => allLanes.includes(name));
  const few = wanted.filter((name, rank) => acting.includes(name) || rank < 4 || (!isNarrow && (isServer(name) || wanted.length <= 7)));
  byId("show-lanes-label").hidden = few.length === wanted.length;
  byId("more-lanes").textContent = plural(wanted.length - few.length, isNarrow ? "more lane" : "more client");
  const shown = byId("show-lanes").checked ? wanted : few;
  const clients = shown.filter((name) => !isServer(name));
  return [...clients.slice(0, 1), ...shown.filter(isServer), ...clients.slice(1)];
}

/** Returns the times between the first and the last of `times` at which a fault or a leadership begins or ends. */
function landmarksWithin(times) {
  const leaderships = [...serverStates.values()].flat().filter(isLeading);
  const all = [...firedFaults.flatMap((fault) => [fault.start_us, faultEnd(fault)]), ...leaderships.flatMap(({ from, to }) => [from.at_us, to?.at_us])];
  const [first, last] = [Math.min(...times), Math.max(...times)];
  return all.filter((time) => first < time && time < last);
}

/** Returns the times that the axis shows: the steps of the story with the faults and elections between them, then the main operations, then what is near the steps. */
function chooseTimes(length) {
  const timesOf = (events) => [...new Set(events.map((event) => event.at_us))];
  const steps = timesOf(stepEvents.length > 0 ? stepEvents : runEvents.slice(-1));
  // What comes before a step explains more than what follows it.
  const distance = (time) => Math.min(...steps.map((step) => (time <= step ? step - time : 4 * (time - step))));
  const nearest = (events) => timesOf(events).sort((left, right) => distance(left) - distance(right)).slice(0, WANTED_TIMES_MAX);
  const main = runEvents.filter((event) => roleOf(event) !== "plain");
  const ends = main.filter((event) => ["invoke", "complete"].includes(event.type));
  const around = nearest(runEvents.filter((event) => !isRoutine(event))).filter((time) => distance(time) <= 20_000);
  const required = [...steps, ...timesOf(ends)];
  const times = timesThatFit([...required, ...landmarksWithin(required)], [...around.filter((time) => distance(time) <= 4000), ...nearest(main), ...around], length);
  const isShown = stretchesAround(times).some(({ start, end }) => start <= pictureView.event.at_us && pictureView.event.at_us <= end);
  const shown = [...times, ...pictureView.unfolded, ...(isShown ? [] : [pictureView.event.at_us])];
  return [...shown, ...landmarksWithin(shown)];
}

function makeSheet() {
  const room = byId("picture").clientWidth;
  const isNarrow = room < 520;
  const [first, length] = isNarrow ? [30, 900] : [84, room - 96];
  const axis = makeAxis(chooseTimes(length), first, length);
  const isInStory = (fault) => stepEvents.some((event) => event.type === "fault" && event.faults[0] === fault.id);
  const active = firedFaults.filter((fault) => fault.start_us <= axis.stretches.at(-1).end && faultEnd(fault) >= axis.stretches[0].start);
  const faults = active.toReversed().sort((left, right) => isInStory(right) - isInStory(left));
  const names = chooseLanes(isNarrow);
  const faultsAt = isNarrow ? 52 : 28;
  const lanesAt = faultsAt + Math.min(faults.length, PICTURE_FAULTS_MAX + 1) * FAULT_ROW - BAND;
  const distance = isNarrow ? Math.max(52, (room - lanesAt) / names.length) : Math.max(52, Math.min(84, 440 / names.length));
  const lanes = new Map(names.map((name, index) => [name, lanesAt + (index + 0.5) * distance]));
  const breadth = lanesAt + names.length * distance;
  const [width, height] = isNarrow ? [breadth, axis.last + 12] : [Math.max(room, axis.last + 12), breadth + 20];
  const svg = svgElement("svg", { width, height, viewBox: `0 0 ${width} ${height}`, "aria-hidden": "true" });
  const cone = pictureView.cone === null ? null : (pictureView.cone === "causes" ? causesOf : effectsOf)(pictureView.event);
  return { svg, labels: [], arrows: [], labelBoxes: [], isNarrow, axis, faults, faultsAt, lanes, breadth, width, cone };
}

function pointAt(along, across) {
  return sheet.isNarrow ? { x: across, y: along } : { x: along, y: across };
}

/** Adds a shape. `title` appears when the pointer rests on it. */
function addShape(name, attributes, title) {
  const shape = sheet.svg.appendChild(svgElement(name, attributes));
  if (title) shape.append(svgElement("title", {}, title));
  return shape;
}

/** Adds a rectangle between two places along the axis, and two across it. */
function addBox(className, [from, to], [near, far], title) {
  const [corner, size] = [pointAt(from, near), pointAt(Math.max(1, to - from), far - near)];
  return addShape("rect", { class: className, ...corner, width: size.x, height: size.y, rx: 2 }, title);
}

/** Adds words that run along the axis, cut to `room` pixels. They are drawn last, over all arrows. */
function addLabel(className, along, across, text, room) {
  const letters = Math.floor(room / LETTER);
  if (letters < Math.min(5, text.length)) return;
  const { x, y } = pointAt(along, across);
  const words = text.length > letters ? `${text.slice(0, letters - 1)}…` : text;
  const size = pointAt(words.length * LETTER, 12);
  sheet.labelBoxes.push({ ...pointAt(along + words.length * LETTER / 2, across), width: size.x, height: size.y });
  sheet.labels.push(svgElement("text", { class: `label ${className}`, transform: `translate(${x} ${y}) rotate(${sheet.isNarrow ? 90 : 0})` }, words));
}

/** Adds upright words. `anchors` has their alignment in the wide and in the narrow picture. */
function addCaption(className, along, across, text, anchors) {
  sheet.labels.push(svgElement("text", { class: className, ...pointAt(along, across), "text-anchor": anchors[Number(sheet.isNarrow)] }, text));
}

/** Adds words in a box if they fit there, and otherwise on the side that has more room. */
function addLabelFor(className, [from, to], across, text) {
  const [needed, before, after] = [text.length * LETTER + 1, from - sheet.axis.first - 14, sheet.axis.last - to - 14];
  if (to - from - 16 >= Math.min(needed, Math.max(before, after))) addLabel(className, from + 12, across, text, to - from - 16);
  else if (after >= Math.min(needed, before)) addLabel(className, to + 14, across, text, after);
  else addLabel(className, from - 14 - Math.min(needed, before), across, text, before);
}

function makeClickable(shape, event) {
  shape.dataset.event = event.id;
  shape.classList.toggle("outside", sheet.cone !== null && !sheet.cone.has(event.id));
  shape.classList.toggle("current", [pictureView.event.id, pictureView.event.sent_by].includes(event.id));
  shape.addEventListener("click", () => clickEvent(event));
}

function drawPictureAxis() {
  const { axis, isNarrow, breadth } = sheet;
  const across = [isNarrow ? 42 : 16, breadth];
  let free = 0;
  for (const stretch of axis.stretches) {
    for (let time = Math.max(0, stretch.start + AXIS_MARGIN); time < stretch.end - 1000; time += 1000) {
      const along = axis.place(time);
      if (along < free) continue;
      free = along + (isNarrow ? 30 : 54);
      addBox("grid", [along, along], across);
      addCaption("tick", along, isNarrow ? 38 : breadth + 10, time / 1000, ["middle", "end"]);
    }
  }
  addCaption("tick", isNarrow ? 12 : 60, isNarrow ? 38 : breadth + 10, "ms", ["end", "end"]);
  for (const fold of axis.folds) {
    const length = instant(fold.end - fold.start);
    addBox("fold", [fold.from, fold.to], across, `${length} are folded; click to unfold`).addEventListener("click", () => unfold(fold));
    addCaption("tick", (fold.from + fold.to) / 2, isNarrow ? 0 : 8, length, ["middle", "start"]);
  }
}

function unfold({ start, end }) {
  const times = [...new Set(visibleEvents().map((event) => event.at_us))].filter((time) => start < time && time < end);
  pictureView.unfolded.push(...times.slice(0, UNFOLDED_TIMES), ...times.slice(-UNFOLDED_TIMES));
  drawPicture();
}

function faultRowAt(rank) {
  return sheet.faultsAt + Math.min(rank, PICTURE_FAULTS_MAX) * FAULT_ROW;
}

function drawPictureFaults() {
  sheet.faults.forEach((fault, row) => {
    const [along, across] = [[fault.start_us, faultEnd(fault)].map(sheet.axis.place), faultRowAt(row)];
    addBox("fault", along, [across - 8, across + 8], fault.description);
    if (row < PICTURE_FAULTS_MAX || sheet.faults.length === PICTURE_FAULTS_MAX + 1) addLabelFor("", along, across, fault.description);
    const cutOff = fault.family === "partition" ? fault.targets.filter((name) => sheet.lanes.has(name)) : [];
    for (const name of cutOff) addBox("cut-off", along, [-BAND, BAND].map((by) => sheet.lanes.get(name) + by), fault.description);
  });
  if (sheet.faults.length > 0 && !sheet.isNarrow) addCaption("name", sheet.axis.first - 10, sheet.faultsAt, "faults", ["end"]);
}

function drawServer(name, across) {
  const { axis } = sheet;
  const band = [across - BAND, across + BAND];
  addBox("band", [axis.first, axis.last], band);
  const states = serverStates.get(name).toSorted((left, right) => (left.name === "status") - (right.name === "status"));
  for (const { name: part, value, from, to } of states) {
    const along = [from.at_us, to?.at_us ?? Infinity].map(axis.place);
    const [room, title] = [along[1] - along[0] - 14, `${name}, ${part}: ${value}`];
    if (along[0] === along[1]) continue;
    if (part === "status") {
      addBox("stopped", along, band, title);
    } else if (part === "received") {
      addBox("received", along, [band[1] + 1, band[1] + 3], title);
    } else if (isLeading({ name: part, value })) {
      addBox("leads", along, [band[0] - 4, band[0] - 1], title);
      // A server of a sharded cluster may lead several groups at once.
      if (part === "role") addLabel("leads", along[0] + 12, band[0] - 11, value, room);
    } else if (part === "role") {
      addLabel("role", along[0] + 12, band[0] - 7, value, room);
    } else if (part === LAST_WRITE || part === report.picture.key) {
      addBox(`applied ${roleOf(from)}`, along, band, title);
      addLabel("", along[0] + 12, across, part === LAST_WRITE ? value : `${part} = ${value}`, room);
    }
  }
}

function drawClient(name, across) {
  const { axis } = sheet;
  addBox("grid", [axis.first, axis.last], [across, across + 1]);
  const number = Number(name.replace("client ", ""));
  const isAlone = mainOperations.filter((id) => operations[id].client === number).length === 1;
  for (const operation of operations.filter(({ client }) => client === number)) {
    const [role, ends] = [roleOf({ operations: [operation.id] }), [operation.invoked, barEnd(operation)]];
    if (role === "plain" && !ends.some(axis.shows)) continue;
    const along = ends.map(axis.place);
    addBox(`operation ${role}`, along, [across - BAND, across + BAND], describe(operation));
    const result = operation.output ?? { ok: "done", fail: "failed", info: "no answer" }[operation.outcome];
    const words = partsOf(operation) === null || operation.outcome !== "ok" ? `${request(operation)} → ${tail(result, 24)}` : shortText(operation);
    if (isAlone && role !== "plain") addLabelFor("strong", along, across, words);
    else if (!isAlone) addLabel(role === "plain" ? "" : "strong", along[0] + 4, across, words, along[1] - along[0] - 6);
  }
}

/** Adds the arrow of a message. A lost one ends before its receiver, in a cross. Returns `null` if the picture does not show it. */
function addArrow(className, [sender, sentAt], [receiver, arrivedAt], isLost, title, type = null) {
  const { axis, lanes } = sheet;
  if (sender === receiver || !lanes.has(sender) || !lanes.has(receiver) || ![sentAt, arrivedAt].some(axis.shows)) return null;
  const side = Math.sign(lanes.get(receiver) - lanes.get(sender)) * BAND;
  const start = pointAt(axis.place(sentAt), lanes.get(sender) + side);
  const { x, y } = pointAt(axis.place(arrivedAt), lanes.get(receiver) - (isLost ? 2.2 : 1) * side);
  const angle = Math.atan2(y - start.y, x - start.x);
  const barb = (turn) => `${x - 7 * Math.cos(angle + turn)} ${y - 7 * Math.sin(angle + turn)}`;
  const d = `M${start.x} ${start.y} L${x} ${y} ${isLost ? "m-4 -4 l8 8 m0 -8 l-8 8" : `M${barb(0.4)} L${x} ${y} L${barb(-0.4)}`}`;
  const group = addShape("g", { class: `message ${className}${isLost ? " lost" : ""}` }, title);
  group.append(svgElement("path", { class: "target", d }), svgElement("path", { d }));
  if (type !== null) sheet.arrows.push({ start, end: { x, y }, type, group });
  return group;
}

function drawMessage(sending) {
  const known = endsOfMessage.get(sending.id) ?? [];
  const ends = known.length > 0 ? known : [{ ...sending, at_us: sending.arrivals[0] ?? sending.at_us + 1000 }];
  for (const end of ends) {
    const isDown = serverStates.get(end.node)?.some(({ value, from, to }) => value === "down" && from.id < end.id && end.id < (to?.id ?? Infinity));
    // A message without an end was lost, damaged, or still under way when the run ended.
    const isLost = end.type === "receive" ? isDown : end.at_us < report.meta.simulated_us;
    const title = [sending.text, ...new Set([...faultsOf(sending), ...faultsOf(end)])].join("\n");
    const arrow = addArrow(roleOf(sending), [sending.node, sending.at_us], [sending.peer, end.at_us], isLost, title, messageType(sending));
    if (arrow === null) continue;
    makeClickable(arrow, sending);
    if (pictureView.cone === "causes" && sending !== pictureView.event) arrow.classList.toggle("outside", !sheet.cone.has(end.id));
  }
}

/** Writes the types of messages on their arrows, as far as there is room. The current message and rare types come first. */
function drawMessageTypes() {
  const arrows = sheet.arrows.filter(({ group }) => !group.matches(".outside"));
  const byType = Map.groupBy(arrows, ({ type }) => type);
  const rank = ({ group, type }) => (group.matches(".current") ? -1 : group.matches(".plain") ? byType.get(type).length : 0);
  // In the narrow picture no word fits between two lanes, so labels may cross them.
  const bands = sheet.isNarrow ? [] : [...sheet.lanes.values()].map((y) => ({ x: 0, y, width: Infinity, height: 2 * BAND }));
  const taken = [...(sheet.isNarrow ? [] : sheet.labelBoxes), ...bands];
  for (const arrow of arrows.sort((left, right) => rank(left) - rank(right))) {
    const words = arrow.type.length > TYPE_LETTERS_MAX ? `${arrow.type.slice(0, TYPE_LETTERS_MAX - 1)}…` : arrow.type;
    const box = freePlaceOnArrow(arrow, words.length * LETTER, taken, sheet.width);
    if (box === null) continue;
    taken.push(box);
    sheet.labels.push(svgElement("circle", { class: "type-dot", cx: box.anchor.x, cy: box.anchor.y, r: 2 }));
    sheet.labels.push(svgElement("text", { class: "label type", x: box.x, y: box.y }, words));
  }
}

function faultsOf(event) {
  return firedFaults.filter((fault) => event.faults.includes(fault.id)).map((fault) => `fault: ${fault.description}`);
}

function drawNearestRun() {
  const { at_us: partsAt, events } = variations.nearest.difference;
  for (const event of events.filter((one) => one.is_added && one.arrival)) {
    addArrow("passing", [event.node, event.at_us], event.arrival, false, `in the passing run: ${event.text}`);
  }
  const along = sheet.axis.place(partsAt);
  addBox("parting", [along, along], [sheet.faultsAt - BAND, sheet.breadth], `the passing run diverges from this one at ${instant(partsAt)}`);
}

/** Draws the number of each step of the story at its event. Numbers that would cover each other stand side by side. */
function drawStepNumbers() {
  const taken = [];
  stepEvents.forEach((event, position) => {
    const row = sheet.faults.findIndex((fault) => fault.id === event.faults[0]);
    const across = sheet.lanes.get(event.node) ?? faultRowAt(Math.max(0, row));
    const places = [0, 17, -17, 34, -34, 51].map((by) => pointAt(sheet.axis.place(event.at_us), across + by));
    const { x, y } = places.find((place) => taken.every((other) => Math.hypot(other.x - place.x, other.y - place.y) > 15)) ?? places[0];
    taken.push({ x, y });
    const step = report.story.steps[position];
    const group = addShape("g", { class: `number${isOfParty(step) ? " party" : ""}` }, step.text);
    group.append(svgElement("circle", { cx: x, cy: y, r: 8 }), svgElement("text", { x, y }, position + 1));
    makeClickable(group, event);
  });
}

/** Returns the events that the lanes and the reader's choices let through. */
function visibleEvents() {
  const hasLane = (name) => !name || sheet.lanes.has(name);
  const showsRoutine = byId("show-routine").checked;
  return runEvents.filter((event) => event === pictureView.event || (hasLane(event.node) && hasLane(event.peer) && (showsRoutine || !isRoutine(event))));
}

/** Keeps the lane names at the edge of the diagram while it scrolls. */
function pinLaneNames() {
  const box = byId("picture");
  const { x, y } = pointAt(sheet.isNarrow ? box.scrollTop : box.scrollLeft, 0);
  box.querySelector(".names").setAttribute("transform", `translate(${x} ${y})`);
}

function drawPicture() {
  sheet = makeSheet();
  const { axis, lanes } = sheet;
  addShape("pattern", { id: "hatch", width: 6, height: 6, patternUnits: "userSpaceOnUse", patternTransform: "rotate(45)" })
    .append(svgElement("rect", { class: "hatch", width: 1.5, height: 6 }));
  drawPictureAxis();
  for (const [name, across] of lanes) {
    addCaption(name === report.story.party ? "name party" : "name", axis.first - (sheet.isNarrow ? 18 : 10), across, tail(name, 10), ["end", "middle"]);
    (serverStates.has(name) ? drawServer : drawClient)(name, across);
  }
  drawPictureFaults();
  if (variations?.nearest && byId("show-nearest").checked) drawNearestRun();
  const events = visibleEvents();
  for (const role of ["plain", "involved", "wrong"]) events.filter((event) => event.type === "send" && roleOf(event) === role).forEach(drawMessage);
  for (const event of events.filter((one) => ["step", "breach"].includes(one.type) && lanes.has(one.node) && axis.shows(one.at_us))) {
    const { x, y } = pointAt(axis.place(event.at_us), lanes.get(event.node) + BAND - 1);
    makeClickable(addShape("circle", { class: "step", cx: x, cy: y, r: 2.5 }, event.text), event);
  }
  const now = axis.place(pictureView.event.at_us);
  addBox("now", [now - 1, now + 1], [sheet.faultsAt - BAND, sheet.breadth]);
  drawMessageTypes();
  sheet.svg.append(...sheet.labels);
  drawStepNumbers();
  const backdrop = addBox("", [-2, axis.first - 6], sheet.isNarrow ? [42, sheet.breadth] : [0, sheet.breadth]);
  addShape("g", { class: "names" }).append(backdrop, ...sheet.svg.querySelectorAll(".name"));
  byId("picture").classList.toggle("narrow", sheet.isNarrow);
  byId("picture").replaceChildren(sheet.svg);
  pinLaneNames();
  showMoment();
}
