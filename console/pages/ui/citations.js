// Keeps a model's citations distinct, and their sources visible. Standard Markdown shows "25[1]" as "251", reads "[1][2]" as
// one link "1" that opens source 2, and hides definitions such as "[^1]: Handbook.pdf (page 12)".
import { Tokenizer } from "../lib/marked.js";

/** @typedef {ConstructorParameters<typeof import("../lib/marked.js").Marked<string, string>>[0]} Extension */

// The label of a citation is a number, or the name of a footnote.
const label = String.raw`\p{Nd}{1,9}|\^[^\s\[\]]{1,100}`;
const wholeLabel = new RegExp(`^(?:${label})$`, "u");
const marker = new RegExp(String.raw`^\[(${label})\](?:\[([^\[\]]{0,999})\])?`, "u");
const numberPair = /^\[(\p{Nd}{1,9})\]\[(\p{Nd}{1,9})\](?![[(])/u;
const beforeWord = /(^\s?|[#(]|[\p{L}\p{M},:]\s)$/u;

/** @param {string} text */
const textToken = (text) => ({ type: /** @type {const} */ ("text"), raw: text, text });

/** @type {Extension} */
export const citations = {
  extensions: [{
    // In "PR [42][1]", the number is the text of an ordinary link, because it is a word of its sentence and no source has
    // that label. In "days[9][2]", it is a citation whose source is missing. Unlike reflink, an extension gets the preceding text.
    name: "linkedNumber",
    level: "inline",
    tokenizer(source, preceding) {
      const [, first, second] = numberPair.exec(source) ?? [];
      const { links } = this.lexer.tokens;
      if (!first || links[first] || !links[second]) return undefined;
      if (!beforeWord.test(preceding.at(-1)?.raw.slice(-4) ?? "")) return undefined;
      return Tokenizer.prototype.reflink.call(this.lexer.options.tokenizer, source, links);
    },
  }],
  tokenizer: {
    reflink(source, links) {
      const [, first, second] = marker.exec(source) ?? [];
      if (!first) return false;
      // In "[482][pr]" and "[2024][1]", the number is the text of an ordinary link.
      const isText = /^\d{3}/.test(first) && !links[first];
      if (second !== undefined && (isText || !wholeLabel.test(second))) return false;
      const link = Tokenizer.prototype.reflink.call(this, `[${first}]`, links);
      if (link?.type !== "link") return link;
      // "[1][1]" is the long form of one link, whose text equals its label.
      const raw = second === first ? link.raw.repeat(2) : link.raw;
      return { ...link, raw, tokens: [textToken(link.raw)] };
    },
  },
  renderer: {
    def({ tag, href, title, raw }) {
      if (!wholeLabel.test(tag) || /^data:/i.test(href)) return "";
      const start = raw.indexOf("]:") + "]:".length;
      const name = this.text(textToken(raw.slice(0, start)));
      // A short footnote, such as "[Handbook](https://…)", has the syntax of a definition but no address.
      if (!/^(https?:|mailto:|sandbox:|\/)/i.test(href)) {
        const note = this.options.tokenizer?.lexer.inlineTokens(raw.slice(start).trim()) ?? [];
        return `<p>${name} ${this.parser.parseInline(note)}</p>`;
      }
      const link = this.link({ type: "link", raw, href, text: href, tokens: [textToken(href)] });
      return `<p>${name} ${link}${title ? this.text(textToken(` (${title})`)) : ""}</p>`;
    },
  },
};

/**
 * Returns the text beside a link, also if the link is emphasized.
 * @param {Element} element @param {"previousSibling" | "nextSibling"} side @returns {string}
 */
function textBeside(element, side) {
  const parent = element.parentElement;
  if (!element[side] && parent?.matches("del, em, strong")) return textBeside(parent, side);
  return element[side]?.textContent ?? "";
}

/**
 * Reports whether a node is a link to another address, without brackets. Editors export a link with mixed formatting as
 * several links to the same address, which must still read as one.
 * @param {Node | null} node @param {Element} link
 */
function isOtherLink(node, link) {
  if (!(node instanceof HTMLAnchorElement)) return false;
  return node.getAttribute("href") !== link.getAttribute("href") && /^[^[]/.test(node.textContent ?? "");
}

/**
 * Reports whether a link's text would read as a part of what is beside it, as in "EUR 150[2](…)" or "[FAQ](…)[Terms](…)".
 * @param {Element} link
 */
export function needsBrackets(link) {
  const own = link.textContent ?? "";
  if (!own || own.startsWith("[")) return false;
  if (isOtherLink(link.previousSibling, link) || isOtherLink(link.nextSibling, link)) return true;
  const before = textBeside(link, "previousSibling").slice(-4);
  // A long number is a year or an ID, as in "RFC[9110](…)". In Chinese and Japanese, no space precedes it.
  const isCitation = /^\^?\p{Nd}[\p{Nd}, –-]*$/u.test(own) && !/\p{Nd}{4}/u.test(own);
  if (!isCitation) return /^\p{Nd}/u.test(own) && /\p{Nd}[.,]?$/u.test(before);
  return /(\p{Nd}[\s\p{Sc}]{1,2}|[\p{L}\p{N}\p{Pe}\p{Pf}.,%。])$/u.test(before) || /^[.,]?\p{Nd}/u.test(textBeside(link, "nextSibling"));
}
