// Buttons, form fields, dialogs and notifications.
import { refresh, useAction, useEvent, useResult } from "../hooks.js";
import { Fragment, h, render, useId, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { clearResult, lastResult, showResult } from "../result.js";
import { setParams } from "../router.js";
import { editors, mayDiscardEdits } from "../unsaved.js";
import { useGuard } from "./guard.js";
import { errorBox, focusTitle, icon } from "./layout.js";
import { plain, text } from "./text.js";

/**
 * Reports an action's success in the bar.
 * @param {string} message
 */
export const notify = (message) => showResult({ kind: "success", message });

/**
 * Is like notify, for an action that has not succeeded.
 * @param {string} message
 */
export const warn = (message) => showResult({ kind: "warning", message });

/** Shows a result that no form or row shows, until the user dismisses it, starts another action or leaves its page. */
export function Notification() {
  const result = useResult();
  useEvent("hashchange", () => result && lastResult().route !== location.hash && clearResult());
  return h("div", { role: "status" }, result && h(BottomBar, { isWarning: result.kind !== "success" }, text(result.message),
    h("button", { class: "quiet small", "aria-label": "Dismiss", onClick: clearResult }, icon("x"))));
}

/**
 * A bar at the bottom of the window. It publishes its height as --bar-height, which the style sheets subtract from that of the
 * window, so that the bar covers no control.
 * @param {{isWarning?: boolean, children?: Children}} props
 */
function BottomBar({ isWarning, children }) {
  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  const { style } = document.documentElement;
  const publishHeight = () => style.setProperty("--bar-height", `${ref.current?.offsetHeight ?? 0}px`);
  useLayoutEffect(publishHeight);
  useEvent("resize", publishHeight);
  useLayoutEffect(() => () => void style.removeProperty("--bar-height"), []);
  return h("div", { ref, class: isWarning ? "notification warn" : "notification" }, children);
}

/**
 * Runs an action and reports its error. It uses aria-disabled, because disabled drops the focus.
 * With singleClick, it ignores the second click of a double click, which may have been meant for the button that it replaced.
 * A button that decides a wait needs isGuarded; see guard.js.
 * @param {{
 *   action: () => Promise<unknown>, singleClick?: boolean, isGuarded?: boolean, class?: string, "aria-label"?: string, "aria-pressed"?: boolean,
 *   children?: Children,
 * }} props
 */
export function Button({ action, singleClick, isGuarded, ...props }) {
  const guard = useGuard(isGuarded);
  const { busy, run } = useAction("bar");
  /** @param {MouseEvent} event */
  function onClick(event) {
    if (busy || (singleClick && event.detail > 1) || !guard.permits(event)) return;
    void run(() => action());
  }
  return h("button", { ...props, ref: guard.ref, type: "button", "aria-disabled": busy || guard.isInert, onClick });
}

/**
 * Returns a copy button if the clipboard is available, which requires HTTPS or localhost.
 * @param {string} value @param {string} name @param {Children} [label]
 */
export function copyButton(value, name, label = icon("copy")) {
  const action = () => navigator.clipboard.writeText(value).then(() => notify(`Copied the ${name}.`));
  return isSecureContext && h(Button, { action, class: "quiet small", "aria-label": `Copy the ${name}` }, label);
}

/** @param {Children} label @param {Children} control @param {Children} [hint] */
export function field(label, control, hint) {
  return h("div", { class: "field" }, h("label", null, h("span", null, label), control), hint && h("p", { class: "muted" }, hint));
}

/** @param {Event} event */
export const valueOf = (event) => /** @type {HTMLInputElement} */ (event.currentTarget).value;

/**
 * Returns a select. A value from the URL that is not among the options is added to them.
 * @param {string} label @param {string | undefined} value @param {string[][]} options Pairs of value and title.
 * @param {(value: string) => void} change
 */
export function select(label, value, options, change) {
  const all = !value || options.some(([id]) => id === value) ? options : [...options, [value]];
  return h("select", { "aria-label": label, value: value ?? "", onChange: (/** @type {Event} */ event) => change(valueOf(event)) },
    all.map(([id, title = id]) => h("option", { key: id, value: id }, plain(title))));
}

const typingDelayMS = 250;

/**
 * Calls change when the user pauses. By default, that sets the URL parameter q.
 * @param {{label: string, value?: string, change?: (value: string) => void}} props
 */
export function Search({ label, value = "", change = (q) => setParams({ q }) }) {
  const [draft, setDraft] = useState(value);
  const applied = useRef(value);
  useLayoutEffect(() => {
    if (value !== applied.current) setDraft(applied.current = value);
  }, [value]);
  // The cleanup of a plain effect runs only after the next paint. Until then, the timer could change the next page's URL.
  useLayoutEffect(() => {
    const timer = setTimeout(() => draft !== applied.current && change(applied.current = draft), typingDelayMS);
    return () => clearTimeout(timer);
  }, [draft]);
  return h("input", {
    type: "search", "aria-label": label, "aria-keyshortcuts": "/", placeholder: label, value: draft,
    onInput: (/** @type {Event} */ event) => setDraft(valueOf(event)),
  });
}

/**
 * A button that shows its children above itself, until the user selects one, clicks elsewhere or presses Escape.
 * @param {{label: Children, name?: string, class?: string, children?: Children}} props name describes a label that is only an icon.
 */
export function Menu({ name, label, class: style = "", children }) {
  const [open, setOpen] = useState(false);
  const ref = useRef(/** @type {HTMLDivElement | null} */ (null));
  const opener = useRef(/** @type {HTMLButtonElement | null} */ (null));
  /** @param {Event} event */
  function closeIfOutside({ target }) {
    if (!(target instanceof Node && ref.current?.contains(target))) setOpen(false);
  }
  useEvent("pointerdown", closeIfOutside);
  useEvent("focusin", closeIfOutside);
  /** @param {KeyboardEvent} event */
  function onKeyDown(event) {
    if (event.key !== "Escape") return;
    setOpen(false);
    opener.current?.focus();
  }
  const onClick = (/** @type {Event} */ event) => /** @type {Element} */ (event.target).closest("a, button") && setOpen(false);
  return h("div", { ref, class: `popup ${style}`, onKeyDown },
    h("button", { ref: opener, type: "button", class: "quiet", "aria-label": name, title: name, "aria-expanded": open, onClick: () => setOpen(!open) }, label),
    open && h("div", { class: "popup-content", onClick }, children));
}

/** @typedef {(values: Record<string, string>, data: FormData, form: HTMLFormElement) => Promise<unknown>} Submit */

/** @param {KeyboardEvent} event */
function submitOnControlEnter(event) {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) /** @type {HTMLFormElement} */ (event.currentTarget).requestSubmit();
}

