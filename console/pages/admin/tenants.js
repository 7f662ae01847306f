// Tenants and their policies.
import { APIError, getDocuments, path, post, query, request } from "../api.js";
import { CodeEditor, useCheck } from "../editor/editor.js";
import { refresh, useQuery } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { link } from "../router.js";
import { confirmation, useConfirmation } from "../ui/confirmation.js";
import { DialogButton, Form, confirmButton, field, notify, valueOf, warn } from "../ui/controls.js";
import { Page, empty, icon, loaded, notice, table } from "../ui/layout.js";
import { block, facts, text } from "../ui/text.js";
import { DependentSchedules } from "./dependents.js";
import { diffBlock } from "./diff.js";
import { effectsSummary, noAgents } from "./policyeffects.js";
import { ifMatch, isPlatformAdmin, isWritable, remove, source, updated, useList } from "./shared.js";
import { policyYAML } from "./yaml.js";

const template = `# The Specs that the tenant may use, by name or pattern.
specs: ["*"]
`;

/** @param {string} name */
const route = (name) => path`/tenants/${name}`;

const asYAML = { "Content-Type": "application/yaml" };

/**
 * A policy inherits nothing from that of the tenant "*", so a new one starts as a copy of it.
 * @param {{close: () => void}} props
 */
function NewPolicy({ close }) {
  /** @type {Query<{tenants: Tenant[]}>} */
  const firstPage = useQuery((signal) => getDocuments("/tenants" + query({ limit: 50 }), signal), []);
  return loaded(firstPage, ({ tenants }) => {
    const unlisted = tenants.find(({ name }) => name === "*");
    const initial = unlisted ? "# A copy of the policy of all other tenants.\n" + policyYAML(unlisted.json) : template;
    return h(PolicyEditor, { initial, isOperator: true, close });
  });
}

/**
 * Creates or edits a policy. If it has changed since the editor opened, the user must first accept the loss of that change.
 * @param {{item?: Tenant, initial: string, isOperator: boolean, close: () => void}} props
 */
function PolicyEditor({ item, initial, isOperator, close }) {
  const [opened] = useState({ etag: item?.etag, policy: initial });
  const [name, setName] = useState(item?.name ?? "");
  const [body, setBody] = useState(initial);
  const [deletedName, setDeletedName] = useState("");
  const verdict = useCheck(route(name || "unnamed") + "/check", body);
  const { prompt, isAccepted, clear } = useConfirmation("Save it anyway");
  /** @param {string} next */
  function edit(next) {
    setBody(next);
    clear();
  }
  return h(Form, {
    label: "Save",
    async submit({ restore }) {
      // The editor's verdict may be that of an earlier text.
      /** @type {{effects: PolicyEffects}} */
      const { effects } = await post(route(name) + "/check", body, asYAML);
      const isFinal = effects.operator_must_undo && !isOperator;
      const warning = `This narrows the policy of ${name}. You cannot widen it again, so only an operator can undo the change.`;
      if (!isAccepted(isFinal ? warning : "")) return;
      try {
        await request("PUT", route(name) + query({ restore }), { body, headers: { ...asYAML, ...ifMatch(item) } });
      } catch (error) {
        if (!(error instanceof APIError) || error.code !== "name_taken") throw error;
        setDeletedName(name);
        throw new Error("A deleted tenant had this name, and its data remains. Choose another name for a new customer, or restore the tenant.", { cause: error });
      } finally {
        refresh();
      }
      if (effects.specs.length > 0 || name === "*") notify(`Saved ${name}.`);
      else warn(`Saved ${name}. ${noAgents}`);
      close();
    },
  },
  !item && field("Name", h("input", { name: "name", required: true, autocomplete: "off", onInput: (/** @type {Event} */ event) => setName(valueOf(event).trim()) })),
  h(CodeEditor, { label: "Policy", value: body, onChange: edit, schema: "policy", verdict }),
  h("p", { class: "muted" }, "YAML or JSON, with the fields of a tenant in the configuration file. Ctrl+Space suggests them."),
  verdict.effects && effectsSummary(verdict.effects),
  prompt,
  item && item.etag !== opened.etag && confirmation(item.etag ?? "",
    "This policy has changed since you opened it. Saving undoes the changes below, unless you make them in your text too.",
    "Replace the changed policy", diffBlock(opened.policy, policyYAML(item.json), "Changes since you opened it")),
  name !== "" && name === deletedName && h("label", { class: "check" }, h("input", { type: "checkbox", name: "restore", value: "true" }),
    "Restore the deleted tenant, with its conversations, logins, memory and schedules"));
}

/** @param {ViewProps} props */
export function Tenants({ caller, params: { before } }) {
  /** @type {(item?: Tenant) => (close: () => void) => Children} */
  const editor = (item) => (close) =>
    (item ? h(PolicyEditor, { item, initial: policyYAML(item.json), isOperator: isPlatformAdmin(caller), close }) : h(NewPolicy, { close }));
  const actions = isPlatformAdmin(caller) && h(DialogButton, { title: "Add tenant", class: "primary", content: editor() }, icon("plus"), "Add tenant");
  /** @param {Tenant} tenant */
  function rowActions(tenant) {
    if (!isWritable(tenant, caller)) return h(DialogButton, { title: `View ${tenant.name}`, class: "small", content: () => block(policyYAML(tenant.json), "Policy") }, "View");
    return [
      h(DialogButton, { title: `Edit ${tenant.name}`, class: "small", content: editor(tenant) }, "Edit"),
      isPlatformAdmin(caller) && confirmButton("Delete", tenant.name,
        `This deletes the policy of ${tenant.name} and its stored Specs, secrets and tokens, and denies it access. Its Runs are kept.`,
        () => remove(route(tenant.name), tenant).then(() => `Deleted the tenant ${tenant.name}.`),
        () => tenant.name !== "*" && h(DependentSchedules, { tenant: tenant.name, depends: () => true })),
    ];
  }
  return h(Page, { title: "Tenants", subtitle: "A policy limits a tenant's Specs, tools and spend.", actions },
    useList("/tenants", "tenants", { before }, empty("No tenant has a policy."), (/** @type {Tenant[]} */ tenants) =>
      table("Tenants", tenants, ({ name }) => name, [
        ["Name", ({ name }) => h("strong", null, name === "*" ? "* (all others)" : text(name))],
        ["Policy", ({ policy, warnings = [] }) => [facts(Object.keys(policy).join(", ") || "empty"), warnings.map((warning) => notice(text(warning)))], "main"],
        ["Open", ({ name }) => name !== "*" && ["Runs", "Agents", "Tokens", "Secrets"].map((view) =>
          h("a", { class: "shortcut", href: link("/" + view.toLowerCase(), { tenant: name }) }, view))],
        ["Source", source],
        ["Updated", updated],
        ["Actions", rowActions, "actions"],
      ])));
}
