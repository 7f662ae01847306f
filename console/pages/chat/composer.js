// The box in which the user writes a message and attaches files.
import { messageOf } from "../api.js";
import { useEvent, useResult } from "../hooks.js";
import { h, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { clearResult, lastResult, showResult } from "../result.js";
import { Button, Menu, valueOf } from "../ui/controls.js";
import { useContentHeight } from "../ui/fallbacks.js";
import { errorBox, icon } from "../ui/layout.js";
import { plain, text } from "../ui/text.js";
import { checkLimits } from "./files.js";
import { SendingMessages } from "./sending.js";
import { inputOf, isBlank } from "./separate.js";

/** @import { Typed } from "../unsaved.js" */
/** @import { Message } from "./delivery.js" */

/** Reports whether the device probably has only an on-screen keyboard, as a phone does. */
const isTouch = () => matchMedia("(pointer: coarse)").matches;

/**
 * Submits a text area's form on Enter. An on-screen keyboard has no Shift+Enter, so there Enter starts a new line.
 * An input method editor (IME) uses Enter to confirm a word, which Safari reports only by the key code 229.
 * @param {KeyboardEvent} event
 */
export function submitOnEnter(event) {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing || event.keyCode === 229) return;
  if (isTouch() && !event.ctrlKey && !event.metaKey) return;
  event.preventDefault();
  event.stopPropagation();
  /** @type {HTMLTextAreaElement} */ (event.currentTarget).form?.requestSubmit();
}

/** @param {string} label @param {string[]} names @param {(position: number) => void} remove */
export function fileChips(label, names, remove) {
  return names.length > 0 && h("ul", { class: "row chips", "aria-label": label }, names.map((name, i) => h("li", { class: "chip" },
    h("span", { class: "truncate" }, text(name)),
    h("button", { type: "button", class: "quiet small", "aria-label": `Remove ${plain(name)}`, onClick: () => remove(i) }, icon("x")))));
}

// Send steers a working agent, because the message may be "Stop". These are the other ways to deliver it.
const modes = [
  ["queue", "Queue", "The agent reads it when it has finished."],
  ["interrupt", "Interrupt", "The agent stops, and then reads it."],
];

/**
 * @param {{
 *   send: (message: Message, typed: Typed) => void, stop?: () => Promise<unknown>, isStopping: boolean, isWorking: boolean, hasModes: boolean,
 *   focusKey?: string, children?: Children, unsent: import("../unsaved.js").Unsent,
 * }} props send puts a message in the outbox. stop is set until the agent has finished, and hasModes if it works on the shown
 *   version. isWorking excludes an agent that waits or is stopping. The box takes the focus whenever focusKey changes.
 */
export function Composer({ send, stop, isStopping, isWorking, hasModes, focusKey, unsent, children }) {
  const box = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
  const picker = useRef(/** @type {HTMLInputElement | null} */ (null));
  const failure = useResult(unsent);
  const [, setVersion] = useState(0);
  useContentHeight(box, unsent.text);
  useEvent("unsent", () => setVersion((n) => n + 1));
  useLayoutEffect(() => {
    unsent.isShown = true;
    return () => {
      unsent.isShown = false;
      if (lastResult().place === unsent) clearResult();
    };
  }, [unsent]);
  useLayoutEffect(() => {
    // The agents may load after the user has opened the menu or started a search, which losing the focus would interrupt.
    const isUserElsewhere = document.activeElement?.matches("[type=search], .popup:has(.popup-content) *");
    // On a phone, the focus would open a keyboard that covers the conversation.
    if (focusKey !== undefined && !isTouch() && !isUserElsewhere) box.current?.focus();
  }, [focusKey]);

  /** @param {Iterable<File>} added */
  function attach(added) {
    unsent.change({ files: [...unsent.files, ...added] });
    box.current?.focus();
  }
  useEvent("dragover", (/** @type {DragEvent} */ event) => event.dataTransfer?.types.includes("Files") && event.preventDefault());
  useEvent("drop", (/** @type {DragEvent} */ event) => {
    if (event.defaultPrevented || !event.dataTransfer?.files.length) return; // the Spec's editor takes a file that is dropped on it
    event.preventDefault();
    attach(event.dataTransfer.files);
  });
  /** @param {ClipboardEvent} event */
  function onPaste(event) {
    // A spreadsheet copies its cells both as text and as a picture. The user means the text.
    if (!event.clipboardData?.files.length || event.clipboardData.types.includes("text/plain")) return;
    event.preventDefault();
    attach(event.clipboardData.files);
  }

  const isEmpty = () => isBlank(unsent);
  /** @param {string} [mode] */
  function submit(mode) {
    box.current?.focus();
    if (isEmpty()) return;
    const typed = { text: unsent.text, files: unsent.files };
    const input = inputOf(typed);
    clearResult();
    try {
      checkLimits(input, typed.files);
      send({ input, mode }, typed);
      unsent.take();
    } catch (error) {
      showResult({ kind: "failure", message: messageOf(error), place: unsent });
    }
  }
  /** @param {Event} event */
  function onSubmit(event) {
    event.preventDefault();
    submit("steer"); // the agent may be working although the page does not show that yet
  }

  const stopAndFocus = stop && (() => stop().finally(() => box.current?.focus()));

  return h("form", { class: "composer", onSubmit }, errorBox(failure?.message), children,
    h(SendingMessages, { place: unsent, onAction: () => box.current?.focus(), stop: isWorking ? stopAndFocus : undefined }),
    h("div", { class: "composer-box" },
      fileChips("Attachments", unsent.files.map((file) => file.name), (position) => unsent.change({ files: unsent.files.toSpliced(position, 1) })),
      h("textarea", {
        ref: box, rows: 1, "aria-label": "Message", placeholder: "Write a message", dir: "auto", value: unsent.text,
        onKeyDown: submitOnEnter, onInput: (/** @type {Event} */ event) => unsent.change({ text: valueOf(event) }), onPaste,
      }),
      h("div", { class: "row" },
        h("input", {
          ref: picker, type: "file", multiple: true, hidden: true,
          onChange(/** @type {Event} */ event) {
            const chooser = /** @type {HTMLInputElement} */ (event.currentTarget);
            attach(chooser.files ?? []);
            chooser.value = "";
          },
        }),
        h("button", { type: "button", class: "quiet", "aria-label": "Attach files", title: "Attach files", onClick: () => picker.current?.click() }, icon("paperclip")),
        h("span", { class: "spacer" }),
        hasModes && h(Menu, { name: "Other ways to send", label: icon("ellipsis"), class: "modes" }, modes.map(([mode, name, effect]) =>
          h("button", { type: "button", class: "quiet", disabled: isEmpty(), onClick: () => submit(mode) }, h("strong", null, name), " ", h("span", null, effect)))),
        stopAndFocus && h(Button, { action: stopAndFocus }, icon("square"), isStopping ? "Stopping…" : "Stop"),
        h("button", { key: "send", class: "primary", "aria-label": "Send the message", title: "Send" }, icon("arrow-up")))));
}
