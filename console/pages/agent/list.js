// The list of agents.
import { isAdmin, source, useList } from "../admin/shared.js";
import { none } from "../format.js";
import { h } from "../lib/preact.js";
import { agentLink, link } from "../router.js";
import { Page, empty, icon, notice, table } from "../ui/layout.js";
import { text } from "../ui/text.js";
import { editedDrafts } from "../unsaved.js";
import { audience } from "./reach.js";

/** @param {import("../unsaved.js").Draft} draft */
const draftNotice = ({ id, owner }) => notice("You have unpublished edits of ",
  h("a", { href: agentLink(id, { owner }) }, id ? text(id) : "a new agent", " for ", audience(owner)), ".");

/** @param {ViewProps} props */
export function Agents({ caller, params }) {
  const operator = caller.roles.includes("operator");
  const tenant = params.tenant ?? (operator ? "*" : caller.scope.tenant);
  const actions = isAdmin(caller) && h("a", { class: "button primary", href: agentLink("", { owner: tenant }) }, icon("plus"), "New agent");
  const subtitle = tenant === "*" ? "The agents that all tenants share. Pick a tenant to see its own too." : ["The agents that ", text(tenant), " can use."];
  /** @param {Spec} spec */
  const mayChat = (spec) => spec.tenant === "*" || spec.tenant === caller.scope.tenant;
  return h(Page, { title: "Agents", subtitle, actions },
    editedDrafts(caller).map(draftNotice),
    useList("/specs", "specs", { tenant, before: params.before }, empty("No agents are published."), (/** @type {Spec[]} */ specs) =>
      table("Agents", specs, (spec) => spec.name, [
        ["Name", (spec) => [
          h("a", { href: agentLink(spec.name, { owner: spec.tenant }) }, text(spec.name)), spec.description && h("p", { class: "muted" }, text(spec.description)),
        ], "main"],
        ["Servers", (spec) => text(spec.servers.map((server) => server.name).join(", ") || none)],
        ["Published for", (spec) => audience(spec.tenant)],
        ["Source", source],
        ["Actions", (spec) => mayChat(spec) && h("a", { class: "button small", href: link("/chat", { agent: spec.name }) }, "Open a chat"), "actions"],
      ])));
}
