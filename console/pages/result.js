// The result of the user's last action. The console shows only one, so an old success never stands beside a new failure.
import { isUnreachable, messageOf } from "./api.js";

/**
 * @typedef {object} Result
 * @property {string} message It is empty if there is nothing to show.
 * @property {"success" | "warning" | "failure"} [kind] A failure is an action that has thrown an error.
 * @property {object} [place] The form or row that shows the result. Without one, the bar at the bottom of the window does.
 * @property {string} [route] The route that was open when the result arrived.
 */

/** @type {Result} */
let last = { message: "" };

export const lastResult = () => last;

/**
 * Shows a result instead of the last one. If two actions overlap and one fails, the other's success does not hide that.
 * @param {Result} result
 */
export function showResult(result) {
  if (result.kind === "success" && last.kind === "failure") return;
  last = { ...result, route: location.hash };
  dispatchEvent(new Event("result"));
}

// A click this soon after a decision was probably aimed at the same button.
const repeatMS = 3000;

/**
 * Reports a click that a guarded button has ignored. If it merely repeats one that has succeeded, that confirmation stays.
 * @param {number} decidedAt When a guarded button last accepted a click, by performance.now.
 */
export function reportIgnoredClick(decidedAt) {
  const isRepeat = last.kind === "success" && !last.place && performance.now() - decidedAt < repeatMS;
  const note = "Your next click was ignored, because the buttons had just moved.";
  if (!isRepeat) showResult({ kind: "warning", message: "Nothing was decided, because the button had just appeared or moved. Check the request, and decide again." });
  else if (!last.message.endsWith(note)) showResult({ kind: "success", message: `${last.message} ${note}`.trim() });
}

export const clearResult = () => showResult({ message: "" });

/**
 * Returns the message for a failed action. The connection's banner disappears once the runtime responds again, so without
 * this message the user would assume that a lost request had been repeated.
 * @param {unknown} error
 */
export const failureOf = (error) => (isUnreachable(error) ? "Your last action got no response. Check whether it took effect, and repeat it if not." : messageOf(error));
