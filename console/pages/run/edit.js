// The form in which an approver changes the arguments of a held call. A string gets a text field, so that a mail's body has
// its lines. Everything else is edited as JSON.
import { messageOf } from "../api.js";
import { decodeEscapes, escapeJSON, inexact } from "../characters.js";
import { joinMembers, splitMembers } from "../exact.js";
import { h, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { Form, field, valueOf } from "../ui/controls.js";
import { code } from "../ui/text.js";

/** @import { Decide } from "./wait.js" */

/** @typedef {{index: number, name: string, value: string, newline: string}} TextMember index is its position in the arguments. */

const maxFields = 20;

/**
 * Returns the members that a text field can hold. Such a field hides invisible characters, and turns every line ending
 * into "\n". So a string is left out if it has such characters, or more than one kind of line ending.
 * @param {string[]} members
 * @returns {TextMember[]}
 */
function textMembers(members) {
  return members.flatMap((member, index) => {
    const [[name, parsed]] = Object.entries(JSON.parse(`{${member}}`));
    if (typeof parsed !== "string") return [];
    const newline = parsed.includes("\r\n") ? "\r\n" : "\n";
    const value = parsed.replaceAll(newline, "\n");
    const isExact = value.search(inexact) < 0 && value.replaceAll("\n", newline) === parsed;
    return isExact ? [{ index, name, value, newline }] : [];
  }).slice(0, maxFields);
}

/** @param {string} value */
const rowsFor = (value) => Math.min(value.split("\n").length + Math.floor(value.length / 80), 16);

/** @param {string} json */
function checkIsObject(json) {
  try {
    JSON.parse(json);
  } catch (error) {
    throw new Error(`The arguments are not valid JSON: ${messageOf(error)}`, { cause: error });
  }
  if (!json.trim().startsWith("{")) throw new Error("The arguments must be a JSON object.");
}

/** @param {{wait: Wait, decide: Decide, close: () => void}} props */
export function Editor({ wait, decide, close }) {
  const original = escapeJSON(decodeEscapes(wait.arguments ?? "{}"));
  const members = splitMembers(original);
  const texts = textMembers(members);
  const [typed, setTyped] = useState(/** @type {Record<number, string>} */ ({}));
  const [asJSON, setAsJSON] = useState(texts.length === 0);
  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  useLayoutEffect(() => ref.current?.querySelector("textarea")?.focus(), [asJSON]);

  // Parsing would round a large number, so a member that was not changed keeps its text.
  function withTyped() {
    const changed = texts.filter(({ index, value }) => index in typed && typed[index] !== value);
    if (changed.length === 0) return original;
    const edited = [...members];
    for (const { index, name, newline } of changed) {
      edited[index] = `${JSON.stringify(name)}:${JSON.stringify(typed[index].replaceAll("\n", newline))}`;
    }
    return escapeJSON(joinMembers(edited));
  }
  /** @param {Record<string, string>} values */
  async function submit(values) {
    const edited = asJSON ? values.edited : withTyped();
    checkIsObject(edited);
    if (edited === original) await decide("approve", {}, `${wait.name} is approved.`);
    else await decide("approve", {}, `${wait.name} is approved with your edit.`, edited);
  }
  /** @param {TextMember} member */
  const textField = ({ index, name, value }) => field(code(name), h("textarea", {
    dir: "auto", rows: rowsFor(value), value: typed[index] ?? value,
    onInput: (/** @type {Event} */ event) => setTyped({ ...typed, [index]: valueOf(event) }),
  }));
  const jsonField = () => field("Edited arguments", h("textarea", {
    name: "edited", class: "code", spellcheck: false, rows: rowsFor(original + "\n"), defaultValue: withTyped(),
  }));
  const extra = [
    !asJSON && h("button", { type: "button", onClick: () => setAsJSON(true) }, "Edit as JSON"),
    h("button", { type: "button", onClick: close }, "Cancel"),
  ];
  const hasOthers = !asJSON && texts.length < members.length;
  return h(Form, { submit, label: "Approve with these arguments", extra },
    h("div", { ref, key: String(asJSON), class: "stack" }, asJSON ? jsonField() : texts.map(textField)),
    h("p", { class: "muted" }, hasOthers && "The other arguments stay as they are above. ", "The call is checked again, and the model receives the edit."));
}
