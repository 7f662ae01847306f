// The messages of one Run in a conversation.
import { plural } from "../format.js";
import { h } from "../lib/preact.js";
import { runLink, turnLink } from "../router.js";
import { textOrJSON } from "../ui/json.js";
import { icon } from "../ui/layout.js";
import { Markdown, StreamingMarkdown } from "../ui/markdown.js";
import { person } from "../ui/person.js";
import { badge, runBadge, statusName } from "../ui/status.js";
import { block, code, facts, text, time } from "../ui/text.js";
import { attachments, producedFiles } from "./parts.js";
import { callRows, pendingRows } from "./rows.js";
import { endedByMessage } from "./trace.js";

/** @import { Files } from "./parts.js" */
/** @import { Span } from "./trace.js" */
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
 * @typedef {object} Display
 * @property {Files} files @property {Children} [note] It follows the agent's name.
 * @property {boolean} [collapsed] Whether reasoning is collapsed while it streams.
 * @property {import("./rows.js").Context["isRepeat"]} [isRepeat]
 */

/** @param {Run} run */
const stateBadge = (run) => h("p", { class: "state" }, runBadge(run));

const tooLong = () => h("p", null, badge("too long, so this answer is incomplete"));

/** Follows the text or the output of a Run that has failed at a limit, which could be mistaken for a success. */
const unfinishedWork = () => h("p", null, badge("reached a limit, so the work may be incomplete", "warn"));

/**
 * Returns what the model had written when its Run ended.
 * @param {string | undefined} source @param {string} status That of the Run. @param {Files} files
 */
const incomplete = (source, status, files) => source && [h(Markdown, { source, files }), h("p", null, badge(`${statusName(status)}, so this answer is incomplete`))];

/**
 * Returns a Run other than the page's, without its calls.
 * @param {Run} run @param {boolean} withdrawn Whether it was cancelled while it was queued. @param {Files} files
 */
export function otherRun(run, withdrawn, files) {
  const view = h("a", { href: runLink(run.run_id) }, "View Run");
  const pending = (withdrawn && badge("withdrawn")) || (isQueued(run) && badge("queued", "warn"));
  return [
    message("user", owner(run), [time(run.started_at), run.retries && "retry", pending, pending && view], body(run, run)),
    !withdrawn && answers(run, { files, note: view }),
  ];
}

/**
 * Returns what follows a Run's first message, without its calls.
 * @param {Run} run @param {Display} display
 */
