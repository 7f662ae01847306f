// What has happened in a conversation besides a held call, and may change its approver's decision.
import { prettyJSON } from "../exact.js";
import { number, plural, sum } from "../format.js";
import { h } from "../lib/preact.js";
import { runLink } from "../router.js";
import { notice } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge, statusBadge } from "../ui/status.js";
import { block, code, exact, facts, text, time } from "../ui/text.js";
import { attachments } from "./parts.js";

/** How often a page reads a waiting Run again. A queued message belongs to another Run, so no event announces it. */
export const briefingPollMS = 15_000;

/** @param {string} value */
export const quote = (value) => h("blockquote", { class: "request verbatim", tabIndex: 0 }, text(value));

/**
 * Splits a message into the passages that a chat client has put first, and the text that the user typed.
 * @param {{input: string, typed_from?: number}} message
 */
function splitMessage({ input, typed_from: offset = 0 }) {
  const bytes = new TextEncoder().encode(input);
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  return { passages: decoder.decode(bytes.subarray(0, offset)), typed: decoder.decode(bytes.subarray(offset)) };
}

/**
 * Quotes messages under the name of their author, followed by the passages that a chat client has added to them.
 * @template {{input: string, typed_from?: number, relayed?: boolean}} M
 * @param {M[]} messages @param {(isRelayed: boolean) => Children} heading @param {(message: M) => Children} details
 */
function quoteMessages(messages, heading, details) {
  const retrieved = messages.map((message) => splitMessage(message).passages).filter(Boolean);
  const relayed = messages.map((message) => message.relayed ?? false);
  return [
    messages.map((message, i) => [
      relayed[i] !== relayed[i - 1] && h("h3", { class: "label" }, heading(relayed[i])),
      quote(splitMessage(message).typed),
      details(message),
    ]),
    retrieved.length > 0 && h("h3", { class: "label" }, "Passages that the chat client added, which the user did not type"),
    retrieved.map(quote),
  ];
}

/** @param {{run_id: string, seq: number}} message */
const keyOf = ({ run_id: id, seq }) => `${id} ${seq}`;

/**
 * Returns the Run's messages that the model had read when it made its calls.
 * @param {Run} run
 */
export function userMessages(run) {
  const later = run.later_messages?.map(keyOf) ?? [];
  const read = run.messages?.filter(({ seq }) => !later.includes(keyOf({ run_id: run.run_id, seq }))) ?? [];
  const user = person(run.scope, "full");
  return [
    quoteMessages([run, ...read], (isRelayed) => (isRelayed ? ["Another agent asked for ", user] : [user, " asked"]),
      (message) => attachments(run.run_id, message.attachments)),
    run.follows && h("a", { href: runLink(run.run_id) }, "Read the earlier messages"),
  ];
}

/** @param {LaterMessage} message */
const laterDetails = ({ run_id: id, at, truncated, attachment_count: files }) => facts(time(at),
  truncated && h("a", { href: runLink(id) }, "This is only the start. Read the whole message"),
  files && h("a", { href: runLink(id) }, plural(files, "attachment")));

/**
 * Returns the messages that the user has sent since the Run's held calls.
 * @param {Run} run
 */
export function laterMessages({ scope, later_messages: messages = [], later_messages_omitted: hasMore, later_messages_unavailable: isUnavailable }) {
  const warning = isUnavailable && notice("The user may have written since the call, but not all messages could be read.");
  if (messages.length === 0 && !hasMore) return warning;
  const user = person(scope, "bare");
  /** @param {boolean} isRelayed */
  const heading = (isRelayed) => (isRelayed ? ["Since the call, another agent has written for ", user] : ["Since the call, ", user, " has written"]);
  return h("div", { class: "stack later", role: "group", "aria-label": "Messages since the call" },
    quoteMessages(messages, heading, laterDetails),
    hasMore && h("p", null, "Older messages are not shown."),
    warning,
    h("p", null, "The agent made the call without reading this."));
}

/** @param {Run} run @param {Wait} wait */
const writesRepeatedBy = (run, wait) => run.earlier_writes?.filter((write) => write.same_as?.includes(wait.call_id)) ?? [];

/** @param {EarlierWrite[]} writes */
const countOf = (writes) => sum(writes, (write) => write.times);

