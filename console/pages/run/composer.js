// The forms that start a Run or send a message to a conversation.
import { listSpecs, post } from "../api.js";
import { refresh, useQuery } from "../hooks.js";
import { Fragment, h, useRef } from "../lib/preact.js";
import { runLink } from "../router.js";
import { DialogButton, Form, field } from "../ui/controls.js";
import { icon, loaded, noSpecs } from "../ui/layout.js";
import { plain } from "../ui/text.js";

/** @param {File} file @returns {Promise<{name: string, data: string}>} */
function encode(file) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.addEventListener("load", () => resolve({ name: file.name, data: String(reader.result).split(",")[1] }));
    reader.addEventListener("error", () => reject(reader.error));
    reader.readAsDataURL(file);
  });
}

const modes = [
  ["queue", "Queue", "Starts a Run after the earlier ones have finished."],
  ["steer", "Steer", "The model reads it at its next turn."],
  ["interrupt", "Interrupt", "Stops the Run in progress. The agent reads the queued messages and then this one."],
];

/**
 * Posts a message, and opens its Run unless an earlier one continues. Repeating a failed request reuses its
 * idempotency key, so a lost response cannot deliver the message twice.
 * @param {{
 *   route: string, label: string, action: string, busy?: boolean, fields?: object, sent?: (run: Run) => void,
 *   failed?: (error: unknown) => void, children?: Children,
 * }} props If busy is true, the conversation has an unfinished Run, and the user chooses what the message does to it.
 *   fields are added to the request. sent is called instead of opening the Run. failed also gets an error that is shown.
 */
export function Composer({ route, label, action, busy, fields, sent, failed, children }) {
  const last = useRef({ body: "", key: "" });
  /** @type {import("../ui/controls.js").Submit} */
  async function submit({ spec, input, mode }, data, form) {
    const files = /** @type {File[]} */ (data.getAll("files")).filter((file) => file.name);
    const message = { ...fields, spec, input, attachments: await Promise.all(files.map(encode)) };
    const body = JSON.stringify(message);
    if (body !== last.current.body) last.current = { body, key: "console-" + crypto.getRandomValues(new Uint32Array(4)).join("-") };
    /** @type {Run} */
    const run = await post(route, { ...message, mode }, { "Idempotency-Key": last.current.key }).catch((error) => {
      failed?.(error);
      throw error;
    });
    form.reset();
    if (!sent && (!mode || mode === "interrupt")) return location.assign(runLink(run.run_id));
    last.current = { body: "", key: "" };
    sent?.(run);
    refresh();
  }
  const extra = [
    busy && h("select", { name: "mode", "aria-label": "Delivery" }, modes.map(([value, name, title]) => h("option", { value, title }, name))),
    h("input", { type: "file", name: "files", multiple: true, "aria-label": "Attach images or files" }),
  ];
  return h(Form, { submit, label: action, extra }, children,
    field(label, h("textarea", { name: "input", rows: 2, required: true, placeholder: "Ctrl+Enter sends" })));
}

/** @param {HTMLElement | null} element */
const focus = (element) => queueMicrotask(() => element?.focus());

function StartForm() {
  return h(Fragment, null, loaded(useQuery(listSpecs, []), (specs) => (specs.length === 0 ? noSpecs()
    : h(Composer, { route: "/runs", label: "Input", action: "Start" },
      field("Spec", h("select", { name: "spec", ref: focus }, specs.map(({ name }) => h("option", { value: name }, plain(name)))))))));
}

export function startButton() {
  return h(DialogButton, { title: "Start a Run", class: "primary", content: () => h(StartForm, null) }, icon("plus"), "Start a Run");
}
