// The messages that are being sent, each with its progress and a button to cancel it.
import { refresh, useEvent, useNow } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { text } from "../ui/text.js";

/** @import { Transfer } from "../api.js" */
/** @import { Unsent } from "../unsaved.js" */
/** @import { Message } from "./composer.js" */

/**
 * @typedef {object} Sending
 * @property {Unsent} place The composer that shows it. The user may leave its conversation and return.
 * @property {Message} message @property {AbortController} controller @property {boolean} isShown
 * @property {number} fraction The part that has left the browser, from 0 to 1. @property {number} movedAt When it last grew.
 */

/** @type {Set<Sending>} */
const inFlight = new Set();

// A message without files usually arrives at once, and showing it for a moment would only flicker.
const textDelayMS = 1000;

// After a 408, Chromium silently repeats the upload on each idle connection. That can take minutes, and reports no progress.
const stallMS = 10_000;

const announce = () => dispatchEvent(new Event("sending"));

/**
 * Shows a message above a composer until send has finished.
 * @param {Unsent} place @param {Message} message @param {(transfer: Transfer) => Promise<unknown>} send
 * @param {() => void} [onUploaded] Is called once the whole message has left the browser.
 */
export async function showWhileSending(place, message, send, onUploaded) {
  const controller = new AbortController();
  /** @type {Sending} */
  const sending = { place, message, controller, isShown: message.attachments.length > 0, fraction: 0, movedAt: Date.now() };
  /** @param {Partial<Sending>} changes */
  function update(changes) {
    Object.assign(sending, changes);
    announce();
  }
  /** @param {number} fraction */
  function onProgress(fraction) {
    if (fraction === 1) onUploaded?.();
    update({ fraction, movedAt: Date.now() });
  }
  const timer = setTimeout(update, textDelayMS, { isShown: true });
  inFlight.add(sending);
  announce();
  try {
    await send({ signal: controller.signal, onProgress });
  } catch (error) {
    if (!controller.signal.aborted) throw error;
    refresh();
    // The runtime ignores an incomplete request, so an early cancellation needs no explanation.
    const doubt = "The message had already left this device, so it may have arrived. If it does not appear, send it again.";
    throw new Error(sending.fraction < 1 ? "" : doubt, { cause: error });
  } finally {
    clearTimeout(timer);
    inFlight.delete(sending);
    announce();
  }
}

/** @param {{place: Unsent, onCancel: () => void}} props */
export function SendingMessages({ place, onCancel }) {
  const [, setVersion] = useState(0);
  useEvent("sending", () => setVersion((n) => n + 1));
  const shown = [...inFlight].filter((one) => one.place === place && one.isShown);
  const now = useNow(shown.length > 0 ? 1000 : 0);
  return shown.map((one) => card(one, now, onCancel));
}

/** @param {Sending} sending @param {number} now @param {() => void} onCancel */
function card({ message, fraction, movedAt, controller }, now, onCancel) {
  const isStalled = fraction < 1 && now - movedAt > stallMS;
  const names = message.attachments.map(({ name }) => name || "A file");
  function cancel() {
    controller.abort();
    onCancel();
  }
  return h("div", { class: "sending", role: "group", "aria-label": "Message being sent" },
    h("p", { class: "verbatim" }, text(message.input.slice(0, 500))),
    names.length > 0 && h("p", { class: "truncate muted" }, text(names.join(", "))),
    isStalled && h("p", { role: "status" }, "The upload is not moving. Your connection may be down or too slow."),
    h("div", { class: "row" },
      h("progress", { value: fraction, "aria-label": "Upload" }),
      h("span", { class: "muted" }, fraction < 1 ? `Sending, ${Math.floor(fraction * 100)}%` : "Finishing"),
      h("button", { type: "button", "aria-label": "Cancel sending", onClick: cancel }, "Cancel")));
}
