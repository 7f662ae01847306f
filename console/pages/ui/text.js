// Displays untrusted text. Invisible and bidirectional control characters become code points.
import { inexact, invisible, rightToLeft } from "../characters.js";
import { relative, timestamp, zonedTimestamp } from "../format.js";
import { useNow } from "../hooks.js";
import { h } from "../lib/preact.js";

/** @param {string} character */
const codePoint = (character) => "U+" + (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");

/** @param {string} name The code point or the escape of a hidden character. */
export const marker = (name) => h("span", { class: "invisible", dir: "ltr" }, name);

/** @param {string} value @param {RegExp} hidden */
function reveal(value, hidden) {
  return h("bdi", null, value.split(hidden).map((part, i) => (i % 2 ? marker(codePoint(part)) : part)));
}

/** @param {string} [value] */
export const text = (value = "") => reveal(String(value).replaceAll("\r\n", "\n"), invisible);

/**
 * Is like text, for values in which every character matters.
 * @param {string} [value]
 */
export const exact = (value = "") => reveal(String(value), inexact);

const rightToLeftLine = new RegExp(`(?<=^|\n)(${rightToLeft.source}[^\n]*)`, "u");

/**
 * Is like exact, for a text of several lines. In an English text, a line that starts in Arabic gets its own direction.
 * @param {string} value
 */
export function exactLines(value) {
  const firstLetter = /\p{L}/u.exec(value)?.[0] ?? "";
  if (rightToLeft.test(firstLetter)) return exact(value);
  return value.split(rightToLeftLine).map((part, i) => (i % 2 ? exact(part) : exact(part).props.children));
}

/**
 * Is like text, for places that accept only a string.
 * @param {string} value
 */
export const plain = (value) => String(value).replace(invisible, (character) => `[${codePoint(character)}]`);

/** @param {string} [value] */
export const code = (value) => h("code", null, exact(value));

/**
 * Returns preformatted text that the keyboard can scroll.
 * @param {string} value @param {string} label @param {(value: string) => Children} [show]
 */
export const block = (value, label, show = text) => h("pre", { class: "block", tabIndex: 0, role: "group", "aria-label": plain(label) }, show(value));

/** @type {Record<string, string>} */
const diffStyles = { "+": "added", "-": "removed" };

/** @param {string} diff */
export const diffLines = (diff) => diff.trimEnd().split("\n").map((line) => h("span", { class: `diff-line ${diffStyles[line[0]] ?? ""}` }, exact(line)));

/**
 * Returns a line of short facts, without the absent ones.
 * @param {...Children} items
 */
export const facts = (...items) => h("p", { class: "facts" }, items.map((item) => (item ? h("span", null, item) : null)));

/** @param {string} at */
export const time = (at) => h("time", { dateTime: at, title: new Date(at).toString() }, timestamp(at));

/** @param {string} at @param {string} [zone] */
export const zonedTime = (at, zone) => h("time", { dateTime: at, title: new Date(at).toString() }, zonedTimestamp(at, zone));

/** @param {{at: string, isPast?: boolean}} props With isPast, a browser whose clock is behind does not show a time in the future. */
export function RelativeTime({ at, isPast }) {
  const ms = Date.parse(at) - useNow(5000);
  return h("time", { dateTime: at, title: new Date(at).toString() }, relative(isPast ? Math.min(ms, -1000) : ms));
}
