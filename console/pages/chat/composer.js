// The box in which the user writes a message and attaches files.
import { isUnreachable, messageOf, post, statusOf } from "../api.js";
import { browserZone, sum } from "../format.js";
import { useAction, useEvent } from "../hooks.js";
import { h, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { Button, Menu, valueOf, warn } from "../ui/controls.js";
import { useContentHeight } from "../ui/fallbacks.js";
import { errorBox, icon } from "../ui/layout.js";
import { plain, text } from "../ui/text.js";
import { expectNews } from "./announcer.js";
import { SendingMessages } from "./sending.js";

/** @import { Transfer } from "../api.js" */

/** @typedef {{name?: string, media_type?: string, data: string}} Upload */
/** @typedef {{input: string, attachments: Upload[], mode?: string, replaces?: string}} Message */

// These are the limits of the HTTP API, whose own errors count bytes of JSON and name fields.
const megabyte = 1 << 20;
const maxTextMB = 1;
const maxFilesMB = 20;
const maxFiles = 100;
const maxNameBytes = 255;

/** @param {string} value */
const bytesOf = (value) => new TextEncoder().encode(value).length;

/**
 * Fails if the runtime would reject a message, before its files are read and uploaded.
 * @param {string} input @param {File[]} files
 */
function checkLimits(input, files) {
  if (bytesOf(input) > maxTextMB * megabyte) throw new Error(`The text is larger than ${maxTextMB} MB. Attach it as a file instead.`);
  if (files.length > maxFiles) throw new Error(`A message can have at most ${maxFiles} files. Send some of them separately.`);
  for (const { name, size } of files) {
    if (size === 0) throw new Error(`${name} is empty. Remove it, and send the message again.`);
    if (size > maxFilesMB * megabyte) throw new Error(`${name} is larger than ${maxFilesMB} MB. Remove it, or attach a smaller file.`);
    if (bytesOf(name) > maxNameBytes) throw new Error(`The name of ${name} is too long. Rename the file, and attach it again.`);
  }
  if (sum(files, (file) => file.size) > maxFilesMB * megabyte) {
    throw new Error(`Together, the files are larger than ${maxFilesMB} MB. Send some of them separately.`);
  }
}

/** @param {Blob} file @param {string} [name] @returns {Promise<Upload>} */
export function encode(file, name) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.addEventListener("load", () => resolve({ name, data: String(reader.result).split(",").at(-1) ?? "" }));
    reader.addEventListener("error", () => reject(new Error(`${name ?? "A file"} cannot be read. It may be a folder, or may have changed since you attached it.`)));
    reader.readAsDataURL(file);
  });
}

/**
 * Returns the reason why a message was not sent in the user's terms, or "" if the error's own text will do.
 * @param {unknown} error @param {Message} message
 */
function explain(error, { attachments }) {
  const status = statusOf(error);
  // A proxy may have a lower limit, and an edit may combine several messages.
  if (status === 413) return "The message is too large. Send less text, or fewer or smaller files.";
  if (status === 408) return "Your connection is too slow for this message. Send it again on a better one, or with fewer or smaller files.";
  if (attachments.length === 0) return "";
  if (status === 503) return "The runtime cannot receive your files right now. Wait a moment, and send the message again.";
  // If the runtime gives up on a slow upload, the browser may see only a closed connection. The banner about that soon disappears.
  if (isUnreachable(error)) return "The upload was interrupted. Your connection may be down or too slow. Check it, and send the message again.";
  return "";
}

// A user may ask for the same thing in two chats. With this label, a login from one does not resume the other.
const chatLabel = { "psych.chat": "console" };

/**
 * Returns a function that posts a message. Repeating a failed request reuses its idempotency key, so a lost response
 * cannot deliver the message twice.
 * @returns {(route: string, body: Message & Record<string, unknown>, transfer: Transfer) => Promise<Run>}
 */
export function usePost() {
  const last = useRef({ request: "", key: "" });
  return async (route, message, transfer) => {
    const body = { ...message, metadata: chatLabel, time_zone: browserZone() };
    const request = route + JSON.stringify({ ...body, mode: undefined });
    if (request !== last.current.request) last.current = { request, key: "console-" + crypto.getRandomValues(new Uint32Array(4)).join("-") };
    /** @type {Run} */
    const run = await post(route, body, { "Idempotency-Key": last.current.key }, transfer).catch((error) => {
      const reason = explain(error, body);
      throw reason ? new Error(reason, { cause: error }) : error;
    });
    expectNews(run.run_id);
    last.current = { request: "", key: "" };
    return run;
  };
}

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
 *   send: (message: Message, onUploaded: () => void) => Promise<unknown>, stop?: () => Promise<unknown>, hasModes: boolean,
 *   focusKey?: string, children?: Children, unsent: import("../unsaved.js").Unsent,
 * }} props stop is set while the agent is working, and hasModes if it works on the shown version. The box takes the focus
 *   whenever focusKey changes.
 */
export function Composer({ send, stop, hasModes, focusKey, unsent, children }) {
  const box = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
  const picker = useRef(/** @type {HTMLInputElement | null} */ (null));
  const { busy, error, run } = useAction();
  const [, setVersion] = useState(0);
  useContentHeight(box, unsent.text);
  useEvent("unsent", () => setVersion((n) => n + 1));
  useLayoutEffect(() => {
    // On a phone, the focus would open a keyboard that covers the conversation.
    if (focusKey !== undefined && !isTouch()) box.current?.focus();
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

  /** @param {string} [mode] */
  async function deliver(mode) {
    const taken = unsent.takeForUpload();
    const input = taken.text.trim() ? taken.text : "See the attachments.";
    try {
      checkLimits(input, taken.files);
      await send({ input, attachments: await Promise.all(taken.files.map((file) => encode(file, file.name))), mode }, taken.release);
    } catch (failure) {
      unsent.prepend(taken); // the user may have started the next message
      const reason = messageOf(failure); // it is empty if the user has cancelled
      if (!box.current && reason) warn(`Your message was not sent, and is back in its conversation. ${reason}`);
      throw failure;
    } finally {
      taken.release();
    }
  }
  const isEmpty = () => !unsent.text.trim() && unsent.files.length === 0;
  /** @param {string} [mode] */
  function submit(mode) {
    box.current?.focus();
    if (!isEmpty()) void run(() => deliver(mode));
  }
  /** @param {Event} event */
  function onSubmit(event) {
    event.preventDefault();
    submit("steer"); // the agent may be working although the page does not show that yet
  }

  return h("form", { class: "composer", onSubmit }, errorBox(error), children,
    h(SendingMessages, { place: unsent, onCancel: () => box.current?.focus() }),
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
        stop && h(Button, { action: () => stop().finally(() => box.current?.focus()) }, icon("square"), "Stop"),
        h("button", { key: "send", class: "primary", "aria-label": "Send the message", title: "Send", "aria-disabled": busy }, icon("arrow-up")))));
}
