// Divides Markdown that is still streaming into blocks that can be parsed separately, so that a delta costs the same however
// long the text has become.
import { parser } from "./syntax.js";

// Text that arrives later can change the last block, and can join it to the one before: "2" is a paragraph until it becomes
// "2. Pay", which continues a list.
export const openBlocks = 2;

/**
 * Divides a text at each blank line between two top-level blocks. A formula has no blank line, so none is divided.
 * @param {string} source Its lines must end in "\n".
 */
export function splitBlocks(source) {
  const blocks = [];
  let start = 0;
  let position = 0;
  for (const { type, raw } of lex(source)) {
    if (!source.startsWith(raw, position)) break; // the lexer has dropped or changed some text, so the rest stays together
    if (type !== "space" && /\n[ \t]*\n$/.test(source.slice(Math.max(start, position - 100), position))) {
      blocks.push(source.slice(start, position));
      start = position;
    }
    position += raw.length;
  }
  return [...blocks, source.slice(start)];
}

/** @param {string} source */
function lex(source) {
  try {
    return parser.lexer(source);
  } catch {
    return []; // extreme nesting overflows the stack
  }
}
