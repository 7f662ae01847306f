// The page frame, panels, tables, and the loading, empty and error states.
import { refresh } from "../hooks.js";
import icons from "../lib/icons.js";
import { h, useLayoutEffect } from "../lib/preact.js";
import { linkWith } from "../router.js";
import { plain, text } from "./text.js";

/** @typedef {keyof typeof icons} IconName */

/** @param {IconName} name */
export function icon(name) {
  return h("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": true }, icons[name].map(([tag, shape]) => h(tag, shape)));
}

export const logo = () => h("img", { src: new URL("../icon.svg", import.meta.url).href, alt: "", width: 24, height: 24 });

export const focusTitle = () => document.querySelector("h1")?.focus({ preventScroll: true });

/** @param {string} title */
export function useTitle(title) {
  useLayoutEffect(() => {
    document.title = `${plain(title)} – Psych`;
  }, [title]);
}

/** @param {{title: string, status?: Children, subtitle?: Children, actions?: Children, children?: Children}} props */
export function Page({ title, status, subtitle, actions, children }) {
  useTitle(title);
  return h("div", { class: "page" },
    h("div", { class: "page-head" },
      h("div", null,
        h("div", { class: "row" }, h("h1", { tabIndex: -1 }, text(title)), h("span", { role: "status" }, status)),
        h("div", { class: "muted" }, subtitle)),
      h("div", { class: "row" }, actions)),
    children);
}

/** @param {{title: Children, aside?: Children, children?: Children}} props */
export function Panel({ title, aside, children }) {
  return h("section", { class: "panel" }, h("div", { class: "panel-head" }, h("h2", null, title), aside), children);
}

/** @param {Children} title @param {Children} [hint] */
export const empty = (title, hint) => h("div", { class: "empty" }, icon("inbox"), h("strong", null, title), hint && h("p", null, hint));

export const noSpecs = () => empty("No agents are available.", "An admin must publish one that your tenant's policy permits.");

/** @param {string} message */
export const allClear = (message) => h("p", { class: "row padded all-clear" }, icon("check"), message);

/** @param {string} label @param {[href: string, title: string, isCurrent: boolean][]} links */
export const tabs = (label, links) => h("nav", { class: "tabs", "aria-label": label },
  links.map(([href, title, isCurrent]) => h("a", { href, "aria-current": isCurrent ? "page" : undefined }, title)));

/** @param {string | undefined} message @param {Children} [action] */
export function errorBox(message, action) {
  return message ? h("div", { class: "error", role: "alert" }, icon("info"), h("p", null, text(message)), action) : null;
}

/** @param {...Children} content */
export const notice = (...content) => h("div", { class: "row notice" }, icon("info"), h("p", null, content));

/**
 * Shows a query's error, and its data or a placeholder.
 * @template T
 * @param {Query<T>} query @param {(data: T) => Children} show
 */
export function loaded({ data, error }, show) {
  return [
    errorBox(error, h("button", { type: "button", class: "small", onClick: refresh }, "Try again")),
    data === undefined && !error && h("div", { class: "loading", role: "status", "aria-label": "Loading" }, h("i", null), h("i", null), h("i", null)),
    data !== undefined && show(data),
  ];
}

/**
 * Returns the widths of a table's columns. Each gets what its content needs, and the main one gets the rest. If that is too much,
 * the widest ones wrap.
 * @param {(string | undefined)[]} styles
 */
function tracksOf(styles) {
  /** @type {Record<string, string>} */
  const tracks = { main: "minmax(11rem, 1fr)", actions: "fit-content(30rem)" };
  const other = styles.includes("main") ? "fit-content(18rem)" : "auto";
  return styles.map((style = "") => tracks[style] ?? other).join(" ");
}

/**
 * Returns a table. On a narrow screen, each row becomes a card of labelled values.
 * @template T
 * @param {string} label @param {T[]} rows @param {(row: T) => string} key
 * @param {[title: string, cell: (row: T) => Children, style?: "main" | "number" | "actions"][]} columns
 */
export function table(label, rows, key, columns) {
  const gridTemplateColumns = tracksOf(columns.map(([, , style]) => style));
  return h("div", { class: "table", tabIndex: 0, role: "group", "aria-label": label }, h("table", { style: { gridTemplateColumns } },
    h("thead", null, h("tr", null, columns.map(([title, , style]) => h("th", { scope: "col", class: style }, title)))),
    h("tbody", null, rows.map((row) => h("tr", { key: key(row) },
      columns.map(([title, cell, style]) => h("td", { class: style, "data-label": title }, cell(row))))))));
}

/** @param {string} style @param {[name: string, value: Children][]} entries */
export function definitions(style, entries) {
  return h("dl", { class: style }, entries.map(([name, value]) => h("div", null, h("dt", null, name), h("dd", null, value))));
}

/**
 * Returns links to the first and the next page. The cursor is the URL parameter "before".
 * @param {string | undefined} cursor @param {string | number | undefined} next
 */
export function pager(cursor, next) {
  return Boolean(cursor || next) && h("nav", { class: "row pager", "aria-label": "Pages" },
    cursor && h("a", { class: "button", href: linkWith({}) }, "First page"),
    next && h("a", { class: "button", href: linkWith({ before: next }) }, "Next page"));
}
