// The time axis of the waterfall. It shortens long waits, which would otherwise leave no room for the calls.

// A Run that was idle for less time is always drawn to scale.
const minIdleMS = 1000;

/**
 * @typedef {object} Scale
 * @property {(time: number) => number} position Maps a time to a fraction of the axis.
 * @property {{from: number, to: number}[]} shortened The periods that are not drawn to scale.
 */

/**
 * Returns a linear scale, unless the Run was idle for most of its time. The idle periods then share less than a
 * third of the axis.
 * @param {import("./trace.js").Trace["idle"]} periods @param {number} start @param {number} end @returns {Scale}
 */
export function timeScale(periods, start, end) {
  const idle = periods.map(({ from, to = end }) => ({ from, to }));
  const active = Math.max(1, idle.reduce((rest, { from, to }) => rest - (to - from), end - start));
  const longest = active / (2 * idle.length + 2);
  const shortened = end - start - active > Math.max(active, minIdleMS) ? idle.filter(({ from, to }) => to - from > longest) : [];
  /** @param {number} time */
  const distance = (time) => shortened.reduce((total, { from, to }) =>
    total - Math.max(0, Math.min(time, to) - from) * (1 - longest / (to - from)), time - start);
  const length = distance(end);
  return { shortened, position: (time) => Math.min(1, Math.max(0, distance(time) / length)) };
}
