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

/** @typedef {{view: string, id: string, params: Record<string, string>}} Route */

/**
 * Returns the route of an agent's tab, or that of the list if there is no agent.
 * @param {string | undefined} id @param {string} tab @param {Route["params"]} params @returns {Route}
 */
const agentRoute = (id, tab, params) => (id ? { view: "agent", id, params: { ...params, tab } } : { view: "agents", id: "", params });

/** @type {Record<string, (route: Route) => Route>} Released views that the agents' pages have replaced. */
const moved = {
  specs: ({ params }) => agentRoute("", "", params),
  spec: ({ id, params }) => agentRoute(id, params.before ? "versions" : "definition", params),
  draft: ({ id, params }) => ({ view: "agent", id, params }),
  tools: ({ id, params }) => agentRoute(id, "tools", params),
  versions: ({ params: { spec, ...params } }) => agentRoute(spec, "versions", params),
};

/** @returns {Route} */
export function currentRoute() {
  const [route, ...search] = location.hash.replace(/^#\/?/, "").split("?");
  const [view, id = ""] = route.split("/");
  const written = { view, id: decode(id), params: Object.fromEntries(new URLSearchParams(search.join("?"))) };
  return Object.hasOwn(moved, view) ? moved[view](written) : written;
}

/**
 * Returns a link that keeps the selected tenant.
 * @param {string} route @param {Params} [params]
 */
export const link = (route, params) => "#" + route + query({ tenant: currentRoute().params.tenant, ...params });

/** @param {string} id */
export const runLink = (id) => link(path`/run/${id}`);

/** @param {string} id @param {string} [run] A Run of the branch to show. */
export const chatLink = (id, run) => link(path`/chat/${id}`, { run });

/** @param {string} name Empty for a new agent. @param {Params} [params] */
export const agentLink = (name, params) => link(name ? path`/agent/${name}` : "/agent", params);

/** @param {string} id @param {number} n */
export const turnLink = (id, n) => link(path`/turn/${id}`, { n });

/**
 * Returns a link to the current view with some parameters changed, and on its first page.
 * @param {Params} changes
 */
export function linkWith(changes) {
  const { view, id, params } = currentRoute();
  return (id ? path`#/${view}/${id}` : path`#/${view}`) + query({ ...params, before: "", ...changes });
}

/**
 * Changes parameters without adding a history entry.
 * @param {Params} changes
 */
export const setParams = (changes) => location.replace(linkWith(changes));
