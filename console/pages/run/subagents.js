// The latest calls of the sub-agents that a Run is waiting for.
import { get, path } from "../api.js";
import { useQuery } from "../hooks.js";
import { h, useMemo } from "../lib/preact.js";
import { statusBadge } from "../ui/status.js";
import { text } from "../ui/text.js";
import { Trace } from "./trace.js";

/** @import { Span } from "./trace.js" */

const maxCalls = 10;
const pollMS = 1000;

/**
 * Returns the tool calls among spans, each followed by those of its program.
 * @param {Span[]} spans
 */
const callsIn = (spans) => spans.filter((span) => span.kind === "tool").flatMap((span) => [span, ...span.children]);

/** @param {Span} span */
const isWorkingAgent = (span) => Boolean(span.child) && !span.end;

/**
 * Reports whether a call's tool exists. Otherwise the model may have made its name up.
 * @param {Span} span
 */
const isKnown = ({ outcome, rule }) => outcome !== "refused" || (Boolean(rule) && rule !== "@access");

/**
 * Returns the progress of the sub-agents that a running call has started, directly or from its program.
 * @param {Run} run @param {Span} call @param {Span[]} spans All of the Run's spans.
 * @param {(name: string) => string} inWords Makes a title for a tool that has none.
 */
export function subAgentProgress(run, call, spans, inWords) {
  // The sub-agents share one request per second, so that many of them do not use up the tenant's rate limit.
  const intervalMS = run.status === "suspended" ? 0 : pollMS * callsIn(spans).filter(isWorkingAgent).length;
  return callsIn([call]).filter(isWorkingAgent).map(({ child = "", name }) => h(LatestCalls, { key: child, id: child, name, intervalMS, inWords }));
}

/**
 * Lists a sub-agent's latest calls. It polls, because a browser has only six connections to an HTTP/1.1 server. With a
 * stream for each sub-agent, none might be left for Stop.
 * @param {{id: string, name: string, intervalMS: number, inWords: (name: string) => string}} props
 */
function LatestCalls({ id, name, intervalMS, inWords }) {
  const trace = useMemo(() => new Trace(), [id]);
  useQuery(async (signal) => {
    const { records } = await get(path`/runs/${id}/records?after=${String(trace.records.at(-1)?.seq ?? 0)}`, signal);
    signal.throwIfAborted(); // the next query requests the same records
    for (const record of records) trace.add(record);
  }, [id, intervalMS], intervalMS);
  const calls = callsIn(trace.spans).filter(isKnown).slice(-maxCalls);
  return calls.length > 0 && h("ul", { class: "subagent muted", "aria-label": `Latest calls of ${name}` },
    calls.map((call) => h("li", null, text(inWords(call.name)), " ", statusBadge(call.outcome ?? "running"))));
}
