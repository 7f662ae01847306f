// An operator's own tenant may be permitted nothing, so an operator can test servers and try drafts in another tenant.
import { listTenantNames } from "../api.js";
import { scopeName } from "../format.js";
import { useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { select } from "../ui/controls.js";
import { notice } from "../ui/layout.js";
import { text } from "../ui/text.js";

/**
 * Returns the selected tenant if it is not the caller's own, which only an operator can select.
 * @param {Caller} caller @param {string | undefined} tenant
 */
export const visitedTenant = (caller, tenant) => (tenant && tenant !== "*" && tenant !== caller.scope.tenant ? tenant : undefined);

/**
 * Returns the scope that the caller's requests have with the parameter in_tenant.
 * @param {Caller} caller @param {string | undefined} visited @returns {Scope}
 */
export const scopeIn = (caller, visited) => (visited ? { tenant: visited, principal: "operator:" + scopeName(caller.scope) } : caller.scope);

/**
 * Lets an operator choose among their own tenant and either one other or all.
 * @param {{label: string, caller: Caller, only?: string, visited?: string, choose: (tenant?: string) => void}} props
 */
export function TenantChoice({ label, caller, only, visited, choose }) {
  const own = caller.scope.tenant;
  const { data: names = [] } = useQuery(async (signal) => (only ? [only] : listTenantNames(signal)), [only]);
  const options = [["", `${own} (your own)`], ...names.filter((name) => name !== own).map((name) => [name])];
  return (options.length > 1 || Boolean(visited)) &&
    h("div", { class: "row toolbar" }, h("span", { class: "muted" }, label), select(label, visited, options, (tenant) => choose(tenant || undefined)));
}

/** @param {string} tenant */
export const draftVisitNotice = (tenant) => notice("The draft runs in ", h("strong", null, text(tenant)),
  ", with its shared secrets, rules and budget. Its tools change that tenant's real data, and its approvers see the chat.");
