// The form in which an approver changes the arguments of a held call. A string gets a text field, so that a mail's body has
// its lines, and so does a number. Everything else is edited as JSON.
import { messageOf } from "../api.js";
import { decodeEscapes, escapeJSON, inexact } from "../characters.js";
import { joinMembers, splitMembers } from "../exact.js";
import { h, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { Button, Form, field, valueOf } from "../ui/controls.js";
import { code } from "../ui/text.js";
import { useUnsavedEdits } from "../unsaved.js";

/** @import { Decide } from "./wait.js" */

/**
 * @typedef {object} TextMember
 * @property {number} index Its position in the arguments. @property {string} name @property {string} value
 * @property {string} [newline] The line ending of a string. A number has none, and its value is its JSON.
 */

const maxFields = 20;
const jsonNumber = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;

/**
 * Returns the members that a text field can hold. Such a field hides invisible characters, and turns every line ending
 * into "\n". So a string is left out if it has such characters, or more than one kind of line ending.
 * @param {string[]} members
 * @returns {TextMember[]}
 */
function textMembers(members) {
  return members.flatMap((member, index) => {
    const [[name, parsed]] = Object.entries(JSON.parse(`{${member}}`));
    if (typeof parsed === "number") return [{ index, name, value: member.slice(member.lastIndexOf(":") + 1) }];
    if (typeof parsed !== "string") return [];
    const newline = parsed.includes("\r\n") ? "\r\n" : "\n";
    const value = parsed.replaceAll(newline, "\n");
    const isExact = value.search(inexact) < 0 && value.replaceAll("\n", newline) === parsed;
    return isExact ? [{ index, name, value, newline }] : [];
  }).slice(0, maxFields);
}

/** @param {string} value */
const rowsFor = (value) => Math.min(value.split("\n").length + Math.floor(value.length / 80), 16);

/**
 * Returns the JSON of what the approver has typed for a member.
 * @param {TextMember} member @param {string} typed
 */
function encode({ name, newline }, typed) {
  if (newline) return JSON.stringify(typed.replaceAll("\n", newline));
  if (!jsonNumber.test(typed.trim())) throw new Error(`${name} must be a number, such as 15 or 12.5.`);
  return typed.trim();
}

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
  const [json, setJSON] = useState(texts.length === 0 ? original : null); // the initial text of the field for JSON
  const asJSON = json !== null;
  const { markEdited, markSaved } = useUnsavedEdits();
  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  useLayoutEffect(() => /** @type {HTMLElement | undefined} */ (ref.current?.querySelector("textarea, input"))?.focus(), [asJSON]);

  // Parsing would round a large number, so a member that was not changed keeps its text.
  function withTyped() {
    const changed = texts.filter(({ index, value }) => index in typed && typed[index] !== value);
    if (changed.length === 0) return original;
    const edited = [...members];
    for (const member of changed) edited[member.index] = `${JSON.stringify(member.name)}:${encode(member, typed[member.index])}`;
    return escapeJSON(joinMembers(edited));
  }
  /** @param {Record<string, string>} values */
  async function submit(values) {
    const edited = asJSON ? values.edited : withTyped();
    checkIsObject(edited);
    const hasEnded = edited === original ? await decide({ operation: "approve" }, `${wait.name} is approved.`)
      : await decide({ operation: "approve", edited }, `${wait.name} is approved with your edit.`);
    if (hasEnded) markSaved();
  }
  /** @param {TextMember} member */
  const textField = ({ index, name, value, newline }) => field(code(name), h(newline ? "textarea" : "input", {
    // An input of the type "number" would round a large one.
    ...(newline ? { dir: "auto", rows: rowsFor(value) } : { inputMode: "decimal", autocomplete: "off" }),
    value: typed[index] ?? value,
    onInput: (/** @type {Event} */ event) => setTyped({ ...typed, [index]: valueOf(event) }),
  }));
  const jsonField = () => field("Edited arguments", h("textarea", {
    name: "edited", class: "code", spellcheck: false, rows: rowsFor(original + "\n"), defaultValue: json ?? "",
  }));
  const extra = [
    !asJSON && h(Button, { action: async () => setJSON(withTyped()) }, "Edit as JSON"),
    h("button", { type: "button", onClick: close }, "Cancel"),
  ];
  const hasOthers = !asJSON && texts.length < members.length;
  return h(Form, { submit, label: "Approve with these arguments", isGuarded: true, extra },
    h("div", { ref, key: String(asJSON), class: "stack", onInput: markEdited }, asJSON ? jsonField() : texts.map(textField)),
    h("p", { class: "muted" }, hasOthers && "The other arguments stay as they are above. ", "The call is checked again, and the model receives the edit."));
}
