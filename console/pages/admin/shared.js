// What the administration pages share: paged lists and ETags.
import { get, getDocuments, listTenantNames, path, query, request, statusOf } from "../api.js";
import { none } from "../format.js";
import { useQuery } from "../hooks.js";
import { h, useRef } from "../lib/preact.js";
import { link } from "../router.js";
import { field } from "../ui/controls.js";
import { loaded, pager } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { text, time } from "../ui/text.js";
import { editors } from "../unsaved.js";

/** @param {Caller} caller */
export const isAdmin = (caller) => caller.roles.includes("admin");

/** @param {Caller} caller */
export const isPlatformAdmin = (caller) => isAdmin(caller) && caller.roles.includes("operator");

/**
 * Reports whether the caller sees the Runs and the connections of other users.
 * @param {Caller} caller
 */
export const seesOthers = (caller) => caller.roles.includes("approver") || caller.roles.includes("operator");

/**
 * Returns the subtitle of a list that omits other users' items. Only an admin expects those, because their totals count all users.
 * @param {Caller} caller @param {string} items
 */
export const ownOnlyNote = (caller, items) => isAdmin(caller) && !seesOthers(caller) && `Only your own ${items}. Those of other users need the approver role.`;

/** @param {Managed} item @param {Caller} caller */
export const isWritable = (item, caller) => isAdmin(caller) && item.source !== "file";

/** @param {Managed} [item] @returns {Record<string, string>} */
export const ifMatch = (item) => (item?.etag ? { "If-Match": item.etag } : {});

/** @param {string} route @param {Managed} item */
export const remove = (route, item) => request("DELETE", route, { headers: ifMatch(item) });

/** @param {Managed} item */
export const source = (item) => (item.source === "file" ? badge("file, read-only") : badge("API", "busy"));

/** @param {Managed} item */
export const updated = (item) => (item.updated_at ? time(item.updated_at) : none);

/**
 * Loads and shows one page of a list.
 * @template T
 * @param {string} route @param {string} member The response's array. @param {Record<string, string>} params
 * @param {Children} whenEmpty @param {(items: T[]) => Children} show
 */
export function useList(route, member, { before, ...params }, whenEmpty, show) {
  const url = route + query({ ...params, after: before, limit: 50 });
  /** @type {Query<Record<string, T[]> & {next?: string}>} */
  const list = useQuery((signal) => getDocuments(url, signal), [url]);
  return loaded(list, (page) => [page[member].length > 0 ? show(page[member]) : whenEmpty, pager(before, page.next)]);
}

/**
 * Is like useQuery, for a list whose rows open editors. A dialog closes with its row, as when another user deletes that. So the
 * list does not change while a dialog has edits.
 * @template T
 * @param {(signal: AbortSignal) => Promise<T>} load @param {unknown[]} keyParts @param {number} [interval]
 */
export function useEditableList(load, keyParts, interval) {
  const latest = useRef(/** @type {T | undefined} */ (undefined));
  const list = useQuery(async (signal) => {
    const data = await load(signal);
    return editors.size > 0 ? latest.current ?? data : data;
  }, keyParts, interval);
  latest.current = list.data;
  return list;
}

const tenantsPerPage = 20;

/**
 * Returns the tenant that a page shows. It is undefined if an operator has selected all tenants.
 * @param {ViewProps} props
 */
export const selectedTenant = ({ caller, params }) => params.tenant || (caller.roles.includes("operator") ? undefined : caller.scope.tenant);

/** @param {string | undefined} tenant */
export const tenantLabel = (tenant) => (tenant ? h("strong", null, text(tenant)) : "all tenants");

/**
 * Names the selected tenant, which a new item will belong to. If none is selected, it returns a field for the tenant.
 * @param {string | undefined} tenant @param {Caller} caller @param {() => void} onInput
 */
export const tenantField = (tenant, caller, onInput) => (tenant ? h("p", null, "For the tenant ", tenantLabel(tenant), ".")
  : field("Tenant", h("input", { name: "tenant", list: "tenants", required: true, defaultValue: caller.scope.tenant, onInput })));

/**
 * Returns a warning if a tenant has no policy, or else "". The API accepts any name, so a mistyped one would create a tenant.
 * @param {string} tenant @param {Caller} caller
 */
export async function unknownTenantWarning(tenant, caller) {
  if (tenant === caller.scope.tenant) return "";
  return get(path`/tenants/${tenant}`).then(() => "", (error) => {
    if (statusOf(error) !== 404) throw error;
    return `No tenant named ${tenant} has a policy, so check the spelling. Only the policy of all other tenants, if there is one, would apply to it.`;
  });
}

/**
 * Loads and shows one page of a list that each tenant has. For all tenants, a page has the start of several
 * tenants' lists, with links to the rest.
 * @template T
 * @param {ViewProps} props @param {"tokens" | "secrets"} member
 * @param {Children} whenEmpty @param {(items: (T & {tenant: string})[]) => Children} show
 */
export function useTenantList(props, member, whenEmpty, show) {
  const selected = selectedTenant(props);
  const { before } = props.params;
  const list = useQuery(async (signal) => {
    const names = selected ? [selected]
      : [...new Set([props.caller.scope.tenant, ...await listTenantNames(signal)])].toSorted().filter((name) => name > (before ?? ""));
    const pages = await Promise.all(names.slice(0, tenantsPerPage).map(async (tenant) => {
      /** @type {Record<string, T[]> & {next?: string}} */
      const page = await get(path`/tenants/${tenant}/${member}` + query({ after: selected && before, limit: 50 }), signal);
      return { tenant, next: page.next, items: page[member].map((item) => ({ ...item, tenant })) };
    }));
    return { pages, next: selected ? pages[0].next : names[tenantsPerPage] && names[tenantsPerPage - 1] };
  }, [selected, before]);
  return loaded(list, ({ pages, next }) => [
    pages.some(({ items }) => items.length > 0) ? show(pages.flatMap(({ items }) => items)) : whenEmpty,
    !selected && pages.map((page) => page.next &&
      h("a", { href: link("/" + member, { tenant: page.tenant, before: page.next }) }, `More ${member} of `, text(page.tenant))),
    pager(before, next),
  ]);
}
