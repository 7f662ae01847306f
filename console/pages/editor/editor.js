// The editor of Specs and policies. Its library is large, so it is loaded when the first editor opens.
import { messageOf, request, sleep, statusOf } from "../api.js";
import { parseDocuments } from "../exact.js";
import { useQuery } from "../hooks.js";
import { h, useLayoutEffect, useRef } from "../lib/preact.js";
import { errorBox, notice } from "../ui/layout.js";
import { text } from "../ui/text.js";

const typingDelayMS = 400;

/**
 * @typedef {{text?: string, invalid?: string, warnings?: string[], json?: string, effects?: PolicyEffects, error?: string}} Verdict
 * invalid is why the server would reject text, and json is a valid Spec as it would be stored.
 */

/**
 * Has the server check a document whenever the user pauses. The previous verdict stays until the next one arrives.
 * @param {string} route @param {string} source @returns {Verdict}
 */
export function useCheck(route, source) {
  const latest = useRef(/** @type {Verdict} */ ({}));
  const { data, error } = useQuery(async (signal) => {
    await sleep(typingDelayMS, signal);
    try {
      const response = await request("POST", route, { body: source, headers: { "Content-Type": "application/yaml" }, signal });
      const { warnings, json, effects } = parseDocuments(await response.text());
      return { text: source, warnings, json, effects };
    } catch (failure) {
      if (![400, 403, 409, 413].includes(statusOf(failure))) throw failure;
      return { text: source, invalid: messageOf(failure) };
    }
  }, [route, source]);
  if (data || error) latest.current = data ?? { error: `The text could not be checked. ${error}` };
  return latest.current;
}

// The server starts an error with the document's name and a line, and sometimes a column.
const place = /^[^\s:]+:(\d+):(?:\d+:)? /;

/** @param {string} message */
const problemsOf = (message) => message.split("\n").map((line) => {
  const [prefix = "", row] = place.exec(line) ?? [];
  return { line: Number(row), message: line.slice(prefix.length) };
});

/**
 * @param {{
 *   label: string, value: string, onChange: (value: string) => void, schema: "spec" | "policy", verdict: Verdict,
 * }} props
 */
export function CodeEditor({ label, value, onChange, schema, verdict }) {
  const host = useRef(/** @type {HTMLDivElement | null} */ (null));
  const editor = useRef(/** @type {import("./codemirror.js").Editor | undefined} */ (undefined));
  const changed = useRef(onChange);
  changed.current = onChange;
  const { data: library, error } = useQuery(() => import("./codemirror.js"), []);
  useLayoutEffect(() => {
    if (!library || !host.current) return undefined;
    /** @param {string} next */
    function report(next) {
      changed.current(next);
      host.current?.dispatchEvent(new Event("input", { bubbles: true })); // a dialog then asks before it discards the edit
    }
    editor.current = library.createEditor(host.current, { label, value, schema, onChange: report });
    return () => editor.current?.destroy();
  }, [library]);
  const problems = verdict.invalid ? problemsOf(verdict.invalid) : [];
  useLayoutEffect(() => editor.current?.setValue(value), [value]);
  useLayoutEffect(() => editor.current?.setProblems(verdict.text === value ? problems : []), [library, verdict]);
  return h("div", { class: "stack" },
    // After an upgrade of the runtime, this release's library is no longer served. The user can still finish the edit.
    error ? h("textarea", {
      class: "code", rows: 18, spellcheck: false, "aria-label": label, value,
      onInput: (/** @type {Event} */ event) => onChange(/** @type {HTMLTextAreaElement} */ (event.currentTarget).value),
    }) : h("div", { ref: host, class: library ? "editor" : "editor loading" }),
    errorBox(problems.map(({ line, message }) => (line ? `Line ${line}: ${message}` : message)).join("\n")),
    [verdict.error, ...verdict.warnings ?? []].map((warning) => warning && notice(text(warning))));
}
