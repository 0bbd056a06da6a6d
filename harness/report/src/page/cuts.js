// The periods whose events a page lacks. No pane shows a state across one.

import { instant, plural } from "./formats.js";

/** @typedef {import("./data.js").Cut} Cut */

/**
 * Says what a cut lacks, in the few words of a label.
 * @param {Cut} cut
 * @returns {string}
 */
export function cutLabel({ kind }) {
  return { "left-out": "events left out", "untraced": "not recorded", "unlogged": "logs not recorded" }[kind];
}

/**
 * Says what a cut lacks, and whether the run's files have it.
 * @param {Cut} cut
 * @returns {string}
 */
export function cutSentence({ kind, start_us: start, end_us: end, events }) {
  const [what, period] = [events === null ? "log lines or server events" : plural(events, "event"), `${instant(start)} to ${instant(end)}`];
  return kind === "left-out"
    ? `This page leaves out ${what} from ${period}, which squall export has.`
    : `The recording reached its limit, and lacks ${what} from ${period}.`;
}

/**
 * Returns the cuts that include a time.
 * @param {Cut[]} cuts
 * @param {number} time
 * @returns {Cut[]}
 */
export function cutsAt(cuts, time) {
  return cuts.filter(({ start_us: start, end_us: end }) => start <= time && time <= end);
}

/**
 * Returns the time from which a recording lacks events of a kind until the run ends, or infinity.
 * @param {Cut[]} cuts
 * @param {Cut["kind"]} kind
 * @returns {number}
 */
export function endOfRecording(cuts, kind) {
  return cuts.find((cut) => cut.kind === kind && cut.start_us > 0)?.start_us ?? Infinity;
}
