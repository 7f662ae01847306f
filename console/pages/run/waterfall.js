// A Run's spans on a common time axis. Each row expands to its details.
import { prettyJSON } from "../exact.js";
import { cacheShare, cost, duration, number, plural, timestamp } from "../format.js";
import { useNow } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { runLink, turnLink } from "../router.js";
import { exactJSON, textOrJSON } from "../ui/json.js";
import { empty, icon } from "../ui/layout.js";
import { Markdown } from "../ui/markdown.js";
import { dependency, nextAttempt, statusBadge } from "../ui/status.js";
import { block, code, exact, facts, plain, text } from "../ui/text.js";
import { decider, seriesSuffix } from "./decision.js";
import { findGaps } from "./gaps.js";
import { isPutOff } from "./outcome.js";
import { attachments } from "./parts.js";
import { timeScale } from "./scale.js";
import { endedByMessage, isForClient } from "./trace.js";
import { whyHeld } from "./held.js";

/** @import { Span, Trace } from "./trace.js" */
/** @typedef {import("./scale.js").Scale & {start: number, end: number, progress: Map<string, Progress>}} Axis */

const icons = /** @type {const} */ ({ model: "bot", tool: "wrench", wait: "clock", event: "info", gap: "clock" });

/** @param {{trace: Trace, progress: Map<string, Progress>, events?: Span[]}} props The events have no records. */
export function Waterfall({ trace, progress, events = [] }) {
  const now = useNow(trace.finished ? 0 : 500);
  const start = Date.parse(trace.records[0].at);
  // The browser's clock may be behind the server's.
  const end = Math.max(start + 1, Date.parse(trace.records[trace.records.length - 1].at), trace.finished ? 0 : now);
  const { gaps, remainderMS } = findGaps(trace, start, end);
  if (trace.spans.length + gaps.length === 0) return empty(trace.finished ? "The Run made no calls." : "No calls yet.");
  const axis = { start, end, progress, ...timeScale(trace.idle, start, end) };
  return h("div", { class: "waterfall" },
    h("div", { class: "axis", "aria-hidden": true }, h("span", null, "Step"),
      h("span", { class: "ticks" }, h("span", null, "0"), h("span", null, duration(end - start))), h("span", { class: "number" }, "Duration")),
    h("ol", null, interleave(trace.spans, [...events, ...gaps].toSorted((a, b) => a.start - b.start)).map(({ key, span }) =>
      h(Row, { key, span, axis, expanded: Boolean(trace.started?.client) && span.kind !== "gap" }))),
    remainderMS > 0 && h("p", { class: "scale-note remainder muted" }, `Short pauses between the steps add up to ${duration(remainderMS)}.`),
    axis.shortened.length > 0 && h("p", { class: "scale-note muted" }, "Striped waits are shortened, and everything else is to scale."));
}

/**
 * Puts each gap or event before the first span that starts after it. The keys keep a row expanded when one appears above it.
 * @param {Span[]} spans @param {Span[]} others
 */
function interleave(spans, others) {
  const remaining = others.map((span) => ({ key: `${span.name} ${span.start}`, span }));
  const rows = [];
  for (const [i, span] of spans.entries()) {
    while (remaining.length > 0 && remaining[0].span.start < span.start) rows.push(...remaining.splice(0, 1));
    rows.push({ key: `span ${i}`, span });
  }
  return [...rows, ...remaining];
}

/** @param {{span: Span, axis: Axis, expanded?: boolean}} props @returns {import("preact").VNode<any>} */
function Row({ span, axis, expanded = false }) {
  const [open, setOpen] = useState(expanded);
  const length = (span.end ?? axis.end) - span.start;
  const [left, right] = [span.start, span.start + length].map((time) => 100 * axis.position(time));
  const shortened = span.kind === "wait" && axis.shortened.some(({ from, to }) => from < span.start + length && span.start < to);
  const problem = span.outcome !== "ok" && !isPutOff(span) && !span.isUnsent && span.outcome;
  const progress = !span.end && axis.progress.get(span.callID ?? "");
  return h("li", { "data-kind": span.kind, "data-failed": Boolean(problem), "data-running": !span.end, "data-shortened": shortened },
    h("button", { class: "span", "aria-expanded": open, onClick: () => setOpen(!open) },
      h("span", { class: "name", title: plain(span.name) }, icon(icons[span.kind]), exact(span.name), problem && statusBadge(problem),
        isPutOff(span) ? statusBadge("put off") : span.isUnsent && statusBadge("not sent")),
      h("span", { class: "track" }, h("i", { style: { left: `${left}%`, width: `${right - left}%` } })),
      h("span", { class: "number muted" }, span.kind !== "event" && duration(length))),
    h("div", { class: "note" }, note(span), causeOf(span), progress && h("p", { class: "row" },
      h("progress", { "aria-label": "Progress", ...(progress.total && { max: progress.total, value: progress.progress }) }), text(progress.message))),
    open && h("div", { class: "detail stack" },
      facts(timestamp(span.start), `${duration(span.start - axis.start)} after the start`),
      span.about && h("p", null, text(span.about)),
      span.rule && facts(["decided by ", code(span.rule)], span.labels?.length && ["brings the labels ", code(span.labels.join(", "))]),
      span.arguments && section("Arguments", span.name, span.arguments, exactJSON), span.records.map(details)),
    open && span.children.length > 0 && h("ol", null, span.children.map((child) => h(Row, { span: child, axis }))));
}

/** @param {string} title @param {string} name @param {string} value @param {(value: string) => Children} [show] */
const section = (title, name, value, show = textOrJSON) => [h("h3", { class: "label" }, title), block(prettyJSON(value), `${title} of ${name}`, show)];

