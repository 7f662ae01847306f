// A message that may have arrived can return to its composer, where it joins other text and files. Sent together, they would be
// a new message with a new idempotency key, and the agent could read the returned one twice. This module separates them again.

/** @import { Typed } from "../unsaved.js" */
/** @import { Entry } from "./outbox.js" */

/** @typedef {{typed: Typed, repeats?: Entry}} Piece A part of a composer's content, and the returned message that it equals. */

/** @param {Typed} typed */
export const isBlank = ({ text, files }) => !text.trim() && files.length === 0;

/** @param {Typed} typed */
export const inputOf = ({ text }) => (text.trim() ? text : "See the attachments.");

/**
 * Returns where a text has another as whole lines, or -1. A line that the user has changed is a different message.
 * @param {string} text @param {string} lines
 */
const indexOfLines = (text, lines) => `\n${text}\n`.indexOf(`\n${lines}\n`);

/**
 * Returns one file for each name, or undefined if one is missing. A reload keeps only the names of a message's files.
 * @param {File[]} files @param {string[]} names
 */
function filesNamed(files, names) {
  /** @type {File[]} */
  const found = [];
  for (const name of names) {
    const file = files.find((one) => one.name === name && !found.includes(one));
    if (!file) return undefined;
    found.push(file);
  }
  return found;
}

/**
 * Divides a composer's content into the returned messages that it has unchanged, and the text around them, in the order shown.
 * @param {Typed} typed @param {Entry[]} returned @returns {Piece[]}
 */
export function separate(typed, returned) {
  /** @type {Piece[]} */
  const pieces = [{ typed: { text: typed.text, files: [] } }];
  let otherFiles = typed.files;
  // The longest message comes first, because a shorter one may equal one of its lines.
  for (const entry of returned.toSorted((a, b) => b.message.input.length - a.message.input.length)) {
    const lines = entry.typed?.text ?? "";
    const files = filesNamed(otherFiles, entry.fileNames);
    const position = pieces.findIndex((piece) => !piece.repeats && (!lines || indexOfLines(piece.typed.text, lines) >= 0));
    if (!files || position < 0) continue;
    const { text } = pieces[position].typed;
    const start = lines ? indexOfLines(text, lines) : 0;
    pieces.splice(position, 1,
      { typed: { text: text.slice(0, start).replace(/\n$/, ""), files: [] } },
      { typed: { text: lines, files }, repeats: entry },
      { typed: { text: text.slice(start + lines.length).replace(/^\n/, ""), files: [] } });
    otherFiles = otherFiles.filter((file) => !files.includes(file));
  }
  const withOtherFiles = pieces.findLast((piece) => !piece.repeats && !isBlank(piece.typed)) ?? pieces[pieces.length - 1];
  withOtherFiles.typed.files = otherFiles;
  return pieces.filter((piece) => !isBlank(piece.typed));
}
