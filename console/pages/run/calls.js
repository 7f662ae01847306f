// The row of a tool call in a conversation.
import { decodeEscapes } from "../characters.js";
import { isJSON, splitMembers } from "../exact.js";
import { h, useMemo, useState } from "../lib/preact.js";
import { exactJSON, textOrJSON } from "../ui/json.js";
import { icon } from "../ui/layout.js";
import { badge, statusBadge } from "../ui/status.js";
import { block, code, text } from "../ui/text.js";
import { hasLostSeries } from "./seriesends.js";

/** @import { Trace } from "./trace.js" */

// An excerpt shows this many arguments, and this many characters of each name and value.
const maxArguments = 4;
const maxLength = 48;

/**
 * Makes a title for a tool that has none: "desk__refund_order" and "desk__refundOrder" give "Refund order".
 * @param {string} name
 */
export function inWords(name) {
  const words = name.replace(/^.*?__(?=.)/, "").replace(/(?<=[a-z])[A-Z](?=[a-z])/g, (letter) => " " + letter.toLowerCase()).replace(/[_-]+/g, " ").trim();
  return words ? words[0].toUpperCase() + words.slice(1) : name;
}

/**
 * Omits the middle of a long text, because paths and addresses often differ only at their end.
 * @param {string} value
 */
function shorten(value) {
  const line = value.replace(/[ \t\r\n]+/g, " ");
  if (line.length <= maxLength) return line;
  const start = line.slice(0, maxLength / 3).replace(/\p{Surrogate}$/u, "");
  const end = line.slice(-2 * maxLength / 3).replace(/^\p{Surrogate}/u, "");
  return `${start}…${end}`;
}

/**
 * Returns the first arguments of a call, each as a text such as "path: /var/log/app.log". Numbers are not rounded.
 * @param {string} json
 */
function excerptOf(json) {
  const members = isJSON(json) ? splitMembers(json) : [];
  const shown = members.slice(0, maxArguments).map((member) => {
    const [[name, value]] = Object.entries(JSON.parse(`{${member}}`));
    const source = member.replace(/^"[^"\\]*(?:\\.[^"\\]*)*":/, "");
    return `${shorten(name)}: ${shorten(typeof value === "string" ? value : decodeEscapes(source))}`;
  });
  return members.length > maxArguments ? [...shown, "…"] : shown;
}

/**
 * Returns a sentence that tells a call from others of its tool, with a space before it. It is empty if the call has no arguments.
 * @param {string} [json]
 */
export function argumentsNote(json = "{}") {
  const excerpt = excerptOf(json).join(", ");
  return excerpt && ` Arguments: ${excerpt}${excerpt.endsWith("…") ? "" : "."}`;
}

/**
 * A tool call, which opens to show the tool's exact name, the arguments and the result. A question has no excerpt, because the
 * conversation shows it in full.
 * @param {{
 *   name: string, title?: string, server?: string, status: string, input?: string, result?: string, hasExcerpt?: boolean, isRepeat?: boolean,
 * }} props
 */
export function Call({ name, title, server, status, input, result, isRepeat, hasExcerpt = name !== "ask_user" }) {
  const [open, setOpen] = useState(false);
  const excerpt = useMemo(() => (hasExcerpt && input ? excerptOf(input) : []), [input, hasExcerpt]);
  const onToggle = (/** @type {Event} */ event) => setOpen(/** @type {HTMLDetailsElement} */ (event.currentTarget).open);
  return h("details", { class: "call", onToggle },
    h("summary", { class: "muted" }, icon("wrench"),
      h("span", { class: "call-line" },
        h("span", null, server && [text(server), ": "], text(title ?? inWords(name))),
        statusBadge(status),
        isRepeat && badge("repeats an earlier version's call", "warn"),
        excerpt.length > 0 && h("span", { class: "excerpt" }, excerpt.map((one, i) => [i > 0 && ", ", text(one)])))),
    open && h("div", { class: "stack" },
      h("span", { class: "label" }, "Tool"), code(name),
      input && [h("span", { class: "label" }, "Arguments"), block(input, `What ${name} received`, exactJSON)],
      result && [h("span", { class: "label" }, "Result"), block(result, `What ${name} returned`, textOrJSON)]));
}

/**
 * Describes each call of the latest response that waits for an earlier call. Such a call has no record of its own,
 * unless it has been approved. One that still needs a decision has a card instead.
 * @param {Run} run @param {Trace} trace
 */
export function queuedCalls(run, trace) {
  const position = trace.records.findLastIndex((record) => record.type === "model_call_finished");
  const response = trace.records[position];
  if (trace.finished || response?.type !== "model_call_finished") return [];
  const since = trace.records.slice(position + 1);
  const latest = new Map(since.flatMap((record) => ("call_id" in record ? [[record.call_id, record]] : [])));
  const started = new Set(since.filter((record) => record.type === "tool_call_started").map((record) => record.call_id));
  // An approved call that is next in line has no record either, for as long as it takes a worker to start it.
  const isBehindAnother = (/** @type {number} */ i) => response.tool_calls.slice(0, i).some((call) => latest.get(call.call_id)?.type !== "tool_call_finished");
  return response.tool_calls.flatMap(({ call_id: id, name, arguments: requested, queued }, i) => {
    const record = latest.get(id);
    const isApproved = record?.type === "resumed" && record.approved && !started.has(id);
    if (!queued || (record && !isApproved)) return [];
    let status = isApproved && isBehindAnother(i) ? "approved, waits for an earlier call" : "queued";
    if (isApproved && record.covered) status = hasLostSeries(run, name) ? "queued, and its series has ended" : "queued in a series";
    const input = (isApproved && record.arguments) || requested;
    return [{ id, row: h(Call, { key: "queued " + id, name, server: trace.serverOf(name), status, input }) }];
  });
}
