// A call's row in a conversation, with the decisions on it and with what its program or its sub-agent has changed.
import { statusOf } from "../api.js";
import { plural } from "../format.js";
import { useQuery } from "../hooks.js";
import { Fragment, h, useMemo } from "../lib/preact.js";
import { runLink } from "../router.js";
import { statusBadge } from "../ui/status.js";
import { text } from "../ui/text.js";
import { Call, inWords, queuedCalls } from "./calls.js";
import { decisionNote } from "./decision.js";
import { callStatus } from "./outcome.js";
import { readRecords } from "./records.js";
import { Trace, callsIn, isWrite } from "./trace.js";

/** @import { Span } from "./trace.js" */

/**
 * @typedef {object} Context
 * @property {Run} run The Run that the page shows. @property {Trace} trace That of the Run or sub-agent that made the calls.
 * @property {(call: Span) => boolean} [isRepeat] Whether another version of the conversation has already made a write.
 */

const maxLatestCalls = 10;
const maxInnerRows = 50;
const pollMS = 1000;

/** @param {Span} span */
const isWorkingAgent = (span) => Boolean(span.child) && !span.end;

/**
 * Reports whether a call's tool exists. Otherwise the model may have made its name up.
 * @param {Span} span
 */
const isKnown = ({ outcome, rule }) => outcome !== "refused" || (Boolean(rule) && rule !== "@access");

/**
 * Reports whether the call of a program or a sub-agent gets a row. Its reads would bury the writes.
 * @param {Span} call
 */
const deservesRow = (call) => isWrite(call) || call.decisions.length > 0;

/** @param {RecordOf<"resumed">[]} decisions @param {Run} run */
const notes = (decisions, run) => decisions.map((decision) => decisionNote(decision, run));

/** @param {Span} call @param {Context} context @param {object} [overrides] */
function row(call, { run, trace, isRepeat }, overrides) {
  const [record] = call.records;
  return [
    h(Call, {
      name: call.name,
      title: call.title,
      server: trace.serverOf(call.name),
      status: callStatus(call, trace),
      input: call.arguments,
      result: record.type === "tool_call_finished" ? record.result : undefined,
      isRepeat: isWrite(call) && isRepeat?.(call),
      ...overrides,
    }),
    notes(call.decisions, run),
    call.rule === "@denial" && h("p", { class: "muted decision-note" }, "Not sent, because an earlier call of the same response was denied"),
  ];
}

/**
 * Returns the rows of a call that the model has made.
 * @param {Span} call @param {Context} context @param {object} [overrides] They replace properties of its own row.
 */
export const callRows = (call, context, overrides) => [
  row(call, context, overrides),
  innerRows(call.children, call.name, context),
  subAgents(callsIn([call]), context, true),
];

/**
 * Returns the rows of the calls that have not started, but are queued or have been decided.
 * @param {Context} context
 */
export function pendingRows({ run, trace }) {
  const queued = queuedCalls(run, trace);
  const others = [...trace.decided].filter(([id]) => !queued.some((call) => call.id === id));
  return [
    queued.map(({ id, row: own }) => [own, notes(trace.decided.get(id)?.decisions ?? [], run)]),
    decidedRows(others.map(([, call]) => call), { run, trace }),
  ];
}

/** @param {import("./trace.js").DecidedCall[]} calls @param {Context} context */
const decidedRows = (calls, { run, trace }) => calls.map(({ name, arguments: input, decisions, isHeldAgain }) => {
  const decided = decisions.at(-1)?.approved ? "approved" : "denied";
  return [h(Call, { name, server: trace.serverOf(name), status: isHeldAgain ? "waits for approval again" : decided, input }), notes(decisions, run)];
});

/** @param {Span[]} calls @param {string} caller The tool that has made them. @param {Context} context @param {Children[]} [more] */
function innerRows(calls, caller, context, more = []) {
  const shown = calls.filter(deservesRow);
  const omitted = shown.length - maxInnerRows;
  return shown.length + more.length > 0 && h("div", { class: "subagent", role: "group", "aria-label": `Changes by ${caller}` },
    omitted > 0 && h("a", { href: runLink(shown[0].records[0].run_id) }, `The trace has ${plural(omitted, "earlier call")}.`),
    shown.slice(-maxInnerRows).map((call) => row(call, context)),
    more);
}

/** @param {Span[]} calls @param {Context} context @param {boolean} showsProgress */
function subAgents(calls, context, showsProgress) {
  // The sub-agents share one request per second, so that many of them do not use up the tenant's rate limit.
  const working = callsIn(context.trace.spans).filter(isWorkingAgent).length;
  const intervalMS = context.run.status === "suspended" ? 0 : pollMS * Math.max(working, 1);
  return calls.filter((call) => call.child && (!call.hasOnlyRead || call.hasInnerDecisions))
    .map((call) => h(SubAgent, { key: call.child, call, context, intervalMS, showsProgress: showsProgress && !call.end }));
}

/**
 * Shows a sub-agent's writes, and its other latest calls while it works. It polls, because a browser has only six
 * connections to an HTTP/1.1 server. With a stream for each sub-agent, none might be left for Stop.
 * @param {{call: Span, context: Context, intervalMS: number, showsProgress: boolean}} props
 * @returns {import("preact").VNode<any>}
 */
function SubAgent({ call: { child: id = "", name, end }, context: outer, intervalMS, showsProgress }) {
  const trace = useMemo(() => new Trace(), [id]);
  // A stopped sub-agent may finish after its parent, so the polls end with its own last record.
  const { error } = useQuery(async (signal) => {
    if (trace.finished) return true;
    try {
      const records = await readRecords(id, trace.records.at(-1)?.seq ?? 0, signal);
      signal.throwIfAborted(); // the next query requests the same records
      for (const record of records) trace.add(record);
      return Boolean(trace.finished);
    } catch (failure) {
      if (statusOf(failure) !== 404) throw failure;
      return Boolean(end); // it has not been created yet, or never was
    }
  }, [id, intervalMS, Boolean(end)], (isComplete) => (isComplete ? 0 : intervalMS));
  const context = { ...outer, trace };
  const calls = callsIn(trace.spans);
  const latest = showsProgress ? calls.filter((call) => isKnown(call) && !deservesRow(call)).slice(-maxLatestCalls) : [];
  return h(Fragment, null,
    innerRows(calls, name, context, decidedRows([...trace.decided.values()], context)),
    latest.length > 0 && h("ul", { class: "subagent muted", "aria-label": `Latest calls of ${name}` },
      latest.map((call) => h("li", null, text(inWords(call.name)), " ", statusBadge(callStatus(call, trace))))),
    error && h("p", { class: "subagent muted" }, "Its calls cannot be read: ", text(error)),
    subAgents(calls, context, false));
}
