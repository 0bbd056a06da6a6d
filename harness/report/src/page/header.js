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
  byId("copy").title = replayCommand(meta) ?? "";
  byId("copy").addEventListener("click", () => copyCommand(replayCommand(meta) ?? ""));
  byId("theme").addEventListener("click", () => {
    const root = document.documentElement;
    const isDark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    root.dataset.theme = isDark ? "light" : "dark";
  });
}

/**
 * Returns the command that replays this page: with its whole path if it is a local file, and otherwise with its name.
 * @param {import("./data.js").Meta} meta
 * @returns {?string}
 */
export function replayCommand({ replay }) {
  const decoded = location.pathname.replace(/(%[0-9a-f]{2})+/gi, (bytes) =>
    new TextDecoder().decode(Uint8Array.from(bytes.split("%").slice(1), (byte) => parseInt(byte, 16))));
  const name = /[^/]+\.html?$/i.exec(decoded)?.[0].replace(/^-/, "./-") ?? "report.html";
  const path = location.protocol === "file:" ? decoded.replace(/^\/(?=[a-z]:)/i, "") : name;
  const quoted = /^[\w./:+-]+$/.test(path) ? path : `'${path.replaceAll("'", String.raw`'\''`)}'`;
  return replay?.replace(/(?<=replay |SQUALL_REPLAY=)report\.html/, () => quoted) ?? null;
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
