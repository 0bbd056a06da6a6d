// The axis of the picture: stretches of time that matter are drawn to scale, and those between them are folded.

/** Pixels: the length of a fold, and the least and the most for a millisecond. */
const AXIS = { fold: 30, least: 9, most: 60 };
/** Microseconds that stay unfolded on each side of an event. */
const AXIS_MARGIN = 1500;

/** Returns the stretches around these times, in order. Stretches that are too close for a fold are joined. */
function stretchesAround(times) {
  const stretches = [];
  for (const time of times.toSorted((left, right) => left - right)) {
    const last = stretches.at(-1);
    if (last && time - last.end <= 3 * AXIS_MARGIN) last.end = time + AXIS_MARGIN;
    else stretches.push({ start: time - AXIS_MARGIN, end: time + AXIS_MARGIN });
  }
  return stretches;
}

function millisecondsOf(stretches) {
  return stretches.reduce((sum, { start, end }) => sum + (end - start) / 1000, 0);
}

/** Returns the required times, and as many of the wanted ones as fit into this length. The most wanted time comes first. */
function timesThatFit(required, wanted, length) {
  const times = [...required];
  for (const time of new Set(wanted)) {
    const stretches = stretchesAround([...times, time]);
    if (millisecondsOf(stretches) * AXIS.least + (stretches.length - 1) * AXIS.fold <= length) times.push(time);
  }
  return times;
}

/** Returns an axis from pixel `first` that shows these times. It is longer than `length` only if they do not fit. */
function makeAxis(times, first, length) {
  const stretches = stretchesAround(times);
  const fitting = (length - (stretches.length - 1) * AXIS.fold) / millisecondsOf(stretches);
  const perMillisecond = Math.min(AXIS.most, Math.max(AXIS.least, fitting));
  let next = first;
  for (const stretch of stretches) {
    stretch.from = next;
    stretch.to = next + ((stretch.end - stretch.start) / 1000) * perMillisecond;
    next = stretch.to + AXIS.fold;
  }
  const folds = stretches.slice(1).map((after, index) => ({ start: stretches[index].end, end: after.start, from: stretches[index].to, to: after.from }));
  const last = stretches.at(-1).to;
  const holding = (parts, time) => parts.find(({ start, end }) => start <= time && time <= end);
  const place = (time) => {
    const part = holding(stretches, time) ?? holding(folds, time);
    if (!part) return time < stretches[0].start ? first : last;
    return part.from + ((time - part.start) / (part.end - part.start)) * (part.to - part.from);
  };
  return { stretches, folds, first, last, place, shows: (time) => holding(stretches, time) !== undefined };
}
