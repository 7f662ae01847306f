// A time series chart.
import { none, timestamp } from "../format.js";
import { h, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import uPlot from "../lib/uplot.js";

const height = 180;
const darkMode = matchMedia("(prefers-color-scheme: dark)");

/**
 * @typedef {object} Props
 * @property {string} label A summary for screen readers.
 * @property {number[]} times Evenly spaced Unix times in seconds.
 * @property {number} step The spacing of the times in seconds.
 * @property {boolean} [daily] Labels the times as dates.
 * @property {{label: string, color: string, values: (number | null)[]}[]} series Each color names a CSS variable.
 * @property {(value: number) => string} format
 * @property {boolean} [lines] Draws lines instead of bars.
 * @property {boolean} [integers] Omits fractional ticks.
 * @property {(index: number) => void} open Handles a click on an interval.
 */

/** @param {string} name */
const color = (name) => () => getComputedStyle(document.documentElement).getPropertyValue("--" + name);

const day = 86_400;
const dayIncrements = [1, 2, 3, 5, 7, 10, 15, 30, 60, 90, 180, 365].map((count) => count * day);

/** @param {number} seconds @param {boolean} [asDate] */
function tickLabel(seconds, asDate) {
  const date = new Date(seconds * 1000);
  return asDate ? date.toLocaleDateString("en", { month: "short", day: "numeric" }) : date.toTimeString().slice(0, 5);
}

/** @param {Props} props @returns {Omit<uPlot.Options, "width">} */
function options({ step, daily, series, format, lines, integers }) {
  const axis = { stroke: color("muted"), font: "11px Inter, system-ui, sans-serif", ticks: { show: false } };
  const margin = step / 2;
  return {
    height, padding: [10, 16, 0, 0], legend: { show: false },
    cursor: { y: false, drag: { x: false }, points: { show: false }, sync: { key: "time" } },
    scales: {
      x: { range: ({ data: [times] }) => [times[0] - margin, times[times.length - 1] + margin] },
      y: { range: (_, __, max) => [0, Math.max(max || 1, integers ? 4 : 0) * 1.1] },
    },
    axes: [
      {
        ...axis, size: 26, space: 64, grid: { show: false }, ...(daily && { incrs: dayIncrements }),
        values: (_, ticks) => ticks.map((at) => tickLabel(at, daily || ticks[1] - ticks[0] + 3600 >= day)),
      },
      {
        ...axis, size: 62, grid: { stroke: color("line"), width: 1 },
        values: (_, ticks) => ticks.map((n) => (integers && n % 1 ? "" : n && format(n))),
      },
    ],
    series: [{}, ...series.map((one) => (lines
      ? { stroke: color(one.color), width: 1.5, points: { show: true, size: 4, fill: color(one.color) } }
      : { fill: color(one.color), width: 0, points: { show: false }, paths: uPlot.paths.bars?.({ size: [0.7, 40] }) }))],
  };
}

/**
 * Only the times and values may change while the chart is mounted.
 * @param {Props} props
 */
function Chart(props) {
  const { label, times, daily, series, format, open } = props;
  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | null} */ (null));
  const [cursor, setCursor] = useState(-1);
  /** @type {uPlot.AlignedData} */
  const data = [times, ...series.map((one) => one.values)];
  useLayoutEffect(() => {
    const element = /** @type {HTMLDivElement} */ (ref.current);
    const hooks = { setCursor: [(/** @type {uPlot} */ self) => setCursor(self.cursor.idx ?? -1)] };
    const chart = (plot.current = new uPlot({ ...options(props), width: element.clientWidth, hooks }, data, element));
    const redraw = () => chart.redraw(false);
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    darkMode.addEventListener("change", redraw);
    return () => {
      darkMode.removeEventListener("change", redraw);
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useLayoutEffect(() => plot.current?.setData(data), [times]);
  return h("div", { class: "chart" },
    h("div", { ref, class: "plot", role: "img", "aria-label": label, onClick: () => cursor >= 0 && open(cursor) }),
    h("p", { class: "legend" }, series.map((one) => {
      const value = one.values[cursor];
      return h("span", null, h("i", { style: { background: `var(--${one.color})` } }), one.label, " ",
        cursor >= 0 && h("strong", null, value === null || value === undefined ? none : format(value)));
    }), cursor >= 0 && (daily ? tickLabel(times[cursor], true) : timestamp(times[cursor] * 1000))));
}

/**
 * Returns a chart below its headline figure.
 * @param {string} title @param {string} value @param {string} note @param {Omit<Props, "label">} props
 */
export function chartPanel(title, value, note, props) {
  return h("section", { class: "panel" },
    h("div", { class: "metric" }, h("h2", { class: "label" }, title), h("strong", null, value), h("span", { class: "muted" }, note)),
    h(Chart, { ...props, key: props.step, label: `${title} over time. The data is also available as a table.` }));
}
