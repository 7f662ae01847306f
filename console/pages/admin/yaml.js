// Writes a Spec or a policy as YAML that the runtime reads back unchanged.
//
// A YAML library would take a JavaScript value, which has already lost large integers and the order of keys such as "2" and "1".
// It would also leave a string without quotes if its own parser reads that as a string, but the runtime's reads 1_000 as a number.
import { parseOrdered } from "../exact.js";
import { fields } from "./specfields.js";

// No parser takes text that starts with a letter for a number or a date. These words are the exceptions.
const keyword = /^(true|false|null|yes|no|on|off|y|n|inf|infinity|nan)$/i;

// The characters that YAML permits only as escapes, or may take for line breaks.
const unprintable = /[\p{Cc}\p{Cs}\u2028\u2029\ufeff\ufffe\uffff]/gu;

/** @param {string} text */
const isPrintable = (text) => text.search(unprintable) < 0;

/** @param {string} text */
function inline(text) {
  const isPlain = /^\p{L}/u.test(text) && !keyword.test(text) && !/:\s|\s#|[:\s]$|<</.test(text) && isPrintable(text);
  return isPlain ? text : JSON.stringify(text).replace(unprintable, (character) => "\\u" + character.charCodeAt(0).toString(16).padStart(4, "0"));
}

/**
 * Writes text of several lines as a block. Its header keeps the white space at both ends, which a prompt often has.
 * @param {string} text @param {string} indent It is two spaces deeper than the text's parent.
 */
function string(text, indent) {
  const body = text.replace(/\n$/, "");
  if (!text.includes("\n") || !body.trim() || !isPrintable(body.replace(/[\n\t]/g, ""))) return inline(text);
  const indentation = /^\s/.test(body) ? "2" : "";
  const finalBreaks = body.endsWith("\n") ? "+" : "";
  // The runtime's parser drops the spaces at the very end of a block, and rejects "|2+" at the end of a document.
  if (text.endsWith(" ") || (indentation && finalBreaks)) return inline(text);
  const header = "|" + indentation + (body === text ? "-" : finalBreaks);
  return [header, ...body.split("\n").map((line) => line && indent + line)].join("\n");
}

/**
 * Returns the members of an object. The API sorts those of a Spec, so this restores the order in which Specs are written.
 * Free-form values, such as schemas, keep their order.
 * @param {Map<string, Ordered>} object @param {string} kind
 */
function membersOf(object, kind) {
  const known = Object.hasOwn(fields, kind) ? fields[kind] : {};
  const order = Object.keys(known);
  /** @param {string} key */
  const rank = (key) => (order.includes(key) ? order.indexOf(key) : order.length);
  return [...object].toSorted(([a], [b]) => rank(a) - rank(b)).map(([key, value]) => ({ key, value, kind: order.includes(key) ? known[key] : "" }));
}

/** @param {Ordered} value */
const isNested = (value) => (value instanceof Map && value.size > 0) || (Array.isArray(value) && value.length > 0);

/**
 * Writes a value. The caller has indented its first line.
 * @param {Ordered} value @param {string} kind @param {string} indent @returns {string}
 */
function write(value, kind, indent) {
  const deeper = indent + "  ";
  if (typeof value === "string") return string(value, indent);
  if (Array.isArray(value)) return value.map((item) => "- " + write(item, kind, deeper)).join("\n" + indent) || "[]";
  if (value instanceof Map) {
    return membersOf(value, kind).map((member) =>
      `${inline(member.key)}:${isNested(member.value) ? "\n" + deeper : " "}${write(member.value, member.kind, deeper)}`).join("\n" + indent) || "{}";
  }
  return value.literal.replace(/^(-?\d+)e/i, "$1.0e"); // without a point, YAML 1.1 reads 1e-7 as a string
}

/** @param {string} json */
export const policyYAML = (json) => write(parseOrdered(json), "", "") + "\n";

/** @param {string} json */
export const specYAML = (json) => write(parseOrdered(json), "Spec", "") + "\n";
