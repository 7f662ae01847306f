// Tenants and their policies.
import { path, request } from "../api.js";
import { CodeEditor, useCheck } from "../editor/editor.js";
import { refresh } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { link } from "../router.js";
import { DialogButton, Form, confirmButton, field, notify, valueOf } from "../ui/controls.js";
import { Page, empty, icon, table } from "../ui/layout.js";
import { facts, text } from "../ui/text.js";
import { ifMatch, isPlatformAdmin, isWritable, remove, source, toYAML, updated, useList, yamlBlock } from "./shared.js";

const template = `# The Specs that the tenant may use, by name or pattern.
specs: ["*"]
`;

/** @param {string} name */
const route = (name) => path`/tenants/${name}`;

/** @type {(item?: Tenant) => (close: () => void) => Children} */
const editor = (item) => (close) => h(PolicyEditor, { item, close });

/**
 * Creates a policy, or edits one as it was when the editor opened. The API rejects the write if it has changed since.
 * @param {{item?: Tenant, close: () => void}} props
 */
function PolicyEditor(props) {
  const [{ item, close }] = useState(props);
  const [name, setName] = useState(item?.name ?? "");
  const [body, setBody] = useState(item ? toYAML(item.policy) : template);
  const verdict = useCheck(route(name.trim() || "unnamed") + "/check", body);
  return h(Form, {
    label: "Save",
    async submit() {
      await request("PUT", route(name), { body, headers: { "Content-Type": "application/yaml", ...ifMatch(item) } }).finally(refresh);
      notify(`Saved ${name}.`);
      close();
    },
  },
  !item && field("Name", h("input", { name: "name", required: true, autocomplete: "off", onInput: (/** @type {Event} */ event) => setName(valueOf(event)) })),
  h(CodeEditor, { label: "Policy", value: body, onChange: setBody, schema: "policy", verdict }),
  h("p", { class: "muted" }, "YAML or JSON, with the fields of a tenant in the configuration file. Ctrl+Space suggests them."));
}

/** @param {ViewProps} props */
export function Tenants({ caller, params: { before } }) {
  const actions = isPlatformAdmin(caller) && h(DialogButton, { title: "Add tenant", class: "primary", content: editor() }, icon("plus"), "Add tenant");
  /** @param {Tenant} tenant */
  function rowActions(tenant) {
    if (!isWritable(tenant, caller)) return h(DialogButton, { title: `View ${tenant.name}`, class: "small", content: () => yamlBlock(tenant.policy, "Policy") }, "View");
    return [
      h(DialogButton, { title: `Edit ${tenant.name}`, class: "small", content: editor(tenant) }, "Edit"),
      isPlatformAdmin(caller) && confirmButton("Delete", tenant.name,
        "This deletes the tenant's policy and its stored Specs, secrets and tokens, and denies it access. Its Runs are kept.",
        () => remove(route(tenant.name), tenant)),
    ];
  }
  return h(Page, { title: "Tenants", subtitle: "A policy limits a tenant's Specs, tools and spend.", actions },
    useList("/tenants", "tenants", { before }, empty("No tenant has a policy."), (/** @type {Tenant[]} */ tenants) =>
      table("Tenants", tenants, ({ name }) => name, [
        ["Name", ({ name }) => h("strong", null, name === "*" ? "* (all others)" : text(name))],
        ["Policy", ({ policy }) => facts(Object.keys(policy).join(", ") || "empty"), "main"],
        ["Open", ({ name }) => name !== "*" && ["Runs", "Agents", "Tokens", "Secrets"].map((view) =>
          h("a", { class: "shortcut", href: link("/" + view.toLowerCase(), { tenant: name }) }, view))],
        ["Source", source],
        ["Updated", updated],
        ["Actions", rowActions, "actions"],
      ])));
}
