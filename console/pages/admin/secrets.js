// The secrets of the selected tenant, or of all tenants. Their values are write-only.
import { get, path, query, request } from "../api.js";
import { refresh } from "../hooks.js";
import { h } from "../lib/preact.js";
import { useConfirmation } from "../ui/confirmation.js";
import { DialogButton, Form, confirmButton, field, notify } from "../ui/controls.js";
import { Page, empty, icon, table } from "../ui/layout.js";
import { text } from "../ui/text.js";
import { ifMatch, isAdmin, isWritable, remove, selectedTenant, tenantField, tenantLabel, unknownTenantWarning, updated, useTenantList } from "./shared.js";

/** @param {{tenant: string, name: string, principal: string}} secret */
const route = ({ tenant, name, principal }) => path`/tenants/${tenant}/secrets/${name}` + query({ principal });

/**
 * Several tenants, and several users of one, may have a secret with the same name.
 * @param {{tenant: string, name: string, principal: string}} secret
 */
const describe = ({ tenant, name, principal }) => `the secret ${name} of ${tenant}, for ${principal && principal !== "*" ? principal : "all its users"}`;

/** @param {ViewProps} props */
export function Secrets(props) {
  const { caller } = props;
  const selected = selectedTenant(props);
  /** @type {(secret?: Secret) => (close: () => void) => Children} */
  const editor = (secret) => (close) => h(Editor, { secret, selected, caller, close });
  const actions = isAdmin(caller) && h(DialogButton, { title: "Add secret", class: "primary", content: editor() }, icon("plus"), "Add secret");
  const whenEmpty = empty(selected ? "This tenant has no stored secrets." : "These tenants have no stored secrets.",
    "Secrets from files and the environment are not listed.");
  return h(Page, { title: "Secrets", subtitle: ["Credentials of ", tenantLabel(selected), ". Values cannot be read back."], actions },
    useTenantList(props, "secrets", whenEmpty, (/** @type {Secret[]} */ secrets) =>
      table("Secrets", secrets, route, [
        ["Name", (secret) => text(secret.name), "main"],
        ["Tenant", (secret) => text(secret.tenant)],
        ["User", ({ principal }) => (principal === "*" ? "all users" : text(principal))],
        ["Owner", owner],
        ["Updated", updated],
        ["Actions", (secret) => isWritable(secret, caller) && [
          h(DialogButton, { title: `Replace ${secret.name}`, class: "small", content: editor(secret) }, "Replace"),
          confirmButton("Delete", secret.name, `This deletes ${describe(secret)}. Calls that need it will fail.`,
            () => remove(route(secret), secret).then(() => `Deleted ${describe(secret)}.`)),
        ], "actions"],
      ])));
}

/** @param {Secret} secret */
function owner({ owner: name, tenant_specs: specs }) {
  return [name, name === "operator" && specs && h("p", { class: "problem" }, "Not available to ", text(specs.join(", ")))];
}

/**
 * Describes what stops working if an operator writes a value under the name of a secret, or returns "".
 * @param {Secret | undefined} secret
 */
function takeoverWarning(secret) {
  if (secret?.owner !== "tenant" || !secret.tenant_specs) return "";
  return "The value will belong to the operator, and an operator's secret is not sent to a server that the tenant chose. " +
    `These agents of ${secret.tenant} will fail whenever they need it: ${secret.tenant_specs.join(", ")}. ` +
    "To keep them working, have the tenant's admin save the value, or first list their servers under credentials in the tenant's policy.";
}

/**
 * Returns a warning if a value has what a paste often adds and the masked field hides, or else "". The runtime itself removes
 * the line break after a value of one line, and a PEM key needs its own.
 * @param {string} value
 */
function paddingWarning(value) {
  const ends = [/^[\s\p{Cf}]/u.test(value) && "starts", /[\s\p{Cf}]$/u.test(value.replace(/[\r\n]+$/, "")) && "ends"].filter(Boolean);
  return ends.length > 0 ? `The value ${ends.join(" and ")} with a space or an invisible character. That is stored too, so remove it unless it is part of the secret.` : "";
}

/**
 * Returns a secret of a name that the tenant owns, for any user.
 * @param {string} tenant @param {string} name @returns {Promise<Secret | undefined>}
 */
async function findTenantsOwn(tenant, name) {
  let after;
  do {
    /** @type {{secrets: Secret[], next?: string}} */
    const page = await get(path`/tenants/${tenant}/secrets` + query({ after, limit: 1000 }));
    const found = page.secrets.find((secret) => secret.name === name && secret.owner === "tenant");
    if (found) return { ...found, tenant };
    after = page.next;
  } while (after);
  return undefined;
}

/** @param {{secret?: Secret, selected?: string, caller: Caller, close: () => void}} props secret is absent for a new one. */
function Editor({ secret, selected, caller, close }) {
  const isOperator = caller.roles.includes("operator");
  const { prompt, isAccepted, clear } = useConfirmation("Save it anyway", isOperator ? takeoverWarning(secret) : "");
  // A corrected value must not need the checkbox of the warning about its spaces.
  const recheck = () => isAccepted(isOperator ? takeoverWarning(secret) : "");
  /** @param {{tenant: string, name: string}} saved */
  async function warningFor({ tenant, name }) {
    if (!isOperator) return "";
    if (secret) return takeoverWarning(secret);
    // A secret for one user takes precedence over the tenant's own for all users.
    return takeoverWarning(await findTenantsOwn(tenant, name)) || unknownTenantWarning(tenant, caller);
  }
  return h(Form, {
    label: "Save",
    async submit({ tenant = selected ?? "", name, principal, value }) {
      const saved = secret ?? { tenant: tenant.trim(), name: name.trim(), principal: principal.trim() };
      if (!isAccepted([await warningFor(saved), paddingWarning(value)].filter(Boolean).join(" "))) return;
      await request("PUT", route(saved), { body: { value }, headers: ifMatch(secret) }).finally(refresh);
      notify(`Saved ${describe(saved)}.`);
      close();
    },
  },
  secret && h("p", null, text(`This replaces ${describe(secret)}.`)),
  !secret && tenantField(selected, caller, clear),
  !secret && field("Name", h("input", { name: "name", required: true, autocomplete: "off", onInput: clear })),
  !secret && field("User", h("input", { name: "principal" }), "Leave this empty for all of the tenant's users."),
  // A password input would remove the newlines of a PEM key.
  field("Value", h("textarea", { name: "value", class: "code masked", required: true, spellcheck: false, autocomplete: "off", onInput: recheck })),
  prompt);
}
