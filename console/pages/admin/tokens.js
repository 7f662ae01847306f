// The API tokens of the selected tenant, or of all tenants.
import { path, post } from "../api.js";
import { none } from "../format.js";
import { refresh } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { isGroupRole, roleOfGroup } from "../run/held.js";
import { useConfirmation } from "../ui/confirmation.js";
import { DialogButton, Form, confirmButton, copyButton, field } from "../ui/controls.js";
import { Page, empty, icon, table } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { RelativeTime, block, text } from "../ui/text.js";
import { DependentSchedules } from "./dependents.js";
import { isAdmin, isWritable, remove, selectedTenant, tenantField, tenantLabel, unknownTenantWarning, updated, useTenantList } from "./shared.js";

const lifetimes = [["30d", "In 30 days"], ["1d", "In 1 day"], ["90d", "In 90 days"], ["365d", "In 1 year"], ["", "Never"]];

/**
 * A caller may grant the roles that it has, except that the metrics role is the operator's to grant.
 * An approver may also grant self_approver. An operator may grant any group, and so gets a field for their names.
 * @param {Caller} caller
 */
function grantableRoles({ roles }) {
  const own = roles.filter((role) => role !== "metrics");
  if (roles.includes("approver") && !roles.includes("self_approver")) own.push("self_approver");
  return roles.includes("operator") ? [...own, "metrics"] : own;
}

/** @param {string} names The names of groups, separated by commas or spaces. */
const rolesOfGroups = (names) => names.split(/[\s,]+/).filter(Boolean).map((name) => (isGroupRole(name) ? name : roleOfGroup(name)));

/** @param {Token} token */
function expiry({ expires_at: at }) {
  if (!at) return "never";
  return Date.parse(at) < Date.now() ? badge("expired", "bad") : h(RelativeTime, { at });
}

/** @param {string} tenant */
const route = (tenant) => path`/tenants/${tenant}/tokens`;

/** @param {ViewProps} props */
export function Tokens(props) {
  const { caller } = props;
  const tenant = selectedTenant(props);
  const content = () => h(CreateToken, { tenant, caller });
  const actions = isAdmin(caller) && h(DialogButton, { title: "Create token", class: "primary", content }, icon("plus"), "Create token");
  const whenEmpty = empty(tenant ? "This tenant has no stored tokens." : "These tenants have no stored tokens.", "Tokens from the tokens file are not listed.");
  return h(Page, { title: "Tokens", subtitle: ["API tokens of ", tenantLabel(tenant), "."], actions },
    useTenantList(props, "tokens", whenEmpty, (/** @type {Token[]} */ tokens) =>
      table("Tokens", tokens, (token) => `${token.tenant}/${token.name}`, [
        ["Name", (token) => text(token.name), "main"],
        ["Tenant", (token) => text(token.tenant)],
        ["User", (token) => text(token.principal)],
        ["Roles", (token) => token.roles?.join(", ") || none],
        ["Expires", expiry],
        ["Created", updated],
        ["Actions", (token) => isWritable(token, caller) && revokeButton(token), "actions"],
      ])));
}

/** @param {Token} token */
function revokeButton(token) {
  const target = `the token ${token.name} of ${token.tenant}/${token.principal}`;
  return confirmButton("Revoke", token.name, `Requests with ${target} will be rejected. This cannot be undone.`,
    () => remove(route(token.tenant) + path`/${token.name}`, token).then(() => `Revoked ${target}.`),
    () => h(DependentSchedules, {
      tenant: token.tenant,
      depends: (schedule) => (schedule.delegate ?? schedule.scope.principal) === token.principal,
      condition: ", unless last saved or resumed with another token",
    }));
}

/** @param {{tenant?: string, caller: Caller}} props */
function CreateToken({ tenant: selected, caller }) {
  const [token, setToken] = useState("");
  const { prompt, isAccepted, clear } = useConfirmation("Create the token anyway");
  if (token) {
    return h("div", { class: "stack" },
      h("p", { role: "alert" }, "Copy the token now. It is not shown again. ", copyButton(token, "token")), block(token, "New token"));
  }
  return h(Form, {
    label: "Create",
    async submit({ tenant = selected ?? "", name, principal, lifetime, groups = "" }, data) {
      if (!isAccepted(await unknownTenantWarning(tenant.trim(), caller))) return;
      const roles = [...data.getAll("roles"), ...rolesOfGroups(groups)];
      const body = { name: name.trim(), principal: principal.trim(), roles, expires_in: lifetime || undefined };
      /** @type {{token: string}} */
      const created = await post(route(tenant.trim()), body);
      setToken(created.token);
      refresh();
    },
  },
  tenantField(selected, caller, clear),
  field("Name", h("input", { name: "name", required: true, autocomplete: "off" })),
  field("User", h("input", { name: "principal", required: true }), "The principal that the token acts as."),
  field("Expires", h("select", { name: "lifetime" }, lifetimes.map(([value, label]) => h("option", { value }, label)))),
  h("fieldset", null, h("legend", null, "Roles"),
    grantableRoles(caller).map((role) => h("label", { class: "check" }, h("input", { type: "checkbox", name: "roles", value: role }), role))),
  caller.roles.includes("operator") && field("Approver groups", h("input", { name: "groups", autocomplete: "off", autocapitalize: "none" }),
    "Optional. The token approves the calls that rules hold for these groups, such as finance, cfo."),
  prompt);
}
