// The outbox's messages above their composer, each with its progress and a button to cancel it.
import { useEvent, useNow } from "../hooks.js";
import { Fragment, h, useState } from "../lib/preact.js";
import { text } from "../ui/text.js";
import { messagesAt, resume, withdraw } from "./outbox.js";
import { notReceived } from "./waiting.js";

/** @import { Unsent } from "../unsaved.js" */
/** @import { Entry } from "./outbox.js" */

// A message without files usually arrives immediately, and showing it for a moment would only flicker.
const textDelayMS = 1000;

// After a 408, Chromium silently repeats the upload on each idle connection. That can take minutes, and reports no progress.
const stallMS = 10_000;

/**
 * @param {{place: Unsent, onAction: () => void, stop?: () => Promise<unknown>}} props onAction is called when the user selects a
 *   button, which then disappears. stop is set while the agent is working.
 */
export function SendingMessages({ place, onAction, stop }) {
  const [, setVersion] = useState(0);
  useEvent("outbox", () => setVersion((n) => n + 1));
  const messages = messagesAt(place);
  const now = useNow(messages.length > 0 ? textDelayMS / 2 : 0);
  const isShown = messages.some((entry) => entry.fileNames.length > 0 || entry.problem || now - entry.queuedAt >= textDelayMS);
  if (!isShown) return null;
  return h(Fragment, null,
    h("div", { class: "outbox" }, messages.map((entry) => card(entry, now, onAction))),
    stop && notReceived(messages.length, stop));
}

/** @param {Entry} entry */
function stateOf({ isPaused, isPosting, problem, fraction }) {
  if (isPaused) return "Paused";
  if (problem) return "Trying again";
  if (!isPosting) return "Waiting";
  return fraction < 1 ? `Sending, ${Math.floor(fraction * 100)}%` : "Finishing";
}

/** @param {Entry} entry @param {number} now @param {() => void} onAction */
function card(entry, now, onAction) {
  const { key, message, fileNames, fraction, movedAt, isPosting, isPaused, problem } = entry;
  const isStalled = isPosting && !problem && fraction < 1 && now - movedAt > stallMS;
  function cancel() {
    withdraw([entry]);
    onAction();
  }
  function tryAgain() {
    resume(entry);
    onAction();
  }
  return h("div", { key, class: "sending", role: "group", "aria-label": "Message being sent" },
    h("p", { class: "verbatim" }, text(message.input.slice(0, 500))),
    fileNames.length > 0 && h("p", { class: "truncate muted" }, text(fileNames.join(", "))),
    isStalled && h("p", { role: "status" }, "The upload is not moving. Your connection may be down or too slow."),
    problem && h("p", { role: isPaused ? "alert" : "status" }, text(problem)),
    h("div", { class: "row" },
      h("progress", { value: fraction, "aria-label": "Upload" }),
      h("span", { class: "muted" }, stateOf(entry)),
      isPaused && h("button", { type: "button", "aria-label": "Try again to send", onClick: tryAgain }, "Try again"),
      h("button", { type: "button", "aria-label": "Cancel sending", onClick: cancel }, "Cancel")));
}
