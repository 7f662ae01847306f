// Approves or denies several calls of one Run together.
import { getRun, messageOf, path, post, statusOf } from "../api.js";
import { number, plural } from "../format.js";
import { refresh, useAction } from "../hooks.js";
import { h, useLayoutEffect, useState } from "../lib/preact.js";
import { runLink } from "../router.js";
import { DialogButton, notify, valueOf } from "../ui/controls.js";
import { errorBox, focusTitle } from "../ui/layout.js";
import { statusBadge } from "../ui/status.js";
import { code, text } from "../ui/text.js";
import { absorbDoubleClick, earlierWrites, laterMessages, newsSince, repeatWarning, userMessages } from "./briefing.js";
import { heldCall, keyOfWait, whyHeld, whyNotApprove } from "./held.js";

/** @param {Run} run */
const heldCalls = (run) => run.waits.filter((wait) => wait.reason === "approval");

/** @param {{run: Run, caller: Caller}} props */
export function Bulk({ run, caller }) {
  const title = "Decide several calls together";
  return h("div", { class: "panel wait bulk row spread" },
    h("strong", null, plural(heldCalls(run).length, "call"), " of one Run of ", text(run.spec), " wait for approval."),
    h(DialogButton, { title, content: (close) => h(CallList, { loaded: run, caller, close }) }, title));
}

/**
 * Sends one decision for each wait, and returns a report for the user. It stops at the first that fails, unless that call
 * merely no longer waits.
 * @param {Run} run @param {Wait[]} waits @param {"approve" | "deny"} operation @param {object} body
 */
async function decideEach(run, waits, operation, body) {
  let decided = 0;
  let late = 0;
  let failure = "";
  for (const wait of waits) {
    try {
      await post(path`/runs/${run.run_id}/${operation}`, { call_id: wait.call_id, seen: run.seq, ...body });
      decided++;
    } catch (error) {
      if (![404, 409].includes(statusOf(error))) {
        failure = `Check the others, because a request failed: ${messageOf(error)}`;
        break;
      }
      late++;
    }
  }
  const count = decided === waits.length ? plural(decided, "call") : `${number(decided)} of ${plural(waits.length, "call")}`;
  const skipped = late > 0 && `${number(late)} had already been decided, or had changed.`;
  return [`${operation === "approve" ? "Approved" : "Denied"} ${count}.`, skipped, failure].filter(Boolean).join(" ");
}

/** @param {{loaded: Run, caller: Caller, close: () => void}} props */
function CallList({ loaded, caller, close }) {
  // The list keeps the Run as it was when it opened. Otherwise a call could appear just before a click on "Select all".
  const [run, setRun] = useState(loaded);
  const [selection, setSelection] = useState(/** @type {string[]} */ ([]));
  const [why, setWhy] = useState("");
  const action = useAction();
  useLayoutEffect(() => () => void setTimeout(restoreFocus), []);
  const waits = heldCalls(run);
  const selected = waits.filter((wait) => selection.includes(keyOfWait(wait)));
  const ordinary = waits.filter((wait) => !wait.unknown);
  const obstacle = whyNotApprove(run, caller);

  /** @param {"approve" | "deny"} operation */
  async function decide(operation) {
    if (selected.length === 0) throw new Error("Select at least one call.");
    if (operation === "approve") {
      const current = await getRun(run.run_id);
      const news = newsSince(run, current, selected);
      if (news) {
        setRun(current);
        document.querySelector("dialog[open]")?.scrollTo(0, 0); // the new message is at the top
        await absorbDoubleClick();
        throw new Error(news);
      }
    }
    notify(await decideEach(run, selected, operation, operation === "deny" ? { why } : {}));
    close();
    refresh();
  }
  /** @param {Wait} wait */
  function toggle(wait) {
    const key = keyOfWait(wait);
    setSelection(selection.includes(key) ? selection.filter((other) => other !== key) : [...selection, key]);
  }
  /** @param {"approve" | "deny"} operation @param {string} verb @param {string} [style] */
  const button = (operation, verb, style) => h("button", {
    type: "button", class: style, "aria-disabled": action.busy, onClick: () => action.run(() => decide(operation)),
  }, `${verb} ${plural(selected.length, "call")}`);
  const label = "Reason to deny (shown to the model)";
  return h("div", { class: "stack" },
    laterMessages(run),
    userMessages(run),
    earlierWrites(run, waits),
    h("div", { class: "row" },
      h("button", { type: "button", class: "small", onClick: () => setSelection([...selected, ...ordinary].map(keyOfWait)) }, "Select all"),
      h("button", { type: "button", class: "small", onClick: () => setSelection([]) }, "Select none")),
    ordinary.length < waits.length && h("p", { class: "muted" },
      `"Select all" skips ${plural(waits.length - ordinary.length, "call")}, because an earlier call of the same tool got no response.`),
    h("ul", { class: "list calls", "aria-label": "Calls" }, waits.map((wait, i) => h("li", { key: keyOfWait(wait), class: "stack" },
      h("label", { class: "check" },
        h("input", { type: "checkbox", checked: selected.includes(wait), onChange: () => toggle(wait) }),
        `${i + 1}. `, code(wait.name), " ", statusBadge(wait.class ?? "approval")),
      wait.origin && h("a", { href: runLink(wait.origin.run_id) }, "From the sub-agent ", text(wait.origin.agent)),
      repeatWarning(run, wait), heldCall(wait), whyHeld(wait)))),
    h("div", { class: "stack bulk-decision" },
      errorBox(action.error),
      obstacle && h("p", { class: "muted" }, obstacle, " You can deny the calls."),
      h("div", { class: "row" },
        h("input", { class: "grow", "aria-label": label, placeholder: label, onInput: (/** @type {Event} */ event) => setWhy(valueOf(event)) }),
        !obstacle && button("approve", "Approve", "primary"),
        button("deny", "Deny"))));
}

/** Moves the focus to the page if the list's opener has disappeared together with the calls. */
function restoreFocus() {
  if (document.activeElement === document.body) focusTitle();
}
