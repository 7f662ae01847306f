// Says when a Run's series began and ended, and why. The runtime reports the ends, because some have no record.
import { plural, timestamp } from "../format.js";
import { h } from "../lib/preact.js";
import { code } from "../ui/text.js";
import { decider } from "./decision.js";

/** @import { Span, Trace } from "./trace.js" */

/** @type {Record<string, string>} */
const reasons = {
  count: "all of its calls were used",
  time: "its time ran out",
  user: "the user or an approver ended it",
  denial: "a call of that tool was denied",
  replaced: "a newer series replaced it",
  message: "a new message put the approved call off",
  label: "the conversation got a new label",
  definition: "the tool's definition changed",
  version: "the agent's Version changed",
  unknown_outcome: "a call got no response",
  run_ended: "the Run did not complete",
  follow_up: "the conversation continued in another Run, which may have taken it over",
};

/** @param {SeriesEnd} end */
const describe = ({ name, reason, may_be_earlier: mayBeEarlier }) =>
  ["The series of ", code(name), ` ended, because ${reasons[reason] ?? reason}.`, mayBeEarlier && " A user may have ended it earlier."];

/**
 * Returns the end of a tool's latest series, unless one is in force.
 * @param {Run} run @param {string | undefined} name
 */
const lastEnd = (run, name) => (run.series?.some((series) => series.name === name) ? undefined : run.series_ends?.findLast((end) => end.name === name));

/**
 * Reports whether a queued call will wait for approval again, although a series has ended its wait. A denial does not have that
 * effect, because the series still covers the calls that it has released.
 * @param {Run} run @param {string} name
 */
export function hasLostSeries(run, name) {
  const end = lastEnd(run, name);
  return Boolean(end) && end?.reason !== "denial";
}

/**
 * Tells an approver why a call waits although its tool had a series.
 * @param {Run} run @param {Wait} wait
 */
export function endedSeriesNote(run, wait) {
  const end = !wait.origin && lastEnd(run, wait.name);
  return end && h("p", null, describe(end));
}

/** @type {(name: string, at: string, note: Children) => Span} */
const event = (name, at, note) => ({ kind: "event", name, note, start: Date.parse(at), end: Date.parse(at), records: [], children: [], decisions: [] });

/**
 * Returns the timeline's events for the start and the end of each series, in order.
 * @param {Run} run @param {Trace} trace @returns {Span[]}
 */
export function seriesEvents(run, { records }) {
  // A Run that is handed over records its decisions again.
  const given = Map.groupBy(records.flatMap((record) => seriesIn(record).map((series) => ({ series, record }))), ({ series }) => series.id);
  const ends = run.series_ends ?? [];
  const events = [...given.values()].flatMap(([{ series, record }]) => {
    const end = ends.find(({ id }) => id === series.id);
    if (end && Date.parse(end.at) < Date.parse(record.at)) return []; // it had ended before this Run took it over
    const start = event(record.type === "resumed" ? "Series began" : "Series taken over", record.at, h("p", null,
      decider(series, run.scope.tenant), ` approved up to ${plural(series.calls - series.used, "more call")} of `, code(series.name),
      `, until ${timestamp(series.expires_at)}.`));
    return end ? [start, event("Series ended", end.at, h("p", null, describe(end)))] : [start];
  });
  return events.toSorted((a, b) => a.start - b.start);
}

/** @param {RunRecord} record */
function seriesIn(record) {
  const givesSeries = record.type === "run_started" || record.type === "history_joined" || record.type === "resumed";
  return givesSeries ? [record.series ?? []].flat() : [];
}