/**
 * Returns what is shown without expanding the row.
 * @param {Span} span
 */
function note({ kind, records, children, child, tenant = "", note: given }) {
  if (records.length === 0) return given;
  const failed = children.filter(({ outcome }) => outcome && outcome !== "ok").length;
  const [first] = records;
  const last = records[records.length - 1];
  const subject = first.type === "suspended" && [code(first.name ?? first.server), first.origin && [" of the sub-agent ", code(first.origin.agent)]];
  switch (last.type) {
    case "turn_started":
      return kind === "event" && last.warning_details?.map((warning) => h("p", null, text(warning.text)));
    case "tool_call_started":
    case "tool_call_finished":
      return [
        child && h("a", { href: runLink(child) }, "View the sub-agent's Run"),
        children.length > 0 && h("p", null, `${plural(children.length, "call")} from this program`, failed > 0 && `, of which ${number(failed)} did not succeed`),
      ];
    case "resumed": {
      if (endedByMessage(last)) return h("p", null, "A new message ended the wait for ", subject, " without a decision");
      if (last.covered) return h("p", null, "The series of ", decider(last, tenant), " ended the wait for ", subject, ", which is checked again before it is sent");
      const answered = first.type === "suspended" && isForClient(first) ? "returned the result of" : "answered";
      const [yes, no] = last.reason === "input" ? [answered, "declined"] : ["approved", "denied"];
      return h("p", null, decider(last, tenant), ` ${last.approved ? yes : no} `, subject, seriesSuffix(last),
        last.arguments && " with edited arguments", last.why && [": ", text(last.why)]);
    }
    case "retry_scheduled":
      return last.dependency !== "agent" && last.dependency !== "conversation" && text(last.because);
    case "message_received":
      return h("p", { class: "truncate" }, last.delegate && ["via ", text(last.delegate), ": "], text(last.input));
    case "output_rejected":
      return text(last.feedback);
    case "cancel_requested":
      if (last.provider_stop) return text(last.provider_stop);
      return h("p", null, last.by ? decider(last, tenant) : "The calling program", " cancelled the Run");
    default:
      return subject;
  }
}

const maxCauseLength = 500;

/**
 * Returns the start of why a step has failed. The row's details have a tool's whole result.
 * @param {Span} span
 */
const causeOf = ({ cause }) => cause && h("p", { class: "cause" }, text(cause.length > maxCauseLength ? cause.slice(0, maxCauseLength).toWellFormed() + "…" : cause));

/** @param {Usage} [usage] */
function tokenCounts(usage = {}) {
  const counts = Object.entries(usage).map(([name, count]) => `${number(count)} ${name.replaceAll("_", " ")} tokens`);
  const usesCache = usage.cache_read || usage.cache_write;
  return usesCache ? [...counts, `${cacheShare(usage)} of input from cache`] : counts;
}

/** @param {RunRecord} record */
function details(record) {
  switch (record.type) {
    case "turn_started":
      return facts(`turn ${record.turn}`, `${plural(record.tools.length, "tool")} offered`,
        record.memory && (record.memory.version ? "MEMORY.md shown" : "no MEMORY.md"),
        h("a", { href: turnLink(record.run_id, record.turn) }, "View the request"));
    case "model_call_finished":
      return [
        facts(record.endpoint && text(`endpoint ${record.endpoint}`), ...tokenCounts(record.usage), record.cost && `cost ${cost(record.cost)}`,
          record.unpriced && "no price"),
        record.refusal && h("p", null, text(`The model refused: ${record.refusal}`)),
        record.warnings?.map((warning) => h("p", null, text(warning))),
        record.omitted_tools?.map((tool) => h("p", null, text(`${tool.name} was omitted: ${tool.reason}`))),
        record.text && section("Response", `turn ${record.turn}`, record.text),
        record.tool_calls.length > 0 && facts("Requested", ...record.tool_calls.map((call) => code(call.name))),
      ];
    case "tool_call_finished":
      return [record.result && h(Result, { record }), attachments(record.run_id, record.parts)];
    case "suspended":
      return [
        record.reason === "approval" ? whyHeld(record) : h("p", null, text(record.because)),
        record.arguments && section("Requested arguments", record.name ?? "the call", record.arguments, exactJSON),
      ];
    case "resumed":
      return record.arguments && section("Edited arguments", "the call", record.arguments, exactJSON);
    case "retry_scheduled":
      return facts(`waiting for ${dependency(record.dependency)}`, record.name && text(record.name), `retry ${record.attempt}`, nextAttempt(record));
    case "model_call_discarded":
      return facts(...tokenCounts(record.usage), record.cost && `cost ${cost(record.cost)}`, record.usage_estimated && "estimated");
    case "context_compacted":
      return [
        facts((record.old || record.recent) && "tool results shortened", record.summarized && `${plural(record.summarized, "message")} summarized`,
          ...tokenCounts(record.usage)),
        record.summary && section("Summary", "the context", record.summary),
      ];
    default:
      return null;
  }
}

/** @param {{record: RecordOf<"tool_call_finished">}} props */
function Result({ record }) {
  const [rendered, setRendered] = useState(false);
  return h("div", { class: "stack" },
    h("div", { class: "row spread" }, h("h3", { class: "label" }, "Result"),
      h("button", { class: "small quiet", onClick: () => setRendered(!rendered) }, rendered ? "Show as text" : "Show as Markdown")),
    rendered ? h(Markdown, { source: record.result }) : block(prettyJSON(record.result), `Result of ${record.name}`, textOrJSON));
}
