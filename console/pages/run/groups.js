// Lists waiting calls by tool. What all calls of a tool share appears once, so that an unusual call stands out.
import { joinMembers, splitMembers } from "../exact.js";
import { plural } from "../format.js";
import { h } from "../lib/preact.js";
import { plain } from "../ui/text.js";
import { earlierWrites, unknownCalls } from "./earlier.js";
import { argumentBlocks, groupSteps, keyOfWait, labelList, originLink, sentMetadata, toolOf } from "./held.js";
import { sentFiles } from "./parts.js";
import { holdReasons } from "./reasons.js";
import { showWarning, warningsOf } from "./warnings.js";

/**
 * Groups waits by tool. Two sub-agents can have different tools with one name, so the class must match too.
 * @param {Wait[]} waits
 */
export const groupByTool = (waits) => [...Map.groupBy(waits, (wait) => `${wait.class} ${wait.name}`).values()];

/**
 * Separates the items that are in every list from each list's other items. A single list shares nothing.
 * @template T
 * @param {T[][]} lists @param {(item: T) => string} keyOf
 */
function separate(lists, keyOf) {
  const keys = lists.map((list) => new Set(list.map(keyOf)));
  /** @param {T} item */
  const isShared = (item) => lists.length > 1 && keys.every((set) => set.has(keyOf(item)));
  return { shared: lists[0].filter(isShared), own: lists.map((list) => list.filter((item) => !isShared(item))) };
}

/**
 * Returns the JSON of the top-level arguments that all calls share, or "" if there are none, and that of each call's others.
 * @param {Wait[]} waits
 */
function separateArguments(waits) {
  const whole = waits.map((wait) => wait.arguments ?? "{}");
  const { shared, own } = separate(whole.map(splitMembers), (member) => member);
  if (shared.length === 0) return { shared: "", own: whole };
  return { shared: joinMembers(shared), own: own.map(joinMembers) };
}

/** @param {string} kind @param {unknown} source All the data that the view shows. @param {Children} view */
const detail = (kind, source, view) => ({ key: kind + JSON.stringify(source), view });

/**
 * Returns what the list shows about a call besides its arguments.
 * @param {Run} run @param {Wait} wait
 */
function detailsOf(run, wait) {
  const reasons = wait.reasons?.map((reason) => detail("reason", reason, holdReasons({ ...wait, reasons: [reason] })));
  return [
    detail("files", wait.sent_files, sentFiles(run, wait)),
    detail("metadata", wait.metadata, sentMetadata(wait)),
    ...warningsOf(run, wait).map((warning) => detail("warning", warning, showWarning(warning))),
    detail("origin", wait.origin?.run_id, originLink(run, wait)),
    detail("approvers", [wait.approvers, wait.approved_for], groupSteps(wait)),
    ...reasons ?? [detail("reason", wait.because, holdReasons(wait))],
    detail("labels", wait.labels, labelList(wait)),
  ];
}

// A call's arguments take one line if they have at most this many characters.
const maxLineLength = 70;

/**
 * Returns a section for each tool, with a checkbox for each call. A call's number is its position among all the waits.
 * @param {Run} run @param {Wait[]} waits @param {Wait[]} selected @param {(wait: Wait) => void} toggle
 */
export function callGroups(run, waits, selected, toggle) {
  return groupByTool(waits).map((group) => {
    const [first] = group;
    const sent = separateArguments(group);
    const details = separate(group.map((wait) => detailsOf(run, wait)), ({ key }) => key);
    const byUnknown = new Map(group.map((wait) => [JSON.stringify(wait.unknown), wait]));
    /** @param {Wait} wait @param {number} i */
    function row(wait, i) {
      const position = waits.indexOf(wait) + 1;
      const hasOnlyShared = sent.shared !== "" && sent.own[i] === "{}";
      return h("li", { key: keyOfWait(wait), "data-call": wait.call_id },
        h("label", { class: "check" },
          h("input", { type: "checkbox", "aria-label": plain(`${position}. ${wait.name}`), checked: selected.includes(wait), onChange: () => toggle(wait) }),
          `${position}.`),
        h("div", { class: "stack" },
          hasOnlyShared ? h("p", { class: "muted" }, "No other arguments") : argumentBlocks(sent.own[i], `call ${position}`, maxLineLength),
          details.own[i].map(({ view }) => view)));
    }
    return h("section", { key: `${first.class} ${first.name}`, class: "stack calls" },
      h("h3", { class: "row" }, toolOf(first), h("span", { class: "label" }, plural(group.length, "call"))),
      earlierWrites(run, group),
      [...byUnknown.values()].map((wait) => unknownCalls(run, wait)),
      group.length > 1 && h("div", { class: "stack shared" },
        h("h4", { class: "label" }, "The same for each call"),
        sent.shared && argumentBlocks(sent.shared, `each call of ${first.name}`, maxLineLength),
        details.shared.map(({ view }) => view)),
      h("ul", { "aria-label": plain(`Calls of ${first.name}`) }, group.map(row)));
  });
}

/**
 * Returns the element that has a call's warnings: its row, or else what its group shares.
 * @param {Element} root @param {Wait} wait
 */
export function findWarnings(root, wait) {
  const row = root.querySelector(`[data-call="${CSS.escape(wait.call_id)}"]`);
  return row?.querySelector(".notice") ?? row?.closest(".calls")?.querySelector(".shared .notice");
}
