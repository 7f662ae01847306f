// Accounts for the time that no span covers. No record describes that time, but the records around it show what the Run was doing.

/** @import { Span, Trace } from "./trace.js" */

// A shorter gap gets no row of its own, and is only added to the remainder.
const minGapMS = 100;

/** @typedef {{name: string, about: string}} Activity */

/** @satisfies {Record<string, Activity>} */
const activities = {
  worker: { name: "Waiting for a worker", about: "No process was free to execute the Run, or one had yet to pick it up." },
  takeover: { name: "Changing workers", about: "The process that executed the Run stopped or handed it over. Work that it had not recorded is part of this time." },
  servers: { name: "Connecting to servers", about: "The Run waited for its servers to start, connect and list their tools." },
  turn: { name: "Preparing the turn", about: "The Run loaded what the next model request needs." },
  model: { name: "Waiting for the model", about: "The Run waited for capacity, or made model requests whose responses it did not record." },
  compaction: { name: "Compacting the context", about: "The Run shortened or summarized its history to fit the model's context." },
  calls: { name: "Preparing tool calls", about: "The Run checked the calls against the policy, and obtained their tools and credentials." },
  finishing: { name: "Finishing", about: "The Run settled its open calls and stored its result." },
};

// Other processes append these at any time, so they do not indicate what the Run was doing.
const incidental = new Set(["message_received", "call_claimed"]);

/**
 * Returns what a Run does after a record, if nothing intervenes.
 * @param {RunRecord} record @param {Activity} current What it did before. @param {boolean} hasServers
 */
function activityAfter(record, current, hasServers) {
  const nextTurn = hasServers ? activities.servers : activities.turn;
  switch (record.type) {
    case "run_started":
      return record.owner ? nextTurn : activities.worker;
    case "history_joined":
    case "resumed":
    case "suspended":
      return activities.worker;
    case "run_continued":
      return current === activities.model ? current : nextTurn; // a model request is repeated without a new turn
    case "turn_started":
      return activities.model;
    case "model_call_finished":
      return record.tool_calls.length > 0 ? activities.calls : activities.finishing;
    case "tool_call_finished":
      return current === activities.finishing ? current : nextTurn;
    case "output_rejected":
      return nextTurn;
    case "cancel_requested":
      return activities.finishing;
    default:
      return current;
  }
}

/**
 * Returns what a Run did before a record. That is more reliable than what was expected, unless the record could follow anything.
 * @param {RunRecord | undefined} record @param {Activity} expected @returns {Activity}
 */
function activityBefore(record, expected) {
  switch (record?.type) {
    case "run_continued":
    case "takeover_started":
      return expected === activities.worker ? expected : activities.takeover;
    case "turn_started":
      if (record.servers.length === 0) return activities.turn;
      return { ...activities.servers, about: `${activities.servers.about} Servers: ${record.servers.map(({ name }) => name).join(", ")}.` };
    case "context_compacted":
      return activities.compaction;
    case "model_call_finished":
    case "model_call_discarded":
      return activities.model;
    case "tool_call_started":
      return activities.calls;
    default:
      return expected;
  }
}

/**
 * Divides the time from a Run's start to end at its records, and names the activity of each period.
 * @param {RunRecord[]} all @param {number} end
 */
function periodsOf(all, end) {
  const records = all.filter(({ type }) => !incidental.has(type));
  const hasServers = !records.some((record) => record.type === "turn_started" && record.servers.length === 0);
  let expected = activities.worker;
  return records.map((record, i) => {
    expected = activityAfter(record, expected, hasServers);
    const next = records.at(i + 1);
    return { from: Date.parse(record.at), to: next ? Date.parse(next.at) : end, activity: activityBefore(next, expected) };
  });
}

/**
 * Returns the intervals from start to end that no span covers, in order.
 * @param {Span[]} spans @param {number} start @param {number} end
 */
function uncovered(spans, start, end) {
  const intervals = [];
  let covered = start;
  for (const span of spans.filter(({ kind }) => kind !== "event").toSorted((a, b) => a.start - b.start)) {
    if (span.start > covered) intervals.push({ from: covered, to: span.start });
    covered = Math.max(covered, span.end ?? end);
  }
  if (covered < end) intervals.push({ from: covered, to: end });
  return intervals;
}

/**
 * Returns a span for each long gap, in order, and the total of the short ones. With the trace's spans, they cover the time from start to end.
 * @param {Trace} trace @param {number} start @param {number} end
 */
export function findGaps(trace, start, end) {
  const periods = periodsOf(trace.records, end);
  /** @type {Span[]} */
  const gaps = [];
  let remainderMS = 0;
  for (const interval of uncovered(trace.spans, start, end)) {
    remainderMS += interval.to - interval.from;
    if (interval.to - interval.from < minGapMS) continue;
    for (const period of periods) {
      const from = Math.max(interval.from, period.from);
      const to = Math.min(interval.to, period.to);
      if (to - from < minGapMS) continue;
      const open = !trace.finished && to === end;
      gaps.push({ kind: "gap", ...period.activity, start: from, end: open ? undefined : to, records: [], children: [], decisions: [] });
      remainderMS -= to - from;
    }
  }
  return { gaps, remainderMS };
}
