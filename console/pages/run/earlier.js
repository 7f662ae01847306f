// The conversation's earlier calls of a waiting tool. They are collapsed, so that their arguments are not mistaken for those that wait.
import { prettyJSON } from "../exact.js";
import { number, plural, sum } from "../format.js";
import { h } from "../lib/preact.js";
import { runLink } from "../router.js";
import { exactJSON } from "../ui/json.js";
import { notice } from "../ui/layout.js";
import { badge, statusBadge } from "../ui/status.js";
import { block, code, facts } from "../ui/text.js";

/** @param {EarlierWrite[]} writes */
export const countOf = (writes) => sum(writes, (write) => write.times);

/** @param {Run} run @param {Wait} wait */
export const writesRepeatedBy = (run, wait) => run.earlier_writes?.filter((write) => write.same_as?.includes(wait.call_id)) ?? [];

/** @param {Run} run @param {Wait} wait */
const writesOfTool = (run, wait) => run.earlier_writes?.filter((write) => write.tool === wait.name) ?? [];

/**
 * Counts the earlier calls that a wait may repeat unnoticed. It is 0 for a wait that is known to be a repeat.
 * @param {Run} run @param {Wait} wait
 */
export function countUncompared(run, wait) {
  if (writesRepeatedBy(run, wait).length > 0) return 0;
  return sum(writesOfTool(run, wait), (write) => write.uncompared ?? 0);
}

/**
 * Returns a line with the number and the outcomes of a tool's earlier calls, which opens to list them. For a sub-agent or
 * run_code, another line has the calls that were made through it.
 * @param {Run} run @param {Wait[]} waits One or more waits for the same tool.
 */
export function earlierWrites(run, waits) {
  const indirect = run.earlier_writes?.filter((write) => write.via === waits[0].name && write.tool !== write.via) ?? [];
  return [writeList(run, waits, writesOfTool(run, waits[0]), "of this tool"), writeList(run, waits, indirect, "through this tool")];
}

/** @param {Run} run @param {Wait[]} waits @param {EarlierWrite[]} writes @param {string} relation */
function writeList(run, waits, writes, relation) {
  if (writes.length === 0) return null;
  /** @param {EarlierWrite} write */
  const isRepeated = (write) => waits.some((wait) => write.same_as?.includes(wait.call_id));
  /** @param {EarlierWrite} write */
  const show = (write) => h("li", { class: "stack" },
    facts([statusBadge(write.outcome), isRepeated(write) && [" ", badge(write.approximate ? "possibly the same arguments" : "same arguments", "warn")]],
      write.tool !== waits[0].name && code(write.tool),
      write.times > 1 && plural(write.times, "call"),
      write.branch && "on another branch",
      write.via && ["through ", code(write.via)],
      write.run_id && h("a", { href: runLink(write.run_id) }, write.run_id === run.run_id ? "in this Run" : "in another Run")),
    write.arguments ? block(prettyJSON(write.arguments), `Arguments of an earlier call of ${write.tool}`, exactJSON)
      : h("p", { class: "muted" }, "The arguments do not fit in this list."));
  const outcomes = [...Map.groupBy(writes, (write) => write.outcome)].map(([outcome, some]) => `${number(countOf(some))} ${outcome}`);
  const repeatedFirst = [...writes.filter(isRepeated), ...writes.filter((write) => !isRepeated(write))];
  return h("details", { class: "earlier", "aria-label": "Earlier calls" },
    h("summary", null, `${plural(countOf(writes), "earlier call")} ${relation}: ${outcomes.join(", ")}`),
    h("ul", { class: "stack" }, repeatedFirst.map(show)));
}

/**
 * Returns the listed calls without a response.
 * @param {NonNullable<Wait["unknown"]>} unknown @returns {EarlierCall[]}
 */
const listedCalls = (unknown) => unknown.calls?.filter((call) => !call.made) ?? [unknown];

