// Asks inside a form whether the user accepts a consequence, without discarding what they have typed.
import { h, useState } from "../lib/preact.js";
import { notice } from "./layout.js";
import { text } from "./text.js";

/**
 * Returns a warning with a checkbox, without which its form is not submitted. A new subject clears the checkbox, because
 * the user has accepted only what they saw.
 * @param {string} subject @param {string} warning @param {string} label @param {Children} [details]
 */
export const confirmation = (subject, warning, label, details) => h("div", { key: subject, class: "stack" },
  h("div", { role: "alert" }, notice(text(warning))), details,
  h("label", { class: "check" }, h("input", { type: "checkbox", required: true }), label));

/**
 * Is for a warning that depends on a form's values. The form shows prompt, and continues only if isAccepted returns true for
 * the current warning, which is "" if there is none.
 * @param {string} label @param {string} [initial]
 */
export function useConfirmation(label, initial = "") {
  const [shown, show] = useState(initial);
  /** @param {string} warning */
  function isAccepted(warning) {
    show(warning);
    return warning === "" || warning === shown;
  }
  return { prompt: shown && confirmation(shown, shown, label), isAccepted, clear: () => show("") };
}
