// A card for each decision that a Run waits for.
import { getRun, messageOf, path, post, statusOf } from "../api.js";
import { authorize } from "../consent.js";
import { refresh } from "../hooks.js";
import { h, useId, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { runLink } from "../router.js";
import { Button, Form, field, notify, valueOf } from "../ui/controls.js";
import { errorBox, focusTitle } from "../ui/layout.js";
import { badge, statusBadge } from "../ui/status.js";
import { RelativeTime, code, escapeJSON, facts, text } from "../ui/text.js";
import { absorbDoubleClick, earlierWrites, laterMessages, newsSince, quote, repeatWarning, userMessages } from "./briefing.js";
import { Bulk } from "./bulk.js";
import { answerForm } from "./elicitation.js";
import { Evidence } from "./evidence.js";
import { heldCall, isOwn, keyOfWait, whyHeld, whyNotApprove } from "./held.js";
import { isForClient } from "./trace.js";

/** @typedef {(operation: string, body: object, confirmation: string, edited?: string) => Promise<void>} Decide */
/** @typedef {{run: Run, wait: Wait, caller: Caller, inChat?: boolean}} Props */

/**
 * Reports whether the caller can act on a wait. Only a Run's owner can authorize a server.
 * @param {Summary} run @param {string | undefined} reason @param {Caller} caller
 */
export const canDecide = (run, reason, caller) => reason !== "authorization" || isOwn(run, caller);

/**
 * Returns a card for each of some waits of a Run. If several are approvals, it also offers to decide those together.
 * The key keeps a card's input across reloads, and discards it if the request changes.
 * @param {Run} run @param {Wait[]} waits @param {Caller} caller
 * @param {boolean} [inChat] The cards follow the conversation's messages, so they do not repeat them.
 */
export function waitCards(run, waits, caller, inChat) {
  const held = waits.filter((wait) => wait.reason === "approval");
  const cards = waits.map((wait) => h(WaitCard, { key: run.run_id + keyOfWait(wait), run, wait, caller, inChat }));
  const bulk = held.length > 1 ? [h(Bulk, { key: run.run_id, run, caller })] : [];
  return inChat ? [...cards, ...bulk] : [...bulk, ...cards]; // a chat is scrolled to its end
}

/** @param {Props} props */
function WaitCard({ run: loaded, wait, caller, inChat }) {
  // An approval that is stopped has read a newer Run. The card shows that one until the page has loaded the Run again.
  const [stopped, setStopped] = useState({ replaces: /** @type {Run | undefined} */ (undefined), run: loaded, reason: "" });
  const run = stopped.replaces === loaded ? stopped.run : loaded;
  const id = useId();
  const ref = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => {
    const card = ref.current;
    return () => {
      if (!card?.contains(document.activeElement)) return;
      const next = card.nextElementSibling?.closest("article")?.querySelector("h2");
      const composer = card.closest(".thread")?.querySelector(".composer textarea");
      if (next) next.focus();
      else if (composer instanceof HTMLElement) composer.focus();
      else focusTitle();
    };
  }, []);
  // A queued message is not a record of this Run, so the API's check of seen cannot detect it.
  async function hasNews() {
    const current = await getRun(run.run_id);
    const reason = newsSince(run, current, [wait]);
    setStopped({ replaces: reason ? loaded : undefined, run: { ...current, seq: run.seq }, reason });
    if (reason) await absorbDoubleClick();
    return reason !== "";
  }
  /** @type {Decide} */
  async function decide(operation, body, confirmation, edited) {
    const json = JSON.stringify({ call_id: wait.call_id, seen: run.seq, ...body });
    try {
      if (operation === "approve" && await hasNews()) return;
      // Edited arguments are sent as typed, because parsing them would round large numbers.
      await post(path`/runs/${run.run_id}/${operation}`, edited ? `${json.slice(0, -1)},"arguments":${edited}}` : json);
      if (!inChat) notify(confirmation);
    } catch (error) {
      if (![404, 409].includes(statusOf(error))) throw error;
      notify(messageOf(error)); // the wait is over, so the card is about to disappear
    }
    refresh();
  }
  // To answer in a chat, the user needs to know who is asking. Only an approval depends on the tool's exact name.
  const isQuestion = inChat && wait.reason === "input" && !isForClient(wait);
  const heading = isQuestion ? h("span", null, "Question from ", text(wait.server || run.spec)) : [
    code(wait.name ?? wait.server),
    wait.reason === "approval" ? statusBadge(wait.class ?? "approval") : badge(isForClient(wait) ? "client tool" : wait.reason, "warn"),
  ];
  return h("article", { ref, class: "panel wait", "aria-labelledby": id },
    h("div", { class: "panel-head" },
      h("h2", { id, class: "row", tabIndex: -1 }, heading),
      facts(wait.origin && h("a", { href: runLink(wait.origin.run_id) }, "From the sub-agent ", text(wait.origin.agent)),
        !inChat && h("a", { href: runLink(run.run_id) }, "Run of ", text(run.spec)), ["expires ", h(RelativeTime, { at: wait.expires_at })])),
    wait.reason === "approval" && h("div", { class: "stack padded news" }, laterMessages(run), repeatWarning(run, wait)),
    h("div", { class: "columns padded" },
      wait.reason === "approval" && h("div", { class: "stack" },
        h("h3", { class: "label" }, "Arguments"), heldCall(wait),
        wait.description && [h("h3", { class: "label" }, "How the tool describes itself"), quote(wait.description)],
        whyHeld(wait), earlierWrites(run, [wait])),
      wait.reason === "input" && answerForm(wait, decide),
      wait.reason === "authorization" && h(Authorization, { run, wait, caller }),
      // The conversation shows neither the steps of a sub-agent nor its words.
      (!inChat || wait.origin) && h("div", { class: "stack" }, !inChat && userMessages(run), wait.reason === "approval" && h(Evidence, { run, wait })),
      wait.reason === "approval" && h(Decision, { run, wait, caller, decide, warning: stopped.reason })));
}

