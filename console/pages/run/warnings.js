// The warnings that a waiting call may repeat an earlier one.
import { comparisonKey } from "../exact.js";
import { number, plural } from "../format.js";
import { h } from "../lib/preact.js";
import { notice } from "../ui/layout.js";
import { countOf, countOpen, countUncompared, wasMade, writesRepeatedBy } from "./earlier.js";
import { classOf } from "./held.js";

/**
 * @typedef {object} Warning
 * @property {string} lead The emphasized start of its text. @property {string} rest
 * @property {string} short The form that appears beside the buttons.
 */

/** @param {Run} run @param {Wait} wait @returns {Warning[]} */
export function warningsOf(run, wait) {
  return [made(wait), repeated(run, wait), duplicate(run, wait), uncompared(run, wait), unanswered(wait)].filter((warning) => warning !== null);
}

/** @param {Warning} warning */
export const showWarning = ({ lead, rest }) => notice(h("strong", null, lead), rest);

/** @param {Wait} wait @returns {Warning | null} */
function made(wait) {
  if (!wasMade(wait)) return null;
  return { lead: "This call was already made", rest: ". Its Run was stopped, but the call had been sent and succeeded.", short: "already made" };
}

/** @param {Run} run @param {Wait} wait @returns {Warning | null} */
function repeated(run, wait) {
  const writes = writesRepeatedBy(run, wait);
  if (writes.length === 0) return null;
  const times = countOf(writes) === 1 ? "" : ` ${number(countOf(writes))} times`;
  const outcomes = [...new Set(writes.map((write) => write.outcome))].join(", ");
  if (writes.some((write) => write.approximate)) {
    return {
      lead: `This call may already have been sent${times}`,
      rest: ` (outcome: ${outcomes}). Its long texts were compared only by their start and length, and all other arguments are the same.`,
      short: "possibly already sent",
    };
  }
  return {
    lead: `This call was already sent${times} with the same arguments`,
    rest: ` (outcome: ${outcomes}).`,
    short: "already sent",
  };
}

/** @type {WeakMap<Wait, string>} Each render compares all pairs of waits, whose arguments may be long. */
const argumentKeys = new WeakMap();

/** @param {Wait} wait */
function argumentKey(wait) {
  if (!argumentKeys.has(wait)) argumentKeys.set(wait, comparisonKey(wait.arguments ?? "{}"));
  return argumentKeys.get(wait);
}

/** @param {Run} run @param {Wait} wait @returns {Warning | null} */
function duplicate(run, wait) {
  if (classOf(wait) === "read-only") return null;
  const first = run.waits.find((other) => other.reason === "approval" && other.name === wait.name && argumentKey(other) === argumentKey(wait));
  if (!first || first.call_id === wait.call_id) return null;
  return {
    lead: "Another waiting call has the same arguments",
    rest: ". If you approve both, both are sent.",
    short: "identical to another waiting call",
  };
}

/** @param {Run} run @param {Wait} wait @returns {Warning | null} */
function uncompared(run, wait) {
  const rest = ", so this may be a repeat.";
  const short = "not compared with all earlier calls";
  if (run.earlier_writes_unavailable) return { lead: "The conversation's earlier calls could not be read", rest, short };
  const count = countUncompared(run, wait);
  if (count === 0) return null;
  return { lead: `${plural(count, "earlier call")} of this tool could not be compared`, rest, short };
}

/** @param {Wait} wait @returns {Warning | null} */
function unanswered({ unknown }) {
  if (!unknown) return null;
  const short = "after a call with no response";
  const count = countOpen(unknown);
  if (count === 0) return null;
  if (count > 1) {
    return {
      lead: `${count} earlier calls of this tool got no response`,
      rest: ", so they may already have taken effect. An approval clears one of them.",
      short,
    };
  }
  return { lead: "An earlier call of this tool got no response", rest: ", so it may already have taken effect.", short };
}