/**
 * Warns that a call has the arguments of one that was already sent.
 * @param {Run} run @param {Wait} wait
 */
export function repeatWarning(run, wait) {
  const repeated = writesRepeatedBy(run, wait);
  if (repeated.length === 0) return null;
  const times = countOf(repeated) === 1 ? "" : ` ${number(countOf(repeated))} times`;
  const outcomes = [...new Set(repeated.map((write) => write.outcome))].join(", ");
  if (repeated.some((write) => write.approximate)) {
    return notice(h("strong", null, `This call may already have been sent${times}`),
      ` (outcome: ${outcomes}). Its long texts were compared only by their start and length, and all other arguments are the same.`);
  }
  return notice(h("strong", null, `This call was already sent${times} with the same arguments`), ` (outcome: ${outcomes}).`);
}

// Further calls of a tool are collapsed, unless a waiting call repeats them.
const maxOpenWrites = 3;

/**
 * Lists the conversation's earlier calls of the tools that some waits are for.
 * @param {Run} run @param {Wait[]} waits
 */
export function earlierWrites(run, waits) {
  if (run.earlier_writes_unavailable) return notice("The conversation's earlier calls could not be read, so this may be a repeat.");
  /** @param {EarlierWrite} write */
  const isRepeated = (write) => waits.some((wait) => write.same_as?.includes(wait.call_id));
  /** @param {EarlierWrite} write */
  const show = (write) => h("li", { class: "stack" },
    facts([statusBadge(write.outcome), isRepeated(write) && [" ", badge(write.approximate ? "possibly the same arguments" : "same arguments", "warn")]],
      write.times > 1 && plural(write.times, "call"),
      write.branch && "on another branch",
      write.via && ["through ", code(write.via)],
      write.run_id && h("a", { href: runLink(write.run_id) }, write.run_id === run.run_id ? "in this Run" : "in another Run")),
    write.arguments ? block(prettyJSON(write.arguments), `Arguments of an earlier call of ${write.tool}`, exact)
      : h("p", { class: "muted" }, "The arguments do not fit in this list."));
  const relevant = run.earlier_writes?.filter((write) => waits.some((wait) => wait.name === write.tool)) ?? [];
  return [...Map.groupBy(relevant, (write) => write.tool)].map(([tool, writes]) => {
    const others = writes.filter((write) => !isRepeated(write));
    const collapsed = others.slice(maxOpenWrites);
    return h("div", { class: "stack earlier", role: "group", "aria-label": "Earlier calls" },
      h("h3", { class: "label" }, "Earlier calls of ", code(tool), " in this conversation"),
      h("ul", { class: "stack" }, [...writes.filter(isRepeated), ...others.slice(0, maxOpenWrites)].map(show)),
      collapsed.length > 0 && h("details", null,
        h("summary", null, plural(countOf(collapsed), "further call")), h("ul", { class: "stack" }, collapsed.map(show))));
  });
}

/** Keeps an approval busy after it was stopped, so that the second half of a double click does not approve. */
export const absorbDoubleClick = () => new Promise((resolve) => {
  setTimeout(resolve, 700);
});

/**
 * Returns why the approver must look again before the waits are approved, or "" if there is no reason.
 * @param {Run} shown The Run as the approver has seen it. @param {Run} current @param {Wait[]} waits
 */
export function newsSince(shown, current, waits) {
  const known = shown.later_messages?.map(keyOf) ?? [];
  if (current.later_messages?.some((message) => !known.includes(keyOf(message)))) {
    return "Nothing was approved, because the user has sent a new message. Read it, and decide again.";
  }
  if (waits.some((wait) => countOf(writesRepeatedBy(current, wait)) > countOf(writesRepeatedBy(shown, wait)))) {
    const isCertain = waits.flatMap((wait) => writesRepeatedBy(current, wait)).every((write) => !write.approximate);
    return `Nothing was approved, because a call with ${isCertain ? "the same" : "similar"} arguments has just been sent. Check it, and decide again.`;
  }
  if (current.later_messages_unavailable && !shown.later_messages_unavailable) {
    return "Nothing was approved, because the check for new messages has failed. Decide again.";
  }
  if (current.earlier_writes_unavailable && !shown.earlier_writes_unavailable) {
    return "Nothing was approved, because the check for earlier calls has failed. Decide again.";
  }
  return "";
}
