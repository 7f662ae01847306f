// The secrets of the selected tenant, or of all tenants. Their values are write-only.
import { path, query, request } from "../api.js";
import { refresh } from "../hooks.js";
import { h } from "../lib/preact.js";
import { DialogButton, Form, confirmButton, field, notify } from "../ui/controls.js";
import { Page, empty, icon, table } from "../ui/layout.js";
import { text } from "../ui/text.js";
import { ifMatch, isAdmin, isWritable, remove, selectedTenant, tenantField, tenantLabel, updated, useTenantList } from "./shared.js";

/** @param {{tenant: string, name: string, principal: string}} secret */
const route = ({ tenant, name, principal }) => path`/tenants/${tenant}/secrets/${name}` + query({ principal });

/** @param {ViewProps} props */
export function Secrets(props) {
  const { caller } = props;
  const selected = selectedTenant(props);
  /** @type {(secret?: Secret) => (close: () => void) => Children} */
  const editor = (secret) => (close) => h(Form, {
    label: "Save",
    async submit({ tenant = selected ?? "", name, principal, value }) {
      await request("PUT", route(secret ?? { tenant: tenant.trim(), name, principal }), { body: { value }, headers: ifMatch(secret) }).finally(refresh);
      notify("Saved the secret.");
      close();
    },
  },
  !secret && tenantField(selected, caller),
  !secret && field("Name", h("input", { name: "name", required: true, autocomplete: "off" })),
  !secret && field("User", h("input", { name: "principal" }), "Leave this empty for all of the tenant's users."),
  // A password input would remove the newlines of a PEM key.
  field("Value", h("textarea", { name: "value", class: "code masked", required: true, spellcheck: false, autocomplete: "off" })));
  const actions = isAdmin(caller) && h(DialogButton, { title: "Add secret", class: "primary", content: editor() }, icon("plus"), "Add secret");
  const whenEmpty = empty(selected ? "This tenant has no stored secrets." : "These tenants have no stored secrets.",
    "Secrets from files and the environment are not listed.");
  return h(Page, { title: "Secrets", subtitle: ["Credentials of ", tenantLabel(selected), ". Values cannot be read back."], actions },
    useTenantList(props, "secrets", whenEmpty, (/** @type {Secret[]} */ secrets) =>
      table("Secrets", secrets, route, [
        ["Name", (secret) => text(secret.name), "main"],
        ["Tenant", (secret) => text(secret.tenant)],
        ["User", ({ principal }) => (principal === "*" ? "all users" : text(principal))],
        ["Updated", updated],
        ["Actions", (secret) => isWritable(secret, caller) && [
          h(DialogButton, { title: `Replace ${secret.name}`, class: "small", content: editor(secret) }, "Replace"),
          confirmButton("Delete", secret.name, "Calls that need this secret will fail.", () => remove(route(secret), secret)),
        ], "actions"],
      ])));
}
