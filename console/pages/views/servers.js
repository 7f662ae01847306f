// The servers of the published Specs, their failing connections, and the caller's connection to each.
import { listConnections, listSpecs, path, post } from "../api.js";
import { authorize } from "../consent.js";
import { plural, scopeName } from "../format.js";
import { refresh, useAction, useQuery } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { link } from "../router.js";
import { isOwn } from "../run/wait.js";
import { notify } from "../ui/controls.js";
import { Page, Panel, errorBox, loaded, noSpecs } from "../ui/layout.js";
import { badge, connectionBadge, failingServers, isFailing, problemOf } from "../ui/status.js";
import { RelativeTime, code, facts, text } from "../ui/text.js";

/** @param {ViewProps} props */
export function Servers({ caller, params: { tenant } }) {
  const specs = useQuery(listSpecs, []);
  const connections = useQuery((signal) => listConnections({ ...caller.scope }, signal), [], 4000);
  // The overview lists the same failures.
  const visible = useQuery((signal) => listConnections({ tenant }, signal), [tenant], 10_000);
  const failing = failingServers(visible.data ?? []);
  /** @param {Server} server */
  function connectionTo(server) {
    const own = connections.data?.filter((one) => one.url === server.url && isOwn(one, caller));
    return own?.find(({ state }) => state === "ready") ?? own?.at(-1);
  }
  return h(Page, { title: "Servers", subtitle: "The MCP servers of each Spec, who they are failing for, and your own connection to them." },
    errorBox(connections.error || visible.error),
    loaded(specs, (all) => [
      unlistedFailures([...failing].filter(([url]) => !all.some(({ servers }) => servers.some((server) => server.url === url)))),
      all.length === 0 && noSpecs(),
      all.map(({ name, servers }) =>
        h(Panel, { key: name, title: text(name), aside: h("a", { href: link(path`/tools/${name}`) }, "View tools") }, h("ul", { class: "list" },
          servers.length === 0 && h("li", { class: "muted" }, "This Spec has no servers."),
          servers.map((server) => h(ServerRow, { key: server.name, spec: name, server, connection: connectionTo(server), failing: failing.get(server.url) }))))),
    ]));
}

/** @param {Connection[]} failing The failing connections to one server. */
function failure([first, ...others]) {
  return h("p", { class: "problem" },
    h("a", { href: link("/supervision", { q: first.url, health: "failing" }) },
      "Failing for ", text(scopeName(first.scope)), others.length > 0 && ` and ${plural(others.length, "other connection")}`),
    problemOf(first) && [": ", text(problemOf(first))]);
}

/**
 * Lists failing servers that no listed Spec names, such as those of sub-agents and of other tenants' Specs.
 * @param {[url: string, failing: Connection[]][]} servers
 */
function unlistedFailures(servers) {
  return servers.length > 0 && h(Panel, { title: "Failing servers of other Specs" }, h("ul", { class: "list" }, servers.map(([url, failing]) =>
    h("li", { key: url }, h("div", { class: "row" }, h("h3", null, text(failing[0].server || url)), badge("failing", "bad")), facts(code(url)), failure(failing)))));
}

/** @param {{spec: string, server: Server, connection?: Connection, failing?: Connection[]}} props */
function ServerRow({ spec, server, connection, failing }) {
  const { busy, error, run } = useAction();
  const [result, setResult] = useState("");
  const grant = connection?.grant;
  /** @type {(label: string, action: () => Promise<string>, style?: string) => Children} */
  const button = (label, action, style) => h("button", {
    class: style, "aria-label": `${label} ${server.name}`, "aria-disabled": busy, onClick: () => run(() => action().then(setResult).finally(refresh)),
  }, label);
  async function test() {
    /** @type {Probe} */
    const probe = await post(path`/specs/${spec}/servers/${server.name}/probe`);
    if (probe.error) throw new Error(probe.error.message);
    const warnings = (probe.warnings ?? []).map((warning) => ` Warning: ${warning}.`);
    return `The server is reachable and has ${plural(probe.tool_count, "tool")}.${warnings.join("")}`;
  }
  async function refreshTools() {
    /** @type {{tools: number}} */
    const { tools } = await post(path`/connections/${connection?.id ?? ""}/refresh`);
    return `The server now lists ${plural(tools, "tool")}.`;
  }
  async function disconnect() {
    await post(path`/connections/${connection?.id ?? ""}/disconnect`);
    notify(`${server.name} is disconnected, and its authorization is deleted.`);
    return "";
  }
  const consent = async () => ((await authorize(spec, server.name)) ? "" : "The server is already authorized.");
  const failsForCaller = connection && isFailing(connection);
  const problem = !error && !(failing && failsForCaller) && problemOf(connection);
  const own = connection ? connectionBadge(connection) : badge("not connected yet");
  return h("li", null,
    h("div", { class: "row spread" },
      h("div", null,
        h("div", { class: "row" }, h("h3", null, text(server.name)),
          failing && !failsForCaller ? [badge("failing", "bad"), h("span", { class: "muted" }, "Your connection:"), own] : own),
        facts(code(server.url), connection?.revision && `MCP ${connection.revision}`, connection?.tools && plural(connection.tools, "tool"),
          server.person && !grant && "requires user authorization"),
        grant?.state === "valid" && facts("authorized", grant.issuer && text(grant.issuer), grant.scopes.length && text(grant.scopes.join(" ")),
          grant.valid_until && ["token expires ", h(RelativeTime, { at: grant.valid_until })])),
      h("div", { class: "row" },
        server.person && grant?.state !== "valid" && button("Authorize", consent, "primary"), button("Test", test),
        connection?.state === "ready" && button("Refresh", refreshTools), grant && button("Disconnect", disconnect))),
    failing && failure(failing),
    problem && h("p", { class: "problem" }, text(problem)),
    h("div", { role: "status" }, busy ? "Connecting…" : errorBox(error) ?? (result && text(result))));
}