/**
 * A form that keeps its input and shows the error if submit fails.
 * @param {{submit: Submit, label: string, danger?: boolean, isGuarded?: boolean, extra?: Children, children?: Children}} props
 */
export function Form({ submit, label, danger, isGuarded, extra, children }) {
  const guard = useGuard(isGuarded);
  const { busy, error, run } = useAction();
  /** @param {Event} event */
  function onSubmit(event) {
    event.preventDefault();
    if (busy || !guard.permits(event)) return;
    const form = /** @type {HTMLFormElement} */ (event.currentTarget);
    const data = new FormData(form);
    void run(() => submit(Object.fromEntries([...data].map(([name, value]) => [name, typeof value === "string" ? value : value.name])), data, form));
  }
  return h("form", { class: "stack", onSubmit, onKeyDown: submitOnControlEnter }, children, errorBox(error),
    h("div", { class: "row" }, h("button", { ref: guard.ref, class: danger ? "danger" : "primary", "aria-disabled": busy || guard.isInert }, label), extra));
}

/**
 * Renders its children at the end of the body. Otherwise a rule for their opener's surroundings, such as the inputs of
 * a toolbar, would apply to them too.
 * @param {{children?: Children}} props
 */
function Portal({ children }) {
  const [host] = useState(() => document.createElement("div"));
  useLayoutEffect(() => {
    document.body.append(host);
    return () => {
      render(null, host);
      host.remove();
    };
  }, []);
  useLayoutEffect(() => render(children, host));
  return null;
}

/**
 * Asks before Escape or the close button discards what the user has typed into a text area or an editor.
 * @param {{id: string, title: string, close: () => void, children?: Children}} props
 */
function Dialog({ id, title, close, children }) {
  const ref = useRef(/** @type {HTMLDialogElement | null} */ (null));
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    return () => {
      editors.delete(ref);
      dialog?.close(); // returns the focus to the opener
    };
  }, []);
  /** @param {Event} event */
  function dismiss(event) {
    event.preventDefault();
    if (!editors.has(ref) || mayDiscardEdits()) close();
  }
  return h("dialog", {
    ref, "aria-labelledby": id, onClose: close, onCancel: dismiss, onReset: () => editors.delete(ref),
    onInput: (/** @type {Event} */ event) => /** @type {Element} */ (event.target).matches("textarea, .editor") && editors.add(ref),
    // A second "cancel" event cannot be prevented. An editor may have used the key to close its suggestions.
    onKeyDown: (/** @type {KeyboardEvent} */ event) => event.key === "Escape" && !event.defaultPrevented && dismiss(event),
  }, h("h2", { id }, text(title)), children, h("button", { class: "quiet close", "aria-label": "Close", onClick: dismiss }, icon("x")));
}

/**
 * A button that opens a modal dialog.
 * @param {{title: string, class?: string, disabled?: boolean, content: (close: () => void) => Children, children?: Children}} props
 */
export function DialogButton({ title, content, ...props }) {
  const [open, setOpen] = useState(false);
  const id = "dialog-" + useId();
  const close = () => setOpen(false);
  return h(Fragment, null,
    h("button", { ...props, type: "button", "aria-label": title, "aria-haspopup": "dialog", onClick: () => setOpen(true) }),
    open && h(Portal, null, h(Dialog, { id, title, close }, content(close))));
}

/**
 * Returns a button that asks for confirmation before a destructive action.
 * @param {string} verb @param {string} subject @param {string} consequence
 * @param {() => Promise<string>} action It returns the sentence that reports its result.
 * @param {() => Children} [details] @param {import("./layout.js").IconName} [symbol] It replaces the verb on the button.
 */
export function confirmButton(verb, subject, consequence, action, details, symbol) {
  /** @param {() => void} close */
  const content = (close) => h(Form, {
    label: verb, danger: true, extra: h("button", { type: "button", autofocus: true, onClick: close }, "Cancel"),
    async submit() {
      notify(await action());
      close();
      refresh();
      setTimeout(focusTitle); // the opener's row is about to disappear
    },
  }, h("p", null, text(consequence)), details?.());
  return h(DialogButton, { title: `${verb} ${subject}`, class: symbol ? "quiet" : "small", content }, symbol ? icon(symbol) : verb);
}
