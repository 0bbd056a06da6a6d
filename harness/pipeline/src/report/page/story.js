// How the failure came about: the act that explains it, and timed steps. A click on a step shows that moment.

/** Microseconds that the timeline shows on each side of a step. */
const STORY_MARGIN = 50_000;

function showStory() {
  const story = report.story;
  if (story === null) return;
  byId("story-cause").hidden = !story.cause;
  byId("story-cause").textContent = story.cause ?? "";
  byId("story-steps").replaceChildren(...story.steps.map(storyStep));
  byId("story").hidden = story.steps.length === 0;
}

/** Returns true if the server or client that acted wrongly takes this step. */
function isOfParty(step) {
  return Boolean(report.story.party) && step.text.startsWith(`${report.story.party} `);
}

/** Moves the diagram to a step, and scrolls the page until the step's marker is in the window. */
function selectStep(position) {
  moveMoment(stepEvents[position]);
  const box = byId("picture");
  const marker = box.querySelectorAll(".number")[position];
  const overflow = (part) => part.getBoundingClientRect().bottom + 8 - innerHeight;
  const roomAbove = byId("story-steps").getBoundingClientRect().top - document.querySelector(".parts").offsetHeight;
  scrollBy(0, Math.max(0, overflow(marker), Math.min(overflow(box), roomAbove)));
}

function storyStep(step, position) {
  const number = element("span", `badge${isOfParty(step) ? " party" : ""}`, position + 1);
  const button = element("button", "", [number, element("strong", "", instant(step.at_us)), element("span", "words", step.text)]);
  button.type = "button";
  button.addEventListener("click", () => {
    if (report.picture) return selectStep(position);
    setView(Math.max(0, step.at_us - STORY_MARGIN), Math.min(endOfRun, step.at_us + STORY_MARGIN));
    byId("timeline").scrollIntoView();
  });
  return element("li", "", button);
}
