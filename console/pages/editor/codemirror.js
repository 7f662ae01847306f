// Sets up CodeMirror for YAML.
import {
  EditorView, HighlightStyle, autocompletion, defaultKeymap, highlightActiveLine, highlightSpecialChars, history, historyKeymap, keymap,
  lineNumbers, lintGutter, setDiagnostics, syntaxHighlighting, tags, yaml,
} from "../lib/codemirror.js";
import { suggest } from "./completion.js";

/** @typedef {{line: number, message: string}} Problem line is NaN if the place is not known. */
/** @typedef {{setValue: (value: string) => void, setProblems: (problems: Problem[]) => void, destroy: () => void}} Editor */

const theme = EditorView.theme({
  "&": { height: "100%", color: "var(--text)", backgroundColor: "var(--surface)", fontSize: "0.8rem" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--mono)", lineHeight: "1.6" },
  ".cm-content": { caretColor: "var(--text)" },
  ".cm-gutters": { color: "var(--muted)", backgroundColor: "var(--subtle)", border: "none" },
  ".cm-activeLine": { backgroundColor: "#8881" },
  ".cm-tooltip": { maxWidth: "26rem", color: "var(--text)", backgroundColor: "var(--surface)", border: "1px solid var(--control)", borderRadius: "6px" },
  ".cm-tooltip-autocomplete ul li[aria-selected]": { color: "var(--on-accent)", backgroundColor: "var(--accent)" },
});

const colors = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.comment, tags.meta], color: "var(--muted)" },
]);

/** @param {"spec" | "policy"} name @returns {Promise<Schema>} */
async function loadSchema(name) {
  const response = await fetch(new URL(`../schemas/${name === "spec" ? "spec" : "config"}.json`, import.meta.url));
  const whole = await response.json();
  return name === "spec" ? whole : whole.properties.tenants.additionalProperties;
}

/** @param {"spec" | "policy"} name @returns {import("@codemirror/autocomplete").CompletionSource} */
function completions(name) {
  const schema = loadSchema(name).catch(() => ({})); // the editor works without suggestions
  return async ({ state, pos, explicit }) => {
    const { typed, options } = suggest(await schema, state.sliceDoc(0, pos));
    // Without validFor, CodeMirror requests the options again after each key, and ignores clicks and Enter in the meantime.
    return options.length > 0 && (explicit || typed) ? { from: pos - typed.length, options, validFor: /^[\w@][\w@-]*$/ } : null;
  };
}

/**
 * Returns the selected range. Directly after a change of the selection, only the browser knows it.
 * @param {EditorView} view
 */
function selectedRange(view) {
  const own = view.state.selection.main;
  const shown = /** @type {{getSelection?: () => Selection | null}} */ (view.root).getSelection?.(); // only Chromium has this
  if (!own.empty || !shown?.rangeCount) return own;
  const range = shown.getRangeAt(0);
  return { from: view.posAtDOM(range.startContainer, range.startOffset), to: view.posAtDOM(range.endContainer, range.endOffset) };
}

/**
 * When the user types over coloured text, Chromium tries to keep the colour with an inline style, which the Content Security
 * Policy blocks and reports. So the editor replaces a selection itself.
 * @param {InputEvent} event @param {EditorView} view
 */
function typeOverSelection(event, view) {
  if (event.inputType !== "insertText" || event.data === null) return false;
  const { from, to } = selectedRange(view);
  if (from === to) return false;
  const insert = view.state.toText(event.data);
  view.dispatch({ changes: { from, to, insert }, selection: { anchor: from + insert.length }, userEvent: "input.type", scrollIntoView: true });
  return true;
}

/**
 * @param {HTMLElement} host
 * @param {{label: string, value: string, schema: "spec" | "policy", onChange: (value: string) => void}} options
 * @returns {Editor}
 */
export function createEditor(host, { label, value, schema, onChange }) {
  // In a document, CodeMirror adds a <style> element, which the Content Security Policy forbids. In a shadow root it uses
  // a constructed style sheet.
  const root = host.shadowRoot ?? host.attachShadow({ mode: "open" });
  let isReplacing = false;
  const view = new EditorView({
    root, parent: root, doc: value,
    extensions: [
      lineNumbers(), lintGutter(), highlightActiveLine(), history(), yaml(), theme, syntaxHighlighting(colors), EditorView.lineWrapping,
      highlightSpecialChars({ addSpecialChars: /[\u200b-\u200f\u202a-\u202e\u2060-\u2069]/g }),
      autocompletion({ override: [completions(schema)], icons: false }),
      EditorView.domEventHandlers({ beforeinput: typeOverSelection }),
      keymap.of([...defaultKeymap, ...historyKeymap]), // Tab keeps moving the focus
      EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
      EditorView.updateListener.of((update) => update.docChanged && !isReplacing && onChange(update.state.doc.toString())),
    ],
  });
  return {
    setValue(next) {
      if (next === view.state.doc.toString()) return;
      isReplacing = true;
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: next } });
      isReplacing = false;
    },
    setProblems(problems) {
      const { doc } = view.state;
      view.dispatch(setDiagnostics(view.state, problems.filter(({ line }) => line >= 1 && line <= doc.lines).map(({ line, message }) => {
        const { from, to, text } = doc.line(line);
        return { from: from + text.length - text.trimStart().length, to, severity: "error", message };
      })));
    },
    destroy: () => view.destroy(),
  };
}
