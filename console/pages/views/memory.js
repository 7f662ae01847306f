// What agents have saved for the signed-in user, or for the user whom a delegate names.
import { diffBlock } from "../admin/diff.js";
import { useEditableList } from "../admin/shared.js";
import { actingFor, path, query, request } from "../api.js";
import { none, plural } from "../format.js";
import { refresh, useQuery } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { runLink, setParams } from "../router.js";
import { confirmation } from "../ui/confirmation.js";
import { DialogButton, Form, confirmButton, field, notify } from "../ui/controls.js";
import { Page, empty, loaded, table } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { block, code, text, time } from "../ui/text.js";

/** @typedef {{memory: string, path: string, version: string, size: number, labels?: {name: string}[], run_id?: string, updated_at: string}} MemoryFile */

/** @param {MemoryFile} file */
const route = (file) => path`/memory/${file.memory}/` + file.path.split("/").map(encodeURIComponent).join("/");

/** @param {ViewProps} props */
export function Memory({ caller, params: { user } }) {
  const isDelegate = caller.roles.includes("delegate");
  const headers = actingFor(isDelegate ? user : undefined);
  const list = useEditableList(async (signal) => {
    /** @type {{files: MemoryFile[]}} */
    const { files } = isDelegate && !user ? { files: [] } : await (await request("GET", "/memory", { headers, signal })).json();
    return files;
  }, [user]);
  const whenEmpty = isDelegate && !user ? empty("Name a user.", "A delegate has no memory of its own.")
    : empty("No agent has saved anything.", ["An agent has memory if its Spec sets ", code("memory: true"), "."]);
  return h(Page, { title: "Memory", subtitle: ["What agents remember for ", h("strong", null, text(isDelegate ? user ?? "a user" : caller.scope.principal)), "."] },
    isDelegate && h(Form, { label: "Show", submit: async (values) => setParams({ user: values.user.trim() }) },
      field("User", h("input", { name: "user", required: true, autocomplete: "off", defaultValue: user }))),
    loaded(list, (files) => (files.length === 0 ? whenEmpty : table("Memory files", files, route, [
      ["File", (file) => code(file.path), "main"],
      ["Memory", (file) => text(file.memory)],
      ["Size", (file) => plural(file.size, "byte")],
      ["Labels", (file) => file.labels?.map(({ name }) => badge(text(name), "warn")) ?? none],
      ["Written by", (file) => (file.run_id ? h("a", { href: runLink(file.run_id) }, code(file.run_id)) : "the user")],
      ["Updated", (file) => time(file.updated_at)],
      ["Actions", (file) => [
        h(DialogButton, { title: `Open ${file.path}`, class: "small", content: (close) => h(Editor, { file, headers, close }) }, "Open"),
        confirmButton("Delete", file.path, `The agents with the memory ${file.memory} will forget what ${file.path} says about ${(isDelegate && user) || caller.scope.principal}.`,
          () => request("DELETE", route(file), { headers: { ...headers, "If-Match": `"${file.version}"` } }).then(() => `Deleted ${file.path}.`)),
      ], "actions"],
    ]))));
}

/**
 * Loads a file into its editor.
 * @param {{file: MemoryFile, headers: Record<string, string>, close: () => void}} props
 */
function Editor({ file, headers, close }) {
  const read = useQuery(async (signal) => {
    const response = await request("GET", route(file), { headers, signal });
    return { content: await response.text(), etag: response.headers.get("ETag") ?? "", labels: response.headers.get("Psych-Labels") };
  }, [route(file)]);
  return loaded(read, (stored) => h(FileForm, { file, stored, headers, close }));
}

/**
 * If an agent changes the file meanwhile, the user's text stays, and they must first accept the loss of that change.
 * @param {{file: MemoryFile, stored: {content: string, etag: string, labels: string | null}, headers: Record<string, string>, close: () => void}} props
 */
function FileForm({ file, stored, headers, close }) {
  const [opened] = useState(stored);
  const { content, etag, labels } = stored;
  return h(Form, {
    label: "Save",
    async submit({ body, clear }) {
      await request("PUT", route(file) + query({ clear_labels: clear && "true" }), { body, headers: { ...headers, "Content-Type": "text/plain", "If-Match": etag } });
      notify(`Saved ${file.path}.`);
      close();
      refresh();
    },
  },
  labels && block(content, "Stored content, with invisible characters shown"), // a text area would hide them from a review
  field("Content", h("textarea", { name: "body", class: "code", rows: 16, spellcheck: false, defaultValue: opened.content })),
  etag !== opened.etag && confirmation(etag, "This file has changed since you opened it. Saving undoes the changes below, unless you make them in your text too.",
    "Replace the changed file", diffBlock(opened.content, content, "Changes since you opened it")),
  labels && h("label", { class: "row" }, h("input", { type: "checkbox", name: "clear" }), "I have reviewed this text. Clear its labels: ", text(labels)));
}
