// The box in which the user writes a message and attaches files.
import { post } from "../api.js";
import { useAction, useEvent } from "../hooks.js";
import { h, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { Button, valueOf } from "../ui/controls.js";
import { errorBox, icon } from "../ui/layout.js";
import { plain, text } from "../ui/text.js";

/** @typedef {{name?: string, media_type?: string, data: string}} Upload */
/** @typedef {{input: string, attachments: Upload[], mode?: string, replaces?: string}} Message */

/** @param {Blob} file @param {string} [name] @returns {Promise<Upload>} */
export function encode(file, name) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.addEventListener("load", () => resolve({ name, data: String(reader.result).split(",").at(-1) ?? "" }));
    reader.addEventListener("error", () => reject(reader.error));
    reader.readAsDataURL(file);
  });
}

/**
 * Returns a function that posts a message. Repeating a failed request reuses its idempotency key, so a lost response
 * cannot deliver the message twice.
 * @returns {(route: string, body: Message & Record<string, unknown>) => Promise<Run>}
 */
export function usePost() {
  const last = useRef({ request: "", key: "" });
  return async (route, body) => {
    const request = route + JSON.stringify({ ...body, mode: undefined });
    if (request !== last.current.request) last.current = { request, key: "console-" + crypto.getRandomValues(new Uint32Array(4)).join("-") };
    /** @type {Run} */
    const run = await post(route, body, { "Idempotency-Key": last.current.key });
    last.current = { request: "", key: "" };
    return run;
  };
}

/**
 * Submits a text area's form on Enter. An input method editor (IME) uses Enter to confirm a word, which Safari reports
 * only by the key code 229.
 * @param {KeyboardEvent} event
 */
export function submitOnEnter(event) {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing || event.keyCode === 229) return;
  event.preventDefault();
  event.stopPropagation();
  /** @type {HTMLTextAreaElement} */ (event.currentTarget).form?.requestSubmit();
}

const modes = [
  ["queue", "Send next", "The agent reads it after the earlier messages."],
  ["steer", "Steer", "The agent reads it at its next step."],
  ["interrupt", "Interrupt", "Stops the agent, which then reads the queued messages and this one."],
];

/**
 * @param {{
 *   send: (message: Message) => Promise<unknown>, stop?: () => Promise<unknown>, focusKey?: string, children?: Children,
 *   unsent?: {load: () => string, store: (text: string) => void},
 * }} props stop is set while the agent is working. The box takes the focus whenever focusKey changes. unsent keeps the text
 *   while the user reads a trace, logs in to a server or signs in again.
 */
export function Composer({ send, stop, focusKey, unsent, children }) {
  const box = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
  const picker = useRef(/** @type {HTMLInputElement | null} */ (null));
  const [files, setFiles] = useState(/** @type {File[]} */ ([]));
  const [mode, setMode] = useState("queue");
  const { busy, error, run } = useAction();
  useLayoutEffect(() => {
    if (box.current && unsent) box.current.value = unsent.load();
  }, []);
  const onInput = (/** @type {Event} */ event) => unsent?.store(valueOf(event));
  useLayoutEffect(() => {
    // On a phone, the focus would open a keyboard that covers the conversation.
    if (focusKey !== undefined && !matchMedia("(pointer: coarse)").matches) box.current?.focus();
  }, [focusKey]);

  /** @param {Iterable<File>} added */
  function attach(added) {
    const list = [...added]; // the browser empties its own list after the event
    setFiles((old) => [...old, ...list]);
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

  /** @param {HTMLTextAreaElement} field */
  async function deliver(field) {
    const typed = field.value;
    const input = typed.trim() ? typed : "See the attachments.";
    field.value = "";
    unsent?.store("");
    try {
      await send({ input, attachments: await Promise.all(files.map((file) => encode(file, file.name))), mode: stop && mode });
    } catch (failure) {
      field.value = [typed, field.value].filter(Boolean).join("\n"); // the user may have started the next message
      unsent?.store(field.value);
      throw failure;
    }
    setFiles((old) => old.filter((file) => !files.includes(file)));
    setMode("queue");
  }
  /** @param {Event} event */
  function onSubmit(event) {
    event.preventDefault();
    const field = box.current;
    field?.focus();
    if (field && (field.value.trim() || files.length > 0)) void run(() => deliver(field));
  }

  return h("form", { class: "composer", onSubmit }, errorBox(error), children,
    h("div", { class: "composer-box" },
      files.length > 0 && h("ul", { class: "row", "aria-label": "Attachments" }, files.map((file) => h("li", { class: "chip" },
        h("span", { class: "truncate" }, text(file.name)),
        h("button", {
          type: "button", class: "quiet small", "aria-label": `Remove ${plain(file.name)}`, onClick: () => setFiles(files.filter((other) => other !== file)),
        }, icon("x"))))),
      h("textarea", { ref: box, rows: 1, "aria-label": "Message", placeholder: "Write a message", dir: "auto", onKeyDown: submitOnEnter, onInput, onPaste }),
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
        stop && h("select", { "aria-label": "Delivery", value: mode, onChange: (/** @type {Event} */ event) => setMode(valueOf(event)) },
          modes.map(([value, name, title]) => h("option", { value, title }, name))),
        stop && h(Button, { action: () => stop().finally(() => box.current?.focus()) }, icon("square"), "Stop"),
        h("button", { key: "send", class: "primary", "aria-label": "Send the message", title: "Send (Enter)", "aria-disabled": busy }, icon("arrow-up")))));
}
