// The description of a call that waits for approval, and who may approve it. A card and the list of calls share these.
import { extractTexts, prettyJSON } from "../exact.js";
import { h } from "../lib/preact.js";
import { runLink } from "../router.js";
import { notice } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { block, code, exact } from "../ui/text.js";
import { holdReasons } from "./reasons.js";

/** @param {{scope: Scope}} resource @param {Caller} caller */
export const isOwn = ({ scope }, caller) => scope.tenant === caller.scope.tenant && scope.principal === caller.scope.principal;

/**
 * Returns why the API would refuse the caller's approval, or "" if it would not.
 * @param {Run} run @param {Caller} caller
 */
export function whyNotApprove(run, caller) {
  if (!caller.roles.includes("approver")) return "Only an approver can approve this call.";
  if (run.by_other && caller.roles.includes("delegate")) return "A backend's token can approve this call only for a person whom it names.";
  if (run.by_other && isOwn(run, caller)) return "Someone else must approve the calls of your own Runs.";
  return "";
}

/**
 * Identifies a wait together with all that it shows, so that input for one request is never applied to another.
 * @param {Wait} wait
 */
export const keyOfWait = (wait) => JSON.stringify(wait);

/**
 * Returns what a call will send, and the earlier calls of its tool that got no response.
 * @param {Wait} wait
 */
export const heldCall = (wait) => [argumentBlocks(wait), sentMetadata(wait), wait.unknown && earlierCalls(wait.unknown)];

/**
 * Shows the Run's metadata that the server gets with the call. It is JSON, in which a value cannot pose as another entry.
 * @param {Wait} wait
 */
function sentMetadata({ name, metadata = {} }) {
  const entries = Object.entries(metadata).toSorted(([a], [b]) => a.localeCompare(b));
  return entries.length > 0 && [
    h("h3", { class: "label" }, "Also sent to the server (set by the caller, and not verified)"),
    block(JSON.stringify(Object.fromEntries(entries), null, 2), `Metadata of ${name}`, exact),
  ];
}

/**
 * Shows each earlier call of the tool whose outcome is unknown. The cleared ones appear too, because the approval of a reworded
 * repeat may have cleared the wrong one.
 * @param {NonNullable<Wait["unknown"]>} unknown
 */
function earlierCalls(unknown) {
  /** @type {EarlierCall[]} */
  const calls = unknown.calls ?? [unknown];
  const open = calls.filter((call) => !call.cleared);
  const count = open.length + (unknown.unlisted_open ?? 0);
  const unlisted = (unknown.unlisted_open ?? 0) + (unknown.unlisted_cleared ?? 0);
  /** @type {(call: EarlierCall, i: number) => Children} */
  const show = ({ run_id: id, arguments: sent, cleared }, i) => [
    h("h3", { class: "label" }, calls.length > 1 ? `Earlier call ${i + 1}` : "Earlier call", cleared && ", whose repeat was approved"),
    sent ? block(prettyJSON(sent), `Arguments of earlier call ${i + 1} of ${unknown.name}`, exact) : h("p", { class: "muted" }, "Its arguments are no longer stored."),
    id && h("a", { href: runLink(id) }, "View its Run"),
  ];
  return [
    notice(count > 1
      ? `${count} earlier calls of this tool got no response, so they may already have taken effect. An approval clears one of them.`
      : "An earlier call of this tool got no response, so it may already have taken effect."),
    [...open, ...calls.filter((call) => call.cleared)].map(show),
    unlisted > 0 && h("p", { class: "muted" }, `Older calls that are not shown: ${unlisted}`),
  ];
}

/**
 * Shows a call's arguments. A text of several lines gets a block of its own, in which it cannot pose as another argument.
 * @param {Wait} wait
 */
function argumentBlocks(wait) {
  const { json, texts } = extractTexts(wait.arguments ?? "{}");
  return [
    block(json, `Arguments of ${wait.name}`, exact),
    texts.map(([name, value], i) => [h("h3", { class: "label" }, `Text ${i + 1}: `, code(name)), block(value, `Text ${i + 1} of ${wait.name}`, exact)]),
  ];
}

/**
 * Returns the rule that holds a call, with its reason, and the call that brought each of the conversation's labels.
 * @param {Wait} wait
 */
export function whyHeld(wait) {
  const { labels = [] } = wait;
  return [
    holdReasons(wait),
    labels.length > 0 && h("ul", { class: "stack labels", "aria-label": "Labels" }, labels.map((label) => h("li", { key: label.name },
      badge(exact(label.name), "warn"), " from ", label.file && ["the file ", code(label.file), ", which has it from "],
      h("a", { href: runLink(label.run_id) }, code(label.tool)),
      h("span", { class: "muted" }, " (call ID ", exact(label.call_id), ")")))),
  ];
}
