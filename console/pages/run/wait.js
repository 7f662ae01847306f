// A card for each decision that a Run waits for.
import { authorize } from "../consent.js";
import { refresh } from "../hooks.js";
import { h, useId, useLayoutEffect, useRef } from "../lib/preact.js";
import { Button, notify, warn } from "../ui/controls.js";
import { focusTitle } from "../ui/layout.js";
import { rememberName } from "../ui/person.js";
import { badge } from "../ui/status.js";
import { RelativeTime, code, facts, text } from "../ui/text.js";
import { Approval } from "./approval.js";
import { userMessages } from "./briefing.js";
import { Bulk } from "./bulk.js";
import { argumentsNote } from "./calls.js";
import { reportTooLate, sendDecision } from "./decide.js";
import { AnswerForm } from "./elicitation.js";
import { isOwn, keyOfRequest, linkIfReadable, originLink, toolOf } from "./held.js";
import { useRecent } from "./recent.js";
import { hasLostSeries } from "./seriesends.js";
import { isForClient } from "./trace.js";
import { useVanishingNotice } from "./vanished.js";

/** @import { Decision } from "./decide.js" */

/**
 * @typedef {(decision: Decision, confirmation: string, prepare?: () => Promise<Decision | null>) => Promise<boolean>} Decide
 *   prepare, if set, returns the decision to send instead, or null to send none. The result is whether the wait has ended.
 */
/** @typedef {{run: Run, wait: Wait, caller: Caller, inChat?: boolean}} Props */

/**
 * Reports whether the caller can act on a wait. Only a Run's owner can authorize a server.
 * @param {Summary} run @param {string | undefined} reason @param {Caller} caller
 */
export const canDecide = (run, reason, caller) => reason !== "authorization" || isOwn(run, caller);

/**
 * Returns a card for each of some waits of a Run. If several are approvals, it also offers to decide those together.
 * @param {Run} run @param {Wait[]} waits @param {Caller} caller
 * @param {boolean} [inChat] The cards follow the conversation's messages, so they do not repeat them.
 */
export function waitCards(run, waits, caller, inChat) {
  if (run.user_name) rememberName(run.scope, run.user_name);
  const held = waits.filter((wait) => wait.reason === "approval");
  const cards = waits.map((wait) => h(WaitCard, { key: keyOfRequest(run, wait), run, wait, caller, inChat }));
  const bulk = held.length > 0 ? [h(Bulk, { key: run.run_id, run, caller })] : [];
  return inChat ? [...cards, ...bulk] : [...bulk, ...cards]; // a chat is scrolled to its end
}

/** @param {Props} props */
function WaitCard({ run, wait, caller, inChat }) {
  const id = useId();
  const recent = useRecent(run, wait);
  const markInUse = useVanishingNotice({ run, wait, caller, inChat });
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
  // The agent may make the very same request again right after a decision. The card then stays, and must start afresh.
  const body = useRef({ key: 0, decidedExpiry: "" }).current;
  if (body.decidedExpiry && body.decidedExpiry !== wait.expires_at) Object.assign(body, { key: body.key + 1, decidedExpiry: "" });
  const { key } = body;
  /** @type {Decide} */
  async function decide(chosen, confirmation, prepare) {
    const decision = prepare ? await prepare() : chosen;
    if (!decision) return false;
    await sendDecision(run, wait, caller, decision).then((putOff) => {
      body.decidedExpiry = wait.expires_at;
      const call = wait.reason === "approval" ? argumentsNote(decision.edited ?? wait.arguments) : "";
      if (putOff) warn(putOff + call);
      else notify(inChat ? "" : confirmation + call); // a chat shows the decision itself, but the error of an earlier attempt must disappear
    }, reportTooLate);
    refresh();
    return true;
  }
  // An editor takes the focus when it opens, so its card is in use before the user has typed.
  const onFocusIn = (/** @type {Event} */ event) => /** @type {Element} */ (event.target).matches("input, textarea") && markInUse();
  return h("article", { ref, class: "panel wait", "aria-labelledby": id, onInput: markInUse, onFocusIn },
    h("div", { class: "panel-head" },
      h("h2", { id, class: "row", tabIndex: -1 }, heading(run, wait, inChat)),
      facts(originLink(run, wait),
        !inChat && linkIfReadable(run, run.run_id, ["Run of ", text(run.spec)]),
        wait.requested_at && ["requested ", h(RelativeTime, { at: wait.requested_at, isPast: true })],
        ["expires ", h(RelativeTime, { at: wait.expires_at })])),
    blockedCalls(run, wait),
    wait.reason === "approval" ? h(Approval, { key, run, wait, caller, inChat, recent, decide }) : h("div", { key, class: "columns padded" },
      wait.reason === "input" && h(AnswerForm, { wait, decide }),
      wait.reason === "authorization" && h(Authorization, { run, wait, caller, decide }),
      !inChat && h("div", { class: "stack" }, userMessages(run))));
}

/**
 * Names the calls that cannot start before a wait has ended, and says what will become of each.
 * @param {Run} run @param {Wait} wait
 */
function blockedCalls(run, { blocks = [] }) {
  /** @param {{name: string, covered?: boolean}} call */
  function stateOf({ name, covered }) {
    if (!covered) return "Already approved, and waiting for this call: ";
    if (hasLostSeries(run, name)) return "Waiting for this call, and then for approval, because their series has ended: ";
    return "Covered by a series, and waiting for this call. If you deny it, the writes among them are not sent: ";
  }
  return [...Map.groupBy(blocks, stateOf)].map(([state, group]) => h("p", { class: "blocked" }, state,
    [...Map.groupBy(group, (call) => call.name)].map(([name, calls], i) => [i > 0 && ", ", calls.length > 1 && `${calls.length} × `, code(name)])));
}

/** @param {Run} run @param {Wait} wait @param {boolean} [inChat] */
function heading(run, wait, inChat) {
  if (wait.reason === "approval") return toolOf(wait);
  if (wait.deniable) return h("span", null, "Connect ", text(wait.server), "?");
  // To answer in a chat, the user needs to know who is asking. Only an approval depends on the tool's exact name.
  const isQuestion = inChat && wait.reason === "input" && !isForClient(wait);
  if (isQuestion) return h("span", null, "Question from ", text(wait.server || run.spec));
  return [code(wait.name ?? wait.server), badge(isForClient(wait) ? "client tool" : wait.reason, "warn")];
}

/** @param {Props & {decide: Decide}} props */
function Authorization({ run, wait, caller, decide }) {
  const state = wait.deniable ? "connected" : "authorized";
  async function action() {
    if (await authorize(run.spec, [wait.origin?.agent, wait.server].filter(Boolean).join("/"), run.run_id, state)) return;
    notify(`${wait.server} is already ${state}.`);
    refresh();
  }
  if (wait.deniable && isOwn(run, caller)) {
    return h("div", { class: "stack" },
      h("p", null, "The agent would like to use ", text(wait.server), " with your account. You log in there, and then return to this page."),
      h("div", { class: "row" },
        h(Button, { class: "primary", isGuarded: true, action }, "Connect"),
        h(Button, { isGuarded: true, action: () => decide({ operation: "deny" }, `The agent continues without ${wait.server}.`) }, "Not now")));
  }
  return h("div", { class: "stack" }, h("p", null, text(wait.because)),
    h("p", { class: "muted" }, isOwn(run, caller) ? h(Button, { class: "primary", isGuarded: true, action }, "Authorize") : "Only the Run's owner can authorize the server."));
}
