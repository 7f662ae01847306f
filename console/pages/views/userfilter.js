// The filter of a list by user.
import { listTenantNames } from "../api.js";
import { scopeName } from "../format.js";

const timeoutMS = 10_000;

/**
 * Returns the URL parameters that select a user. It accepts an ID, and also "tenant/ID" as a table prints it.
 * @param {string} typed @param {Caller} caller @param {{scope: Scope}[]} rows Those of the table. @returns {Promise<Params>}
 */
export async function userFilter(typed, caller, rows) {
  const name = typed.trim();
  if (!name) return {};
  const { tenant, principal } = name.endsWith("…") ? findShortened(name, rows) : await split(name, caller);
  return tenant && caller.roles.includes("operator") ? { tenant, principal } : { principal };
}

/**
 * A table shortens the ID of a user who has a name.
 * @param {string} name @param {{scope: Scope}[]} rows
 */
function findShortened(name, rows) {
  const matches = new Map(rows.map(({ scope }) => [scopeName(scope), scope]));
  const found = [...matches].filter(([full]) => full.startsWith(name.slice(0, -1)));
  if (found.length !== 1) throw new Error("Enter the user's whole ID, which the page of one of their Runs shows.");
  return found[0][1];
}

/**
 * An ID may contain a slash, so the text before the first one counts as a tenant only if the caller can see such a tenant.
 * @param {string} name @param {Caller} caller @returns {Promise<{tenant?: string, principal: string}>}
 */
async function split(name, caller) {
  const [, tenant, principal] = /^([^/]+)\/(.+)$/.exec(name) ?? [];
  if (!tenant) return { principal: name };
  if (tenant === caller.scope.tenant) return { tenant, principal };
  const others = caller.roles.includes("operator") ? await listTenantNames(AbortSignal.timeout(timeoutMS)) : [];
  return others.includes(tenant) ? { tenant, principal } : { principal: name };
}
