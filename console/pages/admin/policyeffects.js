// What saving a tenant's policy would do, according to the runtime's check.
import { h } from "../lib/preact.js";
import { notice } from "../ui/layout.js";
import { text } from "../ui/text.js";

const maxNamed = 20;

/** @param {string[]} names */
const list = (names) => names.slice(0, maxNamed).join(", ") + (names.length > maxNamed ? " and more" : "");

export const noAgents = "With this policy, the tenant can use no agent, so its users cannot chat.";

/** @param {PolicyEffects} effects */
export function effectsSummary({ specs, without_model: withoutModel, without_tools: withoutTools }) {
  const advice = withoutModel.length > 0 ? "" : " List a published agent under specs, or publish one for the tenant.";
  return h("div", { class: "stack", role: "status" },
    specs.length > 0 ? h("p", null, "Agents that the tenant can use: ", h("strong", null, text(list(specs)))) : notice(noAgents + advice),
    withoutModel.length > 0 && notice("These agents cannot run, because models does not list their endpoint: ", text(list(withoutModel)), "."),
    withoutTools.length > 0 && notice("These agents have a server of which the policy permits no tool: ", text(list(withoutTools)), "."));
}
