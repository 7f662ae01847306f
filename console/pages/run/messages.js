// The messages of one Run in a conversation.
import { plural } from "../format.js";
import { h, useState } from "../lib/preact.js";
import { runLink, turnLink } from "../router.js";
import { icon } from "../ui/layout.js";
import { Markdown } from "../ui/markdown.js";
import { person } from "../ui/person.js";
import { badge, runBadge, statusBadge } from "../ui/status.js";
import { block, code, exact, facts, text, time } from "../ui/text.js";
import { attachments, producedFiles } from "./parts.js";

/** @import { LiveRun } from "./stream.js" */

/** @param {"user" | "bot"} symbol @param {Children} author @param {Children[]} notes @param {Children} content */
function message(symbol, author, notes, content) {
  return h("div", { class: `message ${symbol}` }, icon(symbol), h("div", { class: "stack" }, facts(h("strong", null, author), ...notes), content));
}

/** @param {Run} run */
const owner = ({ scope }) => person(scope, "bare");

/** @param {Run} run @param {{input: string, attachments?: Part[]}} said */
const body = (run, said) => [h("p", { class: "verbatim" }, text(said.input)), attachments(run.run_id, said.attachments)];

/** @param {Run} run */
const isQueued = (run) => run.waits_for === "conversation";

/** @param {Run} run @param {SteeringMessage} received @param {Children} [note] */
const steering = (run, received, note) => message("user", owner(run), [time(received.at), badge("steering", "busy"), note], body(run, received));

/**
 * Returns a Run other than the page's, without its calls.
 * @param {Run} run @param {boolean} withdrawn Whether it was cancelled while it was queued. @param {boolean} [linked]
 */
export function otherRun(run, withdrawn, linked = true) {
  const view = linked && h("a", { href: runLink(run.run_id) }, "View Run");
  const pending = (withdrawn && badge("withdrawn")) || (isQueued(run) && badge("queued", "warn"));
  return [
    message("user", owner(run), [time(run.started_at), run.retries && "retry", pending, pending && view], body(run, run)),
    run.messages?.map((received, read) => [
      run.earlier_answers?.filter((answer) => answer.messages_read === read)
        .map((answer) => message("bot", text(run.spec), [], h(Markdown, { source: answer.text }))),
      steering(run, received),
    ]),
    !pending && message("bot", text(run.spec), [view], [
      h(Markdown, { source: run.text }), producedFiles(run), run.status !== "completed" && h("p", null, runBadge(run)),
    ]),
  ];
}

/**
 * Returns the message that started the page's Run, with what its caller added to the Spec.
 * @param {Run} run @param {Partial<Entries["run_started"]>} [started]
 */
export function firstMessage(run, { parent, delegate, interrupts, instructions, imported, client_tools: tools } = {}) {
  const notes = [
    time(run.started_at), run.retries && "retry", delegate && ["via ", text(delegate)], isQueued(run) && badge("queued", "warn"),
    interrupts && h("a", { href: runLink(interrupts) }, "interrupted a Run"),
  ];
  return message(parent ? "bot" : "user", parent ? h("a", { href: runLink(parent.run_id) }, "Parent Run") : owner(run), notes, [
    imported && h("p", { class: "muted" }, "The caller supplied ", h("a", { href: turnLink(run.run_id, 1) }, plural(imported, "earlier message")), "."),
    body(run, run),
    instructions && [h("h3", { class: "label" }, "Instructions for this Run"), block(instructions, "Instructions for this Run")],
    tools && h("p", { class: "muted" }, "The client offers ", code(tools.map(({ name }) => name).join(", ")), "."),
  ]);
}

/**
 * Returns the responses of the page's Run. A steering message appears where the model read it.
 * @param {Run} run @param {LiveRun} live @param {Children} note @param {boolean} [collapsed] Whether reasoning is collapsed while it streams.
 */
export function responses(run, live, note, collapsed) {
  /** @type {Children[]} */
  const result = [];
  /** @type {Children[]} */
  let content = [];
  /** @type {SteeringMessage[]} */
  let unread = [];
  function flush() {
    if (content.some(Boolean)) result.push(message("bot", text(run.spec), [note], content));
    content = [];
  }
  for (const record of live.trace.records) {
    if (record.type === "message_received") unread.push(record);
    if (record.type === "turn_started" && unread.length > 0) {
      flush();
      result.push(...unread.map((received) => steering(run, received)));
      unread = [];
    }
    content.push(step(record, live));
  }
  content.push(...ending(run, live, collapsed));
  flush();
  return [...result, ...unread.map((received) => steering(run, received, live.trace.finished ? "left for the next Run" : "waits for the next turn"))];
}

/** @param {string | undefined} source @param {boolean} open */
function reasoningOf(source, open) {
  return source && h("details", { class: "reasoning", open }, h("summary", null, "Reasoning"), h(Markdown, { source }));
}

/** @param {RunRecord} record @param {LiveRun} live */
function step(record, { trace }) {
  if (record.type === "model_call_finished") {
    return [reasoningOf(record.reasoning, false), record.text && h(Markdown, { source: record.text }), attachments(record.run_id, record.parts)];
  }
  if (record.type !== "tool_call_finished" || record.parent_call_id) return null;
  const question = trace.questions.get(record.seq);
  return [
    h(Call, { name: record.name, status: record.outcome, input: trace.spans.find((span) => span.records.includes(record))?.arguments, result: record.result }),
    question && [h("p", { class: "verbatim" }, text(question)), h("blockquote", { class: "answer verbatim" }, text(record.result))],
    attachments(record.run_id, record.parts),
  ];
}

/**
 * A tool call, which opens to show its arguments and its result.
 * @param {{name: string, status: string, input?: string, result?: string}} props
 */
function Call({ name, status, input, result }) {
  const [open, setOpen] = useState(false);
  const onToggle = (/** @type {Event} */ event) => setOpen(/** @type {HTMLDetailsElement} */ (event.currentTarget).open);
  return h("details", { class: "call", onToggle },
    h("summary", { class: "muted" }, icon("wrench"), code(name), statusBadge(status)),
    open && h("div", { class: "stack" },
      input && [h("span", { class: "label" }, "Arguments"), block(input, `What ${name} received`, exact)],
      result && [h("span", { class: "label" }, "Result"), block(result, `What ${name} returned`)]));
}

/** @param {Run} run @param {LiveRun} live @param {boolean} [collapsed] */
function ending(run, { trace: { records, finished, spans }, draft, reasoning }, collapsed) {
  const lastText = records.findLast((record) => record.type === "model_call_finished")?.text;
  return [
    ...spans.filter((span) => span.kind === "tool" && !span.end).map((span) => h(Call, { name: span.name, status: "running", input: span.arguments })),
    reasoningOf(reasoning, !draft && !collapsed),
    draft && h(Markdown, { source: draft }),
    !finished && run.status === "running" && !isQueued(run) && h("span", { class: "typing", role: "img", "aria-label": "The agent is working" }),
    run.status === "suspended" && h("p", null, runBadge(run)),
    finished?.text && finished.text !== lastText && h(Markdown, { source: finished.text }),
    finished?.output && [h("h3", { class: "label" }, "Validated output"), block(finished.output, "Validated output")],
    ...producedFiles(run),
    finished && finished.state !== "completed" && h("p", null, statusBadge(finished.state)),
  ];
}
