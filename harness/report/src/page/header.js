// The header: what is wrong, the evidence, the cause, and the buttons that act on the whole page.

import { byId } from "./elements.js";

/**
 * @param {import("./data.js").Report} report
 * @returns {void}
 */
export function setUpHeader({ meta, title, heading, subject, evidence, cause }) {
  document.title = `${title} · ${subject} · Squall`;
  byId("title").textContent = title;
  byId("verdict").textContent = `${heading} · ${subject}`;
  byId("evidence").textContent = evidence;
  byId("cause").textContent = cause;
  byId("cause-title").hidden = cause === null;
  byId("cause").hidden = cause === null;
  byId("smaller").hidden = !meta.has_shrunk_run;
  byId("copy").hidden = meta.replay === null;
  byId("copy").title = meta.replay ?? "";
  byId("copy").addEventListener("click", () => copyCommand(meta.replay ?? ""));
  byId("theme").addEventListener("click", () => {
    const root = document.documentElement;
    const isDark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    root.dataset.theme = isDark ? "light" : "dark";
  });
}

/**
 * A page that is opened from a file may have no clipboard. The command is then shown and selected.
 * @param {string} command
 * @returns {Promise<void>}
 */
async function copyCommand(command) {
  const status = byId("copied");
  try {
    await navigator.clipboard.writeText(command);
    status.textContent = "Copied";
  } catch {
    status.textContent = command;
    getSelection()?.selectAllChildren(status);
  }
}