/**
 * Reports whether an equal call has succeeded although its Run was stopped.
 * @param {Wait} wait
 */
export const wasMade = ({ unknown }) => unknown?.calls?.some((call) => call.made) ?? false;

/**
 * Counts the calls without a response that no approval has cleared.
 * @param {NonNullable<Wait["unknown"]>} unknown
 */
export const countOpen = (unknown) => listedCalls(unknown).filter((call) => !call.cleared).length + (unknown.unlisted_open ?? 0);

/**
 * Returns a line that opens to list the earlier calls whose outcome is unknown. The cleared ones appear too, because the
 * approval of a reworded repeat may have cleared the wrong one. A group's member gets only the warning about them.
 * @param {Run} run @param {Wait} wait
 */
export function unknownCalls(run, { unknown }) {
  if (!unknown || run.only_waits) return null;
  const calls = listedCalls(unknown);
  const unlisted = (unknown.unlisted_open ?? 0) + (unknown.unlisted_cleared ?? 0);
  if (calls.length + unlisted === 0) return null;
  /** @type {(call: EarlierCall, i: number) => Children} */
  const show = ({ run_id: id, arguments: sent, cleared }, i) => h("li", { class: "stack" },
    h("h3", { class: "label" }, calls.length > 1 ? `Earlier call ${i + 1}` : "Earlier call", cleared && ", whose repeat was approved"),
    sent ? block(prettyJSON(sent), `Arguments of earlier call ${i + 1} of ${unknown.name}`, exactJSON) : h("p", { class: "muted" }, "Its arguments are no longer stored."),
    id && h("a", { href: runLink(id) }, "View its Run"));
  const openFirst = [...calls.filter((call) => !call.cleared), ...calls.filter((call) => call.cleared)];
  return h("details", { class: "earlier" },
    h("summary", null, `${plural(calls.length + unlisted, "earlier call")} without a response`),
    h("ul", { class: "stack" }, openFirst.map(show)),
    unlisted > 0 && h("p", { class: "muted" }, `Older calls that are not shown: ${unlisted}`));
}

/**
 * Returns the conversation's writes without a response, except those that one of some waits already lists for its own tool.
 * @param {Run} run @param {Wait[]} waits
 */
const otherUnknownWrites = (run, waits) => run.unknown_writes?.filter((write) => !waits.some((wait) => wait.unknown?.name === write.tool)) ?? [];

/**
 * Warns of the writes of other tools that got no response. The model may be trying to reach the same effect in another way.
 * @param {Run} run @param {Wait[]} waits
 */
export function unknownWrites(run, waits) {
  const writes = otherUnknownWrites(run, waits);
  if (writes.length === 0) return null;
  const tools = [...new Set(writes.map((write) => write.tool))].map((tool, i) => [i > 0 && ", ", code(tool)]);
  const isOne = countOf(writes) === 1;
  return h("div", { class: "stack unknown-writes" },
    notice(h("strong", null, isOne ? "An earlier call of " : `${number(countOf(writes))} earlier calls of `, tools, " got no response"),
      `, so ${isOne ? "it" : "they"} may have taken effect.`),
    h("details", { class: "earlier" },
      h("summary", null, "What was sent"),
      h("ul", { class: "stack" }, writes.map((write) => h("li", { class: "stack" },
        facts(code(write.tool), write.times > 1 && plural(write.times, "call"), write.run_id && h("a", { href: runLink(write.run_id) }, "View its Run")),
        write.arguments ? block(prettyJSON(write.arguments), `Arguments of an unanswered call of ${write.tool}`, exactJSON)
          : h("p", { class: "muted" }, "The arguments are no longer stored."))))));
}

/**
 * Returns the short form of what unknownWrites shows.
 * @param {Run} run @param {Wait[]} waits
 */
export function unknownReminders(run, waits) {
  const count = countOf(otherUnknownWrites(run, waits));
  return count > 0 ? [`${plural(count, "earlier call")} with no response`] : [];
}
