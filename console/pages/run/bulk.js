// Approves or denies several calls of one Run together.
import { messageOf } from "../api.js";
import { number, plural } from "../format.js";
import { refresh, useAction } from "../hooks.js";
import { h, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { DialogButton, notify, warn } from "../ui/controls.js";
import { ignoreRepeatedClick, useGuard } from "../ui/guard.js";
import { errorBox, focusTitle } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { code, text } from "../ui/text.js";
import { findMessage, laterMessages, messageReminders, userMessages } from "./briefing.js";
import { TooLate, sendDecision } from "./decide.js";
import { unknownReminders, unknownWrites } from "./earlier.js";
import { callGroups, findWarnings, groupByTool } from "./groups.js";
import { keyOfRequest, reasonField, whyNotApprove } from "./held.js";
import { useNewsCheck } from "./news.js";
import { warningsOf } from "./warnings.js";

/** @import { News } from "./news.js" */

/** @param {Run} run */
const heldCalls = (run) => run.waits.filter((wait) => wait.reason === "approval");

/** @param {{run: Run, caller: Caller}} props */
export function Bulk({ run, caller }) {
  // An open list holds the approver's selection and reason, so it stays when a colleague's decisions leave a single call.
  const [isOpen, setOpen] = useState(false);
  const count = heldCalls(run).length;
  const title = "Decide several calls together";
  return count < 2 && !isOpen ? null : h("div", { class: "panel wait bulk row spread" },
    h("strong", null, plural(count, "call"), " of one Run of ", text(run.spec), count > 1 ? " wait" : " waits", " for approval."),
    h(DialogButton, { title, content: (close) => h(CallList, { loaded: run, caller, close, setOpen }) }, title));
}

/**
 * Sends one decision for each wait, and reports the result. It stops at the first that fails, unless that call merely no
 * longer waits.
 * @param {Run} run @param {Wait[]} waits @param {Caller} caller @param {import("./decide.js").Decision} decision
 */
async function decideEach(run, waits, caller, decision) {
  let decided = 0;
  /** @type {{position: number, cause: string}[]} */
  const unsent = [];
  let failure = "";
  for (const wait of waits) {
    try {
      const notice = await sendDecision(run, wait, caller, decision);
      if (notice) unsent.push({ position: heldCalls(run).indexOf(wait) + 1, cause: notice });
      decided++;
    } catch (error) {
      if (!(error instanceof TooLate)) {
        failure = `Check the others, because a request failed: ${messageOf(error)}`;
        break;
      }
      unsent.push({ position: heldCalls(run).indexOf(wait) + 1, cause: error.message });
    }
  }
  const verb = decision.operation === "approve" ? "Approved" : "Denied";
  if (decided === waits.length && unsent.length === 0) return notify(`${verb} ${plural(decided, "call")}.`);
  const causes = [...Map.groupBy(unsent, ({ cause }) => cause)]
    .map(([cause, calls]) => `${calls.length > 1 ? "Calls" : "Call"} ${calls.map(({ position }) => position).join(", ")}: ${cause}`);
  return warn([`${verb} ${number(decided)} of ${plural(waits.length, "call")}.`, ...causes, failure].filter(Boolean).join(" "));
}

/**
 * Counts calls by tool: "19 × tag, 1 × refund (destructive)".
 * @param {Wait[]} waits
 */
function countTools(waits) {
  return groupByTool(waits).map((group, i) => {
    const count = [`${number(group.length)} × `, code(group[0].name)];
    return [i > 0 && ", ", group[0].class === "destructive" ? h("strong", { class: "problem" }, count, " (destructive)") : h("span", null, count)];
  });
}

/**
 * Counts warnings by their short form: "15 already sent".
 * @param {import("./warnings.js").Warning[]} warnings
 */
const countWarnings = (warnings) => [...Map.groupBy(warnings, ({ short }) => short)].map(([short, some]) => `${number(some.length)} ${short}`);

/** @param {{loaded: Run, caller: Caller, close: () => void, setOpen: (isOpen: boolean) => void}} props */
function CallList({ loaded, caller, close, setOpen }) {
  // The list keeps the Run as it was when it opened. Otherwise a call could appear just before a click on "Select all".
  const [run, setRun] = useState(loaded);
  const [selection, setSelection] = useState(/** @type {string[]} */ ([]));
  const [why, setWhy] = useState("");
  const action = useAction();
  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  const [news, setNews] = useState(/** @type {News | null} */ (null));
  const hasNews = useNewsCheck(run, (current, found) => {
    setRun(current);
    setNews(found);
  });
  useLayoutEffect(() => {
    if (!news || !ref.current) return;
    const target = news.wait ? findWarnings(ref.current, news.wait) : findMessage(ref.current, run, news.message);
    (target ?? ref.current).scrollIntoView();
  }, [news]);
  useLayoutEffect(() => {
    setOpen(true);
    return () => {
      setOpen(false);
      setTimeout(restoreFocus);
    };
  }, []);
  const waits = heldCalls(run);
  /** @param {Wait} wait A stopped approval loads the Run again, which must keep the selection. */
  const keyOfSelection = (wait) => keyOfRequest(run, wait);
  const selected = waits.filter((wait) => selection.includes(keyOfSelection(wait)));
  const ordinary = waits.filter((wait) => warningsOf(run, wait).length === 0);
  const reasonsToSkip = waits.flatMap((wait) => warningsOf(run, wait).slice(0, 1));
  const reminders = [...messageReminders(run), ...unknownReminders(run, waits), ...countWarnings(selected.flatMap((wait) => warningsOf(run, wait)))];
  const obstacle = whyNotApprove(run, caller, selected.length > 0 ? selected : waits);

  /** @param {"approve" | "deny"} operation */
  async function decide(operation) {
    if (selected.length === 0) throw new Error("Select at least one call.");
    if (operation === "approve" && await hasNews(selected)) return;
    setNews(null);
    await decideEach(run, selected, caller, { operation, fields: operation === "deny" ? { why } : {} });
    close();
    refresh();
  }
  /** @param {Wait} wait */
  function toggle(wait) {
    const key = keyOfSelection(wait);
    setSelection(selection.includes(key) ? selection.filter((other) => other !== key) : [...selection, key]);
  }
  /** @param {"approve" | "deny"} operation @param {string} verb @param {string} [style] */
  const button = (operation, verb, style) => h(ListButton, {
    style, isBusy: action.busy, onClick: () => action.run(() => decide(operation)),
  }, `${verb} ${plural(selected.length, "call")}`);
  // A stopped approval scrolls the list, so the second half of a double click could change the selection.
  return h("div", { ref, class: "stack call-list", onClickCapture: action.busy ? ignoreRepeatedClick : undefined },
    errorBox(news?.reason),
    laterMessages(run),
    unknownWrites(run, waits),
    userMessages(run),
    h("div", { class: "row" },
      h("button", { type: "button", class: "small", onClick: () => setSelection([...selected, ...ordinary].map(keyOfSelection)) }, "Select all"),
      reasonsToSkip.length > 0 && h("button", { type: "button", class: "small", onClick: () => setSelection(waits.map(keyOfSelection)) }, "Select the skipped too"),
      h("button", { type: "button", class: "small", onClick: () => setSelection([]) }, "Select none")),
    reasonsToSkip.length > 0 && h("p", { class: "muted" },
      `"Select all" skips ${plural(reasonsToSkip.length, "call")}: ${countWarnings(reasonsToSkip).join(", ")}.`),
    callGroups(run, waits, selected, toggle),
    // The buttons follow the list, so that the approver passes every call on the way to them.
    h("div", { class: "stack bulk-decision" },
      errorBox(action.error),
      reminders.length > 0 && h("p", { class: "row reminder" }, reminders.map((short) => badge(short, "warn"))),
      h("p", { class: "selection", role: "status" }, selected.length > 0 ? countTools(selected) : "No call is selected."),
      obstacle && h("p", { class: "muted" }, obstacle, " You can deny the calls."),
      h("div", { class: "row" },
        reasonField(why, setWhy),
        !obstacle && button("approve", "Approve", "primary"),
        button("deny", "Deny"))));
}

/**
 * Both buttons of the list share one action, so that the approver cannot deny while an approval is being sent.
 * @param {{style?: string, isBusy: boolean, onClick: () => unknown, children?: Children}} props
 */
function ListButton({ style, isBusy, onClick, children }) {
  const guard = useGuard(true);
  return h("button", {
    ref: guard.ref, type: "button", class: style, "aria-disabled": isBusy || guard.isInert,
    onClick: (/** @type {MouseEvent} */ click) => !isBusy && guard.permits(click) && onClick(),
  }, children);
}

/** Moves the focus to the page if the list's opener has disappeared together with the calls. */
function restoreFocus() {
  if (document.activeElement === document.body) focusTitle();
}
