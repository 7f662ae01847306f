// The tenants that the publication of a Spec reaches.
import { get, path, query } from "../api.js";
import { plural } from "../format.js";
import { useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { loaded, notice } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { text } from "../ui/text.js";

/** @param {string} tenant */
export const audience = (tenant) => (tenant === "*" ? "all tenants" : text(tenant));

/** @param {{name: string, owner: string}} props */
export function Reach({ name, owner }) {
  const route = path`/specs/${name}/reach` + query({ tenant: owner });
  /** @type {Query<{tenants: string[], count: number, unlisted: boolean, replaces: string[]}>} */
  const reach = useQuery((signal) => get(route, signal), [route]);
  return h("div", { class: "stack" }, loaded(reach, ({ tenants, count, unlisted, replaces }) => [
    h("div", { class: "row reach", tabIndex: 0, role: "group", "aria-label": "Tenants reached" },
      count === 0 && !unlisted ? "No tenant can use a Spec with this name." : h("span", { class: "muted" }, "Reaches"),
      tenants.map((tenant) => badge(text(tenant), "busy")),
      count > tenants.length && badge(plural(count - tenants.length, "more tenant"), "busy"),
      unlisted && badge("every tenant without a policy", "warn")),
    replaces.length > 0 && notice("It takes the place of the Spec with this name that these tenants own: ", text(replaces.join(", ")), "."),
  ]));
}
