// The tools that a Spec offers the caller, and why others are excluded.
import { get, path, query } from "../api.js";
import { none, plural } from "../format.js";
import { useQuery } from "../hooks.js";
import { Fragment, h, useState } from "../lib/preact.js";
import { Search } from "../ui/controls.js";
import { textOrJSON } from "../ui/json.js";
import { Panel, empty, errorBox, loaded, notice, table } from "../ui/layout.js";
import { badge, statusBadge } from "../ui/status.js";
import { block, code, diffLines, text } from "../ui/text.js";
import { useServers } from "../views/servers.js";

/** @type {Record<string, string>} */
const exclusions = {
  tenant: "The tenant does not permit it.", spec: "The Spec does not allow it.",
  unreachable: "Its server cannot be reached.", withheld: "It is temporarily withheld.",
};

/** @param {{name: string, owner: string, caller: Caller, params: Record<string, string>}} props */
export function Tools({ name, owner, caller, params: { q = "", tenant } }) {
  const { specs, visited, tenantChoice, list, error } = useServers(caller, tenant);
  return h(Fragment, null, tenantChoice, errorBox(error), loaded(specs, (all) => {
    const spec = all.find((one) => one.name === name && one.tenant === owner);
    if (!spec) return empty([text(visited ?? caller.scope.tenant), " cannot use this agent."], caller.roles.includes("operator") && "Choose a tenant that can.");
    return [
      h(Panel, { title: "Servers" }, list(spec)),
      h("div", { class: "row toolbar" }, h(Search, { label: "Filter by name or description", value: q }),
        h("span", { class: "muted" }, "What a Run that you start would be offered now")),
      h(ToolList, { spec, visited, filter: q.trim().toLowerCase() }),
    ];
  }));
}

/** @param {{spec: Spec, visited?: string, filter: string}} props */
function ToolList({ spec, visited, filter }) {
  /** @type {Query<{servers: OfferedServer[], tools: Tool[], warnings?: string[], pin_changes?: PinChange[]}>} */
  const offer = useQuery((signal) => get(path`/specs/${spec.name}/tools` + query({ in_tenant: visited }), signal), [spec.name, spec.version, visited]);
  return h(Fragment, null, loaded(offer, ({ servers, tools, warnings = [], pin_changes: changes = [] }) => {
    const found = tools.filter((tool) => `${tool.name} ${tool.description ?? ""}`.toLowerCase().includes(filter));
    const offered = found.filter((tool) => tool.callable);
    const excluded = found.filter((tool) => !tool.callable);
    const unconnected = servers.filter((server) => server.needs).map((server) => server.name);
    return [
      servers.map((server) => !server.reachable && !server.needs && errorBox(server.reason)),
      unconnected.length > 0 && h("p", { class: "muted" }, "You have not connected these servers, so their tools are not listed: ", text(unconnected.join(", ")), "."),
      warnings.map((warning) => notice(text(warning))),
      changes.length > 0 && h(Panel, {
        title: `${plural(changes.length, "difference")} from the pins`,
        aside: h("span", { class: "muted" }, "Whatever is new or changed is withheld until you accept it with ", code("runtime pin")),
      }, changes.map(pinChange)),
      h(Panel, { title: `${plural(offered.length, "tool")} offered` },
        offered.length === 0 && empty(filter ? "No tools match." : "This agent offers you no tools."),
        offered.map((tool) => h(ToolRow, { key: tool.name, tool }, tool.deferred && badge("on demand"), statusBadge(tool.class)))),
      excluded.length > 0 && h(Panel, { title: `${plural(excluded.length, "tool")} excluded` }, h("ul", { class: "list" },
        excluded.map((tool) => h("li", { class: "row spread" }, code(tool.name), h("span", { class: "muted" }, tool.why ? text(`Withheld: ${tool.why}.`) : exclusions[tool.excluded_by]))))),
    ];
  }));
}

/** @param {PinChange} change */
function pinChange({ server, tool, kind, diff }) {
  const subject = kind === "instructions" ? `Instructions of ${server}` : `${server}: ${tool}`;
  return h("details", { class: "tool", open: kind !== "removed" },
    h("summary", null, h("span", { class: "grow" }, code(subject)), badge(kind === "instructions" ? "changed" : kind, kind === "removed" ? "neutral" : "warn")),
    h("div", { class: "padded" }, block(diff, `Difference in ${subject}`, diffLines)));
}

/**
 * Descriptions are shown verbatim: Markdown could hide instructions that the model reads.
 * @param {{tool: ToolDefinition, children?: Children}} props The children are badges.
 */
export function ToolRow({ tool, children }) {
  const [open, setOpen] = useState(false);
  const onToggle = (/** @type {Event} */ event) => setOpen(/** @type {HTMLDetailsElement} */ (event.currentTarget).open);
  return h("details", { class: "tool", onToggle },
    h("summary", null, code(tool.name), h("span", { class: "muted truncate grow" }, !open && text(tool.description)), children),
    open && h("div", { class: "columns padded" },
      h("div", { class: "stack" }, h("h3", { class: "label" }, "Description"), h("p", { class: "verbatim" }, text(tool.description || none)), parameters(tool)),
      h("div", { class: "stack" }, h("h3", { class: "label" }, "Input schema"),
        block(JSON.stringify(tool.input_schema ?? {}, null, 2), `Schema of ${tool.name}`, textOrJSON))));
}

/**
 * The schema comes from a server and may be invalid.
 * @param {ToolDefinition} tool
 */
function parameters({ name, input_schema: schema }) {
  const rows = Object.entries(schema?.properties ?? {});
  return rows.length > 0 && table(`Parameters of ${name}`, rows, ([key]) => key, [
    ["Parameter", ([key]) => [code(key), " ", [schema?.required].flat().includes(key) && badge("required")]],
    ["Type", ([, property]) => text([property?.type ?? none].flat().join(" | "))],
    ["Description", ([, property]) => text(property?.description ?? none), "main"],
  ]);
}
