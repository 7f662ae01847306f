// Shows a file of the API as an image, a table or text. The content is untrusted, so it never becomes markup.
import { isUnreachable, messageOf, request, statusOf } from "../api.js";
import { number } from "../format.js";
import { useEvent, useQuery } from "../hooks.js";
import { h, useEffect, useRef, useState } from "../lib/preact.js";
import { errorBox, loaded, notice, table } from "./layout.js";
import { block, plain, text } from "./text.js";

// SVG is excluded: a blob has the console's origin, and an SVG document can contain scripts.
export const imageTypes = new Set(["image/png", "image/jpeg", "image/gif", "image/webp"]);

const maxBytes = 256 * 1024;
const maxRows = 200;
const maxColumns = 50;

/** @param {string} type */
export const canPreview = (type) => imageTypes.has(type) || /^text\/|[/+](json|xml|yaml)$/.test(type);

/** @param {Omit<Props, "name">} file @param {AbortSignal} [signal] */
async function blobURL({ route, fallback, type }, signal) {
  const response = await request("GET", route, { signal }).catch((error) => {
    if (!fallback || statusOf(error) !== 404) throw error;
    return request("GET", fallback, { signal });
  });
  return URL.createObjectURL(new Blob([await response.blob()], { type }));
}

/**
 * Saves a response of the API as a file.
 * @param {string} route @param {string} name @param {string} [fallback]
 */
export async function download(route, name, fallback) {
  const href = await blobURL({ route, fallback, type: "application/octet-stream" });
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

/** @typedef {{route: string, name: string, type: string, fallback?: string}} Props The route fallback is used if route has no file. */

/** @param {Props} props */
export function Picture({ route, fallback, name, type }) {
  const [src, setSource] = useState("");
  const [error, setError] = useState("");
  const [attempt, setAttempt] = useState(0);
  const wasUnreachable = useRef(false);
  useEvent("refresh", () => wasUnreachable.current && setAttempt(attempt + 1));
  useEffect(() => {
    const controller = new AbortController();
    wasUnreachable.current = false;
    blobURL({ route, fallback, type }, controller.signal).then(setSource, (cause) => {
      if (controller.signal.aborted) return;
      wasUnreachable.current = isUnreachable(cause);
      if (!wasUnreachable.current) setError(messageOf(cause));
    });
    return () => controller.abort();
  }, [route, attempt]);
  useEffect(() => () => URL.revokeObjectURL(src), [src]);
  const onError = () => setError("The image cannot be decoded.");
  return errorBox(error) ?? (src ? h("img", { src, alt: plain(name), onError }) : null);
}

/** @param {Props} props */
export const Preview = (props) => (imageTypes.has(props.type) ? h("figure", null, h(Picture, props)) : h(TextPreview, props));

/** @param {Props} props */
function TextPreview({ route, name, type }) {
  const file = useQuery(async (signal) => {
    const blob = await (await request("GET", route, { signal })).blob();
    const bytes = new Uint8Array(await blob.slice(0, maxBytes).arrayBuffer());
    const encoding = { "255,254": "utf-16le", "254,255": "utf-16be" }[bytes.slice(0, 2).join()];
    return { content: new TextDecoder(encoding).decode(bytes, { stream: true }), cut: blob.size > maxBytes };
  }, [route]);
  return h("div", { class: "stack" }, loaded(file, ({ content, cut }) => {
    if (content.includes("\0")) return notice("This is not a text file.");
    return [
      content.includes("\ufffd") && notice("The file is not UTF-8, so some characters are not shown."),
      ["text/csv", "text/tab-separated-values"].includes(type) && content.trim() ? sheet(content, name, cut)
        : [block(content, `Content of ${name}`), cut && notice("This is the start of the file.")],
    ];
  }));
}

/**
 * Splits CSV into rows, until there are more than maxRows. Its separator is the most frequent one in the first line.
 * @param {string} content
 */
function parseCSV(content) {
  const [first] = content.split("\n", 1).map((line) => line.replace(/"[^"]*"/g, ""));
  const [separator] = [",", ";", "\t"].toSorted((a, b) => first.split(b).length - first.split(a).length);
  const cell = new RegExp(`(?:"([^"]*(?:""[^"]*)*)"|([^${separator}\\r\\n]*))(${separator}|\\r\\n?|\\n|$)`, "gy");
  /** @type {string[][]} */
  const rows = [[]];
  for (const [, quoted, bare, end] of content.replace(/\r?\n$/, "").matchAll(cell)) {
    rows[rows.length - 1].push(quoted?.replaceAll('""', '"') ?? bare);
    if (end === "" || rows.length > maxRows + 1) break;
    if (end !== separator) rows.push([]);
  }
  return rows;
}

/** @param {string} content @param {string} name @param {boolean} cut */
function sheet(content, name, cut) {
  const [header, ...rows] = parseCSV(content);
  const width = Math.max(header.length, ...rows.map((row) => row.length));
  const shown = [...rows.slice(0, maxRows).entries()];
  return [
    table(plain(name), shown, ([i]) => String(i), Array.from({ length: Math.min(width, maxColumns) },
      (_, column) => [plain(header[column] || `Column ${column + 1}`), ([, row]) => text(row[column])])),
    (cut || rows.length > maxRows || width > maxColumns) &&
      notice(`These are the first ${number(shown.length)} rows and ${Math.min(width, maxColumns)} columns.`),
  ];
}
