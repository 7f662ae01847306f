// Routes have the form #/VIEW/ID?PARAMS. The URL's own query is reserved for OAuth callbacks.
import { path, query } from "./api.js";

/** @param {string} segment */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment; // the view reports that it does not exist
  }
}

export function currentRoute() {
  const [route, ...search] = location.hash.replace(/^#\/?/, "").split("?");
  const [view, id = ""] = route.split("/");
  return { view, id: decode(id), params: Object.fromEntries(new URLSearchParams(search.join("?"))) };
}

/**
 * Returns a link that keeps the selected tenant.
 * @param {string} route @param {Params} [params]
 */
export const link = (route, params) => "#" + route + query({ tenant: currentRoute().params.tenant, ...params });

/** @param {string} id */
export const runLink = (id) => link(path`/run/${id}`);

/** @param {string} id @param {number} n */
export const turnLink = (id, n) => link(path`/turn/${id}`, { n });

/**
 * Returns a link to the current view with some parameters changed, and on its first page.
 * @param {Params} changes
 */
export function linkWith(changes) {
  return (location.hash.split("?")[0] || "#/") + query({ ...currentRoute().params, before: "", ...changes });
}

/**
 * Changes parameters without adding a history entry.
 * @param {Params} changes
 */
export const setParams = (changes) => location.replace(linkWith(changes));