/** @param {Props & {decide: Decide, warning: string}} props */
function Decision({ run, wait, caller, decide, warning }) {
  const [why, setWhy] = useState("");
  const [editing, setEditing] = useState(false);
  const obstacle = whyNotApprove(run, caller);
  const approver = obstacle === "";
  const label = "Reason to deny (shown to the model)";
  return h("div", { class: "stack decision" },
    errorBox(warning),
    !approver && h("p", { class: "muted" }, obstacle, " You can deny it."),
    editing ? h(Editor, { wait, decide, close: () => setEditing(false) }) : h("div", { class: "row" },
      approver && h(Button, { class: "primary", action: () => decide("approve", {}, `${wait.name} is approved.`) }, "Approve"),
      approver && h("button", { type: "button", onClick: () => setEditing(true) }, "Edit"),
      h("input", { class: "grow", "aria-label": label, placeholder: label, onInput: (/** @type {Event} */ event) => setWhy(valueOf(event)) }),
      h(Button, { action: () => decide("deny", { why }, `${wait.name} is denied.`) }, "Deny")));
}

/** @param {{wait: Wait, decide: Decide, close: () => void}} props */
function Editor({ wait, decide, close }) {
  const ref = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
  useLayoutEffect(() => ref.current?.focus(), []);
  const original = escapeJSON(wait.arguments ?? "{}");
  /** @param {Record<string, string>} values */
  async function submit({ edited }) {
    try {
      JSON.parse(edited);
    } catch (error) {
      throw new Error(`The arguments are not valid JSON: ${messageOf(error)}`, { cause: error });
    }
    if (!edited.trim().startsWith("{")) throw new Error("The arguments must be a JSON object.");
    if (edited === original) await decide("approve", {}, `${wait.name} is approved.`);
    else await decide("approve", {}, `${wait.name} is approved with your edit.`, edited);
  }
  return h(Form, { submit, label: "Approve with these arguments", extra: h("button", { type: "button", onClick: close }, "Cancel") },
    field("Edited arguments", h("textarea", {
      ref, name: "edited", class: "code", spellcheck: false, rows: Math.min(original.split("\n").length + 1, 16), defaultValue: original,
    }), "They are checked again, and the model receives the edit."));
}

/** @param {Props} props */
function Authorization({ run, wait, caller }) {
  async function action() {
    if (await authorize(run.spec, [wait.origin?.agent, wait.server].filter(Boolean).join("/"), run.run_id)) return;
    notify(`${wait.server} is already authorized.`);
    refresh();
  }
  return h("div", { class: "stack" }, h("p", null, text(wait.because)),
    h("p", { class: "muted" }, isOwn(run, caller) ? h(Button, { class: "primary", action }, "Authorize") : "Only the Run's owner can authorize the server."));
}
