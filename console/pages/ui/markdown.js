// Renders untrusted Markdown. There are three independent defenses: the parser treats HTML as
// text, the sanitizer allows only the listed elements, and the Content Security Policy blocks
// inline scripts and other origins.
import { complaintOf } from "../hooks.js";
import DOMPurify from "../lib/dompurify.js";
import { Marked } from "../lib/marked.js";
import { h, useMemo } from "../lib/preact.js";
import { copyButton, notify } from "./controls.js";
import { Formulas } from "./formulas.js";
import { Picture, download, imageTypes } from "./preview.js";
import { plain, text } from "./text.js";

// Longer text is not parsed, because that could block the page.
const maxLength = 100_000;

// Each of the conversation's files that a text shows as an image is a request. Further ones become links.
const maxPictures = 20;

const inlineImage = /^data:image\/(png|jpeg|gif|webp);base64,/;

/**
 * Reports whether the rest of a paragraph starts with an asterisk between two operands, as in "2*3*4" and "2**3 + 4**2".
 * @param {string} rest @param {string} paragraph
 */
const isOperator = (rest, paragraph) => /^\*\*?[a-z\d(]/i.test(rest) && /[a-z\d)]\*?$/i.test(paragraph.slice(-rest.length - 2, -rest.length));

// A tokenizer that returns undefined rejects the syntax, and one that returns false leaves it to the default.
const parser = new Marked({
  breaks: true,
  tokenizer: {
    html: () => undefined,
    tag: () => undefined,
    del: (source) => (source.startsWith("~~") ? false : undefined), // "5~10 mg for 3~4 days" has ranges
    emStrong: (source, paragraph, previous) => (previous && isOperator(source, paragraph) ? undefined : false),
  },
  renderer: { checkbox: ({ checked }) => (checked ? "☑ " : "☐ ") },
});

// The sanitized nodes belong to an inert document, so an image with a remote source is not loaded.
const allowed = {
  ALLOWED_TAGS: "a blockquote br code del em h1 h2 h3 h4 h5 h6 hr img li ol p pre strong table tbody td th thead tr ul".split(" "),
  ALLOWED_ATTR: ["align", "alt", "class", "href", "src", "start"],
  ALLOW_ARIA_ATTR: false,
  ALLOW_DATA_ATTR: false,
};

/** @typedef {import("../run/parts.js").Files} Files */
/** @typedef {{formulas: Formulas, files?: Files, pictures: number}} Context pictures counts the files that are shown so far. */

/**
 * Converts sanitized nodes to virtual nodes, so that streaming text is updated in place.
 * @param {Node} node @param {Context} context @returns {Children}
 */
function convert(node, context) {
  if (node instanceof Text) return convertText(node, context);
  const convertChildren = () => [...node.childNodes].map((child) => convert(child, context));
  if (!(node instanceof Element)) return convertChildren();
  const { href = "", src = "", alt = "", align, start } = Object.fromEntries([...node.attributes].map(({ name, value }) => [name, value]));
  switch (node.localName) {
    case "a":
      return linkTo(urlOf(href, context), convertChildren(), context);
    case "img":
      return image(urlOf(src, context), context.formulas.restore(alt), context);
    case "pre":
      return codeBlock(node, context);
    case "table":
      return h("div", { class: "scroll", tabIndex: 0 }, h("table", null, convertChildren()));
    default:
      // Headings must not change the page's own outline, so only their size shows their level.
      return /^h\d$/.test(node.localName) ? h("h3", { class: node.localName, dir: "auto" }, convertChildren())
        : h(node.localName, { align, start, dir: "auto" }, convertChildren());
  }
}

/** @param {Text} node @param {Context} context */
function convertText({ data, parentElement: parent }, { formulas }) {
  if (!data.trim()) return data;
  // A table's row cannot contain a newline, so models write <br> there. Elsewhere that is text about HTML.
  const lines = parent?.closest("td, th") && !parent.closest("code") ? data.split(/<br ?\/?>/i) : [data];
  return lines.map((line, n) => [
    n > 0 && h("br", null),
    formulas.split(line).map((part, i) => (i % 2 ? h("span", { class: "verbatim" }, text(part)) : text(part).props.children)),
  ]);
}

/**
 * In a URL, what looked like a formula is a pair of escaped brackets.
 * @param {string} parsed @param {Context} context
 */
const urlOf = (parsed, { formulas }) => formulas.restore(parsed).replace(/\\([()[\]])/g, "$1");

/** @param {string} url @param {Context} context */
function fileAt(url, { files }) {
  try {
    return files?.find(decodeURIComponent(url).normalize()) ?? files?.find(url);
  } catch {
    return undefined; // the URL is malformed
  }
}

/** @param {string} url @param {Children} label @param {Context} context */
function linkTo(url, label, context) {
  if (/^(https?:\/\/|mailto:)/i.test(url)) return h("a", { href: url, title: url, target: "_blank", rel: "noopener noreferrer" }, label);
  const file = fileAt(url, context);
  // A file needs the token, so it has no URL of its own.
  const onClick = (/** @type {Event} */ event) => {
    event.preventDefault();
    if (file) download(file.route, file.name, file.fallback).catch((error) => notify(complaintOf(error)));
  };
  return file ? h("a", { href: location.hash, title: `Download ${plain(file.name)}`, onClick }, label) : label;
}

/** @param {string} url @param {string} alt @param {Context} context */
function image(url, alt, context) {
  if (inlineImage.test(url)) return h("img", { src: url, alt: alt || "Inline image" });
  const file = fileAt(url, context);
  if (!file) return linkTo(url, text(`Image not loaded: ${alt || url}`), context);
  const isShown = imageTypes.has(file.type) && ++context.pictures <= maxPictures;
  return isShown ? h(Picture, { ...file, name: alt || file.name }) : linkTo(url, text(alt || file.name), context);
}

/** @param {Element} block @param {Context} context */
function codeBlock(block, { formulas }) {
  const source = formulas.restore(block.textContent ?? "").replace(/\n$/, "");
  const language = formulas.restore(block.firstElementChild?.className ?? "").replace(/^language-/, "");
  return h("div", { class: "code-block" },
    h("div", { class: "row" }, h("span", { class: "label truncate grow" }, text(language || "text")), copyButton(source, "code", "Copy")),
    h("pre", { tabIndex: 0, role: "group", "aria-label": "Code" }, h("code", null, text(source).props.children)));
}

/** @param {string} source @param {Files} [files] */
function parse(source, files) {
  if (source.length > maxLength) return null;
  const formulas = new Formulas();
  try {
    const fragment = DOMPurify.sanitize(parser.parse(formulas.hide(source), { async: false }), { ...allowed, RETURN_DOM_FRAGMENT: true });
    return fragment && convert(fragment, { formulas, files, pictures: 0 });
  } catch {
    return null; // extreme nesting overflows the stack
  }
}

/** @param {{source: string, files?: Files}} props */
function Parsed({ source, files }) {
  return h("div", { class: "markdown" }, parse(source, files) ?? h("p", { class: "verbatim" }, text(source)));
}

/** @param {{source: string, files?: Files}} props Besides other sites, the text can link only to files. */
export function Markdown({ source, files }) {
  const version = source.includes("/files/") ? files?.version : "";
  // While an answer streams, the page renders all earlier ones too. Preact skips an unchanged node only if that is a component.
  return useMemo(() => h(Parsed, { source, files }), [source, version]);
}