export function answers(run, { files, note }) {
  return [
    run.messages?.map((received, read) => [
      run.earlier_answers?.filter((answer) => answer.messages_read === read)
        .map((answer) => message("bot", text(run.spec), [], h(Markdown, { source: answer.text, files }))),
      steering(run, received),
    ]),
    !isQueued(run) && message("bot", text(run.spec), [note], [
      run.text && h(Markdown, { source: run.text, files }),
      run.text && run.status === "failed" && unfinishedWork(),
      run.reached_length_limit ? [h(Markdown, { source: run.incomplete_text ?? "", files }), tooLong()]
        : incomplete(run.incomplete_text, run.status, files) || (run.status !== "completed" && stateBadge(run)),
      producedFiles(run),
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
 * @param {Run} run @param {LiveRun} live @param {Display} display
 */
export function responses(run, live, display) {
  /** @type {Children[]} */
  const result = [];
  /** @type {Children[]} */
  let content = [];
  /** @type {SteeringMessage[]} */
  let unread = [];
  function flush() {
    if (content.flat().some(Boolean)) result.push(message("bot", text(run.spec), [display.note], content));
    content = [];
  }
  for (const record of live.trace.records) {
    if (record.type === "message_received") unread.push(record);
    if (record.type === "turn_started" && unread.length > 0) {
      flush();
      result.push(...unread.map((received) => steering(run, received)));
      unread = [];
    }
    content.push(step(record, run, live, display));
  }
  content.push(...ending(run, live, display));
  flush();
  return [...result, ...unread.map((received) => steering(run, received, live.trace.finished ? "left for the next Run" : "waits for the next turn"))];
}

/** @param {string | undefined} source @param {boolean} open @param {import("preact").FunctionComponent<{source: string}>} [Text] */
function reasoningOf(source, open, Text = Markdown) {
  return source && h("details", { class: "reasoning", open }, h("summary", null, "Reasoning"), h(Text, { source }));
}

/** @param {RunRecord} record @param {Run} run @param {LiveRun} live @param {Display} display */
function step(record, run, { trace }, { files, isRepeat }) {
  if (record.type === "model_call_finished") {
    return [reasoningOf(record.reasoning, false), record.text && h(Markdown, { source: record.text, files }), attachments(record.run_id, record.parts)];
  }
  if (record.type !== "tool_call_finished" || record.parent_call_id) return null;
  const question = trace.questions.get(record.seq);
  const call = trace.spans.find((span) => span.records.includes(record));
  return [
    call && callRows(call, { run, trace, isRepeat }, question ? questionStatus(call) : connectionRequest(record, trace.records)),
    question && h("p", { class: "verbatim" }, text(question)),
    question && record.outcome === "ok" && h("blockquote", { class: "answer verbatim" }, text(record.result)),
    attachments(record.run_id, record.parts),
  ];
}

/**
 * A question that ends without an answer in its form is no error. The user may have answered in the message box.
 * @param {Span} call
 */
function questionStatus({ outcome, rule }) {
  if (outcome === "ok") return undefined;
  return { status: rule === "@message" ? "followed by a message" : "not answered" };
}

/**
 * If a call has asked the user to connect a server, returns a title that names the server, and a status that does not make
 * "Not now" or a new message look like an error.
 * @param {RecordOf<"tool_call_finished">} finished @param {RunRecord[]} records
 */
function connectionRequest(finished, records) {
  if (finished.name !== "connect_server") return undefined;
  const earlier = records.filter((record) => record.seq < finished.seq);
  const turn = earlier.slice(earlier.findLastIndex((record) => record.type === "model_call_finished") + 1); // call IDs can repeat
  const wait = turn.find((record) => record.type === "suspended" && record.call_id === finished.call_id && record.deniable);
  if (wait?.type !== "suspended") return undefined;
  const end = turn.findLast((record) => record.type === "resumed" && record.call_id === finished.call_id);
  const title = `Connect ${wait.server}`;
  if (end?.type === "resumed" && endedByMessage(end)) return { title, status: "skipped", hasExcerpt: false };
  const isDeclined = end?.type === "resumed" && !end.approved;
  const isInterrupted = finished.outcome === "refused" && turn.some((record) => record.type === "cancel_requested");
  return { title, status: isDeclined || isInterrupted ? "declined" : finished.outcome, hasExcerpt: false };
}

// A Run that waits for a server writes these between its attempts.
const betweenAttempts = new Set(["run_continued", "takeover_started", "message_received"]);

/**
 * Says which server a Run waits for and why, from its first failed attempt until it makes progress.
 * @param {RunRecord[]} records
 */
function serverOutage(records) {
  const last = records.findLast((record) => !betweenAttempts.has(record.type));
  if (last?.type !== "retry_scheduled" || last.dependency !== "mcp_server") return null;
  return h("p", { class: "muted", role: "status" }, "Waiting for the server ", text(last.name), ", which is unavailable: ", text(last.because));
}

/** @param {Run} run @param {LiveRun} live @param {Display} display */
function ending(run, { trace, draft, reasoning }, { files, collapsed, isRepeat }) {
  const { records, finished, spans } = trace;
  // If the final response is empty, the Run's text may be the response before it.
  const lastText = records.filter((record) => record.type === "model_call_finished").map((record) => record.text?.trim()).findLast(Boolean);
  const outputLabel = finished?.state === "completed" ? "Validated output" : "Output of the failed Run";
  const unsuccessful = finished && finished.state !== "completed" && stateBadge({ ...run, status: finished.state, waits_for: undefined });
  return [
    ...spans.filter((span) => span.kind === "tool" && !span.end).map((span) => callRows(span, { run, trace, isRepeat })),
    ...pendingRows({ run, trace }),
    reasoningOf(reasoning, !draft && !collapsed, StreamingMarkdown),
    draft && h(StreamingMarkdown, { source: draft, files }),
    serverOutage(records),
    !finished && run.status === "running" && !isQueued(run) && h("span", { class: "typing", role: "img", "aria-label": "The agent is working" }),
    run.status === "suspended" && stateBadge(run),
    finished?.text && !(lastText && finished.text.trimEnd().endsWith(lastText)) && h(Markdown, { source: finished.text, files }),
    finished?.output && [h("h3", { class: "label" }, outputLabel), block(finished.output, outputLabel, textOrJSON)],
    finished?.state === "failed" && (finished.text || finished.output) && unfinishedWork(),
    run.reached_length_limit ? tooLong() : incomplete(finished?.incomplete_text, finished?.state ?? run.status, files) || unsuccessful,
    ...producedFiles(run),
  ];
}
